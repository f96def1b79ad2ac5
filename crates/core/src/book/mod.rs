//! The records of all keys, and `apply`, the only function that changes them.
//!
//! `apply` is total and deterministic: every command gets a verdict, and the verdict is equal on every replica. The
//! checks run in the order of the rules. A change is made on a copy of the record. The copy replaces the record only if
//! the invariants hold. An approval changes only the watermark, so the watermark itself checks it.

mod cluster;
mod encoding;
mod legacy;
mod protocols;
mod quarantine;
mod removal;
mod restored;
mod testnet;

use crate::announcement::Announcements;
use crate::command::{Action, AddKey, Command, OldCluster};
use crate::denial::Denial;
use crate::ids::{ClusterId, Epoch, Holder, KeyId, LogPosition};
use crate::intent::{Intent, Watermark};
use crate::invariant;
use crate::key::{KeyRecord, KeyState, OldHistory};
use crate::local_history::LocalHistory;
use crate::names::{Names, Records};
use crate::rule::Rule;
use crate::shared::Pool;
use crate::signing::{self, LeaseContext};
use crate::text::KeyName;
use crate::verdict::{Approved, Verdict};
use crate::{lease, operator, outage, split, witness};
use alloc::boxed::Box;
use alloc::sync::Arc;
use core::ops::Bound;

pub use cluster::Settings;
pub use legacy::{Findings, Jumps};
pub use quarantine::{Scope, Sources, Statement};
pub(crate) use restored::{ADDED_LATER, quarantined};

/// Rule version of a new cluster.
pub const RULES_OLDEST: u32 = 1;
/// Newest rule version that this code applies. What each version added:
/// - 1: everything else.
/// - 2: windows.
/// - 3: pauses of automation, grounds of failovers, identity leases.
/// - 4: an imported vote is compared by its position; keys can be removed.
/// - 5: shared keys; one log entry for a request about many keys; adding a removed key again must name its removal; a
///   key that leaves its identity lease is frozen.
/// - 6: a key added after a restore needs a statement about the old cluster; Ethereum epochs are compared with epochs.
/// - 7: a restored cluster stores its evidence, and waits for the reports of signers; the cluster knows split keys; a
///   returned watermark must be above the floor; Tezos keys can be shared, and begin at any level if they never signed;
///   witnesses are recorded, and a record says whether its key is starting; signers can be in maintenance;
///   test networks have runs.
/// - 8: a lift that comes before the reports is stored; a quarantine can wait for the confirmation of a jump;
///   a restored cluster knows its ancestors, and keeps every report; a public key has one protocol on a chain;
///   a record says whether its witnesses freeze the key by default; log entries have stamps for the event trail.
/// - 9: a restored cluster keeps reports and statements apart, and one rule ends each quarantine; planned work is
///   announced; an outage explains a far height.
pub const RULES_NEWEST: u32 = 9;

pub(crate) const RULES_WITH_WINDOWS: u32 = 2;
pub(crate) const RULES_WITH_AUTOMATION: u32 = 3;
pub(crate) const RULES_WITH_GROUNDS: u32 = 3;
pub(crate) const RULES_WITH_IDENTITY: u32 = 3;
pub(crate) const RULES_WITH_VOTE_POSITIONS: u32 = 4;
pub(crate) const RULES_WITH_REMOVAL: u32 = 4;
/// Shared keys. From this version on, every node can read a log entry that stores the common part of many requests
/// once.
pub const RULES_WITH_SHARED: u32 = 5;
/// A command that adds a removed key again must name the removal that its sender saw.
pub const RULES_WITH_SEEN_REMOVALS: u32 = 5;
/// A key that leaves its identity lease is frozen.
pub(crate) const RULES_WITH_UNSEEN_FROZEN: u32 = 5;
/// After a restore, an added key needs a statement about the old cluster.
pub const RULES_WITH_OLD_CLUSTER: u32 = 6;
/// The jump of an attestation is limited in epochs.
pub(crate) const RULES_WITH_EPOCH_JUMPS: u32 = 6;
/// Signers report to a restored cluster.
pub const RULES_WITH_REPORTS: u32 = 7;
/// Signers say which share of a key they have.
pub const RULES_WITH_SPLITS: u32 = 7;
/// A returned watermark has nothing new at or below the floor.
pub(crate) const RULES_WITH_RETURNS_ABOVE_FLOOR: u32 = 7;
/// A Tezos key can be shared. If it has no signing history, its first approval can have any level.
pub const RULES_WITH_BAKERS: u32 = 7;
/// The reports of witnesses are recorded, and a record says whether its key is starting.
pub const RULES_WITH_WITNESS: u32 = 7;
pub(crate) const RULES_WITH_MAINTENANCE: u32 = 7;
pub(crate) const RULES_WITH_TESTNET_RUNS: u32 = 7;
/// A restored cluster stores early lifts and unconfirmed jumps.
pub const RULES_WITH_STORED_LIFTS: u32 = 8;
/// A cluster that is restored under this rule version knows its ancestors, and keeps every report.
pub const RULES_WITH_KEPT_REPORTS: u32 = 8;
pub(crate) const RULES_WITH_ONE_PROTOCOL: u32 = 8;
const RULES_WITH_DEFAULT_FREEZE: u32 = 8;
/// Every node can read a [`crate::events::Stamp`].
pub const RULES_WITH_EVENTS: u32 = 8;
/// A restored cluster keeps facts with their origin. A restore puts this rule version in force.
const RULES_WITH_FACTS: u32 = 9;
/// A key can have a primary.
pub const RULES_WITH_PRIMARY: u32 = 9;
pub(crate) const RULES_WITH_ANNOUNCEMENTS: u32 = 9;
/// An outage explains a far height.
pub(crate) const RULES_WITH_OUTAGES: u32 = 9;
/// All earlier releases can read the commands of the rule versions up to this number.
const RULES_READ_BY_ALL: u32 = 2;

