//! `interlock key-file`: key files of signers. It needs no guard cluster.
//!
//! It never overwrites a key file. It deletes only old shares, and only if the new ones work and have a copy.

mod shares;
mod with_cosigners;

use crate::base::error::{CliError, PkiError};
use crate::base::input_file;
use crate::base::new_files::{NewFile, create_all};
use crate::base::output::{self, OutputFormat};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::{Args, Subcommand};
use interlock_signer::{EncryptedKey, Wanted, encrypt_key_file, open_encrypted_key_file};
use rustix::process::{self, Resource, Rlimit};
use serde::Serialize;
use shares::{JoinArgs, SplitArgs};
use std::path::{Path, PathBuf};
use with_cosigners::{CheckArgs, NewSharesArgs};

#[derive(Debug, Subcommand)]
pub(crate) enum KeyFileCommand {
    /// Encrypt a plain key file into a new file; the old file does not change
    Encrypt(EncryptArgs),
    /// Split a key into shares for several signers, on an offline machine
    Split(SplitArgs),
    /// Join shares to the whole key, on an offline machine
    Join(JoinArgs),
    /// Make a trial signature with each set of signers of a split key
    CheckShares(CheckArgs),
    /// Replace all shares of a split key, for the signers and the threshold in signer.toml
    Reshare(NewSharesArgs),
    /// Make a new split key that is never in one place
    CreateShares(NewSharesArgs),
}

#[derive(Debug, Args)]
pub(crate) struct EncryptArgs {
    /// The plain key file: priv_validator_key.json, or a key of tmkms
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: PathBuf,
    /// File with the passphrase on one line
    #[arg(long, value_name = "FILE")]
    pub(crate) passphrase_file: PathBuf,
    /// File to create; must not exist
    #[arg(long, value_name = "FILE")]
    pub(crate) out: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// The new file. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct EncryptedView {
    file: String,
    /// Base64, as CometBFT writes it.
    public_key: String,
}

pub(crate) async fn run(command: &KeyFileCommand) -> Result<(), CliError> {
    // All these commands have a key or a share in memory. The limit alone does not stop a core handler behind a pipe.
    let no_core = process::setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    #[cfg(target_os = "linux")]
    let no_core = no_core.and(process::set_dumpable_behavior(process::DumpableBehavior::NotDumpable));
    if let Err(error) = no_core {
        output::note(&format!("warning: a crash can leave a core file with secrets: {error}"));
    }
    match command {
        KeyFileCommand::Encrypt(args) => encrypt(args),
        KeyFileCommand::Split(args) => shares::split(args),
        KeyFileCommand::Join(args) => shares::join(args),
        KeyFileCommand::CheckShares(args) => with_cosigners::check(args).await,
        KeyFileCommand::Reshare(args) => with_cosigners::make(args, Wanted::SameKey).await,
        KeyFileCommand::CreateShares(args) => with_cosigners::make(args, Wanted::NewKey).await,
    }
}

/// Creates a file that only its owner can read.
fn create_secret(path: &Path, text: &str) -> Result<(), PkiError> {
    let file = NewFile { path: path.to_owned(), mode: 0o600, text };
    Ok(create_all(interlock_disk::directory_of(path), &[file])?)
}

fn identity(public_key: &str, fingerprint: &str) -> String {
    format!("public key  {public_key}\nfingerprint {fingerprint}\n")
}

fn encrypt(args: &EncryptArgs) -> Result<(), CliError> {
    let EncryptArgs { key_file, passphrase_file, out, output } = args;
    let failed = |source| CliError::KeyFile(Box::new(source));
    let EncryptedKey { text, public_key } = encrypt_key_file(key_file, passphrase_file).map_err(failed)?;
    create_secret(out, &text)?;
    // Read the new file from the disk, as a signer does.
    if open_encrypted_key_file(out, passphrase_file).map_err(failed)? != public_key {
        let problem = "the new file contains another key than the old one: delete it and check this disk";
        return Err(input_file::wrong(out, &problem));
    }
    output::note(&format!("created and verified {}", out.display()));
    output::note(&format!(
        "next: set it in [key.store] of signer.toml and restart the signer. Then keep one copy of {} offline and delete it on this machine: it is \
            not encrypted",
        key_file.display()
    ));
    let view = EncryptedView { file: out.display().to_string(), public_key: BASE64.encode(public_key) };
    output::show(*output, &view, |_| String::new())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn a_new_file_is_made_and_nothing_is_overwritten() {
        let scratch = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = scratch.path().join(name);
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
            path
        };
        let seed = BASE64.encode([5; 32]);
        let args = EncryptArgs {
            key_file: file("plain.key", &seed),
            passphrase_file: file("passphrase", "correct horse\n"),
            out: scratch.path().join("encrypted.pem"),
            output: OutputFormat::Table,
        };
        let out = args.out.clone();
        encrypt(&args).unwrap();
        let made = fs::read_to_string(&out).unwrap();
        assert!(made.starts_with("-----BEGIN ENCRYPTED PRIVATE KEY-----"));
        assert_eq!(fs::metadata(&out).unwrap().permissions().mode() & 0o777, 0o600);

        let error = encrypt(&args).unwrap_err();
        assert!(error.to_string().contains("exists already"), "{error}");
        assert_eq!(fs::read_to_string(&out).unwrap(), made);
        assert_eq!(fs::read_to_string(scratch.path().join("plain.key")).unwrap(), seed);

        // The operator deletes the plain key next, so the new file must be read from the disk.
        crate::base::test_disk::lose_files_named("lost.pem");
        let error = encrypt(&EncryptArgs { out: scratch.path().join("lost.pem"), ..args }).unwrap_err();
        assert!(matches!(error, CliError::KeyFile(_)), "{error}");
    }
}
