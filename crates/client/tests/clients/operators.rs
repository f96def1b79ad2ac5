//! Requests of operators: what is sent, what is repeated, and what an error says about the outcome.

use crate::scripted::{Nodes, denied, lost, not_leader};
use futures::{FutureExt as _, StreamExt as _, stream};
use interlock_client::fake_guard::PATIENCE;
use interlock_client::{Change, KeySelector, OperatorClient, OperatorError, Rules};
use interlock_core::{Epoch, KeyId, Rule};
use interlock_proto::v1::{change_response, failover_response, raise_rules_response};
use interlock_proto::{MembersRefusal, Role, v1};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tonic::{Code, Status, Streaming};

const KEY: KeyId = KeyId([4; 32]);
const CHANGE: Change = Change { key: KEY, already: false, epoch: Epoch(5), version: 8 };

fn change(outcome: Option<change_response::Outcome>) -> v1::ChangeResponse {
    v1::ChangeResponse { key_id: KEY.0.to_vec(), outcome }
}

fn changed() -> v1::ChangeResponse {
    change(Some(change_response::Outcome::Done(v1::Done { already: false, epoch: 5, version: 8 })))
}

fn word<T>(result: &Result<T, OperatorError>) -> &'static str {
    match result {
        Ok(_) => "done",
        Err(OperatorError::Unavailable { .. }) => "unavailable",
        Err(OperatorError::Unknown { .. }) => "unknown",
        Err(OperatorError::Denied { after_unknown: false, .. }) => "refused",
        Err(OperatorError::Denied { after_unknown: true, .. }) => "refused, perhaps applied",
        Err(OperatorError::NotRunOut { .. }) => "may still run",
        Err(OperatorError::NotAuthorised { .. }) => "not permitted",
        Err(OperatorError::MembersRefused { .. }) => "members refused",
        Err(OperatorError::Invalid { .. }) => "invalid",
    }
}

/// Only the method of the change exists, so a call of another one fails.
#[tokio::test]
async fn each_change_of_state_calls_its_own_method_with_the_version_that_was_seen() {
    for method in ["FreezeKey", "UnfreezeKey", "RetireKey", "RemoveKey"] {
        let nodes = Nodes::start(1).await;
        let asked = nodes.in_turn::<v1::FreezeKeyRequest, _>(method, vec![Ok(changed())]);
        let client = nodes.operator();
        let done = match method {
            "FreezeKey" => client.freeze(KEY, 7, "why").await,
            "UnfreezeKey" => client.unfreeze(KEY, 7, "why").await,
            "RetireKey" => client.retire(KEY, 7, "why").await,
            _ => client.remove(KEY, 7, "why").await,
        };
        assert_eq!(done, Ok(CHANGE), "{method}");
        let expected =
            v1::FreezeKeyRequest { key_id: KEY.0.to_vec(), expected_version: 7, reason: "why".to_owned() };
        assert_eq!(asked.last(), expected, "{method}");
    }
}

#[tokio::test]
async fn the_error_of_a_change_says_whether_it_may_have_happened() {
    let nodes = Nodes::start(1).await;
    let client = nodes.operator();
    let refusal = || Ok(change(Some(change_response::Outcome::Denied(denied(36)))));
    let status = |code| Err(Status::new(code, "scripted"));
    for (answers, expected) in [
        (vec![refusal()], "refused"),
        (vec![Err(not_leader(None)), refusal()], "refused"),
        (vec![Err(lost()), refusal()], "refused, perhaps applied"),
        (vec![Err(lost()), Err(not_leader(None)), refusal()], "refused, perhaps applied"),
        (vec![status(Code::Internal), status(Code::ResourceExhausted), Ok(changed())], "done"),
        (vec![Ok(change(None))], "unknown"),
        (vec![Ok(v1::ChangeResponse { key_id: Vec::new(), ..changed() })], "unknown"),
        (vec![status(Code::PermissionDenied)], "not permitted"),
        (vec![status(Code::Unauthenticated)], "not permitted"),
        (vec![Err(lost()), status(Code::PermissionDenied)], "unknown"),
        (vec![status(Code::InvalidArgument)], "invalid"),
        (vec![status(Code::NotFound)], "invalid"),
        (vec![status(Code::AlreadyExists)], "invalid"),
        (vec![status(Code::FailedPrecondition)], "invalid"),
        (vec![status(Code::OutOfRange)], "invalid"),
        (vec![status(Code::Unimplemented)], "invalid"),
        // The answer of a port for peers. The search for the leader continues.
        (vec![Err(Status::unimplemented("")), refusal()], "refused"),
    ] {
        let script = format!("{answers:?}");
        nodes.in_turn::<v1::FreezeKeyRequest, _>("FreezeKey", answers);
        assert_eq!(word(&client.freeze(KEY, 7, "why").await), expected, "{script}");
    }
}

