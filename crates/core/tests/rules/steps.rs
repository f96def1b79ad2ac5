//! Random steps, and the commands made from them. Epochs, versions and positions are relative to the current ones, and
//! become absolute when the step runs.

use crate::build::{COMETBFT, ETHEREUM, STEPS, TEZOS};
use crate::build::{add_key, chain, holder, intent, key_id, nothing_signed, reason, signer};
use interlock_core::book::RULES_NEWEST;
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Content, Position};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim, EthereumIntent};
use interlock_core::generic::{GenericClaim, GenericIntent};
use interlock_core::tezos::{self, Kind, LevelRound, TezosClaim, TezosIntent};
use interlock_core::{
    Action, Claim, ClusterId, Command, Digest, Epoch, Grounds, Holder, Intent, KeyId, KeyRecord, Policy,
    State,
};
use proptest::prelude::*;
use proptest::sample::Index;

#[derive(Clone, Debug)]
pub(crate) struct Step {
    /// Which of the two keys of the sequence.
    pub(crate) second_key: bool,
    pub(crate) wrong_cluster: bool,
    /// Subtracted from the current epoch or version; -1 gives a future one.
    pub(crate) behind: i8,
    pub(crate) verb: Verb,
}

/// A process; `None` is the current holder.
pub(crate) type Who = Option<(u8, u8)>;

#[derive(Clone, Debug)]
pub(crate) enum Verb {
    Add {
        message: Message,
        flaw: u8,
        policy: Policy,
    },
    Acquire(u8, u8),
    Release(Who, GiveBack),
    /// The last number selects the grounds.
    Handover(u8, u8, u8),
    Approve(Who, Message),
    Reserve {
        by: Who,
        ahead: i8,
        length: u8,
        deliver: bool,
    },
    Freeze(bool),
    Unfreeze,
    /// Whether to state that the key never was in the old cluster.
    LiftQuarantine(bool),
    Retire,
    Remove,
    Import {
        message: Message,
        confirmed: bool,
        flaw: u8,
    },
    SetPolicy(Policy),
    SetSigners(Vec<u8>),
    RaiseRules {
        expected: u32,
        rules: u32,
        misnamed: bool,
    },
    /// For one key or for all keys. More than half of the numbers resume automation.
    SetAutomation {
        all: bool,
        why: u8,
    },
    /// A process signs from its window, or asks the cluster if no window is open.
    Inside(Who, Message),
    /// An answer to a reservation arrives. It may be late or repeated.
    Deliver(Index),
    BackUp,
    /// The cluster is lost, and a new one continues its saved state.
    Restore,
    /// A command that changed something arrives again, at any later time.
    Again(Index),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum GiveBack {
    Nothing,
    Kept,
    Empty,
    MovedFloor,
    BeyondWindow,
    OtherProtocol,
}

/// A height at which a rule changes its answer.
#[derive(Clone, Copy, Debug)]
enum Origin {
    Zero,
    Floor,
    Newest,
    WindowEnd,
    JumpLimit,
    /// The limit for a target epoch, as a slot.
    EpochJumpLimit,
    /// The highest height of a claim.
    Top,
}

/// A message, or a claim about one. Each protocol interprets the numbers in its own way.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    /// Height relative to the origin.
    pub(crate) height: i64,
    origin: Origin,
    round: u32,
    kind: u8,
    block: u8,
    pub(crate) seconds: i64,
    node: u8,
    other_protocol: bool,
}

fn message() -> impl Strategy<Value = Message> {
    let height = prop_oneof![
        5 => Just((0_i64, Origin::Newest)), 3 => Just((1, Origin::Newest)),
        1 => (-2_i64..12, Just(Origin::Newest)), 1 => (0_i64..30, Just(Origin::Zero)),
    ];
    let block = prop_oneof![1 => Just(0_u8), 4 => 1_u8..4];
    let round = prop_oneof![60 => 0_u32..3, 1 => Just(10_001)];
    (height, round, 0_u8..3, block, 0_i64..2, 0_u8..2, prop::bool::weighted(0.01)).prop_map(
        |((height, origin), round, kind, block, seconds, node, other_protocol)| Message {
            height,
            origin,
            round,
            kind,
            block,
            seconds,
            node,
            other_protocol,
        },
    )
}

