//! Floors for each protocol, and for states with several keys and signers.

use super::tests::{add, cometbft, holder, prevote, state};
use super::*;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim, EthereumIntent};
use interlock_core::generic::GenericClaim;
use interlock_core::tezos::{Kind, Position as TezosPosition, TezosClaim, TezosIntent};
use interlock_core::{ChainIdentity, Claim, Digest, Epoch, Holder, Intent, KeyState, Protocol, StateName};

const NEW: ClusterId = ClusterId([2; 16]);

fn acquire(holder: &Holder) -> Action {
    Action::Acquire { holder: holder.clone(), expected_epoch: Epoch(0) }
}

fn floor(height: u64) -> Claim {
    Claim::Cometbft(CometbftClaim::floor(height))
}

fn duties(slot: Option<u64>, epochs: Option<(u64, u64)>) -> Claim {
    let epochs = epochs.map(|(source_epoch, target_epoch)| ClaimedEpochs { source_epoch, target_epoch });
    Claim::Ethereum(EthereumClaim { slot, epochs })
}

fn level(level: u32) -> Claim {
    Claim::Tezos(TezosClaim { floor_level: Some(level), ..TezosClaim::default() })
}

fn newest(position: [u64; 3]) -> Claim {
    Claim::Generic(GenericClaim { floor_height: None, newest: Some(position), pending: None })
}

fn ethereum(name: &str, network: u8, claim: Claim) -> Command {
    add(name, ChainIdentity::Ethereum { genesis_validators_root: Digest([network; 32]) }, claim, &["alpha"])
}

fn tezos(name: &str) -> Command {
    add(name, ChainIdentity::Tezos("tez".parse().unwrap()), level(100), &["alpha"])
}

fn generic(name: &str) -> Command {
    add(name, ChainIdentity::Generic("gen".parse().unwrap()), newest([100, 5, 5]), &["alpha"])
}

fn by_hand(name: &str, claim: Claim) -> FloorSource {
    FloorSource::Claim { key: name.parse().unwrap(), claim, origin: ClaimOrigin::ByHand }
}

fn watermark(of: &Command, signer: &str, claim: Claim) -> FloorSource {
    FloorSource::Watermark {
        key: of.key,
        claim,
        signer: Some(signer.parse().unwrap()),
        file: signer.into(),
        chain: None,
        clusters: Vec::new(),
    }
}

fn head(chain: &str, height: u64) -> FloorSource {
    FloorSource::Head { chain_id: chain.into(), height }
}

/// The state after alpha got these approvals.
fn approved(add: &Command, intents: impl IntoIterator<Item = Intent>) -> State {
    let alpha = holder();
    let approve = |intent| Action::Approve { holder: alpha.clone(), epoch: Epoch(1), intent };
    let actions = [add.action.clone(), acquire(&alpha)].into_iter().chain(intents.into_iter().map(approve));
    state(&actions.map(|action| Command { action, ..add.clone() }).collect::<Vec<_>>())
}

/// Whether the key is covered, and its height in the new cluster.
fn result(state: &State, of: &Command, sources: &[FloorSource]) -> (bool, u64) {
    let Outlook { after, keys } = outlook(state, sources).unwrap();
    let restored = restored_record(state, NEW, sources, "lost");
    assert_eq!(restored.is_ok(), keys.iter().all(KeyFloor::is_covered), "{restored:?}");
    let key = keys.iter().find(|key| key.key == of.key).unwrap();
    (key.is_covered(), after.key(of.key).unwrap().reach_height())
}

#[test]
fn a_position_by_hand_covers_only_if_no_part_is_lower_and_one_is_higher() {
    let (eth, other) = (ethereum("val", 4, duties(Some(320), Some((9, 12)))), generic("val"));
    for (add, claim, covers) in [
        (&eth, duties(Some(321), Some((9, 12))), true),
        (&eth, duties(Some(320), Some((10, 12))), true),
        (&eth, duties(Some(320), Some((9, 13))), true),
        (&eth, duties(Some(320), Some((9, 12))), false),
        (&eth, duties(Some(319), Some((19, 20))), false),
        (&eth, duties(Some(640), Some((8, 20))), false),
        (&eth, duties(Some(640), Some((10, 11))), false),
        (&eth, duties(None, Some((19, 20))), false),
        (&eth, duties(Some(640), None), false),
        (&other, newest([100, 5, 6]), true),
        (&other, newest([100, 6, 0]), true),
        (&other, newest([101, 0, 0]), true),
        (&other, newest([100, 5, 5]), false),
        (&other, newest([100, 4, 9]), false),
        (&other, newest([99, 9, 9]), false),
        (&tezos("val"), level(101), true),
        (&tezos("val"), level(100), false),
    ] {
        let state = state(std::slice::from_ref(add));
        assert_eq!(result(&state, add, &[by_hand("val", claim.clone())]).0, covers, "{claim:?}");
    }
}

