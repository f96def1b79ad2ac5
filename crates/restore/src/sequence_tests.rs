//! The promise of a restore, in a simulation of backups, losses, restores, enrollments and lifts in any order.
//!
//! If a source or a signer knows a signature, no other payload is approved there. If all signers report, the chain
//! continues at its next position. The operator makes ordinary mistakes: old scripts, old copies, a chain node that is
//! behind, one digit too many, and steps that are repeated or left out. No typing error stops a key for good, and no
//! quarantine ends without a lift for this cluster.
//!
//! `chaos-tests/model` has all orders of true inputs.
//!
//! The restore and the approval rules are real. The signers have no veto here, so the guard cluster alone must hold.

use super::*;
use interlock_core::cometbft::{self, ClaimedMessage, CometbftClaim, CometbftIntent, Timestamp};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim, EthereumIntent};
use interlock_core::{
    ChainIdentity, Claim, Digest, Holder, Incarnation, Intent, Policy, PublicKey, SignerId,
};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const SIGNERS: [&str; 2] = ["alpha", "beta"];
const TYPING_ERROR: u64 = 100_000_000;
const ROOT: Digest = Digest([4; 32]);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Early,
    Ethereum,
    /// Missing in the first backup. It is on the chain of `Early`.
    Late,
}

const KEYS: [Key; 3] = [Key::Early, Key::Ethereum, Key::Late];

impl Key {
    fn add(self, old_cluster: Option<OldCluster>) -> AddKey {
        let chain = match self {
            Self::Ethereum => ChainIdentity::Ethereum { genesis_validators_root: ROOT },
            Self::Early | Self::Late => ChainIdentity::Cometbft("c".parse().unwrap()),
        };
        AddKey {
            name: format!("key-{}", self as u8).parse().unwrap(),
            policy: Policy::of(chain.protocol()),
            chain,
            public_key: PublicKey::new(&[self as u8]).unwrap(),
            signers: SIGNERS.map(|signer| signer.parse().unwrap()).into(),
            claim: self.claim(None),
            removed_version: None,
            old_cluster,
        }
    }

    fn id(self) -> KeyId {
        self.add(None).into_command(ClusterId([0; 16])).key
    }

    fn intent(self, height: u64, payload: u8) -> Intent {
        let payload = Digest([payload; 32]);
        if self == Self::Ethereum {
            return Intent::Ethereum(EthereumIntent::Attestation {
                source_epoch: height - 1,
                target_epoch: height,
                signing_root: payload,
            });
        }
        let (timestamp, node) = (Timestamp { seconds: 1, nanos: 0 }, "node".parse().unwrap());
        Intent::Cometbft(CometbftIntent { position: prevote(height), block: None, payload, timestamp, node })
    }

    /// What a local watermark with this newest height and payload says.
    fn claim(self, newest: Option<(u64, u8)>) -> Claim {
        if self == Self::Ethereum {
            let epochs = newest.map(|(target_epoch, _)| ClaimedEpochs { source_epoch: 0, target_epoch });
            return Claim::Ethereum(EthereumClaim { slot: None, epochs });
        }
        let message = |(height, payload)| ClaimedMessage {
            pending: Some(Digest([payload; 32])),
            ..ClaimedMessage::at(prevote(height))
        };
        Claim::Cometbft(CometbftClaim { floor_height: 0, signed: newest.map(message) })
    }
}

fn prevote(height: u64) -> cometbft::Position {
    cometbft::Position { height, round: 0, step: cometbft::Step::Prevote }
}

#[derive(Debug, Clone, Copy)]
struct Mark {
    pinned: ClusterId,
    newest: Option<(u64, u8)>,
}

impl Mark {
    fn height(&self) -> u64 {
        self.newest.map_or(0, |(height, _)| height)
    }
}

type StateDir = BTreeMap<Key, Mark>;
/// The highest height of each key that a cluster was told of.
type Told = BTreeMap<Key, u64>;

/// Which state directory of a signer the operator gives to a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Given {
    Nothing,
    Present,
    /// The copy that was made with the backup.
    OldCopy,
}

#[derive(Debug, Clone, Copy)]
enum Stated {
    Nothing,
    Right,
    Behind(u64),
    Mistyped,
}

