//! Which commands enter the log, and who gets which result.

use super::*;
use crate::placement::testing::{CLUSTER, acquire, add_key, command, freeze, holder, reason};
use crate::test_services::LoneNode;
use interlock_core::book::RULES_PREVIOUS;
use interlock_core::events::{Act, AlarmRecord, Note, Subject};
use interlock_core::generic::GenericIntent;
use interlock_core::{Denial, Digest, Epoch, Freeze, Grounds, Intent, KeyId, MoveCause, Policy};

fn shared() -> Policy {
    Policy { shared: true, ..Policy::default() }
}

fn approve(key: KeyId, height: u64) -> Command {
    let intent = Intent::Generic(GenericIntent { position: [height, 0, 0], payload: Digest([1; 32]) });
    command(key, Action::Approve { holder: holder("alpha", 1), epoch: Epoch::NONE, intent })
}

fn is_not_committed(outcome: &Result<Verdict, ProposeError>) -> bool {
    matches!(outcome, Err(ProposeError::NotCommitted { .. }))
}

/// Each node would stop at such an entry.
#[tokio::test]
async fn a_raise_beyond_the_newest_rules_does_not_enter_the_log() {
    let node = LoneNode::leader().await;
    let before = node.applied_index();
    let raise = Action::RaiseRules { expected_rules: RULES_NEWEST, rules: RULES_NEWEST + 1 };
    let unknown = command(KeyId::of_cluster(CLUSTER), raise);
    assert!(is_not_committed(&node.proposer.propose(unknown.clone()).await));
    assert!(is_not_committed(&node.proposer.propose_all(vec![unknown.clone()]).await[0]));
    assert_eq!(node.applied_index(), before);

    let each = node.proposer.propose_each(vec![unknown, add_key(1, shared())]).await;
    assert!(
        matches!(&each[..], [Err(ProposeError::NotCommitted { .. }), Ok(Verdict::Changed { .. })]),
        "{each:?}"
    );
}

/// Each way into the log comes after the raise, also if all of them are used at once.
#[tokio::test]
async fn the_first_entry_of_a_leader_raises_the_rules() {
    for (first_rules, has_old_entry, expected) in [
        (Some(RULES_NEWEST), false, RULES_NEWEST),
        (Some(RULES_NEWEST), true, RULES_PREVIOUS),
        (Some(5), false, RULES_PREVIOUS),
        (None, false, RULES_PREVIOUS),
        (None, true, RULES_PREVIOUS),
    ] {
        let node = LoneNode::before_first_entry(first_rules).await;
        if has_old_entry {
            let batch = Batch::new(vec![add_key(9, Policy::default())]).unwrap();
            node.raft.client_write(batch).await.unwrap();
        }

        let mut entries = node.state.subscribe();
        let (one, all, note) = tokio::join!(
            node.proposer.propose(add_key(1, shared())),
            node.proposer.propose_all(vec![add_key(2, shared())]),
            node.proposer.note(vec![Note::Act(Act::Backup, reason("daily"))]),
        );
        assert!(!one.unwrap().is_denied() && !all[0].as_ref().unwrap().is_denied() && note.is_ok());

        let first = entries.recv().await.unwrap();
        assert_eq!(first.verdicts.0.last(), Some(&Verdict::RulesRaised { rules: expected }));
        assert_eq!(node.state.read(|applied| applied.state.rule_version()), expected);
    }
}

/// A guard node of the last release would stop at an entry with types.
#[tokio::test]
async fn only_the_newest_rules_store_types() {
    for (node, has_types) in
        [(LoneNode::with_previous_rules().await, false), (LoneNode::leader().await, true)]
    {
        let key = node.add_keys(1, Policy::default()).await[0];
        let mut entries = node.state.subscribe();
        let noted = Freeze::from_text(&reason("operator ops: incident [not exported]"));
        let (to, why, cause) = (holder("beta", 1), reason("operator ops: drill"), Some(MoveCause::Drill));
        let commands = vec![
            command(
                key,
                Action::Handover { expected_epoch: Epoch(0), to, reason: why, grounds: None, cause },
            ),
            command(
                key,
                Action::Freeze {
                    expected_version: 1,
                    reason: noted.reason.clone(),
                    note: noted.note.clone(),
                },
            ),
        ];
        assert!(
            node.proposer
                .propose_all(commands)
                .await
                .into_iter()
                .all(|verdict| !verdict.unwrap().is_denied())
        );
        let batch = entries.recv().await.unwrap().batch.clone();
        assert!(batch.commands().iter().all(|command| command.action.has_types() == has_types));
        assert_eq!(
            (batch.commands()[0].action.move_cause(), node.record(key).freeze()),
            (cause, Some(noted))
        );

        let alarm = AlarmRecord::open((key, "frozen".into()), &Subject::Node(2), "critical", "");
        node.proposer.note(vec![Note::Alarm(Box::new(alarm.clone()))]).await.unwrap();
        let logged = node.state.read(|applied| applied.state.trail().unwrap().alarms[&alarm.id].clone());
        assert_eq!((logged == alarm, logged.subject()), (has_types, Subject::Node(2)));
    }
}

