//! Each key needs a source that shows how far it signed until the loss. No source lowers a watermark.

use super::super::tests::{add, cometbft, state};
use super::super::{RestoreError, restored_record};
use super::*;
use interlock_core::cometbft::{
    ClaimedMessage, CometbftIntent, Position as CometbftPosition, Step, Timestamp,
};
use interlock_core::{Action, Command, Epoch, Holder, Incarnation, Intent, StateName, Watermark};

const ROOT: Digest = Digest([4; 32]);

/// Returns the floors of the restored record, in the order of key IDs. If a key is not covered: its name and the
/// reasons.
fn restored(state: &State, sources: &[FloorSource]) -> Result<Vec<u64>, (String, Vec<Doubt>)> {
    match restored_record(state, ClusterId([2; 16]), sources, "lost") {
        Ok(after) => Ok(after.keys().map(|(_, record)| record.reach_height()).collect()),
        Err(RestoreError::Floors(FloorError::Uncovered { name, doubts })) => Err((name.to_string(), doubts)),
        Err(other) => panic!("{other}"),
    }
}

fn doubts(state: &State, sources: &[FloorSource]) -> Vec<Doubt> {
    restored(state, sources).unwrap_err().1
}

fn watermark(command: &Command, file: &str) -> FloorSource {
    let position = CometbftPosition { height: 120, round: 0, step: Step::Prevote };
    let signed = Some(ClaimedMessage { position, content: None, block: None, pending: None });
    let claim = Claim::Cometbft(CometbftClaim { floor_height: 100, signed });
    FloorSource::Watermark {
        key: command.key,
        claim,
        signer: None,
        file: file.into(),
        chain: None,
        clusters: Vec::new(),
    }
}

fn watermark_of(command: &Command, signer: &str, file: &str) -> FloorSource {
    let FloorSource::Watermark { key, claim, file, .. } = watermark(command, file) else { unreachable!() };
    FloorSource::Watermark {
        key,
        claim,
        signer: Some(signer.parse().unwrap()),
        file,
        chain: None,
        clusters: Vec::new(),
    }
}

fn head(chain: &str, height: u64) -> FloorSource {
    FloorSource::Head { chain_id: chain.into(), height }
}

fn line(height: u64, origin: ClaimOrigin) -> FloorSource {
    FloorSource::Claim {
        key: "val".parse().unwrap(),
        claim: Claim::Cometbft(CometbftClaim::floor(height)),
        origin,
    }
}

fn export(state: StateName) -> ClaimOrigin {
    ClaimOrigin::Export { cluster: ClusterId([1; 16]), log_index: 77, state }
}

/// Bug: a second copy of one signer's file counted as the watermark of the other signer.
#[test]
fn a_copy_of_one_watermark_does_not_speak_for_another_signer() {
    let add = cometbft("val", "a");
    let state = state(std::slice::from_ref(&add));
    let counted = |other: &str| {
        let given = [watermark_of(&add, "alpha", "one"), watermark_of(&add, other, "two")];
        match restored(&state, &given) {
            Ok(_) => 2,
            Err((_, doubts)) => match doubts[0] {
                Doubt::SignersMissing { found, signers: 2 } => found,
                ref other => panic!("{other}"),
            },
        }
    };
    assert_eq!((counted("beta"), counted("alpha"), counted("stranger")), (2, 1, 1));
}

/// Bug: an older copy of the same file, without the signer's name, counted as the watermark of the other signer.
#[test]
fn a_file_without_a_name_does_not_speak_beside_one_that_has_one() {
    let add = cometbft("val", "a");
    let state = state(std::slice::from_ref(&add));
    let given = [watermark_of(&add, "alpha", "one"), watermark(&add, "older")];
    assert_eq!(doubts(&state, &given)[0], Doubt::SignersMissing { found: 1, signers: 2 });
    let floors = floors(&state, &given).unwrap();
    assert_eq!(floors[0].silent_signers, ["beta".parse().unwrap()]);
}

#[test]
fn nothing_is_restored_before_each_key_is_covered() {
    let state = state(&[cometbft("one", "a"), cometbft("two", "b")]);
    assert!(["one", "two"].contains(&&*restored(&state, &[]).unwrap_err().0));
    assert_eq!(restored(&state, &[head("a", 500)]), Err(("two".into(), Vec::new())));
    assert_eq!(
        restored(&state, &[head("a", 500), head("b", 600)]).map(|heights| heights.iter().sum()),
        Ok(1148)
    );
    assert_eq!(floors(&state, &[head("c", 500)]), Err(FloorError::UnknownChain("c".into())));
}

