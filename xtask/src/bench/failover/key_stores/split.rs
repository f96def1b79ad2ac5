//! What a split key adds to a vote and to a failover, beside a whole key, on three sites.

use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use super::super::loopback::Times;
use super::super::sites::{Plan, Product, Signal, with_sites};
use super::Spread;
use crate::Outcome;

/// The times with one round trip between the sites.
#[derive(Debug, Serialize)]
pub(super) struct Distance {
    rtt_ms: u64,
    whole: Key,
    /// 2 of 3.
    split: Key,
}

#[derive(Debug, Serialize)]
struct Key {
    prevote: Spread,
    /// With its extension.
    precommit: Spread,
    /// While the standby or a cosigner hangs.
    prevote_beside_hang: Spread,
    /// From `kill -9` of the holder to the next signature.
    failover: Spread,
}

pub(super) fn measure(program: &Path, rtt_ms: u64, time: Duration, faults: u32) -> Outcome<Distance> {
    let of = |product| {
        with_sites(&product, Plan::at(rtt_ms), |sites| {
            let (mut votes, mut beside_hang) = (sites.votes(time)?, sites.votes_beside_hang(time)?);
            let mut failovers = Times::default();
            for _ in 0..faults {
                failovers.add(sites.silence_after(Signal::Kill)?);
            }
            Ok(Key {
                prevote: Spread::of(&mut votes.prevotes),
                precommit: Spread::of(&mut votes.precommits),
                prevote_beside_hang: Spread::of(&mut beside_hang.prevotes),
                failover: Spread::of(&mut failovers),
            })
        })
    };
    let (whole, split) =
        (Product::Interlock(program.to_owned()), Product::InterlockSplit(program.to_owned()));
    Ok(Distance { rtt_ms, whole: of(whole)?, split: of(split)? })
}

impl Distance {
    pub(super) fn lines(&self) -> String {
        let of = |name: &str, key: &Key| {
            let rows = [
                ("prevote", &key.prevote),
                ("precommit", &key.precommit),
                ("prevote, one hangs", &key.prevote_beside_hang),
                ("failover", &key.failover),
            ];
            rows.map(|(what, spread)| spread.line(&format!("{} ms, {name}: {what}", self.rtt_ms))).concat()
        };
        of("whole key", &self.whole) + &of("split key", &self.split)
    }
}
