//! Does the steps that `interlock restore` prints. Each step names its host.

use super::machines::{Ended, Machines};
use super::page::{Block, End};

/// The text that an operator must replace.
const ATTESTATION: &str = "HOW YOU KNOW THAT NOTHING ELSE SIGNS";

/// One printed step.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) text: String,
    /// Commands, or lines for a file.
    lines: String,
}

/// The steps at the end of an output. Empty if there are none.
pub(crate) fn printed(output: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let after = output.split_once("Next steps:").map_or("", |(_, after)| after);
    for line in after.lines().filter(|line| !line.is_empty()) {
        match (line.strip_prefix("     "), steps.last_mut()) {
            (Some(line), Some(step)) => step.lines += &format!("{line}\n"),
            _ => steps.push(Step { text: line.to_owned(), lines: String::new() }),
        }
    }
    steps
}

/// Does a step that `host` printed. Returns the commands and their results.
pub(crate) fn follow(machines: &Machines, host: &str, step: &Step) -> Vec<(Block, Ended)> {
    let (_, text) = step.text.split_once(". ").expect("a step has a number");
    assert!(!step.lines.contains("[[guard]]"), "the pages need no edit: {step:?}");
    let hosts = if text.starts_with("On this machine, ") {
        vec![host.to_owned()]
    } else if text.starts_with("On your own machine, ") {
        vec!["you".to_owned()]
    } else {
        let signers = text.split_once('(').and_then(|(_, rest)| rest.split_once(')'));
        let (signers, _) = signers.unwrap_or_else(|| panic!("it does not say where: {text}"));
        signers.split(", ").map(str::to_owned).collect()
    };
    let text = step.lines.replace(ATTESTATION, "all old machines are destroyed, seen by Ann");
    // On a separate machine, there would be no directory above these paths.
    let text = text.replace(&machines.home(host).display().to_string(), "");
    let run = |host: String| {
        let block = Block {
            line: 0,
            host,
            end: End::Well,
            file: String::new(),
            text: text.clone(),
            output: String::new(),
        };
        let ended = machines.run_block(&block);
        (block, ended)
    };
    hosts.into_iter().map(run).collect()
}

#[test]
fn steps_are_read_as_they_are_printed() {
    let steps = printed("KEY\n\nNext steps:\n\n1. On this machine, start.\n     one\n     two\n\n2. Wait.\n");
    let step = |text: &str, lines: &str| Step { text: text.to_owned(), lines: lines.to_owned() };
    assert_eq!(steps, [step("1. On this machine, start.", "one\ntwo\n"), step("2. Wait.", "")]);
    assert_eq!(printed("KEY\n"), []);
}
