//! There must be an order of a key's calls that explains their answers. For the guard cluster, the answers are compared
//! with the complete model. For signers, the rule is "signatures only rise".
//!
//! A call with an unknown outcome may have happened. Committed changes of leases and by operators may also have
//! happened at any time after they were first applied, because the failure detector makes no calls that the history
//! could show.

use super::KeyHistory;
use super::calls::Call;
use super::replay::Replay;
use super::trails::Committed;
use crate::history::{Answer, Ask, Clock};
use crate::item::{Item, Mark};
use crate::model::{Model, NO_LEASE};
use crate::report::{Check, Evidence, Report};
use crate::wgl::{self, Perhaps, Search, Sequential, search};
use std::collections::BTreeMap;
use std::marker::PhantomData;

/// HolderMatches and EpochCurrent.
const HOLDER_RULES: [u32; 2] = [4, 5];
/// Rules whose refusals the model can check for approvals, with the matching check of the model: HolderMatches,
/// EpochCurrent, WindowRespected, NoRegression, NoConflict.
const JUDGED_APPROVALS: [(u32, Check); 5] = [
    (4, Check::NotHolder),
    (5, Check::NotHolder),
    (6, Check::InsideWindow),
    (10, Check::WatermarkBack),
    (11, Check::WatermarkBack),
];
const EPOCH_EXPECTED: u32 = 21;
const LEASE_FREE: u32 = 22;
const RELEASED_BY_HOLDER: u32 = 23;

