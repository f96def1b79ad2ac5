//! What a signer reports to a restored cluster.

use crate::claims::{claim_from_wire, claim_to_wire};
use crate::convert::{ConversionError, bytes, cluster_id, key_id};
use crate::v1;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::{Action, Claim, Command, Digest, KeyId, SignerId};

/// `claim` is `None` if the signer has no watermark of the key from an old cluster.
pub fn report_to_wire(key: KeyId, claim: Option<&Claim>) -> v1::KeyReport {
    let pending = match claim {
        Some(Claim::Cometbft(CometbftClaim { signed: Some(message), .. })) => message.pending,
        _ => None,
    };
    let pending_payload = pending.map(|payload| payload.0.to_vec());
    v1::KeyReport { key_id: key.0.to_vec(), claim: claim.map(claim_to_wire), pending_payload }
}

/// Returns a command for each key of the request, and one more if the signer has finished.
pub fn reports_from_wire(
    signer: &SignerId,
    request: &v1::ReportRequest,
) -> Result<Vec<Command>, ConversionError> {
    let mut reports: Vec<_> = request.keys.iter().map(report_from_wire).collect::<Result<_, _>>()?;
    if reports.is_empty() && !request.finished {
        return Ok(Vec::new());
    }
    let cluster = cluster_id(&request.cluster_id)?;
    reports.extend(request.finished.then_some((KeyId::of_cluster(cluster), None)));
    let command =
        |(key, claim)| Command { cluster, key, action: Action::Report { signer: signer.clone(), claim } };
    Ok(reports.into_iter().map(command).collect())
}

fn report_from_wire(wire: &v1::KeyReport) -> Result<(KeyId, Option<Claim>), ConversionError> {
    let mut claim = wire.claim.as_ref().map(|claim| claim_from_wire(Some(claim))).transpose()?;
    if let Some(Claim::Cometbft(CometbftClaim { signed: Some(message), .. })) = &mut claim {
        let pending = wire.pending_payload.as_deref().map(|payload| bytes("pending_payload", payload));
        // A local watermark proves no timestamp.
        (message.content, message.pending) = (None, pending.transpose()?.map(Digest));
    }
    Ok((key_id(&wire.key_id)?, claim))
}
