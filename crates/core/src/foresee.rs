//! Previews the answer to an approval request with the code that also decides in the log. A preview changes and
//! approves nothing. The next command may change the answer.

use crate::book;
use crate::denial::Denial;
use crate::ids::{ClusterId, Holder, KeyId, LogPosition};
use crate::intent::{Intent, Judgement};
use crate::key::KeyRecord;
use crate::rule_version::OldRules;
use crate::signing::LeaseContext;
use crate::verdict::Approval;

/// The expected answer to a request about one payload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Foreseen {
    /// The answer by all rules, for the key as it is now.
    pub now: Result<Approval, Denial>,
    /// The answer of the approval record alone: as if the key were active, without a window, and the holder asked.
    pub by_record: Result<Approval, Denial>,
}

impl KeyRecord {
    /// The answer that `holder` would get now. The request uses the current lease epoch, or no lease if the key is
    /// shared.
    pub fn foresee(&self, cluster: ClusterId, key: KeyId, holder: &Holder, intent: &Intent) -> Foreseen {
        let at = LogPosition { log_index: 0, item: 0 };
        let asked = LeaseContext { cluster, key, epoch: self.epoch_to_ask(), at, old: OldRules::none() };
        let approved = book::approve(&mut self.clone(), asked, holder, intent);
        let now = approved.map(|approved| approved.approval);
        let policy = self.policy_from(self.watermark.height());
        let by_record = match self.watermark.judge(intent, self.epoch, policy, OldRules::none()) {
            Ok(Judgement::Advance) => Ok(Approval::Fresh),
            Ok(Judgement::Repeat(_)) => Ok(Approval::Repeat),
            Err(denial) => Err(denial),
        };
        Foreseen { now, by_record }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Epoch;
    use crate::invariant::tests::{holder, precommit, record, record_with_window};
    use crate::key::KeyState;
    use crate::rule::Rule;

    const CLUSTER: ClusterId = ClusterId([1; 16]);

    fn rule(foreseen: &Result<Approval, Denial>) -> Rule {
        match foreseen {
            Ok(Approval::Fresh) => Rule::Advance,
            Ok(Approval::Repeat) => Rule::Repeat,
            Err(denial) => denial.rule(),
        }
    }

    fn foreseen(record: &KeyRecord, who: u8, intent: &Intent) -> (Rule, Rule) {
        let foreseen = record.foresee(CLUSTER, record.id(), &holder(who), intent);
        (rule(&foreseen.now), rule(&foreseen.by_record))
    }

    /// The sample record is at height 105, and process 1 is its holder.
    #[test]
    fn every_rule_in_the_way_is_foreseen_in_the_order_of_the_rules() {
        let frozen =
            KeyRecord { state: KeyState::Frozen { reason: crate::invariant::tests::reason() }, ..record() };
        let free = KeyRecord { holder: None, ..record() };
        for (what, record, who, intent, expected) in [
            ("the next height", record(), 1, precommit(106, 1), (Rule::Advance, Rule::Advance)),
            ("an old height", record(), 1, precommit(101, 1), (Rule::NoRegression, Rule::NoRegression)),
            ("below the floor", record(), 1, precommit(50, 1), (Rule::AboveFloor, Rule::AboveFloor)),
            ("another holder", record(), 2, precommit(106, 1), (Rule::HolderMatches, Rule::Advance)),
            ("nobody holds it", free, 1, precommit(106, 1), (Rule::HolderMatches, Rule::Advance)),
            ("frozen, and old", frozen, 2, precommit(101, 1), (Rule::KeyActive, Rule::NoRegression)),
            ("a window", record_with_window(), 1, precommit(106, 1), (Rule::WindowRespected, Rule::Advance)),
        ] {
            let before = record.clone();
            assert_eq!(foreseen(&record, who, &intent), expected, "{what}");
            assert_eq!(record, before, "{what}: nothing changes");
        }
    }

    #[test]
    fn what_is_foreseen_is_what_the_log_decides() {
        for (height, block, who) in
            (98..=108).flat_map(|height| [(height, 1, 1), (height, 2, 1), (height, 1, 2)])
        {
            let (record, intent) = (record(), precommit(height, block));
            let asked = LeaseContext {
                cluster: CLUSTER,
                key: record.id(),
                epoch: Epoch(3),
                at: LogPosition { log_index: 9, item: 0 },
                old: OldRules::none(),
            };
            let decided = book::approve(&mut record.clone(), asked, &holder(who), &intent);
            let foreseen = record.foresee(CLUSTER, record.id(), &holder(who), &intent).now;
            assert_eq!(foreseen, decided.map(|approved| approved.approval), "{height} {block} {who}");
        }
    }
}
