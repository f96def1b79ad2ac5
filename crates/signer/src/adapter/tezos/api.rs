//! The requests of bakers: parse, sign, render.

use super::answer;
use crate::adapter::served::Served;
use crate::config::TezosConfig;
use crate::health::Presence;
use crate::http_server::{Handler, HttpRequest, Rejected, Reply};
use crate::sign::{LeasedSigner, Refused};
use axum::http::{Method, StatusCode};
use interlock_gate::SchemeKey;
use interlock_messages::BftMessage;
use interlock_messages::tezos::{
    Address, MESSAGE_MAX_BYTES, MessageToSign, PublicKey, parse_chain_id, parse_signature,
};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A baker that asks for nothing for this long is gone. A small baker may have no rights for several minutes.
const SILENCE_MAX: Duration = Duration::from_secs(600);
/// A signature for authentication is over these bytes, the address, and then the message.
const AUTHENTICATION_PREFIX: [u8; 2] = [4, 1];

pub(crate) struct BakerApi {
    keys: Served<BakersKey>,
    config: TezosConfig,
    /// Keys that must authenticate requests to sign. Empty: every client may sign.
    authorized: Vec<PublicKey>,
}

struct BakersKey {
    signer: Arc<LeasedSigner>,
    public_key: PublicKey,
    address: Address,
    chain: [u8; 4],
    presence: Presence,
}

impl BakerApi {
    pub(crate) fn new(config: TezosConfig, authorized: Vec<PublicKey>) -> Self {
        Self { keys: Served::new(), config, authorized }
    }

    /// Serves a Tezos key until `stop` is true.
    pub(crate) fn add(
        &self,
        signer: &Arc<LeasedSigner>,
        stop: watch::Receiver<bool>,
        tasks: &mut JoinSet<()>,
    ) {
        let SchemeKey::Tezos(public_key) = *signer.key.public_key() else { return };
        let Some(chain) = parse_chain_id(signer.chain_id.as_str()) else { return };
        let presence = Presence::new(signer.health.clone(), SILENCE_MAX);
        tasks.spawn(presence.follow());

        let address = public_key.address();
        let key = BakersKey { signer: Arc::clone(signer), public_key, address, chain, presence };
        tasks.spawn(self.keys.add(&signer.name, key, stop));
    }

    /// The keys with this address: one for each chain.
    fn keys(&self, address: &str) -> impl Iterator<Item = Arc<BakersKey>> {
        let address = address.parse().ok();
        self.keys.matching(|key| Some(key.address) == address).into_iter()
    }

    fn authorized_keys(&self) -> Reply {
        if self.authorized.is_empty() {
            return answer::nothing();
        }
        let addresses: Vec<String> = self.authorized.iter().map(|key| key.address().to_string()).collect();
        answer::found("authorized_keys", json!(addresses))
    }

    fn known_keys(&self) -> Reply {
        if !self.config.allow_list_known_keys {
            let text = "listing keys is not allowed: set allow_list_known_keys in [tezos]";
            return answer::error(StatusCode::FORBIDDEN, text);
        }
        let addresses: BTreeSet<String> =
            self.keys.matching(|_| true).iter().map(|key| key.address.to_string()).collect();
        answer::found("known_keys", json!(addresses))
    }

    fn possession(&self, address: &str, query: Option<&str>) -> Reply {
        let refused = |text| answer::error(StatusCode::FORBIDDEN, text);
        let Some(key) = self.keys(address).next() else { return answer::unknown_key() };
        if !self.config.allow_to_prove_possession {
            return refused("proofs of possession are not allowed: set allow_to_prove_possession in [tezos]");
        }
        if query.is_some_and(|query| query.split('&').any(|field| field.starts_with("bls_pk="))) {
            return refused("this signer proves only the possession of the key itself");
        }
        match key.signer.key.prove_possession() {
            Some(proof) => {
                answer::found("bls_prove_possession", json!(key.public_key.signature_text(&proof)))
            }
            None => refused("only tz4 keys need a proof of possession"),
        }
    }

