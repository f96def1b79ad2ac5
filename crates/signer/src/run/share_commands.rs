//! The commands that an operator runs on all signers of a split key at the same time. They need no guard cluster and no
//! enrollment.

use super::split_keys::{link_for_trials, open_cosigners};
use crate::config::{KeyConfig, SignerConfig};
use crate::open::{StartError, StateDirError, lock_state_dir, open_certificate, open_key};
use interlock_client::TlsMaterial;
use interlock_core::{KeyName, SignerId};
use interlock_disk::{LockError, RealDisk};
use interlock_keystores::{
    Cosigner, Dealing, DealingError, Given, KeyPlace, NewShare, Service, ShareFile, TrialError, Wanted, deal,
    serve_cosigners, sets_of, try_with,
};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Pause before a signer that did not answer is asked again.
const ASK_AGAIN: Duration = Duration::from_millis(500);
/// After its own checks, `check-shares` answers the others until none has asked for this long.
const LINGER: Duration = Duration::from_secs(3);

#[derive(Debug, thiserror::Error)]
pub enum SplitKeyError {
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("signer.toml has no [[key]] section for key {0}")]
    NoKey(KeyName),
    #[error("key {0} is not split: its [key.store] has another kind than \"share\"")]
    Whole(KeyName),
    #[error(transparent)]
    Dealing(#[from] DealingError),
}

/// This signer and some others.
#[derive(Debug)]
pub struct CheckedSet {
    pub signers: Vec<SignerId>,
    pub found: Result<(), TrialError>,
}

/// What the configuration says about one split key.
struct Settings<'a> {
    me: SignerId,
    tls: TlsMaterial,
    address: SocketAddr,
    cosigners: Vec<Arc<Cosigner>>,
    section: &'a KeyConfig,
    share: &'a ShareFile,
}

impl<'a> Settings<'a> {
    fn of(config: &'a SignerConfig, key: &KeyName) -> Result<Self, SplitKeyError> {
        config.check().map_err(StartError::from)?;
        let section = config.keys.iter().find(|section| section.name == *key);
        let section = section.ok_or_else(|| SplitKeyError::NoKey(key.clone()))?;
        let (KeyPlace::Share(share), Some(address)) = (&section.place, config.cosigner_listener(section))
        else {
            return Err(SplitKeyError::Whole(key.clone()));
        };
        let (tls, me) = open_certificate(config)?;
        let cosigners = open_cosigners(config.cosigners_of(section), &tls, &me)?;
        Ok(Self { cosigners, me, tls, address, section, share })
    }
}

/// Makes a trial signature with each set that has this signer. Waits for the others until `patience` is over. Meanwhile
/// it gives the share of this signer only for trial signatures, which no chain can use.
pub async fn check_shares(
    config: &SignerConfig,
    key: &KeyName,
    patience: Duration,
) -> Result<Vec<CheckedSet>, SplitKeyError> {
    let Settings { me, tls, address, cosigners, section, share } = Settings::of(config, key)?;
    let opened = open_key(config, section)?;
    let split = opened.split().ok_or_else(|| SplitKeyError::Whole(key.clone()))?;
    split.connect(link_for_trials(config, key, &opened, &cosigners));
    let (keys, given) = (BTreeMap::from([(opened.id(), Arc::clone(split))]), Arc::new(Given::default()));
    let mut server = JoinSet::new();
    server.spawn(serve_cosigners(
        address,
        tls,
        Service { keys: tokio::sync::watch::channel(keys).1, given: Arc::clone(&given) },
    ));
    let until = Instant::now() + patience;
    let check = async |set: Vec<&Arc<Cosigner>>| loop {
        match try_with(split, &set).await {
            Err(TrialError::Missing(_)) if Instant::now() < until => sleep(ASK_AGAIN).await,
            found => {
                let signers = [&me].into_iter().chain(set.iter().map(|cosigner| &cosigner.name));
                break CheckedSet { signers: signers.cloned().collect(), found };
            }
        }
    };
    let (others, mut checked) = (usize::from(share.threshold) - 1, Vec::new());
    for set in sets_of(&cosigners, others) {
        checked.push(check(set).await);
    }
    // A share file does not say its threshold.
    if let Some(smaller) = sets_of(&cosigners, others - 1).find(|set| !set.is_empty())
        && let CheckedSet { signers, found: Ok(()) } = check(smaller).await
    {
        checked.push(CheckedSet { signers, found: Err(TrialError::ThresholdTooHigh) });
    }
    let mut answered = None;
    while answered.replace(given.signed.get()) != Some(given.signed.get()) && Instant::now() < until {
        sleep(LINGER).await;
    }
    Ok(checked)
}

/// Makes a new share of this key together with all its cosigners, with the `threshold` of the configuration. Each
/// section with the same public key and cosigners gets it. The signer must not run, and cannot start meanwhile.
pub async fn make_shares(
    config: &SignerConfig,
    key: &KeyName,
    (wanted, code_file): (Wanted, Option<&Path>),
    patience: Duration,
) -> Result<NewShare, SplitKeyError> {
    let Settings { me, tls, address, cosigners, section, share } = Settings::of(config, key)?;
    let _lock = match lock_state_dir(&RealDisk, &config.state_dir) {
        // A signer that is not enrolled does not start.
        Err(StateDirError::Missing { .. }) => None,
        Err(StateDirError::Lock(LockError::Held { holder, .. })) => Err(DealingError::SignerRuns(holder))?,
        locked => Some(locked.map_err(StartError::from)?),
    };
    let others = config.keys.iter().filter_map(|other| match &other.place {
        KeyPlace::Share(share) if other.name != *key && config.has_same_cosigners(other, section) => {
            Some((other.name.as_str(), share.clone()))
        }
        _ => None,
    });
    let sections = [(key.as_str(), share.clone())].into_iter().chain(others).collect();
    let signers = cosigners.iter().map(|cosigner| &cosigner.name).chain([&me]).cloned().collect();
    let dealing = Dealing { wanted, me, signers, chain_id: section.chain_id.as_str(), sections, code_file };
    Ok(Box::pin(deal(dealing, (address, tls, &cosigners), patience)).await?)
}
