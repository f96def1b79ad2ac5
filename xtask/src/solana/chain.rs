//! Keys and genesis of a chain that runs Alpenglow, and the command line of its validators.
//!
//! The validator `boot` has 62 % of the stake, so the chain continues without the guarded one. Blocks spread only
//! through staked validators. So `relay` has 30 %, and the hosts get blocks also while the guarded identity is away.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::process::run_to_end;
use rustix::process::{Pid, setpriority_process};

use crate::Outcome;
use crate::identity::HOSTS;

pub(super) const BOOT: &str = "boot";
pub(super) const RELAY: &str = "relay";
pub(super) const STAKED: &str = "staked";
const BOOT_STAKE: &str = "620000000000000";
const OTHER_STAKES: [(&str, &str); 2] = [(RELAY, "300000000000000"), (STAKED, "80000000000000")];
const BALANCE: &str = "500000000000";
const TICKS_PER_SLOT: u64 = 8;
/// These features would shorten the slots to 350, 300, 250 and 200 ms.
const SHORTER_SLOTS: [&str; 4] = [
    "iBRL5RuWhw4yqaAZu96RUULHckHTZAoe2b77qaV38JZ",
    "iBRLL3k18HST852F1Mf3Lv83waTNQmmqvKDxvYGwQFL",
    "iBRLMc81UjRa8fn8A6eE8bJTnRbgQoPTynM51akENCV",
    "iBRLjhJnkmDZgNoZRDMW11d8ZV7HvsL3vAyRjZB5npW",
];
/// A validator is healthy if it is at most this many slots behind. The default is 128.
pub(super) const HEALTHY_WITHIN_SLOTS: u64 = 20;
/// For a private network on one small machine.
const OPTIONS: &str = "--gossip-port 8001 --dynamic-port-range 8002-8100 --rpc-port 8899 --private-rpc \
    --allow-private-addr --no-xdp --no-port-check --no-poh-speed-test --no-os-network-limits-test \
    --no-genesis-fetch --no-snapshot-fetch --disable-banking-trace";
/// Threads of Agave that need another priority on a small machine.
const NICENESS: [(&str, i32); 3] = [
    // It waits for transactions in a busy loop, and would take half of the machine.
    ("solBnkTxSched", 19),
    // The first asks for missing blocks, and the second answers. If requests come faster than answers, the answers are
    // too late to count, and a validator never catches up.
    ("solRepairSvc", 10),
    ("solRepairListen", -10),
];

pub(super) struct Chain {
    programs: PathBuf,
    home: PathBuf,
}

impl Chain {
    /// The hosts get identities without stake. Each validator gets a ledger with the genesis.
    pub(super) fn create(programs: &Path, home: &Path, slot_ms: u64) -> Outcome<Self> {
        let chain = Self { programs: programs.to_owned(), home: home.to_owned() };
        let staked =
            [BOOT, RELAY, STAKED].map(|name| ["", "-vote", "-stake"].map(|of| format!("{name}{of}")));
        for name in staked.iter().flatten().map(String::as_str).chain(HOSTS) {
            let mut new = chain.program("solana-keygen");
            run_to_end(
                new.args(["new", "--silent", "--no-bip39-passphrase", "--outfile"]).arg(chain.key_file(name)),
            )?;
        }
        chain.write_genesis(slot_ms)?;
        for host in HOSTS.into_iter().chain([RELAY]) {
            std::fs::create_dir_all(home.join(host))?;
            run_to_end(Command::new("cp").arg("-r").arg(chain.ledger(BOOT)).arg(chain.ledger(host)))?;
        }
        Ok(chain)
    }

