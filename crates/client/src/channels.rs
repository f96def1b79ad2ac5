//! One long-lived channel to each guard node.
//!
//! A channel connects on its first use and again after each loss, always with the current certificates. The server's
//! certificate must contain the name of the node (`<id>.node.interlock`), whatever the address is. So TLS itself
//! refuses another node at the same address.

use crate::config::{GuardEndpoint, TlsMaterial, host_and_port};
use crate::follower::Followers;
use crate::members::Members;
use interlock_host::Mutex;
use interlock_proto::Identity;
use interlock_tls::{DialAddress, Of};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::transport::{Channel, Endpoint};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_000);
/// How often a connection without traffic is probed.
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(1_000);
/// If a probe gets no answer for this long, the connection is closed.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_millis(2_000);
/// Most guard nodes in the configuration of a client.
pub const GUARD_NODES_MAX: usize = 15;

/// Why the `[[guard]]` sections of a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ChannelsError {
    #[error("{count} guard nodes are configured: give 1 to {GUARD_NODES_MAX} [[guard]] sections")]
    Count { count: usize },
    #[error("guard node {id} is configured twice: give each node one [[guard]] section")]
    Duplicate { id: u64 },
    #[error("guard node {id}: {address:?} is not host:port or [IPv6]:port")]
    Address { id: u64, address: String },
    #[error("guard node {id}: {address:?} is not on this machine: unencrypted connections are local only")]
    InClear { id: u64, address: String },
}

#[derive(Debug)]
pub(crate) struct Node {
    address: DialAddress,
    pub(crate) channel: Channel,
    barred: AtomicBool,
}

type Nodes = BTreeMap<u64, Node>;

/// The channels to all guard nodes. Cheap to clone. Clones share the connections.
#[derive(Debug, Clone)]
pub struct Channels {
    nodes: watch::Sender<Nodes>,
    /// Decides which nodes there are. Only [`Self::update`] changes it.
    pub(crate) members: watch::Sender<Members>,
    /// `None`: in clear.
    pub(crate) tls: Option<TlsMaterial>,
    /// The task of [`Self::following`]. It ends with the last clone.
    pub(crate) watcher: Option<Arc<JoinSet<()>>>,
    pub(crate) followers: Arc<Mutex<Followers>>,
}

impl Channels {
    /// Creates channels with mTLS. Does not connect yet. Call it inside a tokio runtime.
    pub fn new(endpoints: &[GuardEndpoint], tls: &TlsMaterial) -> Result<Self, ChannelsError> {
        Self::build(endpoints, Some(tls.clone()))
    }

    fn build(endpoints: &[GuardEndpoint], tls: Option<TlsMaterial>) -> Result<Self, ChannelsError> {
        let members = watch::Sender::new(Members::new(parse(endpoints)?));
        let channels =
            Self { nodes: watch::Sender::default(), members, tls, watcher: None, followers: Arc::default() };
        let nodes = endpoints.iter().map(|guard| Ok((guard.id, channels.dial(guard.id, &guard.address)?)));
        channels.nodes.send_replace(nodes.collect::<Result<_, _>>()?);
        Ok(channels)
    }

    /// Applies a changed configuration. If the address of a node changed, the next connection uses the new address.
    /// Open connections to remaining nodes stay open. Unencrypted channels do not change. An error changes nothing.
    pub fn set_endpoints(&self, endpoints: &[GuardEndpoint]) -> Result<(), ChannelsError> {
        if self.tls.is_some() {
            let configured = parse(endpoints)?;
            self.update(|members| members.configured = configured);
        }
        Ok(())
    }

