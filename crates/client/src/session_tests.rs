//! The pauses between two sessions with one guard node.

use super::*;

#[test]
fn only_a_session_that_lasted_is_opened_again_without_a_pause() {
    let after_ms = |before, end: &SessionEnd, lasted: Option<u64>| {
        redial_pause(Duration::from_millis(before), end, lasted.map(Duration::from_millis)).as_millis()
    };
    let failing = [0, 50, 400, 800, 1_000].map(|before| after_ms(before, &SessionEnd::Closed, None));
    assert_eq!(failing, [50, 100, 800, 1_000, 1_000]);
    assert_eq!([1_000, 1_001].map(|lasted| after_ms(800, &SessionEnd::Closed, Some(lasted))), [50, 0]);
    for end in [
        SessionEnd::Displaced(String::new()),
        SessionEnd::Refused(String::new()),
        SessionEnd::WrongNode { configured: 1, answered: 2 },
        SessionEnd::WrongCluster { pinned: ClusterId([1; 16]), answered: ClusterId([2; 16]) },
    ] {
        assert_eq!([None, Some(5_000)].map(|lasted| after_ms(0, &end, lasted)), [1_000; 2], "{end}");
    }
}
