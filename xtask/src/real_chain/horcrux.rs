//! A validator of a real chain moves from Horcrux to Interlock and back, by `docs/operating/moving-in.md`.
//!
//! Each of the three machines is an address of the loopback interface. Only addresses and paths differ from the page.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::cometbft::{Layout, Network, PLAIN_NODES, Rpc};
use interlock_testkit::history::{conflicts, read_tap};
use interlock_testkit::horcrux::{self, HorcruxHome, HorcruxPlan};
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::tools;
use interlock_testkit::wait::{Seen, wait_until};

use super::Progress;
use crate::{Outcome, workspace_root};

const MACHINES: [&str; 3] = ["alpha", "beta", "gamma"];
const KEY: &str = "hub";
/// Heights that each signer program must get into the chain before the next step.
const SIGNED_HEIGHTS: usize = 5;
const PATIENCE: Duration = Duration::from_secs(120);

struct Move<'a> {
    interlock: &'a Path,
    horcrux: PathBuf,
    directory: &'a Path,
    homes: Vec<HorcruxHome>,
    chain_id: String,
    network: Network,
    observer: Rpc,
}

pub(super) fn story(progress: &Progress, interlock: &Path, node: &Path, directory: &Path) -> Outcome<()> {
    progress.say("installing Horcrux (minutes the first time)");
    let mut world = Move::create(interlock, node, directory)?;
    let mut cosigners = world.start_horcrux()?;
    world.network.start_stopped()?;
    world.wait_until_signed("Horcrux")?;
    progress.say("Horcrux signs; installing Interlock beside it");
    let _guard_nodes = world.prepare()?;
    progress.say("stopping Horcrux");
    stop(&mut cosigners)?;
    let mut signers = world.move_in()?;
    world.wait_until_signed("Interlock")?;
    progress.say("Interlock signs with the shards; killing alpha");
    signers.remove(0).kill()?;
    world.wait_until_signed("beta and gamma")?;
    progress.say("the way back");
    world.operate(&["key", "freeze", KEY, "--reason", "moving away"])?;
    stop(&mut signers)?;
    world.move_out()?;
    let _cosigners = world.start_horcrux()?;
    world.wait_until_signed("Horcrux again")?;
    world.judge()
}

fn stop(processes: &mut Vec<Process>) -> Outcome<()> {
    processes.drain(..).try_for_each(|mut process| Ok(process.terminate(PATIENCE).map(drop)?))
}

/// The address of a machine. It depends on the process ID, so that simultaneous runs use different ones.
fn address_of(machine: usize) -> String {
    let [.., high, low] = std::process::id().to_be_bytes();
    format!("127.{}.{low}.{}", high.max(1), machine + 1)
}

impl<'a> Move<'a> {
    fn create(interlock: &'a Path, node: &Path, directory: &'a Path) -> Outcome<Self> {
        let program = tools::horcrux(&workspace_root().join("target/tools"))?;
        let address = |machine| Ok(format!("tcp://{}:{}", address_of(machine), free_port()?));
        let nodes = [address(0)?, address(1)?];
        let cosigners = (0..MACHINES.len()).map(address).collect::<Outcome<Vec<_>>>()?;
        let layout = Layout::create(node, &directory.join("net"), nodes.clone().map(Some))?;
        let (chain_id, key_file) = (layout.chain_id.clone(), &layout.identity.key_file);
        let plan = HorcruxPlan { chain_id: &chain_id, key_file, nodes: &nodes, cosigners: &cosigners };
        let homes = horcrux::create(&program, &directory.join("horcrux"), &plan)?;
        // From now on, only the shards exist.
        fs::remove_file(key_file)?;
        let network = Network::new(layout);
        let observer = network.rpc(PLAIN_NODES[0])?;
        Ok(Self { interlock, horcrux: program, directory, homes, chain_id, network, observer })
    }

    fn start_horcrux(&self) -> Outcome<Vec<Process>> {
        self.homes.iter().map(|home| Ok(home.spec.start()?)).collect()
    }

