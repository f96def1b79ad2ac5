//! One HTTP request on this machine, without the product's own client.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::wait::{DEADLINE, eventually};

/// Time limit for each step.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Largest answer that is read. A block of the test networks has a few kilobytes.
const ANSWER_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// What was answered.
#[derive(Debug, Clone)]
pub struct Page {
    /// Its first line.
    pub status: String,
    /// Its first line and its headers.
    pub head: String,
    pub body: String,
}

impl Page {
    /// Whether the status is 200.
    #[must_use]
    pub fn is_ok(&self) -> bool {
        self.code() == 200
    }

    /// The status code, or 0 if the first line has none.
    #[must_use]
    pub fn code(&self) -> u16 {
        self.status.split(' ').nth(1).and_then(|code| code.parse().ok()).unwrap_or_default()
    }

    fn parse(answer: &str) -> io::Result<Self> {
        let no_http =
            || io::Error::new(io::ErrorKind::InvalidData, format!("it answered without HTTP: {answer}"));
        let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(no_http)?;
        let status = head.lines().next().unwrap_or_default().to_owned();
        Ok(Self { status, head: head.to_owned(), body: body.to_owned() })
    }
}

/// Uses HTTP 1.0, so that the body ends when the connection closes.
///
/// # Errors
/// If there is no answer, or the answer is not HTTP.
pub fn get(address: SocketAddr, path: &str) -> io::Result<Page> {
    get_within(address, path, TIMEOUT)
}

/// The same for a server that may hang.
///
/// # Errors
/// As [`get`].
pub fn get_within(address: SocketAddr, path: &str, timeout: Duration) -> io::Result<Page> {
    exchange(address, timeout, &format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n"))
}

/// The same with a body of JSON.
///
/// # Errors
/// As [`get`].
pub fn post(address: SocketAddr, path: &str, body: &str) -> io::Result<Page> {
    let length = body.len();
    exchange(
        address,
        TIMEOUT,
        &format!(
            "POST {path} HTTP/1.0\r\nHost: {address}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
        ),
    )
}

fn exchange(address: SocketAddr, timeout: Duration, request: &str) -> io::Result<Page> {
    let mut stream = TcpStream::connect_timeout(&address, timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.take(ANSWER_BYTES_MAX).read_to_string(&mut answer)?;
    Page::parse(&answer)
}

/// Sends a request such as `GET /metrics` in an async test. Returns the status code and the body.
///
/// # Panics
/// As [`send`].
pub async fn ask(address: SocketAddr, what: &str, body: &str) -> (u16, String) {
    let page = send(address, what, &format!("Host: {address}\r\n"), body).await;
    (page.code(), page.body)
}

/// Like [`ask`], with these headers instead of `Host`. Each header ends with `\r\n`.
///
/// # Panics
/// If there is no answer in HTTP within [`DEADLINE`].
pub async fn send(address: SocketAddr, what: &str, headers: &str, body: &str) -> Page {
    let answer = tokio::time::timeout(DEADLINE, try_send(address, what, headers, body)).await;
    let answer = answer.unwrap_or_else(|elapsed| Err(elapsed.into()));
    answer.unwrap_or_else(|error| panic!("{what} at {address}: {error}"))
}

/// Like [`send`], without a time limit.
///
/// # Errors
/// As [`get`].
pub async fn try_send(address: SocketAddr, what: &str, headers: &str, body: &str) -> io::Result<Page> {
    let length = body.len();
    let request =
        format!("{what} HTTP/1.1\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}");
    let mut stream = tokio::net::TcpStream::connect(address).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Page::parse(&answer)
}

/// Waits until a server that is starting accepts connections.
pub async fn wait_for_port(address: SocketAddr) {
    eventually(&format!("a server at {address}"), async || tokio::net::TcpStream::connect(address).await)
        .await;
}
