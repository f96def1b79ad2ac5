//! A cluster and its signer processes next to the oracle, with the checks after each step.

use crate::build::{CLUSTER, Machine, all_signers, holder, key_id, reason};
use crate::conflict::{Signed, sign};
use crate::oracle::Oracle;
use crate::steps::{GiveBack, Message, Step, Verb, Who, command};
use interlock_core::book::Sources;
use interlock_core::cometbft::{CometbftClaim, CometbftRecord, LastApproved, Position, Step as VoteStep};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim, EthereumRecord};
use interlock_core::generic::{GenericClaim, GenericMark, GenericRecord};
use interlock_core::tezos::{LevelRound, TezosClaim, TezosMark, TezosRecord};
use interlock_core::{
    Action, Claim, ClusterId, Command, Epoch, Holder, KeyId, KeyRecord, Position as SignedAt, Rule, State,
    Verdict, Watermark, Windows,
};
use std::collections::{BTreeMap, BTreeSet};

/// One process and one key.
type Desk = (Holder, KeyId);

pub(crate) struct World {
    machine: Machine,
    /// Applies the same log.
    replica: State,
    oracle: Oracle,
    /// Commands that changed something.
    done: Vec<Command>,
    /// Answers to reservations.
    reserved: Vec<(Desk, interlock_core::Reserved)>,
    windows: BTreeMap<Desk, Windows>,
    /// The watermark that each process has not given back yet.
    kept: BTreeMap<Desk, Watermark>,
    signed: BTreeMap<KeyId, Vec<Signed>>,
    backup: Option<(State, Oracle)>,
    /// Keys of earlier clusters.
    old_keys: BTreeSet<KeyId>,
    pub(crate) reached: BTreeSet<Rule>,
}

impl World {
    pub(crate) fn new() -> Self {
        Self {
            machine: Machine::at_first_version(),
            replica: State::genesis(CLUSTER),
            oracle: Oracle::new(),
            done: Vec::new(),
            reserved: Vec::new(),
            windows: BTreeMap::new(),
            kept: BTreeMap::new(),
            signed: BTreeMap::new(),
            backup: None,
            old_keys: BTreeSet::new(),
            reached: BTreeSet::new(),
        }
    }

    pub(crate) fn take(&mut self, key: u8, step: &Step) {
        let command = command(&self.machine.state, key, step).map(|command| self.honest(command));
        match (&step.verb, command) {
            (Verb::BackUp, _) => self.back_up(),
            (Verb::Restore, _) => self.restore(),
            (Verb::Inside(by, message), Some(command)) => match self.desk(key, *by, message) {
                Some((desk, up_to)) => {
                    let height = up_to.saturating_add_signed(message.height - 1);
                    self.inside(&desk, &message.intent(key, height));
                }
                None => drop(self.apply(&command)),
            },
            (Verb::Deliver(which), _) if !self.reserved.is_empty() => {
                self.deliver(which.index(self.reserved.len()));
            }
            (Verb::Again(which), _) if !self.done.is_empty() => self.again(which.index(self.done.len())),
            (Verb::Release(_, how), Some(mut command)) => {
                if let Action::Release { holder, epoch, give_back } = &mut command.action {
                    *give_back = self.give_back(key, &(holder.clone(), key_id(key)), *epoch, *how);
                }
                self.apply(&command);
            }
            (Verb::Reserve { deliver, .. }, Some(command)) => {
                let before = self.reserved.len();
                self.apply(&command);
                if *deliver && self.reserved.len() > before {
                    self.deliver(before);
                }
            }
            (_, Some(command)) => drop(self.apply(&command)),
            (_, None) => {}
        }
    }

    pub(crate) fn back_up(&mut self) {
        self.backup = Some((self.machine.state.clone(), self.oracle.clone()));
    }

