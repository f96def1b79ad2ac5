//! What ends the wait for a lease, and what does not.

use super::*;
use crate::health::boards;
use crate::sign::drain::Drain;
use interlock_client::DrainOrder;
use interlock_core::cometbft::Step;
use interlock_core::{Incarnation, KeyId, SignerId};
use std::time::Duration;

fn process(name: &str) -> Holder {
    Holder { signer: SignerId::parse(name).unwrap(), incarnation: Incarnation([1; 16]) }
}

fn position(height: u64) -> Position {
    Position { height, round: 0, step: Step::Prevote }
}

fn view(holder: &str, epoch: u64, approved: u64) -> Option<KeyView> {
    Some(KeyView {
        holder: Some(process(holder)),
        epoch: Epoch(epoch),
        active: true,
        stays_stopped: false,
        version: None,
        shared: false,
        approved: Some(position(approved)),
        content: None,
        window_heights: 0,
        signed: None,
        signatures: Default::default(),
        log_index: epoch + approved,
    })
}

fn open_gate() -> watch::Receiver<DrainState> {
    watch::channel(Drain::default().state()).1
}

struct Waited {
    result: Result<Epoch, String>,
    was_waiting: bool,
    /// Of a refusal.
    may_change: bool,
}

/// Waits for height 10: at most 300 ms for the lease, and 1 s for the end of a drain.
async fn wait_on(
    view: watch::Receiver<Option<KeyView>>,
    drain_gate: watch::Receiver<DrainState>,
    after: Option<Epoch>,
) -> Waited {
    let (boards, mut health) = boards(&[KeyId([1; 32])], &Default::default());
    let (until, drained_until) =
        (Instant::now() + Duration::from_millis(300), Instant::now() + Duration::from_millis(1_000));
    let board = &boards[0];
    let me = &process("alpha");
    let wait = LeaseWait { me, asked: position(10), until, drained_until, after, board };
    let result = wait.run(view, drain_gate).await;
    let may_change = matches!(result, Err(Refused::NoLease { may_change: true, .. }));
    let result = result.map_err(|refused| refused.to_string());
    let was_waiting = health.has_changed().unwrap();
    assert_eq!(health.borrow_and_update()[0].waiting, None, "nothing waits any more");
    Waited { result, was_waiting, may_change }
}

async fn wait(view: watch::Receiver<Option<KeyView>>, after: Option<Epoch>) -> Result<Epoch, String> {
    // Keeps the sender, because the wait also ends when the sender is dropped.
    let (_open, gate) = watch::channel(Drain::default().state());
    wait_on(view, gate, after).await.result
}

#[tokio::test(start_paused = true)]
async fn the_holder_goes_on_at_once() {
    let (_sender, receiver) = watch::channel(view("alpha", 3, 9));
    let waited = wait_on(receiver, open_gate(), None).await;
    assert_eq!((waited.result, waited.was_waiting), (Ok(Epoch(3)), false));
}

#[tokio::test(start_paused = true)]
async fn a_grant_ends_the_wait() {
    let (sender, receiver) = watch::channel(view("beta", 3, 9));
    let waiting = tokio::spawn(wait(receiver, None));
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert!(!waiting.is_finished());
    sender.send(view("alpha", 4, 9)).unwrap();
    assert_eq!(waiting.await.unwrap(), Ok(Epoch(4)));
}

/// Bug: a standby refused as soon as the holder's request was approved. So the vote was lost if the holder died before
/// it signed.
#[tokio::test(start_paused = true)]
async fn what_is_approved_but_not_signed_is_still_waited_for() {
    let (sender, receiver) = watch::channel(view("beta", 3, 9));
    let waiting = tokio::spawn(wait(receiver, None));
    tokio::time::sleep(Duration::from_millis(50)).await;
    sender.send(view("beta", 3, 10)).unwrap();
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!waiting.is_finished());
    sender.send(view("alpha", 4, 10)).unwrap();
    assert_eq!(waiting.await.unwrap(), Ok(Epoch(4)));
}

#[tokio::test(start_paused = true)]
async fn the_holder_moving_on_ends_the_wait() {
    let (sender, receiver) = watch::channel(view("beta", 3, 10));
    let waiting = tokio::spawn(wait(receiver, None));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!waiting.is_finished());
    sender.send(view("beta", 3, 11)).unwrap();
    let text = waiting.await.unwrap().unwrap_err();
    assert!(text.starts_with("R4 HolderMatches: beta/") && text.contains("reached height 11"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn the_holders_signature_ends_the_wait() {
    let (sender, receiver) = watch::channel(view("beta", 3, 10));
    let (_open, gate) = watch::channel(Drain::default().state());
    let waiting = tokio::spawn(wait_on(receiver, gate, None));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!waiting.is_finished());
    let signed = Some(position(10));
    sender.send(view("beta", 3, 10).map(|view| KeyView { signed, ..view })).unwrap();
    let waited = waiting.await.unwrap();
    let text = waited.result.unwrap_err();
    assert!(text.contains("and signed height 10") && !waited.may_change, "{text}");
}

/// Bug: a signer crashed, and its node asked again for the same vote. The new process refused it permanently.
#[tokio::test(start_paused = true)]
async fn what_an_earlier_process_of_this_signer_signed_is_waited_for_and_nothing_below_it() {
    let signed_by_predecessor = |height| {
        let dead = Holder { incarnation: Incarnation([2; 16]), ..process("alpha") };
        view("alpha", 3, 10).map(|view| KeyView {
            holder: Some(dead),
            signed: Some(position(height)),
            ..view
        })
    };
    let (sender, receiver) = watch::channel(signed_by_predecessor(10));
    let waiting = tokio::spawn(wait(receiver, None));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!waiting.is_finished());
    sender.send(view("alpha", 4, 10)).unwrap();
    assert_eq!(waiting.await.unwrap(), Ok(Epoch(4)));

    let (_sender, receiver) = watch::channel(signed_by_predecessor(11));
    assert!(wait(receiver, None).await.unwrap_err().contains("and signed height 11"));
}

