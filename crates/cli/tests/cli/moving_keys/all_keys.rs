//! Commands for all keys of an Ethereum network. Each key has its own result, and other networks stay as they are.

use super::{done, history, name, public_key, restore, watermark};
use crate::guard::Guard;
use crate::key_verbs::{answered_no, declined};
use crate::validator::write_key;
use serde_json::{Value, json};

const ROOT: &str = "4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b4b";
const OTHER_ROOT: &str = "4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c4c";

fn all(command: &str) -> String {
    format!("key {command} --genesis-validators-root {ROOT}")
}

fn write_list(guard: &Guard, keys: &[u8]) {
    let keys: Vec<String> = keys.iter().copied().map(public_key).collect();
    guard.scratch.write("keys", &keys.join("\n"));
}

/// Each key is a number, then its slot, its source epoch and its target epoch.
fn write_history(guard: &Guard, signed: &[(u8, [u64; 3])]) {
    let signed: Vec<_> = signed.iter().map(|(key, at)| (public_key(*key), *at)).collect();
    guard.scratch.write("history", &history(ROOT, &signed).to_string());
}

/// A cluster with these keys, which sign from epoch 100 on.
fn with_keys(keys: &[u8]) -> Guard {
    let guard = Guard::start();
    write_list(&guard, keys);
    guard.json(&all("add-all --public-keys keys --signer alpha --never-signed --epoch 100"));
    guard
}

/// Runs a command. Checks how many keys were changed, how many needed no change, and which were refused.
#[track_caller]
fn expect(guard: &Guard, command: &str, [changed, already]: [usize; 2], refused: &[u8]) -> Value {
    let ended = guard.scratch.run(&format!("{} --config operator.toml --output json", all(command)));
    assert_eq!(ended.code, i32::from(!refused.is_empty()), "{command}: {ended:?}");
    let view: Value = serde_json::from_str(&ended.stdout).unwrap();
    let counts = json!([changed + already + refused.len(), changed, already]);
    assert_eq!(json!([view["keys"], view["changed"], view["already"]]), counts, "{command}: {ended:?}");
    let names = view["refused"].as_array().unwrap().iter().map(|key| key["key_name"].as_str().unwrap());
    let mut names: Vec<&str> = names.collect();
    names.sort_unstable();
    assert_eq!(names, refused.iter().copied().map(name).collect::<Vec<_>>(), "{command}: {ended:?}");
    view
}

/// All keys of the cluster, in the order of their names.
fn listed(guard: &Guard) -> Vec<Value> {
    let mut keys = guard.json("key list").as_array().unwrap().clone();
    keys.sort_by_key(|key| key["name"].to_string());
    keys
}

fn column(guard: &Guard, field: &str) -> Value {
    listed(guard).iter().map(|key| key[field].clone()).collect()
}

#[test]
fn each_key_gets_its_own_history_and_only_a_retired_key_needs_none() {
    let guard = with_keys(&[1, 2, 3, 4]);
    let other = "key add-all --public-keys keys --signer alpha --never-signed --epoch 7 --name-prefix other-";
    write_list(&guard, &[1, 5]);
    assert_eq!(guard.json(&format!("{other} --genesis-validators-root {OTHER_ROOT}"))["changed"], 2);
    let key = write_key(&guard.scratch, "key.json", 1);
    done(&guard, &format!("key add --name val --chain-id c --public-key {key} --signer alpha --at-height 7"));
    let others = listed(&guard).split_off(4);

    done(&guard, &format!("key retire {} --reason exited", name(4)));
    expect(&guard, "freeze-all --reason moving", [3, 1], &[]);
    let import = "import-all --eip3076 history --reason back";
    write_history(&guard, &[(2, [3_500, 108, 109]), (1, [3_300, 102, 103]), (5, [3_400, 105, 106])]);
    assert_eq!(expect(&guard, import, [2, 0], &[])["not_in_file"], json!([name(3)]));
    let far = [(1, [3_300, 102, 103]), (2, [3_500, 108, 90_000]), (3, [3_600, 111, 112])];
    write_history(&guard, &far);
    let view = expect(&guard, import, [1, 1], &[2]);
    assert!(view["refused"][0]["problem"].as_str().unwrap().contains("R13 JumpBounded"), "{view}");
    expect(&guard, &format!("{import} --confirm-jump"), [1, 2], &[]);
    let foreign = history(OTHER_ROOT, &[(public_key(1), [3_900, 120, 121])]);
    guard.scratch.write("history", &foreign.to_string());
    guard.refused(&format!("{} --config operator.toml", all(import)), 2, "IL-0007");

    let mut expected = history(ROOT, &far.map(|(key, at)| (public_key(key), at)));
    let attested = json!([{"source_epoch": "0", "target_epoch": "99"}]);
    let retired = json!({"pubkey": public_key(4), "signed_blocks": [], "signed_attestations": attested});
    expected["data"].as_array_mut().unwrap().push(retired);
    let mut exported: Value = serde_json::from_str(&done(&guard, &all("export-all")).stdout).unwrap();
    exported["data"].as_array_mut().unwrap().sort_by_key(|key| key["pubkey"].to_string());
    assert_eq!(exported, expected);

    done(&guard, &format!("key unfreeze {} --reason stays", name(2)));
    let refused = guard.refused(&format!("{} --config operator.toml", all("export-all")), 1, "IL-0046");
    assert!(refused.contains("1 of 4 keys are not frozen"), "{refused}");
    assert_eq!(listed(&guard).split_off(4), others);
}

