//! Every preset can be read, and every error in a file is named.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::time::Duration;

use interlock_chaos::{Fault, PRESETS, Scenario, schedule};

const MINUTE: Duration = Duration::from_secs(60);

#[test]
fn every_preset_reads_under_its_own_name_and_something_happens_in_a_minute() {
    assert!(PRESETS.len() >= 8);
    for preset in PRESETS {
        let scenario = Scenario::parse(preset.text).unwrap();
        assert_eq!(scenario.name, preset.name);
        assert!(!scenario.about.is_empty(), "{}", preset.name);
        let floor = usize::try_from(scenario.floors.faults).unwrap();
        for seed in 0..20 {
            let planned = schedule(&scenario, seed, MINUTE).len();
            assert!(
                planned >= floor,
                "{}: seed {seed} plans {planned} faults, {floor} must strike",
                preset.name
            );
        }
    }
}

fn refused(text: &str) -> String {
    Scenario::parse(text).unwrap_err().to_string()
}

#[test]
fn what_is_wrong_with_a_file_is_said_with_its_place() {
    let wrong = [
        ("name = \"a\"", "no fault"),
        ("name = \"a/b\"\n[[fault]]\nat = \"1s\"\nkind = \"rolling-restart\"", "name is \"a/b\""),
        ("nam = \"a\"", "unknown field `nam`"),
        ("name = \"a\"\n[cluster]\nnodes = 4", "cluster.nodes is 4; allowed: 3 and 5"),
        ("name = \"a\"\n[load]\nkeys = 101", "load.keys is 101; allowed: 1 to 100"),
        ("name = \"a\"\n[load]\ndisagreement = 1.5", "load.disagreement is 1.5"),
        ("name = \"a\"\n[load]\nethereum_keys = 33", "load.ethereum_keys is 33; allowed: 0 to 32"),
        ("name = \"a\"\n[load]\nslot = \"50ms\"", "load.slot (in ms) is 50; allowed: 100 to 12000"),
        ("name = \"a\"\n[load]\nslot = \"13s\"", "load.slot (in ms) is 13000; allowed: 100 to 12000"),
        (
            "name = \"a\"\n[floors]\nduties = 1\n[[fault]]\nat = \"1s\"\nkind = \"rolling-restart\"",
            "only Ethereum keys have duties",
        ),
        ("name = \"a\"\n[load]\nheight = \"100ms\"\nstep = \"80ms\"", "a height has at least two steps"),
        ("name = \"a\"\n[load]\nevery_kind = true", "load.signers is 2; allowed: 3 to 4"),
        ("name = \"a\"\n[load]\nidentity_leases = 1", "only pairs have hosts of their own"),
        ("name = \"a\"\n[load]\npairs = true", "set fleet and every_kind too"),
        (
            "name = \"a\"\n[load]\npairs = true\nfleet = true\nevery_kind = true\nsigners = 4",
            "one key for each pair",
        ),
        ("name = \"a\"\n[cluster]\nrtt = \"5\"", "\"5\" is not a time"),
        (
            "name = \"a\"\n[random]\npause = [\"2s\", \"1s\"]\nlasts = [\"1s\", \"1s\"]\n[[random.fault]]\n\
             kind = \"kill\"\ntarget = \"node\"",
            "random.pause, second",
        ),
        (
            "name = \"a\"\n[random]\npause = [\"1s\", \"1s\"]\nlasts = [\"1s\", \"1s\"]\nfault = []",
            "no fault",
        ),
    ];
    let fault = |text: &str| format!("name = \"a\"\n[[fault]]\nat = \"1s\"\n{text}");
    let wrong_faults = [
        ("kind = \"meteor\"", "[[fault]] number 1: unknown kind of fault \"meteor\"; use kill, pause"),
        ("kind = \"kill\"", "[[fault]] number 1: a kill needs target"),
        ("kind = \"kill\"\ntarget = \"moon\"", "unknown target \"moon\"; use leader, node"),
        ("kind = \"kill\"\ntarget = \"node\"\nshape = \"ring\"", "a kill has no shape"),
        ("kind = \"kill\"\ntarget = \"node\"\nweight = 3", "a kill has no weight"),
        ("kind = \"partition\"\nshape = \"star\"", "unknown shape \"star\""),
        ("kind = \"power-cut\"\ntarget = \"validator\"", "unknown target with a disk or clock \"validator\""),
        ("kind = \"link\"\nloss = 2.0", "loss is 2; allowed: 0 to 1"),
        ("kind = \"failover\"\noperators = 9", "operators is 9; allowed: 1 to 4"),
        (
            "kind = \"clone\"\n[load]\nevery_kind = true\nsigners = 3",
            "it needs whole CometBFT or Ethereum keys",
        ),
        (
            "kind = \"halt\"\n[load]\nevery_kind = true\nsigners = 3\n[cluster]\nwindow_heights = 1",
            "has no windows",
        ),
        ("kind = \"slow-link\"\ntarget = \"node\"\nkbit_per_s = 0", "kbit_per_s is 0; allowed: 1 to"),
        ("kind = \"slow-link\"\ndirection = \"up\"", "expected one of `both`, `in`, `out`"),
        ("kind = \"halt\"\n[load]\nstep = \"400ms\"\n[budget]\nmissed_blocks = 5", "the third step"),
        ("kind = \"add-chain\"", "with more keys than signers"),
        ("kind = \"members\"", "a change of members needs a spare node"),
        ("kind = \"lose-guard\"", "each loss needs as many spare nodes as the cluster has"),
    ];
    let wrong_faults = wrong_faults.map(|(text, said)| (fault(text), said));
    let all = wrong.map(|(text, said)| (text.to_owned(), said));
    for (text, said) in all.into_iter().chain(wrong_faults) {
        assert!(refused(&text).contains(said), "{text}\n{}", refused(&text));
    }
}

#[test]
fn ethereum_keys_are_asked_for_and_never_come_by_themselves() {
    let fault = "[[fault]]\nat = \"1s\"\nkind = \"rolling-restart\"";
    let load = |text: &str| Scenario::parse(&format!("name = \"a\"\n{text}\n{fault}")).unwrap().load;
    assert_eq!(load("").ethereum_keys, 0);
    let asked = load("[load]\nethereum_keys = 20\nslot = \"12s\"");
    assert_eq!((asked.ethereum_keys, asked.slot), (20, Duration::from_secs(12)));
}

#[test]
fn a_fault_at_a_fixed_time_keeps_its_settings() {
    let text = "name = \"a\"\n[[fault]]\nat = \"3s\"\nfor = \"250ms\"\n\
                kind = \"failover\"\noperators = 2\nforce = true";
    let scenario = Scenario::parse(text).unwrap();
    let fixed = &scenario.fixed[0];
    assert_eq!((fixed.at, fixed.lasts), (Duration::from_secs(3), Duration::from_millis(250)));
    assert_eq!(fixed.fault, Fault::Failover { operators: 2, force: true });
}