    /// All nodes and processes are lost. A new cluster continues the backup, or the last state of a node. Each key gets
    /// a claim with everything that it has signed since. An old script adds the keys again that the backup lacks.
    fn restore(&mut self) {
        let lost = self.machine.state.clone();
        let known = self.backup.take().unwrap_or_else(|| (lost.clone(), self.oracle.clone()));
        let ClusterId([number, ..]) = lost.cluster();
        let (cluster, reason) = (ClusterId([number + 1; 16]), reason("lost"));
        let state = known.0.restored(cluster, &reason, Sources::default());
        for (key, record) in state.keys() {
            let newest = lost.key(key).map_or(Epoch::NONE, |record| record.epoch);
            assert!(record.epoch > newest, "S3: no lease epoch comes again");
        }
        (self.machine.state, self.replica, self.oracle) =
            (state.clone(), state, known.1.restored(cluster, &reason));
        let log_index = self.machine.at().log_index;
        self.replica.apply_batch(log_index, &self.machine.enroll_signers());
        self.old_keys.extend(lost.keys().map(|(key, _)| key));
        (self.reserved, self.windows, self.kept) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (key, signed) in self.signed.clone() {
            let Some(expected_version) = self.machine.state.key(key).map(|record| record.version) else {
                continue;
            };
            let (claim, reason) = (claim_of(&signed), reason.clone());
            let action = Action::Import { expected_version, claim, jump_confirmed: true, reason };
            self.apply(&Command { cluster, key, action });
        }
        for command in self.done.clone() {
            if matches!(command.action, Action::AddKey(_)) && self.machine.state.key(command.key).is_none() {
                self.apply(&self.honest(Command { cluster, ..command }));
            }
        }
    }

    /// Makes operators' statements about a key and the old cluster true. The `AddKey` itself may be wrong: an old
    /// script has an old claim.
    fn honest(&self, mut command: Command) -> Command {
        let was_there = self.old_keys.contains(&command.key);
        let record = self.machine.state.key(command.key);
        let is_late = record.is_some_and(|record| record.old_history.is_some());
        match &mut command.action {
            Action::AddKey(AddKey { old_cluster, claim, .. }) if was_there => match old_cluster {
                Some(OldCluster::Covered) => {
                    *claim = self.signed.get(&command.key).map_or_else(|| claim.clone(), |it| claim_of(it));
                }
                _ => *old_cluster = None,
            },
            // The oracle knows no reports, so each signer is lost.
            Action::LiftQuarantine { never_in_old_cluster, lost_signers, .. } => {
                *never_in_old_cluster &= !was_there;
                if self.machine.state.book().continues().is_some() {
                    *lost_signers = all_signers();
                }
            }
            Action::Import { claim, .. } if is_late && was_there => {
                if let Some(signed) = self.signed.get(&command.key) {
                    *claim = claim_of(signed);
                }
            }
            _ => {}
        }
        command
    }

    /// A process with an open window, and its end: the named process, or any.
    fn desk(&self, key: u8, by: Who, message: &Message) -> Option<(Desk, u64)> {
        let open = |(desk, windows): (&Desk, &Windows)| Some((desk.clone(), windows.up_to_height()?));
        let mine = |desk: &Desk| match by {
            Some((signer, process)) => desk.0 == holder(signer, process),
            None => true,
        };
        let at_key = self.windows.iter().filter(|(desk, _)| desk.1 == key_id(key) && mine(desk));
        let open: Vec<_> = at_key.filter_map(open).collect();
        open.get(usize::from(message.seconds != 0).min(open.len().saturating_sub(1))).cloned()
    }

