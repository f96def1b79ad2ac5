//! The requests that are open to teams, and what each one is about. All other requests are refused.

use interlock_proto::v1;

#[derive(Debug, Clone, Copy)]
pub(in crate::api) enum Target<'a> {
    /// All keys. A request that lacks its subject counts as this too.
    Cluster,
    KeyName(&'a str),
    KeyId(&'a [u8]),
    /// Of a new key. Under a new name, it could take the next chain or testnet run of another team.
    PublicKey(&'a [u8]),
    /// A signer that a key gets or keeps.
    Registration(&'a str),
    /// A signer with all its keys. A team can undo its change after it has removed the signer from its keys.
    Signer {
        name: &'a str,
        is_undo: bool,
    },
}

impl<'a> Target<'a> {
    pub(super) fn public_key(&self) -> Option<&'a [u8]> {
        if let Self::PublicKey(key) = self { Some(key) } else { None }
    }
}

pub(in crate::api) trait Targets: Sync {
    /// False: each guard node answers, also without a quorum.
    const NEEDS_LEADER: bool = true;

    fn targets(&self) -> Vec<Target<'_>>;
}

macro_rules! targets {
    ($($request:ident),+; needs_leader: $needs_leader:literal; |$it:pat_param| $targets:expr) => {$(
        impl Targets for v1::$request {
            const NEEDS_LEADER: bool = $needs_leader;

            fn targets(&self) -> Vec<Target<'_>> {
                let $it = self;
                $targets
            }
        }
    )+};
}

// Each client needs the members.
targets!(MembersRequest, WatchMembersRequest; needs_leader: false; |_| Vec::new());

// Revocations are about no key. The owner of a request is checked after its signature.
targets!(CheckInRequest, CertificateRequest; needs_leader: false; |_| Vec::new());

// The answers to these leave out what belongs to other teams.
targets!(ListFleetRequest, ListKeysRequest, NodeStatusRequest, EventTrailRequest; needs_leader: false; |_| Vec::new());
targets!(AuditTailRequest, AuditPageRequest, EventsRequest; needs_leader: false; |it| optional(it.key_id.as_deref()));

targets!(NoteExportRequest; needs_leader: true; |it| optional(it.key_id.as_deref()));
targets!(FailoverRequest; needs_leader: true; |it| vec![Target::KeyName(&it.name)]);
targets!(ExplainKeyRequest; needs_leader: true; |it| it.key.as_ref().map_or(vec![Target::Cluster], Targets::targets));
targets!(
    FreezeKeyRequest, SetPolicyRequest, SetPrimaryRequest, ImportClaimRequest, LiftQuarantineRequest;
    needs_leader: true; |it| vec![Target::KeyId(&it.key_id)]
);
targets!(
    AddKeysRequest, RemovedVersionsRequest, FreezeKeysRequest, LiftQuarantinesRequest;
    needs_leader: true; |it| it.keys.iter().flat_map(Targets::targets).collect()
);
targets!(ImportClaimsRequest; needs_leader: true; |it| it.claims.iter().flat_map(Targets::targets).collect());

fn optional(key_id: Option<&[u8]>) -> Vec<Target<'_>> {
    key_id.map(Target::KeyId).into_iter().collect()
}

impl Targets for v1::GetKeyRequest {
    fn targets(&self) -> Vec<Target<'_>> {
        use v1::get_key_request::Selector;
        vec![match &self.selector {
            Some(Selector::KeyId(key)) => Target::KeyId(key),
            Some(Selector::Name(name)) => Target::KeyName(name),
            None => Target::Cluster,
        }]
    }
}

impl Targets for v1::AddKeyRequest {
    fn targets(&self) -> Vec<Target<'_>> {
        let mut targets = vec![Target::KeyName(&self.name), Target::PublicKey(&self.public_key)];
        targets.extend(self.signers.iter().map(|signer| Target::Registration(signer)));
        targets
    }
}

impl Targets for v1::SetSignersRequest {
    fn targets(&self) -> Vec<Target<'_>> {
        let mut targets = vec![Target::KeyId(&self.key_id)];
        targets.extend(self.signers.iter().map(|signer| Target::Registration(signer)));
        targets
    }
}

impl Targets for v1::SetAutomationRequest {
    fn targets(&self) -> Vec<Target<'_>> {
        use v1::set_automation_request::{Change, Subject};
        let is_undo = matches!(self.change, Some(Change::Resume(_)));
        vec![match &self.subject {
            Some(Subject::KeyId(key)) => Target::KeyId(key),
            Some(Subject::Signer(name)) => Target::Signer { name, is_undo },
            Some(Subject::All(_)) | None => Target::Cluster,
        }]
    }
}

impl Targets for v1::AnnounceRequest {
    fn targets(&self) -> Vec<Target<'_>> {
        use v1::announce_request::{Change, Subject};
        let is_undo = matches!(self.change, Some(Change::End(_)));
        vec![match &self.subject {
            Some(Subject::KeyId(key)) => Target::KeyId(key),
            Some(Subject::Signer(name)) => Target::Signer { name, is_undo },
            Some(Subject::All(_)) | None => Target::Cluster,
        }]
    }
}

impl Targets for v1::AskStopRequest {
    fn targets(&self) -> Vec<Target<'_>> {
        use v1::ask_stop_request::Process;
        vec![match &self.process {
            Some(Process::Signer(name)) => Target::Signer { name, is_undo: false },
            Some(Process::NodeId(_)) | None => Target::Cluster,
        }]
    }
}
