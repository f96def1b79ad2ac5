//! Ensures that only one fault at a time affects a process.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A target that only one fault at a time can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    /// A guard node, by index.
    Node(usize),
    /// A signer, by index.
    Signer(usize),
    /// The signer of Ethereum keys on the same host.
    EthereumSigner(usize),
    /// An agent, by index.
    Agent(usize),
    /// The user's program on the same host.
    Program(usize),
    /// The validators on a signer's host, by the signer's index.
    Validator(usize),
    /// A host for a clone, by index.
    CloneHost(usize),
    Members,
    Chains,
}

/// What is taken.
#[derive(Debug, Clone, Default)]
pub(crate) struct Claims(Arc<Mutex<BTreeSet<Role>>>);

/// The targets of a fault. Dropping this releases them.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) roles: Vec<Role>,
    claims: Claims,
}

impl Claims {
    /// Takes all of them or none.
    pub(crate) fn take(&self, roles: &[Role]) -> Option<Claim> {
        let mut taken = self.taken();
        if roles.iter().any(|role| taken.contains(role)) {
            return None;
        }
        taken.extend(roles);
        Some(Claim { roles: roles.to_vec(), claims: self.clone() })
    }

    fn taken(&self) -> MutexGuard<'_, BTreeSet<Role>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut taken = self.claims.taken();
        for role in &self.roles {
            taken.remove(role);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_is_had_once_and_all_of_a_claim_or_nothing() {
        let claims = Claims::default();
        let first = claims.take(&[Role::Node(0), Role::Signer(1)]).unwrap();
        assert!(claims.take(&[Role::Node(1), Role::Signer(1)]).is_none());
        let second = claims.take(&[Role::Node(1)]).unwrap();
        drop(first);
        assert!(claims.take(&[Role::Node(0)]).is_some());
        assert!(claims.take(&[Role::Node(1)]).is_none());
        drop(second);
        assert!(claims.taken().is_empty());
    }
}
