//! Broken and bad links between hosts. If two faults overlap, a link is normal again only after both have ended.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use interlock_testkit::lab::{HostPlan, Lab, LineSettings};

use crate::error::ChaosError;

/// Cuts per direction.
#[derive(Debug, Default)]
pub(crate) struct Net {
    cuts: Mutex<BTreeMap<Way, u32>>,
    shapes: Mutex<Shapes>,
    hosts: Vec<String>,
    /// The region of each host, in the order of the hosts.
    regions: Vec<String>,
}

/// Links with unusual settings. Each has a stack of settings with their numbers.
#[derive(Debug, Default)]
struct Shapes {
    newest: u64,
    lines: BTreeMap<Way, Vec<(u64, LineSettings)>>,
}

/// One direction between two hosts.
pub(crate) type Way = (String, String);

impl Net {
    pub(super) fn new(plan: Vec<HostPlan>) -> Self {
        let (hosts, regions) = plan.into_iter().map(|host| (host.name, host.region)).unzip();
        Self { cuts: Mutex::default(), shapes: Mutex::default(), hosts, regions }
    }

    pub(crate) fn region(&self, host: &str) -> Option<&str> {
        let index = self.hosts.iter().position(|known| known == host)?;
        self.regions.get(index).map(String::as_str)
    }

    pub(crate) fn hosts(&self) -> &[String] {
        &self.hosts
    }

    /// All directions between a host and all others.
    pub(crate) fn around(&self, host: &str) -> Vec<Way> {
        let others = self.hosts.iter().filter(|other| *other != host);
        others.flat_map(|other| both_ways(host, other)).collect()
    }

    /// Breaks each of these directions.
    pub(crate) fn cut(&self, lab: &Lab, ways: &[Way]) -> Result<(), ChaosError> {
        let mut cuts = self.cuts();
        for way in ways {
            *cuts.entry(way.clone()).or_default() += 1;
            lab.cut_one_way(&way.0, &way.1)?;
        }
        Ok(())
    }

    /// Undoes one call of [`Net::cut`].
    pub(crate) fn mend(&self, lab: &Lab, ways: &[Way]) -> Result<(), ChaosError> {
        let mut cuts = self.cuts();
        for way in ways {
            let count = cuts.entry(way.clone()).or_default();
            *count = count.saturating_sub(1);
            if *count == 0 {
                lab.heal_one_way(&way.0, &way.1)?;
            }
        }
        Ok(())
    }

    /// Changes the settings of these directions until [`Net::unshape`] is called with the returned number. The newest
    /// settings of a link apply.
    pub(crate) fn shape(
        &self,
        lab: &Lab,
        ways: &[Way],
        settings: impl Fn(&str, &str) -> LineSettings,
    ) -> Result<u64, ChaosError> {
        let mut shapes = self.shapes.lock().unwrap_or_else(PoisonError::into_inner);
        shapes.newest += 1;
        let number = shapes.newest;
        for way in ways {
            let settings = settings(&way.0, &way.1);
            shapes.lines.entry(way.clone()).or_default().push((number, settings));
            lab.shape(&way.0, &way.1, settings)?;
        }
        Ok(number)
    }

    /// Undoes one call of [`Net::shape`].
    pub(crate) fn unshape(
        &self,
        lab: &Lab,
        ways: &[Way],
        number: u64,
        usual: impl Fn(&str, &str) -> LineSettings,
    ) -> Result<(), ChaosError> {
        let mut shapes = self.shapes.lock().unwrap_or_else(PoisonError::into_inner);
        for way in ways {
            let line = shapes.lines.entry(way.clone()).or_default();
            line.retain(|(shape, _)| *shape != number);
            let settings = line.last().map_or_else(|| usual(&way.0, &way.1), |(_, settings)| *settings);
            lab.shape(&way.0, &way.1, settings)?;
        }
        Ok(())
    }

    fn cuts(&self) -> MutexGuard<'_, BTreeMap<Way, u32>> {
        self.cuts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn both_ways(one: &str, other: &str) -> [Way; 2] {
    [(one.to_owned(), other.to_owned()), (other.to_owned(), one.to_owned())]
}
