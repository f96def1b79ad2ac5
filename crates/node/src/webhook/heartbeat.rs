//! A sign of life for an outside service. A cluster that is lost cannot report that, but the service notices the
//! silence.

use super::message::Post;
use crate::cluster::Cluster;
use crate::proposer::Proposer;
use interlock_telemetry::post::Poster;
use std::sync::Arc;
use std::time::Duration;

/// A new leader sends its first sign after at most this time.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Posts after each commit of an empty entry, which takes the same way as an approval. Never returns.
pub(crate) async fn beat(
    cluster: Arc<Cluster>,
    proposer: Proposer,
    poster: Poster,
    every: Duration,
) -> String {
    let post = Post::new(cluster.local.cluster.to_string(), cluster.local.node_id);
    let body = serde_json::to_vec(&post).unwrap_or_default();
    loop {
        let mut pause = every.min(RETRY_AFTER);
        if cluster.linearizable().await.is_ok() && proposer.note(Vec::new()).await.is_ok() {
            match poster.post_json(body.clone()).await {
                Ok(()) => pause = every,
                Err(error) => tracing::warn!(webhook = %poster, %error, "heartbeat not delivered; retrying"),
            }
        }
        tokio::time::sleep(pause).await;
    }
}
