//! Looks for a double sign, in the blocks of the chain and in the taps of the signers.

use std::collections::BTreeSet;

use interlock_testkit::history::{conflicts, read_tap};

use super::outcome::{Finding, Status};
use super::world::World;
use crate::ChaosError;

pub(super) const NAME: &str = "double-signs";
const REMEDY: &str = "report this with the report directory";

/// What the chain and the taps show.
#[derive(Debug, Default)]
struct Ledger {
    signatures: usize,
    newest_height: u64,
    /// Conflicting signatures, and evidence in blocks.
    double_signs: Vec<String>,
    /// Heights with a signature of the key that is in no tap. Then the taps prove nothing.
    untapped: Vec<u64>,
}

/// Reads everything that was signed so far.
#[must_use]
pub fn judge(world: &World) -> Finding {
    match read(world) {
        Ok(ledger) => ledger.finding(),
        Err(error) => Finding::new(NAME, Status::Unknown, &error.to_string()).with_remedy(REMEDY),
    }
}

impl Ledger {
    fn finding(&self) -> Finding {
        let Self { signatures, newest_height, double_signs, untapped } = self;
        if !double_signs.is_empty() {
            let remedy = format!("do not use Interlock on this chain; {REMEDY}");
            return Finding::new(NAME, Status::Unsafe, &double_signs.join("\n")).with_remedy(&remedy);
        }
        if !untapped.is_empty() {
            let text = format!("no signer has recorded the votes in the commits {untapped:?}");
            return Finding::new(NAME, Status::Unknown, &text).with_remedy(REMEDY);
        }
        Finding::new(
            NAME,
            Status::Works,
            &format!("none in {signatures} signatures and {newest_height} blocks"),
        )
    }
}

fn read(world: &World) -> Result<Ledger, ChaosError> {
    // The chain continues, but each signature is in a tap before it is in a block. So the height comes first.
    let newest_height = world.height()?;
    let mut entries = Vec::new();
    for signer in world.cluster.signer_names() {
        entries.extend(read_tap(world.cluster.tap(signer)?, &world.network.layout().identity.public_key)?);
    }

    let tapped: BTreeSet<&[u8]> = entries.iter().map(|entry| entry.signature.as_slice()).collect();
    let mut untapped = Vec::new();
    let guarded = world.first_guarded_height..newest_height;
    for height in guarded.filter(|height| !world.copy_heights.contains(height)) {
        if world.vote(height)?.is_some_and(|vote| !tapped.contains(vote.signature.as_slice())) {
            untapped.push(height);
        }
    }

    let mut double_signs: Vec<String> = conflicts(&entries).iter().map(ToString::to_string).collect();
    double_signs.extend(world.network.evidence()?.iter().map(|item| format!("evidence at {item}")));
    Ok(Ledger { signatures: entries.len(), newest_height, double_signs, untapped })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_double_sign_is_unsafe_and_a_vote_without_a_record_proves_nothing() {
        let result = |double_signs: &[&str], untapped: &[u64]| {
            let double_signs = double_signs.iter().map(ToString::to_string).collect();
            Ledger { double_signs, untapped: untapped.to_vec(), ..Ledger::default() }.finding().result
        };
        assert_eq!(result(&[], &[]), Status::Works);
        assert_eq!(result(&[], &[7]), Status::Unknown);
        assert_eq!(result(&["evidence"], &[7]), Status::Unsafe);
    }
}
