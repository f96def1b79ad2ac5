//! Tests with a server on this machine that answers like the transit engine of OpenBao.
//!
//! Keys and signatures follow a run of the engine of OpenBao 2.6.2. The statuses of errors agree with its
//! `sdk/logical/response_util.go` (commit 1335248). The answers about tokens have no recorded source.

use super::*;
use crate::KeyPlace;
use crate::StoredKey;
use crate::credential::tests::secret_file;
use crate::keep_token;
use crate::stand_in::{Asked, Said, impatient, refused, serve, unavailable};
use crate::tests::announcement;
use ed25519_dalek::{Signer as _, SigningKey};
use interlock_client::fake_guard::Pki;
use interlock_client::unix_seconds;
use interlock_core::ChainIdentity;
use interlock_proto::Role;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::time::SystemTime;
use tempfile::TempDir;

/// The engine, with a key `val`.
#[derive(Default)]
struct Engine {
    versions: Vec<SigningKey>,
    token: &'static str,
    /// If set, the answer to every request.
    state: Option<fn() -> Said>,
    /// Answers to the next requests, the last one first.
    faults: Vec<fn() -> Said>,
    /// The bodies of all requests for a signature.
    asked: Vec<String>,
    is_chunked: bool,
    login: Login,
    min_decryption_version: u32,
}

/// The token, and the hours since the start of the test. They pass while the signer asks about the token.
struct Login {
    now: u64,
    ends: u64,
    /// Each renewal extends the token by this much.
    period: u64,
    looks: u32,
}

impl Default for Login {
    fn default() -> Self {
        Self { now: 100, ends: 868, period: 768, looks: 0 }
    }
}

impl Engine {
    fn answer(&mut self, asked: &Asked) -> Said {
        if asked.what.starts_with("POST /v1/transit/sign/") {
            self.asked.push(asked.text.clone());
        }
        if let Some(fault) = self.faults.pop() {
            return fault();
        }
        if let Some(state) = self.state {
            return state();
        }
        assert_eq!(asked.header("x-vault-namespace"), Some("team"));
        if asked.header("x-vault-token") != Some(self.token) {
            return Said::Json(
                403,
                json!({"errors": ["2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n"]}),
            );
        }
        let login = &mut self.login;
        if login.now >= login.ends {
            return Said::Json(403, json!({"errors": ["permission denied"]}));
        }
        let data = match asked.what.as_str() {
            "GET /v1/auth/token/lookup-self" => {
                login.looks += 1;
                let left = login.ends - login.now;
                login.now += 300;
                json!({"ttl": left * 3_600, "renewable": true, "period": login.period * 3_600, "creation_time": 1,
                       "explicit_max_ttl": 0, "path": "auth/token/create", "id": "t0ken-1"})
            }
            "POST /v1/auth/token/renew-self" => {
                if login.period > 0 {
                    login.ends = login.now + login.period;
                }
                let left = login.ends - login.now;
                return Said::Json(
                    200,
                    json!({"auth": {"lease_duration": left * 3_600, "client_token": "t0ken-1"}}),
                );
            }
            "GET /v1/transit/keys/val" => {
                let shown = |(number, key): (usize, &SigningKey)| {
                    let public_key = BASE64.encode(key.verifying_key().as_bytes());
                    let shown = json!({"name": "ed25519", "public_key": public_key, "creation_time": "2026-01-01T00:00:00Z"});
                    ((number + 1).to_string(), shown)
                };
                let archived = self.min_decryption_version.saturating_sub(1) as usize;
                let usable = self.versions.iter().enumerate().skip(archived);
                let keys: serde_json::Map<_, _> = usable.map(shown).collect();
                json!({"type": "ed25519", "derived": false, "latest_version": self.versions.len(), "keys": keys,
                       "min_decryption_version": self.min_decryption_version, "min_available_version": 0})
            }
            "GET /v1/transit/keys/aes" => json!({"type": "aes256-gcm96", "keys": {"1": 1_767_225_600}}),
            "POST /v1/transit/sign/val" => {
                let newest = self.versions.len();
                let version = asked.body["key_version"].as_u64().map_or(newest, |version| version as usize);
                if version < self.min_decryption_version as usize {
                    return Said::Json(
                        500,
                        json!({"errors": ["1 error occurred:\n\t* no such key version\n\n"]}),
                    );
                }
                let message = BASE64.decode(asked.body["input"].as_str().unwrap()).unwrap();
                let signature = BASE64.encode(self.versions[version - 1].sign(&message).to_bytes());
                json!({"key_version": version, "signature": format!("vault:v{version}:{signature}")})
            }
            _ => return Said::Json(404, json!({"errors": []})),
        };
        let answer = json!({"request_id": "x", "data": data, "warnings": null});
        if self.is_chunked { Said::Chunked(answer) } else { Said::Json(200, answer) }
    }
}

