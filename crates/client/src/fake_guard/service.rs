//! The gRPC service of one fake node. It makes the checks of every guard node, then gives scripted answers, then asks
//! the approval rules.

use super::session::run_session;
use super::{Answer, ReserveAnswer, Shared, admission};
use admission::{caller, calling_signer};
use interlock_core::witness::was_idle_in;
use interlock_core::{Action, Command, Holder, KeyName, KeyState, Reason, Verdict};
use interlock_proto::v1::get_key_request::Selector;
use interlock_proto::v1::guard_server::Guard;
use interlock_proto::v1::{
    self, acquire_response, approve_response, release_response, reserve_response, session_request,
};
use interlock_proto::{NotCommitted, Role, not_committed};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

pub struct Service {
    pub node_id: u64,
    pub shared: Arc<Shared>,
}

impl Service {
    fn check_leader(&self) -> Result<(), Status> {
        let leader = self.shared.inner().leader;
        if leader == Some(self.node_id) {
            return Ok(());
        }
        Err(not_committed(&NotCommitted { leader, message: "not the leader".to_owned() }))
    }

    /// A leader also rejects signers that are not registered. Only the leader does this: another node may not have
    /// applied the registration yet.
    fn check_admitted(&self, command: &Command) -> Result<(), Status> {
        self.check_leader()?;
        admission::check_registered(&self.shared.inner(), command)
    }

    fn apply_approve(&self, command: &Command) -> v1::ApproveResponse {
        v1::ApproveResponse { outcome: Some(approved(self.shared.apply(command))) }
    }

    fn apply_reserve(&self, command: &Command) -> reserve_response::Outcome {
        match self.shared.apply(command) {
            Verdict::Reserved(reserved) => {
                reserve_response::Outcome::Reserved(interlock_proto::reserved_to_wire(&reserved))
            }
            Verdict::Denied(denial) => {
                reserve_response::Outcome::Denied(interlock_proto::denied_to_wire(&denial))
            }
            other => panic!("a reservation got {other:?}"),
        }
    }

    fn apply_release(&self, command: &Command) -> release_response::Outcome {
        let gives_back = matches!(command.action, interlock_core::Action::Release { give_back: Some(_), .. });
        if self.shared.inner().refuses_give_back && gives_back {
            let message = "R24 GiveBackSound: scripted".to_owned();
            let denied = v1::Denied { rule: 24, rule_name: "GiveBackSound".to_owned(), message };
            return release_response::Outcome::Denied(denied);
        }
        match self.shared.apply(command) {
            Verdict::Denied(denial) => {
                release_response::Outcome::Denied(interlock_proto::denied_to_wire(&denial))
            }
            _ => release_response::Outcome::Done(v1::Done::default()),
        }
    }
}

fn approved(verdict: Verdict) -> approve_response::Outcome {
    match verdict {
        Verdict::Approved(approved) => {
            approve_response::Outcome::Approved(interlock_proto::approved_to_wire(&approved))
        }
        Verdict::Denied(denial) => {
            approve_response::Outcome::Denied(interlock_proto::denied_to_wire(&denial))
        }
        other => panic!("an approval got {other:?}"),
    }
}

