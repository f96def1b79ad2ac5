//! Signs with the share of this signer and the parts of others.
//!
//! The cosigners are asked while the guard cluster decides. This reveals nothing: each of them waits for the approval
//! itself. The first valid answer counts. Each signature is verified.

use super::cosigner::{Cosigner, NoParts, Outcome};
use super::give::{Caller, Link, SplitKey};
use super::requests::{Answer, Requests};
use crate::worker::{CHECK_EVERY, publish, wait_for_store};
use interlock_gate::cosign::{APPROVAL_TIMEOUT, Allowed, NoShare, Parts};
use interlock_gate::watermark::LocalRefusal;
use interlock_gate::{Authorized, OutsideKey, Prepared, Signatures, StoreError, TRIAL};
use interlock_host::Mutex;
use interlock_shares::{Commitment, Nonces, SignError};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Pause before the sets are asked again, if none was reachable. Each further pause is twice as long.
const ASK_PAUSE: Duration = Duration::from_millis(50);
/// Shortest pause between two trial signatures.
const TRIAL_PAUSE: Duration = Duration::from_millis(500);
/// The fastest set is slow if it needs the time limit of a signature, divided by this.
const SLOW_DIVISOR: u32 = 10;

pub(super) const FIRST_COSIGNER_WRONG: SignError = SignError::Wrong { place: 1 };

/// The requests for a message that is not approved yet.
#[derive(Clone, Default)]
pub(super) struct EarlyRequests(Arc<Mutex<Option<Requests>>>);

impl EarlyRequests {
    /// A repeated vote is approved with its first timestamp, so its bytes can differ. And after a slow approval, the
    /// cosigners may have stopped waiting.
    fn take(&self, messages: &[Vec<u8>]) -> Option<Requests> {
        let requests = self.0.lock().take_if(|requests| requests.messages == messages);
        requests.filter(|requests| requests.since.elapsed() < APPROVAL_TIMEOUT / 2)
    }
}

impl Drop for EarlyRequests {
    fn drop(&mut self) {
        *self.0.lock() = None;
    }
}

impl OutsideKey for SplitKey {
    fn sign(&self, messages: Authorized) -> Pin<Box<dyn Future<Output = Signatures> + Send + '_>> {
        Box::pin(async move { self.sign_messages(&messages.into_messages()).await })
    }

    fn prepare(&self, messages: Vec<Vec<u8>>) -> Option<Prepared> {
        if !self.link().ok()?.may_be_approved(&messages) {
            return None;
        }
        // An error comes again when the messages are signed.
        *self.prepared.0.lock() = Requests::start(self, &messages).ok();
        Some(Box::new(self.prepared.clone()))
    }
}

impl SplitKey {
    /// Signs messages that belong together. If too few cosigners answer, or they refuse a trial, the key is not
    /// healthy.
    pub(super) async fn sign_messages(&self, messages: &[Vec<u8>]) -> Signatures {
        let link = self.link().map_err(own_failure)?;
        let began = Instant::now();
        let signed = wait_for_store(&self.works, link.timeout, self.sign_in_time(link, messages)).await?;
        match &signed {
            Ok(_) if began.elapsed() > link.timeout => {}
            Ok(_) => publish(&self.works, Ok(())),
            // The reason may be this one message, and then a standby would be refused too. A trial shows it.
            Err(StoreError::Declined(_)) if messages[..] != [TRIAL] => self.declined.notify_one(),
            Err(error) => publish(&self.works, Err(&error.to_string())),
        }
        signed
    }

    /// How long the fastest cosigners take for a signature now. `None`: they give none.
    pub(crate) async fn signature_time(&self) -> Option<Duration> {
        let began = Instant::now();
        self.sign_messages(&[TRIAL.to_vec()]).await.ok().map(|_| began.elapsed())
    }

    /// Makes trial signatures until its task is aborted. So a standby knows whether it reaches enough cosigners.
    pub async fn keep_trying(self: Arc<Self>) {
        let mut works = self.works.subscribe();
        loop {
            // The result is in `works`.
            let _published = self.sign_messages(&[TRIAL.to_vec()]).await;
            tokio::select! {
                _ = works.wait_for(|works| !works) => {}
                () = self.declined.notified() => {}
                () = sleep(CHECK_EVERY) => {}
            }
            sleep(TRIAL_PAUSE).await;
        }
    }

    async fn sign_in_time(&self, link: &Link, messages: &[Vec<u8>]) -> Signatures {
        let until = Instant::now() + link.timeout;
        let mut pause = ASK_PAUSE;
        loop {
            match self.sign_once(link, messages).await {
                Err(StoreError::Interrupted(_)) if Instant::now() + pause < until => sleep(pause).await,
                Err(StoreError::Interrupted(problem)) => return Err(StoreError::Unavailable(problem)),
                signed => return signed,
            }
            pause *= 2;
        }
    }

