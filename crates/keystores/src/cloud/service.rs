//! Requests to a service for secrets or credentials, with retries.
//!
//! Invariant: a test or debug build asks no cloud but one on this machine. So a test cannot reach a cloud or a metadata
//! address, even if it does not configure an address.

use crate::repeat::spread;
use crate::server::{SIGNING, Server, log_text, may_pass};
use interlock_http::header::{CONTENT_TYPE, HeaderValue};
use interlock_http::{HttpError, Request, Settings, StatusCode, Target};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::fmt::Display;
use std::thread::sleep;
use std::time::{Duration, Instant};
use zeroize::Zeroizing;

/// The usual settings. The longest answer is enough for a page of a list with long descriptions.
pub(super) const READING: Settings<'static> =
    Settings { timeout: Duration::from_secs(10), answer_bytes_max: 8 * 1024 * 1024, ..SIGNING };
const ATTEMPTS: u32 = 8;
/// Pause after the first attempt. Each further one is twice as long.
const PAUSE: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 200 });
/// Longest pause, even if the service asks for more.
const PAUSE_MAX: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 30 });

/// Why a request failed. It says nothing about whether a secret exists. Has no part of a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) reason: String,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// An operator must change something.
    Lasting,
    /// The request is repeated, after this pause if one is given.
    Passing(Option<Duration>),
    /// The service was unreachable or overloaded in all attempts.
    Outage,
}

impl Failure {
    pub(super) fn passing(reason: impl Display) -> Self {
        Self { reason: reason.to_string(), kind: Kind::Passing(None) }
    }
}

/// Any other error is lasting.
impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Self { reason: error.to_string(), kind: Kind::Lasting }
    }
}

/// One service. Threads share it.
pub(super) struct Service {
    server: Server,
    pub(super) target: Target,
    /// No request is repeated after this time.
    patience: Duration,
}

impl Service {
    pub(super) fn open(address: &str, settings: &Settings<'_>) -> Result<Self, Failure> {
        Self::in_cloud(address, false, settings)
    }

    /// A metadata address. It has no TLS, because requests to it do not leave the host of the machine.
    pub(super) fn metadata(address: &str) -> Result<Self, Failure> {
        Self::in_cloud(address, true, &READING)
    }

    fn in_cloud(address: &str, allows_http: bool, settings: &Settings<'_>) -> Result<Self, Failure> {
        let target = Target::private(address, allows_http);
        let target = target.map_err(|error| format!("endpoint {}: {error}", log_text(address)))?;
        if cfg!(any(test, debug_assertions)) && !target.is_here() {
            let remedy = "a debug build asks no cloud; run `cargo build --release`";
            return Err(format!("{target} is not on this machine: {remedy}").into());
        }
        let server =
            Server::of_cloud(target.clone(), settings).map_err(|error| format!("{target}: {error}"))?;
        Ok(Self { server, target, patience: Duration::MAX })
    }

    /// A server of the operator. Requests are repeated only within `timeout`.
    pub(super) fn own(target: Target, timeout: Duration) -> Result<Self, Failure> {
        let server = Server::open(target.clone(), &Settings { timeout, ..READING })?;
        Ok(Self { server, target, patience: timeout })
    }

