//! Keys in a token with a PKCS#11 module: an HSM, or a service that looks like one.
//!
//! Invariant: a PIN that a token refused is never tried again, because tokens lock themselves after a few wrong PINs.
//! After any other failure, the store opens a new session, logs in again and searches for the key again. After a logout
//! or a lost token, old handles stay invalid.

mod module;

use super::credential::read_secret;
use super::place::StoreFields;
use super::{KeyError, KeyStore, Opened};
use cryptoki::context::Pkcs11;
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::eddsa::{EddsaParams, EddsaSignatureScheme};
use cryptoki::mechanism::vendor_defined::VendorDefinedMechanism;
use cryptoki::mechanism::{Mechanism, MechanismType};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle};
use cryptoki::session::Session;
use cryptoki::slot::{Slot, TokenInfo};
use interlock_gate::{SchemeKey, StoreError};
use module::{InUse, Module};
use serde::Deserialize;
use std::fmt;
use std::path::PathBuf;
use zeroize::Zeroizing;

/// Older clients of Luna HSMs have their own numbers for Ed25519 keys and signatures, `CKK_EC_EDWARDS` and `CKM_EDDSA`.
const LUNA_EC_EDWARDS: u64 = 0x8000_0012;
const LUNA_EDDSA: u64 = 0x8000_0C03;

/// `kind = "pkcs11"`. The fields have the names of cosmos/kms, except `crypto_user`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Fields")]
pub struct Pkcs11Key {
    module: PathBuf,
    token: Token,
    label: Option<String>,
    id: Option<Vec<u8>>,
    pin: Pin,
    /// Log in with the role of a Luna HSM that can use keys, but not change them.
    crypto_user: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    Label(String),
    Slot(u64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Pin {
    File(PathBuf),
    Variable(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    module: PathBuf,
    token_label: Option<String>,
    slot: Option<u64>,
    key_label: Option<String>,
    key_id: Option<String>,
    pin_file: Option<PathBuf>,
    pin_env: Option<String>,
    #[serde(default)]
    crypto_user: bool,
}

impl TryFrom<Fields> for Pkcs11Key {
    type Error = String;

    fn try_from(fields: Fields) -> Result<Self, String> {
        let token = match (fields.token_label, fields.slot) {
            (Some(label), None) => Token::Label(label),
            (None, Some(slot)) => Token::Slot(slot),
            _ => return Err("give either token_label or slot".to_owned()),
        };
        let pin = match (fields.pin_file, fields.pin_env) {
            (Some(file), None) => Pin::File(file),
            (None, Some(variable)) => Pin::Variable(variable),
            _ => return Err("give either pin_file or pin_env".to_owned()),
        };
        let id = fields.key_id.map(|id| hex::decode(&id).map_err(|_| format!("key_id {id:?} is not hex")));
        let label = fields.key_label;
        let id = id.transpose()?;
        if label.is_none() && id.is_none() {
            return Err("give key_label, key_id or both".to_owned());
        }
        Ok(Self { module: fields.module, token, label, id, pin, crypto_user: fields.crypto_user })
    }
}

impl fmt::Display for Pkcs11Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the key store pkcs11, ")?;
        match &self.token {
            Token::Label(label) => write!(f, "token {label}")?,
            Token::Slot(slot) => write!(f, "slot {slot}")?,
        }
        if let Some(label) = &self.label {
            write!(f, ", key {label}")?;
        }
        self.id.iter().try_for_each(|id| write!(f, ", id {}", hex::encode(id)))
    }
}

impl StoreFields for Pkcs11Key {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        let mut paths = vec![&mut self.module];
        if let Pin::File(file) = &mut self.pin {
            paths.push(file);
        }
        paths
    }

    fn open(&self) -> Result<Opened, KeyError> {
        // Only check that there is a PIN. It is read again for each login, and does not stay in memory.
        self.pin.read().map_err(|source| KeyError::Store { place: self.to_string(), source })?;
        Ok(Opened::Outside(Box::new(Pkcs11Store { fields: self.clone(), key: None, module: None })))
    }
}

