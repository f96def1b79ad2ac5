//! Requests with an access token, as Google and Azure expect them.

use super::service::{Failure, Service};
use crate::web3signer::Hidden;
use interlock_http::header::AUTHORIZATION;
use interlock_http::{Request, StatusCode, secret_header};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use zeroize::Zeroizing;

/// Reads `path`. After the service rejects a token, `renew` says whether a retry can get a new one. `problem` explains
/// every other refusal.
pub(super) fn get<T: DeserializeOwned>(
    service: &Service,
    path: &str,
    token: impl Fn() -> Result<Arc<Hidden>, Failure>,
    renew: impl Fn() -> bool,
    problem: fn(StatusCode, &[u8]) -> Failure,
) -> Result<T, Failure> {
    let request = || {
        let token = Zeroizing::new(format!("Bearer {}", token()?.as_str()));
        let token = secret_header(&token).map_err(|error| Failure::lasting(error.to_string()))?;
        Ok(Request::get(path).header(AUTHORIZATION, token))
    };
    service.ask(request, |status, answer| match status {
        StatusCode::OK => serde_json::from_slice(answer)
            .map_err(|_| Failure::lasting("this is not an answer of a service for secrets")),
        StatusCode::UNAUTHORIZED if renew() => Err(Failure::busy("the access token expired")),
        _ => Err(problem(status, answer)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cloud::service::ServiceSettings;
    use crate::stand_in::{Said, serve};
    use serde_json::json;
    use std::cell::Cell;

    #[test]
    fn an_expired_token_is_renewed_and_other_refusals_are_explained() {
        let address = serve(|asked| match asked.header("authorization") {
            Some("Bearer new") => Said::Json(200, json!("secret")),
            _ => Said::Json(401, json!({})),
        });
        let service = Service::open(&address, ServiceSettings::default()).unwrap();
        let read = |can_renew: bool| {
            let is_new = Cell::new(false);
            let token = || Ok(Arc::new(Hidden::from(if is_new.get() { "new" } else { "old" })));
            let renew = || {
                is_new.set(can_renew);
                can_renew
            };
            get::<String>(&service, "/", token, renew, |_, _| Failure::lasting("refused"))
        };
        assert_eq!(read(true).unwrap(), "secret");
        assert!(read(false).unwrap_err().reason.ends_with("refused"));
    }
}
