//! The pages of the manual that problems link to. They contain no data, so they are public.

use super::page::with_safe_headers;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use std::sync::OnceLock;

static PAGES: OnceLock<&[(&str, &str)]> = OnceLock::new();

/// Gives all nodes of this process the path and the HTML of each page. The program contains them, so that a change of
/// the manual does not build this crate again.
pub fn set_help_pages(pages: &'static [(&str, &str)]) {
    PAGES.get_or_init(|| pages);
}

/// `name` is a path, an alert or an error code.
pub(super) async fn show(Path(name): Path<String>) -> Response {
    let file = format!("/{name}.md");
    let pages = PAGES.get().copied().unwrap_or_default();
    let Some((_, body)) = pages.iter().find(|(path, _)| *path == name || path.ends_with(&file)) else {
        return (StatusCode::NOT_FOUND, "the manual has no such page\n").into_response();
    };
    let page = include_str!("../../../assets/page/help.html").replace("{body}", body);
    with_safe_headers("no-cache", "text/html; charset=utf-8", page)
}
