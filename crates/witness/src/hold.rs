//! Remembers a hold that the leader has ordered. It is pure, with time as data.
//!
//! A new leader does not know the hold yet. So no answer ends a hold: it only expires.

use interlock_proto::v1;
use std::time::Duration;
use tokio::time::Instant;

/// After an outage of the guard cluster, the signer that found the key file has this long to tell the new leader.
const AFTER_OUTAGE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Hold {
    reason: String,
    until: Option<Instant>,
}

impl Hold {
    /// Takes the result of a report. `None`: no leader has answered.
    pub(crate) fn follow(&mut self, answer: Option<&v1::WitnessResponse>, now: Instant) {
        let left = match answer.map(|answer| &answer.hold) {
            Some(Some(hold)) => {
                self.reason.clone_from(&hold.reason);
                Duration::from_millis(hold.left_ms)
            }
            // A reserved window would sign without a leader.
            None if self.reason(now).is_some() => AFTER_OUTAGE,
            Some(None) | None => return,
        };
        self.until = self.until.max(now.checked_add(left));
    }

    /// `None`: the key is not held.
    pub(crate) fn reason(&self, now: Instant) -> Option<&str> {
        (Some(now) < self.until).then_some(&self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SECOND: Duration = Duration::from_secs(1);

    proptest! {
        /// Each election is an outage, and then some answers of a leader that has no report of the key file yet.
        #[test]
        fn a_hold_outlasts_each_election_and_expires_when_no_leader_orders_it(
            elections in prop::collection::vec((0..100_u32, 0..9_u32), 0..5),
        ) {
            let order = v1::KeyHold { reason: "why".to_owned(), left_ms: 10_000 };
            let held = v1::WitnessResponse { hold: Some(order), ..Default::default() };
            let free = v1::WitnessResponse::default();
            let mut hold = Hold::default();
            let mut now = Instant::now();
            let mut is_held_after = |answer, seconds| {
                for _ in 0..seconds {
                    now += SECOND;
                    hold.follow(answer, now);
                }
                hold.reason(now).is_some()
            };

            prop_assert!(!is_held_after(None, 1), "an outage begins no hold");
            for (outage, uninformed) in elections {
                prop_assert!(is_held_after(Some(&held), 1));
                prop_assert!(is_held_after(None, outage));
                prop_assert!(is_held_after(Some(&free), uninformed));
            }
            prop_assert!(!is_held_after(Some(&free), 10));
        }
    }
}
