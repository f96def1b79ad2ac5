//! Looks up the names of all connections of a process.
//!
//! If the first name server is dead, each lookup takes 5 s, and no connection waits that long. So a lookup outlasts its
//! caller, and the next caller gets its answer. Invariant: each name has at most one lookup at a time.

use crate::Mutex;
use dns_lookup::{AddrInfoHints, LookupErrorKind, SockType};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A known address is used if a lookup takes longer. A working name server is faster, so a new address counts at once.
const NEW_ANSWER_WAIT: Duration = Duration::from_millis(100);

pub(crate) static NAMES: LazyLock<Names> = LazyLock::new(|| Names::new(ask_system));

#[derive(Debug, Clone, PartialEq, Eq)]
enum Answer {
    Addresses(Vec<IpAddr>),
    /// A name server says that the name has no address, as for a pod that has ended.
    Absent(String),
    /// No name server has answered.
    Unknown(String),
}

/// Whether a connection checks who answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Peer {
    /// It keeps the last address of an absent name. If a private name server is down, a public one denies the name.
    Verified,
    /// Another machine may have got the address of an absent name, and must not get our secrets.
    Unverified,
}

#[derive(Debug, Default)]
struct Name {
    /// Of the last lookup that has found addresses.
    known: Vec<IpAddr>,
    /// A name server has said since then that there is none.
    is_absent: bool,
    /// Why the last lookup found nothing.
    failure: Option<String>,
    running_since: Option<Instant>,
}

type Ask = dyn Fn(&str) -> Answer + Send + Sync;

pub(crate) struct Names {
    ask: Arc<Ask>,
    /// The names come from settings, so they are few.
    names: Mutex<BTreeMap<String, watch::Sender<Name>>>,
}

impl Names {
    fn new(ask: impl Fn(&str) -> Answer + Send + Sync + 'static) -> Self {
        Self { ask: Arc::new(ask), names: Mutex::default() }
    }

    /// Waits at most `limit` for a name whose addresses are unknown.
    pub(crate) async fn resolve(&self, host: &str, peer: Peer, limit: Duration) -> io::Result<Vec<IpAddr>> {
        if let Ok(address) = host.parse() {
            return Ok(vec![address]);
        }
        let name = self.names.lock().entry(host.to_owned()).or_default().clone();
        let began = self.start_lookup(host, &name)?;

        let until =
            if name.borrow().has_address(peer) { began + NEW_ANSWER_WAIT } else { Instant::now() + limit };
        let mut changes = name.subscribe();
        let has_ended =
            timeout_at(until, changes.wait_for(|name| name.running_since != Some(began))).await.is_ok();

        let name = name.borrow();
        match &name.failure {
            _ if name.has_address(peer) => Ok(name.known.clone()),
            Some(failure) if has_ended => {
                Err(io::Error::other(format!("the lookup of {host} failed: {failure}")))
            }
            _ => Err(io::Error::other(format!(
                "the lookup of {host} has no answer after {} ms: check the name servers",
                began.elapsed().as_millis()
            ))),
        }
    }

    async fn wait_for_any<'a>(&self, hosts: impl IntoIterator<Item = &'a str>, limit: Duration) {
        let lookups = hosts.into_iter().map(|host| self.resolve(host, Peer::Verified, limit));
        let mut lookups: FuturesUnordered<_> = lookups.collect();
        while let Some(Err(_)) = lookups.next().await {}
    }

    /// Returns when the running lookup began. It has its own thread, because a process that ends waits for the threads
    /// of its runtime.
    fn start_lookup(&self, host: &str, name: &watch::Sender<Name>) -> io::Result<Instant> {
        let mut result = Ok(Instant::now());
        name.send_if_modified(|state| {
            if let Some(since) = state.running_since {
                result = Ok(since);
                return false;
            }

            let (ask, host, name) = (Arc::clone(&self.ask), host.to_owned(), name.clone());
            let look_up = move || {
                let answer = ask(&host);
                name.send_modify(|state| state.finish(answer));
            };
            let thread = std::thread::Builder::new().name("lookup".to_owned()).spawn(look_up);
            result = thread.map(|_| *state.running_since.insert(Instant::now()));
            false
        });
        result
    }
}

impl Name {
    fn has_address(&self, peer: Peer) -> bool {
        !self.known.is_empty() && (peer == Peer::Verified || !self.is_absent)
    }

    fn finish(&mut self, answer: Answer) {
        self.running_since = None;
        match answer {
            Answer::Addresses(addresses) => *self = Self { known: addresses, ..Self::default() },
            Answer::Absent(failure) => (self.is_absent, self.failure) = (true, Some(failure)),
            Answer::Unknown(failure) => self.failure = Some(failure),
        }
    }
}

/// Returns when one of these names has an address, all lookups have failed, or `limit` has passed.
pub async fn wait_for_any_address<'a>(hosts: impl IntoIterator<Item = &'a str>, limit: Duration) {
    NAMES.wait_for_any(hosts, limit).await;
}

