//! Adds the health of keys to their committed data.

use crate::alarms::health::{KEYS_AT_ONCE, KeyLook};
use crate::api::Shared;
use interlock_core::witness::Outcome;
use interlock_core::{KeyId, KeyState, Position};
use interlock_health::{Activity, ChainFacts, KeyFacts, KeyHealth, Viewpoint};
use interlock_proto::{millis, position_to_wire, v1, watched_node_to_wire};
use std::collections::HashMap;

/// Adds the present problems of each key. Call this after a linearizable read, which only the leader can do.
pub(super) async fn add_troubles(shared: &Shared, keys: &mut [v1::Key]) {
    let look = KeyLook::new(&shared.health, Viewpoint::Leader);
    let id = |key: &v1::Key| interlock_proto::key_id(&key.key_id).ok();
    for some in keys.chunks_mut(KEYS_AT_ONCE) {
        let ids: Vec<KeyId> = some.iter().filter_map(id).collect();
        let mut found = HashMap::new();
        look.check(&ids, |facts, health| drop(found.insert(facts.key, condition(facts, health))));
        for key in some {
            key.condition = id(key).and_then(|id| found.remove(&id));
        }
        tokio::task::yield_now().await;
    }
}

fn condition(facts: &KeyFacts<'_>, health: KeyHealth) -> v1::KeyCondition {
    let troubles = health.problems.into_iter().map(|problem| v1::KeyTrouble {
        kind: problem.kind.label().to_owned(),
        severity: problem.severity.name().to_owned(),
        text: problem.text,
    });
    let Activity { last_signature, is_reported, signed_ago, is_idle, shares, .. } = health.activity;
    let can_move = !facts.record.policy.shared && facts.record.state == KeyState::Active;
    let standbys = facts.others.iter().filter(|signer| can_move && signer.is_ready);
    let activity = v1::KeyActivity {
        standbys: standbys.map(|signer| signer.name.to_string()).collect(),
        reports_signatures: is_reported,
        signed: match last_signature {
            Some(Position::Cometbft(position)) if is_reported => Some(position_to_wire(position)),
            _ => None,
        },
        signed_ms_ago: signed_ago.map(millis),
        idle: is_idle,
        shares_answering: shares.and_then(|(answering, _)| answering.try_into().ok()),
        shares: shares.and_then(|(_, all)| all.try_into().ok()),
        chain: facts.chain.map(chain_activity),
    };
    v1::KeyCondition { troubles: troubles.collect(), activity: Some(activity) }
}

fn chain_activity(chain: &ChainFacts) -> v1::ChainActivity {
    let count = |outcome| u32::try_from(chain.count(outcome)).unwrap_or(u32::MAX);
    v1::ChainActivity {
        standing: chain.standing.map(|standing| standing.label().to_owned()),
        signed: count(Outcome::Signed),
        missed: count(Outcome::Missed),
        not_included: count(Outcome::NotIncluded),
        foreign: count(Outcome::Foreign),
        newest_height: chain.blocks.last().map(|block| block.height),
        on_foreign: chain.response.map(|response| response.label().to_owned()),
        nodes: chain.nodes.iter().map(watched_node_to_wire).collect(),
        blocks_to_jail: chain.distance_to_jail().map(|(blocks, _)| blocks),
        seconds_to_jail: chain.distance_to_jail().and_then(|(_, seconds)| seconds),
    }
}
