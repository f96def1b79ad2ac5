//! Checks whether a key signed any of the newest blocks of its chain, according to one node of the chain.
//!
//! A key counts as absent only with complete proof. For each height, the node must return the commit of exactly that
//! height and chain. The commit must say what each validator did, and the key must be a validator at that height. A
//! jailed or unbonded key is missing from every commit, even while a signer uses it. If anything is missing or unclear,
//! the check ends with an error.

use interlock_signer::comet_address;
use interlock_signer::comet_rpc::{CometNode, Head, field, height_at};
use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::timeout;

/// `block_id_flag` of a validator whose vote is not in the commit.
const ABSENT: u64 = 1;
/// `block_id_flag` of a validator that signed for the block.
const COMMIT: u64 = 2;
/// `block_id_flag` of a validator that signed for no block.
const NIL: u64 = 3;

/// A validator's address, as in blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{}", hex::encode_upper(self.0))]
pub(crate) struct CometAddress(pub(crate) [u8; 20]);

impl CometAddress {
    /// `None`: no CometBFT chain has such a key.
    pub(crate) fn of(public_key: &[u8]) -> Option<Self> {
        comet_address(public_key).map(Self)
    }
}

/// Why a key does not count as absent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// It signed this height.
    Signed { height: u64 },
    /// The node belongs to this other chain.
    OtherChain { chain_id: String },
    /// The key was not a validator at this height.
    NoValidator { height: u64 },
    /// The node failed, or its answers prove nothing.
    Unclear { problem: String },
}

impl From<String> for Presence {
    fn from(problem: String) -> Self {
        Self::Unclear { problem }
    }
}

/// Longest check. This is enough for a thousand commits from a distant node.
const PATIENCE: Duration = Duration::from_secs(180);

/// Checks that the newest `blocks` blocks have no signature of `address`. `blocks` must be at least 1. Returns their
/// heights.
pub(crate) async fn check_absent(
    node: &CometNode,
    chain_id: &str,
    address: CometAddress,
    blocks: u64,
) -> Result<RangeInclusive<u64>, Presence> {
    let seen = timeout(PATIENCE, check_blocks(node, chain_id, address, blocks)).await;
    seen.unwrap_or_else(|_| Err(format!("not finished within {PATIENCE:?}: use a smaller --blocks").into()))
}

async fn check_blocks(
    node: &CometNode,
    chain_id: &str,
    address: CometAddress,
    blocks: u64,
) -> Result<RangeInclusive<u64>, Presence> {
    let Head { chain_id: seen, height: newest } = node.head().await?;
    if seen != chain_id {
        return Err(Presence::OtherChain { chain_id: seen });
    }
    let short = || format!("the chain has only {newest} blocks, not {blocks}");
    let heights = newest.checked_sub(blocks).ok_or_else(short)? + 1..=newest;
    // Most heights have the same validators. Request each set only once.
    let mut sets = BTreeSet::new();
    // Begin with the newest height, so that a key that signs now is found immediately.
    for height in heights.clone().rev() {
        let unclear = |problem| format!("height {height}: {problem}");
        let commit = node.commit(height).await.map_err(unclear)?;
        if signed(&commit, chain_id, height, address).map_err(unclear)? {
            return Err(Presence::Signed { height });
        }
        let set = field(&commit, "/result/signed_header/header/validators_hash").map_err(unclear)?;
        if sets.insert(set.to_string()) && !is_validator(node, height, address).await.map_err(unclear)? {
            return Err(Presence::NoValidator { height });
        }
    }
    Ok(heights)
}

async fn is_validator(node: &CometNode, height: u64, address: CometAddress) -> Result<bool, String> {
    let mut seen = 0;
    for page in 1.. {
        let body = node.validators(height, page).await?;
        let (found, count, total) = find_validator(&body, height, address)?;
        seen += count;
        if found || seen >= total {
            return Ok(found);
        }
        if count == 0 {
            return Err(format!("it returned {seen} of {total} validators"));
        }
    }
    unreachable!("pages do not end")
}

/// Returns whether this page has the address, the number of validators on the page, and the total number.
fn find_validator(body: &Value, height: u64, address: CometAddress) -> Result<(bool, u64, u64), String> {
    let answered = height_at(body, "/result/block_height")?;
    if answered != height {
        return Err(format!("it returned the validators of height {answered}"));
    }
    let total = height_at(body, "/result/total")?;
    let validators =
        field(body, "/result/validators")?.as_array().ok_or("its answer has no list of validators")?;
    let mut found = false;
    for validator in validators {
        found |= address_in(validator, "/address")? == address;
    }
    Ok((found, validators.len() as u64, total))
}

/// Whether the commit of `height` has a signature of `address`, for the block or for nil.
fn signed(body: &Value, chain_id: &str, height: u64, address: CometAddress) -> Result<bool, String> {
    for pointer in ["/result/signed_header/header/height", "/result/signed_header/commit/height"] {
        let answered = height_at(body, pointer)?;
        if answered != height {
            return Err(format!("it returned height {answered}"));
        }
    }
    let answered = field(body, "/result/signed_header/header/chain_id")?;
    if answered.as_str() != Some(chain_id) {
        return Err(format!("it returned chain {answered}"));
    }
    let signatures = field(body, "/result/signed_header/commit/signatures")?;
    let (mut committed, mut found) = (false, false);
    for signature in signatures.as_array().ok_or("its answer has no list of signatures")? {
        let flag = field(signature, "/block_id_flag")?;
        match flag.as_u64() {
            Some(ABSENT) => {}
            Some(kind @ (COMMIT | NIL)) => {
                committed |= kind == COMMIT;
                found |= address_in(signature, "/validator_address")? == address;
            }
            _ => return Err(format!("a signature has an unknown block_id_flag: {flag}")),
        }
    }
    if committed { Ok(found) } else { Err("the commit has no signature".to_owned()) }
}

