//! Reads the commit of a height, and the standing of the validator at that height.

use crate::rpc::CometNode;
use crate::wire::{CommitAnswer, SeenCommit};
use crate::{Subject, slashing};
use interlock_proto::v1::Standing;
use std::time::Duration;
use tokio::time::Instant;

/// A query holds a lock in the node. So its answer counts for this time, or for this many heights outside the set.
const STANDING_LASTS: Duration = Duration::from_secs(5);
const STANDING_HEIGHTS: u64 = 16;
/// The state after a block decides the validator set this many heights later.
const SET_DELAY: u64 = 2;

pub(crate) struct CommitReader<'a> {
    node: &'a CometNode,
    subject: &'a Subject,
    /// The hash of a validator set, and whether the key is in it.
    membership: Option<(String, bool)>,
    /// Why the validator is outside the set now, and when the node was asked.
    present: Option<(Standing, Instant)>,
    /// The same at a height.
    past: Option<(Standing, u64)>,
}

impl<'a> CommitReader<'a> {
    pub(crate) fn new(node: &'a CometNode, subject: &'a Subject) -> Self {
        Self { node, subject, membership: None, present: None, past: None }
    }

    /// [`Standing::Unspecified`]: the validator is outside the set, and the node does not say why.
    pub(crate) async fn read(
        &mut self,
        height: u64,
        is_newest: bool,
    ) -> Result<(SeenCommit, Standing), String> {
        let answer: CommitAnswer = self.node.result(&format!("/commit?height={height}")).await?;
        let commit = answer.check(self.subject, height)?;

        // A commit does not name the validators without a vote.
        let is_in_set = match &self.membership {
            _ if commit.vote.is_some() => true,
            Some((hash, is_in_set)) if *hash == commit.validators_hash => *is_in_set,
            _ => self.node.voting_power(Some(height), self.subject.address).await?.0 > 0,
        };
        self.membership = Some((commit.validators_hash.clone(), is_in_set));
        if is_in_set {
            self.past = None;
            self.present.take_if(|_| is_newest);
            return Ok((commit, Standing::InSet));
        }

        let standing = match self.past {
            _ if is_newest => self.present_standing(height, &commit).await,
            Some((standing, at)) if at.abs_diff(height) <= STANDING_HEIGHTS => return Ok((commit, standing)),
            _ => self.ask(Some(height), &commit).await?,
        };
        self.past = Some((standing, height));
        Ok((commit, standing))
    }

    /// A failed query changes nothing.
    async fn present_standing(&mut self, height: u64, commit: &SeenCommit) -> Standing {
        let known = match self.present {
            Some((known, at)) if at.elapsed() < STANDING_LASTS => return known,
            Some((known, _)) => known,
            None => Standing::Unspecified,
        };

        let standing = match self.ask(None, commit).await {
            Ok(Standing::Unspecified) | Err(_) => known,
            // The blocks between an unjail and the return to the set belong to the jail.
            Ok(Standing::NotInSet)
                if known == Standing::Jailed && self.ask(Some(height), commit).await == Ok(known) =>
            {
                known
            }
            Ok(standing) => standing,
        };
        self.present = Some((standing, Instant::now()));
        standing
    }

    async fn ask(&self, height: Option<u64>, commit: &SeenCommit) -> Result<Standing, String> {
        let height = height.map(|height| height.saturating_sub(SET_DELAY).max(1));
        slashing::Application { node: self.node, height }
            .standing(&self.subject.address, commit.unix_seconds)
            .await
    }
}
