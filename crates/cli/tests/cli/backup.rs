//! Backups, and clusters restored from them. A restored cluster never contradicts signatures that are newer than the
//! backup.

use crate::guard::{Guard, Running, guard_section, tls, write_node};
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_testkit::http_server::{Server, response};

/// A guard cluster whose key has signed, a backup of it, and signatures after the backup.
struct Disaster {
    guard: Guard,
    standby: Validator,
}

impl Disaster {
    /// The backup contains height 8. Afterwards the key signs block 1 at heights 9 to 13, and all processes end.
    fn strike() -> Self {
        let mut guard = Guard::start();
        let scratch = &guard.scratch;
        assert_eq!(scratch.run("pki issue --dir pki --role signer --name beta").code, 0);
        let public = write_key(scratch, "key.json", 1);
        let add =
            format!("key add --config operator.toml --name val --chain-id {CHAIN} --public-key {public}");
        let added = scratch.run(&format!("{add} --signer alpha --signer beta --at-height 7"));
        assert_eq!(added.code, 0, "{added:?}");
        let (mut primary, standby) = (Validator::bind(), Validator::bind());
        for (signer, validator) in [("alpha", &primary), ("beta", &standby)] {
            write_signer(scratch, signer, &guard.guards(), validator);
            let enrolled = scratch.run(&format!("signer enroll --config {signer}.toml"));
            assert_eq!(enrolled.code, 0, "{enrolled:?}");
        }
        let alpha = Running::start(scratch, "signer start --config alpha.toml", "alpha.log");
        primary.accept();
        guard.wait_for_holder("alpha");
        assert_eq!(primary.prevote(8, 1), Ok(()));
        let saved = guard.json("backup save --out backup");
        assert_eq!((&saved["cluster_id"], &saved["keys"]), (&guard.cluster_id.clone().into(), &1.into()));
        for height in 9..=13 {
            assert_eq!(primary.prevote(height, 1), Ok(()));
        }
        drop(alpha);
        drop(guard.node.take());
        Self { guard, standby }
    }

    /// Restores the backup, and lets beta sign without a report of alpha.
    fn restore(&mut self, floors: &str) -> (Running, String) {
        let cluster_id = self.create_cluster(floors);
        let lost = self.guard.lost_signers();
        (self.lift(&lost), cluster_id)
    }

    /// Restores the backup with these options about later signatures, and starts the new cluster. Then beta, which
    /// never signed, enrolls there.
    fn create_cluster(&mut self, floors: &str) -> String {
        let Self { guard, standby } = self;
        let scratch = &guard.scratch;
        guard.clients = write_node(scratch, "restored", 1, "data-restored", &[1]);
        let restore = "backup restore backup --config restored.toml --reason disaster";
        let restored = scratch.run(&format!("{restore} {floors}"));
        assert_eq!(restored.code, 0, "{restored:?}");
        let cluster_id = restored.stdout.trim().to_owned();
        assert!(cluster_id.len() == 32 && cluster_id != guard.cluster_id, "{restored:?}");
        scratch.write("operator.toml", &(tls("operator-ops") + &guard_section(&guard.clients)));
        guard.node = Some(Running::start(scratch, "node start --config restored.toml", "restored.log"));
        guard.wait_for_leader();
        assert_eq!(guard.json("cluster status")["cluster_id"], cluster_id);

        let key = guard.json("key show val");
        assert_eq!((&key["state"], &key["holder"]), (&"quarantined".into(), &serde_json::Value::Null));
        write_signer(scratch, "beta", &guard.guards(), standby);
        let repinned = scratch.run("signer enroll --repin --config beta.toml");
        assert!(repinned.code == 0 && repinned.stderr.contains(&cluster_id), "{repinned:?}");
        guard.refused("signer enroll --repin --config beta.toml", 2, "IL-0031");
        cluster_id
    }

    /// Lifts the quarantine with these options. Beta takes the lease.
    fn lift(&mut self, options: &str) -> Running {
        let Self { guard, standby } = self;
        let scratch = &guard.scratch;
        guard.json(&format!("key lift-quarantine val --attestation fenced {options}"));
        let beta = Running::start(scratch, "signer start --config beta.toml", "beta.log");
        standby.accept();
        // A signer takes the lease when its validator node asks near the newest height. The answer does not matter
        // here.
        let _asked = standby.prevote(12, 2);
        guard.wait_for_holder("beta");
        beta
    }
}

