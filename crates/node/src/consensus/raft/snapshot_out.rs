//! Sends a snapshot to a follower, in chunks from its file. The next chunk is sent when the follower has the last one
//! on disk. An interrupted transfer continues where it stopped.

use crate::consensus::raft::lanes::Lane;
use crate::consensus::raft::network::Peer;
use crate::consensus::raft::{SNAPSHOT_CHUNK_BYTES, wire, with_timeout};
use futures::{Stream, StreamExt as _, stream};
use interlock_host::try_blocking;
use interlock_proto::raft as proto;
use interlock_store::{Snapshot, SnapshotData, TypeConfig, Vote, codec};
use openraft::raft::SnapshotResponse;
use std::time::Duration;
use tonic::{Code, Status};

/// Longest wait until the follower answers how much of the snapshot it has.
const OFFSET_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for a transfer in addition to that for its bytes: the follower verifies, installs and fsyncs the snapshot.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(60);
/// Slowest supported connection, in bytes per second.
const SLOWEST_BYTES_PER_SECOND: u64 = 128 * 1024;
/// How often the transfer of one snapshot continues after an interruption. After that, openraft starts again, and may
/// use a newer snapshot.
const RESUMES_MAX: u32 = 10;

impl Peer {
    pub(super) async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: &Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, Status> {
        let data = snapshot.snapshot.clone();
        let mut header = proto::SnapshotHeader {
            sender: Some(self.sender()),
            vote: Some(wire::vote_to_wire(&vote)),
            meta: codec::encode_snapshot_meta(&snapshot.meta),
            total_bytes: snapshot.snapshot.size(),
            checksum: try_blocking(move || data.stated_checksum()).await.map_err(Status::internal)?,
            offset: 0,
        };
        let mut resumes = 0;
        loop {
            header.offset = self.snapshot_offset(&header).await?;
            match self.transfer(header.clone(), snapshot.snapshot.clone()).await {
                Err(status) if is_interrupted(&status) && resumes < RESUMES_MAX => {
                    resumes += 1;
                    tracing::info!(peer = self.target, resumes, %status, "snapshot transfer interrupted; resuming");
                }
                other => return other,
            }
        }
    }

    async fn snapshot_offset(&mut self, header: &proto::SnapshotHeader) -> Result<u64, Status> {
        let request = with_timeout(header.clone(), OFFSET_TIMEOUT);
        let answer = self.client(Lane::Snapshot)?.snapshot_offset(request).await;
        let response = self.peers.answer(answer)?;
        self.accept_presence(response.presence.as_ref())?;
        Ok(response.received)
    }

    async fn transfer(
        &mut self,
        header: proto::SnapshotHeader,
        data: SnapshotData,
    ) -> Result<SnapshotResponse<TypeConfig>, Status> {
        let rest = header.total_bytes.saturating_sub(header.offset);
        let chunks = data_chunks(data, header.offset);
        let first = stream::once(std::future::ready(proto::snapshot_chunk::Kind::Header(header)));
        let chunks = first.chain(chunks).map(|kind| proto::SnapshotChunk { kind: Some(kind) });
        let request =
            with_timeout(chunks, TRANSFER_TIMEOUT + Duration::from_secs(rest / SLOWEST_BYTES_PER_SECOND));
        let answer = self.client(Lane::Snapshot)?.install_snapshot(request).await;
        let response = self.peers.answer(answer)?;
        self.accept_presence(response.presence.as_ref())?;
        Ok(SnapshotResponse::new(wire::vote_from_wire(response.vote)?))
    }
}

/// Whether the connection ended. A refusal by the follower does not count.
fn is_interrupted(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Cancelled | Code::Unknown | Code::DataLoss)
}

/// The chunks from `offset` on. The transport requests the next one when the follower has room for it.
fn data_chunks(data: SnapshotData, offset: u64) -> impl Stream<Item = proto::snapshot_chunk::Kind> + Send {
    stream::unfold((data, offset), |(data, offset)| async move {
        // After an error, the follower notices that the snapshot is incomplete.
        let reading = data.clone();
        let read = try_blocking(move || reading.read_at(offset, SNAPSHOT_CHUNK_BYTES)).await;
        let chunk = read.inspect_err(|error| tracing::error!(%error, "cannot read a snapshot")).ok()?;
        let next = offset + chunk.len() as u64;
        (!chunk.is_empty()).then_some((proto::snapshot_chunk::Kind::Data(chunk), (data, next)))
    })
}
