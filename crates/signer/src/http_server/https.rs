//! TLS of the server, and which clients may connect.

use crate::config::HttpsConfig;
use interlock_core::text::word;
use interlock_document::read_text;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig, SignatureScheme,
};
use zeroize::Zeroizing;

const FILE_BYTES_MAX: u64 = 1024 * 1024;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}: {reason}", file.display())]
pub struct HttpsError {
    pub file: PathBuf,
    /// What is wrong, and how to fix it.
    pub reason: String,
}

fn failed(file: &Path, reason: impl ToString) -> HttpsError {
    HttpsError { file: file.to_owned(), reason: reason.to_string() }
}

/// Reads a PEM file. Web3Signer uses a PKCS#12 file instead. The error for such a file explains how to convert it.
fn read(file: &Path) -> Result<Zeroizing<String>, HttpsError> {
    let problem = match read_text(file, FILE_BYTES_MAX) {
        Ok(text) if text.contains("-----BEGIN ") => return Ok(text),
        Ok(_) => "it is not PEM".to_owned(),
        Err(error) if error.kind() == ErrorKind::InvalidData => format!("it is not PEM ({error})"),
        Err(error) => return Err(failed(file, error)),
    };

    let pem = file.with_extension("pem");
    let (name, pem) = (word(file.display()), word(pem.display()));
    let command = format!("openssl pkcs12 -in {name} -out {pem} -nodes");
    Err(failed(
        file,
        format!("{problem}; if it is PKCS#12, convert it once with `{command}`, then use {pem}"),
    ))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, HttpsError> {
    let text = read(file)?;
    let found = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    let found = found.map_err(|error| failed(file, error))?;
    if found.is_empty() { Err(failed(file, "it has no certificate")) } else { Ok(found) }
}

impl HttpsConfig {
    pub(crate) fn load(&self) -> Result<TlsAcceptor, HttpsError> {
        let provider = interlock_tls::crypto_provider();
        let chain = certificates(&self.cert)?;
        // Do not show the parser's error: it could quote the key.
        let key = PrivateKeyDer::from_pem_slice(read(&self.key)?.as_bytes())
            .map_err(|_| failed(&self.key, "it has no private key that is not encrypted"))?;
        let config = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let config =
            config.with_safe_default_protocol_versions().map_err(|error| failed(&self.cert, error))?;
        let config = match (&self.known_clients, &self.client_ca) {
            (None, None) if self.any_client => config.with_no_client_auth(),
            (known, authorities) => {
                let fingerprints = known.as_deref().map(fingerprints).transpose()?.unwrap_or_default();
                let authorities =
                    authorities.as_deref().map(|file| issued_by(file, &provider)).transpose()?;
                config.with_client_cert_verifier(Arc::new(ClientAuth { fingerprints, authorities, provider }))
            }
        };
        let config = config.with_single_cert(chain, key).map_err(|error| failed(&self.cert, error))?;
        Ok(TlsAcceptor::from(Arc::new(config)))
    }
}

/// Accepts clients with a certificate from one of these CAs.
fn issued_by(file: &Path, provider: &Arc<CryptoProvider>) -> Result<Arc<dyn ClientCertVerifier>, HttpsError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(file)? {
        roots.add(certificate).map_err(|error| failed(file, error))?;
    }
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
    verifier.build().map_err(|error| failed(file, error))
}

/// The fingerprints of a list in Web3Signer's form.
pub(crate) fn fingerprints(file: &Path) -> Result<BTreeSet<[u8; 32]>, HttpsError> {
    let text = read_text(file, FILE_BYTES_MAX).map_err(|error| failed(file, error))?;
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let fingerprint = |(number, line): (usize, &str)| {
        let digits = line.split_whitespace().last().unwrap_or_default().replace(':', "");
        let mut fingerprint = [0; 32];
        let wrong = || failed(file, format!("line {number} is not a name and a SHA-256 fingerprint"));
        hex::decode_to_slice(digits, &mut fingerprint).map_err(|_| wrong())?;
        Ok(fingerprint)
    };
    lines.map(fingerprint).collect()
}

/// Accepts a client if the fingerprint of its certificate is known, or if a CA of `authorities` issued the certificate.
#[derive(Debug)]
struct ClientAuth {
    fingerprints: BTreeSet<[u8; 32]>,
    authorities: Option<Arc<dyn ClientCertVerifier>>,
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for ClientAuth {
    /// Names no CA if there are fingerprints. Otherwise, a client would only send a certificate from a CA that is named
    /// here.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        match &self.authorities {
            Some(authorities) if self.fingerprints.is_empty() => authorities.root_hint_subjects(),
            _ => &[],
        }
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let fingerprint: [u8; 32] = Sha256::digest(certificate).into();
        if self.fingerprints.contains(&fingerprint) {
            return Ok(ClientCertVerified::assertion());
        }
        if let Some(authorities) = &self.authorities {
            return authorities.verify_client_cert(certificate, intermediates, now);
        }
        let fingerprint = hex::encode(fingerprint);
        Err(Error::General(format!("its certificate {fingerprint} is not in the file of known clients")))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_another_form_is_named_with_the_remedy() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("server.p12");
        std::fs::write(&path, [0x30, 0x82, 0, 1]).unwrap();
        let (cert, key) = (path.clone(), path.clone());
        let files = HttpsConfig { cert, key, known_clients: None, client_ca: None, any_client: true };
        let Err(error) = files.load() else { panic!("it is no certificate") };
        assert!(error.to_string().contains("openssl pkcs12 -in"), "{error}");

        let fingerprint = vec!["AB"; 32].join(":");
        std::fs::write(&path, format!("# known\nvc {fingerprint}\n\n{}\n", "cd".repeat(32))).unwrap();
        assert_eq!(fingerprints(&path).unwrap(), BTreeSet::from([[0xab; 32], [0xcd; 32]]));
        std::fs::write(&path, "vc AB:CD").unwrap();
        assert!(fingerprints(&path).unwrap_err().to_string().contains("line 1"));
    }

    /// The file has the certificates of a client, of an intermediate CA and of the root CA. The first one is valid
    /// from December 2026 for a year.
    #[test]
    fn a_certificate_of_an_intermediate_ca_is_accepted_until_it_expires() {
        let pem = include_str!("client_chain.pem");
        let chain: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::unwrap).collect();
        let root = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&root, &pem[pem.rfind("-----BEGIN").unwrap()..]).unwrap();
        let provider = interlock_tls::crypto_provider();
        let authorities = Some(issued_by(root.path(), &provider).unwrap());
        let clients = ClientAuth { fingerprints: BTreeSet::new(), authorities, provider };
        let verify = |intermediates, seconds| {
            let now = UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds));
            clients.verify_client_cert(&chain[0], intermediates, now)
        };
        verify(&chain[1..2], 1_800_000_000).unwrap();
        verify(&chain[1..2], 1_840_000_000).unwrap_err();
        verify(&[], 1_800_000_000).unwrap_err();
        assert_eq!(clients.root_hint_subjects().len(), 1, "a client with several certificates can choose");
    }
}