#[tokio::test]
async fn a_read_never_has_an_unknown_outcome() {
    let nodes = Nodes::start(1).await;
    let key = KeySelector::Id(KEY);
    let script = |answers| nodes.in_turn::<v1::GetKeyRequest, v1::GetKeyResponse>("ShowKey", answers);
    script(vec![Err(lost()), Err(Status::not_found("unknown key"))]);
    assert_eq!(word(&nodes.operator().show_key(&key).await), "invalid");
    script(vec![Err(lost())]);
    let hurried =
        OperatorClient::new(nodes.channels(Role::Operator, &nodes.endpoints), Duration::from_millis(300));
    assert_eq!(word(&hurried.show_key(&key).await), "unavailable");
}

#[tokio::test]
async fn a_list_has_the_keys_of_all_pages_or_says_that_it_has_not() {
    let nodes = Nodes::start(1).await;
    let pages = |fails_after: Option<u8>| {
        nodes.on("ListKeys", move |_, request: &v1::ListKeysRequest| {
            let after = request.after_key_id.as_ref().map_or(0, |id| id[0]);
            if Some(after) == fails_after {
                return Err(Status::permission_denied("revoked"));
            }
            let key = |number| v1::Key { key_id: vec![number; 32], ..Default::default() };
            let keys = (after + 1..=7).take(3).map(key).collect();
            Ok(v1::ListKeysResponse { keys, more: after + 3 < 7, ..Default::default() })
        })
    };
    let numbers = |list: v1::ListKeysResponse| {
        (list.keys.iter().map(|key| key.key_id[0]).collect::<Vec<_>>(), list.more)
    };
    let client = nodes.operator();
    pages(None);
    assert_eq!(numbers(client.list_keys().await.unwrap()), ((1..=7).collect(), false));
    assert_eq!(numbers(client.list_keys_within(10 * PATIENCE).await.unwrap()), ((1..=7).collect(), false));
    assert_eq!(numbers(client.list_keys_within(Duration::ZERO).await.unwrap()), (vec![1, 2, 3], true));
    pages(Some(6));
    assert_eq!(word(&client.list_keys().await), "not permitted");
}

/// A second copy would raise the rules by two versions, which cannot be undone.
#[tokio::test]
async fn rules_are_raised_again_only_if_nothing_was_committed() {
    let nodes = Nodes::start(1).await;
    let client = nodes.operator();
    let answer = |outcome| Ok(v1::RaiseRulesResponse { outcome });
    let raised =
        answer(Some(raise_rules_response::Outcome::InForce(v1::RulesInForce { rules: 4, already: false })));
    let script = |first| nodes.in_turn::<v1::RaiseRulesRequest, _>("RaiseRules", vec![first, raised.clone()]);
    script(Err(not_leader(None)));
    assert_eq!(client.raise_rules().await, Ok(Rules { version: 4, already: false }));
    for (first, expected) in [
        (Err(lost()), "unknown"),
        (answer(None), "unknown"),
        (answer(Some(raise_rules_response::Outcome::Denied(denied(40)))), "refused"),
    ] {
        let asked = script(first);
        assert_eq!((word(&client.raise_rules().await), asked.nodes().len()), (expected, 1));
    }
}

