//! Requests that Web3Signer signs although they are not as its documentation says: the same root is signed here.

use interlock_core::Digest;
use interlock_messages::ethereum::{Network, SignRequest};
use serde_json::Value;

/// Requests on mainnet with their names and signing roots.
fn vectors() -> impl Iterator<Item = (String, String, Value)> {
    let vectors: Vec<Value> = serde_json::from_str(include_str!("vectors/requests.json")).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let vector = move |it: Value| (text(&it["name"]), text(&it["signing_root"]), it["request"].clone());
    vectors.into_iter().map(vector).filter(|(name, ..)| name.contains(" mainnet "))
}

fn root(request: &Value) -> String {
    let network = Network::named("mainnet").unwrap();
    let parsed = SignRequest::parse(request.to_string().as_bytes(), &network);
    let parsed = parsed.unwrap_or_else(|error| panic!("{request}: {error}"));
    format!("0x{}", Digest(*parsed.signing_root().as_bytes()))
}

/// Bug: with DENEB for a slot of Electra, the network dropped the signature.
#[test]
fn an_aggregate_is_that_of_the_fork_of_its_slot() {
    let mut checked = 0;
    for (name, expected, mut request) in vectors() {
        if !name.starts_with("AGGREGATE_AND_PROOF_V2") {
            continue;
        }
        for version in ["PHASE0", "DENEB", "ELECTRA", "fulu"] {
            request["aggregate_and_proof"]["version"] = version.into();
            assert_eq!(root(&request), expected, "{name} with {version}");
            checked += 1;
        }
    }
    assert!(checked >= 32, "{checked}");
}

#[test]
fn hexadecimal_may_lack_its_prefix_and_the_signing_root_may_have_both_names() {
    for (name, expected, mut request) in vectors() {
        request["signing_root"] = expected.as_str().into();
        request["signingRoot"] = expected.as_str().into();
        assert_eq!(root(&request), expected, "{name}");
        let bare: Value = serde_json::from_str(&request.to_string().replace("\"0x", "\"")).unwrap();
        // Lists without bytes are `0x`.
        let has_empty = request.to_string().contains("\"0x\"");
        assert!(has_empty || root(&bare) == expected, "{name}");
        let network = Network::named("mainnet").unwrap();
        for field in ["signing_root", "signingRoot"] {
            let mut other = request.clone();
            other[field] = format!("0x{}", "00".repeat(32)).into();
            assert!(SignRequest::parse(other.to_string().as_bytes(), &network).is_err(), "{name}");
        }
    }
}
