//! The client of a key store that is reached over HTTP.

use interlock_gate::StoreError;
use interlock_http::{BlockingClient, Client, HttpError, Request, Settings, StatusCode, Target};
use std::fmt::Display;
use std::time::Duration;

/// For a store that signs.
pub(super) const SIGNING: Settings<'static> = Settings {
    authorities: None,
    certificate: None,
    // A validator node waits longer. The caller that needs the signature gives up sooner.
    timeout: Duration::from_secs(4),
    // Enough for a key with hundreds of versions.
    answer_bytes_max: 256 * 1024,
    reuse: true,
};
/// Longest part of an answer that an error repeats.
const LOG_TEXT_CHARS_MAX: usize = 300;

/// One server, over connections that stay open between requests.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) client: BlockingClient,
}

impl Server {
    /// Reads the certificates. Call it on the thread of the store.
    pub(super) fn open(target: Target, settings: &Settings<'_>) -> Result<Self, StoreError> {
        Self::of(Client::new(target, settings))
    }

    /// Like [`Self::open`]. As in the SDKs of clouds, the proxy of the environment comes first.
    pub(super) fn of_cloud(target: Target, settings: &Settings<'_>) -> Result<Self, StoreError> {
        Self::of(Client::new(target, settings).map(Client::with_proxy_first))
    }

    fn of(client: Result<Client, impl Display>) -> Result<Self, StoreError> {
        let client = BlockingClient::new(client.map_err(|error| StoreError::Refused(error.to_string()))?);
        Ok(Self { client: client.map_err(|error| StoreError::Unavailable(error.to_string()))? })
    }

    /// Sends a request once, without a retry.
    pub(super) fn ask(&self, request: Request) -> Result<(StatusCode, Vec<u8>), StoreError> {
        let answer = self.client.send(request);
        let answer = answer.and_then(|answer| Ok((answer.status, answer.body?.to_vec())));
        answer.map_err(|error| match error {
            HttpError::Path | HttpError::TooLong { .. } => StoreError::Unavailable(error.to_string()),
            _ => StoreError::Interrupted(error.to_string()),
        })
    }
}

/// Whether other clients of these services repeat a request after this status.
pub(super) fn may_pass(status: StatusCode) -> bool {
    // Vault sends 412 while a new token has not reached all servers.
    matches!(status.as_u16(), 408 | 412 | 429 | 500 | 502..600)
}

pub(super) fn failure(status: StatusCode, problem: String) -> StoreError {
    if may_pass(status) { StoreError::Interrupted(problem) } else { StoreError::Unavailable(problem) }
}

/// Text from a server, as one short line for a log.
pub(super) fn log_text(text: &str) -> String {
    let parts: Vec<_> = text.split(interlock_core::text::is_hidden).filter(|part| !part.is_empty()).collect();
    parts.join(" ").chars().take(LOG_TEXT_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_server_becomes_one_short_line() {
        assert_eq!(log_text("\none\r\n\ttwo\u{1b}three\n"), "one two three");
        assert_eq!(log_text(&"\u{20ac}".repeat(1_000)), "\u{20ac}".repeat(LOG_TEXT_CHARS_MAX));
    }
}
