//! One target for each parser.

mod files;
mod privval;
mod store;
mod tezos;
mod web3signer;
mod wire;

/// A parser that gets damaged bytes.
pub struct Target {
    /// Its name on the command line and in the corpus.
    pub name: &'static str,
    /// Valid inputs to start from.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Runs the parser, and returns its answer as text. A panic is a failure.
    pub run: fn(&[u8]) -> String,
}

/// All targets.
pub const TARGETS: [Target; 21] = [
    privval::FRAMES,
    privval::HANDSHAKE,
    privval::SIGN_BYTES,
    privval::REQUESTS,
    wire::APPROVE,
    wire::SESSION,
    wire::OPERATOR,
    wire::APPEND,
    store::ENTRY,
    store::STATE,
    store::BACKUP,
    store::SNAPSHOT,
    store::LOG,
    files::CONFIGS,
    files::INTERCHANGE,
    files::STATE_FILES,
    files::SHARE_FILES,
    files::CERTIFICATES,
    web3signer::REQUESTS,
    tezos::MESSAGES,
    tezos::FILES,
];

fn said<T, E: std::fmt::Display>(result: Result<T, E>) -> String {
    match result {
        Ok(_) => "accepted".to_owned(),
        Err(error) => error.to_string(),
    }
}
