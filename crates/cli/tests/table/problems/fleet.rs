//! What the guard cluster knows about its processes: their next start, their certificates, and their planned stops.

use super::{ALPHA, BETA, Problem};
use crate::kinds::Kind;
use crate::machine::LEASE_TTL_MS;
use crate::world::{NODE_SETTINGS, PROGRAM, World};
use interlock_testkit::http_server::{Server, response};
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::wait::until;
use serde_json::Value;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

impl World {
    /// An `operator.toml` with its own copy of `ca.pem`, as on another machine.
    fn person(&self, name: &str, options: &str) {
        self.must(&format!("pki issue --dir pki --role operator --name {name} {options}"));
        self.files.write(format!("{name}.ca"), &self.read("pki/ca.pem")).unwrap();
        let tls = format!(
            "[tls]\nca = '{name}.ca'\ncert = 'pki/operator-{name}.pem'\nkey = 'pki/operator-{name}.key'\n"
        );
        let guards = interlock_testkit::files::guard_sections(&self.members);
        self.files.write(format!("{name}.toml"), &(tls + &guards)).unwrap();
    }

    fn process(&self, name: &str) -> Value {
        let all = self.json("cluster processes");
        all.as_array().unwrap().iter().find(|process| process["name"] == name).unwrap().clone()
    }

    /// From then on, the process has read its files, so a change of them no longer fails its start.
    fn wait_for_report(&self, name: &str) {
        until(&format!("the report of {name}"), || self.process(name)["settings"].is_string());
    }

