//! Validators, a leader, its log and a pager, on a simulated clock. All that judges is the code of the product.

use crate::world::{KeyType, World, position};
use interlock_core::events::{AlarmRecord, Note, Stamp};
use interlock_core::witness::{Block, Outcome};
use interlock_core::{ClusterId, KeyId, KeyName, KeyRecord, KeyState, SignerId, State};
use interlock_health::incident::{Audience, Change, Incidents, Look, Notice, Notifier, Open, Style};
use interlock_health::{
    Assessment, ChainFacts, FirstSeen, KeyFacts, KeyHistory, Kind, LOOK_EVERY, Link, Problem, Severity,
    Signature, SignerFacts, Standing, Subject, Viewpoint, WatchedNode, link_causes,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Each names a validator or a signer by its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    SignerDown(usize),
    /// Only one of this many votes arrives.
    VotesLost(usize, u64),
    Outside(usize, Standing),
    Blind(usize),
    Unwatched(usize),
    Pause(usize),
    Announced(usize),
    SignerAnnounced(usize),
    PagerDown,
}

/// Its chain makes one block for each look.
pub(crate) struct Validator {
    number: usize,
    pub(crate) record: KeyRecord,
    /// The holder is first.
    signers: [usize; 2],
    blocks: Vec<Block>,
    signature: Option<Signature>,
    witnessed: ChainFacts,
    history: KeyHistory,
}

pub(crate) fn signer(number: usize) -> SignerId {
    format!("s{number}").parse().unwrap()
}

impl Validator {
    pub(crate) fn subject(&self) -> Subject {
        Subject::Key(
            self.record.name.clone(),
            KeyId(std::array::from_fn(|at| self.number.to_le_bytes()[at % 8])),
        )
    }

    pub(crate) fn has_signer(&self, faults: &[Fault]) -> bool {
        !faults.contains(&Fault::SignerDown(self.signers[0]))
    }

    pub(crate) fn has_missed_lately(&self) -> bool {
        self.blocks.iter().any(|block| block.outcome != Outcome::Signed)
    }

    fn run(&mut self, faults: &[Fault], now: Instant) {
        if !self.has_signer(faults) && !faults.contains(&Fault::SignerDown(self.signers[1])) {
            self.signers.reverse();
            self.record.epoch.0 += 1;
        }
        let height = self.blocks.last().map_or(1, |block| block.height + 1);
        let (mut standing, mut arrives) = (Standing::InSet, true);
        for fault in faults {
            match *fault {
                Fault::Outside(number, outside) if number == self.number => standing = outside,
                Fault::VotesLost(number, every) if number == self.number => {
                    arrives &= height.is_multiple_of(every)
                }
                _ => {}
            }
        }

        if !faults.contains(&Fault::Pause(self.number)) {
            let outcome = if standing != Standing::InSet {
                Outcome::NotInSet
            } else if self.has_signer(faults) && self.record.state == KeyState::Active {
                self.signature = Some(Signature { position: position(height), at: Some(now) });
                if arrives { Outcome::Signed } else { Outcome::NotIncluded }
            } else {
                Outcome::Missed
            };
            self.blocks.push(Block { height, unix_seconds: 0, outcome });
            self.blocks.drain(..self.blocks.len().saturating_sub(10));
        }
        self.witness(faults, standing);
    }

    fn witness(&mut self, faults: &[Fault], standing: Standing) {
        let mut chain = ChainFacts { blocks: self.witnessed.blocks.clone(), ..ChainFacts::default() };
        let has_witness = self.has_signer(faults) && !faults.contains(&Fault::Unwatched(self.number));
        if has_witness && faults.contains(&Fault::Blind(self.number)) {
            chain.blind = Some("it answers 503".to_owned());
        } else if has_witness {
            let height = self.blocks.last().map(|block| block.height);
            chain.nodes =
                vec![WatchedNode { height, is_far: true, is_essential: Some(false), ..Default::default() }];
            chain.blocks.clone_from(&self.blocks);
            chain.standing = Some(standing);
        }
        self.witnessed = chain;
    }

