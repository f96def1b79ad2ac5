//! The keys in `interlock cluster status`: which key signs, on which signer, and which signers could take over.

use super::ClusterView;
use crate::base::error::CliError;
use crate::base::output::table;
use crate::operator::key_view::KeyView;
use interlock_client::OperatorClient;
use interlock_proto::v1;
use serde::Serialize;
use std::time::Duration;

const ROWS_MAX: usize = 20;

/// A key with the same fields as in `key list`, and its standbys.
#[derive(Debug, Serialize)]
pub(crate) struct KeyStatus {
    #[serde(flatten)]
    pub(crate) key: KeyView,
    /// Signers that can take the lease now.
    pub(crate) standbys: Vec<String>,
}

/// Adds the keys of the leader to the view, as many as can be read in this time.
pub(super) async fn read(
    client: &OperatorClient,
    view: &mut ClusterView,
    time: Duration,
) -> Result<(), CliError> {
    let listed = client.list_keys_within(time).await?;
    let keys = listed.keys.iter().map(KeyStatus::of);
    view.keys = Some(keys.collect::<Result<_, _>>()?);
    view.more_keys = listed.more;
    Ok(())
}

impl KeyStatus {
    pub(crate) fn of(wire: &v1::Key) -> Result<Self, CliError> {
        let activity = wire.condition.as_ref().and_then(|condition| condition.activity.as_ref());
        let standbys = activity.map(|activity| activity.standbys.clone()).unwrap_or_default();
        Ok(Self { key: KeyView::read(wire)?, standbys })
    }
}

/// The table for people. Keys that do not sign come first.
pub(super) fn render(keys: Option<&[KeyStatus]>, more: bool) -> String {
    let Some(keys) = keys else { return "keys: not known\n".to_owned() };
    let signs = |status: &&KeyStatus| status.key.is_active() && !status.key.cannot_sign();
    let (others, urgent): (Vec<_>, Vec<_>) = keys.iter().partition(signs);
    let rows = urgent.into_iter().chain(others).take(ROWS_MAX).map(|KeyStatus { key, standbys }| {
        [
            key.name.clone(),
            super::short(&key.key_id),
            key.state_short(),
            key.holder_cell(),
            if standbys.is_empty() { "none".to_owned() } else { standbys.join(", ") },
            key.troubles_text(),
        ]
    });
    let mut text = table(["KEY NAME", "KEY", "STATE", "HOLDER", "READY STANDBYS", "PROBLEMS"], rows);
    let hidden = keys.len().saturating_sub(ROWS_MAX);
    if hidden > 0 || more {
        let at_least = if more { "at least " } else { "" };
        text += &format!("{at_least}{hidden} more keys: run `interlock key list`\n");
    }
    text
}