fn policy() -> impl Strategy<Value = Policy> {
    let jump = prop_oneof![1 => Just(0_u64), 9 => Just(9), 9 => Just(20), 6 => Just(200)];
    let window = prop_oneof![2 => Just(0_u64), 10 => 3_u64..9, 1 => Just(9)];
    let ttl =
        prop_oneof![14 => Just(None), 2 => Just(Some(8_000)), 1 => Just(Some(9_000)), 1 => Just(Some(999))];
    let shared = prop_oneof![16 => Just(0_u8), 4 => Just(1), 1 => Just(2)];
    let parts = (jump, prop::bool::weighted(0.8), window, ttl, shared);
    parts.prop_map(|(max_jump_heights, lock_rule, window_heights, lease_ttl_ms, shared)| {
        // Usually a valid policy. A window with an identity lease is refused, and a shared key can have neither.
        let lease_ttl_ms = lease_ttl_ms.filter(|_| shared != 1);
        let window_heights = if shared == 1 || lease_ttl_ms == Some(8_000) { 0 } else { window_heights };
        Policy { max_jump_heights, lock_rule, window_heights, lease_ttl_ms, shared: shared > 0 }
    })
}

fn verb() -> impl Strategy<Value = Verb> {
    let process = || (prop_oneof![5 => 0_u8..2, 1 => Just(2)], 1_u8..3);
    let who = || prop_oneof![12 => Just(None), 1 => process().prop_map(Some)];
    let give_back = prop_oneof![
        6 => Just(GiveBack::Kept), 3 => Just(GiveBack::Nothing), 1 => Just(GiveBack::Empty),
        1 => Just(GiveBack::MovedFloor), 1 => Just(GiveBack::BeyondWindow), 1 => Just(GiveBack::OtherProtocol),
    ];
    let reserve = (who(), -1_i8..4, prop_oneof![8 => 0_u8..6, 1 => 6_u8..11], prop::bool::weighted(0.8))
        .prop_map(|(by, ahead, length, deliver)| Verb::Reserve { by, ahead, length, deliver });
    prop_oneof![
        10 => (message(), 0_u8..9, policy()).prop_map(|(message, flaw, policy)| Verb::Add { message, flaw, policy }),
        50 => process().prop_map(|(signer, process)| Verb::Acquire(signer, process)),
        20 => (who(), give_back).prop_map(|(by, give_back)| Verb::Release(by, give_back)),
        20 => (process(), 0_u8..4).prop_map(|((signer, process), how)| Verb::Handover(signer, process, how)),
        200 => (who(), message()).prop_map(|(by, message)| Verb::Approve(by, message)),
        50 => reserve,
        4 => any::<bool>().prop_map(Verb::Freeze),
        30 => Just(Verb::Unfreeze),
        12 => any::<bool>().prop_map(Verb::LiftQuarantine),
        3 => Just(Verb::BackUp),
        3 => Just(Verb::Restore),
        1 => Just(Verb::Retire),
        6 => Just(Verb::Remove),
        8 => (message(), any::<bool>(), 0_u8..8)
            .prop_map(|(message, confirmed, flaw)| Verb::Import { message, confirmed, flaw }),
        8 => policy().prop_map(Verb::SetPolicy),
        4 => prop::collection::vec(0_u8..3, 0..4).prop_map(Verb::SetSigners),
        8 => (0_u32..6, 0_u32..=RULES_NEWEST, prop::bool::weighted(0.1))
            .prop_map(|(expected, rules, misnamed)| Verb::RaiseRules { expected, rules, misnamed }),
        10 => (any::<bool>(), 0_u8..4).prop_map(|(all, why)| Verb::SetAutomation { all, why }),
        120 => (who(), message()).prop_map(|(by, message)| Verb::Inside(by, message)),
        10 => any::<Index>().prop_map(Verb::Deliver),
        20 => any::<Index>().prop_map(Verb::Again),
    ]
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let behind = prop_oneof![14 => Just(0_i8), 2 => -1_i8..3];
    (any::<bool>(), prop::bool::weighted(0.01), verb(), behind).prop_map(
        |(second_key, wrong_cluster, verb, behind)| Step { second_key, wrong_cluster, verb, behind },
    )
}

