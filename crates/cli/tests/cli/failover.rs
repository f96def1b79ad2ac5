//! Failovers by operators, drills and events, while real signers get requests all the time.

use crate::guard::{Guard, Running, guard_section, tls, write_node};
use crate::support::Scratch;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_testkit::wait::until;
use serde_json::{Value, json};
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// A chain of two validator nodes with one key. A height ends when either node has its signature.
struct Chain {
    height: Arc<AtomicI64>,
    over: Arc<AtomicBool>,
    nodes: Vec<JoinHandle<()>>,
}

impl Chain {
    fn run(validators: Vec<Validator>) -> Self {
        let (height, over) = (Arc::new(AtomicI64::new(1)), Arc::new(AtomicBool::new(false)));
        let run = |mut validator: Validator| {
            let (height, over) = (Arc::clone(&height), Arc::clone(&over));
            std::thread::spawn(move || {
                while !over.load(Ordering::SeqCst) {
                    let asked = height.load(Ordering::SeqCst);
                    match validator.prevote(asked, 1) {
                        // The other node may have been faster with the same vote.
                        Ok(()) => {
                            let _ =
                                height.compare_exchange(asked, asked + 1, Ordering::SeqCst, Ordering::SeqCst);
                        }
                        Err(_) => std::thread::sleep(Duration::from_millis(5)),
                    }
                }
            })
        };
        let nodes = validators.into_iter().map(run).collect();
        Self { height, over, nodes }
    }

    /// Waits for three more heights.
    fn goes_on(&self) {
        let from = self.height.load(Ordering::SeqCst);
        until(&format!("three heights after {from}"), || self.height.load(Ordering::SeqCst) >= from + 3);
    }

    /// Call this before the signers end.
    fn end(self) {
        self.over.store(true, Ordering::SeqCst);
        for node in self.nodes {
            node.join().unwrap();
        }
    }
}

/// A guard cluster of one node, the signers alpha and beta, and the chain that sends requests to both.
fn world() -> (Guard, [Running; 2], Chain) {
    let (guard, signers, validators) = idle_world();
    let chain = Chain::run(validators.into());
    chain.goes_on();
    (guard, signers, chain)
}

/// The same with validator nodes that request nothing yet. Alpha runs in `interlock-signer`, and beta in `interlock`.
fn idle_world() -> (Guard, [Running; 2], [Validator; 2]) {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    assert_eq!(scratch.run("pki issue --dir pki --role signer --name beta").code, 0);
    let public = write_key(scratch, "key.json", 7);
    let key = format!("--name val --chain-id {CHAIN} --public-key {public} --never-signed");
    let added = scratch.run(&format!("key add --config operator.toml {key} --signer alpha --signer beta"));
    assert_eq!(added.code, 0, "{added:?}");
    let start = |signer: &str, program: &str| {
        let mut validator = Validator::bind();
        write_signer(scratch, signer, &guard.guards(), &validator);
        assert_eq!(scratch.run(&format!("{program} enroll --config {signer}.toml")).code, 0);
        let line = format!("{program} start --config {signer}.toml");
        let running = Running::start(scratch, &line, &format!("{signer}.log"));
        validator.accept();
        (validator, running)
    };
    let (first, alpha) = start("alpha", "interlock-signer");
    guard.wait_for_holder("alpha");
    let (second, beta) = start("beta", "signer");
    (guard, [alpha, beta], [first, second])
}

/// Repeats a command that is refused until the standby has caught up.
fn once_caught_up(guard: &Guard, line: &str) -> Value {
    until(line, || {
        let ended = guard.scratch.run(&format!("{line} --config operator.toml --output json"));
        assert!(ended.code == 0 || ended.stderr.contains("no standby is ready"), "{ended:?}");
        if ended.code == 0 { Ok(serde_json::from_str(&ended.stdout).unwrap()) } else { Err(ended.stderr) }
    })
}

