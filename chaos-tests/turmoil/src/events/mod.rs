//! One property: after any sequence of faults, replacements and restores, each node has the same event trail. It has
//! what an observer outside has seen, except for the times that it names as lost. A report is a function of that trail.

mod observer;

use crate::hosts::guard::{self, DATA, client_address, member, peer_address};
use crate::hosts::{Clock, Health};
use crate::pki::Authority;
use crate::plan::{Plan, guard_name};
use crate::world::simulation;
use crate::{entropy, trace};
use interlock_core::ClusterId;
use interlock_disk::sim::SplitMix;
use interlock_disk::{Disk as _, SimDisk};
use interlock_node::{NodeConfig, format_on, format_to_join_on};
use interlock_proto::v1;
use interlock_proto::v1::change_members_request::Goal;
use interlock_restore::{FloorSource, restored_record};
use interlock_store::{BackupFile, EventPages, FoundingMember, RestorePurpose, WalOptions};
use observer::{Observer, insist};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

/// Enough for the founders, three replacements and a restore.
const MACHINES: u64 = 9;
const FAULTS: [Fault; 8] = [
    Fault::Downtime,
    Fault::Partition,
    Fault::Blackout,
    Fault::LostPages,
    Fault::Replace,
    Fault::Replace,
    Fault::Replace,
    Fault::Restore,
];

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// The node returns by a snapshot.
    Downtime,
    Partition,
    /// All nodes lose their power.
    Blackout,
    LostPages,
    /// The oldest node is replaced.
    Replace,
    Restore,
}

struct Fleet {
    machines: BTreeMap<u64, (SimDisk, NodeConfig)>,
    /// The machines that have power.
    running: Rc<RefCell<BTreeSet<u64>>>,
    random: SplitMix,
    observer: Observer,
}

/// Runs one seed. The process runs no other.
///
/// # Errors
/// If the property does not hold, or a step does not end.
pub fn run(seed: u64, trace_file: Option<&Path>) -> Fallible<()> {
    let _entropy = entropy::take(seed);
    trace::skip_network();
    trace::begin(trace_file)?;
    let directory = tempfile::tempdir()?;
    let authority = Authority::new(&directory.path().join("pki"));
    let (plan, random) = Plan::of(seed, 0);
    let plan = Plan { snapshot_every_entries: 8, latency_ms: (1, 10), tick_ms: 5, ..plan };
    let mut sim = simulation(&plan);

    let (mut machines, cluster) = (BTreeMap::new(), ClusterId([1; 16]));
    for id in 1..=MACHINES {
        let founders = (1..=3).filter(|_| id <= 3).map(member).collect();
        let (disk, config) = (SimDisk::new(), guard::config(&plan, id, &authority, founders));
        if id <= 3 {
            format_on(&disk, &config, Some(cluster))?;
            disk.sync_dir(Path::new("/"))?;
        }
        machines.insert(id, (disk.clone(), config.clone()));
        sim.host(guard_name(id), move || {
            let running = guard::run(disk.clone(), config.clone(), Health::default(), Clock::default());
            async {
                running.await;
                Ok(())
            }
        });
    }
    let running = Rc::new(RefCell::new(BTreeSet::from([1, 2, 3])));
    let observer = Observer::new(&authority, cluster)?;
    sim.client(
        "observer",
        Fleet { machines: machines.clone(), running: Rc::clone(&running), random, observer }.live(),
    );

    loop {
        for (id, (disk, _)) in &machines {
            match (running.borrow().contains(id), sim.is_host_running(guard_name(*id))) {
                (true, false) => sim.bounce(guard_name(*id)),
                (false, true) => {
                    disk.power_cut(seed);
                    sim.crash(guard_name(*id));
                }
                _ => {}
            }
        }
        trace::at(sim.elapsed().as_millis().try_into()?);
        if sim.step()? {
            return Ok(trace::end().map(drop)?);
        }
    }
}