fn ask_system(host: &str) -> Answer {
    let hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    match dns_lookup::getaddrinfo(Some(host), None, Some(hints)) {
        Ok(found) => Answer::Addresses(found.flatten().map(|info| info.sockaddr.ip()).collect()),
        Err(error) if matches!(error.kind(), LookupErrorKind::NoName | LookupErrorKind::NoData) => {
            Answer::Absent(io::Error::from(error).to_string())
        }
        Err(error) => Answer::Unknown(io::Error::from(error).to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    const SHORT: Duration = Duration::from_millis(5);
    const LONG: Duration = Duration::from_secs(30);

    /// Each lookup ends with the next answer that the test sends.
    fn names() -> (Names, mpsc::Sender<Answer>) {
        let (answers, asked) = mpsc::channel();
        let asked = Mutex::new(asked);
        (Names::new(move |_| asked.lock().recv().unwrap_or(Answer::Unknown(String::new()))), answers)
    }

    fn address(number: u8) -> Vec<IpAddr> {
        vec![IpAddr::from([192, 0, 2, number])]
    }

    /// Bugs: each lookup took 5 s, and its caller gave up after 1 s. So a signer never connected. A second name server
    /// that lacked the names of the guard nodes ended their connections.
    ///
    /// Each sequence of three late answers is tried.
    #[tokio::test]
    async fn a_caller_gets_the_newest_address_that_a_name_server_has_given() {
        let all = [
            Answer::Addresses(address(1)),
            Answer::Addresses(address(2)),
            Answer::Absent("absent".to_owned()),
            Answer::Unknown("dead".to_owned()),
        ];
        let sequences = (0..64).map(|number: usize| [number / 16, number / 4 % 4, number % 4]);
        let cases = sequences.flat_map(|sequence| [(sequence, Peer::Verified), (sequence, Peer::Unverified)]);
        let run = async |(sequence, peer): ([usize; 3], Peer)| {
            let (names, answers) = names();
            let mut expected = None;
            for answer in sequence.map(|index| all[index].clone()) {
                for _ in 0..2 {
                    assert_eq!(names.resolve("guard", peer, SHORT).await.ok(), expected, "{sequence:?}");
                }
                match &answer {
                    Answer::Addresses(addresses) => expected = Some(addresses.clone()),
                    Answer::Absent(_) if peer == Peer::Unverified => expected = None,
                    Answer::Absent(_) | Answer::Unknown(_) => {}
                }
                answers.send(answer).unwrap();
                let mut name = names.names.lock()["guard"].subscribe();
                name.wait_for(|name| name.running_since.is_none()).await.unwrap();
            }
            assert_eq!(names.resolve("guard", peer, SHORT).await.ok(), expected, "{sequence:?}");
        };
        futures::future::join_all(cases.map(run)).await;
    }

    /// Bug: while the first name server was dead, each command gave up before the second one answered.
    #[tokio::test]
    async fn a_process_waits_for_its_first_address_only() {
        let (names, answers) = names();
        let answer = async {
            tokio::time::sleep(SHORT * 10).await;
            answers.send(Answer::Addresses(address(1))).unwrap();
        };
        let connect = async {
            names.wait_for_any(["guard"], LONG).await;
            names.resolve("guard", Peer::Verified, Duration::ZERO).await.unwrap()
        };
        assert_eq!(tokio::join!(connect, answer).0, address(1));

        let with_silent_name = names.wait_for_any(["silent", "192.0.2.2"], LONG * 2);
        tokio::time::timeout(LONG, with_silent_name).await.unwrap();
    }

    #[tokio::test]
    async fn each_error_names_the_lookup() {
        let (names, answers) = names();
        let late = names.resolve("guard", Peer::Unverified, SHORT).await.unwrap_err().to_string();
        assert!(late.starts_with("the lookup of guard has no answer after"), "{late}");

        let answer = async { answers.send(Answer::Absent("why".to_owned())).unwrap() };
        let (absent, ()) = tokio::join!(biased; names.resolve("guard", Peer::Unverified, LONG), answer);
        assert_eq!(absent.unwrap_err().to_string(), "the lookup of guard failed: why");
    }

    #[tokio::test]
    async fn the_system_knows_this_machine_and_an_address_needs_no_lookup() {
        assert!(
            NAMES.resolve("localhost", Peer::Unverified, LONG).await.unwrap().iter().all(IpAddr::is_loopback)
        );
        assert_eq!(names().0.resolve("192.0.2.1", Peer::Unverified, SHORT).await.unwrap(), address(1));
    }

    /// Bug: while the name servers did not answer, each command and each stop of a service took 10 seconds.
    #[test]
    fn a_lookup_that_hangs_does_not_hold_up_the_end_of_the_process() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let (names, _silent_server) = names();
        runtime.block_on(names.resolve("guard", Peer::Unverified, SHORT)).unwrap_err();
        let began = std::time::Instant::now();
        runtime.shutdown_timeout(LONG);
        assert!(began.elapsed() < Duration::from_secs(20));
    }
}
