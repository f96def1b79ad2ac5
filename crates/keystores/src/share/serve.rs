//! Answers other signers of split keys.
//!
//! Which callers get an answer is decided in [`super::give`]. Signing never waits for this server. If the port is in
//! use, the server tries again while the signer signs.

use super::cosigner::{NoParts, commitment_from_wire, commitment_to_wire};
use super::give::{Caller, SplitKey};
use super::listen::{caller_of, serve_on};
use interlock_core::{KeyId, SignerId};
use interlock_gate::cosign::{NoShare, Parts};
use interlock_host::Listener;
use interlock_proto::cosigner::cosigner_server::{self, CosignerServer};
use interlock_proto::cosigner::{self as wire, sign_response};
use interlock_shares::{Commitment, Part, SIGNERS_MAX, SignError};
use interlock_telemetry::metrics::Counter;
use interlock_tls::TlsMaterial;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;
use tonic::service::Routes;
use tonic::{Request, Response, Status};

/// Pause after a failure to listen.
const LISTEN_AGAIN: Duration = Duration::from_secs(1);

/// How often this signer gave its share to others, and how often it refused.
#[derive(Debug, Default)]
pub struct Given {
    pub signed: Counter,
    pub refused: Counter,
}

/// The split keys of this signer.
#[derive(Clone)]
pub struct Service {
    /// A reload changes them.
    pub keys: tokio::sync::watch::Receiver<BTreeMap<KeyId, Arc<SplitKey>>>,
    pub given: Arc<Given>,
}

/// Serves until its task is aborted.
pub async fn serve(address: SocketAddr, tls: TlsMaterial, service: Service) {
    let mut has_logged = false;
    loop {
        match Listener::bind(address).await {
            Ok(listener) => {
                tracing::info!(%address, "serving cosigners");
                let routes = Routes::new(CosignerServer::new(service.clone()));
                let service = service.clone();
                let ended =
                    serve_on(listener, tls.clone(), move |name| service.has_cosigner(name), routes).await;
                tracing::error!(%address, ?ended, "stopped serving cosigners");
            }
            Err(error) if has_logged => tracing::debug!(%address, "listen.cosigners: {error}"),
            Err(error) => {
                has_logged = true;
                tracing::error!(%address, "listen.cosigners: this signer helps no other one while the port is in use: {error}");
            }
        }
        sleep(LISTEN_AGAIN).await;
    }
}

#[tonic::async_trait]
impl cosigner_server::Cosigner for Service {
    async fn sign(
        &self,
        request: Request<wire::SignRequest>,
    ) -> Result<Response<wire::SignResponse>, Status> {
        let caller = caller_of(&request)?;
        let outcome = match self.answer(&caller, request.into_inner()).await {
            Ok(Ok(parts)) => {
                self.given.signed.add_one();
                let part = |(commitment, part): &(Commitment, Part)| wire::Part {
                    commitment: Some(commitment_to_wire(commitment)),
                    part: part.0.to_vec(),
                };
                let parts = parts.iter().flatten().map(part).collect();
                sign_response::Outcome::Parts(wire::Parts { parts })
            }
            Ok(Err(NoParts { signer, is_unreachable: unreachable, cause, reason })) => {
                let signer = signer.to_string();
                let cause = cause.into();
                sign_response::Outcome::Failure(wire::Failure { signer, unreachable, reason, cause })
            }
            Err(reason) => {
                self.given.refused.add_one();
                tracing::warn!(%caller, "share refused: {reason}");
                sign_response::Outcome::Failure(wire::Failure {
                    reason: reason.to_string(),
                    cause: cause_of(&reason).into(),
                    ..Default::default()
                })
            }
        };
        Ok(Response::new(wire::SignResponse { outcome: Some(outcome) }))
    }
}

impl Service {
    fn has_cosigner(&self, name: &SignerId) -> bool {
        let keys = self.keys.borrow();
        let links = keys.values().filter_map(|key| key.link().ok());
        links.flat_map(|link| &link.cosigners).any(|cosigner| cosigner.name == *name)
    }

    /// The outer error is a refusal of this signer. The inner one is from a signer after it.
    async fn answer(
        &self,
        caller: &SignerId,
        request: wire::SignRequest,
    ) -> Result<Result<Parts, NoParts>, NoShare> {
        let id = interlock_proto::key_id(&request.key_id).map_err(broken)?;
        let key = self.keys.borrow().get(&id).cloned();
        let key = key.ok_or_else(|| broken(format!("this signer has no share of key {id}")))?;
        let next = request.next.iter().map(|name| SignerId::parse(name).map_err(broken));
        let next: Vec<SignerId> = next.collect::<Result<_, _>>()?;
        let mut messages = Vec::new();
        let mut before = Vec::<Vec<Commitment>>::new();
        for wire::Message { sign_bytes, commitments } in request.messages {
            if commitments.len() + next.len() >= usize::from(SIGNERS_MAX) {
                return Err(broken(format!("a set has at most {SIGNERS_MAX} signers")));
            }
            let commitments: Option<_> = commitments.iter().map(commitment_from_wire).collect();
            before.push(commitments.ok_or_else(|| broken("malformed commitment"))?);
            messages.push(sign_bytes);
        }
        let is_relayed = before.iter().all(|earlier| earlier.len() > 1);
        let caller = if is_relayed { Caller::Relay(caller) } else { Caller::Cosigner(caller) };
        let checked = async {
            let allowed = key.allow(caller, messages.clone()).await?;
            allowed.check_set(&before, next.len())?;
            Ok(allowed)
        };
        // Commitments reveal nothing about the share. So this work does not wait for the approval and the disk.
        let prepared = async {
            let (begun, asked) = key.begin(&messages, &before)?;
            let Some((name, rest)) = next.split_first() else {
                return Ok((begun, Ok(vec![Vec::new(); messages.len()])));
            };
            let link = key.link()?;
            let cosigner = link.cosigners.iter().find(|cosigner| cosigner.name == *name);
            let cosigner = cosigner.ok_or_else(|| NoShare::Stranger(name.clone()))?;
            let place = before.first().map_or(0, Vec::len) + 1;
            Ok::<_, NoShare>((begun, cosigner.ask(id, asked, rest, link.timeout_at_place(place)).await))
        };
        // The checks come first, so that nothing is passed on for a stranger.
        match tokio::try_join!(biased; checked, prepared)? {
            (allowed, (begun, Ok(after))) => {
                allowed.add(begun, &before, &after).map(Ok).map_err(NoShare::Set)
            }
            (_, (_, Err(failure))) => Ok(Err(failure)),
        }
    }
}

fn cause_of(refusal: &NoShare) -> wire::Cause {
    match refusal {
        NoShare::Passed { .. } => wire::Cause::Late,
        NoShare::NotApproved { .. } | NoShare::NotDescribed => wire::Cause::NoApproval,
        NoShare::Set(SignError::Twice { .. }) => wire::Cause::SameShare,
        _ => wire::Cause::Unspecified,
    }
}

fn broken(problem: impl Display) -> NoShare {
    NoShare::Broken(problem.to_string())
}
