//! Finds out which cosigners would give a valid part. A signature needs only the fastest ones, so it cannot tell.
//!
//! A survey asks all sets for a trial signature, and verifies every answer. A trial needs no approval, so refused votes
//! count in addition. The result is only for operators.

use super::ask::FIRST_COSIGNER_WRONG;
use super::cosigner::{Cosigner, NoParts, Outcome};
use super::give::{Caller, SplitKey};
use super::requests::{Answer, Fastest, Requests};
use interlock_core::SignerId;
use interlock_gate::TRIAL;
use interlock_gate::cosign::NoShare;
use interlock_health::{ShareAnswer, Shares};
use interlock_host::Mutex;
use interlock_proto::cosigner::Cause;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const SURVEY_EVERY: Duration = Duration::from_secs(15);
/// The pause while a cosigner fails.
const SURVEY_AGAIN: Duration = Duration::from_secs(2);
/// A cosigner fails if it refuses this many votes in a row.
const REFUSALS_MIN: u32 = 3;

/// How the cosigners of one key answer.
#[derive(Debug)]
pub(super) struct Answers {
    known: Mutex<BTreeMap<SignerId, Known>>,
    shares: watch::Sender<Shares>,
    pub(super) fastest: watch::Sender<Option<Fastest>>,
}

#[derive(Debug, Default)]
struct Known {
    trial: Option<ShareAnswer>,
    refused_votes: u32,
}

impl Known {
    fn answer(&self) -> Option<ShareAnswer> {
        let refuses = self.trial == Some(ShareAnswer::Valid) && self.refused_votes >= REFUSALS_MIN;
        if refuses { Some(ShareAnswer::Refused) } else { self.trial }
    }
}

impl Answers {
    pub(super) fn new(threshold: u16) -> Self {
        Self {
            known: Mutex::default(),
            shares: watch::Sender::new(Shares { threshold, cosigners: BTreeMap::new() }),
            fastest: watch::Sender::new(None),
        }
    }

    fn change(&self, name: &SignerId, change: impl FnOnce(&mut Known)) {
        let mut all = self.known.lock();
        let known = all.entry(name.clone()).or_default();
        change(known);
        let answer = known.answer();
        self.shares.send_if_modified(|shares| shares.cosigners.insert(name.clone(), answer) != Some(answer));
    }

    /// Records the answer of a set to anything but a trial.
    pub(super) fn record_vote(&self, set: &[Arc<Cosigner>], failure: Option<&NoParts>) {
        match failure {
            None => set.iter().for_each(|it| self.change(&it.name, |known| known.refused_votes = 0)),
            Some(NoParts { is_unreachable: true, .. } | NoParts { cause: Cause::Late, .. }) => {}
            Some(NoParts { signer, .. }) => {
                self.change(signer, |known| known.refused_votes = known.refused_votes.saturating_add(1));
            }
        }
    }
}

impl SplitKey {
    /// How the cosigners answer, and each change of it.
    pub fn shares(&self) -> watch::Receiver<Shares> {
        self.answers.shares.subscribe()
    }

    /// Runs until its task is aborted.
    pub async fn keep_surveying(self: Arc<Self>) {
        for cosigner in self.link().iter().flat_map(|link| &link.cosigners) {
            self.answers.change(&cosigner.name, |_| {});
        }
        let mut works = self.works.subscribe();
        loop {
            // If this signer itself cannot sign, the health of the key says so.
            let are_all_valid = self.survey().await.unwrap_or(false);
            tokio::select! {
                () = tokio::time::sleep(if are_all_valid { SURVEY_EVERY } else { SURVEY_AGAIN }) => {}
                _ = works.changed() => {}
            }
        }
    }

    /// Returns whether all cosigners gave a valid part.
    pub(super) async fn survey(&self) -> Result<bool, NoShare> {
        let link = self.link()?;
        let messages = vec![TRIAL.to_vec()];
        let mut requests = Requests::start(self, &messages)?;
        let allowed = self.allow(Caller::ThisSigner, messages).await?;
        let mut valid = Vec::new();
        let mut invalid = Vec::new();
        let mut proved_wrong = Vec::new();
        let mut failed = BTreeMap::new();
        while let Some(Answer { set, begun, parts }) = requests.next().await {
            match parts.map(|parts| self.join(&allowed, &set, begun, &parts)) {
                Ok(Ok(_)) => valid.extend(set),
                Ok(Err(FIRST_COSIGNER_WRONG)) => proved_wrong.push(Arc::clone(&set[0])),
                Ok(Err(_)) => invalid.extend(set),
                Err(failure) => drop(failed.insert(failure.signer.clone(), answer_of(&failure))),
            }
        }
        if valid.is_empty() && *self.works.borrow() {
            self.declined.notify_one();
        }
        let mut are_all_valid = true;
        for cosigner in &link.cosigners {
            let is_in = |set: &[Arc<Cosigner>]| set.iter().any(|it| it.name == cosigner.name);
            let answer = match (is_in(&valid), is_in(&invalid)) {
                _ if is_in(&proved_wrong) => ShareAnswer::Invalid,
                (true, _) => ShareAnswer::Valid,
                // The own share may be the wrong one.
                (_, true) if valid.is_empty() => ShareAnswer::Mismatch,
                // It also failed together with signers that are right.
                (_, true) => {
                    cosigner.count(Outcome::Invalid);
                    ShareAnswer::Invalid
                }
                // Without a failure of its own, each of its sets failed at another signer.
                _ => failed.get(&cosigner.name).copied().unwrap_or(ShareAnswer::Valid),
            };
            are_all_valid &= answer == ShareAnswer::Valid;
            self.answers.change(&cosigner.name, |known| known.trial = Some(answer));
        }
        Ok(are_all_valid)
    }
}

fn answer_of(failure: &NoParts) -> ShareAnswer {
    match failure {
        NoParts { is_unreachable: true, .. } => ShareAnswer::Missing,
        NoParts { cause: Cause::SameShare, .. } => ShareAnswer::Mismatch,
        NoParts { .. } => ShareAnswer::Refused,
    }
}
