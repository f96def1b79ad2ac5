//! Gathers the facts for [`super::start`] when a key is asked to sign.

use super::start::{self, History, QUIET_EPOCHS_AFTER_COPY, Sight, Sighting, Wait};
use super::streaks::Liveness;
use super::{Witness, ended_epoch};
use crate::ethereum::effects::not_active;
use crate::sign::Refused;
use interlock_client::{CallLimits, KeySelector, KeyState, Refusal, Repeat, get_key};
use interlock_core::{KeyId, Rule};
use interlock_gate::Key;
use interlock_proto::{ethereum_record_from_wire, v1};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// A validator client waits for this read, and gives up after 3 s.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// One slot of mainnet: a client aggregates in the slot of its attestation.
const AGGREGATE_WITHIN: Duration = Duration::from_secs(12);

/// What the leader has last said about the start of a key.
#[derive(Debug, Clone, Copy)]
pub(super) enum Progress {
    Begun,
    /// An attestation was refused for the first look. Its aggregate would look like a copy.
    Looking {
        until: Instant,
    },
    /// Another signer can begin the key, so this is believed only `until` then.
    Waiting {
        history: History,
        until: Instant,
    },
}

impl Witness {
    /// The longest wait that needs no operator.
    pub(crate) fn wait_epochs(&self) -> u64 {
        self.config.wait_epochs.unwrap_or(QUIET_EPOCHS_AFTER_COPY)
    }

    /// Refuses a block or an attestation of a key that must not begin yet.
    pub(crate) async fn check_start(&self, key: &Arc<Key>) -> Result<(), Refused> {
        if self.config.wait_epochs == Some(0) || matches!(self.progress(key.id()), Some(Progress::Begun)) {
            return Ok(());
        }
        self.read_and_decide(key.id(), Some(key)).await
    }

    /// Refuses a message without an approval while its key waits. It could make the validator live, so that the wait
    /// would never end.
    ///
    /// Clients publish the messages of a slot after the slowest answer. So this asks no beacon node, and seldom the
    /// leader.
    pub(crate) async fn check_wait(&self, key: KeyId) -> Result<(), Refused> {
        let decide = |history| start::decide(self.config.wait_epochs, history, &self.sight(key, true));
        match self.progress(key) {
            Some(Progress::Begun) => Ok(()),
            Some(Progress::Looking { until }) if Instant::now() < until => Err(refusal(Wait::FirstLook)),
            None if self.config.wait_epochs.is_none() => Ok(()),
            Some(Progress::Waiting { history, until }) if Instant::now() < until => {
                decide(history).map_err(refusal)
            }
            _ if decide(History::default()).is_ok() => Ok(()),
            _ => self.read_and_decide(key, None).await,
        }
    }

    /// A change of the state of the key outdates the progress.
    fn progress(&self, key: KeyId) -> Option<Progress> {
        let described_at = self.keys.standing.described_at(key);
        self.progress.lock().get(&key).filter(|(at, _)| *at == described_at).map(|(_, progress)| *progress)
    }

    /// With `look_for`, a starting key first gets a look at the beacon nodes.
    async fn read_and_decide(&self, key: KeyId, look_for: Option<&Arc<Key>>) -> Result<(), Refused> {
        let described_at = self.keys.standing.described_at(key);
        let wire = self.read_key(key).await?;
        if !wire.starting || wire.skips_wait {
            self.progress.lock().insert(key, (described_at, Progress::Begun));
            return Ok(());
        }

        let network = &self.keys.shared_signer.network;
        let record = ethereum_record_from_wire(&wire).map_err(|it| Refused::Unavailable(it.to_string()))?;
        let history = History::of(&record, network, self.last_approval.old_cluster_epoch);
        let has_answer = match look_for {
            Some(key) => self.looks.ask(key, wire.version).await.ok_or(Wait::FirstLook),
            None => Ok(true),
        };
        let decide =
            |has_answer| start::decide(self.config.wait_epochs, history, &self.sight(key, has_answer));
        let Err(wait) = has_answer.and_then(decide) else {
            self.progress.lock().remove(&key);
            return Ok(());
        };

        // The refusal of a stopped key must name its state.
        if KeyState::from(&wire) != KeyState::Active {
            return Err(not_active());
        }
        let now = Instant::now();
        let progress = match wait {
            Wait::FirstLook => Progress::Looking { until: now + AGGREGATE_WITHIN },
            _ => Progress::Waiting { history, until: now + Duration::from_millis(network.epoch_ms()) },
        };
        self.progress.lock().insert(key, (described_at, progress));
        Err(refusal(wait))
    }

    async fn read_key(&self, key: KeyId) -> Result<v1::Key, Refused> {
        let limits = CallLimits {
            deadline: Instant::now() + READ_TIMEOUT,
            attempt_timeout: READ_TIMEOUT / 2,
            repeat: Repeat::Always,
        };
        let read = get_key(&self.keys.leader, &KeySelector::Id(key), limits).await;
        read.map(|(_, wire)| wire).map_err(|error| Refused::Unavailable(error.to_string()))
    }

    /// The round of an epoch takes time. With `has_answer`, a look has covered that epoch meanwhile.
    fn sight(&self, key: KeyId, has_answer: bool) -> Sight {
        let ended = self.timed_network.borrow().as_ref().and_then(ended_epoch).unwrap_or(0);
        let quiet = self.streaks.lock().quiet(key);
        Sight {
            has_looked: has_answer || self.has_looked.load(Ordering::Acquire),
            sighting: self.sightings.lock().get(&key).copied(),
            quiet,
            recent_epoch: ended.saturating_sub(has_answer.into()),
        }
    }

    pub(super) fn add_sightings(&self, epoch: u64, node: usize, answer: &Liveness) {
        let sighting = Sighting { epoch, node };
        let mut sightings = self.sightings.lock();
        for (key, _) in answer.iter().filter(|(_, is_live)| **is_live) {
            sightings.entry(*key).and_modify(|known| *known = sighting.max(*known)).or_insert(sighting);
        }
    }
}

fn refusal(wait: Wait) -> Refused {
    Refused::Denied(Refusal { rule: Rule::Witnessed.number(), message: wait.to_string() })
}
