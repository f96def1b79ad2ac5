//! Tests what happens to batches. Callers cannot see this from outside.

use super::*;
use crate::test_nodes::{eventually, nodes};
use futures::future::join_all;
use interlock_core::{ClusterId, Epoch, Holder, Incarnation, KeyId};
use openraft::async_runtime::WatchReceiver as _;

#[test]
fn what_this_program_does_not_understand_never_enters_the_log() {
    let cluster = ClusterId([1; 16]);
    let raise = |rules| {
        let action = Action::RaiseRules { expected_rules: 1, rules };
        check_understood(&Command { cluster, key: KeyId::of_cluster(cluster), action })
    };
    assert_eq!(raise(RULES_NEWEST), Ok(()));
    let refused = raise(RULES_NEWEST + 1).unwrap_err();
    assert!(matches!(refused, ProposeError::NotCommitted { .. }), "{refused}");
}

/// A command that is denied in every state.
fn denied(cluster: ClusterId) -> Command {
    let holder = Holder { signer: "alpha".parse().unwrap(), incarnation: Incarnation([1; 16]) };
    let action = Action::Release { holder, epoch: Epoch(1), give_back: None };
    Command { cluster, key: KeyId([3; 32]), action }
}

fn batch(cluster: ClusterId) -> Batch {
    Batch::new(vec![denied(cluster)]).unwrap()
}

async fn leadership(raft: &Raft) -> LeaderId {
    eventually("a leader", async || raft.as_leader().ok().map(|leader| *leader.leader_id())).await
}

async fn state_of(raft: &Raft) -> StateHandle {
    raft.with_state_machine(|machine| Box::pin(std::future::ready(machine.handle()))).await.unwrap()
}

/// `None` until the node has appended its own first entry, which these tests must not count.
async fn first_rules_of(raft: &Raft) -> Option<()> {
    let rules = state_of(raft).await.read(|applied| applied.state.rule_version());
    (rules == RULES_NEWEST).then_some(())
}

/// A leader can lose its leadership and get it back. In between, another leader may have renewed the holder's lease.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_one_term_admitted_is_not_appended_in_another() {
    let (mut nodes, _dir) = nodes(1).await;
    let node = nodes.remove(0);
    let (raft, cluster) = (node.raft.clone(), ClusterId([1; 16]));
    let now = leadership(&raft).await;
    let earlier = LeaderId { term: now.term - 1, ..now };
    let refused = write(&raft, batch(cluster), Some(earlier)).await;
    assert!(matches!(refused, Err(ProposeError::NotCommitted { .. })), "{refused:?}");
    let applied = write(&raft, batch(cluster), Some(now)).await.unwrap();
    assert!(matches!(applied.as_slice(), [Verdict::Denied(_)]), "{applied:?}");
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_consensus_did_with_a_batch_is_unknown_when_it_has_stopped() {
    let (mut nodes, _dir) = nodes(1).await;
    let node = nodes.remove(0);
    let raft = node.raft.clone();
    let leader = leadership(&raft).await;
    node.shutdown().await;
    for in_term in [None, Some(leader)] {
        let outcome = write(&raft, batch(ClusterId([1; 16])), in_term).await;
        assert!(matches!(outcome, Err(ProposeError::Unknown(_))), "{in_term:?}: {outcome:?}");
    }
}

/// Several times more than the batches that may wait for a disk.
const PROPOSALS: u64 = 6 * BATCHES_UNSYNCED_MAX as u64;

/// A leader whose followers have ended. On a busy machine, another node can win an election before they end. Then
/// there is no leader, and a new cluster is necessary.
async fn leader_without_followers() -> (crate::RunningNode, interlock_testkit::NodeFiles) {
    loop {
        let (mut nodes, files) = nodes(3).await;
        // A new leader accepts no proposals until a majority has answered it.
        let at = eventually("a leader that commits", async || {
            let at = nodes.iter().position(|node| node.raft.as_leader().is_ok())?;
            first_rules_of(&nodes[at].raft).await?;
            write(&nodes[at].raft, batch(ClusterId([1; 16])), None).await.ok().map(|_| at)
        })
        .await;
        let node = nodes.remove(at);
        join_all(nodes.into_iter().map(crate::RunningNode::shutdown)).await;
        if node.raft.as_leader().is_ok() {
            return (node, files);
        }
        node.shutdown().await;
    }
}

/// Followers that do not answer are like a very long round trip. Bug: the fifth caller waited for the answer to the
/// first one. With 64 callers and a round trip of 80 ms, an approval took two round trips.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_proposal_does_not_wait_for_the_answers_to_earlier_ones() {
    let (node, _files) = leader_without_followers().await;
    let raft = node.raft.clone();
    let state = state_of(&raft).await;
    let proposer = Proposer::start(
        raft.clone(),
        Leadership::new(raft.clone()),
        state,
        Arc::default(),
        Arc::default(),
        None,
    );
    let appended = || raft.metrics().borrow_watched().last_log_index.unwrap_or(0);
    let (before, mut callers) = (appended(), Vec::new());
    for asked in 1..=PROPOSALS {
        let (proposer, command) = (proposer.clone(), denied(ClusterId([1; 16])));
        callers.push(tokio::spawn(async move { proposer.propose(command).await }));
        eventually("an entry for each proposal, none of them committed", async || {
            (appended() >= before + asked).then_some(())
        })
        .await;
    }
    for caller in callers {
        let outcome = caller.await.unwrap();
        assert!(matches!(outcome, Err(ProposeError::Unknown(_))), "nothing can be committed: {outcome:?}");
    }
    node.shutdown().await;
}

