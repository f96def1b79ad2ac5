//! Which exits, deposits and fee recipients the operator allows. These settings change without a restart.

mod recipients;
mod refusals;

pub(super) use refusals::RecipientRefusals;

use crate::config::{Allowed, ConfigError, EthereumConfig};
use crate::http_server::fingerprints;
use interlock_core::PublicKey;
use interlock_messages::ethereum::{Address, Effect, PUBLIC_KEY_BYTES};
use recipients::Recipients;
use std::collections::BTreeSet;

/// The SHA-256 fingerprint of a client's certificate.
type Fingerprint = [u8; 32];

#[derive(Debug)]
pub struct Permissions {
    exits: Exits,
    deposits: Allowed<32>,
    recipients: Recipients,
    /// The files have changed, and cannot be read. The change may have withdrawn a permission.
    is_outdated: bool,
}

#[derive(Debug)]
enum Exits {
    OfKeys(Allowed<PUBLIC_KEY_BYTES>),
    ForClients(BTreeSet<Fingerprint>),
}

/// Why the settings forbid a message. The text is for the client that asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Forbidden {
    #[error(
        "this signer refuses the voluntary exit, which is final. To allow it, set voluntary_exits = [\"0x{}\"] in [ethereum] of its \
         signer.toml, and ask again after 10 seconds. No restart is needed",
        hex::encode(key.as_bytes())
    )]
    Exit { key: PublicKey },
    #[error(
        "this client gets no voluntary exit, which is final. To allow it, add its certificate to the file exit_clients of the \
         signer, and ask again after 10 seconds. No restart is needed"
    )]
    ExitClient,
    #[error(
        "this signer refuses the deposit, which decides who owns the stake. If these withdrawal credentials are yours, set \
         deposits = [\"0x{}\"] in [ethereum] of its signer.toml, and ask again after 10 seconds. No restart is needed",
        hex::encode(withdrawal_credentials)
    )]
    Deposit { withdrawal_credentials: [u8; 32] },
    #[error(
        "this signer refuses the fee recipient {recipient} for this key: correct the validator client, or allow the address with \
         fee_recipients or fee_recipients_file"
    )]
    Recipient { recipient: Address },
    #[error("this signer signs no exit and no deposit while its settings have an error: see its log")]
    Outdated,
}

impl Permissions {
    /// Takes the settings, and reads the files that they name.
    pub fn load(config: &EthereumConfig) -> Result<Self, ConfigError> {
        let wrong = |problem: String| ConfigError::Ethereum { problem };
        let exits = match (&config.voluntary_exits, &config.exit_clients) {
            (keys, None) => Exits::OfKeys(keys.clone().unwrap_or_default()),
            (None, Some(file)) => Exits::ForClients(
                fingerprints(file).map_err(|error| wrong(format!("exit_clients: {error}")))?,
            ),
            (Some(_), Some(_)) => {
                return Err(wrong("use either voluntary_exits or exit_clients".to_owned()));
            }
        };
        let recipients = Recipients::load(config).map_err(|error| wrong(error.to_string()))?;
        Ok(Self { exits, deposits: config.deposits.clone(), recipients, is_outdated: false })
    }

    /// Shows in the log what is in force, because an older file can lift a limit.
    pub(super) fn log(&self) {
        let exits = match &self.exits {
            Exits::OfKeys(keys) => keys.to_string(),
            Exits::ForClients(clients) => format!("{} client(s)", clients.len()),
        };
        let fee_recipients = self.recipients.describe();
        tracing::info!(exits, deposits = %self.deposits, fee_recipients, "permissions loaded");
    }

    /// Refuses all final messages from now on. The fee recipients stay, because blocks must not stop for a typo.
    pub(super) fn mark_outdated(&mut self) {
        self.is_outdated = true;
    }

    pub(super) fn check(
        &self,
        key: &PublicKey,
        effect: Effect,
        client: Option<Fingerprint>,
    ) -> Result<(), Forbidden> {
        if self.is_outdated && effect.is_final() {
            return Err(Forbidden::Outdated);
        }
        match effect {
            Effect::Exit => self.check_exit(key, client),
            Effect::Deposit { withdrawal_credentials }
                if !self.deposits.contains(&withdrawal_credentials) =>
            {
                Err(Forbidden::Deposit { withdrawal_credentials })
            }
            Effect::Fees { recipient } if !self.recipients.allow(key, recipient) => {
                Err(Forbidden::Recipient { recipient })
            }
            Effect::None | Effect::Deposit { .. } | Effect::Fees { .. } => Ok(()),
        }
    }

    fn check_exit(&self, key: &PublicKey, client: Option<Fingerprint>) -> Result<(), Forbidden> {
        match (&self.exits, client) {
            (Exits::OfKeys(keys), _) if keys.contains(key.as_bytes()) => Ok(()),
            (Exits::OfKeys(_), _) => Err(Forbidden::Exit { key: key.clone() }),
            (Exits::ForClients(clients), Some(client)) if clients.contains(&client) => Ok(()),
            (Exits::ForClients(_), _) => Err(Forbidden::ExitClient),
        }
    }
}
