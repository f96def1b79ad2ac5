//! Operators' changes: each real change ends an open window, and a command without effect does not.

use super::*;
use crate::cometbft::CometbftClaim;
use crate::intent::{Claim, Watermark};
use crate::invariant;
use crate::invariant::tests::{holder, identity_record, reason, record_with_window};
use crate::text::ChainId;
use std::vec;
use std::vec::Vec;

fn import(record: &mut KeyRecord, expected: u64, claim: &Claim, confirmed: bool) -> Result<Verdict, Denial> {
    super::import(record, expected, claim, confirmed, OldRules::none())
}

type Change = fn(&mut KeyRecord, u64) -> Result<Verdict, Denial>;

fn signer(name: &str) -> SignerId {
    SignerId::parse(name).unwrap()
}

fn floor(height: u64) -> Claim {
    Claim::Cometbft(CometbftClaim::floor(height))
}

/// Each command that can change an active record.
const CHANGES: [(&str, Change); 5] = [
    ("freeze", |record, version| freeze(record, version, &reason(), &None)),
    ("retire", |record, version| retire(record, version, &reason())),
    ("policy", |record, version| set_policy(record, version, Policy::default(), &reason(), OldRules::none())),
    ("signers", |record, version| set_signers(record, version, &[signer("alpha"), signer("beta")])),
    ("import", |record, version| import(record, version, &floor(107), false)),
];

#[test]
fn every_change_ends_an_open_window_with_its_heights_excluded() {
    for (name, change) in CHANGES {
        let before = record_with_window();
        let mut after = before.clone();
        assert_eq!(change(&mut after, before.version), Ok(Verdict::Changed { version: 8 }), "{name}");
        assert_eq!((&after.holder, after.window_height), (&None, None), "{name}");
        assert_eq!(after.watermark.floor_height(), Some(109), "{name}");
        assert_eq!(invariant::check(&before, &after), Ok(()), "{name}");
    }
}

#[test]
fn an_order_about_another_record_changes_nothing() {
    for (name, change) in CHANGES {
        for expected in [0, 6, 8, u64::MAX] {
            let mut record = record_with_window();
            let refused = Err(Denial::VersionMoved { current: 7, expected });
            assert_eq!(change(&mut record, expected), refused, "{name}");
            assert_eq!(record, record_with_window(), "{name}");
        }
    }
}

#[test]
fn a_second_copy_is_done_already_and_does_not_end_the_next_window() {
    for (name, change) in CHANGES {
        let mut record = record_with_window();
        change(&mut record, 7).unwrap();
        let changed = record.clone();
        let verdict = change(&mut record, 7);
        assert!(matches!(verdict, Ok(Verdict::AlreadyDone { version: 8, .. })), "{name}: {verdict:?}");
        assert_eq!(record, changed, "{name}");
    }
}

#[test]
fn a_retired_key_is_changed_by_nothing() {
    for (name, change) in CHANGES {
        let mut record = record_with_window();
        retire(&mut record, 7, &reason()).unwrap();
        let retired = record.clone();
        let verdict = change(&mut record, 8);
        let refused = matches!(verdict, Err(Denial::StateUnfit { .. }));
        assert!(refused || (name == "retire" && verdict.is_ok()), "{name}: {verdict:?}");
        assert_eq!(record, retired, "{name}");
    }
}

/// The version does not wrap after its highest value: otherwise, old versions would become valid again.
#[test]
fn the_version_never_wraps() {
    let mut record = KeyRecord { version: u64::MAX, ..record_with_window() };
    assert_eq!(freeze(&mut record, u64::MAX, &reason(), &None), Ok(Verdict::Changed { version: u64::MAX }));
}

/// The jump of an import is counted from the highest height that may have been signed. Here, this is the end of the
/// window.
#[test]
fn an_import_is_bounded_from_the_reach_of_the_key() {
    let policy = Policy { max_jump_heights: 10, ..Policy::default() };
    let record = KeyRecord { policy, ..record_with_window() };
    assert_eq!(import(&mut record.clone(), 7, &floor(119), false), Ok(Verdict::Changed { version: 8 }));
    let jump = Denial::Jump { settled_height: 109, asked_height: 120, max_jump_heights: 10 };
    assert_eq!(import(&mut record.clone(), 7, &floor(120), false), Err(jump));
    assert_eq!(import(&mut record.clone(), 7, &floor(120), true), Ok(Verdict::Changed { version: 8 }));
}

