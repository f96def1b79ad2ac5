//! Exchanges with servers that answer, are slow, send too much, are gone, or have the wrong certificate.

use super::*;
use crate::blocking::BlockingClient;
use hyper::header::AUTHORIZATION;
use interlock_tls::test_ca::{Authority, Issued};
use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
/// The server sends nothing more, and closes the connection.
const GONE: &str = "";

/// The requests that arrived, each with the number of its connection.
type Seen = UnboundedReceiver<(usize, String)>;

/// Gives these answers, one for each request, on as few connections as the client wants.
async fn server(tls: Option<ServerConfig>, answers: &[&'static str]) -> (SocketAddr, Seen) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let acceptor = tls.map(|config| TlsAcceptor::from(Arc::new(config)));
    let (seen, out) = unbounded_channel();
    let answers = answers.to_vec();
    tokio::spawn(async move {
        let mut answers = answers.into_iter().peekable();
        for connection in 1.. {
            let (stream, _) = listener.accept().await.unwrap();
            let mut stream: Box<dyn Duplex> = match &acceptor {
                None => Box::new(stream),
                // The client rejected the certificate and disconnected.
                Some(acceptor) => match acceptor.accept(stream).await {
                    Ok(stream) => Box::new(stream),
                    Err(_) => continue,
                },
            };
            while let Some(request) = read(&mut stream).await {
                seen.send((connection, request)).unwrap();
                let Some(answer) = answers.next() else { return pending().await };
                stream.write_all(answer.as_bytes()).await.unwrap();
                if answers.next_if_eq(&GONE).is_some() {
                    break;
                }
            }
        }
    });
    (address, out)
}

trait Duplex: AsyncRead + AsyncWrite + Unpin + Send {}
impl<S: AsyncRead + AsyncWrite + Unpin + Send> Duplex for S {}

/// A request without a body, or with the body `{}`.
async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Option<String> {
    let mut text = String::new();
    loop {
        let mut some = [0; 1024];
        let read = stream.read(&mut some).await.ok().filter(|read| *read > 0)?;
        text.push_str(std::str::from_utf8(&some[..read]).unwrap());
        let end = if text.starts_with("POST") { "\r\n\r\n{}" } else { "\r\n\r\n" };
        if text.ends_with(end) {
            return Some(text);
        }
    }
}

const SETTINGS: Settings<'static> = Settings {
    authorities: None,
    certificate: None,
    timeout: Duration::from_secs(20),
    answer_bytes_max: 8,
    reuse: true,
};

fn client(url: &str, settings: &Settings<'_>) -> Client {
    Client::new(url.parse().unwrap(), settings).unwrap()
}

async fn body(client: &Client) -> Result<Bytes, HttpError> {
    client.send(Request::get("/x")).await?.body
}

#[tokio::test]
async fn a_connection_serves_again_until_the_server_closes_it() {
    let (address, mut seen) = server(None, &[OK, OK, GONE, OK]).await;
    let client = client(&format!("http://{address}/v1/"), &SETTINGS);
    for connection in [1, 1, 2] {
        assert_eq!(body(&client).await.unwrap(), "ok");
        let (on, request) = seen.recv().await.unwrap();
        assert!(request.starts_with("GET /v1/x HTTP/1.1\r\n"), "{request}");
        assert!(request.contains(&format!("host: {address}\r\n")), "{request}");
        assert_eq!(on, connection);
    }
}

#[tokio::test]
async fn who_asks_once_leaves_no_connection_open() {
    let (address, mut seen) = server(None, &[OK, OK]).await;
    let client = client(&format!("http://{address}"), &Settings { reuse: false, ..SETTINGS });
    for connection in [1, 2] {
        assert_eq!(body(&client).await.unwrap(), "ok");
        let (on, request) = seen.recv().await.unwrap();
        assert!(on == connection && request.contains("connection: close"), "{on}: {request}");
    }
}