/// All state that the rules read and write, and nothing else.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Book {
    cluster: ClusterId,
    settings: Settings,
    keys: Records,
    /// An index, derived from `keys`.
    names: Names,
    removed: removal::Removed,
    /// `None` unless this cluster was restored.
    continued: Option<restored::Continued>,
    /// `None` unless this cluster was restored under rule version 7 or 8.
    evidence: Option<legacy::Evidence>,
    /// `None` unless this cluster was restored under rule version 9 or later.
    facts: Option<quarantine::Facts>,
    announcements: Announcements,
    /// Only saves memory.
    pool: Pool,
}

/// The command needs a later release. This release would give it another verdict than a later one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("rule version {asked} is needed, but this release knows rules up to {RULES_NEWEST}; upgrade it")]
pub struct NotUnderstood {
    /// The rule version that the command puts in force.
    pub asked: u32,
}

impl Book {
    /// The book of a cluster before its first command.
    pub fn new(cluster: ClusterId) -> Self {
        let (keys, names, pool) = (Records::new(), Names::default(), Pool::default());
        let (settings, removed) = (Settings::new(), removal::Removed::new());
        Self {
            cluster,
            settings,
            keys,
            names,
            removed,
            continued: None,
            evidence: None,
            facts: None,
            announcements: Announcements::default(),
            pool,
        }
    }

    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The rule version in force.
    pub fn rules(&self) -> u32 {
        self.settings.rules()
    }

