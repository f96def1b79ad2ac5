//! Checks that `docs/operating/configuration.md` lists each setting of each file with its default.

use crate::operator::OperatorConfig;
use interlock_agent::AgentConfig;
use interlock_node::NodeConfig;
use interlock_node::config::{Failover, LeaderFollows, Limits, Metrics, Storage, Timing};
use interlock_signer::SignerConfig;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

const PAGE: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operating/configuration.md"));

/// File and section, as in the headings of the page. Settings before the first section have an empty section.
type Place = (String, String);

/// The rows of the page: setting and default.
fn described() -> BTreeMap<Place, BTreeMap<String, String>> {
    let (mut rows, mut place) = (BTreeMap::<Place, BTreeMap<String, String>>::new(), Place::default());
    for line in PAGE.lines() {
        if let Some(heading) = line.strip_prefix("## ") {
            place = (heading.trim_matches('`').to_owned(), String::new());
        } else if let Some(heading) = line.strip_prefix("### ") {
            place.1 = heading.trim_matches('`').to_owned();
        } else if let Some((setting, rest)) = line.strip_prefix("| `").and_then(|row| row.split_once("` | "))
            && place.0.ends_with(".toml")
        {
            let default = rest.split(" | ").next().unwrap_or_default().trim_matches('`');
            rows.entry(place.clone()).or_default().insert(setting.to_owned(), default.to_owned());
        }
    }
    rows
}

/// The settings that a section accepts, as the error about an unknown setting lists them.
fn known<T: DeserializeOwned>(section: &str) -> BTreeSet<String> {
    let header = match section {
        "" => String::new(),
        // A table in an array of tables needs the array first.
        "[[key.node]]" | "[[key.cosigner]]" | "[key.witness]" => format!("[[key]]\n{section}\n"),
        _ => format!("{section}\n"),
    };
    let Err(error) = toml::from_str::<T>(&format!("{header}no_such_setting = 1\n")) else {
        panic!("{section}: an unknown setting is taken");
    };
    let (_, expected) = error.message().split_once("expected ").expect("settings are listed");
    expected.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// The fields of a section and their values, as `Debug` shows them.
fn defaults(section: &impl std::fmt::Debug) -> Vec<(String, String)> {
    let text = format!("{section:#?}");
    let fields =
        text.lines().filter_map(|line| line.strip_prefix("    ")?.trim_end_matches(',').split_once(": "));
    fields.map(|(name, value)| (name.to_owned(), value.replace("None", "none"))).collect()
}

#[test]
fn every_setting_has_a_line() {
    let rows = described();
    let mut wrong = Vec::new();
    let mut seen = BTreeSet::new();
    let mut check = |file: &str, section: &str, known: BTreeSet<String>| {
        let place = (file.to_owned(), section.to_owned());
        let described: BTreeSet<String> =
            rows.get(&place).into_iter().flat_map(|rows| rows.keys().cloned()).collect();
        // A section is described below its own heading. A section that several files share has only one heading.
        let is_section = |name: &String| {
            let headings = [format!("[{name}]"), format!("[[{name}]]")];
            section.is_empty() && rows.keys().any(|(_, heading)| headings.contains(heading))
        };
        let missing = known.difference(&described).filter(|name| !is_section(name));
        wrong.extend(missing.map(|name| format!("{file} {section}: {name} has no line")));
        wrong
            .extend(described.difference(&known).map(|name| format!("{file} {section}: there is no {name}")));
        seen.insert(place);
    };
    for section in ["", "[tls]", "[listen]", "[[member]]", "[timing]", "[failover]", "[storage]"] {
        check("node.toml", section, known::<NodeConfig>(section));
    }
    for section in ["[[peer_override]]", "[leader_follows]", "[metrics]", "[limits]", "[webhook]"] {
        check("node.toml", section, known::<NodeConfig>(section));
    }
    for section in [
        "",
        "[listen]",
        "[metrics]",
        "[[guard]]",
        "[[cosigner]]",
        "[[key.cosigner]]",
        "[[key]]",
        "[[key.node]]",
        "[key.witness]",
        "[timing]",
        "[tezos]",
        "[generic]",
        "[ethereum]",
        "[ethereum.https]",
        "[ethereum.witness]",
        "[ethereum.aws_secrets]",
        "[ethereum.google_secrets]",
        "[ethereum.azure_secrets]",
    ] {
        let mut known = known::<SignerConfig>(section);
        let below: &[&str] = match section {
            "[[key]]" => &["cosigner", "node", "store", "witness"],
            "[tezos]" => &["https"],
            "[ethereum]" => &["https", "aws_secrets", "google_secrets", "azure_secrets", "witness"],
            _ => &[],
        };
        // These have their own headings.
        known.retain(|name| !below.contains(&name.as_str()));
        check("signer.toml", section, known);
    }
    check("operator.toml", "", known::<OperatorConfig>(""));
    for section in ["", "[lease]", "[process]", "[unit]", "[hooks]", "[hooks.on_gain]"] {
        check("agent.toml", section, known::<AgentConfig>(section));
    }
    wrong.extend(
        rows.keys().filter(|place| !seen.contains(*place)).map(|place| format!("{place:?} is not checked")),
    );
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_defaults_are_those_of_the_program() {
    let rows = described();
    let mut wrong = Vec::new();
    let mut check = |file: &str, section: &str, defaults: Vec<(String, String)>| {
        assert!(!defaults.is_empty(), "{section}");
        for (name, value) in defaults {
            let said = rows.get(&(file.to_owned(), section.to_owned())).and_then(|rows| rows.get(&name));
            if said != Some(&value) {
                wrong.push(format!("{file} {section} {name}: {value}, and the page says {said:?}"));
            }
        }
    };
    check("node.toml", "[timing]", defaults(&Timing::default()));
    check("node.toml", "[failover]", defaults(&Failover::default()));
    check("node.toml", "[storage]", defaults(&Storage::default()));
    check("node.toml", "[leader_follows]", defaults(&LeaderFollows::default()));
    check("node.toml", "[metrics]", defaults(&Metrics::default()));
    check("node.toml", "[limits]", defaults(&Limits::default()));
    check("signer.toml", "[timing]", defaults(&interlock_signer::Timing::default()));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
