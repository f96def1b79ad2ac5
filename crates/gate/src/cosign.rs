//! The only code that signs with a share of a split key, and the checks before that.
//!
//! A cosigner has no permit, because only the holder asks the guard cluster. Invariant: no part of a signature is made
//! before all these checks have passed, also for the holder itself:
//!
//! 1. The bytes are canonical: a vote or a proposal of this chain, or a message that needs no approval.
//! 2. A guard node told this signer that exactly this vote or proposal is the newest approval of an active key.
//! 3. No approval covers the content of an extension or of raw bytes. So only the holder may begin a set for them.
//! 4. Its position and payload are on this signer's disk, in a watermark of their own. It has its own lock. So two
//!    signers that ask each other during a failover do not wait for each other.

use crate::outside::TRIAL;
use crate::scheme::SchemeKey;
use crate::watermark::{LocalRefusal, Mark, Watermark};
use interlock_core::cometbft::{Content, Position};
use interlock_core::{ChainId, ChainIdentity, Digest, KeyId, SignerId};
use interlock_messages::cometbft::{Cosigned, parse_cosigned};
use interlock_shares::{Commitment, Description, Nonces, Part, PublicShare, Share, SignError};
use sha2::{Digest as _, Sha256};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

/// How long a request waits for the news of its approval. Each guard node tells all signers of the key, but the answer
/// to the holder may arrive first.
pub const APPROVAL_TIMEOUT: Duration = Duration::from_millis(500);

/// For each message, the parts of some signers of a set, in their order.
pub type Parts = Vec<Vec<(Commitment, Part)>>;

/// The random bytes of the operating system. A simulation replaces them.
pub type RandomBytes = fn() -> Result<[u8; 32], getrandom::Error>;

/// The share of this signer. It never returns its secret.
#[derive(Debug)]
pub struct KeyShare {
    share: Share,
    threshold: u16,
    random_bytes: RandomBytes,
    nonces_made: AtomicU64,
}

/// Messages that are signed together: one message, or a precommit and its extension.
#[derive(Debug)]
pub struct ShareRequest {
    chain_id: ChainId,
    messages: Vec<Vec<u8>>,
    needs: Needs,
    /// The other signer that began the set. `None`: this signer did, or an earlier cosigner of the set has checked it.
    begun_by: Option<SignerId>,
}

/// What the guard nodes last reported about the key.
#[derive(Debug, Clone)]
pub struct KeyReport {
    pub active: bool,
    pub holder: Option<SignerId>,
    /// The leader has answered lately. Otherwise this report may be of any age.
    pub is_current: bool,
    /// The newest approved position.
    pub approved: Option<Position>,
    /// What was approved there. `None`: the guard nodes do not say it.
    pub content: Option<Content>,
}

/// Why the share was not used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoShare {
    #[error("this signer is starting or stopping")]
    NotRunning,
    #[error("signer {0} has no [[cosigner]] section here")]
    Stranger(SignerId),
    #[error("the message is not a vote, a proposal or an extension of chain {0}")]
    Unknown(ChainId),
    #[error("the key is not active")]
    NotActive,
    #[error(
        "only the holder gets extensions and raw bytes, and no guard node says now that signer {0} is the holder"
    )]
    NotHolder(SignerId),
    #[error("the guard nodes approved {newest} meanwhile, so nothing is signed at {asked}")]
    Passed { newest: Position, asked: Position },
    #[error("at {at}, the guard nodes approved payload {approved}, not {asked}, or another timestamp")]
    OtherContent { at: Position, approved: Digest, asked: Digest },
    #[error("no guard node told this signer within {} ms that {asked} is approved", APPROVAL_TIMEOUT.as_millis())]
    NotApproved { asked: Position },
    #[error(
        "the guard nodes do not say what they approved at {0}: upgrade them to the release of this signer"
    )]
    OlderNodes(Position),
    #[error("no guard node described the key to this signer within {} ms", APPROVAL_TIMEOUT.as_millis())]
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
pub enum Judgment {
    Yes,
    No(NoShare),
    /// A later report may allow the message. If none does in time, this is the error.
    NotYet(NoShare),
}

impl ShareRequest {
    /// # Errors
    /// If the messages are not canonical messages of this chain that belong together.
    pub fn parse(
        chain_id: &ChainId,
        messages: Vec<Vec<u8>>,
        begun_by: Option<SignerId>,
    ) -> Result<Self, NoShare> {
        Ok(Self { needs: needs_of(chain_id, &messages)?, chain_id: chain_id.clone(), messages, begun_by })
    }

    /// Whether [`KeyShare::allow`] would accept this report. `None`: there is no report yet.
    pub fn judge(&self, report: Option<&KeyReport>) -> Judgment {
        match (judge(self.needs, report), &self.begun_by, report) {
            (Judgment::Yes, Some(caller), Some(report)) if !self.may_begin(caller, report) => {
                Judgment::NotYet(NoShare::NotHolder(caller.clone()))
            }
            (judgment, ..) => judgment,
        }
    }

    fn may_begin(&self, caller: &SignerId, report: &KeyReport) -> bool {
        let is_holder = report.holder.as_ref() == Some(caller);
        match self.needs {
            Needs::Nothing => true,
            Needs::ActiveKey => is_holder && report.is_current,
            // An old report allows only an old vote, so it need not be current.
            Needs::Approval { .. } => is_holder || self.messages.len() == 1,
        }
    }
}

