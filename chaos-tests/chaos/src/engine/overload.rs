//! All hosts of a run share one machine. If its processors are full, votes are late without any fault.
//!
//! The run says so, but the verdict stays the same: a process under test can be the cause.

use std::time::Duration;

use crate::world::{Supervisor, World};

const LOOK_EVERY: Duration = Duration::from_secs(5);
/// With less idle time, the processes wait for each other.
const IDLE_PERCENT_MIN: u64 = 5;

/// The times of all processors since the boot, in clock ticks.
#[derive(Debug, Clone, Copy)]
struct Ticks {
    all: u64,
    idle: u64,
    /// The host of this virtual machine ran something else.
    stolen: u64,
}

impl Ticks {
    fn read() -> Option<Self> {
        Self::parse(&std::fs::read_to_string("/proc/stat").ok()?)
    }

    /// The format is in `proc_stat(5)`. The later columns repeat parts of the first two.
    fn parse(text: &str) -> Option<Self> {
        let columns = text.lines().next()?.strip_prefix("cpu ")?.split_whitespace();
        let columns: Vec<u64> = columns.map(|column| column.parse().ok()).collect::<Option<_>>()?;
        let times: &[u64; 8] = columns.first_chunk()?;
        let [_, _, _, idle, waiting_for_disk, _, _, stolen] = *times;
        Some(Self { all: times.iter().sum(), idle: idle + waiting_for_disk, stolen })
    }

    /// Describes the time since `earlier`, if the machine was overloaded.
    fn overload_since(self, earlier: Self) -> Option<String> {
        let all = self.all.saturating_sub(earlier.all);
        let idle = (self.idle.saturating_sub(earlier.idle) * 100).checked_div(all)?;
        let stolen = (self.stolen.saturating_sub(earlier.stolen) * 100).checked_div(all)?;
        (idle < IDLE_PERCENT_MIN)
            .then(|| format!("this machine is overloaded: {idle} % idle, {stolen} % taken by its host"))
    }
}

/// Reports each overload until the supervisor stops.
pub(super) fn watch(world: &World, supervisor: &Supervisor, say: &(dyn Fn(&str) + Sync)) {
    let Some(mut earlier) = Ticks::read() else {
        return say("an overload of this machine is not reported: cannot read /proc/stat");
    };

    while !supervisor.is_over() {
        std::thread::sleep(LOOK_EVERY);
        let Some(now) = Ticks::read() else { continue };
        if let Some(overload) = now.overload_since(earlier) {
            say(&format!("[{:>6.1} s] {overload}", world.began.elapsed().as_secs_f64()));
        }
        earlier = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_machine_without_idle_time_is_overloaded() {
        let earlier = Ticks::parse("cpu  100 0 100 5000 10 0 0 7 50 0\ncpu0 1 2 3 4 5 6 7 8 0 0\n").unwrap();
        let overload = |later| Ticks::parse(later).unwrap().overload_since(earlier);

        assert_eq!(
            overload("cpu  580 0 300 5020 10 0 0 307 450 0").as_deref(),
            Some("this machine is overloaded: 2 % idle, 30 % taken by its host")
        );
        assert_eq!(overload("cpu  850 0 300 5020 40 0 0 7 50 0"), None);
        assert_eq!(overload("cpu  100 0 100 5000 10 0 0 7 50 0"), None);
    }

    #[test]
    fn it_reads_the_times_of_this_machine() {
        let ticks = Ticks::read().unwrap();
        assert!(ticks.all > ticks.idle + ticks.stolen);
    }
}
