//! Golden states: a state that an earlier release wrote can still be decoded, and is encoded to the same bytes.
//!
//! `tests/golden/` has one state for each rule version: its bytes, and a text with its digest and content.
//! `INTERLOCK_REWRITE_GOLDEN=1` writes the files again. Do that only for a format that no release has written: if a
//! released format changes, users lose their states.

use crate::build::{CLUSTER, COMETBFT, ETHEREUM, GENERIC, Machine, TEZOS};
use crate::build::{add_key, chain, holder, intent, key_id, nothing_signed, reason, signer};
use interlock_core::book::{RULES_NEWEST, Scope, Sources, Statement};
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Position, Step};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::ethereum::EthereumIntent;
use interlock_core::generic::GenericIntent;
use interlock_core::state::{STATE_FORMAT, StateError};
use interlock_core::tezos::{Kind, TezosIntent};
use interlock_core::{
    Action, Claim, ClusterId, Command, Digest, Epoch, Grounds, Intent, KeyId, Policy, State, Verdict, tezos,
};
use std::io::Write as _;
use std::path::PathBuf;

/// The cluster that continues the test cluster after a restore.
const RESTORED: ClusterId = ClusterId([8; 16]);

/// Every kind of key, position and key state that rule version 1 knows.
fn rules_1() -> Machine {
    let mut machine = Machine::at_first_version();
    for key in 0..8 {
        let claim = if key == 4 { Claim::Cometbft(CometbftClaim::floor(99)) } else { nothing_signed(key) };
        let add = AddKey { claim, ..add_key(key, Policy::default()) };
        accepted(machine.apply(&add.into_command(CLUSTER)));
        accepted(machine.act(key, Action::Acquire { holder: holder(0, 1), expected_epoch: Epoch(0) }));
    }
    for (key, message) in messages(5) {
        accepted(machine.ask_key(key, message));
    }
    accepted(machine.act(4, Action::Freeze { expected_version: 1, reason: reason("alarm"), note: None }));
    accepted(machine.act(5, Action::Retire { expected_version: 1, reason: reason("sold") }));
    accepted(machine.act(6, Action::Release { holder: holder(0, 1), epoch: Epoch(1), give_back: None }));
    let to = holder(1, 1);
    let handover = Action::Handover {
        expected_epoch: Epoch(1),
        to,
        reason: reason("drill"),
        grounds: None,
        cause: None,
    };
    accepted(machine.act(7, handover));
    let signers = vec![signer(2), signer(0)];
    accepted(machine.act(7, Action::SetSigners { expected_version: 1, signers, reason: reason("") }));
    machine
}

/// A message of every kind.
fn messages(height: u64) -> Vec<(u8, Intent)> {
    let digest = |byte| Digest([byte; 32]);
    let at = |step| Position { height, round: 1, step };
    let tezos = |kind| {
        let position = tezos::Position { kind, level: u32::try_from(height).unwrap(), round: 2 };
        (TEZOS, Intent::Tezos(TezosIntent { position, payload: digest(3) }))
    };
    let (block, attestation) = (
        EthereumIntent::Block { slot: height, signing_root: digest(1) },
        EthereumIntent::Attestation { source_epoch: 0, target_epoch: 1, signing_root: digest(2) },
    );
    vec![
        (COMETBFT, Intent::Cometbft(intent(at(Step::Precommit), 1, 10, "n1"))),
        (ETHEREUM, Intent::Ethereum(block)),
        (ETHEREUM, Intent::Ethereum(attestation)),
        tezos(Kind::Block),
        tezos(Kind::Preattestation),
        tezos(Kind::Attestation),
        (GENERIC, Intent::Generic(GenericIntent { position: [height, 0, 1], payload: digest(4) })),
    ]
}

/// Adds what is new in rule version 2.
fn rules_2() -> Machine {
    let mut machine = rules_1();
    about_the_cluster(&mut machine, Action::RaiseRules { expected_rules: 1, rules: 2 });
    let policy = Policy { window_heights: 8, ..Policy::default() };
    accepted(machine.act(0, Action::SetPolicy { expected_version: 1, policy, reason: reason("") }));
    let reserve = Action::Reserve { holder: holder(0, 1), epoch: Epoch(1), height: 6, up_to_height: 9 };
    accepted(machine.act(0, reserve));
    machine
}

