//! `cargo xtask witness cost`: one signer signs for many toy chains, first without a witness, then with one.
//!
//! Each chain has one watched node. That node also sends the votes of all other validators, as a real one does.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use interlock_privval::{BlockId, PartSetHeader, SignedMsgType, Timestamp, Vote};
use interlock_testkit::files::key_sections;
use interlock_testkit::json;
use interlock_testkit::link::Link;
use interlock_testkit::process::Process;
use interlock_toychain::{Chain, ChainConfig, Rpc, SigningKey, VoteEvents};
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use crate::Outcome;
use crate::guard::{DEADLINE, Guard, Timing, peak_mb, require, wait};

const BLOCK_TIME: Duration = Duration::from_secs(1);
/// The votes of a block arrive in this many groups, spread over the block time.
const GROUPS: u32 = 25;
/// Connections open, and the witness reads earlier blocks.
pub(super) const WARM_UP: Duration = Duration::from_secs(15);
/// The unit of processor times in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Chains, each with one key and one block a second
    #[arg(long, value_name = "N", default_value_t = 80, value_parser = clap::value_parser!(u8).range(1..))]
    chains: u8,
    /// Validators of each chain
    #[arg(long, value_name = "N", default_value_t = 150, value_parser = clap::value_parser!(u8).range(4..))]
    validators: u8,
    /// Length of each of the two measurements
    #[arg(long, value_name = "S", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// The witness reads no live votes
    #[arg(long)]
    commits_only: bool,
}

/// Processor time is in percent of one core.
#[derive(Debug, Serialize)]
struct Usage {
    signer_percent: f64,
    signer_peak_mb: f64,
    guard_nodes_percent: f64,
    /// For each chain. The signer works less if the machine cannot keep the pace.
    signed_blocks_per_second: f64,
    /// Between the signer and one watched node.
    kb_per_second: f64,
}

struct ToyChain {
    name: String,
    chain: Chain,
    rpc: Arc<Rpc>,
    rpc_url: String,
    /// Counts the traffic of the first chain.
    link: Option<Link>,
    /// The sections of its key in the signer's configuration, without a witness.
    sections: String,
}

pub(super) fn run(options: &Options, interlock: &Path, directory: &Path) -> Outcome<()> {
    let without = measure(options, interlock, &directory.join("without"), false)?;
    let with = measure(options, interlock, &directory.join("with"), true)?;
    let round = |value: f64| (value * 10.0).round() / 10.0;
    let result = serde_json::json!({
        "chains": options.chains,
        "validators": options.validators,
        "added_signer_percent": round(with.signer_percent - without.signer_percent),
        "added_signer_mb": round(with.signer_peak_mb - without.signer_peak_mb),
        "added_guard_nodes_percent": round(with.guard_nodes_percent - without.guard_nodes_percent),
        "without_witness": without,
        "with_witness": with,
        "real_nodes": super::node_cost::measure(interlock, &directory.join("real"), options.seconds)?,
    });
    println!("{result}");
    require(
        with.signed_blocks_per_second.min(without.signed_blocks_per_second) >= 0.9,
        "the chains were too slow",
    )
}

fn measure(options: &Options, interlock: &Path, directory: &Path, has_witness: bool) -> Outcome<Usage> {
    eprintln!("{} chains, {} a witness", options.chains, if has_witness { "with" } else { "without" });
    let runtime = Runtime::new()?;
    let guard = Guard::start(interlock, directory, Timing::Patient)?;
    let chains = (0..options.chains).map(|index| runtime.block_on(ToyChain::start(options, &guard, index)));
    let chains = chains.collect::<Outcome<Vec<_>>>()?;
    let sections = chains.iter().map(|toy| match has_witness {
        true => format!(
            "{}rpc_address = {:?}\n[key.witness]\non_foreign = \"freeze\"\nlive_votes = {:?}\n",
            toy.sections,
            toy.rpc_url,
            if options.commits_only { "none" } else { "all" }
        ),
        false => toy.sections.clone(),
    });
    let mut signer = guard.signer("alpha", &sections.collect::<String>())?.start()?;
    for toy in &chains {
        runtime.block_on(toy.chain.wait_until_connected(DEADLINE))?;
        runtime.block_on(toy.chain.begin());
        // Real chains do not have their blocks at the same time.
        std::thread::sleep(BLOCK_TIME / u32::from(options.chains));
    }
    if !options.commits_only {
        runtime.spawn(announce(chains.iter().map(|toy| Arc::clone(&toy.rpc)).collect(), options.validators));
    }
    std::thread::sleep(WARM_UP);
    let usage = usage(options, &signer, &guard, &chains)?;
    signer.must_run()?;
    for toy in chains.iter().filter(|_| has_witness) {
        toy.require_witness(&guard, options)?;
    }
    Ok(usage)
}

