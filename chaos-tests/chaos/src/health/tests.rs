//! The judge finds each broken promise, and accepts a run that keeps all.

use std::ops::Range;
use std::time::Duration;

use super::expected::{expected, slow_in_fleet};
use super::{Facts, Grant, JudgedKey, KeyKind, KeySigner, Look, Message, Shown, judge};
use crate::outcome::{FaultRecord, Gap, HealthRecord, KeyOutcome};
use crate::scenario::{Fault, Stalls, Target};
use crate::schedule::Scheduled;

/// Guard node 2 is dead from second 40 to second 90. The first `places` show this problem in these seconds.
fn run(
    about: &str,
    seconds: &Range<u64>,
    places: usize,
    gaps: Vec<Gap>,
    sent: [Option<&[Message]>; 2],
) -> (Vec<HealthRecord>, Vec<String>) {
    run_with(Fault::Kill(Target::Node), about, seconds, places, gaps, sent)
}

/// The same with another fault in these seconds.
fn run_with(
    fault: Fault,
    about: &str,
    seconds: &Range<u64>,
    places: usize,
    gaps: Vec<Gap>,
    [messages, incidents]: [Option<&[Message]>; 2],
) -> (Vec<HealthRecord>, Vec<String>) {
    let problem = Shown { kind: "node_down".into(), about: about.into(), text: "dead".into() };
    let look = |second: u64| Look {
        at_ms: second * 1_000,
        shown: [0, 1, 2].map(|place| {
            Some(Vec::from_iter((place < places && seconds.contains(&second)).then(|| problem.clone())))
        }),
    };
    let at = Duration::from_secs(40);
    let happened = FaultRecord {
        number: 1,
        kind: "kill".into(),
        what: "kill -9: guard-2".into(),
        planned_ms: 40_000,
        from_ms: Some(40_000),
        to_ms: Some(90_000),
        remark: None,
        failed: false,
    };
    let facts = Facts {
        looks: &(0..200).map(look).collect::<Vec<_>>(),
        messages,
        incidents,
        planned: &[Scheduled { number: 1, at, lasts: at, fault, draw: 0 }],
        faults: &[happened],
        keys: &[KeyOutcome { gaps, ..KeyOutcome::default() }],
        judged_keys: &[],
        grants: &[],
        promised_ms: 30_000,
        is_fleet: false,
    };
    let mut violations = Vec::new();
    let records = judge(&facts, &mut violations);
    (records, violations.into_iter().map(|violation| violation.text).collect())
}

#[test]
fn a_fault_that_is_named_in_time_is_in_the_table() {
    let text = Some("guard node 2: dead".to_owned());
    let record = HealthRecord { fault: 1, reported_after_ms: Some(5_000), text, well_after_ms: Some(2_000) };
    assert_eq!(run("guard node 2", &(45..92), 3, Vec::new(), [None; 2]), (vec![record], Vec::new()));
}

#[test]
fn each_broken_promise_is_a_violation() {
    let outage = Gap { from_ms: 120_000, to_ms: 160_000 };
    for (about, seconds, places, gaps, expected) in [
        ("guard node 2", 71..92, 3, vec![], "interlock status did not name fault 1"),
        ("guard node 2", 45..60, 3, vec![], "interlock status did not name fault 1"),
        ("guard node 3", 45..92, 3, vec![], "interlock status did not name fault 1"),
        ("guard node 2", 45..92, 2, vec![], "the metrics did not name fault 1"),
        ("guard node 2", 45..121, 3, vec![], "there was no fault at 120000 ms"),
        ("guard node 2", 39..92, 3, vec![], "there was no fault at 39000 ms"),
        ("guard node 2", 45..92, 3, vec![outage], "no signature after 120000 ms"),
    ] {
        let (_, violations) = run(about, &seconds, places, gaps, [None; 2]);
        assert!(violations.len() == 1 && violations[0].starts_with(expected), "{expected}: {violations:?}");
    }
}

