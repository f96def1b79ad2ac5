//! The limits of settings, and which settings fit together. Each check must reach every key, node and cosigner.

use super::*;
use std::collections::BTreeMap;

const HEAD: &str =
    "state_dir = 'state'\nguard = []\ntls = { ca = 'ca.pem', cert = 'a.pem', key = 'a.key' }\n";
const BAKER: &str =
    "[[key]]\nname = 'baker'\nprotocol = 'tezos'\nchain_id = 'NetXdQprcVkpaWU'\nkey_file = 'secret_keys'\n";
const LISTENS: &str = "[listen]\ncosigners = '127.0.0.1:7405'\n";

pub(super) fn parse(sections: &str) -> SignerConfig {
    toml::from_str(&format!("{HEAD}{sections}")).unwrap()
}

/// The error of the check, or an empty text.
fn problem(sections: &[&str]) -> String {
    parse(&sections.concat()).check().err().map(|error| error.to_string()).unwrap_or_default()
}

#[track_caller]
fn accepted(sections: &[&str]) {
    assert_eq!(problem(sections), "");
}

#[track_caller]
fn refused(sections: &[&str], part: &str) {
    let problem = problem(sections);
    assert!(problem.contains(part), "no {part:?} in {problem:?}");
}

fn node(name: &str, socket: &str) -> String {
    format!("[[key.node]]\nname = '{name}'\naddress = 'unix:///run/{socket}'\n")
}

pub(super) fn key(name: &str, nodes: usize) -> String {
    let nodes: Vec<String> = (0..nodes).map(|at| node(&format!("n{at}"), &format!("{name}-{at}"))).collect();
    format!("[[key]]\nname = '{name}'\nchain_id = 'chain-1'\nkey_file = '{name}.json'\n{}", nodes.concat())
}

fn split(name: &str, threshold: u16) -> String {
    let store = format!("{{ kind = 'share', file = 'share.json', threshold = {threshold} }}");
    format!("[[key]]\nname = '{name}'\nchain_id = 'chain-1'\nstore = {store}\n")
}

fn cosigner(name: &str) -> String {
    format!("[[cosigner]]\nname = '{name}'\naddress = '{name}:7405'\n")
}

#[test]
fn each_time_has_its_own_range() {
    for (field, min, max) in [
        ("heartbeat_interval_ms", 10_u64, 1_000),
        ("answer_deadline_ms", 200, 4_000),
        ("hold_ms", 0, 1_500),
        ("attempt_timeout_ms", 50, 3_000),
        ("redial_ms", 10, 500),
        ("probe_interval_ms", 50, 60_000),
        ("probe_timeout_ms", 50, 60_000),
        ("key_store_timeout_ms", 10, 4_000),
        ("restart_after_ms", 50, 86_400_000),
        ("program_timeout_ms", 200, 600_000),
    ] {
        for value in [min, max, max + 1].into_iter().chain(min.checked_sub(1)) {
            let mut times =
                BTreeMap::from([("answer_deadline_ms", 3_000), ("hold_ms", 0), ("attempt_timeout_ms", 50)]);
            times.insert(field, value);
            let config = parse(&format!("{}[timing]\n{}", key("a", 1), toml::to_string(&times).unwrap()));
            let expected =
                (value < min || value > max).then_some(TimingError { field, value, min, max }.into());
            assert_eq!(config.check().err(), expected, "{field} = {value}");
        }
    }
}

#[test]
fn each_time_is_read_from_its_own_setting() {
    let text = "heartbeat_interval_ms = 1\nattempt_timeout_ms = 2\nprobe_interval_ms = 3\nprobe_timeout_ms = 4\n\
        key_store_timeout_ms = 5";
    let timing: Timing = toml::from_str(text).unwrap();
    let times = [
        timing.heartbeat_interval(),
        timing.attempt_timeout(),
        timing.probe_interval(),
        timing.probe_timeout(),
        timing.key_store_timeout(),
    ];
    assert_eq!(times.map(|time| time.as_millis()), [1, 2, 3, 4, 5]);
}

#[test]
fn a_refused_rpc_address_does_not_show_its_secret() {
    for address in
        ["https://node/?key=s3cret", "tcp://node:26657/s3cret", "node/s3cret", "user:s3cret@node:26657"]
    {
        let error = parse(&format!("{}rpc_address = '{address}'\n", key("a", 1))).check().unwrap_err();
        let shown = format!("{error} {error:?}");
        assert!(shown.contains("key a, node n0: rpc_address") && !shown.contains("s3cret"), "{shown}");
    }
}

