//! What the survey shows about keys after a loss.

use super::*;
use crate::ClaimOrigin;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::command::AddKey;
use interlock_core::ethereum::ClaimedEpochs;
use interlock_core::generic::GenericClaim;
use interlock_core::tezos::TezosClaim;
use interlock_core::{Action, ClusterId, Command, LogPosition, Policy, Protocol, PublicKey, Reason, Verdict};

pub(in crate::procedure) const CLUSTER: ClusterId = ClusterId([1; 16]);

pub(in crate::procedure) fn state(keys: &[(&str, ChainIdentity)]) -> State {
    let mut state = State::genesis(CLUSTER);
    for (log_index, (name, chain)) in (1..).zip(keys) {
        let claim = match chain.protocol() {
            Protocol::Cometbft => Claim::Cometbft(CometbftClaim::floor(7)),
            Protocol::Ethereum => Claim::Ethereum(EthereumClaim::default()),
            Protocol::Tezos => Claim::Tezos(TezosClaim { floor_level: Some(6), ..TezosClaim::default() }),
            Protocol::Generic => {
                Claim::Generic(GenericClaim { floor_height: Some(5), newest: None, pending: None })
            }
        };
        let add = AddKey {
            name: name.parse().unwrap(),
            chain: chain.clone(),
            public_key: PublicKey::new(name.as_bytes()).unwrap(),
            signers: vec!["alpha".parse().unwrap(), "beta".parse().unwrap()],
            claim,
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let verdict = state.apply(LogPosition { log_index, item: 0 }, &add.into_command(CLUSTER));
        assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
    }
    state
}

fn ethereum_chain(network: Option<&str>) -> ChainIdentity {
    let root =
        network.and_then(Network::named).map_or(Digest([5; 32]), |network| network.genesis_validators_root());
    ChainIdentity::Ethereum { genesis_validators_root: root }
}

#[test]
fn each_key_names_the_option_that_would_cover_it() {
    let state = state(&[
        ("comet", ChainIdentity::Cometbft("hub-4".parse().unwrap())),
        ("gnosis", ethereum_chain(Some("gnosis"))),
        ("devnet", ethereum_chain(None)),
        ("other", ChainIdentity::Generic("other-1".parse().unwrap())),
    ]);
    let survey = Survey::of(&state, &Evidence::default()).unwrap();
    assert_eq!(survey.uncovered(), 4);
    assert_eq!(survey.signers(|_| true), ["alpha", "beta"]);
    let missing = |name: &str| {
        let key = survey.keys.iter().find(|key| key.key_name == name).unwrap();
        assert_eq!(key.missing.last().unwrap(), "--watermark STATE_DIR of alpha and of beta");
        key.missing[key.missing.len() - 2].clone()
    };
    assert_eq!(missing("comet"), "--chain-height hub-4=HEIGHT");
    assert_eq!(missing("gnosis"), "--clock");
    assert_eq!(
        missing("devnet"),
        format!("--chain-epoch {}=EPOCH --network-config config.yaml", "05".repeat(32))
    );
    assert_eq!(missing("other"), "--chain-height other-1=HEIGHT");
    let error = survey.require_covered().unwrap_err().to_string();
    assert!(
        error.contains("4 of 4 keys") && error.contains("; add --") || error.contains("add --"),
        "{error}"
    );
}

#[test]
fn thousands_of_keys_fit_on_one_screen() {
    let names: Vec<String> = (0..500).map(|number| format!("eth-{number}")).collect();
    let keys: Vec<_> = names.iter().map(|name| (name.as_str(), ethereum_chain(Some("mainnet")))).collect();
    let survey = Survey::of(&state(&keys), &Evidence::default()).unwrap();
    let text = survey.render();
    assert!(text.lines().count() < 10 && text.contains("497 more"), "{text}");
}

#[test]
fn a_key_that_was_added_later_is_named_with_what_it_signed() {
    let state = state(&[]);
    let watermark = |height, file: &str| FloorSource::Watermark {
        key: KeyId([9; 32]),
        claim: Claim::Cometbft(CometbftClaim::floor(height)),
        signer: None,
        file: file.into(),
        chain: None,
        clusters: Vec::new(),
    };
    let evidence = Evidence {
        sources: vec![watermark(99, "a"), watermark(1000, "b"), watermark(5, "c")],
        from: vec!["a".into(), "b".into(), "c".into()],
    };
    let unknown = Survey::of(&state, &evidence).unwrap().unknown;
    assert_eq!(unknown.iter().map(|key| key.signed_position.as_str()).collect::<Vec<_>>(), ["height 1000"]);
}

/// Bug: only the position of the signer with the newest attestation was shown. The other signer had signed a later
/// block.
#[test]
fn the_signers_of_a_shared_key_are_taken_together() {
    let watermark = |slot, target_epoch| FloorSource::Watermark {
        key: KeyId([9; 32]),
        claim: Claim::Ethereum(EthereumClaim {
            slot,
            epochs: Some(ClaimedEpochs { source_epoch: target_epoch - 1, target_epoch }),
        }),
        signer: None,
        file: "a".into(),
        chain: None,
        clusters: Vec::new(),
    };
    let evidence = Evidence {
        sources: vec![watermark(Some(320), 51), watermark(Some(1605), 50)],
        from: vec!["alpha".into(), "beta".into()],
    };
    let unknown = Survey::of(&state(&[]), &evidence).unwrap().unknown;
    assert_eq!(unknown[0].signed_position, "epoch 51, slot 1605");
    assert_eq!(unknown[0].from, "alpha; beta");
}

/// Bug: with the watermarks of all signers, the advice was "--watermark STATE_DIR of " and named no signer.
#[test]
fn a_watermark_is_asked_for_only_of_signers_without_one() {
    let state = state(&[("val", ChainIdentity::Cometbft("chain-1".parse().unwrap()))]);
    let (_, record) = state.keys().next().unwrap();
    let names_a_watermark = |silent: &[SignerId]| missing(record, silent).join(", ").contains("--watermark");
    assert!(names_a_watermark(&["beta".parse().unwrap()]));
    assert!(!names_a_watermark(&[]));
}

pub(in crate::procedure) fn comet(chain: &str) -> ChainIdentity {
    ChainIdentity::Cometbft(chain.parse().unwrap())
}

fn id_of(state: &State, name: &str) -> KeyId {
    state.key_named(&name.parse().unwrap()).unwrap().0
}

fn change(state: &mut State, name: &str, action: impl FnOnce(u64, Reason) -> Action) {
    let key = id_of(state, name);
    let action = action(state.key(key).unwrap().version, Reason::parse("test").unwrap());
    let at = LogPosition { log_index: state.applied().unwrap().log_index + 1, item: 0 };
    let verdict = state.apply(at, &Command { cluster: CLUSTER, key, action });
    assert!(matches!(verdict, Verdict::Changed { .. }), "{verdict:?}");
}

/// The key `active` has the signers alpha and beta, `frozen` has gamma, and `retired` has delta. Each key has a chain
/// of its name. The log ends at entry 7.
pub(in crate::procedure) fn keys_in_each_state() -> State {
    let mut state = state(&["active", "frozen", "retired"].map(|name| (name, comet(name))));
    for (name, signer) in [("frozen", "gamma"), ("retired", "delta")] {
        let signers = vec![signer.parse().unwrap()];
        change(&mut state, name, |expected_version, reason| Action::SetSigners {
            expected_version,
            signers,
            reason,
        });
    }
    change(&mut state, "frozen", |expected_version, reason| Action::Freeze {
        expected_version,
        reason,
        note: None,
    });
    change(&mut state, "retired", |expected_version, reason| Action::Retire { expected_version, reason });
    state
}

/// The sources are named `source 1`, `source 2` and so on.
pub(in crate::procedure) fn survey(state: &State, sources: Vec<FloorSource>) -> Survey {
    let from = (1..=sources.len()).map(|number| format!("source {number}")).collect();
    Survey::of(state, &Evidence { sources, from }).unwrap()
}

pub(in crate::procedure) fn export(
    key: &str,
    cluster: ClusterId,
    log_index: u64,
    state: StateName,
) -> FloorSource {
    FloorSource::Claim {
        key: key.parse().unwrap(),
        claim: Claim::Cometbft(CometbftClaim::floor(99)),
        origin: ClaimOrigin::Export { cluster, log_index, state },
    }
}

pub(in crate::procedure) fn watermark(key: KeyId, signer: &str, height: u64) -> FloorSource {
    let claim = Claim::Cometbft(CometbftClaim::floor(height));
    FloorSource::Watermark {
        key,
        claim,
        signer: Some(signer.parse().unwrap()),
        file: signer.into(),
        chain: None,
        clusters: Vec::new(),
    }
}

fn head(chain: &str, height: u64) -> FloorSource {
    FloorSource::Head { chain_id: chain.to_owned(), height }
}

fn row<'a>(survey: &'a Survey, name: &str) -> &'a KeyRow {
    survey.keys.iter().find(|key| key.key_name == name).unwrap()
}

