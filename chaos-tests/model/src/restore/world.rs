//! One state of the model of restores, and its two properties.

use super::RestoreSetting;
use super::steps::Step;
use crate::setting::reason;
use interlock_core::cometbft::{self, ClaimedMessage, CometbftClaim, CometbftIntent, Position, Timestamp};
use interlock_core::command::AddKey;
use interlock_core::{
    Action, Book, ChainIdentity, Claim, ClusterId, Command, Digest, Holder, Incarnation, Intent, KeyId,
    KeyRecord, LocalHistory, LogPosition, Policy, PublicKey, SignerId, StateName,
};
use std::str::FromStr;
use std::sync::{Arc, LazyLock};

/// The heights between two signatures, and the limit of R13.
pub(super) const STRIDE: u64 = 100;
pub(super) const FIRST_CLUSTER: ClusterId = ClusterId([0; 16]);
const SIGNED_BLOCK: Digest = Digest([1; 32]);

pub(super) static SIGNERS: LazyLock<[SignerId; 3]> = LazyLock::new(|| ["alpha", "beta", "gamma"].map(text));
pub(super) static ADD_KEY: LazyLock<AddKey> = LazyLock::new(|| {
    let Ok(public_key) = PublicKey::new(&[1]) else { unreachable!("one byte is a public key") };
    AddKey {
        name: text("val"),
        chain: ChainIdentity::Cometbft(text("chain")),
        public_key,
        signers: SIGNERS[..2].to_vec(),
        claim: floor(0),
        policy: Policy { max_jump_heights: STRIDE, ..Policy::default() },
        removed_version: None,
        old_cluster: None,
    }
});
pub(super) static KEY: LazyLock<KeyId> = LazyLock::new(|| KeyId::of(&ADD_KEY.chain, &ADD_KEY.public_key));

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct World {
    /// What can still happen.
    pub(super) left: RestoreSetting,
    pub(super) book: Book,
    pub(super) backup: Arc<Book>,
    /// One for each signer that the key really has. `None`: it is lost.
    pub(super) directories: Vec<Option<Directory>>,
    /// The truth: the key has signed each multiple of [`STRIDE`] up to here, where the chain has halted.
    pub(super) height: u64,
    /// Each signer still has its first directory, as it left it.
    pub(super) is_intact: bool,
    /// A statement, an import or a new directory may have excluded the last vote.
    pub(super) has_floor: bool,
    /// The operator has taken the lost signers off the key in this cluster.
    pub(super) has_removed: bool,
}

/// A local watermark.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Directory {
    pub(super) clusters: Vec<ClusterId>,
    pub(super) claim: Claim,
    /// It has reported to the present cluster. Signers of older releases then print an import of their position.
    pub(super) has_reported: bool,
}

impl Directory {
    pub(super) fn new(cluster: ClusterId, height: u64) -> Self {
        Self { clusters: vec![cluster], claim: floor(height), has_reported: false }
    }

    pub(super) fn history(&self) -> LocalHistory {
        LocalHistory { claim: self.claim.clone(), clusters: self.clusters.clone() }
    }
}

impl World {
    pub(super) fn new(setting: RestoreSetting) -> Self {
        let mut world = Self {
            left: setting,
            book: Book::new(FIRST_CLUSTER).with_newest_rules(),
            backup: Arc::new(Book::new(FIRST_CLUSTER)),
            directories: vec![Some(Directory::new(FIRST_CLUSTER, 0)); 2],
            height: 0,
            is_intact: true,
            has_floor: false,
            has_removed: false,
        };

        let without_key = world.book.clone();
        assert!(world.apply(Action::AddKey(ADD_KEY.clone())));
        world.backup = Arc::new(if setting.is_key_late { without_key } else { world.book.clone() });
        world
    }

    pub(super) fn record(&self) -> Option<&KeyRecord> {
        self.book.key(*KEY)
    }

    pub(super) fn version(&self) -> u64 {
        self.record().map_or(0, |record| record.version)
    }

