//! The values in the files of `interlock setup`: the machines find each other, and each has only what is its own.

use super::tests::args;
use super::*;
use interlock_node::NodeConfig;
use interlock_signer::SignerConfig;
use interlock_tls::{certificates_in, facts_of, unix_seconds};
use std::os::unix::fs::PermissionsExt as _;
use std::time::SystemTime;

fn parsed<T: serde::de::DeserializeOwned>(args: &SetupArgs, file: &str) -> T {
    toml::from_str(&read_file(&args.dir.join(file)).unwrap()).unwrap()
}

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn all_machines_agree_on_the_cluster_and_its_addresses() {
    let scratch = tempfile::tempdir().unwrap();
    let mut args = args(scratch.path().join("cluster/"));
    let ids = [9, 2, 4, 5, 7];
    args.guards = ids.map(|id| format!("{id}=10.0.{id}.1,r{id}").parse().unwrap()).into();
    args.signers[1].region = Some("ams".to_owned());
    (args.longest_rtt_ms, args.data_dir) = (200, "/srv/data".into());
    run(&args).unwrap();
    let at = |port: u16| ids.map(|id| (id, format!("10.0.{id}.1:{port}")));
    let cluster = parsed::<NodeConfig>(&args, "guard-9/node.toml").cluster_id.unwrap();
    for id in ids {
        let node: NodeConfig = parsed(&args, &format!("guard-{id}/node.toml"));
        node.check().unwrap();
        let peers: Vec<_> =
            node.member.iter().map(|member| (member.id, member.peer_address.clone())).collect();
        let clients: Vec<_> =
            node.member.iter().map(|member| (member.id, member.client_address.clone())).collect();
        assert_eq!((peers, clients), (at(7400).into(), at(7401).into()));
        assert_eq!((node.node_id, node.cluster_id.as_ref()), (id, Some(&cluster)));
        assert_eq!((node.region, node.data_dir), (Some(format!("r{id}")), "/srv/data/node".into()));
        assert_eq!(node.timing.heartbeat_interval_ms, 300);
        assert!(node.listen.http.unwrap().ip().is_loopback(), "plain HTTP is for this machine only");
    }
    let signer: SignerConfig = parsed(&args, "signer-beta/signer.toml");
    signer.check().unwrap();
    let operator: crate::operator::OperatorConfig = parsed(&args, "operator-ops/operator.toml");
    for guards in [&signer.guards, &operator.guard] {
        assert_eq!(
            guards.iter().map(|guard| (guard.id, guard.address.clone())).collect::<Vec<_>>(),
            at(7401)
        );
    }
    assert_eq!((signer.region.as_deref(), &*signer.state_dir), (Some("ams"), Path::new("/srv/data/signer")));
    assert_eq!(signer.timing.attempt_timeout_ms, 800);
    assert!(signer.listen.http.unwrap().ip().is_loopback());
    let key = &signer.keys[0];
    assert_eq!(format!("{} {} {}", key.name, key.chain_id, key.nodes[0].name), "val my-chain-1 node-beta");

    args.dir = scratch.path().join("second");
    run(&args).unwrap();
    assert_ne!(parsed::<NodeConfig>(&args, "guard-9/node.toml").cluster_id, Some(cluster));
    assert_eq!(names(scratch.path()), ["cluster", "second"]);
}

#[test]
fn each_directory_has_the_certificate_of_its_owner_and_no_other_key() {
    let scratch = tempfile::tempdir().unwrap();
    let args = args(scratch.path().join("cluster"));
    run(&args).unwrap();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let days_left = |path: &Path| {
        let facts = facts_of(&certificates_in(&fs::read(path).unwrap()).unwrap()[0]).unwrap();
        (facts.until_unix_seconds - unix_seconds(SystemTime::now()) + 43_200) / 86_400
    };
    assert_eq!((mode(&args.dir), days_left(&args.dir.join("authority/ca.pem"))), (0o700, 3_650));
    for (directory, role, name, file) in [
        ("guard-2", Role::Node, "2", "node.toml"),
        ("signer-beta", Role::Signer, "beta", "signer.toml"),
        ("operator-ops", Role::Operator, "ops", "operator.toml"),
        ("viewer-watch", Role::Viewer, "watch", "operator.toml"),
    ] {
        let home = args.dir.join(directory);
        let (key, certificate) = (format!("{role}-{name}.key"), format!("{role}-{name}.pem"));
        let mut expected = vec![".gitignore", "ca.pem", &key, &certificate, file];
        expected.extend((role == Role::Operator).then_some("machines"));
        expected.sort_unstable();
        assert_eq!(names(&home), expected);
        assert_eq!(
            (mode(&home), mode(&home.join(&key)), days_left(&home.join(&certificate))),
            (0o700, 0o600, 30)
        );
        assert!(args.dir.join(AUTHORITY).join(&certificate).exists(), "a revocation needs it");
        let config: toml::Table = parsed(&args, &format!("{directory}/{file}"));
        let tls: interlock_client::TlsFiles = config["tls"].clone().try_into().unwrap();
        assert_eq!(tls.relative_to(&home).load().unwrap().identity(), &identity(name, role).unwrap());
    }
}

