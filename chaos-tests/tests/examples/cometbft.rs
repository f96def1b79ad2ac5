//! Two real CometBFT nodes with the Go example have the same key, as primary and standby. Three unchanged nodes are the
//! other validators.
//!
//! The signatures come from the log lines of CometBFT itself, so the example cannot hide one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_checker::{Bytes, Item, Position};
use interlock_testkit::cometbft::{self, GUARDED_NODES, Layout, Network, PLAIN_NODES, Rpc};
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, RunError, run_to_end};
use interlock_testkit::program::interlock;
use interlock_testkit::tools::or_skip;
use interlock_testkit::wait::until;

use crate::cluster::{Cluster, KEY, SIGNERS};
use crate::workspace;

/// Indexes into the processes of one host.
const NODE: usize = 0;
const SIGNER: usize = 1;

struct World {
    /// The validator node and the signer of alpha, and of beta.
    hosts: [[Process; 2]; 2],
    network: Network,
    cluster: Cluster,
}

#[test]
#[ignore = "builds CometBFT with Go"]
fn primary_and_standby_survive_kills_pauses_a_forced_failover_and_a_drill() {
    let Some(plain) = or_skip(cometbft::install(&workspace().join("target/chains"), cometbft::VERSION))
    else {
        return;
    };
    // After a failure, the logs stay.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap().keep();
    eprintln!("logs are in {}", directory.display());
    let mut world = World::start(&plain, &build_example(), &directory);
    for part in [NODE, SIGNER] {
        let holder = world.wait_until_healthy();
        world.hosts[holder][part].kill().unwrap();
        world.wait_for_vote_of(1 - holder, &format!("{} was killed", world.hosts[holder][part].name()));
        world.hosts[holder][part] = world.hosts[holder][part].spec().start().unwrap();

        let holder = world.wait_until_healthy();
        world.hosts[holder][part].pause().unwrap();
        world.wait_for_vote_of(1 - holder, &format!("{} was paused", world.hosts[holder][part].name()));
        world.hosts[holder][part].resume().unwrap();
    }
    let standby = 1 - world.wait_until_healthy();
    world.cluster.insist(&format!("failover {KEY} --force --to {} --reason test", SIGNERS[standby]));
    world.wait_for_vote_of(standby, "a forced failover");

    let holder = world.wait_until_healthy();
    world.drill();
    world.wait_for_vote_of(holder, "a drill");

    let leader = world.cluster.leader();
    world.cluster.nodes[leader].kill().unwrap();
    world.cluster.nodes[leader] = world.cluster.nodes[leader].spec().start().unwrap();
    let holder = world.wait_until_healthy();
    world.wait_for_vote_of(holder, "the leader was killed");
    world.judge();
    std::fs::remove_dir_all(directory).unwrap();
}

fn build_example() -> PathBuf {
    let program = workspace().join("target/chains/guarded-node");
    let mut go = Command::new("go");
    go.args(["build", "-mod=readonly", "-o"]).arg(&program).current_dir(workspace().join("examples/go"));
    run_to_end(&mut go).unwrap();
    program
}

impl World {
    fn start(plain: &Path, example: &Path, directory: &Path) -> Self {
        let layout = Layout::create(plain, &directory.join("chain"), [None, None]).unwrap();
        let layout = layout.with_key_on(&GUARDED_NODES).unwrap();
        let public_key = Bytes(BASE64.decode(&layout.identity.public_key_base64).unwrap()).to_string();
        let cluster = Cluster::start(&directory.join("interlock"), &layout.chain_id, &public_key);
        let files = &cluster.files;
        let hosts = [0, 1].map(|index| {
            let name = SIGNERS[index];
            let address = format!("127.0.0.1:{}", free_port().unwrap());
            let sections = format!(
                "[generic]\nlisten = {address:?}\n[[key]]\nname = {KEY:?}\nprotocol = \"generic\"\nchain_id = {:?}\npublic_key = {public_key:?}\n",
                layout.chain_id
            );
            let config = files.write_signer((name, name), &files.state_dir(name), &cluster.members, &sections).unwrap();
            run_to_end(Command::new(interlock()).args(["signer", "enroll", "--config"]).arg(&config)).unwrap();
            let signer = ProcessSpec::new(name, interlock(), files.log(name));
            let signer = signer.argument("signer").argument("start").argument("--config").argument(config);
            let name = GUARDED_NODES[index];
            let node = ProcessSpec::new(name, example, files.log(name));
            let node = ["start", "--proxy_app=kvstore", "--log_level=consensus:debug,*:info", "--home"].into_iter().fold(node, ProcessSpec::argument);
            let node = node.argument(&layout.home(name).unwrap().directory);
            let node = node.environment("INTERLOCK_KEY_URL", &format!("http://{address}/v1/keys/{KEY}"));
            [node, signer].map(|spec| spec.start().unwrap())
        });
        let mut network = Network::new(layout);
        PLAIN_NODES.into_iter().for_each(|name| network.start(name).unwrap());
        Self { hosts, network, cluster }
    }

