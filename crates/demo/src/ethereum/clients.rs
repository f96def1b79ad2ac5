//! Two validator clients that ask for attestations and check the answers. A signature counts only if it is valid.

use crate::{DemoError, random};
use blst::BLST_ERROR;
use blst::min_pk::{PublicKey, SecretKey, Signature};
use interlock_http::{Client, Request, Settings, StatusCode, header};
use interlock_messages::ethereum::{Network, SignRequest};
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::task::JoinSet;

/// The signature scheme of Ethereum.
const SUITE: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";
const SLOTS_PER_EPOCH: u64 = 32;
/// The demo starts in the past. Its epochs are short, and a signer refuses those that are ahead of its clock.
const EPOCHS_AGO: u64 = 100;
/// The longest timeout of a known validator client.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Both clients, with their common keys.
pub(super) struct Clients {
    network: Network,
    keys: Vec<(SecretKey, PublicKey)>,
    /// One connection for each signer.
    signers: Vec<Arc<Client>>,
    pub(super) epoch: u64,
}

/// The results of one epoch, or the sum of several.
#[derive(Debug, Default)]
pub(super) struct Epoch {
    pub(super) duties: usize,
    pub(super) missed: usize,
    /// Signatures of each signer.
    pub(super) signed: [usize; 2],
    /// Validators with two different signed votes.
    pub(super) conflicts: usize,
    pub(super) refused: usize,
    /// The text of one refusal.
    pub(super) refusal: Option<String>,
}

impl Epoch {
    pub(super) fn add(&mut self, other: &Self) {
        self.duties += other.duties;
        self.missed += other.missed;
        self.signed = [self.signed[0] + other.signed[0], self.signed[1] + other.signed[1]];
        self.conflicts += other.conflicts;
        self.refused += other.refused;
        self.refusal = self.refusal.take().or(other.refusal.clone());
    }
}

impl Clients {
    pub(super) fn new(network: &str, validators: usize, addresses: &[String]) -> Result<Self, DemoError> {
        let network =
            Network::named(network).ok_or_else(|| DemoError::Other(format!("{network} is not known")))?;
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let slot = network.slot_at(now.as_secs());
        let slot =
            slot.ok_or_else(|| DemoError::Other("the clock of this machine is years behind".to_owned()))?;
        let key = |_| {
            let secret = SecretKey::key_gen(&random::<32>()?, &[]).expect("the seed is long enough");
            let public = secret.sk_to_pk();
            Ok((secret, public))
        };
        let settings = Settings {
            authorities: None,
            certificate: None,
            timeout: TIMEOUT,
            answer_bytes_max: 64 * 1024,
            reuse: true,
        };
        let signer = |address: &String| {
            let target = format!("http://{address}").parse();
            let client = target.and_then(|target| Client::new(target, &settings));
            client.map(Arc::new).map_err(|error| DemoError::Other(error.to_string()))
        };
        Ok(Self {
            epoch: network.epoch_of(slot).0.saturating_sub(EPOCHS_AGO),
            network,
            keys: (0..validators).map(key).collect::<Result<_, DemoError>>()?,
            signers: addresses.iter().map(signer).collect::<Result<_, _>>()?,
        })
    }

    /// The public keys, one on each line.
    pub(super) fn public_keys(&self) -> String {
        self.keys.iter().map(|(_, public)| hex::encode(public.to_bytes()) + "\n").collect()
    }

    /// A key configuration file of Web3Signer.
    pub(super) fn key_configuration(&self) -> String {
        let secrets = self.keys.iter().map(|(secret, _)| hex::encode(secret.to_bytes()));
        secrets.map(|secret| format!("---\ntype: file-raw\nprivateKey: \"0x{secret}\"\n")).collect()
    }

    /// Whether a signer answers that it is healthy.
    pub(super) async fn is_served(&self, signer: usize) -> bool {
        let answer = self.signers[signer].send(Request::get("/healthcheck")).await;
        answer.is_ok_and(|answer| answer.status == StatusCode::OK)
    }

