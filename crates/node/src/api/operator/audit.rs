//! Answers from the audit trail. They need files, so they never run on a thread of the runtime.

use crate::api::answer::internal;
use crate::api::{Shared, Team};
use crate::common::audit_wire::stored_record_to_wire;
use interlock_core::{KeyId, LogPosition, events};
use interlock_proto::v1;
use interlock_store::{AuditReader, AuditRecord, DiskError};
use tonic::Status;

/// Each key of a team needs its own search in the audit trail.
const TEAM_KEYS_MAX: usize = 100;

/// The newest records of one key, or of all.
pub(super) async fn newest(
    reader: &AuditReader,
    count: usize,
    key: Option<KeyId>,
) -> Result<Vec<AuditRecord>, Status> {
    read(reader, move |reader| key.map_or_else(|| reader.tail(count), |key| reader.of_key(key, count))).await
}

pub(super) async fn newest_of_team(
    reader: &AuditReader,
    count: usize,
    team: &Team,
) -> Result<Vec<AuditRecord>, Status> {
    if team.keys.len() > TEAM_KEYS_MAX {
        let text = format!("this certificate has more than {TEAM_KEYS_MAX} keys: select one with --key");
        return Err(Status::invalid_argument(text));
    }

    let mut records = Vec::new();
    for key in &team.keys {
        records.extend(newest(reader, count, Some(*key)).await?);
        records.sort_by_key(|record| record.at);
        records.drain(..records.len().saturating_sub(count));
    }
    Ok(records)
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

/// The head without its open page, or the team's events of any page, each with its link. A team cannot verify a page
/// that it sees only in part, so this node does.
pub(super) async fn event_trail_of_team(
    shared: &Shared,
    page: Option<u64>,
    team: Team,
) -> Result<v1::EventTrailResponse, Status> {
    let confirmed = page.is_none() && shared.linearizable().await.is_ok();
    let view = shared.state.read(|applied| applied.state.trail_view());
    let pages = shared.state.event_pages();

    let encode = move || {
        let mut view = view?;
        let Some(index) = page else {
            view.outline.clear_open_page();
            view.pending = view.pending.into_iter().filter_map(|event| team.limit_event(event)).collect();
            return Some(events::to_bytes(&view));
        };
        let all = pages.events(&view.outline, index.try_into().ok()?)?;
        let seen = all.into_iter().filter_map(|(link, event)| Some((link, team.limit_event(event)?)));
        Some(events::to_bytes(&seen.collect::<Vec<_>>()))
    };
    Ok(v1::EventTrailResponse {
        encoded: interlock_host::blocking(encode).await.map_err(internal)?,
        confirmed,
    })
}

pub(super) async fn read<T: Send + 'static>(
    reader: &AuditReader,
    ask: impl FnOnce(&AuditReader) -> Result<T, DiskError> + Send + 'static,
) -> Result<T, Status> {
    let reader = reader.clone();
    interlock_host::blocking(move || ask(&reader)).await.map_err(internal)?.map_err(internal)
}
