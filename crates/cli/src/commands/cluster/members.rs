//! `interlock cluster members|add|remove|replace|set-address`: shows and changes the members, one committed step at a
//! time.

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat, cell, table};
use crate::commands::cluster::args::{AddressArgs, ChangeArgs};
use crate::operator::{OperatorArgs, connect};
use interlock_client::{OperatorClient, OperatorError};
use interlock_proto::v1;
use interlock_proto::v1::change_members_request::Goal;
use serde::Serialize;
use std::time::{Duration, Instant};

/// Pause between two checks of a node that catches up.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// How often a note shows the progress.
const NOTE_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Serialize)]
struct MembersView {
    cluster_id: String,
    /// The ID of a new node must be higher.
    highest_id: u64,
    members: Vec<MemberView>,
}

#[derive(Debug, Serialize)]
struct MemberView {
    id: u64,
    node_id: u64,
    peer_address: String,
    client_address: String,
    role: &'static str,
    silent_ms: Option<u64>,
    behind_entries: Option<u64>,
}

#[derive(Debug, Serialize)]
struct ChangeView {
    stage: &'static str,
    #[serde(flatten)]
    members: MembersView,
}

pub(crate) async fn show(operator: &OperatorArgs, format: OutputFormat) -> Result<(), CliError> {
    output::show(format, &read(connect(operator).await?.members().await?)?, render)
}

pub(super) fn new_member(node_id: u64, addresses: &AddressArgs) -> v1::NewMember {
    let AddressArgs { peer_address, client_address } = addresses;
    v1::NewMember { node_id, peer_address: peer_address.clone(), client_address: client_address.clone() }
}

/// `node_id` is the node that may have to catch up.
pub(super) async fn change(goal: Goal, node_id: u64, args: &ChangeArgs) -> Result<(), CliError> {
    let client = connect(&args.operator).await?;
    let mut has_committed = false;
    let changed = async {
        let stage = steps(&client, &goal, node_id, args, &mut has_committed).await?;
        Ok((stage, read(client.members().await?)?))
    };
    let (stage, members) =
        changed.await.map_err(|error| if has_committed { after_commit(error) } else { error })?;
    if let Some(text) = even_voters_warning(count_voters(&members)) {
        output::note(&text);
    }
    output::show(args.output, &ChangeView { stage, members }, |view| {
        format!("{}\n\n{}", view.stage, render(&view.members))
    })
}

/// An error of the client describes one call. After a committed step, it must not say that nothing was changed.
fn after_commit(error: CliError) -> CliError {
    let CliError::Operator(failure) = &error else { return error };
    let cause = match failure {
        OperatorError::Unknown { .. } => return error,
        OperatorError::Unavailable { message } => format!("guard cluster unavailable: {message}"),
        other => other.to_string(),
    };
    let problem = format!("the steps above are committed, but the command could not finish: {cause}");
    CliError::new(&codes::CHANGE_UNFINISHED, problem)
}

