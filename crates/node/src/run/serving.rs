//! The two gRPC servers, with their services and limits.

use crate::api::admission::{Admit, Port};
use crate::api::fleet::FleetService;
use crate::api::{GuardService, MembershipService, OperatorService, PeerService, Shared};
use crate::common::stopping::stopped;
use crate::config::{CLIENT_MESSAGE_BYTES_MAX, Listen};
use crate::consensus::raft::{MESSAGE_BYTES_MAX, PeerNetwork};
use crate::run::StartError;
use interlock_host::Listener;
use interlock_proto::raft::raft_server::RaftServer;
use interlock_proto::v1::fleet_server::FleetServer;
use interlock_proto::v1::guard_server::GuardServer;
use interlock_proto::v1::membership_server::MembershipServer;
use interlock_proto::v1::operator_server::OperatorServer;
use interlock_tls::Speaks;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_stream::{StreamExt as _, wrappers::ReceiverStream};
use tonic::transport::{Server, server::Router};
use tower_layer::{Identity, Stack};

/// Open requests of one connection, including streams.
const REQUESTS_PER_CONNECTION_MAX: u32 = 4096;
/// After this idle time, a server checks that the client is alive. It waits as long again for the answer.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// Size of the headers of one request, in bytes.
const HEADER_BYTES_MAX: u32 = 16 * 1024;

/// Services behind the layer of admission control.
pub(crate) type Layered = Router<Stack<Admit, Identity>>;

pub(crate) struct Listeners {
    pub(crate) peers: Listener,
    pub(crate) clients: Listener,
    pub(crate) http: Option<TcpListener>,
    pub(crate) https: Option<Listener>,
}

/// Listens on all addresses. If one fails, the others are closed again.
pub(crate) async fn listen_everywhere(at: &Listen) -> Result<Listeners, StartError> {
    let failed = |address| move |source| StartError::Listen { address, source };
    let http = match at.http {
        Some(address) => Some(interlock_host::listen(address).map_err(failed(address))?),
        None => None,
    };
    let peers = Listener::bind(at.peers).await.map_err(failed(at.peers))?;
    let clients = Listener::bind(at.clients).await.map_err(failed(at.clients))?;
    let https = match at.https {
        Some(address) => Some(Listener::bind(address).await.map_err(failed(address))?),
        None => None,
    };
    Ok(Listeners { peers, clients, http, https })
}

fn server(admit: Admit) -> Server<Stack<Admit, Identity>> {
    Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .http2_max_header_list_size(HEADER_BYTES_MAX)
        .max_concurrent_streams(Some(REQUESTS_PER_CONNECTION_MAX))
        // A client may cancel requests for many keys at once. By default, 20 canceled requests end the connection.
        .http2_max_pending_accept_reset_streams(Some(REQUESTS_PER_CONNECTION_MAX as usize))
        .concurrency_limit_per_connection(REQUESTS_PER_CONNECTION_MAX as usize)
        .layer(admit)
}

pub(crate) fn peer_router(peers: PeerService) -> Layered {
    let service = RaftServer::new(peers)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    server(Admit::ByRole).add_service(service)
}

pub(crate) fn client_router(shared: &Arc<Shared>, network: PeerNetwork, port: &Port) -> Layered {
    let guard = GuardServer::new(GuardService::new(Arc::clone(shared)))
        .max_decoding_message_size(CLIENT_MESSAGE_BYTES_MAX);
    let operator = OperatorServer::new(OperatorService::new(Arc::clone(shared)))
        .max_decoding_message_size(CLIENT_MESSAGE_BYTES_MAX);
    let members = MembershipService {
        cluster: Arc::clone(&shared.cluster),
        asker: shared.asker.clone(),
        proposer: shared.proposer.clone(),
        stopping: shared.stopping.clone(),
    };
    let fleet = FleetServer::new(FleetService { shared: Arc::clone(shared), network })
        .max_decoding_message_size(CLIENT_MESSAGE_BYTES_MAX);
    server(Admit::Limited)
        .timeout(Duration::from_millis(port.accounts.limits.request_timeout_ms))
        .add_service(guard)
        .add_service(operator)
        .add_service(fleet)
        .add_service(MembershipServer::new(members).max_decoding_message_size(CLIENT_MESSAGE_BYTES_MAX))
}

/// Starts to serve after `gate` has finished. Until then, callers wait in the listener.
pub(crate) fn serve(
    tasks: &mut JoinSet<String>,
    port: Port,
    gate: impl Future<Output = ()> + Send + 'static,
    router: Layered,
    stopping: watch::Receiver<bool>,
) {
    let name = port.name;
    let (accepting, incoming) = port.accept(Speaks::Http2);
    let incoming = ReceiverStream::new(incoming).map(Ok::<_, Infallible>);
    tasks.spawn(async move {
        tokio::select! {
            () = gate => {}
            () = stopped(stopping.clone()) => return "stopped".to_owned(),
        }
        let serving = router.serve_with_incoming_shutdown(incoming, stopped(stopping));
        tokio::pin!(serving);
        let served = tokio::select! {
            served = &mut serving => served,
            // The server accepts no more connections, and finishes the open ones.
            _ = accepting => serving.await,
        };
        format!("{name} ended: {served:?}")
    });
}
