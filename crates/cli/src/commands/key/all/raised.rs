//! Checks whether a frozen key was raised since it was frozen.
//!
//! The record of a key has its newest positions, not those at the time of the freeze. The audit trail has both: first
//! the approvals, then the freeze, then the imports. Invariant: if the trail does not show it, the key counts as not
//! raised.

use super::CONCURRENT_KEYS;
use crate::base::error::CliError;
use futures::{StreamExt as _, stream};
use interlock_client::{OperatorClient, OperatorError};
use interlock_history::trail::attested_when_frozen;
use interlock_node::stored_record_from_wire;
use interlock_proto::{ethereum_record_from_wire, key_id, v1};

/// Audit records of each key that are usually enough: an import, the freeze, and the last attestation before it.
const RECORDS: u32 = 8;
/// Audit records that are requested if those were not enough, for example after many refused requests.
const RECORDS_MAX: u32 = 1_000;

/// The keys that an import raised since they were frozen, and the others.
type Split = (Vec<v1::Key>, Vec<v1::Key>);

pub(super) async fn split_raised(client: &OperatorClient, keys: Vec<v1::Key>) -> Result<Split, CliError> {
    let answers = stream::iter(&keys).map(|key| was_raised(client, key));
    let answers = answers.buffered(CONCURRENT_KEYS).collect().await;
    split_answers(keys, answers)
}

fn split_answers(keys: Vec<v1::Key>, answers: Vec<Result<bool, CliError>>) -> Result<Split, CliError> {
    let (mut raised, mut others) = (Vec::new(), Vec::new());
    for (key, was_raised) in keys.into_iter().zip(answers) {
        if was_raised? { raised.push(key) } else { others.push(key) }
    }
    Ok((raised, others))
}

async fn was_raised(client: &OperatorClient, key: &v1::Key) -> Result<bool, CliError> {
    let id = key_id(&key.key_id)?;
    trail_shows_raised(key, |count| client.audit_of_key(id, count)).await
}

