//! Finds the standbys that can take a lease, and their order. It is pure, with time as data.
//!
//! Signers that did not lose the key recently come first, so an unstable signer does not get the lease back each time.
//! Next is the order of regions in the settings, then the order of signers in the key. A process is never chosen while
//! its validator node is behind its chain.

use crate::failover::backoff::History;
use crate::failover::detector::View;
use crate::failover::stall::Unsigned;
use crate::sessions::{KeyHealth, Session, of_signer};
use interlock_core::key::WINDOW_HEIGHTS_MAX;
use interlock_core::{Holder, KeyId, KeyRecord, Protocol, SignerId};
use std::time::Instant;

impl<'a> View<'a> {
    /// Returns the first registered signer that is ready for the key.
    pub(crate) fn successor(&self, key: KeyId, record: &KeyRecord) -> Option<Holder> {
        self.choose(key, record, None, None)
    }

    /// Like [`Self::successor`], with the history of the key. If the holder has left a position unsigned, the new
    /// holder's own validator node must have requested it. Another signer could not do better.
    pub(super) fn choose(
        &self,
        key: KeyId,
        record: &KeyRecord,
        history: Option<&History>,
        unsigned: Option<&Unsigned>,
    ) -> Option<Holder> {
        let ready = record.signers.iter().enumerate().filter_map(|(place, signer)| {
            let (holder, session) = self.ready_process(key, record, signer, unsigned)?;
            let lost = history.is_some_and(|history| history.was_lost_by(self.settings, signer, self.now));
            Some(((lost, self.region_rank(session), place), holder))
        });
        ready.min_by_key(|(order, _)| *order).map(|(_, holder)| holder.clone())
    }

    /// Whether the key never had a holder, and its first signer is not ready yet.
    pub(super) fn awaits_first(&self, key: KeyId, record: &KeyRecord) -> bool {
        let is_ready = |signer| self.ready_process(key, record, signer, None).is_some();
        let (first, others) = (record.signers.first(), record.signers.iter().skip(1));
        !record.policy.shared
            && record.epoch.is_before_first()
            && !first.is_some_and(is_ready)
            && others.into_iter().any(is_ready)
    }

    /// The index of the session's region in `region_order`. Other regions come last.
    pub(crate) fn region_rank(&self, session: &Session) -> usize {
        let order = &self.settings.region_order;
        order.iter().position(|region| *region == session.region).unwrap_or(order.len())
    }

    /// The process of this signer that is ready to take the lease. If there are several, the one with the newest
    /// message.
    pub(crate) fn ready_process(
        &self,
        key: KeyId,
        record: &KeyRecord,
        signer: &SignerId,
        unsigned: Option<&Unsigned>,
    ) -> Option<(&'a Holder, &'a Session)> {
        self.processes(signer)
            .filter(|(holder, _)| {
                record.holder.as_ref() != Some(*holder) && !self.in_maintenance.contains(signer)
            })
            .filter(|(_, session)| {
                session.keys.get(&key).is_some_and(|health| {
                    let asked = unsigned.is_none_or(|unsigned| unsigned.is_asked_by(health, record));
                    is_ready(health, record) && asked
                })
            })
            .max_by_key(|(_, session)| session.heard_at)
    }

    /// Whether any reachable process can sign for the key, including the holder.
    pub(super) fn any_can_sign(&self, key: KeyId, record: &KeyRecord) -> bool {
        let can_sign =
            |session: &Session| session.keys.get(&key).is_some_and(|health| is_ready(health, record));
        record.signers.iter().any(|signer| self.processes(signer).any(|(_, session)| can_sign(session)))
    }

    /// When the last message of any signer of the key arrived. If a signer is connected but cannot sign: when this node
    /// became the leader.
    pub(super) fn no_signer_since(&self, key: KeyId, record: &KeyRecord) -> Instant {
        let serves = |(_, session): &(&Holder, &Session)| session.keys.contains_key(&key);
        let all = || record.signers.iter().flat_map(|signer| of_signer(self.sessions, signer)).filter(serves);
        if all().any(|(_, session)| self.is_live(session)) {
            return self.watching_since;
        }
        let gone_at = |(_, session): (_, &Session)| session.closed_at.unwrap_or(session.heard_at);
        all().map(gone_at).max().unwrap_or(self.watching_since)
    }

    /// Any reachable process of this signer that serves the key, healthy or not.
    pub(crate) fn live_process(&self, key: KeyId, signer: &SignerId) -> Option<Holder> {
        self.processes(signer)
            .filter(|(_, session)| session.keys.contains_key(&key))
            .max_by_key(|(_, session)| session.heard_at)
            .map(|(holder, _)| holder.clone())
    }

    /// The connected and reachable processes of a signer.
    pub(crate) fn processes(
        &self,
        signer: &SignerId,
    ) -> impl Iterator<Item = (&'a Holder, &'a Session)> + use<'a, '_> {
        of_signer(self.sessions, signer).filter(|(_, session)| self.is_live(session))
    }
}

/// Whether a process can sign for the key now.
pub(super) fn is_ready(health: &KeyHealth, record: &KeyRecord) -> bool {
    // Such a signer takes the next request that reaches it, also if it had none for a long time.
    let needs_no_node = record.policy.shared && record.chain.protocol().defaults().connects_per_request;
    let has_node = health.node_gone_since.is_none() || needs_no_node;
    health.fit && has_node && health.catching_up_since.is_none() && is_caught_up(health, record)
}

/// Whether the validator node of the standby has reached the height of the newest approval. A validator node requests
/// signatures only when it has caught up with the chain. Before the first approval, every standby is caught up.
///
/// Inside its reserved window, a holder signs without approvals. Then its present height is unknown, but at most one
/// whole window below the end.
fn is_caught_up(health: &KeyHealth, record: &KeyRecord) -> bool {
    // The program of a generic key may wait for the lease before its first request.
    if record.chain.protocol() == Protocol::Generic {
        return true;
    }

    let approved = record.watermark.cometbft().and_then(|watermark| watermark.last);
    let approved = approved.map(|last| last.position.height);
    let in_window = record.window_height.map(|up_to| up_to.saturating_sub(WINDOW_HEIGHTS_MAX));
    let Some(reached) = approved.max(in_window) else { return true };
    health.asked.is_some_and(|asked| asked.height.saturating_add(1) >= reached)
}
