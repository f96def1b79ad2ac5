//! Keys that are not in this process: in an HSM, in a signing service, or split over several signers.

use std::fmt;
use std::pin::Pin;

/// The message for a trial signature. No chain has such a message. The first byte of a CometBFT message is its length,
/// so this one would need 105 bytes. Messages of Ethereum have 32 bytes.
pub const TRIAL: &[u8] = b"interlock: a trial signature";

/// One signature for each message, in their order.
pub type Signatures = Result<Vec<Vec<u8>>, StoreError>;

/// A private key outside this process. [`crate::Key`] calls it after its checks.
pub trait OutsideKey: fmt::Debug + Send + Sync {
    /// Signs the messages, and verifies each signature with the public key.
    fn sign(&self, messages: Authorized) -> Pin<Box<dyn Future<Output = Signatures> + Send + '_>>;

    /// Starts the work that needs no secret, for messages that may be authorized soon.
    fn prepare(&self, _messages: Vec<Vec<u8>>) -> Option<Prepared> {
        None
    }
}

/// Dropping it cancels the work of [`OutsideKey::prepare`], unless a signature has used that work.
pub type Prepared = Box<dyn Send>;

/// Bytes that have passed the checks of the gate: one message, or a vote and its extensions.
#[derive(Debug)]
pub struct Authorized(pub(crate) Vec<Vec<u8>>);

impl Authorized {
    pub fn into_messages(self) -> Vec<Vec<u8>> {
        self.0
    }
}

/// Why a key store did not sign.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// A failure that may pass: the store is unreachable, slow, or was restarted. The key is not healthy until the
    /// store signs again. Interlock tries this every second.
    #[error("{0}")]
    Unavailable(String),
    /// A failure that often passes in moments: an overloaded service, or a lost connection. The same request is
    /// repeated while there is time. After that, it is [`StoreError::Unavailable`], so the gate never returns it.
    #[error("{0}")]
    Interrupted(String),
    /// A failure that an operator must correct: a wrong PIN, a missing key, another type of key. The store is not used
    /// again until this signer restarts.
    #[error("{0}; correct it, then restart this signer")]
    Refused(String),
    /// The other signers of a split key refuse this message. The key stays healthy, because they refuse standbys too.
    #[error("{0}")]
    Declined(String),
    /// The store cannot sign a message of this length. The key stays healthy.
    #[error("it signs at most {most} bytes, but this message has {length}")]
    TooLong { length: usize, most: usize },
}

impl StoreError {
    /// Makes a failure [`Self::Interrupted`], so that the request is repeated. For files that another program renews.
    #[must_use]
    pub fn into_interrupted(self) -> Self {
        match self {
            Self::Unavailable(problem) | Self::Refused(problem) => Self::Interrupted(problem),
            other => other,
        }
    }
}
