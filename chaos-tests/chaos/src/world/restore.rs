//! The steps of operators when a world loses its guard nodes. Before the loss, they add keys that are missing in every
//! backup. After it, a new cluster continues on spare nodes.

use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use interlock_testkit::json;
use interlock_testkit::wait::{Seen, wait_until};
use serde_json::Value;

use super::operator::read_json;
use super::start::{START_TIMEOUT, await_signatures, enroll};
use super::{EthereumKey, GuardedKey, World, ethereum};
use crate::error::ChaosError;
use crate::load::{Answer, ChainClock};

/// Shorter than the time that the chains advance after any backup.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

impl World {
    /// Adds the late keys, and waits until they sign.
    pub(crate) fn add_late_keys(&self) -> Result<(), ChaosError> {
        self.register_late_keys()?;
        let keys: Vec<&EthereumKey> = self.ethereum.keys.iter().collect();
        let late = keys.iter().filter(|key| key.is_late).count();
        if late > 0 {
            ethereum::write_keys(self, &keys)?;
        }
        let has_late = self.keys.iter().any(|key| key.is_late);
        let signers = self.signers.iter().enumerate().filter(|_| has_late);
        let ethereum = self.ethereum.signers.iter().filter(|_| late > 0);
        for (index, signer) in
            signers.map(|(index, signer)| (Some(index), signer)).chain(ethereum.map(|it| (None, it)))
        {
            signer.kill()?;
            if let Some(index) = index {
                self.signer_config(index, &signer.disk_root.join("state"), |_| true)?;
            }
            enroll(self, signer.host(), &self.files.signer_config(&signer.name), &[])?;
            signer.start(&self.lab)?;
        }
        await_signatures(self, true)
    }

    /// Restores a backup to a spare node, which starts a new cluster. `shown` are the options that state the last
    /// signed heights. Returns the output of the command.
    pub(crate) fn restore(&self, node: usize, backup: &Path, shown: &[String]) -> Result<Value, ChaosError> {
        let data = self.empty_data(node)?;
        let member = self.files.members()[node];
        let config = self.files.node_config(member, &data, &[member])?;
        let backup = backup.to_string_lossy();
        let mut arguments = vec!["restore", &backup, "--reason", "all guard nodes are lost", "--yes"];
        arguments.extend(["--output", "json"]);
        arguments.extend(shown.iter().map(String::as_str));
        let printed = self.operate_with(&arguments, &config)?;
        self.successors.lock().unwrap_or_else(PoisonError::into_inner).push(node);
        self.use_spare();
        self.nodes[node].start(&self.lab)?;
        self.insist("the restored guard node", &["key", "list"])?;
        read_json(&arguments, &printed)
    }

    /// Starts a spare node that can join this cluster.
    pub(crate) fn start_spare(&self, node: usize, cluster: &str) -> Result<(), ChaosError> {
        let data = self.empty_data(node)?;
        self.files.node(self.files.members()[node], &data, Some(cluster))?;
        self.use_spare();
        self.nodes[node].start(&self.lab)
    }

    /// The data directory of a spare node, which was formatted for the first cluster.
    fn empty_data(&self, node: usize) -> Result<PathBuf, ChaosError> {
        let data = self.nodes[node].disk_root.join("data");
        std::fs::remove_dir_all(&data).map_err(ChaosError::file(&data))?;
        Ok(data)
    }

    /// Adds the late keys to the guard cluster, as keys that never signed.
    pub(super) fn register_late_keys(&self) -> Result<(), ChaosError> {
        for key in self.keys.iter().filter(|key| key.is_late) {
            self.add_key(key, &["--never-signed"])?;
        }
        let late: Vec<&EthereumKey> = self.ethereum.keys.iter().filter(|key| key.is_late).collect();
        if late.is_empty() { Ok(()) } else { ethereum::add_keys(self, &late) }
    }

    /// Enrolls every signer in the new cluster. The signers on host `lost` have also lost their state directories.
    pub(crate) fn enroll_signers(&self, lost: &str) -> Result<(), ChaosError> {
        self.all_signers().try_for_each(|signer| {
            let (state, is_lost) = (signer.disk_root.join("state"), signer.host() == lost);
            if is_lost {
                std::fs::remove_dir_all(&state).map_err(ChaosError::file(&state))?;
            }
            let options: &[&str] = if is_lost { &[] } else { &["--repin"] };
            enroll(self, signer.host(), &self.files.signer_config(&signer.name), options)
        })
    }

    /// Lets all keys sign again.
    pub(crate) fn lift_quarantines(&self) -> Result<(), ChaosError> {
        let keys = self.operate_json(&["key", "list"])?;
        for key in json::array(&keys, "")? {
            if json::text(key, "/state")?.starts_with("quarantined") {
                let name = json::text(key, "/name")?;
                let lift = ["key", "lift-quarantine", name, "--attestation", "all old nodes are lost"];
                self.insist("a key without quarantine", &lift)?;
            }
        }
        Ok(())
    }

    /// Makes the validators repeat all requests since this time with other blocks, as soon as the signers answer.
    pub(crate) fn ask_again(&self, since: Instant) -> Result<(), ChaosError> {
        let clocks = self.clocks();
        let clocks: Vec<(&ChainClock, Duration)> = clocks.map(|clock| (clock, clock.age(since))).collect();
        let branch = self.successors().len() as u64;
        let set_back = || clocks.iter().for_each(|(clock, age)| clock.set_back(*age, branch));
        let began = Instant::now();
        set_back();
        (0..self.signers.len()).for_each(|signer| self.set_validators(signer, true));
        wait_until("signers that answer again", START_TIMEOUT, || {
            let until = Instant::now() + ANSWERS_WITHIN;
            let silent = self.key_names().into_iter().enumerate().find(|(key, _)| {
                let is_it =
                    |answer: &Answer| answer.key == *key && answer.asked_at > began && answer.is_judged();
                self.answers.first(until, is_it).is_none()
            });
            // Set the clock back again: slow signers would otherwise miss the requests that they must refuse.
            set_back();
            silent.map_or(Seen::Done(()), |(_, (name, _))| Seen::Pending(format!("{name} has no answer")))
        })?;
        Ok(())
    }

    /// The configuration of a signer for some of its keys.
    pub(super) fn signer_config(
        &self,
        index: usize,
        state: &Path,
        is_wanted: impl Fn(&GuardedKey) -> bool,
    ) -> Result<PathBuf, ChaosError> {
        let name = super::signer_name(index);
        let its = self.keys.iter().filter(|key| key.signers.contains(&index) && is_wanted(key));
        Ok(self.files.signer(name, name, state, &its.collect::<Vec<_>>(), &self.more_sections(index)?)?)
    }
}
