//! The source of the records for `interlock audit`: a guard node, or a data directory on this machine.

use crate::audit::args::AuditSourceArgs;
use crate::error::{CliError, codes};
use crate::operator::connect;
use interlock_client::OperatorClient;
use interlock_core::{KeyId, LogPosition};
use interlock_node::{AuditReader, StoredRecord, audit_record_to_wire, stored_record_from_wire};
use interlock_proto::v1;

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
    Directory(AuditReader),
}

fn unreadable(error: impl std::fmt::Display) -> CliError {
    CliError::new(&codes::AUDIT_UNREADABLE, format!("cannot read the audit trail: {error}"))
}

impl Source {
    pub(crate) fn open(args: &AuditSourceArgs) -> Result<Self, CliError> {
        let Some(directory) = &args.data_dir else {
            let client = connect(&args.operator)?;
            return Ok(Self::Node { client, id: args.node });
        };
        interlock_node::open_audit(directory).map(Self::Directory).map_err(unreadable)
    }

    /// The node that answers. `None`: no node has answered yet, or the source is a directory.
    pub(crate) fn node_id(&self) -> Option<u64> {
        match self {
            Self::Node { id, .. } => *id,
            Self::Directory(_) => None,
        }
    }

    /// Gives each page to `take`, in order. Returns the damage that was found.
    pub(crate) async fn read_all(
        &mut self,
        mut take: impl FnMut(Page) -> Result<(), CliError>,
    ) -> Result<Vec<String>, CliError> {
        let (mut next, mut damage) = (Some(BEGINNING), Vec::new());
        while let Some(from) = next {
            let mut page = self.page(from, None).await?;
            next = (!page.end).then_some(page.next);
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
            Self::Directory(reader) => {
                let page = reader.page(from, PAGE_RECORDS as usize, key).map_err(unreadable)?;
                Ok(Page {
                    records: page.records.iter().map(|stored| audit_record_to_wire(&stored.record)).collect(),
                    stored: page.records,
                    next: page.next,
                    end: page.end,
                    damage: page.damage,
                })
            }
        }
    }
}
