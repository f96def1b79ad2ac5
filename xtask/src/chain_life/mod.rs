//! `cargo xtask chain-life`: a guarded validator on a Cosmos SDK chain goes through "A chain's life" of
//! `docs/operating/cometbft.md`, and then back to its key file. The witness may freeze the key all the time.

mod pager;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::cometbft::{Rpc, set_value};
use interlock_testkit::files::validator_key_file;
use interlock_testkit::json;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::program::{self, Profile};
use interlock_testkit::stakechain::{CHAIN_ID, Genesis, Node, Settings, Signing, StakeChain};
use interlock_toychain::SigningKey;
use serde_json::{Value, json};

use crate::guard::{DEADLINE, Guard, Timing, require, wait, wait_until_current};
use crate::{Outcome, go, workspace_root};

const SIGNERS: [&str; 2] = ["alpha", "beta"];
/// The last of four validators with the same stake. The chain does not need it.
const GUARDED: usize = 3;
/// Blocks from the start of the nodes to the halt, and in the first run of the test network.
const FEW_BLOCKS: u64 = 5;
const ROLLED_BACK_BLOCKS: u64 = 4;
const NOTHING_SIGNED: &str = r#"{"height": "0", "round": 0, "step": 0}"#;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Use this program instead of building one
    #[arg(long, value_name = "PROGRAM")]
    interlock: Option<PathBuf>,
    /// A build of xtask/stakechain. Default: build it, which takes 8 minutes the first time
    #[arg(long, value_name = "PROGRAM")]
    stakechain: Option<PathBuf>,
    /// Count the pages for a halt and an outage instead. Needs prometheus and prometheus-alertmanager
    #[arg(long)]
    pager: bool,
}

#[derive(Clone, Copy)]
struct Setup<'a> {
    key_name: &'static str,
    testnet_run: Option<u32>,
    /// The blocks in which the chain counts misses.
    window: u64,
    /// Further TOML for each guard node.
    node_settings: &'a str,
}

struct Life {
    program: PathBuf,
    genesis: Genesis,
    guard: Guard,
    chain: StakeChain,
    /// The validator that is neither a relay nor guarded.
    plain: Node,
    /// The consensus key of the guarded validator.
    key: GuardedKey,
    signers: Vec<Process>,
    signer_specs: Vec<ProcessSpec>,
    /// Where the signers serve their metrics.
    signer_pages: Vec<SocketAddr>,
}

struct GuardedKey {
    name: &'static str,
    /// Its `priv_validator_key.json`.
    file: Value,
    testnet_run: Option<u32>,
    /// One for each signer.
    nodes: Vec<Node>,
}

/// Prints one line of JSON for each event.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let interlock = match &options.interlock {
        Some(given) => std::path::absolute(given)?,
        None => program::build("interlock", Profile::Dev)?,
    };
    let program = go::stakechain(options.stakechain.as_deref())?;
    let directory = workspace_root().join(format!("target/chain-life/{}", std::process::id()));
    let played = if options.pager {
        pager::run(&interlock, program, &directory)
    } else {
        let setup = Setup { key_name: "val-run-1", testnet_run: Some(1), window: 10_000, node_settings: "" };
        Life::start(&interlock, program, &directory, setup).and_then(Life::play)
    };
    played.map_err(|error| format!("{error}\nlogs and state are kept in {}", directory.display()))?;
    Ok(std::fs::remove_dir_all(&directory)?)
}