    async fn sign_once(&self, link: &Link, messages: &[Vec<u8>]) -> Signatures {
        let requests = self.prepared.take(messages).map_or_else(|| Requests::start(self, messages), Ok);
        let mut requests = requests.map_err(own_failure)?;
        let allowed = self.allow(Caller::ThisSigner, messages.to_vec()).await.map_err(own_failure)?;
        // A cosigner that fails is in several sets, but is named once.
        let mut problems = BTreeMap::new();
        let mut is_declined = false;
        loop {
            let Ok(answer) = timeout(link.timeout / SLOW_DIVISOR, requests.next()).await else {
                requests.ask_spare(self).map_err(own_failure)?;
                continue;
            };
            let Some(Answer { set, begun, parts }) = answer else { break };
            match parts.map(|parts| self.join(&allowed, &set, begun, &parts)) {
                Ok(Ok(signatures)) => {
                    requests.finish(set);
                    return Ok(signatures);
                }
                Ok(Err(error)) => {
                    let names: Vec<&str> = set.iter().map(|cosigner| cosigner.name.as_str()).collect();
                    tracing::error!(key = %link.name, cosigner = names.join(" + "), "invalid share: {error}");
                    let problem =
                        format!("{error}: check that the share files and `threshold` belong together");
                    problems.insert(names.join(" + "), problem);
                }
                Err(NoParts { signer, is_unreachable, reason, .. }) => {
                    is_declined |= !is_unreachable;
                    problems.insert(signer.to_string(), reason);
                }
            }
            requests.ask_spare(self).map_err(own_failure)?;
        }
        let problems: Vec<String> =
            problems.iter().map(|(name, what)| format!("signer {name}: {what}")).collect();
        let problem = format!("too few cosigners answer: {}", problems.join("; "));
        Err(if is_declined { StoreError::Declined(problem) } else { StoreError::Interrupted(problem) })
    }

    /// Verifies the answer of a set. Only the first cosigner can be proved wrong, because it passes on the later parts.
    pub(super) fn join(
        &self,
        allowed: &Allowed,
        set: &[Arc<Cosigner>],
        begun: Vec<(Nonces, Commitment)>,
        parts: &Parts,
    ) -> Result<Vec<Vec<u8>>, SignError> {
        let joined = allowed.join(begun, parts, self.description.borrow().as_ref());
        if joined == Err(FIRST_COSIGNER_WRONG) {
            set[0].count(Outcome::Invalid);
        }
        joined
    }
}

/// Why a set of signers gave no valid trial signature.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TrialError {
    #[error("no answer: {0}")]
    Missing(String),
    #[error("refused: {0}")]
    Refused(String),
    /// The shares were not made together, or more signers must sign.
    #[error("invalid: {0}")]
    Invalid(String),
    /// A set with one signer less than the threshold signed. So fewer machines may fail than the shares allow.
    #[error("too few, but they sign: `threshold` in signer.toml is higher than that of the shares")]
    ThresholdTooHigh,
}

/// Makes a trial signature with these other signers. There must be at least one.
pub async fn try_with(key: &SplitKey, set: &[&Arc<Cosigner>]) -> Result<(), TrialError> {
    let refused = |problem: NoShare| TrialError::Refused(problem.to_string());
    let messages = [TRIAL.to_vec()];
    let set = set.iter().copied().cloned().collect();
    let mut requests = Requests::of_sets(key, &messages, vec![set], Vec::new()).map_err(refused)?;
    let Answer { begun, parts, .. } = requests.next().await.ok_or_else(|| refused(NoShare::NotRunning))?;
    let parts = parts.map_err(|problem| match problem.is_unreachable {
        true => TrialError::Missing(problem.to_string()),
        false => TrialError::Refused(problem.to_string()),
    })?;
    let allowed = key.allow(Caller::ThisSigner, messages.to_vec()).await.map_err(refused)?;
    let joined = allowed.join(begun, &parts, None);
    joined.map(drop).map_err(|error| TrialError::Invalid(error.to_string()))
}

/// Converts a failure of this signer itself. The key becomes not healthy only if this signer is not running or its
/// watermark failed. In other cases, a standby could not do better.
fn own_failure(problem: NoShare) -> StoreError {
    match problem {
        NoShare::NotRunning | NoShare::Watermark(LocalRefusal::Failed { .. }) => {
            StoreError::Unavailable(problem.to_string())
        }
        problem => StoreError::Declined(problem.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signer_that_does_not_run_is_unavailable_but_one_without_news_only_declines() {
        assert!(matches!(own_failure(NoShare::NotRunning), StoreError::Unavailable(_)));
        for problem in [NoShare::NotActive, NoShare::NotDescribed, NoShare::Broken(String::new())] {
            assert!(matches!(own_failure(problem), StoreError::Declined(_)));
        }
    }
}