#[test]
fn the_server_for_bakers_listens_on_this_machine_only() {
    let text = config_files::baking_key(&"baker=NetXdQprcVkpaWU".parse().unwrap());
    let config: toml::Table = toml::from_str(&text).unwrap();
    assert_eq!(config["tezos"]["listen"].as_str(), Some("127.0.0.1:6732"));
}

/// The `signer.toml` of each of three machines that replace the signer of this file.
fn on_machines(name: &str, text: &str) -> [toml::Table; 3] {
    let scratch = tempfile::tempdir().unwrap();
    let mut args = args(scratch.path().join("cluster"));
    (args.guards, args.signers) = (Vec::new(), Vec::new());
    args.machines =
        ["a=10.1.1.1,fra", "b=10.2.2.1,ams", "c=fd00::3,par"].map(|text| text.parse().unwrap()).into();
    fs::write(scratch.path().join(name), text).unwrap();
    args.from = vec![scratch.path().join(name)];
    run(&args).unwrap();
    let node: NodeConfig = parsed(&args, "machine-b/node.toml");
    assert_eq!((node.region.as_deref(), &*node.member[1].peer_address), (Some("ams"), "10.2.2.1:7400"));
    ["a", "b", "c"].map(|name| parsed(&args, &format!("machine-{name}/signer.toml")))
}

/// The addresses in a list of sections, which may be absent.
fn addresses(sections: Option<&toml::Value>) -> Vec<&str> {
    let sections = sections.into_iter().flat_map(|sections| sections.as_array().unwrap());
    sections.map(|section| section["address"].as_str().unwrap()).collect()
}

fn horcrux(cosigners: &str, nodes: &str) -> String {
    format!(
        "signMode: threshold\nthresholdMode: {{threshold: 2, cosigners: {cosigners}}}\nchainNodes: {nodes}\n"
    )
}

#[test]
fn shards_keep_their_threshold_and_their_signers_find_each_other() {
    let nodes = "[{privValAddr: 'tcp://a.test:1'}, {privValAddr: 'tcp://b.test:1'}]";
    let signers = on_machines("config.yaml", &horcrux("[1, 2, 3]", nodes));
    let (a, b, c) = ("10.1.1.1:7405", "10.2.2.1:7405", "[fd00::3]:7405");
    let expected = [
        ("fra", "0.0.0.0:7405", [b, c], &["tcp://a.test:1"][..]),
        ("ams", "0.0.0.0:7405", [a, c], &["tcp://b.test:1"]),
        ("par", "[::]:7405", [a, b], &[]),
    ];
    for (signer, (region, listen, others, nodes)) in signers.iter().zip(expected) {
        assert_eq!(
            (signer["region"].as_str(), signer["listen"]["cosigners"].as_str()),
            (Some(region), Some(listen))
        );
        assert_eq!(addresses(signer.get("cosigner")), others);
        assert_eq!(addresses(signer["key"][0].get("node")), nodes);
        let store = &signer["key"][0]["store"];
        assert_eq!(
            (store["threshold"].as_integer(), store["file"].as_str()),
            (Some(2), Some("my-chain-1_shard.json"))
        );
    }
    for signer in on_machines("config.yaml", &horcrux("[1, 2, 3]", "[]")) {
        assert_eq!(addresses(signer["key"][0].get("node")), ["tcp://127.0.0.1:26659"]);
    }
    for signer in on_machines("config.yaml", &horcrux("[1, 2]", nodes)) {
        assert!(signer.get("cosigner").is_none() && signer["key"][0].get("store").is_none(), "{signer}");
    }
}

