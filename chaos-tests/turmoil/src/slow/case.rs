//! Which part is slow, where, and how much.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Most of them are just below or above a timeout.
pub(super) const DELAYS_MS: [u64; 10] = [20, 110, 190, 290, 390, 480, 750, 950, 1_250, 5_000];
/// A creeping delay needs this long to reach its value.
const RAMP_MS: u64 = 12_000;
/// Enough for three blocks of 6 s.
const LASTS_MS: u64 = 18_000;
const MINUTE_MS: u64 = 60_000;
const STALL_MS: u64 = 1_500;
const STALL_EVERY_MS: u64 = 6_000;
/// Restarts, elections and commands come within this time.
pub(super) const EVENTS_MS: u64 = 20_000;
/// After them, a lease may wait for the longest backoff of a key that loses blocks, or for the end of a rest.
const BACKOFF_MS: u64 = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Part {
    /// Each direction of a site gets half of the delay.
    Link,
    Uplink,
    Downlink,
    /// The uplink of a site needs the delay for 16 KiB.
    Bandwidth,
    Disk,
    /// The process sends and receives only between pauses of this length. Its timers run.
    Processor,
    /// It needs the delay before each request.
    ValidatorNode,
    /// All links lose 5 % of their packets, and the delay is their jitter.
    Loss,
}

impl Part {
    pub(super) const SWEPT: [Self; 7] = [
        Self::Link,
        Self::Uplink,
        Self::Downlink,
        Self::Bandwidth,
        Self::Disk,
        Self::Processor,
        Self::ValidatorNode,
    ];

    pub(super) fn is_of_site(self) -> bool {
        matches!(self, Self::Link | Self::Uplink | Self::Downlink | Self::Bandwidth | Self::Loss)
    }
}

/// Each site has a guard node and a signer. Each standby is also a cosigner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Place {
    Leader,
    Holder,
    LeaderAndHolder,
    FollowerAndStandby,
    /// The other follower is stopped, so no place is better.
    LastFollower,
    Everywhere,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Course {
    Sudden,
    Creeping,
    /// Slow in every other minute.
    Alternating,
    Hour,
    /// Slow for 1.5 s in every 6 s.
    Stalling,
    /// Slow only at the start. The holder is the primary of the CometBFT keys.
    Once,
    /// An operator moves the leadership again and again.
    Transfers,
}

/// One slow part, written like `disk holder 550 sudden`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Case {
    pub(super) part: Part,
    pub(super) place: Place,
    pub(super) delay_ms: u64,
    pub(super) course: Course,
    pub(super) has_five_nodes: bool,
    /// The nodes of the last chain pause before their precommits, but that of the first standby often does not.
    pub(super) is_uneven: bool,
    /// The seed of restarts, elections and commands beside the slow part.
    pub(super) events: Option<u64>,
}

impl Case {
    pub fn all() -> Vec<Self> {
        let case = |part, place, delay_ms, course| Self {
            part,
            place,
            delay_ms,
            course,
            has_five_nodes: false,
            is_uneven: false,
            events: None,
        };
        let mut cases = vec![
            case(Part::Loss, Place::Everywhere, 10, Course::Hour),
            case(Part::Link, Place::LeaderAndHolder, 390, Course::Alternating),
            case(Part::Disk, Place::Leader, 750, Course::Alternating),
            case(Part::Link, Place::Everywhere, 110, Course::Sudden),
        ];
        for delay_ms in [190, 390, 750] {
            cases.push(case(Part::Disk, Place::LastFollower, delay_ms, Course::Sudden));
            cases.push(case(Part::Disk, Place::Everywhere, delay_ms, Course::Sudden));
            cases.push(case(Part::ValidatorNode, Place::Everywhere, delay_ms, Course::Sudden));
        }

        let places = [Place::Holder, Place::FollowerAndStandby, Place::Leader, Place::LeaderAndHolder];
        for part in Part::SWEPT {
            for place in &places[..if part == Part::ValidatorNode { 2 } else { 4 }] {
                // A delay that creeps passes the lower ones.
                let creeping = [480, 1_250, 5_000].map(|delay_ms| (delay_ms, Course::Creeping));
                for (delay_ms, course) in
                    DELAYS_MS.map(|delay_ms| (delay_ms, Course::Sudden)).into_iter().chain(creeping)
                {
                    let has_five_nodes = cases.len().is_multiple_of(5);
                    cases.push(Self { has_five_nodes, ..case(part, *place, delay_ms, course) });
                }
            }
        }

        for part in [Part::Disk, Part::Link] {
            for place in places {
                cases.push(case(part, place, 550, Course::Stalling));
                for course in [Course::Sudden, Course::Stalling] {
                    let events = Some(cases.len() as u64);
                    cases.push(Self { events, is_uneven: true, ..case(part, place, 550, course) });
                }
            }
        }
        cases.push(case(Part::Link, Place::Holder, 5_000, Course::Once));

        for part in [Part::Disk, Part::Link, Part::ValidatorNode] {
            for place in [Place::Holder, Place::FollowerAndStandby] {
                for delay_ms in [20, 750, 2_000] {
                    cases.push(Self { is_uneven: true, ..case(part, place, delay_ms, Course::Sudden) });
                }
            }
        }
        cases
    }

