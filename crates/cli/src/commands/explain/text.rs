//! Converts a page of the docs to text for a terminal: without Markdown, and with short lines.

use std::path::Path;

/// Every terminal has this many columns.
const WIDTH: usize = 80;

/// Converts the Markdown of our own pages to plain text.
pub(crate) fn plain(markdown: &str) -> String {
    let mut text = Text::default();
    let mut is_code = false;
    for line in markdown.lines() {
        if line.trim_start().starts_with("```") {
            text.end_block();
            is_code = !is_code;
        } else if is_code {
            text.verbatim(&format!("    {line}"));
        } else if let Some(head) = line.strip_prefix('#') {
            text.end_block();
            text.verbatim(&words(head.trim_start_matches('#').trim()));
        } else if line.trim().is_empty() {
            text.end_block();
            text.gap();
        } else if line.starts_with('|') {
            text.end_block();
            text.verbatim(line);
        } else {
            text.prose(line);
        }
    }
    text.end_block();
    text.out.trim_end().to_owned() + "\n"
}

/// Collects the lines of a paragraph, and writes them with new line breaks.
#[derive(Default)]
struct Text {
    out: String,
    block: String,
    /// The start of the first line, and how many spaces the other lines start with.
    indent: (String, usize),
}

impl Text {
    fn prose(&mut self, line: &str) {
        let inner = line.trim_start();
        let depth = line.len() - inner.len();
        let mark = ["- ", "* "].iter().find(|mark| inner.starts_with(**mark)).map_or_else(
            || inner.find(". ").filter(|at| inner[..*at].parse::<u32>().is_ok()).map_or(0, |at| at + 2),
            |mark| mark.len(),
        );
        if mark > 0 {
            self.end_block();
            self.indent = (" ".repeat(depth) + &inner[..mark], depth + mark);
        }
        self.block.push_str(&inner[mark..]);
        self.block.push(' ');
    }

    fn end_block(&mut self) {
        let (first, hanging) = std::mem::take(&mut self.indent);
        let block = words(std::mem::take(&mut self.block).trim());
        if block.is_empty() {
            return;
        }
        // Remove the stars of emphasis, but not those inside code.
        let plain = block
            .split_whitespace()
            .map(|word| if word.contains('`') { word } else { word.trim_matches('*') });
        wrap(first, hanging, plain).iter().for_each(|line| self.verbatim(line));
    }

    fn verbatim(&mut self, line: &str) {
        self.out.push_str(line.trim_end());
        self.out.push('\n');
    }

    fn gap(&mut self) {
        if !self.out.is_empty() && !self.out.ends_with("\n\n") {
            self.out.push('\n');
        }
    }
}

/// Fills lines that fit a terminal. The first one begins with `start`, the others with `hanging` spaces.
fn wrap<'a>(start: String, hanging: usize, words: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = start;
    for (at, word) in words.enumerate() {
        if at > 0 && line.chars().count() + 1 + word.chars().count() > WIDTH {
            lines.push(std::mem::replace(&mut line, " ".repeat(hanging)));
        } else if at > 0 {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines
}

/// Removes stars, and replaces each link by text that works in a terminal.
fn words(markdown: &str) -> String {
    let mut text = String::new();
    let mut rest = markdown;
    while let Some((before, name, target, after)) = link(rest) {
        text.push_str(before);
        text.push_str(name);
        let followed = target_text(target);
        if !followed.is_empty() && followed != name && !name.contains(&followed) {
            text.push_str(&format!(" ({followed})"));
        }
        rest = after;
    }
    (text + rest).replace("**", "")
}

/// Finds the first link. Returns the text before it, its name, its target, and the text after it.
fn link(text: &str) -> Option<(&str, &str, &str, &str)> {
    let middle = text.find("](")?;
    let start = text[..middle].rfind('[')?;
    let end = middle + text[middle..].find(')')?;
    Some((&text[..start], &text[start + 1..middle], &text[middle + 2..end], &text[end + 1..]))
}

fn target_text(target: &str) -> String {
    if target.contains("://") {
        return target.to_owned();
    }
    let page = Path::new(target.split('#').next().unwrap_or_default());
    let name = page.file_stem().unwrap_or_default().to_string_lossy();
    match name.starts_with("IL-") || name.starts_with("Interlock") {
        true => format!("interlock explain {name}"),
        // The program does not contain this page. Readers with the docs find it by its file name.
        false => page.file_name().unwrap_or_default().to_string_lossy().into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_becomes_text_for_a_terminal() {
        let long = "word ".repeat(30);
        let page = format!(
            "# IL-0001: title\n\n## Meaning\n\n{long}\n**never** see [IL-0041](IL-0041.md) or [how](../operating/x.md#y).\n\n\
             - {long}\n- `code`\n\n```sh\ninterlock  x\n```\n"
        );
        let text = plain(&page);
        assert!(text.starts_with("IL-0001: title\n\nMeaning\n\nword word"), "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH), "{text}");
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains("never see IL-0041 (interlock explain IL-0041) or how (x.md)."), "{text}");
        assert!(
            text.contains("\n- word") && text.contains("\n  word") && text.contains("\n- `code`\n"),
            "{text}"
        );
        assert!(text.contains("\n    interlock  x\n") && !text.contains("```"), "{text}");
    }
}
