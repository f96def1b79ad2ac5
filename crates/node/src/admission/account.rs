//! Counts the open requests of each caller, over all its connections, and of all callers together.

use crate::admission::access::{Kind, Method};
use crate::admission::bucket::Bucket;
use crate::config::Limits;
use interlock_host::Mutex;
use interlock_proto::{Identity, Role};
use interlock_telemetry::metrics::Counter;
use interlock_tls::OwnerError;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

/// The caller at the other end of a connection. Every request of the connection has it as an extension.
#[derive(Debug, Clone)]
pub(crate) struct CallerInfo {
    /// Read from the certificate that TLS has verified.
    pub(crate) owner: Result<Identity, OwnerError>,
    pub(super) account: Arc<Account>,
}

#[cfg(test)]
impl CallerInfo {
    /// What a connection of this owner would have.
    pub(crate) fn of(owner: Identity) -> Self {
        let account = Accounts::new(Limits::default(), Arc::default()).of(Some(&owner));
        Self { owner: Ok(owner), account }
    }
}

/// Counts rejected connections and requests, by reason.
#[derive(Debug, Default)]
pub(crate) struct AdmissionCounts {
    pub(crate) connections: Counter,
    pub(crate) handshakes: Counter,
    pub(crate) rate: Counter,
    pub(crate) at_once: Counter,
    pub(crate) memory: Counter,
    pub(crate) role: Counter,
}

/// All callers of one port.
#[derive(Debug)]
pub(crate) struct Accounts {
    pub(super) limits: Limits,
    pub(crate) counts: Arc<AdmissionCounts>,
    /// Bytes of all requests that are not answered yet.
    bytes: AtomicUsize,
    by_owner: Mutex<BTreeMap<Option<Identity>, Weak<Account>>>,
}

/// One caller: the owner of a certificate.
#[derive(Debug)]
pub(super) struct Account {
    all: Arc<Accounts>,
    bucket: Mutex<Bucket>,
    requests_max: usize,
    pub(super) connections: AtomicUsize,
    requests: AtomicUsize,
    large: AtomicUsize,
    streams: AtomicUsize,
    bytes: AtomicUsize,
}

/// Why a request is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Full {
    #[error("more than {per_second} requests per second: retry in {wait_ms} ms")]
    Rate { per_second: u32, wait_ms: u128 },
    #[error("this caller already has {most} running requests: wait for one of them")]
    Requests { most: usize },
    #[error("this caller already has {most} running requests with large answers: wait for one of them")]
    Large { most: usize },
    #[error("this caller already has {most} open streams: close one of them")]
    Streams { most: usize },
    #[error("requests of this caller use {most} bytes of memory: send less at once")]
    Bytes { most: usize },
    #[error("requests of all callers use {most} bytes of memory: retry later")]
    AllBytes { most: usize },
}

impl Accounts {
    pub(crate) fn new(limits: Limits, counts: Arc<AdmissionCounts>) -> Arc<Self> {
        Arc::new(Self { limits, counts, bytes: AtomicUsize::new(0), by_owner: Mutex::default() })
    }

    /// The account of an owner. All callers without a valid owner share one account.
    pub(super) fn of(self: &Arc<Self>, owner: Option<&Identity>) -> Arc<Account> {
        let mut accounts = self.by_owner.lock();
        if let Some(known) = accounts.get(&owner.cloned()).and_then(Weak::upgrade) {
            return known;
        }
        // A caller without connections has no open requests, so its account can go.
        accounts.retain(|_, account| account.strong_count() > 0);
        let (per_second, requests_max) = self.limits.of_role(owner.map(|owner| owner.role));
        let account = Arc::new(Account {
            all: Arc::clone(self),
            bucket: Mutex::new(Bucket::new(per_second, per_second.saturating_mul(2), Instant::now())),
            requests_max,
            connections: AtomicUsize::new(0),
            requests: AtomicUsize::new(0),
            large: AtomicUsize::new(0),
            streams: AtomicUsize::new(0),
            bytes: AtomicUsize::new(0),
        });
        accounts.insert(owner.cloned(), Arc::downgrade(&account));
        account
    }
}

