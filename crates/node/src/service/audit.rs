//! Answers from the audit trail. They need files, so they never run on a thread of the runtime.

use crate::audit_wire::stored_record_to_wire;
use crate::service::answer::internal;
use interlock_core::{KeyId, LogPosition};
use interlock_proto::v1;
use interlock_store::{AuditReader, AuditRecord, DiskError};
use tonic::Status;

/// The newest records of one key, or of all.
pub(super) async fn newest(
    reader: &AuditReader,
    count: usize,
    key: Option<KeyId>,
) -> Result<Vec<AuditRecord>, Status> {
    read(reader, move |reader| key.map_or_else(|| reader.tail(count), |key| reader.of_key(key, count))).await
}

/// Records that start at a given position.
pub(super) async fn page(
    reader: &AuditReader,
    from: LogPosition,
    count: usize,
    key: Option<KeyId>,
) -> Result<v1::AuditPageResponse, Status> {
    let page = read(reader, move |reader| reader.page(from, count, key)).await?;
    Ok(v1::AuditPageResponse {
        records: page.records.iter().map(stored_record_to_wire).collect(),
        next_log_index: page.next.log_index,
        next_item: page.next.item,
        end: page.end,
        damage: page.damage,
    })
}

pub(super) async fn read<T: Send + 'static>(
    reader: &AuditReader,
    ask: impl FnOnce(&AuditReader) -> Result<T, DiskError> + Send + 'static,
) -> Result<T, Status> {
    let reader = reader.clone();
    interlock_host::blocking(move || ask(&reader)).await.map_err(internal)?.map_err(internal)
}
