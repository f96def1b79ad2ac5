//! Counts the open requests of each caller, over all its connections, and of all callers together.

use crate::api::admission::access::{Kind, Method};
use crate::api::admission::bucket::Bucket;
use crate::common::metrics::AdmissionCounts;
use crate::config::Limits;
use interlock_host::Mutex;
use interlock_proto::{Identity, Role};
use interlock_tls::OwnerError;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The caller at the other end of a connection. Every request of the connection has it as an extension.
#[derive(Debug, Clone)]
pub(crate) struct CallerInfo {
    /// Read from the certificate that TLS has verified.
    pub(crate) owner: Result<Identity, OwnerError>,
    pub(crate) address: std::net::IpAddr,
    pub(super) account: Arc<Account>,
}

/// All callers of one port.
#[derive(Debug)]
pub(crate) struct Accounts {
    pub(crate) limits: Limits,
    pub(crate) counts: Arc<AdmissionCounts>,
    connections: Arc<Semaphore>,
    /// Bytes of all requests that are not answered yet.
    bytes: AtomicUsize,
    by_owner: Mutex<BTreeMap<Option<Identity>, Weak<Account>>>,
}

/// One caller: the owner of a certificate.
#[derive(Debug)]
pub(super) struct Account {
    all: Arc<Accounts>,
    bucket: Mutex<Bucket>,
    connections: Arc<Semaphore>,
    requests: Arc<Semaphore>,
    large: Arc<Semaphore>,
    streams: Arc<Semaphore>,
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
        let connections = Arc::new(Semaphore::new(limits.connections_max));
        Arc::new(Self { limits, counts, connections, bytes: AtomicUsize::new(0), by_owner: Mutex::default() })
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
            connections: Arc::new(Semaphore::new(self.limits.connections_per_caller_max)),
            requests: Arc::new(Semaphore::new(requests_max)),
            large: Arc::new(Semaphore::new(self.limits.large_requests_per_caller_max)),
            streams: Arc::new(Semaphore::new(self.limits.streams_per_caller_max)),
            bytes: AtomicUsize::new(0),
        });
        accounts.insert(owner.cloned(), Arc::downgrade(&account));
        account
    }
}

/// Takes one of a limited number of things, without waiting.
pub(super) fn try_take(free: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    Arc::clone(free).try_acquire_owned().ok()
}

fn add_within(count: &AtomicUsize, more: usize, most: usize) -> bool {
    let add = |now: usize| now.checked_add(more).filter(|sum| *sum <= most);
    count.try_update(Ordering::AcqRel, Ordering::Acquire, add).is_ok()
}

impl Account {
    /// Counts a connection for this caller and for its port, until the result is dropped.
    pub(super) fn connect(&self) -> Option<[OwnedSemaphorePermit; 2]> {
        Some([try_take(&self.connections)?, try_take(&self.all.connections)?])
    }

    /// Counts a request that is rejected because of the caller's role.
    pub(super) fn count_wrong_role(&self) {
        self.all.counts.role.add_one();
    }

    /// Checks the request rate and the open requests of this caller. The request counts until its slot is dropped.
    pub(super) fn admit(self: &Arc<Self>, role: Role, method: &Method, now: Instant) -> Result<Slot, Full> {
        let Accounts { limits, counts, .. } = &*self.all;
        let (per_second, requests_max) = limits.of_role(Some(role));
        let taken = self.bucket.lock().take(now);
        taken.map_err(|wait| {
            counts.rate.add_one();
            Full::Rate { per_second, wait_ms: wait.as_millis() + 1 }
        })?;
        let take = |free, full| try_take(free).ok_or(full).inspect_err(|_| counts.at_once.add_one());
        let open = take(&self.requests, Full::Requests { most: requests_max })?;
        let of_kind = match method.kind {
            Kind::Plain => None,
            Kind::Large => {
                Some(take(&self.large, Full::Large { most: limits.large_requests_per_caller_max })?)
            }
            Kind::Stream => Some(take(&self.streams, Full::Streams { most: limits.streams_per_caller_max })?),
        };
        Ok(Slot { account: Arc::clone(self), bytes: AtomicUsize::new(0), _of_kind: of_kind, _open: open })
    }
}

/// An open request. Dropping it frees what it took.
#[derive(Debug)]
pub(super) struct Slot {
    account: Arc<Account>,
    bytes: AtomicUsize,
    _of_kind: Option<OwnedSemaphorePermit>,
    _open: OwnedSemaphorePermit,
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
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::admission::access::find;

    impl CallerInfo {
        /// What a connection of this owner would have.
        pub(crate) fn of(owner: Identity) -> Self {
            let account = Accounts::new(Limits::default(), Arc::default()).of(Some(&owner));
            Self { owner: Ok(owner), address: [127, 0, 0, 1].into(), account }
        }
    }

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
        assert_eq!([&one.requests, &one.streams].map(|free| free.available_permits()), [2, 1]);
        let left = [&one.bytes, &two.bytes, &all.bytes];
        assert_eq!(left.map(|count| count.load(Ordering::Relaxed)), [0; 3]);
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
