//! Knows which signers are connected to this node, and their health. This data is only in memory, not in the log.
//!
//! Every signer has a session with every node. So the failure detector of a new leader knows all signers immediately.
//!
//! After a network failure, streams that a process opened in the meantime can arrive in any order. Therefore a process
//! counts as connected while any of its streams is in use. If two streams of one process both stay in use, the process
//! has been copied, and one stream is closed. If both were closed, a copy could stop the original.

mod cadence;
pub(crate) mod check_ins;
pub(crate) mod copies;
pub(crate) mod inbox;
pub(crate) mod key_files;
#[cfg(test)]
mod reports_tests;
#[cfg(test)]
mod tests;
pub(crate) mod trials;
pub(crate) mod witnessed;

pub(crate) use cadence::Cadence;
pub(crate) use interlock_planner::lease::{KeyHealth, KeyReport};

use interlock_core::cometbft::Position;
use interlock_core::{Epoch, Holder, Incarnation, KeyId, Region, SignerId};
use interlock_health::{SignerReport, one_line};
use interlock_host::Mutex;
use interlock_proto::{HolderSignatures, SESSION_KEYS_MAX, v1};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// Number of keys that are read under one lock of the sessions or the state. `apply` and heartbeats wait for that lock.
pub(crate) const KEYS_AT_ONCE: usize = 1_024;
/// How long a closed session is kept.
const REMEMBER_CLOSED: Duration = Duration::from_secs(60);
/// Sessions of one signer name, including closed ones. If there are too many, the one that is gone for longest is
/// removed.
const SESSIONS_PER_SIGNER_MAX: usize = 16;
/// Total keys in all streams of one signer. This node keeps data for each key of each stream. A process that reconnects
/// may have a few streams for a moment, until the old ones have ended.
const KEYS_PER_SIGNER_MAX: usize = 4 * SESSION_KEYS_MAX;
/// After a process gave up a stream, messages on it can still arrive for this long, because they were already sent.
pub(crate) const LATE_MAX: Duration = Duration::from_secs(1);
/// If no message arrives for this long, the process does not use the stream. It sends a heartbeat at least every
/// second.
const IN_USE: Duration = Duration::from_secs(2);
/// Stream number of processes that have no stream and call from time to time instead.
const NO_STREAM: u64 = 0;

/// If two processes of one signer are connected for this long, it is not a restart. The old process would have ended or
/// become unreachable.
const SIDE_BY_SIDE: Duration = Duration::from_secs(5);

/// One signer process.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    pub(crate) opened_at: Instant,
    /// When its last message arrived.
    pub(crate) heard_at: Instant,
    /// The end of the pause that this node has allowed it.
    excused_until: Instant,
    /// When its stream ended; `None` while it is open.
    pub(crate) closed_at: Option<Instant>,
    /// Region of the signer. Empty: not configured.
    pub(crate) region: String,
    /// When its certificate expires, in seconds since 1970. `None`: it does not report that.
    pub(crate) certificate_expires_at: Option<i64>,
    /// The earliest expiry of its key store tokens, in seconds since 1970. `None`: no token needs replacing by an
    /// operator.
    pub(crate) token_expires_at: Option<i64>,
    /// By how much the last renewal has moved that time. The token lasts at least this long.
    pub(crate) token_lifetime_seconds: Option<i64>,
    pub(crate) report: Arc<SignerReport>,
    /// It has answered no trial in time since one of a late key. So its reports may be stuck on their way too.
    pub(crate) is_congested: bool,
    /// It is an agent that stops its validator if the answer to a renewal says so.
    pub(crate) takes_stop_orders: bool,
    /// The lease epoch under which the validator of such an agent is active.
    pub(crate) active_epoch: Option<Epoch>,
    pub(crate) keys: HashMap<KeyId, KeyHealth>,
    /// No other node sends it the approvals and signatures of its keys.
    needs_progress: bool,
    /// Whether it was unreachable at the last look.
    silent: bool,
    /// Its open streams, each with the time of its last message. Empty if the process has no stream and calls from time
    /// to time instead.
    streams: Vec<(u64, Instant)>,
}

impl Session {
    /// From this time on, its silence counts toward the heartbeat timeout. It may be in the future.
    pub(crate) fn quiet_since(&self) -> Instant {
        self.heard_at.max(self.excused_until)
    }

    /// Since when the process may be gone. `None`: a stream shows that it is connected.
    fn gone_since(&self) -> Option<Instant> {
        self.closed_at.or(self.streams.is_empty().then_some(self.heard_at))
    }

