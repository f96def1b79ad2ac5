//! Health and metrics of the keys with a lease.

use super::page::KeysPage;
use super::split_keys::Cosigning;
use crate::sign::{LeasedSigner, SignMetrics};
use interlock_client::{GuardSessions, KeyHealth, TlsMaterial, unix_seconds};
use interlock_health::{Check, Fault, KeyCounts, SignerProbeFacts, signer_probe};
use interlock_telemetry::metrics::{Kind, Page};
use std::sync::Arc;
use std::time::SystemTime;

pub(super) struct LeasedKeys {
    pub(super) paths: Vec<Arc<LeasedSigner>>,
    pub(super) sessions: GuardSessions,
    pub(super) cosigning: Cosigning,
}

impl LeasedKeys {
    fn health(&self) -> Vec<(&LeasedSigner, KeyHealth)> {
        self.paths.iter().filter_map(|path| Some((&**path, path.board.now()?))).collect()
    }
}

impl KeysPage for LeasedKeys {
    fn checks(&self, tls: &TlsMaterial) -> Vec<Check> {
        let mut keys = KeyCounts::default();
        for (path, health) in self.health() {
            let without_node = path.has_nodes && !health.node_connected;
            keys.all += 1;
            keys.usable += usize::from(health.fit && !without_node && !health.catching_up);
            keys.without_node += usize::from(without_node);
            keys.catching_up += usize::from(health.catching_up);
            match path.board.fault() {
                Some(Fault::Watermark) => keys.watermark_failed += 1,
                Some(_) if path.key.split().is_some() => keys.too_few_cosigners += 1,
                Some(_) => keys.store_failed += 1,
                None => {}
            }
        }
        let now = unix_seconds(SystemTime::now());
        let has_expired_certificate =
            tls.status().expiries.iter().any(|expiry| expiry.at_unix_seconds <= now);
        // All keys share the report, and there is at least one key.
        let facts = self.paths[0].board.reporter.probe_facts(&self.sessions);
        signer_probe(&SignerProbeFacts { keys, has_expired_certificate, ..facts })
    }

    fn sessions(&self) -> Vec<(u64, bool)> {
        self.sessions.read()
    }

    fn requests(&self) -> &SignMetrics {
        // All keys share these metrics, and there is at least one key.
        &self.paths[0].metrics.all
    }

    fn show(&self, page: &mut Page) {
        page.family("interlock_signer_signatures_total", Kind::Counter, "Signatures, by key and kind.");
        for path in &self.paths {
            let name = path.name.as_str();
            path.metrics
                .signatures()
                .for_each(|(kind, count)| page.sample(&[("key", name), ("kind", kind)], count));
        }
        let health = self.health();
        let mut gauge = |name, help, value: &dyn Fn(&LeasedSigner, &KeyHealth) -> Option<u64>| {
            page.family(name, Kind::Gauge, help);
            for (path, health) in &health {
                value(path, health)
                    .into_iter()
                    .for_each(|value| page.sample(&[("key", path.name.as_str())], value));
            }
        };
        gauge("interlock_signer_key_healthy", "Whether the disk and the key file work.", &|_, key| {
            Some(key.fit.into())
        });
        gauge("interlock_signer_node_connected", "Whether a validator node is connected.", &|path, key| {
            path.has_nodes.then_some(key.node_connected.into())
        });
        gauge(
            "interlock_signer_lease_held",
            "Whether this process is the holder, as far as it knows.",
            &|path, _| Some(path.lease().is_some().into()),
        );
        gauge(
            "interlock_signer_last_signed_height",
            "Height of the newest signature of this process.",
            &|_, key| Some(key.signed?.height),
        );
        gauge("interlock_signer_chain_height", "Newest height that a validator node reports.", &|_, key| {
            key.chain_height
        });
        gauge("interlock_signer_window_height", "Last height of the open reserved window.", &|path, _| {
            path.turn.try_lock().ok()?.window.up_to_height()
        });
        self.cosigning.show(page);
    }
}
