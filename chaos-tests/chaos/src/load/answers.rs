//! The requests of the validators and the answers, with their times.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// How a question ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reply {
    /// A signature. The taps of the signers later show whether it is valid.
    Signature(Vec<u8>),
    /// The signer refused with this text.
    Refused(String),
    /// The connection ended or the answer took too long. The signer may have signed.
    Nothing(&'static str),
}

/// The position of a message on its chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Place {
    /// The height; for an Ethereum message, the slot.
    pub(crate) height: i64,
    pub(crate) round: i32,
    /// The type of the message: `prevote`, `attestation`.
    pub(crate) step: &'static str,
}

/// A request with its result.
#[derive(Debug, Clone)]
pub(crate) struct Answer {
    /// Index of the key.
    pub(crate) key: usize,
    /// Index of the signer that got the request.
    pub(crate) signer: usize,
    pub(crate) place: Place,
    /// The bytes that a signature would cover, in the checker's format, with the timestamp in the request.
    pub(crate) sign_bytes: Vec<u8>,
    pub(crate) asked_at: Instant,
    pub(crate) heard_at: Instant,
    pub(crate) reply: Reply,
}

impl Answer {
    pub(crate) fn is_signature(&self) -> bool {
        matches!(self.reply, Reply::Signature(_))
    }

    /// Whether it was signed or refused by a rule. Both show that the signer and the guard cluster work.
    pub(crate) fn is_judged(&self) -> bool {
        match &self.reply {
            Reply::Signature(_) => true,
            Reply::Refused(reason) => reason.starts_with("S7 ") || reason.starts_with('R'),
            Reply::Nothing(_) => false,
        }
    }
}

/// An open request. Its result is always recorded, even if the requesting task is dropped.
pub(crate) struct Open<'a> {
    answers: &'a Answers,
    key: usize,
    signer: usize,
    place: Place,
    sign_bytes: Vec<u8>,
    asked_at: Instant,
    reply: Reply,
}

impl<'a> Open<'a> {
    pub(crate) fn new(
        answers: &'a Answers,
        key: usize,
        signer: usize,
        place: Place,
        sign_bytes: Vec<u8>,
    ) -> Self {
        let (asked_at, reply) = (Instant::now(), Reply::Nothing("cut short"));
        Self { answers, key, signer, place, sign_bytes, asked_at, reply }
    }

    pub(crate) fn end(mut self, reply: Reply) {
        self.reply = reply;
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        let Self { answers, key, signer, place, asked_at, .. } = *self;
        let (sign_bytes, reply) = (std::mem::take(&mut self.sign_bytes), self.reply.clone());
        answers.add(Answer { key, signer, place, sign_bytes, asked_at, heard_at: Instant::now(), reply });
    }
}

/// All answers so far. The validators add them, and the check after healing waits for them.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    list: Mutex<Vec<Answer>>,
    came: Condvar,
}

impl Answers {
    fn add(&self, answer: Answer) {
        self.list().push(answer);
        self.came.notify_all();
    }

    /// The first matching answer; `None` if there is none by `deadline`.
    pub(crate) fn first(&self, deadline: Instant, counts: impl Fn(&Answer) -> bool) -> Option<Answer> {
        let mut list = self.list();
        let mut seen = 0;
        loop {
            if let Some(found) = list[seen..].iter().find(|answer| counts(answer)) {
                return Some(found.clone());
            }
            seen = list.len();
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return None;
            }
            list = self.came.wait_timeout(list, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// All answers, in the order in which the requests ended.
    pub(crate) fn all(&self) -> Vec<Answer> {
        let mut all = self.list().clone();
        all.sort_by_key(|answer| answer.heard_at);
        all
    }

    /// Adds an answer as if a validator had received it.
    #[cfg(test)]
    pub(crate) fn hear(&self, key: usize, signer: usize, (height, step): (i64, &'static str), reply: &Reply) {
        let place = Place { height, round: 0, step };
        Open::new(self, key, signer, place, Vec::new()).end(reply.clone());
    }

    fn list(&self) -> MutexGuard<'_, Vec<Answer>> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
