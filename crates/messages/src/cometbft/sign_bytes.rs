//! Bytes to sign. Only this crate creates these types, so a chain adapter cannot pass on raw bytes.

/// The bytes of a vote or a proposal. Signing them needs an approval.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("SignBytes({} bytes)", self.0.len())]
pub struct SignBytes(Vec<u8>);

/// The bytes of a vote extension. They cannot cause slashing, and need no separate approval.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("ExtensionSignBytes({} bytes)", self.0.len())]
pub struct ExtensionSignBytes(Vec<u8>);

/// Raw bytes of a Celestia node with their prefix. They cannot be a vote, a proposal or an extension, and need no
/// approval.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("RawSignBytes({} bytes)", self.0.len())]
pub struct RawSignBytes(Vec<u8>);

impl SignBytes {
    pub(super) fn new(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl ExtensionSignBytes {
    pub(super) fn new(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl RawSignBytes {
    pub(super) fn new(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}
