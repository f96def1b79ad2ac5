//! Programs that keep their own key, and use the library or the local API.

mod api;
mod promise;
mod state;

use interlock_client::fake_guard::{FakeGuard, Inner, PATIENCE};
use interlock_core::{Incarnation, KeyId, Policy, Protocol};
use interlock_lease::testing::{add_key, write_config};
use interlock_lease::{Answer, Lease};
use interlock_proto::v1::KeyHealth;
use interlock_signer::{Signer, SignerConfig, enroll};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixStream;

static OPENAPI: LazyLock<Value> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../../../../docs/local-api.openapi.json")).unwrap()
});

const SOCKET: &str = "[generic]\nlisten = 'unix:api'\n";
/// No program counts as gone, and no request is late, on a busy machine.
const PATIENT: &str = "program_timeout_ms = 600000\nanswer_deadline_ms = 4000\nhold_ms = 0\n";

struct World {
    guard: FakeGuard,
    key: KeyId,
}

/// One signer, used in one of the two ways.
enum Program {
    Library(Lease),
    Api(Box<Signer>, PathBuf),
}

fn leased() -> Policy {
    Policy::of(Protocol::Generic)
}

fn read(path: &Path) -> SignerConfig {
    let mut config: SignerConfig = toml::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    config.resolve_paths(path.parent().unwrap());
    config
}

async fn eventually<T>(what: &str, mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        if let Some(found) = attempt().await {
            return found;
        }
        assert!(tokio::time::Instant::now() < deadline, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

impl World {
    async fn new(policy: Policy) -> Self {
        let guard = FakeGuard::start(1).await;
        Self { key: add_key(&guard, policy), guard }
    }

    async fn enroll(&self, signer: &str, timing: &str) -> PathBuf {
        let path = write_config(&self.guard, signer, &format!("{SOCKET}[timing]\n{timing}"));
        enroll(&read(&path)).await.unwrap();
        path
    }

    /// Starts a process, once the earlier one has released its files. Returns when the guard node knows it.
    async fn start(&self, signer: &str, path: &Path, is_library: bool) -> (Program, Incarnation) {
        let session = |inner: &Inner| Some(inner.sessions.get(&(1, signer.to_owned()))?.0);
        self.guard
            .wait("the end of the earlier session", |inner| session(inner).is_none().then_some(()))
            .await;
        let start = async || match is_library {
            true => Lease::open(path).ok().map(Program::Library),
            false => Some(Program::Api(
                Signer::start(&read(path), None).await.ok()?.into(),
                path.with_file_name("api"),
            )),
        };
        (eventually("a start", start).await, self.guard.wait("a session", session).await)
    }

    async fn start_holder(&self, signer: &str, path: &Path, is_library: bool) -> Program {
        let (program, incarnation) = self.start(signer, path, is_library).await;
        self.guard.grant(self.key, signer, incarnation);
        eventually("the lease", async || program.is_holder().await.then_some(())).await;
        program
    }

    async fn wait_for_health(&self, what: &str, condition: impl Fn(&KeyHealth) -> bool) {
        let reported = |inner: &Inner| inner.sessions.values().any(|(_, keys)| keys.iter().any(&condition));
        self.guard.wait(what, |inner| reported(inner).then_some(())).await;
    }
}

impl Program {
    /// The `result` of the local API, or the same word for the answer of the library.
    async fn permit(&self, position: [u64; 3], bytes: &[u8]) -> String {
        match self {
            Self::Library(lease) => match lease.permit(position, bytes).await {
                Answer::Sign => "sign".into(),
                Answer::Never(_) => "never".into(),
                Answer::NotHolder(_) => "not_holder".into(),
                Answer::Retry(_) => "retry".into(),
            },
            Self::Api(..) => {
                let body = json!({ "program": "p", "position": position, "bytes": hex::encode(bytes) });
                let (status, answer) = self.post("permit", &body).await;
                assert_eq!(status == 200, answer["result"] == "sign", "{status} {answer}");
                answer["result"].as_str().unwrap().into()
            }
        }
    }

    async fn is_holder(&self) -> bool {
        match self {
            Self::Library(lease) => lease.state().holder,
            Self::Api(..) => self.send("GET /v1/keys/my-key", "", "").await.1["holder"] == true,
        }
    }

    async fn post(&self, call: &str, body: &Value) -> (u16, Value) {
        self.send(&format!("POST /v1/keys/my-key/{call}"), "", &body.to_string()).await
    }

    async fn send(&self, line: &str, headers: &str, body: &str) -> (u16, Value) {
        let Self::Api(_, socket) = self else { panic!("the library has no socket") };
        send(UnixStream::connect(socket).await.unwrap(), line, headers, body).await
    }

    async fn close(self) {
        match self {
            Self::Library(lease) => lease.close().await,
            Self::Api(signer, _) => signer.shutdown().await,
        }
    }
}

/// Sends one request. The OpenAPI file must describe its answer.
async fn send(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    line: &str,
    headers: &str,
    body: &str,
) -> (u16, Value) {
    let length = body.len();
    let request =
        format!("{line} HTTP/1.1\r\n{headers}Connection: close\r\nContent-Length: {length}\r\n\r\n{body}");
    // The server closes the connection before the end of a body that is too long.
    let _cut = stream.write_all(request.as_bytes()).await;
    let mut answer = Vec::new();
    let _cut = stream.read_to_end(&mut answer).await;
    let text = String::from_utf8(answer).unwrap();
    let (head, answer) = text.split_once("\r\n\r\n").unwrap();
    let answer: Value = serde_json::from_str(answer).unwrap();
    let status = &head[9..12];
    match operation(line) {
        Some(operation) => {
            let schema = &resolve(&operation["responses"][status])["content"]["application/json"]["schema"];
            assert!(fits(schema, &answer), "{line}: {status} {answer} is not in the OpenAPI file");
        }
        None => assert_eq!(status, "404", "{line} is not in the OpenAPI file"),
    }
    (status.parse().unwrap(), answer)
}

fn operation(line: &str) -> Option<&'static Value> {
    let (method, path) = line.split_once(' ')?;
    OPENAPI["paths"][path.replace("my-key", "{key}").replace("no-key", "{key}")].get(method.to_lowercase())
}

fn resolve(value: &'static Value) -> &'static Value {
    value["$ref"].as_str().map_or(value, |path| OPENAPI.pointer(&path[1..]).unwrap())
}

/// Knows the keywords that the answers use. A field that the schema does not name does not fit.
fn fits(schema: &'static Value, value: &Value) -> bool {
    let schema = resolve(schema);
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    let list = |name: &str| schema[name].as_array().into_iter().flatten();
    (schema["type"] == kind || list("type").any(|allowed| allowed == kind))
        && (schema["enum"].is_null() || list("enum").any(|allowed| allowed == value))
        && list("required").all(|name| value.get(name.as_str().unwrap()).is_some())
        && value
            .as_object()
            .into_iter()
            .flatten()
            .all(|(name, field)| fits(&schema["properties"][name], field))
}