#[test]
fn only_a_return_to_the_primary_explains_that_the_other_agent_is_not_ready() {
    let signer = |name: &str| KeySigner { name: name.into(), process: name.into(), host: name.into() };
    let signers = vec![signer("primary"), signer("standby")];
    let keys = [JudgedKey { name: "key".into(), kind: KeyKind::IdentityLease, block_time: None, signers }];
    for (kind, about, granted_to, granted_ms, is_explained) in [
        ("no_standby", "key key", "primary", 99_000, true),
        ("signer_unfit", "signer standby", "primary", 99_000, true),
        ("no_standby", "key key", "primary", 98_000, false),
        ("no_standby", "key key", "standby", 99_000, false),
        ("no_standby", "key other", "primary", 99_000, false),
        ("signer_unfit", "signer primary", "primary", 99_000, false),
        ("signer_disconnected", "signer standby", "primary", 99_000, false),
    ] {
        let problem = Shown { kind: kind.into(), about: about.into(), text: String::new() };
        let facts = Facts {
            looks: &[Look { at_ms: 100_000, shown: [(); 3].map(|()| Some(vec![problem.clone()])) }],
            messages: None,
            incidents: None,
            planned: &[],
            faults: &[],
            keys: &[],
            judged_keys: &keys,
            grants: &[Grant { signer: granted_to.into(), at_ms: granted_ms }],
            promised_ms: 30_000,
            is_fleet: true,
        };
        let mut violations = Vec::new();
        judge(&facts, &mut violations);
        assert_eq!(violations.is_empty(), is_explained, "{problem:?}, {granted_to} at {granted_ms} ms");
    }
}

#[test]
fn a_stalling_disk_may_be_named_for_one_minute_more() {
    let stalls = Stalls { delay: Duration::from_millis(1_200), every: Duration::from_secs(6) };
    for (shown_until, expected) in [(180, 0), (181, 1)] {
        let fault = Fault::StallingDisk(Target::Node, stalls);
        let (_, violations) = run_with(fault, "guard node 2", &(45..shown_until), 3, Vec::new(), [None; 2]);
        assert_eq!(violations.len(), expected, "{violations:?}");
    }
}

#[test]
fn only_the_silence_of_an_ethereum_key_may_be_sent_as_a_problem_of_its_signer() {
    let signers = vec![KeySigner { name: "alpha".into(), process: "alpha".into(), host: "alpha".into() }];
    let of_signer = |name: &str| Shown {
        kind: "signer_without_node".into(),
        about: format!("signer {name}"),
        text: "its validator client has stopped asking, and no other signer is asked".into(),
    };
    for (kind, fault, signer, is_accepted) in [
        (KeyKind::Ethereum, Fault::Halt, "alpha", true),
        (KeyKind::Ethereum, Fault::Halt, "beta", false),
        (KeyKind::Ethereum, Fault::Kill(Target::Holder), "alpha", false),
        (KeyKind::Whole, Fault::Halt, "alpha", false),
    ] {
        let keys = [JudgedKey { name: "key".into(), kind, block_time: None, signers: signers.clone() }];
        let all = expected(&fault, "alpha", &keys);
        let mut substitutes = all.iter().flat_map(|expected| expected.substitutes(&keys));
        let accepts = substitutes.any(|substitute| substitute.accepts(&of_signer(signer)));
        assert_eq!(accepts, is_accepted, "{kind:?}, {fault:?}, {signer}");
    }
}

