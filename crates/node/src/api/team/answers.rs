//! What a team sees: its keys, their signers, and the guard nodes, on which all keys depend.

use super::{SignerUse, Team};
use crate::alarms::health::{KEYS_AT_ONCE, KeyLook, Monitor};
use crate::api::announcements_to_wire;
use crate::consensus::cluster::Cluster;
use interlock_core::announcement::Target;
use interlock_core::events::{Act, Event, Fact, KeyPrefix};
use interlock_core::fleet::{FleetChange, Process};
use interlock_core::{Action, KeyId, KeyName};
use interlock_health::{Assessment, FirstSeen, Kind, Problem, Subject, Viewpoint};
use interlock_proto::{Identity, Role, v1};
use std::collections::BTreeSet;
use std::time::Instant;

const SHARED_FILES: &str = "its settings have an error: an operator without a limit sees it";

/// A stream shows a team what it shows for each of its keys alone. It goes by names, because keys are added meanwhile.
pub(in crate::api) fn sees_in_stream(cluster: &Cluster, who: &Identity, event: &v1::Event) -> bool {
    if event.key_name.is_empty() {
        return !who.is_limited() || (event.key_id.is_empty() && event.kind() == v1::EventKind::Gap);
    }
    if !who.is_limited() {
        return true;
    }
    cluster.state.read(|applied| {
        let known = KeyName::parse(&event.key_name).ok().and_then(|name| applied.state.key_named(&name));
        who.covers(known.map_or(&event.key_name, |(_, record)| record.name_for_teams()))
    })
}

impl Team {
    pub(crate) fn sees_signer(&self, name: &str) -> bool {
        matches!(self.use_of(name), SignerUse::Own | SignerUse::Shared | SignerUse::Reserved)
    }

    /// The planned work that concerns this team.
    pub(crate) fn announcements(&self) -> Vec<v1::Announcement> {
        self.cluster.state.read(|applied| {
            announcements_to_wire(applied.state.book(), |target| match target {
                Target::Key(key) => self.keys.contains(key),
                Target::Signer(name) => self.sees_signer(name.as_str()),
                Target::All => true,
            })
        })
    }

