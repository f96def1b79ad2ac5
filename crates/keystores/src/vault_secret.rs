//! Keys that HashiCorp Vault stores as text. They are read once, and then stay in the memory of this process.

use super::folder::{KeyFailure, ValidatorKey};
use super::parallel::on_all_processors;
use super::repeat::repeated;
use super::server::{Server, failure};
use super::web3signer::{Hidden, VaultKey, VaultLogin, secret_key};
use interlock_gate::{SecretKey, StoreError};
use interlock_http::header::HeaderName;
use interlock_http::{Request, StatusCode, Target, secret_header};
use serde::Deserialize;
use serde_json::json;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use zeroize::Zeroizing;

const TOKEN: HeaderName = HeaderName::from_static("x-vault-token");
/// Where a pod has the token of its service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

#[derive(Deserialize)]
struct Login {
    auth: Auth,
}

#[derive(Deserialize)]
struct Auth {
    client_token: Hidden,
}

#[derive(Deserialize)]
struct Secret {
    data: serde_json::Value,
}

/// Reads all keys. Blocks.
///
/// # Errors
/// If a server is unreachable, sealed or overloaded. A reload must not treat these keys as removed.
pub(super) fn load(keys: &[VaultKey]) -> io::Result<Vec<Result<ValidatorKey, KeyFailure>>> {
    // Then the other keys are not requested, because each would wait for its own timeout.
    let unreachable = OnceLock::new();
    let loaded = on_all_processors(keys, |key| {
        let failed = |reason: String| Err(KeyFailure::new(Path::new(&key.path), reason));
        if unreachable.get().is_some() {
            return failed("not requested".to_owned());
        }
        match key.load() {
            Ok(secret) => Ok(ValidatorKey::new(secret, None)),
            Err(StoreError::Unavailable(reason)) => {
                // Another thread may have set it already.
                let _known = unreachable.set(format!("Vault at {}:{}: {reason}", key.host, key.port));
                failed(reason)
            }
            Err(StoreError::Refused(reason)) => failed(reason),
            Err(other) => failed(other.to_string()),
        }
    });
    match unreachable.into_inner() {
        Some(reason) => Err(io::Error::other(reason)),
        None => Ok(loaded),
    }
}

fn refused(problem: impl ToString) -> StoreError {
    StoreError::Refused(problem.to_string())
}

impl VaultKey {
    /// Reads the key. Blocks. Errors never quote an answer, because it could contain the key.
    fn load(&self) -> Result<SecretKey, StoreError> {
        if self.known_servers.is_some() {
            return Err(refused(
                "tlsKnownServersPath is not supported: add the CA of Vault to the trusted CAs of this machine",
            ));
        }
        let scheme = if self.uses_tls { "https" } else { "http" };
        let address = format!("{scheme}://{}:{}", self.host, self.port);
        let target = Target::private(&address, !self.uses_tls).map_err(refused)?;
        let timeout = Duration::from_millis(self.timeout_ms);
        let server = Server::waiting(target, None, None, timeout)?;
        let until = Instant::now() + timeout;
        let token = match &self.login {
            VaultLogin::Token(token) => token.clone(),
            VaultLogin::Kubernetes { role, token_file, auth_path } => {
                let file = token_file.as_deref().unwrap_or(Path::new(SERVICE_ACCOUNT));
                let account = std::fs::read_to_string(file).map(Zeroizing::new);
                let account = account.map_err(|error| refused(format!("{}: {error}", file.display())))?;
                let path = format!(
                    "/v1/auth/{}/login",
                    auth_path.as_deref().filter(|path| !path.is_empty()).unwrap_or("kubernetes")
                );
                let body = json!({ "role": role, "jwt": account.trim_end() }).to_string();
                ask::<Login>(&server, until, &Request::post(path, body))?.auth.client_token
            }
        };
        let token = secret_header(token.as_str()).map_err(refused)?;
        let path = format!("/{}", self.path.trim_start_matches('/'));
        let Secret { data } = ask(&server, until, &Request::get(path).header(TOKEN, token))?;
        // Version 2 of the engine has the fields one level deeper.
        let fields = data.get("data").filter(|inner| inner.is_object()).unwrap_or(&data);
        let text = fields.get(&self.field).and_then(serde_json::Value::as_str);
        let text = text.ok_or_else(|| refused(format!("the secret has no text field {}", self.field)))?;
        secret_key(text).ok_or_else(|| refused(format!("its field {} is not a validator key", self.field)))
    }
}

