//! Follows the guide from its first page to its last, without a login as root. The reference uses the same cluster.

use interlock_testkit::files::validator_key_file;
use interlock_testkit::http_server::{Server, response};
use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::{Seen, until, wait_until};
use interlock_toychain::SigningKey;

use super::fleet::run;
use super::machines::Machines;
use super::{DEADLINE, follow, holder, page, replace, validators, wait_until_signers_are_asked};

pub(crate) const INSTALL: &str = "guide/install.md";
pub(crate) const ADD: &str = "guide/add-a-chain.md";
pub(crate) const ALARMS: &str = "guide/alarms.md";
pub(crate) const FAIL_OVER: &str = "guide/fail-over.md";
pub(crate) const UPGRADE: &str = "guide/upgrade.md";
pub(crate) const REPORT: &str = "guide/report.md";
pub(crate) const REFERENCE: [&str; 8] = [
    "operating/install.md#If something is wrong",
    "operating/keys.md",
    "operating/audit.md",
    "operating/certificates.md",
    "operating/sizing.md",
    "operating/reserve-ahead.md",
    "operating/failover.md",
    "operating/on-call.md",
];
/// The hosts of alpha and beta, and the one that replaces the second.
const SIGNER_HOSTS: [&str; 3] = ["alpha", "beta", "spare"];
/// On each guard node, this address leads to the receiver of the test.
const RECEIVER: &str = "127.0.0.1:8080";

#[test]
fn the_guide_is_followed_from_the_installation_to_a_restore() {
    super::in_lab(walk);
}

fn walk(lab: Lab) {
    let machines = &Machines::new(lab, interlock().to_owned());
    run(machines, "you", "echo admin > ssh-user");
    let key = validators::Key::write(machines, "alpha");
    let other_key = validator_key_file(&SigningKey::from_bytes(&[1; 32]));
    for host in &SIGNER_HOSTS[1..] {
        validators::write_home(machines, (host, "my-chain"), validators::CHAIN_ID, &other_key, 0);
    }
    let _nodes = validators::start_on(machines, &key, &SIGNER_HOSTS);
    let receiver = Server::start(|_| response("202 Accepted", "{}"));
    let doors =
        ["guard-1", "guard-2", "guard-3", "guard-4"].map(|it| (it, RECEIVER, receiver.address.port()));
    let _doors = validators::connect(machines, &doors);

    machines.adapt(&[("setup --dir cluster", &format!("setup {} --dir cluster", super::FAR_APART))]);
    follow(machines, INSTALL);
    for section in ["1. Describe the chain", "2. Move the key", "3. Check"] {
        follow(machines, &format!("{ADD}#{section}"));
    }
    set_up_alarms(machines, &receiver);
    super::git_takes_no_secret(machines);
    // Release 0.4.0 wrote no such files.
    run(machines, "you", "find . -name .gitignore -delete; interlock cluster members");
    super::git_takes_no_secret(machines);
    follow_patiently(machines, FAIL_OVER);
    upgrade(machines);
    follow(machines, REPORT);
    read_the_reference(machines);

    replace_machines(machines);
    follow(machines, super::SAVE);
    follow(machines, super::REHEARSE);
    ["guard-1", "guard-2", "guard-4"].into_iter().for_each(|guard| machines.lose(guard));
    follow(machines, super::RESTORE);
    super::signs_again(machines, &SIGNER_HOSTS, key.public());
    super::git_takes_no_secret(machines);
}

/// On a busy machine, a standby can be slow for a moment. Then a person repeats the failover.
fn follow_patiently(machines: &Machines, section: &str) {
    for block in page::blocks(&super::read(section)) {
        wait_until_signers_are_asked(machines);
        let ended = wait_until("a standby that is ready", DEADLINE, || {
            let ended = machines.run_block(&block);
            let must_wait =
                ["would lose blocks", "no standby is ready"].iter().any(|it| ended.output.contains(it));
            if must_wait && !ended.success { Seen::Pending(ended.output) } else { Seen::Done(ended) }
        });
        super::judge(machines, section, &block, &ended.unwrap());
    }
}

