//! A stream of appends does not repeat its sender, which would be a fifth of each request.
//!
//! Invariant: the receiver restores each request exactly, and then checks it like any other.

use interlock_proto::raft::{AppendRequest, Mark, Sender};

/// The last complete sender of one stream. Each end has one.
#[derive(Default)]
pub(super) struct LastSender(Option<Sender>);

impl LastSender {
    /// Leaves the sender out, if only the progress of its disk is new.
    pub(super) fn shorten(&mut self, request: &mut AppendRequest) {
        let flushed = request.sender.as_ref().and_then(|sender| sender.presence.as_ref()?.flushed);
        if self.with(flushed) == request.sender {
            request.sender = None;
            request.sender_flushed = flushed;
        } else {
            self.0.clone_from(&request.sender);
        }
    }

    /// Without an earlier sender, the request has none, so it is refused.
    pub(super) fn restore(&mut self, request: &mut AppendRequest) {
        match &request.sender {
            Some(sender) => self.0 = Some(sender.clone()),
            None => request.sender = self.with(request.sender_flushed.take()),
        }
    }

    fn with(&self, flushed: Option<Mark>) -> Option<Sender> {
        let mut sender = self.0.clone()?;
        sender.presence.as_mut()?.flushed = Some(flushed?);
        Some(sender)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_proto::raft::{Presence, Refusal};
    use proptest::prelude::*;

    fn request(run: u64, refuses: bool, next_index: u64) -> AppendRequest {
        let flushed = Some(Mark { next_index, ..Mark::default() });
        let presence = Some(Presence { run, flushed, ..Presence::default() });
        let sender = Sender { presence, refusal: refuses.then(Refusal::default), ..Sender::default() };
        AppendRequest { sender: Some(sender), ..AppendRequest::default() }
    }

    proptest! {
        /// The leader begins to shorten at any request, because it waits for the first answer.
        #[test]
        fn each_request_is_restored_and_only_a_changed_sender_travels(
            steps in prop::collection::vec((0..2_u64, any::<bool>(), 0..3_u64), 1..40),
            first_shortened in 0..5_usize,
        ) {
            let mut leader = LastSender::default();
            let mut follower = LastSender::default();
            let mut before = None;
            for (number, (run, refuses, next_index)) in steps.into_iter().enumerate() {
                let mut sent = request(run, refuses, next_index);
                if number >= first_shortened {
                    leader.shorten(&mut sent);
                    let is_same = before.replace((run, refuses)) == Some((run, refuses));
                    prop_assert_eq!(sent.sender.is_none(), is_same);
                }
                follower.restore(&mut sent);
                prop_assert_eq!(sent, request(run, refuses, next_index));
            }
        }
    }

    #[test]
    fn a_request_gets_no_sender_without_an_earlier_one_or_without_its_mark() {
        for (earlier, sender_flushed) in [(None, Some(Mark::default())), (request(1, false, 1).sender, None)]
        {
            let mut short = AppendRequest { sender_flushed, ..AppendRequest::default() };
            LastSender(earlier).restore(&mut short);
            assert_eq!(short.sender, None);
        }
    }
}
