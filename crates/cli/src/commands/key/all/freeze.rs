//! `interlock key freeze-all` and `unfreeze-all`.
//!
//! A frozen key can move to another signing service, and sign there. So `freeze-all` adds a note to its reason, such as
//! `incident [not exported, loaded by alpha beta]`. An export removes the note.
//!
//! Invariant: `unfreeze-all` knows that a key stayed only if it has the note, and these signers still report the key.
//! Any other key needs a newer signing history, or a statement of the operator.

use super::args::{KeyFreezeAllArgs, KeyUnfreezeAllArgs};
use super::{AllView, names, raised};
use crate::base::error::CliError;
use crate::base::output;
use crate::operator::{connect, reason, wrong_argument};
use interlock_client::{KeyState, OperatorClient, frozen_reason};
use interlock_core::text_forms::NOTE_START;
use interlock_core::{FreezeNote, Reason, SignerId};
use interlock_proto::v1;
use std::collections::{BTreeMap, BTreeSet};

/// The session of an unreachable signer can stay open. After this time, its list of keys does not count.
const SILENT_MS_MAX: u64 = 10_000;

#[derive(Debug, PartialEq, Eq)]
struct Freeze<'a> {
    /// What the operator gave.
    reason: &'a str,
    note: Option<FreezeNote>,
}

impl<'a> Freeze<'a> {
    fn of(key: &'a v1::Key) -> Option<Self> {
        frozen_reason(key).map(Self::parse)
    }

    /// The guard node puts the name of the operator before the reason.
    fn parse(stored: &'a str) -> Self {
        let (text, note) = FreezeNote::split(stored).unzip();
        let text = text.unwrap_or(stored);
        let of_operator = text.strip_prefix("operator ").and_then(|rest| rest.split_once(": "));
        Self { reason: of_operator.map_or(text, |(_, reason)| reason), note }
    }

    /// Why the key may have left since the freeze. `None`: it stayed.
    fn departure(&self, key: &v1::Key, loaded: &LoadedKeys) -> Option<String> {
        let Some(note) = &self.note else { return Some("it may have been exported".to_owned()) };
        let signer = note.loaded_by.iter().find(|signer| !loaded.contains(signer.as_str(), key))?;
        Some(format!("signer {signer} is unreachable or no longer has it"))
    }
}

/// Whether a freeze with the reason `given` is stored like this. The guard node may have shortened it.
fn is_frozen_for(stored: &str, given: &str) -> bool {
    let text = FreezeNote::split(stored).map_or(stored, |(text, _)| text);
    let author = text.strip_suffix(Freeze::parse(stored).reason).unwrap_or_default();
    Reason::lossy(&format!("{author}{given}")).as_str() == text
}

/// The reason with a note that names these signers. `None`: the note does not fit.
fn with_note(reason: &str, signers: &[&str]) -> Option<String> {
    /// A reason has at most 256 bytes. The guard node needs up to 74 of them for the name of the operator.
    const BYTES_MAX: usize = 182;

    let loaded_by = signers.iter().map(|name| SignerId::parse(name).ok()).collect::<Option<_>>()?;
    let noted = format!("{reason}{}", FreezeNote { loaded_by }.to_text());
    (noted.len() <= BYTES_MAX).then_some(noted)
}

/// The IDs of the keys that each signer reports as healthy.
#[derive(Debug, Default)]
struct LoadedKeys(BTreeMap<String, BTreeSet<Vec<u8>>>);

impl LoadedKeys {
    /// `None`: no guard node answered.
    async fn read(client: &OperatorClient) -> Option<Self> {
        let reports = client.node_status().await;
        let nodes: Vec<_> = reports.into_iter().filter_map(|report| report.status.ok()).collect();
        (!nodes.is_empty()).then(|| Self::of(nodes.into_iter().flat_map(|node| node.signers)))
    }

    fn of(sessions: impl Iterator<Item = v1::SignerStatus>) -> Self {
        let mut loaded = Self::default();
        for session in sessions.filter(|session| session.silent_ms <= SILENT_MS_MAX) {
            let keys = session.keys.into_iter().filter(|key| key.fit).map(|key| key.key_id);
            loaded.0.entry(session.signer).or_default().extend(keys);
        }
        loaded
    }

    fn contains(&self, signer: &str, key: &v1::Key) -> bool {
        self.0.get(signer).is_some_and(|keys| keys.contains(&key.key_id))
    }
}

pub(crate) async fn freeze_all(args: &KeyFreezeAllArgs) -> Result<(), CliError> {
    // An export removes only one note.
    if args.reason.contains(NOTE_START.trim_start()) {
        return Err(wrong_argument("--reason", &args.reason, "leave out the note in brackets"));
    }
    let client = connect(&args.operator).await?;
    let loaded = LoadedKeys::read(&client).await;
    let keys = args.network.keys(&client).await?;
    // Skip frozen keys: a second freeze would replace the first reason.
    let (stopped, in_use): (Vec<_>, Vec<_>) =
        keys.into_iter().partition(|key| KeyState::from(key).stays_stopped());
    let freeze = |key: &v1::Key| {
        // Without an answer, each registered signer may have the key.
        let has_key = |signer: &&str| loaded.as_ref().is_none_or(|loaded| loaded.contains(signer, key));
        let signers: Vec<&str> = key.signers.iter().map(String::as_str).filter(has_key).collect();
        request(key, with_note(&args.reason, &signers).as_deref().unwrap_or(&args.reason))
    };
    let mut all = AllView { keys: stopped.len(), already: stopped.len(), ..AllView::default() };
    all.add(&names(&in_use), client.freeze_keys(in_use.iter().map(freeze).collect()).await?);
    all.show(args.output, "frozen")
}