/// Takes all steps, or only the next one with `--one-step`. After an interruption, the same command continues.
async fn steps(
    client: &OperatorClient,
    goal: &Goal,
    node_id: u64,
    args: &ChangeArgs,
    has_committed: &mut bool,
) -> Result<&'static str, CliError> {
    let deadline = Instant::now() + Duration::from_secs(args.timeout);
    let mut last_noted: Option<Instant> = None;
    loop {
        let response = client.change_members(goal).await?;
        let stage = response.stage();
        let (name, text) = stage_words(stage);
        if !matches!(stage, v1::ChangeStage::Done | v1::ChangeStage::CatchingUp) {
            *has_committed = true;
        }
        if stage == v1::ChangeStage::Done || args.one_step {
            return Ok(name);
        }
        if stage != v1::ChangeStage::CatchingUp {
            output::note(text);
            continue;
        }
        let behind = behind_text(response.behind_entries);
        if Instant::now() >= deadline {
            let seconds = args.timeout;
            let problem = format!(
                "node {node_id} did not catch up within {seconds} s ({behind}) and is still a learner"
            );
            return Err(CliError::new(&codes::NOT_CAUGHT_UP, problem));
        }
        if last_noted.is_none_or(|last_noted| last_noted.elapsed() >= NOTE_EVERY) {
            output::note(&format!("{text}: {behind}"));
            last_noted = Some(Instant::now());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn behind_text(behind: u64) -> String {
    match behind {
        u64::MAX => {
            "no answer: check that it runs, and that the other nodes reach its peer address".to_owned()
        }
        0 => "all entries are there; it becomes a voter after it has answered for 3 seconds".to_owned(),
        entries => format!("{entries} entries behind"),
    }
}

/// The name of a stage in JSON, and its text for people.
fn stage_words(stage: v1::ChangeStage) -> (&'static str, &'static str) {
    match stage {
        v1::ChangeStage::Unspecified => ("unknown", "a stage that this release does not know"),
        v1::ChangeStage::Prepared => ("prepared", "the member list is up to date"),
        v1::ChangeStage::Learner => ("learner", "the new node is a learner"),
        v1::ChangeStage::CatchingUp => ("catching-up", "the new node is catching up"),
        v1::ChangeStage::Joint => ("joint", "old and new voters are both required"),
        v1::ChangeStage::NewVoters => ("new-voters", "committed"),
        v1::ChangeStage::Done => ("done", "done"),
    }
}

fn count_voters(view: &MembersView) -> usize {
    view.members.iter().filter(|member| member.role == "voter").count()
}

/// An even number of voters tolerates no more failures than one voter less.
fn even_voters_warning(voters: usize) -> Option<String> {
    match voters {
        2 => Some("2 voters tolerate no failure: if one stops, no key signs. Add a node".to_owned()),
        4.. if voters.is_multiple_of(2) => {
            let (tolerated, fewer) = ((voters - 1) / 2, voters - 1);
            Some(format!(
                "{voters} voters tolerate {tolerated} failed, like {fewer} voters: add or remove a node"
            ))
        }
        _ => None,
    }
}

fn read(response: v1::MembersResponse) -> Result<MembersView, CliError> {
    let members = response.members.iter().map(|member| MemberView {
        id: member.node_id,
        node_id: member.node_id,
        peer_address: member.peer_address.clone(),
        client_address: member.client_address.clone(),
        role: match member.role() {
            v1::MemberRole::Unspecified => "unknown",
            v1::MemberRole::Voter => "voter",
            v1::MemberRole::Learner => "learner",
            v1::MemberRole::Joining => "joining",
            v1::MemberRole::Leaving => "leaving",
        },
        silent_ms: member.silent_ms,
        behind_entries: member.behind_entries,
    });
    Ok(MembersView {
        cluster_id: interlock_proto::cluster_id(&response.cluster_id)?.to_string(),
        highest_id: response.highest_id,
        members: members.collect(),
    })
}

fn render(view: &MembersView) -> String {
    let rows = view.members.iter().map(|member| {
        [
            member.id.to_string(),
            member.role.to_owned(),
            member.peer_address.clone(),
            member.client_address.clone(),
            cell(member.silent_ms),
            cell(member.behind_entries),
        ]
    });
    table(["NODE", "ROLE", "PEERS", "CLIENTS", "SILENT MS", "BEHIND"], rows)
        + &format!("\nhighest used ID {}\n", view.highest_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_command::error::Failure as _;

    /// Bug: "2 voters tolerate no more failures than 1" reads as if one could fail.
    #[test]
    fn an_even_number_of_voters_is_said_plainly() {
        assert!(even_voters_warning(2).unwrap().starts_with("2 voters tolerate no failure"));
        assert!(even_voters_warning(4).unwrap().starts_with("4 voters tolerate 1 failed, like 3 voters"));
        assert_eq!([0, 1, 3, 5].map(even_voters_warning), [const { None }; 4]);
    }

    #[test]
    fn every_member_is_shown_with_its_role_and_its_own_numbers() {
        use v1::MemberRole::{Joining, Learner, Leaving, Unspecified, Voter};
        let member = |(node_id, role): (u64, v1::MemberRole)| v1::Member {
            node_id,
            role: role.into(),
            peer_address: "p:1".into(),
            client_address: "c:2".into(),
            silent_ms: (node_id > 1).then_some(30),
            behind_entries: (node_id > 1).then_some(4),
            disk: None,
        };
        let members = (1..).zip([Voter, Learner, Joining, Leaving, Unspecified]).map(member).collect();
        let view = read(v1::MembersResponse { cluster_id: vec![7; 16], node_id: 1, members, highest_id: 9 });
        let view = view.unwrap();
        assert_eq!(count_voters(&view), 1);
        let text = render(&view).split_whitespace().collect::<Vec<_>>().join(" ");
        let expected = "1 voter p:1 c:2 - - 2 learner p:1 c:2 30 4 3 joining p:1 c:2 30 4 4 leaving p:1 c:2 30 4 \
                        5 unknown p:1 c:2 30 4 highest used ID 9";
        assert!(text.ends_with(expected), "{text}");
    }

    /// Bug: the command printed "committed", and then "nothing was changed".
    #[test]
    fn no_error_after_a_committed_step_says_that_nothing_was_changed() {
        let message = || "cause".to_owned();
        let refusal = interlock_proto::MembersRefusal::Address;
        for failure in [
            OperatorError::Unavailable { message: message() },
            OperatorError::Unknown { message: message() },
            OperatorError::Invalid { message: message() },
            OperatorError::MembersRefused { refusal, message: message() },
        ] {
            let error = after_commit(failure.into());
            let text = format!("{error}: {}", error.hint());
            assert!(text.contains("cause") && !text.contains("nothing"), "{text}");
        }
    }

    #[test]
    fn each_stage_has_its_name_from_the_api_and_a_newer_one_is_not_done() {
        for number in 1..100 {
            let response = v1::ChangeMembersResponse { stage: number, ..Default::default() };
            let in_api = v1::ChangeStage::try_from(number).map_or("UNKNOWN", |stage| stage.as_str_name());
            let expected = in_api.trim_start_matches("CHANGE_STAGE_").to_lowercase().replace('_', "-");
            assert_eq!(stage_words(response.stage()).0, expected);
        }
    }
}
