//! Reports whether this signer serves its validator client. No signature depends on it.

mod pace;

use crate::health::Reporter;
use interlock_core::Position;
use interlock_health::{Unreadable, one_line};
use interlock_host::Mutex;
use interlock_messages::ethereum::{Network, RequestError, SignRequest};
use pace::Pace;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TICK: Duration = Duration::from_secs(1);
/// Each other type of request is repeated within this many epochs.
const REPEAT_EPOCHS: u32 = 2;
const REPEAT_MIN: Duration = Duration::from_secs(30);

/// The most valuable one first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Block,
    /// Since Gloas, a block has no transactions and earns no fees unless its envelope is signed too.
    Payload,
    Attestation,
    Other,
}

impl Work {
    fn of_type(name: &str) -> Self {
        match name.to_ascii_uppercase() {
            name if name.contains("ENVELOPE") => Self::Payload,
            name if name.starts_with("BLOCK") => Self::Block,
            name if name.starts_with("ATTESTATION") => Self::Attestation,
            _ => Self::Other,
        }
    }
}

/// The parts of a request that this module needs.
#[derive(Deserialize)]
struct Outline {
    #[serde(rename = "type")]
    type_name: String,
    #[serde(alias = "aggregation_slot")]
    attestation: Option<InSlot>,
}

#[derive(Deserialize)]
struct InSlot {
    #[serde(default)]
    slot: Value,
}

#[derive(Debug)]
pub(super) struct ClientWatch {
    pace: Mutex<Pace>,
    /// The first example of each, and when the last one came.
    unreadable: Mutex<BTreeMap<Work, (String, Instant)>>,
    repeat_time: Duration,
}

impl ClientWatch {
    pub(super) fn new(network: &Network) -> Self {
        let slot_time = Duration::from_millis(network.epoch_ms() / network.slots_per_epoch());
        Self {
            pace: Mutex::new(Pace::new(slot_time, network.slots_per_epoch())),
            unreadable: Mutex::default(),
            repeat_time: REPEAT_MIN.max(Duration::from_millis(network.epoch_ms()) * REPEAT_EPOCHS),
        }
    }

    /// Takes each request for a loaded key, whatever its answer will be.
    pub(super) fn add(&self, body: &[u8], parsed: &Result<SignRequest, RequestError>) {
        let slot = || {
            let slot = serde_json::from_slice::<Outline>(body).ok()?.attestation?.slot;
            slot.as_u64().or_else(|| slot.as_str()?.parse().ok())
        };
        match parsed {
            Ok(SignRequest::Slashable(message)) => {
                if matches!(message.intent().position(), Position::EthereumBlock { .. }) {
                    self.unreadable.lock().remove(&Work::Block);
                } else if let Some(slot) = slot() {
                    self.pace.lock().add_attestation(slot, Instant::now());
                }
            }
            Ok(SignRequest::Unslashable(message)) if Work::of_type(message.type_name()) == Work::Payload => {
                self.unreadable.lock().remove(&Work::Payload);
            }
            Ok(SignRequest::Unslashable(message)) => {
                if let Some(slot) = (message.type_name() == "AGGREGATION_SLOT").then(slot).flatten() {
                    self.pace.lock().add_selection_proof(slot);
                }
            }
            Err(error) => self.add_unreadable(body, error),
        }
    }

    /// A body without a type does not come from a validator client.
    fn add_unreadable(&self, body: &[u8], error: &RequestError) {
        let Ok(Outline { type_name, .. }) = serde_json::from_slice(body) else { return };
        let now = Instant::now();
        let first = || (one_line(&format!("{type_name:.40}: {error}")), now);
        self.unreadable.lock().entry(Work::of_type(&type_name)).or_insert_with(first).1 = now;
    }

    /// The next block can be weeks away. So only a block that can be read shows the end of that problem, and the same
    /// holds for its payload.
    fn unreadable(&self, now: Instant) -> Option<Unreadable> {
        let mut unreadable = self.unreadable.lock();
        unreadable.retain(|work, (_, at)| {
            matches!(work, Work::Block | Work::Payload) || now.duration_since(*at) < self.repeat_time
        });
        let (work, (example, _)) = unreadable.first_key_value()?;
        Some(Unreadable { example: example.clone(), costs_duties: *work != Work::Other })
    }

    pub(super) async fn report(self: Arc<Self>, reporter: Reporter) {
        loop {
            let now = Instant::now();
            let client_asks = self.pace.lock().client_asks(now);
            let unreadable = self.unreadable(now);
            reporter.change(|report| {
                let differs = report.client_asks != client_asks || report.unreadable != unreadable;
                (report.client_asks, report.unreadable) = (client_asks, unreadable);
                differs
            });
            sleep(TICK).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const VECTORS: &str = include_str!("../../../../messages/tests/ethereum/vectors/requests.json");
    const DAY: Duration = Duration::from_secs(86_400);

    /// Bug: an unreadable envelope was a warning, and ended after two epochs.
    #[test]
    fn an_unreadable_part_of_a_proposal_is_critical_until_the_same_part_is_readable() {
        let network = Network::named("mainnet").unwrap();
        let vectors: Vec<Value> = serde_json::from_str(VECTORS).unwrap();
        let types = ["BLOCK_V2", "EXECUTION_PAYLOAD_ENVELOPE", "ATTESTATION", "RANDAO_REVEAL"];
        let readable = types.map(|name| {
            &vectors.iter().find(|it| it["name"] == format!("{name} mainnet gloas")).unwrap()["request"]
        });

        for (broken, name) in types.iter().enumerate() {
            for (next, request) in readable.iter().enumerate() {
                let watch = ClientWatch::new(&network);
                let ask = |request: &Value| {
                    let body = request.to_string().into_bytes();
                    let parsed = SignRequest::parse(&body, &network);
                    watch.add(&body, &parsed);
                    parsed.is_ok()
                };
                let is_critical = |later| watch.unreadable(Instant::now() + later).map(|it| it.costs_duties);

                assert!(!ask(&json!({ "type": name })));
                assert_eq!(is_critical(Duration::ZERO), Some(broken < 3), "{name}");
                assert!(ask(request));
                let lasts = broken < 2 && next != broken;
                assert_eq!(is_critical(DAY), lasts.then_some(true), "{name}, then {}", types[next]);
            }
        }
    }
}
