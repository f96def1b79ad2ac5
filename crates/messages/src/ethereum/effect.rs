//! What a signature can cost although it cannot cause slashing.

/// What an operator may want to allow or refuse in a message that needs no approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The message is routine, and names no recipient.
    None,
    /// The validator leaves the chain permanently. The signature never expires.
    Exit,
    /// The first deposit of a key decides permanently who owns the stake of all its deposits.
    Deposit { withdrawal_credentials: [u8; 32] },
    /// The fees of the validator's blocks go to this address.
    Fees { recipient: Address },
}

impl Effect {
    /// Whether no later message can undo it.
    pub fn is_final(self) -> bool {
        matches!(self, Self::Exit | Self::Deposit { .. })
    }
}

/// An address of the execution layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("0x{}", hex::encode(_0))]
pub struct Address(pub [u8; 20]);
