//! The share of a split key, with each kind of request, caller, report and watermark.

use super::samples::{Sample, chain, raw_bytes};
use super::{chain_id, enrolled, key, open, root};
use crate::cosign::{Allowed, Judgment, KeyReport, KeyShare, NoShare, ShareRequest};
use crate::watermark::Mark;
use crate::{Key, TRIAL};
use interlock_core::cometbft::{Content, Timestamp};
use interlock_core::{Protocol, SignerId};
use interlock_disk::Operation;
use interlock_disk::sim::{Fault, FaultKind};
use k256::elliptic_curve::rand_core::OsRng;
use std::sync::Arc;

const PRECOMMIT: Sample = Sample { height: 5, round: 1, kind: 2, block: 1 };
const PREVOTE: Sample = Sample { kind: 1, ..PRECOMMIT };
const PROPOSAL: Sample = Sample { kind: 0, ..PRECOMMIT };
const NEXT_ROUND: Sample = Sample { round: 2, ..PRECOMMIT };
const NEXT_HEIGHT: Sample = Sample { height: 6, ..PRECOMMIT };
const SAMPLES: [Sample; 5] = [PROPOSAL, PREVOTE, PRECOMMIT, NEXT_ROUND, NEXT_HEIGHT];
const TIME: Timestamp = Timestamp { seconds: 1, nanos: 0 };
const THRESHOLD: u16 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Item {
    Trial,
    RawBytes,
    Message(Sample),
    Extension(Sample),
    Garbage,
}

const EXTENDED_VOTE: &[Item] = &[Item::Message(PRECOMMIT), Item::Extension(PRECOMMIT)];
const REQUESTS: [&[Item]; 6] = [
    &[Item::Trial],
    &[Item::RawBytes],
    &[Item::Message(PROPOSAL)],
    &[Item::Message(PREVOTE)],
    &[Item::Message(PRECOMMIT)],
    EXTENDED_VOTE,
];

fn bytes(item: &Item) -> Vec<u8> {
    match item {
        Item::Trial => TRIAL.to_vec(),
        Item::RawBytes => raw_bytes().as_bytes().to_vec(),
        Item::Message(sample) => sample.cometbft(TIME.seconds).sign_bytes(TIME),
        Item::Extension(sample) => sample.cometbft(TIME.seconds).extensions()[0].as_bytes().to_vec(),
        Item::Garbage => [TRIAL, b"!"].concat(),
    }
}

fn request(items: &[Item], caller: Option<SignerId>) -> Result<ShareRequest, NoShare> {
    ShareRequest::parse(&chain_id(), items.iter().map(bytes).collect(), caller)
}

/// Shares of `key(1)`, on machines that always repeat their random bytes.
fn shares() -> Vec<Arc<KeyShare>> {
    let scalar = ed25519_dalek::SigningKey::from_bytes(&[1; 32]).to_scalar().to_bytes();
    let shares = interlock_shares::split(&scalar, THRESHOLD, THRESHOLD.into(), &mut OsRng).unwrap();
    shares.into_iter().map(|share| Arc::new(KeyShare::new(share, THRESHOLD, || Ok([7; 32])))).collect()
}

fn report_of(approved: Sample) -> KeyReport {
    let message = approved.cometbft(TIME.seconds);
    let content = Some(Content { payload: message.intent().payload(), timestamp: TIME });
    KeyReport { active: true, holder: None, is_current: true, approved: Some(message.position()), content }
}

fn reports() -> Vec<Option<KeyReport>> {
    let mut approvals = vec![KeyReport { approved: None, content: None, ..report_of(PRECOMMIT) }];
    for sample in SAMPLES {
        let exact = report_of(sample);
        let later =
            exact.content.map(|content| Content { timestamp: Timestamp { nanos: 1, ..TIME }, ..content });
        let contents =
            [exact.content, later, report_of(sample.rival()).content, report_of(PRECOMMIT).content, None];
        approvals.extend(contents.map(|content| KeyReport { content, ..exact.clone() }));
    }

    let mut reports = vec![None];
    for approval in approvals {
        for (active, is_current) in [(true, true), (true, false), (false, true)] {
            let holders = [None, "alpha".parse().ok(), "beta".parse().ok()];
            reports.extend(
                holders.map(|holder| Some(KeyReport { active, is_current, holder, ..approval.clone() })),
            );
        }
    }
    reports
}

/// Checks 2 and 3 of [`crate::cosign`]. `None`: a later report may allow the request.
fn oracle(items: &[Item], caller: Option<&SignerId>, report: Option<&KeyReport>) -> Option<bool> {
    if items == [Item::Trial] {
        return Some(true);
    }
    let report = report?;
    if !report.active {
        return Some(false);
    }

    if let Item::Message(sample) = items[0] {
        let needed = report_of(sample);
        if report.approved < needed.approved {
            return None;
        }
        if report.approved > needed.approved || Some(report.content?) != needed.content {
            return Some(false);
        }
    }

    let is_holder = caller == report.holder.as_ref();
    let may_ask = |item: &Item| match item {
        Item::RawBytes => is_holder && report.is_current,
        Item::Extension(_) => is_holder,
        _ => true,
    };
    (caller.is_none() || items.iter().all(may_ask)).then_some(true)
}

#[test]
fn a_request_is_one_message_or_a_precommit_with_its_extension() {
    let mut items = REQUESTS.concat();
    items.extend([Item::Extension(NEXT_ROUND), Item::Extension(NEXT_HEIGHT), Item::Garbage]);

    let mut lists = vec![Vec::new()];
    for first in &items {
        lists.extend([vec![*first], [EXTENDED_VOTE, &[*first]].concat()]);
        lists.extend(items.iter().map(|second| vec![*first, *second]));
    }
    for list in lists {
        assert_eq!(request(&list, None).is_ok(), REQUESTS.contains(&&list[..]), "{list:?}");
    }
}

