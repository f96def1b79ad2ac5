//! Decides which epoch of Gloas counts. This file is pure.
//!
//! A wrong epoch refuses all good votes. Without an epoch, votes are lost only if a stack has missed the upgrade. So in
//! doubt there is no epoch. Neither case can cause a double sign.

use interlock_health::ForkReport;
use interlock_messages::ethereum::EthereumEpoch;
use std::collections::BTreeMap;

/// The forks whose blocks this release signs, as beacon nodes name them.
const KNOWN_FORKS: [&str; 7] = ["ALTAIR", "BELLATRIX", "CAPELLA", "DENEB", "ELECTRA", "FULU", "GLOAS"];

/// The first fork of a beacon node that follows all known ones, and the advice about it. Other unknown names are
/// features of a known fork.
pub(super) fn later_fork(epochs: &BTreeMap<String, EthereumEpoch>) -> Option<(EthereumEpoch, String)> {
    let newest_known = KNOWN_FORKS.iter().filter_map(|name| epochs.get(*name)).max();
    let later = epochs.iter().filter(|(_, epoch)| Some(*epoch) > newest_known);
    let (name, epoch) = later.min_by_key(|(_, epoch)| **epoch)?;
    let advice = format!(
        "a beacon node names the fork {name:.32} at epoch {epoch}, and this release would refuse its blocks: upgrade Interlock"
    );
    Some((*epoch, advice))
}

/// What one beacon node says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    /// It has not answered lately, or serves another network.
    Unknown,
    /// It missed the upgrade, or the network has withdrawn the date.
    NoDate,
    Epoch(EthereumEpoch),
}

#[derive(Debug, Clone)]
pub(super) struct Sources {
    /// From `gloas_epoch`, the file of the network, or a final date in this release. It can be `NEVER`.
    pub(super) fixed: Option<EthereumEpoch>,
    /// What this release knows from the network. It can be provisional.
    pub(super) announced: Option<EthereumEpoch>,
    /// In the order of `beacon_nodes`.
    pub(super) answers: Vec<Answer>,
}

impl Sources {
    /// The epoch by which requests are judged.
    pub(super) fn epoch(&self) -> Option<EthereumEpoch> {
        self.fixed.or_else(|| self.confirmed())
    }

    /// Each node with an epoch, numbered from 1.
    fn named(&self) -> impl Iterator<Item = (usize, EthereumEpoch)> {
        (1..).zip(&self.answers).filter_map(|(node, answer)| match answer {
            Answer::Epoch(epoch) => Some((node, *epoch)),
            Answer::Unknown | Answer::NoDate => None,
        })
    }

    /// The epoch that at least half of the nodes name, if no node names another. One node can lie, so a second node or
    /// the announcement must agree.
    fn confirmed(&self) -> Option<EthereumEpoch> {
        let (_, epoch) = self.named().next()?;
        let count = self.named().count();
        let is_undisputed = self.named().all(|(_, other)| other == epoch);
        let has_second_source = count >= 2 || self.announced == Some(epoch);

        (is_undisputed && has_second_source && count * 2 >= self.answers.len()).then_some(epoch)
    }

    /// `present` is the epoch of the clock, if the time of the network is known.
    pub(super) fn report(&self, present: Option<EthereumEpoch>) -> ForkReport {
        let conflict = self.conflict(present);
        ForkReport { advice: self.advice().filter(|_| conflict.is_none()), conflict, at_unix_seconds: None }
    }

    /// The most likely epoch, also if it is not confirmed.
    pub(super) fn expected(&self) -> Option<EthereumEpoch> {
        self.epoch().or_else(|| self.named().next().map(|(_, epoch)| epoch)).or(self.announced)
    }

    fn conflict(&self, present: Option<EthereumEpoch>) -> Option<String> {
        let (source, epoch) = match self.fixed {
            Some(epoch) => ("this signer".to_owned(), epoch),
            None => self.named().next().map(|(node, epoch)| (format!("beacon node {node}"), epoch))?,
        };
        // After both epochs, it does not matter which one was right.
        let differs = |other: EthereumEpoch| other != epoch && present < Some(other.max(epoch));

        let (other_source, other) = match self.named().find(|(_, other)| differs(*other)) {
            Some((node, other)) => (format!("beacon node {node}"), other),
            // Two sources agree, so the network has moved the fork.
            None if self.named().count() + usize::from(self.fixed.is_some()) >= 2 => return None,
            None => ("the announcement".to_owned(), self.announced.filter(|other| differs(*other))?),
        };
        Some(format!(
            "{source} has epoch {epoch} for the Gloas fork, but {other_source} has {other}: upgrade the beacon nodes, and \
             set gloas_epoch in [ethereum] of signer.toml as their release notes say"
        ))
    }

    fn advice(&self) -> Option<String> {
        if let Some(epoch) = self.epoch() {
            let node = self.answers.iter().position(|answer| *answer == Answer::NoDate)? + 1;
            return (epoch != EthereumEpoch::NEVER).then(|| {
                format!("beacon node {node} does not know the Gloas fork at epoch {epoch}: upgrade it and its validator client")
            });
        }

        let epoch = self.expected()?;
        Some(format!(
            "the epoch of the Gloas fork is not confirmed, so a client that misses the upgrade can block the others: if the \
             release notes of your client name epoch {epoch}, set `gloas_epoch = {epoch}` in [ethereum] of signer.toml"
        ))
    }
}
