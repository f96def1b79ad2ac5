//! What a key may have signed, in the forms that operators write: flags, and lines of JSON with the same names.
//!
//! A missing value never means zero (S6). Each protocol requires its own values by name, and refuses all others.

use crate::base::error::CliError;
use crate::base::input_file::wrong;
use crate::operator::{argument, wrong_argument};
use clap::Args;
use hex::FromHex;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::generic::GenericClaim;
use interlock_core::tezos::TezosClaim;
use interlock_core::{Claim, ClusterId, Digest, Position, Protocol, StateName};
use interlock_document::{open, quoted_or_not};
use interlock_history::ethereum::HistoryClaims;
use interlock_proto::v1;
use interlock_restore::ClaimOrigin;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// Largest claims file. It has one line for each key, so this is enough for a million keys.
pub(crate) const CLAIMS_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// The value for "it signed nothing".
const NONE: &str = "none";

/// What a key may have signed. Nothing is assumed: what is not said is asked for.
#[derive(Debug, Clone, Default, Args)]
#[command(
    next_help_heading = "Signing history: what the key may have signed before. Nothing up to this point will be signed"
)]
pub(crate) struct ClaimFlags {
    /// CometBFT and generic keys: newest height
    #[arg(long, value_name = "HEIGHT")]
    pub(crate) at_height: Option<u64>,
    /// Ethereum keys: highest slot of a block, or `none` if it never proposed one
    #[arg(long, value_name = "SLOT")]
    pub(crate) at_slot: Option<String>,
    /// Ethereum keys: highest source and highest target epoch of attestations, or `none` if it never attested
    #[arg(long, value_name = "SOURCE/TARGET")]
    pub(crate) at_epochs: Option<String>,
    /// Tezos keys: newest level
    #[arg(long, value_name = "LEVEL")]
    pub(crate) at_level: Option<u32>,
    /// Generic keys: newest position, up to three numbers
    #[arg(long, value_name = "A/B/C")]
    pub(crate) at_position: Option<String>,
    /// The key never signed anything, anywhere
    #[arg(long)]
    pub(crate) never_signed: bool,
}

/// One line of a claims file: what one key may have signed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeyClaim {
    pub(crate) name: String,
    pub(crate) protocol: String,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "quoted_or_not")]
    pub(crate) at_height: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "quoted_or_not")]
    pub(crate) at_slot: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at_epochs: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "quoted_or_not")]
    pub(crate) at_level: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "quoted_or_not")]
    pub(crate) at_position: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) never_signed: bool,
    /// An operator found this position. Without this field, the line is an export, and says only what was signed before
    /// it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) by_hand: bool,
    /// State of the key when it was exported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<String>,
    /// The cluster that exported the key, and the newest entry in its log at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "quoted_or_not")]
    pub(crate) log_index: Option<u64>,
}

impl KeyClaim {
    pub(crate) fn origin(&self) -> Result<ClaimOrigin, CliError> {
        Ok(match (&self.state, &self.cluster_id, self.log_index) {
            _ if self.by_hand => ClaimOrigin::ByHand,
            (Some(state), Some(cluster), Some(log_index)) => {
                let cluster = parse_cluster_id("cluster_id", cluster)?;
                let known = StateName::parse(state).ok_or("no state of a key that this release knows");
                ClaimOrigin::Export { cluster, log_index, state: argument("state", state, known)? }
            }
            _ => ClaimOrigin::Unknown,
        })
    }

    pub(crate) fn claim(&self) -> Result<Claim, CliError> {
        claim(protocol(&self.protocol)?, &self.flags())
    }

    fn flags(&self) -> ClaimFlags {
        let Self { at_height, at_slot, at_epochs, at_level, at_position, never_signed, .. } = self.clone();
        ClaimFlags { at_height, at_slot, at_epochs, at_level, at_position, never_signed }
    }
}

pub(crate) fn parse_cluster_id(name: &'static str, text: &str) -> Result<ClusterId, CliError> {
    argument(name, text, FromHex::from_hex(text).map(ClusterId))
}

/// Parses a genesis validators root. `None`: it is not 64 hex digits.
pub(crate) fn parse_root(text: &str) -> Option<Digest> {
    FromHex::from_hex(text.strip_prefix("0x").unwrap_or(text)).ok().map(Digest)
}

/// What the keys of an EIP-3076 file may have signed. A file with thousands of keys has hundreds of megabytes, so there
/// is no size limit. Only the newest position of each key stays in memory.
pub(crate) fn read_interchange(path: &Path) -> Result<HistoryClaims, CliError> {
    let file = open(path).map_err(|error| wrong(path, &error))?;
    HistoryClaims::read(file).map_err(|error| wrong(path, &error))
}

pub(crate) fn protocol(name: &str) -> Result<Protocol, CliError> {
    let all = [Protocol::Cometbft, Protocol::Ethereum, Protocol::Tezos, Protocol::Generic];
    all.into_iter()
        .find(|protocol| protocol.name() == name)
        .ok_or_else(|| wrong_argument("protocol", name, "use cometbft, ethereum, tezos or generic"))
}

impl ClaimFlags {
    /// Whether the operator gave none of these flags.
    pub(crate) fn is_empty(&self) -> bool {
        self.given().is_empty() && !self.never_signed
    }

    fn given(&self) -> Vec<&'static str> {
        let flags = [
            ("--at-height", self.at_height.is_some()),
            ("--at-slot", self.at_slot.is_some()),
            ("--at-epochs", self.at_epochs.is_some()),
            ("--at-level", self.at_level.is_some()),
            ("--at-position", self.at_position.is_some()),
        ];
        flags.into_iter().filter(|(_, given)| *given).map(|(flag, _)| flag).collect()
    }
}

