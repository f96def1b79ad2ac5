//! Where the members of both systems run: on this machine's loopback, or each on a host of its own with distances
//! between them. Whoever calls them is near to all.

use crate::Outcome;
use interlock_testkit::lab::{Host, HostPlan, Lab};
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec};
use std::time::Duration;

/// Members on the loopback.
const ON_LOOPBACK: usize = 3;
/// Members on hosts of their own.
const ON_HOSTS: usize = 5;
/// The host of the callers.
const CALLER: &str = "caller";
/// Round trips that are measured between two members.
const SAMPLES: usize = 21;

/// All places.
pub(crate) struct Site {
    lab: Option<Lab>,
}

fn member(index: usize) -> String {
    format!("member-{index}")
}

impl Site {
    pub(crate) fn loopback() -> Self {
        Self { lab: None }
    }

    /// Five hosts, each with this round trip to all others.
    pub(crate) fn network(rtt: Duration) -> Outcome<Self> {
        let region = |index: usize| format!("region-{index}");
        let mut plan: Vec<HostPlan> =
            (0..ON_HOSTS).map(|index| HostPlan::new(&member(index), &region(index))).collect();
        plan.push(HostPlan::new(CALLER, CALLER));
        let lab = Lab::start(&plan, 1)?;
        for one in 0..ON_HOSTS {
            for other in one + 1..ON_HOSTS {
                lab.rtt(&region(one), &region(other), rtt)?;
            }
        }
        Ok(Self { lab: Some(lab) })
    }

    pub(crate) fn members(&self) -> usize {
        if self.lab.is_some() { ON_HOSTS } else { ON_LOOPBACK }
    }

    /// The host that callers enter; `None` on the loopback.
    pub(crate) fn caller(&self) -> Outcome<Option<Host>> {
        Ok(self.lab.as_ref().map(|lab| lab.host(CALLER)).transpose()?.cloned())
    }

    /// Where a member can be reached.
    pub(crate) fn ip(&self, index: usize) -> Outcome<String> {
        match &self.lab {
            Some(lab) => Ok(lab.host(&member(index))?.address().to_string()),
            None => Ok("127.0.0.1".to_owned()),
        }
    }

    /// An address of a member that nothing listens on.
    pub(crate) fn address(&self, index: usize) -> Outcome<String> {
        Ok(format!("{}:{}", self.ip(index)?, free_port()?))
    }

    pub(crate) fn start(&self, index: usize, spec: &ProcessSpec) -> Outcome<Process> {
        match &self.lab {
            Some(lab) => Ok(lab.host(&member(index))?.start(spec)??),
            None => Ok(spec.start()?),
        }
    }

    /// The round trip between two members, as measured; `None` on the loopback.
    pub(crate) fn measured_rtt(&self) -> Outcome<Option<Duration>> {
        let measure = |lab: &Lab| lab.measure_tcp(&member(0), &member(1), SAMPLES);
        Ok(self.lab.as_ref().map(measure).transpose()?.map(|rtt| rtt.median()))
    }
}