    #[track_caller]
    fn fails(&self, line: &str, exit: i32) -> String {
        let output = self.run(line);
        assert_eq!(output.status.code(), Some(exit), "{line}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Starts `cluster restart`, and waits until it has its grant.
    fn hold(&self, option: &str, name: &str) -> Process {
        let spec = ProcessSpec::new("restart", PROGRAM, self.files.log(&format!("restart-{name}")));
        let arguments = ["cluster", "restart", "--wait", "60", option, name, "--config"];
        let spec = arguments.into_iter().fold(spec, ProcessSpec::argument);
        let process = spec.argument(self.files.operator_config()).start().unwrap();
        until("the grant", || self.process(name)["stop_reason"] == "operator ops: restart");
        process
    }
}

#[test]
fn each_process_says_that_it_would_not_start_again() {
    for (kind, file) in [(Kind::Ed25519, "guard-1/node.toml"), (Kind::Identity, "alpha/signer.toml")] {
        let mut world = World::with_key(kind, 1);
        world.add_machine(ALPHA);
        world.wait_for_report("alpha");
        let good = world.read(file);
        world.raises(&[Problem::WouldNotStart], |world| {
            world.edit(file, |text| format!("regoin = 'far'\n{text}"))
        });
        assert!(world.json("status")["problems"].to_string().contains("regoin"));
        world.ends(&[Problem::WouldNotStart], |world| world.edit(file, |_| good));

        world.raises(&[Problem::CertificateFilesWrong], |world| {
            world.must("pki init --dir other");
            world.must("pki issue --dir other --role signer --name alpha");
            for file in ["signer-alpha.pem", "signer-alpha.key"] {
                world.edit(&format!("pki/{file}"), |_| world.read(&format!("other/{file}")));
            }
        });
        let alpha = world.process("alpha");
        assert!(alpha["start_error"].as_str().unwrap().contains("no CA in the CA file issued it"), "{alpha}");
        until("the home", || world.process("alpha")["has_home"] == true);
    }
}

/// The hook `verify` runs after the agent has read its file.
#[test]
fn a_file_that_changes_during_a_start_does_not_count_as_the_running_one() {
    let mut world = World::with_key(Kind::Identity, 1);
    world.install(ALPHA, "");
    let change = format!("cd {:?}; ! test -e next.toml || mv next.toml alpha/signer.toml", world.files.home);
    world.edit("alpha/signer.toml", |text| {
        format!("{text}[hooks.verify]\ncommand = ['sh', '-c', '{change}']\n")
    });
    world.start_machine(ALPHA);
    world.wait_for_report("alpha");
    let running = world.process("alpha")["settings"].clone();

    world.machines[ALPHA].stop();
    world.restart_nodes();
    world.files.write("next.toml", &format!("regoin = 'far'\n{}", world.read("alpha/signer.toml"))).unwrap();
    world.start_machine(ALPHA);
    until("the cause", || world.process("alpha")["start_error"].to_string().contains("regoin"));
    assert_eq!(world.process("alpha")["settings"], running);
}

#[test]
fn the_problem_of_a_signer_has_its_last_error() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.sign_next();
    world.machines[ALPHA].client.take().unwrap().close();
    until("the cause", || world.json("status")["problems"].to_string().contains("Connection refused"));
}

#[test]
fn a_receiver_that_the_leader_lacks_gets_each_alarm() {
    let mut world = World::formatted(Kind::Ed25519, 3);
    let receiver = Server::start(|_| response("200 OK", ""));
    let add = |text| format!("{text}[webhook]\nurl = '{}'\n", receiver.url());
    let has_got =
        |text: &str| receiver.requests().iter().any(|request| request.json().to_string().contains(text));

    world.edit("guard-2/node.toml", add);
    world.start_nodes();
    world.add_key();
    until("node 3 to lead", || world.run("cluster transfer-leader --to 3").status.success());
    world.wait_for(&[Problem::ReceiversDiffer], true, |_| {});
    world.nodes.remove(&1);
    until("both alarms", || has_got("receivers_differ") && has_got("node_down"));

    world.ends(&[Problem::ReceiversDiffer], |world| {
        world.edit("guard-1/node.toml", add);
        world.edit("guard-3/node.toml", add);
        world.restart_nodes();
    });
}

/// Each seed has each step once, in another order. The restore comes last, and its backup first.
#[test]
fn no_revoked_certificate_works_again_whatever_two_administrators_do() {
    let seed: usize = std::env::var("INTERLOCK_PROPERTY_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut world = World::with_key(Kind::Ed25519, 3);
    world.add_machine(ALPHA);
    let people = ["first", "second", "stays"];
    people.iter().for_each(|name| world.person(name, ""));
    world.must("backup save --out backup");
    for checkout in ["one", "two"] {
        run_to_end(Command::new("cp").args(["-a", "pki", checkout]).current_dir(&world.files.home)).unwrap();
    }

    let first_ca = world.read("pki/ca.pem");
    let mut revoked = Vec::new();
    let judge = |world: &mut World, revoked: &[&str]| {
        for name in people {
            // The person could delete the list that the own commands have learned.
            let works = || {
                drop(std::fs::remove_file(world.files.home.join(format!("{name}.toml.revoked"))));
                world.run(&format!("key list --config {name}.toml")).status.success()
            };
            until(&format!("the access of {name}"), || works() != revoked.contains(&name));
        }
        world.sign_next();
    };

    let mut steps: Vec<usize> = (0..5).collect();
    while !steps.is_empty() {
        match steps.remove(seed * 7 / steps.len() % steps.len()) {
            step @ (0 | 1) => {
                let (checkout, name) = (["one", "two"][step], people[step]);
                let answer =
                    world.json(&format!("pki revoke --dir {checkout} --role operator --name {name}"));
                assert_eq!(answer["in_force"], true, "{answer}");
                revoked.push(name);
            }
            2 => world.edit("pki/ca.pem", |_| world.read("one/ca.pem")),
            3 => world.restart_nodes(),
            _ => until("an election", || world.run("cluster transfer-leader").status.success()),
        }
        judge(&mut world, &revoked);
    }

    let has_both = |file: &str| {
        let kept = interlock_tls::KeptFile::of_service(&world.files.home.join(file));
        let files =
            ["stays.ca", "pki/signer-alpha.pem", "pki/signer-alpha.key"].map(|it| world.files.home.join(it));
        let [ca, cert, key] = files;
        interlock_tls::TlsFiles { ca, cert, key }.load_with(kept).unwrap().status().revoked == 2
    };
    until("the signer to keep both", || has_both("alpha/state"));
    world.nodes.clear();
    world.machines[ALPHA].kill();
    world.edit("pki/ca.pem", |_| first_ca);
    for config in [world.files.operator_config(), world.files.home.join("stays.toml")] {
        drop(std::fs::remove_file(config.with_added_extension("revoked")));
    }

    world.members.truncate(1);
    let data = world.files.home.join("restored");
    world.files.write_node(&world.members[0], &data, &world.members, NODE_SETTINGS).unwrap();
    let facts = format!("--watermark alpha/state --chain-height chain-1={}", world.height);
    world.must(&format!("restore backup {facts} --config guard-1/node.toml --reason lost --yes"));
    world.start_nodes();
    world.install(ALPHA, "--repin");
    world.start_machine(ALPHA);
    for name in people {
        until(name, || {
            world.run(&format!("key list --config {name}.toml")).status.success() == (name == "stays")
        });
    }
}

#[test]
fn a_revocation_without_the_cluster_is_no_success() {
    let world = World::formatted(Kind::Ed25519, 1);
    world.person("leaver", "");
    let revoke = "pki revoke --dir pki --role operator --name leaver";
    assert!(world.fails(revoke, 3).contains("IL-0013"));
    assert_eq!(world.json(&format!("{revoke} --offline"))["already"].as_array().unwrap().len(), 1);
}

#[test]
fn the_damaged_file_of_another_owner_stops_no_revocation_of_one_certificate() {
    let world = World::with_key(Kind::Ed25519, 1);
    world.person("leaver", "");
    world.files.write("pki/signer-old.pem", "-----BEGIN CERTIFICATE-----\nAAAA").unwrap();
    assert_eq!(world.json("pki revoke --dir pki --cert pki/operator-leaver.pem")["in_force"], true);
}

#[test]
fn a_revoked_person_is_told_so() {
    let world = World::with_key(Kind::Ed25519, 1);
    world.person("leaver", "");
    world.must("pki revoke --dir pki --role operator --name leaver");
    until("the cause", || {
        let error = world.fails("key list --config leaver.toml", 3);
        if error.contains("refuses our certificate: it is revoked") { Ok(()) } else { Err(error) }
    });
}

/// A new host and one whose certificate has expired take the same way.
#[test]
fn a_team_gets_the_certificate_of_its_host_without_a_key_that_travels() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.install(BETA, "");
    world.person("team", "--key val --key beta");
    world.person("other", "--key osmo");
    world.must("pki request --dir host --role signer --name beta");
    let submit = |who: &str| format!("pki submit host/signer-beta.csr --config {who}.toml");

    assert!(world.fails(&submit("other"), 1).contains("may not ask"));
    assert!(world.json(&submit("team"))[0]["certificate"].is_null());
    let own_ca = format!(
        "#!/bin/sh\ncat > request.csr && {PROGRAM} pki issue --dir pki --role signer --name \"${{1%%.*}}\" --request request.csr && cat request.pem\n"
    );
    std::fs::set_permissions(
        world.files.write("own-ca", &own_ca).unwrap(),
        std::fs::Permissions::from_mode(0o755),
    )
    .unwrap();
    assert_eq!(
        world.json("pki sign --with ./own-ca")["signed"][0]["asked_by"],
        "team.operator.limited.interlock"
    );
    assert_eq!(world.json("pki sign --dir pki")["signed"], serde_json::json!([]));
    assert_eq!(world.json(&submit("team"))[0]["certificate"], "host/signer-beta.pem");

    // The renewal names the signer that does not run.
    assert!(
        world
            .fails("pki sign --all --dir pki --within-days 1 --wait 0", 3)
            .contains("signer beta is not renewed")
    );
    world.edit("beta/signer.toml", |text| text.replace("pki/signer-beta", "host/signer-beta"));
    world.start_machine(BETA);
    let serial = world.json("pki show --cert host/signer-beta.pem")[0]["serial"].clone();
    until("the new certificate", || world.process("beta")["certificate_serial"] == serial);

    // An old checkout has never seen that certificate.
    std::fs::remove_file(world.files.home.join(format!("pki/signer-beta.{}.pem", serial.as_str().unwrap())))
        .unwrap();
    assert!(
        world.json("pki revoke --dir pki --role signer --name beta")["revoked"]
            .as_array()
            .unwrap()
            .contains(&serial)
    );

    world.must("pki request --dir next --role operator --name team");
    world.must("pki submit next/operator-team.csr --config team.toml");
    world.must("pki sign --dir pki");
    world.must("pki submit next/operator-team.csr --config team.toml");
    assert_eq!(
        world.json("pki show --cert next/operator-team.pem")[0]["keys"],
        serde_json::json!(["val", "beta"])
    );
}

#[test]
fn a_restore_finds_the_hosts_of_signers_in_its_backup() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    until("the home", || world.process("alpha")["has_home"] == true);
    world.machines[ALPHA].kill();
    world.restart_nodes();
    let alpha = world.process("alpha");
    assert_eq!(alpha["state_dir"], world.files.state_dir("alpha").to_str().unwrap(), "{alpha}");
    assert_eq!((&alpha["checks_in"], &alpha["team_names"]), (&false.into(), &serde_json::json!(["val"])));
    assert_eq!(world.process("beta")["has_home"], false);

