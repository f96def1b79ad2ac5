//! A key with its signers, and a clock that only the test changes.

use super::tick::ReadState;
use super::{Cause, View};
use crate::config::Failover;
use crate::sessions::{KeyReport, Sessions, Table};
use interlock_core::cometbft::{
    CometbftClaim, CometbftIntent, CometbftRecord, LastApproved, Position, Step, Timestamp,
};
use interlock_core::command::AddKey;
use interlock_core::generic::GenericClaim;
use interlock_core::intent::Watermark;
use interlock_core::{
    Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Digest, Epoch, Holder, Incarnation, Intent,
    KeyId, KeyName, KeyRecord, KeyState, NodeName, Policy, PublicKey, Reason, SignerId, State,
};
use interlock_core::{Grant, Verdict};
use interlock_planner::lease::{Decision, Memory, Move, Obstacle, Plan, plan};
use std::time::{Duration, Instant};

pub(crate) const KEY: KeyId = KeyId([7; 32]);

pub(crate) fn holder(signer: &str, incarnation: u8) -> Holder {
    Holder { signer: SignerId::parse(signer).unwrap(), incarnation: Incarnation([incarnation; 16]) }
}

/// The last step in the first round of a height.
pub(crate) fn position(height: u64) -> Position {
    Position { height, round: 0, step: Step::Precommit }
}

pub(crate) fn intent(position: Position) -> Intent {
    Intent::Cometbft(CometbftIntent {
        position,
        block: Some(Digest([1; 32])),
        payload: Digest([2; 32]),
        timestamp: Timestamp { seconds: 1, nanos: 0 },
        node: NodeName::parse("node-a").unwrap(),
    })
}

pub(crate) fn record(holder: Option<Holder>, approved_height: Option<u64>) -> KeyRecord {
    let mut watermark = CometbftRecord::new(0);
    watermark.last = approved_height.map(|height| LastApproved {
        position: Position { height, round: 0, step: Step::Precommit },
        content: None,
        pending: None,
    });
    KeyRecord {
        name: KeyName::parse("val").unwrap(),
        chain: ChainIdentity::Cometbft(ChainId::parse("c").unwrap()).into(),
        public_key: PublicKey::new(&[1; 32]).unwrap(),
        state: KeyState::Active,
        policy: Policy::default(),
        signers: [SignerId::parse("alpha").unwrap(), SignerId::parse("beta").unwrap()].into(),
        epoch: Epoch(1),
        holder,
        version: 1,
        watermark: Watermark::Cometbft(watermark),
        window_height: None,
        automation_paused: None,
        unused: None,
        removed_version: None,
        old_history: None,
        shares: None,
        is_starting: false,
        freezes_by_default: false,
        explained_height: None,
        freeze_note: None,
        team_name: None,
        wait_skipped_version: None,
        primary: None,
    }
}

pub(crate) fn report(asked_height: Option<u64>) -> KeyReport {
    let asked = asked_height.map(|height| Position { height, round: 0, step: Step::Prevote });
    KeyReport {
        key: KEY,
        fit: true,
        node_connected: true,
        catching_up: false,
        chain_height: None,
        asked,
        signed: None,
        waiting: None,
        drained_epoch: None,
    }
}

/// A decision without its times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Plain {
    Keep,
    Wait(Cause),
    Move(Holder, Cause),
    Blocked(Obstacle),
    NoCandidate(Cause),
}

impl From<Decision> for Plain {
    fn from(decision: Decision) -> Self {
        match decision {
            Decision::Keep(_) => Self::Keep,
            Decision::Wait { cause, .. } | Decision::Measure { cause } => Self::Wait(cause),
            Decision::Probation { .. } => Self::Wait(Cause::Primary),
            Decision::Move(Move { to, cause, .. }) => Self::Move(to, cause),
            Decision::Blocked { by, .. } => Self::Blocked(by),
            Decision::NoCandidate { cause } => Self::NoCandidate(cause),
        }
    }
}

/// Sessions and settings for a test, with a clock that only the test changes.
pub(crate) struct World {
    pub(crate) sessions: Sessions,
    pub(crate) settings: Failover,
    pub(crate) start: Instant,
    pub(crate) watching_since: Instant,
    pub(crate) memory: Memory,
}

impl World {
    pub(crate) fn new() -> Self {
        let start = Instant::now();
        Self {
            sessions: Sessions::default(),
            settings: Failover::default(),
            start,
            watching_since: start,
            memory: Memory::default(),
        }
    }

    pub(crate) fn at(&self, after_ms: u64) -> Instant {
        self.start + Duration::from_millis(after_ms)
    }

