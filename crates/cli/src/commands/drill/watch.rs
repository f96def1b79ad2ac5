//! Reads the audit trail of one guard node. Finds the last approval of a key before its lease moved, and the first one
//! after it. An identity lease has no approvals, so there the report of its agent counts.

use crate::base::error::CliError;
use crate::operator::read_key;
use interlock_client::OperatorClient;
use interlock_core::{Action, Epoch, Holder, LogPosition, Verdict};
use interlock_node::StoredRecord;
use interlock_proto::{millis, v1};
use interlock_report::Source;
use serde::Serialize;
use std::time::{Duration, Instant};

/// Pause between two reads at the end of the trail.
const PAUSE: Duration = Duration::from_millis(50);

/// What the audit trail shows about one failover. `None`: it was not seen. Programs rely on the JSON names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Timing {
    /// From the grant to the first approval of the new holder, by the clock of one guard node.
    pub(crate) first_approval_ms: Option<u64>,
    /// Newest height that was approved before the grant.
    pub(crate) last_height: Option<u64>,
    /// Height of the first approval, or of the first reserved window, after the grant.
    pub(crate) first_height: Option<u64>,
}

/// Reads the audit trail of one node, from an entry before the failover.
pub(crate) struct Watcher<'a> {
    source: Source,
    key: &'a v1::Key,
    from: LogPosition,
    /// The newest approved height before `from`.
    last_height: Option<u64>,
}

impl<'a> Watcher<'a> {
    /// Remembers the newest entry of the trail. The search starts there.
    pub(crate) async fn begin(client: &OperatorClient, key: &'a v1::Key) -> Result<Self, CliError> {
        let reports = client.node_status().await;
        let best = reports.into_iter().filter_map(|report| Some((report.node_id, report.status.ok()?)));
        let newest = best.max_by_key(|(_, status)| (status.role == "leader", status.applied_index));
        let silent = || CliError::answer("no guard node reports the approvals of the key");
        let (node_id, status) = newest.ok_or_else(silent)?;
        let source = Source::Node { client: client.clone(), id: Some(node_id) };

        // `key` is from before the drill, so it lacks what the other signer has signed before the way back.
        let last_height =
            crate::operator::read_key(client, &key.name).await?.approved.map(|approved| approved.height);
        Ok(Self { source, key, from: LogPosition { log_index: status.applied_index, item: 0 }, last_height })
    }

