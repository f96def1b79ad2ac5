//! After all faults have ended: checks whether every key signs again, every signer of Ethereum keys signs, and every
//! guard node answers.

use std::time::{Duration, Instant};

use crate::load::{Answer, Answers};
use crate::scenario::Scenario;
use crate::world::World;

/// How long the nodes may need to catch up after the keys sign again.
const NODES_TIMEOUT: Duration = Duration::from_secs(60);
/// A node that is behind by more entries is still catching up.
const LAG_ENTRIES_MAX: u64 = 100;
/// Pause between two checks of the nodes.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// What was seen.
#[derive(Debug)]
pub(super) struct Life {
    /// For each key, the first signature for a request after healing.
    pub(super) first: Vec<Option<Answer>>,
    /// Signers of Ethereum keys that signed no request after healing.
    pub(super) silent: Vec<String>,
    /// What is wrong with the guard cluster, if it did not recover.
    pub(super) missing: Option<String>,
}

/// Checks until everything works or the time is over.
pub(super) fn look(world: &World, scenario: &Scenario, healed: Instant) -> Life {
    // Heights in an open window are signed without the guard cluster, so they prove nothing about it.
    let windows = u32::try_from(scenario.cluster.window_heights).unwrap_or(u32::MAX);
    let window_heights = i64::from(windows);
    let beyond_windows = if windows == 0 { Duration::ZERO } else { scenario.load.height * (windows + 1) };
    let deadline = healed + scenario.liveness_budget + beyond_windows;
    let reached = world
        .keys
        .iter()
        .map(|key| if window_heights == 0 { 0 } else { world.height_at(key, healed) + window_heights });
    // Ethereum keys have no windows.
    let reached = reached.chain(world.ethereum.keys.iter().map(|_| 0));
    let first = reached.enumerate().map(|(key, reached)| {
        let is_it = |answer: &Answer| {
            answer.key == key
                && answer.is_signature()
                && answer.asked_at > healed
                && answer.place.height > reached
        };
        world.answers.first(deadline, is_it)
    });
    let first = first.collect();
    let signers = world.ethereum.signers.iter().enumerate();
    let silent = signers
        .filter(|(signer, _)| !signs_ethereum(&world.answers, *signer, world.keys.len(), healed, deadline));
    let silent = silent.map(|(_, station)| station.name.clone()).collect();
    let until = Instant::now() + NODES_TIMEOUT;
    loop {
        let seen = whole(world);
        match seen {
            Ok(()) => return Life { first, silent, missing: None },
            Err(missing) if Instant::now() >= until => return Life { first, silent, missing: Some(missing) },
            Err(_) => std::thread::sleep(LOOK_EVERY),
        }
    }
}

/// Whether a signer signs with any Ethereum key. The indexes of these keys start at `first_key`. Each signer is checked
/// separately: all signers use the same keys, so the signatures of one could hide that another does not sign.
fn signs_ethereum(
    answers: &Answers,
    signer: usize,
    first_key: usize,
    healed: Instant,
    deadline: Instant,
) -> bool {
    let is_it = |answer: &Answer| {
        answer.signer == signer
            && answer.key >= first_key
            && answer.is_signature()
            && answer.asked_at > healed
    };
    answers.first(deadline, is_it).is_some()
}

/// Whether each member is a voter, answers, and has applied nearly as much as the others. The error names what is
/// missing.
fn whole(world: &World) -> Result<(), String> {
    let members = world.members().map_err(|error| error.to_string())?;
    if let Some(joining) = members.iter().find(|member| !member.is_voter) {
        return Err(format!("guard-{} is still a learner", joining.id));
    }
    let applied = world.applied().map_err(|error| error.to_string())?;
    let newest = applied.iter().map(|(_, applied)| *applied).max().unwrap_or_default();
    for member in &members {
        let answer = applied.iter().find(|(id, _)| *id == member.id);
        match answer {
            None => return Err(format!("guard-{} does not answer", member.id)),
            Some((_, applied)) if applied + LAG_ENTRIES_MAX < newest => {
                return Err(format!("guard-{} has applied {applied} of {newest}", member.id));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::Reply;

    #[test]
    fn a_silent_signer_is_hidden_neither_by_another_nor_by_keys_with_a_lease() {
        let (answers, before) = (Answers::default(), Instant::now());
        let later = before + Duration::from_secs(3_600);
        let (signature, refusal) = (Reply::Signature(vec![1]), Reply::Refused("no".to_owned()));
        // Keys 0 and 1 have a lease, 2 and 3 are Ethereum keys.
        answers.hear(2, 0, (20, "attestation"), &signature);
        answers.hear(1, 1, (5, "prevote"), &signature);
        answers.hear(3, 1, (20, "attestation"), &refusal);
        let signs = |signer, healed| signs_ethereum(&answers, signer, 2, healed, Instant::now());
        assert!(signs(0, before));
        assert!(!signs(1, before));
        assert!(!signs(0, later), "it was asked for before healing");
        answers.hear(3, 1, (21, "attestation"), &signature);
        assert!(signs(1, before));
    }
}
