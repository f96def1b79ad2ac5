//! How commands are encoded in a log entry. If many shared keys get the same request, it is written once, followed by
//! the keys.
//!
//! All Ethereum validators of one slot sign the same attestation data. Written one by one, each key would need five
//! times as many bytes on every disk and on the network. In memory, there is one command for each key, so each key gets
//! its own verdict and audit record.

use interlock_core::{Action, ClusterId, Command, Epoch, KeyId};
use minicbor::{Decode, Encode};
use std::borrow::Cow;

/// Most keys in one run. A run of this size also fits into an entry that already has other commands.
const RUN_KEYS_MAX: usize = 2048;

/// One command, and further keys with the same request. Without further keys, it has the same bytes as the command.
#[derive(Encode, Decode)]
pub(super) struct Run<'a> {
    #[n(0)]
    cluster: ClusterId,
    #[n(1)]
    key: KeyId,
    #[n(2)]
    action: Cow<'a, Action>,
    #[n(3)]
    further: Option<Vec<KeyId>>,
}

impl Run<'_> {
    /// Number of commands that it represents.
    pub(super) fn len(&self) -> usize {
        1 + self.further.as_ref().map_or(0, Vec::len)
    }

    pub(super) fn expand(self, commands: &mut Vec<Command>) {
        let Self { cluster, key, action, further } = self;
        let command = |key| Command { cluster, key, action: Action::clone(&action) };
        commands.extend(std::iter::once(key).chain(further.into_iter().flatten()).map(command));
    }
}

/// How many commands at the start make the same request for different keys. Only approvals of shared keys can: for
/// other keys, each approval names its own lease epoch.
fn run_length(commands: &[Command]) -> usize {
    let Some(first) = commands.first() else { return 0 };
    if !matches!(first.action, Action::Approve { epoch: Epoch::NONE, .. }) {
        return 1;
    }
    let same = |command: &&Command| command.cluster == first.cluster && command.action == first.action;
    commands.iter().take(RUN_KEYS_MAX).take_while(same).count()
}

/// Appends the first run. Returns its number of commands.
pub(super) fn encode_first(
    commands: &[Command],
    body: &mut Vec<u8>,
) -> Result<usize, minicbor::encode::Error<std::convert::Infallible>> {
    let count = run_length(commands);
    if let [Command { cluster, key, action }, further @ ..] = &commands[..count] {
        let further: Vec<KeyId> = further.iter().map(|command| command.key).collect();
        let further = Some(further).filter(|further| !further.is_empty());
        minicbor::encode(Run { cluster: *cluster, key: *key, action: Cow::Borrowed(action), further }, body)?;
    }
    Ok(count)
}
