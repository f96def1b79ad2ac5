//! Statements of operators that are not positions of a chain: they are converted to positions, or refused.

use super::*;
use interlock_client::memory::Remembered;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::{Claim, ClusterId, LogPosition, Policy, PublicKey, Verdict};

fn state(networks: &[&str]) -> State {
    let mut state = State::genesis(ClusterId([1; 16]));
    for (log_index, name) in (1..).zip(networks) {
        let root = Network::named(name).map_or(Digest([5; 32]), |network| network.genesis_validators_root());
        let add = interlock_core::command::AddKey {
            name: name.parse().unwrap(),
            chain: ChainIdentity::Ethereum { genesis_validators_root: root },
            public_key: PublicKey::new(&[7; 48]).unwrap(),
            signers: vec!["alpha".parse().unwrap()],
            claim: Claim::Ethereum(EthereumClaim::default()),
            policy: Policy::default(),
            removed_version: None,
            old_cluster: None,
        };
        let verdict = state.apply(LogPosition { log_index, item: 0 }, &add.into_command(ClusterId([1; 16])));
        assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
    }
    state
}

/// Bug: an epoch had 32 slots on every network.
#[test]
fn the_clock_gives_each_network_its_own_epoch() {
    let mut found = Evidence::default();
    // Epoch 1,714,688 of gnosis began at this second.
    let now = 1_776_168_380;
    let saved_at = Some(now - 86_400);
    clock(&mut found, &state(&["gnosis", "devnet", "mainnet"]), saved_at, now).unwrap();
    let epochs: BTreeSet<(u64, u64)> = found
        .sources
        .iter()
        .map(|source| match source {
            FloorSource::Epoch { epoch, slots_per_epoch, .. } => (*epoch, *slots_per_epoch),
            other => panic!("{other:?}"),
        })
        .collect();
    // Ten minutes are 7.5 epochs of 80 s.
    let mainnet = (now + 600 - 1_606_824_023) / 384;
    assert_eq!(epochs, BTreeSet::from([(1_714_695, 16), (mainnet, 32)]));
}

#[test]
fn a_clock_that_is_behind_is_refused() {
    let refused = |networks: &[&str], saved_at, now| {
        clock(&mut Evidence::default(), &state(networks), Some(saved_at), now)
            .map_err(|error| error.to_string())
    };
    assert!(refused(&["mainnet"], 1_776_168_380, 1_776_168_379).unwrap_err().contains("set the clock"));
    assert!(refused(&["mainnet"], 0, 5).unwrap_err().contains("first slot of mainnet"));
    assert_eq!(refused(&[], 9, 5), Ok(()), "no key needs the clock");
}

#[test]
fn a_clock_that_equals_the_backup_or_has_no_backup_to_compare_is_used() {
    let now = 1_776_168_380;
    for saved_at in [Some(now), None] {
        let mut found = Evidence::default();
        clock(&mut found, &state(&["gnosis"]), saved_at, now).unwrap();
        let genesis_validators_root = Network::named("gnosis").unwrap().genesis_validators_root();
        let expected = FloorSource::Epoch {
            genesis_validators_root,
            epoch: 1_714_695,
            slots_per_epoch: 16,
            is_typed: false,
        };
        assert_eq!(found.sources, [expected]);
    }
}

/// Bug: a replaced host remembered a freeze that had ended before the backup, and the key was frozen again.
#[tokio::test]
async fn a_remembered_stop_counts_unless_the_backup_is_newer() {
    let state = state(&["mainnet"]);
    let (key, record) = state.keys().next().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let memories = vec![("alpha".parse().unwrap(), directory.path().to_owned())];
    let sources = Sources { memories, ..Sources::default() };

    for (version, stops) in [(record.version - 1, false), (record.version + 1, true)] {
        let stop =
            Remembered { cluster: state.cluster(), is_stopped: true, version: Some(version), approved: None };
        KeyMemory([(key, stop)].into()).write(&RealDisk, directory.path()).unwrap();

        let found = sources.gather(&state, None).await.unwrap();
        assert_eq!(matches!(found.sources[..], [FloorSource::Stopped { .. }]), stops, "{found:?}");
    }
}
