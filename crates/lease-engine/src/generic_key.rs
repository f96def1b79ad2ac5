//! The public key of a program that keeps its own key, as settings have it.

use interlock_gate::{GENERIC_KEY_BYTES_MAX, SchemeKey};
use serde::Deserialize;

/// `public_key` of a generic key.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub struct GenericKey(pub SchemeKey);

impl TryFrom<String> for GenericKey {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let bytes = hex::decode(text.strip_prefix("0x").unwrap_or(&text)).unwrap_or_default();
        SchemeKey::generic(&bytes).map(Self).ok_or_else(|| {
            format!("use 1 to {GENERIC_KEY_BYTES_MAX} bytes in hex, as for `key add`; for a longer key, give both its SHA-256")
        })
    }
}
