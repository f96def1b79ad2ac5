//! Who may use the server for validator clients, and the limits of a connection.

use super::support::*;
use super::*;
use interlock_client::fake_guard::Pki;
use interlock_messages::ethereum::REQUEST_MAX_BYTES;
use interlock_proto::Identity;
use interlock_signer::{Allowed, HttpsConfig, check_start_ethereum};
use std::sync::Arc;
use tokio::io::AsyncRead;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, SignatureScheme, SupportedProtocolVersion};

/// All that arrives until the connection ends or breaks.
async fn rest(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut bytes = Vec::new();
    let _broken = timeout(PATIENCE, stream.read_to_end(&mut bytes)).await.expect("the connection stays open");
    String::from_utf8(bytes).unwrap()
}

async fn send(address: SocketAddr, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(text.as_bytes()).await.unwrap();
    stream
}

/// Returns the status, and the whole answer with its headers.
pub(super) async fn exchange(address: SocketAddr, request: &str) -> (u16, String) {
    let answer = rest(&mut send(address, request).await).await;
    (answer.split(' ').nth(1).unwrap().parse().unwrap(), answer)
}

fn request(what: &str, headers: &str, body: &str) -> String {
    format!(
        "{what} HTTP/1.1\r\n{headers}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

#[tokio::test]
async fn a_request_with_another_host_or_origin_has_no_effect() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    let settings = ethereum(&mut config);
    settings.allowed_hosts = vec!["first.example".to_owned(), " Signer.Example ".to_owned()];
    settings.allowed_origins = vec!["http://first.example".to_owned(), "http://page.example".to_owned()];
    settings.metrics_hosts = vec!["metrics.example".to_owned()];
    let signer = start(&config).await;
    let (what, body) =
        (format!("POST /api/v1/eth2/sign/{}", world.key(0)), attestation(EPOCH, 1).to_string());
    for (headers, cause) in [
        ("Host: localhost", "Host not authorized"),
        ("Host: metrics.example", "Host not authorized"),
        ("Host: signer.example:other.example", "Host not authorized"),
        ("Accept: */*", "Host not authorized"),
        ("Host: other.example\r\nOrigin: http://page.example", "Host not authorized"),
        ("Host: signer.example\r\nOrigin: http://other.example", "allowed_origins"),
    ] {
        for what in [&*what, "POST /reload", "GET /api/v1/eth2/publicKeys"] {
            let (status, answer) = exchange(signer.address(), &request(what, headers, &body)).await;
            assert!(status == 403 && answer.contains(cause), "{headers}: {answer}");
        }
    }
    assert_eq!(world.guard.shared.inner().asked.len(), 0);
    for headers in ["Host: signer.example:9000", "Host: signer.example\r\nOrigin: http://page.example"] {
        assert_eq!(exchange(signer.address(), &request(&what, headers, &body)).await.0, 200, "{headers}");
    }
}

#[tokio::test]
async fn a_client_gets_the_form_that_it_accepts_also_with_repeated_slashes() {
    let world = World::new().await;
    let signer = start(&world.enrolled().await).await;
    let what = format!("POST //api/v1/eth2/sign/{}?client=1", world.key(0));
    for (accept, content_type, begin) in [
        ("", "text/plain", "0x"),
        ("\r\nAccept: application/json", "application/json", "{\"signature\":\"0x"),
        ("\r\nAccept: text/html\r\nAccept: application/json\r\nAccept: text/xml", "application/json", "{"),
    ] {
        let request = request(&what, &format!("Host: localhost{accept}"), &attestation(EPOCH, 1).to_string());
        let (status, answer) = exchange(signer.address(), &request).await;
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(status == 200 && body.starts_with(begin), "{answer}");
        assert!(head.contains(&format!("content-type: {content_type}")), "{answer}");
    }
    let address = signer.address();
    assert_eq!(ask(address, "GET /api/v1/eth2/highWatermark", "").await, (200, "{}".to_owned()));
    assert_eq!((ask(address, "GET /other", "").await.0, ask(address, "PUT /reload", "").await.0), (404, 405));
}

#[tokio::test]
async fn a_body_that_is_too_long_cut_or_late_is_not_handled() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    ethereum(&mut config).idle_timeout_s = 5;
    let signer = start(&config).await;
    let address = signer.address();
    for (what, length, status) in
        [("GET /upcheck", REQUEST_MAX_BYTES, 200), ("POST /reload", REQUEST_MAX_BYTES + 1, 413)]
    {
        assert_eq!(ask(address, what, &" ".repeat(length)).await.0, status);
    }
    let half = "POST /reload HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n\r\n{}";
    let mut cut = send(address, half).await;
    cut.shutdown().await.unwrap();
    assert!(!rest(&mut cut).await.starts_with("HTTP/1.1 2"));
    let late = hurry(rest(&mut send(address, half).await)).await;
    assert!(late.starts_with("HTTP/1.1 408"), "{late}");
    assert_eq!(ask_json(&signer, "GET /reload", &Value::Null).await.1["status"], "idle");
}

