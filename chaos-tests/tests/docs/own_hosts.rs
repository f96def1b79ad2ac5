//! Follows the page about a chain on its own hosts, without a login as root. Two pairs have the same third machine.

use std::fs;

use interlock_testkit::files::validator_key_file;
use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::until;
use interlock_toychain::SigningKey;

use super::{refuses, run, start_chain};
use crate::machines::Machines;
use crate::{page, validators};

const ADD: &str = "operating/many-chains.md#A split key";
const OLD_SHARES: &str = "operating/many-chains.md#After new shares";
const REMOVE: &str = "guide/add-a-chain.md#Remove a chain";
/// The hosts of juno1 and juno2, and the one that replaces the second.
const JUNO: [&str; 3] = ["guard-4", "delta", "guard-3"];
const OSMOSIS: [&str; 2] = ["guard-1", "guard-2"];
const CHECK: &str = "sh add-juno --check /var/lib/juno";

#[test]
fn chains_come_and_go_on_their_own_hosts() {
    crate::in_lab(walk);
}

fn walk(lab: Lab) {
    let machines = &Machines::new(lab, interlock().to_owned());
    run(machines, "you", "echo admin > ssh-user");
    let first = validators::start(machines, &validators::Key::write(machines, "alpha"));
    crate::install(machines, crate::FAR_APART);
    // Two split keys are enough work for a small machine.
    drop(first);
    let _juno = start_chain(machines, ("juno", 9), &JUNO, "127.0.0.1:26859");
    let _osmosis = start_chain(machines, ("osmosis", 8), &OSMOSIS, "127.0.0.1:26759");
    for (host, name) in [(JUNO[1], "juno"), (JUNO[2], "juno"), (OSMOSIS[1], "osmosis")] {
        validators::write_home(machines, (host, name), &format!("{name}-1"), &key_file(1), 0);
    }

    let blocks = page::blocks(&crate::read(ADD));
    assert_eq!(page::commands(&blocks[1..]), 3);
    run(machines, "you", &blocks[0].text);
    add(machines, &blocks[1].text.lines().collect::<Vec<_>>());
    add_second_pair(machines, &blocks);
    replace_and_renew(machines);

    let remove =
        crate::read(REMOVE).replace("remove val", "remove juno").replace("remove-val", "remove-juno");
    let blocks = page::blocks(&remove);
    assert_eq!(page::commands(&blocks), 2);
    refuses(machines, &blocks[0].text, "--even-if-in-set");
    run(machines, "you", CHECK);
    refuse_unknown_standing(machines, &blocks[0].text);
    keep_the_last_copy(machines, &format!("{} --even-if-in-set", blocks[0].text.trim()));
    for host in [JUNO[0], JUNO[2], "beta"] {
        assert_eq!(run(machines, host, "find /etc/interlock -name 'juno.*'"), "");
    }
    assert_eq!(machines.signers(), 4);
    run(machines, "you", "interlock key show juno | grep retired; sh add-osmosis --check /var/lib/osmosis");

    let destroy = "rm -rf osmosis.secrets; interlock apply osmosis.toml --remove osmosis
        sh remove-osmosis --reason test --even-if-in-set";
    refuses(machines, &format!("{destroy} --delete-without-copy"), "one run never destroys a key");
    run(machines, "you", &format!("{destroy}; ssh 10.2.5.1 test -e /etc/interlock/osmosis.share.json"));
    run(machines, "you", &format!("{destroy} --delete-without-copy"));
    assert_eq!(run(machines, "beta", "find /etc/interlock -name 'osmosis.*'"), "");
}

fn keep_the_last_copy(machines: &Machines, remove: &str) {
    let shares =
        || [JUNO[0], JUNO[2], "beta"].map(|host| machines.directory(host).join("juno.share.json").exists());
    run(
        machines,
        "you",
        "mv juno.secrets offline; mkdir juno.secrets; cp -r offline/shares/beta juno.secrets",
    );
    assert!(run(machines, "you", remove).contains("may be the last ones"));
    assert_eq!(shares(), [true; 3]);

    run(machines, "beta", "cp /etc/interlock/juno.share.json /etc/interlock/juno.share.json.old");
    for _ in 0..2 {
        run(machines, "you", &format!("{remove} --copy offline"));
    }
}

/// As in an incident: the key is frozen, and no witness runs.
fn refuse_unknown_standing(machines: &Machines, remove: &str) {
    run(machines, "you", "interlock key freeze juno --reason incident");
    for host in [JUNO[0], JUNO[2]] {
        run(machines, host, "systemctl stop interlock-signer");
    }
    let shown = || run(machines, "you", "interlock key show juno --output json");
    until("an unknown standing", || !shown().contains("\"in_set\""));
    refuses(machines, remove, "may be in the validator set of juno-1");
}

fn key_file(seed: u8) -> String {
    validator_key_file(&SigningKey::from_bytes(&[seed; 32]))
}

