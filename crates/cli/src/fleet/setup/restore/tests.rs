//! The decisions of the script of a restore. `chaos-tests/tests/docs` runs it with real processes.

use super::fleet::{Gap, Stop};
use super::layout::Endpoint;
use super::services::{Action, action, updated_config};
use super::*;
use crate::fleet::script::printed::print;
use crate::program::args::{Cli, Command};
use clap::Parser as _;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::{Claim, ClusterId, KeyId};
use interlock_node::RosterMember;
use interlock_proto::{Role, v1};
use interlock_signer::FoundWatermark;

const OLD: ClusterId = ClusterId([1; 16]);
const NEW: ClusterId = ClusterId([2; 16]);
const MACHINES: [(&str, &str); 5] =
    [("node-1", "a"), ("node-2", "b"), ("node-3", "c"), ("signer-alpha", "a"), ("signer-beta", "d")];

fn setup(options: &str) -> SetupArgs {
    let line = format!("interlock setup --dir new --restore {options}");
    let Command::Setup(args) = Cli::try_parse_from(line.split_whitespace()).unwrap().command else {
        panic!()
    };
    args
}

/// Each host has one service that ran, with its answer to the stop. Its state directory has a watermark of `val`.
fn fleet(hosts: &[(&str, &str, &str)]) -> Fleet {
    let run = tempfile::tempdir().unwrap();
    for (host, owner, stop) in hosts {
        let unit = owner.split('-').next().unwrap();
        let printed = print(unit, "") + &print(&format!("{unit}.toml"), format!("tls.cert = '{owner}.pem'"));
        std::fs::write(run.path().join(format!("settings@{host}")), printed).unwrap();
        std::fs::write(run.path().join(format!("{unit}@{host}.stop")), stop).unwrap();
    }
    let mut fleet = Fleet::new(MACHINES.map(|(owner, host)| (owner.into(), host.into())).into(), &setup(""));
    fleet.read(run.path(), "");
    fleet.services.iter_mut().for_each(|service| service.watermarks = Ok(vec![watermark(OLD)]));
    fleet
}

fn watermark(cluster: ClusterId) -> FoundWatermark {
    FoundWatermark {
        file: PathBuf::new(),
        cluster,
        clusters: vec![cluster],
        key: KeyId([7; 32]),
        signer: None,
        claim: Claim::Cometbft(CometbftClaim::floor(9)),
        chain: None,
        is_left_out: false,
    }
}

fn key() -> v1::Key {
    let signers = vec!["alpha".to_owned(), "beta".to_owned()];
    let (name, state) = ("val".into(), "quarantined".into());
    v1::Key {
        name,
        state,
        key_id: vec![7; 32],
        awaited_signers: signers.clone(),
        signers,
        ..Default::default()
    }
}

fn cluster(is_new: bool) -> NewCluster {
    let endpoints = vec![Endpoint { id: 1, address: "a:7401".into(), peer_address: String::new(), is_new }];
    NewCluster { id: NEW.to_string(), endpoints, ..NewCluster::default() }
}

fn issued() -> Vec<(Identity, Option<String>)> {
    let owners = [("1", Role::Node), ("2", Role::Node), ("3", Role::Node), ("alpha", Role::Signer)];
    owners.map(|(name, role)| (Identity::new(name, role).unwrap(), Some(String::new()))).into()
}

#[test]
fn each_step_gets_the_options_of_setup() {
    let given =
        setup("--machine a=b,fra --node c=tcp://d:1 --node e=unix:///f --lost 1,g --backup h --valid-days 7");
    let saved: SetupArgs = serde_json::from_str(&serde_json::to_string(&given).unwrap()).unwrap();
    assert_eq!(format!("{saved:?}"), format!("{given:?}"));
}

#[test]
fn only_a_confirmed_stop_on_the_present_host_counts() {
    // beta has moved from b to d.
    let mut fleet = fleet(&[("a", "signer-alpha", ""), ("b", "signer-beta", "stopped\n")]);
    let owners = ["node-1", "operator-ops", "signer-alpha", "signer-beta", "signer-gamma"].map(String::from);
    let gaps: Vec<_> = fleet.gaps(owners, true).unwrap().into_values().collect();
    assert_eq!(gaps, [Gap::NotInstalled, Gap::NotStopped, Gap::Unreachable, Gap::NoHost]);
    assert_eq!(fleet.state_directories(true).count(), 0);
    assert_eq!(lift::lost_signers(&fleet, &key()), ["beta"]);

    fleet.services[0].stop = Stop::Confirmed;
    assert_eq!((fleet.gaps([], true).unwrap().len(), fleet.state_directories(true).count()), (0, 1));
    fleet.services[0].watermarks = Err(Gap::NoState);
    assert_eq!((fleet.gaps([], true).unwrap().len(), fleet.state_directories(true).count()), (1, 0));
}

