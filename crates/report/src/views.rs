//! Records and positions in the output. Programs depend on the JSON names, so they must not change.

use interlock_command::position::PositionView;
use interlock_core::{LogPosition, tezos};
use interlock_proto::v1;
use serde::Serialize;

/// A record in the output.
#[derive(Debug, Serialize)]
pub struct RecordView {
    pub log_index: u64,
    pub item: u32,
    /// In ms since 1970.
    pub applied_at_ms: Option<u64>,
    pub key_id: String,
    pub rule: u32,
    pub rule_name: String,
    pub summary: String,
    /// The signer, with the first digits of its incarnation.
    pub holder: Option<String>,
    pub holder_signer: Option<String>,
    pub chain: String,
}

impl RecordView {
    pub fn read(record: v1::AuditRecord) -> Self {
        let unless_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        Self {
            log_index: record.log_index,
            item: record.item,
            applied_at_ms: record.applied_at_ms,
            key_id: hex::encode(record.key_id),
            rule: record.rule,
            rule_name: record.rule_name,
            summary: record.summary,
            holder_signer: record.holder.split('/').next().and_then(unless_empty),
            holder: unless_empty(&record.holder),
            chain: hex::encode(record.chain),
        }
    }
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct PlaceView {
    pub(crate) log_index: u64,
    pub(crate) item: u32,
}

impl From<LogPosition> for PlaceView {
    fn from(LogPosition { log_index, item }: LogPosition) -> Self {
        Self { log_index, item }
    }
}

/// A position of any protocol. The fields have the names of that protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum AtView {
    Cometbft(PositionView),
    EthereumBlock { slot: u64 },
    EthereumAttestation { source_epoch: u64, target_epoch: u64 },
    Tezos { kind: &'static str, level: u32, round: u32 },
    Generic { numbers: [u64; 3] },
}

impl From<interlock_core::Position> for AtView {
    fn from(position: interlock_core::Position) -> Self {
        use interlock_core::Position as Any;
        match position {
            Any::Cometbft(position) => Self::Cometbft(position.into()),
            Any::EthereumBlock { slot } => Self::EthereumBlock { slot },
            Any::EthereumAttestation { source_epoch, target_epoch } => {
                Self::EthereumAttestation { source_epoch, target_epoch }
            }
            Any::Tezos(tezos::Position { kind, level, round }) => {
                let kind = match kind {
                    tezos::Kind::Block => "block",
                    tezos::Kind::Preattestation => "preattestation",
                    tezos::Kind::Attestation => "attestation",
                };
                Self::Tezos { kind, level, round }
            }
            Any::Generic(numbers) => Self::Generic { numbers },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_names_the_signer_of_its_holder_or_none() {
        let read = |holder: &str| {
            let view = RecordView::read(v1::AuditRecord { holder: holder.into(), ..Default::default() });
            (view.holder, view.holder_signer)
        };
        assert_eq!(read("alpha/0303"), (Some("alpha/0303".to_owned()), Some("alpha".to_owned())));
        assert_eq!(read(""), (None, None));
    }
}
