//! Parses the arguments of `interlock setup`.

use crate::base::output::OutputFormat;
use crate::operator::hosts::check_host;
use clap::{ArgGroup, Args};
use interlock_proto::{Identity, Role};
use interlock_signer::Address;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::Display;
use std::path::PathBuf;
use std::str::FromStr;

/// People type these IDs, and no cluster needs higher ones.
const GUARD_ID_MAX: u64 = 1_000_000;
const REGION_BYTES_MAX: usize = interlock_core::Region::BYTES_MAX;

#[derive(Debug, Args, Serialize, Deserialize)]
pub(crate) struct SetupArgs {
    /// Directory to make; it must not exist
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// A guard node: its id, the host where all others reach it, and where it stands; three or five times
    #[arg(long = "guard", value_name = "ID=HOST[,REGION]", required_unless_present_any = ["machines", "like", "restore"])]
    pub(crate) guards: Vec<GuardArg>,
    /// A signer, the host where the other signers of a split key reach it, and where it stands; in order of priority
    #[arg(long = "signer", value_name = "NAME[=HOST][,REGION]")]
    pub(crate) signers: Vec<SignerArg>,
    /// A machine with a guard node and a signer: the name of its signer, its host, and where it stands; three or five
    /// times, in order of priority. It replaces --guard
    #[arg(long = "machine", value_name = "NAME=HOST[,REGION]", conflicts_with = "guards", value_parser = machine)]
    pub(crate) machines: Vec<SignerArg>,
    /// An operator: may change everything
    #[arg(long = "operator", value_name = "NAME", default_value = "ops")]
    pub(crate) operators: Vec<String>,
    /// Who may look and change nothing
    #[arg(long = "viewer", value_name = "NAME")]
    pub(crate) viewers: Vec<String>,
    /// A key to sign with: its name, and its chain; once for each chain
    #[arg(long = "key", value_name = "NAME=CHAIN_ID")]
    pub(crate) keys: Vec<KeyArg>,
    /// Give each signer only a share of the keys, so that a majority signs together; `interlock key-file split` makes
    /// the shares
    #[arg(long)]
    pub(crate) split: bool,
    /// Configuration of the signer that signed until now: tmkms.toml, or the YAML file of Horcrux or cosmos/kms. Its
    /// chains, validator nodes and key files go into signer.toml. Repeat it for other chains, or give one for each
    /// signer, in their order. Horcrux 3 needs --key for each chain
    #[arg(long, value_name = "FILE")]
    pub(crate) from: Vec<PathBuf>,
    /// A validator node: its chain, and its priv_validator_laddr. With this option, only the given nodes of Horcrux 3
    /// are used
    #[arg(long = "node", value_name = "CHAIN_ID=ADDRESS")]
    pub(crate) nodes: Vec<Listing>,
    /// Longest round trip between two guard nodes
    #[arg(long, value_name = "MS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=500))]
    pub(crate) longest_rtt_ms: u64,
    /// Where data is kept on each machine
    #[arg(long, value_name = "DIR", default_value = "/var/lib/interlock")]
    pub(crate) data_dir: PathBuf,
    /// How long the certificates are valid; the CA is valid for ten years
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) valid_days: u32,
    #[command(flatten)]
    #[serde(skip)]
    pub(crate) output: OutputFormat,
    #[command(flatten)]
    pub(crate) one: OneMachineArgs,
}

