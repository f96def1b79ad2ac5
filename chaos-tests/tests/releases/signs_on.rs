//! The clusters of each release run with this one.

use interlock_core::book::{RULES_NEWEST, RULES_PREVIOUS};
use interlock_testkit::wait::{DEADLINE, until};
use interlock_toychain::{Address, Chain, ChainConfig, DoubleSignOutcome};
use serde_json::Value;

use crate::archive;
use crate::site::Site;

/// The reason of a failover in each archive.
const OLD_FAILOVER: &str = "kernel update";
const REPORT: &str = "audit report --from 2026-01-01 --to 2200-01-01";

pub(crate) fn check(commit: &str) {
    let mut site = Site::new(archive::unpack(commit));
    assert!(site.printed(&format!("{REPORT} --data-dir data-1")).contains(OLD_FAILOVER));
    site.start_nodes(&[(1, "data-1"), (2, "data-2")]);
    let key = until("the key", || site.operate("key show val"));

    // A majority raises the cluster to the previous rule version. The newest one needs each voter.
    site.wait_for_rule_version(RULES_PREVIOUS);
    let refusal = site.operate("cluster raise-rules").unwrap_err();
    assert!(refusal.contains("node 3 did not report its rule version"), "{refusal}");
    assert!(site.printed(&format!("{REPORT} --config operator.toml")).contains(OLD_FAILOVER));

    let last_height = key["reach_height"].as_i64().unwrap();

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let any_port = Address::Tcp { peer_id: None, host: "127.0.0.1".to_owned(), port: 0 };
    let mut config = ChainConfig::new("chain-a", site.key().verifying_key(), vec![any_port]);
    config.first_height = last_height + 2;
    let chain = runtime.block_on(Chain::start(config)).unwrap();

    site.start_signer(&chain.addresses()[0]);
    runtime.block_on(chain.wait_until_connected(DEADLINE)).unwrap();
    until("the lease", || site.operate("failover val --to alpha --force --reason upgrade"));
    runtime.block_on(chain.begin());
    until("a signature", || chain.last_signature(0));

    let outcome = runtime.block_on(chain.attempt_double_sign(0)).unwrap();
    assert!(matches!(outcome, DoubleSignOutcome::Refused { .. }), "{outcome:?}");
}

/// The cluster that the release restored has one guard node, and open quarantines.
pub(crate) fn check_restored(commit: &str) {
    let mut site = Site::new(archive::unpack(commit));
    site.start_nodes(&[(1, "data-restored")]);
    site.wait_for_rule_version(RULES_PREVIOUS);
    let states = |site: &mut Site| -> Vec<[Value; 4]> {
        let keys = until("the keys", || site.operate("key list"));
        let state = |key: &Value| ["key_name", "state", "version", "marks"].map(|field| key[field].clone());
        keys.as_array().unwrap().iter().map(state).collect()
    };
    let before = states(&mut site);

    assert_eq!(site.operate("cluster raise-rules").unwrap()["rules"], RULES_NEWEST);
    assert_eq!(states(&mut site), before);

    // The steps of the manual end a quarantine, whichever release began it.
    let cluster = site.operate("cluster status").unwrap()["cluster_id"].as_str().unwrap().to_owned();
    let lost = format!("--lost-signer alpha --lost-signer beta --cluster-id {cluster}");
    site.operate("key import osmo --at-height 1000 --reason chain").unwrap();
    site.operate(&format!("key lift-quarantine osmo --attestation fenced {lost}")).unwrap();
    assert_eq!(site.operate("key show osmo").unwrap()["state"], "active");
}