#[tonic::async_trait]
impl Guard for Service {
    type SessionStream = ReceiverStream<Result<v1::SessionEvent, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let signer = calling_signer(&request)?;
        let (sender, receiver) = mpsc::channel(64);
        let shared = Arc::clone(&self.shared);
        let mut requests = request.into_inner();
        let Some(v1::SessionRequest { kind: Some(session_request::Kind::Hello(hello)) }) =
            requests.message().await?
        else {
            return Err(Status::invalid_argument("a session begins with Hello"));
        };
        let (incarnation, keys) = admission::hello(&shared.inner(), &hello)?;
        let holder = Holder { signer, incarnation };
        tokio::spawn(run_session(shared, self.node_id, holder, keys, requests, sender));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn approve(
        &self,
        request: Request<v1::ApproveRequest>,
    ) -> Result<Response<v1::ApproveResponse>, Status> {
        let signer = calling_signer(&request)?;
        let request = request.into_inner();
        let command = admission::approval(signer, &request)?;
        let answer = {
            let mut inner = self.shared.inner();
            inner.asked.push((self.node_id, request));
            inner.scripts.entry(self.node_id).or_default().pop_front()
        };
        self.shared.progress();
        let Some(answer) = answer else {
            self.check_admitted(&command)?;
            return Ok(Response::new(self.apply_approve(&command)));
        };
        match answer {
            Answer::NotCommitted { hint } => {
                Err(not_committed(&NotCommitted { leader: hint, message: "scripted".to_owned() }))
            }
            Answer::Hang { commit } => {
                if commit {
                    self.apply_approve(&command);
                }
                std::future::pending().await
            }
            Answer::Cut { commit } => {
                if commit {
                    self.apply_approve(&command);
                }
                self.shared.cut(self.node_id);
                std::future::pending().await
            }
            Answer::Late(delay) => {
                let response = self.apply_approve(&command);
                tokio::time::sleep(delay).await;
                Ok(Response::new(response))
            }
            Answer::Change(change) => {
                let mut response = self.apply_approve(&command);
                let Some(approve_response::Outcome::Approved(approved)) = &mut response.outcome else {
                    panic!("only an approval can be changed")
                };
                change(approved);
                Ok(Response::new(response))
            }
            Answer::Deny => {
                let (rule, rule_name) = (8, "NoRegression".to_owned());
                let denied = v1::Denied { rule, rule_name, message: "R10 NoRegression: scripted".to_owned() };
                Ok(Response::new(v1::ApproveResponse {
                    outcome: Some(approve_response::Outcome::Denied(denied)),
                }))
            }
            Answer::Status(code) => Err(Status::new(code, "scripted")),
            Answer::Empty => Ok(Response::new(v1::ApproveResponse { outcome: None })),
        }
    }

    async fn approve_batch(
        &self,
        request: Request<v1::ApproveBatchRequest>,
    ) -> Result<Response<v1::ApproveBatchResponse>, Status> {
        let signer = calling_signer(&request)?;
        let payloads = request.get_ref().items.len();
        let items = admission::batch(&signer, request.get_ref())?;
        self.check_leader()?;
        {
            let inner = self.shared.inner();
            let registered = items.iter().map(|(_, command)| admission::check_registered(&inner, command));
            registered.reduce(Result::or).unwrap_or(Ok(()))?;
        }
        let deposed = {
            let mut inner = self.shared.inner();
            inner.batches.push(items.len());
            inner.payloads += payloads;
            let deposed = inner.deposed.take();
            inner.leader = deposed.as_ref().map_or(inner.leader, |deposed| Some(deposed.next));
            deposed
        };
        let mut sent_whole = false;
        let answer = |(index, (is_further, command)): (usize, (bool, Command))| {
            sent_whole &= is_further;
            if let Some(undecided) = deposed.as_ref().and_then(|deposed| (deposed.undecided)(index)) {
                return v1::ItemOutcome { outcome: Some(undecided) };
            }
            let outcome = match approved(self.shared.apply(&command)) {
                approve_response::Outcome::Approved(v1::Approved { key_id, repeat, .. }) if sent_whole => {
                    v1::item_outcome::Outcome::ApprovedAlike(v1::ApprovedAlike { key_id, repeat })
                }
                approve_response::Outcome::Approved(approved) => {
                    sent_whole = true;
                    v1::item_outcome::Outcome::Approved(approved)
                }
                approve_response::Outcome::Denied(denied) => v1::item_outcome::Outcome::Denied(denied),
            };
            v1::ItemOutcome { outcome: Some(outcome) }
        };
        Ok(Response::new(v1::ApproveBatchResponse {
            outcomes: items.into_iter().enumerate().map(answer).collect(),
        }))
    }

    /// Like a follower that concludes no commits.
    async fn await_approvals(
        &self,
        _request: Request<v1::ApproveBatchRequest>,
    ) -> Result<Response<v1::ApproveBatchResponse>, Status> {
        Err(Status::unavailable("the fake guard concludes no commits"))
    }