fn lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn a_key_is_moved_by_hand_and_drilled_and_it_is_told() {
    let (guard, signers, chain) = world();
    let follow = follow(&guard);
    let moved = once_caught_up(&guard, "failover val --reason kernel-update");
    assert_eq!(
        (&moved["key"], &moved["holder"], &moved["previous"]),
        (&json!("val"), &json!("beta"), &json!("alpha"))
    );
    assert_eq!((&moved["drain"], &moved["already"]), (&json!("finished"), &json!(false)), "{moved}");
    assert!(moved["drain_ms"].is_u64() && moved["grant_ms"].is_u64(), "{moved}");
    chain.goes_on();
    let again = guard.json("failover val --to beta --reason r");
    assert_eq!((&again["already"], &again["holder"]), (&json!(true), &json!("beta")), "{again}");
    assert_eq!(again["epoch"], moved["epoch"], "nothing moved");
    guard.refused("failover val --reason r --config viewer.toml", 1, "IL-0044");

    let drill = once_caught_up(&guard, "drill val --reason fire-drill --wait 30");
    let epoch = moved["epoch"].as_u64().unwrap();
    for (leg, from, to, epoch) in
        [("there", "beta", "alpha", epoch + 1), ("back", "alpha", "beta", epoch + 2)]
    {
        let leg = &drill[leg];
        assert_eq!((&leg["from"], &leg["to"], &leg["epoch"]), (&json!(from), &json!(to), &json!(epoch)));
        assert_eq!((&leg["drain"], &leg["heights_missed"]), (&json!("finished"), &json!(0)), "{drill}");
        assert!(leg["first_approval_ms"].is_u64() && leg["first_height"].is_u64(), "{drill}");
    }
    assert_eq!((&drill["ok"], &guard.json("key show val")["holder"]), (&json!(true), &json!("beta")));
    chain.goes_on();

    let told = guard.scratch.run("events --key val --config viewer.toml --output json --since-index 0");
    assert_eq!(told.code, 0, "{told:?}");
    let grants: Vec<Value> =
        lines(&told.stdout).into_iter().filter(|event| event["kind"] == "grant").collect();
    let holders: Vec<&str> = grants.iter().map(|grant| grant["holder"].as_str().unwrap()).collect();
    assert_eq!(holders, ["alpha", "beta", "alpha", "beta"], "{told:?}");
    assert!(grants[1]["text"].as_str().unwrap().contains("operator ops: kernel-update"), "{grants:?}");
    assert!(grants[3]["text"].as_str().unwrap().contains("operator ops: fire-drill"), "{grants:?}");
    let since =
        format!("events --config operator.toml --output json --since-index {}", grants[3]["log_index"]);
    assert_eq!(lines(&guard.scratch.run(&since).stdout)[0], grants[3]);
    let table = guard.scratch.run("events --key val --config operator.toml");
    assert!(table.stdout.lines().any(|line| line.contains("grant     val")), "{table:?}");
    follow.until(&guard, &grants);
    crate::audit_report::has_the_failovers_and_the_drill(&guard);

    chain.end();
    drop(signers);
    guard.refused("drill nobody --config operator.toml", 1, "IL-0043");
}

#[test]
fn a_drill_without_a_healthy_standby_moves_nothing() {
    // No chain runs. At its end, the lease would move if the node of alpha left first.
    let (guard, [alpha, beta], [mut node_of_alpha, _node_of_beta]) = idle_world();
    node_of_alpha.prevote(1, 1).unwrap();
    drop(beta);
    until("the end of beta's session", || {
        guard.json("cluster status")["signers"].as_array().unwrap().len() <= 1
    });
    let before = guard.json("key show val");
    let message = guard.refused("drill val --config operator.toml", 1, "IL-0046");
    assert!(message.contains("beta is not connected"), "{message}");
    // Bug: a wrong name permanently stopped a key that was signing.
    let held = guard.refused("key retire val --reason old --config operator.toml", 1, "IL-0046");
    assert!(held.contains("alpha holds the lease") && held.contains("freeze it first"), "{held}");
    assert_eq!(guard.json("key show val")["epoch"], before["epoch"]);
    drop(alpha);
    // The key is neither frozen nor retired, so an outage of its signers must be shown.
    until("the end of alpha's session", || guard.json("key list")[0]["troubles"][0]["kind"] == "holder_gone");
    let list = guard.scratch.run("key list --config viewer.toml");
    assert!(list.code == 0 && list.stdout.contains("active, CANNOT SIGN"), "{list:?}");
    let explained = guard.scratch.run("key explain val --config viewer.toml").stdout;
    assert!(explained.contains("but the key cannot sign now"), "{explained}");
    let status = guard.scratch.run("cluster status --config viewer.toml");
    assert_eq!((status.code, status.stdout.matches("not connected  ").count()), (0, 2), "{status:?}");
}

#[test]
fn the_lead_of_one_node_stays() {
    let guard = Guard::start();
    let transfer = "cluster transfer-leader --config operator.toml";
    assert!(guard.refused(transfer, 1, "IL-0046").contains("no other voter"));
    assert_eq!(guard.json("cluster transfer-leader --to 1"), json!({"leader": 1, "already": true}));
    let stranger = guard.refused(&format!("{transfer} --to 9"), 1, "IL-0046");
    assert!(stranger.contains("node 9 is not a voter"), "{stranger}");
    guard.refused("cluster transfer-leader --config viewer.toml", 1, "IL-0044");
}

