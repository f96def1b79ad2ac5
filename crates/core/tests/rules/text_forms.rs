//! Rule version 10 stores types, and version 9 only their texts. A reader gets the same from both.

use crate::build::{COMETBFT, Machine, holder, key_id, reason, signer};
use crate::claims::under_rules;
use interlock_core::book::RULES_PREVIOUS;
use interlock_core::events::{AlarmRecord, Subject};
use interlock_core::text_forms::{AUTOMATIC, DRILL_MARK};
use interlock_core::{Action, Cause, Epoch, Freeze, FreezeNote, KeyId, MoveCause, Policy, Protocol, Rule};
use proptest::prelude::*;

/// Words that an operator can type, and that mean something in a text form.
fn text() -> impl Strategy<Value = String> {
    let words =
        ["drill", " [drill]", "automatic: ", " [not exported", "]", ": ", " ", "x", ", loaded by alpha"];
    prop::collection::vec(prop::sample::select(words.to_vec()), 0..5).prop_map(|words| words.concat())
}

fn handover(text: &str, cause: MoveCause) -> Action {
    let (expected_epoch, to) = (Epoch(1), holder(1, 1));
    Action::Handover { expected_epoch, to, reason: reason(text), grounds: None, cause: Some(cause) }
}

fn freeze(expected_version: u64, Freeze { reason, note }: Freeze) -> Action {
    Action::Freeze { expected_version, reason, note }
}

fn without_types(mut action: Action) -> Action {
    action.remove_types();
    assert!(!action.has_types());
    action
}

proptest! {
    #[test]
    fn a_move_has_its_cause_in_both_forms(evidence in text(), given in text()) {
        for cause in Cause::COUNTED.into_iter().chain([Cause::NoHolder, Cause::Primary]) {
            for protocol in [Protocol::Cometbft, Protocol::Generic] {
                let text = format!("{AUTOMATIC}{}: {evidence}", cause.text(protocol));
                let action = without_types(handover(&text, MoveCause::Automatic(cause)));
                prop_assert_eq!(action.move_cause(), Some(MoveCause::Automatic(cause)));
            }
        }

        let drill = handover(&format!("operator ops: {given}{DRILL_MARK}"), MoveCause::Drill);
        prop_assert_eq!(without_types(drill).move_cause(), Some(MoveCause::Drill));

        // The type decides, whatever the text says. And no text of an operator makes a move automatic.
        let ordered = handover(&format!("operator ops: {given}"), MoveCause::Operator);
        prop_assert_eq!(ordered.move_cause(), Some(MoveCause::Operator));
        prop_assert!(!matches!(without_types(ordered).move_cause(), Some(MoveCause::Automatic(_))));
    }

    #[test]
    fn a_freeze_has_its_note_in_both_forms_until_the_next_change(given in text(), signers in 0..3_u8, has_types: bool) {
        let note = Some(Box::new(FreezeNote { loaded_by: (0..signers).map(signer).collect() }));
        let noted = Freeze { reason: reason(&format!("operator ops: {given}.")), note };
        let mut machine = Machine::holding(0, Policy::default());
        let stored = |machine: &Machine| machine.state.key(key_id(COMETBFT)).unwrap().freeze();

        let action = freeze(1, noted.clone());
        machine.act(COMETBFT, if has_types { action } else { without_types(action) });
        prop_assert_eq!(stored(&machine), Some(noted.clone()));

        let exported = Freeze { note: None, ..noted.clone() };
        machine.act(COMETBFT, freeze(2, exported.clone()));
        prop_assert_eq!(stored(&machine), Some(exported));

        machine.act(COMETBFT, freeze(3, noted));
        machine.act(COMETBFT, Action::Unfreeze { expected_version: 4, reason: reason("") });
        prop_assert_eq!(&machine.state.key(key_id(COMETBFT)).unwrap().freeze_note, &None);
    }
}

#[test]
fn an_alarm_has_its_subjects_in_both_forms() {
    let subjects = [
        Subject::Cluster,
        Subject::Node(3),
        Subject::Signer(signer(0)),
        Subject::Key("val".parse().unwrap(), KeyId([1; 32])),
        Subject::MoreKeys(1),
        Subject::MoreKeys(7),
        Subject::Site("key val".into()),
        Subject::Group("no_standby".into()),
        Subject::Owner("operator ops".into()),
    ];
    for subject in &subjects {
        for incident in subjects.iter().map(Some).chain([None]) {
            let label =
                incident.map_or("frozen".into(), |owner| format!("incident critical 5 frozen {owner}"));
            let typed = AlarmRecord {
                cause: incident.map(|owner| (owner.id(), "frozen".into())),
                typed_incident: incident.cloned(),
                ..AlarmRecord::open((subject.id(), label), subject, "critical", "text")
            };
            let mut old = typed.clone();
            old.remove_types();
            assert!(old != typed && old.says_the_same(&typed));
            for record in [typed, old] {
                assert_eq!((&record.subject(), record.incident_subject().as_ref()), (subject, incident));
            }
        }
    }
}

#[test]
fn the_previous_rules_refuse_types() {
    let note = Some(Box::new(FreezeNote { loaded_by: Vec::new() }));
    for action in
        [handover("", MoveCause::Drill), freeze(1, Freeze { reason: reason("operator ops: x"), note })]
    {
        let mut machine = under_rules(RULES_PREVIOUS);
        assert_eq!(machine.act(COMETBFT, action.clone()).rule(), Rule::RulesInForce);
        assert_eq!(machine.act(COMETBFT, without_types(action)).rule(), Rule::KeyKnown);
    }
}
