//! Saves a backup of a running cluster: its record at one linearizable point, in chunks.

use crate::revocations;
use crate::service::Shared;
use crate::service::answer::{internal, no_verdict};
use futures::{Stream, stream};
use interlock_core::events::Act;
use interlock_proto::{Identity, v1};
use interlock_store::{Backup, BackupOrigin, Roster};
use std::pin::Pin;
use std::time::{SystemTime, UNIX_EPOCH};
use tonic::Status;

/// Size of one chunk, in bytes. It is far below the message limit.
const CHUNK_BYTES: usize = 256 * 1024;

/// About 256 MiB. A backup is made in memory, and must never fail because of old events.
const EVENT_PAGES_MAX: usize = 2_048;

pub(super) type BackupStream = Pin<Box<dyn Stream<Item = Result<v1::BackupChunk, Status>> + Send>>;

/// Takes a backup. It contains everything that was acknowledged before the call.
pub(super) async fn save(shared: &Shared, who: &Identity) -> Result<BackupStream, Status> {
    let cluster = &shared.cluster;
    cluster.linearizable().await?;
    let detail = format!("from guard node {}", cluster.local.node_id);
    shared.proposer.note_act(who, Act::Backup, &detail).await.map_err(no_verdict)?;
    let pages = cluster.state.event_pages();
    let state = cluster.state.copy().await.map_err(internal)?;
    let origin = BackupOrigin {
        node_id: cluster.local.node_id,
        saved_at_unix_seconds: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |age| age.as_secs()),
        saved_by: who.to_string(),
        program: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let members = cluster.state.read(|applied| applied.membership.membership().clone());
    let roster = Roster::of(&members, Some(revocations::known(&shared.revocations, &shared.tls)));
    let encode = move || {
        let mut backup = Backup::of(state, origin);
        backup.label.roster = roster;
        if let Some(trail) = backup.state.trail() {
            backup.label.event_pages = pages.newest_first(&trail.outline).take(EVENT_PAGES_MAX).collect();
        }
        backup.encode()
    };
    // Digests and encoding of a large state take long, so they do not run on a thread of the runtime.
    let bytes = interlock_host::blocking(encode).await.map_err(internal)?;
    tracing::info!(bytes = bytes.len(), %who, "backup saved");
    Ok(Box::pin(stream::iter(pieces(bytes))))
}

fn pieces(bytes: Vec<u8>) -> impl Iterator<Item = Result<v1::BackupChunk, Status>> + Send {
    (0..bytes.len()).step_by(CHUNK_BYTES).map(move |start| {
        let end = bytes.len().min(start + CHUNK_BYTES);
        Ok(v1::BackupChunk { data: bytes[start..end].to_vec() })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pieces_are_the_whole() {
        for length in [0, 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 1] {
            let bytes: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let joined: Vec<u8> = pieces(bytes.clone()).flat_map(|piece| piece.unwrap().data).collect();
            assert_eq!(joined, bytes);
        }
    }
}
