//! The only code that signs with a share, and the checks before that.
//!
//! Invariant: no part of a signature is made before all checks have passed, also for this signer itself:
//!
//! 1. The request is from this signer, or from a configured cosigner.
//! 2. The bytes are canonical: a vote or a proposal of this chain, or a message that needs no approval.
//! 3. A guard node told this signer that exactly this vote or proposal is the newest approval of an active key.
//! 4. Its position and payload are on this signer's disk, in a watermark of their own. It has its own lock. So two
//!    signers that ask each other during a failover do not wait for each other.

use super::cosigner::{Cosigner, Parts};
use super::survey::Answers;
use crate::key::worker::TRIAL;
use crate::watermark::{LocalRefusal, Mark, Watermark};
use interlock_client::KeyView;
use interlock_core::cometbft::{Content, Position};
use interlock_core::{ChainId, Digest, KeyId, KeyName, SignerId};
use interlock_disk::DirectoryLock;
use interlock_messages::cometbft::{Cosigned, parse_cosigned};
use interlock_shares::{Commitment, Nonces, Share, SignError};
use sha2::{Digest as _, Sha256};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::{Duration, SystemTime};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// How long a request waits for the news of its approval. Each guard node tells all signers of the key, but the answer
/// to the holder may arrive first.
const APPROVAL_PATIENCE: Duration = Duration::from_millis(500);

/// The share of this signer, and what decides about its use.
pub(crate) struct SplitKey {
    share: Share,
    /// How many signers sign together, with this one. The configuration ensures at least 2.
    pub(crate) threshold: u16,
    /// Whether enough cosigners answer, as far as this process knows.
    pub(in crate::key) works: watch::Sender<bool>,
    /// Starts a trial after a request was refused.
    pub(super) declined: Notify,
    pub(super) answers: Arc<Answers>,
    nonces_made: AtomicU64,
    /// Set when the signer runs. Without it, the share is not used.
    link: OnceLock<Link>,
}

impl fmt::Debug for SplitKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SplitKey({:?})", self.share)
    }
}

/// What a running signer adds to its share.
pub(crate) struct Link {
    pub(crate) name: KeyName,
    pub(crate) key: KeyId,
    pub(crate) chain_id: ChainId,
    /// The key, as the guard nodes describe it to this signer.
    pub(crate) view: watch::Receiver<Option<KeyView>>,
    /// What this signer gave its share for. Without it, the share signs only trials.
    pub(crate) watermark: Option<Arc<Mutex<Watermark>>>,
    pub(crate) cosigners: Vec<Arc<Cosigner>>,
    /// Time limit for a signature.
    pub(crate) timeout: Duration,
    /// Each write holds this lock. So a write that hangs cannot end after another process has started.
    pub(crate) state_lock: Weak<DirectoryLock>,
    /// Called when the watermark could not be written.
    pub(crate) lost: Box<dyn Fn(&str) + Send + Sync>,
}

/// Who asks for a part of a signature.
#[derive(Debug, Clone, Copy)]
pub(super) enum Caller<'a> {
    ThisSigner,
    Cosigner(&'a SignerId),
}

/// Why the share was not used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoShare {
    #[error("this signer is starting or stopping")]
    NotRunning,
    #[error("signer {0} has no [[cosigner]] section here")]
    Stranger(SignerId),
    #[error("the message is not a vote, a proposal or an extension of chain {0}")]
    Unknown(ChainId),
    #[error("the key is not active")]
    NotActive,
    #[error("the guard nodes approved {newest} meanwhile, so nothing is signed at {asked}")]
    Passed { newest: Position, asked: Position },
    #[error("at {at}, the guard nodes approved payload {approved}, not {asked}, or another timestamp")]
    OtherContent { at: Position, approved: Digest, asked: Digest },
    #[error("no guard node told this signer within {} ms that {asked} is approved", APPROVAL_PATIENCE.as_millis())]
    NotApproved { asked: Position },
    #[error(
        "the guard nodes do not say what they approved at {0}: upgrade them to the release of this signer"
    )]
    OlderNodes(Position),
    #[error("no guard node described the key to this signer within {} ms", APPROVAL_PATIENCE.as_millis())]
    NotDescribed,
    #[error("{0}")]
    Watermark(LocalRefusal),
    #[error("{0}")]
    Set(SignError),
    #[error("{0}")]
    Broken(String),
}

/// What must be true before a message is signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Needs {
    /// A test of the connections. It signs a text that no chain knows.
    Nothing,
    ActiveKey,
    Approval {
        position: Position,
        content: Content,
    },
}

/// What the guard nodes say about a message.
#[derive(Debug, PartialEq, Eq)]
enum Heard {
    Yes,
    No(NoShare),
    /// A later report may allow the message. If none does in time, this is the error.
    NotYet(NoShare),
}

