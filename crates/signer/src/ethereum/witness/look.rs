//! Asks the beacon nodes about starting keys while their requests wait.
//!
//! The round of each epoch can be six minutes old, and lacks the keys that were loaded since. Requests that arrive
//! together share one look, so a slot with a thousand starting keys costs a few requests.

use super::beacon::{Beacon, PublicKeys};
use super::{Witness, ended_epoch};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use interlock_client::unix_seconds;
use interlock_core::KeyId;
use interlock_gate::Key;
use interlock_host::Mutex;
use interlock_messages::ethereum::{EthereumEpoch, Network};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

/// A validator client gives up after 3 s.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(2_500);
/// A look waits this long for each node, because only the slowest one may have seen a copy.
const LOOK_TIMEOUT: Duration = Duration::from_secs(10);
/// A node that has missed a look is no longer awaited for this time, if another one answers. Otherwise, each key that
/// starts would lose a duty.
const HUNG_FOR: Duration = Duration::from_mins(10);
/// The wait for such a node, and for the time of slot 0. A request can wait for two looks.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
const QUESTIONS_MAX: usize = 5_000;

#[derive(Debug)]
pub(super) struct Question {
    key: Arc<Key>,
    version: u64,
    answer: oneshot::Sender<bool>,
}

#[derive(Debug)]
pub(super) struct Looks {
    questions: mpsc::Sender<Question>,
    /// The results that came too late for their request, each with the version of the key's record. The next request
    /// gets one only if no operator has changed the key since.
    late_answers: Mutex<BTreeMap<KeyId, (u64, bool)>>,
}

impl Looks {
    pub(super) fn new() -> (Self, mpsc::Receiver<Question>) {
        let (sender, receiver) = mpsc::channel(QUESTIONS_MAX);
        (Self { questions: sender, late_answers: Mutex::default() }, receiver)
    }

    /// Adds what the nodes show now to the sightings. Returns whether a sound node has answered.
    /// `None`: the look goes on.
    pub(super) async fn ask(&self, key: &Arc<Key>, version: u64) -> Option<bool> {
        let (answer, answered) = oneshot::channel();
        let question = Question { key: Arc::clone(key), version, answer };
        let ask = async { self.questions.send(question).await.is_ok() && answered.await == Ok(true) };
        let has_answer = timeout(ANSWER_TIMEOUT, ask).await.ok();
        has_answer.or(self.take_late_answer(key.id(), version))
    }

    fn take_late_answer(&self, key: KeyId, version: u64) -> Option<bool> {
        let (asked_version, has_answer) = self.late_answers.lock().remove(&key)?;
        (asked_version == version).then_some(has_answer)
    }
}

/// `timed_network` has a value as soon as the time of slot 0 is known.
pub(super) async fn run(
    witness: Arc<Witness>,
    mut nodes: Vec<Beacon>,
    mut questions: mpsc::Receiver<Question>,
    mut timed_network: watch::Receiver<Option<Network>>,
) {
    let mut batch = Vec::new();
    let mut hung_until = BTreeMap::new();
    while questions.recv_many(&mut batch, QUESTIONS_MAX).await > 0 {
        let keys = batch.iter().map(|it| (it.key.id(), it.key.public_key().to_core())).collect();
        let network = timeout(SHORT_TIMEOUT, timed_network.wait_for(Option::is_some));
        let network = network.await.ok().and_then(|it| it.ok()?.clone());

        let mut has_answer = false;
        if let Some(network) = network {
            has_answer = look_at_all(&witness, &network, &mut nodes, &keys, &mut hung_until).await;
        }
        for question in batch.drain(..) {
            if question.answer.send(has_answer).is_err() {
                witness.looks.late_answers.lock().insert(question.key.id(), (question.version, has_answer));
            }
        }
    }
}

/// Returns whether a sound node has answered. `hung_until` has nodes by their number.
async fn look_at_all(
    witness: &Witness,
    network: &Network,
    nodes: &mut [Beacon],
    keys: &PublicKeys,
    hung_until: &mut BTreeMap<usize, Instant>,
) -> bool {
    let began = Instant::now();
    hung_until.retain(|_, until| began < *until);
    let mut open: BTreeSet<usize> = (1..=nodes.len()).collect();
    let look_at = |(node, number)| look(witness, network, node, number, keys).map(move |it| (number, it));
    let mut looks: FuturesUnordered<_> = nodes.iter_mut().zip(1..).map(look_at).collect();

    let mut has_answer = false;
    loop {
        let are_hung = open.iter().all(|number| hung_until.contains_key(number));
        let limit = if has_answer && are_hung { SHORT_TIMEOUT } else { LOOK_TIMEOUT };
        let Ok(Some((number, is_answer))) = timeout_at(began + limit, looks.next()).await else { break };
        open.remove(&number);
        hung_until.remove(&number);
        has_answer |= is_answer;
    }

    for number in open {
        hung_until.entry(number).or_insert(began + HUNG_FOR);
    }
    has_answer
}

/// Returns whether the node is sound, and has answered about the previous epoch. The round of each epoch logs errors.
async fn look(
    witness: &Witness,
    network: &Network,
    node: &mut Beacon,
    number: usize,
    keys: &PublicKeys,
) -> bool {
    let now = u64::try_from(unix_seconds(SystemTime::now())).unwrap_or(0);
    let Some((ended, EthereumEpoch(present))) = ended_epoch(network).zip(network.epoch_at(now)) else {
        return false;
    };
    if node.read_validators(network, ended, keys).await.is_err() {
        return false;
    }

    let node = &*node;
    let read = async |epoch| {
        let answer = node.unchecked_liveness(epoch, keys).await;
        answer.map(|answer| witness.add_sightings(epoch, number, &answer)).is_ok()
    };
    // A node can refuse the present epoch until it has its first block.
    let (has_previous, _) = tokio::join!(read(present.saturating_sub(1)), read(present));
    has_previous && node.is_sound
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bug: a look for the frozen key let it begin after the unfreeze, beside a copy that had started since.
    #[test]
    fn a_late_answer_serves_one_request_and_none_after_a_change_of_the_key() {
        let (looks, key) = (Looks::new().0, KeyId([1; 32]));
        for (version, expected) in [(2, Some(true)), (3, None)] {
            looks.late_answers.lock().insert(key, (2, true));
            assert_eq!(looks.take_late_answer(key, version), expected);
            assert_eq!(looks.take_late_answer(key, 2), None);
        }
    }
}
