//! Connects split keys to the guard cluster and to the other signers.

use super::Process;
use crate::config::{ConfigError, CosignerConfig, SignerConfig};
use crate::open::StartError;
use crate::sign::LeasedSigner;
use interlock_client::{GuardSessions, TlsMaterial};
use interlock_core::{KeyId, KeyName, SignerId};
use interlock_gate::SchemeKey;
use interlock_gate::watermark::Watermark;
use interlock_keystores::{
    Cosigner, Given, Link, Service, SplitKey, StoredKey, keep_describing, serve_cosigners,
};
use interlock_telemetry::metrics::{Kind, Page};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// If the leader has not answered for this long, the lease may have moved unnoticed.
const VIEW_AGE_MAX: Duration = Duration::from_secs(3);

/// The other signers, and what this one does for them.
#[derive(Clone)]
pub(super) struct Cosigning {
    cosigners: Vec<Arc<Cosigner>>,
    given: Arc<Given>,
    /// The keys whose share the other signers can ask for.
    pub(super) served: watch::Sender<BTreeMap<KeyId, Arc<SplitKey>>>,
}

impl Cosigning {
    /// Starts to answer the other signers.
    pub(super) fn start(config: &SignerConfig, process: &mut Process) -> Result<Self, StartError> {
        let cosigners = cosigners_of(config, &process.tls, &process.me.signer)?;
        let cosigning = Self { cosigners, given: Arc::default(), served: watch::Sender::default() };
        if let Some(address) = config.listen.cosigners {
            let service = Service { keys: cosigning.served.subscribe(), given: Arc::clone(&cosigning.given) };
            let names = cosigning.cosigners.iter().map(|it| it.name.clone()).collect();
            process.background.spawn(serve_cosigners(address, process.tls.clone(), names, service));
        }
        Ok(cosigning)
    }

    /// Lets the signer use its share, if it has one. `watermark` has what it gave the share for.
    pub(super) fn connect(
        &self,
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
            cosigners: self.cosigners.clone(),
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

/// Opens the connections to the other signers.
pub(super) fn cosigners_of(
    config: &SignerConfig,
    tls: &TlsMaterial,
    me: &SignerId,
) -> Result<Vec<Arc<Cosigner>>, StartError> {
    if config.cosigners.iter().any(|cosigner| cosigner.name == *me) {
        return Err(StartError::OwnCosigner { name: me.clone() });
    }
    let open = |cosigner: &CosignerConfig| {
        let invalid = || ConfigError::Split { problem: format!("cosigner {} is invalid", cosigner.name) };
        Ok(Cosigner::new(&cosigner.name, &cosigner.address, tls).map(Arc::new).ok_or_else(invalid)?)
    };
    config.cosigners.iter().map(open).collect()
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
        if self.cosigners.is_empty() {
            return;
        }
        let help = "Requests to other signers of split keys for their part of a signature, by outcome.";
        page.family("interlock_signer_share_requests_total", Kind::Counter, help);
        for cosigner in &self.cosigners {
            let name = cosigner.name.as_str();
            cosigner
                .outcomes()
                .for_each(|(outcome, count)| page.sample(&[("cosigner", name), ("outcome", outcome)], count));
        }
        let help = "Time from a request to another signer to its part of the signature.";
        page.family("interlock_signer_share_duration_seconds", Kind::Histogram, help);
        for cosigner in &self.cosigners {
            page.histogram(&[("cosigner", cosigner.name.as_str())], &cosigner.answered);
        }
        let help = "Requests of other signers for the share of this one, by outcome.";
        page.family("interlock_signer_shares_given_total", Kind::Counter, help);
        page.sample(&[("outcome", "signed")], self.given.signed.get());
        page.sample(&[("outcome", "refused")], self.given.refused.get());
    }
}
