//! Identifies the caller by the certificate that TLS has verified, and checks its role.
//!
//! Admission control reads the owner once for each connection. It rejects wrong roles by a table of all methods, before
//! it reads the request. Each handler checks the role again here, so one mistake is not enough to let a caller in.

use crate::api::admission::CallerInfo;
use interlock_core::SignerId;
use interlock_proto::{Identity, Role};
use tonic::{Request, Status};

pub(crate) const WHOLE_CLUSTER: &str = "this request is about the whole guard cluster";

/// Returns the caller of a connection, if its role is one of `allowed`.
pub(crate) fn allowed(info: Option<&CallerInfo>, allowed: &[Role]) -> Result<Identity, Status> {
    let info =
        info.ok_or_else(|| Status::unauthenticated("this port needs a client certificate of the cluster"))?;
    let owner = info
        .owner
        .as_ref()
        .map_err(|error| Status::unauthenticated(format!("client certificate: {error}")))?;
    if allowed.contains(&owner.role) {
        return Ok(owner.clone());
    }
    let roles: Vec<&str> = allowed.iter().map(|role| role.as_str()).collect();
    Err(Status::permission_denied(format!(
        "{owner} may not call this method; it needs the role {}",
        roles.join(" or ")
    )))
}

/// Refuses a certificate that is limited to keys. So a call is closed to teams until `service::team` decides about it.
pub(crate) fn caller<T>(request: &Request<T>, roles: &[Role]) -> Result<Identity, Status> {
    let who = allowed(request.extensions().get(), roles)?;
    if who.is_limited() {
        return Err(beyond_limit(&who, WHOLE_CLUSTER));
    }
    Ok(who)
}

pub(crate) fn beyond_limit(who: &Identity, why: &str) -> Status {
    let patterns = who.patterns().unwrap_or_default().join(", ");
    Status::permission_denied(format!("{who} is limited to the keys {patterns}: {why}"))
}

pub(crate) fn calling_signer<T>(request: &Request<T>) -> Result<SignerId, Status> {
    let owner = caller(request, &[Role::Signer])?;
    SignerId::parse(&owner.name).map_err(|error| Status::unauthenticated(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Code;

    /// Admission control rejects the other roles first. So a call from outside cannot test the check in the handlers.
    #[test]
    fn only_a_signer_calls_as_one_whatever_the_door_let_in() {
        let request = |owner| {
            let mut request = Request::new(());
            request.extensions_mut().insert(CallerInfo::of(owner));
            request
        };
        let alpha = Identity::new("alpha", Role::Signer).unwrap();
        assert_eq!(calling_signer(&request(alpha)).unwrap().to_string(), "alpha");
        let viewer = Identity::new("alpha", Role::Viewer).unwrap();
        let operator = Identity::new("alpha", Role::Operator).unwrap();
        for other in [viewer, operator, Identity::node(1)] {
            let refused = calling_signer(&request(other.clone())).unwrap_err();
            assert_eq!(refused.code(), Code::PermissionDenied, "{other}: {refused}");
        }
        assert_eq!(calling_signer(&Request::new(())).unwrap_err().code(), Code::Unauthenticated);
    }
}
