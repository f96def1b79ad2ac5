//! The thread of one key that is in a key store.
//!
//! A store may be slow, hang or return wrong signatures. So only its own thread waits for it, and no caller waits
//! longer than twice the timeout. Within the timeout, a request whose failure may pass is repeated with the same bytes.
//! A signature is returned only if the public key verifies it. If the store fails, the key is not healthy, and a
//! standby takes over. The key is healthy again when the store signs in time again.

use super::KeyStore;
use super::repeat::repeated;
use interlock_gate::{Authorized, OutsideKey, SchemeKey, Signatures, StoreError, TRIAL};
use interlock_host::Mutex;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::{oneshot, watch};

/// How long a start waits for a store.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a failed store is tried again.
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// How often a store without requests is tried. A standby must notice that it could not take over.
pub(super) const CHECK_EVERY: Duration = Duration::from_secs(30);
/// A request waits this many timeouts. After the first one, a standby takes over, but there may be none.
pub(super) const TIMEOUTS_WAITED: u32 = 2;
/// For this long, the time of a signature needs no trial. A trial would delay the votes of a slow store.
const TIMED_FOR: Duration = Duration::from_secs(15);
/// Most requests that wait for one key.
const WAITING_MAX: usize = 64;

/// The public key that a store is expected to have.
#[derive(Debug, Clone, Copy)]
pub struct Known {
    pub public_key: SchemeKey,
    /// A start waits for the store until this time.
    pub until: Instant,
}

/// The newest signature of a store.
#[derive(Debug, Clone, Copy)]
struct Timed {
    at: Instant,
    /// Without the wait behind other requests.
    took: Duration,
    is_trial: bool,
}

/// Sends requests to the thread of a key store.
#[derive(Debug)]
pub(super) struct Worker {
    requests: SyncSender<Request>,
    works: Arc<watch::Sender<bool>>,
    timed: Arc<Mutex<Option<Timed>>>,
    timeout: Duration,
}

#[derive(Debug)]
struct Request {
    /// They are signed together.
    messages: Vec<Vec<u8>>,
    /// The end of the timeout.
    until: Instant,
    answer: oneshot::Sender<Result<Vec<Vec<u8>>, StoreError>>,
}

/// The state of the thread that uses the key store.
struct StoreThread {
    store: Box<dyn KeyStore>,
    public_key: SchemeKey,
    works: Arc<watch::Sender<bool>>,
    timed: Arc<Mutex<Option<Timed>>>,
    timeout: Duration,
    /// Set if an operator must correct something. Then the store is not used again. For example, a token locks itself
    /// after a few wrong PINs.
    refused: Option<String>,
}

impl Worker {
    /// Starts the thread and tries the store. Blocks. If the public key is known, an unreachable store is tried again
    /// for as long as the worker lives.
    pub(super) fn start(
        mut store: Box<dyn KeyStore>,
        timeout: Duration,
        known: Option<Known>,
    ) -> Result<(Self, SchemeKey), StoreError> {
        let works = Arc::new(watch::channel(true).0);
        let (requests, received) = mpsc::sync_channel(WAITING_MAX);
        let (opened, opening) = mpsc::sync_channel(1);
        let of_thread = Arc::clone(&works);
        let timed = Arc::default();
        let timed_by_thread = Arc::clone(&timed);
        let serve = move || {
            // If the public key is known, the store is tried again later. So it takes no time from other stores.
            let until = if known.is_some() { Instant::now() } else { Instant::now() + timeout };
            let found = repeated(until, || store.public_key()).and_then(|public_key| {
                repeated(until, || sign(&mut *store, &public_key, &[TRIAL.to_vec()]))?;
                Ok(public_key)
            });
            // If there is a known public key, it counts, whatever key the store has now. Otherwise the thread ends if
            // `start` has stopped waiting.
            let is_waited_for = opened.send(found.clone()).is_ok();
            let found = found.ok().filter(|_| is_waited_for);
            if let Some(public_key) = known.map(|known| known.public_key).or(found) {
                StoreThread {
                    store,
                    public_key,
                    works: of_thread,
                    timed: timed_by_thread,
                    timeout,
                    refused: None,
                }
                .run(&received, Instant::now());
            }
        };
        let no_thread =
            |error| StoreError::Unavailable(format!("the operating system gives no thread: {error}"));
        thread::Builder::new().name("key-store".to_owned()).spawn(serve).map_err(no_thread)?;
        let wait = known.map_or(OPEN_TIMEOUT, |known| known.until.saturating_duration_since(Instant::now()));
        let opened = opening.recv_timeout(wait).unwrap_or_else(|_| {
            Err(StoreError::Unavailable(format!("no answer within {} ms", wait.as_millis())))
        });
        let public_key = match (opened, known) {
            (Err(StoreError::Unavailable(problem)), Some(known)) => {
                publish(&works, Err(&problem));
                known.public_key
            }
            (opened, _) => opened?,
        };
        Ok((Self { requests, works, timed, timeout }, public_key))
    }

    /// Whether the store signs, as far as this process knows.
    pub(super) fn works(&self) -> watch::Receiver<bool> {
        self.works.subscribe()
    }

