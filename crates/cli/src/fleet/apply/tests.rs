//! The promise of a plan, on the real approval rules.

use super::plan::{Step, plan};
use super::{chain_files, render_file};
use crate::operator::keys_file::{KeysFile, WantedKey, empty_state};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_core::{Action, Command, KeyId, Reason, State, Verdict};
use interlock_proto::{key_to_wire, v1};
use proptest::prelude::*;

const COMET_KEY: &str = "jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA=";

fn parse(text: &str) -> Result<Vec<WantedKey>, String> {
    toml::from_str::<KeysFile>(text).map_err(|error| error.to_string())?.check(text)
}

/// A section of key number `number`. Its protocol follows from the number.
fn section(number: u8, signers: &[&str], settings: &str) -> String {
    let hex = hex::encode(BASE64.decode(COMET_KEY).unwrap());
    let (protocol, public_key) =
        [("cometbft", COMET_KEY), ("tezos", &hex), ("generic", &hex)][usize::from(number % 3)];
    format!(
        "[[key]]\nname = 'k{number}'\nprotocol = '{protocol}'\nchain_id = 'c{number}'\npublic_key = '{public_key}'\n\
            signers = {signers:?}\n{settings}\n"
    )
}

fn any_file() -> impl Strategy<Value = String> {
    let signers = prop::sample::subsequence(vec!["alpha", "beta", "gamma"], 1..=3).prop_shuffle();
    let settings = prop::sample::select(vec![
        "",
        "max_jump = 77",
        "lock_rule = false",
        "window_heights = 2",
        "shared = true",
    ]);
    let keys = prop::collection::btree_map(0..9_u8, (signers, settings), 0..9);
    keys.prop_map(|keys| {
        let sections = keys.iter().map(|(number, (signers, settings))| section(*number, signers, settings));
        sections.filter(|section| parse(section).is_ok()).collect()
    })
}

fn run(state: &mut State, key: KeyId, action: impl FnOnce(u64, Reason) -> Action) {
    let action = action(state.key(key).map_or(0, |record| record.version), Reason::parse("test").unwrap());
    let index = state.applied().map_or(1, |applied| applied.log_index + 1);
    let verdict = state.apply_batch(index, &[Command { cluster: state.cluster(), key, action }]).remove(0);
    assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
}

fn freeze(expected_version: u64, reason: Reason) -> Action {
    Action::Freeze { expected_version, reason, note: None }
}

fn listed(state: &State) -> Vec<v1::Key> {
    state.keys().map(|(id, record)| key_to_wire(id, record)).collect()
}

proptest! {
    #[test]
    fn one_run_leaves_no_update_and_touches_nothing_but_signers_and_policies(
        before in any_file(),
        after in any_file(),
        stops in prop::collection::vec(0..4_u8, 9),
    ) {
        let mut state = empty_state();
        for (key, stop) in parse(&before).unwrap().iter().zip(stops) {
            run(&mut state, key.id, |_, _| Action::AddKey(key.section.parse().unwrap()));
            match stop {
                0 => run(&mut state, key.id, freeze),
                1 => run(&mut state, key.id, |expected_version, reason| Action::Retire { expected_version, reason }),
                _ => {}
            }
        }
        let old = listed(&state);
        let printed = parse(&render_file(old.clone()).unwrap()).unwrap();
        prop_assert!(plan(&printed, &old).unwrap().is_empty());

        let file = parse(&after).unwrap();
        for step in plan(&file, &old).unwrap() {
            let Step::Update { wanted, .. } = step else { continue };
            let signers = wanted.section.parse().unwrap().signers;
            let policy = wanted.policy;
            let change = |expected_version, reason| Action::SetSigners { expected_version, signers, reason };
            run(&mut state, wanted.id, change);
            let change = |expected_version, reason| Action::SetPolicy { expected_version, policy, reason };
            run(&mut state, wanted.id, change);
        }
        let new = listed(&state);
        let kept = |keys: &[v1::Key]| -> Vec<_> {
            keys.iter().map(|key| (key.key_id.clone(), key.state.clone(), key.reach_height)).collect()
        };
        prop_assert_eq!(kept(&new), kept(&old));
        let second = plan(&file, &new).unwrap();
        let has_update = second.iter().any(|step| matches!(step, Step::Update { .. }));
        prop_assert!(!has_update);
        for key in &file {
            let waits = second.iter().any(|step| matches!(step, Step::Waits(waits) if waits.id == key.id));
            match state.key(key.id) {
                None => prop_assert!(waits),
                Some(record) if record.state.name().as_str() == "retired" => {}
                Some(record) => {
                    prop_assert_eq!(record.policy, key.policy);
                    prop_assert_eq!(&*record.signers, &*key.section.parse().unwrap().signers);
                }
            }
        }
    }
}

