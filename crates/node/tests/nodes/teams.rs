//! Certificates that are limited to keys: each gRPC method, with a key of the team and with one of another team.

use crate::matrix::{address_of, call, matrix};
use crate::shared::{attest, ethereum_key};
use crate::support::signer::{Signer, add_key_of, add_key_request};
use crate::support::{Cluster, DEADLINE, eventually, free_address};
use crate::witness::report_epoch;
use interlock_core::events::{self, Fact, KeyPrefix, TrailView};
use interlock_health::LISTED_MAX;
use interlock_proto::v1::fleet_client::FleetClient;
use interlock_proto::v1::guard_client::GuardClient;
use interlock_proto::v1::operator_client::OperatorClient;
use interlock_proto::v1::{announce_request, get_key_request::Selector, set_automation_request};
use interlock_proto::{Identity, Role, v1};
use tokio_stream::StreamExt as _;
use tonic::transport::Channel;
use tonic::{Code, Status};

/// Each method that an operator may call is in one of these lists, or in [`about_key`].
const REFUSED: &[&str] = &[
    "ChangeMembers",
    "DeliverCertificate",
    "NoteBackup",
    "RaiseRules",
    "Revoke",
    "SaveBackup",
    "SetTeam",
    "TestWebhook",
    "TransferLeader",
];
const WITHOUT_KEYS: &[&str] =
    &["Check", "CheckIn", "ListFleet", "Members", "ServerReflectionInfo", "Watch", "WatchMembers"];
/// These are about one process. Without it, they are refused.
const ABOUT_PROCESS: &[&str] = &["AskStop", "SubmitRequest"];
const LISTS: &[&str] = &["AuditPage", "AuditTail", "EventTrail", "Events", "ListKeys", "NodeStatus"];

/// No key has it. So an admitted change reaches the approval rules, but the keys stay as they are.
const VERSION: u64 = 999;

macro_rules! request {
    ($name:ident { $($field:ident $(: $value:expr)?),* }) => {
        v1::$name { $($field $(: $value)?,)* ..Default::default() }
    };
}

struct Key {
    id: Vec<u8>,
    add: v1::AddKeyRequest,
}

/// Each name of the other team contains `osmo`. The signer `third` serves both teams.
pub(crate) struct Teams {
    pub(crate) cluster: Cluster,
    own: Key,
    foreign: Key,
    _signers: Vec<Signer>,
}

pub(crate) fn juno(role: Role) -> Identity {
    let keys = ["juno-*", "atom"].map(|pattern| pattern.parse().unwrap());
    Identity::new("team", role).unwrap().limited_to(keys.into()).unwrap()
}

fn new_key(name: &str, byte: u8, signers: &[&str]) -> v1::AddKeyRequest {
    let signers = signers.iter().map(ToString::to_string).collect();
    v1::AddKeyRequest {
        name: name.into(),
        chain_id: name.into(),
        public_key: vec![byte; 32],
        signers,
        ..add_key_request()
    }
}

impl Teams {
    /// The other team has left each kind of trace.
    pub(crate) async fn start() -> Self {
        let mut cluster = Cluster::formatted_with(1);
        cluster.configs[0].listen.https = Some(free_address());
        cluster.start(0).await;
        let add = async |add: v1::AddKeyRequest| Key { id: add_key_of(&cluster, add.clone()).await, add };
        let own = add(new_key("juno-1", 1, &["juno-a", "third"])).await;
        let foreign = add(new_key("osmo-1", 2, &["osmo-a", "osmo-b", "third"])).await;
        let unregistered = add(new_key("osmo-2", 3, &["osmo-a"])).await;

        let mut holder = Signer::connect(&cluster, "osmo-a", 1, &foreign.id).await;
        holder.wait_for_lease(1).await;
        let third = Signer::connect(&cluster, "third", 2, &unregistered.id).await;
        let report = request!(SignerReport { load_error: Some("chains/osmo-1.toml: key osmo-1.".into()) });
        let heartbeat = request!(Heartbeat { report: Some(report) });
        let kind = Some(v1::session_request::Kind::Heartbeat(heartbeat));
        third.sessions[0].0.send(v1::SessionRequest { kind }).await.unwrap();

        let teams = Self { cluster, own, foreign, _signers: vec![holder, third] };
        for method in ["FreezeKey", "NoteExport", "Announce"] {
            about_key(teams.full(), method, &teams.foreign, &teams.foreign).await.unwrap().unwrap();
        }
        assert_eq!(about_signer(teams.full(), Some("osmo-b"), false).await, [true; 2]);
        teams
    }

