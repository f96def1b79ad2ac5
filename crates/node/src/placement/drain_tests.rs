//! Which answers end a drain, and which do not.

use super::*;
use interlock_core::{Incarnation, SignerId};
use std::future::{pending, ready};

const KEY: KeyId = KeyId([7; 32]);

fn holder(name: &str) -> Holder {
    Holder { signer: SignerId::parse(name).unwrap(), incarnation: Incarnation([1; 16]) }
}

fn begun() -> (Arc<Drains>, Moving) {
    let drains = Arc::new(Drains::default());
    let moving = drains.begin(KEY, "ops", &holder("beta")).unwrap();
    (drains, moving)
}

/// Requests a drain, and lets the test answer when the request has arrived.
async fn drained(answer: impl FnOnce(&Drains)) -> DrainOutcome {
    let (drains, moving) = begun();
    let mut questions = drains.subscribe();
    let draining =
        tokio::spawn(async move { moving.drain(&holder("alpha"), Epoch(3), DRAIN, pending()).await });
    let asked = questions.recv().await.unwrap();
    let expected = DrainRequest { holder: holder("alpha"), key: KEY, epoch: Epoch(3), ends_after: DRAIN };
    assert_eq!(*asked, expected);
    answer(&drains);
    draining.await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_the_holder_that_was_asked_finishes_and_only_that_epoch() {
    let started = tokio::time::Instant::now();
    let finished = drained(|drains| drains.finished(&holder("alpha"), KEY, Epoch(3))).await;
    assert_eq!(finished, DrainOutcome::Finished);
    assert!(started.elapsed() < DRAIN);
    let others = drained(|drains| {
        drains.finished(&holder("beta"), KEY, Epoch(3));
        drains.finished(&holder("alpha"), KEY, Epoch(2));
        drains.finished(&holder("alpha"), KeyId([8; 32]), Epoch(3));
        drains.closed(&holder("beta"));
    });
    assert_eq!(others.await, DrainOutcome::TimedOut);
    assert!(started.elapsed() >= DRAIN);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_goes_is_not_waited_for_and_what_it_had_finished_stays_finished() {
    let gone = drained(|drains| drains.closed(&holder("alpha"))).await;
    assert_eq!(gone, DrainOutcome::Gone);
    let first_finished = drained(|drains| {
        drains.finished(&holder("alpha"), KEY, Epoch(3));
        drains.closed(&holder("alpha"));
    });
    assert_eq!(first_finished.await, DrainOutcome::Finished);
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_is_given_back_ends_the_wait() {
    let (drains, moving) = begun();
    let _session = drains.subscribe();
    assert_eq!(moving.drain(&holder("alpha"), Epoch(3), DRAIN, ready(())).await, DrainOutcome::GaveBack);
}

#[tokio::test(start_paused = true)]
async fn without_any_session_nobody_is_waited_for() {
    let (_drains, moving) = begun();
    assert_eq!(moving.drain(&holder("alpha"), Epoch(3), DRAIN, pending()).await, DrainOutcome::Gone);
}

#[tokio::test(start_paused = true)]
async fn a_long_drain_renews_its_order_and_a_canceled_one_ends_it() {
    let (drains, moving) = begun();
    let mut orders = drains.subscribe();
    let alpha = holder("alpha");
    let finish = async {
        tokio::time::sleep(DRAIN + TICK).await;
        drains.finished(&alpha, KEY, Epoch(3));
    };
    let (outcome, ()) = tokio::join!(moving.drain(&alpha, Epoch(3), DRAIN * 2, pending()), finish);
    assert_eq!(outcome, DrainOutcome::Finished);

    moving.cancel();
    let lengths: Vec<_> = std::iter::from_fn(|| Some(orders.try_recv().ok()?.ends_after)).collect();
    assert_eq!(lengths, [DRAIN, DRAIN, DRAIN, TICK]);
}

#[test]
fn a_key_is_moved_by_one_operator_at_a_time() {
    let (drains, moving) = begun();
    assert!(is_moving(&drains, KEY) && drains.any() && !is_moving(&drains, KeyId([8; 32])));
    let refused = drains.begin(KEY, "other", &holder("gamma")).err().unwrap().to_string();
    assert!(refused.contains("beta/") && refused.contains("ops already started"), "{refused}");
    drop(moving);
    assert!(!is_moving(&drains, KEY) && !drains.any());
    drains.begin(KEY, "other", &holder("gamma")).unwrap();
}

/// Whether the failure detector skips this key.
fn is_moving(drains: &Drains, key: KeyId) -> bool {
    let mut keys = vec![key];
    drains.skip_moving(&mut keys, &mut Attention::default(), Instant::now());
    keys.is_empty()
}
