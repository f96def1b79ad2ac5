//! One property: whatever is wrong with one key, the others sign, `status` names its file, and a repair starts it.

use crate::guard::{Guard, Running, tls};
use crate::many_chains::{reload, status};
use crate::validator::{CHAIN, Validator, write_key};
use interlock_testkit::http::post;
use interlock_testkit::ports::free_port;
use interlock_testkit::tezos;
use interlock_testkit::wait::until;
use serde_json::json;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};

const KEYS: [&str; 3] = ["baker", "comet", "own"];

/// One signer with a key of each protocol.
struct Fleet {
    signer: Option<Running>,
    node: Validator,
    bakers: SocketAddr,
    programs: SocketAddr,
    /// The newest signature of each key.
    heights: [u32; 3],
    guard: Guard,
}

impl Fleet {
    fn start() -> Self {
        let guard = Guard::start();
        let node = Validator::bind();
        let [bakers, programs] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port().unwrap())));
        let public_key = write_key(&guard.scratch, "comet.json", 1);
        let mut fleet = Self { signer: None, node, bakers, programs, heights: [10; 3], guard };
        fs::create_dir(fleet.guard.scratch.path("chains")).unwrap();

        let node =
            format!("key_file = 'comet.json'\nnode = [{{name = 'n', address = '{}'}}]", fleet.node.address());
        for (name, protocol, chain, key, rest) in [
            (
                "baker",
                "tezos",
                tezos::CHAIN.0,
                format!("{} --at-level", tezos::TZ1[2]),
                "key_file = 'baker.json'",
            ),
            ("comet", "cometbft", CHAIN, format!("{public_key} --at-height"), &node),
            ("own", "generic", CHAIN, "0303 --at-height".to_owned(), "public_key = '0303'"),
        ] {
            fleet.guard.json(&format!(
                "key add --yes --name {name} --protocol {protocol} --chain-id {chain} --public-key {key} 10 --signer alpha"
            ));
            let section =
                format!("[[key]]\nname = '{name}'\nprotocol = '{protocol}'\nchain_id = '{chain}'\n{rest}\n");
            fleet.write(&format!("chains/{name}.toml"), &section);
        }
        fleet.write("chains/._comet.toml", "\0\x05\x16\x07");
        fleet.write(
            "baker.json",
            &json!([{"name": "b", "value": format!("unencrypted:{}", tezos::TZ1[3])}]).to_string(),
        );

        let head = format!("state_dir = 'state'\nchain_dir = 'chains'\n{}", tls("signer-alpha"));
        let ports = format!("[tezos]\nlisten = '{bakers}'\n[generic]\nlisten = '{programs}'\n");
        fleet.write("alpha.toml", &(head + &fleet.guard.guards() + &ports));
        assert_eq!(fleet.guard.scratch.run("signer enroll --config alpha.toml").code, 0);
        fleet.restart(3);
        fleet.node.accept();
        fleet
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.guard.scratch.path(file)).unwrap()
    }

    fn write(&self, file: &str, text: &str) {
        self.guard.scratch.write(file, text);
        fs::set_permissions(self.guard.scratch.path(file), fs::Permissions::from_mode(0o600)).unwrap();
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.guard.scratch.path(from), self.guard.scratch.path(to)).unwrap();
    }

    fn restart(&mut self, keys: usize) {
        self.signer.take().map(Running::end);
        self.signer =
            Some(Running::start(&self.guard.scratch, "signer start --config alpha.toml", "alpha.log"));
        self.guard.wait_for_log("alpha.log", &format!("runs with {keys} key(s)"));
    }

    fn reload(&self) -> String {
        reload(&self.guard, self.signer.as_ref().unwrap())
    }

    fn ask(&mut self, key: &str, height: u32, block: u8) -> bool {
        let answer = match key {
            "comet" => return self.node.prevote(height.into(), block).is_ok(),
            "baker" => tezos::request_signature_blocking(
                || self.bakers,
                tezos::TZ1[1],
                &tezos::block(height, 0, block),
            ),
            _ => {
                let body = json!({"program": "p", "position": [height], "bytes": hex::encode([block])});
                post(self.programs, "/v1/keys/own/permit", &body.to_string())
            }
        };
        answer.is_ok_and(|page| page.is_ok())
    }

    /// Each other key refuses a conflict with its newest signature, and signs the next height.
    fn sign_except(&mut self, stopped: &str) {
        for (index, key) in KEYS.into_iter().enumerate().filter(|(_, key)| *key != stopped) {
            let height = self.heights[index];
            until(key, || {
                assert!(!self.ask(key, height, 2), "{key} signed twice at {height}");
                self.ask(key, height + 1, 1)
            });
            self.heights[index] += 1;
        }
    }

    /// Waits until `status` has this text in its problem about keys. `None`: it has no such problem.
    fn reports(&self, text: Option<&str>) {
        until(&format!("the problem {text:?}"), || {
            let status = status(&self.guard);
            let found =
                status["problems"].as_array().unwrap().iter().find(|it| it["kind"] == "keys_not_loaded");
            let is_right =
                text.map_or(found.is_none(), |text| found.is_some_and(|it| it.to_string().contains(text)));
            is_right.then_some(()).ok_or_else(|| status.to_string())
        });
    }
}

