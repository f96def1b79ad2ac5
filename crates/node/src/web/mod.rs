//! Health, metrics and the status page. `status_page` has their data, and `http` serves them.

pub(crate) mod http;
pub(crate) mod status_page;
