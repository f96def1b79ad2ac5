//! What signers tell each other before they make new shares, and what each of them concludes. It is all public.

use super::deal::DealingError;
use interlock_core::SignerId;
use interlock_shares::{DealError, PublicShare, Share, fingerprint_of};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The message of round 1.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Introduction {
    /// All signers must have the same text.
    pub(super) split: String,
    /// Unused. A signer of release 0.4.0 refuses an introduction without it.
    pub(super) run: u64,
    pub(super) exchange_key: [u8; 32],
    /// The names of its `[[key]]` sections with this public key.
    pub(super) keys: Vec<String>,
    pub(super) in_use: Option<Half>,
    pub(super) pending: Option<Half>,
    /// Its contribution to a new key.
    pub(super) random: Option<Half>,
}

/// The public half of a share, and the public key that its file names.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Half {
    id: u16,
    point: [u8; 32],
    public_key: [u8; 32],
}

pub(super) type Introduced = BTreeMap<SignerId, Introduction>;
/// With the halves of their old shares.
pub(super) type Dealers = BTreeMap<SignerId, PublicShare>;

impl From<&Share> for Half {
    fn from(share: &Share) -> Self {
        Self { id: share.signer(), point: share.public().to_bytes(), public_key: *share.public_key() }
    }
}

/// The dealers of a new key: all signers.
pub(super) fn new_key(introduced: &Introduced) -> Result<Dealers, DealingError> {
    let dealer = |(id, (signer, introduction)): (u16, (&SignerId, &Introduction))| {
        let half = introduction.random.and_then(|it| PublicShare::parse(id, &it.point));
        Ok((signer.clone(), half.ok_or_else(|| DealingError::Wrong(signer.clone()))?))
    };
    (1..).zip(introduced).map(dealer).collect()
}

/// The public key, and the split of it that the most signers have. Of two such splits, the one in use wins.
pub(super) fn same_key(introduced: &Introduced) -> Result<([u8; 32], Dealers), DealingError> {
    let mut in_use = introduced.values().filter_map(|it| it.in_use);
    let first = in_use.next().or_else(|| introduced.values().find_map(|it| it.pending));
    let public_key = first.ok_or(DealingError::NoOldShare)?.public_key;
    if in_use.any(|half| half.public_key != public_key) {
        return Err(DealError::OtherKey.into());
    }
    // Each way to take at most one share of each signer, with the number of pending ones.
    let mut choices = vec![(Dealers::new(), 0)];
    for (signer, Introduction { in_use, pending, .. }) in introduced {
        for (dealers, count) in choices.clone() {
            for (half, added) in [(in_use, 0), (pending, 1)] {
                let Some(half) = half.and_then(|it| PublicShare::parse(it.id, &it.point)) else { continue };
                let mut dealers = dealers.clone();
                dealers.insert(signer.clone(), half);
                choices.push((dealers, count + added));
            }
        }
    }
    choices.sort_by_key(|(dealers, pending)| (Reverse(dealers.len()), *pending));
    let fits = |it: &Dealers| fingerprint_of(&public_key, it.values().copied()).is_ok();
    let dealers = choices.into_iter().map(|(dealers, _)| dealers).find(fits);
    Ok((public_key, dealers.ok_or(DealError::DoNotFit)?))
}

/// The signers in the order of the ids of their new shares. A signer keeps its id if it can, because the configuration
/// of Horcrux names it.
pub(super) fn order_of(introduced: &Introduced, dealers: &Dealers) -> Vec<SignerId> {
    let (mut places, mut others) = (vec![None; introduced.len()], Vec::new());
    for name in introduced.keys() {
        match dealers.get(name).and_then(|half| places.get_mut(usize::from(half.id()) - 1)) {
            Some(place @ None) => *place = Some(name),
            _ => others.push(name),
        }
    }
    let mut others = others.into_iter();
    places.into_iter().filter_map(|place| place.or_else(|| others.next()).cloned()).collect()
}
