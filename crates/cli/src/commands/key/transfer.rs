//! `interlock key import` and `export`: imports what a key signed elsewhere, and exports what it may have signed here.

use crate::base::error::{CliError, codes};
use crate::base::input_file::wrong;
use crate::base::output;
use crate::commands::key::all::freeze::record_export;
use crate::commands::key::args::{ExportForm, KeyExportArgs, KeyImportArgs};
use crate::commands::key::change::{ChangeView, read_after};
use crate::operator::signing_history::{
    ClaimFlags, KeyClaim, claim, parse_root, protocol, reach, read_interchange,
};
use crate::operator::{connect, note_export, read_key, reason};
use interlock_client::{Change, KeyState, OperatorClient};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::{Claim, Digest, Protocol, PublicKey};
use interlock_history::cometbft::{StateForm, end_of_height, write_state_file};
use interlock_history::ethereum::{HistoryClaims, Interchange};
use interlock_history::state_files::{StateFile, claim_of, newest};
use interlock_history::tezos_files;
use interlock_messages::tezos;
use interlock_proto::{claim_to_wire, ethereum_record_from_wire, v1};
use std::path::{Path, PathBuf};

/// Where the signing history of an import is.
pub(crate) enum HistorySource<'a> {
    Flags(&'a ClaimFlags),
    States(Vec<StateFile>),
    Tezos(&'a [PathBuf]),
    Interchange(&'a Path, HistoryClaims),
}

pub(crate) async fn import(args: &KeyImportArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    // Read the files before any request is sent, so that their errors come first.
    let source = source(args)?;
    let client = connect(&args.operator).await?;
    let import = Import { name: &args.name, source, confirm_jump: args.confirm_jump, reason: &args.reason };
    let change = import.send(&client).await?;
    output::show(args.output, &ChangeView::of(Some(&args.name), &change), |_| String::new())
}

/// Raises the watermark of a key to what it signed elsewhere.
pub(crate) struct Import<'a> {
    pub(crate) name: &'a str,
    pub(crate) source: HistorySource<'a>,
    pub(crate) confirm_jump: bool,
    pub(crate) reason: &'a str,
}

impl Import<'_> {
    pub(crate) async fn send(self, client: &OperatorClient) -> Result<Change, CliError> {
        let key = read_key(client, self.name).await?;
        let claim = self.source.claim(&key)?;
        let request = v1::ImportClaimRequest {
            key_id: key.key_id,
            expected_version: key.version,
            claim: Some(claim_to_wire(&claim)),
            jump_confirmed: self.confirm_jump,
            reason: self.reason.to_owned(),
        };
        let change = client.import_claim(request).await?;

        let what = if change.already { "was that high already" } else { "was raised" };
        let reach = match read_after(client, self.name).await {
            Some(after) => format!("it will not sign at height {} or below", after.reach_height),
            None => "as given".to_owned(),
        };
        output::note(&format!("{} {what}: {reach} (version {})", self.name, change.version));
        Ok(change)
    }
}

fn source(args: &KeyImportArgs) -> Result<HistorySource<'_>, CliError> {
    let named = |form, path: &Path| StateFile::read(form, path).map(|file| HistorySource::States(vec![file]));
    if [&args.cometbft_state, &args.tmkms_state, &args.eip3076].into_iter().any(Option::is_some) {
        require_no_flags(&args.claim)?;
    }
    Ok(match (&args.cometbft_state, &args.tmkms_state, &args.eip3076) {
        (Some(path), ..) => named(StateForm::Cometbft, path)?,
        (_, Some(path), _) => named(StateForm::Tmkms, path)?,
        (.., Some(path)) => HistorySource::Interchange(path, read_interchange(path)?),
        (None, None, None) => HistorySource::of(&args.state, &args.claim)?,
    })
}

fn require_no_flags(flags: &ClaimFlags) -> Result<(), CliError> {
    if flags.is_empty() {
        return Ok(());
    }
    let problem = "use either a file or options such as --at-height; for both, import twice".to_owned();
    Err(CliError::ClaimMissing { problem })
}

