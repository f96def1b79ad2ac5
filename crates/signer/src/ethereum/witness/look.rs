//! Asks the beacon nodes about starting keys while their requests wait.
//!
//! The round of each epoch can be six minutes old, and lacks the keys that were loaded since. Requests that arrive
//! together share one look, so a slot with a thousand starting keys costs a few requests.

use super::beacon::{Beacon, PublicKeys};
use super::{Witness, ended_epoch};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use interlock_client::unix_seconds;
use interlock_core::KeyId;
use interlock_gate::Key;
use interlock_host::Mutex;
use interlock_messages::ethereum::{EthereumEpoch, Network};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

/// A request can wait for two looks, and a validator client gives up after 3 s.
const LOOK_TIMEOUT: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_millis(2_500);
/// While no node has answered, a look goes on for this long.
const SLOW_LOOK_TIMEOUT: Duration = Duration::from_secs(10);
const QUESTIONS_MAX: usize = 5_000;

#[derive(Debug)]
pub(super) struct Question {
    key: Arc<Key>,
    answer: oneshot::Sender<bool>,
}

#[derive(Debug)]
pub(super) struct Looks {
    questions: mpsc::Sender<Question>,
    /// The results that came too late for their request. The next request of the key gets them.
    late_answers: Mutex<BTreeMap<KeyId, bool>>,
}

impl Looks {
    pub(super) fn new() -> (Self, mpsc::Receiver<Question>) {
        let (sender, receiver) = mpsc::channel(QUESTIONS_MAX);
        (Self { questions: sender, late_answers: Mutex::default() }, receiver)
    }

    /// Adds what the nodes show now to the sightings. Returns whether a sound node has answered.
    /// `None`: the look goes on.
    pub(super) async fn ask(&self, key: &Arc<Key>) -> Option<bool> {
        let (answer, answered) = oneshot::channel();
        let question = Question { key: Arc::clone(key), answer };
        let ask = async { self.questions.send(question).await.is_ok() && answered.await == Ok(true) };
        let has_answer = timeout(ANSWER_TIMEOUT, ask).await.ok();
        has_answer.or(self.late_answers.lock().remove(&key.id()))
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
    while questions.recv_many(&mut batch, QUESTIONS_MAX).await > 0 {
        let keys = batch.iter().map(|it| (it.key.id(), it.key.public_key().to_core())).collect();
        let network = timeout(LOOK_TIMEOUT, timed_network.wait_for(Option::is_some));
        let network = network.await.ok().and_then(|it| it.ok()?.clone());

        let mut has_answer = false;
        if let Some(network) = network {
            let looks = nodes.iter_mut().zip(1..);
            let mut looks: FuturesUnordered<_> =
                looks.map(|(node, number)| look(&witness, &network, node, number, &keys)).collect();
            let began = Instant::now();
            let deadline = |has_answer| began + if has_answer { LOOK_TIMEOUT } else { SLOW_LOOK_TIMEOUT };
            while let Ok(Some(is_answer)) = timeout_at(deadline(has_answer), looks.next()).await {
                has_answer |= is_answer;
            }
        }
        for question in batch.drain(..) {
            if question.answer.send(has_answer).is_err() {
                witness.looks.late_answers.lock().insert(question.key.id(), has_answer);
            }
        }
    }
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
