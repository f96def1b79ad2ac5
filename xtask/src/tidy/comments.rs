//! Hard words in comments of the product's crates.

use super::words::{hard_words, is_product};
use super::{Problem, SourceFile, masked};

pub(super) fn check(file: &SourceFile) -> Vec<Problem> {
    let path = file.path.as_str();
    if !is_product(path) || !path.ends_with(".rs") {
        return Vec::new();
    }
    let comments = masked::comments(&file.text);
    let (mut problems, mut in_example) = (Vec::new(), false);
    for (index, line) in comments.lines().enumerate() {
        in_example ^= line.contains("```");
        if in_example {
            continue;
        }
        // A quoted word is a name in code.
        let text: String = line.split('`').step_by(2).collect();
        for (word, advice) in hard_words(&text) {
            let message = format!("`{}` in a comment: {advice}", word.trim_end());
            problems.push(Problem::new(path, index + 1, message));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_are_read_and_code_strings_and_quotes_are_not() {
        let text = "/// Nobody hears `whoever`.\n/// ```text\n/// nobody\n/// ```\nfn nobody() { say(\"nobody\"); }\n";
        let problems = |path: &str| check(&SourceFile { path: path.to_owned(), text: text.to_owned() });
        let found: Vec<String> = problems("crates/a/src/b.rs").iter().map(Problem::to_string).collect();
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].starts_with("crates/a/src/b.rs:1: `nobody` in a comment: "), "{found:?}");
        assert!(problems("crates/toychain/src/b.rs").is_empty());
    }
}
