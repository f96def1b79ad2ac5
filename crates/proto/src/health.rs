//! Conversions of the reports of signers, and of problems.

use crate::{ConversionError, any_position_from_wire, any_position_to_wire, key_id, v1};
use interlock_core::{KeyId, SignerId};
use interlock_health::{
    Fault, ForkReport, KeyReport, Problem, RefusalCause, Refusals, SeenCopy, ShareAnswer, Shares,
    SignerReport, Unreadable, one_line,
};
use std::time::Duration;

const FAULTS: [(Fault, v1::KeyFault); 3] = [
    (Fault::Watermark, v1::KeyFault::Watermark),
    (Fault::KeyStore, v1::KeyFault::KeyStore),
    (Fault::NoPrivateKey, v1::KeyFault::NoPrivateKey),
];
const ANSWERS: [(ShareAnswer, v1::ShareAnswer); 5] = [
    (ShareAnswer::Valid, v1::ShareAnswer::Valid),
    (ShareAnswer::Missing, v1::ShareAnswer::Missing),
    (ShareAnswer::Refused, v1::ShareAnswer::Refused),
    (ShareAnswer::Invalid, v1::ShareAnswer::Invalid),
    (ShareAnswer::Mismatch, v1::ShareAnswer::Mismatch),
];

pub(crate) fn to_wire<T: PartialEq + Copy, W: Into<i32> + Copy>(table: &[(T, W)], value: Option<T>) -> i32 {
    table.iter().find(|(known, _)| Some(*known) == value).map_or(0, |(_, wire)| (*wire).into())
}

/// `None` also for a value of a later release.
pub(crate) fn from_wire<T: Copy, W: Into<i32> + Copy>(table: &[(T, W)], wire: i32) -> Option<T> {
    table.iter().find(|(_, known)| (*known).into() == wire).map(|(value, _)| *value)
}

pub fn signer_report_to_wire(report: &SignerReport) -> v1::SignerReport {
    let cosigner = |(name, answer): (&SignerId, &Option<ShareAnswer>)| v1::CosignerStatus {
        signer: name.to_string(),
        answer: to_wire(&ANSWERS, *answer),
    };
    let details = |(key, report): (&KeyId, &KeyReport)| v1::KeyDetails {
        key_id: key.0.to_vec(),
        fault: to_wire(&FAULTS, report.fault),
        refusals: report.refusals.as_ref().map(|refusals| v1::Refusals {
            count: refusals.count,
            lost: refusals.lost,
            position: refusals.position.map(any_position_to_wire),
            text: refusals.text.clone(),
            rule: match refusals.cause {
                Some(RefusalCause::Rule(rule)) => Some(rule),
                _ => None,
            },
        }),
        threshold: report.shares.as_ref().map_or(0, |shares| shares.threshold.into()),
        cosigners: report.shares.iter().flat_map(|shares| &shares.cosigners).map(cosigner).collect(),
        cosigner_only: report.is_cosigner_only,
        late: report.is_late,
        too_long: report.too_long.clone(),
        old_shares: report.has_old_shares,
        node_error: report.node_error.clone(),
        copy_height: report.copy.map_or(0, |copy| copy.height),
        waits_for_copy: report.copy.is_some_and(|copy| copy.may_still_sign),
    };
    v1::SignerReport {
        disk_failed: report.disk_failed,
        takes_trials: report.takes_trials,
        takes_no_lease: report.takes_no_lease,
        load_error: report.load_error.clone(),
        version: report.version.clone(),
        fork_advice: report.fork.advice.clone(),
        fork_at: report.fork.at_unix_seconds,
        witness_error: report.witness_error.clone(),
        refused_recipient: report.refused_recipient.clone(),
        has_wrong_settings: report.has_wrong_settings,
        client_asks: report.client_asks,
        unreadable_request: report.unreadable.as_ref().map(|it| it.example.clone()),
        unreadable_duty: report.unreadable.as_ref().is_some_and(|it| it.costs_duties),
        fork_conflict: report.fork.conflict.clone(),
        keys: report.keys.iter().map(details).collect(),
    }
}

/// The texts in the result are safe to print.
pub fn signer_report_from_wire(wire: &v1::SignerReport) -> Result<SignerReport, ConversionError> {
    let keys = wire.keys.iter().map(|key| Ok((key_id(&key.key_id)?, key_report(key)?)));
    Ok(SignerReport {
        disk_failed: wire.disk_failed,
        takes_trials: wire.takes_trials,
        takes_no_lease: wire.takes_no_lease,
        load_error: wire.load_error.as_deref().map(one_line),
        version: wire.version.as_deref().map(one_line),
        witness_error: wire.witness_error.as_deref().map(one_line),
        refused_recipient: wire.refused_recipient.as_deref().map(one_line),
        has_wrong_settings: wire.has_wrong_settings,
        client_asks: wire.client_asks,
        unreadable: (wire.unreadable_request.as_deref())
            .map(|example| Unreadable { example: one_line(example), costs_duties: wire.unreadable_duty }),
        fork: ForkReport {
            at_unix_seconds: wire.fork_at,
            advice: wire.fork_advice.as_deref().map(one_line),
            conflict: wire.fork_conflict.as_deref().map(one_line),
        },
        keys: keys.collect::<Result<_, ConversionError>>()?,
    })
}

