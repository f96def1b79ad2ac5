//! The one rule that ends a quarantine (R39). It only reads, and nothing stores its result.
//!
//! A key may sign if each of its signers has reported from the state directory that it used in the old cluster, and
//! these are not older than the restored state. Otherwise it needs a statement from after the loss that no report
//! contradicts. In both cases, it waits for each signer that is not lost, and its record must exclude every position
//! that the cluster was told of.

use super::facts::{Answer, Facts, KeyFacts, Lift, Report, Scope, Statement};
use crate::denial::Denial;
use crate::intent::Claim;
use crate::key::{KeyRecord, Protocol};
use crate::text::SignerId;
use alloc::vec::Vec;

/// All that the rule reads about one key.
#[derive(Clone, Copy)]
pub(super) struct History<'a> {
    pub(super) cluster: &'a Facts,
    pub(super) key: &'a KeyFacts,
    pub(super) record: &'a KeyRecord,
}

impl<'a> History<'a> {
    /// Decides whether the key may sign. A refusal names the next step of the operator.
    pub(super) fn check(self, lift: Lift) -> Result<(), Denial> {
        let name = self.record.name.clone();
        if lift != Lift::Attested && self.key.was_in_old_cluster {
            return Err(match self.record.old_history {
                Some(_) => Denial::SeenInOldCluster { name },
                None => Denial::WasInOldCluster { name },
            });
        }

        if let Some((signer, claim)) = self.highest_unconfirmed() {
            let height = claim.reach_height();
            return Err(match signer.cloned() {
                Some(signer) => Denial::ReportUnconfirmed { name, signer, reported_height: height },
                None => Denial::JumpUnconfirmed { name, stated_height: height },
            });
        }

        // An identity lease has no heights to state.
        let is_stated = self.record.policy.lease_ttl_ms.is_some() || self.is_stated();

        let signers: Vec<SignerId> = self.awaited().cloned().collect();
        let must_wait = !signers.is_empty() && (self.has_local_watermarks() || lift == Lift::OfAddedKey);
        if must_wait && (is_stated || self.can_become_exact()) {
            return Err(Denial::ReportsMissing { name, signers });
        }

        if is_stated || self.is_exact() {
            return Ok(());
        }
        Err(Denial::OldHistoryMissing {
            name,
            protocol: self.record.chain.protocol(),
            above: self.highest_duty(),
            was_there: self.key.was_in_old_cluster,
        })
    }

    /// The reports show all that the key signed.
    fn is_exact(self) -> bool {
        let are_complete = self.key.own_signers().all(|(_, signer)| signer.answer == Answer::Complete);
        let reports = self.key.own_signers().filter_map(|(_, signer)| signer.report.as_ref());
        are_complete && !self.key.open.is_newer_than(reports.map(Report::claim))
    }

    /// There is a first report, and no signer is known to have lost its local watermark.
    fn can_become_exact(self) -> bool {
        let mut answers = self.key.own_signers().map(|(_, signer)| signer.answer);
        self.key.reports().next().is_some()
            && answers.all(|answer| matches!(answer, Answer::Awaited | Answer::Complete))
    }

    /// An operator has said how far the key signed until the loss, and no report contradicts that.
    pub(super) fn is_stated(self) -> bool {
        if self.key.is_called_new && !self.key.was_in_old_cluster {
            return true;
        }
        if self.key.statements.iter().any(|statement| self.holds(statement)) {
            return true;
        }

        // Only an import raises a quarantined key above all facts, and that is a statement. An import that repeats a
        // report or an old statement is none. A key that has signed above them all here needs no further one.
        self.record.watermark.newest_duty() > Some(self.highest_duty())
    }

    fn holds(self, statement: &Statement) -> bool {
        let stated = statement.claim.duty();
        let covers_reports = self.key.reports().all(|(_, report)| report.claim().duty() <= stated);
        match statement.scope {
            Scope::Chain => covers_reports && self.signed_on_chain() <= stated,
            Scope::Key => covers_reports,
            Scope::Past => false,
        }
    }

    /// The newest reported signature of any key. Zero unless this key has a statement about its chain.
    fn signed_on_chain(self) -> u64 {
        if self.key.statements.iter().all(|statement| statement.scope != Scope::Chain) {
            return 0;
        }
        let Some(chain) = self.cluster.chains.get(&self.record.chain) else { return 0 };
        chain.signed.values().copied().max().unwrap_or(0)
    }

    /// The highest duty in any fact.
    fn highest_duty(self) -> u64 {
        let duties = self.key.positions().map(|(_, claim)| claim.duty());
        duties.fold(self.key.start_duty.max(self.signed_on_chain()), u64::max)
    }

    /// The positions that the record does not exclude. An operator must import or discard each one.
    pub(super) fn unconfirmed(self) -> impl Iterator<Item = (Option<&'a SignerId>, &'a Claim)> {
        self.key.positions().filter(move |(_, claim)| !self.record.watermark.excludes(claim))
    }

    pub(super) fn highest_unconfirmed(self) -> Option<(Option<&'a SignerId>, &'a Claim)> {
        self.unconfirmed().max_by_key(|(_, claim)| claim.reach_height())
    }

    /// The signers that may know more. An enrollment without this key is an answer only if nothing shows that the key
    /// is old: the signer may have it in another state directory.
    pub(super) fn awaited(self) -> impl Iterator<Item = &'a SignerId> {
        let silent = self.key.own_signers().filter(|(_, signer)| signer.answer == Answer::Awaited);
        silent
            .map(|(name, _)| name)
            .filter(move |name| self.key.was_in_old_cluster || !self.cluster.enrolled.contains(*name))
    }

    /// Agents and programs that use only gRPC never report. So a generic key waits only after its first report.
    fn has_local_watermarks(self) -> bool {
        if self.record.chain.protocol() != Protocol::Generic {
            return true;
        }
        let has_report = self.key.own_signers().any(|(_, signer)| signer.answer >= Answer::Incomplete);
        has_report && self.record.policy.lease_ttl_ms.is_none()
    }
}