#[test]
fn a_position_by_hand_below_the_floor_of_a_generic_key_covers_nothing() {
    let claim = Claim::Generic(GenericClaim { floor_height: Some(200), newest: None, pending: None });
    let add = add("val", ChainIdentity::Generic("gen".parse().unwrap()), claim, &["alpha"]);
    let state = state(std::slice::from_ref(&add));
    assert_eq!(result(&state, &add, &[by_hand("val", newest([150, 0, 0]))]), (false, 200));
}

/// A validator proposes rarely, so its last block says nothing about the age of a file.
#[test]
fn only_attestations_show_that_ethereum_watermarks_are_old() {
    let (add, signing_root) = (ethereum("val", 4, duties(None, None)), Digest([1; 32]));
    let block = EthereumIntent::Block { slot: 3_000, signing_root };
    let attestation = EthereumIntent::Attestation { source_epoch: 90, target_epoch: 100, signing_root };
    let state = approved(&add, [block, attestation].map(Intent::Ethereum));
    for (slot, epochs, covers) in [
        (Some(3_000), Some((49, 50)), false),
        (Some(3_000), Some((90, 98)), false),
        (Some(3_000), None, false),
        (Some(3_000), Some((90, 99)), true),
        (None, Some((90, 100)), true),
    ] {
        let given = [watermark(&add, "alpha", duties(slot, epochs))];
        assert_eq!(result(&state, &add, &given).0, covers, "{slot:?} {epochs:?}");
    }
}

#[test]
fn tezos_watermarks_are_old_if_they_are_behind_any_kind_of_message() {
    let add = tezos("val");
    for levels in [[200, 110], [110, 200]] {
        let intents = [Kind::Block, Kind::Attestation].into_iter().zip(levels).map(|(kind, level)| {
            let position = TezosPosition { kind, level, round: 0 };
            Intent::Tezos(TezosIntent { position, payload: Digest([1; 32]) })
        });
        let state = approved(&add, intents);
        let covers = |at| result(&state, &add, &[watermark(&add, "alpha", level(at))]).0;
        assert_eq!((covers(198), covers(199)), (false, true), "{levels:?}");
    }
}

/// A standby may not have signed for months.
#[test]
fn the_highest_watermark_counts_whichever_signer_has_it() {
    let add = cometbft("val", "a");
    let state = approved(&add, [prevote(200, 1)]);
    for (alpha, beta) in [(120, 300), (300, 120)] {
        let given = [watermark(&add, "alpha", floor(alpha)), watermark(&add, "beta", floor(beta))];
        assert_eq!(result(&state, &add, &given), (true, 300));
    }
}

#[test]
fn a_signer_need_not_know_an_imported_position() {
    let add = ethereum("val", 4, duties(Some(3_200), Some((99, 100))));
    let state = state(std::slice::from_ref(&add));
    assert_eq!(result(&state, &add, &[watermark(&add, "alpha", duties(None, None))]), (true, 3_200));
}

/// A former signer may have signed most of all, but it does not speak for the present ones.
#[test]
fn every_watermark_raises_the_floor_even_if_it_covers_nothing() {
    let chain = ChainIdentity::Cometbft("a".parse().unwrap());
    let add = add("val", chain, floor(100), &["alpha", "beta", "gamma"]);
    let state = state(std::slice::from_ref(&add));
    let heights = [("alpha", 120), ("former", 900), ("gamma", 130)];
    let mut given = heights.map(|(signer, height)| watermark(&add, signer, floor(height))).to_vec();
    assert_eq!(result(&state, &add, &given), (false, 900));
    assert_eq!(outlook(&state, &given).unwrap().keys[0].silent_signers, ["beta".parse().unwrap()]);
    given.push(watermark(&add, "beta", floor(110)));
    assert_eq!(result(&state, &add, &given), (true, 900));
}

#[test]
fn a_source_covers_and_raises_only_the_keys_that_it_is_about() {
    let slot = || duties(Some(100), None);
    let adds = [
        cometbft("com", "a"),
        tezos("tez"),
        generic("gen"),
        ethereum("eth", 4, slot()),
        ethereum("other", 5, slot()),
    ];
    let state = state(&adds);
    let epoch = FloorSource::Epoch {
        genesis_validators_root: Digest([4; 32]),
        epoch: 10,
        slots_per_epoch: 32,
        is_typed: true,
    };
    // Above the newest height of a chain, the largest window of 8 heights and a margin of 16 are excluded.
    for (source, about, height) in [
        (head("a", 500), 0, 524),
        (head("tez", 600), 1, 624),
        (head("gen", 700), 2, 724),
        (epoch, 3, 383),
        (by_hand("com", floor(1_000_000_000)), 0, 1_000_000_000),
        (by_hand("other", duties(Some(800), None)), 4, 800),
        (watermark(&adds[1], "alpha", level(900)), 1, 900),
    ] {
        for (index, add) in adds.iter().enumerate() {
            let expected = if index == about { (true, height) } else { (false, 100) };
            assert_eq!(
                result(&state, add, std::slice::from_ref(&source)),
                expected,
                "key {index}: {source:?}"
            );
        }
    }
}

