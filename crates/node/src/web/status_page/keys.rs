//! Lists the keys in pages. Keys with problems come first, then the order is by name. If many keys are in the same
//! state, groups are shown.
//!
//! One look reads all keys in small steps, and simultaneous requests share it. Invariant: a page has at most
//! [`PAGE_KEYS`] keys or groups, and no look holds a lock for long.

use super::groups::{Group, Groups};
use super::key_counts::States;
use super::strip::Strip;
use super::{StatusPage, Uptimes};
use crate::alarms::health::KeyLook;
use crate::api::Shared;
use crate::sessions::KEYS_AT_ONCE;
use interlock_core::{KeyId, KeyRecord, KeyState};
use interlock_health::{KeyFacts, KeyHealth, Link, Severity, SignerFacts, Viewpoint, sort_name};
use interlock_proto::{Identity, millis};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) const PAGE_KEYS: usize = 50;
/// For this long, a look is reused for the same request.
const FRESH: Duration = Duration::from_millis(900);
/// A list stays open if its page asks again within this time. Browsers limit hidden pages to one request a minute.
const OPEN: Duration = Duration::from_secs(120);
/// Number of looks that are kept. There is one for each filter in use, and one for each open list.
const SCANS_MAX: usize = 8;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    /// Part of a name, an ID, a chain or the holder's name, in lower case. Empty: all keys.
    pub(crate) text: String,
    /// Only the key with exactly this name. Empty: all.
    pub(crate) name: String,
    /// Only keys with problems.
    pub(crate) troubled: bool,
    /// Only keys of the group with this id. Empty: all.
    pub(crate) group: String,
    /// A random number from the page, for a list that was opened there. Such a list keeps its keys even if they no
    /// longer match, because a failover moves keys from one group to another. `None`: only keys that match now.
    pub(crate) opened: Option<u64>,
    /// The reader, if its certificate is limited to keys. Other keys are not even counted.
    pub(crate) limited: Option<Identity>,
}

/// The result of one look.
#[derive(Debug, Default)]
pub(super) struct Scan {
    pub(super) total: usize,
    pub(super) states: States,
    /// Number of keys for each result of [`signing`].
    pub(super) signing: BTreeMap<&'static str, usize>,
    /// Number of keys that match the filter; `groups` has their states.
    matching: usize,
    groups: Groups,
    /// The matching keys in order. Empty if groups are shown instead.
    listed: Vec<(Severity, String, KeyId)>,
    /// The keys of an open list, for the next look.
    opened: BTreeSet<KeyId>,
}

/// The recent looks.
#[derive(Debug, Default)]
pub(super) struct Scans(Vec<(Filter, Instant, Arc<Scan>)>);

/// Returns one page of the matching keys, or of their groups. `page` starts at zero. A page beyond the end is empty.
pub(crate) async fn key_page(
    status_page: &StatusPage,
    shared: &Shared,
    filter: Filter,
    page: usize,
) -> Value {
    let is_grouped = filter.may_group();
    let scan = scan(status_page, shared, filter).await;
    let is_grouped = is_grouped && scan.is_grouped();
    let rows = if is_grouped { scan.groups.len() } else { scan.listed.len() };
    let from = page.saturating_mul(PAGE_KEYS).min(rows);
    let groups = if is_grouped { scan.groups.rows(from, PAGE_KEYS) } else { Vec::new() };
    let checks = KeyLook::with_findings_of_leader(&shared.health).await;
    let uptimes = status_page.uptimes(shared).await;
    let listed = scan.listed.iter().skip(from).take(PAGE_KEYS);
    let keys: Vec<_> = listed.filter_map(|(_, _, key)| row(&checks, status_page, &uptimes, *key)).collect();
    json!({
        "total": scan.total,
        "matching": scan.matching,
        "page": page,
        "pages": rows.div_ceil(PAGE_KEYS),
        "groups": groups,
        "keys": keys,
    })
}

