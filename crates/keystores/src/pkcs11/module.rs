//! The PKCS#11 library of a vendor. All keys that use it share it.
//!
//! PKCS#11 has one initialization and one login for a whole process, so this file manages both.

use super::{describe, refuses_pin, unavailable};
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::TokenInfo;
use cryptoki::types::AuthPin;
use interlock_gate::StoreError;
use interlock_host::Mutex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zeroize::Zeroizing;

/// The user type `CKU_LIMITED_USER` of Luna HSMs.
const LUNA_CRYPTO_USER: u32 = 0x8000_0001;

static MODULES: Mutex<BTreeMap<PathBuf, Arc<Module>>> = Mutex::new(BTreeMap::new());

/// One library. It stays loaded, because the libraries of some vendors cannot be unloaded.
pub(super) struct Module {
    path: PathBuf,
    loaded: Mutex<Loaded>,
    /// Tokens, and the PINs that they refused. Locked during a login, so that two keys never try the same PIN.
    refused: Mutex<Vec<(String, Zeroizing<String>)>>,
}

#[derive(Default)]
struct Loaded {
    library: Option<Pkcs11>,
    /// Number of keys that use the library. After the last one, the library is finalized. So the next key finds it as
    /// after a restart.
    users: usize,
}

/// An initialized library.
pub(super) struct InUse {
    module: Arc<Module>,
    pub(super) library: Pkcs11,
}

impl Module {
    /// Loads and initializes the library, if needed. It stays initialized until the last [`InUse`] is dropped.
    pub(super) fn enter(path: &Path) -> Result<InUse, StoreError> {
        let new = || Self { path: path.to_owned(), loaded: Mutex::default(), refused: Mutex::default() };
        let module = Arc::clone(MODULES.lock().entry(path.to_owned()).or_insert_with(|| Arc::new(new())));
        let mut loaded = module.loaded.lock();
        let failed =
            |error| StoreError::Unavailable(format!("cannot load the module {}: {error}", path.display()));
        let library = match &mut loaded.library {
            Some(library) => library.clone(),
            absent => absent.insert(Pkcs11::new(path).map_err(failed)?).clone(),
        };
        match library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
            Ok(()) | Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {}
            Err(error) => {
                let problem = describe(&error);
                return Err(StoreError::Unavailable(format!(
                    "{problem}; check that this user can read the settings and the tokens of the module"
                )));
            }
        }
        loaded.users += 1;
        drop(loaded);
        Ok(InUse { module, library })
    }
}

impl InUse {
    pub(super) fn log_in(
        &self,
        session: &Session,
        crypto_user: bool,
        token: &TokenInfo,
        pin: &str,
    ) -> Result<(), StoreError> {
        let refused = |problem: &str| Err(StoreError::Refused(problem.to_owned()));
        let mut refused_pins = self.module.refused.lock();
        let name = format!("{} {}", token.serial_number(), token.label());
        if refused_pins.iter().any(|(token, refused)| *token == name && **refused == *pin) {
            return refused("the token refused this PIN before, so Interlock does not try it again");
        }
        if token.user_pin_locked() {
            return refused("the PIN of the token is locked: reset it with the vendor's tool");
        }
        // Other processes tried wrong PINs, or this one did before it was restarted.
        if token.user_pin_final_try() {
            return refused(
                "one more wrong PIN would lock the token, so Interlock does not try: log in once with the vendor's tool",
            );
        }
        let user = if crypto_user { UserType::VendorExtension(LUNA_CRYPTO_USER) } else { UserType::User };
        match session.login(user, Some(&AuthPin::from(pin))) {
            Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(()),
            Err(error) if refuses_pin(&error) => {
                refused_pins.push((name, Zeroizing::new(pin.to_owned())));
                refused(&format!("the token refused the PIN: {}", describe(&error)))
            }
            Err(error) => Err(unavailable(error)),
        }
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        let mut loaded = self.module.loaded.lock();
        loaded.users -= 1;
        if loaded.users == 0
            && let Err(error) = self.library.clone().finalize()
        {
            tracing::debug!("cannot stop the module {}: {error}", self.module.path.display());
        }
    }
}
