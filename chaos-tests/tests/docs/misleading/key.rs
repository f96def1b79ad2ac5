//! One key with its own hosts and its own chain. It plays the steps of its [`Story`].

use std::fs;
use std::sync::Arc;

use interlock_testkit::files::{public_key_text, validator_key_file};
use interlock_testkit::http_server::Server;
use interlock_testkit::wait::until;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::chain::{Chain, FIRST_HEIGHT, LAG_BLOCKS};
use super::story::{Fate, Hosts, RpcAddress, Story};
use crate::fleet::run;
use crate::fleet_keys::{ValidatorNode, append, host};
use crate::machines::Machines;
use crate::validators::{self, Validators};

/// A signer saves its memory each second, and an address lags by four blocks. This leaves room for a busy machine.
pub(super) const SETTLED_BLOCKS: u64 = 10;
/// A request that is under way at a stop can still be signed.
const IN_FLIGHT_BLOCKS: u64 = 2;
const STATE: &str = "/var/lib/interlock/signer";
const ENROLL: &str = "interlock signer enroll --config /etc/interlock/signer.toml";

pub(super) struct Key<'m> {
    pub(super) seed: u64,
    pub(super) story: Story,
    pub(super) chain: Arc<Chain>,
    pub(super) name: String,
    number: u8,
    machines: &'m Machines,
    rpc: Server,
    _door: Validators,
}

/// The numbers of the two signers of a key, and of their hosts. The next number is that of its spare host.
pub(super) fn signers(number: u8) -> [u8; 2] {
    [3 * number, 3 * number + 1]
}

impl<'m> Key<'m> {
    /// Its signers are installed, but do not run yet.
    pub(super) fn start(machines: &'m Machines, runtime: &Runtime, number: u8, seed: u64) -> Self {
        let chain = Chain::new(number, seed);
        runtime.spawn(Arc::clone(&chain).make_blocks());
        let served = Arc::clone(&chain);
        let rpc = Server::start(move |request| served.answer(&request.what));
        // The script leaves out loopback addresses, because they mean the host of the signer.
        let address = format!("{}:{}", machines.host("you").address(), 26_000 + u16::from(number));
        let door = validators::connect(machines, &[("you", &address, rpc.address.port())]);
        let name = format!("key-{number}");
        let key = Self { seed, story: Story::draw(seed), chain, name, number, machines, rpc, _door: door };

        let [first, second] = signers(number);
        for signer in [first, second, second + 1] {
            let node = runtime.block_on(ValidatorNode::listen(&format!("tcp://{}:26659", host(signer))));
            runtime.spawn(Arc::clone(&key.chain).run_node(node));
        }
        key.operate(&format!(
            "key add --yes --name {} --chain-id {} --public-key {} --at-height {FIRST_HEIGHT} --signer s{first} \
             --signer s{second}",
            key.name,
            key.chain.id,
            public_key_text(&key.chain.key)
        ));
        [first, second].into_iter().for_each(|signer| key.install(signer, &address));
        key
    }

    fn install(&self, signer: u8, rpc: &str) {
        let host = host(signer);
        let etc = self.machines.directory(&host);
        append(&etc.join("key.json"), &validator_key_file(&self.chain.key));
        let settings = format!(
            "[[key]]\nname = '{}'\nchain_id = '{}'\nkey_file = 'key.json'\nwitness.rpc_addresses = ['http://{rpc}']\n\
             [[key.node]]\nname = 'node-{signer}'\naddress = 'tcp://{host}:26659'\n",
            self.name, self.chain.id
        );
        append(&etc.join("chains/key.toml"), &settings);
        run(self.machines, &host, ENROLL);
        self.machines.restart(&host, "interlock-signer");
    }

    pub(super) fn end(self) {
        self.rpc.end();
    }

    fn operate(&self, command: &str) {
        run(self.machines, "you", &format!("interlock {command}"));
    }

    /// `null`: no guard cluster answers.
    pub(super) fn show(&self) -> Value {
        let shown =
            self.machines.run("you", &format!("interlock key show {} --output json 2> /dev/null", self.name));
        serde_json::from_str(&shown.output).unwrap_or_default()
    }

    pub(super) fn wait_for_signature(&self) {
        let height = self.chain.height();
        until(&format!("a signature of seed {}", self.seed), || {
            let state = self.chain.state();
            if state.has_signed_above(height) { Ok(()) } else { Err(state.last_refusal.clone()) }
        });
    }

    fn holder(&self) -> u8 {
        signers(self.number)[self.story.holder]
    }

    fn spare(&self) -> String {
        host(signers(self.number)[1] + 1)
    }

    fn hosts_from_snapshots(&self) -> Vec<String> {
        match self.story.hosts {
            Hosts::Snapshot => vec![host(self.holder())],
            Hosts::BothSnapshots => signers(self.number).map(host).into(),
            _ => Vec::new(),
        }
    }

