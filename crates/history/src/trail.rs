//! What the audit trail shows about a frozen Ethereum key.

use interlock_core::command::Action;
use interlock_core::{Claim, Position, Verdict};

/// The highest target epoch that the guard cluster knew when the key was frozen. `None`: these records do not show it.
/// The newest record is the last one.
///
/// Only attestations count: a validator that worked elsewhere attested there in every epoch.
pub fn attested_when_frozen(trail: &[(Action, Verdict)], version: u64) -> Option<u64> {
    let newest_change = trail.iter().rev().find_map(|(_, verdict)| match verdict {
        Verdict::Changed { version } => Some(*version),
        _ => None,
    });
    // This is another trail. The node is behind, or the trail is from before a restore.
    if newest_change != Some(version) {
        return None;
    }
    let is_freeze = |(action, verdict): &(Action, Verdict)| {
        matches!((action, verdict), (Action::Freeze { .. }, Verdict::Changed { .. }))
    };
    let frozen_at = trail.iter().rposition(is_freeze)?;
    let mut claimed = 0;
    for decided in trail[..frozen_at].iter().rev() {
        match decided {
            (Action::Approve { .. }, Verdict::Approved(approved)) => {
                if let Position::EthereumAttestation { target_epoch, .. } = approved.position {
                    return Some(claimed.max(target_epoch));
                }
            }
            (Action::Import { claim, .. }, Verdict::Changed { .. }) => {
                claimed = claimed.max(target_of(claim))
            }
            (Action::AddKey(add), Verdict::Changed { .. }) => {
                return Some(claimed.max(target_of(&add.claim)));
            }
            _ => {}
        }
    }
    None
}

fn target_of(claim: &Claim) -> u64 {
    match claim {
        Claim::Ethereum(claim) => claim.epochs.map_or(0, |epochs| epochs.target_epoch),
        _ => 0,
    }
}
