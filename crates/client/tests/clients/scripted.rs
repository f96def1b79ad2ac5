//! Guard nodes without rules: a test gives the answer of each method, and reads the requests.

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use interlock_client::fake_guard::{PATIENCE, Pki};
use interlock_client::{Channels, GuardEndpoint, OperatorClient};
use interlock_proto::{CountingCodec, Identity, NotCommitted, Role, not_committed, v1};
use interlock_testkit::wait::eventually;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::body::Body;
use tonic::codec::Codec;
use tonic::codegen::{Service, http};
use tonic::server::Grpc;
use tonic::transport::{self, Certificate, Server, ServerTlsConfig};
use tonic::{Request, Response, Status, Streaming};

pub(crate) type Answers<A> = BoxStream<'static, Result<A, Status>>;
type Method = Arc<dyn Fn(u64, http::Request<Body>) -> BoxFuture<'static, http::Response<Body>> + Send + Sync>;
type Methods = Arc<Mutex<BTreeMap<&'static str, Method>>>;

/// Passes each call of one node to its method.
#[derive(Clone)]
struct Router {
    node: u64,
    methods: Methods,
}

impl Service<http::Request<Body>> for Router {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let name = request.uri().path().rsplit('/').next().unwrap_or_default();
        let method = self.methods.lock().unwrap().get(name).cloned();
        match method {
            Some(method) => method(self.node, request).map(Ok).boxed(),
            None => std::future::ready(Ok(Status::unimplemented("unknown method").into_http())).boxed(),
        }
    }
}

type Answering<R, A> =
    dyn Fn(u64, Streaming<R>) -> BoxFuture<'static, Result<Answers<A>, Status>> + Send + Sync;

/// One method of one node. On the wire, a single message is a stream too.
struct Handler<R, A> {
    node: u64,
    answer: Arc<Answering<R, A>>,
}

impl<R, A: 'static> Service<Request<Streaming<R>>> for Handler<R, A> {
    type Response = Response<Answers<A>>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Self::Response, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Streaming<R>>) -> Self::Future {
        let answers = (self.answer)(self.node, request.into_inner());
        Box::pin(async move { answers.await.map(Response::new) })
    }
}

/// The requests of one method, each with the node that got it.
pub(crate) struct Asked<R>(Arc<Mutex<Vec<(u64, R)>>>);

impl<R: Clone> Asked<R> {
    pub(crate) fn requests(&self) -> Vec<R> {
        self.0.lock().unwrap().iter().map(|(_, request)| request.clone()).collect()
    }

    pub(crate) fn nodes(&self) -> Vec<u64> {
        self.0.lock().unwrap().iter().map(|(node, _)| *node).collect()
    }

    pub(crate) fn last(&self) -> R {
        self.requests().pop().expect("the method was called")
    }
}

pub(crate) struct Nodes {
    pub(crate) endpoints: Vec<GuardEndpoint>,
    pub(crate) pki: Pki,
    methods: Methods,
    _tasks: JoinSet<()>,
}

impl Nodes {
    /// Starts nodes 1 to `count`. They know no method yet.
    pub(crate) async fn start(count: u64) -> Self {
        let (pki, methods) = (Pki::new(), Methods::default());
        let (mut endpoints, mut tasks) = (Vec::new(), JoinSet::new());
        for id in 1..=count {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            endpoints.push(GuardEndpoint { id, address: listener.local_addr().unwrap().to_string() });
            let (certificate, key) = pki.issue(&Identity::node(id));
            let tls = ServerTlsConfig::new()
                .identity(transport::Identity::from_pem(certificate, key))
                .client_ca_root(Certificate::from_pem(pki.ca_pem()));
            let service = Router { node: id, methods: Arc::clone(&methods) };
            let incoming = TcpListenerStream::new(listener)
                .map(|stream| stream.and_then(|stream| stream.set_nodelay(true).map(|()| stream)));
            let server = Server::builder().tls_config(tls).unwrap();
            tasks.spawn(async move { server.serve_with_incoming(service, incoming).await.unwrap() });
        }
        Self { endpoints, pki, methods, _tasks: tasks }
    }

