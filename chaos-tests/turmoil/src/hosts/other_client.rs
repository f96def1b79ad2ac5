//! Another client of a validator key, which knows nothing of the guard cluster. An operator moves the key there, with
//! its signing history, and back again. The checker judges the signatures of both.

use super::operator::{LOOK_AGAIN, PAUSE};
use crate::keys::Validator;
use blst::min_pk::SecretKey;
use interlock_checker::signbytes::{Message, ethereum, write};
use interlock_checker::{Bytes, Event, History, Signed};
use interlock_client::{KeySelector, KeyState, OperatorClient};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim, EthereumRecord};
use interlock_core::{Claim, KeyId};
use interlock_proto::{claim_to_wire, ethereum_record_from_wire, v1};
use interlock_testkit::ethereum::SLOTS_PER_EPOCH;
use std::cell::RefCell;
use std::time::{SystemTime, UNIX_EPOCH};

/// Epochs in which it votes before the key goes back.
const EPOCHS: u64 = 4;
const SUITE: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";
const REASON: &str = "moves to another client and back";

pub(crate) struct OtherClient {
    /// The key that it gets.
    pub(crate) key: String,
    secret: SecretKey,
    signed: RefCell<Vec<Vote>>,
}

struct Vote {
    at_ns: u64,
    sign_bytes: Vec<u8>,
    signature: Vec<u8>,
}

impl OtherClient {
    pub(crate) fn of(validator: &Validator) -> Self {
        let Validator { name, secret, .. } = validator;
        Self { key: name.clone(), secret: secret.clone(), signed: RefCell::default() }
    }

    /// Takes the key away from the guard cluster, signs with it, and gives it back. Tries each step until it is done.
    pub(crate) async fn borrow(&self, client: &OperatorClient) -> Result<String, String> {
        let frozen = change_until(client, &self.key, |key| KeyState::from(key).stays_stopped(), freeze).await;
        let history = ethereum_record_from_wire(&frozen).map_err(|error| error.to_string())?;
        let signed = self.sign_after(&history);
        let is_known =
            |key: &v1::Key| ethereum_record_from_wire(key).is_ok_and(|record| record.covers(&signed));
        change_until(client, &self.key, is_known, |client, key| import(client, key, signed)).await;
        change_until(client, &self.key, |key| KeyState::from(key) == KeyState::Active, unfreeze).await;
        Ok(format!("it signed {signed:?} elsewhere"))
    }

    /// Votes in the next epochs. Returns its signing history.
    fn sign_after(&self, history: &EthereumRecord) -> EthereumClaim {
        let last = history.attestation.map_or(0, |newest| newest.target_epoch);
        for target in last + 1..=last + EPOCHS {
            self.vote(target - 1, target);
        }
        let target_epoch = last + EPOCHS;
        let slot = history.block.map(|block| block.slot.max(target_epoch * SLOTS_PER_EPOCH));
        EthereumClaim { slot, epochs: Some(ClaimedEpochs { source_epoch: target_epoch - 1, target_epoch }) }
    }

    /// The message has another domain than those of the clients here. So a second vote in an epoch is a double sign.
    fn vote(&self, source_epoch: u64, target_epoch: u64) {
        let sign_bytes = write::attestation(source_epoch, target_epoch, 0);
        let Ok(Message::Guarded { payload, .. }) = ethereum::read(&sign_bytes) else {
            unreachable!("it is an attestation")
        };
        let signature = self.secret.sign(&payload.0, SUITE, &[]).to_bytes().to_vec();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let at_ns = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
        self.signed.borrow_mut().push(Vote { at_ns, sign_bytes, signature });
    }

    /// Adds its signatures. `key`: the name of the key in the history.
    pub(crate) fn tell(&self, history: &mut History, key: &str) -> usize {
        let signed = self.signed.borrow();
        for Vote { at_ns, sign_bytes, signature } in &*signed {
            let event = Event::SignedElsewhere(Signed {
                key: key.to_owned(),
                holder: "another client".to_owned(),
                sign_bytes: Bytes(sign_bytes.clone()),
                signature: Bytes(signature.clone()),
            });
            history.push(*at_ns, "another client", event);
        }
        signed.len()
    }
}

/// Repeats a change until a read shows its effect. Returns the key as it was read then.
async fn change_until<C: Future<Output = Result<(), String>>>(
    client: &OperatorClient,
    name: &str,
    is_done: impl Fn(&v1::Key) -> bool,
    change: impl Fn(OperatorClient, v1::Key) -> C,
) -> v1::Key {
    loop {
        let shown = client.show_key(&KeySelector::Name(name.to_owned())).await;
        if let Some(key) = shown.ok().and_then(|shown| shown.key) {
            if is_done(&key) {
                return key;
            }
            if let Err(error) = change(client.clone(), key).await {
                tracing::info!("key {name}: {error}");
                tokio::time::sleep(LOOK_AGAIN).await;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn id(key: &v1::Key) -> Result<KeyId, String> {
    interlock_proto::key_id(&key.key_id).map_err(|error| error.to_string())
}

async fn freeze(client: OperatorClient, key: v1::Key) -> Result<(), String> {
    client.freeze(id(&key)?, key.version, REASON).await.map(drop).map_err(|error| error.to_string())
}

async fn unfreeze(client: OperatorClient, key: v1::Key) -> Result<(), String> {
    client.unfreeze(id(&key)?, key.version, REASON).await.map(drop).map_err(|error| error.to_string())
}

async fn import(client: OperatorClient, key: v1::Key, signed: EthereumClaim) -> Result<(), String> {
    let request = v1::ImportClaimRequest {
        key_id: key.key_id,
        expected_version: key.version,
        claim: Some(claim_to_wire(&Claim::Ethereum(signed))),
        jump_confirmed: true,
        reason: REASON.to_owned(),
    };
    client.import_claim(request).await.map(drop).map_err(|error| error.to_string())
}
