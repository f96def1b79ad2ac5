//! The metrics for Prometheus. They consist of this node's counters, and of values that are read for each request
//! (Raft, state, sessions, process).
//!
//! Each metric is always shown. A test (`tests/nodes/metrics.rs`) checks the names, and `docs/operating/metrics.md`
//! lists them.

use super::key_counts::Keys;
use crate::alarms::health::Health;
use crate::api::{Shared, announcements_to_wire};
use crate::common::metrics::{AdmissionCounts, Metrics};
use crate::common::tls;
use crate::consensus::membership::reachable;
use interlock_health::incident::Open;
use interlock_health::{Kind as ProblemKind, Problem, Source, Subject, Viewpoint};
use interlock_telemetry::metrics::{Kind, Page, show_process};
use interlock_tls::unix_seconds;
use openraft::async_runtime::WatchReceiver;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Instant, SystemTime};

/// Number of signers with their own series for the certificate. Those with the earliest expiry are shown.
const SIGNER_CERTIFICATES_MAX: usize = 200;

/// The sources of the metrics.
pub(crate) struct Scraped {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) admission_control: Arc<AdmissionCounts>,
    pub(crate) keys_max: usize,
    pub(crate) started_at: SystemTime,
}

impl Scraped {
    pub(crate) async fn page(&self) -> String {
        let health = self.shared.health.look().await;
        let keys = Keys::read(&self.shared, health.viewpoint, self.keys_max).await;
        let mut page = Page::default();
        page.family("interlock_build_info", Kind::Gauge, "The program that runs; always 1.");
        page.sample(&[("version", env!("CARGO_PKG_VERSION"))], 1);
        page.family("interlock_cluster_info", Kind::Gauge, "The guard cluster of this node; always 1.");
        page.sample(&[("cluster_id", &self.shared.local.cluster.to_string())], 1);
        self.consensus(&mut page, health.leader);
        self.storage(&mut page);
        self.proposals(&mut page);
        self.failover(&mut page);
        keys.show(&mut page);
        show_health(&mut page, &health, self.shared.local.node_id);
        show_incidents(&mut page, &self.shared.health.alarms.known());
        self.certificates(&mut page);
        self.admission_control(&mut page);
        self.webhook(&mut page);
        self.announcements(&mut page);
        show_process(&mut page);
        let started_at = unix_seconds(self.started_at);
        let help = "When the process started, in seconds since 1970.";
        page.single("process_start_time_seconds", Kind::Gauge, help, started_at);
        page.into_text()
    }

    fn consensus(&self, page: &mut Page, leader: Option<u64>) {
        let now = self.shared.raft.metrics().borrow_watched().clone();
        let gauge = Kind::Gauge;
        let leads = u8::from(leader == Some(self.shared.local.node_id));
        page.single("interlock_is_leader", gauge, "Whether this node is the leader.", leads);
        let has_leader = u8::from(leader.is_some());
        page.single("interlock_has_leader", gauge, "Whether this node knows a leader.", has_leader);
        let changes = self.metrics.leader_changes.get();
        let help = "Leader changes that this node saw.";
        page.single("interlock_leader_changes_seen_total", Kind::Counter, help, changes);
        page.single("interlock_term", gauge, "The Raft term.", now.current_term);
        let last = now.last_log_index.unwrap_or(0);
        page.single("interlock_log_last_index", gauge, "The newest entry in this node's log.", last);
        let committed = now.cluster_committed.map_or(0, |log_id| log_id.index);
        let help = "The newest committed entry known here.";
        page.single("interlock_log_committed_index", gauge, help, committed);
        let help = "Commits that this follower concluded before its leader announced them.";
        page.single(
            "interlock_follower_commits_total",
            Kind::Counter,
            help,
            self.shared.peers.concluded.get(),
        );
        let applied = now.last_applied.map_or(0, |log_id| log_id.index);
        page.single("interlock_log_applied_index", gauge, "The newest entry applied here.", applied);
        let snapshot = now.snapshot.map_or(0, |log_id| log_id.index);
        let help = "The newest entry inside a snapshot here.";
        page.single("interlock_log_snapshot_index", gauge, help, snapshot);
        let membership = now.membership_config.membership();
        let (all, voters) = (membership.nodes().count(), membership.voter_ids().count());
        page.family("interlock_members", gauge, "Members of the cluster by role.");
        page.sample(&[("role", "voter")], voters);
        page.sample(&[("role", "learner")], all.saturating_sub(voters));
        let help = "Voters that answer the leader, including itself; only on the leader.";
        page.family("interlock_voters_reachable", gauge, help);
        if leads == 1 {
            let reachable = reachable(&self.shared.raft, &now);
            page.sample(&[], membership.voter_ids().filter(|id| reachable.contains(id)).count());
        }
        page.family("interlock_peer_round_trip_seconds", Kind::Histogram, "Round-trip time, by peer.");
        let trips = self.metrics.round_trips();
        for (peer, trips) in &trips {
            page.histogram(&[("peer", &peer.to_string())], &trips.took);
        }
        self.appends(page);
        let trusted = u8::from(*self.shared.health.trusted.borrow());
        let help = "Whether the state of this node is confirmed.";
        page.single("interlock_state_trusted", gauge, help, trusted);
        let rules = self.shared.state.read(|applied| applied.state.rule_version());
        page.single("interlock_rule_version", gauge, "The rule version in force.", rules);
    }

