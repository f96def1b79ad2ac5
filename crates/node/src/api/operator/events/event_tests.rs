//! The text of each kind of event.

use super::*;
use interlock_core::{
    ClusterId, Denial, Epoch, Grant, Holder, Incarnation, KeyId, LogPosition, Reason, Rule, SignerId,
};

fn holder(name: &str) -> Holder {
    Holder { signer: SignerId::parse(name).unwrap(), incarnation: Incarnation([1; 16]) }
}

fn handover() -> Action {
    let reason = Reason::parse("operator ops: drill").unwrap();
    Action::Handover { expected_epoch: Epoch(4), to: holder("beta"), reason, grounds: None, cause: None }
}

fn event_of(action: Action, verdict: &Verdict) -> Option<v1::Event> {
    let command = Command { cluster: ClusterId([1; 16]), key: KeyId([3; 32]), action };
    let at = LogPosition { log_index: 7, item: 2 };
    let applied = Item { at, command: &command, verdict, at_ms: Some(5) };
    event(&applied, || "val".to_owned())
}

#[test]
fn a_grant_says_from_whom_to_whom_and_why() {
    let grant = Grant { holder: holder("beta"), epoch: Epoch(5), previous: Some(holder("alpha")) };
    let event = event_of(handover(), &Verdict::Granted(grant)).unwrap();
    assert_eq!((event.kind(), event.log_index, event.item), (v1::EventKind::Grant, 7, 2));
    assert_eq!((event.key_name.as_str(), event.rule, event.epoch), ("val", 25, Some(5)));
    assert_eq!(event.holder.unwrap().signer, "beta");
    assert_eq!(event.previous.unwrap().signer, "alpha");
    assert!(event.text.contains("before: alpha/") && event.text.contains("drill"), "{}", event.text);
}

#[test]
fn a_refusal_names_its_rule_and_a_release_who_gave_back() {
    let denial = Denial::EpochMoved { current: Epoch(5), expected: Epoch(4) };
    let event = event_of(handover(), &Verdict::Denied(denial)).unwrap();
    assert_eq!((event.kind(), event.rule_name.as_str()), (v1::EventKind::Refusal, "EpochExpected"));
    assert_eq!((event.holder, event.epoch), (None, None));
    let release = Action::Release { holder: holder("alpha"), epoch: Epoch(4), give_back: None };
    let event = event_of(release, &Verdict::Released { epoch: Epoch(4) }).unwrap();
    assert_eq!((event.kind(), event.previous.unwrap().signer), (v1::EventKind::Release, "alpha".to_owned()));
}

#[test]
fn what_changes_nothing_is_no_event() {
    let again = Verdict::AlreadyDone { rule: Rule::LeaseGranted, epoch: Epoch(5), version: 1 };
    assert_eq!(event_of(handover(), &again), None);
}

#[test]
fn a_critical_problem_of_a_signer_is_one_alarm_without_a_key_and_one_end() {
    use interlock_health::incident::{Incidents, Look};
    use interlock_health::{Assessment, Kind, Problem, Severity, Subject};
    use std::time::{Duration, Instant};

    let shown = |severity, is_open| {
        let (now, signer) = (Instant::now(), Subject::Signer(holder("alpha").signer));
        let problem = Problem::new(severity, Kind::SignerWithoutNode, &signer, "no client asks");
        let problems = &[Problem { lasted: Some(Duration::from_mins(1)), ..problem }];
        let mut incidents = Incidents::take_over(Vec::new(), 0, now);
        let keys = &Assessment::new(incidents.open().clone(), Default::default());
        incidents.step(&Look { problems, keys, detector_wait: Duration::ZERO, now, unix_ms: Some(5) });

        let of_record = |record| {
            let fact = Fact::Alarm(Box::new(interlock_core::events::AlarmRecord { is_open, ..record }));
            let at = LogPosition { log_index: 7, item: 0 };
            let event =
                Event { at, unix_ms: 9, fact, key: None, key_name: None, author: None, newest_record: None };
            let shown = of_trail(&event, None)?;
            assert!(shown.key_id.is_empty() && shown.text == "signer alpha: no client asks", "{shown:?}");
            Some((shown.kind(), shown.raised_at_ms, shown.ended_at_ms))
        };
        incidents.records().into_iter().filter_map(of_record).collect::<Vec<_>>()
    };
    assert_eq!(shown(Severity::Critical, true), [(v1::EventKind::Alarm, Some(5), None)]);
    assert_eq!(shown(Severity::Critical, false), [(v1::EventKind::AlarmOver, Some(5), Some(9))]);
    assert_eq!(shown(Severity::Warning, true), []);
}