    fn full(&self) -> Channel {
        self.cluster.channel(0, &Identity::new("ops", Role::Operator).unwrap())
    }

    fn team(&self, role: Role) -> Channel {
        self.cluster.channel(0, &juno(role))
    }

    fn shows_foreign(&self, answer: &str) -> bool {
        let id: String = self.foreign.id.iter().map(|byte| format!("{byte:02x}")).collect();
        answer.contains("osmo")
            || answer.contains(&id)
            || has_bytes(answer, b"osmo")
            || has_bytes(answer, &self.foreign.id)
    }
}

/// Searches the debug form of an answer, so that no field is missed.
fn has_bytes(answer: &str, bytes: &[u8]) -> bool {
    answer.contains(format!("{bytes:?}").trim_matches(['[', ']']))
}

fn text(answer: Result<tonic::Response<impl std::fmt::Debug>, Status>) -> Result<String, Status> {
    Ok(format!("{:?}", answer?.into_inner()))
}

fn is_admitted<T>(answer: &Result<T, Status>) -> bool {
    !matches!(answer, Err(status) if status.code() == Code::PermissionDenied)
}

/// Calls a method for `key`. A call for many keys has `first` before it. `None`: the method takes no key.
async fn about_key(channel: Channel, method: &str, first: &Key, key: &Key) -> Option<Result<String, Status>> {
    let mut rpc = OperatorClient::new(channel.clone());
    let (key_id, reason) = (key.id.clone(), "test".to_owned());
    let freeze = |key: &Key| v1::FreezeKeyRequest {
        key_id: key.id.clone(),
        expected_version: VERSION,
        reason: "test".into(),
    };
    let import = |key: &Key| request!(ImportClaimRequest { key_id: key.id.clone() });
    let lift = |key: &Key| request!(LiftQuarantineRequest { key_id: key.id.clone() });
    let freezes = v1::FreezeKeysRequest { keys: vec![freeze(first), freeze(key)] };
    let keys = vec![first.add.clone(), key.add.clone()];
    let by_id = v1::GetKeyRequest { selector: Some(Selector::KeyId(key.id.clone())) };
    let by_name = v1::GetKeyRequest { selector: Some(Selector::Name(key.add.name.clone())) };

    Some(match method {
        "AddKey" => text(rpc.add_key(key.add.clone()).await),
        "AddKeys" => text(rpc.add_keys(request!(AddKeysRequest { keys })).await),
        "Announce" => {
            let subject = Some(announce_request::Subject::KeyId(key_id));
            let change = Some(announce_request::Change::DurationMs(600_000));
            text(rpc.announce(request!(AnnounceRequest { subject, change, reason })).await)
        }
        "AuditPage" | "AuditTail" | "Events" => list(channel, method, Some(key_id)).await,
        "DiscardJumps" => text(rpc.discard_jumps(freezes).await),
        "ExplainKey" => text(rpc.explain_key(request!(ExplainKeyRequest { key: Some(by_name) })).await),
        "Failover" => text(rpc.failover(request!(FailoverRequest { name: key.add.name.clone() })).await),
        "FreezeKey" => text(rpc.freeze_key(freeze(key)).await),
        "FreezeKeys" => text(rpc.freeze_keys(freezes).await),
        "GetKey" => text(GuardClient::new(channel).get_key(by_id).await),
        "ImportClaim" => text(rpc.import_claim(import(key)).await),
        "ImportClaims" => text(
            rpc.import_claims(v1::ImportClaimsRequest { claims: vec![import(first), import(key)] }).await,
        ),
        "LiftQuarantine" => text(rpc.lift_quarantine(lift(key)).await),
        "LiftQuarantines" => text(
            rpc.lift_quarantines(v1::LiftQuarantinesRequest { keys: vec![lift(first), lift(key)] }).await,
        ),
        "NoteExport" => {
            text(rpc.note_export(v1::NoteExportRequest { of_histories: true, key_id: Some(key_id) }).await)
        }
        "RecordExports" => text(rpc.record_exports(freezes).await),
        "RemoveKey" => text(rpc.remove_key(freeze(key)).await),
        "RemovedVersions" => text(rpc.removed_versions(v1::RemovedVersionsRequest { keys }).await),
        "RetireKey" => text(rpc.retire_key(freeze(key)).await),
        "SetAutomation" => {
            let subject = Some(set_automation_request::Subject::KeyId(key_id));
            text(rpc.set_automation(request!(SetAutomationRequest { subject })).await)
        }
        "SetPolicy" => text(rpc.set_policy(request!(SetPolicyRequest { key_id })).await),
        "SetPrimary" => text(rpc.set_primary(request!(SetPrimaryRequest { key_id })).await),
        "SetSigners" => text(rpc.set_signers(request!(SetSignersRequest { key_id })).await),
        "ShowKey" => text(rpc.show_key(by_name).await),
        "SkipWait" => text(rpc.skip_wait(freeze(key)).await),
        "UnfreezeKey" => text(rpc.unfreeze_key(freeze(key)).await),
        "UnfreezeKeys" => text(rpc.unfreeze_keys(freezes).await),
        _ => return None,
    })
}

