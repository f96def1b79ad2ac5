//! Adds to the log what the event trail needs: the time, the author, and notes.

use super::{Appender, ProposeError, Proposer, VERDICT_TIMEOUT, not_proposed, write};
use crate::common::wall_clock::unix_ms;
use interlock_core::Reason;
use interlock_core::book::RULES_WITH_EVENTS;
use interlock_core::events::{Act, Note, Stamp};
use interlock_proto::Identity;
use interlock_store::Batch;
use std::sync::atomic::Ordering;

impl Appender {
    /// `None`: a node of an older release may have to read the entry.
    pub(super) fn stamp(&self) -> Option<Stamp> {
        let has_events = || self.rules.load(Ordering::Relaxed) >= RULES_WITH_EVENTS;
        if !has_events() {
            self.rules.store(self.state.read(|applied| applied.state.rule_version()), Ordering::Relaxed);
        }
        has_events().then(|| Stamp {
            unix_ms: unix_ms().unwrap_or(0),
            author: self.author.clone(),
            notes: Vec::new(),
        })
    }
}

impl Proposer {
    /// A proposer whose [`Self::propose_each`] names an author, for commands that have no reason.
    pub(crate) fn by(&self, who: &Identity) -> Self {
        let mut proposer = self.clone();
        proposer.appender.author = Some(Reason::lossy(&who.to_string()));
        proposer
    }

    pub(crate) async fn note_act(&self, who: &Identity, act: Act, detail: &str) -> Result<(), ProposeError> {
        self.by(who).note(vec![Note::Act(act, Reason::lossy(detail))]).await
    }

    /// Commits the notes in one entry. Does nothing under a rule version without the event trail.
    pub(crate) async fn note(&self, notes: Vec<Note>) -> Result<(), ProposeError> {
        let Some(stamp) = self.appender.stamp() else { return Ok(()) };
        let batch = Batch::of_notes(Stamp { notes, ..stamp }).map_err(not_proposed)?;
        match tokio::time::timeout(VERDICT_TIMEOUT, write(&self.appender.raft, batch, None)).await {
            Ok(written) => written.map(drop),
            Err(_) => Err(ProposeError::Unknown(format!("not committed within {VERDICT_TIMEOUT:?}"))),
        }
    }
}
