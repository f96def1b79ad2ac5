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
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Streaming;
use tonic::transport::Channel;

/// Most nodes in a list. A cluster has three or five voters, and a few learners.
const MEMBERS_MAX: usize = 64;
/// Longest wait for the first list of a node.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// After the first answer, an operator waits this long for the other nodes.
/// Enrollments and changes of keys wait for all.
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
            members.chooses = cluster.is_none();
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

    /// Like [`Self::ready`], until the deadline. Fails if only a replaced cluster answers, or two others.
    pub(crate) async fn wait_for_cluster(&self, deadline: Instant) -> Result<(), String> {
        let has_node = |members: &Members| {
            !members.chooses && members.replaced.is_empty()
                || self.node_ids().any(|id| self.is_allowed(members, id))
        };
        let is_decided = |members: &Members| {
            let can_start = members.chooses && members.answering_node().is_none();
            !members.holds_calls && (!can_start || has_node(members))
        };
        let _late = timeout_at(deadline, self.wait_for(is_decided)).await;

        let members = self.members.borrow();
        if has_node(&members) { Ok(()) } else { Err(members.refusal()) }
    }

    /// Waits until each node has answered or failed once. The slowest one can be that of a restored cluster.
    pub(crate) async fn all_asked(&self) {
        let _late =
            timeout(OPEN_TIMEOUT, self.wait_for(|members| !members.chooses || members.is_complete())).await;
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
    let is_signer = channels.tls.as_ref().is_some_and(|tls| tls.identity().role == Role::Signer);
    let grace = if is_signer { OPEN_TIMEOUT } else { GRACE };
    channels.wait_for(|members| members.answering_node().is_some() || members.is_complete()).await;
    let _incomplete = timeout(grace, channels.wait_for(Members::is_complete)).await;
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
            file.warn_of_old_nodes(&members);
            file.save(&members).await;
        }
        channels.update(|now| {
            now.holds_calls = members.is_searching || now.chooses && now.replaced != members.replaced
        });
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
    let is_ours = |(list, _): &(MemberList, _)| channels.members.borrow().is_ours(list);
    let mut lost_at: Option<Instant> = None;
    let mut pause = PAUSE_MIN;
    while let Some((channel, address)) = channels.channel(id).zip(channels.address(id)) {
        let mut opened = open(&channels, channel).await;
        let stays = address == addresses[0] && lost_at.is_some_and(|at| at.elapsed() < ROUTE_PATIENCE);
        let is_found = opened.as_ref().is_some_and(is_ours);
        let other = addresses.iter().find(|other| **other != address && !is_found && !stays);
        if let Some(Ok(node)) = other.map(|other| channels.dial(id, other)) {
            let there = open(&channels, node.channel.clone()).await.filter(is_ours);
            opened = there.inspect(|_| channels.replace(id, node)).or(opened);
        }
        record(opened.as_ref().map(|(first, _)| first.clone()));
        if let Some((_, mut later)) = opened.filter(is_ours) {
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

/// The list of a node, and its later lists. `None`: it tells none.
async fn open(channels: &Channels, channel: Channel) -> Option<(MemberList, Streaming<MemberList>)> {
    let mut rpc = MembershipClient::new(channel);
    let ask = async {
        let mut later = rpc.watch_members(v1::WatchMembersRequest {}).await.ok()?.into_inner();
        Some((next(&mut later).await?, later))
    };
    let (first, later) = timeout(OPEN_TIMEOUT, ask).await.ok()??;
    // This counts even if the node at the other address is used.
    channels.update(|members| members.note_replaced(&first.ancestor_ids));
    Some((first, later))
}

async fn next(lists: &mut Streaming<MemberList>) -> Option<MemberList> {
    let list = lists.message().await.ok()??;
    check_list(&list).inspect_err(|error| tracing::warn!("list of guard nodes not used: {error}")).ok()?;
    Some(list)
}
