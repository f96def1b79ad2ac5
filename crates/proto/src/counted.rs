//! Counts the parts of a message before decoding it. A part of two bytes can become a value of two hundred bytes, so a
//! small message could need a hundred times its size in memory.
//!
//! Invariant: a message from a signer is decoded only if it has no more parts than a valid message can have.

use crate::{APPROVE_BATCH_MAX, HOLDER_SIGNATURES_MAX, KEY_CHANGES_MAX, SESSION_KEYS_MAX, cosigner, v1};
use interlock_health::{COSIGNERS_MAX, REPORT_KEYS_MAX};
use prost::Message;
use prost::bytes::Buf as _;
use std::any::TypeId;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// Approvals in a Tezos record: one of each kind.
const TEZOS_APPROVALS_MAX: usize = 3;

/// Most signatures in one heartbeat: all signatures of a signer with a thousand keys.
const HEARTBEAT_SIGNATURES_MAX: usize = 1_000 * HOLDER_SIGNATURES_MAX;

/// Most messages of one request between signers: a precommit and its extension.
const COSIGNED_MESSAGES_MAX: usize = 2;
/// Most signers before the one that is asked.
const COMMITMENTS_MAX: usize = 6;

/// Each call allocates two buffers of this size, which grow if necessary. An approval fits. With tonic's 8 KiB, a
/// thousand open calls would allocate 16 MiB.
const BUFFER_BYTES: usize = 512;
/// A stream sends its waiting messages when they have this size together. This is tonic's default.
const SEND_AT_BYTES: usize = 32 * 1024;

/// The field numbers that lead to a part, and how many such parts are allowed.
type Bound = (&'static [usize], usize);

fn bounds(message: TypeId) -> &'static [Bound] {
    if message == TypeId::of::<v1::ApproveBatchRequest>() {
        &[(&[3], APPROVE_BATCH_MAX)]
    } else if message == TypeId::of::<v1::SessionRequest>() {
        &[
            (&[1, 3], SESSION_KEYS_MAX),
            (&[2, 2], SESSION_KEYS_MAX),
            (&[2, 2, 20], HEARTBEAT_SIGNATURES_MAX),
            (&[2, 5, 3], REPORT_KEYS_MAX),
            (&[2, 5, 3, 5], REPORT_KEYS_MAX * COSIGNERS_MAX),
            (&[2, 8], REPORT_KEYS_MAX),
            (&[2, 11], KEY_CHANGES_MAX),
            (&[2, 12], KEY_CHANGES_MAX),
        ]
    } else if message == TypeId::of::<v1::ReleaseRequest>() {
        &[(&[5, 2, 3], TEZOS_APPROVALS_MAX)]
    } else if message == TypeId::of::<v1::RenewRequest>() {
        &[(&[4, 20], HOLDER_SIGNATURES_MAX)]
    } else if message == TypeId::of::<cosigner::SignRequest>() {
        &[
            (&[2], COSIGNED_MESSAGES_MAX),
            (&[2, 2], COSIGNED_MESSAGES_MAX * COMMITMENTS_MAX),
            (&[3], COSIGNERS_MAX),
        ]
    } else {
        &[]
    }
}

/// tonic's codec, with the count before decoding.
#[derive(Debug, Clone, Default)]
pub struct CountingCodec<T, U>(ProstCodec<T, U>);

/// tonic's decoder, with the count before decoding.
#[derive(Debug, Clone, Default)]
pub struct CountingDecoder<U>(ProstDecoder<U>);

impl<T, U> Codec for CountingCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = CountingDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, SEND_AT_BYTES))
    }

    fn decoder(&mut self) -> CountingDecoder<U> {
        CountingDecoder(self.0.decoder())
    }
}

impl<U: Message + Default + 'static> Decoder for CountingDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        if message.chunk().len() != message.remaining() {
            return Err(Status::internal("a message in several pieces cannot be counted"));
        }
        check::<U>(message.chunk())?;
        self.0.decode(message)
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, SEND_AT_BYTES)
    }
}

fn check<U: 'static>(message: &[u8]) -> Result<(), Status> {
    for (path, most) in bounds(TypeId::of::<U>()) {
        let unreadable = || Status::invalid_argument("the message cannot be read");
        let parts = count(message, path).ok_or_else(unreadable)?;
        if parts > *most {
            let text = format!("the message has {parts} parts; the limit is {most}: send less at once");
            return Err(Status::invalid_argument(text));
        }
    }
    Ok(())
}

