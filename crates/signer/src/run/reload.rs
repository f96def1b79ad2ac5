//! Changes the keys of a running signer. The other keys keep their connections and their leases.
//!
//! A key that is removed only loses its validator nodes and its lease. Its signer stays until the process ends, and is
//! used again if the key comes back: only it knows what the key signed in a reserved window.

use super::{Adapters, Signer};
use crate::config::{KEYS_MAX, KeyConfig, KeyProtocol, SignerConfig};
use crate::enroll::enroll_missing;
use crate::open::{OpenKey, Sections, StartError, open_key, open_keys};
use interlock_core::KeyName;
use std::collections::BTreeMap;
use std::error::Error;
use tokio::task::JoinSet;

impl Signer {
    /// Makes the running keys match `sections`, and enrolls the new ones. `Err` is the reason why they could not be
    /// read. After any error, the keys stay as they were, and the guard cluster shows the cause.
    ///
    /// It blocks while new keys are opened, so call it outside the worker threads of the runtime.
    pub async fn reload(&mut self, sections: Result<Vec<KeyConfig>, String>) -> Result<(), String> {
        let reloaded = match sections {
            Ok(sections) => self.change_keys(sections).await.map_err(|error| error.to_string()),
            Err(problem) => Err(problem),
        };
        let error = reloaded.clone().err().map(|problem| format!("keys not reloaded: {problem}"));
        let reporter = &self.keys[0].signer.health.reporter;
        reporter.change(|report| std::mem::replace(&mut report.load_error, error) != report.load_error);
        reloaded
    }

    async fn change_keys(&mut self, keys: Vec<KeyConfig>) -> Result<(), Box<dyn Error>> {
        let config = SignerConfig { keys, ..self.config.clone() };
        config.check()?;
        let mut wanted: BTreeMap<&KeyName, &KeyConfig> =
            config.keys.iter().map(|key| (&key.name, key)).collect();
        let new = self.new_sections(&wanted)?;
        let opened = self.open_new(&new).await?;
        // Nothing can fail from here on.
        self.stop_keys(|old| {
            wanted.get(&old.name).is_none_or(|new| new.nodes != old.nodes || new.witness != old.witness)
        })
        .await;
        for key in self.keys.iter_mut().filter(|key| key.adapters.is_none()) {
            let Some(section) = wanted.remove(&key.section.name) else { continue };
            key.adapters = Some(Adapters::start(section, &key.signer, &self.connection_key, JoinSet::new()));
            key.section = section.clone();
        }
        for (to_start, parts) in opened.into_iter().map(OpenKey::into_parts) {
            let signer = self.started.add(to_start, &mut self.process.background);
            self.run_key(signer, parts, JoinSet::new());
        }
        self.show_keys();
        tracing::info!(keys = config.keys.len(), new = new.keys.len(), "keys reloaded");
        Ok(())
    }

    /// The configuration of the keys that never ran here. It is an error if a change needs a new process.
    fn new_sections(&self, wanted: &BTreeMap<&KeyName, &KeyConfig>) -> Result<SignerConfig, String> {
        let mut new = wanted.clone();
        let needs_restart = |name, what| Err(format!("key {name}: {what}: restart the signer"));
        for old in self.keys.iter().map(|key| &key.section) {
            match new.remove(&old.name) {
                Some(section) if fixed_part(section) != fixed_part(old) => {
                    return needs_restart(&old.name, "a reload changes only its nodes and its witness");
                }
                None if old.protocol != KeyProtocol::Cometbft => {
                    return needs_restart(&old.name, "a reload removes only CometBFT keys");
                }
                _ => {}
            }
        }
        if let Some(other) = new.values().find(|key| key.protocol != KeyProtocol::Cometbft) {
            return needs_restart(&other.name, "a reload adds only CometBFT keys");
        }
        if self.keys.len() + new.len() > KEYS_MAX {
            return Err(format!(
                "with its removed keys, this process would have more than {KEYS_MAX}: restart it"
            ));
        }
        Ok(SignerConfig { keys: new.into_values().cloned().collect(), ..self.config.clone() })
    }

    async fn open_new<'a>(&self, new: &'a SignerConfig) -> Result<Vec<OpenKey<'a>>, Box<dyn Error>> {
        // Before the enrollment, which would give the watermark of a running key to a second section.
        let mut sections = Sections::default();
        self.keys.iter().try_for_each(|key| sections.add(&key.section.name, &key.signer.key))?;
        new.keys.iter().try_for_each(|key| sections.add(&key.name, &*open_key(new, key)?))?;
        let signer = &self.process.me.signer;
        let pinned = self.process.guard.cluster();
        enroll_missing(&*self.disk, new, signer, &self.process.leader, Some(pinned)).await?;
        let opened = open_keys(&*self.disk, new, signer)?;
        // Again, because a key file can change between two reads.
        let mut sections = Sections::default();
        self.keys.iter().try_for_each(|key| sections.add(&key.section.name, &key.signer.key))?;
        for OpenKey { config, key, watermark, .. } in &opened {
            sections.add(&config.name, key)?;
            let found = watermark.cluster();
            if found != pinned {
                return Err(StartError::TwoClusters { key: config.name.clone(), pinned, found }.into());
            }
        }
        Ok(opened)
    }
}

/// What the signer of a key is built from.
fn fixed_part(key: &KeyConfig) -> impl PartialEq {
    (key.chain(), key.place.to_string(), key.undecided, key.nodes.is_empty())
}
