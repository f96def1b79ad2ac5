//! Signers that a test configures itself: of Ethereum validators, started by an operator who replaces Web3Signer, and
//! of Tezos bakers.

use std::process::Command;

use super::{Cluster, ClusterError};
use crate::process::{ProcessSpec, run_to_end};

impl Cluster {
    /// Adds a signer and enrolls it. The guard cluster must already have its keys. `ethereum` is the content of that
    /// configuration section, and `options` are options of Web3Signer.
    pub fn add_web3signer(
        &mut self,
        name: &str,
        ethereum: &str,
        options: &[String],
    ) -> Result<(), ClusterError> {
        let config = self
            .configure_signer(name, &self.members(), &format!("[ethereum]\n{ethereum}\n"))?
            .config
            .clone();
        let mut spec = ProcessSpec::new(name, &self.files.program, self.log(name));
        spec = spec.argument("web3signer").argument("--interlock-config").argument(&config);
        run_to_end(Command::new(&self.files.program).args(&spec.arguments).arg("--enroll").args(options))?;
        spec.arguments.extend(options.iter().map(Into::into));
        self.signer_mut(name)?.spec = spec;
        Ok(())
    }

    /// Adds a signer with these sections of its configuration, and enrolls it. The guard cluster must already have its
    /// keys.
    pub fn add_signer(&mut self, name: &str, sections: &str) -> Result<(), ClusterError> {
        self.configure_signer(name, &self.members(), sections)?;
        self.enroll_signer(name)
    }
}