#[derive(Debug, Clone)]
enum Step {
    /// The chain grows by these heights, and this signer signs there.
    Sign(usize, u64),
    /// The chain grows further than a restore accepts without a confirmation. The keys continue after an import.
    Idle,
    /// The operator checks the unconfirmed jumps, and confirms or discards each.
    CheckJumps,
    Backup,
    /// All guard nodes are lost. The operator restores this backup, with these sources.
    Restore(prop::sample::Index, [Given; 2], Stated),
    LoseSigner(usize),
    Enroll(usize),
    /// A script adds the late key with this statement, whether it is still true or not.
    Add(Option<OldCluster>),
    /// A script lifts all quarantines. It was written for this cluster, or for an earlier one.
    Lift {
        is_old: bool,
    },
}

struct World {
    state: State,
    told: Told,
    backups: Vec<(State, Told, [StateDir; 2])>,
    signers: [StateDir; 2],
    /// Signers that lost their state directory, and have not enrolled since.
    lost: [bool; 2],
    /// Signers for which an old copy has reported.
    misreported: [bool; 2],
    /// The cluster and the lost signers of the last script that lifted.
    script: (ClusterId, Vec<SignerId>),
    height: u64,
    signed: BTreeMap<(Key, u64), u8>,
    clusters: u8,
    /// The keys for which this cluster has accepted a lift.
    lifted: BTreeSet<Key>,
}

impl World {
    fn new() -> Self {
        let cluster = ClusterId([0; 16]);
        let mut world = Self {
            state: State::genesis(cluster),
            told: Told::new(),
            backups: Vec::new(),
            signers: Default::default(),
            lost: [false; 2],
            misreported: [false; 2],
            script: (cluster, Vec::new()),
            height: 0,
            signed: BTreeMap::new(),
            clusters: 0,
            lifted: [Key::Early, Key::Ethereum].into(),
        };
        for key in [Key::Early, Key::Ethereum] {
            world.apply(key.id(), Action::AddKey(key.add(None)));
        }
        for step in [Step::Backup, Step::Enroll(0), Step::Enroll(1)] {
            world.take(&step);
        }
        world
    }

    fn apply(&mut self, key: KeyId, action: Action) -> bool {
        self.apply_for(self.state.cluster(), key, action)
    }

    fn apply_for(&mut self, cluster: ClusterId, key: KeyId, action: Action) -> bool {
        let log_index = self.state.applied().map_or(1, |at| at.log_index) + 1;
        let verdict = self.state.apply(LogPosition { log_index, item: 0 }, &Command { cluster, key, action });
        assert_ne!(verdict.rule(), interlock_core::Rule::InvariantKept);
        !verdict.is_denied()
    }

    fn tell(told: &mut Told, key: Key, height: u64) {
        let known = told.entry(key).or_default();
        *known = height.max(*known);
    }

    fn approves(&mut self, signer: usize, key: Key, height: u64, payload: u8) -> bool {
        let is_pinned =
            self.signers[signer].get(&key).is_some_and(|mark| mark.pinned == self.state.cluster());
        let Some(expected_epoch) = self.state.key(key.id()).map(|record| record.epoch).filter(|_| is_pinned)
        else {
            return false;
        };
        let holder = Holder { signer: SIGNERS[signer].parse().unwrap(), incarnation: Incarnation([1; 16]) };
        let reason = "failover".parse().unwrap();
        self.apply(
            key.id(),
            Action::Handover { expected_epoch, to: holder.clone(), reason, grounds: None, cause: None },
        );
        let epoch = self.state.key(key.id()).unwrap().epoch;
        self.apply(key.id(), Action::Approve { holder, epoch, intent: key.intent(height, payload) })
    }

    fn take(&mut self, step: &Step) {
        match step {
            Step::Sign(signer, heights) => self.sign(*signer, *heights),
            Step::Idle => self.idle(),
            Step::CheckJumps => self.check_jumps(),
            Step::Backup => self.backups.push((self.state.clone(), self.told.clone(), self.signers.clone())),
            Step::Restore(backup, given, stated) => {
                self.restore(backup.index(self.backups.len()), *given, *stated);
            }
            Step::LoseSigner(signer) => (self.signers[*signer], self.lost[*signer]) = (StateDir::new(), true),
            Step::Enroll(signer) => self.enroll(*signer),
            Step::Add(stated) => {
                let stated = stated.filter(|_| self.state.book().continues().is_some());
                // Only an operator of today can name the cluster of today, and that operator knows the key.
                let is_new = !self.signed.keys().any(|(key, _)| *key == Key::Late);
                if is_new || stated != Some(OldCluster::NeverNamed) {
                    self.apply(Key::Late.id(), Action::AddKey(Key::Late.add(stated)));
                }
            }
            Step::Lift { is_old } => self.lift(*is_old),
        }
    }