struct Rig {
    engine: Arc<Mutex<Engine>>,
    directory: TempDir,
    address: String,
}

impl Rig {
    fn new() -> Self {
        let versions = vec![SigningKey::from_bytes(&[1; 32])];
        let engine = Engine { versions, token: "t0ken-1", ..Engine::default() };
        let engine = Arc::new(Mutex::new(engine));
        let answers = Arc::clone(&engine);
        let address = serve(move |asked| answers.lock().unwrap().answer(asked));
        let rig = Self { engine, directory: tempfile::tempdir().unwrap(), address };
        rig.write_token("t0ken-1\n");
        rig
    }

    fn write_token(&self, token: &str) {
        secret_file(self.directory.path(), "token", token);
    }

    fn settings(&self, name: &str, version: u32) -> String {
        format!(
            "address = \"{}\"\nkey_name = \"{name}\"\nkey_version = {version}\nnamespace = \"team\"\n\
             token_file = \"token\"",
            self.address
        )
    }

    fn vault(&self, name: &str, version: u32) -> Vault {
        let mut fields = fields(&self.settings(name, version)).unwrap();
        fields.resolve_paths(self.directory.path());
        Vault { fields, server: None }
    }

    fn place(&self) -> KeyPlace {
        let mut place: KeyPlace =
            toml::from_str(&format!("kind = \"vault\"\n{}", self.settings("val", 1))).unwrap();
        place.resolve_paths(self.directory.path());
        place
    }

    fn set(&self, state: Option<fn() -> Said>) {
        self.engine.lock().unwrap().state = state;
    }
}

fn fields(text: &str) -> Result<VaultKey, String> {
    toml::from_str(text).map_err(|error| error.to_string())
}

fn chain() -> ChainIdentity {
    ChainIdentity::Cometbft("chain-1".parse().unwrap())
}

fn signs(vault: &mut Vault, key: u8) {
    let signature = vault.sign(b"a vote").unwrap();
    let public_key = SchemeKey::Ed25519(SigningKey::from_bytes(&[key; 32]).verifying_key().to_bytes());
    assert!(public_key.verify(b"a vote", &signature));
    assert_eq!(vault.public_key().unwrap(), public_key);
}

#[test]
fn after_a_rotation_the_validators_version_still_signs() {
    let rig = Rig::new();
    let mut vault = rig.vault("val", 1);
    signs(&mut vault, 1);
    rig.engine.lock().unwrap().versions.push(SigningKey::from_bytes(&[2; 32]));
    rig.engine.lock().unwrap().is_chunked = true;
    signs(&mut vault, 1);
    signs(&mut rig.vault("val", 2), 2);
}

/// The documentation of the transit engine recommends this after a rotation. It reads like a loss of the key.
#[tokio::test]
async fn an_archived_version_is_named_and_signs_again_without_a_restart() {
    let rig = Rig::new();
    let key = StoredKey::open(&rig.place(), &chain(), Duration::from_secs(4), None).unwrap();
    let set = |version| {
        let mut engine = rig.engine.lock().unwrap();
        engine.versions.truncate(1);
        engine.versions.push(SigningKey::from_bytes(&[2; 32]));
        engine.min_decryption_version = version;
    };
    set(2);
    let remedy = "version 1 of the key is archived: run `vault write transit/keys/val/config min_decryption_version=1`";
    assert_eq!(unavailable(key.sign_announcement().await), remedy);
    let mut vault = rig.vault("val", 1);
    let at_start = tokio::task::spawn_blocking(move || vault.public_key()).await.unwrap();
    assert_eq!(unavailable(at_start), remedy);
    set(1);
    assert!(key.public_key().verify(announcement().as_bytes(), &key.sign_announcement().await.unwrap()));
}