    /// The oracle decides, two replicas apply the command, and a duplicate must change nothing.
    pub(crate) fn apply(&mut self, command: &Command) -> Verdict {
        let (at, before) = (self.machine.at(), self.machine.state.book().clone());
        let expected = self.oracle.decide(command);
        let verdict = self.machine.apply(command);
        assert_eq!(verdict.rule(), expected, "{command:?} got {verdict:?}");
        assert_ne!(verdict.rule(), Rule::InvariantKept, "{command:?}");
        self.reached.insert(verdict.rule());
        assert_eq!(self.replica.apply(at, command), verdict, "determinism");
        let after = self.machine.state.book();
        if verdict.is_denied() {
            assert_eq!(*after, before, "a denial changes nothing");
        }
        let mut twice = self.machine.state.clone();
        twice.apply(self.machine.at(), command);
        assert_eq!(twice.book(), after, "a duplicate changes nothing: {command:?}");
        if *after != before {
            self.done.push(command.clone());
        }
        for (key, record) in before.keys() {
            match after.key(key) {
                Some(after) => assert_monotone(record, after),
                None => assert!(matches!(command.action, Action::Remove { .. }), "a key never disappears"),
            }
        }
        self.check_lease(command, &verdict);
        self.check_votes(command.key);
        self.remember(command, &verdict);
        verdict
    }

    /// S3, from outside.
    fn check_lease(&self, command: &Command, verdict: &Verdict) {
        let record = self.machine.state.key(command.key);
        let lease = record.map(|record| (record.epoch, record.holder.as_ref()));
        assert_eq!(lease, self.oracle.lease(command.key), "S3");
        if let (Verdict::Approved(approved), Action::Approve { holder, epoch, intent }) =
            (verdict, &command.action)
        {
            let is_shared = record.is_some_and(|record| record.policy.shared);
            if is_shared {
                assert_eq!((*epoch, lease.unwrap().1), (Epoch::NONE, None), "a shared key has no lease");
                assert!(record.unwrap().is_registered(&holder.signer), "only for a registered signer");
            } else {
                assert_eq!(lease, Some((*epoch, Some(holder))), "S3: only the holder, only its epoch");
            }
            let echo = (approved.cluster, approved.key, approved.epoch, approved.position, approved.payload);
            let cluster = self.machine.state.cluster();
            assert_eq!(echo, (cluster, command.key, *epoch, intent.position(), intent.payload()));
        }
    }

    /// The votes in the record must match the whole history.
    fn check_votes(&self, key: KeyId) {
        let record = self.machine.state.key(key).and_then(|record| record.watermark.cometbft());
        let lock = record.and_then(|record| record.lock.as_ref()).map(|lock| (lock.height, lock.block));
        let vote = record.and_then(|record| record.vote).map(|vote| (vote.height, vote.block));
        assert_eq!([lock, vote], self.oracle.votes(key), "lock and vote");
    }

    fn remember(&mut self, command: &Command, verdict: &Verdict) {
        match (verdict, &command.action) {
            (Verdict::Approved(approved), _) => {
                let message = (approved.position, approved.payload, approved.timestamp);
                sign(self.signed.entry(command.key).or_default(), message);
            }
            (Verdict::Reserved(reserved), Action::Reserve { holder, .. }) => {
                self.reserved.push(((holder.clone(), command.key), reserved.clone()));
            }
            _ => {}
        }
    }

    /// A process approves a message inside its window, or refuses it.
    fn inside(&mut self, desk: &Desk, intent: &interlock_core::Intent) {
        let cluster = self.machine.state.cluster();
        let verdict = windows(&mut self.windows, desk, cluster).approve(intent);
        let rule = verdict.as_ref().map(|verdict| match verdict {
            Ok(approved) => Verdict::Approved(approved.clone()).rule(),
            Err(denial) => denial.rule(),
        });
        assert_eq!(rule, self.oracle.inside(desk, intent), "{intent:?} in the window of {desk:?}");
        assert_ne!(rule, Some(Rule::InvariantKept));
        self.reached.extend(rule);
        if let Some(Ok(approved)) = verdict {
            assert_eq!((approved.position, approved.payload), (intent.position(), intent.payload()));
            let message = (approved.position, approved.payload, approved.timestamp);
            sign(self.signed.entry(desk.1).or_default(), message);
        }
    }

    fn deliver(&mut self, number: usize) {
        let (desk, reserved) = self.reserved[number].clone();
        let used = windows(&mut self.windows, &desk, self.machine.state.cluster()).reserved(reserved).is_ok();
        assert_eq!(used, self.oracle.deliver(number), "answer {number}");
    }