#[test]
fn a_wrong_file_is_refused_with_its_key_and_cause() {
    let good = section(0, &["alpha"], "");
    for (text, cause) in [
        (section(0, &["alpha"], "at_height = 5"), "unknown field `at_height`"),
        (section(0, &["alpha"], "never_signed = true"), "unknown field `never_signed`"),
        (section(0, &["alpha"], "shared = true"), "key \"k0\""),
        (section(0, &["alpha", "alpha"], ""), "key \"k0\""),
        (section(0, &["Not A Label"], ""), "key \"k0\""),
        (section(0, &["alpha"], "testnet_run = 0"), "nonzero"),
        (section(1, &["alpha"], "testnet_run = 1"), "only for CometBFT"),
        (
            good.clone() + &section(0, &["alpha"], "testnet_run = 2").replace("k0", "run"),
            "without a testnet run",
        ),
        (good.repeat(2), "twice"),
        (good.clone() + &good.replace("k0", "other"), "key \"other\""),
        (good.clone() + &good.replace("c0", "other"), "key \"k0\""),
        (good.replace("cometbft", "ethereum"), "key add-all"),
    ] {
        let error = parse(&text).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn a_name_cannot_move_to_another_key() {
    let text = section(0, &["alpha"], "");
    let mut state = empty_state();
    let key = parse(&text).unwrap().remove(0);
    run(&mut state, key.id, |_, _| Action::AddKey(key.section.parse().unwrap()));
    for (text, cause) in [
        (text.replace("c0", "c1"), "another chain"),
        (text.replace("k0", "k1"), "is called k0"),
        (text.clone() + "testnet_run = 1", "testnet run"),
    ] {
        assert!(plan(&parse(&text).unwrap(), &listed(&state)).unwrap_err().contains(cause), "{text}");
    }
}

#[test]
fn a_later_testnet_run_is_printed_and_reaches_its_signers() {
    let on = "[key.on.alpha]\nkey_file = 'k.json'\nnode = [{ name = 'n', address = 'tcp://127.0.0.1:1' }]";
    let file = |run| {
        let text = section(0, &["alpha"], &format!("testnet_run = {run}\n{on}"));
        parse(&text.replace("k0", &format!("run-{run}"))).unwrap()
    };
    let mut state = empty_state();
    let (first, second) = (file(1), file(2));
    run(&mut state, first[0].id, |_, _| Action::AddKey(first[0].section.parse().unwrap()));
    run(&mut state, first[0].id, |expected_version, reason| Action::Retire { expected_version, reason });
    assert!(matches!(plan(&second, &listed(&state)).unwrap()[..], [Step::Waits(_)]));
    run(&mut state, second[0].id, |_, _| Action::AddKey(second[0].section.parse().unwrap()));
    assert_eq!(parse(&render_file(listed(&state)).unwrap()).unwrap()[0].id, second[0].id);
    assert!(chain_files::render(&second, "alpha").unwrap()["run-2"].contains("testnet_run = 2"));
}

#[test]
fn chain_files_follow_the_keys_file_and_spare_other_files() {
    let on = "[key.on.alpha]\nkey_file = 'k.json'\nnode = [{ name = 'n', address = 'tcp://127.0.0.1:1' }]";
    let directory = tempfile::tempdir().unwrap();
    let write_from = |file: &str, text: &str, check| {
        let changes = chain_files::write(
            directory.path(),
            (file.as_ref(), &parse(text).unwrap()),
            "alpha",
            chain_files::Mode { only_checks: check, only_adds: false },
        );
        changes.map(|changes| changes.written.len() + changes.deleted.len())
    };
    let write = |text: &str, check| write_from("keys.toml", text, check);
    let one = section(0, &["alpha"], on);
    let other = section(3, &["alpha"], &on.replace(":1'", ":2'"));
    let two = one.clone() + &other;
    std::fs::write(directory.path().join("k6.toml"), "# by hand").unwrap();
    assert_eq!(write(&two, true).unwrap(), 2);
    assert_eq!(write(&two, false).unwrap(), 2);
    assert_eq!(write(&two, false).unwrap(), 0);
    assert_eq!(write(&one, false).unwrap(), 1);
    write(&section(6, &["alpha"], on), false).unwrap_err();
    let exists = ["k0.toml", "k3.toml", "k6.toml"].map(|name| directory.path().join(name).exists());
    assert_eq!(exists, [true, false, true]);

    // A second keys file shares no validator node with the first one, and each deletes only its own chains.
    write_from("test.toml", &section(3, &["alpha"], on), false).unwrap_err();
    assert_eq!(write_from("test.toml", &other, false).unwrap(), 1);
    assert_eq!(write(&one, false).unwrap(), 0);
    assert_eq!(write_from("test.toml", &two, false).unwrap(), 0);
    assert_eq!(write_from("test.toml", &other, false).unwrap(), 1);
    assert!(!directory.path().join("k0.toml").exists());
    assert_eq!(render_file(Vec::new()).unwrap(), "");

    for (text, cause) in [
        (section(0, &["alpha", "beta"], &on.replace("on.alpha", "on.beta")), "it is missing"),
        (section(0, &["beta"], on), "not for one of its signers"),
        (section(0, &["alpha"], &on.replace("key_file", "keyfile")), "unknown field `keyfile`"),
        (section(0, &["alpha"], &format!("{on}\nchain_id = 'x'")), "remove `chain_id`"),
        (section(0, &["alpha"], &format!("{on}\ntestnet_run = 1")), "remove `testnet_run`"),
        (one + &section(3, &["alpha"], on), "both have a node"),
        (section(0, &["alpha"], &format!("{on}\nwitness.wait_blocks = 500")), "wait_blocks is 500"),
        (section(0, &["alpha"], ""), "no key has a section"),
    ] {
        let error = chain_files::render(&parse(&text).unwrap(), "alpha").unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn one_section_gives_each_signer_its_node_and_a_file_with_the_name_of_the_key() {
    let node = "node = { address = 'tcp://127.0.0.1:1' }";
    let keys = |rest: &str| parse(&section(0, &["alpha", "beta"], rest));
    let split = format!("threshold = 2\n{node}");
    for (rest, part) in [(node, "k0.key.json"), (node, "node-beta"), (&split, "k0.share.json")] {
        assert!(chain_files::render(&keys(rest).unwrap(), "beta").unwrap()["k0"].contains(part), "{part}");
    }
    for wrong in
        ["threshold = 2", &node.replace("127.0", "10.0"), &format!("{split}\non.beta.key_file = 'k'")]
    {
        keys(wrong).unwrap_err();
    }

    // On its machine, the result must fit the signer's own file.
    let home = tempfile::tempdir().unwrap();
    let chains = home.path().join("chains");
    std::fs::create_dir(&chains).unwrap();
    let config = "state_dir = 's'\nchain_dir = 'chains'\ntls = { ca = 'a', cert = 'b', key = 'c' }\nguard = []\n\
        [[key]]\nname = 'val'\nchain_id = 'v'\nkey_file = 'v'\nnode = [{ name = 'n', address = 'tcp://127.0.0.1:2' }]";
    std::fs::write(home.path().join("signer.toml"), config).unwrap();
    let mode = chain_files::Mode { only_checks: false, only_adds: true };
    for (rest, cause) in [(split, "cosigners"), (node.replace(":1'", ":2'"), "both have a node")] {
        let error = chain_files::write(&chains, ("keys.toml".as_ref(), &keys(&rest).unwrap()), "beta", mode)
            .unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
    assert_eq!(chains.read_dir().unwrap().count(), 0);
}
