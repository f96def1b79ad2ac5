//! A server on this machine for the tests of key stores over HTTP. It answers like the real servers.

use super::aws::signature::{Credentials, Endpoint};
use super::server::{SIGNING, Server};
use interlock_gate::StoreError;
use interlock_http::Settings;
use interlock_http::header::HeaderName;
use interlock_testkit::http_server::Request;
use serde_json::Value;
use std::io::{BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use time::OffsetDateTime;

pub(super) struct Asked {
    /// Method and path.
    pub(super) what: String,
    request: Request,
    pub(super) body: Value,
    /// The body as text.
    pub(super) text: String,
}

impl Asked {
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.request.header(name)
    }

    /// Whether AWS would accept its signature now, for this service in eu-central-1 and this secret access key.
    pub(super) fn is_signed_for(&self, service: &str, secret: &str) -> bool {
        let header = |name| (HeaderName::from_static(name), self.header(name).unwrap().parse().unwrap());
        let (headers, host) = (["content-type", "x-amz-target"].map(header), self.header("host").unwrap());
        let endpoint = Endpoint { service, host, region: "eu-central-1" };
        let found = self.header("authorization").unwrap();
        let credentials = Credentials {
            access_key_id: found.split(['=', '/']).nth(1).unwrap().to_owned(),
            secret_access_key: secret.into(),
            session_token: self.header("x-amz-security-token").map(Into::into),
        };
        let now = OffsetDateTime::now_utc();
        let signed_at =
            |age| endpoint.sign(&headers, &self.text, &credentials, now - Duration::from_secs(age)).unwrap();
        (0..300).any(|age| signed_at(age).last().unwrap().1 == found)
    }
}

/// An answer.
pub(super) enum Said {
    Json(u16, Value),
    Text(u16, String),
    /// In chunks, like long answers.
    Chunked(Value),
    /// These bytes, and then the server closes the connection.
    Raw(&'static str),
    /// No answer: the server closes the connection.
    Gone,
    /// No answer, until the client closes the connection.
    Silent,
}

/// Answers while the tests run. Returns the address of the server.
pub(super) fn serve(answer: impl Fn(&Asked) -> Said + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    let answer = Arc::new(answer);
    thread::spawn(move || {
        for stream in listener.incoming() {
            let answer = Arc::clone(&answer);
            thread::spawn(move || converse(BufReader::new(stream.unwrap()), &*answer));
        }
    });
    address
}

fn converse(mut stream: BufReader<TcpStream>, answer: &dyn Fn(&Asked) -> Said) {
    while let Some(asked) = read(&mut stream) {
        let answered = match answer(&asked) {
            Said::Json(status, body) => whole(status, &body.to_string()),
            Said::Text(status, body) => whole(status, &body),
            Said::Chunked(body) => {
                let body = body.to_string();
                let (first, second) = body.split_at(body.len() / 2);
                let chunk = |part: &str| format!("{:x}\r\n{part}\r\n", part.len());
                let chunks = [first, second, ""].map(chunk).concat();
                format!("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n{chunks}")
            }
            Said::Raw(bytes) => return drop(stream.get_mut().write_all(bytes.as_bytes())),
            Said::Gone => return,
            Said::Silent => {
                let _left = stream.read(&mut [0]);
                return;
            }
        };
        if stream.get_mut().write_all(answered.as_bytes()).is_err() {
            return;
        }
    }
}

fn whole(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} x\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

fn read(stream: &mut BufReader<TcpStream>) -> Option<Asked> {
    let request = Request::read(stream)?;
    let text = String::from_utf8_lossy(&request.body).into_owned();
    Some(Asked { what: request.what.clone(), body: request.json(), text, request })
}

/// The text of a failure that may pass.
pub(super) fn unavailable<T: std::fmt::Debug>(result: Result<T, StoreError>) -> String {
    match result {
        Err(StoreError::Unavailable(problem) | StoreError::Interrupted(problem)) => problem,
        other => panic!("{other:?}"),
    }
}

/// The text of a failure that an operator must correct.
pub(super) fn refused<T: std::fmt::Debug>(result: Result<T, StoreError>) -> String {
    match result {
        Err(StoreError::Refused(problem)) => problem,
        other => panic!("{other:?}"),
    }
}

/// A client with a short timeout.
pub(super) fn impatient(address: &str) -> Server {
    Server::open(address.parse().unwrap(), &Settings { timeout: Duration::from_millis(20), ..SIGNING })
        .unwrap()
}