    async fn acquire(
        &self,
        request: Request<v1::AcquireRequest>,
    ) -> Result<Response<v1::AcquireResponse>, Status> {
        let signer = calling_signer(&request)?;
        let command = admission::acquisition(signer, request.get_ref())?;
        self.check_admitted(&command)?;
        let holder = command.action.holder().cloned();
        let lease =
            |epoch| acquire_response::Outcome::Lease(interlock_proto::lease_to_wire(holder.as_ref(), epoch));
        let outcome = match self.shared.apply(&command) {
            Verdict::Granted(grant) => lease(grant.epoch),
            Verdict::AlreadyDone { epoch, .. } => lease(epoch),
            Verdict::Denied(denial) => {
                acquire_response::Outcome::Denied(interlock_proto::denied_to_wire(&denial))
            }
            other => panic!("an acquisition got {other:?}"),
        };
        Ok(Response::new(v1::AcquireResponse { outcome: Some(outcome) }))
    }

    async fn renew(&self, request: Request<v1::RenewRequest>) -> Result<Response<v1::RenewResponse>, Status> {
        let signer = calling_signer(&request)?;
        let (key, incarnation) = admission::renewal(&self.shared.inner(), request.get_ref())?;
        self.check_leader()?;
        let mut inner = self.shared.inner();
        let record = inner.state.key(key);
        let record = record.ok_or_else(|| Status::not_found(format!("R1 KeyKnown: unknown key {key}")))?;
        if !record.is_registered(&signer) {
            let message = format!("signer {signer} is not registered for key {}", record.name);
            return Err(Status::permission_denied(message));
        }
        let health = request.into_inner().health.into_iter().collect();
        let signer = signer.to_string();
        inner.sessions.insert((self.node_id, signer.clone()), (incarnation, health));
        let record = inner.state.key(key).expect("it was there");
        Ok(Response::new(v1::RenewResponse {
            lease: Some(interlock_proto::lease_to_wire(record.holder.as_ref(), record.epoch)),
            active: matches!(record.state, KeyState::Active),
            log_index: inner.log_index,
            silent_after_ms: 500,
            runs_for_ms: record
                .holder
                .as_ref()
                .filter(|holder| {
                    (holder.signer.as_str(), holder.incarnation) == (signer.as_str(), incarnation)
                })
                .filter(|_| matches!(record.state, KeyState::Active))
                .and(record.policy.lease_ttl_ms)
                .map(u64::from),
            must_stop: false,
        }))
    }

    async fn release(
        &self,
        request: Request<v1::ReleaseRequest>,
    ) -> Result<Response<v1::ReleaseResponse>, Status> {
        let signer = calling_signer(&request)?;
        let request = request.into_inner();
        let command = admission::release(signer, &request)?;
        let cut = {
            let mut inner = self.shared.inner();
            inner.released.push(request);
            inner.release_cuts.pop_front()
        };
        self.shared.progress();
        if let Some(commit) = cut {
            if commit {
                self.apply_release(&command);
            }
            self.shared.cut(self.node_id);
            return std::future::pending().await;
        }
        self.check_admitted(&command)?;
        let outcome = self.apply_release(&command);
        Ok(Response::new(v1::ReleaseResponse { outcome: Some(outcome) }))
    }

    async fn reserve(
        &self,
        request: Request<v1::ReserveRequest>,
    ) -> Result<Response<v1::ReserveResponse>, Status> {
        let signer = calling_signer(&request)?;
        let request = request.into_inner();
        let command = admission::reservation(signer, &request)?;
        self.check_admitted(&command)?;
        let answer = {
            let mut inner = self.shared.inner();
            inner.reserved.push(request);
            inner.reserve_scripts.pop_front()
        };
        self.shared.progress();
        let outcome = match answer {
            None => self.apply_reserve(&command),
            Some(ReserveAnswer::Gate(gate)) => {
                let outcome = self.apply_reserve(&command);
                let _gone_or_open = gate.await;
                outcome
            }
            Some(ReserveAnswer::Cut { commit }) => {
                if commit {
                    self.apply_reserve(&command);
                }
                self.shared.cut(self.node_id);
                std::future::pending().await
            }
            Some(ReserveAnswer::Deny(rule)) => {
                let (number, rule_name) = (rule.number(), rule.name().to_owned());
                let denied = v1::Denied { rule: number, rule_name, message: format!("{rule}: scripted") };
                reserve_response::Outcome::Denied(denied)
            }
            Some(ReserveAnswer::Change(change)) => {
                let mut outcome = self.apply_reserve(&command);
                let reserve_response::Outcome::Reserved(reserved) = &mut outcome else {
                    panic!("only a window can be changed")
                };
                change(reserved);
                outcome
            }
        };
        Ok(Response::new(v1::ReserveResponse { outcome: Some(outcome) }))
    }

