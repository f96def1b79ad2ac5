//! The HTTP ports. Over plain HTTP, any caller may read the health. Metrics and status page are for this machine and
//! for callers with the token. Over TLS, operators and viewers may read what their certificates include, and other
//! callers nothing.
//!
//! No request can change anything. The public part contains no data of keys.

mod help;
mod page;
mod secure;
mod visitor;

pub use help::set_help_pages;

use crate::api::admission::Port;
use crate::api::admission::caller::{WHOLE_CLUSTER, beyond_limit};
use crate::web::status_page::{Scraped, StatusPage};
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Router, middleware};
use interlock_health::{node_probe, render};
use interlock_telemetry::http::{Bounded, Token, is_verbose, ready};
use interlock_telemetry::metrics;
use interlock_tls::Speaks;
use secure::Secure;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use visitor::{Reader, Visitor, forbidden, readers_only};

/// What all HTTP requests share.
pub(crate) struct Site {
    scraped: Scraped,
    /// Callers on other machines must send this token to read metrics. `None`: they cannot read them.
    token: Option<Token>,
    status_page: Arc<StatusPage>,
    /// One permit for each answer that is being prepared.
    answer_slots: Semaphore,
}

impl Site {
    pub(crate) fn new(scraped: Scraped, token: Option<Token>, status_page: Arc<StatusPage>) -> Arc<Self> {
        Arc::new(Self { scraped, token, status_page, answer_slots: Semaphore::new(page::ANSWERS_MAX) })
    }
}

/// Serves over plain HTTP until its task is aborted.
pub(crate) async fn serve(listener: TcpListener, site: Arc<Site>) -> String {
    let router = router(site).into_make_service_with_connect_info::<Visitor>();
    format!("HTTP server ended: {:?}", axum::serve(Bounded::new(listener), router).await)
}

/// Serves over TLS until its task is aborted.
pub(crate) async fn serve_secure(port: Port, site: Arc<Site>) -> String {
    let name = port.name;
    let (accepting, incoming) = port.accept(Speaks::Http1);
    let router = router(site).layer(middleware::from_fn(readers_only));
    let router = router.into_make_service_with_connect_info::<Visitor>();
    let served = tokio::select! {
        served = axum::serve(Secure(incoming), router) => served,
        why = accepting => Err(std::io::Error::other(why)),
    };
    format!("{name} ended: {served:?}")
}

fn router(site: Arc<Site>) -> Router {
    let router = Router::new()
        .route("/livez", get(async || "ok\n"))
        .route("/readyz", get(readyz))
        .route("/page/help/{*name}", get(help::show))
        .route("/metrics", get(show_metrics));
    page::routes(router).with_state(site)
}

/// Succeeds if every check passes. `?verbose` lists all checks, otherwise the answer lists only the failed ones.
async fn readyz(State(site): State<Arc<Site>>, RawQuery(query): RawQuery) -> (StatusCode, String) {
    let checks = node_probe(&site.scraped.shared.health.node_facts().await);
    ready(render(&checks, is_verbose(query.as_deref())))
}

async fn show_metrics(Reader(site, limited): Reader) -> Response {
    if let Some(who) = limited {
        return forbidden(beyond_limit(&who, WHOLE_CLUSTER).message().to_owned());
    }
    ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], site.scraped.page().await).into_response()
}