#[tokio::test]
async fn each_caller_gets_its_own_result_when_commands_need_several_entries() {
    let node = LoneNode::leader().await;
    let key = node.add_keys(1, shared()).await[0];
    let count = u64::try_from(BATCH_COMMANDS_MAX).unwrap() + 2;
    let verdicts = node.proposer.propose_all((1..=count).map(|height| approve(key, height)).collect()).await;
    let heights = verdicts.into_iter().map(|verdict| match verdict {
        Ok(Verdict::Approved(approved)) => approved.position.height(),
        other => panic!("{other:?}"),
    });
    assert!(heights.eq(1..=count));

    // These fit into one batch by their number, but not by their size.
    let (before, long) = (node.applied_index(), reason(&"x".repeat(250)));
    let freeze = |number: u16| {
        let key = KeyId(number.to_be_bytes().repeat(16).try_into().unwrap());
        command(key, Action::Freeze { expected_version: 1, reason: long.clone(), note: None })
    };
    let commands: Vec<Command> = (0..2_000).map(freeze).collect();
    let verdicts = node.proposer.propose_all(commands.clone()).await;
    let unknown = |command: &Command| Ok(Verdict::Denied(Denial::UnknownKey { key: command.key }));
    assert!(verdicts.into_iter().eq(commands.iter().map(unknown)));
    assert!(node.applied_index() >= before + 2);
}

#[tokio::test]
async fn a_failover_that_is_not_admitted_costs_the_other_commands_of_its_batch_nothing() {
    let (node, alpha, beta) = (LoneNode::leader().await, holder("alpha", 1), holder("beta", 1));
    let keys = node.add_keys(2, Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await;
    node.apply(keys[0], acquire(&alpha)).await;
    let take = |epoch, to: &interlock_core::Holder, grounds| {
        let (expected_epoch, to, reason) = (Epoch(epoch), to.clone(), reason("drill"));
        command(keys[0], Action::Handover { expected_epoch, to, reason, grounds, cause: None })
    };
    let results = node.proposer.propose_all(vec![take(1, &beta, None), command(keys[1], freeze(1))]).await;
    assert!(
        is_not_committed(&results[0]) && results[1] == Ok(Verdict::Changed { version: 2 }),
        "{results:?}"
    );
    for (epoch, to) in [(1, &beta), (2, &alpha)] {
        let fenced = node.proposer.propose(take(epoch, to, Some(Grounds::Fenced(reason("off"))))).await;
        assert!(matches!(fenced, Ok(Verdict::Granted(_))), "the move before it is settled: {fenced:?}");
    }
}

/// The entry may still be committed. After a renewal, the old holder would then run beside the new one.
#[tokio::test]
async fn a_move_with_an_unknown_outcome_blocks_renewals_and_a_settled_one_does_not() {
    let (node, alpha) = (LoneNode::leader().await, holder("alpha", 1));
    let keys = node.add_keys(3, Policy { lease_ttl_ms: Some(600_000), ..Policy::default() }).await;
    let identity = node.proposer.identity();
    let is_renewed = |key| identity.acknowledge(identity.receive(key, &alpha).unwrap()).is_some();
    let outcomes = [
        (Err(ProposeError::Unknown(String::new())), false),
        (Err(ProposeError::NotCommitted { leader: None, message: String::new() }), true),
        (Ok(Vec::new()), true),
    ];
    for (key, (outcome, is_settled)) in keys.into_iter().zip(outcomes) {
        node.apply(key, acquire(&alpha)).await;
        let (to, grounds) = (holder("beta", 1), Some(Grounds::Fenced(reason("off"))));
        let take =
            Action::Handover { expected_epoch: Epoch(1), to, reason: reason("drill"), grounds, cause: None };
        let take = command(key, take);
        let (answer, _verdict) = reply::open(&Arc::default(), &take);
        let (_, sent) = admit_all(identity, identity.leadership(), vec![Waiting { command: take, answer }]);
        assert!(!is_renewed(key), "the move is open");
        settle_all(identity, &sent, &outcome);
        assert_eq!(is_renewed(key), is_settled, "{outcome:?}");
    }
}
