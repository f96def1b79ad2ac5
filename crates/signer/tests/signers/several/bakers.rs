//! Tezos keys beside a CometBFT key: enrollment by level, and one server for all bakers.

use super::{World, get, http, reason, write_private};
use interlock_core::command::AddKey;
use interlock_core::tezos::TezosClaim;
use interlock_core::{Action, ChainIdentity, Claim, Policy, Protocol};
use interlock_messages::tezos::{PublicKey, parse_chain_id};
use interlock_signer::{EnrollError, Signer, TezosConfig, enroll_on};

const MAINNET: &str = "NetXdQprcVkpaWU";
/// Two accounts of the sandbox of Octez: name, private key and public key.
const BAKERS: [(&str, &str, &str); 2] = [
    (
        "first",
        "edsk3gUfUPyBSfrS9CCgmCiQsTCHGkviBDusMxDJstFtojtc1zcpsh",
        "edpkuBknW28nW72KG6RoHtYW7p12T6GKc7nAbwYX5m8Wd9sDVC9yav",
    ),
    (
        "second",
        "edsk39qAm1fiMjgmPkw1EgQYkMzkJezLNewd7PLNHTkr6w9XA2zdfo",
        "edpktzNbDAUjUk697W7gYg2CRuBQjyPxbEg8dLccYYwKSKvkPvjtV9",
    ),
];
/// The first byte of a message, and the tag of its contents.
const PREATTESTATION: [u8; 2] = [0x12, 20];
const ATTESTATION: [u8; 2] = [0x13, 21];

fn floor(level: u32) -> Claim {
    Claim::Tezos(TezosClaim { floor_level: Some(level), ..TezosClaim::default() })
}

fn address(baker: usize) -> String {
    BAKERS[baker].2.parse::<PublicKey>().unwrap().address().to_string()
}

impl World {
    async fn with_bakers() -> Self {
        let mut world = Self::new().await;
        for (name, secret, public) in BAKERS {
            write_private(&world.rig.path(name), secret);
            let section =
                format!("name = '{name}'\nprotocol = 'tezos'\nchain_id = '{MAINNET}'\nkey_file = '{name}'");
            world.config.keys.push(toml::from_str(&section).unwrap());
            let public: PublicKey = public.parse().unwrap();
            let add = AddKey {
                name: name.parse().unwrap(),
                chain: ChainIdentity::Tezos(MAINNET.parse().unwrap()),
                public_key: interlock_core::PublicKey::new(public.as_bytes()).unwrap(),
                signers: vec!["alpha".parse().unwrap()],
                claim: floor(4),
                policy: Policy::of(Protocol::Tezos),
                removed_version: None,
                old_cluster: None,
            };
            let verdict = world.rig.guard.shared.apply(&add.into_command(world.rig.guard.cluster()));
            assert!(!verdict.is_denied(), "{verdict:?}");
        }
        world.config.tezos =
            Some(TezosConfig { listen: "127.0.0.1:0".parse().unwrap(), ..TezosConfig::default() });
        world.config.resolve_paths(world.rig.directory.path());
        world
    }
}

/// Requests a vote of the second baker in round 0.
async fn vote(signer: &Signer, [first, tag]: [u8; 2], level: u32, block: u8) -> (u16, String) {
    let chain = parse_chain_id(MAINNET).unwrap();
    let bytes =
        [&[first][..], &chain, &[1; 32], &[tag, 0, 0], &level.to_be_bytes(), &[0; 4], &[block; 32]].concat();
    let (request, body) = (format!("POST /keys/{}", address(1)), format!("\"{}\"", hex::encode(bytes)));
    http(signer.baker_address().unwrap(), &request, "Host: localhost", &body).await
}

#[tokio::test]
async fn a_baker_signs_each_kind_at_its_own_level_and_a_new_watermark_excludes_the_highest() {
    let mut world = World::with_bakers().await;
    let backup = world.backup();
    world.enroll().await;
    let signer = world.start(&["second"]).await;
    for (kind, level) in [(PREATTESTATION, 8), (ATTESTATION, 7)] {
        let (status, body) = vote(&signer, kind, level, 1).await;
        assert_eq!(status, 200, "{body}");
    }
    let (_, body) = vote(&signer, ATTESTATION, 7, 2).await;
    assert!(body.contains("S7 local watermark: double sign"), "{body}");
    let second = world.id("second");
    world.wait_health("alpha", second, |key| key.node_connected).await;
    signer.shutdown().await;
    assert_eq!(world.rig.guard.holder(second), None);

    let used = std::mem::take(&mut world.disk);
    let floors: Vec<u64> = world.enroll().await.iter().map(|key| key.floor_height).collect();
    assert_eq!(floors, [4, 4, 8]);

    world.disk = used;
    crate::states::add_to_new_cluster(&world.rig.guard, &backup, super::RESTORED);
    let refused = world.repin().await.unwrap().refused;
    let [EnrollError::KnowsLess { command, .. }] = &refused[..] else { panic!("{refused:?}") };
    assert!(command.ends_with("--at-level 8"), "{command}");
    let (claim, reason) = (floor(8), reason());
    world.change("second", |expected_version| Action::Import {
        expected_version,
        claim,
        jump_confirmed: false,
        reason,
    });
    assert_eq!(world.repin().await.unwrap().enrolled.len(), 1);
}

#[tokio::test]
async fn the_server_has_the_permissions_of_the_configuration() {
    let mut world = World::with_bakers().await;
    world.enroll().await;
    for may_list in [true, false] {
        let tezos = world.config.tezos.as_mut().unwrap();
        (tezos.allow_list_known_keys, tezos.allow_to_prove_possession) = (may_list, !may_list);
        tezos.authorized_keys = vec![BAKERS[0].2.to_owned()];
        let signer = world.start(&["second"]).await;
        let port = signer.baker_address().unwrap();
        let (_, keys) = get(port, "/known_keys").await;
        assert_eq!([0, 1].map(|baker| keys.contains(&address(baker))), [may_list; 2], "{keys}");
        let (_, proof) = get(port, &format!("/bls_prove_possession/{}", address(0))).await;
        assert_eq!(proof.contains("not allowed"), may_list, "{proof}");
        assert_eq!(vote(&signer, ATTESTATION, 7, 1).await.0, 403, "it is not authenticated");
        signer.shutdown().await;
    }
}

#[tokio::test]
async fn a_key_of_another_protocol_is_not_enrolled() {
    let mut world = World::with_bakers().await;
    world.config.keys.swap_remove(1);
    world.config.keys[0].name = "first".parse().unwrap();
    let error = enroll_on(&world.disk, &world.config).await.unwrap_err();
    assert!(matches!(error, EnrollError::Differs { what: "protocol", .. }), "{error}");
}
