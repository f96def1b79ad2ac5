//! What a session keeps of the reports of its process, and who learns of them.

use super::*;
use crate::placement::testing::{KEY, World, holder, position, report};
use futures::FutureExt as _;
use interlock_core::Epoch;

const OTHER: KeyId = KeyId([8; 32]);

fn session(world: &World, process: &Holder) -> Session {
    world.sessions.snapshot()[process].clone()
}

#[test]
fn each_value_of_a_report_is_kept_and_each_condition_keeps_its_start() {
    let (world, alpha) = (World::new(), holder("alpha", 1));
    let first = KeyReport {
        key: KEY,
        fit: false,
        node_connected: true,
        catching_up: true,
        chain_height: Some(4),
        asked: Some(position(3)),
        signed: Some(position(1)),
        waiting: Some(position(2)),
        drained_epoch: Some(Epoch(5)),
    };
    world.connect(&alpha, 10, first);
    assert_eq!(session(&world, &alpha).keys[&KEY].asked_at, None, "the request may be very old");
    let later = KeyReport { node_connected: false, asked: Some(position(6)), ..first };
    world.hear(&alpha, 20, later);
    world.hear(&alpha, 30, later);
    let expected = KeyHealth {
        fit: false,
        node_gone_since: Some(world.at(20)),
        catching_up_since: Some(world.at(10)),
        chain_height: Some(4),
        asked: Some(position(6)),
        asked_at: Some(world.at(20)),
        height_at: Some(world.at(20)),
        rhythm: interlock_planner::lease::Rhythm::default(),
        signed: Some(position(1)),
        signed_at: None,
        waiting: Some(position(2)),
        drained_epoch: Some(Epoch(5)),
    };
    assert_eq!(session(&world, &alpha).keys[&KEY], expected);
    world.hear(&alpha, 40, report(None));
    assert_eq!(
        session(&world, &alpha).keys[&KEY],
        KeyHealth {
            asked_at: Some(world.at(40)),
            height_at: Some(world.at(40)),
            rhythm: session(&world, &alpha).keys[&KEY].rhythm,
            signed_at: Some(world.at(40)),
            ..report(None).after(None, world.at(40))
        }
    );
}

#[test]
fn a_process_that_reconnects_keeps_what_it_reported() {
    let (world, alpha) = (World::new(), holder("alpha", 1));
    world.connect(&alpha, 0, report(Some(9)));
    world.sessions.certificate(&alpha, Some(70));
    world.sessions.token(&alpha, Some(50));
    let before = session(&world, &alpha).keys;
    world.sessions.closed(&alpha, 1, world.at(10));
    world.hear(&alpha, 20, report(Some(10)));
    assert_eq!(session(&world, &alpha).heard_at, world.at(0), "this stream has ended");
    world.sessions.open(&alpha, 2, "eu", world.at(30)).unwrap();
    let after = session(&world, &alpha);
    assert_eq!((after.keys, after.heard_at, after.closed_at), (before, world.at(30), None));
    assert_eq!(world.sessions.certificates(9, world.at(30)), [(alpha.signer.clone(), 70)]);
    assert_eq!(world.sessions.tokens(9, world.at(30)), [(alpha.signer.clone(), 50)]);
    world.sessions.closed(&alpha, 2, world.at(40));
    world.sessions.renewed(&alpha, None, world.at(40)).unwrap();
    assert_eq!(session(&world, &alpha).closed_at, Some(world.at(40)), "the call is not newer than the end");
    world.sessions.renewed(&alpha, None, world.at(41)).unwrap();
    let after = session(&world, &alpha);
    assert_eq!((after.closed_at, after.region.as_str()), (None, "eu"));
}

#[test]
fn the_failure_detector_is_woken_with_all_keys_that_a_change_is_about() {
    let (world, alpha) = (World::new(), holder("alpha", 1));
    let news = || {
        let keys = world.sessions.take_news(world.at(0), Duration::from_secs(1));
        (world.sessions.changed().now_or_never().is_some(), keys)
    };
    let hear = |other| {
        world.sessions.heard(&alpha, 1, &[report(None), KeyReport { key: OTHER, ..other }], world.at(0))
    };
    let both = HashSet::from([KEY, OTHER]);
    world.sessions.open(&alpha, 1, "", world.at(0)).unwrap();
    hear(report(None));
    assert_eq!(news(), (true, both.clone()));
    hear(report(None));
    assert_eq!(news(), (false, HashSet::new()));
    hear(KeyReport { fit: false, ..report(None) });
    assert_eq!(news(), (true, HashSet::from([OTHER])));
    world.sessions.closed(&alpha, 1, world.at(0));
    assert_eq!(news(), (true, both.clone()));
    world.sessions.open(&alpha, 2, "", world.at(0)).unwrap();
    assert_eq!(news(), (true, both));
}

