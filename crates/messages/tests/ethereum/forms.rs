//! What holds for every type of sign request: how its values may be written, and what makes it invalid.

use crate::forks::{Vector, parse, root, vector, vectors};
use interlock_core::Digest;
use interlock_messages::ethereum::{
    Address, Effect, REQUEST_MAX_BYTES, RequestError, SignRequest, parse_identifier,
};
use serde_json::{Value, json};

/// Writes numbers without quotes, and `true` and `false` with quotes.
fn rewrite(value: &mut Value) {
    match value {
        Value::String(text) => {
            if let Ok(number) = text.parse::<u64>() {
                *value = number.into();
            }
        }
        Value::Bool(truth) => *value = truth.to_string().into(),
        Value::Array(items) => items.iter_mut().for_each(rewrite),
        Value::Object(fields) => fields.values_mut().for_each(rewrite),
        Value::Null | Value::Number(_) => {}
    }
}

#[test]
fn quotes_and_the_case_of_the_type_change_nothing() {
    for Vector { name, network, mut request, root: expected } in vectors() {
        let type_name = request["type"].as_str().unwrap().to_owned();
        rewrite(&mut request);
        request["type"] = type_name.to_lowercase().into();
        let parsed = parse(&request, &network).unwrap();
        assert_eq!(parsed.signing_root().to_string(), expected, "{name}");
        match parsed {
            SignRequest::Unslashable(message) => assert_eq!(message.type_name(), type_name),
            SignRequest::Slashable(_) => assert!(["ATTESTATION", "BLOCK", "BLOCK_V2"].contains(&&*type_name)),
        }
    }
}

#[test]
fn each_answer_of_a_payload_attestation_has_its_own_root() {
    let Vector { network, mut request, .. } = vector("PAYLOAD_ATTESTATION_MESSAGE mainnet gloas");
    let mut roots = Vec::new();
    for (present, available) in [(false, false), (false, true), (true, false), (true, true)] {
        let data = &mut request["payload_attestation_message"]["data"];
        data["payload_present"] = present.into();
        data["blob_data_available"] = available.into();
        let found = root(&request, &network);
        rewrite(&mut request);
        assert_eq!(root(&request, &network), found);
        assert!(!roots.contains(&found), "{present} {available}");
        roots.push(found);
    }
}

#[test]
fn bytes_as_a_list_of_numbers_have_the_root_of_their_hexadecimal_form() {
    for (name, pointer) in [
        ("BUILDER_REQUEST_AUTH mainnet gloas", "/builder_request_auth/data/data"),
        (
            "EXECUTION_PAYLOAD_ENVELOPE mainnet gloas",
            "/execution_payload_envelope/data/payload/block_access_list",
        ),
    ] {
        let Vector { network, mut request, .. } = vector(name);
        for length in [0, 1, 31, 32, 33, 64, 160, 161] {
            let bytes: Vec<u8> = (1..=length).collect();
            let [of_text, of_list] =
                [json!(format!("0x{}", hex::encode(&bytes))), json!(bytes)].map(|form| {
                    *request.pointer_mut(pointer).unwrap() = form;
                    root(&request, &network)
                });
            assert_eq!(of_text, of_list, "{name}: {length}");
        }
    }
}

/// The record of a key is for one network, so an approval would not protect the key on another.
#[test]
fn every_block_and_attestation_of_another_network_is_refused() {
    let (asked, mut checked) = (Digest([7; 32]), 0);
    for Vector { name, network, mut request, .. } in vectors() {
        if name.starts_with("BLOCK") || name.starts_with("ATTESTATION") {
            request["fork_info"]["genesis_validators_root"] = format!("0x{asked}").into();
            let error = parse(&request, &network).unwrap_err();
            let expected = RequestError::OtherNetwork { ours: network.genesis_validators_root(), asked };
            assert_eq!((error.status(), error), (412, expected), "{name}");
            checked += 1;
        }
    }
    assert!(checked >= 25, "{checked}");
}

/// An unknown fork may hash the same fields differently.
#[test]
fn a_message_of_an_unknown_fork_is_refused() {
    let mut checked = 0;
    for Vector { name, network, request, .. } in vectors() {
        let mut fields = request.as_object().unwrap().iter();
        let Some((field, _)) = fields.find(|(_, value)| value.get("version").is_some()) else { continue };
        let versions = match field.as_str() {
            "aggregate_and_proof" => json!(["HEZE"]),
            "beacon_block" => json!(["HEZE", null]),
            _ => json!(["HEZE", "FULU", null]),
        };
        for version in versions.as_array().unwrap() {
            let mut request = request.clone();
            request[field]["version"] = version.clone();
            let error = parse(&request, &network).unwrap_err();
            assert!(matches!(error, RequestError::UnknownVersion { .. }), "{name} {version}: {error}");
            checked += 1;
        }
    }
    assert!(checked >= 40, "{checked}");
}