#[test]
fn signers_are_one_to_sixteen_and_none_twice() {
    let names: Vec<_> = (0..17).map(|number| signer(&std::format!("s{number}"))).collect();
    assert_eq!(check_signers(&names[..1]), Ok(()));
    assert_eq!(check_signers(&names[..16]), Ok(()));
    for (count, list) in [(0, vec![]), (17, names.clone()), (2, vec![signer("a"), signer("a")])] {
        assert_eq!(check_signers(&list), Err(Denial::UnsoundSigners { count }));
    }
}

#[test]
fn a_policy_can_be_kept_by_the_protocol() {
    let cometbft = ChainIdentity::Cometbft(ChainId::parse("demo-1").unwrap());
    let ethereum = ChainIdentity::Ethereum { genesis_validators_root: crate::Digest([0; 32]) };
    let policy =
        |window_heights, max_jump_heights| Policy { window_heights, max_jump_heights, ..Policy::default() };
    let table = [
        (&cometbft, policy(0, 1), true),
        (&cometbft, policy(8, 8), true),
        (&cometbft, policy(8, 7), false),
        (&cometbft, policy(9, 9), false),
        (&cometbft, policy(0, 0), false),
        (&ethereum, policy(0, 64), true),
        (&ethereum, policy(0, 63), false),
        (&ethereum, policy(1, 64), false),
    ];
    for (chain, policy, sound) in table {
        assert_eq!(check_policy(chain, policy, OldRules::none()).is_ok(), sound, "{chain} {policy:?}");
    }
}

#[test]
fn an_identity_lease_is_bounded_and_for_generic_keys() {
    let generic = ChainIdentity::Generic(ChainId::parse("sol").unwrap());
    let tezos = ChainIdentity::Tezos(ChainId::parse("NetX").unwrap());
    let of = |ms| Policy { lease_ttl_ms: Some(ms), ..Policy::default() };
    let table = [
        (&generic, of(1_000), true),
        (&generic, of(600_000), true),
        (&generic, of(999), false),
        (&generic, of(600_001), false),
        (&generic, Policy { window_heights: 1, ..of(1_000) }, false),
        (&tezos, of(1_000), false),
    ];
    for (chain, policy, sound) in table {
        assert_eq!(check_policy(chain, policy, OldRules::none()).is_ok(), sound, "{chain} {policy:?}");
    }
}

#[test]
fn all_keys_but_those_of_cometbft_are_shared_and_without_any_lease() {
    let generic = ChainIdentity::Generic(ChainId::parse("oracle").unwrap());
    let ethereum = ChainIdentity::Ethereum { genesis_validators_root: crate::Digest([0; 32]) };
    let tezos = ChainIdentity::Tezos(ChainId::parse("NetX").unwrap());
    let cometbft = ChainIdentity::Cometbft(ChainId::parse("demo-1").unwrap());
    let shared = Policy { shared: true, ..Policy::default() };
    let table = [
        (&generic, shared, true),
        (&ethereum, shared, true),
        (&tezos, shared, true),
        (&cometbft, shared, false),
        (&generic, Policy { window_heights: 1, ..shared }, false),
        (&generic, Policy { lease_ttl_ms: Some(8_000), ..shared }, false),
    ];
    for (chain, policy, sound) in table {
        assert_eq!(check_policy(chain, policy, OldRules::none()).is_ok(), sound, "{chain} {policy:?}");
    }
}

/// A key that was off for a weekend needs no import.
#[test]
fn ethereum_and_tezos_keys_may_be_off_for_a_month() {
    const SLOTS_PER_DAY: u64 = 24 * 3600 / 12;
    let jump = |protocol| Policy::of(protocol).max_jump_heights;
    assert!(jump(crate::Protocol::Ethereum) > 30 * SLOTS_PER_DAY);
    assert!(jump(crate::Protocol::Tezos) > 30 * 24 * 3600 / 6);
    assert_eq!(jump(crate::Protocol::Cometbft), Policy::default().max_jump_heights);
}

#[test]
fn nothing_is_changed_under_the_holder_of_an_identity_lease() {
    let before = identity_record();
    let held = || Err(Denial::IdentityHeld { holder: holder(1), epoch: before.epoch });
    for lease_ttl_ms in [None, Some(9_000)] {
        let mut record = before.clone();
        let policy = Policy { lease_ttl_ms, ..before.policy };
        assert_eq!(set_policy(&mut record, 7, policy, &reason(), OldRules::none()), held());
        record.holder = None;
        assert!(set_policy(&mut record, 7, policy, &reason(), OldRules::none()).is_ok());
    }
    let others = [signer("beta"), signer("gamma")];
    assert_eq!(set_signers(&mut before.clone(), 7, &others), held());
    let mut more = before.clone();
    assert!(set_signers(&mut more, 7, &[signer("beta"), signer("alpha")]).is_ok());
    assert_eq!(more.holder, before.holder);
}

