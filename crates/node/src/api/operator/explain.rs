//! `ExplainKey` shows which rule would decide about a key now. It calls the approval rules themselves.
//!
//! This file only chooses the example payloads if the request contains none. It contains no rule. Nothing is proposed
//! or changed. The answer applies to the state after one log entry, which it names.

use crate::api::Shared;
use crate::api::operator::condition;
use crate::api::request::{find_key, invalid};
use interlock_core::cometbft::{CometbftIntent, Lock, Position as CometbftPosition, Step, Timestamp};
use interlock_core::ethereum::EthereumIntent;
use interlock_core::generic::GenericIntent;
use interlock_core::tezos::{Kind, Position as TezosPosition, TezosIntent};
use interlock_core::{
    Approval, Digest, Holder, Incarnation, Intent, KeyRecord, NodeName, Position, Protocol, SignerId,
};
use interlock_proto::v1::explain_key_request::Vote;
use interlock_proto::{any_position_from_wire, any_position_to_wire, denied_to_wire, key_to_wire, v1};
use tonic::Status;

/// Examples of a payload, a block and a node that are not in the record.
const OTHER: Digest = Digest([0xee; 32]);
const OTHER_NODE: &str = "another-node";

/// An example request and its name.
struct Case {
    asked: String,
    intent: Intent,
}

pub(super) async fn explain(
    shared: &Shared,
    request: &v1::ExplainKeyRequest,
) -> Result<v1::ExplainKeyResponse, Status> {
    let selector = request.key.clone().unwrap_or_default();
    let (key, _) = find_key(shared, &selector).await?;
    // Read everything at the same time. With the record of one entry and the index of the next, the explanation would
    // be wrong.
    let read = shared.state.read(|applied| {
        let record = applied.state.key(key).cloned()?;
        Some((record, applied.last_applied?.index, applied.state.rule_version()))
    });
    let (record, log_index, rules) = read.ok_or_else(|| Status::internal("a key that was there is gone"))?;
    let holder = holder(&record, request.signer.as_deref())?;
    let foresee = |Case { asked, intent }| {
        let foreseen = record.foresee(shared.local.cluster, key, &holder, &intent);
        let now = match foreseen.now {
            Ok(approval) => v1::foreseen::Now::Repeat(approval == Approval::Repeat),
            Err(denial) => v1::foreseen::Now::Denied(denied_to_wire(&denial)),
        };
        v1::Foreseen {
            position: Some(any_position_to_wire(intent.position())),
            asked,
            now: Some(now),
            denied_by_record: foreseen.by_record.err().map(|denial| denied_to_wire(&denial)),
        }
    };
    let foreseen = cases(&record, request)?.into_iter().map(foresee).collect();
    let mut wire = key_to_wire(key, &record);
    condition::add_troubles(shared, std::slice::from_mut(&mut wire)).await;
    Ok(v1::ExplainKeyResponse {
        cluster_id: shared.local.cluster.0.to_vec(),
        key: Some(wire),
        automation: Some(shared.automation()),
        log_index,
        rules,
        signer: request.signer.clone().or_else(|| record.holder.as_ref().map(|held| held.signer.to_string())),
        foreseen,
    })
}

/// The process that would ask: the holder, or an unknown process if the requested signer is not the holder.
fn holder(record: &KeyRecord, signer: Option<&str>) -> Result<Holder, Status> {
    let signer = signer.map(SignerId::parse).transpose().map_err(invalid)?;
    if let Some(held) =
        record.holder.as_ref().filter(|held| signer.as_ref().is_none_or(|it| *it == held.signer))
    {
        return Ok(held.clone());
    }
    let signer = signer.or_else(|| record.signers.first().cloned());
    let signer = signer.ok_or_else(|| Status::internal("a key without signers"))?;
    Ok(Holder { signer, incarnation: Incarnation([0; 16]) })
}

fn cases(record: &KeyRecord, request: &v1::ExplainKeyRequest) -> Result<Vec<Case>, Status> {
    let positions = match &request.position {
        Some(position) => vec![any_position_from_wire(Some(position))?],
        None => next(record),
    };
    let payload = request.payload.as_deref().map(digest).transpose()?;
    let mut cases = Vec::new();
    for position in positions {
        let recorded =
            record.watermark.marks().find(|(at, _)| *at == position).and_then(|(_, payload)| payload);
        let payloads = match (payload, recorded) {
            (Some(payload), _) => vec![("this payload", payload)],
            (None, Some(recorded)) => {
                vec![("the payload approved there", recorded), ("another payload", OTHER)]
            }
            (None, None) => vec![("any payload", OTHER)],
        };
        for (asked, payload) in payloads {
            let intent = match position {
                Position::Cometbft(at) => {
                    cases.extend(votes(record, request, asked, payload, at)?);
                    continue;
                }
                Position::EthereumBlock { slot } => {
                    Intent::Ethereum(EthereumIntent::Block { slot, signing_root: payload })
                }
                Position::EthereumAttestation { source_epoch, target_epoch } => {
                    let signing_root = payload;
                    Intent::Ethereum(EthereumIntent::Attestation { source_epoch, target_epoch, signing_root })
                }
                Position::Tezos(position) => Intent::Tezos(TezosIntent { position, payload }),
                Position::Generic(position) => Intent::Generic(GenericIntent { position, payload }),
            };
            cases.push(Case { asked: asked.to_owned(), intent });
        }
    }
    Ok(cases)
}