/// Bug: after an incident, `unfreeze-all` left all keys frozen, although none had left.
#[test]
fn only_keys_that_may_have_been_exported_stay_frozen() {
    let guard = with_keys(&[1, 2, 3, 4]);
    // Earlier releases froze all keys in this way, and did not record an export.
    done(&guard, &format!("key freeze {} --reason incident", name(1)));
    expect(&guard, "freeze-all --reason incident", [3, 1], &[]);
    let exported = guard.scratch.run(&format!("key export {} --form eip3076 --config viewer.toml", name(2)));
    assert_eq!(exported.code, 0, "{exported:?}");
    assert_eq!(column(&guard, "state_reason"), json!(vec!["operator ops: incident"; 4]));
    assert_eq!(column(&guard, "not_exported_from"), json!([null, null, [], []]));
    expect(&guard, "unfreeze-all --frozen-for incident --reason over", [2, 0], &[1, 2]);
    assert_eq!(column(&guard, "state"), json!(["frozen", "frozen", "active", "active"]));

    // This reason leaves no room for the note, and is shortened.
    let long = "r".repeat(300);
    expect(&guard, &format!("freeze-all --reason {long}"), [2, 2], &[]);
    expect(&guard, &format!("unfreeze-all --frozen-for {long} --reason over"), [0, 0], &[3, 4]);
}

#[test]
fn only_a_newer_attestation_since_the_freeze_lets_an_exported_key_sign_again() {
    let guard = with_keys(&[1, 2, 3, 4, 5]);
    write_list(&guard, &[6]);
    guard.json(&all("add-all --public-keys keys --signer alpha --never-signed --epoch 0"));
    let import = |key: u8, slot: &str, epochs: &str| {
        done(&guard, &format!("key import {} --at-slot {slot} --at-epochs {epochs} --reason r", name(key)));
    };
    import(5, "none", "110/111");
    expect(&guard, "freeze-all --reason moving", [6, 0], &[]);
    done(&guard, &all("export-all"));
    import(1, "none", "0/100");
    import(2, "3300", "none");
    import(3, "none", "98/99");
    // The freeze of this key is far back in its audit trail.
    (101..110).for_each(|target| import(4, "none", &format!("99/{target}")));
    import(5, "3600", "104/105");
    import(6, "5", "none");

    let unfreeze = "unfreeze-all --frozen-for moving --reason back";
    expect(&guard, unfreeze, [2, 0], &[2, 3, 5, 6]);
    assert_eq!(column(&guard, "state"), json!(["active", "frozen", "frozen", "active", "frozen", "frozen"]));
    // The imports before a second freeze say nothing about the time after it.
    expect(&guard, "freeze-all --reason moving", [2, 4], &[]);
    done(&guard, &all("export-all"));
    expect(&guard, unfreeze, [0, 0], &[1, 2, 3, 4, 5, 6]);
    expect(&guard, &format!("{unfreeze} --signed-nothing-elsewhere"), [6, 0], &[]);
    assert_eq!(column(&guard, "state"), json!(vec!["active"; 6]));
}