    async fn sign(&self, address: &str, asked: &HttpRequest) -> Reply {
        let bytes =
            serde_json::from_slice::<String>(&asked.body).ok().and_then(|text| hex::decode(text).ok());
        // A message names its chain after the first byte. For any other chain, the parser gives the error.
        let chain = bytes.as_deref().and_then(|bytes| bytes.get(1..5));
        let key = self.keys(address).max_by_key(|key| Some(&key.chain[..]) == chain);
        let Some(key) = key else { return answer::unknown_key() };
        let Some(bytes) = bytes else {
            key.signer.metrics.all.malformed();
            return answer::error(StatusCode::BAD_REQUEST, "the body is not a JSON string of hex digits");
        };
        let query = asked.query.as_deref();
        if let Err(problem) = authenticate(&self.authorized, &key.address, query, &bytes) {
            tracing::warn!(key = %key.signer.name, "sign request refused: {problem}");
            return answer::error(StatusCode::FORBIDDEN, problem);
        }
        key.presence.note();
        let message = match MessageToSign::parse(&bytes, key.chain) {
            Ok(message) => Arc::new(BftMessage::Tezos(message)),
            Err(problem) => {
                key.signer.metrics.all.malformed();
                tracing::warn!(key = %key.signer.name, "sign request refused: {problem}");
                return answer::malformed(&problem);
            }
        };
        let (signed, report) = key.signer.sign(message).await;
        // The report wakes the sessions, which would delay the answer.
        let signer = Arc::clone(&key.signer);
        tokio::spawn(async move { signer.report_signed(report) });
        let refused = match signed {
            Ok(made) => {
                return answer::found("signature", json!(key.public_key.signature_text(&made.signature)));
            }
            Err(refused) => refused,
        };
        // A standby refuses what its holder has signed.
        if matches!(refused, Refused::NoLease { may_change: false, .. }) {
            tracing::debug!(key = %key.signer.name, "sign request refused: {refused}");
        } else {
            tracing::warn!(key = %key.signer.name, "sign request refused: {refused}");
        }
        answer::refused(&refused)
    }
}

/// Checks the signature that authenticates a request.
fn authenticate(
    authorized: &[PublicKey],
    address: &Address,
    query: Option<&str>,
    message: &[u8],
) -> Result<(), &'static str> {
    if authorized.is_empty() {
        return Ok(());
    }
    let mut fields = query.unwrap_or_default().split('&').filter_map(|field| field.split_once('='));
    let given = fields.find(|(name, _)| *name == "authentication").map(|(_, value)| value);
    let given = given.ok_or("the request is not authenticated, but this signer requires it")?;
    let signature = parse_signature(given).ok_or("authentication is not a signature")?;
    let signed = [&AUTHENTICATION_PREFIX[..], &address.to_bytes(), message].concat();
    let is_by = |key: &PublicKey| SchemeKey::Tezos(*key).verify(&signed, &signature);
    if authorized.iter().any(is_by) { Ok(()) } else { Err("no authorized key made the authentication") }
}

impl Handler for BakerApi {
    /// Hex digits, and the quotes.
    const BODY_BYTES_MAX: usize = 2 * MESSAGE_MAX_BYTES + 16;

    async fn answer(&self, asked: HttpRequest) -> Reply {
        let parts: Vec<&str> = asked.path.split('/').skip(1).collect();
        match (&asked.method, &parts[..]) {
            (&Method::GET, ["authorized_keys"]) => self.authorized_keys(),
            (&Method::GET, ["known_keys"]) => self.known_keys(),
            (&Method::GET, ["keys", address]) => {
                self.keys(address).for_each(|key| key.presence.note());
                let found =
                    |key: Arc<BakersKey>| answer::found("public_key", json!(key.public_key.to_string()));
                self.keys(address).next().map_or_else(answer::unknown_key, found)
            }
            (&Method::POST, ["keys", address]) => self.sign(address, &asked).await,
            (&Method::GET, ["bls_prove_possession", address]) => {
                self.possession(address, asked.query.as_deref())
            }
            _ => answer::error(StatusCode::NOT_FOUND, "octez-signer has no such path and method"),
        }
    }

    fn reject(&self, why: Rejected) -> Reply {
        match why {
            Rejected::Host | Rejected::Origin => {
                answer::error(StatusCode::FORBIDDEN, "web pages may not use this signer")
            }
            Rejected::Body { status, cause } => answer::error(status, &cause),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ed25519_dalek::{Signer as _, SigningKey};
    use interlock_messages::tezos::{Curve, digest};

    #[test]
    fn only_an_authorized_key_authenticates_this_message_for_this_key() {
        let key = |seed| SigningKey::from_bytes(&[seed; 32]);
        let public = |seed| PublicKey::new(Curve::Ed25519, key(seed).verifying_key().as_bytes()).unwrap();
        let address = |seed| public(seed).address();
        let query = |by: u8, address: Address, message: &[u8]| {
            let signed = digest(&[&[4, 1], &address.to_bytes()[..], message].concat());
            let signature = key(by).sign(&signed).to_vec();
            format!("version=2&authentication={}", public(by).signature_text(&signature))
        };
        let authorized = [public(1), public(2)];
        let check = |query: &str| authenticate(&authorized, &address(9), Some(query), b"block");
        assert_eq!(check(&query(2, address(9), b"block")), Ok(()));
        for wrong in
            [query(3, address(9), b"block"), query(2, address(8), b"block"), query(2, address(9), b"vote")]
        {
            assert!(check(&wrong).is_err_and(|problem| problem.contains("no authorized key")));
        }
        assert!(check("authentication=edsig").is_err_and(|problem| problem.contains("not a signature")));
        assert!(check("version=2").is_err_and(|problem| problem.contains("requires it")));
        assert_eq!(authenticate(&[], &address(9), None, b"block"), Ok(()));
    }
}
