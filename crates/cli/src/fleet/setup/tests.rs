//! The files of `interlock setup`: a start accepts them, and nothing is overwritten.

use super::*;
use crate::base::output::OutputFormat;
use std::path::PathBuf;

pub(super) fn args(dir: PathBuf) -> SetupArgs {
    let guard = |id: u64| GuardArg { id, host: format!("10.0.{id}.1"), region: Some(format!("r{id}")) };
    SetupArgs {
        dir,
        guards: (1..=3).map(guard).collect(),
        signers: ["alpha", "beta"].map(|name| name.parse().unwrap()).into(),
        machines: Vec::new(),
        operators: vec!["ops".to_owned()],
        viewers: vec!["watch".to_owned()],
        keys: vec!["val=my-chain-1".parse().unwrap()],
        split: false,
        from: Vec::new(),
        nodes: Vec::new(),
        longest_rtt_ms: 80,
        data_dir: "/var/lib/interlock".into(),
        valid_days: 30,
        output: OutputFormat::Table,
        one: args::OneMachineArgs {
            rehearse: false,
            restore: false,
            like: None,
            lost: Vec::new(),
            cosigners: Vec::new(),
            keys_file: None,
            backup: None,
            authority: PathBuf::new(),
            config: None,
        },
    }
}

/// The configurations that `setup --from` would write for this file.
pub(crate) fn configurations_from(path: &Path) -> Result<String, CliError> {
    let args = SetupArgs { from: vec![path.to_owned()], ..args("cluster".into()) };
    let shares = shares(&args, ClusterId([1; 16]), &args.signers, &keys::plan(&args, &args.signers)?)?;
    Ok(shares.into_iter().map(|share| share.text).collect())
}

#[test]
fn every_machine_gets_a_configuration_that_a_start_would_take() {
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().join("cluster");
    run(&args(directory.clone())).unwrap();
    crate::base::test_disk::assert_synced(scratch.path());
    for id in 1..=3 {
        let text = read_file(&directory.join(format!("guard-{id}/node.toml"))).unwrap();
        let config: interlock_node::NodeConfig = toml::from_str(&text).unwrap();
        config.check_members().unwrap();
        assert_eq!((config.node_id, config.member.len()), (id, 3));
        assert!(config.expected_cluster().unwrap().is_some());
    }
    for name in ["alpha", "beta"] {
        let text = read_file(&directory.join(format!("signer-{name}/signer.toml"))).unwrap();
        let config: interlock_signer::SignerConfig = toml::from_str(&text).unwrap();
        assert_eq!((config.guards.len(), config.keys.len()), (3, 1));
    }
    for person in ["operator-ops", "viewer-watch"] {
        let text = read_file(&directory.join(person).join("operator.toml")).unwrap();
        let config: crate::operator::OperatorConfig = toml::from_str(&text).unwrap();
        assert_eq!(config.guard.len(), 3);
    }
}

#[test]
fn a_baker_gets_a_server_and_its_key() {
    let scratch = tempfile::tempdir().unwrap();
    let mut args = args(scratch.path().join("cluster"));
    args.keys = vec!["baker=NetXdQprcVkpaWU".parse().unwrap()];
    run(&args).unwrap();
    let text = read_file(&args.dir.join("signer-alpha/signer.toml")).unwrap();
    let config: interlock_signer::SignerConfig = toml::from_str(&text).unwrap();
    config.check().unwrap();
    assert_eq!(config.keys[0].protocol, interlock_signer::KeyProtocol::Tezos);
}

#[tokio::test]
async fn a_machine_with_a_guard_node_and_a_signer_gets_one_directory() {
    let scratch = tempfile::tempdir().unwrap();
    let mut args = args(scratch.path().join("cluster"));
    args.guards.clear();
    args.signers.truncate(1);
    args.signers[0].name = "spare".to_owned();
    args.machines = ["a=10.1.1.1,fra", "b=10.2.2.1", "c=fd00::3"].map(|text| text.parse().unwrap()).into();
    run(&args).unwrap();
    for (id, name) in [(1, "a"), (2, "b"), (3, "c")] {
        let home = args.dir.join(format!("machine-{name}"));
        let config: interlock_node::NodeConfig =
            toml::from_str(&read_file(&home.join("node.toml")).unwrap()).unwrap();
        config.check_members().unwrap();
        let signer: interlock_signer::SignerConfig =
            toml::from_str(&read_file(&home.join("signer.toml")).unwrap()).unwrap();
        assert_eq!((config.node_id, config.member.len(), signer.guards.len()), (id, 3, 3));
        let listen = &config.listen;
        let ports = [Some(listen.peers), Some(listen.clients), listen.http, listen.https, signer.listen.http];
        let ports: BTreeSet<u16> = ports.iter().map(|address| address.unwrap().port()).collect();
        assert_eq!(ports.len(), 5, "both services run side by side");
        assert_ne!(config.data_dir, signer.state_dir);
        // Who controls this machine must not control the guard cluster.
        let operator = crate::operator::check(&home.join("operator.toml")).unwrap();
        assert!(operator.starts_with(&format!("viewer {name}")), "{operator}");
    }
    let spare = read_file(&args.dir.join("signer-spare/signer.toml")).unwrap();
    assert!(spare.contains("address = \"10.1.1.1:7401\""));
    assert!(args.dir.join("operator-ops/operator.toml").exists());
}

