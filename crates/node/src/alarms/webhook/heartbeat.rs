//! A sign of life for an outside service. A cluster cannot report that it is lost, or that its alarms reach no
//! receiver. But the service notices the silence.

use super::link::Link;
use super::message::Post;
use crate::common::metrics::WebhookMetrics;
use crate::config::Webhook;
use crate::consensus::cluster::Cluster;
use crate::consensus::proposer::Proposer;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A new leader sends its first sign after at most this time.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Posts after each commit of an empty entry, which takes the same way as an approval. Never returns.
pub(crate) async fn beat(
    cluster: Arc<Cluster>,
    proposer: Proposer,
    settings: Webhook,
    metrics: Arc<WebhookMetrics>,
) -> String {
    let mut link = Link::new(&settings, &metrics);
    let post = Post::new(cluster.local.cluster.to_string(), cluster.local.node_id);
    let body = serde_json::to_vec(&post).unwrap_or_default();
    let mut probed_at = Instant::now();
    loop {
        let mut pause = settings.every().min(RETRY_AFTER);
        let is_alive = cluster.linearizable().await.is_ok()
            && !metrics.receivers.are_alarms_blocked()
            && proposer.note(Vec::new()).await.is_ok();
        if is_alive {
            match link.post(&body).await {
                Ok(_) => pause = settings.every(),
                Err(failure) => tracing::warn!(error = failure.why, "heartbeat not delivered; retrying"),
            }
        } else if probed_at.elapsed() >= link.probe_after() {
            drop(link.probe().await);
            probed_at = Instant::now();
        }
        tokio::time::sleep(pause).await;
    }
}
