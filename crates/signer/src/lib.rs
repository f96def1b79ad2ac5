//! The signer. It checks each request of a validator node against its local watermark, gets the approval of the
//! guard cluster, and signs.
//!
//! This crate cannot sign. It brings a parsed message, a permit and a synced mark to [`interlock_gate`]. Approval rules
//! belong in `core`, message formats of chains in `messages`, and connections to the guard cluster in `client`.

// Each request passes through these modules.
mod adapter;
mod http_server;
mod sign;
// Settings, start, stop and health of the process, and the signer of Ethereum keys.
mod config;
mod ethereum;
mod health;
mod open;
mod run;
// Commands that prepare and check a signer.
mod doctor;
mod enroll;
mod validator;

pub use interlock_privval::Address;

pub use adapter::cometbft::rpc as comet_rpc;
pub use config::{
    Allowed, AwsSecretsConfig, AzureSecretsConfig, BeaconWitnessConfig, COSIGNER_PORT, ConfigError,
    CosignerConfig, EthereumConfig, GenericConfig, GoogleSecretsConfig, Hex, HttpsConfig, KEYS_MAX,
    KeyConfig, KeyProtocol, Listen, LiveVotes, LocalAddress, Metrics, NODES_PER_KEY_MAX, NodeConfig, NotHex,
    OnForeign, SignerConfig, Taken, TezosConfig, Timing, TimingError, Undecided, WitnessConfig,
};
pub use doctor::{Finding, Severity, Surroundings, check_examined, examine, fork_warning};
pub use enroll::{
    EnrollError, Enrolled, Repinned, ReportError, enroll, enroll_again, enroll_on, repin, repin_on,
};
#[doc(hidden)]
pub use ethereum::fuzzing;
pub use ethereum::{
    EnrolledKeys, EthereumError, EthereumSigner, Newest, NotGuarded, Permissions, RefusedKey,
    check_restart_ethereum, check_start_ethereum, enroll_ethereum, enroll_ethereum_again, enroll_ethereum_on,
    read_validator_marks,
};
pub use health::WatermarkLost;
pub use http_server::HttpsError;
pub use interlock_gate::StoreError;
pub use interlock_gate::watermark::{FoundWatermark, WatermarkError, read_watermark, read_watermarks};
pub use interlock_keystores::{
    DealingError, Description, EncryptedKey, Hidden, KeyError, KeyFileError, KeyPlace, KeystoreFolder,
    KnownSplit, NewKeyFiles, NewShare, PublicShare, SharesError, TrialError, Wanted, check_share_files,
    check_threshold, encrypt_key_file, join_share_files, old_shares, open_encrypted_key_file, public_half,
    sets_of, share_in, split_key_file,
};
pub use interlock_lease_engine::memory::KeyMemory;
pub use interlock_witness::{Subject as ChainKey, reader as chain_reader};
pub use open::{KeyFailures, StartError, StateDirError, check_process, check_start, watermark_files};
pub use run::{
    CheckedSet, ReachError, ReloadError, Signer, SplitKeyError, check_reach, check_shares, make_shares,
    needs_restart,
};
pub use sign::SignatureLogError;
pub use validator::{
    NodeHome, PublicKeyError, Validator, ValidatorError, chain_key, comet_address, has_setting,
    parse_public_key,
};