/// The next height, which a validator requests if it follows its chain.
fn next(record: &KeyRecord) -> Vec<Position> {
    let height = record.watermark.height().saturating_add(1);
    match record.watermark.protocol() {
        Protocol::Cometbft => {
            vec![Position::Cometbft(CometbftPosition { height, round: 0, step: Step::Prevote })]
        }
        Protocol::Tezos => {
            let level = u32::try_from(height).unwrap_or(u32::MAX);
            vec![Position::Tezos(TezosPosition { kind: Kind::Block, level, round: 0 })]
        }
        Protocol::Generic => vec![Position::Generic([height, 0, 0])],
        Protocol::Ethereum => next_duties(record),
    }
}

/// The slot after the newest block, and the target epoch after the newest attestation.
fn next_duties(record: &KeyRecord) -> Vec<Position> {
    let (mut slot, mut epochs) = (0, (0, 0));
    for (position, _) in record.watermark.marks() {
        match position {
            Position::EthereumBlock { slot: newest } => slot = newest.saturating_add(1),
            Position::EthereumAttestation { source_epoch, target_epoch } => {
                epochs = (source_epoch, target_epoch.saturating_add(1));
            }
            _ => {}
        }
    }
    let (source_epoch, target_epoch) = epochs;
    vec![Position::EthereumBlock { slot }, Position::EthereumAttestation { source_epoch, target_epoch }]
}

/// The forms of a CometBFT message that the lock rule treats differently at this position.
fn votes(
    record: &KeyRecord,
    request: &v1::ExplainKeyRequest,
    asked: &str,
    payload: Digest,
    position: CometbftPosition,
) -> Result<Vec<Case>, Status> {
    let lock = record.watermark.cometbft().and_then(|watermark| watermark.lock.as_ref());
    let lock = lock.filter(|lock| {
        record.policy.lock_rule && lock.height == position.height && position.step == Step::Prevote
    });
    let timestamp = Timestamp { seconds: 0, nanos: 0 };
    let mut cases = Vec::new();
    for (who, node) in nodes(request, lock)? {
        for (what, block) in blocks(request, lock)? {
            let intent = CometbftIntent { position, block, payload, timestamp, node: node.clone() };
            cases.push(Case { asked: [asked, what, who].concat(), intent: Intent::Cometbft(intent) });
        }
    }
    Ok(cases)
}

fn blocks(
    request: &v1::ExplainKeyRequest,
    lock: Option<&Lock>,
) -> Result<Vec<(&'static str, Option<Digest>)>, Status> {
    Ok(match (&request.vote, lock) {
        (Some(Vote::Block(block)), _) => vec![(" for this block", Some(digest(block)?))],
        (Some(Vote::Nil(_)), _) => vec![(" for nil", None)],
        (None, None) => vec![("", Some(OTHER))],
        (None, Some(lock)) => vec![
            (" for nil", None),
            (" for the locked block", Some(lock.block)),
            (" for another block", Some(OTHER)),
        ],
    })
}

fn nodes(
    request: &v1::ExplainKeyRequest,
    lock: Option<&Lock>,
) -> Result<Vec<(&'static str, NodeName)>, Status> {
    let other = || NodeName::parse(OTHER_NODE).map_err(invalid);
    Ok(match (request.node.as_deref(), lock.and_then(|lock| lock.by.as_ref())) {
        (Some(node), _) => vec![("", NodeName::parse(node).map_err(invalid)?)],
        (None, Some(by)) => {
            vec![
                (", asked by the node that has locked", by.node.clone()),
                (", asked by another node", other()?),
            ]
        }
        (None, None) => vec![("", other()?)],
    })
}

fn digest(bytes: &[u8]) -> Result<Digest, Status> {
    let wrong = || Status::invalid_argument(format!("a digest has 32 bytes, this one has {}", bytes.len()));
    bytes.try_into().map(Digest).map_err(|_| wrong())
}
