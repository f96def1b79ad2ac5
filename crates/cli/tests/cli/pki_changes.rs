//! Renewals and revocations change exactly the certificates that an operator means.

use crate::support::Scratch;
use interlock_tls::{CertificateFacts, TlsFiles, certificates_in, facts_of, revoked_in, unix_seconds};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// A CA in `pki`, and a certificate for each role, name and number of days.
fn issued(owners: &[(&str, &str, u32)]) -> Scratch {
    let scratch = Scratch::new();
    assert_eq!(scratch.run("pki init --dir pki --valid-days 500").code, 0);
    for (role, name, days) in owners {
        pki(&scratch, &format!("issue --role {role} --name {name} --valid-days {days}"));
    }
    scratch
}

fn pki(scratch: &Scratch, line: &str) -> Value {
    let ended = scratch.run(&format!("pki {line} --dir pki --output json"));
    assert_eq!(ended.code, 0, "{line}: {ended:?}");
    serde_json::from_str(&ended.stdout).unwrap()
}

fn read(scratch: &Scratch, name: &str) -> Vec<u8> {
    std::fs::read(scratch.path("pki").join(name)).unwrap()
}

fn facts(scratch: &Scratch, stem: &str) -> CertificateFacts {
    facts_of(&certificates_in(&read(scratch, &format!("{stem}.pem"))).unwrap()[0]).unwrap()
}

/// Rounded to the nearest day.
fn days_left(scratch: &Scratch, stem: &str) -> i64 {
    (facts(scratch, stem).until_unix_seconds - unix_seconds(SystemTime::now()) + 43_200) / 86_400
}

/// The serial numbers in `ca.pem`, and the number of its list.
fn list(scratch: &Scratch) -> (BTreeSet<String>, u64) {
    let (entries, number) = revoked_in(&read(scratch, "ca.pem")).unwrap();
    let serials: BTreeSet<String> = entries.iter().map(|entry| entry.serial.clone()).collect();
    assert_eq!(serials.len(), entries.len(), "each is listed once");
    (serials, number)
}

fn files(scratch: &Scratch) -> BTreeMap<String, Vec<u8>> {
    scratch.names("pki").into_iter().map(|name| (name.clone(), read(scratch, &name))).collect()
}

#[test]
fn a_certificate_is_valid_for_slow_clocks_and_issues_no_others() {
    let scratch = issued(&[("signer", "alpha", 40)]);
    assert_eq!([days_left(&scratch, "ca"), days_left(&scratch, "signer-alpha")], [500, 40]);
    for stem in ["ca", "signer-alpha"] {
        assert!(facts(&scratch, stem).from_unix_seconds <= unix_seconds(SystemTime::now()) - 3_600, "{stem}");
    }
    let [authority, leaf] =
        ["ca.pem", "signer-alpha.pem"].map(|name| certificates_in(&read(&scratch, name)).unwrap().remove(0));
    let [authority, leaf] = [&authority, &leaf].map(|der| X509Certificate::from_der(der).unwrap().1);
    assert_eq!(authority.basic_constraints().unwrap().unwrap().value.path_len_constraint, Some(0));
    let signs_lists = |certificate: &X509Certificate<'_>| {
        let usage = certificate.key_usage().unwrap().unwrap().value;
        (usage.key_cert_sign(), usage.crl_sign())
    };
    assert_eq!([signs_lists(&authority), signs_lists(&leaf)], [(true, true), (false, false)]);
}

#[test]
fn the_list_only_grows_and_has_every_certificate_of_the_owner_and_no_other() {
    let scratch = issued(&[("signer", "alpha", 40), ("signer", "beta", 40), ("viewer", "alpha", 40)]);
    let serial = |stem: &str| facts(&scratch, stem).serial;
    let first = serial("signer-alpha");
    let [second, third] = [(); 2].map(|()| {
        pki(&scratch, "renew --role signer --name alpha");
        serial("signer-alpha")
    });
    pki(&scratch, &format!("revoke --serial {}", second.to_uppercase()));
    assert_eq!(list(&scratch), ([second.clone()].into(), 1));
    let again = pki(&scratch, &format!("revoke --serial {}", second.to_uppercase()));
    assert_eq!((&again["revoked"], &again["already"], list(&scratch).1), (&json!([]), &json!([second]), 1));

    let all = pki(&scratch, "revoke --role signer --name alpha");
    assert_eq!(
        (&all["revoked"], &all["already"]),
        (&json!(BTreeSet::from([&first, &third])), &json!([second]))
    );
    let mut expected = BTreeSet::from([first, second, third]);
    assert_eq!(list(&scratch), (expected.clone(), 2));
    pki(&scratch, "revoke --cert pki/signer-beta.pem");
    expected.insert(serial("signer-beta"));
    assert_eq!(list(&scratch), (expected, 3));
    let text = String::from_utf8(read(&scratch, "ca.pem")).unwrap();
    assert_eq!((text.matches("BEGIN X509 CRL").count(), text.matches("BEGIN CERTIFICATE").count()), (1, 1));
}

#[test]
fn revocations_at_once_in_one_directory_lose_none() {
    let scratch = issued(&[]);
    let serials: BTreeSet<String> = (0x10..0x30).map(|serial| format!("{serial:x}")).collect();
    std::thread::scope(|scope| {
        for serial in &serials {
            scope.spawn(|| pki(&scratch, &format!("revoke --serial {}", *serial)));
        }
    });
    assert_eq!(list(&scratch), (serials, 32));
}

