//! What a witness costs a real node. Three equal nodes of one Cosmos SDK chain are measured at the same time.

use std::path::Path;
use std::time::Duration;

use interlock_testkit::files::key_sections;
use interlock_testkit::link::Link;
use interlock_testkit::stakechain::{CHAIN_ID, Genesis, Node, RELAYS, Settings, Signing, StakeChain};
use serde::Serialize;

use super::cost::{WARM_UP, processor_seconds};
use crate::guard::{Guard, Timing, peak_mb, require, wait_until_current};
use crate::{Outcome, go};

/// The setting of each node's witness. The first node has none.
const LIVE_VOTES: [Option<&str>; 3] = [None, Some("none"), Some("all")];

#[derive(Debug, Serialize)]
pub(super) struct NodeUsage {
    live_votes: Option<&'static str>,
    percent: f64,
    peak_mb: f64,
    kb_per_second: f64,
}

pub(super) fn measure(interlock: &Path, directory: &Path, seconds: u64) -> Outcome<Vec<NodeUsage>> {
    let validators = (RELAYS + LIVE_VOTES.len()).try_into()?;
    let genesis = Genesis::create(&go::stakechain(None)?, &directory.join("genesis"), validators)?;
    let guard = Guard::start(interlock, &directory.join("guard"), Timing::Patient)?;
    let settings = Settings { timeout_commit: Duration::from_secs(1), signed_blocks_window: 10_000 };
    let chain = StakeChain::start(&genesis, &directory.join("nodes"), settings)?;

    let mut sections = String::new();
    let mut watched = Vec::new();
    for (key, live_votes) in genesis.keys[RELAYS..].iter().zip(LIVE_VOTES) {
        let name = format!("val-{}", watched.len());
        let node = chain.node(&name, Signing::Remote)?;
        let link = Link::to(node.rpc.address())?;
        let store =
            guard.add_key(&name, key, &format!("--chain-id {CHAIN_ID} --never-signed --signer alpha"))?;
        sections += &key_sections((&name, CHAIN_ID), &store, (&name, &node.signer_address));
        sections.extend(live_votes.map(|it| {
            format!("rpc_address = \"http://{}\"\n[key.witness]\nlive_votes = {it:?}\n", link.address())
        }));
        watched.push((node, link));
    }
    let _signer = guard.signer("alpha", &sections)?.start()?;
    watched.iter_mut().try_for_each(|(node, _)| node.start())?;
    watched.iter().try_for_each(|(node, _)| wait_until_current(node.rpc, chain.relays[0].rpc))?;
    std::thread::sleep(WARM_UP);

    let before = watched.iter().map(counters).collect::<Outcome<Vec<_>>>()?;
    std::thread::sleep(Duration::from_secs(seconds));
    require(chain.relays[0].rpc.status()?.height > seconds / 2, "the chain was too slow")?;
    let usage = |index: usize| {
        let after = counters(&watched[index])?;
        let per_second = |counter: usize| (after[counter] - before[index][counter]) / seconds as f64;
        Ok(NodeUsage {
            live_votes: LIVE_VOTES[index],
            percent: 100.0 * per_second(0),
            kb_per_second: per_second(1) / 1e3,
            peak_mb: after[2],
        })
    };
    (0..watched.len()).map(usage).collect()
}

fn counters((node, link): &(Node, Link)) -> Outcome<[f64; 3]> {
    let process = node.process.as_ref().ok_or("the node does not run")?;
    Ok([processor_seconds(process)?, link.bytes() as f64, peak_mb(process)?])
}