fn add(machines: &Machines, commands: &[&str]) {
    let &[write, add, check] = commands else { panic!("{commands:?}") };
    let calls = || fs::read_to_string(machines.home("you").join("ssh-calls")).unwrap();
    run(machines, "you", write);
    refuses(machines, &format!("{add} --authority absent"), "needs a certificate");
    refuses(machines, &add.replace("26857", "26757"), "Give a synced node of this chain");
    refuses(machines, &format!("{add} --at-hieght 5"), "--at-hieght");
    assert!(!machines.directory(JUNO[0]).exists(), "bad input changes no machine");

    refuses(machines, &add.replace("junod", "juno"), "no such unit");
    let port =
        |from, to| run(machines, JUNO[1], &format!("sed -i s/{from}/{to}/ /etc/interlock/signer.toml"));
    port(":7401", ":7409");
    refuses(machines, add, "no guard node answered");
    port(":7409", ":7401");
    run(machines, "you", "sed -i.right s/127.0.0.1:26857/10.2.8.1:26757/ keys.toml");
    refuses(machines, add, "correct its rpc_address");
    run(machines, "you", "mv keys.toml.right keys.toml");
    run(machines, "you", &format!("{add} --prepare"));
    refuses(machines, "sh add-juno --update", "is not added yet");
    assert_eq!(run(machines, "beta", "find /etc/interlock -name 'juno.*' ! -name '*.part'"), "");
    assert!(!calls().contains("disable --now junod"));

    run(machines, "you", add);
    let all = calls();
    let (_, after_stop) = all.split_once("disable --now junod").unwrap();
    assert!(after_stop.matches("\nssh ").count() == 10 && !after_stop.contains("cat >"), "{after_stop}");
    run(machines, "you", check);
    run(machines, "you", add);
    assert_eq!(calls().matches("disable --now junod").count(), 1, "a second run stops nothing");
    assert!(!calls().contains("root@"));
}

/// Its operator has no key of the CA, and another keys file.
fn add_second_pair(machines: &Machines, blocks: &[page::Block]) {
    let issue = "for name in osmosis1 osmosis2; do
        interlock pki issue --dir cluster/authority --role signer --name $name
        cp cluster/authority/signer-$name.* .; done";
    run(machines, "you", issue);

    let public_key = |seed| {
        serde_json::from_str::<serde_json::Value>(&key_file(seed)).unwrap()["pub_key"]["value"].to_string()
    };
    let changes = [
        ("juno", "osmosis"),
        ("osmosisd", "junod --authority absent"),
        ("keys.toml", "osmosis.toml"),
        (":268", ":267"),
        ("10.3.7.1", "10.1.1.1"),
        ("\"10.2.8.1", "\"10.2.2.1"),
        (&public_key(9), &public_key(8)),
    ];
    for block in blocks {
        run(
            machines,
            "you",
            &changes.iter().fold(block.text.clone(), |text, (old, new)| text.replace(old, new)),
        );
    }
}

fn replace_and_renew(machines: &Machines) {
    let update = "sh add-juno --update --home /var/lib/juno --service junod";
    run(machines, "you", "sed -i s/10.2.8.1/10.3.3.1/ keys.toml");
    refuses(machines, update, "answers from another machine");
    machines.destroy(JUNO[1]);
    until("the cluster to miss juno2", || machines.run("you", update).output.contains("revoke it first"));
    run(
        machines,
        "you",
        "interlock pki revoke --dir cluster/authority --role signer --name juno2; cp cluster/authority/ca.pem .",
    );
    run(machines, "you", &format!("{update}; {CHECK}"));
    run(machines, "beta", "grep CRL /etc/interlock/ca.pem");

    run(machines, "you", "sed -i.right 's/threshold = 2/threshold = 3/' keys.toml");
    refuses(machines, "sh add-juno --update", "add --new-shares");
    run(machines, "you", "mv keys.toml.right keys.toml");

    let read = || {
        ["juno.share.json", "signer-juno1.pem"]
            .map(|file| fs::read(machines.directory(JUNO[0]).join(file)).unwrap())
    };
    let before = read();
    let renew = "sed -i /juno/d machines; interlock pki renew --all --dir cluster/authority
        sh cluster/authority/install-renewed --listed; cp cluster/authority/signer-juno?.??? .";
    assert!(run(machines, "you", renew).contains("give cluster/authority/signer-juno1.pem"));
    run(machines, "you", &format!("sh add-juno --update --new-shares; {CHECK}"));
    assert!(before.iter().zip(read()).all(|(old, new)| *old != new));
    delete_old_shares(machines);
}

fn delete_old_shares(machines: &Machines) {
    let shows_problem = || machines.run("you", "interlock status").output.contains("old shares are still on");
    let old_shares = || {
        let on_hosts =
            [JUNO[0], JUNO[2], "beta"].map(|host| run(machines, host, "find /etc/interlock -name '*.old*'"));
        let own = run(machines, "you", "find juno.secrets -path '*.old-*' -name '*.json'");
        (on_hosts.concat() + &own).lines().count()
    };
    until("the problem", shows_problem);
    let blocks = page::blocks(&crate::read(OLD_SHARES));
    let &[copy, delete] = &blocks[0].text.lines().collect::<Vec<_>>()[..] else { panic!("two commands") };

    // The operator has the whole key and the old shares, but no new one.
    refuses(machines, delete, "has no copy of");
    run(machines, "you", &format!("{copy}; {copy}; mv juno.secrets/shares/beta away"));
    refuses(machines, delete, "has no copy of 10.2.5.1");
    run(machines, "you", "mv away juno.secrets/shares/beta");
    assert_eq!(old_shares(), 6);
    crate::git_takes_no_secret(machines);

    run(machines, "you", delete);
    assert_eq!(old_shares(), 0);
    until("the end of the problem", || !shows_problem());
}
