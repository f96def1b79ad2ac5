//! Only the code that applies a command may call the old rules. All other code then knows one rule set.

use super::folders::is_product;
use super::{Problem, SourceFile, mask};

const CORE: &str = "crates/core/src/";
/// The files that apply a command, and those that store what the old rules know.
const CALLERS: [&str; 5] =
    ["book/apply.rs", "book/add.rs", "book/testnet.rs", "book/mod.rs", "book/encoding.rs"];

pub(super) fn check(files: &[SourceFile]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for file in files {
        let Some(path) = file.path.strip_prefix(CORE) else { continue };
        if !is_product(path) || path.starts_with("old/") || CALLERS.contains(&path) {
            continue;
        }

        for (line, text) in (1..).zip(mask(&file.text).lines()) {
            if names_old(text) {
                let message = "only the code that applies a command may call `old`; decide by today's rules";
                problems.push(Problem::new(&file.path, line, message));
            }
        }
    }
    problems
}

/// `old` is also a usual name of a variable. Only a path or an import names the module.
fn names_old(line: &str) -> bool {
    let mut words = line.split(|character: char| !character.is_alphanumeric() && !"_:".contains(character));
    if line.trim_start().starts_with("use ") {
        return words.any(|word| word.split("::").any(|part| part == "old"));
    }
    words.any(|word| word.starts_with("old::") || word.contains("::old::"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_and_imports_outside_of_apply_are_flagged() {
        for (path, text, count) in [
            ("state.rs", "use crate::{lease, old};", 1),
            ("state.rs", "use crate::old as past;", 1),
            ("book/restored.rs", "let rules = crate::old::rules_of(3);", 1),
            ("lease.rs", "fn release(old: OldRules) { threshold::of(old.lacks_starts) } // old::x", 0),
            ("book/apply.rs", "old::rules_of(3)", 0),
            ("old/quarantine/mod.rs", "use crate::old::rules_of;", 0),
        ] {
            let file = SourceFile { path: format!("{CORE}{path}"), text: text.to_owned() };
            assert_eq!(check(&[file]).len(), count, "{path}: {text}");
        }
    }
}
