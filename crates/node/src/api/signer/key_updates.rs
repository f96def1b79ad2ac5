//! Selects the key updates that a session sends to its signer.
//!
//! Invariant: an update contains the state of a key at the log index that it names. Afterwards, the signer ignores
//! everything up to that index. So an older record with this index would hide the change permanently.

use crate::api::signer::sent_updates::{KeySummary, SentUpdates, touched};
use crate::sessions::Sessions;
use crate::sessions::inbox::{Change, Inbox, Inboxes};
use interlock_core::{Holder, KeyId};
use interlock_proto::v1;
use interlock_store::{AppliedEntry, StateHandle, Subscription};
use std::sync::Arc;
use tokio::sync::broadcast::error::RecvError;

/// Tells the sessions which keys the log changes, until no more entries are applied.
async fn post_applied(mut applied: Subscription<Arc<AppliedEntry>>, sessions: Arc<Sessions>) {
    loop {
        match applied.recv().await {
            Err(RecvError::Closed) => return,
            received => post(&sessions.inboxes, received.ok().as_deref()),
        }
    }
}

/// `None`: entries were missed.
fn post(inboxes: &Inboxes, entry: Option<&AppliedEntry>) {
    match entry {
        Some(entry) if entry.batch.only_approves() => inboxes.post(&touched(entry), Change::Approval),
        Some(entry) => inboxes.post(&touched(entry), Change::Any),
        None => inboxes.post_all(),
    }
}

pub(super) struct KeyUpdates {
    state: StateHandle,
    sessions: Arc<Sessions>,
    own: Holder,
    sent: SentUpdates,
    /// How many keys were last sent as held by this process, or as shared.
    signing_keys: usize,
}

impl KeyUpdates {
    /// For a signer that has no data of these keys yet.
    pub(super) fn new(
        state: StateHandle,
        sessions: Arc<Sessions>,
        own: Holder,
        keys: impl IntoIterator<Item = KeyId>,
    ) -> Self {
        Self { state, sessions, own, sent: SentUpdates::nothing(keys), signing_keys: 0 }
    }

    pub(super) fn knows(&self, key: KeyId) -> bool {
        self.sent.knows(key)
    }

    pub(super) fn keys(&self) -> Vec<KeyId> {
        self.sent.keys().collect()
    }

    /// Call this before the first update, so that no change is lost.
    pub(super) fn open_inbox(&self) -> Arc<Inbox> {
        let inboxes = &self.sessions.inboxes;
        inboxes.log_reader.get_or_init(|| {
            tokio::spawn(post_applied(self.state.subscribe(), Arc::clone(&self.sessions)));
        });
        inboxes.open(self.keys())
    }

    pub(super) fn count(&self) -> usize {
        self.sent.count()
    }

    /// Each added key gets an update through the inbox. Its signer may have forgotten the last one.
    pub(super) fn change_keys(&mut self, inbox: &Inbox, added: &[KeyId], removed: &[KeyId]) {
        for key in removed.iter().chain(added) {
            let last = self.sent.remove(*key);
            self.signing_keys -= usize::from(last.is_some_and(|last| last.lets_sign(&self.own)));
        }
        added.iter().for_each(|key| self.sent.add(*key));
        inbox.change_keys(added, removed);
    }

    /// Whether the last update said that this process has the lease.
    pub(super) fn is_holder(&self, key: KeyId) -> bool {
        self.sent.last(key).is_some_and(|last| last.holder.as_ref() == Some(&self.own))
    }

    pub(super) fn is_only_standby(&self) -> bool {
        self.signing_keys == 0
    }

