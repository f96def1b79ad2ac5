//! Frames of a `noise://` connection: a length of two bytes, big-endian, then a sealed message of the Noise protocol.

use bytes::{Buf as _, BytesMut};
use snow::TransportState;
use std::io;
use tokio_util::codec::{Decoder, Encoder};

const LENGTH_LEN: usize = 2;
const TAG_LEN: usize = 16;
pub(super) const SEALED_MAX: usize = u16::MAX as usize;
/// Bytes of data that one frame carries at most.
const DATA_MAX: usize = SEALED_MAX - TAG_LEN;

/// Both directions. After an error, the connection is unusable: if a message cannot be decrypted, its counter does not
/// advance, so later messages fail too.
#[derive(derive_more::Debug)]
// Shows no keys.
#[debug("Frames")]
pub struct Frames(pub(super) TransportState);

/// Appends one frame to `bytes`. `fill` writes the message into a buffer of the maximum length, and returns its real
/// length.
pub(super) fn put_frame(
    bytes: &mut BytesMut,
    fill: impl FnOnce(&mut [u8]) -> Result<usize, snow::Error>,
) -> io::Result<()> {
    let start = bytes.len();
    bytes.resize(start + LENGTH_LEN + SEALED_MAX, 0);
    let length = fill(&mut bytes[start + LENGTH_LEN..]).map_err(io::Error::other)?;
    let prefix = u16::try_from(length).map_err(io::Error::other)?;
    bytes[start..start + LENGTH_LEN].copy_from_slice(&prefix.to_be_bytes());
    bytes.truncate(start + LENGTH_LEN + length);
    Ok(())
}

impl Decoder for Frames {
    type Item = BytesMut;
    type Error = io::Error;

    fn decode(&mut self, bytes: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        let Some(prefix) = bytes.first_chunk() else { return Ok(None) };
        let length = usize::from(u16::from_be_bytes(*prefix));
        if bytes.len() < LENGTH_LEN + length {
            return Ok(None);
        }
        bytes.advance(LENGTH_LEN);
        let sealed = bytes.split_to(length);
        let mut data = BytesMut::zeroed(sealed.len());
        let opened = self.0.read_message(&sealed, &mut data);
        let forged =
            |error| io::Error::new(io::ErrorKind::InvalidData, format!("a frame does not open: {error}"));
        data.truncate(opened.map_err(forged)?);
        Ok(Some(data))
    }
}

impl Encoder<&[u8]> for Frames {
    type Error = io::Error;

    fn encode(&mut self, data: &[u8], bytes: &mut BytesMut) -> io::Result<()> {
        data.chunks(DATA_MAX)
            .try_for_each(|data| put_frame(bytes, |sealed| self.0.write_message(data, sealed)))
    }
}