    /// A command that took effect arrives again: it must change nothing. Exception: before rule version 5, an `AddKey`
    /// brings back a removed key with its old claim.
    fn again(&mut self, number: usize) {
        let command = self.done[number].clone();
        let state = &self.machine.state;
        let is_removed = matches!(command.action, Action::AddKey(_)) && state.key(command.key).is_none();
        if is_removed && state.rule_version() < 5 {
            return drop(self.apply(&command));
        }
        let before = self.machine.state.book().clone();
        self.apply(&command);
        assert_eq!(*self.machine.state.book(), before, "a late duplicate changes nothing: {command:?}");
    }

    /// A process closes its window permanently before it releases its lease. It reports what it signed there, or
    /// something wrong.
    fn give_back(&mut self, key: u8, desk: &Desk, epoch: Epoch, how: GiveBack) -> Option<Watermark> {
        let kept = windows(&mut self.windows, desk, self.machine.state.cluster()).close(epoch);
        self.oracle.close(desk, epoch);
        if let Some(kept) = kept {
            self.kept.insert(desk.clone(), kept);
        }
        let record = self.machine.state.key(key_id(key))?;
        let beyond = record.reach_height() + 1;
        match how {
            GiveBack::Nothing => None,
            GiveBack::Kept => self.kept.get(desk).cloned(),
            GiveBack::Empty => Some(empty(&record.watermark)),
            GiveBack::OtherProtocol => Some(Watermark::Generic(GenericRecord::default())),
            GiveBack::MovedFloor => Some(forged(&record.watermark, beyond - 1)),
            GiveBack::BeyondWindow => Some(ahead(&record.watermark, beyond)),
        }
    }

    /// Checks at the end of a sequence: replicas have equal bytes, and the bytes decode to the same state.
    pub(crate) fn finish(&self) {
        let (one, two) = (&self.machine.state, &self.replica);
        assert_eq!(one, two);
        assert_eq!(one.audit_chain(), two.audit_chain());
        let bytes = two.to_bytes();
        assert_eq!(one.to_bytes(), bytes, "equal states have equal bytes");
        assert_eq!(one.digest(), two.digest());
        assert_eq!(State::from_bytes(&bytes).as_ref(), Ok(one));
    }
}

/// What a process remembers about a key.
fn windows<'a>(all: &'a mut BTreeMap<Desk, Windows>, desk: &Desk, cluster: ClusterId) -> &'a mut Windows {
    all.entry(desk.clone()).or_insert_with(|| Windows::new(cluster, desk.1, desk.0.clone()))
}

/// A claim that covers all these messages of one key.
fn claim_of(signed: &[Signed]) -> Claim {
    let height = signed.iter().map(|(position, ..)| position.height()).max().unwrap();
    match signed[0].0 {
        SignedAt::Cometbft(_) => Claim::Cometbft(CometbftClaim::floor(height)),
        SignedAt::Tezos(_) => {
            Claim::Tezos(TezosClaim { floor_level: u32::try_from(height).ok(), ..TezosClaim::default() })
        }
        SignedAt::Generic(_) => {
            Claim::Generic(GenericClaim { floor_height: Some(height), newest: None, pending: None })
        }
        SignedAt::EthereumBlock { .. } | SignedAt::EthereumAttestation { .. } => {
            let mut claim = EthereumClaim::default();
            for (position, ..) in signed {
                match *position {
                    SignedAt::EthereumBlock { slot } => claim.slot = claim.slot.max(Some(slot)),
                    SignedAt::EthereumAttestation { source_epoch, target_epoch } => {
                        let was = claim.epochs.unwrap_or(ClaimedEpochs { source_epoch, target_epoch });
                        claim.epochs = Some(ClaimedEpochs {
                            source_epoch: was.source_epoch.max(source_epoch),
                            target_epoch: was.target_epoch.max(target_epoch),
                        });
                    }
                    _ => {}
                }
            }
            Claim::Ethereum(claim)
        }
    }
}

