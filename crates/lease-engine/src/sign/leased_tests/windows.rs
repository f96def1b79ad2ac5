//! What is on disk before a window is used, and what the signer remembers of a window that it may have.

use super::{FIRST, FLOOR, World, alpha, mark};
use crate::sign::Refused;
use crate::sign::window::HeldLease;
use interlock_client::DrainOrder;
use interlock_client::fake_guard::{PATIENCE, ReserveAnswer};
use interlock_core::cometbft::{Position, Step};
use interlock_core::{Epoch, Rule};
use interlock_gate::watermark::LocalRefusal;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

const AHEAD: u64 = 4;
const ENDING: [Rule; 5] =
    [Rule::KeyKnown, Rule::ClusterMatches, Rule::KeyActive, Rule::HolderMatches, Rule::EpochCurrent];

impl World {
    /// A holder that signed height 5, in a window up to height 9.
    async fn in_window() -> Self {
        let world = Self::new(AHEAD).await;
        world.sign(5, 1).await.unwrap();
        world
    }

    /// A holder whose window up to height 9 is open in the guard cluster only.
    async fn with_unknown_window() -> Self {
        let world = Self::new(AHEAD).await;
        world.guard.script_reserve(ReserveAnswer::Change(|reserved| reserved.epoch += 1));
        assert!(matches!(world.sign(5, 1).await, Err(Refused::Unknown(_))));
        assert_eq!((world.guard.window(world.key), world.window().await), (Some(9), None));
        world
    }

    async fn window(&self) -> Option<u64> {
        self.signer.state.lock().await.window.up_to_height()
    }

    async fn open_window(&self, height: u64, deadline: Instant) -> Result<(), Refused> {
        let (state, held) =
            (Arc::clone(&self.signer.state).lock_owned().await, HeldLease { epoch: FIRST, ahead: AHEAD });
        Box::pin(self.signer.open_window(state, held, height, deadline)).await.map(drop)
    }

