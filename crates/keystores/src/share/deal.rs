//! Makes new shares together with the other signers: of a new key, or of the same key again.
//!
//! | Round | Each signer sends |
//! |---|---|
//! | 1 | the split that it expects, and the id of its old share |
//! | 2 | its public coefficients |
//! | 3 | a digest of all that it got, and a secret piece |
//! | 4, 5 | commitments and parts of a trial signature for each set, with its new share as it is on disk |
//! | 6 | that all trial signatures are valid |
//!
//! Invariant: the share file changes only after round 6. Then each signer has a working new share on its disk. No old
//! share is deleted.

use super::cosigner::Cosigner;
use super::offline::read_share;
use super::rounds::{Items, Rounds};
use crate::KeyFileError;
use interlock_core::SignerId;
use interlock_disk::{Disk, DiskError, RealDisk, replace_file};
use interlock_gate::TRIAL;
use interlock_host::Listener;
use interlock_shares::{Commitment, DealError, NewSplit, Part, Piece, Share, sets_of};
use interlock_tls::TlsMaterial;
use rand_core::{OsRng, RngCore as _};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// What the new shares are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    NewKey,
    SameKey,
}

/// Why this signer has no new share. Its share file is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum DealingError {
    #[error("cannot listen on {address}: {source}; stop the signer of this machine first")]
    Port { address: SocketAddr, source: io::Error },
    #[error("{} exists already: a new key needs a `file` that does not exist", .0.display())]
    HasShare(PathBuf),
    #[error("{} is left from an earlier run: see docs/operating/split-keys.md, \"New shares\"", .0.display())]
    LeftOver(PathBuf),
    #[error(transparent)]
    File(#[from] KeyFileError),
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error("signer {signer} did not take part within {seconds} s: {reason}")]
    Missing { signer: SignerId, seconds: u64, reason: String },
    #[error("signer {signer} gave up: {reason}")]
    GaveUp { signer: SignerId, reason: String },
    #[error("signer {signer} wants {theirs}, but this one wants {ours}: correct signer.toml or the command")]
    OtherSplit { signer: SignerId, ours: String, theirs: String },
    #[error("no signer has an old share: check `file` in [key.store]")]
    NoOldShare,
    #[error("the old shares: {0}")]
    Shares(#[from] DealError),
    #[error("signer {0} sent wrong values: its machine may be taken over")]
    Wrong(SignerId),
    #[error(
        "signer {0} got other values than this one: a signer started again, or its machine is taken over"
    )]
    NotTheSame(SignerId),
    #[error("the new shares of {0} give no valid signature")]
    Trial(String),
    /// Other signers may have finished.
    #[error(
        "{source}. The new share is in {}. If the command succeeded on any signer, this file must replace the old \
         share. If it failed on all, delete this file",
        file.display()
    )]
    Unconfirmed { file: PathBuf, source: Box<DealingError> },
}

/// The share that this signer has now.
#[derive(Debug)]
pub struct NewShare {
    pub public_key: [u8; 32],
    pub file: PathBuf,
    /// Where the old share is now. The operator must destroy it.
    pub old_file: Option<PathBuf>,
    pub threshold: u16,
    /// In the order of the ids of their shares.
    pub signers: Vec<SignerId>,
}

/// The settings of this signer.
pub struct Dealing<'a> {
    pub wanted: Wanted,
    pub me: SignerId,
    pub cosigners: &'a [Arc<Cosigner>],
    pub chain_id: &'a str,
    pub file: &'a Path,
    pub threshold: u16,
}

/// The message of round 1.
#[derive(Clone, Serialize, Deserialize)]
struct Introduction {
    /// All signers must have the same text.
    split: String,
    /// The id of its old share, and the public key.
    old: Option<(u16, [u8; 32])>,
    /// Differs if the command starts again.
    run: u64,
}

/// Runs all rounds. Each one waits for the other signers until `timeout` is over.
pub async fn deal(
    dealing: &Dealing<'_>,
    (address, tls): (SocketAddr, TlsMaterial),
    timeout: Duration,
) -> Result<NewShare, DealingError> {
    let [new_file, old_file] = ["new", "old"].map(|end| dealing.file.with_added_extension(end));
    let exists = |path: &Path| path.symlink_metadata().is_ok();
    if let Some(left) = [&new_file, &old_file].into_iter().find(|path| exists(path)) {
        return Err(DealingError::LeftOver(left.clone()));
    }
    let old = match (exists(dealing.file), dealing.wanted) {
        (true, Wanted::NewKey) => return Err(DealingError::HasShare(dealing.file.to_owned())),
        (true, Wanted::SameKey) => Some(read_share(dealing.file)?),
        (false, _) => None,
    };
    let listener = Listener::bind(address).await.map_err(|source| DealingError::Port { address, source })?;
    let mut rounds = Rounds::open(listener, tls, dealing.cosigners, timeout);
    let made = dealing.run(&mut rounds, old.as_ref(), &new_file).await;
    let replaced = made.and_then(|(public_key, signers)| {
        let old_file = old.is_some().then_some(old_file);
        replace(&RealDisk, dealing.file, &new_file, old_file.as_deref())
            .map_err(|error| unconfirmed(&new_file, error.into()))?;
        Ok(NewShare {
            public_key,
            file: dealing.file.to_owned(),
            old_file,
            threshold: dealing.threshold,
            signers,
        })
    });
    rounds.close(replaced.as_ref().err()).await;
    replaced
}

