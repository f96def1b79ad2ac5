//! The promise to the person on call: one outage gives one page and one end. It is pure.

use std::collections::BTreeSet;

use super::Facts;
use super::messages::{DELAY_MS, Message, open};
use crate::outcome::FaultRecord;
use crate::scenario::{Fault, Target};

/// Returns the broken promises. An incident can begin as a warning and become critical, so each severity counts alone.
pub(super) fn judge(messages: &[Message], facts: &Facts<'_>) -> Vec<String> {
    let mut broken: Vec<String> = open(messages)
        .iter()
        .map(|start| format!("an incident had no end: {}", start.problem.line()))
        .collect();

    let episodes = episodes(facts);
    for (index, episode) in episodes.iter().enumerate() {
        let next_ms = episodes.get(index + 1).map_or(u64::MAX, |next| next.from_ms);
        let allowed: usize = episode.faults.iter().map(|fault| outages(fault, facts)).sum();
        let FaultRecord { number, what, .. } = episode.faults[0];

        for severity in ["warning", "alarm"] {
            let pages = messages
                .iter()
                .filter(|it| it.kind == severity && (episode.from_ms..next_ms).contains(&it.at_ms));
            let pages: Vec<String> = pages.map(|page| page.problem.line()).collect();
            if pages.len() > allowed {
                broken.push(format!("fault {number} ({what}) may page {allowed} times, but gave {pages:?}"));
            }
        }

        let due_ms = episode.from_ms + facts.promised_ms + DELAY_MS;
        let must_page = episode.to_ms >= due_ms && !facts.expected(episode.faults[0]).is_empty();
        if must_page && open(messages.iter().filter(|message| message.at_ms <= due_ms)).is_empty() {
            broken.push(format!("fault {number} ({what}) paged no one"));
        }
    }
    broken
}

/// A fault, with those that began while it lasted.
struct Episode<'a> {
    from_ms: u64,
    to_ms: u64,
    faults: Vec<&'a FaultRecord>,
}

fn episodes<'a>(facts: &'a Facts<'_>) -> Vec<Episode<'a>> {
    let mut episodes: Vec<Episode<'_>> = Vec::new();
    for (fault, from_ms, to_ms) in facts.spans() {
        match episodes.last_mut() {
            Some(episode) if from_ms < episode.to_ms => episode.faults.push(fault),
            _ => episodes.push(Episode { from_ms, to_ms, faults: vec![fault] }),
        }
    }
    episodes
}

/// Each guard node and signer that fails is an outage, but a whole site is only one.
fn outages(fault: &FaultRecord, facts: &Facts<'_>) -> usize {
    match facts.planned(fault) {
        Some(planned) if planned.is_planned() => 0,
        Some(Fault::Kill(Target::Site) | Fault::PowerCut(Target::Site) | Fault::Pause(Target::Site)) => 1,
        _ => {
            let signers = facts.judged_keys.iter().flat_map(|key| &key.signers);
            let signers =
                signers.filter(|it| fault.words().any(|word| word == it.process || word == it.host));
            let nodes = fault.words().filter(|word| word.starts_with("guard-"));
            signers.map(|signer| signer.name.as_str()).chain(nodes).collect::<BTreeSet<_>>().len().max(1)
        }
    }
}
