//! Stores what a session has sent to its signer about each key, and finds what has changed.
//!
//! Each node checks each applied approval, so this must be fast. It skips log entries that changed
//! nothing, without reading a key record, and compares data without copying it. Invariant: it never skips a change of
//! a lease, of a key's state or reserved window, or of approved and signed positions on CometBFT.

use interlock_core::cometbft::{LastApproved, Position};
use interlock_core::{Action, Epoch, Holder, Intent, KeyId, KeyRecord, KeyState, Verdict};
use interlock_proto::{HolderSignatures, lease_to_wire, position_to_wire, timestamp_to_wire, v1};
use interlock_store::AppliedEntry;
use std::collections::{BTreeMap, BTreeSet};

/// The data about a key that a signer gets.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct KeySummary {
    pub(super) holder: Option<Holder>,
    epoch: Epoch,
    active: bool,
    stays_stopped: bool,
    version: u64,
    shared: bool,
    approved: Option<LastApproved>,
    window_heights: u64,
    /// The newest position that the holder reports as signed. `None` in the holder's own session.
    pub(super) signed: Option<Position>,
    /// The newest signatures. Empty in the holder's own session.
    pub(super) signatures: HolderSignatures,
}

fn approved(record: &KeyRecord) -> Option<LastApproved> {
    record.watermark.cometbft().and_then(|watermark| watermark.last)
}

fn is_active(record: &KeyRecord) -> bool {
    matches!(record.state, KeyState::Active)
}

impl KeySummary {
    /// Returns everything except signatures, which are not in the record.
    pub(super) fn of(record: &KeyRecord) -> Self {
        Self {
            holder: record.holder.clone(),
            epoch: record.epoch,
            active: is_active(record),
            stays_stopped: record.state.stays_stopped(),
            version: record.version,
            shared: record.policy.shared,
            approved: approved(record),
            window_heights: record.policy.window_heights,
            signed: None,
            signatures: HolderSignatures::default(),
        }
    }

    pub(super) fn without_holder(record: &KeyRecord) -> Self {
        Self { holder: None, ..Self::of(record) }
    }

    pub(super) fn lets_sign(&self, process: &Holder) -> bool {
        self.shared || self.holder.as_ref() == Some(process)
    }

    fn still_matches(&self, record: &KeyRecord) -> bool {
        self.holder == record.holder
            && self.epoch == record.epoch
            && self.active == is_active(record)
            && self.stays_stopped == record.state.stays_stopped()
            && self.shared == record.policy.shared
            && self.approved == approved(record)
            && self.window_heights == record.policy.window_heights
    }

    fn to_wire(&self, before: Option<&Self>, key: KeyId, log_index: u64) -> v1::KeyUpdate {
        let content = self.approved.and_then(|last| last.content);
        v1::KeyUpdate {
            key_id: key.0.to_vec(),
            lease: Some(lease_to_wire(self.holder.as_ref(), self.epoch)),
            active: self.active,
            stays_stopped: self.stays_stopped,
            version: Some(self.version),
            shared: self.shared,
            approved: self.approved.map(|last| position_to_wire(last.position)),
            approved_payload: content.map(|content| content.payload.0.to_vec()),
            approved_timestamp: content.map(|content| timestamp_to_wire(content.timestamp)),
            window_heights: self.window_heights,
            signed: self.signed.map(position_to_wire),
            signatures: self.signatures.to_wire_since(before.map(|before| &before.signatures)),
            log_index,
        }
    }
}

/// The keys of a session, each with the last data that was sent.
#[derive(Debug)]
pub(super) struct SentUpdates(BTreeMap<KeyId, Option<KeySummary>>);

impl SentUpdates {
    pub(super) fn nothing(keys: impl IntoIterator<Item = KeyId>) -> Self {
        Self(keys.into_iter().map(|key| (key, None)).collect())
    }

    pub(super) fn add(&mut self, key: KeyId) {
        self.0.insert(key, None);
    }

