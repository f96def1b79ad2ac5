//! Reads and checks `plan.toml`, which contains measured times and the wishes of the operator.

use super::model::Topology;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// More would give too many placements to calculate, and no cluster needs more.
const SITES_MAX: usize = 12;
const NODES_MAX: usize = 7;
/// The estimate of the cost says little about so many.
const CHAINS_MAX: u32 = 10_000;
const SIGNERS_MAX: u32 = 2 * CHAINS_MAX;
/// One hour. A larger value is probably in another unit.
const TIME_MAX_MS: f64 = 3_600_000.0;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PlanFile {
    /// Time between two blocks.
    block_time_ms: f64,
    /// Time of one fsync on a guard node, at p99.
    fsync_ms: f64,
    /// Sites of the signers.
    signers: Vec<String>,
    /// How many guard nodes to try.
    #[serde(default = "three_and_five")]
    pub(super) nodes: Vec<usize>,
    /// How many chains have this block time.
    pub(super) chains: Option<u32>,
    /// How many signer processes serve these chains, holders and standbys together.
    pub(super) signer_count: Option<u32>,
    /// Round trips, each as `"one two" = ms`.
    rtt_ms: BTreeMap<String, f64>,
}

fn three_and_five() -> Vec<usize> {
    vec![3, 5]
}

impl PlanFile {
    /// Fails if a pair of sites has no round-trip time. A missing time must not count as zero.
    pub(super) fn into_topology(self) -> Result<Topology, String> {
        check_time("block_time_ms", self.block_time_ms, 1.0)?;
        check_time("fsync_ms", self.fsync_ms, 0.0)?;
        if let Some(count) = self.nodes.iter().find(|count| **count % 2 == 0 || **count > NODES_MAX) {
            return Err(format!("nodes: {count} guard nodes: use odd numbers up to {NODES_MAX}"));
        }
        if let Some(chains) = self.chains.filter(|chains| !(1..=CHAINS_MAX).contains(chains)) {
            return Err(format!("chains is {chains}: use 1 to {CHAINS_MAX}"));
        }
        match self.signer_count {
            Some(_) if self.chains.is_none() => {
                return Err("signer_count is set without chains: add the number of chains".to_owned());
            }
            Some(count) if !(1..=SIGNERS_MAX).contains(&count) => {
                return Err(format!("signer_count is {count}: use 1 to {SIGNERS_MAX}"));
            }
            _ => {}
        }
        let pairs = self.rtt_ms.iter().map(|(names, ms)| pair(names, *ms)).collect::<Result<Vec<_>, _>>()?;
        let names: BTreeSet<&str> = pairs.iter().flat_map(|(one, other, _)| [*one, *other]).collect();
        if names.is_empty() || names.len() > SITES_MAX {
            return Err(format!("rtt_ms names {} sites: give 2 to {SITES_MAX}", names.len()));
        }
        let sites: Vec<String> = names.into_iter().map(str::to_owned).collect();
        let place = |name: &str| sites.iter().position(|site| site == name);
        let mut rtt_ms = BTreeMap::new();
        for (one, other, ms) in pairs {
            let (Some(one_at), Some(other_at)) = (place(one), place(other)) else { continue };
            if rtt_ms.insert((one_at.min(other_at), one_at.max(other_at)), ms).is_some() {
                return Err(format!("rtt_ms: {one:?} and {other:?} appear twice"));
            }
        }
        for one in 0..sites.len() {
            if let Some(other) = (one + 1..sites.len()).find(|other| !rtt_ms.contains_key(&(one, *other))) {
                return Err(format!("rtt_ms: the round trip \"{} {}\" is missing", sites[one], sites[other]));
            }
        }
        if self.signers.is_empty() {
            return Err("signers: name the site of each signer".to_owned());
        }
        let known =
            |name: &String| place(name).ok_or_else(|| format!("signers: {name:?} is not a site of rtt_ms"));
        let signers = self.signers.iter().map(known).collect::<Result<_, _>>()?;
        Ok(Topology { sites, rtt_ms, signers, fsync_ms: self.fsync_ms, block_ms: self.block_time_ms })
    }
}

