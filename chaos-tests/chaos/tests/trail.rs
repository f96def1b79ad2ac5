//! The checker's model agrees with the approval rules. A key gets random commands. The checker must find no error in
//! the results of the rules, or in signatures that follow their approvals. But it must find every verdict that the test
//! inverted.

#![allow(clippy::unwrap_used, reason = "a test ends where its set-up fails")]

use interlock_checker::signbytes::{Message, message, write};
use interlock_checker::{
    Answer, Answered, Ask, Asked, Begin, Bytes, Clock, Event, FORMAT, Floors, History, Item, Key, Position,
    Scheme, Signed, Trail, stamp,
};
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, CometbftIntent, Step, Timestamp};
use interlock_core::command::AddKey;
use interlock_core::{
    Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Epoch, Holder, Incarnation, Intent, KeyId,
    KeyName, LogPosition, NodeName, Policy, PublicKey, Reason, SignerId, State, Verdict, Watermark,
};
use interlock_node::{AuditRecord, ChainCheck, StoredRecord};

const CLUSTER: ClusterId = ClusterId([1; 16]);
const CHAIN: &str = "chain-1";

/// Pseudo-random numbers. The same seed gives the same numbers.
struct Chance(u64);

impl Chance {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

struct World {
    state: State,
    history: History,
    key: Key,
    id: KeyId,
    log_index: u64,
    calls: u64,
    now_ns: u64,
}

fn holder(number: u64) -> Holder {
    let signer = SignerId::parse(["alpha", "beta"][number as usize % 2]).unwrap();
    Holder { signer, incarnation: Incarnation([number as u8 / 2; 16]) }
}

fn reason() -> Reason {
    Reason::parse("a test").unwrap()
}

impl World {
    fn new(windows: bool) -> Self {
        let public_key = [7; 32];
        let policy =
            Policy { window_heights: if windows { 4 } else { 0 }, lock_rule: false, ..Policy::default() };
        let add = AddKey {
            name: KeyName::parse("one").unwrap(),
            chain: ChainIdentity::Cometbft(ChainId::parse(CHAIN).unwrap()),
            public_key: PublicKey::new(&public_key).unwrap(),
            signers: vec![holder(0).signer, holder(1).signer],
            claim: Claim::Cometbft(CometbftClaim::floor(10)),
            policy,
            removed_version: None,
            old_cluster: None,
        };
        let command = add.into_command(CLUSTER);
        let key = Key {
            key: interlock_chaos::trail::key(command.key),
            public_key: Bytes(public_key.to_vec()),
            scheme: Scheme::CometbftStamp,
            chain: CHAIN.to_owned(),
            windows,
            within_ns: None,
        };
        let mut history = History::default();
        let begin = Begin {
            format: FORMAT,
            what: "the rule book".to_owned(),
            clock: Clock::Shared,
            floors: Floors::default(),
        };
        history.push(0, "test", Event::Begin(begin));
        history.push(0, "test", Event::Key(key.clone()));
        let state = State::genesis(CLUSTER);
        let mut world = Self { state, history, key, id: command.key, log_index: 0, calls: 0, now_ns: 1 };
        for rules in 1..2 {
            let raise = Action::RaiseRules { expected_rules: rules, rules: rules + 1 };
            world.apply(&Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action: raise });
        }
        world.apply(&command);
        world
    }

    fn push(&mut self, source: &str, event: Event) {
        self.now_ns += 1;
        self.history.push(self.now_ns, source, event);
    }

    fn apply(&mut self, command: &Command) -> Verdict {
        self.log_index += 1;
        let at = LogPosition { log_index: self.log_index, item: 0 };
        let verdict = self.state.apply(at, command);
        let applied =
            interlock_chaos::trail::applied(1, at, &self.state.audit_chain(), command, &verdict).unwrap();
        self.push("node 1", Event::Applied(applied));
        verdict
    }

    fn act(&mut self, action: Action) -> Verdict {
        self.apply(&Command { cluster: CLUSTER, key: self.id, action })
    }

    fn ask(&mut self, ask: Ask, action: Action) {
        self.calls += 1;
        let call = self.calls;
        self.push(
            "caller",
            Event::Asked(Asked { call, key: self.key.key.clone(), by: "caller".to_owned(), ask }),
        );
        let answer = match self.act(action) {
            Verdict::Approved(approved) => {
                Answer::Approved { repeat: approved.approval == interlock_core::Approval::Repeat }
            }
            Verdict::Granted(grant) => Answer::Granted { epoch: grant.epoch.0 },
            Verdict::Released { .. } => Answer::Released {},
            Verdict::Reserved(reserved) => Answer::Reserved { up_to_height: reserved.up_to_height },
            Verdict::AlreadyDone { .. } => Answer::AlreadyDone {},
            Verdict::Denied(denial) => {
                Answer::Denied { rule: denial.rule().number(), message: denial.to_string() }
            }
            other => panic!("no answer to a call: {other:?}"),
        };
        self.push("caller", Event::Answered(Answered { call, answer }));
    }