/// Mostly commands of operators, with restores in between. So keys are often removed, added again, and quarantined.
pub(crate) fn operator_step() -> impl Strategy<Value = Step> {
    let policy =
        || {
            (prop::option::of(Just(8_000)), prop::bool::weighted(0.2)).prop_map(|(lease_ttl_ms, shared)| {
                Policy { max_jump_heights: 200, lease_ttl_ms, shared, ..Policy::default() }
            })
        };
    let flaw = prop::sample::select(vec![0_u8, 6, 7, 8, 9, 9]);
    let verb = prop_oneof![
        8 => (message(), flaw, policy()).prop_map(|(message, flaw, policy)| Verb::Add { message, flaw, policy }),
        4 => Just(Verb::Remove),
        1 => Just(Verb::BackUp),
        2 => Just(Verb::Restore),
        5 => prop::bool::weighted(0.3).prop_map(Verb::LiftQuarantine),
        4 => (message(), any::<bool>(), 0_u8..2)
            .prop_map(|(message, confirmed, flaw)| Verb::Import { message, confirmed, flaw }),
        4 => policy().prop_map(Verb::SetPolicy),
        2 => any::<bool>().prop_map(Verb::Freeze),
        3 => Just(Verb::Unfreeze),
        3 => Just(Verb::Acquire(0, 1)),
        1 => Just(Verb::Handover(1, 1, 0)),
        3 => Just(Verb::Release(None, GiveBack::Nothing)),
        2 => message().prop_map(|message| Verb::Approve(None, message)),
        1 => any::<Index>().prop_map(Verb::Again),
    ];
    let behind = prop_oneof![14 => Just(0_i8), 2 => -1_i8..2];
    (prop::bool::weighted(0.2), prop::bool::weighted(0.03), verb, behind).prop_map(
        |(second_key, wrong_cluster, verb, behind)| Step { second_key, wrong_cluster, verb, behind },
    )
}

/// The jump limit for [`bound_step`]. Each protocol accepts it.
pub(crate) const JUMP_HEIGHTS: i8 = 64;

/// A message directly below, at, or directly above a bound of heights and of rounds.
fn bound_message() -> impl Strategy<Value = Message> {
    let origin = prop_oneof![
        1 => Just(Origin::Zero), 3 => Just(Origin::Floor), 10 => Just(Origin::Newest), 3 => Just(Origin::WindowEnd),
        3 => Just(Origin::JumpLimit), 2 => Just(Origin::EpochJumpLimit), 1 => Just(Origin::Top),
    ];
    let round = prop_oneof![12 => 0_u32..3, 4 => 10_000_u32..10_004, 1 => Just(u32::MAX)];
    (message(), origin, -1_i64..=1, round).prop_map(|(message, origin, height, round)| Message {
        origin,
        height,
        round,
        ..message
    })
}

/// Requests, windows and imports at the bounds, for a key that stays active.
pub(crate) fn bound_step() -> impl Strategy<Value = Step> {
    let ahead = prop_oneof![3 => -1_i8..=1, 1 => JUMP_HEIGHTS - 1..=JUMP_HEIGHTS + 1];
    let verb = prop_oneof![
        6 => bound_message().prop_map(|message| Verb::Approve(None, message)),
        4 => bound_message().prop_map(|message| Verb::Inside(None, message)),
        3 => (bound_message(), any::<bool>(), 0_u8..2)
            .prop_map(|(message, confirmed, flaw)| Verb::Import { message, confirmed, flaw }),
        2 => (ahead, 0_u8..5, any::<bool>())
            .prop_map(|(ahead, length, deliver)| Verb::Reserve { by: None, ahead, length, deliver }),
        1 => any::<Index>().prop_map(Verb::Deliver),
        1 => Just(Verb::Release(None, GiveBack::Kept)),
        3 => (0_u8..2).prop_map(|signer| Verb::Handover(signer, 1, 0)),
    ];
    verb.prop_map(|verb| Step { second_key: false, wrong_cluster: false, behind: 0, verb })
}

fn guess(current: u64, behind: i8) -> u64 {
    current.saturating_add_signed(-i64::from(behind))
}

impl Message {
    fn height(&self, record: Option<&KeyRecord>) -> u64 {
        let origin = match (self.origin, record) {
            (Origin::Zero, _) => return self.height.unsigned_abs(),
            (_, None) => 0,
            (Origin::Floor, Some(record)) => record.watermark.floor_height().unwrap_or(0),
            (Origin::Newest, Some(record)) => record.watermark.height(),
            (Origin::WindowEnd, Some(record)) => record.reach_height(),
            (Origin::JumpLimit, Some(record)) => record.reach_height() + record.policy.max_jump_heights,
            (Origin::EpochJumpLimit, Some(record)) => {
                record.reach_height() + record.policy.max_jump_heights * 4
            }
            (Origin::Top, _) => i64::MAX.unsigned_abs(),
        };
        origin.saturating_add_signed(self.height).max(1)
    }