    /// Sends a new `request` until `read` returns a result or a failure that is not passing, or until there were too
    /// many attempts. `read` does not get answers of an overloaded service.
    pub(super) fn ask<T>(
        &self,
        request: impl Fn() -> Result<Request, Failure>,
        read: impl Fn(StatusCode, &[u8]) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let begun = Instant::now();
        let mut attempt = 0;
        loop {
            let Failure { reason, kind } = match self.ask_once(request()?, &read) {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            let reason = format!("{}: {}", self.target, log_text(&reason));
            let Kind::Passing(wanted) = kind else { return Err(Failure { reason, kind }) };
            let pause = wanted.unwrap_or_else(|| spread(PAUSE * (1 << attempt))).min(PAUSE_MAX);
            attempt += 1;
            if attempt == ATTEMPTS || begun.elapsed() + pause > self.patience {
                return Err(Failure { reason, kind: Kind::Outage });
            }
            sleep(pause);
        }
    }

    fn ask_once<T>(
        &self,
        request: Request,
        read: &impl Fn(StatusCode, &[u8]) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let failed = |error: HttpError| match error {
            HttpError::Path | HttpError::TooLong { .. } => Failure::from(error),
            _ => Failure::passing(error),
        };
        let answer = self.server.client.send(request).map_err(failed)?;
        if may_pass(answer.status) {
            let reason = format!("HTTP status {}", answer.status.as_u16());
            return Err(Failure { reason, kind: Kind::Passing(answer.retry_after) });
        }
        read(answer.status, &Zeroizing::new(answer.body.map_err(failed)?.to_vec()))
    }
}

pub(super) fn post_form(path: &str, fields: &[(&str, &str)]) -> Request {
    let form = HeaderValue::from_static("application/x-www-form-urlencoded");
    Request::post(path, form_of(fields)).header(CONTENT_TYPE, form)
}

/// For the body of a form, or for a URL after `?`.
pub(super) fn form_of(fields: &[(&str, &str)]) -> String {
    let fields = fields.iter().map(|(name, value)| format!("{}={}", escaped(name), escaped(value)));
    fields.collect::<Vec<_>>().join("&")
}

/// Escapes all bytes except those that never need it.
pub(super) fn escaped(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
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
        let service = Service::open(&address, &READING).unwrap();
        let read = |status: StatusCode, _: &[u8]| match status {
            StatusCode::OK => Ok(()),
            _ => Err(Failure::from("no\nsuch thing")),
        };
        let result = service.ask(|| Ok(Request::get("/")), read);
        (result, asked.load(Ordering::Relaxed))
    }

    /// Tries names and an IP address of other machines.
    #[test]
    fn a_test_cannot_ask_another_machine() {
        for address in ["https://cloud.invalid", "http://192.0.2.1", "https://127.0.0.1.cloud.invalid"] {
            let Err(failure) = Service::metadata(address) else { panic!("{address} is open") };
            assert!(failure.reason.contains("asks no cloud"), "{failure:?}");
        }
    }

    #[test]
    fn a_busy_service_is_asked_again_and_one_that_refuses_is_not() {
        let busy = |status| move |count| Said::Json(if count < 4 { status } else { 200 }, json!({}));
        assert_eq!(ask(busy(503)), (Ok(()), 4));
        assert_eq!(ask(busy(408)), (Ok(()), 4));
        assert_eq!(ask(busy(429)), (Ok(()), 4));
        let (refused, count) = ask(busy(404));
        assert!(refused.unwrap_err().reason.ends_with(": no such thing") && count == 1);
        let (broken, count) = ask(|_| Said::Json(500, json!("sEcReT")));
        let broken = broken.unwrap_err();
        assert!(count == ATTEMPTS && broken.reason.ends_with("HTTP status 500"), "{broken:?}");
        assert_eq!(ask(|count| if count < 3 { Said::Gone } else { Said::Json(200, json!({})) }).0, Ok(()));
        assert_eq!(ask(|_| Said::Gone).0.unwrap_err().kind, Kind::Outage);
    }

    #[test]
    fn an_answer_that_breaks_off_is_requested_again() {
        const CUT: &str = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{";
        assert_eq!(
            ask(|count| if count < 3 { Said::Raw(CUT) } else { Said::Json(200, json!({})) }),
            (Ok(()), 3)
        );
        assert_eq!(ask(|_| Said::Raw(CUT)).0.unwrap_err().kind, Kind::Outage);
    }

    #[test]
    fn a_service_gets_the_pause_that_it_asks_for_up_to_a_limit() {
        const WAIT: &str =
            "HTTP/1.1 429 x\r\nRetry-After: 120\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
        let since = Instant::now();
        assert_eq!(
            ask(|count| if count == 1 { Said::Raw(WAIT) } else { Said::Json(200, json!({})) }).0,
            Ok(())
        );
        assert!((PAUSE_MAX..Duration::from_secs(120)).contains(&since.elapsed()));
    }
}