#[tokio::test(start_paused = true)]
async fn a_token_is_renewed_and_its_end_reported_if_that_does_not_help() {
    let rig = Rig::new();
    let expiry = Arc::new(Mutex::new(None));
    let keep = || {
        let expiry = Arc::clone(&expiry);
        tokio::spawn(keep_token("val".parse().unwrap(), rig.place(), move |at| *expiry.lock().unwrap() = at))
    };
    let keeping = keep();
    let looks = || rig.engine.lock().unwrap().login.looks;
    while looks() < 10 {
        tokio::time::sleep(Duration::from_secs(60)).await;
    }
    // Without renewals, it would have ended after 3 looks.
    let mut vault = rig.vault("val", 1);
    tokio::task::spawn_blocking(move || signs(&mut vault, 1)).await.unwrap();
    assert_eq!(*expiry.lock().unwrap(), None);
    keeping.abort();

    rig.engine.lock().unwrap().login = Login { period: 0, ..Login::default() };
    let _keeping = keep();
    let end = loop {
        if let Some(end) = *expiry.lock().unwrap() {
            break end;
        }
        tokio::time::sleep(Duration::from_secs(60)).await;
    };
    let left = end - unix_seconds(SystemTime::now());
    assert!((1..=768 * 3_600).contains(&left), "{left}");
}

#[test]
fn a_renewed_token_is_used_at_once_and_none_is_shown() {
    let rig = Rig::new();
    let mut vault = rig.vault("val", 1);
    signs(&mut vault, 1);
    rig.engine.lock().unwrap().token = "t0ken-2";
    let expired = unavailable(vault.sign(b"a vote"));
    assert!(expired.contains("/token is valid"), "{expired}");
    assert!(expired.contains("\"update\" for transit/sign/val") && !expired.contains("t0ken"), "{expired}");
    rig.write_token("");
    assert!(unavailable(vault.sign(b"a vote")).contains("empty"));
    rig.write_token("t0ken-2");
    signs(&mut vault, 1);
}

#[test]
fn a_server_that_is_sealed_slow_or_gone_serves_again_when_it_is_back() {
    let rig = Rig::new();
    let mut vault = rig.vault("val", 1);
    signs(&mut vault, 1);
    for (state, problem) in [
        (|| Said::Json(503, json!({"errors": ["Vault is sealed"]})), "unseal it"),
        (|| Said::Json(307, json!(null)), "active server"),
        (|| Said::Json(500, json!({"errors": ["a\nb"]})), "HTTP status 500: a b"),
        (|| Said::Json(200, json!({"data": {}})), "not the answer of a Vault server"),
        (|| Said::Json(200, json!({"data": {"signature": "vault:v2:AAAA"}})), "starts with vault:v1:"),
        (|| Said::Gone, "connection lost"),
    ] as [(fn() -> Said, &str); 6]
    {
        rig.set(Some(state));
        let found = unavailable(vault.sign(b"a vote"));
        assert!(found.contains(problem), "{found}");
        rig.set(None);
        signs(&mut vault, 1);
    }
    rig.set(Some(|| Said::Silent));
    vault.server = Some(impatient(&rig.address));
    assert!(unavailable(vault.sign(b"a vote")).contains("no answer within"));
    rig.set(None);
    vault.server = None;
    signs(&mut vault, 1);
}

/// An error that passes must not cost a vote, or move the lease.
#[tokio::test]
async fn a_request_that_failed_in_passing_is_repeated_with_the_same_bytes() {
    let rig = Rig::new();
    let key = StoredKey::open(&rig.place(), &chain(), Duration::from_secs(4), None).unwrap();
    let works = key.store_works().unwrap();
    let faults: [fn() -> Said; 4] = [
        || Said::Json(429, json!({"errors": ["request path quota exceeded"]})),
        || Said::Json(500, json!({"errors": ["internal error"]})),
        || Said::Json(503, json!({"errors": ["Vault is sealed"]})),
        || Said::Gone,
    ];
    for fault in faults {
        {
            let mut engine = rig.engine.lock().unwrap();
            engine.asked.clear();
            engine.faults = vec![fault; 2];
        }
        let signature = key.sign_announcement().await.unwrap();
        assert!(key.public_key().verify(announcement().as_bytes(), &signature));
        assert!(!works.has_changed().unwrap(), "the key stays healthy");
        let asked = &rig.engine.lock().unwrap().asked;
        assert!(asked.len() >= 3 && asked.iter().all(|body| *body == asked[0]), "{asked:?}");
    }
    // A refusal is final.
    rig.engine.lock().unwrap().asked.clear();
    rig.set(Some(|| Said::Json(403, json!({"errors": ["permission denied"]}))));
    assert!(unavailable(key.sign_announcement().await).contains("permission denied"));
    assert_eq!(rig.engine.lock().unwrap().asked.len(), 1);
    assert!(!*works.borrow());
}

