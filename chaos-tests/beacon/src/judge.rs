//! Judges every published message: did its validator sign the right root, and could the message cause slashing? Also
//! records which duties were done.

use crate::block::Block;
use crate::network::{Duty, TestNetwork, Work, hexed};
use blst::BLST_ERROR;
use blst::min_pk::{PublicKey, Signature};
use interlock_messages::ethereum::{Network, NetworkError, SignRequest, SigningRoot};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The signature scheme of Ethereum validators.
pub(crate) const SUITE: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

/// The judge of a network. All its beacon nodes share one.
#[derive(Debug)]
pub struct Judge {
    network: Arc<TestNetwork>,
    as_signers_know_it: Network,
    validators: Vec<PublicKey>,
    seen: Mutex<Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    done: BTreeSet<Duty>,
    /// Number of valid messages, by the number of the node that got them.
    good: BTreeMap<u64, usize>,
    invalid: Vec<String>,
    slashable: Vec<String>,
    votes: BTreeMap<u64, Vec<Vote>>,
    blocks: BTreeMap<(u64, u64), SigningRoot>,
    /// Heads that the sync committee signed, by slot. The guard cluster does not check them, so each client signs its
    /// own head.
    heads: BTreeMap<u64, BTreeSet<String>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Vote {
    source: u64,
    target: u64,
    root: SigningRoot,
}

impl Vote {
    /// The conditions of the specification: two votes for one target, or one vote that surrounds the other.
    fn is_slashable_with(&self, other: &Self) -> bool {
        let surrounds =
            |outer: &Self, inner: &Self| outer.source < inner.source && inner.target < outer.target;
        (self.target == other.target && self.root != other.root)
            || surrounds(self, other)
            || surrounds(other, self)
    }
}

/// The result for some slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// Number of duties.
    pub duties: usize,
    /// Duties that no client did.
    pub missed: Vec<Duty>,
    /// Messages of all slots with a wrong signature, or that no validator may publish.
    pub invalid: Vec<String>,
    /// Messages of all slots that cause slashing.
    pub slashable: Vec<String>,
    /// Slots for which clients published different heads.
    pub disputed: usize,
}

pub(crate) fn number(value: &Value) -> Option<u64> {
    value.as_str()?.parse().ok()
}

fn bytes<const N: usize>(value: &Value) -> Option<[u8; N]> {
    hex::decode(value.as_str()?.strip_prefix("0x")?).ok()?.try_into().ok()
}

