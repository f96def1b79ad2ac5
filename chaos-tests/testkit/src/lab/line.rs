//! One direction between two hosts: whether and when a packet arrives. This is pure code with time as data.

use std::time::{Duration, Instant};

use crate::lab::error::LabError;
use crate::lab::random::Random;

/// Default size of the queue of a link.
const QUEUE_BYTES: usize = 4 * 1024 * 1024;

/// The settings of a link.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LineSettings {
    /// The delay of every packet.
    pub delay: Duration,
    /// Additional random delay of each packet, up to this value. The packets stay in order.
    pub jitter: Duration,
    /// The share of lost packets.
    pub loss: f64,
    /// This share arrives twice.
    pub duplicate: f64,
    /// The share of packets without delay. They overtake earlier ones.
    pub reorder: f64,
    /// Bits per second; `None` for no limit.
    pub rate: Option<u64>,
    /// If this many bytes are already on the link, further packets are lost.
    pub queue_bytes: usize,
}

impl Default for LineSettings {
    fn default() -> Self {
        Self {
            delay: Duration::ZERO,
            jitter: Duration::ZERO,
            loss: 0.0,
            duplicate: 0.0,
            reorder: 0.0,
            rate: None,
            queue_bytes: QUEUE_BYTES,
        }
    }
}

impl LineSettings {
    /// A link that only adds a delay.
    #[must_use]
    pub fn delay(delay: Duration) -> Self {
        Self { delay, ..Self::default() }
    }

    pub(crate) fn check(&self) -> Result<(), LabError> {
        let shares = [("loss", self.loss), ("duplicate", self.duplicate), ("reorder", self.reorder)];
        if let Some((name, found)) = shares.into_iter().find(|(_, share)| !(0.0..=1.0).contains(share)) {
            return Err(LabError::Probability { name, found });
        }
        if self.rate == Some(0) { Err(LabError::NoRate) } else { Ok(()) }
    }
}

/// What happens to a packet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It is lost, because the link is cut.
    Cut,
    /// It is lost at random.
    Lost,
    /// It is lost, because the queue is full.
    Overflow,
    /// It arrives at this time, and a second time if `again` is set.
    Arrives { at: Instant, again: bool },
}

/// A link with its current state.
#[derive(Debug)]
pub(crate) struct Line {
    settings: LineSettings,
    is_cut: bool,
    /// On a link with a rate limit, the sender is busy until this time.
    busy_until: Option<Instant>,
    /// No later packet arrives before this time, unless it is reordered.
    last_arrival: Option<Instant>,
    bytes_under_way: usize,
    random: Random,
}

