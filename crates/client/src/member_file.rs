//! The file in which a client remembers the members, and the replaced clusters.
//! It is a hint: a problem with it is reported, and stops nothing.

use crate::channels::Channels;
use crate::members::Members;
use crate::watch_members::check_list;
use interlock_disk::{
    Disk, ReadFileError, RealDisk, Replace, checksummed, read_checked, replace_file, replace_shared_file,
};
use interlock_proto::v1::MemberList;
use prost::Message;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const NAME: &str = "guard-nodes";
/// Room for the longest list and the longest configuration.
const BYTES_MAX: u64 = 64 * 1024;
/// A disk that hangs must not keep a client from its guard nodes.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, PartialEq, Message)]
struct Content {
    #[prost(message, required, tag = 1)]
    list: MemberList,
    /// The `[[guard]]` sections that led to this list.
    #[prost(btree_map = "uint64, string", tag = 2)]
    configured: BTreeMap<u64, String>,
    /// The clusters that a restore has replaced.
    #[prost(bytes = "vec", repeated, tag = 3)]
    replaced: Vec<Vec<u8>>,
}

impl Content {
    /// Without a list of the own cluster, the saved one stays.
    fn of(members: &Members, saved: Option<&Self>) -> Self {
        let replaced = members.replaced.iter().map(|cluster| cluster.0.to_vec()).collect();
        match members.own_list().filter(|list| list.version > 0) {
            Some(list) => Self { list: list.clone(), configured: members.configured.clone(), replaced },
            None => Self { replaced, ..saved.cloned().unwrap_or_default() },
        }
    }
}

impl Channels {
    /// For an enrollment: notes in the state directory which clusters a restore has replaced. Blocks.
    pub fn remember_replaced(&self, disk: &dyn Disk, state_dir: &Path) {
        let content = Content::of(&self.members.borrow(), None);
        if !content.replaced.is_empty()
            && let Err(error) =
                replace_file(disk, &state_dir.join(NAME), &checksummed(content.encode_to_vec()))
        {
            tracing::warn!(
                "replaced guard clusters not remembered: {error}; remove their nodes from [[guard]]"
            );
        }
    }
}

/// Where [`Channels::following`] remembers the members.
#[derive(Debug)]
pub struct MemberFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    replace: Replace,
    is_read_only: bool,
    report: fn(&str),
    /// What the file has, or should have. Empty: it is damaged. `None`: there is no file.
    saved: Option<Content>,
    has_warned: bool,
}

impl MemberFile {
    /// The file of a running signer or agent. Problems go to the log.
    pub fn of_service(state_dir: &Path) -> Self {
        let report = |problem: &str| tracing::warn!("{problem}");
        Self {
            disk: Arc::new(RealDisk),
            path: state_dir.join(NAME),
            replace: replace_file,
            is_read_only: false,
            report,
            saved: None,
            has_warned: false,
        }
    }

    /// The file of a signer or agent, for its other commands.
    pub fn read_only(state_dir: &Path) -> Self {
        Self { is_read_only: true, ..Self::of_service(state_dir) }
    }

    /// The file of an operator's configuration. So each cluster has its own, and no home directory is necessary.
    pub fn beside(configuration: &Path, report: fn(&str)) -> Self {
        Self {
            path: configuration.with_added_extension(NAME),
            replace: replace_shared_file,
            report,
            ..Self::of_service(configuration)
        }
    }

    #[must_use]
    pub fn on(self, disk: Arc<dyn Disk>) -> Self {
        Self { disk, ..self }
    }

    pub(crate) fn load(&mut self, members: &mut Members) {
        let bytes = match read_checked(&*self.disk, &self.path, BYTES_MAX) {
            Err(ReadFileError::Missing { .. }) => return,
            read => read.map_err(|error| error.to_string()),
        };
        let content = bytes.and_then(|bytes| Content::decode(&*bytes).map_err(|error| error.to_string()));
        let checked = content.and_then(|content| check_list(&content.list).map(|()| content));
        let report = |error: &String| {
            (self.report)(&format!("remembered guard nodes not used, only [[guard]]: {error}"))
        };
        let content = checked.inspect_err(report).unwrap_or_default();
        members.is_hint = content.configured == members.configured;
        members.list = content.list.clone();
        members.note_replaced(&content.replaced);
        self.saved = Some(content);
    }

    /// Says once that nodes of a replaced cluster run.
    pub(crate) fn warn_of_old_nodes(&mut self, members: &Members) {
        if let Some(text) = members.old_nodes().filter(|_| !self.has_warned && !members.is_searching) {
            self.has_warned = true;
            (self.report)(&text);
        }
    }

    /// Writes each change once. Without a restore, there is nothing to remember while the configuration has exactly the
    /// members.
    pub(crate) async fn save(&mut self, members: &Members) {
        let content = Content::of(members, self.saved.as_ref());
        if self.is_read_only || content == Content::default() {
            return;
        }
        let is_configured = content.replaced.is_empty()
            && BTreeMap::from_iter(content.list.client_addresses.clone()) == members.configured;
        if self.saved.as_ref().map_or(is_configured, |saved| *saved == content) {
            return;
        }
        let bytes = checksummed(self.saved.insert(content).encode_to_vec());
        let (disk, path, replace) = (Arc::clone(&self.disk), self.path.clone(), self.replace);
        let write = interlock_host::try_blocking(move || replace(&*disk, &path, &bytes));
        let written = tokio::time::timeout(WRITE_TIMEOUT, write).await;
        if let Err(error) = written.unwrap_or_else(|_| Err("the disk is too slow".to_owned())) {
            (self.report)(&format!(
                "guard nodes not remembered: {error}; make the directory writable, or list the members in [[guard]]"
            ));
        }
    }
}
