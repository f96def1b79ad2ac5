//! Regularly checks where the holders are, if this node is the leader. Transfers leadership if another region was
//! better for long enough.

use crate::config::LeaderFollows;
use crate::failover::Seeker;
use crate::failover::drain::Drains;
use crate::leader_follows::decide::{Memory, View};
use crate::sessions::Session;
use interlock_core::{Holder, KeyRecord, KeyState};
use openraft::ServerState;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// Pause between two looks. Each look reads all keys.
const LOOK: Duration = Duration::from_millis(1_000);
/// The region of a voter is asked again after this time. Voters that did not answer are asked at every look.
const ASK_AGAIN: Duration = Duration::from_secs(60);
/// If a holder is unreachable or disconnected for longer than this, its leases will probably not move any more.
const TROUBLE: Duration = Duration::from_secs(10);
/// After a start, some signers connect to the other voter later than to this one.
const SIGNERS_ARRIVE: Duration = Duration::from_secs(10);

pub(crate) struct Follower {
    pub(crate) seeker: Arc<Seeker>,
    pub(crate) drains: Arc<Drains>,
    /// Region of this node. Empty: not configured.
    pub(crate) region: String,
    pub(crate) settings: LeaderFollows,
}

/// Runs until its task is aborted.
pub(crate) async fn run(follower: Follower) -> String {
    let pause = LOOK.min(follower.settings.stable() / 2).max(Duration::from_millis(10));
    let mut memory = Memory::new(follower.settings);
    let mut regions = BTreeMap::new();
    let mut leading: Option<(u64, Instant)> = None;
    let mut consensus = follower.seeker.cluster.roles.clone();
    loop {
        let (state, term) = {
            let seen = consensus.borrow();
            (seen.state, seen.vote.leader_id.term)
        };
        if state != ServerState::Leader {
            leading = None;
            if consensus.changed().await.is_err() {
                return "consensus stopped".to_owned();
            }
            continue;
        }
        let since = leading.filter(|(known, _)| *known == term).map_or_else(Instant::now, |(_, since)| since);
        leading = Some((term, since));
        tokio::time::sleep(pause).await;
        follower.ask_regions(&mut regions).await;
        if !follower.has_choice(&regions) {
            memory.no_choice();
            continue;
        }
        let view = follower.view(since, &regions).await;
        let Some(to) = memory.look(&view) else { continue };
        let reaches_fewer = follower.reaches_fewer(to).await;
        if reaches_fewer && since.elapsed() < SIGNERS_ARRIVE {
            continue;
        }
        memory.tried(view.now);
        if reaches_fewer {
            warn!(to, "leadership not moved: fewer signers can reach the node near the holders");
            continue;
        }
        info!(to, holders = ?view.holders, "moving the leadership to the region of the holders");
        if follower.transfer_lasts(to, term).await {
            memory.move_lasted();
        } else {
            warn!(to, "the node near the holders did not stay the leader; the next attempt waits longer");
            memory.move_failed(Instant::now());
        }
    }
}

type Regions = BTreeMap<u64, (String, Instant)>;

impl Follower {
    /// Transfers the leadership of this `term`, and waits to see whether the voter keeps it for the quiet time.
    async fn transfer_lasts(&self, to: u64, term: u64) -> bool {
        let cluster = &self.seeker.cluster;
        match cluster.leadership.transfer(Some(to)).await {
            Ok(leader) if leader == to => {}
            Ok(_another) => return false,
            Err(error) => {
                warn!(to, %error, "leadership not moved");
                return false;
            }
        }

        // The voter leads in the next term.
        let mut roles = cluster.roles.clone();
        let is_replaced = async { roles.wait_for(|seen| seen.vote.leader_id.term > term + 1).await.is_ok() };
        let replaced = tokio::time::timeout(self.settings.quiet(), is_replaced).await;
        replaced != Ok(true)
    }

    async fn ask_regions(&self, regions: &mut Regions) {
        let voters = self.seeker.cluster.other_voters();
        regions.retain(|id, (_, asked_at)| {
            asked_at.elapsed() < ASK_AGAIN && voters.iter().any(|(voter, _)| voter == id)
        });
        for (id, node) in voters.into_iter().filter(|(id, _)| !regions.contains_key(id)).collect::<Vec<_>>() {
            // If a voter does not answer, or its release does not know the request, its region is unknown.
            if let Ok(answer) = self.seeker.asker.region(id, &node).await {
                regions.insert(id, (answer.region, Instant::now()));
            }
        }
    }

    /// Whether another region has a voter. Otherwise there is no need to read the holders of all keys.
    fn has_choice(&self, regions: &Regions) -> bool {
        let is_elsewhere = |region: &String| !region.is_empty() && *region != self.region;
        !self.region.is_empty() && regions.values().any(|(region, _)| is_elsewhere(region))
    }