    async fn report(
        &self,
        request: Request<v1::ReportRequest>,
    ) -> Result<Response<v1::ReportResponse>, Status> {
        let signer = calling_signer(&request)?;
        let commands = interlock_proto::report_commands(&signer, request.get_ref());
        let commands = commands.map_err(admission::malformed)?;
        self.check_leader()?;
        let cluster_id = self.shared.inner().state.cluster().0.to_vec();
        let takes_reports = self.shared.inner().state.book().takes_reports();
        let refusal = |command: &Command| match self.shared.apply(command) {
            Verdict::Denied(denial) => Some(format!("key {}: {denial}", command.key)),
            _ => None,
        };
        let refusals = commands.iter().filter(|_| takes_reports).filter_map(refusal).collect();
        Ok(Response::new(v1::ReportResponse { cluster_id, takes_reports, refusals }))
    }

    async fn set_share(
        &self,
        _: Request<v1::SetShareRequest>,
    ) -> Result<Response<v1::SetShareResponse>, Status> {
        Err(Status::failed_precondition("the fake guard stores no shares"))
    }

    async fn witness(
        &self,
        request: Request<v1::WitnessRequest>,
    ) -> Result<Response<v1::WitnessResponse>, Status> {
        let Some(v1::witness_request::Seen::Live(report)) = request.into_inner().seen else {
            return Err(Status::failed_precondition("the fake guard judges only live keys"));
        };
        self.check_leader()?;
        let mut answer = v1::WitnessResponse::default();
        for id in report.key_ids {
            let key = interlock_proto::key_id(&id).map_err(admission::malformed)?;
            let state = self.shared.inner().state.clone();
            let is_idle = |record: &&_| was_idle_in(record, report.epoch, report.first_slot);
            let Some(record) = state.key(key).filter(is_idle) else { continue };
            if report.freeze {
                let reason = Reason::parse("witness: live without an approval").unwrap();
                let action = Action::Freeze { expected_version: record.version, reason, note: None };
                self.shared.apply(&Command { cluster: state.cluster(), key, action });
            }
            answer.foreign_key_ids.push(id);
        }
        Ok(Response::new(answer))
    }

    async fn get_key(
        &self,
        request: Request<v1::GetKeyRequest>,
    ) -> Result<Response<v1::GetKeyResponse>, Status> {
        let who = caller(&request, &[Role::Signer, Role::Operator, Role::Viewer])?;
        self.check_leader()?;
        let inner = self.shared.inner();
        let cluster_id = inner.state.cluster().0.to_vec();
        let selector = request.into_inner().selector;
        let (found, what) = match selector.ok_or_else(|| Status::invalid_argument("key name missing"))? {
            Selector::Name(name) => {
                let parsed = KeyName::parse(&name);
                let parsed = parsed.map_err(|error| Status::invalid_argument(error.to_string()))?;
                (inner.state.key_named(&parsed), name)
            }
            Selector::KeyId(id) => {
                let key = interlock_proto::key_id(&id).map_err(admission::malformed)?;
                (inner.state.key(key).map(|record| (key, record)), key.to_string())
            }
        };
        let (key, record) = found.ok_or_else(|| {
            Status::not_found(format!("R1 KeyKnown: unknown key {what}; `interlock key list` shows all"))
        })?;
        admission::check_reader(&who, record)?;
        let unconfirmed_jump =
            inner.state.book().unconfirmed_jump(key).as_ref().map(interlock_proto::claim_to_wire);
        let key = Some(v1::Key { unconfirmed_jump, ..interlock_proto::key_to_wire(key, record) });
        let automation = Some(interlock_proto::automation_to_wire(inner.state.book().settings()));
        Ok(Response::new(v1::GetKeyResponse { cluster_id, key, automation }))
    }
}