fn address_in(entry: &Value, pointer: &str) -> Result<CometAddress, String> {
    let text = field(entry, pointer)?;
    let mut address = [0; 20];
    match text.as_str().map(|digits| hex::decode_to_slice(digits, &mut address)) {
        Some(Ok(())) => Ok(CometAddress(address)),
        _ => Err(format!("{pointer} is not an address: {text}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const OURS: CometAddress = CometAddress([0xab; 20]);

    fn commit(signatures: &Value) -> Value {
        json!({"result": {"signed_header": {
            "header": {"chain_id": "c-1", "height": "7"},
            "commit": {"height": "7", "signatures": signatures},
        }}})
    }

    fn signature(flag: u64, address: &str) -> Value {
        json!({"block_id_flag": flag, "validator_address": address})
    }

    fn read(body: &Value) -> Result<bool, String> {
        signed(body, "c-1", 7, OURS)
    }

    #[test]
    fn a_signature_for_the_block_or_for_nil_is_found_and_an_absence_is_none() {
        let other = signature(COMMIT, &"01".repeat(20));
        for ours in ["AB".repeat(20), "ab".repeat(20)] {
            for flag in [COMMIT, NIL] {
                assert_eq!(read(&commit(&json!([other, signature(flag, &ours)]))), Ok(true));
                assert_eq!(read(&commit(&json!([signature(flag, &ours), other]))), Ok(true));
            }
        }
        assert_eq!(read(&commit(&json!([other, signature(ABSENT, "")]))), Ok(false));
    }

    #[test]
    fn what_is_missing_or_unclear_is_no_absence() {
        let other = signature(COMMIT, &"01".repeat(20));
        for (signatures, part) in [
            (json!(null), "no list of signatures"),
            (json!([]), "the commit has no signature"),
            (json!([signature(ABSENT, "")]), "the commit has no signature"),
            (json!([signature(NIL, &"01".repeat(20))]), "the commit has no signature"),
            (json!([other, signature(4, "")]), "unknown block_id_flag: 4"),
            (json!([other, {"block_id_flag": "2"}]), "block_id_flag"),
            (json!([other, {}]), "no /block_id_flag"),
            (json!([other, signature(COMMIT, "AB")]), "is not an address"),
            (json!([other, {"block_id_flag": 2}]), "no /validator_address"),
        ] {
            let error = read(&commit(&signatures)).unwrap_err();
            assert!(error.contains(part), "{part}: {error}");
        }
        assert!(read(&json!({"error": "height must be less"})).is_err());
    }

    #[test]
    fn an_answer_for_something_else_is_no_absence() {
        let body = commit(&json!([signature(COMMIT, &"01".repeat(20))]));
        assert_eq!(read(&body), Ok(false));
        for (pointer, value, part) in [
            ("header/height", "6", "height 6"),
            ("commit/height", "8", "height 8"),
            ("header/chain_id", "c-2", "c-2"),
        ] {
            let mut changed = body.clone();
            *changed.pointer_mut(&format!("/result/signed_header/{pointer}")).unwrap() = json!(value);
            let error = read(&changed).unwrap_err();
            assert!(error.contains(part), "{part}: {error}");
        }
    }

    #[test]
    fn a_validator_is_looked_for_by_its_address() {
        let page = |address: &str| json!({"result": {"block_height": "7", "total": "101", "validators": [{"address": address}]}});
        assert_eq!(find_validator(&page(&"AB".repeat(20)), 7, OURS), Ok((true, 1, 101)));
        assert_eq!(find_validator(&page(&"01".repeat(20)), 7, OURS), Ok((false, 1, 101)));
        assert!(find_validator(&page("AB"), 7, OURS).is_err());
        assert!(find_validator(&page(&"AB".repeat(20)), 8, OURS).unwrap_err().contains("height 7"));
        assert!(find_validator(&json!({}), 7, OURS).is_err());
    }

    #[test]
    fn every_validator_of_a_page_counts() {
        for at in 0..3 {
            let mut validators = vec![json!({"address": "01".repeat(20)}); 3];
            validators[at] = json!({"address": OURS.to_string()});
            let page = json!({"result": {"block_height": "7", "total": "5", "validators": validators}});
            assert_eq!(find_validator(&page, 7, OURS), Ok((true, 3, 5)));
            find_validator(&page, 6, OURS).unwrap_err();
        }
        let (for_block, for_nil) = (signature(COMMIT, &"01".repeat(20)), signature(NIL, &"02".repeat(20)));
        assert_eq!(read(&commit(&json!([signature(ABSENT, ""), for_block, for_nil]))), Ok(false));
        let after_absent = json!([for_block, signature(ABSENT, ""), signature(COMMIT, &OURS.to_string())]);
        assert_eq!(read(&commit(&after_absent)), Ok(true));
    }
}