#[tokio::test]
async fn an_error_and_a_redirect_are_answers_and_a_long_one_has_a_status() {
    const CHUNKED: &str =
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n3\r\ncde\r\n0\r\n\r\n";
    const ELSEWHERE: &str = "HTTP/1.1 302 x\r\nLocation: https://new.example/secret\r\nRetry-After: 7\r\nContent-Length: 0\r\n\r\n";
    const LONG: &str = "HTTP/1.1 503 x\r\nContent-Length: 9\r\n\r\n123456789";
    const WITHOUT_LENGTH: &str = "HTTP/1.0 200 OK\r\n\r\nall";
    const CUT_OFF: &str = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n123";
    let answers = [CHUNKED, ELSEWHERE, LONG, GONE, WITHOUT_LENGTH, GONE, CUT_OFF, GONE];
    let (address, _seen) = server(None, &answers).await;
    let client = client(&format!("http://{address}"), &SETTINGS);
    assert_eq!(body(&client).await.unwrap(), "abcde");
    let elsewhere = client.send(Request::get("/x")).await.unwrap();
    assert_eq!((elsewhere.status.as_u16(), elsewhere.retry_after), (302, Some(Duration::from_secs(7))));
    assert_eq!(elsewhere.moved_to.as_deref(), Some("https://new.example"));
    let long = client.send(Request::get("/x")).await.unwrap();
    assert_eq!(long.status.as_u16(), 503);
    assert!(matches!(long.body, Err(HttpError::TooLong { max: 8 })), "{:?}", long.body);
    assert_eq!(body(&client).await.unwrap(), "all");
    assert!(matches!(body(&client).await, Err(HttpError::Broken(_))));
}

#[test]
fn a_pause_is_given_in_seconds_or_as_a_date_of_the_server() {
    let asked = |wanted: &'static str| {
        let mut headers = HeaderMap::new();
        headers.insert(RETRY_AFTER, HeaderValue::from_static(wanted));
        headers.insert(DATE, HeaderValue::from_static("Sun, 06 Nov 1994 08:49:37 GMT"));
        retry_after(&headers)
    };
    assert_eq!(asked("120"), Some(Duration::from_secs(120)));
    assert_eq!(asked("Sun, 06 Nov 1994 08:51:37 GMT"), Some(Duration::from_secs(120)));
    assert_eq!(asked("Sun, 06 Nov 1994 08:00:00 GMT"), Some(Duration::ZERO));
    assert_eq!(asked("soon"), None);
}

/// The paused clock advances automatically while all tasks wait.
#[tokio::test(start_paused = true)]
async fn neither_silence_nor_a_trickle_takes_longer_than_the_deadline() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let client = client(&url, &Settings { answer_bytes_max: 1_000, ..SETTINGS });
    let silent = client.send(Request::get("/x")).await.map(|answer| answer.status);
    assert!(matches!(silent, Err(HttpError::TimedOut(_))), "{silent:?}");
    let _silent = listener.accept().await.unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        read(&mut stream).await.unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        while stream.write_all(b"x").await.is_ok() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    let begun = Instant::now();
    let trickle = body(&client).await;
    assert!(matches!(trickle, Err(HttpError::TimedOut(_))), "{trickle:?}");
    assert!(begun.elapsed() < SETTINGS.timeout * 2);
}

/// A server for `localhost` that requires a client certificate of this CA.
fn tls_server(authority: &Authority) -> ServerConfig {
    let mut roots = RootCertStore::empty();
    roots.add(authority.issuer.der().clone()).unwrap();
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; Cargo.toml says why it stays")]
    let provider = Arc::new(ring::default_provider());
    let clients = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let Issued { certificate, key } = authority.sign(&["localhost"], |_| {});
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(vec![certificate.der().clone()], key)
        .unwrap()
}