/// The line of the table that starts with these words, with single spaces.
fn line(survey: &Survey, start: &str) -> String {
    let text = survey.render();
    let mut lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    lines.find(|line| line.starts_with(start)).unwrap_or_else(|| panic!("no line for {start}: {text}"))
}

#[test]
fn only_the_newest_export_of_this_cluster_after_the_backup_shows_a_later_state() {
    use StateName::{Active, Frozen, Retired};
    let state = state(&[("val", comet("a")), ("other", comet("b"))]);
    let foreign = ClusterId([9; 16]);
    // The backup contains the log up to entry 2.
    for (exports, expected) in [
        (&[][..], None),
        (&[(CLUSTER, 1, Frozen)], None),
        (&[(CLUSTER, 2, Frozen)], None),
        (&[(CLUSTER, 3, Frozen)], Some(Frozen)),
        (&[(foreign, 9, Retired)], None),
        (&[(foreign, 9, Active), (CLUSTER, 3, Retired)], Some(Retired)),
        (&[(CLUSTER, 4, Active), (CLUSTER, 6, Retired), (CLUSTER, 5, Frozen)], Some(Retired)),
        (&[(CLUSTER, 4, Frozen), (CLUSTER, 6, Active), (CLUSTER, 5, Frozen)], Some(Active)),
    ] {
        let sources = exports.iter().map(|&(cluster, index, name)| export("val", cluster, index, name));
        let survey = survey(&state, sources.collect());
        assert_eq!(row(&survey, "val").later_state, expected, "{exports:?}");
        assert_eq!(row(&survey, "other").later_state, None, "{exports:?}");
    }
}

