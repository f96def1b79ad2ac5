//! Returns keys in pages. A list of all keys could exceed the size limit of a message, and the free memory of a node.

use interlock_core::{KeyId, KeyRecord, State};
use interlock_proto::{claim_to_wire, encoded_bytes, key_to_wire, v1};

/// Size of the keys in one answer, in bytes. The last key may exceed it. It is far below the message limit.
const PAGE_BYTES_MAX: usize = 256 * 1024;

/// Sets only `keys` and `more`. `is_shown` gets the name of a key.
pub(super) fn page(
    state: &State,
    after: Option<KeyId>,
    is_shown: impl Fn(&str) -> bool,
) -> v1::ListKeysResponse {
    let mut page = v1::ListKeysResponse::default();
    let mut bytes = 0;
    for (key, record) in state.keys_after(after).filter(|(_, record)| is_shown(record.name_for_teams())) {
        if bytes >= PAGE_BYTES_MAX {
            page.more = true;
            break;
        }
        let wire = with_evidence(state, key, record);
        bytes += encoded_bytes(&wire);
        page.keys.push(wire);
    }
    page
}

/// The key, and what its quarantine waits for.
pub(super) fn with_evidence(state: &State, key: KeyId, record: &KeyRecord) -> v1::Key {
    v1::Key {
        awaited_signers: state.book().awaited_signers(key).iter().map(ToString::to_string).collect(),
        unconfirmed_jump: state.book().unconfirmed_jump(key).as_ref().map(claim_to_wire),
        ..key_to_wire(key, record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::cometbft::CometbftClaim;
    use interlock_core::command::AddKey;
    use interlock_core::{ChainIdentity, Claim, ClusterId, Policy, PublicKey};

    const KEYS: u64 = 5_000;

    fn state() -> State {
        let cluster = ClusterId([1; 16]);
        let mut state = State::genesis(cluster);
        for number in 0..KEYS {
            let add = AddKey {
                name: format!("key-{number}").parse().unwrap(),
                chain: ChainIdentity::Cometbft("c".parse().unwrap()),
                public_key: PublicKey::new(&number.to_be_bytes().repeat(4)).unwrap(),
                signers: vec!["alpha".parse().unwrap()],
                claim: Claim::Cometbft(CometbftClaim::floor(0)),
                policy: Policy::default(),
                removed_version: None,
                old_cluster: None,
            };
            let _verdict = state.apply_batch(number + 1, &[add.into_command(cluster)]);
        }
        assert_eq!(state.keys().len() as u64, KEYS);
        state
    }

    #[test]
    fn pages_are_bounded_and_together_they_are_all_keys_in_order() {
        let state = state();
        let (mut after, mut seen, mut pages) = (None, Vec::new(), 0);
        loop {
            let page = page(&state, after, |_| true);
            let bytes: usize = page.keys.iter().map(encoded_bytes).sum();
            assert!(bytes < PAGE_BYTES_MAX + 4096, "{bytes}");
            seen.extend(page.keys.iter().map(|key| key.key_id.clone()));
            pages += 1;
            if !page.more {
                break;
            }
            after = Some(KeyId(seen.last().unwrap().as_slice().try_into().unwrap()));
        }
        let all: Vec<Vec<u8>> = state.keys().map(|(key, _)| key.0.to_vec()).collect();
        assert!(pages > 2);
        assert_eq!(seen, all);
    }

    #[test]
    fn behind_the_last_key_there_is_nothing() {
        let page = page(&state(), Some(KeyId([0xff; 32])), |_| true);
        assert!(page.keys.is_empty() && !page.more);
    }
}
