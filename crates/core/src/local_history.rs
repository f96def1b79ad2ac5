//! What a local watermark proves after a restore, as a source of the restore or as a later report (R39).

use crate::ethereum::first_slot;
use crate::ids::ClusterId;
use crate::intent::Claim;
use crate::key::WINDOW_HEIGHTS_MAX;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// A floor from the newest height of a chain also excludes the largest reserved window, and this many heights more. The
/// chain may grow by this much between the look at its height and the fencing of the last old signer.
pub const HEAD_MARGIN_HEIGHTS: u64 = 16;
/// Most clusters that a local watermark remembers.
pub const CLUSTERS_MAX: usize = 16;

/// What one state directory shows about one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LocalHistory {
    pub claim: Claim,
    /// The clusters that the directory was enrolled in, oldest first. Empty: an older release did not record them.
    pub clusters: Vec<ClusterId>,
}

impl LocalHistory {
    /// Adds another file of the same key and directory.
    pub fn join(&mut self, other: &Self) {
        self.claim.join(&other.claim);
        join_clusters(&mut self.clusters, &other.clusters);
    }
}

/// What local watermarks must reach, to show all that a key signed after a state was saved.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct OpenHistory {
    /// The oldest cluster in which the key may have signed more than the state shows.
    #[n(0)]
    pub since: ClusterId,
    /// The duty of the newest request in the state.
    #[n(1)]
    pub approved_duty: u64,
}

impl OpenHistory {
    /// Whether a local watermark of these clusters is the one that its signer used then.
    pub fn is_reached_by(self, clusters: &[ClusterId]) -> bool {
        reaches_back(clusters, self.since)
    }

    /// Whether these local watermarks are copies from before the state was saved. A signer writes its own watermark
    /// before an approval counts. So all of them together are at most one message behind the requests.
    pub fn is_newer_than<'a>(self, watermarks: impl Iterator<Item = &'a Claim>) -> bool {
        let newest = watermarks.map(Claim::duty).max().unwrap_or(0);
        newest.saturating_add(1) < self.approved_duty
    }
}

/// Adds the clusters of another file of the same directory.
pub fn join_clusters(clusters: &mut Vec<ClusterId>, others: &[ClusterId]) {
    if clusters.is_empty() || others.is_empty() {
        clusters.clear();
        return;
    }
    others.iter().for_each(|cluster| add_cluster(clusters, *cluster));
}

/// Notes an enrollment. A forgotten cluster only makes the watermark prove less.
pub fn add_cluster(clusters: &mut Vec<ClusterId>, cluster: ClusterId) {
    clusters.retain(|known| *known != cluster);
    clusters.push(cluster);
    clusters.drain(..clusters.len().saturating_sub(CLUSTERS_MAX));
}

/// Whether a watermark of these clusters shows all that its signer signed in the cluster `since`, and later. One that
/// was created after the loss of that cluster does not: it replaces a lost one.
pub(crate) fn reaches_back(clusters: &[ClusterId], since: ClusterId) -> bool {
    clusters.is_empty() || clusters.contains(&since)
}

/// A height that the chain has reached, according to a local watermark. Its floor can be above the chain: by a window,
/// or by the margin of an earlier restore.
pub fn signed_height(claim: &Claim) -> u64 {
    let (floor, mark) = match claim {
        Claim::Cometbft(claim) => (claim.floor_height, claim.signed.map(|message| message.position.height)),
        Claim::Tezos(claim) => {
            let marks = [claim.block, claim.preattestation, claim.attestation].into_iter().flatten();
            (claim.floor_level.map_or(0, u64::from), marks.map(|mark| u64::from(mark.level)).max())
        }
        Claim::Ethereum(claim) => (0, claim.epochs.map(|epochs| first_slot(epochs.target_epoch))),
        Claim::Generic(claim) => (claim.floor_height.unwrap_or(0), claim.newest.map(|newest| newest[0])),
    };
    mark.unwrap_or(0).max(floor.saturating_sub(WINDOW_HEIGHTS_MAX + HEAD_MARGIN_HEIGHTS))
}

/// [`signed_height`] in the unit of [`Claim::duty`].
pub(crate) fn signed_duty(claim: &Claim) -> u64 {
    match claim {
        Claim::Ethereum(_) => claim.duty(),
        Claim::Cometbft(_) | Claim::Tezos(_) | Claim::Generic(_) => signed_height(claim),
    }
}
