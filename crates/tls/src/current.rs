//! One checked set of certificates, and the settings of TLS that follow from it.

use crate::damage;
use crate::error::TlsError;
use crate::files::{Contents, TlsFiles};
use crate::guarded::Open;
use crate::handshake::{self, Failure};
use crate::kept::Kept;
use crate::material::crypto_provider;
use crate::owner::{CertificateFacts, facts_of};
use crate::trust::Trust;
use crate::verifier::Verifier;
use interlock_proto::Identity;
use std::sync::Arc;
use std::time::Duration;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::ServerCertVerifier as _;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::server::danger::ClientCertVerifier as _;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, ServerConfig};
use zeroize::Zeroizing;

/// gRPC is HTTP/2.
pub(crate) const ALPN_H2: &[u8] = b"h2";
const ALPN_HTTP1: &[u8] = b"http/1.1";

pub(crate) struct Current {
    /// What is in use. The certificate and its key may come from the kept file.
    pub(crate) contents: Contents,
    pub(crate) chain: Vec<CertificateDer<'static>>,
    pub(crate) own: CertificateFacts,
    pub(crate) trust: Arc<Trust>,
    pub(crate) server: Arc<ServerConfig>,
    /// The same for HTTP/1.1.
    pub(crate) server_http1: Arc<ServerConfig>,
    pub(crate) client: Arc<ClientConfig>,
}

fn malformed(files: &TlsFiles, reason: String) -> TlsError {
    TlsError::Malformed { what: "certificate", path: files.cert.clone(), reason }
}

/// Reads the first certificate of a PEM text.
pub(crate) fn first_facts(files: &TlsFiles, pem: &[u8]) -> Result<CertificateFacts, TlsError> {
    let first =
        CertificateDer::from_pem_slice(pem).map_err(|error| malformed(files, damage::of_pem(&error)))?;
    facts_of(&first).map_err(|error| TlsError::of_owner(&files.cert, error))
}

pub(crate) fn owner_in(files: &TlsFiles, pem: &[u8]) -> Result<Identity, TlsError> {
    first_facts(files, pem)?.owner.map_err(|error| TlsError::of_owner(&files.cert, error))
}

pub(crate) fn private_key(files: &TlsFiles, pem: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    // The library's error may contain text from the file, so it is dropped.
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| TlsError::NotPem {
        what: "private key",
        path: files.key.clone(),
        expected: "PRIVATE KEY",
    })
}

impl Current {
    /// Uses the certificate that was issued last: that of the files, or the kept one. So a copy of last year's files
    /// undoes no renewal, and new files always apply. A kept certificate that does not work leaves the files.
    pub(crate) fn newest(
        files: &TlsFiles,
        owner: &Identity,
        read: &Contents,
        kept: &Kept,
        before: Option<&Self>,
    ) -> Result<Self, TlsError> {
        let issued_at = |pem: &[u8]| first_facts(files, pem).ok().map(|facts| facts.from_unix_seconds);
        // Some CAs date their certificates back.
        let is_replaced = first_facts(files, &read.cert).is_ok_and(|own| own.serial == kept.replaced_serial);
        let of_files = || Self::build(files, owner, read.clone(), &kept.lists, before);
        if !is_replaced && issued_at(kept.certificate.as_bytes()) < issued_at(&read.cert) {
            return of_files();
        }

        let renewed = Contents {
            ca: read.ca.clone(),
            cert: kept.certificate.as_bytes().to_vec(),
            key: Zeroizing::new(kept.key.clone()),
        };
        // If neither works, the one in use stays, so that a new list still applies.
        let of_kept = |before| Self::build(files, owner, renewed.clone(), &kept.lists, before);
        of_kept(None).or_else(|_| of_files()).or_else(|error| of_kept(before).map_err(|_| error))
    }

