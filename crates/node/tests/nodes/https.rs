//! The TLS port for operators and Prometheus, with curl as the client: which callers get an answer, and which do not.

use crate::support::{Cluster, eventually, free_address};
use crate::teams::{Teams, juno};
use interlock_node::config::TlsFiles;
use interlock_proto::{Identity, Role};
use std::net::SocketAddr;
use std::process::{Command, Output};
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

const PATHS: [&str; 6] = ["/livez", "/readyz", "/metrics", "/", "/page/overview", "/page/keys"];

struct Asked {
    cluster: Cluster,
    address: SocketAddr,
}

impl Asked {
    /// `None` on a machine without curl.
    async fn start() -> Option<Self> {
        interlock_testkit::software::has_or_skip(&["curl"]).then_some(())?;
        let mut cluster = Cluster::formatted();
        let address = free_address();
        cluster.configs[0].listen.https = Some(address);
        for index in 0..3 {
            cluster.start(index).await;
        }
        Some(Self { cluster, address })
    }

    /// Sends a request like a client on another machine: to the node's name, with its own certificate or without one.
    async fn curl(&self, path: &str, files: Option<&TlsFiles>) -> Output {
        let port = self.address.port();
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--max-time", "30", "--write-out", "%{http_code}"]);
        curl.arg("--resolve").arg(format!("1.node.interlock:{port}:{}", self.address.ip()));
        curl.arg("--cacert").arg(&self.cluster.configs[0].tls.ca);
        if let Some(TlsFiles { cert, key, .. }) = files {
            curl.arg("--cert").arg(cert).arg("--key").arg(key);
        }
        curl.arg(format!("https://1.node.interlock:{port}{path}"));
        tokio::task::spawn_blocking(move || curl.output().unwrap()).await.unwrap()
    }

    /// Opens a connection that stays open, like that of a browser or Prometheus.
    async fn connect(&self, files: &TlsFiles) -> TlsStream<TcpStream> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&files.ca).unwrap()).unwrap();
        let certificate = CertificateDer::from_pem_file(&files.cert).unwrap();
        let key = PrivateKeyDer::from_pem_file(&files.key).unwrap();
        let config = ClientConfig::builder_with_provider(interlock_tls::crypto_provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![certificate], key)
            .unwrap();
        let stream = TcpStream::connect(self.address).await.unwrap();
        let name = "1.node.interlock".try_into().unwrap();
        TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap()
    }

    fn files(&self, role: Role, name: &str) -> TlsFiles {
        self.cluster.authority.issue(&Identity::new(name, role).unwrap())
    }
}

/// The status and the body of an answer. Zero: there was no answer.
fn said(output: &Output) -> (u16, String) {
    let text = String::from_utf8(output.stdout.clone()).unwrap();
    let (body, status) = text.split_at(text.len() - 3);
    (status.parse().unwrap(), body.to_owned())
}

