//! Clients follow the members of their own cluster, and remember them.

use crate::scripted::{Nodes, until};
use futures::{FutureExt as _, StreamExt as _};
use interlock_client::fake_guard::PATIENCE;
use interlock_client::{
    CallLimits, CallOutcome, Channels, GuardEndpoint, LeaderClient, MemberFile, OperatorClient, Repeat,
};
use interlock_core::ClusterId;
use interlock_disk::sim::{Fault, FaultKind, SplitMix};
use interlock_disk::{Disk as _, Operation, SimDisk};
use interlock_proto::{Role, v1};
use interlock_testkit::link::Link;
use interlock_testkit::wait::eventually;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

const STEPS: u64 = 16;
/// Each step can need a new node. No cluster of a client has the last one.
const STRANGER: u64 = 3 + STEPS + 1;
const SIGNER_FILE: &str = "/guard-nodes";
const OPERATOR_FILE: &str = "/operator.toml.guard-nodes";

/// A running node: its list, and the clients that listen.
struct Teller {
    list: v1::MemberList,
    streams: Vec<mpsc::UnboundedSender<v1::MemberList>>,
}

struct World {
    nodes: Nodes,
    running: Arc<Mutex<BTreeMap<u64, Teller>>>,
    disk: Arc<SimDisk>,
    configured: Vec<GuardEndpoint>,
    /// The committed members.
    present: v1::MemberList,
}

impl World {
    async fn start(count: u64) -> Self {
        let nodes = Nodes::start(count).await;
        let running = Arc::new(Mutex::new(BTreeMap::<u64, Teller>::new()));
        let tellers = Arc::clone(&running);
        nodes.on_stream("WatchMembers", move |node, _: Streaming<v1::WatchMembersRequest>| {
            let (sender, lists) = mpsc::unbounded_channel();
            let stream = tellers.lock().unwrap().get_mut(&node).map(|teller| {
                sender.send(teller.list.clone()).unwrap();
                teller.streams.push(sender);
                UnboundedReceiverStream::new(lists).map(Ok).boxed()
            });
            std::future::ready(stream.ok_or_else(|| Status::unavailable("stopped"))).boxed()
        });
        let configured = nodes.endpoints[..3].to_vec();
        let present = v1::MemberList { cluster_id: vec![1; 16], ..Default::default() };
        let mut world = Self { nodes, running, disk: Arc::new(SimDisk::new()), configured, present };
        (1..=3).for_each(|_| world.add());
        world.commit();
        world
    }

    fn endpoint(&self, id: u64) -> GuardEndpoint {
        self.nodes.endpoints.iter().find(|node| node.id == id).unwrap().clone()
    }

    fn members(&self) -> BTreeSet<u64> {
        self.present.client_addresses.keys().copied().collect()
    }

    fn add(&mut self) {
        self.present.highest_id += 1;
        let GuardEndpoint { id, address } = self.endpoint(self.present.highest_id);
        self.present.client_addresses.insert(id, address);
    }

    /// Only members learn a change. A removed node keeps its old list.
    fn commit(&mut self) {
        self.present.version += 1;
        for id in self.members() {
            let mut running = self.running.lock().unwrap();
            let before = running.remove(&id).filter(|old| old.list.cluster_id == self.present.cluster_id);
            let streams = before.map(|old| old.streams).unwrap_or_default();
            running.insert(id, Teller { list: self.present.clone(), streams });
            drop(running);
            self.tell(id, &self.present);
        }
    }

    fn tell(&self, id: u64, list: &v1::MemberList) {
        let mut running = self.running.lock().unwrap();
        running.get_mut(&id).unwrap().streams.retain(|stream| stream.send(list.clone()).is_ok());
    }

    fn signer_with(&self, file: MemberFile) -> Channels {
        let cluster = ClusterId(self.present.cluster_id.clone().try_into().unwrap());
        let file = file.on(Arc::clone(&self.disk) as _);
        self.nodes.channels(Role::Signer, &self.configured).following(Some(cluster), Some(file))
    }

    fn signer(&self) -> Channels {
        self.signer_with(MemberFile::of_service(Path::new("/")))
    }

