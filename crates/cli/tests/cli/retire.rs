//! `key retire` asks the witness first.

use crate::guard::{Guard, guard_section, tls};
use crate::support::Ended;
use interlock_client::{Channels, GuardClient, GuardEndpoint, LeaderClient, TlsFiles};
use interlock_core::{ClusterId, Incarnation};
use interlock_proto::v1::{self, Standing, witness_request::Seen};
use std::time::Duration;

const PUBLIC_KEY: &str = "jLkUSWVMpJ9OaiVN3Dr9TXmN8Pf0QHPmpKiS5kRb5TA=";
const DEADLINE: Duration = Duration::from_secs(30);

fn add_frozen(guard: &Guard, name: &str) {
    guard.json(&format!(
        "key add --name {name} --chain-id chain-{name} --public-key {PUBLIC_KEY} --signer alpha --at-height 7"
    ));
    guard.json(&format!("key freeze {name} --reason test"));
}

/// Reports as the witness of the signer, and then runs the command.
fn retire(guard: &Guard, name: &str, standing: Standing, options: &str) -> Ended {
    let key_id = hex::decode(guard.json(&format!("key show {name}"))["key_id"].as_str().unwrap()).unwrap();
    let report = v1::ChainReport { key_id, height: 9, standing: standing.into(), ..Default::default() };
    let [ca, cert, key] =
        ["pki/ca.pem", "pki/signer-alpha.pem", "pki/signer-alpha.key"].map(|it| guard.scratch.path(it));
    let cluster = ClusterId(hex::FromHex::from_hex(&guard.cluster_id).unwrap());

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let nodes = [GuardEndpoint { id: 1, address: guard.clients.clone() }];
        let channels = Channels::new(&nodes, &TlsFiles { ca, cert, key }.load().unwrap()).unwrap();
        let signer = GuardClient::new(LeaderClient::new(channels), cluster, Incarnation([1; 16]), DEADLINE);
        let request = v1::WitnessRequest { seen: Some(Seen::Chain(report)), ..Default::default() };
        signer.witness(request, tokio::time::Instant::now() + DEADLINE).await.unwrap().unwrap();
    });
    guard.scratch.run(&format!("key retire {name} --reason test --yes {options}"))
}

#[test]
fn a_validator_in_the_set_retires_only_after_an_export_of_its_last_signature() {
    let guard = Guard::start();
    guard.scratch.run("pki issue --dir pki --role operator --name team --key val*");
    guard.scratch.write("team.toml", &(tls("operator-team") + &guard_section(&guard.clients)));
    add_frozen(&guard, "val10");

    for (name, config) in [("val1", "--config operator.toml"), ("val2", "--config team.toml")] {
        let export = |name| {
            let ended = guard.scratch.run(&format!("key export {name} --form cometbft {config}"));
            assert_eq!(ended.code, 0, "{ended:?}");
        };
        let assert_refused = || {
            let ended = retire(&guard, name, Standing::InSet, config);
            for part in ["IL-0270", &format!("chain-{name}"), "misses every block", "--even-if-in-set"] {
                assert!(ended.code == 1 && ended.stderr.contains(part), "{part}: {ended:?}");
            }
            assert_eq!(guard.json(&format!("key show {name}"))["state"], "frozen");
        };
        add_frozen(&guard, name);
        export("val10");
        assert_refused();

        export(name);
        guard.json(&format!("key unfreeze {name} --reason test"));
        guard.json(&format!("key freeze {name} --reason test"));
        assert_refused();

        export(name);
        let ended = retire(&guard, name, Standing::InSet, config);
        assert!(ended.code == 0 && ended.stderr.contains("is retired"), "{ended:?}");
    }
}

#[test]
fn the_option_and_each_other_standing_let_a_key_retire() {
    let guard = Guard::start();
    for (name, standing, option) in [
        ("forced", Standing::InSet, "--even-if-in-set"),
        ("left", Standing::NotInSet, ""),
        ("jailed", Standing::Jailed, ""),
        ("unknown", Standing::Unspecified, ""),
    ] {
        add_frozen(&guard, name);
        // A repeat needs no option.
        for option in [option, ""] {
            let ended = retire(&guard, name, standing, &format!("{option} --config operator.toml"));
            assert_eq!(ended.code, 0, "{ended:?}");
        }
        assert_eq!(guard.json(&format!("key show {name}"))["state"], "retired");
    }
}
