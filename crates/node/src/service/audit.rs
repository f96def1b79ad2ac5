//! Answers from the audit trail. They need files, so they never run on a thread of the runtime.

use crate::audit_wire::stored_record_to_wire;
use crate::service::Shared;
use crate::service::answer::internal;
use interlock_core::{KeyId, LogPosition, events};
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

pub(super) async fn event_trail(
    shared: &Shared,
    page: Option<u64>,
) -> Result<v1::EventTrailResponse, Status> {
    if let Some(index) = page {
        return Ok(v1::EventTrailResponse {
            encoded: shared.keeper.page(index).await.map_err(internal)?,
            confirmed: false,
        });
    }
    let confirmed = shared.linearizable().await.is_ok();
    let view = shared.state.read(|applied| applied.state.trail_view());
    Ok(v1::EventTrailResponse { encoded: view.as_ref().map(events::to_bytes), confirmed })
}

pub(super) async fn read<T: Send + 'static>(
    reader: &AuditReader,
    ask: impl FnOnce(&AuditReader) -> Result<T, DiskError> + Send + 'static,
) -> Result<T, Status> {
    let reader = reader.clone();
    interlock_host::blocking(move || ask(&reader)).await.map_err(internal)?.map_err(internal)
}
