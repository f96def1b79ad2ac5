//! A client for one server. Any number of callers can share it.

use crate::proxy::{Proxy, Route};
use crate::target::{Target, TargetError};
use crate::trust::{ClientCertificate, connector};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{
    CONNECTION, DATE, HOST, HeaderMap, HeaderName, HeaderValue, LOCATION, RETRY_AFTER, USER_AGENT,
};
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::TokioIo;
use interlock_host::{Mutex, Stream};
use std::error::Error;
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, CertificateError};

/// A connection that was idle for longer is not used again, because servers and firewalls drop idle connections, some
/// without notice.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Why there is no answer, or only a part of it.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("cannot connect: {}{}", .0, connect_remedy(.0))]
    Connect(io::Error),
    /// The server has a wrong certificate, or does not use TLS.
    #[error("TLS: {}{}", .0, tls_remedy(.0))]
    Tls(io::Error),
    /// The path is invalid. Nothing was sent.
    #[error("the path has characters that URLs cannot have")]
    Path,
    #[error("connection lost: {0}")]
    Broken(#[from] hyper::Error),
    #[error("no answer within {0:?}")]
    TimedOut(Duration),
    #[error("its answer is longer than {max} bytes")]
    TooLong { max: usize },
}

fn connect_remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "; check the address and that the server runs",
        _ => "",
    }
}

fn tls_remedy(error: &io::Error) -> &'static str {
    let error = error.get_ref().and_then(|error| error.downcast_ref::<rustls::Error>());
    match error {
        Some(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) => "; configure the file with its CA, or add the CA to the trusted CAs of this machine",
        Some(rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) => "; use a host name that its certificate has",
        Some(rustls::Error::InvalidMessage(_)) => "; check the port: it does not use TLS",
        _ => "",
    }
}

pub struct Settings<'a> {
    /// PEM file with the CAs that are trusted for this server. Absent: the CAs that this machine trusts.
    pub authorities: Option<&'a Path>,
    /// Sent if the server requests a client certificate.
    pub certificate: Option<ClientCertificate<'a>>,
    /// Longest time from the first step of connecting to the end of the answer.
    pub timeout: Duration,
    pub answer_bytes_max: usize,
    /// Use a connection for several requests. Then a request may arrive twice: if the connection turns out to be
    /// closed, the request is sent again on a new one.
    pub reuse: bool,
}

#[derive(Clone)]
pub struct Request {
    method: Method,
    path: String,
    headers: Vec<(HeaderName, HeaderValue)>,
    body: Bytes,
}

impl Request {
    /// A GET request for `path`, which begins with `/` or is empty.
    pub fn get(path: impl Into<String>) -> Self {
        Self { method: Method::GET, path: path.into(), headers: Vec::new(), body: Bytes::new() }
    }

    pub fn post(path: impl Into<String>, body: impl Into<Bytes>) -> Self {
        Self { method: Method::POST, path: path.into(), headers: Vec::new(), body: body.into() }
    }

    /// A PUT request for `path`. A few services need this method to issue a token.
    pub fn put(path: impl Into<String>, body: impl Into<Bytes>) -> Self {
        Self { method: Method::PUT, ..Self::post(path, body) }
    }

    #[must_use]
    pub fn header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.push((name, value));
        self
    }
}

/// A header value that is not shown in logs.
pub fn secret_header(text: &str) -> Result<HeaderValue, TargetError> {
    let mut value = HeaderValue::try_from(text).map_err(|_| TargetError::Token)?;
    value.set_sensitive(true);
    Ok(value)
}

pub struct Answer {
    pub status: StatusCode,
    /// The server asks for this pause before the next request.
    pub retry_after: Option<Duration>,
    /// The server of a redirect, such as `https://HOST`. Its path can have a secret.
    pub moved_to: Option<String>,
    /// The complete body, or an error. The status is valid even without the body.
    pub body: Result<Bytes, HttpError>,
}

