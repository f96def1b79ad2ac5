//! Keeps a running signer in step with its files: starts each key that is whole, reloads, and reports the rest.

use super::chain_dir::{self, OF_SETUP};
use super::file_watch::FileWatch;
use crate::config::{ConfigError, ConfigFile, settings};
use crate::error::start::at_start;
use crate::error::{CommandError, Failure as _};
use interlock_core::KeyName;
use interlock_signer::{KeyConfig, KeyError, ReloadError, Signer, SignerConfig, StartError, StoreError};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::signal::unix::Signal;

/// A key whose cause may pass, such as a disk that is mounted late, is tried again after this time.
const RETRY_AFTER: Duration = Duration::from_secs(5);

pub(super) struct Loaded {
    path: PathBuf,
    /// `signer.toml` at the start.
    settings: toml::Table,
    has_chain_dir: bool,
    /// The directory of `interlock setup` may be absent, but only until it has existed.
    had_chains: bool,
    /// The last good content of each file. `signer.toml` comes first.
    files: Vec<(PathBuf, Vec<KeyConfig>)>,
    /// Of the files, when they were last read.
    digest: Option<String>,
    problems: Vec<Problem>,
    /// Why running keys would not start again, if files have changed since the last reload.
    unloaded: Vec<String>,
    watch: FileWatch,
    /// The first words of each report.
    title: &'static str,
}

struct Problem {
    text: String,
    /// The key that is tried again.
    retried: Option<KeyName>,
}

impl Problem {
    fn of(cause: &impl ToString) -> Self {
        Self { text: cause.to_string(), retried: None }
    }
}

impl Loaded {
    /// If no key can start, the error is that of a check of all files.
    pub(super) async fn start(path: &Path, tap: Option<&Path>) -> Result<(Self, Signer), CommandError> {
        let started = Box::pin(Self::start_whole_keys(path, tap)).await;
        started.map_err(|error| at_start(super::read(path).err().unwrap_or(error)))
    }

    async fn start_whole_keys(path: &Path, tap: Option<&Path>) -> Result<(Self, Signer), CommandError> {
        let (_, settings) = ConfigFile::read::<toml::Table>(path)?;
        let mut loaded = Self {
            path: path.to_owned(),
            has_chain_dir: settings.contains_key("chain_dir"),
            settings,
            had_chains: false,
            files: Vec::new(),
            digest: None,
            problems: Vec::new(),
            unloaded: Vec::new(),
            watch: FileWatch::default(),
            title: "keys not started",
        };
        let config = loaded.read()?;
        let (signer, failures) = Signer::start_whole_keys(&config, tap).await?;
        failures.into_iter().for_each(|(key, error)| loaded.add_failure(key, error.into()));
        loaded.finish(&signer, Some(&config));
        loaded.report_settings(&signer);
        Ok((loaded, signer))
    }

    /// Reloads at each of the `hangups`, until the signer must end.
    pub(super) async fn follow(mut self, signer: &mut Signer, mut hangups: Signal) -> CommandError {
        loop {
            let has_retries =
                signer.has_keys_to_close() || self.problems.iter().any(|problem| problem.retried.is_some());
            tokio::select! {
                lost = signer.lost() => return CommandError::SignerStopped(lost),
                Some(()) = hangups.recv() => self.reload(signer).await,
                () = self.watch.changed() => self.check_restart(signer),
                () = tokio::time::sleep(RETRY_AFTER), if has_retries => self.retry(signer).await,
                // The watch does not see a repair that keeps the size of a watermark.
                () = tokio::time::sleep(RETRY_AFTER), if !self.unloaded.is_empty() => self.check_restart(signer),
            }
        }
    }

    async fn reload(&mut self, signer: &mut Signer) {
        self.title = "keys not reloaded";
        self.problems.clear();
        self.unloaded.clear();
        let read = self.compare_settings().and_then(|()| self.has_chain_dir.then(|| self.read()).transpose());
        let config = read.unwrap_or_else(|error| {
            self.problems.push(Problem::of(&error));
            None
        });

        let before = signer.key_count();
        for (key, error) in signer.reload(&self.sections()).await {
            self.add_failure(key, error);
        }
        self.finish(signer, config.as_ref());
        if self.problems.is_empty() {
            self.report_settings(signer);
            let keys = signer.key_count();
            tracing::info!(keys, new = keys.saturating_sub(before), "keys reloaded");
        } else {
            self.check_restart(signer);
        }
    }

    /// Reports what a new process would make of the changed files. It applies nothing.
    fn check_restart(&mut self, signer: &Signer) {
        let found = self.find_restart_problems(signer);
        let found = found.unwrap_or_else(|error| vec![format!("the signer would not start again: {error}")]);
        for text in found.iter().filter(|text| !self.unloaded.contains(text)) {
            tracing::warn!("files changed: {text}");
        }
        self.unloaded = found;
        self.report(signer);
    }

    fn find_restart_problems(&mut self, signer: &Signer) -> Result<Vec<String>, ConfigError> {
        let (file, mut config) = ConfigFile::read::<SignerConfig>(&self.path)?;
        config.resolve_paths(file.directory());
        let mut paths = chain_dir::list(&file, config.chain_dir.as_deref())?;
        for path in &paths {
            // A wrong file matters here only if a running key needs it.
            config.keys.extend(chain_dir::read(path, file.directory()).unwrap_or_default());
        }
        paths.push(self.path.clone());
        self.watch = FileWatch::new(&config, file.directory(), paths);

        config.check_shared().map_err(|error| file.wrong(error.to_string()))?;
        let failures = signer.check_restart(&config).into_iter();
        Ok(failures.map(|(key, error)| format!("{}: {error}", self.files_of(&key).join(" and "))).collect())
    }

