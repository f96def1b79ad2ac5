//! Behind Charon and SSV, each operator has a share of a validator's key. For a signer, a share is a key like any
//! other.

use super::*;
use aes::cipher::{KeyIvInit as _, StreamCipher as _};
use blst::min_pk::{PublicKey as BlsKey, SecretKey, Signature};
use blstrs::{G2Affine, G2Projective, Scalar};
use interlock_messages::ethereum::{Network, SignRequest};

const SUITE: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";
pub(super) const PASSWORD: &str = "00112233445566778899aabbccddeeff";

/// A validator's key, and the shares 1 to 4 of it, of which any three can sign.
struct Split {
    whole: BlsKey,
    shares: [SecretKey; 4],
}

impl Split {
    fn new() -> Self {
        let coefficients = [11_u64, 22, 33].map(Scalar::from);
        let at = |x: u64| {
            let x = Scalar::from(x);
            let value = coefficients[0] + x * (coefficients[1] + x * coefficients[2]);
            SecretKey::from_bytes(&value.to_bytes_be()).unwrap()
        };
        Self { whole: at(0).sk_to_pk(), shares: [1, 2, 3, 4].map(at) }
    }

    /// Joins the signatures of the shares 1, 2 and 3. Lagrange's coefficients of these shares are 3, -3 and 1.
    fn join(signatures: &[Signature; 3]) -> Signature {
        let [one, two, three] = signatures
            .each_ref()
            .map(|signature| G2Projective::from(G2Affine::from_compressed(&signature.to_bytes()).unwrap()));
        let joined = (one - two) * Scalar::from(3) + three;
        Signature::from_bytes(&joined.to_compressed()).unwrap()
    }
}

fn public_key(share: &SecretKey) -> String {
    hex::encode(share.sk_to_pk().to_bytes())
}

/// A keystore with the fields that both programs write. The key of the cipher needs only a few rounds.
pub(super) fn keystore(share: &SecretKey) -> Value {
    let (salt, iv) = ([7; 32], [9; 16]);
    let key: [u8; 32] = pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(PASSWORD.as_bytes(), &salt, 16);
    let mut secret = share.to_bytes();
    ctr::Ctr128BE::<aes::Aes128>::new(key[..16].into(), &iv.into()).apply_keystream(&mut secret);
    let checksum = Sha256::new().chain_update(&key[16..]).chain_update(secret).finalize();
    json!({
        "crypto": {
            "kdf": {
                "function": "pbkdf2", "message": "",
                "params": {"c": 16, "dklen": 32, "prf": "hmac-sha256", "salt": hex::encode(salt)},
            },
            "checksum": {"function": "sha256", "message": hex::encode(checksum), "params": {}},
            "cipher": {"function": "aes-128-ctr", "message": hex::encode(secret), "params": {"iv": hex::encode(iv)}},
        },
        "description": "", "pubkey": public_key(share), "path": "m/12381/3600/0/0/0",
        "uuid": "0A1B2C3D-4E5F-6071-8293-A4B5C6D7E8F9", "version": 4,
    })
}

/// Lets three shares sign one attestation, and checks that the validator's key signed it. Then each share refuses a
/// second vote for the same epoch.
async fn sign_as_one(signer: &EthereumSigner, split: &Split) {
    let (vote, other) = (attestation(7, 1), attestation(7, 2));
    let mut signatures = Vec::new();
    for share in &split.shares[..3] {
        let key = public_key(share);
        let (status, answer) = sign(signer, &key, &vote).await;
        assert_eq!(status, 200, "{answer}");
        signatures
            .push(Signature::from_bytes(&hex::decode(answer.trim_start_matches("0x")).unwrap()).unwrap());
        assert_eq!(sign(signer, &key, &other).await.0, 412);
    }
    let joined = Split::join(signatures.as_slice().try_into().unwrap());
    let request =
        SignRequest::parse(vote.to_string().as_bytes(), &Network::named("mainnet").unwrap()).unwrap();
    let verified = joined.verify(true, request.signing_root().as_bytes(), SUITE, &[], &split.whole, true);
    assert_eq!(verified, blst::BLST_ERROR::BLST_SUCCESS);
}

#[tokio::test]
async fn shares_of_charon_sign_for_the_validator() {
    let (world, split) = (World::new().await, Split::new());
    let mut config = world.config("alpha");
    let folder = world.directory.path().join("validator_keys");
    std::fs::create_dir(&folder).unwrap();
    for (number, share) in split.shares.iter().enumerate() {
        add_key(&world.guard, &format!("share-{number}"), &public_key(share));
        std::fs::write(folder.join(format!("keystore-{number}.json")), keystore(share).to_string()).unwrap();
        std::fs::write(folder.join(format!("keystore-{number}.txt")), PASSWORD).unwrap();
    }
    let ethereum = config.ethereum.as_mut().unwrap();
    ethereum.keystores = Some(folder.clone());
    ethereum.passwords = Some(folder);
    enroll_ethereum(&config, false).await.unwrap();
    let signer = EthereumSigner::start(&config, None).await.unwrap();
    assert_eq!(signer.key_count(), KEYS + 4);
    sign_as_one(&signer, &split).await;
}

/// SSV's signer gives each new share to the key manager, without a history.
#[tokio::test]
async fn shares_of_ssv_sign_for_the_validator() {
    let (world, split) = (World::new().await, Split::new());
    enroll_ethereum(&world.config("alpha"), false).await.unwrap();
    let signer = world.start("alpha").await;
    for (number, share) in split.shares.iter().enumerate() {
        let import = json!({"keystores": [keystore(share).to_string()], "passwords": [PASSWORD]}).to_string();
        let (_, refused) = ask(signer.address(), "POST /eth/v1/keystores", &import).await;
        assert!(refused.contains("interlock key add-all"), "{refused}");
        add_key(&world.guard, &format!("share-{number}"), &public_key(share));
        let (status, answer) = ask(signer.address(), "POST /eth/v1/keystores", &import).await;
        assert_eq!((status, &*answer), (200, r#"{"data":[{"status":"imported"}]}"#));
    }
    sign_as_one(&signer, &split).await;
}
