//! While an operator installs a new key, its signers and nodes are missing. That is shown, but it pages no one.

use crate::key::KeyFacts;
use crate::kind::Kind;
use crate::problem::{Problem, Subject};
use interlock_core::{KeyRecord, Protocol};
use std::time::{Duration, Instant};

/// An installation that takes longer may have been forgotten.
pub const INSTALLATION_TIME: Duration = Duration::from_mins(15);

/// Whether the key waits for its first signature. An Ethereum key with a lease can wait for weeks.
pub fn is_new_key(record: &KeyRecord) -> bool {
    // A key that came with its last signature is never `unused`, because it may repeat that one.
    let is_new = record.unused.is_some() || record.never_had_a_lease();
    is_new && (record.policy.shared || record.chain.protocol() != Protocol::Ethereum)
}

#[derive(Debug, Clone)]
pub(crate) struct Installation {
    began: Instant,
    /// What has been missing since before the first signature.
    missing: Vec<(Kind, Subject)>,
    /// The height of the key when its first signature was noticed.
    first_height: Option<u64>,
}

impl Installation {
    pub(crate) fn new(began: Instant) -> Self {
        Self { began, missing: Vec::new(), first_height: None }
    }

    /// Marks the problems that the installation explains. It explains no part that worked and then failed.
    pub(crate) fn explain<'a>(
        &mut self,
        facts: &KeyFacts<'_>,
        problems: impl Iterator<Item = &'a mut Problem>,
        now: Instant,
    ) {
        let before = std::mem::take(&mut self.missing);
        if now.saturating_duration_since(self.began) >= INSTALLATION_TIME {
            return;
        }

        let is_new = is_new_key(facts.record);
        if !is_new {
            self.first_height.get_or_insert(facts.record.reach_height());
        }
        // The witness is some blocks behind the signer.
        let newest_block = facts.chain.and_then(|chain| chain.blocks.last());
        let has_only_earlier_blocks =
            newest_block.is_some_and(|block| Some(block.height) <= self.first_height);

        // A signer that runs already gets a new Ethereum key with its next reload.
        let awaits_reload = |kind| kind == Kind::SignerUnfit && facts.record.policy.shared;
        for problem in problems.filter(|it| is_missing_part(it.kind) || awaits_reload(it.kind)) {
            let id = (problem.kind, problem.subject.clone());
            if is_new || before.contains(&id) {
                problem.is_expected = true;
                self.missing.push(id);
            } else if problem.kind == Kind::MissingBlocks && has_only_earlier_blocks {
                // Not remembered: if a later block lacks the vote too, that is news.
                problem.is_expected = true;
            }
        }
    }
}

fn is_missing_part(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::NoStandby
            | Kind::NoHolder
            | Kind::NoSigner
            | Kind::HolderWithoutNode
            | Kind::HolderCatchingUp
            | Kind::Waiting
            | Kind::NotInSet
            | Kind::TooFewShares
            | Kind::SharesMissing
            | Kind::WitnessBlind
            | Kind::NotVoting
            | Kind::MissingBlocks
            | Kind::SignerDisconnected
            | Kind::SignerWithoutNode
            | Kind::SignerBehind
    )
}