impl Line {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            settings: LineSettings::default(),
            is_cut: false,
            busy_until: None,
            last_arrival: None,
            bytes_under_way: 0,
            random: Random::new(seed),
        }
    }

    pub(crate) fn settings(&self) -> LineSettings {
        self.settings
    }

    pub(crate) fn shape(&mut self, settings: LineSettings) {
        self.settings = settings;
        // If the link became shorter, new packets must not wait for old ones.
        (self.busy_until, self.last_arrival) = (None, None);
    }

    pub(crate) fn set_cut(&mut self, is_cut: bool) {
        self.is_cut = is_cut;
    }

    pub(crate) fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// A packet of `length` bytes enters at `now`. `early` is the router's own delay for each packet.
    pub(crate) fn admit(&mut self, now: Instant, length: usize, early: Duration) -> Fate {
        if self.is_cut {
            return Fate::Cut;
        }
        if self.random.chance(self.settings.loss) {
            return Fate::Lost;
        }
        if self.bytes_under_way.saturating_add(length) > self.settings.queue_bytes {
            return Fate::Overflow;
        }
        let sent = self.serialised(now, length);
        let jitter_ns = u64::try_from(self.settings.jitter.as_nanos()).unwrap_or(u64::MAX);
        let jitter = Duration::from_nanos(self.random.below(jitter_ns));
        let again = self.random.chance(self.settings.duplicate);
        let at = if self.random.chance(self.settings.reorder) {
            sent
        } else {
            let at = sent + (self.settings.delay + jitter).saturating_sub(early);
            let at = self.last_arrival.map_or(at, |last| last.max(at));
            self.last_arrival = Some(at);
            at
        };
        self.bytes_under_way += length * (1 + usize::from(again));
        Fate::Arrives { at, again }
    }

    /// An admitted packet has left the link.
    pub(crate) fn left(&mut self, length: usize) {
        self.bytes_under_way = self.bytes_under_way.saturating_sub(length);
    }

    /// When the last bit of the packet is sent.
    fn serialised(&mut self, now: Instant, length: usize) -> Instant {
        let Some(rate) = self.settings.rate else { return now };
        let bits = u64::try_from(length).unwrap_or(u64::MAX).saturating_mul(8);
        let takes = Duration::from_nanos(bits.saturating_mul(1_000_000_000) / rate.max(1));
        let sent = self.busy_until.map_or(now, |until| until.max(now)) + takes;
        self.busy_until = Some(sent);
        sent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LENGTH: usize = 1_000;

    fn line(settings: LineSettings) -> Line {
        let mut line = Line::new(5);
        line.shape(settings);
        line
    }

    /// The delays in microseconds of `count` packets that enter one millisecond apart.
    fn delays_us(settings: LineSettings, count: u32) -> Vec<u128> {
        let (mut line, start) = (line(settings), Instant::now());
        let delay = |index: u32| {
            let now = start + Duration::from_millis(1) * index;
            match line.admit(now, LENGTH, Duration::ZERO) {
                Fate::Arrives { at, .. } => Some((at - now).as_micros()),
                _ => None,
            }
        };
        (0..count).filter_map(delay).collect()
    }

    #[test]
    fn a_delay_is_exact_and_what_the_router_takes_is_taken_off() {
        let settings = LineSettings::delay(Duration::from_millis(40));
        assert_eq!(delays_us(settings, 3), [40_000; 3]);
        let (mut line, now) = (line(settings), Instant::now());
        let fate = line.admit(now, LENGTH, Duration::from_micros(30));
        assert_eq!(fate, Fate::Arrives { at: now + Duration::from_micros(39_970), again: false });
    }

    #[test]
    fn jitter_varies_within_its_bounds_and_keeps_the_order() {
        let settings = LineSettings {
            jitter: Duration::from_millis(5),
            ..LineSettings::delay(Duration::from_millis(10))
        };
        let delays = delays_us(settings, 200);
        assert!(delays.iter().all(|delay| (10_000..=15_000).contains(delay)), "{delays:?}");
        assert!(delays.windows(2).any(|pair| pair[0] != pair[1]));
        assert!(delays.windows(2).all(|pair| pair[1] + 1_000 >= pair[0]), "overtaken: {delays:?}");
    }

    #[test]
    fn loss_duplication_and_reordering_happen_as_often_as_asked() {
        let base = LineSettings::delay(Duration::from_millis(10));
        let arrived = delays_us(LineSettings { loss: 0.25, ..base }, 4_000).len();
        assert!((2_850..3_150).contains(&arrived), "{arrived}");
        let overtaking = delays_us(LineSettings { reorder: 0.25, ..base }, 4_000);
        let overtaking = overtaking.iter().filter(|delay| **delay == 0).count();
        assert!((850..1_150).contains(&overtaking), "{overtaking}");
        let (mut twice, now) = (line(LineSettings { duplicate: 1.0, ..base }), Instant::now());
        assert!(matches!(twice.admit(now, 1, Duration::ZERO), Fate::Arrives { again: true, .. }));
    }

    #[test]
    fn a_rate_spaces_packets_and_the_queue_is_bounded() {
        let settings =
            LineSettings { rate: Some(8_000_000), queue_bytes: 2 * LENGTH, ..LineSettings::default() };
        let (mut line, now) = (line(settings), Instant::now());
        let at = |ms| Fate::Arrives { at: now + Duration::from_millis(ms), again: false };
        assert_eq!(line.admit(now, LENGTH, Duration::ZERO), at(1));
        assert_eq!(line.admit(now, LENGTH, Duration::ZERO), at(2));
        assert_eq!(line.admit(now, LENGTH, Duration::ZERO), Fate::Overflow);
        line.left(LENGTH);
        assert_eq!(line.admit(now, LENGTH, Duration::ZERO), at(3));
    }

    #[test]
    fn a_cut_line_carries_nothing_until_it_heals() {
        let (mut line, now) = (line(LineSettings::default()), Instant::now());
        line.set_cut(true);
        assert_eq!(line.admit(now, LENGTH, Duration::ZERO), Fate::Cut);
        line.set_cut(false);
        assert_eq!(line.admit(now, LENGTH, Duration::ZERO), Fate::Arrives { at: now, again: false });
    }

    #[test]
    fn settings_that_mean_nothing_are_refused() {
        let base = LineSettings::default();
        assert!(matches!(
            LineSettings { loss: 1.5, ..base }.check(),
            Err(LabError::Probability { name: "loss", .. })
        ));
        assert!(matches!(
            LineSettings { reorder: f64::NAN, ..base }.check(),
            Err(LabError::Probability { .. })
        ));
        assert!(matches!(LineSettings { rate: Some(0), ..base }.check(), Err(LabError::NoRate)));
        assert!(base.check().is_ok());
    }
}
