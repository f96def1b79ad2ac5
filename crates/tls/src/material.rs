//! The current certificates, and how they are replaced.
//!
//! Invariant: [`TlsMaterial::look`] uses a new set of files only if it passes every check. Otherwise, it keeps the old
//! certificate and key, but still uses a new CA file. So an invalid certificate of our own never delays a revocation.
//! The identity in our certificate never changes, and no revocation is ever taken back.

use crate::current::{ALPN_H2, Current, first_facts, owner_in, private_key};
use crate::error::TlsError;
use crate::expiry::{Expiry, Of, unix_seconds};
use crate::files::{Contents, TlsFiles};
use crate::guarded::{AllOpen, Guarded, Open};
use crate::kept::{KEPT_FILE, Kept, KeptFile};
use crate::owner::CertificateFacts;
use crate::refusal;
use crate::request::{Csr, RequestError, new_key};
use crate::trust::{AuthorityList, Trust};
use interlock_host::Mutex;
use interlock_proto::{Identity, v1};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsAcceptor, server};
use zeroize::Zeroizing;

/// The protocol of a server's port, above TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Speaks {
    /// Only HTTP/2, for gRPC.
    Http2,
    /// Only HTTP/1.1, for browsers and Prometheus.
    Http1,
}

struct Inner {
    files: TlsFiles,
    identity: Identity,
    current: Mutex<Arc<Current>>,
    /// Each change holds this lock, also while it waits for a disk. Readers need only `current`.
    sources: Mutex<Sources>,
    lists: watch::Sender<Vec<AuthorityList>>,
    open: AllOpen,
    renewals: AtomicU64,
    refused: AtomicU64,
    closed: AtomicU64,
    /// The problem, and when it was first found, in seconds since 1970.
    problem: Mutex<Option<(String, i64)>>,
    /// The digest of the public key of [`Kept::next_key`].
    awaited_key: Mutex<Option<[u8; 32]>>,
}

/// What the current certificates are made of.
struct Sources {
    /// The files, when they were last accepted.
    read: Contents,
    kept: Kept,
    /// `None`: the process keeps everything only in memory.
    file: Option<KeptFile>,
}

