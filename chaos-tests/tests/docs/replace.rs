//! Follows the page about a lost machine, and counts the commands of the pages for repairs.

use std::fs;

use interlock_testkit::wait::{Seen, wait_until};

use super::machines::Machines;
use super::page;

pub(crate) const MACHINE: &str = "operating/replace-a-machine.md#A machine with a guard node and a signer";
pub(crate) const GUARD_NODE: &str = "guide/replace.md#A guard node";
pub(crate) const HOST: &str = "guide/replace.md#The host of a signer";
pub(crate) const SIGNER: &str = "operating/replace-a-machine.md#A signer";
pub(crate) const ADD_SIGNER: &str = "operating/replace-a-machine.md#Add or remove a signer";
pub(crate) const RENEW: &str = "operating/certificates.md#Renew the fleet";
pub(crate) const RESTORE: &str = "operating/backup-and-restore.md#Restore three machines";

#[test]
fn the_pages_for_repairs_stay_short() {
    for (section, count) in
        [(MACHINE, 6), (GUARD_NODE, 4), (SIGNER, 5), (RESTORE, 3), (super::RESTORE, 3), (super::SURVIVOR, 3)]
    {
        let text = super::read(section);
        assert_eq!(page::commands(&page::blocks(&text)), count, "{section}");
        for word in [" sed ", "chown", "runuser", "[[guard]]", "cluster/machine-"] {
            assert!(!text.contains(word), "{section}: {word}");
        }
    }
    // The first block is the keys file, and the last one removes the chain.
    let chain = page::blocks(&super::read(super::guide::ADD));
    assert_eq!(page::commands(&chain[1..chain.len() - 1]), 4);
    for (section, count) in [(super::three_machines::PAGE, 6), (RENEW, 2)] {
        assert_eq!(page::commands(&page::blocks(&super::read(section))), count, "{section}");
    }
}

/// Replaces a host that was killed. Its certificates must work before, and not afterwards. `setup` and its script
/// are both repeated.
pub(crate) fn by_the_page(machines: &Machines, section: &str, lost: &str, certificates: &[&str]) {
    wait_until_accepted(machines, lost, certificates, true);
    let blocks = page::blocks(&super::read(section));
    let first = blocks[0].text.clone();
    let lines: Vec<&str> = first.lines().collect();
    let run = |line: &str| machines.run("you", line);
    let made = wait_until("the cluster to miss the machine", super::DEADLINE, || match run(lines[0]) {
        ended if ended.output.contains("still answers") => Seen::Pending(ended.output),
        ended => Seen::Done(ended),
    })
    .unwrap();
    assert!(made.success, "{}", made.output);
    let ca = || fs::read(machines.home("you").join("cluster/authority/ca.pem")).unwrap();
    let (before, second) = (ca(), run(lines[0]));
    assert!(second.output.contains("exists already") && ca() == before, "{}", second.output);
    for (arguments, part) in [("", "add your copy of"), ("operator.toml", "the settings name no file")] {
        let refused = run(&format!("sh new/install {arguments}"));
        assert!(!refused.success && refused.output.contains(part), "{}", refused.output);
    }
    secrets_keep_their_places(machines, lines[0].rsplit_once(',').unwrap().0.rsplit('=').next().unwrap());
    // Now it is as if the first run had been interrupted after its revocations.
    assert!(run("rm -r new").success);
    for mut block in blocks {
        block.text = block.text.replace(lines[1], &format!("{0}\n{0}", lines[1]));
        super::judge(machines, section, &block, &machines.run_block(&block));
    }
    wait_until_accepted(machines, lost, certificates, false);
}

/// The settings of the new machine name two secrets with one file name.
fn secrets_keep_their_places(machines: &Machines, address: &str) {
    let prepare = format!(
        "sed -i \"s|^files=.*|files='/etc/interlock/a/key /etc/interlock/b/key'|\" new/install; echo mine > key
        ssh root@{address} 'mkdir -p /etc/interlock/a; echo other > /etc/interlock/a/key'"
    );
    assert!(machines.run("you", &prepare).success);
    for (arguments, part) in [
        ("key", "several files have the name key"),
        ("key:/etc/interlock/a/key", "no secret is overwritten"),
        ("key:/etc/interlock/b/key ca.pem:/etc/interlock/b/key", "two of your files"),
    ] {
        let refused = machines.run("you", &format!("sh new/install {arguments}"));
        assert!(!refused.success && refused.output.contains(part), "{}", refused.output);
    }
}

/// Waits until both surviving guard nodes accept, or refuse, each certificate on the disk of a lost host.
pub(crate) fn wait_until_accepted(machines: &Machines, lost: &str, certificates: &[&str], accepted: bool) {
    let directory = machines.directory(lost);
    for (certificate, host) in
        certificates.iter().flat_map(|it| ["guard-1", "guard-2"].map(|host| (it, host)))
    {
        let (files, address) = (directory.join(certificate), machines.host(host).address());
        let ask = format!(
            "curl -sSk -o /dev/null --cert {0}.pem --key {0}.key https://{address}:7403/healthz",
            files.display()
        );
        wait_until(&format!("{host} to accept {certificate}: {accepted}"), super::DEADLINE, || {
            let ended = machines.run("you", &ask);
            // Exit code 7 would be a node that does not listen.
            if ended.success == accepted && ended.code != Some(7) {
                Seen::Done(())
            } else {
                Seen::Pending(ended.output)
            }
        })
        .unwrap();
    }
}
