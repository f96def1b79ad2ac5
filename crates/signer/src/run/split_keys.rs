//! Connects split keys to the guard cluster and to the other signers.

use super::Process;
use crate::config::{ConfigError, CosignerConfig, KeyConfig, SignerConfig};
use crate::open::StartError;
use crate::sign::LeasedSigner;
use interlock_client::{GuardSessions, TlsMaterial};
use interlock_core::{KeyId, KeyName, SignerId};
use interlock_gate::SchemeKey;
use interlock_gate::watermark::Watermark;
use interlock_keystores::{
    Cosigner, Given, Link, Service, SplitKey, StoredKey, keep_describing, old_shares, serve_cosigners,
};
use interlock_telemetry::metrics::{Kind, Page};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// If the leader has not answered for this long, the lease may have moved unnoticed.
const VIEW_AGE_MAX: Duration = Duration::from_secs(3);
const OLD_SHARES_EVERY: Duration = Duration::from_secs(5);

/// The other signers, and what this one does for them.
#[derive(Clone, Default)]
pub(super) struct Cosigning {
    /// Keys with the same cosigner use one connection. It closes with the last of them.
    connections: watch::Sender<Vec<Weak<Cosigner>>>,
    listens: bool,
    given: Arc<Given>,
    /// The keys whose share the other signers can ask for.
    pub(super) served: watch::Sender<BTreeMap<KeyId, Arc<SplitKey>>>,
}

impl Cosigning {
    fn cosigners(&self) -> Vec<Arc<Cosigner>> {
        self.connections.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    /// Returns the cosigners of a key. With the first split key, this signer begins to answer others.
    pub(super) fn open(
        &mut self,
        config: &SignerConfig,
        key: &KeyConfig,
        process: &mut Process,
    ) -> Result<Vec<Arc<Cosigner>>, StartError> {
        let mut all = self.cosigners();
        let mut cosigners = open_cosigners(config.cosigners_of(key), &process.tls, &process.me.signer)?;
        for cosigner in &mut cosigners {
            match all
                .iter()
                .find(|open| open.name == cosigner.name && open.address.get() == cosigner.address.get())
            {
                Some(open) => *cosigner = Arc::clone(open),
                None => all.push(Arc::clone(cosigner)),
            }
        }
        self.connections.send_replace(all.iter().map(Arc::downgrade).collect());

        if !self.listens
            && let Some(address) = config.cosigner_listener(key)
        {
            self.listens = true;
            let service = Service { keys: self.served.subscribe(), given: Arc::clone(&self.given) };
            process.background.spawn(serve_cosigners(address, process.tls.clone(), service));
        }
        Ok(cosigners)
    }

    /// Lets the signer use its share, if it has one. `watermark` has what it gave the share for.
    pub(super) fn connect(
        cosigners: &[Arc<Cosigner>],
        signer: &Arc<LeasedSigner>,
        stored: &StoredKey,
        watermark: Option<Arc<Mutex<Watermark>>>,
        sessions: GuardSessions,
        background: &mut JoinSet<()>,
    ) {
        // Only a key that can be split may have had a share.
        if matches!(signer.key.public_key(), SchemeKey::Ed25519(_)) {
            background.spawn(keep_describing(signer.guard.clone(), signer.key.id(), stored.split().cloned()));
        }
        let (Some(split), Some(watermark)) = (stored.split(), watermark) else { return };
        let of_key = Arc::downgrade(signer);
        split.connect(Link {
            name: signer.name.clone(),
            key: signer.key.id(),
            chain_id: signer.chain_id.clone(),
            view: signer.view.clone(),
            hears_leader: Box::new(move || {
                sessions.leader_silent_for().is_some_and(|time| time < VIEW_AGE_MAX)
            }),
            watermark: Some(watermark),
            cosigners: cosigners.to_vec(),
            timeout: signer.timing.key_store_timeout(),
            state_lock: Weak::clone(&signer.state_lock),
            lost: Box::new(move |reason| {
                if let Some(signer) = of_key.upgrade() {
                    signer.health.lose_shares();
                    signer.lose_watermark(reason);
                }
            }),
        });
        background.spawn(signer.health.clone().follow_shares(split.shares()));
        background.spawn(Arc::clone(split).keep_trying());
        background.spawn(Arc::clone(split).keep_surveying());
    }
}

/// Runs until its task is aborted. If the directory cannot be read, the last report stays.
pub(super) async fn report_old_shares(file: PathBuf, report: impl Fn(bool)) {
    loop {
        let file = file.clone();
        if let Ok(found) = interlock_host::try_blocking(move || old_shares(&file)).await {
            report(!found.is_empty());
        }
        tokio::time::sleep(OLD_SHARES_EVERY).await;
    }
}

/// Opens the connections to the other signers.
pub(super) fn open_cosigners(
    cosigners: &[CosignerConfig],
    tls: &TlsMaterial,
    me: &SignerId,
) -> Result<Vec<Arc<Cosigner>>, StartError> {
    if cosigners.iter().any(|cosigner| cosigner.name == *me) {
        return Err(StartError::OwnCosigner { name: me.clone() });
    }
    let open = |cosigner: &CosignerConfig| {
        let invalid = || ConfigError::Split { problem: format!("cosigner {} is invalid", cosigner.name) };
        Ok(Cosigner::new(&cosigner.name, &cosigner.address, tls).map(Arc::new).ok_or_else(invalid)?)
    };
    cosigners.iter().map(open).collect()
}

/// Without news from guard nodes and without a watermark, a share signs only trials.
pub(super) fn link_for_trials(
    config: &SignerConfig,
    name: &KeyName,
    key: &StoredKey,
    cosigners: &[Arc<Cosigner>],
) -> Link {
    Link {
        name: name.clone(),
        key: key.id(),
        // No message of a chain is signed, so it does not matter which chain it is.
        chain_id: config.keys[0].chain_id.clone(),
        view: watch::channel(None).1,
        hears_leader: Box::new(|| false),
        watermark: None,
        cosigners: cosigners.to_vec(),
        timeout: config.timing.key_store_timeout(),
        state_lock: Weak::new(),
        lost: Box::new(|_| {}),
    }
}

impl Cosigning {
    pub(super) fn show(&self, page: &mut Page) {
        // Two keys may give one cosigner different addresses, but a page has each series once.
        let mut cosigners = self.cosigners();
        cosigners.sort_by(|left, right| left.name.cmp(&right.name));
        cosigners.dedup_by(|left, right| left.name == right.name);
        if cosigners.is_empty() {
            return;
        }
        let help = "Requests to other signers of split keys for their part of a signature, by outcome.";
        page.family("interlock_signer_share_requests_total", Kind::Counter, help);
        for cosigner in &cosigners {
            let name = cosigner.name.as_str();
            cosigner
                .outcomes()
                .for_each(|(outcome, count)| page.sample(&[("cosigner", name), ("outcome", outcome)], count));
        }
        let help = "Time from a request to another signer to its part of the signature.";
        page.family("interlock_signer_share_duration_seconds", Kind::Histogram, help);
        for cosigner in &cosigners {
            page.histogram(&[("cosigner", cosigner.name.as_str())], &cosigner.answered);
        }
        let help = "Requests of other signers for the share of this one, by outcome.";
        page.family("interlock_signer_shares_given_total", Kind::Counter, help);
        page.sample(&[("outcome", "signed")], self.given.signed.get());
        page.sample(&[("outcome", "refused")], self.given.refused.get());
    }
}
