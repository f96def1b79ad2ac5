//! `interlock key-file split` and `join`. Both have the whole key in memory, so they belong on an offline machine.

use crate::base::error::CliError;
use crate::base::new_files::create_directory;
use crate::base::output::{self, OutputFormat};
use crate::operator::wrong_argument;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clap::Args;
use interlock_command::error::CommandError;
use interlock_core::SignerId;
use interlock_disk::directory_of;
use interlock_signer::{NewKeyFiles, check_share_files, join_share_files, split_key_file};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The file of each signer, in its own directory.
const SHARE_FILE: &str = "share.json";

#[derive(Debug, Args)]
pub(crate) struct SplitArgs {
    /// The plain key file: priv_validator_key.json, or a key of tmkms
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: PathBuf,
    /// How many signers sign together: more than half of them
    #[arg(long, value_name = "COUNT")]
    pub(crate) threshold: u16,
    /// A signer that gets a share. Repeat for each signer, at most 7
    #[arg(long = "signer", value_name = "NAME", required = true)]
    pub(crate) signers: Vec<SignerId>,
    /// Directory for the shares; one new directory for each signer
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// A share file. Repeat for as many as the threshold, or more
    #[arg(long = "share", value_name = "FILE", required = true)]
    pub(crate) shares: Vec<PathBuf>,
    /// Key file to create; must not exist
    #[arg(long, value_name = "FILE")]
    pub(crate) out: PathBuf,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct SplitView {
    /// Base64, as CometBFT writes it.
    public_key: String,
    fingerprint: String,
    threshold: u16,
    shares: Vec<ShareView>,
}

#[derive(Debug, Serialize)]
struct ShareView {
    signer: String,
    file: String,
}

#[derive(Debug, Serialize)]
struct JoinView {
    file: String,
    public_key: String,
    fingerprint: String,
}

pub(super) fn split(args: &SplitArgs) -> Result<(), CliError> {
    let SplitArgs { key_file, threshold, signers, out, output } = args;
    let mut names = BTreeSet::new();
    if let Some(twice) = signers.iter().find(|signer| !names.insert(*signer)) {
        let problem = "this signer is given twice: each one gets one share".to_owned();
        return Err(wrong_argument("--signer", &twice.to_string(), problem));
    }
    output::note(&format!(
        "warning: destroying {} cannot be undone. The shares lack the seed of the key, so CometBFT can then never sign \
            with a key file again. To keep that way back, seal one copy offline",
        key_file.display()
    ));
    let NewKeyFiles { public_key, fingerprint, texts } =
        split_key_file(key_file, *threshold, signers.len()).map_err(CliError::Shares)?;
    let files: Vec<PathBuf> =
        signers.iter().map(|signer| out.join(signer.as_str()).join(SHARE_FILE)).collect();
    make_directories(out, &files)?;
    for (file, text) in files.iter().zip(&texts) {
        super::create_secret(file, text)?;
    }
    // Read the files from the disk, as signers do.
    check_share_files(&files, *threshold).map_err(CliError::Shares)?;
    output::note(&format!("created and verified {} shares; any {threshold} sign together", files.len()));
    if usize::from(*threshold) == files.len() {
        output::note(
            "warning: if one signer fails, the key stops; with 3 signers and threshold 2, one can fail",
        );
    }
    output::note(&format!(
        "next: move each directory to its signer, and an encrypted copy of each share to another place. When the key signs \
            with its shares, destroy each copy of {} that is not sealed offline, also on the signers: with it, one machine can sign alone",
        key_file.display()
    ));
    let share = |(signer, file): (&SignerId, &PathBuf)| ShareView {
        signer: signer.to_string(),
        file: file.display().to_string(),
    };
    let shares = signers.iter().zip(&files).map(share).collect();
    let public_key = BASE64.encode(public_key);
    let view = SplitView { public_key, fingerprint, threshold: *threshold, shares };
    output::show(*output, &view, |view| {
        let files = view.shares.iter().map(|share| format!("{}  {}\n", share.signer, share.file));
        files.collect::<String>() + &super::identity(&view.public_key, &view.fingerprint)
    })
}

pub(super) fn join(args: &JoinArgs) -> Result<(), CliError> {
    let JoinArgs { shares, out, output } = args;
    let NewKeyFiles { public_key, fingerprint, texts } =
        join_share_files(shares).map_err(CliError::Shares)?;
    let text = texts.first().map(|text| text.as_str()).unwrap_or_default();
    super::create_secret(out, text)?;
    let form = if text.starts_with('{') { "Interlock, not of tmkms" } else { "an expanded tmkms key" };
    output::note(&format!(
        "created {}: the whole key, in the form of {form}. With this file, one machine can sign alone. \
            Interlock reads it as `key_file`. CometBFT cannot read it, because it needs the seed of the key, which is not in the shares",
        out.display()
    ));
    let view =
        JoinView { file: out.display().to_string(), public_key: BASE64.encode(public_key), fingerprint };
    output::show(*output, &view, |view| super::identity(&view.public_key, &view.fingerprint))
}

/// Creates the directory of each file. If one exists already, nothing is created.
fn make_directories(out: &Path, files: &[PathBuf]) -> Result<(), CliError> {
    let directories = || files.iter().map(|file| directory_of(file));
    if let Some(exists) = directories().find(|path| path.symlink_metadata().is_ok()) {
        return Err(crate::base::input_file::wrong(
            exists,
            &"this directory exists already: give another --out",
        ));
    }
    for path in std::iter::once(out).chain(directories()) {
        create_directory(path)
            .map_err(|source| CommandError::CannotWrite { path: path.to_owned(), source })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::test_disk::{assert_synced, lose_files_named};
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    fn a_key_is_split_and_joined_and_nothing_is_overwritten() {
        let scratch = tempfile::tempdir().unwrap();
        let whole = scratch.path().join("whole.key");
        fs::write(&whole, BASE64.encode([5; 32])).unwrap();
        fs::set_permissions(&whole, fs::Permissions::from_mode(0o600)).unwrap();
        let signers = ["alpha", "beta", "gamma"].map(|name| SignerId::parse(name).unwrap());
        let args = |threshold, signers: &[SignerId]| SplitArgs {
            key_file: whole.clone(),
            threshold,
            signers: signers.to_vec(),
            out: scratch.path().join("shares"),
            output: OutputFormat::Table,
        };
        for (threshold, signers, expected) in [
            (1, &signers[..], "is 2 to 3, not 1"),
            (2, &signers[..1], "2 to 7 signers"),
            (2, &[signers[0].clone(), signers[0].clone()][..], "given twice"),
        ] {
            let error = split(&args(threshold, signers)).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
        assert!(!scratch.path().join("shares").exists(), "nothing is created after an error");

        split(&args(2, &signers)).unwrap();
        assert_synced(&scratch.path().join("shares"));
        let file = |signer: &str| scratch.path().join("shares").join(signer).join(SHARE_FILE);
        let made = fs::read_to_string(file("beta")).unwrap();
        assert_eq!(fs::metadata(file("beta")).unwrap().permissions().mode() & 0o777, 0o600);
        let error = split(&args(2, &signers)).unwrap_err();
        assert!(error.to_string().contains("exists already"), "{error}");
        assert_eq!(fs::read_to_string(file("beta")).unwrap(), made);

        let join_of = |shares: Vec<PathBuf>, name: &str| {
            let out = scratch.path().join(name);
            join(&JoinArgs { shares, out: out.clone(), output: OutputFormat::Table }).map(|()| out)
        };
        let joined = join_of(vec![file("gamma"), file("alpha")], "joined.key").unwrap();
        assert!(join_of(vec![file("alpha")], "half.key").is_err());
        assert!(!scratch.path().join("half.key").exists());
        assert_eq!(fs::metadata(joined).unwrap().permissions().mode() & 0o777, 0o600);

        // The other two shares sign together, but each share must be on the disk.
        lose_files_named("gamma/share.json");
        let error = split(&SplitArgs { out: scratch.path().join("lost"), ..args(2, &signers) }).unwrap_err();
        assert!(matches!(error, CliError::Shares(_)), "{error}");
    }
}