/// `read` returns so many of the newest audit records of the key.
async fn trail_shows_raised<F>(key: &v1::Key, read: impl Fn(u32) -> F) -> Result<bool, CliError>
where
    F: Future<Output = Result<Vec<v1::AuditRecord>, OperatorError>>,
{
    let Some(attested) = ethereum_record_from_wire(key)?.attestation else { return Ok(false) };
    for count in [RECORDS, RECORDS_MAX] {
        let newest = read(count).await?;
        // If a record cannot be read, nothing shows a raise, and the key stays frozen.
        let decided =
            |record| stored_record_from_wire(record).map(|it| (it.record.command.action, it.record.verdict));
        let Ok(trail) = newest.iter().map(decided).collect::<Result<Vec<_>, _>>() else { return Ok(false) };
        if let Some(target_epoch) = attested_when_frozen(&trail, key.version) {
            return Ok(attested.target_epoch > target_epoch);
        }
        if trail.len() < count as usize {
            break;
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::command::Action;
    use interlock_core::command::AddKey;
    use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim, EthereumIntent};
    use interlock_core::{ChainIdentity, ClusterId, Command, Digest, Epoch, Holder, Incarnation, Intent};
    use interlock_core::{Claim, Verdict};
    use interlock_core::{KeyId, LogPosition, Policy, Protocol, PublicKey, Reason, SignerId, State};
    use interlock_node::AuditRecord;
    use std::future::ready;

    const CLUSTER: ClusterId = ClusterId([1; 16]);

    fn claim(target_epoch: u64) -> Claim {
        let epochs = Some(ClaimedEpochs { source_epoch: 0, target_epoch });
        Claim::Ethereum(EthereumClaim { slot: None, epochs })
    }

    /// The trail of a key. The real rules make its decisions.
    struct Trail {
        state: State,
        key: KeyId,
        decided: Vec<(Action, Verdict)>,
    }

    impl Trail {
        fn new() -> Self {
            let chain = ChainIdentity::Ethereum { genesis_validators_root: Digest([4; 32]) };
            let public_key = PublicKey::new(&[5; 48]).unwrap();
            let key = KeyId::of(&chain, &public_key);
            let add = AddKey {
                name: "eth".parse().unwrap(),
                chain,
                public_key,
                signers: vec![SignerId::parse("alpha").unwrap()],
                claim: claim(5),
                policy: Policy::of(Protocol::Ethereum),
                removed_version: None,
                old_cluster: None,
            };
            let mut trail = Self { state: State::genesis(CLUSTER), key, decided: Vec::new() };
            trail.apply(Action::AddKey(add));
            trail
        }

        fn apply(&mut self, action: Action) {
            let verdict = self.decide(action);
            assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
        }

        fn refuse(&mut self, action: Action) {
            let verdict = self.decide(action);
            assert!(matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
        }

        fn decide(&mut self, action: Action) -> &Verdict {
            let at = LogPosition { log_index: self.decided.len() as u64 + 1, item: 0 };
            let command = Command { cluster: CLUSTER, key: self.key, action };
            let verdict = self.state.apply(at, &command);
            self.decided.push((command.action, verdict));
            &self.decided.last().unwrap().1
        }

        fn attest(&mut self, target_epoch: u64) {
            let signer = SignerId::parse("alpha").unwrap();
            let holder = Holder { signer, incarnation: Incarnation([1; 16]) };
            self.apply(Action::Acquire { holder: holder.clone(), expected_epoch: Epoch(0) });
            let signing_root = Digest([9; 32]);
            let attestation = EthereumIntent::Attestation { source_epoch: 1, target_epoch, signing_root };
            self.apply(Action::Approve { holder, epoch: Epoch(1), intent: Intent::Ethereum(attestation) });
        }

        fn freeze(&mut self, expected_version: u64) {
            self.apply(Action::Freeze {
                expected_version,
                reason: Reason::parse("moving").unwrap(),
                note: None,
            });
        }

        fn import(&mut self, expected_version: u64, target_epoch: u64) {
            let (claim, reason) = (claim(target_epoch), Reason::parse("back").unwrap());
            self.apply(Action::Import { expected_version, claim, jump_confirmed: false, reason });
        }

        /// The key and its records, as a guard node sends them.
        fn on_wire(&self) -> (v1::Key, Vec<v1::AuditRecord>) {
            let record = |(action, verdict): (Action, Verdict)| {
                let record = AuditRecord {
                    at: LogPosition { log_index: 1, item: 0 },
                    command: Command { cluster: CLUSTER, key: self.key, action },
                    verdict,
                    chain: self.state.audit_chain(),
                    applied_at_ms: None,
                };
                v1::AuditRecord { encoded: record.to_bytes(), ..v1::AuditRecord::default() }
            };
            let key = interlock_proto::key_to_wire(self.key, self.state.key(self.key).unwrap());
            (key, self.decided.iter().cloned().map(record).collect())
        }
    }

    fn unavailable() -> OperatorError {
        OperatorError::Unavailable { message: String::new() }
    }

    #[tokio::test]
    async fn a_key_stays_frozen_if_its_trail_cannot_be_read() {
        let mut trail = Trail::new();
        trail.attest(9);
        trail.freeze(1);
        trail.import(2, 10);
        let (key, records) = trail.on_wire();
        assert!(trail_shows_raised(&key, |_| ready(Ok(records.clone()))).await.unwrap());
        for at in 0..records.len() {
            let mut damaged = records.clone();
            damaged[at].encoded.clear();
            assert!(!trail_shows_raised(&key, |_| ready(Ok(damaged.clone()))).await.unwrap(), "record {at}");
            let newer = &records[at + 1..];
            let raised = trail_shows_raised(&key, |_| ready(Ok(newer.to_vec()))).await.unwrap();
            assert_eq!(raised, at < 2, "the third record is the attestation; {at} is missing");
        }
        trail_shows_raised(&key, |_| ready(Err(unavailable()))).await.unwrap_err();
        // Even the longest answer does not reach back to the freeze.
        let only_imports = |count: u32| ready(Ok(vec![records[4].clone(); count as usize]));
        assert!(!trail_shows_raised(&key, only_imports).await.unwrap());
    }

    #[test]
    fn one_key_without_an_answer_is_an_error_for_all() {
        let key = |version| v1::Key { version, ..v1::Key::default() };
        let split = |last| split_answers([0, 1, 2].map(key).into(), vec![Ok(true), Ok(false), last]);
        assert_eq!(split(Ok(true)).unwrap(), (vec![key(0), key(2)], vec![key(1)]));
        split(Err(unavailable().into())).unwrap_err();
    }

    #[test]
    fn a_key_is_compared_with_what_it_signed_before_it_was_frozen() {
        let mut trail = Trail::new();
        trail.freeze(1);
        assert_eq!(attested_when_frozen(&trail.decided, 2), Some(5), "it signed nothing here");
        let mut trail = Trail::new();
        trail.attest(9);
        trail.freeze(1);
        // This import is the guard cluster's own export. It changes the record, but has nothing new.
        trail.import(2, 9);
        assert_eq!(attested_when_frozen(&trail.decided, 3), Some(9));
        trail.import(3, 12);
        assert_eq!(attested_when_frozen(&trail.decided, 4), Some(9));
        let reason = Reason::parse("again").unwrap();
        trail.apply(Action::Unfreeze { expected_version: 4, reason });
        trail.freeze(5);
        assert_eq!(attested_when_frozen(&trail.decided, 6), Some(12), "the import was before this freeze");
    }

    #[test]
    fn what_the_trail_does_not_show_is_unknown() {
        let mut trail = Trail::new();
        trail.attest(9);
        trail.freeze(1);
        trail.import(2, 12);
        assert_eq!(attested_when_frozen(&trail.decided, 4), None, "a newer change is missing");
        assert_eq!(attested_when_frozen(&trail.decided[3..], 3), None, "the attestation is missing");
        assert_eq!(attested_when_frozen(&trail.decided[4..], 3), None, "the freeze is missing");
    }

    #[test]
    fn the_highest_of_all_attestations_and_imports_before_the_freeze_counts() {
        let mut trail = Trail::new();
        trail.attest(7);
        trail.attest(9);
        trail.freeze(1);
        assert_eq!(attested_when_frozen(&trail.decided, 2), Some(9));

        let mut trail = Trail::new();
        trail.import(1, 8);
        trail.import(2, 12);
        // This import changes the record, but only its block.
        let claim = Claim::Ethereum(EthereumClaim { slot: Some(400), epochs: None });
        let reason = Reason::parse("block").unwrap();
        trail.apply(Action::Import { expected_version: 3, claim, jump_confirmed: false, reason });
        trail.freeze(4);
        assert_eq!(attested_when_frozen(&trail.decided, 5), Some(12));
    }

    #[test]
    fn blocks_and_refused_commands_do_not_count() {
        let mut trail = Trail::new();
        trail.attest(9);
        let holder = Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) };
        let intent = Intent::Ethereum(EthereumIntent::Block { slot: 300, signing_root: Digest([9; 32]) });
        trail.apply(Action::Approve { holder, epoch: Epoch(1), intent });
        let reason = Reason::parse("late").unwrap();
        let (expected_version, claim) = (77, claim(20));
        trail.refuse(Action::Import {
            expected_version,
            claim,
            jump_confirmed: false,
            reason: reason.clone(),
        });
        trail.freeze(1);
        trail.import(2, 12);
        trail.refuse(Action::Freeze { expected_version, reason, note: None });
        assert_eq!(attested_when_frozen(&trail.decided, 3), Some(9));
        assert_eq!(attested_when_frozen(&trail.decided, 2), None, "the key was read before the import");
    }
}