#[derive(Debug, Args, Serialize, Deserialize)]
#[command(next_help_heading = "For an existing cluster", group = ArgGroup::new("existing").multiple(true))]
#[group(requires = "existing", conflicts_with_all = ["operators", "viewers", "keys", "split", "from", "longest_rtt_ms", "data_dir"])]
pub(crate) struct OneMachineArgs {
    /// Write only the directory of one --machine, --guard or --signer, from the cluster and from the settings of
    /// this machine or directory
    #[arg(long, value_name = "USER@HOST|DIR", group = "existing")]
    pub(crate) like: Option<String>,
    /// After the loss of a majority: write a script that restores the cluster on all machines, from a surviving guard
    /// node or from --backup. Give --guard, --machine and --signer only if machines are replaced, and --like for
    /// lost settings
    #[arg(long, group = "existing", conflicts_with = "rehearse")]
    pub(crate) restore: bool,
    /// Revoke all certificates of these guard nodes and signers
    #[arg(long, value_name = "ID|NAME,...", value_delimiter = ',')]
    pub(crate) lost: Vec<String>,
    /// The host of another signer of a split key, if --like lacks it
    #[arg(long = "cosigner", value_name = "NAME=HOST", value_parser = machine)]
    pub(crate) cosigners: Vec<SignerArg>,
    /// The keys file of `interlock apply`, for the keys that have [key.on] sections
    #[arg(long, value_name = "FILE")]
    pub(crate) keys_file: Option<PathBuf>,
    /// For a restore: read the state from this backup
    #[arg(long, value_name = "FILE")]
    pub(crate) backup: Option<PathBuf>,
    /// Practice with --backup: make all checks, but revoke and write nothing. The old cluster can run
    #[arg(long, requires = "backup")]
    pub(crate) rehearse: bool,
    /// Directory of the CA
    #[arg(long, value_name = "DIR", default_value = "cluster/authority")]
    pub(crate) authority: PathBuf,
    /// The operator's configuration [default: as for all operator commands]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}

impl SetupArgs {
    /// Whether this is the installation of the guides: one validator that had no remote signer.
    pub(crate) fn is_one_validator(&self) -> bool {
        self.from.is_empty() && self.keys.len() == 1
    }
}

/// `ID=HOST[,REGION]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GuardArg {
    pub(crate) id: u64,
    pub(crate) host: String,
    pub(crate) region: Option<String>,
}

/// `NAME[=HOST][,REGION]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SignerArg {
    pub(crate) name: String,
    pub(crate) host: Option<String>,
    pub(crate) region: Option<String>,
}

impl SignerArg {
    /// Without a host, the name stands for it.
    pub(crate) fn host(&self) -> &str {
        self.host.as_ref().unwrap_or(&self.name)
    }
}

/// An address of a validator node, from a file or as `CHAIN_ID=ADDRESS`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Listing {
    /// `None`: the file does not say it.
    pub(crate) chain_id: Option<String>,
    #[serde(serialize_with = "as_text", deserialize_with = "from_text")]
    pub(crate) address: Address,
    /// The index of the signer that reaches it. `None`: all do.
    pub(crate) signer: Option<usize>,
}

fn as_text<S: Serializer>(address: &Address, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(address)
}

fn from_text<'de, D: Deserializer<'de>>(from: D) -> Result<Address, D::Error> {
    String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
}

/// `NAME=CHAIN_ID`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyArg {
    pub(crate) name: String,
    pub(crate) chain_id: String,
}

impl FromStr for GuardArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (id, place) = text.split_once('=').ok_or("give ID=HOST, or ID=HOST,REGION")?;
        let (host, region) = with_region(place)?;
        let id: u64 = id.parse().map_err(|_| format!("{id:?} is not a number"))?;
        if !(1..=GUARD_ID_MAX).contains(&id) {
            return Err(format!("the ID is {id}: use 1 to {GUARD_ID_MAX}"));
        }
        Ok(Self { id, host: check_host(host)?, region })
    }
}

impl FromStr for SignerArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (rest, region) = with_region(text)?;
        let (name, host) = rest.split_once('=').map_or((rest, None), |(name, host)| (name, Some(host)));
        Ok(Self { name: name.to_owned(), host: host.map(check_host).transpose()?, region })
    }
}

/// A machine is a signer with a host.
fn machine(text: &str) -> Result<SignerArg, String> {
    let (name, _) = text.split_once('=').ok_or("give NAME=HOST, or NAME=HOST,REGION")?;
    Identity::new(name, Role::Signer).map_err(of("the name"))?;
    text.parse()
}

impl FromStr for Listing {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (id, address) = text.split_once('=').ok_or("give CHAIN_ID=ADDRESS")?;
        Ok(Self {
            chain_id: Some(id.to_owned()),
            address: address.parse().map_err(of("the node"))?,
            signer: None,
        })
    }
}

impl FromStr for KeyArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, chain_id) = text.split_once('=').ok_or("give NAME=CHAIN_ID")?;
        interlock_core::KeyName::parse(name).map_err(of("the name"))?;
        interlock_core::ChainId::parse(chain_id).map_err(of("the chain id"))?;
        Ok(Self { name: name.to_owned(), chain_id: chain_id.to_owned() })
    }
}

