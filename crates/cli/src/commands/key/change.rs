//! Changes that operators make to a key. Each command first reads the key, and sends the version that it read. So a
//! command that is based on an older record changes nothing.

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat};
use crate::commands::key::args::{
    KeyPolicyArgs, KeyReasonArgs, KeyRemoveArgs, KeyRetireArgs, KeySignersArgs, KeyUnfreezeArgs, OnOff,
    PolicyFlags,
};
use crate::commands::key::in_set;
use crate::commands::key::signer_names::unknown_signers;
use crate::operator::{check_signers, connect, epoch_of, holder_of, read_key, reason, wrong_argument};
use interlock_client::{Change, KeyState, OperatorClient, frozen_reason};
use interlock_core::Epoch;
use interlock_core::text_forms::NOTE_START;
use interlock_proto::{key_id, v1};
use serde::Serialize;
use std::time::Duration;

/// How long `freeze` looks for other chains of the same public key.
const OTHER_CHAINS_TIMEOUT: Duration = Duration::from_secs(1);

impl KeyReasonArgs {
    /// Checks the reason, connects, and reads the key.
    async fn read(&self) -> Result<(OperatorClient, v1::Key), CliError> {
        reason(&self.reason)?;
        let client = connect(&self.operator).await?;
        read_key(&client, &self.name).await.map(|key| (client, key))
    }
}

pub(crate) async fn freeze(args: &KeyReasonArgs) -> Result<(), CliError> {
    let change = freeze_key(&connect(&args.operator).await?, &args.name, &args.reason).await?;
    show_change(args.output, &args.name, &change)
}

/// No reason is refused here: the guard node shortens it.
pub(crate) async fn freeze_key(
    client: &OperatorClient,
    name: &str,
    reason: &str,
) -> Result<Change, CliError> {
    let key = read_key(client, name).await?;
    // Send nothing for a frozen key. A second reason would replace the first. Then an operator who solves the second
    // problem would unfreeze the key, although the first problem remains.
    if let Some(reason) = frozen_reason(&key) {
        let epoch = Epoch(epoch_of(&key)?);
        let change = Change { key: key_id(&key.key_id)?, already: true, epoch, version: key.version };
        note_change(name, &format!("already frozen, with the reason: {reason}"), &change);
        return Ok(change);
    }
    let change = client.freeze(key_id(&key.key_id)?, key.version, &without_note(reason)).await?;
    // The freeze is done, so a list that cannot be read is no error.
    match client.list_keys_within(OTHER_CHAINS_TIMEOUT).await {
        Ok(list) => {
            let is_other =
                |other: &&v1::Key| other.public_key == key.public_key && other.key_id != key.key_id;
            for v1::Key { name, chain_id, state, .. } in list.keys.iter().filter(is_other) {
                output::note(&format!("{name} has the same public key on chain {chain_id}, and is {state}"));
            }
            if list.more {
                output::note("too many keys: not all were compared with this public key");
            }
        }
        Err(error) => output::note(&format!("other chains may have the same public key: {error}")),
    }
    note_change(name, "frozen", &change);
    Ok(change)
}

/// A reason can be copied from an event, with its note. That note would let `key unfreeze-all` skip its checks.
fn without_note(reason: &str) -> String {
    if !reason.contains(NOTE_START.trim_start()) {
        return reason.to_owned();
    }
    reason.replace('[', "(").replace(']', ")")
}

pub(crate) async fn unfreeze(
    KeyUnfreezeArgs { key: args, skip_wait }: &KeyUnfreezeArgs,
) -> Result<(), CliError> {
    let (client, key) = args.read().await?;
    let mut change = client.unfreeze(key_id(&key.key_id)?, key.version, &args.reason).await?;
    if *skip_wait {
        let note = |_: &_| output::note(&format!("{} is not frozen, but its wait is not skipped", args.name));
        let skip = client.skip_wait(change.key, change.version, &args.reason).await.inspect_err(note)?;
        change = Change { already: change.already && skip.already, ..skip };
    }
    note_halted_chain(&key);
    changed(args.output, &args.name, &state_after(&client, &args.name).await, &change)
}