/// The number of fields at the end of `path`; `None` if the bytes are not a valid message.
fn count(mut message: &[u8], path: &[usize]) -> Option<usize> {
    let (field, further) = path.split_first()?;
    let mut parts = 0;
    while !message.is_empty() {
        let key = read_varint(&mut message)?;
        let (wire_type, is_on_path) = (key & 7, key >> 3 == *field);
        let length = match wire_type {
            0 => read_varint(&mut message).map(|_| 0)?,
            1 => 8,
            2 => read_varint(&mut message)?,
            5 => 4,
            // A group. Our messages have none, and an unread group could hide anything.
            _ => return None,
        };
        let (value, rest) = message.split_at_checked(length)?;
        message = rest;
        if wire_type == 2 && is_on_path {
            parts += if further.is_empty() { 1 } else { count(value, further)? };
        }
    }
    Some(parts)
}

fn read_varint(bytes: &mut &[u8]) -> Option<usize> {
    prost::decode_length_delimiter(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::session_request::Kind;

    fn refused<U: Message + 'static>(message: &U) -> bool {
        check::<U>(&message.encode_to_vec()).is_err()
    }

    /// Bug: 8 MiB of empty items needed 640 MB of memory before their number was checked.
    #[test]
    fn a_message_with_more_parts_than_an_honest_one_is_refused_undecoded() {
        for (more, expected) in [(0, false), (1, true)] {
            let items = vec![v1::ApproveItem::default(); APPROVE_BATCH_MAX + more];
            assert_eq!(refused(&v1::ApproveBatchRequest { items, ..Default::default() }), expected);

            let keys = vec![v1::KeyHealth::default(); SESSION_KEYS_MAX + more];
            let heartbeat = v1::Heartbeat {
                sequence: u64::MAX,
                keys,
                certificate_expires_at: Some(-1),
                key_store_token_expires_at: Some(-1),
                ..Default::default()
            };
            assert_eq!(refused(&v1::SessionRequest { kind: Some(Kind::Heartbeat(heartbeat)) }), expected);

            let signatures = vec![v1::HolderSignature::default(); HEARTBEAT_SIGNATURES_MAX + more];
            let keys = vec![v1::KeyHealth { signatures, ..Default::default() }];
            let heartbeat = v1::Heartbeat { keys, ..Default::default() };
            assert_eq!(refused(&v1::SessionRequest { kind: Some(Kind::Heartbeat(heartbeat)) }), expected);

            let key_ids = || vec![Vec::new(); KEY_CHANGES_MAX + more];
            for heartbeat in [
                v1::Heartbeat { added_key_ids: key_ids(), ..Default::default() },
                v1::Heartbeat { removed_key_ids: key_ids(), ..Default::default() },
            ] {
                assert_eq!(refused(&v1::SessionRequest { kind: Some(Kind::Heartbeat(heartbeat)) }), expected);
            }

            let signatures = vec![v1::HolderSignature::default(); HOLDER_SIGNATURES_MAX + more];
            let health = Some(v1::KeyHealth { signatures, ..Default::default() });
            assert_eq!(refused(&v1::RenewRequest { health, ..Default::default() }), expected);

            let key_ids = vec![Vec::new(); SESSION_KEYS_MAX + more];
            let hello = v1::Hello { key_ids, region: "eu".to_owned(), ..Default::default() };
            assert_eq!(refused(&v1::SessionRequest { kind: Some(Kind::Hello(hello)) }), expected);

            let newest = vec![v1::TezosApproval::default(); TEZOS_APPROVALS_MAX + more];
            let record = v1::TezosWatermark { newest, floor: None };
            let give_back = Some(v1::Watermark { kind: Some(v1::watermark::Kind::Tezos(record)) });
            assert_eq!(refused(&v1::ReleaseRequest { give_back, ..Default::default() }), expected);

            let next = vec![String::new(); COSIGNERS_MAX + more];
            assert_eq!(refused(&cosigner::SignRequest { next, ..Default::default() }), expected);

            let messages = vec![cosigner::Message::default(); COSIGNED_MESSAGES_MAX + more];
            assert_eq!(refused(&cosigner::SignRequest { messages, ..Default::default() }), expected);
        }
    }

    /// If a field is repeated, its parts are added to the earlier ones.
    #[test]
    fn parts_are_counted_over_all_pieces_and_nothing_hides_them() {
        let keys = vec![v1::KeyHealth::default(); SESSION_KEYS_MAX / 2 + 1];
        let heartbeat = v1::Heartbeat { keys, ..Default::default() };
        let half = v1::SessionRequest { kind: Some(Kind::Heartbeat(heartbeat)) }.encode_to_vec();
        check::<v1::SessionRequest>(&half).unwrap();
        check::<v1::SessionRequest>(&[half.clone(), half.clone()].concat()).unwrap_err();
        // An unknown group, which prost skips, and a message that ends inside a field.
        for unreadable in [&[0x7b, 0x7c][..], &[0x12, 0x05, 0x00], &[0x80]] {
            check::<v1::SessionRequest>(unreadable).unwrap_err();
        }
    }
}
