//! Signers that fail, and their key stores, validator nodes and beacon nodes.

use super::{ALPHA, BETA, GAMMA, Problem};
use crate::beacon_node::epoch_now;
use crate::chain::{GENESIS_ROOT, ed25519, public_hex};
use crate::judge::BLOCK;
use crate::kinds::Kind;
use crate::world::World;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_testkit::ethereum::{Block, sign_path};
use interlock_testkit::http;
use interlock_testkit::http_server::{Request, Server, response};
use interlock_testkit::vault;
use interlock_testkit::wait::until;
use interlock_toychain::Signer as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};

const DAY_SECONDS: u64 = 86_400;

#[test]
fn a_standby_and_then_the_holder_fail() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.ends(&[Problem::NoHolder], |world| world.add_machine(ALPHA));
    world.raises(&[Problem::Paused], |world| drop(world.must("automation pause val --reason test")));
    world.add_machine(BETA);

    // The validator node of beta asks for none of these heights.
    world.raises_by_repeating(&[Problem::SignerBehind, Problem::NoStandby], World::sign_next);
    world.raises(&[Problem::SignerWithoutNode], |world| world.machines[BETA].client = None);
    world.raises(&[Problem::SignerDisconnected], |world| world.machines[BETA].kill());

    world.raises(&[Problem::HolderWithoutNode], |world| world.machines[ALPHA].client = None);
    world.raises(&[Problem::HolderSilent], |world| {
        world.machines[ALPHA].process.as_mut().unwrap().pause().unwrap();
    });
    world.raises(&[Problem::HolderGone], |world| world.machines[ALPHA].kill());
    world.raises(&[Problem::HolderNotHeard], World::restart_nodes);
}

#[test]
fn a_signer_has_keys_that_it_cannot_use() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.add_machine(ALPHA);
    world.sign_next();

    world.raises(&[Problem::KeysNotLoaded], |world| {
        let key = "[[key]]\nname = 'other'\nchain_id = 'other-1'\nkey_file = 'missing.json'\n";
        let node = format!(
            "[[key.node]]\nname = 'other'\naddress = 'unix://{}/other'\n",
            world.files.home.display()
        );
        world.edit("alpha/signer.toml", |text| text + key + &node);
        world.machines[ALPHA].process.as_mut().unwrap().hang_up().unwrap();
    });

    world.ends(&[Problem::SignerDisconnected], |world| world.add_machine(BETA));
    world.raises(&[Problem::SignerMisconfigured], |world| {
        world.must("key signers val --signer alpha --reason test");
    });
}

fn forward(request: &Request, server: SocketAddr) -> io::Result<String> {
    let head = format!("{} HTTP/1.1\r\nContent-Length: {}\r\n\r\n", request.what, request.body.len());
    let mut stream = TcpStream::connect(server)?;
    stream.write_all(&[head.as_bytes(), &request.body].concat())?;
    io::read_to_string(stream)
}

/// Gives later signers a Vault whose token lasts three more days, and cannot be renewed.
fn use_expiring_token(world: &mut World) {
    let transit = vault::start(ed25519().to_bytes()[0], &world.files.home.join("vault")).address;
    let server = Server::start(move |request| {
        if request.what != "GET /v1/auth/token/lookup-self" {
            return forward(request, transit).unwrap();
        }
        let token = json!({"ttl": 3 * DAY_SECONDS, "renewable": false, "path": "auth/token/create"});
        response("200 OK", &json!({"data": token}).to_string())
    });

    let settings = vault::store_settings(&server, &world.files.home.join("token")).unwrap();
    world.chain.secret = format!("[key.store]\n{settings}");
}

#[test]
fn a_key_store_becomes_slow_and_is_then_sealed() {
    let mut world = World::with_key(Kind::KeyStore, 1);
    // Blocks without a pause, so that the key store takes most of their time.
    let make_blocks = |world: &mut World| {
        for _ in 0..4 {
            world.height += 1;
            world.ask(&[ALPHA], world.height, BLOCK);
        }
    };
    world.add_machine(ALPHA);
    world.sign_next();
    world.must("automation pause val --reason test");

    use_expiring_token(&mut world);
    world.raises(&[Problem::TokenExpires], |world| world.add_machine(BETA));

    world.raises_by_repeating(&[Problem::TooSlow], |world| {
        world.files.write("vault", "350").unwrap();
        make_blocks(world);
    });

    world.files.write("vault", "sign").unwrap();
    world.raises(&[Problem::HolderUnfit, Problem::SignerUnfit], |world| {
        std::fs::remove_file(world.files.home.join("vault")).unwrap();
    });
}

