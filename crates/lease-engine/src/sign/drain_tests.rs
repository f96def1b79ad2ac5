//! Each way in which a height ends, and each way in which a drain order ends.

use super::*;
use Step::{Precommit, Prevote, Proposal};
use std::time::Duration;

const E3: Epoch = Epoch(3);

fn at(height: u64, step: Step) -> Position {
    Position { height, round: 0, step }
}

/// A drain whose clock only the test moves.
struct World {
    drain: Drain,
    start: Instant,
}

impl World {
    fn new() -> Self {
        Self { drain: Drain::default(), start: Instant::now() }
    }

    fn time(&self, ms: u64) -> Instant {
        self.start + Duration::from_millis(ms)
    }

    fn enter(&mut self, position: Position, at_ms: u64) -> bool {
        let now = self.time(at_ms);
        self.drain.enter(position, E3, now)
    }

    fn sign(&mut self, position: Position) {
        assert!(self.enter(position, 0));
        self.drain.leave(E3, Some(position));
    }

    /// An order at time zero that ends after 2 s.
    fn order(&mut self, epoch: Epoch) {
        let (until, now) = (self.time(2_000), self.time(0));
        self.drain.order(DrainOrder { epoch, until }, Some(E3), now);
    }

    fn drained(&self) -> Option<Epoch> {
        self.drain.state().drained
    }
}

#[test]
fn a_height_in_the_middle_is_finished_first() {
    let mut world = World::new();
    world.sign(at(7, Proposal));
    world.sign(at(7, Prevote));
    world.order(E3);
    assert_eq!(world.drained(), None, "the precommit of height 7 is still to come");
    assert!(world.enter(at(7, Precommit), 10));
    assert_eq!(world.drained(), None, "in progress");
    world.drain.leave(E3, Some(at(7, Precommit)));
    assert_eq!(world.drained(), Some(E3));
    assert!(!world.enter(at(8, Prevote), 20), "the next height is the successor's");
}

#[test]
fn between_two_heights_and_before_the_first_it_is_drained_at_once() {
    let mut world = World::new();
    world.order(E3);
    assert_eq!(world.drained(), Some(E3), "nothing was asked under this lease");

    let mut world = World::new();
    world.sign(at(7, Precommit));
    world.order(E3);
    assert_eq!(world.drained(), Some(E3));
}

#[test]
fn what_happened_under_an_older_lease_does_not_count() {
    let mut world = World::new();
    assert!(world.drain.enter(at(5, Prevote), Epoch(1), world.start));
    world.drain.leave(Epoch(1), Some(at(5, Prevote)));
    world.order(E3);
    assert_eq!(world.drained(), Some(E3));
}

#[test]
fn a_height_whose_precommit_never_comes_ends_with_the_next_request() {
    let mut world = World::new();
    world.sign(at(7, Prevote));
    world.order(E3);
    assert!(!world.enter(at(8, Proposal), 10));
    assert_eq!(world.drained(), Some(E3));
}

/// Two nodes behind one key: one is a height further, while a request of the other is in progress.
#[test]
fn what_is_in_progress_is_waited_for() {
    let mut world = World::new();
    world.sign(at(7, Prevote));
    assert!(world.enter(at(7, Precommit), 0));
    world.order(E3);
    assert!(!world.enter(at(8, Prevote), 10));
    assert_eq!(world.drained(), None);
    world.drain.leave(E3, None);
    assert_eq!(world.drained(), Some(E3));
}

#[test]
fn a_new_round_after_a_precommit_for_nil_is_the_successors() {
    let mut world = World::new();
    world.sign(at(7, Precommit));
    world.order(E3);
    assert!(!world.enter(Position { round: 1, ..at(7, Prevote) }, 10));
}

#[test]
fn a_refused_request_does_not_end_the_height() {
    let mut world = World::new();
    world.sign(at(7, Prevote));
    world.order(E3);
    assert!(world.enter(at(7, Precommit), 10));
    world.drain.leave(E3, None);
    assert_eq!(world.drained(), None);
}

#[test]
fn an_order_about_another_lease_is_ignored() {
    let mut world = World::new();
    world.sign(at(7, Precommit));
    for epoch in [Epoch(2), Epoch(4)] {
        world.order(epoch);
        assert_eq!(world.drain.state(), DrainState { held_back: None, drained: None, until: None });
    }
    let order = DrainOrder { epoch: E3, until: world.time(2_000) };
    world.drain.order(order, None, world.time(0));
    assert_eq!(world.drained(), None, "the lease is not held");
}

#[test]
fn an_order_ends_by_itself_and_signing_goes_on() {
    let mut world = World::new();
    world.sign(at(7, Precommit));
    world.order(E3);
    assert!(!world.enter(at(8, Prevote), 1_999));
    assert!(world.enter(at(8, Prevote), 2_000));
    assert_eq!(world.drain.state(), DrainState { held_back: None, drained: None, until: None });
    world.drain.order(DrainOrder { epoch: E3, until: world.time(2_000) }, Some(E3), world.time(2_100));
    assert_eq!(world.drained(), None, "an order that has ended already");
}

