//! Keys in a YubiHSM 2, through `yubihsm-connector`. A build with the feature `yubihsm-usb` can also use USB.

use super::credential::read_secret;
use super::place::StoreFields;
use super::{KeyError, KeyStore, Opened};
use interlock_gate::{SchemeKey, StoreError};
use k256::ecdsa::Signature;
use serde::Deserialize;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use yubihsm::asymmetric::Algorithm;
use yubihsm::client::{Error, ErrorKind};
use yubihsm::device::{ErrorKind as DeviceError, SerialNumber};
use yubihsm::{Client, Connector, Credentials, HttpConfig};

/// The library panics if a message and its frame have more than 2,048 bytes.
const MESSAGE_MAX_BYTES: usize = 2_000;
/// After this time without a command, a device ends a session.
const SESSION_ENDS_AFTER: Duration = Duration::from_secs(30);
/// Most sessions that one key may leave open. A device has 16, and an operator needs one to repair it.
const SESSIONS_MAX: usize = 5;

/// `kind = "yubihsm"`. `adapter`, `auth`, `key` and `serial_number` are the fields of tmkms.
#[derive(Debug, Clone, Deserialize, derive_more::Display)]
#[serde(deny_unknown_fields)]
#[display("the key store yubihsm, key {}", self.key)]
pub struct YubihsmKey {
    adapter: Adapter,
    auth: Auth,
    /// Object ID of the key.
    key: u16,
    serial_number: Option<String>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
enum Adapter {
    Http {
        addr: ConnectorAddress,
    },
    Usb {
        #[serde(default = "usb_timeout_ms")]
        timeout_ms: u64,
    },
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Auth {
    /// Object ID of the authentication key.
    key: u16,
    password_file: PathBuf,
}

/// `tcp://HOST:PORT`, or the same with `http://`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
struct ConnectorAddress {
    host: String,
    port: u16,
}

fn usb_timeout_ms() -> u64 {
    1_000
}

impl TryFrom<String> for ConnectorAddress {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let rest = text.strip_prefix("tcp://").or_else(|| text.strip_prefix("http://"));
        let parts = rest.and_then(|rest| rest.trim_end_matches('/').rsplit_once(':'));
        let parsed = parts.and_then(|(host, port)| Some((host, port.parse().ok()?)));
        match parsed.filter(|(host, _)| !host.is_empty() && !host.contains(['/', '@'])) {
            Some((host, port)) => Ok(Self { host: host.to_owned(), port }),
            None => Err(format!("adapter.addr {text:?}: give http://HOST:PORT of yubihsm-connector")),
        }
    }
}

impl StoreFields for YubihsmKey {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        vec![&mut self.auth.password_file]
    }

    fn open(&self) -> Result<Opened, KeyError> {
        let failed = |source| KeyError::Store { place: self.to_string(), source };
        // Only check that there is a password. It is read again for each session, and does not stay in memory.
        read_secret(&self.auth.password_file).map_err(failed)?;
        let connector = self.connector().map_err(failed)?;
        Ok(Opened::Outside(Box::new(YubihsmStore::new(self.clone(), connector))))
    }

    fn message_max_bytes(&self) -> usize {
        MESSAGE_MAX_BYTES
    }
}

impl YubihsmKey {
    fn serial_number(&self) -> Result<Option<SerialNumber>, StoreError> {
        let Some(text) = &self.serial_number else { return Ok(None) };
        let problem = format!("serial_number {text:?} is not a serial number of a YubiHSM 2");
        text.parse().map(Some).map_err(|_| StoreError::Refused(problem))
    }

    fn connector(&self) -> Result<Connector, StoreError> {
        let serial = self.serial_number()?;
        match &self.adapter {
            Adapter::Http { addr: ConnectorAddress { host, port } } => {
                Ok(Connector::http(&HttpConfig { addr: host.clone(), port: *port, ..HttpConfig::default() }))
            }
            Adapter::Usb { timeout_ms } => usb(serial, *timeout_ms),
        }
    }

