//! Applies changes of the allowed exits, deposits and fee recipients to a running signer of Ethereum keys.

use super::file_watch::FileWatch;
use crate::config::ConfigFile;
use crate::error::CommandError;
use interlock_signer::{EthereumConfig, EthereumSigner, HttpsConfig, Permissions, SignerConfig};
use std::path::Path;
use tokio::signal::unix::Signal;

/// Reads the files after each change, and on SIGHUP. It ends only if the signer is lost.
pub(super) async fn follow(
    path: &Path,
    started: &SignerConfig,
    signer: &EthereumSigner,
    mut hangups: Signal,
) -> CommandError {
    // Opening the keys can take minutes, and the files may have changed meanwhile. So the first read is immediate.
    loop {
        let file = path.to_owned();
        let https = started.ethereum.as_ref().and_then(|ethereum| ethereum.https.clone());
        let reading = tokio::task::spawn_blocking(move || {
            let mut watch = FileWatch::of(vec![file.clone()]);
            let permissions = read(&file, https, &mut watch).map_err(|error| error.to_string());
            (watch, permissions)
        });
        let (mut watch, permissions) = match reading.await {
            Ok(read) => read,
            Err(error) => (FileWatch::of(vec![path.to_owned()]), Err(error.to_string())),
        };
        signer.check_in().change(|report| report.key_error = permissions.as_ref().err().cloned());
        match permissions {
            Ok(permissions) => signer.set_permissions(permissions),
            Err(error) => {
                tracing::error!("settings not reloaded, so no exit and no deposit is signed: {error}");
                signer.mark_permissions_outdated();
            }
        }

        tokio::select! {
            lost = signer.lost() => return lost.into(),
            Some(()) = hangups.recv() => {}
            () = watch.changed() => {}
        }
    }
}

/// Each file is watched before it is read, so that no change is missed.
fn read(path: &Path, https: Option<HttpsConfig>, watch: &mut FileWatch) -> Result<Permissions, CommandError> {
    let (file, mut config) = ConfigFile::read::<SignerConfig>(path)?;
    config.resolve_paths(file.directory());
    // With the options of Web3Signer, the file needs no such section, and HTTPS is not in it.
    let ethereum = EthereumConfig { https, ..config.ethereum.unwrap_or_default() };

    watch.add(ethereum.exit_clients.iter().chain(&ethereum.fee_recipients_file).cloned().collect());
    let loaded = ethereum.check_exit_clients().and_then(|()| Permissions::load(&ethereum));
    Ok(loaded.map_err(|error| file.wrong(error.to_string()))?)
}
