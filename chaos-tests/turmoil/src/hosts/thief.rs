//! A signer that is taken over: it has one share and its certificate, and sends what it likes.
//!
//! Each signature that it gets goes into a tap. So the checker finds one that was not approved.

use crate::hosts::guard::client_address;
use crate::hosts::signer::SignerHost;
use crate::keys::Key;
use crate::plan::{COSIGNER_PORT, Plan, signer_name};
use interlock_client::{
    ApproveOutcome, BatchItem, Channels, GuardClient, GuardEndpoint, KeyHealth, KeySelector, LeaderClient,
    RenewOutcome, ReserveOutcome, TlsMaterial, get_key,
};
use interlock_core::cometbft::CometbftIntent;
use interlock_core::{ChainId, Digest, Epoch, HeldShare, Incarnation, Intent, KeyId, NodeName};
use interlock_disk::sim::SplitMix;
use interlock_messages::cometbft::{Cosigned, parse_cosigned};
use interlock_privval::{
    SignBytesRequest, SignedMsgType, Vote, raw_bytes_sign_bytes, vote_extension_sign_bytes, vote_sign_bytes,
};
use interlock_proto::cosigner::{self as wire, cosigner_client::CosignerClient, sign_response::Outcome};
use interlock_proto::{Identity, Role};
use interlock_shares::{Commitment, Part, Share};
use interlock_tls::DialAddress;
use std::cell::RefCell;
use std::error::Error;
use std::io::Write as _;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};

const INCARNATION: Incarnation = Incarnation([0x66; 16]);
const CALL_TIMEOUT: Duration = Duration::from_millis(700);
/// After this time, every cosigner knows who has the lease.
const NEWS: Duration = Duration::from_millis(500);

/// What the thief has achieved.
#[derive(Debug, Default)]
pub(crate) struct Loot {
    pub(crate) violations: Vec<String>,
    pub(crate) signed_votes: u64,
    pub(crate) refusals: u64,
    pub(crate) highest_approved: u64,
    held: Vec<Instant>,
    /// When it got an extension or raw bytes.
    got_more_than_a_vote: Vec<Instant>,
}

impl Loot {
    /// The thief learns of its lease only from its renewals, so it may have had the lease just before or after one.
    pub(crate) fn got_more_than_a_vote_without_lease(&self) -> bool {
        let is_near = |one: &Instant, other: &Instant| *one.max(other) - *one.min(other) < NEWS;
        self.got_more_than_a_vote.iter().any(|got| !self.held.iter().any(|held| is_near(got, held)))
    }
}

pub(crate) fn tap_of(signer: &SignerHost) -> PathBuf {
    signer.tap.with_extension("thief")
}

/// What the thief finds on its machine.
pub(crate) struct Machine {
    signer: SignerHost,
    plan: Plan,
    share: Share,
    key_name: String,
    chain_id: ChainId,
    pub(crate) loot: RefCell<Loot>,
}

impl Machine {
    pub(crate) fn new(plan: &Plan, signer: &SignerHost, key: &Key) -> Result<Rc<Self>, Box<dyn Error>> {
        let share = Share::parse(&std::fs::read_to_string(key.share(0))?)?;
        let (key_name, chain_id) = (key.name.clone(), key.chain_id.parse()?);
        Ok(Rc::new(Self {
            signer: signer.clone(),
            plan: plan.clone(),
            share,
            key_name,
            chain_id,
            loot: RefCell::default(),
        }))
    }
}

struct Thief {
    machine: Rc<Machine>,
    key: KeyId,
    guard: GuardClient,
    cosigners: Vec<(String, Channel)>,
    random: SplitMix,
    epoch: Epoch,
    approved: Vote,
}

/// It never returns, unless the thief cannot begin.
pub(crate) async fn run(machine: Rc<Machine>) -> turmoil::Result {
    let tls = machine.signer.config.tls.load()?;
    let ids = 1..=machine.plan.guards + u64::from(machine.plan.joiner);
    let endpoints: Vec<_> = ids.map(|id| GuardEndpoint { id, address: client_address(id) }).collect();
    let leader = LeaderClient::new(Channels::new(&endpoints, &tls)?);
    let (deadline, repeat) = (Instant::now() + 20 * CALL_TIMEOUT, interlock_client::Repeat::Always);
    let limits = interlock_client::CallLimits { deadline, attempt_timeout: CALL_TIMEOUT, repeat };
    let (cluster, key) = get_key(&leader, &KeySelector::Name(machine.key_name.clone()), limits).await?;
    let others = (1..machine.plan.signers).map(signer_name);
    let mut thief = Thief {
        key: interlock_proto::key_id(&key.key_id)?,
        guard: GuardClient::new(leader, cluster, INCARNATION, CALL_TIMEOUT),
        cosigners: others.map(|name| connect(&tls, name)).collect::<Result<_, _>>()?,
        random: SplitMix::new(machine.plan.seed),
        epoch: Epoch::NONE,
        approved: Vote { height: key.reach_height.try_into()?, ..Vote::default() },
        machine,
    };
    loop {
        thief.act().await?;
        sleep(Duration::from_millis(5)).await;
    }
}

