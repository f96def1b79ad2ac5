//! The state that a restore continues: a backup, or the data of a surviving guard node. All three commands that restore
//! read it, gather their sources and create the cluster here.

use super::old_cluster;
use super::sources::{Evidence, FloorFlags};
use super::survey::Survey;
use crate::backup;
use crate::error::{CliError, codes};
use crate::output;
use interlock_client::{GuardEndpoint, RunningNodes};
use interlock_core::State;
use interlock_core::text::word;
use interlock_disk::{DiskError, RealDisk};
use interlock_node::{
    Backup, BackupFile, EventCoverage, EventPages, NodeConfig, RestorePurpose, Roster, Survivor,
};
use interlock_restore::{FirstNode, FloorSource, Restored};
use serde::Serialize;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

pub(crate) struct Origin {
    pub(super) state: State,
    pub(super) roster: Roster,
    pub(super) view: OriginView,
    /// When the state was written. `None`: unknown.
    written_at: Option<SystemTime>,
    /// A data directory without any log entry.
    is_empty_node: bool,
    events: EventSource,
}

/// Where the full pages of the event trail are.
enum EventSource {
    Backup(Box<BackupFile>),
    Survivor(EventPages),
}

/// Programs rely on the JSON names.
#[derive(Debug, Clone, Serialize)]
pub(super) struct OriginView {
    /// `backup` or `survivor`.
    pub(super) kind: &'static str,
    pub(super) cluster_id: String,
    /// The newest log entry that it contains.
    pub(super) log_index: Option<u64>,
    /// Only for a backup.
    pub(super) saved_at_unix_seconds: Option<u64>,
    /// Why the data of the survivor may be wrong.
    pub(super) doubt: Option<String>,
}