    fn appends(&self, page: &mut Page) {
        let sent = self.metrics.appends.read();
        let help = "Append requests, by peer, including heartbeats.";
        page.family("interlock_append_requests_total", Kind::Counter, help);
        for (peer, counted) in &sent {
            let peer = peer.to_string();
            page.sample(&[("peer", &peer), ("carries", "entries")], counted.with_entries.get());
            page.sample(&[("peer", &peer), ("carries", "nothing")], counted.without_entries.get());
        }
        let help = "Time until a peer confirmed the fsync of appended entries, by peer.";
        page.family("interlock_append_duration_seconds", Kind::Histogram, help);
        for (peer, counted) in &sent {
            page.histogram(&[("peer", &peer.to_string())], &counted.answered);
        }
    }

    fn storage(&self, page: &mut Page) {
        let help = "Time of each fsync of the write-ahead log.";
        page.family("interlock_wal_fsync_duration_seconds", Kind::Histogram, help);
        page.histogram(&[], &self.metrics.sync);
        let help = "Time to apply one log entry to the state.";
        page.family("interlock_apply_duration_seconds", Kind::Histogram, help);
        page.histogram(&[], &self.metrics.apply);
        let help = "Size of the audit trail on disk, without its index.";
        page.single("interlock_audit_bytes", Kind::Gauge, help, self.shared.audit.summary().bytes);
        let help = "Free space on the disk with this node's data.";
        page.family("interlock_data_free_bytes", Kind::Gauge, help);
        self.shared.health.disk.free_bytes().into_iter().for_each(|bytes| page.sample(&[], bytes));
    }

    fn proposals(&self, page: &mut Page) {
        let counted = &self.metrics.proposals;
        let pending = counted.pending.get();
        let help = "Proposals that wait for their outcome.";
        page.single("interlock_proposals_pending", Kind::Gauge, help, pending);
        let proposals = ("interlock_proposals_total", "Proposals of this node, by outcome.");
        let approvals = ("interlock_approvals_total", "Approval requests at this node, by outcome.");
        for ((name, help), success, counts) in
            [(proposals, "done", &counted.proposals), (approvals, "approved", &counted.approvals)]
        {
            page.family(name, Kind::Counter, help);
            page.sample(&[("outcome", success)], counts.approved.get());
            page.sample(&[("outcome", "denied")], counts.denied.get());
            page.sample(&[("outcome", "not_committed")], counts.not_committed.get());
            page.sample(&[("outcome", "unknown")], counts.unknown.get());
        }
        let help = "Time from the proposal of an approval to its decision.";
        page.family("interlock_approval_duration_seconds", Kind::Histogram, help);
        page.histogram(&[], &counted.whole);
        let help = "The same by stage: queue, commit (encode, replication, disks, apply), answer.";
        page.family("interlock_approval_stage_duration_seconds", Kind::Histogram, help);
        page.histogram(&[("stage", "queue")], &counted.queue);
        page.histogram(&[("stage", "encode")], &counted.encode);
        page.histogram(&[("stage", "commit")], &counted.commit);
        page.histogram(&[("stage", "answer")], &counted.answer);
        page.family("interlock_refusals_total", Kind::Counter, "Commands refused by this node, by rule.");
        for (rule, count) in counted.refusals() {
            page.sample(&[("rule", &format!("R{}", rule.number())), ("name", rule.name())], count);
        }
        let help = "Refusals by NoConflict for shared keys.";
        page.single("interlock_shared_conflicts_total", Kind::Counter, help, counted.shared_conflicts.get());
    }

