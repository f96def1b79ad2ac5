//! The manual has the table of chains, row by row.

use interlock_messages::cometbft::chains::{CHAINS, Chain, Check, KnownBy, USUAL};

const HEAD: &str = "| Chain | Known by | What to do | Otherwise | Checked |\n|---|---|---|---|---|\n";

fn rows(chain: &Chain) -> Vec<String> {
    let known_by = match chain.known_by {
        KnownBy::Ids(prefixes) => format!("`{}*`", prefixes.join("*`, `")),
        KnownBy::Section(name) => format!("the section `[{name}]`"),
    };
    let row = |remedy: &str, harm: &str, checked: &str| {
        format!("| {} | {known_by} | {remedy} | {harm} | {checked} |\n", chain.name)
    };

    let mut rows = Vec::new();
    for need in chain.needs {
        let checked = match need.check {
            Check::Setting { .. } | Check::AnyKey | Check::ValidatorKey => "yes",
            Check::NoOption(_) => "by the doctor, while the node runs",
            Check::ByHand => "no",
        };
        rows.push(row(need.remedy, need.harm, checked));
    }
    if chain.raw_bytes_max > 0 {
        let remedy = format!("use a key store that signs {} kB", chain.raw_bytes_max.div_ceil(1_000));
        rows.push(row(&remedy, "large blocks that you propose are lost", "by the doctor"));
    }
    rows
}

#[test]
fn the_manual_has_the_table_of_chains() {
    let manual = include_str!("../../../../docs/operating/cometbft.md");
    let table = HEAD.to_owned() + &CHAINS.iter().flat_map(rows).collect::<String>();
    assert!(manual.contains(&format!("{table}\n")), "cometbft.md needs this table:\n{table}");
}

#[test]
fn each_chain_is_found_by_its_own_signs() {
    for chain in &CHAINS {
        let found = match chain.known_by {
            KnownBy::Ids(prefixes) => prefixes.iter().map(|id| Chain::find(&format!("{id}1"), &[])).collect(),
            KnownBy::Section(name) => vec![Chain::find("pacific-1", &[name.to_owned()])],
        };
        assert!(found.iter().all(|found| found.name == chain.name), "{}", chain.name);
    }
    assert_eq!(Chain::find("cosmoshub-4", &["consensus".to_owned()]).name, USUAL.name);
}