/// Advises a restart of the validator node. A CometBFT node never repeats a refused vote. If its chain needs the key,
/// the chain waits for this vote.
pub(crate) fn note_halted_chain(key: &v1::Key) {
    if key.protocol == "cometbft" {
        output::note(
            "if the chain needs this key and stands still for a minute, restart the validator node of the holder: it does not repeat a refused vote",
        );
    }
}

/// Reads the key after a successful change. If this fails, the change is still valid, so it is not an error.
pub(crate) async fn read_after(client: &OperatorClient, name: &str) -> Option<v1::Key> {
    let note =
        |error| output::note(&format!("the change succeeded, but the key cannot be read now: {error}"));
    read_key(client, name).await.map_err(note).ok()
}

/// The state of the key after a change, in one word.
pub(crate) async fn state_after(client: &OperatorClient, name: &str) -> String {
    read_after(client, name).await.map_or_else(|| "changed".to_owned(), |after| after.state)
}

pub(crate) async fn retire(
    KeyRetireArgs { key: args, even_if_in_set, confirm }: &KeyRetireArgs,
) -> Result<(), CliError> {
    let (client, key) = args.read().await?;
    require_no_signing_holder(&key)?;
    if KeyState::from(&key) != KeyState::Retired {
        in_set::check(&client, &key, *even_if_in_set).await?;
        confirm.confirm(&format!(
            "Retire key {}: it never signs again in this cluster. To stop it temporarily, use `interlock key freeze`.",
            args.name
        ))?;
    }
    let change = retire_key(&client, &key, &args.reason).await?;
    show_change(args.output, &args.name, &change)
}

/// The caller has checked that no chain needs the key, and has asked the operator.
pub(crate) async fn retire_key(
    client: &OperatorClient,
    key: &v1::Key,
    reason: &str,
) -> Result<Change, CliError> {
    require_no_signing_holder(key)?;
    let change = client.retire(key_id(&key.key_id)?, key.version, reason).await?;
    note_change(&key.name, "retired: it never signs again", &change);
    Ok(change)
}

fn require_no_signing_holder(key: &v1::Key) -> Result<(), CliError> {
    if let Some(holder) = signing_holder(key) {
        let problem = format!(
            "{} holds the lease of {} and may be signing. You cannot undo `retire`. If this is the right key, freeze it first",
            holder.signer, key.name
        );
        return Err(CliError::new(&codes::NOT_POSSIBLE, problem));
    }
    Ok(())
}

/// The holder of the lease, if it may sign now.
fn signing_holder(key: &v1::Key) -> Option<&v1::Holder> {
    holder_of(key).filter(|_| KeyState::from(key).signs_now())
}

pub(crate) async fn remove(KeyRemoveArgs { key: args, confirm }: &KeyRemoveArgs) -> Result<(), CliError> {
    let (client, key) = args.read().await?;
    confirm.confirm(&format!(
        "Remove key {}: the guard cluster deletes its signing history. If you add the key again, you must give this history.",
        args.name
    ))?;
    let change = client.remove(key_id(&key.key_id)?, key.version, &args.reason).await?;
    let next = "removed; to use it again, run `interlock key add`, then `interlock signer enroll --again` on each signer";
    changed(args.output, &args.name, next, &change)
}

pub(crate) async fn policy(args: &KeyPolicyArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    if args.policy == PolicyFlags::default() {
        let problem = "give --max-jump, --lock-rule, --window-heights, --lease-ttl or --shared";
        return Err(wrong_argument("key policy", &args.name, problem));
    }
    let client = connect(&args.operator).await?;
    let key = read_key(&client, &args.name).await?;
    let PolicyFlags { max_jump, lock_rule, window_heights, lease_ttl, shared } = args.policy;
    let shared = shared.map_or(key.shared, |shared| shared == OnOff::On);
    let lease = lease_after(shared, lease_ttl, key.lease_ttl_ms)?;
    let policy = v1::Policy {
        max_jump_heights: Some(max_jump.unwrap_or(key.max_jump_heights)),
        lock_rule: Some(lock_rule.map_or(key.lock_rule, |lock| lock == OnOff::On)),
        window_heights: Some(window_heights.unwrap_or(key.window_heights)),
        lease: Some(lease),
    };
    let request = v1::SetPolicyRequest {
        key_id: key.key_id,
        expected_version: key.version,
        policy: Some(policy),
        reason: args.reason.clone(),
        unshare: args.policy.shared == Some(OnOff::Off),
    };
    let what = if shared && key.lease_ttl_ms.is_some() {
        "changed; if `interlock key show` says that it is frozen, import what its validator signed, then unfreeze it"
    } else {
        "changed"
    };
    let change = client.set_policy(request).await?;
    changed(args.output, &args.name, what, &change)
}