impl<'a> HistorySource<'a> {
    /// The state files of another signer, or else the flags.
    pub(crate) fn of(states: &'a [PathBuf], flags: &'a ClaimFlags) -> Result<Self, CliError> {
        if states.is_empty() {
            return Ok(Self::Flags(flags));
        }
        require_no_flags(flags)?;
        if states.iter().all(|path| tezos_files::is_tezos_path(path)) {
            return Ok(Self::Tezos(states));
        }
        let files = states.iter().map(|path| StateFile::recognize(path));
        Ok(Self::States(files.collect::<Result<_, _>>()?))
    }

    fn claim(self, key: &v1::Key) -> Result<Claim, CliError> {
        let other_kind = |path: &Path, protocol: Protocol| {
            wrong(path, &format!("wrong kind of file: {} is a {protocol} key", key.name))
        };
        match (self, protocol(&key.protocol)?) {
            (Self::Flags(flags), protocol) => claim(protocol, flags),
            (Self::States(files), Protocol::Cometbft) => {
                let last = newest(&files, &key.public_key, &key.chain_id, output::note)?;
                let claim = last.map(|last| claim_of(&last, &key.public_key, &key.chain_id));
                Ok(Claim::Cometbft(claim.unwrap_or(CometbftClaim::floor(0))))
            }
            (Self::Interchange(path, history), Protocol::Ethereum) => {
                let claims = history.of_network(root(key)?).map_err(|error| wrong(path, &error))?;
                let claim = claims.get(&public_key(key)?).copied();
                let missing = || wrong(path, &format!("it does not contain key {}", key.name));
                claim.map(Claim::Ethereum).ok_or_else(missing)
            }
            (Self::Tezos(paths), Protocol::Tezos) => {
                let unusable =
                    || wrong(&paths[0], &"the key was added without an address of Tezos: use --at-level");
                let owner = tezos::PublicKey::from_bytes(&key.public_key).ok_or_else(unusable)?;
                let chain = tezos::parse_chain_id(&key.chain_id).ok_or_else(unusable)?;
                Ok(Claim::Tezos(tezos_files::read(paths, chain, &owner.address(), output::note)?))
            }
            (Self::Tezos(paths), Protocol::Cometbft) if paths[0].is_dir() => {
                Err(wrong(&paths[0], &"it is a directory: give the state file of this chain"))
            }
            (Self::Tezos(paths), protocol) => Err(other_kind(&paths[0], protocol)),
            (Self::States(files), protocol) => Err(other_kind(files[0].path(), protocol)),
            (Self::Interchange(path, _), protocol) => Err(other_kind(path, protocol)),
        }
    }
}

/// The line of a claims file. It names the state that it comes from, because a restore checks how old that state is.
async fn dated_claim(client: &OperatorClient, name: &str) -> Result<String, CliError> {
    let selector = v1::get_key_request::Selector::Name(name.to_owned());
    let request = v1::ExplainKeyRequest {
        key: Some(v1::GetKeyRequest { selector: Some(selector) }),
        ..v1::ExplainKeyRequest::default()
    };
    // Key, state and log index come from one answer, so they match.
    let answer = client.explain_key(&request).await?;
    let key = answer.key.ok_or_else(|| CliError::answer("it contains no key"))?;
    let claim = KeyClaim {
        state: Some(key.state.clone()),
        cluster_id: Some(hex::encode(&answer.cluster_id)),
        log_index: Some(answer.log_index),
        ..reach(&key)?
    };
    Ok(output::json_line(&claim))
}

fn root(key: &v1::Key) -> Result<Digest, CliError> {
    parse_root(&key.chain_id).ok_or_else(|| CliError::answer("the network has no root of 64 hex digits"))
}

pub(crate) fn public_key(key: &v1::Key) -> Result<PublicKey, CliError> {
    PublicKey::new(&key.public_key).map_err(CliError::answer)
}

pub(crate) async fn export(args: &KeyExportArgs) -> Result<(), CliError> {
    let client = connect(&args.operator).await?;
    let key = read_key(&client, &args.name).await?;
    let history = history_in_form(&client, args, key.clone()).await?;
    note_export(&client, v1::NoteExportRequest { of_histories: true, key_id: Some(key.key_id) }).await;
    output::data(&history)
}

