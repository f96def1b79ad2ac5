//! What a signing history says, and what the rules make of it: limits, statements after a restore, and forecasts.

use crate::build::{CLUSTER, COMETBFT, ETHEREUM, GENERIC, Machine, TEZOS};
use crate::build::{add_key, holder, key_id, nothing_signed, reason};
use interlock_core::book::RULES_NEWEST;
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Position, Step};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::generic::{GenericClaim, GenericIntent};
use interlock_core::tezos::{LevelRound, TezosClaim};
use interlock_core::{
    Action, Approval, Claim, ClusterId, Command, Digest, Epoch, Intent, KeyId, KeyRecord, KeyState, Policy,
    Rule, Watermark,
};

fn cometbft(floor_height: u64, signed: u64) -> Claim {
    let position = Position { height: signed, round: 0, step: Step::Prevote };
    let signed = Some(ClaimedMessage { position, content: None, block: None, pending: None });
    Claim::Cometbft(CometbftClaim { floor_height, signed })
}

fn ethereum(slot: Option<u64>, epochs: Option<(u64, u64)>) -> EthereumClaim {
    let epochs = epochs.map(|(source_epoch, target_epoch)| ClaimedEpochs { source_epoch, target_epoch });
    EthereumClaim { slot, epochs }
}

/// The floor, the block, the preattestation and the attestation. Zero: none.
fn tezos(levels: [u32; 4]) -> Claim {
    let [floor_level, block, preattestation, attestation] =
        levels.map(|level| Some(level).filter(|level| *level > 0));
    let [block, preattestation, attestation] =
        [block, preattestation, attestation].map(|level| level.map(|level| LevelRound { level, round: 0 }));
    Claim::Tezos(TezosClaim { floor_level, block, preattestation, attestation })
}

fn generic(floor_height: u64, newest: u64) -> Claim {
    Claim::Generic(GenericClaim {
        floor_height: Some(floor_height),
        newest: Some([newest, 50, 60]),
        pending: None,
    })
}

pub(crate) fn under_rules(rules: u32) -> Machine {
    let mut machine = Machine::at_first_version();
    for expected_rules in 1..rules {
        let action = Action::RaiseRules { expected_rules, rules: expected_rules + 1 };
        machine.apply(&Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action });
    }
    machine
}

fn restored() -> Machine {
    let mut machine = Machine::new();
    machine.restore(ClusterId([8; 16]));
    machine.enroll_signers();
    machine
}

fn add(machine: &mut Machine, add: AddKey) {
    let added = machine.apply(&add.into_command(machine.state.cluster()));
    assert!(!added.is_denied(), "{added:?}");
}

fn record(machine: &Machine, key: u8) -> &KeyRecord {
    machine.state.key(key_id(key)).unwrap()
}

/// Applies a command of an operator who saw the current version.
fn operate(machine: &mut Machine, key: u8, action: impl FnOnce(u64) -> Action) -> Rule {
    let action = action(record(machine, key).version);
    machine.apply(&Command { cluster: machine.state.cluster(), key: key_id(key), action }).rule()
}

fn import(claim: Claim) -> impl FnOnce(u64) -> Action {
    move |expected_version| Action::Import {
        expected_version,
        claim,
        jump_confirmed: false,
        reason: reason(""),
    }
}

fn lift(expected_version: u64) -> Action {
    Action::LiftQuarantine {
        expected_version,
        attestation: reason("fenced"),
        never_in_old_cluster: false,
        lost_signers: Vec::new(),
    }
}

#[test]
fn a_history_reaches_as_high_as_its_highest_part() {
    let of_ethereum = |slot, epochs| Claim::Ethereum(ethereum(slot, epochs));
    for claim in [
        cometbft(96, 7),
        cometbft(7, 96),
        of_ethereum(Some(96), Some((1, 2))),
        of_ethereum(Some(70), Some((1, 3))),
        of_ethereum(Some(96), None),
        of_ethereum(None, Some((1, 3))),
        tezos([96, 7, 8, 9]),
        tezos([7, 96, 8, 9]),
        tezos([7, 8, 96, 9]),
        tezos([0, 0, 8, 96]),
        generic(96, 7),
        generic(7, 96),
    ] {
        assert_eq!(claim.reach_height(), 96, "{claim:?}");
    }
    assert_eq!([0, 1, 2, 3].map(|key| nothing_signed(key).reach_height()), [0; 4]);
}

#[test]
fn a_record_gives_back_the_history_that_it_was_made_of() {
    let (block, attestation) = (ethereum(Some(70), None), ethereum(None, Some((1, 3))));
    let both = ethereum(Some(70), Some((1, 3)));
    assert_eq!([block.joined(attestation), attestation.joined(block)], [both; 2]);
    for claim in [block, attestation, both, EthereumClaim::default()] {
        let machine = Machine::with(ETHEREUM, Claim::Ethereum(claim), Policy::default());
        let Watermark::Ethereum(known) = &record(&machine, ETHEREUM).watermark else { unreachable!() };
        assert_eq!(known.claim(), claim);
    }
}

