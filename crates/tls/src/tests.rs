//! Files as they occur on real machines: valid, damaged, renewed, revoked.

use crate::test_ca::{Authority, Issued, write_private};
use crate::{Look, Of, Speaks, TlsError, TlsFiles, TlsMaterial, revoked_in};
use interlock_proto::{Identity, Role};
use interlock_testkit::wait::eventually;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, KeyPair, SerialNumber};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

impl Authority {
    pub(crate) fn issue(&self, name: &str, serial: u64, ends_in: time::Duration) -> Issued {
        self.issue_with(name, serial, |params| params.not_after = OffsetDateTime::now_utc() + ends_in)
    }

    fn issue_with(&self, name: &str, serial: u64, change: impl FnOnce(&mut CertificateParams)) -> Issued {
        self.sign(&[name], |params| {
            params.serial_number = Some(SerialNumber::from(serial));
            params.not_before = OffsetDateTime::now_utc() - time::Duration::days(400);
            params.not_after = OffsetDateTime::now_utc() + YEAR;
            change(params);
        })
    }

    pub(crate) fn list(&self, number: u64, revoked: &[&Issued]) -> String {
        self.revocation_list(number, revoked.iter().map(|issued| issued.certificate.pem()))
    }
}

pub(crate) fn files(directory: &Path, stem: &str) -> TlsFiles {
    let file = |ending: &str| directory.join(format!("{stem}{ending}"));
    TlsFiles { ca: file("-ca.pem"), cert: file(".pem"), key: file(".key") }
}

pub(crate) fn place(files: &TlsFiles, ca: &str, issued: &Issued) {
    std::fs::write(&files.ca, ca).unwrap();
    std::fs::write(&files.cert, issued.certificate.pem()).unwrap();
    write_private(&files.key, &issued.key.serialize_pem());
}

pub(crate) const YEAR: time::Duration = time::Duration::days(365);

#[test]
fn the_certificate_says_who_we_are_and_nothing_prints_the_key() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "alpha");
    let issued = authority.issue("alpha.signer.interlock", 7, YEAR);
    place(&files, &authority.issuer.pem(), &issued);
    let material = files.load().unwrap();
    assert_eq!(*material.identity(), Identity::new("alpha", Role::Signer).unwrap());
    assert!(!format!("{material:?}").contains("BEGIN"));
    let [own, ca] = material.status().expiries;
    assert_eq!((own.of, ca.of), (Of::Own, Of::Authority));
    assert!(own.at_unix_seconds < ca.at_unix_seconds, "{own:?} {ca:?}");
}

