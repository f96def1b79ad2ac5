//! Two stacks on a real beacon chain. Kills cost no finality, and an allowed exit pages no one. An outage, a refused
//! fee recipient and a slashing page once, and the report equals the count of the beacon node.

use std::io::Write as _;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;

use interlock_beacon::{InteropKey, SLOTS_PER_EPOCH};
use interlock_testkit::cluster::Cluster;
use interlock_testkit::process::{Process, ProcessSpec};
use interlock_testkit::{http, json};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::beacon_chain::{BeaconChain, Count, OURS};
use super::prysm::{FEE_RECIPIENT, Prysm, remote_keys};
use super::stacks::{SIGNERS, Setup, start_signers};
use crate::guard::{require, wait};
use crate::pager::{Calls, Pager};
use crate::{Format, Outcome};

/// In the first epochs, the programs start.
const FIRST_EPOCH: u64 = 2;
const EXITING: u64 = 0;
const COPIED: u64 = 1;
const REDIRECTED: u64 = 2;
/// A key without a standing would be silent after 8 epochs.
const SILENT_EPOCHS: u64 = 9;

struct Life {
    chain: BeaconChain,
    cluster: Cluster,
    pager: Pager,
    signers: Vec<SocketAddr>,
    client_specs: Vec<ProcessSpec>,
    clients: Vec<Process>,
    output: Format,
}

pub(super) fn run(interlock: &Path, prysm: &Prysm, directory: &Path, output: Format) -> Outcome<()> {
    let mut life = Life::start(interlock, prysm, directory, output)?;
    life.hold(Calls::default(), FIRST_EPOCH)?;
    life.begin_exit().map_err(|error| format!("exit: {error}"))?;
    life.kills().map_err(|error| format!("kills: {error}"))?;
    life.outage().map_err(|error| format!("outage: {error}"))?;
    life.end_exit().map_err(|error| format!("exit: {error}"))?;
    life.report().map_err(|error| format!("report: {error}"))?;
    life.fee_recipient().map_err(|error| format!("fee recipient: {error}"))?;
    Ok(life.slashing().map_err(|error| format!("slashing: {error}"))?)
}

impl Life {
    fn start(interlock: &Path, prysm: &Prysm, directory: &Path, output: Format) -> Outcome<Self> {
        let mut cluster = Cluster::of_guard_nodes(interlock, directory)?;
        let (pager, token) = (Pager::start("webhook"), directory.join("pagerduty.key"));
        std::fs::write(&token, "0123456789abcdef0123456789abcdef")?;
        for id in 1..=3 {
            let config = directory.join(format!("guard-{id}/node.toml"));
            std::fs::File::options()
                .append(true)
                .open(config)?
                .write_all(pager.webhook(&token).as_bytes())?;
        }
        cluster.start_all()?;

        let chain = BeaconChain::start(prysm, directory)?;
        let urls: Vec<String> = chain.nodes.iter().map(|node| format!("http://{node}")).collect();
        let setup = Setup {
            network: &chain.network,
            genesis_validators_root: &chain.genesis_validators_root,
            epoch: chain.epoch(),
            keys: OURS.map(InteropKey::of).map(|key| (key.private_key(), key.public_key())).collect(),
            settings: &format!(
                "fee_recipients = ['{FEE_RECIPIENT}']\n[ethereum.witness]\nbeacon_nodes = {urls:?}\non_foreign = 'freeze'"
            ),
        };
        let signers = start_signers(&mut cluster, directory, &setup)?;

        let client = |stack: usize| {
            let home = directory.join(format!("client-{}", SIGNERS[stack]));
            prysm.client(&home, &chain.network, chain.nodes[stack], remote_keys(signers[stack]))
        };
        let client_specs = vec![client(0), client(1)];
        let mut life = Self { chain, cluster, pager, signers, client_specs, clients: Vec::new(), output };
        life.start_clients()?;
        Ok(life)
    }

    fn start_clients(&mut self) -> Outcome<()> {
        self.clients = self.client_specs.iter().map(ProcessSpec::start).collect::<Result<_, _>>()?;
        Ok(())
    }

    fn show(&self, event: &str, result: &Value) {
        match self.output {
            Format::Json => println!("{}", json!({"event": event, "result": result})),
            Format::Table => println!("{event}: {result}"),
        }
    }

    fn wait<T>(&self, what: &str, mut look: impl FnMut() -> Outcome<T>) -> Outcome<T> {
        wait(what, || self.chain.keep_count().and_then(|()| look()))
    }

    /// The pager must get nothing new until this epoch begins.
    fn hold(&mut self, expected: Calls, until_epoch: u64) -> Outcome<()> {
        for epoch in self.chain.epoch()..=until_epoch {
            self.wait(&format!("epoch {epoch}"), || require(self.chain.epoch() >= epoch, "an earlier one"))?;
            self.chain.must_run()?;
            self.cluster.must_run()?;
            self.clients.iter_mut().try_for_each(Process::must_run)?;
            self.pager.require(expected)?;
        }
        Ok(())
    }

