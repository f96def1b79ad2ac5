//! Registers more signers for keys that were added before.

use super::CONCURRENT_KEYS;
use crate::commands::key::change::add_missing;
use futures::{StreamExt as _, stream};
use interlock_client::{Changes, KeyState, OperatorClient};
use interlock_proto::v1;

const REASON: &str = "key add-all: more signers";

/// Whether one of these signers may not use the key. A retired key needs none.
pub(super) fn lacks_signer(key: &v1::Key, signers: &[String]) -> bool {
    KeyState::from(key) != KeyState::Retired && signers.iter().any(|signer| !key.signers.contains(signer))
}

/// Registers these signers too. The others stay registered, with a higher priority.
pub(super) async fn add_signers(client: &OperatorClient, keys: &[v1::Key], signers: &[String]) -> Changes {
    let calls = keys.iter().map(|key| client.set_signers(request(key, signers)));
    stream::iter(calls).buffered(CONCURRENT_KEYS).collect().await
}

fn request(key: &v1::Key, signers: &[String]) -> v1::SetSignersRequest {
    let mut all = key.signers.clone();
    add_missing(&mut all, signers);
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
