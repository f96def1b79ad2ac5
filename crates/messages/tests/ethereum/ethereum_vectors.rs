//! Sign requests with their expected signing roots and signatures, from this project and from a folder.
//!
//! The folder can have any number of JSON files. The test uses each object in them with a `request` and its
//! `signing_root`.

use interlock_core::ethereum::EthereumIntent;
use interlock_core::{Digest, Intent};
use interlock_messages::ethereum::{Network, RequestError, SignRequest};
use serde::Deserialize;
use serde_json::{Value, json};

/// Made by `vectors/make.py`.
const OWN: &str = include_str!("vectors/requests.json");
/// The domain separation tag for signatures of validators.
const DST: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";

#[derive(Deserialize)]
struct Vector {
    name: String,
    public_key: Option<String>,
    /// `None` if the published example itself is invalid.
    signing_root: Option<String>,
    signature: Option<String>,
    request: Value,
    /// Set for other networks than mainnet, if the request does not name the network.
    network: Option<String>,
    /// Set for a test network in which all forks have the version 0x00000001.
    preset: Option<String>,
}

#[derive(Deserialize)]
struct RecordedNetwork {
    genesis_fork_version: String,
    capella_fork_version: String,
}

fn bytes<const N: usize>(text: &str) -> [u8; N] {
    hex::decode(text.strip_prefix("0x").unwrap()).unwrap().try_into().unwrap()
}

fn network(vector: &Vector, recorded: Option<&RecordedNetwork>) -> Network {
    let root = vector.request.pointer("/fork_info/genesis_validators_root").and_then(Value::as_str);
    let root = root.map_or(Digest([0; 32]), |root| Digest(bytes(root)));
    let config = |preset: &str, genesis: &str, capella: &str| {
        let config = format!(
            "PRESET_BASE: {preset}\nGENESIS_FORK_VERSION: {genesis}\nCAPELLA_FORK_VERSION: {capella}\n\
             DENEB_FORK_EPOCH: 0\nSECONDS_PER_SLOT: 12\n"
        );
        Network::from_config(&config, root).unwrap()
    };
    match (recorded, &vector.preset) {
        (Some(network), _) => config("mainnet", &network.genesis_fork_version, &network.capella_fork_version),
        (None, Some(preset)) => config(preset, "0x00000001", "0x00000001"),
        (None, None) => Network::named(vector.network.as_deref().unwrap_or("mainnet")).unwrap(),
    }
}

/// The expected intent for the guard cluster, read from the request with separate code.
fn expected_intent(request: &Value, signing_root: Digest) -> Option<Intent> {
    let number = |pointer: &str| request.pointer(pointer)?.as_str()?.parse().ok();
    let block = || {
        ["/block/slot", "/beacon_block/block/slot", "/beacon_block/block_header/slot"]
            .into_iter()
            .find_map(number)
            .map(|slot| EthereumIntent::Block { slot, signing_root })
    };
    let intent = match request["type"].as_str()? {
        "BLOCK" | "BLOCK_V2" => block(),
        "ATTESTATION" => Some(EthereumIntent::Attestation {
            source_epoch: number("/attestation/source/epoch")?,
            target_epoch: number("/attestation/target/epoch")?,
            signing_root,
        }),
        _ => return None,
    };
    Some(Intent::Ethereum(intent.unwrap()))
}

fn check(vector: &Vector, recorded: Option<&RecordedNetwork>) {
    let (name, network) = (&vector.name, network(vector, recorded));
    let parse = |request: &Value| SignRequest::parse(request.to_string().as_bytes(), &network);
    let Some(root) = &vector.signing_root else {
        assert!(parse(&vector.request).is_err(), "{name}: a broken request was understood");
        return;
    };
    let parsed = parse(&vector.request).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert_eq!(&parsed.signing_root().to_string(), root, "{name}");
    let intent = match parsed {
        SignRequest::Slashable(message) => Some(message.intent()),
        SignRequest::Unslashable(_) => None,
    };
    assert_eq!(intent, expected_intent(&vector.request, parsed.signing_root().digest()), "{name}");

    if let (Some(public_key), Some(signature)) = (&vector.public_key, &vector.signature) {
        let public_key = blst::min_pk::PublicKey::key_validate(&bytes::<48>(public_key)).unwrap();
        let signature = blst::min_pk::Signature::from_bytes(&bytes::<96>(signature)).unwrap();
        let verdict = signature.verify(true, parsed.signing_root().as_bytes(), DST, &[], &public_key, false);
        assert_eq!(verdict, blst::BLST_ERROR::BLST_SUCCESS, "{name}: the signature is for something else");
    }

    let mut stated = vector.request.clone();
    stated["signingRoot"] = json!(root);
    assert_eq!(parse(&stated).as_ref(), Ok(&parsed), "{name}");
    stated["signingRoot"] = json!(format!("0x{}", "5".repeat(64)));
    assert!(matches!(parse(&stated), Err(RequestError::SigningRoot { .. })), "{name}");
}

/// Checks a file. Returns its number of vectors.
fn check_file(text: &str) -> usize {
    let mut file: Value = serde_json::from_str(text).unwrap();
    let recorded = file.get_mut("network").map(Value::take);
    let recorded: Option<RecordedNetwork> = recorded.map(|network| serde_json::from_value(network).unwrap());
    let vectors = file.get_mut("requests").map(Value::take).unwrap_or(file);
    let Value::Array(vectors) = vectors else { return 0 };
    let vectors = vectors.into_iter().filter(|vector| vector.get("request").is_some());
    let vectors: Vec<Vector> = vectors.map(|vector| serde_json::from_value(vector).unwrap()).collect();
    vectors.iter().for_each(|vector| check(vector, recorded.as_ref()));
    vectors.len()
}

#[test]
fn own_vectors() {
    assert_eq!(check_file(OWN), 97);
}

#[test]
#[ignore = "reads test vectors outside the repository"]
fn vectors_of_a_folder() {
    let Some(folder) = interlock_testkit::software::outside_vectors("ethereum") else { return };
    let paths = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.extension().is_some_and(|extension| extension == "json"));
    let vectors: usize = paths.map(|path| check_file(&std::fs::read_to_string(path).unwrap())).sum();
    assert!(vectors > 0, "{} has no vectors", folder.display());
}
