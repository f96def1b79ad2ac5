//! Restored records are quarantined and raised, and no watermark is lower than before.

use super::*;
use interlock_core::cometbft::{
    CometbftClaim, CometbftIntent, Position as CometbftPosition, Step, Timestamp,
};
use interlock_core::command::AddKey;
use interlock_core::{
    ChainIdentity, Claim, Digest, Epoch, Holder, Incarnation, Intent, KeyState, Policy, PublicKey, Rule,
};

pub(super) const OLD: ClusterId = ClusterId([1; 16]);
const NEW: ClusterId = ClusterId([2; 16]);

pub(super) fn add(name: &str, chain: ChainIdentity, claim: Claim, signers: &[&str]) -> Command {
    let signers = signers.iter().map(|name| name.parse().unwrap()).collect();
    let policy = Policy::default();
    let public_key = PublicKey::new(&[7; 32]).unwrap();
    AddKey {
        name: name.parse().unwrap(),
        chain,
        public_key,
        signers,
        claim,
        policy,
        removed_version: None,
        old_cluster: None,
    }
    .into_command(OLD)
}

pub(super) fn cometbft(name: &str, chain: &str) -> Command {
    let chain = ChainIdentity::Cometbft(chain.parse().unwrap());
    add(name, chain, Claim::Cometbft(CometbftClaim::floor(100)), &["alpha", "beta"])
}

pub(super) fn state(commands: &[Command]) -> State {
    let mut state = State::genesis(OLD);
    for (log_index, command) in (1..).zip(commands) {
        let verdict = state.apply(LogPosition { log_index, item: 0 }, command);
        assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
    }
    state
}

pub(super) fn holder() -> Holder {
    Holder { signer: "alpha".parse().unwrap(), incarnation: Incarnation([9; 16]) }
}

pub(super) fn prevote(height: u64, payload: u8) -> Intent {
    Intent::Cometbft(CometbftIntent {
        position: CometbftPosition { height, round: 0, step: Step::Prevote },
        block: Some(Digest([payload; 32])),
        payload: Digest([payload; 32]),
        timestamp: Timestamp { seconds: 1, nanos: 0 },
        node: "node".parse().unwrap(),
    })
}

fn approve(height: u64, payload: u8) -> Action {
    Action::Approve { holder: holder(), epoch: Epoch(1), intent: prevote(height, payload) }
}

/// The disaster that a restore must handle: the backup has height 101, and the key signed 106 afterwards.
#[test]
fn a_restored_record_refuses_what_was_signed_after_the_backup() {
    let add = cometbft("val", "chain");
    let key = add.key;
    let acquire = Action::Acquire { holder: holder(), expected_epoch: Epoch(0) };
    let command = |action| Command { cluster: OLD, key, action };
    let backup = state(&[add, command(acquire), command(approve(101, 1))]);

    // With the margin above the newest height, the floor is 124.
    let sources = [FloorSource::Head { chain_id: "chain".into(), height: 100 }];
    let reason: Reason = "restored".parse().unwrap();
    let mut restored = restored_record(&backup, NEW, &sources, "restored").unwrap();

    assert_eq!(restored.cluster(), NEW);
    let record = restored.key(key).unwrap();
    assert!(matches!(record.state, KeyState::Quarantined { .. }));
    assert_eq!((record.holder.clone(), record.reach_height()), (None, 124));

    let mut index = 10;
    let mut rule = |state: &mut State, action| {
        index += 1;
        state.apply(LogPosition { log_index: index, item: 0 }, &Command { cluster: NEW, key, action }).rule()
    };
    let before = restored.key(key).unwrap().epoch;
    let acquire = || Action::Acquire { holder: holder(), expected_epoch: before };
    assert_eq!(rule(&mut restored, acquire()), Rule::KeyActive);
    let expected_version = restored.key(key).unwrap().version;
    let lift = Action::LiftQuarantine {
        expected_version,
        attestation: reason,
        never_in_old_cluster: false,
        lost_signers: restored.key(key).unwrap().signers.to_vec(),
    };
    assert_eq!(rule(&mut restored, lift), Rule::KeyChanged);
    assert_eq!(rule(&mut restored, acquire()), Rule::LeaseGranted);
    let now = restored.key(key).unwrap().epoch;
    let other_block = |height| match approve(height, 2) {
        Action::Approve { holder, intent, .. } => Action::Approve { holder, epoch: now, intent },
        _ => unreachable!("it approves"),
    };
    assert_eq!(rule(&mut restored, other_block(106)), Rule::AboveFloor);
    assert_eq!(rule(&mut restored, other_block(124)), Rule::AboveFloor);
    assert_eq!(rule(&mut restored, other_block(125)), Rule::Advance);
}

/// A floor below the record changes nothing, and is not an error.
#[test]
fn a_low_claim_lowers_nothing() {
    let add = cometbft("val", "chain");
    let key = add.key;
    let before = state(&[add]);
    let claim = Claim::Cometbft(CometbftClaim::floor(3));
    let source = FloorSource::Claim { key: "val".parse().unwrap(), claim, origin: ClaimOrigin::ByHand };
    let restored = outlook(&before, &[source]).unwrap().after;
    assert_eq!(restored.key(key).unwrap().watermark, before.key(key).unwrap().watermark);
}

#[test]
fn a_signing_history_that_the_rules_refuse_stops_the_restore() {
    let chain = ChainIdentity::Ethereum { genesis_validators_root: Digest([5; 32]) };
    let claim = |epochs| Claim::Ethereum(interlock_core::ethereum::EthereumClaim { slot: None, epochs });
    let record = state(&[add("eth", chain, claim(None), &["alpha"])]);
    let source_after_target = interlock_core::ethereum::ClaimedEpochs { source_epoch: 9, target_epoch: 5 };
    let source = FloorSource::Claim {
        key: "eth".parse().unwrap(),
        claim: claim(Some(source_after_target)),
        origin: ClaimOrigin::ByHand,
    };
    let error = restored_record(&record, NEW, &[source], "lost").unwrap_err();
    assert!(matches!(error, RestoreError::Refused { .. }), "{error}");
}