impl Judge {
    /// # Errors
    /// If the product cannot parse the configuration of the network.
    pub fn new(network: Arc<TestNetwork>) -> Result<Self, NetworkError> {
        Ok(Self {
            as_signers_know_it: network.as_signers_know_it()?,
            validators: network.secrets().iter().map(blst::min_pk::SecretKey::sk_to_pk).collect(),
            network,
            seen: Mutex::default(),
        })
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Number of valid messages that came to the node with this number.
    #[must_use]
    pub fn good(&self, node: u64) -> usize {
        self.seen().good.get(&node).copied().unwrap_or_default()
    }

    #[must_use]
    pub fn verdict(&self, slots: Range<u64>) -> Verdict {
        let seen = self.seen();
        let disputed = seen.heads.range(slots.clone()).filter(|(_, heads)| heads.len() > 1).count();
        let duties: Vec<Duty> = slots.flat_map(|slot| self.network.duties(slot)).collect();
        Verdict {
            duties: duties.len(),
            missed: duties.into_iter().filter(|duty| !seen.done.contains(duty)).collect(),
            invalid: seen.invalid.clone(),
            slashable: seen.slashable.clone(),
            disputed,
        }
    }

    /// Checks the signature of a message. `request` is the request that the signer must have got for it.
    fn check(
        &self,
        node: u64,
        validator: Option<u64>,
        mut request: Value,
        signature: &Value,
    ) -> Option<SigningRoot> {
        request["fork_info"] = json!({
            "fork": TestNetwork::fork(),
            "genesis_validators_root": hexed(TestNetwork::genesis_validators_root()),
        });
        let checked = || {
            let validator =
                validator.and_then(|validator| self.validators.get(usize::try_from(validator).ok()?));
            let validator = validator.ok_or("it is of no validator of this network")?;
            let request = SignRequest::parse(request.to_string().as_bytes(), &self.as_signers_know_it);
            let root = *request.map_err(|error| error.to_string())?.signing_root();
            let signature = bytes::<96>(signature).and_then(|bytes| Signature::from_bytes(&bytes).ok());
            let signature = signature.ok_or("its signature is none")?;
            match signature.verify(true, root.as_bytes(), SUITE, &[], validator, true) {
                BLST_ERROR::BLST_SUCCESS => Ok::<_, String>(root),
                error => Err(format!("its signature is wrong: {error:?}")),
            }
        };
        match checked() {
            Ok(root) => {
                *self.seen().good.entry(node).or_default() += 1;
                Some(root)
            }
            Err(problem) => {
                self.refuse(node, &problem, &request);
                None
            }
        }
    }

    /// Records a message that is invalid, whichever validator signed it.
    pub(crate) fn refuse(&self, node: u64, problem: &str, message: &Value) {
        self.seen().invalid.push(format!("node {node}: {problem}: {message}"));
    }

    pub(crate) fn attestation(&self, node: u64, published: &Value) {
        let (data, validator) = (&published["data"], number(&published["attester_index"]));
        let request = json!({ "type": "ATTESTATION", "attestation": data });
        let Some(root) = self.check(node, validator, request, &published["signature"]) else { return };
        let numbers = [&data["slot"], &data["source"]["epoch"], &data["target"]["epoch"]].map(number);
        let (Some(validator), [Some(slot), Some(source), Some(target)]) = (validator, numbers) else {
            return;
        };
        let vote = Vote { source, target, root };
        let mut seen = self.seen();
        let votes = seen.votes.entry(validator).or_default();
        let against = votes.iter().copied().find(|other| other.is_slashable_with(&vote));
        votes.push(vote);
        if let Some(other) = against {
            seen.slashable.push(format!("validator {validator}: {vote:?} after {other:?}"));
        }
        seen.done.insert(Duty { slot, work: Work::Attestation, validator });
    }

    pub(crate) fn block(&self, node: u64, block: &Block, signature: &[u8; 96]) {
        let Block { slot, proposer: validator, .. } = *block;
        let header = json!({ "version": "FULU", "block_header": block.header() });
        let request = json!({ "type": "BLOCK_V2", "beacon_block": header });
        let Some(root) = self.check(node, Some(validator), request, &hexed(signature).into()) else { return };
        let mut seen = self.seen();
        if *seen.blocks.entry((slot, validator)).or_insert(root) != root {
            seen.slashable.push(format!("validator {validator}: two blocks in slot {slot}"));
        }
        seen.done.insert(Duty { slot, work: Work::Block, validator });
    }

    pub(crate) fn randao_reveal(&self, node: u64, slot: u64, signature: &Value) {
        let epoch = TestNetwork::epoch_of(slot).to_string();
        let request = json!({ "type": "RANDAO_REVEAL", "randao_reveal": { "epoch": epoch } });
        self.check(node, Some(self.network.proposer(slot)), request, signature);
    }

    pub(crate) fn aggregate(&self, node: u64, published: &Value) {
        let message = &published["message"];
        let validator = number(&message["aggregator_index"]);
        let slot = &message["aggregate"]["data"]["slot"];
        let request = json!({ "type": "AGGREGATION_SLOT", "aggregation_slot": { "slot": slot } });
        self.check(node, validator, request, &message["selection_proof"]);
        let message = json!({ "version": "FULU", "data": message });
        let request = json!({ "type": "AGGREGATE_AND_PROOF_V2", "aggregate_and_proof": message });
        self.check(node, validator, request, &published["signature"]);
    }

    pub(crate) fn sync_message(&self, node: u64, published: &Value) {
        let validator = number(&published["validator_index"]);
        let request = json!({ "type": "SYNC_COMMITTEE_MESSAGE", "sync_committee_message": published });
        let root = self.check(node, validator, request, &published["signature"]);
        if let (Some(_), Some(slot), Some(validator)) = (root, number(&published["slot"]), validator) {
            let mut seen = self.seen();
            seen.heads.entry(slot).or_default().insert(published["beacon_block_root"].to_string());
            seen.done.insert(Duty { slot, work: Work::SyncMessage, validator });
        }
    }

    pub(crate) fn contribution(&self, node: u64, published: &Value) {
        let message = &published["message"];
        let (validator, contribution) = (number(&message["aggregator_index"]), &message["contribution"]);
        let selection =
            json!({ "slot": contribution["slot"], "subcommittee_index": contribution["subcommittee_index"] });
        let request = json!({
            "type": "SYNC_COMMITTEE_SELECTION_PROOF", "sync_aggregator_selection_data": selection,
        });
        self.check(node, validator, request, &message["selection_proof"]);
        let request = json!({
            "type": "SYNC_COMMITTEE_CONTRIBUTION_AND_PROOF", "contribution_and_proof": message,
        });
        self.check(node, validator, request, &published["signature"]);
    }

    pub(crate) fn registration(&self, node: u64, published: &Value) {
        let message = &published["message"];
        let key = self.network.public_keys().position(|key| message["pubkey"] == key);
        let request = json!({ "type": "VALIDATOR_REGISTRATION", "validator_registration": message });
        self.check(node, key.map(|key| key as u64), request, &published["signature"]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const EPOCH: u64 = 20;

    fn judge() -> Judge {
        Judge::new(Arc::new(TestNetwork::new(Duration::from_secs(1), 16))).unwrap()
    }

    /// The signature of the key `signer` for this request.
    fn signature(judge: &Judge, signer: usize, mut request: Value) -> String {
        request["fork_info"] = json!({
            "fork": TestNetwork::fork(),
            "genesis_validators_root": hexed(TestNetwork::genesis_validators_root()),
        });
        let request = SignRequest::parse(request.to_string().as_bytes(), &judge.as_signers_know_it).unwrap();
        let signature = judge.network.secrets()[signer].sign(request.signing_root().as_bytes(), SUITE, &[]);
        hexed(signature.to_bytes())
    }

    /// An attestation as a client publishes it, signed with the key `signer`.
    fn attestation(judge: &Judge, signer: usize, epochs: [u64; 2], head: u8) -> Value {
        let [source, target] =
            epochs.map(|epoch| json!({ "epoch": epoch.to_string(), "root": hexed([0; 32]) }));
        let slot = TestNetwork::attester_slot(3, epochs[1]).to_string();
        let data = json!({
            "slot": slot, "index": "0", "beacon_block_root": hexed([head; 32]), "source": source, "target": target,
        });
        let signature = signature(judge, signer, json!({ "type": "ATTESTATION", "attestation": data }));
        json!({ "attester_index": "3", "committee_index": "0", "data": data, "signature": signature })
    }

    fn slashable_after(first: [u64; 2], second: [u64; 2], head: u8) -> usize {
        let judge = judge();
        judge.attestation(0, &attestation(&judge, 3, first, 1));
        judge.attestation(1, &attestation(&judge, 3, second, head));
        let verdict = judge.verdict(0..0);
        assert_eq!((judge.good(0), judge.good(1), verdict.invalid.len()), (1, 1, 0), "{verdict:?}");
        verdict.slashable.len()
    }

    #[test]
    fn votes_that_get_a_validator_slashed_are_found() {
        assert_eq!(slashable_after([EPOCH - 1, EPOCH], [EPOCH - 1, EPOCH], 1), 0, "the same vote again");
        assert_eq!(slashable_after([EPOCH - 1, EPOCH], [EPOCH, EPOCH + 1], 2), 0, "the next vote");
        assert_eq!(slashable_after([EPOCH - 1, EPOCH], [EPOCH - 1, EPOCH], 2), 1, "two heads");
        assert_eq!(slashable_after([EPOCH - 1, EPOCH], [EPOCH - 2, EPOCH + 1], 1), 1, "the second surrounds");
        assert_eq!(slashable_after([EPOCH - 2, EPOCH + 1], [EPOCH - 1, EPOCH], 1), 1, "the first surrounds");
    }

    #[test]
    fn slots_with_different_heads_are_counted() {
        let judge = judge();
        for (slot, node, head) in [(5, 0, 1), (5, 1, 2), (6, 0, 1), (6, 1, 1)] {
            let head = hexed([head; 32]);
            let mut message =
                json!({ "slot": slot.to_string(), "beacon_block_root": head, "validator_index": "3" });
            let request = json!({ "type": "SYNC_COMMITTEE_MESSAGE", "sync_committee_message": message });
            message["signature"] = signature(&judge, 3, request).into();
            judge.sync_message(node, &message);
        }
        assert_eq!([5..7, 6..7].map(|slots| judge.verdict(slots).disputed), [1, 0]);
        assert_eq!(judge.verdict(0..0).invalid, [""; 0]);
    }

    #[test]
    fn two_blocks_of_a_slot_are_found_and_one_published_twice_is_not() {
        let judge = judge();
        let mut block =
            Block { slot: 5, proposer: 5, parent: [1; 32], randao_reveal: [0; 96], graffiti: [0; 32] };
        for (parent, slashable) in [(1, 0), (1, 0), (2, 1)] {
            block.parent = [parent; 32];
            let request = json!({
                "type": "BLOCK_V2", "beacon_block": { "version": "FULU", "block_header": block.header() },
                "fork_info": {
                    "fork": TestNetwork::fork(),
                    "genesis_validators_root": hexed(TestNetwork::genesis_validators_root()),
                },
            });
            let request =
                SignRequest::parse(request.to_string().as_bytes(), &judge.as_signers_know_it).unwrap();
            let signature = judge.network.secrets()[5].sign(request.signing_root().as_bytes(), SUITE, &[]);
            judge.block(0, &block, &signature.to_bytes());
            let verdict = judge.verdict(5..6);
            assert_eq!((verdict.invalid.len(), verdict.slashable.len()), (0, slashable), "{verdict:?}");
            assert!(verdict.missed.iter().all(|duty| duty.work != Work::Block), "{verdict:?}");
        }
    }

    #[test]
    fn a_duty_counts_only_with_the_signature_of_its_validator() {
        let judge = judge();
        let slot = TestNetwork::attester_slot(3, EPOCH);
        let duty = Duty { slot, work: Work::Attestation, validator: 3 };
        judge.attestation(0, &attestation(&judge, 4, [EPOCH - 1, EPOCH], 1));
        let verdict = judge.verdict(slot..slot + 1);
        assert!(verdict.missed.contains(&duty) && verdict.invalid.len() == 1, "{verdict:?}");
        judge.attestation(0, &attestation(&judge, 3, [EPOCH - 1, EPOCH], 1));
        let verdict = judge.verdict(slot..slot + 1);
        // Two attesters, four members of the sync committee and a proposer.
        assert_eq!((verdict.duties, verdict.missed.len()), (7, 6));
        assert!(!verdict.missed.contains(&duty) && verdict.slashable.is_empty(), "{verdict:?}");
        judge.attestation(0, &json!({ "attester_index": "3" }));
        assert_eq!(judge.verdict(0..0).invalid.len(), 2);
    }
}
