//! A month of blocks, as a customer gets it.

use super::super::uptime::Uptimes;
use super::super::{csv, html};
use super::*;
use interlock_core::KeyId;
use interlock_core::witness::{Block, Outcome, Run};

const KEY: KeyId = KeyId([1; 32]);
const PER_DAY: u64 = 1_440;

/// February, with a block in each minute. A record has up to seven of them, so some cross midnight.
fn month(name: &str, outcome: impl Fn(u64) -> Option<Outcome>) -> Document {
    let period = Period::of_month("2027-02").unwrap();
    let block = |height: u64| {
        let unix_seconds = (period.from_ms / 1000 + height * 60).cast_signed();
        Some(Block { height, unix_seconds, outcome: outcome(height)? })
    };
    let blocks: Vec<Block> = (0..29 * PER_DAY).filter_map(block).collect();
    let mut uptimes = Uptimes::default();
    blocks.chunks(7).rev().flat_map(Run::of).for_each(|run| uptimes.add_runs(period, KEY, &[run]));

    let uptime = uptimes.finish(period, &[(KEY, name.to_owned())].into());
    Document::new(period, 99.98, &Collected { uptime, ..Collected::default() }, None)
}

#[test]
fn an_outage_over_midnight_is_one_line_and_counts_on_both_days() {
    let document = month("val", |height| match height {
        1_437 => Some(Outcome::NotIncluded),
        1_438..1_447 => Some(Outcome::Missed),
        1_447..1_450 => Some(Outcome::Jailed),
        _ => Some(Outcome::Signed),
    });
    let days: Vec<_> = document.keys[0].days.iter().map(|(_, counts)| counts.unwrap()).collect();
    assert_eq!((days.len(), days[0].missed, days[1].missed, days[2].missed), (28, 3, 7, 0));
    assert!(days.iter().all(|day| day.signed + day.missed + day.jailed == PER_DAY));

    let [outage] = &document.joined_outages[..] else { panic!("one outage") };
    assert_eq!(
        outage.text,
        "13 blocks (1437 to 1449) missed, 3 of them in jail, until 2027-02-02 00:09:00. Cause: the votes were signed, but did not reach the blocks"
    );
}

#[test]
fn the_target_is_met_only_if_the_blocks_prove_it() {
    for (heights, outcome, result) in [
        (100..108, Some(Outcome::Missed), TargetResult::Met),
        (100..109, Some(Outcome::Missed), TargetResult::Missed),
        (100..108, None, TargetResult::Met),
        (100..109, None, TargetResult::Unproven),
        (100..109, Some(Outcome::Jailed), TargetResult::Missed),
        (0..100, None, TargetResult::Unproven),
        (100..200, Some(Outcome::NotInSet), TargetResult::Unproven),
    ] {
        let document =
            month("val", |height| if heights.contains(&height) { outcome } else { Some(Outcome::Signed) });
        assert_eq!(document.keys[0].result, result, "{heights:?} {outcome:?}");

        let owed = if outcome == Some(Outcome::NotInSet) { 0 } else { heights.end - heights.start };
        let thousandths = (28 * PER_DAY - owed) * 100_000 / (28 * PER_DAY);
        let percent = format!("{}.{:03}", thousandths / 1000, thousandths % 1000);
        assert!(
            html::render(&document).contains(&format!("{percent} %: {result}")),
            "{heights:?} {outcome:?}"
        );
        assert!(csv::render(&document).contains(&format!("00:00:00,{percent},")), "{heights:?} {outcome:?}");
    }
}

/// Bug: a report during an outage said "not proven", although no outcome of the unseen blocks could meet the target.
#[test]
fn a_target_that_the_unseen_blocks_cannot_save_is_missed() {
    for (missed, result) in [(100..108, TargetResult::Unproven), (100..200, TargetResult::Missed)] {
        let mut document = month("val", |height| match height {
            40_000.. => None,
            _ if missed.contains(&height) => Some(Outcome::Missed),
            _ => Some(Outcome::Signed),
        });
        assert_eq!(document.keys[0].result, result);

        document.keys.append(&mut month("other", |_| Some(Outcome::Signed)).keys);
        let page = html::render(&document);
        let (summary, _) = page.split_once("<section>").unwrap();
        assert!(summary.contains("1 of 2 met the target") && summary.contains(":</b> val ("), "{summary}");
    }
}

#[test]
fn text_of_users_stays_text() {
    let hostile = "=1,\"<img>&;\"@x";
    let mut document = month(hostile, |_| Some(Outcome::Missed));
    document.keys[0].chain_id = hostile.to_owned();
    document.warning = Some(hostile.to_owned());
    document.outages[0].text = hostile.to_owned();
    document.joined_outages[0].text = hostile.to_owned();

    let page = html::render(&document);
    assert!(!page.contains("<img") && page.matches("&lt;img>&amp;").count() == 5, "{page}");
    let table = csv::render(&document);
    let whole_cells = table.matches(r#","'=1,""<img>&;'""@x""#).count();
    assert!(table.contains(r#" chain =1,""<img>&;'""@x, "#), "{table}");
    assert_eq!(whole_cells + 1, table.matches("<img>").count(), "{table}");
}

/// Readers take the last column for the text.
#[test]
fn the_table_names_the_validator_within_the_released_columns() {
    let mut document = month("val", |_| Some(Outcome::Signed));
    document.keys[0].chain_id = "juno-1".to_owned();
    document.keys[0].covers = Covers::Address("A1B2".to_owned());

    let table = csv::render(&document);
    let lines: Vec<&str> = table.lines().collect();
    assert_eq!(lines[0], "section,key,time_utc,uptime_percent,signed,missed,jailed,not_in_set,unknown,text");
    assert!(lines[1].ends_with(", chain juno-1, validator address A1B2, blocks 0 to 40319\""), "{table}");
    assert!(html::render(&document).contains("A1B2</code>, blocks 0 to 40319"));
}