    /// A vote at one of a few heights around the record, for one of two blocks.
    fn vote(&self, chance: &mut Chance) -> (Vec<u8>, CometbftIntent) {
        let record = self.state.key(self.id).unwrap();
        let height = (record.reach_height() + chance.below(5)).saturating_sub(2).max(1);
        let (kind, step) = if chance.below(2) == 0 { (1, Step::Prevote) } else { (2, Step::Precommit) };
        let block = chance.below(2) as u8;
        let bytes = write::vote(CHAIN, kind, height as i64, 0, Some(&[block]), 3);
        let Message::Guarded { payload, .. } = message(&self.key, &bytes).unwrap() else { panic!("a vote") };
        let intent = CometbftIntent {
            position: interlock_core::cometbft::Position { height, round: 0, step },
            block: Some(interlock_core::Digest([block; 32])),
            payload: interlock_core::Digest(payload.0),
            timestamp: Timestamp { seconds: 3, nanos: 0 },
            node: NodeName::parse("node").unwrap(),
        };
        (bytes, intent)
    }

    fn approve(&mut self, by: &Holder, epoch: Epoch, chance: &mut Chance) {
        let (bytes, intent) = self.vote(chance);
        let Ok(Message::Guarded { position, payload }) = message(&self.key, &bytes) else { panic!("a vote") };
        let name = interlock_chaos::trail::holder(by);
        let ask = Ask::Approve { holder: name.clone(), epoch: epoch.0, position, payload };
        let action = Action::Approve { holder: by.clone(), epoch, intent: Intent::Cometbft(intent) };
        self.ask(ask, action);
        let Some(Event::Answered(Answered { answer: Answer::Approved { .. }, .. })) =
            self.history.lines.last().map(|line| &line.event)
        else {
            return;
        };
        let signature = Bytes(stamp(&self.key.public_key.0, &bytes).to_vec());
        let key = self.key.key.clone();
        self.push("tap", Event::Signed(Signed { key, holder: name, sign_bytes: Bytes(bytes), signature }));
    }

    /// What the holder of an open window may have approved in it.
    fn give_back(&self, chance: &mut Chance) -> Option<Watermark> {
        let record = self.state.key(self.id)?;
        let up_to = record.window_height?;
        let Watermark::Cometbft(mut watermark) = record.watermark.clone() else { return None };
        let (_, intent) = self.vote(chance);
        let newer = watermark.last.is_none_or(|last| last.position < intent.position);
        if newer && intent.position.height <= up_to && intent.position.height > watermark.floor_height {
            watermark.last = Some(interlock_core::cometbft::LastApproved {
                position: intent.position,
                content: Some(interlock_core::cometbft::Content {
                    payload: intent.payload,
                    timestamp: intent.timestamp,
                }),
                pending: None,
            });
        }
        Some(Watermark::Cometbft(watermark))
    }

    fn step(&mut self, chance: &mut Chance) {
        let record = self.state.key(self.id).unwrap();
        let (epoch, version) = (record.epoch, record.version);
        let current = record.holder.clone();
        let other = holder(chance.below(4));
        let by = current.filter(|_| chance.below(8) > 0).unwrap_or_else(|| other.clone());
        let seen = if chance.below(8) == 0 { Epoch(epoch.0.saturating_sub(1)) } else { epoch };
        let name = interlock_chaos::trail::holder;
        match chance.below(20) {
            0..8 => self.approve(&by, seen, chance),
            8..10 => {
                let ask = Ask::Grant { holder: name(&other), expected_epoch: seen.0, handover: false };
                self.ask(ask, Action::Acquire { holder: other, expected_epoch: seen });
            }
            10 | 11 => drop(self.act(Action::Handover {
                expected_epoch: seen,
                to: other,
                reason: reason(),
                grounds: None,
                cause: None,
            })),
            12 | 13 => {
                let give_back = self.give_back(chance).filter(|_| chance.below(3) > 0);
                let given_back = give_back.as_ref().map(|watermark| {
                    let released = Verdict::Released { epoch: seen };
                    let action = Action::Release {
                        holder: by.clone(),
                        epoch: seen,
                        give_back: Some(watermark.clone()),
                    };
                    let command = Command { cluster: CLUSTER, key: self.id, action };
                    match interlock_chaos::trail::item(&command, &released).unwrap() {
                        Item::Released { given_back, .. } => given_back.unwrap(),
                        other => panic!("no release: {other:?}"),
                    }
                });
                let ask = Ask::Release { holder: name(&by), epoch: seen.0, given_back };
                self.ask(ask, Action::Release { holder: by, epoch: seen, give_back });
            }
            14 | 15 => {
                let height = self.state.key(self.id).unwrap().reach_height() + 1;
                let up_to_height = height + chance.below(4);
                let ask = Ask::Reserve { holder: name(&by), epoch: seen.0, height, up_to_height };
                self.ask(ask, Action::Reserve { holder: by, epoch: seen, height, up_to_height });
            }
            _ => self.operate(version, chance),
        }
    }