async fn list(channel: Channel, method: &str, key_id: Option<Vec<u8>>) -> Result<String, Status> {
    let mut rpc = OperatorClient::new(channel);
    match method {
        "AuditPage" => text(rpc.audit_page(request!(AuditPageRequest { count: 1000, key_id })).await),
        "AuditTail" => text(rpc.audit_tail(v1::AuditTailRequest { count: 1000, key_id }).await),
        "EventTrail" => {
            let head = text(rpc.event_trail(v1::EventTrailRequest { page: None }).await)?;
            Ok(head + &text(rpc.event_trail(v1::EventTrailRequest { page: Some(0) }).await)?)
        }
        "Events" => {
            let mut events = Vec::new();
            for since_log_index in [None, Some(0)] {
                let stream =
                    rpc.events(request!(EventsRequest { since_log_index, key_id: key_id.clone() })).await?;
                events.extend(stream.into_inner().collect::<Vec<_>>().await);
            }
            Ok(format!("{events:?}"))
        }
        "ListKeys" => text(rpc.list_keys(v1::ListKeysRequest::default()).await),
        "NodeStatus" => text(rpc.node_status(request!(NodeStatusRequest { with_health: true })).await),
        _ => panic!("{method} is no list"),
    }
}

/// Whether a pause and an announcement are admitted, for a signer or for all.
async fn about_signer(channel: Channel, signer: Option<&str>, is_undo: bool) -> [bool; 2] {
    let mut rpc = OperatorClient::new(channel);
    let nothing = v1::Nothing {};
    let pause = {
        use set_automation_request::{Change, Subject};
        let subject = Some(signer.map_or(Subject::All(nothing), |name| Subject::Signer(name.into())));
        let change = Some(if is_undo { Change::Resume(nothing) } else { Change::Pause(nothing) });
        request!(SetAutomationRequest { subject, change, reason: "test".into() })
    };
    let announce = {
        use announce_request::{Change, Subject};
        let subject = Some(signer.map_or(Subject::All(nothing), |name| Subject::Signer(name.into())));
        let change = Some(if is_undo { Change::End(nothing) } else { Change::DurationMs(600_000) });
        request!(AnnounceRequest { subject, change, reason: "test".into() })
    };
    [is_admitted(&rpc.set_automation(pause).await), is_admitted(&rpc.announce(announce).await)]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_method_has_a_decision_for_teams_and_keeps_it() {
    let teams = Teams::start().await;
    for (letter, role) in [('o', Role::Operator), ('v', Role::Viewer)] {
        let files = teams.cluster.authority.issue(&juno(role));
        for (path, roles) in matrix() {
            let method = path.rsplit('/').next().unwrap();
            let channel = teams.cluster.channel_with(0, address_of(&teams.cluster, &path), &files);
            let own = about_key(channel.clone(), method, &teams.own, &teams.own).await;

            if !roles.contains(letter) || REFUSED.contains(&method) || ABOUT_PROCESS.contains(&method) {
                assert_eq!(call(&channel, &path).await, Code::PermissionDenied, "{role} {path}");
                assert!(own.is_none_or(|own| !is_admitted(&own)), "{role} {path}");
            } else if let Some(own) = own {
                assert!(
                    is_admitted(&own) && !teams.shows_foreign(&format!("{own:?}")),
                    "{role} {path}: {own:?}"
                );
                let foreign = about_key(channel, method, &teams.own, &teams.foreign).await.unwrap();
                assert!(!is_admitted(&foreign), "{role} {path}: {foreign:?}");
            } else {
                let is_decided = WITHOUT_KEYS.contains(&method) || LISTS.contains(&method);
                assert!(is_decided, "decide what a team may do with {path}: see service/team/targets.rs");
                assert_eq!(call(&channel, &path).await, Code::Ok, "{role} {path}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_list_has_the_own_key_and_nothing_of_the_other_team() {
    let teams = Teams::start().await;
    eventually("the problem of the shared signer", async || {
        let status = list(teams.team(Role::Viewer), "NodeStatus", None).await.unwrap();
        status.contains("an operator without a limit sees it").then_some(())
    })
    .await;

    for method in LISTS {
        eventually(method, async || {
            teams.shows_foreign(&list(teams.full(), method, None).await.unwrap()).then_some(())
        })
        .await;
        let answer = list(teams.team(Role::Viewer), method, None).await.unwrap();
        assert!(has_bytes(&answer, &teams.own.id) && !teams.shows_foreign(&answer), "{method}: {answer}");
    }
    let fleet =
        text(FleetClient::new(teams.team(Role::Viewer)).list_fleet(v1::ListFleetRequest::default()).await)
            .unwrap();
    assert!(fleet.contains("third") && !teams.shows_foreign(&fleet), "{fleet}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_team_takes_no_signer_and_no_public_key_of_another_team() {
    let teams = Teams::start().await;
    let team = teams.team(Role::Operator);
    let mut rpc = OperatorClient::new(team.clone());
    assert_eq!(about_signer(team.clone(), None, false).await, [false; 2]);
    assert!(!is_admitted(&rpc.add_key(new_key("juno-2", 2, &["juno-a"])).await));
    assert!(!is_admitted(&rpc.add_key(new_key("stars", 7, &["juno-a"])).await));

    for (signer, may_stop, may_undo, may_register) in [
        ("juno-a", true, true, true),
        ("third", false, false, true),
        ("osmo-b", false, false, false),
        ("juno-new", false, true, true),
        ("atom-new", false, true, true),
        ("atom-testnet-a", false, false, false),
        ("atomic", false, false, false),
        ("osmo-new", false, false, false),
    ] {
        assert_eq!(about_signer(team.clone(), Some(signer), false).await, [may_stop; 2], "{signer}");
        assert_eq!(about_signer(team.clone(), Some(signer), true).await, [may_undo; 2], "{signer}");
        let process = Some(v1::ask_stop_request::Process::Signer(signer.into()));
        let asked = FleetClient::new(team.clone()).ask_stop(request!(AskStopRequest { process })).await;
        assert!(
            is_admitted(&asked) == may_stop && !teams.shows_foreign(&format!("{:?}", asked.ok())),
            "{signer}"
        );

        let add = new_key(&format!("juno-{signer}"), 7, &["juno-a", signer]);
        let set = request!(SetSignersRequest { key_id: teams.own.id.clone(), signers: add.signers.clone() });
        assert_eq!(is_admitted(&rpc.set_signers(set).await), may_register, "{signer}");
        assert_eq!(is_admitted(&rpc.add_key(add).await), may_register, "{signer}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_that_has_passed_is_lost_to_its_old_team_at_once() {
    let teams = Teams::start().await;
    let new_team =
        Identity::new("green", Role::Operator).unwrap().limited_to(vec!["green-*".parse().unwrap()]).unwrap();
    let (old, new) = (teams.team(Role::Operator), teams.cluster.channel(0, &new_team));
    let key_id = teams.own.id.clone();
    let pass = v1::SetTeamRequest {
        key_id,
        expected_version: 1,
        team_name: "green-1".into(),
        reason: "sold".into(),
    };
    OperatorClient::new(teams.full()).set_team(pass).await.unwrap();

    for (path, _) in matrix().into_iter().filter(|(path, _)| {
        path.contains("Operator") && !path.contains("AddKey") && !path.contains("Removed")
    }) {
        let method = path.rsplit('/').next().unwrap();
        for (channel, is_owner) in [(old.clone(), false), (new.clone(), true)] {
            if let Some(answer) = about_key(channel.clone(), method, &teams.own, &teams.own).await {
                assert_eq!(is_admitted(&answer), is_owner, "{method}: {answer:?}");
            }
            if LISTS.contains(&method) && method != "NodeStatus" {
                let answer = list(channel, method, None).await.unwrap();
                assert_eq!(has_bytes(&answer, &teams.own.id), is_owner, "{method}: {answer}");
            }
        }
    }
    assert_eq!(about_signer(old, Some("juno-a"), false).await, [false; 2]);
    assert_eq!(about_signer(new, Some("juno-a"), false).await, [true; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_problems_of_another_team_hide_no_own_problem() {
    let teams = Teams::start().await;
    let foreign = (0..3 * LISTED_MAX).map(|number| new_key(&format!("osmo-x{number}"), 2, &["osmo-b"]));
    let own = (0..20).map(|number| new_key(&format!("juno-x{number}"), 1, &["juno-a"]));
    let keys = foreign.chain(own).collect();
    OperatorClient::new(teams.full()).add_keys(request!(AddKeysRequest { keys })).await.unwrap();
    eventually("problems that are only counted", async || {
        list(teams.full(), "NodeStatus", None).await.unwrap().contains("more keys").then_some(())
    })
    .await;

    let status = list(teams.team(Role::Viewer), "NodeStatus", None).await.unwrap();
    assert!((0..20).all(|number| status.contains(&format!("\"key juno-x{number}\""))), "{status}");
    assert!(!status.contains("more keys") && !teams.shows_foreign(&status), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_stream_shows_a_later_key_of_the_team_only() {
    let teams = Teams::start().await;
    let mut rpc = OperatorClient::new(teams.team(Role::Viewer));
    let mut events = rpc.events(request!(EventsRequest { follow: true })).await.unwrap().into_inner();
    assert_eq!(events.message().await.unwrap().unwrap().key_name, "juno-1");
    add_key_of(&teams.cluster, new_key("osmo-3", 4, &["osmo-a"])).await;
    add_key_of(&teams.cluster, new_key("juno-3", 5, &["juno-a"])).await;

    let mut later = events.map(|event| event.unwrap().key_name).filter(|name| name != "juno-1");
    assert_eq!(tokio::time::timeout(DEADLINE, later.next()).await.unwrap().unwrap(), "juno-3");
}

/// The sums that still grow: the keys with a sheet, and the number of races that are only counted.
async fn sums(channel: Channel) -> (Vec<KeyPrefix>, u64) {
    let answer = OperatorClient::new(channel).event_trail(v1::EventTrailRequest { page: None }).await;
    let view: TrailView = events::from_bytes(&answer.unwrap().into_inner().encoded.unwrap()).unwrap();
    let (mut keys, mut races) = (Vec::new(), 0);
    for event in view.pending {
        match event.fact {
            Fact::Epochs(_, sheets) => keys.extend(sheets.iter().map(|sheet| sheet.key)),
            Fact::Repeats { count, are_races: true, .. } => races += count,
            _ => {}
        }
    }
    (keys, races)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn races_have_their_own_count_and_a_team_sees_neither_that_nor_the_duties_of_other_keys() {
    let teams = Teams::start().await;
    let mut keys = Vec::new();
    for (number, name) in [(1, "juno-eth"), (2, "osmo-eth")] {
        let add = v1::AddKeyRequest { name: name.into(), shared: true, ..ethereum_key(number) };
        keys.push(add_key_of(&teams.cluster, add).await);
    }
    assert_eq!(attest(&teams.cluster, "alpha", &keys, 4, 1).await, "++");

    // The end of an hour closes the sums, so a round may have to be repeated.
    let mut epochs = 4..;
    let seen = eventually("a sheet of each key, and counted races", async || {
        report_epoch(&teams.cluster, &keys, epochs.next()?).await.unwrap();
        for _ in 0..6 {
            assert_eq!(attest(&teams.cluster, "beta", &keys, 4, 2).await, "11 11 ");
        }
        let seen = sums(teams.team(Role::Viewer)).await;
        let (sheets, races) = sums(teams.full()).await;
        (sheets.len() == 2 && races > 0).then_some(seen)
    });
    assert_eq!(seen.await, (vec![interlock_proto::key_id(&keys[0]).unwrap().into()], 0));
}
