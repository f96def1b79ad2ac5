//! Replays the committed items of a key with the model, in the order of the log. Lease epochs must increase with one
//! holder each, and the model must allow every approval and window.

use super::trails::{Committed, describe};
use super::{KeyHistory, Seen};
use crate::bytes::Digest;
use crate::item::{Item, Mark};
use crate::model::Model;
use crate::position::Position;
use crate::report::{Check, Evidence, Report};
use std::collections::{BTreeMap, HashMap};

/// A committed approval.
#[derive(Debug)]
pub(crate) struct Approval<'a> {
    pub(crate) holder: &'a str,
    pub(crate) epoch: u64,
    pub(crate) item: &'a Committed,
}

/// A committed window, with the record at its start.
#[derive(Debug)]
pub(crate) struct Window<'a> {
    pub(crate) holder: &'a str,
    pub(crate) record: Model,
    pub(crate) item: &'a Committed,
    epoch: u64,
    up_to_height: u64,
    /// The approvals that its holder gave back with the lease. The rest of the window no longer belongs to it.
    given_back: Option<&'a [Mark]>,
}

impl Window<'_> {
    /// Whether its holder could sign at this position.
    pub(crate) fn reaches(&self, position: Position) -> bool {
        let is_kept = |mark: &Mark| mark.position.lane() == position.lane() && position <= mark.position;
        position.height() <= self.up_to_height
            && self.given_back.is_none_or(|marks| marks.iter().any(is_kept))
    }
}

/// The result of replaying the committed items of a key.
#[derive(Debug, Default)]
pub(crate) struct Replay<'a> {
    /// Whether the log starts with the creation of the record.
    pub(crate) is_from_start: bool,
    pub(crate) approvals: HashMap<(Position, Digest), Vec<Approval<'a>>>,
    pub(crate) windows: Vec<Window<'a>>,
    pub(crate) grants: BTreeMap<u64, (&'a str, &'a Committed)>,
    pub(crate) failovers: u64,
    pub(crate) approval_count: u64,
}

struct Replaying<'a, 'r> {
    key: &'a KeyHistory,
    report: &'r mut Report,
    model: Model,
    began: bool,
    replay: Replay<'a>,
    /// The newest items that approved something or moved the lease. Most violations refer to them.
    newest_approval: Option<&'a Seen>,
    newest_lease: Option<(&'a str, &'a Committed)>,
}

pub(crate) fn replay<'a>(key: &'a KeyHistory, items: &[&'a Committed], report: &mut Report) -> Replay<'a> {
    let model = Model::default();
    let replay = Replay::default();
    let mut replaying =
        Replaying { key, report, model, began: false, replay, newest_approval: None, newest_lease: None };
    for &item in items {
        replaying.item(item);
        replaying.model.follow(&item.what);
        replaying.began = true;
    }
    replaying.replay
}

impl<'a> Replaying<'a, '_> {
    fn item(&mut self, item: &'a Committed) {
        match &item.what {
            Item::Added { .. } if self.began => {
                self.wrong(Check::WatermarkBack, None, "the record was created anew".to_owned(), item);
            }
            Item::Added { .. } => self.replay.is_from_start = true,
            Item::Granted { holder, epoch } => self.granted(item, holder, *epoch),
            Item::Released { epoch, given_back } => self.released(item, *epoch, given_back.as_deref()),
            Item::Approved { holder, epoch, position, payload, .. } => {
                self.approved(item);
                let known = self.replay.approvals.entry((*position, *payload)).or_default();
                known.push(Approval { holder, epoch: *epoch, item });
                self.replay.approval_count += 1;
                self.newest_approval = Some(&item.seen);
            }
            Item::Reserved { holder, epoch, up_to_height } => {
                let (holder, up_to_height) = (holder.as_str(), *up_to_height);
                if let Err(refusal) = self.model.clone().reserve(holder, *epoch, up_to_height) {
                    self.wrong(refusal.check, None, refusal.message, item);
                }
                let (record, epoch) = (self.model.clone(), *epoch);
                self.replay.windows.push(Window {
                    holder,
                    record,
                    item,
                    epoch,
                    up_to_height,
                    given_back: None,
                });
            }
            Item::Raised { .. } | Item::Changed { .. } | Item::Denied { .. } | Item::Other { .. } => {}
        }
    }

    fn granted(&mut self, item: &'a Committed, holder: &'a str, epoch: u64) {
        if let Some(current) = self.model.epoch().filter(|current| epoch <= *current) {
            let other = self.replay.grants.get(&epoch).filter(|(other, _)| *other != holder);
            let (check, message) = match other {
                Some((other, _)) => {
                    (Check::TwoHolders, format!("epoch {epoch} went to {other} and to {holder}"))
                }
                None => (Check::EpochBack, format!("epoch {epoch} was granted after epoch {current}")),
            };
            self.wrong(check, None, message, item);
        }
        if self.newest_lease.is_some_and(|(before, _)| before != holder) {
            self.replay.failovers += 1;
        }
        self.newest_lease = Some((holder, item));
        self.replay.grants.entry(epoch).or_insert((holder, item));
    }

    fn released(&mut self, item: &'a Committed, epoch: u64, given_back: Option<&'a [Mark]>) {
        let current = self.model.epoch();
        if current.is_some_and(|current| current != epoch) {
            let message = format!("epoch {epoch} was released while {} was in force", current.unwrap_or(0));
            self.wrong(Check::NotHolder, None, message, item);
        }
        if given_back.is_some() {
            let its = self.replay.windows.iter_mut().filter(|window| window.epoch == epoch);
            its.for_each(|window| window.given_back = given_back);
        }
        for mark in given_back.unwrap_or_default() {
            if !self.model.may_give_back(mark) {
                let message = format!("{} was given back, which lies below the record", mark.position);
                self.wrong(Check::WatermarkBack, Some(mark.position), message, item);
            }
        }
    }

    fn approved(&mut self, item: &'a Committed) {
        let Item::Approved { holder, epoch, position, payload, repeat } = &item.what else { return };
        let (check, message) = match self.model.clone().approve(holder, *epoch, *position, *payload) {
            Ok(is_repeat) if is_repeat == *repeat => return,
            Ok(true) => (Check::FalseRepeat, "approved as new what had been approved before".to_owned()),
            Ok(false) => (Check::FalseRepeat, "approved again what had not been approved before".to_owned()),
            Err(refusal) => (refusal.check, refusal.message),
        };
        self.wrong(check, Some(*position), message, item);
    }

    fn wrong(&mut self, check: Check, position: Option<Position>, message: String, item: &Committed) {
        let lease = self.newest_lease.map(|(_, granted)| granted.evidence());
        let approval = self.newest_approval.map(|seen| seen.evidence("the newest approval before"));
        let other: Option<Evidence> = match check {
            Check::NotHolder | Check::TwoHolders | Check::EpochBack => lease.or(approval),
            _ => approval.or(lease),
        };
        let message = format!("{message} ({})", describe(&item.what));
        let evidence = other.into_iter().chain([item.evidence()]).collect();
        self.report.add(self.key.violation(check, position, message, evidence));
    }
}