#[test]
fn a_restored_old_backup_does_not_sign_what_contradicts_later_signatures() {
    let mut disaster = Disaster::strike();
    let floors = "--watermark state-alpha/val.watermark --watermark state-beta/val.watermark";
    let cluster_id = disaster.create_cluster(floors);
    let _beta = disaster.lift("");
    let standby = &mut disaster.standby;
    let refused = standby.prevote(13, 2).unwrap_err();
    assert!(refused.contains("R11 NoConflict") || refused.contains("S7"), "{refused}");
    assert_eq!(standby.prevote(13, 1), Ok(()), "the chain may wait for this vote");
    assert!(standby.prevote(12, 2).is_err());
    assert_eq!(standby.prevote(14, 2), Ok(()));
    // Alpha still trusts only the old cluster, so it cannot sign until an operator enrolls it in the new one.
    let (guard, primary) = (&disaster.guard, Validator::bind());
    write_signer(&guard.scratch, "alpha", &guard.guards(), &primary);
    let _alpha = Running::start(&guard.scratch, "signer start --config alpha.toml", "alpha-again.log");
    guard.wait_for_log("alpha-again.log", &cluster_id);
}

/// With a signing history that is too low, the restored cluster approves a second block. So a restore needs the right
/// floors.
#[test]
fn the_backup_by_itself_would_have_double_signed() {
    let mut disaster = Disaster::strike();
    let line = "{\"name\":\"val\",\"protocol\":\"cometbft\",\"at_height\":9,\"by_hand\":true}\n";
    disaster.guard.scratch.write("claims", line);
    let (_beta, _) = disaster.restore("--claims claims");
    assert!(disaster.standby.prevote(9, 2).is_err(), "the line excludes height 9");
    assert_eq!(disaster.standby.prevote(13, 2), Ok(()), "alpha signed block 1 here");
}

/// The same signing history is harmless if alpha is not lost.
#[test]
fn the_report_of_a_signer_corrects_a_history_that_is_too_low() {
    let mut disaster = Disaster::strike();
    let line = "{\"name\":\"val\",\"protocol\":\"cometbft\",\"at_height\":9,\"by_hand\":true}\n";
    disaster.guard.scratch.write("claims", line);
    let cluster_id = disaster.create_cluster("--claims claims");
    let guard = &disaster.guard;
    let lift =
        |options: &str| format!("key lift-quarantine {options} --attestation fenced --config operator.toml");
    let waits = guard.scratch.run(&lift("val"));
    assert!(waits.code == 0 && waits.stderr.contains("--repin`: alpha."), "{waits:?}");
    let all = lift(&format!("--all --cluster-id {cluster_id}"));
    guard.refused(&all, 1, "IL-0250");
    let old_script = lift(&format!("val --lost-signer alpha --cluster-id {}", guard.cluster_id));
    assert!(guard.refused(&old_script, 2, "IL-0005").contains(&cluster_id));

    write_signer(&guard.scratch, "alpha", &guard.guards(), &Validator::bind());
    assert_eq!(guard.scratch.run("signer enroll --repin --config alpha.toml").code, 0);
    // The watermarks of all signers replace the history. A script that saw the lift succeed does not repeat it.
    assert_eq!(guard.json("key show val")["state"], "active");
    let _beta = disaster.lift("");
    assert!(disaster.standby.prevote(13, 2).is_err());
    assert_eq!(disaster.standby.prevote(14, 2), Ok(()));
}