/// The other signer may have signed more than the one whose watermark was given.
#[test]
fn watermarks_count_only_when_every_signer_gave_one() {
    let add = cometbft("val", "a");
    let state = state(std::slice::from_ref(&add));
    let one = doubts(&state, &[watermark(&add, "alpha")]);
    assert_eq!(one, [Doubt::SignersMissing { found: 1, signers: 2 }]);
    let twice = restored(&state, &[watermark(&add, "alpha"), watermark(&add, "alpha")]);
    assert!(twice.is_err(), "one file twice is one signer");
    assert_eq!(restored(&state, &[watermark(&add, "alpha"), watermark(&add, "beta")]), Ok(vec![120]));
    assert_eq!(
        restored(&state, &[watermark(&add, "alpha"), head("a", 119)]),
        Ok(vec![143]),
        "the highest counts"
    );
}

#[test]
fn a_retired_key_needs_no_source() {
    let add = cometbft("val", "a");
    let retire = Action::Retire { expected_version: 1, reason: "old".parse().unwrap() };
    let state = state(&[add.clone(), Command { action: retire, ..add }]);
    assert_eq!(restored(&state, &[]), Ok(vec![100]));
    assert_eq!(restored(&state, &[head("a", 500)]), Ok(vec![100]));
}

/// Bug: any line of a claims file covered its key. Even the export of a key that signed afterwards did.
#[test]
fn a_signing_history_covers_only_the_time_that_it_knows() {
    let state = state(&[cometbft("val", "a")]);
    let doubt =
        |height, origin| restored(&state, &[line(height, origin)]).map_err(|(_, doubts)| doubts[0].clone());
    assert_eq!(doubt(500, ClaimOrigin::Unknown), Err(Doubt::Undated));
    for goes_on in [StateName::Active, StateName::Frozen, StateName::Quarantined] {
        let expected = Doubt::MayHaveGoneOn { log_index: 77, state: goes_on };
        assert_eq!(doubt(500, export(goes_on)), Err(expected));
    }
    assert_eq!(doubt(500, export(StateName::Retired)), Ok(vec![500]));
    let other = ClusterId([9; 16]);
    let foreign = ClaimOrigin::Export { cluster: other, log_index: 77, state: StateName::Retired };
    assert_eq!(doubt(500, foreign), Err(Doubt::OtherCluster(other)));
    assert_eq!(doubt(101, ClaimOrigin::ByHand), Ok(vec![101]));
    for low in [7, 100] {
        assert_eq!(doubt(low, ClaimOrigin::ByHand), Err(Doubt::RaisesNothing));
    }
    // A source that does not cover a key still raises its floor.
    assert_eq!(restored(&state, &[line(500, ClaimOrigin::Unknown), head("a", 90)]), Ok(vec![500]));
}

/// Otherwise, the key could attest again what it attested before the loss.
#[test]
fn a_position_by_hand_must_not_be_partly_below_the_record() {
    let claim = |slot, source_epoch, target_epoch| {
        let epochs = Some(ClaimedEpochs { source_epoch, target_epoch });
        Claim::Ethereum(EthereumClaim { slot: Some(slot), epochs })
    };
    let ethereum = ChainIdentity::Ethereum { genesis_validators_root: ROOT };
    let state = state(&[add("eth", ethereum, claim(320, 9, 10), &["alpha"])]);
    let by_hand =
        |claim| [FloorSource::Claim { key: "eth".parse().unwrap(), claim, origin: ClaimOrigin::ByHand }];
    assert_eq!(doubts(&state, &by_hand(claim(640, 8, 9))), [Doubt::RaisesNothing]);
    assert!(restored(&state, &by_hand(claim(640, 19, 20))).is_ok());
}

#[test]
fn a_position_below_the_record_is_not_that_of_the_chain() {
    let state = state(&[cometbft("val", "a")]);
    // With the margin of 24 heights, 76 reaches the record exactly.
    assert_eq!(doubts(&state, &[head("a", 75)]), [Doubt::ChainBelow]);
    assert_eq!(restored(&state, &[head("a", 76)]), Ok(vec![100]));
}