#[test]
fn every_key_and_every_node_is_checked() {
    let (a, b, c) = (key("a", 2), key("b", 2), key("c", 2));
    accepted(&[&a, &b, &c, &key("d", 8)]);
    refused(&[&a, &key("d", 9)], "key d has 9 nodes");
    refused(&[&a, &key("d", 0)], "key d has 0 nodes");
    refused(&[&a, &b, &a], "key a is configured twice");
    refused(&[&a, &b, &node("n0", "other")], "key b has two nodes named n0");
    refused(&[&a, &b, &c, &node("last", "a-1")], "keys c and a both have a node at unix:///run/a-1");
    accepted(&[&a, &node("again", "a-1")]);
    accepted(&[&a, &b, "rpc_address = 'http://[::1]:26657'\n"]);
    for address in ["node:26657", "http://node:26657/?page=1", "tcp://node:26657"] {
        refused(&[&a, &b, &format!("rpc_address = '{address}'\n")], "key b, node n1: rpc_address");
    }

    let mut config = parse(&key("a", 1));
    let first = config.keys.remove(0);
    for number in 0..=KEYS_MAX {
        let mut key = first.clone();
        key.name = format!("key-{number}").parse().unwrap();
        key.nodes[0].address = format!("unix:///run/{number}").parse().unwrap();
        config.keys.push(key);
    }
    assert_eq!(config.check(), Err(ConfigError::KeyCount { count: 1_001 }));
    config.keys.pop();
    assert_eq!(config.check(), Ok(()));
}

#[test]
fn a_region_is_a_short_label_and_metrics_stay_on_this_machine() {
    let key = key("a", 1);
    let region = |name: &str| format!("region = '{name}'\n");
    accepted(&[&region("EU-west_1.a"), &key]);
    accepted(&[&region(&"a".repeat(64)), &key]);
    refused(&[&region(&"a".repeat(65)), &key], "region");
    refused(&[&region("z\u{fc}rich"), &key], "region");
    for (address, is_local) in [("127.0.0.1", true), ("[::1]", true), ("192.0.2.1", false), ("[::]", false)] {
        let listen = format!("[listen]\nhttp = '{address}:7404'\n");
        assert_eq!(problem(&[&key, &listen]).is_empty(), is_local, "{address}");
        accepted(&[&key, &listen, "plain_http = true"]);
    }
}

#[test]
fn cosigners_need_a_split_key_and_a_split_key_needs_them() {
    let (beta, gamma) = (cosigner("beta"), cosigner("gamma"));
    let (whole, split) = (key("a", 1), split("b", 2));
    accepted(&[LISTENS, &beta, &gamma, &whole, &split]);
    refused(&[LISTENS, &beta, &gamma, &split, &key("a", 0)], "key a has 0 nodes");
    refused(&[LISTENS, &whole], "only for split keys");
    refused(&[&beta, &whole], "only for split keys");
    refused(&[&beta, &gamma, &whole, &split], "give [listen] cosigners");
    refused(&[LISTENS, &whole, &split], "split keys: key b");
    refused(&[LISTENS, &beta, &gamma, &beta, &split], "cosigner beta is configured twice");
    refused(
        &[LISTENS, &beta, &gamma.replace(":7405", ""), &split],
        "cosigner gamma: \"gamma\" is not host:port",
    );
    refused(&[LISTENS, &beta, &cosigner("gam_ma"), &split], "cosigner gam_ma: ");
}

#[test]
fn a_key_with_its_own_cosigners_counts_only_these() {
    let own =
        |names: &[&str]| names.iter().map(|name| cosigner(name).replace("[[", "[[key.")).collect::<String>();
    let (osmo, juno) = (split("osmo", 2) + &own(&["o1", "o2"]), split("juno", 2) + &own(&["j1", "j2"]));
    accepted(&[&osmo, &juno]);
    accepted(&[LISTENS, &cosigner("beta"), &cosigner("gamma"), &split("old", 2), &osmo, &juno]);
    refused(&[&osmo, &own(&["o3"])], "split keys: key osmo");
    refused(&[&osmo, &own(&["o1"])], "configured twice");
    refused(&[&key("a", 1), &own(&["o1"])], "key a is not split");
}