    fn write_genesis(&self, slot_ms: u64) -> Outcome<()> {
        let accounts = |name: &str| -> Outcome<[String; 4]> {
            let [vote, stake] =
                ["vote", "stake"].map(|account| self.public_key(&format!("{name}-{account}")));
            Ok([self.public_key(name)?, vote?, stake?, self.read_key("bls_pubkey", name)?])
        };
        let mut text = "validator_accounts:\n".to_owned();
        for (name, lamports) in OTHER_STAKES {
            let [identity, vote, stake, bls] = accounts(name)?;
            text += &format!(
                "- balance_lamports: {BALANCE}\n  stake_lamports: {lamports}\n  identity_account: {identity}\n  \
                 vote_account: {vote}\n  stake_account: {stake}\n  bls_pubkey: {bls}\n"
            );
        }
        let others = self.home.join("validators.yml");
        std::fs::write(&others, text)?;
        let [identity, vote, stake, bls] = accounts(BOOT)?;
        let options = format!(
            "--cluster-type development --alpenglow --inflation none --slots-per-epoch 8192 --hashes-per-tick sleep \
             --ticks-per-slot {TICKS_PER_SLOT} --target-tick-duration {} \
             --bootstrap-validator {identity} {vote} {stake} \
             --bootstrap-validator-bls-pubkey {bls} --bootstrap-validator-lamports {BALANCE} \
             --bootstrap-validator-stake-lamports {BOOT_STAKE} --faucet-pubkey {identity} --faucet-lamports {BALANCE}",
            slot_ms * 1_000 / TICKS_PER_SLOT
        );
        let mut genesis = self.program("solana-genesis");
        genesis.args(options.split(' ')).arg("--validator-accounts-file").arg(others);
        genesis.args(SHORTER_SLOTS.iter().flat_map(|feature| ["--deactivate-feature", feature]));
        run_to_end(genesis.arg("--ledger").arg(self.ledger(BOOT)))?;
        Ok(())
    }

    /// The program and its arguments. A host starts as `agave-validator.service` starts it: without stake.
    pub(super) fn validator(&self, host: &str, address: Ipv4Addr, boot: Ipv4Addr) -> Outcome<Vec<String>> {
        let text = |path: PathBuf| path.display().to_string();
        let mut words = vec![text(self.validator_program())];
        words.extend(OPTIONS.split(' ').map(str::to_owned));
        let mut option = |name: &str, value: String| words.push(format!("--{name}={value}"));
        option("identity", text(self.key_file(host)));
        option("ledger", text(self.ledger(host)));
        option("log", text(self.log(host)));
        option("bind-address", address.to_string());
        option("health-check-slot-distance", HEALTHY_WITHIN_SLOTS.to_string());
        if host != BOOT {
            option("entrypoint", format!("{boot}:8001"));
        }
        if HOSTS.contains(&host) {
            option("vote-account", self.public_key("staked-vote")?);
            option("authorized-voter", text(self.key_file(STAKED)));
        } else {
            option("vote-account", self.public_key(&format!("{host}-vote"))?);
            words.push("--no-wait-for-vote-to-start-leader".to_owned());
        }
        Ok(words)
    }

    /// Applies [`NICENESS`] to each validator of this chain.
    pub(super) fn calm(&self) -> Outcome<()> {
        let threads = run_to_end(Command::new("ps").args(["-eLww", "-o", "tid,comm,args"]))?;
        let ledgers = format!(" --ledger={}/", self.home.display());
        for thread in threads.lines().filter(|line| line.contains(&ledgers)) {
            let mut words = thread.split_whitespace();
            let id = words.next().and_then(|id| Pid::from_raw(id.parse().ok()?));
            let wanted = words.next().and_then(|name| NICENESS.iter().find(|(known, _)| *known == name));
            if let (Some(id), Some((_, niceness))) = (id, wanted) {
                // The validator may have ended meanwhile.
                let _ = setpriority_process(Some(id), *niceness);
            }
        }
        Ok(())
    }

    pub(super) fn validator_program(&self) -> PathBuf {
        self.programs.join("agave-validator")
    }

    pub(super) fn key_file(&self, name: &str) -> PathBuf {
        self.home.join(format!("keys/{name}.json"))
    }

    pub(super) fn ledger(&self, host: &str) -> PathBuf {
        self.home.join(host).join("ledger")
    }

    pub(super) fn log(&self, host: &str) -> PathBuf {
        self.home.join(host).join("validator.log")
    }

    /// Empty before the validator has started.
    pub(super) fn read_log(&self, host: &str) -> String {
        String::from_utf8_lossy(&std::fs::read(self.log(host)).unwrap_or_default()).into_owned()
    }

    pub(super) fn public_key(&self, name: &str) -> Outcome<String> {
        self.read_key("pubkey", name)
    }

    fn read_key(&self, command: &str, name: &str) -> Outcome<String> {
        Ok(run_to_end(self.program("solana-keygen").arg(command).arg(self.key_file(name)))?.trim().to_owned())
    }

    fn program(&self, name: &str) -> Command {
        Command::new(self.programs.join(name))
    }
}