#[test]
fn a_second_add_all_treats_each_key_by_what_the_cluster_knows_of_it() {
    let guard = with_keys(&[1, 2, 3, 4]);
    done(&guard, &format!("key retire {} --reason exited", name(3)));
    write_list(&guard, &[1, 2, 3, 5]);
    std::fs::create_dir(guard.scratch.path("keystores")).unwrap();
    let crypto = json!({
        "kdf": {"function": "pbkdf2", "params": {"dklen": 32, "c": 1, "prf": "hmac-sha256", "salt": ""}},
        "checksum": {"function": "sha256", "message": ""},
        "cipher": {"function": "aes-128-ctr", "params": {"iv": ""}, "message": ""},
    });
    let keystore = json!({"version": 4, "pubkey": &public_key(6)[2..], "crypto": crypto});
    guard.scratch.write("keystores/keystore-m_0.json", &keystore.to_string());
    write_history(&guard, &[(2, [3_100, 0, 99]), (5, [3_300, 102, 103]), (6, [70, 1, 2]), (7, [9, 0, 1])]);
    let add = "add-all --public-keys keys --keystores keystores --epoch 100 --eip3076 history --never-signed";
    let add = format!("{add} --signer gamma --signer alpha");

    let before = listed(&guard);
    let asked = declined(&guard, &format!("{} --config operator.toml", all(&add)));
    assert!(asked.contains("Add 2 new keys"), "{asked}");
    assert_eq!(listed(&guard), before);

    // Key 2 proposed a block that the cluster does not know. So no further signer may use it yet.
    expect(&guard, &add, [3, 1], &[2]);
    let (old, later, new) = (["alpha"], ["alpha", "gamma"], ["gamma", "alpha"]);
    assert_eq!(column(&guard, "signers"), json!([later, old, old, old, new, new]));
    let keys = listed(&guard);
    assert_eq!(watermark(&keys[4]), json!([{"slot": 3_300}, {"source_epoch": 102, "target_epoch": 103}]));
    assert_eq!(watermark(&keys[5]), json!([{"slot": 70}, {"source_epoch": 1, "target_epoch": 99}]));

    // The cluster refuses a 17th signer, and a name that another key has.
    write_list(&guard, &[1, 4]);
    let fifteen: Vec<String> = (0..15).map(|number| format!("--signer s{number}")).collect();
    let add = "add-all --public-keys keys --epoch 100 --never-signed";
    expect(&guard, &format!("{add} {}", fifteen.join(" ")), [1, 0], &[1]);
    guard.scratch.write("keys", &format!("{}00", &public_key(1)[..96]));
    expect(&guard, &format!("{add} --signer alpha"), [0, 0], &[1]);
    let again = format!("{} --config operator.toml", all(&format!("{add} --signer alpha")));
    for wrong in [again.replace(ROOT, &ROOT[2..]), again.replace("alpha", "A_1")] {
        guard.refused(&wrong, 2, "IL-0005");
    }
    guard.refused("key freeze-all --network mainet --reason r --config operator.toml", 2, "IL-0005");
    write_list(&guard, &[4]);
    assert_eq!(answered_no(&guard, &again).code, 0, "without a new key, there is no question");
}

#[test]
fn after_a_restore_new_keys_sign_only_as_the_operator_stated() {
    let mut guard = with_keys(&[1]);
    guard.json("backup save --out backup");
    let claim = json!({"name": name(1), "protocol": "ethereum", "at_slot": "3300", "at_epochs": "102/103", "by_hand": true});
    guard.scratch.write("claims", &format!("{claim}\n"));
    restore(&mut guard, "--claims claims");
    let never = format!(
        "--never-in-old-cluster --cluster-id {}",
        guard.json("cluster status")["cluster_id"].as_str().unwrap()
    );
    for (key, statement) in [(2, ""), (3, "--covers-old-cluster"), (4, &never)] {
        write_list(&guard, &[key]);
        let add = format!("add-all --public-keys keys --signer alpha --never-signed --epoch 100 {statement}");
        expect(&guard, &add, [1, 0], &[]);
        let add =
            format!("add --name {} --protocol ethereum --public-key {}", name(key + 3), public_key(key + 3));
        let added =
            done(&guard, &all(&format!("{add} --signer alpha --at-slot 9 --at-epochs 1/2 {statement}")));
        let advice = ["is quarantined", "It says what is missing"].map(|part| added.stderr.contains(part));
        assert_eq!(advice, [key != 4, key == 2], "{added:?}");
    }
    let (waits, signs) = ("quarantined", "active");
    assert_eq!(column(&guard, "state"), json!([waits, waits, waits, signs, waits, waits, signs]));
    write_history(&guard, &[(4, [9, 1, 2]), (7, [9, 1, 2])]);
    expect(&guard, "import-all --eip3076 history --reason r", [1, 1], &[]);

    // A freeze outlasts the quarantine.
    done(&guard, &format!("key freeze {} --reason alarm", name(1)));
    let lost = guard.lost_signers();
    let lift = |key: u8, proof: &str| {
        guard
            .scratch
            .run(&format!("key lift-quarantine {} {proof} {lost} --config operator.toml", name(key)))
            .code
    };
    assert_eq!(lift(1, "--never-in-old-cluster"), 1, "it is in the backup");
    assert_eq!([1, 2, 3, 5, 6].map(|key| lift(key, "--attestation fenced")), [0, 1, 0, 1, 0]);
    assert_eq!(column(&guard, "state"), json!(["frozen", waits, signs, signs, waits, signs, signs]));
}
