//! The current certificates, and how they are replaced.
//!
//! Invariant: [`TlsMaterial::look`] uses a new set of files only if it passes every check. Otherwise, it keeps the old
//! certificate and key, but still uses a new CA file. So an invalid certificate of our own never delays a revocation.
//! The identity in our certificate never changes, and no revocation is ever taken back.

use crate::damage;
use crate::error::TlsError;
use crate::expiry::{Expiry, Of, unix_seconds};
use crate::files::{Contents, TlsFiles};
use crate::guarded::{AllOpen, Guarded, Open};
use crate::handshake::{self, Failure};
use crate::owner::{facts_of, owner_of};
use crate::trust::{AuthorityList, Trust};
use interlock_host::Mutex;
use interlock_proto::Identity;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio_rustls::rustls::client::danger::ServerCertVerifier as _;
use tokio_rustls::rustls::client::{Resumption, VerifierBuilderError, WebPkiServerVerifier};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, ServerConfig};
use tokio_rustls::{TlsAcceptor, server};

/// gRPC is HTTP/2.
const ALPN_H2: &[u8] = b"h2";
const ALPN_HTTP1: &[u8] = b"http/1.1";

/// The protocol of a server's port, above TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Speaks {
    /// Only HTTP/2, for gRPC.
    Http2,
    /// Only HTTP/1.1, for browsers and Prometheus.
    Http1,
}

/// One checked set of files.
pub(crate) struct Current {
    contents: Contents,
    server: Arc<ServerConfig>,
    /// The same for HTTP/1.1.
    server_http1: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    clients: Arc<dyn ClientCertVerifier>,
    servers: Arc<WebPkiServerVerifier>,
    /// The number of the newest revocation list of each CA, including CAs that are no longer trusted.
    numbers: BTreeMap<Vec<u8>, Vec<u8>>,
    revoked: usize,
    lists: Vec<AuthorityList>,
    expiries: [Expiry; 2],
    lifetime_seconds: i64,
    generation: u64,
}

struct Inner {
    files: TlsFiles,
    identity: Identity,
    current: Mutex<Arc<Current>>,
    lists: watch::Sender<Vec<AuthorityList>>,
    open: AllOpen,
    renewals: AtomicU64,
    refused: AtomicU64,
    closed: AtomicU64,
    /// The problem, and when it was first found, in seconds since 1970.
    problem: Mutex<Option<(String, i64)>>,
}

/// The current certificates, and our identity in them. Cheap to clone. Clones share the certificates.
#[derive(Clone, derive_more::Debug)]
#[debug("TlsMaterial({:?})", self.inner.identity)]
pub struct TlsMaterial {
    inner: Arc<Inner>,
}

/// The result of a check of the files. `closed` is the number of open connections that the new files refuse.
#[derive(Debug)]
pub enum Look {
    /// The files have not changed.
    Same,
    /// The files changed and are valid. They are used from now on.
    Renewed { closed: usize },
    /// Our own new certificate or key has this error, so the old ones stay. The new CA file is used from now on.
    TrustRenewed { closed: usize, error: TlsError },
    /// The files changed, but are not used.
    Refused(TlsError),
}

#[derive(Debug, Clone)]
pub struct TlsStatus {
    /// When our certificate and the CA's certificate expire.
    pub expiries: [Expiry; 2],
    /// Number of certificates on the current revocation lists.
    pub revoked: usize,
    /// Number of sets of files that were accepted since the start.
    pub renewals: u64,
    /// Number of checks that found unusable files.
    pub refused: u64,
    /// Number of connections that were closed because of a revocation.
    pub closed: u64,
    /// The problem with the current files; `None` if they are in use.
    pub problem: Option<String>,
    /// When unusable files were first found, in seconds since 1970.
    pub problem_since: Option<i64>,
}

