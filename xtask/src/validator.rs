//! A CometBFT validator node with a key that everyone knows, for tests of signers.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_testkit::lab::Host;
use interlock_testkit::process::run_to_end;
use interlock_toychain::{Address, Chain, ChainConfig, SigningKey};
use tokio::sync::oneshot;

use crate::Outcome;
use crate::watch::write_key_file;

pub(crate) const PORT: u16 = 26_659;
/// The value of `interlock setup --key`.
pub(crate) const KEY: &str = "val=my-chain-1";
pub(crate) const CHAIN: &str = "my-chain-1";
/// The signers of the key if it is split. Any two sign together.
pub(crate) const COSIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];
/// A signature that takes this long never comes.
const DEADLINE: Duration = Duration::from_secs(120);

pub(crate) fn key() -> SigningKey {
    SigningKey::from_bytes(&[42; 32])
}

/// The command of an operator that adds its key, without the signers.
pub(crate) fn add() -> String {
    let public = BASE64.encode(key().verifying_key().as_bytes());
    format!("key add --name val --chain-id {CHAIN} --public-key {public} --never-signed")
}

pub(crate) fn write_key(directory: &Path) -> Outcome<PathBuf> {
    write_key_file(directory, &key())
}

/// Splits its key. Returns the share file of each of [`COSIGNERS`].
pub(crate) fn write_shares(interlock: &Path, directory: &Path) -> Outcome<[PathBuf; 3]> {
    let shares = directory.join("shares");
    let mut split = Command::new(interlock);
    split.args(["key-file", "split", "--threshold", "2", "--key-file"]).arg(write_key(directory)?);
    run_to_end(split.args(COSIGNERS.map(|name| format!("--signer={name}"))).arg("--out").arg(&shares))?;
    Ok(COSIGNERS.map(|name| shares.join(name).join("share.json")))
}

/// Runs the node on a host, with new heights from `first`, until it has a valid signature and `meanwhile` has ended.
pub(crate) fn sign(host: &Host, first: i64, meanwhile: impl FnOnce() -> Outcome<()>) -> Outcome<()> {
    let (done, until) = oneshot::channel();
    std::thread::scope(|scope| {
        let validator = scope.spawn(|| host.within(|| validate(first, until)));
        let seen = meanwhile();
        let _ended_early = done.send(());
        validator.join().expect("a validator that fails says so")??;
        seen
    })
}

/// Runs until the key has signed, and then `until` its owner has seen enough.
fn validate(first: i64, until: oneshot::Receiver<()>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let listen = Address::Tcp { peer_id: None, host: "0.0.0.0".to_owned(), port: PORT };
        let mut config = ChainConfig::new(CHAIN, key().verifying_key(), vec![listen]);
        config.first_height = first;
        let chain = Chain::start(config).await.map_err(|error| error.to_string())?;
        chain.wait_until_connected(DEADLINE).await.map_err(|error| error.to_string())?;
        chain.begin().await;
        let signed = async {
            while chain.last_signature(0).is_none() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(DEADLINE, signed).await.map_err(|_| "the key does not sign".to_owned())?;
        let _owner_is_gone = until.await;
        Ok(())
    })
}
