//! The calls about the fleet: check-ins, revocations, certificates and planned stops.

use crate::channels::Channels;
use crate::leader::Repeat;
use crate::operator::{ATTEMPT_TIMEOUT, OperatorClient, OperatorError, read_of, within};
use interlock_core::fleet::FLEET_RULES;
use interlock_proto::v1;
use interlock_proto::v1::fleet_client::FleetClient as Rpc;
use interlock_tls::{CHECK_IN_EVERY, CheckIn, LOOK_EVERY, TlsMaterial};
use std::collections::BTreeSet;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Response, Status};

const TURN: Duration = Duration::from_secs(2);
const TURNS: usize = (CHECK_IN_EVERY.as_secs() / TURN.as_secs()) as usize;
const CHECK_IN_TIMEOUT: Duration = Duration::from_secs(2);
/// The leader asks the other guard nodes before it answers.
const STOP_TIMEOUT: Duration = Duration::from_secs(4);
/// Room for the requests of thousands of processes.
const LIST_BYTES_MAX: usize = 64 * 1024 * 1024;

impl Channels {
    /// Reloads the certificates, and checks in at each guard node, as long as it is polled.
    #[doc(hidden)]
    pub async fn keep_checking_in(self, check_in: CheckIn) {
        let Some(tls) = self.tls.clone() else { return };
        tokio::join!(tls.keep_fresh(LOOK_EVERY), self.check_in_by_turns(&check_in));
    }

    /// The nodes take turns, so that news arrive early with little traffic. A changed report goes to all at once.
    async fn check_in_by_turns(&self, check_in: &CheckIn) {
        let mut sent = None;
        for turn in (0..TURNS).cycle() {
            let report = check_in.report();
            let mut nodes: Vec<u64> = self.node_ids().collect();
            if report == sent {
                let count = nodes.len();
                let is_due = |(place, _): &(usize, u64)| place * TURNS / count == turn;
                nodes = nodes.into_iter().enumerate().filter(is_due).map(|(_, id)| id).collect();
            }

            self.check_in(check_in, nodes).await;
            sent = report;
            tokio::time::sleep(TURN).await;
        }
    }

    /// Returns whether any node has answered. A node of release 0.4.0 gives no answer.
    async fn check_in(&self, check_in: &CheckIn, nodes: Vec<u64>) -> bool {
        self.ready().await;
        let channels = nodes.into_iter().filter(|id| self.is_usable(*id)).filter_map(|id| self.channel(id));
        let at_node = |channel: Channel| {
            check_in.run(move |request| {
                let mut rpc = Rpc::new(channel.clone());
                async move { within(CHECK_IN_TIMEOUT, rpc.check_in(request)).await.ok() }
            })
        };
        futures::future::join_all(channels.map(at_node).collect::<Vec<_>>()).await.contains(&true)
    }
}

#[doc(hidden)]
impl OperatorClient {
    /// `None`: without encryption.
    pub fn tls(&self) -> Option<&TlsMaterial> {
        self.leader.channels().tls.as_ref()
    }

    /// Gives each guard node the revocations that it lacks, and learns its own. Returns whether any node has answered.
    pub async fn exchange_revocations(&self) -> bool {
        let Some(tls) = self.tls() else { return false };
        let channels = self.leader.channels();
        channels.check_in(&CheckIn::of_operator(tls), channels.node_ids().collect()).await
    }

    /// Whether a guard node has a rule version without a fleet.
    pub async fn is_before_fleet(&self) -> bool {
        let reports = self.node_status().await.into_iter();
        reports.filter_map(|report| report.status.ok()?.rule_version).any(|rules| rules < FLEET_RULES)
    }

    pub async fn list_fleet(
        &self,
        request: v1::ListFleetRequest,
    ) -> Result<v1::ListFleetResponse, OperatorError> {
        let call = |rpc: Rpc<Channel>, request| async move {
            rpc.max_decoding_message_size(LIST_BYTES_MAX).list_fleet(request).await
        };
        self.call_fleet(ATTEMPT_TIMEOUT, request, call).await
    }

    /// What the guard node with the newest state knows, also without a quorum. A node of release 0.4.0 knows no
    /// processes, so the next one is asked. Empty: none answers.
    pub async fn processes_of_any_node(&self) -> Vec<v1::Process> {
        let reports = self.node_status().await.into_iter();
        let by_age: BTreeSet<(u64, u64)> =
            reports.filter_map(|report| Some((report.status.ok()?.applied_index, report.node_id))).collect();

        for channel in by_age.iter().rev().filter_map(|(_, id)| self.leader.channels().channel(*id)) {
            let mut rpc = Rpc::new(channel).max_decoding_message_size(LIST_BYTES_MAX);
            let request = v1::ListFleetRequest { local: true, ..Default::default() };
            if let Ok(answer) = within(ATTEMPT_TIMEOUT, rpc.list_fleet(request)).await {
                return answer.processes;
            }
        }
        Vec::new()
    }

    /// Returns when the log has these lists.
    pub async fn revoke(&self, lists: Vec<Vec<u8>>) -> Result<(), OperatorError> {
        let call = |mut rpc: Rpc<Channel>, request| async move { rpc.revoke(request).await };
        self.call_fleet(ATTEMPT_TIMEOUT, v1::RevokeRequest { lists }, call).await.map(drop)
    }

    /// Returns the certificate in PEM, if the CA has signed the request.
    pub async fn submit_request(
        &self,
        request: v1::CertificateRequest,
    ) -> Result<Option<String>, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, request| async move { rpc.submit_request(request).await };
        Ok(self.call_fleet(ATTEMPT_TIMEOUT, request, call).await?.certificate)
    }

    pub async fn deliver_certificate(&self, certificate: String) -> Result<(), OperatorError> {
        let call = |mut rpc: Rpc<Channel>, request| async move { rpc.deliver_certificate(request).await };
        self.call_fleet(ATTEMPT_TIMEOUT, v1::DeliverCertificateRequest { certificate }, call).await.map(drop)
    }

    pub async fn ask_stop(&self, request: v1::AskStopRequest) -> Result<v1::AskStopResponse, OperatorError> {
        let call = |mut rpc: Rpc<Channel>, request| async move { rpc.ask_stop(request).await };
        self.call_fleet(STOP_TIMEOUT, request, call).await
    }

    /// Each of these calls can be repeated, so one without an answer is only "not confirmed".
    async fn call_fleet<Request: Clone, Answer, Call: Future<Output = Result<Response<Answer>, Status>>>(
        &self,
        attempt_timeout: Duration,
        request: Request,
        call: impl Fn(Rpc<Channel>, Request) -> Call,
    ) -> Result<Answer, OperatorError> {
        let limits = self.limits(attempt_timeout, Repeat::Always);
        read_of(self.leader.call(limits, |channel| call(Rpc::new(channel), request.clone())).await)
    }
}
