//! Why a membership change was refused, as a name in the metadata. So programs need not parse the text.

use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

const REFUSAL_KEY: &str = "interlock-members";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembersRefusal {
    /// A current or former member has this ID. IDs are never reused.
    IdUsed,
    /// No current or former member has this ID.
    UnknownMember,
    /// Too few of the remaining voters are reachable.
    QuorumAtRisk,
    ChangeInProgress,
    /// An address belongs to another member, or is not the address of this member.
    Address,
}

impl MembersRefusal {
    const ALL: [Self; 5] =
        [Self::IdUsed, Self::UnknownMember, Self::QuorumAtRisk, Self::ChangeInProgress, Self::Address];

    fn as_str(self) -> &'static str {
        match self {
            Self::IdUsed => "id-used",
            Self::UnknownMember => "unknown-member",
            Self::QuorumAtRisk => "quorum-at-risk",
            Self::ChangeInProgress => "change-in-progress",
            Self::Address => "address",
        }
    }

    pub fn status(self, message: &str) -> Status {
        let mut status = Status::failed_precondition(message);
        status.metadata_mut().insert(REFUSAL_KEY, MetadataValue::from_static(self.as_str()));
        status
    }

    pub fn of(status: &Status) -> Option<Self> {
        let name = status.metadata().get(REFUSAL_KEY)?.to_str().ok()?;
        let refusal = Self::ALL.into_iter().find(|refusal| refusal.as_str() == name);
        refusal.filter(|_| status.code() == Code::FailedPrecondition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_survives_the_wire_and_no_other_status_is_one() {
        for refusal in MembersRefusal::ALL {
            assert_eq!(MembersRefusal::of(&refusal.status("no")), Some(refusal));
        }
        assert_eq!(MembersRefusal::of(&Status::failed_precondition("no")), None);
    }
}
