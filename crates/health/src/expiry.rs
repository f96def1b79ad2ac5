//! Announces what runs out: certificates, tokens, space on a disk, and the last backup.

use crate::kind::Kind;
use crate::problem::{Problem, Severity, Subject};
use interlock_core::events::{DAY_MS, HOUR_MS, TrailHead};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

pub(crate) const DAY_SECONDS: i64 = 86_400;
const SAMPLE_EVERY: Duration = Duration::from_mins(10);
/// Samples between two that are compared: ten minutes, two hours, and a day.
const STEPS: [usize; 3] = [1, 12, 144];

/// A warning from 30 days before an end, and critical from 7. A short life has its last quarter and its last twelfth
/// instead, because tools renew when a third is left.
pub fn urgency(seconds_left: i64, lifetime_seconds: Option<i64>) -> Option<Severity> {
    let is_within = |days: i64, part: i64| {
        seconds_left <= (days * DAY_SECONDS).min(lifetime_seconds.unwrap_or(i64::MAX) / part)
    };
    if is_within(7, 12) { Some(Severity::Critical) } else { is_within(30, 4).then_some(Severity::Warning) }
}

/// One level lower, for an end that stops no key.
pub(crate) fn mild_urgency(seconds_left: i64, lifetime_seconds: Option<i64>) -> Option<Severity> {
    let is_near = urgency(seconds_left, lifetime_seconds)? == Severity::Critical;
    Some(if is_near { Severity::Warning } else { Severity::Advice })
}

/// The certificates of operators and jobs, and the backups.
pub fn assess_upkeep(trail: &TrailHead, now_ms: u64) -> Vec<Problem> {
    let now = (now_ms / 1000).cast_signed();
    let in_use = trail.certificates.iter().filter(|(_, it)| !trail.revoked.contains(&it.serial));
    let certificates = in_use.filter_map(|(owner, certificate)| {
        let left = certificate.until.saturating_sub(now);
        let severity = mild_urgency(left, Some(certificate.until.saturating_sub(certificate.from)))?;
        let when = if left > 0 {
            format!("expires in {} day(s)", left / DAY_SECONDS)
        } else {
            "has expired".to_owned()
        };
        let text = format!("the certificate {when}: renew it and use the new one, or revoke it");
        Some(Problem::new(severity, Kind::CertificateExpires, &Subject::Owner(owner.to_string()), text))
    });
    certificates.chain(assess_backups(trail, now_ms)).collect()
}

/// Backups have stopped if the pause is twice as long as any of the last ones.
fn assess_backups(trail: &TrailHead, now_ms: u64) -> Option<Problem> {
    let backups = &trail.backups_ms;
    let pause_ms = now_ms.saturating_sub(backups.last().copied().or(trail.outline.began_ms)?);
    let longest_ms =
        backups.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max().filter(|_| backups.len() > 3);

    let (severity, limit_ms) = match longest_ms {
        Some(longest_ms) => (Severity::Warning, longest_ms.max(DAY_MS + HOUR_MS).saturating_mul(2)),
        None => (Severity::Advice, 7 * DAY_MS),
    };
    let text =
        format!("no backup was saved for {} days: check or enable interlock-backup.timer", pause_ms / DAY_MS);
    (pause_ms > limit_ms).then(|| Problem::new(severity, Kind::NoBackup, &Subject::Cluster, text))
}

/// The free space of the last three days.
#[derive(Debug, Default)]
pub struct SpaceTrend {
    /// The newest is first.
    samples: VecDeque<u64>,
    sampled_at: Option<Instant>,
}

impl SpaceTrend {
    /// A disk fills if it has lost space in three steps in a row. So one large file is no trend. The slowest of them
    /// counts, with a warning 30 steps before the end.
    pub fn assess(&mut self, node: u64, free_bytes: u64, now: Instant) -> Option<Problem> {
        if self.sampled_at.is_none_or(|at| now.saturating_duration_since(at) >= SAMPLE_EVERY) {
            self.sampled_at = Some(now);
            self.samples.push_front(free_bytes);
            self.samples.truncate(3 * STEPS[2] + 1);
        }
        let steps_left = |step: usize| {
            let loss =
                |back: usize| self.samples.get((back + 1) * step)?.checked_sub(self.samples[back * step]);
            Some((free_bytes.checked_div((0..3).map(loss).min()??)?, step as u64))
        };

        let (left, step) = STEPS.into_iter().filter_map(steps_left).min().filter(|(left, _)| *left < 30)?;
        let severity = if left < 7 { Severity::Critical } else { Severity::Warning };
        let text = format!(
            "its disk will be full in about {}",
            rough_time((left + 1) * step * SAMPLE_EVERY.as_secs())
        );
        Some(Problem::new(severity, Kind::DiskFilling, &Subject::Node(node), text))
    }
}

/// A duration for people.
pub fn rough_time(seconds: u64) -> String {
    match seconds {
        ..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3_600),
        _ => format!("{} days", seconds / 86_400),
    }
}
