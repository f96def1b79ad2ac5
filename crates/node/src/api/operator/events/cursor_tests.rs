//! Lost events are reported, and no event is sent twice.

use super::*;
use interlock_core::{Action, ClusterId, Command, Epoch, Holder, Incarnation, LogPosition, SignerId, State};
use interlock_store::{AuditRecord, Batch, LeaderId, LogId, Verdicts};
use std::time::Instant;

const CLUSTER: ClusterId = ClusterId([1; 16]);

/// Entries as one state applies them. Each has one refused release, and log indexes start at 1.
fn entries(count: u64) -> Vec<AppliedEntry> {
    let mut state = State::genesis(CLUSTER);
    let holder = Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) };
    let entry = |index: u64| {
        let action = Action::Release { holder: holder.clone(), epoch: Epoch(index), give_back: None };
        let key = KeyId([u8::try_from(index % 2).unwrap(); 32]);
        let command = Command { cluster: CLUSTER, key, action };
        let chain_before = state.audit_chain();
        let verdict = state.apply(LogPosition { log_index: index, item: 0 }, &command);
        AppliedEntry {
            events: Vec::new(),
            log_id: LogId::new(LeaderId { term: 1, node_id: 1 }, index),
            batch: Batch::new(vec![command]).unwrap(),
            verdicts: Verdicts(vec![verdict]),
            chain_before,
            chain: vec![state.audit_chain()],
            began: Instant::now(),
            ended: Instant::now(),
        }
    };
    (1..=count).map(entry).collect()
}

fn stored(entry: &AppliedEntry, begins_segment: bool) -> StoredRecord {
    let record = AuditRecord {
        at: LogPosition { log_index: entry.log_id.index, item: 0 },
        command: entry.batch.commands()[0].clone(),
        verdict: entry.verdicts.0[0].clone(),
        chain: entry.chain[0],
        applied_at_ms: None,
    };
    StoredRecord { record, before: begins_segment.then_some(entry.chain_before) }
}

fn told(events: &[v1::Event]) -> Vec<(v1::EventKind, u64)> {
    events.iter().map(|event| (event.kind(), event.log_index)).collect()
}

fn no_name(_: KeyId) -> String {
    String::new()
}

#[test]
fn what_a_slow_reader_lost_is_told_as_a_gap() {
    let entries = entries(5);
    let mut cursor = Cursor { chain: Some(AuditChain::start()), ..Cursor::default() };
    let mut tell = |index: usize| told(&cursor.entry(&entries[index], Some(1), &no_name));
    assert_eq!(tell(0), [(v1::EventKind::Refusal, 1)]);
    assert_eq!(tell(1), [(v1::EventKind::Refusal, 2)]);
    assert_eq!(tell(4), [(v1::EventKind::Gap, 5), (v1::EventKind::Refusal, 5)]);
}

#[test]
fn what_a_snapshot_brought_is_told_as_a_gap_and_a_new_segment_is_none() {
    let entries = entries(5);
    let mut cursor = Cursor::default();
    let mut tell =
        |index: usize, begins: bool| told(&cursor.record(&stored(&entries[index], begins), &no_name));
    assert_eq!(tell(0, true), [(v1::EventKind::Refusal, 1)]);
    assert_eq!(tell(1, false), [(v1::EventKind::Refusal, 2)]);
    assert_eq!(tell(2, true), [(v1::EventKind::Refusal, 3)]);
    assert_eq!(tell(4, true), [(v1::EventKind::Gap, 5), (v1::EventKind::Refusal, 5)]);
}

#[test]
fn another_key_is_not_told_and_leaves_no_gap() {
    let entries = entries(3);
    let mut cursor = Cursor { key: Some(KeyId([1; 32])), chain: Some(AuditChain::start()), up_to: 0 };
    let events: Vec<v1::Event> =
        entries.iter().flat_map(|entry| cursor.entry(entry, None, &no_name)).collect();
    assert_eq!(told(&events), [(v1::EventKind::Refusal, 1), (v1::EventKind::Refusal, 3)]);
}

#[test]
fn what_was_told_already_is_passed_over() {
    let entries = entries(4);
    let mut cursor = Cursor { key: None, chain: Some(entries[1].chain[0]), up_to: 2 };
    cursor.pass_over(&entries[0]);
    cursor.pass_over(&entries[1]);
    cursor.pass_over(&entries[2]);
    assert_eq!(told(&cursor.entry(&entries[3], None, &no_name)), [(v1::EventKind::Refusal, 4)]);
}

/// Bug: an alarm had the newest log index. A script that continued from there missed the events before it.
#[test]
fn an_alarm_is_told_as_of_the_last_entry_that_was_told() {
    let entries = entries(4);
    let mut cursor = Cursor { key: None, chain: Some(entries[1].chain[0]), up_to: 2 };
    let alarm = |cursor: &Cursor| cursor.alarm(v1::Event { log_index: 4, ..v1::Event::default() }).log_index;
    assert_eq!(alarm(&cursor), 2);
    cursor.pass_over(&entries[0]);
    assert_eq!(alarm(&cursor), 2);
    cursor.entry(&entries[2], None, &no_name);
    assert_eq!(alarm(&cursor), 3);
}
