//! The commands and observations of operators. They always use the command line, on their own host.

use std::path::Path;
use std::process::Command;

use interlock_testkit::json;
use interlock_testkit::process::{RunError, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use serde_json::Value;

use super::more_kinds::identity_key;
use super::plan::{OPERATOR, signer_name};
use super::start::{START_TIMEOUT, await_signatures};
use super::{GuardedKey, World};
use crate::error::ChaosError;

/// Longest time for a command, in seconds. After that, it is killed.
const COMMAND_TIMEOUT: &str = "60";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberSeen {
    pub(crate) id: u64,
    pub(crate) is_voter: bool,
}

/// What a command printed.
pub(super) fn read_json(arguments: &[&str], printed: &str) -> Result<Value, ChaosError> {
    let command = arguments.join(" ");
    serde_json::from_str(printed).map_err(|source| ChaosError::NotJson { command, source })
}

impl World {
    /// Runs an operator's command and returns its output.
    pub(crate) fn operate(&self, arguments: &[&str]) -> Result<String, ChaosError> {
        self.operate_with(arguments, &self.files.operator_config())
    }

    /// Repeats a command until it succeeds. A cluster that is starting or busy may have no leader.
    pub(crate) fn insist(&self, what: &str, arguments: &[&str]) -> Result<String, ChaosError> {
        Ok(wait_until(what, START_TIMEOUT, || match self.operate(arguments) {
            Ok(printed) => Seen::Done(printed),
            Err(error) => Seen::Pending(error.to_string()),
        })?)
    }

    /// Like [`Self::operate`], with another configuration.
    pub(super) fn operate_with(&self, arguments: &[&str], config: &Path) -> Result<String, ChaosError> {
        let mut command = Command::new("timeout");
        command.args(["-k", "5", COMMAND_TIMEOUT]).arg(&self.files.program).args(arguments);
        command.arg("--config").arg(config);
        let ran: Result<String, RunError> = self.lab.host(OPERATOR)?.within(|| run_to_end(&mut command))?;
        Ok(ran?)
    }

    pub(crate) fn operate_json(&self, arguments: &[&str]) -> Result<Value, ChaosError> {
        let printed = self.operate(&[arguments, &["--output", "json"]].concat())?;
        read_json(arguments, &printed)
    }

    /// Index of the leader; `None` if it is unknown.
    pub(crate) fn leader(&self) -> Result<Option<usize>, ChaosError> {
        let status = self.operate_json(&["cluster", "status"])?;
        if status.get("leader") == Some(&Value::Null) {
            return Ok(None);
        }
        let id = json::number(&status, "/leader")?;
        let found = self.files.members().iter().position(|member| member.id == id);
        Ok(Some(found.ok_or_else(|| {
            ChaosError::Other(format!("node {id} is the leader, but not part of this run"))
        })?))
    }

    /// Index of the signer that holds the lease of a key; `None` if the lease is free.
    pub(crate) fn holder(&self, key: &GuardedKey) -> Result<Option<usize>, ChaosError> {
        let shown = self.operate_json(&["key", "show", &key.name])?;
        if shown.get("holder") == Some(&Value::Null) {
            return Ok(None);
        }
        let name = json::text(&shown, "/holder")?;
        let found = (0..self.plan.signers).find(|index| signer_name(*index) == name);
        Ok(Some(found.ok_or_else(|| {
            ChaosError::Other(format!("{name} holds the lease of {}, but is not part of this run", key.name))
        })?))
    }

    /// Adds a key as soon as there is a leader. `claim` states what the key may have signed.
    pub(crate) fn add_key(&self, key: &GuardedKey, claim: &[&str]) -> Result<(), ChaosError> {
        let (public_key, windows) = (key.public_text(), self.plan.window_heights.to_string());
        let mut arguments = vec!["key", "add", "--name", &key.name, "--chain-id", &key.chain_id];
        arguments.extend(["--public-key", &public_key]);
        arguments.extend(if key.is_generic {
            ["--protocol", "generic"]
        } else {
            ["--window-heights", &windows]
        });
        arguments.extend(claim);
        arguments.extend(key.signer_names().into_iter().flat_map(|signer| ["--signer", signer]));
        self.insist("a leader who takes keys", &arguments).map(drop)
    }

    /// Adds the late key to running signers, and waits until it signs.
    pub(crate) fn add_chain(&self) -> Result<(), ChaosError> {
        self.register_late_keys()?;
        for (index, signer) in self.signers.iter().enumerate() {
            self.signer_config(index, &signer.disk_root.join("state"), |_| true)?;
            signer.reload()?;
        }
        await_signatures(self, true)?;
        self.keys
            .iter()
            .filter(|key| key.is_late)
            .try_for_each(|key| self.name_primary(&key.name, key.signer_names()[0]))
    }

    /// For all keys of pairs that are there from the start.
    pub(super) fn name_primaries(&self) -> Result<(), ChaosError> {
        for key in self.keys.iter().filter(|key| !key.is_late) {
            self.name_primary(&key.name, key.signer_names()[0])?;
        }
        for (index, agents) in self.agents.chunks(2).enumerate() {
            self.name_primary(&identity_key(index), &agents[0].name)?;
        }
        Ok(())
    }

    fn name_primary(&self, key: &str, signer: &str) -> Result<(), ChaosError> {
        if !self.has_pairs() {
            return Ok(());
        }
        self.insist("a primary", &["key", "signers", key, "--primary", signer, "--reason", "chaos"]).map(drop)
    }

    pub(crate) fn members(&self) -> Result<Vec<MemberSeen>, ChaosError> {
        let view = self.operate_json(&["cluster", "members"])?;
        let members = json::array(&view, "/members")?.iter();
        members
            .map(|member| {
                let (id, role) = (json::number(member, "/id")?, json::text(member, "/role")?);
                Ok(MemberSeen { id, is_voter: role == "voter" })
            })
            .collect()
    }

    /// IDs of the nodes that answer, with the newest applied log index of each.
    pub(crate) fn applied(&self) -> Result<Vec<(u64, u64)>, ChaosError> {
        let status = self.operate_json(&["cluster", "status"])?;
        let mut answering = Vec::new();
        for node in json::array(&status, "/nodes")? {
            if json::truth(node, "/reachable")? {
                answering.push((json::number(node, "/id")?, json::number(node, "/applied_index")?));
            }
        }
        Ok(answering)
    }
}