/// Looks at all keys, or returns the result of another request that has just done so.
pub(super) async fn scan(status_page: &StatusPage, shared: &Shared, filter: Filter) -> Arc<Scan> {
    let mut scans = status_page.scans.lock().await;
    let (last, is_fresh) = scans.last(&filter, Instant::now());
    if is_fresh {
        return last;
    }
    let found = Arc::new(look(shared, &filter, &last.opened).await);
    scans.keep(filter, Instant::now(), Arc::clone(&found));
    found
}

impl Scans {
    /// The last look with this filter, or an empty one, and whether it can be reused.
    fn last(&mut self, filter: &Filter, now: Instant) -> (Arc<Scan>, bool) {
        let age = |at: &Instant| now.saturating_duration_since(*at);
        self.0.retain(|(known, at, _)| age(at) < if known.opened.is_some() { OPEN } else { FRESH });
        let last = self.0.iter().find(|(known, ..)| known == filter);
        last.map(|(_, at, scan)| (Arc::clone(scan), age(at) < FRESH)).unwrap_or_default()
    }

    fn keep(&mut self, filter: Filter, now: Instant, scan: Arc<Scan>) {
        self.0.retain(|(known, ..)| *known != filter);
        if self.0.len() == SCANS_MAX {
            self.0.remove(0);
        }
        self.0.push((filter, now, scan));
    }
}

/// Looks at all keys. `opened`: keys of an open list, which are shown even if they no longer match.
async fn look(shared: &Shared, filter: &Filter, opened: &BTreeSet<KeyId>) -> Scan {
    let ids: Vec<KeyId> = shared.state.read(|applied| applied.state.keys().map(|(key, _)| key).collect());
    let checks = KeyLook::with_findings_of_leader(&shared.health).await;
    let (mut scan, mut matching) = (Scan::default(), Vec::new());
    for some in ids.chunks(KEYS_AT_ONCE) {
        checks.check(some, |&KeyFacts { key, record, viewpoint, .. }, health| {
            if !filter.covers(record.name_for_teams()) {
                return;
            }
            *scan.signing.entry(signing(record, viewpoint, &health)).or_default() += 1;
            let group = Group::of(record, &health);
            let matches = opened.contains(&key) || filter.accepts(key, record, &group);
            scan.add(record, &health, matches.then_some(group));
            if matches {
                matching.push((health.severity(), key));
            }
        });
        tokio::task::yield_now().await;
    }
    if filter.may_group() && scan.is_grouped() {
        return scan;
    }
    for some in matching.chunks(KEYS_AT_ONCE) {
        shared.state.read(|applied| {
            let named = |(severity, key): &(Severity, KeyId)| {
                Some((*severity, applied.state.key(*key)?.name.to_string(), *key))
            };
            scan.listed.extend(some.iter().filter_map(named));
        });
        tokio::task::yield_now().await;
    }
    sorted(scan, filter.opened.is_some()).await
}

/// Sorts the keys. There may be hundreds of thousands. `is_open`: the next look needs the same keys.
async fn sorted(mut scan: Scan, is_open: bool) -> Scan {
    let sorting = interlock_host::blocking(move || {
        scan.listed.sort_by_cached_key(|(severity, name, key)| (*severity, sort_name(name), *key));
        if is_open {
            scan.opened = scan.listed.iter().map(|(.., key)| *key).collect();
        }
        scan
    });
    // This fails only while the node stops. Then the result is not needed any more.
    sorting.await.unwrap_or_default()
}

/// Whether a key signs now, as far as this node knows.
fn signing(record: &KeyRecord, viewpoint: Viewpoint, health: &KeyHealth) -> &'static str {
    let has_stop = |severity: Severity| {
        health.problems.iter().any(|it| it.severity == severity && it.kind.stops_signing())
    };
    if matches!(record.state, KeyState::Retired { .. }) {
        "retired"
    } else if viewpoint == Viewpoint::Detached {
        // Also a freeze that this node knows may have ended.
        "unknown"
    } else if has_stop(Severity::Critical) {
        "stopped"
    } else if has_stop(Severity::Unknown) {
        "unknown"
    } else if health.activity.is_idle {
        "idle"
    } else {
        "signs"
    }
}

impl Scan {
    /// Whether the page shows groups instead of keys.
    fn is_grouped(&self) -> bool {
        self.matching > PAGE_KEYS && self.groups.are_useful(self.matching)
    }