#[test]
fn each_unusable_file_is_named() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "alpha");
    let issued = authority.issue("alpha.signer.interlock", 7, YEAR);
    place(&files, &authority.issuer.pem(), &issued);
    files.load().unwrap();

    let missing = TlsFiles { ca: directory.path().join("absent.pem"), ..files.clone() };
    let error = missing.load().unwrap_err();
    assert!(matches!(&error, TlsError::Read { what: "CA certificate", .. }), "{error}");
    assert!(error.to_string().contains("absent.pem"));
    let swapped = TlsFiles { key: files.cert.clone(), ..files.clone() };
    assert!(matches!(swapped.load(), Err(TlsError::NotPem { what: "private key", .. })));

    let other = TlsFiles { ca: directory.path().join("other.pem"), ..files.clone() };
    let marked = format!("\u{feff}{}", std::fs::read_to_string(&files.ca).unwrap().replace('\n', "\r\n"));
    std::fs::write(&other.ca, marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    other.load().unwrap();
    std::fs::write(&other.ca, [0x30, 0x82, 0x01, 0x00]).unwrap();
    assert!(matches!(other.load(), Err(TlsError::Malformed { what: "CA certificate", .. })));

    for mode in [0o644, 0o660, 0o604, 0o601] {
        std::fs::set_permissions(&files.key, std::fs::Permissions::from_mode(mode)).unwrap();
        let error = files.load().unwrap_err();
        assert!(matches!(error, TlsError::Permissions { mode: found, .. } if found == mode), "{error}");
    }
    for mode in [0o640, 0o440, 0o400] {
        std::fs::set_permissions(&files.key, std::fs::Permissions::from_mode(mode)).unwrap();
        files.load().unwrap();
    }

    std::fs::write(&files.cert, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").unwrap();
    assert!(matches!(files.load(), Err(TlsError::Malformed { what: "certificate", .. })));
    place(&files, &authority.issuer.pem(), &authority.issue("localhost", 8, YEAR));
    assert!(matches!(files.load(), Err(TlsError::Identity { .. })));
    place(&files, &Authority::new().issuer.pem(), &issued);
    let error = files.load().unwrap_err();
    assert!(matches!(&error, TlsError::DoesNotConnect { .. }), "{error}");
    place(&files, &authority.issuer.pem(), &issued);
    write_private(&files.key, &KeyPair::generate().unwrap().serialize_pem());
    assert!(matches!(files.load(), Err(TlsError::Unusable { .. })));
}

/// Bug: running nodes accepted a certificate that is only for clients, and then no client could connect to them.
#[test]
fn a_certificate_is_used_only_after_it_connected_in_each_role_of_its_owner() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let usage = |usage| move |params: &mut CertificateParams| params.extended_key_usages = vec![usage];
    let (client, server) = (ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth);
    let later = |params: &mut CertificateParams| params.not_before = OffsetDateTime::now_utc() + YEAR / 2;
    let (node, signer) = ("1.node.interlock", "alpha.signer.interlock");
    let ca = authority.issuer.pem();
    for (name, issued, refused) in [
        (node, authority.issue_with(node, 1, usage(client.clone())), Some(("server", "serverAuth"))),
        (node, authority.issue_with(node, 2, usage(server.clone())), Some(("client", "clientAuth"))),
        (node, authority.issue(node, 3, -YEAR / 365), Some(("server", "has expired"))),
        (node, authority.issue_with(node, 4, later), Some(("server", "not valid yet"))),
        (node, Authority::named("second").issue(node, 6, YEAR), Some(("server", "no CA"))),
        (signer, authority.issue_with(signer, 7, usage(client)), None),
        (signer, authority.issue_with(signer, 8, usage(server)), Some(("client", "clientAuth"))),
        (signer, authority.issue(signer, 9, -YEAR / 365), Some(("client", "has expired"))),
        (node, authority.issue(node, 5, YEAR), None),
    ] {
        let files = files(directory.path(), "own");
        place(&files, &ca, &authority.issue(name, 10, YEAR));
        let running = files.load().unwrap();
        place(&files, &ca, &issued);
        let Some((role, reason)) = refused else {
            files.load().unwrap();
            assert!(matches!(running.look(), Look::Renewed { closed: 0 }), "{name}");
            continue;
        };
        let error = files.load().unwrap_err();
        assert!(matches!(&error, TlsError::DoesNotConnect { role: found, .. } if *found == role), "{error}");
        assert!(error.to_string().contains(reason), "{error}");
        let Look::Refused(error) = running.look() else { panic!("{name}: {role}: {reason}") };
        assert_eq!(running.status().problem, Some(error.to_string()), "it is told");
    }
}

