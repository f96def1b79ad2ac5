//! The content of a world, how often each event may happen in it, and tables derived from that.

use crate::plant::Plant;
use crate::protocol::{Chain, Payload, conflict};
use crate::world::{Ask, Request, Who};
use interlock_core::command::AddKey;
use interlock_core::{
    Action, ClusterId, Command, Digest, Epoch, Grounds, Holder, Incarnation, Intent, KeyId, KeyName,
    LogPosition, Policy, Position, PublicKey, Reason, SignerId,
};

/// The log position of every command. Positions do not affect decisions, so with equal ones, more states are equal.
pub(crate) const PLACE: LogPosition = LogPosition { log_index: 1, item: 0 };

/// How often each event may happen in one run. Only this and the payloads limit the world.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Budget {
    /// A validator node requests a signature for a payload, for the first time or again.
    pub(crate) asks: u8,
    /// A signer acquires a free lease.
    pub(crate) acquires: u8,
    /// A signer releases its lease.
    pub(crate) releases: u8,
    /// A signer requests a window, or its extension.
    pub(crate) reserves: u8,
    /// The failure detector or an operator moves a lease, for a good reason or not.
    pub(crate) handovers: u8,
    /// A signer process dies and another one starts.
    pub(crate) crashes: u8,
    /// Like a crash, but the local watermark is lost too.
    pub(crate) losses: u8,
    /// A signer process treats the current lease as its own, even if another one holds it.
    pub(crate) presumptions: u8,
    /// An operator freezes a key, and unfreezes it.
    pub(crate) freezes: u8,
    /// An operator pauses automation, and resumes it. In worlds with pauses, all failovers are automatic.
    pub(crate) pauses: u8,
    /// An operator makes a key shared, or gives a shared key leases again.
    pub(crate) shares: u8,
    /// An operator imports a floor.
    pub(crate) imports: u8,
    /// An operator adds the keys that did not exist at the start.
    pub(crate) adds: u8,
    /// A backup is taken, and the cluster is lost and restored from it.
    pub(crate) restores: u8,
}

/// One small world.
#[derive(Clone, Debug)]
pub struct Setting {
    /// Short name for the results.
    pub name: &'static str,
    /// What it tests.
    pub about: &'static str,
    pub(crate) chain: Chain,
    pub(crate) payloads: Vec<Payload>,
    pub(crate) signers: u8,
    /// Keys that exist at the start, and keys that may be added.
    pub(crate) keys: u8,
    pub(crate) keys_later: u8,
    pub(crate) window_heights: u64,
    /// Whether the keys are shared at the start.
    pub(crate) shared: bool,
    /// The floor that an operator may import.
    pub(crate) import_height: u64,
    /// Whether commands about leases and operators' commands arrive late and repeatedly. Approval requests always do.
    pub(crate) late_orders: bool,
    pub(crate) budget: Budget,
    pub(crate) plant: Option<Plant>,
}

impl Setting {
    /// All limits of the world in one line.
    #[must_use]
    pub fn bounds(&self) -> String {
        let Budget {
            asks,
            acquires,
            releases,
            reserves,
            handovers,
            crashes,
            losses,
            presumptions,
            freezes,
            pauses,
            shares,
            imports,
            adds,
            restores,
        } = self.budget;
        let budgets = [
            (asks, "asks"),
            (acquires, "acquires"),
            (releases, "releases"),
            (reserves, "reserves"),
            (handovers, "handovers"),
            (crashes, "crashes"),
            (losses, "crashes that lose the watermark"),
            (presumptions, "leases presumed"),
            (freezes, "freezes"),
            (pauses, "pauses of automation"),
            (shares, "changes between shared and leased"),
            (imports, "imports"),
            (adds, "keys added"),
            (restores, "restores"),
        ];
        let listed = budgets.into_iter().filter(|(number, _)| *number > 0);
        let listed: Vec<String> = listed.map(|(number, what)| format!("{what} {number}")).collect();
        let keys = self.keys + self.keys_later;
        let positions: std::collections::BTreeSet<Position> =
            self.payloads.iter().map(|payload| payload.position).collect();
        format!(
            "signers: {}, keys: {keys}{}, payloads: {} at {} positions, windows: {} heights{}; at most: {}",
            self.signers,
            if self.shared { ", shared" } else { "" },
            self.payloads.len(),
            positions.len(),
            self.window_heights,
            if self.late_orders { ", orders late and repeated" } else { "" },
            listed.join(", ")
        )
    }

