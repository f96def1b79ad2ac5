//! What a signer must know about a network, because the requests do not say it.
//!
//! The genesis validators root identifies the network. It is also the chain identity of a key. Networks that are not
//! built in come from their `config.yaml`.

mod built_in;
mod units;

pub use units::{EthereumEpoch, Slot};

use super::request_error::RequestError;
use super::signing_root::ForkVersion;
use super::ssz::{Sizes, bytes_exactly};
use built_in::BUILT_IN;
use interlock_core::Digest;
use serde::Deserialize;

/// A signer refuses a message whose epoch starts later than this, in seconds: its signature would exclude all earlier
/// duties. So a restore by the clock must exclude exactly this much. Clients ask at most one slot ahead.
pub const AHEAD_MAX_S: u64 = 600;

/// What is known about the start of a fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForkDate {
    /// Its first epoch.
    Epoch(EthereumEpoch),
    /// The network announced this epoch, but may still move it. No request is judged by it.
    Provisional(EthereumEpoch),
    /// Nothing is known.
    Open,
}

impl ForkDate {
    fn of_epoch(epoch: Option<EthereumEpoch>) -> Self {
        epoch.filter(|epoch| *epoch != EthereumEpoch::NEVER).map_or(Self::Open, Self::Epoch)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    name: String,
    genesis_validators_root: Digest,
    /// Unix time of slot 0, s. A `config.yaml` does not have it.
    genesis_time: Option<u64>,
    slot_ms: u64,
    slots_per_epoch: u64,
    sizes: Sizes,
    genesis_version: ForkVersion,
    capella_version: ForkVersion,
    deneb_epoch: EthereumEpoch,
    gloas_version: ForkVersion,
    gloas: ForkDate,
}

/// Why a `config.yaml` cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NetworkError(String);

/// The fields of a `config.yaml` that Interlock needs. Forks without an epoch have no date yet.
#[derive(Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
struct ConfigFile {
    preset_base: String,
    config_name: Option<String>,
    genesis_fork_version: String,
    capella_fork_version: String,
    deneb_fork_epoch: Option<u64>,
    gloas_fork_version: Option<String>,
    gloas_fork_epoch: Option<u64>,
    slot_duration_ms: Option<u64>,
    seconds_per_slot: Option<u64>,
    /// This is part of the preset. Some networks write it into the same file.
    slots_per_epoch: Option<u64>,
}

impl Network {
    pub fn built_in_names() -> impl Iterator<Item = &'static str> {
        BUILT_IN.iter().map(|network| network.name.as_str())
    }

    /// A built-in network by its name, in any case.
    pub fn named(name: &str) -> Option<Self> {
        BUILT_IN.iter().find(|network| network.name.eq_ignore_ascii_case(name)).cloned()
    }

    /// The built-in network that a key of this chain belongs to.
    pub fn of_chain(genesis_validators_root: Digest) -> Option<Self> {
        let is_it = |network: &&Self| network.genesis_validators_root == genesis_validators_root;
        BUILT_IN.iter().find(is_it).cloned()
    }

