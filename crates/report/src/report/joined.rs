//! Joins the outages of all keys into the rows that a customer reads. Pure.
//!
//! One fault stops many keys, and a bad link costs a block again and again. Each is one row.

use super::document::{FEW_NAMES, Line, name_list, short_time};
use super::outage::CauseKind;
use super::period::rfc3339;
use interlock_health::sort_name;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// Losses with one cause that are at most this far apart are one outage.
const APART_MS: u64 = 60_000;
/// The smaller outages share one more row.
const ROWS_MAX: usize = 200;

/// Blocks in a row that one key has not signed.
pub(super) struct Loss {
    /// Its own row.
    pub(super) line: Line,
    pub(super) span_ms: RangeInclusive<u64>,
    /// `None`: their heights are unknown.
    pub(super) blocks: Option<u64>,
    /// Such as `missed`.
    pub(super) what: &'static str,
    pub(super) cause: Option<CauseKind>,
}

/// The rows, by time.
pub(super) fn join(mut losses: Vec<Loss>) -> Vec<Line> {
    losses.sort_by_key(|loss| (loss.what, loss.cause, *loss.span_ms.start()));
    let mut outages: Vec<Vec<Loss>> = Vec::new();
    let mut end_ms = 0;
    for loss in losses {
        let is_near = *loss.span_ms.start() <= end_ms + APART_MS;
        match outages
            .last_mut()
            .filter(|last| is_near && (last[0].what, last[0].cause) == (loss.what, loss.cause))
        {
            Some(outage) => {
                end_ms = end_ms.max(*loss.span_ms.end());
                outage.push(loss);
            }
            None => {
                end_ms = *loss.span_ms.end();
                outages.push(vec![loss]);
            }
        }
    }

    // A time without heights can have any number of blocks.
    outages.sort_by_cached_key(|outage| Reverse(blocks(outage).unwrap_or(u64::MAX)));
    let smaller = outages.split_off(outages.len().min(ROWS_MAX));
    outages.sort_by_key(|outage| *outage[0].span_ms.start());

    let mut lines: Vec<Line> = outages.iter().map(|outage| row(outage)).collect();
    if !smaller.is_empty() {
        let count: u64 = smaller.iter().filter_map(|outage| blocks(outage)).sum();
        let text =
            format!("{} smaller outages with {count} blocks in all. The CSV report has each", smaller.len());
        lines.push(Line { time: String::new(), key: keys(smaller.iter().flatten()), text });
    }
    lines
}

fn blocks(outage: &[Loss]) -> Option<u64> {
    outage.iter().map(|loss| loss.blocks).sum()
}

fn keys<'a>(losses: impl Iterator<Item = &'a Loss>) -> String {
    let names: BTreeSet<&str> = losses.map(|loss| loss.line.key.as_str()).collect();
    let mut names = Vec::from_iter(names);
    names.sort_by_cached_key(|name| sort_name(name));
    name_list(&names, FEW_NAMES)
}

fn row(outage: &[Loss]) -> Line {
    let first = &outage[0];
    if outage.len() == 1 {
        return first.line.clone();
    }

    let count = blocks(outage).map_or_else(|| "Blocks".to_owned(), |count| format!("{count} blocks"));
    let end_ms = outage.iter().map(|loss| *loss.span_ms.end()).max().unwrap_or_default();
    let mut text = format!("{count} {}, until {}", first.what, short_time(&rfc3339(end_ms)));
    text.extend(first.cause.map(|cause| format!(". Cause: {cause}")));
    Line { time: first.line.time.clone(), key: keys(outage.iter()), text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn loss(key: u64, second: u64, cause: Option<CauseKind>) -> Loss {
        let ms = second * 1_000;
        let line =
            Line { time: short_time(&rfc3339(ms)), key: format!("k{key}"), text: "1 blocks".to_owned() };
        Loss { line, span_ms: ms..=ms + 2_000, blocks: Some(1), what: "missed", cause }
    }

    /// Bug: one outage of 24 keys had 24 rows, in the order of their IDs.
    #[test]
    fn one_fault_of_many_keys_is_one_row() {
        let mut losses: Vec<Loss> =
            (0..3).map(|key| loss(key, 500 + key, Some(CauseKind::NoLeader))).collect();
        losses.extend([loss(1, 900, Some(CauseKind::NoLeader)), loss(2, 490, None)]);

        let rows = join(losses);
        assert_eq!(rows.iter().map(|row| row.key.as_str()).collect::<Vec<_>>(), ["k2", "k0, k1, k2", "k1"]);
        assert_eq!(
            rows[1].text,
            "3 blocks missed, until 1970-01-01 00:08:24. Cause: the guard cluster was unavailable"
        );
    }

    #[test]
    fn a_row_names_the_first_of_many_keys_in_the_order_of_their_numbers() {
        let rows = join((1..=80).map(|key| loss(key, 500, None)).collect());
        assert_eq!(rows[0].key, "k1, k2, k3, k4, k5, k6, k7, k8, k9, k10 and 70 more");
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 16, failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn the_rows_are_few_and_in_order_and_have_each_block(
            drawn in prop::collection::vec((0..80_u64, 0..200_000_u64, any::<bool>()), 0..3_000),
        ) {
            let cause = |is_late: bool| is_late.then_some(CauseKind::Late);
            let losses = drawn.iter().map(|(key, second, is_late)| loss(*key, *second, cause(*is_late)));
            let rows = join(losses.collect());
            prop_assert!(rows.len() <= ROWS_MAX + 1);
            prop_assert!(rows.iter().take(ROWS_MAX).is_sorted_by_key(|row| &row.time));

            let number = |row: &Line| row.text.split(" blocks").next()?.rsplit(' ').next()?.parse::<usize>().ok();
            prop_assert_eq!(rows.iter().map(number).sum::<Option<usize>>(), Some(drawn.len()));
        }
    }
}
