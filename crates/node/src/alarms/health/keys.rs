//! The facts about keys: their records, the sessions of their signers, and the answer of the failure detector.

use super::Monitor;
use super::alarms::merge;
use crate::common::wall_clock::unix_ms;
use crate::placement::{View, is_running};
use crate::sessions::witnessed::{chain_facts, validator_facts};
use crate::sessions::{Session, of_signer};
use interlock_core::announcement::Announcements;
use interlock_core::fleet::{Process, StopGrant};
use interlock_core::{Holder, KeyId, KeyRecord, Position, Protocol, SignerId};
use interlock_health::incident::Open;
use interlock_health::{
    KeyFacts, KeyHealth, KeyHistory, Kind, Link, Problem, Severity, Signature, SignerFacts, Source, Subject,
    Viewpoint,
};
use interlock_planner::lease::Facts;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The data that is common to all keys of one look.
pub(crate) struct KeyLook<'a> {
    monitor: &'a Monitor,
    viewpoint: Viewpoint,
    open: Arc<Open>,
    announcements: Announcements,
    after_first_signature: Announcements,
    /// A planned stop is announced work too.
    grants: BTreeMap<Process, StopGrant>,
    now_ms: u64,
    of_leader: BTreeMap<KeyId, Vec<Problem>>,
}

impl<'a> KeyLook<'a> {
    pub(crate) fn new(monitor: &'a Monitor, viewpoint: Viewpoint) -> Self {
        let announcements =
            monitor.cluster.state.read(|applied| applied.state.book().announcements().clone());
        let open = monitor.alarms.known();
        // Without a clock, no announcement is in force.
        let now_ms = unix_ms().unwrap_or(u64::MAX);
        let grants = monitor.cluster.state.read(|applied| applied.state.book().fleet().grants.clone());
        let after_first_signature = announcements.after_first_signature();
        let of_leader = BTreeMap::new();
        Self { monitor, viewpoint, open, announcements, after_first_signature, grants, now_ms, of_leader }
    }

    /// The problems that only the failure detector finds.
    pub(super) fn detected(&self, facts: &KeyFacts<'_>) -> Vec<Problem> {
        let key = Subject::Key(facts.record.name.clone(), facts.key);
        let mut problems = self.monitor.findings.detections.problems(&key, Instant::now());
        problems.retain(|problem| problem.kind.source() == Source::Detector);
        if facts.is_announced {
            problems.iter_mut().for_each(Problem::announce);
        }
        problems
    }

    /// The failure detector does not check a frozen key. So the alarm of an earlier leader holds until it is unfrozen.
    fn unapproved(&self, key: KeyId, record: &KeyRecord) -> Option<String> {
        let detected = self.monitor.findings.detections.text(key, Kind::SignedUnapproved);
        if detected.is_some() || is_running(record) {
            return detected;
        }
        Some(self.open.alarms.get(&(key, Kind::SignedUnapproved))?.text.clone())
    }

    /// The announcements for the key and its holder. A standby can still be starting after the first signature.
    fn announcements_of(&self, record: &KeyRecord) -> &Announcements {
        // An identity lease has no approvals.
        let has_agent = record.policy.lease_ttl_ms.is_some() && record.holder.is_some();
        if record.is_starting && !has_agent { &self.announcements } else { &self.after_first_signature }
    }

