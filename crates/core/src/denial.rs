//! Refusals: why a command changed nothing, with both values that disagree.

use crate::ids::{ClusterId, Digest, Epoch, Holder, KeyId};
use crate::intent::Position;
use crate::invariant::Invariant;
use crate::key::{KeyState, Protocol};
use crate::text::{KeyName, Reason, SignerId};
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

pub use crate::floor::Floor;

/// Why a command was refused. The text begins with the rule, which `docs/spec/rules.md` explains.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub enum Denial {
    #[n(0)]
    UnknownKey {
        #[n(0)]
        key: KeyId,
    },
    #[n(1)]
    WrongCluster {
        #[n(0)]
        ours: ClusterId,
        #[n(1)]
        asked: ClusterId,
    },
    #[n(2)]
    NotActive {
        #[n(0)]
        state: KeyState,
    },
    /// Another process holds the lease, or the lease is free.
    #[n(3)]
    NotHolder {
        #[n(0)]
        holder: Option<Holder>,
        #[n(1)]
        epoch: Epoch,
        #[n(2)]
        asked: Holder,
    },
    /// The lease has since been granted again.
    #[n(4)]
    StaleEpoch {
        #[n(0)]
        current: Epoch,
        #[n(1)]
        asked: Epoch,
    },
    /// The position is excluded: the key may have signed there outside this cluster.
    #[n(5)]
    BelowFloor {
        #[n(0)]
        floor: Floor,
        #[n(1)]
        asked: Position,
    },
    /// A newer position is already approved.
    #[n(6)]
    Regression {
        #[n(0)]
        last: Position,
        #[n(1)]
        asked: Position,
    },
    /// Another payload is already approved at this position. Signing this one would be a double sign.
    #[n(7)]
    Conflict {
        #[n(0)]
        at: Position,
        #[n(1)]
        recorded: Digest,
        #[n(2)]
        asked: Digest,
    },
    /// The key is locked on another block at this height.
    #[n(8)]
    Locked {
        #[n(0)]
        at: Position,
        #[n(1)]
        locked: Digest,
        #[n(2)]
        asked: Digest,
    },
    #[n(9)]
    Jump {
        #[n(0)]
        settled_height: u64,
        #[n(1)]
        asked_height: u64,
        #[n(2)]
        max_jump_heights: u64,
    },
    #[n(10)]
    NotRegistered {
        #[n(0)]
        signer: SignerId,
    },
    /// The lease has moved since the sender read its epoch.
    #[n(11)]
    EpochMoved {
        #[n(0)]
        current: Epoch,
        #[n(1)]
        expected: Epoch,
    },
    #[n(12)]
    LeaseHeld {
        #[n(0)]
        holder: Holder,
        #[n(1)]
        epoch: Epoch,
    },
    /// The sender of a release does not hold the lease.
    #[n(13)]
    NotReleasable {
        #[n(0)]
        holder: Option<Holder>,
        #[n(1)]
        epoch: Epoch,
        #[n(2)]
        asked: Holder,
        #[n(3)]
        asked_epoch: Epoch,
    },
    /// The key exists, but with other settings.
    #[n(14)]
    KeyExists {
        #[n(0)]
        name: KeyName,
    },
    #[n(15)]
    NameTaken {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        by: KeyId,
    },
    /// The signer list is empty, too long, or has duplicates.
    #[n(16)]
    UnsoundSigners {
        #[n(0)]
        count: u32,
    },
    /// The record has changed since the sender read it.
    #[n(17)]
    VersionMoved {
        #[n(0)]
        current: u64,
        #[n(1)]
        expected: u64,
    },
    /// The key ID of the command does not match the key that it describes.
    #[n(18)]
    KeyIdMismatch {
        #[n(0)]
        computed: KeyId,
        #[n(1)]
        asked: KeyId,
    },
    /// The holder has reserved heights and approves them itself.
    #[n(19)]
    WindowOpen {
        #[n(0)]
        up_to_height: u64,
        #[n(1)]
        asked: Position,
    },
    #[n(20)]
    BeyondWindow {
        #[n(0)]
        up_to_height: u64,
        #[n(1)]
        asked: Position,
    },
    #[n(21)]
    OtherProtocol {
        #[n(0)]
        key: Protocol,
        #[n(1)]
        asked: Position,
    },
    #[n(22)]
    SourceAfterTarget {
        #[n(0)]
        source_epoch: u64,
        #[n(1)]
        target_epoch: u64,
    },
    #[n(23)]
    WindowsOff,
    /// The window is longer than the policy allows, or ends before the request.
    #[n(24)]
    WindowUnsound {
        #[n(0)]
        height: u64,
        #[n(1)]
        up_to_height: u64,
        #[n(2)]
        window_heights: u64,
    },
    /// The window would start below an approved height.
    #[n(25)]
    WindowBelow {
        #[n(0)]
        settled_height: u64,
        #[n(1)]
        height: u64,
    },
    /// The returned watermark does not continue the record, or is outside the window.
    #[n(26)]
    GiveBackUnsound {
        #[n(0)]
        up_to_height: Option<u64>,
        #[n(1)]
        recorded_height: u64,
        #[n(2)]
        given_height: u64,
    },
    /// The key's protocol cannot follow this policy.
    #[n(27)]
    UnsoundPolicy {
        #[n(0)]
        window_heights: u64,
        #[n(1)]
        max_jump_heights: u64,
        #[n(2)]
        protocol: Protocol,
    },
    /// The command is not allowed in the key's current state.
    #[n(28)]
    StateUnfit {
        #[n(0)]
        state: KeyState,
    },
    /// The claim is for another protocol than the key's.
    #[n(29)]
    OtherClaim {
        #[n(0)]
        key: Protocol,
    },
    /// The rule version has changed since the sender read it, or the command would skip a version.
    #[n(30)]
    RulesMoved {
        #[n(0)]
        current: u32,
        #[n(1)]
        expected: u32,
        #[n(2)]
        asked: u32,
    },
    #[n(31)]
    RulesTooOld {
        #[n(0)]
        current: u32,
        #[n(1)]
        needed: u32,
    },
    #[n(33)]
    ClaimUnsound {
        #[n(0)]
        source_epoch: u64,
        #[n(1)]
        target_epoch: u64,
    },
    #[n(35)]
    ClaimTooHigh {
        #[n(0)]
        height: u64,
        #[n(1)]
        height_max: u64,
    },
    #[n(36)]
    RoundJump {
        #[n(0)]
        newest_round: u32,
        #[n(1)]
        asked: Position,
        #[n(2)]
        max_jump_rounds: u32,
    },
    #[n(34)]
    HeightBelowFloor {
        #[n(0)]
        floor: Floor,
        #[n(1)]
        height: u64,
    },
    /// A bug: the change would have broken an invariant. Nothing changed.
    #[n(32)]
    Broken {
        #[n(0)]
        invariant: Invariant,
    },
    /// The key has an identity lease. Its node signs without approvals.
    #[n(37)]
    LeaseOnly {
        #[n(0)]
        lease_ttl_ms: u32,
    },
    #[n(38)]
    AutomationPaused {
        #[n(0)]
        paused: Reason,
    },
    /// The time to live of an identity lease is out of range, or the protocol has no identity leases.
    #[n(39)]
    UnsoundLease {
        #[n(0)]
        lease_ttl_ms: u32,
        #[n(1)]
        window_heights: u64,
        #[n(2)]
        protocol: Protocol,
    },
    /// Settings that affect an identity lease cannot change while the lease is held.
    #[n(40)]
    IdentityHeld {
        #[n(0)]
        holder: Holder,
        #[n(1)]
        epoch: Epoch,
    },
    /// The key has an approval, or may have one.
    #[n(41)]
    KeyUsed {
        #[n(0)]
        name: KeyName,
    },
    /// The key is shared, so it has no lease.
    #[n(42)]
    Shared,
    /// A key with this protocol or these settings cannot be shared.
    #[n(43)]
    UnsoundShared {
        #[n(0)]
        lease_ttl_ms: Option<u32>,
        #[n(1)]
        window_heights: u64,
        #[n(2)]
        protocol: Protocol,
    },
    /// The key was removed, and the command does not name this removal.
    #[n(44)]
    KeyRemoved {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        version: u64,
    },
    /// The key was added after a restore, and its signing history in the old cluster is unknown.
    #[n(45)]
    OldHistoryMissing {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        protocol: Protocol,
        #[n(2)]
        above: u64,
        #[n(3)]
        was_there: bool,
    },
    /// The sender states that the key never was in the old cluster, but it came from there.
    #[n(46)]
    WasInOldCluster {
        #[n(0)]
        name: KeyName,
    },
    #[n(47)]
    EpochJump {
        #[n(0)]
        settled_epoch: u64,
        #[n(1)]
        asked_epoch: u64,
        #[n(2)]
        max_jump_epochs: u64,
    },
    /// These signers have not reported what they signed in the old cluster.
    #[n(48)]
    ReportsMissing {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        signers: Vec<SignerId>,
    },
    /// The sender states that the key never was in the old cluster, but a signer has a watermark from there.
    #[n(49)]
    SeenInOldCluster {
        #[n(0)]
        name: KeyName,
    },
    /// Only the leader refuses like this, because it needs a clock. No log entry has it.
    #[n(53)]
    TooFast {
        #[n(0)]
        asked_height: u64,
        #[n(1)]
        height_max: u64,
    },
    #[n(50)]
    SplitHasNoWindows,
    /// Fewer signers with a share would stay than must sign together.
    #[n(51)]
    ShareNeeded {
        #[n(0)]
        threshold: u16,
    },
    /// The returned watermark has a new position that no window can contain.
    #[n(52)]
    GiveBackBelowFloor {
        #[n(0)]
        floor_height: u64,
        #[n(1)]
        given_height: u64,
    },
    /// The public key was added for this chain ID without a run, so it gets none.
    #[n(54)]
    AddedWithoutRun {
        #[n(0)]
        name: KeyName,
    },
    /// The key with this name is a run of the same public key and chain ID.
    #[n(55)]
    HasRuns {
        #[n(0)]
        name: KeyName,
    },
    #[n(56)]
    RunNotRetired {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        previous: core::num::NonZeroU32,
    },
    #[n(57)]
    JumpUnconfirmed {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        stated_height: u64,
    },
    /// The report of this signer was stored, and has not raised the key.
    #[n(58)]
    ReportUnconfirmed {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        signer: SignerId,
        #[n(2)]
        reported_height: u64,
    },
    /// The key with this name and protocol has the same public key and chain ID.
    #[n(59)]
    TwoProtocols {
        #[n(0)]
        name: KeyName,
        #[n(1)]
        protocol: Protocol,
    },
}
