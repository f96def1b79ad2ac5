//! What operators do with keys in the guard cluster, and the true statements that they must make.

use super::client::MAINNET;
use super::oracle::Reached;
use interlock_client::fake_guard::FakeGuard;
use interlock_core::book::{Scope, Sources, Statement};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::{
    Action, ChainIdentity, Claim, ClusterId, Command, Digest, KeyId, KeyName, KeyState, Policy, Protocol,
    PublicKey, Reason, SignerId, State, Verdict,
};

/// The guard cluster, as its operators use it.
pub struct Operators {
    pub guard: FakeGuard,
    backups: Vec<State>,
    restores: u8,
}

fn reason() -> Reason {
    Reason::parse("test").unwrap()
}

fn claim(reached: &Reached) -> Claim {
    let epochs =
        reached.epochs.map(|(source_epoch, target_epoch)| ClaimedEpochs { source_epoch, target_epoch });
    Claim::Ethereum(EthereumClaim { slot: reached.slot, epochs })
}

pub fn key_id(public_key: &str) -> KeyId {
    KeyId::of(&mainnet(), &PublicKey::new(&hex::decode(public_key).unwrap()).unwrap())
}

fn mainnet() -> ChainIdentity {
    let root = hex::decode(MAINNET).unwrap().try_into().unwrap();
    ChainIdentity::Ethereum { genesis_validators_root: Digest(root) }
}

impl Operators {
    pub async fn new() -> Self {
        let guard = FakeGuard::start(1).await;
        guard.add_shared_key("other", &[1; 48], &["alpha"]);
        Self { guard, backups: Vec::new(), restores: 0 }
    }

    fn change(&self, key: KeyId, action: impl FnOnce(u64) -> Action) -> Verdict {
        let (cluster, version) = {
            let inner = self.guard.shared.inner();
            (inner.state.cluster(), inner.state.key(key).map_or(0, |record| record.version))
        };
        self.guard.shared.apply(&Command { cluster, key, action: action(version) })
    }

    fn changed(&self, key: KeyId, action: impl FnOnce(u64) -> Action) {
        let verdict = self.change(key, action);
        assert!(!verdict.is_denied(), "{verdict:?}");
    }

    pub fn knows(&self, key: KeyId) -> bool {
        self.guard.shared.inner().state.key(key).is_some()
    }

    pub fn is_restored(&self) -> bool {
        self.guard.shared.inner().state.book().continues().is_some()
    }

    /// Like `key add-all`, with a true statement about what the key signed before.
    pub fn add(&self, public_key: &str, reached: &Reached) {
        let key = key_id(public_key);
        let removed_version = self.guard.shared.inner().state.book().removed_version(key);
        let add = AddKey {
            name: KeyName::parse(&format!("eth-{}", &public_key[..12])).unwrap(),
            chain: mainnet(),
            public_key: PublicKey::new(&hex::decode(public_key).unwrap()).unwrap(),
            signers: ["alpha", "beta"].map(|signer| SignerId::parse(signer).unwrap()).to_vec(),
            claim: claim(reached),
            policy: Policy { shared: true, max_jump_heights: u64::MAX, ..Policy::of(Protocol::Ethereum) },
            removed_version,
            old_cluster: self.is_restored().then_some(OldCluster::Covered),
        };
        self.changed(key, |_| Action::AddKey(add));
        self.lift(key);
    }

    /// Returns true if the key was removed. Only a key without any approval may be removed.
    pub fn remove(&self, key: KeyId) -> bool {
        !self
            .change(key, |expected_version| Action::Remove { expected_version, reason: reason() })
            .is_denied()
    }

    pub fn import(&self, key: KeyId, reached: &Reached) {
        let claim = claim(reached);
        self.changed(key, |expected_version| Action::Import {
            expected_version,
            claim,
            jump_confirmed: true,
            reason: reason(),
        });
    }

    pub fn set_frozen(&self, key: KeyId, is_frozen: bool) {
        self.changed(key, |expected_version| match is_frozen {
            true => Action::Freeze { expected_version, reason: reason(), note: None },
            false => Action::Unfreeze { expected_version, reason: reason() },
        });
    }

    /// The signers for whose report a quarantined key waits.
    pub fn awaited_signers(&self, key: KeyId) -> Vec<SignerId> {
        self.guard.shared.inner().state.book().awaited_signers(key).into_iter().cloned().collect()
    }

    fn lift(&self, key: KeyId) {
        self.lift_without(key, Vec::new());
    }

    pub fn lift_without(&self, key: KeyId, lost_signers: Vec<SignerId>) {
        let is_quarantined = {
            let inner = self.guard.shared.inner();
            matches!(inner.state.key(key).unwrap().state, KeyState::Quarantined { .. })
        };
        if is_quarantined {
            self.changed(key, |expected_version| Action::LiftQuarantine {
                expected_version,
                attestation: reason(),
                never_in_old_cluster: false,
                lost_signers,
            });
        }
    }

    /// Like the leader after a report. A stored lift can pass although the report does not name its key.
    pub fn apply_implied_reports(&self) {
        let implied = self.guard.shared.inner().state.book().implied_reports();
        for command in implied {
            self.guard.shared.apply(&command);
        }
    }

    /// Like `interlock backup`.
    pub fn back_up(&mut self) {
        let state = self.guard.shared.inner().state.clone();
        self.backups.push(state);
    }

    /// Replaces the lost guard nodes by a restored backup. `truth` says how far each key has signed.
    pub fn restore(&mut self, choice: u64, truth: &[(KeyId, Reached)]) {
        self.restores += 1;
        let count = self.backups.len() as u64;
        let backup = &self.backups[(choice % count) as usize];
        let statement = |reached| Statement { claim: claim(reached), scope: Scope::Key, is_confirmed: true };

        // A statement about any other key would say that it was in the old cluster.
        let of_old_keys = truth.iter().filter(|(key, _)| self.knows(*key) || backup.key(*key).is_some());
        let statements = of_old_keys.map(|(key, reached)| (*key, statement(reached))).collect();
        let sources = Sources { statements, ..Sources::default() };
        let restored = backup.restored(ClusterId([100 + self.restores; 16]), &reason(), sources);
        self.guard.shared.inner().state = restored;
    }

    /// States what a key signed, because the cluster knows too little. If the cluster does not have the key, it is
    /// added again.
    pub fn state(&self, public_key: &str, reached: &Reached, is_frozen: bool) {
        let key = key_id(public_key);
        if self.knows(key) {
            self.import(key, reached);
        } else {
            self.add(public_key, reached);
        }
        self.set_frozen(key, is_frozen);
        self.lift(key);
    }
}
