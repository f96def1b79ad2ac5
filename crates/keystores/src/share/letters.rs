//! Rounds of letters between signers that make new shares. In each round, each signer sends one letter to each other
//! one, and waits for theirs. Only the receiver can read a letter.

use super::cosigner::{Cosigner, text_of};
use super::deal::DealingError;
use super::listen::{caller_of, serve_on};
use interlock_core::SignerId;
use interlock_host::Listener;
use interlock_proto::cosigner::dealer_client::DealerClient;
use interlock_proto::cosigner::dealer_server::{self, DealerServer};
use interlock_proto::cosigner::{Delivered, Letter};
use interlock_tls::TlsMaterial;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};

const ROUNDS_MAX: u32 = 8;
/// The largest letter has the commitments for 20 sets.
const LETTER_BYTES_MAX: usize = 16 * 1024;
/// Pause before a letter is sent again.
const SEND_AGAIN: Duration = Duration::from_millis(200);
/// At the end, how long this signer still sends. A signer that has ended may have the letter, but cannot confirm it.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

/// The contents of a letter.
pub(super) type Items = Vec<Vec<u8>>;

/// The letters and failures of one other signer.
#[derive(Default)]
struct OtherSigner {
    letters: BTreeMap<u32, Items>,
    /// Why it gave up.
    failure: Option<String>,
    /// Why the last letter did not reach it.
    unreachable: Option<String>,
}

#[derive(Clone)]
struct Inbox(Arc<watch::Sender<BTreeMap<SignerId, OtherSigner>>>);

pub(super) struct Rounds<'a> {
    cosigners: &'a [Arc<Cosigner>],
    inbox: Inbox,
    round: u32,
    /// Time limit of each round.
    patience: Duration,
    sending: JoinSet<()>,
    _server: JoinSet<Result<(), tonic::transport::Error>>,
}

impl<'a> Rounds<'a> {
    pub(super) fn open(
        listener: Listener,
        tls: TlsMaterial,
        cosigners: &'a [Arc<Cosigner>],
        patience: Duration,
    ) -> Self {
        let others = cosigners.iter().map(|cosigner| (cosigner.name.clone(), OtherSigner::default()));
        let inbox = Inbox(Arc::new(watch::channel(others.collect()).0));
        let service = DealerServer::new(inbox.clone()).max_decoding_message_size(LETTER_BYTES_MAX);
        let mut server = JoinSet::new();
        server.spawn(serve_on(listener, tls, Routes::new(service)));
        Self { cosigners, inbox, round: 0, patience, sending: JoinSet::new(), _server: server }
    }

    /// Sends each other signer its letter of the next round, and returns theirs.
    pub(super) async fn exchange(
        &mut self,
        mut letter_for: impl FnMut(&SignerId) -> Items,
    ) -> Result<BTreeMap<SignerId, Items>, DealingError> {
        self.round += 1;
        let round = self.round;
        self.send(|name| Letter { round, items: letter_for(name), failure: String::new() });
        let mut inbox = self.inbox.0.subscribe();
        let is_over = |others: &BTreeMap<SignerId, OtherSigner>| {
            others.values().all(|other| other.letters.contains_key(&round))
                || others.values().any(|other| other.failure.is_some() && !other.letters.contains_key(&round))
        };
        // The inbox shows below what is missing.
        let _in_time = timeout(self.patience, async { inbox.wait_for(is_over).await.is_ok() }).await;
        let others = inbox.borrow();
        let mut missing: Vec<_> =
            others.iter().filter(|(_, other)| !other.letters.contains_key(&round)).collect();
        missing.sort_by_key(|(_, other)| other.failure.is_none());
        match missing.first().map(|(name, other)| ((*name).clone(), other)) {
            None => {
                Ok(others.iter().map(|(name, other)| (name.clone(), other.letters[&round].clone())).collect())
            }
            Some((signer, OtherSigner { failure: Some(reason), .. })) => {
                Err(DealingError::GaveUp { signer, reason: reason.clone() })
            }
            Some((signer, other)) => {
                let reason = other.unreachable.clone().unwrap_or_else(|| "it sends nothing".to_owned());
                Err(DealingError::Missing { signer, seconds: self.patience.as_secs(), reason })
            }
        }
    }

    /// Delivers the last letters. After a failure, the others learn of it, so that they do not wait.
    pub(super) async fn close(mut self, failure: Option<&DealingError>) {
        if let Some(failure) = failure {
            self.send(|_| Letter { failure: failure.to_string(), ..Letter::default() });
        }
        let _unconfirmed =
            timeout(CLOSE_WAIT, async { while self.sending.join_next().await.is_some() {} }).await;
    }

    fn send(&mut self, mut letter_for: impl FnMut(&SignerId) -> Letter) {
        for cosigner in self.cosigners {
            let (name, inbox) = (cosigner.name.clone(), self.inbox.clone());
            let (letter, mut rpc) = (letter_for(&name), DealerClient::new(cosigner.channel.clone()));
            self.sending.spawn(async move {
                while let Err(status) = rpc.deliver(letter.clone()).await {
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

impl Inbox {
    /// Returns false if this signer does not know the other one.
    fn change(&self, name: &SignerId, change: impl FnOnce(&mut OtherSigner)) -> bool {
        self.0.send_if_modified(|others| others.get_mut(name).map(change).is_some())
    }
}

#[tonic::async_trait]
impl dealer_server::Dealer for Inbox {
    async fn deliver(&self, request: Request<Letter>) -> Result<Response<Delivered>, Status> {
        let caller = caller_of(&request)?;
        let Letter { round, items, failure } = request.into_inner();
        if round > ROUNDS_MAX {
            return Err(Status::invalid_argument(format!("there is no round {round}")));
        }
        let is_known = self.change(&caller, |other| {
            if !failure.is_empty() {
                other.failure = Some(failure);
            } else if *other.letters.entry(round).or_insert_with(|| items.clone()) != items {
                other.letters.clear();
                other.failure = Some("it started again".to_owned());
            }
        });
        let stranger = || Status::permission_denied(format!("it has no [[cosigner]] section for {caller}"));
        is_known.then(|| Response::new(Delivered {})).ok_or_else(stranger)
    }
}

#[cfg(test)]
#[path = "letters_tests.rs"]
mod tests;