/// R13: the limit is 800 slots, so 100 epochs.
#[test]
fn a_block_and_an_attestation_of_an_import_each_have_their_own_limit() {
    let (of_block, of_both) = (ethereum(Some(3_200), None), ethereum(Some(3_200), Some((90, 100))));
    for (known, imported, is_bounded) in [
        (of_both, ethereum(Some(4_000), Some((100, 200))), false),
        (of_both, ethereum(Some(4_001), Some((100, 200))), true),
        (of_both, ethereum(Some(4_000), Some((100, 201))), true),
        (of_both, ethereum(None, Some((100, 201))), true),
        (of_block, ethereum(None, Some((100, 500))), false),
        (of_block, ethereum(None, Some((100, 501))), true),
        (ethereum(None, None), ethereum(None, Some((0, 101))), true),
    ] {
        let mut machine = under_rules(RULES_NEWEST);
        let policy = Policy { max_jump_heights: 800, ..Policy::default() };
        add(&mut machine, AddKey { claim: Claim::Ethereum(known), ..add_key(ETHEREUM, policy) });
        let rule = operate(&mut machine, ETHEREUM, import(Claim::Ethereum(imported)));
        assert_eq!(
            rule,
            if is_bounded { Rule::JumpBounded } else { Rule::KeyChanged },
            "{known:?} {imported:?}"
        );
    }
}

/// R39: only a message that a validator signs all the time says how far it came.
#[test]
fn after_a_restore_only_a_later_duty_states_the_history_of_a_key() {
    let of_ethereum = |slot, epochs| Claim::Ethereum(ethereum(Some(slot), Some(epochs)));
    for (key, known, imported, is_stated) in [
        (COMETBFT, cometbft(5, 9), cometbft(8, 9), false),
        (COMETBFT, cometbft(5, 9), cometbft(5, 10), true),
        (ETHEREUM, of_ethereum(70, (1, 3)), of_ethereum(900, (2, 3)), false),
        (ETHEREUM, of_ethereum(900, (1, 3)), of_ethereum(70, (1, 4)), true),
        (TEZOS, tezos([5, 0, 0, 9]), tezos([8, 20, 20, 0]), false),
        (TEZOS, tezos([9, 0, 0, 0]), tezos([0, 20, 0, 9]), false),
        (TEZOS, tezos([5, 20, 0, 9]), tezos([0, 0, 0, 20]), false),
        (TEZOS, tezos([5, 20, 0, 9]), tezos([0, 0, 0, 21]), true),
        (TEZOS, tezos([5, 20, 0, 9]), tezos([21, 0, 0, 0]), true),
        (GENERIC, generic(5, 9), generic(8, 9), false),
        (GENERIC, generic(5, 9), generic(10, 9), true),
    ] {
        let (mut machine, case) = (restored(), format!("{known:?} {imported:?}"));
        add(&mut machine, AddKey { claim: known, ..add_key(key, Policy::default()) });
        assert_eq!(operate(&mut machine, key, import(imported)), Rule::KeyChanged, "{case}");
        let expected = if is_stated { Rule::KeyChanged } else { Rule::HistoryStated };
        assert_eq!(operate(&mut machine, key, lift), expected, "{case}");
    }
}

#[test]
fn a_frozen_key_that_leaves_its_identity_lease_without_a_history_is_frozen_and_quarantined() {
    let mut machine = restored();
    add(&mut machine, add_key(GENERIC, Policy { lease_ttl_ms: Some(8_000), ..Policy::default() }));
    operate(&mut machine, GENERIC, lift);
    operate(&mut machine, GENERIC, |expected_version| Action::Freeze {
        expected_version,
        reason: reason("sold"),
        note: None,
    });
    let policy = Policy::default();
    operate(&mut machine, GENERIC, |expected_version| Action::SetPolicy {
        expected_version,
        policy,
        reason: reason(""),
    });
    assert_eq!(operate(&mut machine, GENERIC, lift), Rule::HistoryStated);
    operate(&mut machine, GENERIC, import(generic(5, 9)));
    assert_eq!(operate(&mut machine, GENERIC, lift), Rule::KeyChanged);
    assert_eq!(record(&machine, GENERIC).state, KeyState::Frozen { reason: reason("sold") });
}

#[test]
fn a_key_of_a_restored_cluster_has_had_no_lease_until_its_first_grant() {
    for (mut machine, continues) in [(under_rules(RULES_NEWEST), None), (restored(), Some(CLUSTER))] {
        assert_eq!(machine.state.book().continues(), continues);
        add(
            &mut machine,
            AddKey { old_cluster: Some(OldCluster::Never), ..add_key(COMETBFT, Policy::default()) },
        );
        let expected_epoch = record(&machine, COMETBFT).epoch;
        assert!(expected_epoch.is_before_first());
        operate(&mut machine, COMETBFT, |_| Action::Acquire { holder: holder(0, 1), expected_epoch });
        assert!(!record(&machine, COMETBFT).epoch.is_before_first());
    }
}

