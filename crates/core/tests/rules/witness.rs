//! The judgement of witnesses, on the real rules: it never accuses a key wrongly, and it finds a copy.
//!
//! A chain node cannot make a signature. If it lies or lags, it can only hide signatures, or show old ones at any time.
//! So after each step, this test shows every signature that ever existed. `interlock-witness` tests that a signature
//! for another chain does not get this far.

use crate::build::{
    CLUSTER, COMETBFT, ETHEREUM, Machine, add_key, holder, intent, key_id, nothing_signed, reason, signer,
};
use crate::properties::seed;
use interlock_core::book::{RULES_NEWEST, Scope, Sources, Statement};
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim, Content, Position, Step, Timestamp};
use interlock_core::command::AddKey;
use interlock_core::ethereum::EthereumIntent;
use interlock_core::witness::{
    APPROVALS_KEPT, Approvals, Block, Judgement, Outcome, Run, Sighting, Witnessed, was_idle_in,
};
use interlock_core::{
    Action, Claim, ClusterId, Command, Digest, HeldShare, Holder, Intent, KeyId, KeyRecord, KeyState, Policy,
    Rule, State, Verdict, Windows,
};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Debug, Clone, Copy)]
enum Event {
    /// The chain goes on by this many votes, and the holder signs each.
    Sign(usize),
    /// A node asks for the newest position again, with a new timestamp.
    Repeat,
    NextRound,
    /// A copy signs the newest position or the next one, for this block.
    Copy {
        is_ahead: bool,
        block: u8,
    },
    Failover,
    Reserve,
    GiveBack,
    Split,
    /// The key is frozen, signs elsewhere, and comes back with its history.
    MoveAndImport,
    Freeze,
    Unfreeze,
    Backup,
    Restore,
    NewLeader,
    /// From now on, verdicts reach the judge late, or at once.
    Lag(bool),
}

fn event() -> impl Strategy<Value = Event> {
    use Event::{
        Backup, Failover, Freeze, GiveBack, MoveAndImport, NewLeader, NextRound, Repeat, Reserve, Restore,
        Split, Unfreeze,
    };
    let rare =
        vec![Split, MoveAndImport, Freeze, Backup, Restore, NewLeader, Event::Sign(APPROVALS_KEPT + 1)];
    prop_oneof![
        8 => (1..4_usize).prop_map(Event::Sign),
        5 => (any::<bool>(), 0..3_u8).prop_map(|(is_ahead, block)| Event::Copy { is_ahead, block }),
        6 => prop::sample::select(vec![Repeat, NextRound, Failover, Reserve, GiveBack, Unfreeze]),
        3 => prop::sample::select(rare),
        1 => prop::bool::weighted(0.4).prop_map(Event::Lag),
    ]
}

/// Each of these alone must do no harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mistake {
    /// The clocks of validator nodes are ahead of the leader's.
    ClockAhead,
    /// Operators state a signing history that is too low.
    HistoryTooLow,
}

struct World {
    mistake: Mistake,
    machine: Machine,
    backup: State,
    seconds: i64,
    /// The newest position of the chain.
    at: Position,
    process: Holder,
    windows: Windows,
    /// What `process` has signed.
    own: BTreeMap<Position, Content>,
    /// What any cluster allowed, or what was signed before the key came here.
    innocent: Vec<(Position, Content)>,
    judge: Option<Approvals>,
    is_lagging: bool,
    unfollowed: VecDeque<Verdict>,
    /// No copy must be found up to here: the position of the chain when the judge began, and the floor then.
    blind_until: (Position, u64),
    reserved_height: u64,
    found: BTreeSet<&'static str>,
}

