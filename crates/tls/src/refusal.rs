//! Tells a client why a server has refused its certificate.
//!
//! In TLS 1.3, the client ends its handshake before the server checks that certificate. So the reason comes later, as
//! an alert in place of the first answer.

use crate::handshake;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

/// A client closes its connection when it reads the alert, so this is a limit only for others.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
const IGNORED_BYTES_MAX: u64 = 64 * 1024;

/// Waits until a refused client closes its connection. A socket that is closed with unread bytes sends a reset, and the
/// client then sees only a broken pipe.
pub(crate) async fn deliver(error: &io::Error, stream: impl AsyncRead + Unpin) {
    if let Some(Error::InvalidCertificate(_)) = cause_of(error) {
        let (mut requests, mut sink) = (stream.take(IGNORED_BYTES_MAX), tokio::io::sink());
        let _closed = tokio::time::timeout(CLOSE_TIMEOUT, tokio::io::copy(&mut requests, &mut sink)).await;
    }
}

/// Gives an alert about our certificate its cause and its remedy. Other errors stay as they are.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let reason = match cause_of(&error) {
        Some(Error::AlertReceived(AlertDescription::CertificateRevoked)) => CertificateError::Revoked,
        Some(Error::AlertReceived(AlertDescription::CertificateExpired)) => CertificateError::Expired,
        Some(Error::AlertReceived(AlertDescription::UnknownCA)) => CertificateError::UnknownIssuer,
        _ => return error,
    };
    let reason = handshake::describe(&Error::InvalidCertificate(reason));
    io::Error::new(error.kind(), format!("the server refuses our certificate: {reason}"))
}

fn cause_of(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}