    /// Checks everything before it is used.
    pub(crate) fn build(
        files: &TlsFiles,
        owner: &Identity,
        contents: Contents,
        lists: &[Vec<u8>],
        before: Option<&Self>,
    ) -> Result<Self, TlsError> {
        let found = owner_in(files, &contents.cert)?;
        if found != *owner {
            return Err(TlsError::WrongOwner { path: files.cert.clone(), found, expected: owner.clone() });
        }

        let current = Self::unchecked(files, contents, lists)?;
        let checked =
            handshake::check(owner, &current.server, &current.client, &current.trust.verifier.servers);
        if let Err(Failure { role, error }) = checked {
            let reason = handshake::describe(&error).to_owned();
            let failure = TlsError::DoesNotConnect { path: files.cert.clone(), role, reason };

            // The current certificate stays in use even if it has expired or the new list revokes it. The new list
            // still applies.
            let Contents { cert, key, .. } = &current.contents;
            let is_in_use = before.is_some_and(|old| old.contents.cert == *cert && old.contents.key == *key);
            if !is_in_use || !(is_about_time(&error) || is_revoked(&error)) {
                return Err(failure);
            }
            tracing::error!("own certificate: {failure}");
        }
        Ok(current)
    }

    /// Without the test connection. Use it only for a certificate that is in use.
    pub(crate) fn unchecked(
        files: &TlsFiles,
        contents: Contents,
        lists: &[Vec<u8>],
    ) -> Result<Self, TlsError> {
        let trust = Arc::new(Trust::parse(&files.ca, &contents.ca, lists)?);
        let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(&contents.cert)
            .collect::<Result<_, _>>()
            .map_err(|error| malformed(files, damage::of_pem(&error)))?;
        let own = first_facts(files, &contents.cert)?;
        let key = private_key(files, &contents.key)?;

        let unusable = |error: Error| TlsError::Unusable {
            path: files.cert.clone(),
            reason: damage::of_pair(&error).to_owned(),
        };
        let server = server_config(&trust.verifier, chain.clone(), key.clone_key()).map_err(unusable)?;
        let client = Arc::new(client_config(&trust.verifier, chain.clone(), key).map_err(unusable)?);
        let mut server_http1 = server.clone();
        server_http1.alpn_protocols = vec![ALPN_HTTP1.to_vec()];
        Ok(Self {
            contents,
            chain,
            own,
            trust,
            server: Arc::new(server),
            server_http1: Arc::new(server_http1),
            client,
        })
    }

    /// Whether an open connection would be refused now. Certificates that expired meanwhile are still accepted: a
    /// signer must not lose its session for that reason.
    pub(crate) fn refuses(&self, open: &Open) -> bool {
        let Some((leaf, intermediates)) = open.chain.split_first() else { return true };
        let Ok(facts) = facts_of(leaf) else { return true };
        // Check at a time when the certificate was valid. Otherwise, its expiry would hide that its CA is gone.
        let last = u64::try_from(facts.until_unix_seconds).map_or(Duration::ZERO, Duration::from_secs);
        let now = UnixTime::since_unix_epoch(last.min(Duration::from_secs(UnixTime::now().as_secs())));
        let verdict = match &open.name {
            None => self.trust.verifier.verify_client_cert(leaf, intermediates, now).map(drop),
            Some(name) => {
                self.trust.verifier.verify_server_cert(leaf, intermediates, name, &[], now).map(drop)
            }
        };
        verdict.is_err_and(|error| !is_about_time(&error))
    }
}

fn server_config(
    verifier: &Arc<Verifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::builder_with_provider(crypto_provider())
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(Arc::<Verifier>::clone(verifier))
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![ALPN_H2.to_vec()];
    // A resumed session shows no certificate, so a client that was revoked meanwhile could connect.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn client_config(
    verifier: &Arc<Verifier>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, Error> {
    // A rustls server chooses P-384 whenever it is offered. That is slow with ring, and all signers connect at once
    // to a guard node that has started. Servers still accept it from other clients.
    let mut provider = Arc::unwrap_or_clone(crypto_provider());
    provider.kx_groups = vec![ring::kx_group::X25519, ring::kx_group::SECP256R1];

    let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::<Verifier>::clone(verifier))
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