impl World {
    fn new(mistake: Mistake) -> Self {
        let (machine, process) = (Machine::new(), holder(0, 0));
        let at = Position { height: 10, round: 0, step: Step::Precommit };
        let mut world = Self {
            mistake,
            backup: machine.state.clone(),
            machine,
            seconds: 0,
            at,
            windows: Windows::new(CLUSTER, key_id(COMETBFT), process.clone()),
            process,
            own: BTreeMap::new(),
            innocent: Vec::new(),
            judge: None,
            is_lagging: false,
            unfollowed: VecDeque::new(),
            blind_until: (at, 0),
            reserved_height: 0,
            found: BTreeSet::new(),
        };
        for rules in 2..=RULES_NEWEST {
            let action = Action::RaiseRules { expected_rules: rules - 1, rules };
            world.machine.apply(&Command { cluster: CLUSTER, key: KeyId::of_cluster(CLUSTER), action });
        }
        let claim = world.sign_elsewhere();
        let policy = Policy { window_heights: 2, lock_rule: false, ..Policy::default() };
        world.machine.apply(&AddKey { claim, ..add_key(COMETBFT, policy) }.into_command(CLUSTER));
        assert!(world.record().is_starting);
        world.backup = world.machine.state.clone();
        world.take(Event::Failover);
        world
    }

    fn record(&self) -> &KeyRecord {
        self.machine.state.key(key_id(COMETBFT)).unwrap()
    }

    fn act(&mut self, action: Action) -> Verdict {
        let verdict = self.machine.apply(&Command {
            cluster: self.machine.state.cluster(),
            key: key_id(COMETBFT),
            action,
        });
        self.unfollowed.push_back(verdict.clone());
        verdict
    }

    fn next(&self) -> Position {
        match self.at.step {
            Step::Precommit => Position { height: self.at.height + 1, round: 0, step: Step::Prevote },
            _ => Position { step: Step::Precommit, ..self.at },
        }
    }

    fn vote(&mut self, position: Position, block: u8) -> (Intent, Content) {
        self.seconds += 1;
        let ahead = if self.mistake == Mistake::ClockAhead { 1_000_000 } else { 0 };
        let vote = intent(position, block, self.seconds + ahead, "node");
        (Intent::Cometbft(vote.clone()), Content { payload: vote.payload, timestamp: vote.timestamp })
    }

    fn sign(&mut self) {
        let (intent, _) = self.vote(self.at, 1);
        let (holder, epoch) = (self.process.clone(), self.record().epoch);
        let approved = match self.windows.approve(&intent) {
            Some(Ok(approved)) => approved,
            Some(Err(_)) => return self.take(Event::GiveBack),
            None => match self.act(Action::Approve { holder, epoch, intent }) {
                Verdict::Approved(approved) => approved,
                _ => return,
            },
        };
        let content = Content { payload: approved.payload, timestamp: approved.timestamp.unwrap() };
        self.own.insert(self.at, content);
        self.innocent.push((self.at, content));
    }

    /// Returns what the operator then states.
    fn sign_elsewhere(&mut self) -> Claim {
        let first = self.next();
        for _ in 0..5 {
            self.at = self.next();
            let (_, content) = self.vote(self.at, 1);
            self.innocent.push((self.at, content));
        }
        let position = if self.mistake == Mistake::HistoryTooLow { first } else { self.at };
        Claim::Cometbft(CometbftClaim { floor_height: 0, signed: Some(ClaimedMessage::at(position)) })
    }

    fn new_process(&mut self) {
        let number = self.process.incarnation.0[0] + 1;
        (self.process, self.own) = (holder(number % 2, number), BTreeMap::new());
        self.windows = Windows::new(self.machine.state.cluster(), key_id(COMETBFT), self.process.clone());
    }

    fn restore(&mut self) {
        let cluster = ClusterId([self.machine.state.cluster().0[0] + 1; 16]);
        let mut sources = Sources::default();
        if self.mistake == Mistake::HistoryTooLow {
            let statement =
                Statement { claim: nothing_signed(COMETBFT), scope: Scope::Key, is_confirmed: true };
            sources.statements.push((key_id(COMETBFT), statement));
        }
        self.machine.state = self.backup.restored(cluster, &reason("lost"), sources);
        (self.judge, self.unfollowed) = (None, VecDeque::new());
        self.new_process();
        self.check();
        let mut lost_signers = vec![signer(0), signer(1)];
        if self.mistake != Mistake::HistoryTooLow {
            // A local watermark has the payload, but no timestamp.
            let (position, content) = *self.innocent.iter().max().unwrap();
            let signed =
                Some(ClaimedMessage { pending: Some(content.payload), ..ClaimedMessage::at(position) });
            let claim = Some(Claim::Cometbft(CometbftClaim { floor_height: 0, signed }));
            for signer in std::mem::take(&mut lost_signers) {
                self.act(Action::Report { signer, claim: claim.clone(), clusters: Vec::new() });
            }
        }
        let (expected_version, attestation) = (self.record().version, reason("fenced"));
        let lift = Action::LiftQuarantine {
            expected_version,
            attestation,
            never_in_old_cluster: false,
            lost_signers,
        };
        assert_eq!((self.act(lift).rule(), self.record().is_starting), (Rule::KeyChanged, true));
        self.take(Event::Failover);
        self.check();
        self.sign();
    }

