//! Loads this node's certificates and checks that they belong to it. Names certificates in metrics.

use crate::config::TlsFiles;
use interlock_proto::Identity;
use interlock_tls::{KeptFile, Of, TlsError, TlsMaterial};

/// Loads the files and checks that the certificate belongs to this node.
pub(crate) fn load(files: &TlsFiles, kept: KeptFile, node_id: u64) -> Result<TlsMaterial, TlsError> {
    let tls = files.load_with(kept)?;
    let expected = Identity::node(node_id);
    if *tls.identity() != expected {
        let (path, found) = (files.cert.clone(), tls.identity().clone());
        return Err(TlsError::WrongOwner { path, found, expected });
    }
    Ok(tls)
}

/// The name of a certificate in metrics and health.
pub(crate) fn name(of: Of) -> &'static str {
    match of {
        Of::Own => "node",
        Of::Authority => "authority",
    }
}