    pub(crate) fn connect(&self, holder: &Holder, at_ms: u64, report: KeyReport) {
        self.sessions.open(holder, 1, "", self.at(at_ms)).unwrap();
        self.sessions.heard(holder, 1, &[report], self.at(at_ms));
    }

    /// A further heartbeat of a connected process.
    pub(crate) fn hear(&self, holder: &Holder, at_ms: u64, report: KeyReport) {
        self.sessions.heard(holder, 1, &[report], self.at(at_ms));
    }

    /// The decision without the results of earlier looks.
    pub(crate) fn decide(&self, at_ms: u64, record: &KeyRecord) -> Plain {
        self.judge(at_ms, record).decision.into()
    }

    pub(crate) fn judge(&self, at_ms: u64, record: &KeyRecord) -> Plan {
        self.sessions.read(|sessions| plan(&self.view(sessions, at_ms).facts(KEY, record), &self.memory))
    }

    pub(crate) fn view<'a>(&'a self, sessions: &'a Table, at_ms: u64) -> View<'a> {
        let view = View::new(sessions, &self.settings, &State::genesis(CLUSTER), self.at(at_ms));
        View { watching_since: self.watching_since, ..view }
    }

    /// The log says that this signer lost the lease in an automatic failover.
    pub(crate) fn lost_by(&mut self, signer: &str, at_ms: u64) {
        let to = holder("other", 1);
        let grant = Grant { holder: to.clone(), epoch: Epoch(1), previous: Some(holder(signer, 1)) };
        let reason = reason("automatic: heartbeats missed");
        let action = Action::Handover { expected_epoch: Epoch(0), to, reason, grounds: None, cause: None };
        let now = self.at(at_ms);
        self.memory.apply(&self.settings, &action, &Verdict::Granted(grant), now);
    }

    /// The decision of one tick in a series. It uses the result of the last one.
    pub(crate) fn tick(&mut self, at_ms: u64, record: &KeyRecord) -> Plain {
        let mut memory = std::mem::take(&mut self.memory);
        self.sessions.read(|sessions| memory.observe(&self.view(sessions, at_ms).facts(KEY, record)));
        self.memory = memory;
        self.decide(at_ms, record)
    }
}

pub(crate) fn moves(to: Holder, cause: Cause) -> Plain {
    Plain::Move(to, cause)
}

pub(crate) const CLUSTER: ClusterId = ClusterId([1; 16]);

pub(crate) fn reason(text: &str) -> Reason {
    Reason::parse(text).unwrap()
}

/// The command that adds the key `key-NUMBER`, with the signers alpha and beta.
pub(crate) fn add_key(number: u16, policy: Policy) -> Command {
    let id = ChainId::parse("c").unwrap();
    let (chain, claim) = if policy.shared || policy.lease_ttl_ms.is_some() {
        (ChainIdentity::Generic(id), Claim::Generic(GenericClaim::default()))
    } else {
        (ChainIdentity::Cometbft(id), Claim::Cometbft(CometbftClaim::floor(0)))
    };
    let add = AddKey {
        name: KeyName::parse(&format!("key-{number}")).unwrap(),
        chain,
        public_key: PublicKey::new(&number.to_be_bytes().repeat(16)).unwrap(),
        signers: vec![holder("alpha", 1).signer, holder("beta", 1).signer],
        claim,
        policy,
        removed_version: None,
        old_cluster: None,
    };
    add.into_command(CLUSTER)
}

pub(crate) fn command(key: KeyId, action: Action) -> Command {
    Command { cluster: CLUSTER, key, action }
}

/// The commands that raise a new cluster to this rule version.
pub(crate) fn raise_rules(to: u32) -> Vec<Command> {
    let raise = |rules| Action::RaiseRules { expected_rules: rules - 1, rules };
    (2..=to).map(|rules| command(KeyId::of_cluster(CLUSTER), raise(rules))).collect()
}

/// The first lease of a key.
pub(crate) fn acquire(holder: &Holder) -> Action {
    Action::Acquire { holder: holder.clone(), expected_epoch: Epoch(0) }
}

pub(crate) fn freeze(expected_version: u64) -> Action {
    Action::Freeze { expected_version, reason: reason("works"), note: None }
}

pub(crate) fn set_paused(expected_version: u64, is_paused: bool) -> Action {
    Action::SetAutomation {
        expected_version,
        paused: is_paused.then(|| reason("works")),
        reason: reason("works"),
    }
}

impl ReadState for State {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(self)
    }
}
