//! Reserved windows from end to end: what is signed without the guard cluster, and how many heights are lost after a
//! crash and after an orderly stop.

use crate::rig::{CHAIN, FLOOR, Node, Rig, precommit, prevote};
use interlock_client::fake_guard::{PATIENCE, ReserveAnswer};
use interlock_core::Rule;
use interlock_privval::{Timestamp, Vote, vote_sign_bytes};
use interlock_signer::Signer;

/// Heights that may be reserved beyond a request.
const AHEAD: u64 = 4;

async fn windows() -> (Rig, Signer, Node) {
    let rig = Rig::new().await;
    rig.guard.allow_windows(rig.key_id, AHEAD);
    let (signer, node) = rig.start_holder("alpha").await;
    (rig, signer, node)
}

/// Signs the votes of whole heights.
async fn sign(node: &mut Node, heights: impl IntoIterator<Item = i64>) {
    for height in heights {
        node.vote(prevote(height, 1)).await.unwrap();
        node.vote(precommit(height, 1, b"")).await.unwrap();
    }
}

fn heights(rig: &Rig, signer: &str) -> Vec<u64> {
    let mut heights: Vec<u64> = rig.tap(signer).iter().map(|line| line["height"].as_u64().unwrap()).collect();
    heights.dedup();
    heights
}

async fn wait_window(rig: &Rig, up_to_height: Option<u64>) {
    let what = format!("the window up to {up_to_height:?}");
    let open = |inner: &interlock_client::fake_guard::Inner| {
        (inner.state.key(rig.key_id).unwrap().window_height == up_to_height).then_some(())
    };
    rig.guard.wait(&what, open).await;
}

async fn wait_released(rig: &Rig) {
    let free = |inner: &interlock_client::fake_guard::Inner| {
        inner.state.key(rig.key_id).unwrap().holder.is_none().then_some(())
    };
    rig.guard.wait("the lease to be given back", free).await;
}

/// A standby whose node is connected, and which holds no lease yet.
async fn standby(rig: &Rig, name: &str) -> (Signer, Node) {
    let mut node = Node::bind().await;
    let signer = rig.start(name, &node.address()).await;
    node.accept().await;
    (signer, node)
}

#[tokio::test]
async fn inside_a_window_no_message_is_sent_and_nothing_is_written() {
    let (rig, _signer, mut node) = windows().await;
    node.vote(prevote(5, 1)).await.unwrap();
    assert_eq!(rig.guard.window(rig.key_id), Some(5 + AHEAD));
    let file = rig.path("state-alpha/val.watermark");
    let before = std::fs::read(&file).unwrap();

    rig.guard.set_leader(None);
    let signed = node.vote(precommit(5, 1, b"")).await.unwrap();
    rig.verify(&vote_sign_bytes(CHAIN, &precommit(5, 1, b"")), &signed.signature);
    sign(&mut node, 6..=9).await;
    assert_eq!(std::fs::read(&file).unwrap(), before);
    assert!(rig.guard.shared.inner().asked.is_empty(), "the guard was asked for an approval");
    let error = node.vote(prevote(10, 1)).await.unwrap_err();
    assert!(error.starts_with("guard cluster unavailable"), "{error}");
    assert_eq!(heights(&rig, "alpha"), [5, 6, 7, 8, 9]);
}

#[tokio::test]
async fn a_window_is_extended_before_it_ends_and_no_request_waits_for_it() {
    let (rig, _signer, mut node) = windows().await;
    sign(&mut node, 5..=6).await;
    assert_eq!(rig.guard.window(rig.key_id), Some(9), "no earlier than need be");
    sign(&mut node, [7]).await;
    wait_window(&rig, Some(11)).await;
    rig.guard.set_leader(None);
    sign(&mut node, 8..=9).await;
    // The answer to the extension may still be on its way. Without a leader, there are no new reservations.
    let extended = async { while node.vote(prevote(10, 1)).await.is_err() {} };
    tokio::time::timeout(PATIENCE, extended).await.expect("the window was not extended");
    sign(&mut node, [11]).await;
    node.vote(prevote(12, 1)).await.unwrap_err();
}