impl TlsMaterial {
    pub(crate) fn load(files: TlsFiles) -> Result<Self, TlsError> {
        let contents = files.read()?;
        let identity = owner(&files, &contents)?;
        let current = Current::build(&files, &identity, contents, None)?;
        let inner = Inner {
            files,
            identity,
            lists: watch::Sender::new(current.lists.clone()),
            current: Mutex::new(Arc::new(current)),
            open: AllOpen::default(),
            renewals: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            closed: AtomicU64::new(0),
            problem: Mutex::new(None),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The identity in our certificate.
    pub fn identity(&self) -> &Identity {
        &self.inner.identity
    }

    /// For how long its own certificate was issued.
    pub fn lifetime_seconds(&self) -> i64 {
        self.current().lifetime_seconds
    }

    pub fn status(&self) -> TlsStatus {
        let (inner, current) = (&self.inner, self.current());
        let problem = inner.problem.lock().clone();
        TlsStatus {
            expiries: current.expiries,
            revoked: current.revoked,
            renewals: inner.renewals.load(Ordering::Relaxed),
            refused: inner.refused.load(Ordering::Relaxed),
            closed: inner.closed.load(Ordering::Relaxed),
            problem_since: problem.as_ref().map(|(_, since)| *since),
            problem: problem.map(|(problem, _)| problem),
        }
    }

    /// What each trusted CA has revoked, now and after each reload.
    pub fn revocation_lists(&self) -> watch::Receiver<Vec<AuthorityList>> {
        self.inner.lists.subscribe()
    }

    fn current(&self) -> Arc<Current> {
        Arc::clone(&self.inner.current.lock())
    }

    /// Checks the files, and uses them if they are new and valid. This reads files.
    pub fn look(&self) -> Look {
        let inner = &self.inner;
        let looked = self.renew();
        let problem = match &looked {
            Look::Refused(error) | Look::TrustRenewed { error, .. } => {
                inner.refused.fetch_add(1, Ordering::Relaxed);
                Some(error.to_string())
            }
            Look::Renewed { .. } | Look::Same => None,
        };
        let mut known = inner.problem.lock();
        let since = known.as_ref().map_or_else(|| unix_seconds(SystemTime::now()), |(_, since)| *since);
        *known = problem.map(|problem| (problem, since));
        looked
    }

    fn renew(&self) -> Look {
        let (inner, before) = (&self.inner, self.current());
        let contents = match inner.files.read() {
            Ok(contents) if contents == before.contents => return Look::Same,
            Ok(contents) => contents,
            Err(error) => return self.renew_trust(&before, error),
        };
        let built = owner(&inner.files, &contents).and_then(|found| {
            if found != inner.identity {
                let (path, expected) = (inner.files.cert.clone(), inner.identity.clone());
                return Err(TlsError::WrongOwner { path, found, expected });
            }
            Current::build(&inner.files, &inner.identity, contents, Some(&before))
        });
        match built {
            Ok(current) => Look::Renewed { closed: self.install(current) },
            Err(error) => self.renew_trust(&before, error),
        }
    }

    /// Tries a new CA file with the current certificate and key, because the new files cannot be used together. So
    /// revocations are not delayed.
    fn renew_trust(&self, before: &Current, error: TlsError) -> Look {
        let inner = &self.inner;
        let Ok(ca) = inner.files.read_ca() else { return Look::Refused(error) };
        if ca == before.contents.ca {
            return Look::Refused(error);
        }
        let contents = Contents { ca, cert: before.contents.cert.clone(), key: before.contents.key.clone() };
        match Current::build(&inner.files, &inner.identity, contents, Some(before)) {
            Ok(current) => Look::TrustRenewed { closed: self.install(current), error },
            Err(_) => Look::Refused(error),
        }
    }

    /// Uses a new set, and closes the connections that it refuses. Returns their number.
    fn install(&self, current: Current) -> usize {
        let (inner, current) = (&self.inner, Arc::new(current));
        *inner.current.lock() = Arc::clone(&current);
        inner.lists.send_replace(current.lists.clone());
        // Close only after the new set is in place: from then on, each handshake checks its own connection.
        let closed = inner.open.close_where(|open| current.refuses(open));
        inner.renewals.fetch_add(1, Ordering::Relaxed);
        inner.closed.fetch_add(closed as u64, Ordering::Relaxed);
        closed
    }

    /// Runs the server's side of a handshake. Afterwards, the other side has shown a trusted certificate.
    pub async fn accept<S>(&self, stream: S, speaks: Speaks) -> io::Result<Guarded<server::TlsStream<S>>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let current = self.current();
        let config = match speaks {
            Speaks::Http2 => &current.server,
            Speaks::Http1 => &current.server_http1,
        };
        let stream = TlsAcceptor::from(Arc::clone(config)).accept(stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let open = Open::new(chain.iter().cloned().map(CertificateDer::into_owned).collect(), None);
        self.register(&current, &open)?;
        Ok(Guarded { stream, watch: open })
    }

    pub(crate) async fn connect<S>(
        &self,
        name: ServerName<'static>,
        stream: S,
    ) -> io::Result<Guarded<tokio_rustls::client::TlsStream<S>>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let current = self.current();
        let connector = tokio_rustls::TlsConnector::from(Arc::clone(&current.client));
        let stream = connector.connect(name.clone(), stream).await?;
        let session = stream.get_ref().1;
        if session.alpn_protocol() != Some(ALPN_H2) {
            return Err(io::Error::other("the peer does not support HTTP/2"));
        }
        let chain = session.peer_certificates().unwrap_or_default();
        let open = Open::new(chain.iter().cloned().map(CertificateDer::into_owned).collect(), Some(name));
        self.register(&current, &open)?;
        Ok(Guarded { stream, watch: open })
    }

    /// Registers a connection, so that renewals check it. There may have been a renewal since its handshake, so this
    /// checks it too.
    fn register(&self, at_handshake: &Current, open: &Arc<Open>) -> io::Result<()> {
        self.inner.open.add(open);
        let now = self.current();
        if now.generation != at_handshake.generation && now.refuses(open) {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "revoked during the handshake"));
        }
        Ok(())
    }
}

