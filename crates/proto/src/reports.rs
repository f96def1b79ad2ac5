//! What a signer reports to a restored cluster.

use crate::claims::{claim_from_wire, claim_to_wire};
use crate::convert::{ConversionError, bytes, cluster_id, key_id};
use crate::v1;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::local_history::add_cluster;
use interlock_core::{Action, Claim, ClusterId, Command, Digest, KeyId, LocalHistory, SignerId};

/// `claim` is `None` if the signer has no watermark of the key from an old cluster.
pub fn report_to_wire(key: KeyId, claim: Option<&Claim>) -> v1::KeyReport {
    let pending = match claim {
        Some(Claim::Cometbft(CometbftClaim { signed: Some(message), .. })) => message.pending,
        Some(Claim::Generic(claim)) => claim.pending,
        _ => None,
    };
    let pending_payload = pending.map(|payload| payload.0.to_vec());
    v1::KeyReport {
        key_id: key.0.to_vec(),
        claim: claim.map(claim_to_wire),
        pending_payload,
        cluster_ids: Vec::new(),
    }
}

/// Like [`report_to_wire`], with the clusters of the watermark.
pub fn history_to_wire(key: KeyId, history: Option<&LocalHistory>) -> v1::KeyReport {
    let clusters = history.iter().flat_map(|history| &history.clusters);
    let cluster_ids = clusters.map(|cluster| cluster.0.to_vec()).collect();
    v1::KeyReport { cluster_ids, ..report_to_wire(key, history.map(|history| &history.claim)) }
}

/// Returns a command for each key of the request, and one more if the signer has finished.
pub fn report_commands(
    signer: &SignerId,
    request: &v1::ReportRequest,
) -> Result<Vec<Command>, ConversionError> {
    let mut reports: Vec<_> = request.keys.iter().map(report_from_wire).collect::<Result<_, _>>()?;
    if reports.is_empty() && !request.finished {
        return Ok(Vec::new());
    }
    let cluster = cluster_id(&request.cluster_id)?;
    reports.extend(request.finished.then_some((KeyId::of_cluster(cluster), None, Vec::new())));
    let command = |(key, claim, clusters)| Command {
        cluster,
        key,
        action: Action::Report { signer: signer.clone(), claim, clusters },
    };
    Ok(reports.into_iter().map(command).collect())
}

fn report_from_wire(wire: &v1::KeyReport) -> Result<(KeyId, Option<Claim>, Vec<ClusterId>), ConversionError> {
    let mut claim = wire.claim.as_ref().map(|claim| claim_from_wire(Some(claim))).transpose()?;
    let pending = wire.pending_payload.as_deref().map(|payload| bytes("pending_payload", payload));
    let pending = pending.transpose()?.map(Digest);
    if let Some(Claim::Cometbft(CometbftClaim { signed: Some(message), .. })) = &mut claim {
        // A local watermark proves no timestamp.
        (message.content, message.pending) = (None, pending);
    }

    let mut clusters = Vec::new();
    if let Some(Claim::Generic(claim)) = &mut claim {
        claim.pending = pending;
    }
    for id in &wire.cluster_ids {
        add_cluster(&mut clusters, cluster_id(id)?);
    }
    Ok((key_id(&wire.key_id)?, claim, clusters))
}