/// Bug: `machines` had the old line of a replaced host, and its state directory counted as the report of the signer.
#[test]
fn a_host_with_a_revoked_certificate_or_a_disabled_unit_is_not_the_present_one() {
    let authority = interlock_tls::test_ca::Authority::new();
    let certificate = authority.sign(&["beta.signer.interlock"], |_| {}).certificate.pem();
    let run = tempfile::tempdir().unwrap();
    let printed =
        print("signer.toml", "tls.cert = 'signer-beta.pem'") + &print("signer-beta.pem", &certificate);

    for (revoked, unit, gap, lost) in [
        (None, "signer", None, vec!["alpha"]),
        (Some(certificate), "signer", Some(Gap::Replaced), vec!["alpha", "beta"]),
        (None, "signer.disabled", Some(Gap::Disabled), vec!["alpha", "beta"]),
    ] {
        std::fs::write(run.path().join("settings@d"), print(unit, "") + &printed).unwrap();
        let mut fleet = Fleet::new([("signer-beta".into(), "d".into())].into(), &setup(""));
        fleet.read(run.path(), &authority.revocation_list(1, revoked.into_iter()));
        fleet.services[0].watermarks = Ok(vec![watermark(OLD)]);

        assert_eq!(fleet.gaps(["signer-beta".to_owned()], false).unwrap().remove("signer-beta"), gap);
        assert_eq!(fleet.state_directories(false).count(), usize::from(gap.is_none()));
        assert_eq!(fleet.memories().count(), usize::from(gap == Some(Gap::Disabled)));
        assert_eq!(fleet.revoked_memories().count(), usize::from(gap == Some(Gap::Replaced)));
        assert_eq!(lift::lost_signers(&fleet, &key()), lost);
    }
}

#[test]
fn no_attestation_covers_what_is_seen_running() {
    let runs = fleet(&[("a", "signer-alpha", "runs\n")]).gaps([], true);
    assert!(matches!(runs, Err(RestoreError::StillRuns { .. })));

    fleet(&[("a", "node-1", ""), ("b", "node-2", "")]).require_no_cluster(3, None).unwrap_err();
    let mut survivor = fleet(&[("a", "node-1", "")]);
    survivor.require_no_cluster(3, Some(&cluster(false))).unwrap();
    survivor.services[0].config.insert("cluster_id".into(), NEW.to_string().into());
    survivor.require_no_cluster(3, Some(&cluster(false))).unwrap_err();
}

#[test]
fn an_attestation_needs_a_yes_and_a_text() {
    for (answers, taken) in [("y\n\nseen\n", Some("seen")), ("no\nseen\n", None), ("y\n", None), ("", None)] {
        assert_eq!(attestation::ask(answers.as_bytes()).as_deref(), taken, "{answers:?}");
    }
}

#[test]
fn a_signer_starts_only_with_a_key_a_certificate_and_a_readable_state() {
    let mut signer = fleet(&[("a", "signer-alpha", "")]).services.remove(0);
    assert_eq!(action(&signer, &cluster(false), &[], true), Action::KeepStopped);
    assert_eq!(action(&signer, &cluster(false), &[key()], false), Action::KeepStopped);
    for (watermarks, was_active, expected) in [
        (Ok(vec![watermark(OLD)]), true, Action::Repin),
        (Ok(vec![watermark(NEW)]), false, Action::Repin),
        (Ok(vec![watermark(NEW)]), true, Action::Leave),
        (Ok(vec![FoundWatermark { is_left_out: true, ..watermark(NEW) }]), true, Action::Repin),
        (Err(Gap::NoState), false, Action::Enroll),
        (Err(Gap::NotCopied), false, Action::Leave),
    ] {
        (signer.watermarks, signer.was_active) = (watermarks, was_active);
        assert_eq!(action(&signer, &cluster(false), &[key()], true), expected);
    }
}

#[test]
fn a_signer_that_got_a_key_later_is_registered() {
    let mut fleet = fleet(&[("a", "signer-gamma", "stopped")]);
    let valid = ["signer-gamma".to_owned()].into();
    fleet.services[0].keys.push("name = 'val'".parse().unwrap());
    let line = "interlock restore-step --dir d --step plan --added-signer val=delta --added-signer val=beta";
    let Command::RestoreStep(args) = Cli::parse_from(line.split(' ')).command else { panic!() };
    let plan = added::render(&added::signers(&args, &fleet, &[key()], &valid).unwrap());
    assert_eq!(plan, "To register: signer delta for key val\nTo register: signer gamma for key val\n");
    added::signers(&args, &fleet, &[], &valid).unwrap_err();

    fleet.services[0].watermarks = Err(Gap::NoState);
    let text = attestation::render(&fleet, &fleet.gaps([], true).unwrap(), &[key()]);
    assert!(
        text.contains("KEY=gamma") && text.contains("snapshot") && !text.contains("cannot start"),
        "{text}"
    );
}

