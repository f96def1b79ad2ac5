//! A real beacon chain of the Fulu fork: two nodes of Prysm, and a client for the validators of other operators.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use interlock_beacon::{SLOTS_PER_EPOCH, TestNetwork};
use interlock_testkit::http_server::Server;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, run_to_end};
use interlock_testkit::{http, json};
use serde_json::Value;

use super::engine;
use super::prysm::Prysm;
use crate::Outcome;
use crate::guard::{require, wait};

/// The shortest in which a change of leader fits.
const SLOT: Duration = Duration::from_secs(3);
/// They are half of all validators, so the chain cannot finalize without them.
pub(super) const OURS: Range<u64> = 0..32;
const OTHERS: Range<u64> = 32..63;
/// Prysm signs a selection proof for each seat of the sync committee, in each slot. So this validator gets most seats,
/// and no client runs it.
const ABSENT: u64 = 63;
const SYNC_MEMBERS: Range<u64> = 2..6;
/// For the start of all programs.
const GENESIS_DELAY_SECONDS: u64 = 45;

/// Places in the SSZ form of a state, with the sizes of mainnet.
const FIRST_OFFSET_AT: usize = 524_464;
const VALIDATORS_OFFSET_AT: usize = 524_552;
const SYNC_COMMITTEES_AT: usize = 2_687_381;
const VALIDATOR_BYTES: usize = 121;
const KEY_BYTES: usize = 48;
const SYNC_SEATS: usize = 512;
const LOOKAHEAD_SLOTS: usize = 64;
/// From `deposit_requests_start_index` to the lookahead: six numbers and three offsets.
const DEPOSIT_START_BYTES: usize = 60;

pub(super) struct BeaconChain {
    /// Its `config.yaml`.
    pub(super) network: PathBuf,
    pub(super) nodes: Vec<SocketAddr>,
    pub(super) genesis_seconds: u64,
    pub(super) genesis_validators_root: String,
    processes: Vec<Process>,
    engine: Server,
    /// By epoch.
    counts: RefCell<Vec<Count>>,
}

/// The duties of our validators, as the chain has them. Each pair is made, then missed.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub(super) struct Count {
    pub(super) attestations: [u64; 2],
    pub(super) proposals: [u64; 2],
}

impl BeaconChain {
    pub(super) fn start(prysm: &Prysm, directory: &Path) -> Outcome<Self> {
        // The state has room for the proposers of 64 slots, so short epochs need a longer lookahead.
        let more = format!(
            "MIN_SEED_LOOKAHEAD: {}\nSHARD_COMMITTEE_PERIOD: 1\nTERMINAL_TOTAL_DIFFICULTY: 0\nBLOB_SCHEDULE: []\n\
             DEPOSIT_CHAIN_ID: {id}\nDEPOSIT_NETWORK_ID: {id}\n",
            LOOKAHEAD_SLOTS as u64 / SLOTS_PER_EPOCH - 1,
            id = engine::CHAIN_ID
        );
        let network = directory.join("network.yaml");
        std::fs::write(&network, TestNetwork::new(SLOT, 0).config() + &more)?;
        write_genesis(prysm, &network, &directory.join("genesis.ssz"))?;

        let mut chain = Self {
            network,
            nodes: Vec::new(),
            genesis_seconds: 0,
            genesis_validators_root: String::new(),
            processes: Vec::new(),
            engine: engine::start(),
            counts: RefCell::default(),
        };
        chain.start_node(prysm, directory, None)?;
        let genesis = wait("the genesis", || chain.get("v1/beacon/genesis"))?;
        chain.genesis_seconds = json::number(&genesis, "/genesis_time")?;
        json::text(&genesis, "/genesis_validators_root")?.clone_into(&mut chain.genesis_validators_root);

        // Without discovery, only the log has it.
        let peer = wait("the address of the first node", || {
            let log = std::fs::read_to_string(directory.join("beacon-0.log"))?;
            let is_address = |word: &&str| word.starts_with("/ip4/") && word.contains("/p2p/");
            Ok(log.split([' ', '=', '"', '\n']).find(is_address).ok_or("none")?.to_owned())
        })?;
        chain.start_node(prysm, directory, Some(&peer))?;
        let keys = [
            format!("interop-start-index={}", OTHERS.start),
            format!("interop-num-validators={}", OTHERS.count()),
        ];
        let others = prysm.client(&directory.join("others"), &chain.network, chain.nodes[0], keys);
        chain.processes.push(others.start()?);
        Ok(chain)
    }

