//! The signers that have proved a copy of a key, and still wait for its end.
//!
//! The holder may read no chain node. So while one signer waits, the leader gives no signer an approval.

use interlock_core::{KeyId, SignerId};
use interlock_host::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A signer that waits reports each second.
const REPORT_LASTS: Duration = Duration::from_secs(10);
/// The node of that signer can be stuck. It must not stop the key permanently.
const PROOF_LASTS: Duration = Duration::from_mins(10);

/// What one report says about a copy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CopyReport {
    pub(crate) has_foreign_vote: bool,
    /// The signer would not begin the key now.
    pub(crate) waits: bool,
}

#[derive(Debug)]
struct Proof {
    at: Instant,
    held_until: Option<Instant>,
}

#[derive(Debug, Default)]
pub(crate) struct Copies(Mutex<BTreeMap<KeyId, BTreeMap<SignerId, Proof>>>);

impl Copies {
    /// Call this with each report of a registered signer.
    pub(crate) fn record(&self, key: KeyId, signer: &SignerId, report: CopyReport, now: Instant) {
        let mut keys = self.0.lock();
        if report.has_foreign_vote {
            keys.entry(key).or_default().insert(signer.clone(), Proof { at: now, held_until: None });
        }
        let Some(proofs) = keys.get_mut(&key) else { return };
        proofs.retain(|_, proof| now < proof.at + PROOF_LASTS);
        if let Some(proof) = proofs.get_mut(signer) {
            proof.held_until = report.waits.then_some(now + REPORT_LASTS);
        }
    }

    /// Why the key gets no approval. `None`: no signer waits for a copy.
    pub(crate) fn reason(&self, key: KeyId, now: Instant) -> Option<String> {
        let keys = self.0.lock();
        let (signer, _) = keys.get(&key)?.iter().find(|(_, proof)| Some(now) < proof.held_until)?;
        Some(format!("signer {signer} has seen a copy of the key, and waits until it has stopped"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Bug: the holder had a wrong RPC address. It signed beside a copy that the standby had reported.
    #[test]
    fn only_a_proof_and_a_present_wait_of_one_signer_hold_a_key_and_not_for_ever() {
        let (copies, key, start) = (Copies::default(), KeyId([1; 32]), Instant::now());
        for (second, signer, has_foreign_vote, waits, is_held) in [
            (0, "beta", false, true, false),
            (1, "beta", true, false, false),
            (2, "alpha", false, true, false),
            (3, "beta", false, true, true),
            (4, "alpha", false, false, true),
            (5, "beta", false, false, false),
            (6, "beta", true, true, true),
            (16, "alpha", false, false, false),
            (605, "beta", false, true, true),
            (606, "beta", false, true, false),
        ] {
            let now = start + Duration::from_secs(second);
            copies.record(key, &signer.parse().unwrap(), CopyReport { has_foreign_vote, waits }, now);
            assert_eq!(copies.reason(key, now).is_some(), is_held, "{second}");
        }
    }
}
