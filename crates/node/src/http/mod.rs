//! The HTTP ports. Over plain HTTP, any caller may read the health. Metrics and status page are for this machine and
//! for callers with the token. Over TLS, operators and viewers may read everything, and other callers nothing.
//!
//! No request can change anything. The public part contains no data of keys.

mod page;
mod secure;
mod visitor;

use crate::admission::{Port, PortListener};
use crate::status_page::{Scraped, StatusPage};
use crate::stopping::until;
use axum::extract::{ConnectInfo, RawQuery, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Router, middleware};
use interlock_health::{node_probe, render};
use interlock_telemetry::http::{Bounded, Token, is_verbose, ready};
use interlock_telemetry::metrics;
use interlock_tls::Speaks;
use secure::Secure;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use visitor::{Visitor, readers_only};

/// What all HTTP requests share.
pub(crate) struct Site {
    pub(crate) scraped: Scraped,
    /// Callers on other machines must send this token to read metrics. `None`: they cannot read them.
    pub(crate) token: Option<Token>,
    pub(crate) status_page: Arc<StatusPage>,
    answer_slots: Semaphore,
}

impl Site {
    pub(crate) fn new(scraped: Scraped, token: Option<Token>, status_page: Arc<StatusPage>) -> Self {
        Self { scraped, token, status_page, answer_slots: page::answer_slots() }
    }
}

/// Starts a server for each configured port.
pub(crate) fn serve_ports(
    tasks: &mut JoinSet<String>,
    stopping: &watch::Receiver<bool>,
    (plain, secure): (Option<TcpListener>, Option<Port>),
    site: Site,
) {
    let site = Arc::new(site);
    if let Some(listener) = plain {
        let serving = serve(listener, Arc::clone(&site));
        tasks
            .spawn(until(stopping.clone(), async move { format!("HTTP server ended: {:?}", serving.await) }));
    }
    if let Some(port) = secure {
        let name = port.name;
        let serving = serve_secure(port, site);
        tasks.spawn(until(stopping.clone(), async move { format!("{name} ended: {:?}", serving.await) }));
    }
}

/// Serves over plain HTTP until its task is aborted.
async fn serve(listener: TcpListener, site: Arc<Site>) -> std::io::Result<()> {
    let router = router(site).into_make_service_with_connect_info::<Visitor>();
    axum::serve(Bounded::new(listener), router).await
}

/// Serves over TLS until its task is aborted.
async fn serve_secure(port: Port, site: Arc<Site>) -> std::io::Result<()> {
    let Port { listener, tls, accounts, .. } = port;
    let (acceptor, incoming) = PortListener::new(listener, tls, Speaks::Http1, accounts);
    let router = router(site).layer(middleware::from_fn(readers_only));
    let router = router.into_make_service_with_connect_info::<Visitor>();
    tokio::select! {
        served = axum::serve(Secure::new(incoming), router) => served,
        why = acceptor.run() => Err(std::io::Error::other(why)),
    }
}

fn router(site: Arc<Site>) -> Router {
    let router = Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(show_metrics));
    page::routes(router).with_state(site)
}

async fn livez() -> &'static str {
    "ok\n"
}

/// Succeeds if every check passes. `?verbose` lists all checks, otherwise the answer lists only the failed ones.
async fn readyz(State(site): State<Arc<Site>>, RawQuery(query): RawQuery) -> (StatusCode, String) {
    let checks = node_probe(&site.scraped.shared.health.node_facts().await);
    ready(render(&checks, is_verbose(query.as_deref())))
}

async fn show_metrics(
    State(site): State<Arc<Site>>,
    ConnectInfo(visitor): ConnectInfo<Visitor>,
    headers: HeaderMap,
) -> Response {
    match page::allowed(&site, &visitor, &headers) {
        Ok(()) => ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], site.scraped.page().await).into_response(),
        Err(refused) => *refused,
    }
}