    fn start_node(&mut self, prysm: &Prysm, directory: &Path, peer: Option<&str>) -> Outcome<()> {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
        let mut options = vec![
            format!("genesis-state={}", directory.join("genesis.ssz").display()),
            format!("execution-endpoint={}", self.engine.url()),
            format!("http-port={}", address.port()),
            format!("rpc-port={}", free_port()?),
            format!("p2p-tcp-port={}", free_port()?),
        ];
        options.extend(peer.map(|peer| format!("peer={peer}")));
        // With QUIC, this release panics at its first peer, if Go 1.26 has built it.
        let switches = "no-discovery bootstrap-node= min-sync-peers=0 minimum-peers-per-subnet=0 disable-quic \
                        p2p-local-ip=127.0.0.1 p2p-static-id subscribe-all-subnets contract-deployment-block=0 \
                        interop-eth1data-votes save-full-execution-payloads";
        options.extend(switches.split_whitespace().map(str::to_owned));

        let home = directory.join(format!("beacon-{}", self.nodes.len()));
        self.processes.push(prysm.spec("beacon-chain", &home, &self.network, &options).start()?);
        self.nodes.push(address);
        Ok(())
    }

    pub(super) fn must_run(&mut self) -> Outcome<()> {
        Ok(self.processes.iter_mut().try_for_each(Process::must_run)?)
    }

    pub(super) fn start_seconds(&self, epoch: u64) -> u64 {
        self.genesis_seconds + epoch * SLOTS_PER_EPOCH * SLOT.as_secs()
    }

    pub(super) fn epoch(&self) -> u64 {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        now.saturating_sub(self.genesis_seconds) / (SLOTS_PER_EPOCH * SLOT.as_secs())
    }

