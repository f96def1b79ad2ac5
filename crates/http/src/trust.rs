//! Which server certificates are accepted, and the client certificate.

use crate::target::TargetError;
use interlock_document::read_text;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject as _};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, Error, RootCertStore};

/// The file of all public CAs has about 250 KiB.
const AUTHORITIES_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Environment variable with the path of another file of public CAs. OpenSSL uses the same variable.
const SYSTEM_FILE: &str = "SSL_CERT_FILE";
/// Where distributions keep that file: Debian and Alpine, Fedora, SUSE, the BSDs.
const SYSTEM_FILES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// A client certificate, as PEM. The code that reads the files must check who else can read them.
pub struct ClientCertificate<'a> {
    /// The certificate, and the chain up to its CA.
    pub chain: &'a [u8],
    pub key: &'a [u8],
}

/// The file of the public CAs on this machine.
fn system_authorities() -> PathBuf {
    let named = env::var_os(SYSTEM_FILE).filter(|path| !path.is_empty()).map(PathBuf::from);
    let found = || SYSTEM_FILES.into_iter().map(PathBuf::from).find(|path| path.exists());
    named.or_else(found).unwrap_or_else(|| SYSTEM_FILES[0].into())
}

/// Accepts servers with a certificate of these CAs, a PEM file. `None`: the CAs that this machine trusts.
pub(crate) fn connector(
    authorities: Option<&Path>,
    certificate: Option<&ClientCertificate<'_>>,
) -> Result<TlsConnector, TargetError> {
    let path = authorities.map_or_else(system_authorities, Path::to_owned);
    let unreadable = |reason: String| TargetError::Authorities { path: path.clone(), reason };
    let mut roots = RootCertStore::empty();
    let text = read_text(&path, AUTHORITIES_BYTES_MAX).map_err(|error| unreadable(error.to_string()))?;
    for certificate in CertificateDer::pem_slice_iter(text.as_bytes()) {
        let certificate = certificate.map_err(|error| unreadable(pem_problem(&error)))?;
        // A file of the system may have a certificate that this library rejects. The others still count.
        let _skipped = roots.add(certificate);
    }
    if roots.is_empty() {
        return Err(unreadable("no usable certificate".to_owned()));
    }
    #[expect(deprecated, reason = "ring has no post-quantum key exchange; Cargo.toml says why it stays")]
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| unreadable(error.to_string()))?
        .with_root_certificates(roots);
    let config = match certificate {
        None => config.with_no_client_auth(),
        Some(ClientCertificate { chain, key }) => {
            let unusable = |reason: String| TargetError::ClientCertificate { reason };
            let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<Vec<_>, _>>();
            let chain = chain.map_err(|error| unusable(pem_problem(&error)))?;
            // The original error may quote the key, so it is not used.
            let key = PrivateKeyDer::from_pem_slice(key)
                .map_err(|_| unusable("its key is not a PEM private key".to_owned()))?;
            config
                .with_client_auth_cert(chain, key)
                .map_err(|error| unusable(pair_problem(&error).to_owned()))?
        }
    };
    Ok(TlsConnector::from(Arc::new(config)))
}

/// The texts of the library have names of Rust types and lists of bytes.
fn pem_problem(error: &pem::Error) -> String {
    match error {
        pem::Error::Io(_) => error.to_string(),
        _ => "the file is damaged or incomplete; restore it from a good copy".to_owned(),
    }
}

fn pair_problem(error: &Error) -> &'static str {
    match error {
        Error::InconsistentKeys(_) => "the key does not belong to it; configure the files of one certificate",
        Error::NoCertificatesPresented => "its file has no certificate; configure a PEM file",
        _ => "it or its key is damaged, or of a type that is not supported; issue a new one",
    }
}