/// The script that added the key to the old cluster still contains the old height.
#[test]
fn a_key_that_is_added_after_a_restore_needs_a_word_on_the_old_cluster() {
    let mut guard = Guard::start();
    let add = |name: &str, number: u8, options: &str| {
        let public = write_key(&guard.scratch, &format!("{name}.json"), number);
        let key = format!("--name {name} --chain-id {name} --public-key {public} --signer alpha");
        format!("key add --config operator.toml {key} --at-height 7 {options}")
    };
    let (first, old, late) = (add("first", 4, ""), add("val", 1, ""), add("late", 2, ""));
    let (new, unnamed) =
        (add("new", 3, "--never-in-old-cluster"), add("unnamed", 5, "--never-in-old-cluster"));
    assert_eq!(guard.scratch.run(&first).code, 0);
    guard.json("backup save --out backup");
    assert_eq!(guard.scratch.run(&old).code, 0);
    drop(guard.node.take());

    guard.clients = write_node(&guard.scratch, "restored", 1, "data-restored", &[1]);
    let restore = "backup restore backup --config restored.toml --reason disaster";
    let restored = guard.scratch.run(&format!("{restore} --chain-height first=84"));
    assert_eq!(restored.code, 0, "{restored:?}");
    guard.scratch.write("operator.toml", &(tls("operator-ops") + &guard_section(&guard.clients)));
    guard.node = Some(Running::start(&guard.scratch, "node start --config restored.toml", "restored.log"));
    guard.wait_for_leader();

    let added = guard.scratch.run(&old);
    let next = "interlock key lift-quarantine val --never-in-old-cluster";
    assert!(added.code == 0 && added.stderr.contains(next), "{added:?}");
    let lift = "key lift-quarantine val --config operator.toml --attestation fenced";
    let refused = guard.refused(lift, 1, "IL-0040");
    assert!(refused.contains("R39 HistoryStated") && refused.contains(next), "{refused}");
    let done = |command: &str| {
        let ended = guard.scratch.run(&format!("{command} --config operator.toml"));
        assert_eq!(ended.code, 0, "{ended:?}");
    };
    done("key import val --at-height 900 --reason chain-is-at-890");
    let lost = guard.lost_signers();
    done(&format!("key lift-quarantine val --attestation fenced {lost}"));
    assert!(guard.scratch.run(&unnamed).stderr.contains("is quarantined until each of its signers"));
    assert_eq!(guard.scratch.run(&format!("{new} --cluster-id {}", restored.stdout.trim())).code, 0);
    assert_eq!(guard.scratch.run(&late).code, 0);
    done(&format!("key lift-quarantine late --never-in-old-cluster {lost}"));
    for name in ["val", "new", "late"] {
        assert_eq!(guard.json(&format!("key show {name}"))["state"], "active", "{name}");
    }
}

/// Step 4 of the operating page: the restored node is the only voter until the others have joined.
#[test]
fn other_nodes_join_a_restored_cluster() {
    let mut disaster = Disaster::strike();
    let (_beta, cluster_id) = disaster.restore(&format!("--chain-height {CHAIN}=84"));
    let Disaster { guard, standby } = &mut disaster;
    let scratch = &guard.scratch;
    let mut nodes = Vec::new();
    for id in [2, 3] {
        assert_eq!(scratch.run(&format!("pki issue --dir pki --role node --name {id}")).code, 0);
        let (name, data) = (format!("joining-{id}"), format!("data-{id}"));
        let clients = write_node(scratch, &name, id, &data, &[]);
        let text = std::fs::read_to_string(scratch.path(&format!("{name}.toml"))).unwrap();
        let peers = text.lines().find_map(|line| line.strip_prefix("peers = \"")?.strip_suffix('"')).unwrap();
        let format = format!("node format --join --cluster-id {cluster_id} --config {name}.toml");
        assert_eq!(scratch.run(&format).code, 0);
        let log = format!("{name}.log");
        nodes.push(Running::start(scratch, &format!("node start --config {name}.toml"), &log));
        let add = format!("cluster add {id} --peer-address {peers} --client-address {clients}");
        let added = scratch.run(&format!("{add} --config operator.toml"));
        assert_eq!(added.code, 0, "{added:?}");
    }
    let members = guard.json("cluster members");
    let voters = members["members"].as_array().unwrap().iter().filter(|member| member["role"] == "voter");
    assert_eq!(voters.count(), 3, "{members}");
    assert!(standby.prevote(50, 2).is_err(), "the chain may have been signed up to height 108");
    assert_eq!(standby.prevote(109, 2), Ok(()), "a majority of three approves");
    drop(nodes);
    assert!(standby.prevote(110, 2).is_err(), "one of three is no majority");
}

