//! The facts about signer processes, apart from their single keys.

use super::{KEYS_AT_ONCE, Monitor, certificate};
use crate::sessions::check_ins::Reported;
use crate::sessions::{Table, of_signer, side_by_side};
use interlock_core::{Holder, KeyId, State};
use interlock_health::{Kind, Problem, ProcessFacts, Subject, assess_start};
use interlock_proto::{Identity, Role};
use interlock_tls::{Expiry, Of, unix_seconds};
use std::time::{Duration, Instant, SystemTime};

/// Number of mistakes that are reported for each process. A signer with a wrong file may have one for each key.
const MISTAKES_MAX: usize = 8;

/// One entry for each connected process.
pub(super) async fn facts(monitor: &Monitor) -> Vec<ProcessFacts> {
    let (now, sessions) = (Instant::now(), &monitor.sessions);
    let silence = Duration::from_millis(monitor.settings.heartbeat_timeout_ms);
    let connected: Vec<Holder> = sessions.read(|table| {
        table.iter().filter(|(_, session)| session.is_there(now)).map(|(holder, _)| holder.clone()).collect()
    });
    let mut all = Vec::new();
    for holder in connected {
        let owner = Identity::new(holder.signer.as_str(), Role::Signer).ok();
        let lifetime = owner
            .and_then(|owner| monitor.admission.certificates.lock().get(&owner).map(|it| it.until - it.from));
        let Some((mut facts, mut keys)) = sessions.read(|table| of_process(table, &holder, lifetime)) else {
            continue;
        };
        // In order, the same mistakes are named at each look, and the state is read faster.
        keys.sort_unstable();
        for some in keys.chunks(KEYS_AT_ONCE) {
            let found = sessions.read(|table| {
                monitor
                    .cluster
                    .state
                    .read(|applied| mistakes(table, &applied.state, (&holder, some), silence))
            });
            facts.mistakes.extend(found);
            facts.mistakes.dedup();
            facts.mistakes.truncate(MISTAKES_MAX);
            tokio::task::yield_now().await;
        }
        all.push(facts);
    }
    all
}

/// What signers and agents report about their next start. Guard nodes tell each other their problems.
pub(super) fn start_problems(monitor: &Monitor) -> Vec<Problem> {
    let signers = monitor.sessions.check_ins.recent().into_iter().filter(|it| it.owner.role == Role::Signer);
    let problem = |Reported { owner, report, .. }| {
        let signer = Subject::Signer(owner.name.parse().ok()?);
        assess_start(&signer, report.certificate_error.as_deref(), report.start_error.as_deref())
    };
    signers.filter_map(problem).collect()
}

/// The usual cause of a missing signer whose certificate is revoked or has expired is that certificate.
pub(super) fn explain_absence(monitor: &Monitor, problems: &mut [Problem]) {
    let now = unix_seconds(SystemTime::now());
    for problem in problems.iter_mut().filter(|problem| problem.kind == Kind::SignerDisconnected) {
        let Subject::Signer(name) = &problem.subject else { continue };
        let Ok(owner) = Identity::new(name.as_str(), Role::Signer) else { continue };
        let Some(last) = monitor.admission.certificates.lock().get(&owner).cloned() else { continue };
        if monitor.tls.trust().revokes_serial(last.serial.as_str()) {
            problem.text += "; its last certificate is revoked";
        } else if last.until < now {
            problem.text += "; its last certificate has expired";
        }
    }
}

fn of_process(
    table: &Table,
    holder: &Holder,
    lifetime_seconds: Option<i64>,
) -> Option<(ProcessFacts, Vec<KeyId>)> {
    let (session, now) = (table.get(holder)?, unix_seconds(SystemTime::now()));
    let expiry = session.certificate_expires_at.map(|at| Expiry { of: Of::Own, at_unix_seconds: at });
    let facts = ProcessFacts {
        signer: holder.signer.clone(),
        mistakes: Vec::new(),
        load_error: session.report.load_error.clone(),
        fork: session.report.fork.clone(),
        certificate: expiry.and_then(|expiry| certificate(&expiry, lifetime_seconds)),
        fork_seconds: session.report.fork.at_unix_seconds.map(|at| at.saturating_sub(now)),
        witness_error: session.report.witness_error.clone(),
        refused_recipient: session.report.refused_recipient.clone(),
        has_wrong_settings: session.report.has_wrong_settings,
        unreadable: session.report.unreadable.clone(),
        token_lifetime_seconds: session.token_lifetime_seconds,
        token_seconds: session.token_expires_at.map(|at| at.saturating_sub(now)),
    };
    Some((facts, session.keys.keys().copied().collect()))
}

/// What is wrong with these keys of a process: another process of its signer serves one too, or it can never use one.
pub(crate) fn mistakes(
    table: &Table,
    state: &State,
    (holder, keys): (&Holder, &[KeyId]),
    silence: Duration,
) -> Vec<String> {
    let unusable = |key: &KeyId| match state.key(*key) {
        None => Some(format!("it has key {key}, which this cluster does not know: check the key file")),
        Some(record) if !record.is_registered(&holder.signer) => {
            Some(format!("it has key {}, but is not registered for it", record.name))
        }
        Some(_) => None,
    };
    let duplicate = duplicate_process(table, (holder, keys), silence, Instant::now());
    duplicate.into_iter().chain(keys.iter().filter_map(unusable).take(MISTAKES_MAX)).collect()
}

fn duplicate_process(
    table: &Table,
    (holder, keys): (&Holder, &[KeyId]),
    silence: Duration,
    now: Instant,
) -> Option<String> {
    of_signer(table, &holder.signer).filter(|(_, session)| session.closed_at.is_none()).nth(1)?;
    let mut pairs = keys.iter().filter_map(|key| {
        side_by_side(table, (&holder.signer, *key), silence, now).filter(|pair| pair.contains(&holder))
    });
    let [one, other] = pairs.next()?;
    Some(format!("two processes with this name serve the same key, {one} and {other}: stop one of them"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, World, holder, report};

    #[test]
    fn two_processes_of_one_signer_are_both_named() {
        let world = World::new();
        let [one, other, beta] = [holder("alpha", 1), holder("alpha", 2), holder("beta", 1)];
        [&one, &other, &beta].into_iter().for_each(|process| world.connect(process, 0, report(Some(9))));
        [&one, &other, &beta].into_iter().for_each(|process| world.hear(process, 9_000, report(Some(9))));
        let told = |process: &Holder, at_ms| {
            let silence = Duration::from_secs(1);
            world.sessions.read(|table| duplicate_process(table, (process, &[KEY]), silence, world.at(at_ms)))
        };
        for process in [&one, &other] {
            let text = told(process, 9_500).unwrap();
            assert!(text.contains(&one.to_string()) && text.contains(&other.to_string()), "{text}");
        }
        assert_eq!(told(&beta, 9_500), None);
        assert_eq!(told(&one, 10_500), None, "silent for a second");
    }
}