    /// Runs the next epoch: both clients ask for the attestations of all validators at the same time. `heads` contains
    /// the block that each client sees.
    pub(super) async fn attest(&mut self, heads: [u8; 2]) -> Result<Epoch, DemoError> {
        self.epoch += 1;
        let bodies = heads.map(|head| self.attestation(head));
        let mut asking = JoinSet::new();
        for (validator, (_, public)) in self.keys.iter().enumerate() {
            for (signer, client) in self.signers.iter().enumerate() {
                let path = format!("/api/v1/eth2/sign/0x{}", hex::encode(public.to_bytes()));
                let (client, body) = (Arc::clone(client), bodies[signer].clone());
                asking.spawn(async move { (validator, signer, ask(&client, path, body).await) });
            }
        }
        let mut roots = Vec::new();
        for body in &bodies {
            let request = SignRequest::parse(body.as_bytes(), &self.network);
            let request = request.map_err(|error| DemoError::Other(error.to_string()))?;
            roots.push(*request.signing_root().as_bytes());
        }
        let mut epoch = Epoch { duties: self.keys.len(), ..Epoch::default() };
        let mut votes = vec![Vec::new(); self.keys.len()];
        for (validator, signer, answer) in asking.join_all().await {
            // Without an answer or a decision, nothing was signed.
            let Some((status, body)) = answer else { continue };
            let text = |name: &str| body[name].as_str().unwrap_or_default();
            if status == StatusCode::OK {
                verify(&self.keys[validator].1, &roots[signer], text("signature"))?;
                epoch.signed[signer] += 1;
                votes[validator].push(roots[signer]);
            } else if status == StatusCode::PRECONDITION_FAILED {
                epoch.refused += 1;
                epoch.refusal.get_or_insert(text("error").to_owned());
            }
        }
        epoch.missed = votes.iter().filter(|votes| votes.is_empty()).count();
        epoch.conflicts = votes.iter().filter(|votes| votes.iter().any(|vote| *vote != votes[0])).count();
        Ok(epoch)
    }

    fn attestation(&self, head: u8) -> String {
        let (epoch, root) = (self.epoch, self.network.genesis_validators_root());
        let [head, source, target] = [head, 1, 2].map(|byte| hex::encode([byte; 32]));
        let (slot, before) = (epoch * SLOTS_PER_EPOCH, epoch - 1);
        format!(
            r#"{{"type": "ATTESTATION", "fork_info": {{"fork": {{"previous_version": "0x70000910",
            "current_version": "0x80000910", "epoch": "143616"}}, "genesis_validators_root": "0x{root}"}},
            "attestation": {{"slot": "{slot}", "index": "0", "beacon_block_root": "0x{head}",
            "source": {{"epoch": "{before}", "root": "0x{source}"}},
            "target": {{"epoch": "{epoch}", "root": "0x{target}"}}}}}}"#
        )
    }
}

async fn ask(client: &Client, path: String, body: String) -> Option<(StatusCode, Value)> {
    let json = header::HeaderValue::from_static("application/json");
    let request =
        Request::post(path, body).header(header::ACCEPT, json.clone()).header(header::CONTENT_TYPE, json);
    let answer = client.send(request).await.ok()?;
    let body = answer.body.ok().and_then(|body| serde_json::from_slice(&body).ok());
    Some((answer.status, body.unwrap_or_default()))
}

fn verify(key: &PublicKey, root: &[u8], signature: &str) -> Result<(), DemoError> {
    let signature = hex::decode(signature.trim_start_matches("0x")).unwrap_or_default();
    let verified = Signature::from_bytes(&signature)
        .map(|signature| signature.verify(true, root, SUITE, &[], key, false) == BLST_ERROR::BLST_SUCCESS);
    if verified.unwrap_or(false) {
        return Ok(());
    }
    Err(DemoError::Other("an answer was not a valid signature".to_owned()))
}
