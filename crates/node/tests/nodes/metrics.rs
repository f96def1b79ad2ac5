//! The HTTP port of real nodes after real traffic. Metrics keep their names and have plausible values, and health has
//! named checks.

use crate::shared::ethereum_key;
use crate::support::signer::{Signer, add_key, approved, committed, denied_rule, prevote};
use crate::support::{Cluster, eventually, free_address};
use interlock_node::{StartError, TokenError, start};
use interlock_proto::v1;
use interlock_proto::v1::operator_client::OperatorClient;
use interlock_testkit::http;
use std::collections::BTreeMap;
use std::path::Path;

async fn cluster() -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.listen.http = Some(free_address());
        config.failover.heartbeat_timeout_ms = 20_000;
        config.metrics.keys_max = 1;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

/// The status and the body of an answer.
async fn get(cluster: &Cluster, index: usize, path: &str) -> (u16, String) {
    http::ask(cluster.configs[index].listen.http.unwrap(), &format!("GET {path}"), "").await
}

/// Values by series, and the type of each metric.
struct Page {
    samples: BTreeMap<String, f64>,
    families: Vec<String>,
}

impl Page {
    async fn get(cluster: &Cluster, index: usize) -> Self {
        let (status, text) = get(cluster, index, "/metrics").await;
        assert_eq!(status, 200, "{text}");
        let (mut samples, mut families) = (BTreeMap::new(), Vec::new());
        for line in text.lines() {
            if let Some(family) = line.strip_prefix("# TYPE ") {
                families.push(family.to_owned());
            } else if !line.starts_with('#') {
                let (series, value) = line.rsplit_once(' ').unwrap();
                let before = samples.insert(series.to_owned(), value.parse().unwrap());
                assert_eq!(before, None, "{series} stands twice");
            }
        }
        Self { samples, families }
    }

    #[track_caller]
    fn value(&self, series: &str) -> f64 {
        *self.samples.get(series).unwrap_or_else(|| panic!("no {series} in {:#?}", self.samples))
    }
}

/// Bug: the series went to the lowest key IDs, which are hashes. So Ethereum keys took nearly all of them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_with_a_lease_keeps_its_series_beside_many_shared_keys() {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.listen.http = Some(free_address());
        config.metrics.keys_max = 2;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    let leased = add_key(&cluster).await;
    let request = v1::AddKeysRequest { keys: (1..=200).map(ethereum_key).collect(), shared: true };
    let added =
        committed(async || cluster.operator(cluster.leader().await).add_keys(request.clone()).await).await;
    assert!(added.changes.iter().filter(|change| change.key_id < leased).count() > 2);

    let page = eventually("all keys", async || {
        Some(Page::get(&cluster, 0).await).filter(|page| page.value("interlock_keys_shared") == 200.0)
    })
    .await;
    assert_eq!(page.value("interlock_key_epoch{key=\"val\"}"), 0.0);
    assert_eq!(page.samples.keys().filter(|series| series.starts_with("interlock_key_epoch{")).count(), 2);
    assert_eq!(page.value("interlock_keys_unlisted"), 199.0);
}

/// Sends approvals, a repeat and a refused request to the present leader.
async fn traffic(cluster: &Cluster, key: &[u8]) -> (Signer, usize) {
    let mut alpha = Signer::connect(cluster, "alpha", 1, key).await;
    let epoch = alpha.wait_for_lease(1).await;
    for height in 5..15 {
        approved(alpha.approve(cluster, epoch, &prevote(height, 1, 100)).await);
    }
    assert_eq!(denied_rule(&alpha.approve(cluster, epoch, &prevote(14, 2, 100)).await), 11);
    alpha.heartbeat(14).await;
    let leader = cluster.leader().await;
    (alpha, leader)
}