    fn assess(&mut self, faults: &[Fault], open: &Open, all: &mut Assessment, now: Instant) {
        let names = self.signers.map(signer);
        let [holder, standby] = [0, 1].map(|at| {
            let is_ready = !faults.contains(&Fault::SignerDown(self.signers[at]));
            SignerFacts {
                name: &names[at],
                link: if is_ready { crate::world::OPEN } else { Link::None },
                is_ready,
                is_in_maintenance: false,
                is_announced: faults.contains(&Fault::SignerAnnounced(self.signers[at])),
                disk_failed: false,
                client_asks: None,
                report: None,
            }
        });
        let key = self.subject().id();
        let alarm = |kind| Some(open.alarms.get(&(key, kind))?.severity);
        let facts = KeyFacts {
            key,
            record: &self.record,
            duplicate: None,
            viewpoint: Viewpoint::Leader,
            is_all_paused: false,
            holder: Some(holder),
            others: &[standby],
            reports_signatures: true,
            reported: self.signature,
            chain_height: self.witnessed.nodes.first().and_then(|node| node.height),
            chain: Some(&self.witnessed),
            denials: None,
            unapproved: None,
            has_silence_alarm: alarm(Kind::Silent).or(alarm(Kind::NotVoting)).is_some(),
            has_left_set_alarm: alarm(Kind::NotInSet) == Some(Severity::Critical),
            is_announced: faults.contains(&Fault::Announced(self.number)),
        };
        self.history.observe(&facts, now);
        let mut health = self.history.assess(&facts, now);
        if !holder.is_ready && !facts.is_announced {
            health.problems.push(Problem::of(Kind::NoCandidate, &self.subject(), "no standby is ready"));
        }
        all.add_key(&facts, health);
    }
}

/// The rules of PagerDuty: one alert for each name, and only a trigger that opens an alert pages.
#[derive(Debug, Default)]
pub(crate) struct Pager {
    pub(crate) open: BTreeMap<String, Notice>,
    pub(crate) pages: Vec<String>,
    pub(crate) messages: Vec<(Change, Notice)>,
}

pub(crate) fn name(subject: &Subject, kind: Kind) -> String {
    format!("{}/{}", subject.stable_name(), kind.label())
}

impl Pager {
    pub(crate) fn receive(&mut self, change: Change, notice: Notice) {
        let name = name(&notice.subject, notice.kind);
        if matches!(change, Change::End | Change::Replaced) {
            self.open.remove(&name);
        } else if self.open.insert(name.clone(), notice.clone()).is_none() {
            self.pages.push(name);
        }
        self.messages.push((change, notice));
    }
}

/// Follows the shipped routes: each group of critical alerts is one page.
#[derive(Default)]
pub(crate) struct Alertmanager {
    groups: BTreeSet<(Subject, u64)>,
    pub(crate) pages: usize,
}

impl Alertmanager {
    fn scrape(&mut self, open: &Open) {
        let critical = open.pages().into_iter().filter(|page| page.severity == Severity::Critical);
        let groups: BTreeSet<_> = critical.map(|page| (page.owner.clone(), page.paged_at_ms)).collect();
        self.pages += groups.difference(&self.groups).count();
        self.groups = groups;
    }
}

pub(crate) const CRITICAL: Audience<'_> = Audience {
    style: Style::Pager,
    every: Duration::from_hours(1),
    wants: &|severity, _: &[KeyName]| severity == Severity::Critical,
};
pub(crate) const ALL: Audience<'_> = Audience { wants: &|_, _: &[KeyName]| true, ..CRITICAL };

/// An election loses all of it.
pub(crate) struct Leader {
    pub(crate) incidents: Incidents,
    pub(crate) notifier: Notifier,
    first_seen: FirstSeen<(Kind, Subject)>,
    unsent: Vec<(Change, Notice)>,
}

