//! Signers that a test configures itself: of Ethereum validators, started by an operator who replaces Web3Signer, and
//! of Tezos bakers.

use std::path::PathBuf;
use std::process::Command;

use super::{Cluster, ClusterError, SignerHome, files};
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
        let certificate = self.pki().issue(&self.program, "signer", name)?;
        let guards = self.nodes.iter().map(|(id, node)| (*id, node.client_address));
        let sections = format!("[ethereum]\n{ethereum}\n");
        let config = files::write_own_signer(&self.directory, name, &sections, guards, &certificate)?;
        let mut spec = ProcessSpec::new(name, &self.program, self.log(name));
        spec = spec.argument("web3signer").argument("--interlock-config").argument(&config);
        run_to_end(Command::new(&self.program).args(&spec.arguments).arg("--enroll").args(options))?;
        spec.arguments.extend(options.iter().map(Into::into));
        let home = SignerHome { spec, process: None, links: Vec::new(), config, tap: PathBuf::new() };
        self.signers.insert(name.to_owned(), home);
        self.priority.push(name.to_owned());
        Ok(())
    }

    /// Adds a signer with these sections of its configuration, and enrolls it. The guard cluster must already have its
    /// keys.
    pub fn add_signer(&mut self, name: &str, sections: &str) -> Result<(), ClusterError> {
        self.configure_signer(name, sections)?;
        self.enroll_signer(name)
    }

    pub(super) fn configure_signer(&mut self, name: &str, sections: &str) -> Result<(), ClusterError> {
        let certificate = self.pki().issue(&self.program, "signer", name)?;
        let guards = self.nodes.iter().map(|(id, node)| (*id, node.client_address));
        let config = files::write_own_signer(&self.directory, name, sections, guards, &certificate)?;
        let tap = self.directory.join(format!("{name}.tap"));
        let mut spec = ProcessSpec::new(name, &self.program, self.log(name));
        for argument in ["signer".as_ref(), "start".as_ref(), "--config".as_ref(), config.as_os_str()] {
            spec = spec.argument(argument);
        }
        spec = spec.argument("--signature-tap").argument(&tap);
        let home = SignerHome { spec, process: None, links: Vec::new(), config, tap };
        self.signers.insert(name.to_owned(), home);
        self.priority.push(name.to_owned());
        Ok(())
    }
}