fn empty(watermark: &Watermark) -> Watermark {
    match watermark {
        Watermark::Cometbft(_) => Watermark::Cometbft(CometbftRecord::new(0)),
        Watermark::Ethereum(_) => Watermark::Ethereum(EthereumRecord::default()),
        Watermark::Tezos(_) => Watermark::Tezos(TezosRecord::default()),
        Watermark::Generic(_) => Watermark::Generic(GenericRecord::default()),
    }
}

/// A watermark with a message above the window.
fn ahead(watermark: &Watermark, height: u64) -> Watermark {
    match watermark {
        Watermark::Cometbft(record) => {
            let position = Position { height, round: 0, step: VoteStep::Precommit };
            let last = Some(LastApproved { position, content: None, pending: None });
            Watermark::Cometbft(CometbftRecord { last, ..record.clone() })
        }
        Watermark::Ethereum(record) => Watermark::Ethereum(*record),
        Watermark::Tezos(record) => {
            let at = LevelRound { level: u32::try_from(height).unwrap(), round: 0 };
            Watermark::Tezos(TezosRecord { block: Some(TezosMark { at, payload: None }), ..*record })
        }
        Watermark::Generic(record) => {
            let newest = Some(GenericMark { position: [height, 0, 0], payload: None });
            Watermark::Generic(GenericRecord { newest, ..*record })
        }
    }
}

/// A watermark with a different floor, which no holder may send.
fn forged(watermark: &Watermark, floor_height: u64) -> Watermark {
    match watermark {
        Watermark::Cometbft(record) => Watermark::Cometbft(CometbftRecord { floor_height, ..record.clone() }),
        Watermark::Ethereum(record) => Watermark::Ethereum(*record),
        Watermark::Tezos(record) => {
            Watermark::Tezos(TezosRecord { floor_level: u32::try_from(floor_height).ok(), ..*record })
        }
        Watermark::Generic(record) => {
            Watermark::Generic(GenericRecord { floor_height: Some(floor_height), ..*record })
        }
    }
}

/// S4, checked from outside: no part of a record decreases.
fn assert_monotone(before: &KeyRecord, after: &KeyRecord) {
    let (low, high) = (&before.watermark, &after.watermark);
    assert!(high.height() >= low.height() && high.floor_height() >= low.floor_height(), "S4: height, floor");
    assert!(low.marks().count() <= high.marks().count(), "S4: a mark is lost");
    for (position, payload) in low.marks() {
        let same_kind = high.marks().find(|(now, _)| same_kind(*now, position));
        let (now, kept) = same_kind.expect("S4: a mark stays");
        assert!(
            now > position || (now == position && (kept.is_none() || kept == payload)),
            "S4: {position} became {now}"
        );
    }
    if let (Some(low), Some(high)) = (low.cometbft(), high.cometbft()) {
        let lock = |record: &CometbftRecord| record.lock.as_ref().map(|lock| lock.height);
        let vote = |record: &CometbftRecord| record.vote.map(|vote| vote.height);
        assert!(lock(high) >= lock(low) && vote(high) >= vote(low), "S4: lock, vote");
    }
    assert!(after.epoch >= before.epoch && after.version >= before.version, "S3: epoch, version");
    let new_holder = after.holder.is_some() && after.holder != before.holder;
    assert!(after.epoch > before.epoch || !new_holder, "S3: a new holder has a new epoch");
    assert!(after.window_height.is_none() || after.holder.is_some(), "a window has a holder");
    assert!(after.reach_height() >= before.watermark.height());
}

fn same_kind(one: interlock_core::Position, two: interlock_core::Position) -> bool {
    use interlock_core::Position::Tezos;
    let kinds = |position| if let Tezos(at) = position { Some(at.kind) } else { None };
    std::mem::discriminant(&one) == std::mem::discriminant(&two) && kinds(one) == kinds(two)
}
