//! Which duties of an Ethereum key were fulfilled. One signature by any signer is enough.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::load::Answer;
use crate::outcome::{Duties, Gap, KeyOutcome};
use crate::world::{EthereumKey, World};

/// Adds its duties, and the slots without an attestation.
pub(super) fn add(world: &World, key: &EthereumKey, signed: KeyOutcome, answers: &[Answer]) -> KeyOutcome {
    let network = &world.ethereum.network;
    let asked = answers.iter().filter(|answer| answer.key == key.index);
    // The end of the run may have interrupted the last slot.
    let last = asked.map(|answer| answer.place.height.unsigned_abs()).max().unwrap_or_default();
    let due = network.slot_at(world.began) + 1..last;
    let fulfilled = |step: &str| -> BTreeSet<u64> {
        let its = signed.signatures.iter().filter(|point| point.step == step);
        its.map(|point| point.height.unsigned_abs()).collect()
    };
    let (attested, proposed) = (fulfilled("attestation"), fulfilled("block"));
    let place = world.ethereum.keys.iter().position(|other| other.index == key.index);
    let blocks = due.clone().filter(|slot| network.proposer(*slot, world.ethereum.keys.len()) == place);
    let missed: Vec<u64> = due.clone().filter(|slot| !attested.contains(slot)).collect();
    let blocks: Vec<u64> = blocks.collect();
    let missed_blocks = blocks.iter().filter(|slot| !proposed.contains(slot)).count();
    let duties = Duties {
        due: due.count() as u64 + blocks.len() as u64,
        missed: (missed.len() + missed_blocks) as u64,
    };
    let runs = missed.chunk_by(|one, next| one + 1 == *next);
    let gap = |run: &[u64]| Gap {
        from_ms: world.ms_of(network.begin_of(run[0])),
        to_ms: world.ms_of(network.begin_of(run[run.len() - 1] + 1)),
    };
    let gaps = runs.map(gap).collect();
    KeyOutcome { public_key: format!("0x{}", key.public_text()), gaps, duties: Some(duties), ..signed }
}

/// Whether validators requested blocks since the run began, but no signer signed one.
pub(super) fn lack_blocks(answers: &[Answer], began: Instant) -> bool {
    let of = |step| answers.iter().filter(move |it| it.place.step == step && it.asked_at >= began);
    // The end of the run may have interrupted the last slot.
    let last = of("attestation").map(|vote| vote.place.height).max();
    of("block").any(|block| Some(block.place.height) < last) && !of("block").any(Answer::is_signature)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::load::{Answers, Reply};

    #[test]
    fn attestations_do_not_make_up_for_blocks() {
        let (answers, began) = (Answers::default(), Instant::now());
        let lack = || lack_blocks(&answers.all(), began);
        let (signature, refusal) = (Reply::Signature(vec![1]), Reply::Refused("no".to_owned()));
        answers.hear(0, 0, (20, "attestation"), &signature);
        assert!(!lack(), "no block was asked for");
        answers.hear(0, 0, (20, "block"), &refusal);
        assert!(!lack(), "the slot may have been cut short");
        answers.hear(0, 0, (21, "attestation"), &signature);
        assert!(lack());
        answers.hear(0, 1, (20, "block"), &signature);
        assert!(!lack());
        let later = began + Duration::from_secs(3_600);
        assert!(!lack_blocks(&answers.all(), later), "all was asked for before the run");
    }
}
