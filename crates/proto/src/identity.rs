//! The identity in a certificate: `<name>.<role>.interlock` as a DNS name.
//!
//! It is a DNS name, not a private extension. So TLS itself checks that a server is the intended node, at any address.

use std::str::FromStr;

const SUFFIX: &str = "interlock";

/// What a certificate's owner may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{}", self.as_str())]
pub enum Role {
    /// Takes part in consensus.
    Node,
    /// Signs with the keys for which it is registered.
    Signer,
    /// Changes keys and leases.
    Operator,
    /// May only read.
    Viewer,
    /// May only save backups.
    Backup,
}

impl Role {
    pub const ALL: [Role; 5] = [Role::Node, Role::Signer, Role::Operator, Role::Viewer, Role::Backup];

    /// The role's name in certificates and on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Signer => "signer",
            Self::Operator => "operator",
            Self::Viewer => "viewer",
            Self::Backup => "backup",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    #[error("{0:?} is not a role: use node, signer, operator, viewer or backup")]
    Role(String),
    #[error("{0:?} is not an identity such as <name>.<role>.interlock")]
    Form(String),
    #[error("the name {0:?} is not valid in a certificate: use 1 to 63 lower-case letters, digits and '-'")]
    Name(String),
}

impl FromStr for Role {
    type Err = IdentityError;
    fn from_str(text: &str) -> Result<Self, IdentityError> {
        Self::ALL
            .into_iter()
            .find(|role| role.as_str() == text)
            .ok_or_else(|| IdentityError::Role(text.to_owned()))
    }
}

/// The owner of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{} {}", self.role, self.name)]
pub struct Identity {
    /// Signer name, operator name, or a node ID in decimal.
    pub name: String,
    pub role: Role,
}

impl Identity {
    pub fn new(name: &str, role: Role) -> Result<Self, IdentityError> {
        let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if name.is_empty() || name.len() > 63 || !name.chars().all(fits) {
            return Err(IdentityError::Name(name.to_owned()));
        }
        Ok(Self { name: name.to_owned(), role })
    }

    pub fn node(node_id: u64) -> Self {
        Self { name: node_id.to_string(), role: Role::Node }
    }

    /// The node ID; `None` for other roles.
    pub fn node_id(&self) -> Option<u64> {
        (self.role == Role::Node).then(|| self.name.parse().ok()).flatten()
    }

    pub fn dns_name(&self) -> String {
        format!("{}.{}.{SUFFIX}", self.name, self.role)
    }

    pub fn from_dns_name(dns_name: &str) -> Result<Self, IdentityError> {
        let form = || IdentityError::Form(dns_name.to_owned());
        let mut parts = dns_name.split('.');
        let (Some(name), Some(role), Some(SUFFIX), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(form());
        };
        Self::new(name, role.parse().map_err(|_| form())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dns_name_names_its_owner() {
        let alpha = Identity::new("alpha", Role::Signer).unwrap();
        assert_eq!(alpha.dns_name(), "alpha.signer.interlock");
        assert_eq!(Identity::from_dns_name("alpha.signer.interlock"), Ok(alpha));
        assert_eq!(Identity::from_dns_name("3.node.interlock").unwrap().node_id(), Some(3));
        assert_eq!(Identity::from_dns_name("3.signer.interlock").unwrap().node_id(), None);
    }

    #[test]
    fn other_names_are_nobody() {
        for name in
            ["alpha", "alpha.signer", "alpha.king.interlock", "a.b.signer.interlock", ".signer.interlock"]
        {
            assert!(Identity::from_dns_name(name).is_err(), "{name}");
        }
        assert!(Identity::new("Alpha", Role::Signer).is_err());
    }
}
