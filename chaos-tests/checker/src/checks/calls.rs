//! Matches answers to calls. Each call has a unique number, and at most one answer of a matching type.

use super::{Seen, of_no_key};
use crate::history::{Answer, Answered, Ask, Asked};
use crate::report::{Check, Report};
use std::collections::BTreeMap;

/// A call, with its answer if there was one.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) asked: Asked,
    pub(crate) seen: Seen,
    pub(crate) answer: Option<(Answer, Seen)>,
}

#[derive(Debug, Default)]
pub(crate) struct Calls {
    calls: BTreeMap<u64, Call>,
}

fn fits(ask: &Ask, answer: &Answer) -> bool {
    match answer {
        Answer::Signature {} | Answer::Refused { .. } => matches!(ask, Ask::Sign { .. }),
        Answer::Approved { .. } => matches!(ask, Ask::Approve { .. }),
        Answer::Granted { .. } => matches!(ask, Ask::Grant { .. }),
        Answer::Released {} => matches!(ask, Ask::Release { .. }),
        Answer::Reserved { .. } => matches!(ask, Ask::Reserve { .. }),
        Answer::AlreadyDone {} => matches!(ask, Ask::Grant { .. } | Ask::Release { .. }),
        Answer::Denied { .. } | Answer::Unavailable { .. } | Answer::Unknown { .. } => true,
    }
}

impl Calls {
    pub(crate) fn ask(&mut self, seen: Seen, asked: &Asked, report: &mut Report) {
        if let Some(before) = self.calls.get(&asked.call) {
            let message = format!("call {} was asked twice", asked.call);
            let evidence = vec![before.seen.evidence("the first"), seen.evidence("the second")];
            report.add(of_no_key(Check::Malformed, message, evidence));
            return;
        }
        report.counts.calls += 1;
        self.calls.insert(asked.call, Call { asked: asked.clone(), seen, answer: None });
    }

    pub(crate) fn answer(&mut self, seen: Seen, answered: &Answered, report: &mut Report) {
        let Answered { call: number, answer } = answered;
        let Some(call) = self.calls.get_mut(number) else {
            let message = format!("call {number} was answered and never asked");
            report.add(of_no_key(Check::Malformed, message, vec![seen.evidence("the answer")]));
            return;
        };
        let problem = if call.answer.is_some() {
            "was answered twice"
        } else if seen.at_ns < call.seen.at_ns {
            "was answered before it was asked"
        } else if !fits(&call.asked.ask, answer) {
            "has an answer to another question"
        } else {
            call.answer = Some((answer.clone(), seen));
            return;
        };
        let message = format!("call {number} {problem}");
        let evidence = vec![call.seen.evidence("the call"), seen.evidence("the answer")];
        report.add(of_no_key(Check::Malformed, message, evidence));
    }

    /// Counts how the calls ended.
    pub(crate) fn count(&self, report: &mut Report) {
        for call in self.calls.values() {
            match call.answer {
                Some((Answer::Refused { .. } | Answer::Denied { .. }, _)) => report.counts.refusals += 1,
                None | Some((Answer::Unknown { .. }, _)) => report.counts.unknown += 1,
                Some(_) => {}
            }
        }
    }

    pub(crate) fn by_key(&self) -> BTreeMap<&str, Vec<&Call>> {
        let mut by_key: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
        for call in self.calls.values() {
            by_key.entry(&call.asked.key).or_default().push(call);
        }
        by_key
    }
}