pub(crate) struct Fleet {
    pub(crate) validators: Vec<Validator>,
    /// Each look also finds these.
    pub(crate) problems: Vec<Problem>,
    pub(crate) sites: BTreeMap<Subject, String>,
    pub(crate) leader: Option<Leader>,
    pub(crate) pager: Pager,
    pub(crate) alertmanager: Alertmanager,
    audience: Audience<'static>,
    state: State,
    began: Instant,
    now: Instant,
}

impl Fleet {
    /// The validators share this many pairs of signers. They have signed long enough to have a rhythm.
    pub(crate) fn new(validators: usize, pairs: usize, audience: Audience<'static>) -> Self {
        let World { record, now, .. } = World::new(KeyType::Cometbft);
        let validator = |number| Validator {
            number,
            record: KeyRecord { name: format!("k{number}").parse().unwrap(), ..record.clone() },
            signers: [0, 1].map(|at| number % pairs * 2 + at),
            blocks: Vec::new(),
            signature: None,
            witnessed: ChainFacts::default(),
            history: KeyHistory::default(),
        };
        let mut fleet = Self {
            validators: (0..validators).map(validator).collect(),
            problems: Vec::new(),
            sites: BTreeMap::new(),
            leader: None,
            pager: Pager::default(),
            alertmanager: Alertmanager::default(),
            audience,
            state: State::genesis(ClusterId([1; 16])),
            began: now,
            now,
        };
        fleet.run(20, &[]);
        fleet
    }

    /// Returns the new pages.
    pub(crate) fn run(&mut self, seconds: u64, faults: &[Fault]) -> Vec<String> {
        let before = self.pager.pages.len();
        (0..seconds / LOOK_EVERY.as_secs()).for_each(|_| self.step(faults));
        self.pager.pages[before..].to_vec()
    }

    pub(crate) fn logged(&self) -> Vec<AlarmRecord> {
        self.state.trail().iter().flat_map(|trail| trail.alarms.values().cloned()).collect()
    }

    pub(crate) fn log(&mut self, records: Vec<AlarmRecord>) {
        let notes = records.into_iter().map(|record| Note::Alarm(Box::new(record))).collect();
        self.state.record(1, Some(&Stamp { notes, ..Stamp::default() }), &[], &[]);
    }

    fn step(&mut self, faults: &[Fault]) {
        let mut leader = self.leader.take().unwrap_or_else(|| {
            let incidents = Incidents::take_over(self.logged(), 1, self.now);
            let notifier = incidents.notifier(&self.audience, self.now);
            Leader { incidents, notifier, first_seen: FirstSeen::default(), unsent: Vec::new() }
        });
        self.now += LOOK_EVERY;
        let now = self.now;

        let open = leader.incidents.open();
        let mut keys =
            Assessment::new(Arc::clone(open), [(Subject::Signer(signer(0)), "192.0.2.1".into())].into());
        for validator in &mut self.validators {
            validator.run(faults, now);
            validator.assess(faults, open, &mut keys, now);
        }
        let mut problems = keys.problems(self.problems.clone(), &mut leader.first_seen, now);
        link_causes(&mut problems, &self.sites);
        let unix_ms = Some((now - self.began).as_secs() * 1_000);
        leader.incidents.step(&Look {
            problems: &problems,
            keys: &keys,
            detector_wait: LOOK_EVERY,
            now,
            unix_ms,
        });

        // The recorder runs several times between two looks.
        for _ in 0..2 {
            self.log(leader.incidents.unlogged(&self.logged()));
        }
        let logged = Arc::clone(leader.incidents.logged());
        self.alertmanager.scrape(&logged);
        leader.unsent.extend(leader.notifier.tick(&logged, &self.audience, now));
        if !faults.contains(&Fault::PagerDown) {
            leader.unsent.drain(..).for_each(|(change, notice)| self.pager.receive(change, notice));
            leader.incidents.set_delivered(0, &logged);
            self.log(leader.incidents.unlogged(&self.logged()));
        }
        self.leader = Some(leader);
    }
}
