//! The network for its users: hosts in regions, and links that can be changed, cut and healed at any time.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::process::{Process, ProcessError, ProcessSpec};

use crate::lab::device;
use crate::lab::error::LabError;
use crate::lab::line::LineSettings;
use crate::lab::namespace::Namespace;
use crate::lab::router::Router;
use crate::lab::table::{Counts, Table};

const HOSTS_MAX: usize = 254;
/// Number of round trips for measuring the router's own delay.
const CALIBRATION_SAMPLES: usize = 40;
/// Largest correction for the router's own delay. If the measured value is larger, the machine is busy.
const EARLY_MAX: Duration = Duration::from_micros(300);

#[derive(Debug, Clone)]
pub struct HostPlan {
    /// Its name, unique in the network.
    pub name: String,
    pub region: String,
}

/// A host: a network namespace with its own address.
#[derive(Debug, Clone)]
pub struct Host {
    name: String,
    region: String,
    address: Ipv4Addr,
    namespace: Arc<Namespace>,
}

/// A running network. Dropping it stops all packets, but processes in the hosts run until their owners end them.
#[derive(Debug)]
pub struct Lab {
    hosts: Vec<Host>,
    table: Arc<Mutex<Table>>,
    _router: Router,
}

impl HostPlan {
    #[must_use]
    pub fn new(name: &str, region: &str) -> Self {
        Self { name: name.to_owned(), region: region.to_owned() }
    }
}

impl Host {
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    #[must_use]
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// Moves the calling thread permanently into the host. Its later sockets and processes belong to the host. Call it
    /// only from a thread that was started for this purpose.
    pub fn enter(&self) -> Result<(), LabError> {
        let failed = |source| LabError::Enter { host: self.name.clone(), source };
        self.namespace.enter().map_err(failed)
    }

    /// Runs `work` inside the host on another thread, and waits for it.
    ///
    /// # Errors
    /// If the system refuses, or `work` panics.
    pub fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T, LabError> {
        let failed = |source| LabError::Enter { host: self.name.clone(), source };
        self.namespace.within(work).map_err(failed)
    }

    /// Starts a process inside the host. It ends when its [`Process`] value is dropped, and at the latest with this
    /// process.
    ///
    /// # Errors
    /// If the host cannot be entered, or the process cannot be started.
    pub fn start(&self, spec: &ProcessSpec) -> Result<Result<Process, ProcessError>, LabError> {
        self.within(|| spec.start())
    }
}

impl Lab {
    /// Creates all hosts and starts the router. At first, no link has an added delay. The same `seed` repeats all
    /// random events.
    ///
    /// # Errors
    /// If this process has no permission, or the plan is invalid; see [`LabError`].
    pub fn start(plan: &[HostPlan], seed: u64) -> Result<Self, LabError> {
        check(plan)?;
        let regions = regions_of(plan);
        let mut hosts = Vec::new();
        let mut devices = Vec::new();
        for (index, planned) in plan.iter().enumerate() {
            let namespace = Namespace::create().map_err(LabError::Namespace)?;
            let region = regions.iter().position(|region| *region == planned.region).unwrap_or_default();
            let octet = |number: usize| u8::try_from(number + 1).unwrap_or(u8::MAX);
            let address = Ipv4Addr::new(10, octet(region), octet(index), 1);
            let HostPlan { name, region } = planned.clone();
            let host = Host { name, region, address, namespace: Arc::new(namespace) };
            devices.push(host.within(|| device::create(&host.name, address))??);
            hosts.push(host);
        }
        let table = Table::new(hosts.iter().map(Host::address).collect(), seed);
        let table = Arc::new(Mutex::new(table));
        let router = Router::start(devices, Arc::clone(&table)).map_err(LabError::Router)?;
        let lab = Self { hosts, table, _router: router };
        lab.calibrate()?;
        Ok(lab)
    }

    /// Measures the router's own delay while the links add none, so that it can be subtracted from each later delay.
    fn calibrate(&self) -> Result<(), LabError> {
        let [first, second, ..] = self.hosts.as_slice() else { return Ok(()) };
        self.trim(&first.name, &second.name, CALIBRATION_SAMPLES)
    }

    /// Corrects the router's delay, by at most 300 µs each way, so that the measured round trip matches the configured
    /// one. This happens automatically at the start. Call it again if the machine has become busier.
    ///
    /// # Errors
    /// If a host is unknown, or the round trip cannot be measured.
    pub fn trim(&self, one: &str, other: &str, samples: usize) -> Result<(), LabError> {
        let (from, to) = (self.index(one)?, self.index(other)?);
        let measured = self.measure_tcp(one, other, samples)?.median();
        let mut table = self.table();
        let asked = table.line(from, to).settings().delay + table.line(to, from).settings().delay;
        let untrimmed = table.early + measured.saturating_sub(asked) / 2;
        table.early = untrimmed.saturating_sub(asked.saturating_sub(measured) / 2).min(EARLY_MAX);
        Ok(())
    }

