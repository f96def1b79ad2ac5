//! Judges what only a command can see: which guard nodes answer it, and whether their answers agree.

use crate::kind::Kind;
use crate::problem::{Problem, Subject};
use crate::process::{ProcessFacts, assess_revocations, assess_signer};
use interlock_core::{KeyId, KeyName, SignerId};

/// Whether a majority confirms the leader. Each failure has its reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Confirmation {
    Confirmed,
    Unconfirmed(String),
    TwoClusters(String),
}

/// The answer of a guard node.
#[derive(Debug, Clone, Default)]
pub struct NodeAnswer {
    pub is_admitted: bool,
    pub certificate_error: Option<String>,
    /// Certificates that it accepts, although another node knows them as revoked.
    pub missing_serials: Vec<String>,
}

#[derive(Debug, Clone)]
pub struct AnswerFacts {
    pub confirmation: Confirmation,
    /// Each configured node. `None`: it did not answer.
    pub nodes: Vec<(u64, Option<NodeAnswer>)>,
    /// The number of keys that were read. `None`: the leader did not list them, or did not judge them.
    pub keys: Option<usize>,
    /// Keys whose watermark is in the future. Guard nodes do not know the time of a network.
    pub future_watermarks: Vec<(KeyName, KeyId, String)>,
    /// Signers that are registered for a key or configured on this machine, but not connected.
    pub disconnected: Vec<SignerId>,
    pub signers: Vec<ProcessFacts>,
}

/// The guard nodes report some of these problems too, with more details.
pub fn assess_answers(facts: &AnswerFacts) -> Vec<Problem> {
    let cluster = &Subject::Cluster;
    let of_cluster = match (&facts.confirmation, facts.keys) {
        (Confirmation::TwoClusters(text), _) => Some(Problem::of(Kind::TwoClusters, cluster, text)),
        (Confirmation::Unconfirmed(text), _) => Some(Problem::of(Kind::Unconfirmed, cluster, text)),
        (_, None) => Some(Problem::of(Kind::NoLeader, cluster, "its keys are not known")),
        (_, Some(0)) => {
            Some(Problem::of(Kind::NoKeys, cluster, "it has no keys that your certificate may see: add one"))
        }
        _ => None,
    };
    let mut found = Vec::from_iter(of_cluster);
    for (id, answer) in &facts.nodes {
        let node = &Subject::Node(*id);
        match answer {
            Some(answer) => assess_answer(node, answer, &mut found),
            None => found.push(Problem::of(Kind::NodeDown, node, "it does not answer")),
        }
    }
    found.extend(facts.future_watermarks.iter().map(|(name, key, text)| {
        Problem::of(Kind::FutureWatermark, &Subject::Key(name.clone(), *key), text)
    }));
    found.extend(facts.disconnected.iter().map(|signer| {
        let text = "not connected to the guard cluster";
        Problem::of(Kind::SignerDisconnected, &Subject::Signer(signer.clone()), text)
    }));
    found.extend(facts.signers.iter().flat_map(assess_signer));
    found
}

fn assess_answer(node: &Subject, answer: &NodeAnswer, found: &mut Vec<Problem>) {
    if !answer.is_admitted {
        found.push(Problem::of(Kind::NodeNotAdmitted, node, "it is not admitted yet"));
    }
    found.extend(answer.certificate_error.iter().map(|error| {
        Problem::of(Kind::CertificateFilesWrong, node, format!("new certificates not used: {error}"))
    }));
    found.extend(assess_revocations(node, &answer.missing_serials));
}
