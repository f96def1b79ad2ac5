//! Asks a CometBFT node over RPC for its head, its commits, and whether it has caught up with its chain.
//!
//! Some nodes are no evidence, because their head may be older than what the key signed. This is so if a node is
//! catching up, or does not report whether it is. It is also so if a node stands still, as a validator node does while
//! its signer is stopped.
//!
//! This module only reads, and draws no conclusions. Every answer has a limit in time and length. Errors are text for
//! people.

use crate::address::target_of;
use crate::credentials::Headers;
use interlock_host::Mutex;
use interlock_http::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use interlock_http::{Client, Request, Settings, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::time::{Instant, sleep_until};

/// Longest wait for one answer, connecting included.
const TIMEOUT: Duration = Duration::from_secs(5);
/// A status has about 2 KiB, a commit of 200 validators about 50 KiB, or 1 MiB with ML-DSA-65 keys.
const ANSWER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The pause after an answer of a rate limit.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// Each has 100 validators.
const PAGES_MAX: u64 = 20;
/// On known chains, blocks are seconds apart. If the newest block is older than this, the node stands still.
const BLOCK_AGE_MAX: time::Duration = time::Duration::minutes(1);

/// A chain and its newest height.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Head {
    pub chain_id: String,
    pub height: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeStatus {
    pub head: Head,
    pub catching_up: bool,
}

/// The newest block of a node that has caught up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewestBlock {
    pub head: Head,
    /// The oldest block that the node keeps.
    pub(crate) earliest_height: u64,
    pub(crate) time: OffsetDateTime,
}

impl NewestBlock {
    /// Why the chain may be further. `None`: the block is recent.
    pub fn outdated(&self) -> Option<String> {
        check_age(self.time).err()
    }

    pub fn unless_outdated(self) -> Result<Self, String> {
        let Some(outdated) = self.outdated() else { return Ok(self) };
        Err(format!(
            "{outdated}. A validator node stands still while its signer is stopped: use another node. If the whole chain stands \
             still, state its height instead"
        ))
    }

    pub fn of_chain(self, chain_id: &str) -> Result<Self, String> {
        if self.head.chain_id != chain_id {
            return Err(format!("it belongs to chain {:?}", self.head.chain_id));
        }
        Ok(self)
    }
}

/// A client for one node. Its text form omits the path of the address, which may be a secret of the RPC provider.
#[derive(Debug, derive_more::Display)]
#[display("{}", self.client)]
pub struct CometNode {
    pub(crate) client: Client,
    pub(crate) headers: Mutex<Headers>,
    /// The end of the last pause that its rate limit has asked for.
    paused_until: Mutex<Option<Instant>>,
}

impl CometNode {
    /// The node at `url`, such as `http://HOST:PORT` or `https://HOST`.
    pub fn at(url: &str) -> Result<Self, String> {
        let settings = Settings {
            authorities: None,
            certificate: None,
            timeout: TIMEOUT,
            answer_bytes_max: ANSWER_BYTES_MAX,
            reuse: true,
        };
        let client = Client::new(target_of(url)?, &settings).map_err(|error| error.to_string())?;
        Ok(Self { client, headers: Mutex::default(), paused_until: Mutex::default() })
    }

    /// Whether a pause for its rate limit has not ended, or ended less than `ago`.
    pub(crate) fn was_limited(&self, ago: Duration) -> bool {
        self.paused_until.lock().is_some_and(|until| Instant::now() < until + ago)
    }

    /// Waits for the end of a pause, and adds the credentials.
    pub(crate) async fn request(&self, request: Request) -> Request {
        let paused_until = || self.paused_until.lock().filter(|until| Instant::now() < *until);
        while let Some(until) = paused_until() {
            sleep_until(until).await;
        }
        self.headers
            .lock()
            .iter()
            .cloned()
            .fold(request, |request, (name, value)| request.header(name, value))
    }

    pub(crate) async fn newest_block(&self) -> Result<NewestBlock, String> {
        let body = self.get("/status").await?;
        let NodeStatus { head, catching_up } = status_of(&body)?;
        if catching_up {
            return Err("it is still catching up".to_owned());
        }
        Ok(NewestBlock { head, earliest_height: earliest_height(&body), time: block_time(&body)? })
    }

    pub async fn status(&self) -> Result<NodeStatus, String> {
        status_of(&self.get("/status").await?)
    }

    /// The voting power of one validator, and that of all. Without a height, it is the present one.
    pub async fn voting_power(&self, height: Option<u64>, address: [u8; 20]) -> Result<(u64, u64), String> {
        #[derive(Deserialize)]
        struct Page {
            validators: Vec<Validator>,
            total: String,
        }
        #[derive(Deserialize)]
        struct Validator {
            address: String,
            voting_power: String,
        }
        let number = |text: &str| text.parse::<u64>().map_err(|_| "its validators have an invalid number");
        let (address, mut own, mut all, mut count) = (hex::encode_upper(address), 0, 0_u64, 0);
        let height = height.map(|height| format!("height={height}&")).unwrap_or_default();
        for page in 1..=PAGES_MAX {
            let page: Page = self.result(&format!("/validators?{height}page={page}&per_page=100")).await?;
            for validator in &page.validators {
                let power = number(&validator.voting_power)?;
                (all, count) = (all.saturating_add(power), count + 1);
                own = if validator.address.eq_ignore_ascii_case(&address) { power } else { own };
            }
            if count >= number(&page.total)? {
                return Ok((own, all));
            }
            if page.validators.is_empty() {
                return Err(format!("it returned {count} of {} validators", page.total));
            }
        }
        Err(format!("it has more than {PAGES_MAX} pages of validators"))
    }

