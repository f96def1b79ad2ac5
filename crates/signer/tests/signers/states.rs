//! Five keys, one in each state that a key can have in the guard cluster.

use interlock_client::fake_guard::FakeGuard;
use interlock_core::{Action, ClusterId, Command, KeyId, Reason};

/// Restores the guard cluster as `cluster`. The keys are then, in this order: active, frozen, quarantined, quarantined
/// and frozen, retired.
pub(crate) fn one_in_each_state(guard: &FakeGuard, cluster: ClusterId, keys: [KeyId; 5]) {
    let [active, frozen, _, both, retired] = keys;
    guard.freeze(frozen);
    guard.freeze(both);
    change(guard, retired, |expected_version| Action::Retire { expected_version, reason: reason() });
    // A restore always changes the cluster. With two, it can be the present one again.
    let between = guard.shared.inner().state.restored_as(ClusterId([99; 16]), &reason());
    guard.shared.inner().state = between.restored_as(cluster, &reason());
    lift_quarantine(guard, active);
    lift_quarantine(guard, frozen);
}

pub(crate) fn lift_quarantine(guard: &FakeGuard, key: KeyId) {
    change(guard, key, |expected_version| Action::LiftQuarantine {
        expected_version,
        attestation: reason(),
        never_in_old_cluster: false,
        lost_signers: Vec::new(),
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
