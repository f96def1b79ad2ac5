//! Words that are hard for readers who are not native speakers, and synonyms of glossary terms. They must not occur in
//! pages, help and messages.

use super::{Problem, SourceFile, masked};

/// The start of each word, with its replacement. With a space at the end, only the whole word counts.
const HARD: [(&str, &str); 25] = [
    ("mend", "write `fix`"),
    ("nobody", "name who does not"),
    ("somebody", "name who does"),
    ("whoever", "name who does"),
    ("to and fro", "write `again and again`"),
    ("by itself ", "write `automatically`"),
    ("by themselves ", "write `automatically`"),
    ("for ever ", "write `permanently`"),
    ("anew ", "write `again`"),
    ("under way ", "write `running`"),
    ("reckon", "write `calculate`"),
    ("throw-away ", "write `temporary`"),
    ("the guard ", "write `the guard cluster` or `the guard node`"),
    ("under guard ", "write that the guard cluster has the key"),
    ("the lead ", "write `the leadership`"),
    ("the authority ", "write `the CA`"),
    ("in doubt ", "write `unconfirmed`"),
    ("handover", "write `failover`"),
    ("hand over ", "write `move`"),
    ("hands over ", "write `moves`"),
    ("unfit ", "write `not healthy`"),
    ("is heard ", "write `is connected`"),
    ("not heard ", "write `unreachable`"),
    ("hears ", "write who is connected to it"),
    ("perhaps ", "write `may`"),
];
/// Files whose whole text is visible to operators: help, the status page, alerts.
const SHOWN: [&str; 3] =
    ["crates/cli/tests/golden/help.txt", "crates/node/assets/page/", "deploy/prometheus/alerts.yml"];
/// Crates for tests whose reports and messages operators read, because `interlock-chaos` has them.
const SHOWN_TOOLS: [&str; 2] = ["chaos-tests/bench/", "chaos-tests/chaos/"];

/// Whether operators read the messages of this crate. The toy chain only stands in for a real one.
pub(super) fn is_product(path: &str) -> bool {
    let is_tool = SHOWN_TOOLS.iter().any(|tool| path.starts_with(tool));
    is_tool || path.starts_with("crates/") && !path.starts_with("crates/toychain/")
}

pub(super) fn check(file: &SourceFile) -> Vec<Problem> {
    let text = match Kind::of(&file.path) {
        Kind::Page => prose(&file.text),
        Kind::Shown => file.text.clone(),
        Kind::Source => messages(&file.text),
        Kind::Other => return Vec::new(),
    };
    let lines = text.lines().enumerate();
    let found = lines.flat_map(|(index, line)| hard_words(line).map(move |found| (index + 1, found)));
    found
        .map(|(line, (word, advice))| {
            Problem::new(&file.path, line, format!("`{}`: {advice}", word.trim_end()))
        })
        .collect()
}

enum Kind {
    Page,
    Shown,
    Source,
    Other,
}

impl Kind {
    fn of(path: &str) -> Self {
        // The changelog quotes old lines.
        let is_page = path.starts_with("docs/") || !path.contains('/') && path != "CHANGELOG.md";
        let is_source = path.split_once("/src/").is_some_and(|(_, file)| !file.contains("tests"));
        match path.rsplit_once('.') {
            Some((_, "md")) if is_page => Self::Page,
            Some((_, "rs")) if is_source && is_product(path) => Self::Source,
            _ if SHOWN.iter().any(|shown| path.starts_with(shown)) => Self::Shown,
            _ => Self::Other,
        }
    }
}

/// The text of a page without code blocks and code spans.
fn prose(page: &str) -> String {
    let mut in_block = false;
    let mut text = String::with_capacity(page.len());
    for line in page.lines() {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        if !in_block && !is_fence {
            text.extend(line.split('`').step_by(2));
        }
        text.push('\n');
    }
    text
}

/// The strings of a source file before its tests. Clippy ensures that tests come last.
fn messages(source: &str) -> String {
    let code = source.split("\n#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    masked::strings(&code.lines().map(without_field_name).collect::<Vec<_>>().join("\n"))
}

/// The name of a JSON field is no message, and programs depend on it.
fn without_field_name(line: &str) -> &str {
    match line.trim_start().strip_prefix('"').and_then(|rest| rest.split_once("\": ")) {
        Some((name, value)) if !name.contains(' ') => value,
        _ => line,
    }
}

pub(super) fn hard_words(line: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let line = line.to_lowercase().replace("the guard cluster", "").replace("the guard node", "");
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-');
    // In code, there is a dot or a brace before a name.
    let continues = move |c: char| is_part(c) || matches!(c, '.' | '{');
    HARD.into_iter().filter(move |(word, _)| {
        let stem = word.trim_end();
        // A line may end in the middle of a term.
        let is_whole = |rest: &str| stem == *word || rest.chars().next().is_some_and(|next| !is_part(next));
        let mut places = line.match_indices(stem);
        places.any(|(at, _)| !line[..at].ends_with(continues) && is_whole(&line[at + stem.len()..]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> Vec<String> {
        let file = SourceFile { path: path.to_owned(), text: text.to_owned() };
        check(&file).iter().map(Problem::to_string).collect()
    }

    #[test]
    fn hard_words_are_flagged_where_operators_read() {
        let text = "Recommended.\nNobody mended it, `nobody`.\n```\nnobody\n```\n";
        let page = "docs/errors/IL-0001.md";
        let expected =
            [format!("{page}:2: `mend`: write `fix`"), format!("{page}:2: `nobody`: name who does not")];
        assert_eq!(found(page, text), expected);
        assert_eq!(found("CHANGELOG.md", text), [""; 0]);
        assert_eq!(found("crates/cli/tests/golden/help.txt", "it runs anew:\n").len(), 1);
    }

    #[test]
    fn messages_are_read_and_code_and_tests_are_not() {
        let code = "#[cfg(test)]\nmod more_tests;\nfn nobody() {\n    warn!(\"ask the guard, nobody {perhaps}\");\n}\n";
        let source = format!("/// Nobody.\n{code}\n#[cfg(test)]\nmod tests {{\n    \"somebody\"\n}}\n");
        let expected =
            ["`nobody`: name who does not", "`the guard`: write `the guard cluster` or `the guard node`"];
        let expected = expected.map(|problem| format!("crates/a/src/b.rs:5: {problem}"));
        assert_eq!(found("crates/a/src/b.rs", &source), expected);
        assert_eq!(found("crates/toychain/src/b.rs", &source), [""; 0]);
        let expected = ["crates/a/src/b.rs:2: `nobody`: name who does not"];
        assert_eq!(found("crates/a/src/b.rs", "json!({\n    \"unfit\": \"nobody\",\n})\n"), expected);
    }

    #[test]
    fn terms_of_the_glossary_pass() {
        let text = "The guard cluster has a leader. A guard node follows the\nguard\n";
        assert_eq!(found("docs/json.md", text), [""; 0]);
        assert_eq!(found("docs/json.md", "unfit_total, not-heard, ask the guard\n"), [""; 0]);
        assert_eq!(found("docs/json.md", "Ask the guard.\n").len(), 1);
    }
}
