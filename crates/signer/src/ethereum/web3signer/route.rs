//! The paths of Web3Signer's API.

use axum::http::{Method, StatusCode};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route<'p> {
    Sign { identifier: &'p str },
    PublicKeys,
    Upcheck,
    Healthcheck,
    Reload,
    ReloadStatus,
    HighWatermark,
    ListKeystores,
    ImportKeystores,
    DeleteKeystores,
}

/// Finds the route of a request. The error is the status of the answer.
pub(crate) fn route<'p>(method: &Method, path: &'p str) -> Result<Route<'p>, StatusCode> {
    let path = path.trim_end_matches('/');
    let sign = path.strip_prefix("/api/v1/eth2/sign/").filter(|identifier| !identifier.contains('/'));
    let routes: &[(Method, Route<'p>)] = match (path, sign) {
        (_, Some(identifier)) => &[(Method::POST, Route::Sign { identifier })],
        ("/api/v1/eth2/publicKeys", _) => &[(Method::GET, Route::PublicKeys)],
        ("/api/v1/eth2/highWatermark", _) => &[(Method::GET, Route::HighWatermark)],
        ("/upcheck", _) => &[(Method::GET, Route::Upcheck)],
        ("/healthcheck", _) => &[(Method::GET, Route::Healthcheck)],
        ("/reload", _) => &[(Method::POST, Route::Reload), (Method::GET, Route::ReloadStatus)],
        ("/eth/v1/keystores", _) => &[
            (Method::GET, Route::ListKeystores),
            (Method::POST, Route::ImportKeystores),
            (Method::DELETE, Route::DeleteKeystores),
        ],
        _ => return Err(StatusCode::NOT_FOUND),
    };
    let route = routes.iter().find(|(known, _)| known == method).map(|(_, route)| *route);
    route.ok_or(StatusCode::METHOD_NOT_ALLOWED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_path_and_method_has_its_route() {
        let (get, post, delete) = (Method::GET, Method::POST, Method::DELETE);
        for (method, path, expected) in [
            (&post, "/api/v1/eth2/sign/0xAB", Ok(Route::Sign { identifier: "0xAB" })),
            (&get, "/api/v1/eth2/publicKeys", Ok(Route::PublicKeys)),
            (&get, "/api/v1/eth2/highWatermark", Ok(Route::HighWatermark)),
            (&get, "/upcheck", Ok(Route::Upcheck)),
            (&get, "/healthcheck/", Ok(Route::Healthcheck)),
            (&post, "/reload", Ok(Route::Reload)),
            (&get, "/reload", Ok(Route::ReloadStatus)),
            (&get, "/eth/v1/keystores", Ok(Route::ListKeystores)),
            (&post, "/eth/v1/keystores", Ok(Route::ImportKeystores)),
            (&delete, "/eth/v1/keystores", Ok(Route::DeleteKeystores)),
            (&get, "/api/v1/eth2/sign/0xAB", Err(StatusCode::METHOD_NOT_ALLOWED)),
            (&delete, "/upcheck", Err(StatusCode::METHOD_NOT_ALLOWED)),
            (&post, "/api/v1/eth2/sign/", Err(StatusCode::NOT_FOUND)),
            (&post, "/api/v1/eth2/sign/a/b", Err(StatusCode::NOT_FOUND)),
            (&post, "/api/v1/eth1/sign/a", Err(StatusCode::NOT_FOUND)),
            (&get, "/", Err(StatusCode::NOT_FOUND)),
        ] {
            assert_eq!(route(method, path), expected, "{method} {path}");
        }
    }
}