    pub fn host(&self, name: &str) -> Result<&Host, LabError> {
        let found = self.hosts.iter().find(|host| host.name == name);
        found.ok_or_else(|| LabError::NoSuchHost(name.to_owned()))
    }

    /// Sets the round trip between all hosts of two regions, half of it each way. Name a region twice to set the round
    /// trip inside it.
    ///
    /// # Errors
    /// If there is no such region.
    pub fn rtt(&self, one: &str, other: &str, rtt: Duration) -> Result<(), LabError> {
        let (ones, others) = (self.region(one)?, self.region(other)?);
        let mut table = self.table();
        for (a, b) in ones.iter().flat_map(|a| others.iter().map(move |b| (*a, *b))) {
            for (from, to) in [(a, b), (b, a)] {
                let settings = table.line(from, to).settings();
                table.shape(from, to, LineSettings { delay: rtt / 2, ..settings });
            }
        }
        Ok(())
    }

    /// Replaces all settings of one direction between two hosts. A cut link stays cut.
    ///
    /// # Errors
    /// If a host is unknown or a setting is invalid.
    pub fn shape(&self, from: &str, to: &str, settings: LineSettings) -> Result<(), LabError> {
        settings.check()?;
        let (from, to) = (self.index(from)?, self.index(to)?);
        self.table().shape(from, to, settings);
        Ok(())
    }

    /// Cuts a host off from all others, silently and in both directions. Packets that have not arrived are lost.
    ///
    /// # Errors
    /// If there is no such host.
    pub fn cut(&self, host: &str) -> Result<(), LabError> {
        self.set_cut(host, true)
    }

    /// Heals all links of a host.
    ///
    /// # Errors
    /// If there is no such host.
    pub fn heal(&self, host: &str) -> Result<(), LabError> {
        self.set_cut(host, false)
    }

    /// Cuts one direction only.
    ///
    /// # Errors
    /// If a host is unknown.
    pub fn cut_one_way(&self, from: &str, to: &str) -> Result<(), LabError> {
        let (from, to) = (self.index(from)?, self.index(to)?);
        self.table().line(from, to).set_cut(true);
        Ok(())
    }

    /// Heals one direction only.
    ///
    /// # Errors
    /// If a host is unknown.
    pub fn heal_one_way(&self, from: &str, to: &str) -> Result<(), LabError> {
        let (from, to) = (self.index(from)?, self.index(to)?);
        self.table().line(from, to).set_cut(false);
        Ok(())
    }

    #[must_use]
    pub fn counts(&self) -> Counts {
        self.table().counts
    }

    fn set_cut(&self, host: &str, is_cut: bool) -> Result<(), LabError> {
        let host = self.index(host)?;
        let mut table = self.table();
        for other in 0..self.hosts.len() {
            table.line(host, other).set_cut(is_cut);
            table.line(other, host).set_cut(is_cut);
        }
        Ok(())
    }

    fn index(&self, name: &str) -> Result<usize, LabError> {
        let found = self.hosts.iter().position(|host| host.name == name);
        found.ok_or_else(|| LabError::NoSuchHost(name.to_owned()))
    }

    fn region(&self, name: &str) -> Result<Vec<usize>, LabError> {
        let hosts = self.hosts.iter().enumerate();
        let found: Vec<usize> =
            hosts.filter(|(_, host)| host.region == name).map(|(index, _)| index).collect();
        if found.is_empty() { Err(LabError::NoSuchRegion(name.to_owned())) } else { Ok(found) }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        // Each statement leaves the table consistent, so it can be used after a panic.
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn check(plan: &[HostPlan]) -> Result<(), LabError> {
    if plan.len() > HOSTS_MAX {
        return Err(LabError::TooMany { what: "the network", found: plan.len(), max: HOSTS_MAX });
    }
    for (index, host) in plan.iter().enumerate() {
        if plan[..index].iter().any(|earlier| earlier.name == host.name) {
            return Err(LabError::HostTwice(host.name.clone()));
        }
    }
    Ok(())
}

fn regions_of(plan: &[HostPlan]) -> Vec<String> {
    let mut regions: Vec<String> = Vec::new();
    for host in plan {
        if !regions.contains(&host.region) {
            regions.push(host.region.clone());
        }
    }
    regions
}
