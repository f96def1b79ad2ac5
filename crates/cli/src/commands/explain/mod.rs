//! `interlock explain`: shows the pages about errors, alerts and rules. The program contains these pages of `docs/`.

pub(crate) mod text;

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat, table};
use crate::operator::wrong_argument;
use clap::Args;
use serde::Serialize;
use text::plain;

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Error code, alert or rule, such as IL-0046, InterlockNoLeader or R11; without a name: a list of all
    pub(crate) name: Vec<String>,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// The build script writes this file.
mod pages {
    include!(concat!(env!("OUT_DIR"), "/pages.rs"));
}

/// A page. Programs rely on the JSON names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Page {
    name: String,
    /// `error`, `alert` or `rule`.
    kind: &'static str,
    title: String,
    /// As Markdown. Absent in the list of all pages.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
}

/// Where an operator finds a page: error codes, alerts and rules have a command that shows it.
pub(crate) fn shown_by(page: &str) -> String {
    if page.starts_with("docs/") { page.to_owned() } else { format!("interlock explain {page}") }
}

pub(crate) fn run(args: &ExplainArgs) -> Result<(), CliError> {
    if args.name.is_empty() {
        let list: Vec<Page> = all().into_iter().map(|page| Page { text: None, ..page }).collect();
        return output::show(args.output, &list, |list| render_list(list));
    }
    let asked = args.name.join(" ");
    let page = find(&asked).ok_or_else(|| {
        wrong_argument("NAME", &asked, "unknown error, alert or rule; `interlock explain` lists all")
    })?;
    output::show(args.output, &page, |page| plain(page.text.as_deref().unwrap_or_default()))
}

/// Finds a page by any name that people type: `il-0046`, `46`, `InterlockNoLeader`, `noleader`, `R11`, `NoConflict`.
fn find(asked: &str) -> Option<Page> {
    let asked = asked.trim().trim_end_matches(':').to_lowercase();
    all().into_iter().find(|page| {
        let name = page.name.to_lowercase();
        let short = match page.kind {
            "error" => name.trim_start_matches("il-").trim_start_matches('0'),
            "alert" => name.trim_start_matches("interlock"),
            _ => "",
        };
        let title = page.title.to_lowercase();
        let by_rule_name = page.kind == "rule" && (title == asked || title.ends_with(&format!(" {asked}")));
        name == asked || by_rule_name || (!short.is_empty() && short == asked.trim_start_matches('0'))
    })
}

fn all() -> Vec<Page> {
    let errors = pages::ERRORS.iter().map(|(name, text)| page("error", name, text));
    let alerts = pages::ALERTS.iter().map(|(name, text)| page("alert", name, text));
    errors.chain(alerts).chain(pages::RULES.trim_end().split("\n#").filter_map(rule)).collect()
}

fn page(kind: &'static str, name: &str, text: &str) -> Page {
    let head = text.lines().next().unwrap_or_default().trim_start_matches("# ");
    let title = head.strip_prefix(name).map_or(head, |rest| rest.trim_start_matches(':').trim());
    let title = if title.is_empty() { first_sentence(text) } else { title };
    Page { name: name.to_owned(), kind, title: title.to_owned(), text: Some(text.to_owned()) }
}

/// The title of an alert: its heading is only its name, so this is the first sentence of the page.
fn first_sentence(text: &str) -> &str {
    let prose = text.lines().find(|line| !line.is_empty() && !line.starts_with('#')).unwrap_or_default();
    prose.split_inclusive(". ").next().unwrap_or_default().trim()
}

/// The page of a section about one rule, such as `### R11 NoConflict`. The section lacks its first `#`.
fn rule(section: &str) -> Option<Page> {
    let section = section.strip_prefix("## ")?;
    let title = section.lines().next()?.to_owned();
    let number: u32 = title.strip_prefix('R')?.split(' ').next()?.parse().ok()?;
    Some(Page { name: format!("R{number}"), kind: "rule", title, text: Some(format!("# {section}\n")) })
}

fn render_list(list: &[Page]) -> String {
    let rows = list.iter().map(|page| [page.name.clone(), page.kind.to_owned(), page.title.clone()]);
    table(["NAME", "KIND", "TITLE"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::Rule;

    #[test]
    fn a_page_is_found_by_each_name_that_people_read() {
        let name = |asked: &str| find(asked).map(|page| page.name);
        for asked in ["IL-0046", "il-0046", "46", "0046", "IL-0046:"] {
            assert_eq!(name(asked).as_deref(), Some("IL-0046"), "{asked}");
        }
        for asked in ["InterlockNoLeader", "interlocknoleader", "NoLeader"] {
            assert_eq!(name(asked).as_deref(), Some("InterlockNoLeader"), "{asked}");
        }
        for asked in ["R11", "r11", "NoConflict", "R11 NoConflict", "r11 noconflict:"] {
            assert_eq!(name(asked).as_deref(), Some("R11"), "{asked}");
        }
        for asked in ["", "0", "IL-9999", "R0", "Interlock", "R"] {
            assert_eq!(name(asked), None, "{asked}");
        }
    }

    #[test]
    fn every_rule_of_the_rule_book_has_a_page_with_text() {
        for rule in [Rule::KeyKnown, Rule::NoConflict, Rule::Advance, Rule::EpochExpected] {
            let page = find(&format!("R{}", rule.number())).unwrap();
            assert!(page.text.unwrap().len() > 60, "{rule:?}");
        }
        assert!(all().iter().all(|page| !page.title.is_empty() && !page.title.starts_with('#')));
    }
}