/// Adds one, if the count then stays within the limit.
pub(super) fn try_add_one(count: &AtomicUsize, most: usize) -> bool {
    add_within(count, 1, most)
}

fn add_within(count: &AtomicUsize, more: usize, most: usize) -> bool {
    let add = |now: usize| now.checked_add(more).filter(|sum| *sum <= most);
    count.fetch_update(Ordering::AcqRel, Ordering::Acquire, add).is_ok()
}

impl Account {
    /// The number of open requests of this kind, and its limit. `None`: the kind has no limit of its own.
    fn count_and_limit(&self, kind: Kind) -> Option<(&AtomicUsize, usize)> {
        let limits = &self.all.limits;
        match kind {
            Kind::Plain => None,
            Kind::Large => Some((&self.large, limits.large_requests_per_caller_max)),
            Kind::Stream => Some((&self.streams, limits.streams_per_caller_max)),
        }
    }

    /// Counts a request that is rejected because of the caller's role.
    pub(super) fn count_wrong_role(&self) {
        self.all.counts.role.add_one();
    }

    /// Checks the request rate and the open requests of this caller. The request counts until its slot is dropped.
    pub(super) fn admit(self: &Arc<Self>, role: Role, method: &Method, now: Instant) -> Result<Slot, Full> {
        let counts = &self.all.counts;
        let taken = self.bucket.lock().take(now);
        taken.map_err(|wait| {
            counts.rate.add_one();
            let (per_second, _) = self.all.limits.of_role(Some(role));
            Full::Rate { per_second, wait_ms: wait.as_millis() + 1 }
        })?;
        if !try_add_one(&self.requests, self.requests_max) {
            counts.at_once.add_one();
            return Err(Full::Requests { most: self.requests_max });
        }
        // If a later check fails, dropping the slot frees everything that it took.
        let mut slot = Slot { account: Arc::clone(self), kind: Kind::Plain, bytes: AtomicUsize::new(0) };
        if let Some((count, most)) = self.count_and_limit(method.kind) {
            if !try_add_one(count, most) {
                counts.at_once.add_one();
                return Err(match method.kind {
                    Kind::Stream => Full::Streams { most },
                    Kind::Plain | Kind::Large => Full::Large { most },
                });
            }
            slot.kind = method.kind;
        }
        Ok(slot)
    }
}

/// An open request. Dropping it frees what it took.
#[derive(Debug)]
pub(super) struct Slot {
    account: Arc<Account>,
    kind: Kind,
    bytes: AtomicUsize,
}

impl Slot {
    /// Reserves memory for received bytes.
    pub(super) fn reserve(&self, bytes: usize) -> Result<(), Full> {
        let (account, all) = (&self.account, &self.account.all);
        let most = all.limits.request_bytes_per_caller_max;
        if !add_within(&account.bytes, bytes, most) {
            all.counts.memory.add_one();
            return Err(Full::Bytes { most });
        }
        let most = all.limits.request_bytes_max;
        if !add_within(&all.bytes, bytes, most) {
            account.bytes.fetch_sub(bytes, Ordering::AcqRel);
            all.counts.memory.add_one();
            return Err(Full::AllBytes { most });
        }
        self.bytes.fetch_add(bytes, Ordering::AcqRel);
        Ok(())
    }