/// Why a certificate is not requested, or not used.
#[derive(Debug, thiserror::Error)]
pub enum RenewalError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error(transparent)]
    Tls(#[from] TlsError),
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
    pub(crate) fn load(files: TlsFiles, file: Option<KeptFile>) -> Result<Self, TlsError> {
        let read = files.read()?;
        let identity = owner_in(&files, &read.cert)?;
        let stored = file.as_ref().map(KeptFile::read).transpose().unwrap_or_else(|error| {
            tracing::error!("kept certificates and revocations not used, only the files of [tls]: {error}");
            None
        });
        let stored = stored.unwrap_or_default();
        let current = Current::newest(&files, &identity, &read, &stored, None)?;

        let awaited_key = Csr::new(&stored.next_key, &identity).ok().map(|csr| csr.key_digest());
        let mut sources = Sources { read, kept: stored, file };
        sources.keep_lists(&current.trust);
        let inner = Inner {
            files,
            identity,
            lists: watch::Sender::new(current.trust.by_authority()),
            current: Mutex::new(Arc::new(current)),
            sources: Mutex::new(sources),
            open: AllOpen::default(),
            renewals: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            closed: AtomicU64::new(0),
            problem: Mutex::new(None),
            awaited_key: Mutex::new(awaited_key),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The identity in our certificate.
    pub fn identity(&self) -> &Identity {
        &self.inner.identity
    }

    /// Our certificate that is in use.
    pub fn certificate(&self) -> CertificateFacts {
        self.current().own.clone()
    }

    /// For how long our own certificate was issued.
    pub fn lifetime_seconds(&self) -> i64 {
        let own = &self.current().own;
        own.until_unix_seconds.saturating_sub(own.from_unix_seconds)
    }

    pub fn trust(&self) -> Arc<Trust> {
        Arc::clone(&self.current().trust)
    }

    pub fn status(&self) -> TlsStatus {
        let (inner, current) = (&self.inner, self.current());
        let problem = inner.problem.lock().clone();
        let own = Expiry { of: Of::Own, at_unix_seconds: current.own.until_unix_seconds };
        TlsStatus {
            expiries: [own, current.trust.expiry],
            revoked: current.trust.verifier.revoked_count(),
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

    /// Checks the files, and uses them if they are new and valid. This reads and writes files.
    pub fn look(&self) -> Look {
        let inner = &self.inner;
        let mut sources = inner.sources.lock();
        let looked = self.renew(&mut sources);
        let stored = sources.store();
        let problem = match &looked {
            Look::Refused(error) | Look::TrustRenewed { error, .. } => {
                inner.refused.fetch_add(1, Ordering::Relaxed);
                Some(error.to_string())
            }
            Look::Renewed { .. } | Look::Same => stored.err().map(|error| error.to_string()),
        };

        let mut known = inner.problem.lock();
        let since = known.as_ref().map_or_else(|| unix_seconds(SystemTime::now()), |(_, since)| *since);
        *known = problem.map(|problem| (problem, since));
        looked
    }

    fn renew(&self, sources: &mut Sources) -> Look {
        let Inner { files, identity, .. } = &*self.inner;
        let read = match files.read() {
            Ok(read) if read == sources.read => return Look::Same,
            Ok(read) => read,
            Err(error) => return self.renew_trust(sources, error),
        };

        // A kept certificate must not hide files with which the next start would be another owner.
        let built = owner_in(files, &read.cert).and_then(|found| {
            if found != *identity {
                return Err(TlsError::WrongOwner {
                    path: files.cert.clone(),
                    found,
                    expected: identity.clone(),
                });
            }
            Current::newest(files, identity, &read, &sources.kept, Some(&self.current()))
        });
        match built {
            Ok(current) => {
                sources.read = read;
                Look::Renewed { closed: self.install(sources, current) }
            }
            Err(error) => self.renew_trust(sources, error),
        }
    }

    /// Tries a new CA file with the current certificate and key, because the new files cannot be used together. So
    /// revocations are not delayed.
    fn renew_trust(&self, sources: &mut Sources, error: TlsError) -> Look {
        let (Inner { files, identity, .. }, before) = (&*self.inner, self.current());
        let Some(ca) = files.read_ca().ok().filter(|ca| *ca != before.contents.ca) else {
            return Look::Refused(error);
        };
        let contents = Contents { ca: ca.clone(), ..before.contents.clone() };
        let Ok(current) = Current::build(files, identity, contents, &sources.kept.lists, Some(&before))
        else {
            return Look::Refused(error);
        };
        sources.read.ca = ca;
        Look::TrustRenewed { closed: self.install(sources, current), error }
    }

    /// Puts in force each of these revocation lists that a trusted CA has signed. This can write a file. If that
    /// fails, the lists are in force all the same, and the next [`Self::look`] tries again.
    pub fn learn(&self, lists: &[Vec<u8>]) -> Result<(), TlsError> {
        let mut sources = self.inner.sources.lock();
        let before = self.current();
        let mut all: Vec<Vec<u8>> = lists.iter().filter(|list| before.trust.lacks(list)).cloned().collect();
        if !all.is_empty() {
            all.extend(sources.kept.lists.iter().cloned());
            let current = Current::unchecked(&self.inner.files, before.contents.clone(), &all)?;
            let is_own_revoked = current.trust.revokes(&sources.kept.certificate);
            let mut closed = self.install(&mut sources, current);

            // As at a start, the files replace a renewed certificate that is revoked.
            if is_own_revoked
                && let Ok(of_files) =
                    Current::newest(&self.inner.files, self.identity(), &sources.read, &sources.kept, None)
            {
                closed += self.install(&mut sources, of_files);
            }
            tracing::info!(owner = %self.identity(), closed, revoked = self.status().revoked, "revocations learned");
        }
        sources.store()
    }

    /// Signs a request with the key of our certificate.
    pub fn vouch(&self, csr: &Csr) -> Result<v1::CertificateRequest, RenewalError> {
        let current = self.current();
        Ok(csr.vouch(&current.chain, private_key(&self.inner.files, &current.contents.key)?)?)
    }

    /// A request for our next certificate. Its key is on the disk before the request leaves.
    pub(crate) fn request_renewal(&self) -> Result<v1::CertificateRequest, RenewalError> {
        let mut sources = self.inner.sources.lock();
        if sources.kept.next_key.is_empty() {
            sources.kept.next_key.push_str(&new_key()?);
        }
        sources.store()?;

        let csr = Csr::new(&sources.kept.next_key, self.identity())?;
        *self.inner.awaited_key.lock() = Some(csr.key_digest());
        self.vouch(&csr)
    }

    pub(crate) fn awaited_key(&self) -> Option<[u8; 32]> {
        *self.inner.awaited_key.lock()
    }

    /// Uses a certificate for the awaited key, if it passes every check and is on the disk. After an error, the present
    /// certificate stays, and so does the awaited key: a guard node that lies must not spoil the real certificate.
    pub(crate) fn use_renewed(&self, certificate: &str) -> Result<(), TlsError> {
        let Inner { files, identity, .. } = &*self.inner;
        let mut sources = self.inner.sources.lock();
        let mut kept = sources.kept.clone();
        if kept.next_key.is_empty() || kept.certificate == certificate {
            // Another guard node was faster.
            return Ok(());
        }
        std::mem::swap(&mut kept.key, &mut kept.next_key);
        zeroize::Zeroize::zeroize(&mut kept.next_key);
        certificate.clone_into(&mut kept.certificate);
        kept.replaced_serial = first_facts(files, &sources.read.cert)?.serial;

        // An error must not name the file of the certificate that works.
        let files = &TlsFiles { cert: KEPT_FILE.into(), ..files.clone() };
        let ca = self.current().contents.ca.clone();
        let contents = Contents { ca, cert: certificate.into(), key: Zeroizing::new(kept.key.clone()) };
        let built = Current::build(files, identity, contents, &kept.lists, None);
        if built.is_err() && self.trust().revokes(certificate) {
            // The serial number follows from the key, so only a new key can get a valid certificate.
            zeroize::Zeroize::zeroize(&mut sources.kept.next_key);
            *self.inner.awaited_key.lock() = None;
        }
        let current = built?;
        let before = std::mem::replace(&mut sources.kept, kept);
        if let Err(error) = sources.store() {
            sources.kept = before;
            return Err(error);
        }

        *self.inner.awaited_key.lock() = None;
        tracing::info!(owner = %identity, serial = current.own.serial, "certificate renewed");
        self.install(&mut sources, current);
        Ok(())
    }

    /// Uses a new set, and closes the connections that it refuses. Returns their number.
    fn install(&self, sources: &mut Sources, current: Current) -> usize {
        let (inner, current) = (&self.inner, Arc::new(current));
        sources.keep_lists(&current.trust);
        *inner.current.lock() = Arc::clone(&current);
        inner.lists.send_replace(current.trust.by_authority());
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
        let stream = match TlsAcceptor::from(Arc::clone(config)).accept(stream).into_fallible().await {
            Ok(stream) => stream,
            Err((error, stream)) => {
                refusal::deliver(&error, stream).await;
                return Err(error);
            }
        };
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
    fn register(&self, at_handshake: &Arc<Current>, open: &Arc<Open>) -> io::Result<()> {
        self.inner.open.add(open);
        let now = self.current();
        if !Arc::ptr_eq(&now, at_handshake) && now.refuses(open) {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "revoked during the handshake"));
        }
        Ok(())
    }
}

impl Sources {
    /// Keeps the lists in force, and those that these CAs cannot judge.
    fn keep_lists(&mut self, trust: &Trust) {
        let lists = &mut self.kept.lists;
        lists.retain(|list| trust.verify_list(list).is_none());
        lists.extend(trust.lists().iter().map(|list| list.der.clone()));
    }

    /// Compares with the file itself, because it can get lost or damaged while the process runs.
    fn store(&self) -> Result<(), TlsError> {
        let Some(file) = &self.file else { return Ok(()) };
        if self.kept == Kept::default() || file.read().is_ok_and(|stored| stored == self.kept) {
            return Ok(());
        }
        file.write(&self.kept).map_err(TlsError::NotKept)
    }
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
            let read = self.inner.files.read().unwrap();
            self.inner.sources.lock().read = read.clone();
            Arc::get_mut(&mut self.inner.current.lock()).unwrap().contents = read;
        }
    }
}