impl SplitKey {
    pub(super) fn new(share: Share, threshold: u16) -> Self {
        let (works, nonces_made) = (watch::channel(false).0, AtomicU64::new(0));
        let answers = Arc::new(Answers::new(threshold));
        Self { share, threshold, works, declined: Notify::new(), answers, nonces_made, link: OnceLock::new() }
    }

    pub(crate) fn public_key(&self) -> [u8; 32] {
        *self.share.public_key()
    }

    /// Lets a running signer use the share. Returns false if one uses it already.
    pub(crate) fn connect(&self, link: Link) -> bool {
        self.link.set(link).is_ok()
    }

    pub(super) fn link(&self) -> Result<&Link, NoShare> {
        self.link.get().ok_or(NoShare::NotRunning)
    }

    /// Makes nonces for a set in which other signers come after this one. This reveals nothing about the share.
    pub(super) fn begin(
        &self,
        message: &[u8],
        before: &[Commitment],
    ) -> Result<(Nonces, Commitment), NoShare> {
        Ok(self.share.begin(message, before, &self.fresh_bytes()?))
    }

    /// A cloned or rolled-back machine may repeat its random bytes. With the count and the time, its nonces still
    /// differ.
    fn fresh_bytes(&self) -> Result<[u8; 32], NoShare> {
        let no_bytes =
            |error| NoShare::Broken(format!("the operating system gives no random bytes: {error}"));
        let random = interlock_host::random_bytes().map_err(no_bytes)?;
        let count = self.nonces_made.fetch_add(1, Ordering::Relaxed);
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_else(|before| before.duration()).as_nanos();
        Ok(Sha256::digest([&random[..], &count.to_le_bytes(), &time.to_le_bytes()].concat()).into())
    }

    /// Checks messages that are signed together: one message, or a precommit and its extension.
    pub(super) async fn allow(
        &self,
        caller: Caller<'_>,
        messages: Vec<Vec<u8>>,
    ) -> Result<Allowed<'_>, NoShare> {
        let link = self.link()?;
        if let Caller::Cosigner(name) = caller
            && !link.cosigners.iter().any(|cosigner| cosigner.name == *name)
        {
            return Err(NoShare::Stranger(name.clone()));
        }
        let needs = needs_of(&link.chain_id, &messages)?;
        link.hear(needs).await?;
        link.write(needs).await?;
        Ok(Allowed { key: self, messages, is_trial: needs == Needs::Nothing })
    }
}

/// Messages that have passed all checks. Only this type uses the share.
pub(super) struct Allowed<'a> {
    key: &'a SplitKey,
    messages: Vec<Vec<u8>>,
    is_trial: bool,
}

impl Allowed<'_> {
    /// Checks that the set has the size of the threshold. `before` has the commitments of the signers before this one,
    /// for each message. A trial may have any size, so that a wrong threshold can be found.
    pub(super) fn check_set(&self, before: &[Vec<Commitment>], after: usize) -> Result<(), NoShare> {
        let threshold = self.key.threshold;
        let fits =
            |before: &Vec<Commitment>| self.is_trial || before.len() + 1 + after == usize::from(threshold);
        if before.len() == self.messages.len() && before.iter().all(fits) {
            return Ok(());
        }
        Err(NoShare::Broken(format!(
            "here, {threshold} signers sign together: set the same threshold on all"
        )))
    }

    /// Answers as the last signer of a set.
    pub(super) fn answer(&self, before: &[Vec<Commitment>]) -> Result<Parts, NoShare> {
        let begin = |(message, before): (&Vec<u8>, &Vec<Commitment>)| self.key.begin(message, before);
        let begun = self.messages.iter().zip(before).map(begin).collect::<Result<_, _>>()?;
        let parts = self.add(begun, before, &vec![Vec::new(); before.len()]);
        parts.map_err(NoShare::Set)
    }

    /// Completes the signatures as the first signer of a set, and verifies them.
    pub(super) fn join(
        &self,
        begun: Vec<(Nonces, Commitment)>,
        after: &Parts,
    ) -> Result<Vec<Vec<u8>>, SignError> {
        let mut signatures = Vec::new();
        for (message, parts) in
            self.messages.iter().zip(self.add(begun, &vec![Vec::new(); after.len()], after)?)
        {
            signatures.push(self.key.share.join_parts(message, &parts)?.to_vec());
        }
        Ok(signatures)
    }

    /// Puts the part of this signer in front of the parts of those after it, for each message.
    pub(super) fn add(
        &self,
        begun: Vec<(Nonces, Commitment)>,
        before: &[Vec<Commitment>],
        after: &Parts,
    ) -> Result<Parts, SignError> {
        let mut all = Parts::new();
        for (at, (nonces, ours)) in begun.into_iter().enumerate() {
            let later = after[at].iter().map(|(commitment, _)| *commitment);
            let set: Vec<Commitment> = before[at].iter().copied().chain([ours]).chain(later).collect();
            let part = self.key.share.add(nonces, &self.messages[at], &set)?;
            // Both are public. The simulation checks with this line that no nonces make two parts.
            tracing::trace!(target: "interlock::parts", nonces = hex::encode(ours.points()), part = hex::encode(part.0));
            all.push([&[(ours, part)], &after[at][..]].concat());
        }
        Ok(all)
    }
}

