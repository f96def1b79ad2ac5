//! The directory of one new machine. `chaos-tests/tests/docs` runs the command and its script on real processes.

use super::like::{Files, sections, text};
use super::one_machine::{Plan, Present};
use super::*;
use crate::program::args::{Cli, Command};
use clap::Parser as _;
use interlock_node::RosterMember;
use interlock_proto::v1;
use toml::Table;

fn parse(line: &str) -> SetupArgs {
    let words = ["interlock", "setup", "--dir", "new"].into_iter().chain(line.split(' '));
    let Command::Setup(args) = Cli::try_parse_from(words).unwrap().command else { panic!() };
    args
}

/// The settings that `setup` gives to alpha, after the operator has replaced some text.
fn alpha(options: &str, changes: &[(&str, &str)]) -> Files {
    let machines = "--machine alpha=10.0.0.1,fra --machine beta=10.0.0.2 --machine gamma=10.0.0.3";
    let args = parse(&format!("{machines} {options}"));
    let keys = keys::plan(&args, &args.machines).unwrap();
    let all = shares(&args, ClusterId([1; 16]), &args.machines, &keys).unwrap();
    let changed = |text: String| changes.iter().fold(text, |text, (old, new)| text.replace(old, new));
    let own = all.into_iter().filter(|share| share.directory == "machine-alpha");
    own.map(|share| (share.file.to_owned(), changed(share.text).parse().unwrap())).collect()
}

/// Node 2 was replaced by node 5 since the first day.
fn present(thresholds: &[u32]) -> Present<'static> {
    let member = |id| RosterMember {
        id,
        peer_address: format!("10.0.0.{id}:7400"),
        client_address: format!("10.0.0.{id}:7401"),
        is_voter: true,
    };
    let key = v1::Key {
        name: "val".into(),
        chain_id: "x-1".into(),
        state: "active".into(),
        signers: ["alpha", "beta", "gamma"].map(String::from).into(),
        shares: thresholds.iter().map(|it| v1::HeldShare { threshold: *it, ..Default::default() }).collect(),
        ..Default::default()
    };
    let nodes = ["1", "2", "3", "5"].map(|id| (id, Role::Node));
    let owners = nodes.into_iter().chain([("alpha", Role::Signer), ("gamma", Role::Signer)]);
    Present {
        args: Box::leak(Box::new(parse(GAMMA))),
        local: Vec::new(),
        cluster: Some(ClusterId([2; 16])),
        members: [1, 3, 5].map(member).into(),
        keys: vec![v1::Key { name: "gone".into(), state: "retired".into(), ..key.clone() }, key],
        running: ["1", "5", "alpha", "beta"].map(String::from).into(),
        issued: owners.map(|(name, role)| (identity(name, role).unwrap(), None)).collect(),
        wanted: None,
        like: Files::new(),
    }
}

const GAMMA: &str = "--like a --lost 3,gamma --machine gamma=10.0.0.9,par";
const WHOLE: &str = "--key val=x-1";
const SPLIT: &str = "--key val=x-1 --split";

fn replace(options: &str, present: Present<'_>, like: &Files) -> Result<Plan, String> {
    Plan::new(&Present { args: &parse(options), like: like.clone(), ..present })
}

fn file(plan: &Plan, name: &str) -> Table {
    plan.files[name].parse().unwrap()
}

#[test]
fn the_state_comes_from_the_cluster_and_all_other_settings_stay() {
    let webhook = "[webhook]\nurl_file = \"hook.url\"\n[failover]\nstalled_ms = 77\n[listen]\npeers = \"10.0.0.1:7500\"";
    let like = alpha(SPLIT, &[("[listen]\npeers = \"0.0.0.0:7400\"", webhook)]);
    let plan = replace(&format!("{GAMMA} --cosigner alpha=10.0.0.1"), present(&[2, 2, 2]), &like).unwrap();
    let node: interlock_node::NodeConfig = file(&plan, "node.toml").try_into().unwrap();
    node.check_joins().unwrap();
    assert_eq!((node.node_id, node.expected_cluster().unwrap()), (6, Some(ClusterId([2; 16]))));
    assert_eq!((node.listen.peers.to_string(), node.region), ("10.0.0.9:7500".into(), Some("par".into())));
    for setting in ["webhook", "failover", "data_dir"] {
        assert_eq!(file(&plan, "node.toml")[setting], like["node.toml"][setting]);
    }
    assert!(plan.files["node.toml"].contains("# open to the other guard nodes"), "comments stay");
    assert!(!plan.files["node.toml"].contains("raise_rules"), "it would raise the rules of the others");
    let mut signer = file(&plan, "signer.toml");
    signer.extend(file(&plan, "chains/val.toml"));
    let signer: SignerConfig = signer.try_into().unwrap();
    signer.check().unwrap();
    let cosigners: Vec<_> = signer.cosigners.iter().map(|it| format!("{} {}", it.name, it.address)).collect();
    assert_eq!(cosigners, ["alpha 10.0.0.1:7405", "beta 10.0.0.2:7405"]);
    assert_eq!(signer.keys[0].nodes[0].name.as_str(), "node-gamma");
    assert!(signer.keys[0].witness.is_some());
    for name in ["signer.toml", "operator.toml"] {
        let ids: Vec<_> = sections(&file(&plan, name), "guard").map(|it| it["id"].to_string()).collect();
        assert_eq!(ids, ["1", "5", "6"]);
    }
    for (variable, value) in [
        ("join", "replace 3 6 --peer-address 10.0.0.9:7500 --client-address 10.0.0.9:7401"),
        ("files", "/etc/interlock/hook.url /etc/interlock/share.json"),
        ("guards", "10.0.0.1 10.0.0.5"),
        ("old_address", "10.0.0.3:7405"),
    ] {
        assert!(plan.files["install"].contains(&format!("\n{variable}='{value}'\n")), "{variable}");
    }
}

