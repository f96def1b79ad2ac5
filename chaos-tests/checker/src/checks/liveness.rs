//! After healing, every key must sign again within its budget.

use super::{KeyHistory, Seen};
use crate::report::{Check, Report};

/// Searches the first signature after `healed`.
pub(crate) fn check(key: &KeyHistory, healed: Option<&Seen>, report: &mut Report) {
    let Some(within_ns) = key.key.within_ns else { return };
    let declared = key.seen.evidence(format!("it must sign again within {within_ns} ns of healing"));
    let Some(healed) = healed else {
        let message = "nothing says that all was healed, so nothing shows that it recovers".to_owned();
        report.add(key.violation(Check::NotLive, None, message, vec![declared]));
        return;
    };
    let after = key.signatures.iter().filter(|signature| signature.seen.at_ns > healed.at_ns);
    let first = after.min_by_key(|signature| signature.seen.at_ns);
    let took_ns = first.map(|signature| signature.seen.at_ns - healed.at_ns);
    if took_ns.is_some_and(|took_ns| took_ns <= within_ns) {
        return;
    }
    let message = match took_ns {
        Some(took_ns) => format!("its first signature after healing took {took_ns} ns, over {within_ns} ns"),
        None => format!("it signed nothing after healing; its budget is {within_ns} ns"),
    };
    let evidence = [Some(healed.evidence("healed")), first.map(super::Signature::evidence)];
    report.add(key.violation(Check::NotLive, None, message, evidence.into_iter().flatten().collect()));
}