#[tokio::test]
async fn both_sides_show_certificates_and_a_stranger_gets_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (ours, others) = (Authority::new(), Authority::new());
    let file = |name: &str, text: String| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    };
    let (our_file, other_file) =
        (file("ours.pem", ours.issuer.pem()), file("others.pem", others.issuer.pem()));
    let (address, mut seen) = server(Some(tls_server(&ours)), &[OK]).await;
    let url = format!("https://localhost:{}/in?key=s3cret", address.port());
    let Issued { certificate, key } = ours.sign(&["localhost"], |_| {});
    let (chain, key) = (certificate.pem(), key.serialize_pem());
    let settings = |authorities| Settings {
        authorities: Some(authorities),
        certificate: Some(ClientCertificate { chain: chain.as_bytes(), key: key.as_bytes() }),
        ..SETTINGS
    };
    let post = || Request::post("", "{}").header(AUTHORIZATION, secret_header("Bearer t0ken").unwrap());

    let refused = client(&url, &settings(&other_file)).send(post()).await.map(|answer| answer.status);
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("configure the file with its CA") && !refused.contains("s3cret"), "{refused}");
    let by_address = format!("https://{address}");
    let refused = client(&by_address, &settings(&our_file)).send(post()).await.map(|answer| answer.status);
    assert!(refused.as_ref().unwrap_err().to_string().contains("use a host name"), "{refused:?}");
    let unknown = Settings { authorities: Some(&our_file), ..SETTINGS };
    client(&url, &unknown).send(post()).await.map(|answer| answer.status).unwrap_err();

    let answer = client(&url, &settings(&our_file)).send(post()).await.unwrap();
    assert_eq!(answer.status.as_u16(), 200);
    let (_, request) = seen.recv().await.unwrap();
    assert!(request.starts_with("POST /in?key=s3cret HTTP/1.1\r\n"), "{request}");
    assert!(request.contains("authorization: Bearer t0ken\r\n"), "{request}");
}

#[test]
fn files_that_hold_no_certificate_are_named() {
    let directory = tempfile::tempdir().unwrap();
    let empty = directory.path().join("empty.pem");
    std::fs::write(&empty, "").unwrap();
    let made = |settings: &Settings<'_>| Client::new("https://localhost".parse().unwrap(), settings);
    let error = made(&Settings { authorities: Some(&empty), ..SETTINGS }).unwrap_err();
    assert!(error.to_string().contains("empty.pem"), "{error}");
    let authority = directory.path().join("ca.pem");
    std::fs::write(&authority, Authority::new().issuer.pem()).unwrap();
    let certificate = Some(ClientCertificate { chain: b"", key: b"s3cret" });
    let error = made(&Settings { authorities: Some(&authority), certificate, ..SETTINGS }).unwrap_err();
    assert!(matches!(&error, TargetError::ClientCertificate { .. }), "{error}");
    assert!(!error.to_string().contains("s3cret"), "{error}");
}

/// Between two requests, no task drives the connection. So only the next request notices that the server closed it.
#[test]
fn a_thread_can_wait_for_it() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let (address, mut seen) = runtime.block_on(server(None, &[OK, OK, GONE, OK]));
    let client = BlockingClient::new(client(&format!("http://{address}"), &SETTINGS)).unwrap();
    for connection in [1, 1, 2] {
        assert_eq!(client.send(Request::get("/x")).unwrap().body.unwrap(), "ok");
        assert_eq!(seen.blocking_recv().unwrap().0, connection);
    }
}