#[tokio::test(start_paused = true)]
async fn the_wait_is_bounded_and_names_rule_and_holder() {
    let (_sender, receiver) = watch::channel(view("beta", 3, 9));
    let started = Instant::now();
    let (_open, gate) = watch::channel(Drain::default().state());
    let waited = wait_on(receiver, gate, None).await;
    let text = waited.result.unwrap_err();
    assert!(text.starts_with("R4 HolderMatches: beta/01010101 holds the lease (lease epoch 3)"), "{text}");
    assert!(started.elapsed() >= Duration::from_millis(300));
    assert!(waited.was_waiting, "the guard hears that a node is kept waiting");
    assert!(waited.may_change, "nobody has signed it");

    let (_sender, receiver) = watch::channel(None);
    assert!(wait(receiver, None).await.unwrap_err().starts_with("R4 "));
}

#[tokio::test(start_paused = true)]
async fn a_refused_epoch_is_not_used_again() {
    let (sender, receiver) = watch::channel(view("alpha", 3, 9));
    let waiting = tokio::spawn(wait(receiver, Some(Epoch(3))));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!waiting.is_finished());
    sender.send(view("alpha", 5, 9)).unwrap();
    assert_eq!(waiting.await.unwrap(), Ok(Epoch(5)));
}

#[tokio::test(start_paused = true)]
async fn a_frozen_key_is_refused_at_once() {
    let frozen = view("beta", 3, 9).map(|view| KeyView { active: false, ..view });
    let (_sender, receiver) = watch::channel(frozen);
    assert!(wait(receiver, None).await.unwrap_err().starts_with("R3 KeyActive"));
}

/// The state of a gate that a drain order closed. No request came under lease epoch 3.
fn shut() -> (Drain, DrainState) {
    let mut drain = Drain::default();
    let order = DrainOrder { epoch: Epoch(3), until: Instant::now() + Duration::from_secs(2) };
    drain.order(order, Some(Epoch(3)), Instant::now());
    let state = drain.state();
    (drain, state)
}

#[tokio::test(start_paused = true)]
async fn a_drained_holder_waits_until_the_drain_ends_and_longer_than_a_standby() {
    let (_view, receiver) = watch::channel(view("alpha", 3, 9));
    let (mut drain, state) = shut();
    let (sender, gate) = watch::channel(state);
    let waiting = tokio::spawn(wait_on(receiver, gate, None));
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert!(!waiting.is_finished());
    drain.tick(Instant::now() + Duration::from_secs(5));
    sender.send(drain.state()).unwrap();
    assert_eq!(waiting.await.unwrap().result, Ok(Epoch(3)));
}

#[tokio::test(start_paused = true)]
async fn a_request_that_a_drain_outlasts_is_refused_by_its_rule() {
    let (_view, receiver) = watch::channel(view("alpha", 3, 9));
    let (_sender, gate) = watch::channel(shut().1);
    let waited = wait_on(receiver, gate, None).await;
    assert!(waited.may_change && waited.result.unwrap_err().starts_with("R4 HolderMatches: "));
}

#[tokio::test(start_paused = true)]
async fn a_drained_holder_that_gets_the_lease_anew_goes_on() {
    let (sender, receiver) = watch::channel(view("alpha", 3, 9));
    let (_drain, state) = shut();
    let (_shut, gate) = watch::channel(state);
    let waiting = tokio::spawn(wait_on(receiver, gate, None));
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!waiting.is_finished());
    sender.send(view("alpha", 4, 9)).unwrap();
    assert_eq!(waiting.await.unwrap().result, Ok(Epoch(4)));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_final_only_if_the_holder_has_passed_the_position() {
    let precommit = Position { step: Step::Precommit, ..position(10) };
    let standby = view("beta", 3, 9).unwrap();
    for (known, may_change) in [
        (KeyView { signed: Some(position(9)), ..standby.clone() }, true),
        (KeyView { signed: Some(precommit), ..standby.clone() }, false),
        (KeyView { approved: Some(precommit), ..standby.clone() }, false),
        (KeyView { holder: None, approved: None, ..standby.clone() }, true),
        (KeyView { holder: None, approved: Some(position(11)), ..standby }, false),
    ] {
        let ((_view, view), (_gate, gate)) = (watch::channel(Some(known.clone())), watch::channel(shut().1));
        let waited = wait_on(view, gate, None).await;
        assert!(waited.result.is_err() && waited.may_change == may_change, "{known:?}");
    }
    let stopping = wait_on(watch::channel(view("beta", 3, 9)).1, open_gate(), None).await;
    assert!(stopping.may_change, "the next process may sign");
}

#[tokio::test(start_paused = true)]
async fn a_shared_key_waits_only_if_the_guard_cluster_says_that_it_has_a_lease_again() {
    let shared = view("beta", 3, 9).map(|view| KeyView { holder: None, shared: true, ..view });
    let (_sender, shared) = watch::channel(shared);
    // An earlier lease of this process was returned permanently.
    let mut drain = Drain::default();
    drain.leave_for_good(Epoch(3));
    assert!(drain.enter(position(10), Epoch::NONE, Instant::now()));
    let (_gate, gate) = watch::channel(drain.state());
    for after in [None, Some(Epoch(3))] {
        assert_eq!(wait_on(shared.clone(), gate.clone(), after).await.result, Ok(Epoch::NONE));
    }
    assert!(wait_on(shared, gate, Some(Epoch::NONE)).await.may_change);
}
