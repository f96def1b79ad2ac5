//! `cargo xtask chain-life --pager`: an announced halt pages no one, and an outage up to jail pages once and ends once.
//!
//! Two pagers follow the rules of PagerDuty. The webhook calls one. A real Prometheus and Alertmanager call the other,
//! with the files of `deploy/prometheus`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, RunError};
use interlock_testkit::stakechain::Node;
use interlock_testkit::{http, json};
use serde_json::{Value, json};

use super::{FEW_BLOCKS, Life, Setup, wait_for_halt};
use crate::guard::{require, wait, wait_until_current};
use crate::pager::{Calls, Pager};
use crate::watch::Prometheus;
use crate::{Outcome, workspace_root};

/// The chain jails a validator that misses a fifth of these blocks, but not in its first window.
const WINDOW: u64 = 200;
/// These blocks take longer than any delay of a page or of its end.
const QUIET_BLOCKS: u64 = 100;
/// Prometheus reads each second. Without the announcement, both pagers ring long before this.
const LONG_HALT: &str = "count_over_time(count(interlock_problem{severity=\"critical\"})[10m:1s]) > 60";
const CRITICAL_ALERTS: &str = "count_over_time(ALERTS{severity=\"critical\", alertstate=\"firing\"}[1h])";

struct OnCall {
    life: Life,
    pagers: [Pager; 2],
    prometheus: Prometheus,
}

pub(super) fn run(interlock: &Path, program: PathBuf, directory: &Path) -> Outcome<()> {
    std::fs::create_dir_all(directory)?;
    let token = directory.join("pagerduty.key");
    std::fs::write(&token, "0123456789abcdef0123456789abcdef")?;
    let pagers = ["webhook", "Alertmanager"].map(Pager::start);
    let (alertmanager, _process) = start_alertmanager(directory, &token, &pagers[1])?;

    let webhook = pagers[0].webhook(&token);
    let setup = Setup { key_name: "val", testnet_run: None, window: WINDOW, node_settings: &webhook };
    let mut life = Life::start(interlock, program, directory, setup)?;
    life.nodes().filter(|node| node.process.is_none()).try_for_each(Node::start)?;
    life.blocks_until_vote(FEW_BLOCKS)?;
    wait("a cluster without problems", || Ok(life.guard.operate("status")?))?;

    let prometheus = Prometheus::start(directory, &life.guard.pages(), &life.signer_pages, &[alertmanager])?;
    prometheus.wait_for("count(up == 1) == 5")?;
    let mut on_call = OnCall { life, pagers, prometheus };
    on_call.announced_halt().map_err(|error| format!("announced halt: {error}"))?;
    Ok(on_call.outage().map_err(|error| format!("outage: {error}"))?)
}

fn start_alertmanager(directory: &Path, token: &Path, pager: &Pager) -> Outcome<(SocketAddr, Process)> {
    let example = std::fs::read_to_string(workspace_root().join("deploy/prometheus/alertmanager.yml"))?;
    let routes = example.replace("/etc/prometheus/pagerduty.key", &token.to_string_lossy());
    let config = directory.join("alertmanager.yml");
    std::fs::write(&config, format!("global: {{ pagerduty_url: '{}' }}\n{routes}", pager.server.url()))?;

    let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
    let process =
        ProcessSpec::new("alertmanager", "prometheus-alertmanager", directory.join("alertmanager.log"))
            .argument(format!("--config.file={}", config.display()))
            .argument(format!("--storage.path={}", directory.join("alertmanager").display()))
            .argument(format!("--web.listen-address={address}"))
            // By default, it listens for peers on all interfaces.
            .argument("--cluster.listen-address=")
            .start()?;
    wait("Alertmanager", || require(http::get(address, "/-/ready")?.is_ok(), "not ready"))?;
    Ok((address, process))
}

