//! Changes of the guard nodes, and what commands say while some of them are lost.

use crate::audit_report::now;
use crate::guard::{Guard, Running, member, tls, write_member, write_node};
use crate::recovery::three_nodes;
use crate::support::Ended;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_testkit::link::Link;
use interlock_testkit::ports::free_port;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// One field of each member.
fn column(view: &Value, field: &str) -> Value {
    view["members"].as_array().unwrap().iter().map(|member| member[field].clone()).collect()
}

/// Repeats a command until its answer is as expected. An election can come between any two commands.
fn until(guard: &Guard, line: &str, is_expected: impl Fn(&Ended, &Value) -> bool) -> (Ended, Value) {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        let ended = guard.scratch.run(&format!("{line} --config operator.toml --output json"));
        let view = serde_json::from_str(&ended.stdout).unwrap_or_default();
        if is_expected(&ended, &view) {
            return (ended, view);
        }
        assert!(Instant::now() < deadline, "{line}: {ended:?}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_node_that_does_not_run_stays_a_learner_and_can_be_moved_and_removed() {
    let guard = Guard::start();
    let [peers, clients, new_peers, new_clients] =
        std::array::from_fn(|_| format!("127.0.0.1:{}", free_port().unwrap()));
    let add = format!("cluster add 5 --peer-address {peers} --client-address {clients}");
    let added = guard.json(&format!("{add} --one-step"));
    assert_eq!((&added["stage"], column(&added, "role")), (&json!("learner"), json!(["voter", "learner"])));
    let learner = &added["members"][1];
    assert!(learner["peer_address"] == *peers && learner["client_address"] == *clients, "{added}");
    assert_eq!(guard.json(&format!("{add} --one-step"))["stage"], "catching-up");

    let addresses = format!("--peer-address {new_peers} --client-address {new_clients}");
    let moved = guard.json(&format!("cluster set-address 5 {addresses}"));
    let learner = &moved["members"][1];
    assert!(moved["stage"] == "done" && learner["peer_address"] == *new_peers, "{moved}");

    let started = Instant::now();
    let replace = format!("cluster replace 5 6 {addresses} --timeout 1 --config operator.toml");
    let message = guard.refused(&replace, 3, "IL-0074");
    assert!(message.contains("node 6") && started.elapsed() >= Duration::from_secs(1), "{message}");
    assert_eq!(column(&guard.json("cluster remove 6"), "node_id"), json!([1, 5]));
    let removed = guard.json("cluster remove 5");
    assert!(removed["stage"] == "done" && removed["highest_id"] == 6, "{removed}");
    assert_eq!(column(&removed, "id"), json!([1]));
    // To wait does not give a viewer more rights.
    guard.refused("cluster raise-rules --wait 86400 --config viewer.toml", 1, "IL-0044");
}

#[test]
fn a_dead_voter_is_replaced() {
    let (guard, mut nodes, _) = three_nodes();
    let scratch = &guard.scratch;
    for to in [1, 2] {
        let transfer = format!("cluster transfer-leader --to {to}");
        assert_eq!(until(&guard, &transfer, |ended, _| ended.code == 0).1["leader"], to);
    }
    drop(nodes.remove(&3));
    // Another node leads afterwards. That is no success.
    let to_dead = scratch.run("cluster transfer-leader --to 3 --config operator.toml");
    assert!(to_dead.code != 0 && to_dead.stdout.is_empty(), "{to_dead:?}");
    assert_eq!(scratch.run("pki issue --dir pki --role node --name 4").code, 0);
    let clients = write_node(scratch, "node-4", 4, "data-4", &[]);
    let read = |name: &str| std::fs::read_to_string(scratch.path(name)).unwrap();
    let config: toml::Table = toml::from_str(&read("node-4.toml")).unwrap();
    let peers = config["listen"]["peers"].as_str().unwrap();
    let format = format!("node format --join --cluster-id {} --config node-4.toml", guard.cluster_id);
    assert_eq!(scratch.run(&format).code, 0);
    nodes.insert(4, Running::start(scratch, "node start --config node-4.toml", "node-4.log"));

    let replace = format!("cluster replace 3 4 --peer-address {peers} --client-address {clients}");
    let (_, replaced) = until(&guard, &replace, |ended, _| ended.code == 0);
    assert_eq!((&replaced["stage"], column(&replaced, "id")), (&json!("done"), json!([1, 2, 4])));
    assert_eq!(column(&replaced, "role"), json!(["voter", "voter", "voter"]));
    let (removed, _) = until(&guard, "cluster remove 4", |ended, _| ended.code == 0);
    assert!(removed.stderr.contains("2 voters tolerate no failure"), "{removed:?}");
}

#[test]
fn a_node_without_its_majority_does_not_answer_for_the_cluster() {
    let (guard, mut nodes, _) = three_nodes();
    let add = "key add --name one --chain-id chain-1 --public-key jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA= \
        --signer alpha --at-height 7";
    until(&guard, add, |ended, _| ended.code == 0);

    // Each node applies the change at its own time, so the period ends when all have it. Each raise is a record too.
    let records = Some(u64::from(interlock_core::book::RULES_NEWEST));
    for node in 1..=3 {
        let verify = format!("audit verify --node {node}");
        let (_, view) = until(&guard, &verify, |_, view| view["records"].as_u64() >= records);
        assert_eq!(view["node_id"], node);
    }
    let report = || format!("audit report --from 2020-01-01 --to {} --node 2", now());
    let (_, whole) =
        until(&guard, &report(), |ended, view| ended.code == 0 && view["chain"]["unknown_on"] == json!([]));
    assert_eq!((&whole["node_id"], &whole["chain"]["same_on"]), (&json!(2), &json!([1, 3])));
    let change = &whole["changes"][0];
    assert!(change["kind"] == "added" && change["key_id"].is_string(), "{whole}");

    nodes.retain(|id, _| *id == 2);
    let (_, status) = until(&guard, "cluster status", |ended, view| {
        ended.code == 3 && ended.stderr.contains("IL-0180") && view.is_object() && view["leader"].is_null()
    });
    assert!(status["confirmed"] == false && status["keys"].is_null(), "{status}");
    // Any later entry proves an earlier period, so this one ends after the last commit.
    let (_, alone) = until(&guard, &report(), |ended, _| ended.code == 5 && ended.stderr.contains("IL-0062"));
    assert_eq!((&alone["complete"], &alone["chain"]["unknown_on"]), (&json!(false), &json!([1, 3])));
    until(&guard, "audit tail", |ended, _| ended.stderr.contains("UNCONFIRMED: node 2 knows no leader"));
    let started = Instant::now();
    assert_eq!(guard.scratch.run("cluster status --wait 1 --config operator.toml").code, 3);
    assert!(started.elapsed() >= Duration::from_secs(1));
    assert_eq!(guard.scratch.run("status --config operator.toml").code, 3);
}

#[test]
fn an_id_stays_used_after_every_member_has_moved() {
    let guard = Guard::start();
    let addresses = || {
        let [peers, clients] = std::array::from_fn(|_| format!("127.0.0.1:{}", free_port().unwrap()));
        format!("--peer-address {peers} --client-address {clients}")
    };
    let add = format!("cluster add 5 {} --one-step", addresses());
    let config = std::fs::read_to_string(guard.scratch.path("node.toml")).unwrap();
    let config: toml::Table = toml::from_str(&config).unwrap();
    let [peers, clients] = ["peers", "clients"]
        .map(|port| Link::to(config["listen"][port].as_str().unwrap().parse().unwrap()).unwrap());
    let moved = format!(
        "cluster set-address 1 --peer-address {} --client-address {}",
        peers.address(),
        clients.address()
    );
    for line in [&add, "cluster remove 5", &moved] {
        assert_eq!(until(&guard, line, |ended, _| ended.code == 0).1["highest_id"], 5, "{line}");
    }
    until(&guard, &add, |ended, _| ended.code != 0 && ended.stderr.contains("above 5"));
}

/// Formats node 2 and makes it a learner. Returns the command for its next step.
fn add_learner(guard: &Guard) -> String {
    let scratch = &guard.scratch;
    assert_eq!(scratch.run("pki issue --dir pki --role node --name 2").code, 0);
    let clients = write_node(scratch, "node-2", 2, "data-2", &[]);
    let read = |name: &str| std::fs::read_to_string(scratch.path(name)).unwrap();
    let config: toml::Table = toml::from_str(&read("node-2.toml")).unwrap();
    let peers = config["listen"]["peers"].as_str().unwrap();
    let format = format!("node format --join --cluster-id {} --config node-2.toml", guard.cluster_id);
    assert_eq!(scratch.run(&format).code, 0);
    let add = format!("cluster add 2 --peer-address {peers} --client-address {clients} --one-step");
    until(guard, &add, |ended, _| ended.code == 0);
    add
}

fn start_learner(guard: &Guard) -> Running {
    Running::start(&guard.scratch, "node start --config node-2.toml", "node-2.log")
}

/// A lower limit, so a busy machine cannot make it fail.
fn assert_votes_after_three_seconds(guard: &Guard, add: &str, started: Instant) {
    until(guard, add, |ended, view| ended.code == 0 && view["stage"] != "catching-up");
    assert!(started.elapsed() >= Duration::from_secs(3), "a voter after {:?}", started.elapsed());
}

#[test]
fn a_new_node_votes_only_after_it_has_answered_for_three_seconds() {
    let guard = Guard::start();
    let add = add_learner(&guard);
    let started = Instant::now();
    let _node = start_learner(&guard);
    assert_votes_after_three_seconds(&guard, &add, started);
}

#[test]
fn a_learner_that_was_away_between_two_commands_begins_again() {
    let guard = Guard::start();
    let add = add_learner(&guard);
    let node = start_learner(&guard);
    until(&guard, "cluster members", |_, view| view["members"][1]["silent_ms"].is_u64());
    std::thread::sleep(Duration::from_secs(3));
    drop(node);
    // When node 2 has this record, its new process has answered the leader.
    guard.json("automation pause --all --reason record");
    let records = guard.json("audit verify --node 1")["records"].as_u64();
    let started = Instant::now();
    let _node = start_learner(&guard);
    until(&guard, "audit verify --node 2", |_, view| view["records"].as_u64() >= records);
    assert_votes_after_three_seconds(&guard, &add, started);
}

/// Long timeouts: on a busy machine, a new node would never answer steadily enough to become a voter.
fn start_patient_node(guard: &Guard, id: u64) -> Running {
    let name = format!("node-{id}.toml");
    let config = std::fs::read_to_string(guard.scratch.path(&name)).unwrap();
    let timing = "[timing]\nheartbeat_interval_ms = 200\nelection_timeout_min_ms = 1000\nelection_timeout_max_ms = 2000\n";
    guard.scratch.write(&name, &(config + timing));
    Running::start(&guard.scratch, &format!("node start --config {name}"), &format!("node-{id}.log"))
}

/// Registers `val` for the signer alpha and `identity` for the agent gamma, and writes their configurations.
fn add_signer_and_agent(guard: &Guard, guards: &str, validator: &Validator) {
    let scratch = &guard.scratch;
    let public_key = write_key(scratch, "key.json", 1);
    for key in [
        format!("--name val --chain-id {CHAIN} --public-key {public_key} --signer alpha"),
        "--name identity --protocol generic --chain-id c --public-key 0303 --signer gamma --lease-ttl 6000"
            .to_owned(),
    ] {
        until(guard, &format!("key add {key} --never-signed"), |ended, _| ended.code == 0);
    }
    write_signer(scratch, "alpha", guards, validator);
    assert_eq!(scratch.run("signer enroll --config alpha.toml").code, 0);
    std::fs::create_dir(scratch.path("state-gamma")).unwrap();
    let agent = format!(
        "key = 'identity'\ncluster_id = '{}'\nstate_dir = 'state-gamma'\nmode = 'run'\n[lease]\nttl_ms = 6000\n\
         [process]\ncommand = ['sleep', '600']\n{}{guards}",
        guard.cluster_id,
        tls("signer-gamma")
    );
    scratch.write("gamma.toml", &agent);
}

#[test]
fn signer_agent_and_operator_outlive_all_configured_nodes_without_an_edit() {
    let (guard, mut nodes, guards) = three_nodes();
    let (scratch, mut validator) = (&guard.scratch, Validator::bind());
    nodes.clear();
    nodes.extend([1, 2, 3].map(|id| (id, start_patient_node(&guard, id))));
    add_signer_and_agent(&guard, &guards, &validator);
    let start = || {
        [("signer", "alpha"), ("agent", "gamma")].map(|(kind, name)| {
            Running::start(scratch, &format!("{kind} start --config {name}.toml"), &format!("{name}.log"))
        })
    };
    let signs = |validator: &mut Validator, height| {
        interlock_testkit::wait::until("a signature", || validator.prevote(height, 1));
    };
    let lease = |is_expected: &dyn Fn(&Value) -> bool| {
        until(&guard, "key show identity", |ended, key| ended.code == 0 && is_expected(key));
    };
    let clients = start();
    validator.accept();
    for (old, new) in [(1, 4), (2, 5), (3, 6)] {
        assert_eq!(scratch.run(&format!("pki issue --dir pki --role node --name {new}")).code, 0);
        let node = member(new);
        write_member(scratch, &format!("node-{new}"), &node, &format!("data-{new}"), &[]);
        let format = format!("node format --join --cluster-id {} --config node-{new}.toml", guard.cluster_id);
        assert_eq!(scratch.run(&format).code, 0);
        nodes.insert(new, start_patient_node(&guard, new));
        let addresses = format!("--peer-address {} --client-address {}", node.peers, node.clients);
        until(&guard, &format!("cluster replace {old} {new} {addresses}"), |ended, _| ended.code == 0);
        // Node 1 keeps running, with its old list.
        nodes.retain(|id, _| *id != old || *id == 1);
        signs(&mut validator, new.cast_signed());
    }
    lease(&|key| key["holder"] == "gamma");
    for client in clients {
        assert_eq!(client.end(), 0);
    }
    // Only an agent that reaches the new leader can give its lease back.
    lease(&|key| key["holder"].is_null());

    nodes.remove(&1);
    let clients = start();
    validator.accept();
    signs(&mut validator, 7);
    lease(&|key| key["holder"] == "gamma");
    for check in ["signer doctor --config alpha.toml", "doctor --agent gamma.toml"] {
        let ended = scratch.run(check);
        assert!(ended.code != 2 && !format!("{ended:?}").contains("no guard node answered"), "{ended:?}");
    }
    let (status, view) = until(&guard, "cluster status", |ended, _| ended.code == 0);
    let ids: Value = view["nodes"].as_array().unwrap().iter().map(|node| node["id"].clone()).collect();
    assert_eq!(ids, json!([4, 5, 6]), "{status:?}");
    for client in clients {
        assert_eq!(client.end(), 0);
    }
}
