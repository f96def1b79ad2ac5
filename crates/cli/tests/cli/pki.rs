//! Certificates: their contents, who can read the keys, and that no file is ever overwritten.

use crate::guard::Guard;
use crate::support::{Scratch, golden};
use std::os::unix::fs::PermissionsExt as _;
use x509_parser::prelude::{FromDer as _, X509Certificate};

fn der(scratch: &Scratch, name: &str) -> Vec<u8> {
    let pem = std::fs::read(scratch.path(name)).unwrap();
    x509_parser::pem::parse_x509_pem(&pem).unwrap().1.contents
}

#[test]
fn an_issued_certificate_names_its_owner_and_is_signed_by_the_authority() {
    let scratch = Scratch::new();
    assert_eq!(scratch.run("pki init --dir pki").code, 0);
    assert_eq!(scratch.run("pki issue --dir pki --role signer --name alpha").code, 0);
    let (authority, leaf) = (der(&scratch, "pki/ca.pem"), der(&scratch, "pki/signer-alpha.pem"));
    let authority = X509Certificate::from_der(&authority).unwrap().1;
    let leaf = X509Certificate::from_der(&leaf).unwrap().1;

    assert!(authority.is_ca() && !leaf.is_ca());
    leaf.verify_signature(Some(authority.public_key())).unwrap();
    for certificate in [&authority, &leaf] {
        assert_eq!(certificate.public_key().parsed().unwrap().key_size(), 256);
    }
    let names = &leaf.subject_alternative_name().unwrap().unwrap().value.general_names;
    assert_eq!(format!("{names:?}"), "[DNSName(\"alpha.signer.interlock\")]");
    let usage = leaf.extended_key_usage().unwrap().unwrap().value;
    assert!(usage.client_auth && usage.server_auth && !usage.any);
    let days = leaf.validity().time_to_expiration().unwrap().whole_days();
    assert!((363..=365).contains(&days), "{days}");
    let constraints = authority.name_constraints().unwrap().unwrap().value;
    assert_eq!(
        format!("{:?}", constraints.permitted_subtrees.as_ref().unwrap()[0].base),
        "DNSName(\"interlock\")"
    );
}

#[test]
fn keys_are_readable_by_their_owner_only() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role node --name 1");
    assert_eq!(scratch.names("pki"), [".gitignore", "ca.key", "ca.pem", "node-1.key", "node-1.pem"]);
    for (name, mode) in [("pki", 0o700), ("pki/ca.key", 0o600), ("pki/node-1.key", 0o600)] {
        let found = std::fs::metadata(scratch.path(name)).unwrap().permissions().mode() & 0o777;
        assert_eq!(found, mode, "{name}: {found:o}");
    }
}

#[test]
fn nothing_is_overwritten() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role operator --name ops");
    let read = || {
        ["ca.pem", "ca.key", "operator-ops.pem", "operator-ops.key"]
            .map(|name| std::fs::read(scratch.path("pki").join(name)).unwrap())
    };
    let before = read();
    for line in ["pki init --dir pki", "pki issue --dir pki --role operator --name ops"] {
        let ended = scratch.run(line);
        assert!(ended.code == 2 && ended.stderr.contains("IL-0010"), "{ended:?}");
    }
    // A certificate without its key must not be overwritten either.
    std::fs::remove_file(scratch.path("pki/operator-ops.key")).unwrap();
    assert_eq!(scratch.run("pki issue --dir pki --role operator --name ops").code, 2);
    assert!(!scratch.path("pki/operator-ops.key").exists());
    std::fs::write(scratch.path("pki/operator-ops.key"), &before[3]).unwrap();
    assert!(read() == before);
}

#[test]
fn bad_input_is_refused_by_name() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.write("pki-file", "");
    std::fs::create_dir(scratch.path("broken")).unwrap();
    scratch.write("broken/ca.pem", "not a certificate");
    scratch.write("broken/ca.key", "not a key");
    let transcript = scratch.transcript(&[
        "pki issue --dir pki --role king --name alpha",
        "pki issue --dir pki --role signer --name Alpha",
        "pki issue --dir pki --role signer --name a.b",
        "pki issue --dir pki --role node --name one",
        "pki issue --dir pki --role node --name 0",
        "pki issue --dir pki --role node --name 01",
        "pki issue --dir nowhere --role node --name 1",
        "pki issue --dir broken --role node --name 1",
        "pki init --dir pki-file",
        "pki init --dir pki",
    ]);
    golden("pki-errors.txt", &transcript);
    assert_eq!(scratch.names("pki"), [".gitignore", "ca.key", "ca.pem"]);
}

