//! Adds and ends announcements of planned work for operators.

use crate::alarms::announcements::{announcements, chain_height, command, key_of};
use crate::alarms::health::KeyLook;
use crate::api::Shared;
use crate::api::answer::no_verdict;
use crate::api::operator::many;
use crate::api::request::{invalid, reason};
use crate::common::wall_clock::unix_ms;
use interlock_core::announcement::{Announcement, Announcements, DURATION_MAX_MS, Step, Target};
use interlock_core::{Book, Epoch, Rule, StateName, Verdict};
use interlock_health::Viewpoint;
use interlock_proto::v1::announce_request::{Change, Subject};
use interlock_proto::{ConversionError, Identity, key_id, v1};
use tonic::Status;

const ANNOUNCEMENTS_MAX: usize = 1_000;
const OF_TARGET_MAX: usize = 8;

pub(super) async fn announce(
    shared: &Shared,
    who: &Identity,
    request: &v1::AnnounceRequest,
) -> Result<v1::ChangeResponse, Status> {
    let target = match request.subject.as_ref().ok_or(ConversionError::Missing { field: "subject" })? {
        Subject::All(v1::Nothing {}) => Target::All,
        Subject::KeyId(bytes) => Target::Key(key_id(bytes)?),
        Subject::Signer(name) => Target::Signer(name.parse().map_err(invalid)?),
    };
    let change = request.change.ok_or(ConversionError::Missing { field: "change" })?;
    shared.linearizable().await?;

    let known = announcements(shared);
    let (step, selected) = match change {
        Change::End(v1::Nothing {}) => (Step::End, select_to_end(known.of(&target), &request.reason)?),
        Change::DurationMs(duration_ms) => {
            let announcement = parse(target.clone(), duration_ms, request)?;
            check_room(&known, &announcement)?;
            check_target(shared, &announcement)?;
            (Step::Add, vec![announcement])
        }
    };

    let mut verdict = Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch: Epoch(0), version: 0 };
    for announcement in selected {
        let reason = reason(who, announcement.title.as_str())?;
        verdict =
            shared.proposer.propose(command(shared, announcement, step, reason)).await.map_err(no_verdict)?;
    }
    many::change(key_of(shared, &target), &verdict)
}

fn parse(target: Target, duration_ms: u64, request: &v1::AnnounceRequest) -> Result<Announcement, Status> {
    if !(1..=DURATION_MAX_MS).contains(&duration_ms) {
        return Err(invalid(format!("duration_ms: use 1 to {DURATION_MAX_MS}")));
    }
    if request.reason.len() > Announcement::TITLE_BYTES_MAX {
        return Err(invalid(format!("reason: use at most {} bytes", Announcement::TITLE_BYTES_MAX)));
    }

    let now_ms = unix_ms().ok_or_else(|| Status::failed_precondition("the leader's clock is before 1970"))?;
    Ok(Announcement {
        target,
        title: request.reason.parse().map_err(invalid)?,
        announced_ms: now_ms,
        duration_ms,
        height: request.height,
        began_ms: request.height.is_none().then_some(now_ms),
        ends_at_first_signature: request.ends_at_first_signature,
    })
}

/// A mistyped title is an error: otherwise the operator would rely on pages that do not come.
fn select_to_end(known: &[Announcement], title: &str) -> Result<Vec<Announcement>, Status> {
    let mut selected = known.to_vec();
    selected.retain(|announcement| title.is_empty() || announcement.title.as_str() == title);
    if selected.is_empty() && !known.is_empty() {
        let titles: Vec<&str> = known.iter().map(|announcement| announcement.title.as_str()).collect();
        return Err(invalid(format!(
            "no announcement has this reason: give one of {titles:?}, or none to end all"
        )));
    }
    Ok(selected)
}

fn check_room(known: &Announcements, new: &Announcement) -> Result<(), Status> {
    let of_target = known.of(&new.target);
    let replaces = of_target.iter().any(|old| old.title == new.title);
    if !replaces && (of_target.len() >= OF_TARGET_MAX || known.iter().count() >= ANNOUNCEMENTS_MAX) {
        return Err(Status::failed_precondition(format!(
            "a key or signer can have {OF_TARGET_MAX} announcements, and a cluster {ANNOUNCEMENTS_MAX}: end one first"
        )));
    }
    Ok(())
}

/// Refuses an announcement that would have no effect.
fn check_target(shared: &Shared, announcement: &Announcement) -> Result<(), Status> {
    let has_heights = shared.state.read(|applied| match &announcement.target {
        Target::Signer(name) if !applied.state.keys().any(|(_, record)| record.signers.contains(name)) => {
            Err(invalid(format!("no key has the signer {name}: see `interlock key list`")))
        }
        Target::Signer(_) | Target::All => Ok(false),
        Target::Key(key) => match applied.state.key(*key) {
            Some(record) if record.state.name() != StateName::Retired => {
                Ok(record.policy.lease_ttl_ms.is_none())
            }
            _ => Err(invalid("the key is unknown or retired: see `interlock key list`")),
        },
    })?;

    let Some(height) = announcement.height else { return Ok(()) };
    if !has_heights {
        return Err(invalid("a height needs a key without an identity lease: announce a time instead"));
    }
    match chain_height(&KeyLook::new(&shared.health, Viewpoint::Leader), announcement) {
        // A chain that has halted may have begun its next height.
        Some(reached) if reached > height.saturating_add(1) => Err(invalid(format!(
            "the chain is at height {reached}: give a later height than {height}, or a time"
        ))),
        _ => Ok(()),
    }
}

pub(crate) fn announcements_to_wire(
    book: &Book,
    is_shown: impl Fn(&Target) -> bool,
) -> Vec<v1::Announcement> {
    let to_wire = |announcement: &Announcement| {
        Some(v1::Announcement {
            about: match &announcement.target {
                Target::All => "all keys".to_owned(),
                Target::Key(key) => format!("key {}", book.key(*key)?.name),
                Target::Signer(name) => format!("signer {name}"),
            },
            reason: announcement.title.to_string(),
            duration_ms: announcement.duration_ms,
            height: announcement.height,
            until_ms: announcement.until_ms(),
        })
    };
    book.announcements()
        .iter()
        .filter(|announcement| is_shown(&announcement.target))
        .filter_map(to_wire)
        .collect()
}