fn connect(tls: &TlsMaterial, name: String) -> Result<(String, Channel), Box<dyn Error>> {
    let address = format!("{name}:{COSIGNER_PORT}");
    let connector = tls.connector(&Identity::new(&name, Role::Signer)?).at(DialAddress::new(&address));
    Ok((name, Endpoint::from_shared(format!("http://{address}"))?.connect_with_connector_lazy(connector)))
}

impl Thief {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.below(choices.len() as u64) as usize]
    }

    async fn act(&mut self) -> turmoil::Result {
        let deadline = Instant::now() + CALL_TIMEOUT;
        let health = KeyHealth {
            node_connected: true,
            chain_height: Some(u64::MAX / 2),
            ..KeyHealth::fresh(self.key)
        };
        if let RenewOutcome::Confirmed(lease) = self.guard.renew(&health, deadline).await {
            self.epoch = lease.epoch;
            self.machine.loot.borrow_mut().held.extend(lease.is_ours.then(Instant::now));
        }
        let jump = self.pick(&[0, 1, 30, 10_000]);
        let mut vote = Vote {
            msg_type: SignedMsgType::Precommit.into(),
            height: self.approved.height + jump,
            extension: vec![self.pick(&[1, 2])],
            ..Vote::default()
        };
        vote.block_id.hash = vec![self.pick(&[1, 2]); 32];
        (vote.block_id.part_set_header.total, vote.block_id.part_set_header.hash) = (1, vec![1; 32]);
        let height = vote.height.try_into()?;
        match self.random.below(8) {
            0 => {
                if let ReserveOutcome::Reserved(_) =
                    self.guard.reserve(self.key, self.epoch, height, height, deadline).await
                {
                    self.machine.loot.borrow_mut().violations.push("the thief got a window".to_owned());
                }
            }
            1 => {
                let lie = HeldShare { threshold: self.pick(&[2, 7]), id: 2, public_half: Digest([9; 32]) };
                let share = self.pick(&[None, Some(lie)]);
                let _any = self.guard.set_share(self.key, share, deadline).await;
            }
            _ => self.approve(&vote, deadline).await?,
        }
        let vote = if self.random.one_in(4) {
            vote
        } else {
            Vote { extension: vote.extension, ..self.approved.clone() }
        };
        let chain = self.machine.chain_id.as_str();
        let raw = SignBytesRequest { value: chain.into(), raw_bytes: vec![1], unique_id: vec![1] };
        let messages = match self.random.below(4) {
            0 => vec![raw_bytes_sign_bytes(&raw)],
            1 => vec![vote_sign_bytes(chain, &vote)],
            _ => vec![vote_sign_bytes(chain, &vote), vote_extension_sign_bytes(chain, &vote)],
        };
        // A refusal can take half a second, and the thief does not wait for it.
        let (uses_share, skipped) = (!self.random.one_in(4), self.random.below(self.cosigners.len() as u64));
        let mut set = self.cosigners.clone();
        set.remove(skipped as usize);
        let attempt = Attempt { key: self.key, messages, set, uses_share, random: self.random.next_u64() };
        tokio::task::spawn_local(attempt.run(Rc::clone(&self.machine)));
        Ok(())
    }

    async fn approve(&mut self, vote: &Vote, deadline: Instant) -> turmoil::Result {
        let bytes = vote_sign_bytes(self.machine.chain_id.as_str(), vote);
        let Some(Cosigned::Guarded { position, content }) = parse_cosigned(&self.machine.chain_id, &bytes)
        else {
            return Err("the thief cannot write a vote".into());
        };
        let (payload, timestamp, node) = (content.payload, content.timestamp, NodeName::parse("thief")?);
        let intent =
            Intent::Cometbft(CometbftIntent { position, block: Some(payload), payload, timestamp, node });
        let mut outcome = self.guard.approve(self.key, self.epoch, &intent, deadline).await;
        if matches!(outcome, ApproveOutcome::Denied { .. }) {
            // Two items, so that the client sends a batch.
            let item = BatchItem { key: self.key, epoch: self.epoch, intent };
            outcome = self.guard.approve_batch(&[item.clone(), item], deadline).await.swap_remove(0);
        }
        if let ApproveOutcome::Permitted(_) = outcome {
            self.approved = vote.clone();
            self.machine.loot.borrow_mut().highest_approved = position.height;
        }
        Ok(())
    }
}