fn serials(scratch: &Scratch, line: &str) -> Vec<(String, String, String)> {
    let ended = scratch.run(line);
    assert_eq!(ended.code, 0, "{ended:?}");
    let views: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
    let text = |view: &serde_json::Value, field: &str| view[field].as_str().unwrap().to_owned();
    let rows = views.as_array().unwrap().iter();
    rows.map(|view| (text(view, "file"), text(view, "state"), text(view, "serial"))).collect()
}

#[test]
fn a_renewed_certificate_has_a_new_key_and_the_old_one_can_still_be_revoked() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role signer --name alpha --valid-days 40");
    let read = |name: &str| std::fs::read(scratch.path("pki").join(name)).unwrap();
    let (old_key, old) = (read("signer-alpha.key"), read("signer-alpha.pem"));
    let renew = "pki renew --dir pki --role signer --name alpha";
    let ended = scratch.run(&format!("{renew} --within-days 30"));
    assert!(ended.code == 0 && ended.stderr.contains("nothing changed"), "{ended:?}");
    assert_eq!(read("signer-alpha.pem"), old);

    assert_eq!(scratch.run(&format!("{renew} --within-days 60")).code, 0);
    assert!(read("signer-alpha.key") != old_key && read("signer-alpha.pem") != old);
    let mode = std::fs::metadata(scratch.path("pki/signer-alpha.key")).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode, 0o600);
    let show = "pki show --dir pki --output json";
    let shown = serials(&scratch, show);
    let kept = shown.iter().find(|(file, ..)| file.starts_with("signer-alpha.") && file.len() > 20).unwrap();
    assert_eq!(read(&kept.0), old);

    let ended = scratch.run(&format!("pki revoke --dir pki --cert pki/{}", kept.0));
    assert_eq!(ended.code, 0, "{ended:?}");
    let state = |file: &str| {
        let shown = serials(&scratch, show);
        shown.iter().find(|(name, ..)| name == file).unwrap().1.clone()
    };
    assert_eq!(
        [state(&kept.0), state("signer-alpha.pem"), state("ca.pem")],
        ["revoked", "good", "authority"]
    );
    let again = scratch.run(&format!("pki revoke --dir pki --serial {}", kept.2));
    assert!(again.code == 0 && again.stderr.contains("nothing changed"), "{again:?}");
    // A second revocation keeps the first, and the CA can still issue certificates.
    assert_eq!(scratch.run("pki revoke --dir pki --role signer --name alpha").code, 0);
    assert_eq!([state(&kept.0), state("signer-alpha.pem")], ["revoked", "revoked"]);
    assert_eq!(scratch.run(renew).code, 0);
    assert_eq!(state("signer-alpha.pem"), "good");
    let table = scratch.run("pki show --dir pki").stdout;
    assert!(table.starts_with("FILE ") && table.contains("alpha.signer.interlock"), "{table}");
}

#[test]
fn what_cannot_be_renewed_or_revoked_is_refused_by_name() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role signer --name alpha");
    scratch.run("pki init --dir other");
    scratch.run("pki issue --dir other --role signer --name alpha");
    let before = std::fs::read(scratch.path("pki/ca.pem")).unwrap();
    for (line, code) in [
        // Bug: the serial number went to the list of this CA. That had no effect, because another CA had issued the
        // certificate.
        ("pki revoke --dir pki --cert other/signer-alpha.pem", "IL-0092"),
        ("pki renew --dir pki --role signer --name beta", "IL-0092"),
        ("pki revoke --dir pki --role signer --name beta", "IL-0092"),
        ("pki revoke --dir pki --cert pki/ca.pem", "IL-0092"),
        ("pki revoke --dir pki --serial xyz", "IL-0005"),
        ("pki revoke --dir nowhere --serial 01", "IL-0011"),
        ("pki show --dir nowhere", "IL-0011"),
        ("pki renew --dir pki --role king --name alpha", "IL-0005"),
    ] {
        let ended = scratch.run(line);
        assert!(ended.code == 2 && ended.stderr.contains(code), "{line}: {ended:?}");
    }
    assert_eq!(std::fs::read(scratch.path("pki/ca.pem")).unwrap(), before);
}

