//! Bytes that a node wants signed and that are not a consensus message.
//!
//! Invariant: only Celestia's format is accepted. With its prefix, a caller cannot get the signature of a vote, a
//! proposal or an extension in this way. 1.x requests a signature of the unchanged bytes. They could be a vote, so this
//! is always refused.

use super::check;
use super::error::RequestError;
use super::sign_bytes::RawSignBytes;
use interlock_core::ChainId;
use interlock_privval::{SignBytesRequest, raw_bytes_sign_bytes};

/// Parses a request for the key of chain `chain_id`.
pub fn parse_sign_bytes(
    chain_id: &ChainId,
    request: &SignBytesRequest,
) -> Result<RawSignBytes, RequestError> {
    let SignBytesRequest { value: asked, raw_bytes, unique_id } = request;
    if raw_bytes.is_empty() && unique_id.is_empty() {
        return Err(RequestError::AnyBytes);
    }
    for (field, content) in [("chain ID", asked), ("raw bytes", raw_bytes), ("unique ID", unique_id)] {
        if content.is_empty() {
            return Err(RequestError::Missing { field });
        }
    }
    check::check_chain(chain_id, &String::from_utf8_lossy(asked))?;
    if std::str::from_utf8(unique_id).is_err() {
        return Err(RequestError::UniqueIdNotText);
    }
    Ok(RawSignBytes(raw_bytes_sign_bytes(request)))
}
