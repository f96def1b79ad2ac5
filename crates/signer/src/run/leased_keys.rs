//! Health and metrics of the keys with a lease.

use super::page::KeysPage;
use super::split_keys::Cosigning;
use crate::sign::{LeasedSigner, SignMetrics};
use interlock_client::{GuardSessions, KeyHealth, TlsMaterial, unix_seconds};
use interlock_health::{Check, Fault, KeyCounts, SignerProbeFacts, signer_probe};
use interlock_lease_engine::health::Reporter;
use interlock_telemetry::metrics::{Kind, Page};
use std::sync::Arc;
use std::time::SystemTime;
use tokio::sync::watch;

pub(super) struct LeasedKeys {
    /// A reload changes them.
    pub(super) signers: watch::Receiver<Vec<Arc<LeasedSigner>>>,
    pub(super) reporter: Reporter,
    pub(super) metrics: Arc<SignMetrics>,
    pub(super) sessions: GuardSessions,
    pub(super) cosigning: Cosigning,
}

impl LeasedKeys {
    fn health(&self) -> Vec<(Arc<LeasedSigner>, KeyHealth)> {
        self.signers
            .borrow()
            .iter()
            .filter_map(|signer| Some((Arc::clone(signer), signer.health.now()?)))
            .collect()
    }
}

impl KeysPage for LeasedKeys {
    fn checks(&self, tls: &TlsMaterial) -> Vec<Check> {
        let mut keys = KeyCounts::default();
        for (signer, health) in self.health() {
            // A load balancer sends a baker only to a signer that is ready already.
            let needs_node = signer.has_nodes && !signer.protocol.defaults().connects_per_request;
            let without_node = needs_node && !health.node_connected;
            keys.all += 1;
            keys.usable += usize::from(health.fit && !without_node && !health.catching_up);
            keys.without_node += usize::from(without_node);
            keys.catching_up += usize::from(health.catching_up);
            match signer.health.fault() {
                Some(Fault::Watermark) => keys.watermark_failed += 1,
                Some(_) if signer.is_split => keys.too_few_cosigners += 1,
                Some(_) => keys.store_failed += 1,
                None => {}
            }
        }
        let now = unix_seconds(SystemTime::now());
        let has_expired_certificate =
            tls.status().expiries.iter().any(|expiry| expiry.at_unix_seconds <= now);
        let facts = self.reporter.probe_facts(&self.sessions);
        signer_probe(&SignerProbeFacts { keys, has_expired_certificate, ..facts })
    }

    fn sessions(&self) -> Vec<(u64, bool)> {
        self.sessions.read()
    }

    fn requests(&self) -> &SignMetrics {
        &self.metrics
    }

    fn show(&self, page: &mut Page) {
        page.family("interlock_signer_signatures_total", Kind::Counter, "Signatures, by key and kind.");
        let health = self.health();
        for (signer, _) in &health {
            let name = signer.name.as_str();
            signer
                .metrics
                .signatures()
                .for_each(|(kind, count)| page.sample(&[("key", name), ("kind", kind)], count));
        }
        let mut gauge = |name, help, value: &dyn Fn(&LeasedSigner, &KeyHealth) -> Option<u64>| {
            page.family(name, Kind::Gauge, help);
            for (signer, health) in &health {
                value(signer, health)
                    .into_iter()
                    .for_each(|value| page.sample(&[("key", signer.name.as_str())], value));
            }
        };
        gauge("interlock_signer_key_healthy", "Whether the disk and the key file work.", &|_, key| {
            Some(key.fit.into())
        });
        gauge("interlock_signer_node_connected", "Whether a validator node is connected.", &|signer, key| {
            signer.has_nodes.then_some(key.node_connected.into())
        });
        gauge(
            "interlock_signer_lease_held",
            "Whether this process is the holder, as far as it knows.",
            &|signer, _| Some(signer.lease().is_some().into()),
        );
        gauge(
            "interlock_signer_last_signed_height",
            "Height of the newest signature of this process.",
            &|_, key| Some(key.signed?.height),
        );
        gauge("interlock_signer_chain_height", "Newest height that a validator node reports.", &|_, key| {
            key.chain_height
        });
        gauge("interlock_signer_window_height", "Last height of the open reserved window.", &|signer, _| {
            signer.window_height()
        });
        self.cosigning.show(page);
    }
}
