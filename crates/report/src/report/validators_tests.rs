//! From the notes of witnesses, through the event trail, to a report. The judge is a count of the chain's own table.

use super::super::choice::KeyChoice;
use super::super::collect::Collector;
use super::super::document::{Document, TargetResult};
use super::super::{csv, html};
use super::*;
use interlock_core::events::{DAY_MS, EpochNote, Note, Page, Proposal, Stamp, ValidatorDuties};
use interlock_core::{ClusterId, State};
use interlock_proto::v1;
use sha2::{Digest as _, Sha256};

/// 48 epochs a day.
const CLOCK: EpochClock =
    EpochClock { genesis_seconds: 1_800_000_023, epoch_ms: 1_800_000, slots_per_epoch: 4 };
const EPOCHS: u64 = 150;
const KEYS: u8 = 6;

fn dice(seed: u8, key: u8, epoch: u64) -> [u8; 32] {
    Sha256::digest([&[seed, key][..], &epoch.to_le_bytes()].concat()).into()
}

fn id(key: u8) -> KeyId {
    KeyId([key + 1; 32])
}

/// Key 0 begins late, key 1 exits, and all keys miss the epochs 60 to 69.
fn duties(seed: u8, key: u8, epoch: u64) -> ValidatorDuties {
    let dice = dice(seed, key, epoch);
    let absence = match (key, epoch) {
        (0, ..30) => Some(Absence::Pending),
        (1, 100..) => Some(Absence::Exited),
        _ => ((60..70).contains(&epoch) || dice[0] < seed).then_some(Absence::Missed),
    };
    let proposes = matches!(absence, None | Some(Absence::Missed)) && dice[1] < 30;
    let proposal = proposes.then(|| Proposal { slot: epoch * 4 + 3, is_made: dice[2] > 60 });
    ValidatorDuties { key: id(key), absence, proposals: proposal.into_iter().collect() }
}

fn is_seen(seed: u8, key: u8, epoch: u64) -> bool {
    seed.is_multiple_of(2) || dice(seed, key / 3, epoch / 5)[3] > 40
}

/// Two witnesses report each epoch that they see. The second one repeats an old one.
fn trail(seed: u8) -> (State, Vec<Page>) {
    let (mut state, mut pages) = (State::genesis(ClusterId([1; 16])), Vec::new());
    for epoch in 0..EPOCHS {
        let note = |epoch| {
            let seen = (0..KEYS).filter(|key| is_seen(seed, *key, epoch));
            let validators = seen.map(|key| duties(seed, key, epoch)).collect();
            Note::Epoch(EpochNote { clock: CLOCK, epoch, has_proposals: true, validators })
        };
        let notes = vec![note(epoch), note(epoch), note(epoch / 2)];
        let stamp = Stamp { unix_ms: CLOCK.start_ms(epoch + 2), author: None, notes };
        pages.extend(state.record(epoch + 1, Some(&stamp), &[], &[]).full_pages);
    }
    (State::from_bytes(&state.to_bytes()).unwrap(), pages)
}

fn collector(period: Period, pattern: &str) -> Collector {
    let mut collector = Collector::new(period).only(vec![KeyChoice::parse(pattern).unwrap()]);
    for key in 0..KEYS {
        collector.add_key(&v1::Key {
            key_id: id(key).0.to_vec(),
            name: format!("{}-{key}", if key < 4 { "ours" } else { "theirs" }),
            protocol: "ethereum".to_owned(),
            state: "active".to_owned(),
            public_key: vec![key; 48],
            ..v1::Key::default()
        });
    }
    collector
}

/// `is_read`: whether the event with this number can still be read.
fn report(seed: u8, period: Period, is_read: impl Fn(usize) -> bool) -> ValidatorSet {
    let (state, pages) = trail(seed);
    let view = state.trail_view().unwrap();
    let pages = pages.into_iter().chain(view.outline.open_page(view.outline.full.len()));
    let events = pages.flat_map(|page| view.outline.read(&page).unwrap()).map(|(_, event)| event);

    let mut collector = collector(period, "ours-*");
    for (_, event) in events.chain(view.pending.clone()).enumerate().filter(|(number, _)| is_read(*number)) {
        collector.add_event(None, &event);
    }
    collector.finish_events(u64::MAX, u64::MAX).ethereum.pop().unwrap()
}

