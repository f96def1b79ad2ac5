//! Judges a split key: how many of its shares take part in signatures, and whether old ones remain.

use crate::key::{KeyFacts, Viewpoint};
use crate::kind::Kind;
use crate::problem::{Problem, Subject};
use crate::report::ShareAnswer;
use crate::signers::SignerFacts;
use interlock_core::SignerId;

/// Returns the number of shares that answer, the number of all, and the problem. `None`: the key is not split, or the
/// cosigners were not asked yet.
pub(crate) fn assess_shares(
    facts: &KeyFacts<'_>,
    key: &Subject,
) -> Option<((usize, usize), Option<Problem>)> {
    // The answers to the holder count. Without one, no signer may be healthy, so any signer can name the cause.
    let signers = facts.holder.iter().chain(facts.others).filter(|signer| signer.is_connected());
    let (asker, shares) =
        signers.filter_map(|signer| Some((signer.name, signer.report?.shares.as_ref()?))).next()?;
    let mut faults = Vec::new();
    for (name, answer) in &shares.cosigners {
        faults.extend(fault(facts, name, (*answer)?).map(|fault| format!("{name} {fault}")));
    }
    let (all, needed) = (shares.cosigners.len() + 1, usize::from(shares.threshold));
    let answering = all - faults.len();
    let text = |effect: &str| {
        format!(
            "{answering} of {all} shares answer{effect}; at signer {asker}, cosigner {}",
            faults.join(", ")
        )
    };
    let problem = match answering {
        _ if answering < needed => {
            Some(Problem::of(Kind::TooFewShares, key, text(&format!(", but {needed} must"))))
        }
        _ if answering == all => None,
        _ if answering == needed => {
            Some(Problem::of(Kind::SharesMissing, key, text(", so one more failure stops the key")))
        }
        _ => Some(Problem::of(Kind::SharesMissing, key, text(""))),
    };
    Some(((answering, all), problem))
}

/// Why this signer gives no part for a vote, as the holder sees it.
pub(crate) fn share_fault(facts: &KeyFacts<'_>, name: &SignerId) -> Option<&'static str> {
    let shares = facts.holder.as_ref().filter(|holder| holder.is_connected())?.report?.shares.as_ref()?;
    fault(facts, name, (*shares.cosigners.get(name)?)?)
}

/// New shares make a stolen one useless only when the other old shares are gone.
pub(crate) fn assess_old_shares(facts: &KeyFacts<'_>, key: &Subject) -> Option<Problem> {
    let signers = facts.holder.iter().chain(facts.others);
    let with_old = signers.filter(|signer| signer.report.is_some_and(|report| report.has_old_shares));
    let mut names: Vec<_> = with_old.map(|signer| signer.name.as_str()).collect();
    names.sort_unstable();

    (!names.is_empty()).then(|| {
        let text = format!(
            "old shares are still on {}, and can give the key with a stolen one: delete them with --delete-old-shares",
            names.join(", ")
        );
        Problem::of(Kind::OldShares, key, text)
    })
}

/// Why a cosigner gives no part for a vote. A trial needs no approval and no write, so it proves less.
fn fault(facts: &KeyFacts<'_>, name: &SignerId, answer: ShareAnswer) -> Option<&'static str> {
    let signer = facts.holder.iter().chain(facts.others).find(|signer| signer.name == name);
    let is_cut_off = facts.viewpoint == Viewpoint::Leader && signer.is_some_and(|it| !it.is_connected());
    Some(match answer {
        _ if !facts.record.is_registered(name) => "is not registered for the key",
        ShareAnswer::Missing => "does not answer",
        ShareAnswer::Refused => "refuses (see its log)",
        ShareAnswer::Invalid => "has a wrong share",
        ShareAnswer::Mismatch => "has a share that does not fit (either one may be wrong)",
        ShareAnswer::Valid if is_cut_off => "is not connected to the guard cluster",
        ShareAnswer::Valid if signer.is_some_and(SignerFacts::has_lost_disk) => {
            "has a disk that fails or hangs"
        }
        ShareAnswer::Valid => return None,
    })
}
