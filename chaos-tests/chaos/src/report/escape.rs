//! Formats texts and numbers for the page.

/// Escapes a text for an element or a quoted attribute of a page or an XML file. Characters that XML does not allow
/// become U+FFFD.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            '\n' | '\t' => escaped.push(character),
            '\u{fffe}' | '\u{ffff}' => escaped.push('\u{fffd}'),
            // Characters that change the writing direction could make a text look like another one.
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => escaped.push('\u{fffd}'),
            control if control.is_control() => escaped.push('\u{fffd}'),
            other => escaped.push(other),
        }
    }
    escaped
}

/// `480 ms`, `12.3 s`, `4 min 05 s`.
pub(crate) fn span(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..60_000 => format!("{}.{} s", ms / 1_000, ms % 1_000 / 100),
        _ => format!("{} min {:02} s", ms / 60_000, ms % 60_000 / 1_000),
    }
}

/// `1:05.2`: a time on the timeline.
pub(crate) fn moment(ms: u64) -> String {
    format!("{}:{:02}.{}", ms / 60_000, ms % 60_000 / 1_000, ms % 1_000 / 100)
}

/// `850 µs`, `3.2 ms`, `1.24 s`.
pub(crate) fn latency(us: u64) -> String {
    match us {
        0..1_000 => format!("{us} µs"),
        1_000..1_000_000 => format!("{}.{} ms", us / 1_000, us % 1_000 / 100),
        _ => format!("{}.{:02} s", us / 1_000_000, us % 1_000_000 / 10_000),
    }
}

/// `12 345`.
pub(crate) fn number(value: u64) -> String {
    let digits = value.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push('\u{202f}');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_hostile_gets_through() {
        assert_eq!(escape("<b onclick='x' y=\"z\">&"), "&lt;b onclick=&#39;x&#39; y=&quot;z&quot;&gt;&amp;");
        assert_eq!(escape("a\u{0}b\u{1b}c\u{202e}d\u{ffff}"), "a\u{fffd}b\u{fffd}c\u{fffd}d\u{fffd}");
        assert_eq!(escape("é 日本 µ\n"), "é 日本 µ\n");
    }

    #[test]
    fn numbers_are_readable() {
        assert_eq!([span(7), span(12_345), span(245_000)], ["7 ms", "12.3 s", "4 min 05 s"]);
        assert_eq!(moment(65_250), "1:05.2");
        assert_eq!([latency(850), latency(3_249), latency(1_239_000)], ["850 µs", "3.2 ms", "1.23 s"]);
        assert_eq!(
            [number(7), number(1_234), number(1_234_567)],
            ["7", "1\u{202f}234", "1\u{202f}234\u{202f}567"]
        );
    }
}
