//! The clock moves through 400 days. Each end is announced in time, and nothing is announced without a reason.

use interlock_core::Reason;
use interlock_core::events::{DAY_MS, TrailHead, UsedCertificate};
use interlock_health::Severity::{Advice, Critical, Warning};
use interlock_health::{
    ForkReport, Problem, ProcessFacts, Severity, SpaceTrend, assess_signer, assess_upkeep, urgency,
};
use std::time::{Duration, Instant};

const DAY: i64 = 86_400;

/// Each new severity, with its day. `look` gets the seconds since the start.
fn announced(mut look: impl FnMut(i64) -> Option<Severity>) -> Vec<(i64, Severity)> {
    let mut found: Vec<_> =
        (0..400 * DAY).step_by(600).filter_map(|now| Some((now / DAY, look(now)?))).collect();
    found.dedup_by_key(|(_, severity)| *severity);
    found
}

fn worst(problems: impl IntoIterator<Item = Problem>) -> Option<Severity> {
    problems.into_iter().map(|problem| problem.severity).min()
}

#[test]
fn certificates_tokens_and_forks() {
    let of_life = |days| announced(|now| urgency(days * DAY - now, Some(days * DAY)));
    assert_eq!(of_life(365), [(335, Warning), (358, Critical)]);
    assert_eq!(of_life(24), [(18, Warning), (22, Critical)]);
    assert_eq!(announced(|now| urgency(30 * DAY - now % (20 * DAY), Some(30 * DAY))), [], "a tool renews it");

    let signer = |token_seconds, fork_seconds| {
        worst(assess_signer(&ProcessFacts {
            signer: "alpha".parse().unwrap(),
            mistakes: Vec::new(),
            load_error: None,
            certificate: None,
            token_seconds,
            token_lifetime_seconds: None,
            fork: ForkReport::default(),
            fork_seconds,
            witness_error: None,
            refused_recipient: None,
            has_wrong_settings: false,
            unreadable: None,
        }))
    };
    assert_eq!(
        announced(|now| signer(Some(100 * DAY - now), None)),
        [(70, Advice), (86, Warning), (93, Critical)]
    );
    assert_eq!(announced(|now| signer(None, Some(100 * DAY - now))), [(70, Advice), (93, Warning)]);
    for left in [0, -1, -400 * DAY] {
        assert_eq!(signer(None, Some(left)), Some(Warning), "the harm begins at the fork");
    }
}

#[test]
fn operators_and_backups() {
    let of = |trail: &TrailHead| announced(|now| worst(assess_upkeep(trail, now.unsigned_abs() * 1000)));
    let mut trail = TrailHead::default();
    let used = UsedCertificate { from: 0, until: 365 * DAY, serial: Reason::lossy("ab") };
    trail.certificates.insert(Reason::lossy("operator ops"), used.clone());
    assert_eq!(of(&trail), [(335, Advice), (358, Warning)]);
    trail.revoked.insert(used.serial);
    assert_eq!(of(&trail), []);

    trail.outline.began_ms = Some(0);
    assert_eq!(of(&trail), [(7, Advice)]);
    trail.backups_ms = (95..=100).map(|day| day * DAY_MS).collect();
    assert_eq!(of(&trail), [(102, Warning)]);
}

#[test]
fn a_disk_that_fills_but_not_one_large_file_or_a_trail_that_reaches_its_limit() {
    const GB: i64 = 1_000_000_000;
    let of = |free: fn(i64) -> i64| {
        let (mut trend, start) = (SpaceTrend::default(), Instant::now());
        announced(|now| {
            worst(trend.assess(
                1,
                free(now).max(0).unsigned_abs(),
                start + Duration::from_secs(now.unsigned_abs()),
            ))
        })
    };
    assert_eq!(of(|now| 30 * GB - now * GB / 10 / DAY), [(270, Warning), (293, Critical)]);
    assert_eq!(of(|now| 30 * GB - now * 2 - if now > 50 * DAY { 25 * GB } else { 0 }), []);
    assert_eq!(of(|now| 9 * GB - (now * GB / DAY).min(GB)), []);
}