fn owner(files: &TlsFiles, contents: &Contents) -> Result<Identity, TlsError> {
    let first = CertificateDer::from_pem_slice(&contents.cert)
        .map_err(|error| malformed(files, damage::of_pem(&error)))?;
    owner_of(&first).map_err(|error| TlsError::of_owner(&files.cert, error))
}

fn malformed(files: &TlsFiles, reason: String) -> TlsError {
    TlsError::Malformed { what: "certificate", path: files.cert.clone(), reason }
}

fn unusable_trust(files: &TlsFiles, error: &VerifierBuilderError) -> TlsError {
    let (what, reason) = match error {
        VerifierBuilderError::InvalidCrl(_) => ("revocation list", "its format is not supported"),
        _ => ("CA file", "it has no complete certificate"),
    };
    TlsError::Malformed { what, path: files.ca.clone(), reason: reason.to_owned() }
}

impl Current {
    /// Checks everything before it is used.
    fn build(
        files: &TlsFiles,
        owner: &Identity,
        contents: Contents,
        before: Option<&Self>,
    ) -> Result<Self, TlsError> {
        let trust = Trust::parse(&files.ca, &contents.ca)?;
        let none_known = BTreeMap::new();
        let known = before.map_or(&none_known, |before| &before.numbers);
        trust.check_lists(&files.ca, known)?;
        let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&contents.cert)
            .collect::<Result<_, _>>()
            .map_err(|error| malformed(files, damage::of_pem(&error)))?;
        // The library's error may contain text from the file, so it is dropped.
        let key = PrivateKeyDer::from_pem_slice(contents.key.as_bytes()).map_err(|_| TlsError::NotPem {
            what: "private key",
            path: files.key.clone(),
            expected: "PRIVATE KEY",
        })?;
        let (clients, servers) = verifiers(&trust).map_err(|error| unusable_trust(files, &error))?;
        let tls = |error: Error| TlsError::Unusable {
            path: files.cert.clone(),
            reason: damage::of_pair(&error).to_owned(),
        };
        let server = Arc::new(server_config(&clients, chain.clone(), key.clone_key()).map_err(tls)?);
        let client = Arc::new(client_config(&servers, chain.clone(), key).map_err(tls)?);
        if let Err(Failure { role, error }) = handshake::check(owner, &server, &client, &servers) {
            let path = files.cert.clone();
            let failure =
                TlsError::DoesNotConnect { path, role, reason: handshake::describe(&error).to_owned() };
            // The current certificate stays in use even if it has expired or the new list revokes it. The new list
            // still applies.
            let is_in_use = before
                .is_some_and(|old| old.contents.cert == contents.cert && old.contents.key == contents.key);
            if !is_in_use || !(is_about_time(&error) || is_revoked(&error)) {
                return Err(failure);
            }
            tracing::error!("own certificate: {failure}");
        }
        let leaf = chain.first().ok_or_else(|| malformed(files, "it is empty".to_owned()))?;
        let facts = facts_of(leaf).map_err(|error| TlsError::of_owner(&files.cert, error))?;
        let ends = facts.until_unix_seconds;
        let expiries = [Expiry { of: Of::Own, at_unix_seconds: ends }, trust.expiry];
        let (mut numbers, revoked) = (trust.numbers, trust.revoked);
        // This includes CAs that are not trusted now. If such a CA returns, its revocations still apply.
        for (issuer, number) in known {
            numbers.entry(issuer.clone()).or_insert_with(|| number.clone());
        }
        let mut server_http1 = ServerConfig::clone(&server);
        server_http1.alpn_protocols = vec![ALPN_HTTP1.to_vec()];
        let server_http1 = Arc::new(server_http1);
        let generation = before.map_or(0, |before| before.generation + 1);
        Ok(Self {
            contents,
            server,
            server_http1,
            client,
            clients,
            servers,
            numbers,
            revoked,
            lists: trust.by_authority,
            expiries,
            lifetime_seconds: ends.saturating_sub(facts.from_unix_seconds),
            generation,
        })
    }

    /// Whether an open connection would be refused now. Certificates that expired meanwhile are still accepted: a
    /// signer must not lose its session for that reason.
    fn refuses(&self, open: &Open) -> bool {
        let Some((leaf, intermediates)) = open.chain.split_first() else { return true };
        let Ok(facts) = facts_of(leaf) else { return true };
        // Check at a time when the certificate was valid. Otherwise, its expiry would hide its revocation.
        let last = u64::try_from(facts.until_unix_seconds).map_or(Duration::ZERO, Duration::from_secs);
        let now = UnixTime::since_unix_epoch(last.min(Duration::from_secs(UnixTime::now().as_secs())));
        let verdict = match &open.name {
            None => self.clients.verify_client_cert(leaf, intermediates, now).map(drop),
            Some(name) => self.servers.verify_server_cert(leaf, intermediates, name, &[], now).map(drop),
        };
        verdict.is_err_and(|error| !is_about_time(&error))
    }
}

