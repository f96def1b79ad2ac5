//! Keys come and go while real signers run, and a signer goes into maintenance.

use crate::guard::{Guard, Running, tls};
use crate::reload::hang_up;
use crate::validator::{CHAIN, Validator, write_key};
use interlock_testkit::wait::until;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};

/// Adds the key `k<number>` to the cluster.
fn add_key(guard: &Guard, number: u8, signers: &str) {
    let public_key = write_key(&guard.scratch, &format!("k{number}.json"), number);
    guard.json(&format!(
        "key add --name k{number} --chain-id {CHAIN} --public-key {public_key} --never-signed {signers}"
    ));
}

fn chain_file(number: u8, signer: &str, validator: &Validator) -> String {
    format!(
        "[[key]]\nname = 'k{number}'\nchain_id = '{CHAIN}'\nkey_file = 'k{number}.json'\n\
            [[key.node]]\nname = 'node-{signer}'\naddress = '{}'\n",
        validator.address()
    )
}

/// Starts a signer with a validator node for each of these keys.
fn start_signer(guard: &Guard, signer: &str, keys: &[u8]) -> (Running, Vec<Validator>) {
    std::fs::create_dir(guard.scratch.path(signer)).unwrap();
    let head =
        format!("state_dir = 'state-{signer}'\nchain_dir = '{signer}'\n{}", tls(&format!("signer-{signer}")));
    let timing = "[timing]\nanswer_deadline_ms = 4000\nhold_ms = 2000\n";
    guard.scratch.write(&format!("{signer}.toml"), &(head + &guard.guards() + timing));
    let mut validators: Vec<Validator> = keys.iter().map(|_| Validator::bind()).collect();
    for (number, validator) in keys.iter().zip(&validators) {
        guard.scratch.write(&format!("{signer}/k{number}.toml"), &chain_file(*number, signer, validator));
    }
    let enrolled = guard.scratch.run(&format!("signer enroll --config {signer}.toml"));
    assert_eq!(enrolled.code, 0, "{enrolled:?}");
    let running = Running::start(
        &guard.scratch,
        &format!("signer start --config {signer}.toml"),
        &format!("{signer}.log"),
    );
    validators.iter_mut().for_each(Validator::accept);
    (running, validators)
}

/// Reloads alpha. Returns the line of its log with the result.
pub(crate) fn reload(guard: &Guard, signer: &Running) -> String {
    let results = || -> Vec<String> {
        let log = std::fs::read_to_string(guard.scratch.path("alpha.log")).unwrap();
        log.lines()
            .filter(|line| line.contains("keys reloaded") || line.contains("keys not reloaded"))
            .map(Into::into)
            .collect()
    };
    let before = results().len();
    hang_up(signer);
    until("the result of a reload", || results().get(before).cloned())
}

pub(crate) fn status(guard: &Guard) -> Value {
    serde_json::from_str(&guard.scratch.run("status --config operator.toml --output json").stdout).unwrap()
}

fn wait_for_holder(guard: &Guard, number: u8, holder: Option<&str>) {
    until(&format!("{holder:?} to hold k{number}"), || {
        guard.json(&format!("key show k{number}"))["holder"] == json!(holder)
    });
}

/// Sets the flag also if the test fails, so that its other thread ends.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Whatever happens to the files of other keys, `k1` keeps its lease and gets each signature. After each reload,
/// exactly the keys of the correct files sign, and none signs a second block at an old height.
#[test]
fn keys_come_and_go_and_the_others_miss_no_vote() {
    let guard = Guard::start();
    add_key(&guard, 1, "--signer alpha");
    add_key(&guard, 2, "--signer alpha");
    add_key(&guard, 3, "--signer alpha --window-heights 4");
    let (signer, mut steady) = start_signer(&guard, "alpha", &[1]);
    wait_for_holder(&guard, 1, Some("alpha"));
    let epoch = guard.json("key show k1")["epoch"].clone();
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for height in (1..).take_while(|_| !is_over.load(Ordering::SeqCst)) {
                steady[0].prevote(height, 1).unwrap();
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
        });
        let _ends = SetOnDrop(&is_over);
        change_files(&guard, &signer);
    });
    assert_eq!(guard.json("key show k1")["epoch"], epoch);
    let log = std::fs::read_to_string(guard.scratch.path("node.log")).unwrap();
    assert!(!log.contains("replaced this one"), "{log}");
    assert_eq!(signer.end(), 0);
}

