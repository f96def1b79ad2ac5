//! The records of all keys. Only `apply.rs` changes them.

mod add;
mod apply;
mod cluster;
mod encoding;
mod protocols;
pub(crate) mod quarantine;
mod removal;
mod restored;
mod testnet;

use crate::announcement::Announcements;
use crate::command::Command;
use crate::denial::Denial;
use crate::fleet::Fleet;
use crate::ids::{ClusterId, KeyId};
use crate::key::KeyRecord;
use crate::names::{Names, Records};
use crate::old::{FIRST_VERSION, quarantine::Evidence};
use crate::shared::Pool;
use crate::text::KeyName;
use alloc::boxed::Box;
use core::ops::Bound;

pub use crate::rule_version::{RULES_NEWEST, RULES_PREVIOUS, raise_commands};
pub use apply::NotUnderstood;
pub(crate) use apply::approve;
pub use cluster::Settings;
pub use quarantine::{Scope, Sources, Statement};
pub(crate) use restored::{ADDED_LATER, WAITING_KEYS_MAX, is_quarantined, quarantined, verdict};

/// All state that the rules read and write, and nothing else.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Book {
    cluster: ClusterId,
    settings: Settings,
    pub(crate) keys: Records,
    /// An index, derived from `keys`.
    names: Names,
    removed: removal::Removed,
    /// `None` unless this cluster was restored.
    continued: Option<restored::Continued>,
    /// `None` unless this cluster was restored under rule version 7 or 8, and is below version 10.
    pub(crate) evidence: Option<Evidence>,
    /// `None` unless this cluster was restored, and has today's rule for its quarantines.
    pub(crate) facts: Option<quarantine::Facts>,
    announcements: Announcements,
    fleet: Fleet,
    /// Only saves memory.
    pool: Pool,
}

impl Book {
    /// The book of a cluster before its first command.
    pub fn new(cluster: ClusterId) -> Self {
        let (keys, names, pool) = (Records::new(), Names::default(), Pool::default());
        let (settings, removed) = (Settings::new(FIRST_VERSION), removal::Removed::new());
        Self {
            cluster,
            settings,
            keys,
            names,
            removed,
            continued: None,
            evidence: None,
            facts: None,
            announcements: Announcements::default(),
            fleet: Fleet::default(),
            pool,
        }
    }

    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The rule version in force.
    pub fn rules(&self) -> u32 {
        self.settings.rules()
    }

    /// The settings that apply to all keys.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub fn announcements(&self) -> &Announcements {
        &self.announcements
    }

    pub fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    pub fn key(&self, key: KeyId) -> Option<&KeyRecord> {
        self.keys.get(&key).map(|record| &**record)
    }

    pub fn key_named(&self, name: &KeyName) -> Option<(KeyId, &KeyRecord)> {
        self.names.find(name, &self.keys)
    }

    /// All keys, by id.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = (KeyId, &KeyRecord)> {
        self.keys.iter().map(|(key, record)| (*key, &**record))
    }

    /// The number of keys, with the removed ones.
    pub(crate) fn keys_ever(&self) -> usize {
        self.keys.len() + self.removed.len()
    }

    /// The keys after this one, sorted by ID; without an argument, all keys.
    pub fn keys_after(&self, after: Option<KeyId>) -> impl Iterator<Item = (KeyId, &KeyRecord)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.keys.range((from, Bound::Unbounded)).map(|(key, record)| (*key, &**record))
    }

    /// The record of the command's key. Refuses an unknown key first, then a command for another cluster.
    pub(crate) fn record(&mut self, command: &Command) -> Result<&mut KeyRecord, Denial> {
        let (ours, asked) = (self.cluster, command.cluster);
        let record = self.keys.get_mut(&command.key).ok_or(Denial::UnknownKey { key: command.key })?;
        if asked == ours { Ok(record) } else { Err(Denial::WrongCluster { ours, asked }) }
    }

    pub(crate) fn check_cluster(&self, command: &Command) -> Result<(), Denial> {
        if command.cluster == self.cluster {
            Ok(())
        } else {
            Err(Denial::WrongCluster { ours: self.cluster, asked: command.cluster })
        }
    }

    fn insert(&mut self, key: KeyId, mut record: KeyRecord) {
        self.pool.share(&mut record);
        self.names.insert(&record.name, key);
        self.keys.insert(key, Box::new(record));
    }

    /// Makes a changed record share its common values with other records again.
    fn share(&mut self, key: KeyId) {
        if let Some(record) = self.keys.get_mut(&key) {
            self.pool.share(record);
        }
    }
}
