//! The members and revocations of a backup, as `backup save` and `backup verify` show them.

use interlock_node::{Revocations, Roster, RosterMember};
use serde::Serialize;

/// Programs rely on the JSON names. Null: an older release saved the backup without them.
#[derive(Debug, Serialize)]
pub(super) struct RosterView {
    members: Option<Vec<MemberView>>,
    revocations: Option<Vec<RevocationView>>,
}

#[derive(Debug, Serialize)]
struct MemberView {
    node_id: u64,
    peer_address: String,
    client_address: String,
    voter: bool,
}

#[derive(Debug, Serialize)]
struct RevocationView {
    /// SHA-256 of the name and the public key of the CA.
    authority: String,
    serial: String,
}

impl RosterView {
    pub(super) fn of(roster: &Roster) -> Self {
        let member = |RosterMember { id, peer_address, client_address, is_voter }| MemberView {
            node_id: id,
            peer_address,
            client_address,
            voter: is_voter,
        };
        let revocation = |(authority, serial): (&String, &String)| RevocationView {
            authority: authority.clone(),
            serial: serial.clone(),
        };
        let revoked = |known: &Revocations| known.certificates().map(revocation).collect();
        Self {
            members: roster.members.clone().map(|members| members.into_iter().map(member).collect()),
            revocations: roster.revocations.as_ref().map(revoked),
        }
    }

    pub(super) fn lines(&self) -> Vec<Line> {
        let member = |MemberView { node_id, peer_address, client_address, voter }: &MemberView| {
            let role = if *voter { "voter" } else { "learner" };
            format!("node {node_id}, {role}, peers {peer_address}, clients {client_address}")
        };
        let revocation = |entry: &RevocationView| format!("serial {}", entry.serial);
        let members = section("members", self.members.as_deref(), member);
        members.chain(section("revoked", self.revocations.as_deref(), revocation)).collect()
    }
}

/// A name and its value.
type Line = (&'static str, String);

fn section<T>(
    name: &'static str,
    entries: Option<&[T]>,
    text: fn(&T) -> String,
) -> impl Iterator<Item = Line> {
    let values = match entries {
        None => vec!["unknown: an older release saved this backup".to_owned()],
        Some([]) => vec!["none".to_owned()],
        Some(entries) => entries.iter().map(text).collect(),
    };
    std::iter::once(name).chain(std::iter::repeat("")).zip(values)
}
