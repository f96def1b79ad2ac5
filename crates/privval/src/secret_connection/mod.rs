//! SecretConnection: the authenticated encryption of every tcp connection between a CometBFT node and its signer.
//!
//! Both sides run the same protocol. They exchange ephemeral X25519 keys and derive one key per direction. Then each
//! proves its ed25519 identity with a signature over the transcript. [`key_schedule`] and [`frame`] are pure.
//! [`handshake`] and [`stream`] do I/O.
//!
//! Invariant: a [`SecretConnection`] leaves this module only after the other side's signature over this
//! handshake was verified.

mod frame;
mod handshake;
mod key_schedule;
mod stream;

pub use handshake::HandshakeError;
pub use stream::SecretConnection;
