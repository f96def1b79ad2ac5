//! Refuses a guard node or a signer of a release before 0.4.0. No other code knows about such programs.
//!
//! A caller that reports no version is served, because programs of others use the same API.

use interlock_core::SignerId;
use tonic::Status;

/// The newest rule version of release 0.4.0. A guard node tells its peers nothing else about its release.
const RULES_OF_0_4: u32 = 9;
const OLD_VERSIONS: [&str; 3] = ["0.1.", "0.2.", "0.3."];

pub(crate) fn check_peer(node_id: u64, newest_rules: u32) -> Result<(), Status> {
    if newest_rules < RULES_OF_0_4 {
        return Err(refusal(&format!("guard node {node_id}")));
    }
    Ok(())
}

pub(crate) fn check_signer(signer: &SignerId, version: Option<&str>) -> Result<(), Status> {
    match version {
        Some(version) if OLD_VERSIONS.iter().any(|old| version.starts_with(old)) => {
            Err(refusal(&format!("signer {signer}")))
        }
        _ => Ok(()),
    }
}

fn refusal(who: &str) -> Status {
    Status::failed_precondition(format!(
        "{who} runs a release before 0.4.0: upgrade all guard nodes, signers and agents to 0.4.0 first, \
         or stop them all and start the new release on the old data"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_releases_before_0_4_are_refused() {
        let signer = SignerId::parse("alpha").unwrap();
        for version in ["0.2.0", "0.3.0"] {
            assert!(check_signer(&signer, Some(version)).is_err(), "{version}");
        }
        for version in [None, Some("0.4.0"), Some("0.30.0"), Some("1.0.0"), Some(env!("CARGO_PKG_VERSION"))] {
            assert!(check_signer(&signer, version).is_ok(), "{version:?}");
        }
        assert_eq!([1, 8, 9, 10].map(|rules| check_peer(2, rules).is_ok()), [false, false, true, true]);
    }
}