#[test]
fn whatever_is_wrong_with_one_key_the_others_sign() {
    let mut fleet = Fleet::start();
    write_key(&fleet.guard.scratch, "other.json", 2);
    for key in KEYS {
        let name = format!("{key}.toml");
        let chain_file = format!("chains/{name}");
        let mut damages = vec![
            (chain_file.clone(), Some("# [[key]]".to_owned())),
            (chain_file.clone(), Some(fleet.read(&chain_file) + "witness.wait_blocks = 500")),
            (format!("state/{key}.watermark"), None),
        ];
        if key != "own" {
            damages.extend([None, Some(fleet.read("other.json"))].map(|text| (format!("{key}.json"), text)));
        }

        for (file, text) in damages {
            fleet.rename(&file, "intact");
            text.iter().for_each(|text| fleet.write(&file, text));
            assert_ne!(
                fleet.guard.scratch.run("signer doctor --offline --config alpha.toml").code,
                0,
                "{file}"
            );
            for check in ["config check --signer alpha.toml", "doctor --offline --signer alpha.toml"] {
                // `config check` also runs before the enrollment.
                let passes = check.starts_with("config") && file.starts_with("state");
                assert_eq!(fleet.guard.scratch.run(check).code == 0, passes, "{check}: {file}");
            }
            assert!(fleet.reload().contains(&name), "{file}");
            if !file.starts_with("state") {
                fleet.sign_except("");
            }

            fleet.restart(2);
            fleet.reports(Some(&name));
            assert!(fleet.reload().contains(&name), "{file}: a reload must create no watermark");
            fleet.sign_except(key);

            fleet.rename("intact", &file);
            assert!(fleet.reload().contains("keys reloaded"), "{file}");
            fleet.sign_except("");
            fleet.reports(None);
        }
    }
}

#[test]
fn a_port_or_a_file_that_comes_late_needs_no_operator_and_no_quorum() {
    let mut fleet = Fleet::start();
    fleet.signer = None;
    fleet.guard.node = None;
    let other_program = TcpListener::bind(fleet.bakers).unwrap();
    fleet.rename("comet.json", "intact");
    fleet.restart(1);

    drop(other_program);
    fleet.rename("intact", "comet.json");
    until("both keys", || fleet.read("alpha.log").matches("key started").count() == 2);
    fleet.guard.node =
        Some(Running::start(&fleet.guard.scratch, "node start --config node.toml", "node.log"));
    fleet.sign_except("");
    fleet.reports(None);
}

#[test]
fn a_key_with_two_local_watermarks_uses_neither() {
    let mut fleet = Fleet::start();
    fleet.write("chains/twin.toml", &fleet.read("chains/own.toml").replace("'own'", "'twin'"));
    fleet.restart(3);

    let twin = fleet.guard.scratch.path("state/twin.watermark");
    fs::copy(twin.with_file_name("own.watermark"), &twin).unwrap();
    fleet.restart(2);
    assert!(fleet.reload().contains("second local watermark"));
    assert!(!fleet.ask("own", 11, 1));
}

#[test]
fn a_reload_applies_a_change_or_names_it() {
    let mut fleet = Fleet::start();
    for (file, old, new, setting) in [
        ("alpha.toml", "'state'", "'other'", "state_dir"),
        ("alpha.toml", "[tezos]", "[timing]\nhold_ms = 700\n[tezos]", "timing"),
        ("alpha.toml", "[tezos]", "[tezos]\nallow_list_known_keys = true", "tezos"),
        ("alpha.toml", "state_dir", "region = 'fra'\nstate_dir", "region"),
        ("alpha.toml", "ca.pem", "./ca.pem", "tls"),
        ("alpha.toml", "[tezos]", "[listen]\nplain_http = true\n[tezos]", "listen"),
        ("alpha.toml", "[tezos]", "[metrics]\ntoken_file = 't'\n[tezos]", "metrics"),
        ("alpha.toml", "[tezos]", "[[cosigner]]\nname = 'b'\naddress = '127.0.0.1:1'\n[tezos]", "cosigner"),
        ("alpha.toml", "[generic]\nlisten = '127.0.0.1", "[generic]\nlisten = '127.0.0.2", "generic"),
        (
            "chains/comet.toml",
            "key_file = 'comet.json'",
            "store = { kind = 'pkcs8', file = 'f', passphrase_file = 'p' }",
            "key_file",
        ),
        ("chains/comet.toml", "key_file", "testnet_run = 1\nkey_file", "testnet_run"),
        ("chains/comet.toml", CHAIN, "chain-2", "chain_id"),
        ("chains/comet.toml", "key_file", "undecided = 'ask_again'\nkey_file", "undecided"),
        ("chains/own.toml", "0303", "0404", "key_file, public_key"),
    ] {
        let text = fleet.read(file);
        fleet.write(file, &text.replace(old, new));
        fleet.reload();
        fleet.reports(Some(&format!("restart needed for {setting}")));
        fleet.write(file, &text);
    }

    for key in ["baker", "own"] {
        fleet.sign_except("");
        fleet.rename(&format!("chains/{key}.toml"), "removed");
        assert!(fleet.reload().contains("or remove this section"));
        assert!(!fleet.ask(key, 100, 1));
        fleet.rename("removed", &format!("chains/{key}.toml"));
        fleet.reload();
    }
    fleet.sign_except("");
}