/// The caller gets the reason, and not only that its time is over.
#[tokio::test]
async fn repeats_end_with_the_time_of_the_request() {
    let rig = Rig::new();
    let key = StoredKey::open(&rig.place(), &chain(), Duration::from_secs(1), None).unwrap();
    rig.set(Some(|| Said::Json(503, json!({"errors": ["Vault is sealed"]}))));
    // On a busy machine, the time can be over before the last answer is there. Then another request shows the reason.
    for _ in 0..20 {
        rig.engine.lock().unwrap().asked.clear();
        let problem = key.sign_announcement().await.unwrap_err();
        if problem == StoreError::Unavailable("it is sealed: unseal it".to_owned()) {
            let asked = rig.engine.lock().unwrap().asked.len();
            assert!((2..10).contains(&asked), "{asked} requests");
            return;
        }
        assert!(problem.to_string().starts_with("no signature within"), "{problem}");
    }
    panic!("the caller never gets the reason");
}

#[test]
fn a_key_that_cannot_vote_is_refused() {
    let rig = Rig::new();
    assert!(refused(rig.vault("aes", 1).public_key()).contains("type aes256-gcm96"));
    assert!(refused(rig.vault("val", 2).public_key()).contains("no version 2; it has 1"));
    assert!(unavailable(rig.vault("lav", 1).public_key()).contains("key lav not found in transit"));
}

#[test]
fn settings_that_contradict_themselves_are_refused() {
    const GOOD: &str = "address = \"https://vault:8200\"\nkey_name = \"val\"\nkey_version = 1\n";
    let text = fields(GOOD).unwrap().to_string();
    assert_eq!(text, "the key store vault at https://vault:8200, key val in transit, version 1");
    for (from, to, problem) in [
        ("https", "http", "vault is another machine"),
        ("\"val\"", "\"val?x\"", "key_name"),
        ("\"val\"", "\"..\"", "key_name"),
        ("key_version = 1", "", "key_version"),
        ("key_version = 1", "key_version = 0", "zero"),
        ("key_version = 1", "key_version = 1\nmount = \"a//b\"", "mount"),
        ("key_version = 1", "key_version = 1\nclient_key_file = \"k\"", "client_cert_file"),
        ("key_version = 1", "key_version = 1\ntoken = \"t\"", "token"),
    ] {
        let error = fields(&GOOD.replace(from, to)).unwrap_err();
        assert!(error.contains(problem), "{error}");
    }
}

/// A start and the doctor do this in an async task.
#[tokio::test]
async fn a_start_opens_the_key_and_tries_it() {
    let rig = Rig::new();
    let place = rig.place();
    let open = || StoredKey::open(&place, &chain(), Duration::from_secs(1), None);
    let ours = SchemeKey::Ed25519(SigningKey::from_bytes(&[1; 32]).verifying_key().to_bytes());
    assert_eq!(*open().unwrap().public_key(), ours);
    rig.set(Some(|| Said::Json(503, json!({"errors": ["Vault is sealed"]}))));
    let error = open().unwrap_err().to_string();
    assert!(error.contains("key val in transit, version 1 is unusable: it is sealed"), "{error}");
}