fn verifiers(
    trust: &Trust,
) -> Result<(Arc<dyn ClientCertVerifier>, Arc<WebPkiServerVerifier>), VerifierBuilderError> {
    let provider = crypto_provider();
    // A list only covers certificates of its own CA. For the other CAs, revocation is unknown.
    let clients =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(&trust.roots), Arc::clone(&provider))
            .with_crls(trust.lists.iter().cloned())
            .only_check_end_entity_revocation()
            .allow_unknown_revocation_status()
            .build()?;
    let servers = WebPkiServerVerifier::builder_with_provider(Arc::clone(&trust.roots), provider)
        .with_crls(trust.lists.iter().cloned())
        .only_check_end_entity_revocation()
        .allow_unknown_revocation_status()
        .build()?;
    Ok((clients, servers))
}

fn server_config(
    clients: &Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::builder_with_provider(crypto_provider())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(Arc::clone(clients))
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![ALPN_H2.to_vec()];
    // A resumed session shows no certificate, so a client that was revoked meanwhile could connect.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn client_config(
    servers: &Arc<WebPkiServerVerifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, Error> {
    // A rustls server chooses P-384 whenever it is offered. That is slow with ring, and all signers connect at once
    // to a guard node that has started. Servers still accept it from other clients.
    let mut provider = Arc::unwrap_or_clone(crypto_provider());
    provider.kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1];

    let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&TLS13])?
        .with_webpki_verifier(Arc::clone(servers))
        .with_client_auth_cert(chain, key)?;
    config.alpn_protocols = vec![ALPN_H2.to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn is_revoked(error: &Error) -> bool {
    *error == Error::InvalidCertificate(CertificateError::Revoked)
}

/// Whether the certificate has expired or is not valid yet.
fn is_about_time(error: &Error) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    let Error::InvalidCertificate(error) = error else { return false };
    matches!(error, Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. })
}

/// The cryptography of TLS connections.
#[expect(deprecated, reason = "ring has no post-quantum key exchange; Cargo.toml says why it stays")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

#[cfg(test)]
mod tests {
    use super::*;

    impl TlsMaterial {
        pub(crate) fn keep_for_test(&self, open: &Arc<Open>) {
            self.inner.open.add(open);
        }

        /// Skips the checks, as if the files had been valid when they were read.
        pub(crate) fn use_unchecked_for_test(&self) {
            let mut current = self.inner.current.lock();
            Arc::get_mut(&mut current).unwrap().contents = self.inner.files.read().unwrap();
        }
    }
}
