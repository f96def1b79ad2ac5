//! The decisions that need no machine. The tests of the manual run the scripts.

use super::certificate::replaces_ca;
use super::error::NodeProblem;
use super::machine::{Change, Facts, Machine};
use super::node::Node;
use super::options::Options;
use super::{WantedSigner, listed_signers, probe};
use crate::commands::pki;
use crate::operator::keys_file::KeysFile;
use proptest::prelude::*;
use std::path::Path;

const KEYS: &str = "[signer.a]\nhost = 'a.example'\nsettings.timing.attempt_timeout_ms = 900\n\
    [signer.b]\nhost = 'fd00::2'\n\
    [signer.c]\nhost = 'c.example'\ncosigner_address = '192.0.2.3:9000'\n\
    [[key]]\nname = 'osmo'\nchain_id = 'osmo-1'\npublic_key = 'jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA='\n\
    signers = ['a', 'b', 'c']\nthreshold = 2\nnode = { address = 'tcp://127.0.0.1:1' }\non.c.node = []\n";

fn signers(text: &str) -> Result<Vec<WantedSigner>, String> {
    let keys = toml::from_str::<KeysFile>(text).map_err(|error| error.to_string())?.check(text)?;
    listed_signers(Path::new("keys.toml"), &keys[0])
}

fn machine(index: usize, facts: &[(&str, &str)]) -> Result<Machine, String> {
    let files = facts.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let machine = Machine::new("osmo", &signers(KEYS)?[index], Facts::of(files), &[]);
    machine.and_then(|machine| machine.check().map(|()| machine)).map_err(|error| error.to_string())
}

#[test]
fn the_keys_file_alone_gives_an_empty_host_its_settings() {
    let first = machine(0, &[]).unwrap();
    let addresses: Vec<_> = first.section.cosigners.iter().map(|it| it.address.as_str()).collect();
    assert_eq!(addresses, ["[fd00::2]:7405", "192.0.2.3:9000"]);
    assert!(first.new_config.unwrap().contains("attempt_timeout_ms = 900"));
    assert!(machine(2, &[]).unwrap().new_config.unwrap().contains("cosigners = \"0.0.0.0:9000\""));
}

#[test]
fn a_wrong_host_is_refused_with_its_line_and_a_remedy() {
    for (from, to, line, remedy) in [
        ("'a.example'", "'me@a.example'", 1, "~/.ssh/config"),
        ("'a.example'", "'-V'", 1, "give a name"),
        ("'a.example'", "'a;b'", 1, "give a name"),
        ("timing.attempt_timeout_ms", "tls.ca", 1, "remove `tls`"),
        ("attempt_timeout_ms", "attempt", 1, "expected one of"),
        ("'c.example'", "'a.example'", 6, "use one name"),
        (":9000", "", 6, "HOST:PORT"),
        ("signer.c]", "signer.d]", 9, "add [signer.c]"),
        ("threshold = 2", "threshold = 4", 9, "correct `threshold`"),
        ("'jLkU", "'", 9, "`public_key`: "),
        ("threshold = 2", "threshold = 2\nprimary = 'c'", 9, "the primary has no validator node"),
        ("on.c.", "on.d.", 9, "not for one of its signers"),
    ] {
        let error = signers(&KEYS.replace(from, to)).unwrap_err();
        assert!(error.starts_with(&format!("line {line}, ")) && error.contains(remedy), "{to}: {error}");
    }
}

#[test]
fn a_key_that_needs_each_share_gets_a_warning() {
    let warning = |text: &str| toml::from_str::<KeysFile>(text).unwrap().check(text).unwrap()[0].warning();
    assert_eq!(warning(KEYS), None);
    assert!(warning(&KEYS.replace(", 'c']", "]").replace("on.c.node = []", "")).unwrap().contains("2 of 2"));
}

#[test]
fn a_key_must_fit_to_what_its_machine_has() {
    let empty = machine(0, &[]).unwrap();
    let config = empty.new_config.unwrap();
    let other = empty.chain_file.unwrap().replace("\"osmo\"", "\"juno\"");
    let installed = [("signer.toml", &*config), ("package", ""), ("signer-a.pem", "")];
    let with = |name, text: &str| machine(0, &[&installed[..], &[(name, text)]].concat());

    for (found, cause) in [
        (machine(0, &installed[..2]), "not the machine of signer a"),
        (with("enabled", ""), "does not run"),
        (with("signer.toml", &config.replace("chains", "other")), "add chain_dir"),
        (with("chains/osmo.toml", "# mine"), "did not write it"),
        (with("chains/juno.toml", &other), "both have a node"),
    ] {
        assert!(found.as_ref().unwrap_err().contains(cause), "{cause}: {found:?}");
    }

    let alone = machine(0, &installed).unwrap();
    assert!(!alone.has_other_keys() && alone.own_secret().is_some() && alone.new_config.is_none());
    assert!(with("chains/broken.toml", "[").unwrap().has_other_keys());
    assert_eq!(with("chains/juno.toml", &other.replace(":1\"", ":2\"")).unwrap().own_secret(), None);
}