impl OnCall {
    /// All nodes of the chain halt, and stay off for a minute. The leader changes meanwhile.
    fn announced_halt(&mut self) -> Outcome<()> {
        let too_late = self.life.guard.operate("announce val --at-height 1 --reason upgrade");
        require(too_late.is_err_and(|error| error.to_string().contains("later height")), "a past height")?;
        let height = self.life.height()? + 25;
        self.life.guard.insist(&format!("announce val --at-height {height} --reason upgrade"))?;
        let waiting = self.announcements()?;
        require(waiting[0]["height"] == height && waiting[0]["until_ms"].is_null(), waiting)?;

        self.life.wait_for_height(height - FEW_BLOCKS)?;
        let halt_height = self.life.plan_halt()?;
        self.life.nodes().try_for_each(|node| wait_for_halt(node, halt_height))?;
        self.life.nodes().for_each(|node| node.process = None);
        self.prometheus
            .wait_for("count(interlock_announced_until_seconds{about=\"key val\"} > time()) == 3")?;
        let begun = self.announcements()?;
        self.life.guard.insist("cluster transfer-leader")?;
        self.prometheus.wait_for(LONG_HALT)?;
        require(self.announcements()? == begun, "the new leader has another announcement")?;

        self.life.nodes().try_for_each(Node::start)?;
        self.life.blocks_until_vote(halt_height + 1)?;
        // Until then, the chain would not jail.
        self.hold(Calls::default(), QUIET_BLOCKS.max((WINDOW * 4 / 5).saturating_sub(halt_height)))?;
        require(self.announcements()? == json!([]), "the announcement has not ended")?;
        let fired = self.prometheus.ask(CRITICAL_ALERTS)?;
        require(fired.is_empty(), json!({"critical_alerts": fired}))?;
        println!("{}", json!({"event": "announced-halt", "pages": 0}));
        Ok(())
    }

    /// Both validator nodes fail. They return in jail, long before the unjail. The leader changes meanwhile.
    fn outage(&mut self) -> Outcome<()> {
        let open = Calls { pages: 1, ends: 0 };
        let first = self.life.height()?;
        self.life.key.nodes.iter_mut().for_each(|node| node.process = None);
        wait("a page on each path", || self.require(open))?;
        self.life.guard.insist("cluster transfer-leader")?;
        let address = json::text(&self.life.key.file, "/address")?;
        wait("the jail", || {
            require(
                self.life.relay().signing_info(address, self.life.height()? - 1)?.was_jailed,
                "not jailed",
            )
        })?;

        self.life.key.nodes.iter_mut().try_for_each(Node::start)?;
        self.life.key.nodes.iter().try_for_each(|node| wait_until_current(node.rpc, self.life.relay()))?;
        self.hold(open, QUIET_BLOCKS)?;

        let unjailed = self.life.height()?;
        self.life.transact("slashing unjail")?;
        let missed = unjailed - first + self.life.blocks_until_vote(unjailed)?;
        let ended = Calls { pages: 1, ends: 1 };
        wait("an end on each path", || self.require(ended))?;
        self.hold(ended, QUIET_BLOCKS / 2)?;
        println!("{}", json!({"event": "outage", "pages": 1, "ends": 1, "missed_blocks": missed}));
        Ok(())
    }

    fn require(&self, expected: Calls) -> Outcome<()> {
        self.pagers.iter().try_for_each(|pager| pager.require(expected))
    }

    /// The pagers must get nothing new during these blocks.
    fn hold(&self, expected: Calls, blocks: u64) -> Outcome<()> {
        let first = self.life.height()?;
        for height in first..=first + blocks {
            self.life.wait_for_height(height)?;
            self.require(expected)?;
        }
        Ok(())
    }

    fn announcements(&self) -> Outcome<Value> {
        wait("the announcements of a leader", || {
            let status: Value = match self.life.guard.operate("status --output json") {
                Ok(stdout) | Err(RunError::Failed { stdout, .. }) => serde_json::from_str(&stdout)?,
                Err(error) => return Err(error.into()),
            };
            Ok(json::array(&status, "/announcements")?.clone().into())
        })
    }
}