fn change_files(guard: &Guard, signer: &Running) {
    let path = |name: &str| guard.scratch.path(&format!("alpha/{name}.toml"));
    let mut nodes: [Option<Validator>; 2] = [None, None];
    let mut heights = [0; 2];
    let mut seed = 48_u64;
    for step in 0..14 {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let at = usize::from(seed >> 40 & 1 == 1);
        let number = [2, 3][at];
        // A key comes, moves to another validator node, or goes.
        let mut node = (nodes[at].is_none() || seed >> 50 & 1 == 1).then(Validator::bind);
        match &node {
            Some(node) => {
                std::fs::write(path(&format!("k{number}")), chain_file(number, "alpha", node)).unwrap()
            }
            None => std::fs::remove_file(path(&format!("k{number}"))).unwrap(),
        }
        let spare = Validator::bind();
        let wrong = [
            (String::new(), "missing field `key`"),
            (chain_file(1, "alpha", &spare), "configured twice"),
            (chain_file(1, "alpha", &spare).replace("'k1'", "'other'"), "the same key"),
            (chain_file(9, "alpha", &spare), "k9.json"),
            (chain_file(8, "alpha", &spare), "unknown key"),
        ];
        if let Some((text, cause)) = wrong.get(step / 2).filter(|_| step % 2 == 1) {
            write_key(&guard.scratch, "k8.json", 8);
            std::fs::write(path("wrong"), text).unwrap();
            let result = reload(guard, signer);
            assert!(result.contains("not reloaded") && result.contains(cause), "{cause}: {result}");
            until("the problem", || status(guard)["problems"].to_string().contains("keys not reloaded"));
            vote(&mut nodes[1 - at..=1 - at], &mut heights[1 - at..=1 - at]);
            std::fs::remove_file(path("wrong")).unwrap();
        }
        let result = reload(guard, signer);
        assert!(result.contains("keys reloaded"), "{result}");
        node.iter_mut().for_each(Validator::accept);
        wait_for_holder(guard, number, node.as_ref().map(|_| "alpha"));
        nodes[at] = node;
        vote(&mut nodes, &mut heights);
    }
    assert!(heights.iter().all(|height| *height > 2), "{heights:?}");
    until("the end of the problem", || !status(guard)["problems"].to_string().contains("keys not reloaded"));
}

fn vote(nodes: &mut [Option<Validator>], heights: &mut [i64]) {
    for (node, height) in nodes.iter_mut().zip(heights) {
        let Some(node) = node else { continue };
        if *height > 0 {
            node.prevote(*height, 2).unwrap_err();
        }
        *height += 1;
        node.prevote(*height, 1).unwrap();
    }
}

#[test]
fn a_signer_in_maintenance_loses_its_leases_and_gets_none() {
    let guard = Guard::start();
    let run = |line: &str| guard.scratch.run(&format!("{line} --reason test --config operator.toml"));
    for number in [1, 2] {
        add_key(&guard, number, "--signer alpha --signer gamma");
    }
    assert_eq!(run("failover --all-from alhpa").code, 2);
    let (_alpha, _nodes) = start_signer(&guard, "alpha", &[1, 2]);
    [1, 2].into_iter().for_each(|number| wait_for_holder(&guard, number, Some("alpha")));
    let no_standby = run("failover --all-from alpha");
    assert!(no_standby.code == 1 && no_standby.stdout.contains("alpha holds 2"), "{no_standby:?}");

    let (gamma, _gamma_nodes) = start_signer(&guard, "gamma", &[1, 2]);
    let standbys = || {
        status(&guard)["keys"]
            .as_array()
            .unwrap()
            .iter()
            .map(|key| key["standbys"].clone())
            .collect::<Value>()
    };
    until("ready standbys", || standbys() == json!([["gamma"], ["gamma"]]));
    let moved = guard.json("failover --all-from alpha --reason test");
    assert_eq!((moved["moved"].as_array().unwrap().len(), &moved["held"]), (2, &json!([])));
    assert_eq!(standbys(), json!([[], []]));
    let shown = status(&guard);
    assert_eq!(shown["in_maintenance"], json!(["alpha"]));
    assert_eq!(shown["versions"], json!({ env!("CARGO_PKG_VERSION"): ["node 1", "alpha", "gamma"] }));
    assert!(run("failover k1 --to alpha").stderr.contains("alpha is in maintenance"));

    assert_eq!(gamma.end(), 0);
    // A new key raises no alarm, so only its plan shows the decision.
    until("a plan without alpha", || {
        let plan = guard.json("key show k1")["plan"].to_string();
        if plan.contains("no standby is ready") { Ok(()) } else { Err(plan) }
    });
    assert_eq!(guard.json("key show k1")["holder"], Value::Null);
    guard.json("failover --allow alpha --reason test");
    [1, 2].into_iter().for_each(|number| wait_for_holder(&guard, number, Some("alpha")));
}

#[test]
fn a_freeze_names_the_other_chains_of_the_public_key() {
    let guard = Guard::start();
    add_key(&guard, 1, "--signer alpha");
    add_key(&guard, 2, "--signer alpha");
    let public_key = write_key(&guard.scratch, "k1.json", 1);
    guard.json(&format!(
        "key add --name consumer --chain-id other-1 --public-key {public_key} --never-signed --signer alpha"
    ));
    let notes = guard.scratch.run("key freeze k1 --reason test --config operator.toml").stderr;
    assert!(notes.contains("consumer has the same public key on chain other-1, and is active"), "{notes}");
    assert!(!notes.contains("k2"), "{notes}");
}