#[test]
fn for_any_period_and_any_gaps_the_report_equals_the_count_of_the_chain() {
    for seed in 0..40 {
        let [first, count, late, ..] = dice(seed, 0, u64::MAX).map(u64::from);
        let epochs = first % 100..first % 100 + 1 + count % 50;
        let [from_ms, to_ms] = [epochs.start, epochs.end].map(|epoch| CLOCK.start_ms(epoch) - late * 7_000);
        let period = Period { from_ms, to_ms };

        let (mut attestations, mut proposals) = (Attestations::default(), [0, 0]);
        for (key, epoch) in (0..4).flat_map(|key| epochs.clone().map(move |epoch| (key, epoch))) {
            let duties = is_seen(seed, key, epoch).then(|| duties(seed, key, epoch));
            let was_seen_in = |mut epochs: Range<u64>| epochs.any(|epoch| is_seen(seed, key, epoch));
            *match duties.as_ref().map(|duties| duties.absence) {
                Some(None) => &mut attestations.made,
                Some(Some(Absence::Missed)) => &mut attestations.missed,
                Some(Some(_)) => &mut attestations.not_owed,
                None if key == 0 && was_seen_in(epoch..30) || key == 1 && was_seen_in(100..epoch) => {
                    &mut attestations.not_owed
                }
                None => &mut attestations.unknown,
            } += 1;
            duties.iter().flat_map(|it| &it.proposals).for_each(|it| proposals[usize::from(it.is_made)] += 1);
        }

        let set = report(seed, period, |_| true);
        let found = set.proposals.as_ref().unwrap();
        assert_eq!(
            (set.attestations, [found.missed, found.made]),
            (Some(attestations), proposals),
            "seed {seed}"
        );
        assert_eq!(set.validators.len(), 4);
        let of_days = set
            .days
            .values()
            .fold([0; 3], |sum, day| [sum[0] + day.signed, sum[1] + day.missed, sum[2] + day.unknown]);
        assert_eq!(of_days, [attestations.made, attestations.missed, attestations.unknown], "seed {seed}");
        assert_eq!(set.outages.iter().map(|it| it.attestations).sum::<u64>(), attestations.missed);
        assert_eq!(set.unobserved.iter().map(|it| it.attestations).sum::<u64>(), attestations.unknown);

        let damaged = report(seed, period, |number| number % 3 != usize::from(seed % 3));
        assert!(damaged.percent <= set.percent || set.percent.is_none(), "seed {seed}");
    }
}

#[test]
fn a_customer_reads_one_outage_of_the_whole_set() {
    let period = Period { from_ms: CLOCK.start_ms(50), to_ms: CLOCK.start_ms(90) };
    let ethereum = vec![report(0, period, |_| true)];
    let document = Document::new(
        period,
        99.98,
        &super::super::collect::Collected { ethereum, ..Default::default() },
        None,
    );

    let [outage] = &document.joined_outages[..] else { panic!("one outage") };
    assert!(outage.text.starts_with("Epochs 60 to 69: 40 attestations missed"), "{}", outage.text);
    assert_eq!(
        (document.keys[0].result, document.keys[0].total.percent()),
        (TargetResult::Missed, Some(75.0))
    );
    for text in [html::render(&document), csv::render(&document)] {
        assert!(text.contains("ours-3") && !text.contains("theirs"), "{text}");
        assert!(text.contains(", epochs 50 to 89"), "{text}");
    }
}

/// Bug: the report said that there was no outage.
#[test]
fn without_beacon_nodes_the_report_says_what_it_cannot_know() {
    let period = Period { from_ms: DAY_MS, to_ms: 2 * DAY_MS };
    let found = collector(period, "*").finish_events(u64::MAX, u64::MAX);
    assert_eq!((found.ethereum[0].attestations, found.ethereum[0].validators.len()), (None, 6));

    let document = Document::new(period, 99.98, &found, None);
    assert_eq!(document.keys[0].result, TargetResult::Unproven);
    assert!(document.joined_outages[0].text.contains("no beacon node was read"));
}

#[test]
fn an_old_alarm_is_no_cause_of_an_outage_at_the_start_of_the_period() {
    let mut timeline = Timeline::new(CLOCK);
    timeline.add(Some(Outcome::Missed), &(60..70), 1);
    let cause_of = |epoch| {
        let alarm =
            Cause::of(&super::super::entry::Entry::Alarm("down".into()), CLOCK.start_ms(epoch)).unwrap();
        timeline.outages(&[&alarm])[0].cause.is_some()
    };
    assert_eq!([58, 59, 60].map(cause_of), [false, true, true]);
}
