//! States of the guard cluster: after a restore, after a new start, and with one key in each state that a key can have.

use interlock_client::fake_guard::{FakeGuard, new_state};
use interlock_core::book::{Scope, Sources, Statement};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::command::AddKey;
use interlock_core::generic::GenericClaim;
use interlock_core::tezos::TezosClaim;
use interlock_core::{Action, Claim, ClusterId, Command, KeyId, KeyRecord, Reason, State, Watermark};

/// Replaces the guard cluster by a new one, to which an operator adds the keys of `old`. It takes no reports.
pub(crate) fn add_to_new_cluster(guard: &FakeGuard, old: &State, cluster: ClusterId) {
    guard.shared.inner().state = new_state(cluster);
    for (_, record) in old.keys() {
        let add = AddKey {
            name: record.name.clone(),
            chain: (*record.chain).clone(),
            public_key: record.public_key.clone(),
            signers: record.signers.to_vec(),
            claim: history(record),
            policy: record.policy,
            removed_version: None,
            old_cluster: None,
        };
        let verdict = guard.shared.apply(&add.into_command(cluster));
        assert!(!verdict.is_denied(), "{verdict:?}");
    }
}

fn history(record: &KeyRecord) -> Claim {
    let height = record.reach_height();
    match &record.watermark {
        Watermark::Cometbft(_) => Claim::Cometbft(CometbftClaim::floor(height)),
        Watermark::Ethereum(newest) => Claim::Ethereum(newest.claim()),
        Watermark::Tezos(_) => {
            Claim::Tezos(TezosClaim { floor_level: height.try_into().ok(), ..TezosClaim::default() })
        }
        Watermark::Generic(_) => {
            Claim::Generic(GenericClaim { floor_height: Some(height), ..GenericClaim::default() })
        }
    }
}

/// A restore whose operator states that no key has signed since the backup.
fn restore_with_statements(guard: &FakeGuard, cluster: ClusterId) {
    let mut inner = guard.shared.inner();
    let statement = |record| Statement { claim: history(record), scope: Scope::Key, is_confirmed: true };
    let statements = inner.state.keys().map(|(key, record)| (key, statement(record))).collect();
    inner.state = inner.state.restored(cluster, &reason(), Sources { statements, ..Sources::default() });
}

/// Restores the guard cluster as `cluster`. The keys are then, in this order: active, frozen, quarantined, quarantined
/// and frozen, retired.
pub(crate) fn one_in_each_state(guard: &FakeGuard, cluster: ClusterId, keys: [KeyId; 5]) {
    let [active, frozen, _, both, retired] = keys;
    guard.freeze(frozen);
    guard.freeze(both);
    retire(guard, retired);
    // A restore always changes the cluster. With two, it can be the present one again.
    restore_with_statements(guard, ClusterId([99; 16]));
    restore_with_statements(guard, cluster);
    lift_quarantine(guard, active);
    lift_quarantine(guard, frozen);
}

pub(crate) fn retire(guard: &FakeGuard, key: KeyId) {
    change(guard, key, |expected_version| Action::Retire { expected_version, reason: reason() });
}

/// Waits for no report.
pub(crate) fn lift_quarantine(guard: &FakeGuard, key: KeyId) {
    let lost_signers = guard.shared.inner().state.key(key).unwrap().signers.to_vec();
    change(guard, key, |expected_version| Action::LiftQuarantine {
        expected_version,
        attestation: reason(),
        never_in_old_cluster: false,
        lost_signers,
    });
}

fn change(guard: &FakeGuard, key: KeyId, action: impl FnOnce(u64) -> Action) {
    let version = guard.shared.inner().state.key(key).unwrap().version;
    let verdict = guard.shared.apply(&Command { cluster: guard.cluster(), key, action: action(version) });
    assert!(!verdict.is_denied(), "{verdict:?}");
}

fn reason() -> Reason {
    Reason::parse("test").unwrap()
}