    /// How long the store takes for one signature now. `None`: it fails.
    pub(super) async fn signature_time(&self) -> Option<Duration> {
        let is_current =
            self.timed.lock().is_some_and(|timed| !timed.is_trial && timed.at.elapsed() < TIMED_FOR);
        if !is_current {
            self.sign_messages(vec![TRIAL.to_vec()]).await.ok()?;
        }
        self.timed.lock().map(|timed| timed.took)
    }

    /// Signs messages that belong together.
    async fn sign_messages(&self, messages: Vec<Vec<u8>>) -> Signatures {
        let (answer, answered) = oneshot::channel();
        let until = Instant::now() + self.timeout;
        if self.requests.try_send(Request { messages, until, answer }).is_err() {
            return Err(StoreError::Unavailable("no answer".to_owned()));
        }
        wait_for_store(&self.works, self.timeout, answered).await?.unwrap_or_else(|_| {
            publish(&self.works, Err("its thread stopped"));
            Err(StoreError::Refused("its thread stopped".to_owned()))
        })
    }
}

impl OutsideKey for Worker {
    fn sign(&self, messages: Authorized) -> Pin<Box<dyn Future<Output = Signatures> + Send + '_>> {
        Box::pin(self.sign_messages(messages.into_messages()))
    }
}

impl StoreThread {
    /// `used_at`: when the store was last used.
    fn run(mut self, requests: &Receiver<Request>, mut used_at: Instant) {
        loop {
            match requests.recv_timeout(RETRY_EVERY) {
                // Only try the store if it was not used for a while, or if it failed. A caller also reports a failure
                // when it stops waiting.
                Err(RecvTimeoutError::Timeout) if *self.works.borrow() && used_at.elapsed() < CHECK_EVERY => {
                    continue;
                }
                // The caller already got an error. If the request is repeated, the signer asks the guard cluster again.
                Ok(request) if request.answer.is_closed() => {}
                Ok(Request { messages, until, answer }) => {
                    // The caller may have stopped waiting, too.
                    let _gave_up = answer.send(self.sign(&messages, until));
                }
                Err(RecvTimeoutError::Timeout) => {
                    // A store that already failed is tried again in a second.
                    let works = *self.works.borrow();
                    let now = Instant::now();
                    let _logged = self.sign(&[TRIAL.to_vec()], if works { now + self.timeout } else { now });
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
            used_at = Instant::now();
        }
    }

    fn sign(&mut self, messages: &[Vec<u8>], until: Instant) -> Result<Vec<Vec<u8>>, StoreError> {
        if let Some(reason) = &self.refused {
            return Err(StoreError::Refused(reason.clone()));
        }
        let length = messages.iter().map(Vec::len).max().unwrap_or(0);
        let most = self.store.message_max_bytes();
        if length > most {
            return Err(StoreError::TooLong { length, most });
        }
        let since = Instant::now();
        let signed = repeated(until, || sign(&mut *self.store, &self.public_key, messages));
        let took = since.elapsed();
        let each = took / messages.len().max(1) as u32;
        *self.timed.lock() = Some(Timed { at: since, took: each, is_trial: messages == [TRIAL] });
        match &signed {
            Ok(_) if took < self.timeout => publish(&self.works, Ok(())),
            Ok(_) => publish(&self.works, Err(&format!("one signature took {} ms", took.as_millis()))),
            Err(error) => {
                publish(&self.works, Err(&error.to_string()));
                if let StoreError::Refused(reason) = error {
                    self.refused = Some(reason.clone());
                }
            }
        }
        signed
    }
}

/// Signs each message, and verifies each signature.
fn sign(
    store: &mut dyn KeyStore,
    public_key: &SchemeKey,
    messages: &[Vec<u8>],
) -> Result<Vec<Vec<u8>>, StoreError> {
    let checked = |message: &Vec<u8>| match store.sign(message)? {
        signature if public_key.verify(message, &signature) => Ok(signature),
        _ => Err(StoreError::Refused("it signed with another key than at the start".to_owned())),
    };
    messages.iter().map(checked).collect()
}

/// Waits for a signature. After `timeout`, the key is not healthy, but a late signature still counts.
pub(super) async fn wait_for_store<T>(
    works: &watch::Sender<bool>,
    timeout: Duration,
    signing: impl Future<Output = T>,
) -> Result<T, StoreError> {
    let problem = |waited: Duration| format!("no signature within {} ms", waited.as_millis());
    let mut signing = pin!(signing);
    if let Ok(signed) = tokio::time::timeout(timeout, &mut signing).await {
        return Ok(signed);
    }

    publish(works, Err(&problem(timeout)));
    let late = tokio::time::timeout(timeout * (TIMEOUTS_WAITED - 1), signing).await;
    late.map_err(|_| StoreError::Unavailable(problem(timeout * TIMEOUTS_WAITED)))
}

/// Sets whether the key store signs, and logs each change.
pub(super) fn publish(works: &watch::Sender<bool>, found: Result<(), &str>) {
    let changed = works.send_if_modified(|works| std::mem::replace(works, found.is_ok()) != found.is_ok());
    match found {
        Ok(()) if changed => tracing::info!("the key store signs again"),
        Err(problem) if changed => tracing::error!("the key store cannot sign: {problem}"),
        _ => {}
    }
}

#[cfg(test)]
#[path = "worker_tests.rs"]
mod tests;