#[tokio::test]
async fn a_lease_is_moved_again_only_if_the_request_names_its_epoch() {
    use failover_response::Outcome;
    let nodes = Nodes::start(1).await;
    let client = nodes.operator();
    let answer = |outcome| Ok(v1::FailoverResponse { outcome: Some(outcome), ..Default::default() });
    let holder = Some(v1::Holder { signer: "beta".to_owned(), incarnation: vec![2; 16] });
    let moved = || answer(Outcome::Lease(v1::Lease { holder: holder.clone(), epoch: 4 }));
    let refusal = |rule: Rule| answer(Outcome::Denied(denied(rule.number())));
    for (expected_epoch, answers, expected) in [
        (None, vec![Err(not_leader(None)), moved()], "done"),
        (None, vec![Err(lost()), moved()], "unknown"),
        (Some(3), vec![Err(lost()), moved()], "done"),
        (Some(3), vec![refusal(Rule::EpochExpected)], "refused"),
        (Some(3), vec![Err(lost()), refusal(Rule::EpochExpected)], "unknown"),
        (Some(3), vec![Err(lost()), refusal(Rule::KeyActive)], "refused, perhaps applied"),
        (Some(3), vec![answer(Outcome::Lease(v1::Lease { holder: None, epoch: 4 }))], "unknown"),
        (Some(3), vec![answer(Outcome::NotRunOut(v1::NotRunOut::default()))], "may still run"),
        (Some(3), vec![Ok(v1::FailoverResponse::default())], "unknown"),
    ] {
        let script = format!("{expected_epoch:?}: {answers:?}");
        nodes.in_turn::<v1::FailoverRequest, _>("Failover", answers);
        let request = v1::FailoverRequest { expected_epoch, ..Default::default() };
        assert_eq!(word(&client.failover(request).await), expected, "{script}");
    }
}

#[tokio::test]
async fn leadership_is_transferred_again_only_to_a_named_node() {
    let nodes = Nodes::start(1).await;
    let client = nodes.operator();
    let script =
        |second| nodes.in_turn::<v1::TransferLeaderRequest, _>("TransferLeader", vec![Err(lost()), second]);
    let transferred = v1::TransferLeaderResponse { leader: 2, already: true };
    let asked = script(Ok(transferred));
    assert_eq!((client.transfer_leader(Some(2)).await, asked.last().to), (Ok((2, true)), Some(2)));
    script(Ok(transferred));
    assert_eq!(word(&client.transfer_leader(None).await), "unknown");
    script(Err(MembersRefusal::UnknownMember.status("no")));
    assert_eq!(word(&client.transfer_leader(Some(9)).await), "members refused");
}

#[tokio::test]
async fn members_are_read_from_a_majority_and_a_refusal_of_their_change_is_final() {
    let nodes = Nodes::start(1).await;
    let client = nodes.operator();
    let read = nodes.in_turn::<v1::MembersRequest, _>("Members", vec![Ok(v1::MembersResponse::default())]);
    client.members().await.unwrap();
    assert!(!read.last().local);
    let answers = vec![Err(lost()), Err(MembersRefusal::QuorumAtRisk.status("no"))];
    nodes.in_turn::<v1::ChangeMembersRequest, v1::ChangeMembersResponse>("ChangeMembers", answers);
    let refused = client.change_members(&v1::change_members_request::Goal::Remove(2)).await.unwrap_err();
    let expected =
        OperatorError::MembersRefused { refusal: MembersRefusal::QuorumAtRisk, message: "no".to_owned() };
    assert_eq!(refused, expected);
}

#[tokio::test]
async fn a_backup_is_all_its_pieces_or_an_error() {
    let nodes = Nodes::start(1).await;
    for (breaks, expected) in [(false, Ok(vec![1, 2, 3, 4])), (true, Err("unavailable"))] {
        nodes.on_stream("SaveBackup", move |_, _: Streaming<v1::SaveBackupRequest>| {
            let pieces = [vec![1, 2], Vec::new(), vec![3, 4]].map(|data| Ok(v1::BackupChunk { data }));
            let end = stream::iter(breaks.then(|| Err(lost()))).then(|end| async {
                // Otherwise, the error overtakes the pieces.
                tokio::task::yield_now().await;
                end
            });
            std::future::ready(Ok(stream::iter(pieces).chain(end).boxed())).boxed()
        });
        let saved = nodes.operator().save_backup().await;
        assert_eq!(saved.clone().map_err(|_| word(&saved)), expected);
    }
}

