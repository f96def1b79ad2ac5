//! Checks the certificate of the other side. rustls knows only one revocation list for each CA, so this adds the check
//! against all of them.

use crate::material::crypto_provider;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{VerifierBuilderError, WebPkiServerVerifier};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// Serial numbers in lower-case hex, by the name of their CA in DER.
pub(crate) type Revoked = BTreeMap<Vec<u8>, BTreeSet<String>>;

type SignatureResult = Result<HandshakeSignatureValid, Error>;

#[derive(Debug)]
pub(crate) struct Verifier {
    clients: Arc<dyn ClientCertVerifier>,
    pub(crate) servers: Arc<WebPkiServerVerifier>,
    revoked: Revoked,
}

impl Verifier {
    pub(crate) fn new(roots: RootCertStore, revoked: Revoked) -> Result<Self, VerifierBuilderError> {
        let roots = Arc::new(roots);
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), crypto_provider()).build()?;
        let servers = WebPkiServerVerifier::builder_with_provider(roots, crypto_provider()).build()?;
        Ok(Self { clients, servers, revoked })
    }

    pub(crate) fn revoked_count(&self) -> usize {
        self.revoked.values().map(BTreeSet::len).sum()
    }

    /// This comes before the other checks, because an expiry must not hide a revocation.
    pub(crate) fn check_unrevoked(&self, leaf: &CertificateDer<'_>) -> Result<(), CertificateError> {
        let (_, leaf) = X509Certificate::from_der(leaf).map_err(|_| CertificateError::BadEncoding)?;
        match self.revoked.get(leaf.issuer().as_raw()) {
            Some(serials) if serials.contains(&hex::encode(leaf.raw_serial())) => {
                Err(CertificateError::Revoked)
            }
            _ => Ok(()),
        }
    }
}

impl ClientCertVerifier for Verifier {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_unrevoked(leaf)?;
        self.clients.verify_client_cert(leaf, intermediates, now)
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.clients.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.clients.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.clients.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.clients.supported_verify_schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_unrevoked(leaf)?;
        self.servers.verify_server_cert(leaf, intermediates, name, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.servers.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> SignatureResult {
        self.servers.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.servers.supported_verify_schemes()
    }
}
