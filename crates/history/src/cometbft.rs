//! Reads and writes the state files of other CometBFT signers, which contain the last signed position.
//!
//! CometBFT's own `priv_validator_state.json` numbers the steps 1 (proposal), 2 (prevote) and 3 (precommit). tmkms uses
//! 0, 1 and 2 for the same steps. Reading a file with the wrong numbers would be wrong by one step, and could cause a
//! double sign. So the format is never guessed, and each reader refuses the other format: CometBFT writes the round as
//! a number, and tmkms as a string. Horcrux also writes a string, but numbers the steps like CometBFT. Its files have
//! fields that tmkms does not have, and are read with CometBFT's numbers. [`StateWriter::of`] recognizes a file only by
//! features that no other signer writes.
//!
//! One key can sign on several chains. So only [`SignerState::of_chain`] gives the content of a file, and it refuses a
//! file whose sign bytes name another chain. A file without sign bytes, as tmkms writes it, names no chain.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_core::cometbft::{Position, Step};
use interlock_document as document;
use interlock_document::JsonError;
use interlock_privval::{decode_canonical_proposal, decode_canonical_vote};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// Highest round in both formats.
const ROUND_MAX: u32 = i32::MAX as u32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateForm {
    /// `priv_validator_state.json` of CometBFT.
    Cometbft,
    Tmkms,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum StateWriter {
    /// CometBFT, or cosmos/kms, which writes the same file.
    #[display("CometBFT or cosmos/kms")]
    Cometbft,
    /// Horcrux: the state of a validator or of one cosigner.
    #[display("Horcrux")]
    Horcrux,
    #[display("tmkms")]
    Tmkms,
}

impl StateWriter {
    /// Recognizes which signer wrote a state file. Fails if more than one signer could have written it.
    pub fn of(text: &str) -> Result<Self, StateFileError> {
        let malformed = |problem| StateFileError::Malformed { form: "a CometBFT signer", problem };
        let fields: Fields = document::json(text).map_err(malformed)?;
        let horcrux = fields.nonce_public || fields.vote_ext_signature;
        let signed = fields.signature.is_some() || fields.sign_bytes.is_some();
        match &fields.round {
            Value::Number(_) if !horcrux && !fields.block_id => Ok(Self::Cometbft),
            Value::String(_) if is_of_horcrux(&fields) => Ok(Self::Horcrux),
            Value::String(_) if fields.block_id && !horcrux && !signed => Ok(Self::Tmkms),
            _ => Err(StateFileError::Unrecognized),
        }
    }

    pub fn form(self) -> StateForm {
        match self {
            Self::Cometbft | Self::Horcrux => StateForm::Cometbft,
            Self::Tmkms => StateForm::Tmkms,
        }
    }
}

/// Why a file cannot be read. Nothing of it is used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateFileError {
    /// The file is not JSON, or a field is missing, unknown or has the wrong type.
    #[error("it is not a state file of {form}: {problem}")]
    Malformed { form: &'static str, problem: JsonError },
    #[error("the round is a {found}, as in a state file of {other}: use the option for {other}")]
    OtherForm { found: &'static str, other: &'static str },
    /// The file lacks the fields that distinguish the signers.
    #[error(
        "the writer of the file is not clear: use --tmkms-state for tmkms, or --cometbft-state for CometBFT, Horcrux and cosmos/kms"
    )]
    Unrecognized,
    #[error("its height must be 0 or more")]
    Height,
    #[error("its round must be 0 to {ROUND_MAX}")]
    Round,
    #[error("its step is {found}, not one of {allowed}")]
    Step { found: i64, allowed: &'static str },
    /// No signer writes this position, so the file was edited.
    #[error(
        "no signer writes height {height}, round {round}, step {step}: if you edited the file, use --at-height instead"
    )]
    Impossible { height: u64, round: u32, step: i64 },
    #[error(
        "its last signature is for chain {found:?}, but the key is for chain {ours:?}: use the state file of {ours:?}. If the chain has a \
            new ID, use --at-height instead of a file"
    )]
    OtherChain { found: String, ours: String },
}

