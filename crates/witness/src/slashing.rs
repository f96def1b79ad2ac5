//! Asks a Cosmos SDK chain how near a validator is to its jail, and why it has left the set.
//!
//! Source: `x/slashing/types/keys.go`, `x/slashing/keeper/infractions.go` and `x/staking/types/keys.go`.

use crate::rpc::CometNode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_messages::cometbft::chains::{CHAINS, StakingStore, USUAL};
use interlock_proto::v1::{Downtime, Standing};
use prost::Message;
use serde::Deserialize;

/// The SDK writes a fraction as a whole number of these parts.
const ONE: u128 = 1_000_000_000_000_000_000;
/// A consumer chain does not learn of an unjail. So an older jail says nothing about the present.
const CONSUMER_JAIL_SECONDS: i64 = 7 * 86_400;

#[derive(Message)]
struct SigningInfo {
    #[prost(message, tag = "4")]
    jailed_until: Option<Time>,
    #[prost(bool, tag = "5")]
    tombstoned: bool,
    #[prost(uint64, tag = "6")]
    missed: u64,
}

#[derive(Message)]
struct Time {
    #[prost(int64, tag = "1")]
    seconds: i64,
}

#[derive(Message)]
struct Validator {
    #[prost(bool, tag = "3")]
    jailed: bool,
}

#[derive(Message)]
struct ParamsAnswer {
    #[prost(message, tag = "1")]
    params: Option<Params>,
}

#[derive(Message)]
struct Params {
    #[prost(uint64, tag = "1")]
    window: u64,
    #[prost(string, tag = "2")]
    min_signed: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Response {
    code: u32,
    codespace: String,
    log: String,
    value: Option<String>,
}

#[derive(Debug, derive_more::Display)]
pub(crate) enum QueryError {
    /// The query did not reach the application.
    Node(String),
    /// For example, it is starting, or has pruned this state.
    #[display("its application gives no valid answer: {_0}")]
    Application(String),
}

/// The state of a node's application.
pub(crate) struct Application<'a> {
    pub(crate) node: &'a CometNode,
    /// `None`: the present one.
    pub(crate) height: Option<u64>,
}

impl Application<'_> {
    /// The window and its allowance, without the counter. `None`: this is another application, or it never jails.
    pub(crate) async fn limits(&self) -> Result<Option<Downtime>, QueryError> {
        let params = decode::<ParamsAnswer>(self.query("/cosmos.slashing.v1beta1.Query/Params", &[]).await?)?;
        Ok(params.and_then(|answer| {
            let Params { window, min_signed } = answer.params?;
            let exact = min_signed.parse::<u128>().ok()?.checked_mul(window.into())?;
            // A half is rounded to the even number.
            let needed = exact / ONE + u128::from(exact % ONE + exact / ONE % 2 > ONE / 2);
            let allowed = window.checked_sub(needed.try_into().ok()?)?;
            (needed > 0).then_some(Downtime { window, allowed, missed: 0 })
        }))
    }

    pub(crate) async fn missed(&self, address: &[u8]) -> Result<Option<u64>, QueryError> {
        Ok(self.signing_info(address).await?.map(|info| info.missed))
    }

    /// Why the validator is outside the set at this time. [`Standing::Unspecified`]: the application cannot say.
    pub(crate) async fn standing(&self, address: &[u8], unix_seconds: i64) -> Result<Standing, String> {
        match self.read_standing(address, unix_seconds).await {
            Ok(standing) => Ok(standing),
            Err(QueryError::Application(_)) => Ok(Standing::Unspecified),
            Err(QueryError::Node(problem)) => Err(problem),
        }
    }

    async fn read_standing(&self, address: &[u8], unix_seconds: i64) -> Result<Standing, QueryError> {
        let Some(info) = self.signing_info(address).await? else { return Ok(Standing::NotInSet) };
        if info.tombstoned {
            return Ok(Standing::Tombstoned);
        }

        // A test network can have any chain ID, so each known store is tried.
        let others =
            CHAINS.iter().map(|chain| chain.staking_store).filter(|store| *store != USUAL.staking_store);
        let stores: Vec<StakingStore> = [USUAL.staking_store].into_iter().chain(others).collect();
        for StakingStore { name, has_lengths } in stores {
            let Some(operator) = self.stored(name, 0x22, has_lengths, address).await? else { continue };
            return Ok(match decode(self.stored(name, 0x21, has_lengths, &operator).await?)? {
                Some(Validator { jailed: true }) => Standing::Jailed,
                Some(_) => Standing::NotInSet,
                None => Standing::Unspecified,
            });
        }

        // A consumer chain has no validators of its own. It notes the downtime, and its provider jails.
        Ok(match info.jailed_until.unwrap_or_default().seconds {
            ..=0 => Standing::NotInSet,
            until if unix_seconds.saturating_sub(until) < CONSUMER_JAIL_SECONDS => Standing::Jailed,
            _ => Standing::Unspecified,
        })
    }

    async fn signing_info(&self, address: &[u8]) -> Result<Option<SigningInfo>, QueryError> {
        decode(self.stored("slashing", 0x01, true, address).await?)
    }

    async fn stored(
        &self,
        store: &str,
        prefix: u8,
        has_length: bool,
        address: &[u8],
    ) -> Result<Option<Vec<u8>>, QueryError> {
        let length = address.len().try_into().map_err(invalid)?;
        let head: &[u8] = if has_length { &[prefix, length] } else { &[prefix] };
        self.query(&format!("/store/{store}/key"), &[head, address].concat()).await
    }

    /// `None`: the application says that it has no such value.
    async fn query(&self, path: &str, data: &[u8]) -> Result<Option<Vec<u8>>, QueryError> {
        let response = self.node.abci_query(path, data, self.height).await.map_err(QueryError::Node)?;
        let Response { code, codespace, log, value } = serde_json::from_value(response).map_err(invalid)?;
        match (code, codespace.as_str()) {
            // The SDK has no error code for a state that it has pruned.
            (0, _) if !log.contains("version does not exist") => value
                .filter(|value| !value.is_empty())
                .map(|value| BASE64.decode(value))
                .transpose()
                .map_err(invalid),
            // The path or the store is unknown: to the SDK, or to another application.
            (6, "sdk" | "") | (4, "store") | (1, "") => Ok(None),
            _ => Err(invalid(format!("code {code}: {log:.200}"))),
        }
    }
}

fn decode<T: Message + Default>(bytes: Option<Vec<u8>>) -> Result<Option<T>, QueryError> {
    bytes.map(|bytes| T::decode(&*bytes)).transpose().map_err(invalid)
}

fn invalid(problem: impl ToString) -> QueryError {
    QueryError::Application(problem.to_string())
}