    fn client(&self, connector: Connector) -> Result<Client, StoreError> {
        let password = read_secret(&self.auth.password_file)?;
        let credentials = Credentials::from_password(self.auth.key, password.trim_end().as_bytes());
        let client = Client::open(connector, credentials, true).map_err(failed)?;
        if let Some(expected) = self.serial_number()? {
            let found = client.device_info().map_err(failed)?.serial_number;
            if found != expected {
                return Err(StoreError::Refused(format!("the device has serial number {found}")));
            }
        }
        Ok(client)
    }
}

#[cfg(not(feature = "yubihsm-usb"))]
fn usb(_: Option<SerialNumber>, _: u64) -> Result<Connector, StoreError> {
    let problem = "this build does not support USB: start yubihsm-connector and use adapter = { type = \"http\", addr = \
                   \"http://127.0.0.1:12345\" }, or build with the feature yubihsm-usb";
    Err(StoreError::Refused(problem.to_owned()))
}

/// A device allows only one connection, so all keys in it share one.
#[cfg(feature = "yubihsm-usb")]
fn usb(serial: Option<SerialNumber>, timeout_ms: u64) -> Result<Connector, StoreError> {
    use std::sync::{Mutex, PoisonError};
    static DEVICES: Mutex<Vec<(Option<SerialNumber>, Connector)>> = Mutex::new(Vec::new());
    let mut devices = DEVICES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, connector)) = devices.iter().find(|(known, _)| *known == serial) {
        return Ok(connector.clone());
    }
    let connector = Connector::usb(&yubihsm::UsbConfig { serial, timeout_ms });
    devices.push((serial, connector.clone()));
    Ok(connector)
}

struct YubihsmStore {
    fields: YubihsmKey,
    connector: Connector,
    /// Stays open when the device itself reports an error. The library cannot close a session, and a device has only
    /// 16.
    client: Option<Client>,
    /// When the sessions were opened that the device may still have.
    opened: Vec<Instant>,
    public: Option<SchemeKey>,
}

impl YubihsmStore {
    fn new(fields: YubihsmKey, connector: Connector) -> Self {
        Self { fields, connector, client: None, opened: Vec::new(), public: None }
    }
}

impl KeyStore for YubihsmStore {
    fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
        let id = self.fields.key;
        let found = self.ask(|client| client.get_public_key(id))?;
        let public = match found.algorithm {
            Algorithm::Ed25519 => found.as_slice().try_into().ok().map(SchemeKey::Ed25519),
            // The device leaves out the first byte of the usual form.
            Algorithm::EcK256 => SchemeKey::secp256k1(&[&[0x04], found.as_slice()].concat()),
            _ => None,
        };
        let other = || StoreError::Refused("it is not an Ed25519 or secp256k1 key".to_owned());
        Ok(*self.public.insert(public.ok_or_else(other)?))
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        // The caller checks this, too. Here, the check prevents a panic of the library.
        if message.len() > MESSAGE_MAX_BYTES {
            return Err(StoreError::TooLong { length: message.len(), most: MESSAGE_MAX_BYTES });
        }
        let id = self.fields.key;
        let public = self.public.map_or_else(|| self.public_key(), Ok)?;
        let Some(digest) = public.digest(message) else {
            return Ok(self.ask(|client| client.sign_ed25519(id, message))?.to_vec());
        };
        let signature = self.ask(|client| client.sign_ecdsa_prehash_raw(id, digest))?;
        let signature = Signature::from_der(&signature).ok();
        let signature = signature.and_then(|found| public.ecdsa_signature(message, &found.to_bytes()));
        signature.ok_or_else(|| StoreError::Unavailable("it signed with another key".to_owned()))
    }

    fn message_max_bytes(&self) -> usize {
        MESSAGE_MAX_BYTES
    }
}

impl YubihsmStore {
    /// Sends a command in the open session. If that session is lost, sends it again in a new one: after a restart, a
    /// device does not know old sessions.
    fn ask<T>(&mut self, ask: impl Fn(&Client) -> Result<T, Error>) -> Result<T, StoreError> {
        loop {
            let (client, is_new) = match self.client.take() {
                Some(client) => (client, false),
                None => (self.connect()?, true),
            };
            match ask(&client) {
                Err(error) if error.device_error().is_none() => {
                    if is_new {
                        return Err(failed(error));
                    }
                    tracing::warn!("{}: {error}; opening a new session", self.fields);
                }
                answered => {
                    self.client = Some(client);
                    return answered.map_err(failed);
                }
            }
        }
    }