#[test]
fn a_share_is_given_for_exactly_the_requests_that_the_report_allows() {
    let share = shares().remove(0);
    let reports = reports();
    for items in REQUESTS {
        let mut watermark = open(&enrolled(&key(1)), &key(1));
        for caller in [None, "alpha".parse().ok()] {
            for report in reports.iter().map(Option::as_ref) {
                let request = request(items, caller.clone()).unwrap();
                let verdict = match request.judge(report) {
                    Judgment::Yes => Some(true),
                    Judgment::No(_) => Some(false),
                    Judgment::NotYet(_) => None,
                };
                assert_eq!(
                    verdict,
                    oracle(items, caller.as_ref(), report),
                    "{items:?} {caller:?} {report:?}"
                );

                match Arc::clone(&share).allow(request, report, Some(&mut watermark)) {
                    Err(NoShare::OlderNodes(at)) => assert_eq!(report.unwrap().approved, Some(at)),
                    Err(NoShare::NotApproved { asked }) => assert!(report.unwrap().approved < Some(asked)),
                    result => assert_eq!(result.is_ok(), verdict == Some(true), "{items:?} {report:?}"),
                }
            }
        }
    }
}

#[test]
fn a_share_needs_a_durable_mark_in_the_watermark_of_its_own_key() {
    let share = shares().remove(0);
    let ours = key(1);
    for items in REQUESTS {
        let sample = if let Item::Message(sample) = items[0] { Some(sample) } else { None };
        let report = report_of(sample.unwrap_or(PRECOMMIT));
        let allows = |watermark: Option<&mut _>| {
            Arc::clone(&share).allow(request(items, None).unwrap(), Some(&report), watermark).is_ok()
        };

        assert_eq!(allows(None), items == [Item::Trial]);
        for other in [key(2), Key::in_memory(super::secret(1), &chain(Protocol::Generic))] {
            assert_eq!(allows(Some(&mut open(&enrolled(&other), &other))), items == [Item::Trial]);
        }

        let disk = enrolled(&ours);
        let mut watermark = open(&disk, &ours);
        assert!(allows(Some(&mut watermark)), "{items:?}");
        if let Some(sample) = sample {
            let rival = Mark::from(&sample.rival().cometbft(1));
            open(&disk.durable_copy(root()), &ours).check(rival).unwrap_err();

            let mut conflicting = open(&enrolled(&ours), &ours);
            conflicting.begin_mark(rival).unwrap();
            assert!(!allows(Some(&mut conflicting)), "{items:?}");
        }

        disk.inject(Fault::from_now(Operation::SyncData, "watermark", FaultKind::Io));
        watermark.write().unwrap_err();
        assert!(!allows(Some(&mut watermark)), "{items:?}");
    }
}

fn allowed(share: &Arc<KeyShare>, items: &[Item]) -> Allowed {
    let mut watermark = open(&enrolled(&key(1)), &key(1));
    Arc::clone(share)
        .allow(request(items, None).unwrap(), Some(&report_of(PRECOMMIT)), Some(&mut watermark))
        .unwrap()
}

#[test]
fn a_set_has_the_caller_and_as_many_signers_as_the_threshold() {
    let share = shares().remove(0);
    let (_, commitment) = share.begin(TRIAL, &[]).unwrap();
    assert_ne!(share.begin(TRIAL, &[]).unwrap().1, commitment, "nonces never repeat");

    for items in [&[Item::Trial], &[Item::RawBytes], EXTENDED_VOTE] {
        let allowed = allowed(&share, items);
        for sizes in [&[][..], &[0], &[1], &[2], &[3], &[1, 0], &[1, 1], &[1, 2], &[2, 2]] {
            let before: Vec<_> = sizes.iter().map(|size| vec![commitment; *size]).collect();
            for after in 0..3 {
                let fits = |size: &usize| items == [Item::Trial] || matches!((size, after), (1, 1) | (2, 0));
                let expected = sizes.len() == items.len() && !sizes.contains(&0) && sizes.iter().all(fits);
                assert_eq!(
                    allowed.check_set(&before, after).is_ok(),
                    expected,
                    "{items:?} {sizes:?} {after}"
                );
            }
        }
    }
}

#[test]
fn the_parts_of_a_set_give_signatures_of_the_whole_key() {
    let shares = shares();
    let messages = [0, 1].map(|at| bytes(&EXTENDED_VOTE[at]));

    // The request passes each signer, and the parts return the same way.
    let mut sets = [Vec::new(), Vec::new()];
    let mut signers = Vec::new();
    for share in &shares {
        let before = sets.clone();
        let begun = [0, 1].map(|at| share.begin(&messages[at], &before[at]).unwrap());
        (0..2).for_each(|at| sets[at].push(begun[at].1));
        signers.push((allowed(share, EXTENDED_VOTE), begun, before));
    }
    let mut parts = vec![Vec::new(); 2];
    for (cosigner, begun, before) in signers.drain(1..).rev() {
        parts = cosigner.add(begun.into(), &before, &parts).unwrap();
    }

    let (holder, begun, _) = signers.remove(0);
    let signatures = holder.join(begun.into(), &parts, None).unwrap();
    assert!((0..2).all(|at| key(1).public_key().verify(&messages[at], &signatures[at])));
}