    world.must("backup save --out backup");
    world.nodes.clear();
    world.files.write("machines", "node-1 127.0.0.1\n").unwrap();
    world.must("setup --restore --dir restore --authority pki --backup backup");
    assert_eq!(world.read("restore/homes"), "signer-alpha 127.0.0.1\n");
}

#[test]
fn two_people_take_away_neither_a_majority_nor_both_signers() {
    let mut world = World::with_key(Kind::Ed25519, 3);
    world.add_machine(ALPHA);
    world.sign_next();
    assert!(
        world.fails("cluster restart --signer alpha -- touch ran", 1).contains("signer beta is not in order")
    );
    assert!(!world.files.home.join("ran").exists());
    world.add_machine(BETA);
    world.sign_next();

    let mut first = world.hold("--node", "1");
    assert!(world.fails("cluster restart --node 2 --check", 1).contains("guard node 1 may stop already"));
    assert!(world.fails("cluster restart --node 1 -- true", 1).contains("it may stop already"));
    world.nodes.remove(&1);
    until("a leader", || world.run("cluster members").status.success());
    assert!(first.exit_status().unwrap().is_none());
    world.start_nodes();
    assert!(until("the end", || first.exit_status().unwrap()).success());

    // Without a grant, and before any timeout.
    until("all to be in order", || world.run("cluster restart --node 2 --check").status.success());
    until("node 2 to lead", || world.run("cluster transfer-leader --to 2").status.success());
    world.nodes.remove(&3);
    assert!(world.fails("cluster restart --node 1 --check", 1).contains("guard node 3 is not in order"));
    world.start_nodes();

    world.challenge();
    let mut second = world.hold("--signer", "beta");
    assert!(
        world.fails("cluster restart --signer alpha --check", 1).contains("signer beta may stop already")
    );
    world.restart_machine(BETA);
    let ended = until("the end", || {
        world.challenge();
        second.exit_status().unwrap()
    });
    assert!(ended.success());

    assert!(
        world
            .fails("cluster restart --signer beta --wait 60 --timeout 1 -- true", 3)
            .contains("it has not restarted")
    );

    // A command such as `ssh HOST reboot` fails before its process stops.
    assert!(world.fails("cluster restart --node 1 --wait 60 -- false", 3).contains("false has failed"));
    assert!(world.fails("cluster restart --node 2 --check", 1).contains("guard node 1 may stop already"));

    let revoke = "pki revoke --dir pki --role node --name 2";
    assert!(world.fails(revoke, 1).contains("nothing is revoked, because guard node 2 would stop"));
    world.nodes.retain(|id, _| *id == 2);
    assert!(world.fails(revoke, 1).contains("nothing is revoked"));
    assert!(!world.read("pki/ca.pem").contains("CRL"));
}