#[test]
fn a_bad_new_set_is_refused_whole_and_the_old_one_stays() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "alpha");
    let (old, new) = (
        authority.issue("alpha.signer.interlock", 7, YEAR),
        authority.issue("alpha.signer.interlock", 8, YEAR * 2),
    );
    let ca = authority.issuer.pem();
    place(&files, &ca, &old);
    let material = files.load().unwrap();
    let ends = || material.status().expiries[0].at_unix_seconds;
    let first = ends();
    assert!(matches!(material.look(), Look::Same));

    // An incomplete renewal: the new certificate with the old key.
    std::fs::write(&files.cert, new.certificate.pem()).unwrap();
    assert!(matches!(material.look(), Look::Refused(TlsError::Unusable { .. })));
    assert_eq!((ends(), material.status().refused), (first, 1));
    assert!(material.status().problem.unwrap().contains("alpha.pem"));
    std::fs::remove_file(&files.cert).unwrap();
    assert!(matches!(material.look(), Look::Refused(TlsError::Read { .. })));
    place(&files, &ca, &authority.issue("beta.signer.interlock", 9, YEAR));
    assert!(matches!(material.look(), Look::Refused(TlsError::WrongOwner { .. })));
    place(&files, &ca, &authority.issue("alpha.operator.interlock", 9, YEAR));
    assert!(matches!(material.look(), Look::Refused(TlsError::WrongOwner { .. })));
    assert_eq!(ends(), first);

    place(&files, &ca, &new);
    assert!(matches!(material.look(), Look::Renewed { closed: 0 }));
    assert!(ends() > first + 300 * 24 * 60 * 60, "the end moves with the renewal");
    assert_eq!((material.status().renewals, material.status().problem), (1, None));
}

/// Bug: while our own new certificate was invalid, another signer's revoked certificate still worked.
#[test]
fn a_bad_certificate_of_our_own_holds_back_no_revocation() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (files, name) = (files(directory.path(), "own"), "1.node.interlock");
    let (good, stolen) = (authority.issue(name, 1, YEAR), authority.issue("beta.signer.interlock", 2, YEAR));
    let (revoked, ca) = (authority.issue(name, 3, YEAR), authority.issuer.pem());
    let later = |params: &mut CertificateParams| params.not_before = OffsetDateTime::now_utc() + YEAR / 2;
    let revoking = ca.clone() + &authority.list(1, &[&revoked, &stolen]);
    for (bad, reason) in [
        (Some(&revoked), "is revoked"),
        (Some(&authority.issue(name, 4, -YEAR / 365)), "has expired"),
        (Some(&authority.issue_with(name, 5, later)), "not valid yet"),
        (Some(&authority.issue("2.node.interlock", 6, YEAR)), "belongs to node 2"),
        (None, "cannot read"),
    ] {
        place(&files, &ca, &good);
        let material = files.load().unwrap();
        let open = crate::guarded::Open::new(vec![stolen.certificate.der().clone()], None);
        material.keep_for_test(&open);
        place(&files, &revoking, bad.unwrap_or(&good));
        if bad.is_none() {
            std::fs::remove_file(&files.cert).unwrap();
        }
        let look = material.look();
        assert!(matches!(look, Look::TrustRenewed { closed: 1, .. }), "{reason}: {look:?}");
        let is_told = || material.status().problem.is_some_and(|problem| problem.contains(reason));
        assert!(is_told(), "{:?}", material.status());
        assert_eq!(material.status().revoked, 2);
        assert!(matches!(material.look(), Look::Refused(_)), "nothing is new");
        assert!(is_told());
        place(&files, &revoking, &good);
        assert!(matches!(material.look(), Look::Same), "the old certificate with the new list is in use");
        assert_eq!(material.status().problem, None);
    }
    // A CA file that does not match the old certificate is refused too.
    place(&files, &ca, &good);
    let material = files.load().unwrap();
    place(&files, &Authority::named("second").issuer.pem(), &authority.issue(name, 7, -YEAR / 365));
    assert!(matches!(material.look(), Look::Refused(_)));
}