/// Adds what is new in rule version 3: an identity lease, failovers with grounds, and paused automation for one key and
/// for all keys.
fn rules_3() -> Machine {
    let mut machine = rules_2();
    about_the_cluster(&mut machine, Action::RaiseRules { expected_rules: 2, rules: 3 });
    let policy = Policy { lease_ttl_ms: Some(8_000), ..Policy::default() };
    accepted(machine.apply(&add_key(11, policy).into_command(CLUSTER)));
    let moves = [
        (0, holder(0, 2), Some(Grounds::Automatic)),
        (1, holder(1, 2), Some(Grounds::Fenced(reason("unplugged")))),
    ];
    for (epoch, to, grounds) in moves {
        let handover = Action::Handover {
            expected_epoch: Epoch(epoch),
            to,
            reason: reason("dead"),
            grounds,
            cause: None,
        };
        accepted(machine.act(11, handover));
    }
    let pause = |expected_version, paused| Action::SetAutomation {
        expected_version,
        paused,
        reason: reason("network works"),
    };
    accepted(machine.act(2, pause(1, Some(reason("night shift")))));
    for (expected_version, paused) in [(0, Some(reason("first"))), (1, None), (2, Some(reason("all")))] {
        about_the_cluster(&mut machine, pause(expected_version, paused));
    }
    machine
}

/// Adds what is new in rule version 4: a lock that an import moved to a later round.
fn rules_4() -> Machine {
    let mut machine = rules_3();
    about_the_cluster(&mut machine, Action::RaiseRules { expected_rules: 3, rules: 4 });
    accepted(machine.apply(&add_key(12, Policy::default()).into_command(CLUSTER)));
    for (round, block) in [(0, 1), (1, 2)] {
        let position = Position { height: 7, round, step: Step::Precommit };
        let message =
            ClaimedMessage { position, content: None, block: Some(Digest([block; 32])), pending: None };
        let claim = CometbftClaim { floor_height: 0, signed: Some(message) };
        accepted(machine.import(12, Claim::Cometbft(claim)));
    }
    let lock = machine.state.key(key_id(12)).unwrap().watermark.cometbft().unwrap().lock.clone().unwrap();
    assert_eq!(lock.block, Digest([2; 32]));
    machine
}

/// Adds what is new in rule version 5: shared keys, one of which had a holder before.
fn rules_5() -> Machine {
    let mut machine = rules_4();
    about_the_cluster(&mut machine, Action::RaiseRules { expected_rules: 4, rules: 5 });
    let policy = Policy { shared: true, ..Policy::default() };
    accepted(machine.apply(&add_key(13, policy).into_command(CLUSTER)));
    accepted(machine.act(GENERIC, Action::SetPolicy { expected_version: 1, policy, reason: reason("") }));
    let intent = Intent::Generic(GenericIntent { position: [9, 0, 0], payload: Digest([4; 32]) });
    for process in [1, 2] {
        let (holder, intent) = (holder(1, process), intent.clone());
        accepted(machine.act(GENERIC, Action::Approve { holder, epoch: Epoch::NONE, intent }));
    }
    machine
}

/// Adds what is new in rule version 10, to a cluster that release 0.3.0 restored: its quarantines are converted.
fn rules_10() -> State {
    let floor = |height| Claim::Cometbft(CometbftClaim::floor(height));
    let statement = |scope| Statement { claim: floor(96_000), scope, is_confirmed: true };
    let history =
        interlock_core::LocalHistory { claim: floor(900), clusters: vec![RESTORED, ClusterId([12; 16])] };
    let sources = Sources {
        watermarks: [(key_id(COMETBFT), vec![(Some(signer(1)), history)])].into(),
        statements: vec![(key_id(COMETBFT), statement(Scope::Key))],
        chains: vec![(chain(COMETBFT), statement(Scope::Chain))],
        ..Sources::default()
    };
    let cluster = ClusterId([11; 16]);
    let mut state = decoded("state-rules-8").restored(cluster, &reason("lost"), sources);

    let report = |key, claim| Command {
        cluster,
        key,
        action: Action::Report { signer: signer(0), claim, clusters: Vec::new() },
    };
    let primary =
        Action::SetPrimary { expected_version: 1, signer: Some(signer(1)), reason: reason("large") };
    let commands = [
        AddKey { old_cluster: Some(OldCluster::Never), ..add_key(36, Policy::default()) }
            .into_command(cluster),
        Command { cluster, key: key_id(36), action: primary },
        report(key_id(COMETBFT), Some(floor(1_000))),
        report(KeyId::of_cluster(cluster), None),
    ];
    state.apply_batch(2, &commands).into_iter().for_each(accepted);
    state
}