#[test]
fn an_order_that_is_repeated_lasts_longer_and_begins_nothing_anew() {
    let mut world = World::new();
    world.sign(at(7, Prevote));
    world.order(E3);
    assert!(!world.enter(at(8, Prevote), 10));
    world.drain.order(DrainOrder { epoch: E3, until: world.time(3_000) }, Some(E3), world.time(1_000));
    assert_eq!(world.drained(), Some(E3), "also before the next request");
    assert!(!world.enter(at(7, Precommit), 1_100), "the finished height stays finished");
    assert!(!world.enter(at(8, Prevote), 2_500));
    assert_eq!(world.drained(), Some(E3));
}

#[test]
fn a_lease_that_was_left_for_good_is_never_used_again() {
    let mut world = World::new();
    world.sign(at(7, Precommit));
    world.drain.leave_for_good(E3);
    assert!(!world.enter(at(8, Prevote), 10_000));
    assert!(world.drain.enter(at(8, Prevote), Epoch(4), world.time(10_000)), "the next lease is another");
}

#[test]
fn an_answer_of_an_older_lease_does_not_count_for_this_one() {
    let mut world = World::new();
    assert!(world.drain.enter(at(7, Prevote), Epoch(2), world.start));
    assert!(world.enter(at(8, Prevote), 0));
    world.drain.leave(Epoch(2), Some(at(9, Precommit)));
    world.drain.leave(E3, Some(at(8, Prevote)));
    world.order(E3);
    assert_eq!(world.drained(), None);
}

#[test]
fn a_node_that_is_behind_does_not_end_the_height() {
    let mut world = World::new();
    world.sign(at(8, Prevote));
    world.order(E3);
    world.sign(at(7, Precommit));
    assert_eq!(world.drained(), None);
    world.sign(at(8, Precommit));
    assert_eq!(world.drained(), Some(E3));

    let mut world = World::new();
    world.sign(at(7, Precommit));
    assert!(world.enter(at(8, Prevote), 0));
    world.drain.leave(E3, None);
    world.order(E3);
    assert_eq!(world.drained(), None, "the newest precommit is of the height before");
}

#[test]
fn a_precommit_ends_the_height_only_after_the_last_request_in_progress() {
    let mut world = World::new();
    assert!(world.enter(at(7, Prevote), 0));
    world.sign(at(7, Precommit));
    world.order(E3);
    assert!(world.drain.state().until.is_some());
    assert_eq!(world.drain.state().held_back, None);
    world.drain.leave(E3, Some(at(7, Prevote)));
    assert_eq!(world.drained(), Some(E3));
}

#[test]
fn a_new_lease_begins_without_the_heights_and_the_order_of_the_old_one() {
    let (mut world, next) = (World::new(), Epoch(4));
    world.sign(at(9, Precommit));
    world.order(E3);
    assert!(world.drain.enter(at(7, Prevote), next, world.start));
    world.drain.leave(next, Some(at(7, Prevote)));
    world.drain.order(DrainOrder { epoch: next, until: world.time(2_000) }, Some(next), world.start);
    assert_eq!(world.drained(), None);
    assert!(!world.drain.enter(at(8, Prevote), next, world.start));
    assert_eq!(world.drained(), Some(next));
}

#[test]
fn leaving_an_older_lease_opens_no_newer_one() {
    let mut world = World::new();
    world.drain.leave_for_good(E3);
    world.drain.leave_for_good(Epoch(1));
    assert_eq!([2, 3, 4].map(|epoch| world.drain.has_left(Epoch(epoch))), [true, true, false]);
    assert!(!world.drain.enter(at(7, Prevote), Epoch(2), world.start) && !world.enter(at(7, Prevote), 0));
}

#[test]
fn a_repeated_order_finishes_no_height_and_an_expired_one_leaves_nothing_behind() {
    let mut world = World::new();
    world.sign(at(7, Prevote));
    world.order(E3);
    world.order(E3);
    assert_eq!(world.drained(), None);
    assert!(!world.enter(at(8, Prevote), 10));
    world.drain.order(DrainOrder { epoch: E3, until: world.time(5_000) }, Some(E3), world.time(3_000));
    assert_eq!(world.drained(), None, "the first order ended at 2 s");
    assert!(world.enter(at(7, Precommit), 3_010));
}

#[test]
fn the_first_request_under_a_drained_lease_waits_at_any_height() {
    let mut world = World::new();
    assert!(world.drain.enter(at(7, Prevote), Epoch(2), world.start));
    world.order(E3);
    assert!(!world.enter(at(7, Precommit), 10));
}