impl Pin {
    fn read(&self) -> Result<Zeroizing<String>, StoreError> {
        let pin = match self {
            Self::File(file) => read_secret(file)?,
            Self::Variable(name) => std::env::var(name).map(Zeroizing::new).map_err(|_| {
                StoreError::Refused(format!("the environment variable {name} of pin_env has no PIN"))
            })?,
        };
        Ok(Zeroizing::new(pin.trim_end().to_owned()))
    }
}

struct Pkcs11Store {
    fields: Pkcs11Key,
    /// This field is before the module, because the module must outlive its sessions.
    key: Option<OpenKey>,
    module: Option<InUse>,
}

/// A key, with the session that found it.
struct OpenKey {
    session: Session,
    private: ObjectHandle,
    public: SchemeKey,
    kind: KeyType,
}

impl KeyStore for Pkcs11Store {
    fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
        self.key = None;
        let key = self.open()?;
        Ok(self.key.insert(key).public)
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        if let Some(key) = self.key.take() {
            match key.sign(message) {
                Ok(signature) => {
                    self.key = Some(key);
                    return Ok(signature);
                }
                Err(error) => tracing::warn!("{}: {error}; opening a new session", self.fields),
            }
        }
        let key = self.open()?;
        let signature = key.sign(message)?;
        self.key = Some(key);
        Ok(signature)
    }
}

impl Pkcs11Store {
    /// Finds the key in a new session. If that fails, the module is initialized again, because its service may have
    /// been restarted. If another key uses the module, it is not initialized again.
    fn open(&mut self) -> Result<OpenKey, StoreError> {
        if let Some(module) = &self.module {
            let was_found = true;
            match self.fields.find(module, was_found) {
                Err(StoreError::Unavailable(problem)) => {
                    tracing::warn!("{}: {problem}; initializing its module again", self.fields);
                }
                found => return found,
            }
        }
        let was_found = self.module.take().is_some();
        let module = Module::enter(&self.fields.module)?;
        let key = self.fields.find(&module, was_found)?;
        self.module = Some(module);
        Ok(key)
    }
}

impl Pkcs11Key {
    /// Opens a session and finds the key. `was_found`: an earlier session found it.
    fn find(&self, module: &InUse, was_found: bool) -> Result<OpenKey, StoreError> {
        let (slot, token) = self.slot(&module.library)?;
        let session = module.library.open_ro_session(slot).map_err(unavailable)?;
        module.log_in(&session, self.crypto_user, &token, &self.pin.read()?)?;
        let private = match self.objects(&session, ObjectClass::PRIVATE_KEY)?[..] {
            [private] => private,
            // A token looks like this when its storage is lost.
            [] if was_found => {
                return Err(StoreError::Unavailable("the token no longer has the key".to_owned()));
            }
            [] => return Err(StoreError::Refused("the token does not have this private key".to_owned())),
            _ => {
                let problem = "the token has several matching private keys: give both key_label and key_id";
                return Err(StoreError::Refused(problem.to_owned()));
            }
        };
        let (public, kind) = self.public(&session, private)?;
        Ok(OpenKey { session, private, public, kind })
    }

    fn slot(&self, library: &Pkcs11) -> Result<(Slot, TokenInfo), StoreError> {
        let mut labels = Vec::new();
        for slot in library.get_slots_with_token().map_err(unavailable)? {
            // A faulty reader must not hide the others.
            let Ok(token) = library.get_token_info(slot) else { continue };
            let is_match = match &self.token {
                Token::Label(label) => token.label() == label,
                Token::Slot(number) => slot.id() == *number,
            };
            if is_match {
                return Ok((slot, token));
            }
            labels.push(format!("{:?} in slot {}", token.label(), slot.id()));
        }
        let found = if labels.is_empty() { "no token".to_owned() } else { labels.join(", ") };
        Err(StoreError::Unavailable(format!("token not found; the module shows {found}")))
    }

    fn objects(&self, session: &Session, class: ObjectClass) -> Result<Vec<ObjectHandle>, StoreError> {
        let mut wanted = vec![Attribute::Class(class)];
        wanted.extend(self.label.iter().map(|label| Attribute::Label(label.clone().into_bytes())));
        wanted.extend(self.id.iter().map(|id| Attribute::Id(id.clone())));
        session.find_objects(&wanted).map_err(unavailable)
    }

