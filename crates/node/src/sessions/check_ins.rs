//! What guard nodes, signers and agents have lately reported to this node. It is only in memory.

use interlock_core::SignerId;
use interlock_core::fleet::Process;
use interlock_health::{Receivers, one_line};
use interlock_host::Mutex;
use interlock_proto::{Identity, v1};
use interlock_tls::CHECK_IN_EVERY;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// A report outlasts one lost check-in.
const FORGET_AFTER: Duration = Duration::from_secs(CHECK_IN_EVERY.as_secs() * 5 / 2);
/// Most processes with one certificate, such as the agents of one host.
const OF_OWNER_MAX: usize = 100;
/// Most receivers of a guard node.
const RECEIVERS_MAX: usize = 16;

#[derive(Debug, Clone)]
pub(crate) struct Reported {
    pub(crate) owner: Identity,
    /// Its texts are safe to print.
    pub(crate) report: v1::ProcessReport,
    /// `None` for a guard node.
    pub(crate) address: Option<IpAddr>,
    /// Made with the certificate of `report`.
    pub(crate) request: Option<v1::CertificateRequest>,
    /// The first and the last check-in from this host and directory.
    pub(crate) since: Instant,
    pub(crate) at: Instant,
}

impl Reported {
    pub(crate) fn process(&self) -> Option<Process> {
        match self.owner.node_id() {
            Some(id) => Some(Process::Node(id)),
            None => self.owner.name.parse().ok().map(Process::Signer),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct CheckIns {
    /// A restarted process replaces the entry with its host and its state directory.
    by_owner: Mutex<BTreeMap<Identity, Vec<Reported>>>,
    /// When an administrator has last asked for requests.
    asked_at: Mutex<Option<Instant>>,
}

impl CheckIns {
    /// Returns whether the process should send a request for a new certificate.
    pub(crate) fn record(
        &self,
        owner: &Identity,
        address: Option<IpAddr>,
        report: &v1::ProcessReport,
        request: Option<v1::CertificateRequest>,
    ) -> bool {
        let (report, at) = (printable(report), Instant::now());
        let mut by_owner = self.by_owner.lock();
        let known = by_owner.entry(owner.clone()).or_default();

        let is_same = |old: &mut Reported| {
            (&old.report.host, &old.report.state_dir) == (&report.host, &report.state_dir)
        };
        let before = known.extract_if(.., is_same).last();
        let since = before.as_ref().map_or(at, |old| old.since);
        let kept = before.filter(|old| old.report.certificate_serial == report.certificate_serial);
        let is_asked = self.asked_at.lock().is_some_and(|asked_at| asked_at.elapsed() < FORGET_AFTER);
        let request = request.or_else(|| kept?.request).filter(|_| is_asked);

        let wants_request = is_asked && request.is_none();
        if known.len() < OF_OWNER_MAX {
            known.push(Reported { owner: owner.clone(), report, address, request, since, at });
        }
        wants_request
    }

    pub(crate) fn ask_for_requests(&self) {
        *self.asked_at.lock() = Some(Instant::now());
    }

    /// Sorted by owner.
    pub(crate) fn recent(&self) -> Vec<Reported> {
        let mut by_owner = self.by_owner.lock();
        by_owner.retain(|_, known| {
            known.retain(|reported| reported.at.elapsed() < FORGET_AFTER);
            !known.is_empty()
        });
        by_owner.values().flatten().cloned().collect()
    }

    /// The agents that have lately named their region.
    pub(crate) fn regions(&self) -> Vec<(SignerId, String)> {
        let of_agent =
            |reported: Reported| Some((reported.owner.name.parse().ok()?, reported.report.region?));
        self.recent().into_iter().filter_map(of_agent).collect()
    }

    /// Of those of these guard nodes that have reported lately.
    pub(crate) fn receivers(&self, nodes: impl Iterator<Item = u64>) -> Receivers {
        let by_owner = self.by_owner.lock();
        let of_node = |node| {
            let newest = by_owner.get(&Identity::node(node))?.last()?;
            (newest.at.elapsed() < FORGET_AFTER)
                .then(|| (node, newest.report.receivers.iter().copied().collect()))
        };
        nodes.filter_map(of_node).collect()
    }
}

fn printable(report: &v1::ProcessReport) -> v1::ProcessReport {
    v1::ProcessReport {
        version: one_line(&report.version),
        host: one_line(&report.host),
        state_dir: one_line(&report.state_dir),
        settings: report.settings.as_deref().map(one_line),
        certificate_serial: one_line(&report.certificate_serial),
        certificate_expires_at: report.certificate_expires_at,
        certificate_error: report.certificate_error.as_deref().map(one_line),
        start_error: report.start_error.as_deref().map(one_line),
        key_error: report.key_error.as_deref().map(one_line),
        region: report.region.as_deref().map(one_line),
        receivers: report.receivers.iter().take(RECEIVERS_MAX).copied().collect(),
    }
}
