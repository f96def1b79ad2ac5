//! The state that a restore continues: a backup, or the data of a surviving guard node. All three commands that restore
//! read it, gather their sources and create the cluster here.

use super::error::ProcedureError;
use super::old_cluster;
use super::sources::{Evidence, Sources};
use super::survey::Survey;
use crate::{FirstNode, FloorSource, Restored};
use interlock_client::{GuardEndpoint, RunningNodes};
use interlock_core::State;
use interlock_core::text::word;
use interlock_disk::{DiskError, RealDisk};
use interlock_node::{
    Backup, BackupFile, EventCoverage, EventPages, NodeConfig, RestorePurpose, Roster, Survivor,
};
use serde::Serialize;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Takes what an operator should know, but what stops no restore.
#[derive(Debug, Clone, Copy)]
pub struct Notes {
    pub text: fn(&str),
    /// Gets the pages of events that the new cluster has, and those that it lacks.
    pub events: fn(&EventCoverage),
}

pub struct Origin {
    pub(super) notes: Notes,
    pub(super) state: State,
    pub roster: Roster,
    pub view: OriginView,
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
pub struct OriginView {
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
    pub fn backup(file: BackupFile, notes: Notes) -> Self {
        let Backup { label, state } = file.backup.clone();
        let view = OriginView {
            kind: "backup",
            cluster_id: label.cluster.to_string(),
            log_index: label.applied.map(|at| at.log_index),
            saved_at_unix_seconds: Some(label.saved_at_unix_seconds),
            doubt: None,
        };
        let written_at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(label.saved_at_unix_seconds));
        Self {
            notes,
            state,
            roster: label.roster,
            view,
            written_at,
            is_empty_node: false,
            events: EventSource::Backup(Box::new(file)),
        }
    }

    /// `directory` is where the survivor was read.
    pub fn survivor(survivor: Survivor, directory: &Path, notes: Notes) -> Result<Self, ProcedureError> {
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
            notes,
            state: survivor.state,
            roster: survivor.roster,
            events: EventSource::Survivor(survivor.event_pages),
            view,
            written_at,
            is_empty_node: survivor.last.is_none(),
        })
    }

    pub async fn running_nodes(&self, config: &NodeConfig) -> RunningNodes {
        let members = config.member.iter();
        let configured =
            members.map(|member| GuardEndpoint { id: member.id, address: member.client_address.clone() });
        old_cluster::find(&self.roster, configured.collect(), &config.tls, self.notes.text).await
    }

    /// Reads the sources that the operator names, and says what they show. Creates nothing.
    pub async fn survey(
        &self,
        config: &NodeConfig,
        sources: &Sources,
    ) -> Result<(Evidence, Survey), ProcedureError> {
        let revocations = interlock_node::check_revocations(&self.roster, &self.state, &config.tls)?;
        if self.is_empty_node {
            (self.notes.text)(
                "this guard node never started, or never joined its cluster, so its data has no keys. Use another node's data, or a backup",
            );
        } else {
            (self.notes.text)(&revocations.to_string());
        }
        for signer in self.state.book().settings().in_maintenance() {
            (self.notes.text)(&format!(
                "signer {signer} stays in maintenance, and gets no lease. To end that, run `interlock failover --allow {} --reason TEXT`",
                word(signer)
            ));
        }

        let mut evidence = sources.gather(&self.state, self.view.saved_at_unix_seconds).await?;
        if !sources.confirm_jump {
            let age = self.written_at.and_then(|written_at| written_at.elapsed().ok()).unwrap_or_default();
            evidence.push(FloorSource::Age { seconds: age.as_secs() }, "the age of this state".to_owned());
        }
        let survey = Survey::of(&self.state, &evidence)?;
        survey.jump_warnings().iter().for_each(|warning| (self.notes.text)(warning));
        Ok((evidence, survey))
    }

    pub fn create(
        &self,
        purpose: RestorePurpose,
        config: &NodeConfig,
        evidence: &Evidence,
        reason: &str,
    ) -> Result<Restored, ProcedureError> {
        old_cluster::require_no_test_restore(&config.data_dir)?;
        let member = config.restored_member().map_err(ProcedureError::Config)?;
        let node = FirstNode { data_dir: config.data_dir.clone(), member };
        let state = self.state.clone().with_alarms(interlock_node::alarms_of_lost_cluster(&self.roster));
        let restored = crate::restore(purpose, node, &state, &evidence.sources, reason)?;
        interlock_node::inherit_revocations(&self.roster, &config.data_dir)?;

        match self.copy_events(&config.data_dir) {
            Ok(events) => (self.notes.events)(&events),
            Err(error) => (self.notes.text)(&format!(
                "cannot write the older events, so reports will lack them: {error}"
            )),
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
    pub async fn rehearse(
        &self,
        config: &NodeConfig,
        evidence: &Evidence,
    ) -> Result<Restored, ProcedureError> {
        let scratch = tempfile::tempdir().map_err(ProcedureError::Scratch)?;
        let config = NodeConfig { data_dir: scratch.path().join("node"), cluster_id: None, ..config.clone() };
        let restored = self.create(RestorePurpose::Test, &config, evidence, "rehearsal")?;
        crate::survivor(&config.data_dir, &config.data_dir).await?;
        Ok(restored)
    }

    /// The restore for scripts: it asks no question, and shows one line for each key.
    pub async fn restore(
        &self,
        config: &NodeConfig,
        sources: &Sources,
        reason: &str,
    ) -> Result<Restored, ProcedureError> {
        let (evidence, survey) = self.survey(config, sources).await?;
        survey.require_covered()?;
        let purpose = old_cluster::purpose(&self.running_nodes(config).await, self.notes.text);
        let restored = self.create(purpose, config, &evidence, reason)?;
        for (row, (_, record)) in survey.keys.iter().zip(restored.after.keys()) {
            (self.notes.text)(&row.restored(&record.state));
        }
        if purpose == RestorePurpose::Test {
            return Ok(restored);
        }

        (self.notes.text)(&format!(
            "cluster {} continues as cluster {}, with one node; no key signs until you lift its quarantine",
            restored.before.cluster(),
            restored.cluster
        ));
        Ok(restored)
    }
}
