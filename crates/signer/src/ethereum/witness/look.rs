//! Asks the beacon nodes about starting keys while their requests wait.
//!
//! The round of each epoch can be six minutes old, and lacks the keys that were loaded since. Requests that arrive
//! together share one look, so a slot with a thousand starting keys costs a few requests.

use super::beacon::{Beacon, PublicKeys};
use super::{Witness, ended_epoch};
use futures::future::join_all;
use interlock_client::unix_seconds;
use interlock_core::{KeyId, PublicKey};
use interlock_gate::Key;
use interlock_host::Mutex;
use interlock_messages::ethereum::{EthereumEpoch, Network};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

/// A validator client gives up after 3 s.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(2_500);
/// A look waits this long for each node, because only the slowest one may have seen a copy.
const LOOK_TIMEOUT: Duration = Duration::from_secs(10);
/// The next request of a key can come an epoch after a late answer. Until then, the look is repeated after this pause.
const REPEAT_AFTER: Duration = Duration::from_secs(10);
/// More than two epochs of mainnet.
const LATE_ANSWER_LASTS: Duration = Duration::from_mins(15);
/// The wait for the time of slot 0, and for a node that hangs while another one answers. A request can wait for two
/// looks.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// One error must not hide a copy, and a node that is down must not cost a duty.
const ATTEMPTS: usize = 3;
const AFTER_ERROR: Duration = Duration::from_millis(200);
const QUESTIONS_MAX: usize = 5_000;

#[derive(Debug)]
pub(super) struct Question {
    key: Arc<Key>,
    version: u64,
    answer: oneshot::Sender<bool>,
}

/// A result that came too late for its request.
#[derive(Debug)]
struct LateAnswer {
    public_key: PublicKey,
    /// Of the key's record. After a change by an operator, the answer counts no more.
    version: u64,
    has_answer: bool,
    until: Instant,
}

#[derive(Debug)]
pub(super) struct Looks {
    questions: mpsc::Sender<Question>,
    /// For the next request of each key.
    late_answers: Mutex<BTreeMap<KeyId, LateAnswer>>,
    /// The numbers of the nodes that have missed a look, and have answered no look and no round since.
    hung: Mutex<BTreeSet<usize>>,
}

impl Looks {
    pub(super) fn new() -> (Self, mpsc::Receiver<Question>) {
        let (sender, receiver) = mpsc::channel(QUESTIONS_MAX);
        (Self { questions: sender, late_answers: Mutex::default(), hung: Mutex::default() }, receiver)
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

    /// The next look waits for this node again.
    pub(super) fn record_answer(&self, number: usize) {
        self.hung.lock().remove(&number);
    }

    fn take_late_answer(&self, key: KeyId, version: u64) -> Option<bool> {
        let late = self.late_answers.lock().remove(&key)?;
        (late.version == version).then_some(late.has_answer)
    }

    /// The keys whose sightings must stay up to date. An answer for which that has ended is forgotten.
    fn late_keys(&self, now: Instant) -> PublicKeys {
        let mut answers = self.late_answers.lock();
        answers.retain(|_, late| now < late.until);
        answers.iter().map(|(key, late)| (*key, late.public_key.clone())).collect()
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
    while timeout(REPEAT_AFTER, questions.recv_many(&mut batch, QUESTIONS_MAX)).await != Ok(0) {
        let mut keys = witness.looks.late_keys(Instant::now());
        keys.extend(batch.iter().map(|it| (it.key.id(), it.key.public_key().to_core())));
        if keys.is_empty() {
            continue;
        }

        let network = timeout(SHORT_TIMEOUT, timed_network.wait_for(Option::is_some));
        let network = network.await.ok().and_then(|it| it.ok()?.clone());
        let mut has_answer = false;
        if let Some(network) = network {
            has_answer = look_at_all(&witness, &network, &mut nodes, &keys).await;
        }
        if !has_answer && !batch.is_empty() {
            tracing::warn!("witness: no sound beacon node has answered about {} starting keys", batch.len());
        }

        for Question { key, version, answer } in batch.drain(..) {
            if answer.send(has_answer).is_err() {
                let (public_key, until) = (key.public_key().to_core(), Instant::now() + LATE_ANSWER_LASTS);
                let late = LateAnswer { public_key, version, has_answer, until };
                witness.looks.late_answers.lock().insert(key.id(), late);
            }
        }
    }
}

/// Returns whether a sound node has answered.
async fn look_at_all(witness: &Witness, network: &Network, nodes: &mut [Beacon], keys: &PublicKeys) -> bool {
    let any_answer = &watch::Sender::new(false);
    let mut looks = Vec::new();
    for (node, number) in nodes.iter_mut().zip(1..) {
        let has_hung = witness.looks.hung.lock().contains(&number);
        looks.push(async move {
            // Otherwise, each key that starts would lose a duty while one node hangs.
            let is_replaced = async {
                sleep(SHORT_TIMEOUT).await;
                any_answer.subscribe().wait_for(|it| *it).await.is_ok()
            };
            let looked = tokio::select! {
                looked = timeout(LOOK_TIMEOUT, look(witness, network, node, number, keys)) => looked,
                true = is_replaced, if has_hung => return,
            };

            if let Ok(has_answer) = looked {
                witness.looks.record_answer(number);
                any_answer.send_modify(|any| *any |= has_answer);
            } else if witness.looks.hung.lock().insert(number) {
                tracing::warn!("witness: {} is too slow, so keys begin without its answer", node.client);
            }
        });
    }
    join_all(looks).await;
    *any_answer.borrow()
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

    let mut has_answer = false;
    for attempt in 1..=ATTEMPTS {
        if attempt > 1 {
            sleep(AFTER_ERROR).await;
        }
        if node.read_validators(network, ended, keys).await.is_err() {
            continue;
        }

        let node = &*node;
        let read = async |epoch| {
            let answer = node.unchecked_liveness(epoch, keys).await;
            answer.map(|answer| witness.add_sightings(epoch, number, &answer)).is_ok()
        };
        let (has_previous, has_present) = tokio::join!(read(present.saturating_sub(1)), read(present));
        // A node can refuse the present epoch until it has its first block.
        has_answer |= has_previous && node.is_sound;
        if has_previous && has_present {
            break;
        }
    }
    has_answer
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bugs: a look for the frozen key let it begin after the unfreeze, beside a copy that had started since. So did a
    /// look of an earlier epoch.
    #[test]
    fn a_late_answer_serves_one_request_while_its_key_is_unchanged_and_still_looked_for() {
        let (looks, key) = (Looks::new().0, KeyId([1; 32]));
        let (now, until) = (Instant::now(), Instant::now() + LATE_ANSWER_LASTS);
        for (version, at, expected) in [(2, now, Some(true)), (3, now, None), (2, until, None)] {
            let public_key = PublicKey::new(&[1; 48]).unwrap();
            looks
                .late_answers
                .lock()
                .insert(key, LateAnswer { public_key, version: 2, has_answer: true, until });
            assert_eq!(looks.late_keys(at).contains_key(&key), at < until);
            assert_eq!(looks.take_late_answer(key, version), expected);
            assert_eq!(looks.take_late_answer(key, 2), None);
        }
    }
}
