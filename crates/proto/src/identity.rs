//! The identity in a certificate: `<name>.<role>.interlock` as a DNS name.
//!
//! It is a DNS name, not a private extension. So TLS itself checks that a server is the intended node, at any address.
//!
//! A certificate that is limited to keys has the name `<name>.<role>.limited.interlock`, and its patterns as URI names.
//! Invariant: it has no name that an older release accepts, because that release would ignore the limit (ADR 0049).

use interlock_core::{KeyPattern, KeyPatternError};
use std::str::FromStr;
use std::sync::Arc;

const SUFFIX: &str = "interlock";
const LIMITED_SUFFIX: &str = "limited.interlock";
const KEY_URI_PREFIX: &str = "interlock:key:";
const PATTERNS_MAX: usize = 64;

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
    #[error(transparent)]
    Pattern(#[from] KeyPatternError),
    #[error("a {0} certificate cannot be limited to keys: use the role operator or viewer")]
    LimitedRole(Role),
    #[error("a limited certificate needs 1 to {PATTERNS_MAX} key names or patterns, not {0}")]
    PatternCount(usize),
    #[error("a certificate with key patterns needs exactly one DNS name, <name>.<role>.{LIMITED_SUFFIX}")]
    LimitedName,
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
    /// The only keys that the owner may see and change. `None`: all keys.
    pub keys: Option<Arc<Vec<KeyPattern>>>,
}

impl Identity {
    pub fn new(name: &str, role: Role) -> Result<Self, IdentityError> {
        let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if name.is_empty() || name.len() > 63 || !name.chars().all(fits) {
            return Err(IdentityError::Name(name.to_owned()));
        }
        Ok(Self { name: name.to_owned(), role, keys: None })
    }

    pub fn limited_to(self, keys: Vec<KeyPattern>) -> Result<Self, IdentityError> {
        if !matches!(self.role, Role::Operator | Role::Viewer) {
            return Err(IdentityError::LimitedRole(self.role));
        }
        if keys.is_empty() || keys.len() > PATTERNS_MAX {
            return Err(IdentityError::PatternCount(keys.len()));
        }
        Ok(Self { keys: Some(keys.into()), ..self })
    }

    pub fn is_limited(&self) -> bool {
        self.keys.is_some()
    }

    /// Whether the limit includes the key with this name.
    pub fn covers(&self, key_name: &str) -> bool {
        self.keys.as_ref().is_none_or(|keys| KeyPattern::any_matches(keys, key_name))
    }

    /// Whether the limit includes a new signer with this name: `juno` has `juno-a`, but not `juno-testnet-a`.
    pub fn reserves(&self, signer: &str) -> bool {
        self.covers(signer) || signer.rsplit_once('-').is_some_and(|(key_name, _)| self.covers(key_name))
    }

    /// The limit as texts. `None`: all keys.
    pub fn patterns(&self) -> Option<Vec<String>> {
        Some(self.keys.as_ref()?.iter().map(ToString::to_string).collect())
    }

    pub fn node(node_id: u64) -> Self {
        Self { name: node_id.to_string(), role: Role::Node, keys: None }
    }

    /// The node ID; `None` for other roles.
    pub fn node_id(&self) -> Option<u64> {
        (self.role == Role::Node).then(|| self.name.parse().ok()).flatten()
    }

    pub fn dns_name(&self) -> String {
        let suffix = if self.is_limited() { LIMITED_SUFFIX } else { SUFFIX };
        format!("{}.{}.{suffix}", self.name, self.role)
    }

    pub fn uri_names(&self) -> Vec<String> {
        self.patterns().iter().flatten().map(|pattern| format!("{KEY_URI_PREFIX}{pattern}")).collect()
    }

    /// Reads the names of a limited certificate. `None`: they have no sign of a limit. Half a limit is an error.
    pub fn from_limited_names(dns_names: &[&str], uris: &[&str]) -> Result<Option<Self>, IdentityError> {
        let patterns = uris.iter().filter_map(|uri| uri.strip_prefix(KEY_URI_PREFIX));
        let patterns = patterns.map(KeyPattern::parse).collect::<Result<Vec<_>, _>>()?;
        let owner = dns_names.iter().find_map(|name| name.strip_suffix(LIMITED_SUFFIX));

        match owner {
            None if patterns.is_empty() => Ok(None),
            Some(owner) if dns_names.len() == 1 => {
                Self::from_dns_name(&format!("{owner}{SUFFIX}"))?.limited_to(patterns).map(Some)
            }
            _ => Err(IdentityError::LimitedName),
        }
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
    fn a_limit_is_read_whole_or_refused() {
        let (limited, full) = ("juno.operator.limited.interlock", "juno.operator.interlock");
        let key = "interlock:key:juno-*";
        let team = Identity::from_limited_names(&[limited], &["urn:other", key]).unwrap().unwrap();
        assert_eq!((team.dns_name(), team.uri_names()), (limited.to_owned(), vec![key.to_owned()]));
        assert!(team.covers("juno-1") && !team.covers("osmo-1"));
        assert!(Identity::from_dns_name(limited).is_err());
        assert_eq!(Identity::from_limited_names(&[full], &["urn:other"]), Ok(None));

        let wrong: [(&[&str], &[&str]); 7] = [
            (&[limited], &[]),
            (&[full], &[key]),
            (&[full, limited], &[key]),
            (&[full, limited], &[]),
            (&[limited], &[key, "interlock:key:"]),
            (&[limited], &[key; PATTERNS_MAX + 1]),
            (&["juno.backup.limited.interlock"], &[key]),
        ];
        for (dns_names, uris) in wrong {
            assert!(Identity::from_limited_names(dns_names, uris).is_err(), "{dns_names:?} {uris:?}");
        }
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
