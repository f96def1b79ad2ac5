//! `key retire` cannot be undone, so it first asks whether a chain still needs the key.

use crate::base::error::{CliError, codes};
use crate::base::output;
use interlock_client::{KeyState, OperatorClient};
use interlock_core::events::{Act, Event, Fact};
use interlock_core::{Action, Verdict};
use interlock_proto::v1;
use interlock_report::newest_event;

/// Fails if the witness sees the validator in the set, and the key has not moved to another signer.
pub(super) async fn check(client: &OperatorClient, key: &v1::Key, is_intended: bool) -> Result<(), CliError> {
    let is_ethereum = matches!(standing(key), Some("active" | "exiting"));
    if standing(key) != Some("in_set") && !is_ethereum {
        return Ok(());
    }
    let consequence = format!(
        "the validator of {} is in the validator set of {}. A retired key never signs here again: without another signer, \
         the validator misses every block, and can be jailed",
        key.name, key.chain_id
    );

    // The export of a whole network names no key. But each export needs a freeze.
    let may_have_moved = is_ethereum && KeyState::from(key).stays_stopped();
    if is_intended || may_have_moved {
        output::note(&format!("warning: {consequence}"));
        return Ok(());
    }
    if was_exported(client, key).await? {
        return Ok(());
    }
    Err(CliError::new(&codes::VALIDATOR_IN_SET, consequence))
}

/// Whether the event trail has an export of all that the key has signed.
pub(crate) async fn was_exported(client: &OperatorClient, key: &v1::Key) -> Result<bool, CliError> {
    Ok(newest_event(client, |event| shows_export(event, key)).await? == Some(true))
}

pub(crate) fn standing(key: &v1::Key) -> Option<&str> {
    key.condition.as_ref()?.activity.as_ref()?.chain.as_ref()?.standing.as_deref()
}

/// True for an export of the signing history. False if the key may have signed until this event: earlier exports are
/// outdated.
fn shows_export(event: &Event, key: &v1::Key) -> Option<bool> {
    match &event.fact {
        Fact::Act(Act::Export, _) => (event.exported_key()?.as_str() == key.name).then_some(true),
        Fact::Restored { .. } => Some(false),
        Fact::Command(command, verdict) if command.key.0[..] == key.key_id => {
            match (&command.action, &**verdict) {
                (Action::Freeze { .. } | Action::Unfreeze { .. }, Verdict::Changed { .. }) => Some(false),
                (_, Verdict::Granted(_) | Verdict::Released { .. }) if KeyState::from(key).signs_now() => {
                    Some(false)
                }
                _ => None,
            }
        }
        _ => None,
    }
}