    /// The settings that apply to all keys.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    pub fn announcements(&self) -> &Announcements {
        &self.announcements
    }

    pub fn key(&self, key: KeyId) -> Option<&KeyRecord> {
        self.keys.get(&key).map(|record| &**record)
    }

    pub fn key_named(&self, name: &KeyName) -> Option<(KeyId, &KeyRecord)> {
        self.names.find(name, &self.keys)
    }

    /// All keys, by id.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = (KeyId, &KeyRecord)> {
        self.keys.iter().map(|(key, record)| (*key, &**record))
    }

    /// The number of keys, with the removed ones.
    pub(crate) fn keys_ever(&self) -> usize {
        self.keys.len() + self.removed.len()
    }

    /// The keys after this one, sorted by ID; without an argument, all keys.
    pub fn keys_after(&self, after: Option<KeyId>) -> impl Iterator<Item = (KeyId, &KeyRecord)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.keys.range((from, Bound::Unbounded)).map(|(key, record)| (*key, &**record))
    }

    /// Whether this code can apply a command. Check this before proposing a command, and again before applying it.
    ///
    /// # Errors
    /// If the command puts rules in force that this code does not have. If a node finds such a command in the log, it
    /// must stop and be upgraded.
    pub fn understands(&self, command: &Command) -> Result<(), NotUnderstood> {
        let Action::RaiseRules { expected_rules, rules } = command.action else { return Ok(()) };
        // Every release refuses the other commands, so this release can apply them.
        let accepted = command.cluster == self.cluster
            && command.key == KeyId::of_cluster(self.cluster)
            && expected_rules == self.rules()
            && Some(rules) == self.rules().checked_add(1);
        if accepted && rules > RULES_NEWEST { Err(NotUnderstood { asked: rules }) } else { Ok(()) }
    }

    /// Refuses a command that needs rules that are not in force yet. Check this before proposing the command: an older
    /// release may be unable to read it in the log, or may miss a part of it.
    ///
    /// # Errors
    /// The refusal that the command would get in the log.
    pub fn check_readable(&self, command: &Command) -> Result<(), Denial> {
        match command.action.rules_needed() {
            ..=RULES_READ_BY_ALL => Ok(()),
            needed => self.settings.check_rules(needed),
        }
    }

    /// Applies one command.
    ///
    /// # Panics
    /// If this code does not understand the command ([`Self::understands`]), because any verdict would be wrong.
    pub fn apply(&mut self, at: LogPosition, command: &Command) -> Verdict {
        if let Err(error) = self.understands(command) {
            panic!("{error}");
        }
        self.decide(at, command).unwrap_or_else(Verdict::Denied)
    }

    fn decide(&mut self, at: LogPosition, command: &Command) -> Result<Verdict, Denial> {
        if let Action::Approve { .. } | Action::Reserve { .. } = command.action {
            self.check_run_may_sign(command.key)?;
        }
        match &command.action {
            Action::AddKey(add) => {
                self.check_cluster(command)?;
                self.add_key(command.key, add)
            }
            Action::RaiseRules { expected_rules, rules } => {
                self.check_cluster(command)?;
                self.raise_rules(command.key, *expected_rules, *rules)
            }
            Action::Remove { expected_version, reason: _ } => self.remove_key(command, *expected_version),
            Action::Report { .. }
            | Action::CheckHistory
            | Action::DiscardJump { .. }
            | Action::LiftQuarantine { .. }
                if self.facts.is_some() =>
            {
                self.decide_by_facts(command)
            }
            Action::Report { signer, claim, clusters } => {
                let history = claim.clone().map(|claim| LocalHistory { claim, clusters: clusters.clone() });
                self.report(command, signer, history.as_ref())
            }
            Action::CheckHistory => self.check_history(command),
            Action::DiscardJump { expected_version, reason: _ } => {
                self.discard_jump(command, *expected_version)
            }
            Action::SetAutomation { expected_version, paused, reason: _ }
                if command.key == KeyId::of_cluster(command.cluster) =>
            {
                self.check_cluster(command)?;
                self.settings.set_automation(*expected_version, paused.as_ref())
            }
            Action::SetMaintenance { expected_version, signer, begins, reason: _ } => {
                self.check_cluster(command)?;
                self.settings.set_maintenance(*expected_version, signer, *begins)
            }
            Action::Announce { announcement, step, reason: _ } => {
                self.check_cluster(command)?;
                self.settings.check_rules(RULES_WITH_ANNOUNCEMENTS)?;
                Ok(self.announcements.apply(announcement, *step))
            }
            Action::Approve { holder, epoch, intent } => {
                let (cluster, rules) = (self.cluster, self.rules());
                let record = self.record(command)?;
                let context = LeaseContext { cluster, key: command.key, epoch: *epoch, at, rules };
                approve(record, context, holder, intent).map(Verdict::Approved)
            }
            _ => self.change_record(at, command),
        }
    }

    fn change_record(&mut self, at: LogPosition, command: &Command) -> Result<Verdict, Denial> {
        let action = &command.action;
        let (cluster, settings) = (self.cluster, self.settings.clone());
        let record = self.record(command)?.clone();
        let mut next = record.clone();
        let context = |epoch| LeaseContext { cluster, key: command.key, epoch, at, rules: settings.rules() };
        let verdict = change(&mut next, action, context, &settings)?;
        if let Some(facts) = &mut self.facts {
            facts.follow(command.key, &record, &mut next);
        }
        next.is_starting |= next.state != record.state && settings.rules() >= RULES_WITH_WITNESS;
        invariant::check(&record, &next).map_err(|invariant| Denial::Broken { invariant })?;
        if let Some(evidence) = &mut self.evidence
            && let Err(denial) = evidence.change(command.key, action, &record, &next)
        {
            return evidence.store_lift(command, denial, &record, &settings);
        }
        *self.record(command)? = next;
        self.share(command.key);
        Ok(verdict)
    }

    /// The record of the command's key. Refuses an unknown key first, then a command for another cluster.
    fn record(&mut self, command: &Command) -> Result<&mut KeyRecord, Denial> {
        let (ours, asked) = (self.cluster, command.cluster);
        let record = self.keys.get_mut(&command.key).ok_or(Denial::UnknownKey { key: command.key })?;
        if asked == ours { Ok(record) } else { Err(Denial::WrongCluster { ours, asked }) }
    }

    fn check_cluster(&self, command: &Command) -> Result<(), Denial> {
        if command.cluster == self.cluster {
            Ok(())
        } else {
            Err(Denial::WrongCluster { ours: self.cluster, asked: command.cluster })
        }
    }

    fn add_key(&mut self, key: KeyId, add: &AddKey) -> Result<Verdict, Denial> {
        let computed = KeyId::of(&add.chain, &add.public_key);
        if computed != key {
            return Err(Denial::KeyIdMismatch { computed, asked: key });
        }
        if let Some(existing) = self.keys.get(&key) {
            return self.repeat_add(key, existing, add);
        }
        if let Some((by, _)) = self.key_named(&add.name) {
            return Err(Denial::NameTaken { name: add.name.clone(), by });
        }
        operator::check_signers(&add.signers)?;
        operator::check_policy(&add.chain, add.policy, self.rules())?;
        let mut watermark = Watermark::empty(&add.chain);
        watermark.raise(&add.claim, self.rules())?;
        self.check_removal_seen(key, add)?;
        self.settings.check_rules(add.rules_needed())?;
        self.check_runs(key, add)?;
        self.check_one_protocol(add)?;
        if let Some(evidence) = &self.evidence {
            evidence.raise(key, add, &mut watermark, self.rules())?;
        }
        let mut record = new_record(add, watermark);
        record.is_starting = self.rules() >= RULES_WITH_WITNESS;
        record.freezes_by_default =
            self.rules() >= RULES_WITH_DEFAULT_FREEZE && add.chain.protocol() == crate::Protocol::Cometbft;
        self.continue_old_cluster(key, add, &mut record)?;
        self.continue_removed(key, &mut record);
        let version = record.version;
        self.insert(key, record);
        Ok(Verdict::Changed { version })
    }

    /// Answers an `AddKey` for an existing key. A copy of the command that created the record is harmless, even after
    /// the key has signed. Anything else would register the key again, which S4 forbids.
    fn repeat_add(&self, key: KeyId, existing: &KeyRecord, add: &AddKey) -> Result<Verdict, Denial> {
        let mut raised = existing.watermark.clone();
        let covered = raised.raise(&add.claim, self.rules()).is_ok() && raised == existing.watermark;
        let same =
            existing.name == add.name && *existing.signers == *add.signers && existing.policy == add.policy;
        let waits = existing.is_as_added_after_restore();
        if same && covered && (existing.state == KeyState::Active || waits) {
            // The sender expects an active key. So the refusal must say how to activate this one.
            let (stated, is_called_new) = match &self.facts {
                Some(facts) => (facts.is_stated(key, existing), facts.is_called_new(key)),
                None => (
                    existing.old_history == Some(OldHistory::Stated),
                    self.evidence.as_ref().is_some_and(|evidence| evidence.is_called_new(key)),
                ),
            };
            return match add.old_cluster {
                Some(OldCluster::Covered) if waits && !stated => Err(operator::old_history_missing(existing)),
                Some(OldCluster::Never) if is_called_new => Ok(operator::already_done(existing)),
                Some(OldCluster::Never | OldCluster::NeverNamed) if waits => {
                    Err(operator::old_history_missing(existing))
                }
                _ => Ok(operator::already_done(existing)),
            };
        }
        Err(Denial::KeyExists { name: existing.name.clone() })
    }

    fn insert(&mut self, key: KeyId, mut record: KeyRecord) {
        self.pool.share(&mut record);
        self.names.insert(&record.name, key);
        self.keys.insert(key, Box::new(record));
    }

    /// Makes a changed record share its common values with other records again.
    fn share(&mut self, key: KeyId) {
        if let Some(record) = self.keys.get_mut(&key) {
            self.pool.share(record);
        }
    }

    fn raise_rules(&mut self, subject: KeyId, expected: u32, asked: u32) -> Result<Verdict, Denial> {
        let computed = KeyId::of_cluster(self.cluster);
        if subject != computed {
            return Err(Denial::KeyIdMismatch { computed, asked: subject });
        }
        let current = self.rules();
        if asked == current {
            let (epoch, version) = (Epoch(0), u64::from(current));
            return Ok(Verdict::AlreadyDone { rule: Rule::RulesRaised, epoch, version });
        }
        if expected != current || current.checked_add(1) != Some(asked) {
            return Err(Denial::RulesMoved { current, expected, asked });
        }
        self.settings.raise_rules(asked);
        Ok(Verdict::RulesRaised { rules: asked })
    }
}

