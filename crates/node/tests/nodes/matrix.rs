//! Calls every method of every service with each role. Also with bad certificates (without a valid owner, expired,
//! revoked, or from another CA), and without one.
//!
//! The list of methods comes from `proto/`. So a new method without an entry in the table fails here.

use crate::support::{Authority, Cluster};
use bytes::{Buf as _, BufMut as _};
use interlock_node::config::TlsFiles;
use interlock_proto::{Identity, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tonic::{Code, Request, Status};

/// Which roles may call each method: (n)ode, (s)igner, (o)perator, (v)iewer, (b)ackup. This table is independent of
/// the server's own one.
const MATRIX: &str = "
    grpc.health.v1.Health/Check                                      nsovb
    grpc.health.v1.Health/Watch                                      nsovb
    grpc.reflection.v1.ServerReflection/ServerReflectionInfo         nsovb
    interlock.raft.v1.Raft/Append                                    n
    interlock.raft.v1.Raft/AppendStream                              n
    interlock.raft.v1.Raft/CheckIn                                   n
    interlock.raft.v1.Raft/CompareChain                              n
    interlock.raft.v1.Raft/EventPage                                 n
    interlock.raft.v1.Raft/InstallSnapshot                           n
    interlock.raft.v1.Raft/Introduce                                 n
    interlock.raft.v1.Raft/KnownRules                                n
    interlock.raft.v1.Raft/LeaderLost                                n
    interlock.raft.v1.Raft/PreVote                                   n
    interlock.raft.v1.Raft/Region                                    n
    interlock.raft.v1.Raft/SnapshotOffset                            n
    interlock.raft.v1.Raft/TransferLeader                            n
    interlock.raft.v1.Raft/Trial                                     n
    interlock.raft.v1.Raft/Vote                                      n
    interlock.v1.Fleet/AskStop                                       o
    interlock.v1.Fleet/CheckIn                                       sovb
    interlock.v1.Fleet/DeliverCertificate                            o
    interlock.v1.Fleet/ListFleet                                     ov
    interlock.v1.Fleet/Revoke                                        o
    interlock.v1.Fleet/SubmitRequest                                 ovb
    interlock.v1.Guard/Acquire                                       s
    interlock.v1.Guard/Approve                                       s
    interlock.v1.Guard/ApproveBatch                                  s
    interlock.v1.Guard/AwaitApprovals                                s
    interlock.v1.Guard/GetKey                                        sov
    interlock.v1.Guard/Release                                       s
    interlock.v1.Guard/Renew                                         s
    interlock.v1.Guard/Report                                        s
    interlock.v1.Guard/Reserve                                       s
    interlock.v1.Guard/Session                                       s
    interlock.v1.Guard/SetShare                                      s
    interlock.v1.Guard/Witness                                       s
    interlock.v1.Membership/ChangeMembers                            o
    interlock.v1.Membership/Members                                  nov
    interlock.v1.Membership/TransferLeader                           o
    interlock.v1.Membership/WatchMembers                             sovb
    interlock.v1.Operator/AddKey                                     o
    interlock.v1.Operator/AddKeys                                    o
    interlock.v1.Operator/Announce                                   o
    interlock.v1.Operator/AuditPage                                  ov
    interlock.v1.Operator/AuditTail                                  ov
    interlock.v1.Operator/DiscardJumps                               o
    interlock.v1.Operator/EventTrail                                 ovb
    interlock.v1.Operator/Events                                     ov
    interlock.v1.Operator/ExplainKey                                 ov
    interlock.v1.Operator/Failover                                   o
    interlock.v1.Operator/FreezeKey                                  o
    interlock.v1.Operator/FreezeKeys                                 o
    interlock.v1.Operator/ImportClaim                                o
    interlock.v1.Operator/ImportClaims                               o
    interlock.v1.Operator/LiftQuarantine                             o
    interlock.v1.Operator/LiftQuarantines                            o
    interlock.v1.Operator/ListKeys                                   ov
    interlock.v1.Operator/NodeStatus                                 ov
    interlock.v1.Operator/NoteBackup                                 ob
    interlock.v1.Operator/NoteExport                                 ov
    interlock.v1.Operator/RaiseRules                                 o
    interlock.v1.Operator/RecordExports                              ov
    interlock.v1.Operator/RemoveKey                                  o
    interlock.v1.Operator/RemovedVersions                            ov
    interlock.v1.Operator/RetireKey                                  o
    interlock.v1.Operator/SaveBackup                                 ob
    interlock.v1.Operator/SetAutomation                              o
    interlock.v1.Operator/SetPolicy                                  o
    interlock.v1.Operator/SetPrimary                                 o
    interlock.v1.Operator/SetSigners                                 o
    interlock.v1.Operator/SetTeam                                    o
    interlock.v1.Operator/ShowKey                                    ov
    interlock.v1.Operator/SkipWait                                   o
    interlock.v1.Operator/TestWebhook                                o
    interlock.v1.Operator/UnfreezeKey                                o
    interlock.v1.Operator/UnfreezeKeys                               o
";

const RAFT: &str = "/interlock.raft.v1.Raft/";
const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) fn matrix() -> BTreeMap<String, String> {
    let lines = MATRIX.lines().filter_map(|line| line.trim().split_once(' '));
    lines.map(|(method, roles)| (format!("/{method}"), roles.trim().to_owned())).collect()
}

/// Sends messages as bytes. An empty message is valid for every type.
#[derive(Default)]
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
        into.put_slice(&item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining()).to_vec()))
    }
}

