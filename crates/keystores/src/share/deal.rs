//! Makes new shares together with the other signers: of a new key, or of the same key again.
//!
//! | Round | Each signer sends |
//! |---|---|
//! | 1 | the split that it expects, the public halves of its share files, and a key that encrypts the later rounds |
//! | 2 | its public coefficients, signed with its old share |
//! | 3 | a secret piece, when its old share is the one in use |
//! | 4 | the public half of its new share, when that is on its disk |
//! | 5 | that all new shares fit |
//!
//! Invariant: at all times, each dealer of one split has its share in use or pending. The old split is in use from
//! round 3 until the new one is pending on all signers. So after any interruption, the next run finds a split.

use super::cosigner::Cosigner;
use super::deal_files::ShareFiles;
use super::deal_plan::{self, Dealers, Half, Introduced, Introduction};
use super::place::ShareFile;
use super::rounds::{Exchange, Rounds};
use super::sealed::Sealed;
use crate::KeyFileError;
use crate::file::read_private;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use interlock_core::SignerId;
use interlock_disk::{Disk, DiskError, RealDisk};
use interlock_host::Listener;
use interlock_shares::{DealError, Fingerprint, NewSplit, PublicShare, Share, fingerprint_of};
use interlock_tls::TlsMaterial;
use rand_core::{OsRng, RngCore as _};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use x25519_dalek::{X25519_BASEPOINT_BYTES, x25519};
use zeroize::Zeroizing;

/// An attacker can test guesses of the code offline.
const CODE_BYTES_MIN: usize = 32;

/// What the new shares are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    NewKey,
    SameKey,
}

/// Why this signer has no new share in use.
#[derive(Debug, thiserror::Error)]
pub enum DealingError {
    #[error("cannot listen on {address}: {source}; stop the signer of this machine first")]
    Port { address: SocketAddr, source: io::Error },
    #[error("{0} uses the state directory, and would keep the old share; stop this signer first")]
    SignerRuns(String),
    #[error("the share file of signer {0} exists already: a new key needs a `file` that does not exist")]
    HasShare(SignerId),
    #[error("key {0} gets the same new share, but has another `threshold` or public key in signer.toml")]
    OtherSection(String),
    #[error("the code file needs {CODE_BYTES_MIN} random characters: make it with `openssl rand -hex 16`")]
    ShortCode,
    #[error(
        "signers {0} have no old share that fits, and would together get the key: give all signers the same \
         --code-file, or add fewer signers at a time"
    )]
    NeedsCode(String),
    #[error("{0}; this user must be allowed to create files beside the share")]
    NotWritable(DiskError),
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
    /// Only for values that this signer received itself, and that no honest signer sends.
    #[error("signer {0} sent wrong values: its machine may be taken over, or its certificate forged")]
    Wrong(SignerId),
    #[error("the signers got different values: their code files differ, or an unknown party forged messages")]
    NotTheSame,
    #[error("the new shares on the disks do not fit")]
    NewDoNotFit,
    /// Some signers may use other shares than this one.
    #[error("{0}. No share is lost, but the signers may now use shares that do not fit")]
    Unconfirmed(Box<DealingError>),
}

/// The share that this signer has now. Programs rely on the JSON names.
#[derive(Debug, serde::Serialize)]
pub struct NewShare {
    /// Base64, as CometBFT writes it.
    pub public_key: String,
    pub threshold: u16,
    /// In the order of the ids of their shares.
    pub signers: Vec<String>,
    pub file: String,
    /// Where the share from `file` is now.
    pub old_file: Option<String>,
    pub fingerprint: String,
    /// The `[[key]]` sections that have the new share.
    pub keys: Vec<String>,
    /// All earlier shares beside the new ones. The operator must destroy them.
    pub old_files: Vec<String>,
    /// The signers that proved no old share.
    pub new_signers: Vec<String>,
}

/// The settings of this signer. `signers` includes it.
pub struct Dealing<'a> {
    pub wanted: Wanted,
    pub me: SignerId,
    pub signers: BTreeSet<SignerId>,
    pub chain_id: &'a str,
    /// The `[[key]]` sections with shares, by name. The first is the one that the command names.
    pub sections: Vec<(&'a str, ShareFile)>,
    /// A secret that the operator gave to all signers.
    pub code_file: Option<&'a Path>,
}