#[test]
fn damaged_files_are_explained_in_plain_words() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let path = directory.path().join("ca.pem");
    let Issued { certificate, key } = authority.sign(&["localhost"], |_| {});
    let (ca, chain, key) = (authority.issuer.pem(), certificate.pem(), key.serialize_pem());
    for (ca, chain, expected) in [
        (ca.clone() + &ca[..100], chain.clone(), "damaged or incomplete; restore"),
        (ca.clone(), chain[..100].to_owned(), "damaged or incomplete; restore"),
        (ca.clone(), String::new(), "has no certificate"),
        (
            ca.clone(),
            authority.sign(&["localhost"], |_| {}).certificate.pem(),
            "the key does not belong to it",
        ),
    ] {
        std::fs::write(&path, ca).unwrap();
        let certificate = Some(ClientCertificate { chain: chain.as_bytes(), key: key.as_bytes() });
        let settings = Settings { authorities: Some(&path), certificate, ..SETTINGS };
        let error = Client::new("https://localhost".parse().unwrap(), &settings).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[tokio::test]
async fn a_connection_that_was_idle_for_long_is_not_used_again() {
    let (address, mut seen) = server(None, &[OK; 4]).await;
    let client = client(&format!("http://{address}"), &SETTINGS);
    for (idle, connection) in [(Duration::ZERO, 1), (IDLE_MAX / 2, 1), (IDLE_MAX / 2, 1), (IDLE_MAX, 2)] {
        tokio::time::pause();
        tokio::time::advance(idle).await;
        tokio::time::resume();
        assert_eq!(body(&client).await.unwrap(), "ok");
        assert_eq!(seen.recv().await.unwrap().0, connection, "after {idle:?}");
    }
}

#[test]
fn a_secret_header_is_not_printed() {
    assert!(!format!("{:?}", secret_header("t0ken").unwrap()).contains("t0ken"));
}

#[tokio::test]
async fn the_body_has_only_the_time_that_the_status_left() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, timeout) = (format!("http://{}", listener.local_addr().unwrap()), Duration::from_secs(1_000));
    let client = client(&url, &Settings { timeout, ..SETTINGS });
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        read(&mut stream).await.unwrap();
        tokio::time::pause();
        tokio::time::advance(timeout / 2).await;
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no").await.unwrap();
        // Small steps let the client read the status before the clock reaches its deadline.
        for _ in 0..2 * timeout.as_secs() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    let begun = Instant::now();
    let late = body(&client).await;
    assert!(matches!(late, Err(HttpError::TimedOut(_))), "{late:?}");
    let took = begun.elapsed();
    assert!(took >= timeout && took < timeout + timeout / 4, "{took:?}");
}

#[tokio::test]
async fn a_request_is_sent_again_only_if_an_old_connection_failed() {
    const CUT_OFF: &str = "HTTP/1.1 2";
    let (address, mut seen) = server(None, &[CUT_OFF, GONE, OK, CUT_OFF, GONE, OK]).await;
    let client = client(&format!("http://{address}"), &SETTINGS);
    assert!(matches!(body(&client).await, Err(HttpError::Broken(_))));
    assert_eq!(body(&client).await.unwrap(), "ok");
    let post = Request::post("/x", "{}").header(AUTHORIZATION, secret_header("t0ken").unwrap());
    assert_eq!(client.send(post).await.unwrap().body.unwrap(), "ok");
    let requests = [(); 4].map(|()| seen.try_recv().unwrap());
    assert_eq!(requests.each_ref().map(|(connection, _)| *connection), [1, 2, 2, 3]);
    assert_eq!(requests[2].1, requests[3].1);
}

#[tokio::test]
async fn a_put_request_has_its_method_and_the_longest_answer_is_whole() {
    let (address, mut seen) = server(None, &["HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\n12345678"]).await;
    let client = client(&format!("http://{address}"), &SETTINGS);
    assert_eq!(client.send(Request::put("/x", "")).await.unwrap().body.unwrap(), "12345678");
    assert!(seen.recv().await.unwrap().1.starts_with("PUT /x "));
}

#[test]
fn without_a_date_of_the_server_a_pause_counts_from_our_clock() {
    let hour = Duration::from_secs(3_600);
    let wanted = HeaderValue::try_from(httpdate::fmt_http_date(SystemTime::now() + hour)).unwrap();
    let mut headers = HeaderMap::new();
    headers.insert(RETRY_AFTER, wanted);
    let pause = retry_after(&headers).unwrap();
    assert!(pause > hour / 2 && pause <= hour, "{pause:?}");
}