    /// Changes what is known of the members. Adds channels for new nodes, and drops those of removed ones.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Members)) {
        self.members.send_if_modified(|members| {
            let before = members.clone();
            change(members);
            members.learn();
            let (old, new) = (before.addresses(), members.addresses());
            // An answer at one address says nothing about another.
            members.answers.retain(|id, _| new.get(id).is_some_and(|all| old.get(id) == Some(all)));
            self.nodes.send_if_modified(|nodes| {
                for (id, _) in nodes.extract_if(.., |id, _| !new.contains_key(id)) {
                    tracing::info!(node = id, "guard node is no longer used");
                }
                for (&id, addresses) in &new {
                    let address = &addresses[0];
                    match nodes.get(&id) {
                        Some(node) if old[&id][0] == *address && addresses.contains(&node.address.get()) => {
                            continue;
                        }
                        Some(node) => node.address.set(address),
                        None => nodes.extend(self.dial(id, address).map(|node| (id, node))),
                    }
                    tracing::info!(node = id, %address, "guard node has a new address");
                }
                !old.keys().eq(new.keys())
            });
            *members != before
        });
    }

    /// The earlier name of [`Self::set_endpoints`].
    pub fn follow(&self, endpoints: &[GuardEndpoint]) -> Result<(), ChannelsError> {
        self.set_endpoints(endpoints)
    }

    /// A new channel, which is not in use yet. TLS checks the name of the node at any address.
    pub(crate) fn dial(&self, id: u64, address: &str) -> Result<Node, ChannelsError> {
        let endpoint = endpoint(id, address)?;
        let address = DialAddress::new(address);
        let channel = match &self.tls {
            Some(tls) => {
                endpoint.connect_with_connector_lazy(tls.connector(&Identity::node(id)).at(address.clone()))
            }
            None => endpoint.connect_lazy(),
        };
        Ok(Node { address, channel, barred: AtomicBool::new(false) })
    }

    /// Uses this channel for a node from now on.
    pub(crate) fn replace(&self, id: u64, node: Node) {
        tracing::warn!(
            node = id,
            address = node.address.get(),
            "guard node answers only at its other address"
        );
        self.nodes.send_if_modified(|nodes| {
            nodes.entry(id).and_modify(|known| *known = node);
            false
        });
    }

    /// Notifies when a node is added or removed.
    pub(crate) fn changes(&self) -> watch::Receiver<impl Sized + use<>> {
        self.nodes.subscribe()
    }

    /// Channels without encryption and identities, for tests with a server in the same process. They only connect to
    /// this machine.
    pub fn plaintext(endpoints: &[GuardEndpoint]) -> Result<Self, ChannelsError> {
        for GuardEndpoint { id, address } in endpoints {
            let host = host_and_port(address).map(|(host, _)| host.parse::<IpAddr>());
            if host.is_some_and(|host| !host.is_ok_and(|host| host.is_loopback())) {
                return Err(ChannelsError::InClear { id: *id, address: address.clone() });
            }
        }
        Self::build(endpoints, None)
    }

    /// IDs of the known nodes, in ascending order.
    pub fn node_ids(&self) -> impl Iterator<Item = u64> + use<> {
        let ids: Vec<u64> = self.nodes.borrow().keys().copied().collect();
        ids.into_iter()
    }

    /// The channel to a node; `None` if the node is not known.
    pub fn channel(&self, node_id: u64) -> Option<Channel> {
        self.nodes.borrow().get(&node_id).map(|node| node.channel.clone())
    }

    /// The address that is used for a node.
    pub fn address(&self, node_id: u64) -> Option<String> {
        self.nodes.borrow().get(&node_id).map(|node| node.address.get())
    }

    /// Waits at most `limit` until the name of one node has an address.
    pub async fn wait_for_any_address(&self, limit: Duration) {
        let addresses: Vec<String> = self.node_ids().filter_map(|id| self.address(id)).collect();
        let hosts = addresses.iter().filter_map(|address| Some(host_and_port(address)?.0));
        interlock_host::wait_for_any_address(Vec::from_iter(hosts), limit).await;
    }

    /// When the current certificate expires, in seconds since 1970; `None` without encryption.
    pub(crate) fn certificate_expires_at(&self) -> Option<i64> {
        let expiries = self.tls.as_ref()?.status().expiries;
        expiries.iter().find(|expiry| expiry.of == Of::Own).map(|expiry| expiry.at_unix_seconds)
    }

    /// Sets whether a node belongs to another cluster. Such a node gets no requests.
    pub(crate) fn set_barred(&self, node_id: u64, barred: bool) {
        if let Some(node) = self.nodes.borrow().get(&node_id) {
            node.barred.store(barred, Ordering::Relaxed);
        }
    }

    /// Whether a node may get requests.
    pub(crate) fn is_usable(&self, node_id: u64) -> bool {
        self.is_allowed(&self.members.borrow(), node_id)
            && self.nodes.borrow().get(&node_id).is_some_and(|node| !node.barred.load(Ordering::Relaxed))
    }

    pub(crate) fn is_allowed(&self, members: &Members, node_id: u64) -> bool {
        members.allows(node_id, || self.address(node_id).unwrap_or_default())
    }
}

