//! The model of restores: the real rule (R39), and beside it the truth about what one key has signed.
//!
//! The operator uses each option in any order, and runs each import that a signer prints. The operator says nothing
//! false, but may mistype a height, which is then discarded. Two properties hold in each state:
//!
//! - *True inputs never give a conflict.* The cluster alone refuses another block at each signed height, as a halted
//!   chain would ask for it. Signers have no veto here.
//! - *Each key can sign again.* The steps of the manual lead to a signature. If no directory is lost, they need no
//!   statement, and the key repeats its last vote.
//!
//! One signature after a backup is within R13, and two are not: then the backup is old. An outdated directory breaks an
//! assumption of `SAFETY.md`, so it appears only where the backup can show that.

mod steps;
mod world;

use crate::worlds::Size;
use stateright::{Checker, HasDiscoveries, Model, Property};
use steps::Step;
use world::World;

const NO_CONFLICT: &str = "true inputs never give a conflict";
const SIGNS_AGAIN: &str = "each key can sign again";

/// A world: how often each thing can happen.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct RestoreSetting {
    pub name: &'static str,
    /// The operator states height 1 for the chain. The model must then find a conflict.
    pub has_false_statements: bool,
    /// The first backup lacks the key.
    is_key_late: bool,
    signatures: u8,
    /// Besides the one at the start.
    backups: u8,
    restores: u8,
    lost_directories: u8,
    /// All directories return from snapshots of their first day.
    rollbacks: u8,
    /// The key gets a third signer in the first cluster.
    late_signers: u8,
    /// The operator takes a lost signer off the key.
    removed_signers: u8,
    /// Statements about the key alone, about the past, far ahead, or mistyped.
    rare_statements: u8,
}

impl RestoreSetting {
    const PLAIN: Self = Self {
        name: "",
        has_false_statements: false,
        is_key_late: false,
        signatures: 1,
        backups: 0,
        restores: 1,
        lost_directories: 1,
        rollbacks: 0,
        late_signers: 0,
        removed_signers: 0,
        rare_statements: 0,
    };
    pub const OLD_BACKUP: Self =
        Self { name: "an old backup and a lost signer", signatures: 3, ..Self::PLAIN };
    const LATE_KEY: Self =
        Self { name: "a key newer than the backup", is_key_late: true, signatures: 2, ..Self::PLAIN };
    const LATE_SIGNER: Self = Self { name: "a signer newer than the backup", late_signers: 1, ..Self::PLAIN };
    const OUTDATED: Self = Self {
        name: "outdated directories",
        signatures: 2,
        backups: 1,
        rollbacks: 1,
        lost_directories: 0,
        ..Self::PLAIN
    };
    const OPTIONS: Self =
        Self { name: "rare options", rare_statements: 1, removed_signers: 1, ..Self::PLAIN };
    const TWICE: Self = Self { name: "two restores of one backup", restores: 2, ..Self::PLAIN };
    const IN_A_ROW: Self = Self {
        name: "a restore of a restored cluster, with a late key",
        is_key_late: true,
        restores: 2,
        backups: 1,
        ..Self::PLAIN
    };

    #[must_use]
    pub fn all(size: Size) -> Vec<Self> {
        let mut all = vec![
            Self::OLD_BACKUP,
            Self::LATE_KEY,
            Self::LATE_SIGNER,
            Self::OUTDATED,
            Self::OPTIONS,
            Self::TWICE,
        ];
        if size == Size::Large {
            all.iter_mut().for_each(|setting| setting.signatures += 1);
            all.push(Self::IN_A_ROW);
        }
        all
    }
}

/// What an exploration found. It ends at the first violation.
#[derive(Clone, Debug)]
pub struct RestoreOutcome {
    pub unique_states: usize,
    /// The fewest steps to a state that approves a conflict.
    pub conflict: Option<String>,
    /// The fewest steps to a state in which the manual does not help.
    pub stuck: Option<String>,
}

struct Restores(RestoreSetting);

impl Model for Restores {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World::new(self.0)]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        world.possible_steps(steps);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        next.take(step).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NO_CONFLICT, |_, world: &World| !world.approves_conflict()),
            Property::always(SIGNS_AGAIN, |_, world: &World| {
                world.left.has_false_statements || world.clone().signs_again()
            }),
        ]
    }
}

#[must_use]
pub fn check_restore(setting: RestoreSetting) -> RestoreOutcome {
    let checker = Restores(setting).checker().threads(1).finish_when(HasDiscoveries::Any).spawn_bfs().join();
    let steps_to = |name| checker.discovery(name).map(|path| format!("{:?}", path.into_actions()));
    RestoreOutcome {
        unique_states: checker.unique_state_count(),
        conflict: steps_to(NO_CONFLICT),
        stuck: steps_to(SIGNS_AGAIN),
    }
}
