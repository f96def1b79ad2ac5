//! Reads a history line by line, and checks it at the end.

use crate::checks::calls::Calls;
use crate::checks::replay::replay;
use crate::checks::trails::Trails;
use crate::checks::{
    KeyHistory, Seen, Signature, answers, approvals, leases, linear, liveness, of_no_key, signatures,
};
use crate::history::{Begin, Clock, Event, FORMAT, Floors, Key, LeaseSeen, Line, Phase, Scheme, Signed};
use crate::jsonl::Reader;
use crate::report::{Check, Report};
use crate::signbytes::bls::{self, Claim};
use crate::signbytes::{self, Message};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;
use std::sync::Arc;

/// Judges one history.
#[derive(Debug, Default)]
pub struct Checker {
    report: Report,
    begin: Option<Begin>,
    ended: bool,
    healed: Option<Seen>,
    keys: BTreeMap<String, KeyHistory>,
    /// Signatures that are verified together at the end, with their keys.
    unverified: Vec<(String, Signature, Claim)>,
    calls: Calls,
    trails: Trails,
    /// Shared copies of texts that repeat often.
    texts: BTreeSet<Arc<str>>,
}

/// Checks a file. An unreadable line is a violation.
///
/// # Errors
/// If the file cannot be opened.
pub fn check_file(path: &Path) -> io::Result<Report> {
    let mut checker = Checker::default();
    for line in Reader::new(BufReader::new(File::open(path)?)) {
        match line {
            Ok(line) => checker.add(&line),
            Err(error) => checker.malformed(error.to_string(), None),
        }
    }
    Ok(checker.finish())
}

impl Checker {
    pub fn add(&mut self, line: &Line) {
        self.report.counts.lines += 1;
        let seen =
            Seen { line: self.report.counts.lines, at_ns: line.at_ns, source: self.text(&line.source) };
        let begins = matches!(line.event, Event::Begin(_));
        if begins != self.begin.is_none() {
            let message = if begins { "it begins twice" } else { "it does not say by what it is judged" };
            self.malformed(message.to_owned(), Some(&seen));
        }
        if self.ended {
            self.malformed("there is a line after its end".to_owned(), Some(&seen));
        }
        self.event(seen, &line.event);
    }

    fn event(&mut self, seen: Seen, event: &Event) {
        match event {
            Event::Begin(begin) => self.begin(&seen, begin),
            Event::Key(key) => self.key(seen, key),
            Event::Asked(asked) => {
                if self.knows(&asked.key, &seen) {
                    self.calls.ask(seen, asked, &mut self.report);
                }
            }
            Event::Answered(answered) => self.calls.answer(seen, answered, &mut self.report),
            Event::Signed(signed) => self.signed(seen, signed, false),
            Event::SignedElsewhere(signed) => self.signed(seen, signed, true),
            Event::Applied(applied) => {
                if applied.key.as_ref().is_none_or(|key| self.knows(key, &seen)) {
                    self.trails.add(seen, applied, &mut self.report);
                }
            }
            Event::Trail(trail) => self.trails.add_reach(seen, trail, &mut self.report),
            Event::Lease(lease) => self.lease(seen, lease),
            Event::Fault(fault) => {
                self.report.counts.faults += u64::from(fault.phase == Phase::Begin);
            }
            Event::Healed {} => match &self.healed {
                Some(_) => self.malformed("it is healed twice".to_owned(), Some(&seen)),
                None => self.healed = Some(seen),
            },
            Event::End {} => self.ended = true,
        }
    }

    fn begin(&mut self, seen: &Seen, begin: &Begin) {
        if begin.format != FORMAT {
            let message = format!("its format is {}, not {FORMAT}", begin.format);
            self.malformed(message, Some(seen));
        }
        if self.begin.is_none() {
            self.report.what.clone_from(&begin.what);
            self.begin = Some(begin.clone());
        }
    }

    fn key(&mut self, seen: Seen, key: &Key) {
        if self.keys.contains_key(&key.key) {
            return self.malformed(format!("key {} is described twice", key.key), Some(&seen));
        }
        let history = KeyHistory {
            key: key.clone(),
            seen,
            signatures: Vec::new(),
            signatures_elsewhere: Vec::new(),
            leases: Vec::new(),
        };
        self.keys.insert(key.key.clone(), history);
    }

