//! Changes to many keys: each key has its own outcome, and no error hides that keys were changed.

use crate::scripted::{Nodes, denied, lost, not_leader};
use interlock_client::LeaderClient;
use interlock_client::{Changes, OperatorClient, OperatorError};
use interlock_proto::v1::change_response::Outcome;
use interlock_proto::{CHANGES_MAX, Role, v1};
use std::time::Duration;
use tonic::Status;

/// The requests differ in their versions.
fn keys(count: usize) -> Vec<v1::FreezeKeyRequest> {
    let key = |expected_version| v1::FreezeKeyRequest { expected_version, ..Default::default() };
    (0..).take(count).map(key).collect()
}

fn done(version: u64, already: bool) -> Outcome {
    Outcome::Done(v1::Done { already, epoch: 0, version })
}

fn answer(outcomes: impl IntoIterator<Item = Option<Outcome>>) -> v1::ChangesResponse {
    let change = |outcome| v1::ChangeResponse { key_id: vec![1; 32], outcome };
    v1::ChangesResponse { changes: outcomes.into_iter().map(change).collect() }
}

/// Each key is changed to the version that its request names.
fn all_done(versions: impl Iterator<Item = u64>) -> v1::ChangesResponse {
    answer(versions.map(|version| Some(done(version, false))))
}

fn versions(changes: Changes) -> Vec<u64> {
    changes.into_iter().map(|change| change.unwrap().version).collect()
}

fn words(changes: &Changes) -> Vec<&'static str> {
    let words = changes.iter().map(|change| match change {
        Ok(change) if change.already => "already",
        Ok(_) => "changed",
        Err(OperatorError::Denied { after_unknown: false, .. }) => "refused",
        Err(OperatorError::Denied { after_unknown: true, .. }) => "refused, perhaps applied",
        Err(other) => panic!("{other:?}"),
    });
    words.collect()
}

/// Bug: changed keys were reported as unchanged, and a refusal hid that an earlier call may have applied the change.
#[tokio::test]
async fn a_key_keeps_its_outcome_while_others_are_asked_for_again() {
    let nodes = Nodes::start(1).await;
    let mut seen = [0; 5];
    let asked = nodes.on("FreezeKeys", move |_, request: &v1::FreezeKeysRequest| {
        let outcome = |key: &v1::FreezeKeyRequest| {
            let times = &mut seen[usize::try_from(key.expected_version).unwrap()];
            *times += 1;
            match (key.expected_version, *times) {
                (1, 1) | (3, 1 | 2) => None,
                (1 | 2, _) => Some(Outcome::Denied(denied(36))),
                (version @ 3, _) => Some(done(version, false)),
                (version, times) => Some(done(version, times > 1)),
            }
        };
        Ok(answer(request.keys.iter().map(outcome)))
    });
    let changes = nodes.operator().freeze_keys(keys(5)).await.unwrap();
    assert_eq!(words(&changes), ["changed", "refused, perhaps applied", "refused", "changed", "changed"]);
    assert_eq!(changes.iter().flatten().map(|change| change.version).collect::<Vec<_>>(), [0, 3, 4]);
    let sizes: Vec<usize> = asked.requests().iter().map(|request| request.keys.len()).collect();
    assert_eq!(sizes, [5, 2, 1]);
}

#[tokio::test]
async fn a_refusal_after_a_lost_or_incomplete_answer_says_so() {
    let nodes = Nodes::start(1).await;
    let second = answer([Some(Outcome::Denied(denied(36))), Some(done(1, true))]);
    for (first, expected) in [
        (Err(not_leader(None)), "refused"),
        (Err(lost()), "refused, perhaps applied"),
        (Ok(all_done(0..1)), "refused, perhaps applied"),
        (Ok(all_done(0..3)), "refused, perhaps applied"),
    ] {
        nodes.in_turn::<v1::FreezeKeysRequest, _>("FreezeKeys", vec![first, Ok(second.clone())]);
        assert_eq!(words(&nodes.operator().freeze_keys(keys(2)).await.unwrap()), [expected, "already"]);
    }
}

/// Bug: the command said "nothing changed", although an earlier call had changed keys.
#[tokio::test]
async fn an_error_after_some_keys_were_changed_is_an_unknown_outcome() {
    let freeze = async |count, answers| {
        let nodes = Nodes::start(1).await;
        nodes.in_turn::<v1::FreezeKeysRequest, v1::ChangesResponse>("FreezeKeys", answers);
        let client = OperatorClient::new(nodes.channels(Role::Operator, &nodes.endpoints), Duration::ZERO);
        client.freeze_keys(keys(count)).await.unwrap_err()
    };
    let (partly, chunk) = (answer([Some(done(0, false)), None]), all_done((0..).take(CHANGES_MAX)));
    let forbidden = || Err(Status::permission_denied("revoked"));
    let (first, later) = tokio::join!(
        freeze(2, vec![forbidden()]),
        futures::future::join_all([
            freeze(2, vec![Ok(partly.clone()), forbidden()]),
            freeze(2, vec![Ok(partly), Err(not_leader(None))]),
            freeze(CHANGES_MAX + 1, vec![Ok(chunk.clone()), forbidden()]),
            freeze(CHANGES_MAX + 1, vec![Ok(chunk), Err(not_leader(None))]),
        ])
    );
    assert!(matches!(first, OperatorError::NotAuthorised { .. }), "{first:?}");
    for error in later {
        assert!(matches!(error, OperatorError::Unknown { .. }), "{error:?}");
        assert!(!error.to_string().contains("nothing changed"), "{error}");
    }
}