impl Origin {
    pub(crate) fn backup(file: &Path) -> Result<Self, CliError> {
        let file = backup::open(file)?;
        let Backup { label, state } = file.backup.clone();
        let view = OriginView {
            kind: "backup",
            cluster_id: label.cluster.to_string(),
            log_index: label.applied.map(|at| at.log_index),
            saved_at_unix_seconds: Some(label.saved_at_unix_seconds),
            doubt: None,
        };
        let written_at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(label.saved_at_unix_seconds));
        Ok(Self {
            state,
            roster: label.roster,
            view,
            written_at,
            is_empty_node: false,
            events: EventSource::Backup(Box::new(file)),
        })
    }

    /// `directory` is where the survivor was read.
    pub(crate) fn survivor(survivor: Survivor, directory: &Path) -> Result<Self, CliError> {
        // Such a directory does not name the old guard nodes, so a second restore could not ask whether they run.
        old_cluster::require_no_test_restore(directory)?;

        let view = OriginView {
            kind: "survivor",
            cluster_id: survivor.identity.cluster_id.to_string(),
            log_index: survivor.last.map(|last| last.index),
            saved_at_unix_seconds: None,
            doubt: survivor.doubt,
        };
        let files = std::fs::read_dir(directory.join("log")).into_iter().flatten();
        let written_at = files.filter_map(|file| file.ok()?.metadata().ok()?.modified().ok()).max();
        Ok(Self {
            state: survivor.state,
            roster: survivor.roster,
            events: EventSource::Survivor(survivor.event_pages),
            view,
            written_at,
            is_empty_node: survivor.last.is_none(),
        })
    }

    pub(super) async fn running_nodes(&self, config: &NodeConfig) -> RunningNodes {
        let members = config.member.iter();
        let configured =
            members.map(|member| GuardEndpoint { id: member.id, address: member.client_address.clone() });
        old_cluster::find(&self.roster, configured.collect(), &config.tls).await
    }

    /// Reads the sources that the operator names, and says what they show. Creates nothing.
    pub(super) async fn survey(
        &self,
        config: &NodeConfig,
        flags: &FloorFlags,
    ) -> Result<(Evidence, Survey), CliError> {
        let revocations = interlock_node::check_revocations(&self.roster, &config.tls)?;
        if self.is_empty_node {
            output::note(
                "this guard node never started, or never joined its cluster, so its data has no keys. Use another node's data, or a backup",
            );
        } else {
            output::note(&revocations.to_string());
        }
        for signer in self.state.book().settings().in_maintenance() {
            output::note(&format!(
                "signer {signer} stays in maintenance, and gets no lease. To end that, run `interlock failover --allow {} --reason TEXT`",
                word(signer)
            ));
        }

        let mut evidence = flags.gather(&self.state, self.view.saved_at_unix_seconds).await?;
        if !flags.confirm_jump {
            let age = self.written_at.and_then(|written_at| written_at.elapsed().ok()).unwrap_or_default();
            evidence.push(FloorSource::Age { seconds: age.as_secs() }, "the age of this state".to_owned());
        }
        let survey = Survey::of(&self.state, &evidence)?;
        survey.jump_warnings().iter().for_each(|warning| output::note(warning));
        Ok((evidence, survey))
    }

    pub(super) fn create(
        &self,
        purpose: RestorePurpose,
        config: &NodeConfig,
        evidence: &Evidence,
        reason: &str,
    ) -> Result<Restored, CliError> {
        old_cluster::require_no_test_restore(&config.data_dir)?;
        let member = config
            .restored_member()
            .map_err(|error| CliError::caused(&codes::CONFIG_WRONG, "nothing was restored", error))?;
        let node = FirstNode { data_dir: config.data_dir.clone(), member };
        let restored = interlock_restore::restore(purpose, node, &self.state, &evidence.sources, reason)?;
        interlock_node::inherit_revocations(&self.roster, &config.data_dir)?;

        match self.copy_events(&config.data_dir) {
            Ok(events) => backup::warn_of_gaps(&events),
            Err(error) => {
                output::note(&format!("cannot write the older events, so reports will lack them: {error}"))
            }
        }
        Ok(restored)
    }

    fn copy_events(&self, data_dir: &Path) -> Result<EventCoverage, DiskError> {
        let target = EventPages::new(Arc::new(RealDisk), data_dir);
        match &self.events {
            EventSource::Backup(file) => Ok(file.coverage(&target.import(file.pages())?)),
            EventSource::Survivor(pages) => {
                let first_page = pages.list()?.first().copied();
                let sound =
                    self.state.trail().into_iter().flat_map(|trail| pages.newest_first(&trail.outline));
                Ok(EventCoverage::of(&self.state, first_page, &target.import(sound)?))
            }
        }
    }

    /// Creates the cluster in a temporary directory, reads it back, and deletes it. So no client can ever meet it.
    pub(super) async fn rehearse(
        &self,
        config: &NodeConfig,
        evidence: &Evidence,
    ) -> Result<Restored, CliError> {
        let scratch = tempfile::tempdir().map_err(|error| {
            CliError::caused(&codes::RECOVERY_FAILED, "cannot create a temporary directory", error)
        })?;
        let config = NodeConfig { data_dir: scratch.path().join("node"), cluster_id: None, ..config.clone() };
        let restored = self.create(RestorePurpose::Test, &config, evidence, "rehearsal")?;
        interlock_restore::survivor(&config.data_dir, &config.data_dir).await?;
        Ok(restored)
    }

    /// The restore for scripts: it asks no question, and shows one line for each key.
    pub(crate) async fn restore(
        &self,
        config: &NodeConfig,
        flags: &FloorFlags,
        reason: &str,
    ) -> Result<Restored, CliError> {
        let (evidence, survey) = self.survey(config, flags).await?;
        survey.require_covered()?;
        let purpose = old_cluster::purpose(&self.running_nodes(config).await);
        let restored = self.create(purpose, config, &evidence, reason)?;
        for (row, (_, record)) in survey.keys.iter().zip(restored.after.keys()) {
            output::note(&row.restored(&record.state));
        }
        if purpose == RestorePurpose::Test {
            return Ok(restored);
        }

        output::note(&format!(
            "cluster {} continues as cluster {}, with one node; no key signs until you lift its quarantine",
            restored.before.cluster(),
            restored.cluster
        ));
        Ok(restored)
    }
}
