//! The open alarms. The leader raises and ends them here, and the next leader inherits them.
//!
//! Other nodes know them from the log. Before rule version 8, they know them from the answers of the leader.

use super::alarm::{Alarm, AlarmId, AlarmKind};
use crate::wall_clock::unix_ms;
use interlock_core::events::AlarmRecord;
use interlock_core::{KeyId, KeyName};
use interlock_health::{Kind, Subject};
use interlock_host::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

/// With this many alarms, further ones of the failure detector are only counted. Health limits its problems itself.
const ALARMS_MAX: usize = 1000;
/// Number of ended alarms that are kept.
const ENDED_MAX: usize = 200;
/// How long a new leader needs to find the problems of the previous one.
const TIME_TO_FIND: Duration = Duration::from_secs(15);

pub(crate) type AlarmSet = BTreeMap<AlarmId, Alarm>;

/// A present problem that can be an alarm.
#[derive(Debug, Clone)]
pub(crate) struct FoundProblem {
    pub(crate) alarm: Alarm,
    /// It has lasted long enough. Otherwise it only keeps an inherited alarm.
    pub(crate) is_due: bool,
}

/// An alarm that was raised, changed or ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct News {
    pub(crate) key: KeyId,
    pub(crate) kind: AlarmKind,
    pub(crate) alarm: Alarm,
    /// The alarm has ended.
    pub(crate) over: bool,
    /// When it ended, in ms since 1970.
    pub(crate) ended_at_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct Inner {
    alarms: AlarmSet,
    /// How often an alarm was not kept, because there were already [`ALARMS_MAX`].
    not_kept: u64,
    /// The newest is last.
    ended: VecDeque<News>,
    /// How often this node stopped being the leader.
    step_downs: u64,
    leads: bool,
    /// The alarms of the leader, until this node has taken them over.
    heard: Vec<AlarmRecord>,
    /// What the receivers took for open when this node took over. `None`: it has not.
    delivered_before: Option<AlarmSet>,
    /// Of these, the alarms whose end the previous leader may have sent.
    maybe_ended: AlarmSet,
    /// What each receiver takes for open.
    delivered: Vec<BTreeSet<AlarmId>>,
}

impl Inner {
    fn raise(&mut self, id: AlarmId, alarm: Alarm) -> bool {
        let Some(known) = self.alarms.get_mut(&id) else {
            self.alarms.insert(id, alarm);
            return true;
        };
        let is_news = known.text != alarm.text || known.inherited;
        *known = Alarm { since: known.since, raised_at_ms: known.raised_at_ms, ..alarm };
        is_news
    }

    fn clear(&mut self, (key, kind): AlarmId) {
        let Some(alarm) = self.alarms.remove(&(key, kind)).filter(|_| kind.is_listed()) else { return };
        if self.ended.len() >= ENDED_MAX {
            self.ended.pop_front();
        }
        self.ended.push_back(News { key, kind, alarm, over: true, ended_at_ms: unix_ms() });
    }

    fn heard(&self, wanted: fn(&&AlarmRecord) -> bool, now: Instant) -> AlarmSet {
        self.heard.iter().filter(wanted).filter_map(|record| Alarm::from_record(record, now)).collect()
    }

