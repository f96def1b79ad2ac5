//! What a restored cluster has been told about the old ones. Each fact keeps its origin, and none is a conclusion.

use crate::ids::{ClusterId, KeyId};
use crate::intent::Claim;
use crate::key::{ChainIdentity, KeyRecord};
use crate::local_history::{LocalHistory, OpenHistory};
use crate::text::SignerId;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// Limits what false reports can add to the list of members.
pub(super) const SIBLINGS_MAX: usize = 64;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(crate) struct Facts {
    /// The clusters whose state this one continues, oldest first.
    #[n(0)]
    pub(crate) ancestors: Vec<ClusterId>,
    /// Other restores of an ancestor, according to local watermarks. This cluster replaces them too.
    #[n(1)]
    pub(crate) siblings: BTreeSet<ClusterId>,
    /// Also for keys that this cluster does not have: they can be added later.
    #[n(2)]
    pub(crate) keys: BTreeMap<KeyId, KeyFacts>,
    #[n(3)]
    pub(crate) chains: BTreeMap<ChainIdentity, ChainFacts>,
    /// Signers that have reported a whole state directory.
    #[n(4)]
    pub(crate) enrolled: BTreeSet<SignerId>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(crate) struct ChainFacts {
    /// Each key that is added to the chain gets a copy.
    #[n(0)]
    pub(crate) statements: Vec<Statement>,
    /// The duty of the newest signature that each signer has reported, for any key.
    #[n(1)]
    pub(crate) signed: BTreeMap<SignerId, u64>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub(crate) struct KeyFacts {
    #[n(0)]
    pub(crate) open: OpenHistory,
    /// The restored state or a local watermark has the key.
    #[n(1)]
    pub(crate) was_in_old_cluster: bool,
    /// The duty of its record when it was restored or added, or when a fact was last discarded.
    #[n(2)]
    pub(crate) start_duty: u64,
    /// The local watermarks that restores were given. They raise the key without a confirmation.
    #[n(3)]
    pub(crate) sources: Option<Report>,
    #[n(4)]
    pub(crate) signers: BTreeMap<SignerId, SignerFacts>,
    #[n(5)]
    pub(crate) statements: Vec<Statement>,
    /// An operator has stated that the key never was in an old cluster.
    #[n(6)]
    pub(super) is_called_new: bool,
    /// A lift that waits for reports.
    #[n(7)]
    pub(super) lift: Option<Lift>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(crate) struct SignerFacts {
    /// The key had this signer during a quarantine, or the restore was given its local watermark.
    #[n(0)]
    pub(crate) is_own: bool,
    #[n(1)]
    pub(super) answer: Answer,
    #[n(2)]
    pub(super) report: Option<Report>,
    /// What it reported to an ancestor. It may have signed since.
    #[n(3)]
    pub(crate) earlier_report: Option<Report>,
    /// Its report has raised the key, so its next one needs a confirmation (S8).
    #[n(4)]
    pub(super) has_raised: bool,
}

/// What is known about the state directory of a signer. Invariant: it only moves down this list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Answer {
    #[default]
    #[n(0)]
    Awaited,
    /// According to an operator.
    #[n(1)]
    Lost,
    /// It has no local watermark of the key, or one that replaces a lost one.
    #[n(2)]
    Incomplete,
    /// It has the local watermark that it used in the old cluster.
    #[n(3)]
    Complete,
    /// An operator has called its report false. Further ones are ignored.
    #[n(4)]
    Discarded,
}

/// From local watermarks: the key may have signed **at least** this. It says nothing about other signers.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(transparent)]
pub(crate) struct Report(#[n(0)] Box<Claim>);

/// From an operator: **at most** this was signed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Statement {
    #[n(0)]
    pub claim: Claim,
    #[n(1)]
    pub scope: Scope,
    /// `false`: it is so far ahead that it may be mistyped. Then only an import raises a key to it.
    #[n(2)]
    pub is_confirmed: bool,
}

/// What a statement is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Scope {
    /// Each key of the chain, until the loss.
    #[n(0)]
    Chain,
    /// This key, until the loss.
    #[n(1)]
    Key,
    /// An earlier or unknown time. The key must exclude it, but may have signed more.
    #[n(2)]
    Past,
}

/// The request to end a quarantine. Its attestation is in the audit trail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub(super) enum Lift {
    #[n(0)]
    Attested,
    /// The only grounds are that the key never was in an old cluster.
    #[n(1)]
    OfNewKey,
    /// The same from a `key add` that names no cluster. An old script can repeat that.
    #[n(2)]
    OfAddedKey,
}

