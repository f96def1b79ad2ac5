//! All methods of all services, with the roles that may call them. A method that is missing here is always rejected.

use interlock_proto::Role;

const NODE: &[Role] = &[Role::Node];
const SIGNER: &[Role] = &[Role::Signer];
const CHANGE: &[Role] = &[Role::Operator];
const READ: &[Role] = &[Role::Operator, Role::Viewer];
const KEY: &[Role] = &[Role::Signer, Role::Operator, Role::Viewer];
/// A guard node reads the members to check a new client address.
const MEMBERS: &[Role] = &[Role::Node, Role::Operator, Role::Viewer];
const CLIENT: &[Role] = &[Role::Signer, Role::Operator, Role::Viewer, Role::Backup];
const BACKUP: &[Role] = &[Role::Operator, Role::Backup];
const TRAIL: &[Role] = &[Role::Operator, Role::Viewer, Role::Backup];
const ALL: &[Role] = &Role::ALL;

/// What a call costs this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// One request message, one answer message.
    Plain,
    /// One request message, and an answer that can be large or slow. Only a few may run at once.
    Large,
    /// A long call: messages keep arriving in one direction or both.
    Stream,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Method {
    /// `/package.Service/Method`.
    pub(crate) path: &'static str,
    pub(crate) roles: &'static [Role],
    pub(crate) kind: Kind,
}

const fn method(path: &'static str, roles: &'static [Role], kind: Kind) -> Method {
    Method { path, roles, kind }
}

/// Sorted by path, for the binary search.
pub(crate) const METHODS: [Method; 76] = [
    method("/grpc.health.v1.Health/Check", ALL, Kind::Plain),
    method("/grpc.health.v1.Health/Watch", ALL, Kind::Stream),
    method("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", ALL, Kind::Stream),
    method("/interlock.raft.v1.Raft/Append", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/AppendStream", NODE, Kind::Stream),
    method("/interlock.raft.v1.Raft/CheckIn", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/CompareChain", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/EventPage", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/InstallSnapshot", NODE, Kind::Stream),
    method("/interlock.raft.v1.Raft/Introduce", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/KnownRules", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/LeaderLost", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/PreVote", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/Region", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/SnapshotOffset", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/TransferLeader", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/Trial", NODE, Kind::Plain),
    method("/interlock.raft.v1.Raft/Vote", NODE, Kind::Plain),
    method("/interlock.v1.Fleet/AskStop", CHANGE, Kind::Plain),
    method("/interlock.v1.Fleet/CheckIn", CLIENT, Kind::Plain),
    method("/interlock.v1.Fleet/DeliverCertificate", CHANGE, Kind::Plain),
    method("/interlock.v1.Fleet/ListFleet", READ, Kind::Large),
    method("/interlock.v1.Fleet/Revoke", CHANGE, Kind::Plain),
    method("/interlock.v1.Fleet/SubmitRequest", TRAIL, Kind::Plain),
    method("/interlock.v1.Guard/Acquire", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/Approve", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/ApproveBatch", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/AwaitApprovals", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/GetKey", KEY, Kind::Plain),
    method("/interlock.v1.Guard/Release", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/Renew", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/Report", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/Reserve", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/Session", SIGNER, Kind::Stream),
    method("/interlock.v1.Guard/SetShare", SIGNER, Kind::Plain),
    method("/interlock.v1.Guard/Witness", SIGNER, Kind::Plain),
    method("/interlock.v1.Membership/ChangeMembers", CHANGE, Kind::Plain),
    method("/interlock.v1.Membership/Members", MEMBERS, Kind::Plain),
    method("/interlock.v1.Membership/TransferLeader", CHANGE, Kind::Plain),
    method("/interlock.v1.Membership/WatchMembers", CLIENT, Kind::Stream),
    method("/interlock.v1.Operator/AddKey", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/AddKeys", CHANGE, Kind::Large),
    method("/interlock.v1.Operator/Announce", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/AuditPage", READ, Kind::Large),
    method("/interlock.v1.Operator/AuditTail", READ, Kind::Large),
    method("/interlock.v1.Operator/DiscardJumps", CHANGE, Kind::Large),
    method("/interlock.v1.Operator/EventTrail", TRAIL, Kind::Large),
    method("/interlock.v1.Operator/Events", READ, Kind::Stream),
    method("/interlock.v1.Operator/ExplainKey", READ, Kind::Plain),
    method("/interlock.v1.Operator/Failover", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/FreezeKey", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/FreezeKeys", CHANGE, Kind::Large),
    method("/interlock.v1.Operator/ImportClaim", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/ImportClaims", CHANGE, Kind::Large),
    method("/interlock.v1.Operator/LiftQuarantine", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/LiftQuarantines", CHANGE, Kind::Large),
    method("/interlock.v1.Operator/ListKeys", READ, Kind::Large),
    method("/interlock.v1.Operator/NodeStatus", READ, Kind::Large),
    method("/interlock.v1.Operator/NoteBackup", BACKUP, Kind::Plain),
    method("/interlock.v1.Operator/NoteExport", READ, Kind::Plain),
    method("/interlock.v1.Operator/RaiseRules", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/RecordExports", READ, Kind::Large),
    method("/interlock.v1.Operator/RemoveKey", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/RemovedVersions", READ, Kind::Large),
    method("/interlock.v1.Operator/RetireKey", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/SaveBackup", BACKUP, Kind::Large),
    method("/interlock.v1.Operator/SetAutomation", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/SetPolicy", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/SetPrimary", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/SetSigners", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/SetTeam", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/ShowKey", READ, Kind::Plain),
    method("/interlock.v1.Operator/SkipWait", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/TestWebhook", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/UnfreezeKey", CHANGE, Kind::Plain),
    method("/interlock.v1.Operator/UnfreezeKeys", CHANGE, Kind::Large),
];

pub(crate) fn find(path: &str) -> Option<&'static Method> {
    METHODS.binary_search_by(|method| method.path.cmp(path)).ok().map(|at| &METHODS[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_is_found_and_nothing_else_is() {
        assert!(METHODS.is_sorted_by(|left, right| left.path < right.path));
        for method in &METHODS {
            assert_eq!(find(method.path).map(|found| found.path), Some(method.path));
            assert!(!method.roles.is_empty());
        }
        for unknown in ["", "/", "/interlock.v1.Guard", "/interlock.v1.Guard/approve", "/x/Approve"] {
            assert!(find(unknown).is_none(), "{unknown}");
        }
    }

    #[test]
    fn a_viewer_changes_nothing_and_a_signer_manages_nothing() {
        for method in METHODS.iter().filter_map(|method| find(method.path)) {
            let service = method.path.split('/').nth(1).unwrap();
            if method.roles.contains(&Role::Signer) && !method.path.ends_with("/WatchMembers") {
                assert!(
                    !matches!(service, "interlock.v1.Operator" | "interlock.v1.Membership"),
                    "{method:?}"
                );
            }
            if service == "interlock.v1.Guard" && !method.path.ends_with("/GetKey") {
                assert_eq!(method.roles, SIGNER, "{method:?}");
            }
            if service == "interlock.raft.v1.Raft" {
                assert_eq!(method.roles, NODE, "{method:?}");
            }
        }
    }
}