    fn connect(&mut self) -> Result<Client, StoreError> {
        self.opened.retain(|at| at.elapsed() < SESSION_ENDS_AFTER);
        if self.opened.len() >= SESSIONS_MAX {
            let problem = format!("it lost {SESSIONS_MAX} sessions within 30 seconds, so the next one waits");
            return Err(StoreError::Unavailable(problem));
        }
        let client = self.fields.client(self.connector.clone())?;
        self.opened.push(Instant::now());
        Ok(client)
    }
}

fn failed(error: Error) -> StoreError {
    let problem = error.to_string();
    let needs_operator = matches!(
        error.device_error(),
        Some(DeviceError::ObjectNotFound | DeviceError::InsufficientPermissions | DeviceError::InvalidId)
    );
    if needs_operator || *error.kind() == ErrorKind::AuthenticationError {
        StoreError::Refused(problem)
    } else {
        StoreError::Unavailable(problem)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::credential::tests::secret_file;
    use interlock_gate::SecretKey;
    use std::path::Path;
    use yubihsm::{Capability, Domain};

    const FIELDS: &str = r#"
        adapter = { type = "http", addr = "tcp://127.0.0.1:12345" }
        auth = { key = 1, password_file = "password" }
        key = 7
    "#;

    /// A device with one key and the default password.
    ///
    /// It is the simulation of the crate yubihsm 0.42.1, in `src/mockhsm`. Unlike a real device, it answers
    /// immediately, keeps idle sessions for more than 30 seconds, and signs without checking capabilities.
    fn device(directory: &Path, algorithm: Algorithm) -> YubihsmStore {
        secret_file(directory, "password", "password\n");
        let mut fields: YubihsmKey = toml::from_str(FIELDS).unwrap();
        fields.resolve_paths(directory);
        let connector = Connector::mockhsm();
        let client = fields.client(connector.clone()).unwrap();
        let capability = Capability::SIGN_EDDSA | Capability::SIGN_ECDSA;
        let label = "validator".into();
        client.put_asymmetric_key(7, label, Domain::DOM1, capability, algorithm, [5; 32]).unwrap();
        YubihsmStore::new(fields, connector)
    }

    #[test]
    fn a_device_signs_as_the_same_key_in_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let ed25519 = SecretKey::Ed25519(ed25519_dalek::SigningKey::from_bytes(&[5; 32]));
        let secp256k1 = SecretKey::Secp256k1(k256::ecdsa::SigningKey::from_slice(&[5; 32]).unwrap());
        for (algorithm, same) in [(Algorithm::Ed25519, ed25519), (Algorithm::EcK256, secp256k1)] {
            let mut store = device(directory.path(), algorithm);
            let public = store.public_key().unwrap();
            assert_eq!(public, same.public_key());
            for length in [0, 1, 2, 3, 4, 39] {
                let message = vec![length; usize::from(length) * 50];
                assert!(public.verify(&message, &store.sign(&message).unwrap()), "{algorithm:?} {length}");
            }
        }
    }

    /// Without the check, the library would panic.
    #[test]
    fn a_message_that_the_device_cannot_take_is_refused_and_the_next_one_is_signed() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = device(directory.path(), Algorithm::Ed25519);
        store.sign(&[1; MESSAGE_MAX_BYTES]).unwrap();
        let error = store.sign(&[1; 2_047]).unwrap_err();
        assert_eq!(error, StoreError::TooLong { length: 2_047, most: 2_000 });
        store.sign(b"short").unwrap();
    }

    #[test]
    fn what_only_an_operator_can_correct_is_told_apart() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = device(directory.path(), Algorithm::Ed25519);
        store.fields.key = 8;
        assert!(
            matches!(store.sign(b"text"), Err(StoreError::Refused(problem)) if problem.contains("not found"))
        );
        store.fields.key = 7;
        store.client = None;
        store.fields.serial_number = Some("0000000001".to_owned());
        assert!(
            matches!(store.sign(b"text"), Err(StoreError::Refused(problem)) if problem.contains("serial"))
        );
        store.fields.serial_number = None;
        store.sign(b"text").unwrap();
        std::fs::write(&store.fields.auth.password_file, "another").unwrap();
        store.client = None;
        assert!(matches!(store.sign(b"text"), Err(StoreError::Refused(problem)) if problem.contains("auth")));
    }

    /// Bug: a lasting error filled all 16 sessions of the device in 16 seconds, and no operator could log in.
    #[test]
    fn an_error_of_the_device_leaves_its_session_open_and_lost_sessions_are_few() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = device(directory.path(), Algorithm::Ed25519);
        store.sign(b"text").unwrap();
        let session = |store: &YubihsmStore| store.client.as_ref().unwrap().session().unwrap().id();
        let first = session(&store);
        store.fields.key = 8;
        for _ in 0..20 {
            store.sign(b"text").unwrap_err();
        }
        store.fields.key = 7;
        store.sign(b"text").unwrap();
        assert!(session(&store) == first && store.opened.len() == 1);

        // A device that always loses its session.
        let lost = || Error::from(ErrorKind::ResponseError);
        let asked = std::cell::Cell::new(0);
        let mut ask = || {
            store.ask(|_| -> Result<(), Error> {
                asked.set(asked.get() + 1);
                Err(lost())
            })
        };
        let errors: Vec<_> = (0..20).map(|_| ask().unwrap_err().to_string()).collect();
        assert!(asked.get() <= SESSIONS_MAX && errors[19].contains("the next one waits"), "{errors:?}");
    }

    #[test]
    fn addresses_are_read_as_tmkms_and_yubico_write_them() {
        let address = |text: &str| ConnectorAddress::try_from(text.to_owned());
        let expected = ConnectorAddress { host: "127.0.0.1".to_owned(), port: 12_345 };
        for text in ["tcp://127.0.0.1:12345", "http://127.0.0.1:12345", "http://127.0.0.1:12345/"] {
            assert_eq!(address(text).unwrap(), expected);
        }
        for text in
            ["127.0.0.1:12345", "http://127.0.0.1", "http://:1", "https://127.0.0.1:1", "http://a/b:1"]
        {
            assert!(address(text).unwrap_err().contains("yubihsm-connector"), "{text}");
        }
    }

    #[test]
    fn a_lost_session_costs_no_signature_and_old_sessions_do_not_count() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = device(directory.path(), Algorithm::Ed25519);
        let serial = store.ask(Client::device_info).unwrap().serial_number;
        store.fields.serial_number = Some(serial.to_string());
        store.opened = vec![Instant::now().checked_sub(SESSION_ENDS_AFTER).unwrap(); SESSIONS_MAX];
        let is_lost = std::cell::Cell::new(true);
        let once = |_: &Client| if is_lost.take() { Err(ErrorKind::ResponseError.into()) } else { Ok(7) };
        assert_eq!(store.ask(once), Ok(7));
        let always = store.ask(|_| -> Result<(), Error> { Err(ErrorKind::ResponseError.into()) });
        assert!(matches!(always, Err(StoreError::Unavailable(_))), "{always:?}");
        store.sign(b"text").unwrap();
        (store.client, store.opened) = (None, vec![Instant::now(); SESSIONS_MAX]);
        assert!(matches!(store.sign(b"text"), Err(StoreError::Unavailable(_))));
        assert_eq!(store.message_max_bytes(), 2_000);
    }

    #[test]
    fn only_errors_of_the_settings_end_the_use_of_a_device() {
        for (kind, is_final) in [
            (DeviceError::InsufficientPermissions, true),
            (DeviceError::InvalidId, true),
            (DeviceError::SessionsFull, false),
            (DeviceError::InvalidSession, false),
            (DeviceError::LogFull, false),
        ] {
            let error = Error::from(yubihsm::session::Error::from(kind));
            assert_eq!(matches!(failed(error), StoreError::Refused(_)), is_final, "{kind:?}");
        }
    }
}