#[test]
fn an_update_knows_what_a_reload_cannot_change() {
    let config = machine(0, &[]).unwrap().new_config.unwrap();
    for (before, change) in [
        (KEYS.to_owned(), Change::Reload),
        (KEYS.replace("0.1:1'", "0.1:2'"), Change::Reload),
        (KEYS.replace("192.0.2.3", "192.0.2.4"), Change::Reload),
        (KEYS.replace("on.c.node", "on.a.node"), Change::Restart("its first or last [[key.node]]")),
        (KEYS.replace("threshold = 2", "threshold = 3"), Change::NewShares),
        (KEYS.replace("'b', ", ""), Change::NewShares),
        (KEYS.replace("threshold = 2", "").replace("on.c.node = []", ""), Change::OtherForm),
    ] {
        let (_, chain_file) = signers(&before).unwrap().remove(0).chain_file.unwrap();
        let installed = [("signer.toml", &*config), ("signer-a.pem", ""), ("chains/osmo.toml", &chain_file)];
        assert_eq!(machine(0, &installed).unwrap().change(), change, "{before}");
    }
}

fn node(text: &str) -> Node {
    Node::parse("a:/home".parse().unwrap(), text.to_owned(), "chain-1").unwrap()
}

proptest! {
    #[test]
    fn a_node_gets_its_signer_and_keeps_all_other_lines(
        lines in prop::sample::subsequence(vec![
            "# priv_validator_laddr = 'x'", "moniker = 'm'", " priv_validator_laddr=''", "[rpc]", "laddr = 'tcp://0.0.0.0:5'",
        ], 0..=5),
        end in prop::sample::select(vec!["\n", "\r\n"]),
    ) {
        let address = "tcp://127.0.0.1:1".parse().unwrap();
        let text = node(&lines.join(end)).with_signer(&address).unwrap().unwrap();
        prop_assert_eq!(node(&text).with_signer(&address), Ok(None));
        prop_assert!(lines.iter().all(|line| line.ends_with("''") != text.contains(line)));
    }
}

#[test]
fn a_node_that_would_not_sign_is_found_before_the_stop() {
    for (text, problem) in [
        ("priv_validator_laddr = 'x'", NodeProblem::OtherSigner("x".to_owned())),
        ("[consensus]\ndouble_sign_check_height = 5", NodeProblem::ChecksHeight),
        ("[priv-validator]", NodeProblem::NotEditable),
    ] {
        assert_eq!(node(text).with_signer(&"tcp://127.0.0.1:1".parse().unwrap()), Err(problem));
    }
    for (chain_id, is_editable) in
        [("namada.5f", false), ("story-1", false), ("heimdallv2-137", false), ("bbn-1", true)]
    {
        let node = Node::parse("a:/home".parse().unwrap(), String::new(), chain_id).unwrap();
        assert_eq!(
            node.with_signer(&"tcp://127.0.0.1:1".parse().unwrap()).is_ok(),
            is_editable,
            "{chain_id}"
        );
    }
    let own = node("[rpc]\nladdr = 'tcp://0.0.0.0:5'");
    assert!(own.serves("http://a:5/") && !own.serves("http://a:55") && !own.serves("http://b:5"));

    let other = |group: &'static str| probe::other_unit(group, "osmosisd.service");
    assert_eq!(other("0::/system.slice/junod.service\n"), Some("junod"));
    assert_eq!(other("0::/system.slice/osmosisd.service\n"), None);
    assert_eq!(other("0::/system.slice/docker-1.scope\n"), None);
}

#[test]
fn a_move_needs_a_proof_and_passes_the_signing_history_on() {
    let read =
        |line: &str| Options::read(Path::new("add"), &line.split(' ').map(str::to_owned).collect::<Vec<_>>());
    let options = read("--at-height 5 --key-file k --yes --comet-rpc=http://a").unwrap();
    assert_eq!((options.history.claim.at_height, options.history.confirm.yes), (Some(5), true));
    assert_eq!(options.proof_rpc(), Some("http://a"));
    assert_eq!(read("--check /a b:/c").unwrap().check.unwrap().len(), 2);
    assert_eq!(read("--check").unwrap().check, Some(Vec::new()));

    for wrong in [
        "--validator a:/b",
        "--key-file k",
        "--fenced --service s",
        "--update --yes",
        "--fenced --new-shares",
        "--update --new-shares --delete-old-shares",
        "--copy-shares --delete-old-shares",
        "--update --copy a",
        "--validator a:/b --new-shares",
    ] {
        read(wrong).expect_err(wrong);
    }
}

#[test]
fn a_machine_gets_only_a_longer_list_of_its_own_ca() {
    let lists = || {
        let directory = tempfile::tempdir().unwrap();
        let path = pki::create_authority(directory.path(), 1).unwrap();
        let before = pki::read_file(&path).unwrap();
        pki::revoke_serials(directory.path(), &["01".to_owned()].into()).unwrap();
        (before, pki::read_file(&path).unwrap())
    };
    let (old, new) = lists();
    assert!(replaces_ca(&old, None) && replaces_ca(&new, Some(&old)));
    assert!(!replaces_ca(&old, Some(&new)) && !replaces_ca(&lists().1, Some(&old)));
}
