//! Gives each validator node to one signer, because a node listens to one only.
//!
//! A node goes to a signer that is known to reach it: first to the one on the same host, else to the one with the
//! fewest nodes of this key. Invariant: the result has a row for each node of the input, and for each signer of each
//! key. A row has a note unless it connects a signer to an address of the input.

use crate::setup::args::SignerArg;
use interlock_signer::{Address, NODES_PER_KEY_MAX};
use serde::Serialize;
use std::collections::BTreeMap;

/// The usual port at which CometBFT nodes wait for their signer.
const USUAL_PORT: u16 = 26659;
/// Further ports are this far apart, because a node also uses the ports beside its own.
const PORT_STEP: usize = 100;
/// These hosts are another machine for each signer.
const LOCAL_HOSTS: [&str; 4] = ["localhost", "127.0.0.1", "::1", "0.0.0.0"];

/// An address of a validator node, from a file or from `--node`.
pub(super) struct Listing {
    /// `None`: the input does not name the key, as in Horcrux.
    pub(super) key: Option<String>,
    pub(super) address: Address,
    /// The index of the signer that reaches it. `None`: all do.
    pub(super) signer: Option<usize>,
}

/// A row of the report. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub(super) struct Assignment {
    pub(super) key_name: Option<String>,
    /// `None`: no signer got this node.
    pub(super) signer: Option<String>,
    /// `None`: the signer has no node.
    pub(super) address: Option<String>,
    pub(super) note: Option<&'static str>,
}

pub(super) const MADE_UP: &str = "made up: set priv_validator_laddr of a node to it, or give --node";
pub(super) const NO_NODE: &str = "no validator node: it helps to sign, but cannot take over";
pub(super) const NO_KEY: &str = "not used: if it serves one of the keys, give --node KEY=ADDRESS";
pub(super) const TAKEN: &str = "not used: this node serves another key";
pub(super) const TOO_MANY: &str = "not used: its signers have as many nodes as they can serve";

/// One validator node, however many files list it.
struct Node {
    host: String,
    /// A port, or the path of a socket.
    socket: String,
    key: Option<String>,
    /// The signers that reach it, each with its address for it.
    routes: BTreeMap<usize, Address>,
}

impl Node {
    fn new(Listing { key, address, signer }: Listing, signers: &[SignerArg]) -> Self {
        let (host, socket) = match &address {
            Address::Tcp { host, port, .. } | Address::Noise { host, port, .. } => {
                (host.to_lowercase(), port.to_string())
            }
            Address::Unix { path } => (LOCAL_HOSTS[0].to_owned(), path.display().to_string()),
        };
        // Only one machine reaches a local address. If the input does not say which, it is the first.
        let local = LOCAL_HOSTS.contains(&&*host).then(|| signer.unwrap_or(0));
        let reaching = (0..signers.len()).filter(|index| local.or(signer).is_none_or(|only| only == *index));
        let routes = reaching.map(|index| (index, address.clone())).collect();
        Self { host: local.map_or(host, |index| bare_host(&signers[index])), socket, key, routes }
    }

    fn is(&self, other: &Self) -> bool {
        (&self.host, &self.socket) == (&other.host, &other.socket)
    }

    fn unused(&self, note: &'static str) -> Assignment {
        let address = self.routes.values().next().map(Address::to_string);
        Assignment { key_name: self.key.clone(), signer: None, address, note: Some(note) }
    }
}

fn bare_host(signer: &SignerArg) -> String {
    signer.host().trim_matches(['[', ']']).to_lowercase()
}

