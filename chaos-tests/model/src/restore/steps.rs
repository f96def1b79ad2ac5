//! What can happen in the model of restores.

use super::world::{ADD_KEY, Directory, FIRST_CLUSTER, KEY, SIGNERS, STRIDE, World, floor, mark};
use crate::setting::reason;
use interlock_core::book::{Scope, Sources, Statement};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::{Action, ClusterId, KeyId, LocalHistory, SignerId, StateName};
use std::sync::Arc;

const MISTYPED_HEIGHT: u64 = 1_000_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Sign(usize),
    Backup,
    AddSigner,
    LoseDirectory(usize),
    /// All guard nodes are lost. A key that nothing covers gets `--skip-key`.
    Restore {
        gives_directories: bool,
        stated: Stated,
        are_outdated: bool,
    },
    /// With `--repin`, or with a new disk if the directory is lost.
    Enroll(usize),
    RunPrintedImport(usize),
    /// Imports the height of the chain.
    ImportChain,
    /// `--confirm-jump`, or `--discard-jump` for a mistyped height.
    DecideJump,
    /// Without a statement, this repeats the first `key add`.
    Add(Option<OldCluster>),
    RegisterAll,
    RemoveLostSigners,
    Lift {
        declares_lost: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stated {
    Nothing,
    Chain,
    /// The same, too far ahead to apply.
    FarChain,
    Mistyped,
    LastSignature,
    /// An export from before the last signature, too far ahead to apply.
    OldExport,
}

impl Step {
    fn sets_floor(self) -> bool {
        match self {
            Self::Restore { stated, .. } => stated != Stated::Nothing,
            Self::AddSigner
            | Self::RunPrintedImport(_)
            | Self::ImportChain
            | Self::Add(Some(OldCluster::Covered)) => true,
            _ => false,
        }
    }
}

impl World {
    pub(super) fn possible_steps(&self, steps: &mut Vec<Step>) {
        let left = self.left;
        let is_restored = self.book.continues().is_some();
        let is_quarantined = self.is_in(StateName::Quarantined);
        let mut offer = |is_possible: bool, step| steps.extend(is_possible.then_some(step));

        for (signer, directory) in self.directories.iter().enumerate() {
            let is_pinned = self.is_pinned(signer);
            // After the last restore, the second property signs.
            offer(is_pinned && left.signatures > 0 && left.restores > 0, Step::Sign(signer));
            offer(directory.is_some() && left.lost_directories > 0, Step::LoseDirectory(signer));
            offer(!is_pinned, Step::Enroll(signer));
            let has_printed = directory.as_ref().is_some_and(|directory| directory.has_reported);
            offer(is_quarantined && has_printed, Step::RunPrintedImport(signer));
        }
        offer(left.backups > 0 && left.restores > 0, Step::Backup);
        offer(left.late_signers > 0 && !is_restored, Step::AddSigner);

        let is_missing = self.record().is_none();
        offer(is_missing, Step::Add(None));
        offer(is_missing, Step::Add(Some(OldCluster::Covered)));
        // An old script says this. It is false, but one signer always keeps its directory, and disproves it.
        offer(is_missing, Step::Add(Some(OldCluster::Never)));

        // It is a duty of the operator to register all signers before a lift.
        let has_all = self.record().is_some_and(|record| record.signers.len() == self.directories.len());
        let may_lift = is_quarantined && (has_all || self.has_removed);
        let has_lost = self.directories.contains(&None);
        offer(is_quarantined && !may_lift, Step::RegisterAll);
        offer(may_lift && has_lost && left.removed_signers > 0, Step::RemoveLostSigners);
        offer(may_lift, Step::Lift { declares_lost: false });
        offer(may_lift && has_lost, Step::Lift { declares_lost: true });
        offer(is_quarantined, Step::ImportChain);
        offer(is_quarantined, Step::DecideJump);

        if left.restores > 0 {
            self.possible_restores(steps);
        }
    }

    fn possible_restores(&self, steps: &mut Vec<Step>) {
        let mut statements = vec![Stated::Nothing, Stated::Chain];
        if self.left.rare_statements > 0 {
            statements.extend([Stated::FarChain, Stated::Mistyped, Stated::LastSignature, Stated::OldExport]);
        }
        let has_signature = self.backup.key(*KEY).is_some_and(|record| record.reach_height() > 0);

        for stated in statements {
            for gives_directories in [false, true] {
                steps.push(Step::Restore { gives_directories, stated, are_outdated: false });
                if self.left.rollbacks > 0 && has_signature {
                    steps.push(Step::Restore { gives_directories, stated, are_outdated: true });
                }
            }
        }
    }

    /// `false`: the cluster has refused the step.
    pub(super) fn take(&mut self, step: Step) -> bool {
        self.has_floor |= step.sets_floor();
        match step {
            Step::Sign(signer) => {
                self.left.signatures -= 1;
                return self.sign(signer);
            }
            Step::Backup => {
                self.left.backups -= 1;
                // A directory that never enrolls here cannot show that its signer signed nothing here.
                self.is_intact &= (0..self.directories.len()).all(|signer| self.is_pinned(signer));
                self.backup = Arc::new(self.book.clone());
            }
            Step::AddSigner => {
                self.left.late_signers -= 1;
                self.directories.push(Some(Directory::new(FIRST_CLUSTER, self.height)));
                return self.take(Step::RegisterAll);
            }
            Step::LoseDirectory(signer) => {
                self.left.lost_directories -= 1;
                self.directories[signer] = None;
                self.is_intact = false;
            }
            Step::Restore { gives_directories, stated, are_outdated } => {
                if are_outdated {
                    self.left.rollbacks -= 1;
                    self.directories.fill(Some(Directory::new(FIRST_CLUSTER, 0)));
                    self.is_intact = false;
                }
                self.restore(gives_directories, stated);
            }
            Step::Enroll(signer) => self.enroll(signer),
            Step::RunPrintedImport(signer) => {
                let Some(directory) = &self.directories[signer] else { return false };
                let height = directory.claim.reach_height();
                return self.record().is_some_and(|record| record.reach_height() < height)
                    && self.import(mark(height, None));
            }
            Step::ImportChain => return self.import(floor(self.height + 1)),
            Step::DecideJump => return self.decide_jump(),
            Step::Add(old_cluster) => {
                let claim = floor(if old_cluster == Some(OldCluster::Covered) { self.height } else { 0 });
                return self.apply(Action::AddKey(AddKey { claim, old_cluster, ..ADD_KEY.clone() }));
            }
            Step::RegisterAll => return self.set_signers(self.signers(|_| true)),
            Step::RemoveLostSigners => {
                self.left.removed_signers -= 1;
                self.has_removed = true;
                return self.set_signers(self.signers(Option::is_some));
            }
            Step::Lift { declares_lost } => {
                return self.apply(Action::LiftQuarantine {
                    expected_version: self.version(),
                    attestation: reason(),
                    never_in_old_cluster: false,
                    lost_signers: self.signers(|directory| declares_lost && directory.is_none()),
                });
            }
        }
        true
    }

    fn signers(&self, is_wanted: impl Fn(&Option<Directory>) -> bool) -> Vec<SignerId> {
        let all = SIGNERS.iter().zip(&self.directories);
        all.filter(|(_, directory)| is_wanted(directory)).map(|(name, _)| name.clone()).collect()
    }

    fn set_signers(&mut self, signers: Vec<SignerId>) -> bool {
        self.apply(Action::SetSigners { expected_version: self.version(), signers, reason: reason() })
    }

    fn decide_jump(&mut self) -> bool {
        match self.book.unconfirmed_jump(*KEY) {
            Some(claim) if claim.reach_height() < MISTYPED_HEIGHT => self.import(claim),
            Some(_) => self.apply(Action::DiscardJump { expected_version: self.version(), reason: reason() }),
            None => false,
        }
    }

    fn report(&mut self, key: KeyId, signer: &SignerId, history: Option<LocalHistory>) {
        let (claim, clusters) = history.map(|history| (history.claim, history.clusters)).unzip();
        self.apply_to(
            key,
            Action::Report { signer: signer.clone(), claim, clusters: clusters.unwrap_or_default() },
        );
    }

    fn enroll(&mut self, signer: usize) {
        let cluster = self.book.cluster();
        let name = &SIGNERS[signer];
        self.report(*KEY, name, self.directories[signer].as_ref().map(Directory::history));
        self.report(KeyId::of_cluster(cluster), name, None);
        for command in self.book.implied_reports() {
            self.apply(command.action);
        }

        let Some(record) = self.record().filter(|record| record.is_registered(name)) else { return };
        let height = record.reach_height();
        match &mut self.directories[signer] {
            Some(directory) => {
                directory.clusters.push(cluster);
                directory.has_reported = true;
            }
            lost @ None => *lost = Some(Directory::new(cluster, height)),
        }
    }

    fn statement(&mut self, stated: Stated) -> Option<Statement> {
        let (height, scope, is_confirmed) = match stated {
            Stated::Nothing => return None,
            Stated::Chain if self.left.has_false_statements => (1, Scope::Chain, true),
            Stated::Chain => (self.height + 1, Scope::Chain, true),
            Stated::FarChain => (self.height + 1, Scope::Chain, false),
            Stated::Mistyped => (MISTYPED_HEIGHT, Scope::Chain, false),
            Stated::LastSignature => (self.height, Scope::Key, true),
            Stated::OldExport => (self.height.saturating_sub(STRIDE / 2), Scope::Past, false),
        };
        self.left.rare_statements -= u8::from(stated != Stated::Chain);
        Some(Statement { claim: floor(height), scope, is_confirmed })
    }

    /// As `interlock restore` does it: the rules note the sources, and then each confirmed position is imported.
    fn restore(&mut self, gives_directories: bool, stated: Stated) {
        self.left.restores -= 1;
        self.has_removed = false;
        self.directories.iter_mut().flatten().for_each(|directory| directory.has_reported = false);
        let cluster = ClusterId([self.left.restores + 1; 16]);

        let statement = self.statement(stated);
        let given = SIGNERS.iter().zip(&self.directories).filter(|_| gives_directories);
        let given: Vec<_> = given
            .filter_map(|(name, directory)| Some((name.clone(), directory.as_ref()?.history())))
            .collect();
        self.book = self.backup.restored(cluster, &reason(), self.sources(&given, statement.as_ref()));

        for (_, history) in given {
            self.import(history.claim);
        }
        if let Some(Statement { claim, is_confirmed: true, .. }) = statement {
            self.import(claim);
        }
    }

    fn sources(&self, given: &[(SignerId, LocalHistory)], statement: Option<&Statement>) -> Sources {
        let mut sources = Sources::default();
        for (signer, history) in given {
            sources.watermarks.entry(*KEY).or_default().push((Some(signer.clone()), history.clone()));
        }
        let Some(statement) = statement else { return sources };
        if self.backup.key(*KEY).is_some() {
            sources.statements.push((*KEY, statement.clone()));
        }
        if statement.scope == Scope::Chain {
            sources.chains.push((ADD_KEY.chain.clone(), statement.clone()));
        }
        sources
    }
}