    /// The message at a height of this key.
    pub(crate) fn intent(&self, key: u8, height: u64) -> Intent {
        let payload = Digest([self.block; 32]);
        match if self.other_protocol { key + 1 } else { key } % 4 {
            COMETBFT => {
                let step = STEPS[usize::from(self.kind)];
                let block = if self.kind == 0 { self.block.max(1) } else { self.block };
                let position = Position { height, round: self.round, step };
                let node = ["n1", "n2"][usize::from(self.node)];
                Intent::Cometbft(intent(position, block, self.seconds, node))
            }
            ETHEREUM if self.kind == 0 => {
                Intent::Ethereum(EthereumIntent::Block { slot: height, signing_root: payload })
            }
            ETHEREUM => {
                let ClaimedEpochs { source_epoch, target_epoch } = self.epochs(height);
                // A signing root covers the source, so two sources never have the same root.
                let mut signing_root = payload;
                signing_root.0[..8].copy_from_slice(&source_epoch.to_be_bytes());
                Intent::Ethereum(EthereumIntent::Attestation { source_epoch, target_epoch, signing_root })
            }
            TEZOS => {
                let kind = [Kind::Block, Kind::Preattestation, Kind::Attestation][usize::from(self.kind)];
                let level = u32::try_from(height).unwrap_or(u32::MAX);
                let position = tezos::Position { kind, level, round: self.round };
                Intent::Tezos(TezosIntent { position, payload })
            }
            _ => {
                let position = [height, self.round.into(), self.kind.into()];
                Intent::Generic(GenericIntent { position, payload })
            }
        }
    }

    /// An attestation near a slot. Sometimes its source is later than its target.
    fn epochs(&self, slot: u64) -> ClaimedEpochs {
        let target_epoch = slot / 32 + u64::from(self.node) + u64::from(self.kind - self.kind.min(1));
        let back = u64::from(self.round) + u64::from(self.block);
        let source_epoch = (target_epoch + 1).saturating_sub(back);
        ClaimedEpochs { source_epoch, target_epoch }
    }

    /// A claim that this message was signed, with or without its payload, and sometimes with a floor.
    fn claim(&self, key: u8, height: u64, flaw: u8) -> Claim {
        let (floor, names) = (height.saturating_sub(2), flaw.is_multiple_of(2));
        match key % 4 {
            COMETBFT => {
                let step = STEPS[usize::from(self.kind)];
                let position = Position { height, round: self.round, step };
                let signed = intent(position, self.block.max(1), self.seconds, "n1");
                let content = Content { payload: signed.payload, timestamp: signed.timestamp };
                let content = (self.round == 0).then_some(content);
                let signed =
                    names.then_some(ClaimedMessage { position, content, block: signed.block, pending: None });
                Claim::Cometbft(CometbftClaim { floor_height: floor, signed })
            }
            ETHEREUM => Claim::Ethereum(EthereumClaim {
                slot: names.then_some(height),
                epochs: (self.round > 0).then(|| self.epochs(height)),
            }),
            TEZOS => {
                let level = u32::try_from(height).unwrap_or(u32::MAX);
                let at = |kind| (self.kind == kind).then_some(LevelRound { level, round: self.round });
                let floor_level = names.then_some(level.saturating_sub(2));
                let (block, preattestation, attestation) = (at(0), at(1), at(2));
                Claim::Tezos(TezosClaim { floor_level, block, preattestation, attestation })
            }
            _ => {
                let newest = (self.kind > 0).then_some([height, self.round.into(), 0]);
                Claim::Generic(GenericClaim { floor_height: names.then_some(floor), newest, pending: None })
            }
        }
    }
}

/// The process that acts, for this record.
fn who(by: Who, record: Option<&KeyRecord>) -> Holder {
    let named = by.map(|(signer, process)| holder(signer, process));
    named.or_else(|| record?.holder.clone()).unwrap_or_else(|| holder(0, 1))
}

fn add(key: u8, message: &Message, flaw: u8, mut policy: Policy) -> AddKey {
    if !chain(key).has_windows() && flaw != 5 {
        policy = Policy { window_heights: 0, max_jump_heights: 200, ..policy };
    }
    let mut add = add_key(key, policy);
    match flaw {
        0 => add.claim = message.claim(key, message.height(None), message.kind),
        1 => add.claim = nothing_signed(key + 1),
        3 => add.signers = vec![signer(0); 2],
        7 => add.old_cluster = Some(OldCluster::Never),
        8 => add.old_cluster = Some(OldCluster::Covered),
        2 | 4 => add.public_key = add_key(key + 4, policy).public_key,
        _ => {}
    }
    add
}