#[test]
fn a_signer_that_would_not_start_again_gets_no_grant() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.add_machine(BETA);
    world.sign_next();
    let check = "cluster restart --signer beta --check";
    until("the grant", || world.run(check).status.success());
    world.wait_for_report("beta");

    for (file, cause) in [("beta/signer.toml", "regoin"), ("beta/state/val.watermark", "val.watermark")] {
        let path = world.files.home.join(file);
        let good = std::fs::read(&path).unwrap();
        std::fs::write(&path, "regoin = 'far'").unwrap();
        until("the cause", || world.process("beta")["start_error"].to_string().contains(cause));
        assert!(world.fails(check, 1).contains("it would not start again"));

        std::fs::write(&path, good).unwrap();
        until("the grant", || world.run(check).status.success());
    }
}

/// Whatever ends a real start must show before the stop.
#[test]
fn an_agent_reports_each_setting_that_would_end_its_next_start() {
    let mut world = World::with_key(Kind::Identity, 1);
    world.add_machine(ALPHA);
    world.add_machine(BETA);
    world.wait_for_report("alpha");
    world.wait_for_report("beta");

    let good = world.read("beta/signer.toml");
    for (from, to, cause) in [
        ("key = 'val'", "key = 'vall'", "vall"),
        (&format!("ttl_ms = {LEASE_TTL_MS}"), "ttl_ms = 9000", "must be equal"),
        ("['sh', ", "['no-such-shell', ", "no-such-shell is missing"),
        ("[process]\n", "[process]\ndirectory = 'lost'\n", "is no directory"),
        ("beta/state", "alpha/state", "another agent"),
    ] {
        assert!(good.contains(from), "{good}");
        world.edit("beta/signer.toml", |_| good.replace(from, to));
        until(cause, || world.process("beta")["start_error"].to_string().contains(cause));
    }
    world.edit("beta/signer.toml", |_| good);
    until("the repair", || world.process("beta")["start_error"].is_null());
}