/// The first status of a call. `Ok`: the call was admitted and answered.
pub(crate) async fn call(channel: &Channel, method: &str) -> Code {
    let asked = async {
        let mut client = tonic::client::Grpc::new(channel.clone());
        client.ready().await.map_err(|error| Status::from_error(error.into()))?;
        let path = method.parse().unwrap();
        let messages = tokio_stream::iter([Vec::new()]);
        client.streaming(Request::new(messages), path, Raw).await
    };
    let answer = tokio::time::timeout(PATIENCE, asked).await.expect("an answer in time");
    answer.map_or_else(|status| status.code(), |_| Code::Ok)
}

pub(crate) fn address_of(cluster: &Cluster, method: &str) -> SocketAddr {
    let listen = &cluster.configs[0].listen;
    if method.starts_with(RAFT) { listen.peers } else { listen.clients }
}

#[test]
fn every_method_has_an_entry() {
    let sources = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto");
    let mut compiler = protox::Compiler::new([&sources]).unwrap();
    for package in ["interlock/v1", "interlock/raft/v1"] {
        for file in std::fs::read_dir(sources.join(package)).unwrap() {
            compiler.open_file(file.unwrap().path()).unwrap();
        }
    }
    let mut pool = compiler.descriptor_pool();
    pool.decode_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET).unwrap();
    pool.decode_file_descriptor_set(tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET).unwrap();
    let mut methods = BTreeSet::new();
    for service in pool.services() {
        methods.extend(service.methods().map(|method| format!("/{}/{}", service.full_name(), method.name())));
    }
    assert_eq!(methods, matrix().into_keys().collect());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_role_may_call_what_it_may_and_nothing_else() {
    let cluster = Cluster::running().await;
    let callers = [
        ('n', Identity::node(2)),
        ('s', Identity::new("alpha", Role::Signer).unwrap()),
        ('o', Identity::new("ops", Role::Operator).unwrap()),
        ('b', Identity::new("daily", Role::Backup).unwrap()),
        ('v', Identity::new("eve", Role::Viewer).unwrap()),
    ];
    for (letter, caller) in callers {
        let files = cluster.authority.issue(&caller);
        for (method, roles) in matrix() {
            let channel = cluster.channel_with(0, address_of(&cluster, &method), &files);
            let code = call(&channel, &method).await;
            if roles.contains(letter) {
                let let_in =
                    !matches!(code, Code::PermissionDenied | Code::Unauthenticated | Code::Unimplemented);
                assert!(let_in, "{caller} may call {method}, and met {code:?}");
            } else {
                assert_eq!(code, Code::PermissionDenied, "{caller} may not call {method}");
            }
        }
    }
    let nobody = cluster.authority.issue_for_name("example.org", "nobody");
    for method in matrix().into_keys() {
        let channel = cluster.channel_with(0, address_of(&cluster, &method), &nobody);
        assert_eq!(call(&channel, &method).await, Code::Unauthenticated, "nobody may call {method}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_port_has_its_own_services() {
    let cluster = Cluster::running().await;
    let listen = &cluster.configs[0].listen;
    for (method, roles) in matrix() {
        let elsewhere = if method.starts_with(RAFT) { listen.clients } else { listen.peers };
        let caller = match roles.chars().next().unwrap() {
            'n' => Identity::node(2),
            's' => Identity::new("alpha", Role::Signer).unwrap(),
            _ => Identity::new("ops", Role::Operator).unwrap(),
        };
        let channel = cluster.channel_with(0, elsewhere, &cluster.authority.issue(&caller));
        assert_eq!(call(&channel, &method).await, Code::Unimplemented, "{method} is not served there");
    }
}

fn without_certificate(cluster: &Cluster, address: SocketAddr) -> Channel {
    let ca = std::fs::read(&cluster.configs[0].tls.ca).unwrap();
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(ca))
        .domain_name(Identity::node(1).dns_name());
    Endpoint::from_shared(format!("https://{address}")).unwrap().tls_config(tls).unwrap().connect_lazy()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_is_not_known_gets_nothing_at_all() {
    let mut cluster = Cluster::formatted();
    let operator = Identity::new("ops", Role::Operator).unwrap();
    let name = operator.dns_name();
    let expired = cluster.authority.issue_expired(&name, "expired");
    let revoked = cluster.authority.issue_for_name(&name, "revoked");
    cluster.authority.revoke(1, &[&revoked]);
    let elsewhere = tempfile::TempDir::new().unwrap();
    let stranger = Authority::new(elsewhere.path()).issue(&operator);
    for index in 0..3 {
        cluster.start(index).await;
    }
    // The revocation list contains one certificate, not its owner.
    let good = cluster.authority.issue(&operator);
    let known = cluster.channel_with(0, cluster.configs[0].listen.clients, &good);
    assert_eq!(call(&known, "/interlock.v1.Operator/NodeStatus").await, Code::Ok);

    let strangers: [(&str, Option<&TlsFiles>); 4] = [
        ("expired", Some(&expired)),
        ("revoked", Some(&revoked)),
        ("of another authority", Some(&stranger)),
        ("none", None),
    ];
    for (what, files) in strangers {
        for method in matrix().into_keys() {
            let address = address_of(&cluster, &method);
            let channel = match files {
                Some(files) => cluster.channel_with(0, address, files),
                None => without_certificate(&cluster, address),
            };
            let code = call(&channel, &method).await;
            let is_broken =
                matches!(code, Code::Unavailable | Code::Unknown | Code::Internal | Code::Cancelled);
            assert!(is_broken, "{method} answered {code:?} to a certificate that is {what}");
        }
    }
}