#[test]
fn nothing_is_restored_without_a_word_on_what_was_signed_since() {
    let mut guard = Guard::start();
    let scratch = &guard.scratch;
    let public = write_key(scratch, "key.json", 1);
    let add = format!("key add --config operator.toml --name val --chain-id {CHAIN} --public-key {public}");
    assert_eq!(scratch.run(&format!("{add} --signer alpha --signer beta --at-height 7")).code, 0);
    guard.json("backup save --out backup");
    guard.refused("backup save --out backup --config operator.toml", 2, "IL-0081");
    guard.refused("backup save --out other --config viewer.toml", 1, "IL-0044");
    write_node(scratch, "restored", 1, "data-restored", &[1]);
    let restore = "backup restore backup --config restored.toml --reason r";
    guard.refused(restore, 2, "IL-0082");
    scratch.write("claims", "{\"name\":\"other\",\"protocol\":\"cometbft\",\"at_height\":7}\n");
    assert!(guard.refused(&format!("{restore} --claims claims"), 2, "IL-0082").contains("other"));
    scratch.write("claims", "{\"name\":\"val\",\"protocol\":\"cometbft\"}\n");
    guard.refused(&format!("{restore} --claims claims"), 2, "IL-0007");
    guard.refused(&format!("{restore} --watermark key.json"), 2, "IL-0007");
    guard.refused(&format!("{restore} --comet-rpc http://127.0.0.1:1"), 3, "IL-0083");
    assert!(!scratch.path("data-restored").exists(), "nothing was made");

    // Bug: a restore accepted a number of heights above the backup, and an export of a key that continued to sign.
    let counted = guard.refused(&format!("{restore} --bump-heights 1000000"), 2, "IL-0082");
    assert!(counted.contains(&format!("--chain-height {CHAIN}=HEIGHT")), "{counted}");
    let exported = scratch.run("key export val --config operator.toml").stdout;
    drop(guard.node.take());
    let line: serde_json::Value = serde_json::from_str(&exported).unwrap();
    assert_eq!((&line["state"], &line["cluster_id"]), (&"active".into(), &guard.cluster_id.clone().into()));
    assert!(line["log_index"].as_u64() > Some(0), "{line}");
    scratch.write("claims", &exported.replace("\"at_height\":7", "\"at_height\":9"));
    assert!(
        guard
            .refused(&format!("{restore} --claims claims"), 2, "IL-0082")
            .contains("when the key was active")
    );
    assert!(!scratch.path("data-restored").exists(), "nothing was made");

    scratch.write("claims", &exported.replace("\"at_height\":7", "\"at_height\":9,\"by_hand\":true"));
    let restored = scratch.run(&format!("{restore} --claims claims --output json"));
    let view: serde_json::Value = serde_json::from_str(&restored.stdout).unwrap();
    assert_eq!(
        (&view["continues"], &view["keys"][0]["name"]),
        (&guard.cluster_id.clone().into(), &"val".into())
    );
    assert_eq!(
        (&view["keys"][0]["reach_height_before"], &view["keys"][0]["state"]),
        (&7.into(), &"quarantined".into())
    );
    guard.refused(&format!("{restore} --claims claims"), 2, "IL-0021");
}

/// A CometBFT node whose commits have no vote of the key, and its URL.
pub(crate) fn rpc(chain: &str, height: u64, catching_up: bool) -> (String, Server) {
    let chain = chain.to_owned();
    let node = Server::start(move |request| {
        let result = match request.what.strip_prefix("GET /commit?height=") {
            Some(asked) => crate::commits::commit(&chain, asked.parse().unwrap(), "A0", None),
            None => serde_json::json!({
                "node_info": {"network": chain},
                "sync_info": {
                    "latest_block_height": height.to_string(),
                    "latest_block_time": "2100-01-01T00:00:00Z",
                    "catching_up": catching_up,
                },
            }),
        };
        response("200 OK", &serde_json::json!({"result": result}).to_string())
    });
    (node.url(), node)
}

