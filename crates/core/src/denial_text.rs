//! The texts of refusals, for logs, operators and the audit trail. Each text starts with the name of its rule, so a
//! search in `docs/spec/rules.md` finds the explanation.

use crate::denial::Denial;
use crate::ids::Holder;
use crate::key::{KeyState, LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN, Protocol, WINDOW_HEIGHTS_MAX};
use crate::text::{KeyName, SignerId, word};
use core::fmt;

struct HolderOrNobody<'a>(&'a Option<Holder>);

impl fmt::Display for HolderOrNobody<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(holder) => holder.fmt(f),
            None => f.write_str("no signer"),
        }
    }
}

struct Signers<'a>(&'a [SignerId]);

impl fmt::Display for Signers<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|signer| write!(f, " {signer}"))
    }
}

struct IdentityLease<'a>(&'a Option<u32>);

impl fmt::Display for IdentityLease<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(ms) => write!(f, "an identity lease of {ms} ms"),
            None => f.write_str("no identity lease"),
        }
    }
}

/// The command that imports the signing history of a key of this protocol, and the number that the history must exceed.
struct ImportAbove<'a>(&'a KeyName, &'a Protocol, &'a u64);

impl fmt::Display for ImportAbove<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(name, protocol, above) = self;
        // A lost signer may have voted for a block that the chain does not show.
        let margin = crate::key::WINDOW_HEIGHTS_MAX + crate::local_history::HEAD_MARGIN_HEIGHTS;
        write!(f, "`interlock key import {} ", word(name))?;
        match protocol {
            Protocol::Cometbft | Protocol::Generic => {
                write!(f, "--at-height HEIGHT --reason TEXT` (HEIGHT is the newest height plus {margin}")?;
            }
            Protocol::Tezos => write!(f, "--at-level LEVEL --reason TEXT` (LEVEL is the newest level plus {margin}")?,
            Protocol::Ethereum => f.write_str(
                "--at-slot SLOT --at-epochs SOURCE/TARGET --reason TEXT` (SLOT is the last slot of TARGET, and \
                 SOURCE the epoch before it. TARGET is the present epoch plus 3",
            )?,
        }
        write!(f, ", and must be above {above})")
    }
}

/// One line for each refusal: its fields, and the text that names them.
macro_rules! texts {
    ($($denial:pat => $text:literal $(, $argument:expr)*;)*) => {
        impl fmt::Display for Denial {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}: ", self.rule())?;
                match self { $($denial => write!(f, $text $(, $argument)*),)* }
            }
        }
    };
}

