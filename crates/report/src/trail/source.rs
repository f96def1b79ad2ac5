//! The source of the records: a guard node, or a data directory on this machine.

use crate::error::{AuditError, unreadable};
use interlock_client::OperatorClient;
use interlock_core::{KeyId, LogPosition};
use interlock_disk::RealDisk;
use interlock_node::{AuditReader, EventPages, StoredRecord, stored_record_from_wire, stored_record_to_wire};
use interlock_proto::v1;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// Records in one request.
const PAGE_RECORDS: u32 = 1000;
/// A place before the first possible record.
pub const BEGINNING: LogPosition = LogPosition { log_index: 0, item: 0 };

/// Some records, in order.
pub struct Page {
    pub records: Vec<v1::AuditRecord>,
    /// The same records, in the form that a check of the chain needs.
    pub stored: Vec<StoredRecord>,
    pub next: LogPosition,
    pub end: bool,
    pub damage: Vec<String>,
}

pub enum Source {
    Node { client: OperatorClient, id: Option<u64> },
    Directory(AuditReader, Arc<EventPages>),
}

impl Source {
    pub fn of_directory(directory: &Path) -> Result<Self, AuditError> {
        let pages = Arc::new(EventPages::new(Arc::new(RealDisk), directory));
        Ok(Self::Directory(interlock_node::open_audit(directory).map_err(unreadable)?, pages))
    }

    /// The node that answers. `None`: no node has answered yet, or the source is a directory.
    pub(crate) fn node_id(&self) -> Option<u64> {
        match self {
            Self::Node { id, .. } => *id,
            Self::Directory(..) => None,
        }
    }

    pub(crate) fn is_limited(&self) -> bool {
        matches!(self, Self::Node { client, .. } if client.is_limited())
    }

    /// A chain of digests can be checked only with the records of all keys.
    pub(crate) fn require_all_keys(&self) -> Result<(), AuditError> {
        if self.is_limited() {
            return Err(AuditError::LimitedCertificate);
        }
        Ok(())
    }

    /// Gives each page to `take`, in order. Returns the damage that was found.
    pub(crate) async fn read_all(
        &mut self,
        take: impl FnMut(Page) -> Result<(), AuditError>,
    ) -> Result<Vec<String>, AuditError> {
        self.read(0..u64::MAX, take).await
    }

    /// The same for some log indexes. The last page reaches beyond them, if the trail does.
    pub(crate) async fn read(
        &mut self,
        indexes: Range<u64>,
        mut take: impl FnMut(Page) -> Result<(), AuditError>,
    ) -> Result<Vec<String>, AuditError> {
        self.require_all_keys()?;
        let (mut next, mut damage) = (Some(LogPosition { log_index: indexes.start, item: 0 }), Vec::new());
        while let Some(from) = next {
            let mut page = self.page(from, None).await?;
            next = (!page.end && page.next.log_index < indexes.end).then_some(page.next);
            damage.append(&mut page.damage);
            take(page)?;
        }
        Ok(damage)
    }

    /// Returns the records from a place on. All pages come from the same node as the first one.
    pub async fn page(&mut self, from: LogPosition, key: Option<KeyId>) -> Result<Page, AuditError> {
        match self {
            Self::Node { client, id } => {
                let request = v1::AuditPageRequest {
                    from_log_index: from.log_index,
                    from_item: from.item,
                    count: PAGE_RECORDS,
                    key_id: key.map(|key| key.0.to_vec()),
                };
                let (answered, page) = client.audit_page(*id, &request).await?;
                *id = Some(answered);
                let stored = page.records.iter().map(stored_record_from_wire).collect::<Result<_, _>>();
                Ok(Page {
                    stored: stored.map_err(|error| AuditError::Answer(error.to_string()))?,
                    records: page.records,
                    next: LogPosition { log_index: page.next_log_index, item: page.next_item },
                    end: page.end,
                    damage: page.damage,
                })
            }
            Self::Directory(reader, _) => {
                let page = reader.page(from, PAGE_RECORDS as usize, key).map_err(unreadable)?;
                Ok(Page {
                    records: page.records.iter().map(stored_record_to_wire).collect(),
                    stored: page.records,
                    next: page.next,
                    end: page.end,
                    damage: page.damage,
                })
            }
        }
    }
}
