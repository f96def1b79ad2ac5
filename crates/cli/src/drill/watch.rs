//! Reads the audit trail of one guard node. Finds the last approval of a key before its lease moved, and the first one
//! after it.

use crate::error::CliError;
use interlock_client::OperatorClient;
use interlock_core::{Action, Epoch, Holder, Verdict};
use interlock_node::{StoredRecord, stored_record_from_wire};
use interlock_proto::v1;
use std::time::{Duration, Instant};

/// Records asked for at once.
const PAGE_RECORDS: u32 = 1000;
/// Pause between two reads at the end of the trail.
const PAUSE: Duration = Duration::from_millis(50);

/// What the audit trail shows about one failover.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Timing {
    /// Newest height that was approved before the grant; `None`: none was.
    pub(crate) last_height: Option<u64>,
    /// Height of the first approval, or of the first reserved window, after the grant; `None`: none was seen.
    pub(crate) first_height: Option<u64>,
    /// Time from the grant until then, in ms, by the clock of the guard node.
    pub(crate) first_approval_ms: Option<u64>,
}

/// Reads the audit trail of one node, from an entry before the failover.
pub(crate) struct Watcher<'a> {
    client: &'a OperatorClient,
    key_id: Vec<u8>,
    node_id: u64,
    from_log_index: u64,
    last_height: Option<u64>,
}

impl<'a> Watcher<'a> {
    /// Remembers the newest entry of the trail. The search starts there.
    pub(crate) async fn begin(client: &'a OperatorClient, key: &v1::Key) -> Result<Self, CliError> {
        let reports = client.node_status().await;
        let best = reports.into_iter().filter_map(|report| Some((report.node_id, report.status.ok()?)));
        let newest = best.max_by_key(|(_, status)| (status.role == "leader", status.applied_index));
        let (node_id, status) = newest.ok_or_else(|| CliError::Answer {
            problem: "no guard node reports the approvals of the key".to_owned(),
        })?;
        Ok(Self {
            client,
            key_id: key.key_id.clone(),
            node_id,
            from_log_index: status.applied_index,
            last_height: key.approved.map(|approved| approved.height),
        })
    }

    /// Waits until the new holder has an approval under its lease, but not longer than `patience`.
    pub(crate) async fn first_approval(
        self,
        holder: &Holder,
        epoch: Epoch,
        patience: Duration,
    ) -> Result<Timing, String> {
        let deadline = Instant::now() + patience;
        let mut trail = Trail { holder, epoch, granted_at_ms: None, granted: false, seen: Timing::default() };
        trail.seen.last_height = self.last_height;
        let mut request = v1::AuditPageRequest {
            from_log_index: self.from_log_index,
            from_item: 0,
            count: PAGE_RECORDS,
            key_id: Some(self.key_id.clone()),
        };
        loop {
            let page = self.client.audit_page(Some(self.node_id), &request).await;
            let (_, page) = page.map_err(|error| error.to_string())?;
            for record in &page.records {
                trail.read(&stored_record_from_wire(record)?);
            }
            if trail.seen.first_height.is_some() || (page.end && Instant::now() >= deadline) {
                return Ok(trail.seen);
            }
            (request.from_log_index, request.from_item) = (page.next_log_index, page.next_item);
            if page.end {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// The records of one failover, in order.
struct Trail<'a> {
    holder: &'a Holder,
    epoch: Epoch,
    granted: bool,
    granted_at_ms: Option<u64>,
    seen: Timing,
}

impl Trail<'_> {
    fn read(&mut self, stored: &StoredRecord) {
        let record = &stored.record;
        if let Verdict::Granted(grant) = &record.verdict
            && (&grant.holder, grant.epoch) == (self.holder, self.epoch)
        {
            (self.granted, self.granted_at_ms) = (true, record.applied_at_ms);
            return;
        }
        let Some(height) = height_of(&record.command.action, &record.verdict) else { return };
        if !self.granted {
            self.seen.last_height = self.seen.last_height.max(Some(height));
        } else if self.seen.first_height.is_none() && record.command.action.holder() == Some(self.holder) {
            self.seen.first_height = Some(height);
            let ms = record.applied_at_ms.zip(self.granted_at_ms);
            // If the clock was set back meanwhile, the result is 0.
            self.seen.first_approval_ms = ms.map(|(approved, granted)| approved.saturating_sub(granted));
        }
    }
}

/// The height that this record shows as signed, if any: that of an approval, the first of a reserved window, or the
/// last that was signed in a window that was given back.
fn height_of(action: &Action, verdict: &Verdict) -> Option<u64> {
    match (action, verdict) {
        (_, Verdict::Approved(approved)) => Some(approved.position.height()),
        (Action::Reserve { height, .. }, Verdict::Reserved(_)) => Some(*height),
        (Action::Release { give_back: Some(given), .. }, Verdict::Released { .. }) => Some(given.height()),
        _ => None,
    }
}