fn parse(endpoints: &[GuardEndpoint]) -> Result<BTreeMap<u64, String>, ChannelsError> {
    if endpoints.is_empty() || endpoints.len() > GUARD_NODES_MAX {
        return Err(ChannelsError::Count { count: endpoints.len() });
    }
    let mut addresses = BTreeMap::new();
    for GuardEndpoint { id, address } in endpoints {
        endpoint(*id, address)?;
        if addresses.insert(*id, address.clone()).is_some() {
            return Err(ChannelsError::Duplicate { id: *id });
        }
    }
    Ok(addresses)
}

/// The connector handles TLS, so the channel itself does not use it.
pub(crate) fn endpoint(id: u64, address: &str) -> Result<Endpoint, ChannelsError> {
    let failed = || ChannelsError::Address { id, address: address.to_owned() };
    host_and_port(address).ok_or_else(failed)?;
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|_| failed())?;
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        // Late answers to canceled requests are not an error of the node. By default, 1,024 of them close the
        // connection, and the session with it.
        .http2_max_local_error_reset_streams(None))
}

/// The hint for an address whose server does not have the requested service.
pub(crate) const OTHER_PORT: &str =
    "is not its client port: use the address of [listen] clients in its node.toml";

/// The hint for a guard node that lacks a call.
const TOO_OLD: &str = "the guard node runs an older release. Upgrade all guard nodes first; from a release before \
    0.4.0, go through 0.4.0 (docs/operating/upgrading.md)";

/// Whether the port belongs to another service, such as the port for peers. If only one method is missing, the node
/// names it.
pub(crate) fn is_other_port(status: &tonic::Status) -> bool {
    status.code() == tonic::Code::Unimplemented && status.message().is_empty()
}

/// The error of a failed call in one line. If the transport failed, it lists the causes; otherwise, it is the server's
/// message.
pub(crate) fn status_text(status: &tonic::Status) -> String {
    match std::error::Error::source(status) {
        None if is_other_port(status) => format!("the address {OTHER_PORT}"),
        None if status.code() == tonic::Code::Unimplemented => {
            format!("{}: {TOO_OLD}", status.message())
        }
        None if status.message().is_empty() => status.code().description().to_owned(),
        None => status.message().to_owned(),
        Some(cause) => {
            let causes = std::iter::successors(Some(cause), |&cause| cause.source());
            let mut causes: Vec<String> = causes.map(ToString::to_string).collect();
            // Some layers repeat the error that they pass on.
            causes.dedup();
            if causes.len() > 1 {
                causes.retain(|cause| cause != "transport error");
            }
            causes.join(": ")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(id: u64, address: &str) -> GuardEndpoint {
        GuardEndpoint { id, address: address.to_owned() }
    }

    #[tokio::test]
    async fn unsound_sections_are_refused() {
        let refused = |guards: &[GuardEndpoint]| Channels::plaintext(guards).unwrap_err();
        assert!(matches!(refused(&[]), ChannelsError::Count { count: 0 }));
        let twice = [guard(1, "127.0.0.1:7401"), guard(1, "127.0.0.1:7411")];
        assert!(matches!(refused(&twice), ChannelsError::Duplicate { id: 1 }));
        for address in ["127.0.0.1", "127.0.0.1:", "127.0.0.1:0", "127.0.0.1:70000", "1 2:1", "::1:7401"] {
            assert!(
                matches!(refused(&[guard(2, address)]), ChannelsError::Address { id: 2, .. }),
                "{address}"
            );
        }
        Channels::plaintext(&[guard(1, "[::1]:7401"), guard(2, "127.0.0.2:7401")]).unwrap();
    }

    #[tokio::test]
    async fn nothing_in_clear_leaves_this_machine() {
        for address in ["192.0.2.1:7401", "[2001:db8::1]:7401", "node-b:7401", "localhost:7401"] {
            let refused = Channels::plaintext(&[guard(1, address)]);
            assert!(matches!(refused, Err(ChannelsError::InClear { id: 1, .. })), "{address}: {refused:?}");
        }
    }
}
