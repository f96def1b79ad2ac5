//! Arguments of `interlock key explain`, and the request that they make.

use crate::base::error::CliError;
use crate::base::output::OutputFormat;
use crate::operator::{OperatorArgs, key_name, wrong_argument, wrong_option};
use clap::{Args, ValueEnum};
use interlock_core::cometbft::{Position as CometbftPosition, Step};
use interlock_core::tezos::{Kind, Position as TezosPosition};
use interlock_core::{Position, Protocol};
use interlock_proto::v1;
use interlock_proto::v1::explain_key_request::Vote;

#[derive(Debug, Args)]
pub(crate) struct KeyExplainArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Signer that would ask; without it, the holder
    #[arg(long)]
    pub(crate) signer: Option<String>,
    #[command(flatten)]
    pub(crate) asked: AskedFlags,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// What would be asked for.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Request to test; without it, the next height")]
pub(crate) struct AskedFlags {
    /// CometBFT keys: height
    #[arg(long)]
    pub(crate) height: Option<u64>,
    /// CometBFT and Tezos keys: round; 0 when absent
    #[arg(long)]
    pub(crate) round: Option<u32>,
    /// CometBFT keys: step; a prevote when absent
    #[arg(long, value_enum)]
    pub(crate) step: Option<StepName>,
    /// Ethereum keys: slot of a block
    #[arg(long)]
    pub(crate) slot: Option<u64>,
    /// Ethereum keys: source and target epoch of an attestation
    #[arg(long, value_name = "SOURCE/TARGET")]
    pub(crate) epochs: Option<String>,
    /// Tezos keys: level
    #[arg(long)]
    pub(crate) level: Option<u32>,
    /// Tezos keys: kind of message; a block when absent
    #[arg(long, value_enum)]
    pub(crate) kind: Option<KindName>,
    /// Generic keys: position, up to three numbers
    #[arg(long, value_name = "A/B/C")]
    pub(crate) position: Option<String>,
    /// Digest of what would be signed, as `key show` and the audit trail have it, 64 hex digits
    #[arg(long, value_name = "HEX")]
    pub(crate) payload: Option<String>,
    /// CometBFT keys: digest of the block voted for, 64 hex digits, or `nil`
    #[arg(long, value_name = "HEX")]
    pub(crate) block: Option<String>,
    /// CometBFT keys: validator node that would ask
    #[arg(long)]
    pub(crate) node: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum StepName {
    Proposal,
    Prevote,
    Precommit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum KindName {
    Block,
    Preattestation,
    Attestation,
}

impl KeyExplainArgs {
    pub(crate) fn request(&self, protocol: Protocol) -> Result<v1::ExplainKeyRequest, CliError> {
        use v1::get_key_request::Selector;
        let position = self.asked.position(protocol)?;
        let vote = match self.asked.block.as_deref() {
            None => None,
            Some("nil") => Some(Vote::Nil(v1::Nothing {})),
            Some(hex) => Some(Vote::Block(digest("--block", hex)?)),
        };
        Ok(v1::ExplainKeyRequest {
            key: Some(v1::GetKeyRequest { selector: Some(Selector::Name(self.name.clone())) }),
            signer: self.signer.clone(),
            position: position.map(interlock_proto::any_position_to_wire),
            payload: self.asked.payload.as_deref().map(|hex| digest("--payload", hex)).transpose()?,
            node: self.asked.node.clone(),
            vote,
        })
    }
}

impl AskedFlags {
    fn given(&self) -> [(&'static str, bool, &'static [Protocol]); 10] {
        const COMETBFT: &[Protocol] = &[Protocol::Cometbft];
        const ETHEREUM: &[Protocol] = &[Protocol::Ethereum];
        const TEZOS: &[Protocol] = &[Protocol::Tezos];
        [
            ("--height", self.height.is_some(), COMETBFT),
            ("--round", self.round.is_some(), &[Protocol::Cometbft, Protocol::Tezos]),
            ("--step", self.step.is_some(), COMETBFT),
            ("--slot", self.slot.is_some(), ETHEREUM),
            ("--epochs", self.epochs.is_some(), ETHEREUM),
            ("--level", self.level.is_some(), TEZOS),
            ("--kind", self.kind.is_some(), TEZOS),
            ("--position", self.position.is_some(), &[Protocol::Generic]),
            ("--block", self.block.is_some(), COMETBFT),
            ("--node", self.node.is_some(), COMETBFT),
        ]
    }

    /// The position in the request; `None`: the operator gave no position.
    fn position(&self, protocol: Protocol) -> Result<Option<Position>, CliError> {
        if let Some((flag, ..)) = self.given().iter().find(|(_, given, of)| *given && !of.contains(&protocol))
        {
            let problem = "not available for keys of this protocol";
            return Err(wrong_argument(flag, &protocol.to_string(), problem));
        }
        match protocol {
            Protocol::Cometbft => self.cometbft(),
            Protocol::Ethereum => self.ethereum(),
            Protocol::Tezos => self.tezos(),
            Protocol::Generic => self.position.as_deref().map(generic).transpose(),
        }
    }

    fn cometbft(&self) -> Result<Option<Position>, CliError> {
        let Some(height) = self.height else {
            return match (self.round, self.step) {
                (None, None) => Ok(None),
                _ => Err(wrong_option("--height", "required with a round or a step")),
            };
        };
        let step = match self.step {
            Some(StepName::Proposal) => Step::Proposal,
            Some(StepName::Prevote) | None => Step::Prevote,
            Some(StepName::Precommit) => Step::Precommit,
        };
        Ok(Some(Position::Cometbft(CometbftPosition { height, round: self.round.unwrap_or(0), step })))
    }

    fn ethereum(&self) -> Result<Option<Position>, CliError> {
        match (self.slot, self.epochs.as_deref()) {
            (None, None) => Ok(None),
            (Some(slot), None) => Ok(Some(Position::EthereumBlock { slot })),
            (None, Some(text)) => {
                let [source_epoch, target_epoch] = numbers("--epochs", text)?[..] else {
                    return Err(wrong_argument("--epochs", text, "use two numbers, such as 9/10"));
                };
                Ok(Some(Position::EthereumAttestation { source_epoch, target_epoch }))
            }
            (Some(_), Some(text)) => {
                Err(wrong_argument("--epochs", text, "use either this option or --slot"))
            }
        }
    }

    fn tezos(&self) -> Result<Option<Position>, CliError> {
        let Some(level) = self.level else {
            return match (self.round, self.kind) {
                (None, None) => Ok(None),
                _ => Err(wrong_option("--level", "required with a round or a kind")),
            };
        };
        let kind = match self.kind {
            Some(KindName::Block) | None => Kind::Block,
            Some(KindName::Preattestation) => Kind::Preattestation,
            Some(KindName::Attestation) => Kind::Attestation,
        };
        Ok(Some(Position::Tezos(TezosPosition { kind, level, round: self.round.unwrap_or(0) })))
    }
}

fn generic(text: &str) -> Result<Position, CliError> {
    let given = numbers("--position", text)?;
    if given.len() > 3 {
        return Err(wrong_argument("--position", text, "use at most three numbers"));
    }
    let part = |at: usize| given.get(at).copied().unwrap_or(0);
    Ok(Position::Generic([part(0), part(1), part(2)]))
}

fn numbers(argument: &'static str, text: &str) -> Result<Vec<u64>, CliError> {
    let parsed: Result<Vec<u64>, _> = text.split('/').map(str::parse).collect();
    parsed.map_err(|_| wrong_argument(argument, text, "use numbers with '/' between them"))
}

fn digest(argument: &'static str, text: &str) -> Result<Vec<u8>, CliError> {
    let bytes = hex::decode(text.strip_prefix("0x").unwrap_or(text)).ok();
    bytes.filter(|bytes| bytes.len() == 32).ok_or_else(|| wrong_argument(argument, text, "use 64 hex digits"))
}