#[tokio::test]
async fn a_backup_that_stalls_is_an_error() {
    let nodes = Nodes::start(1).await;
    nodes.on_stream("SaveBackup", |_, _: Streaming<v1::SaveBackupRequest>| {
        let pieces = stream::iter([Ok(v1::BackupChunk { data: vec![1] })]).chain(stream::pending());
        std::future::ready(Ok(pieces.boxed())).boxed()
    });
    let client = nodes.operator();
    let time_passes = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(200)).await;
    };
    let (saved, ()) = tokio::join!(tokio::time::timeout(30 * PATIENCE, client.save_backup()), time_passes);
    assert_eq!(word(&saved.expect("it waits forever")), "unavailable");
}

/// After an error, the reader continues with another node. After the end, it stops.
#[tokio::test]
async fn events_name_their_node_and_a_broken_stream_is_not_their_end() {
    let nodes = Nodes::start(3).await;
    let (client, broken) = (nodes.operator(), Arc::new(tokio::sync::Notify::new()));
    let breaks = Arc::clone(&broken);
    nodes.on_stream("Events", move |node, mut requests: Streaming<v1::EventsRequest>| {
        let breaks = Arc::clone(&breaks);
        async move {
            let since = requests.message().await?.unwrap().since_log_index.unwrap();
            let event = v1::Event { log_index: since + node, ..Default::default() };
            let end = stream::once(async move {
                breaks.notified().await;
                Err(lost())
            });
            let events = stream::iter([Ok(event)]).chain(end.take(usize::from(node == 3)));
            if node == 1 { Err(lost()) } else { Ok(events.boxed()) }
        }
        .boxed()
    });
    let request = v1::EventsRequest { since_log_index: Some(10), ..Default::default() };
    let mut events = client.events(None, &request).await.unwrap();
    assert_eq!((events.node_id, events.next().await.unwrap().unwrap().log_index), (2, 12));
    assert_eq!(events.next().await, Ok(None));
    let mut events = client.events(Some(3), &request).await.unwrap();
    assert_eq!((events.node_id, events.next().await.unwrap().unwrap().log_index), (3, 13));
    broken.notify_one();
    assert_eq!(word(&events.next().await), "unavailable");
}

#[tokio::test]
async fn the_first_call_goes_to_a_node_that_has_answered_and_the_search_ends_without_one() {
    let nodes = Nodes::start(4).await;
    for (answering, expected) in [(Some(3), 3), (None, 1)] {
        let asked = nodes.in_turn::<v1::FreezeKeyRequest, _>("FreezeKey", vec![Ok(changed())]);
        nodes.on("WatchMembers", move |node, _: &v1::WatchMembersRequest| {
            (Some(node) == answering).then(v1::MemberList::default).ok_or_else(lost)
        });
        let client = nodes.operator();
        tokio::time::timeout(PATIENCE, client.seek_leader()).await.expect("the search does not end");
        client.freeze(KEY, 7, "why").await.unwrap();
        assert_eq!(asked.nodes()[0], expected);
    }
}

#[tokio::test]
async fn the_audit_trail_comes_from_the_named_node_or_the_first_that_answers() {
    let nodes = Nodes::start(3).await;
    let client = nodes.operator();
    nodes.on("AuditPage", |node, _: &v1::AuditPageRequest| match node {
        1 => Err(lost()),
        _ => Ok(v1::AuditPageResponse { next_log_index: node, ..Default::default() }),
    });
    for (named, expected) in
        [(None, Ok((2, 2))), (Some(3), Ok((3, 3))), (Some(1), Err("unavailable")), (Some(4), Err("invalid"))]
    {
        let page = client.audit_page(named, &v1::AuditPageRequest::default()).await;
        let found = page.as_ref().map(|(node, page)| (*node, page.next_log_index)).map_err(|_| word(&page));
        assert_eq!(found, expected, "{named:?}");
    }
    let asked = nodes.on("AuditTail", |node, _: &v1::AuditTailRequest| match node {
        3 => Ok(v1::AuditTailResponse::default()),
        _ => Err(not_leader(Some(3))),
    });
    client.audit_of_key(KEY, 6).await.unwrap();
    assert_eq!(asked.last(), v1::AuditTailRequest { count: 6, key_id: Some(KEY.0.to_vec()) });
    client.audit_tail(Some(3), 7, Some(KEY)).await.unwrap();
    assert_eq!(asked.last(), v1::AuditTailRequest { count: 7, key_id: Some(KEY.0.to_vec()) });
}

