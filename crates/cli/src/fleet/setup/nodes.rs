//! Gives each validator node to one signer, because a node listens to one only.
//!
//! A node goes to a signer that is known to reach it: first to the one on the same host, else to the one with the
//! fewest nodes of this chain. Invariant: the report has a row for each node of the input, and for each signer of each
//! chain. A row has a note unless it connects a signer to an address of the input.

use crate::fleet::setup::args::{Listing, SignerArg};
use crate::operator::hosts::LOCAL_HOSTS;
use interlock_signer::{Address, NODES_PER_KEY_MAX};
use serde::Serialize;
use std::collections::BTreeMap;

/// The usual port at which CometBFT nodes wait for their signer.
const USUAL_PORT: u16 = 26659;
pub(super) const MADE_UP: &str = "made up: set priv_validator_laddr of a node to it, or give --node";
pub(super) const NO_NODE: &str = "no validator node: it helps to sign, but cannot take over";
pub(super) const NO_KEY: &str = "not used: if it serves one of the keys, give --node CHAIN_ID=ADDRESS";
pub(super) const TAKEN: &str = "not used: this node serves another chain";
pub(super) const TOO_MANY: &str = "not used: its signers have as many nodes as they can serve";

/// A row of the report. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    pub(super) chain_id: Option<String>,
    pub(super) signer: Option<String>,
    pub(super) address: Option<String>,
    pub(super) note: Option<&'static str>,
}

/// One validator node, however many files list it.
struct Node {
    /// Its host, and its port or the path of its socket.
    place: (String, String),
    chain_id: Option<String>,
    /// The signers that reach it, each with its address for it.
    routes: BTreeMap<usize, Address>,
}

impl Node {
    fn new(Listing { chain_id, address, signer }: Listing, hosts: &[String]) -> Self {
        let (host, socket) = match &address {
            Address::Tcp { host, port, .. } | Address::Noise { host, port, .. } => {
                (&**host, port.to_string())
            }
            Address::Unix { path } => (LOCAL_HOSTS[0], path.display().to_string()),
        };
        // Only one machine reaches a local address. If the input does not say which, it is the first.
        let local = LOCAL_HOSTS.contains(&host).then(|| signer.unwrap_or(0));
        let place = (local.map_or(host, |at| &hosts[at]).to_lowercase(), socket);
        let reaching = local.or(signer).map_or(0..hosts.len(), |only| only..only + 1);
        Self { place, chain_id, routes: reaching.map(|at| (at, address.clone())).collect() }
    }

    fn unused(&self, note: &'static str) -> Row {
        let address = self.routes.values().next().map(Address::to_string);
        Row { chain_id: self.chain_id.clone(), signer: None, address, note: Some(note) }
    }
}

/// `chains` has the ID of each chain with a key, and whether this key is split.
pub(super) fn assign(chains: &[(&str, bool)], signers: &[SignerArg], listings: Vec<Listing>) -> Vec<Row> {
    let hosts: Vec<_> =
        signers.iter().map(|one| one.host().trim_matches(['[', ']']).to_lowercase()).collect();
    let (mut nodes, mut rows, mut unused) = (Vec::<Node>::new(), Vec::new(), Vec::new());
    for mut new in listings.into_iter().map(|listing| Node::new(listing, &hosts)) {
        match nodes.iter_mut().find(|node| node.place == new.place) {
            None => nodes.push(new),
            Some(node) if node.chain_id.as_ref().zip(new.chain_id.as_ref()).is_some_and(|(a, b)| a != b) => {
                unused.push(new.unused(TAKEN));
            }
            Some(node) => {
                // The earlier address of a signer stays.
                new.routes.append(&mut node.routes);
                *node = Node { chain_id: node.chain_id.take().or(new.chain_id), ..new };
            }
        }
    }
    let has_key = |node: &&Node| chains.iter().any(|(id, _)| node.chain_id.as_deref() == Some(id));
    unused.extend(nodes.iter().filter(|node| !has_key(node)).map(|node| node.unused(NO_KEY)));
    // Nodes without a choice come first, so that the others fill the gaps.
    nodes.sort_by_key(|node| (node.routes.keys().all(|at| hosts[*at] != node.place.0), node.routes.len()));
    for (id, is_split) in chains {
        let mut given = vec![Vec::new(); signers.len()];
        for node in nodes.iter().filter(|node| node.chain_id.as_deref() == Some(id)) {
            let free = node.routes.iter().filter(|(at, _)| given[**at].len() < NODES_PER_KEY_MAX);
            match free.min_by_key(|(at, _)| (hosts[**at] != node.place.0, given[**at].len())) {
                Some((at, address)) => given[*at].push((Some(address.to_string()), None)),
                None => unused.push(node.unused(TOO_MANY)),
            }
        }
        // A signer with a share helps the others without a validator node.
        let may_have_none = *is_split && given.iter().any(|own| !own.is_empty());
        for (at, mut own) in given.into_iter().enumerate() {
            if own.is_empty() && may_have_none {
                own.push((None, Some(NO_NODE)));
            } else if own.is_empty() {
                own.push((make_up(&mut nodes, &hosts, at), Some(MADE_UP)));
            }
            for (address, note) in own {
                let signer = Some(signers[at].name.clone());
                rows.push(Row { chain_id: Some((*id).to_owned()), signer, address, note });
            }
        }
    }
    rows.into_iter().chain(unused).collect()
}

/// Adds a node on the machine of this signer, at a port that no other node has. Returns its address.
fn make_up(nodes: &mut Vec<Node>, hosts: &[String], signer: usize) -> Option<String> {
    let place = |port: u16| (hosts[signer].clone(), port.to_string());
    // A node also uses the ports beside its own.
    let mut ports = (USUAL_PORT..=u16::MAX).step_by(100);
    let port = ports.find(|port| nodes.iter().all(|node| node.place != place(*port)))?;
    nodes.push(Node { place: place(port), chain_id: None, routes: BTreeMap::new() });
    Some(format!("tcp://127.0.0.1:{port}"))
}