#[test]
fn a_lost_signer_is_named_with_its_effect_on_each_of_its_keys() {
    let key = |name: &str, kind, signers: &[&str]| {
        let signer =
            |name: &&str| KeySigner { name: (*name).into(), process: (*name).into(), host: (*name).into() };
        JudgedKey { name: name.into(), kind, block_time: None, signers: signers.iter().map(signer).collect() }
    };
    let keys = [
        key("split", KeyKind::Split, &["alpha", "beta", "gamma"]),
        key("tezos", KeyKind::Tezos, &["alpha", "beta"]),
        key("whole", KeyKind::Whole, &["beta", "gamma"]),
    ];
    let found = expected(&Fault::Kill(Target::Holder), "kill -9: alpha", &keys);
    let abouts: Vec<_> = found.iter().map(|it| (it.about.as_str(), it.kinds[0])).collect();
    let of_signer = ("signer alpha", "signer_disconnected");
    assert_eq!(abouts, [("key split", "shares_missing"), ("key tezos", "no_standby"), of_signer]);
    let shown =
        |text: &str| Shown { kind: "shares_missing".into(), about: "key split".into(), text: text.into() };
    assert!(found[0].accepts(&shown("2 of 3 shares answer, so one more failure stops the key")));
    assert!(!found[0].accepts(&shown("1 of 3 shares answer")));
}

#[test]
fn the_webhook_must_send_one_start_in_time_and_one_end() {
    for (sent, expected) in [
        (&[(65, "warning"), (70, "alarm"), (92, "alarm_over")][..], None),
        (&[], Some("did not name fault 1")),
        (&[(86, "warning"), (92, "warning_over")], Some("did not name fault 1")),
        (&[(65, "warning"), (70, "warning_over")], Some("did not name fault 1")),
        (&[(65, "warning")], Some("no end")),
        (&[(65, "warning"), (70, "warning"), (92, "warning_over")], Some("a second start")),
        (&[(65, "warning"), (92, "warning_over"), (93, "warning_over")], Some("an end without a start")),
        (&[(35, "warning"), (92, "warning_over")], Some("a start without a fault")),
    ] {
        let (_, violations) = run("guard node 2", &(45..92), 3, Vec::new(), [Some(&messages(sent)), None]);
        assert_eq!(violations.len(), expected.iter().len(), "{sent:?}: {violations:?}");
        assert!(expected.is_none_or(|text| violations[0].contains(text)), "{sent:?}: {violations:?}");
    }
}

#[test]
fn one_outage_must_give_one_page_and_one_end() {
    for (sent, expected) in [
        (&[(60, "warning"), (70, "warning_over"), (70, "alarm"), (150, "alarm_over")][..], None),
        (&[], Some("paged no one")),
        (&[(60, "alarm")], Some("had no end")),
        (&[(60, "alarm"), (90, "alarm_over"), (95, "alarm"), (160, "alarm_over")], Some("may page 1 times")),
    ] {
        let (_, violations) = run("guard node 2", &(45..92), 3, Vec::new(), [None, Some(&messages(sent))]);
        assert_eq!(violations.len(), expected.iter().len(), "{sent:?}: {violations:?}");
        assert!(expected.is_none_or(|text| violations[0].contains(text)), "{sent:?}: {violations:?}");
    }
}

/// Each is about the dead guard node, and has a second and a kind.
fn messages(sent: &[(u64, &str)]) -> Vec<Message> {
    let problem = Shown { kind: "node_down".into(), about: "guard node 2".into(), text: "dead".into() };
    let message = |&(second, kind): &(u64, &str)| Message {
        at_ms: second * 1_000,
        kind: kind.into(),
        problem: problem.clone(),
    };
    sent.iter().map(message).collect()
}

#[test]
fn each_slow_part_of_the_fleet_must_be_named_if_it_loses_blocks() {
    let key = |name: &str, seconds| JudgedKey {
        name: name.into(),
        kind: KeyKind::Whole,
        block_time: Some(Duration::from_secs(seconds)),
        signers: vec![KeySigner { name: name.into(), process: name.into(), host: name.into() }],
    };
    let keys = [key("alpha", 1), key("beta", 6)];
    let faults = crate::scenario::preset("fleet").unwrap().scenario().random.unwrap().weighted;
    for (_, fault) in faults {
        let found = slow_in_fleet(&fault, "alpha, alpha-agent, beta, guard-2: slow", &keys);
        let abouts: Vec<_> = found.iter().map(|it| it.about.as_str()).collect();
        assert_eq!(abouts == ["signer alpha", "guard node 2"], fault.kind().starts_with("slow"), "{fault:?}");
    }
}