/// Decides an approval, both in the log and in a preview (R3 to R14, R17, R18, R20).
pub(crate) fn approve(
    record: &mut KeyRecord,
    context: LeaseContext,
    holder: &Holder,
    intent: &Intent,
) -> Result<Approved, Denial> {
    check_active(record)?;
    lease::check_asker(record, holder, context.epoch)?;
    signing::approve(record, context, intent)
}

/// Applies every command that changes a record, except approvals. Checks R3 to R5 where they apply.
fn change(
    record: &mut KeyRecord,
    action: &Action,
    context: impl Fn(Epoch) -> LeaseContext,
    settings: &Settings,
) -> Result<Verdict, Denial> {
    match action {
        Action::AddKey(_)
        | Action::RaiseRules { .. }
        | Action::Approve { .. }
        | Action::Remove { .. }
        | Action::SetMaintenance { .. }
        | Action::Announce { .. }
        | Action::DiscardJump { .. }
        | Action::CheckHistory
        | Action::Report { .. } => unreachable!("decided before"),
        Action::Acquire { holder, expected_epoch } => {
            check_active(record)?;
            lease::acquire(record, holder, *expected_epoch)
        }
        Action::Release { holder, epoch, give_back } => {
            lease::release(record, holder, *epoch, give_back.as_ref(), settings)
        }
        Action::Handover { expected_epoch, to, reason: _, grounds } => {
            check_active(record)?;
            lease::handover(record, to, *expected_epoch, grounds.as_ref(), settings)
        }
        Action::Reserve { holder, epoch, height, up_to_height } => {
            check_active(record)?;
            lease::check_leased(record)?;
            lease::check_holder(record, holder, *epoch)?;
            signing::reserve(record, context(*epoch), *height, *up_to_height)
        }
        Action::Freeze { expected_version, reason } => operator::freeze(record, *expected_version, reason),
        Action::Unfreeze { expected_version, reason: _ } => operator::unfreeze(record, *expected_version),
        Action::Import { expected_version, claim, jump_confirmed, reason: _ } => {
            operator::import(record, *expected_version, claim, *jump_confirmed, settings)
        }
        Action::SetPolicy { expected_version, policy, reason } => {
            operator::set_policy(record, *expected_version, *policy, reason, settings)
        }
        Action::SetAutomation { expected_version, paused, reason: _ } => {
            operator::set_automation(record, *expected_version, paused.as_ref(), settings)
        }
        Action::SetSigners { expected_version, signers, reason: _ } => {
            operator::set_signers(record, *expected_version, signers)
        }
        Action::SetPrimary { expected_version, signer, reason: _ } => {
            operator::set_primary(record, *expected_version, signer.as_ref(), settings)
        }
        Action::ExplainHeight { height } => outage::explain(record, *height, settings),
        Action::SetShare { signer, share } => split::set_share(record, signer, *share, settings),
        Action::Witness { signer, seen: _ } => witness::accept(record, signer, settings),
        Action::Retire { expected_version, reason } => operator::retire(record, *expected_version, reason),
        Action::LiftQuarantine { expected_version, attestation: _, never_in_old_cluster, lost_signers } => {
            if !lost_signers.is_empty() {
                settings.check_rules(RULES_WITH_REPORTS)?;
            }
            operator::lift_quarantine(record, *expected_version, *never_in_old_cluster, settings)
        }
    }
}

fn check_active(record: &KeyRecord) -> Result<(), Denial> {
    match &record.state {
        KeyState::Active => Ok(()),
        state => Err(Denial::NotActive { state: state.clone() }),
    }
}

fn new_record(add: &AddKey, watermark: Watermark) -> KeyRecord {
    KeyRecord {
        name: add.name.clone(),
        chain: Arc::new(add.chain.clone()),
        public_key: add.public_key.clone(),
        state: KeyState::Active,
        policy: add.policy,
        signers: Arc::from(&*add.signers),
        epoch: Epoch(0),
        holder: None,
        version: 1,
        watermark,
        window_height: None,
        automation_paused: None,
        unused: None,
        removed_version: None,
        old_history: None,
        shares: None,
        is_starting: false,
        freezes_by_default: false,
        explained_height: None,
        primary: None,
    }
}
