//! The health of each key, which heartbeats report to the guard cluster.
//!
//! A key is healthy while the disk probe succeeds, its key store signs, and no write of its watermark has failed. The
//! disk and the key store can recover. A failed write of the watermark counts until the process ends, because the
//! content of the file is then unknown.
//!
//! Failover depends on that one value. Its cause, and the refused requests, go into the report for operators.

mod pace;
mod presence;
mod probe;
mod reporter;
mod stalls;
mod trial;

pub(crate) use pace::Wait;
pub use presence::Presence;
pub use probe::Probe;
pub use reporter::Reporter;

use interlock_client::KeyHealth;
use interlock_core::cometbft::Position;
use interlock_core::{Epoch, KeyId, KeyName};
use interlock_health::{Fault, KeyReport, Shares};
use interlock_proto::HolderSignature;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering};
use tokio::sync::watch;

/// Reports the health of one key, in the list that all sessions send.
#[derive(Debug, Clone)]
pub struct KeyBoard {
    board: Arc<watch::Sender<Vec<KeyHealth>>>,
    index: usize,
    key: KeyId,
    pub reporter: Reporter,
    connections: Arc<AtomicIsize>,
    faults: Arc<Faults>,
    timings: Arc<trial::Timings>,
}

/// Reasons why a key is not healthy.
#[derive(Debug, Default)]
struct Faults {
    /// Stays set until the process ends.
    watermark: AtomicBool,
    /// The watermark that failed is the share watermark of a split key.
    shares: AtomicBool,
    disk: AtomicBool,
    key_store: AtomicBool,
    /// The key store fault is set because this process has no private key.
    absent: AtomicBool,
}

/// The local watermark of a key could not be written, so its content is unknown. Only a new process, which reads the
/// file again, may sign with that key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot write the local watermark of key {key}: {reason}")]
pub struct WatermarkLost {
    pub key: KeyName,
    /// The error of the disk.
    pub reason: String,
}

/// The state of the chain, as the validator nodes of a key report it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ChainHealth {
    /// At least one node reports that it is catching up, and no node reports that it is in sync.
    pub catching_up: bool,
    /// The highest height that a node reports. `None`: no node reports one now.
    pub height: Option<u64>,
}

/// A board for each key, in order, and the list that sessions watch.
pub fn boards(keys: &[KeyId], reporter: &Reporter) -> (Vec<KeyBoard>, watch::Receiver<Vec<KeyHealth>>) {
    let (sender, receiver) = watch::channel(keys.iter().copied().map(KeyHealth::fresh).collect());
    let board = Arc::new(sender);
    let of = |index: usize| KeyBoard {
        board: Arc::clone(&board),
        index,
        key: keys[index],
        reporter: reporter.clone(),
        connections: Arc::default(),
        faults: Arc::default(),
        timings: Arc::default(),
    };
    ((0..keys.len()).map(of).collect(), receiver)
}

impl KeyBoard {
    /// A board for one more key, at the end of the same list.
    pub(crate) fn another(&self, key: KeyId) -> Self {
        let index = self.board.borrow().len();
        self.board.send_modify(|keys| keys.push(KeyHealth::fresh(key)));
        let new = Self {
            index,
            key,
            connections: Arc::default(),
            faults: Arc::default(),
            timings: Arc::default(),
            ..self.clone()
        };
        new.set_fault(&new.faults.disk, self.faults.disk.load(Ordering::Acquire));
        new
    }

    pub(crate) fn is_of(&self, key: KeyId) -> bool {
        self.key == key
    }

    /// Reports that this process no longer has the key, and lets go of its key store.
    pub fn close(&self) {
        *self.timings.store.lock() = None;
        self.token_expires(None);
        self.chain(ChainHealth::default());
        self.reporter.change_key(self.key, |report| *report = KeyReport::default());
        self.faults.absent.store(true, Ordering::Release);
        self.set_fault(&self.faults.key_store, true);
    }

    pub(crate) fn reopen(&self) {
        let was_closed = self.faults.absent.swap(false, Ordering::AcqRel);
        assert!(was_closed, "a key has one signer in a process");
        self.set_fault(&self.faults.key_store, false);
    }

    fn change(&self, change: impl FnOnce(&mut KeyHealth)) {
        self.board.send_if_modified(|keys| {
            let Some(health) = keys.get_mut(self.index) else { return false };
            let before = health.clone();
            change(health);
            *health != before
        });
    }

    /// Sets or clears one fault, and reports whether the key is still healthy.
    fn set_fault(&self, fault: &AtomicBool, has_fault: bool) {
        fault.store(has_fault, Ordering::Release);
        let Faults { watermark, disk, key_store, .. } = &*self.faults;
        // Read inside the change, because only one change runs at a time. So the last value written is never out of
        // date.
        let is_fit = || ![watermark, disk, key_store].iter().any(|fault| fault.load(Ordering::Acquire));
        self.change(|health| health.fit = is_fit());
        self.reporter.change_key(self.key, |report| report.fault = self.fault());
    }

    /// Why the key is not healthy, apart from the disk.
    pub fn fault(&self) -> Option<Fault> {
        let Faults { watermark, key_store, absent, .. } = &*self.faults;
        match [watermark, key_store, absent].map(|fault| fault.load(Ordering::Acquire)) {
            [true, _, _] => Some(Fault::Watermark),
            [_, true, true] => Some(Fault::NoPrivateKey),
            [_, true, false] => Some(Fault::KeyStore),
            [false, false, _] => None,
        }
    }

