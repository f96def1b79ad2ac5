//! Permits: proof that the guard cluster approved exactly one payload.
//!
//! Only this file can create a permit. A permit cannot be copied, and signing consumes it. It is created only from an
//! approval that matches the request in every field (S2). This approval comes from the guard cluster, or from a window
//! that a committed reservation opened in this process ([`crate::Window`]).

use interlock_core::cometbft::Timestamp;
use interlock_core::{
    Approval, Approved, ClusterId, Digest, Epoch, Holder, Incarnation, Intent, KeyId, LogPosition, Position,
};

/// The request, with the values that the approval must repeat.
#[derive(Debug, Clone, Copy)]
pub struct ExpectedApproval {
    cluster: ClusterId,
    key: KeyId,
    epoch: Epoch,
    position: Position,
    payload: Digest,
    /// Whether the protocol compares payloads without a timestamp. Then the approval must contain the timestamp to sign
    /// with.
    has_timestamp: bool,
}

impl ExpectedApproval {
    pub fn new(cluster: ClusterId, key: KeyId, epoch: Epoch, intent: &Intent) -> Self {
        let has_timestamp = intent.timestamp().is_some();
        Self { cluster, key, epoch, position: intent.position(), payload: intent.payload(), has_timestamp }
    }

    /// Converts the answer of the guard cluster into a permit.
    ///
    /// # Errors
    /// If the answer differs from the request in any field.
    pub fn permit(&self, approved: Approved) -> Result<Permit, EchoMismatch> {
        Permit::new(self, approved)
    }
}

/// The approval does not match the request. There is an error in the guard cluster, or an answer reached the wrong
/// caller. Nothing is signed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EchoMismatch {
    #[error("asked cluster {asked}, but cluster {answered} answered")]
    Cluster { asked: ClusterId, answered: ClusterId },
    #[error("asked for key {asked}, but the approval is for key {answered}")]
    Key { asked: KeyId, answered: KeyId },
    #[error("asked for {asked}, but the approval is for {answered}")]
    Position { asked: Position, answered: Position },
    #[error("asked for payload {asked}, but the approval is for payload {answered}")]
    Payload { asked: Digest, answered: Digest },
    #[error("asked under lease epoch {asked}, but the approval is under lease epoch {answered}")]
    Epoch { asked: Epoch, answered: Epoch },
    /// The timestamp to sign with is missing, or the protocol has none.
    #[error("asked for {asked}, the approval {}", if *answered { "has a timestamp" } else { "has no timestamp" })]
    Timestamp { asked: Position, answered: bool },
    #[error("asked as process {asked}, but the window belongs to {answered}")]
    Holder { asked: Incarnation, answered: Holder },
    #[error("asked for heights up to {asked}, but the window ends at {answered}")]
    Window { asked: u64, answered: u64 },
}

/// Permission to sign one payload, once.
#[derive(Debug)]
pub struct Permit {
    approved: Approved,
}

impl Permit {
    fn new(asked: &ExpectedApproval, approved: Approved) -> Result<Self, EchoMismatch> {
        if approved.cluster != asked.cluster {
            return Err(EchoMismatch::Cluster { asked: asked.cluster, answered: approved.cluster });
        }
        if approved.key != asked.key {
            return Err(EchoMismatch::Key { asked: asked.key, answered: approved.key });
        }
        if approved.position != asked.position {
            return Err(EchoMismatch::Position { asked: asked.position, answered: approved.position });
        }
        if approved.payload != asked.payload {
            return Err(EchoMismatch::Payload { asked: asked.payload, answered: approved.payload });
        }
        if approved.epoch != asked.epoch {
            return Err(EchoMismatch::Epoch { asked: asked.epoch, answered: approved.epoch });
        }
        if approved.timestamp.is_some() != asked.has_timestamp {
            let answered = approved.timestamp.is_some();
            return Err(EchoMismatch::Timestamp { asked: asked.position, answered });
        }
        Ok(Self { approved })
    }

    pub fn key(&self) -> KeyId {
        self.approved.key
    }

    pub fn position(&self) -> Position {
        self.approved.position
    }

    /// The payload: the bytes to sign must have this digest.
    pub fn payload(&self) -> Digest {
        self.approved.payload
    }

    /// The timestamp to sign with, from the first approval of the payload. `None` if the protocol compares every byte.
    #[must_use]
    pub fn timestamp(&self) -> Option<Timestamp> {
        self.approved.timestamp
    }

    /// The epoch of the lease that it was approved under.
    pub fn epoch(&self) -> Epoch {
        self.approved.epoch
    }

    #[must_use]
    pub fn is_repeat(&self) -> bool {
        self.approved.approval == Approval::Repeat
    }

    /// The place of the approval in the log of the guard cluster.
    pub fn approved_at(&self) -> LogPosition {
        self.approved.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::cometbft::{Position as CometbftPosition, Step};

    fn at(height: u64, round: u32, step: Step) -> Position {
        Position::Cometbft(CometbftPosition { height, round, step })
    }

    fn asked() -> ExpectedApproval {
        ExpectedApproval {
            cluster: ClusterId([1; 16]),
            key: KeyId([2; 32]),
            epoch: Epoch(3),
            position: at(4, 0, Step::Prevote),
            payload: Digest([5; 32]),
            has_timestamp: true,
        }
    }

    fn echo() -> Approved {
        let asked = asked();
        Approved {
            approval: Approval::Fresh,
            cluster: asked.cluster,
            key: asked.key,
            position: asked.position,
            payload: asked.payload,
            timestamp: Some(Timestamp { seconds: 6, nanos: 7 }),
            epoch: asked.epoch,
            at: LogPosition { log_index: 8, item: 0 },
        }
    }

    #[test]
    fn an_exact_echo_makes_a_permit() {
        let permit = Permit::new(&asked(), echo()).unwrap();
        assert_eq!(permit.position(), asked().position);
        assert_eq!(permit.payload(), asked().payload);
        assert_eq!(permit.timestamp(), Some(Timestamp { seconds: 6, nanos: 7 }));
        assert!(!permit.is_repeat());
        assert_eq!(permit.approved_at(), echo().at);
    }

    #[test]
    fn an_echo_that_differs_in_any_field_makes_none() {
        let mismatch = |change: fn(&mut Approved)| {
            let mut approved = echo();
            change(&mut approved);
            Permit::new(&asked(), approved).unwrap_err()
        };
        assert!(matches!(mismatch(|a| a.cluster = ClusterId([9; 16])), EchoMismatch::Cluster { .. }));
        assert!(matches!(mismatch(|a| a.key = KeyId([9; 32])), EchoMismatch::Key { .. }));
        assert!(matches!(mismatch(|a| a.position = at(5, 0, Step::Prevote)), EchoMismatch::Position { .. }));
        assert!(matches!(mismatch(|a| a.position = at(4, 5, Step::Prevote)), EchoMismatch::Position { .. }));
        assert!(matches!(
            mismatch(|a| a.position = at(4, 0, Step::Precommit)),
            EchoMismatch::Position { .. }
        ));
        assert!(matches!(mismatch(|a| a.payload = Digest([9; 32])), EchoMismatch::Payload { .. }));
        assert!(matches!(mismatch(|a| a.epoch = Epoch(4)), EchoMismatch::Epoch { .. }));
        assert!(matches!(mismatch(|a| a.timestamp = None), EchoMismatch::Timestamp { answered: false, .. }));
    }
}