    fn inherit(&mut self, now: Instant) {
        self.alarms.retain(|_, alarm| !alarm.inherited);
        for (id, alarm) in self.heard(|record| record.is_open, now) {
            let raised_at_ms = alarm.raised_at_ms;
            let own = self.alarms.entry(id).or_insert(alarm);
            own.raised_at_ms = raised_at_ms.or(own.raised_at_ms);
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Alarms {
    inner: Mutex<Inner>,
}

impl Alarms {
    /// Raises an alarm. Returns true if it is new, or its text is.
    pub(crate) fn raise(
        &self,
        key: KeyId,
        kind: AlarmKind,
        name: &KeyName,
        text: String,
        now: Instant,
    ) -> bool {
        let mut inner = self.inner.lock();
        if inner.alarms.len() >= ALARMS_MAX && !inner.alarms.contains_key(&(key, kind)) {
            inner.not_kept += 1;
            return false;
        }
        inner.raise((key, kind), Alarm::critical(Subject::Key(name.clone(), key), text, now))
    }

    /// Makes the alarms about problems equal to `found`. Returns the new ones.
    pub(crate) fn set_problems(&self, found: BTreeMap<AlarmId, FoundProblem>, now: Instant) -> Vec<Alarm> {
        let mut inner = self.inner.lock();
        if !inner.leads {
            return Vec::new();
        }
        let is_over = |(id, alarm): &(&AlarmId, &Alarm)| {
            let is_settled = !alarm.inherited || now.saturating_duration_since(alarm.since) >= TIME_TO_FIND;
            is_settled && matches!(id.1, AlarmKind::Problem(_)) && !found.contains_key(id)
        };
        let over: Vec<_> = inner.alarms.iter().filter(is_over).map(|(id, _)| *id).collect();
        over.into_iter().for_each(|id| inner.clear(id));

        let mut raised = Vec::new();
        for (id, FoundProblem { alarm, is_due }) in found {
            if inner.alarms.contains_key(&id) {
                inner.raise(id, alarm);
            } else if is_due {
                inner.raise(id, alarm.clone());
                raised.push(alarm);
            }
        }
        raised
    }

    /// The open alarms of the cluster, as far as this node knows them.
    pub(crate) fn known(&self) -> AlarmSet {
        let inner = self.inner.lock();
        let mut known = inner.heard(|record| record.is_open, Instant::now());
        known.extend(inner.alarms.clone());
        known
    }

    /// The keys with an alarm about their silence, at this node or at the leader.
    pub(crate) fn silent_keys(&self) -> BTreeSet<KeyId> {
        let is_silence = |id: &AlarmId| matches!(id.1, AlarmKind::Problem(Kind::Silent | Kind::NotVoting));
        self.known().into_keys().filter(is_silence).map(|(key, _)| key).collect()
    }

    /// The texts of the alarms of this kind, by key.
    pub(crate) fn texts(&self, of: AlarmKind) -> BTreeMap<KeyId, String> {
        let inner = self.inner.lock();
        let alarms = inner.alarms.iter().filter(|((_, kind), _)| *kind == of);
        alarms.map(|((key, _), alarm)| (*key, alarm.text.clone())).collect()
    }

    /// Call this when this node becomes the leader. It inherits the known alarms of the previous leader. A key without
    /// a name was removed.
    pub(crate) fn inherit(&self, name: impl Fn(KeyId) -> Option<KeyName>, now: Instant) {
        let mut inner = self.inner.lock();
        inner.leads = true;
        inner.heard.retain_mut(|record| match name(record.id.0) {
            Some(name) => {
                record.subject = Subject::Key(name, record.id.0).to_string();
                true
            }
            None => !AlarmKind::from_label(&record.id.1).is_some_and(AlarmKind::is_listed),
        });
        inner.inherit(now);
    }

    /// Whether this node leads, and has not called [`Self::take_over`] yet.
    pub(crate) fn must_take_over(&self) -> bool {
        let inner = self.inner.lock();
        inner.leads && inner.delivered_before.is_none()
    }

    /// Lets the webhook begin. `logged`: the alarms in the state after a confirmed read, if it has an event trail.
    pub(crate) fn take_over(&self, logged: Option<Vec<AlarmRecord>>, now: Instant) {
        let mut inner = self.inner.lock();
        if !inner.leads {
            return;
        }
        if let Some(logged) = logged {
            inner.heard = logged;
            inner.inherit(now);
        }
        let before = inner.heard(|record| record.is_delivered, now);
        inner.delivered.fill(before.keys().copied().collect());
        inner.delivered_before = Some(before);
        inner.maybe_ended = inner.heard(|record| !record.is_open, now);
        inner.heard.clear();
    }

    /// Returns the index of a new receiver.
    pub(crate) fn add_receiver(&self) -> usize {
        let mut inner = self.inner.lock();
        inner.delivered.push(BTreeSet::new());
        inner.delivered.len() - 1
    }

    /// `None`: this node has not taken over. An alarm that has begun again is left out, so that it gets a new start.
    pub(crate) fn delivered_before(&self) -> Option<AlarmSet> {
        let inner = self.inner.lock();
        let mut before = inner.delivered_before.clone()?;
        before.retain(|id, _| !(inner.maybe_ended.contains_key(id) && inner.alarms.contains_key(id)));
        Some(before)
    }

    /// The receiver has got each message up to the time when these alarms were open.
    pub(crate) fn set_delivered(&self, receiver: usize, open: BTreeSet<AlarmId>) {
        self.inner.lock().delivered[receiver] = open;
    }

    /// The records that make the log equal to the alarms of this leader.
    pub(crate) fn unlogged(&self, logged: &[AlarmRecord]) -> Vec<AlarmRecord> {
        let Some(open) = self.of_leader() else { return Vec::new() };
        let mut logged: BTreeMap<_, _> = logged.iter().map(|record| (record.id.clone(), record)).collect();
        let mut changes: Vec<_> =
            open.into_iter().filter(|record| logged.remove(&record.id) != Some(record)).collect();

        let inner = self.inner.lock();
        for ((key, label), record) in logged {
            let id = AlarmKind::from_label(&label).map(|kind| (key, kind));
            let is_delivered = id.is_some_and(|id| inner.delivered.iter().any(|open| open.contains(&id)));
            let ended = AlarmRecord { is_open: false, is_delivered, ..record.clone() };
            changes.extend(Some(ended).filter(|ended| ended != record));
        }
        changes
    }

    /// Inherited alarms of the failure detector that this leader has not raised itself yet, with the time when it
    /// inherited them.
    pub(crate) fn inherited(&self) -> Vec<(KeyId, AlarmKind, Instant)> {
        let inner = self.inner.lock();
        let inherited =
            inner.alarms.iter().filter(|((_, kind), alarm)| alarm.inherited && AlarmKind::ALL.contains(kind));
        inherited.map(|((key, kind), alarm)| (*key, *kind, alarm.since)).collect()
    }

    /// The alarms for the other nodes. `None`: this node is not the leader.
    pub(crate) fn of_leader(&self) -> Option<Vec<AlarmRecord>> {
        let inner = self.inner.lock();
        let is_delivered =
            |id| !inner.delivered.is_empty() && inner.delivered.iter().all(|open| open.contains(id));
        inner
            .leads
            .then(|| inner.alarms.iter().map(|(id, alarm)| alarm.to_record(*id, is_delivered(id))).collect())
    }

    /// Stores the alarms of the leader, unless that is this node.
    pub(crate) fn hear(&self, heard: Vec<AlarmRecord>) {
        let mut inner = self.inner.lock();
        if !inner.leads {
            inner.heard = heard;
        }
    }

    /// Ends an alarm, if it exists.
    pub(crate) fn clear(&self, key: KeyId, kind: AlarmKind) {
        self.inner.lock().clear((key, kind));
    }

    /// Like [`Self::clear`], but an inherited alarm stays.
    pub(crate) fn clear_own(&self, key: KeyId, kind: AlarmKind) {
        let mut inner = self.inner.lock();
        if inner.alarms.get(&(key, kind)).is_some_and(|alarm| !alarm.inherited) {
            inner.clear((key, kind));
        }
    }

    /// Ends all alarms, because this node is no longer the leader. It keeps a copy until it gets the alarms of the new
    /// leader. It needs the copy if it becomes the leader again before that.
    pub(crate) fn clear_all(&self) {
        let heard = self.of_leader().unwrap_or_default();
        let mut inner = self.inner.lock();
        let ended = std::mem::take(&mut inner.ended);
        let delivered = std::mem::take(&mut inner.delivered);
        *inner = Inner { step_downs: inner.step_downs + 1, ended, delivered, heard, ..Inner::default() };
    }

    /// This number changes when this node stops being the leader. If an alarm disappears then, it may not have ended.
    pub(crate) fn step_downs(&self) -> u64 {
        self.inner.lock().step_downs
    }

    /// The newest alarms that ended while this node was the leader, in the order of their ends.
    pub(crate) fn ended(&self) -> Vec<News> {
        self.inner.lock().ended.iter().cloned().collect()
    }

    /// The alarms about keys, by key, and the number of further ones that were not kept.
    pub(crate) fn list(&self) -> (Vec<(KeyId, AlarmKind, Alarm)>, u64) {
        let inner = self.inner.lock();
        let listed =
            inner.alarms.iter().filter(|((_, kind), alarm)| kind.is_listed() && alarm.key_name().is_some());
        (listed.map(|((key, kind), alarm)| (*key, *kind, alarm.clone())).collect(), inner.not_kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_leader_takes_alarms_over_until_it_finds_the_same_or_nothing() {
        let (before, next, start) = (Alarms::default(), Alarms::default(), Instant::now());
        assert_eq!(before.of_leader(), None, "it does not lead");
        before.inherit(|_| None, start);
        assert!(raise(&before, 1, "session closed") && raise(&before, 2, "session closed"));
        next.hear(before.of_leader().unwrap());
        assert_eq!(next.list().0, []);
        next.inherit(|_| KeyName::parse("val").ok(), start);
        let raised_at = |alarms: &Alarms| alarms.list().0[0].2.raised_at_ms;
        assert_eq!((next.list().0.len(), raised_at(&next)), (2, raised_at(&before)));
        assert!(raise(&next, 1, "session closed"), "it is news that it is still so");
        assert_eq!(next.inherited(), [(next.list().0[1].0, AlarmKind::NoCandidate, start)]);
        next.clear_all();
        assert_eq!(next.list().0, []);
        next.inherit(|_| KeyName::parse("val").ok(), start);
        assert_eq!(next.list().0.len(), 2, "it leads again before another leader is heard");
    }

    fn raise(alarms: &Alarms, key: u32, text: &str) -> bool {
        let mut id = [0; 32];
        id[..4].copy_from_slice(&key.to_be_bytes());
        let name = KeyName::parse("val").unwrap();
        alarms.raise(KeyId(id), AlarmKind::NoCandidate, &name, text.to_owned(), Instant::now())
    }

    #[test]
    fn an_alarm_is_news_once_and_again_when_it_says_something_else() {
        let alarms = Alarms::default();
        assert!(raise(&alarms, 1, "session closed"));
        assert!(!raise(&alarms, 1, "session closed"));
        assert!(raise(&alarms, 1, "signer not healthy"));
        assert_eq!(alarms.list().0.len(), 1);
        alarms.clear(alarms.list().0[0].0, AlarmKind::NoCandidate);
        assert_eq!(alarms.list().0, []);
        assert!(raise(&alarms, 1, "signer not healthy"));
        alarms.clear_all();
        assert!(raise(&alarms, 1, "signer not healthy"));
        let ended = alarms.ended();
        assert_eq!(ended.len(), 1, "what another node sees to has not ended");
        assert!(ended[0].ended_at_ms >= ended[0].alarm.raised_at_ms && ended[0].ended_at_ms.is_some());
    }

    #[test]
    fn an_inherited_problem_ends_only_when_this_leader_could_have_found_it() {
        let (alarms, now, kind) = (Alarms::default(), Instant::now(), AlarmKind::Problem(Kind::Refused));
        alarms.hear(vec![Alarm::of_older_leader((KeyId([0; 32]), kind), None)]);
        alarms.inherit(|_| KeyName::parse("val").ok(), now);
        for (after, left) in [(TIME_TO_FIND / 2, 1), (TIME_TO_FIND, 0)] {
            alarms.set_problems(BTreeMap::new(), now + after);
            assert_eq!(alarms.list().0.len(), left, "{after:?}");
        }
    }

    #[test]
    fn alarms_are_bounded_and_the_rest_is_counted() {
        let alarms = Alarms::default();
        let told = (0..1010).filter(|key| raise(&alarms, *key, "x")).count();
        let (list, not_kept) = alarms.list();
        assert_eq!((told, list.len(), not_kept), (1000, 1000, 10));
    }

    #[test]
    fn the_newest_ended_alarms_are_kept_even_after_a_step_down() {
        let alarms = Alarms::default();
        for number in 0..=ENDED_MAX {
            raise(&alarms, 1, &number.to_string());
            alarms.clear(alarms.list().0[0].0, AlarmKind::NoCandidate);
        }
        alarms.inherit(|_| None, Instant::now());
        alarms.clear_all();
        alarms.clear_all();
        let texts: Vec<String> = alarms.ended().into_iter().map(|ended| ended.alarm.text).collect();
        assert_eq!(texts, (1..=ENDED_MAX).map(|number| number.to_string()).collect::<Vec<_>>());
        assert_eq!((alarms.of_leader(), alarms.step_downs()), (None, 2));
    }

    #[test]
    fn an_inherited_alarm_replaces_no_own_one_and_needs_its_key() {
        let (alarms, now, kind) = (Alarms::default(), Instant::now(), AlarmKind::NoCandidate);
        raise(&alarms, 0, "own");
        let own = alarms.list();
        let (kept, removed) = (KeyId([0; 32]), KeyId([1; 32]));
        alarms.hear([kept, removed].map(|key| Alarm::of_older_leader((key, kind), None)).to_vec());
        alarms.inherit(|key| KeyName::parse("val").ok().filter(|_| key == kept), now);
        assert_eq!(alarms.list(), own);
    }

    #[test]
    fn an_alarm_that_ended_under_the_previous_leader_and_began_again_is_not_delivered() {
        let (before, next, now) = (Alarms::default(), Alarms::default(), Instant::now());
        before.inherit(|_| None, now);
        raise(&before, 1, "heartbeats missed");
        let ended =
            AlarmRecord { is_open: false, is_delivered: true, ..before.of_leader().unwrap().remove(0) };
        next.inherit(|_| None, now);
        next.take_over(Some(vec![ended]), now);
        assert_eq!(next.delivered_before().unwrap().len(), 1, "its end must still be sent");
        raise(&next, 1, "session closed");
        assert!(next.delivered_before().unwrap().is_empty());
    }
}
