//! Which nodes a call asks, and which answers count.

use super::*;
use crate::config::GuardEndpoint;

fn client() -> LeaderClient {
    let guard = |id| GuardEndpoint { id, address: format!("127.0.0.1:{}", 7400 + id) };
    LeaderClient::new(Channels::plaintext(&[guard(1), guard(2), guard(3)]).unwrap())
}

/// Bug: an unreachable leader was asked again during the election of the next one.
#[tokio::test(start_paused = true)]
async fn a_silent_leader_is_not_asked_again_while_the_others_elect() {
    let client = client();
    client.remember(2);
    let (started, attempt_timeout) = (Instant::now(), Duration::from_millis(400));
    let deadline = started + Duration::from_millis(2_000);
    let limits = CallLimits { deadline, attempt_timeout, repeat: Repeat::Always };
    let mut search = Search::new(&client);
    let mut asked = Vec::new();
    while started.elapsed() < Duration::from_millis(1_200) {
        let (node_id, _) = search.next(limits).await.unwrap();
        asked.push(node_id);
        let failure = if node_id == 2 {
            tokio::time::sleep(attempt_timeout).await;
            Failure::Timeout
        } else {
            // Until the election ends, followers name the old leader.
            Failure::NotCommitted { leader: Some(2), message: "not the leader".to_owned() }
        };
        search.learn(node_id, &failure, attempt_timeout);
    }
    assert_eq!(asked[0], 2);
    assert!(asked.len() > 5 && !asked[1..].contains(&2), "{asked:?}");
}

/// Nodes 1 to 3 are the members. Nodes 4 to 9 are only in the configuration.
fn client_with_spares() -> LeaderClient {
    let address = |id: u64| format!("127.0.0.1:{}", 7400 + id);
    let guards: Vec<GuardEndpoint> = (1..=9).map(|id| GuardEndpoint { id, address: address(id) }).collect();
    let channels = Channels::plaintext(&guards).unwrap();
    channels.update(|members| {
        members.cluster = Some(vec![7; 16]);
        members.list.cluster_id = vec![7; 16];
        members.list.client_addresses = (1..=3).map(|id| (id, address(id))).collect();
        members.list.highest_id = 3;
    });
    LeaderClient::new(channels)
}

/// The nodes that one call asks. The nodes in `answering` name `leader`, and all others are silent.
async fn asked_nodes(client: &LeaderClient, answering: &[u64], leader: Option<u64>) -> Vec<u64> {
    let attempt_timeout = Duration::from_millis(400);
    let deadline = Instant::now() + Duration::from_secs(5);
    let limits = CallLimits { deadline, attempt_timeout, repeat: Repeat::Always };
    let mut search = Search::new(client);
    let mut asked = Vec::new();
    while let Some((node_id, _)) = search.next(limits).await {
        asked.push(node_id);
        let failure = if answering.contains(&node_id) {
            Failure::NotCommitted { leader, message: "not the leader".to_owned() }
        } else {
            tokio::time::sleep(attempt_timeout).await;
            Failure::Unknown { message: "no answer".to_owned() }
        };
        search.learn(node_id, &failure, attempt_timeout);
    }
    asked
}

/// Bug: while the leader changed, a call asked each spare machine before the next member.
#[tokio::test(start_paused = true)]
async fn a_spare_is_asked_only_if_no_member_answers_or_a_member_names_it() {
    for members in 0..8_u64 {
        let answering: Vec<u64> = (1..=3).filter(|id| members & (1 << (id - 1)) != 0).collect();
        for old_leader in 1..=3 {
            for named in [None, Some(old_leader), Some(6)] {
                let client = client_with_spares();
                client.remember(old_leader);
                let asked = asked_nodes(&client, &answering, named).await;
                let case = format!("{answering:?} name {named:?} after {old_leader}: {asked:?}");

                let spares: Vec<u64> = asked.into_iter().filter(|id| *id > 3).collect();
                if answering.is_empty() {
                    assert!(!spares.is_empty(), "{case}");
                } else {
                    assert_eq!(spares.contains(&6), named == Some(6), "{case}");
                    assert!(spares.iter().all(|id| *id == 6), "{case}");
                }
            }
        }
    }
}

