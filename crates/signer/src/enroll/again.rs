//! Enrolls keys again after `interlock key remove`. Only an operator starts this.
//!
//! The local watermark of a removed key still has the floor of the old key record, which an operator had stated. The
//! watermark is reset only if the guard cluster says that the key was removed before any approval, and this signer
//! never signed with it. What this signer signed, or may have signed, stays (S7).

use super::{EnrollError, Enrolled, Enrolling, missing, new_watermark, one_cluster, open_all, read};
use crate::config::SignerConfig;
use crate::open::open_shares;
use interlock_disk::RealDisk;

/// Resets the local watermark of every configured key that was removed and added again, if this signer never signed
/// with it. The watermark then has what the guard cluster knows now.
///
/// # Errors
/// See [`EnrollError`]. If there is no such key, that is an error too.
pub async fn enroll_again(config: &SignerConfig) -> Result<Vec<Enrolled>, EnrollError> {
    let Enrolling { signer, leader, _lock } = Enrolling::begin(&RealDisk, config, |_, _| Ok(()))?;
    let mut begun = Vec::new();
    for local in open_all(&RealDisk, config)? {
        let key = local.section;
        let mut watermark = local.watermark.ok_or_else(|| missing(config, &key.name))?;
        let (cluster, wire) = read(&leader, key).await?;
        let (new_watermark, enrolled) = new_watermark(cluster, &wire, key, &local.ours, &signer)?;
        one_cluster(&mut Some(watermark.cluster()), &enrolled)?;
        if wire.removed_version.is_some() && watermark.begin_again(&key.name, new_watermark.clone())? {
            if let Some(mut shares) = open_shares(&RealDisk, config, key, &local.ours)? {
                shares.begin_again(&key.name, new_watermark)?;
            }
            begun.push(enrolled);
        }
    }
    if begun.is_empty() { Err(EnrollError::NothingAgain) } else { Ok(begun) }
}