/// A leader that was cut off still names itself, in an older term.
#[tokio::test]
async fn the_leader_of_the_newest_term_is_asked_first() {
    let nodes = Nodes::start(3).await;
    let asked = nodes.in_turn::<v1::FreezeKeyRequest, _>("FreezeKey", vec![Ok(changed())]);
    nodes.on("NodeStatus", |node, _: &v1::NodeStatusRequest| {
        let term = if node == 2 { 5 } else { 4 };
        Ok(v1::NodeStatusResponse { node_id: node, leader: Some(node), term, ..Default::default() })
    });
    let client = nodes.operator();
    let reports = client.node_status().await;
    let answered: Vec<_> =
        reports.into_iter().map(|report| (report.node_id, report.status.unwrap().node_id)).collect();
    assert_eq!(answered, [(1, 1), (2, 2), (3, 3)]);
    client.freeze(KEY, 7, "why").await.unwrap();
    assert_eq!(asked.nodes()[0], 2);
}

/// One wrong clock of a guard node must not count against this machine.
#[tokio::test]
async fn this_machine_is_only_as_far_ahead_as_it_is_of_every_node_that_answers() {
    const HOUR: Duration = Duration::from_secs(3_600);
    let nodes = Nodes::start(4).await;
    nodes.on("Members", |node, _: &v1::MembersRequest| {
        let behind = |hours| httpdate::fmt_http_date(SystemTime::now() - HOUR * hours);
        let date = match node {
            1 => behind(5),
            2 => "no date".to_owned(),
            3 => behind(2),
            _ => behind(9),
        };
        let mut status = Status::permission_denied("not for this role");
        status.metadata_mut().insert("date", date.parse().unwrap());
        Err::<v1::MembersResponse, _>(status)
    });
    let ahead = nodes.operator().clock_ahead().await.unwrap();
    assert!(ahead > 2 * HOUR - PATIENCE && ahead <= 2 * HOUR, "{ahead:?}");
}

/// Each node tells this list, and keeps its stream open.
fn tell_members(nodes: &Nodes, addresses: Vec<(u64, String)>) {
    let client_addresses = addresses.into_iter().collect();
    let list = v1::MemberList { cluster_id: vec![7; 16], client_addresses, ..Default::default() };
    nodes.on_stream("WatchMembers", move |_, _: Streaming<v1::WatchMembersRequest>| {
        let lists = stream::iter([Ok(list.clone())]).chain(stream::pending()).boxed();
        std::future::ready(Ok(lists)).boxed()
    });
}

/// Node 3 leads. At a wrong address, another node answers, and TLS refuses it.
#[tokio::test]
async fn the_cluster_knows_the_address_of_a_leader_that_is_configured_wrongly() {
    let nodes = Nodes::start(3).await;
    nodes.on("FreezeKey", |node, _: &v1::FreezeKeyRequest| match node {
        3 => Ok(changed()),
        _ => Err(not_leader(Some(3))),
    });
    let addresses = nodes.endpoints.iter().map(|guard| (guard.id, guard.address.clone()));
    tell_members(&nodes, addresses.collect());
    let mut wrong = nodes.endpoints.clone();
    wrong[2].address = wrong[0].address.clone();
    for configured in [&wrong[..], &wrong[..1]] {
        let client = OperatorClient::new(nodes.channels(Role::Operator, configured), PATIENCE);
        assert_eq!(client.freeze(KEY, 7, "why").await, Ok(CHANGE), "{configured:?}");
    }
}

/// The address that the cluster knows may only work inside its own network.
#[tokio::test]
async fn the_configured_address_is_used_again_if_that_of_the_cluster_fails_too() {
    let nodes = Nodes::start(2).await;
    let (inside, mut asked_before) = (nodes.endpoints[0].address.clone(), false);
    nodes.on("FreezeKey", move |node, _: &v1::FreezeKeyRequest| match node {
        2 if std::mem::replace(&mut asked_before, true) => Ok(changed()),
        2 => Err(lost()),
        _ => Err(not_leader(Some(2))),
    });
    tell_members(&nodes, vec![(2, inside)]);
    assert_eq!(nodes.operator().freeze(KEY, 7, "why").await, Ok(CHANGE));
}