fn key_report(wire: &v1::KeyDetails) -> Result<KeyReport, ConversionError> {
    let refusals = |wire: &v1::Refusals| {
        let position = wire.position.as_ref().map(|at| any_position_from_wire(Some(at))).transpose()?;
        let cause = wire.rule.map(RefusalCause::Rule);
        Ok(Refusals { count: wire.count, lost: wire.lost, position, text: one_line(&wire.text), cause })
    };
    // No signer has an invalid name, so such a cosigner gives no share.
    let cosigner = |wire: &v1::CosignerStatus| {
        Some((SignerId::parse(&wire.signer).ok()?, from_wire(&ANSWERS, wire.answer)))
    };
    let shares = (wire.threshold > 0).then(|| Shares {
        threshold: u16::try_from(wire.threshold).unwrap_or(u16::MAX),
        cosigners: wire.cosigners.iter().filter_map(cosigner).collect(),
    });
    Ok(KeyReport {
        fault: from_wire(&FAULTS, wire.fault),
        refusals: wire.refusals.as_ref().map(refusals).transpose()?,
        shares,
        is_cosigner_only: wire.cosigner_only,
        is_late: wire.late,
        too_long: wire.too_long.as_deref().map(one_line),
        has_old_shares: wire.old_shares,
        node_error: wire.node_error.as_deref().map(one_line),
        copy: (wire.copy_height > 0)
            .then_some(SeenCopy { height: wire.copy_height, may_still_sign: wire.waits_for_copy }),
    })
}

pub fn problem_to_wire(problem: &Problem) -> v1::Problem {
    v1::Problem {
        kind: problem.kind.label().to_owned(),
        severity: problem.severity.name().to_owned(),
        about: problem.subject.to_string(),
        text: problem.text.clone(),
        lasted_ms: problem.lasted.map(millis),
        page: problem.kind.page().to_owned(),
        cause_kind: problem.cause.as_ref().map(|(kind, _)| kind.label().to_owned()),
        cause_about: problem.cause.as_ref().map(|(_, subject)| subject.to_string()),
    }
}

/// A duration as fields in milliseconds have it.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The same for a field of 32 bits. No sum of such durations can overflow.
pub fn short_millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::Position;

    #[test]
    fn a_report_arrives_whole_and_its_texts_stay_one_line() {
        let answers = ANSWERS.map(|(answer, _)| Some(answer)).into_iter().chain([None]);
        let names = (0..).map(|number| SignerId::parse(&format!("s{number}")).unwrap());
        let shares = Shares { threshold: 2, cosigners: names.zip(answers).collect() };
        let refusals = Refusals {
            count: 5,
            lost: 3,
            position: Some(Position::Generic([1, 2, 3])),
            text: "R13".into(),
            cause: Some(RefusalCause::Rule(13)),
        };
        let of_fault = |(number, (fault, _)): (u8, (Fault, _))| {
            let (refusals, shares) = (Some(refusals.clone()), (number > 0).then(|| shares.clone()));
            (
                KeyId([number; 32]),
                KeyReport {
                    node_error: Some("refused".into()),
                    fault: Some(fault),
                    refusals,
                    shares,
                    is_cosigner_only: number > 1,
                    is_late: number > 0,
                    too_long: (number > 0).then(|| "at most 1 byte".to_owned()),
                    has_old_shares: number == 1,
                    copy: (number > 0).then_some(SeenCopy { height: 7, may_still_sign: number > 1 }),
                },
            )
        };
        let keys = (0..).zip(FAULTS).map(of_fault).collect();
        let report = SignerReport {
            refused_recipient: Some("0x01 instead of 0x02".into()),
            has_wrong_settings: true,
            client_asks: Some(false),
            unreadable: Some(Unreadable { example: "BLOCK_V2".into(), costs_duties: true }),
            witness_error: Some("blind".into()),
            takes_trials: true,
            takes_no_lease: true,
            disk_failed: true,
            load_error: Some("a b".into()),
            keys,
            version: Some("1".into()),
            fork: ForkReport {
                at_unix_seconds: Some(7),
                advice: Some("set it".into()),
                conflict: Some("it differs".into()),
            },
        };
        let mut wire = signer_report_to_wire(&report);
        wire.load_error = Some("a\u{1b}b".into());
        assert_eq!(signer_report_from_wire(&wire), Ok(report));
        wire.keys[0].key_id.pop();
        signer_report_from_wire(&wire).unwrap_err();
    }
}
