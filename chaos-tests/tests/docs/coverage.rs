//! Ensures that every command in a page is either run by a test, or in the list of commands that are not run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{guide, replace};

/// The commands that no test runs, each with its reason.
const LIST: &str = include_str!("not-run.md");

/// Every page for operators, with its name in the list. Decisions, specifications and error pages only quote commands,
/// so they are not checked.
fn pages() -> Vec<(String, PathBuf)> {
    let docs = Path::new(super::DOCS);
    let mut pages = vec![
        ("README.md".to_owned(), docs.join("../README.md")),
        ("deploy/README.md".to_owned(), docs.join("../deploy/README.md")),
    ];
    for directory in ["", "guide", "operating", "operating/alerts"] {
        for entry in std::fs::read_dir(docs.join(directory)).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "md") {
                let name = path.strip_prefix(docs).unwrap().display().to_string();
                pages.push((format!("docs/{name}"), path));
            }
        }
    }
    pages
}

#[test]
fn each_command_of_the_pages_is_run_or_listed() {
    let listed: BTreeSet<(String, String)> = super::page::exceptions(LIST).into_iter().collect();
    let mut not_run = BTreeSet::new();
    for (name, path) in pages() {
        let text = std::fs::read_to_string(path).unwrap();
        not_run.extend(super::page::not_run(&text).into_iter().map(|verb| (name.clone(), verb)));
        let is_walked =
            [guide::INSTALL, guide::ADD, guide::ALARMS, guide::FAIL_OVER, guide::UPGRADE, guide::REPORT]
                .iter()
                .chain(&guide::REFERENCE)
                .chain(&[replace::HOST, replace::SIGNER, super::RESTORE, super::SURVIVOR])
                .chain(&[super::three_machines::PAGE, super::own_signer::PAGE])
                .chain(&[super::many_chains::PAGE])
                .any(|page| name.strip_prefix("docs/") == page.split('#').next());
        assert_eq!(
            !super::page::blocks(&text).is_empty(),
            is_walked,
            "{name}: marked as run, or walked through"
        );
    }
    let unlisted: Vec<_> = not_run.difference(&listed).collect();
    let gone: Vec<_> = listed.difference(&not_run).collect();
    assert!(unlisted.is_empty(), "neither run nor in not-run.md: {unlisted:#?}");
    assert!(gone.is_empty(), "in not-run.md, and on no page: {gone:#?}");
}

#[test]
fn a_command_that_is_not_marked_is_found() {
    let page =
        "```\ninterlock key show val --config o\n```\n\n```sh you\ninterlock key list --config o\n```\n";
    assert_eq!(super::page::not_run(page), ["interlock key show"]);
    assert_eq!(super::page::blocks(page).len(), 1);
}

#[test]
fn output_of_another_shape_is_noticed() {
    let printed = "NODE  ROLE   BEHIND\n1     voter  0\n";
    super::page::shows(printed, "NODE  ROLE  BEHIND\n7  voter  12\n").unwrap();
    super::page::shows(printed, "NODE  ROLE  LAG\n").unwrap_err();
    super::page::shows(printed, "2  voter  0\n3  voter  0\n").unwrap_err();
}