    fn fork_info(&self) -> Outcome<Value> {
        let fork = self.chain.get("v1/beacon/states/head/fork")?;
        Ok(json!({"fork": fork, "genesis_validators_root": self.chain.genesis_validators_root}))
    }

    /// The key of a validator, as `key list` has it.
    fn key(&self, index: u64) -> Outcome<Value> {
        let keys: Value = serde_json::from_str(&self.cluster.operate(&["key", "list", "--output", "json"])?)?;
        let start = InteropKey::of(index).public_key()[2..10].to_owned();
        let is_it = |key: &&Value| key["key_name"].as_str().is_some_and(|name| name.contains(&start));
        Ok(json::array(&keys, "")?.iter().find(is_it).ok_or("no such key")?.clone())
    }

    fn wait_for_standing(&self, index: u64, standing: &str) -> Outcome<()> {
        self.wait(&format!("the standing {standing}"), || {
            let key = self.key(index)?;
            require(key["activity"]["chain"]["standing"] == standing, key)
        })
    }

    /// Changes the `signer.toml` of a running signer.
    fn edit_settings(&self, signer: &str, old: &str, new: &str) -> Outcome<()> {
        let path = self.cluster.signer_config(signer)?;
        Ok(std::fs::write(path, std::fs::read_to_string(path)?.replace(old, new))?)
    }

    fn begin_exit(&self) -> Outcome<()> {
        let message = json!({"epoch": "1", "validator_index": EXITING.to_string()});
        let request =
            json!({"type": "VOLUNTARY_EXIT", "fork_info": self.fork_info()?, "voluntary_exit": message});
        let key = InteropKey::of(EXITING).public_key();
        let ask = || http::post(self.signers[0], &format!("/api/v1/eth2/sign/{key}"), &request.to_string());
        require(ask()?.code() == 403, "an exit is signed by default")?;

        self.edit_settings(SIGNERS[0], "[ethereum]", &format!("[ethereum]\nvoluntary_exits = ['{key}']"))?;
        let signature = self.wait("the allowed exit", || {
            let answer = ask()?;
            require(answer.is_ok(), &answer.body)?;
            Ok(answer.body)
        })?;
        self.chain
            .post("v1/beacon/pool/voluntary_exits", &json!({"message": message, "signature": signature}))?;
        self.wait_for_standing(EXITING, "exiting")
    }

    /// A signer and the leader are killed together. Only the attestations of that slot may be lost. The epoch of the
    /// kills becomes final only with our votes of the next one.
    fn kills(&mut self) -> Outcome<()> {
        let (leader, first) = (self.cluster.wait_for_leader(None)?, self.chain.epoch());
        self.cluster.kill_signer(SIGNERS[1])?;
        self.cluster.kill_node(leader)?;
        self.hold(Calls::default(), first + 2)?;
        self.cluster.start_node(leader)?;
        self.cluster.start_signer(SIGNERS[1])?;
        self.hold(Calls::default(), first + 4)?;

        let epochs = first..first + 2;
        let (count, sync_messages) = (self.chain.count(epochs.clone())?, self.chain.sync_messages(epochs)?);
        let finalized =
            json::number(&self.chain.get("v1/beacon/states/head/finality_checkpoints")?, "/finalized/epoch")?;
        let result =
            json!({"count": count, "sync_messages": sync_messages, "finalized": finalized, "killed": first});
        self.show("signer and leader killed", &result);
        let [made, missed] = count.attestations;
        require(missed * SLOTS_PER_EPOCH <= made && sync_messages > 0 && finalized >= first, result)
    }

    /// Both validator clients fail for more than an epoch.
    fn outage(&mut self) -> Outcome<()> {
        let open = Calls { pages: 1, ends: 0 };
        let (first, began) = (self.chain.epoch(), std::time::Instant::now());
        self.clients.clear();
        self.wait("a page", || self.pager.require(open))?;
        let page_seconds = began.elapsed().as_secs();
        self.hold(open, first + 3)?;

        self.start_clients()?;
        self.wait("its end", || self.pager.require(Calls { pages: 1, ends: 1 }))?;
        self.show("outage", &json!({"pages": 1, "ends": 1, "page_seconds": page_seconds}));
        Ok(())
    }

    fn end_exit(&mut self) -> Outcome<()> {
        self.wait_for_standing(EXITING, "exited")?;
        let validator = self.chain.get(&format!("v1/beacon/states/head/validators/{EXITING}"))?;
        let exit_epoch = json::number(&validator, "/validator/exit_epoch")?;
        self.hold(Calls { pages: 1, ends: 1 }, exit_epoch + SILENT_EPOCHS)?;
        self.show("exit", &json!({"pages": 0, "epoch": exit_epoch}));
        Ok(())
    }

