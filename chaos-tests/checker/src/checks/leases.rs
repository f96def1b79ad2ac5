//! The leases that processes observed. Each epoch must have the same holder everywhere, and must have been granted.

use super::replay::Replay;
use super::{KeyHistory, Seen};
use crate::report::{Check, Report};
use std::collections::BTreeMap;

/// Compares the observations of all processes with each other and with the committed log.
pub(crate) fn check(key: &KeyHistory, replay: &Replay<'_>, report: &mut Report) {
    let mut holders: BTreeMap<u64, (&str, &Seen)> = BTreeMap::new();
    for (seen, lease) in &key.leases {
        let (epoch, holder) = (lease.epoch, lease.holder.as_str());
        let granted = replay.grants.get(&epoch);
        let (known, other) = match granted {
            Some((granted_to, item)) => (*granted_to, item.evidence()),
            None => {
                let (known, first) = *holders.entry(epoch).or_insert((holder, seen));
                (known, first.evidence(format!("{known} holds epoch {epoch}")))
            }
        };
        let here = seen.evidence(format!("{holder} holds epoch {epoch}"));
        if known != holder {
            let message = format!("epoch {epoch} is held by {known} and by {holder}");
            report.add(key.violation(Check::TwoHolders, None, message, vec![other, here]));
        } else if granted.is_none() && replay.is_from_start {
            let message = format!("no item of the log grants epoch {epoch}");
            report.add(key.violation(Check::PhantomLease, None, message, vec![here]));
        }
    }
}
