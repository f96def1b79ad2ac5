//! Each statement is checked against all other sources.

use super::tests::{OLD, add, cometbft, state};
use super::*;
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Position, Step};
use interlock_core::{ChainIdentity, Claim};

fn head(height: u64) -> FloorSource {
    FloorSource::Head { chain_id: "a".to_owned(), height }
}

fn by_hand(height: u64) -> FloorSource {
    let claim = Claim::Cometbft(CometbftClaim::floor(height));
    FloorSource::Claim { key: "val".parse().unwrap(), claim, origin: ClaimOrigin::ByHand }
}

fn needs_confirmation(state: &State, sources: &[FloorSource], seconds: u64) -> bool {
    let after = outlook(state, &[sources, &[FloorSource::Age { seconds }]].concat()).unwrap().after;
    after.keys().any(|(key, _)| after.book().unconfirmed_jump(key).is_some())
}

/// The watermark of alpha on chain `a`.
fn watermark(key: KeyId, floor_height: u64, signed: Option<u64>) -> FloorSource {
    let signed = signed.map(|height| ClaimedMessage::at(Position { height, round: 0, step: Step::Prevote }));
    let (claim, chain) = (
        Claim::Cometbft(CometbftClaim { floor_height, signed }),
        "a".parse().ok().map(ChainIdentity::Cometbft),
    );
    FloorSource::Watermark {
        key,
        claim,
        signer: "alpha".parse().ok(),
        file: "file".into(),
        chain,
        clusters: Vec::new(),
    }
}

#[test]
fn a_statement_below_any_signature_on_its_chain_covers_nothing() {
    let add = cometbft("val", "a");
    let (key, state) = (add.key, state(&[add]));
    let restore = |sources: [FloorSource; 2]| restored_record(&state, ClusterId([2; 16]), &sources, "lost");
    let signed = || watermark(key, 100, Some(500));
    let error = restore([signed(), head(110)]).unwrap_err().to_string();
    assert!(
        error.contains("key val signed at height 500, according to the local watermark of alpha"),
        "{error}"
    );
    restore([signed(), head(497)]).unwrap_err();
    restore([signed(), head(498)]).unwrap();
    restore([signed(), by_hand(499)]).unwrap_err();
    restore([signed(), by_hand(500)]).unwrap();
    // A key that the state does not have, and an open window, of which the file has only the end.
    restore([watermark(KeyId([9; 32]), 0, Some(500)), head(110)]).unwrap_err();
    restore([watermark(key, 508, None), head(110)]).unwrap_err();
    restore([watermark(key, 508, None), head(500)]).unwrap();
}

#[test]
fn a_stated_height_may_grow_with_the_age_of_the_state_and_with_other_sources() {
    let add = cometbft("val", "a");
    let (key, state) = (add.key, state(&[add]));
    let is_accepted =
        |sources: &[FloorSource], age_seconds| !needs_confirmation(&state, sources, age_seconds);
    assert!(is_accepted(&[by_hand(10_700)], 60) && !is_accepted(&[by_hand(10_701)], 60));
    assert!(is_accepted(&[head(900_000)], 90_000) && !is_accepted(&[head(900_000)], 60));
    assert!(is_accepted(&[head(900_000), watermark(key, 100, Some(899_000))], 0));
}

#[test]
fn a_key_with_an_identity_lease_needs_no_source_and_accepts_any_height() {
    let raise = |rules| Command {
        cluster: OLD,
        key: KeyId::of_cluster(OLD),
        action: Action::RaiseRules { expected_rules: rules - 1, rules },
    };
    let chain = ChainIdentity::Generic("a".parse().unwrap());
    let mut agent =
        add("agent", chain, Claim::Generic(interlock_core::generic::GenericClaim::default()), &["alpha"]);
    let Action::AddKey(key) = &mut agent.action else { panic!("{agent:?}") };
    key.policy.lease_ttl_ms = Some(5_000);
    let state = state(&[raise(2), raise(3), agent]);
    restored_record(&state, ClusterId([2; 16]), &[], "lost").unwrap();
    assert!(!needs_confirmation(&state, &[head(900_000)], 0));
}

/// Bug: such a key could be lifted, although it signs elsewhere.
#[test]
fn a_key_that_a_newer_export_shows_as_stopped_is_stopped_again() {
    let state = state(&[cometbft("val", "a")]);
    let restored = |exported, log_index| {
        let origin = ClaimOrigin::Export { cluster: state.cluster(), log_index, state: exported };
        let export = FloorSource::Claim {
            key: "val".parse().unwrap(),
            claim: Claim::Cometbft(CometbftClaim::floor(150)),
            origin,
        };
        let restored = restored_record(&state, ClusterId([2; 16]), &[export, head(200)], "lost").unwrap();
        restored.keys().map(|(_, record)| record.state.to_string()).collect::<String>()
    };
    assert_eq!(restored(StateName::Retired, 2), "retired (lost)");
    assert_eq!(restored(StateName::Frozen, 2), "quarantined (lost) and frozen (lost)");
    assert_eq!(restored(StateName::Frozen, 1), "quarantined (lost)");
}

#[test]
fn the_watermark_of_an_unknown_key_raises_it_when_it_is_added() {
    let cluster = interlock_core::ClusterId([2; 16]);
    let add = interlock_core::Command { cluster, ..cometbft("late", "a") };
    let mut restored =
        restored_record(&state(&[]), cluster, &[watermark(add.key, 500, None)], "lost").unwrap();
    restored.apply_batch(99, std::slice::from_ref(&add));
    assert_eq!(restored.key(add.key).unwrap().reach_height(), 500);
}
