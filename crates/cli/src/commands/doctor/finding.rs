//! One line of the doctor, and the page that explains it.

use crate::base::error::CliError;
use crate::commands::cluster::status::problems::Problem;
use crate::commands::explain::shown_by;
use interlock_command::error::Failure as _;
use interlock_signer::Severity;
use serde::Serialize;

/// The result of a check. Programs rely on the JSON names. `signer doctor` has the same ones.
#[derive(Debug, Serialize)]
pub(super) struct Finding {
    /// good, warning or WRONG.
    pub(super) result: &'static str,
    /// node, signer, agent or operator.
    pub(super) part: &'static str,
    /// Name of the check, in one word that does not change between releases.
    pub(super) check: &'static str,
    pub(super) about: String,
    pub(super) message: String,
    /// What to do; empty if there is nothing to do.
    pub(super) fix: String,
    /// The command that shows the page, or the page of the manual. Null: nothing to do.
    pub(super) page: Option<String>,
}

/// The name of a part or of a check.
type Name = &'static str;

const GOOD: &str = "good";
const WARNING: &str = "warning";
const WRONG: &str = "WRONG";

const SIGNER_PAGES: [(&str, &str); 17] = [
    ("certificate", "InterlockCertificateExpires"),
    ("chain-id", "docs/operating/cometbft.md"),
    ("cluster", "IL-0033"),
    ("double-sign-check", "docs/operating/cometbft.md"),
    ("fork", "docs/operating/ethereum.md"),
    ("guard", "IL-0033"),
    ("key-file", "IL-0095"),
    ("key-left", "docs/operating/install.md"),
    ("key-store", "IL-0210"),
    ("keys", "IL-0230"),
    ("network", "docs/operating/ethereum.md"),
    ("node-config", "docs/operating/cometbft.md"),
    ("node-listens", "docs/operating/cometbft.md"),
    ("noise", "docs/operating/cometbft.md"),
    ("state-dir", "IL-0003"),
    ("state-file", "docs/operating/moving-in.md"),
    ("watermark", "IL-0030"),
];

impl Finding {
    pub(super) fn good(part: Name, check: Name, about: impl ToString, message: impl ToString) -> Self {
        let (about, message) = (about.to_string(), message.to_string());
        Self { result: GOOD, part, check, about, message, fix: String::new(), page: None }
    }

    /// Something that is not certainly wrong, or was not checked.
    pub(super) fn warning(self, fix: &str, page: &str) -> Self {
        Self { result: WARNING, fix: fix.to_owned(), page: Some(shown_by(page)), ..self }
    }

    pub(super) fn wrong(self, fix: &str, page: &str) -> Self {
        Self { result: WRONG, ..self.warning(fix, page) }
    }

    /// The result of a step that a start or a command would take too.
    pub(super) fn of(part: Name, check: Name, about: impl ToString, step: Result<String, CliError>) -> Self {
        match step {
            Ok(message) => Self::good(part, check, about, message),
            Err(error) => {
                Self::good(part, check, about, &error).wrong(&error.hint(), &error.code().to_string())
            }
        }
    }

    /// A problem of the cluster, as `interlock status` shows it. It is only a warning: scripts check a machine before
    /// they start the signer that would end the problem.
    pub(super) fn of_problem(part: Name, found: Problem) -> Self {
        let (fix, page) = ("follow its page".to_owned(), Some(found.page));
        Self { result: WARNING, part, check: "health", about: found.about, message: found.problem, fix, page }
    }

    pub(super) fn of_signer(part: Name, found: interlock_signer::Finding) -> Self {
        let interlock_signer::Finding { severity, check, about, message, fix } = found;
        let finding = Self::good(part, check, about, message);
        let page = SIGNER_PAGES.iter().find(|(name, _)| *name == check);
        let page = page.map_or("docs/operating/install.md", |(_, page)| *page);
        match severity {
            Severity::Good => finding,
            Severity::Warning => finding.warning(&fix, page),
            Severity::Wrong => finding.wrong(&fix, page),
        }
    }

    pub(super) fn is_wrong(&self) -> bool {
        self.result == WRONG
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn every_page_exists() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for (check, page) in SIGNER_PAGES {
            let file = match page {
                _ if page.starts_with("docs/") => root.join(page),
                _ if page.starts_with("IL-") => root.join(format!("docs/errors/{page}.md")),
                _ => root.join(format!("docs/operating/alerts/{page}.md")),
            };
            assert!(file.is_file(), "{check}: {}", file.display());
        }
    }

    #[test]
    fn a_finding_of_the_signer_keeps_its_severity_and_its_fix() {
        for (severity, expected) in [
            (Severity::Good, ("good", false, "", None)),
            (Severity::Warning, ("warning", false, "act", Some("interlock explain IL-0095"))),
            (Severity::Wrong, ("WRONG", true, "act", Some("interlock explain IL-0095"))),
        ] {
            let [about, message, fix] = ["val", "found", "act"].map(str::to_owned);
            let found = interlock_signer::Finding { severity, check: "key-file", about, message, fix };
            let found = Finding::of_signer("signer", found);
            assert_eq!((found.result, found.is_wrong(), found.fix.as_str(), found.page.as_deref()), expected);
        }
    }
}