    pub(crate) fn policy(&self, shared: bool) -> Policy {
        let window_heights = if shared { 0 } else { self.window_heights };
        Policy { window_heights, shared, ..Policy::default() }
    }
}

/// Values that are derived from a setting and computed once.
#[derive(Debug)]
pub(crate) struct Tables {
    pub(crate) key_ids: Vec<KeyId>,
    /// By signer and payload.
    intents: Vec<Vec<Intent>>,
    /// For each bit: the signatures that conflict with it.
    conflicts: Vec<u64>,
}

pub(crate) fn cluster_id(cluster: u8) -> ClusterId {
    ClusterId([cluster + 1; 16])
}

pub(crate) fn holder(who: Who) -> Holder {
    let signer = SignerId::parse(&format!("signer-{}", who.signer)).expect("a valid name");
    Holder { signer, incarnation: Incarnation([who.incarnation; 16]) }
}

pub(crate) fn reason() -> Reason {
    Reason::parse("").expect("a reason may be empty")
}

fn public_key(key: u8) -> PublicKey {
    PublicKey::new(&[key + 1]).expect("one byte is enough")
}

impl Tables {
    pub(crate) fn new(setting: &Setting) -> Self {
        let keys = setting.keys + setting.keys_later;
        let chain = setting.chain.identity();
        let key_ids = (0..keys).map(|key| KeyId::of(&chain, &public_key(key))).collect();
        let intents = (0..setting.signers)
            .map(|signer| setting.payloads.iter().map(|payload| payload.intent(signer)).collect())
            .collect();
        let mut tables = Self { key_ids, intents, conflicts: Vec::new() };
        let all: Vec<(u8, u8, u8)> = (0..keys)
            .flat_map(|key| tables.payload_numbers().map(move |payload| (key, payload)))
            .flat_map(|(key, payload)| (0..setting.signers).map(move |stamp| (key, payload, stamp)))
            .collect();
        assert!(all.len() <= 64, "signatures are bits of one number");
        let conflicts = all.iter().map(|one| {
            let against = all.iter().filter(|other| are_in_conflict(setting, *one, **other));
            against.fold(0, |mask, (key, payload, stamp)| mask | tables.bit(*key, *payload, *stamp))
        });
        tables.conflicts = conflicts.collect();
        tables
    }

    fn payload_numbers(&self) -> std::ops::Range<u8> {
        0..u8::try_from(self.intents[0].len()).expect("few payloads")
    }

    /// The bit of a signature or approval: this payload, with the timestamp of this signer's node.
    pub(crate) fn bit(&self, key: u8, payload: u8, stamp: u8) -> u64 {
        let (payloads, stamps) = (self.intents[0].len(), self.intents.len());
        1 << ((usize::from(key) * payloads + usize::from(payload)) * stamps + usize::from(stamp))
    }

    /// Whether two of these signatures conflict.
    pub(crate) fn have_conflict(&self, signatures: u64) -> bool {
        let bits = 0..self.conflicts.len();
        bits.into_iter().any(|bit| signatures >> bit & 1 == 1 && signatures & self.conflicts[bit] != 0)
    }

    pub(crate) fn intent(&self, signer: u8, payload: u8) -> &Intent {
        &self.intents[usize::from(signer)][usize::from(payload)]
    }