#[test]
fn a_frozen_key_stays_frozen_through_a_second_restore() {
    let states = |state: &State| {
        let survey = survey(state, Vec::new());
        assert_eq!(survey.signers(|_| true), ["alpha", "beta", "gamma"], "delta has only a retired key");
        assert_eq!(survey.uncovered(), 2, "a retired key needs no source");
        assert!(line(&survey, "retired").ends_with("retired: it never signs again"));
        ["active", "frozen", "retired"].map(|name| row(&survey, name).state)
    };
    let first = keys_in_each_state();
    assert_eq!(states(&first), [StateName::Active, StateName::Frozen, StateName::Retired]);
    let second = crate::outlook(&first, &[]).unwrap().after;
    assert_eq!(states(&second), [StateName::Quarantined, StateName::Frozen, StateName::Retired]);
}

#[test]
fn one_key_without_a_source_is_enough_to_refuse() {
    let names = ["a", "b", "c"];
    let state = state(&names.map(|name| (name, comet(name))));
    for open in names {
        let survey =
            survey(&state, names.iter().filter(|name| **name != open).map(|name| head(name, 50)).collect());
        let Err(ProcedureError::Uncovered { uncovered, keys, first }) = survey.require_covered() else {
            panic!("{open} is not covered")
        };
        assert_eq!((uncovered, keys, survey.uncovered()), (1, 3, 1));
        assert!(first.starts_with(&format!("{open}; add --comet-rpc")), "{first}");
    }
    survey(&state, names.map(|name| head(name, 50)).into()).require_covered().unwrap();
}

