//! Commits and votes as nodes write them in JSON, and the check of their signatures.
//!
//! Source: `types/block.go`, `types/vote.go` and `rpc/core/types/responses.go` of CometBFT. These fields are the same
//! from 0.34 to 1.0. Numbers of 64 bits are strings.

use crate::Subject;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_core::cometbft::{Content, Position};
use interlock_messages::cometbft::claimed_message;
use interlock_privval::{BlockId, PartSetHeader, SignedMsgType, Timestamp, Vote, vote_sign_bytes};
use serde::Deserialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Values of `block_id_flag`.
const ABSENT: u8 = 1;
const FOR_BLOCK: u8 = 2;
const FOR_NIL: u8 = 3;

/// A vote with a valid signature of the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verified {
    pub(crate) position: Position,
    pub(crate) content: Content,
    pub(crate) sign_bytes: Vec<u8>,
    pub(crate) signature: Vec<u8>,
    pub(crate) in_commit: bool,
}

#[derive(Deserialize)]
pub(crate) struct CommitAnswer {
    signed_header: SignedHeader,
    /// `false`: the node's own commit, which can differ from the one that the next block will have.
    canonical: bool,
}

#[derive(Deserialize)]
struct SignedHeader {
    header: Header,
    commit: Commit,
}

#[derive(Deserialize)]
struct Header {
    chain_id: String,
    height: String,
    /// Only the witness needs it.
    #[serde(default)]
    time: String,
    validators_hash: String,
}

#[derive(Deserialize)]
struct Commit {
    round: i32,
    /// Only a vote of the key needs it.
    #[serde(default)]
    block_id: JsonBlockId,
    signatures: Vec<CommitSignature>,
}

#[derive(Deserialize)]
struct CommitSignature {
    block_id_flag: u8,
    validator_address: String,
    timestamp: String,
    signature: Option<String>,
}

#[derive(Default, Deserialize)]
struct JsonBlockId {
    hash: String,
    parts: Parts,
}

#[derive(Default, Deserialize)]
struct Parts {
    total: u32,
    hash: String,
}

#[derive(Deserialize)]
pub(crate) struct JsonVote {
    #[serde(rename = "type")]
    msg_type: i32,
    height: String,
    round: i32,
    block_id: JsonBlockId,
    timestamp: String,
    pub(crate) validator_address: String,
    signature: Option<String>,
}

/// What one commit has of the key.
pub(crate) struct SeenCommit {
    pub(crate) unix_seconds: i64,
    pub(crate) validators_hash: String,
    pub(crate) vote: Option<Verified>,
}

impl CommitAnswer {
    pub(crate) fn check(self, subject: &Subject, height: u64) -> Result<SeenCommit, String> {
        if !self.canonical {
            return Err("it answers with another commit".to_owned());
        }
        let time = timestamp(&self.signed_header.header.time).ok_or("the time of a block is invalid")?;
        let validators_hash = self.validators_hash().to_owned();
        Ok(SeenCommit { unix_seconds: time.seconds, validators_hash, vote: self.vote(subject, height)? })
    }

    pub(crate) fn validators_hash(&self) -> &str {
        &self.signed_header.header.validators_hash
    }

    /// A missing vote proves something only if the commit says what each validator did.
    pub(crate) fn check_complete(&self) -> Result<(), String> {
        let mut flags = self.signed_header.commit.signatures.iter().map(|signature| signature.block_id_flag);
        if let Some(flag) = flags.clone().find(|flag| ![ABSENT, FOR_BLOCK, FOR_NIL].contains(flag)) {
            return Err(format!("a signature has an unknown block_id_flag: {flag}"));
        }
        if flags.any(|flag| flag == FOR_BLOCK) {
            Ok(())
        } else {
            Err("the commit has no signature".to_owned())
        }
    }