/// With `INTERLOCK_REWRITE=1`, this writes the new names to the file. Commit only changes that you understand, because
/// dashboards and alerts use these names.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_names_are_frozen_and_the_values_make_sense_after_traffic() {
    let cluster = cluster().await;
    let key = add_key(&cluster).await;
    add_second_key(&cluster).await;
    let (alpha, leader) = traffic(&cluster, &key).await;
    let page = Page::get(&cluster, leader).await;
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/metrics.txt");
    let names = page.families.join("\n") + "\n";
    if std::env::var_os("INTERLOCK_REWRITE").is_some() {
        std::fs::write(&file, &names).unwrap();
    }
    assert_eq!(names, std::fs::read_to_string(&file).unwrap());
    check_documented(&page.families);

    assert!(page.value("interlock_term") >= 1.0 && page.value("interlock_leader_changes_seen_total") >= 1.0);
    let applied = page.value("interlock_log_applied_index");
    assert!(applied >= 12.0 && applied <= page.value("interlock_log_last_index"), "{applied}");
    assert_eq!(page.value("interlock_members{role=\"voter\"}"), 3.0);
    let info = format!("interlock_cluster_info{{cluster_id=\"{}\"}}", cluster.id);
    assert_eq!(page.value(&info), 1.0);
    assert_eq!(page.value("interlock_state_trusted"), 1.0);
    assert!(page.value("interlock_wal_fsync_duration_seconds_count") >= 12.0);
    assert!(page.value("interlock_apply_duration_seconds_count") >= 12.0);
    assert!(page.value("interlock_sessions_open") >= 1.0 && page.value("interlock_session_keys") >= 1.0);
    assert_eq!(page.value("interlock_leases{signer=\"alpha\"}"), 1.0);
    assert_eq!(page.value("interlock_leases_free"), 1.0);
    assert_eq!(page.value("interlock_keys{state=\"active\"}"), 2.0);
    for certificate in ["node", "authority"] {
        let series = format!("interlock_certificate_expires_in_seconds{{certificate=\"{certificate}\"}}");
        assert!(page.value(&series) > 86_400.0, "{series}");
    }
    assert!(page.value("interlock_audit_bytes") > 100.0 && page.value("interlock_data_free_bytes") > 0.0);
    assert!(page.value("process_resident_memory_bytes") > 1e6 && page.value("process_open_fds") > 3.0);
    check_heights(&cluster, &alpha).await;
    check_counted(&cluster).await;
    check_failover(&cluster, alpha, &key).await;
}

/// The lease moves after alpha has ended. The node that is the leader then counts the failover.
async fn check_failover(cluster: &Cluster, alpha: Signer, key: &[u8]) {
    let mut beta = Signer::connect(cluster, "beta", 2, key).await;
    beta.heartbeat(14).await;
    drop(alpha);
    beta.wait_for_lease(14).await;
    eventually("a failover that is counted", async || {
        let (mut moves, mut timed) = (0.0, 0.0);
        for index in 0..3 {
            let page = Page::get(cluster, index).await;
            let of = |series: &str| page.samples.get(series).copied().unwrap_or(0.0);
            moves += of("interlock_failovers_total{cause=\"session_closed\"}");
            timed += of("interlock_failover_duration_seconds_count{cause=\"session_closed\"}");
        }
        (moves == 1.0 && timed == 1.0).then_some(())
    })
    .await;
}

/// Every node compares the chain with the signatures, as the signers report them. Only one of two keys is listed.
async fn check_heights(cluster: &Cluster, alpha: &Signer) {
    alpha.heartbeat_of_chain(14, Some(40)).await;
    let leader = cluster.leader().await;
    eventually("a key that misses votes", async || {
        let page = Page::get(cluster, leader).await;
        let height = |name: &str| page.samples.get(&format!("{name}{{key=\"val\"}}")).copied();
        let is_listed = height("interlock_key_height").is_some();
        let heights = (height("interlock_key_chain_height"), height("interlock_key_signed_height"));
        let missing = page.value("interlock_keys_in_trouble{trouble=\"not_voting\"}");
        (missing == 1.0 && (!is_listed || heights == (Some(40.0), Some(14.0)))).then_some(())
    })
    .await;
}

/// The leader may have changed in between, so the counters of all nodes are added, as operators do.
async fn check_counted(cluster: &Cluster) {
    let mut pages = Vec::new();
    for index in 0..3 {
        pages.push(Page::get(cluster, index).await);
    }
    let sum = |series: &str| -> f64 { pages.iter().filter_map(|page| page.samples.get(series)).sum() };
    assert_eq!(sum("interlock_approvals_total{outcome=\"approved\"}"), 10.0);
    assert_eq!(sum("interlock_approvals_total{outcome=\"denied\"}"), 1.0);
    assert_eq!(sum("interlock_refusals_total{rule=\"R11\",name=\"NoConflict\"}"), 1.0);
    assert!(sum("interlock_proposals_total{outcome=\"done\"}") >= 12.0, "two keys and ten approvals");
    assert_eq!(sum("interlock_proposals_pending"), 0.0);
    assert_eq!(sum("interlock_approval_duration_seconds_count"), 11.0);
    let stage = |stage| sum(&format!("interlock_approval_stage_duration_seconds_sum{{stage=\"{stage}\"}}"));
    let (parts, whole) =
        (stage("queue") + stage("commit") + stage("answer"), sum("interlock_approval_duration_seconds_sum"));
    assert!(stage("commit") > 0.0 && parts <= whole, "{parts} of {whole}");
}

async fn add_second_key(cluster: &Cluster) {
    let request = v1::AddKeyRequest {
        name: "second".into(),
        public_key: vec![8; 32],
        ..crate::support::signer::add_key_request()
    };
    let answer = crate::support::signer::committed(async || {
        let leader = cluster.leader().await;
        let channel = cluster.operator(leader);
        let mut operator: OperatorClient<_> = channel;
        operator.add_key(request.clone()).await
    });
    assert!(matches!(answer.await.outcome, Some(v1::change_response::Outcome::Done(_))));
}

