//! The connection to another signer of split keys.

use interlock_core::{KeyId, SignerId};
use interlock_gate::cosign::Parts;
use interlock_proto::cosigner::cosigner_client::CosignerClient;
use interlock_proto::cosigner::{self as wire, sign_response};
use interlock_proto::{Identity, Role};
use interlock_shares::{Commitment, Part};
use interlock_telemetry::metrics::{Counter, Histogram};
use interlock_tls::{DialAddress, TlsMaterial};
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_000);
/// How often a connection without traffic is probed.
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(1_000);
/// If a probe gets no answer for this long, the connection is closed.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_millis(2_000);

/// Each message, with the commitments of the signers before the one that is asked.
pub(super) type Asked = Vec<(Vec<u8>, Vec<Commitment>)>;

/// How a request to a cosigner ended. Dashboards depend on the labels, so they must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Signed,
    Refused,
    /// No answer, no connection, or no guard node told it of the approval in time.
    Timeout,
    /// Its parts gave no valid signature, which is counted in addition to `Signed`. Or it has the same share.
    Invalid,
}

impl Outcome {
    pub(crate) const ALL: [(Self, &'static str); 4] = [
        (Self::Signed, "signed"),
        (Self::Refused, "refused"),
        (Self::Timeout, "timeout"),
        (Self::Invalid, "invalid"),
    ];
}

/// Why a set gave no parts.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("signer {signer}: {reason}")]
pub(super) struct NoParts {
    pub(super) signer: SignerId,
    /// False if it refused.
    pub(super) is_unreachable: bool,
    pub(super) cause: wire::Cause,
    pub(super) reason: String,
}

/// Another signer. All split keys use the same connection.
#[derive(Debug)]
pub struct Cosigner {
    pub name: SignerId,
    /// A reload can change it.
    pub address: DialAddress,
    pub(super) channel: Channel,
    outcomes: [Counter; Outcome::ALL.len()],
    /// Time from a request to its answer.
    pub answered: Histogram,
}

impl Cosigner {
    /// Connects at the first request. Call it inside a tokio runtime. `None`: the name or the address is invalid.
    pub fn new(name: &SignerId, address: &str, tls: &TlsMaterial) -> Option<Self> {
        let identity = Identity::new(name.as_str(), Role::Signer).ok()?;
        let endpoint = Endpoint::from_shared(format!("http://{address}")).ok()?;
        let endpoint = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .http2_max_local_error_reset_streams(None);
        let address = DialAddress::new(address);
        let connector = tls.connector(&identity).at(address.clone());
        let channel = endpoint.connect_with_connector_lazy(connector);
        Some(Self {
            name: name.clone(),
            address,
            channel,
            outcomes: Default::default(),
            answered: Histogram::default(),
        })
    }

    pub fn outcomes(&self) -> impl Iterator<Item = (&'static str, u64)> + '_ {
        Outcome::ALL.iter().map(|(outcome, label)| (*label, self.outcomes[*outcome as usize].get()))
    }

    pub(super) fn count(&self, outcome: Outcome) {
        self.outcomes[outcome as usize].add_one();
    }

    /// Counts the answer of a set with this signer. A failure counts only for the signer that caused it.
    pub(super) fn count_answer(&self, failure: Option<&NoParts>, took: Duration) {
        match failure {
            None => {
                self.count(Outcome::Signed);
                self.answered.observe(took);
            }
            Some(failure) if failure.signer != self.name => {}
            Some(NoParts { is_unreachable: true, .. } | NoParts { cause: wire::Cause::NoApproval, .. }) => {
                self.count(Outcome::Timeout);
            }
            Some(NoParts { cause: wire::Cause::SameShare, .. }) => self.count(Outcome::Invalid),
            Some(_) => self.count(Outcome::Refused),
        }
    }

    /// Asks for the parts of this signer and of the `next` ones.
    pub(super) async fn ask(
        &self,
        key: KeyId,
        messages: Asked,
        next: &[SignerId],
        timeout: Duration,
    ) -> Result<Parts, NoParts> {
        let count = messages.len();
        let message = |(sign_bytes, before): (_, Vec<_>)| wire::Message {
            sign_bytes,
            commitments: before.iter().map(commitment_to_wire).collect(),
        };
        let request = wire::SignRequest {
            key_id: key.0.to_vec(),
            messages: messages.into_iter().map(message).collect(),
            next: next.iter().map(ToString::to_string).collect(),
        };
        let failed = |is_unreachable, reason| NoParts {
            signer: self.name.clone(),
            is_unreachable,
            cause: wire::Cause::Unspecified,
            reason,
        };
        let mut client = CosignerClient::new(self.channel.clone());
        let answer = match tokio::time::timeout(timeout, client.sign(request)).await {
            Ok(Ok(answer)) => answer.into_inner(),
            Ok(Err(status)) => return Err(failed(true, text_of(&status))),
            Err(_) => return Err(failed(true, format!("no answer within {} ms", timeout.as_millis()))),
        };
        let parts = match answer.outcome {
            Some(sign_response::Outcome::Failure(failure)) => {
                let cause = failure.cause();
                let wire::Failure { signer, unreachable, reason, .. } = failure;
                // A signer can blame only those that it had to ask.
                let signer = next.iter().find(|name| name.as_str() == signer).unwrap_or(&self.name).clone();
                return Err(NoParts { signer, is_unreachable: unreachable, cause, reason });
            }
            Some(sign_response::Outcome::Parts(parts)) => {
                parts_from_wire(&parts.parts, count, next.len() + 1)
            }
            None => None,
        };
        parts.ok_or_else(|| failed(false, "its answer is malformed".to_owned()))
    }
}

/// The text of the innermost cause, because it is more helpful than the transport error itself.
pub(super) fn text_of(status: &tonic::Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = std::error::Error::source(status);
    while let Some(cause) = source {
        text = cause.to_string();
        source = cause.source();
    }
    if text.is_empty() { status.code().description().to_owned() } else { text }
}

fn parts_from_wire(parts: &[wire::Part], messages: usize, signers: usize) -> Option<Parts> {
    let part = |part: &wire::Part| {
        let commitment = commitment_from_wire(part.commitment.as_ref()?)?;
        Some((commitment, Part(part.part.as_slice().try_into().ok()?)))
    };
    let parts = (parts.len() == messages * signers).then_some(parts)?;
    parts.chunks(signers).map(|of_message| of_message.iter().map(part).collect()).collect()
}

pub(super) fn commitment_to_wire(commitment: &Commitment) -> wire::Commitment {
    wire::Commitment { signer: commitment.signer().into(), points: commitment.points().to_vec() }
}

pub(super) fn commitment_from_wire(wire: &wire::Commitment) -> Option<Commitment> {
    Commitment::parse(wire.signer.try_into().ok()?, &wire.points)
}
