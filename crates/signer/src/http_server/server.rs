//! Connections, hosts and limits. Every signing protocol gets the same ones as in Web3Signer.
//!
//! Invariant: the server checks the host of a request before anything else in it. Every wait for a client has a limit.

use axum::http::header::{ACCEPT, CONTENT_TYPE, HOST, HeaderValue, ORIGIN};
use axum::http::{HeaderMap, Method, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use interlock_host::{Listener, Slots, Stream};
use sha2::{Digest as _, Sha256};
use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

/// Most open connections. Further ones wait in the backlog of the operating system. Some clients open one for each
/// request.
const CONNECTIONS_MAX: usize = 4096;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// hyper adds its timeout to the clock, and panics at an overflow. This is 136 years.
const IDLE_TIMEOUT_MAX: Duration = Duration::from_secs(u32::MAX as u64);
/// On shutdown, running requests get this long.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// A request whose host is allowed.
#[derive(Debug)]
pub(crate) struct HttpRequest {
    pub(crate) method: Method,
    pub(crate) path: String,
    /// The text after the question mark.
    pub(crate) query: Option<String>,
    pub(crate) accept: Option<String>,
    pub(crate) body: Bytes,
    /// SHA-256 of the certificate that TLS has verified.
    pub(crate) client: Option<[u8; 32]>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) content_type: &'static str,
    pub(crate) body: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Rejected {
    Host,
    Origin,
    /// The body is too long, cut short or late.
    Body {
        status: StatusCode,
        cause: String,
    },
}

/// A signing protocol over HTTP.
pub(crate) trait Handler: Send + Sync + 'static {
    /// Longest body of a request.
    const BODY_BYTES_MAX: usize;

    fn answer(&self, asked: HttpRequest) -> impl Future<Output = Reply> + Send;

    fn reject(&self, why: Rejected) -> Reply;
}

/// Accepted values of `Host`.
#[derive(Debug, Clone)]
pub(crate) struct Hosts(Vec<String>);

impl Hosts {
    /// `*` allows all.
    pub(crate) fn new(allowed: &[String]) -> Self {
        Self(allowed.iter().map(|host| host.trim().to_ascii_lowercase()).collect())
    }

    pub(crate) fn allow(&self, headers: &HeaderMap) -> bool {
        if self.0.iter().any(|host| host == "*") {
            return true;
        }
        let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
            _ => host,
        };
        self.0.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
    }
}

fn is_origin_allowed(allowed: &[String], headers: &HeaderMap) -> bool {
    let is_allowed = |origin: &HeaderValue| {
        allowed.iter().any(|known| known == "*" || origin.as_bytes().eq_ignore_ascii_case(known.as_bytes()))
    };
    headers.get_all(ORIGIN).iter().all(is_allowed)
}

/// Replaces repeated slashes by one. Some clients join a URL that ends in a slash with a path.
fn with_single_slashes(path: &str) -> String {
    let mut characters: Vec<char> = path.chars().collect();
    characters.dedup_by(|next, last| *next == '/' && *last == '/');
    characters.into_iter().collect()
}

/// A TCP port, or a Unix socket.
pub(crate) trait Accept: Send + Sync {
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    fn next(&self) -> impl Future<Output = io::Result<Self::Stream>> + Send;
}

impl Accept for Listener {
    type Stream = Stream;

    async fn next(&self) -> io::Result<Stream> {
        let (stream, _) = self.accept().await?;
        // An answer is one small write. It must not wait for the acknowledgement of an earlier write.
        let _best_effort = stream.set_nodelay(true);
        Ok(stream)
    }
}

impl Accept for UnixListener {
    type Stream = UnixStream;

    async fn next(&self) -> io::Result<UnixStream> {
        Ok(self.accept().await?.0)
    }
}

/// What all connections of a port share.
pub(crate) struct Server {
    pub(crate) https: Option<TlsAcceptor>,
    pub(crate) hosts: Hosts,
    /// Accepted values of `Origin`; `*` allows all. A browser sends requests to this machine for any web page, and
    /// names the page in this header. Most validator clients do not send it.
    pub(crate) origins: Vec<String>,
    /// A connection without a request is closed after this time.
    pub(crate) idle: Duration,
}

