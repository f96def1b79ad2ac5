//! Which commands enter the log, and who gets which result.

use super::*;
use crate::placement::testing::{CLUSTER, acquire, add_key, command, freeze, holder, raise_rules, reason};
use crate::test_services::LoneNode;
use interlock_core::generic::GenericIntent;
use interlock_core::{Digest, Grounds, Intent, KeyId, Policy};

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

/// A node of an older release would stop at such an entry.
#[tokio::test]
async fn a_command_of_later_rules_does_not_enter_the_log() {
    let node = LoneNode::with_rules(RULES_WITH_SHARED - 1).await;
    let (follower, before) = (node.follower().await, node.applied_index());
    let (known, later) = (add_key(1, Policy::default()), add_key(2, shared()));
    assert!(node.proposer.propose(later.clone()).await.unwrap().is_denied());
    assert!(is_not_committed(&follower.proposer.propose(later.clone()).await), "it may be behind");
    let together = node.proposer.propose_all(vec![known.clone(), later.clone()]).await;
    assert_eq!(together.iter().map(is_not_committed).collect::<Vec<_>>(), [true, true]);
    let raise = Action::RaiseRules { expected_rules: RULES_NEWEST, rules: RULES_NEWEST + 1 };
    let unknown = command(KeyId::of_cluster(CLUSTER), raise);
    assert!(is_not_committed(&node.proposer.propose(unknown.clone()).await));
    assert!(is_not_committed(&node.proposer.propose_all(vec![unknown.clone()]).await[0]));
    assert_eq!(node.applied_index(), before);

    let each = node.proposer.propose_each(vec![later.clone(), unknown, known]).await;
    let in_order = matches!(
        &each[..],
        [Ok(Verdict::Denied(_)), Err(ProposeError::NotCommitted { .. }), Ok(Verdict::Changed { .. })]
    );
    assert!(in_order, "{each:?}");
    node.apply_all(raise_rules(RULES_WITH_SHARED).split_off(3)).await;
    assert!(!node.proposer.propose(later).await.unwrap().is_denied());
}

/// Only releases that know shared keys can read an entry with the common data of many approvals.
#[tokio::test]
async fn approvals_are_stored_together_only_under_rules_with_shared_keys() {
    for rules in [RULES_WITH_SHARED - 1, RULES_WITH_SHARED] {
        let node = LoneNode::with_rules(rules).await;
        let first = node.proposer.propose(approve(KeyId([1; 32]), 1)).await.unwrap();
        assert!(first.is_denied(), "{first:?}");
        assert_eq!(node.proposer.appender.rules.load(Ordering::Relaxed), rules);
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
        command(key, Action::Freeze { expected_version: 1, reason: long.clone() })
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
        command(keys[0], Action::Handover { expected_epoch, to, reason, grounds })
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
        let take = Action::Handover { expected_epoch: Epoch(1), to, reason: reason("drill"), grounds };
        let take = command(key, take);
        let (answer, _verdict) = reply::open(&Arc::default(), &take);
        let (_, sent) = admit_all(identity, identity.leadership(), vec![Waiting { command: take, answer }]);
        assert!(!is_renewed(key), "the move is open");
        settle_all(identity, &sent, &outcome);
        assert_eq!(is_renewed(key), is_settled, "{outcome:?}");
    }
}