/// Two sets of signers without a common member could sign different messages.
#[test]
fn the_threshold_of_every_key_is_a_majority_of_all_signers() {
    for (others, allowed) in [(1, 2..=2), (2, 2..=3), (3, 3..=4), (4, 3..=5)] {
        let cosigners: Vec<String> = (0..others).map(|at| cosigner(&format!("signer-{at}"))).collect();
        let good = split("good", *allowed.end());
        for threshold in 1..=6 {
            let tried = split("tried", threshold);
            for [first, second] in [[&good, &tried], [&tried, &good]] {
                let problem = problem(&[LISTENS, &cosigners.concat(), first, second]);
                let expected = if allowed.contains(&threshold) { None } else { Some(true) };
                let found = (!problem.is_empty()).then(|| problem.contains("key tried"));
                assert_eq!(found, expected, "{threshold} of {}: {problem}", others + 1);
            }
        }
    }
}

#[test]
fn other_machines_reach_bakers_keys_only_with_authentication_or_on_request() {
    let public = "'edpkv45regue1bWtuHnCgLU8xWKLwa9qRqv4gimgJKro4LSc3C5VjV'";
    let https = |clients: &str| format!("https = {{ cert = 'c', key = 'k', {clients} }}");
    accepted(&[BAKER, "[tezos]\nlisten = '[::1]:6732'"]);
    for address in ["0.0.0.0", "[::]", "192.0.2.1"] {
        let open = format!("[tezos]\nlisten = '{address}:6732'\n");
        for unprotected in ["", "authorized_keys = []", &https("any_client = true")] {
            refused(&[BAKER, &open, unprotected], "any machine that reaches it could sign");
        }
        accepted(&[BAKER, &open, &format!("authorized_keys = [{public}]")]);
        accepted(&[BAKER, &open, &https("known_clients = 'f'")]);
        accepted(&[BAKER, &open, &https("client_ca = 'f'")]);
        refused(&[BAKER, &open, &format!("authorized_keys = [{public}, 'edpk']")], "not a public key");
    }
    let secret = "edsk4FTF78Qf1m2rykGpHqostAiq5gYW4YZEoGUSWBTJr2njsDHSnd";
    let problem = problem(&[BAKER, &format!("[tezos]\nauthorized_keys = ['{secret}']")]);
    assert!(problem.contains("this is a private key") && !problem.contains(secret), "{problem}");
}

#[test]
fn keys_of_bakers_and_of_cometbft_share_a_signer() {
    let comet = key("a", 1);
    for [first, second] in [[&*comet, BAKER], [BAKER, &*comet]] {
        accepted(&[first, second, "[tezos]"]);
        refused(&[first, second], "[tezos]: this section is absent");
        refused(&[first, second, "[tezos]\n[timing]\nredial_ms = 1"], "timing.redial_ms");
    }
    refused(&[&comet, "[tezos]"], "no key has protocol");
    let config = parse(&[&*comet, BAKER, "[tezos]"].concat());
    let (of_comet, of_baker) = (&config.keys[0], &config.keys[1]);
    assert_eq!(of_comet.chain(), ChainIdentity::Cometbft("chain-1".parse().unwrap()));
    assert_eq!(of_baker.chain(), ChainIdentity::Tezos("NetXdQprcVkpaWU".parse().unwrap()));
    assert!(matches!((&of_comet.place, &of_baker.place), (KeyPlace::File(_), KeyPlace::Octez(_))));
    assert_eq!(of_comet.undecided, Undecided::Automatic);
    let closed = TezosConfig {
        listen: "127.0.0.1:6732".parse().unwrap(),
        authorized_keys: Vec::new(),
        any_client: false,
        allow_list_known_keys: false,
        allow_to_prove_possession: false,
        https: None,
    };
    assert_eq!(config.tezos, Some(closed));
}

#[test]
fn paths_of_all_keys_and_sections_begin_at_the_configuration_file() {
    let sections = "[metrics]\ntoken_file = 'token'\n[tezos.https]\ncert = 'c'\nkey = 'k'\nclient_ca = 'ca'";
    let mut config = parse(&[&*key("a", 1), &key("b", 1), sections].concat());
    config.resolve_paths(Path::new("/etc/x"));
    assert_eq!(config.keys[1].key_file(), Some(Path::new("/etc/x/b.json")));
    assert_eq!((&*config.tls.ca, &*config.tls.key), (Path::new("/etc/x/ca.pem"), Path::new("/etc/x/a.key")));
    assert_eq!(config.metrics.token_file, Some("/etc/x/token".into()));
    let (cert, key, client_ca) = ("/etc/x/c".into(), "/etc/x/k".into(), Some("/etc/x/ca".into()));
    let expected = HttpsConfig { cert, key, known_clients: None, client_ca, any_client: false };
    assert_eq!(config.tezos.unwrap().https, Some(expected));
}