    /// The vote of the key, for the block or for nil.
    pub(crate) fn vote(self, subject: &Subject, height: u64) -> Result<Option<Verified>, String> {
        let SignedHeader { header, commit } = self.signed_header;
        if header.chain_id != subject.chain_id.as_str() || header.height != height.to_string() {
            return Err("it answers with another commit".to_owned());
        }
        let address = hex::encode_upper(subject.address);
        let is_ours = |it: &CommitSignature| {
            it.validator_address.eq_ignore_ascii_case(&address)
                && [FOR_BLOCK, FOR_NIL].contains(&it.block_id_flag)
        };
        let vote = commit.signatures.into_iter().find(is_ours).map(|ours| JsonVote {
            msg_type: SignedMsgType::Precommit.into(),
            height: header.height,
            round: commit.round,
            block_id: if ours.block_id_flag == FOR_BLOCK { commit.block_id } else { JsonBlockId::default() },
            timestamp: ours.timestamp,
            validator_address: ours.validator_address,
            signature: ours.signature,
        });
        vote.map(|vote| vote.verify(subject, true)).transpose()
    }
}

impl JsonVote {
    pub(crate) fn is_precommit(&self) -> bool {
        self.msg_type == i32::from(SignedMsgType::Precommit)
    }

    pub(crate) fn verify(&self, subject: &Subject, in_commit: bool) -> Result<Verified, String> {
        let vote = self
            .decode(subject, in_commit)
            .filter(|vote| (subject.verify)(&vote.sign_bytes, &vote.signature));
        vote.ok_or_else(|| "it shows a vote of this validator with an invalid signature".to_owned())
    }

    /// Position and content come from the sign bytes, so the signature covers all of them.
    fn decode(&self, subject: &Subject, in_commit: bool) -> Option<Verified> {
        let JsonBlockId { hash, parts } = &self.block_id;
        let part_set_header = PartSetHeader { total: parts.total, hash: hex::decode(&parts.hash).ok()? };
        let vote = Vote {
            msg_type: self.msg_type,
            height: self.height.parse().ok()?,
            round: self.round,
            block_id: BlockId { hash: hex::decode(hash).ok()?, part_set_header },
            timestamp: Some(timestamp(&self.timestamp)?),
            ..Vote::default()
        };
        let sign_bytes = vote_sign_bytes(subject.chain_id.as_str(), &vote);
        let message = claimed_message(&subject.chain_id, &sign_bytes)?;
        let signature = BASE64.decode(self.signature.as_ref()?).ok()?;
        Some(Verified {
            position: message.position,
            content: message.content?,
            sign_bytes,
            signature,
            in_commit,
        })
    }
}

fn timestamp(text: &str) -> Option<Timestamp> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    Some(Timestamp { seconds: time.unix_timestamp(), nanos: time.nanosecond().try_into().ok()? })
}

#[cfg(test)]
mod tests {
    use crate::testing::{check, commit_json, vote_json};
    use serde_json::json;

    #[test]
    fn a_node_that_changes_any_part_of_a_vote_proves_nothing() {
        for has_block in [true, false] {
            let commit = commit_json(7, Some(vote_json("c-1", 7, has_block)));
            let vote = check(commit.clone(), 7).unwrap().vote.unwrap();
            assert_eq!(
                (vote.position.to_string(), vote.content.timestamp.nanos),
                ("height 7 round 1 precommit".into(), 123_456_780)
            );
            for (field, value) in [
                ("/canonical", json!(false)),
                ("/signed_header/header/chain_id", json!("c-2")),
                ("/signed_header/header/height", json!("8")),
                ("/signed_header/commit/round", json!(0)),
                ("/signed_header/commit/round", json!(-1)),
                ("/signed_header/commit/signatures/1/block_id_flag", json!(if has_block { 3 } else { 2 })),
                ("/signed_header/commit/signatures/1/timestamp", json!("1970-01-01T00:01:00Z")),
                ("/signed_header/commit/signatures/1/signature", json!(null)),
            ] {
                let mut changed = commit.clone();
                *changed.pointer_mut(field).unwrap() = value;
                assert!(check(changed, 7).is_err(), "{field}");
            }
            for (chain_id, height) in [("c-2", 7), ("c-1", 6)] {
                assert!(check(commit_json(7, Some(vote_json(chain_id, height, has_block))), 7).is_err());
            }
        }
        assert_eq!(check(commit_json(7, None), 7).unwrap().vote, None);
    }
}
