//! Writes the file of `backup save`: first the state from the leader, then each page from any guard node.

use crate::base::error::CliError;
use crate::base::output;
use interlock_client::{OperatorClient, OperatorError};
use interlock_core::events::{Outline, Page};
use interlock_disk::{DiskError, RealDisk};
use interlock_node::{Backup, BackupFile, BackupWriter};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

/// After so many failures in a row, a guard node is not asked again.
const TRIES: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Fails only because of the state. Returns the file as it reads back.
pub(super) async fn download(client: &OperatorClient, path: &Path) -> Result<BackupFile, CliError> {
    let failed = |error| CliError::backup(path, error);
    let mut state = client.download_state().await?;
    let mut writer = BackupWriter::create(&RealDisk, path).map_err(failed)?;
    while let Some(piece) = state.next_piece().await? {
        writer.write(&piece).map_err(|error| failed(error.into()))?;
    }
    let (backup, wanted) = writer.publish().map_err(failed)?;

    let added = add_pages(client, &backup, wanted, &mut writer).await;
    if let Err(error) = added.and(writer.sync()) {
        output::note(&format!("warning: cannot write all events: {error}; check that disk"));
    }
    writer.read_back(&backup).map_err(failed)
}

async fn add_pages(
    client: &OperatorClient,
    backup: &Backup,
    wanted: Range<usize>,
    writer: &mut BackupWriter<'_>,
) -> Result<(), DiskError> {
    let Some(trail) = backup.state.trail() else { return Ok(()) };
    let mut nodes: Vec<u64> = backup.label.roster.members.iter().flatten().map(|member| member.id).collect();
    nodes.sort_by_key(|id| *id != backup.label.node_id);

    // The newest events matter most.
    for index in wanted.rev() {
        if let Some(page) = find_page(client, &mut nodes, &trail.outline, index).await {
            writer.add_page(&page)?;
        }
    }
    Ok(())
}

/// The first sound copy. Removes the nodes that do not answer.
async fn find_page(
    client: &OperatorClient,
    nodes: &mut Vec<u64>,
    outline: &Outline,
    index: usize,
) -> Option<Page> {
    for node_id in nodes.clone() {
        match ask(client, node_id, index).await {
            Ok(Some(page)) if outline.read(&page).is_some() => return Some(page),
            Ok(_) => {}
            Err(error) => {
                let cause = match error {
                    OperatorError::Unavailable { message } => message,
                    other => format!("guard node {node_id}: {other}"),
                };
                output::note(&format!("warning: {cause}; this node is not asked for further events"));
                nodes.retain(|id| *id != node_id);
            }
        }
    }
    None
}

async fn ask(client: &OperatorClient, node_id: u64, index: usize) -> Result<Option<Page>, OperatorError> {
    let mut tries = 1;
    loop {
        match client.event_trail(node_id, Some(index as u64)).await {
            Err(OperatorError::Unavailable { .. }) if tries < TRIES => tokio::time::sleep(RETRY_PAUSE).await,
            answer => return Ok(answer?.encoded.map(|bytes| Page { index, bytes })),
        }
        tries += 1;
    }
}