/// Removes the notes of these keys. Their signing history must not be printed unless this succeeds.
pub(crate) async fn record_export(client: &OperatorClient, keys: &[v1::Key]) -> Result<(), CliError> {
    let without_note = |key| {
        let freeze = Freeze::of(key).filter(|freeze| freeze.note.is_some())?;
        Some(request(key, freeze.reason))
    };
    for change in client.record_exports(keys.iter().filter_map(without_note).collect()).await? {
        change?;
    }
    Ok(())
}

pub(crate) async fn unfreeze_all(args: &KeyUnfreezeAllArgs) -> Result<(), CliError> {
    let KeyUnfreezeAllArgs { all: args, frozen_for, signed_nothing_elsewhere } = args;
    reason(&args.reason)?;
    let client = connect(&args.operator).await?;
    let mut keys = args.network.keys(&client).await?;
    // The operator may have copied the reason with its note.
    let frozen_for = frozen_for.split_once(NOTE_START).map_or(frozen_for.as_str(), |(reason, _)| reason);
    keys.retain(|key| frozen_reason(key).is_some_and(|stored| is_frozen_for(stored, frozen_for)));
    let mut all = AllView::default();
    if !signed_nothing_elsewhere {
        keys = with_known_history(&client, keys, &mut all).await?;
    }
    let requests = keys.iter().map(|key| request(key, &args.reason)).collect();
    all.add(&names(&keys), client.unfreeze_keys(requests).await?);
    all.show(args.output, "unfrozen")
}

/// Returns the keys that stayed, or that an import raised. The others are refused in `all`.
async fn with_known_history(
    client: &OperatorClient,
    keys: Vec<v1::Key>,
    all: &mut AllView,
) -> Result<Vec<v1::Key>, CliError> {
    let loaded = LoadedKeys::read(client).await.unwrap_or_default();
    let departure = |key: &v1::Key| Freeze::of(key)?.departure(key, &loaded);
    let (mut known, departed): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| departure(key).is_none());
    let (raised, unknown) = raised::split_raised(client, departed).await?;
    if !unknown.is_empty() {
        output::note(&format!(
            "{} keys stay frozen: they may have signed elsewhere. If they did, run `interlock key import-all`. If not, repeat \
                this command with --signed-nothing-elsewhere",
            unknown.len()
        ));
    }
    for key in unknown {
        let problem = format!("not raised since it was frozen, and {}", departure(&key).unwrap_or_default());
        all.leave_out(key, &problem);
    }
    known.extend(raised);
    Ok(known)
}

fn request(key: &v1::Key, reason: &str) -> v1::FreezeKeyRequest {
    let reason = reason.to_owned();
    v1::FreezeKeyRequest { key_id: key.key_id.clone(), expected_version: key.version, reason }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::Reason;
    use interlock_proto::{Identity, Role};

    fn note(signers: &[&str]) -> Option<FreezeNote> {
        Some(FreezeNote { loaded_by: signers.iter().map(|name| name.parse().unwrap()).collect() })
    }

    #[test]
    fn only_a_whole_note_of_an_operator_counts() {
        for signers in [vec![], vec!["alpha", "beta"]] {
            let stored = format!("operator ops: {}", with_note("moving: to [B]", &signers).unwrap());
            assert_eq!(Freeze::parse(&stored), Freeze { reason: "moving: to [B]", note: note(&signers) });
        }
        for reason in ["moving: to [B]", "moving [not exported yet]", "moving [not exported], later"] {
            assert_eq!(Freeze::parse(&format!("operator ops: {reason}")), Freeze { reason, note: None });
        }
        let reason = "left its identity lease: import it [not exported]";
        assert_eq!(Freeze::parse(reason), Freeze { reason, note: None });
    }

    /// A freeze must not fail because of its note.
    #[test]
    fn the_longest_note_fits_with_the_longest_name_of_an_operator() {
        let longest = (1..256).rev().find_map(|bytes| with_note(&"r".repeat(bytes), &["alpha"])).unwrap();
        let name = (1..256).rev().find_map(|bytes| Identity::new(&"o".repeat(bytes), Role::Operator).ok());
        Reason::parse(&format!("{}: {longest}", name.unwrap())).unwrap();
    }

    #[test]
    fn a_key_stayed_only_if_each_signer_of_its_note_still_reports_it() {
        let key = v1::Key { key_id: vec![1], ..v1::Key::default() };
        let session = |signer: &str, id, fit, silent_ms| {
            let keys = vec![v1::KeyHealth { key_id: vec![id], fit, ..v1::KeyHealth::default() }];
            v1::SignerStatus { signer: signer.to_owned(), keys, silent_ms, ..v1::SignerStatus::default() }
        };
        let freeze = Freeze { reason: "incident", note: note(&["alpha", "beta"]) };
        for (other, has_stayed) in [
            (session("beta", 1, true, 0), true),
            (session("gamma", 1, true, 0), false),
            (session("beta", 2, true, 0), false),
            (session("beta", 1, false, 0), false),
            (session("beta", 1, true, SILENT_MS_MAX + 1), false),
        ] {
            let loaded = LoadedKeys::of([session("alpha", 1, true, 0), other].into_iter());
            assert_eq!(freeze.departure(&key, &loaded).is_none(), has_stayed, "{loaded:?}");
        }
    }
}
