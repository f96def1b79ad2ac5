//! The local API, for programs that keep their own key. `docs/local-api.openapi.json` describes it.
//!
//! Invariant: a request for a permit gets the status 200 only after [`Answer::Sign`].

use super::served::Served;
use crate::http_server::{Handler, HttpRequest, Rejected, Reply};
use crate::sign::LeasedSigner;
use axum::http::{Method, StatusCode};
use interlock_host::Mutex;
use interlock_lease::{Answer, Lease};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

const MESSAGE_BYTES_MAX: usize = 1024 * 1024;
const PROGRAM_BYTES_MAX: usize = 64;

pub(crate) struct LocalApi {
    keys: Served<ServedKey>,
}

struct ServedKey {
    lease: Lease,
    program_timeout: Duration,
    /// The program that has the key, and the time of its last call.
    program: Mutex<Option<(String, Instant)>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PermitRequest {
    program: String,
    position: Vec<u64>,
    bytes: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeaseRequest {
    program: String,
    healthy: Option<bool>,
}

impl LocalApi {
    pub(crate) fn new() -> Self {
        Self { keys: Served::new() }
    }

    /// Serves a generic key until `stop` is true.
    pub(crate) fn add(
        &self,
        signer: &Arc<LeasedSigner>,
        stop: watch::Receiver<bool>,
        tasks: &mut JoinSet<()>,
    ) {
        let lease = Lease::of(Arc::clone(signer));
        let key =
            ServedKey { lease, program_timeout: signer.timing.program_timeout(), program: Mutex::default() };
        tasks.spawn(self.keys.add(&signer.name, key, stop));
    }

    async fn route(&self, asked: HttpRequest) -> Result<Reply, Reply> {
        let not_found = |message| refusal(StatusCode::NOT_FOUND, "invalid", message);
        let no_path =
            || not_found("use GET /v1/keys/KEY, POST /v1/keys/KEY/permit or POST /v1/keys/KEY/lease");
        let path = asked.path.strip_prefix("/v1/keys/").ok_or_else(no_path)?;
        let (name, call) = path.split_once('/').unwrap_or((path, ""));
        let key = self
            .keys
            .get(name)
            .ok_or_else(|| not_found("no generic key of this name runs here: see `interlock status`"))?;
        match (&asked.method, call) {
            (&Method::POST, "permit") => key.permit(parse(&asked.body)?).await,
            (&Method::POST, "lease") => key.wait(parse(&asked.body)?).await,
            (&Method::GET, "") => Ok(reply(StatusCode::OK, &json!(key.lease.state()))),
            _ => Err(no_path()),
        }
    }
}

impl ServedKey {
    /// Gives the key to this program, unless another one has called recently.
    fn admit(&self, program: &str) -> Result<(), Reply> {
        if !(1..=PROGRAM_BYTES_MAX).contains(&program.len()) {
            return Err(invalid(&format!("program: use 1 to {PROGRAM_BYTES_MAX} bytes")));
        }
        let mut current = self.program.lock();
        if let Some((other, called_at)) = current.as_ref().filter(|(other, _)| other != program) {
            if called_at.elapsed() >= self.program_timeout {
                // What the other program said about its health does not apply to this one.
                self.lease.set_healthy(true);
            } else if self.lease.state().shared != Some(true) {
                let message =
                    format!("program {other:?} uses this key: stop it, then wait {:?}", self.program_timeout);
                return Err(refusal(StatusCode::LOCKED, "in_use", &message));
            }
        }
        *current = Some((program.to_owned(), Instant::now()));
        Ok(())
    }

    async fn permit(&self, request: PermitRequest) -> Result<Reply, Reply> {
        let position = match request.position[..] {
            [first] => [first, 0, 0],
            [first, second] => [first, second, 0],
            [first, second, third] => [first, second, third],
            _ => return Err(invalid("position: give one to three numbers")),
        };
        let bytes = hex::decode(&request.bytes).ok().filter(|bytes| bytes.len() <= MESSAGE_BYTES_MAX);
        let bytes = bytes.ok_or_else(|| {
            invalid(&format!("bytes: use hex without 0x, and at most {MESSAGE_BYTES_MAX} bytes"))
        })?;
        self.admit(&request.program)?;
        match self.lease.permit(position, &bytes).await {
            Answer::Sign => Ok(reply(StatusCode::OK, &json!({ "result": "sign" }))),
            Answer::Never(why) => Err(refusal(StatusCode::CONFLICT, "never", &why)),
            Answer::NotHolder(why) => Err(refusal(StatusCode::LOCKED, "not_holder", &why)),
            Answer::Retry(why) => Err(refusal(StatusCode::SERVICE_UNAVAILABLE, "retry", &why)),
        }
    }

    /// The wait is short, because a program that is paused in the middle of it must soon count as gone.
    async fn wait(&self, request: LeaseRequest) -> Result<Reply, Reply> {
        self.admit(&request.program)?;
        self.lease.set_healthy(request.healthy.unwrap_or(true));
        match timeout(self.lease.call_interval(), self.lease.wait_until_holder()).await {
            Ok(()) => Ok(reply(StatusCode::OK, &json!({ "result": "holder" }))),
            Err(_) => {
                Err(refusal(StatusCode::LOCKED, "not_holder", "this signer cannot sign now: ask again"))
            }
        }
    }
}

impl Handler for LocalApi {
    /// Hex digits, and the other fields.
    const BODY_BYTES_MAX: usize = 2 * MESSAGE_BYTES_MAX + 1024;

    async fn answer(&self, asked: HttpRequest) -> Reply {
        self.route(asked).await.unwrap_or_else(|refusal| refusal)
    }

    fn reject(&self, why: Rejected) -> Reply {
        match why {
            Rejected::Host | Rejected::Origin => {
                refusal(StatusCode::FORBIDDEN, "invalid", "use the host localhost, and send no Origin")
            }
            Rejected::Body { status, cause } => refusal(status, "invalid", &cause),
        }
    }
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Reply> {
    serde_json::from_slice(body).map_err(|error| invalid(&format!("the JSON of the body is wrong: {error}")))
}

fn invalid(message: &str) -> Reply {
    refusal(StatusCode::BAD_REQUEST, "invalid", message)
}

fn refusal(status: StatusCode, result: &str, message: &str) -> Reply {
    reply(status, &json!({ "result": result, "message": message }))
}

fn reply(status: StatusCode, body: &serde_json::Value) -> Reply {
    Reply { status, content_type: "application/json", body: format!("{body}\n") }
}