#[test]
fn files_that_would_not_start_a_running_key_are_reported_without_a_reload() {
    let mut fleet = Fleet::start();
    // The report names the first key that would fail.
    let damages = [
        ("state/own.watermark", "own.toml"),
        ("comet.json", "comet.toml"),
        ("chains/baker.toml", "baker.toml"),
    ];
    for (file, name) in damages {
        fleet.rename(file, name);
        fleet.reports(Some(&format!("files changed: {name}")));
    }
    fleet.sign_except("own");

    damages.into_iter().for_each(|(file, name)| fleet.rename(name, file));
    fleet.reports(None);
}

#[test]
fn a_removed_key_is_closed_and_comes_back_only_with_its_watermark() {
    let mut fleet = Fleet::start();
    let descriptors = format!("/proc/{}/fd", fleet.signer.as_ref().unwrap().id());
    let is_open = |file: &str| {
        let mut all = fs::read_dir(&descriptors).unwrap().filter_map(|it| it.ok()?.path().read_link().ok());
        all.any(|path| path.ends_with(file))
    };
    for key in KEYS {
        let (chain_file, watermark) = (format!("chains/{key}.toml"), format!("state/{key}.watermark"));
        fleet.sign_except("");
        assert!(is_open(&watermark));
        fleet.rename(&chain_file, "removed");
        fleet.reload();
        until("the key to be closed", || !is_open(&watermark));

        fleet.rename("removed", &chain_file);
        fleet.rename(&watermark, "lost");
        assert!(fleet.reload().contains("watermark"));
        assert!(!fleet.guard.scratch.path(&watermark).exists());
        fleet.rename("lost", &watermark);
        assert!(fleet.reload().contains("keys reloaded"));
    }
    fleet.sign_except("");
}

#[test]
fn each_check_sees_the_files_as_the_user_of_the_service_does() {
    if !rustix::process::geteuid().is_root() {
        return interlock_testkit::skip("only root can give files to another user");
    }
    let fleet = Fleet::start();
    let give = |user: &str, file: &str| {
        assert!(
            Command::new("chown")
                .args(["-R", user])
                .arg(fleet.guard.scratch.path(file))
                .status()
                .unwrap()
                .success()
        );
    };
    for file in
        ["alpha.log", "comet.json", "chains/own.toml", "state/baker.watermark", "pki/signer-alpha.key"]
    {
        give("7400:7400", "");
        give("0:0", file);
        fs::set_permissions(fleet.guard.scratch.path(file), fs::Permissions::from_mode(0o600)).unwrap();
        for check in
            ["config check --signer", "doctor --offline --signer", "signer doctor --offline --config"]
        {
            let ended = fleet.guard.scratch.run(&format!("{check} alpha.toml"));
            let is_named = ended.code != 0 && (ended.stdout + &ended.stderr).contains(file);
            assert_eq!(is_named, file != "alpha.log", "{check}: {file}");
        }
    }
}

#[test]
fn each_service_says_that_it_is_ready_without_the_other() {
    let mut fleet = Fleet::start();
    (fleet.signer, fleet.guard.node) = (None, None);
    let path = fleet.guard.scratch.path("notify").display().to_string();
    let name = std::os::unix::net::SocketAddr::from_abstract_name(&path).unwrap();
    for (role, file, socket, address) in [
        ("signer", "alpha.toml", UnixDatagram::bind(&path).unwrap(), path.clone()),
        ("node", "node.toml", UnixDatagram::bind_addr(&name).unwrap(), format!("@{path}")),
    ] {
        socket.set_nonblocking(true).unwrap();
        let unit = fs::read_to_string(format!("../../deploy/systemd/interlock-{role}.service")).unwrap();
        let families = unit.lines().find(|line| line.starts_with("RestrictAddressFamilies=")).unwrap();
        assert!(families.contains("AF_UNIX"), "the unit of the {role} would wait for ever");
        assert!(unit.contains("\nNotifyAccess=all\n"), "systemd would ignore a {role} below a wrapper");

        let mut command = Command::new(env!("CARGO_BIN_EXE_interlock"));
        command.args([role, "start", "--end-with-stdin", "--config"]).arg(fleet.guard.scratch.path(file));
        let mut service = command.env("NOTIFY_SOCKET", address).stdin(Stdio::piped()).spawn().unwrap();

        let mut message = [0; 16];
        until("the message to systemd", || socket.recv(&mut message).is_ok());
        assert!(message.starts_with(b"READY=1"));
        assert!(service.wait().unwrap().success());
    }
}
