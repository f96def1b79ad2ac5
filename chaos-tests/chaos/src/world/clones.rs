//! Validators, including those of clones. The clone of a signer has its own validator, which requests other blocks.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use interlock_privval::Address;

use super::plan::{CLONES, clone_index};
use super::{GuardedKey, World};
use crate::error::ChaosError;
use crate::load::witness::WatchedNode;
use crate::load::{CometbftNode, Validator};

#[derive(Debug, Default)]
pub(super) struct Clones {
    /// With the host's index.
    validators: Mutex<Vec<(usize, Validator)>>,
    count: AtomicUsize,
}

impl World {
    /// Starts a validator for a key on a host. `index` is the signer or clone on that host.
    pub(super) fn start_validator(
        &self,
        host: &str,
        index: usize,
        key: &GuardedKey,
    ) -> Result<Validator, ChaosError> {
        let work = CometbftNode {
            key: key.index,
            signer: index,
            address: Address::Tcp { peer_id: None, host: "127.0.0.1".to_owned(), port: key.port() },
            chain: self.chains[key.index].clone(),
            provocation: self.plan.provocation,
            answers: Arc::clone(&self.answers),
        };
        Validator::start(&self.lab.host(host)?.clone(), WatchedNode(work))
    }

    /// A name for another process of a signer.
    pub(crate) fn next_clone_name(&self, signer: &str) -> String {
        format!("{signer}-clone-{}", self.clones.count.fetch_add(1, Ordering::AcqRel) + 1)
    }

    /// Starts the validators of a clone, on the host with this index.
    pub(crate) fn start_clone_validators(&self, host: usize, keys: &[&GuardedKey]) -> Result<(), ChaosError> {
        for key in keys.iter().filter(|key| !key.is_generic) {
            self.add_clone_validator(host, self.start_validator(CLONES[host], clone_index(host), key)?);
        }
        Ok(())
    }

    /// Keeps a validator until the clone on this host ends.
    pub(crate) fn add_clone_validator(&self, host: usize, validator: Validator) {
        self.clones.validators.lock().unwrap_or_else(PoisonError::into_inner).push((host, validator));
    }

    /// Starts the client for a clone of a signer of Ethereum keys.
    pub(crate) fn start_clone_client(&self, host: usize) -> Result<(), ChaosError> {
        let client = self.start_client(CLONES[host], clone_index(host))?;
        self.add_clone_validator(host, client);
        Ok(())
    }

    pub(crate) fn stop_clone_validators(&self, host: usize) {
        let mut validators = self.clones.validators.lock().unwrap_or_else(PoisonError::into_inner);
        validators.retain(|(place, _)| *place != host);
    }
}
