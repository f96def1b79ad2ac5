//! When a key store counts as healthy, and when it is asked again.

use super::*;
use crate::tests::SignBytes as _;
use ed25519_dalek::SigningKey;
use interlock_gate::SecretKey;
use std::collections::VecDeque;
use std::sync::Mutex;

const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(5);

/// What the device does with one request.
enum Step {
    Signs,
    SignsLate,
    Lies,
    Fails(StoreError),
    /// Signs when the sender is dropped.
    Waits(Receiver<()>),
    Panics,
}

/// It signs when no step is left.
#[derive(Clone, Default)]
struct Device {
    steps: Arc<Mutex<VecDeque<Step>>>,
    asked: Arc<Mutex<Vec<Vec<u8>>>>,
}

fn secret(seed: u8) -> SecretKey {
    SecretKey::Ed25519(SigningKey::from_bytes(&[seed; 32]))
}

impl KeyStore for Device {
    fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
        Ok(secret(1).public_key())
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        self.asked.lock().unwrap().push(message.to_vec());
        let step = self.steps.lock().unwrap().pop_front();
        match step.unwrap_or(Step::Signs) {
            Step::Signs => {}
            Step::SignsLate => thread::sleep(2 * SHORT),
            Step::Lies => return Ok(secret(2).sign(message)),
            Step::Fails(error) => return Err(error),
            Step::Waits(until) => drop(until.recv()),
            Step::Panics => panic!("a defect of its library"),
        }
        Ok(secret(1).sign(message))
    }

    fn message_max_bytes(&self) -> usize {
        40
    }
}

impl Device {
    fn with(steps: impl IntoIterator<Item = Step>) -> Self {
        Self { steps: Arc::new(Mutex::new(steps.into_iter().collect())), ..Self::default() }
    }

    fn thread(&self, timeout: Duration, works: bool) -> StoreThread {
        let (store, works) = (Box::new(self.clone()), Arc::new(watch::channel(works).0));
        StoreThread {
            store,
            public_key: secret(1).public_key(),
            works,
            timed: Arc::default(),
            timeout,
            refused: None,
        }
    }

    /// `known`: the expected key, and how long the start waits.
    fn start(&self, known: Option<(u8, Duration)>) -> Result<(Worker, SchemeKey), StoreError> {
        let known = known.map(|(seed, wait)| Known {
            public_key: secret(seed).public_key(),
            until: Instant::now() + wait,
        });
        Worker::start(Box::new(self.clone()), LONG, known)
    }

    fn asked(&self) -> Vec<Vec<u8>> {
        self.asked.lock().unwrap().clone()
    }
}

fn away() -> Step {
    Step::Fails(StoreError::Unavailable("away".to_owned()))
}

fn busy() -> Step {
    Step::Fails(StoreError::Interrupted("busy".to_owned()))
}

fn wrong_pin() -> Step {
    Step::Fails(StoreError::Refused("wrong PIN".to_owned()))
}

fn two() -> [Vec<u8>; 2] {
    [b"vote".to_vec(), b"extension".to_vec()]
}

/// Otherwise, the lease would stay with a signer whose votes are all too late.
#[test]
fn a_store_that_signs_too_late_is_not_healthy() {
    for was_healthy in [false, true] {
        let mut thread = Device::with([Step::SignsLate]).thread(SHORT, was_healthy);
        thread.sign(&two(), Instant::now() + LONG).unwrap();
        assert!(!*thread.works.borrow(), "was healthy: {was_healthy}");
    }
}

#[test]
fn only_a_wrong_signature_or_a_refusal_ends_the_use_of_a_store() {
    let signatures = two().map(|message| secret(1).sign(&message)).to_vec();
    for (steps, signs, signs_later) in [
        (vec![busy(), Step::Signs, busy()], true, true),
        (vec![away()], false, true),
        (vec![Step::Signs, away()], false, true),
        (vec![wrong_pin()], false, false),
        (vec![Step::Lies], false, false),
        (vec![Step::Signs, Step::Lies], false, false),
    ] {
        let (count, device) = (steps.len(), Device::with(steps));
        let mut thread = device.thread(LONG, !signs);
        for expected in [signs, signs_later, signs_later] {
            let signed = thread.sign(&two(), Instant::now() + LONG);
            assert_eq!(signed.as_ref().ok(), expected.then_some(&signatures), "{signed:?}");
            assert_eq!(*thread.works.borrow(), expected, "{signed:?}");
        }
        assert_eq!(device.asked().len() == count, !signs_later);
    }
    let late = Device::with([busy()]).thread(LONG, true).sign(&two(), Instant::now());
    assert_eq!(late, Err(StoreError::Unavailable("busy".to_owned())), "no time for a repeat");
}

#[test]
fn a_message_that_is_too_long_does_not_reach_the_store_or_change_its_health() {
    for was_healthy in [true, false] {
        let device = Device::default();
        let mut thread = device.thread(LONG, was_healthy);
        for lengths in [[41, 1], [1, 41]] {
            let refused = thread.sign(&lengths.map(|length| vec![0; length]), Instant::now() + LONG);
            assert_eq!(refused, Err(StoreError::TooLong { length: 41, most: 40 }));
        }
        assert_eq!((*thread.works.borrow(), device.asked().len()), (was_healthy, 0));
        thread.sign(&[vec![0; 40], vec![1; 40]], Instant::now() + LONG).unwrap();
    }
}

