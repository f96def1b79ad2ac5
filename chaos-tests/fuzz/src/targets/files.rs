//! Files from operators: configuration, imports, certificates.

use crate::targets::{Target, said};
use interlock_core::Digest;
use interlock_history::cometbft::{StateForm, read_state_file, write_state_file};
use interlock_history::ethereum::{HistoryClaims, Interchange};
use interlock_node::NodeConfig;
use interlock_shares::Share;
use interlock_signer::{Newest, SignerConfig};
use interlock_tls::{certificates_in, facts_of, revoked_in};

/// `node.toml` and `signer.toml`.
pub(super) const CONFIGS: Target = Target { name: "configs", seeds: configs, run: read_configs };
/// EIP-3076 slashing protection.
pub(super) const INTERCHANGE: Target =
    Target { name: "interchange", seeds: interchanges, run: read_interchange };
/// State files of other signers.
pub(super) const STATE_FILES: Target =
    Target { name: "state-files", seeds: state_files, run: read_state_files };
/// Shares of split keys.
pub(super) const SHARE_FILES: Target =
    Target { name: "share-files", seeds: share_files, run: read_share_file };
/// Certificates and revocation lists.
pub(super) const CERTIFICATES: Target =
    Target { name: "certificates", seeds: certificates, run: read_certificates };

const ROOT: Digest = Digest([0; 32]);

fn configs() -> Vec<Vec<u8>> {
    let tls = "[tls]\nca = \"ca.pem\"\ncert = \"c.pem\"\nkey = \"c.key\"\n";
    let node = format!(
        "node_id = 1\ndata_dir = \"d\"\n{tls}[listen]\npeers = \"127.0.0.1:7400\"\nclients = \"127.0.0.1:7401\"\n\
         [[member]]\nid = 1\npeer_address = \"a:1\"\nclient_address = \"a:2\"\n[timing]\nheartbeat_interval_ms = 50\n\
         [limits]\nconnections_max = 100\n[failover]\n[storage]\n[metrics]\nkeys_max = 3\n"
    );
    let signer = format!(
        "state_dir = \"s\"\n{tls}[[guard]]\nid = 1\naddress = \"127.0.0.1:7401\"\n[[key]]\nname = \"val\"\n\
         chain_id = \"chain-1\"\nkey_file = \"k.json\"\n[[key.node]]\nname = \"a\"\naddress = \"tcp://127.0.0.1:26659\"\n\
         [timing]\nhold_ms = 300\n"
    );
    vec![node.into_bytes(), signer.into_bytes()]
}

fn read_configs(input: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(input) else { return "no text".to_owned() };
    let node = toml::from_str::<NodeConfig>(text).map_err(|error| error.to_string());
    let node = node.and_then(|config| {
        let checked = config.check().and_then(|()| config.check_members().or_else(|_| config.check_joins()));
        checked.map_err(|error| error.to_string())
    });
    let signer = toml::from_str::<SignerConfig>(text).map_err(|error| error.to_string());
    let signer = signer.and_then(|config| config.check().map_err(|error| error.to_string()));
    said(node) + &said(signer)
}

fn interchanges() -> Vec<Vec<u8>> {
    let root = "0".repeat(64);
    let (key, signing) = ("ab".repeat(48), "cd".repeat(32));
    let text = format!(
        "{{\"metadata\":{{\"interchange_format_version\":\"5\",\"genesis_validators_root\":\"0x{root}\"}},\"data\":[\
         {{\"pubkey\":\"0x{key}\",\"signed_blocks\":[{{\"slot\":\"81952\",\"signing_root\":\"0x{signing}\"}}],\
         \"signed_attestations\":[{{\"source_epoch\":\"2290\",\"target_epoch\":\"3007\",\"signing_root\":\"0x{signing}\"}}]}}]}}"
    );
    vec![text.into_bytes()]
}

fn read_interchange(input: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(input) else { return "no text".to_owned() };
    let read = |text: &str| HistoryClaims::read(text.as_bytes())?.of_network(ROOT);
    let parsed = read(text);
    if let Ok(claims) = &parsed {
        let records: Vec<_> = claims.values().map(|claim| Newest(*claim).record()).collect();
        let written = Interchange::of_records(ROOT, claims.keys().zip(&records)).to_json();
        let again = read(&written).expect("what is written is read");
        assert!(again == *claims, "an interchange file changes what was signed");
    }
    said(parsed)
}

fn state_files() -> Vec<Vec<u8>> {
    let cometbft = r#"{"height":"12","round":1,"step":3,"signature":"c2ln","signbytes":"00"}"#;
    let tmkms = r#"{"height":"12","round":"1","step":2,"block_id":null}"#;
    let horcrux =
        r#"{"height":"12","round":"1","step":3,"nonce_public":null,"signature":"c2ln","signbytes":"00"}"#;
    vec![cometbft.into(), tmkms.into(), horcrux.into()]
}

fn read_state_files(input: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(input) else { return "no text".to_owned() };
    let mut answers = String::new();
    for form in [StateForm::Cometbft, StateForm::Tmkms] {
        let position = |text: &str| {
            let last = read_state_file(form, text).and_then(|state| state.of_chain("chain-1"));
            last.map(|last| last.map(|last| last.position))
        };
        let read = position(text);
        if let Ok(last) = &read {
            let again = position(&write_state_file(form, *last)).expect("what is written is read");
            assert!(again == *last, "a state file changes what was signed: {last:?}, {again:?}");
        }
        answers += &said(read);
    }
    answers
}

fn share_files() -> Vec<Vec<u8>> {
    // The base point of the curve is the public key of the private key 1.
    let public_key = "CiBYZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZg==";
    let secret = "BAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
    vec![format!(r#"{{"pubKey":"{public_key}","privateShard":"{secret}","id":3}}"#).into_bytes()]
}

fn read_share_file(input: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(input) else { return "no text".to_owned() };
    let read = Share::parse(text);
    if let Ok(share) = &read {
        let again = Share::parse(&share.to_text()).expect("what is written is read");
        assert!(again.to_text() == share.to_text(), "a share file changes its share");
    }
    said(read)
}

fn certificates() -> Vec<Vec<u8>> {
    let block = |label: &str, text: &str| format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n");
    vec![(block("CERTIFICATE", "MIIBAAAA") + &block("X509 CRL", "MIIBAAAA")).into_bytes()]
}

fn read_certificates(input: &[u8]) -> String {
    let mut answers = said(facts_of(input));
    match certificates_in(input) {
        Ok(found) => answers.extend(found.iter().map(|der| said(facts_of(der)))),
        Err(error) => answers += &error.to_string(),
    }
    answers + &said(revoked_in(input))
}