/// Converts flags to a claim for a key of this protocol.
pub(crate) fn claim(protocol: Protocol, flags: &ClaimFlags) -> Result<Claim, CliError> {
    let useful: &[&str] = match protocol {
        Protocol::Cometbft => &["--at-height"],
        Protocol::Ethereum => &["--at-slot", "--at-epochs"],
        Protocol::Tezos => &["--at-level"],
        Protocol::Generic => &["--at-height", "--at-position"],
    };
    let given = flags.given();
    if let Some(stray) = given.iter().find(|flag| !useful.contains(flag)) {
        let useful = useful.join(" and ");
        return Err(missing(format!("{stray} does not apply to a {protocol} key; use {useful}")));
    }
    let height_zero = given == ["--at-height"] && flags.at_height == Some(0);
    if flags.never_signed && !given.is_empty() && !height_zero {
        return Err(missing(format!("{} contradicts --never-signed: use one of them", given.join(" and "))));
    }
    if given.is_empty() && !flags.never_signed {
        let useful = useful.join(" and ");
        return Err(missing(format!(
            "signing history missing for the {protocol} key: give {useful}, or --never-signed"
        )));
    }
    Ok(match protocol {
        Protocol::Cometbft => Claim::Cometbft(CometbftClaim::floor(flags.at_height.unwrap_or(0))),
        Protocol::Ethereum => Claim::Ethereum(ethereum(flags)?),
        Protocol::Tezos => Claim::Tezos(TezosClaim { floor_level: flags.at_level, ..TezosClaim::default() }),
        Protocol::Generic => Claim::Generic(GenericClaim {
            floor_height: flags.at_height,
            newest: flags.at_position.as_deref().map(parse_position).transpose()?,
            pending: None,
        }),
    })
}

fn missing(problem: String) -> CliError {
    CliError::ClaimMissing { problem }
}

fn ethereum(flags: &ClaimFlags) -> Result<EthereumClaim, CliError> {
    if flags.never_signed {
        return Ok(EthereumClaim::default());
    }
    let half = |flag: &str| {
        missing(format!(
            "{flag} is missing: give the highest signed value, or `{flag} none` if the key signed none"
        ))
    };
    let slot = flags.at_slot.as_deref().ok_or_else(|| half("--at-slot"))?;
    let epochs = flags.at_epochs.as_deref().ok_or_else(|| half("--at-epochs"))?;
    Ok(EthereumClaim {
        slot: if slot == NONE { None } else { Some(number("--at-slot", slot, slot)?) },
        epochs: if epochs == NONE { None } else { Some(parse_epochs(epochs)?) },
    })
}

fn number(argument: &'static str, whole: &str, part: &str) -> Result<u64, CliError> {
    let digits = !part.is_empty() && part.bytes().all(|digit| digit.is_ascii_digit());
    let number = part.parse().ok().filter(|_| digits);
    number.ok_or_else(|| wrong_argument(argument, whole, format!("{part:?} is not a number")))
}

fn parse_epochs(text: &str) -> Result<ClaimedEpochs, CliError> {
    let (source, target) =
        text.split_once('/').ok_or_else(|| wrong_argument("--at-epochs", text, "use SOURCE/TARGET"))?;
    let part = |part| number("--at-epochs", text, part);
    Ok(ClaimedEpochs { source_epoch: part(source)?, target_epoch: part(target)? })
}

/// Missing numbers become the highest possible ones. So every position that begins with the given numbers is excluded.
fn parse_position(text: &str) -> Result<[u64; 3], CliError> {
    let mut position = [u64::MAX; 3];
    let parts: Vec<&str> = text.split('/').collect();
    if parts.len() > position.len() {
        let (argument, problem) = ("--at-position", format!("it has {} numbers; use at most 3", parts.len()));
        return Err(wrong_argument(argument, text, problem));
    }
    for (number_at, part) in position.iter_mut().zip(parts) {
        *number_at = number("--at-position", text, part)?;
    }
    Ok(position)
}

/// What a key may have signed, in the form for another guard cluster: its watermark, its floor and its window.
pub(crate) fn reach(key: &v1::Key) -> Result<KeyClaim, CliError> {
    let mut claim =
        KeyClaim { name: key.name.clone(), protocol: key.protocol.clone(), ..KeyClaim::default() };
    let positions =
        key.marks.iter().map(|mark| interlock_proto::any_position_from_wire(mark.position.as_ref()));
    let positions = positions.collect::<Result<Vec<_>, _>>()?;
    match protocol(&key.protocol)? {
        Protocol::Cometbft | Protocol::Generic => claim.at_height = Some(key.reach_height),
        // The API does not distinguish a floor of 0 from no floor. So the claim is 0, which excludes no more than a
        // floor of 0.
        Protocol::Tezos => {
            let no_level = |_| CliError::answer(format!("{} is not a level", key.reach_height));
            claim.at_level = Some(u32::try_from(key.reach_height).map_err(no_level)?);
        }
        Protocol::Ethereum => {
            let slot = positions.iter().find_map(|position| match position {
                Position::EthereumBlock { slot } => Some(slot.to_string()),
                _ => None,
            });
            let epochs = positions.iter().find_map(|position| match position {
                Position::EthereumAttestation { source_epoch, target_epoch } => {
                    Some(format!("{source_epoch}/{target_epoch}"))
                }
                _ => None,
            });
            claim.at_slot = Some(slot.unwrap_or_else(|| NONE.to_owned()));
            claim.at_epochs = Some(epochs.unwrap_or_else(|| NONE.to_owned()));
        }
    }
    Ok(claim)
}

#[cfg(test)]
mod tests;