fn of<E: Display>(what: &'static str) -> impl Fn(E) -> String {
    move |error| format!("{what}: {error}")
}

fn with_region(text: &str) -> Result<(&str, Option<String>), String> {
    let Some((rest, region)) = text.split_once(',') else { return Ok((text, None)) };
    if interlock_core::Region::parse(region).is_err() {
        return Err(format!(
            "the region is {region:?}: use 1 to {REGION_BYTES_MAX} letters, digits, '-', '_', '.'"
        ));
    }
    Ok((rest, Some(region.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guards_signers_and_keys_are_read() {
        let guard = |text: &str| text.parse::<GuardArg>().unwrap();
        let plain = GuardArg { id: 1, host: "10.0.1.1".to_owned(), region: None };
        assert_eq!(guard("1=10.0.1.1"), plain);
        assert_eq!(guard("1=10.0.1.1,fra"), GuardArg { region: Some("fra".to_owned()), ..plain });
        for written in ["fd00::2", "[fd00::2]", "FD00:0:0::0002"] {
            assert_eq!(guard(&format!("2={written}")).host, "[fd00::2]");
        }
        let signer: SignerArg = "alpha,fra".parse().unwrap();
        assert_eq!((signer.name.as_str(), signer.region.as_deref()), ("alpha", Some("fra")));
        let machine = machine("alpha=fd00::2,fra").unwrap();
        let expected = ("alpha", "[fd00::2]", Some("fra"));
        assert_eq!((machine.name.as_str(), machine.host(), machine.region.as_deref()), expected);
        let key: KeyArg = "val=my-chain-1".parse().unwrap();
        assert_eq!((key.name.as_str(), key.chain_id.as_str()), ("val", "my-chain-1"));
    }

    #[test]
    fn what_is_wrong_is_named() {
        let wrong = |text: &str| text.parse::<GuardArg>().unwrap_err();
        assert!(wrong("10.0.1.1").contains("ID=HOST"));
        assert!(wrong("0=a").contains("the ID is 0"));
        assert!(wrong("x=a").contains("\"x\" is not a number"));
        for host in ["", "a:7400", "a b", "a\"b", "a\nb"] {
            assert!(wrong(&format!("1={host}")).contains("the host is"), "{host:?}");
        }
        assert!(wrong("1=fe80::1%eth0").contains("zone"));
        assert!(wrong("1=a,").contains("the region is"));
        let wrong = |text: &str| machine(text).unwrap_err();
        assert!(wrong("10.0.1.1").contains("NAME=HOST"));
        assert!(wrong("a b=10.0.1.1").contains("the name"));
        assert!(wrong("a=10.0.1.1:7400").contains("the host is"));
        assert!("val".parse::<KeyArg>().unwrap_err().contains("NAME=CHAIN_ID"));
        assert!("=c".parse::<KeyArg>().unwrap_err().contains("the name"));
    }

    /// These values are written between quotes into the files.
    #[test]
    fn a_region_is_short_and_plain_in_every_argument() {
        let (longest, too_long) = ("r".repeat(REGION_BYTES_MAX), "r".repeat(REGION_BYTES_MAX + 1));
        for (region, is_taken) in
            [("eu-1_a.b", true), (&*longest, true), (&*too_long, false), ("a\"b", false), ("a,b", false)]
        {
            let taken = [
                format!("1=a,{region}").parse::<GuardArg>().is_ok(),
                format!("alpha,{region}").parse::<SignerArg>().is_ok(),
                machine(&format!("alpha=a,{region}")).is_ok(),
            ];
            assert_eq!(taken, [is_taken; 3], "{region}");
        }
    }

    #[test]
    fn an_id_above_the_limit_and_an_empty_chain_id_are_refused() {
        let is_taken = |id: u64| format!("{id}=a").parse::<GuardArg>().is_ok();
        assert!(is_taken(GUARD_ID_MAX) && !is_taken(GUARD_ID_MAX + 1));
        assert!("val=".parse::<KeyArg>().unwrap_err().contains("the chain id"));
    }
}