#[test]
fn a_key_that_others_may_read_and_files_that_are_half_copied_start_nothing() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    let key = scratch.path("pki/node-1.key");
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o644)).unwrap();
    let ended = scratch.run("node start --config node.toml");
    assert!(ended.code == 2 && ended.stderr.contains("IL-0093"), "{ended:?}");
    assert!(ended.stderr.contains("chmod 600"), "{ended:?}");
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o600)).unwrap();
    std::fs::copy(scratch.path("pki/signer-alpha.key"), &key).unwrap();
    let ended = scratch.run("node start --config node.toml");
    // An operator may still be copying the two files. After exit code 2, systemd would not restart the service.
    assert!(ended.code == 5 && ended.stderr.contains("IL-0094"), "{ended:?}");
    let certificate = std::fs::read(scratch.path("pki/node-1.pem")).unwrap();
    std::fs::write(scratch.path("pki/node-1.pem"), &certificate[..certificate.len() / 2]).unwrap();
    let ended = scratch.run("node start --config node.toml");
    assert!(ended.code == 5 && ended.stderr.contains("IL-0094"), "{ended:?}");
}

/// Bug: both CAs had the same name. So the revocation list of the old CA was used for certificates of the new one, and
/// did not match.
#[test]
fn a_new_authority_is_trusted_beside_an_old_one_that_revoked_something() {
    let guard = Guard::start();
    let scratch = &guard.scratch;
    assert_eq!(scratch.run("pki revoke --dir pki --role signer --name alpha").code, 0);
    assert_eq!(scratch.run("pki init --dir new").code, 0);
    assert_eq!(scratch.run("pki issue --dir new --role node --name 1").code, 0);
    let read = |name: &str| std::fs::read_to_string(scratch.path(name)).unwrap();
    std::fs::write(scratch.path("pki/ca.pem"), read("pki/ca.pem") + &read("new/ca.pem")).unwrap();
    for file in ["node-1.pem", "node-1.key"] {
        std::fs::copy(scratch.path("new").join(file), scratch.path("pki").join(file)).unwrap();
    }
    // The certificates are accepted. The start fails later, because the running node uses the data directory.
    let ended = scratch.run("node start --config node.toml");
    assert!(ended.stderr.contains("IL-0023"), "{ended:?}");
}

/// Bug: the nightly renewal skipped a revoked certificate because it was valid for long. So its owner stayed locked
/// out.
#[test]
fn a_revoked_certificate_is_renewed_however_long_it_is_valid() {
    let scratch = Scratch::new();
    scratch.run("pki init --dir pki");
    scratch.run("pki issue --dir pki --role signer --name beta");
    let renew = "pki renew --dir pki --role signer --name beta --within-days 30";
    assert!(scratch.run(renew).stderr.contains("nothing changed"));
    scratch.run("pki revoke --dir pki --role signer --name beta");
    assert!(!scratch.run(renew).stderr.contains("nothing changed"));
    assert!(scratch.run(renew).stderr.contains("nothing changed"), "the new one is good");
}

/// Bug: six to ten certificates expire on the same day, and each needed its own command.
#[test]
fn all_certificates_are_renewed_at_once_and_each_says_where_it_goes() {
    let scratch = Scratch::new();
    let setup =
        "setup --dir cluster --guard 1=127.0.0.1 --signer alpha --signer beta --operator ops --valid-days 40";
    assert_eq!(scratch.run(setup).code, 0);
    let pki = "--dir cluster/authority";
    assert_eq!(scratch.run(&format!("pki renew {pki} --role signer --name alpha --valid-days 40")).code, 0);
    assert_eq!(scratch.run(&format!("pki revoke {pki} --role signer --name beta")).code, 0);
    let before = serials(&scratch, &format!("pki show {pki} --output json"));

    let idle = scratch.run(&format!("pki renew {pki} --all --within-days 30"));
    assert!(idle.code == 0 && idle.stderr.contains("renewed 0 certificate(s)"), "{idle:?}");
    assert_eq!(serials(&scratch, &format!("pki show {pki} --output json")), before);

    let ended = scratch.run(&format!("pki renew {pki} --all --output json"));
    assert!(ended.code == 0 && ended.stderr.contains("signer-beta.pem is revoked: not renewed"), "{ended:?}");
    let views: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap();
    let places: Vec<(&str, &str)> = views
        .as_array()
        .unwrap()
        .iter()
        .map(|view| (view["certificate"].as_str().unwrap(), view["copy_to"].as_str().unwrap()))
        .collect();
    assert_eq!(
        places,
        [
            ("cluster/authority/backup-daily.pem", "the directory of the operator.toml of daily"),
            ("cluster/authority/node-1.pem", "/etc/interlock on guard node 1"),
            ("cluster/authority/operator-ops.pem", "the directory of the operator.toml of ops"),
            ("cluster/authority/signer-alpha.pem", "/etc/interlock on signer alpha"),
        ]
    );
    let table = scratch.run(&format!("pki renew {pki} --all"));
    let row = table.stdout.lines().nth(2).unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
    let expected = "cluster/authority/node-1.pem cluster/authority/node-1.key /etc/interlock on guard node 1";
    assert_eq!(row, expected, "{table:?}");
}