#[test]
fn a_request_is_one_whole_value_with_the_fork_that_it_needs() {
    for Vector { name, network, mut request, .. } in vectors() {
        let twice = format!("{request}{request}");
        let error = SignRequest::parse(twice.as_bytes(), &network).unwrap_err();
        assert!(matches!(error, RequestError::Malformed { .. }), "{name}: {error}");
        if request.as_object_mut().unwrap().remove("fork_info").is_some() {
            assert_eq!(
                parse(&request, &network),
                Err(RequestError::Incomplete { field: "fork_info" }),
                "{name}"
            );
        }
    }
}

#[test]
fn bytes_of_another_length_are_not_padded_or_cut() {
    let Vector { network, mut request, .. } = vector("ATTESTATION mainnet fulu");
    for digits in ["ab".repeat(31), "ab".repeat(33), "ab".repeat(31) + "ag", String::new()] {
        request["attestation"]["target"]["root"] = format!("0x{digits}").into();
        let error = parse(&request, &network).unwrap_err();
        assert!(error.to_string().starts_with("attestation.target.root: "), "{error}");
    }
    assert_eq!(parse_identifier(&"ab".repeat(49)), Err(RequestError::NoPublicKey));
    let longest = SignRequest::parse(&vec![b'x'; REQUEST_MAX_BYTES], &network).unwrap_err();
    assert_eq!(longest.status(), 400, "it is not too long: {longest}");
}

#[test]
fn a_message_of_gloas_has_one_root_in_the_form_of_each_client() {
    for (official, type_name, field) in [
        ("PAYLOAD_ATTESTATION_MESSAGE", "PAYLOAD_ATTESTATION_MESSAGE", "payload_attestation_message"),
        ("PAYLOAD_ATTESTATION_MESSAGE", "PAYLOAD_ATTESTATION", "payload_attestation"),
        ("PAYLOAD_ATTESTATION_MESSAGE", "PAYLOAD_ATTESTATION", "payload_attestation_data"),
        ("PROPOSER_PREFERENCES", "PROPOSER_PREFERENCES", "proposer_preferences"),
        ("EXECUTION_PAYLOAD_ENVELOPE", "EXECUTION_PAYLOAD_ENVELOPE", "execution_payload_envelope"),
        ("EXECUTION_PAYLOAD_BID", "EXECUTION_PAYLOAD_BID", "execution_payload_bid"),
    ] {
        let Vector { network, mut request, root: expected, .. } =
            vector(&format!("{official} mainnet gloas"));
        let effect = parse(&request, &network).unwrap().effect();
        let wrapped = request.as_object_mut().unwrap().remove(&official.to_lowercase()).unwrap();
        request["type"] = type_name.into();

        for message in [&wrapped, &wrapped["data"]] {
            request[field] = message.clone();
            let parsed = parse(&request, &network).unwrap();
            assert_eq!(
                (parsed.signing_root().to_string(), parsed.effect()),
                (expected.clone(), effect),
                "{field}"
            );
        }
    }
}

#[test]
fn only_a_message_that_is_new_in_gloas_may_state_a_fork_that_its_root_does_not_have() {
    let genesis = json!({"previous_version": "0x00000000", "current_version": "0x00000000", "epoch": "0"});
    for (type_name, is_accepted) in
        [("PROPOSER_PREFERENCES", true), ("RANDAO_REVEAL", false), ("ATTESTATION", false)]
    {
        let Vector { network, mut request, root: expected, .. } =
            vector(&format!("{type_name} mainnet gloas"));
        request["fork_info"]["fork"] = genesis.clone();
        request["signingRoot"] = expected.clone().into();
        let parsed = parse(&request, &network).map(|parsed| parsed.signing_root().to_string());
        assert_eq!(parsed.ok(), is_accepted.then_some(expected), "{type_name}");

        request["signingRoot"] = format!("0x{}", "ab".repeat(32)).into();
        parse(&request, &network).unwrap_err();
    }
}

#[test]
fn each_message_that_is_final_or_names_the_fee_recipient_says_so() {
    fn bytes<const BYTES: usize>(text: &Value) -> [u8; BYTES] {
        hex::decode(&text.as_str().unwrap()[2..]).unwrap().try_into().unwrap()
    }
    let fees = |message: &Value| Effect::Fees { recipient: Address(bytes(&message["fee_recipient"])) };

    for Vector { name, network, request, .. } in vectors() {
        let expected = match request["type"].as_str().unwrap() {
            "VOLUNTARY_EXIT" => Effect::Exit,
            "DEPOSIT" => Effect::Deposit {
                withdrawal_credentials: bytes(&request["deposit"]["withdrawal_credentials"]),
            },
            "VALIDATOR_REGISTRATION" => fees(&request["validator_registration"]),
            "PROPOSER_PREFERENCES" => fees(&request["proposer_preferences"]["data"]),
            "EXECUTION_PAYLOAD_ENVELOPE" => fees(&request["execution_payload_envelope"]["data"]["payload"]),
            _ => Effect::None,
        };
        assert_eq!(parse(&request, &network).unwrap().effect(), expected, "{name}");
    }
}