    fn audit(&self, epochs: &Range<u64>) -> Outcome<Value> {
        let time = |epoch| {
            let time = OffsetDateTime::from_unix_timestamp(self.chain.start_seconds(epoch).try_into()?)?;
            Outcome::Ok(time.format(&Rfc3339)?)
        };
        let (from, to) = (time(epochs.start)?, time(epochs.end)?);
        let arguments = ["audit", "report", "--from", &from, "--to", &to, "--output", "json"];
        Ok(serde_json::from_str(&self.cluster.operate(&arguments)?)?)
    }

    fn report(&self) -> Outcome<()> {
        let epochs = FIRST_EPOCH..self.chain.epoch() - 1;
        let report = self.wait("a report without unknown duties", || {
            let report = self.audit(&epochs)?;
            let set = &report["ethereum"][0];
            require(
                set["attestations"]["unknown"] == 0 && set["proposals"]["unknown_epochs"] == 0,
                &set["unobserved"],
            )?;
            Ok(report)
        })?;
        let set = &report["ethereum"][0];
        let pair =
            |duty| Outcome::Ok([json::number(&set[duty], "/made")?, json::number(&set[duty], "/missed")?]);
        let reported = Count { attestations: pair("attestations")?, proposals: pair("proposals")? };

        let counted = self.chain.count(epochs)?;
        let result = json!({"report": reported, "chain": counted, "races": report["races"], "outages": set["outages"]});
        self.show("report", &result);
        require(reported == counted && counted.attestations[1] >= OURS.end, result)?;
        require(
            report["double_sign_requests"] == 0 && report["races"] != 0,
            "a race counts as a double sign",
        )?;
        let exits = json::array(&report, "/changes")?.iter().filter(|it| it["kind"] == "validator-exited");
        require(exits.count() == 1, "the exit is no event")
    }

    /// One signer allows another address for one key than its client registers. The other stack is off, so that it
    /// cannot hide a lost duty.
    fn fee_recipient(&mut self) -> Outcome<()> {
        let other = format!("0x{}", "22".repeat(20));
        let list = self.cluster.signer_config(SIGNERS[0])?.with_file_name("recipients");
        let allow = |address: &str| {
            std::fs::write(&list, format!("{} {address}", InteropKey::of(REDIRECTED).public_key()))
        };
        allow(&other)?;
        self.edit_settings(SIGNERS[0], "[ethereum]", &format!("[ethereum]\nfee_recipients_file = {list:?}"))?;
        self.hold(Calls { pages: 1, ends: 1 }, self.chain.epoch() + 1)?;

        // Prysm keeps the signature of a registration, so only a new process asks again.
        self.clients.remove(0);
        self.clients.insert(0, self.client_specs[0].start()?);
        let open = Calls { pages: 2, ends: 1 };
        self.wait("a page", || self.pager.require(open))?;
        self.clients.truncate(1);
        let first = self.chain.epoch() + 1;
        self.hold(open, first + 4)?;
        let count = self.chain.count(first..first + 2)?;
        self.show("fee recipient refused", &json!({"pages": 1, "count": count}));
        require(
            count.attestations[0] > 0 && count.attestations[1] == 0 && count.proposals[1] == 0,
            json!(count),
        )?;

        self.clients.push(self.client_specs[1].start()?);
        allow(FEE_RECIPIENT)?;
        self.wait("its end", || self.pager.require(Calls { pages: 2, ends: 2 }))
    }

    /// A copy of a key signs two blocks for one slot.
    fn slashing(&mut self) -> Outcome<()> {
        require(self.chain.slashed()?.is_empty(), "a validator is slashed already")?;
        let (config, fork_info) = (std::fs::read_to_string(&self.chain.network)?, self.fork_info()?);
        let signed = |byte: &str| {
            let root = format!("0x{}", byte.repeat(32));
            let header = json!({
                "slot": "9", "proposer_index": COPIED.to_string(), "parent_root": root, "state_root": root, "body_root": root,
            });
            let block = json!({"version": "FULU", "block_header": header});
            let request = json!({"type": "BLOCK_V2", "fork_info": fork_info, "beacon_block": block});
            Outcome::Ok(
                json!({"message": header, "signature": InteropKey::of(COPIED).sign(&config, &request)?}),
            )
        };
        let slashing = json!({"signed_header_1": signed("01")?, "signed_header_2": signed("02")?});
        self.chain.post("v1/beacon/pool/proposer_slashings", &slashing)?;

        let paged = Calls { pages: 3, ends: 2 };
        self.wait("a page", || self.pager.require(paged))?;
        self.wait("the freeze", || self.key(COPIED).and_then(|key| require(key["state"] == "frozen", key)))?;
        self.wait_for_standing(COPIED, "slashed")?;
        self.hold(paged, self.chain.epoch() + 2)?;
        self.show("slashing", &json!({"pages": 1, "frozen": true}));
        require(self.chain.slashed()? == [COPIED], "another validator is slashed")
    }
}
