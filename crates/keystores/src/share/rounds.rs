//! Rounds of messages between signers that make new shares. In each round, each signer sends one message to each other
//! one, and waits for theirs. The last item of a message names the run of its sender, and that of its receiver if the
//! sender knows it. So a message of an interrupted run does not disturb the next one.

use super::cosigner::{Cosigner, text_of};
use super::deal::DealingError;
use super::listen::{caller_of, serve_on};
use interlock_core::SignerId;
use interlock_host::Listener;
use interlock_proto::cosigner::dealer_client::DealerClient;
use interlock_proto::cosigner::dealer_server::{self, DealerServer};
use interlock_proto::cosigner::{Delivered, Letter as RoundMessage};
use interlock_tls::TlsMaterial;
use rand_core::{OsRng, RngCore as _};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};

const ROUNDS_MAX: u32 = 8;
/// The largest message has the names of all chains of a key.
const MESSAGE_BYTES_MAX: usize = 16 * 1024;
/// Pause before a message is sent again.
const SEND_AGAIN: Duration = Duration::from_millis(200);
/// At the end, how long this signer still sends. A signer that has ended may have the message, but cannot confirm it.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

/// The contents of a message.
pub(super) type Items = Vec<Vec<u8>>;

/// Random for each start of the command.
type Run = [u8; 8];

/// How a signer reaches the others.
pub(super) trait Exchange {
    /// Sends each other signer its message of the next round, and returns theirs.
    async fn exchange(
        &mut self,
        message_for: impl FnMut(&SignerId) -> Items,
    ) -> Result<BTreeMap<SignerId, Items>, DealingError>;
}

/// The messages and failures of one other signer.
#[derive(Default)]
struct OtherSigner {
    run: Option<Run>,
    messages: BTreeMap<u32, Items>,
    /// Why it gave up.
    failure: Option<String>,
    /// Why the last message did not reach it.
    unreachable: Option<String>,
}

#[derive(Clone)]
struct Inbox(Arc<watch::Sender<BTreeMap<SignerId, OtherSigner>>>, Run);

pub(super) struct Rounds<'a> {
    cosigners: &'a [Arc<Cosigner>],
    inbox: Inbox,
    round: u32,
    /// Time limit of each round.
    timeout: Duration,
    sending: JoinSet<()>,
    _server: JoinSet<Result<(), tonic::transport::Error>>,
}

