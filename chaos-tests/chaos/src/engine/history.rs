//! The history of a run for the checker: requests and answers of the validators, signatures in the taps, audit trails
//! of the nodes, and faults.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::time::Instant;

use interlock_checker::signbytes::{Message, message, reported};
use interlock_checker::{
    Answer as Answered, Ask, Begin, Bytes, Clock, Digest, Event, FORMAT, Fault, Floors, History, Key, Phase,
    Scheme,
};

use super::run::{Observed, RunOptions};
use super::taps::{Makers, Tapped};
use super::trail::NodeTrail;
use crate::error::ChaosError;
use crate::load::{Answer, Reply};
use crate::scenario::Scenario;
use crate::world::{EthereumKey, GuardedKey, World, signer_name};

pub(super) fn record(
    world: &World,
    scenario: &Scenario,
    options: &RunOptions,
    observed: &Observed,
    taps: &[Tapped],
    trails: &[NodeTrail],
) -> Result<History, ChaosError> {
    let mut history = History::default();
    let began_ns = world.began_unix_ms * 1_000_000;
    let floors = scenario.floors.for_duration(options.duration);
    history.push(
        began_ns,
        "chaos",
        Event::Begin(Begin {
            format: FORMAT,
            what: format!("{} seed {} for {} s", scenario.name, options.seed, options.duration.as_secs()),
            clock: Clock::AppliedAnytime,
            floors: Floors {
                signatures: floors.signatures,
                failovers: floors.failovers,
                refusals: floors.refusals,
            },
        }),
    );
    let keys = keys(world, scenario);
    for key in &keys {
        history.push(began_ns, "chaos", Event::Key(key.clone()));
    }
    add_faults(&mut history, world, observed);
    add_answers(&mut history, world, &keys, &Makers::of(taps));
    add_taps(&mut history, &keys, taps)?;
    trails.iter().for_each(|trail| add_trail(&mut history, trail));
    history.push(unix_ns(world, observed.healed), "chaos", Event::Healed {});
    let last_ns = history.lines.iter().map(|line| line.at_ns).max().unwrap_or_default();
    history.push(last_ns, "chaos", Event::End {});
    Ok(history)
}

/// All keys in the checker's types, by index.
pub(super) fn keys(world: &World, scenario: &Scenario) -> Vec<Key> {
    let ethereum = world.ethereum.keys.iter().map(|key| ethereum_key(key, scenario));
    let sdk = world.fleet.sdk.iter().map(|sdk| Key {
        key: sdk.key_id.clone(),
        public_key: Bytes(sdk.key.verifying_key().as_bytes().to_vec()),
        scheme: Scheme::CometbftEd25519,
        chain: interlock_testkit::stakechain::CHAIN_ID.to_owned(),
        windows: false,
        within_ns: None,
    });
    world.keys.iter().map(|guarded| key(guarded, scenario)).chain(ethereum).chain(sdk).collect()
}

fn ethereum_key(key: &EthereumKey, scenario: &Scenario) -> Key {
    Key {
        key: key.id.clone(),
        public_key: Bytes(key.public_key.to_vec()),
        scheme: Scheme::EthereumBls,
        chain: key.public_text(),
        windows: false,
        within_ns: u64::try_from(scenario.liveness_budget.as_nanos()).ok(),
    }
}

fn key(key: &GuardedKey, scenario: &Scenario) -> Key {
    Key {
        key: key.id.clone(),
        public_key: Bytes(key.public().as_bytes().to_vec()),
        scheme: if key.is_generic { Scheme::Reported } else { Scheme::CometbftEd25519 },
        chain: key.chain_id.clone(),
        windows: scenario.cluster.window_heights > 0,
        within_ns: u64::try_from(scenario.liveness_budget.as_nanos()).ok(),
    }
}

/// Writes it, one line for each event.
pub(super) fn write(history: &History, path: &Path) -> Result<(), ChaosError> {
    let failed = || ChaosError::file(path);
    let mut out = BufWriter::new(File::create(path).map_err(failed())?);
    history.write(&mut out).map_err(failed())?;
    out.flush().map_err(failed())
}

/// The wall clock time of a moment in this process.
pub(super) fn unix_ns(world: &World, at: Instant) -> u64 {
    let since = at.checked_duration_since(world.began);
    let began_ns = world.began_unix_ms * 1_000_000;
    match since {
        Some(since) => began_ns.saturating_add(u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)),
        None => {
            let before = world.began.duration_since(at).as_nanos();
            began_ns.saturating_sub(u64::try_from(before).unwrap_or(u64::MAX))
        }
    }
}

fn add_faults(history: &mut History, world: &World, observed: &Observed) {
    for fault in &observed.faults {
        for (at_ms, phase) in [(fault.from_ms, Phase::Begin), (fault.to_ms, Phase::End)] {
            let Some(at_ms) = at_ms else { continue };
            let at_ns = (world.began_unix_ms + at_ms) * 1_000_000;
            let event = Fault { number: fault.number.into(), phase, what: fault.what.clone() };
            history.push(at_ns, "chaos", Event::Fault(event));
        }
    }
}