impl KeyShare {
    /// `threshold` is the number of signers that sign together, with this one.
    pub fn new(share: Share, threshold: u16, random_bytes: RandomBytes) -> Self {
        Self { share, threshold, random_bytes, nonces_made: AtomicU64::new(0) }
    }

    /// The public key of the whole key.
    pub fn public_key(&self) -> [u8; 32] {
        *self.share.public_key()
    }

    pub fn public_share(&self) -> PublicShare {
        self.share.public()
    }

    /// Makes nonces for one set. This reveals nothing about the share, so it needs none of the checks.
    pub fn begin(&self, message: &[u8], before: &[Commitment]) -> Result<(Nonces, Commitment), NoShare> {
        Ok(self.share.begin(message, before, &self.fresh_bytes()?))
    }

    /// A cloned or rolled-back machine may repeat its random bytes. With the count and the time, its nonces still
    /// differ.
    fn fresh_bytes(&self) -> Result<[u8; 32], NoShare> {
        let no_bytes =
            |error| NoShare::Broken(format!("the operating system gives no random bytes: {error}"));
        let random = (self.random_bytes)().map_err(no_bytes)?;
        let count = self.nonces_made.fetch_add(1, Ordering::Relaxed);
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_else(|before| before.duration()).as_nanos();
        Ok(Sha256::digest([&random[..], &count.to_le_bytes(), &time.to_le_bytes()].concat()).into())
    }

    /// Compares the request with the report, and makes its position and payload durable. Blocks. Without a watermark,
    /// it allows only trials. If an earlier write failed, it refuses every message.
    pub fn allow(
        self: Arc<Self>,
        request: ShareRequest,
        report: Option<&KeyReport>,
        watermark: Option<&mut Watermark>,
    ) -> Result<Allowed, NoShare> {
        if let Judgment::No(reason) | Judgment::NotYet(reason) = request.judge(report) {
            return Err(reason);
        }
        let ShareRequest { chain_id, messages, needs, .. } = request;
        let public_key = SchemeKey::Ed25519(self.public_key()).to_core();
        let key = KeyId::of(&ChainIdentity::Cometbft(chain_id), &public_key);
        let written = match (watermark.filter(|watermark| watermark.key() == key), needs) {
            (Some(watermark), Needs::Approval { position, content }) => {
                watermark.begin_mark(Mark::new(position, content.payload)).map(drop)
            }
            (Some(watermark), Needs::Nothing | Needs::ActiveKey) => watermark.check_writable(),
            (None, Needs::Nothing) => Ok(()),
            (None, _) => return Err(NoShare::NotRunning),
        };
        written.map_err(NoShare::Watermark)?;
        Ok(Allowed { key: self, messages, is_trial: needs == Needs::Nothing })
    }
}

/// Messages that have passed all checks. Only this type uses the share.
#[derive(Debug)]
pub struct Allowed {
    key: Arc<KeyShare>,
    messages: Vec<Vec<u8>>,
    is_trial: bool,
}

impl Allowed {
    /// Checks that the set has the size of the threshold. `before` has the commitments of the signers before this one,
    /// for each message. A trial may have any size, so that a wrong threshold can be found.
    pub fn check_set(&self, before: &[Vec<Commitment>], after: usize) -> Result<(), NoShare> {
        // Otherwise a caller without a share would get all parts of a signature.
        if before.iter().any(Vec::is_empty) {
            return Err(NoShare::Broken("the set lacks the share of the caller".to_owned()));
        }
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

    /// Completes the signatures as the first signer of a set, and verifies them. With the description of the split, an
    /// error can name the wrong part.
    pub fn join(
        &self,
        begun: Vec<(Nonces, Commitment)>,
        after: &Parts,
        split: Option<&Description>,
    ) -> Result<Vec<Vec<u8>>, SignError> {
        let mut signatures = Vec::new();
        for (message, parts) in
            self.messages.iter().zip(self.add(begun, &vec![Vec::new(); after.len()], after)?)
        {
            let explain = |error| split.and_then(|split| split.wrong_part(message, &parts)).unwrap_or(error);
            signatures.push(self.key.share.join_parts(message, &parts).map_err(explain)?.to_vec());
        }
        Ok(signatures)
    }

    /// Puts the part of this signer in front of the parts of those after it, for each message.
    pub fn add(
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
fn judge(needs: Needs, view: Option<&KeyReport>) -> Judgment {
    if needs == Needs::Nothing {
        return Judgment::Yes;
    }
    let Some(view) = view else { return Judgment::NotYet(NoShare::NotDescribed) };
    if !view.active {
        return Judgment::No(NoShare::NotActive);
    }
    let Needs::Approval { position: asked, content } = needs else { return Judgment::Yes };
    match (view.approved, view.content) {
        (Some(newest), _) if newest > asked => Judgment::No(NoShare::Passed { newest, asked }),
        (Some(newest), Some(approved)) if newest == asked && approved == content => Judgment::Yes,
        (Some(newest), Some(approved)) if newest == asked => {
            let approved = approved.payload;
            let asked = content.payload;
            Judgment::No(NoShare::OtherContent { at: newest, approved, asked })
        }
        (Some(newest), None) if newest == asked => Judgment::NotYet(NoShare::OlderNodes(asked)),
        _ => Judgment::NotYet(NoShare::NotApproved { asked }),
    }
}
