//! Finds the problems that follow from another one, so that an operator reads one cause instead of its symptoms.

use crate::kind::{Kind, Source};
use crate::problem::{Problem, Severity, Subject, first_few};
use std::collections::BTreeMap;

/// Links the problems of one key to each other, and to those of its signers. A cause is never one of its own effects,
/// because it has an earlier kind, or belongs to a signer.
pub(crate) fn link_key(problems: &mut [Problem], of_signers: &[Problem]) {
    let stops_votes = |it: &&Problem| it.stops_signing() && !it.kind.is_danger() || it.kind == Kind::NotInSet;
    let stop = problems
        .iter()
        .filter(stops_votes)
        .min_by_key(|it| (it.kind != Kind::NotInSet, it.kind))
        .map(Problem::id);
    let of_signer = |kind: Option<Kind>| {
        of_signers.iter().find(|it| kind.is_none_or(|kind| kind == it.kind)).map(Problem::id)
    };
    let unasked = of_signers.iter().find(|it| it.severity == Severity::Critical).map(Problem::id);

    for problem in problems.iter_mut() {
        problem.cause = match problem.kind {
            Kind::HolderGone
            | Kind::HolderSilent
            | Kind::HolderNotHeard
            | Kind::TooFewShares
            | Kind::SharesMissing => of_signer(Some(Kind::SignerDisconnected)),
            Kind::NoHolder | Kind::NoSigner | Kind::NoStandby => of_signer(None),
            Kind::Quarantined => stop.clone().filter(|(kind, _)| *kind == Kind::LateReport),
            Kind::NoCandidate
            | Kind::AutomationPaused
            | Kind::Refused
            | Kind::NotVoting
            | Kind::Silent
            | Kind::MissingBlocks => {
                stop.clone().filter(|(kind, _)| *kind != problem.kind).or(unasked.clone())
            }
            _ => None,
        };
    }

    // With many keys, the problem between the signer and a finding of the failure detector is only counted.
    let between = problems.iter().find(|it| Some(it.id()) == stop);
    if let Some(first) = between.and_then(|it| it.cause.clone()) {
        for problem in
            problems.iter_mut().filter(|it| it.kind.source() == Source::Detector && it.cause == stop)
        {
            problem.cause = Some(first.clone());
        }
    }
}

/// Adds a problem for each site whose parts are all gone. Then each effect names its first cause.
/// `sites` has the region of each guard node and signer, as far as it is known.
pub fn link_causes(problems: &mut Vec<Problem>, sites: &BTreeMap<Subject, String>) {
    let mut parts: BTreeMap<&String, Vec<&Subject>> = BTreeMap::new();
    sites.iter().for_each(|(part, site)| parts.entry(site).or_default().push(part));
    for (site, parts) in parts.into_iter().filter(|(_, parts)| parts.len() > 1) {
        link_site(problems, site, &parts);
    }

    let lost_node =
        problems.iter().find(|it| matches!(it.kind, Kind::NodeDown | Kind::NodeStalled)).map(Problem::id);
    for problem in problems.iter_mut().filter(|it| it.kind == Kind::MajorityAtRisk) {
        problem.cause.clone_from(&lost_node);
    }

    let causes: BTreeMap<_, _> = problems.iter().map(|it| (it.id(), it.cause.clone())).collect();
    for problem in problems.iter_mut() {
        let chain = std::iter::successors(problem.cause.take(), |cause| causes.get(cause)?.clone());
        problem.cause = chain.take(Kind::ALL.len()).filter(|cause| causes.contains_key(cause)).last();
    }
    problems.sort();
}

fn link_site(problems: &mut Vec<Problem>, site: &str, parts: &[&Subject]) {
    let is_gone = |it: &&mut Problem| {
        matches!(it.kind, Kind::NodeDown | Kind::SignerDisconnected) && parts.contains(&&it.subject)
    };
    let gone: Vec<&mut Problem> = problems.iter_mut().filter(is_gone).collect();
    if gone.len() < parts.len() {
        return;
    }

    let text = format!("it is unreachable, with {}", first_few(parts, ", "));
    let lasted = gone.iter().filter_map(|it| it.lasted).max();
    let mut cause = Problem::of(Kind::SiteDown, &Subject::Site(site.to_string()), text).lasting(lasted);
    if gone.iter().all(|part| part.is_announced) {
        cause.announce();
    }
    gone.into_iter().for_each(|part| part.cause = Some(cause.id()));
    problems.push(cause);
}