    /// The nodes that one `status` command asks.
    async fn status(&self, report: fn(&str)) -> BTreeMap<u64, String> {
        let file = MemberFile::beside(Path::new("/operator.toml"), report).on(Arc::clone(&self.disk) as _);
        let channels = self.nodes.channels(Role::Operator, &self.configured).following(None, Some(file));
        let reports = OperatorClient::new(channels, PATIENCE).node_status().await;
        reports.into_iter().map(|report| (report.node_id, report.address)).collect()
    }

    /// The members, and configured nodes that can still join. Each has its configured address, if there is one.
    fn expected(&self) -> BTreeMap<u64, String> {
        let mut all = BTreeMap::from_iter(self.present.client_addresses.clone());
        for GuardEndpoint { id, address } in &self.configured {
            if all.contains_key(id) || *id > self.present.highest_id {
                all.insert(*id, address.clone());
            }
        }
        all
    }

    /// Makes a random change. Returns whether the signer restarts.
    fn step(&mut self, random: &mut SplitMix) -> bool {
        let members = Vec::from_iter(self.members());
        let member = members[random.below(members.len() as u64) as usize];
        match random.below(8) {
            0..4 => {
                // A new node is a learner first, so clients can reach a member of both lists.
                self.add();
                if members.len() >= 3 {
                    self.present.client_addresses.remove(&member);
                    self.running.lock().unwrap().retain(|id, _| *id != member || random.one_in(2));
                }
                self.commit();
                return false;
            }
            4 => {
                let moved = self.endpoint(member).address.replace("127.0.0.1", "localhost");
                self.present.client_addresses.insert(member, moved);
                self.commit();
                return false;
            }
            5 => {
                for path in [SIGNER_FILE, OPERATOR_FILE].map(Path::new) {
                    match self.disk.contents(path) {
                        Some(_) if random.one_in(2) => self.disk.remove(path).unwrap(),
                        Some(_) => self.disk.damage(path, 2, b"damaged"),
                        None => {}
                    }
                }
                self.configured = vec![self.endpoint(member)];
            }
            6 => self.restore(member, random.one_in(2)),
            _ => {}
        }
        true
    }

    /// The new cluster begins with the ID and the address of an old node. Other old nodes run on only with `edits`.
    fn restore(&mut self, id: u64, edits: bool) {
        let first = vec![self.endpoint(id)];
        if edits && self.configured != first {
            self.configured = first;
        } else {
            self.running.lock().unwrap().clear();
        }
        let cluster_id = vec![self.present.cluster_id[0] + 1; 16];
        self.present = v1::MemberList { cluster_id, highest_id: id - 1, ..Default::default() };
        self.add();
        self.commit();
    }
}

fn known(channels: &Channels) -> BTreeMap<u64, String> {
    channels.node_ids().filter_map(|id| Some((id, channels.address(id)?))).collect()
}

#[tokio::test]
async fn clients_use_the_present_members_of_their_own_cluster_after_any_history() {
    // Most of the time of a history is waiting.
    futures::future::join_all((0..6).map(|seed| async move {
        let (mut world, mut random) = (World::start(STRANGER).await, SplitMix::new(seed));
        let mut signer = world.signer();
        let mut earlier = vec![world.present.clone()];
        for step in 0..STEPS {
            if world.step(&mut random) {
                signer = world.signer();
            }
            let expected = world.expected();
            let at = format!("seed {seed}, step {step}: {expected:?}");
            until(&format!("the signer, {at}"), || known(&signer) == expected).await;
            let restarted = || world.signer_with(MemberFile::read_only(Path::new("/")));
            until(&format!("its memory, {at}"), || known(&restarted()) == expected).await;

            // Two nodes tell what no client may take: an earlier list, and a later one of a stranger.
            let stranger = (STRANGER, world.endpoint(STRANGER).address);
            let client_addresses = [stranger].into();
            let foreign = v1::MemberList {
                cluster_id: vec![0; 16],
                version: 999,
                client_addresses,
                highest_id: 99,
                ancestor_ids: Vec::new(),
            };
            let members = world.members();
            world.tell(*members.first().unwrap(), &foreign);
            world.tell(*members.last().unwrap(), &earlier[random.below(earlier.len() as u64) as usize]);
            earlier.push(world.present.clone());
            eventually(&format!("the operator, {at}"), async || world.status(|_| {}).await == expected).await;
            assert_eq!(known(&signer), expected, "{at}");
        }
    }))
    .await;
}