impl Life {
    /// Only the signers and the relays run.
    fn start(interlock: &Path, program: PathBuf, directory: &Path, setup: Setup<'_>) -> Outcome<Self> {
        let genesis = Genesis::create(&program, &directory.join("genesis"), 4)?;
        adjust_genesis(&genesis)?;
        let guard = Guard::start_with(
            interlock,
            &directory.join("guard"),
            Timing::Patient,
            setup.node_settings,
            &[],
        )?;
        let settings =
            Settings { timeout_commit: Duration::from_secs(1), signed_blocks_window: setup.window };
        let chain = StakeChain::start(&genesis, &directory.join("nodes"), settings)?;
        let plain = chain.node("plain", Signing::KeyFile(&genesis.keys[2]))?;
        let key = GuardedKey::prepare(setup.key_name, &validator_key_file(&genesis.keys[GUARDED]), &chain)?;
        let key = GuardedKey { testnet_run: setup.testnet_run, ..key };
        let mut life = Self {
            program,
            genesis,
            guard,
            chain,
            plain,
            key,
            signers: Vec::new(),
            signer_specs: Vec::new(),
            signer_pages: Vec::new(),
        };
        let directories = life.add_last_key(&[&life.key], "--never-signed")?;
        for (name, directory) in SIGNERS.iter().zip(directories) {
            let page = SocketAddr::from(([127, 0, 0, 1], free_port()?));
            let settings = format!("chain_dir = {directory:?}\n[listen]\nhttp = '{page}'\n");
            life.signer_specs.push(life.guard.signer(name, &settings)?);
            life.signer_pages.push(page);
        }
        life.start_signers()?;
        Ok(life)
    }

    fn start_signers(&mut self) -> Outcome<()> {
        self.signers = self.signer_specs.iter().map(ProcessSpec::start).collect::<Result<_, _>>()?;
        Ok(())
    }

    fn play(mut self) -> Outcome<()> {
        type Event = fn(&mut Life) -> Outcome<u64>;
        let events: [(&str, Event); 8] = [
            ("testnet-restart", Self::restart_testnet),
            ("upgrade", Self::upgrade),
            ("upgrade-like-cosmovisor", Self::upgrade_like_cosmovisor),
            ("rollback-of-a-node", Self::roll_back_node),
            ("rollback-of-the-chain", Self::roll_back_chain),
            ("rotation", Self::rotate_to_ed25519),
            ("rotation-to-ml-dsa", Self::rotate_to_ml_dsa),
            ("key-file", Self::return_to_key_file),
        ];
        for (name, event) in events {
            let missed = event(&mut self).map_err(|error| format!("{name}: {error}"))?;
            println!("{}", json!({"event": name, "missed_blocks": missed}));
        }
        let last = self.wait_for_height(self.height()? + 5)?;
        (1..=last).try_for_each(|height| {
            require(self.relay().evidence(height)?.is_empty(), format!("block {height} has evidence"))
        })
    }

    /// All nodes lose their blocks, and begin again with the same genesis. The signers only reload.
    fn restart_testnet(&mut self) -> Outcome<u64> {
        self.nodes().filter(|node| node.process.is_none()).try_for_each(Node::start)?;
        self.blocks_until_vote(FEW_BLOCKS)?;
        for node in self.nodes() {
            node.process = None;
            std::fs::remove_dir_all(node.home.join("data"))?;
            std::fs::create_dir(node.home.join("data"))?;
            std::fs::write(node.home.join("data/priv_validator_state.json"), NOTHING_SIGNED)?;
        }
        self.require_no_run(&self.key, 2, "missing or not retired")?;
        self.guard.insist("key freeze val-run-1 --reason restart")?;
        self.guard.insist("key retire val-run-1 --reason restart --yes --even-if-in-set")?;
        (self.key.name, self.key.testnet_run) = ("val", Some(2));
        self.add_last_key(&[&self.key], "--never-signed")?;
        self.signers.iter_mut().try_for_each(Process::hang_up)?;

        // Without the plain validator, no block comes before the key votes. So one refused vote halts the chain, and a
        // standby whose node is seconds ahead would cause one. That node starts last.
        self.key.nodes[0].start()?;
        wait("a holder of the new run", || require(!self.show_key()?["holder"].is_null(), "no holder"))?;
        self.chain.relays.iter_mut().try_for_each(Node::start)?;
        let missed = self.blocks_until_vote(1)?;
        require(missed == 0, "the key did not sign height 1 again")?;

        self.plain.start()?;
        self.key.nodes[1].start()?;
        wait_until_current(self.plain.rpc, self.relay())?;
        wait_until_current(self.key.nodes[1].rpc, self.relay())?;
        Ok(missed)
    }

