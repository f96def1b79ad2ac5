//! The Prometheus text format, version 0.0.4.

use crate::metrics::Histogram;
use std::fmt::{Display, Write as _};

#[derive(Debug, Clone, Copy, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// Name and value of a label.
pub type Label<'a> = (&'a str, &'a str);

/// An unfinished page. Each family appears once, before its samples, even if it has none.
#[derive(Debug, Default)]
pub struct Page {
    text: String,
    family: &'static str,
}

impl Page {
    pub fn family(&mut self, name: &'static str, kind: Kind, help: &str) {
        self.family = name;
        self.line(format_args!("# HELP {name} {help}"));
        self.line(format_args!("# TYPE {name} {kind}"));
    }

    pub fn sample(&mut self, labels: &[Label<'_>], value: impl Display) {
        let family = self.family;
        self.line(format_args!("{family}{} {value}", Labels(labels)));
    }

    /// A family with a single sample without labels.
    pub fn single(&mut self, name: &'static str, kind: Kind, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.sample(&[], value);
    }

    pub fn histogram(&mut self, labels: &[Label<'_>], histogram: &Histogram) {
        let (family, reading) = (self.family, histogram.read());
        let counts = reading.buckets.iter().map(|(bound, count)| (bound.to_string(), *count));
        for (bound, count) in counts.chain([("+Inf".to_owned(), reading.count)]) {
            let with_bound = [labels, &[("le", &bound)]].concat();
            self.line(format_args!("{family}_bucket{} {count}", Labels(&with_bound)));
        }
        self.line(format_args!("{family}_sum{} {}", Labels(labels), reading.sum_seconds));
        self.line(format_args!("{family}_count{} {}", Labels(labels), reading.count));
    }

    pub fn into_text(self) -> String {
        self.text
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        // Writing to a string never fails.
        let _ = writeln!(self.text, "{line}");
    }
}

struct Labels<'a>(&'a [Label<'a>]);

impl Display for Labels<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (at, (name, value)) in self.0.iter().enumerate() {
            f.write_str(if at == 0 { "{" } else { "," })?;
            let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            write!(f, "{name}=\"{escaped}\"")?;
        }
        f.write_str(if self.0.is_empty() { "" } else { "}" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_page_is_as_prometheus_reads_it() {
        let mut page = Page::default();
        page.single("up", Kind::Gauge, "Whether it is.", 1);
        page.family("took_seconds", Kind::Histogram, "How long.");
        let histogram = Histogram::default();
        histogram.observe(Duration::from_secs(100));
        page.histogram(&[("who", "a\"b\\c")], &histogram);
        let text = page.into_text();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[..3], ["# HELP up Whether it is.", "# TYPE up gauge", "up 1"]);
        assert_eq!(lines[5], r#"took_seconds_bucket{who="a\"b\\c",le="0.00005"} 0"#);
        let end = [
            r#"took_seconds_bucket{who="a\"b\\c",le="+Inf"} 1"#,
            r#"took_seconds_sum{who="a\"b\\c"} 100"#,
            r#"took_seconds_count{who="a\"b\\c"} 1"#,
        ];
        assert_eq!(lines[lines.len() - 3..], end);
    }
}
