//! Collects spans, and posts them in batches.

use super::SpanData;
use super::encode::{Resource, request};
use crate::post::{PostError, Poster};
use interlock_http::StatusCode;
use std::time::Duration;
use tokio::sync::mpsc;
use tracing::{info, warn};

/// Spans in one post.
const BATCH_MAX: usize = 512;
/// Spans within this time are sent together.
const GATHER: Duration = Duration::from_millis(500);
/// Most attempts for one batch. Meanwhile, new spans wait in the queue.
const ATTEMPTS: u32 = 5;
/// Pause after the first attempt. Each further one is twice as long.
const PAUSE: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 1_000 });
/// Longest pause, even if the collector asks for more.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Runs until the process ends. If the collector does not accept a batch after some attempts, the batch is dropped. The
/// first failure is logged, and later ones only after a success.
pub(super) async fn run(poster: Poster, resource: Resource, mut waiting: mpsc::Receiver<SpanData>) {
    // Without random numbers, start from the process ID: span IDs only have to differ within a trace.
    let mut last_id = getrandom::u64().unwrap_or(u64::from(std::process::id()) << 32);
    let mut next_id = || {
        // Zero is not a valid ID.
        last_id = last_id.wrapping_add(1).max(1);
        last_id
    };
    let mut dropped = 0_u64;
    let mut spans = Vec::new();
    while waiting.recv_many(&mut spans, BATCH_MAX).await > 0 {
        if spans.len() < BATCH_MAX {
            tokio::time::sleep(GATHER).await;
            let room = BATCH_MAX - spans.len();
            spans.extend(std::iter::from_fn(|| waiting.try_recv().ok()).take(room));
        }
        let count = spans.len() as u64;
        let numbered: Vec<(SpanData, u64)> = spans.drain(..).map(|span| (span, next_id())).collect();
        match post(&poster, request(&resource, &numbered).to_string().into_bytes()).await {
            Ok(()) if dropped > 0 => {
                info!(collector = %poster, dropped, "the OTLP collector accepts traces again");
                dropped = 0;
            }
            Ok(()) => {}
            Err(error) => {
                if dropped == 0 {
                    warn!(collector = %poster, %error, "the OTLP collector does not accept traces: dropping them");
                }
                dropped += count;
            }
        }
    }
}

/// Posts a batch, and repeats it after failures that may pass.
async fn post(poster: &Poster, body: Vec<u8>) -> Result<(), PostError> {
    let mut pause = PAUSE;
    for _ in 1..ATTEMPTS {
        let wanted = match poster.post_json(body.clone()).await {
            Err(PostError::Refused { retry_after: Some(wanted), status, .. }) if may_retry(status) => wanted,
            Err(PostError::Refused { status, .. }) if may_retry(status) => pause,
            Err(PostError::Http(_)) => pause,
            posted => return posted,
        };
        tokio::time::sleep(wanted.min(PAUSE_MAX)).await;
        pause *= 2;
    }
    poster.post_json(body).await
}

/// Whether a post may be repeated after this status. The specification of OTLP allows it only for these four.
fn may_retry(status: StatusCode) -> bool {
    matches!(status.as_u16(), 429 | 502 | 503 | 504)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::post::Options;
    use interlock_http::header::{HeaderName, HeaderValue};
    use interlock_testkit::http_server::{Server, response};

    /// A collector that gives these answers. Returns its address too.
    fn collector(answers: &'static [&'static str]) -> (String, Server) {
        let mut statuses = answers.iter();
        let server = Server::start_for(answers.len(), move |request| {
            assert_eq!(request.header("api-key"), Some("k3y"));
            response(statuses.next().unwrap(), "")
        });
        (server.url(), server)
    }

    #[tokio::test]
    async fn a_batch_is_repeated_while_the_collector_is_busy_and_not_after_a_refusal() {
        let options =
            Options { authorities: None, token: None, allow_http: false, timeout: Duration::from_secs(30) };
        for (answers, is_taken) in [
            (&["503 x", "429 x\r\nRetry-After: 0", "502 x", "200 x"][..], true),
            (&["400 x"], false),
            (&["503 x"; ATTEMPTS as usize], false),
        ] {
            let (address, asked) = collector(answers);
            let key = (HeaderName::from_static("api-key"), HeaderValue::from_static("k3y"));
            let poster = Poster::new(&address, &options).unwrap().with_headers(vec![key]);
            assert_eq!(post(&poster, b"spans".to_vec()).await.is_ok(), is_taken);
            let bodies: Vec<_> = asked.end().into_iter().map(|request| request.body).collect();
            assert_eq!(bodies, vec![b"spans".to_vec(); answers.len()]);
        }
    }
}
