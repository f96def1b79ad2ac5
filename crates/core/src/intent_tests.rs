//! Laws that the watermark of each protocol must keep, for all claims and messages in a small range.

use crate::cometbft::{
    self, ClaimedMessage, CometbftClaim, CometbftIntent, CometbftRecord, Content, Step, Timestamp,
};
use crate::ethereum::{ClaimedEpochs, EthereumClaim, EthereumIntent, EthereumRecord};
use crate::generic::{GenericClaim, GenericIntent, GenericRecord};
use crate::intent::Judgement;
use crate::invariant::tests::{holder, record};
use crate::rule_version::OldRules;
use crate::tezos::{self, Kind, LevelRound, TezosClaim, TezosIntent, TezosRecord};
use crate::{
    Claim, Digest, Epoch, Intent, KeyRecord, NodeName, Policy, Position, Protocol, Watermark, lease,
};
use std::vec;
use std::vec::Vec;

const PROTOCOLS: [Protocol; 4] = [Protocol::Cometbft, Protocol::Ethereum, Protocol::Tezos, Protocol::Generic];

fn empty(protocol: Protocol) -> Watermark {
    match protocol {
        Protocol::Cometbft => Watermark::Cometbft(CometbftRecord::new(0)),
        Protocol::Ethereum => Watermark::Ethereum(EthereumRecord::default()),
        Protocol::Tezos => Watermark::Tezos(TezosRecord::default()),
        Protocol::Generic => Watermark::Generic(GenericRecord::default()),
    }
}

fn intent(protocol: Protocol, level: u32, round: u32, kind: usize, payload: Digest) -> Intent {
    let height = level.into();
    match protocol {
        Protocol::Cometbft => {
            let step = [Step::Proposal, Step::Prevote, Step::Precommit][kind];
            let position = cometbft::Position { height, round, step };
            let timestamp = Timestamp { seconds: 1, nanos: 0 };
            let node = NodeName::parse("n1").unwrap();
            Intent::Cometbft(CometbftIntent { position, block: None, payload, timestamp, node })
        }
        Protocol::Ethereum if kind == 0 => {
            Intent::Ethereum(EthereumIntent::Block { slot: height, signing_root: payload })
        }
        Protocol::Ethereum => Intent::Ethereum(EthereumIntent::Attestation {
            source_epoch: round.into(),
            target_epoch: height,
            signing_root: payload,
        }),
        Protocol::Tezos => {
            let kind = [Kind::Block, Kind::Preattestation, Kind::Attestation][kind];
            Intent::Tezos(TezosIntent { position: tezos::Position { kind, level, round }, payload })
        }
        Protocol::Generic => {
            Intent::Generic(GenericIntent { position: [height, round.into(), kind as u64], payload })
        }
    }
}

fn intents(protocol: Protocol) -> Vec<Intent> {
    let mut intents = Vec::new();
    for (level, round) in [(1, 0), (1, 1), (2, 0), (2, 1)] {
        for kind in 0..3 {
            intents.extend([1, 2].map(|block| intent(protocol, level, round, kind, Digest([block; 32]))));
        }
    }
    intents
}

/// Each way to claim that this message may have been signed.
fn claims_of(intent: &Intent) -> Vec<Claim> {
    let payload = intent.payload();
    match intent.position() {
        Position::Cometbft(position) => {
            let content = intent.timestamp().map(|timestamp| Content { payload, timestamp });
            let claim = |content, pending| {
                let signed = Some(ClaimedMessage { position, content, pending, block: None });
                Claim::Cometbft(CometbftClaim { floor_height: 0, signed })
            };
            let floor = Claim::Cometbft(CometbftClaim::floor(position.height));
            vec![floor, claim(None, None), claim(content, None), claim(None, Some(payload))]
        }
        Position::EthereumBlock { slot } => {
            vec![Claim::Ethereum(EthereumClaim { slot: Some(slot), epochs: None })]
        }
        Position::EthereumAttestation { source_epoch, target_epoch } => {
            let epochs = Some(ClaimedEpochs { source_epoch, target_epoch });
            vec![Claim::Ethereum(EthereumClaim { slot: None, epochs })]
        }
        Position::Tezos(tezos::Position { kind, level, round }) => {
            let at = |of| (of == kind).then_some(LevelRound { level, round });
            let [block, preattestation, attestation] =
                [Kind::Block, Kind::Preattestation, Kind::Attestation].map(at);
            let floor = Claim::Tezos(TezosClaim { floor_level: Some(level), ..TezosClaim::default() });
            vec![floor, Claim::Tezos(TezosClaim { floor_level: None, block, preattestation, attestation })]
        }
        Position::Generic(position) => {
            let claim = |pending| {
                Claim::Generic(GenericClaim { floor_height: None, newest: Some(position), pending })
            };
            let floor =
                Claim::Generic(GenericClaim { floor_height: Some(position[0]), newest: None, pending: None });
            vec![floor, claim(None), claim(Some(payload))]
        }
    }
}

fn without_duplicates<T: PartialEq>(items: Vec<T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for item in items {
        if !distinct.contains(&item) {
            distinct.push(item);
        }
    }
    distinct
}

fn claims(protocol: Protocol) -> Vec<Claim> {
    without_duplicates(intents(protocol).iter().flat_map(claims_of).collect())
}

fn raised(mut watermark: Watermark, claim: &Claim) -> Watermark {
    watermark.raise(claim).unwrap();
    watermark
}