fn pair(names: &str, ms: f64) -> Result<(&str, &str, f64), String> {
    let mut parts = names.split_whitespace();
    match (parts.next(), parts.next(), parts.next()) {
        (Some(one), Some(other), None) if one != other => {
            check_time(&format!("rtt_ms: {names:?}"), ms, 0.0)?;
            Ok((one, other, ms))
        }
        _ => Err(format!("rtt_ms: {names:?} does not name two sites, as in \"fra ams\" = 8.0")),
    }
}

fn check_time(field: &str, ms: f64, least: f64) -> Result<(), String> {
    if (least..=TIME_MAX_MS).contains(&ms) {
        return Ok(());
    }
    Err(format!("{field} is {ms}: use {least} to {TIME_MAX_MS}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = "block_time_ms = 1000\nfsync_ms = 2\nsigners = [\"fra\"]\n\
        [rtt_ms]\n\"fra ams\" = 8\n\"fra par\" = 10.5\n\"par ams\" = 12\n";

    fn read(text: &str) -> Result<Topology, String> {
        toml::from_str::<PlanFile>(text).map_err(|error| error.to_string())?.into_topology()
    }

    #[test]
    fn the_documented_file_is_read() {
        let topology = read(GOOD).unwrap();
        assert_eq!(topology.sites, ["ams", "fra", "par"]);
        assert_eq!(topology.rtt_ms[&(0, 2)], 12.0);
        assert_eq!(topology.signers, [1]);
    }

    #[test]
    fn what_is_missing_or_contradicts_itself_is_named() {
        for (from, to, expected) in [
            ("\"par ams\" = 12\n", "", "the round trip \"ams par\" is missing"),
            ("\"par ams\" = 12\n", "\"par ams\" = 12\n\"ams par\" = 3\n", "appear twice"),
            ("\"fra ams\"", "\"fra\"", "does not name two sites"),
            ("\"fra ams\" = 8", "\"fra ams\" = -1", "is -1"),
            ("\"fra ams\" = 8", "\"fra ams\" = nan", "NaN"),
            ("[\"fra\"]", "[\"nyc\"]", "\"nyc\" is not a site"),
            ("[\"fra\"]", "[]", "name the site of each signer"),
            ("fsync_ms = 2", "fsync_ms = 2\nnodes = [4]", "4 guard nodes"),
            ("fsync_ms = 2", "fsync_ms = 2\nnodes = [3, 7, 9]", "9 guard nodes"),
            ("fsync_ms = 2", "fsync_ms = -2", "fsync_ms is -2"),
            ("fsync_ms = 2", "fsync_ms = 3600001", "fsync_ms is 3600001"),
            ("[\"fra\"]", "[\"fra\", \"nyc\"]", "\"nyc\" is not a site"),
            ("\"fra ams\"", "\"fra fra\"", "does not name two sites"),
            ("\"fra ams\"", "\"fra ams par\"", "does not name two sites"),
            ("\"fra ams\" = 8\n", "", "the round trip \"ams fra\" is missing"),
            ("block_time_ms = 1000", "block_time_ms = 0", "block_time_ms is 0"),
            ("fsync_ms = 2", "fsync_ms = 2\nchains = 0", "chains is 0"),
            ("fsync_ms = 2", "fsync_ms = 2\nchains = 10001", "chains is 10001"),
            ("fsync_ms = 2", "fsync_ms = 2\nsigner_count = 4", "without chains"),
            ("fsync_ms = 2", "fsync_ms = 2\nchains = 2\nsigner_count = 0", "signer_count is 0"),
            ("fsync_ms = 2", "fsync_ms = 2\nchains = 2\nsigner_count = 20001", "signer_count is 20001"),
            ("fsync_ms", "fsync", "fsync"),
        ] {
            let problem = read(&GOOD.replacen(from, to, 1)).unwrap_err();
            assert!(problem.contains(expected), "{problem}");
        }
    }
}
