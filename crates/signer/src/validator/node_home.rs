//! The home directory of a CometBFT node: where its files are, and what the settings say about signing.
//!
//! This module only reads. The locks of the node's databases show whether it is running.

use interlock_document as document;
use interlock_messages::cometbft::chains::Chain;
use serde::Deserialize;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Far above any node's configuration or state file.
const TEXT_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Locks of this machine, one a line.
const LOCKS: &str = "/proc/locks";

/// The relevant settings of `config.toml`. Absent fields have CometBFT's defaults. Sei writes names with hyphens.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct NodeToml {
    priv_validator_laddr: String,
    priv_validator_key_file: Option<PathBuf>,
    priv_validator_state_file: Option<PathBuf>,
    #[serde(alias = "genesis-file")]
    genesis_file: Option<PathBuf>,
    #[serde(alias = "db-dir")]
    db_dir: Option<PathBuf>,
    consensus: Consensus,
    /// Where Sei nodes have these settings.
    #[serde(rename = "priv-validator")]
    sei: SeiValidator,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct SeiValidator {
    laddr: String,
    key_file: Option<PathBuf>,
    state_file: Option<PathBuf>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Consensus {
    #[serde(alias = "double-sign-check-height")]
    double_sign_check_height: i64,
}

#[derive(Deserialize)]
struct Genesis {
    chain_id: String,
}

/// The home directory of a node, as its configuration describes it.
#[derive(Debug)]
pub struct NodeHome {
    /// The address that a remote signer dials. Empty: the node signs with its own key file.
    pub signer_address: String,
    pub double_sign_check_height: i64,
    pub key_file: PathBuf,
    pub state_file: PathBuf,
    pub(crate) genesis_file: PathBuf,
    databases: PathBuf,
    sections: Vec<String>,
}

impl NodeHome {
    /// Reads the configuration. An error is text, and names the file.
    pub fn open(home: &Path) -> Result<Self, String> {
        let path = home.join("config/config.toml");
        let text = read_text(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        Self::parse(home, &text).map_err(|error| format!("{}: {}", path.display(), error.message()))
    }

    /// `text` is the `config.toml` of `home`.
    pub fn parse(home: &Path, text: &str) -> Result<Self, toml::de::Error> {
        let node: NodeToml = toml::from_str(text)?;
        let file = |configured: Option<PathBuf>, default: &str| match configured {
            Some(path) if !path.as_os_str().is_empty() => home.join(path),
            _ => home.join(default),
        };
        let key_file = node.priv_validator_key_file.or(node.sei.key_file);
        let state_file = node.priv_validator_state_file.or(node.sei.state_file);
        Ok(Self {
            signer_address: [node.priv_validator_laddr, node.sei.laddr].concat(),
            double_sign_check_height: node.consensus.double_sign_check_height,
            key_file: file(key_file, "config/priv_validator_key.json"),
            state_file: file(state_file, "data/priv_validator_state.json"),
            genesis_file: file(node.genesis_file, "config/genesis.json"),
            databases: file(node.db_dir, "data"),
            sections: text.parse::<toml::Table>()?.into_iter().map(|(name, _)| name).collect(),
        })
    }

    /// What differs on the chain of this node.
    pub fn chain(&self, chain_id: &str) -> &'static Chain {
        Chain::find(chain_id, &self.sections)
    }

    /// The chain ID in the genesis file. The rest of that file may be very long.
    pub fn chain_id(&self) -> Result<String, String> {
        let file = document::open(&self.genesis_file).map_err(|error| error.to_string())?;
        let genesis = document::json_stream(file, |parser, _| Genesis::deserialize(parser));
        Ok(genesis.map_err(|error| format!("no chain_id: {error}"))?.chain_id)
    }

    /// The process that has one of the node's databases open. `None`: no lock is visible. The node may still run, for
    /// example in another container or on a network file system.
    pub fn running_process(&self) -> Option<u32> {
        let locks = std::fs::read_to_string(LOCKS).ok()?;
        // Newer Sei nodes have their databases one level deeper.
        let folders = [self.databases.clone(), self.databases.join("tendermint")];
        folders.iter().flat_map(std::fs::read_dir).flatten().flatten().find_map(|database| {
            let lock = std::fs::metadata(database.path().join("LOCK")).ok()?;
            locking_process(&locks, lock.dev(), lock.ino())
        })
    }
}

/// Whether this TOML text has the setting of [`Check::Setting`](interlock_messages::cometbft::chains::Check::Setting).
pub fn has_setting(text: &str, path: &[&str], value: Option<&str>) -> bool {
    let Ok(table) = text.parse().map(toml::Value::Table) else { return false };
    match path.iter().try_fold(&table, |table, name| table.get(name)).and_then(toml::Value::as_str) {
        None | Some("") => false,
        found => value.is_none() || found == value,
    }
}

/// The process that holds a lock on this file, from the lines of `/proc/locks`. The fifth word is the process, the
/// sixth is the device and the file.
fn locking_process(locks: &str, device: u64, inode: u64) -> Option<u32> {
    let major = (device >> 8) & 0xfff | (device >> 32) & !0xfff;
    let minor = device & 0xff | (device >> 12) & !0xff;
    let file = format!("{major:02x}:{minor:02x}:{inode}");
    locks.lines().find_map(|line| {
        let mut words = line.split_whitespace().skip(4);
        let (process, locked) = (words.next()?, words.next()?);
        (locked == file).then(|| process.parse().ok())?
    })
}

/// Reads a file of text that people or programs wrote.
pub(crate) fn read_text(path: &Path) -> io::Result<Zeroizing<String>> {
    document::read_text(path, TEXT_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_database_shows_that_the_node_runs() {
        for database in ["data/state.db", "data/tendermint/state.db"] {
            let home = tempfile::tempdir().unwrap();
            for directory in ["config", database, "data/cs.wal"] {
                std::fs::create_dir_all(home.path().join(directory)).unwrap();
            }
            std::fs::write(home.path().join("config/config.toml"), "").unwrap();
            let lock = std::fs::File::create(home.path().join(database).join("LOCK")).unwrap();
            let node = NodeHome::open(home.path()).unwrap();
            assert_eq!(node.running_process(), None);
            lock.lock().unwrap();
            assert_eq!(node.running_process(), Some(std::process::id()));
            drop(lock);
            assert_eq!(node.running_process(), None);
        }
    }

    #[test]
    fn a_lock_is_told_by_device_and_file() {
        let locks =
            "1: FLOCK  ADVISORY  WRITE 77 fe:10:42 0 EOF\n1: -> FLOCK  ADVISORY  WRITE 78 fe:10:43 0 EOF\n";
        assert_eq!(locking_process(locks, 0xfe10, 42), Some(77));
        assert_eq!(locking_process(locks, 0xfe00, 42), None);
        assert_eq!(locking_process(locks, 0xfe10, 43), None, "it waits");
        // Linux keeps the high bits of a minor number above the major number.
        let large = "1: POSIX  ADVISORY  WRITE 79 103:12c:42 0 EOF\n";
        assert_eq!(locking_process(large, 0x0011_032c, 42), Some(79));
    }
}
