//! Gets the guard cluster's approval of one payload, and writes the mark of the request to disk.
//!
//! The pending mark is written while the guard cluster decides. If a height is far above all known heights, its mark is
//! written only after the approval, but still before the signature. The reason: an unknown outcome leaves the mark on
//! disk, and this signer signs nothing below a mark. So a mark at a wrong, far height would stop this signer
//! permanently.

use super::Refused;
use interlock_client::{ApproveOutcome, Permit, Refusal};
use interlock_gate::Pending;

/// The signer's own record of one request: the locked state of a key with a lease, or the journal of many keys.
pub trait Record: Sized + Send {
    /// Makes the mark durable, as pending. Without the result, nothing is signed.
    fn begin(self) -> impl Future<Output = Result<(Self, Pending), Refused>> + Send;

    /// Takes the mark back, if it was written, because it was certainly not approved. `refusal` is there if a rule
    /// refused.
    fn withdraw(
        self,
        pending: Option<Pending>,
        refusal: Option<&Refusal>,
    ) -> impl Future<Output = Result<(), Refused>> + Send;
}

/// Returns the permit once the mark is on disk. After an unknown outcome, the mark stays there.
pub async fn approve<R: Record>(
    record: R,
    is_far: bool,
    approval: impl Future<Output = ApproveOutcome> + Send,
) -> Result<(R, Pending, Permit), Refused> {
    let (record, pending, outcome) = if is_far {
        (record, None, approval.await)
    } else {
        let (begun, outcome) = tokio::join!(record.begin(), approval);
        let (record, pending) = begun?;
        (record, Some(pending), outcome)
    };
    match outcome {
        ApproveOutcome::Permitted(permit) => {
            let (record, pending) = match pending {
                Some(pending) => (record, pending),
                None => record.begin().await?,
            };
            Ok((record, pending, permit))
        }
        ApproveOutcome::Denied { refusal, after_unknown: false } => {
            record.withdraw(pending, Some(&refusal)).await?;
            Err(Refused::Denied(refusal))
        }
        // An earlier attempt may have been approved, so the mark stays.
        ApproveOutcome::Denied { refusal, after_unknown: true } => {
            Err(Refused::Unknown(format!("one attempt had an unknown outcome, then {refusal}")))
        }
        ApproveOutcome::Unavailable { message } => {
            record.withdraw(pending, None).await?;
            Err(Refused::Unavailable(message))
        }
        ApproveOutcome::Unknown(cause) => Err(Refused::Unknown(cause.to_string())),
    }
}
