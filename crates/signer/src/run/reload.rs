//! Changes the keys of a running signer, one by one. The other keys keep their connections and their leases.

use super::{Port, RunningKey, Signer};
use crate::config::{ConfigError, KEYS_MAX, KeyConfig, SignerConfig, Taken};
use crate::enroll::{EnrollError, enroll_missing};
use crate::open::{
    KeyFailures, OpenKey, Sections, StartError, check_files, has_watermark, open_key, open_whole,
};
use interlock_core::KeyName;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Instant;

#[derive(Debug, thiserror::Error)]
pub enum ReloadError {
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Enroll(#[from] EnrollError),
    #[error("key {key}: restart needed for {setting}")]
    RestartNeeded { key: KeyName, setting: &'static str },
    #[error("the key runs, but would not start again: {0}")]
    WouldNotStart(StartError),
    #[error("key {key} runs, but would not start again: {} is gone", path.display())]
    WatermarkGone { key: KeyName, path: PathBuf },
    #[error("key {key} runs, but would not start again: no valid file has it. To remove it, reload")]
    SectionGone { key: KeyName },
    #[error("a write of the removed key {key} has not ended: check the disk, and reload")]
    StillClosing { key: KeyName },
    #[error("key {key} has a second local watermark as {other}: keep only the one that signed last")]
    TwoWatermarks { key: KeyName, other: KeyName },
    #[error("with its removed keys, this process would have more than {KEYS_MAX}: restart it")]
    TooManyKeys,
}

impl Signer {
    /// Makes the running keys match `sections`, and enrolls the new ones. A key with an error does not start, or keeps
    /// its last good settings.
    ///
    /// It blocks while keys are opened, so call it outside the worker threads of the runtime.
    pub async fn reload(&mut self, sections: &[KeyConfig]) -> KeyFailures<ReloadError> {
        self.close_stopped_keys().await;
        let mut failures = KeyFailures::new();
        let mut wanted = BTreeMap::new();
        for section in sections {
            if wanted.insert(&section.name, section).is_some() {
                let key = section.name.clone();
                failures.push((key.clone(), ConfigError::DuplicateKey { key }.into()));
            }
        }
        for key in &self.keys {
            let checked = wanted.get(&key.section.name).map(|new| self.check_change(key, new, sections));
            failures.extend(checked.and_then(Result::err).map(|error| (key.section.name.clone(), error)));
        }

        let failed: BTreeSet<KeyName> = failures.iter().map(|(name, _)| name.clone()).collect();
        for section in sections.iter().filter(|it| !failed.contains(&it.name)) {
            self.move_cosigners(section);
        }
        self.stop_keys(|old| {
            let has_changed = |new: &&KeyConfig| new.nodes != old.nodes || new.witness != old.witness;
            !failed.contains(&old.name) && wanted.get(&old.name).is_none_or(has_changed)
        })
        .await;
        self.show_keys();

        // Keys that ran here come first, so that a new key cannot take their validator nodes.
        let mut whole: Vec<&KeyConfig> = sections.iter().filter(|it| !failed.contains(&it.name)).collect();
        whole.sort_by_cached_key(|section| self.index_of(&section.name).is_none());
        for section in whole {
            if let Err(error) = self.start_key(section).await {
                failures.push((section.name.clone(), error));
            }
        }
        self.close_stopped_keys().await;
        failures
    }

    /// Gives the cosigners of a running key their new addresses. The key signs on.
    fn move_cosigners(&mut self, new: &KeyConfig) {
        let Some(index) = self.index_of(&new.name) else { return };
        let key = &mut self.keys[index];

        let before = self.config.cosigners_of(&key.section);
        for moved in self.config.cosigners_of(new).iter().filter(|it| !before.contains(it)) {
            if let Some(cosigner) = key.cosigners.iter().find(|it| it.name == moved.name) {
                cosigner.address.set(&moved.address);
            }
        }
        key.section.cosigners.clone_from(&new.cosigners);
    }

    /// Starts one key, unless it runs. It blocks like [`Self::reload`].
    pub async fn start_key(&mut self, section: &KeyConfig) -> Result<(), ReloadError> {
        let index = self.index_of(&section.name);
        if index.is_some_and(|index| self.keys[index].adapters.is_some()) {
            return Ok(());
        }
        self.config.check_key(section)?;
        let mut taken = Taken::default();
        self.active().map(|key| &key.section).chain([section]).try_for_each(|it| taken.add(it))?;

        if let Some(index) = index {
            let port = self.open_port(section).await?;
            let key = &mut self.keys[index];
            key.adapters = Some(port.connect(section, &key.signer));
            key.section = section.clone();
        } else {
            let (to_start, parts) = self.open_new(section).await?.into_parts();
            let cosigners = self.cosigning.open(&self.config, section, &mut self.process)?;
            let port = self.open_port(section).await?;
            self.run_key(self.started.add(to_start), parts, port, cosigners);
        }
        self.show_keys();
        Ok(())
    }

    /// Lets the guard cluster show why keys are left out. `None`: none is.
    pub fn report_load_error(&self, error: Option<String>) {
        self.started.reporter.change(|report| {
            let has_changed = report.load_error != error;
            report.load_error = error;
            has_changed
        });
    }

    async fn open_port(&mut self, section: &KeyConfig) -> Result<Port, StartError> {
        self.ports.open(&*self.disk, &self.config, section, self.process.stop.subscribe()).await
    }

    fn index_of(&self, name: &KeyName) -> Option<usize> {
        self.keys.iter().position(|key| key.section.name == *name)
    }

    /// Checks the `new` section of a key that ran here, among `all` new sections.
    fn check_change(&self, key: &RunningKey, new: &KeyConfig, all: &[KeyConfig]) -> Result<(), ReloadError> {
        self.config.check_key(new)?;
        if let Some(setting) = needs_restart(&self.config, &key.section, new) {
            return Err(ReloadError::RestartNeeded { key: new.name.clone(), setting });
        }
        if new.nodes != key.section.nodes {
            for other in all.iter().filter(|other| other.name != new.name) {
                let mut taken = Taken::default();
                taken.add(other)?;
                taken.check(new)?;
            }
        }
        self.check_files(&self.config, new)
    }

    /// The running keys that a new process with this configuration would not start. It blocks like [`Self::reload`].
    pub fn check_restart(&self, config: &SignerConfig) -> KeyFailures<ReloadError> {
        let sections: BTreeMap<_, _> = config.keys.iter().map(|section| (&section.name, section)).collect();
        let mut failures = KeyFailures::new();
        for key in self.active().map(|key| &key.section.name) {
            let checked = match sections.get(key) {
                Some(section) => self.check_files(config, section),
                None => Err(ReloadError::SectionGone { key: key.clone() }),
            };
            failures.extend(checked.err().map(|error| (key.clone(), error)));
        }
        failures
    }

    fn check_files(&self, config: &SignerConfig, section: &KeyConfig) -> Result<(), ReloadError> {
        let files = check_files(&*self.disk, config, section).map_err(ReloadError::WouldNotStart)?;
        match files.missing_watermark {
            Some(path) => Err(ReloadError::WatermarkGone { key: section.name.clone(), path }),
            None => Ok(()),
        }
    }

    async fn open_new<'a>(&self, section: &'a KeyConfig) -> Result<OpenKey<'a>, ReloadError> {
        if self.keys.len() + self.closed.len() >= KEYS_MAX {
            return Err(ReloadError::TooManyKeys);
        }
        self.wait_for_closed_keys().await?;

        let Self { disk, config, process, .. } = self;
        let key = section.name.clone();
        let pinned = process.guard.cluster();
        let mut others = Sections::default();
        self.keys.iter().try_for_each(|key| others.add(&key.section.name, &key.signer.key))?;

        // A key that was configured before may have lost its watermark, so only an operator enrolls it (S6).
        let known = config.keys.iter().map(|at_start| &at_start.name).chain(self.closed.keys());
        if !known.clone().any(|name| *name == key) {
            // Before the enrollment, which would give the watermark of a running key to a second section.
            others.check(&key, &*open_key(config, section)?)?;
            let alone = SignerConfig { keys: vec![section.clone()], ..config.clone() };
            enroll_missing(&**disk, &alone, &process.me.signer, &process.leader, Some(pinned)).await?;
        }

        let until = Instant::now() + config.timing.key_store_timeout();
        let opened = open_whole(&**disk, config, section, &process.me.signer, until, &others)?;
        let mut idle = known.filter(|it| **it != key && self.index_of(it).is_none());
        if let Some(other) = idle.find(|other| has_watermark(&**disk, config, other, opened.key.id())) {
            return Err(ReloadError::TwoWatermarks { key, other: other.clone() });
        }
        match opened.watermark.cluster() {
            found if found == pinned => Ok(opened),
            found => Err(StartError::TwoClusters { key, pinned, found }.into()),
        }
    }
}

/// The first changed setting that the signer of a key is built from.
pub fn needs_restart(config: &SignerConfig, old: &KeyConfig, new: &KeyConfig) -> Option<&'static str> {
    // Without `..`, so that a new setting does not compile until it is considered here.
    let KeyConfig {
        name: _,
        chain_id,
        testnet_run,
        protocol,
        place,
        undecided,
        nodes,
        witness: _,
        cosigners: _,
    } = old;
    let changes = [
        ("chain_id", *chain_id != new.chain_id),
        ("testnet_run", *testnet_run != new.testnet_run),
        ("protocol", *protocol != new.protocol),
        ("key_file, public_key or [key.store]", format!("{place:?}") != format!("{:?}", new.place)),
        ("undecided", *undecided != new.undecided),
        ("its first or last [[key.node]]", nodes.is_empty() != new.nodes.is_empty()),
        ("the names of its cosigners", !config.has_same_cosigners(old, new)),
    ];
    changes.into_iter().find(|(_, has_changed)| *has_changed).map(|(setting, _)| setting)
}