/// Every command must end within one minute, the time limit of the scratch directory.
#[test]
fn without_a_majority_it_is_certainly_not_done() {
    let scratch = Scratch::new();
    assert_eq!(scratch.run("pki init --dir pki").code, 0);
    for (role, name) in [("node", "1"), ("operator", "ops")] {
        assert_eq!(scratch.run(&format!("pki issue --dir pki --role {role} --name {name}")).code, 0);
    }
    let clients = write_node(&scratch, "node", 1, "data", &[1, 2, 3]);
    scratch.write("operator.toml", &(tls("operator-ops") + &guard_section(&clients)));
    assert_eq!(scratch.run("node format --config node.toml").code, 0);
    let _alone = Running::start(&scratch, "node start --config node.toml", "node.log");
    let refused = |line: &str| {
        let ended = scratch.run(&format!("{line} --config operator.toml"));
        assert_eq!((ended.code, ended.stdout.as_str()), (3, ""), "{line}: {ended:?}");
        assert!(ended.stderr.contains("error IL-0041: "), "{line}: {ended:?}");
    };
    let refused = &refused;
    // Run them at the same time, because each waits for a leader.
    std::thread::scope(|threads| {
        for line in [
            "failover val --to beta --force --reason r",
            "drill val",
            "cluster transfer-leader",
            "key list",
            "key explain val",
        ] {
            threads.spawn(move || refused(line));
        }
        // The first epoch of new keys comes from this machine, so `add-all` first asks for the time.
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = silent.local_addr().unwrap().to_string();
        scratch.write("silent.toml", &(tls("operator-ops") + &guard_section(&address)));
        scratch.write("keys", &format!("0x{}", "a1".repeat(48)));
        let add = "key add-all --network mainnet --public-keys keys --signer alpha --never-signed";
        let added = scratch.run(&format!("{add} --config silent.toml"));
        assert!(added.code != 0 && added.stderr.contains("no guard node told its time"), "{added:?}");
    });
    let status = scratch.run("cluster status --config operator.toml");
    assert!(status.code == 3 && status.stdout.starts_with("UNCONFIRMED: no leader"), "{status:?}");
}

/// `events --follow`, writing to a file.
struct Follow(Child);

fn follow(guard: &Guard) -> Follow {
    let stdout = std::fs::File::create(guard.scratch.path("events.out")).unwrap();
    let stderr = std::fs::File::create(guard.scratch.path("events.log")).unwrap();
    let line = "events --follow --key val --config viewer.toml --output json --since-index 0";
    Follow(guard.scratch.command(line).stdout(stdout).stderr(stderr).spawn().unwrap())
}

impl Follow {
    /// Waits until the output contains these grants.
    fn until(mut self, guard: &Guard, grants: &[Value]) {
        until("the grants", || {
            let text = std::fs::read_to_string(guard.scratch.path("events.out")).unwrap();
            let whole: String =
                text.lines().filter(|line| line.ends_with('}')).map(|line| format!("{line}\n")).collect();
            let places = |events: &[Value]| -> Vec<String> {
                let grants = events.iter().filter(|event| event["kind"] == "grant");
                grants
                    .map(|event| format!("{}.{} {}", event["log_index"], event["item"], event["text"]))
                    .collect()
            };
            if places(&lines(&whole)) == places(grants) {
                return Ok(());
            }
            assert!(self.0.try_wait().unwrap().is_none(), "{text}");
            Err(text)
        });
    }
}

impl Drop for Follow {
    fn drop(&mut self) {
        // The process may have ended already. The test has checked that before.
        let _ended = self.0.kill();
        let _status = self.0.wait();
    }
}

#[test]
fn a_primary_comes_from_the_keys_file_and_waits_after_the_failover_of_an_operator() {
    let (guard, _signers, chain) = world();
    let file = guard.scratch.run("apply --print --config operator.toml").stdout;
    guard.scratch.write("keys.toml", &format!("{file}primary = \"alpha\"\n"));
    guard.json("apply keys.toml --yes");

    let moved = once_caught_up(&guard, "failover val --reason test");
    assert!(moved["warnings"].to_string().contains("does not return to the primary alpha"), "{moved}");
    assert_eq!(guard.json("apply keys.toml --check"), json!([]));
    let shown = guard.json("key show val");
    assert_eq!(
        (&shown["primary_suspended"], &shown["ranking"][0]["signer"]),
        (&json!(true), &json!("alpha"))
    );

    guard.json("key signers val --primary alpha --reason done");
    until("the plan to return", || {
        guard.json("key show val")["plan"].to_string().contains("return to the primary")
    });
    let kept = guard.json("failover val --to beta --reason test");
    assert!(kept["warnings"].to_string().contains("still returns to the primary alpha"), "{kept}");

    // On a busy machine, a drill can miss a height and fail. It must still leave the primary as it was.
    until("a drill", || {
        guard.scratch.run("drill val --wait 0 --config operator.toml").stdout.lines().count() == 3
    });
    assert_eq!(guard.json("key show val")["primary_suspended"], false);

    guard.json("key signers val --no-primary --reason test");
    assert_eq!(guard.json("key show val")["primary"], Value::Null);
    chain.end();
}
