//! A probe fails only if the process should get no requests at all.

use interlock_health::{
    Found, KeyCounts, NodeFacts, SignerProbeFacts, node_probe, render, signer_probe, web3signer_probe,
};
use std::time::Duration;

fn signer(keys: KeyCounts) -> SignerProbeFacts {
    SignerProbeFacts { sessions: (3, 3), leader_silent_for: Some(Duration::ZERO), keys, ..Default::default() }
}

#[test]
fn one_bad_key_is_shown_but_only_the_last_one_fails_the_probe() {
    let faults: [fn(&mut KeyCounts) -> &mut usize; 5] = [
        |keys| &mut keys.watermark_failed,
        |keys| &mut keys.store_failed,
        |keys| &mut keys.too_few_cosigners,
        |keys| &mut keys.without_node,
        |keys| &mut keys.catching_up,
    ];
    for fault in faults {
        for (bad, is_ready, mark) in [(0, true, "ok"), (1, true, "[!]"), (2, false, "[-]")] {
            let mut keys = KeyCounts { all: 2, usable: 2 - bad, ..KeyCounts::default() };
            *fault(&mut keys) = bad;
            let (found, text) = render(&signer_probe(&signer(keys)), false);
            assert!(found == is_ready && text.starts_with(mark), "{text}");
        }
    }
}

#[test]
fn a_signer_without_a_quorum_is_down_but_an_election_is_too_short_for_that() {
    for (silent_seconds, is_ready) in [(Some(2), true), (Some(5), false), (None, false)] {
        let facts = SignerProbeFacts {
            leader_silent_for: silent_seconds.map(Duration::from_secs),
            ..signer(KeyCounts { all: 1, usable: 1, ..KeyCounts::default() })
        };
        assert_eq!(render(&signer_probe(&facts), false).0, is_ready);
        assert_eq!(render(&web3signer_probe(&facts), false).0, is_ready);
    }
}

#[test]
fn a_failed_disk_and_an_expired_certificate_stop_all_keys() {
    let well = signer(KeyCounts { all: 2, usable: 2, ..KeyCounts::default() });
    for (facts, name) in [
        (SignerProbeFacts { disk_failed: true, ..well.clone() }, "disk"),
        (SignerProbeFacts { has_expired_certificate: true, ..well }, "certificates"),
    ] {
        let (is_ready, text) = render(&signer_probe(&facts), false);
        assert!(!is_ready && text.starts_with(&format!("[-] {name}:")), "{text}");
    }
}

#[test]
fn a_key_that_is_not_loaded_degrades_a_signer_of_ethereum_keys() {
    let keys = KeyCounts { all: 1, usable: 1, missing: 1, ..KeyCounts::default() };
    let facts = SignerProbeFacts { load_error: Some("1 keystore".into()), ..signer(keys) };
    let found = web3signer_probe(&facts).map(|check| check.found);
    assert_eq!(found, [Found::Passed, Found::Passed, Found::Degraded, Found::Degraded]);
}

#[test]
fn a_node_is_ready_only_with_a_leader_and_a_disk() {
    let well = NodeFacts {
        leader: Some(1),
        is_state_confirmed: true,
        free_bytes: Some(1 << 30),
        ..NodeFacts::default()
    };
    assert_eq!(render(&node_probe(&well), false), (true, "ok\n".to_owned()));
    for (facts, name) in [
        (NodeFacts { leader: None, ..well.clone() }, "has_leader"),
        (NodeFacts { free_bytes: None, ..well.clone() }, "disk_space"),
        (NodeFacts { entries_behind: 1_001, ..well.clone() }, "caught_up"),
        (NodeFacts { is_state_confirmed: false, ..well.clone() }, "state_trusted"),
        (NodeFacts { disk_error: Some("hangs".into()), ..well }, "disk"),
    ] {
        let (is_ready, text) = render(&node_probe(&facts), false);
        assert!(!is_ready && text.starts_with(&format!("[-] {name}:")), "{text}");
    }
}