impl Server {
    /// A server that no web page may use.
    pub(crate) fn without_origins(https: Option<TlsAcceptor>, hosts: &[String]) -> Self {
        Self { https, hosts: Hosts::new(hosts), origins: Vec::new(), idle: IDLE_TIMEOUT }
    }

    /// Answers requests until `stop` is true. Then completes the running requests.
    pub(crate) async fn run(
        self,
        port: impl Accept,
        handler: Arc<impl Handler>,
        stop: watch::Receiver<bool>,
    ) {
        self.run_with(CONNECTIONS_MAX, port, handler, stop).await;
    }

    async fn run_with(
        self,
        connections_max: usize,
        port: impl Accept,
        handler: Arc<impl Handler>,
        mut stop: watch::Receiver<bool>,
    ) {
        let slots = Slots::new(connections_max, "cannot accept connections of validator clients");
        let server = Arc::new(self);
        let mut connections = JoinSet::new();
        loop {
            let (stream, slot) = tokio::select! {
                () = stopped(&mut stop) => break,
                Some(_) = connections.join_next() => continue,
                accepted = slots.accept(|| port.next()) => accepted,
            };
            let (server, handler, stop) = (Arc::clone(&server), Arc::clone(&handler), stop.clone());
            connections.spawn(async move {
                let _slot = slot;
                let Some(https) = &server.https else {
                    return server.serve(&*handler, stream, None, stop).await;
                };
                match timeout(HANDSHAKE_TIMEOUT, https.accept(stream)).await {
                    Ok(Ok(stream)) => {
                        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                        let client = certificate.map(|certificate| Sha256::digest(certificate).into());
                        server.serve(&*handler, stream, client, stop).await;
                    }
                    Ok(Err(error)) => tracing::warn!("validator client rejected: {error}"),
                    Err(_) => tracing::debug!("validator client rejected: TLS handshake timeout"),
                }
            });
        }
        let _cut_off =
            timeout(DRAIN_TIMEOUT, async { while connections.join_next().await.is_some() {} }).await;
    }

    async fn serve(
        &self,
        handler: &impl Handler,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send,
        client: Option<[u8; 32]>,
        mut stop: watch::Receiver<bool>,
    ) {
        let service = service_fn(|request| self.respond(handler, client, request));
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(self.idle.min(IDLE_TIMEOUT_MAX));
        let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = stopped(&mut stop) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!("connection of a validator client ended: {error}");
        }
    }

    async fn respond(
        &self,
        handler: &impl Handler,
        client: Option<[u8; 32]>,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let answer = self.answer(handler, client, request).await;
        let mut response = Response::new(Full::new(Bytes::from(answer.body)));
        *response.status_mut() = answer.status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(answer.content_type));
        Ok(response)
    }

    async fn answer<H: Handler>(
        &self,
        handler: &H,
        client: Option<[u8; 32]>,
        request: Request<Incoming>,
    ) -> Reply {
        let (head, body) = request.into_parts();
        if !self.hosts.allow(&head.headers) {
            return handler.reject(Rejected::Host);
        }
        if !is_origin_allowed(&self.origins, &head.headers) {
            return handler.reject(Rejected::Origin);
        }
        let reject = |status, cause| handler.reject(Rejected::Body { status, cause });
        let body = match timeout(self.idle, Limited::new(body, H::BODY_BYTES_MAX).collect()).await {
            Ok(Ok(body)) => body.to_bytes(),
            Ok(Err(error)) if error.is::<http_body_util::LengthLimitError>() => {
                let cause = format!("the limit is {} bytes", H::BODY_BYTES_MAX);
                return reject(StatusCode::PAYLOAD_TOO_LARGE, cause);
            }
            Ok(Err(error)) => return reject(StatusCode::BAD_REQUEST, error.to_string()),
            Err(_) => {
                return reject(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time".to_owned());
            }
        };
        let accept = head.headers.get_all(ACCEPT).iter().filter_map(|accept| accept.to_str().ok());
        let accept = accept.collect::<Vec<_>>().join(",");
        let accept = (!accept.is_empty()).then_some(accept);
        let path = with_single_slashes(head.uri.path());
        let query = head.uri.query().map(str::to_owned);
        handler.answer(HttpRequest { method: head.method, path, query, accept, body, client }).await
    }
}