#[test]
fn what_is_revoked_stays_revoked() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "alpha");
    let issued = authority.issue("alpha.signer.interlock", 7, YEAR);
    let other = authority.issue("beta.signer.interlock", 8, YEAR);
    let bundle = |list: String| authority.issuer.pem() + &list;
    place(&files, &bundle(authority.list(2, &[&other])), &issued);
    let material = files.load().unwrap();
    assert_eq!(material.status().revoked, 1);
    let refuse = |ca: String| {
        std::fs::write(&files.ca, ca).unwrap();
        match material.look() {
            Look::Refused(error) => error,
            other => panic!("{other:?}"),
        }
    };
    for older in [bundle(authority.list(1, &[])), authority.issuer.pem()] {
        std::fs::write(&files.ca, older).unwrap();
        assert!(matches!(material.look(), Look::Renewed { .. }));
        assert_eq!(material.status().revoked, 1);
    }
    assert!(matches!(refuse(bundle(Authority::new().list(3, &[]))), TlsError::ForeignList { .. }));
    let damaged = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n".to_owned();
    assert!(matches!(refuse(bundle(damaged)), TlsError::Malformed { what: "revocation list", .. }));
    assert_eq!(material.status().revoked, 1);
    std::fs::write(&files.ca, bundle(authority.list(3, &[&other, &issued]))).unwrap();
    assert!(matches!(material.look(), Look::Renewed { .. }), "also when it names ourselves");
    assert_eq!(material.status().revoked, 2);

    let (entries, number) = revoked_in(std::fs::read(&files.ca).unwrap().as_slice()).unwrap();
    assert_eq!((entries.len(), number), (2, 3));
}

/// Bug: of two lists from one CA, the first one was in force, and the other one was only counted.
#[test]
fn each_list_of_an_authority_is_in_force() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "alpha");
    let issued = authority.issue("alpha.signer.interlock", 7, YEAR);
    let other = authority.issue("beta.signer.interlock", 8, YEAR);
    let lists = authority.list(3, &[]) + &authority.list(4, &[&other]) + &authority.list(2, &[&issued]);
    place(&files, &(authority.issuer.pem() + &lists), &issued);
    let trust = files.trust(&[]).unwrap();
    assert!(trust.revokes(&issued.certificate.pem()) && trust.revokes(&other.certificate.pem()));
    assert!(matches!(files.load(), Err(TlsError::DoesNotConnect { .. })));
}

/// Bug: a CA that was removed from the file and added again had lost its revocations.
#[test]
fn an_authority_that_comes_back_brings_no_older_list() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (files, second) = (files(directory.path(), "alpha"), Authority::named("second"));
    let issued = authority.issue("alpha.signer.interlock", 7, YEAR);
    let theirs = second.issue("beta.signer.interlock", 8, YEAR);
    let both = |list: String| authority.issuer.pem() + &second.issuer.pem() + &list;
    place(&files, &both(second.list(2, &[&theirs])), &issued);
    let material = files.load().unwrap();
    std::fs::write(&files.ca, authority.issuer.pem()).unwrap();
    assert!(matches!(material.look(), Look::Renewed { .. }));
    std::fs::write(&files.ca, both(second.list(1, &[]))).unwrap();
    assert!(matches!(material.look(), Look::Renewed { .. }));
    assert!(material.trust().revokes(&theirs.certificate.pem()));
}

/// Connects both ends over a pipe. The arguments are the server's material, then the client's.
pub(crate) async fn connect(server: &TlsMaterial, client: &TlsMaterial) -> Result<(), String> {
    let (near, far) = tokio::io::duplex(64 * 1024);
    let name = server.identity().dns_name().try_into().unwrap();
    let connect_and_close = async { client.connect(name, near).await.map(drop) };
    let (accepted, connected) = tokio::join!(server.accept(far, Speaks::Http2), connect_and_close);
    accepted.map_err(|error| format!("server: {error}"))?;
    connected.map_err(|error| format!("client: {error}"))
}

#[tokio::test]
async fn both_sides_agree_on_the_fast_key_exchange() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = files(directory.path(), "node");
    place(&files, &authority.issuer.pem(), &authority.issue("1.node.interlock", 1, YEAR));
    let node = files.load().unwrap();

    let (near, far) = tokio::io::duplex(64 * 1024);
    let name = node.identity().dns_name().try_into().unwrap();
    let (_accepted, connected) = tokio::join!(node.accept(far, Speaks::Http2), node.connect(name, near));

    let group = connected.unwrap().stream.get_ref().1.negotiated_key_exchange_group().unwrap();
    assert_eq!(group.name(), tokio_rustls::rustls::NamedGroup::X25519);
}

