//! The text forms of the cause of a move, the note of a freeze, the subject of an alarm, and the key of an export.
//!
//! Rule version 10 stores types for the first three. Older entries have only the text, and so does the API. This file
//! is the only one that reads these texts, so they must not change.

use crate::cause::{Cause, MoveCause};
use crate::command::Action;
use crate::events::{Act, AlarmRecord, Event, Fact, Note, Subject};
use crate::freeze::{Freeze, FreezeNote};
use crate::ids::KeyId;
use crate::text::{KeyName, Reason, SignerId};
use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// The reason of each automatic move starts with this text.
pub const AUTOMATIC: &str = "automatic: ";
/// The failovers of a drill have this reason, or end with [`DRILL_MARK`].
pub const DRILL_REASON: &str = "drill";
pub const DRILL_MARK: &str = " [drill]";
/// As in `incident [not exported, loaded by alpha beta]`.
pub const NOTE_START: &str = " [not exported";
const NOTE_SIGNERS: &str = ", loaded by ";
/// The detail of an export of one key is this text and the name of the key.
pub const EXPORT_OF_KEY: &str = "the signing history of key ";

impl Action {
    /// This command as rule version 9 stores it. A guard node of release 0.4.0 cannot read the types.
    pub fn remove_types(&mut self) {
        match self {
            Self::Handover { cause, .. } => *cause = None,
            Self::Freeze { reason, note, .. } => {
                *reason = Reason::lossy(&Freeze { reason: reason.clone(), note: note.take() }.to_text());
            }
            _ => {}
        }
    }

    /// Whether only rule version 10 can store this command.
    pub fn has_types(&self) -> bool {
        matches!(self, Self::Handover { cause: Some(_), .. } | Self::Freeze { note: Some(_), .. })
    }
}

impl Note {
    /// See [`Action::remove_types`].
    pub fn remove_types(&mut self) {
        if let Self::Alarm(alarm) = self {
            alarm.remove_types();
        }
    }
}

impl MoveCause {
    /// The guard node puts the name of the operator before its reason, so no operator can look like the planner.
    pub fn from_text(reason: &Reason) -> Self {
        let text = reason.as_str();
        if let Some(cause) = text.strip_prefix(AUTOMATIC) {
            return Self::Automatic(Cause::from_text(cause));
        }

        let given = text.split_once(": ").map_or(text, |(_author, given)| given);
        if given == DRILL_REASON || given.ends_with(DRILL_MARK) { Self::Drill } else { Self::Operator }
    }
}

impl Cause {
    fn from_text(text: &str) -> Self {
        for cause in Self::COUNTED.into_iter().chain([Self::NoHolder, Self::Primary]) {
            if text.starts_with(&cause.to_string()) {
                return cause;
            }
        }

        // Each protocol has its own word for the validator node. A cause of an older release counts as a failure.
        let cause = text.split_once(": ").map_or(text, |(cause, _evidence)| cause);
        if cause.ends_with(" disconnected") { Self::NodeGone } else { Self::Unfit }
    }
}

impl FreezeNote {
    /// What follows the reason.
    pub fn to_text(&self) -> String {
        let names: Vec<&str> = self.loaded_by.iter().map(SignerId::as_str).collect();
        let loaded_by = if names.is_empty() { "" } else { NOTE_SIGNERS };
        format!("{NOTE_START}{loaded_by}{}]", names.join(" "))
    }

    /// Splits a reason with its author into the text before the note, and the note. Only an operator can add one.
    pub fn split(text: &str) -> Option<(&str, Self)> {
        let (reason, rest) = text.strip_suffix(']')?.rsplit_once(NOTE_START)?;
        let names = if rest.is_empty() { rest } else { rest.strip_prefix(NOTE_SIGNERS)? };
        let loaded_by = names.split_whitespace().map(|name| name.parse().ok()).collect::<Option<_>>()?;
        reason.starts_with("operator ").then_some((reason, Self { loaded_by }))
    }
}

impl Freeze {
    pub fn from_text(text: &Reason) -> Self {
        match FreezeNote::split(text.as_str()) {
            Some((reason, note)) => Self { reason: Reason::lossy(reason), note: Some(Box::new(note)) },
            None => Self { reason: text.clone(), note: None },
        }
    }

    pub fn to_text(&self) -> String {
        match &self.note {
            Some(note) => format!("{}{}", self.reason, note.to_text()),
            None => self.reason.to_string(),
        }
    }
}

impl Subject {
    /// `id` is the ID of the subject, if it is a key.
    fn from_text(text: &str, id: KeyId) -> Self {
        let known = match text.split_once(' ') {
            Some(("guard", "cluster")) => Some(Self::Cluster),
            Some(("guard", node)) => {
                node.strip_prefix("node ").and_then(|id| id.parse().ok()).map(Self::Node)
            }
            Some(("signer", name)) => name.parse().ok().map(Self::Signer),
            Some(("key", name)) => name.parse().ok().map(|name| Self::Key(name, id)),
            Some(("site", name)) => Some(Self::Site(name.to_owned())),
            Some(("group", name)) => Some(Self::Group(name.to_owned())),
            Some((count, "more key" | "more keys")) => count.parse().ok().map(Self::MoreKeys),
            _ => None,
        };
        known.unwrap_or_else(|| Self::Owner(text.to_owned()))
    }
}

impl AlarmRecord {
    pub fn subject(&self) -> Subject {
        self.typed_subject.clone().unwrap_or_else(|| Subject::from_text(&self.subject_text, self.id.0))
    }

    /// The subject of the incident that this record is a member of. `None`: it is an alarm.
    pub fn incident_subject(&self) -> Option<Subject> {
        if self.typed_subject.is_some() {
            return self.typed_incident.clone();
        }
        let text = self.id.1.strip_prefix("incident ")?.splitn(4, ' ').nth(3)?;
        Some(Subject::from_text(text, self.cause.as_ref()?.0))
    }

    /// See [`Action::remove_types`].
    pub fn remove_types(&mut self) {
        (self.typed_subject, self.typed_incident) = (None, None);
    }

    /// Whether the records are equal, although only one of them may have types.
    pub fn says_the_same(&self, other: &Self) -> bool {
        let (mut one, mut other) = (self.clone(), other.clone());
        one.remove_types();
        other.remove_types();
        one == other
    }
}

impl Event {
    /// The key, if this event is the export of one signing history.
    pub fn exported_key(&self) -> Option<KeyName> {
        let Fact::Act(Act::Export, detail) = &self.fact else { return None };
        detail.as_str().strip_prefix(EXPORT_OF_KEY)?.parse().ok()
    }
}