/// Bug: nodes with IPv6 addresses listened on IPv4 only.
#[test]
fn a_node_listens_where_the_others_are_told_to_come() {
    let scratch = tempfile::tempdir().unwrap();
    let mut args = args(scratch.path().join("cluster"));
    let hosts = ["10.0.1.1", "fd00:1::2", "guard-3.example.org"];
    args.guards = (1..).zip(hosts).map(|(id, host)| format!("{id}={host}").parse().unwrap()).collect();
    run(&args).unwrap();
    for (id, any) in [(1, "0.0.0.0"), (2, "[::]"), (3, "[::]")] {
        let text = read_file(&args.dir.join(format!("guard-{id}/node.toml"))).unwrap();
        let config: interlock_node::NodeConfig = toml::from_str(&text).unwrap();
        let listen = config.listen;
        let found = [listen.peers, listen.clients, listen.https.unwrap()].map(|address| address.to_string());
        assert_eq!(found, [7400, 7401, 7403].map(|port| format!("{any}:{port}")));
        assert_eq!(config.member[1].peer_address, "[fd00:1::2]:7400");
    }
}

/// The configurations for two signers that replace the signer of this file, and the remaining steps.
fn moved(name: &str, text: &str, key: Option<&str>) -> (Vec<interlock_signer::SignerConfig>, String) {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join(name);
    fs::write(&path, text).unwrap();
    let mut args = args(scratch.path().join("cluster"));
    args.keys = key.iter().map(|key| key.parse().unwrap()).collect();
    args.from = vec![path];
    let remarks = keys::plan(&args, &args.signers).unwrap().remarks.join("\n");
    run(&args).unwrap();
    let config = |name| {
        let text = read_file(&args.dir.join(format!("signer-{name}/signer.toml"))).unwrap();
        toml::from_str(&text).unwrap()
    };
    (["alpha", "beta"].map(config).into(), remarks)
}

/// Each key as `name chain_id key_file`, followed by its validator nodes as `name address`.
fn keys(config: &interlock_signer::SignerConfig) -> Vec<String> {
    let key = |key: &interlock_signer::KeyConfig| {
        let nodes = key.nodes.iter().map(|node| format!("; {} {}", node.name, node.address));
        let place = key.key_file().map_or("a store", |file| file.to_str().unwrap());
        format!("{} {} {place}{}", key.name, key.chain_id, nodes.collect::<String>())
    };
    config.keys.iter().map(key).collect()
}

#[test]
fn a_configuration_of_tmkms_is_taken_over() {
    let text = r#"
        chain = [{ id = "soft-1", key_format = { type = "hex" } }, { id = 'odd "1"' }, { id = "device-1" },
            { id = "ledger-1" }]
        [[validator]]
        chain_id = "soft-1"
        addr = "tcp://10.9.0.1:26659"
        secret_key = "identity.key"
        [[validator]]
        chain_id = "soft-1"
        addr = "noise://10.9.0.2:26659"
        [[providers.softsign]]
        chain_ids = ["soft-1"]
        key_type = "account"
        path = "/keys/account.key"
        [[providers.softsign]]
        chain_ids = ["soft-1", 'odd "1"']
        key_type = "consensus"
        path = "/keys/soft.key"
        [[providers.yubihsm]]
        adapter = { type = "usb", timeout_ms = 1000 }
        auth = { key = 4, password = "sEcReT" }
        keys = [{ chain_ids = ["device-1"], key = 7, type = "consensus" }]
        serial_number = "0012345678"
        [[providers.ledgertm]]
        chain_ids = ["ledger-1"]
    "#;
    let (signers, remarks) = moved("tmkms.TOML", text, Some("val=soft-1"));
    let odd = r#"odd--1- odd "1" odd--1-.key; node-"#;
    assert_eq!(
        keys(&signers[0]),
        [
            "val soft-1 soft-1.key; node-alpha tcp://10.9.0.1:26659".to_owned(),
            format!("{odd}alpha {}", "tcp://127.0.0.1:26659"),
            "device-1 device-1 a store; node-alpha tcp://127.0.0.1:26759".to_owned(),
        ]
    );
    assert!(keys(&signers[1])[0].ends_with("; node-beta tcp://127.0.0.1:26659"), "one signer for each node");
    for part in [
        "copy \"/keys/soft.key\" to /etc/interlock/soft-1.key",
        "noise://10.9.0.2:26659",
        "chain device-1: write the password from the old configuration into /etc/interlock/device-1.password",
        "yubihsm-connector",
        "chain ledger-1 is not in signer.toml",
    ] {
        assert!(remarks.contains(part), "{part}: {remarks}");
    }
    assert!(!remarks.contains("sEcReT"));
}

