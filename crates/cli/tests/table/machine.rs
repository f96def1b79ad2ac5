//! One machine that signs: its configuration, its signer or agent, and its client.

use crate::chain::{CHAIN_ID, GENESIS_ROOT, public_hex};
use crate::clients::Client;
use crate::kinds::Kind;
use crate::world::World;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec};
use interlock_testkit::tezos;
use interlock_testkit::wait::DEADLINE;
use std::net::SocketAddr;

pub(crate) const LEASE_TTL_MS: u64 = 6_000;
/// A busy machine must not look like a broken one.
const TIMING: &str =
    "[timing]\nheartbeat_interval_ms = 250\nprobe_timeout_ms = 5000\nprogram_timeout_ms = 6000\n";

pub(crate) struct Machine {
    pub(crate) name: &'static str,
    pub(crate) process: Option<Process>,
    /// `None`: the machine is down.
    pub(crate) client: Option<Client>,
    /// Where signer and client meet.
    pub(crate) address: SocketAddr,
    cosigner: SocketAddr,
}

impl Machine {
    pub(crate) fn new(name: &'static str) -> Self {
        let address = || SocketAddr::from(([127, 0, 0, 1], free_port().unwrap()));
        Self { name, process: None, client: None, address: address(), cosigner: address() }
    }

    pub(crate) fn kill(&mut self) {
        self.process.take().into_iter().for_each(|mut process| process.kill().unwrap());
        self.client = None;
    }

    pub(crate) fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.terminate(DEADLINE).unwrap();
        }
        self.client.take().unwrap().close();
    }
}

impl World {
    pub(crate) fn start_machine(&mut self, index: usize) {
        let machine = &mut self.machines[index];
        let config = self.files.signer_config(machine.name);
        machine.client = Some(Client::start(self.kind, machine.address, &config));

        let role = match self.kind {
            Kind::Library | Kind::Grpc => return,
            Kind::Identity => "agent",
            _ => "signer",
        };
        let spec = ProcessSpec::new(machine.name, &self.files.program, self.files.log(machine.name));
        machine.process = Some(
            spec.argument(role).argument("start").argument("--config").argument(config).start().unwrap(),
        );
    }

    /// Configures and enrolls the machine for the present cluster.
    pub(crate) fn install(&self, index: usize, enroll_options: &str) {
        let name = self.machines[index].name;
        let settings = self.settings(&self.machines[index]);
        self.files.write_signer((name, name), &self.files.state_dir(name), &self.members, &settings).unwrap();
        if self.kind.has_local_watermark() {
            self.must(&format!("signer enroll {enroll_options} --config {name}/signer.toml"));
        }
    }

    fn settings(&self, machine: &Machine) -> String {
        let Machine { name, address, .. } = machine;
        let crate::chain::Chain { secret, witness, .. } = &self.chain;
        let key = format!("{TIMING}[[key]]\nname = 'val'");
        let cometbft = |secret: &str| {
            format!(
                "chain_dir = 'chains'\n{key}\nchain_id = '{CHAIN_ID}'\n{secret}\n[key.witness]\n{witness}\
                 [[key.node]]\nname = 'node-of-{name}'\naddress = 'tcp://{address}'\n"
            )
        };
        match self.kind {
            Kind::Ed25519 | Kind::Secp256k1 | Kind::Polygon | Kind::MlDsa | Kind::KeyStore => {
                cometbft(secret)
            }
            Kind::TestnetRun => cometbft(&format!("testnet_run = 1\n{secret}")),
            Kind::Split => {
                let share = format!(
                    "[key.store]\nkind = 'share'\nfile = '../shares/{name}/share.json'\nthreshold = 2"
                );
                let cosigner = |other: &Machine| match other.name == *name {
                    true => format!("[listen]\ncosigners = '{}'\n", other.cosigner),
                    false => {
                        format!("[[cosigner]]\nname = '{}'\naddress = '{}'\n", other.name, other.cosigner)
                    }
                };
                cometbft(&share) + &self.machines.iter().map(cosigner).collect::<String>()
            }
            Kind::Tezos => format!(
                "[tezos]\nlisten = '{address}'\n{key}\nprotocol = 'tezos'\nchain_id = '{}'\n{secret}\n",
                tezos::CHAIN.0
            ),
            Kind::Ethereum => format!(
                "{TIMING}[ethereum]\nlisten = '{address}'\ngenesis_validators_root = '{GENESIS_ROOT}'\n{secret}\n\
                 [ethereum.witness]\n{witness}"
            ),
            Kind::LocalApi | Kind::Library => format!(
                "[generic]\nlisten = '{address}'\n{key}\nprotocol = 'generic'\nchain_id = '{CHAIN_ID}'\n\
                 public_key = '{}'\n",
                public_hex(self.kind)
            ),
            Kind::Grpc => format!("signer = '{name}'\n"),
            Kind::Identity => {
                let validator = format!(
                    "cd {:?}; exec 9> lock; flock -n 9 || touch overlap; echo $$ > {name}/pid; exec sleep 900",
                    self.files.home
                );
                format!(
                    "key = 'val'\ncluster_id = '{}'\nmode = 'run'\n[lease]\nttl_ms = {LEASE_TTL_MS}\n\
                     [process]\ncommand = ['sh', '-c', '{validator}']\nstop_ms = 500\n",
                    self.cluster_id
                )
            }
        }
    }
}
