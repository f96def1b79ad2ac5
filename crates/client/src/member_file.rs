//! The file in which a client remembers the members. It is a hint: a problem with it is reported, and stops nothing.

use crate::members::Members;
use crate::watch_members::check_list;
use interlock_disk::{Disk, ReadFileError, RealDisk, checksummed, read_checked, replace_file};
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

#[derive(PartialEq, Message)]
struct Content {
    #[prost(message, required, tag = 1)]
    list: MemberList,
    /// The `[[guard]]` sections that led to this list.
    #[prost(btree_map = "uint64, string", tag = 2)]
    configured: BTreeMap<u64, String>,
}

/// Where [`Channels::following`](crate::Channels::following) remembers the members.
#[derive(Debug)]
pub struct MemberFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    is_read_only: bool,
    report: fn(&str),
    /// What the file has, or should have. Empty: it is damaged. `None`: there is no file.
    saved: Option<Content>,
}

impl MemberFile {
    /// The file of a running signer or agent. Problems go to the log.
    pub fn of_service(state_dir: &Path) -> Self {
        let report = |problem: &str| tracing::warn!("{problem}");
        Self {
            disk: Arc::new(RealDisk),
            path: state_dir.join(NAME),
            is_read_only: false,
            report,
            saved: None,
        }
    }

    /// The file of a signer or agent, for its other commands.
    pub fn read_only(state_dir: &Path) -> Self {
        Self { is_read_only: true, ..Self::of_service(state_dir) }
    }

    /// The file of an operator's configuration. So each cluster has its own, and no home directory is necessary.
    pub fn beside(configuration: &Path, report: fn(&str)) -> Self {
        Self { path: configuration.with_added_extension(NAME), report, ..Self::of_service(configuration) }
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
        self.saved = Some(content);
    }

    /// Writes each change once. While the configuration has exactly the members, there is nothing to remember.
    pub(crate) async fn save(&mut self, members: &Members) {
        let Some(list) = members.own_list().filter(|list| list.version > 0 && !self.is_read_only) else {
            return;
        };
        let is_configured = BTreeMap::from_iter(list.client_addresses.clone()) == members.configured;
        let content = Content { list: list.clone(), configured: members.configured.clone() };
        if self.saved.as_ref().map_or(is_configured, |saved| *saved == content) {
            return;
        }
        let bytes = checksummed(self.saved.insert(content).encode_to_vec());
        let (disk, path) = (Arc::clone(&self.disk), self.path.clone());
        let write = interlock_host::try_blocking(move || replace_file(&*disk, &path, &bytes));
        let written = tokio::time::timeout(WRITE_TIMEOUT, write).await;
        if let Err(error) = written.unwrap_or_else(|_| Err("the disk is too slow".to_owned())) {
            (self.report)(&format!(
                "guard nodes not remembered: {error}; make the directory writable, or list the members in [[guard]]"
            ));
        }
    }
}
