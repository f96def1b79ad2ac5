//! One guard node, a CometBFT signer and an Ethereum signer, and what they serve, post and log.

use super::TEXT;
use crate::audit_report::now;
use crate::guard::{Guard, Running, tls};
use crate::support::Scratch;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_testkit::ethereum::{Attestation, MAINNET_ROOT, sign_path};
use interlock_testkit::http;
use interlock_testkit::http_server::{Server, response};
use interlock_testkit::ports::free_port;
use interlock_testkit::wait::until;
use interlock_toychain::{Rpc, SigningKey};
use serde_json::Value;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

const SEED: u8 = 3;

pub(super) struct Services {
    signers: [Service; 2],
    pub(super) guard: Guard,
    node_page: SocketAddr,
    collector: Server,
}

struct Service {
    name: &'static str,
    page: SocketAddr,
    _process: Running,
}

impl Services {
    pub(super) fn start() -> Self {
        let mut guard = Guard::start();
        let collector = Server::start(|_| response("200 OK", "{}"));
        let node_page = free_address();

        guard.node.take().unwrap().end();
        let listen = format!("[listen]\nhttp = '{node_page}'");
        guard.scratch.write("node.toml", &read(&guard.scratch, "node.toml").replace("[listen]", &listen));
        let traces = format!("--otlp-endpoint {} --otlp-sample-rate 1", collector.url());
        let start = format!("node start --config node.toml --log-format json {traces}");
        guard.node = Some(Running::start(&guard.scratch, &start, "node.log"));
        guard.wait_for_leader();

        write_inputs(&guard.scratch);
        let signers = [start_ethereum(&guard, &traces), start_cometbft(&guard, &traces)];
        Self { signers, guard, node_page, collector }
    }

    pub(super) fn save_pages(&self) {
        let scratch = &self.guard.scratch;
        for signer in &self.signers {
            scratch.write(&format!("out/{}.prom", signer.name), &get(signer.page, "/metrics"));
        }
        for (path, file) in [
            ("/metrics", "out/node.prom"),
            ("/", "out/page.html"),
            ("/page/icon.svg", "out/icon.svg"),
            ("/page/overview", "out/overview.json"),
            ("/page/keys", "out/page-keys.json"),
            ("/page/help/on-call", "out/on-call.html"),
        ] {
            scratch.write(file, &get(self.node_page, path));
        }

        let pages: Vec<Value> = serde_json::from_str(&scratch.run("explain --output json").stdout).unwrap();
        for page in pages.iter().filter(|page| page["kind"] == "alert") {
            let name = page["name"].as_str().unwrap();
            scratch.write(&format!("out/{name}.html"), &get(self.node_page, &format!("/page/help/{name}")));
        }
    }