#[test]
fn a_chains_head_becomes_a_floor_with_a_margin() {
    let mut guard = Guard::start();
    let scratch = &guard.scratch;
    let public = write_key(scratch, "key.json", 1);
    let add = format!("key add --config operator.toml --name val --chain-id {CHAIN} --public-key {public}");
    assert_eq!(scratch.run(&format!("{add} --signer alpha --at-height 7")).code, 0);
    guard.json("backup save --out backup");
    write_node(scratch, "restored", 1, "data-restored", &[1]);
    drop(guard.node.take());
    let restore = "backup restore backup --config restored.toml --reason r --comet-rpc";
    for (chain, catching_up, exit, code) in [(CHAIN, true, 3, "IL-0083"), ("other", false, 2, "IL-0082")] {
        let (url, node) = rpc(chain, 1000, catching_up);
        guard.refused(&format!("{restore} {url}"), exit, code);
        node.end();
    }
    let (url, node) = rpc(CHAIN, 1000, false);
    let restored = scratch.run(&format!("{restore} {url}"));
    node.end();
    // The largest reserved window has 8 heights, and the margin is 16.
    assert!(restored.code == 0 && restored.stderr.contains("reached height 7, now 1024"), "{restored:?}");
}

#[test]
fn damage_to_a_backup_is_found_by_verify_and_by_restore() {
    let mut guard = Guard::start();
    let scratch = &guard.scratch;
    let saved = guard.json("backup save --out backup");
    let verified = scratch.run("backup verify backup --output json");
    assert_eq!(serde_json::from_str::<serde_json::Value>(&verified.stdout).unwrap(), saved);
    guard.refused("backup save --dir daily --keep 1 --config operator.toml", 2, "IL-0005");
    std::fs::create_dir(scratch.path("daily")).unwrap();
    std::fs::copy(scratch.path("backup"), scratch.path("daily/guard-2026-01-01T000000Z.backup")).unwrap();
    let daily = guard.json("backup save --dir daily --keep 1");
    assert_eq!(daily["removed"], serde_json::json!(["daily/guard-2026-01-01T000000Z.backup"]));
    let kept = scratch.names("daily");
    assert_eq!(daily["file"], format!("daily/{}", kept[0]));
    // The first backup is an event, so the second one has another state.
    let verified = scratch.run(&format!("backup verify daily/{} --output json", kept[0]));
    let verified: serde_json::Value = serde_json::from_str(&verified.stdout).unwrap();
    assert_eq!((kept.len(), &daily["state_digest"]), (1, &verified["state_digest"]));
    let mut bytes = std::fs::read(scratch.path("backup")).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(scratch.path("damaged"), bytes).unwrap();
    write_node(scratch, "restored", 1, "data-restored", &[1]);
    guard.refused("backup verify damaged", 5, "IL-0080");
    drop(guard.node.take());
    let restore = "backup restore damaged --config restored.toml --reason r --bump-heights 1";
    guard.refused(restore, 5, "IL-0080");
    guard.refused("backup verify operator.toml", 5, "IL-0080");
    guard.refused("backup verify nothing", 2, "IL-0007");
    let named = std::fs::read_to_string(scratch.path("restored.toml")).unwrap();
    scratch.write("restored.toml", &format!("cluster_id = \"{}\"\n{named}", guard.cluster_id));
    let named = guard.refused(&restore.replace("damaged", "backup"), 2, "IL-0002");
    assert!(named.contains("remove cluster_id"), "{named}");
    assert!(!scratch.path("data-restored").exists());
}

#[test]
fn older_backups_are_removed_only_on_request_and_after_a_new_one_is_saved() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    guard.json("backup save --out backup");
    let old = ["guard-2020-01-01T000000Z.backup", "guard-2020-01-02T000000Z.backup"];
    for directory in ["all", "two"] {
        std::fs::create_dir(scratch.path(directory)).unwrap();
        for name in old {
            std::fs::copy(scratch.path("backup"), scratch.path(directory).join(name)).unwrap();
        }
    }
    assert!(guard.json("backup save --dir all").get("removed").is_none());
    assert_eq!(scratch.names("all").len(), 3);
    guard.refused("backup save --dir two --keep 1 --config viewer.toml", 1, "IL-0044");
    assert_eq!(scratch.names("two"), old);

    scratch.write("two/guard-2020-01-03T000000Z.backup", "damaged");
    let saved = scratch.run("backup save --dir two --keep 2 --config operator.toml");
    assert!(saved.code == 0 && saved.stderr.contains("not removed: two/guard-2020-01-03"), "{saved:?}");
    let names = scratch.names("two");
    assert_eq!((names.len(), names[0].as_str()), (3, old[1]));
    guard.refused("backup save --dir backup --config operator.toml", 2, "IL-0005");
}
