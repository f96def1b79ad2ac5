//! The idle writer states in the log how far the log is durable.
//!
//! Recovery cuts unreadable records, unless a later record states that they were durable. Under load, the next record
//! does. If none is waiting, the writer adds a marker, without a sync. After an idle time, it adds a synced
//! marker in a separate page. From then on, even the loss of the last page of records is detected.

use std::time::Duration;

use interlock_host::{Mailbox, Silence};

use super::Writer;
use crate::fatal::FatalError;
use crate::wal::Submission;
use crate::wal::format::{Kind, record_bytes};

/// Idle time before the durable marker. This marker costs two syncs and one page of the segment.
const SETTLE_AFTER: Duration = Duration::from_secs(1);
/// Devices lose data in units of this size.
const PAGE_BYTES: usize = 4096;

impl Writer {
    /// The next submission; `None` if the log is closed.
    pub(super) async fn next(
        &mut self,
        mailbox: &mut Mailbox<Submission>,
    ) -> Result<Option<Submission>, FatalError> {
        if let Some(next) = mailbox.at_hand() {
            return Ok(Some(next));
        }

        if !self.settled {
            self.announce()?;
            match mailbox.next_within(SETTLE_AFTER).await {
                Ok(next) => return Ok(Some(next)),
                Err(Silence::Gone) => return Ok(None),
                Err(Silence::Quiet) => self.settle()?,
            }
        }
        Ok(mailbox.next().await)
    }

    /// Adds a marker after the last acknowledged records. Nothing waits for it.
    fn announce(&mut self) -> Result<(), FatalError> {
        if self.announced < self.synced && self.fits(0) {
            self.encode(Kind::Marker, 0, &[], &[]);
            self.write_buffer()?;
        }
        Ok(())
    }

    /// Syncs everything, and adds a durable marker in a separate page.
    pub(super) fn settle(&mut self) -> Result<(), FatalError> {
        self.write_buffer()?;
        self.sync()?;
        let after_filler = self.offset as usize + record_bytes(0);
        let filler = vec![0; after_filler.next_multiple_of(PAGE_BYTES) - after_filler];
        if self.fits(filler.len() + record_bytes(0)) {
            self.encode(Kind::Marker, 0, &filler, &[]);
            self.encode(Kind::Marker, 0, &[], &[]);
            self.write_buffer()?;
            self.sync()?;
        } else {
            // The header of the next segment states the same.
            self.roll()?;
        }
        self.settled = true;
        Ok(())
    }
}