    fn signed(&mut self, seen: Seen, signed: &Signed, is_elsewhere: bool) {
        let holder = self.text(&signed.holder);
        if !self.knows(&signed.key, &seen) {
            return;
        }
        let Some(key) = self.keys.get(&signed.key) else { return };
        let sign_bytes = &signed.sign_bytes.0;
        let message = match signbytes::message(&key.key, sign_bytes) {
            Ok(message) => message,
            Err(error) => {
                let evidence = vec![seen.evidence(format!("{holder} signed {}", signed.sign_bytes))];
                let violation = key.violation(Check::BadSignature, None, error.to_string(), evidence);
                return self.report.add(violation);
            }
        };
        let signature = Signature { seen, holder, message, is_elsewhere };
        match (key.key.scheme, message) {
            // The root of any other object is unknown here, so the signature counts as invalid.
            (Scheme::EthereumBls, Message::Guarded { payload, .. }) => {
                let claim = Claim::new(&key.key.public_key.0, payload, &signed.signature.0);
                self.unverified.push((signed.key.clone(), signature, claim));
            }
            _ => {
                let is_valid = signbytes::verify(&key.key, sign_bytes, &signed.signature.0);
                self.verified(&signed.key, signature, is_valid);
            }
        }
    }

    fn verified(&mut self, key: &str, signature: Signature, is_valid: bool) {
        let Some(key) = self.keys.get_mut(key) else { return };
        if is_valid && signature.is_elsewhere {
            return key.signatures_elsewhere.push(signature);
        }
        if is_valid {
            self.report.counts.signatures += 1;
            key.signatures.push(signature);
            return;
        }
        let message = format!("the signature does not verify under {}", key.key.public_key);
        self.report.add(key.violation(Check::BadSignature, None, message, vec![signature.evidence()]));
    }

    fn verify_together(&mut self) {
        let unverified = std::mem::take(&mut self.unverified);
        let wrong = bls::false_ones(&unverified.iter().map(|(_, _, claim)| claim).collect::<Vec<_>>());
        for (number, (key, signature, _)) in unverified.into_iter().enumerate() {
            self.verified(&key, signature, !wrong.contains(&number));
        }
    }

    fn lease(&mut self, seen: Seen, lease: &LeaseSeen) {
        if self.knows(&lease.key, &seen)
            && let Some(key) = self.keys.get_mut(&lease.key)
        {
            key.leases.push((seen, lease.clone()));
        }
    }

    fn knows(&mut self, key: &str, seen: &Seen) -> bool {
        let known = self.keys.contains_key(key);
        if !known {
            self.malformed(format!("nothing describes key {key}"), Some(seen));
        }
        known
    }

    fn text(&mut self, text: &str) -> Arc<str> {
        if let Some(known) = self.texts.get(text) {
            return Arc::clone(known);
        }
        let new: Arc<str> = text.into();
        self.texts.insert(Arc::clone(&new));
        new
    }

    fn malformed(&mut self, message: String, seen: Option<&Seen>) {
        let evidence = seen.map(|seen| seen.evidence("this line")).into_iter().collect();
        self.report.add(of_no_key(Check::Malformed, message, evidence));
    }

    /// Judges what was taken.
    #[must_use]
    pub fn finish(mut self) -> Report {
        if !self.ended {
            self.malformed("it does not end: something may be missing".to_owned(), None);
        }
        self.verify_together();
        let clock = self.begin.as_ref().map_or(Clock::Shared, |begin| begin.clock);
        self.report.counts.keys = self.keys.len() as u64;
        self.report.counts.nodes = self.trails.node_count();
        self.calls.count(&mut self.report);
        self.trails.check(&mut self.report);
        let (items, calls) = (self.trails.by_key(), self.calls.by_key());
        for (name, key) in &self.keys {
            let report = &mut self.report;
            let items = items.get(name.as_str()).map(Vec::as_slice).unwrap_or_default();
            let calls = calls.get(name.as_str()).map(Vec::as_slice).unwrap_or_default();
            let replay = replay(key, items, report);
            report.counts.failovers += replay.failovers;
            report.counts.approvals += replay.approval_count;
            signatures::check(key, report);
            approvals::check(key, &replay, clock, report);
            leases::check(key, &replay, report);
            answers::check(key, calls, &replay, report);
            linear::check(key, calls, items, &replay, clock, report);
            liveness::check(key, self.healed.as_ref(), report);
        }
        let floors = self.begin.map(|begin| begin.floors).unwrap_or_default();
        check_floors(&floors, &mut self.report);
        self.report
    }
}

/// If too little happened, the run proves nothing about safety.
fn check_floors(floors: &Floors, report: &mut Report) {
    let counts = &report.counts;
    let compared = [
        ("signatures", counts.signatures, floors.signatures),
        ("failovers", counts.failovers, floors.failovers),
        ("refusals", counts.refusals, floors.refusals),
    ];
    for (what, actual, least) in compared {
        if actual < least {
            let message = format!("{actual} {what}, at least {least} were to be");
            report.add(of_no_key(Check::TooFew, message, Vec::new()));
        }
    }
}
