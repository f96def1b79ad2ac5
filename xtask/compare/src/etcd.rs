//! etcd members, and callers that do with them what an approval does: compare a key's record with what it was
//! last, and put the next one.

use crate::Outcome;
use crate::etcd_messages::{Compare, Put, RequestOp, StatusRequest, StatusResponse, TxnRequest, TxnResponse};
use crate::servers::Server;
use crate::site::Site;
use crate::slow_sync::Syncs;
use interlock_bench::Client;
use interlock_proto::CountingCodec;
use interlock_tls::test_ca::Authority;
use std::path::Path;
use std::time::{Duration, Instant};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};

/// A record of the guard has about this size.
const VALUE_BYTES: usize = 128;
/// Longest wait for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
const TXN: &str = "/etcdserverpb.KV/Txn";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";
/// Values of `Compare`.
const EQUAL: i32 = 0;
const MOD_REVISION: i32 = 2;

/// A running cluster.
pub(crate) struct Etcd {
    pub(crate) servers: Vec<Server>,
    tls: ClientTlsConfig,
    leader_address: String,
}

/// PEM files that every member and every client uses.
struct Files {
    authority: String,
    certificate: String,
    key: String,
}

fn certificates(directory: &Path, site: &Site) -> Outcome<(Files, ClientTlsConfig)> {
    let addresses: Vec<String> = (0..site.members()).map(|index| site.ip(index)).collect::<Outcome<_>>()?;
    let mut names: Vec<&str> = addresses.iter().map(String::as_str).chain(["localhost"]).collect();
    names.dedup();
    let authority = Authority::new();
    let own = authority.sign(&names, |params| {
        params.extended_key_usages =
            vec![rcgen::ExtendedKeyUsagePurpose::ServerAuth, rcgen::ExtendedKeyUsagePurpose::ClientAuth];
    });
    let authority_pem = authority.issuer.pem();
    let own_pem = own.certificate.pem();
    let key_pem = own.key.serialize_pem();
    let write = |name: &str, text: &str| -> Outcome<String> {
        let path = directory.join(name);
        std::fs::write(&path, text)?;
        Ok(path.to_string_lossy().into_owned())
    };
    let files = Files {
        authority: write("etcd-ca.pem", &authority_pem)?,
        certificate: write("etcd.pem", &own_pem)?,
        key: write("etcd.key", &key_pem)?,
    };
    let tls = ClientTlsConfig::new()
        .ca_certificate(Certificate::from_pem(authority_pem))
        .identity(Identity::from_pem(own_pem, key_pem))
        .domain_name("localhost");
    Ok((files, tls))
}

impl Etcd {
    /// Starts a member at each place, with mTLS for clients and peers, and waits until they have a leader.
    pub(crate) async fn start(site: &Site, program: &Path, directory: &Path, syncs: Syncs) -> Outcome<Self> {
        std::fs::create_dir_all(directory)?;
        let (files, tls) = certificates(directory, site)?;
        let mut members = Vec::new();
        for index in 0..site.members() {
            members.push((format!("m{index}"), site.address(index)?, site.address(index)?));
        }
        let cluster: Vec<String> =
            members.iter().map(|(name, peers, _)| format!("{name}=https://{peers}")).collect();
        let mut servers = Vec::new();
        for (index, (name, peers, clients)) in members.iter().enumerate() {
            let arguments = arguments(directory, &files, name, peers, clients, &cluster.join(","));
            servers.push(Server::start((site, index), name, program, &arguments, directory, syncs)?);
        }
        let mut etcd = Self { servers, tls, leader_address: String::new() };
        let addresses: Vec<String> = members.into_iter().map(|(_, _, clients)| clients).collect();
        etcd.leader_address = etcd.wait_for_leader(&addresses).await?;
        Ok(etcd)
    }

    async fn wait_for_leader(&mut self, addresses: &[String]) -> Outcome<String> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        while Instant::now() < deadline {
            for address in addresses {
                if self.leads(address).await {
                    return Ok(address.clone());
                }
            }
            self.servers.iter_mut().try_for_each(Server::must_run)?;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Err("etcd found no leader".into())
    }

