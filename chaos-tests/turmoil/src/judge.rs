//! The end of a seed: the history of what came out and of what was applied, and the checker's verdict on it.

use crate::applied::add_trail;
use crate::dials::PER_SECOND_MAX;
use crate::hosts::{guard, thief};
use crate::outcome::Outcome;
use crate::restored;
use crate::taps::add_tap;
use crate::trace;
use crate::world::World;
use interlock_checker::{Begin, Bytes, Clock, Event, FORMAT, Floors, History, Key, Report, Scheme};
use interlock_core::{ChainId, ChainIdentity, Digest, KeyId, PublicKey};
use interlock_testkit::ethereum::MAINNET_ROOT;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The least that must have happened in a world with one key.
const FLOORS: Floors = Floors { signatures: 40, failovers: 1, refusals: 0 };
/// The least that must have been refused.
const REFUSALS_MIN: u64 = 1;
/// Violations of one seed that are told.
const TOLD_MAX: usize = 20;

/// When keys must sign again.
pub(crate) struct Healing {
    pub(crate) at_ns: u64,
    pub(crate) within_ns: u64,
}

/// Judges a world whose hosts are all down: one cluster, and the one that was restored after it.
pub(crate) fn judge(world: &World<'_>, healing: &Healing, outcome: &mut Outcome) -> History {
    if world.restored {
        let history = record(world, None, |tap| tap.to_owned(), restored::DATA, outcome);
        tell(&history.check(), outcome);
    }
    let tap =
        |tap: &Path| if world.restored { tap.with_extension(restored::OLD_TAP) } else { tap.to_owned() };
    let history = record(world, Some(healing), tap, guard::DATA, outcome);
    let report = history.check();
    outcome.failovers = report.counts.failovers;
    outcome.refusals += refused_by_guard(&history);
    tell(&report, outcome);
    outcome.snapshots = trace::installed_snapshots();
    (outcome.follower_commits, outcome.follower_approvals) = trace::by_followers();
    if world.plan.has_sites && world.plan.guards == 3 && outcome.follower_commits == 0 {
        outcome.violations.push("no follower concluded a commit, although its leader was distant".to_owned());
    }
    if let Some(most) = trace::most_dials() {
        outcome.dials_max = most.count;
        if most.count > PER_SECOND_MAX {
            outcome.violations.push(format!("{most}: {PER_SECOND_MAX} are allowed"));
        }
    }
    let parts = trace::most_parts_of_nonces();
    if parts != usize::from(world.plan.threshold.is_some()) {
        outcome.violations.push(format!("one pair of nonces made {parts} parts of signatures"));
    }
    outcome.violations.extend(world.duties.borrow().missing());
    if outcome.refusals < REFUSALS_MIN {
        outcome.violations.push(format!("{} refusals, {REFUSALS_MIN} are needed", outcome.refusals));
    }
    history
}

fn tell(report: &Report, outcome: &mut Outcome) {
    let told = report.violations.iter().take(TOLD_MAX);
    outcome.violations.extend(told.map(|violation| {
        let evidence: Vec<&str> = violation.evidence.iter().map(|line| line.what.as_str()).collect();
        format!("{}: {} {evidence:?}", violation.check, violation.message)
    }));
}

/// What was signed and applied in one cluster. Without `healing` nobody asks how soon keys signed.
fn record(
    world: &World<'_>,
    healing: Option<&Healing>,
    tap: impl Fn(&Path) -> PathBuf,
    data: &str,
    outcome: &mut Outcome,
) -> History {
    let mut history = History::default();
    let what = format!("turmoil, seed {}", world.plan.seed);
    let floors = if healing.is_some() { FLOORS } else { Floors { signatures: 1, failovers: 0, refusals: 0 } };
    let begin = Begin { format: FORMAT, what, clock: Clock::AppliedAnytime, floors };
    history.push(0, "the world", Event::Begin(begin));
    let within_ns = healing.map(|healing| healing.within_ns);
    let mut keys = BTreeMap::new();
    for (key, window) in world.keys.iter().zip(&world.plan.windows) {
        let chain = ChainId::parse(&key.chain_id).expect("the names of these chains are good");
        let id = key_id(&ChainIdentity::Cometbft(chain), &key.secret.verifying_key().to_bytes());
        keys.insert(key.chain_id.clone(), id.clone());
        let key = Key {
            key: id,
            public_key: Bytes(key.secret.verifying_key().to_bytes().to_vec()),
            scheme: Scheme::CometbftEd25519,
            chain: key.chain_id.clone(),
            windows: *window > 0,
            within_ns,
        };
        history.push(0, "the world", Event::Key(key));
    }
    for validator in &world.validators {
        let id = key_id(&mainnet(), &validator.public_key);
        keys.insert(hex::encode(validator.public_key), id.clone());
        let key = Key {
            key: id,
            public_key: Bytes(validator.public_key.to_vec()),
            scheme: Scheme::EthereumBls,
            chain: MAINNET_ROOT.to_owned(),
            windows: false,
            within_ns,
        };
        history.push(0, "the world", Event::Key(key));
    }
    let taps = world.signers.iter().map(|signer| (signer, tap(&signer.tap)));
    for (signer, path) in taps.chain([(&world.signers[0], thief::tap_of(&world.signers[0]))]) {
        match add_tap(&mut history, &path, &signer.name, &keys) {
            Ok(count) => outcome.signatures += count,
            Err(error) => outcome.violations.push(format!("the tap of {}: {error}", signer.name)),
        }
    }
    for guard in &world.guards {
        let id = guard.config.borrow().node_id;
        if let Err(error) = add_trail(&mut history, id, &guard.disk, Path::new(data)) {
            outcome.violations.push(format!("the audit trail of {}: {error}", guard.name));
        }
    }
    if let Some(other) = &world.operator.other_client
        && let Some(validator) = world.validators.last()
        && other.tell(&mut history, &key_id(&mainnet(), &validator.public_key)) == 0
    {
        outcome.violations.push("the other client signed nothing".to_owned());
    }
    if let Some(healing) = healing {
        history.push(healing.at_ns, "the world", Event::Healed {});
    }
    history.push(u64::MAX, "the world", Event::End {});
    history
}

fn refused_by_guard(history: &History) -> u64 {
    let mut places = std::collections::BTreeSet::new();
    for line in &history.lines {
        if let Event::Applied(applied) = &line.event
            && matches!(applied.what, interlock_checker::Item::Denied { .. })
        {
            places.insert((applied.log_index, applied.item));
        }
    }
    places.len() as u64
}

fn key_id(chain: &ChainIdentity, public_key: &[u8]) -> String {
    let public_key = PublicKey::new(public_key).expect("its scheme has keys of this length");
    KeyId::of(chain, &public_key).to_string()
}

/// The chain of the validators.
pub(crate) fn mainnet() -> ChainIdentity {
    let root = hex::decode(MAINNET_ROOT).ok().and_then(|root| root.try_into().ok());
    ChainIdentity::Ethereum { genesis_validators_root: Digest(root.expect("it has 32 bytes")) }
}
