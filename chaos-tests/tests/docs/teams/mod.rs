//! Two teams follow `steps.md` with two real chains, on hosts without a root login. The chains count what each task
//! costs.

mod ansible;
mod chain;
mod site;

use std::sync::PoisonError;

use super::page::{self, End};
use chain::{Chain, wait};
use site::{OFFICE, Site};

const PAGE: &str = "../chaos-tests/tests/docs/teams/steps.md";
const TEAMS: [&str; 2] = ["osmosis", "juno"];
const SIGNERS: [&str; 5] = ["osmosis-a", "osmosis-b", "osmosis-c", "juno-a", "juno-b"];
/// The most blocks that a validator may miss when its key moves to Interlock.
const MOVE_BLOCKS: usize = 5;

#[test]
#[ignore = "needs root, systemd-nspawn and Go"]
fn two_teams_run_their_own_chains_by_the_page() {
    let _turn = super::ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(mut site) = Site::start() else { return };
    follow(&site, "Prepare");
    let osmosis = start_osmosis(&site);
    let juno = Chain::start(&site, "juno", 52, &["juno-rpc", "juno-a", "juno-b"]);
    let mut accounts = [Account::open(&osmosis), Account::open(&juno)];

    assert_eq!(follow(&site, "Add a chain"), 3);
    settle(&mut accounts, "adding juno", [0, MOVE_BLOCKS]);
    assert_eq!(follow(&site, "Add a chain with a split key"), 3);
    settle(&mut accounts, "adding osmosis", [MOVE_BLOCKS, 0]);
    for host in SIGNERS {
        assert!((1..=2).contains(&site.logins(host)), "{host} may have one login for each run of the script");
    }

    fail_over(&site);
    settle(&mut accounts, "the failovers", [0, 0]);
    renew(&site);
    settle(&mut accounts, "the renewal", [0, 0]);

    make_holder(&site, "osmosis-a");
    site.cut_power("osmosis-b");
    settle(&mut accounts, "the loss of a standby", [0, 0]);
    follow(&site, "Replace a host");
    make_holder(&site, "osmosis-b");
    settle(&mut accounts, "the replacement", [0, 0]);

    assert_eq!(follow(&site, "Remove a chain"), 2);
    assert!(!juno.has_vote(juno.height() + 1));
    for host in ["juno-a", "juno-b"] {
        site.as_root(
            host,
            "! systemctl is-active interlock-signer && ! systemctl is-enabled interlock-signer",
        );
        assert_eq!(site.as_root(host, "find /etc/interlock -name 'juno.*'"), "");
    }
    accounts[0].settle("removing juno", 0);
    wait("a healthy cluster", || site.try_run("admin", "interlock status"));
    accounts.into_iter().for_each(Account::close);
}

fn start_osmosis(site: &Site) -> Chain {
    Chain::start(site, "osmosis", 51, &["osmosis-rpc", "osmosis-a", "osmosis-b", "spare"])
}

fn blocks(section: &str) -> Vec<page::Block> {
    page::blocks(&super::read(&format!("{PAGE}#{section}")))
}

/// Does a section of the page, and returns the number of its commands.
fn follow(site: &Site, section: &str) -> usize {
    let mut blocks = blocks(section);
    for block in &blocks {
        run_block(site, block);
    }

    blocks.retain(|block| block.end == End::Well);
    let commands = page::commands(&blocks);
    eprintln!("{section}: {commands} commands");
    commands
}

fn run_block(site: &Site, block: &page::Block) {
    let page::Block { host: user, text, file, .. } = block;
    let output = match block.end {
        End::Well => site.run(user, text),
        End::File => site.run(user, &format!("cat >{file} <<'END'\n{text}END")),
        End::Refused => {
            let refusal = site.try_run(user, text).unwrap_err();
            assert!(refusal.contains("is limited to the keys"), "{refusal}");
            refusal
        }
        other => panic!("line {}: this test does not know {other:?}", block.line),
    };
    eprintln!("{user}$ {text}{output}");

    // "Give each team the files of its directory."
    for team in TEAMS {
        let given = format!("~admin/for-{team}");
        let give = format!("install -o {team} -m 600 {given}/* ~{team}; rm -r {given}");
        site.as_root(OFFICE, &format!("if [ -e {given} ]; then {give}; fi"));
    }
}

/// The holder of a team's key, as soon as all is well for that team.
fn holder(site: &Site, team: &str) -> String {
    wait("a healthy key", || site.try_run(team, "interlock status"));
    let shown = site.run(team, &format!("interlock key show {team} --output json"));
    let shown: serde_json::Value = serde_json::from_str(&shown).unwrap();
    shown["holder"].as_str().unwrap().split('/').next().unwrap().to_owned()
}

fn make_holder(site: &Site, signer: &str) {
    if holder(site, "osmosis") != signer {
        site.run("osmosis", &format!("interlock failover osmosis --to {signer} --reason test"));
    }
}

fn fail_over(site: &Site) {
    let before = TEAMS.map(|team| holder(site, team));
    follow(site, "Fail over");

    // The other team does the same.
    for mut block in blocks("Fail over") {
        let (from, to) = if block.end == End::Refused { ("osmosis", "juno") } else { ("juno", "osmosis") };
        block.text = block.text.replace(from, to);
        "osmosis".clone_into(&mut block.host);
        run_block(site, &block);
    }
    for (team, before) in TEAMS.into_iter().zip(before) {
        assert_ne!(holder(site, team), before);
    }

    for (team, other) in [("osmosis", "juno"), ("juno", "osmosis")] {
        let commands =
            format!("interlock key list; interlock cluster status; interlock apply {team}.toml --check");
        let seen = site.run(team, &commands);
        assert!(seen.contains(team) && !seen.contains(other), "{seen}");
    }
}

fn renew(site: &Site) {
    let hosts = [&SIGNERS[..], &["guard-1", "guard-2", "guard-3"]].concat();
    let certificate = |host: &&str| site.as_root(host, "cat /etc/interlock/*-*.pem");
    let before: Vec<String> = hosts.iter().map(certificate).collect();

    follow(site, "Renew certificates");
    for (host, before) in hosts.iter().zip(before) {
        assert_ne!(certificate(host), before, "on {host}");
    }
}

/// The blocks of one chain. Each belongs to exactly one task.
struct Account<'a> {
    chain: &'a Chain,
    /// The first height that is not counted yet.
    next: u64,
    over_budget: Vec<String>,
}

impl<'a> Account<'a> {
    fn open(chain: &'a Chain) -> Self {
        Self { chain, next: chain.next_vote(), over_budget: Vec::new() }
    }

    /// Waits for a vote, and gives all blocks until then to `task`.
    fn settle(&mut self, task: &str, budget: usize) {
        let end = self.chain.next_vote() + 1;
        let missed = self.chain.missed(self.next..end);
        let blocks = end - self.next;
        self.next = end;

        let line =
            format!("{task}: {} missed {} of {blocks} blocks {missed:?}", self.chain.name, missed.len());
        eprintln!("{line}");
        if missed.len() > budget {
            self.over_budget.push(line);
        }
    }

    fn close(self) {
        assert_eq!(self.chain.evidence(), [""; 0]);
        assert!(self.over_budget.is_empty(), "{:#?}", self.over_budget);
    }
}

fn settle(accounts: &mut [Account<'_>; 2], task: &str, budgets: [usize; 2]) {
    for (account, budget) in accounts.iter_mut().zip(budgets) {
        account.settle(task, budget);
    }
}