    /// Step 1. Returns the guard nodes.
    fn prepare(&self) -> Outcome<Vec<Process>> {
        let mut setup = Command::new(self.interlock);
        setup.args(["setup", "--key", &format!("{KEY}={}", self.chain_id), "--data-dir", "/DATA", "--dir"]);
        setup
            .arg(self.directory.join("cluster"))
            .arg("--from")
            .arg(self.homes[0].directory.join("config.yaml"));
        for (machine, name) in MACHINES.iter().enumerate() {
            setup.args(["--machine", &format!("{name}={}", address_of(machine))]);
        }
        run_to_end(&mut setup)?;
        let mut guard_nodes = Vec::new();
        for (machine, home) in self.homes.iter().enumerate() {
            self.keep_on_machine(machine)?;
            let shard = format!("{}_shard.json", self.chain_id);
            let copy = self.file(machine, &shard);
            fs::copy(home.directory.join(&shard), &copy)?;
            fs::set_permissions(copy, fs::Permissions::from_mode(0o600))?;
            run_to_end(&mut self.on(machine, &["node", "format"], "node.toml"))?;
            guard_nodes.push(self.start(machine, "node", &[])?);
        }
        self.operate(&["cluster", "raise-rules", "--newest", "--wait", "60"])?;
        let check = |machine| self.on(machine, &["key-file", "check-shares", "--key", KEY], "signer.toml");
        std::thread::scope(|scope| {
            let checks = [0, 1, 2].map(check).map(|mut check| scope.spawn(move || run_to_end(&mut check)));
            checks
                .into_iter()
                .try_for_each(|check| check.join().expect("running a command does not panic").map(drop))
        })?;
        if self.check_stopped().is_ok() {
            return Err("`key check-stopped` says that Horcrux has stopped, but it signs".into());
        }
        Ok(guard_nodes)
    }

    /// All machines share one host here. So each listens only on its own address, and has its own data directory.
    fn keep_on_machine(&self, machine: usize) -> Outcome<()> {
        let (own, data) = (address_of(machine), self.file(machine, "data"));
        fs::create_dir(&data)?;
        for config in ["node.toml", "signer.toml"].map(|name| self.file(machine, name)) {
            let text = fs::read_to_string(&config)?.replace("/DATA", &data.display().to_string());
            fs::write(
                config,
                text.replace("0.0.0.0:", &format!("{own}:")).replace("127.0.0.1:", &format!("{own}:")),
            )?;
        }
        Ok(())
    }

    fn check_stopped(&self) -> Outcome<()> {
        let public_key = &self.network.layout().identity.public_key_base64;
        let mut check = Command::new(self.interlock);
        check.args(["key", "check-stopped", "--public-key", public_key, "--comet-rpc", &self.rpc_url()]);
        Ok(run_to_end(&mut check).map(drop)?)
    }

    /// Steps 3 to 5. Returns the signers.
    fn move_in(&self) -> Outcome<Vec<Process>> {
        wait_until("the chain to show that Horcrux stopped", PATIENCE, || match self.check_stopped() {
            Ok(()) => Seen::Done(()),
            Err(error) => Seen::Pending(error.to_string()),
        })?;
        let (public_key, rpc) = (&self.network.layout().identity.public_key_base64, self.rpc_url());
        let mut add =
            vec!["key", "add", "--name", KEY, "--chain-id", &self.chain_id, "--public-key", public_key];
        let state = |home: &HorcruxHome| {
            let file = |kind| home.directory.join(format!("state/{}_{kind}_state.json", self.chain_id));
            ["priv_validator", "share_sign"].map(|kind| file(kind).display().to_string())
        };
        let states: Vec<String> = self.homes.iter().flat_map(state).collect();
        add.extend(states.iter().flat_map(|state| ["--state", state]));
        add.extend(MACHINES.iter().flat_map(|name| ["--signer", name]).chain(["--comet-rpc", &rpc]));
        self.operate(&add)?;
        let start = |machine| {
            run_to_end(&mut self.on(machine, &["signer", "enroll"], "signer.toml"))?;
            self.start(
                machine,
                "signer",
                &["--signature-tap", &self.file(machine, "tap").display().to_string()],
            )
        };
        (0..MACHINES.len()).map(start).collect()
    }