    fn take(&mut self, event: Event) {
        let (expected_version, epoch, reason) = (self.record().version, self.record().epoch, reason("test"));
        let (holder, height) = (self.process.clone(), self.at.height);
        match event {
            Event::Sign(count) => (0..count).for_each(|_| {
                self.at = self.next();
                self.sign();
            }),
            Event::Repeat => self.sign(),
            Event::NextRound => {
                self.at = Position { round: self.at.round + 1, step: Step::Prevote, ..self.at };
                self.sign();
            }
            Event::Copy { is_ahead, block } => self.copy(if is_ahead { self.next() } else { self.at }, block),
            Event::Failover => {
                self.new_process();
                self.act(Action::Handover {
                    expected_epoch: epoch,
                    to: self.process.clone(),
                    reason,
                    grounds: None,
                    cause: None,
                });
            }
            Event::Reserve => {
                if let Verdict::Reserved(window) =
                    self.act(Action::Reserve { holder, epoch, height, up_to_height: height + 2 })
                {
                    assert!(!self.record().is_starting);
                    self.reserved_height = self.reserved_height.max(window.up_to_height);
                    self.windows.reserved(window).unwrap();
                }
            }
            Event::GiveBack => {
                let give_back = self.windows.close(epoch);
                self.act(Action::Release { holder, epoch, give_back });
                self.take(Event::Failover);
            }
            Event::Split => (0..2).for_each(|number| {
                let share = Some(HeldShare { threshold: 2, id: 1, public_half: Digest([number; 32]) });
                self.act(Action::SetShare { signer: signer(number), share });
            }),
            Event::MoveAndImport => {
                self.take(Event::Freeze);
                self.check();
                let (claim, expected_version) = (self.sign_elsewhere(), self.record().version);
                self.act(Action::Import { expected_version, claim, jump_confirmed: true, reason });
                self.take(Event::Unfreeze);
            }
            Event::Freeze => drop(self.act(Action::Freeze { expected_version, reason, note: None })),
            Event::Unfreeze => {
                if self.act(Action::Unfreeze { expected_version, reason }).rule() == Rule::KeyChanged
                    && self.record().version > expected_version
                {
                    assert!(self.record().is_starting);
                    self.take(Event::Failover);
                }
            }
            Event::Backup => self.backup = self.machine.state.clone(),
            Event::Restore => self.restore(),
            Event::NewLeader => self.judge = None,
            Event::Lag(is_lagging) => self.is_lagging = is_lagging,
        }
    }

    /// The judgements of the holder's witness, and of any other.
    fn judgements(&self, position: Position, content: Content) -> [Judgement; 2] {
        let judge =
            |own| self.judge.as_ref().unwrap().judge(self.record(), &Sighting { position, content, own });
        [judge(self.own.get(&position).copied()), judge(None)]
    }

    fn copy(&mut self, position: Position, block: u8) {
        let (_, content) = self.vote(position, block);
        let [of_holder, of_other] = self.judgements(position, content);
        assert!(of_holder != Judgement::Ours && of_other != Judgement::Ours);
        let (began, floor_height) = self.blind_until;
        if position <= began || position.height <= floor_height || !self.unfollowed.is_empty() {
            return;
        }
        if self.own.contains_key(&position) {
            assert_eq!(of_holder, Judgement::Foreign, "{position}");
            self.found.extend((of_other == Judgement::Unknown).then_some("in a window"));
        }
        if position.height > self.reserved_height {
            assert_eq!([of_holder, of_other], [Judgement::Foreign; 2], "{position}");
            self.found.insert(if self.own.contains_key(&position) { "beside ours" } else { "alone" });
            self.found.extend(self.record().is_split().then_some("split"));
            self.found.extend(self.machine.state.book().continues().map(|_| "restored"));
            self.found.extend((self.record().state != KeyState::Active).then_some("frozen"));
        }
    }