#[test]
fn only_a_serial_number_that_no_certificate_has_gets_a_warning() {
    let scratch = issued(&[("signer", "alpha", 40)]);
    for (serial, is_unknown) in [(facts(&scratch, "signer-alpha").serial, false), ("1b".to_owned(), true)] {
        let ended = scratch.run(&format!("pki revoke --dir pki --serial {serial}"));
        assert_eq!((ended.code, ended.stderr.contains("warning:")), (0, is_unknown), "{ended:?}");
    }
}

#[test]
fn only_certificates_that_end_soon_are_renewed_and_their_new_keys_fit() {
    let scratch = issued(&[("signer", "alpha", 20), ("signer", "beta", 32), ("viewer", "eyes", 20)]);
    // The old certificate of alpha is revoked, but not its present one.
    let replaced = pki(&scratch, "renew --role signer --name alpha --valid-days 30")["replaced"].clone();
    pki(&scratch, &format!("revoke --cert {}", replaced.as_str().unwrap()));
    pki(&scratch, "revoke --role viewer --name eyes");
    let idle = pki(&scratch, "renew --role signer --name beta --within-days 30");
    assert!(idle["made"] == false && idle["replaced"].is_null(), "{idle}");

    let renewed = pki(&scratch, "renew --all --within-days 30 --valid-days 90");
    assert!(renewed[0]["made"] == true && renewed[1]["made"] == false && renewed[2].is_null(), "{renewed}");
    assert_eq!(
        ["signer-alpha", "signer-beta", "viewer-eyes"].map(|stem| days_left(&scratch, stem)),
        [90, 32, 20]
    );
    let now = facts(&scratch, "signer-alpha");
    assert!(
        renewed[0]["serial"] == *now.serial && renewed[0]["expires_at"] == now.until_unix_seconds,
        "{renewed}"
    );
    let tls: TlsFiles =
        toml::from_str("ca = 'ca.pem'\ncert = 'signer-alpha.pem'\nkey = 'signer-alpha.key'").unwrap();
    assert_eq!(tls.relative_to(&scratch.path("pki")).load().unwrap().identity().to_string(), "signer alpha");
}

#[test]
fn a_directory_that_is_not_in_order_is_not_changed() {
    let scratch = issued(&[("signer", "alpha", 40)]);
    let (revoke, renew) = ("revoke --role signer --name alpha", "renew --role signer --name alpha");
    let refused = |lines: &[&str], code: &str| {
        let before = files(&scratch);
        for line in lines {
            let ended = scratch.run(&format!("pki {line} --dir pki"));
            assert!(ended.code == 2 && ended.stderr.contains(code), "{line}: {ended:?}");
        }
        assert!(files(&scratch) == before, "{lines:?}");
    };
    refused(&[&format!("revoke --serial {}", "1b".repeat(21)), "revoke --serial="], "IL-0005");

    let authority = String::from_utf8(read(&scratch, "ca.pem")).unwrap();
    scratch.write("pki/ca.pem", &authority.repeat(2));
    refused(&[revoke], "contains 2 CAs");
    // This list is cut short. A new list would take back its revocations.
    scratch
        .write("pki/ca.pem", &format!("{authority}-----BEGIN X509 CRL-----\nMBA=\n-----END X509 CRL-----\n"));
    refused(&[revoke, "renew --all", "show"], "IL-0011");
    scratch.write("pki/ca.pem", &authority);

    // This may be an older certificate of alpha.
    scratch
        .write("pki/signer-alpha.01.pem", "-----BEGIN CERTIFICATE-----\nMBA=\n-----END CERTIFICATE-----\n");
    refused(&[revoke], "signer-alpha.01.pem");
    std::fs::remove_file(scratch.path("pki/signer-alpha.01.pem")).unwrap();

    std::fs::remove_file(scratch.path("pki/ca.key")).unwrap();
    refused(&[revoke, renew, "renew --all"], "ca.key");
}

#[test]
fn after_each_change_of_a_limit_exactly_the_certificates_with_another_one_are_revoked() {
    // Each limit with the keys that it means.
    let limits =
        [("", "all"), ("--key a", "a"), ("--key a --key b", "a b"), ("--key b --key a --key b", "a b")];
    for (first, first_keys) in limits {
        for (second, second_keys) in limits {
            let scratch = issued(&[("viewer", "team", 40), ("operator", "other", 40)]);
            let owner = "--role operator --name team";
            let serial = |made: Value| made["serial"].as_str().unwrap().to_owned();
            let older = serial(pki(&scratch, &format!("issue {owner} {first}")));
            let old = serial(pki(&scratch, &format!("renew {owner}")));

            // Only a new issue removes a limit. It needs the place of the present files.
            let mut command = "renew";
            if second.is_empty() {
                command = "issue";
                let path = |name| scratch.path("pki").join(name);
                std::fs::rename(path("operator-team.pem"), path("former.pem")).unwrap();
                std::fs::remove_file(path("operator-team.key")).unwrap();
            }
            let made = pki(&scratch, &format!("{command} {owner} {second}"));

            let expected = if first_keys == second_keys { BTreeSet::new() } else { [older, old].into() };
            assert_eq!(list(&scratch).0, expected, "from {first:?} to {second:?}");
            assert_eq!(made["revoked"], json!(expected));
        }
    }
}

#[test]
fn a_second_role_replaces_nothing_and_says_how_to_end_the_first() {
    let scratch = issued(&[("operator", "ann", 40)]);
    let ended = scratch.run("pki issue --dir pki --role viewer --name ann");
    assert!(ended.stderr.contains("pki revoke --dir pki --role operator --name ann"), "{ended:?}");
    assert!(list(&scratch).0.is_empty());
}