    pub(super) fn lasts_ms(self) -> u64 {
        match self.course {
            _ if self.events.is_some() => self.settled_ms() + LASTS_MS,
            Course::Stalling => self.settled_ms() + LASTS_MS,
            Course::Sudden | Course::Transfers => LASTS_MS,
            Course::Creeping => RAMP_MS + LASTS_MS,
            Course::Alternating => 5 * MINUTE_MS,
            Course::Once => MINUTE_MS + LASTS_MS,
            Course::Hour => 60 * MINUTE_MS,
        }
    }

    /// From this time after the start of the fault on, no block may be missed.
    pub(super) fn settled_ms(self) -> u64 {
        let found_ms = match self.course {
            Course::Creeping => RAMP_MS + 7_000,
            Course::Stalling => 5 * STALL_EVERY_MS,
            _ => 7_000,
        };
        found_ms + if self.events.is_some() { EVENTS_MS + BACKOFF_MS } else { 0 }
    }

    pub(super) fn delay_after(self, ms: u64) -> u64 {
        match self.course {
            Course::Creeping => self.delay_ms * ms.min(RAMP_MS) / RAMP_MS,
            Course::Alternating if ms / MINUTE_MS % 2 == 1 => 0,
            Course::Stalling if ms % STALL_EVERY_MS >= STALL_MS => 0,
            Course::Once if ms >= STALL_MS => 0,
            _ => self.delay_ms,
        }
    }

    /// The holder is at site 1. Leadership follows it there, unless the case needs the two at different sites.
    pub(super) fn leader(self) -> u64 {
        let are_apart = self.part.is_of_site() && matches!(self.place, Place::Leader | Place::Holder);
        if are_apart { 2 } else { 1 }
    }

    /// Whether the guard node of this site has the fault, and whether its signer has.
    pub(super) fn strikes(self, site: u64) -> (bool, bool) {
        let (guard, signer) = match self.place {
            Place::Leader => (site == self.leader(), false),
            Place::Holder => (false, site == 1),
            Place::LeaderAndHolder => (site == 1, site == 1),
            Place::FollowerAndStandby => (site == 2, site == 2),
            Place::LastFollower => (site == 2, false),
            Place::Everywhere => (true, true),
        };
        if self.part.is_of_site() { (guard || signer, guard || signer) } else { (guard, signer) }
    }
}

pub(super) fn word(value: impl Serialize) -> String {
    serde_json::json!(value).as_str().unwrap_or_default().to_owned()
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let five = if self.has_five_nodes { " five" } else { "" };
        write!(f, "{} {} {} {}{five}", word(self.part), word(self.place), self.delay_ms, word(self.course))?;
        if self.is_uneven {
            f.write_str(" uneven")?;
        }
        self.events.map_or(Ok(()), |seed| write!(f, " events {seed}"))
    }
}

impl FromStr for Case {
    type Err = Box<dyn std::error::Error>;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (text, events) = match text.split_once(" events ") {
            Some((text, seed)) => (text, Some(seed.parse()?)),
            None => (text, None),
        };
        let is_uneven = text.ends_with(" uneven");
        let words: Vec<&str> = text.trim_end_matches(" uneven").split(' ').collect();
        let ([part, place, delay_ms, course] | [part, place, delay_ms, course, "five"]) = words[..] else {
            return Err(format!("{text:?}: write a case like \"disk holder 550 sudden\"").into());
        };
        let (part, place, course) = serde_json::from_value(serde_json::json!([part, place, course]))?;
        Ok(Self {
            part,
            place,
            delay_ms: delay_ms.parse()?,
            course,
            has_five_nodes: words.len() == 5,
            is_uneven,
            events,
        })
    }
}