    /// Whether trouble with this subject concerns the team.
    pub(crate) fn sees(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Cluster | Subject::Node(_) => true,
            Subject::Key(name, _) => self.has_name(name.as_str()),
            Subject::Signer(name) => matches!(self.use_of(name.as_str()), SignerUse::Own | SignerUse::Shared),
            Subject::Owner(owner) => *owner == self.who.to_string(),
            Subject::MoreKeys(_) | Subject::Group(_) | Subject::Site(_) => false,
        }
    }

    /// A text about a shared signer or a site can name keys and signers of other teams.
    pub(crate) fn redact(&self, text: &str) -> String {
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c);
        let mut redacted = String::new();
        for part in text.split_inclusive(is_separator) {
            let word = part.trim_end_matches(is_separator);
            redacted += if self.is_foreign_name(word) { "[other]" } else { word };
            redacted += &part[word.len()..];
        }
        redacted
    }

    /// The files of a shared signer can be those of another team, also for a key that the cluster does not know.
    pub(crate) fn redact_about(&self, subject: &Subject, kind: &str, text: &str) -> String {
        let is_about_files = matches!(
            Kind::from_label(kind),
            Some(Kind::KeysNotLoaded | Kind::SignerMisconfigured | Kind::WouldNotStart)
        );
        match subject {
            Subject::Signer(name) if is_about_files && self.use_of(name.as_str()) == SignerUse::Shared => {
                SHARED_FILES.to_owned()
            }
            _ => self.redact(text),
        }
    }

    fn is_foreign_name(&self, word: &str) -> bool {
        if let Ok(id) = hex::FromHex::from_hex(word) {
            let is_known = self.cluster.state.read(|applied| applied.state.key(KeyId(id)).is_some());
            return is_known && !self.keys.contains(&KeyId(id));
        }
        let Ok(name) = KeyName::parse(word) else { return false };
        if self.cluster.state.read(|applied| applied.state.key_named(&name).is_some()) {
            return !self.has_name(word);
        }
        // A name can be the start of a file name, or the end of a sentence.
        self.use_of(word) == SignerUse::Foreign
            || word.rsplit_once('.').is_some_and(|(stem, _)| self.is_foreign_name(stem))
    }

    /// Leaves the problems and the advice for this team. Returns the number of its idle keys.
    pub(crate) async fn limit_problems(
        &self,
        monitor: &Monitor,
        viewpoint: Viewpoint,
        problems: &mut Vec<Problem>,
        advice: &mut Vec<Problem>,
    ) -> usize {
        let mut all: Vec<Problem> = problems.drain(..).chain(advice.drain(..)).collect();
        let causes: BTreeSet<_> =
            all.iter().filter(|it| self.sees_problem(it)).filter_map(|it| it.cause.clone()).collect();
        all.retain(|it| self.sees_problem(it) || causes.contains(&it.id()));

        // The list of the cluster has a limit, so keys of other teams may have taken the places of these.
        let own = self.assess_keys(monitor, viewpoint).await;
        let listed: BTreeSet<_> = all.iter().map(Problem::id).collect();
        let found = own.problems(Vec::new(), &mut FirstSeen::default(), Instant::now());
        all.extend(found.into_iter().filter(|it| !listed.contains(&it.id())));

        for problem in &mut all {
            problem.text = self.redact_about(&problem.subject, problem.kind.label(), &problem.text);
        }
        all.sort();
        (*advice, *problems) = all.into_iter().partition(Problem::is_advice);
        own.idle_keys()
    }

    fn sees_problem(&self, problem: &Problem) -> bool {
        let has_own_key = problem.keys.iter().any(|name| self.has_name(name.as_str()));
        self.sees(&problem.subject) && (problem.keys.is_empty() || has_own_key)
    }

    async fn assess_keys(&self, monitor: &Monitor, viewpoint: Viewpoint) -> Assessment {
        let look = KeyLook::new(monitor, viewpoint);
        let keys: Vec<KeyId> = self.keys.iter().copied().collect();
        let mut assessment = Assessment::default();
        for some in keys.chunks(KEYS_AT_ONCE) {
            look.check(some, |facts, health| assessment.add_key(facts, health));
            tokio::task::yield_now().await;
        }
        assessment
    }

    pub(in crate::api) fn limit_status(&self, status: &mut v1::NodeStatusResponse) {
        status.announcements = self.announcements();

        status.signers.retain(|signer| self.sees_signer(&signer.signer));
        for signer in &mut status.signers {
            signer.keys.retain(|key| self.has_key(&key.key_id));
            signer.problems = match self.use_of(&signer.signer) {
                SignerUse::Own => signer.problems.iter().map(|text| self.redact(text)).collect(),
                SignerUse::Shared if !signer.problems.is_empty() => vec![SHARED_FILES.to_owned()],
                _ => Vec::new(),
            };
        }
    }

    pub(in crate::api) fn limit_processes(&self, processes: &mut Vec<v1::Process>) {
        let is_node = |process: &v1::Process| process.role == Role::Node.as_str();
        processes
            .retain(|it| is_node(it) || matches!(self.use_of(&it.name), SignerUse::Own | SignerUse::Shared));

        for process in processes {
            process.request = None;
            process.team_names.retain(|name| self.who.covers(name));
            process.stop_reason = process.stop_reason.take().map(|text| self.redact(&text));
            let is_own = !is_node(process) && self.use_of(&process.name) == SignerUse::Own;
            if let Some(report) = process.report.as_mut().filter(|_| !is_own) {
                report.start_error = report.start_error.take().map(|_| SHARED_FILES.to_owned());
            }
        }
    }

    /// An event of the trail as the team sees it. `None`: it does not.
    pub(in crate::api) fn limit_event(&self, mut event: Event) -> Option<Event> {
        if let Fact::Epochs(_, sheets) = &mut event.fact {
            sheets.retain(|sheet| self.has_key_with(sheet.key));
            return (!sheets.is_empty()).then_some(event);
        }
        if !self.sees_event(&event) {
            return None;
        }
        if let Fact::Alarm(alarm) = &mut event.fact {
            alarm.text = self.redact_about(&alarm.subject(), &alarm.id.1, &alarm.text);
        }
        Some(event)
    }

    fn has_key_with(&self, prefix: KeyPrefix) -> bool {
        let mut lowest = KeyId([0; 32]);
        lowest.0[..8].copy_from_slice(&prefix.0.to_be_bytes());
        self.keys.range(lowest..).next().is_some_and(|key| KeyPrefix::from(*key) == prefix)
    }

    fn sees_event(&self, event: &Event) -> bool {
        if let Some(name) = &event.key_name {
            return self.has_name(name.as_str());
        }
        if let Some(key) = event.key {
            return self.keys.contains(&key);
        }

        match &event.fact {
            Fact::Alarm(alarm) => self.sees(&alarm.subject()),
            Fact::Command(command, _) => match &command.action {
                Action::SetMaintenance { signer, .. } => self.sees(&Subject::Signer(signer.clone())),
                Action::Announce { announcement, .. } => match &announcement.target {
                    Target::Signer(signer) => self.sees(&Subject::Signer(signer.clone())),
                    target => *target == Target::All,
                },
                Action::Fleet(change) => match &**change {
                    FleetChange::SetHomes(signer, _)
                    | FleetChange::GrantStop { process: Process::Signer(signer), .. }
                    | FleetChange::EndStop { process: Process::Signer(signer), .. } => {
                        self.use_of(signer.as_str()) == SignerUse::Own
                    }
                    _ => false,
                },
                action => matches!(action, Action::SetAutomation { .. }),
            },
            // An export that names no key may include the keys of this team.
            Fact::Act(Act::Export, _) => event.exported_key().is_none_or(|name| self.has_name(name.as_str())),
            // Races are counted for all teams together.
            Fact::Repeats { are_races, .. } => !are_races,
            fact => matches!(fact, Fact::Act(..) | Fact::Restored { .. }),
        }
    }
}