/// `keys` has the name of each key, and whether it is split. `listed` is from files, and `given` from `--node`.
pub(super) fn assign(
    keys: &[(&str, bool)],
    signers: &[SignerArg],
    listed: Vec<Listing>,
    given: Vec<Listing>,
) -> Vec<Assignment> {
    let (mut nodes, mut unused) = merge(signers, listed, given);
    let has_key = |node: &&Node| keys.iter().any(|(name, _)| node.key.as_deref() == Some(name));
    unused.extend(nodes.iter().filter(|node| !has_key(node)).map(|node| node.unused(NO_KEY)));
    // Nodes without a choice come first, so that the others fill the gaps.
    let local_signer =
        |node: &Node| node.routes.keys().copied().find(|at| bare_host(&signers[*at]) == node.host);
    nodes.sort_by_key(|node| if local_signer(node).is_some() { 1 } else { node.routes.len() });
    let mut rows = Vec::new();
    for (name, is_split) in keys {
        let mut given_to = vec![Vec::new(); signers.len()];
        for node in nodes.iter().filter(|node| node.key.as_deref() == Some(name)) {
            let free = node.routes.iter().filter(|(at, _)| given_to[**at].len() < NODES_PER_KEY_MAX);
            match free.min_by_key(|(at, _)| (local_signer(node) != Some(**at), given_to[**at].len())) {
                Some((at, address)) => given_to[*at].push((Some(address.to_string()), None)),
                None => unused.push(node.unused(TOO_MANY)),
            }
        }
        // A signer with a share helps the others without a validator node.
        let may_have_none = *is_split && given_to.iter().any(|own| !own.is_empty());
        for (at, mut own) in given_to.into_iter().enumerate() {
            if own.is_empty() && may_have_none {
                own.push((None, Some(NO_NODE)));
            } else if own.is_empty() {
                own.push((make_up(&mut nodes, signers, at), Some(MADE_UP)));
            }
            let (key_name, signer) = (Some((*name).to_owned()), Some(signers[at].name.clone()));
            let row = |(address, note)| Assignment {
                key_name: key_name.clone(),
                signer: signer.clone(),
                address,
                note,
            };
            rows.extend(own.into_iter().map(row));
        }
    }
    rows.into_iter().chain(unused).collect()
}

/// Finds the nodes behind the addresses. Also returns the rows for keys that want the node of another key.
fn merge(signers: &[SignerArg], listed: Vec<Listing>, given: Vec<Listing>) -> (Vec<Node>, Vec<Assignment>) {
    let (mut nodes, mut unused) = (Vec::<Node>::new(), Vec::new());
    let listings = listed.into_iter().map(|one| (one, false)).chain(given.into_iter().map(|one| (one, true)));
    for (listing, is_given) in listings {
        let is_pinned = is_given && listing.signer.is_some();
        // `--node` without a signer means this address in each file, even if it is a local one.
        let named = (is_given && !is_pinned).then(|| listing.address.clone());
        let new = Node::new(listing, signers);
        let is_named = |node: &Node| node.routes.values().any(|address| Some(address) == named.as_ref());
        let by_name = nodes.iter().any(is_named);
        let is_meant = |node: &Node| if by_name { is_named(node) } else { node.is(&new) };
        if !nodes.iter().any(is_meant) {
            nodes.push(new);
            continue;
        }
        for node in nodes.iter_mut().filter(|node| is_meant(node)) {
            node.key = node.key.take().or_else(|| new.key.clone());
            if new.key.is_some() && new.key != node.key {
                unused.push(new.unused(TAKEN));
            } else if is_pinned {
                node.routes.clone_from(&new.routes);
            } else if !is_given {
                node.routes.extend(new.routes.clone());
            }
        }
    }
    (nodes, unused)
}

/// Adds a node on the machine of this signer, at a port that no other node has. Returns its address.
fn make_up(nodes: &mut Vec<Node>, signers: &[SignerArg], signer: usize) -> Option<String> {
    let node_at = |port| {
        let address = Address::Tcp { peer_id: None, host: "127.0.0.1".to_owned(), port };
        Node::new(Listing { key: None, address, signer: Some(signer) }, signers)
    };
    let mut candidates = (USUAL_PORT..=u16::MAX).step_by(PORT_STEP).map(node_at);
    let free = candidates.find(|new| !nodes.iter().any(|node| node.is(new)))?;
    let address = free.routes.get(&signer).map(Address::to_string);
    nodes.push(free);
    address
}