#[test]
fn each_key_shows_its_own_positions_and_sources() {
    let state = state(&[("done", comet("a")), ("open", comet("b"))]);
    let (done, open) = (id_of(&state, "done"), id_of(&state, "open"));
    let sources = vec![watermark(open, "alpha", 30), watermark(done, "beta", 20), head("a", 100)];
    let survey = survey(&state, sources);
    assert_eq!(survey.unknown, []);

    let covered = row(&survey, "done");
    assert_eq!((covered.covered, &covered.key_id, covered.missing.len()), (true, &done.to_string(), 0));
    assert_eq!(covered.because, ["source 3"]);
    assert_eq!(line(&survey, "done"), "done a height 7 height 124 source 3");

    let missing = row(&survey, "open");
    assert_eq!((missing.covered, missing.because.len()), (false, 0));
    assert_eq!(
        missing.not_enough,
        ["source 1: the local watermarks of 1 of 2 signers were given: it takes all"]
    );
    assert_eq!(missing.missing.last().unwrap(), "--watermark STATE_DIR of beta");
    assert!(line(&survey, "open").starts_with("open b height 7 ? MISSING. source 1: "));
}

#[test]
fn a_key_without_a_source_is_not_hidden_among_covered_keys() {
    let names = ["k1", "k2", "k3", "k4", "k5", "k6"];
    let state = state(&names.map(|name| (name, comet("a"))));
    for open in names {
        let covered = names.iter().filter(|name| **name != open).map(|name| id_of(&state, name));
        let sources: Vec<_> =
            covered.flat_map(|key| ["alpha", "beta"].map(|by| watermark(key, by, 9))).collect();
        let from = vec!["local watermark".to_owned(); sources.len()];
        let survey = Survey::of(&state, &Evidence { sources, from }).unwrap();
        assert!(line(&survey, open).contains("MISSING"));
        assert_eq!(line(&survey, "2 more"), "2 more a local watermark; local watermark");
        assert_eq!(
            survey.render().lines().count(),
            6,
            "the head, three covered keys, the open one, and the rest"
        );
    }
}

#[test]
fn every_unknown_key_has_its_own_highest_position() {
    let signed = [(1, 40), (2, 7), (1, 41), (2, 6), (3, 3), (4, 4), (5, 5)];
    let sources = signed.map(|(key, height)| watermark(KeyId([key; 32]), "alpha", height));
    let survey = survey(&state(&[]), sources.into());
    let found: Vec<_> =
        survey.unknown.iter().map(|key| (&key.key_id[..2], &*key.signed_position, &*key.from)).collect();
    assert_eq!(found[..2], [("01", "height 41", "source 3"), ("02", "height 7", "source 2")]);
    assert_eq!(found.len(), 5);
    assert!(line(&survey, "key 0101").ends_with("It signed at least up to height 41 (source 3)"));
    assert_eq!(line(&survey, "2 more"), "2 more keys are unknown here");
}

#[test]
fn an_ethereum_position_is_its_target_epoch_and_its_slot() {
    let epochs = Some(ClaimedEpochs { source_epoch: 3, target_epoch: 8 });
    let texts = [(None, None), (None, Some(70)), (epochs, None), (epochs, Some(70))]
        .map(|(epochs, slot)| ethereum(&EthereumClaim { slot, epochs }));
    assert_eq!(texts, ["nothing", "slot 70", "epoch 8", "epoch 8, slot 70"]);
}

#[test]
fn a_baker_needs_a_level() {
    let state = state(&[("baker", ChainIdentity::Tezos("NetXdQprcVkpaWU".parse().unwrap()))]);
    let record = state.key(id_of(&state, "baker")).unwrap();
    let expected = ["--chain-height NetXdQprcVkpaWU=LEVEL", "--watermark STATE_DIR of beta"];
    assert_eq!(missing(record, &["beta".parse().unwrap()]), expected);
}

#[test]
fn a_wrong_height_is_shown_even_if_another_source_covers_the_key() {
    let chain = ChainIdentity::Cometbft("hub".parse().unwrap());
    let state = state(&[("val", chain)]);
    let mut evidence = Evidence::default();
    for signer in ["alpha", "beta"] {
        let watermark = FloorSource::Watermark {
            key: state.keys().next().unwrap().0,
            claim: Claim::Cometbft(CometbftClaim::floor(100)),
            signer: signer.parse().ok(),
            file: signer.into(),
            chain: None,
            clusters: Vec::new(),
        };
        evidence.push(watermark, signer.to_owned());
    }
    evidence.push(FloorSource::Head { chain_id: "hub".to_owned(), height: 19 }, "typo".to_owned());
    assert!(Survey::of(&state, &evidence).unwrap().render().contains("alpha; beta; REJECTED: typo"));
}
