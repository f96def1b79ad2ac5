//! Finds Ethereum keys whose watermark is in the future, after a wrong clock. Guard nodes do not report them, because
//! they do not know the time of a network.

use crate::operator::signing_history::parse_root;
use interlock_client::{KeyState, unix_seconds};
use interlock_messages::ethereum::{EthereumEpoch, Network, Slot};
use interlock_proto::{ethereum_record_from_wire, v1};
use interlock_report::time_of;
use std::time::SystemTime;

/// Says until when the watermark stops the key. `None`: it does not, or the time of the network is unknown.
pub(crate) fn future_watermark(key: &v1::Key, now: SystemTime) -> Option<String> {
    let network =
        Network::of_chain(parse_root(&key.chain_id)?).filter(|_| KeyState::from(key) != KeyState::Retired)?;
    let record = ethereum_record_from_wire(key).ok()?;
    let of_block = record.block.map(|block| network.epoch_of(Slot(block.slot)));
    let epoch = of_block.max(record.attestation.map(|newest| EthereumEpoch(newest.target_epoch)))?;
    // Validators attest only for the current epoch, and clocks differ a little.
    let nearly = i64::try_from(network.time_of(EthereumEpoch(epoch.0.saturating_sub(1)))?).ok()?;
    (nearly > unix_seconds(now)).then(|| {
        let at = network.time_of(epoch).unwrap_or_default().saturating_mul(1000);
        format!("signs nothing before epoch {epoch}, {}: its watermark is in the future", time_of(at))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Bug: after a wrong clock, a key refused all duties, and nothing showed a problem.
    #[test]
    fn a_watermark_in_the_future_is_a_problem() {
        let network = Network::named("mainnet").unwrap();
        let position = v1::EthereumAttestationPosition { source_epoch: 0, target_epoch: 500_000 };
        let position = v1::Position { kind: Some(v1::position::Kind::EthereumAttestation(position)) };
        let key = |state: &str| v1::Key {
            protocol: "ethereum".to_owned(),
            state: state.to_owned(),
            chain_id: network.genesis_validators_root().to_string(),
            marks: vec![v1::Mark { position: Some(position), payload: None }],
            ..v1::Key::default()
        };
        let at = |epoch| {
            SystemTime::UNIX_EPOCH + Duration::from_secs(network.time_of(EthereumEpoch(epoch)).unwrap())
        };
        assert_eq!(future_watermark(&key("active"), at(500_000)), None);
        assert_eq!(future_watermark(&key("active"), at(499_999)), None, "a clock that is a little late");
        let problem = future_watermark(&key("active"), at(499_000)).unwrap();
        assert!(problem.starts_with("signs nothing before epoch 500000, 2027-01-"), "{problem}");
        assert_eq!(future_watermark(&key("retired"), at(0)), None);
        assert_eq!(
            future_watermark(&v1::Key { chain_id: "demo-1".to_owned(), ..key("active") }, at(0)),
            None
        );
    }

    #[test]
    fn the_later_of_block_and_attestation_counts() {
        let network = Network::named("gnosis").unwrap();
        let now =
            SystemTime::UNIX_EPOCH + Duration::from_secs(network.time_of(EthereumEpoch(1_000)).unwrap());
        let waits_for = |slot: u64, target_epoch: u64| {
            let attestation = v1::EthereumAttestationPosition { source_epoch: 0, target_epoch };
            let kinds = [
                v1::position::Kind::EthereumBlock(v1::EthereumBlockPosition { slot }),
                v1::position::Kind::EthereumAttestation(attestation),
            ];
            let mark = |kind| v1::Mark { position: Some(v1::Position { kind: Some(kind) }), payload: None };
            let key = v1::Key {
                protocol: "ethereum".to_owned(),
                state: "frozen".to_owned(),
                chain_id: network.genesis_validators_root().to_string(),
                marks: kinds.map(mark).into(),
                ..v1::Key::default()
            };
            future_watermark(&key, now).unwrap_or_default()
        };
        assert_eq!(waits_for(1_002 * 16 - 1, 1_001), "");
        for (slot, target_epoch) in [(1_002 * 16, 900), (900 * 16, 1_002)] {
            assert!(waits_for(slot, target_epoch).contains("before epoch 1002,"), "{slot} {target_epoch}");
        }
    }
}