/// The results of at most one approval, and then at most one claim.
fn watermarks(protocol: Protocol) -> Vec<Watermark> {
    let mut all = vec![empty(protocol)];
    for intent in intents(protocol) {
        let mut approved = empty(protocol);
        approved.advance(&intent, Epoch(1)).unwrap();
        all.push(approved);
    }

    let claims = claims(protocol);
    for watermark in all.clone() {
        all.extend(claims.iter().map(|claim| raised(watermark.clone(), claim)));
    }
    without_duplicates(all)
}

fn judge(watermark: &Watermark, intent: &Intent) -> Option<Judgement> {
    watermark.judge(intent, Epoch(1), Policy::default(), OldRules::none()).ok()
}

/// S4 holds even for a caller that does not ask the rules first.
#[test]
fn a_watermark_advances_only_to_what_the_rules_call_new() {
    for protocol in PROTOCOLS {
        for before in watermarks(protocol) {
            for intent in intents(protocol) {
                let is_new = judge(&before, &intent) == Some(Judgement::Advance);
                let mut after = before.clone();
                assert_eq!(after.advance(&intent, Epoch(1)).is_ok(), is_new, "{before:?} {intent:?}");
                assert_eq!(after != before, is_new, "{before:?} {intent:?}");
            }
        }
    }
}

#[test]
fn two_claims_together_allow_exactly_what_both_allow() {
    for protocol in PROTOCOLS {
        let intents = intents(protocol);
        let claims = claims(protocol);
        for one in &claims {
            for other in &claims {
                let mut joined = one.clone();
                joined.join(other);
                let watermarks = [one, other, &joined].map(|claim| raised(empty(protocol), claim));

                for intent in &intents {
                    let [first, second, both] = watermarks.each_ref().map(|at| judge(at, intent).is_some());
                    assert_eq!(both, first && second, "{one:?} {other:?} {intent:?}");
                }
            }
        }
    }
}

#[test]
fn an_approval_repeats_after_an_import_only_if_the_claim_allows_it() {
    for protocol in PROTOCOLS {
        let claims = claims(protocol);
        for intent in intents(protocol) {
            let mut approved = empty(protocol);
            approved.advance(&intent, Epoch(1)).unwrap();
            for claim in &claims {
                let allows = |watermark| judge(&raised(watermark, claim), &intent).is_some();
                assert_eq!(allows(approved.clone()), allows(empty(protocol)), "{intent:?} {claim:?}");
            }
        }
    }
}

/// The kind of a position, its place among those of this kind, and its source epoch.
fn parts(position: Position) -> (u8, [u64; 3], u64) {
    match position {
        Position::Cometbft(at) => (0, [at.height, at.round.into(), at.step as u64], 0),
        Position::EthereumBlock { slot } => (0, [slot, 0, 0], 0),
        Position::EthereumAttestation { source_epoch, target_epoch } => {
            (1, [target_epoch, 0, 0], source_epoch)
        }
        Position::Tezos(at) => (at.kind as u8, [at.level.into(), at.round.into(), 0], 0),
        Position::Generic(at) => (0, at, 0),
    }
}

/// Whether the watermark has passed this mark, or is at its place without another payload.
fn keeps(watermark: &Watermark, (position, payload): (Position, Option<Digest>)) -> bool {
    let (kind, place, source) = parts(position);
    watermark.marks().any(|(new_position, new_payload)| {
        let (new_kind, new_place, new_source) = parts(new_position);
        let stays = new_place == place && (new_payload.is_none() || new_payload == payload);
        new_kind == kind && new_source >= source && (new_place > place || stays)
    })
}

/// A pending payload is signed with any timestamp, so an approved one must not become pending.
fn loses_timestamp(before: &Watermark, after: &Watermark) -> bool {
    let last = |watermark: &Watermark| watermark.cometbft()?.last;
    let Some((before, after)) = last(before).zip(last(after)) else { return false };
    before.position == after.position && before.content.is_some() && after.pending.is_some()
}

/// This comparison also decides which watermark the holder of a window may give back.
#[test]
fn a_watermark_is_at_least_another_only_if_it_keeps_the_floor_and_each_mark() {
    let all = PROTOCOLS.map(watermarks).concat();
    for before in &all {
        for after in &all {
            let expected = after.protocol() == before.protocol()
                && after.floor_height() >= before.floor_height()
                && before.marks().all(|mark| keeps(after, mark))
                && !loses_timestamp(before, after);
            assert_eq!(after.is_at_least(before), expected, "{before:?} {after:?}");
        }
    }
}

#[test]
fn a_holder_gives_back_only_marks_above_the_floor_and_inside_its_window() {
    for protocol in [Protocol::Cometbft, Protocol::Tezos, Protocol::Generic] {
        for levels in (1..=5).flat_map(|first| (first..=5).map(move |second| [first, second])) {
            let mut record = KeyRecord { watermark: empty(protocol), window_height: Some(4), ..record() };
            record.watermark.raise_floor(2);

            let mut given = empty(protocol);
            for (kind, level) in levels.into_iter().enumerate() {
                given.advance(&intent(protocol, level, 0, kind, Digest([1; 32])), Epoch(3)).unwrap();
            }
            given.raise_floor(2);

            let is_inside = given.marks().all(|(position, _)| (3..=4).contains(&position.height()));
            let released = lease::release(&mut record, &holder(1), Epoch(3), Some(&given), OldRules::none());
            assert_eq!(released.is_ok(), is_inside, "{given:?}");
        }
    }
}
