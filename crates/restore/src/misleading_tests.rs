//! A restore whose sources mislead: the holder's directory is old, and a chain node or the standby states any height.

use super::tests::{OLD, cometbft, holder, prevote, state};
use super::*;
use interlock_core::Claim;
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Position, Step};
use proptest::prelude::*;

const NEW: ClusterId = ClusterId([2; 16]);
/// The height of the key in the backup.
const SAVED: u64 = 100;
const FAR: u64 = 900_000_000;

fn signed_up_to(height: u64) -> Claim {
    let signed = ClaimedMessage::at(Position { height, round: 0, step: Step::Prevote });
    Claim::Cometbft(CometbftClaim { floor_height: SAVED, signed: (height > SAVED).then_some(signed) })
}

/// The new cluster, and its only key.
#[derive(Clone)]
struct Cluster(State, KeyId);

impl Cluster {
    fn accepts(&mut self, action: impl FnOnce(&interlock_core::KeyRecord) -> Action) -> bool {
        let Self(state, key) = self;
        let command = Command { cluster: NEW, key: *key, action: action(state.key(*key).unwrap()) };
        let log_index = state.applied().map_or(FIRST_INDEX, |at| at.log_index) + 1;
        !state.apply(LogPosition { log_index, item: 0 }, &command).is_denied()
    }

    fn lift(&mut self) {
        self.accepts(|record| Action::LiftQuarantine {
            expected_version: record.version,
            attestation: "fenced".parse().unwrap(),
            never_in_old_cluster: false,
            lost_signers: Vec::new(),
        });
    }

    fn signs(&self, height: u64) -> bool {
        let mut cluster = self.clone();
        cluster.accepts(|record| Action::Acquire { holder: holder(), expected_epoch: record.epoch });
        cluster.accepts(|record| Action::Approve {
            holder: holder(),
            epoch: record.epoch,
            intent: prevote(height, 9),
        })
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, failure_persistence: None, ..ProptestConfig::default() })]

    /// The key has signed each height up to `SAVED + 200`. Each source has seen only a part of that.
    #[test]
    fn no_key_signs_against_a_proof_and_no_word_stops_it_permanently(
        in_directory in prop_oneof![Just(SAVED + 200), SAVED..SAVED + 200],
        on_chain in prop::option::of(SAVED..=SAVED + 200),
        remembered in prop::option::of(prop_oneof![4 => SAVED..=SAVED + 200, 1 => Just(FAR)]),
        head in prop::option::of(prop_oneof![Just(SAVED + 200), 1..SAVED + 200, Just(FAR)]),
        was_frozen: bool,
    ) {
        let add = cometbft("val", "a");
        let key = add.key;
        let directories = [("alpha", in_directory), ("beta", SAVED)];
        let mut sources = vec![FloorSource::Age { seconds: 60 }, FloorSource::Skip { key: "val".parse().unwrap() }];
        sources.extend(directories.map(|(name, height)| FloorSource::Watermark {
            key,
            claim: signed_up_to(height),
            signer: name.parse().ok(),
            file: name.into(),
            chain: None,
            clusters: vec![OLD],
        }));
        sources.extend(on_chain.map(|height| FloorSource::Reached { key, height, by: Proof::Vote }));
        sources.extend(remembered.map(|height| FloorSource::Reached { key, height, by: Proof::Memory }));
        sources.extend(head.map(|height| FloorSource::Head { chain_id: "a".to_owned(), height }));
        sources.extend(was_frozen.then(|| FloorSource::Stopped { key, signer: "beta".parse().unwrap() }));

        let mut cluster = Cluster(restored_record(&state(&[add]), NEW, &sources, "lost").unwrap(), key);
        for (name, height) in directories {
            let (signer, claim) = (name.parse().unwrap(), Some(signed_up_to(height)));
            cluster.accepts(|_| Action::Report { signer, claim, clusters: vec![OLD] });
        }
        cluster.lift();

        // An approval in the height after the newest mark may have had no signature.
        let approved = remembered.filter(|height| *height < FAR && *height > in_directory + 1);
        let proven = on_chain.max(approved).unwrap_or(0).max(in_directory);
        prop_assert!(!cluster.signs(proven));
        let is_outdated = proven > in_directory;
        if was_frozen || (is_outdated && head.is_none()) {
            prop_assert!(!cluster.signs(SAVED + 201) && !cluster.signs(SAVED + 300));
        } else if !is_outdated && head.is_none() && remembered != Some(FAR) {
            prop_assert!(cluster.signs(in_directory + 1), "sources that agree cost no height");
        }

        // The operator discards what is far ahead, and states the true height.
        let reason = || "looked up".parse::<Reason>().unwrap();
        while cluster.0.book().unconfirmed_jump(key).is_some() {
            cluster.accepts(|record| Action::DiscardJump { expected_version: record.version, reason: reason() });
        }
        let claim = Claim::Cometbft(CometbftClaim::floor(SAVED + 250));
        cluster.accepts(|record| Action::Import {
            expected_version: record.version,
            claim,
            jump_confirmed: false,
            reason: reason(),
        });
        cluster.accepts(|record| Action::Unfreeze { expected_version: record.version, reason: reason() });
        cluster.lift();
        prop_assert!(cluster.signs(SAVED + 251));
    }
}

#[test]
fn a_remembered_stop_leaves_the_reason_of_a_freeze_that_the_backup_has() {
    let add = cometbft("val", "a");
    let key = add.key;
    let expected_version = state(std::slice::from_ref(&add)).key(key).unwrap().version;
    let action = Action::Freeze { expected_version, reason: "moved".parse().unwrap(), note: None };
    let saved = state(&[add, Command { cluster: OLD, key, action }]);

    let skip = FloorSource::Skip { key: "val".parse().unwrap() };
    let sources = [skip, FloorSource::Stopped { key, signer: "beta".parse().unwrap() }];
    assert_eq!(floors::floors(&saved, &sources).unwrap()[0].stopped_by, None);
}