    fn with_announcement<'b>(
        &self,
        announcements: &Announcements,
        signer: SignerFacts<'b>,
    ) -> SignerFacts<'b> {
        let may_stop = self.grants.contains_key(&Process::Signer(signer.name.clone()));
        SignerFacts {
            is_announced: may_stop || announcements.covers_signer(signer.name, self.now_ms),
            ..signer
        }
    }

    /// For the status page, which shows the same on each node.
    pub(crate) async fn with_findings_of_leader(monitor: &'a Monitor) -> Self {
        let mut look = Self::new(monitor, monitor.viewpoint().await);
        for problem in monitor.problems_of_leader(look.viewpoint).into_iter().filter(|it| !it.is_advice()) {
            if let Subject::Key(_, key) = problem.subject {
                look.of_leader.entry(key).or_default().push(problem);
            }
        }
        look
    }

    /// Calls `each` for the keys that still exist. Heartbeats and `apply` wait meanwhile, so pass few keys.
    pub(crate) fn check(&self, keys: &[KeyId], each: impl FnMut(&KeyFacts<'_>, KeyHealth)) {
        self.check_at(Instant::now(), keys, each);
    }

    /// It takes the locks in the same order as the failure detector.
    pub(super) fn check_at(
        &self,
        now: Instant,
        keys: &[KeyId],
        mut each: impl FnMut(&KeyFacts<'_>, KeyHealth),
    ) {
        let Monitor { sessions, settings, cluster, findings, .. } = self.monitor;
        // A follower also gets old keys, while it catches up.
        let knew_all_keys = self
            .monitor
            .memory
            .last
            .borrow()
            .as_ref()
            .is_some_and(|(last, _)| last.viewpoint == Viewpoint::Leader);
        sessions.read(|sessions| {
            cluster.state.read(|applied| {
                let view = View::new(sessions, settings, &applied.state, now);
                let (mut histories, mut denials) = (self.monitor.memory.keys.lock(), findings.denials.lock());
                let witnesses = self.monitor.witnesses.lock();
                let mut others = Vec::new();
                for (key, record) in keys.iter().filter_map(|key| Some((*key, applied.state.key(*key)?))) {
                    let is_other =
                        |name: &&SignerId| record.holder.as_ref().is_none_or(|it| it.signer != **name);
                    let lease = view.facts(key, record);
                    others.clear();
                    for name in record.signers.iter().filter(is_other) {
                        others.push(self.with_announcement(&self.announcements, other(&view, &lease, name)));
                    }
                    let unapproved = self.unapproved(key, record);
                    let facts = KeyFacts {
                        others: &others,
                        unapproved: unapproved.as_deref(),
                        ..self.facts(&view, &lease)
                    };
                    let history = histories.entry(key).or_insert_with(|| {
                        let is_added = knew_all_keys && record.chain.protocol() == Protocol::Cometbft;
                        if is_added { KeyHistory::of_added_key(now) } else { KeyHistory::default() }
                    });
                    if history.observe(&facts, now) {
                        denials.remove(&key);
                    }
                    let witnessed = witnesses.get(&key).filter(|_| self.viewpoint == Viewpoint::Leader);
                    let logged = applied.state.trail().and_then(|trail| trail.chains.get(&key));
                    let mut chain = chain_facts(record, witnessed, logged, now);
                    if record.chain.protocol() == Protocol::Ethereum {
                        chain = validator_facts(applied.state.trail(), key, chain);
                    }
                    if let Some(chain) = &mut chain {
                        let seen_block_ms = witnessed.and_then(|witnessed| witnessed.block_ms());
                        chain.height_by_time = applied.state.height_by_time(key, self.now_ms, seen_block_ms);
                        chain.own_key_file =
                            witnessed.and_then(|_| self.monitor.sessions.key_files.finding(key, now));
                    }
                    let duplicate =
                        applied.state.book().under_other_protocol(&record.chain, &record.public_key);
                    let facts =
                        KeyFacts { duplicate, denials: denials.get(&key), chain: chain.as_ref(), ..facts };
                    let mut health = history.assess(&facts, now);
                    // In a planned failover, a returned lease is free for a moment.
                    if record.holder.is_none() && findings.drains.is_moving(key) {
                        health.problems.retain(|problem| problem.kind != Kind::NoHolder);
                    }
                    merge(&mut health.problems, self.of_leader.get(&key).into_iter().flatten());
                    each(&facts, health);
                }
            });
        });
    }

    fn facts<'b>(&'b self, view: &View<'b>, lease: &Facts<'b>) -> KeyFacts<'b> {
        let Facts { key, record, .. } = *lease;
        let holder = record.holder.as_ref();
        let alarm = |kind| Some(self.open.alarms.get(&(key, kind))?.severity);
        let mut facts = KeyFacts {
            key,
            record,
            duplicate: None,
            viewpoint: self.viewpoint,
            is_all_paused: view.all_paused.is_some(),
            holder: holder.map(|holder| SignerFacts {
                is_ready: lease.ready_process(&holder.signer).is_some(),
                ..self.with_announcement(
                    self.announcements_of(record),
                    signer(view, key, &holder.signer, view.sessions.get(holder)),
                )
            }),
            others: &[],
            reports_signatures: false,
            reported: None,
            chain_height: None,
            chain: None,
            denials: None,
            unapproved: None,
            has_silence_alarm: alarm(Kind::Silent).or(alarm(Kind::NotVoting)).is_some(),
            has_left_set_alarm: alarm(Kind::NotInSet) == Some(Severity::Critical),
            is_announced: self.announcements_of(record).covers_key(key, &record.signers, self.now_ms),
        };

        // An agent is not healthy while it stops its validator. A planned failover has asked for that, and has a time
        // limit.
        if let Some(SignerFacts { link: Link::Open { is_fit, .. }, .. }) = &mut facts.holder
            && lease.has_identity_lease()
            && self.monitor.findings.drains.is_moving(key)
        {
            *is_fit = true;
        }

        // Signers of shared keys report no positions. Processes that have ended still know what they signed.
        let signers = record.signers.iter().filter(|_| !record.policy.shared);
        for (_, session) in signers.flat_map(|name| of_signer(view.sessions, name)) {
            let Some(health) = session.keys.get(&key) else { continue };
            facts.reports_signatures |= health.asked.is_some() || health.signed.is_some();
            let signed = health.signed.map(Position::Cometbft);
            if signed > facts.reported.map(|newest| newest.position) {
                facts.reported = signed.map(|position| Signature { position, at: health.signed_at });
            }
            facts.chain_height =
                facts.chain_height.max(health.chain_height.filter(|_| view.is_live(session)));
        }
        facts
    }

    /// Time since the last message of a process. Do not call this inside [`Self::check`].
    pub(crate) fn silence_of(&self, process: &Holder) -> Option<Duration> {
        self.monitor.sessions.read(|table| Some(table.get(process)?.heard_at.elapsed()))
    }

    /// Forgets the keys that were removed, and old reports of witnesses. `count` is the number of present keys.
    pub(super) fn forget_removed(&self, count: usize) {
        let now = Instant::now();
        self.monitor.witnesses.lock().retain(|_, key| !key.is_stale(now));
        self.monitor.cluster.state.read(|applied| {
            let mut histories = self.monitor.memory.keys.lock();
            if histories.len() > count {
                histories.retain(|key, _| applied.state.key(*key).is_some());
                self.monitor.findings.denials.lock().retain(|key, _| histories.contains_key(key));
            }
        });
    }
}