    /// Waits until the new holder has an approval under its lease, but not longer than `patience`.
    pub(crate) async fn first_approval(
        mut self,
        holder: &Holder,
        epoch: Epoch,
        patience: Duration,
    ) -> Result<Timing, String> {
        let deadline = Instant::now() + patience;
        let mut trail = Trail {
            holder,
            epoch,
            granted_at_ms: None,
            granted: false,
            is_lost: false,
            seen: Timing::default(),
        };
        trail.seen.last_height = self.last_height;
        let key = interlock_proto::key_id(&self.key.key_id).map_err(|error| error.to_string())?;
        loop {
            let page = self.source.page(self.from, Some(key)).await.map_err(|error| error.to_string())?;
            page.stored.iter().for_each(|stored| trail.read(stored));
            if trail.is_lost {
                return Err("it lost the lease before its first approval: see `interlock events`".to_owned());
            }
            if trail.seen.first_height.is_some() || (page.end && Instant::now() >= deadline) {
                return Ok(trail.seen);
            }
            self.from = page.next;
            if page.end {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Waits until the agent with this identity lease reports an active validator. Returns the time in ms, or the problem.
pub(crate) async fn until_active(
    client: &OperatorClient,
    name: &str,
    epoch: Epoch,
    patience: Duration,
) -> Result<u64, String> {
    let granted_at = Instant::now();
    loop {
        let key = read_key(client, name).await.map_err(|error| format!("its state is unknown: {error}"))?;
        if !matches!(key.lease, Some(lease) if lease.epoch == epoch.0 && lease.holder.is_some()) {
            return Err("lost it before its validator was active: see the log of its agent".to_owned());
        }

        let problem = match key.placement.and_then(|placement| placement.validator_active) {
            Some(true) => return Ok(millis(granted_at.elapsed())),
            Some(false) => "its validator was not active within --wait: see the log of its agent",
            None => "its agent did not report: it is unreachable",
        };
        if granted_at.elapsed() >= patience {
            return Err(problem.to_owned());
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The records of one failover, in order.
struct Trail<'a> {
    holder: &'a Holder,
    epoch: Epoch,
    granted: bool,
    /// The lease moved on before the first approval.
    is_lost: bool,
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
        let is_next_grant = self.granted && matches!(record.verdict, Verdict::Granted(_));
        self.is_lost |= is_next_grant && self.seen.first_height.is_none();
        if self.is_lost {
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

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::cometbft::{CometbftClaim, CometbftIntent, Position, Step, Timestamp};
    use interlock_core::command::AddKey;
    use interlock_core::{ChainId, ChainIdentity, Claim, ClusterId, Command, Digest, Incarnation, Intent};
    use interlock_core::{KeyId, LogPosition, NodeName, Policy, PublicKey, Reason, SignerId, State};
    use interlock_node::AuditRecord;

    fn holder(signer: &str) -> Holder {
        Holder { signer: SignerId::parse(signer).unwrap(), incarnation: Incarnation([1; 16]) }
    }

    fn grant(to: &str, epoch: u64) -> Action {
        let reason = Reason::parse("operator ops: drill").unwrap();
        Action::Handover {
            expected_epoch: Epoch(epoch - 1),
            to: holder(to),
            reason,
            grounds: None,
            cause: None,
        }
    }

    fn vote(signer: &str, epoch: u64, height: u64) -> Action {
        let intent = Intent::Cometbft(CometbftIntent {
            position: Position { height, round: 0, step: Step::Prevote },
            block: Some(Digest([1; 32])),
            payload: Digest([1; 32]),
            timestamp: Timestamp { seconds: 3, nanos: 0 },
            node: NodeName::parse("node").unwrap(),
        });
        Action::Approve { holder: holder(signer), epoch: Epoch(epoch), intent }
    }

    /// What the trail shows about the grant of this epoch to beta. The real rules decide one action every 10 ms.
    fn seen(epoch: u64, actions: Vec<Action>) -> Timing {
        let cluster = ClusterId([1; 16]);
        let add = AddKey {
            name: "val".parse().unwrap(),
            chain: ChainIdentity::Cometbft(ChainId::parse("chain-1").unwrap()),
            public_key: PublicKey::new(&[7; 32]).unwrap(),
            signers: vec![holder("alpha").signer, holder("beta").signer],
            claim: Claim::Cometbft(CometbftClaim::floor(10)),
            policy: Policy { window_heights: 5, ..Policy::default() },
            removed_version: None,
            old_cluster: None,
        };
        let (mut state, add) = (State::genesis(cluster), add.into_command(cluster));
        let action = Action::RaiseRules { expected_rules: 1, rules: 2 };
        let with_windows = Command { cluster, key: KeyId::of_cluster(cluster), action };
        state.apply(LogPosition { log_index: 1, item: 0 }, &with_windows);
        let added = state.apply(LogPosition { log_index: 1, item: 1 }, &add);
        assert!(matches!(added, Verdict::Changed { .. }), "{added:?}");
        let (holder, epoch) = (&holder("beta"), Epoch(epoch));
        let mut trail = Trail {
            holder,
            epoch,
            granted: false,
            is_lost: false,
            granted_at_ms: None,
            seen: Timing::default(),
        };
        for (log_index, action) in (2..).zip(actions) {
            let (at, command) =
                (LogPosition { log_index, item: 0 }, Command { cluster, key: add.key, action });
            let verdict = state.apply(at, &command);
            let (chain, applied_at_ms) = (state.audit_chain(), Some(log_index * 10));
            let record = AuditRecord { at, command, verdict, chain, applied_at_ms };
            trail.read(&StoredRecord { record, before: None });
        }
        trail.seen
    }

    #[test]
    fn the_newest_approval_before_the_grant_and_the_first_after_it_count() {
        let earlier_lease = [grant("beta", 1), vote("beta", 1, 11)];
        let before = [grant("alpha", 2), vote("alpha", 2, 12), vote("alpha", 2, 13), grant("beta", 3)];
        let refused = [vote("alpha", 2, 14), vote("beta", 3, 5)];
        let after = [vote("beta", 3, 15), vote("beta", 3, 16)];
        let found = seen(3, [&earlier_lease[..], &before[..], &refused[..], &after[..]].concat());
        assert_eq!(
            found,
            Timing { last_height: Some(13), first_height: Some(15), first_approval_ms: Some(30) }
        );
    }

    #[test]
    fn an_approval_of_a_later_holder_does_not_count() {
        assert_eq!(
            seen(1, vec![grant("beta", 1), grant("alpha", 2), vote("alpha", 2, 11)]),
            Timing::default()
        );
    }

    /// Bug: the drill reported the heights that the other signer had signed in between as missed.
    #[test]
    fn an_approval_under_a_later_lease_does_not_count() {
        let away = [grant("beta", 1), grant("alpha", 2), vote("alpha", 2, 11)];
        assert_eq!(
            seen(1, [&away[..], &[grant("beta", 3), vote("beta", 3, 30)]].concat()),
            Timing::default()
        );
    }

    #[test]
    fn a_reserved_window_counts_with_its_first_height() {
        let reserve = |epoch, height| Action::Reserve {
            holder: holder("beta"),
            epoch: Epoch(epoch),
            height,
            up_to_height: height + 3,
        };
        assert_eq!(seen(1, vec![grant("beta", 1), reserve(7, 11), reserve(1, 12)]).first_height, Some(12));
    }
}
