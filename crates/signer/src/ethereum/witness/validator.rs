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

/// The answer that counts if nodes differ. So one wrong node hides neither a slashing nor a duty.
pub(super) fn most_serious(answers: impl Iterator<Item = Validator>, epoch: u64) -> Option<Validator> {
    answers.max_by_key(|validator| (validator.is_slashed, validator.must_attest(epoch)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIVE: Validator =
        Validator { index: 1, activation_epoch: 5, exit_epoch: u64::MAX, is_slashed: false };

    #[test]
    fn one_wrong_node_hides_neither_a_slashing_nor_a_duty() {
        let pending = Validator { activation_epoch: 11, ..ACTIVE };
        let exited = Validator { exit_epoch: 10, ..ACTIVE };
        let exiting = Validator { exit_epoch: 11, ..ACTIVE };
        let slashed = Validator { is_slashed: true, ..exited };
        let all = [pending, ACTIVE, exiting, exited, slashed];
        assert_eq!(
            all.map(|it| it.standing(10).label()),
            ["pending", "active", "exiting", "exited", "slashed"]
        );

        for other in all {
            for order in [[0, 1], [1, 0]] {
                let with =
                    |true_one| most_serious(order.map(|at| [true_one, other][at]).into_iter(), 10).unwrap();
                assert!(with(slashed).is_slashed);
                assert!(with(ACTIVE).must_attest(10) || other.is_slashed, "{other:?}");
            }
        }
    }
}