/// Node 2 leads, and is asked first. Each attempt ends as `attempt` says for its number.
async fn call_with(repeat: Repeat, attempt: impl Fn(u32) -> (u64, Result<(), Status>)) -> CallOutcome<()> {
    let client = client();
    client.remember(2);
    let deadline = Instant::now() + Duration::from_secs(2);
    let limits = CallLimits { deadline, attempt_timeout: Duration::from_millis(400), repeat };
    let count = std::cell::Cell::new(0);
    let call = |_| {
        let (after_ms, result) = attempt(count.replace(count.get() + 1));
        async move {
            tokio::time::sleep(Duration::from_millis(after_ms)).await;
            result.map(Response::new)
        }
    };
    client.call(limits, call).await
}

fn not_the_leader() -> Status {
    interlock_proto::not_committed(&interlock_proto::NotCommitted { leader: Some(2), message: String::new() })
}

#[tokio::test(start_paused = true)]
async fn an_answer_counts_until_the_deadline_whatever_the_other_nodes_say() {
    for other in [not_the_leader(), Status::permission_denied(""), Status::internal("")] {
        for repeat in [Repeat::Always, Repeat::IfNotCommitted] {
            for after_ms in (10..2_000).step_by(90) {
                let attempt =
                    |number| if number == 0 { (after_ms, Ok(())) } else { (40, Err(other.clone())) };
                let outcome = call_with(repeat, attempt).await;
                assert!(matches!(outcome, CallOutcome::Answered { .. }), "{after_ms} ms: {outcome:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_is_still_open_has_an_unknown_outcome() {
    let beside_open = |other: Result<(), Status>| {
        call_with(
            Repeat::Always,
            move |number| if number == 0 { (9_000, Ok(())) } else { (1, other.clone()) },
        )
    };
    assert!(matches!(beside_open(Ok(())).await, CallOutcome::Answered { after_unknown: true, .. }));
    assert!(matches!(beside_open(Err(not_the_leader())).await, CallOutcome::Unknown { .. }));
    let rejected = beside_open(Err(Status::permission_denied(""))).await;
    assert!(matches!(rejected, CallOutcome::Rejected { after_unknown: true, .. }));
}

/// The port for peers does not have the services for clients, and its error does not say so.
#[test]
fn a_wrong_port_of_a_node_is_named_and_is_no_refusal() {
    let failure = classify(1, Some("127.0.0.1:7400"), Status::unimplemented(""));
    let Failure::NeverSent { message } = failure else { panic!("{}", failure.word()) };
    assert!(message.contains("127.0.0.1:7400 is not its client port"), "{message}");
    let lacks_method = classify(1, None, Status::unimplemented("unknown method \"x\""));
    assert!(matches!(lacks_method, Failure::Rejected(_)), "{}", lacks_method.word());
}

/// Bug: an operator's command failed directly after the start of a cluster. The last node to start refused the
/// connection, so the client stopped asking it for too long. But the other nodes named exactly this node as the
/// leader.
#[tokio::test(start_paused = true)]
async fn a_node_that_refused_the_connection_is_asked_again_when_others_say_that_it_leads() {
    let client = client();
    client.remember(3);
    let (started, attempt_timeout) = (Instant::now(), Duration::from_millis(1_500));
    let deadline = started + Duration::from_secs(5);
    let limits = CallLimits { deadline, attempt_timeout, repeat: Repeat::IfNotCommitted };
    let mut search = Search::new(&client);
    let (first, _) = search.next(limits).await.unwrap();
    search.learn(first, &Failure::NeverSent { message: "refused".to_owned() }, Duration::from_millis(1));
    assert_eq!(first, 3);
    loop {
        let (node_id, _) = search.next(limits).await.expect("node 3 is asked again in time");
        if node_id == 3 {
            break;
        }
        let failure = Failure::NotCommitted { leader: Some(3), message: "not the leader".to_owned() };
        search.learn(node_id, &failure, Duration::from_millis(2));
    }
    assert!(started.elapsed() < Duration::from_secs(1));
}