    fn operate(&mut self, expected_version: u64, chance: &mut Chance) {
        let reason = reason();
        let action = match chance.below(5) {
            0 => {
                let (_, intent) = self.vote(chance);
                let floor_height = intent.position.height.saturating_sub(2);
                let signed = (chance.below(2) == 0).then_some(ClaimedMessage {
                    position: intent.position,
                    content: None,
                    block: None,
                    pending: None,
                });
                let claim = Claim::Cometbft(CometbftClaim { floor_height, signed });
                Action::Import { expected_version, claim, jump_confirmed: false, reason }
            }
            1 => Action::Freeze { expected_version, reason, note: None },
            2 => Action::Unfreeze { expected_version, reason },
            3 => {
                let all = [holder(0).signer, holder(1).signer];
                let signers = all[..1 + chance.below(2) as usize].to_vec();
                Action::SetSigners { expected_version, signers, reason }
            }
            _ => {
                let policy = self.state.key(self.id).unwrap().policy;
                let policy = Policy { max_jump_heights: 100 + chance.below(3), ..policy };
                Action::SetPolicy { expected_version, policy, reason }
            }
        };
        self.act(action);
        self.act(Action::Unfreeze { expected_version: expected_version + 1, reason: self::reason() });
    }

    fn finish(mut self) -> History {
        let trail = Trail { node: 1, first_log_index: 1, last_log_index: self.log_index, gaps: Vec::new() };
        self.push("node 1", Event::Trail(trail));
        self.push("test", Event::End {});
        self.history
    }
}

fn random(seed: u64, windows: bool) -> History {
    let (mut world, mut chance) = (World::new(windows), Chance(seed));
    for _ in 0..80 {
        world.step(&mut chance);
    }
    world.finish()
}

#[test]
fn whatever_the_rule_book_decides_the_checker_finds_it_right() {
    let (mut signatures, mut refusals, mut failovers) = (0, 0, 0);
    for seed in 0..300 {
        for windows in [false, true] {
            let report = random(seed, windows).check();
            assert!(report.is_good(), "seed {seed}, windows {windows}:\n{report}");
            signatures += report.counts.signatures;
            refusals += report.counts.refusals;
            failovers += report.counts.failovers;
        }
    }
    assert!(
        signatures > 3_000 && refusals > 3_000 && failovers > 1_000,
        "{signatures} {refusals} {failovers}"
    );
}

#[test]
fn a_verdict_that_is_turned_round_is_found() {
    let mut turned = 0;
    for seed in 0..60 {
        let history = random(seed, true);
        for at in 0..history.lines.len() {
            let mut wrong = history.clone();
            let Event::Applied(applied) = &mut wrong.lines[at].event else { continue };
            let Item::Approved { position, payload, repeat, .. } = &mut applied.what else { continue };
            match (turned % 3, *position) {
                (0, _) => payload.0[0] ^= 1,
                (1, Position::Cometbft { height, round, step }) => {
                    *position = Position::Cometbft { height: height - 1, round, step };
                }
                _ => *repeat = !*repeat,
            }
            turned += 1;
            assert!(!wrong.check().is_good(), "seed {seed}, line {}", at + 1);
        }
    }
    assert!(turned > 200, "{turned}");
}

#[test]
fn a_gap_may_begin_at_any_item_and_excuses_no_earlier_entry() {
    let mut world = World::new(false);
    let mut records = Vec::new();
    for log_index in 3..8 {
        for item in 0..3 {
            let action = Action::RaiseRules { expected_rules: 1, rules: 2 };
            let command = Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action };
            let (at, before) = (LogPosition { log_index, item }, Some(world.state.audit_chain()));
            let verdict = world.state.apply(at, &command);
            let chain = world.state.audit_chain();
            let record = AuditRecord { at, command, verdict, chain, applied_at_ms: None };
            world.push("node 1", applied_by(1, &record));
            records.push(StoredRecord { record, before });
        }
        world.log_index = log_index;
    }
    let of_first_node = world.finish();

    // The second node has `kept` items, and then the last entry.
    for kept in 4..12 {
        let mut history = of_first_node.clone();
        let end = history.lines.pop().unwrap();
        let second_item = history.lines.len() + 1;
        let mut check = ChainCheck::default();
        for stored in records[..kept].iter().chain(&records[12..]) {
            check.add(stored);
            history.push(end.at_ns, "node 2", applied_by(2, &stored.record));
        }
        let trail = interlock_chaos::trail::extent(2, &check.finish()).unwrap();
        history.push(end.at_ns, "node 2", Event::Trail(trail));
        history.lines.push(end);
        assert!(history.check().is_good(), "{kept} items:\n{}", history.check());

        history.lines.remove(second_item);
        assert!(history.check().to_string().contains("node 2 lacks 3.1"), "{kept} items");
    }
}

fn applied_by(node: u64, record: &AuditRecord) -> Event {
    let AuditRecord { at, chain, command, verdict, .. } = record;
    Event::Applied(interlock_chaos::trail::applied(node, *at, chain, command, verdict).unwrap())
}
