//! A simulated Ethereum validator client. It requests signatures for all duties of a slot at once, over HTTP, from the
//! signer on its host.
//!
//! Most clients never retry. Every second client here behaves like Nimbus, which does.
//!
//! The time limit and the pauses are those of Nimbus at commit f54a036. Nimbus retries only after 404, 412, 500 or a
//! lost connection, but this client retries after every failure. Prysm 7.1.2 opens many new connections, but this
//! client keeps them.
//!
//! Lodestar asks for the selection proofs of all keys in one loop, and for their registrations in one batch. After one
//! refusal, it drops the work of all keys. This client then drops all duties until its next batch.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use interlock_http::{Client, Request, Settings, StatusCode, Target, header};
use interlock_testkit::ethereum::{registration, selection_proof, sign_path};
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::answers::{Answers, Open, Place, Reply};
use super::clock::Requests;
use super::duties::{Duty, GENESIS_VALIDATORS_ROOT, Network};
use super::validator::Life;
use crate::random::{is_chance, mix};

/// The shortest time limit of any real client for a duty, with all its attempts.
const DUTY_TIMEOUT: Duration = Duration::from_secs(3);
/// Nimbus's pauses before each retry.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(100)];
/// Slots between two batches.
const BATCH_SLOTS: u64 = 32;
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// A validator client of all Ethereum keys.
#[derive(Debug, Clone)]
pub(crate) struct ValidatorClient {
    pub(crate) signer: usize,
    /// The address of that signer, inside the host.
    pub(crate) target: Target,
    pub(crate) network: Network,
    pub(crate) keys: Vec<ClientKey>,
    pub(crate) provocation: f64,
    pub(crate) answers: Arc<Answers>,
}

#[derive(Debug, Clone)]
pub(crate) struct ClientKey {
    /// Index among all keys of the world.
    pub(crate) index: usize,
    /// In hex.
    pub(crate) public_key: String,
}

/// A client while it runs.
#[derive(Debug)]
struct Running {
    client: ValidatorClient,
    /// Each key has its own connection. They close when the client ends.
    connections: Vec<Client>,
    has_dropped_duties: AtomicBool,
}

impl Life for ValidatorClient {
    fn name(&self) -> String {
        format!("client-{}", self.signer)
    }

    async fn live(&self) {
        let (running, network) = (Arc::new(Running::start(self)), &self.network);
        let mut asking = JoinSet::new();
        let mut slot = network.slot_at(Instant::now()) + 1;
        let mut batch_slot = slot + BATCH_SLOTS;
        loop {
            tokio::time::sleep_until(network.begin_of(slot).into()).await;
            let now = network.slot_at(Instant::now());
            if now < slot || network.clock.requests() == Requests::None {
                // The clock may have been set back.
                slot = now + 1;
                continue;
            }
            if slot >= batch_slot {
                batch_slot = slot + BATCH_SLOTS;
                asking.spawn(Arc::clone(&running).ask_for_batch(slot));
            }
            let (client, keys) = (self.number(), self.keys.len());
            let block = network.proposer(slot, keys).map(|key| (key, network.block(slot, client)));
            let votes = (0..keys).map(|key| (key, network.attestation(slot, client)));
            for (key, duty) in block.into_iter().chain(votes) {
                let running = Arc::clone(&running);
                asking.spawn(async move { running.fulfil(key, duty).await });
            }
            while asking.try_join_next().is_some() {}
            slot = now + 1;
        }
    }
}

impl ValidatorClient {
    fn number(&self) -> u8 {
        u8::try_from(self.signer).unwrap_or(u8::MAX)
    }
}

impl Running {
    fn start(client: &ValidatorClient) -> Self {
        let settings = Settings {
            authorities: None,
            certificate: None,
            timeout: DUTY_TIMEOUT,
            answer_bytes_max: ANSWER_BYTES_MAX,
            reuse: true,
        };
        let connection = |_| Client::new(client.target.clone(), &settings).expect("no certificates to read");
        let connections = client.keys.iter().map(connection).collect();
        Self { client: client.clone(), connections, has_dropped_duties: AtomicBool::new(false) }
    }

    async fn ask_for_batch(self: Arc<Self>, slot: u64) {
        let mut is_refused = false;
        for (ClientKey { public_key, .. }, connection) in self.client.keys.iter().zip(&self.connections) {
            for request in [selection_proof(slot, GENESIS_VALIDATORS_ROOT), registration(public_key)] {
                let reply = exchange(connection, &sign_path(public_key), &request).await;
                is_refused |= matches!(reply, Reply::Refused(_));
            }
        }
        self.has_dropped_duties.store(is_refused, Ordering::Relaxed);
    }

