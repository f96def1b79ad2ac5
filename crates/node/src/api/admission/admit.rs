//! The layer around all services of a port. It checks each caller's role, request rate and number of open requests.

use crate::api::admission::access::{self, Kind, Method};
use crate::api::admission::account::{CallerInfo, Slot};
use crate::api::admission::body::{Metered, rejection};
use crate::api::admission::caller;
use http::{Request, Response};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;
use tonic::Status;
use tonic::body::Body;
use tower_layer::Layer;
use tower_service::Service;

/// Which limits apply on a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admit {
    /// Roles, rates and memory: for clients.
    Limited,
    /// Roles only: no limit may delay Raft messages between guard nodes.
    ByRole,
}

impl<S> Layer<S> for Admit {
    type Service = Admitting<S>;

    fn layer(&self, inner: S) -> Admitting<S> {
        Admitting { inner, admit: *self }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Admitting<S> {
    inner: S,
    admit: Admit,
}

impl Admit {
    fn check(self, request: &Request<Body>) -> Result<(&'static Method, Option<Slot>), Status> {
        let info = request.extensions().get::<CallerInfo>();
        let path = request.uri().path();
        let Some(method) = access::find(path) else {
            return Err(Status::unimplemented(format!("unknown method {path:?}")));
        };
        let owner = caller::allowed(info, method.roles)
            .inspect_err(|_| info.iter().for_each(|info| info.account.count_wrong_role()))?;
        let slot = match (self, info) {
            (Self::Limited, Some(info)) => {
                let slot = info.account.admit(owner.role, method, Instant::now());
                Some(slot.map_err(|full| rejection(&full))?)
            }
            _ => None,
        };
        Ok((method, slot))
    }
}

impl<S> Service<Request<Body>> for Admitting<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match self.admit.check(&request) {
            Err(status) => Box::pin(async move { Ok(status.into_http()) }),
            Ok((_, None)) => Box::pin(self.inner.call(request)),
            Ok((method, Some(slot))) => {
                let (slot, is_stream) = (Arc::new(slot), method.kind == Kind::Stream);
                let held = Arc::clone(&slot);
                let metered = request.map(|body| Body::new(Metered::request(body, held, is_stream)));
                let answering = self.inner.call(metered);
                Box::pin(async move {
                    let answer = answering.await?;
                    Ok(answer.map(|body| Body::new(Metered::answer(body, slot))))
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_proto::{Identity, Role};

    #[test]
    fn both_ports_check_roles_and_only_the_port_for_clients_has_limits() {
        let takes_slot = |admit: Admit, role: Role| {
            let caller = CallerInfo::of(Identity::new("alpha", role).unwrap());
            let request = Request::builder().uri("/interlock.v1.Guard/Approve").extension(caller);
            admit.check(&request.body(Body::empty()).unwrap()).ok().map(|(_, slot)| slot.is_some())
        };
        for (admit, is_limited) in [(Admit::Limited, true), (Admit::ByRole, false)] {
            assert_eq!(takes_slot(admit, Role::Signer), Some(is_limited));
            assert_eq!(takes_slot(admit, Role::Viewer), None);
        }
    }
}