#[tokio::test]
async fn an_open_connection_ends_when_its_certificate_is_revoked_on_either_side() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (node_files, signer_files) = (files(directory.path(), "node"), files(directory.path(), "signer"));
    let node = authority.issue("1.node.interlock", 1, YEAR);
    let signer = authority.issue("alpha.signer.interlock", 2, YEAR);
    let ca = authority.issuer.pem();
    place(&node_files, &ca, &node);
    place(&signer_files, &ca, &signer);
    for revoked_side in [&node_files, &signer_files] {
        std::fs::write(&node_files.ca, &ca).unwrap();
        std::fs::write(&signer_files.ca, &ca).unwrap();
        let (server, client) = (node_files.load().unwrap(), signer_files.load().unwrap());
        let (near, far) = tokio::io::duplex(64 * 1024);
        let name = server.identity().dns_name().try_into().unwrap();
        let (accepted, connected) =
            tokio::join!(server.accept(far, Speaks::Http2), client.connect(name, near));
        let (mut accepted, mut connected) = (accepted.unwrap(), connected.unwrap());
        connected.write_all(b"x").await.unwrap();
        connected.flush().await.unwrap();
        assert_eq!(accepted.read_u8().await.unwrap(), b'x');

        // The side that reads the new list closes the connection: a server its revoked client, a client its revoked
        // server.
        let at_server = revoked_side == &node_files;
        let (material, revoked) = if at_server { (&server, &signer) } else { (&client, &node) };
        let waiting = async { if at_server { accepted.read_u8().await } else { connected.read_u8().await } };
        std::fs::write(&revoked_side.ca, ca.clone() + &authority.list(1, &[revoked])).unwrap();
        let (ended, look) = tokio::join!(tokio::time::timeout(Duration::from_secs(30), waiting), async {
            tokio::task::yield_now().await;
            material.look()
        });
        assert!(matches!(look, Look::Renewed { closed: 1 }), "{look:?}");
        assert_eq!(ended.expect("it ends").unwrap_err().kind(), std::io::ErrorKind::ConnectionAborted);
        assert_eq!(material.status().closed, 1);
        connect(&server, &client).await.unwrap_err();
    }
}

#[tokio::test]
async fn an_expired_certificate_comes_in_no_more_and_revokes_no_less() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (node_files, signer_files) = (files(directory.path(), "node"), files(directory.path(), "signer"));
    place(&node_files, &authority.issuer.pem(), &authority.issue("1.node.interlock", 1, YEAR));
    let expired = authority.issue("alpha.signer.interlock", 2, -time::Duration::days(1));
    place(&signer_files, &authority.issuer.pem(), &expired);
    let server = node_files.load().unwrap();
    assert!(matches!(signer_files.load(), Err(TlsError::DoesNotConnect { .. })));
    // A certificate that expires while it is used stays in use. New revocation lists still apply.
    place(&signer_files, &authority.issuer.pem(), &authority.issue("alpha.signer.interlock", 3, YEAR));
    let client = signer_files.load().unwrap();
    place(&signer_files, &authority.issuer.pem(), &expired);
    assert!(matches!(client.look(), Look::Refused(TlsError::DoesNotConnect { .. })));
    client.use_unchecked_for_test();
    std::fs::write(&signer_files.ca, authority.issuer.pem() + &authority.list(1, &[])).unwrap();
    assert!(matches!(client.look(), Look::Renewed { .. }));
    assert!(connect(&server, &client).await.unwrap_err().starts_with("server: "));
    // A certificate that is both expired and revoked counts as revoked.
    let open = crate::guarded::Open::new(vec![expired.certificate.der().clone()], None);
    server.keep_for_test(&open);
    assert!(matches!(server.look(), Look::Same));
    let other = authority.issuer.pem() + &authority.list(1, &[]);
    std::fs::write(&node_files.ca, other).unwrap();
    assert!(matches!(server.look(), Look::Renewed { closed: 0 }), "expired alone is no reason");
    std::fs::write(&node_files.ca, authority.issuer.pem() + &authority.list(2, &[&expired])).unwrap();
    assert!(matches!(server.look(), Look::Renewed { closed: 1 }));
}