    /// Whether the process only calls from time to time, so that it gets no request for a drain.
    pub(crate) fn only_renews(&self) -> bool {
        self.closed_at.is_none() && self.streams.is_empty()
    }

    pub(crate) fn late_keys(&self) -> impl Iterator<Item = KeyId> {
        let late = self.report.keys.iter().filter(|(_, report)| report.is_late);
        late.map(|(key, _)| *key).filter(|key| self.keys.contains_key(key))
    }

    fn has(&self, stream: u64) -> bool {
        match stream {
            NO_STREAM => self.streams.is_empty(),
            _ => self.streams.iter().any(|(open, _)| *open == stream),
        }
    }

    /// Whether this is an agent that has returned its lease, and whose next renewal is not late yet. It gets no lease,
    /// but operators must not be told that it is gone.
    pub(crate) fn is_returning(&self, now: Instant, timeout: Duration) -> bool {
        let is_late = now.saturating_duration_since(self.quiet_since()) >= timeout;
        self.takes_stop_orders && self.closed_at.is_some() && !is_late
    }

    /// Whether the process is connected, or has no stream but called recently enough.
    pub(crate) fn is_there(&self, now: Instant) -> bool {
        self.closed_at.is_none() && !is_forgotten(self, now)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("signer {signer} already has {SESSIONS_PER_SIGNER_MAX} sessions: stop its surplus processes")]
pub(crate) struct TooManySessions {
    signer: SignerId,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the sessions of signer {signer} have more than {KEYS_PER_SIGNER_MAX} keys together: close some of them"
)]
pub(crate) struct TooManyKeys {
    signer: SignerId,
}

/// Sessions by process. Those of one signer are next to each other.
pub(crate) type Table = BTreeMap<Holder, Session>;

pub(crate) fn of_signer<'a>(
    table: &'a Table,
    signer: &SignerId,
) -> impl Iterator<Item = (&'a Holder, &'a Session)> + use<'a> {
    let process = |incarnation| Holder { signer: signer.clone(), incarnation: Incarnation(incarnation) };
    table.range(process([0; 16])..=process([0xff; 16]))
}

/// Returns two processes of one signer that serve the same key at the same time, if they exist. Both must have sent a
/// message within `silence`.
pub(crate) fn side_by_side<'a>(
    table: &'a Table,
    (signer, key): (&SignerId, KeyId),
    silence: Duration,
    now: Instant,
) -> Option<[&'a Holder; 2]> {
    let mut serving = of_signer(table, signer).filter(|(_, session)| {
        session.closed_at.is_none()
            && now.saturating_duration_since(session.quiet_since()) < silence
            && now.saturating_duration_since(session.opened_at) >= SIDE_BY_SIDE
            && session.keys.contains_key(&key)
    });
    Some([serving.next()?.0, serving.next()?.0])
}

#[derive(Debug, Default)]
pub(crate) struct Sessions {
    pub(crate) inboxes: inbox::Inboxes,
    pub(crate) trials: trials::Trials,
    pub(crate) key_files: Arc<key_files::KeyFiles>,
    pub(crate) check_ins: check_ins::CheckIns,
    inner: Mutex<Inner>,
    changed: Notify,
    /// Newest signatures of each key since this node started. Sessions send them to standbys.
    signatures: Mutex<HashMap<KeyId, HolderSignatures>>,
    /// For each signer, how many more keys its streams may have.
    keys_left: Mutex<BTreeMap<SignerId, Arc<Semaphore>>>,
}

#[derive(Debug, Default)]
struct Inner {
    table: Table,
    /// Keys with a new report, or with a session that was opened or closed, since the last call of `take_news`.
    news: HashSet<KeyId>,
}

