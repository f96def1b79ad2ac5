//! Requests to a cloud service over HTTP, with retries.
//!
//! Invariant: a test or debug build asks only this machine. So a test cannot reach a cloud or a metadata address, even
//! if it does not configure an address.

use crate::repeat::spread;
use crate::server::log_text;
use interlock_http::{BlockingClient, Client, HttpError, Request, Settings, StatusCode, Target};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;
use zeroize::Zeroizing;

/// Longest time for one answer, unless the operator chose another.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// Enough for a page of a list with long descriptions.
const ANSWER_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Most attempts for one request.
const ATTEMPTS: u32 = 8;
/// Pause after the first attempt. Each further one is twice as long.
const PAUSE: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 200 });
/// Longest pause, even if the service asks for more.
const PAUSE_MAX: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 30 });

/// Why a request failed. Has no part of a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) reason: String,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// An operator must change something.
    Lasting,
    /// The service answers, but is overloaded.
    Busy { retry_after: Option<Duration> },
    /// The service is unreachable.
    Unreachable,
}

impl Failure {
    pub(super) fn lasting(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), kind: Kind::Lasting }
    }

    pub(super) fn busy(reason: impl Into<String>) -> Self {
        Self { reason: reason.into(), kind: Kind::Busy { retry_after: None } }
    }
}

/// How to reach a service.
#[derive(Debug, Clone, Copy)]
pub(super) struct ServiceSettings<'a> {
    pub(super) timeout: Duration,
    /// PEM file with the CAs of the service; absent: the CAs that this machine trusts.
    pub(super) authorities: Option<&'a Path>,
    /// For metadata addresses: they have no TLS, and requests to them do not leave the host of the machine.
    pub(super) allows_http: bool,
}

impl Default for ServiceSettings<'_> {
    fn default() -> Self {
        Self { timeout: TIMEOUT, authorities: None, allows_http: false }
    }
}

/// One service, over a connection that stays open between requests. Only one thread uses it.
pub(super) struct Service {
    client: BlockingClient,
    /// For errors.
    address: String,
    authority: String,
}

impl Service {
    pub(super) fn open(address: &str, service_settings: ServiceSettings<'_>) -> Result<Self, Failure> {
        let target = allowed_target(address, service_settings.allows_http)?;
        let settings = Settings {
            authorities: service_settings.authorities,
            certificate: None,
            timeout: service_settings.timeout,
            answer_bytes_max: ANSWER_BYTES_MAX,
            reuse: true,
        };
        let shown = target.to_string();
        let authority = target.authority();
        let failed = |reason: String| Failure::lasting(format!("{shown}: {reason}"));
        let client = Client::new(target, &settings).map_err(|error| failed(error.to_string()))?;
        let client = BlockingClient::new(client).map_err(|error| failed(error.to_string()))?;
        Ok(Self { client, address: shown, authority })
    }

    /// Host and port, as in the header `Host`.
    pub(super) fn authority(&self) -> &str {
        &self.authority
    }

    /// Sends a new `request` until `read` returns a result or a lasting failure, or until there were too many attempts.
    /// `read` does not get answers of an overloaded service.
    pub(super) fn ask<T>(
        &self,
        request: impl Fn() -> Result<Request, Failure>,
        read: impl Fn(StatusCode, &[u8]) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut pause = PAUSE;
        let mut attempt = 1;
        loop {
            let failure = match request().and_then(|request| self.ask_once(request, &read)) {
                Err(failure) if failure.kind != Kind::Lasting && attempt < ATTEMPTS => failure,
                result => return result,
            };
            let wanted = match failure.kind {
                Kind::Busy { retry_after: Some(wanted) } => wanted,
                _ => spread(pause),
            };
            sleep(wanted.min(PAUSE_MAX));
            pause *= 2;
            attempt += 1;
        }
    }

    fn ask_once<T>(
        &self,
        request: Request,
        read: &impl Fn(StatusCode, &[u8]) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let unreachable = |error: HttpError| Failure {
            reason: format!("{}: {error}", self.address),
            kind: if matches!(error, HttpError::TooLong { .. }) { Kind::Lasting } else { Kind::Unreachable },
        };
        let answer = self.client.send(request).map_err(unreachable)?;
        let status = answer.status;
        let retry_after = answer.retry_after;
        let is_busy = status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error();
        if is_busy {
            let reason = format!("{}: HTTP status {}", self.address, status.as_u16());
            return Err(Failure { reason, kind: Kind::Busy { retry_after } });
        }
        let body = Zeroizing::new(answer.body.map_err(unreachable)?.to_vec());
        read(status, &body).map_err(|failure| Failure {
            reason: format!("{}: {}", self.address, log_text(&failure.reason)),
            ..failure
        })
    }
}

