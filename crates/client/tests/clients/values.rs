//! Values that clients read from answers.

use interlock_client::{KeyState, frozen_reason};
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
