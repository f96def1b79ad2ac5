//! Why a script stops.

use super::copies::NoCopy;
use crate::base::error::{CliError, codes};
use crate::fleet::script::NotPlain;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub(super) enum TaskError {
    #[error("{0}")]
    Usage(String),
    #[error(transparent)]
    NotPlain(#[from] NotPlain),
    #[error("on {host}, `{function}` failed, as shown above")]
    Call { host: String, function: &'static str },
    #[error("{}: {problem}", path.display())]
    File { path: PathBuf, problem: String },
    #[error("{host}:{path}: {problem}")]
    RemoteFile { host: String, path: String, problem: String },

    #[error("the guard cluster has another key with the name {key}")]
    NameTaken { key: String },
    #[error("{key} is not added yet: run this script with --validator or --key-file")]
    NotAdded { key: String },
    #[error("{key} is {state} in the guard cluster, so it could not sign")]
    NotActive { key: String, state: String },
    #[error("the guard cluster has other signers for {key}: run `interlock apply` first")]
    OtherSigners { key: String },
    #[error(
        "the validator of {key} may be in the validator set of {chain_id}. Without another signer, it would miss every \
         block: leave the set first, freeze the key and export its signing history, or add --even-if-in-set"
    )]
    MayBeNeeded { key: String, chain_id: String },
    #[error("{key} has other signers or another `threshold` than its shares: add --new-shares")]
    NeedsShares { key: String },
    #[error("--update cannot split or join {key}: give `threshold` as when the key was added")]
    OtherForm { key: String },
    #[error("{key} is not healthy: fix what `interlock status` shows: {problem}")]
    NotHealthy { key: String, problem: String },

    #[error(
        "the host of signer-{signer} is unknown: add [signer.{signer}] to the keys file, or the line 'signer-{signer} HOST' to the file 'machines'"
    )]
    NoHost { signer: String },
    #[error(transparent)]
    Machines(Box<CliError>),
    #[error("{host} is not the machine of signer {signer}: correct the keys file, or the file 'machines'")]
    OtherMachine { host: String, signer: String },
    #[error("the signer on {host} does not run: start it first")]
    SignerDown { host: String },
    #[error("{host} is empty, but signer {signer} answers from another machine: stop it, or correct `host`")]
    NameInUse { host: String, signer: String },
    #[error(
        "signer {signer} needs a certificate: put signer-{signer}.pem and its key into this directory, or give --authority. \
         The owner of the CA makes them with `interlock pki issue --role signer --name {signer}`"
    )]
    NoCertificate { signer: String },
    #[error(
        "signer {signer} has a valid certificate: put it and its key into this directory. If its machine is lost, revoke it first"
    )]
    CertificateInUse { signer: String },

    #[error(
        "{host} has another {path}, and no secret is overwritten: check your file, or move that one away"
    )]
    OtherSecret { host: String, path: String },
    #[error(
        "the service on {host} cannot read {path}: put it there; for a key, give --validator or --key-file"
    )]
    NoSecret { host: String, path: String },
    #[error("{host} has no share {path}: give it one with --update")]
    NoShare { host: String, path: String },
    #[error("the old shares stay, because {} {cause}: give --copy DIR, or run --copy-shares first", place.display())]
    SharesNotCopied { place: PathBuf, cause: NoCopy },
    #[error("the shares of the signers do not give the key: run --update --new-shares")]
    SharesDoNotFit,
    #[error("{key} is not retired yet, and one run never destroys a key: leave out --delete-without-copy")]
    NotRetired { key: String },
    #[error("the new shares are not complete: the signers printed different fingerprints")]
    SharesDiffer,
    #[error(
        "{node} does not have the key: check --validator. If this node no longer has the key, it cannot show how far \
         the key has signed: then give --key-file {} in its place, and the signing history until now, such as --at-height",
        copy.display()
    )]
    KeyGone { node: String, copy: PathBuf },
    #[error("the node in {node} {problem}")]
    Node { node: String, problem: NodeProblem },
    #[error(
        "{0}; no signer has the key yet. If the chain cannot show that the old signer stopped, make sure yourself, and add --fenced"
    )]
    NoProof(String),
    #[error("--comet-rpc: {0}; no signer has the key yet. Give a synced node of this chain")]
    WrongRpc(String),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NodeProblem {
    #[error("is no node of {0}")]
    OtherChain(String),
    #[error("has another key, or none: correct --validator")]
    OtherKey,
    #[error("still has the key, so it could sign without Interlock: remove {0}")]
    HasKey(String),
    #[error("uses no signer: set its priv_validator_laddr, and restart it")]
    NoSigner,
    #[error("has a remote signer, so its state file is out of date: give --key-file and the signing history")]
    RemoteSigner,
    #[error("listens for a signer at {0}: clear its priv_validator_laddr, or give that address to the key")]
    OtherSigner(String),
    #[error("would not start after its key has signed: set its double_sign_check_height to 0")]
    ChecksHeight,
    #[error(
        "has settings that this script cannot change: leave out --service, and connect the nodes yourself"
    )]
    NotEditable,
    #[error("is not ready for its chain: {0}")]
    Needs(String),
    #[error("runs as {0}: correct --service")]
    OtherService(String),
    #[error("cannot show its own stop: give another node as --comet-rpc")]
    OwnRpc,
}

impl TaskError {
    pub(super) fn usage(problem: &str) -> Self {
        Self::Usage(problem.to_owned())
    }

    pub(super) fn file(path: impl AsRef<Path>, problem: impl ToString) -> Self {
        Self::File { path: path.as_ref().to_owned(), problem: problem.to_string() }
    }
}

impl From<clap::Error> for TaskError {
    fn from(error: clap::Error) -> Self {
        let text = error.to_string();
        let cause = text.trim_start_matches("error:").split("\n\n").next().unwrap_or_default();
        Self::Usage(cause.split_whitespace().collect::<Vec<_>>().join(" ") + "; see --help")
    }
}

impl From<TaskError> for CliError {
    fn from(error: TaskError) -> Self {
        Self::new(&codes::SCRIPT_STOPPED, error.to_string())
    }
}
