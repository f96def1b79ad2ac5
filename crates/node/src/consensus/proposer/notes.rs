//! Adds to the log what the event trail needs: the time, the author, and notes.

use super::{Appender, ProposeError, Proposer, VERDICT_TIMEOUT, not_proposed, write};
use crate::common::wall_clock::unix_ms;
use interlock_core::Reason;
use interlock_core::events::{Act, Note, Stamp};
use interlock_proto::Identity;
use interlock_store::Batch;

impl Appender {
    pub(super) fn stamp(&self) -> Stamp {
        Stamp { unix_ms: unix_ms().unwrap_or(0), author: self.author.clone(), notes: Vec::new() }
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

    /// Commits the notes in one entry.
    pub(crate) async fn note(&self, mut notes: Vec<Note>) -> Result<(), ProposeError> {
        let writing = async {
            self.appender.ensure_first_rules().await?;
            if !self.appender.stores_types() {
                notes.iter_mut().for_each(Note::remove_types);
            }
            let batch = Batch::of_notes(Stamp { notes, ..self.appender.stamp() }).map_err(not_proposed)?;
            write(&self.appender.raft, batch, None).await
        };
        match tokio::time::timeout(VERDICT_TIMEOUT, writing).await {
            Ok(written) => written.map(drop),
            Err(_) => Err(ProposeError::Unknown(format!("not committed within {VERDICT_TIMEOUT:?}"))),
        }
    }
}