#[tokio::test]
async fn a_connection_serves_many_requests_and_is_closed_when_it_is_idle() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    ethereum(&mut config).idle_timeout_s = 5;
    let signer = start(&config).await;
    let upcheck = "GET /upcheck HTTP/1.1\r\nHost: localhost\r\n\r\n";
    for (sent, answers) in [(upcheck.repeat(2), 2), ("GET /upch".to_owned(), 0)] {
        let since = tokio::time::Instant::now();
        let answered = hurry(rest(&mut send(signer.address(), &sent).await)).await;
        assert_eq!(answered.matches("200 OK").count(), answers, "{answered}");
        assert!(since.elapsed() >= Duration::from_secs(5));
    }
}

/// A validator client with or without a certificate.
#[derive(Debug, Clone)]
struct Client {
    certified: Option<Arc<CertifiedKey>>,
    /// Like a client in Java or Go with a certificate of its own: it sends none if the server names other CAs.
    obeys_hints: bool,
}

impl ResolvesClientCert for Client {
    fn resolve(&self, hints: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.certified.clone().filter(|_| hints.is_empty() || !self.obeys_hints)
    }

    fn has_certs(&self) -> bool {
        self.certified.is_some()
    }
}

fn der(pem: &str) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
}

impl Client {
    fn new(certificate: &str, key: &str) -> Self {
        let key = tokio_rustls::rustls::crypto::ring::sign::any_supported_type(
            &PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
        );
        let certified = CertifiedKey::new(vec![der(certificate)], key.unwrap());
        Self { certified: Some(Arc::new(certified)), obeys_hints: false }
    }

    async fn is_served(
        &self,
        address: SocketAddr,
        pki: &Pki,
        version: &'static SupportedProtocolVersion,
    ) -> bool {
        self.ask(address, pki, version, &request("GET /upcheck", "Host: localhost", ""))
            .await
            .starts_with("HTTP/1.1 200")
    }

    async fn ask(
        &self,
        address: SocketAddr,
        pki: &Pki,
        version: &'static SupportedProtocolVersion,
        request: &str,
    ) -> String {
        let mut roots = RootCertStore::empty();
        roots.add(der(&pki.ca_pem())).unwrap();
        let config = ClientConfig::builder_with_provider(interlock_tls::crypto_provider());
        let config = config.with_protocol_versions(&[version]).unwrap().with_root_certificates(roots);
        let connector =
            TlsConnector::from(Arc::new(config.with_client_cert_resolver(Arc::new(self.clone()))));
        let name = ServerName::try_from(Identity::node(1).dns_name()).unwrap();
        let connect = connector.connect(name, TcpStream::connect(address).await.unwrap());
        let Ok(mut stream) = timeout(PATIENCE, connect).await.expect("no handshake") else {
            return String::new();
        };
        assert_eq!(stream.get_ref().1.peer_certificates().unwrap().len(), 2, "the whole chain");
        let _rejected = stream.write_all(request.as_bytes()).await;
        rest(&mut stream).await
    }
}

/// Writes the files of a server that accepts any client.
fn https(world: &World, pki: &Pki) -> HttpsConfig {
    let (certificate, key) = pki.issue(&Identity::node(1));
    world.write("server.pem", &format!("{certificate}{}", pki.ca_pem()));
    world.write("server.key", &key);
    let (cert, key) = (world.path("server.pem"), world.path("server.key"));
    HttpsConfig { cert, key, known_clients: None, client_ca: None, any_client: true }
}

#[tokio::test]
async fn only_clients_with_an_accepted_certificate_and_its_key_are_served() {
    let world = World::new().await;
    let mut config = world.enrolled().await;
    let [of_server, of_clients, foreign] = [(); 3].map(|()| Pki::new());
    let [known, unknown, issued] = [&foreign, &foreign, &of_clients].map(|pki| pki.issue(&Identity::node(2)));
    let fingerprint = hex::encode(Sha256::digest(der(&known.0)));
    world.write("known", &format!("first {}\nclient {fingerprint}\n", "ab".repeat(32)));
    world.write("empty", "# no clients yet\n");
    world.write("authorities.pem", &(Pki::new().ca_pem() + &of_clients.ca_pem()));
    let clients = [
        ("known", Client { obeys_hints: true, ..Client::new(&known.0, &known.1) }),
        ("issued", Client::new(&issued.0, &issued.1)),
        ("unknown", Client::new(&unknown.0, &unknown.1)),
        ("copied", Client::new(&known.0, &unknown.1)),
        ("copied", Client::new(&issued.0, &unknown.1)),
        ("none", Client { certified: None, obeys_hints: false }),
    ];
    let files = https(&world, &of_server);
    for (known_clients, client_ca, served) in [
        (None, None, &["known", "issued", "unknown", "copied", "none"][..]),
        (Some("known"), None, &["known"]),
        (Some("empty"), None, &[]),
        (None, Some("authorities.pem"), &["issued"]),
        (Some("known"), Some("authorities.pem"), &["known", "issued"]),
    ] {
        ethereum(&mut config).https = Some(HttpsConfig {
            known_clients: known_clients.map(|name| world.path(name)),
            client_ca: client_ca.map(|name| world.path(name)),
            any_client: known_clients.or(client_ca).is_none(),
            ..files.clone()
        });
        check_start_ethereum(&config).unwrap();
        let signer = start(&config).await;
        for version in [&TLS12, &TLS13] {
            for (name, client) in &clients {
                let is_served = client.is_served(signer.address(), &of_server, version).await;
                assert_eq!(
                    is_served,
                    served.contains(name),
                    "{name} {known_clients:?} {client_ca:?} {version:?}"
                );
            }
        }
        let mut plain = send(signer.address(), &request("GET /upcheck", "Host: localhost", "")).await;
        assert!(!rest(&mut plain).await.contains("HTTP"));
    }
}

