//! Tests a set of certificates before it is used, with a connection to itself in memory.
//!
//! The requirements of a real connection (usage, names, validity, chain, key) are not listed here. The test runs the
//! same code as real connections.

use interlock_proto::{Identity, Role};
use std::sync::Arc;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, ClientConnection, Connection, DigitallySignedStruct, Error, ServerConfig,
    ServerConnection, SignatureScheme,
};

/// The role in which the certificate was refused, and the reason.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) role: &'static str,
    pub(crate) error: Error,
}

/// Connects in each role of the certificate's owner. A node is server and client. All others are only clients.
pub(crate) fn check(
    owner: &Identity,
    server: &Arc<ServerConfig>,
    client: &Arc<ClientConfig>,
    servers: &Arc<WebPkiServerVerifier>,
) -> Result<(), Failure> {
    let as_server = |error| Failure { role: "server", error };
    let name = ServerName::try_from(owner.dns_name())
        .map_err(|error| as_server(Error::General(error.to_string())))?;
    if owner.role == Role::Node {
        return connect(name, server, client);
    }
    // These certificates need not work for a server, and there is no other server certificate here.
    let mut client = ClientConfig::clone(client);
    client.dangerous().set_certificate_verifier(Arc::new(AnyServer(Arc::clone(servers))));
    connect(name, server, &Arc::new(client))
}

fn connect(
    name: ServerName<'static>,
    server: &Arc<ServerConfig>,
    client: &Arc<ClientConfig>,
) -> Result<(), Failure> {
    // Each side checks the certificate of the other side, so an error is about the other role.
    let as_client = |error| Failure { role: "client", error };
    let as_server = |error| Failure { role: "server", error };
    let mut client = Connection::from(ClientConnection::new(Arc::clone(client), name).map_err(as_client)?);
    let mut server = Connection::from(ServerConnection::new(Arc::clone(server)).map_err(as_server)?);
    while client.is_handshaking() || server.is_handshaking() {
        let to_server = pass(&mut client, &mut server).map_err(as_client)?;
        let to_client = pass(&mut server, &mut client).map_err(as_server)?;
        if to_server + to_client == 0 {
            return Err(as_server(Error::General("handshake incomplete".to_owned())));
        }
    }
    Ok(())
}

/// Passes all waiting bytes to the other side. Returns their number.
fn pass(from: &mut Connection, to: &mut Connection) -> Result<usize, Error> {
    let broken = |error: std::io::Error| Error::General(error.to_string());
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).map_err(broken)?;
    }
    let mut rest = bytes.as_slice();
    while !rest.is_empty() {
        to.read_tls(&mut rest).map_err(broken)?;
        to.process_new_packets()?;
    }
    Ok(bytes.len())
}

/// Accepts every server certificate. It is only used in [`check`], where the server is our own. Never use it with a
/// network.
#[derive(Debug)]
struct AnyServer(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// The reason with what to do. The text must be the same at each check of the files.
pub(crate) fn describe(error: &Error) -> &'static str {
    use CertificateError as Reason;
    let reason = match error {
        Error::InvalidCertificate(reason) => reason,
        _ => return "a test connection failed; issue it with `interlock pki issue`",
    };
    match reason {
        Reason::Expired | Reason::ExpiredContext { .. } => "it has expired; renew it",
        Reason::NotValidYet | Reason::NotValidYetContext { .. } => {
            "it is not valid yet; check the clocks of this machine and of the CA machine"
        }
        Reason::Revoked => "it is revoked; issue a new one",
        Reason::InvalidPurpose | Reason::InvalidPurposeContext { .. } => {
            "its extended key usage does not allow this; issue it with clientAuth, and for a guard node also with serverAuth"
        }
        Reason::UnknownIssuer => {
            "no CA in the CA file issued it; use the right ca.pem, and add intermediate CAs to the certificate file"
        }
        Reason::BadSignature => {
            "it is damaged, or another CA with the same name issued it; use the right ca.pem, or issue a new one"
        }
        _ => "its names, algorithms or extensions are not supported; issue it with `interlock pki issue`",
    }
}