fn replace(disk: &dyn Disk, file: &Path, new_file: &Path, old_file: Option<&Path>) -> Result<(), DiskError> {
    if let Some(old_file) = old_file {
        disk.rename(file, old_file)?;
    }
    disk.rename(new_file, file)?;
    disk.sync_dir(interlock_disk::directory_of(file))
}

fn unconfirmed(file: &Path, source: DealingError) -> DealingError {
    DealingError::Unconfirmed { file: file.to_owned(), source: Box::new(source) }
}

impl Dealing<'_> {
    /// Returns the public key, and the signers in the order of their new ids.
    async fn run(
        &self,
        rounds: &mut Rounds<'_>,
        old: Option<&Share>,
        new_file: &Path,
    ) -> Result<([u8; 32], Vec<SignerId>), DealingError> {
        let introduced = self.introduce(rounds, old).await?;
        let signers = order_of(&introduced);
        let share = self.make_share(rounds, &introduced, &signers, old).await?;
        replace_file(&RealDisk, new_file, share.to_text().as_bytes())?;
        if let Err(error) = self.try_all_sets(rounds, &signers, new_file).await {
            // No signer can finish without the last message of this one.
            RealDisk.remove(new_file)?;
            return Err(error);
        }
        rounds.exchange(|_| Items::new()).await.map_err(|error| unconfirmed(new_file, error))?;
        Ok((*share.public_key(), signers))
    }

    async fn introduce(
        &self,
        rounds: &mut Rounds<'_>,
        old: Option<&Share>,
    ) -> Result<BTreeMap<SignerId, Introduction>, DealingError> {
        let mut names: Vec<&str> = self.cosigners.iter().map(|cosigner| cosigner.name.as_str()).collect();
        names.push(self.me.as_str());
        names.sort_unstable();
        let what = if self.wanted == Wanted::NewKey { "a new key" } else { "new shares" };
        let split = format!("{what} for chain {}, {} of {}", self.chain_id, self.threshold, names.join(", "));
        let old = old.map(|share| (share.signer(), *share.public_key()));
        let ours = Introduction { split, old, run: OsRng.next_u64() };
        let message = serde_json::to_vec(&ours).expect("numbers and a text are JSON");
        let mut all = BTreeMap::from([(self.me.clone(), ours.clone())]);
        for (signer, items) in rounds.exchange(|_| vec![message.clone()]).await? {
            let theirs = items.first().and_then(|item| serde_json::from_slice::<Introduction>(item).ok());
            let theirs = theirs.ok_or_else(|| DealingError::Wrong(signer.clone()))?;
            if theirs.split != ours.split {
                return Err(DealingError::OtherSplit { signer, ours: ours.split, theirs: theirs.split });
            }
            all.insert(signer, theirs);
        }
        Ok(all)
    }

    async fn make_share(
        &self,
        rounds: &mut Rounds<'_>,
        introduced: &BTreeMap<SignerId, Introduction>,
        signers: &[SignerId],
        old: Option<&Share>,
    ) -> Result<Share, DealingError> {
        let split = NewSplit::new(self.threshold, signers.len(), id_of(signers, &self.me))?;
        let (dealer, public) = match self.wanted {
            Wanted::NewKey => split.of_new_key(&mut OsRng)?,
            Wanted::SameKey => {
                let (ids, keys): (Vec<u16>, Vec<_>) =
                    introduced.values().filter_map(|signer| signer.old).unzip();
                let public_key = *keys.first().ok_or(DealingError::NoOldShare)?;
                if keys.iter().any(|key| *key != public_key) {
                    return Err(DealError::OtherKey.into());
                }
                split.of_same_key(public_key, old, &ids, &mut OsRng)?
            }
        };
        let blame = |error| match error {
            DealError::Dealer { id } => DealingError::Wrong(signers[usize::from(id) - 1].clone()),
            error => error.into(),
        };
        let messages = rounds.exchange(|_| vec![public.clone()]).await?;
        let theirs = messages.into_iter().map(|(signer, items)| (id_of(signers, &signer), items.concat()));
        let shown: BTreeMap<u16, _> = theirs.chain([(id_of(signers, &self.me), public)]).collect();
        let (collector, pieces) = dealer.deal(&shown).map_err(blame)?;
        // A signer must not show different coefficients to different signers.
        let all = serde_json::to_vec(&(introduced.values().collect::<Vec<_>>(), &shown));
        let digest = Sha256::digest(all.expect("numbers and texts are JSON")).to_vec();
        let piece_for = |signer: &SignerId| pieces.get(&id_of(signers, signer)).map(|piece| piece.to_vec());
        let messages =
            rounds.exchange(|signer| [digest.clone()].into_iter().chain(piece_for(signer)).collect());
        let mut received = BTreeMap::new();
        for (signer, items) in messages.await? {
            let mut items = items.into_iter();
            if items.next().as_ref() != Some(&digest) {
                return Err(DealingError::NotTheSame(signer));
            }
            received.extend(items.next().map(|piece| (id_of(signers, &signer), Piece::new(piece))));
        }
        collector.finish(received).map_err(blame)
    }

    /// Each set makes a trial signature, and each signer verifies all of them. A message has one item for each set. It
    /// is empty if the sender is not in the set.
    async fn try_all_sets(
        &self,
        rounds: &mut Rounds<'_>,
        signers: &[SignerId],
        new_file: &Path,
    ) -> Result<(), DealingError> {
        let share = read_share(new_file)?;
        let sets: Vec<Vec<&SignerId>> = sets_of(signers, self.threshold.into()).collect();
        let failed = |set: &[&SignerId]| {
            DealingError::Trial(set.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(" + "))
        };
        let mut all_nonces = Vec::new();
        let mut ours = Items::new();
        for set in &sets {
            let mut random = [0; 32];
            OsRng.fill_bytes(&mut random);
            let begun = set.contains(&&self.me).then(|| share.begin(TRIAL, &[], &random));
            ours.push(begun.as_ref().map_or_else(Vec::new, |(_, commitment)| commitment.points().to_vec()));
            all_nonces.push(begun.map(|(nonces, _)| nonces));
        }
        let points = self.broadcast(rounds, ours).await?;
        let mut all_commitments = Vec::new();
        let mut ours = Items::new();
        for (at, (set, nonces)) in sets.iter().zip(all_nonces).enumerate() {
            let commitment = |name: &&SignerId| {
                Commitment::parse(id_of(signers, name), &item::<64>(&points, name, at)?)
                    .ok_or_else(|| failed(set))
            };
            let commitments = set.iter().map(commitment).collect::<Result<Vec<_>, DealingError>>()?;
            let part = nonces.map(|nonces| share.add(nonces, TRIAL, &commitments)).transpose();
            ours.push(part.map_err(|_| failed(set))?.map_or_else(Vec::new, |part| part.0.to_vec()));
            all_commitments.push(commitments);
        }
        let parts = self.broadcast(rounds, ours).await?;
        for (at, (set, commitments)) in sets.iter().zip(all_commitments).enumerate() {
            let of_set = set
                .iter()
                .zip(commitments)
                .map(|(name, commitment)| Ok((commitment, Part(item(&parts, name, at)?))));
            let of_set = of_set.collect::<Result<Vec<_>, DealingError>>()?;
            share.join_parts(TRIAL, &of_set).map_err(|_| failed(set))?;
        }
        Ok(())
    }

    /// A round with the same message for all. The result has the message of this signer too.
    async fn broadcast(
        &self,
        rounds: &mut Rounds<'_>,
        ours: Items,
    ) -> Result<BTreeMap<SignerId, Items>, DealingError> {
        let mut all = rounds.exchange(|_| ours.clone()).await?;
        all.insert(self.me.clone(), ours);
        Ok(all)
    }
}

