//! Problems that only the data of an older release can cause.

use interlock_core::command::AddKey;
use interlock_core::generic::GenericClaim;
use interlock_core::{ChainIdentity, Claim, ClusterId, Policy, PublicKey, State, cometbft::CometbftClaim};
use interlock_disk::RealDisk;
use interlock_store::{FoundingMember, RestorePurpose, WalOptions};
use interlock_testkit::ports::free_port;
use interlock_testkit::wait::until;
use interlock_toychain::Address;
use tempfile::TempDir;

use crate::archive;
use crate::site::Site;

const CLUSTER: ClusterId = ClusterId([1; 16]);

#[test]
fn the_first_release_gave_one_public_key_two_protocols() {
    let add = |name: &str, chain, claim| {
        let (name, signers) = (name.parse().unwrap(), vec!["alpha".parse().unwrap()]);
        let (public_key, policy) = (PublicKey::new(&[7; 32]).unwrap(), Policy::default());
        let add = AddKey {
            name,
            chain,
            public_key,
            signers,
            claim,
            policy,
            removed_version: None,
            old_cluster: None,
        };
        add.into_command(CLUSTER)
    };
    let chain_id = || "chain-a".parse().unwrap();
    let mut state = State::genesis(CLUSTER);
    state.apply_batch(
        1,
        &[
            add("val", ChainIdentity::Cometbft(chain_id()), Claim::Cometbft(CometbftClaim::floor(5))),
            add("own", ChainIdentity::Generic(chain_id()), Claim::Generic(GenericClaim::default())),
        ],
    );

    let mut site = Site::new(TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap());
    let (peer_address, client_address) = ("127.55.6.1:17400".to_owned(), "127.55.6.1:17401".to_owned());
    let (node, path) = (FoundingMember { id: 1, peer_address, client_address }, site.path().join("data"));
    interlock_store::restore(
        RestorePurpose::Recovery,
        &RealDisk,
        &path,
        node,
        1,
        &state,
        &WalOptions::default(),
    )
    .unwrap();
    site.start_nodes(&[(1, "data")]);

    until("both problems", || {
        let status = site.operate("cluster status")?.to_string();
        let is_named = |kind| status.contains(&format!("{kind:?}"));
        if is_named("two_protocols") && is_named("old_rules") { Ok(()) } else { Err(status) }
    });
}

/// A newer key counts as blind instead.
#[test]
fn a_key_of_the_first_release_has_no_witness() {
    let mut site = Site::new(archive::unpack("44eeead"));
    site.start_nodes(&[(1, "data-1"), (2, "data-2")]);
    site.start_signer(&Address::Tcp {
        peer_id: None,
        host: "127.0.0.1".to_owned(),
        port: free_port().unwrap(),
    });

    until("the advice", || {
        let status = site.printed("status --config operator.toml --output json");
        if status.contains(r#""no_freeze""#) { Ok(()) } else { Err(status) }
    });
}