    /// The guard cluster must refuse this run of the key under another name.
    fn require_no_run(&self, key: &GuardedKey, run: u32, cause: &str) -> Outcome<()> {
        let line = format!(
            "key add --name again --chain-id {CHAIN_ID} --testnet-run {run} --public-key {} --signer alpha --never-signed --yes",
            key.public_key()?
        );
        wait("a refused run", || match self.guard.operate(&line) {
            Ok(_) => Err(format!("run {run} of {} was added", key.name).into()),
            Err(error) => require(error.to_string().contains(cause), error),
        })
    }

    /// Restarts all nodes, so that they halt with a panic in a few blocks. Returns that height.
    fn plan_halt(&mut self) -> Outcome<u64> {
        let halt_height = self.height()? + FEW_BLOCKS;
        self.nodes().for_each(|node| node.process = None);
        for node in self.nodes() {
            let halting = node.spec.clone().argument("--halt-height").argument(halt_height.to_string());
            node.process = Some(halting.start()?);
        }
        Ok(halt_height)
    }

    /// All nodes halt, and start again together. The signers are left alone.
    fn upgrade(&mut self) -> Outcome<u64> {
        let halt_height = self.plan_halt()?;
        self.nodes().try_for_each(|node| wait_for_halt(node, halt_height))?;
        self.nodes().for_each(|node| node.process = None);
        self.nodes().try_for_each(Node::start)?;
        self.blocks_until_vote(halt_height + 1)
    }

    /// Stands in for Cosmovisor. By `Run` in its `process.go`, it kills its node at the halt, makes a backup of the
    /// data, and starts the node again. It waits for no other node. Here the backup of the holder's node is slow.
    fn upgrade_like_cosmovisor(&mut self) -> Outcome<u64> {
        let halt_height = self.plan_halt()?;
        self.key.nodes.iter().try_for_each(|node| wait_for_halt(node, halt_height))?;
        let holder = self.holder()?;
        let slow = self.key.nodes[holder].home.clone();
        for node in self.nodes() {
            wait_for_halt(node, halt_height)?;
            node.process = None;
            if node.home != slow {
                node.start()?;
            }
        }
        let missed = self.blocks_until_vote(halt_height + 1)?;
        require(self.holder()? != holder, "a signer without a node has the lease")?;
        self.key.nodes[holder].start()?;
        wait_until_current(self.key.nodes[holder].rpc, self.relay())?;
        Ok(missed)
    }

    /// Its index in [`SIGNERS`].
    fn holder(&self) -> Outcome<usize> {
        let shown = self.show_key()?;
        let holder = json::text(&shown, "/holder_signer")?;
        Ok(SIGNERS.iter().position(|name| *name == holder).ok_or("the key has another holder")?)
    }

    /// The node of the holder executes its last blocks again.
    fn roll_back_node(&mut self) -> Outcome<u64> {
        let holder = self.holder()?;
        let height = self.height()?;
        roll_back(&self.program, &mut self.key.nodes[holder], height - ROLLED_BACK_BLOCKS)?;
        wait("the other signer as the holder", || {
            let shown = self.show_key()?;
            require(shown["holder_signer"] == SIGNERS[1 - holder], shown)
        })?;
        let node = &mut self.key.nodes[holder];
        node.start()?;
        let rpc = node.rpc;
        wait_until_current(rpc, self.relay())?;
        self.guard.insist(&format!("failover val --to {} --reason test", SIGNERS[holder]))?;
        let last = self.wait_for_height(self.height()? + 2)?;
        self.blocks_until_vote(last)?;
        self.missed(height..last, &[&self.key])
    }

