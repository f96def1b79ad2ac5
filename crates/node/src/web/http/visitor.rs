//! Identifies the HTTP caller and checks what it may read.
//!
//! Invariant: data about keys, signers and heights is only for this machine, for callers with the token, and for
//! operators and viewers with their certificates. Over TLS, callers with another certificate can read nothing.

use super::Site;
use super::secure::Secure;
use crate::api::admission::CallerInfo;
use crate::api::admission::caller::allowed;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, FromRequestParts, Request};
use axum::http::{Extensions, StatusCode, request::Parts};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use axum::serve::IncomingStream;
use interlock_proto::{Identity, Role};
use interlock_telemetry::http::{Bounded, may_read};
use std::net::SocketAddr;
use std::sync::Arc;

const READ: &[Role] = &[Role::Operator, Role::Viewer];

/// The caller at the other end of a connection.
#[derive(Debug, Clone)]
pub(super) enum Visitor {
    Plain(SocketAddr),
    Tls(Box<CallerInfo>),
}

impl Connected<IncomingStream<'_, Bounded>> for Visitor {
    fn connect_info(stream: IncomingStream<'_, Bounded>) -> Self {
        Self::Plain(*stream.remote_addr())
    }
}

impl Connected<IncomingStream<'_, Secure>> for Visitor {
    fn connect_info(stream: IncomingStream<'_, Secure>) -> Self {
        Self::Tls(Box::new(stream.remote_addr().clone()))
    }
}

/// The site, for a caller that may read data about keys, signers and heights. Other callers do not reach the handler.
/// The identity is that of a certificate that is limited to keys.
pub(super) struct Reader(pub(super) Arc<Site>, pub(super) Option<Identity>);

impl FromRequestParts<Arc<Site>> for Reader {
    type Rejection = Response;

    async fn from_request_parts(request: &mut Parts, site: &Arc<Site>) -> Result<Self, Response> {
        let checked = match request.extensions.get() {
            Some(ConnectInfo(Visitor::Plain(from))) => {
                may_read(from.ip(), &request.headers, site.token.as_ref())
                    .map(|()| None)
                    .map_err(str::to_owned)
            }
            _ => check_certificate(&request.extensions).map(|who| who.is_limited().then_some(who)),
        };
        checked.map(|limited| Self(Arc::clone(site), limited)).map_err(forbidden)
    }
}

/// Checks that the caller has the certificate of an operator or a viewer.
fn check_certificate(request: &Extensions) -> Result<Identity, String> {
    let info = match request.get() {
        Some(ConnectInfo(Visitor::Tls(info))) => Some(&**info),
        _ => None,
    };
    allowed(info, READ).map_err(|status| status.message().to_owned())
}

/// The layer over all paths of the TLS port. Callers with another role can read nothing, not even the health.
pub(super) async fn readers_only(request: Request, next: Next) -> Response {
    match check_certificate(request.extensions()) {
        Ok(_) => next.run(request).await,
        Err(why) => forbidden(why),
    }
}

pub(super) fn forbidden(why: String) -> Response {
    (StatusCode::FORBIDDEN, why + "\n").into_response()
}
