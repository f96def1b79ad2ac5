//! A signer on a simulated host: the product's own, enrolled once, restarted on the same disk.

use crate::hosts::guard::client_address;
use crate::hosts::{Clock, Health, Votes, client, program};
use crate::keys::Key;
use crate::pki::Authority;
use crate::plan::{COSIGNER_PORT, Plan, chain_host, chain_port, signer_name};
use interlock_disk::SimDisk;
use interlock_proto::{Identity, IdentityError, Role};
use interlock_signer::{EthereumSigner, Signer, SignerConfig, enroll_ethereum_on, enroll_on, repin_on};
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Where the keys of Ethereum validators are.
pub(crate) const VALIDATORS: &str = "validators";
/// Between two attempts to start.
const PAUSE: Duration = Duration::from_millis(300);

/// One signer.
#[derive(Clone)]
pub(crate) struct SignerHost {
    pub(crate) name: String,
    pub(crate) disk: SimDisk,
    pub(crate) config: SignerConfig,
    /// Every signature, written down before it leaves. Real, and no part of the simulated disk.
    pub(crate) tap: PathBuf,
    pub(crate) health: Health,
    pub(crate) clock: Clock,
    /// The operator pins the cluster that answers, before the signer starts.
    pub(crate) repins: Rc<Cell<bool>>,
    /// Of the generic key, for all signers together.
    pub(crate) votes: Votes,
}

/// Why the signers were not made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CreateError {
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error("a signer's configuration: {0}")]
    Config(#[from] toml::de::Error),
}

pub(crate) fn create(
    plan: &Plan,
    keys: &[Key],
    authority: &Authority,
    directory: &Path,
) -> Result<Vec<SignerHost>, CreateError> {
    let votes = Votes::default();
    let one = |index| {
        let name = signer_name(index);
        let mut text = process_text(plan, authority, &name)?;
        text += &if index < plan.signers {
            let program = if plan.has_program { program::config_text() } else { String::new() };
            cosigners_text(plan, index) + &keys_text(plan, keys, index) + &program
        } else {
            let folder = directory.join(VALIDATORS);
            format!(
                "[ethereum]\nlisten = '0.0.0.0:{}'\nallowed_hosts = ['*']\nkey_configurations = '{}'\n",
                client::PORT,
                folder.display()
            )
        };
        let tap = directory.join(format!("{name}.tap"));
        let (disk, health, clock, repins) = Default::default();
        Ok(SignerHost {
            name,
            disk,
            config: toml::from_str(&text)?,
            tap,
            health,
            clock,
            repins,
            votes: votes.clone(),
        })
    };
    (0..plan.signers + plan.clients()).map(one).collect()
}

/// As its operator would write it: what every signer needs.
fn process_text(plan: &Plan, authority: &Authority, name: &str) -> Result<String, CreateError> {
    let files = authority.issue(&Identity::new(name, Role::Signer)?);
    let mut text = format!(
        "state_dir = '/state'\n[tls]\nca = '{}'\ncert = '{}'\nkey = '{}'\n",
        files.ca.display(),
        files.cert.display(),
        files.key.display()
    );
    for id in 1..=plan.guards + u64::from(plan.joiner) {
        text += &format!("[[guard]]\nid = {id}\naddress = '{}'\n", client_address(id));
    }
    Ok(text)
}

fn cosigners_text(plan: &Plan, signer: usize) -> String {
    let one = |other| match signer_name(other) {
        _ if other == signer => format!("[listen]\ncosigners = '0.0.0.0:{COSIGNER_PORT}'\n"),
        name => format!("[[cosigner]]\nname = '{name}'\naddress = '{name}:{COSIGNER_PORT}'\n"),
    };
    plan.threshold.map_or_else(String::new, |_| (0..plan.signers).map(one).collect())
}

fn keys_text(plan: &Plan, keys: &[Key], signer: usize) -> String {
    let one = |(number, key): (usize, &Key)| {
        let place = match plan.threshold.filter(|_| number == 0) {
            Some(threshold) => {
                let file = key.share(signer);
                format!("[key.store]\nkind = 'share'\nfile = '{}'\nthreshold = {threshold}", file.display())
            }
            None => format!("key_file = '{}'", key.file.display()),
        };
        format!(
            "[[key]]\nname = '{}'\nchain_id = '{}'\n{place}\n[[key.node]]\nname = 'node-of-{}'\n\
             address = 'tcp://{}:{}'\n",
            key.name,
            key.chain_id,
            signer_name(signer),
            chain_host(number),
            chain_port(signer)
        )
    };
    keys.iter().enumerate().map(one).collect()
}

/// One process after the other. It never returns; the last one ends with its host.
pub(crate) async fn run(signer: SignerHost) {
    signer.health.begin();
    signer.clock.begin();
    if signer.config.generic.is_some() {
        tokio::task::spawn_local(program::run(signer.votes.clone()));
    }
    while signer.repins.get() {
        match signer.enroll(true).await {
            Ok(()) => signer.repins.set(false),
            Err(error) => {
                tracing::info!("not pinned anew: {error}");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    loop {
        match signer.live().await {
            Ok(()) => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            Err(error) => signer.health.ended(error),
        }
        // At first there is no state, and perhaps no key in the guard yet.
        if let Err(error) = signer.enroll(false).await {
            tracing::info!("not enrolled: {error}");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

impl SignerHost {
    pub(crate) fn is_of_validators(&self) -> bool {
        self.config.ethereum.is_some()
    }

    /// Runs one process as `interlock signer start` does, until it loses its disk. The error says why it did not start.
    async fn live(&self) -> Result<(), String> {
        let (disk, tap) = (Arc::new(self.disk.clone()), Some(&*self.tap));
        if self.is_of_validators() {
            let running = EthereumSigner::start_on(disk, &self.config, tap).await;
            let running = running.map_err(|error| error.to_string())?;
            self.health.runs();
            self.health.ended(running.lost().await.to_string());
            running.shutdown().await;
        } else {
            let running = Signer::start_on(disk, &self.config, tap).await;
            let running = running.map_err(|error| error.to_string())?;
            self.health.runs();
            self.health.ended(running.lost().await.to_string());
            running.shutdown().await;
        }
        Ok(())
    }

    /// As `interlock signer enroll` does, with `--repin` or without.
    async fn enroll(&self, repins: bool) -> Result<(), String> {
        if self.is_of_validators() {
            let enrolled = enroll_ethereum_on(Arc::new(self.disk.clone()), &self.config, repins).await;
            let refused = enrolled.map_err(|error| error.to_string())?.refused.into_iter().next();
            return refused.map_or(Ok(()), |refused| Err(refused.reason.to_string()));
        }
        let enrolled = if repins {
            let repinned = repin_on(&self.disk, &self.config).await;
            repinned.and_then(|repinned| repinned.refused.into_iter().next().map_or(Ok(()), Err))
        } else {
            enroll_on(&self.disk, &self.config).await.map(drop)
        };
        enrolled.map_err(|error| error.to_string())
    }
}
