//! Registers more signers for keys that were added before.

use interlock_client::{Changes, KeyState, OperatorClient};
use interlock_proto::v1;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Keys that are changed at the same time. A guard node answers 16 calls of one operator at once.
const CONCURRENT_KEYS: usize = 8;
/// The reason in the audit trail.
const REASON: &str = "key add-all: more signers";

/// Whether one of these signers may not use the key. A retired key needs none.
pub(super) fn lacks_signer(key: &v1::Key, signers: &[String]) -> bool {
    KeyState::from(key) != KeyState::Retired && signers.iter().any(|signer| !key.signers.contains(signer))
}

/// Registers these signers too. The others stay registered, with a higher priority.
pub(super) async fn add_signers(
    client: &OperatorClient,
    keys: Vec<v1::Key>,
    signers: &[String],
) -> (Vec<String>, Changes) {
    let places = Arc::new(Semaphore::new(CONCURRENT_KEYS));
    let mut calls = JoinSet::new();
    for key in keys {
        let request = request(&key, signers);
        let (client, places) = (client.clone(), Arc::clone(&places));
        calls.spawn(async move {
            let _place = places.acquire_owned().await;
            (key.name, client.set_signers(request).await)
        });
    }
    let mut outcomes = calls.join_all().await;
    outcomes.sort_by(|(one, _), (other, _)| one.cmp(other));
    outcomes.into_iter().unzip()
}

fn request(key: &v1::Key, signers: &[String]) -> v1::SetSignersRequest {
    let mut all = key.signers.clone();
    for signer in signers {
        if !all.contains(signer) {
            all.push(signer.clone());
        }
    }
    v1::SetSignersRequest {
        key_id: key.key_id.clone(),
        expected_version: key.version,
        signers: all,
        reason: REASON.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_signers_are_registered_and_none_is_left_out() {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let key = v1::Key { signers: names("alpha gamma"), version: 7, ..v1::Key::default() };
        assert!(!lacks_signer(&key, &names("gamma")) && lacks_signer(&key, &names("gamma beta")));
        let request = request(&key, &names("beta alpha beta"));
        assert_eq!((request.signers, request.expected_version), (names("alpha gamma beta"), 7));
    }
}
