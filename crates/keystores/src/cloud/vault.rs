//! Keys that HashiCorp Vault stores as text.

use super::api::parse;
use super::service::{Failure, Service};
use super::{Found, Gone, by_store};
use crate::Hidden;
use crate::folder::{LoadedKeys, Origin, read_text};
use crate::vault::{Answer, AuthAnswer, TOKEN};
use interlock_http::{Request, StatusCode, Target, secret_header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where a pod has the token of its service account.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// A private key in HashiCorp Vault, as text in hexadecimal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VaultKey {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Path of the secret, such as `/v1/secret/data/validator`.
    pub(crate) path: String,
    pub(crate) field: String,
    pub(crate) login: VaultLogin,
    pub(crate) uses_tls: bool,
    /// Fingerprints of accepted certificates, instead of a CA.
    pub(crate) known_servers: Option<PathBuf>,
    pub(crate) timeout_ms: u64,
}

/// How a signer proves its identity to Vault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum VaultLogin {
    Token(Hidden),
    /// With the service account of its pod.
    Kubernetes {
        role: String,
        token_file: Option<PathBuf>,
        auth_path: Option<String>,
    },
}

#[derive(Deserialize)]
struct Login {
    client_token: Hidden,
}

impl LoadedKeys {
    /// Reads the keys. Blocks.
    pub(crate) fn add_from_vault(&mut self, keys: &[(Origin, VaultKey)]) {
        for ((address, timeout_ms), keys) in by_store(keys, |(_, key)| (key.address(), key.timeout_ms)) {
            let target = address.parse::<Target>().map_err(Failure::from);
            let service = target.and_then(|target| Service::own(target, Duration::from_millis(timeout_ms)));
            let secrets: Vec<_> =
                keys.iter().map(|(origin, key)| (origin.clone(), key.path.clone(), key)).collect();
            self.add_secrets(&secrets, |_, key| key.read(service.as_ref().map_err(Failure::clone)?));
        }
    }
}

impl VaultKey {
    fn address(&self) -> String {
        format!("{}://{}:{}", if self.uses_tls { "https" } else { "http" }, self.host, self.port)
    }

    fn read(&self, service: &Service) -> Result<Found<Hidden>, Failure> {
        if self.known_servers.is_some() {
            let remedy = "add the CA of Vault to the trusted CAs of this machine";
            return Err(format!("tlsKnownServersPath is not supported: {remedy}").into());
        }
        let token = secret_header(self.token(service)?.as_str())?;
        let request = Request::get(format!("/{}", self.path.trim_start_matches('/'))).header(TOKEN, token);
        service.ask(
            || Ok(request.clone()),
            |status, body| {
                // Vault sends no errors, or the data of a deleted version. A missing engine and a proxy do neither.
                let is_deleted = |answer: Value| answer["errors"] == json!([]) || answer["data"].is_object();
                if status == StatusCode::NOT_FOUND && parse(body).is_some_and(is_deleted) {
                    return Ok(Err(Gone("Vault has no such secret".to_owned())));
                }
                let Answer::<Value> { data } = answer(status, body)?;
                // Version 2 of the engine has the fields one level deeper.
                let fields = data.get("data").filter(|inner| inner.is_object()).unwrap_or(&data);
                let text = fields[&self.field].as_str().map(Hidden::from);
                Ok(text.ok_or_else(|| Gone(format!("the secret has no text field {}", self.field))))
            },
        )
    }

    fn token(&self, service: &Service) -> Result<Hidden, Failure> {
        match &self.login {
            VaultLogin::Token(token) => Ok(token.clone()),
            VaultLogin::Kubernetes { role, token_file, auth_path } => {
                let account = read_text(token_file.as_deref().unwrap_or(Path::new(SERVICE_ACCOUNT)))?;
                let path = auth_path.as_deref().filter(|path| !path.is_empty()).unwrap_or("kubernetes");
                let body = json!({ "role": role, "jwt": account.trim_end() }).to_string();
                let request = Request::post(format!("/v1/auth/{path}/login"), body);
                let AuthAnswer::<Login> { auth } = service.ask(|| Ok(request.clone()), answer)?;
                Ok(auth.client_token)
            }
        }
    }
}

fn answer<T: DeserializeOwned>(status: StatusCode, body: &[u8]) -> Result<T, Failure> {
    if status != StatusCode::OK {
        return Err(format!("Vault: HTTP status {}", status.as_u16()).into());
    }
    Ok(parse(body).ok_or("this is not the answer of a Vault server")?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::KeyFolder;
    use crate::stand_in::{Asked, Said, serve};
    use crate::web3signer::secret_key;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Instant;

    const KEY: &str = "0x25295f0d1d592a90b333e26e85149708208e9f8e8bc18f6c77bd62f8ad7a6866";

    fn load(key: VaultKey) -> LoadedKeys {
        let mut loaded = LoadedKeys::default();
        loaded.add_from_vault(&[(Origin::of(Path::new("keys.yaml")), key)]);
        loaded
    }

    /// Version 2 of the engine agrees with `path_data.go` of hashicorp/vault-plugin-secrets-kv (commit 036e06c). There,
    /// a deleted version gets 404 with its metadata. Version 1 and the login have no recorded source.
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
            "GET /v1/secret/data/deleted" => {
                Said::Json(404, json!({"data": {"data": null, "metadata": {"version": 2}}}))
            }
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
        let expected = secret_key(KEY).unwrap().sk_to_pk().to_bytes();
        for key in [key("/v1/secret/data/key", "value", pod), key("v1/kv/key", "bls", token("long"))] {
            assert_eq!(
                load(key).keys.keys().map(interlock_core::PublicKey::as_bytes).collect::<Vec<_>>(),
                [expected]
            );
        }
        for (wrong, part) in [
            (key("/v1/kv/key", "bls", token("wrong")), "403"),
            (key("/v1/kv/key", "value", token("long")), "no text field value"),
        ] {
            let error = load(wrong).failures[0].to_string();
            assert!(error.contains(part) && !error.contains("sEcReT"), "{error}");
        }
        for (path, stays) in [("/v1/secret/data/deleted", false), ("/v1/secret/data/forbidden", true)] {
            assert_eq!(load(key(path, "value", token("long"))).unread.len(), usize::from(stays), "{path}");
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
            let loaded = KeyFolder::Configurations(folder.path().to_owned()).load();
            let LoadedKeys { outage, unread, .. } = loaded.unwrap();
            assert!(outage.as_ref().unwrap().contains(problem) && unread.len() == 200, "{outage:?}");
            assert!(begun.elapsed() < Duration::from_secs(50), "{:?}", begun.elapsed());
        }
    }

    /// Loads one key for each path, with these further fields. Returns the number of keys, and of failures.
    fn load_paths(address: &str, paths: &[&str], more: &str) -> Result<(usize, usize), String> {
        let port = address.rsplit(':').next().unwrap();
        let key = |path: &&str| {
            format!(
                "---\ntype: hashicorp\nserverHost: 127.0.0.1\nserverPort: {port}\nkeyPath: {path}\ntoken: t\n{more}\n"
            )
        };
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("keys.yaml"), paths.iter().map(key).collect::<String>()).unwrap();
        let loaded = KeyFolder::Configurations(folder.path().to_owned()).load().unwrap();
        loaded.outage.map_or(Ok((loaded.keys.len(), loaded.failures.len())), Err)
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
