//! The life of a validator, as beacon nodes show it. Pure.

use interlock_health::Standing;
use interlock_messages::ethereum::EthereumEpoch;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Validator {
    pub(super) index: u64,
    pub(super) activation_epoch: u64,
    pub(super) exit_epoch: u64,
    pub(super) is_slashed: bool,
}

impl Validator {
    pub(super) fn must_attest(&self, epoch: u64) -> bool {
        (self.activation_epoch..self.exit_epoch).contains(&epoch)
    }

    pub(super) fn standing(&self, epoch: u64) -> Standing {
        if self.is_slashed {
            Standing::Slashed
        } else if epoch < self.activation_epoch {
            Standing::Pending
        } else if epoch >= self.exit_epoch {
            Standing::Exited
        } else if self.exit_epoch == EthereumEpoch::NEVER.0 {
            Standing::Active
        } else {
            Standing::Exiting
        }
    }
}

/// The standing that counts, of what the sound nodes show. `None` is a key without a deposit.
///
/// Most nodes decide. In a tie, a duty wins, so that one wrong node does not hide it.
pub(super) fn most_shown(answers: &[Option<Validator>], epoch: u64) -> Option<Standing> {
    let standings = answers.iter().map(|answer| answer.map_or(Standing::Pending, |it| it.standing(epoch)));
    standings.clone().max_by_key(|standing| {
        let count = standings.clone().filter(|other| other == standing).count();
        (count, matches!(standing, Standing::Active | Standing::Exiting), *standing != Standing::Pending)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIVE: Validator =
        Validator { index: 1, activation_epoch: 5, exit_epoch: u64::MAX, is_slashed: false };

    #[test]
    fn one_wrong_node_hides_no_duty_and_two_nodes_outvote_it() {
        let pending = Validator { activation_epoch: 11, ..ACTIVE };
        let exited = Validator { exit_epoch: 10, ..ACTIVE };
        let exiting = Validator { exit_epoch: 11, ..ACTIVE };
        let slashed = Validator { is_slashed: true, ..exited };
        let all = [pending, ACTIVE, exiting, exited, slashed];
        assert_eq!(
            all.map(|it| it.standing(10).label()),
            ["pending", "active", "exiting", "exited", "slashed"]
        );

        for wrong in all[..4].iter().copied().map(Some).chain([None]) {
            for answers in [[wrong, Some(ACTIVE)], [Some(ACTIVE), wrong]] {
                assert!(matches!(most_shown(&answers, 10), Some(Standing::Active | Standing::Exiting)));
            }
            for right in all {
                assert_eq!(most_shown(&[Some(right), Some(right), wrong], 10), Some(right.standing(10)));
            }
        }
    }
}