/// A pause also works for a stopped key, because automation is a setting, not a state.
#[test]
fn a_pause_leaves_the_window_and_a_second_copy_changes_nothing() {
    let mut record = KeyRecord { state: KeyState::Frozen { reason: reason() }, ..record_with_window() };
    let before = record.clone();
    let paused = set_automation(&mut record, 7, Some(&reason()));
    assert_eq!(paused, Ok(Verdict::Changed { version: 8 }));
    assert_eq!((&record.holder, record.window_height), (&before.holder, before.window_height));
    assert_eq!(invariant::check(&before, &record), Ok(()));
    let again = set_automation(&mut record, 7, Some(&reason()));
    assert!(matches!(again, Ok(Verdict::AlreadyDone { version: 8, .. })), "{again:?}");
    assert_eq!(set_automation(&mut record, 7, None), Err(Denial::VersionMoved { current: 8, expected: 7 }));
    assert_eq!(set_automation(&mut record, 8, None), Ok(Verdict::Changed { version: 9 }));
    assert_eq!(KeyRecord { version: 7, ..record }, before);
}

/// A claim below the record changes nothing, so the window stays open.
#[test]
fn a_claim_that_is_covered_leaves_the_window() {
    let mut record = record_with_window();
    assert!(matches!(import(&mut record, 0, &floor(100), false), Ok(Verdict::AlreadyDone { .. })));
    assert_eq!(record, record_with_window());
    assert!(matches!(record.watermark, Watermark::Cometbft(_)));
}

#[test]
fn no_claim_reaches_a_height_that_no_chain_has() {
    let last = i64::MAX.unsigned_abs();
    let mut record = record_with_window();
    assert_eq!(import(&mut record.clone(), 7, &floor(last), true), Ok(Verdict::Changed { version: 8 }));
    let too_high = Denial::ClaimTooHigh { height: last + 1, height_max: last };
    assert_eq!(import(&mut record, 7, &floor(last + 1), true), Err(too_high));
    assert_eq!(record, record_with_window());
}

#[test]
fn a_skip_applies_only_to_the_present_start() {
    let mut record = record_with_window();
    record.is_starting = false;
    assert!(matches!(skip_wait(&mut record, 7), Ok(Verdict::AlreadyDone { version: 7, .. })));

    record.is_starting = true;
    assert_eq!(skip_wait(&mut record, 6), Err(Denial::VersionMoved { current: 7, expected: 6 }));
    assert!(!record.skips_wait());
    assert_eq!(skip_wait(&mut record, 7), Ok(Verdict::Changed { version: 8 }));
    assert!(record.skips_wait());
    assert!(matches!(skip_wait(&mut record, 7), Ok(Verdict::AlreadyDone { version: 8, .. })));

    freeze(&mut record, 8, &"moved".parse().unwrap(), &None).unwrap();
    assert!(matches!(skip_wait(&mut record, 9), Err(Denial::StateUnfit { .. })));
    unfreeze(&mut record, 9).unwrap();
    assert!(!record.skips_wait());
}

#[test]
fn a_key_passes_to_another_team_and_back_and_keeps_its_lease() {
    let before = record_with_window();
    let (mut record, other) = (before.clone(), "other-team".parse().unwrap());
    assert_eq!(record.name_for_teams(), before.name.as_str());
    assert_eq!(set_team(&mut record, 6, &other), Err(Denial::VersionMoved { current: 7, expected: 6 }));

    assert_eq!(set_team(&mut record, 7, &other), Ok(Verdict::Changed { version: 8 }));
    assert_eq!(record.name_for_teams(), "other-team");
    assert!(matches!(set_team(&mut record, 7, &other), Ok(Verdict::AlreadyDone { version: 8, .. })));

    assert_eq!(set_team(&mut record, 8, &before.name), Ok(Verdict::Changed { version: 9 }));
    assert_eq!(record, KeyRecord { version: 9, ..before });
}

#[test]
fn only_the_first_rule_version_refuses_a_window() {
    let policy = |window_heights| Policy { window_heights, ..Policy::default() };
    let first = OldRules { lacks_windows: true, ..OldRules::none() };
    assert_eq!(check_windows_known(policy(0), first), Ok(()));
    assert_eq!(check_windows_known(policy(1), first), Err(Denial::RulesTooOld { current: 1, needed: 2 }));
    assert_eq!(check_windows_known(policy(1), OldRules::none()), Ok(()));
}