fn about_the_cluster(machine: &mut Machine, action: Action) {
    let key = KeyId::of_cluster(CLUSTER);
    accepted(machine.apply(&Command { cluster: CLUSTER, key, action }));
}

fn accepted(verdict: Verdict) {
    assert!(!verdict.is_denied(), "{verdict:?}");
}

fn summary(state: &State) -> String {
    let mut lines = vec![
        format!("digest {}", state.digest()),
        format!("chain {}", state.audit_chain()),
        format!("cluster {} rules {} format {STATE_FORMAT}", state.cluster(), state.rule_version()),
        format!("applied {:?}", state.applied().map(|at| at.to_string())),
    ];
    let settings = state.book().settings();
    if let Some(why) = settings.automation_paused() {
        lines.push(format!("automation paused ({why}), version {}", settings.automation_version()));
    }
    for (key, record) in state.keys() {
        assert_eq!(state.key_named(&record.name), Some((key, record)), "found by its name");
        let holder = record.holder.as_ref().map_or("nobody".to_owned(), ToString::to_string);
        let window = record.window_height.map_or("none".to_owned(), |height| height.to_string());
        lines.push(format!(
            "{} {} {}: epoch {} held by {holder}, version {}, window {window}, height {}",
            record.name,
            record.chain,
            record.state,
            record.epoch,
            record.version,
            record.watermark.height()
        ));
        lines.extend(record.policy.lease_ttl_ms.map(|ms| format!("  identity lease of {ms} ms")));
        lines.extend(record.policy.shared.then(|| "  shared".to_owned()));
        lines.extend(record.automation_paused.iter().map(|why| format!("  automation paused ({why})")));
        lines.extend(record.watermark.marks().map(|(position, payload)| {
            format!(
                "  {position} payload {}",
                payload.map_or("unknown".to_owned(), |payload| payload.to_string())
            )
        }));
    }
    lines.join("\n") + "\n"
}

/// Decodes a golden state, and checks that it is encoded to the same bytes.
fn decoded(name: &str) -> State {
    let [binary, text] = files(name);
    let bytes = std::fs::read(&binary).unwrap();
    let decoded = State::from_bytes(&bytes).unwrap();
    assert_eq!(decoded.to_bytes(), bytes, "{name} is written again as it was");
    assert_eq!(summary(&decoded), std::fs::read_to_string(&text).unwrap(), "{name}");
    decoded
}

fn files(name: &str) -> [PathBuf; 2] {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    ["bin", "txt"].map(|ending| folder.join(format!("{name}.{ending}")))
}

fn golden(name: &str, state: &State) {
    let [binary, text] = files(name);
    if std::env::var_os("INTERLOCK_REWRITE_GOLDEN").is_some() {
        let mut past_the_capture = std::io::stderr();
        writeln!(past_the_capture, "WARNING: {name} is written anew; earlier states may no longer open")
            .unwrap();
        std::fs::write(&binary, state.to_bytes()).unwrap();
        std::fs::write(&text, summary(state)).unwrap();
    }
    let decoded = decoded(name);
    assert_eq!(decoded, *state, "{name}: the same commands still lead to the same state");
}

#[test]
fn a_state_of_rules_1_is_read_and_written_as_it_was() {
    golden("state-rules-1", &rules_1().state);
}

#[test]
fn a_state_of_rules_2_is_read_and_written_as_it_was() {
    golden("state-rules-2", &rules_2().state);
}

#[test]
fn a_state_of_rules_3_is_read_and_written_as_it_was() {
    golden("state-rules-3", &rules_3().state);
}

#[test]
fn a_state_of_rules_4_is_read_and_written_as_it_was() {
    golden("state-rules-4", &rules_4().state);
}