/// Waits until `stop` is true. If its sender is gone, the process has stopped too.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _gone = stop.wait_for(|stop| *stop).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_client::fake_guard::PATIENCE;
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpStream;
    use tokio::sync::mpsc;
    use tokio::time::Instant;

    /// Reports each request. Never answers one for `/hang`.
    struct Reporting(mpsc::Sender<String>);

    impl Handler for Reporting {
        const BODY_BYTES_MAX: usize = 1;

        async fn answer(&self, asked: HttpRequest) -> Reply {
            self.0.send(asked.path.clone()).await.unwrap();
            if asked.path == "/hang" {
                std::future::pending::<()>().await;
            }
            Reply { status: StatusCode::OK, content_type: "text/plain", body: String::new() }
        }

        fn reject(&self, why: Rejected) -> Reply {
            panic!("{why:?}")
        }
    }

    #[tokio::test]
    async fn a_connection_over_the_limit_waits_and_a_request_that_hangs_does_not_prevent_the_shutdown() {
        let listener = Listener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let address = listener.local_addr().unwrap();
        // The longest timeout that can be set must work too.
        let server = Server { idle: Duration::MAX, ..Server::without_origins(None, &["*".to_owned()]) };
        let ((report, mut paths), (stop, stopping)) = (mpsc::channel(2), watch::channel(false));
        let running = tokio::spawn(server.run_with(1, listener, Arc::new(Reporting(report)), stopping));
        let send = |path: &str| {
            let request = format!("GET {path} HTTP/1.1\r\nHost: signer\r\n\r\n");
            async move {
                let mut stream = TcpStream::connect(address).await.unwrap();
                stream.write_all(request.as_bytes()).await.unwrap();
                stream
            }
        };
        let first = send("/first").await;
        assert_eq!(timeout(PATIENCE, paths.recv()).await.unwrap().unwrap(), "/first");
        let _second = send("/hang").await;
        timeout(Duration::from_millis(100), paths.recv()).await.unwrap_err();
        drop(first);
        assert_eq!(timeout(PATIENCE, paths.recv()).await.unwrap().unwrap(), "/hang");

        tokio::time::pause();
        let since = Instant::now();
        stop.send_replace(true);
        timeout(PATIENCE, running).await.expect("it does not stop").unwrap();
        assert!(since.elapsed() >= Duration::from_secs(3), "a request can take 2.5 s");
    }

    #[test]
    fn only_allowed_origins_are_answered() {
        let allow = |allowed: &[&str], sent: &[&str]| {
            let allowed: Vec<String> = allowed.iter().map(|origin| (*origin).to_owned()).collect();
            let sent = sent.iter().map(|origin| (ORIGIN, origin.parse().unwrap()));
            is_origin_allowed(&allowed, &sent.collect())
        };
        let page = "http://page.example";
        assert!(allow(&[], &[]) && !allow(&[], &[page]) && !allow(&[], &["null"]) && !allow(&[], &[""]));
        assert!(allow(&[page], &["HTTP://page.example"]) && allow(&["*"], &[page]));
        for other in ["http://page.example:81", "https://page.example", "http://page.example.org"] {
            assert!(!allow(&[page], &[other]) && !allow(&[page], &[page, other]), "{other}");
        }
    }

    #[test]
    fn several_slashes_are_one() {
        for (path, expected) in [("//upcheck", "/upcheck"), ("/api///v1//", "/api/v1/"), ("/", "/"), ("", "")]
        {
            assert_eq!(with_single_slashes(path), expected);
        }
    }

    #[test]
    fn only_allowed_hosts_are_answered() {
        let asks = |allowed: &[&str], host: &str| {
            let allowed: Vec<String> = allowed.iter().map(|host| (*host).to_owned()).collect();
            Hosts::new(&allowed).allow(&HeaderMap::from_iter([(HOST, host.parse().unwrap())]))
        };
        let usual = ["localhost", "127.0.0.1"];
        for host in ["localhost", "LOCALHOST:9000", "127.0.0.1:9000"] {
            assert!(asks(&usual, host), "{host}");
        }
        for host in ["signer", "localhost.example:9000", "", ":9000"] {
            assert!(!asks(&usual, host) && asks(&["*"], host), "{host}");
        }
        assert!(asks(&["signer.example"], "Signer.Example:443") && asks(&["[::1]"], "[::1]:9000"));
    }
}