#[tokio::test]
async fn while_our_own_files_are_unusable_the_old_certificate_serves_and_no_revocation_is_taken_back() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let files = |stem| files(directory.path(), stem);
    let (own, ca) = (files("node"), authority.issuer.pem());
    let signers = [("alpha", 2), ("beta", 3)].map(|(name, serial)| {
        let issued = authority.issue(&format!("{name}.signer.interlock"), serial, YEAR);
        place(&files(name), &ca, &issued);
        (files(name).load().unwrap(), issued)
    });
    let [(alpha, _), (beta, stolen)] = &signers;
    let spoils: [fn(&TlsFiles); 3] = [
        |own| std::fs::remove_file(&own.key).unwrap(),
        |own| std::fs::set_permissions(&own.key, std::fs::Permissions::from_mode(0o644)).unwrap(),
        |own| write_private(&own.key, &KeyPair::generate().unwrap().serialize_pem()),
    ];
    for spoil in spoils {
        place(&own, &ca, &authority.issue("1.node.interlock", 1, YEAR));
        let server = own.load().unwrap();
        let open = crate::guarded::Open::new(vec![stolen.certificate.der().clone()], None);
        server.keep_for_test(&open);
        spoil(&own);
        std::fs::write(&own.ca, ca.clone() + &authority.list(2, &[stolen])).unwrap();
        assert!(matches!(server.look(), Look::TrustRenewed { closed: 1, .. }));
        let status = server.status();
        assert_eq!((status.renewals, status.refused, status.closed), (1, 1, 1));
        for older in [ca.clone() + &authority.list(1, &[]), ca.clone(), String::new()] {
            std::fs::write(&own.ca, older).unwrap();
            assert!(matches!(server.look(), Look::Refused(_) | Look::TrustRenewed { .. }));
            connect(&server, alpha).await.unwrap();
            connect(&server, beta).await.unwrap_err();
        }
    }
}

/// An alarm starts when the problem has lasted for some time.
#[test]
fn a_problem_keeps_the_time_when_it_was_first_found() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (files, issued) =
        (files(directory.path(), "alpha"), authority.issue("alpha.signer.interlock", 7, YEAR));
    let now = || OffsetDateTime::now_utc().unix_timestamp();
    place(&files, &authority.issuer.pem(), &issued);
    let (material, began) = (files.load().unwrap(), now());
    let since = || {
        material.look();
        material.status().problem_since
    };
    std::fs::remove_file(&files.key).unwrap();
    let first = since().unwrap();
    assert!((began..=now()).contains(&first));
    while now() == first {
        std::thread::sleep(Duration::from_millis(20));
    }
    std::fs::remove_file(&files.cert).unwrap();
    assert_eq!(since(), Some(first));
    place(&files, &authority.issuer.pem(), &issued);
    assert_eq!(since(), None);
    std::fs::remove_file(&files.key).unwrap();
    assert!(since() > Some(first));
}

#[tokio::test]
async fn files_are_checked_again_and_again_even_after_a_refusal() {
    let (directory, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let (files, issued) =
        (files(directory.path(), "alpha"), authority.issue("alpha.signer.interlock", 7, YEAR));
    place(&files, &authority.issuer.pem(), &issued);
    let material = files.load().unwrap();
    std::fs::write(&files.ca, "").unwrap();
    let _fresh = tokio::spawn(material.clone().keep_fresh(Duration::from_millis(5)));
    eventually("two refusals", async || material.status().refused >= 2).await;
    let stolen = authority.issue("beta.signer.interlock", 8, YEAR);
    std::fs::write(&files.ca, authority.issuer.pem() + &authority.list(1, &[&stolen])).unwrap();
    eventually("the new list", async || material.status().revoked > 0).await;
}