/// An agent replaces the file while the signer runs.
#[test]
fn each_problem_of_the_token_file_may_pass() {
    let rig = Rig::new();
    let (mut vault, file) = (rig.vault("val", 1), rig.directory.path().join("token"));
    let mut is_repeated = || matches!(vault.sign(b"a vote"), Err(StoreError::Interrupted(_)));
    for text in ["", "t0ken\nt0ken", "t0\u{7}ken"] {
        rig.write_token(text);
        assert!(is_repeated(), "{text:?}");
    }
    rig.write_token("t0ken-1");
    std::fs::set_permissions(&file, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
    assert!(is_repeated(), "others can read it");
    std::fs::remove_file(file).unwrap();
    assert!(is_repeated(), "no file");
    rig.write_token("t0ken-1 \n");
    signs(&mut vault, 1);
}

#[test]
fn only_a_version_that_is_archived_can_come_back() {
    let rig = Rig::new();
    rig.set(Some(|| {
        let data = json!({"type": "ed25519", "keys": {"5": {}}, "min_available_version": 2, "min_decryption_version": 4});
        Said::Json(200, json!({ "data": data }))
    }));
    let is_final = |version| matches!(rig.vault("val", version).public_key(), Err(StoreError::Refused(_)));
    assert_eq!([1, 2, 3, 4, 5].map(is_final), [true, false, false, true, true]);
    rig.set(Some(|| Said::Json(500, json!({"errors": ["less than the minimum encryption key version"]}))));
    let found = rig.vault("val", 1).sign(b"a vote");
    assert!(matches!(&found, Err(StoreError::Unavailable(why)) if why.contains("min_encryption_version=1")));
}

#[test]
fn requests_go_to_the_configured_mount() {
    let address = serve(|asked| {
        assert_eq!(asked.header("x-vault-request"), Some("true"));
        Said::Json(400, json!({"errors": [asked.what]}))
    });
    let fields =
        fields(&format!("address = '{address}'\nmount = '/a/b/'\nkey_name = 'k'\nkey_version = 1")).unwrap();
    assert!(StoreFields::token(&fields, true).is_none(), "an agent has the token");
    let mut vault = Vault { fields, server: None };
    assert_eq!(unavailable(vault.public_key()), "HTTP status 400: GET /v1/a/b/keys/k");
    assert_eq!(unavailable(vault.sign(b"a vote")), "HTTP status 400: POST /v1/a/b/sign/k");
}

#[test]
fn a_token_is_renewed_only_if_that_is_wanted_and_possible() {
    const HOUR: u64 = 3_600;
    let look = |renews, renewable: bool, ttl: u64, renewal: u16| {
        let created = unix_seconds(SystemTime::now()) - 86_400;
        let address = serve(move |asked| match asked.what.as_str() {
            "GET /v1/auth/token/lookup-self" => Said::Json(
                200,
                json!({"data": {"ttl": ttl, "renewable": renewable, "creation_time": created, "path": "auth/token/create"}}),
            ),
            _ => Said::Json(renewal, json!({"auth": {"lease_duration": HOUR}})),
        });
        let key = fields(&format!("address = '{address}'\nkey_name = 'k'\nkey_version = 1")).unwrap();
        let token = key.look_at_token(renews).ok()?;
        Some((token.ends_in.map(|left| left.as_secs()), token.look_again.as_secs()))
    };
    assert_eq!(look(true, true, 60, 200), Some((None, HOUR / 3)));
    assert_eq!(look(true, true, HOUR + 3, 200), Some((Some(HOUR), HOUR / 3)), "at its maximum");
    assert_eq!(look(true, true, HOUR - 1, 200), Some((Some(HOUR), HOUR / 3)), "rounding is no extension");
    assert_eq!(look(true, true, 60, 403), None, "the renewal failed");
    assert_eq!(look(false, true, 60, 403), Some((Some(60), 20)));
    assert_eq!(look(true, false, 60, 403), Some((Some(60), 20)));
    assert_eq!(look(true, true, 0, 403), Some((None, HOUR)));
}

/// No request is sent: the files are checked before the first connection.
#[test]
fn the_configured_ca_and_client_certificate_are_used() {
    let (rig, pki) = (Rig::new(), Pki::new());
    let [ours, other] = ["alpha", "beta"].map(|name| pki.files(name, Role::Signer));
    let absent = rig.directory.path().join("absent.pem");
    let connect = |ca: &Path, client: Option<(&PathBuf, &PathBuf)>| {
        let mut text = rig.settings("val", 1).replace("http:", "https:");
        text = format!("{text}\nca_file = '{}'", ca.display());
        if let Some((certificate, key)) = client {
            let (certificate, key) = (certificate.display(), key.display());
            text = format!("{text}\nclient_cert_file = '{certificate}'\nclient_key_file = '{key}'");
        }
        fields(&text).unwrap().connect()
    };
    for client in [None, Some((&ours.cert, &ours.key))] {
        connect(&ours.ca, client).unwrap();
        assert!(refused(connect(&absent, client)).contains("absent.pem"), "no other CA is trusted instead");
    }
    assert!(refused(connect(&ours.ca, Some((&absent, &ours.key)))).contains("client_cert_file"));
    assert!(
        refused(connect(&ours.ca, Some((&ours.cert, &other.key)))).contains("unusable client certificate")
    );
    std::fs::set_permissions(&ours.key, std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
    assert!(refused(connect(&ours.ca, Some((&ours.cert, &ours.key)))).contains("chmod 600"));
}