#[test]
fn a_signer_of_ethereum_keys_reports_that_its_files_are_gone() {
    let mut world = World::with_key(Kind::Ethereum, 1);
    world.add_machine(ALPHA);
    world.wait_for_report("alpha");

    let good = world.read("alpha/signer.toml");
    for (from, to) in [("[ethereum]\n", "[ethereum]\nfee_recipients_file = 'lost'\n"), ("/keys\"", "/lost\"")]
    {
        assert!(good.contains(from), "{good}");
        world.edit("alpha/signer.toml", |_| good.replace(from, to));
        until("the cause", || world.process("alpha")["start_error"].to_string().contains("lost"));
        world.edit("alpha/signer.toml", |_| good.clone());
        until("the repair", || world.process("alpha")["start_error"].is_null());
    }
}

#[test]
fn a_revoked_signer_is_named_and_a_typo_saves_no_guard_node_from_its_revocation() {
    let mut world = World::with_key(Kind::Ed25519, 3);
    world.add_machine(ALPHA);
    world.wait_for_report("alpha");
    world.must("pki revoke --dir pki --role signer --name alpha");
    until("the list", || world.process("alpha")["start_error"].to_string().contains("is revoked"));
    until("the problem", || world.json("status")["problems"].to_string().contains("certificate is revoked"));

    world.edit("guard-3/node.toml", |text| format!("regoin = 'far'\n{text}"));
    until("the typo", || world.process("3")["start_error"].to_string().contains("regoin"));
    until("the revocation", || world.run("pki revoke --dir pki --role node --name 3").status.success());
}

#[test]
fn an_old_copy_of_the_ca_revokes_what_another_has_issued() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.person("team", "--key val --key osmo");
    world.install(ALPHA, "");
    world.install(BETA, "");
    run_to_end(Command::new("cp").args(["-a", "pki", "old"]).current_dir(&world.files.home)).unwrap();
    let revokes_new = |renew: &str, revoke: &str| {
        let new = world.json(&format!("pki renew --dir pki {renew}"))["serial"].clone();
        assert!(world.json(revoke)["revoked"].as_array().unwrap().contains(&new), "{revoke}");
    };
    revokes_new("--role operator --name team", "pki renew --dir old --role operator --name team --key val");
    let renewed = world.json("pki renew --dir pki --role operator --name team");
    assert_eq!(renewed["keys"], serde_json::json!(["val"]));
    revokes_new("--role signer --name beta", "pki revoke --dir old --role signer --name beta");

    // This renewal does not find the cluster.
    let mut renew = world.command("pki renew --dir pki --role signer --name alpha");
    let warning = renew.env("INTERLOCK_CONFIG", "pki/ca.pem").output().unwrap().stderr;
    assert!(String::from_utf8(warning).unwrap().contains("only this copy of the CA"));
    world.start_machine(ALPHA);
    world.wait_for_report("alpha");
    assert!(world.fails("pki revoke --dir old --role signer --name alpha", 3).contains("with --serial"));
    assert!(world.fails("pki revoke --dir old --role operator --name ops", 3).contains("your own"));
}

#[test]
fn two_revocations_at_once_take_away_no_majority() {
    let world = World::with_key(Kind::Ed25519, 3);
    until("all to be in order", || world.run("cluster restart --node 1 --check").status.success());

    let start = |id| world.command(&format!("pki revoke --dir pki --role node --name {id}")).spawn().unwrap();
    let exits = [1, 3].map(start).map(|mut revoking| revoking.wait().unwrap().code());
    assert!(exits.contains(&Some(1)), "{exits:?}");
    until("a leader", || world.run("key list").status.success());
}

/// Bug: the commands shared one temporary file, so some warned that they could not save what they had learned.
#[test]
fn commands_at_once_remember_the_guard_nodes_without_a_warning() {
    let world = World::with_key(Kind::Ed25519, 3);
    let config = world.read("operator.toml");
    let (without_last_node, _) = config.rsplit_once("[[guard]]").unwrap();
    world.files.write("short.toml", without_last_node).unwrap();

    for _ in 0..8 {
        until("a command to learn the members", || {
            let start =
                |_| world.command("key list --config short.toml").stderr(Stdio::piped()).spawn().unwrap();
            for command in [(); 16].map(start) {
                let warnings = String::from_utf8(command.wait_with_output().unwrap().stderr).unwrap();
                assert!(!warnings.contains("remember"), "{warnings}");
            }
            std::fs::remove_file(world.files.home.join("short.toml.guard-nodes")).is_ok()
        });
    }
}