    fn move_out(&self) -> Outcome<()> {
        let exported = self.directory.join("exported.json");
        fs::write(&exported, self.operate(&["key", "export", KEY, "--form", "cometbft"])?)?;
        for home in &self.homes {
            // `run_to_end` gives a command no input of its own.
            let mut import = Command::new("sh");
            import.args(["-c", "exec \"$0\" --home \"$1\" state import \"$2\" < \"$3\""]).arg(&self.horcrux);
            run_to_end(import.arg(&home.directory).arg(&self.chain_id).arg(&exported))?;
        }
        Ok(())
    }

    /// Waits until the chain has new commits with a vote of our validator.
    fn wait_until_signed(&mut self, by: &str) -> Outcome<()> {
        let (address, observer) = (self.network.layout().identity.address.clone(), self.observer);
        let (mut next, mut signed) = (None, 0);
        let mut count = || -> Outcome<usize> {
            let newest = observer.status()?.height;
            // The votes of the next height may be older than this call.
            let next = next.get_or_insert(newest + 2);
            while *next < newest {
                signed += usize::from(observer.commit(*next)?.iter().any(|vote| vote.address == address));
                *next += 1;
            }
            Ok(signed)
        };
        Ok(wait_until(&format!("votes by {by}"), PATIENCE, || match (self.network.must_run(), count()) {
            (Err(error), _) => Seen::Hopeless(error.to_string()),
            (_, Ok(signed)) if signed >= SIGNED_HEIGHTS => Seen::Done(()),
            (_, counted) => Seen::Pending(format!("signed heights: {counted:?}")),
        })?)
    }

    /// No height may have signatures of both programs. Horcrux logs each of its signatures.
    fn judge(&self) -> Outcome<()> {
        let mut entries = Vec::new();
        for machine in 0..MACHINES.len() {
            entries.extend(read_tap(&self.file(machine, "tap"), &self.network.layout().identity.public_key)?);
        }
        let ours: BTreeSet<i64> = entries.iter().map(|entry| entry.signed.height).collect();
        let mut theirs = BTreeSet::new();
        for home in &self.homes {
            let log = fs::read_to_string(&home.spec.log)?;
            let words = log.lines().filter(|line| line.contains("] Signed ")).flat_map(str::split_whitespace);
            theirs.extend(words.filter_map(|word| word.strip_prefix("height=")?.parse::<i64>().ok()));
        }
        let (Some(first), Some(last)) = (ours.first(), ours.last()) else {
            return Err("the taps are empty".into());
        };
        let (before, after) = (theirs.range(..first).count(), theirs.range(last + 1..).count());
        let (conflicts, evidence) = (conflicts(&entries).len(), self.network.evidence()?.len());
        let both = theirs.range(first..=last).count();
        let line = serde_json::json!({
            "horcrux_before": before, "interlock": ours.len(), "horcrux_after": after, "both": both,
            "conflicts": conflicts, "evidence": evidence,
        });
        println!("{line}");
        let is_good = both + conflicts + evidence == 0 && before.min(after) >= SIGNED_HEIGHTS;
        if is_good { Ok(()) } else { Err(format!("the move is not safe, or not proven: {line}").into()) }
    }

    fn rpc_url(&self) -> String {
        format!("http://{}", self.observer.address())
    }

    fn file(&self, machine: usize, name: &str) -> PathBuf {
        self.directory.join(format!("cluster/machine-{}/{name}", MACHINES[machine]))
    }

    fn on(&self, machine: usize, arguments: &[&str], config: &str) -> Command {
        let mut command = Command::new(self.interlock);
        command.args(arguments).arg("--config").arg(self.file(machine, config));
        command
    }

    /// Starts the `node` or the `signer` of a machine.
    fn start(&self, machine: usize, service: &str, options: &[&str]) -> Outcome<Process> {
        let (name, log) =
            (format!("{service} of {}", MACHINES[machine]), self.file(machine, &format!("{service}.log")));
        let mut spec = ProcessSpec::new(name, self.interlock, log).argument(service).argument("start");
        spec.arguments.extend(options.iter().map(Into::into));
        Ok(spec.argument("--config").argument(self.file(machine, &format!("{service}.toml"))).start()?)
    }

    fn operate(&self, arguments: &[&str]) -> Outcome<String> {
        let mut command = Command::new(self.interlock);
        command
            .args(arguments)
            .arg("--config")
            .arg(self.directory.join("cluster/operator-ops/operator.toml"));
        Ok(run_to_end(&mut command)?)
    }
}
