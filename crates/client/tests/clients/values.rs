//! Values that clients read from answers and from their configuration.

use interlock_client::{GuardEndpoint, KeyState, frozen_reason};
use interlock_proto::v1;

#[test]
fn only_an_active_key_signs_and_only_a_frozen_one_has_a_reason_for_that() {
    for (state, also_frozen, expected, reason) in [
        ("active", None, KeyState::Active, None),
        ("frozen", None, KeyState::Frozen, Some("why")),
        ("retired", None, KeyState::Retired, None),
        ("quarantined", None, KeyState::Quarantined { frozen: false }, None),
        ("quarantined", Some(""), KeyState::Quarantined { frozen: true }, Some("")),
        ("paused", None, KeyState::Unknown, None),
        ("", None, KeyState::Unknown, None),
    ] {
        let key = v1::Key {
            state: state.to_owned(),
            state_reason: "why".to_owned(),
            also_frozen: also_frozen.map(str::to_owned),
            ..v1::Key::default()
        };
        assert_eq!((KeyState::of(&key), frozen_reason(&key)), (expected, reason), "{state}");
        assert_eq!(expected.signs_now(), state == "active", "{state}");
    }
}

/// The last number of a short address fills all remaining bytes.
#[test]
fn a_short_address_is_expanded_only_if_its_numbers_fit() {
    for (written, address) in [
        ("ops@10.1:7401", "10.0.0.1:7401"),
        ("ops@guard-1:7401", "guard-1:7401"),
        ("255.16777215:7401", "255.255.255.255:7401"),
        ("10.16777216:7401", "10.16777216:7401"),
        ("256.1:7401", "256.1:7401"),
        ("10.255.65535:7401", "10.255.255.255:7401"),
        ("10.1.65536:7401", "10.1.65536:7401"),
    ] {
        let guard: GuardEndpoint = toml::from_str(&format!("id = 1\naddress = {written:?}")).unwrap();
        assert_eq!(guard.address, address);
    }
}
