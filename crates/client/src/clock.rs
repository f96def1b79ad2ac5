//! Compares the clock of this machine with the clocks of the guard nodes.

use crate::operator::{OperatorClient, STATUS_TIMEOUT};
use futures::future::join_all;
use interlock_proto::v1;
use interlock_proto::v1::membership_client::MembershipClient;
use std::time::{Duration, SystemTime};
use tonic::metadata::MetadataMap;

/// The header with the time has no fractions of a second.
const RESOLUTION: Duration = Duration::from_secs(1);

impl OperatorClient {
    /// How far the clock of this machine is ahead of the clock of each guard node that answers. Returns the smallest
    /// difference; zero if a guard node is ahead. `None`: no guard node answered with its time.
    pub async fn clock_ahead(&self) -> Option<Duration> {
        let channels = self.leader.channels();
        channels.ready().await;
        let ask = |node_id| async move {
            let mut rpc = MembershipClient::new(channels.channel(node_id)?);
            let asked = SystemTime::now();
            // Every answer has the time, so the answer itself does not matter.
            let answer = rpc.members(v1::MembersRequest { local: true });
            let answered = match tokio::time::timeout(STATUS_TIMEOUT, answer).await.ok()? {
                Ok(answer) => time_in(answer.metadata()),
                Err(status) => time_in(status.metadata()),
            };
            Some(ahead_of(asked, answered?))
        };
        join_all(channels.node_ids().map(ask)).await.into_iter().flatten().min()
    }
}

/// The time at which a node answered: the header `date`, which every HTTP server sends.
fn time_in(metadata: &MetadataMap) -> Option<SystemTime> {
    httpdate::parse_http_date(metadata.get("date")?.to_str().ok()?).ok()
}

/// How far this machine was certainly ahead when it asked.
fn ahead_of(asked: SystemTime, answered: SystemTime) -> Duration {
    asked.duration_since(answered + RESOLUTION).unwrap_or(Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Channels;
    use crate::fake_guard::FakeGuard;
    use interlock_proto::Role;

    #[tokio::test]
    async fn guard_nodes_tell_their_time() {
        let guard = FakeGuard::start(3).await;
        let tls = guard.tls("ops", Role::Operator).load().unwrap();
        let client = OperatorClient::new(Channels::new(&guard.endpoints, &tls).unwrap(), STATUS_TIMEOUT);
        assert_eq!(client.clock_ahead().await, Some(Duration::ZERO), "it is the same clock");
    }

    #[test]
    fn only_what_is_certain_counts_as_ahead() {
        let mut metadata = MetadataMap::new();
        assert_eq!(time_in(&metadata), None);
        metadata.insert("date", "Wed, 23 Dec 2026 04:50:00 GMT".parse().unwrap());
        let answered = time_in(&metadata).unwrap();
        let after = |seconds| ahead_of(answered + Duration::from_secs(seconds), answered);
        assert_eq!([after(0), after(1), after(5400)], [0, 0, 5399].map(Duration::from_secs));
        assert_eq!(ahead_of(answered - Duration::from_secs(90), answered), Duration::ZERO, "it is behind");
    }
}
