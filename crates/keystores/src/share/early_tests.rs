//! The order of a signature whose cosigners are asked before the approval, and which sets are asked.

use super::*;
use crate::share::requests::Fastest;
use interlock_gate::OutsideKey as _;
use interlock_gate::cosign::APPROVAL_TIMEOUT;
use tokio::time::Instant;

async fn until(what: &str, is_true: impl Fn() -> bool) {
    let waiting = async {
        while !is_true() {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(LONG / 2, waiting).await.expect(what);
}

/// Stops the clock of the runtime, so that no time limit ends on a busy machine. A blocking task keeps it from jumping.
fn stop_clock() -> std::sync::mpsc::Sender<()> {
    tokio::time::pause();
    let (running, ended) = std::sync::mpsc::channel();
    tokio::task::spawn_blocking(move || ended.recv_timeout(LONG));
    running
}

/// Like [`until`], while the clock is stopped.
async fn spin_until(what: &str, is_true: impl Fn() -> bool) {
    let since = std::time::Instant::now();
    while !is_true() {
        assert!(since.elapsed() < LONG / 2, "{what}");
        tokio::task::yield_now().await;
    }
}

impl Three {
    /// No guard node has told any signer that [`precommit`] is approved.
    async fn undecided(threshold: u16) -> Self {
        let three = Self::new(threshold, [Mood::Signs; 2], LONG).await;
        three.tell_all(&bytes(4, 1, 1));
        three
    }

    fn tell_all(&self, approved: &[u8]) {
        self.signers.iter().for_each(|signer| signer.approve(approved));
    }

    fn of_cosigners<T>(&self, read: impl Fn(&Moody) -> T) -> [T; 2] {
        [1, 2].map(|at| read(&self.servers[at]))
    }

    /// How many requests for a precommit with its extension beta and gamma have received.
    fn asked(&self) -> [usize; 2] {
        self.of_cosigners(|it| it.script.lock().unwrap().seen.len() / 2)
    }

    fn open(&self) -> [usize; 2] {
        self.of_cosigners(|it| Arc::strong_count(&it.script.lock().unwrap().open) - 1)
    }

    fn given(&self) -> [u64; 2] {
        self.of_cosigners(|it| it.service.given.signed.get())
    }

    fn assert_no_nonces_repeat(&self) {
        let seen = self.of_cosigners(|it| it.script.lock().unwrap().seen.clone()).concat();
        assert_eq!(seen.iter().collect::<BTreeSet<_>>().len(), seen.len());
    }

    fn prefer_beta(&self, until: Instant) {
        let fastest = Fastest { set: vec![Arc::clone(&self.cosigners()[0])], until };
        self.signers[0].split.answers.fastest.send_replace(Some(fastest));
    }

    fn has_fastest(&self) -> bool {
        self.signers[0].split.answers.fastest.borrow().is_some()
    }
}

#[tokio::test]
async fn a_cosigner_that_was_asked_early_gives_its_part_only_after_the_approval_and_its_sync() {
    let (three, _clock) = (Three::undecided(2).await, stop_clock());
    let _prepared = three.signers[0].split.prepare(precommit().into());
    spin_until("both wait", || three.open() == [1, 1]).await;
    let disk = Arc::clone(&three.signers[1].gate);
    disk.set_closed(true);
    assert_eq!(three.given(), [0, 0], "before the approval");

    three.tell_all(&precommit()[0]);
    tokio::task::spawn_blocking(move || disk.wait_for_a_sync()).await.unwrap();
    // The extension is in the same request, and the signature needs no further one.
    let signed = three.sign(true).await;
    let given = three.given();
    three.signers[1].gate.set_closed(false);
    assert_eq!((signed, given, three.asked()), ((Ok(()), true), [0, 1], [1, 1]));
    spin_until("the part of beta", || three.given() == [1, 1]).await;
}

#[tokio::test]
async fn a_longer_set_passes_the_request_on_early_and_each_signer_still_waits_for_the_approval() {
    let (three, _clock) = (Three::undecided(3).await, stop_clock());
    let _prepared = three.signers[0].split.prepare(precommit().into());
    spin_until("both wait", || three.open() == [1, 1]).await;
    three.signers[2].approve(&precommit()[0]);
    spin_until("gamma has answered beta", || three.open() == [1, 0]).await;
    assert_eq!(three.given(), [0, 1]);
    three.tell_all(&precommit()[0]);
    assert_eq!((three.sign(true).await, three.asked()[0]), ((Ok(()), true), 1));
}

#[tokio::test]
async fn without_an_approval_the_requests_are_canceled_and_leave_no_trace() {
    let (three, _clock) = (Three::undecided(2).await, stop_clock());
    let prepared = three.signers[0].split.prepare(vec![bytes(5, 2, 1), extension(5)]);
    spin_until("both wait", || three.open() == [1, 1]).await;
    drop(prepared);
    spin_until("both have stopped", || three.open() == [0, 0]).await;
    assert_eq!(three.of_cosigners(|it| it.service.given.refused.get()), [0, 0]);
    assert!(three.cosigners().iter().all(|it| counted(it).is_empty()));
    // The other block is on no disk.
    three.tell_all(&precommit()[0]);
    three.sign(true).await.0.unwrap();
    spin_until("both parts", || three.given() == [1, 1]).await;
    three.assert_no_nonces_repeat();
}

#[tokio::test]
async fn other_bytes_or_a_slow_approval_ask_again_with_new_nonces_and_blame_no_cosigner() {
    for (seconds, approval) in [(2, Duration::ZERO), (1, APPROVAL_TIMEOUT * 2)] {
        let (three, _clock) = (Three::undecided(2).await, stop_clock());
        let _prepared = three.signers[0].split.prepare(vec![bytes(5, 1, seconds), extension(5)]);
        spin_until("both wait", || three.open() == [1, 1]).await;
        tokio::time::advance(approval).await;
        spin_until("their time is over", || approval.is_zero() || three.open() == [0, 0]).await;
        three.tell_all(&precommit()[0]);
        assert_eq!(three.sign(true).await, (Ok(()), true));
        spin_until("both parts", || three.cosigners().iter().all(|it| counted(it) == ["signed"])).await;
        assert_eq!(three.asked(), [2, 2]);
        three.assert_no_nonces_repeat();
        tokio::time::resume();
    }
}

#[tokio::test]
async fn no_cosigner_is_asked_early_for_a_repeat_that_is_known() {
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    assert!(three.signers[0].split.prepare(vec![bytes(5, 1, 2), extension(5)]).is_none());
}

#[tokio::test]
async fn after_a_vote_without_failures_only_the_fastest_set_is_asked_for_a_while() {
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    three.let_gamma_answer_last();
    three.sign(true).await.0.unwrap();
    until("gamma has answered too", || three.has_fastest()).await;
    let _clock = stop_clock();
    let fastest = &three.signers[0].split.answers.fastest;
    // The time since the first vote does not count.
    fastest.send_modify(|it| it.as_mut().unwrap().until = Instant::now() + SHORT);
    for _ in 0..3 {
        three.sign(true).await.0.unwrap();
    }
    assert_eq!(three.asked(), [4, 1]);
    assert_eq!(three.signers[0].split.survey().await, Ok(true));
    assert_eq!(three.given(), [5, 2], "a trial asks all sets");
    tokio::time::advance(SHORT).await;
    three.sign(true).await.0.unwrap();
    spin_until("all sets again", || three.given() == [6, 3]).await;
}

#[tokio::test]
async fn if_the_fastest_set_fails_in_any_way_the_same_vote_asks_the_others() {
    for mood in [Mood::Refuses, Mood::Away, Mood::Lies, Mood::OmitsAPart, Mood::Hangs] {
        let three = Three::new(2, [mood, Mood::Signs], LONG / 12).await;
        three.prefer_beta(Instant::now() + LONG);
        assert_eq!(three.sign(true).await, (Ok(()), true), "{mood:?}");
        assert_eq!((three.given()[1], three.has_fastest()), (1, false), "{mood:?}");
        let has_ended = !counted(&three.cosigners()[0]).is_empty();
        assert!(mood != Mood::Hangs || !has_ended, "the vote does not wait for the time limit of beta");
        three.assert_no_nonces_repeat();
    }
}

/// So its failures are counted with each vote, and a second failure delays nothing.
#[tokio::test]
async fn while_a_cosigner_fails_each_vote_asks_all_sets() {
    let three = Three::new(2, [Mood::Signs, Mood::Refuses], LONG).await;
    three.let_gamma_answer_last();
    for votes in 1..=3 {
        three.sign(true).await.0.unwrap();
        until("the refusal", || three.cosigners()[1].outcomes().any(|it| it == ("refused", votes))).await;
    }
}