/// Gives later signers their key in a stand-in for AWS KMS.
fn use_kms(world: &mut World) {
    let server = Server::start(|request| {
        let answer = match request.json()["Message"].as_str() {
            Some(message) => {
                json!({"Signature": BASE64.encode(ed25519().sign(&BASE64.decode(message).unwrap()).to_bytes())})
            }
            None => {
                let head = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";
                json!({"PublicKey": BASE64.encode([&head[..], ed25519().verifying_key().as_bytes()].concat())})
            }
        };
        response("200 OK", &answer.to_string())
    });

    let credentials = world.files.home.join("aws");
    std::fs::write(&credentials, "[default]\naws_access_key_id = TEST\naws_secret_access_key = test\n")
        .unwrap();
    std::fs::set_permissions(&credentials, std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
    world.chain.secret = format!(
        "[key.store]\nkind = 'aws_kms'\nkey_arn = 'arn:aws:kms:eu-central-1:123456789012:key/1'\n\
         endpoint = '{}'\ncredentials_file = '{}'",
        server.url(),
        credentials.display()
    );
}

#[test]
fn a_key_store_is_too_small_for_a_large_block() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    use_kms(&mut world);
    world.add_machine(ALPHA);
    world.sign_next();

    world.raises(&[Problem::StoreTooSmall], |world| {
        // The sizes of celestia-core 0.40.8 for an empty block, and for 150 transactions.
        let node = world.machines[ALPHA].client.as_ref().unwrap();
        node.announce(332).unwrap();
        assert!(node.announce(6_632).unwrap_err().to_string().contains("at most 4096 bytes"));
        world.sign_next();
    });
}

#[test]
fn the_cosigners_of_a_split_key_fail() {
    let mut world = World::with_key(Kind::Split, 1);
    for index in [ALPHA, BETA, GAMMA] {
        world.add_machine(index);
    }
    world.is_well();

    world.raises(&[Problem::SharesMissing], |world| world.machines[GAMMA].kill());
    world.raises(&[Problem::TooFewShares], |world| world.machines[BETA].kill());
}

#[test]
fn old_shares_stay_until_the_new_ones_work_and_have_copies() {
    let mut world = World::with_key(Kind::Split, 1);
    let all = [ALPHA, BETA, GAMMA];
    all.into_iter().for_each(|index| world.add_machine(index));
    world.is_well();

    world.raises(&[Problem::OldShares], |world| {
        all.into_iter().for_each(|index| world.machines[index].stop());
        let reshare = |name| format!("key-file reshare --key val --config {name}/signer.toml");
        let mut running =
            ["alpha", "beta", "gamma"].map(|name| world.command(&reshare(name)).spawn().unwrap());
        assert!(running.iter_mut().all(|process| process.wait().unwrap().success()));
        all.into_iter().for_each(|index| world.start_machine(index));
    });

    let delete = |world: &World, name: &str, copy: &str| {
        let digest = hex::encode(Sha256::digest(world.read(&format!("shares/{name}/{copy}"))));
        format!(
            "key-file check-shares --key val --config {name}/signer.toml --wait 5 --delete-old-shares {digest}"
        )
    };
    world.is_refused(&delete(&world, "alpha", "share.json.old"));
    world.machines[GAMMA].kill();
    assert!(!world.run(&delete(&world, "alpha", "share.json")).status.success());
    assert!(world.files.home.join("shares/alpha/share.json.old").exists());
    world.start_machine(GAMMA);

    world.files.write("shares/alpha/share.json.old2", "another secret").unwrap();
    world.ends(&[Problem::OldShares], |world| {
        for name in ["alpha", "beta", "gamma"] {
            until("the deletion", || world.run(&delete(world, name, "share.json")).status.success());
        }
    });
    assert_eq!(world.read("shares/alpha/share.json.old2"), "another secret");
    world.is_well();
}

#[test]
fn the_beacon_nodes_of_a_signer_disagree_and_fail() {
    let mut world = World::with_key(Kind::Ethereum, 1);
    world.add_machine(ALPHA);
    world.sign_next();

    // An epoch of this network takes a second.
    let epoch = epoch_now() + 100 * DAY_SECONDS;
    world.raises(&[Problem::ForkUnprepared], |world| {
        world.chain.beacon_nodes[0].view.lock().gloas_epoch = Some(epoch);
    });
    world.raises(&[Problem::ForkEpochDiffers], |world| {
        world.chain.beacon_nodes[1].view.lock().gloas_epoch = Some(epoch + 1);
    });
    let lose_execution_client =
        |world: &World, is_lost| world.chain.beacon_nodes[1].view.lock().el_offline = is_lost;
    world.raises(&[Problem::BeaconsBlind], |world| lose_execution_client(world, true));
    world.ends(&[Problem::BeaconsBlind], |world| lose_execution_client(world, false));
    world.raises(&[Problem::BeaconsBlind], |world| {
        world.chain.beacon_nodes.iter().for_each(|node| node.view.lock().is_syncing = true);
    });

    world.raises(&[Problem::NoSigner], |world| world.machines[ALPHA].kill());
}

