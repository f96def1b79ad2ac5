//! One request of a CometBFT node: parse, sign, render.

use super::CometAdapter;
use crate::config::Undecided;
use crate::sign::{LeasedSigner, Refused, SignedReport};
use interlock_core::{NodeName, Rule};
use interlock_gate::SchemeKey;
use interlock_messages::cometbft::{
    RequestError, RequestKind, VoteToSign, error_reply, parse_sign_bytes, parse_sign_proposal,
    parse_sign_vote,
};
use interlock_messages::{BftMessage, Unslashable};
use interlock_privval::{
    Message, PingResponse, PubKeyResponse, PublicKey, PublicKeyKind, SignBytesRequest, SignBytesResponse,
};
use interlock_proto::HolderSignature;
use interlock_witness::Start;
use std::sync::Arc;

/// The answer to a node, and what to report to the guard cluster afterwards.
#[derive(Debug)]
pub(super) struct Outcome {
    /// An error means that the request is still undecided. Try it again while its node waits.
    pub(super) reply: Result<Message, Refused>,
    pub(super) report: Option<SignedReport>,
}

impl From<Message> for Outcome {
    fn from(reply: Message) -> Self {
        Self { reply: Ok(reply), report: None }
    }
}

#[derive(Clone, Copy)]
enum KeyIs {
    Active,
    Stopped,
}

/// The reply with this signature.
pub(crate) fn signed_reply(message: &BftMessage, made: &HolderSignature) -> Result<Message, Refused> {
    let HolderSignature { signature, timestamp, extension_signature, .. } = made;
    let reply = match message {
        BftMessage::Vote(vote) => {
            let extension = Some(extension_signature.as_slice()).filter(|bytes| !bytes.is_empty());
            vote.reply(signature, extension, *timestamp).map(Message::SignedVoteResponse)
        }
        BftMessage::Proposal(proposal) => proposal.reply(signature).map(Message::SignedProposalResponse),
        BftMessage::Tezos(_) | BftMessage::Generic(_) => {
            return Err(Refused::Internal("a message of another protocol".to_owned()));
        }
    };
    reply.map_err(|error| Refused::Internal(error.to_string()))
}

/// Returns the answer to a node. `None`: the message was not a request.
pub(super) async fn answer(adapter: &CometAdapter, request: Message) -> Option<Outcome> {
    let CometAdapter { signer, node, .. } = adapter;
    Some(match request {
        Message::PingRequest(_) => Message::PingResponse(PingResponse {}).into(),
        Message::PubKeyRequest(request) => public_key(adapter, &request.chain_id).into(),
        Message::SignVoteRequest(request) => {
            let mut parsed = parse_sign_vote(&signer.chain_id, request, node);
            // Only Polygon has such keys.
            if let SchemeKey::Secp256k1Ethereum(_) = signer.key.public_key() {
                parsed = parsed.and_then(VoteToSign::with_bare_extension);
            }
            sign(adapter, RequestKind::Vote, parsed.map(BftMessage::Vote)).await
        }
        Message::SignProposalRequest(request) => {
            let parsed = parse_sign_proposal(&signer.chain_id, request, node).map(BftMessage::Proposal);
            sign(adapter, RequestKind::Proposal, parsed).await
        }
        // This always gets an answer. If the signer closed the connection instead, the node would ask 50 times while
        // its consensus waits.
        Message::SignBytesRequest(request) => raw_bytes(signer, &request, node).await.into(),
        _ => return None,
    })
}

async fn sign(
    adapter: &CometAdapter,
    kind: RequestKind,
    parsed: Result<BftMessage, RequestError>,
) -> Outcome {
    let CometAdapter { signer, witness, node, .. } = adapter;
    let message = match parsed {
        Ok(message) => Arc::new(message),
        Err(error) => return malformed(signer, kind, &error, node).into(),
    };
    let asked = message.position();
    if let Some(witness) = witness {
        // The failure detector does not learn of these requests, because a standby would wait just as long.
        let stopped = || format!("{}: the key is frozen, quarantined or retired", Rule::KeyActive);
        match witness.start(asked.height).await {
            Start::Now => {}
            Start::Stopped if keeps_request(adapter, KeyIs::Stopped) => return still_open(stopped()),
            Start::Stopped => {
                tracing::warn!(key = %signer.name, %node, %asked, "sign request refused: {}", stopped());
                return error_reply(kind, &stopped()).into();
            }
            Start::AfterCopy(text) => return still_open(text),
            Start::Undecided(text) if keeps_request(adapter, KeyIs::Active) => return still_open(text),
            Start::Later(text) | Start::Undecided(text) => {
                tracing::info!(key = %signer.name, %node, %asked, "sign request refused: {text}");
                return error_reply(kind, &text).into();
            }
        }
    }
    let (signed, report) = signer.sign(Arc::clone(&message)).await;
    if let (Some(witness), Ok(made)) = (witness, &signed) {
        witness.signed(&message, made.timestamp);
    }
    let reply = signed.and_then(|made| signed_reply(&message, &made));
    let reply = match reply {
        Err(refused) if signer.is_stopped(&refused) && keeps_request(adapter, KeyIs::Stopped) => Err(refused),
        Err(refused) if refused.is_undecided() && keeps_request(adapter, KeyIs::Active) => Err(refused),
        Err(refused) => {
            match refused {
                // A standby refuses every request, because its holder has signed. That is normal, so it is logged at
                // debug level.
                Refused::NoLease { may_change: false, .. } => {
                    tracing::debug!(key = %signer.name, %node, %asked, "sign request refused: {refused}");
                }
                _ => tracing::warn!(key = %signer.name, %node, %asked, "sign request refused: {refused}"),
            }
            Ok(error_reply(kind, &refused.to_string()))
        }
        Ok(reply) => Ok(reply),
    };
    Outcome { reply, report: Some(report) }
}

