//! Tests when leadership moves. Only the test changes the time.

use super::*;

const SETTINGS: LeaderFollows = LeaderFollows { stable_ms: 5_000, quiet_ms: 60_000 };

/// The leader is in region a. Voter 2 is in region b, and voter 3 in region c.
struct World {
    start: Instant,
    memory: Memory,
    view: View,
}

impl World {
    fn new(holders: &[(&str, usize)]) -> Self {
        let start = Instant::now();
        let view = View {
            now: start,
            leading_since: start,
            transferred_at: None,
            region: "a".into(),
            voters: vec![(2, "b".into()), (3, "c".into())],
            holders: BTreeMap::new(),
            unsettled: false,
            epochs: 1,
        };
        let mut world = Self { start, memory: Memory::new(SETTINGS), view };
        world.hold(holders);
        world
    }

    fn hold(&mut self, holders: &[(&str, usize)]) {
        self.view.holders = holders.iter().map(|(region, count)| ((*region).to_owned(), *count)).collect();
    }

    fn look(&mut self, after_s: u64) -> Option<u64> {
        self.view.now = self.start + Duration::from_secs(after_s);
        self.memory.look(&self.view)
    }

    /// Looks once at each second of the range. Returns the first second when leadership should move, and the voter.
    fn first(&mut self, seconds: std::ops::Range<u64>) -> Option<(u64, u64)> {
        seconds.into_iter().find_map(|second| self.look(second).map(|to| (second, to)))
    }
}

/// Bug: after a start or an election, each vote took a second long round trip for a minute.
#[test]
fn the_first_move_after_an_election_needs_only_a_second_look() {
    let mut world = World::new(&[("b", 1)]);
    assert_eq!(world.first(0..200), Some((1, 2)));
}

#[test]
fn a_leader_that_got_the_lead_from_another_stays_for_the_quiet_time() {
    let mut world = World::new(&[("b", 1)]);
    world.view.transferred_at = Some(world.start);
    assert_eq!(world.first(0..200), Some((60, 2)));
}

#[test]
fn an_old_leader_moves_the_lead_to_the_holders_when_that_has_lasted() {
    let mut late = World::new(&[("a", 1)]);
    assert_eq!(late.first(0..100), None);
    late.hold(&[("b", 1)]);
    assert_eq!(late.first(100..200), Some((105, 2)));
}

#[test]
fn only_clearly_more_holders_move_it() {
    for (holders, expected) in [
        (&[("a", 500), ("b", 500)][..], None),
        (&[("a", 400), ("b", 600)], None),
        (&[("a", 300), ("b", 600)], Some(2)),
        (&[("a", 0), ("b", 3), ("c", 4)], Some(3)),
        (&[("b", 3), ("c", 3)], None),
        (&[("b", 3), ("", 3)], None),
        (&[("d", 9)], None),
        (&[], None),
    ] {
        assert_eq!(World::new(holders).first(0..100).map(|(_, to)| to), expected, "{holders:?}");
    }
}

#[test]
fn it_moves_at_most_once_in_the_quiet_time_also_when_the_move_failed() {
    let mut world = World::new(&[("b", 1)]);
    assert_eq!(world.first(0..100), Some((1, 2)));
    world.memory.tried(world.view.now);
    assert_eq!(world.first(2..300), Some((61, 2)));
    world.view.leading_since = world.start + Duration::from_secs(130);
    world.view.transferred_at = Some(world.view.leading_since);
    assert_eq!(world.first(131..300), Some((190, 2)), "another leader gave it back meanwhile");
}

/// Bug: if an agent did not reach the node near the holders, the leadership went there and back every minute.
#[test]
fn moves_that_do_not_last_become_rare_until_one_lasts() {
    const DAY: u64 = 24 * 3_600;
    for lasts_s in [0, 1, 10, 59] {
        let mut world = World::new(&[("b", 1)]);
        let (mut moves, mut back) = (Vec::new(), 0);
        while back < 2 * DAY {
            let (moved, _) = world.first(back..back + DAY / 4 + 1).expect("an attempt within six hours");
            moves.push(moved);
            back = moved + lasts_s;
            world.view.leading_since = world.start + Duration::from_secs(back);
            world.view.transferred_at = Some(world.view.leading_since);
            world.memory.move_failed(world.view.leading_since);
        }
        let on_day = |day: u64| moves.iter().filter(|second| *second / DAY == day).count();
        assert_eq!([on_day(0), on_day(1)], [11, 4], "{moves:?}");
        assert_eq!(moves[1], moves[0] + lasts_s + 120, "one restart costs little");

        world.memory.move_lasted();
        assert_eq!(world.first(back..back + DAY), Some((back + 60, 2)));
    }
}

#[test]
fn never_while_a_lease_is_on_its_way() {
    let mut world = World::new(&[("b", 1)]);
    world.view.unsettled = true;
    assert_eq!(world.first(0..100), None);
    world.view.unsettled = false;
    assert_eq!(world.first(100..200), Some((104, 2)), "settled since second 99, for as long as it takes");
    let mut granting = World::new(&[("b", 1)]);
    let moved = (60..160).any(|second| {
        granting.view.epochs += u128::from(second % 4 == 0);
        granting.look(second).is_some()
    });
    assert!(!moved, "a grant every four seconds");
}

#[test]
fn a_wish_for_another_region_begins_anew() {
    let mut world = World::new(&[("b", 3)]);
    assert_eq!(world.first(60..64), None);
    world.hold(&[("c", 3)]);
    assert_eq!(world.first(64..100), Some((69, 3)));
}

#[test]
fn without_regions_and_without_reachable_voters_it_stays() {
    let mut unsaid = World::new(&[("b", 1)]);
    unsaid.view.region = String::new();
    assert_eq!(unsaid.first(0..100), None);
    let mut alone = World::new(&[("b", 1)]);
    alone.view.voters.retain(|(id, _)| *id != 2);
    assert_eq!(alone.first(0..100), None);
    let mut silent = World::new(&[("", 5)]);
    silent.view.voters[0].1 = String::new();
    assert_eq!(silent.first(0..100), None);
}

#[test]
fn of_two_voters_there_the_better_one_leads() {
    let mut world = World::new(&[("b", 1)]);
    world.view.voters = vec![(5, "b".into()), (4, "b".into())];
    assert_eq!(world.first(0..100), Some((1, 5)));
}
