//! Replaces the contents of comments, strings and character literals in Rust source with blanks, so that a scanner can
//! count braces. Line numbers do not change.

/// Blanks everything except code. Line numbers do not change.
pub(crate) fn mask(source: &str) -> String {
    keep(source, |part| part == Part::Code)
}

/// Blanks everything except the contents of strings. Line numbers do not change.
pub(super) fn strings(source: &str) -> String {
    keep(source, |part| part == Part::String)
}

/// For each line, whether a limit counts it. Comments and empty lines help the reader, so they are free.
pub(super) fn counted_lines(source: &str) -> Vec<bool> {
    keep(source, |part| part != Part::Comment).lines().map(|line| !line.trim().is_empty()).collect()
}

/// Blanks everything but comments. Every line keeps its number.
pub(super) fn comments(source: &str) -> String {
    keep(source, |part| part == Part::Comment)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Code,
    String,
    Comment,
    Character,
}

fn keep(source: &str, keeps: impl Fn(Part) -> bool) -> String {
    let characters: Vec<char> = source.chars().collect();
    let mut kept = String::with_capacity(source.len());
    let mut at = 0;
    while at < characters.len() {
        let length = literal_length(&characters, at);
        let part = match characters[at] {
            _ if length == 0 => Part::Code,
            '/' => Part::Comment,
            '\'' => Part::Character,
            _ => Part::String,
        };
        let end = (at + length.max(1)).min(characters.len());
        let is_kept = keeps(part);
        kept.extend(characters[at..end].iter().map(|c| if is_kept || *c == '\n' { *c } else { ' ' }));
        at = end;
    }
    kept
}

/// Number of characters of the comment, string or character literal that starts at `at`; 0 if there is none.
fn literal_length(all: &[char], at: usize) -> usize {
    let rest = &all[at..];
    match rest {
        ['/', '/', ..] => rest.iter().take_while(|c| **c != '\n').count(),
        ['/', '*', ..] => block_comment_length(rest),
        ['"', ..] => 1 + quoted_length(&rest[1..], '"'),
        ['r', '"' | '#', ..] if !in_word(all, at) => {
            raw_string_length(&rest[1..]).map_or(0, |length| 1 + length)
        }
        ['b', 'r', '"' | '#', ..] if !in_word(all, at) => {
            raw_string_length(&rest[2..]).map_or(0, |length| 2 + length)
        }
        ['\'', '\\', ..] => 1 + quoted_length(&rest[1..], '\''),
        // Anything else after a quote is a lifetime or a label.
        ['\'', _, '\'', ..] => 3,
        _ => 0,
    }
}

fn in_word(all: &[char], at: usize) -> bool {
    at > 0 && (all[at - 1].is_alphanumeric() || all[at - 1] == '_')
}

fn quoted_length(rest: &[char], quote: char) -> usize {
    let mut at = 0;
    while at < rest.len() {
        match rest[at] {
            '\\' => at += 2,
            c if c == quote => return at + 1,
            _ => at += 1,
        }
    }
    at
}

/// Length of `#"..."#` with any number of hashes; `None` for a raw identifier.
fn raw_string_length(rest: &[char]) -> Option<usize> {
    let hashes = rest.iter().take_while(|c| **c == '#').count();
    if rest.get(hashes) != Some(&'"') {
        return None;
    }
    let mut at = hashes + 1;
    while at < rest.len() {
        let closing = rest[at + 1..].iter().take(hashes).take_while(|c| **c == '#').count();
        if rest[at] == '"' && closing == hashes {
            return Some(at + 1 + hashes);
        }
        at += 1;
    }
    Some(at)
}

fn block_comment_length(rest: &[char]) -> usize {
    let (mut depth, mut at) = (0_usize, 0);
    while at < rest.len() {
        match (rest[at], rest.get(at + 1)) {
            ('/', Some('*')) => (depth, at) = (depth + 1, at + 2),
            ('*', Some('/')) => {
                (depth, at) = (depth - 1, at + 2);
                if depth == 0 {
                    return at;
                }
            }
            _ => at += 1,
        }
    }
    at
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_and_comments_vanish_and_code_stays() {
        for (source, code) in [
            ("a(\"{\\\"{\") {", "a() {"),
            ("b('{', '\\'', '\\u{41}') {", "b(, , ) {"),
            ("c<'a>(x: &'a str) { // {", "c<'a>(x: &'a str) {"),
            ("d(r#\"{\"{\"#, br\"{\") {}", "d(, ) {}"),
            ("/* { /* { */ } */ e {", "e {"),
            ("r#fn {", "r#fn {"),
            ("for\"{\" {", "for {"),
        ] {
            let masked = mask(source);
            assert_eq!(masked.chars().count(), source.chars().count(), "{source}");
            let squeezed = |text: &str| text.replace(' ', "");
            assert_eq!(squeezed(&masked), squeezed(code), "{source}");
        }
    }

    #[test]
    fn strings_stay_alone() {
        let kept = strings("a(\"b\", 'c', r#\"d\"#); // \"e\"\nf");
        assert_eq!(kept.split_whitespace().collect::<Vec<_>>(), ["\"b\"", "r#\"d\"#"]);
    }

    #[test]
    fn lines_keep_their_numbers() {
        assert_eq!(mask("x\n\"a\nb\"\ny").lines().collect::<Vec<_>>(), ["x", "  ", "  ", "y"]);
    }
}