#[test]
fn a_state_of_rules_5_is_read_and_written_as_it_was() {
    golden("state-rules-5", &rules_5().state);
}

/// These states are of restored clusters. `replay.rs` applies commands to such states.
#[test]
fn states_of_rules_6_to_9_are_read_and_written_as_they_were() {
    for version in 6..=9 {
        assert_eq!(decoded(&format!("state-rules-{version}")).rule_version(), version);
    }
}

#[test]
fn a_state_of_rules_10_is_read_and_written_as_it_was() {
    golden("state-rules-10", &rules_10());
}

/// Releases before rule version 6 restored in another way. Such a cluster must continue unchanged.
#[test]
fn a_state_that_an_earlier_release_restored_is_read_and_written_as_it_was() {
    let state = decoded("state-restored");
    assert_eq!((state.cluster(), state.rule_version(), state.book().continues()), (RESTORED, 2, None));
}

/// The audit chain over a fixed list of commands, including refused ones. If this value changes, replicas with
/// different releases would report each other as diverged.
#[test]
fn the_audit_chain_over_a_fixed_list_stays_what_it_was() {
    let mut machine = rules_1();
    for (key, message) in messages(5).into_iter().chain(messages(4)) {
        machine.ask_key(key, message);
    }
    let golden = "c69d98bab3a8cb56df1aa22b433f42e7c8c0c7d7d7462a0f929870dc9bbc64c9";
    assert_eq!(machine.state.audit_chain().to_string(), golden);
}

/// Replaces a byte sequence that must occur exactly once in the encoded state.
fn replaced(bytes: &[u8], from: &[u8], to: &[u8]) -> Vec<u8> {
    let places: Vec<_> = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(from)).collect();
    let [at] = places[..] else { panic!("{from:02x?} is there {} times", places.len()) };
    [&bytes[..at], to, &bytes[at + from.len()..]].concat()
}

#[test]
fn what_this_release_did_not_write_is_refused() {
    let mut machine = rules_5();
    about_the_cluster(&mut machine, Action::RaiseRules { expected_rules: 5, rules: 6 });
    let bytes = machine.state.to_bytes();
    let newer = [&(STATE_FORMAT + 1).to_be_bytes()[..], &bytes[4..]].concat();
    assert_eq!(State::from_bytes(&newer), Err(StateError::NewerFormat { found: STATE_FORMAT + 1 }));
    // The sixteen bytes of the cluster ID, then the rule version.
    let rules = |version: u32| [&[7; 16][..], &[u8::try_from(version).unwrap()]].concat();
    let newer = replaced(&bytes, &rules(6), &rules(RULES_NEWEST + 1));
    assert_eq!(State::from_bytes(&newer), Err(StateError::NewerRules { found: RULES_NEWEST + 1 }));
    // The same number in two bytes instead of one. It decodes, but no release encodes it like this.
    let longer = [&[7; 16][..], &[0x18, 6]].concat();
    let long = replaced(&bytes, &rules(6), &longer);
    assert_eq!(State::from_bytes(&long), Err(StateError::NotCanonical));
    for len in 0..bytes.len() {
        assert_eq!(State::from_bytes(&bytes[..len]), Err(StateError::Undecodable), "cut at {len}");
    }
    let trailing = [&bytes[..], &[0]].concat();
    assert_eq!(State::from_bytes(&trailing), Err(StateError::NotCanonical));
}

/// The names in a state must match its records.
#[test]
fn a_state_whose_names_are_not_those_of_its_keys_is_refused() {
    let mut machine = Machine::new();
    accepted(machine.apply(&add_key(0, Policy::default()).into_command(CLUSTER)));
    let bytes = machine.state.to_bytes();
    let entry = [&b"ekey-0\x58\x20"[..], &key_id(0).0].concat();
    let other = [&b"ekey-1\x58\x20"[..], &key_id(0).0].concat();
    assert_eq!(State::from_bytes(&replaced(&bytes, &entry, &other)), Err(StateError::Undecodable));
    let other = [&b"ekey-0\x58\x20"[..], &key_id(1).0].concat();
    assert_eq!(State::from_bytes(&replaced(&bytes, &entry, &other)), Err(StateError::Undecodable));
}