    /// The response of the application. Without a height, it is about the present state.
    pub(crate) async fn abci_query(
        &self,
        path: &str,
        data: &[u8],
        height: Option<u64>,
    ) -> Result<Value, String> {
        let data = hex::encode(data);
        let mut query = format!("/abci_query?path=%22{path}%22");
        if !data.is_empty() {
            query += &format!("&data=0x{data}");
        }
        query.extend(height.map(|height| format!("&height={height}")));
        if let Some(response) = self.get(&query).await?.pointer("/result/response") {
            return Ok(response.clone());
        }

        // Sei refuses `0x` in a GET, with status 200. The POST comes second, because some proxies allow none.
        let params = json!({"path": path, "data": data, "height": height.unwrap_or(0).to_string()});
        let call = json!({"jsonrpc": "2.0", "id": 0, "method": "abci_query", "params": params});
        let request = Request::post("", call.to_string())
            .header(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        field(&parse(self.body(request).await?.as_ref())?, "/result/response").cloned()
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value, String> {
        parse(self.body(Request::get(path)).await?.as_ref()).map(with_result)
    }

    /// Parses only the fields that `T` has.
    pub(crate) async fn result<T: DeserializeOwned>(&self, path: &str) -> Result<T, String> {
        #[derive(Deserialize)]
        struct Frame<T> {
            result: Option<T>,
        }
        let body = self.body(Request::get(path)).await?;
        let frame: Frame<T> = parse(body.as_ref())?;
        frame.result.map_or_else(|| parse(body.as_ref()), Ok)
    }

    async fn body(&self, request: Request) -> Result<impl AsRef<[u8]>, String> {
        let request =
            self.request(request).await.header(ACCEPT, HeaderValue::from_static("application/json"));
        let answer = self.client.send(request).await.map_err(|error| error.to_string())?;
        match answer.status {
            StatusCode::OK => {}
            StatusCode::TOO_MANY_REQUESTS => {
                let pause = answer.retry_after.unwrap_or_default().clamp(PAUSE_MIN, PAUSE_MAX);
                *self.paused_until.lock() = Some(Instant::now() + pause);
                return Err("HTTP status 429: its rate limit is reached".to_owned());
            }
            StatusCode::NOT_FOUND => {
                return Err("HTTP status 404: give the RPC address without a path".to_owned());
            }
            other if let Some(server) = answer.moved_to.as_ref().filter(|_| other.is_redirection()) => {
                return Err(format!(
                    "HTTP status {}: it has moved to {server}; use that address",
                    other.as_u16()
                ));
            }
            other => return Err(format!("HTTP status {}", other.as_u16())),
        }
        answer.body.map_err(|error| error.to_string())
    }
}

pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body)
        .map_err(|error| format!("its answer is not JSON of the expected form: {error}"))
}

/// One field of an answer.
fn field<'a>(body: &'a Value, pointer: &str) -> Result<&'a Value, String> {
    body.pointer(pointer).ok_or_else(|| format!("its answer has no {pointer}"))
}

/// A height, which CometBFT writes as text.
fn height_at(body: &Value, pointer: &str) -> Result<u64, String> {
    let height = field(body, pointer)?.as_str().ok_or("its height is not a string")?;
    height.parse().map_err(|_| format!("its height {height:?} is not a number"))
}

/// A Sei node leaves out the frame around the result.
fn with_result(body: Value) -> Value {
    let has_frame = ["result", "error", "jsonrpc"].iter().any(|field| body.get(field).is_some());
    if has_frame { body } else { json!({ "result": body }) }
}

pub(crate) fn earliest_height(status: &Value) -> u64 {
    height_at(status, "/result/sync_info/earliest_block_height").unwrap_or(1)
}

pub(crate) fn block_time(status: &Value) -> Result<OffsetDateTime, String> {
    let text = field(status, "/result/sync_info/latest_block_time")?.as_str().unwrap_or_default();
    OffsetDateTime::parse(text, &Rfc3339).map_err(|_| "its latest_block_time is not a time".to_owned())
}

pub(crate) fn check_age(block_time: OffsetDateTime) -> Result<(), String> {
    let age = OffsetDateTime::now_utc() - block_time;
    if age > BLOCK_AGE_MAX {
        return Err(format!("its newest block is {} s old", age.whole_seconds()));
    }
    Ok(())
}

pub(crate) fn status_of(body: &Value) -> Result<NodeStatus, String> {
    let chain_id = field(body, "/result/node_info/network")?.as_str().ok_or("its network is not a string")?;
    let catching_up = field(body, "/result/sync_info/catching_up")?.as_bool();
    let catching_up = catching_up.ok_or("its answer has no catching_up")?;
    let height = height_at(body, "/result/sync_info/latest_block_height")?;
    Ok(NodeStatus { head: Head { chain_id: chain_id.to_owned(), height }, catching_up })
}

#[cfg(test)]
#[path = "rpc_tests.rs"]
mod tests;
