//! Invented outcomes of runs: good, bad, hostile and empty.

// The example shows fewer of them than the tests.
#![allow(dead_code)]

use interlock_chaos::{
    Duties, FaultRecord, Gap, HealthRecord, KeyOutcome, LeaderSpan, LeaseSpan, NotPossible, Outcome,
    ProcessEnd, Promise, RoundTrip, SignaturePoint, Totals, Verdict, Violation, WorldSize,
};

const END_MS: u64 = 90_000;

/// A number that looks random, but is the same every time.
fn scatter(seed: u64, bound: u64) -> u64 {
    let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (mixed >> 20) % bound
}

fn key(number: u64) -> KeyOutcome {
    let name = format!("validator-{number}");
    let handovers = [(0, "alpha"), (21_400 + number * 300, "beta"), (48_900, "alpha"), (49_600, "beta")];
    let ends = handovers.iter().skip(1).map(|(at, _)| *at).chain([END_MS]);
    let leases: Vec<LeaseSpan> = handovers
        .iter()
        .zip(ends)
        .enumerate()
        .map(|(index, ((from_ms, signer), to_ms))| LeaseSpan {
            signer: (*signer).to_owned(),
            holder: format!("{signer}/{index:032x}"),
            number: index as u64 + 1,
            from_ms: *from_ms,
            to_ms,
        })
        .collect();
    let gaps = vec![Gap { from_ms: 20_000, to_ms: 21_700 }, Gap { from_ms: 48_000, to_ms: 50_100 }];
    let in_gap = |at: u64| gaps.iter().any(|gap| (gap.from_ms + 1..gap.to_ms).contains(&at));
    let times: Vec<u64> = (0..1_200)
        .map(|step| step * 75 + scatter(step + number * 7_000, 60))
        .filter(|at| *at < END_MS && !in_gap(*at))
        .collect();
    let signer_at = |at: u64| leases.iter().find(|lease| at < lease.to_ms).map(|lease| lease.signer.clone());
    let point = |(index, at): (usize, &u64)| SignaturePoint {
        at_ms: *at,
        signer: signer_at(*at).unwrap_or_default(),
        height: index as i64 / 3 + 1,
        round: 0,
        step: ["proposal", "prevote", "precommit"][index % 3].to_owned(),
    };
    let latency = |at: &u64| {
        let base = 3_000 + scatter(*at, 2_500);
        if scatter(*at + 1, 40) == 0 { base * (2 + scatter(*at + 2, 60)) } else { base }
    };
    KeyOutcome {
        name,
        public_key: "qv1Q7mXK9mVhm5QxW2S3bM4l8l2P0Xn8Zk3v4bR0d1c=".to_owned(),
        signatures: times.iter().enumerate().map(point).collect(),
        latencies_us: times.iter().map(latency).collect(),
        leases,
        gaps,
        refused: 312,
        refusals: vec![("R10 NoRegression".to_owned(), 207), ("R11 NoConflict".to_owned(), 88)],
        unanswered: 9,
        failovers: 3,
        recovered_after_ms: Some(480 + number * 40),
        duties: None,
    }
}

/// A key that several signers use at the same time.
pub(crate) fn ethereum_key() -> KeyOutcome {
    let duties = Some(Duties { due: 600, missed: 7 });
    KeyOutcome { name: "eth-95a2".to_owned(), leases: Vec::new(), failovers: 0, duties, ..key(3) }
}

fn fault(number: u32, kind: &str, what: &str, from_ms: u64, lasts_ms: u64) -> FaultRecord {
    FaultRecord {
        number,
        kind: kind.to_owned(),
        what: what.to_owned(),
        planned_ms: from_ms,
        from_ms: Some(from_ms),
        to_ms: Some(from_ms + lasts_ms),
        remark: None,
        failed: false,
    }
}