fn add_answers(history: &mut History, world: &World, keys: &[Key], makers: &Makers<'_>) {
    // A forwarded signature was created earlier, so it has no position in the order of signatures.
    let made = world.answers.all().into_iter().filter(|answer| !makers.is_passed_on(answer));
    for (call, answer) in (1..).zip(made) {
        let Answer { key, signer, sign_bytes, asked_at, heard_at, reply, .. } = answer;
        let key = &keys[key];
        let Some(ask) = ask(key, &sign_bytes, &reply) else { continue };
        let (by, source) =
            (signer_name(signer).to_owned(), format!("validator beside {}", signer_name(signer)));
        let asked = interlock_checker::Asked { call, key: key.key.clone(), by, ask };
        history.push(unix_ns(world, asked_at), source.clone(), Event::Asked(asked));
        let answer = match reply {
            Reply::Signature(_) => Answered::Signature {},
            Reply::Refused(message) => Answered::Refused { message },
            Reply::Nothing(why) => Answered::Unknown { message: why.to_owned() },
        };
        let answered = interlock_checker::Answered { call, answer };
        history.push(unix_ns(world, heard_at), source, Event::Answered(answered));
    }
}

fn ask(key: &Key, request: &[u8], reply: &Reply) -> Option<Ask> {
    match (key.scheme, reply) {
        // The checker expects rising positions. On a chain with slots, an earlier step of the same slot is a repeat.
        (Scheme::Reported, Reply::Signature(_)) => None,
        (Scheme::Reported, _) => {
            Some(Ask::Sign { position: reported::position(request).ok()?, payload: Digest::of(request) })
        }
        _ => match message(key, request) {
            Ok(Message::Guarded { position, payload }) => Some(Ask::Sign { position, payload }),
            _ => None,
        },
    }
}

fn add_taps(history: &mut History, keys: &[Key], taps: &[Tapped]) -> Result<(), ChaosError> {
    for tapped in taps {
        let Tapped { holder, source, time_unix_ns, key: of, sign_bytes, signature } = tapped.clone();
        let key = keys.iter().find(|key| key.chain == of);
        let key = key.ok_or_else(|| ChaosError::Other(format!("{source}: no validator of {of}")))?;
        let signed = interlock_checker::Signed {
            key: key.key.clone(),
            holder,
            sign_bytes: Bytes(sign_bytes),
            signature: Bytes(signature),
        };
        history.push(time_unix_ns, format!("tap {source}"), Event::Signed(signed));
    }
    Ok(())
}

fn add_trail(history: &mut History, trail: &NodeTrail) {
    let source = format!("node {}", trail.node);
    for record in &trail.records {
        let at_ns = record.applied_at_ms.unwrap_or_default() * 1_000_000;
        history.push(at_ns, source.clone(), Event::Applied(record.applied.clone()));
    }
    if let Some(extent) = &trail.extent {
        history.push(0, source, Event::Trail(extent.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::taps;
    use crate::world::Ethereum;
    use interlock_checker::Check;

    /// If a signer signs twice, its tap shows it.
    #[test]
    fn a_second_vote_of_an_ethereum_key_in_a_tap_is_a_double_sign() {
        let scenario = crate::preset("ethereum").unwrap().scenario();
        let ethereum = Ethereum::new(&scenario, 1);
        let (guarded, key) = (&ethereum.keys[0], ethereum_key(&ethereum.keys[0], &scenario));
        let vote = ethereum.network.attestation(20, 0);
        let line = |sign_bytes: Vec<u8>| {
            let Ok(Message::Guarded { payload, .. }) = message(&key, &sign_bytes) else { panic!("a vote") };
            serde_json::json!({
                "time_unix_ns": 5, "signer": "alpha", "incarnation": "07", "public_key": guarded.public_text(),
                "sign_bytes": hex::encode(sign_bytes), "signature": hex::encode(guarded.sign(&payload.0)),
            })
            .to_string()
        };
        let double_signs = |second: Vec<u8>| {
            let tap = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(tap.path(), format!("{}\n{}\n", line(vote.sign_bytes()), line(second))).unwrap();
            let mut history = History::default();
            history.push(0, "test", Event::Key(key.clone()));
            let taps = taps::read("alpha", tap.path()).unwrap();
            add_taps(&mut history, std::slice::from_ref(&key), &taps).unwrap();
            let report = history.check();
            assert_eq!(report.counts.signatures, 2, "{report}");
            report.violations.iter().filter(|found| found.check == Check::DoubleSign).count()
        };
        assert_eq!(double_signs(vote.sign_bytes()), 0);
        assert_eq!(double_signs(vote.second_thought(0).sign_bytes()), 1);
    }
}