    /// Another network, from its `config.yaml` and the chain identity of its keys.
    pub fn from_config(text: &str, genesis_validators_root: Digest) -> Result<Self, NetworkError> {
        let file: ConfigFile = serde_saphyr::from_str(text)
            .map_err(|error| NetworkError(format!("cannot read the network configuration: {error}")))?;
        let (sizes, slots_per_epoch) = match file.preset_base.as_str() {
            "mainnet" => (Sizes::Mainnet, 32),
            "gnosis" => (Sizes::Mainnet, 16),
            "minimal" => (Sizes::Minimal, 8),
            other => {
                let known = "mainnet, gnosis and minimal";
                return Err(NetworkError(format!("PRESET_BASE is {other:?}, this program knows {known}")));
            }
        };
        let version = |field: &str, text: &str| {
            let wrong = || NetworkError(format!("{field} is not 0x and 4 bytes in hexadecimal"));
            bytes_exactly(text).map(ForkVersion).ok_or_else(wrong)
        };
        let genesis_version = version("GENESIS_FORK_VERSION", &file.genesis_fork_version)?;
        let gloas = file.gloas_fork_version.map(|text| version("GLOAS_FORK_VERSION", &text)).transpose()?;
        let slot_ms =
            file.slot_duration_ms.or(file.seconds_per_slot.map(|seconds| seconds.saturating_mul(1000)));
        let no_slot_time =
            || NetworkError("SLOT_DURATION_MS and SECONDS_PER_SLOT are missing or 0".to_owned());
        Ok(Self {
            name: file.config_name.unwrap_or(file.preset_base),
            genesis_validators_root,
            genesis_time: None,
            slot_ms: slot_ms.filter(|slot_ms| *slot_ms > 0).ok_or_else(no_slot_time)?,
            slots_per_epoch: file.slots_per_epoch.filter(|slots| *slots > 0).unwrap_or(slots_per_epoch),
            sizes,
            genesis_version,
            capella_version: version("CAPELLA_FORK_VERSION", &file.capella_fork_version)?,
            deneb_epoch: file.deneb_fork_epoch.map_or(EthereumEpoch::NEVER, EthereumEpoch),
            // Without a version of its own, only the epoch decides.
            gloas_version: gloas.unwrap_or(genesis_version),
            gloas: ForkDate::of_epoch(file.gloas_fork_epoch.map(EthereumEpoch)),
        })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// The chain identity of its keys.
    pub fn genesis_validators_root(&self) -> Digest {
        self.genesis_validators_root
    }

    /// The slot at this Unix time; `None` before slot 0, or if the time of slot 0 is unknown.
    pub fn slot_at(&self, unix_seconds: u64) -> Option<Slot> {
        let since = unix_seconds.checked_sub(self.genesis_time?)?;
        Some(Slot(since.saturating_mul(1000) / self.slot_ms))
    }

    /// The epoch of [`Self::slot_at`].
    pub fn epoch_at(&self, unix_seconds: u64) -> Option<EthereumEpoch> {
        self.slot_at(unix_seconds).map(|slot| self.epoch_of(slot))
    }

    /// Unix time of the first slot of an epoch; `None` if the time of slot 0 is unknown.
    pub fn time_of(&self, epoch: EthereumEpoch) -> Option<u64> {
        let Slot(slots) = self.first_slot_of(epoch);
        Some(self.genesis_time?.saturating_add(slots.saturating_mul(self.slot_ms) / 1000))
    }

    pub fn slots_per_epoch(&self) -> u64 {
        self.slots_per_epoch
    }

    pub fn epoch_of(&self, slot: Slot) -> EthereumEpoch {
        EthereumEpoch(slot.0 / self.slots_per_epoch)
    }

    pub fn first_slot_of(&self, epoch: EthereumEpoch) -> Slot {
        Slot(epoch.0.saturating_mul(self.slots_per_epoch))
    }

    pub(super) fn sizes(&self) -> Sizes {
        self.sizes
    }

    pub(super) fn genesis_version(&self) -> ForkVersion {
        self.genesis_version
    }

    /// The fork version for an exit. `fork` is the version in the request. Since Deneb, exits are valid permanently,
    /// with the version of Capella (EIP-7044).
    pub(super) fn exit_version(&self, fork: ForkVersion, newest_epoch: EthereumEpoch) -> ForkVersion {
        if newest_epoch >= self.deneb_epoch { self.capella_version } else { fork }
    }

    /// The newest fork that this program knows: Gloas.
    pub fn gloas(&self) -> ForkDate {
        self.gloas
    }

    /// The epoch of Gloas that the network has announced. It may be provisional. No configuration changes it.
    pub fn announced_gloas_epoch(&self) -> Option<EthereumEpoch> {
        match Self::of_chain(self.genesis_validators_root)?.gloas {
            ForkDate::Epoch(epoch) | ForkDate::Provisional(epoch) => Some(epoch),
            ForkDate::Open => None,
        }
    }

    pub fn epoch_ms(&self) -> u64 {
        self.slot_ms.saturating_mul(self.slots_per_epoch)
    }

    #[must_use]
    pub fn with_genesis_time(self, unix_seconds: u64) -> Self {
        Self { genesis_time: Some(unix_seconds), ..self }
    }

    #[must_use]
    pub fn with_gloas_epoch(self, gloas_epoch: EthereumEpoch) -> Self {
        Self { gloas: ForkDate::of_epoch(Some(gloas_epoch)), ..self }
    }

    /// Checks that a block or an attestation has the fork version of its epoch. The network ignores a message with any
    /// other version. But its approval would prevent the correct message of an upgraded client.
    ///
    /// Forks after Gloas need no entry here: their versions are higher, and their epochs later. Both are checked,
    /// because Lodestar sends the epoch of the message as that of the fork.
    pub(super) fn check_fork(
        &self,
        version: ForkVersion,
        fork_epoch: EthereumEpoch,
        epoch: EthereumEpoch,
    ) -> Result<(), RequestError> {
        let ForkDate::Epoch(gloas_epoch) = self.gloas else { return Ok(()) };
        let is_gloas = version == self.gloas_version && version != self.genesis_version;
        let is_older = fork_epoch < gloas_epoch || version.0 < self.gloas_version.0;
        let fits = if epoch < gloas_epoch { !is_gloas } else { is_gloas || !is_older };
        if fits {
            Ok(())
        } else {
            Err(RequestError::OtherFork { version: version.0, epoch: epoch.0, gloas_epoch: gloas_epoch.0 })
        }
    }

    pub(super) fn gloas_version(&self) -> ForkVersion {
        self.gloas_version
    }

    /// Whether messages have the form of Gloas. Either the epoch or the version from the client is enough. So signing
    /// also works if this program does not know the date yet.
    pub(super) fn has_gloas(&self, fork: ForkVersion, epoch: EthereumEpoch) -> bool {
        let is_in_force = matches!(self.gloas, ForkDate::Epoch(gloas_epoch) if epoch >= gloas_epoch);
        is_in_force || (fork == self.gloas_version && fork != self.genesis_version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_networks_are_found_by_name_and_by_chain() {
        assert_eq!(Network::built_in_names().count(), BUILT_IN.len());
        for name in Network::built_in_names() {
            let network = Network::named(name).unwrap();
            assert_eq!(Network::of_chain(network.genesis_validators_root()), Some(network));
        }
        assert_eq!(Network::named("Mainnet"), Network::named("mainnet"));
        assert_eq!(Network::named("goerli"), None);
        assert_eq!(Network::of_chain(Digest([0; 32])), None);
    }

    /// The networks publish the times of their forks. This checks the time of slot 0, the length of a slot, and the
    /// slots of an epoch.
    #[test]
    fn forks_come_when_the_networks_say() {
        for (name, epoch, unix_seconds) in [
            ("mainnet", 364_032, 1_746_612_311),
            ("mainnet", 411_392, 1_764_798_551),
            ("mainnet", 505_600, 1_800_974_423),
            ("hoodi", 2048, 1_742_999_832),
            ("hoodi", 50_688, 1_761_677_592),
            ("sepolia", 353_024, 1_791_294_816),
            ("gnosis", 385_536, 1_669_836_220),
            ("gnosis", 1_714_688, 1_776_168_380),
            ("chiado", 1_353_216, 1_773_653_580),
        ] {
            let network = Network::named(name).unwrap();
            let epoch_at = |seconds| network.epoch_at(seconds).map(|epoch| epoch.0);
            assert_eq!(epoch_at(unix_seconds), Some(epoch), "{name}");
            assert_eq!(epoch_at(unix_seconds - 1), Some(epoch - 1), "{name}");
            assert_eq!(epoch_at(0), None);
            assert_eq!(network.time_of(EthereumEpoch(epoch)), Some(unix_seconds), "{name}");
        }
    }

    const CONFIG: &str = "PRESET_BASE: 'minimal'\nCONFIG_NAME: devnet\nGENESIS_FORK_VERSION: 0x10000038\n\
        CAPELLA_FORK_VERSION: \"0x40000038\"\nDENEB_FORK_EPOCH: 5 # soon\nSLOT_DURATION_MS: 6000\nOTHER: [1]\n";

    #[test]
    fn other_networks_come_from_their_configuration() {
        let root = Digest([7; 32]);
        let expected = Network {
            name: "devnet".to_owned(),
            genesis_validators_root: root,
            genesis_time: None,
            slot_ms: 6000,
            slots_per_epoch: 8,
            sizes: Sizes::Minimal,
            genesis_version: ForkVersion([0x10, 0, 0, 0x38]),
            capella_version: ForkVersion([0x40, 0, 0, 0x38]),
            deneb_epoch: EthereumEpoch(5),
            gloas_version: ForkVersion([0x10, 0, 0, 0x38]),
            gloas: ForkDate::Open,
        };
        assert_eq!(Network::from_config(CONFIG, root).unwrap(), expected);
        let gloas =
            format!("{CONFIG}GLOAS_FORK_VERSION: 0x80000038\nGLOAS_FORK_EPOCH: 18446744073709551615\n");
        let network = Network::from_config(&gloas, root).unwrap();
        assert_eq!(network.gloas_version, ForkVersion([0x80, 0, 0, 0x38]));
        for (from, to, part) in [
            ("minimal", "huge", "PRESET_BASE is \"huge\""),
            ("0x10000038", "0x1000", "GENESIS_FORK_VERSION"),
            ("SLOT_DURATION_MS: 6000", "SLOT_DURATION_MS: 0", "SLOT_DURATION_MS"),
            ("PRESET_BASE", "BASE", "PRESET_BASE"),
            (": 5", ": five", "DENEB_FORK_EPOCH"),
        ] {
            let error = Network::from_config(&CONFIG.replace(from, to), root).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }
}