    /// Counts a key. `group`: its group, if the key matches the filter.
    fn add(&mut self, record: &KeyRecord, health: &KeyHealth, group: Option<Group>) {
        self.total += 1;
        self.states.add(&record.state);
        if let Some(group) = group {
            self.matching += 1;
            self.groups.add(group, record, health);
        }
    }
}

impl Filter {
    pub(super) fn covers(&self, key_name: &str) -> bool {
        self.limited.as_ref().is_none_or(|who| who.covers(key_name))
    }

    /// A search by text or in a group must show keys, not groups.
    fn may_group(&self) -> bool {
        self.text.is_empty() && self.group.is_empty()
    }

    fn accepts(&self, key: KeyId, record: &KeyRecord, group: &Group) -> bool {
        if self.troubled && group.severity == Severity::Well
            || !self.group.is_empty() && group.id() != self.group
            || !self.name.is_empty() && record.name.as_str() != self.name
        {
            return false;
        }
        let has = |text: &str| text.to_lowercase().contains(&self.text);
        let holder = record.holder.as_ref().is_some_and(|holder| has(holder.signer.as_str()));
        self.text.is_empty()
            || holder
            || has(record.name.as_str())
            || has(&record.chain.to_string())
            || key.to_string().starts_with(&self.text)
    }
}

/// The sessions and the history have their own locks, so they are read after the check.
fn row(checks: &KeyLook<'_>, status_page: &StatusPage, uptimes: &Uptimes, key: KeyId) -> Option<Value> {
    let mut found = None;
    checks.check(&[key], |facts, health| {
        found = Some((describe(facts, &health), facts.record.clone(), facts.chain.cloned()));
    });
    let (mut row, record, chain) = found?;
    if let Some(process) = record.holder.filter(|_| row["holder"].is_object()) {
        row["holder"]["silent_ms"] = checks.silence_of(&process).map(millis).into();
    }
    row["uptime"] = json!(
        uptimes
            .get(&key)
            .map(|both| both.map(|it| json!({ "percent": it.percent(), "unknown": it.unknown })))
    );
    let history = status_page.history.lock();
    row["approved_at_ms"] = history.approved_at_ms(key).into();
    row["blocks"] =
        json!(chain.and_then(|chain| Strip::new(&chain, &history.grants_ms(record.name.as_str()))));
    Some(row)
}

