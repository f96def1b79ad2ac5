//! R13 after an outage: what explains a height that is far above the last one.
//!
//! Each replica notes how fast a key advances, by the times in the log. The leader compares a far request with that
//! and with its clock. It puts its answer into the log, as [`Action::ExplainHeight`]. So no verdict needs a clock.
//!
//! This only widens R13, which protects a key from a standstill. No rule against a double sign changes.

use crate::cometbft::CometbftIntent;
use crate::{
    Action, Command, Holder, Intent, KeyId, KeyRecord, KeyState, Policy, Protocol, State, Verdict, lease,
};
use minicbor::{Decode, Encode};

/// The default of `max_jump_heights`. Any other limit is the choice of an operator, and nothing widens it.
const JUMP_BY_DEFAULT: u64 = 10_000;
const _: () = assert!(Protocol::Cometbft.defaults().max_jump_heights == JUMP_BY_DEFAULT);
/// The block time is measured over this many heights.
const SAMPLE_HEIGHTS: u64 = 100;
/// Faster than any public chain.
const BLOCK_MS_MIN: u64 = 60;

/// A height, and when it was approved, reserved or stated.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub(crate) struct Reached {
    #[n(0)]
    pub(crate) height: u64,
    #[n(1)]
    pub(crate) unix_ms: u64,
}

/// How far a key has come, and how fast.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub(crate) struct Progress {
    #[n(0)]
    last: Reached,
    /// `None`: an operator has stated the last height, and the chain may have been further.
    #[n(1)]
    sample_began: Option<Reached>,
    /// `None` before the end of the first sample.
    #[n(2)]
    block_ms: Option<u64>,
}

impl Progress {
    pub(crate) fn new(first: Reached) -> Self {
        Self { last: first, sample_began: None, block_ms: None }
    }

    pub(crate) fn import(&mut self, now: Reached) {
        self.last = now;
        self.sample_began = None;
    }

    pub(crate) fn advance(&mut self, now: Reached) {
        self.last = now;
        let began = *self.sample_began.get_or_insert(now);
        let heights = now.height.saturating_sub(began.height);
        if heights < SAMPLE_HEIGHTS {
            return;
        }

        // One halt, one jump or one wrong clock changes the block time by an eighth at most.
        let sample_ms = (now.unix_ms.saturating_sub(began.unix_ms) / heights).max(BLOCK_MS_MIN);
        let known_ms = self.block_ms.unwrap_or(sample_ms);
        self.block_ms = Some(sample_ms.clamp(known_ms - known_ms / 8, known_ms.saturating_add(known_ms / 8)));
        self.sample_began = Some(now);
    }

    /// Where the chain can be at this time, if it has run up to twice as fast as before.
    fn height_at(&self, unix_ms: u64, seen_block_ms: Option<u64>) -> Option<u64> {
        let fastest_ms = (self.block_ms.or(seen_block_ms)? / 2).max(BLOCK_MS_MIN);
        Some(self.last.height.saturating_add(unix_ms.saturating_sub(self.last.unix_ms) / fastest_ms))
    }
}

impl KeyRecord {
    fn has_default_jump(&self) -> bool {
        self.chain.protocol() == Protocol::Cometbft && self.policy.max_jump_heights == JUMP_BY_DEFAULT
    }

    /// The policy, for a step from `height`. Its limit counts from the explained height, if that is higher.
    pub(crate) fn policy_from(&self, height: u64) -> Policy {
        let explained = self.explained_height.filter(|_| self.has_default_jump()).unwrap_or(0);
        let max_jump_heights = self.policy.max_jump_heights.saturating_add(explained.saturating_sub(height));
        Policy { max_jump_heights, ..self.policy }
    }
}

/// The version of the record stays, because no operator has changed anything.
pub(crate) fn explain(record: &mut KeyRecord, height: u64) -> Verdict {
    record.explained_height = record.explained_height.max(Some(height));
    Verdict::Changed { version: record.version }
}

impl Action {
    /// The signer process and the height of a request that an outage can explain.
    pub fn asked_height(&self) -> Option<(&Holder, u64)> {
        match self {
            Self::Approve { holder, intent: Intent::Cometbft(CometbftIntent { position, .. }), .. } => {
                Some((holder, position.height))
            }
            Self::Reserve { holder, height, .. } => Some((holder, *height)),
            _ => None,
        }
    }
}

impl State {
    /// The highest height that the time explains. `None`: the block time is unknown, or the limit of the key is fixed.
    ///
    /// `seen_block_ms` is from a witness. It is only the word of a node, so the key's own measurement comes first.
    pub fn height_by_time(&self, key: KeyId, unix_ms: u64, seen_block_ms: Option<u64>) -> Option<u64> {
        self.key(key).filter(|record| record.has_default_jump())?;
        self.progress(key)?.height_at(unix_ms, seen_block_ms)
    }

    /// The command that the leader proposes before `request`, if only an outage keeps that from passing R13.
    ///
    /// A second validator node at that height explains nothing, because both can come from one wrong snapshot.
    pub fn explanation(
        &self,
        request: &Command,
        unix_ms: u64,
        seen_block_ms: Option<u64>,
    ) -> Option<Command> {
        let (_, height) = self.far_request(request)?;
        let known = self.height_by_time(request.key, unix_ms, seen_block_ms)?;
        let action = Action::ExplainHeight { height };
        (height.saturating_sub(known) <= JUMP_BY_DEFAULT).then_some(Command { action, ..*request })
    }

    /// The holder and the height of a request that needs an explanation, and may get one.
    pub fn far_request<'a>(&self, request: &'a Command) -> Option<(&'a Holder, u64)> {
        let (holder, height) = request.action.asked_height()?;
        let (Action::Approve { epoch, .. } | Action::Reserve { epoch, .. }) = request.action else {
            return None;
        };
        let record = self.key(request.key).filter(|record| record.has_default_jump())?;

        // The holder of a window counts from its last vote, which can be one window below the reach.
        let reach = record.reach_height();
        let jump = height.saturating_sub(reach).saturating_add(record.policy.window_heights);
        let is_far = jump > record.policy_from(reach).max_jump_heights;
        let may_ask = record.state == KeyState::Active && lease::check_asker(record, holder, epoch).is_ok();
        (is_far && may_ask).then_some((holder, height))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Blocks of 800 ms, up to height 100.
    fn measured() -> Progress {
        let mut progress = Progress::new(Reached { height: 0, unix_ms: 0 });
        progress.advance(Reached { height: 0, unix_ms: 0 });
        progress.advance(Reached { height: 100, unix_ms: 80_000 });
        progress
    }

    #[test]
    fn one_sample_changes_the_block_time_by_an_eighth_at_most() {
        for (sample_ms, expected_ms) in [(100, 700), (750, 750), (5_000, 900)] {
            let mut progress = measured();
            progress.advance(Reached { height: 200, unix_ms: 80_000 + 100 * sample_ms });
            assert_eq!(progress.block_ms, Some(expected_ms));
        }
    }

    #[test]
    fn the_time_counts_from_an_import_and_its_jump_is_no_sample() {
        let mut progress = measured();
        progress.import(Reached { height: 5_000, unix_ms: 90_000 });
        assert_eq!(progress.height_at(94_000, None), Some(5_010));

        progress.advance(Reached { height: 5_001, unix_ms: 91_000 });
        assert_eq!(progress.block_ms, Some(800));
    }
}
