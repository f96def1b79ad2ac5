//! The programs of Prysm: built once from `xtask/prysm/go.mod`, and started as its operators start them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::cometbft::go_is_there;
use interlock_testkit::process::{ProcessSpec, run_to_end};

use crate::Outcome;

/// The newest version whose modules can all be had.
pub(super) const VERSION: &str = "v7.1.2";
pub(super) const FEE_RECIPIENT: &str = "0x1111111111111111111111111111111111111111";
const MODULE: &str = include_str!("../../prysm/go.mod");

/// The folder with its programs.
pub(super) struct Prysm(PathBuf);

impl Prysm {
    pub(super) fn build(chains: &Path) -> Outcome<Self> {
        let directory = chains.join(format!("prysm-{VERSION}"));
        for name in ["validator", "beacon-chain", "prysmctl"] {
            if directory.join(name).exists() {
                continue;
            }
            go_is_there()?;
            std::fs::create_dir_all(&directory)?;
            // Go adds all that Prysm needs to this copy.
            std::fs::write(directory.join("go.mod"), MODULE)?;
            let package = format!("github.com/OffchainLabs/prysm/v7/cmd/{name}");
            let mut go = Command::new("go");
            run_to_end(go.args(["build", "-mod=mod", "-o", "unfinished", &package]).current_dir(&directory))?;
            std::fs::rename(directory.join("unfinished"), directory.join(name))?;
        }
        Ok(Self(directory))
    }

    pub(super) fn prysmctl(&self) -> Command {
        Command::new(self.0.join("prysmctl"))
    }

    /// `options` are without their dashes.
    pub(super) fn spec(&self, program: &str, home: &Path, network: &Path, options: &[String]) -> ProcessSpec {
        let common = [
            format!("datadir={}", home.display()),
            format!("chain-config-file={}", network.display()),
            format!("suggested-fee-recipient={FEE_RECIPIENT}"),
            "accept-terms-of-use".to_owned(),
            "disable-monitoring".to_owned(),
        ];
        let name = home.file_name().unwrap_or_default().to_string_lossy();
        let spec = ProcessSpec::new(name, self.0.join(program), home.with_extension("log"));
        common.iter().chain(options).fold(spec, |spec, option| spec.argument(format!("--{option}")))
    }

    /// A validator client. `keys` are the options that give it its keys.
    pub(super) fn client(
        &self,
        home: &Path,
        network: &Path,
        beacon: SocketAddr,
        keys: [String; 2],
    ) -> ProcessSpec {
        let name = home.file_name().unwrap_or_default().to_string_lossy();
        let mut options = vec![
            format!("wallet-dir={}", home.join("wallet").display()),
            format!("beacon-rest-api-provider=http://{beacon}"),
            "enable-beacon-rest-api".to_owned(),
            "enable-builder".to_owned(),
            // So two stacks propose different blocks.
            format!("graffiti={name}"),
        ];
        options.extend(keys);
        self.spec("validator", home, network, &options)
    }
}

/// All keys of this signer.
pub(super) fn remote_keys(signer: SocketAddr) -> [String; 2] {
    [
        format!("validators-external-signer-url=http://{signer}"),
        format!("validators-external-signer-public-keys=http://{signer}/api/v1/eth2/publicKeys"),
    ]
}
