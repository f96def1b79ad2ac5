//! The witness must see the votes of each CometBFT key, and must freeze none: no run has a copy of a key outside
//! Interlock.

use std::time::Duration;

use interlock_checker::Item;
use interlock_testkit::wait::{Seen, wait_until};

use super::trail::NodeTrail;
use crate::error::ChaosError;
use crate::outcome::{Promise, Violation};
use crate::world::World;

/// After the keys sign again, the leader knows within this time that their votes are in blocks.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The names of the keys of which the witness has reported no vote in a commit.
pub(super) fn unseen_keys(world: &World) -> Vec<String> {
    let is_seen = |name: &str| {
        let seen = wait_until("a report of the witness", REPORT_TIMEOUT, || {
            if has_votes(world, name).unwrap_or(false) {
                return Seen::Done(());
            }
            std::thread::sleep(LOOK_EVERY);
            Seen::Pending(String::new())
        });
        seen.is_ok()
    };
    world.keys.iter().map(|key| key.name.clone()).filter(|name| !is_seen(name)).collect()
}

fn has_votes(world: &World, name: &str) -> Result<bool, ChaosError> {
    let shown = world.operate(&["key", "show", name, "--output", "json"])?;
    let shown: serde_json::Value = serde_json::from_str(&shown).unwrap_or_default();
    // The key of a user's program has no witness.
    Ok(shown["protocol"] == "generic" || shown["activity"]["chain"]["signed"].as_u64() > Some(0))
}

/// No fault freezes a key, so each freeze in a trail comes from the witness.
pub(super) fn judge(names: &[(&str, &str)], unseen: &[String], trails: &[NodeTrail]) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (name, id) in names {
        let mut add =
            |promise, text| violations.push(Violation { promise, key: Some((*name).to_owned()), text });
        let mut items = trails.iter().flat_map(|trail| &trail.records).map(|record| &record.applied);
        let freeze = items.find(|item| {
            item.key.as_deref() == Some(id)
                && matches!(&item.what, Item::Changed { what, .. } if what == "frozen")
        });
        if let Some(freeze) = freeze {
            add(Promise::Liveness, format!("the witness froze the key at log index {}", freeze.log_index));
        }
        if unseen.iter().any(|unseen| unseen == name) {
            add(Promise::Evidence, "the witness saw no vote of the key in a commit".to_owned());
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use interlock_checker::{Applied, Digest};
    use interlock_core::{Action, ClusterId, Command, KeyId, Reason, Verdict};

    use super::super::trail::Record;
    use super::*;

    #[test]
    fn a_freeze_and_a_witness_that_saw_nothing_each_fail_the_run() {
        let action = Action::Freeze {
            expected_version: 1,
            reason: Reason::parse("witness: a vote").unwrap(),
            note: None,
        };
        let cluster = ClusterId([1; 16]);
        let command = Command { cluster, key: KeyId::of_cluster(cluster), action };
        let what = crate::trail::item(&command, &Verdict::Changed { version: 2 }).unwrap();
        let key = Some("id-1".to_owned());
        let applied = Applied { node: 1, log_index: 9, item: 0, chain: Digest([0; 32]), key, what };
        let records = vec![Record { applied, applied_at_ms: None, granted_to: None }];
        let trail = NodeTrail { node: 1, records, extent: None, problems: Vec::new() };
        let names = [("val-1", "id-1"), ("val-2", "id-2"), ("val-3", "id-3")];
        let found = judge(&names, &["val-2".to_owned()], &[trail]);
        let found: Vec<_> = found.iter().map(|it| (it.key.as_deref().unwrap(), it.promise)).collect();
        assert_eq!(found, [("val-1", Promise::Liveness), ("val-2", Promise::Evidence)]);
    }
}