/// Sends a request over an open connection. Returns whether there was an answer.
async fn lives(stream: &mut TlsStream<TcpStream>) -> bool {
    if stream.write_all(b"GET /livez HTTP/1.1\r\nHost: 1.node.interlock\r\n\r\n").await.is_err() {
        return false;
    }
    let mut answer = Vec::new();
    while !answer.ends_with(b"\r\n\r\nok\n") {
        match stream.read_buf(&mut answer).await {
            Ok(0) | Err(_) => return false,
            Ok(_) => {}
        }
    }
    answer.starts_with(b"HTTP/1.1 200")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_team_reads_only_its_keys_on_the_page_and_no_metrics() {
    if !interlock_testkit::software::has_or_skip(&["curl"]) {
        return;
    }
    let teams = Teams::start().await;
    let asked = Asked { address: teams.cluster.configs[0].listen.https.unwrap(), cluster: teams.cluster };
    let full = asked.files(Role::Viewer, "all");
    let team = asked.cluster.authority.issue(&juno(Role::Viewer));

    for path in ["/page/overview", "/page/keys", "/page/keys?text=o&opened=7"] {
        assert!(said(&asked.curl(path, Some(&full)).await).1.contains("osmo-1"), "{path}");
        let (_, body) = said(&asked.curl(path, Some(&team)).await);
        assert!(body.contains("juno-1") && body.contains("\"total\":1") && !body.contains("osmo"), "{body}");
    }
    assert_eq!(said(&asked.curl("/metrics", Some(&team)).await).0, 403);

    let (_, overview) = said(&asked.curl("/page/overview", Some(&full)).await);
    let announced = &serde_json::from_str::<serde_json::Value>(&overview).unwrap()["announcements"];
    assert_eq!([&announced[0]["about"], &announced[1]["about"]], ["key osmo-1", "signer osmo-b"]);
    assert!(announced[0]["until_ms"].is_u64() && announced[0]["reason"] == "test", "{announced}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operators_and_viewers_read_everything_and_others_nothing() {
    let Some(asked) = Asked::start().await else { return };
    for role in [Role::Viewer, Role::Operator] {
        let files = asked.files(role, "reader");
        eventually("a node that is ready", async || {
            (said(&asked.curl("/readyz", Some(&files)).await).0 == 200).then_some(())
        })
        .await;
        for path in PATHS {
            let output = asked.curl(path, Some(&files)).await;
            assert_eq!(said(&output).0, 200, "{role:?} {path}: {output:?}");
        }
        let (_, metrics) = said(&asked.curl("/metrics", Some(&files)).await);
        assert!(metrics.contains("interlock_is_leader"), "{metrics}");
    }
    for (role, name) in [(Role::Signer, "alpha"), (Role::Node, "2")] {
        let files = asked.files(role, name);
        for path in PATHS {
            let (status, body) = said(&asked.curl(path, Some(&files)).await);
            assert_eq!(status, 403, "{role:?} {path}: {body}");
            assert!(body.contains("needs the role operator or viewer"), "{body}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_certificate_or_with_one_of_another_authority_nobody_is_answered() {
    let Some(asked) = Asked::start().await else { return };
    let elsewhere =
        crate::support::Authority::new(&asked.cluster.configs[0].data_dir.with_file_name("elsewhere"));
    let stranger = elsewhere.issue(&Identity::new("ops", Role::Operator).unwrap());
    for files in [None, Some(&stranger)] {
        for path in PATHS {
            let output = asked.curl(path, files).await;
            assert!(!output.status.success(), "{files:?} {path}: {output:?}");
            assert_eq!(said(&output).0, 0, "{output:?}");
        }
    }
    let files = asked.files(Role::Viewer, "reader");
    assert_eq!(said(&asked.curl("/livez", Some(&files)).await).0, 200, "it is not simply closed");
}

/// Like at the gRPC port, a revoked caller cannot connect, and its open connections are closed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_reader_is_cut_off_without_a_restart_and_others_are_not() {
    let Some(asked) = Asked::start().await else { return };
    let revoked = [asked.files(Role::Operator, "ops"), asked.files(Role::Viewer, "eve")];
    let other = asked.files(Role::Viewer, "prometheus");
    let mut open = [asked.connect(&revoked[0]).await, asked.connect(&revoked[1]).await];
    let mut kept = asked.connect(&other).await;
    for stream in open.iter_mut().chain([&mut kept]) {
        assert!(lives(stream).await);
    }

    asked.cluster.authority.revoke(1, &[&revoked[0], &revoked[1]]);
    for stream in &mut open {
        // Ask without a pause, so that the connection is not closed because it is idle.
        eventually("the open connection to end", async || (!lives(stream).await).then_some(())).await;
    }
    for files in &revoked {
        let output = asked.curl("/metrics", Some(files)).await;
        assert_eq!((output.status.success(), said(&output).0), (false, 0), "{output:?}");
    }
    assert!(lives(&mut kept).await, "another viewer keeps its connection");
    let (status, metrics) = said(&asked.curl("/metrics", Some(&other)).await);
    assert_eq!(status, 200);
    assert!(metrics.contains("\ninterlock_revoked_connections_closed_total 2\n"), "{metrics}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_http_on_a_network_is_refused_at_the_start_unless_it_is_allowed() {
    let mut cluster = Cluster::formatted();
    let everywhere = SocketAddr::from(([0, 0, 0, 0], free_address().port()));
    cluster.configs[0].listen.http = Some(everywhere);
    let Err(error) = interlock_node::start(cluster.configs[0].clone()).await else { panic!("it started") };
    let error = error.to_string();
    assert!(error.contains("listen.plain_http") && error.contains("listen.https"), "{error}");
    cluster.configs[0].listen.plain_http = true;
    cluster.start(0).await;
}