    /// Posts a message in each format that the program lists when it refuses an unknown one.
    pub(super) fn save_webhooks(&self) {
        let scratch = &self.guard.scratch;
        let post = |settings: &str| {
            scratch
                .write("webhook.toml", &format!("{}\n[webhook]\n{settings}\n", read(scratch, "node.toml")));
            scratch.run("node test-webhook --config webhook.toml")
        };
        let refusal = post("format = 'unknown'").stderr;
        let (_, formats) = refusal.lines().find_map(|line| line.split_once("expected one of")).unwrap();

        for format in formats.split('`').skip(1).step_by(2) {
            let secrets = match format {
                "pagerduty" => "token_file = 'secret'",
                "telegram" => "token_file = 'bot'\nchat_id = 1",
                _ => "",
            };
            let receiver = Server::start(|_| response("200 OK", r#"{"ok": true}"#));
            let ended = post(&format!("format = '{format}'\nurl = '{}'\n{secrets}", receiver.url()));
            assert_eq!(ended.code, 0, "{format}: {ended:?}");

            let body = receiver.end().remove(0).body;
            std::fs::write(scratch.path(&format!("out/webhook-{format}.json")), body).unwrap();
        }
    }

    pub(super) fn save_logs_and_traces(&self) {
        let scratch = &self.guard.scratch;
        for name in ["node", "alpha", "gamma"] {
            // The process still runs, so its last line can be incomplete.
            let log = read(scratch, &format!("{name}.log"));
            scratch.write(&format!("out/{name}-log.jsonl"), &log[..=log.rfind('\n').unwrap()]);
        }

        until("a trace", || self.collector.requests().pop());
        for (number, post) in self.collector.requests().iter().enumerate() {
            std::fs::write(scratch.path(&format!("out/trace-{number}.otlp")), &post.body).unwrap();
        }
    }
}

/// Writes the files and directories that `commands.txt` needs.
fn write_inputs(scratch: &Scratch) {
    for directory in ["out/man", "out/text/chains", "home/config", "home/data", "keys"] {
        std::fs::create_dir_all(scratch.path(directory)).unwrap();
    }
    write_secret(scratch, "secret", &"ab".repeat(16));
    write_secret(scratch, "bot", &format!("123456:{}", "a".repeat(35)));

    let public_key = write_key(scratch, "home/config/priv_validator_key.json", SEED + 1);
    scratch.write("home/config/config.toml", "");
    scratch.write("home/config/genesis.json", r#"{"chain_id": "chain-2"}"#);
    scratch.write("home/data/priv_validator_state.json", r#"{"height": "40", "round": 0, "step": 3}"#);

    let chain_id = Value::from(TEXT);
    let keys = format!(
        "[[key]]\nname = 'new'\nchain_id = {chain_id}\npublic_key = '{public_key}'\nsigners = ['alpha']\n\
         node = {{ address = 'tcp://127.0.0.1:26659' }}\n"
    );
    scratch.write("out/text/keys.toml", &keys);
}

/// Returns after a signature, a refusal and missed blocks, so that a report has each kind of row.
fn start_cometbft(guard: &Guard, options: &str) -> Service {
    let public_key = write_key(&guard.scratch, "key.json", SEED);
    guard.json(&format!(
        "key add --name val --chain-id {CHAIN} --public-key {public_key} --signer alpha --never-signed"
    ));

    let runtime = Runtime::new().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let witness = format!("[key.witness]\nrpc_addresses = ['http://{}']\n", listener.local_addr().unwrap());
    let chain = Rpc::new(CHAIN, &SigningKey::from_bytes(&[SEED; 32]).verifying_key(), 4);
    chain.commit(1);
    runtime.spawn(Arc::clone(&chain).serve(listener));

    let mut validator = Validator::bind();
    write_signer(&guard.scratch, "alpha", &guard.guards(), &validator);
    let signer =
        start_signer(&guard.scratch, "alpha", &(read(&guard.scratch, "alpha.toml") + &witness), options);
    validator.accept();
    guard.wait_for_holder("alpha");
    until("a signature", || validator.prevote(2, 1));
    validator.prevote(2, 2).unwrap_err();

    let mut height = 1;
    until("a report with uptime", || {
        height += 1;
        chain.commit(height);
        let line =
            format!("audit report --config operator.toml --from 2026-01-01 --to {} --format csv", now());
        guard.scratch.run(&line).stdout.contains("\nDay,").then_some(())
    });
    signer
}

/// Returns after a signed attestation.
fn start_ethereum(guard: &Guard, options: &str) -> Service {
    let secret = [SEED; 32];
    let public_key = hex::encode(blst::min_pk::SecretKey::from_bytes(&secret).unwrap().sk_to_pk().to_bytes());
    write_secret(
        &guard.scratch,
        "keys/eth.yaml",
        &format!("type: file-raw\nprivateKey: '0x{}'\n", hex::encode(secret)),
    );
    guard.json(&format!(
        "key add --name eth --protocol ethereum --genesis-validators-root {MAINNET_ROOT} --public-key {public_key} \
         --signer gamma --shared on --at-slot 64 --at-epochs 1/2"
    ));

    let api = free_address();
    let head = format!("state_dir = 'state-gamma'\n{}{}", tls("signer-gamma"), guard.guards());
    let config = format!("{head}[ethereum]\nlisten = '{api}'\nkey_configurations = 'keys'\n");
    let signer = start_signer(&guard.scratch, "gamma", &config, options);

    let vote = Attestation { slot: 96, head: 1, source: (2, 0), target: (3, 1) };
    let body = vote.request(MAINNET_ROOT).to_string();
    until("a signed attestation", || body_of(http::post(api, &sign_path(&public_key), &body)));
    guard.scratch.write("out/public-keys.json", &get(api, "/api/v1/eth2/publicKeys"));
    guard.scratch.write("out/healthcheck.json", &get(api, "/healthcheck"));
    signer
}

fn start_signer(scratch: &Scratch, name: &'static str, config: &str, options: &str) -> Service {
    let page = free_address();
    scratch.write(&format!("{name}.toml"), &format!("{config}[listen]\nhttp = '{page}'\n"));
    let enrolled = scratch.run(&format!("interlock-signer enroll --config {name}.toml"));
    assert_eq!(enrolled.code, 0, "{enrolled:?}");

    let start = format!("interlock-signer start --config {name}.toml --log-format json {options}");
    Service { name, page, _process: Running::start(scratch, &start, &format!("{name}.log")) }
}

fn free_address() -> SocketAddr {
    ([127, 0, 0, 1], free_port().unwrap()).into()
}

fn get(address: SocketAddr, path: &str) -> String {
    until(path, || body_of(http::get(address, path)))
}

fn body_of(answer: std::io::Result<http::Page>) -> Result<String, String> {
    let page = answer.map_err(|error| error.to_string())?;
    if page.is_ok() { Ok(page.body) } else { Err(format!("{}: {}", page.status, page.body)) }
}

fn read(scratch: &Scratch, name: &str) -> String {
    std::fs::read_to_string(scratch.path(name)).unwrap()
}

fn write_secret(scratch: &Scratch, name: &str, text: &str) {
    scratch.write(name, text);
    std::fs::set_permissions(scratch.path(name), std::fs::Permissions::from_mode(0o600)).unwrap();
}
