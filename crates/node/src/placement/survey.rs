//! Measures what the planner needs to place the leader: where the holders are, and which signers each voter reaches.

use crate::consensus::raft::PeerAsker;
use crate::placement::{Executor, View};
use crate::sessions::{KEYS_AT_ONCE, Session};
use futures::future::join_all;
use interlock_core::{Holder, KeyRecord, KeyState};
use interlock_planner::leader::{HeardKeys, Holders, Survey, Voter};
use interlock_planner::times::SETTLING;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) struct Surveyor {
    pub(crate) executor: Arc<Executor>,
    pub(crate) asker: PeerAsker,
}

impl Surveyor {
    /// For how many keys this node has a session with a reachable signer that could sign.
    pub(crate) async fn heard_keys(&self) -> HeardKeys {
        let Executor { cluster, sessions, settings, .. } = &*self.executor;
        let mut heard = HeardKeys::default();
        let mut after = None;
        loop {
            after = sessions.read(|sessions| {
                cluster.state.read(|applied| {
                    let view = View::new(sessions, settings, &applied.state, Instant::now());
                    let mut last = None;
                    for (key, record) in applied.state.keys_after(after).take(KEYS_AT_ONCE) {
                        let count = match record.policy.lease_ttl_ms {
                            None => &mut heard.of_signers,
                            Some(_) => &mut heard.of_agents,
                        };
                        *count += u64::from(view.facts(key, record).any_can_sign());
                        last = Some(key);
                    }
                    last
                })
            });
            if after.is_none() {
                return heard;
            }
            tokio::task::yield_now().await;
        }
    }

    pub(super) async fn survey(self: Arc<Self>) {
        let leadership = &self.executor.cluster.leadership;
        let began = Instant::now();
        let own = self.heard_keys().await;
        let answers = join_all(leadership.candidates().into_iter().map(|id| self.ask(id))).await;

        let voters = answers.into_iter().flatten().collect();
        leadership.memory().record_survey(Survey { began, ended: Instant::now(), own, voters });
    }

    /// `None`: the voter does not answer.
    async fn ask(&self, id: u64) -> Option<(u64, Voter)> {
        let members = self.executor.cluster.membership();
        let answer = self.asker.region(id, members.get_node(&id)?).await.ok()?;

        let of_agents = answer.heard_agent_keys;
        let heard = HeardKeys { of_signers: answer.heard_keys?.saturating_sub(of_agents), of_agents };
        Some((id, Voter { region: answer.region, heard }))
    }

    pub(super) async fn count_holders(self: Arc<Self>) {
        let holders = self.holders().await;
        self.executor.cluster.leadership.memory().record_holders(holders);
    }

    async fn holders(&self) -> Holders {
        let Executor { sessions, settings, drains, .. } = &*self.executor;
        let (held, epochs) = self.count_leases().await;

        let now = Instant::now();
        let mut holders =
            Holders { counted_at: now, by_region: BTreeMap::new(), is_unsettled: drains.any(), epochs };
        sessions.read(|sessions| {
            for (holder, count) in held {
                let mut region = String::new();
                if let Some(session) = sessions.get(&holder) {
                    holders.is_unsettled |= in_trouble(session, now, settings.heartbeat_timeout());
                    region.clone_from(&session.region);
                }
                *holders.by_region.entry(region).or_default() += count;
            }
        });
        holders
    }

    /// Returns how many keys each process holds, and the sum of all lease epochs.
    async fn count_leases(&self) -> (HashMap<Holder, usize>, u128) {
        let (mut held, mut epochs) = (HashMap::new(), 0_u128);
        let count = |_, record: &KeyRecord| {
            epochs += u128::from(record.epoch.0);
            let Some(holder) = record.holder.as_ref().filter(|_| record.state == KeyState::Active) else {
                return;
            };
            match held.get_mut(holder) {
                Some(count) => *count += 1,
                None => drop(held.insert(holder.clone(), 1)),
            }
        };
        self.executor.cluster.for_each_key(count).await;
        (held, epochs)
    }
}

/// Whether the leases of this session could move soon.
fn in_trouble(session: &Session, now: Instant, silent: Duration) -> bool {
    let lasts = now.saturating_duration_since(session.closed_at.unwrap_or(session.quiet_since()));
    (session.closed_at.is_some() || lasts >= silent) && lasts < SETTLING
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{acquire, command, freeze, holder};
    use crate::sessions::{KEYS_AT_ONCE, Sessions};
    use crate::test_services::LoneNode;
    use interlock_core::Policy;

    #[test]
    fn a_holder_is_in_trouble_from_its_silence_or_its_end_for_a_limited_time() {
        let (sessions, alpha, start) = (Sessions::default(), holder("alpha", 1), Instant::now());
        sessions.open(&alpha, 1, "", start).unwrap();
        let mut session = sessions.read(|table| table[&alpha].clone());
        let silent = Duration::from_secs(1);
        let troubled = |session: &Session, after: Duration| in_trouble(session, start + after, silent);
        assert_eq!(
            [silent / 2, silent, SETTLING].map(|after| troubled(&session, after)),
            [false, true, false]
        );
        session.closed_at = Some(start + silent);
        let closed = [silent, SETTLING, silent + SETTLING].map(|after| troubled(&session, after));
        assert_eq!(closed, [true, true, false]);
    }

    #[tokio::test]
    async fn the_leases_of_all_active_keys_count_for_the_region_of_their_holder() {
        let (node, alpha, beta) = (LoneNode::leader().await, holder("alpha", 1), holder("beta", 1));
        let keys = node.add_keys(u16::try_from(KEYS_AT_ONCE + 2).unwrap(), Policy::default()).await;
        node.apply(keys[0], acquire(&beta)).await;
        node.apply_all(keys[1..].iter().map(|key| command(*key, acquire(&alpha))).collect()).await;
        node.apply(keys[1], freeze(node.record(keys[1]).version)).await;
        node.sessions.open(&alpha, 1, "us", Instant::now()).unwrap();
        let view = node.surveyor.holders().await;
        assert_eq!(view.by_region, BTreeMap::from([(String::new(), 1), ("us".to_owned(), KEYS_AT_ONCE)]));
        assert_eq!(view.epochs, keys.iter().map(|key| u128::from(node.record(*key).epoch.0)).sum::<u128>());
        assert!(!view.is_unsettled);
    }
}