    /// Returns the last data that was sent.
    pub(super) fn remove(&mut self, key: KeyId) -> Option<KeySummary> {
        self.0.remove(&key)?
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn knows(&self, key: KeyId) -> bool {
        self.0.contains_key(&key)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = KeyId> + '_ {
        self.0.keys().copied()
    }

    pub(super) fn last(&self, key: KeyId) -> Option<&KeySummary> {
        self.0.get(&key)?.as_ref()
    }

    /// Whether the last update said that any process has the lease.
    pub(super) fn names_holder(&self, key: KeyId) -> bool {
        self.last(key).is_some_and(|sent| sent.holder.is_some())
    }

    /// Whether there may be an update for a key of this session. Signatures of another process are not in the record.
    /// So if another process has the lease, the answer is always yes.
    pub(super) fn may_have_changed(&self, key: KeyId, record: &KeyRecord, own: &Holder) -> bool {
        let of_another = record.holder.as_ref().is_some_and(|holder| holder != own);
        match self.0.get(&key) {
            Some(Some(sent)) => of_another || sent.signed.is_some() || !sent.still_matches(record),
            Some(None) => true,
            None => false,
        }
    }

    /// Stores the new data and returns the update. `None`: nothing has changed.
    pub(super) fn record(&mut self, key: KeyId, now: KeySummary, log_index: u64) -> Option<v1::KeyUpdate> {
        let sent = self.0.get_mut(&key).filter(|sent| (**sent).as_ref() != Some(&now))?;
        let update = now.to_wire(sent.as_ref(), key, log_index);
        *sent = Some(now);
        Some(update)
    }
}

/// The keys for which an entry may cause updates. A refusal changes nothing, and signers get only approvals of
/// CometBFT.
pub(super) fn touched(entry: &AppliedEntry) -> BTreeSet<KeyId> {
    let items = entry.batch.commands().iter().zip(&entry.verdicts.0);
    let sent = items.filter(|(command, verdict)| match &command.action {
        _ if matches!(verdict, Verdict::Denied(_)) => false,
        Action::Approve { intent, .. } => matches!(intent, Intent::Cometbft(_)),
        _ => true,
    });
    sent.map(|(command, _)| command.key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, holder, intent, position, record};
    use interlock_core::generic::GenericIntent;
    use interlock_core::{
        Approval, Approved, AuditChain, ClusterId, Command, Denial, Digest, LogPosition, Reason,
    };
    use interlock_store::{Batch, LeaderId, LogId, Verdicts};

    fn sent_of(record: &KeyRecord) -> SentUpdates {
        let mut sent = SentUpdates::nothing([KEY]);
        assert!(sent.record(KEY, KeySummary::of(record), 1).is_some(), "the first word is news");
        sent
    }

    #[test]
    fn every_change_that_a_signer_is_told_of_is_news() {
        let own = holder("alpha", 1);
        let before = record(Some(own.clone()), Some(5));
        let sent = sent_of(&before);
        assert!(!sent.may_have_changed(KEY, &before, &own), "nothing has changed");
        let frozen = KeyState::Frozen { reason: Reason::parse("x").unwrap() };
        let (mut window, mut shared) = (before.clone(), before.clone());
        (window.policy.window_heights, shared.policy.shared) = (3, true);
        for (what, after) in [
            ("holder", KeyRecord { holder: None, ..before.clone() }),
            ("epoch", KeyRecord { epoch: Epoch(2), ..before.clone() }),
            ("state", KeyRecord { state: frozen, ..before.clone() }),
            ("progress", record(Some(own.clone()), Some(6))),
            ("window", window),
            ("shared", shared),
        ] {
            assert!(sent.may_have_changed(KEY, &after, &own), "{what}");
            assert!(sent_of(&before).record(KEY, KeySummary::of(&after), 2).is_some(), "{what}");
        }
    }

    #[test]
    fn what_another_process_signs_is_looked_at_each_time_and_told_once() {
        let (own, other) = (holder("alpha", 1), holder("beta", 2));
        let theirs = record(Some(other), Some(5));
        let mut sent = sent_of(&theirs);
        assert!(sent.may_have_changed(KEY, &theirs, &own));
        let signed = KeySummary { signed: Some(position(5)), ..KeySummary::of(&theirs) };
        assert!(sent.record(KEY, signed.clone(), 2).is_some());
        assert!(sent.record(KEY, signed, 2).is_none(), "told twice");
        let ours = KeyRecord { holder: Some(own.clone()), ..theirs };
        assert!(sent.may_have_changed(KEY, &ours, &own));
        assert!(!sent.may_have_changed(KeyId([1; 32]), &ours, &own), "of another session");
    }

    fn approve(key: u8, intent: Intent) -> Command {
        let action = Action::Approve { holder: holder("alpha", 1), epoch: Epoch(1), intent };
        Command { cluster: ClusterId([1; 16]), key: KeyId([key; 32]), action }
    }

    fn approved(command: &Command) -> Verdict {
        let Action::Approve { intent, epoch, .. } = &command.action else { panic!("an approval") };
        Verdict::Approved(Approved {
            approval: Approval::Fresh,
            cluster: command.cluster,
            key: command.key,
            position: intent.position(),
            payload: intent.payload(),
            timestamp: intent.timestamp(),
            epoch: *epoch,
            at: LogPosition { log_index: 1, item: 0 },
        })
    }

    #[test]
    fn only_what_changed_something_that_is_told_is_looked_at() {
        let generic = GenericIntent { position: [1, 0, 0], payload: Digest([1; 32]) };
        let vote = || intent(position(5));
        let freeze = Action::Freeze { expected_version: 1, reason: Reason::parse("x").unwrap(), note: None };
        let commands = vec![
            approve(1, Intent::Generic(generic)),
            approve(2, vote()),
            approve(3, vote()),
            Command { action: freeze, ..approve(4, vote()) },
        ];
        let refused = Verdict::Denied(Denial::UnknownKey { key: KeyId([3; 32]) });
        let changed = Verdict::Changed { version: 2 };
        let verdicts = vec![approved(&commands[0]), approved(&commands[1]), refused, changed];
        let chain_before = AuditChain::start();
        let entry = AppliedEntry {
            events: Vec::new(),
            log_id: LogId::new(LeaderId { term: 1, node_id: 1 }, 1),
            batch: Batch::new(commands).unwrap(),
            verdicts: Verdicts(verdicts),
            chain_before,
            chain: vec![chain_before; 4],
            began: std::time::Instant::now(),
            ended: std::time::Instant::now(),
        };
        let keys: Vec<KeyId> = touched(&entry).into_iter().collect();
        assert_eq!(keys, [KeyId([2; 32]), KeyId([4; 32])]);
    }
}