/// A client for one server. Its text form is that of its [`Target`].
#[derive(derive_more::Display, derive_more::Debug)]
#[display("{}", self.target)]
#[debug("Client({})", self.target)]
pub struct Client {
    target: Target,
    host: HeaderValue,
    tls: Option<(TlsConnector, ServerName<'static>)>,
    timeout: Duration,
    answer_bytes_max: usize,
    reuse: bool,
    proxy: Option<Proxy>,
    /// The route that is tried first, if there is a proxy.
    route: Mutex<Route>,
    /// Connections that are idle, and since when. There are never more than there were requests at one time.
    idle: Mutex<Vec<(Connection, Instant)>>,
}

struct Connection {
    requests: SendRequest<Full<Bytes>>,
    /// The task that drives the connection. It ends when this value is dropped, even if no caller waits for an answer
    /// any more.
    _exchange: JoinSet<()>,
}

impl Client {
    /// Creates a client. For https, reads the trusted CAs.
    pub fn new(target: Target, settings: &Settings<'_>) -> Result<Self, TargetError> {
        let tls = match target.is_secure {
            false => None,
            true => {
                let name = ServerName::try_from(target.host.clone()).map_err(|_| TargetError::Malformed)?;
                Some((connector(settings.authorities, settings.certificate.as_ref())?, name))
            }
        };
        let host = HeaderValue::try_from(target.authority()).map_err(|_| TargetError::Malformed)?;
        let Settings { timeout, answer_bytes_max, reuse, .. } = *settings;
        let proxy = Proxy::of(&target, |name| std::env::var(name).ok());
        let route = Mutex::new(Route::Direct);
        Ok(Self { target, host, tls, timeout, answer_bytes_max, reuse, proxy, route, idle: Mutex::default() })
    }

    /// Tries the proxy before the direct connection.
    ///
    /// A server may accept only the source address that it knows. So a kind of connection never changes its order.
    #[must_use]
    pub fn with_proxy_first(self) -> Self {
        *self.route.lock() = Route::Proxy;
        self
    }

    /// Opens a connection, with TLS, and closes it without a request.
    pub async fn check_connection(&self) -> Result<(), HttpError> {
        let connection = timeout(self.timeout, self.connect()).await;
        connection.unwrap_or(Err(HttpError::TimedOut(self.timeout))).map(drop)
    }

    /// Sends one request. After an error, the server may still have received it.
    pub async fn send(&self, request: Request) -> Result<Answer, HttpError> {
        let until = Instant::now() + self.timeout;
        let late = || HttpError::TimedOut(self.timeout);
        let (connection, answer) =
            timeout_at(until, self.ask(request)).await.unwrap_or_else(|_| Err(late()))?;
        let status = answer.status();
        let retry_after = retry_after(answer.headers());
        let moved_to = moved_to(answer.headers());
        let body = Limited::new(answer.into_body(), self.answer_bytes_max).collect();
        let body = match timeout_at(until, body).await {
            Ok(Ok(body)) => Ok(body.to_bytes()),
            Ok(Err(error)) => Err(self.body_error(error)),
            Err(_) => Err(late()),
        };
        if self.reuse && body.is_ok() {
            self.idle.lock().push((connection, Instant::now()));
        }
        Ok(Answer { status, retry_after, moved_to, body })
    }

    /// Sends a request that changes the protocol of a new connection. The caller limits all that follows.
    pub async fn upgrade(
        &self,
        request: Request,
    ) -> Result<(hyper::HeaderMap, impl AsyncRead + AsyncWrite + Unpin + use<>), HttpError> {
        let upgrade = async {
            let mut connection = self.connect().await?;
            let answer = self.ask_on(&mut connection, request).await?;
            Ok((answer.headers().clone(), TokioIo::new(hyper::upgrade::on(answer).await?)))
        };
        timeout(self.timeout, upgrade).await.unwrap_or(Err(HttpError::TimedOut(self.timeout)))
    }

    async fn ask(&self, request: Request) -> Result<(Connection, Response<Incoming>), HttpError> {
        self.idle.lock().retain(|(_, since)| since.elapsed() < IDLE_MAX);
        let idle = self.idle.lock().pop();
        if let Some((mut connection, _)) = idle
            && connection.requests.ready().await.is_ok()
            && let Ok(answer) = self.ask_on(&mut connection, request.clone()).await
        {
            return Ok((connection, answer));
        }
        let mut connection = self.connect().await?;
        let answer = self.ask_on(&mut connection, request).await?;
        Ok((connection, answer))
    }

    /// A firewall may allow only the proxy, or the proxy may be meant for other programs. So the second route starts if
    /// the first one fails or is slow. The next connection begins with the route that worked.
    async fn connect(&self) -> Result<Connection, HttpError> {
        let Some(proxy) = &self.proxy else { return self.connect_directly().await };
        // Before the caller's deadline, so that the error can name both routes.
        let until = Instant::now() + self.timeout * 19 / 20;
        let route = *self.route.lock();
        let mut first = Box::pin(self.connect_by(route, proxy, until));
        let mut second = Box::pin(self.connect_by(route.other(), proxy, until));

        let (outcome, remaining) = match timeout(self.timeout / 3, &mut first).await {
            Ok(outcome) => (outcome, second),
            Err(_) => tokio::select! {
                outcome = &mut first => (outcome, second),
                outcome = &mut second => (outcome, first),
            },
        };
        let problem = match outcome {
            Ok(connection) => return Ok(connection),
            Err(problem) => problem,
        };
        remaining.await.map_err(|other| HttpError::Connect(io::Error::other(format!("{problem}; {other}"))))
    }

