//! Commands: the only way to change the state. Each command names its cluster and key. It also carries what its sender
//! saw (an epoch or a record version) and an absolute target, so a duplicate is harmless.

use crate::announcement::{Announcement, Step};
use crate::cause::MoveCause;
use crate::fleet::FleetChange;
use crate::freeze::FreezeNote;
use crate::ids::{ClusterId, Epoch, Holder, KeyId};
use crate::intent::{Claim, Intent, Watermark};
use crate::key::{ChainIdentity, Policy, PublicKey};
use crate::split::HeldShare;
use crate::text::{KeyName, Reason, SignerId};
use crate::witness::Witnessed;
use alloc::boxed::Box;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// One command about one key, or about the whole cluster.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Command {
    #[n(0)]
    pub cluster: ClusterId,
    /// The key that the command is about. [`Action::RaiseRules`] and commands for all keys use the ID of the cluster,
    /// [`KeyId::of_cluster`].
    #[n(1)]
    pub key: KeyId,
    #[n(2)]
    pub action: Action,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Action {
    /// Creates the record of a key. No other command does.
    #[n(0)]
    AddKey(#[n(0)] AddKey),
    /// Takes a free lease.
    #[n(1)]
    Acquire {
        #[n(0)]
        holder: Holder,
        /// The epoch that the sender saw.
        #[n(1)]
        expected_epoch: Epoch,
    },
    #[n(2)]
    Release {
        #[n(0)]
        holder: Holder,
        #[n(1)]
        epoch: Epoch,
        /// What the holder approved itself inside its window. The holder must close the window permanently before it
        /// sends this. Without this value, the heights of an open window are excluded.
        #[n(2)]
        give_back: Option<Watermark>,
    },
    /// Revokes the lease, if any, and grants it to a successor, in one step.
    #[n(3)]
    Handover {
        /// The epoch that the sender saw.
        #[n(0)]
        expected_epoch: Epoch,
        #[n(1)]
        to: Holder,
        #[n(2)]
        reason: Reason,
        /// The grounds, if there are any besides an operator's order.
        #[n(3)]
        grounds: Option<Grounds>,
        /// `None` before rule version 10. Ask [`Action::move_cause`].
        #[n(4)]
        cause: Option<MoveCause>,
    },
    /// Asks to sign one payload.
    #[n(4)]
    Approve {
        #[n(0)]
        holder: Holder,
        #[n(1)]
        epoch: Epoch,
        #[n(2)]
        intent: Intent,
    },
    /// Stops the key until it is unfrozen.
    #[n(5)]
    Freeze {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        reason: Reason,
        /// `None` before rule version 10. Ask [`crate::Freeze::of`].
        #[n(2)]
        note: Option<Box<FreezeNote>>,
    },
    /// Ends a freeze. The key can sign again.
    #[n(6)]
    Unfreeze {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        reason: Reason,
    },
    /// Reserves a window of heights, in which the holder approves requests from memory ([`crate::window`]). The holder
    /// sends this only for a real request at `height`, never in advance.
    #[n(7)]
    Reserve {
        #[n(0)]
        holder: Holder,
        #[n(1)]
        epoch: Epoch,
        /// Height of the request.
        #[n(2)]
        height: u64,
        /// Last height of the window.
        #[n(3)]
        up_to_height: u64,
    },
    /// Raises the watermark to what the key may have signed elsewhere. Never lowers any part.
    #[n(8)]
    Import {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        claim: Claim,
        /// An operator has confirmed a jump beyond the key's `max_jump_heights`.
        #[n(2)]
        jump_confirmed: bool,
        #[n(3)]
        reason: Reason,
    },
    #[n(9)]
    SetPolicy {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        /// The complete new settings.
        #[n(1)]
        policy: Policy,
        #[n(2)]
        reason: Reason,
    },
    /// Replaces the list of signers that may hold the lease.
    #[n(10)]
    SetSigners {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        /// The complete new list, highest priority first.
        #[n(1)]
        signers: Vec<SignerId>,
        #[n(2)]
        reason: Reason,
    },
    /// Stops the key permanently.
    #[n(11)]
    Retire {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        reason: Reason,
    },
    #[n(12)]
    LiftQuarantine {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        /// The operator's attestation: the old nodes and signers are fenced, or the chain saw no signature for a stated
        /// time.
        #[n(1)]
        attestation: Reason,
        /// The operator states that the key, added after a restore, never was in the old cluster (R39).
        #[cbor(n(2), skip_if = "is_false")]
        never_in_old_cluster: bool,
        /// Signers whose local watermarks are lost, so that they cannot report (R39).
        #[cbor(n(3), skip_if = "is_empty")]
        lost_signers: Vec<SignerId>,
    },
    /// Raises the rule version of the cluster. A node proposes this only if every voter supports the new version.
    #[n(13)]
    RaiseRules {
        /// The version that the sender saw.
        #[n(0)]
        expected_rules: u32,
        #[n(1)]
        rules: u32,
    },
    /// Pauses or resumes automation for one key, or for all keys with [`KeyId::of_cluster`]. Leases and windows stay.
    #[n(14)]
    SetAutomation {
        /// The version that the sender saw: of the key's record, or of the cluster settings.
        #[n(0)]
        expected_version: u64,
        /// Why automation is to be paused; `None` resumes it.
        #[n(1)]
        paused: Option<Reason>,
        #[n(2)]
        reason: Reason,
    },
    /// Removes a key that never had an approval, so that it can be added again with another claim.
    #[n(15)]
    Remove {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        reason: Reason,
    },
    /// A signer tells a restored cluster what it may have signed in an old one (R39). With [`KeyId::of_cluster`], the
    /// signer says that it has reported all its watermarks.
    #[n(16)]
    Report {
        #[n(0)]
        signer: SignerId,
        /// `None`: the signer has no watermark of this key from an old cluster.
        #[n(1)]
        claim: Option<Claim>,
        /// See [`crate::LocalHistory::clusters`].
        #[cbor(n(2), skip_if = "is_empty")]
        clusters: Vec<ClusterId>,
    },
    /// A signer says which share of the key it has (R28).
    #[n(17)]
    SetShare {
        #[n(0)]
        signer: SignerId,
        /// `None`: it has the whole key.
        #[n(1)]
        share: Option<HeldShare>,
    },
    /// Puts into the audit trail what the witness of a signer has seen on the chain (R29).
    #[n(18)]
    Witness {
        #[n(0)]
        signer: SignerId,
        #[n(1)]
        seen: Witnessed,
    },
    /// Begins or ends the maintenance of a signer, for all keys. Its leases stay until they are moved.
    #[n(19)]
    SetMaintenance {
        /// The version of the cluster settings that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        signer: SignerId,
        #[n(2)]
        begins: bool,
        #[n(3)]
        reason: Reason,
    },
    /// Withdraws a position that was not applied: a mistyped statement, or a false report (R39).
    #[n(20)]
    DiscardJump {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        reason: Reason,
    },
    /// Applies to this key what the reports about other keys have shown (R39). The leader proposes it.
    #[n(21)]
    CheckHistory,
    /// Names the signer to which the lease returns, or none (R37).
    #[n(22)]
    SetPrimary {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        signer: Option<SignerId>,
        #[n(2)]
        reason: Reason,
    },
    /// Adds, begins or ends an announcement of planned work (R37).
    #[n(23)]
    Announce {
        #[n(0)]
        announcement: Box<Announcement>,
        #[n(1)]
        step: Step,
        #[n(2)]
        reason: Reason,
    },
    /// The leader finds that an outage explains this height (R13).
    #[n(24)]
    ExplainHeight {
        #[n(0)]
        height: u64,
    },
    /// Changes what the cluster knows about its processes. It is about no key (R37).
    #[n(25)]
    Fleet(#[n(0)] Box<FleetChange>),
    /// Passes the key to the team whose patterns match this name (R37).
    #[n(26)]
    SetTeam {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        team_name: KeyName,
        #[n(2)]
        reason: Reason,
    },
    /// Lets a key that starts sign without the wait of its witness (R37).
    #[n(27)]
    SkipWait {
        /// The record version that the sender saw.
        #[n(0)]
        expected_version: u64,
        #[n(1)]
        reason: Reason,
    },
}

fn is_empty<T>(list: &&Vec<T>) -> bool {
    list.is_empty()
}

/// The encoder passes a reference to a reference for a field of an enum variant.
pub(crate) fn is_false(flag: &&bool) -> bool {
    !**flag
}

/// Why a `Handover` is allowed, if not only by an operator's order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Grounds {
    /// The failure detector decided. Refused while automation is paused.
    #[n(0)]
    Automatic,
    /// An operator attests that the holder is fenced. So its identity lease need not expire first.
    #[n(1)]
    Fenced(#[n(0)] Reason),
}

impl Action {
    /// The signer process that sent the command or is to get the lease; `None` for an operator's change.
    pub fn holder(&self) -> Option<&Holder> {
        match self {
            Self::Acquire { holder, .. }
            | Self::Release { holder, .. }
            | Self::Approve { holder, .. }
            | Self::Reserve { holder, .. } => Some(holder),
            Self::Handover { to, .. } => Some(to),
            Self::AddKey(_)
            | Self::Freeze { .. }
            | Self::Unfreeze { .. }
            | Self::Import { .. }
            | Self::SetPolicy { .. }
            | Self::SetSigners { .. }
            | Self::SetPrimary { .. }
            | Self::Retire { .. }
            | Self::LiftQuarantine { .. }
            | Self::RaiseRules { .. }
            | Self::SetAutomation { .. }
            | Self::SetMaintenance { .. }
            | Self::Announce { .. }
            | Self::Fleet(_)
            | Self::SetTeam { .. }
            | Self::SkipWait { .. }
            | Self::Remove { .. }
            | Self::Report { .. }
            | Self::DiscardJump { .. }
            | Self::CheckHistory
            | Self::ExplainHeight { .. }
            | Self::SetShare { .. }
            | Self::Witness { .. } => None,
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct AddKey {
    #[n(0)]
    pub name: KeyName,
    #[n(1)]
    pub chain: ChainIdentity,
    #[n(2)]
    pub public_key: PublicKey,
    /// Signers that may hold the lease, highest priority first.
    #[n(3)]
    pub signers: Vec<SignerId>,
    /// What the key may have signed before. Nothing at or below this position is ever approved.
    #[n(4)]
    pub claim: Claim,
    #[n(5)]
    pub policy: Policy,
    /// The version of the key's removal that the sender saw; `None` if it saw no removal. Without this, a late copy of
    /// the command would bring back a removed key.
    #[n(6)]
    pub removed_version: Option<u64>,
    /// The sender's statement about the key and the old cluster, after a restore (R39). Other clusters ignore it.
    #[n(7)]
    pub old_cluster: Option<OldCluster>,
}

/// A statement about a key that is added after a restore.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum OldCluster {
    /// The key never was in the old cluster.
    #[n(0)]
    Never,
    /// The claim covers everything that the key signed in the old cluster.
    #[n(1)]
    Covered,
    /// Like `Never`, and the operator has named the cluster that gets the command. So this is no old script.
    #[n(2)]
    NeverNamed,
}

impl AddKey {
    pub fn into_command(self, cluster: ClusterId) -> Command {
        let key = KeyId::of(&self.chain, &self.public_key);
        Command { cluster, key, action: Action::AddKey(self) }
    }
}