    /// The payload of an approval; `None` if it was never requested.
    pub(crate) fn payload(&self, position: Position, digest: Digest) -> Option<u8> {
        self.payload_numbers().find(|payload| {
            let intent = self.intent(0, *payload);
            intent.position() == position && intent.payload() == digest
        })
    }
}

/// The same payload with another timestamp is a conflict too, because a repeated approval must contain the recorded
/// timestamp.
fn are_in_conflict(setting: &Setting, one: (u8, u8, u8), other: (u8, u8, u8)) -> bool {
    let of = |payload: u8| setting.payloads[usize::from(payload)];
    let same_payload_other_stamp = one.1 == other.1 && one.2 != other.2;
    one.0 == other.0 && (conflict(of(one.1), of(other.1)) || same_payload_other_stamp)
}

/// The command that adds a key. It is always the same, like in a script, even after a restore. So its claim is the
/// original one: nothing was signed.
pub(crate) fn add_key(setting: &Setting, key: u8) -> AddKey {
    let first = Who { signer: 0, incarnation: 1 };
    let signers = (0..setting.signers).map(|signer| holder(Who { signer, ..first }).signer).collect();
    AddKey {
        name: KeyName::parse(&format!("key-{key}")).expect("a valid name"),
        chain: setting.chain.identity(),
        public_key: public_key(key),
        signers,
        claim: setting.chain.nothing(),
        policy: setting.policy(setting.shared),
        removed_version: None,
        old_cluster: None,
    }
}

fn automation(expected_version: u64, paused: Option<Reason>) -> Action {
    Action::SetAutomation { expected_version, paused, reason: reason() }
}

/// The command of a request.
pub(crate) fn command(setting: &Setting, tables: &Tables, request: &Request) -> Command {
    let action = match &request.ask {
        Ask::Approve { from, epoch, payload, .. } => Action::Approve {
            holder: holder(*from),
            epoch: Epoch(*epoch),
            intent: tables.intent(from.signer, *payload).clone(),
        },
        Ask::Reserve { from, epoch, height } => Action::Reserve {
            holder: holder(*from),
            epoch: Epoch(*epoch),
            height: *height,
            up_to_height: height + setting.window_heights,
        },
        Ask::Release { from, epoch, give_back } => Action::Release {
            holder: holder(*from),
            epoch: Epoch(*epoch),
            give_back: give_back.as_deref().cloned(),
        },
        Ask::Acquire { from, expected_epoch } => {
            Action::Acquire { holder: holder(*from), expected_epoch: Epoch(*expected_epoch) }
        }
        Ask::Handover { to, expected_epoch } => {
            let (to, reason) = (holder(*to), reason());
            let grounds = (setting.budget.pauses > 0).then_some(Grounds::Automatic);
            Action::Handover { expected_epoch: Epoch(*expected_epoch), to, reason, grounds, cause: None }
        }
        Ask::Freeze { version } => {
            Action::Freeze { expected_version: *version, reason: reason(), note: None }
        }
        Ask::Unfreeze { version } => Action::Unfreeze { expected_version: *version, reason: reason() },
        Ask::Pause { version } => automation(*version, Some(reason())),
        Ask::Resume { version } => automation(*version, None),
        Ask::Share { version, shared } => Action::SetPolicy {
            expected_version: *version,
            policy: setting.policy(*shared),
            reason: reason(),
        },
        Ask::Import { version, height } => Action::Import {
            expected_version: *version,
            claim: setting.chain.floor(*height),
            jump_confirmed: true,
            reason: reason(),
        },
        Ask::Lift { version } => Action::LiftQuarantine {
            expected_version: *version,
            attestation: reason(),
            never_in_old_cluster: false,
            lost_signers: add_key(setting, request.key).signers,
        },
        Ask::Add => Action::AddKey(add_key(setting, request.key)),
    };
    Command { cluster: cluster_id(request.cluster), key: tables.key_ids[usize::from(request.key)], action }
}
