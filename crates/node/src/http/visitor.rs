//! Identifies the HTTP caller and checks what it may read.
//!
//! Invariant: data about keys, signers and heights is only for this machine, for callers with the token, and for
//! operators and viewers with their certificates. Over TLS, callers with another certificate can read nothing.

use super::secure::Secure;
use crate::admission::CallerInfo;
use crate::admission::caller::allowed;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, Request};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use axum::serve::IncomingStream;
use interlock_proto::Role;
use interlock_telemetry::http::{Bounded, Token, may_read};
use std::net::SocketAddr;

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

impl Visitor {
    /// Whether this caller may read data about keys, signers and heights.
    pub(super) fn may_read(&self, headers: &HeaderMap, token: Option<&Token>) -> Result<(), String> {
        match self {
            Self::Plain(from) => may_read(from.ip(), headers, token).map_err(str::to_owned),
            Self::Tls(_) => self.check_reader(),
        }
    }

    /// Checks that the certificate is that of an operator or a viewer.
    fn check_reader(&self) -> Result<(), String> {
        let info = match self {
            Self::Plain(_) => None,
            Self::Tls(info) => Some(&**info),
        };
        allowed(info, READ).map(drop).map_err(|status| status.message().to_owned())
    }
}

/// The layer over all paths of the TLS port. Callers with another role can read nothing, not even the health.
pub(super) async fn readers_only(
    ConnectInfo(visitor): ConnectInfo<Visitor>,
    request: Request,
    next: Next,
) -> Response {
    match visitor.check_reader() {
        Ok(()) => next.run(request).await,
        Err(why) => (StatusCode::FORBIDDEN, format!("{why}\n")).into_response(),
    }
}
