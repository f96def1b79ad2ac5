//! Gives a subscriber the applied entries. Applying never waits for it, so a slow subscriber loses some.
//!
//! After a loss, a subscriber reads the state or the audit trail instead, which takes time. If its channel were still
//! full, it would lose the next entry meanwhile, and read again without end. So each loss frees half of the channel.

use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::broadcast::{Receiver, Sender};

/// How many applied entries a subscriber may lag behind.
pub(crate) const CHANNEL_ENTRIES: usize = 4096;
/// The newest entries stay, because the audit trail may not have them yet.
const KEPT_AFTER_LOSS: usize = CHANNEL_ENTRIES / 2;

#[derive(Debug)]
pub struct Subscription<T>(Receiver<T>);

impl<T: Clone> Subscription<T> {
    pub(crate) fn to(sender: &Sender<T>) -> Self {
        Self(sender.subscribe())
    }

    /// Waits for the next entry. Cancelling it loses none.
    pub async fn recv(&mut self) -> Result<T, RecvError> {
        match self.0.recv().await {
            Err(RecvError::Lagged(lost)) => Err(RecvError::Lagged(lost + self.make_room())),
            received => received,
        }
    }

    /// For a subscriber that takes all waiting entries at once, and so needs no room.
    pub fn try_recv(&mut self) -> Result<T, TryRecvError> {
        self.0.try_recv()
    }

    /// Returns the number of skipped entries.
    fn make_room(&mut self) -> u64 {
        let mut skipped = 0;
        for _ in KEPT_AFTER_LOSS..self.0.len() {
            match self.0.try_recv() {
                Ok(_) => skipped += 1,
                Err(TryRecvError::Lagged(lost)) => skipped += lost,
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        skipped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Like the status page, the subscriber does its slow work at the first entry after a gap.
    #[tokio::test]
    async fn a_subscriber_loses_no_further_entry_while_it_recovers_from_a_loss() {
        for burst in [CHANNEL_ENTRIES + 1, 3 * CHANNEL_ENTRIES] {
            for during_recovery in [0, 1, 2, 200, 2_000] {
                let sender = Sender::new(CHANNEL_ENTRIES);
                let mut subscription = Subscription::to(&sender);
                let mut numbers = 0_u64..;
                let mut apply = |count| {
                    for number in numbers.by_ref().take(count) {
                        sender.send(number).unwrap();
                    }
                };

                apply(burst);
                let Err(RecvError::Lagged(lost)) = subscription.recv().await else { panic!("no loss") };
                assert_eq!(subscription.recv().await, Ok(lost));

                apply(during_recovery);
                for number in lost + 1..(burst + during_recovery) as u64 {
                    assert_eq!(subscription.recv().await, Ok(number), "{burst}, {during_recovery}");
                }
                assert_eq!(subscription.try_recv(), Err(TryRecvError::Empty));
            }
        }
    }
}