#[test]
fn a_request_whose_caller_has_given_up_is_not_signed() {
    let (device, (requests, received)) = (Device::default(), mpsc::sync_channel(2));
    let [abandoned, mut awaited] = two().map(|message| {
        let (answer, answered) = oneshot::channel();
        requests.send(Request { messages: vec![message], until: Instant::now() + LONG, answer }).unwrap();
        answered
    });
    drop((abandoned, requests));
    device.thread(LONG, true).run(&received, Instant::now());
    assert_eq!(device.asked(), [b"extension"]);
    assert_eq!(awaited.try_recv().unwrap(), Ok(vec![secret(1).sign(b"extension")]));
}

#[tokio::test]
async fn a_caller_that_gets_no_answer_makes_the_key_not_healthy() {
    let (release, until) = mpsc::channel();
    let (mut worker, _) = Device::with([Step::Signs, Step::Waits(until)]).start(None).unwrap();
    worker.timeout = SHORT;
    for _ in 0..WAITING_MAX + 3 {
        let signed = worker.sign_messages(two().into()).await;
        assert!(matches!(signed, Err(StoreError::Unavailable(_))), "{signed:?}");
        assert!(!*worker.works().borrow());
    }
    drop(release);

    let (worker, _) = Device::with([Step::Signs, Step::Panics]).start(None).unwrap();
    assert!(matches!(worker.sign_messages(two().into()).await, Err(StoreError::Refused(_))));
    assert!(!*worker.works().borrow());
}

#[test]
fn a_start_goes_on_without_a_store_only_if_its_key_is_known_and_the_failure_may_pass() {
    let (worker, _) = Device::with([busy(), busy()]).start(None).unwrap();
    assert!(*worker.works().borrow());
    assert!(matches!(Device::with([away()]).start(None), Err(StoreError::Unavailable(_))));
    for step in [wrong_pin(), Step::Lies] {
        assert!(matches!(Device::with([step]).start(Some((1, LONG))), Err(StoreError::Refused(_))));
    }
    // With a known key, one store must not use up the time of the others.
    for first in [away(), busy()] {
        let (worker, found) = Device::with([first]).start(Some((2, LONG))).unwrap();
        assert_eq!((found, *worker.works().borrow()), (secret(2).public_key(), false));
    }
    let (_release, until) = mpsc::channel();
    let (worker, found) = Device::with([Step::Waits(until)]).start(Some((2, SHORT))).unwrap();
    assert_eq!((found, *worker.works().borrow()), (secret(2).public_key(), false));
}

#[tokio::test]
async fn a_store_that_answers_after_the_start_signs_only_with_the_known_key() {
    for (known, signs) in [(1, true), (2, false)] {
        let (release, until) = mpsc::channel();
        let (worker, _) = Device::with([Step::Waits(until)]).start(Some((known, SHORT))).unwrap();
        drop(release);
        let signed = worker.sign_messages(two().into()).await;
        assert_eq!((signed.is_ok(), *worker.works().borrow()), (signs, signs), "{signed:?}");
    }
    // Its caller compares the keys, so it must learn which one the store has.
    let (worker, found) = Device::default().start(Some((2, LONG))).unwrap();
    assert_eq!(found, secret(1).public_key());
    assert!(matches!(worker.sign_messages(two().into()).await, Err(StoreError::Refused(_))));
}

#[tokio::test]
async fn a_store_that_failed_is_tried_until_it_signs() {
    let device = Device::with([Step::Signs, away(), away()]);
    let (worker, _) = device.start(None).unwrap();
    worker.sign_messages(two().into()).await.unwrap_err();
    let mut works = worker.works();
    tokio::time::timeout(CHECK_EVERY - RETRY_EVERY, works.wait_for(|works| *works)).await.unwrap().unwrap();
    assert_eq!(device.asked(), [TRIAL, b"vote", TRIAL, TRIAL]);
}

/// Otherwise, a standby would not notice that it could not take over.
#[test]
fn an_idle_store_is_tried_once_when_its_time_has_come() {
    let (device, (requests, received)) = (Device::with([busy()]), mpsc::sync_channel(1));
    let idle = device.thread(LONG, true);
    let works = Arc::clone(&idle.works);
    let changes = works.subscribe();
    // The thread wakes once before the trial is due.
    let (begun, due_in) = (Instant::now(), RETRY_EVERY.mul_f64(1.9));
    let used_at = (begun + due_in).checked_sub(CHECK_EVERY).unwrap();
    let running = thread::spawn(move || idle.run(&received, used_at));
    while device.asked().len() < 2 {
        assert!(begun.elapsed() < CHECK_EVERY.mul_f64(0.8), "the store was not tried");
        thread::sleep(SHORT);
    }
    assert!(begun.elapsed() >= due_in, "the store was tried too early");
    thread::sleep(RETRY_EVERY.mul_f64(1.2));
    drop(requests);
    running.join().unwrap();
    assert_eq!(device.asked(), [TRIAL, TRIAL], "one trial and its repeat");
    assert!(!changes.has_changed().unwrap(), "a failure that passes does not change the health");
}
