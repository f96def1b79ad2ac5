//! HTTP requests to a running signer that has the lease.
//!
//! All inputs share the signer, because its start is slow. So a failure can depend on what earlier inputs signed.

use super::keys::private_file;
use super::tezos;
use crate::loopback::block_on;
use crate::targets::{Outcome, Target};
use interlock_client::fake_guard::FakeGuard;
use interlock_core::command::AddKey;
use interlock_core::{ChainIdentity, Claim, KeyId, Policy, PublicKey};
use interlock_disk::SimDisk;
use interlock_messages::tezos::{PublicKey as BakerKey, format_chain_id};
use interlock_proto::Role;
use interlock_signer::{Signer, SignerConfig, enroll_on};
use serde_json::json;
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};

/// The local API.
pub(super) const LOCAL: Target =
    Target { name: "local-api", seeds: local_requests, run: ask_local, mutations: 1_000 };
/// The protocol of `octez-signer`.
pub(super) const BAKER: Target =
    Target { name: "baker-api", seeds: baker_requests, run: ask_baker, mutations: 600 };

/// The signer waits for more bytes after an incomplete request.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(200);
const PROGRAM_KEY: [u8; 32] = [7; 32];

struct RunningSigner {
    signer: Signer,
    socket: PathBuf,
    _guard: FakeGuard,
}

thread_local! {
    static RUNNING: RunningSigner = block_on(Box::pin(start())).expect("the signer starts");
}

fn baker_key() -> BakerKey {
    tezos::KEY.parse().expect("it is a public key")
}

async fn start() -> Result<RunningSigner, Box<dyn Error>> {
    let guard = FakeGuard::start(1).await;
    let keys = add_keys(&guard)?;

    let tls = guard.tls("alpha", Role::Signer);
    let socket = tls.ca.with_file_name("api");
    let key_file = private_file(tezos::SECRET.as_bytes());
    let config: SignerConfig = serde_json::from_value(json!({
        "state_dir": "/state",
        "tls": {"ca": tls.ca, "cert": tls.cert, "key": tls.key},
        "guard": [{"id": 1, "address": guard.endpoints[0].address}],
        "key": [
            {"name": "program", "protocol": "generic", "chain_id": "chain-1", "public_key": hex::encode(PROGRAM_KEY)},
            {"name": "baker", "protocol": "tezos", "chain_id": format_chain_id(tezos::CHAIN), "key_file": key_file.path()},
        ],
        "generic": {"listen": format!("unix:{}", socket.display())},
        "tezos": {"listen": "127.0.0.1:0", "allow_list_known_keys": true, "allow_to_prove_possession": true},
        "timing": {"hold_ms": 0},
    }))?;

    let disk = SimDisk::new();
    enroll_on(&disk, &config).await?;
    let signer = Signer::start_on(Arc::new(disk), &config, None).await?;
    let incarnation = guard.wait_sessions("alpha").await;
    for key in keys {
        guard.grant(key, "alpha", incarnation);
    }
    Ok(RunningSigner { signer, socket, _guard: guard })
}

fn add_keys(guard: &FakeGuard) -> Result<Vec<KeyId>, Box<dyn Error>> {
    let cluster = guard.cluster();
    let generic = ChainIdentity::Generic("chain-1".parse()?);
    let tezos = ChainIdentity::Tezos(format_chain_id(tezos::CHAIN).parse()?);
    let mut keys = Vec::new();
    for (name, chain, public_key, claim) in [
        ("program", generic, &PROGRAM_KEY[..], Claim::Generic(Default::default())),
        ("baker", tezos, baker_key().as_bytes(), Claim::Tezos(Default::default())),
    ] {
        let add = AddKey {
            name: name.parse()?,
            policy: Policy::of(chain.protocol()),
            chain,
            public_key: PublicKey::new(public_key)?,
            signers: vec!["alpha".parse()?],
            claim,
            removed_version: None,
            old_cluster: None,
        };
        let command = add.into_command(cluster);
        let verdict = guard.shared.apply(&command);
        assert!(!verdict.is_denied(), "{verdict:?}");
        keys.push(command.key);
    }
    Ok(keys)
}

/// The last line of an input is the body. [`exchange`] adds its length.
fn request(line: &str, body: &str) -> Vec<u8> {
    format!("{line} HTTP/1.1\r\nHost: localhost:1\r\n{body}").into()
}

async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, input: &[u8]) -> Outcome {
    let end_of_head = input.iter().rposition(|byte| *byte == b'\n').ok_or("no head")?;
    let (head, body) = input.split_at(end_of_head + 1);
    let length = format!("Content-Length: {}\r\n\r\n", body.len());
    stream.write_all(&[head, length.as_bytes(), body].concat()).await?;

    let mut status_line = [0; 12];
    tokio::time::timeout(ANSWER_TIMEOUT, stream.read_exact(&mut status_line)).await??;
    match std::str::from_utf8(&status_line[9..])?.parse::<u16>()? {
        200 => Ok(()),
        status => Err(format!("status {status}").into()),
    }
}

fn local_requests() -> Vec<Vec<u8>> {
    vec![
        request("POST /v1/keys/program/lease", r#"{"program":"p","healthy":true}"#),
        request("POST /v1/keys/program/permit", r#"{"program":"p","position":[7,1,2],"bytes":"abcd"}"#),
        request("GET /v1/keys/program", ""),
    ]
}

fn ask_local(input: &[u8]) -> Outcome {
    let socket = RUNNING.with(|running| running.socket.clone());
    block_on(async { exchange(UnixStream::connect(socket).await.expect("the signer listens"), input).await })
}

fn baker_requests() -> Vec<Vec<u8>> {
    let address = baker_key().address();
    let vote = json!(hex::encode(&tezos::messages()[0])).to_string();
    vec![
        request(&format!("GET /keys/{address}"), ""),
        request(&format!("POST /keys/{address}?version=2"), &vote),
        request("GET /known_keys", ""),
    ]
}

fn ask_baker(input: &[u8]) -> Outcome {
    let address = RUNNING.with(|running| running.signer.baker_address()).expect("it serves bakers");
    block_on(async {
        let stream = TcpStream::connect(address).await.expect("the signer listens");
        stream.set_zero_linger()?;
        exchange(stream, input).await
    })
}