fn usage(options: &Options, signer: &Process, guard: &Guard, chains: &[ToyChain]) -> Outcome<Usage> {
    let counters = || -> Outcome<[f64; 4]> {
        let nodes = guard.nodes.iter().map(processor_seconds).sum::<Outcome<f64>>()?;
        let signed = chains.iter().map(|toy| toy.chain.report().signed).sum::<u64>();
        let bytes = chains.iter().flat_map(|toy| &toy.link).map(Link::bytes).sum::<u64>();
        Ok([processor_seconds(signer)?, nodes, signed as f64, bytes as f64])
    };
    let before = counters()?;
    let began = Instant::now();
    std::thread::sleep(Duration::from_secs(options.seconds));
    let after = counters()?;
    let per_second = |counter: usize| (after[counter] - before[counter]) / began.elapsed().as_secs_f64();
    Ok(Usage {
        signer_percent: 100.0 * per_second(0),
        signer_peak_mb: peak_mb(signer)?,
        guard_nodes_percent: 100.0 * per_second(1),
        signed_blocks_per_second: per_second(2) / chains.len() as f64,
        kb_per_second: per_second(3) / 1e3,
    })
}

/// `utime` and `stime`, also of threads that have ended.
pub(super) fn processor_seconds(process: &Process) -> Outcome<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.id()))?;
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
    Ok(fields.skip(11).take(2).map(str::parse::<f64>).sum::<Result<f64, _>>()? / TICKS_PER_SECOND)
}

impl ToyChain {
    async fn start(options: &Options, guard: &Guard, index: u8) -> Outcome<Self> {
        let name = format!("chain-{index}");
        let key = SigningKey::from_bytes(&[index; 32]);
        let rpc = Rpc::new(&name, &key.verifying_key(), options.validators);
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let link = (index == 0).then(|| Link::to(address)).transpose()?;
        let rpc_url = format!("http://{}", link.as_ref().map_or(address, Link::address));
        tokio::spawn(Arc::clone(&rpc).serve(listener));
        let mut config = ChainConfig::new(&name, key.verifying_key(), vec!["tcp://127.0.0.1:0".parse()?]);
        config.block_interval_ms = BLOCK_TIME.as_millis().try_into()?;
        config.rpc = Some(Arc::clone(&rpc));
        let chain = Chain::start(config).await?;
        let store =
            guard.add_key(&name, &key, &format!("--chain-id {name} --never-signed --signer alpha"))?;
        let sections = key_sections((&name, &name), &store, (&name, &chain.addresses()[0].to_string()));
        Ok(Self { name, chain, rpc, rpc_url, link, sections })
    }

    /// A witness that does not keep up would be cheap.
    fn require_witness(&self, guard: &Guard, options: &Options) -> Outcome<()> {
        let committed = self.chain.height().unsigned_abs();
        let shown = guard.show_key(&self.name)?;
        let newest = json::number(&shown, "/activity/chain/newest_height")?;
        require(
            newest + 10 >= committed,
            format!("the witness of {} is at {newest} of {committed}", self.name),
        )?;
        require(json::text(&shown, "/state")? == "active", format!("{} was frozen", self.name))?;
        wait("a subscription to votes", || {
            require(options.commits_only || self.rpc.announce(VoteEvents::of(&[])) > 0, &self.name)
        })
    }
}

/// Sends a prevote and a precommit of each other validator to each chain, once for each block time. The same bytes are
/// sent again and again, because a witness skips them after the address.
async fn announce(chains: Vec<Arc<Rpc>>, validators: u8) {
    let vote = |step: SignedMsgType, index: u8| Vote {
        msg_type: step.into(),
        height: 10_000_000,
        block_id: BlockId {
            hash: vec![7; 32],
            part_set_header: PartSetHeader { total: 1, hash: vec![8; 32] },
        },
        timestamp: Some(Timestamp { seconds: 1_800_000_000, nanos: 123_456_789 }),
        validator_address: vec![index; 20],
        validator_index: index.into(),
        signature: vec![index; 64],
        ..Vote::default()
    };
    let steps = [SignedMsgType::Prevote, SignedMsgType::Precommit].into_iter();
    let votes: Vec<Vote> =
        steps.flat_map(|step| (1..validators).map(move |index| vote(step, index))).collect();
    let groups: Vec<_> = votes.chunks(votes.len().div_ceil(GROUPS as usize)).map(VoteEvents::of).collect();
    let mut ticks = tokio::time::interval(BLOCK_TIME / groups.len() as u32);
    for group in groups.iter().cycle() {
        ticks.tick().await;
        for chain in &chains {
            chain.announce(group.clone());
        }
    }
}
