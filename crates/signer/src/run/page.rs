//! Serves health and metrics of a signer over HTTP. Every client that reaches the port can read the health. Only this
//! machine and clients with the token can read the metrics, unless [`KeysPage::is_open_to`] allows more. The paths are
//! the same as on a guard node.
//!
//! Signing never waits for this server. If the port is in use, the server tries again while the signer signs. The part
//! that every client can read names no key.

use crate::sign::SignMetrics;
use axum::Router;
use axum::extract::{ConnectInfo, RawQuery, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::serve::ListenerExt as _;
use interlock_client::{Of, TlsMaterial, unix_seconds};
use interlock_core::{ClusterId, SignerId};
use interlock_health::{Check, render};
use interlock_telemetry::http::{Bounded, Token, is_verbose, may_read, ready};
use interlock_telemetry::metrics::{self, Kind, Page, show_process};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::sleep;

/// If the port is in use, the server tries again after this pause.
const LISTEN_AGAIN: Duration = Duration::from_secs(1);

/// What a signer shows about its keys, in addition to what every signer shows.
pub(crate) trait KeysPage: Send + Sync + 'static {
    /// The conditions for signing, and for taking a lease.
    fn checks(&self, tls: &TlsMaterial) -> Vec<Check>;
    /// The guard nodes, and whether there is a session with each.
    fn sessions(&self) -> Vec<(u64, bool)>;
    fn requests(&self) -> &SignMetrics;
    fn show(&self, page: &mut Page);
    /// Whether other machines may read metrics without the token.
    fn is_open_to(&self, _: &HeaderMap) -> bool {
        false
    }
}

/// The data that the server shows.
pub(crate) struct Site<K> {
    pub(crate) signer: SignerId,
    pub(crate) cluster: ClusterId,
    pub(crate) keys: K,
    pub(crate) tls: TlsMaterial,
    /// The token with which other machines can read the metrics. `None`: they cannot.
    pub(crate) token: Option<Token>,
    pub(crate) started_at: SystemTime,
}

/// Serves until its task is aborted.
pub(crate) async fn serve(address: SocketAddr, site: Site<impl KeysPage>) {
    let router = Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz))
        .route("/metrics", get(show_metrics))
        .with_state(Arc::new(site))
        .into_make_service_with_connect_info::<SocketAddr>();
    let mut has_logged = false;
    loop {
        match interlock_host::listen(address) {
            Ok(listener) => {
                tracing::info!(%address, "serving health and metrics");
                // axum gives handlers the address of a client only through `tap_io`.
                let ended = axum::serve(Bounded::new(listener).tap_io(|_| ()), router.clone()).await;
                tracing::error!(%address, ?ended, "stopped serving health and metrics");
            }
            Err(error) if has_logged => tracing::debug!(%address, "listen.http: {error}"),
            Err(error) => {
                has_logged = true;
                tracing::error!(%address, "listen.http: no health and metrics while the port is in use: {error}");
            }
        }
        sleep(LISTEN_AGAIN).await;
    }
}

async fn readyz<K: KeysPage>(
    State(site): State<Arc<Site<K>>>,
    RawQuery(query): RawQuery,
) -> (StatusCode, String) {
    ready(render(&site.keys.checks(&site.tls), is_verbose(query.as_deref())))
}

async fn show_metrics<K: KeysPage>(
    State(site): State<Arc<Site<K>>>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
) -> Response {
    match may_read(from.ip(), &headers, site.token.as_ref()) {
        Err(why) if !site.keys.is_open_to(&headers) => {
            (StatusCode::FORBIDDEN, format!("{why}\n")).into_response()
        }
        _ => ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], site.page()).into_response(),
    }
}

impl<K: KeysPage> Site<K> {
    fn page(&self) -> String {
        let mut page = Page::default();
        page.family("interlock_signer_build_info", Kind::Gauge, "The program that runs; always 1.");
        page.sample(&[("signer", self.signer.as_str()), ("version", env!("CARGO_PKG_VERSION"))], 1);
        let help = "The guard cluster of this signer; always 1.";
        page.family("interlock_signer_cluster_info", Kind::Gauge, help);
        page.sample(&[("cluster_id", &self.cluster.to_string())], 1);
        let help = "Whether a guard node is connected, by node.";
        page.family("interlock_signer_guard_connected", Kind::Gauge, help);
        for (node, open) in self.keys.sessions() {
            page.sample(&[("node", &node.to_string())], u8::from(open));
        }
        show_requests(&mut page, self.keys.requests());
        self.keys.show(&mut page);
        show_certificates(&mut page, &self.signer, &self.tls);
        show_process(&mut page);
        let help = "When the process started, in seconds since 1970.";
        page.single("process_start_time_seconds", Kind::Gauge, help, unix_seconds(self.started_at));
        page.into_text()
    }
}

fn show_requests(page: &mut Page, counted: &SignMetrics) {
    let help = "Sign requests of validator nodes, by outcome.";
    page.family("interlock_signer_requests_total", Kind::Counter, help);
    counted.outcomes().for_each(|(outcome, count)| page.sample(&[("outcome", outcome)], count));
    let help = "Requests refused by a rule of the guard cluster, or by the local watermark (S7).";
    page.family("interlock_signer_refusals_total", Kind::Counter, help);
    counted.refusals().for_each(|(rule, name, count)| page.sample(&[("rule", &rule), ("name", name)], count));
    let help = "Time from the request to the signature.";
    page.family("interlock_signer_signature_duration_seconds", Kind::Histogram, help);
    page.histogram(&[], &counted.signed);
    let help = "Durable writes of local watermarks.";
    page.family("interlock_signer_watermark_write_duration_seconds", Kind::Histogram, help);
    page.histogram(&[], &counted.watermark_written);
}

/// The time until the certificates of this signer expire.
fn show_certificates(page: &mut Page, signer: &SignerId, tls: &TlsMaterial) {
    let (status, now) = (tls.status(), unix_seconds(SystemTime::now()));
    let ends =
        |of| Some(status.expiries.iter().find(|expiry| expiry.of == of)?.at_unix_seconds.saturating_sub(now));
    let help = "Seconds until a signer's certificate expires; negative afterwards.";
    page.family("interlock_signer_certificate_expires_in_seconds", Kind::Gauge, help);
    ends(Of::Own).into_iter().for_each(|left| page.sample(&[("signer", signer.as_str())], left));
    let help = "Seconds until the trusted CA expires; negative afterwards.";
    page.family("interlock_signer_authority_expires_in_seconds", Kind::Gauge, help);
    ends(Of::Authority).into_iter().for_each(|left| page.sample(&[], left));
    let help = "Whether the new certificate files are unusable; the old certificates stay in use.";
    let is_wrong = u8::from(status.problem.is_some());
    page.single("interlock_signer_certificate_files_wrong", Kind::Gauge, help, is_wrong);
}