    /// The other validators forget what they signed, and make new blocks at old heights.
    fn roll_back_chain(&mut self) -> Outcome<u64> {
        let kept = self.height()? - ROLLED_BACK_BLOCKS;
        self.nodes().for_each(|node| node.process = None);
        let signed = json::number(&self.show_key()?, "/reach_height")?;
        let program = self.program.clone();
        for node in self.nodes() {
            roll_back(&program, node, kept)?;
            std::fs::remove_dir_all(node.home.join("data/cs.wal"))?;
            std::fs::write(node.home.join("data/priv_validator_state.json"), NOTHING_SIGNED)?;
        }
        self.nodes().try_for_each(Node::start)?;
        let missed = self.blocks_until_vote(kept + 1)?;
        require(kept + 1 + missed >= signed, "the key signed an old height again")?;
        Ok(missed)
    }

    fn rotate_to_ed25519(&mut self) -> Outcome<u64> {
        self.rotate("val-2", &validator_key_file(&SigningKey::from_bytes(&[0xee; 32])), "ed25519")
    }

    /// The program of the chain creates the key, and its nodes verify each vote. Then the other signer takes over.
    fn rotate_to_ml_dsa(&mut self) -> Outcome<u64> {
        let home = self.genesis.home.with_file_name("ml-dsa");
        let init = ["init", "new-key", "--consensus-key-algo", "ml_dsa_65", "--home"];
        run_to_end(Command::new(&self.program).args(init).arg(&home))?;
        let file = std::fs::read_to_string(home.join("config/priv_validator_key.json"))?;
        self.rotate("val-3", &file, "mldsa65")?;
        let first = self.height()?;
        self.guard.insist("failover val-3 --reason test")?;
        let last = self.wait_for_height(self.height()? + 3)?;
        wait("votes that a witness has verified", || {
            let shown = self.show_key()?;
            require(json::number(&shown, "/activity/chain/signed")? >= last - first, shown)
        })?;
        let missed = self.missed(first..last, &[&self.key])?;
        require(missed == 0, format!("the failover cost {missed} blocks"))?;
        Ok(missed)
    }

    /// The new key has its own validator nodes, which are ready before the transaction.
    fn rotate(&mut self, name: &'static str, file: &str, scheme: &str) -> Outcome<u64> {
        let mut new = GuardedKey::prepare(name, file, &self.chain)?;
        self.add_last_key(&[&self.key, &new], &format!("--at-height {}", self.height()?))?;
        self.signers.iter_mut().try_for_each(Process::hang_up)?;
        new.nodes.iter_mut().try_for_each(Node::start)?;
        new.nodes.iter().try_for_each(|node| wait_until_current(node.rpc, self.relay()))?;
        wait("a new key with only one problem", || {
            let shown = self.guard.show_key(new.name)?;
            require(
                matches!(&json::array(&shown, "/troubles")?[..], [it] if it["kind"] == "not_in_set"),
                &shown,
            )
        })?;
        let first = self.height()?;
        let public_key =
            json!({"@type": format!("/cosmos.crypto.{scheme}.PubKey"), "key": new.public_key()?});
        self.transact(&format!("staking rotate-cons-pub-key {public_key}"))?;
        let old = std::mem::replace(&mut self.key, new);
        let last = self.wait_for_height(first + self.blocks_until_vote(first)? + 3)?;
        let missed = self.missed(first..last, &[&old, &self.key])?;
        require(missed == 0, format!("{missed} blocks have a vote of neither key"))?;
        self.guard.insist(&format!("key freeze {} --reason rotated", old.name))?;
        self.guard.insist(&format!("key retire {} --reason rotated --yes", old.name))?;
        if old.testnet_run.is_none() {
            self.require_no_run(&old, 1, "without a testnet run")?;
        }
        self.write_chain_files(&[&self.key])?;
        self.signers.iter_mut().try_for_each(Process::hang_up)?;
        drop(old);
        wait("a cluster without problems", || Ok(self.guard.operate("status")?))?;
        Ok(missed)
    }

    /// Sends a transaction of the guarded validator.
    fn transact(&self, what: &str) -> Outcome<()> {
        let line = format!(
            "tx {what} --from validator-{GUARDED} --keyring-backend test \
             --chain-id {CHAIN_ID} --node tcp://{} --yes --home",
            self.relay().address()
        );
        run_to_end(Command::new(&self.program).args(line.split(' ')).arg(&self.genesis.home))?;
        Ok(())
    }

