//! A pager with the rules of PagerDuty. It counts how often a person is woken.

use std::collections::BTreeSet;
use std::path::Path;

use interlock_testkit::http_server::{Request, Server, response};
use interlock_testkit::json;

use crate::Outcome;
use crate::guard::require;

pub(crate) struct Pager {
    name: &'static str,
    pub(crate) server: Server,
}

#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub(crate) struct Calls {
    pub(crate) pages: u64,
    pub(crate) ends: u64,
}

impl Pager {
    pub(crate) fn start(name: &'static str) -> Self {
        Self { name, server: Server::start(|_| response("202 Accepted", r#"{"status": "success"}"#)) }
    }

    /// The section for the settings of a guard node.
    pub(crate) fn webhook(&self, token: &Path) -> String {
        let url = self.server.url();
        format!(
            "\n[webhook]\nformat = 'pagerduty'\nseverity = 'critical'\ntoken_file = {token:?}\nurl = '{url}'\n"
        )
    }

    /// A trigger of any severity pages, unless its incident is open.
    pub(crate) fn require(&self, expected: Calls) -> Outcome<()> {
        let mut open = BTreeSet::new();
        let mut calls = Calls::default();
        let mut lines = Vec::new();
        for event in self.server.requests().iter().map(Request::json) {
            let incident = json::text(&event, "/dedup_key")?;
            let action = json::text(&event, "/event_action")?;
            match action {
                "trigger" => calls.pages += u64::from(open.insert(incident.to_owned())),
                "resolve" => calls.ends += u64::from(open.remove(incident)),
                _ => return Err(format!("unknown action: {event}").into()),
            }
            lines.push(format!("{action} {incident}: {}", event["payload"]["summary"]));
        }
        require(
            calls == expected,
            format!("{}: {calls:?}, not {expected:?}\n{}", self.name, lines.join("\n")),
        )
    }
}