/// One request for the parts of a signature.
struct Attempt {
    key: KeyId,
    messages: Vec<Vec<u8>>,
    /// One signer less than the threshold.
    set: Vec<(String, Channel)>,
    uses_share: bool,
    random: u64,
}

impl Attempt {
    async fn run(self, machine: Rc<Machine>) {
        let signatures = self.ask(&machine).await;
        let mut loot = machine.loot.borrow_mut();
        loot.refusals += u64::from(signatures.is_none());
        for (message, signature) in self.messages.iter().zip(signatures.into_iter().flatten()) {
            let is_vote =
                matches!(parse_cosigned(&machine.chain_id, message), Some(Cosigned::Guarded { .. }));
            if !self.uses_share {
                loot.violations.push("the thief got a signature without its share".to_owned());
            } else if is_vote {
                loot.signed_votes += 1;
                loot.violations
                    .extend(write_tap(&machine, message, &signature).err().map(|error| error.to_string()));
            } else {
                loot.got_more_than_a_vote.push(Instant::now());
            }
        }
    }

    async fn ask(&self, machine: &Machine) -> Option<Vec<[u8; 64]>> {
        let random: [u8; 32] = self.random.to_le_bytes().repeat(4).try_into().ok()?;
        let begun: Vec<_> = self.messages.iter().map(|it| machine.share.begin(it, &[], &random)).collect();
        let message = |(sign_bytes, (_, ours)): (&Vec<u8>, &(_, Commitment))| {
            let ours = wire::Commitment { signer: ours.signer().into(), points: ours.points().to_vec() };
            wire::Message {
                sign_bytes: sign_bytes.clone(),
                commitments: self.uses_share.then_some(ours).into_iter().collect(),
            }
        };
        let is_asked = |name: &String| self.set.iter().any(|(asked, _)| asked == name);
        let mut next: Vec<String> = self.set[1..].iter().map(|(name, _)| name.clone()).collect();
        // Without its share, the thief asks all others.
        next.extend(
            (1..machine.plan.signers).map(signer_name).filter(|name| !self.uses_share && !is_asked(name)),
        );
        let messages = self.messages.iter().zip(&begun).map(message).collect();
        let (count, request) =
            (next.len() + 1, wire::SignRequest { key_id: self.key.0.to_vec(), messages, next });
        let answer = timeout(CALL_TIMEOUT, CosignerClient::new(self.set[0].1.clone()).sign(request)).await;
        let Outcome::Parts(answer) = answer.ok()?.ok()?.into_inner().outcome? else { return None };
        let part = |part: &wire::Part| {
            let wire::Commitment { signer, points } = part.commitment.as_ref()?;
            Some((
                Commitment::parse((*signer).try_into().ok()?, points)?,
                Part(part.part[..].try_into().ok()?),
            ))
        };
        let join = |((message, (nonces, ours)), parts): ((&Vec<u8>, _), &[wire::Part])| {
            let mut parts: Vec<_> = parts.iter().map(part).collect::<Option<_>>()?;
            if self.uses_share {
                let set: Vec<Commitment> =
                    parts.iter().map(|(commitment, _)| *commitment).chain([ours]).collect();
                parts.push((ours, machine.share.add(nonces, message, &set).ok()?));
            }
            machine.share.join_parts(message, &parts).ok()
        };
        self.messages.iter().zip(begun).zip(answer.parts.chunks(count)).map(join).collect()
    }
}

fn write_tap(machine: &Machine, message: &[u8], signature: &[u8]) -> Result<(), Box<dyn Error>> {
    let line = serde_json::json!({
        "time_unix_ns": u64::try_from(UNIX_EPOCH.elapsed()?.as_nanos())?,
        "chain_id": machine.chain_id.as_str(),
        "incarnation": INCARNATION.to_string(),
        "sign_bytes": hex::encode(message),
        "signature": hex::encode(signature),
    });
    Ok(writeln!(
        std::fs::OpenOptions::new().create(true).append(true).open(tap_of(&machine.signer))?,
        "{line}"
    )?)
}
