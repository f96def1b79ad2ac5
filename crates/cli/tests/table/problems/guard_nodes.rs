//! Guard nodes that fail, or have wrong files.

use super::{ALPHA, BETA, Problem};
use crate::kinds::Kind;
use crate::world::{NODE_SETTINGS, World};
use interlock_testkit::files::Member;
use interlock_testkit::http_server::{Server, response};
use interlock_testkit::process::run_to_end;
use interlock_testkit::wait::until;
use std::process::Command;

#[test]
fn guard_nodes_fail_one_after_another() {
    let mut world = World::formatted(Kind::Ed25519, 3);
    let move_to_site = |text| format!("region = 'far'\n{text}");
    world.edit("guard-3/node.toml", move_to_site);
    world.start_nodes();
    world.add_key();
    world.install(BETA, "");
    world.edit("beta/signer.toml", move_to_site);
    world.start_machine(BETA);

    // Each write to this file now fails.
    let probe = world.files.data_dir(3).join("probe");
    world.raises(&[Problem::NodeStalled, Problem::MajorityAtRisk], |_| {
        until("a folder in place of the file", || {
            std::fs::remove_file(&probe).is_ok() && std::fs::create_dir(&probe).is_ok()
        });
    });

    for id in [1, 2] {
        until("each possible leader to know the site", || {
            let overview = world.overview(id);
            overview["members"][2]["round_trip_us"].is_u64() && overview["signers"][0]["region"] == "far"
        });
    }
    world.raises(&[Problem::NodeDown, Problem::SiteDown], |world| {
        world.nodes.remove(&3);
        world.machines[BETA].kill();
    });

    // Without a quorum, `status` says `unconfirmed`, and only the status page says `no_leader`.
    let lacks_leader = |world: &World| {
        let overview = world.overview(1);
        Some(overview["concerns"].as_array()?.iter().any(|it| it["kind"] == Problem::NoLeader.label()))
    };
    until("a leader", || lacks_leader(&world) == Some(false));
    world.raises(&[Problem::Unconfirmed], |world| drop(world.nodes.remove(&2)));
    until("no leader", || lacks_leader(&world) == Some(true));

    world.raises(&[Problem::NodeNotAdmitted], |world| {
        let spec = world.nodes.remove(&1).unwrap().spec().clone();
        world.nodes.insert(1, spec.start().unwrap());
    });
}

/// Bug: only the leader knew the region of an agent. So each agent at the leader's site got an incident of its own.
#[test]
fn an_agent_belongs_to_its_site_after_the_leader_there_is_gone() {
    let mut world = World::formatted(Kind::Identity, 3);
    let move_to_site = |text| format!("region = 'far'\n{text}");
    world.edit("guard-3/node.toml", move_to_site);
    world.start_nodes();
    world.add_key();
    until("node 3 to lead", || world.run("cluster transfer-leader --to 3").status.success());
    world.install(BETA, "");
    world.edit("beta/signer.toml", move_to_site);
    world.start_machine(BETA);

    until("the agent at the leader", || world.overview(3)["signers"][0]["region"] == "far");
    for id in [1, 2] {
        until("each follower to know the site", || world.overview(id)["members"][2]["region"] == "far");
    }
    world.raises(&[Problem::SiteDown], |world| {
        world.nodes.remove(&3);
        world.machines[BETA].kill();
    });
}

#[test]
fn an_operator_installs_wrong_files() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let first_ca = world.read("pki/ca.pem");
    let revocations = world.files.data_dir(1).join("revocations");
    let before = std::fs::read(&revocations).unwrap();

    world.nodes.clear();
    let data = world.files.data_dir(1);
    run_to_end(Command::new("cp").arg("-a").arg(&data).arg(data.with_extension("old"))).unwrap();
    world.files.certificate("viewer", "eyes").unwrap();
    world.must("pki revoke --dir pki --role viewer --name eyes --offline");
    world.start_nodes();
    until("the stored revocation", || std::fs::read(&revocations).unwrap() != before);
    world.raises(&[Problem::RevocationsMissing], |world| {
        // Release 0.4.0 keeps only the serial numbers, and a node of it can have those of a newer file.
        world.nodes.clear();
        world.files.write("pki/ca.pem", &first_ca).unwrap();
        drop(std::fs::remove_file(world.files.operator_config().with_added_extension("revoked")));
        let newer = std::fs::read(&revocations).unwrap();
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(data.with_extension("old"), &data).unwrap();
        std::fs::write(&revocations, newer).unwrap();
        world.start_nodes();
    });

    world.raises(&[Problem::CertificateFilesWrong], |world| {
        world.edit("pki/node-1.pem", |text| text[..text.len() / 2].to_owned());
        world.nodes.get_mut(&1).unwrap().hang_up().unwrap();
    });

    // The second node is formatted as a founder, instead of with `--join`.
    world.raises(&[Problem::TwoClusters], |world| {
        let files = &world.files;
        let second = Member::on_free_ports(2).unwrap();
        let config = files.write_node(&second, &files.data_dir(2), &[second], NODE_SETTINGS).unwrap();
        files.format(&config, Some(&world.cluster_id)).unwrap();
        files.write_operator("ops", &[world.members[0], second]).unwrap();
        world.nodes.insert(2, files.node_spec(2, &config).start().unwrap());
    });
}

/// Like the snapshot of a virtual machine. A single node has no peer that would reject the old data.
#[test]
fn the_only_node_returns_with_old_data_while_its_webhook_fails() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let webhook = Server::start(|_| response("503 Service Unavailable", ""));
    let data = world.files.data_dir(1);
    let copy = world.files.home.join("copy");
    world.add_machine(ALPHA);
    world.sign_next();

    world.nodes.clear();
    run_to_end(Command::new("cp").arg("-a").arg(&data).arg(&copy)).unwrap();
    world.start_nodes();
    world.sign_next();

    world.raises(&[Problem::SignedUnapproved, Problem::AlarmsUndelivered], |world| {
        world.nodes.clear();
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(&copy, &data).unwrap();
        world.edit("guard-1/node.toml", |text| format!("{text}[webhook]\nurl = '{}'\n", webhook.url()));
        world.start_nodes();
    });
}

#[test]
fn a_signer_that_was_called_lost_returns_after_a_restore() {
    let mut world = World::with_key(Kind::Ed25519, 3);
    world.install(BETA, "");
    world.must("backup save --out backup");
    let stated = format!("{}={}", crate::chain::CHAIN_ID, world.height);

    // Far above the stated height and the margin of a restore.
    world.height += 100;
    world.add_machine(ALPHA);
    world.sign_next();
    world.machines[ALPHA].kill();

    world.raises(&[Problem::Quarantined, Problem::TooFewVoters], |world| {
        world.nodes.clear();
        world.members.truncate(1);
        let data = world.files.home.join("restored");
        world.files.write_node(&world.members[0], &data, &world.members, NODE_SETTINGS).unwrap();
        world.must(&format!(
            "restore backup --chain-height {stated} --config guard-1/node.toml --reason lost --yes"
        ));
        world.start_nodes();
    });

    let cluster_id = world.json("status")["cluster_id"].as_str().unwrap().to_owned();
    world.install(BETA, "--repin");
    world.must(&format!(
        "key lift-quarantine val --attestation fenced --lost-signer alpha --cluster-id {cluster_id}"
    ));
    world.raises(&[Problem::LateReport], |world| world.install(ALPHA, "--repin"));
}
