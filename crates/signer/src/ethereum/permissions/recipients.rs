//! The fee recipients that each key may name.

use crate::config::{Allowed, EthereumConfig, Hex};
use interlock_core::PublicKey;
use interlock_messages::ethereum::{Address, parse_identifier};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

/// Enough for 200,000 keys with one address each.
const FILE_BYTES_MAX: u64 = 32 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct Recipients {
    of_key: BTreeMap<PublicKey, Vec<Address>>,
    /// `None`: the other keys may name any address.
    of_other_keys: Option<Vec<Address>>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RecipientsError {
    #[error("fee_recipients_file: cannot read {}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("fee_recipients_file: {} has no key: add a line `PUBLIC_KEY ADDRESS`, or remove the setting", path.display())]
    NoKey { path: PathBuf },
    #[error("fee_recipients_file: {}, line {line}: {mistake}", path.display())]
    Line { path: PathBuf, line: usize, mistake: Mistake },
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Mistake {
    #[error("expected a public key of 96 hex digits first; put # before a heading")]
    Key,
    #[error("expected one or more addresses of 40 hex digits after the public key")]
    Address,
    #[error("an earlier line has the same key: put all its addresses into one line")]
    Repeated,
}

impl Recipients {
    pub(super) fn load(config: &EthereumConfig) -> Result<Self, RecipientsError> {
        let of_other_keys = match &config.fee_recipients {
            Some(Allowed::Only(addresses)) => {
                Some(addresses.iter().map(|address| Address(address.0)).collect())
            }
            Some(Allowed::None) => Some(Vec::new()),
            // The file may lack a new key, or have a typo in one. That key must not be free without a word.
            None if config.fee_recipients_file.is_some() => Some(Vec::new()),
            Some(Allowed::All) | None => None,
        };
        let of_key = match &config.fee_recipients_file {
            None => BTreeMap::new(),
            Some(path) => read(path)?,
        };
        Ok(Self { of_key, of_other_keys })
    }

    /// `None`: the key may name any address.
    pub(super) fn of(&self, key: &PublicKey) -> Option<&[Address]> {
        self.of_key.get(key).or(self.of_other_keys.as_ref()).map(Vec::as_slice)
    }

    pub(super) fn describe(&self) -> String {
        let others = match &self.of_other_keys {
            Some(addresses) => format!("{} address(es)", addresses.len()),
            None => "any address".to_owned(),
        };
        format!("{} key(s) with their own list, {others} for other keys", self.of_key.len())
    }

    pub(super) fn allow(&self, key: &PublicKey, recipient: Address) -> bool {
        self.of(key).is_none_or(|allowed| allowed.contains(&recipient))
    }
}

fn read(path: &Path) -> Result<BTreeMap<PublicKey, Vec<Address>>, RecipientsError> {
    let text = interlock_document::read_text(path, FILE_BYTES_MAX);
    let text = text.map_err(|source| RecipientsError::Unreadable { path: path.to_owned(), source })?;

    let of_key = parse(&text);
    let of_key =
        of_key.map_err(|(line, mistake)| RecipientsError::Line { path: path.to_owned(), line, mistake })?;
    // A job that writes the file has failed if it is empty. That must not lift the limits of all its keys.
    if of_key.is_empty() {
        return Err(RecipientsError::NoKey { path: path.to_owned() });
    }
    Ok(of_key)
}

/// Each line has a key and its addresses. The separators and quotes of a spreadsheet's export count as spaces.
fn parse(text: &str) -> Result<BTreeMap<PublicKey, Vec<Address>>, (usize, Mistake)> {
    let mut of_key = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let content = line.split('#').next().unwrap_or_default();
        let words = content.split(|letter: char| letter.is_whitespace() || ",;\"".contains(letter));
        let mut words = words.filter(|word| !word.is_empty());
        let Some(key) = words.next() else { continue };

        let key = parse_identifier(key).map_err(|_| (number, Mistake::Key))?;
        let addresses: Result<Vec<_>, _> =
            words.map(|word| word.parse().map(|Hex(bytes)| Address(bytes))).collect();
        let addresses = addresses.map_err(|_| (number, Mistake::Address))?;
        if addresses.is_empty() {
            return Err((number, Mistake::Address));
        }
        if of_key.insert(key, addresses).is_some() {
            return Err((number, Mistake::Repeated));
        }
    }
    Ok(of_key)
}
