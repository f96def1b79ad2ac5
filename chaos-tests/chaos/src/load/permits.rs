//! A user's program that signs one message for each height, with permits of the local API.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use interlock_testkit::http;
use serde_json::json;

use super::chain::Chain;
use super::validator::Life;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The height of each permit. The programs ask for different bytes, so a height that repeats is a double sign.
pub(crate) type Permits = Arc<Mutex<Vec<i64>>>;

#[derive(Debug)]
pub(crate) struct PermitAsker {
    pub(crate) name: &'static str,
    pub(crate) key: &'static str,
    pub(crate) api: SocketAddr,
    pub(crate) chain: Chain,
    pub(crate) permits: Permits,
}

impl Life for PermitAsker {
    fn name(&self) -> String {
        format!("permits-{}", self.name)
    }

    async fn live(&self) {
        let call = format!("POST /v1/keys/{}/permit", self.key);
        let host = format!("Host: {}\r\n", self.api);
        let mut last = self.chain.step(self.chain.now()).height;
        loop {
            tokio::time::sleep_until(self.chain.end_of(self.chain.now()).into()).await;
            let height = self.chain.step(self.chain.now()).height;
            if height <= last {
                continue;
            }
            last = height;

            let body = json!({"program": self.name, "position": [height], "bytes": hex::encode(self.name)})
                .to_string();
            let answer =
                tokio::time::timeout(ANSWER_TIMEOUT, http::try_send(self.api, &call, &host, &body)).await;
            if matches!(answer, Ok(Ok(page)) if page.is_ok()) {
                self.permits.lock().unwrap_or_else(PoisonError::into_inner).push(height);
            }
        }
    }
}
