//! Decides which sets of cosigners are asked for some messages, and keeps the nonces of each request.
//!
//! All sets are asked at the same time, each with its own nonces. If none of them fails, the next votes ask only the
//! fastest set. The others are spare: they are asked when it fails or is slow.

use super::cosigner::{Cosigner, NoParts};
use super::give::SplitKey;
use super::survey::Answers;
use interlock_gate::TRIAL;
use interlock_gate::cosign::{NoShare, Parts};
use interlock_proto::cosigner::Cause;
use interlock_shares::{Commitment, Nonces, sets_of};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// After this time, a vote asks all sets again. So a faster set is found, and so is a cosigner that refuses votes.
const FASTEST_FOR: Duration = Duration::from_secs(5);

pub(super) type Set = Vec<Arc<Cosigner>>;

/// The set that votes ask alone.
#[derive(Debug)]
pub(super) struct Fastest {
    pub(super) set: Set,
    pub(super) until: Instant,
}

/// The answer of one set, and the nonces that it was asked with.
pub(super) struct Answer {
    pub(super) set: Set,
    pub(super) begun: Vec<(Nonces, Commitment)>,
    pub(super) parts: Result<Parts, NoParts>,
}

/// Dropping it cancels the open requests, and wipes their nonces.
pub(super) struct Requests {
    pub(super) messages: Vec<Vec<u8>>,
    pub(super) since: Instant,
    calls: JoinSet<(Answer, Duration)>,
    spare: Vec<Set>,
    /// All sets were asked at the same time, and none has failed.
    is_race: bool,
    answers: Arc<Answers>,
}

impl Requests {
    /// Asks the fastest set, or all sets.
    pub(super) fn start(key: &SplitKey, messages: &[Vec<u8>]) -> Result<Self, NoShare> {
        let sets = sets_of(&key.link()?.cosigners, usize::from(key.threshold) - 1);
        let is_spare = |set: &Set| {
            let fastest = key.answers.fastest.borrow();
            let fastest = fastest.as_ref().filter(|it| Instant::now() < it.until && messages != [TRIAL]);
            fastest.is_some_and(|it| !it.set.iter().zip(set).all(|(one, other)| one.name == other.name))
        };
        let (spare, first) = sets.map(|set| set.into_iter().cloned().collect()).partition(is_spare);
        Self::of_sets(key, messages, first, spare)
    }

    pub(super) fn of_sets(
        key: &SplitKey,
        messages: &[Vec<u8>],
        first: Vec<Set>,
        spare: Vec<Set>,
    ) -> Result<Self, NoShare> {
        let mut requests = Self {
            messages: messages.to_vec(),
            since: Instant::now(),
            calls: JoinSet::new(),
            is_race: spare.is_empty() && messages != [TRIAL],
            spare,
            answers: Arc::clone(&key.answers),
        };
        first.into_iter().try_for_each(|set| requests.ask(key, set))?;
        Ok(requests)
    }

    /// Call it when a set has failed or is slow.
    pub(super) fn ask_spare(&mut self, key: &SplitKey) -> Result<(), NoShare> {
        self.is_race = false;
        self.answers.fastest.send_replace(None);
        std::mem::take(&mut self.spare).into_iter().try_for_each(|set| self.ask(key, set))
    }

    fn ask(&mut self, key: &SplitKey, set: Set) -> Result<(), NoShare> {
        let (begun, asked) = key.begin(&self.messages, &vec![Vec::new(); self.messages.len()])?;
        let id = key.link()?.key;
        let timeout = key.link()?.timeout_at_place(1);
        self.calls.spawn(async move {
            let since = Instant::now();
            let next: Vec<_> = set[1..].iter().map(|cosigner| cosigner.name.clone()).collect();
            let parts = set[0].ask(id, asked, &next, timeout).await;
            (Answer { set, begun, parts }, since.elapsed())
        });
        Ok(())
    }

    /// An answer counts only here. So no cosigner is blamed for a message that the guard cluster did not approve.
    pub(super) async fn next(&mut self) -> Option<Answer> {
        let (answer, took) = self.calls.join_next().await?.ok()?;
        let failure = answer.parts.as_ref().err();
        answer.set.iter().for_each(|cosigner| cosigner.count_answer(failure, took));
        if self.messages != [TRIAL] {
            self.answers.record_vote(&answer.set, failure);
        }
        self.is_race &= failure.is_none_or(|failure| failure.cause == Cause::Late);
        Some(answer)
    }

    /// Lets the slower sets finish in the background, so that their health stays known.
    pub(super) fn finish(mut self, winner: Set) {
        if self.calls.is_empty() {
            return;
        }
        tokio::spawn(async move {
            while self.next().await.is_some() {}
            if self.is_race {
                let fastest = Fastest { set: winner, until: Instant::now() + FASTEST_FOR };
                self.answers.fastest.send_replace(Some(fastest));
            }
        });
    }
}
