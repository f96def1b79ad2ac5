//! The status page at `/`, and the two answers that its script requests.
//!
//! The page itself contains no data and is public. The data is for this machine (if it connects by address or as
//! localhost), for callers with the token, and for callers over TLS. Invariants: pages of other sites cannot read an
//! answer. There is no CORS, and a host name that only resolves to this machine is refused. No text in an answer can
//! run as code: the policy allows only scripts and styles of this port, and the script writes only text.

use super::Site;
use super::visitor::Reader;
use crate::web::status_page::{Filter, key_page, overview};
use axum::Router;
use axum::extract::RawQuery;
use axum::http::StatusCode;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, REFERRER_POLICY, RETRY_AFTER,
    X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde_json::Value;
use std::sync::Arc;

/// Most answers that are prepared at the same time. Further requests are refused and must be repeated.
pub(super) const ANSWERS_MAX: usize = 8;
/// Longest search text for keys, in bytes.
const FILTER_BYTES_MAX: usize = 128;

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
                      require-trusted-types-for 'script'";

const FILES: [(&str, &str, &str); 7] = [
    ("/", "text/html; charset=utf-8", include_str!("../../../assets/page/index.html")),
    ("/page/style.css", "text/css; charset=utf-8", include_str!("../../../assets/page/style.css")),
    ("/page/icon.svg", "image/svg+xml", include_str!("../../../assets/page/icon.svg")),
    ("/page/main.js", SCRIPT, include_str!("../../../assets/page/main.js")),
    ("/page/dom.js", SCRIPT, include_str!("../../../assets/page/dom.js")),
    ("/page/overview.js", SCRIPT, include_str!("../../../assets/page/overview.js")),
    ("/page/keys.js", SCRIPT, include_str!("../../../assets/page/keys.js")),
];
const SCRIPT: &str = "text/javascript; charset=utf-8";

pub(super) fn routes(mut router: Router<Arc<Site>>) -> Router<Arc<Site>> {
    for (path, kind, text) in FILES {
        router = router.route(path, get(move || async move { with_safe_headers("no-cache", kind, text) }));
    }
    router.route("/page/overview", get(show_overview)).route("/page/keys", get(show_keys))
}

async fn show_overview(Reader(site, limited): Reader) -> Response {
    let Ok(_slot) = site.answer_slots.try_acquire() else { return busy() };
    json(overview(&site.scraped, &site.status_page, limited).await)
}

async fn show_keys(Reader(site, limited): Reader, RawQuery(query): RawQuery) -> Response {
    let Ok(_slot) = site.answer_slots.try_acquire() else { return busy() };
    match parse_key_query(query.as_deref().unwrap_or_default()) {
        Some((filter, page)) => {
            json(key_page(&site.status_page, &site.scraped.shared, Filter { limited, ..filter }, page).await)
        }
        None => {
            let text = "page, opened: a number from 0; text: at most 128 bytes of UTF-8\n";
            (StatusCode::BAD_REQUEST, text).into_response()
        }
    }
}

fn busy() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, [(RETRY_AFTER, "2")], "too many requests: retry\n").into_response()
}

/// Parses the query for keys: `text`, `name`, `troubled`, `group`, `opened`, `page`. Other parameters are ignored.
fn parse_key_query(query: &str) -> Option<(Filter, usize)> {
    let (mut filter, mut page) = (Filter::default(), 0);
    for part in query.split('&').filter(|part| !part.is_empty()) {
        let (name, value) = part.split_once('=').unwrap_or((part, ""));
        match name {
            "text" => filter.text = decoded(value)?.trim().to_lowercase(),
            "name" => filter.name = decoded(value)?,
            "group" => filter.group = decoded(value)?,
            "opened" => filter.opened = Some(value.parse().ok()?),
            "troubled" => filter.troubled = value != "0",
            "page" => page = value.parse().ok()?,
            _ => {}
        }
    }
    let longest = filter.text.len().max(filter.name.len()).max(filter.group.len());
    (longest <= FILTER_BYTES_MAX).then_some((filter, page))
}

/// Decodes the value of a query parameter. `None`: it is not valid.
fn decoded(value: &str) -> Option<String> {
    let (mut bytes, mut rest) = (Vec::new(), value.bytes());
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => {
                let digits = [rest.next()?, rest.next()?];
                u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 16).ok()?
            }
            other => other,
        });
    }
    String::from_utf8(bytes).ok()
}

fn json(answer: Value) -> Response {
    with_safe_headers("no-store", "application/json", answer.to_string())
}

pub(super) fn with_safe_headers(
    caching: &'static str,
    kind: &'static str,
    body: impl IntoResponse,
) -> Response {
    let headers = [
        (CONTENT_TYPE, kind),
        (CACHE_CONTROL, caching),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_FRAME_OPTIONS, "DENY"),
        (REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ];
    (headers, body).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_asked_for_is_read_and_bounded() {
        let filter = |text: &str, troubled| Filter { text: text.to_owned(), troubled, ..Filter::default() };
        assert_eq!(parse_key_query(""), Some((filter("", false), 0)));
        assert_eq!(
            parse_key_query("text=Val%2D1+x&troubled=1&page=3&more=x"),
            Some((filter("val-1 x", true), 3))
        );
        let group = Filter { group: "0f".to_owned(), opened: Some(7), ..Filter::default() };
        assert_eq!(parse_key_query("group=0f&opened=7"), Some((group, 0)));
        let name = Filter { name: "Val-1".to_owned(), ..Filter::default() };
        assert_eq!(parse_key_query("name=Val-1"), Some((name, 0)));
        for wrong in ["page=-1", "opened=x", "page=x", "text=%zz", "text=%ff", "text=%2"] {
            assert_eq!(parse_key_query(wrong), None, "{wrong}");
        }
        assert_eq!(parse_key_query(&format!("text={}", "x".repeat(129))), None);
    }

    #[test]
    fn no_file_of_the_page_has_what_its_policy_forbids() {
        for (path, _, text) in FILES {
            for forbidden in
                ["innerHTML", "outerHTML", "insertAdjacent", "document.write", "eval(", "style=", "onclick="]
            {
                assert!(!text.contains(forbidden), "{path} has {forbidden}");
            }
            let outside = text.matches("http").count() - text.matches("http://www.w3.org/2000/svg").count();
            assert_eq!(outside, 0, "{path} leads to another place");
        }
    }
}
