//! Health and metrics of a signer of Ethereum validators. They have Interlock's names and also Web3Signer's names, so
//! that its dashboards and alerts still work. They never name a key.

use super::api::Api;
use crate::http_server::Hosts;
use crate::run::KeysPage;
use crate::sign::SignMetrics;
use axum::http::HeaderMap;
use interlock_client::TlsMaterial;
use interlock_health::Check;
use interlock_telemetry::metrics::{Kind, Page};
use std::sync::Arc;

/// The keys without a lease of this process.
pub(super) struct SharedKeys {
    pub(super) api: Arc<Api>,
    /// Values of `Host` with which other machines may read metrics without the token.
    pub(super) hosts: Hosts,
}

impl KeysPage for SharedKeys {
    fn checks(&self, _: &TlsMaterial) -> Vec<Check> {
        self.api.probe().into()
    }

    fn sessions(&self) -> Vec<(u64, bool)> {
        self.api.keys.standing.sessions().map(|sessions| sessions.read()).unwrap_or_default()
    }

    fn requests(&self) -> &SignMetrics {
        &self.api.keys.shared_signer.metrics
    }

    fn is_open_to(&self, headers: &HeaderMap) -> bool {
        self.hosts.allow(headers)
    }

    fn show(&self, page: &mut Page) {
        let (counts, times, keys) =
            (&self.api.counts, &self.api.keys.shared_signer.times, self.api.keys.count());
        page.family("process_release", Kind::Gauge, "The program that runs; always 1.");
        page.sample(&[("version", env!("CARGO_PKG_VERSION"))], 1);
        let loaded = "Keys that sign.";
        page.single("signing_signers_loaded_count", Kind::Gauge, loaded, keys.keys_loaded);
        let help = "Enrolled keys that should sign here, but have no private key on this machine.";
        page.single("interlock_signer_keys_missing", Kind::Gauge, help, self.api.keys.missing());
        if let Some(witness) = &self.api.witness {
            let help = "Beacon nodes that answered about the last epoch.";
            page.single("interlock_signer_beacon_nodes_answering", Kind::Gauge, help, witness.answering());
        }
        page.family("signing_bls_signing_duration", Kind::Histogram, "One BLS signature.");
        page.histogram(&[], &times.signatures);
        for (name, help, count) in [
            ("signing_bls_missing_identifier_count_total", "Requests for unknown keys.", &counts.missing_key),
            ("http_bls_malformed_request_count_total", "Unreadable requests.", &counts.malformed),
            (
                "eth2_slashingprotection_permitted_signings_total",
                "Signed blocks and attestations.",
                &counts.permitted,
            ),
            (
                "eth2_slashingprotection_prevented_signings_total",
                "Refused blocks and attestations.",
                &counts.prevented,
            ),
        ] {
            page.single(name, Kind::Counter, help, count.get());
        }
        let help = "Time to get an approval and write the local watermark.";
        page.family("eth2_slashingprotection_database_duration", Kind::Histogram, help);
        for (operation, took) in ["block", "attestation"].into_iter().zip(&times.approvals) {
            page.histogram(&[("signingOperation", operation)], took);
        }
    }
}