    async fn leads(&self, address: &str) -> bool {
        let Ok(channel) = self.channel(address) else { return false };
        let status: Result<StatusResponse, String> = unary(&channel, STATUS, StatusRequest {}).await;
        status.is_ok_and(|status| {
            status.leader != 0 && status.header.is_some_and(|own| own.member_id == status.leader)
        })
    }

    /// With the settings of the guard's channels.
    fn channel(&self, address: &str) -> Outcome<Channel> {
        let endpoint = Endpoint::from_shared(format!("https://{address}"))?
            .tls_config(self.tls.clone())?
            .connect_timeout(Duration::from_secs(1))
            .tcp_nodelay(true)
            .http2_keep_alive_interval(Duration::from_secs(1))
            .keep_alive_timeout(Duration::from_secs(2))
            .keep_alive_while_idle(true);
        Ok(endpoint.connect_lazy())
    }

    /// Callers of the leader, each with a key of its own.
    pub(crate) fn callers(&self, count: usize, connections: usize, run: usize) -> Outcome<Vec<Putter>> {
        let channels: Vec<Channel> =
            (0..connections.max(1)).map(|_| self.channel(&self.leader_address)).collect::<Outcome<_>>()?;
        let caller = |index: usize| Putter {
            channel: channels[index % channels.len()].clone(),
            key: format!("bench-{run}-{index}").into_bytes(),
            revision: 0,
            count: 0,
        };
        Ok((0..count).map(caller).collect())
    }
}

fn arguments(
    directory: &Path,
    files: &Files,
    name: &str,
    peers: &str,
    clients: &str,
    cluster: &str,
) -> Vec<String> {
    let Files { authority, certificate, key } = files;
    let data = directory.join(format!("{name}-data"));
    vec![
        format!("--name={name}"),
        format!("--data-dir={}", data.display()),
        format!("--listen-peer-urls=https://{peers}"),
        format!("--initial-advertise-peer-urls=https://{peers}"),
        format!("--listen-client-urls=https://{clients}"),
        format!("--advertise-client-urls=https://{clients}"),
        format!("--initial-cluster={cluster}"),
        format!("--cert-file={certificate}"),
        format!("--key-file={key}"),
        format!("--trusted-ca-file={authority}"),
        "--client-cert-auth".to_owned(),
        format!("--peer-cert-file={certificate}"),
        format!("--peer-key-file={key}"),
        format!("--peer-trusted-ca-file={authority}"),
        "--peer-client-cert-auth".to_owned(),
        // As patient as the guard nodes beside it, so that a busy machine elects nobody anew.
        "--heartbeat-interval=500".to_owned(),
        "--election-timeout=5000".to_owned(),
        // The client's probes are more frequent than etcd allows by default.
        "--grpc-keepalive-min-time=500ms".to_owned(),
        "--log-level=warn".to_owned(),
    ]
}

/// One call over one channel.
async fn unary<Q, A>(channel: &Channel, path: &'static str, request: Q) -> Result<A, String>
where
    Q: prost::Message + Default + 'static,
    A: prost::Message + Default + 'static,
{
    let mut grpc = Grpc::new(channel.clone());
    grpc.ready().await.map_err(|error| error.to_string())?;
    let codec: CountingCodec<Q, A> = CountingCodec::default();
    let answer = grpc.unary(tonic::Request::new(request), PathAndQuery::from_static(path), codec).await;
    answer.map(tonic::Response::into_inner).map_err(|status| status.to_string())
}

/// One caller: each call puts the next record if the key still has the last one.
pub(crate) struct Putter {
    channel: Channel,
    key: Vec<u8>,
    revision: i64,
    count: u64,
}

impl Client for Putter {
    async fn call(&mut self) -> Result<(), String> {
        self.count += 1;
        let mut value = vec![0; VALUE_BYTES];
        value[..8].copy_from_slice(&self.count.to_be_bytes());
        let compare = Compare {
            result: EQUAL,
            target: MOD_REVISION,
            key: self.key.clone(),
            mod_revision: Some(self.revision),
        };
        let put = RequestOp { put: Some(Put { key: self.key.clone(), value }) };
        let request = TxnRequest { compare: vec![compare], success: vec![put] };
        let answer: TxnResponse = unary(&self.channel, TXN, request).await?;
        if !answer.succeeded {
            return Err("the record was not the last one".to_owned());
        }
        self.revision = answer.header.ok_or("an answer without header")?.revision;
        Ok(())
    }
}
