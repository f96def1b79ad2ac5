//! Where the guarded identity is seen: by the judges, and by the hosts themselves.
//!
//! A judge accepts only one connection of a node ID, so it would not show a second one. That is why the hosts are
//! asked too. If both have the identity at once, the sightings alternate.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde_json::json;

use super::chain::{JUDGES, call, peer_address};
use crate::Outcome;
use crate::guard::require;
use crate::identity::HOSTS;

/// A time in which the identity was seen on only one host.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stay {
    pub(super) host: &'static str,
    /// When a judge first and last had it as a peer.
    connected: Option<(Instant, Instant)>,
}

pub(super) struct Sightings {
    identity: String,
    stays: Mutex<Vec<Stay>>,
}

impl Sightings {
    pub(super) fn new(identity: &str) -> Self {
        Self { identity: identity.to_owned(), stays: Mutex::default() }
    }

    pub(super) fn stays(&self) -> MutexGuard<'_, Vec<Stay>> {
        self.stays.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks each node once. They are asked one after the other, so the sightings are in order.
    pub(super) fn look(&self) {
        for host in HOSTS {
            let own = call(host, "/ext/info", "info.getNodeID", &json!({}));
            if matches!(own, Ok(own) if own["nodeID"] == self.identity) {
                self.record(host, None);
            }
        }
        for judge in JUDGES {
            if let Ok(host) = self.seen_by(judge) {
                self.record(host, Some(Instant::now()));
            }
        }
    }

    fn record(&self, host: &'static str, connected_at: Option<Instant>) {
        let mut stays = self.stays();
        let mut stay = stays.pop_if(|last| last.host == host).unwrap_or(Stay { host, connected: None });
        if let Some(now) = connected_at {
            stay.connected = Some((stay.connected.map_or(now, |(first, _)| first), now));
        }
        stays.push(stay);
    }

    /// The host whose address the identity has signed for this judge.
    fn seen_by(&self, judge: &str) -> Outcome<&'static str> {
        let answer = call(judge, "/ext/info", "info.peers", &json!({"nodeIDs": [self.identity]}))?;
        let host = HOSTS.into_iter().find(|host| answer["peers"][0]["publicIP"] == peer_address(host));
        Ok(host.ok_or_else(|| format!("{judge} has the peers {answer}"))?)
    }

    /// Each judge must have the identity as a peer on `host`, and must count it as a connected validator.
    pub(super) fn require_on(&self, host: &str) -> Outcome<()> {
        for judge in JUDGES {
            let seen = self.seen_by(judge)?;
            require(seen == host, format!("{judge} sees it on {seen}"))?;
            let only = json!({"nodeIDs": [self.identity]});
            let answer = call(judge, "/ext/bc/P", "platform.getCurrentValidators", &only)?;
            require(answer["validators"][0]["connected"] == true, format!("{judge} has {answer}"))?;
        }
        Ok(())
    }
}

/// For each move, the time in which no judge had the identity as a peer. `None`: one of the stays had no judge.
pub(super) fn gaps(stays: &[Stay]) -> Vec<Option<Duration>> {
    let gap = |pair: &[Stay]| Some(pair[1].connected?.0 - pair[0].connected?.1);
    stays.windows(2).map(gap).collect()
}