/// The sections for the only signer, and the remarks.
fn converted(name: &str, text: &str) -> (toml::Table, String) {
    let scratch = tempfile::tempdir().unwrap();
    fs::write(scratch.path().join(name), text).unwrap();
    let args = SetupArgs { keys: Vec::new(), from: vec![scratch.path().join(name)], ..args("".into()) };
    let keys = keys::plan(&args, &args.signers[..1]).unwrap();
    (toml::from_str(&keys.sections[0]).unwrap(), keys.remarks.join("\n"))
}

#[test]
fn each_chain_of_tmkms_gets_its_own_key_and_nodes() {
    let text = r#"
        chain = [{ id = "a-1" }, { id = "b-1" }, { id = "c-1" }]
        validator = [
            { chain_id = "b-1", addr = "wrong://x" },
            { chain_id = "b-1", addr = "tcp://b.test:1" },
            { chain_id = "a-1", addr = "tcp://a.test:1" },
        ]
        [providers]
        softsign = [{ chain_ids = ["b-1"], path = "b.key" }, { chain_ids = ["x-1", "a-1"], path = "a.key" }]
        yubihsm = [
            { auth = { key = 1 }, keys = [{ chain_ids = ["x-1"], key = 2 }] },
            { auth = { key = 3 }, keys = [{ chain_ids = ["y-1"], key = 4 }, { chain_ids = ["c-1"], key = 5 }] },
        ]
    "#;
    let (signer, remarks) = converted("tmkms.toml", text);
    for part in
        ["copy \"a.key\" to /etc/interlock/a-1.key", "copy \"b.key\" to /etc/interlock/b-1.key", "skipped"]
    {
        assert!(remarks.contains(part), "{part}: {remarks}");
    }
    let keys = &signer["key"];
    assert_eq!([0, 1].map(|at| addresses(keys[at].get("node"))), [["tcp://a.test:1"], ["tcp://b.test:1"]]);
    let store = &keys[2]["store"];
    assert_eq!((store["auth"]["key"].as_integer(), store["key"].as_integer()), (Some(3), Some(5)));
}

#[test]
fn a_key_of_cosmos_kms_stays_where_its_backend_has_it() {
    let convert = |key: &str| {
        converted("kms.yaml", &format!("chains: [{{id: a-1}}]\nkeys: [{{chain_ids: [a-1], {key}}}]"))
    };
    for algorithm in ["ed25519", "secp256k1"] {
        let (signer, _) = convert(&format!("key_file: k.json, algorithm: {algorithm}"));
        assert_eq!(signer["key"][0]["key_file"].as_str(), Some("a-1.key"));
    }
    for unusable in ["key_file: k.json, algorithm: other", "backend: tpm, module: m.so", "backend: awskms"] {
        let (signer, remarks) = convert(unusable);
        assert!(signer.is_empty() && remarks.contains("is not in signer.toml"), "{unusable}: {remarks}");
    }
    let token = "backend: pkcs11, key_file: old.json, module: m.so, token_label: t, key_label: k, key_id: ab";
    let expected: toml::Value = toml::from_str(
        "kind = 'pkcs11'\nmodule = 'm.so'\ntoken_label = 't'\nkey_label = 'k'\nkey_id = 'ab'\npin_file = 'a-1.pin'",
    )
    .unwrap();
    for pin in ["pin: sEcReT", "pin_file: p.txt"] {
        let (signer, remarks) = convert(&format!("{token}, pin_env: PIN, {pin}"));
        assert_eq!(signer["key"][0]["store"], expected);
        assert!(!remarks.contains("sEcReT"), "{remarks}");
    }
    let alias =
        "backend: awskms, key_id: 'arn:aws:kms:r:1:alias/val', profile: '', endpoint: 'https://kms.test'";
    let (signer, remarks) = convert(alias);
    let store = &signer["key"][0]["store"];
    assert_eq!((store["endpoint"].as_str(), store.get("profile")), (Some("https://kms.test"), None));
    assert!(remarks.contains("with the ARN of the key"), "an alias can move to another key: {remarks}");
}