/// A key that is removed and added again has lost its watermark.
#[test]
fn an_approval_or_a_window_ends_the_start_of_a_key_and_prevents_its_removal() {
    let intent = Intent::Generic(GenericIntent { position: [1, 0, 0], payload: Digest([1; 32]) });
    for first_use in [
        Action::Approve { holder: holder(0, 1), epoch: Epoch(1), intent },
        Action::Reserve { holder: holder(0, 1), epoch: Epoch(1), height: 1, up_to_height: 2 },
    ] {
        let mut machine = under_rules(RULES_NEWEST);
        add(&mut machine, add_key(GENERIC, Policy { window_heights: 4, ..Policy::default() }));
        machine.act(GENERIC, Action::Acquire { holder: holder(0, 1), expected_epoch: Epoch(0) });
        assert!(record(&machine, GENERIC).is_starting);

        machine.act(GENERIC, first_use);
        assert!(!record(&machine, GENERIC).is_starting);
        let remove = |expected_version| Action::Remove { expected_version, reason: reason("") };
        assert_eq!(operate(&mut machine, GENERIC, remove), Rule::KeyUnused);
    }
}

/// Nodes of each release must store the same record.
#[test]
fn a_record_has_only_the_marks_that_its_rule_version_knows() {
    for rules in 5..=RULES_NEWEST {
        let mut machine = under_rules(rules);
        add(&mut machine, add_key(GENERIC, Policy::default()));
        operate(&mut machine, GENERIC, |expected_version| Action::Remove {
            expected_version,
            reason: reason(""),
        });
        add(&mut machine, AddKey { removed_version: Some(2), ..add_key(GENERIC, Policy::default()) });
        assert_eq!(record(&machine, GENERIC).removed_version, Some(2));
        assert_eq!(record(&machine, GENERIC).is_starting, rules >= 7);

        machine.act(GENERIC, Action::Acquire { holder: holder(0, 1), expected_epoch: Epoch(0) });
        let intent = Intent::Generic(GenericIntent { position: [1, 0, 0], payload: Digest([1; 32]) });
        assert!(!machine.ask_key(GENERIC, intent).is_denied());
        operate(&mut machine, GENERIC, |expected_version| Action::Freeze {
            expected_version,
            reason: reason(""),
            note: None,
        });
        operate(&mut machine, GENERIC, |expected_version| Action::Unfreeze {
            expected_version,
            reason: reason(""),
        });
        assert_eq!(record(&machine, GENERIC).is_starting, rules >= 7);
    }
}

/// If a replay refused a command that an older release accepted, this node would diverge.
#[test]
fn a_command_is_known_from_the_rule_version_that_added_its_fields() {
    let (plain, why) = (Policy::default(), || reason("why"));
    let (shared, identity) =
        (Policy { shared: true, ..plain }, Policy { lease_ttl_ms: Some(8_000), ..plain });
    let adding = |policy, removed_version, old_cluster| {
        Action::AddKey(AddKey { removed_version, old_cluster, ..add_key(GENERIC, policy) })
    };
    let lifting = |never_in_old_cluster| Action::LiftQuarantine {
        expected_version: 1,
        attestation: why(),
        never_in_old_cluster,
        lost_signers: Vec::new(),
    };
    for (action, needed) in [
        (adding(plain, None, None), 1),
        (adding(identity, None, None), 3),
        (adding(shared, None, None), 5),
        (adding(identity, Some(2), None), 5),
        (adding(plain, None, Some(OldCluster::Never)), 6),
        (adding(shared, Some(2), Some(OldCluster::Covered)), 6),
        (Action::Remove { expected_version: 1, reason: why() }, 4),
        (Action::SetPolicy { expected_version: 1, policy: identity, reason: why() }, 3),
        (Action::SetPolicy { expected_version: 1, policy: shared, reason: why() }, 5),
        (lifting(false), 1),
        (lifting(true), 6),
    ] {
        let command = Command { cluster: CLUSTER, key: key_id(GENERIC), action };
        let first =
            (1..=RULES_NEWEST).find(|rules| under_rules(*rules).apply(&command).rule() != Rule::RulesInForce);
        assert_eq!(first, Some(needed), "{command:?}");
    }
}

#[test]
fn the_answer_for_a_shared_key_is_foreseen_without_its_former_lease() {
    let mut machine = under_rules(RULES_NEWEST);
    add(&mut machine, add_key(GENERIC, Policy::default()));
    operate(&mut machine, GENERIC, |_| Action::Acquire { holder: holder(0, 1), expected_epoch: Epoch(0) });
    let policy = Policy { shared: true, ..Policy::default() };
    operate(&mut machine, GENERIC, |expected_version| Action::SetPolicy {
        expected_version,
        policy,
        reason: reason(""),
    });
    let intent = Intent::Generic(GenericIntent { position: [5, 0, 0], payload: Digest([1; 32]) });
    let foreseen = record(&machine, GENERIC).foresee(CLUSTER, key_id(GENERIC), &holder(1, 1), &intent);
    assert_eq!(foreseen.now, Ok(Approval::Fresh));
}