/// A key can have signed every message at the height of its floor.
#[test]
fn the_newest_height_of_a_chain_becomes_a_floor_for_every_protocol() {
    for (add, chain) in [(cometbft("val", "a"), "a"), (tezos("val"), "tez"), (generic("val"), "gen")] {
        let after = restored_record(&state(std::slice::from_ref(&add)), NEW, &[head(chain, 500)], "lost");
        assert_eq!(after.unwrap().key(add.key).unwrap().watermark.floor_height(), Some(524), "{chain}");
    }
}

#[test]
fn a_source_that_does_not_fit_is_refused_also_behind_one_that_does() {
    let (add, tez) = (cometbft("val", "a"), tezos("tez"));
    let state = state(&[add.clone(), tez]);
    let refused = |source| match outlook(&state, &[head("a", 500), source]) {
        Err(RestoreError::Floors(error)) => Some(error),
        Err(other) => panic!("{other}"),
        Ok(_) => None,
    };
    let other = FloorError::OtherProtocol { name: "val".parse().unwrap(), protocol: Protocol::Cometbft };
    assert_eq!(refused(watermark(&add, "alpha", level(500))), Some(other));
    assert_eq!(refused(by_hand("vla", floor(500))), Some(FloorError::UnknownKey("vla".into())));
    assert!(matches!(refused(head("tez", u64::from(u32::MAX))), Some(FloorError::TooHigh { .. })));
    let added_later = cometbft("new", "b");
    assert_eq!(refused(watermark(&added_later, "alpha", floor(500))), None);
}

/// A stopped key may have been started again before the loss.
#[test]
fn a_frozen_or_quarantined_key_needs_a_source_and_gets_its_floor() {
    let add = cometbft("val", "a");
    let freeze = Action::Freeze { expected_version: 1, reason: Reason::parse("works").unwrap(), note: None };
    let frozen = state(&[add.clone(), Command { action: freeze, ..add.clone() }]);
    let quarantined = restored_record(&frozen, ClusterId([3; 16]), &[head("a", 76)], "lost").unwrap();
    for state in [frozen, quarantined] {
        assert_eq!(result(&state, &add, &[]), (false, 100));
        assert_eq!(result(&state, &add, &[head("a", 500)]), (true, 524));
        let after = restored_record(&state, NEW, &[head("a", 500)], "lost").unwrap();
        assert!(matches!(after.key(add.key).unwrap().state, KeyState::Quarantined { frozen: Some(_), .. }));
    }
}

#[test]
fn all_sources_of_a_key_raise_it_in_any_order() {
    let add = cometbft("val", "a");
    let state = state(std::slice::from_ref(&add));
    let origin = ClaimOrigin::Export { cluster: NEW, log_index: 7, state: StateName::Active };
    let export = FloorSource::Claim { key: "val".parse().unwrap(), claim: floor(900), origin };
    let mut given = [export, by_hand("val", floor(300)), head("a", 500)];
    for _ in 0..given.len() {
        given.rotate_left(1);
        assert_eq!(result(&state, &add, &given), (true, 900));
    }
}

/// The holder may have signed its whole window.
#[test]
fn a_position_inside_a_reserved_window_says_nothing_new() {
    let (mut add, alpha) = (cometbft("val", "a"), holder());
    let Action::AddKey(key) = &mut add.action else { panic!("{add:?}") };
    key.policy.window_heights = 8;
    let reserve = Action::Reserve { holder: alpha.clone(), epoch: Epoch(1), height: 101, up_to_height: 108 };
    let raise = Action::RaiseRules { expected_rules: 1, rules: 2 };
    let mut commands =
        vec![Command { cluster: add.cluster, key: KeyId::of_cluster(add.cluster), action: raise }];
    commands.extend(
        [add.action.clone(), acquire(&alpha), reserve].map(|action| Command { action, ..add.clone() }),
    );
    let state = state(&commands);
    assert_eq!(result(&state, &add, &[by_hand("val", floor(108))]), (false, 108));
    assert_eq!(result(&state, &add, &[by_hand("val", floor(109))]), (true, 109));
}