    /// Waits until no request and no extension runs. Each of them has a handle of the signer.
    async fn settle(&self) {
        let idle = async {
            while Arc::strong_count(&self.signer) > 1 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(PATIENCE, idle).await.expect("a task does not end");
    }

    /// Returns the lease as at a shutdown. The result is the floor of the guard cluster.
    async fn leave(&self) -> u64 {
        Box::pin(Arc::clone(&self.signer).give_back_at_exit(FIRST, Instant::now() + PATIENCE)).await;
        assert_eq!(self.guard.holder(self.key), None);
        self.guard.floor(self.key)
    }

    fn reserved(&self) -> usize {
        self.guard.shared.inner().reserved.len()
    }
}

#[tokio::test]
async fn the_end_of_a_window_is_on_disk_after_each_extension() {
    let world = World::in_window().await;
    assert_eq!(world.durable().reach_height(), 9);
    for (height, end) in [(6, 9), (7, 11), (8, 11), (9, 13), (13, 17), (18, 22)] {
        world.sign(height, 1).await.unwrap();
        world.settle().await;
        assert_eq!((world.window().await, world.durable().reach_height()), (Some(end), end), "{height}");
        let (health, position) = (world.signer.health.now().unwrap(), Some(mark(height, 1).position));
        assert_eq!((health.asked, health.signed), (position, position));
    }
    assert_eq!(world.asked(), 0);
}

#[tokio::test]
async fn a_window_whose_end_is_not_on_disk_is_not_used() {
    let world = World::new(AHEAD).await;
    world.fail_after(0);
    assert!(matches!(world.sign(5, 1).await, Err(Refused::Local(LocalRefusal::Failed { .. }))));
    assert_eq!((world.window().await, world.is_lost()), (None, true));

    let world = World::in_window().await;
    world.fail_after(0);
    world.sign(7, 1).await.unwrap();
    world.settle().await;
    assert_eq!((world.window().await, world.is_lost()), (Some(9), true));
    assert!(matches!(world.sign(8, 1).await, Err(Refused::Local(LocalRefusal::Failed { .. }))));
    assert_eq!(world.leave().await, FLOOR, "the window is returned without the disk");
    assert_eq!(world.guard.approved(world.key), Some(mark(7, 1).position));
}

#[tokio::test]
async fn only_a_refusal_about_the_lease_or_the_key_ends_a_window() {
    for rule in ENDING.into_iter().chain([Rule::JumpBounded]) {
        let left = (!ENDING.contains(&rule)).then_some(9);
        let world = World::in_window().await;
        world.guard.script_reserve(ReserveAnswer::Deny(rule));
        world.sign(7, 1).await.unwrap();
        world.settle().await;
        assert_eq!(world.window().await, left, "an extension: {rule}");
        assert_eq!(world.durable().reach_height(), 9);
    }
    for (rule, left) in [(Rule::KeyActive, None), (Rule::JumpBounded, Some(9))] {
        let world = World::in_window().await;
        world.guard.script_reserve(ReserveAnswer::Deny(rule));
        let is_open = world.open_window(10, Instant::now() + PATIENCE).await.is_ok();
        assert_eq!((is_open, world.window().await), (left.is_some(), left), "a request: {rule}");
    }
}

#[tokio::test]
async fn without_a_window_the_single_vote_is_approved() {
    let world = World::new(AHEAD).await;
    world.guard.script_reserve(ReserveAnswer::Deny(Rule::JumpBounded));
    world.sign(5, 1).await.unwrap();
    assert_eq!((world.asked(), world.durable().reach_height()), (1, 5));
    assert_eq!((world.leave().await, world.reserved()), (FLOOR, 1), "no window is in doubt");
}

#[tokio::test]
async fn a_window_of_unknown_outcome_is_returned_whatever_the_next_reservation_meets() {
    let world = World::with_unknown_window().await;
    world.guard.set_leader(None);
    assert!(matches!(world.open_window(6, Instant::now()).await, Err(Refused::Unavailable(_))));
    world.guard.set_leader(Some(1));
    assert_eq!(world.leave().await, FLOOR);

    let world = World::with_unknown_window().await;
    world.open_window(1_000_000_000_000, Instant::now() + PATIENCE).await.unwrap();
    assert_eq!(world.leave().await, FLOOR);

    let world = World::new(AHEAD).await;
    world.guard.script_reserve(ReserveAnswer::Cut { commit: true });
    world.guard.script_reserve(ReserveAnswer::Deny(Rule::JumpBounded));
    world.open_window(5, Instant::now() + PATIENCE).await.unwrap();
    assert_eq!(world.leave().await, FLOOR);
}

#[tokio::test]
async fn a_drain_returns_a_window_of_unknown_outcome() {
    let world = World::with_unknown_window().await;
    let (orders, received) = watch::channel(None);
    tokio::spawn(Arc::clone(&world.signer).follow_drains(received));
    world.signer.drain_gate.enter(mark(5, 1).position, FIRST).unwrap().signed(precommit(5));
    orders.send_replace(Some(DrainOrder { epoch: FIRST, until: Instant::now() + 3 * PATIENCE }));
    world
        .guard
        .wait("a free lease", |inner| inner.state.key(world.key)?.holder.is_none().then_some(()))
        .await;
    assert_eq!(
        (world.guard.floor(world.key), world.signer.health.now().unwrap().drained_epoch),
        (FLOOR, None)
    );
}

fn precommit(height: u64) -> Position {
    Position { step: Step::Precommit, ..mark(height, 1).position }
}

#[tokio::test]
async fn after_the_lease_is_returned_the_file_has_the_newest_mark_and_nothing_is_signed() {
    let world = World::in_window().await;
    world.sign(6, 1).await.unwrap();
    assert_eq!(world.leave().await, FLOOR);
    let durable = world.durable();
    assert!(matches!(durable.check(mark(6, 2)), Err(LocalRefusal::Conflict { .. })));
    assert_eq!(durable.check(mark(7, 1)), Ok(()));
    let stopped = || world.hear(|view| (view.holder, view.active) = (None, false));
    assert!(matches!(world.sign_after_wait(7, stopped).await, Err(Refused::NoLease { .. })));
    assert_eq!((world.asked(), world.reserved()), (0, 1));
}

#[tokio::test]
async fn a_drain_allows_no_extension_and_no_further_height_of_the_window() {
    let world = World::in_window().await;
    world.signer.drain_gate.enter(mark(7, 1).position, FIRST).unwrap();
    world.order_drain();
    world.sign(7, 1).await.unwrap();
    world.settle().await;
    assert_eq!(world.reserved(), 1);
    let moved =
        || world.hear(|view| (view.holder, view.approved) = (Some(alpha(2)), Some(mark(9, 1).position)));
    assert!(matches!(world.sign_after_wait(8, moved).await, Err(Refused::NoLease { .. })));
}

#[tokio::test]
async fn the_window_of_an_earlier_lease_is_neither_used_nor_mistaken_for_the_new_one() {
    let world = World::in_window().await;
    world.move_lease_away_and_back();
    world.hear(|view| (view.epoch, view.window_heights) = (Epoch(3), 0));
    let refused = world.sign(6, 1).await.unwrap_err();
    assert!(matches!(&refused, Refused::Denied(refusal) if refusal.is(Rule::AboveFloor)), "{refused}");
    assert_eq!((world.window().await, world.reserved()), (None, 1));
    world.hear(|view| view.window_heights = AHEAD);
    world.sign(10, 1).await.unwrap();
    let mut state = world.signer.state.lock().await;
    // The refusal of an extension under the earlier lease may arrive now.
    state.lose_window(FIRST);
    state.watermark.write().unwrap();
    assert_eq!((state.window.up_to_height(), world.durable().reach_height()), (Some(14), 14));
    assert!(state.may_have_window(Epoch(3)) && !state.may_have_window(FIRST));
}

#[tokio::test]
async fn a_refusal_because_of_an_unknown_window_is_retried_exactly_once() {
    for is_reserved_again in [true, false] {
        let world = World::new(AHEAD).await;
        world.hear(|view| view.window_heights = 0);
        world.guard.reserve_as(world.key, 5, 9);
        if is_reserved_again {
            world.sign(5, 1).await.unwrap();
            assert_eq!((world.asked(), world.window().await.is_some()), (1, true));
        } else {
            world.guard.script_reserve(ReserveAnswer::Deny(Rule::JumpBounded));
            let refused = world.sign(5, 1).await.unwrap_err();
            assert!(matches!(&refused, Refused::Denied(by) if by.is(Rule::WindowRespected)), "{refused}");
            assert_eq!(world.asked(), 2);
        }
    }
}

#[tokio::test]
async fn a_request_that_gets_its_turn_too_late_is_not_signed_in_the_window() {
    let world = World::in_window().await;
    world.settle().await;
    let state = world.signer.state.lock().await;
    tokio::time::pause();
    let release = async {
        for _ in 0..20 {
            tokio::task::yield_now().await;
        }
        drop(state);
        // The node still waits, but an answer might not reach it any more.
        tokio::time::advance(Duration::from_millis(world.signer.timing.answer_deadline_ms - 25)).await;
    };
    let (answer, ()) = tokio::join!(world.sign(6, 1), release);
    tokio::time::resume();
    assert!(matches!(answer, Err(Refused::Late)), "{answer:?}");
    world.sign(6, 2).await.unwrap();
}