/// Runs all rounds. Each one waits for the other signers until `timeout` is over.
pub async fn deal(
    mut dealing: Dealing<'_>,
    (address, tls, cosigners): (SocketAddr, TlsMaterial, &[Arc<Cosigner>]),
    timeout: Duration,
) -> Result<NewShare, DealingError> {
    if dealing.wanted == Wanted::NewKey {
        dealing.sections.truncate(1);
    }
    dealing.sections.iter_mut().try_for_each(|(_, section)| section.follow_links())?;
    let code = dealing.code_file.map(read_private).transpose()?;
    if code.as_ref().is_some_and(|code| code.trim().len() < CODE_BYTES_MIN) {
        return Err(DealingError::ShortCode);
    }
    let files = dealing.open(&RealDisk)?;
    let listener = Listener::bind(address).await.map_err(|source| DealingError::Port { address, source })?;
    let mut rounds = Rounds::open(listener, tls, cosigners, timeout);
    let made = dealing.run(&mut rounds, &files, code.as_ref().map_or("", |code| code.trim())).await;
    rounds.close(made.as_ref().err()).await;
    made
}

type SplitName = ([u8; 32], Fingerprint);

/// What all signers conclude from round 1, and the files of this one. The first are those of the named section.
struct Plan<'a> {
    dealers: Dealers,
    signers: Vec<SignerId>,
    new_signers: Vec<String>,
    keys: Vec<String>,
    files: Vec<&'a ShareFiles<'a>>,
}