/// Bug: each batch had a task of its own, and a later one could run first. A signer that asked for a prevote and its
/// precommit in one call was then denied the prevote.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_of_several_batches_are_applied_in_the_order_of_the_queue() {
    let (mut nodes, _files) = nodes(1).await;
    let node = nodes.remove(0);
    let raft = node.raft.clone();
    leadership(&raft).await;
    eventually("the first rules", async || first_rules_of(&raft).await).await;
    let state = state_of(&raft).await;
    let mut applied = state.subscribe();
    let proposer =
        Proposer::start(raft.clone(), Leadership::new(raft), state, Arc::default(), Arc::default(), None);

    let numbered = |number: usize| {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&(number as u64).to_be_bytes());
        Command { key: KeyId(key), ..denied(ClusterId([1; 16])) }
    };
    let commands: Vec<Command> = (0..BATCH_COMMANDS_MAX * BATCHES_UNSYNCED_MAX).map(numbered).collect();
    for _ in 0..3 {
        proposer.propose_each(commands.clone()).await;

        let mut in_log = Vec::new();
        while in_log.len() < commands.len() {
            in_log.extend(applied.recv().await.unwrap().batch.commands().iter().map(|command| command.key));
        }
        assert!(in_log.is_sorted(), "a batch has overtaken another");
    }
    node.shutdown().await;
}

/// A leader whose only slot is taken by a batch that never gets a result.
struct Stuck {
    node: crate::RunningNode,
    _files: interlock_testkit::NodeFiles,
    proposer: Proposer,
    slot: OwnedSemaphorePermit,
}

impl Stuck {
    async fn new() -> Stuck {
        let (mut nodes, files) = nodes(1).await;
        let node = nodes.remove(0);
        let raft = node.raft.clone();
        leadership(&raft).await;
        eventually("the first rules", async || first_rules_of(&raft).await).await;
        let state = state_of(&raft).await;
        let (queue, waiting) = mpsc::channel(QUEUE_COMMANDS_MAX);
        let identity = Arc::new(IdentityLeases::new(raft.clone(), state.clone()));
        let own_disk = OwnDisk::new(Leadership::new(raft.clone()));
        let appender =
            Appender { identity, raft, own_disk, first_rules: Arc::default(), state, author: None };
        let in_flight = Arc::new(Semaphore::new(1));
        let slot = Arc::clone(&in_flight).acquire_owned().await.unwrap();
        tokio::spawn(run(appender.clone(), Leadership::new(appender.raft.clone()), waiting, in_flight));
        let proposer = Proposer { queue, appender, metrics: Arc::default(), key_files: Arc::default() };
        Stuck { node, _files: files, proposer, slot }
    }

    /// Frees the slot and proposes one more command. Returns how many commands are in the first applied batch.
    async fn applied_with_one_more(self) -> usize {
        let mut applied = self.proposer.appender.state.subscribe();
        drop(self.slot);
        let verdict =
            eventually("a verdict", async || self.proposer.propose(denied(ClusterId([1; 16]))).await.ok());
        assert!(matches!(verdict.await, Verdict::Denied(_)));
        let count = loop {
            match applied.recv().await.unwrap().batch.commands().len() {
                0 => {}
                count => break count,
            }
        };
        self.node.shutdown().await;
        count
    }
}

/// A leader without its majority accepts proposals for a moment longer, and these keep their slots. Bug: later commands
/// waited behind them. Their callers got an unknown outcome, and the commands were still proposed when the majority was
/// back.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_waits_while_nothing_is_committed_is_turned_away_and_never_proposed() {
    let stuck = Stuck::new().await;
    let refused = stuck.proposer.propose(denied(ClusterId([1; 16]))).await;
    assert!(matches!(refused, Err(ProposeError::NotCommitted { .. })), "{refused:?}");
    assert_eq!(stuck.applied_with_one_more().await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_nobody_waits_for_any_more_is_not_proposed() {
    let stuck = Stuck::new().await;
    for _ in 0..3 {
        drop(
            stuck
                .proposer
                .submit(None, denied(ClusterId([1; 16])), |it| stuck.proposer.queue.try_send(it).is_ok())
                .unwrap(),
        );
    }
    assert_eq!(stuck.applied_with_one_more().await, 1);
}

/// After "not committed", a signer may lower its watermark and sign something else. But this entry may still be applied
/// later.
#[tokio::test]
async fn a_verdict_that_is_late_is_unknown_and_not_uncommitted() {
    let metrics = Arc::new(ProposalMetrics::default());
    let action = Action::RaiseRules { expected_rules: 1, rules: 2 };
    let cluster = ClusterId([1; 16]);
    let command = Command { cluster, key: KeyId::of_cluster(cluster), action };
    let (answer, verdict) = reply::open(&metrics, &command);
    let late = decided(verdict, Instant::now()).await;
    assert!(matches!(late, Err(ProposeError::Unknown(_))), "{late:?}");
    drop(answer);
    let (answer, verdict) = reply::open(&metrics, &command);
    drop(answer);
    let gone = decided(verdict, Instant::now() + VERDICT_TIMEOUT).await;
    assert!(matches!(gone, Err(ProposeError::Unknown(_))), "{gone:?}");
}

/// Bug: on a busy machine, the leader told signers that no leader is known.
#[test]
fn a_leader_whose_majority_answers_too_late_says_so() {
    let forward = ForwardToLeader::<TypeConfig>::empty();
    assert_eq!(not_leader_text(&forward), "no leader is known");
    let late = not_leader_text(&forward.with_reason(ForwardReason::LeaseExpired));
    assert!(late.starts_with("this node is the leader, but") && late.contains("load of machines"), "{late}");
}