/// The page for operators must contain every metric, and no others.
fn check_documented(families: &[String]) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operating/metrics.md");
    let page = std::fs::read_to_string(file).unwrap();
    let (page, _of_signers) = page.split_once("## All metrics of a signer").unwrap();
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "));
    // Paths and spans have their own tables.
    let rows =
        rows.filter(|(name, _)| ["interlock_", "process_"].iter().any(|start| name.starts_with(start)));
    let mut documented: Vec<String> =
        rows.map(|(name, rest)| format!("{name} {}", rest.split(" |").next().unwrap_or_default())).collect();
    let mut shown = families.to_vec();
    documented.sort();
    shown.sort();
    assert_eq!(documented, shown, "docs/operating/metrics.md lists other metrics than there are");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_beyond_the_limit_are_shown_together() {
    let cluster = cluster().await;
    let key = add_key(&cluster).await;
    add_second_key(&cluster).await;
    let (_alpha, leader) = traffic(&cluster, &key).await;
    let page = Page::get(&cluster, leader).await;
    let listed: Vec<&String> =
        page.samples.keys().filter(|series| series.starts_with("interlock_key_height")).collect();
    assert_eq!((listed.len(), page.value("interlock_keys_unlisted")), (1, 1.0), "{listed:?}");
    assert!(
        !page.samples.keys().any(|series| series.starts_with("interlock_key_chain_height{key=\"second\""))
    );
    let heights = page.value(listed[0]).max(page.value("interlock_keys_unlisted_height_max"));
    assert_eq!(heights, 14.0, "whichever of the two has a series of its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_knows_its_round_trip_to_the_others_and_who_leads() {
    let cluster = cluster().await;
    for index in 0..3 {
        for peer in (1..=3).filter(|peer| *peer != index + 1) {
            let series = format!("interlock_peer_round_trip_seconds_count{{peer=\"{peer}\"}}");
            eventually("a round trip", async || {
                let page = Page::get(&cluster, index).await;
                (page.samples.get(&series).copied()? >= 1.0).then_some(())
            })
            .await;
        }
        eventually("a node that hears a leader", async || {
            (Page::get(&cluster, index).await.value("interlock_has_leader") == 1.0).then_some(())
        })
        .await;
    }
    eventually("a leader that says so", async || {
        let page = Page::get(&cluster, cluster.leader().await).await;
        let reachable = page.samples.get("interlock_voters_reachable");
        (page.value("interlock_is_leader") == 1.0 && reachable == Some(&3.0)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_says_whether_it_is_ready_and_why_not() {
    let mut cluster = cluster().await;
    let leader = cluster.leader().await;
    let verbose = eventually("a node that is ready", async || {
        let (status, text) = get(&cluster, leader, "/readyz?verbose").await;
        (status == 200).then_some(text)
    })
    .await;
    for check in
        ["consensus", "admitted", "has_leader", "caught_up", "state_trusted", "disk_space", "certificates"]
    {
        assert!(verbose.contains(&format!("[+] {check}: ")), "{check} is missing in {verbose}");
    }
    eventually("a short answer", async || {
        (get(&cluster, leader, "/readyz").await == (200, "ok\n".to_owned())).then_some(())
    })
    .await;
    for index in (0..3).filter(|index| *index != leader) {
        cluster.stop(index).await;
    }
    eventually("a leader that has lost its majority, and says so", async || {
        let (status, text) = get(&cluster, leader, "/readyz").await;
        (status == 503 && text.starts_with("[-] has_leader: no leader known\n")).then_some(())
    })
    .await;
    assert_eq!(get(&cluster, leader, "/livez").await, (200, "ok\n".to_owned()), "it lives all the same");
    let page = Page::get(&cluster, leader).await;
    assert_eq!((page.value("interlock_has_leader"), page.value("interlock_is_leader")), (0.0, 0.0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_file_that_holds_no_token_stops_the_start() {
    let mut cluster = Cluster::formatted();
    let file = cluster.configs[0].data_dir.join("../metrics.token");
    cluster.configs[0].metrics.token_file = Some(file.clone());
    let Err(missing) = start(cluster.configs[0].clone()).await else { panic!("started without the token") };
    assert!(matches!(missing, StartError::MetricsToken(TokenError::Read { .. })), "{missing}");
    std::fs::write(&file, "short\n").unwrap();
    let Err(short) = start(cluster.configs[0].clone()).await else { panic!("started with a bad token") };
    assert!(matches!(short, StartError::MetricsToken(TokenError::Unsound { found: 5, .. })), "{short}");
    std::fs::write(&file, "0123456789abcdef\n").unwrap();
    cluster.start(0).await;
}