    /// `data` of the answer of the first node.
    pub(super) fn get(&self, path: &str) -> Outcome<Value> {
        data(&http::get(self.nodes[0], &format!("/eth/{path}"))?)
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> Outcome<Value> {
        data(&http::post(self.nodes[0], &format!("/eth/{path}"), &body.to_string())?)
    }

    pub(super) fn slashed(&self) -> Outcome<Vec<u64>> {
        let all = self.get("v1/beacon/states/head/validators")?;
        let slashed = json::array(&all, "")?.iter().filter(|it| it["validator"]["slashed"] == true);
        Ok(slashed.map(|it| json::number(it, "/index")).collect::<Result<_, _>>()?)
    }

    /// `None`: the slot has no block.
    fn block(&self, slot: u64) -> Outcome<Option<Value>> {
        let page = http::get(self.nodes[0], &format!("/eth/v2/beacon/blocks/{slot}"))?;
        if page.code() == 404 { Ok(None) } else { Ok(Some(data(&page)?["message"].take())) }
    }

    /// Counts each epoch whose next one has ended. Call it often: Prysm cannot always build an old state again.
    pub(super) fn keep_count(&self) -> Outcome<()> {
        let mut counts = self.counts.borrow_mut();
        while counts.len() as u64 + 2 <= self.epoch() {
            let count = self.count_epoch(counts.len() as u64)?;
            counts.push(count);
        }
        Ok(())
    }

    pub(super) fn count(&self, epochs: Range<u64>) -> Outcome<Count> {
        self.keep_count()?;
        let mut sum = Count::default();
        for epoch in epochs {
            let count = *self.counts.borrow().get(usize::try_from(epoch)?).ok_or("it is too early")?;
            sum.attestations = [0, 1].map(|at| sum.attestations[at] + count.attestations[at]);
            sum.proposals = [0, 1].map(|at| sum.proposals[at] + count.proposals[at]);
        }
        Ok(sum)
    }

    fn count_epoch(&self, epoch: u64) -> Outcome<Count> {
        let all = self.get("v1/beacon/states/head/validators")?;
        let is_active =
            |row: &&Value| json::number(row, "/validator/exit_epoch").is_ok_and(|exit| exit > epoch);
        let ours = json::array(&all, "")?.iter().filter(|row| is_ours(row, "/index")).filter(is_active);
        let indices: Vec<Value> = ours.map(|row| row["index"].clone()).collect();

        let mut count = Count::default();
        let rewards =
            self.post(&format!("v1/beacon/rewards/attestations/{epoch}"), &indices.clone().into())?;
        for reward in json::array(&rewards, "/total_rewards")? {
            let is_penalty = |part| reward[part].as_str().is_some_and(|gwei| gwei.starts_with('-'));
            count.attestations[usize::from(is_penalty("source") && is_penalty("target"))] += 1;
        }

        let duties = self.get(&format!("v1/validator/duties/proposer/{epoch}"))?;
        for duty in json::array(&duties, "")?.iter().filter(|duty| indices.contains(&duty["validator_index"]))
        {
            count.proposals[usize::from(self.block(json::number(duty, "/slot")?)?.is_none())] += 1;
        }
        Ok(count)
    }

    /// The messages of the sync committee in the blocks of these epochs. Only our validators send any.
    pub(super) fn sync_messages(&self, epochs: Range<u64>) -> Outcome<u32> {
        let mut messages = 0;
        for slot in epochs.start * SLOTS_PER_EPOCH..epochs.end * SLOTS_PER_EPOCH {
            let Some(block) = self.block(slot)? else { continue };
            let bits = json::text(&block, "/body/sync_aggregate/sync_committee_bits")?;
            messages += bits.chars().filter_map(|digit| digit.to_digit(16)).map(u32::count_ones).sum::<u32>();
        }
        Ok(messages)
    }
}

fn is_ours(row: &Value, pointer: &str) -> bool {
    json::number(row, pointer).is_ok_and(|index| OURS.contains(&index))
}

fn data(page: &http::Page) -> Outcome<Value> {
    require(page.is_ok(), format!("{}: {}", page.status, page.body))?;
    Ok(serde_json::from_str::<Value>(&page.body).map_or(Value::Null, |mut answer| answer["data"].take()))
}

fn write_genesis(prysm: &Prysm, network: &Path, file: &Path) -> Outcome<()> {
    let mut command = prysm.prysmctl();
    command.args(["testnet", "generate-genesis", "--fork=fulu", &format!("--num-validators={}", ABSENT + 1)]);
    command.arg(format!("--genesis-time-delay={GENESIS_DELAY_SECONDS}"));
    run_to_end(command.arg("--chain-config-file").arg(network).arg("--output-ssz").arg(file))?;

    let mut state = std::fs::read(file)?;
    let offset = |at: usize| Outcome::Ok(usize::try_from(u32::from_le_bytes(state[at..at + 4].try_into()?))?);
    let (fixed_end, validators) = (offset(FIRST_OFFSET_AT)?, offset(VALIDATORS_OFFSET_AT)?);

    // Two committees follow each other. Each has its seats, and then one more key.
    let members = SYNC_MEMBERS.chain(std::iter::repeat(ABSENT)).take(SYNC_SEATS + 1);
    for (seat, index) in members.clone().chain(members).enumerate() {
        let key_at = validators + VALIDATOR_BYTES * usize::try_from(index)?;
        state.copy_within(key_at..key_at + KEY_BYTES, SYNC_COMMITTEES_AT + KEY_BYTES * seat);
    }

    // Without a start of deposit requests, Prysm reads the deposit contract. The stand-in for the execution layer has
    // none, so Prysm would report it as offline.
    let deposit_start = &mut state[fixed_end - 8 * LOOKAHEAD_SLOTS - DEPOSIT_START_BYTES..][..8];
    require(*deposit_start == [0xff; 8], "the genesis state has another layout")?;
    deposit_start.fill(0);

    // `prysmctl` gives all of the first slots to validator 0.
    let (lookahead, _) = state[fixed_end - 8 * LOOKAHEAD_SLOTS..fixed_end].as_chunks_mut::<8>();
    for (slot, proposer) in (0_u64..).zip(lookahead) {
        proposer.copy_from_slice(&(1 + slot * 23 % (ABSENT - 1)).to_le_bytes());
    }
    Ok(std::fs::write(file, state)?)
}
