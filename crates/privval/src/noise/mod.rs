//! `noise://` of CometBFT 0.40: the Noise protocol in libp2p's variant, directly over tcp.
//!
//! Signer and node each have an Ed25519 identity, and know the other's. The signer connects and sends first.
//!
//! Invariant: a [`NoiseConnection`] exists only after the other side has proved the expected identity.

mod frames;
mod peer;

pub use peer::{NoiseId, NoiseIdError};

use crate::secret_connection::HandshakeError;
use bytes::BytesMut;
use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};
use frames::{Frames, SEALED_MAX, put_frame};
use prost::Message as _;
use snow::params::NoiseParams;
use snow::{Builder, HandshakeState};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_util::codec::Framed;
use tokio_util::io::{SinkWriter, StreamReader};

const PATTERN: &str = "Noise_XX_25519_ChaChaPoly_SHA256";
/// Prefix of the key in the bytes that an identity signs.
const SIGNED_PREFIX: &[u8] = b"noise-libp2p-static-key:";

/// Which end of a connection this is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Signer,
    Node,
}

/// An encrypted byte stream over `S` between two identities that know each other.
pub type NoiseConnection<S> = SinkWriter<StreamReader<Framed<S, Frames>, BytesMut>>;

/// The proof of an identity: a signature over the key of this handshake.
#[derive(Clone, PartialEq, prost::Message)]
struct Proof {
    #[prost(bytes = "vec", tag = "1")]
    identity_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    signature: Vec<u8>,
}

pub(crate) async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    identity: &SigningKey,
    end: End,
    expected: NoiseId,
    deadline: Duration,
) -> Result<NoiseConnection<S>, HandshakeError> {
    let late = |_| HandshakeError::DeadlinePassed { deadline_ms: deadline.as_millis() };
    tokio::time::timeout(deadline, run(stream, identity, end, expected)).await.map_err(late)?
}

async fn run<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    identity: &SigningKey,
    end: End,
    expected: NoiseId,
) -> Result<NoiseConnection<S>, HandshakeError> {
    let (mut noise, own_key) = begin(end).map_err(io::Error::other)?;
    let proof = Proof {
        identity_key: NoiseId::of(&identity.verifying_key()).encoded_key(),
        signature: identity.sign(&[SIGNED_PREFIX, &own_key].concat()).to_vec(),
    };
    // The senders are signer, node, signer. The first message is not encrypted, so it contains no proof.
    for (message, sender) in [End::Signer, End::Node, End::Signer].into_iter().enumerate() {
        if sender == end {
            let payload = if message == 0 { Vec::new() } else { proof.encode_to_vec() };
            let mut frame = BytesMut::new();
            put_frame(&mut frame, |bytes| noise.write_message(&payload, bytes))?;
            stream.write_all(&frame).await?;
            stream.flush().await?;
            continue;
        }
        let mut sealed = vec![0; usize::from(stream.read_u16().await?)];
        stream.read_exact(&mut sealed).await?;
        let mut payload = vec![0; SEALED_MAX];
        let length = noise.read_message(&sealed, &mut payload).map_err(HandshakeError::NotNoise)?;
        if message > 0 {
            check_proof(&payload[..length], noise.get_remote_static().unwrap_or_default(), expected)?;
        }
    }
    let frames = Frames(noise.into_transport_mode().map_err(HandshakeError::NotNoise)?);
    Ok(SinkWriter::new(StreamReader::new(Framed::new(stream, frames))))
}

/// Creates a new key for each handshake. The identity signs it.
fn begin(end: End) -> Result<(HandshakeState, Vec<u8>), snow::Error> {
    let pattern: NoiseParams = PATTERN.parse()?;
    let own = Builder::new(pattern.clone()).generate_keypair()?;
    let builder = Builder::new(pattern).local_private_key(&own.private)?;
    let noise = match end {
        End::Signer => builder.build_initiator(),
        End::Node => builder.build_responder(),
    };
    Ok((noise?, own.public))
}

/// Checks that the other side, with this key in the handshake, has the expected identity.
fn check_proof(proof: &[u8], handshake_key: &[u8], expected: NoiseId) -> Result<(), HandshakeError> {
    let malformed = |error: prost::DecodeError| HandshakeError::MalformedProof(error.to_string());
    let Proof { identity_key, signature } = Proof::decode(proof).map_err(malformed)?;
    let found = NoiseId::from_encoded_key(&identity_key).ok_or(HandshakeError::NotEd25519)?;
    if found != expected {
        return Err(HandshakeError::WrongPeer { found, expected });
    }
    let claimed = found.0;
    let signed = [SIGNED_PREFIX, handshake_key].concat();
    let is_proven = VerifyingKey::from_bytes(&claimed)
        .and_then(|key| key.verify_strict(&signed, &Signature::from_slice(&signature)?));
    is_proven.map_err(|_| HandshakeError::WrongSignature { claimed })
}

#[cfg(test)]
mod tests;