fn item<const N: usize>(
    messages: &BTreeMap<SignerId, Items>,
    signer: &SignerId,
    at: usize,
) -> Result<[u8; N], DealingError> {
    let item = messages.get(signer).and_then(|items| items.get(at)?.as_slice().try_into().ok());
    item.ok_or_else(|| DealingError::Wrong(signer.clone()))
}

/// The signers in the order of the ids of their new shares. A signer keeps its id if it can, because the configuration
/// of Horcrux names it.
fn order_of(introduced: &BTreeMap<SignerId, Introduction>) -> Vec<SignerId> {
    let (mut places, mut others) = (vec![None; introduced.len()], Vec::new());
    for (name, Introduction { old, .. }) in introduced {
        match old.and_then(|(id, _)| places.get_mut(usize::from(id).checked_sub(1)?)) {
            Some(place @ None) => *place = Some(name),
            _ => others.push(name),
        }
    }
    let mut others = others.into_iter();
    places.into_iter().filter_map(|place| place.or_else(|| others.next()).cloned()).collect()
}

/// The id of the new share of a signer. If it is not in `signers`, the result is 0, which no share has.
fn id_of(signers: &[SignerId], signer: &SignerId) -> u16 {
    (1..).zip(signers).find(|(_, name)| *name == signer).map_or(0, |(id, _)| id)
}

#[cfg(test)]
#[path = "deal_tests.rs"]
mod tests;