async fn history_in_form(
    client: &OperatorClient,
    args: &KeyExportArgs,
    key: v1::Key,
) -> Result<String, CliError> {
    let key_protocol = protocol(&key.protocol)?;
    let form = match (args.form, key_protocol) {
        (ExportForm::Claim, _) => return dated_claim(client, &args.name).await,
        (ExportForm::Eip3076, Protocol::Ethereum) => {
            check_out_of_use(&key)?;
            let history = interchange(&key)?;
            record_export(client, &[key]).await?;
            return Ok(history);
        }
        (ExportForm::Cometbft, Protocol::Cometbft) => StateForm::Cometbft,
        (ExportForm::Tmkms, Protocol::Cometbft) => StateForm::Tmkms,
        (ExportForm::Eip3076 | ExportForm::Cometbft | ExportForm::Tmkms, _) => {
            let problem = format!("{} is a {key_protocol} key, which has no such file", args.name);
            return Err(CliError::ClaimMissing { problem });
        }
    };
    state_file(form, &key)
}

fn state_file(form: StateForm, key: &v1::Key) -> Result<String, CliError> {
    check_out_of_use(key)?;
    // Use the last position of the highest height. It covers all positions inside the height, and also windows and
    // floors.
    let last = (key.reach_height > 0).then(|| end_of_height(key.reach_height));
    Ok(write_state_file(form, last))
}

/// Fails unless the key stays stopped. Another signer starts from the exported file, so the key must not sign here
/// after the export.
fn check_out_of_use(key: &v1::Key) -> Result<(), CliError> {
    let state = KeyState::from(key);
    if state.stays_stopped() {
        return Ok(());
    }
    let problem = format!(
        "key {} is {state}: the file would miss later signatures, and another signer could sign twice; freeze the key first",
        key.name
    );
    Err(CliError::new(&codes::NOT_POSSIBLE, problem))
}

fn interchange(key: &v1::Key) -> Result<String, CliError> {
    let (public_key, record) = (public_key(key)?, ethereum_record_from_wire(key)?);
    Ok(Interchange::of_records(root(key)?, [(&public_key, &record)]).to_json() + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_command::error::Failure as _;
    use interlock_history::cometbft::read_state_file;

    #[test]
    fn a_state_file_covers_the_reach_of_a_key_that_stays_stopped() {
        let key =
            |state: &str, reach_height| v1::Key { state: state.into(), reach_height, ..v1::Key::default() };
        for form in [StateForm::Cometbft, StateForm::Tmkms] {
            for (state, reach, height) in
                [("frozen", 0, None), ("frozen", 1, Some(1)), ("retired", 12, Some(12))]
            {
                let text = state_file(form, &key(state, reach)).unwrap();
                let last = read_state_file(form, &text).unwrap().of_chain("c").unwrap();
                assert_eq!(last.map(|last| last.position), height.map(end_of_height));
            }
            for state in ["active", "quarantined", "of-a-newer-release"] {
                let error = state_file(form, &key(state, 0)).unwrap_err();
                assert_eq!(error.code(), &codes::NOT_POSSIBLE);
                assert!(error.to_string().contains("freeze the key first"), "{state}: {error}");
            }
        }
    }

    #[test]
    fn a_file_of_another_protocol_is_no_signing_history() {
        let scratch = tempfile::tempdir().unwrap();
        let paths = [scratch.path().join("state.json")];
        std::fs::write(&paths[0], r#"{"height":"9","round":0,"step":3}"#).unwrap();
        let refusal = |source: HistorySource<'_>, protocol: &str| {
            source
                .claim(&v1::Key { protocol: protocol.into(), ..v1::Key::default() })
                .unwrap_err()
                .to_string()
        };
        for protocol in ["ethereum", "tezos", "generic"] {
            let states = HistorySource::States(vec![StateFile::recognize(&paths[0]).unwrap()]);
            assert!(refusal(states, protocol).contains("wrong kind of file"), "{protocol}");
        }
        for protocol in ["cometbft", "ethereum", "generic"] {
            assert!(
                refusal(HistorySource::Tezos(&paths), protocol).contains("wrong kind of file"),
                "{protocol}"
            );
        }
        assert!(refusal(HistorySource::Tezos(&paths), "tezos").contains("use --at-level"));
    }
}
