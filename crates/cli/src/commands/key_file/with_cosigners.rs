//! `interlock key-file check-shares`, `reshare` and `create-shares`. An operator runs each on all signers of a split
//! key at the same time.

use crate::base::error::{CliError, codes};
use crate::base::input_file;
use crate::base::new_files::sync_directory;
use crate::base::output::{self, OutputFormat};
use clap::Args;
use interlock_command::config::location::ConfigKind;
use interlock_command::error::CommandError;
use interlock_command::signer::read_unchecked;
use interlock_core::KeyName;
use interlock_disk::directory_of;
use interlock_signer::{
    CheckedSet, KeyPlace, NewShare, SignerConfig, TrialError, Wanted, check_shares, make_shares, old_shares,
};
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct SplitKeyArgs {
    /// Name of the key in signer.toml
    #[arg(long, value_name = "NAME")]
    key: KeyName,
    /// The signer's configuration [default: $INTERLOCK_CONFIG, else /etc/interlock/signer.toml]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// How long to wait for the other signers, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    wait: u64,
    #[command(flatten)]
    output: OutputFormat,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    split_key: SplitKeyArgs,
    /// If all sets are valid, delete the old shares of this signer. Give the sha256sum of your copy of its new share
    #[arg(long, value_name = "SHA256")]
    delete_old_shares: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct NewSharesArgs {
    #[command(flatten)]
    split_key: SplitKeyArgs,
    /// File with a random secret, the same on all signers; only machines that have it get a share
    #[arg(long, value_name = "FILE")]
    code_file: Option<PathBuf>,
}

/// Signers, and whether their shares sign together. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct SetView {
    signers: Vec<String>,
    valid: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

impl SplitKeyArgs {
    fn config(&self) -> Result<SignerConfig, CliError> {
        Ok(read_unchecked(&ConfigKind::Signer.path(self.config.as_deref())?)?.1)
    }
}

pub(super) async fn check(args: &CheckArgs) -> Result<(), CliError> {
    let CheckArgs { split_key: args, delete_old_shares: copy_digest } = args;
    let config = args.config()?;
    output::note("run this command on all signers of the key at the same time; signers that run answer too");
    let sets = check_shares(&config, &args.key, Duration::from_secs(args.wait)).await;
    let sets = sets.map_err(CliError::SplitKey)?;
    let view = |CheckedSet { signers, found }: &CheckedSet| SetView {
        signers: signers.iter().map(ToString::to_string).collect(),
        valid: found.is_ok(),
        problem: found.as_ref().err().map(ToString::to_string),
    };
    output::show(args.output, &sets.iter().map(view).collect::<Vec<_>>(), |views| {
        let line = |SetView { signers, problem, .. }: &SetView| {
            format!("{}: {}\n", signers.join(" + "), problem.as_deref().unwrap_or("valid"))
        };
        views.iter().map(line).collect()
    })?;
    require_valid(&sets)?;

    let section = config.keys.iter().find(|section| section.name == args.key);
    match (copy_digest, section.map(|section| &section.place)) {
        (Some(digest), Some(KeyPlace::Share(share))) => delete_old_shares(&share.file, digest),
        _ => Ok(()),
    }
}

/// The digest proves the copy, so no share must leave its offline storage.
fn delete_old_shares(file: &Path, copy_digest: &str) -> Result<(), CliError> {
    let share = input_file::read_bytes(file).map_err(|error| input_file::wrong(file, &error))?;
    if !hex::encode(Sha256::digest(share)).eq_ignore_ascii_case(copy_digest) {
        let problem = format!("your copy differs from {}: copy this share again", file.display());
        return Err(CliError::new(&codes::SHARES_DO_NOT_FIT, problem));
    }

    for old in old_shares(file).map_err(|error| input_file::wrong(file, &error))? {
        let deleted = std::fs::remove_file(&old).and_then(|()| sync_directory(directory_of(&old)));
        deleted.map_err(|source| CommandError::CannotWrite { path: old.clone(), source })?;
        output::note(&format!("deleted {}", old.display()));
    }
    Ok(())
}

/// Shares that do not fit are worse than a signer that does not answer, so their error comes first.
fn require_valid(sets: &[CheckedSet]) -> Result<(), CliError> {
    let missing = sets.iter().filter(|set| matches!(set.found, Err(TrialError::Missing(_)))).count();
    let wrong = sets.iter().filter(|set| set.found.is_err()).count() - missing;
    if wrong > 0 {
        let problem = format!("{wrong} set(s) of shares failed the check, as listed above");
        return Err(CliError::new(&codes::SHARES_DO_NOT_FIT, problem));
    }
    let problem = format!("in {missing} set(s), a signer did not answer, as listed above");
    if missing == 0 { Ok(()) } else { Err(CliError::new(&codes::COSIGNERS_MISSING, problem)) }
}

pub(super) async fn make(args: &NewSharesArgs, wanted: Wanted) -> Result<(), CliError> {
    let NewSharesArgs { split_key: args, code_file } = args;
    let config = args.config()?;
    output::note("run this command on all signers of the key at the same time");
    let timeout = Duration::from_secs(args.wait);
    let made = make_shares(&config, &args.key, (wanted, code_file.as_deref()), timeout).await;
    let made = made.map_err(CliError::SplitKey)?;
    let NewShare { file, threshold, signers, keys, old_files, new_signers, .. } = &made;
    output::note(&format!("created {file}; any {threshold} of {} sign together", signers.join(", ")));
    output::note(&format!("the new share is in use for key {}", keys.join(", ")));
    if !new_signers.is_empty() {
        output::note(&format!("these signers had no old share that fits: {}", new_signers.join(", ")));
    }
    output::note("next: compare the fingerprints of all signers, and keep an encrypted copy of this share");
    if wanted == Wanted::SameKey || !old_files.is_empty() {
        let here: String = old_files.iter().flat_map(|file| [", here ", file]).collect();
        output::note(&format!(
            "then destroy all old shares{here}, with `check-shares --delete-old-shares`: they still fit each other"
        ));
    }
    output::show(args.output, &made, |made| super::identity(&made.public_key, &made.fingerprint))
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_command::error::Failure as _;

    #[test]
    fn a_missing_signer_hides_no_wrong_share() {
        let set = |found| CheckedSet { signers: Vec::new(), found };
        let missing = || set(Err(TrialError::Missing(String::new())));
        require_valid(&[set(Ok(())), set(Ok(()))]).unwrap();
        let error = require_valid(&[set(Ok(())), missing()]).unwrap_err();
        assert!(
            error.code() == &codes::COSIGNERS_MISSING && error.to_string().starts_with("in 1 set"),
            "{error}"
        );
        let (refused, invalid) = (TrialError::Refused(String::new()), TrialError::Invalid(String::new()));
        for wrong in [refused, invalid, TrialError::ThresholdTooHigh] {
            let error = require_valid(&[missing(), set(Ok(())), missing(), set(Err(wrong))]).unwrap_err();
            assert!(
                error.code() == &codes::SHARES_DO_NOT_FIT && error.to_string().starts_with("1 set"),
                "{error}"
            );
        }
    }
}