#[test]
fn only_independent_nodes_of_a_witness_are_asked() {
    let mut fleet = fleet(&[("a", "signer-alpha", "")]);
    let section = "chain_id = 'x'\nnode = [{ rpc_address = 'http://own' }]\n\
                   witness.rpc_addresses = ['http://127.0.0.1:1', 'http://own', 'http://other']";
    fleet.services[0].keys.push(section.parse().unwrap());
    assert_eq!(fleet.rpcs(), [("x", "http://other")].into());
}

#[test]
fn guard_nodes_keep_the_ids_of_their_hosts() {
    let fleet = fleet(&[("a", "node-1", ""), ("c", "signer-alpha", "")]);
    let guards = |options, members: &[u64]| {
        let member = |id: &u64| RosterMember {
            id: *id,
            peer_address: String::new(),
            client_address: String::new(),
            is_voter: true,
        };
        let members: Vec<_> = members.iter().map(member).collect();
        let guards = layout::guards(&setup(options), &fleet, &members, &issued()).ok()?;
        Some(guards.iter().map(|it| format!("{}={}", it.id, it.host)).collect::<Vec<_>>().join(" "))
    };
    assert_eq!(guards("", &[1, 2]).unwrap(), "1=a 3=c");
    assert_eq!(guards("", &[2, 3]).unwrap(), "3=c");
    assert_eq!(guards("--machine x=y --machine alpha=b --machine z=z", &[]).unwrap(), "2=b 4=y 5=z");
    assert_eq!(guards("--lost 1,3", &[]), None);
}

#[test]
fn settings_change_only_where_the_new_cluster_differs() {
    let signer = "# mine\nguard = [{ id = 1, address = 'proxy:1' }]\ncosigner = [{ name = 'beta', address = 'd:9' }]\n";
    assert_eq!(updated_config(signer, &cluster(false)), None);
    let agent = |cluster| format!("cluster_id = \"{cluster}\"\n{signer}");
    assert_eq!(updated_config(&agent(OLD), &cluster(false)), Some(agent(NEW)));

    let cluster = NewCluster { moved: [("beta".into(), "f".into())].into(), ..cluster(true) };
    let moved = updated_config(signer, &cluster).unwrap();
    assert!(moved.contains("\"a:7401\"") && moved.contains("\"f:9\"") && !moved.contains("proxy"), "{moved}");
}

/// Bug: a restore that changed an address deleted all comments, and sorted the settings.
#[test]
fn a_changed_address_leaves_the_rest_of_the_file_as_it_is() {
    let file = |guard: &str, cosigner: &str| {
        format!(
            "# ticket 7\nstate_dir = 's'   # on the fast disk\nchain_dir = 'c'\n\n# Frankfurt\n[[guard]]\nid = 1\n\
             address = {guard} # no proxy\n\n[[cosigner]]\nname = 'beta'\naddress = {cosigner}\n# the end\n"
        )
    };
    let cluster = NewCluster { moved: [("beta".into(), "f".into())].into(), ..cluster(true) };
    assert_eq!(updated_config(&file("'old:1'", "'d:9'"), &cluster), Some(file("\"a:7401\"", "\"f:9\"")));
}

#[test]
fn one_copy_never_serves_two_secrets_with_one_name() {
    let secrets = tempfile::tempdir().unwrap();
    std::fs::write(secrets.path().join("key"), "").unwrap();
    let find = |needs: &[&str]| {
        layout::find_secrets(
            Some(secrets.path()),
            &issued()[3].0,
            &needs.iter().map(|it| (*it).into()).collect(),
        )
    };
    assert!(find(&["/a/key"]).unwrap()[0].ends_with("/key:/a/key"));
    assert!(find(&["/a/key", "/b/key"]).unwrap_err().to_string().ends_with("DIR/alpha/a/key"));
}

#[test]
fn wrong_machines_are_refused_before_the_script_exists() {
    args::check_setup(&setup("--signer alpha=x --lost 1"), &issued()).unwrap();
    for options in [
        "--lost 9",
        "--signer alfa=x",
        "--signer alpha",
        "--signer alpha=x --signer alpha=y",
        "--guard 1=a --guard 2=b",
    ] {
        args::check_setup(&setup(options), &issued()).unwrap_err();
    }
}