    async fn fulfil(&self, key: usize, duty: Duty) {
        if self.has_dropped_duties.load(Ordering::Relaxed) {
            return;
        }
        let client = self.client.number();
        let is_signed = timeout(DUTY_TIMEOUT, self.ask_until_signed(key, duty)).await.unwrap_or(false);
        let draw = mix(mix(duty.slot()) ^ mix(key as u64) ^ u64::from(client));
        if is_signed && is_chance(draw, self.client.provocation) {
            self.ask(key, duty.second_thought(client)).await;
        }
    }

    /// Whether the duty was signed, in one of this client's attempts.
    async fn ask_until_signed(&self, key: usize, duty: Duty) -> bool {
        let mut is_signed = self.ask(key, duty).await;
        for pause in PAUSES.iter().filter(|_| self.client.number() % 2 == 1) {
            if is_signed {
                break;
            }
            tokio::time::sleep(*pause).await;
            is_signed = self.ask(key, duty).await;
        }
        is_signed
    }

    /// Whether it was signed.
    async fn ask(&self, key: usize, duty: Duty) -> bool {
        let (client, connection) = (&self.client, &self.connections[key]);
        let ClientKey { index, public_key } = &client.keys[key];
        let height = i64::try_from(client.network.slot_of(duty)).unwrap_or(i64::MAX);
        let place = Place { height, round: 0, step: duty.name() };
        let open = Open::new(&client.answers, *index, client.signer, place, duty.sign_bytes());
        let reply = exchange(connection, &sign_path(public_key), &duty.request()).await;
        let is_signed = matches!(reply, Reply::Signature(_));
        open.end(reply);
        is_signed
    }
}

async fn exchange(signer: &Client, path: &str, request: &Value) -> Reply {
    let json = header::HeaderValue::from_static("application/json");
    let request = Request::post(path, request.to_string());
    let request = request.header(header::ACCEPT, json.clone()).header(header::CONTENT_TYPE, json);
    let Ok(answer) = signer.send(request).await else {
        return Reply::Nothing("no answer");
    };
    let Some(body) = answer.body.ok().and_then(|body| serde_json::from_slice::<Value>(&body).ok()) else {
        return Reply::Nothing("the answer is not JSON");
    };
    let text = |name: &str| body[name].as_str().unwrap_or_default();
    if answer.status != StatusCode::OK {
        return Reply::Refused(text("error").to_owned());
    }
    match hex::decode(text("signature").trim_start_matches("0x")) {
        Ok(signature) => Reply::Signature(signature),
        Err(_) => Reply::Nothing("the answer is not a signature"),
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::load::NetworkPlan;

    const DEADLINE: Duration = Duration::from_secs(30);

    fn client(signer: usize, address: SocketAddr) -> ValidatorClient {
        let plan = NetworkPlan { slot: Duration::from_millis(200), disagreement: 0.0, seed: 1 };
        ValidatorClient {
            signer,
            target: format!("http://{address}").parse().unwrap(),
            network: Network::begin(plan),
            keys: vec![ClientKey { index: 0, public_key: "ab".repeat(48) }],
            provocation: 0.0,
            answers: Arc::default(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_asks_again_gives_up_when_one_that_does_not_would() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for signer in [0, 1] {
            let client = client(signer, silent.local_addr().unwrap());
            let began = tokio::time::Instant::now();
            Running::start(&client).fulfil(0, client.network.block(20, 0)).await;
            let waited = began.elapsed();
            assert!(waited.abs_diff(DUTY_TIMEOUT) < Duration::from_millis(10), "{signer}: {waited:?}");
            assert!(!client.answers.all().is_empty());
        }
    }

    #[tokio::test]
    async fn a_killed_client_closes_its_idle_connections() {
        let signer = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = client(0, signer.local_addr().unwrap());
        let serve_one = async {
            let (mut stream, _) = signer.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"}") {
                assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0, "the request has an end");
            }
            let answer = "HTTP/1.1 200 OK\r\nContent-Length: 20\r\n\r\n{\"signature\":\"0xab\"}";
            stream.write_all(answer.as_bytes()).await.unwrap();
            while !client.answers.all().iter().any(|answer| answer.reply == Reply::Signature(vec![0xab])) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            stream
        };
        let mut stream = tokio::select! {
            served = timeout(DEADLINE, serve_one) => served.unwrap(),
            () = client.live() => panic!("a client does not end by itself"),
        };
        let mut rest = Vec::new();
        timeout(DEADLINE, stream.read_to_end(&mut rest)).await.expect("the connection closes").unwrap();
    }
}
