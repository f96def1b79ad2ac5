//! What a restore tells the operator before it creates the cluster, and afterwards.

use super::next_steps::next_steps;
use super::survey::tests::{CLUSTER, comet, export, state, survey, watermark};
use super::*;
use interlock_core::{ClusterId, KeyId, StateName};
use interlock_node::{Roster, RosterMember};
use std::path::Path;

const NEW: ClusterId = ClusterId([2; 16]);

/// The configuration of node 3 with these members.
fn config(data_dir: &Path, ids: &[u64]) -> NodeConfig {
    let member = |id: &u64| {
        format!(
            "[[member]]\nid = {id}\npeer_address = \"node-{id}:7400\"\nclient_address = \"node-{id}:7401\"\n"
        )
    };
    let head = format!(
        "node_id = 3\ndata_dir = \"{}\"\n[tls]\nca = \"a\"\ncert = \"b\"\nkey = \"c\"\n\
         [listen]\npeers = \"127.0.0.1:7400\"\nclients = \"127.0.0.1:7401\"\n",
        data_dir.display()
    );
    toml::from_str(&(head + &ids.iter().map(member).collect::<String>())).unwrap()
}

/// The commands and file lines of all steps.
fn lines(file: &Path, members: &[u64], survey: &Survey) -> Vec<String> {
    let text = next_steps::render(&next_steps(
        NEW,
        file,
        &config(Path::new("/data"), members),
        &Roster::default(),
        survey,
    ));
    text.lines().filter_map(|line| line.strip_prefix("     ")).map(str::to_owned).collect()
}

#[test]
fn the_steps_come_in_the_order_of_work_with_the_values_of_the_new_cluster() {
    let sources =
        vec![export("gone", CLUSTER, 9, StateName::Retired), watermark(KeyId([9; 32]), "alpha", 77)];
    let survey = survey(&state(&[("val", comet("a")), ("gone", comet("b"))]), sources);
    let expected = format!(
        r#"interlock node start --config new.toml
[[guard]]
id = 3
address = "node-3:7401"
# key {unknown} signed at least up to height 77
interlock signer enroll --repin
interlock key lift-quarantine --all --cluster-id {NEW} --attestation "HOW YOU KNOW THAT NOTHING ELSE SIGNS"
interlock signer start
interlock backup save --out restored-{NEW}.backup"#,
        unknown = KeyId([9; 32])
    );
    assert_eq!(lines(Path::new("new.toml"), &[1, 3, 5], &survey).join("\n"), expected);
}

#[test]
fn no_file_is_edited_if_the_first_node_has_the_id_and_address_of_an_old_one() {
    let edits = |id, address: &str| {
        let member =
            RosterMember { id, peer_address: String::new(), client_address: address.into(), is_voter: true };
        let old = Roster { members: Some(vec![member]), revocations: None };
        let (config, survey) = (config(Path::new("/data"), &[3]), survey(&state(&[]), Vec::new()));
        next_steps::render(&next_steps(NEW, Path::new("new.toml"), &config, &old, &survey))
            .contains("[[guard]]")
    };
    assert_eq!(
        [edits(3, "node-3:7401"), edits(2, "node-3:7401"), edits(3, "other:7401")],
        [false, true, true]
    );
}

#[test]
fn the_service_of_the_package_starts_with_the_new_configuration() {
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().canonicalize().unwrap().join("etc/interlock");
    std::fs::create_dir_all(&directory).unwrap();
    let steps = |name: &str| {
        std::fs::write(directory.join(name), "").unwrap();
        let lines =
            lines(&directory.join(name), &[3, 4], &survey(&state(&[("val", comet("a"))]), Vec::new()));
        lines.join("\n").replace(directory.to_str().unwrap(), "DIR")
    };
    let start = "chown -R interlock: DIR /data\nsystemctl enable --now interlock-node\n";
    let rename = "mv DIR/new.toml DIR/node.toml\n";
    assert!(steps("new.toml").starts_with(&format!("{rename}{start}")));
    assert!(steps("node.toml").starts_with(start));
    let text = steps("new.toml");
    assert!(text.starts_with(&format!("mv DIR/node.toml DIR/old-node.toml\n{rename}{start}")), "{text}");

    let enroll =
        "runuser -u interlock -- interlock signer enroll --repin --config /etc/interlock/signer.toml\n";
    assert!(text.contains(enroll), "{text}");
}

#[test]
fn each_mistake_in_the_configuration_is_named() {
    let scratch = tempfile::tempdir().unwrap();
    for unused in [scratch.path(), &scratch.path().join("absent")] {
        assert_eq!(required_changes(&config(unused, &[1, 3])), [""; 0]);
    }
    std::fs::write(scratch.path().join("identity"), "").unwrap();
    let mut config = config(scratch.path(), &[1, 2]);
    config.cluster_id = Some(CLUSTER.to_string());
    let changes = required_changes(&config);
    assert_eq!(changes.len(), 3, "{changes:?}");
    for (change, part) in changes.iter().zip(["remove cluster_id", "set data_dir", "addresses of node 3"]) {
        assert!(change.contains(part), "{changes:?}");
    }
}

#[test]
fn a_doubt_and_each_change_of_the_configuration_are_shown_before_the_question() {
    let before = OriginView {
        kind: "survivor",
        cluster_id: CLUSTER.to_string(),
        log_index: Some(7),
        saved_at_unix_seconds: None,
        doubt: Some("its state differs".to_owned()),
    };
    let survey = survey(&state(&[("val", comet("a"))]), Vec::new());
    let text = render(&before, &survey, &["do this".to_owned(), "do that".to_owned()]);
    for part in ["up to log index 7\n", "may be wrong", ": its state differs\n", ", do this\n", ", do that\n"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!render(&OriginView { doubt: None, ..before }, &survey, &[]).contains("may be wrong"));
}