fn holder() -> Holder {
    Holder { signer: "alpha".parse().unwrap(), incarnation: Incarnation([9; 16]) }
}

/// Bug: files that were copied before the backup counted as the final watermarks of the signers.
#[test]
fn watermarks_that_are_older_than_the_record_cover_nothing() {
    let add = cometbft("val", "a");
    let command = |action| Command { action, ..add.clone() };
    let approve = |height| {
        let position = CometbftPosition { height, round: 0, step: Step::Prevote };
        let (block, payload) = (Some(Digest([1; 32])), Digest([1; 32]));
        let timestamp = Timestamp { seconds: 1, nanos: 0 };
        let intent = CometbftIntent { position, block, payload, timestamp, node: "node".parse().unwrap() };
        command(Action::Approve { holder: holder(), epoch: Epoch(1), intent: Intent::Cometbft(intent) })
    };
    let acquire = command(Action::Acquire { holder: holder(), expected_epoch: Epoch(0) });
    let given = [watermark_of(&add, "alpha", "one"), watermark_of(&add, "beta", "two")];
    let reached = |height| state(&[add.clone(), acquire.clone(), approve(height)]);
    // This is possible: the power can fail before the signer has written the newest request.
    assert_eq!(restored(&reached(121), &given), Ok(vec![121]));
    assert_eq!(doubts(&reached(122), &given)[0], Doubt::OldWatermarks);
}

/// Bug: every network was assumed to have 32 slots in an epoch. On Gnosis, a correct epoch led to a second vote, and
/// blocks were refused for years.
#[test]
fn an_epoch_excludes_what_its_network_can_have_signed_until_now() {
    for slots_per_epoch in [8, 16, 32] {
        let (now, chain) = (1_700_000, ChainIdentity::Ethereum { genesis_validators_root: ROOT });
        let epochs = Some(ClaimedEpochs { source_epoch: now - 1_081, target_epoch: now - 1_080 });
        let slot = Some((now - 1_080) * slots_per_epoch);
        let add = add("eth", chain, Claim::Ethereum(EthereumClaim { slot, epochs }), &["alpha"]);
        let state = state(std::slice::from_ref(&add));
        let epoch = |epoch| FloorSource::Epoch {
            genesis_validators_root: ROOT,
            epoch,
            slots_per_epoch,
            is_typed: true,
        };
        let after = restored_record(&state, ClusterId([2; 16]), &[epoch(now)], "lost").unwrap();
        let record = after.key(add.key).unwrap();
        let Watermark::Ethereum(known) = &record.watermark else { panic!("{record:?}") };
        // This includes the present epoch and the next one.
        let expected = EthereumClaim {
            slot: Some((now + 2) * slots_per_epoch - 1),
            epochs: Some(ClaimedEpochs { source_epoch: now, target_epoch: now + 1 }),
        };
        assert_eq!(known.claim(), expected);
        assert_eq!(doubts(&state, &[epoch(now - 1_082)]), [Doubt::ChainBelow]);
    }
}

#[test]
fn sources_that_do_not_fit_are_named() {
    let state = state(&[cometbft("val", "a")]);
    let claim = |name: &str, claim| FloorSource::Claim {
        key: name.parse().unwrap(),
        claim,
        origin: ClaimOrigin::ByHand,
    };
    let ethereum = Claim::Ethereum(EthereumClaim::default());
    let other = floors(&state, &[claim("val", ethereum)]).unwrap_err();
    assert!(matches!(other, FloorError::OtherProtocol { protocol: Protocol::Cometbft, .. }), "{other}");
    let floor = Claim::Cometbft(CometbftClaim::floor(1));
    assert_eq!(floors(&state, &[claim("vla", floor)]), Err(FloorError::UnknownKey("vla".into())));
    assert!(matches!(floors(&state, &[head("a", u64::MAX)]), Err(FloorError::TooHigh { .. })));
    let epoch =
        FloorSource::Epoch { genesis_validators_root: ROOT, epoch: 1, slots_per_epoch: 32, is_typed: true };
    assert_eq!(floors(&state, &[epoch]), Err(FloorError::UnknownChain(ROOT.to_string())));
}
