//! Asks a Cosmos SDK chain how near a validator is to its jail, and why it has left the set.
//!
//! Source: `x/slashing/types/keys.go`, `x/slashing/keeper/infractions.go` and `x/staking/types/keys.go`.

use crate::rpc::CometNode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_proto::v1::{Downtime, Standing};
use prost::Message;

/// The SDK writes a fraction as a whole number of these parts.
const ONE: u128 = 1_000_000_000_000_000_000;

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

/// The window and its allowance, without the counter. `None`: this is another application, or it never jails.
pub(crate) async fn limits(node: &CometNode) -> Result<Option<Downtime>, String> {
    let params = decode::<ParamsAnswer>(query(node, "/cosmos.slashing.v1beta1.Query/Params", &[]).await?);
    Ok(params.and_then(|answer| {
        let Params { window, min_signed } = answer.params?;
        let exact = min_signed.parse::<u128>().ok()?.checked_mul(window.into())?;
        // A half is rounded to the even number.
        let needed = exact / ONE + u128::from(exact % ONE + exact / ONE % 2 > ONE / 2);
        let allowed = window.checked_sub(needed.try_into().ok()?)?;
        (needed > 0).then_some(Downtime { window, allowed, missed: 0 })
    }))
}

pub(crate) async fn missed(node: &CometNode, address: &[u8]) -> Result<Option<u64>, String> {
    Ok(signing_info(node, address).await?.map(|info| info.missed))
}

/// Why the validator is outside the set.
pub(crate) async fn standing(node: &CometNode, address: &[u8]) -> Result<Standing, String> {
    let Some(info) = signing_info(node, address).await? else { return Ok(Standing::NotInSet) };
    if info.tombstoned {
        return Ok(Standing::Tombstoned);
    }
    let is_jailed = match stored(node, "staking", 0x22, address).await? {
        Some(operator) => {
            decode::<Validator>(stored(node, "staking", 0x21, &operator).await?).is_some_and(|it| it.jailed)
        }
        // A consumer chain has no validators of its own. It notes the downtime, and its provider jails.
        None => info.jailed_until.is_some_and(|until| until.seconds > 0),
    };
    Ok(if is_jailed { Standing::Jailed } else { Standing::NotInSet })
}

async fn signing_info(node: &CometNode, address: &[u8]) -> Result<Option<SigningInfo>, String> {
    stored(node, "slashing", 0x01, address).await.map(decode)
}

async fn stored(
    node: &CometNode,
    store: &str,
    prefix: u8,
    address: &[u8],
) -> Result<Option<Vec<u8>>, String> {
    let length = address.len().try_into().map_err(|_| "its validator has an invalid address")?;
    query(node, &format!("/store/{store}/key"), &[&[prefix, length], address].concat()).await
}

/// `None`: the application has no such value.
async fn query(node: &CometNode, path: &str, data: &[u8]) -> Result<Option<Vec<u8>>, String> {
    let data = if data.is_empty() { String::new() } else { format!("&data=0x{}", hex::encode(data)) };
    let answer = node.get(&format!("/abci_query?path=%22{path}%22{data}")).await?;
    Ok(answer.pointer("/result/response/value").and_then(|value| BASE64.decode(value.as_str()?).ok()))
}

fn decode<T: Message + Default>(bytes: Option<Vec<u8>>) -> Option<T> {
    T::decode(&*bytes?).ok()
}