impl StateForm {
    fn name(self) -> &'static str {
        match self {
            Self::Cometbft => "CometBFT",
            Self::Tmkms => "tmkms",
        }
    }
}

/// The fields of all formats. Unused fields must be listed too, because unknown ones are refused.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    height: String,
    round: Value,
    step: i64,
    signature: Option<String>,
    #[serde(rename = "signbytes")]
    sign_bytes: Option<String>,
    /// Only tmkms writes this.
    #[serde(default, deserialize_with = "is_there")]
    block_id: bool,
    /// Only Horcrux writes this, with or without a value. Its older releases call it the ephemeral one.
    #[serde(default, alias = "ephemeral_public", deserialize_with = "is_there")]
    nonce_public: bool,
    /// Only Horcrux writes this, too.
    #[serde(default, deserialize_with = "is_there")]
    vote_ext_signature: bool,
}

fn is_there<'de, D: Deserializer<'de>>(field: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(field).map(|_| true)
}

/// The last signed position in a state file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastSigned {
    pub position: Position,
    /// The signature and its sign bytes. CometBFT's own signer stores both.
    pub signature: Option<KeptSignature>,
    /// The signer may have signed more than the file shows. Horcrux writes the file after it sends the signature, and
    /// tmkms does not wait until the file is on disk.
    pub may_be_late: bool,
}

/// A signature from a state file. It is empty if it was not valid base64 or hex.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptSignature {
    pub signature: Vec<u8>,
    pub sign_bytes: Vec<u8>,
}

/// The content of a state file, before its chain is checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignerState {
    last: Option<LastSigned>,
    /// The chain in the sign bytes. `None`: the file has no sign bytes of a vote or a proposal.
    chain_id: Option<String>,
}

impl SignerState {
    /// What was signed last on this chain; `None` if the file explicitly states that nothing was signed.
    pub fn of_chain(&self, ours: &str) -> Result<Option<LastSigned>, StateFileError> {
        match &self.chain_id {
            Some(found) if found != ours => {
                Err(StateFileError::OtherChain { found: found.clone(), ours: ours.to_owned() })
            }
            _ => Ok(self.last.clone()),
        }
    }
}

/// Reads a state file. An empty or truncated file is an error, and never means "nothing signed".
pub fn read_state_file(form: StateForm, text: &str) -> Result<SignerState, StateFileError> {
    let malformed = |problem| StateFileError::Malformed { form: form.name(), problem };
    let fields: Fields = document::json(text).map_err(malformed)?;
    let horcrux = is_of_horcrux(&fields);
    match (form, &fields.round) {
        (StateForm::Cometbft, Value::String(_)) if !horcrux => {
            return Err(StateFileError::OtherForm { found: "string", other: "tmkms" });
        }
        (StateForm::Tmkms, Value::String(_)) if horcrux => {
            return Err(StateFileError::OtherForm { found: "string beside a signature", other: "Horcrux" });
        }
        (StateForm::Tmkms, Value::Number(_)) => {
            return Err(StateFileError::OtherForm { found: "number", other: "CometBFT" });
        }
        _ => {}
    }
    let (height, round) = (parse_height(&fields.height)?, parse_round(&fields.round)?);
    // `horcrux state set` writes a height with round 0 and step 0. The margin of a late file excludes that height.
    let is_set = horcrux && height > 0 && (round, fields.step) == (0, 0);
    let position = position(form, height, round, if is_set { 1 } else { fields.step })?;
    let sign_bytes = fields.sign_bytes.map(|text| hex::decode(text).unwrap_or_default());
    let chain_id = sign_bytes.as_deref().and_then(chain_in);
    let signature = match (fields.signature, sign_bytes) {
        // A Horcrux cosigner stores only its part of a signature.
        (Some(signature), Some(sign_bytes)) if !horcrux => {
            Some(KeptSignature { signature: BASE64.decode(signature).unwrap_or_default(), sign_bytes })
        }
        _ => None,
    };
    let may_be_late = horcrux || form == StateForm::Tmkms;
    Ok(SignerState {
        last: position.map(|position| LastSigned { position, signature, may_be_late }),
        chain_id,
    })
}

