//! Whether this node can post to each receiver of its webhook.

use interlock_host::Mutex;

#[derive(Debug)]
struct ReceiverState {
    gets_alarms: bool,
    /// The newest post or probe. `None`: there was none yet.
    outcome: Option<Result<(), String>>,
}

#[derive(Debug, Default)]
pub(crate) struct ReceiverStates(Mutex<Vec<ReceiverState>>);

impl ReceiverStates {
    /// Returns the index for [`Self::record`].
    pub(crate) fn add(&self, gets_alarms: bool) -> usize {
        let mut states = self.0.lock();
        states.push(ReceiverState { gets_alarms, outcome: None });
        states.len() - 1
    }

    pub(crate) fn record(&self, index: usize, outcome: Result<(), String>) {
        self.0.lock()[index].outcome = Some(outcome);
    }

    /// The failure of the first receiver that has one.
    pub(crate) fn error(&self) -> Option<String> {
        self.0.lock().iter().find_map(|state| state.outcome.clone()?.err())
    }

    /// Whether there are receivers of alarms, and none of them is known to work.
    pub(crate) fn are_alarms_blocked(&self) -> bool {
        let states = self.0.lock();
        let mut receivers = states.iter().filter(|state| state.gets_alarms).peekable();
        receivers.peek().is_some() && receivers.all(|state| state.outcome != Some(Ok(())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarms_are_blocked_until_one_of_their_receivers_works() {
        let states = ReceiverStates::default();
        states.record(states.add(false), Ok(()));
        assert!(!states.are_alarms_blocked(), "Prometheus can raise the alarms");

        let [pager, chat] = [true, true].map(|gets_alarms| states.add(gets_alarms));
        assert_eq!((states.are_alarms_blocked(), states.error()), (true, None));
        states.record(pager, Err("404".to_owned()));
        assert!(states.are_alarms_blocked());
        states.record(chat, Ok(()));
        assert_eq!((states.are_alarms_blocked(), states.error()), (false, Some("404".to_owned())));
    }
}
