//! The state of a key: whether it signs now, and whether it stays stopped.

use interlock_core::StateName;
use interlock_proto::v1;

/// The state of a key, as a guard node reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyState {
    /// It signs.
    Active,
    /// Stopped after a restore. When its quarantine is lifted, it signs again, unless it is also frozen.
    Quarantined {
        /// Whether it stays frozen when its quarantine is lifted.
        frozen: bool,
    },
    /// Stopped until an operator unfreezes it.
    Frozen,
    /// It is stopped permanently.
    Retired,
    /// A state from a later release.
    Unknown,
}

impl From<&v1::Key> for KeyState {
    fn from(key: &v1::Key) -> Self {
        match StateName::parse(&key.state) {
            Some(StateName::Active) => Self::Active,
            Some(StateName::Quarantined) => Self::Quarantined { frozen: key.also_frozen.is_some() },
            Some(StateName::Frozen) => Self::Frozen,
            Some(StateName::Retired) => Self::Retired,
            None => Self::Unknown,
        }
    }
}

impl KeyState {
    /// The same as [`KeyState::from`].
    pub fn of(key: &v1::Key) -> Self {
        Self::from(key)
    }

    pub fn signs_now(self) -> bool {
        self == Self::Active
    }

    /// Whether the key cannot sign here until an operator unfreezes it. Only then is its signing history complete, and
    /// another signer can continue from it. A key that is only quarantined is different: the command that lets it sign
    /// again does not mention other signers.
    pub fn stays_stopped(self) -> bool {
        match self {
            Self::Frozen | Self::Retired | Self::Quarantined { frozen: true } => true,
            Self::Active | Self::Quarantined { frozen: false } | Self::Unknown => false,
        }
    }
}

impl std::fmt::Display for KeyState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Active => "active",
            Self::Quarantined { frozen: false } => "quarantined",
            Self::Quarantined { frozen: true } => "quarantined and frozen",
            Self::Frozen => "frozen",
            Self::Retired => "retired",
            Self::Unknown => "in a state that this release does not know",
        })
    }
}

/// Why a key is frozen; `None` if it is not.
pub fn frozen_reason(key: &v1::Key) -> Option<&str> {
    match KeyState::from(key) {
        KeyState::Frozen => Some(&key.state_reason),
        _ => key.also_frozen.as_deref(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarantined_key_stays_stopped_only_if_it_is_frozen_too() {
        let key = |state: &str, also_frozen: Option<&str>| v1::Key {
            state: state.to_owned(),
            state_reason: "ops: why".to_owned(),
            also_frozen: also_frozen.map(str::to_owned),
            ..v1::Key::default()
        };
        let stays = |key: &v1::Key| KeyState::from(key).stays_stopped();
        assert!(
            !stays(&key("active", None)) && !stays(&key("quarantined", None)) && !stays(&key("new", None))
        );
        assert!(stays(&key("frozen", None)) && stays(&key("retired", None)));
        for state in ["active", "quarantined", "frozen", "retired", "new"] {
            assert_eq!(KeyState::from(&key(state, None)).signs_now(), state == "active", "{state}");
        }
        assert_eq!(frozen_reason(&key("retired", None)), None);
        let both = key("quarantined", Some("moving"));
        assert!(stays(&both) && !KeyState::from(&both).signs_now());
        assert_eq!(frozen_reason(&both), Some("moving"));
        assert_eq!(frozen_reason(&key("frozen", None)), Some("ops: why"));
        assert_eq!(frozen_reason(&key("quarantined", None)), None);
    }
}