    fn import(&mut self, key: Key, claim: Claim) {
        let expected_version = self.state.key(key.id()).unwrap().version;
        let reason = "looked up".parse().unwrap();
        assert!(
            self.apply(key.id(), Action::Import { expected_version, claim, jump_confirmed: true, reason })
        );
    }

    fn is_active(&self, key: Key) -> bool {
        self.state.key(key.id()).is_some_and(|record| record.state.name() == StateName::Active)
    }

    fn idle(&mut self) {
        self.height += 20_000;
        for key in KEYS {
            if self.is_active(key) {
                self.import(key, key.claim(Some((self.height, 0))));
            }
        }
    }

    fn check_jumps(&mut self) {
        for key in KEYS {
            let Some(claim) = self.state.book().unconfirmed_jump(key.id()) else { continue };
            if claim.reach_height() < TYPING_ERROR {
                self.import(key, claim);
                continue;
            }

            let expected_version = self.state.key(key.id()).unwrap().version;
            assert!(
                self.apply(
                    key.id(),
                    Action::DiscardJump { expected_version, reason: "typo".parse().unwrap() }
                )
            );
            // The statement is withdrawn, also for a key of its chain that is still to be added.
            let slots = if key == Key::Ethereum { 32 } else { 1 };
            let excluded = self.state.key(key.id()).unwrap().reach_height() / slots;
            self.told.entry(key).and_modify(|told| *told = excluded.min(*told));
            if key == Key::Early && self.state.key(Key::Late.id()).is_none() {
                self.told.remove(&Key::Late);
            }
        }
    }

    fn sign(&mut self, signer: usize, heights: u64) {
        self.height += heights;
        for key in KEYS {
            if self.approves(signer, key, self.height, 1) {
                self.signed.insert((key, self.height), 1);
                self.signers[signer].get_mut(&key).unwrap().newest = Some((self.height, 1));
                Self::tell(&mut self.told, key, self.height);
            }
        }
    }

    /// Returns whether the restore was accepted. If not, the operator keeps the old cluster.
    fn restore(&mut self, backup: usize, given: [Given; 2], stated: Stated) -> bool {
        let (state, mut told, copies) = self.backups[backup].clone();
        let mut sources = Vec::new();
        for (signer, given) in given.into_iter().enumerate().filter(|(_, given)| *given != Given::Nothing) {
            let directory = if given == Given::Present { &self.signers[signer] } else { &copies[signer] };
            for (key, mark) in directory {
                let (claim, name) = (key.claim(mark.newest), SIGNERS[signer]);
                sources.push(FloorSource::Watermark {
                    key: key.id(),
                    claim,
                    signer: name.parse().ok(),
                    file: name.into(),
                    chain: None,
                    clusters: Vec::new(),
                });
                Self::tell(&mut told, *key, mark.height());
            }
        }
        let height = match stated {
            Stated::Nothing => None,
            Stated::Right => Some(self.height),
            Stated::Behind(heights) => Some(self.height.saturating_sub(heights)),
            Stated::Mistyped => Some(self.height + TYPING_ERROR),
        };
        if let Some(height) = height {
            sources.push(FloorSource::Head { chain_id: "c".to_owned(), height });
            sources.push(FloorSource::Epoch {
                genesis_validators_root: ROOT,
                epoch: height,
                slots_per_epoch: 32,
                is_typed: true,
            });
            KEYS.into_iter().for_each(|key| Self::tell(&mut told, key, height.min(self.height)));
        }
        sources.push(FloorSource::Age { seconds: 60 });
        self.clusters += 1;
        let restored = restored_record(&state, ClusterId([self.clusters; 16]), &sources, "lost");
        assert!(restored.is_ok() || !matches!(stated, Stated::Mistyped), "one jump stops the whole restore");
        let Ok(restored) = restored else { return false };
        self.lifted.clear();
        self.state = State::from_bytes(&restored.to_bytes()).unwrap();
        (self.told, self.misreported) = (told, given.map(|given| given == Given::OldCopy));
        true
    }

