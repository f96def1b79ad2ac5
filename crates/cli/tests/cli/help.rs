//! Help texts and usage errors. They are compared with a recorded file, because scripts and users rely on them.

use crate::support::{Scratch, golden};

/// In the order of the golden file.
const HELPS: &[&str] = &[
    "--help",
    "setup --help",
    "status --help",
    "pki --help",
    "pki init --help",
    "pki issue --help",
    "pki renew --help",
    "pki request --help",
    "pki submit --help",
    "pki sign --help",
    "pki revoke --help",
    "pki show --help",
    "node --help",
    "node format --help",
    "node start --help",
    "node recover --help",
    "node test-webhook --help",
    "signer --help",
    "signer enroll --help",
    "signer start --help",
    "signer doctor --help",
    "web3signer --help",
    "agent --help",
    "agent start --help",
    "agent check --help",
    "agent fence --help",
    "key --help",
    "key add --help",
    "key read-validator --help",
    "key check-stopped --help",
    "key list --help",
    "key show --help",
    "key explain --help",
    "key freeze --help",
    "key unfreeze --help",
    "key policy --help",
    "key signers --help",
    "key team --help",
    "key retire --help",
    "key remove --help",
    "key lift-quarantine --help",
    "key import --help",
    "key export --help",
    "key add-all --help",
    "key import-all --help",
    "key export-all --help",
    "key freeze-all --help",
    "key unfreeze-all --help",
    "apply --help",
    "key-file --help",
    "key-file encrypt --help",
    "key-file split --help",
    "key-file join --help",
    "key-file check-shares --help",
    "key-file reshare --help",
    "key-file create-shares --help",
    "failover --help",
    "announce --help",
    "automation --help",
    "automation pause --help",
    "automation resume --help",
    "drill --help",
    "events --help",
    "cluster --help",
    "cluster status --help",
    "cluster members --help",
    "cluster processes --help",
    "cluster restart --help",
    "cluster add --help",
    "cluster remove --help",
    "cluster replace --help",
    "cluster set-address --help",
    "audit --help",
    "audit tail --help",
    "audit verify --help",
    "audit export --help",
    "audit report --help",
    "cluster raise-rules --help",
    "cluster transfer-leader --help",
    "backup --help",
    "backup save --help",
    "backup verify --help",
    "backup restore --help",
    "restore --help",
    "doctor --help",
    "config --help",
    "config check --help",
    "plan --help",
    "bench --help",
    "bench approve --help",
    "bench burst --help",
    "bench failover --help",
    "bench reserve --help",
    "bench restart --help",
    "chaos --help",
    "chaos run --help",
    "chaos chain --help",
    "chaos presets --help",
    "chaos check --help",
    "explain --help",
    "demo --help",
    "dev --help",
    "completions --help",
    "man --help",
];

#[test]
fn help_of_every_command() {
    let transcript = Scratch::new().transcript(HELPS);
    for command in listed(&transcript) {
        assert!(HELPS.contains(&command.as_str()), "`{command}` is not frozen");
    }
    assert!(!transcript.contains("signature-tap"), "the tap is for tests only and must not be advertised");
    golden("help.txt", &transcript);
}

/// The help of every command that some help lists.
fn listed(transcript: &str) -> Vec<String> {
    let mut found = Vec::new();
    for help in transcript.split("$ interlock ").skip(1) {
        let (above, text) = help.split_once("--help\n").unwrap();
        let Some((_, commands)) = text.split_once("stdout: Commands:\n") else { continue };
        let names = commands
            .lines()
            .filter(|line| !line.ends_with(':') || *line == "stdout:")
            .map_while(|line| line.strip_prefix("stdout:   ")?.split(' ').next());
        found.extend(names.filter(|name| *name != "help").map(|name| format!("{above}{name} --help")));
    }
    found
}

#[test]
fn wrong_usage_exits_with_2_and_prints_nothing_on_stdout() {
    let lines = [
        "",
        "nod start",
        "report",
        "node start --log-format verse",
        "pki issue --dir pki --role node",
        "pki init --dir pki --valid-days 0",
        "key add --config o.toml --name val --chain-id c --public-key x --signer a --at-height minus-one",
        "failover val --config o.toml",
        "audit verify",
        "audit export --config o.toml --data-dir data",
        "audit export --data-dir data --node 1",
        "audit tail --config o.toml --limit 1001",
        "backup restore backup --config n.toml",
        "node recover --config n.toml --from old",
        "backup save --config o.toml --out new.backup --keep 1",
        "pki revoke --dir pki --cert old.pem --name alpha",
        "config check",
        "signer doctor",
        "completions dos",
        "key lift-quarantine val --config o.toml",
        "key lift-quarantine val --config o.toml --attestation a --comet-rpc http://h:1",
        "key lift-quarantine val --config o.toml --attestation a --blocks 10",
        "key lift-quarantine val --config o.toml --comet-rpc http://h:1 --blocks 9",
        "key lift-quarantine val --config o.toml --comet-rpc http://h:1 --blocks 1001",
    ];
    let scratch = Scratch::new();
    for line in lines {
        let ended = scratch.run(line);
        assert_eq!((ended.code, ended.stdout.as_str()), (2, ""), "{line}: {ended:?}");
    }
    golden("usage.txt", &scratch.transcript(&lines));
}
