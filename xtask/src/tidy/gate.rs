//! The gate stays small enough for an auditor, and has no network, configuration or metrics.

use super::folders::is_product;
use super::{Problem, SourceFile};

/// The crates that the limits are for.
const CRATES: [&str; 2] = ["crates/gate/", "crates/permit/"];
/// Without comments, empty lines and tests.
const LINES_MAX: usize = 2_500;
/// The external crates that they may use: cryptography, encodings and locks.
const MAY_USE: [&str; 17] = [
    "base64",
    "blst",
    "blstrs",
    "ed25519-dalek",
    "getrandom",
    "hex",
    "k256",
    "minicbor",
    "ml-dsa",
    "p256",
    "ripemd",
    "sha2",
    "sha3",
    "thiserror",
    "tokio",
    "tracing",
    "zeroize",
];
/// Other crates enable the sockets of tokio, so the compiler would accept these.
const NETWORK: [&str; 3] = ["std::net", "tokio::net", "unix::net"];

pub(super) fn check(files: &[SourceFile]) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut lines = 0;
    for file in files {
        let Some(path) = CRATES.iter().find_map(|root| file.path.strip_prefix(root)) else { continue };
        if path == "Cargo.toml" {
            problems.extend(check_manifest(file));
        } else if path.strip_prefix("src/").is_some_and(|path| path == "lib.rs" || is_product(path)) {
            let product = file.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            lines += super::masked::counted_lines(product).into_iter().filter(|counts| *counts).count();
            if NETWORK.iter().any(|module| product.contains(module)) {
                problems.push(Problem::new(
                    &file.path,
                    1,
                    "the gate has no network; move this to its caller",
                ));
            }
        }
    }
    if !(1..=LINES_MAX).contains(&lines) {
        let message = format!(
            "the gate has {lines} lines, but at most {LINES_MAX}; move what does not sign to its caller"
        );
        problems.push(Problem::new(CRATES[0], 1, message));
    }
    problems
}

fn check_manifest(file: &SourceFile) -> Vec<Problem> {
    let section = file.text.lines().enumerate().skip_while(|(_, line)| *line != "[dependencies]").skip(1);
    let mut problems = Vec::new();
    for (index, line) in section.take_while(|(_, line)| !line.starts_with('[')) {
        let name = line.split([' ', '.']).next().unwrap_or_default();
        // `arrows.rs` checks the crates of the workspace.
        if !(name.is_empty()
            || name.starts_with('#')
            || name.starts_with("interlock-")
            || MAY_USE.contains(&name))
        {
            problems.push(Problem::new(&file.path, index + 1, format!("the gate may not depend on {name}")));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(files: &[(&str, &str)]) -> Vec<String> {
        let files: Vec<SourceFile> = files
            .iter()
            .map(|(path, text)| SourceFile { path: (*path).to_owned(), text: (*text).to_owned() })
            .collect();
        check(&files).into_iter().map(|problem| problem.message).collect()
    }

    #[test]
    fn both_crates_count_together_and_their_tests_do_not() {
        let half = "/// Why.\nx\n\n".repeat(LINES_MAX / 2);
        let with_tests = format!("{half}#[cfg(test)]\nmod tests {{\n}}\n");
        let mut files = vec![
            ("crates/gate/src/key.rs", with_tests.as_str()),
            ("crates/permit/src/lib.rs", &half),
            ("crates/gate/src/key_tests.rs", &half),
            ("crates/signer/src/lib.rs", &half),
        ];
        assert_eq!(problems(&files), [""; 0]);
        files.push(("crates/gate/src/more.rs", "x\n"));
        assert!(problems(&files)[0].contains(&format!("{} lines", LINES_MAX + 1)));
        assert!(problems(&[])[0].contains("0 lines"), "a renamed crate is not a small one");
    }

    #[test]
    fn a_socket_or_a_new_dependency_is_refused() {
        let manifest = "[dependencies]\n# Why.\nsha2 = \"1\"\ntoml.workspace = true\n\n[dev-dependencies]\nserde = \"1\"\n";
        let found = problems(&[
            ("crates/gate/Cargo.toml", manifest),
            ("crates/gate/src/a.rs", "use tokio::net::TcpStream;"),
        ]);
        assert!(
            matches!(&found[..], [first, second] if first.ends_with("toml") && second.contains("no network"))
        );
    }
}