/// Whether a request stays open that may be approved later. A CometBFT node never repeats a refused one.
fn keeps_request(adapter: &CometAdapter, key: KeyIs) -> bool {
    match (adapter.signer.undecided, &adapter.witness) {
        (Undecided::AskAgain, _) => true,
        (Undecided::Refuse, _) | (Undecided::Automatic, None) => false,
        (Undecided::Automatic, Some(witness)) => match key {
            KeyIs::Active => witness.is_essential(),
            // The key may sign elsewhere, and a validator node that waits for its signer would not show that.
            KeyIs::Stopped => witness.is_essential() && witness.reads_far_node(),
        },
    }
}

fn still_open(text: String) -> Outcome {
    Outcome { reply: Err(Refused::NoLease { text, may_change: true }), report: None }
}

fn malformed(signer: &LeasedSigner, kind: RequestKind, error: &RequestError, node: &NodeName) -> Message {
    signer.report_malformed(error);
    tracing::warn!(key = %signer.name, %node, "sign request refused: {error}");
    error_reply(kind, &error.to_string())
}

/// Signs raw bytes. Celestia announces each proposed block in a separate message, and its Fibre server signs
/// each upload.
///
/// Why this cannot cause a double sign (S1): the bytes have a prefix that no vote, proposal or extension can have. The
/// build of `interlock_privval` proves this. So these signatures have no position, need no approval, and do not raise a
/// watermark. A refusal is final: the node asks only once.
async fn raw_bytes(signer: &LeasedSigner, request: &SignBytesRequest, node: &NodeName) -> Message {
    let raw_bytes = match parse_sign_bytes(&signer.chain_id, request) {
        Ok(raw_bytes) => Unslashable::RawBytes(raw_bytes),
        Err(error) => return malformed(signer, RequestKind::Bytes, &error, node),
    };
    match signer.sign_raw_bytes(&raw_bytes).await {
        Ok(signature) => {
            tracing::debug!(key = %signer.name, %node, "raw bytes signed");
            Message::SignBytesResponse(SignBytesResponse::signed(signature))
        }
        Err(refused) => {
            tracing::warn!(key = %signer.name, %node, "raw bytes refused: {refused}");
            error_reply(RequestKind::Bytes, &refused.to_string())
        }
    }
}

fn public_key(adapter: &CometAdapter, chain_id: &str) -> Message {
    let CometAdapter { signer, node, wrong_chain, .. } = adapter;
    let ours = signer.chain_id.as_str();
    if chain_id == ours {
        *wrong_chain.lock() = None;
        let key = signer.key.public_key();
        let bytes = key.as_bytes().to_vec();
        let kind = match key {
            SchemeKey::Ed25519(_) => Some(PublicKeyKind::Ed25519(bytes)),
            SchemeKey::Secp256k1(_) => Some(PublicKeyKind::Secp256k1(bytes)),
            SchemeKey::Secp256k1Ethereum(_) => Some(PublicKeyKind::Secp256k1Uncompressed(bytes)),
            SchemeKey::MlDsa65(_) => Some(PublicKeyKind::MlDsa65(bytes)),
            SchemeKey::Bls12381(_) | SchemeKey::Tezos(_) | SchemeKey::Generic(..) => None,
        };
        return Message::PubKeyResponse(PubKeyResponse::found(PublicKey { kind }));
    }
    let asked: String = chain_id.chars().take(64).collect();
    let text = format!("the validator node uses chain {asked:?}, but this key is for chain {ours:?}");
    tracing::warn!(key = %signer.name, %node, "{text}");
    *wrong_chain.lock() = Some(text.clone());
    error_reply(RequestKind::PublicKey, &text)
}
