//! Bytes to sign. Only this crate creates these types, so a chain adapter cannot pass on raw bytes.

/// The bytes of a vote or a proposal. Signing them needs an approval.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("SignBytes({} bytes)", self.0.len())]
pub struct SignBytes(pub(super) Vec<u8>);

/// The bytes of a vote extension. They cannot cause slashing, and need no separate approval.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("ExtensionSignBytes({} bytes)", self.0.len())]
pub struct ExtensionSignBytes(pub(super) Vec<u8>);

/// Raw bytes of a Celestia node with their prefix. They cannot be a vote, a proposal or an extension, and need no
/// approval.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("RawSignBytes({} bytes)", self.0.len())]
pub struct RawSignBytes(pub(super) Vec<u8>);

impl SignBytes {
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl ExtensionSignBytes {
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl RawSignBytes {
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}
