//! R13 after an outage: the chain's own height passes, and a wrong one costs no more than the outage did.

use crate::build::{CLUSTER, COMETBFT, Machine, holder, intent, key_id};
use interlock_core::book::Sources;
use interlock_core::cometbft::{CometbftClaim, Position, Step};
use interlock_core::events::Stamp;
use interlock_core::{Action, Claim, ClusterId, Command, Epoch, Intent, Policy, State, Verdict, Windows};
use proptest::prelude::*;

const LIMIT: u64 = 10_000;

/// A leader, a replica that gets only its log and snapshots, and the holder of the lease.
#[derive(Clone)]
struct Cluster {
    leader: State,
    replica: State,
    log_index: u64,
    windows: Option<Windows>,
}

impl Cluster {
    fn new(policy: Policy) -> Self {
        let machine = Machine::holding(0, policy);
        let windows =
            (policy.window_heights > 0).then(|| Windows::new(CLUSTER, key_id(COMETBFT), holder(0, 1)));
        Self { log_index: 100, replica: machine.state.clone(), leader: machine.state, windows }
    }

    fn commit(&mut self, command: &Command, unix_ms: u64) -> Verdict {
        self.log_index += 1;
        self.replica = State::from_bytes(&self.replica.to_bytes()).unwrap();
        let (commands, stamp) = (std::slice::from_ref(command), Stamp { unix_ms, ..Stamp::default() });
        let [verdict, _] = [&mut self.leader, &mut self.replica].map(|state| {
            let mut verdicts = state.apply_batch(self.log_index, commands);
            state.record(self.log_index, Some(&stamp), commands, &verdicts);
            verdicts.remove(0)
        });
        assert_eq!(self.leader, self.replica);
        verdict
    }

    /// Whether the holder may sign a vote at this height.
    fn signs(&mut self, height: u64, unix_ms: u64, seen_block_ms: Option<u64>) -> bool {
        let vote = Intent::Cometbft(intent(Position { height, round: 0, step: Step::Prevote }, 1, 1, "node"));
        let (holder, epoch) = (holder(0, 1), Epoch(1));
        let action = match self.windows {
            Some(_) => Action::Reserve { holder, epoch, height, up_to_height: height },
            None => Action::Approve { holder, epoch, intent: vote.clone() },
        };
        let request = Command { cluster: CLUSTER, key: key_id(COMETBFT), action };

        if let Some(explanation) = self.leader.explanation(&request, unix_ms, seen_block_ms) {
            self.commit(&explanation, unix_ms);
        }
        match (self.commit(&request, unix_ms), &mut self.windows) {
            (Verdict::Reserved(reserved), Some(windows)) => {
                windows.reserved(reserved).unwrap();
                windows.approve(&vote).unwrap().is_ok()
            }
            (verdict, _) => !verdict.is_denied(),
        }
    }
}

proptest! {
    #[test]
    fn an_outage_explains_the_height_of_the_chain_and_little_more(
        block_ms in (30..6_000_u64).prop_map(|half| 2 * half),
        steps in prop::collection::vec(100..300_u64, 2..6),
        missed in 1..20_000_000_u64,
        halt_ms in prop_oneof![Just(0), 0..100_000_000_u64],
        window_heights in prop_oneof![Just(0), Just(4)],
        max_jump_heights in prop_oneof![3 => Just(LIMIT), 1 => 300..3 * LIMIT],
    ) {
        let mut cluster = Cluster::new(Policy { window_heights, max_jump_heights, ..Policy::default() });
        let mut last = 0;
        for step in steps {
            last += step;
            prop_assert!(cluster.signs(last, last * block_ms, None));
        }

        // The chain halts once before the outage.
        last += 100;
        prop_assert!(cluster.signs(last, last * block_ms + halt_ms, None));
        let height = last + missed;
        let now = height * block_ms + halt_ms;
        let signs = |height, now, seen_block_ms| cluster.clone().signs(height, now, seen_block_ms);

        let is_fixed = max_jump_heights != LIMIT;
        let passes = !is_fixed || missed <= max_jump_heights;
        prop_assert_eq!(signs(height, now, None), passes, "by the time");

        let wrong = last + 2 * missed + LIMIT.max(max_jump_heights) + 1;
        prop_assert!(!signs(wrong, now, None) && !signs(wrong, now, Some(1)), "the nodes are wrong");
        prop_assert_eq!(signs(height, now, Some(u64::MAX)), passes, "the witness is wrong");

        let restored = cluster.leader.restored(ClusterId([9; 16]), &"lost".parse().unwrap(), Sources::default());
        let by_time = |state: &State| state.height_by_time(key_id(COMETBFT), now, None);
        prop_assert_eq!(by_time(&restored), by_time(&cluster.leader));
    }

    #[test]
    fn a_key_that_has_never_signed_gets_its_block_time_from_a_witness_and_its_time_from_the_log(
        block_ms in (30..6_000_u64).prop_map(|half| 2 * half),
        stated in 1..20_000_000_u64,
        missed in LIMIT + 1..20_000_000,
    ) {
        let mut cluster = Cluster::new(Policy::default());
        let import = Action::Import {
            expected_version: cluster.leader.key(key_id(COMETBFT)).unwrap().version,
            claim: Claim::Cometbft(CometbftClaim::floor(stated)),
            jump_confirmed: true,
            reason: "looked up".parse().unwrap(),
        };
        cluster.commit(&Command { cluster: CLUSTER, key: key_id(COMETBFT), action: import }, stated * block_ms);

        let (height, outage_ms) = (stated + missed, missed * block_ms);
        let signs = |height, seen_block_ms| cluster.clone().signs(height, stated * block_ms + outage_ms, seen_block_ms);
        prop_assert!(signs(height, Some(block_ms)) && !signs(height, None));
        prop_assert!(!signs(stated + outage_ms / 60 + LIMIT + 1, Some(0)), "no chain is that fast");
    }
}
