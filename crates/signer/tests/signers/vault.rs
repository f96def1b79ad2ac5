//! The stand-in for Vault, as the store of a key.

use interlock_keystores::KeyPlace;
use interlock_testkit::http_server::Server;
use interlock_testkit::vault::store_settings;
use std::path::Path;

pub(crate) use interlock_testkit::vault::start;

/// `[key.store]` for its key. It writes the token to this file.
pub(crate) fn place(vault: &Server, token: &Path) -> KeyPlace {
    toml::from_str(&store_settings(vault, token).unwrap()).unwrap()
}
