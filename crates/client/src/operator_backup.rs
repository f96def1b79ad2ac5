//! Downloads backups. Only silence has a time limit, so a slow link fails no download.

use crate::leader::{CallLimits, Repeat};
use crate::operator::{ATTEMPT_TIMEOUT, OperatorClient, OperatorError, read_of};
use interlock_proto::v1;
use interlock_proto::v1::operator_client::OperatorClient as Rpc;
use std::time::Duration;
use tonic::Streaming;

/// Longest wait for the next piece.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(120);
const BACKUP_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// The bytes of a backup as they arrive. They are not verified here.
#[derive(Debug)]
pub struct BackupDownload {
    pieces: Streaming<v1::BackupChunk>,
    bytes: usize,
}

impl BackupDownload {
    /// `None`: the download is complete.
    pub async fn next_piece(&mut self) -> Result<Option<Vec<u8>>, OperatorError> {
        let message = match tokio::time::timeout(BACKUP_TIMEOUT, self.pieces.message()).await {
            Ok(Ok(None)) => return Ok(None),
            Ok(Ok(Some(piece))) => {
                self.bytes = add_size(self.bytes, piece.data.len())?;
                return Ok(Some(piece.data));
            }
            Ok(Err(status)) => status.to_string(),
            Err(_) => format!("no part of the backup arrived for {BACKUP_TIMEOUT:?}"),
        };
        Err(OperatorError::Unavailable { message })
    }

    /// All remaining pieces.
    pub async fn into_bytes(mut self) -> Result<Vec<u8>, OperatorError> {
        let mut bytes = Vec::new();
        while let Some(piece) = self.next_piece().await? {
            bytes.extend(piece);
        }
        Ok(bytes)
    }
}

impl OperatorClient {
    /// The bytes of a backup, which the leader takes at a linearizable point. They are not verified here.
    pub async fn save_backup(&self) -> Result<Vec<u8>, OperatorError> {
        self.download(v1::SaveBackupRequest { state_only: false }).await?.into_bytes().await
    }

    /// A backup without the full pages of the event trail, which [`Self::event_trail`] gives. It counts as a backup
    /// only after [`Self::note_backup`].
    pub async fn download_state(&self) -> Result<BackupDownload, OperatorError> {
        self.download(v1::SaveBackupRequest { state_only: true }).await
    }

    /// Tells the cluster that a backup is stored and verified.
    pub async fn note_backup(&self, request: v1::NoteBackupRequest) -> Result<(), OperatorError> {
        let call = |channel| async move { Rpc::new(channel).note_backup(request).await };
        read_of(self.leader.call(self.limits(ATTEMPT_TIMEOUT, Repeat::Always), call).await).map(drop)
    }

    async fn download(&self, request: v1::SaveBackupRequest) -> Result<BackupDownload, OperatorError> {
        let call = |channel| async move { Rpc::new(channel).save_backup(request).await };
        let pieces = read_of(self.leader.call(self.backup_limits(), call).await)?;
        Ok(BackupDownload { pieces, bytes: 0 })
    }

    /// The leader answers when it has encoded all keys. On a busy machine, that takes many seconds for 100,000 keys.
    fn backup_limits(&self) -> CallLimits {
        let mut limits = self.limits(BACKUP_TIMEOUT, Repeat::Always);
        // An attempt begins only while half of its time is left. So the search for a leader takes no longer than usual.
        limits.deadline += BACKUP_TIMEOUT / 2;
        limits
    }
}

fn add_size(bytes: usize, piece: usize) -> Result<usize, OperatorError> {
    if bytes + piece > BACKUP_BYTES_MAX {
        let message = format!("the backup is larger than {BACKUP_BYTES_MAX} bytes");
        return Err(OperatorError::Unavailable { message });
    }
    Ok(bytes + piece)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CallOutcome, Channels, GuardEndpoint};
    use tokio::time::Instant;
    use tonic::{Response, Status};

    /// Bug: a busy leader with 100,000 keys could not be backed up, because its first answer came too late.
    #[tokio::test(start_paused = true)]
    async fn a_leader_has_time_to_encode_a_large_backup_but_is_not_searched_for_longer() {
        let guard = GuardEndpoint { id: 1, address: "127.0.0.1:7401".to_owned() };
        let patience = Duration::from_secs(5);
        let client = OperatorClient::new(Channels::plaintext(&[guard]).unwrap(), patience);
        let encode = |_| async {
            tokio::time::sleep(BACKUP_TIMEOUT / 3).await;
            Ok(Response::new(()))
        };
        let saved = client.leader.call(client.backup_limits(), encode).await;
        assert!(matches!(saved, CallOutcome::Answered { .. }), "{saved:?}");

        let began = Instant::now();
        let no_leader = |_| async { Err::<Response<()>, _>(Status::unavailable("no leader is known")) };
        let searched = client.leader.call(client.backup_limits(), no_leader).await;
        assert!(!matches!(searched, CallOutcome::Answered { .. }), "{searched:?}");
        assert!(began.elapsed() < 2 * patience, "{:?}", began.elapsed());
    }

    #[test]
    fn the_limit_of_a_backup_counts_all_its_pieces() {
        let full = add_size(BACKUP_BYTES_MAX - 2, 2).unwrap();
        add_size(full, 1).unwrap_err();
    }
}
