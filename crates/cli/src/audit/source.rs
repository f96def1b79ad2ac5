//! The source of the records for `interlock audit`: a guard node, or a data directory on this machine.

use crate::audit::args::AuditSourceArgs;
use crate::error::{CliError, codes};
use crate::operator::connect;
use interlock_client::OperatorClient;
use interlock_core::{KeyId, LogPosition};
use interlock_disk::RealDisk;
use interlock_node::{AuditReader, EventPages, StoredRecord, stored_record_from_wire, stored_record_to_wire};
use interlock_proto::v1;
use std::ops::Range;
use std::sync::Arc;

/// Records in one request.
const PAGE_RECORDS: u32 = 1000;
/// A place before the first possible record.
pub(crate) const BEGINNING: LogPosition = LogPosition { log_index: 0, item: 0 };

/// Some records, in order.
pub(crate) struct Page {
    pub(crate) records: Vec<v1::AuditRecord>,
    /// The same records, in the form that a check of the chain needs.
    pub(crate) stored: Vec<StoredRecord>,
    pub(crate) next: LogPosition,
    pub(crate) end: bool,
    pub(crate) damage: Vec<String>,
}

pub(crate) enum Source {
    Node { client: OperatorClient, id: Option<u64> },
    Directory(AuditReader, Arc<EventPages>),
}

pub(super) fn unreadable(error: impl std::fmt::Display) -> CliError {
    CliError::new(&codes::AUDIT_UNREADABLE, format!("cannot read the audit trail: {error}"))
}

impl Source {
    pub(crate) fn open(args: &AuditSourceArgs) -> Result<Self, CliError> {
        let Some(directory) = &args.data_dir else {
            let client = connect(&args.operator)?;
            return Ok(Self::Node { client, id: args.node });
        };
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
    pub(crate) fn require_all_keys(&self) -> Result<(), CliError> {
        if self.is_limited() {
            let problem =
                "this needs the trail of all keys, but the certificate is limited to the keys of a team";
            return Err(CliError::new(&codes::NOT_PERMITTED, problem));
        }
        Ok(())
    }

    /// Gives each page to `take`, in order. Returns the damage that was found.
    pub(crate) async fn read_all(
        &mut self,
        take: impl FnMut(Page) -> Result<(), CliError>,
    ) -> Result<Vec<String>, CliError> {
        self.read(0..u64::MAX, take).await
    }

    /// The same for some log indexes. The last page reaches beyond them, if the trail does.
    pub(crate) async fn read(
        &mut self,
        indexes: Range<u64>,
        mut take: impl FnMut(Page) -> Result<(), CliError>,
    ) -> Result<Vec<String>, CliError> {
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
    pub(crate) async fn page(&mut self, from: LogPosition, key: Option<KeyId>) -> Result<Page, CliError> {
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
                    stored: stored.map_err(CliError::answer)?,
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
