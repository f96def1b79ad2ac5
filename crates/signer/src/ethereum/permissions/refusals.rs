//! Remembers which keys were asked for a forbidden fee recipient. They make one alarm together.

use super::Permissions;
use interlock_core::PublicKey;
use interlock_messages::ethereum::Address;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug)]
pub(in crate::ethereum) struct RecipientRefusals {
    of_key: BTreeMap<PublicKey, Refusal>,
    /// A client repeats a refused registration within this time.
    repeat_time: Duration,
}

#[derive(Debug)]
struct Refusal {
    recipient: Address,
    at: Instant,
    /// A later request of the key named an allowed recipient.
    is_corrected: bool,
}

impl RecipientRefusals {
    pub(in crate::ethereum) fn new(repeat_time: Duration) -> Self {
        Self { of_key: BTreeMap::new(), repeat_time }
    }

    pub(in crate::ethereum) fn add_refused(&mut self, key: &PublicKey, recipient: Address, at: Instant) {
        self.of_key.insert(key.clone(), Refusal { recipient, at, is_corrected: false });
    }

    pub(in crate::ethereum) fn add_allowed(&mut self, key: &PublicKey) {
        if let Some(refusal) = self.of_key.get_mut(key) {
            refusal.is_corrected = true;
        }
    }

    /// Forgets each refusal whose cause is gone.
    ///
    /// A client without builders names its recipient only before a block, so silence proves nothing. With two clients,
    /// only one may be wrong, so one allowed request proves nothing either. The end needs both.
    pub(in crate::ethereum) fn forget_ended(
        &mut self,
        permissions: &Permissions,
        is_loaded: impl Fn(&PublicKey) -> bool,
        now: Instant,
    ) {
        self.of_key.retain(|key, refusal| {
            let has_stopped = refusal.is_corrected && now.duration_since(refusal.at) >= self.repeat_time;
            !has_stopped && is_loaded(key) && !permissions.recipients.allow(key, refusal.recipient)
        });
    }

    /// The text of the alarm. `None`: nothing is refused.
    pub(in crate::ethereum) fn describe(&self, permissions: &Permissions) -> Option<String> {
        let (key, Refusal { recipient, .. }) = self.of_key.first_key_value()?;
        let allowed = match permissions.recipients.of(key)? {
            [] => "but no address is listed for that key".to_owned(),
            [only] => format!("instead of {only}"),
            [first, more @ ..] => format!("instead of {first} and {} more", more.len()),
        };
        let start_of_key = hex::encode(key.as_bytes().get(..8)?);
        let keys = self.of_key.len();
        Some(format!(
            "it refuses the fee recipient of {keys} key(s): for 0x{start_of_key}..., a client asks for {recipient} {allowed}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Allowed, EthereumConfig, Hex};

    const REPEAT: Duration = Duration::from_secs(60);

    fn allowing(byte: u8) -> Permissions {
        let fee_recipients = Some(Allowed::Only([Hex([byte; 20])].into()));
        Permissions::load(&EthereumConfig { fee_recipients, ..EthereumConfig::default() }).unwrap()
    }

    #[test]
    fn the_alarm_ends_only_when_its_cause_is_gone() {
        let (key, start) = (PublicKey::new(&[7; 48]).unwrap(), Instant::now());
        for (is_corrected, waited, allowed, is_loaded, lasts) in [
            (false, REPEAT * 1_000, 1, true, true),
            (true, REPEAT / 2, 1, true, true),
            (true, REPEAT, 1, true, false),
            (false, Duration::ZERO, 2, true, false),
            (false, Duration::ZERO, 1, false, false),
        ] {
            let mut refusals = RecipientRefusals::new(REPEAT);
            refusals.add_allowed(&key);
            refusals.add_refused(&key, Address([2; 20]), start);
            if is_corrected {
                refusals.add_allowed(&key);
            }

            refusals.forget_ended(&allowing(allowed), |_| is_loaded, start + waited);
            let text = refusals.describe(&allowing(allowed));
            assert_eq!(text.is_some(), lasts, "{is_corrected} {waited:?} {allowed} {is_loaded}");
        }
    }
}
