//! Each kind of problem has a page that exists, a Prometheus rule, and a row in the manual.

use interlock_health::{Kind, Severity, Source};
use std::path::Path;

pub(crate) fn read(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file);
    std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[test]
fn each_kind_has_its_page_and_its_row() {
    let (on_call, alerts) = (read("docs/operating/on-call.md"), read("deploy/prometheus/alerts.yml"));
    for kind in Kind::ALL {
        assert!(on_call.contains(&format!("`{}`", kind.label())), "on-call.md lacks {}", kind.label());
        match kind.page() {
            page if page.starts_with("Interlock") => {
                assert!(alerts.contains(&format!("alert: {page}\n")), "{page}");
                read(&format!("docs/operating/alerts/{page}.md"));
            }
            page if page.starts_with("IL-") => assert!(on_call.contains(page), "{page}"),
            page => drop(read(page)),
        }
    }
}

/// Whether a list of alternatives in a query, such as `"a|b_.*"`, has this label.
fn selects(query: &str, label: &str) -> bool {
    let mut patterns = query.split('"').skip(1).step_by(2).flat_map(|list| list.split('|'));
    patterns.any(|it| it == label || it.strip_suffix(".*").is_some_and(|start| label.starts_with(start)))
}

#[test]
fn each_kind_has_a_rule_that_selects_it() {
    let alerts = read("deploy/prometheus/alerts.yml");
    for kind in Kind::ALL {
        let (_, rule) = alerts.split_once(&format!("alert: {}\n", kind.alert())).unwrap();
        let query = rule.lines().next().unwrap();
        if kind.source() == Source::Command {
            // No metric has it. Its rule reads the effect.
        } else if query.contains("interlock_problem{") || query.contains("interlock_keys") {
            assert!(selects(query, kind.label()), "{} lacks {}", kind.alert(), kind.label());
        } else if query.contains("interlock_alarms") {
            assert!(kind.is_listed(), "{kind:?}");
        }
        // A limit in the rule would be a second one, beside that of the guard nodes.
        let mut limits = query.split(['<', '>']).skip(1).filter_map(|rest| rest.split_whitespace().next());
        let has_limit = limits.any(|limit| limit != "0" && limit.parse::<f64>().is_ok());
        assert!(!has_limit || kind.source() == Source::Command, "{}", kind.alert());
        assert_eq!(query.contains("interlock_advice"), kind.severity() == Severity::Advice, "{kind:?}");
    }
}
