//! Guard nodes that join later, are stopped, or end unexpectedly.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{Cluster, ClusterError, LEADER_TIMEOUT, guard_node};
use crate::files::{Member, file_error, guard_sections};
use crate::process::Process;
use crate::wait::{Seen, wait_until};

/// Longest time for a normal end.
const END_TIMEOUT: Duration = Duration::from_secs(20);

impl Cluster {
    /// Formats another node, which can join later. Adds it to the configurations of the operator and the signers.
    /// Running signers must be restarted to use it.
    pub fn format_joiner(&mut self, id: u64) -> Result<(), ClusterError> {
        let member = Member::on_free_ports(id)?;
        let config = self.files.write_node(&member, &self.data_dir(id), &[], "")?;
        self.files.format_joiner(&config, &self.cluster_id)?;
        self.nodes.insert(id, guard_node(&self.files, member, &config));
        let signers = self.signers.values().map(|signer| signer.config.clone());
        for config in signers.chain([self.files.operator_config()]) {
            let text = std::fs::read_to_string(&config).map_err(file_error(&config))?;
            self.files.write(config, &(text + &guard_sections(&[member])))?;
        }
        Ok(())
    }

    /// The addresses of a guard node, as options of `cluster add` and `cluster replace`.
    pub fn addresses(&self, id: u64) -> Result<[String; 4], ClusterError> {
        let Member { peers, clients, .. } = self.member(id)?;
        Ok([
            "--peer-address".to_owned(),
            peers.to_string(),
            "--client-address".to_owned(),
            clients.to_string(),
        ])
    }

    pub fn data_dir(&self, id: u64) -> PathBuf {
        self.files.data_dir(id)
    }

    /// The running process of a guard node, to inject other faults.
    pub fn node_process(&mut self, id: u64) -> Result<&mut Process, ClusterError> {
        let process = self.node_mut(id)?.process.as_mut();
        process.ok_or_else(|| ClusterError::NotRunning(format!("guard node {id}")))
    }

    /// Stops a guard node normally, and waits for its end.
    pub fn end_node(&mut self, id: u64) -> Result<(), ClusterError> {
        let process = self.node_mut(id)?.process.take();
        let mut process = process.ok_or_else(|| ClusterError::NotRunning(format!("guard node {id}")))?;
        Ok(process.terminate(END_TIMEOUT).map(drop)?)
    }

    /// Replaces the program of a guard node, like an upgrade of its package: stops the node normally if it is running,
    /// then starts it.
    pub fn upgrade_node(&mut self, id: u64, program: &Path) -> Result<(), ClusterError> {
        if self.node_mut(id)?.process.is_some() {
            self.end_node(id)?;
        }
        program.clone_into(&mut self.node_mut(id)?.spec.program);
        self.start_node(id)
    }

    /// Like [`Self::upgrade_node`], for a running signer.
    pub fn upgrade_signer(&mut self, name: &str, program: &Path) -> Result<(), ClusterError> {
        self.signer_process(name)?.terminate(END_TIMEOUT)?;
        program.clone_into(&mut self.signer_mut(name)?.spec.program);
        self.start_signer(name)
    }

    /// Sets the program for operators' commands from now on.
    pub fn operate_with(&mut self, program: &Path) {
        program.clone_into(&mut self.files.program);
    }

    /// Waits until a guard node ends without an order. Returns its exit code and the end of its log.
    pub fn wait_for_end(&mut self, id: u64) -> Result<(Option<i32>, String), ClusterError> {
        let process = self.node_mut(id)?.process.take();
        let mut process = process.ok_or_else(|| ClusterError::NotRunning(format!("guard node {id}")))?;
        let ended = wait_until("the end of a guard node", LEADER_TIMEOUT, || match process.exit_status() {
            Ok(Some(status)) => Seen::Done(status),
            Ok(None) => Seen::Pending("it runs".to_owned()),
            Err(error) => Seen::Hopeless(error.to_string()),
        })?;
        Ok((ended.code(), process.log_tail()))
    }
}