#[test]
fn a_configuration_of_horcrux_is_taken_over() {
    let text = "keyDir: /keys\nsignMode: threshold\nthresholdMode:\n  threshold: 2\n\
                \x20 cosigners: [{shardID: 1}, {shardID: 2}]\nchainNodes:\n\
                - privValAddr: tcp://a.test:1234\n- privValAddr: tcp://b.test:1234\n\
                - privValAddr: tcp://c.test:1234\n";
    let (signers, remarks) = moved("config.yaml", text, Some("val=joint-1"));
    let first = "val joint-1 a store; node-alpha tcp://a.test:1234; node2-alpha tcp://c.test:1234";
    assert_eq!(keys(&signers[0]), [first]);
    assert_eq!(keys(&signers[1]), ["val joint-1 a store; node-beta tcp://b.test:1234"]);
    assert!(remarks.contains("copy \"/keys/joint-1_shard.json\" of each cosigner"), "{remarks}");
    for (config, other) in signers.iter().zip(["beta", "alpha"]) {
        config.check().unwrap();
        let found: Vec<_> =
            config.cosigners.iter().map(|other| (other.name.as_str(), &*other.address)).collect();
        assert_eq!(found, [(other, &*format!("{other}:7405"))]);
    }
    let (signers, remarks) =
        moved("config.yaml", &text.replace("2}]", "2}, {shardID: 3}]"), Some("val=joint-1"));
    assert_eq!(keys(&signers[1]), ["val joint-1 joint-1.key; node-beta tcp://b.test:1234"]);
    assert!(
        signers[0].cosigners.is_empty() && remarks.contains("has 3 cosigners, but there are 2"),
        "{remarks}"
    );
    let (_, remarks) = moved("config.yaml", &text.replace("threshold\nt", "single\nt"), Some("val=joint-1"));
    assert!(remarks.contains("copy \"/keys/joint-1_priv_validator_key.json\""), "{remarks}");
}

/// Without quotes, YAML reads `no` and `1e3` as other types than text.
#[test]
fn a_configuration_of_cosmos_kms_is_taken_over() {
    let text = "chains: [{id: 1e3, state_file: s}, {id: no}, {id: other-1}, {id: token-1}, {id: bare-1}]\nvalidators:\n- chain_id: 1e3\n  \
                addr: tcp://a.test:1\n  reconnect: true\nkeys:\n- {chain_ids: [1e3, no], backend: file, \
                key_file: k.json}\n\
                - {chain_ids: [other-1], backend: tpm, key_file: x}\n\
                - {chain_ids: [token-1], backend: pkcs11, module: m.so, token_label: t, key_label: k, key_id: 01, \
                pin_file: pin.txt, algorithm: ed25519}\n\
                - {chain_ids: [bare-1], module: m.so, token_label: t, key_label: k, pin_env: PIN}\n";
    let (signers, remarks) = moved("kms.yaml", text, None);
    assert_eq!(
        keys(&signers[0]),
        [
            "1e3 1e3 1e3.key; node-alpha tcp://a.test:1",
            "no no no.key; node-alpha tcp://127.0.0.1:26659",
            "token-1 token-1 a store; node-alpha tcp://127.0.0.1:26759",
            "bare-1 bare-1 a store; node-alpha tcp://127.0.0.1:26859",
        ]
    );
    assert!(remarks.contains("copy \"pin.txt\" to /etc/interlock/token-1.pin"), "{remarks}");
    assert!(remarks.contains("chain other-1 is not in signer.toml"), "{remarks}");
}

