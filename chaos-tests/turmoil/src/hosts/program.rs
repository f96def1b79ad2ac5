//! A program with a generic key, beside each signer. It asks for permits only while its signer has the lease.

use crate::hosts::{Votes, now};
use interlock_http::{Client, Request, Settings, StatusCode};
use serde_json::json;
use std::time::Duration;

pub(crate) const KEY: &str = "own";
pub(crate) const PUBLIC_KEY: [u8; 2] = [3, 3];
const ADDRESS: &str = "127.0.0.1:7406";

/// Its sections of `signer.toml`.
pub(crate) fn config_text() -> String {
    let public_key = hex::encode(PUBLIC_KEY);
    format!(
        "[generic]\nlisten = '{ADDRESS}'\n[[key]]\nname = '{KEY}'\nprotocol = 'generic'\nchain_id = '{KEY}'\n\
         public_key = '{public_key}'\n"
    )
}

/// Signs two messages in each second.
pub(crate) async fn run(votes: Votes) -> turmoil::Result {
    let timeout = Duration::from_secs(3);
    let settings =
        Settings { authorities: None, certificate: None, timeout, answer_bytes_max: 4_096, reuse: true };
    let http = Client::new(format!("http://{ADDRESS}").parse()?, &settings)?;
    let call = async |what: &str, body: serde_json::Value| {
        let answer = http.send(Request::post(format!("/v1/keys/{KEY}/{what}"), body.to_string())).await;
        answer.is_ok_and(|answer| answer.status == StatusCode::OK)
    };
    loop {
        let is_holder = call("lease", json!({ "program": KEY })).await;
        let height = now().as_secs();
        for height in height.saturating_sub(timeout.as_secs())..=height {
            votes.began(height, Duration::from_secs(height));
        }
        if !is_holder {
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        }

        let message = |step: u64| json!({ "program": KEY, "position": [height, 0, step], "bytes": "aa" });
        call("permit", message(1)).await;
        if call("permit", message(2)).await {
            votes.signed(height);
        }
        tokio::time::sleep(Duration::from_secs(height + 1).saturating_sub(now())).await;
    }
}