    /// Answers each call of a method with a stream. `answer` gets the ID of the node.
    pub(crate) fn on_stream<R, A, F>(&self, method: &'static str, answer: F)
    where
        R: Send + 'static,
        A: Send + 'static,
        CountingCodec<A, R>: Codec<Encode = A, Decode = R> + Default + Send,
        F: Fn(u64, Streaming<R>) -> BoxFuture<'static, Result<Answers<A>, Status>> + Send + Sync + 'static,
    {
        let answer: Arc<Answering<R, A>> = Arc::new(answer);
        let serve = move |node: u64, request: http::Request<Body>| {
            run::<R, A, CountingCodec<A, R>>(Handler { node, answer: Arc::clone(&answer) }, request)
        };
        self.methods.lock().unwrap().insert(method, Arc::new(serve));
    }

    /// Answers each call of a method with one message.
    pub(crate) fn on<R, A, F>(&self, method: &'static str, answer: F) -> Asked<R>
    where
        R: Send + 'static,
        A: Send + 'static,
        CountingCodec<A, R>: Codec<Encode = A, Decode = R> + Default + Send,
        F: FnMut(u64, &R) -> Result<A, Status> + Send + 'static,
    {
        let (asked, answer) = (Arc::new(Mutex::new(Vec::new())), Arc::new(Mutex::new(answer)));
        let noted = Arc::clone(&asked);
        self.on_stream::<R, A, _>(method, move |node, mut requests: Streaming<R>| {
            let (noted, answer) = (Arc::clone(&noted), Arc::clone(&answer));
            async move {
                let request = requests.message().await?.expect("a call has a request");
                let answered = (*answer.lock().unwrap())(node, &request);
                noted.lock().unwrap().push((node, request));
                answered.map(|answer| stream::iter([Ok(answer)]).boxed())
            }
            .boxed()
        });
        Asked(asked)
    }

    /// Gives these answers in turn, from any node. The last one repeats.
    pub(crate) fn in_turn<R, A>(&self, method: &'static str, mut answers: Vec<Result<A, Status>>) -> Asked<R>
    where
        R: Send + 'static,
        A: Clone + Send + 'static,
        CountingCodec<A, R>: Codec<Encode = A, Decode = R> + Default + Send,
    {
        self.on::<R, A, _>(
            method,
            move |_, _: &R| if answers.len() > 1 { answers.remove(0) } else { answers[0].clone() },
        )
    }

    pub(crate) fn channels(&self, role: Role, endpoints: &[GuardEndpoint]) -> Channels {
        Channels::new(endpoints, &self.pki.files("alpha", role).load().unwrap()).unwrap()
    }

    pub(crate) fn operator(&self) -> OperatorClient {
        OperatorClient::new(self.channels(Role::Operator, &self.endpoints), PATIENCE)
    }
}

fn run<R, A, C>(
    handler: Handler<R, A>,
    request: http::Request<Body>,
) -> BoxFuture<'static, http::Response<Body>>
where
    R: Send + 'static,
    A: Send + 'static,
    C: Codec<Encode = A, Decode = R> + Default + Send + 'static,
{
    async move { Grpc::new(C::default()).streaming(handler, request).await }.boxed()
}

/// The answer of a node that committed nothing.
pub(crate) fn not_leader(leader: Option<u64>) -> Status {
    not_committed(&NotCommitted { leader, message: "not the leader".to_owned() })
}

/// The answer of a node that may have committed the request.
pub(crate) fn lost() -> Status {
    Status::unavailable("leadership lost")
}

pub(crate) fn denied(rule: u32) -> v1::Denied {
    v1::Denied { rule, rule_name: String::new(), message: format!("R{rule}") }
}

/// Waits until `condition` holds.
pub(crate) async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    eventually(what, async || condition()).await;
}