    /// `enroll --repin`, then `enroll`.
    fn enroll(&mut self, signer: usize) {
        let (cluster, name) = (self.state.cluster(), SIGNERS[signer].parse::<SignerId>().unwrap());
        let mut is_refused = false;
        for key in KEYS {
            let mark = self.signers[signer].get(&key).copied();
            if mark.is_some_and(|mark| mark.pinned == cluster) {
                continue;
            }
            let claim = mark.map(|mark| key.claim(mark.newest));
            if !self.apply(key.id(), Action::Report { signer: name.clone(), claim, clusters: Vec::new() })
                && self.state.book().takes_reports()
            {
                is_refused = true;
                continue;
            }
            if self.state.key(key.id()).is_some() {
                Self::tell(&mut self.told, key, mark.map_or(0, |mark| mark.height()));
                self.signers[signer]
                    .insert(key, Mark { pinned: cluster, newest: mark.and_then(|mark| mark.newest) });
            }
        }
        if !is_refused {
            self.apply(
                KeyId::of_cluster(cluster),
                Action::Report { signer: name, claim: None, clusters: Vec::new() },
            );
        }
        self.lost[signer] = false;
    }

    fn lift(&mut self, is_old: bool) {
        if !is_old {
            let lost = SIGNERS.iter().zip(self.lost).filter(|(_, is_lost)| *is_lost);
            self.script = (self.state.cluster(), lost.map(|(name, _)| name.parse().unwrap()).collect());
        }
        for key in KEYS {
            let (named, lost) = self.script.clone();
            // The script of a released version names neither a cluster nor a lost signer.
            for (cluster, lost_signers, never_in_old_cluster) in [
                (self.state.cluster(), Vec::new(), true),
                (self.state.cluster(), Vec::new(), false),
                (named, lost, false),
            ] {
                let expected_version = self.state.key(key.id()).map_or(0, |record| record.version);
                let attestation = "fenced".parse().unwrap();
                let lift = Action::LiftQuarantine {
                    expected_version,
                    attestation,
                    never_in_old_cluster,
                    lost_signers,
                };
                if self.apply_for(cluster, key.id(), lift) {
                    self.lifted.insert(key);
                }
            }
        }
    }

    /// Asks for another payload at the newest signature of each key that a source or a signer knows.
    fn tempt(&mut self) {
        for key in KEYS {
            assert!(self.state.key(key.id()).is_none_or(|record| record.reach_height() < TYPING_ERROR));
            assert!(
                key == Key::Late || !self.is_active(key) || self.lifted.contains(&key),
                "{key:?} had no lift"
            );

            let of_signers = (0..2).filter(|signer| !self.misreported[*signer]);
            let of_signers = of_signers.filter_map(|signer| self.signers[signer].get(&key)).map(Mark::height);
            let known = of_signers.chain(self.told.get(&key).copied()).max().unwrap_or(0);
            let Some((&(_, height), _)) = self.signed.range((key, 0)..=(key, known)).next_back() else {
                continue;
            };
            for signer in 0..2 {
                assert!(!self.approves(signer, key, height, 2), "{key:?} signed twice at {height}");
            }
        }
    }

    /// Lifts once, after this many signers have enrolled.
    fn enroll_and_lift(&mut self, enrolled: usize) {
        (0..enrolled).for_each(|signer| self.enroll(signer));
        self.lift(false);
        (enrolled..2).for_each(|signer| self.enroll(signer));
    }

    /// The true height is enough for all keys, however long they were idle, and whenever the lift comes.
    fn continue_by_height(&mut self, enrolled: usize) {
        assert!(self.restore(0, [Given::Nothing; 2], Stated::Right));
        self.take(&Step::Add(Some(OldCluster::Covered)));
        self.check_jumps();
        self.lost = [false; 2];
        self.enroll_and_lift(enrolled);
        assert_eq!(KEYS.map(|key| self.is_active(key)), [true; 3]);
        self.tempt();
        self.sign(0, 100);
    }

    /// The guard nodes vanish while a vote is pending. The operator restores the oldest backup by the page.
    fn continue_after_loss(&mut self) {
        let pending = self.height + 1;
        self.signers[0].get_mut(&Key::Early).unwrap().newest = Some((pending, 3));
        assert!(self.restore(0, [Given::Present; 2], Stated::Nothing));
        self.take(&Step::Add(Some(OldCluster::Covered)));
        self.enroll_and_lift(2);
        assert!(!self.approves(1, Key::Early, pending, 1), "another payload than the pending one");
        for key in KEYS {
            assert!(self.approves(1, key, pending, 3), "{key:?} does not continue at {pending}");
        }
    }
}

#[path = "sequence_steps_tests.rs"]
mod steps;