    /// Whether the other voter has sessions for fewer keys. Then leadership would soon come back (see
    /// `failover::seek`).
    async fn reaches_fewer(&self, to: u64) -> bool {
        let voters = self.seeker.cluster.other_voters();
        let Some((_, node)) = voters.iter().find(|(id, _)| *id == to) else { return false };
        // An older release does not count its keys. Such a voter may still become the leader.
        let Some(theirs) = self.seeker.heard_keys_of(to, node).await else { return false };
        theirs.of_signers < self.seeker.heard_keys().await.of_signers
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
        self.seeker.cluster.for_each_key(count).await;
        (held, epochs)
    }

    async fn view(&self, leading_since: Instant, regions: &Regions) -> View {
        let region_of = |id: u64| regions.get(&id).map_or_else(String::new, |(region, _)| region.clone());
        let (held, epochs) = self.count_leases().await;
        let leadership = &self.seeker.cluster.leadership;
        let mut candidates = leadership.candidates();
        candidates.retain(|voter| !leadership.was_slow(*voter));
        let (now, silent) =
            (Instant::now(), Duration::from_millis(self.seeker.settings.heartbeat_timeout_ms));
        let mut holders: BTreeMap<String, usize> = BTreeMap::new();
        let mut unsettled = self.drains.any();
        self.seeker.sessions.read(|sessions| {
            for (holder, count) in held {
                let session = sessions.get(&holder);
                unsettled |= session.is_some_and(|session| in_trouble(session, now, silent));
                let region = session.map_or_else(String::new, |session| session.region.clone());
                *holders.entry(region).or_default() += count;
            }
        });
        View {
            now,
            leading_since,
            transferred_at: self.seeker.cluster.leadership.last_transfer(),
            region: self.region.clone(),
            voters: candidates.iter().map(|voter| (*voter, region_of(*voter))).collect(),
            holders,
            unsettled,
            epochs,
        }
    }
}

/// Whether the leases of this session could move soon.
fn in_trouble(session: &Session, now: Instant, silent: Duration) -> bool {
    let lasts = now.saturating_duration_since(session.closed_at.unwrap_or(session.heard_at));
    (session.closed_at.is_some() || lasts >= silent) && lasts < TROUBLE
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failover::testing::{acquire, command, freeze, holder};
    use crate::sessions::{KEYS_AT_ONCE, Sessions};
    use crate::test_services::LoneNode;
    use interlock_core::Policy;

    fn follower(node: &LoneNode, region: &str) -> Follower {
        Follower {
            seeker: Arc::clone(&node.seeker),
            drains: Arc::clone(&node.drains),
            region: region.to_owned(),
            settings: LeaderFollows::default(),
        }
    }

    #[test]
    fn a_holder_is_in_trouble_from_its_silence_or_its_end_for_a_limited_time() {
        let (sessions, alpha, start) = (Sessions::default(), holder("alpha", 1), Instant::now());
        sessions.open(&alpha, 1, "", start).unwrap();
        let mut session = sessions.read(|table| table[&alpha].clone());
        let silent = Duration::from_secs(1);
        let troubled = |session: &Session, after: Duration| in_trouble(session, start + after, silent);
        assert_eq!(
            [silent / 2, silent, TROUBLE].map(|after| troubled(&session, after)),
            [false, true, false]
        );
        session.closed_at = Some(start + silent);
        let closed = [silent, TROUBLE, silent + TROUBLE].map(|after| troubled(&session, after));
        assert_eq!(closed, [true, true, false]);
    }

    #[tokio::test]
    async fn there_is_a_choice_only_between_two_known_regions_of_present_voters() {
        let node = LoneNode::leader().await;
        let regions = |names: [&str; 2]| -> Regions {
            (2..).zip(names.map(|name| (name.to_owned(), Instant::now()))).collect()
        };
        assert!(follower(&node, "eu").has_choice(&regions(["eu", "us"])));
        assert!(!follower(&node, "eu").has_choice(&regions(["eu", ""])));
        assert!(!follower(&node, "").has_choice(&regions(["eu", "us"])));
        let mut former_voters = regions(["eu", "us"]);
        follower(&node, "eu").ask_regions(&mut former_voters).await;
        assert!(former_voters.is_empty());
    }

    #[tokio::test]
    async fn the_leases_of_all_active_keys_count_for_the_region_of_their_holder() {
        let (node, alpha, beta) = (LoneNode::leader().await, holder("alpha", 1), holder("beta", 1));
        let keys = node.add_keys(u16::try_from(KEYS_AT_ONCE + 2).unwrap(), Policy::default()).await;
        node.apply(keys[0], acquire(&beta)).await;
        node.apply_all(keys[1..].iter().map(|key| command(*key, acquire(&alpha))).collect()).await;
        node.apply(keys[1], freeze(node.record(keys[1]).version)).await;
        node.sessions.open(&alpha, 1, "us", Instant::now()).unwrap();
        let view = follower(&node, "eu").view(Instant::now(), &Regions::new()).await;
        assert_eq!(view.holders, BTreeMap::from([(String::new(), 1), ("us".to_owned(), KEYS_AT_ONCE)]));
        assert_eq!(view.epochs, keys.iter().map(|key| u128::from(node.record(*key).epoch.0)).sum::<u128>());
        assert!(!view.unsettled);
    }
}