    /// Frees the memory of a message that was passed to its handler.
    pub(super) fn release(&self, bytes: usize) {
        let bytes = bytes.min(self.bytes.load(Ordering::Acquire));
        self.bytes.fetch_sub(bytes, Ordering::AcqRel);
        self.account.bytes.fetch_sub(bytes, Ordering::AcqRel);
        self.account.all.bytes.fetch_sub(bytes, Ordering::AcqRel);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.release(usize::MAX);
        if let Some((count, _)) = self.account.count_and_limit(self.kind) {
            count.fetch_sub(1, Ordering::AcqRel);
        }
        self.account.requests.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admission::access::find;

    fn accounts(change: impl FnOnce(&mut Limits)) -> Arc<Accounts> {
        let mut limits = Limits::default();
        change(&mut limits);
        Accounts::new(limits, Arc::default())
    }

    fn alpha() -> Identity {
        Identity::new("alpha", Role::Signer).unwrap()
    }

    #[test]
    fn what_a_request_took_is_given_back_when_it_ends() {
        let all = accounts(|limits| {
            limits.signer_requests_max = 2;
            limits.streams_per_caller_max = 1;
            limits.request_bytes_per_caller_max = 100;
            limits.request_bytes_max = 150;
        });
        let (one, two) = (all.of(Some(&alpha())), all.of(Some(&Identity::node(1))));
        assert!(Arc::ptr_eq(&one, &all.of(Some(&alpha()))), "connections of one owner share its account");
        let now = Instant::now();
        let [plain, stream] =
            ["/interlock.v1.Guard/Approve", "/interlock.v1.Guard/Session"].map(|path| find(path).unwrap());
        for _ in 0..3 {
            let first = one.admit(Role::Signer, stream, now).unwrap();
            let refused = one.admit(Role::Signer, stream, now).unwrap_err();
            assert_eq!(refused, Full::Streams { most: 1 });
            let second = one.admit(Role::Signer, plain, now).unwrap();
            assert_eq!(one.admit(Role::Signer, plain, now).unwrap_err(), Full::Requests { most: 2 });
            first.reserve(60).unwrap();
            assert_eq!(second.reserve(41), Err(Full::Bytes { most: 100 }));
            second.reserve(40).unwrap();
            let other = two.admit(Role::Node, plain, now).unwrap();
            assert_eq!(other.reserve(51), Err(Full::AllBytes { most: 150 }));
            first.release(10);
            other.reserve(51).unwrap();
        }
        let left = [&one.requests, &one.streams, &one.bytes, &two.bytes, &all.bytes];
        assert_eq!(left.map(|count| count.load(Ordering::Relaxed)), [0; 5]);
    }

    #[test]
    fn large_requests_have_their_own_limit_for_each_caller() {
        let all =
            accounts(|limits| (limits.large_requests_per_caller_max, limits.streams_per_caller_max) = (2, 1));
        let (one, two, now) = (all.of(Some(&alpha())), all.of(None), Instant::now());
        let [large, plain, stream] = ["Operator/ListKeys", "Guard/Approve", "Guard/Session"]
            .map(|name| find(&format!("/interlock.v1.{name}")).unwrap());
        for _ in 0..2 {
            let _open =
                [large, large, plain, stream].map(|method| one.admit(Role::Signer, method, now).unwrap());
            for _ in 0..2 {
                assert_eq!(one.admit(Role::Signer, large, now).unwrap_err(), Full::Large { most: 2 });
            }
            two.admit(Role::Viewer, large, now).unwrap();
        }
    }

    #[test]
    fn each_caller_has_the_rate_of_its_role_and_twice_as_much_at_once() {
        let all = accounts(|limits| (limits.signer_requests_per_s, limits.operator_requests_per_s) = (16, 8));
        let plain = find("/interlock.v1.Guard/Approve").unwrap();
        for (role, per_second, wait_ms) in
            [(Role::Signer, 16, 63), (Role::Operator, 8, 126), (Role::Viewer, 8, 126)]
        {
            let account = all.of(Some(&Identity::new("alpha", role).unwrap()));
            let now = Instant::now();
            let admitted = |at: Instant| {
                (0..100).map(|_| u32::from(account.admit(role, plain, at).is_ok())).sum::<u32>()
            };
            assert_eq!(admitted(now), 2 * per_second);
            assert_eq!(account.admit(role, plain, now).unwrap_err(), Full::Rate { per_second, wait_ms });
            assert_eq!(admitted(now + std::time::Duration::from_secs(1)), per_second);
        }
    }
}
