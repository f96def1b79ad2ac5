//! How long it takes to look at a cluster with many keys.

use super::Operator;
use crate::Outcome;
use interlock_testkit::http;
use interlock_testkit::percentile::median;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Instant;

/// Looks of each kind; their median counts.
const LOOKS: usize = 9;
const PATHS: [(&str, &str); 3] =
    [("page_overview", "/page/overview"), ("page_keys", "/page/keys"), ("metrics", "/metrics")];

/// The first node answers, and whichever leads tells the operator.
pub(super) fn measure(operator: &Operator<'_>, nodes: &[String]) -> Outcome<Value> {
    let node: SocketAddr = nodes.first().ok_or("no guard node")?.parse()?;
    let mut found = json!({});
    for (name, path) in PATHS {
        let (mut times, mut bytes) = (Vec::new(), 0);
        for _ in 0..LOOKS {
            let since = Instant::now();
            let page = http::get(node, path)?;
            times.push(since.elapsed());
            if !page.is_ok() {
                return Err(format!("{path}: {}", page.status).into());
            }
            bytes = page.body.len();
        }
        found[name] = json!({ "ms": super::ms(median(&times)), "bytes": bytes });
    }
    let (list, took) = operator.run(&["key", "list"])?;
    found["key_list"] = json!({ "ms": super::ms(took), "bytes": list.len() });
    Ok(found)
}