    fn failover(&self, page: &mut Page) {
        let (open, keys) = self.shared.sessions.read(|table| {
            let open = table.values().filter(|session| session.closed_at.is_none());
            open.fold((0_u64, 0), |(open, keys), session| (open + 1, keys + session.keys.len()))
        });
        let help = "Signer processes that are connected to this node.";
        page.single("interlock_sessions_open", Kind::Gauge, help, open);
        let help = "Keys of these signers, counted once for each process.";
        page.single("interlock_session_keys", Kind::Gauge, help, keys);
        let counts = self.shared.findings.counts.durations();
        page.family("interlock_failovers_total", Kind::Counter, "Automatic failovers, by cause.");
        for (cause, durations) in &counts {
            page.sample(&[("cause", cause.label())], durations.read().count);
        }
        let help = "Time from the detection to the new lease in automatic failovers, by cause.";
        page.family("interlock_failover_duration_seconds", Kind::Histogram, help);
        for (cause, durations) in &counts {
            page.histogram(&[("cause", cause.label())], durations);
        }
        let (alarms, not_kept) = self.shared.health.alarms.list();
        let alarms = alarms.len() as u64 + not_kept;
        let help = "Keys that need an operator now; only on the leader.";
        page.single("interlock_alarms", Kind::Gauge, help, alarms);
    }

    fn admission_control(&self, page: &mut Page) {
        let help = "Connections and requests refused by admission control, by reason.";
        page.family("interlock_door_refusals_total", Kind::Counter, help);
        let admission_control = &self.admission_control;
        for (reason, count) in [
            ("connections", &admission_control.connections),
            ("handshake", &admission_control.handshakes),
            ("rate", &admission_control.rate),
            ("at_once", &admission_control.at_once),
            ("memory", &admission_control.memory),
            ("role", &admission_control.role),
        ] {
            page.sample(&[("reason", reason)], count.get());
        }
    }

    fn webhook(&self, page: &mut Page) {
        let posts = &self.metrics.webhook;
        page.family("interlock_webhook_messages_total", Kind::Counter, "Posts to the webhook, by outcome.");
        page.sample(&[("outcome", "delivered")], posts.delivered.get());
        page.sample(&[("outcome", "given_up")], posts.given_up.get());
        page.sample(&[("outcome", "dropped")], posts.dropped.get());
        let help = "Posts with alarms that failed and wait, or were lost in the last hour.";
        let (undelivered, _) = posts.alarms.read(Instant::now());
        page.single("interlock_webhook_alarms_undelivered", Kind::Gauge, help, undelivered);
    }

    fn announcements(&self, page: &mut Page) {
        let mut ends = BTreeMap::new();
        for announcement in
            self.shared.state.read(|applied| announcements_to_wire(applied.state.book(), |_| true))
        {
            let Some(until_ms) = announcement.until_ms else { continue };
            let latest = ends.entry(announcement.about).or_default();
            *latest = until_ms.max(*latest);
        }

        let help = "When announced work that has begun is over, in seconds since 1970.";
        page.family("interlock_announced_until_seconds", Kind::Gauge, help);
        for (about, until_ms) in &ends {
            page.sample(&[("about", about)], until_ms / 1_000);
        }
    }

