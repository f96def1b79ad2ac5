//! Splits the key of a test cluster, with the commands of an operator.

use std::process::Command;

use super::{Cluster, ClusterError, KEY_NAME, unknown};
use crate::files::file_error;
use crate::ports::free_port;
use crate::process::run_to_end;

impl Cluster {
    /// Stops all signers, makes new shares, and starts them again. The signer `lost` begins on an empty machine.
    pub fn reshare(&mut self, lost: Option<&str>) -> Result<(), ClusterError> {
        let names = self.priority.clone();
        names.iter().try_for_each(|name| self.kill_signer(name))?;
        if let Some(name) = lost {
            for directory in [self.files.home.join("shares").join(name), self.files.state_dir(name)] {
                let emptied =
                    std::fs::remove_dir_all(&directory).and_then(|()| std::fs::create_dir(&directory));
                emptied.map_err(file_error(&directory))?;
            }
        }
        let mut commands = Vec::new();
        for name in &names {
            let mut command = Command::new(&self.files.program);
            command
                .args(["key-file", "reshare", "--key", KEY_NAME, "--config"])
                .arg(&self.signer(name)?.config);
            commands.push(std::thread::spawn(move || run_to_end(&mut command)));
        }
        for command in commands {
            command.join().expect("running a command does not panic")?;
        }
        lost.into_iter().try_for_each(|name| self.enroll_signer(name))?;
        names.iter().try_for_each(|name| self.start_signer(name))
    }

    /// Replaces the key file of each signer by a share. `helpers` are further signers without a validator node. Call it
    /// before [`Self::start_all`].
    pub fn split_key(&mut self, threshold: u16, helpers: &[&str]) -> Result<(), ClusterError> {
        let key = self.key.clone().ok_or_else(|| unknown("key", KEY_NAME))?;
        for name in helpers {
            let section =
                format!("[[key]]\nname = {KEY_NAME:?}\nchain_id = {:?}\nkey_file = ''\n", key.chain_id);
            self.configure_signer(name, &self.members(), &section)?;
        }
        let shares = self.files.home.join("shares");
        let mut split = Command::new(&self.files.program);
        split
            .args(["key-file", "split", "--threshold", &threshold.to_string(), "--key-file"])
            .arg(&key.key_file);
        split.arg("--out").arg(&shares).args(self.priority.iter().flat_map(|name| ["--signer", name]));
        run_to_end(&mut split)?;
        let ports = self.priority.iter().map(|_| free_port()).collect::<Result<Vec<_>, _>>()?;
        for name in &self.priority {
            let (config, share) = (&self.signer(name)?.config, shares.join(name).join("share.json"));
            let store = format!("[key.store]\nkind = \"share\"\nfile = {share:?}\nthreshold = {threshold}");
            let whole = std::fs::read_to_string(config).map_err(file_error(config))?;
            let lines = whole.lines().map(|line| if line.starts_with("key_file") { &store } else { line });
            let mut text = lines.collect::<Vec<_>>().join("\n");
            for (other, port) in self.priority.iter().zip(&ports) {
                let address = format!("127.0.0.1:{port}");
                text += &match other == name {
                    true => format!("\n[listen]\ncosigners = {address:?}\n"),
                    false => format!("\n[[cosigner]]\nname = {other:?}\naddress = {address:?}\n"),
                };
            }
            std::fs::write(config, text).map_err(file_error(config))?;
            let copy = config.with_file_name("priv_validator_key.json");
            if !helpers.contains(&name.as_str()) {
                std::fs::remove_file(&copy).map_err(file_error(&copy))?;
            }
        }
        Ok(())
    }
}