texts! {
    // For signing.
    Self::UnknownKey { key } => "unknown key {key}; add it with `interlock key add`";
    Self::WrongCluster { ours, asked } => "this is cluster {ours}, but the request is for cluster {asked}";
    Self::NotActive { state } => "the key is {state}";
    Self::NotHolder { holder, epoch, asked } =>
        "{} holds the lease (lease epoch {epoch}), not {asked}", HolderOrNobody(holder);
    Self::StaleEpoch { current, asked } => "the lease epoch is {current}, not {asked}";
    Self::BelowFloor { floor, asked } => "{asked} is not above the floor of the key, {floor}";
    Self::Regression { last, asked } => "{asked} is below the watermark, {last}";
    Self::Conflict { at, recorded, asked } => "double sign: at {at} payload {recorded} was approved, not {asked}";
    Self::Locked { at, locked, asked } =>
        "at {at} the key is locked on block {locked}, so it cannot prevote for {asked}";
    Self::Jump { settled_height, asked_height, max_jump_heights } =>
        "height {asked_height} is more than {max_jump_heights} above height {settled_height}; if it is correct, run `interlock key import \
            --confirm-jump`";
    Self::TooFast { asked_height, height_max } =>
        "height {asked_height} is above {height_max}, which is all that time and the other signers of this split key explain; if it is \
            correct, run `interlock key import`";
    Self::RoundJump { newest_round, asked, max_jump_rounds } =>
        "{asked} is more than {max_jump_rounds} rounds above round {newest_round}; if it is correct, run `interlock key import --confirm-jump`";
    Self::EpochJump { settled_epoch, asked_epoch, max_jump_epochs } =>
        "target epoch {asked_epoch} is more than {max_jump_epochs} epochs above epoch {settled_epoch}; if it is correct, run `interlock key import \
            --confirm-jump`";
    Self::WindowOpen { up_to_height, asked } =>
        "{asked} is not approved: a reserved window is open, up to height {up_to_height}";
    Self::BeyondWindow { up_to_height, asked } =>
        "{asked} is above the reserved window, which ends at height {up_to_height}";
    Self::OtherProtocol { key, asked } => "{asked} is not a message for {key} keys";
    Self::HeightBelowFloor { floor, height } =>
        "a reserved window at height {height} is not above the floor of the key, {floor}";
    Self::SourceAfterTarget { source_epoch, target_epoch } | Self::ClaimUnsound { source_epoch, target_epoch } =>
        "source epoch {source_epoch} is after target epoch {target_epoch}";
    Self::LeaseOnly { lease_ttl_ms } =>
        "the key has an identity lease of {lease_ttl_ms} ms: its validator node signs without approvals";
    Self::Shared => "the key is shared: it has no lease, and its signers request approvals without one";
    Self::WindowsOff => "the policy of the key allows no reserved windows";
    Self::WindowUnsound { height, up_to_height, window_heights } =>
        "the reserved window {height} to {up_to_height} is not valid: it can end at most {window_heights} heights above its start";
    Self::WindowBelow { settled_height, height } =>
        "a reserved window at height {height} starts below the watermark, height {settled_height}";

    // For leases.
    Self::NotRegistered { signer } => "signer {signer} is not registered for this key";
    Self::EpochMoved { current, expected } => "the lease epoch is {current}, but the command expected {expected}";
    Self::LeaseHeld { holder, epoch } => "{holder} holds the lease (lease epoch {epoch})";
    Self::NotReleasable { holder, epoch, asked, asked_epoch } =>
        "{} holds the lease (lease epoch {epoch}); {asked} cannot release lease epoch {asked_epoch}",
        HolderOrNobody(holder);
    Self::AutomationPaused { paused } =>
        "automatic failover is paused ({paused}): only an operator can move the lease";
    Self::GiveBackUnsound { up_to_height: Some(up_to_height), recorded_height, given_height } =>
        "the returned watermark, height {given_height}, must continue that of the key and be from {recorded_height} to {up_to_height}";
    Self::GiveBackUnsound { up_to_height: None, recorded_height, .. } =>
        "no reserved window is open; the watermark is at height {recorded_height}";
    Self::GiveBackBelowFloor { floor_height, given_height } =>
        "the returned watermark, height {given_height}, is not above the floor of the key, height {floor_height}";
    Self::SplitHasNoWindows => "the key is split, so it can have no reserved windows";
    Self::ShareNeeded { threshold } =>
        "the key is split, and fewer than {threshold} signers with a share would stay: first add and start another one, or remove all \
            signers with a share at once";

    // For operators.
    Self::ClaimTooHigh { height, height_max } =>
        "the signing history has height {height}; the limit is {height_max}";
    Self::KeyExists { name } =>
        "the key already exists as {name}, with other settings, in another state, or below this signing history";
    Self::NameTaken { name, by } => "the name {name} belongs to key {by}";
    Self::UnsoundSigners { count } => "there are {count} signers: use 1 to 16 different signers";
    Self::VersionMoved { current, expected } =>
        "the key changed: its version is {current}, but the command expected {expected}; check the key and retry";
    Self::KeyIdMismatch { computed, asked } =>
        "these settings give key {computed}, but the command is for {asked}";
    Self::UnsoundPolicy { window_heights, max_jump_heights, protocol } =>
        "a {protocol} key cannot have {window_heights} window heights and a max jump of {max_jump_heights}. Windows: at most {WINDOW_HEIGHTS_MAX} \
            heights, none for Ethereum. Max jump: 1 or more, not less than the window, and at least two epochs for Ethereum";
    Self::UnsoundLease { lease_ttl_ms, window_heights, protocol } =>
        "a {protocol} key cannot have an identity lease of {lease_ttl_ms} ms and {window_heights} window heights: identity leases are for generic \
            keys without windows, with {LEASE_TTL_MS_MIN} to {LEASE_TTL_MS_MAX} ms";
    Self::UnsoundShared { lease_ttl_ms, window_heights, protocol } =>
        "a {protocol} key with {} and {window_heights} window heights cannot be shared: only Ethereum, Tezos and generic keys can, \
            without an identity lease and without windows", IdentityLease(lease_ttl_ms);
    Self::IdentityHeld { holder, epoch } =>
        "{holder} holds the lease (lease epoch {epoch}) and may run its validator: you cannot remove it or change lease_ttl_ms until it releases \
            the lease or the lease moves";
    Self::KeyRemoved { name, version } =>
        "{name} was removed at version {version}, and this request is older; run `interlock key add` of this release to add it again";
    Self::KeyUsed { name } =>
        "{name} may have signed in this cluster, so it cannot be removed; `interlock key retire` stops it permanently";
    Self::OldHistoryMissing { name, protocol, above, was_there: false } =>
        "{name} was added after this cluster was restored, and may have signed in the old cluster. If it never was there, run `interlock key \
            lift-quarantine {} --never-in-old-cluster`. Otherwise, look up how far its chain is now, and run {}",
        word(name), ImportAbove(name, protocol, above);
    Self::OldHistoryMissing { name, protocol, above, was_there: true } =>
        "it is not known what {name} signed before this cluster was restored. Run `interlock signer enroll --repin` on all its signers. If that \
            is not enough, look up how far its chain is now, and run {}",
        ImportAbove(name, protocol, above);
    Self::WasInOldCluster { name } =>
        "{name} was in the old cluster: the restored state or a signer has it. Give --attestation instead of --never-in-old-cluster";
    Self::AddedWithoutRun { name } =>
        "{name} has a public key that was added for this chain ID without a testnet run. That cannot change: use a new public key";
    Self::HasRuns { name } =>
        "{name} has this public key and chain ID in a testnet run: add the next run, or use a new public key";
    Self::RunNotRetired { name, previous } =>
        "{name} must follow testnet run {previous} of its public key, which is missing or not retired: begin with run 1, and retire each run \
            before you add the next";
    Self::SeenInOldCluster { name } =>
        "{name} was in the old cluster: a signer has a local watermark from there. Leave out --never-in-old-cluster, and state what it signed \
            until the loss";
    Self::JumpUnconfirmed { name, stated_height } =>
        "the restore was told to exclude everything up to height {stated_height} for {name}, far above its record. Check the number: nothing \
            lowers it later. If it is correct, add --confirm-jump. If not, add --discard-jump and --cluster-id";
    Self::ReportUnconfirmed { name, signer, reported_height } =>
        "signer {signer} reports that {name} signed up to height {reported_height} in the old cluster. Compare this with the chain: nothing \
            lowers it later. If it can be true, add --confirm-jump. If not, add --discard-jump and --cluster-id";
    Self::TwoProtocols { name, protocol } =>
        "the {protocol} key {name} has this public key and chain ID, and both keys could sign at one height: retire {name} first, and state \
            what it signed";
    Self::ReportsMissing { name, signers } =>
        "{name} waits for what these signers signed in the old cluster:{}. Run `interlock signer enroll --repin` on each. If the state \
            directory of a signer is lost, or it never had this key, add --lost-signer NAME and --cluster-id", Signers(signers);
    Self::StateUnfit { state: state @ KeyState::Frozen { .. } } =>
        "the key is {state}, and only an active key can be removed: find out why it was frozen, then run `interlock key unfreeze`";
    Self::StateUnfit { state } => "the key is {state}, so this command does not apply";
    Self::OtherClaim { key } => "the signing history is not for {key} keys";

    // Refusals about the cluster and its rule version.
    Self::RulesMoved { current, expected, asked } =>
        "the rule version is {current}, but the command expected {expected} and asked for {asked}; only the next version is possible";
    Self::RulesTooOld { current, needed } =>
        "this needs rule version {needed}, but {current} is in force; upgrade every guard node, then run `interlock cluster raise-rules`";
    Self::Broken { invariant } =>
        "refused because it would break an invariant ({invariant}); this is a bug, report it";
}