#[tokio::test]
async fn a_problem_with_the_file_is_reported_and_stops_nothing() {
    static REPORTS: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let reported = async |world: &World| {
        let status = async || world.status(|text| REPORTS.lock().unwrap().push(text.to_owned())).await;
        eventually("the members", async || status().await == world.expected()).await;
        std::mem::take(&mut *REPORTS.lock().unwrap()).join("\n")
    };
    let mut world = World::start(4).await;
    assert_eq!(reported(&world).await, "");
    assert_eq!(world.disk.list(Path::new("/")).unwrap(), [""; 0], "the configuration has all members");
    world.add();
    world.commit();
    world.disk.inject(Fault::from_now(Operation::Create, "guard-nodes", FaultKind::Full));
    assert!(reported(&world).await.starts_with("guard nodes not remembered"));
    world.disk.clear_faults();
    assert_eq!(reported(&world).await, "");
    world.disk.damage(Path::new(OPERATOR_FILE), 2, b"damaged");
    assert!(reported(&world).await.contains("operator.toml.guard-nodes is damaged"));
    assert_eq!(reported(&world).await, "", "it was written again");
}

#[tokio::test]
async fn a_configured_address_stays_if_it_works_and_a_wrong_one_does_not() {
    let mut world = World::start(3).await;
    let proxy = Link::to(world.endpoint(1).address.parse().unwrap()).unwrap();
    world.configured[0].address = proxy.address().to_string();
    // TLS refuses node 3 under the name of node 2.
    world.configured[1].address = world.endpoint(3).address;
    let mut expected = world.expected();
    expected.insert(2, world.endpoint(2).address);
    let signer = world.signer();
    until("the address of node 2", || known(&signer) == expected).await;
    eventually("the same for an operator", async || world.status(|_| {}).await == expected).await;
}

#[tokio::test]
async fn a_list_with_too_many_nodes_or_a_bad_address_changes_nothing() {
    let mut world = World::start(4).await;
    let signer = world.signer();
    let is_heard =
        |world: &World| world.running.lock().unwrap()[&1].streams.iter().any(|open| !open.is_closed());
    let address = world.endpoint(4).address;
    for client_addresses in
        [(1..=65).map(|id| (id, address.clone())).collect(), [(4, "a b".to_owned())].into()]
    {
        until("a stream", || is_heard(&world)).await;
        let stream = world.running.lock().unwrap()[&1].streams.last().unwrap().clone();
        world.tell(1, &v1::MemberList { version: 999, client_addresses, ..world.present.clone() });
        until("the end of the stream", || stream.is_closed()).await;
    }
    world.add();
    world.commit();
    until("the next good list", || known(&signer) == world.expected()).await;
}

#[tokio::test]
async fn a_signer_of_a_replaced_cluster_and_an_operator_between_two_clusters_send_nothing() {
    let refusal = async |channels: &Channels| {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        let limits = CallLimits { deadline, attempt_timeout: PATIENCE, repeat: Repeat::Always };
        match LeaderClient::new(channels.clone())
            .call(limits, |_| async { Ok(tonic::Response::new(())) })
            .await
        {
            CallOutcome::NotCommitted { message } => message,
            _ => String::new(),
        }
    };
    let world = World::start(3).await;
    world.running.lock().unwrap().get_mut(&3).unwrap().list.cluster_id = vec![2; 16];
    let operator = world.nodes.channels(Role::Operator, &world.configured).following(None, None);
    eventually("two clusters", async || refusal(&operator).await.contains("two guard clusters")).await;
    let signer = world.signer();
    assert_eq!(refusal(&signer).await, "", "a stranger does not stop a signer");

    world.running.lock().unwrap().get_mut(&3).unwrap().list.ancestor_ids = vec![vec![1; 16]];
    until("the memory of the restore", || world.disk.contents(Path::new(SIGNER_FILE)).is_some()).await;
    world.running.lock().unwrap().remove(&3);
    assert!(refusal(&world.signer()).await.contains("restored cluster"), "also after a restart");
}