#[tokio::test]
async fn each_usable_certificate_of_a_ca_file_counts() {
    const UNUSABLE: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let (directory, ours) = (tempfile::tempdir().unwrap(), Authority::new());
    let path = directory.path().join("ca.pem");
    let (address, _seen) = server(Some(tls_server(&ours)), &[OK]).await;
    let url = format!("https://localhost:{}", address.port());
    let Issued { certificate, key } = ours.sign(&["localhost"], |_| {});
    let (chain, key) = (certificate.pem(), key.serialize_pem());
    let certificate = Some(ClientCertificate { chain: chain.as_bytes(), key: key.as_bytes() });
    let settings = Settings { authorities: Some(&path), certificate, ..SETTINGS };
    std::fs::write(&path, UNUSABLE).unwrap();
    let error = Client::new(url.parse().unwrap(), &settings).unwrap_err();
    assert!(error.to_string().contains("no usable certificate"), "{error}");
    std::fs::write(&path, [Authority::new().issuer.pem(), UNUSABLE.to_owned(), ours.issuer.pem()].concat())
        .unwrap();
    assert_eq!(body(&client(&url, &settings)).await.unwrap(), "ok");
}

/// A proxy that gives this answer. After status 200, it connects to `server`, whatever it was asked for.
async fn proxy(answer: &'static str, server: SocketAddr) -> (Option<Proxy>, Seen) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://user:p%40ss@{}", listener.local_addr().unwrap());
    let (seen, out) = unbounded_channel();
    tokio::spawn(async move {
        for connection in 1..=usize::MAX {
            let (mut stream, _) = listener.accept().await.unwrap();
            seen.send((connection, read(&mut stream).await.unwrap())).unwrap();
            stream.write_all(answer.as_bytes()).await.unwrap();
            if answer.contains("200") {
                let mut server = tokio::net::TcpStream::connect(server).await.unwrap();
                let _ended = tokio::io::copy_bidirectional(&mut stream, &mut server).await;
            }
        }
    });
    // A server on this machine gets no proxy. This name is only compared.
    let variable = |name: &str| (name == "HTTPS_PROXY").then(|| address.clone());
    (Proxy::of(&"https://cloud.invalid".parse().unwrap(), variable), out)
}

#[tokio::test]
async fn the_first_route_is_used_if_it_works_and_else_the_other() {
    const OPEN: &str = "HTTP/1.1 200 Connection established\r\n\r\n";
    const REFUSED: &str = "HTTP/1.1 407 x\r\nContent-Length: 0\r\n\r\n";
    let authority = Authority::new();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, authority.issuer.pem()).unwrap();
    let Issued { certificate, key } = authority.sign(&["localhost"], |_| {});
    let (chain, key) = (certificate.pem(), key.serialize_pem());
    let certificate = Some(ClientCertificate { chain: chain.as_bytes(), key: key.as_bytes() });
    let settings = Settings { authorities: Some(file.path()), certificate, reuse: false, ..SETTINGS };
    let (address, _seen) = server(Some(tls_server(&authority)), &[OK; 10]).await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (stranger, _seen) = server(Some(tls_server(&Authority::new())), &[]).await;
    for (first, direct, answer, tunnels) in [
        (Route::Proxy, address, OPEN, 2),
        (Route::Proxy, address, REFUSED, 1),
        (Route::Direct, address, OPEN, 0),
        (Route::Direct, stranger, OPEN, 2),
        (Route::Direct, silent.local_addr().unwrap(), OPEN, 2),
    ] {
        let mut client = client(&format!("https://localhost:{}", direct.port()), &settings);
        let (proxy, mut asked) = proxy(answer, address).await;
        client.proxy = proxy;
        *client.route.lock() = first;
        for _ in 0..2 {
            assert_eq!(body(&client).await.unwrap(), "ok");
        }
        assert_eq!(asked.len(), tunnels, "{answer}");
        let Ok((_, request)) = asked.try_recv() else { continue };
        assert!(request.starts_with(&format!("CONNECT localhost:{} HTTP/1.1", direct.port())), "{request}");
        assert!(request.contains("proxy-authorization: Basic dXNlcjpwQHNz\r\n"), "{request}");
    }
    let mut client = client(&format!("https://localhost:{}", stranger.port()), &settings);
    let (proxy, _asked) = proxy(REFUSED, address).await;
    client.proxy = proxy;
    let error = body(&client).await.unwrap_err().to_string();
    assert!(error.contains("HTTPS_PROXY: HTTP status 407") && !error.contains("user"), "{error}");
}