fn chain_in(sign_bytes: &[u8]) -> Option<String> {
    let of_vote = decode_canonical_vote(sign_bytes).map(|vote| vote.chain_id);
    of_vote.or_else(|_| decode_canonical_proposal(sign_bytes).map(|proposal| proposal.chain_id)).ok()
}

/// tmkms also writes the round as a string, but stores no signature.
fn is_of_horcrux(fields: &Fields) -> bool {
    let signed = fields.signature.is_some() || fields.sign_bytes.is_some();
    let has_own_fields = fields.nonce_public || fields.vote_ext_signature;
    fields.round.is_string() && !fields.block_id && (has_own_fields || signed)
}

fn parse_height(text: &str) -> Result<u64, StateFileError> {
    let digits = !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit());
    let parsed = text.parse().ok().filter(|height| digits && i64::try_from(*height).is_ok());
    parsed.ok_or(StateFileError::Height)
}

fn parse_round(round: &Value) -> Result<u32, StateFileError> {
    let parsed = match round {
        Value::Number(number) => number.as_u64().and_then(|round| u32::try_from(round).ok()),
        Value::String(text) if text.bytes().all(|digit| digit.is_ascii_digit()) => text.parse().ok(),
        _ => None,
    };
    parsed.filter(|round| *round <= ROUND_MAX).ok_or(StateFileError::Round)
}

fn position(
    form: StateForm,
    height: u64,
    round: u32,
    found: i64,
) -> Result<Option<Position>, StateFileError> {
    if (height, round, found) == (0, 0, 0) {
        return Ok(None);
    }
    let (first, allowed) = match form {
        StateForm::Cometbft => (1, "0 (none), 1 (proposal), 2 (prevote), 3 (precommit)"),
        StateForm::Tmkms => (0, "0 (proposal), 1 (prevote), 2 (precommit)"),
    };
    let impossible = StateFileError::Impossible { height, round, step: found };
    let step = match found.checked_sub(first) {
        Some(0) => Step::Proposal,
        Some(1) => Step::Prevote,
        Some(2) => Step::Precommit,
        Some(-1) if form == StateForm::Cometbft => return Err(impossible),
        _ => return Err(StateFileError::Step { found, allowed }),
    };
    if height == 0 {
        return Err(impossible);
    }
    Ok(Some(Position { height, round, step }))
}

/// Creates a state file with which another signer refuses everything up to this position. Without a position, it is the
/// file of a signer that never signed.
pub fn write_state_file(form: StateForm, last: Option<Position>) -> String {
    let step = match (form, last.map(|last| last.step)) {
        (_, None) => 0,
        (StateForm::Cometbft, Some(step)) => 1 + step_index(step),
        (StateForm::Tmkms, Some(step)) => step_index(step),
    };
    let (height, round) = last.map_or((0, 0), |last| (last.height, last.round));
    match form {
        StateForm::Cometbft => {
            format!("{{\n  \"height\": \"{height}\",\n  \"round\": {round},\n  \"step\": {step}\n}}\n")
        }
        StateForm::Tmkms => format!(
            "{{\n  \"height\": \"{height}\",\n  \"round\": \"{round}\",\n  \"step\": {step},\n  \
             \"block_id\": null\n}}\n"
        ),
    }
}

fn step_index(step: Step) -> i64 {
    match step {
        Step::Proposal => 0,
        Step::Prevote => 1,
        Step::Precommit => 2,
    }
}

/// The last position of a height that both formats can express. It excludes the whole height.
pub fn end_of_height(height: u64) -> Position {
    Position { height, round: ROUND_MAX, step: Step::Precommit }
}
