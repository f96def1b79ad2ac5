//! Looks on the chains for votes that neither the saved state nor a local watermark has.

use crate::{FloorSource, Proof};
use futures::future::join_all;
use interlock_core::{KeyId, KeyRecord, Protocol, State, StateName};
use interlock_signer::chain_key;
use interlock_signer::chain_reader::ChainReader;
use std::collections::BTreeSet;

/// Each such vote, with its origin for people. `rpcs` has chain IDs, each with the URL of a node.
///
/// A node that does not answer stops no restore: the signers' own witnesses look again before a key begins.
pub(super) async fn unknown(
    state: &State,
    sources: &[FloorSource],
    rpcs: &BTreeSet<(&str, &str)>,
    note: fn(&str),
) -> Vec<(FloorSource, String)> {
    let mut looks = Vec::new();
    for (key, record) in state.keys() {
        if record.chain.protocol() != Protocol::Cometbft || record.state.name() == StateName::Retired {
            continue;
        }
        let known = known_height(key, record, sources);
        for (_, url) in rpcs.iter().filter(|(chain_id, _)| *chain_id == record.chain.name()) {
            looks.push(look(key, record, known, url, note));
        }
    }
    join_all(looks).await.into_iter().flatten().collect()
}

fn known_height(key: KeyId, record: &KeyRecord, sources: &[FloorSource]) -> u64 {
    let heights = sources.iter().filter_map(|source| match source {
        FloorSource::Watermark { key: of, claim, .. } if *of == key => Some(claim.reach_height()),
        _ => None,
    });
    heights.fold(record.reach_height(), u64::max)
}

async fn look(
    key: KeyId,
    record: &KeyRecord,
    known: u64,
    url: &str,
    note: fn(&str),
) -> Option<(FloorSource, String)> {
    let (name, chain_id) = (record.name.as_str(), record.chain.name());
    let subject = chain_key(name, chain_id.parse().ok()?, record.public_key.as_bytes())?;
    let node = ChainReader::new(url).ok()?;

    let read = async {
        let newest = node.newest_block().await?.of_chain(&chain_id)?;
        node.vote_above(&subject, known, &newest).await
    };
    match read.await {
        Ok(height) => Some((
            FloorSource::Reached { key, height: height?, by: Proof::Vote },
            format!("a vote at {node}"),
        )),
        Err(problem) => {
            note(&format!("key {name} is not compared with its chain at {node}: {problem}"));
            None
        }
    }
}