impl Fleet {
    async fn live(mut self) -> Fallible<()> {
        self.observer.begin().await?;
        let mut faults = FAULTS.map(|fault| (self.random.next_u64(), fault));
        faults.sort_by_key(|(place, _)| *place);

        for (_, fault) in faults {
            trace::note(format_args!("{fault:?}"));
            self.observer.work(&mut self.random).await?;
            self.strike(fault).await.map_err(|error| format!("{fault:?}: {error}"))?;
        }
        println!("{:?}: {} pages", faults.map(|(_, fault)| fault), self.observer.judge().await?);
        Ok(())
    }

    async fn power(&self, ids: &[u64], is_on: bool) {
        self.running.borrow_mut().retain(|id| !ids.contains(id));
        self.running.borrow_mut().extend(ids.iter().filter(|_| is_on));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    async fn strike(&mut self, fault: Fault) -> Fallible<()> {
        let members = self.observer.members.clone();
        let one = members[usize::try_from(self.random.below(3))?];
        let others = || members.iter().filter(|id| **id != one).map(|id| guard_name(*id));
        match fault {
            Fault::Downtime => {
                self.power(&[one], false).await;
                self.observer.work(&mut self.random).await?;
                self.power(&[one], true).await;
            }
            Fault::Partition => {
                others().for_each(|other| turmoil::hold(guard_name(one), other));
                self.observer.work(&mut self.random).await?;
                others().for_each(|other| turmoil::release(guard_name(one), other));
            }
            Fault::Blackout => {
                self.power(&members, false).await;
                self.power(&members, true).await;
            }
            Fault::LostPages => {
                let pages = EventPages::new(Arc::new(self.machines[&one].0.clone()), Path::new(DATA));
                pages.list()?.into_iter().try_for_each(|index| pages.remove(index))?;
            }
            Fault::Replace => {
                self.join().await?;
                self.change(Goal::Remove(members[0])).await?;
                self.observer.members.remove(0);
                self.power(&members[..1], false).await;
            }
            Fault::Restore => self.restore(&members).await?,
        }
        Ok(())
    }

    async fn join(&mut self) -> Fallible<()> {
        let node_id = self.observer.members.last().ok_or("no member")? + 1;
        let (disk, config) = &self.machines[&node_id];
        format_to_join_on(disk, config, self.observer.cluster)?;
        disk.sync_dir(Path::new("/"))?;
        self.power(&[node_id], true).await;
        self.observer.members.push(node_id);
        self.change(Goal::Add(v1::NewMember {
            node_id,
            peer_address: peer_address(node_id),
            client_address: client_address(node_id),
        }))
        .await
    }

    async fn change(&self, goal: Goal) -> Fallible<()> {
        let client = self.observer.operator()?;
        insist(async || match client.change_members(&goal).await?.stage() {
            v1::ChangeStage::Done => Ok(()),
            stage => Err(format!("{goal:?} stays at {stage:?}").into()),
        })
        .await
    }

    async fn restore(&mut self, members: &[u64]) -> Fallible<()> {
        let client = self.observer.operator()?;
        let bytes = insist(async || Ok(client.save_backup().await?)).await?;
        let archive = SimDisk::new();
        archive.create(Path::new("/backup"))?.write_at(0, &bytes)?;
        let file = BackupFile::open(&archive, Path::new("/backup"))?;
        let before = self.observer.seen();
        self.observer.work(&mut self.random).await?;
        self.observer.lose_after(before);
        self.power(members, false).await;

        let (id, cluster) = (members[2] + 1, ClusterId([2; 16]));
        let head = FloorSource::Head { chain_id: observer::CHAIN.parse()?, height: 1 };
        let state = restored_record(&file.backup.state, cluster, &[head], "all nodes were lost")?;
        let first = FoundingMember { id, peer_address: peer_address(id), client_address: client_address(id) };
        let disk = &self.machines[&id].0;
        interlock_store::restore(
            RestorePurpose::Recovery,
            disk,
            Path::new(DATA),
            first,
            1,
            &state,
            &WalOptions::default(),
        )?;
        let pages = EventPages::new(Arc::new(disk.clone()), Path::new(DATA));
        pages.import(file.pages())?;
        disk.sync_dir(Path::new("/"))?;

        (self.observer.members, self.observer.cluster) = (vec![id], cluster);
        self.power(&[id], true).await;
        self.join().await?;
        self.join().await
    }
}