impl<'a> Rounds<'a> {
    pub(super) fn open(
        listener: Listener,
        tls: TlsMaterial,
        cosigners: &'a [Arc<Cosigner>],
        timeout: Duration,
    ) -> Self {
        let others = cosigners.iter().map(|cosigner| (cosigner.name.clone(), OtherSigner::default()));
        let inbox = Inbox(Arc::new(watch::channel(others.collect()).0), OsRng.next_u64().to_le_bytes());
        let service = DealerServer::new(inbox.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let mut server = JoinSet::new();
        let names: Vec<_> = cosigners.iter().map(|cosigner| cosigner.name.clone()).collect();
        server.spawn(serve_on(listener, tls, move |name| names.contains(name), Routes::new(service)));
        Self { cosigners, inbox, round: 0, timeout, sending: JoinSet::new(), _server: server }
    }

    /// Delivers the last messages. After a failure, the others learn of it, so that they do not wait.
    pub(super) async fn close(mut self, failure: Option<&DealingError>) {
        if let Some(failure) = failure {
            self.send(|_| RoundMessage { failure: failure.to_string(), ..RoundMessage::default() });
        }
        let all_sent = async { while self.sending.join_next().await.is_some() {} };
        let _unconfirmed = tokio::time::timeout(CLOSE_WAIT, all_sent).await;
    }

    fn send(&mut self, mut message_for: impl FnMut(&SignerId) -> RoundMessage) {
        for cosigner in self.cosigners {
            let name = cosigner.name.clone();
            let inbox = self.inbox.clone();
            let mut message = message_for(&name);
            let theirs = inbox.0.borrow().get(&name).and_then(|other| other.run);
            message.items.push([inbox.1].into_iter().chain(theirs).flatten().collect());
            let mut rpc = DealerClient::new(cosigner.channel.clone());
            self.sending.spawn(async move {
                while let Err(status) = rpc.deliver(message.clone()).await {
                    let reason = match status.code() {
                        Code::Unimplemented => "its signer or `check-shares` runs: stop it".to_owned(),
                        _ => text_of(&status),
                    };
                    let mut has_given_up = false;
                    inbox.change(&name, |other| {
                        other.unreachable = Some(reason);
                        has_given_up = other.failure.is_some();
                    });
                    if has_given_up {
                        return;
                    }
                    sleep(SEND_AGAIN).await;
                }
            });
        }
    }
}

impl Exchange for Rounds<'_> {
    async fn exchange(
        &mut self,
        mut message_for: impl FnMut(&SignerId) -> Items,
    ) -> Result<BTreeMap<SignerId, Items>, DealingError> {
        self.round += 1;
        let round = self.round;
        self.send(|name| RoundMessage { round, items: message_for(name), failure: String::new() });
        let mut inbox = self.inbox.0.subscribe();
        let is_over = |others: &BTreeMap<SignerId, OtherSigner>| {
            let mut missing = others.values().filter(|other| !other.messages.contains_key(&round));
            missing.clone().next().is_none() || missing.any(|other| other.failure.is_some())
        };
        // The inbox shows below what is missing.
        let _in_time =
            tokio::time::timeout(self.timeout, async { inbox.wait_for(is_over).await.is_ok() }).await;
        let others = inbox.borrow();
        let mut missing: Vec<_> =
            others.iter().filter(|(_, other)| !other.messages.contains_key(&round)).collect();
        missing.sort_by_key(|(_, other)| other.failure.is_none());
        match missing.first().map(|(name, other)| ((*name).clone(), other)) {
            None => Ok(others.iter().map(|(name, it)| (name.clone(), it.messages[&round].clone())).collect()),
            Some((signer, OtherSigner { failure: Some(reason), .. })) => {
                Err(DealingError::GaveUp { signer, reason: reason.clone() })
            }
            Some((signer, other)) => {
                let reason = other.unreachable.clone().unwrap_or_else(|| "it sends nothing".to_owned());
                Err(DealingError::Missing { signer, seconds: self.timeout.as_secs(), reason })
            }
        }
    }
}

impl Inbox {
    /// Returns false if this signer does not know the other one.
    fn change(&self, name: &SignerId, change: impl FnOnce(&mut OtherSigner)) -> bool {
        self.0.send_if_modified(|others| others.get_mut(name).map(change).is_some())
    }
}

#[tonic::async_trait]
impl dealer_server::Dealer for Inbox {
    async fn deliver(&self, request: Request<RoundMessage>) -> Result<Response<Delivered>, Status> {
        let caller = caller_of(&request)?;
        let RoundMessage { round, mut items, failure } = request.into_inner();
        if round > ROUNDS_MAX {
            return Err(Status::invalid_argument(format!("there is no round {round}")));
        }
        let runs = items.pop().unwrap_or_default();
        let mut answer = Ok(Response::new(Delivered {}));
        let is_known = self.change(&caller, |other| match runs.as_chunks() {
            ([_, ours], []) if *ours != self.1 => {}
            ([theirs] | [theirs, _], []) if *other.run.get_or_insert(*theirs) != *theirs => {
                other.failure = Some("it started again".to_owned());
                // Its new run repeats the message until the next run of this signer gets it.
                answer = Err(Status::unavailable("its earlier run has not ended"));
            }
            ([_] | [_, _], []) if failure.is_empty() => drop(other.messages.entry(round).or_insert(items)),
            ([_] | [_, _], []) => other.failure = Some(failure),
            _ => other.failure = Some("it runs an older release: upgrade it".to_owned()),
        });
        let stranger = || Status::permission_denied(format!("it has no [[cosigner]] section for {caller}"));
        if is_known { answer } else { Err(stranger()) }
    }
}

#[cfg(test)]
#[path = "rounds_tests.rs"]
mod tests;