/// Parses an address, and checks that it may be asked.
fn allowed_target(address: &str, allows_http: bool) -> Result<Target, Failure> {
    let refused = |reason: &str| Failure::lasting(format!("endpoint {}: {reason}", log_text(address)));
    let target = Target::private(address, allows_http).map_err(|error| refused(&error.to_string()))?;
    if cfg!(any(test, debug_assertions)) && !target.is_here() {
        return Err(Failure::lasting(format!(
            "{target} is not on this machine: a debug build asks no cloud; run `cargo build --release`"
        )));
    }
    Ok(target)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stand_in::{Said, serve};
    use serde_json::json;
    use std::sync::atomic::{AtomicU32, Ordering};

    fn ask(answer: impl Fn(u32) -> Said + Send + Sync + 'static) -> (Result<(), Failure>, u32) {
        let asked = std::sync::Arc::new(AtomicU32::new(0));
        let count = std::sync::Arc::clone(&asked);
        let address = serve(move |_| answer(count.fetch_add(1, Ordering::Relaxed) + 1));
        let service = Service::open(&address, ServiceSettings::default()).unwrap();
        let read = |status: StatusCode, _: &[u8]| match status {
            StatusCode::OK => Ok(()),
            _ => Err(Failure::lasting("no\nsuch thing")),
        };
        let result = service.ask(|| Ok(Request::get("/")), read);
        (result, asked.load(Ordering::Relaxed))
    }

    /// Tries names and an IP address of other machines.
    #[test]
    fn a_test_cannot_ask_another_machine() {
        for address in ["https://cloud.invalid", "http://192.0.2.1", "https://127.0.0.1.cloud.invalid"] {
            let service_settings = ServiceSettings { allows_http: true, ..ServiceSettings::default() };
            let Err(failure) = Service::open(address, service_settings) else { panic!("{address} is open") };
            assert!(failure.reason.contains("asks no cloud"), "{failure:?}");
        }
    }

    #[test]
    fn a_busy_service_is_asked_again_and_one_that_refuses_is_not() {
        let busy = |status| move |count| Said::Json(if count < 4 { status } else { 200 }, json!({}));
        assert_eq!(ask(busy(503)), (Ok(()), 4));
        assert_eq!(ask(busy(429)), (Ok(()), 4));
        let (refused, count) = ask(busy(404));
        assert!(refused.unwrap_err().reason.ends_with(": no such thing") && count == 1);
        let (broken, count) = ask(|_| Said::Json(500, json!("sEcReT")));
        let broken = broken.unwrap_err();
        assert!(count == ATTEMPTS && broken.reason.ends_with("HTTP status 500"), "{broken:?}");
        assert_eq!(ask(|count| if count < 3 { Said::Gone } else { Said::Json(200, json!({})) }).0, Ok(()));
        assert_eq!(ask(|_| Said::Gone).0.unwrap_err().kind, Kind::Unreachable);
    }

    #[test]
    fn an_answer_that_breaks_off_is_requested_again() {
        const CUT: &str = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{";
        assert_eq!(
            ask(|count| if count < 3 { Said::Raw(CUT) } else { Said::Json(200, json!({})) }),
            (Ok(()), 3)
        );
        assert_eq!(ask(|_| Said::Raw(CUT)).0.unwrap_err().kind, Kind::Unreachable);
    }

    #[test]
    fn a_service_gets_the_pause_that_it_asks_for_up_to_a_limit() {
        const WAIT: &str =
            "HTTP/1.1 429 x\r\nRetry-After: 120\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
        let since = std::time::Instant::now();
        assert_eq!(
            ask(|count| if count == 1 { Said::Raw(WAIT) } else { Said::Json(200, json!({})) }).0,
            Ok(())
        );
        assert!((PAUSE_MAX..Duration::from_secs(120)).contains(&since.elapsed()));
    }
}