#[tokio::test]
async fn a_silent_client_delays_no_other_and_is_disconnected() {
    let (world, pki) = (World::new().await, Pki::new());
    let mut config = world.enrolled().await;
    ethereum(&mut config).https = Some(https(&world, &pki));
    let signer = start(&config).await;
    let mut silent = TcpStream::connect(signer.address()).await.unwrap();
    assert!(Client { certified: None, obeys_hints: false }.is_served(signer.address(), &pki, &TLS13).await);
    timeout(Duration::from_millis(10), silent.read(&mut [0])).await.expect_err("it is still connected");
    assert_eq!(hurry(rest(&mut silent)).await, "");
}

#[tokio::test]
async fn a_signer_does_not_start_with_an_unusable_file_for_https() {
    let (world, pki) = (World::new().await, Pki::new());
    let mut config = world.enrolled().await;
    let good = https(&world, &pki);
    world.write("other.key", &pki.issue(&Identity::node(1)).1);
    world.write("damaged", &format!("first {}\nsecond AB:CD\n", "ab".repeat(32)));
    let strict = HttpsConfig { any_client: false, ..good.clone() };
    for (https, file) in [
        (HttpsConfig { known_clients: Some(world.path("absent")), ..strict.clone() }, "absent"),
        (HttpsConfig { known_clients: Some(world.path("damaged")), ..strict.clone() }, "damaged"),
        (HttpsConfig { client_ca: Some(world.path("absent")), ..strict.clone() }, "absent"),
        (HttpsConfig { client_ca: Some(world.path("other.key")), ..strict }, "other.key"),
        (HttpsConfig { key: world.path("other.key"), ..good.clone() }, "server.pem"),
        (HttpsConfig { key: world.path("server.pem"), ..good }, "server.pem"),
    ] {
        ethereum(&mut config).https = Some(https);
        let started = EthereumSigner::start(&config, None).await.unwrap_err();
        for error in [check_start_ethereum(&config).unwrap_err(), started] {
            assert!(
                matches!(&error, EthereumError::Https(error) if error.file == world.path(file)),
                "{error}"
            );
        }
    }
    ethereum(&mut config).https = None;
    config.tls = world.guard.tls("alpha", Role::Operator);
    let error = check_start_ethereum(&config).unwrap_err();
    assert!(matches!(error, EthereumError::Start(_)), "{error}");
}

#[tokio::test]
async fn a_voluntary_exit_is_signed_only_for_the_clients_that_may_ask() {
    let (world, pki) = (World::new().await, Pki::new());
    let mut config = world.enrolled().await;
    let clients = [2, 3].map(|id| pki.issue(&Identity::node(id)));
    world.write("named", &format!("first {}\n", hex::encode(Sha256::digest(der(&clients[0].0)))));
    world.write("ca.pem", &pki.ca_pem());
    ethereum(&mut config).https =
        Some(HttpsConfig { client_ca: Some(world.path("ca.pem")), any_client: false, ..https(&world, &pki) });
    let what = format!("POST /api/v1/eth2/sign/{}", world.key(0));
    let exit = request(&what, "Host: localhost", &world.request("VOLUNTARY_EXIT").to_string());

    for (voluntary_exits, named, statuses) in [
        (None, None, ["403", "403"]),
        (Some(Allowed::All), None, ["200", "200"]),
        (Some(Allowed::None), None, ["403", "403"]),
        (None, Some(world.path("named")), ["200", "403"]),
    ] {
        ethereum(&mut config).voluntary_exits = voluntary_exits.clone();
        ethereum(&mut config).exit_clients = named;
        let signer = start(&config).await;
        for ((certificate, key), status) in clients.iter().zip(statuses) {
            let answer = Client::new(certificate, key).ask(signer.address(), &pki, &TLS13, &exit).await;
            assert_eq!(answer.split(' ').nth(1), Some(status), "{voluntary_exits:?}: {answer}");
        }
    }
}