    fn chain(&self) -> Rpc {
        self.network.rpc(PLAIN_NODES[0]).unwrap()
    }

    fn height(&self, node: &str) -> u64 {
        until(node, || self.network.rpc(node).unwrap().status().map_err(|error| error.to_string())).height
    }

    /// Waits until both hosts follow the chain, and returns the holder.
    fn wait_until_healthy(&mut self) -> usize {
        until("both nodes to follow the chain", || {
            self.hosts.iter_mut().flatten().for_each(|process| process.must_run().unwrap());
            let chain = self.height(PLAIN_NODES[0]);
            let ours = GUARDED_NODES.map(|node| self.height(node));
            let follow = chain > 1 && ours.iter().all(|height| height + 1 >= chain);
            if follow { Ok(()) } else { Err(format!("{ours:?}, and the chain is at {chain}")) }
        });
        self.cluster.wait_for_both();
        until("a holder", || self.cluster.holder())
    }

    /// Waits until this host holds the lease, and a new commit of the chain has a precommit that it signed.
    fn wait_for_vote_of(&self, host: usize, after: &str) {
        let from = self.height(PLAIN_NODES[0]);
        self.cluster.wait_for_holder(host);
        let address = &self.network.layout().identity.address;
        let is_on_chain = |height: &u64| {
            self.chain().commit(*height).is_ok_and(|votes| votes.iter().any(|vote| vote.address == *address))
        };
        let height = until(&format!("a vote of {} after {after}", SIGNERS[host]), || {
            let precommits = self
                .signatures(host)
                .into_iter()
                .filter(|([height, _, step], _)| *height > from + 1 && *step == 3);
            precommits.map(|([height, ..], _)| height).find(is_on_chain)
        });
        eprintln!("{after} at height {from}: the chain has a vote of {} at height {height}", SIGNERS[host]);
    }

    /// On a busy machine, a drill can miss a height. That is not a fault of the example.
    fn drill(&self) {
        let printed = match self.cluster.operate(&format!("drill {KEY} --wait 60")) {
            Err(RunError::Failed { stdout, stderr, .. }) if stderr.contains("heights were missed") => stdout,
            ended => ended.unwrap(),
        };
        eprintln!("{printed}");
        assert_eq!(printed.matches("\"drain\":\"finished\"").count(), 2);
    }

    /// Each position and block that the node of this host signed.
    fn signatures(&self, host: usize) -> Vec<([u64; 3], String)> {
        let log = std::fs::read(&self.hosts[host][NODE].spec().log).unwrap();
        let log = String::from_utf8_lossy(&log);
        let complete = log.rsplit_once('\n').map_or("", |(complete, _)| complete);
        complete.lines().filter_map(signature).collect()
    }

    fn judge(mut self) {
        for height in 1..=self.height(PLAIN_NODES[0]) {
            assert_eq!(self.chain().evidence(height).unwrap(), [""; 0], "evidence at height {height}");
        }
        self.hosts.iter_mut().flatten().for_each(|process| process.kill().unwrap());
        self.cluster.nodes.clear();
        let mut approved = BTreeSet::new();
        for id in 1..=3 {
            for record in interlock_chaos::read_trail(id, &self.cluster.files.data_dir(id)).unwrap().records {
                if let Item::Approved {
                    holder, position: Position::Generic { first, second, third }, ..
                } = record.applied.what
                {
                    approved.insert((holder.split('/').next().unwrap().to_owned(), [first, second, third]));
                }
            }
        }
        let mut blocks = BTreeMap::new();
        for (host, name) in SIGNERS.into_iter().enumerate() {
            for (position, block) in self.signatures(host) {
                assert!(
                    approved.contains(&(name.to_owned(), position)),
                    "{name} signed {position:?} without an approval"
                );
                assert_eq!(
                    *blocks.entry(position).or_insert(block.clone()),
                    block,
                    "two blocks at {position:?}"
                );
            }
        }
        let steps: BTreeSet<u64> = blocks.keys().map(|[.., step]| *step).collect();
        assert_eq!(steps, BTreeSet::from([1, 2, 3]), "proposals, prevotes and precommits");
        eprintln!("{} positions were signed, each with an approval and one block", blocks.len());
    }
}

/// Reads the lines of `signAddVote` and `defaultDecideProposal` in `consensus/state.go` of CometBFT 0.38.
fn signature(line: &str) -> Option<([u64; 3], String)> {
    let words_after = |start: &str| line.split_once(start).expect(line).1.split(' ').collect::<Vec<_>>();
    let (place, block) = if line.contains("signed and pushed vote") {
        let words = words_after("Vote{");
        (words[1], words[2])
    } else if line.contains("signed proposal") {
        let words = words_after("Proposal{");
        (words[0], words[1])
    } else {
        return None;
    };
    let place: Vec<&str> = place.split('/').collect();
    let step = match place.get(2) {
        None => 1,
        Some(kind) if kind.ends_with("(Prevote)") => 2,
        Some(_) => 3,
    };
    Some(([place[0].parse().expect(line), place[1].parse().expect(line), step], block.to_owned()))
}
