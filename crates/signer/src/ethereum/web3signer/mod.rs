//! The API of Web3Signer for Ethereum validator clients, from a request to its answer.
//!
//! [`route()`] finds what a request wants. [`interlock_messages::ethereum::SignRequest`] reads the message to sign.
//! [`Answer`] renders the result. Its status codes, content types and bodies are those of Web3Signer 26.10, because
//! clients use them to decide whether to retry. [`crate::http_server`] handles connections.

mod answer;
mod key_manager;
mod route;

pub(crate) use answer::{Answer, Check, CheckData, LoadedCount, ReloadStatus};
pub(crate) use key_manager::{DeleteRequest, DeleteResult, ImportRequest, ImportResult, ListedKey};
pub(crate) use route::{Route, route};

use crate::key::ToSign;
use interlock_core::cometbft::Timestamp;
use interlock_messages::ethereum::SlashableMessage;

impl ToSign for SlashableMessage {
    fn sign_bytes(&self, _: Timestamp) -> Vec<u8> {
        self.signing_root().as_bytes().to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_messages::ethereum::{Network, SignRequest};
    use serde_json::Value;

    /// The guard cluster approves a payload. The key signs these bytes only if they match it.
    #[test]
    fn what_is_signed_is_the_payload_of_the_intent() {
        let vectors = include_str!("../../../../messages/tests/ethereum/vectors/requests.json");
        let vectors: Vec<Value> = serde_json::from_str(vectors).unwrap();
        let mainnet = Network::named("mainnet").unwrap();
        let mut slashable = 0;
        for vector in vectors {
            let request = SignRequest::parse(vector["request"].to_string().as_bytes(), &mainnet);
            if let Ok(SignRequest::Slashable(message)) = request {
                let bytes = message.sign_bytes(Timestamp { seconds: 1, nanos: 1 });
                assert_eq!(bytes, message.intent().payload().0, "{}", vector["name"]);
                slashable += 1;
            }
        }
        assert!(slashable > 20, "{slashable}");
    }
}