/// An event that changed the record of a key in the guard cluster, or may have changed it.
enum Guarded<'a> {
    /// A call with an answer. `strict`: the model knows the record since its creation, so it can check refusals.
    Answered { ask: &'a Ask, answer: &'a Answer, strict: bool },
    /// A call with an unknown outcome.
    Perhaps(&'a Ask),
    /// A committed item without a known call.
    Item(&'a Item),
}

impl Model {
    fn holds(&self, holder: &str, epoch: u64) -> bool {
        self.clone().hold(holder, epoch).is_ok()
    }

    fn granted(&self, holder: &str, epoch: u64, handover: bool) -> Option<Self> {
        let follows = self.epoch().is_none_or(|current| epoch == current.saturating_add(1));
        let free = handover || self.holder().is_none();
        (follows && free).then(|| {
            let mut next = self.clone();
            next.grant(holder, epoch);
            next
        })
    }

    fn released(&self, holder: &str, epoch: u64, given_back: Option<&[Mark]>) -> Option<Self> {
        let mut next = self.clone();
        next.hold(holder, epoch).ok()?;
        next.release(given_back);
        Some(next)
    }

    fn reserved(&self, holder: &str, epoch: u64, asked: u64, answered: Option<u64>) -> Option<Self> {
        let mut next = self.clone();
        let up_to_height = next.reserve(holder, epoch, asked).ok()?;
        answered.is_none_or(|answered| answered == up_to_height).then_some(next)
    }

    /// The state after a call that happened, or may have happened (`answer` is `None`).
    fn done(&self, ask: &Ask, answer: Option<&Answer>) -> Option<Self> {
        match (ask, answer) {
            (Ask::Approve { holder, epoch, position, payload }, answer) => {
                let mut next = self.clone();
                let is_repeat = next.approve(holder, *epoch, *position, *payload).ok()?;
                // A client without an answer repeats its call. So the repeated payload may come from its own first
                // attempt.
                let said_fresh = matches!(answer, Some(Answer::Approved { repeat: false }));
                (!(said_fresh && is_repeat)).then_some(next)
            }
            (Ask::Grant { holder, handover, .. }, Some(Answer::Granted { epoch })) => {
                self.granted(holder, *epoch, *handover)
            }
            (Ask::Grant { holder, expected_epoch, handover }, None) => {
                self.granted(holder, expected_epoch.saturating_add(1), *handover)
            }
            (Ask::Grant { holder, .. }, Some(Answer::AlreadyDone {})) => {
                let is_so =
                    self.epoch().is_none() || self.holder().is_some_and(|held_by| **held_by == **holder);
                is_so.then(|| self.clone())
            }
            (Ask::Release { holder, epoch, given_back }, None | Some(Answer::Released {})) => {
                self.released(holder, *epoch, given_back.as_deref())
            }
            (Ask::Release { epoch, .. }, Some(Answer::AlreadyDone {})) => {
                let is_so = self.holder().is_none() && self.epoch().is_none_or(|current| current == *epoch);
                is_so.then(|| self.clone())
            }
            (Ask::Reserve { holder, epoch, up_to_height, .. }, None) => {
                self.reserved(holder, *epoch, *up_to_height, None)
            }
            (
                Ask::Reserve { holder, epoch, up_to_height: asked, .. },
                Some(Answer::Reserved { up_to_height }),
            ) => self.reserved(holder, *epoch, *asked, Some(*up_to_height)),
            _ => None,
        }
    }

    /// Whether the model would also refuse with this rule, or cannot check it.
    fn would_refuse(&self, ask: &Ask, rule: u32) -> bool {
        match ask {
            Ask::Approve { holder, epoch, position, payload } => {
                let Some((_, check)) = JUDGED_APPROVALS.iter().find(|(judged, _)| *judged == rule) else {
                    return true;
                };
                // The history does not say whether the key is shared. If it is not, there must be a lease.
                if *check == Check::NotHolder && *epoch == NO_LEASE && self.holder().is_none() {
                    return true;
                }
                let refused = self.clone().approve(holder, *epoch, *position, *payload).err();
                refused.is_some_and(|refusal| refusal.check == *check)
            }
            Ask::Grant { expected_epoch, .. } if rule == EPOCH_EXPECTED => {
                self.epoch() != Some(*expected_epoch)
            }
            Ask::Grant { .. } if rule == LEASE_FREE => self.holder().is_some(),
            Ask::Release { holder, epoch, .. } if rule == RELEASED_BY_HOLDER => !self.holds(holder, *epoch),
            Ask::Reserve { holder, epoch, .. } if HOLDER_RULES.contains(&rule) => !self.holds(holder, *epoch),
            _ => true,
        }
    }
}

/// The record of a key in the guard cluster. The lifetime is for the items that it borrows from the history.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Record<'a>(Model, PhantomData<&'a Item>);

impl<'a> Sequential for Record<'a> {
    type Operation = Guarded<'a>;

    fn step(&self, operation: &Guarded<'a>) -> Option<Self> {
        let model = &self.0;
        let next = match operation {
            Guarded::Answered { ask, answer: Answer::Denied { rule, .. }, strict } => {
                (!strict || model.would_refuse(ask, *rule)).then(|| model.clone())
            }
            Guarded::Answered { ask, answer, .. } => model.done(ask, Some(answer)),
            Guarded::Perhaps(ask) => model.done(ask, None),
            Guarded::Item(Item::Granted { holder, epoch }) => model.granted(holder, *epoch, true),
            Guarded::Item(Item::Released { epoch, given_back }) => {
                let holder = model.holder()?.clone();
                model.released(&holder, *epoch, given_back.as_deref())
            }
            Guarded::Item(item) => {
                let mut next = model.clone();
                next.follow(item);
                Some(next)
            }
        };
        next.map(|next| Self(next, PhantomData))
    }
}

/// Searches an order for the answers of the guard cluster, and another one for the answers of the signers.
pub(crate) fn check(
    key: &KeyHistory,
    calls: &[&Call],
    items: &[&Committed],
    replay: &Replay<'_>,
    clock: Clock,
    report: &mut Report,
) {
    let (signing, guarding): (Vec<&Call>, Vec<&Call>) =
        calls.iter().copied().partition(|call| matches!(call.asked.ask, Ask::Sign { .. }));
    check_guard(key, guarding, items, replay, clock, report);
    let mut by_signer: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    for call in signing {
        // With windows, two processes may sign at the same time, each at its own heights.
        let lane = if key.key.windows { call.asked.by.as_str() } else { "" };
        by_signer.entry(lane).or_default().push(call);
    }
    by_signer.into_values().for_each(|calls| check_signing(key, &calls, report));
}

fn check_guard(
    key: &KeyHistory,
    mut calls: Vec<&Call>,
    items: &[&Committed],
    replay: &Replay<'_>,
    clock: Clock,
    report: &mut Report,
) {
    calls.sort_by_key(|call| call.seen.at_ns);
    let start = match items.first().map(|first| &first.what) {
        Some(Item::Added { floor_height, marks }) => Model::added(*floor_height, marks),
        _ => Model::default(),
    };
    let strict = replay.is_from_start;
    let (mut answered, mut operations, mut perhaps) = (Vec::new(), Vec::new(), Vec::new());
    for call in calls {
        let ask = &call.asked.ask;
        match &call.answer {
            Some((Answer::Unavailable { .. }, _)) => {}
            None | Some((Answer::Unknown { .. }, _)) => {
                perhaps.push(Perhaps { from_ns: call.seen.at_ns, what: Guarded::Perhaps(ask) });
            }
            Some((answer, seen)) => {
                let what = Guarded::Answered { ask, answer, strict };
                operations.push(wgl::Call { asked_ns: call.seen.at_ns, answered_ns: seen.at_ns, what });
                answered.push(call);
            }
        }
    }
    let by_nobody = items.iter().filter(|item| {
        let what = &item.what;
        matches!(
            what,
            Item::Granted { .. } | Item::Released { .. } | Item::Raised { .. } | Item::Changed { .. }
        )
    });
    // No answer can depend on an item before a node has applied it.
    let from_ns = |item: &Committed| if clock == Clock::Shared { item.earliest_ns } else { 0 };
    perhaps.extend(by_nobody.map(|item| Perhaps { from_ns: from_ns(item), what: Guarded::Item(&item.what) }));
    report.counts.ordered_calls += operations.len() as u64;
    let found = search(Record(start, PhantomData), &operations, &perhaps, wgl::STATES_MAX);
    tell(key, &found, &answered, report);
}

/// The newest signature of each lane, as returned by signers.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Signing(Model);

impl Sequential for Signing {
    type Operation = (crate::Position, crate::Digest);

    fn step(&self, (position, payload): &Self::Operation) -> Option<Self> {
        self.0.admits(*position, *payload).then(|| {
            let mut next = self.clone();
            next.0.set(*position, Some(*payload));
            next
        })
    }
}

fn check_signing(key: &KeyHistory, calls: &[&Call], report: &mut Report) {
    let mut answered: Vec<&Call> =
        calls.iter().copied().filter(|call| matches!(call.answer, Some((Answer::Signature {}, _)))).collect();
    answered.sort_by_key(|call| call.seen.at_ns);
    let operations: Vec<_> = answered
        .iter()
        .filter_map(|call| {
            let (Ask::Sign { position, payload }, Some((_, seen))) = (&call.asked.ask, &call.answer) else {
                return None;
            };
            let what = (*position, *payload);
            Some(wgl::Call { asked_ns: call.seen.at_ns, answered_ns: seen.at_ns, what })
        })
        .collect();
    report.counts.ordered_calls += operations.len() as u64;
    // A refused call may have raised the record. That can only prevent signatures, so it explains none.
    let found = search(Signing(Model::default()), &operations, &[], wgl::STATES_MAX);
    tell(key, &found, &answered, report);
}

fn tell(key: &KeyHistory, found: &Search, answered: &[&Call], report: &mut Report) {
    let (check, last, stuck, message) = match found {
        Search::Found => return,
        Search::None { last, stuck } => {
            (Check::NotLinearizable, *last, *stuck, "this answer fits nowhere after what came before it")
        }
        Search::GaveUp { last, stuck } => {
            (Check::Undecided, *last, *stuck, "the search gave up; it came furthest here")
        }
    };
    let stuck = answered.get(stuck);
    let evidence =
        last.and_then(|last| answered.get(last)).into_iter().chain(stuck).map(|call| evidence(call));
    let position = stuck.and_then(|call| match call.asked.ask {
        Ask::Sign { position, .. } | Ask::Approve { position, .. } => Some(position),
        Ask::Grant { .. } | Ask::Release { .. } | Ask::Reserve { .. } => None,
    });
    report.add(key.violation(check, position, message.to_owned(), evidence.collect()));
}

fn evidence(call: &Call) -> Evidence {
    let asked = match &call.asked.ask {
        Ask::Sign { position, payload } => format!("{} to sign {position}, payload {payload}", call.asked.by),
        Ask::Approve { holder, epoch, position, payload } => {
            format!("{holder} under epoch {epoch} for {position}, payload {payload}")
        }
        Ask::Grant { holder, expected_epoch, .. } => {
            format!("the lease after epoch {expected_epoch} for {holder}")
        }
        Ask::Release { holder, epoch, .. } => format!("{holder} to release epoch {epoch}"),
        Ask::Reserve { holder, up_to_height, .. } => format!("{holder} for heights up to {up_to_height}"),
    };
    let answer = match &call.answer {
        Some((answer, seen)) => format!("answered at {} ns: {}", seen.at_ns, answer_text(answer)),
        None => "not answered".to_owned(),
    };
    call.seen.evidence(format!("call {}: {asked}; {answer}", call.asked.call))
}

fn answer_text(answer: &Answer) -> String {
    match answer {
        Answer::Signature {} => "a signature".to_owned(),
        Answer::Approved { repeat: false } => "approved".to_owned(),
        Answer::Approved { repeat: true } => "approved again".to_owned(),
        Answer::Granted { epoch } => format!("granted as epoch {epoch}"),
        Answer::Released {} => "released".to_owned(),
        Answer::Reserved { up_to_height } => format!("reserved up to height {up_to_height}"),
        Answer::AlreadyDone {} => "done already".to_owned(),
        Answer::Denied { rule, message } => format!("denied by R{rule}: {message}"),
        Answer::Refused { message } => format!("refused: {message}"),
        Answer::Unavailable { message } => format!("not done: {message}"),
        Answer::Unknown { message } => format!("unknown: {message}"),
    }
}