fn set_up_alarms(machines: &Machines, receiver: &Server) {
    let secrets = format!(
        "umask 077; mkdir secrets; echo 0123456789abcdef0123456789abcdef > secrets/pagerduty.key
        for name in slack heartbeat; do echo http://{RECEIVER}/$name > secrets/$name.url; done"
    );
    run(machines, "you", &secrets);

    let section = format!("{ALARMS}#Set up the receivers");
    for mut block in page::blocks(&super::read(&section)) {
        let to_the_test = format!("url = \"http://{RECEIVER}/pagerduty\"\ntoken_file");
        block.text = block.text.replace("token_file", &to_the_test);
        super::judge(machines, &section, &block, &machines.run_block(&block));
    }
    for (id, guard) in (1..).zip(["10.1.1.1", "10.2.2.1", "10.3.3.1"]) {
        machines.adapt(&[("ssh 10.1.1.1", &format!("ssh {guard}")), ("--node 1", &format!("--node {id}"))]);
        follow(machines, &format!("{ALARMS}#Restart the guard nodes"));
    }

    follow(machines, &format!("{ALARMS}#Test the receivers"));
    for name in ["pagerduty", "slack", "heartbeat"] {
        assert!(receiver.requests().iter().any(|request| request.what.ends_with(name)), "{name}");
    }
    follow(machines, &format!("{ALARMS}#Announce planned work"));
}

fn wait_until_guard_nodes_are_in_order(machines: &Machines) {
    wait_until("three guard nodes that are not behind", DEADLINE, || {
        let members = machines.run("you", "interlock cluster members").output;
        match members.lines().filter(|line| line.contains(" voter ") && line.ends_with(" 0")).count() {
            3 => Seen::Done(()),
            _ => Seen::Pending(members),
        }
    })
    .unwrap();
}

fn upgrade(machines: &Machines) {
    follow(machines, &format!("{UPGRADE}#1. Guard nodes"));
    wait_until_guard_nodes_are_in_order(machines);
    for section in ["2. Signers", "4. Raise the rule version", "Renew the certificates"] {
        follow_patiently(machines, &format!("{UPGRADE}#{section}"));
    }
}

fn read_the_reference(machines: &Machines) {
    REFERENCE.into_iter().for_each(|page| follow(machines, page));
    // No signer ever had these keys, so a restore would wait for them.
    run(
        machines,
        "you",
        "for key in cosmos osmosis; do interlock key retire $key --reason 'only added'; done",
    );
}

fn replace_machines(machines: &Machines) {
    wait_until("beta to hold the lease", DEADLINE, || match holder(machines).as_deref() {
        Some("beta") => Seen::Done(()),
        _ => Seen::Pending(machines.run("you", "interlock failover val --to beta --reason test").output),
    })
    .unwrap();
    machines.kill("beta");
    until("alpha to take over", || holder(machines).as_deref() == Some("alpha"));
    follow(machines, &format!("{ALARMS}#When an alarm comes"));
    follow(machines, replace::HOST);

    machines.kill("guard-3");
    follow(machines, replace::GUARD_NODE);
    prometheus_reads(machines, "guard-4", 4);
}

/// Reads the metrics of a guard node as `prometheus.yml` says, with the certificate of a viewer.
fn prometheus_reads(machines: &Machines, guard: &str, id: u64) {
    let (server, address) = (format!("{id}.node.interlock"), machines.host(guard).address());
    let issue = "interlock pki issue --dir cluster/authority --role viewer --name prometheus";
    let identity = "--cacert ca.pem --cert viewer-prometheus.pem --key viewer-prometheus.key";
    let read =
        format!("curl -sS --fail {identity} --resolve {server}:7403:{address} https://{server}:7403/metrics");
    let metrics = run(machines, "you", &format!("{issue}; cd cluster/authority; {read}"));
    assert!(metrics.contains("interlock_build_info"), "{metrics}");
}