#[test]
fn standbys_are_woken_once_for_each_new_signature() {
    let (world, alpha) = (World::new(), holder("alpha", 1));
    let inbox = world.sessions.inboxes.open(vec![KEY, OTHER]);
    world.sessions.open(&alpha, 1, "", world.at(0)).unwrap();
    let woken = |heights: [u64; 2]| {
        let signed = |key, height| KeyReport { key, signed: Some(position(height)), ..report(Some(20)) };
        world.sessions.heard(&alpha, 1, &[signed(KEY, heights[0]), signed(OTHER, heights[1])], world.at(0));
        inbox.take().now_or_never().unwrap_or_default().into_keys().collect::<Vec<_>>()
    };
    assert_eq!(woken([5, 9]), [KEY, OTHER]);
    assert_eq!(woken([5, 9]), []);
    assert_eq!(woken([5, 10]), [OTHER]);
    assert_eq!(world.sessions.signed(&alpha, OTHER), Some(position(10)));
    assert_eq!(world.sessions.signed(&holder("alpha", 2), OTHER), None);
}

#[test]
fn two_processes_are_side_by_side_only_with_the_same_key_and_without_a_break() {
    let (world, processes) = (World::new(), [1, 2, 3].map(|number| holder("alpha", number)));
    let [elsewhere, one, other] = &processes;
    let pair = |at_ms| {
        world.hear(elsewhere, at_ms, KeyReport { key: OTHER, ..report(None) });
        world.hear(one, at_ms, report(None));
        world.hear(other, at_ms, report(None));
        world.sessions.read(|table| {
            let pair = side_by_side(table, (&one.signer, KEY), Duration::from_secs(1), world.at(at_ms));
            pair.map(|pair| pair.map(Clone::clone))
        })
    };
    for (process, at_ms) in processes.iter().zip([0, 0, 1_000]) {
        world.sessions.open(process, 1, "", world.at(at_ms)).unwrap();
    }
    let both = Some([one.clone(), other.clone()]);
    assert_eq!((pair(5_999), pair(6_000)), (None, both.clone()));
    world.sessions.open(other, 2, "", world.at(6_100)).unwrap();
    assert_eq!(pair(6_100), both, "a further stream is no new start");
    world.sessions.closed(one, 1, world.at(6_200));
    assert_eq!(pair(6_200), None);
    world.sessions.open(one, 1, "", world.at(7_000)).unwrap();
    assert_eq!((pair(11_999), pair(12_000)), (None, both));
}

#[test]
fn one_stream_in_use_among_idle_ones_is_enough() {
    for in_use in [1, 2, 3] {
        let (world, alpha) = (World::new(), holder("alpha", 1));
        let is_only =
            |stream, at_ms| world.sessions.is_only_stream(&alpha, stream, "", world.at(at_ms)).unwrap();
        (1..=5).for_each(|stream| world.sessions.open(&alpha, stream, "", world.at(0)).unwrap());
        assert!(is_only(in_use, 10_000));
        assert!(!world.sessions.closed(&alpha, 5, world.at(10_500)), "{in_use}");
        assert!(!is_only(4, 10_999) && is_only(4, 11_000), "{in_use}");
        assert!(!world.sessions.closed(&alpha, 4, world.at(11_999)), "{in_use}");
        assert!(world.sessions.closed(&alpha, in_use, world.at(12_000)), "{in_use}");
        assert!(!world.sessions.closed(&alpha, in_use % 3 + 1, world.at(13_000)), "it has ended already");
        assert_eq!(session(&world, &alpha).closed_at, Some(world.at(12_000)));
    }
}

#[test]
fn a_full_table_drops_the_process_that_is_gone_longest_and_no_other_signer() {
    let (world, beta) = (World::new(), holder("beta", 1));
    let open = |process: &Holder, stream| world.sessions.open(process, stream, "", world.at(100));
    open(&beta, 1).unwrap();
    (0..16).for_each(|number| open(&holder("alpha", number), 1).unwrap());
    open(&holder("alpha", 7), 2).expect("a known process needs no more room");
    open(&holder("beta", 2), 1).expect("each signer has its own limit");
    world.sessions.closed(&beta, 1, world.at(1));
    for (number, at_ms) in [(2, 30), (3, 10), (4, 20)] {
        world.sessions.closed(&holder("alpha", number), 1, world.at(at_ms));
    }
    open(&holder("alpha", 99), 1).unwrap();
    let table = world.sessions.snapshot();
    let kept = [holder("alpha", 2), holder("alpha", 3), holder("alpha", 4), beta];
    assert_eq!(kept.map(|process| table.contains_key(&process)), [true, false, true, true]);
}