#[tokio::test]
async fn more_keys_than_one_call_takes_are_all_changed_in_their_order() {
    let (nodes, count) = (Nodes::start(1).await, 2 * CHANGES_MAX + 1);
    let client = nodes.operator();
    let expected: Vec<u64> = (0..).take(count).collect();
    let echo = |_: u64, request: &v1::FreezeKeysRequest| {
        assert!(request.keys.len() <= CHANGES_MAX);
        Ok(all_done(request.keys.iter().map(|key| key.expected_version)))
    };
    let (frozen, unfrozen) = (nodes.on("FreezeKeys", echo), nodes.on("UnfreezeKeys", echo));
    assert_eq!(versions(client.freeze_keys(keys(count)).await.unwrap()), expected);
    assert_eq!((frozen.nodes().len(), unfrozen.nodes().len()), (3, 0));
    assert_eq!(versions(client.unfreeze_keys(keys(count)).await.unwrap()), expected);
    assert_eq!(versions(client.freeze_keys(Vec::new()).await.unwrap()), [0; 0]);
    assert_eq!((frozen.nodes().len(), unfrozen.nodes().len()), (3, 3));

    nodes.on("ImportClaims", |_, request: &v1::ImportClaimsRequest| {
        Ok(all_done(request.claims.iter().map(|claim| claim.expected_version)))
    });
    let claim = |version: &u64| v1::ImportClaimRequest { expected_version: *version, ..Default::default() };
    assert_eq!(versions(client.import_claims(expected.iter().map(claim).collect()).await.unwrap()), expected);
}

fn addition(number: usize) -> v1::AddKeyRequest {
    v1::AddKeyRequest { name: number.to_string(), ..Default::default() }
}

/// Every second key was removed before, at the version that its name has.
fn removal_of(key: &v1::AddKeyRequest) -> Option<u64> {
    key.name.parse().ok().filter(|number: &u64| number.is_multiple_of(2))
}

#[tokio::test]
async fn each_addition_names_the_removal_of_its_own_key() {
    let (nodes, count) = (Nodes::start(1).await, CHANGES_MAX + 3);
    nodes.on("RemovedVersions", |_, request: &v1::RemovedVersionsRequest| {
        assert!(request.keys.len() <= CHANGES_MAX);
        let keys = request.keys.iter().map(|key| v1::RemovedVersion { version: removal_of(key) });
        Ok(v1::RemovedVersionsResponse { keys: keys.collect() })
    });
    let many =
        nodes.on("AddKeys", |_, request: &v1::AddKeysRequest| Ok(all_done((0..).take(request.keys.len()))));
    let client = nodes.operator();
    assert_eq!(client.add_shared_keys((0..count).map(addition).collect()).await.unwrap().len(), count);
    assert!(many.requests().iter().all(|request| request.shared));
    let added: Vec<_> = many.requests().into_iter().flat_map(|request| request.keys).collect();
    assert_eq!(added.len(), count);
    assert!(added.iter().all(|key| key.removed_version == removal_of(key)));

    let one = nodes.on("AddKey", |_, _: &v1::AddKeyRequest| Ok(all_done(0..1).changes.remove(0)));
    client.add_key(addition(4)).await.unwrap();
    assert_eq!(one.last().removed_version, Some(4));
}

#[tokio::test]
async fn a_node_that_lacks_a_call_changes_nothing_and_names_the_upgrade() {
    let nodes = Nodes::start(1).await;
    let added = nodes.on("AddKeys", |_, _: &v1::AddKeysRequest| Ok(all_done(0..1)));
    let frozen = nodes.on("FreezeKeys", |_, _: &v1::FreezeKeysRequest| Ok(all_done(0..1)));
    let client = nodes.operator();
    let leader = LeaderClient::new(nodes.channels(Role::Signer, &nodes.endpoints));

    for error in [
        client.add_shared_keys(vec![addition(2)]).await.unwrap_err().to_string(),
        client.record_exports(vec![Default::default()]).await.unwrap_err().to_string(),
        client.event_trail(1, None).await.unwrap_err().to_string(),
        client.note_export(&Default::default()).await.unwrap_err().to_string(),
        client.note_backup(Default::default()).await.unwrap_err().to_string(),
        interlock_client::takes_reports(&leader).await.unwrap_err().to_string(),
    ] {
        assert_eq!(error.matches("go through 0.4.0").count(), 1, "{error}");
    }
    assert!(added.nodes().is_empty() && frozen.nodes().is_empty());
}
