//! Listens to every guard node for the members of its cluster. Nothing is sent while the members stay the same.
//!
//! TLS proves the CA, and the role and ID of a node. [`Members`] judges the cluster and the version of its list.

use crate::channels::{Channels, endpoint};
use crate::member_file::MemberFile;
use crate::members::{Answer, Members};
use interlock_core::ClusterId;
use interlock_proto::Role;
use interlock_proto::v1::membership_client::MembershipClient;
use interlock_proto::v1::{self, MemberList};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Streaming};

/// Most nodes in a list. A cluster has three or five voters, and a few learners.
const MEMBERS_MAX: usize = 64;
/// Longest wait for the first list of a node.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// After the first answer, a client without a cluster waits this long for the other nodes.
const GRACE: Duration = Duration::from_millis(200);
/// First pause before a node is asked again. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// A configured address that has worked is kept through an outage of this length, unless the node moves. The operator
/// chose that route, such as a proxy or a VPN.
const ROUTE_PATIENCE: Duration = Duration::from_secs(60);

impl Channels {
    /// Makes these channels follow the members of `cluster`. Without a cluster, they follow the one that answers.
    #[must_use]
    pub fn following(mut self, cluster: Option<ClusterId>, mut file: Option<MemberFile>) -> Self {
        if self.watcher.is_some() || self.tls.is_none() {
            return self;
        }
        self.update(|members| {
            members.cluster = cluster.map(|cluster| cluster.0.to_vec());
            members.is_searching = cluster.is_none();
            members.holds_calls = cluster.is_none();
            file.iter_mut().for_each(|file| file.load(members));
        });
        let mut tasks = JoinSet::from_iter([keep_watching(self.clone(), file)]);
        tasks.spawn(end_search(self.clone()));
        self.watcher = Some(Arc::new(tasks));
        self
    }

    /// Waits for the choice of a cluster. Until then, a remembered node could belong to a replaced one.
    pub(crate) async fn ready(&self) {
        self.wait_for(|members| !members.holds_calls).await;
    }

    /// Like [`Self::ready`]. Also waits until each address that the cluster told was tried.
    pub(crate) async fn all_tried(&self) {
        self.ready().await;
        let tried = self.wait_for(|members| {
            let is_tried = |(id, all): (u64, Vec<String>)| {
                members.answers.contains_key(&id) || all.last() == members.configured.get(&id)
            };
            members.addresses().into_iter().all(is_tried)
        });
        let _late = timeout(OPEN_TIMEOUT * 2, tried).await;
    }

    async fn wait_for(&self, condition: impl Fn(&Members) -> bool) {
        // `self` has the sender, so this cannot fail.
        let _open = self.members.subscribe().wait_for(condition).await.is_ok();
    }
}

pub(crate) fn check_list(list: &MemberList) -> Result<(), String> {
    if list.client_addresses.len() > MEMBERS_MAX {
        return Err(format!("{} members: at most {MEMBERS_MAX} are possible", list.client_addresses.len()));
    }
    let mut addresses = list.client_addresses.iter();
    addresses
        .try_for_each(|(id, address)| endpoint(*id, address).map(drop).map_err(|error| error.to_string()))
}

async fn end_search(channels: Channels) {
    let is_complete = |members: &Members| members.answers.len() == members.addresses().len();
    channels.wait_for(|members| members.answering_node().is_some() || is_complete(members)).await;
    let _incomplete = timeout(GRACE, channels.wait_for(is_complete)).await;
    channels.update(|members| members.is_searching = false);
}

/// Keeps one task for each node, and the file up to date.
async fn keep_watching(channels: Channels, mut file: Option<MemberFile>) {
    let mut changes = channels.members.subscribe();
    // Removing an entry ends its task.
    let mut watchers = BTreeMap::<(u64, Vec<String>), JoinSet<()>>::new();
    loop {
        let members = changes.borrow_and_update().clone();
        let all = members.addresses();
        watchers.retain(|(id, addresses), _| all.get(id) == Some(addresses));
        for (id, addresses) in all {
            let watcher = watch(channels.clone(), id, addresses.clone());
            watchers.entry((id, addresses)).or_insert_with(|| JoinSet::from_iter([watcher]));
        }
        if let Some(file) = &mut file {
            file.save(&members).await;
        }
        channels.update(|now| now.holds_calls = members.is_searching);
        // `channels` has the sender, so this cannot fail.
        let _open = changes.changed().await;
    }
}

/// Passes on the lists of one node. If it does not answer at one of its addresses, tries the other one. This happens
/// here, so that no request for a signature waits for it.
async fn watch(channels: Channels, id: u64, addresses: Vec<String>) {
    let record = |list: Option<MemberList>| {
        let answer = list.zip(channels.address(id)).map(|(list, address)| Answer { list, address });
        channels.update(|members| drop(members.answers.insert(id, answer)));
    };
    let mut lost_at: Option<Instant> = None;
    let mut pause = PAUSE_MIN;
    while let Some((channel, address)) = channels.channel(id).zip(channels.address(id)) {
        let mut opened = open(&channels, channel).await;
        let stays = address == addresses[0] && lost_at.is_some_and(|at| at.elapsed() < ROUTE_PATIENCE);
        let other = addresses.iter().find(|other| **other != address && opened.is_none() && !stays);
        if let Some(Ok(node)) = other.map(|other| channels.dial(id, other)) {
            opened = open(&channels, node.channel.clone()).await.inspect(|_| channels.replace(id, node));
        }
        let (first, later) = opened.unzip();
        record(first);
        if let Some(mut later) = later.flatten() {
            while let Some(list) = next(&mut later).await {
                record(Some(list));
                pause = PAUSE_MIN;
            }
            lost_at = Some(Instant::now());
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// The list of a node, and its later lists. `None`: no node of this client's cluster tells one.
async fn open(channels: &Channels, channel: Channel) -> Option<(MemberList, Option<Streaming<MemberList>>)> {
    let mut rpc = MembershipClient::new(channel);
    let is_signer = channels.tls.as_ref()?.identity().role == Role::Signer;
    let ask = async {
        match rpc.watch_members(v1::WatchMembersRequest {}).await.map(tonic::Response::into_inner) {
            Ok(mut later) => Some((next(&mut later).await?, Some(later))),
            // An older release tells only operators. Its list has no version, so it only adds addresses.
            Err(status) if status.code() == Code::Unimplemented && !is_signer => {
                let old = rpc.members(v1::MembersRequest { local: true }).await.ok()?.into_inner();
                let client_addresses =
                    old.members.into_iter().map(|node| (node.node_id, node.client_address)).collect();
                let list =
                    MemberList { cluster_id: old.cluster_id, client_addresses, ..MemberList::default() };
                check_list(&list).ok().map(|()| (list, None))
            }
            Err(_) => None,
        }
    };
    let (first, later) = timeout(OPEN_TIMEOUT, ask).await.ok()??;
    let is_ours = channels.members.borrow().cluster.as_ref().is_none_or(|ours| *ours == first.cluster_id);
    is_ours.then_some((first, later))
}

async fn next(lists: &mut Streaming<MemberList>) -> Option<MemberList> {
    let list = lists.message().await.ok()??;
    check_list(&list).inspect_err(|error| tracing::warn!("list of guard nodes not used: {error}")).ok()?;
    Some(list)
}