    /// Reports that this signer has no validator node on purpose.
    pub fn set_cosigner_only(&self) {
        self.reporter.change_key(self.key, |report| report.is_cosigner_only = true);
    }

    /// Reports whether shares of an earlier split are on this machine.
    pub fn set_old_shares(&self, has_old_shares: bool) {
        self.reporter.change_key(self.key, |report| report.has_old_shares = has_old_shares);
    }

    /// Reports why the connection to a validator node has failed.
    pub fn set_node_error(&self, error: &str) {
        self.reporter
            .change_key(self.key, |report| report.node_error = Some(interlock_health::one_line(error)));
    }

    /// Reports how the cosigners answer, until the key is closed.
    pub async fn follow_shares(self, mut shares: watch::Receiver<Shares>) {
        loop {
            let now = shares.borrow_and_update().clone();
            self.reporter.change_key(self.key, |report| report.shares = Some(now));
            if shares.changed().await.is_err() {
                return;
            }
        }
    }

    /// Sets the watermark fault: this process cannot use the key any more.
    pub fn unfit(&self) {
        self.set_fault(&self.faults.watermark, true);
    }

    /// Whether the watermark fault is set, so this process cannot use the key any more.
    pub fn is_lost(&self) -> bool {
        self.faults.watermark.load(Ordering::Acquire)
    }

    /// Notes that the share watermark failed, so this process never writes to it again.
    pub fn lose_shares(&self) {
        self.faults.shares.store(true, Ordering::Release);
    }

    /// Whether the share watermark failed.
    pub fn has_lost_shares(&self) -> bool {
        self.faults.shares.load(Ordering::Acquire)
    }

    /// The health that heartbeats report now.
    pub fn now(&self) -> Option<KeyHealth> {
        self.board.borrow().get(self.index).cloned()
    }

    /// Whether heartbeats report the key as healthy.
    pub fn is_fit(&self) -> bool {
        self.board.borrow().get(self.index).is_some_and(|health| health.fit)
    }

    /// Reports whether the disk works. A key with a failed watermark stays unhealthy when the disk works again.
    pub fn set_disk_works(&self, works: bool) {
        self.reporter.set_disk_works(works);
        self.set_fault(&self.faults.disk, !works);
    }

    /// Reports whether the key store signs. For a generic key, its program is the key store.
    pub fn set_store_works(&self, works: bool) {
        self.set_fault(&self.faults.key_store, !works);
    }

    /// Reports whether the key store signs, until the key store is closed.
    pub async fn follow_store(self, mut works: watch::Receiver<bool>) {
        loop {
            let works_now = *works.borrow_and_update();
            self.set_store_works(works_now);
            if works.changed().await.is_err() {
                return;
            }
        }
    }

    /// Reports what the validator nodes say about their chain.
    pub fn chain(&self, chain: ChainHealth) {
        self.change(|health| {
            health.catching_up = chain.catching_up;
            health.chain_height = chain.height;
        });
    }

    /// Reports when an operator must have replaced the token for the key store, in seconds since 1970.
    pub fn token_expires(&self, at: Option<i64>) {
        self.change(|health| health.token_expires_at = at);
    }

    /// Reports the drained lease, under which nothing more is signed.
    pub fn drained(&self, epoch: Option<Epoch>) {
        self.change(|health| health.drained_epoch = epoch);
    }

    /// Reports that a node waits for this position, until the returned value is dropped.
    pub fn waiting(&self, position: Position) -> Waiting {
        self.change(|health| health.waiting = Some(position));
        Waiting { board: self.clone(), position }
    }

    /// Reports the position that a node requested. The latest request counts, not the highest, so that a wrong height
    /// does not stay.
    pub fn asked(&self, position: Position) {
        self.change(|health| health.asked = Some(position));
    }

    /// Like [`Self::asked`], when the returned value is dropped.
    pub(crate) fn asked_later(&self, position: Position) -> AskedLater {
        AskedLater { board: self.clone(), position }
    }

    /// Reports a signature that left this signer.
    pub fn signed(&self, made: HolderSignature) {
        let mut is_new_height = false;
        self.change(|health| {
            is_new_height = health.signed.is_none_or(|before| made.position.height > before.height);
            health.signed = health.signed.max(Some(made.position));
            health.signatures.add(made);
        });
        if is_new_height {
            self.reporter.forget_refusals(self.key);
        }
    }

    /// Reports a connected validator node, until the returned value is dropped.
    pub fn connected(&self) -> Connected {
        self.count_connections(1);
        Connected { board: self.clone() }
    }

    fn count_connections(&self, more: isize) {
        // Count inside the change, because only one change runs at a time.
        self.change(|health| {
            health.node_connected = self.connections.fetch_add(more, Ordering::AcqRel) + more > 0
        });
    }
}

/// Reports that a validator node waits for a signature, until it is dropped.
#[derive(Debug)]
pub struct Waiting {
    board: KeyBoard,
    position: Position,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        // Meanwhile, another node may wait for another position. Then the report of that newer wait stays.
        self.board.change(|health| health.waiting = health.waiting.filter(|at| *at != self.position));
    }
}

/// Reports a request when it is dropped, so also if the request fails or is canceled.
#[derive(Debug)]
pub(crate) struct AskedLater {
    board: KeyBoard,
    position: Position,
}

impl Drop for AskedLater {
    fn drop(&mut self) {
        self.board.asked(self.position);
    }
}

/// Counts a validator node as connected, until it is dropped.
#[derive(Debug)]
pub struct Connected {
    board: KeyBoard,
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.board.count_connections(-1);
    }
}

#[cfg(test)]
mod tests;
