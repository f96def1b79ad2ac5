//! What the witnesses of a key see, as commands show it. Programs rely on the JSON names.

use interlock_health::{Standing, rough_time};
use interlock_proto::v1;
use serde::Serialize;

/// The newest blocks that a witness saw.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct ChainView {
    standing: Option<String>,
    signed: u32,
    missed: u32,
    not_included: u32,
    foreign: u32,
    newest_height: Option<u64>,
    /// What the signature of a copy causes. Null: no witness is known to read the chain.
    pub(super) on_foreign: Option<String>,
    /// How many more blocks the key may miss, and about how long they take. Null: unknown.
    blocks_to_jail: Option<u64>,
    seconds_to_jail: Option<u64>,
    nodes: Vec<WatchedView>,
}

impl ChainView {
    pub(super) fn read(wire: v1::ChainActivity) -> Self {
        Self {
            standing: wire.standing,
            signed: wire.signed,
            missed: wire.missed,
            not_included: wire.not_included,
            foreign: wire.foreign,
            newest_height: wire.newest_height,
            on_foreign: wire.on_foreign,
            blocks_to_jail: wire.blocks_to_jail,
            seconds_to_jail: wire.seconds_to_jail,
            nodes: wire.nodes.into_iter().map(WatchedView::read).collect(),
        }
    }

    pub(super) fn lines(&self) -> Vec<(&'static str, String)> {
        let time = self
            .seconds_to_jail
            .map(|seconds| format!(", about {}", rough_time(seconds)))
            .unwrap_or_default();
        let jail = match self.blocks_to_jail {
            Some(blocks) => Some(("until a jail", format!("it may miss {blocks} more blocks{time}"))),
            None if self.standing.as_deref() == Some("in_set") => {
                Some(("until a jail", "unknown".to_owned()))
            }
            None => None,
        };
        let nodes = self.nodes.iter().map(|node| ("watched node", node.text()));
        [("on chain", self.text())].into_iter().chain(jail).chain(nodes).collect()
    }

    /// An Ethereum validator has only a standing.
    fn validator_text(&self) -> Option<String> {
        let standings =
            [Standing::Pending, Standing::Active, Standing::Exiting, Standing::Exited, Standing::Slashed];
        let standing = standings.into_iter().find(|it| Some(it.label()) == self.standing.as_deref())?;
        Some(format!("validator {}", standing.label()))
    }

    /// `None`: no block was seen with the key in the validator set.
    pub(crate) fn short_text(&self) -> Option<String> {
        let all: u64 =
            [self.signed, self.missed, self.not_included, self.foreign].map(u64::from).iter().sum();
        (all > 0).then(|| format!("in {} of {all} blocks", self.signed)).or_else(|| self.validator_text())
    }

    fn text(&self) -> String {
        let Self { signed, missed, not_included, foreign, .. } = self;
        let standing = self.standing.as_deref().unwrap_or("unknown standing").replace('_', " ");
        let Some(height) = self.newest_height else {
            return self.validator_text().unwrap_or_else(|| format!("{standing}; no block seen"));
        };
        format!(
            "{standing}; up to height {height}: {signed} signed, {missed} missed, {not_included} not included, {foreign} foreign"
        )
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct WatchedView {
    signer: String,
    node_name: String,
    height: Option<u64>,
    live_votes: bool,
    /// Why it shows no new commits, or else no live votes.
    error: Option<String>,
}

impl WatchedView {
    fn read(wire: v1::WatchedNode) -> Self {
        let error = wire.error.or(wire.votes_error);
        Self {
            signer: wire.signer,
            node_name: wire.name,
            height: wire.height,
            live_votes: wire.live_votes,
            error,
        }
    }

    fn text(&self) -> String {
        let height = self.height.map_or_else(|| "unknown".to_owned(), |height| height.to_string());
        let votes = if self.live_votes { "live votes" } else { "no live votes" };
        let error = self.error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
        format!("{}, by {}: height {height}, {votes}{error}", self.node_name, self.signer)
    }
}