    async fn retry(&mut self, signer: &mut Signer) {
        signer.close_stopped_keys().await;
        let due = self.problems.extract_if(.., |problem| problem.retried.is_some());
        let mut due: BTreeSet<KeyName> = due.filter_map(|problem| problem.retried).collect();
        for section in self.sections().into_iter().filter(|section| due.remove(&section.name)) {
            match signer.start_key(&section).await {
                Ok(()) => tracing::info!(key = %section.name, "key started"),
                Err(error) => self.add_failure(section.name, error),
            }
        }
        self.report(signer);
    }

    fn sections(&self) -> Vec<KeyConfig> {
        self.files.iter().flat_map(|(_, sections)| sections.clone()).collect()
    }

    /// A chain file that cannot be read keeps its last good content. After an error, all files do.
    fn read(&mut self) -> Result<SignerConfig, ConfigError> {
        let (file, mut config) = ConfigFile::read::<SignerConfig>(&self.path)?;
        config.resolve_paths(file.directory());
        let chains = self.path.with_file_name(OF_SETUP);
        if self.had_chains && !chains.exists() {
            return Err(file.wrong(format!("{} is gone: put it back, or create it empty", chains.display())));
        }
        self.had_chains = chains.exists();

        let last_good: BTreeMap<_, _> = self.files.iter().map(|(path, sections)| (path, sections)).collect();
        let mut files = vec![(self.path.clone(), config.keys)];
        for path in chain_dir::list(&file, config.chain_dir.as_deref())? {
            let sections = chain_dir::read(&path, file.directory()).unwrap_or_else(|error| {
                self.problems.push(Problem::of(&error));
                last_good.get(&path).copied().cloned().unwrap_or_default()
            });
            files.push((path, sections));
        }

        config.keys = files.iter().flat_map(|(_, sections)| sections.clone()).collect();
        config.check_key_count().map_err(|error| file.wrong(error.to_string()))?;
        self.watch =
            FileWatch::new(&config, file.directory(), files.iter().map(|(path, _)| path.clone()).collect());
        self.digest = settings::digest(files.iter().map(|(path, _)| path.as_path()));
        self.files = files;
        Ok(config)
    }

    /// Names each changed setting that a reload does not apply.
    fn compare_settings(&mut self) -> Result<(), ConfigError> {
        let (_, now) = ConfigFile::read::<toml::Table>(&self.path)?;
        let applied: &[&str] = if self.has_chain_dir { &["guard", "key", "chain_dir"] } else { &["guard"] };
        let names: BTreeSet<&str> = now.keys().chain(self.settings.keys()).map(String::as_str).collect();
        let is_pending = |name: &&str| !applied.contains(name) && now.get(*name) != self.settings.get(*name);
        let pending: Vec<&str> = names.into_iter().filter(is_pending).collect();
        if !pending.is_empty() {
            self.problems.push(Problem::of(&format!(
                "{}: restart needed for {}",
                self.path.display(),
                pending.join(", ")
            )));
        }
        Ok(())
    }

    /// The names of the files that had this key at the last reload.
    fn files_of(&self, key: &KeyName) -> Vec<String> {
        let files = self.files.iter().filter(|(_, sections)| sections.iter().any(|it| it.name == *key));
        files.map(|(path, _)| path.file_name().unwrap_or_default().to_string_lossy().into_owned()).collect()
    }

    fn add_failure(&mut self, key: KeyName, error: ReloadError) {
        let files = self.files_of(&key);
        let text = format!("{}: {error}", files.join(" and "));
        let may_pass = files.len() == 1
            && match error {
                // A wrong PIN must not be repeated until the device locks itself.
                ReloadError::Start(StartError::Key { source: KeyError::Store { source, .. }, .. }) => {
                    matches!(source, StoreError::Unavailable(_))
                }
                ReloadError::Start(error) => !at_start(error).exit().prevents_restart(),
                _ => false,
            };
        self.problems.push(Problem { text, retried: may_pass.then_some(key) });
    }

    /// Logs and reports the result of a start or a reload.
    fn finish(&mut self, signer: &Signer, config: Option<&SignerConfig>) {
        // Such as a section that no key uses.
        if self.problems.is_empty()
            && let Some(Err(error)) = config.map(SignerConfig::check)
        {
            self.problems.push(Problem::of(&error));
        }
        for problem in &self.problems {
            tracing::error!("{}: {}", self.title, problem.text);
        }
        self.report(signer);
    }

    fn report_settings(&self, signer: &Signer) {
        signer.check_in().change(|report| report.settings.clone_from(&self.digest));
    }

    fn report(&self, signer: &Signer) {
        signer.check_in().change(|report| report.key_error = self.unloaded.first().cloned());
        signer.report_load_error(match &self.problems[..] {
            [] => self.unloaded.first().map(|first| format!("files changed: {first}")),
            [only] => Some(format!("{}: {}", self.title, only.text)),
            all @ [first, ..] => {
                Some(format!("{}: the log has {} causes, first {}", self.title, all.len(), first.text))
            }
        });
    }
}