    /// "Back to another signer" of `docs/operating/keys.md`. For a witness, the node with the key file is a copy.
    fn return_to_key_file(&mut self) -> Outcome<u64> {
        let first = self.height()?;
        self.guard.insist("key freeze val-3 --reason leaving")?;
        self.signers.iter_mut().try_for_each(|signer| signer.terminate(DEADLINE).map(drop))?;
        self.key.nodes.iter_mut().for_each(|node| node.process = None);
        let (state, node) = (self.guard.insist("key export val-3 --form cometbft")?, &mut self.key.nodes[0]);
        std::fs::write(node.home.join("data/priv_validator_state.json"), state)?;
        std::fs::write(node.home.join("config/priv_validator_key.json"), self.key.file.to_string())?;
        let path = node.home.join("config/config.toml");
        std::fs::write(
            &path,
            set_value(&std::fs::read_to_string(&path)?, "", "priv_validator_laddr", "\"\"")?,
        )?;
        node.start()?;
        let unguarded = self.height()? + 2;
        let voted = unguarded + self.blocks_until_commit_with_vote(unguarded)?;
        self.start_signers()?;
        wait("a witness that finds the copy", || {
            let shown = self.show_key()?;
            require(has_copy(&shown)?, shown)
        })?;
        self.guard.insist("key retire val-3 --reason left --yes")?;
        self.missed(first..voted, &[&self.key])
    }

    /// States the signing history of the last key. Returns the chain directory of each signer.
    fn add_last_key(&self, keys: &[&GuardedKey], history: &str) -> Outcome<Vec<PathBuf>> {
        let (file, directories) = self.write_chain_files(keys)?;
        let name = keys.last().ok_or("no key")?.name;
        self.guard.insist(&format!("key add --from {} --name {name} {history}", file.display()))?;
        Ok(directories)
    }

    /// Returns the keys file, and the chain directory of each signer.
    fn write_chain_files(&self, keys: &[&GuardedKey]) -> Outcome<(PathBuf, Vec<PathBuf>)> {
        let sections = keys.iter().map(|key| key.section(&self.guard, self.relay()));
        let file = self.guard.files.write("keys.toml", &sections.collect::<Outcome<String>>()?)?;
        let directories = SIGNERS.iter().map(|signer| self.guard.write_chain_files(&file, signer));
        let directories = directories.collect::<Outcome<_>>()?;
        Ok((file, directories))
    }

    /// The guarded ones first.
    fn nodes(&mut self) -> impl Iterator<Item = &mut Node> {
        self.key.nodes.iter_mut().chain(&mut self.chain.relays).chain([&mut self.plain])
    }

    fn relay(&self) -> Rpc {
        self.chain.relays[0].rpc
    }

    fn height(&self) -> Outcome<u64> {
        Ok(self.relay().status()?.height)
    }

    fn wait_for_height(&self, wanted: u64) -> Outcome<u64> {
        wait("a new block", || require(self.height()? >= wanted, format!("no block {wanted}")))?;
        Ok(wanted)
    }

    fn show_key(&self) -> Outcome<Value> {
        self.guard.show_key(self.key.name)
    }

    /// The key must also be active, and the witness must have found no copy of it.
    fn blocks_until_vote(&self, first: u64) -> Outcome<u64> {
        let missed = self.blocks_until_commit_with_vote(first)?;
        self.wait_for_height(first + missed + 3)?;
        let shown = self.show_key()?;
        require(shown["state"] == "active" && !has_copy(&shown)?, shown)?;
        Ok(missed)
    }

    fn blocks_until_commit_with_vote(&self, first: u64) -> Outcome<u64> {
        for height in first..first + 30 {
            self.wait_for_height(height + 1)?;
            if self.missed(height..height + 1, &[&self.key])? == 0 {
                return Ok(height - first);
            }
        }
        Err(format!("the 30 commits from {first} on have no vote of {}", self.key.name).into())
    }