/// The removal that an `AddKey` names, if the rules in force know it, or by mistake.
fn seen_removal(state: &State, add: &AddKey, flaw: u8, behind: i8) -> Option<u64> {
    let is_known = state.rule_version() >= 5 || flaw == 6;
    let removed = state.book().removed_version(KeyId::of(&add.chain, &add.public_key));
    removed.filter(|_| is_known).map(|version| guess(version, behind))
}

fn grounds(how: u8) -> Option<Grounds> {
    match how {
        0 => None,
        1 => Some(Grounds::Fenced(reason("fenced"))),
        _ => Some(Grounds::Automatic),
    }
}

fn lift_quarantine(expected_version: u64, never_in_old_cluster: bool) -> Action {
    Action::LiftQuarantine {
        expected_version,
        attestation: reason(""),
        never_in_old_cluster,
        lost_signers: Vec::new(),
    }
}

/// Creates the command of a step for this state. `None` if the step is not a command.
pub(crate) fn command(state: &State, key: u8, step: &Step) -> Option<Command> {
    let record = state.key(key_id(key));
    let epoch = Epoch(guess(record.map_or(0, |record| record.epoch_to_ask().0), step.behind));
    let expected_version = guess(record.map_or(0, |record| record.version), step.behind);
    let mut subject = key_id(key);
    let action = match &step.verb {
        Verb::Add { message, flaw, policy } => {
            if *flaw == 2 {
                subject = key_id(key + 4); // Another key under the same name.
            }
            let mut add = add(key, message, *flaw, *policy);
            add.removed_version = seen_removal(state, &add, *flaw, step.behind);
            Action::AddKey(add)
        }
        Verb::Acquire(signer, process) => {
            Action::Acquire { holder: holder(*signer, *process), expected_epoch: epoch }
        }
        Verb::Release(by, _) => Action::Release { holder: who(*by, record), epoch, give_back: None },
        Verb::Handover(signer, process, how) => {
            let (to, grounds) = (holder(*signer, *process), grounds(*how));
            Action::Handover { expected_epoch: epoch, to, reason: reason("test"), grounds, cause: None }
        }
        Verb::Approve(by, message) | Verb::Inside(by, message) => {
            let intent = message.intent(key, message.height(record));
            Action::Approve { holder: who(*by, record), epoch, intent }
        }
        Verb::Reserve { by, ahead, length, .. } => {
            let settled = record.map_or(0, |record| record.watermark.height());
            let height = settled.saturating_add_signed(i64::from(*ahead));
            let up_to_height = height + u64::from(*length);
            Action::Reserve { holder: who(*by, record), epoch, height, up_to_height }
        }
        Verb::Freeze(other) => {
            let reason = reason(if *other { "one" } else { "two" });
            Action::Freeze { expected_version, reason, note: None }
        }
        Verb::Unfreeze => Action::Unfreeze { expected_version, reason: reason("") },
        Verb::LiftQuarantine(never) => lift_quarantine(expected_version, *never),
        Verb::Retire => Action::Retire { expected_version, reason: reason("") },
        Verb::Remove => Action::Remove { expected_version, reason: reason("") },
        Verb::Import { message, confirmed, flaw } => {
            let claimed = if *flaw == 7 { key + 1 } else { key };
            let claim = message.claim(claimed, message.height(record), *flaw);
            Action::Import { expected_version, claim, jump_confirmed: *confirmed, reason: reason("") }
        }
        Verb::SetPolicy(policy) => {
            Action::SetPolicy { expected_version, policy: *policy, reason: reason("") }
        }
        Verb::SetSigners(numbers) => {
            let signers = numbers.iter().map(|number| signer(*number)).collect();
            Action::SetSigners { expected_version, signers, reason: reason("") }
        }
        Verb::RaiseRules { expected, rules, misnamed } => {
            subject = if *misnamed { subject } else { KeyId::of_cluster(state.cluster()) };
            Action::RaiseRules { expected_rules: *expected, rules: *rules }
        }
        Verb::SetAutomation { all, why } => {
            let mut expected_version = expected_version;
            if *all {
                subject = KeyId::of_cluster(state.cluster());
                expected_version = guess(state.book().settings().automation_version(), step.behind);
            }
            let paused = (*why < 2).then(|| reason(["one", "two"][usize::from(*why)]));
            Action::SetAutomation { expected_version, paused, reason: reason("") }
        }
        Verb::Deliver(_) | Verb::Again(_) | Verb::BackUp | Verb::Restore => return None,
    };
    let cluster = if step.wrong_cluster { ClusterId([6; 16]) } else { state.cluster() };
    Some(Command { cluster, key: subject, action })
}