fn needs_of(chain_id: &ChainId, messages: &[Vec<u8>]) -> Result<Needs, NoShare> {
    let parse = |message: &Vec<u8>| parse_cosigned(chain_id, message);
    let approval = |position, content| Ok(Needs::Approval { position, content });
    match messages {
        [message] if message == TRIAL => Ok(Needs::Nothing),
        [message] => match parse(message) {
            Some(Cosigned::Guarded { position, content }) => approval(position, content),
            Some(Cosigned::RawBytes) => Ok(Needs::ActiveKey),
            // An extension is signed only with its vote.
            Some(Cosigned::Extension { .. }) | None => Err(NoShare::Unknown(chain_id.clone())),
        },
        [vote, extension] => match (parse(vote), parse(extension)) {
            (Some(Cosigned::Guarded { position, content }), Some(Cosigned::Extension { of }))
                if position == of =>
            {
                approval(position, content)
            }
            _ => Err(NoShare::Unknown(chain_id.clone())),
        },
        _ => Err(NoShare::Unknown(chain_id.clone())),
    }
}

/// Compares what a message needs with the newest report of the guard nodes about the key.
fn judge(needs: Needs, view: Option<&KeyView>) -> Heard {
    if needs == Needs::Nothing {
        return Heard::Yes;
    }
    let Some(view) = view else { return Heard::NotYet(NoShare::NotDescribed) };
    if !view.active {
        return Heard::No(NoShare::NotActive);
    }
    let Needs::Approval { position: asked, content } = needs else { return Heard::Yes };
    match (view.approved, view.content) {
        (Some(newest), _) if newest > asked => Heard::No(NoShare::Passed { newest, asked }),
        (Some(newest), Some(approved)) if newest == asked && approved == content => Heard::Yes,
        (Some(newest), Some(approved)) if newest == asked => {
            let (approved, asked) = (approved.payload, content.payload);
            Heard::No(NoShare::OtherContent { at: newest, approved, asked })
        }
        (Some(newest), None) if newest == asked => Heard::NotYet(NoShare::OlderNodes(asked)),
        _ => Heard::NotYet(NoShare::NotApproved { asked }),
    }
}

impl Link {
    /// How long the signer at this place of a set waits for the next one. Each waits less than the one before it, so
    /// that the first learns which signer did not answer.
    pub(super) fn patience(&self, place: usize) -> Duration {
        (0..place).fold(self.timeout, |patience, _| patience.mul_f64(0.9))
    }

    /// Waits until a guard node confirms what the message needs: an active key, or an approval. Fails if the guard
    /// node contradicts it, or after [`APPROVAL_PATIENCE`].
    async fn hear(&self, needs: Needs) -> Result<(), NoShare> {
        let mut view = self.view.clone();
        let mut missing = NoShare::NotDescribed;
        let heard = async {
            loop {
                match judge(needs, view.borrow_and_update().as_ref()) {
                    Heard::Yes => return Ok(()),
                    Heard::No(reason) => return Err(reason),
                    Heard::NotYet(reason) => missing = reason,
                }
                view.changed().await.map_err(|_| NoShare::NotRunning)?;
            }
        };
        match timeout(APPROVAL_PATIENCE, heard).await {
            Ok(heard) => heard,
            Err(_) => Err(missing),
        }
    }

    /// Makes the position and the payload durable. If an earlier write failed, this refuses every message.
    async fn write(&self, needs: Needs) -> Result<(), NoShare> {
        let Some(watermark) = self.watermark.clone() else {
            return if needs == Needs::Nothing { Ok(()) } else { Err(NoShare::NotRunning) };
        };
        let state_lock = self.state_lock.upgrade().ok_or(NoShare::NotRunning)?;
        let written = interlock_host::blocking(move || {
            let _state_lock = state_lock;
            // The watermark is consistent after each call, so a poisoned lock can still be used.
            let mut watermark = watermark.lock().unwrap_or_else(PoisonError::into_inner);
            match needs {
                Needs::Approval { position, content } => {
                    watermark.begin(Mark { position, payload: content.payload }).map(drop)
                }
                Needs::Nothing | Needs::ActiveKey => watermark.check_writable(),
            }
        });
        let written = written.await.map_err(|error| NoShare::Broken(error.to_string()))?;
        if let Err(LocalRefusal::Failed { reason }) = &written {
            (self.lost)(reason);
        }
        written.map_err(NoShare::Watermark)
    }
}

#[cfg(test)]
#[path = "give_tests.rs"]
pub(super) mod tests;