/// A signer that is not the holder. Of several processes, the best one counts.
fn other<'a>(view: &View<'a>, lease: &Facts<'_>, name: &'a SignerId) -> SignerFacts<'a> {
    let key = lease.key;
    let ready = lease.ready_process(name).and_then(|process| view.sessions.get(process.id));
    let sessions = of_signer(view.sessions, name).map(|(_, session)| session);
    // A process without the key may serve other keys. It counts only if it replaced the last one with the key.
    let rank = |session: &&Session| match session.keys.contains_key(&key) {
        true => (view.is_live(session), session.heard_at),
        false => (false, session.opened_at),
    };
    let session = ready.or_else(|| sessions.max_by_key(rank));
    SignerFacts { is_ready: ready.is_some(), ..signer(view, key, name, session) }
}

fn signer<'a>(
    view: &View<'_>,
    key: KeyId,
    name: &'a SignerId,
    session: Option<&'a Session>,
) -> SignerFacts<'a> {
    let age = |since| view.now.saturating_duration_since(since);
    let link = session.map_or(Link::None, |session| match (session.closed_at, session.keys.get(&key)) {
        _ if session.is_returning(view.now, view.settings.heartbeat_timeout()) => Link::Returning,
        (Some(closed_at), _) => Link::Closed(age(closed_at)),
        _ if view.is_silent(session) => Link::Silent(age(session.heard_at)),
        (_, None) => Link::WithoutKey,
        (_, Some(health)) => Link::Open {
            is_fit: health.fit,
            node_gone: health.node_gone_since.map(age),
            catching_up: health.catching_up_since.map(age),
        },
    });
    SignerFacts {
        name,
        link,
        is_ready: false,
        is_announced: false,
        is_in_maintenance: view.in_maintenance.contains(name),
        disk_failed: session.is_some_and(|session| session.report.disk_failed),
        client_asks: session.and_then(|session| session.report.client_asks),
        report: session.and_then(|session| session.report.keys.get(&key)),
    }
}