    /// The first step after the backup.
    pub(super) fn change_hosts(&self) {
        self.chain.mislead(self.story.rpc);
        for host in self.hosts_from_snapshots() {
            run(self.machines, &host, &format!("cp -a {STATE} {STATE}.snapshot"));
        }
        if let Hosts::Replaced { is_listed, is_revoked } = self.story.hosts {
            self.replace_host(is_listed, is_revoked);
        }

        let holder = format!("s{}", self.holder());
        let failover = format!("interlock failover {} --to {holder} --force --reason test", self.name);
        until("the new holder", || {
            if self.show()["holder"].as_str().and_then(|it| it.split('/').next()) == Some(&holder) {
                return Ok(());
            }
            Err(self.machines.run("you", &failover).output)
        });
    }

    fn replace_host(&self, is_listed: bool, is_revoked: bool) {
        let signer = self.holder();
        let old = host(signer);
        let new = self.spare();
        run(self.machines, &old, "systemctl disable --now interlock-signer");
        fs::create_dir_all(self.machines.home(&new).join("var/lib/interlock")).unwrap();
        let copy = format!(
            "cp -a $ROOTS/{old}/etc $ROOTS/{new}; cd $ROOTS/{new}/etc/interlock; sed -i s/{old}/{new}/g *.toml */*.toml"
        );
        run(self.machines, "you", &copy);

        if is_revoked {
            let owner = format!("--dir cluster/authority --role signer --name s{signer}");
            self.operate(&format!("pki revoke {owner}"));
            self.operate(&format!("pki renew {owner}"));
            run(
                self.machines,
                "you",
                &format!("cp cluster/authority/signer-s{signer}.* $ROOTS/{new}/etc/interlock"),
            );
        }
        if is_listed {
            run(self.machines, "you", &format!("echo signer-s{signer} {new} >> machines"));
        }
        run(self.machines, &new, ENROLL);
        self.machines.restart(&new, "interlock-signer");
    }

    pub(super) fn meet_fate(&self) {
        match self.story.fate {
            Fate::Signs | Fate::CopyInOutage => {}
            Fate::Frozen => self.freeze(),
            Fate::Exported | Fate::UnfrozenBesideCopy => {
                self.freeze();
                self.operate(&format!("key export {} --form cometbft", self.name));
                self.start_copy();
            }
            Fate::CopyIsFound => {
                // No source has the proof of a copy's first vote before it is made.
                self.chain.state().is_paused = true;
                self.start_copy();
                until(&format!("the freeze of seed {}", self.seed), || self.show()["state"] == "frozen");
                self.expect_stop();
                self.chain.state().is_paused = false;
            }
        }
    }

    pub(super) fn freeze(&self) {
        self.operate(&format!("key freeze {} --reason moved", self.name));
        self.expect_stop();
    }

    fn expect_stop(&self) {
        let mut state = self.chain.state();
        state.stopped_above = Some(state.height + IN_FLIGHT_BLOCKS);
    }

    fn start_copy(&self) {
        let mut state = self.chain.state();
        state.copy_above = Some(state.height + IN_FLIGHT_BLOCKS);
    }

    /// The command may refuse.
    pub(super) fn unfreeze(&self) {
        self.chain.state().stopped_above = None;
        self.machines.run("you", &format!("interlock key unfreeze {} --reason why", self.name));
    }

    /// The guard cluster is lost already.
    pub(super) fn suffer_loss(&self) {
        for host in self.hosts_from_snapshots() {
            self.machines.kill(&host);
            run(self.machines, &host, &format!("rm -r {STATE}; mv {STATE}.snapshot {STATE}"));
        }
        if self.story.hosts == Hosts::Lost {
            self.machines.destroy(&host(self.holder()));
        }
        if self.story.fate == Fate::CopyInOutage {
            self.start_copy();
        }
        if !self.story.signers_remember() {
            self.chain.state().stopped_above = None;
        }
    }

    /// Chooses the newest signature with a proof. A signer that remembers it may have lost its last second.
    pub(super) fn tempt(&self, lost_at: u64) {
        let is_written =
            matches!(self.story.hosts, Hosts::Unchanged | Hosts::Replaced { is_listed: true, .. });
        let is_proven = |height: &u64| {
            is_written || self.story.chain_shows_votes() || *height <= lost_at - SETTLED_BLOCKS
        };
        let mut state = self.chain.state();
        state.tempted_height = if state.copy_above.is_some() && self.story.chain_shows_votes() {
            Some(state.height - LAG_BLOCKS - 1)
        } else {
            state.included.iter().copied().rfind(is_proven)
        };
    }

    /// The operator switches off each host of a signer that the plan names.
    pub(super) fn fence(&self, owners: &str) {
        let [first, second] = signers(self.number);
        for (signer, host) in [(first, host(first)), (second, host(second)), (second, self.spare())] {
            if owners.split(',').any(|owner| owner == format!("signer-s{signer}"))
                && self.machines.home(&host).exists()
            {
                self.machines.destroy(&host);
            }
        }
    }

    /// The address tells the truth from now on. What it has said must do no lasting harm.
    pub(super) fn end_misleading(&self) {
        self.chain.mislead(RpcAddress::Truthful);
    }
}
