//! A position in JSON output. Programs rely on the names.

use interlock_core::cometbft::{Position, Step};
use interlock_proto::{ConversionError, v1};
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, derive_more::Display)]
#[display("{}/{}/{}", self.height, self.round, self.step)]
pub struct PositionView {
    pub height: u64,
    pub round: u32,
    pub step: &'static str,
}

impl PositionView {
    pub fn read(wire: &v1::CometbftPosition) -> Result<Self, ConversionError> {
        interlock_proto::position_from_wire(wire).map(Self::from)
    }
}

impl From<Position> for PositionView {
    fn from(Position { height, round, step }: Position) -> Self {
        let step = match step {
            Step::Proposal => "proposal",
            Step::Prevote => "prevote",
            Step::Precommit => "precommit",
        };
        Self { height, round, step }
    }
}