#[test]
fn the_operator_of_a_running_signer_allows_an_exit_and_a_fee_recipient() {
    let mut world = World::with_key(Kind::Ethereum, 1);
    world.add_machine(ALPHA);
    world.sign_next();
    let (key, [ours, other]) =
        (public_hex(Kind::Ethereum), ["11", "22"].map(|byte| format!("0x{}", byte.repeat(20))));
    let ask = |world: &World, request: &Value| {
        http::post(world.machines[ALPHA].address, &sign_path(&key), &request.to_string()).unwrap()
    };
    let set = |world: &mut World, old: &str, new: &str| {
        world.edit("alpha/signer.toml", |text| text.replace(old, new))
    };

    // The refusal has the very line that allows the exit.
    let fork_info = &Block { slot: 1, proposer: 0, parent: 1 }.request(GENESIS_ROOT)["fork_info"];
    let exit = json!({"type": "VOLUNTARY_EXIT", "fork_info": fork_info, "voluntary_exit": {"epoch": "1", "validator_index": "0"}});
    let refusal: Value = serde_json::from_str(&ask(&world, &exit).body).unwrap();
    let (_, advice) = refusal["error"].as_str().unwrap().split_once(" set ").unwrap();
    let (line, _) = advice.split_once(" in [ethereum]").unwrap();
    set(&mut world, "[ethereum]", &format!("[ethereum]\n{line}\nfee_recipients_file = 'recipients'"));
    world.raises(&[Problem::SignerMisconfigured], |world| assert_eq!(ask(world, &exit).code(), 403));
    let config = world.files.home.join("alpha/signer.toml");
    let doctor = world.run(&format!("signer doctor --offline --config {}", config.display()));
    assert!(String::from_utf8_lossy(&doctor.stderr).contains("fee_recipients_file"), "{doctor:?}");

    let list = world.files.home.join("alpha/recipients");
    world.ends(&[Problem::SignerMisconfigured], |_| std::fs::write(&list, format!("{key} {ours}")).unwrap());
    assert_eq!(ask(&world, &exit).code(), 200);

    let message = json!({"fee_recipient": other, "gas_limit": "60000000", "timestamp": "1", "pubkey": key});
    let registration = json!({"type": "VALIDATOR_REGISTRATION", "validator_registration": message});
    world.raises(&[Problem::FeeRecipientRefused], |world| assert_eq!(ask(world, &registration).code(), 403));
    let status = String::from_utf8(world.run("status").stdout).unwrap();
    assert!(status.contains(&format!("{other} instead of {ours}")), "{status}");

    world.ends(&[Problem::FeeRecipientRefused], |_| {
        std::fs::write(&list, format!("{key} {ours} {other}")).unwrap()
    });
    assert_eq!(ask(&world, &registration).code(), 200);

    // Without HTTPS, the signer would not start again with this setting.
    world.files.write("alpha/clients", "").unwrap();
    world.raises(&[Problem::SignerMisconfigured], |world| set(world, line, "exit_clients = 'clients'"));
}

#[test]
fn a_client_of_another_fork_asks_and_a_validator_is_slashed() {
    let mut world = World::with_key(Kind::Ethereum, 1);
    world.add_machine(ALPHA);
    world.sign_next();
    let propose = |world: &World, version: &str| {
        let mut request = Block { slot: world.height, proposer: 0, parent: 1 }.request(GENESIS_ROOT);
        request["beacon_block"]["version"] = version.into();
        let path = sign_path(&public_hex(Kind::Ethereum));
        http::post(world.machines[ALPHA].address, &path, &request.to_string()).unwrap().code()
    };
    world.raises(&[Problem::SignerCannotRead], |world| assert_eq!(propose(world, "HEZE"), 400));
    world.ends(&[Problem::SignerCannotRead], |world| assert_ne!(propose(world, "FULU"), 400));

    // The witness reads on where it stopped, so the time without a signer is in the report.
    let attestations = |world: &World, least: u64| {
        until("recorded epochs", || {
            let report = world.run("audit report --from 2020-01-01 --to 2100-01-01 --output json");
            let report: Value = serde_json::from_slice(&report.stdout).unwrap();
            let set = report["ethereum"][0].clone();
            if set["attestations"]["missed"].as_u64() >= Some(least) { Ok(set) } else { Err(set.to_string()) }
        })
    };
    let missed = attestations(&world, 1)["attestations"]["missed"].as_u64().unwrap();
    world.machines[ALPHA].kill();
    let stopped = epoch_now();
    until("some epochs", || epoch_now() > stopped + 3);
    world.start_machine(ALPHA);
    assert_eq!(attestations(&world, missed + 6)["outages"].as_array().unwrap().len(), 1);

    let retired = world.run("key retire val --reason mistake --yes");
    assert!(String::from_utf8_lossy(&retired.stderr).contains("IL-0270"), "{retired:?}");

    // One node is enough for the alarm, but not for a freeze.
    let slash = |world: &World, node: usize| world.chain.beacon_nodes[node].view.lock().slashed = [0].into();
    world.raises(&[Problem::Slashed], |world| slash(world, 0));
    world.raises(&[Problem::Frozen], |world| slash(world, 1));
}