#[test]
fn a_configuration_that_is_not_understood_is_refused_and_not_quoted() {
    let scratch = tempfile::tempdir().unwrap();
    for (name, text, key, part) in [
        ("a.toml", "password = \"sEcReT", None, "see line 1"),
        ("b.toml", "[[validator]]\nchain_id = 1", None, "tmkms.toml"),
        ("c.yaml", "pin: sEcReT\nkeys: sEcReT", None, "kms.yaml"),
        ("d.yaml", "chainNodes: []", None, "--key NAME=CHAIN_ID"),
        ("f.yaml", "signMode: sEcReT\nsignMode: single", None, "a field is repeated: see line 2"),
        ("g.yaml", "thresholdMode:\n  threshold: sEcReT", None, "a field of Horcrux"),
        ("j.yaml", "", None, "the file is empty"),
        ("k.yaml", "signMode:\u{a0}sEcReT", None, "no-break space"),
        ("h.yaml", "listenAddr: sEcReT\nchainNodes: []", None, "horcrux-proxy"),
        ("i.conf", "[[chain]]\nid = sEcReT", None, "tmkms.toml: see line 2"),
        ("e.yaml", "chains: [{id: a-1}]", Some("val=b-1"), "the chain b-1"),
    ] {
        let path = scratch.path().join(name);
        fs::write(&path, text).unwrap();
        let keys = key.iter().map(|key: &&str| key.parse().unwrap()).collect();
        let error =
            run(&SetupArgs { keys, from: vec![path], ..args(scratch.path().join("cluster")) }).unwrap_err();
        assert!(error.to_string().contains(part), "{name}: {error}");
        assert!(!format!("{error} {error:?}").contains("sEcReT"), "{error:?}");
    }
}

#[test]
fn keys_are_their_owners_alone_and_leave_the_authority() {
    use std::os::unix::fs::PermissionsExt as _;
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().join("cluster");
    run(&args(directory.clone())).unwrap();
    let mode = |path: &str| fs::metadata(directory.join(path)).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode("guard-1/node-1.key"), 0o600);
    assert_eq!(mode("signer-alpha"), 0o700);
    let left = fs::read_dir(directory.join(AUTHORITY)).unwrap();
    let keys: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    let keys: Vec<_> = keys.iter().filter(|name| name.to_string_lossy().ends_with(".key")).collect();
    assert_eq!(keys, ["ca.key"]);
}

#[test]
fn nothing_is_overwritten_and_a_failure_leaves_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let directory = scratch.path().join("cluster");
    fs::create_dir(&directory).unwrap();
    let error = run(&args(directory.clone())).unwrap_err();
    assert!(error.to_string().contains("exists already"), "{error}");
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);

    let nowhere = scratch.path().join("missing/cluster");
    run(&args(nowhere)).unwrap_err();
    assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), 1);
}

#[test]
fn what_cannot_be_a_cluster_is_refused_before_anything_is_made() {
    let scratch = tempfile::tempdir().unwrap();
    let refused = |change: &dyn Fn(&mut SetupArgs), part: &str| {
        let mut args = args(scratch.path().join("cluster"));
        change(&mut args);
        let error = run(&args).unwrap_err().to_string();
        assert!(error.contains(part), "{error}");
        assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), 0);
    };
    refused(&|args| args.guards.truncate(2), "there are 2");
    refused(&|args| args.guards.push("4=10.0.4.1".parse().unwrap()), "there are 4");
    refused(&|args| args.guards[2].host = "10.0.1.1".to_owned(), "its own ID and host");
    refused(&|args| args.operators.push("ops".to_owned()), "is repeated");
    for path in ["/a\"b", "/a\\b", "/a\nb"] {
        refused(&|args| args.data_dir = path.into(), "absolute");
    }
    refused(&|args| args.guards[1].id = 1, "its own ID and host");
    refused(&|args| args.guards[1].host = "10.0.1.1".to_owned(), "its own ID and host");
    refused(&|args| args.signers[1].name = "alpha".to_owned(), "is repeated");
    refused(&|args| args.signers[1].name = "a b".to_owned(), "a b");
    refused(&|args| args.keys.push("other=my-chain-1".parse().unwrap()), "a chain ID is repeated");
    refused(&|args| args.keys.push("val=other-1".parse().unwrap()), "key val is configured twice");
    refused(&|args| args.keys.push("baker=NetXdQprcVkpaWU".parse().unwrap()), "a Tezos key alone");
    refused(&|args| (args.split, args.keys) = (true, Vec::new()), "add --key");
    refused(&|args| (args.split, args.signers) = (true, args.signers[..1].into()), "2 to 7 signers");
    refused(&|args| args.nodes.push("x=tcp://a:1".parse().unwrap()), "no key for chain \"x\"");
    refused(&|args| args.data_dir = "var".into(), "absolute");
    refused(
        &|args| {
            args.guards.clear();
            args.machines =
                ["alpha=10.0.0.1", "b=10.0.0.2", "c=10.0.0.3"].map(|text| text.parse().unwrap()).into();
        },
        "is repeated",
    );
}
