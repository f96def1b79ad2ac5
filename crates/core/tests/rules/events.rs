//! The event trail loses nothing, stays small in a flood, and takes any numbers.

use interlock_core::book::Sources;
use interlock_core::events::{Act, Event, Fact, HOUR_MS, Note, Page, Stamp};
use interlock_core::witness::{Block, Outcome};
use interlock_core::{Action, ClusterId, Command, KeyId, Reason, State};
use proptest::prelude::*;

const CLUSTER: ClusterId = ClusterId([1; 16]);

struct Node {
    state: State,
    pages: Vec<Page>,
    log_index: u64,
}

impl Node {
    fn new() -> Self {
        Self { state: State::genesis(CLUSTER), pages: Vec::new(), log_index: 0 }
    }

    fn apply(&mut self, unix_ms: u64, notes: Vec<Note>, commands: &[Command]) {
        self.log_index += 1;
        let verdicts = self.state.apply_batch(self.log_index, commands);
        let stamp = Stamp { unix_ms, author: None, notes };
        self.pages.extend(self.state.record(self.log_index, Some(&stamp), commands, &verdicts).full_pages);
    }

    fn events(&self) -> Vec<Event> {
        let view = self.state.trail_view().unwrap();
        let pages = self.pages.iter().cloned().chain(view.outline.open_page(self.pages.len()));
        let events = pages.flat_map(|page| view.outline.read(&page).unwrap());
        events.map(|(_, event)| event).chain(view.pending.clone()).collect()
    }
}

#[test]
fn a_flood_of_refusals_is_counted_exactly_and_pushes_out_no_act() {
    let mut node = Node::new();
    let refused = |key: u8| Command { cluster: CLUSTER, key: KeyId([key; 32]), action: Action::CheckHistory };
    let flood: Vec<Command> = (0..=255).map(refused).collect();
    for step in 0..100 {
        node.apply(step * HOUR_MS / 5, vec![Note::Act(Act::Backup, Reason::lossy("x"))], &flood);
    }

    let (mut acts, mut listed, mut counted) = (0, 0, 0);
    for event in node.events() {
        match event.fact {
            Fact::Act(..) => acts += 1,
            Fact::Repeats { count, .. } => counted += count,
            _ => listed += 1,
        }
    }
    assert_eq!((acts, listed, listed + counted, !node.pages.is_empty()), (100, 2_000, 25_600, true));

    let (outline, mut page) = (&node.state.trail().unwrap().outline, node.pages[0].clone());
    page.bytes[20] ^= 1;
    assert_eq!(outline.read(&page), None);
}

#[test]
fn a_restore_stands_before_all_that_the_new_cluster_did() {
    let (cluster, reason) = (ClusterId([2; 16]), Reason::lossy("flood"));
    let state = State::genesis(CLUSTER).restored(cluster, &reason, Sources::default());
    let mut node = Node { state, ..Node::new() };
    let command = Command { cluster, key: KeyId([1; 32]), action: Action::CheckHistory };
    node.apply(HOUR_MS, vec![Note::Act(Act::Backup, reason)], &[command]);

    let events = node.events();
    assert!(matches!(events[0].fact, Fact::Restored { since_ms: 0, .. }), "{events:?}");
    assert!(events.len() == 3 && events.is_sorted_by(|one, next| one.at < next.at), "{events:?}");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 32,
        rng_seed: proptest::test_runner::RngSeed::Fixed(67),
        ..ProptestConfig::default()
    })]

    /// One node restarts from a snapshot after each entry. Clocks jump, and witnesses lie.
    #[test]
    fn each_block_is_in_the_trail_once_and_a_snapshot_changes_nothing(
        first in prop_oneof![Just(0), Just(u64::MAX - 300), any::<u64>()],
        entries in prop::collection::vec(
            (prop_oneof![0..3 * HOUR_MS, Just(u64::MAX)], prop_oneof![0..9_000_i64, any::<i64>()], 0..90_u64, 1..9_u64),
            1..30,
        ),
    ) {
        let (mut node, mut restarted, mut sent) = (Node::new(), Node::new(), Vec::new());
        for (unix_ms, unix_seconds, count, every) in entries {
            let outcome = |height: u64| if height.is_multiple_of(every) { Outcome::Signed } else { Outcome::Missed };
            let heights = (0..count).map(|step| first.wrapping_add(sent.len() as u64 + step));
            let blocks: Vec<_> =
                heights.map(|height| Block { height, unix_seconds, outcome: outcome(height) }).collect();
            sent.extend(blocks.iter().map(|block| (block.height, block.outcome)));

            let of_two_witnesses = vec![Note::Blocks(KeyId([2; 32]), blocks); 2];
            node.apply(unix_ms, of_two_witnesses.clone(), &[]);
            restarted.apply(unix_ms, of_two_witnesses, &[]);
            restarted.state = State::from_bytes(&restarted.state.to_bytes()).unwrap();
        }

        let runs = node.events().into_iter().flat_map(|event| match event.fact {
            Fact::Blocks(runs) => runs,
            _ => Vec::new(),
        });
        let mut found: Vec<_> = runs
            .flat_map(|run| (0..run.count.into()).map(move |step: u64| (run.first_height + step, run.outcome)))
            .collect();
        found.sort();
        sent.sort();
        prop_assert_eq!((found, node.state), (sent, restarted.state));
    }
}
