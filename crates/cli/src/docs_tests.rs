//! Checks that this program accepts every command that the documentation shows.
//!
//! Only the arguments are parsed. `chaos-tests/tests/docs` runs the commands.

use crate::program::args::Cli;
use clap::Parser as _;
use std::fs;
use std::path::{Path, PathBuf};

/// Operators read these pages at night and also copy commands from the running text. So those are checked too.
const RUNBOOKS: &str = "docs/operating/alerts";

/// A command in the documentation.
struct Shown {
    page: String,
    line: usize,
    words: Vec<String>,
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// All pages that operators read. Decisions and specifications are left out: they quote commands that no longer exist.
fn pages() -> Vec<PathBuf> {
    let root = repository();
    let mut pages = vec![root.join("README.md"), root.join("SAFETY.md"), root.join("ARCHITECTURE.md")];
    for directory in
        ["docs", "docs/guide", "docs/operating", RUNBOOKS, "docs/errors", "deploy", "deploy/agent"]
    {
        let entries = fs::read_dir(root.join(directory)).unwrap();
        pages.extend(
            entries
                .map(|entry| entry.unwrap().path())
                .filter(|path| path.extension().is_some_and(|extension| extension == "md")),
        );
    }
    pages.sort();
    pages
}

/// The commands in the code blocks of a page. In a runbook, also those in the running text.
fn shown(page: &Path) -> Vec<Shown> {
    let text = fs::read_to_string(page).unwrap();
    let name = page.file_name().unwrap().to_string_lossy().into_owned();
    let is_runbook = page.parent().is_some_and(|directory| directory.ends_with(RUNBOOKS));
    let mut commands = Vec::new();
    let (mut in_block, mut pending) = (false, String::new());
    for (index, line) in text.lines().enumerate() {
        if line.trim_start().starts_with("```") {
            in_block = !in_block;
            continue;
        }
        if !in_block {
            let quoted = line.split('`').skip(1).step_by(2).filter(|_| is_runbook).filter_map(command);
            // The name of the program alone is not a command.
            let quoted = quoted.filter(|words| words.len() > 1);
            commands.extend(quoted.map(|words| Shown { page: name.clone(), line: index + 1, words }));
            continue;
        }
        pending.push_str(line.trim());
        if let Some(rest) = pending.strip_suffix('\\') {
            pending = format!("{rest} ");
            continue;
        }
        let whole = std::mem::take(&mut pending);
        if let Some(words) = command(&whole) {
            commands.push(Shown { page: name.clone(), line: index + 1, words });
        }
    }
    commands
}

/// The words of a line that begins with this program, as a shell would split them; `None` for any other line.
fn command(line: &str) -> Option<Vec<String>> {
    let words = split(line);
    // Skip a prefix such as `runuser -u interlock --`.
    let begins = |word: &str| word == "interlock";
    let at = match words.first()?.as_str() {
        "runuser" => words.iter().position(|word| word == "--")? + 1,
        "sudo" | "$" => 1,
        _ => 0,
    };
    // A usage line with optional parts in brackets is not a command.
    let is_usage = words.iter().any(|word| word.starts_with("[-"));
    (begins(words.get(at)?) && !is_usage).then(|| words[at..].to_vec())
}

/// Splits at spaces outside of quotes and `$(...)`. Ends at a comment, a pipe or another command.
fn split(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote, mut depth) = (Vec::new(), String::new(), None, 0_u32);
    let mut has_word = false;
    let mut characters = line.chars().peekable();
    while let Some(character) = characters.next() {
        let outside = quote.is_none() && depth == 0;
        match character {
            '$' if characters.peek() == Some(&'(') => {
                characters.next();
                depth += 1;
            }
            ')' if depth > 0 => {
                depth -= 1;
                // `1` stands for the output of the command in `$(...)`.
                word.push('1');
                has_word = true;
            }
            _ if depth > 0 => {}
            '"' | '\'' if quote.is_none() => (quote, has_word) = (Some(character), true),
            _ if Some(character) == quote => quote = None,
            '#' if outside && !has_word => break,
            '|' | ';' | '&' | '>' | '<' if outside => break,
            _ if outside && character.is_whitespace() => {
                if has_word {
                    words.push(std::mem::take(&mut word));
                    has_word = false;
                }
            }
            _ => {
                word.push(character);
                has_word = true;
            }
        }
    }
    if has_word {
        words.push(word);
    }
    words
}

/// Replaces placeholders (words in capitals) by a value that most options accept.
fn filled_in(word: &str) -> String {
    let placeholder =
        word.len() > 1 && word.chars().all(|character| character.is_ascii_uppercase() || character == '_');
    match word {
        "HEX" | "CLUSTER" => "00112233445566778899aabbccddeeff".to_owned(),
        _ if placeholder || word == "N" => "1".to_owned(),
        _ => word.to_owned(),
    }
}

#[test]
fn every_command_of_the_pages_is_understood() {
    let commands: Vec<Shown> = pages().iter().flat_map(|page| shown(page)).collect();
    assert!(commands.len() > 80, "only {} commands were found: the pages are not read", commands.len());
    let mut wrong = Vec::new();
    for Shown { page, line, words } in commands {
        let words: Vec<String> = words.iter().map(|word| filled_in(word)).collect();
        if let Err(error) = Cli::try_parse_from(&words)
            && !matches!(
                error.kind(),
                clap::error::ErrorKind::DisplayHelp | clap::error::ErrorKind::DisplayVersion
            )
        {
            let reason = error.to_string();
            let reason = reason.lines().next().unwrap_or_default();
            wrong.push(format!("{page}:{line}: {}: {reason}", words.join(" ")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn lines_are_split_as_a_shell_does() {
    let words = |line: &str| command(line).unwrap_or_default();
    assert_eq!(words("interlock key show val  # who"), ["interlock", "key", "show", "val"]);
    assert_eq!(words("interlock x --reason \"a b\" | jq ."), ["interlock", "x", "--reason", "a b"]);
    assert_eq!(words("interlock x --at \"$(jq -r .height f)\""), ["interlock", "x", "--at", "1"]);
    assert_eq!(words("runuser -u interlock -- interlock node start"), ["interlock", "node", "start"]);
    assert!(command("interlock bench approve [--rates A,B]").is_none());
    assert!(command("signer alpha of interlock").is_none() && command("# interlock x").is_none());
}