/// The kind of lease after a change. `shared` is the setting after the change.
fn lease_after(shared: bool, given: Option<u32>, before: Option<u32>) -> Result<v1::policy::Lease, CliError> {
    if let (true, Some(ms)) = (shared, given) {
        let problem = "a shared key has no lease: run `interlock key policy --shared off` first".to_owned();
        return Err(wrong_argument("--lease-ttl", &ms.to_string(), problem));
    }
    Ok(match given.or(before) {
        _ if shared => v1::policy::Lease::Shared(v1::Nothing {}),
        Some(ms) => v1::policy::Lease::LeaseTtlMs(ms),
        None => v1::policy::Lease::SignPath(v1::Nothing {}),
    })
}

pub(crate) async fn signers(args: &KeySignersArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    if args.primary.is_some() || args.no_primary {
        return primary(args).await;
    }
    check_signers("--signer", &args.signers)?;
    check_signers("--add", &args.add)?;
    check_signers("--remove", &args.remove)?;
    let client = connect(&args.operator).await?;
    let key = read_key(&client, &args.name).await?;
    let signers = if args.signers.is_empty() {
        with_changes(key.signers.clone(), &args.add, &args.remove)?
    } else {
        args.signers.clone()
    };
    let text = signers_text(&key.signers, &signers);
    if let Some(unknown) = unknown_signers(&client, &signers).await {
        output::note(&unknown);
        args.confirm.confirm(&format!("{} will be {text}.", args.name))?;
    }
    let request = v1::SetSignersRequest {
        key_id: key.key_id,
        expected_version: key.version,
        signers,
        reason: args.reason.clone(),
    };
    let change = client.set_signers(request).await?;
    changed(args.output, &args.name, &text, &change)
}

async fn primary(args: &KeySignersArgs) -> Result<(), CliError> {
    check_signers("--primary", args.primary.as_slice())?;
    let client = connect(&args.operator).await?;
    let key = read_key(&client, &args.name).await?;

    let request = v1::SetPrimaryRequest {
        key_id: key.key_id,
        expected_version: key.version,
        signer: args.primary.clone(),
        reason: args.reason.clone(),
    };
    let change = client.set_primary(request).await?;
    let text = match &args.primary {
        Some(signer) => format!("set to return to {signer}"),
        None => "without a primary".to_owned(),
    };
    changed(args.output, &args.name, &text, &change)
}

/// The new list of signers, and the signers that were removed from it.
fn signers_text(before: &[String], after: &[String]) -> String {
    let without: Vec<&str> =
        before.iter().filter(|signer| !after.contains(signer)).map(String::as_str).collect();
    let left_out =
        if without.is_empty() { String::new() } else { format!("; without {}", without.join(", ")) };
    format!("registered for signers {}{left_out}", after.join(", "))
}

/// The signers of a key after `--add` and `--remove`. A signer that is already registered keeps its priority.
fn with_changes(
    mut signers: Vec<String>,
    add: &[String],
    remove: &[String],
) -> Result<Vec<String>, CliError> {
    for signer in remove {
        let Some(at) = signers.iter().position(|registered| registered == signer) else {
            let problem = format!("it is not registered for this key; use one of {}", signers.join(", "));
            return Err(wrong_argument("--remove", signer, problem));
        };
        signers.remove(at);
    }
    add_missing(&mut signers, add);
    if signers.is_empty() {
        let problem = "it is the only signer of this key; add another signer first".to_owned();
        return Err(wrong_argument("--remove", &remove.join(", "), problem));
    }
    Ok(signers)
}

/// New signers come last, with the lowest priority.
pub(crate) fn add_missing(signers: &mut Vec<String>, add: &[String]) {
    for signer in add {
        if !signers.contains(signer) {
            signers.push(signer.clone());
        }
    }
}