impl Sessions {
    /// Lock the sessions before the state, never while reading it: the failure detector reads the state under this
    /// lock.
    fn inner(&self) -> MutexGuard<'_, Inner> {
        interlock_store::assert_no_state_is_read();
        // The table is consistent after each statement, so a panic elsewhere cannot leave an incomplete change.
        self.inner.lock()
    }

    /// Tells the failure detector that the session of a process was opened or closed.
    fn announce(&self, inner: &mut Inner, holder: &Holder) {
        inner.news.extend(inner.table[holder].keys.keys());
        self.changed.notify_one();
    }

    /// Reserves room for the keys of a new stream, until the stream ends.
    pub(crate) fn name_keys(
        &self,
        signer: &SignerId,
        count: usize,
    ) -> Result<OwnedSemaphorePermit, TooManyKeys> {
        let mut keys_left = self.keys_left.lock();
        keys_left.retain(|_, left| left.available_permits() < KEYS_PER_SIGNER_MAX);
        let all = || Arc::new(Semaphore::new(KEYS_PER_SIGNER_MAX));
        let left = Arc::clone(keys_left.entry(signer.clone()).or_insert_with(all));
        let count = u32::try_from(count).unwrap_or(u32::MAX);
        left.try_acquire_many_owned(count).map_err(|_| TooManyKeys { signer: signer.clone() })
    }

    /// A process opened stream number `stream`, or uses it again. Its other streams stay open.
    pub(crate) fn open(
        &self,
        holder: &Holder,
        stream: u64,
        region: &str,
        now: Instant,
    ) -> Result<(), TooManySessions> {
        let mut inner = self.inner();
        inner.table.retain(|_, session| !is_forgotten(session, now));
        make_room(&mut inner.table, holder)?;
        let session = inner.table.entry(holder.clone()).or_insert_with(|| Session {
            opened_at: now,
            heard_at: now,
            excused_until: now,
            closed_at: None,
            region: String::new(),
            certificate_expires_at: None,
            token_expires_at: None,
            token_lifetime_seconds: None,
            report: Arc::default(),
            is_congested: false,
            takes_stop_orders: false,
            active_epoch: None,
            keys: HashMap::new(),
            needs_progress: true,
            silent: false,
            streams: Vec::new(),
        });
        if session.closed_at.take().is_some() {
            session.opened_at = now;
        }
        (session.heard_at, session.region, session.silent) = (now, region.to_owned(), false);
        session.streams.extend((stream != NO_STREAM).then_some((stream, now)));
        if session.keys.len() > SESSION_KEYS_MAX {
            // The process has other keys each time it reconnects, so forget the old ones.
            session.keys.clear();
        }
        self.announce(&mut inner, holder);
        Ok(())
    }

    /// A heartbeat arrived. Values that it does not contain stay as they were.
    pub(crate) fn heard(&self, holder: &Holder, stream: u64, reports: &[KeyReport], now: Instant) {
        let mut inner = self.inner();
        let Inner { table, news } = &mut *inner;
        let Some(session) = table.get_mut(holder).filter(|session| session.has(stream)) else { return };
        // A late renewal can arrive after a newer heartbeat. It must not set the time back.
        session.heard_at = session.heard_at.max(now);
        let mut signed = BTreeSet::new();
        for report in reports {
            let known = session.keys.get(&report.key);
            if report.signed > known.and_then(|health| health.signed) {
                signed.insert(report.key);
            }
            let health = report.after(known, now);
            if known != Some(&health) {
                session.keys.insert(report.key, health);
                news.insert(report.key);
                self.changed.notify_one();
            }
        }
        self.inboxes.post(&signed, inbox::Change::Signature);
    }

    /// A process no longer has these keys.
    pub(crate) fn remove_keys(&self, holder: &Holder, keys: &[KeyId]) {
        let Inner { table, news } = &mut *self.inner();
        let Some(session) = table.get_mut(holder) else { return };
        news.extend(keys.iter().filter(|key| session.keys.remove(key).is_some()));
        self.changed.notify_one();
    }

    /// Call this after each heartbeat, and when the cadence changes. The past part of an allowed pause stays excused.
    pub(crate) fn set_cadence(&self, holder: &Holder, cadence: Cadence, now: Instant) {
        if let Some(session) = self.inner().table.get_mut(holder) {
            session.excused_until = session.excused_until.min(now).max(session.heard_at + cadence.excused());
        }
    }

    /// A process reports when its certificate expires. `None` changes nothing.
    pub(crate) fn certificate(&self, holder: &Holder, expires_at: Option<i64>) {
        if let (Some(_), Some(session)) = (expires_at, self.inner().table.get_mut(holder)) {
            session.certificate_expires_at = expires_at;
        }
    }

    /// A process reports the earliest expiry of its key store tokens. `None` removes the stored time.
    pub(crate) fn token(&self, holder: &Holder, expires_at: Option<i64>) {
        if let Some(session) = self.inner().table.get_mut(holder) {
            let moved = expires_at.zip(session.token_expires_at).map(|(new, old)| new.saturating_sub(old));
            // The same end varies a little, because the signer calculates it.
            session.token_lifetime_seconds =
                moved.filter(|seconds| *seconds > 60).or(session.token_lifetime_seconds);
            session.token_expires_at = expires_at;
        }
    }

    /// A process reports why it does not sign.
    pub(crate) fn report(&self, holder: &Holder, report: SignerReport) {
        if let Some(session) = self.inner().table.get_mut(holder) {
            let before = std::mem::replace(&mut session.report, Arc::new(report));
            let is_news = |key: &KeyId| !before.keys.get(key).is_some_and(|it| it.is_late);
            session.late_keys().filter(is_news).for_each(|key| self.trials.suspect(key));
        }
    }

    /// An agent that takes orders to stop has renewed.
    pub(crate) fn agent_reported(&self, holder: &Holder, active_epoch: Option<Epoch>) {
        if let Some(session) = self.inner().table.get_mut(holder) {
            session.takes_stop_orders = true;
            session.active_epoch = active_epoch;
        }
    }

    /// Stores what a process without a stream says about itself.
    pub(crate) fn describe(&self, holder: &Holder, region: Option<&Region>, version: Option<&str>) {
        let mut inner = self.inner();
        let Some(session) = inner.table.get_mut(holder) else { return };
        if let Some(region) = region {
            region.as_str().clone_into(&mut session.region);
        }
        if let Some(version) = version {
            Arc::make_mut(&mut session.report).version = Some(one_line(version));
        }
    }

    pub(crate) fn set_needs_progress(&self, holder: &Holder, needs_progress: bool) {
        if let Some(session) = self.inner().table.get_mut(holder) {
            session.needs_progress = needs_progress;
        }
    }

    pub(crate) fn any_needs_progress(&self) -> bool {
        self.read(|table| table.values().any(|session| session.needs_progress && !session.streams.is_empty()))
    }

    /// Returns whether this is a change.
    pub(crate) fn set_congested(&self, holder: &Holder, is_congested: bool) -> bool {
        let mut inner = self.inner();
        let Some(session) = inner.table.get_mut(holder) else { return false };
        std::mem::replace(&mut session.is_congested, is_congested) != is_congested
    }

    /// Returns the signers whose certificates expire first, with the earliest time of all their connected processes.
    pub(crate) fn certificates(&self, count_max: usize, now: Instant) -> Vec<(SignerId, i64)> {
        self.earliest_expiries(count_max, now, |session| session.certificate_expires_at)
    }

    /// Returns the same for tokens of key stores.
    pub(crate) fn tokens(&self, count_max: usize, now: Instant) -> Vec<(SignerId, i64)> {
        self.earliest_expiries(count_max, now, |session| session.token_expires_at)
    }

    fn earliest_expiries(
        &self,
        count_max: usize,
        now: Instant,
        of: impl Fn(&Session) -> Option<i64>,
    ) -> Vec<(SignerId, i64)> {
        let mut ends = BTreeMap::new();
        self.read(|table| {
            for (holder, session) in table.iter().filter(|(_, session)| session.is_there(now)) {
                let Some(at) = of(session) else { continue };
                let end = ends.entry(holder.signer.clone()).or_insert(at);
                *end = at.min(*end);
            }
        });
        let mut ends: Vec<(SignerId, i64)> = ends.into_iter().collect();
        ends.sort_by_key(|(_, at)| *at);
        ends.truncate(count_max);
        ends
    }

    /// Stores signatures that the holder of a key's lease has made.
    pub(crate) fn note_signatures(&self, key: KeyId, made: &[v1::HolderSignature]) {
        self.signatures.lock().entry(key).or_default().add_from_wire(made);
    }

    /// The newest signatures of a key, by any holder.
    pub(crate) fn signatures_of(&self, key: KeyId) -> HolderSignatures {
        self.signatures.lock().get(&key).cloned().unwrap_or_default()
    }

    /// The newest position that a process reports as signed.
    pub(crate) fn signed(&self, holder: &Holder, key: KeyId) -> Option<Position> {
        self.read(|table| table.get(holder)?.keys.get(&key)?.signed)
    }

    /// A process made a call at `heard_at`, with or without a stream. A call from before its session was closed does
    /// not open the session again.
    pub(crate) fn renewed(
        &self,
        holder: &Holder,
        report: Option<&KeyReport>,
        heard_at: Instant,
    ) -> Result<(), TooManySessions> {
        let known = self.read(|table| {
            let stream = |session: &Session| session.streams.first().map_or(NO_STREAM, |(stream, _)| *stream);
            table.get(holder).map(|session| (stream(session), session.closed_at, session.region.clone()))
        });
        let stream = match known {
            Some((stream, None, _)) => stream,
            Some((_, Some(closed_at), _)) if closed_at >= heard_at => return Ok(()),
            known => {
                let region = known.map(|(_, _, region)| region).unwrap_or_default();
                self.open(holder, NO_STREAM, &region, heard_at)?;
                NO_STREAM
            }
        };
        self.heard(holder, stream, report.map_or(&[], std::slice::from_ref), heard_at);
        Ok(())
    }

    /// A process returns its lease. If it has no stream, it is no standby until it renews again.
    pub(crate) fn withdrawn(&self, holder: &Holder, now: Instant) {
        self.closed(holder, NO_STREAM, now);
    }

    /// Stream number `stream` of a process ended. Returns whether the process has no other stream in use.
    pub(crate) fn closed(&self, holder: &Holder, stream: u64, now: Instant) -> bool {
        let mut inner = self.inner();
        let Some(session) = inner.table.get_mut(holder).filter(|session| session.has(stream)) else {
            return false;
        };
        session.streams.retain(|(open, _)| *open != stream);
        if session.streams.iter().any(|(_, heard_at)| now.saturating_duration_since(*heard_at) < IN_USE) {
            return false;
        }
        session.streams.clear();
        session.closed_at = Some(now);
        self.announce(&mut inner, holder);
        true
    }

    /// Records a message on this stream, and opens the stream again if it was closed. Returns whether the process uses
    /// no other stream. A stream that was just opened again counts as the only one.
    pub(crate) fn is_only_stream(
        &self,
        holder: &Holder,
        stream: u64,
        region: &str,
        now: Instant,
    ) -> Result<bool, TooManySessions> {
        if let Some(session) = self.inner().table.get_mut(holder).filter(|session| session.has(stream)) {
            let mut is_alone = true;
            for (open, heard_at) in &mut session.streams {
                if *open == stream {
                    *heard_at = now;
                } else {
                    is_alone &= now.saturating_duration_since(*heard_at) >= LATE_MAX;
                }
            }
            return Ok(is_alone);
        }
        self.open(holder, stream, region, now).map(|()| true)
    }

    /// Lets the planner check a key, because a fact outside the sessions has changed.
    pub(crate) fn check_again(&self, key: KeyId) {
        self.inner().news.insert(key);
        self.changed.notify_one();
    }

    /// Waits until something changed that can matter to the failure detector.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Returns each key with changes once. If a session becomes unreachable or reachable again, all its keys have
    /// changes.
    pub(crate) fn take_news(&self, now: Instant, timeout: Duration) -> HashSet<KeyId> {
        let mut inner = self.inner();
        let Inner { table, news } = &mut *inner;
        for session in table.values_mut() {
            let silent = now.saturating_duration_since(session.quiet_since()) >= timeout;
            if std::mem::replace(&mut session.silent, silent) != silent {
                news.extend(session.keys.keys());
            }
        }
        std::mem::take(news)
    }

    /// When the next session becomes unreachable, if nothing arrives from it. `None`: no session is reachable.
    pub(crate) fn next_silence(&self, timeout: Duration) -> Option<Instant> {
        let reachable = |session: &&Session| !session.silent;
        self.read(|table| Some(table.values().filter(reachable).map(Session::quiet_since).min()? + timeout))
    }

    /// Calls `read` with all sessions. Heartbeats wait for it, so it must be short.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Table) -> T) -> T {
        read(&self.inner().table)
    }

    /// Returns a copy of all sessions, for requests of operators. The failure detector uses `read`.
    pub(crate) fn snapshot(&self) -> Table {
        self.inner().table.clone()
    }
}

fn is_forgotten(session: &Session, now: Instant) -> bool {
    session.gone_since().is_some_and(|since| now.saturating_duration_since(since) > REMEMBER_CLOSED)
}

/// Removes old sessions of the newcomer's signer until it is within its limits, the one that is gone for longest first.
/// Fails if only connected sessions are left.
fn make_room(table: &mut Table, newcomer: &Holder) -> Result<(), TooManySessions> {
    loop {
        let others = || of_signer(table, &newcomer.signer).filter(|(holder, _)| *holder != newcomer);
        let keys: usize = others().map(|(_, session)| session.keys.len()).sum();
        if others().count() < SESSIONS_PER_SIGNER_MAX && keys <= KEYS_PER_SIGNER_MAX {
            return Ok(());
        }
        let gone = others().filter_map(|(holder, session)| Some((session.gone_since()?, holder.clone())));
        let longest_gone = gone.min();
        let (_, oldest) = longest_gone.ok_or_else(|| TooManySessions { signer: newcomer.signer.clone() })?;
        table.remove(&oldest);
    }
}