    /// The number of commits without a vote of any of the keys.
    fn missed(&self, heights: std::ops::Range<u64>, keys: &[&GuardedKey]) -> Outcome<u64> {
        let is_ours = |address: &str| keys.iter().any(|key| key.file["address"] == address);
        let lacks =
            |height| Ok(u64::from(!self.relay().commit(height)?.iter().any(|vote| is_ours(&vote.address))));
        heights.map(lacks).sum()
    }
}

impl GuardedKey {
    fn prepare(name: &'static str, file: &str, chain: &StakeChain) -> Outcome<Self> {
        let nodes = SIGNERS.iter().map(|signer| chain.node(&format!("{name}-{signer}"), Signing::Remote));
        Ok(Self {
            name,
            file: serde_json::from_str(file)?,
            testnet_run: None,
            nodes: nodes.collect::<Result<_, _>>()?,
        })
    }

    fn public_key(&self) -> Outcome<&str> {
        Ok(json::text(&self.file, "/pub_key/value")?)
    }

    /// Its part of the keys file.
    fn section(&self, guard: &Guard, relay: Rpc) -> Outcome<String> {
        let (name, public_key) = (self.name, self.public_key()?);
        let file = guard.files.write_private(&format!("keys/{name}.json"), &self.file.to_string())?;
        let mut text = format!(
            "[[key]]\nname = {name:?}\nchain_id = {CHAIN_ID:?}\npublic_key = {public_key:?}\nsigners = {SIGNERS:?}\n"
        );
        text.extend(self.testnet_run.map(|run| format!("testnet_run = {run}\n")));
        // The keys of a rotation are new, so they have no old signer to wait for.
        let wait = if ["val-2", "val-3"].contains(&name) { 0 } else { 3 };
        for (signer, node) in SIGNERS.iter().zip(&self.nodes) {
            text += &format!(
                "[key.on.{signer}]\nkey_file = {file:?}\n\
                 node = [{{ name = '{name}-{signer}', address = '{}', rpc_address = 'http://{}' }}]\n\
                 witness = {{ on_foreign = 'freeze', wait_blocks = {wait}, rpc_addresses = ['http://{}'] }}\n",
                node.signer_address,
                node.rpc.address(),
                relay.address()
            );
        }
        Ok(text)
    }
}

fn wait_for_halt(node: &Node, height: u64) -> Outcome<()> {
    let (halted, log) = (format!("halt per configuration height {height} "), &node.spec.log);
    wait("the halt", || require(std::fs::read_to_string(log)?.contains(&halted), "the node runs on"))
}

/// A validator can change its key once in each unbonding time, and only to a type that the chain lists.
/// It can leave the jail only after the jail time.
fn adjust_genesis(genesis: &Genesis) -> Outcome<()> {
    let path = genesis.home.join("config/genesis.json");
    let mut document: Value = serde_json::from_str(&std::fs::read_to_string(&path)?)?;
    document["app_state"]["staking"]["params"]["unbonding_time"] = json!("5s");
    document["app_state"]["slashing"]["params"]["downtime_jail_duration"] = json!("5s");
    document["consensus"]["params"]["validator"]["pub_key_types"] = json!(["ed25519", "ml_dsa_65"]);
    Ok(std::fs::write(path, document.to_string())?)
}

fn has_copy(shown: &Value) -> Outcome<bool> {
    Ok(json::array(shown, "/troubles")?.iter().any(|it| it["kind"] == "foreign_signature"))
}

/// Stops the node, and removes its blocks above `kept`.
fn roll_back(program: &Path, node: &mut Node, kept: u64) -> Outcome<()> {
    node.process = None;
    loop {
        let said = run_to_end(Command::new(program).args(["rollback", "--hard", "--home"]).arg(&node.home))?;
        let height = said.split_once("to height ").and_then(|(_, rest)| rest.split(' ').next());
        if height.ok_or(said.as_str())?.parse::<u64>()? <= kept {
            return Ok(());
        }
    }
}