#[tokio::test]
async fn windows_are_reserved_because_of_requests_that_are_there_and_no_further_than_allowed() {
    let (rig, _signer, mut node) = windows().await;
    for height in 5..=40 {
        sign(&mut node, [height]).await;
        let inner = rig.guard.shared.inner();
        let newest = inner.reserved.iter().map(|asked| asked.height).max().unwrap();
        assert!(newest <= u64::try_from(height).unwrap(), "reserved at {newest} before it was asked for");
    }
    let inner = rig.guard.shared.inner();
    assert!(inner.asked.is_empty(), "every height was signed from memory");
    assert!(inner.reserved.len() <= 36, "{} reservations for 36 heights", inner.reserved.len());
    assert!(inner.reserved.iter().all(|asked| asked.up_to_height == asked.height + AHEAD));
}

#[tokio::test]
async fn repeats_and_refusals_in_a_window_are_those_of_the_rules() {
    let (rig, _signer, mut node) = windows().await;
    sign(&mut node, [5]).await;
    let first = node.vote(prevote(6, 1)).await.unwrap();
    let later = Vote { timestamp: Some(Timestamp { seconds: 1_800_000_000, nanos: 0 }), ..prevote(6, 1) };
    let again = node.vote(later).await.unwrap();
    assert_eq!((again.timestamp, again.signature), (first.timestamp, first.signature));
    let error = node.vote(prevote(6, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
    let error = node.vote(precommit(5, 2, b"")).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark"), "{error}");
    // The lock is part of the approval rules, not of the local watermark. This is an unlocking prevote of another
    // round.
    node.vote(precommit(6, 1, b"")).await.unwrap();
    node.vote(Vote { round: 1, ..prevote(6, 2) }).await.unwrap();
    assert_eq!(rig.guard.approved(rig.key_id), None, "the guard knows of none of this");
}

#[tokio::test]
async fn a_killed_holder_costs_what_is_left_of_its_window_and_no_height_more() {
    let (rig, alpha, mut alpha_node) = windows().await;
    let (beta, mut beta_node) = standby(&rig, "beta").await;
    sign(&mut alpha_node, 5..=6).await;
    drop(alpha);
    rig.grant("beta", beta.holder().incarnation);
    for height in 7..=9 {
        let error = beta_node.vote(prevote(height, 1)).await.unwrap_err();
        assert!(error.starts_with("R9 AboveFloor"), "{error}");
    }
    sign(&mut beta_node, [10]).await;
    let skipped = 10 - 1 - heights(&rig, "alpha").last().unwrap();
    assert!(skipped <= AHEAD, "{skipped} heights");

    // The file of alpha excludes the same heights. So the next process of alpha does not need to ask a guard node.
    drop(beta);
    let config = rig.config("alpha", &alpha_node.address());
    let alpha = Signer::start(&config, Some(&rig.tap_path("alpha"))).await.unwrap();
    let me = alpha.holder().incarnation;
    rig.grant("alpha", me);
    alpha_node.accept().await;
    let error = alpha_node.vote(prevote(9, 1)).await.unwrap_err();
    assert!(
        error.starts_with("S7 local watermark: height 9 round 0 prevote is not above the floor"),
        "{error}"
    );
    let floor = i64::try_from(rig.guard.floor(rig.key_id)).unwrap();
    sign(&mut alpha_node, [floor + 1]).await;
}

#[tokio::test]
async fn an_orderly_stop_in_the_middle_of_a_height_skips_nothing() {
    let (rig, alpha, mut alpha_node) = windows().await;
    let (beta, mut beta_node) = standby(&rig, "beta").await;
    sign(&mut alpha_node, 5..=6).await;
    alpha_node.vote(prevote(7, 1)).await.unwrap();
    alpha.shutdown().await;
    assert_eq!((rig.guard.holder(rig.key_id), rig.guard.floor(rig.key_id)), (None, FLOOR));
    rig.grant("beta", beta.holder().incarnation);
    beta_node.vote(precommit(7, 1, b"")).await.unwrap();
    sign(&mut beta_node, 8..=9).await;

    // Alpha's own file has what was signed in the window.
    let config = rig.config("alpha", &alpha_node.address());
    let alpha = Signer::start(&config, Some(&rig.tap_path("alpha"))).await.unwrap();
    let me = alpha.holder().incarnation;
    rig.grant("alpha", me);
    alpha_node.accept().await;
    let error = alpha_node.vote(prevote(7, 2)).await.unwrap_err();
    assert!(error.starts_with("S7 local watermark: double sign"), "{error}");
}

/// A second release, without the window, would exclude its heights.
#[tokio::test]
async fn a_stop_during_a_drain_gives_the_lease_back_once_and_with_its_window() {
    let (rig, alpha, mut node) = windows().await;
    sign(&mut node, [5]).await;
    rig.guard.shared.inner().release_cuts.extend([false, false]);
    rig.guard.drain(rig.key_id, 20_000);
    let released = |inner: &interlock_client::fake_guard::Inner| (!inner.released.is_empty()).then_some(());
    rig.guard.wait("the first attempt to give the lease back", released).await;
    alpha.shutdown().await;
    assert_eq!((rig.guard.holder(rig.key_id), rig.guard.floor(rig.key_id)), (None, FLOOR));
    assert!(rig.guard.shared.inner().released.iter().all(|asked| asked.give_back.is_some()));
}

/// The holder learns of the move at some time. Until then, it signs only inside its window.
async fn until_refused(node: &mut Node) -> String {
    for height in 6..=9 {
        if let Err(error) = node.vote(prevote(height, 1)).await {
            return error;
        }
    }
    node.vote(prevote(10, 1)).await.unwrap_err()
}

#[tokio::test]
async fn a_lease_that_moved_ends_the_window_when_it_is_heard_of_and_at_its_end_at_the_latest() {
    let (rig, _alpha, mut alpha_node) = windows().await;
    let (beta, mut beta_node) = standby(&rig, "beta").await;
    sign(&mut alpha_node, [5]).await;
    rig.grant("beta", beta.holder().incarnation);
    let error = until_refused(&mut alpha_node).await;
    assert!(error.starts_with("R4 HolderMatches") || error.starts_with("R5 EpochCurrent"), "{error}");
    assert!(alpha_node.vote(prevote(9, 2)).await.is_err(), "once refused, nothing more");
    let newest_of_alpha = *heights(&rig, "alpha").last().unwrap();
    assert!(beta_node.vote(prevote(9, 1)).await.unwrap_err().starts_with("R9 "));
    sign(&mut beta_node, [10]).await;
    assert!(newest_of_alpha <= 9 && heights(&rig, "beta") == [10]);
}

/// As soon as the holder knows of the move, it refuses a height beyond the window. Then it also refuses heights inside
/// it.
#[tokio::test]
async fn once_a_move_is_heard_of_nothing_more_is_signed_in_the_window() {
    let (rig, _alpha, mut node) = windows().await;
    let (beta, _beta_node) = standby(&rig, "beta").await;
    sign(&mut node, [5]).await;
    // No guard node leads any more. So the holder can only learn from an update that the lease has moved.
    rig.guard.set_leader(None);
    rig.grant("beta", beta.holder().incarnation);
    let heard = async {
        while !node.vote(prevote(20, 1)).await.unwrap_err().starts_with("R4 HolderMatches: beta/") {}
    };
    tokio::time::timeout(PATIENCE, heard).await.expect("the news never came");
    let error = node.vote(prevote(6, 1)).await.unwrap_err();
    assert!(error.starts_with("R4 HolderMatches: beta/"), "{error}");
    assert_eq!(heights(&rig, "alpha"), [5]);
}

#[tokio::test]
async fn a_frozen_key_ends_the_window() {
    let (rig, _alpha, mut node) = windows().await;
    sign(&mut node, [5]).await;
    rig.guard.freeze(rig.key_id);
    let error = until_refused(&mut node).await;
    assert!(error.starts_with("R3 KeyActive"), "{error}");
    assert!(node.vote(prevote(9, 2)).await.is_err());
}

/// After a freeze, the holder keeps a lease without a window. So it must be able to open one later.
#[tokio::test]
async fn a_key_that_was_frozen_before_its_first_window_signs_again_under_the_same_lease() {
    let (rig, _signer, mut node) = windows().await;
    rig.guard.script_reserve(ReserveAnswer::Deny(Rule::KeyActive));
    let error = node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.starts_with("R3 KeyActive"), "{error}");
    sign(&mut node, 5..=6).await;
    assert_eq!(rig.guard.window(rig.key_id), Some(5 + AHEAD));
}

#[tokio::test]
async fn a_reservation_of_unknown_outcome_opens_nothing_and_is_asked_for_again() {
    let (rig, _signer, mut node) = windows().await;
    rig.guard.script_reserve(ReserveAnswer::Cut { commit: true });
    let asking = node.vote(prevote(5, 1));
    let electing = async {
        wait_window(&rig, Some(9)).await;
        rig.guard.set_leader(None);
    };
    let (refused, ()) = tokio::join!(asking, electing);
    assert!(refused.unwrap_err().contains("not signed, unknown outcome"));
    assert!(rig.tap("alpha").is_empty());
    rig.guard.set_leader(Some(1));
    sign(&mut node, [5]).await;
    assert!(rig.guard.shared.inner().asked.is_empty());
}

/// The answer was lost. A stop after that gives back a window that this process never used.
#[tokio::test]
async fn a_window_that_was_never_heard_of_is_given_back_all_the_same() {
    let (rig, signer, mut node) = windows().await;
    rig.guard.script_reserve(ReserveAnswer::Cut { commit: true });
    let asking = node.vote(prevote(5, 1));
    let electing = async {
        wait_window(&rig, Some(9)).await;
        rig.guard.set_leader(None);
    };
    let (refused, ()) = tokio::join!(asking, electing);
    refused.unwrap_err();
    rig.guard.set_leader(Some(1));
    signer.shutdown().await;
    assert_eq!((rig.guard.holder(rig.key_id), rig.guard.floor(rig.key_id)), (None, FLOOR));
}

#[tokio::test]
async fn a_window_of_another_lease_or_process_opens_nothing() {
    let (rig, _signer, mut node) = windows().await;
    rig.guard.script_reserve(ReserveAnswer::Change(|reserved| reserved.epoch += 1));
    let error = node.vote(prevote(5, 1)).await.unwrap_err();
    assert!(error.contains("epoch"), "{error}");
    rig.guard.script_reserve(ReserveAnswer::Change(|reserved| {
        reserved.holder.as_mut().unwrap().incarnation = vec![9; 16];
    }));
    assert!(node.vote(prevote(5, 1)).await.unwrap_err().contains("but the window belongs to alpha/09090909"));
    assert!(rig.tap("alpha").is_empty());
}

/// The guard cluster has the window, but this process does not. No node says that windows are allowed.
#[tokio::test]
async fn an_approval_that_meets_our_own_window_asks_for_the_window() {
    let rig = Rig::new().await;
    rig.guard.shared.inner().withholds_windows = true;
    rig.guard.allow_windows(rig.key_id, AHEAD);
    let (_signer, mut node) = rig.start_holder("alpha").await;
    rig.guard.reserve_as(rig.key_id, 5, 5 + AHEAD);
    sign(&mut node, 5..=6).await;
    assert_eq!(rig.guard.window(rig.key_id), Some(9));
    let inner = rig.guard.shared.inner();
    assert_eq!((inner.asked.len(), inner.reserved.len()), (1, 1));
}

#[tokio::test]
async fn an_extension_that_is_refused_leaves_the_window_to_its_end() {
    let (rig, _signer, mut node) = windows().await;
    sign(&mut node, 5..=6).await;
    rig.guard.script_reserve(ReserveAnswer::Deny(Rule::JumpBounded));
    sign(&mut node, [7]).await;
    let refused = |inner: &interlock_client::fake_guard::Inner| (inner.reserved.len() >= 2).then_some(());
    rig.guard.wait("the extension", refused).await;
    sign(&mut node, 8..=9).await;
}

#[tokio::test]
async fn a_refusal_ends_the_window_also_after_an_attempt_with_an_unknown_outcome() {
    let (rig, _signer, mut node) = windows().await;
    sign(&mut node, 5..=6).await;
    rig.guard.script_reserve(ReserveAnswer::Cut { commit: false });
    rig.guard.script_reserve(ReserveAnswer::Deny(Rule::KeyActive));
    node.vote(prevote(7, 1)).await.unwrap();
    rig.guard.wait("the refusal", |inner| inner.reserve_scripts.is_empty().then_some(())).await;
    // From now on, only the old window could sign.
    rig.guard.set_leader(None);
    let ended = async {
        for round in 1.. {
            if node.vote(Vote { round, ..prevote(7, 1) }).await.is_err() {
                break;
            }
        }
    };
    tokio::time::timeout(PATIENCE, ended).await.expect("the window stays open");
}

/// A planned failover: the holder completes the height and gives its window back. The next holder continues with the
/// next height.
#[tokio::test]
async fn a_drained_holder_gives_its_window_back_and_signs_nothing_more() {
    let (rig, _alpha, mut alpha_node) = windows().await;
    let (beta, mut beta_node) = standby(&rig, "beta").await;
    sign(&mut alpha_node, 5..=6).await;
    alpha_node.vote(prevote(7, 1)).await.unwrap();
    rig.guard.drain(rig.key_id, 20_000);
    alpha_node.vote(precommit(7, 1, b"")).await.unwrap();
    wait_released(&rig).await;
    let error = alpha_node.vote(prevote(8, 1)).await.unwrap_err();
    assert!(error.starts_with("R4 HolderMatches: no signer") || error.contains("is moving"), "{error}");
    assert_eq!((rig.guard.approved(rig.key_id).unwrap().height, rig.guard.floor(rig.key_id)), (7, FLOOR));

    rig.grant("beta", beta.holder().incarnation);
    sign(&mut beta_node, 8..=9).await;
    assert_eq!((heights(&rig, "alpha"), heights(&rig, "beta")), (vec![5, 6, 7], vec![8, 9]));
}

#[tokio::test]
async fn a_release_whose_answer_is_lost_is_sent_again_with_the_same_window() {
    let (rig, _alpha, mut node) = windows().await;
    sign(&mut node, 5..=6).await;
    rig.guard.shared.inner().release_cuts.extend([false, true]);
    rig.guard.drain(rig.key_id, 20_000);
    wait_released(&rig).await;
    let sent = |inner: &interlock_client::fake_guard::Inner| (inner.released.len() >= 3).then_some(());
    rig.guard.wait("the releases", sent).await;
    let released = rig.guard.shared.inner().released.clone();
    assert!(released.iter().all(|sent| sent == &released[0] && sent.give_back.is_some()));
    assert_eq!((rig.guard.approved(rig.key_id).unwrap().height, rig.guard.floor(rig.key_id)), (6, FLOOR));
}

#[tokio::test]
async fn a_lease_is_given_back_as_soon_as_the_guard_is_there_again() {
    let rig = Rig::new().await;
    rig.guard.allow_windows(rig.key_id, AHEAD);
    let mut node = Node::bind().await;
    let mut config = rig.config("alpha", &node.address());
    (config.timing.answer_deadline_ms, config.timing.hold_ms) = (1_000, 300);
    let alpha = rig.start_with("alpha", &config).await;
    rig.grant("alpha", alpha.holder().incarnation);
    node.accept().await;
    sign(&mut node, 5..=6).await;
    rig.guard.set_leader(None);
    rig.guard.drain(rig.key_id, 20_000);
    // A single call does not try so often before its deadline.
    let tried = |inner: &interlock_client::fake_guard::Inner| (inner.released.len() >= 40).then_some(());
    rig.guard.wait("several calls in vain", tried).await;
    rig.guard.set_leader(Some(1));
    wait_released(&rig).await;
    assert_eq!((rig.guard.approved(rig.key_id).unwrap().height, rig.guard.floor(rig.key_id)), (6, FLOOR));
}

/// No known order of events leads to this. But otherwise, an operator would have to move a lease that no signer uses.
#[tokio::test]
async fn a_window_that_is_not_taken_back_is_left_behind_and_the_lease_with_it() {
    let (rig, _alpha, mut node) = windows().await;
    sign(&mut node, 5..=6).await;
    rig.guard.shared.inner().refuses_give_back = true;
    rig.guard.drain(rig.key_id, 20_000);
    wait_released(&rig).await;
    assert_eq!(rig.guard.floor(rig.key_id), 9);
}

/// An extension was on its way when the lease was given back. Its answer opens no window, neither here nor in the file.
#[tokio::test]
async fn an_answer_that_comes_after_the_window_was_closed_opens_nothing() {
    let (rig, alpha, mut node) = windows().await;
    sign(&mut node, 5..=6).await;
    let (open, gate) = tokio::sync::oneshot::channel();
    rig.guard.script_reserve(ReserveAnswer::Gate(gate));
    sign(&mut node, [7]).await;
    wait_window(&rig, Some(11)).await;
    rig.guard.drain(rig.key_id, 20_000);
    wait_released(&rig).await;
    assert_eq!((rig.guard.approved(rig.key_id).unwrap().height, rig.guard.floor(rig.key_id)), (7, FLOOR));
    let before = std::fs::read(rig.path("state-alpha/val.watermark")).unwrap();
    open.send(()).unwrap();
    assert!(node.vote(prevote(8, 1)).await.is_err());
    assert_eq!(std::fs::read(rig.path("state-alpha/val.watermark")).unwrap(), before);

    rig.grant("alpha", alpha.holder().incarnation);
    sign(&mut node, 8..=9).await;
    alpha.shutdown().await;
    assert_eq!(rig.guard.floor(rig.key_id), FLOOR);
}