impl Report {
    pub(crate) fn add(known: &mut Option<Self>, claim: &Claim) {
        match known {
            Some(known) => known.0.join(claim),
            None => *known = Some(Self(Box::new(claim.clone()))),
        }
    }

    pub(super) fn claim(&self) -> &Claim {
        &self.0
    }
}

impl Facts {
    /// Notes the clusters that a local watermark was enrolled in after the newest ancestor in its list.
    pub(super) fn note_siblings(&mut self, history: &LocalHistory, ours: ClusterId) {
        for cluster in history.clusters.iter().rev() {
            if self.ancestors.contains(cluster) || self.siblings.len() == SIBLINGS_MAX {
                return;
            }
            if *cluster != ours {
                self.siblings.insert(*cluster);
            }
        }
    }
}

impl KeyFacts {
    pub(crate) fn new(open: OpenHistory) -> Self {
        Self {
            open,
            was_in_old_cluster: false,
            start_duty: 0,
            sources: None,
            signers: BTreeMap::new(),
            statements: Vec::new(),
            is_called_new: false,
            lift: None,
        }
    }

    pub(crate) fn signer(&mut self, signer: &SignerId) -> &mut SignerFacts {
        self.signers.entry(signer.clone()).or_default()
    }

    /// A signer that is removed later stays a signer here: it may have signed.
    pub(crate) fn note_signers(&mut self, record: &KeyRecord) {
        for signer in record.signers.iter() {
            self.signer(signer).is_own = true;
        }
    }

    /// `history` is `None` if the signer has no local watermark from an old cluster.
    pub(super) fn note_report(&mut self, signer: &SignerId, history: Option<&LocalHistory>) {
        let mut answer = Answer::Incomplete;
        if let Some(history) = history {
            self.was_in_old_cluster = true;
            Report::add(&mut self.signer(signer).report, &history.claim);
            if self.open.is_reached_by(&history.clusters) {
                answer = Answer::Complete;
            }
        }
        self.note_answer(signer, answer);
    }

    pub(crate) fn note_answer(&mut self, signer: &SignerId, answer: Answer) {
        let known = self.signer(signer);
        known.answer = known.answer.max(answer);
    }

    pub(super) fn own_signers(&self) -> impl Iterator<Item = (&SignerId, &SignerFacts)> {
        self.signers.iter().filter(|(_, facts)| facts.is_own)
    }

    /// Each report, with its signer. The sources of the restore have none.
    pub(super) fn reports(&self) -> impl Iterator<Item = (Option<&SignerId>, &Report)> {
        let of_signers = self.signers.iter().flat_map(|(signer, facts)| {
            facts.report.iter().chain(&facts.earlier_report).map(move |report| (Some(signer), report))
        });
        of_signers.chain(self.sources.iter().map(|report| (None, report)))
    }

    /// The positions of all reports and statements. One without a signer came from an operator.
    pub(super) fn positions(&self) -> impl Iterator<Item = (Option<&SignerId>, &Claim)> {
        let reported = self.reports().map(|(signer, report)| (signer, report.claim()));
        reported.chain(self.statements.iter().map(|statement| (None, &statement.claim)))
    }
}
