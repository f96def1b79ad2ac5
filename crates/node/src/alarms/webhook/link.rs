//! The one way to a receiver, for alarms, signs of life and tests.
//!
//! Each attempt reads the secrets again, so a new secret needs no restart. Each attempt also records its outcome, from
//! which health knows whether the receiver works.

use crate::common::metrics::WebhookMetrics;
use crate::config::{Format, Receiver, Webhook};
use interlock_telemetry::http::Token;
use interlock_telemetry::post::{PostError, Poster};
use std::sync::Arc;
use std::time::Duration;

const PROBE_EVERY: Duration = Duration::from_secs(60);
/// Shorter than the time after which a problem is reported. So one failure sends no warning.
const PROBE_AFTER_FAILURE: Duration = Duration::from_secs(5);

/// Why an attempt failed.
#[derive(Debug)]
pub(super) struct Failure {
    /// One line without secrets. It begins with the receiver or with the setting.
    pub(super) why: String,
    /// Whether the same post may succeed later.
    pub(super) may_pass: bool,
    /// The pause that the receiver asks for.
    pub(super) retry_after: Option<Duration>,
}

pub(super) struct Link {
    pub(super) receiver: Receiver,
    settings: Webhook,
    metrics: Arc<WebhookMetrics>,
    /// Its place in the states of the receivers.
    index: usize,
    probe_after: Duration,
}

impl Link {
    pub(super) fn new(settings: &Webhook, metrics: &Arc<WebhookMetrics>) -> Self {
        Self {
            receiver: settings.receiver(),
            settings: settings.clone(),
            metrics: Arc::clone(metrics),
            index: metrics.receivers.add(settings.format != Format::Heartbeat),
            probe_after: Duration::ZERO,
        }
    }

    /// Posts once. Returns the address of the receiver, without its secret parts.
    pub(super) async fn post(&mut self, body: &[u8]) -> Result<String, Failure> {
        let outcome = self.try_post(body).await;
        self.record(outcome.as_ref().err());
        outcome
    }

    /// Takes each step of a post up to the request. The people behind the receiver see nothing.
    pub(super) async fn probe(&mut self) -> Result<(), Failure> {
        let outcome = self.try_connect().await;
        self.record(outcome.as_ref().err());
        outcome
    }

    /// The time from the newest attempt to the next probe.
    pub(super) fn probe_after(&self) -> Duration {
        self.probe_after
    }

    async fn try_connect(&self) -> Result<(), Failure> {
        let (poster, _) = self.open().await?;
        poster.connect().await.map_err(|error| self.failure(&poster, None, &error))
    }

    async fn try_post(&mut self, body: &[u8]) -> Result<String, Failure> {
        let (poster, token) = self.open().await?;
        let token = token.as_ref();
        let mut sent = poster.post_json(self.receiver.addressed(body, token)).await;

        if let Err(PostError::Refused { status, body: answer, .. }) = &sent {
            if self.receiver.update_chat(answer) {
                let chat_id = self.receiver.chat();
                tracing::warn!(webhook = %poster, chat_id, "the chat has a new ID: change chat_id in node.toml");
                sent = poster.post_json(self.receiver.addressed(body, token)).await;
            } else if self.settings.format == Format::Heartbeat && matches!(status.as_u16(), 404 | 405) {
                // Uptime Kuma before 2.0 takes only GET.
                sent = poster.get().await;
            }
        }

        sent.map_err(|error| self.failure(&poster, token, &error))?;
        Ok(poster.to_string())
    }

    async fn open(&self) -> Result<(Poster, Option<Token>), Failure> {
        let settings = self.settings.clone();
        let opened = interlock_host::try_blocking(move || settings.open()).await;
        opened.map_err(|why| Failure { why, may_pass: true, retry_after: None })
    }

    fn failure(&self, poster: &Poster, token: Option<&Token>, error: &PostError) -> Failure {
        let mut failure =
            Failure { why: format!("{poster}: {error}"), may_pass: error.may_pass(), retry_after: None };
        let PostError::Refused { status, retry_after, body } = error else { return failure };

        if let Some(reason) = self.receiver.reason(body, token) {
            failure.why += &format!(": {reason}");
        }
        // An operator can replace the secret meanwhile.
        failure.may_pass |= self.receiver.refuses_secret(status.as_u16(), body);
        failure.retry_after = retry_after.or_else(|| self.receiver.retry_after(status.as_u16(), body));
        failure
    }

    fn record(&mut self, failure: Option<&Failure>) {
        let (outcome, probe_after) = match failure {
            None => (Ok(()), PROBE_EVERY),
            Some(failure) => (Err(failure.why.clone()), PROBE_AFTER_FAILURE),
        };
        self.metrics.receivers.record(self.index, outcome);
        self.probe_after = probe_after;
    }
}