    /// Returns the lease and the progress of each key, if they differ from the last update. It takes one lock after the
    /// other, never both.
    pub(super) fn news(&mut self, keys: &[KeyId]) -> Vec<v1::KeyUpdate> {
        let (sent, own) = (&self.sent, &self.own);
        let (records, log_index) = self.state.read(|applied| {
            let record = |key: &KeyId| {
                let record = applied.state.key(*key)?;
                if record.is_registered(&own.signer) {
                    return sent.may_have_changed(*key, record, own).then(|| (*key, KeySummary::of(record)));
                }
                // The last update for a removed signer names no holder. So it signs for none, also not with a share.
                sent.names_holder(*key).then(|| (*key, KeySummary::without_holder(record)))
            };
            let records: Vec<(KeyId, KeySummary)> = keys.iter().filter_map(record).collect();
            (records, applied.state.applied().map_or(0, |at| at.log_index))
        });
        let mut updates = Vec::new();
        for (key, mut now) in records {
            let other = now.holder.as_ref().filter(|holder| *holder != own);
            now.signed = other.and_then(|holder| self.sessions.signed(holder, key));
            if now.holder.as_ref() != Some(own) {
                now.signatures = self.sessions.signatures_of(key);
            }
            self.signing_keys += usize::from(now.lets_sign(own));
            self.signing_keys -= usize::from(self.sent.last(key).is_some_and(|last| last.lets_sign(own)));
            updates.extend(self.sent.record(key, now, log_index));
        }
        updates
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::holder;
    use futures::{FutureExt as _, stream};
    use interlock_core::cometbft::CometbftClaim;
    use interlock_core::command::AddKey;
    use interlock_core::{
        Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Epoch, KeyName, Policy, PublicKey,
    };
    use interlock_disk::SimDisk;
    use interlock_store::{
        AuditOptions, Batch, Disk, Entry, Expected, FatalHook, FormatSpec, FoundingMember, LeaderId, LogId,
        Payload, StateMachine, Store, StoreOptions, format, pause,
    };
    use openraft::storage::RaftStateMachine as _;
    use std::path::Path;
    use tokio::runtime::Runtime;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    /// A state with one key. With each even log index, signer alpha takes the lease. With each odd one, it returns it.
    struct World {
        runtime: Runtime,
        machine: StateMachine,
        key: KeyId,
        next: u64,
    }

    impl World {
        fn new() -> Self {
            let member = FoundingMember { id: 1, peer_address: "a:1".into(), client_address: "a:2".into() };
            let spec = FormatSpec { cluster_id: CLUSTER, node_id: 1, incarnation: 1, members: vec![member] };
            let mut options = StoreOptions::new(FatalHook::new(|error| panic!("{error}")));
            options.audit = AuditOptions { index: false, ..AuditOptions::default() };
            let (disk, path): (Arc<dyn Disk>, _) = (Arc::new(SimDisk::new()), Path::new("/data"));
            format(&*disk, path, &spec, &options.wal).unwrap();
            let store = Store::open(disk, path, Expected { node_id: 1, cluster_id: None }, &options).unwrap();
            let add = AddKey {
                name: KeyName::parse("val").unwrap(),
                chain: ChainIdentity::Cometbft(ChainId::parse("c").unwrap()),
                public_key: PublicKey::new(&[1; 32]).unwrap(),
                signers: vec![holder("alpha", 1).signer],
                claim: Claim::Cometbft(CometbftClaim::floor(0)),
                policy: Policy::default(),
                removed_version: None,
                old_cluster: None,
            };
            let add = add.into_command(CLUSTER);
            let runtime = Runtime::new().unwrap();
            let mut world = Self { runtime, machine: store.machine, key: add.key, next: 1 };
            world.apply(add);
            world
        }

        fn apply(&mut self, command: Command) {
            let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, self.next);
            let entry = Entry { log_id, payload: Payload::Normal(Batch::new(vec![command]).unwrap()) };
            self.runtime.block_on(self.machine.apply(stream::iter([Ok((entry, None))]))).unwrap();
            self.next += 1;
        }

        fn take_or_release(&mut self) {
            let (holder, epoch) = (holder("alpha", 1), Epoch(self.next.div_ceil(2) - 1));
            let action = match self.next % 2 {
                0 => Action::Acquire { holder, expected_epoch: epoch },
                _ => Action::Release { holder, epoch, give_back: None },
            };
            self.apply(Command { cluster: CLUSTER, key: self.key, action });
        }

        fn key_updates(&self) -> KeyUpdates {
            KeyUpdates::new(self.machine.handle(), Arc::default(), holder("alpha", 1), [self.key])
        }
    }

    fn is_held(update: &v1::KeyUpdate) -> bool {
        update.lease.as_ref().unwrap().holder.is_some()
    }

    #[test]
    fn an_update_says_what_was_so_at_its_log_index() {
        let mut world = World::new();
        let (mut key_updates, key) = (world.key_updates(), world.key);
        // The lease changes once more before each read of the state.
        pause::at_each_lock(move || world.take_or_release());
        for _ in 0..4 {
            let updates = key_updates.news(&[key]);
            let [update] = updates.as_slice() else { panic!("one key has changed: {updates:?}") };
            assert_eq!(is_held(update), update.log_index % 2 == 0, "{update:?}");
            assert_eq!(key_updates.is_only_standby(), !is_held(update));
        }
        pause::go_on();
    }

    #[test]
    fn a_removed_signer_knows_no_holder() {
        let mut world = World::new();
        let (key, beta) = (world.key, holder("beta", 1));
        let set_signers = |expected_version, signers| {
            let action = Action::SetSigners { expected_version, signers, reason: "test".parse().unwrap() };
            Command { cluster: CLUSTER, key, action }
        };
        world.apply(set_signers(1, vec![holder("alpha", 1).signer, beta.signer.clone()]));
        let action = Action::Acquire { holder: beta.clone(), expected_epoch: Epoch(0) };
        world.apply(Command { cluster: CLUSTER, key, action });
        let mut key_updates = world.key_updates();
        assert!(is_held(&key_updates.news(&[key])[0]));
        world.apply(set_signers(2, vec![beta.signer]));
        assert_eq!(key_updates.news(&[key]).iter().map(is_held).collect::<Vec<_>>(), [false]);
        assert!(key_updates.news(&[key]).is_empty(), "that was its last update");
    }

    #[test]
    fn a_session_that_missed_changes_looks_at_all_its_keys() {
        let mut world = World::new();
        let mut key_updates = world.key_updates();
        assert!(!is_held(&key_updates.news(&key_updates.keys())[0]));
        world.take_or_release();
        let inboxes = Inboxes::default();
        let inbox = inboxes.open(key_updates.keys());
        post(&inboxes, None);
        let concerned = Vec::from_iter(inbox.take().now_or_never().unwrap_or_default().into_keys());
        let updates = key_updates.news(&concerned);
        assert!(updates.iter().any(is_held), "a new holder never hears of its lease: {updates:?}");
    }
}