#[test]
fn the_first_node_of_a_restore_keeps_the_id_of_its_address() {
    let down = || Present { cluster: None, ..present(&[]) };
    for (host, id) in [("10.0.0.5", 5), ("10.0.0.9", 6)] {
        let plan = replace(&format!("--like a --machine alpha={host}"), down(), &alpha(WHOLE, &[])).unwrap();
        let node: interlock_node::NodeConfig = file(&plan, "node.toml").try_into().unwrap();
        assert_eq!((node.node_id, node.cluster_id, node.member.len()), (id, None, 1));
        assert!(plan.files["install"].contains("join=''") && plan.files["install"].contains("guards=''"));
    }
}

#[test]
fn what_cannot_be_known_or_is_outdated_is_refused_with_its_remedy() {
    let remote = [("tcp://127.0.0.1", "tcp://10.9.0.1")];
    let with_alpha = format!("{GAMMA} --cosigner alpha=10.0.0.1");
    for (options, thresholds, like, part) in [
        (GAMMA, &[2, 2][..], alpha(WHOLE, &[]), "val is split with threshold 2"),
        (&*with_alpha, &[3, 3, 3], alpha(SPLIT, &[]), "val is split with threshold 3"),
        (GAMMA, &[2, 2, 2], alpha(SPLIT, &[]), "--cosigner alpha=HOST"),
        (GAMMA, &[], alpha("--key other=x-2", &[]), "key val has no settings: if `apply` wrote"),
        (GAMMA, &[], alpha(WHOLE, &remote), "--node x-1=ADDRESS"),
        (GAMMA, &[], alpha(WHOLE, &[("priv_validator_key.json", "$(x)/../a;b")]), ""),
        (GAMMA, &[], alpha(WHOLE, &[("/var/lib/interlock/node", "/a;b")]), "use only letters"),
        (GAMMA, &[], alpha(WHOLE, &[("/var/lib/interlock/node", "/a /b")]), "use only letters"),
        (GAMMA, &[], Files::new(), "it has no node.toml"),
        ("--like a --signer delta=10.0.0.9", &[], alpha(WHOLE, &[]), "interlock key signers"),
        ("--like a --signer gamma", &[], alpha(WHOLE, &[]), "NAME=HOST"),
        ("--like a --guard 4=10.0.0.9", &[], alpha(WHOLE, &[]), "--guard 6=HOST"),
    ] {
        match replace(options, present(thresholds), &like) {
            Err(error) => assert!(!part.is_empty() && error.contains(part), "{part}: {error}"),
            // A credential of systemd never reaches the script.
            Ok(plan) => assert!(part.is_empty() && plan.needs.is_empty(), "{part}"),
        }
    }
    let options = format!("{GAMMA} --node x-1=tcp://10.9.0.3:26659");
    let chain = file(&replace(&options, present(&[]), &alpha(WHOLE, &remote)).unwrap(), "chains/val.toml");
    let nodes = sections(&chain, "key").flat_map(|key| sections(key, "node"));
    assert_eq!(nodes.map(|node| text(node, "address")).collect::<Vec<_>>(), ["tcp://10.9.0.3:26659"]);
}

#[test]
fn all_certificates_of_a_lost_machine_are_revoked_and_none_of_a_running_one() {
    let scratch = tempfile::tempdir().unwrap();
    let mut args = parse("--machine alpha=a --machine beta=b --machine gamma=c --operator gamma");
    args.dir = scratch.path().join("cluster");
    run(&args).unwrap();
    let (authority, signer) = (args.dir.join(AUTHORITY), identity("gamma", Role::Signer).unwrap());
    pki::issue_to(&authority, &signer, 1, scratch.path()).unwrap();
    let revoke = |lost: &str| {
        let present = Present { issued: pki::issued(&authority).unwrap(), ..present(&[]) };
        let options = format!("--like a --machine gamma=d --lost {lost}");
        replace(&options, present, &alpha(WHOLE, &[])).map(|plan| plan.revoked)
    };
    for (lost, part) in
        [("3", "has a valid certificate"), ("gamma,1", "1 still answers"), ("gama", "no certificate")]
    {
        let error = revoke(lost).unwrap_err();
        assert!(error.contains(part), "{error}");
    }
    pki::revoke_serials(&authority, &revoke("3,gamma").unwrap()).unwrap();
    let revoked = pki::issued(&authority).unwrap().into_iter().filter(|(_, serial)| serial.is_none());
    let owners: Vec<_> = revoked.map(|(owner, ..)| file_stem(&owner)).collect();
    assert_eq!(owners, ["node-3", "signer-gamma", "signer-gamma", "viewer-gamma"]);
    assert!(revoke("3,gamma").unwrap().is_empty(), "an interrupted run can be repeated");
}