    fn certificates(&self, page: &mut Page) {
        let help = "Seconds until a certificate expires; negative afterwards.";
        page.family("interlock_certificate_expires_in_seconds", Kind::Gauge, help);
        let now = unix_seconds(SystemTime::now());
        let certificates = self.shared.tls.status();
        for expiry in &certificates.expiries {
            page.sample(&[("certificate", tls::name(expiry.of))], expiry.at_unix_seconds - now);
        }
        let help =
            "Seconds until the certificate of a signer or agent expires, as it reports; negative afterwards.";
        page.family("interlock_signer_certificate_expires_in_seconds", Kind::Gauge, help);
        for (signer, at) in self.shared.sessions.certificates(SIGNER_CERTIFICATES_MAX, Instant::now()) {
            page.sample(&[("signer", signer.as_str())], at.saturating_sub(now));
        }
        let help =
            "Seconds until a signer's token for a key store ends and must be replaced; negative afterwards.";
        page.family("interlock_signer_token_expires_in_seconds", Kind::Gauge, help);
        for (signer, at) in self.shared.sessions.tokens(SIGNER_CERTIFICATES_MAX, Instant::now()) {
            page.sample(&[("signer", signer.as_str())], at.saturating_sub(now));
        }
        let help = "Certificate reloads since the start.";
        page.single("interlock_certificate_renewals_total", Kind::Counter, help, certificates.renewals);
        let help = "Whether the new certificate files are unusable; the old certificates stay in use.";
        let problem = u8::from(certificates.problem.is_some());
        page.single("interlock_certificate_files_wrong", Kind::Gauge, help, problem);
        let help = "Certificates on the loaded revocation lists.";
        page.single("interlock_certificates_revoked", Kind::Gauge, help, certificates.revoked);
        let help = "Connections closed because their certificate was revoked.";
        page.single("interlock_revoked_connections_closed_total", Kind::Counter, help, certificates.closed);
    }
}

/// The leader shows all problems. Other nodes show only their own, because they may be the ones that are cut off.
fn show_health(page: &mut Page, health: &Health, own: u64) {
    let leads = health.viewpoint == Viewpoint::Leader;
    let help = "Keys with a problem, by problem, as this node sees them.";
    page.family("interlock_keys_in_trouble", Kind::Gauge, help);
    let only_leader = [ProblemKind::HolderNotHeard, ProblemKind::NoSigner, ProblemKind::NoStandby];
    let is_shown = |kind: &&ProblemKind| {
        let is_problem = kind.is_about_key() && !matches!(kind.source(), Source::Command | Source::Detector);
        is_problem && (leads || !only_leader.contains(kind))
    };
    for kind in ProblemKind::ALL.iter().filter(is_shown) {
        page.sample(&[("trouble", kind.label())], health.keys.count(*kind));
    }
    page.family(
        "interlock_keys_announced",
        Kind::Gauge,
        "Of the keys in trouble, those with announced work.",
    );
    for kind in ProblemKind::ALL.iter().filter(is_shown) {
        page.sample(&[("trouble", kind.label())], health.keys.count_announced(*kind));
    }

    let is_own = |problem: &&Problem| leads || problem.subject == Subject::Node(own);
    let help = "A present problem, as `interlock status` shows it; always 1.";
    page.family("interlock_problem", Kind::Gauge, help);
    show_problems(page, health.problems.iter().filter(is_own));
    page.family(
        "interlock_problem_announced",
        Kind::Gauge,
        "A problem that announced work explains; always 1.",
    );
    show_problems(page, health.problems.iter().filter(|problem| leads && problem.is_announced));
    page.family("interlock_advice", Kind::Gauge, "Present advice, as `interlock status` shows it; always 1.");
    show_problems(page, health.advice.iter().filter(is_own));

    let help = "How many more voters may fail; only on the leader.";
    page.family("interlock_failures_survivable", Kind::Gauge, help);
    health.failures_survivable.into_iter().filter(|_| leads).for_each(|count| page.sample(&[], count));
}

fn show_problems<'a>(page: &mut Page, problems: impl Iterator<Item = &'a Problem>) {
    // A label with a number would start a new alert whenever the number changes.
    let series: BTreeSet<_> = problems.map(|it| (it.kind, it.severity, it.subject.stable_name())).collect();
    for (kind, severity, about) in series {
        let labels =
            [("kind", kind.label()), ("severity", severity.name()), ("about", &about), ("page", kind.page())];
        page.sample(&labels, 1);
    }
}

/// Each node shows them, so that an election ends no alert.
fn show_incidents(page: &mut Page, open: &Open) {
    page.family("interlock_incident", Kind::Gauge, "An open incident, as far as this node knows; always 1.");
    for incident in open.pages() {
        // Alertmanager wakes a person again only for new labels.
        let (about, paged_at_ms) = (incident.owner.stable_name(), incident.paged_at_ms.to_string());
        let (kind, severity) = (incident.kind.label(), incident.severity.name());
        page.sample(
            &[("kind", kind), ("severity", severity), ("about", &about), ("paged_at_ms", &paged_at_ms)],
            1,
        );
    }
}
