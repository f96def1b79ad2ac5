//! Warns of unknown signer names. After a typing error, a key would lose a standby, and the operator would not notice.

use interlock_client::OperatorClient;
use std::collections::BTreeSet;

/// A warning about names that no key and no connected signer has. `None` if no signer is known yet, as before the first
/// one is set up, or if the cluster does not answer.
pub(crate) async fn unknown_signers(client: &OperatorClient, signers: &[String]) -> Option<String> {
    let keys = client.list_keys().await.ok()?.keys;
    let mut known: BTreeSet<String> = keys.into_iter().flat_map(|key| key.signers).collect();
    if signers.iter().any(|signer| !known.contains(signer)) {
        let answers = client.node_status().await.into_iter().filter_map(|report| report.status.ok());
        known.extend(answers.flat_map(|answer| answer.signers).map(|signer| signer.signer));
    }
    warning(&known, signers)
}

fn warning(known: &BTreeSet<String>, signers: &[String]) -> Option<String> {
    let unknown: Vec<&str> =
        signers.iter().filter(|signer| !known.contains(*signer)).map(String::as_str).collect();
    if unknown.is_empty() || known.is_empty() {
        return None;
    }
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    Some(format!(
        "warning: this cluster knows no signer {}; it knows {}. For a new signer, this is right",
        unknown.join(", "),
        crate::base::output::some_names(&known)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fleet_is_not_listed() {
        let known = (100..260).map(|number| format!("s{number}")).collect();
        let text = warning(&known, &["typo".to_owned()]).unwrap();
        assert!(text.contains("s106, s107 and 152 more."), "{text}");
    }

    #[test]
    fn only_a_name_beside_known_ones_is_a_typing_error() {
        let known = BTreeSet::from(["alpha".to_owned(), "gamma".to_owned()]);
        let asked = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let warning_of = warning(&known, &asked(&["alpha", "gama"])).unwrap();
        assert!(
            warning_of.contains("no signer gama;") && warning_of.contains("alpha, gamma"),
            "{warning_of}"
        );
        assert_eq!(warning(&known, &asked(&["gamma"])), None);
        assert_eq!(warning(&BTreeSet::new(), &asked(&["alpha"])), None);
    }
}