fn describe(facts: &KeyFacts<'_>, health: &KeyHealth) -> Value {
    let &KeyFacts { key, record, .. } = facts;
    let holder = record.holder.as_ref().zip(facts.holder).map(|(process, holder)| {
        let heard = match holder.link {
            Link::None => "never",
            Link::Closed(_) => "closed",
            Link::Silent(_) => "silent",
            Link::Returning | Link::WithoutKey | Link::Open { .. } => "now",
        };
        json!({ "name": process.to_string(), "heard": heard })
    });
    let signer = |it: &SignerFacts<'_>| json!({ "name": it.name.to_string(), "ready": it.is_ready, "cosigner_only": it.is_cosigner_only() });
    let mut signers: Vec<_> = facts.holder.iter().chain(facts.others).collect();
    signers.sort_by_key(|signer| signer.name);
    json!({
        "name": record.name.as_str(),
        "id": key.to_string(),
        "chain": record.chain.to_string(),
        "state": record.state.to_string(),
        "severity": health.severity().name(),
        "troubles": health.problems.iter().map(|problem| &problem.text).collect::<Vec<_>>(),
        "idle": health.activity.is_idle,
        "signing": signing(record, facts.viewpoint, health),
        "signed_ms_ago": health.activity.signed_ago.map(millis),
        "shares": health.activity.shares,
        "holder": holder,
        "shared": record.policy.shared,
        "epoch": record.epoch.0,
        "height": record.watermark.height(),
        "approved": record.watermark.marks().map(|(position, _)| position.to_string()).collect::<Vec<_>>(),
        "window_height": record.window_height,
        "signers": signers.into_iter().map(signer).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, holder, record};
    use crate::web::status_page::groups::tests::with;
    use interlock_health::Kind;

    #[test]
    fn a_key_matches_only_if_every_part_of_the_filter_accepts_it() {
        let held = record(Some(holder("omega", 1)), Some(5));
        let (well, paused) = (
            Group::of(&held, &KeyHealth::default()),
            Group::of(&held, &with(Severity::Warning, Kind::Paused)),
        );
        let accepted = |filter: Filter| [&well, &paused].map(|group| filter.accepts(KEY, &held, group));
        let search = |text: &str| Filter { text: text.to_lowercase(), ..Filter::default() };
        for text in ["", "meg", "val", held.chain.to_string().as_str(), KEY.to_string().as_str()] {
            assert_eq!(accepted(search(text)), [true, true], "{text}");
        }
        assert_eq!(accepted(Filter { troubled: true, ..search("val") }), [false, true]);
        assert_eq!(accepted(Filter { group: well.id(), ..search("val") }), [true, false]);
        assert_eq!(accepted(Filter { troubled: true, group: paused.id(), ..search("beta") }), [false, false]);
    }

    #[test]
    fn a_name_must_match_exactly() {
        let held = record(Some(holder("omega", 1)), Some(5));
        let group = Group::of(&held, &KeyHealth::default());
        let accepts =
            |name: &str| Filter { name: name.to_owned(), ..Filter::default() }.accepts(KEY, &held, &group);
        assert_eq!([held.name.as_str(), "va", "omega"].map(accepts), [true, false, false]);
    }

    #[test]
    fn a_key_signs_only_if_nothing_stops_it_and_this_node_can_know() {
        let held = record(Some(holder("alpha", 1)), Some(5));
        for (viewpoint, severity, kind, expected) in [
            (Viewpoint::Leader, Severity::Warning, Kind::NoStandby, "signs"),
            (Viewpoint::Leader, Severity::Critical, Kind::HolderGone, "stopped"),
            (Viewpoint::Follower, Severity::Unknown, Kind::HolderNotHeard, "unknown"),
            (Viewpoint::Detached, Severity::Warning, Kind::NoStandby, "unknown"),
            (Viewpoint::Detached, Severity::Critical, Kind::Frozen, "unknown"),
        ] {
            assert_eq!(signing(&held, viewpoint, &with(severity, kind)), expected, "{kind:?}");
        }
    }

    #[test]
    fn all_keys_are_counted_and_only_more_than_a_page_of_matching_keys_is_grouped() {
        let (mut found, free, well) = (Scan::default(), record(None, None), KeyHealth::default());
        let group = || Some(Group::of(&free, &well));
        for _ in 0..PAGE_KEYS {
            found.add(&free, &well, group());
            found.add(&free, &well, None);
        }
        assert_eq!((found.total, found.matching), (2 * PAGE_KEYS, PAGE_KEYS));
        assert!(!found.is_grouped());
        found.add(&free, &well, group());
        assert!(found.is_grouped());
    }

    #[test]
    fn a_look_is_reused_briefly_and_an_open_list_is_kept_longer() {
        let (mut scans, start) = (Scans::default(), Instant::now());
        let filter = |opened: Option<u64>| Filter { opened, ..Filter::default() };
        let keep = |scans: &mut Scans, opened: Option<u64>, total: usize| {
            scans.keep(filter(opened), start, Arc::new(Scan { total, ..Scan::default() }));
        };
        let last = |scans: &mut Scans, opened: Option<u64>, after: Duration| {
            let (scan, is_fresh) = scans.last(&filter(opened), start + after);
            (scan.total, is_fresh)
        };
        for opened in 0..20 {
            keep(&mut scans, Some(opened), 1);
        }
        keep(&mut scans, Some(19), 2);
        keep(&mut scans, None, 3);
        assert_eq!(scans.0.len(), SCANS_MAX);
        let lists = [Some(0), Some(18), Some(19), None];
        let mut all = |after: Duration| lists.map(|opened| last(&mut scans, opened, after));
        assert_eq!(all(FRESH / 2), [(0, false), (1, true), (2, true), (3, true)]);
        assert_eq!(all(FRESH), [(0, false), (1, false), (2, false), (0, false)]);
        assert_eq!(all(OPEN), [(0, false); 4]);
    }
}
