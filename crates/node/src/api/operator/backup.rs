//! Saves a backup of a running cluster: its record at one linearizable point, in chunks.
//!
//! Invariant: only a finished backup becomes an event. Otherwise a job that fails each day would raise no alarm.

use crate::api::Shared;
use crate::api::answer::{internal, no_verdict};
use crate::common::revocations;
use crate::consensus::proposer::Proposer;
use futures::{Stream, stream};
use interlock_core::events::Act;
use interlock_host::blocking;
use interlock_proto::{Identity, v1};
use interlock_store::{Backup, BackupOrigin, Roster};
use std::pin::Pin;
use std::time::{SystemTime, UNIX_EPOCH};
use tonic::Status;

/// Size of one chunk, in bytes. It is far below the message limit.
const CHUNK_BYTES: usize = 256 * 1024;

pub(super) type BackupStream = Pin<Box<dyn Stream<Item = Result<v1::BackupChunk, Status>> + Send>>;

/// Takes a backup. It contains everything that was acknowledged before the call.
pub(super) async fn save(
    shared: &Shared,
    who: &Identity,
    request: v1::SaveBackupRequest,
) -> Result<BackupStream, Status> {
    let backup = take(shared, who).await?;
    if request.state_only {
        let first_page = shared.keeper.reach().first_page;
        let bytes = blocking(move || backup.encode_head(first_page)).await.map_err(internal)?;
        tracing::info!(bytes = bytes.len(), %who, "sending the state");
        return Ok(Box::pin(stream::iter(pieces(bytes).map(Ok))));
    }

    let pages = shared.state.event_pages();
    let parts = blocking(move || backup.encode_with_pages(pages)).await.map_err(internal)?;
    let finished = v1::NoteBackupRequest { node_id: shared.local.node_id, missing_pages: 0 };
    let start = (parts.flat_map(pieces), shared.proposer.clone(), who.clone());
    Ok(Box::pin(stream::try_unfold(start, move |(mut chunks, proposer, who)| async move {
        let (chunk, chunks) = blocking(move || (chunks.next(), chunks)).await.map_err(internal)?;
        // This caller does not report the end. The last chunk is the best sign of it.
        if chunk.is_none()
            && let Err(status) = note(&proposer, &who, finished).await
        {
            tracing::warn!(%who, error = status.message(), "a backup was sent, but may have no event");
        }
        Ok(chunk.map(|chunk| (chunk, (chunks, proposer, who))))
    })))
}

/// Makes a finished backup an event.
pub(super) async fn note(
    proposer: &Proposer,
    who: &Identity,
    request: v1::NoteBackupRequest,
) -> Result<(), Status> {
    let v1::NoteBackupRequest { node_id, missing_pages } = request;
    let detail = match missing_pages {
        0 => format!("from guard node {node_id}"),
        _ => format!("from guard node {node_id}, without {missing_pages} page(s) of events"),
    };
    proposer.note_act(who, Act::Backup, &detail).await.map_err(no_verdict)?;
    tracing::info!(%who, missing_pages, "backup saved");
    Ok(())
}

async fn take(shared: &Shared, who: &Identity) -> Result<Backup, Status> {
    let cluster = &shared.cluster;
    cluster.linearizable().await?;
    let state = cluster.state.copy().await.map_err(internal)?;
    let origin = BackupOrigin {
        node_id: cluster.local.node_id,
        saved_at_unix_seconds: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |age| age.as_secs()),
        saved_by: who.to_string(),
        program: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let members = cluster.state.read(|applied| applied.membership.membership().clone());

    // Digests and encoding of a large state take long, so they do not run on a thread of the runtime.
    let mut backup = blocking(move || Backup::of(state, origin)).await.map_err(internal)?;
    backup.label.roster = Roster::of(&members, Some(revocations::known(&shared.revocations, &shared.tls)));
    Ok(backup)
}

fn pieces(bytes: Vec<u8>) -> impl Iterator<Item = v1::BackupChunk> + Send {
    (0..bytes.len()).step_by(CHUNK_BYTES).map(move |start| {
        let end = bytes.len().min(start + CHUNK_BYTES);
        v1::BackupChunk { data: bytes[start..end].to_vec() }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_services::LoneNode;
    use futures::StreamExt as _;
    use interlock_proto::Role;

    #[test]
    fn the_pieces_are_the_whole() {
        for length in [0, 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 1] {
            let bytes: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let joined: Vec<u8> = pieces(bytes.clone()).flat_map(|piece| piece.data).collect();
            assert_eq!(joined, bytes);
        }
    }

    #[tokio::test]
    async fn only_a_finished_backup_counts() {
        let node = LoneNode::leader().await;
        let who = Identity::new("daily", Role::Backup).unwrap();
        for (state_only, chunks, counted) in [(true, usize::MAX, 0), (false, 1, 0), (false, usize::MAX, 1)] {
            let stream = save(&node, &who, v1::SaveBackupRequest { state_only }).await.unwrap();
            assert!(stream.take(chunks).map(Result::unwrap).count().await > 0);
            let found = node.state.read(|applied| applied.state.trail().map_or(0, |it| it.backups_ms.len()));
            assert_eq!(found, counted, "state_only {state_only}, {chunks} chunks");
        }
    }
}
