//! Logs of the rule versions 1 to 9 give the states that release 0.4.0 got from them, and version 10 lifts none of
//! their quarantines.
//!
//! `golden/logs.cbor` is a sequence of logs. Each has a first state, its commands, and the digest of the last state.
//! That digest covers each verdict. The logs come from the random tests and scenarios of 33866e9d, and were selected to
//! show each verdict of each command under each version and kind of restore. Never change this file.

use crate::build::reason;
use interlock_core::book::{RULES_NEWEST, RULES_PREVIOUS, raise_commands};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::generic::GenericClaim;
use interlock_core::tezos::TezosClaim;
use interlock_core::{
    Action, Book, Claim, Command, Denial, Digest, KeyId, LogPosition, Protocol, State, StateName, Verdict,
};
use minicbor::bytes::ByteVec;
use std::collections::BTreeSet;

const ANYWHERE: LogPosition = LogPosition { log_index: 1, item: 0 };

struct Log {
    first: State,
    commands: Vec<Command>,
    digest: Digest,
}

fn logs() -> Vec<Log> {
    let bytes = std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/logs.cbor")).unwrap();
    let mut decoder = minicbor::Decoder::new(&bytes);
    let mut logs = Vec::new();
    while decoder.position() < bytes.len() {
        let (first, commands, digest): (ByteVec, _, _) = decoder.decode().unwrap();
        logs.push(Log { first: State::from_bytes(&first).unwrap(), commands, digest });
    }
    logs
}

#[test]
fn each_recorded_log_gives_its_state() {
    let mut versions = BTreeSet::new();
    for (number, Log { first: mut state, commands, digest }) in logs().into_iter().enumerate() {
        let next_index = state.applied().map_or(0, |at| at.log_index) + 1;
        for (log_index, command) in (next_index..).zip(&commands) {
            versions.insert(state.rule_version());
            state.apply(LogPosition { log_index, item: 0 }, command);
        }
        assert_eq!(state.digest(), digest, "log {number}");
    }
    assert_eq!(versions, (1..=RULES_PREVIOUS).collect());
}

/// Each state on the way of a cluster that an older release restored, raised to version 9.
fn old_restores() -> BTreeSet<Book> {
    let mut books = BTreeSet::new();
    for log in logs() {
        let mut book = log.first.book().clone();
        if book.continues().is_none() || book.rules() >= RULES_PREVIOUS {
            continue;
        }
        books.insert(raised_to(book.clone(), RULES_PREVIOUS));
        for command in &log.commands {
            book.apply(ANYWHERE, command);
            books.insert(raised_to(book.clone(), RULES_PREVIOUS));
        }
    }
    assert!(books.len() > 400, "{}", books.len());
    books
}

fn raised_to(mut book: Book, version: u32) -> Book {
    for command in raise_commands(book.cluster(), book.rules(), version) {
        assert!(!book.apply(ANYWHERE, &command).is_denied());
    }
    book
}

fn keys_in(book: &Book, state: StateName) -> BTreeSet<KeyId> {
    book.keys().filter(|(_, record)| record.state.name() == state).map(|(key, _)| key).collect()
}

fn act(book: &mut Book, key: KeyId, action: Action) -> Verdict {
    book.apply(ANYWHERE, &Command { cluster: book.cluster(), key, action })
}

/// The boldest lift: it declares each signer lost that the cluster waits for.
fn lift(book: &Book, key: KeyId) -> Action {
    Action::LiftQuarantine {
        expected_version: book.key(key).unwrap().version,
        attestation: reason("fenced"),
        never_in_old_cluster: false,
        lost_signers: book.awaited_signers(key).into_iter().cloned().collect(),
    }
}

fn check_histories(mut book: Book) -> Book {
    for command in book.implied_reports() {
        book.apply(ANYWHERE, &command);
    }
    book
}

#[test]
fn version_10_changes_no_key_and_lifts_none_without_a_new_statement() {
    for old in old_restores() {
        let new = raised_to(old.clone(), RULES_NEWEST);
        for ((key, before), (_, after)) in old.keys().zip(new.keys()) {
            let mut expected = before.clone();
            expected.old_history = after.old_history;
            assert_eq!(*after, expected, "{key}");
        }
        assert_eq!(new.replaced_clusters(), old.replaced_clusters());

        for key in keys_in(&new, StateName::Quarantined) {
            let mut tried = new.clone();
            act(&mut tried, key, Action::CheckHistory);
            assert_eq!(tried.key(key), new.key(key));

            // An identity lease has no heights to state.
            act(&mut tried, key, lift(&new, key));
            let needs_statement = new.key(key).unwrap().policy.lease_ttl_ms.is_none();
            assert!(!needs_statement || keys_in(&tried, StateName::Quarantined).contains(&key), "{old:?}");
        }
    }
}

/// A report about another key can show that the height of the chain was wrong.
#[test]
fn version_10_stops_the_same_lifted_keys_as_the_old_rules() {
    for old in old_restores() {
        let active = keys_in(&old, StateName::Active);
        let stopped = |book: Book| &keys_in(&check_histories(book), StateName::Quarantined) & &active;
        assert_eq!(stopped(raised_to(old.clone(), RULES_NEWEST)), stopped(old.clone()), "{old:?}");
    }
}

#[test]
fn a_leader_lifts_an_old_quarantine_only_after_the_raise_and_the_steps_of_the_manual() {
    for old in old_restores() {
        for key in keys_in(&old, StateName::Quarantined) {
            let early = Command { cluster: old.cluster(), key, action: lift(&old, key) };
            let refusal = Denial::RulesTooOld { current: RULES_PREVIOUS, needed: RULES_NEWEST };
            assert_eq!(old.check_lift(&early, true), Err(refusal));

            let mut book = raised_to(old.clone(), RULES_NEWEST);
            while book.unconfirmed_jump(key).is_some() {
                let expected_version = book.key(key).unwrap().version;
                let discard = Action::DiscardJump { expected_version, reason: reason("not true") };
                assert!(matches!(act(&mut book, key, discard), Verdict::Changed { .. }));
            }

            let record = book.key(key).unwrap();
            let (expected_version, claim) = (record.version, far_ahead(record.chain.protocol()));
            let import =
                Action::Import { expected_version, claim, jump_confirmed: true, reason: reason("the chain") };
            act(&mut book, key, import);

            let lift = lift(&book, key);
            let verdict = act(&mut book, key, lift);
            assert!(!keys_in(&book, StateName::Quarantined).contains(&key), "{verdict:?} {old:?}");
        }
    }
}

/// Above each true position of the logs.
fn far_ahead(protocol: Protocol) -> Claim {
    let height: u32 = 100_000_000;
    match protocol {
        Protocol::Cometbft => Claim::Cometbft(CometbftClaim::floor(height.into())),
        Protocol::Ethereum => {
            let epochs = Some(ClaimedEpochs { source_epoch: height.into(), target_epoch: height.into() });
            Claim::Ethereum(EthereumClaim { slot: Some(height.into()), epochs })
        }
        Protocol::Tezos => Claim::Tezos(TezosClaim { floor_level: Some(height), ..TezosClaim::default() }),
        Protocol::Generic => {
            Claim::Generic(GenericClaim { floor_height: Some(height.into()), ..GenericClaim::default() })
        }
    }
}