fn ask<T: for<'de> Deserialize<'de>>(
    server: &Server,
    until: Instant,
    request: &Request,
) -> Result<T, StoreError> {
    repeated(until, || {
        let (status, body) = server.ask(request.clone())?;
        let body = Zeroizing::new(body);
        match status {
            StatusCode::OK => {
                serde_json::from_slice(&body).map_err(|_| refused("this is not the answer of a Vault server"))
            }
            _ => match failure(status, format!("Vault: HTTP status {}", status.as_u16())) {
                // Only this key has the problem, such as a missing secret.
                StoreError::Unavailable(problem) => Err(refused(problem)),
                other => Err(other),
            },
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeyFolder;
    use crate::stand_in::{Asked, Said, serve};
    use std::sync::atomic::{AtomicBool, Ordering};

    const KEY: &str = "0x25295f0d1d592a90b333e26e85149708208e9f8e8bc18f6c77bd62f8ad7a6866";

    fn answer(asked: &Asked) -> Said {
        let token = asked.header("x-vault-token");
        match asked.what.as_str() {
            "POST /v1/auth/pods/login" if asked.body == json!({"role": "signer", "jwt": "account"}) => {
                Said::Json(200, json!({"auth": {"client_token": "short"}}))
            }
            "GET /v1/secret/data/key" if token == Some("short") => {
                Said::Json(200, json!({"data": {"data": {"value": KEY}, "metadata": {}}}))
            }
            "GET /v1/kv/key" if token == Some("long") => Said::Json(200, json!({"data": {"bls": &KEY[2..]}})),
            _ => Said::Json(403, json!({"errors": ["sEcReT"]})),
        }
    }

    #[test]
    fn a_key_is_read_from_either_version_with_either_login() {
        let address = serve(answer);
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("token"), "account\n").unwrap();
        let port = address.rsplit(':').next().unwrap().parse().unwrap();
        let key = |path: &str, field: &str, login| VaultKey {
            host: "127.0.0.1".to_owned(),
            port,
            path: path.to_owned(),
            field: field.to_owned(),
            login,
            uses_tls: false,
            known_servers: None,
            timeout_ms: 10_000,
        };
        let token = |text: &str| VaultLogin::Token(serde_json::from_value(json!(text)).unwrap());
        let pod = VaultLogin::Kubernetes {
            role: "signer".to_owned(),
            token_file: Some(folder.path().join("token")),
            auth_path: Some("pods".to_owned()),
        };
        let expected = secret_key(KEY).unwrap().public_key();
        for key in [key("/v1/secret/data/key", "value", pod), key("v1/kv/key", "bls", token("long"))] {
            assert_eq!(key.load().unwrap().public_key(), expected);
        }
        for (wrong, part) in [
            (key("/v1/kv/key", "bls", token("wrong")), "403"),
            (key("/v1/kv/key", "value", token("long")), "no text field value"),
        ] {
            let Err(error) = wrong.load() else { panic!("a key") };
            let error = error.to_string();
            assert!(error.contains(part) && !error.contains("sEcReT"), "{error}");
        }
    }

    /// Otherwise, a reload would treat the keys that it did not read as removed.
    #[test]
    fn a_server_that_is_away_is_an_error_of_all_keys_and_waited_for_once() {
        let sealed: fn() -> Said = || Said::Json(503, json!({"errors": ["Vault is sealed"]}));
        for (state, problem) in [(sealed, "HTTP status 503"), (|| Said::Gone, "connection lost")] {
            let address = serve(move |_| state());
            let port = address.rsplit(':').next().unwrap();
            let key = |number: u32| {
                format!(
                    "---\ntype: hashicorp\nkeyType: BLS\ntlsEnabled: false\nserverHost: 127.0.0.1\n\
                     serverPort: {port}\ntimeout: 500\nkeyPath: /v1/secret/data/{number}\ntoken: t\n"
                )
            };
            let folder = tempfile::tempdir().unwrap();
            std::fs::write(folder.path().join("keys.yaml"), (0..200).map(key).collect::<String>()).unwrap();
            let begun = Instant::now();
            let loaded = KeyFolder::Configurations(folder.path().to_owned()).load(|_, _| {});
            let Err(error) = loaded else { panic!("the keys count as removed") };
            assert!(error.to_string().contains(problem), "{error}");
            assert!(begun.elapsed() < Duration::from_secs(50), "{:?}", begun.elapsed());
        }
    }

    /// Loads one key for each path, with these further fields. Returns the number of keys, and of failures.
    fn load_paths(address: &str, paths: &[&str], more: &str) -> io::Result<(usize, usize)> {
        let port = address.rsplit(':').next().unwrap();
        let key = |path: &&str| {
            format!(
                "---\ntype: hashicorp\nserverHost: 127.0.0.1\nserverPort: {port}\nkeyPath: {path}\ntoken: t\n{more}\n"
            )
        };
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("keys.yaml"), paths.iter().map(key).collect::<String>()).unwrap();
        let loaded = KeyFolder::Configurations(folder.path().to_owned()).load(|_, _| {})?;
        Ok((loaded.keys.len(), loaded.failures.len()))
    }

    #[test]
    fn a_bad_secret_stops_no_other_and_a_busy_server_is_asked_again() {
        let is_busy = AtomicBool::new(true);
        let address = serve(move |asked| match asked.what.as_str() {
            "GET /good" if is_busy.swap(false, Ordering::Relaxed) => Said::Json(429, json!({})),
            "GET /good" => Said::Json(200, json!({"data": {"value": KEY, "data": "a field of version 1"}})),
            "GET /text" => Said::Json(200, json!({"data": {"value": "no key"}})),
            "GET /page" => Said::Text(200, "<html>".to_owned()),
            "GET /denied" => Said::Json(403, json!({})),
            "GET /sealed" => Said::Json(503, json!({})),
            _ => Said::Json(404, json!({})),
        });
        let paths = ["/absent", "/denied", "/text", "/page", "/good"];
        assert_eq!(load_paths(&address, &paths, "tlsEnabled: false\ntimeout: 60000").unwrap(), (1, 4));
        load_paths(&address, &["/good", "/sealed"], "tlsEnabled: false\ntimeout: 200").unwrap_err();
        // This server has no TLS, so it must not get the token.
        let over_tls = load_paths(&address, &["/good"], "tlsEnabled: true\ntimeout: 200");
        assert!(!matches!(over_tls, Ok((1, _))));
    }
}
