//! A stand-in for Vault that a test can break.
//!
//! Keys and signatures follow a run of the transit engine of OpenBao 2.6.2. Status 503 agrees with its
//! `sdk/logical/response_util.go` (commit 1335248). This server checks no token, and never rotates its key.

use crate::http_server::{Server, response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ed25519_dalek::{Signer as _, SigningKey};
use serde_json::json;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

/// A Vault with one key. It does what `mood_file` says: `sign`, `hang`, `lie`, or a delay in milliseconds. Without the
/// file, it is sealed.
#[must_use]
pub fn start(seed: u8, mood_file: &Path) -> Server {
    let key = SigningKey::from_bytes(&[seed; 32]);
    let mood_file = mood_file.to_owned();
    Server::start(move |request| {
        let mood = || std::fs::read_to_string(&mood_file).ok();
        let began = Instant::now();
        let must_wait = |mood: String| {
            mood == "hang" || mood.parse().is_ok_and(|ms: u128| began.elapsed().as_millis() < ms)
        };
        while mood().is_some_and(must_wait) {
            std::thread::sleep(Duration::from_millis(5));
        }
        let data = match (mood(), request.what.as_str()) {
            (None, _) => return response("503 Service Unavailable", r#"{"errors": ["Vault is sealed"]}"#),
            (_, "GET /v1/transit/keys/val") => {
                json!({"type": "ed25519", "keys": {"1": {"public_key": BASE64.encode(key.verifying_key())}}})
            }
            (Some(mood), "POST /v1/transit/sign/val") => {
                let input =
                    BASE64.decode(request.json()["input"].as_str().expect("an input")).expect("base64");
                let signature = key.sign(if mood == "lie" { b"another message" } else { &input });
                json!({"key_version": 1, "signature": format!("vault:v1:{}", BASE64.encode(signature.to_bytes()))})
            }
            _ => return response("404 Not Found", r#"{"errors": []}"#),
        };
        response("200 OK", &json!({"data": data}).to_string())
    })
}

/// The content of `[key.store]` for its key. It writes the token to this file.
pub fn store_settings(vault: &Server, token: &Path) -> std::io::Result<String> {
    std::fs::write(token, "t0ken")?;
    std::fs::set_permissions(token, std::fs::Permissions::from_mode(0o600))?;
    let address = format!("http://{}", vault.address);
    Ok(format!(
        "kind = 'vault'\naddress = {address:?}\nkey_name = 'val'\nkey_version = 1\ntoken_file = {token:?}"
    ))
}