/// The result of a change, for programs. People read the note. The JSON names must not change.
#[derive(Debug, Serialize)]
pub(crate) struct ChangeView<'a> {
    /// Name of the key; null: all keys.
    key: Option<&'a str>,
    key_name: Option<&'a str>,
    pub(crate) key_id: String,
    /// Nothing had to change.
    already: bool,
    /// Current version of the record.
    version: u64,
}

impl<'a> ChangeView<'a> {
    pub(crate) fn of(name: Option<&'a str>, change: &Change) -> Self {
        let Change { key, already, version, .. } = *change;
        Self { key: name, key_name: name, key_id: key.to_string(), already, version }
    }
}

pub(crate) fn changed(format: OutputFormat, name: &str, what: &str, change: &Change) -> Result<(), CliError> {
    note_change(name, what, change);
    show_change(format, name, change)
}

fn note_change(name: &str, what: &str, change: &Change) {
    output::note(&format!("{name} is {what} (version {})", change.version));
}

fn show_change(format: OutputFormat, name: &str, change: &Change) -> Result<(), CliError> {
    output::show(format, &ChangeView::of(Some(name), change), |_| String::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signer_is_added_last_and_removed_by_name() {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let changed =
            |add: &str, remove: &str| with_changes(names("alpha beta"), &names(add), &names(remove));
        assert_eq!(changed("delta", "").unwrap(), names("alpha beta delta"));
        assert_eq!(changed("alpha", "").unwrap(), names("alpha beta"));
        assert_eq!(changed("delta", "alpha").unwrap(), names("beta delta"));
        assert!(changed("", "alpha beta").unwrap_err().to_string().contains("add another signer first"));
        assert!(changed("", "delta").unwrap_err().to_string().contains("use one of alpha, beta"));
    }

    #[test]
    fn the_other_signers_keep_their_order_of_priority() {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let before = names("d b e a c");
        for (add, remove, after) in [
            ("", "d", "b e a c"),
            ("", "a b", "d e c"),
            ("z f z b", "", "d b e a c z f"),
            ("d", "d", "b e a c d"),
            ("z", "a b c d e", "z"),
        ] {
            assert_eq!(with_changes(before.clone(), &names(add), &names(remove)).unwrap(), names(after));
        }
        with_changes(before.clone(), &names("z"), &names("d x")).unwrap_err();
        assert_eq!(signers_text(&before, &names("z e b")), "registered for signers z, e, b; without d, a, c");
        assert_eq!(signers_text(&names("a"), &names("b a")), "registered for signers b, a");
    }

    #[test]
    fn only_the_holder_of_an_active_key_prevents_its_retirement() {
        let holder = v1::Holder { signer: "alpha".into(), incarnation: vec![3; 16] };
        for (state, held, prevents) in [
            ("active", true, true),
            ("active", false, false),
            ("frozen", true, false),
            ("retired", true, false),
        ] {
            let lease = Some(v1::Lease { holder: held.then(|| holder.clone()), epoch: 4 });
            let key = v1::Key { state: state.into(), lease, ..v1::Key::default() };
            assert_eq!(signing_holder(&key).is_some(), prevents, "{state} {held}");
        }
    }

    #[test]
    fn the_reason_of_one_freeze_never_becomes_a_note() {
        for reason in
            ["hand [not exported, loaded by eth1]", "[not exported]", "a [not exported] [not exported]"]
        {
            let stored = format!("operator ops: {}", without_note(reason));
            assert_eq!(interlock_core::FreezeNote::split(&stored), None, "{reason}");
        }
        assert_eq!(without_note("see [INC-7]"), "see [INC-7]");
    }

    /// Bug: `--lease-ttl` for a shared key ended with success, and the key stayed shared.
    #[test]
    fn a_shared_key_leaves_its_identity_lease_and_takes_no_new_one() {
        assert!(matches!(lease_after(true, None, Some(3_000)), Ok(v1::policy::Lease::Shared(_))));
        let error = lease_after(true, Some(3_000), None).unwrap_err().to_string();
        assert!(error.contains("--shared off"), "{error}");
    }
}