    async fn connect_by(&self, route: Route, proxy: &Proxy, until: Instant) -> Result<Connection, String> {
        let connect = async {
            Ok::<_, Box<dyn Error + Send + Sync>>(match route {
                Route::Direct => self.connect_directly().await?,
                Route::Proxy => self.start(proxy.tunnel(&self.target, self.timeout).await?).await?,
            })
        };
        let outcome = timeout_at(until, connect).await.unwrap_or_else(|_| Err("no answer".into()));
        let connection = outcome.map_err(|problem| match route {
            Route::Direct => format!("directly: {problem}"),
            Route::Proxy => format!("the proxy {} of HTTPS_PROXY: {problem}", proxy.address),
        })?;

        let before = std::mem::replace(&mut *self.route.lock(), route);
        if (before, route) == (Route::Proxy, Route::Direct) {
            tracing::warn!("connected directly to {self}; if that is right, add it to NO_PROXY");
        }
        Ok(connection)
    }

    async fn connect_directly(&self) -> Result<Connection, HttpError> {
        let stream = Stream::connect(&self.target.host, self.target.port, self.timeout)
            .await
            .map_err(HttpError::Connect)?;
        // A request is a single write, and a caller waits for the answer. So a delay to collect more data is useless.
        stream.set_nodelay(true).map_err(HttpError::Connect)?;
        self.start(stream).await
    }

    async fn start<S>(&self, stream: S) -> Result<Connection, HttpError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        match &self.tls {
            None => start_http(stream).await,
            Some((connector, name)) => {
                start_http(connector.connect(name.clone(), stream).await.map_err(HttpError::Tls)?).await
            }
        }
    }

    async fn ask_on(
        &self,
        connection: &mut Connection,
        request: Request,
    ) -> Result<Response<Incoming>, HttpError> {
        let mut sent = hyper::Request::new(Full::new(request.body));
        *sent.method_mut() = request.method;
        *sent.uri_mut() = self.target.uri(&request.path).ok_or(HttpError::Path)?;
        let headers: &mut HeaderMap = sent.headers_mut();
        headers.extend(request.headers);
        headers.insert(HOST, self.host.clone());
        headers
            .insert(USER_AGENT, HeaderValue::from_static(concat!("interlock/", env!("CARGO_PKG_VERSION"))));
        if !self.reuse {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(connection.requests.send_request(sent).await?)
    }

    fn body_error(&self, error: Box<dyn Error + Send + Sync>) -> HttpError {
        match error.downcast::<hyper::Error>() {
            Ok(error) => HttpError::Broken(*error),
            Err(other) => {
                debug_assert!(other.is::<LengthLimitError>(), "{other}");
                HttpError::TooLong { max: self.answer_bytes_max }
            }
        }
    }
}

fn moved_to(headers: &HeaderMap) -> Option<String> {
    let address = hyper::Uri::try_from(headers.get(LOCATION)?.as_bytes()).ok()?;
    let port = address.port().map(|port| format!(":{port}")).unwrap_or_default();
    Some(format!("{}://{}{port}", address.scheme()?, address.host()?))
}

/// The pause that the header `Retry-After` asks for. The header has seconds, or a date by the clock of the server.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let date = |text| httpdate::parse_http_date(text).ok();
    let wanted = text(RETRY_AFTER)?.trim();
    if let Ok(seconds) = wanted.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let now = text(DATE).and_then(date).unwrap_or_else(SystemTime::now);
    Some(date(wanted)?.duration_since(now).unwrap_or_default())
}

async fn start_http<S>(stream: S) -> Result<Connection, HttpError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (requests, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // Runs in a separate task. If the server closes the connection right after its answer, the caller must still get
    // that answer.
    let mut exchange = JoinSet::new();
    exchange.spawn(async move {
        // The request itself reports the error.
        let _ended = connection.with_upgrades().await;
    });
    Ok(Connection { requests, _exchange: exchange })
}

#[cfg(test)]
#[path = "client_tests.rs"]
mod tests;