    fn check_innocent(&self) {
        for (position, content) in &self.innocent {
            assert!(!self.judgements(*position, *content).contains(&Judgement::Foreign), "{position}");
        }
    }

    /// Does what the leader does with a report.
    fn check(&mut self) {
        if self.judge.as_ref().is_some_and(|judge| !judge.fits(self.record())) {
            self.check_innocent();
            self.judge = None;
        }
        if self.judge.is_none() {
            self.judge = Some(Approvals::new(self.record(), Timestamp { seconds: self.seconds, nanos: 0 }));
            self.blind_until = (self.at, self.record().watermark.floor_height().unwrap());
        }
        let count = if self.is_lagging { self.unfollowed.len() / 2 } else { self.unfollowed.len() };
        for verdict in self.unfollowed.drain(..count) {
            self.judge.as_mut().unwrap().follow(&verdict);
        }
        self.check_innocent();
        let before = self.machine.state.book().clone();
        let witness = Action::Witness { signer: signer(0), seen: Witnessed::Blocks(Vec::new()) };
        let (cluster, key) = (before.cluster(), key_id(COMETBFT));
        assert_eq!(self.machine.apply(&Command { cluster, key, action: witness }).rule(), Rule::Witnessed);
        assert_eq!(*self.machine.state.book(), before);
    }
}

#[test]
fn only_the_signature_of_a_copy_is_foreign() {
    let config = Config { cases: 300, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &seed()));
    let mistake = prop::sample::select(vec![Mistake::ClockAhead, Mistake::HistoryTooLow]);
    let found = RefCell::new(BTreeSet::new());
    let run = |(mistake, events): (Mistake, Vec<Event>)| {
        let mut world = World::new(mistake);
        world.check();
        for event in events {
            world.take(event);
            world.check();
        }
        found.borrow_mut().extend(world.found);
        Ok(())
    };
    runner.run(&(mistake, prop::collection::vec(event(), 1..50)), run).unwrap();
    let cases = ["alone", "beside ours", "in a window", "split", "restored", "frozen"];
    assert_eq!(found.into_inner(), BTreeSet::from(cases), "a case in which no copy was found is not tested");
}

#[test]
fn an_ethereum_key_was_idle_only_after_its_newest_approval() {
    let mut machine =
        Machine::with(ETHEREUM, nothing_signed(ETHEREUM), Policy::of(interlock_core::Protocol::Ethereum));
    let idle = |state: &State| {
        [1, 2, 3].map(|epoch| was_idle_in(state.key(key_id(ETHEREUM)).unwrap(), epoch, epoch * 32))
    };
    assert_eq!(idle(&machine.state), [true; 3]);
    let signing_root = Digest([1; 32]);
    let attestation = EthereumIntent::Attestation { source_epoch: 0, target_epoch: 1, signing_root };
    machine.ask_key(ETHEREUM, Intent::Ethereum(attestation));
    assert_eq!(idle(&machine.state), [false, true, true]);
    machine.ask_key(ETHEREUM, Intent::Ethereum(EthereumIntent::Block { slot: 64, signing_root }));
    assert_eq!(idle(&machine.state), [false, false, true]);
    machine.restore(ClusterId([1; 16]));
    assert_eq!(idle(&machine.state), [false; 3]);
}

#[test]
fn a_run_ends_at_a_gap_and_at_another_outcome() {
    use Outcome::{Missed, Signed};
    let blocks = [(1, Signed), (2, Signed), (3, Missed), (5, Missed)];
    let blocks =
        blocks.map(|(height, outcome)| Block { height, unix_seconds: height.cast_signed() * 10, outcome });
    let short =
        |run: Run| (run.first_height, run.count, run.first_unix_seconds, run.last_unix_seconds, run.outcome);
    let runs: Vec<_> = Run::of(&blocks).into_iter().map(short).collect();
    assert_eq!(runs, [(1, 2, 10, 20, Signed), (3, 1, 30, 30, Missed), (5, 1, 50, 50, Missed)]);
}