pub(crate) fn good() -> Outcome {
    let mut faults = vec![
        fault(1, "kill", "kill -9 of node 2, started again 4 s later", 6_000, 4_000),
        fault(2, "partition", "node 1 and signer alpha cut off from all others", 9_000, 6_500),
        fault(3, "kill", "kill -9 of signer alpha", 20_000, 2_500),
        fault(4, "slow-disk", "each sync of node 3 takes 40 ms", 26_000, 14_000),
        fault(5, "loss", "8 % of all packets between regions a and b are lost", 31_000, 9_000),
        fault(6, "pause", "SIGSTOP of signer beta for 3 s", 48_000, 3_000),
        fault(7, "operator-failover", "validator-1 to alpha and validator-1 to beta, at once", 48_700, 200),
        fault(8, "partition", "halves: nodes 1, 2 against node 3", 55_000, 12_000),
    ];
    faults.push(FaultRecord {
        from_ms: None,
        to_ms: None,
        remark: Some("node 3 was down already".to_owned()),
        ..fault(9, "kill", "kill -9 of node 3", 61_000, 0)
    });
    let keys = vec![key(1), key(2)];
    Outcome {
        scenario: "everything".to_owned(),
        about: "Every fault that this machine can have, at random".to_owned(),
        seed: 20_261_124,
        program: "interlock 0.1.0".to_owned(),
        own_program: None,
        began_unix_ms: 1_795_524_054_000,
        duration_ms: 75_000,
        healed_ms: 76_200,
        ended_ms: END_MS,
        world: WorldSize { nodes: 5, signers: 4, keys: keys.len() },
        rtt: RoundTrip { asked_ms: 20.0, measured_ms: Some(20.31) },
        totals: Totals {
            tapped: 2_360,
            signatures: keys.iter().map(|key| key.signatures.len() as u64).sum(),
            refusals: 624,
            failovers: 6,
            audit_records: 14_000,
            faults: vec![("kill".to_owned(), 2), ("partition".to_owned(), 2)],
        },
        faults,
        health: vec![HealthRecord {
            fault: 1,
            reported_after_ms: Some(5_200),
            text: Some("guard node 1: it does not answer".to_owned()),
            well_after_ms: Some(900),
        }],
        not_possible: vec![NotPossible {
            kind: "clock".to_owned(),
            reason: "the wall clock belongs to the whole machine; nothing but a virtual machine of its own has one".to_owned(),
        }],
        unexpected_ends: Vec::new(),
        leaders: vec![
            LeaderSpan { node: 1, from_ms: 0, to_ms: 9_400 },
            LeaderSpan { node: 3, from_ms: 9_700, to_ms: 55_300 },
            LeaderSpan { node: 2, from_ms: 55_900, to_ms: END_MS },
        ],
        keys,
        violations: Vec::new(),
        verdict: Verdict::Good,
        history: "chaos-report/history.jsonl".into(),
        kept: None,
    }
}

/// A run in which everything went wrong.
pub(crate) fn bad() -> Outcome {
    let mut outcome = good();
    let mut add = |promise, key: Option<&str>, text: &str| {
        outcome.violations.push(Violation { promise, key: key.map(str::to_owned), text: text.to_owned() });
    };
    add(
        Promise::Safety,
        Some("validator-1"),
        "double sign, key 5c1f, height 812 round 0 prevote: two payloads were signed here\n  line 40211 (tap of alpha, at \
         1795524074213000000 ns): alpha signed height 812 round 0 prevote, payload 8a01\n  line 40377 (tap of beta, at \
         1795524075020000000 ns): beta signed height 812 round 0 prevote, payload 77c4",
    );
    add(Promise::Liveness, Some("validator-2"), "no validator got a signature within 20000 ms of healing");
    add(Promise::Evidence, None, "fault 4 (each sync of node 3 takes 40 ms): could not be mended");
    outcome.keys[1].recovered_after_ms = None;
    outcome.unexpected_ends.push(ProcessEnd {
        process: "node 3".to_owned(),
        at_ms: 40_100,
        code: Some(74),
        log: "ERROR the disk failed: input/output error\nstopping".to_owned(),
    });
    outcome.verdict = Verdict::Unsafe;
    outcome.kept = Some("chaos-report/world".into());
    outcome
}

const HOSTILE: &str =
    "</title><script src=\"http://evil.example/x.js\">alert('1')</script>&\u{1b}[31m\u{202e}]]>\"";

/// Every text is hostile.
pub(crate) fn hostile() -> Outcome {
    let mut outcome = bad();
    let text = || HOSTILE.to_owned();
    outcome.scenario = text();
    outcome.about = text();
    outcome.program = text();
    outcome.history = HOSTILE.into();
    outcome.kept = Some(HOSTILE.into());
    for fault in &mut outcome.faults {
        (fault.kind, fault.what, fault.remark) = (text(), text(), Some(text()));
    }
    for key in &mut outcome.keys {
        (key.name, key.public_key) = (text(), text());
        key.refusals = vec![(text(), 1)];
        key.leases.iter_mut().for_each(|lease| (lease.signer, lease.holder) = (text(), text()));
        key.signatures.iter_mut().for_each(|point| (point.signer, point.step) = (text(), text()));
    }
    for violation in &mut outcome.violations {
        (violation.key, violation.text) = (Some(text()), text());
    }
    for end in &mut outcome.unexpected_ends {
        (end.process, end.log) = (text(), text());
    }
    for kind in &mut outcome.not_possible {
        (kind.kind, kind.reason) = (text(), text());
    }
    outcome
}

/// A run in which nothing happened.
pub(crate) fn empty() -> Outcome {
    let mut outcome = good();
    outcome.faults.clear();
    outcome.leaders.clear();
    outcome.not_possible.clear();
    outcome.keys.clear();
    outcome.totals = Totals::default();
    (outcome.duration_ms, outcome.healed_ms, outcome.ended_ms) = (0, 0, 0);
    outcome.rtt.measured_ms = None;
    outcome
}
