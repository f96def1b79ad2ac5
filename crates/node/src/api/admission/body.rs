//! The request body and the answer body of a call. Both keep its slot, so the slot is freed after the answer was sent.

use crate::api::admission::account::{Full, Slot};
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use interlock_proto::exhausted;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;

/// Each message has a prefix: a flag and its length.
const PREFIX_BYTES: usize = 5;

pub(super) struct Metered {
    body: Body,
    slot: Arc<Slot>,
    /// Only a request reserves memory in its caller's account, as data arrives.
    is_request: bool,
    /// Set for a stream: the memory of a message is freed when its last byte is passed on. `None`: all memory is kept
    /// until the call ends.
    stream: Option<StreamPosition>,
}

impl Metered {
    pub(super) fn request(body: Body, slot: Arc<Slot>, is_stream: bool) -> Self {
        Self { body, slot, is_request: true, stream: is_stream.then(StreamPosition::default) }
    }

    pub(super) fn answer(body: Body, slot: Arc<Slot>) -> Self {
        Self { body, slot, is_request: false, stream: None }
    }
}

/// The position of the received bytes in a stream of messages.
#[derive(Default)]
struct StreamPosition {
    /// The received part of the next message's prefix, which contains its length.
    prefix: Vec<u8>,
    /// Missing bytes of the current message.
    left: usize,
    /// Received bytes of the current message, with its prefix.
    partial: usize,
}

impl StreamPosition {
    /// Counts received bytes. Returns how many bytes belong to complete messages.
    fn advance(&mut self, mut bytes: &[u8]) -> usize {
        let mut whole = 0;
        while !bytes.is_empty() {
            let wanted = if self.left == 0 { PREFIX_BYTES - self.prefix.len() } else { self.left };
            let (taken, rest) = bytes.split_at(wanted.min(bytes.len()));
            bytes = rest;
            self.partial += taken.len();
            match self.left {
                0 => self.prefix.extend_from_slice(taken),
                _ => self.left -= taken.len(),
            }
            if let Ok([_flag, length @ ..]) = <[u8; PREFIX_BYTES]>::try_from(self.prefix.as_slice()) {
                self.left = u32::from_be_bytes(length) as usize;
                self.prefix.clear();
            }
            if self.left == 0 && self.prefix.is_empty() {
                whole += std::mem::take(&mut self.partial);
            }
        }
        whole
    }
}

pub(super) fn rejection(full: &Full) -> Status {
    exhausted(&full.to_string())
}

impl http_body::Body for Metered {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let frame = match ready!(Pin::new(&mut this.body).poll_frame(cx)) {
            Some(Ok(frame)) => frame,
            other => return Poll::Ready(other),
        };
        if let Some(data) = frame.data_ref().filter(|_| this.is_request) {
            if let Err(full) = this.slot.reserve(data.len()) {
                return Poll::Ready(Some(Err(rejection(&full))));
            }
            if let Some(messages) = &mut this.stream {
                this.slot.release(messages.advance(data));
            }
        }
        Poll::Ready(Some(Ok(frame)))
    }

    /// Bug: without this method, an answer with only trailers was sent as one without trailers. Clients of other
    /// libraries then reported a broken stream. `tests/nodes/api.rs` calls with such a client.
    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::admission::access::find;
    use crate::api::admission::account::Accounts;
    use crate::config::Limits;
    use interlock_proto::Role;
    use std::time::Instant;

    #[test]
    fn messages_are_counted_whole_however_they_are_cut() {
        let message = |length: u32| {
            let mut bytes = vec![0];
            bytes.extend(length.to_be_bytes());
            bytes.extend(vec![7; length as usize]);
            bytes
        };
        let all = [message(3), message(0), message(300)].concat();
        for cut in 1..=all.len() {
            let mut messages = StreamPosition::default();
            let whole: usize = all.chunks(cut).map(|chunk| messages.advance(chunk)).sum();
            assert_eq!(whole, all.len(), "{cut}");
            assert_eq!(messages.advance(&message(9)[..8]), 0);
            assert_eq!(messages.advance(&message(9)[8..]), 14);
        }
    }

    #[tokio::test]
    async fn a_stream_frees_the_memory_of_whole_messages_and_other_calls_keep_it() {
        // A message of 7 bytes, and 6 bytes of the next one.
        let bytes = "\0\0\0\0\x02ab\0\0\0\0\x02a";
        let method = find("/interlock.v1.Guard/Approve").unwrap();
        for (is_stream, most, free) in [(true, 20, Some(14)), (false, 20, Some(7)), (true, 12, None)] {
            let limits = Limits { request_bytes_per_caller_max: most, ..Limits::default() };
            let account = Accounts::new(limits, Arc::default()).of(None);
            let slot = Arc::new(account.admit(Role::Signer, method, Instant::now()).unwrap());
            let mut body = Metered::request(Body::new(bytes.to_owned()), Arc::clone(&slot), is_stream);
            let frame = std::future::poll_fn(|cx| http_body::Body::poll_frame(Pin::new(&mut body), cx)).await;
            let left = frame.unwrap().is_ok().then(|| (0..30).filter(|_| slot.reserve(1).is_ok()).count());
            assert_eq!(left, free, "{is_stream} {most}");
        }
    }
}