    /// Reads the public key and its type. Most tokens have a public key object next to the private one. Some have the
    /// point only in the private one.
    fn public(&self, session: &Session, private: ObjectHandle) -> Result<(SchemeKey, KeyType), StoreError> {
        let mut objects = self.objects(session, ObjectClass::PUBLIC_KEY)?;
        objects.push(private);
        for object in objects {
            let wanted = [AttributeType::KeyType, AttributeType::EcPoint];
            let mut kind = None;
            let mut point = None;
            for attribute in session.get_attributes(object, &wanted).map_err(unavailable)? {
                match attribute {
                    Attribute::KeyType(found) => kind = Some(found),
                    Attribute::EcPoint(found) => point = Some(found),
                    _ => {}
                }
            }
            if let (Some(kind), Some(point)) = (kind, point.filter(|point| !point.is_empty())) {
                let other = "it is not an Ed25519 or secp256k1 key";
                let public = scheme_key(kind, &point).ok_or_else(|| StoreError::Refused(other.to_owned()))?;
                return Ok((public, kind));
            }
        }
        let problem = "the token shows no public key: import it with the same label and ID";
        Err(StoreError::Refused(problem.to_owned()))
    }
}

/// By the standard, `CKA_EC_POINT` is an octet string in DER. Some vendors return only its contents. The length of the
/// key shows which form it is.
fn scheme_key(kind: KeyType, point: &[u8]) -> Option<SchemeKey> {
    let point = match point {
        [0x04, length @ (32 | 33 | 65), contents @ ..] if usize::from(*length) == contents.len() => contents,
        bare => bare,
    };
    if kind == KeyType::EC_EDWARDS || is_of_older_luna(kind) {
        return Some(SchemeKey::Ed25519(point.try_into().ok()?));
    }
    // A point of another curve is not valid on this one.
    if kind == KeyType::EC { SchemeKey::secp256k1(point) } else { None }
}

fn is_of_older_luna(kind: KeyType) -> bool {
    KeyType::new_vendor_defined(LUNA_EC_EDWARDS).is_ok_and(|luna| luna == kind)
}

/// How a token signs with an Ed25519 key of this type.
fn eddsa(kind: KeyType) -> Mechanism<'static> {
    match MechanismType::new_vendor_defined(LUNA_EDDSA) {
        Ok(luna) if is_of_older_luna(kind) => {
            Mechanism::VendorDefined(VendorDefinedMechanism::new::<()>(luna, None))
        }
        // Without a parameter, this is plain Ed25519 for every vendor.
        _ => Mechanism::Eddsa(EddsaParams::new(EddsaSignatureScheme::Ed25519)),
    }
}

impl OpenKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        let sign =
            |mechanism, bytes: &[u8]| self.session.sign(&mechanism, self.private, bytes).map_err(unavailable);
        match self.public.digest(message) {
            None => sign(eddsa(self.kind), message),
            Some(digest) => {
                let r_and_s = sign(Mechanism::Ecdsa, &digest)?;
                let other = || StoreError::Unavailable("it signed with another key".to_owned());
                self.public.ecdsa_signature(message, &r_and_s).ok_or_else(other)
            }
        }
    }
}

fn unavailable(error: Error) -> StoreError {
    StoreError::Unavailable(describe(&error))
}

/// Uses the short name from the standard, because the library's error texts explain whole functions.
fn describe(error: &Error) -> String {
    match error {
        Error::Pkcs11(code, function) => format!("{function} failed: {code:?}"),
        other => other.to_string(),
    }
}

/// Whether the token refuses this PIN now, and would refuse it again. A NetHSM reports a wrong PIN as a wrong user
/// type.
fn refuses_pin(error: &Error) -> bool {
    const REFUSALS: [RvError; 7] = [
        RvError::PinIncorrect,
        RvError::PinInvalid,
        RvError::PinLenRange,
        RvError::PinExpired,
        RvError::PinLocked,
        RvError::UserPinNotInitialized,
        RvError::UserTypeInvalid,
    ];
    matches!(error, Error::Pkcs11(code, _) if REFUSALS.contains(code))
}

#[cfg(test)]
mod tests;
