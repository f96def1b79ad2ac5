//! Begins and ends announcements of planned work, when their height or their time has come.

use crate::alarms::health::{KEYS_AT_ONCE, KeyLook, Monitor};
use crate::common::wall_clock::unix_ms;
use crate::consensus::cluster::Cluster;
use crate::consensus::proposer::Proposer;
use interlock_core::announcement::{Announcement, Announcements, Step, Target};
use interlock_core::{Action, Command, KeyId, Position, Reason, StateName};
use interlock_health::Viewpoint;
use std::sync::Arc;
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The newest height that a signer, its validator node or its witness knows.
pub(crate) fn chain_height(look: &KeyLook<'_>, announcement: &Announcement) -> Option<u64> {
    let (Target::Key(key), Some(_)) = (&announcement.target, announcement.height) else { return None };
    let mut height = None;
    look.check(&[*key], |facts, health| {
        let signed = health.activity.last_signature.map(Position::height);
        let witnessed = facts.chain.and_then(|chain| Some(chain.blocks.last()?.height));
        height = signed.max(witnessed).max(facts.chain_height);
    });
    height
}

/// Puts each begin and end into the log, so that the next leader and the audit trail have it. It never returns.
pub(crate) async fn follow_announcements(health: Arc<Monitor>, proposer: Proposer) -> String {
    let cluster = &health.cluster;
    loop {
        tokio::time::sleep(CHECK_EVERY).await;
        let known: Vec<Announcement> = announcements(cluster).iter().cloned().collect();
        if known.is_empty() || health.viewpoint().await != Viewpoint::Leader {
            continue;
        }

        let look = KeyLook::new(&health, Viewpoint::Leader);
        for some in known.chunks(KEYS_AT_ONCE) {
            let due =
                some.iter().filter_map(|announcement| due_command(cluster, &look, announcement)).collect();
            // The next check repeats a command that failed.
            proposer.propose_each(due).await;
            tokio::task::yield_now().await;
        }
    }
}

fn due_command(cluster: &Cluster, look: &KeyLook<'_>, announcement: &Announcement) -> Option<Command> {
    let state_of = |key| cluster.state.read(|applied| Some(applied.state.key(key)?.state.name()));
    let step = match announcement.target {
        Target::Key(key) if matches!(state_of(key), None | Some(StateName::Retired)) => Step::End,
        _ => announcement.due_step(unix_ms()?, chain_height(look, announcement))?,
    };
    let reason = format!("automatic: {}", announcement.title).parse().ok()?;
    Some(command(cluster, announcement.clone(), step, reason))
}

pub(crate) fn announcements(cluster: &Cluster) -> Announcements {
    cluster.state.read(|applied| applied.state.book().announcements().clone())
}

pub(crate) fn key_of(cluster: &Cluster, target: &Target) -> KeyId {
    match target {
        Target::Key(key) => *key,
        Target::Signer(_) | Target::All => KeyId::of_cluster(cluster.local.cluster),
    }
}

pub(crate) fn command(cluster: &Cluster, announcement: Announcement, step: Step, reason: Reason) -> Command {
    let key = key_of(cluster, &announcement.target);
    let action = Action::Announce { announcement: Box::new(announcement), step, reason };
    Command { cluster: cluster.local.cluster, key, action }
}
