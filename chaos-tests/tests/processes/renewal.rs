//! A fleet with two teams and a split key renews all its certificates twice, while its chain runs.

use base64::Engine as _;
use interlock_testkit::cluster::{KEY_NAME, NODE_IDS};
use interlock_testkit::ports::free_port;
use interlock_testkit::process::run_to_end;
use interlock_testkit::program::interlock;
use interlock_toychain::Event;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio::sync::broadcast::error::RecvError;

use crate::world::{THREE_SIGNERS, World};

/// The first test vector of RFC 8032.
const GREEN_KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

fn run(world: &World, line: &str) -> Value {
    let line = format!("{line} --output json");
    world.cluster.operate_json(&line.split_whitespace().collect::<Vec<_>>()).unwrap()
}

/// The serial number that each process reports.
fn serials(world: &mut World) -> BTreeSet<String> {
    world.wait("all seven processes", |world| {
        let all = run(world, "cluster processes");
        let serials = all.as_array().unwrap().iter().filter_map(|it| it["certificate_serial"].as_str());
        let serials: BTreeSet<String> = serials.map(str::to_owned).collect();
        if serials.len() == 7 { Ok(serials) } else { Err(all.to_string()) }
    })
}

fn files_in(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

/// Each key that a process has made is in its own file, and in no other: no log, no backup, and not at the CA.
fn assert_no_key_has_left(directory: &Path) {
    // Most of a log segment is zeros.
    let read = |path: PathBuf| {
        let mut bytes = std::fs::read(&path).ok()?;
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0)? + 1);
        Some((bytes, path))
    };
    let files: Vec<_> =
        files_in(directory).into_iter().filter(|path| path.is_file()).filter_map(read).collect();
    let kept: Vec<_> = files.iter().filter(|(_, path)| path.ends_with("certificates")).collect();
    assert_eq!(kept.len(), 7);

    for (bytes, home) in kept {
        let text = String::from_utf8_lossy(bytes);
        let keys: Vec<&str> = text.split("-----BEGIN PRIVATE KEY-----\n").skip(1).collect();
        assert!(!keys.is_empty(), "{home:?}");
        for key in keys {
            let der =
                base64::prelude::BASE64_STANDARD.decode(key.split("-----").next().unwrap().replace('\n', ""));
            // The secret number of P-256 in PKCS #8, and the part of the PEM that follows only from it.
            let (der, pem) = (der.unwrap(), &key.as_bytes()[48..64]);
            for (other, path) in files.iter().filter(|(_, path)| path != home) {
                let has = |secret: &[u8]| other.windows(secret.len()).any(|window| window == secret);
                assert!(!has(&der[36..68]) && !has(pem), "{path:?} has a key of {home:?}");
            }
        }
    }
}

#[test]
fn a_fleet_renews_all_certificates_twice_and_misses_no_block() {
    // Other tests share the processors, so only a vote that is lost counts, and no late one.
    let patient = |chain: &mut interlock_toychain::ChainConfig| chain.precommit_wait_ms = 20_000;
    let mut world =
        World::configured(interlock(), THREE_SIGNERS.len(), &THREE_SIGNERS, "stalled_ms = 0", patient);
    world.cluster.split_key(2, &[]).unwrap();
    world.cluster.start_all().unwrap();

    let (pki, backup) = (world.directory().join("pki"), world.directory().join("backup"));
    let (pki, backup) = (pki.display(), backup.display());
    for (team, key) in [("blue", KEY_NAME), ("green", "green")] {
        let line = format!("pki issue --dir {pki} --role operator --name {team} --key {key}");
        run_to_end(Command::new(interlock()).args(line.split(' '))).unwrap();
    }
    run(
        &world,
        &format!(
            "key add --name green --protocol generic --chain-id green --public-key {GREEN_KEY} --signer green-a --never-signed --yes"
        ),
    );
    let sections = format!(
        "[generic]\nlisten = '127.0.0.1:{}'\n[[key]]\nname = 'green'\nprotocol = 'generic'\nchain_id = 'green'\npublic_key = '{GREEN_KEY}'\n",
        free_port().unwrap()
    );
    world.cluster.add_signer("green-a", &sections).unwrap();
    world.cluster.start_signer("green-a").unwrap();

    world.begin();
    world.sign_on(3);
    let mut events = world.chain().events();
    let missed = world.runtime.spawn(async move {
        let mut missed = Vec::new();
        loop {
            match events.recv().await {
                Ok(Event::HeightMissed { height }) => missed.push(height),
                Ok(_) => {}
                Err(RecvError::Closed) => return missed,
                Err(RecvError::Lagged(_)) => panic!("events of the chain are lost"),
            }
        }
    });

    let mut old = BTreeSet::new();
    for _ in 0..2 {
        old.extend(serials(&mut world));
        let answer = run(&world, &format!("pki sign --all --dir {pki} --wait 120"));
        assert_eq!(answer["signed"].as_array().unwrap().len(), 8, "{answer}");
        assert!(serials(&mut world).is_disjoint(&old));
        world.sign_on(3);
    }
    run(&world, &format!("backup save --out {backup}"));
    world.cluster.must_run().unwrap();
    world.stop_chain();
    assert_eq!(world.runtime.block_on(missed).unwrap(), [0; 0]);
    assert_no_key_has_left(world.directory());

    // The files of each host still have the first certificate.
    let new = serials(&mut world);
    for (id, signer) in NODE_IDS.into_iter().zip(THREE_SIGNERS) {
        world.cluster.kill_signer(signer).unwrap();
        world.cluster.kill_node(id).unwrap();
    }
    world.cluster.start_nodes().unwrap();
    THREE_SIGNERS.iter().for_each(|signer| world.cluster.start_signer(signer).unwrap());
    assert_eq!(serials(&mut world), new);
}
