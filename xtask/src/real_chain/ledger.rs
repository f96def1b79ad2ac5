//! Reads all results at the end: evidence in every block of every node, every commit, every tap, and the nodes' logs.

use std::collections::{BTreeMap, BTreeSet};

use interlock_testkit::cometbft::{GUARDED_NODES, Network};
use interlock_testkit::history::{Conflict, Entry, conflicts, read_tap};
use interlock_testkit::signbytes::Kind;

use super::world::World;
use crate::Outcome;

/// This text in a node's log shows a signed precommit. In 1.x, it starts with a capital letter.
const SIGNED_VOTE: &str = "igned and pushed vote";
const PRECOMMIT: &str = "SIGNED_MSG_TYPE_PRECOMMIT";

/// The results from the chain and the taps.
pub(super) struct Ledger {
    /// For each final height, whether its commit contains our validator's signature.
    pub(super) signed: BTreeMap<u64, bool>,
    /// Evidence of a double sign, as `node height: item`.
    pub(super) evidence: Vec<String>,
    /// Conflicting signatures.
    pub(super) conflicts: Vec<Conflict>,
    /// Heights with a signature of our validator that is missing in all taps. Then the taps prove nothing.
    pub(super) untapped: Vec<u64>,
    /// Nodes of our validator whose logs show no precommit.
    pub(super) idle_nodes: Vec<String>,
}

impl Ledger {
    /// What no run may have.
    pub(super) fn problems(&self) -> Vec<String> {
        let mut wrong: Vec<String> = self.conflicts.iter().map(ToString::to_string).collect();
        wrong.extend(self.evidence.iter().map(|item| format!("evidence on chain: {item}")));
        if !self.untapped.is_empty() {
            wrong.push(format!("the taps lack signatures that are on chain, at heights {:?}", self.untapped));
        }
        for node in &self.idle_nodes {
            wrong.push(format!("the log of {node} shows no precommit signed by the guarded validator"));
        }
        wrong
    }
}

pub(super) fn read(world: &World) -> Outcome<Ledger> {
    let identity = &world.network.layout().identity;
    let observer = world.observer()?;
    // Read this before the taps. The chain continues meanwhile, and each signature is in a tap before it is on the
    // chain.
    let newest = observer.status()?.height;
    let mut entries = Vec::new();
    for signer in world.cluster.signer_names() {
        entries.extend(read_tap(world.cluster.tap(signer)?, &identity.public_key)?);
    }
    let tapped = tapped_precommits(&entries);
    let (mut signed, mut untapped) = (BTreeMap::new(), Vec::new());
    for height in 1..newest {
        let votes = observer.commit(height)?;
        let ours = votes.iter().find(|vote| vote.address == identity.address);
        signed.insert(height, ours.is_some());
        if ours.is_some_and(|vote| !tapped.contains(vote.signature.as_slice())) {
            untapped.push(height);
        }
    }
    Ok(Ledger {
        signed,
        evidence: evidence(&world.network)?,
        conflicts: conflicts(&entries),
        untapped,
        idle_nodes: idle_nodes(world)?,
    })
}

fn tapped_precommits(entries: &[Entry]) -> BTreeSet<&[u8]> {
    let precommits = entries.iter().filter(|entry| entry.signed.kind == Kind::Precommit);
    precommits.map(|entry| entry.signature.as_slice()).collect()
}

pub(super) fn evidence(network: &Network) -> Outcome<Vec<String>> {
    let mut found = Vec::new();
    for home in network.layout().homes() {
        for height in 1..=home.rpc.status()?.height {
            let items = home.rpc.evidence(height)?;
            found.extend(items.iter().map(|item| format!("{} height {height}: {item}", home.name)));
        }
    }
    Ok(found)
}

/// Both nodes ran our validator at some time, so both logs must show its precommits.
fn idle_nodes(world: &World) -> Outcome<Vec<String>> {
    let mut idle = Vec::new();
    for name in GUARDED_NODES {
        let log = std::fs::read_to_string(world.network.log(name))?;
        if !log.lines().any(|line| line.contains(SIGNED_VOTE) && line.contains(PRECOMMIT)) {
            idle.push(name.to_owned());
        }
    }
    Ok(idle)
}