impl Dealing<'_> {
    fn open<'a>(&'a self, disk: &'a dyn Disk) -> Result<Vec<ShareFiles<'a>>, DealingError> {
        let files: Vec<_> = self.sections.iter().map(|section| ShareFiles::read(disk, section)).collect();
        let covered = covered(&files, files[0].public_key(), &[])?;
        covered.iter().try_for_each(|it| it.test_write()).map_err(DealingError::NotWritable)?;
        Ok(files)
    }

    async fn run(
        &self,
        rounds: &mut impl Exchange,
        files: &[ShareFiles<'_>],
        code: &str,
    ) -> Result<NewShare, DealingError> {
        let mut secret = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(&mut *secret);
        let random = Share::random(id_of(&self.signers, &self.me), &mut OsRng)?;
        let introduced = self.introduce(rounds, files, &secret, &random).await?;
        let owner = introduced.iter().find(|(_, it)| it.in_use.is_some()).map(|(signer, _)| signer);
        let plan = match (self.wanted, owner) {
            (Wanted::NewKey, Some(owner)) => return self.finish_new_key(&introduced, files, owner),
            (Wanted::NewKey, None) => plan(&introduced, files, None, deal_plan::new_key(&introduced)?)?,
            (Wanted::SameKey, _) => {
                let (public_key, dealers) = deal_plan::same_key(&introduced)?;
                plan(&introduced, files, Some(&public_key), dealers)?
            }
        };
        // With `ca.key`, an attacker can pose as each signer that proves no old share.
        if code.is_empty() && plan.new_signers.len() >= files[0].section.threshold.into() {
            return Err(DealingError::NeedsCode(plan.new_signers.join(", ")));
        }
        let seen = serde_json::to_vec(&introduced.values().collect::<Vec<_>>()).expect("it came as JSON");
        let keys = introduced.iter().map(|(signer, it)| (signer.clone(), it.exchange_key));
        let mut sealed = Sealed::new(rounds, (&self.me, &secret), keys, (&seen, code));
        let unconfirmed = |error| DealingError::Unconfirmed(Box::new(error));
        let was_interrupted = introduced.values().any(|it| it.pending.is_some());
        let staged = self.stage(&mut sealed, &plan, &random).await;
        let made = staged.map_err(|error| if was_interrupted { unconfirmed(error) } else { error })?;
        sealed.exchange(|_| &[]).await.map_err(unconfirmed)?;
        let installed: Result<Vec<_>, _> = plan.files.iter().map(|files| files.install()).collect();
        let result = installed.and_then(|mut old_files| plan.result(made, old_files.swap_remove(0)));
        result.map_err(|error| unconfirmed(error.into()))
    }

    async fn introduce(
        &self,
        rounds: &mut impl Exchange,
        files: &[ShareFiles<'_>],
        secret: &[u8; 32],
        random: &Share,
    ) -> Result<Introduced, DealingError> {
        let what = if self.wanted == Wanted::NewKey { "a new key" } else { "new shares" };
        let names = self.signers.iter().map(SignerId::as_str).collect::<Vec<_>>().join(", ");
        let (chain, threshold) = (self.chain_id, files[0].section.threshold);
        let covered = covered(files, files[0].public_key(), &[])?;
        let ours = Introduction {
            split: format!("{what} for chain {chain}, {threshold} of {names} (protocol 2)"),
            run: 0,
            exchange_key: x25519(*secret, X25519_BASEPOINT_BYTES),
            keys: covered.iter().map(|it| it.name.to_owned()).collect(),
            in_use: files[0].in_use.as_ref().map(Half::from),
            pending: files[0].pending.as_ref().map(Half::from),
            random: (self.wanted == Wanted::NewKey).then(|| random.into()),
        };
        let message = serde_json::to_vec(&ours).expect("numbers and texts are JSON");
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

    /// `owner` has a share in use. If an interrupted run left the others pending, its key may be published already.
    fn finish_new_key(
        &self,
        introduced: &Introduced,
        files: &[ShareFiles<'_>],
        owner: &SignerId,
    ) -> Result<NewShare, DealingError> {
        let has_share = || DealingError::HasShare(owner.clone());
        let (public_key, dealers) = deal_plan::same_key(introduced).map_err(|_| has_share())?;
        if dealers.len() < introduced.len() || introduced.values().all(|it| it.in_use.is_some()) {
            return Err(has_share());
        }
        let fingerprint = fingerprint_of(&public_key, dealers.values().copied())?;
        let plan = plan(introduced, files, Some(&public_key), dealers)?;
        let old_file = self.use_dealt_share(&plan)?;
        Ok(plan.result((public_key, fingerprint), old_file)?)
    }

    /// Finishes an interrupted run, if the plan chose its split.
    fn use_dealt_share(&self, plan: &Plan<'_>) -> Result<Option<PathBuf>, DiskError> {
        let (files, half) = (plan.files[0], plan.dealers.get(&self.me).copied());
        let is_pending = half.is_some() && half != files.in_use.as_ref().map(Share::public);
        if is_pending { files.install() } else { Ok(None) }
    }

    /// Rounds 2 to 4. After them, the new share is pending.
    async fn stage(
        &self,
        sealed: &mut Sealed<'_, impl Exchange>,
        plan: &Plan<'_>,
        random: &Share,
    ) -> Result<SplitName, DealingError> {
        let id = |signer: &SignerId| id_of(&plan.signers, signer);
        let blame = |error| match error {
            DealError::Dealer { id } => DealingError::Wrong(plan.signers[usize::from(id) - 1].clone()),
            error => error.into(),
        };
        let held = [plan.files[0].in_use.as_ref(), plan.files[0].pending.as_ref(), Some(random)];
        let old = held.into_iter().flatten().find(|it| plan.dealers.get(&self.me) == Some(&it.public()));
        let dealers = plan.dealers.iter().map(|(signer, half)| (id(signer), *half)).collect();
        let (threshold, signers, me) = (plan.files[0].section.threshold, plan.signers.len(), id(&self.me));
        let split = NewSplit { threshold, signers, me, dealers, run: sealed.agreed };
        let (dealer, public) = split.begin(old, &mut OsRng)?;
        let theirs = sealed.exchange(|_| &public).await?;
        let shown = theirs.iter().map(|(from, it)| (id(from), it.to_vec())).chain([(me, public)]).collect();
        let (collector, pieces) = dealer.deal(&shown).map_err(blame)?;
        // A signer must not show different coefficients to different signers.
        sealed.agree_on(&serde_json::to_vec(&shown).expect("numbers are JSON"));
        if self.wanted == Wanted::SameKey {
            self.use_dealt_share(plan)?;
        }
        let received = sealed.exchange(|to| pieces.get(&id(to)).map_or(&[], |piece| piece)).await?;
        let received = received.into_iter().map(|(from, piece)| (id(&from), piece));
        let share = collector.finish(received.collect()).map_err(blame)?;
        let compared = compare(sealed, plan, &share).await;
        if compared.is_err() {
            plan.files.iter().try_for_each(|files| files.withdraw(&share))?;
        }
        Ok((*share.public_key(), compared?))
    }
}

impl Plan<'_> {
    fn result(self, split: SplitName, old_file: Option<PathBuf>) -> Result<NewShare, DiskError> {
        let old_files = self.files.iter().map(|it| it.old_files()).collect::<Result<Vec<_>, _>>()?;
        Ok(NewShare {
            public_key: BASE64_STANDARD.encode(split.0),
            threshold: self.files[0].section.threshold,
            signers: self.signers.iter().map(ToString::to_string).collect(),
            file: self.files[0].section.file.display().to_string(),
            old_file: old_file.map(|file| file.display().to_string()),
            fingerprint: split.1.to_string(),
            keys: self.keys,
            old_files: old_files.concat(),
            new_signers: self.new_signers,
        })
    }
}

fn plan<'a>(
    introduced: &Introduced,
    files: &'a [ShareFiles<'a>],
    public_key: Option<&[u8; 32]>,
    dealers: Dealers,
) -> Result<Plan<'a>, DealingError> {
    let names: Vec<_> = introduced.values().flat_map(|it| &it.keys).map(String::as_str).collect();
    let (mut files, mut paths) = (covered(files, public_key, &names)?, BTreeSet::new());
    let keys = files.iter().map(|it| it.name.to_owned()).collect();
    files.retain(|it| paths.insert(it.real_path()));
    let new_signers =
        introduced.keys().filter(|it| !dealers.contains_key(it)).map(ToString::to_string).collect();
    Ok(Plan { signers: deal_plan::order_of(introduced, &dealers), dealers, new_signers, keys, files })
}

