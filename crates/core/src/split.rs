//! Split keys: what each signer says about its own share (R28).
//!
//! A signer speaks only for itself, and one statement alone changes nothing. So a signer that lies cannot restrict a
//! whole key, and cannot make the cluster forget that a key is split. Whether shares belong together is not decided
//! here: the signers calculate that from the public halves.

use crate::denial::Denial;
use crate::ids::Digest;
use crate::key::KeyRecord;
use crate::operator::already_done;
use crate::text::SignerId;
use crate::verdict::Verdict;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use minicbor::{Decode, Encode};

/// What a signer says about its share. None of it is secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct HeldShare {
    /// How many signers sign together.
    #[n(0)]
    pub threshold: u16,
    /// The id in the share file.
    #[n(1)]
    pub id: u16,
    #[n(2)]
    pub public_half: Digest,
}

/// The shares of the registered signers of one key.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(transparent)]
pub struct HeldShares(#[n(0)] BTreeMap<SignerId, HeldShare>);

impl KeyRecord {
    pub fn held_shares(&self) -> impl Iterator<Item = (&SignerId, HeldShare)> {
        self.shares.iter().flat_map(|shares| &shares.0).map(|(signer, share)| (signer, *share))
    }

    pub fn share_of(&self, signer: &SignerId) -> Option<HeldShare> {
        self.shares.as_ref()?.0.get(signer).copied()
    }

    /// Whether at least two signers say that they have a share.
    pub fn is_split(&self) -> bool {
        self.held_shares().nth(1).is_some()
    }

    fn change_shares(&mut self, change: impl FnOnce(&mut BTreeMap<SignerId, HeldShare>)) {
        let mut shares: Box<HeldShares> = self.shares.take().unwrap_or_default();
        change(&mut shares.0);
        self.shares = (!shares.0.is_empty()).then_some(shares);
    }
}

/// The version of the record stays. Otherwise a signer could make each command of an operator fail with R36.
pub(crate) fn set_share(
    record: &mut KeyRecord,
    signer: &SignerId,
    share: Option<HeldShare>,
) -> Result<Verdict, Denial> {
    if !record.is_registered(signer) {
        return Err(Denial::NotRegistered { signer: signer.clone() });
    }
    if record.share_of(signer) == share {
        return Ok(already_done(record));
    }
    record.change_shares(|shares| {
        shares.remove(signer);
        shares.extend(share.map(|share| (signer.clone(), share)));
    });
    Ok(Verdict::Changed { version: record.version })
}

/// Forgets the shares of all other signers, unless the key needs them. Only the thresholds of the signers that stay
/// count. So no signer can prevent its own removal.
pub(crate) fn keep_only(record: &mut KeyRecord, signers: &[SignerId]) -> Result<(), Denial> {
    let staying = || record.held_shares().filter(|(signer, _)| signers.contains(signer));
    if let Some(threshold) = staying().map(|(_, share)| share.threshold).min() {
        let had_enough = record.held_shares().count() >= usize::from(threshold);
        let keeps_enough = staying().count() >= usize::from(threshold);
        if had_enough && !keeps_enough {
            return Err(Denial::ShareNeeded { threshold });
        }
    }

    record.change_shares(|shares| shares.retain(|signer, _| signers.contains(signer)));
    Ok(())
}