    pub(super) fn is_in(&self, state: StateName) -> bool {
        self.record().is_some_and(|record| record.state.name() == state)
    }

    pub(super) fn is_pinned(&self, signer: usize) -> bool {
        self.directories[signer]
            .as_ref()
            .is_some_and(|directory| directory.clusters.last() == Some(&self.book.cluster()))
    }

    /// Returns whether the command was accepted.
    pub(super) fn apply(&mut self, action: Action) -> bool {
        self.apply_to(*KEY, action)
    }

    pub(super) fn apply_to(&mut self, key: KeyId, action: Action) -> bool {
        let command = Command { cluster: self.book.cluster(), key, action };
        !self.book.apply(LogPosition { log_index: 1, item: 0 }, &command).is_denied()
    }

    pub(super) fn import(&mut self, claim: Claim) -> bool {
        self.apply(Action::Import {
            expected_version: self.version(),
            claim,
            jump_confirmed: true,
            reason: reason(),
        })
    }

    /// The first registered signer asks. The rule does not depend on the holder, and this merges states.
    fn approves(&mut self, height: u64, payload: Digest) -> bool {
        let Some(record) = self.record() else { return false };
        let holder = Holder { signer: record.signers[0].clone(), incarnation: Incarnation([1; 16]) };
        if record.holder.is_none() {
            self.apply(Action::Acquire { holder: holder.clone(), expected_epoch: record.epoch });
        }

        let Some(epoch) = self.record().map(|record| record.epoch) else { return false };
        let timestamp = Timestamp { seconds: 1, nanos: 0 };
        let intent =
            CometbftIntent { position: prevote(height), block: None, payload, timestamp, node: text("node") };
        self.apply(Action::Approve { holder, epoch, intent: Intent::Cometbft(intent) })
    }

    pub(super) fn sign(&mut self, signer: usize) -> bool {
        self.height += STRIDE;
        if let Some(directory) = &mut self.directories[signer] {
            directory.claim = mark(self.height, Some(SIGNED_BLOCK));
        }
        self.approves(self.height, SIGNED_BLOCK)
    }

    pub(super) fn approves_conflict(&self) -> bool {
        let mut signed = (1..=self.height / STRIDE).map(|number| number * STRIDE);
        self.is_in(StateName::Active) && signed.any(|height| self.clone().approves(height, Digest([2; 32])))
    }

    /// Follows the manual from this state.
    pub(super) fn signs_again(mut self) -> bool {
        if !self.is_in(StateName::Active) {
            if self.record().is_none() {
                self.take(Step::Add(None));
            }
            self.take(Step::RegisterAll);
            for signer in 0..self.directories.len() {
                if self.directories[signer].is_some() && !self.is_pinned(signer) {
                    self.take(Step::Enroll(signer));
                }
            }
            while self.take(Step::DecideJump) {}

            // A refused lift names the height that an import must pass.
            self.take(Step::Lift { declares_lost: true });
            if !self.is_intact && !self.is_in(StateName::Active) {
                self.import(floor(self.height + STRIDE / 2));
                self.take(Step::Lift { declares_lost: true });
            }
        }

        let must_repeat = self.is_intact && !self.has_floor && self.height > 0;
        (!must_repeat || self.approves(self.height, SIGNED_BLOCK)) && self.sign(0)
    }
}

fn text<T: FromStr>(text: &str) -> T {
    let Ok(parsed) = text.parse() else { unreachable!("{text} is a valid name") };
    parsed
}

fn prevote(height: u64) -> Position {
    Position { height, round: 0, step: cometbft::Step::Prevote }
}

pub(super) fn floor(height: u64) -> Claim {
    Claim::Cometbft(CometbftClaim::floor(height))
}

pub(super) fn mark(height: u64, pending: Option<Digest>) -> Claim {
    let signed = Some(ClaimedMessage { pending, ..ClaimedMessage::at(prevote(height)) });
    Claim::Cometbft(CometbftClaim { floor_height: 0, signed })
}