/// The named section, those with this public key, and those that other signers name: a new signer has no files yet.
fn covered<'a>(
    files: &'a [ShareFiles<'a>],
    public_key: Option<&[u8; 32]>,
    names: &[&str],
) -> Result<Vec<&'a ShareFiles<'a>>, DealingError> {
    let has_key = |it: &ShareFiles<'_>| it.public_key().is_some() && it.public_key() == public_key;
    let others = files[1..].iter().filter(|it| has_key(it) || names.contains(&it.name));
    for it in others.clone() {
        if it.section.threshold != files[0].section.threshold || (it.in_use.is_some() && !has_key(it)) {
            return Err(DealingError::OtherSection(it.name.to_owned()));
        }
    }
    Ok([&files[0]].into_iter().chain(others).collect())
}

/// Round 4: stores the new share, and checks that it fits to those of the others.
async fn compare(
    sealed: &mut Sealed<'_, impl Exchange>,
    plan: &Plan<'_>,
    share: &Share,
) -> Result<Fingerprint, DealingError> {
    for files in &plan.files {
        files.stage(share)?.then_some(()).ok_or(DealingError::NewDoNotFit)?;
    }
    let (ours, mut halves) = (share.public().to_bytes(), vec![share.public()]);
    for (signer, half) in sealed.exchange(|_| &ours).await? {
        let half = PublicShare::parse(id_of(&plan.signers, &signer), &half);
        halves.push(half.ok_or(DealingError::Wrong(signer))?);
    }
    fingerprint_of(share.public_key(), halves).map_err(|_| DealingError::NewDoNotFit)
}

/// The place of a signer, from 1. If it is not in `signers`, the result is 0, which no share has.
fn id_of<'a>(signers: impl IntoIterator<Item = &'a SignerId>, signer: &SignerId) -> u16 {
    (1..).zip(signers).find(|(_, name)| *name == signer).map_or(0, |(id, _)| id)
}

#[cfg(test)]
#[path = "deal_tests.rs"]
mod tests;
