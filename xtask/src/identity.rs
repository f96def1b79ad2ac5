//! Two agents with one identity lease: what the tasks with real validators have in common.

use interlock_testkit::files::{Certificate, ClusterFiles, Member, guard_sections};
use serde_json::Value;
use toml::Table;

use crate::Outcome;
use crate::guard::require;

pub(crate) const KEY: &str = "val";
/// They share the guarded identity.
pub(crate) const HOSTS: [&str; 2] = ["alpha", "beta"];

/// Runs the commands of an operator. No argument may contain a space.
pub(crate) trait Operator {
    fn operate(&self, line: &str) -> Outcome<String>;

    fn add_identity(&self, ttl_ms: u64) -> Outcome<String> {
        let [first, second] = HOSTS;
        self.operate(&format!(
            "key add --name {KEY} --protocol generic --chain-id test --public-key 01 --signer {first} \
             --signer {second} --never-signed --lease-ttl {ttl_ms} --yes"
        ))
    }

    fn require_ready(&self, standby: &str) -> Outcome<()> {
        let key: Value = serde_json::from_str(&self.operate(&format!("key show {KEY} --output json"))?)?;
        let mut ranking = key["ranking"].as_array().into_iter().flatten();
        require(ranking.any(|it| it["signer"] == standby && it["ready"] == true), &key["ranking"])
    }

    fn fail_over_to(&self, standby: &str) -> Outcome<String> {
        self.operate(&format!("failover {KEY} --to {standby} --reason test"))
    }

    /// Returns when the validator of the first holder is active again. Without optimization, that takes minutes.
    fn drill(&self) -> Outcome<String> {
        self.operate(&format!("drill {KEY} --wait 600"))
    }
}

/// A shipped `agent.toml`, with the key, the certificate and the guard cluster of this test.
pub(crate) fn agent_settings(
    shipped: &str,
    files: &ClusterFiles,
    host: &str,
    (cluster_id, guards): (&str, &[Member]),
) -> Outcome<Table> {
    let Certificate { ca, cert, key } = files.certificate("signer", host)?;
    let own = format!(
        "key = {KEY:?}\ncluster_id = {cluster_id:?}\n[tls]\nca = {ca:?}\ncert = {cert:?}\nkey = {key:?}\n{}",
        guard_sections(guards)
    );
    let mut settings: Table = shipped.parse()?;
    settings.extend(own.parse::<Table>()?);
    Ok(settings)
}
