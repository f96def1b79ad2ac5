//! Revocations and certificates that travel through guard nodes, also through one that lies.

use crate::test_ca::{Authority, Issued};
use crate::tests::{YEAR, connect, files, place};
use crate::{CheckIn, Csr, KeptFile, RequestError, TlsFiles, TlsMaterial, Trust, certificates_in, new_key};
use interlock_proto::{Identity, Role, v1};
use proptest::prelude::*;
use rcgen::{CertificateParams, SanType, SubjectPublicKeyInfo};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};
use tempfile::TempDir;

/// A machine with its files and its state directory.
struct Host {
    files: TlsFiles,
    state_dir: PathBuf,
    tls: TlsMaterial,
    check_in: CheckIn,
    _directory: TempDir,
}

impl Host {
    fn start(ca: &str, issued: &Issued) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (files, state_dir) = (files(directory.path(), "own"), directory.path().to_owned());
        place(&files, ca, issued);
        let tls = files.load_with(KeptFile::of_service(&state_dir)).unwrap();
        Self { check_in: CheckIn::of_service(&tls, &state_dir), files, state_dir, tls, _directory: directory }
    }

    fn restart(&mut self) {
        self.tls = self.files.load_with(KeptFile::of_service(&self.state_dir)).unwrap();
        self.check_in = CheckIn::of_service(&self.tls, &self.state_dir);
        self.tls.look();
    }

    async fn check_in_at(&self, node: &Self) {
        let answer = async |request: v1::CheckInRequest| {
            node.tls.learn(&request.lists).unwrap();
            let trust = node.tls.trust();
            let known_lists = trust.lists().iter().map(|list| list.id).collect();
            Some(v1::CheckInResponse {
                known_lists,
                lists: trust.lists_beyond(&request.known_lists),
                ..Default::default()
            })
        };
        assert!(self.check_in.run(answer).await);
    }

    /// Returns the request that it has sent after this answer.
    async fn hear(&self, answer: v1::CheckInResponse) -> Option<v1::CertificateRequest> {
        let sent = std::sync::Mutex::new(None);
        let ask = |request: v1::CheckInRequest| {
            *sent.lock().unwrap() = request.request;
            std::future::ready(Some(answer.clone()))
        };
        self.check_in.run(ask).await;
        sent.into_inner().unwrap()
    }

    async fn request(&self) -> v1::CertificateRequest {
        self.hear(v1::CheckInResponse { wants_request: true, ..Default::default() }).await.unwrap()
    }

    /// Returns the error that it reports afterwards.
    async fn receive(&self, certificate: &str) -> Option<String> {
        self.hear(v1::CheckInResponse { certificate: Some(certificate.to_owned()), ..Default::default() })
            .await;
        self.check_in.report().unwrap().certificate_error
    }

    fn revoked(&self) -> BTreeSet<String> {
        self.tls.trust().by_authority().remove(0).serials
    }
}

#[derive(Debug, Clone)]
enum Step {
    /// An administrator revokes a person with the list of the own checkout, and gives it to one guard node.
    Revoke {
        administrator: usize,
        person: usize,
        node: usize,
    },
    /// A host gets a `ca.pem` that an administrator has had at some time.
    CopyFile {
        host: usize,
        version: prop::sample::Index,
    },
    Restart(usize),
    CheckIn {
        host: usize,
        node: usize,
    },
    /// The guard nodes lose their disks, and start from an old file. The signers had learned everything before.
    Restore(prop::sample::Index),
}

const NODES: usize = 2;
const HOSTS: usize = 4;
const PEOPLE: usize = 4;

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => (0..2_usize, 0..PEOPLE, 0..NODES)
            .prop_map(|(administrator, person, node)| Step::Revoke { administrator, person, node }),
        3 => (0..HOSTS, any::<prop::sample::Index>()).prop_map(|(host, version)| Step::CopyFile { host, version }),
        3 => (0..HOSTS).prop_map(Step::Restart),
        2 => (0..HOSTS, 0..NODES).prop_map(|(host, node)| Step::CheckIn { host, node }),
        1 => any::<prop::sample::Index>().prop_map(Step::Restore),
    ]
}

async fn spread(hosts: &[Host]) {
    for _round in 0..2 {
        for (host, node) in hosts.iter().flat_map(|host| hosts[..NODES].iter().map(move |node| (host, node)))
        {
            host.check_in_at(node).await;
        }
    }
}

async fn revocations_hold(steps: Vec<Step>) {
    let authority = Authority::new();
    let ca = authority.issuer.pem();
    let names = ["1.node", "2.node", "a.signer", "b.signer"];
    let own: Vec<_> = (1..)
        .zip(names)
        .map(|(serial, name)| authority.issue(&format!("{name}.interlock"), serial, YEAR))
        .collect();
    let people: Vec<_> =
        (16..).take(PEOPLE).map(|serial| authority.issue("x.operator.interlock", serial, YEAR)).collect();
    let mut hosts: Vec<Host> = own.iter().map(|issued| Host::start(&ca, issued)).collect();
    let (mut checkouts, mut versions) = ([Vec::new(), Vec::new()], vec![ca.clone()]);

    for step in steps {
        let mut before: Vec<_> = hosts.iter().map(Host::revoked).collect();
        match step {
            Step::Revoke { administrator, person, node } => {
                let checkout = &mut checkouts[administrator];
                checkout.push(person);
                let listed: Vec<_> =
                    BTreeSet::from_iter(checkout.iter()).into_iter().map(|at| &people[*at]).collect();
                versions.push(ca.clone() + &authority.list(checkout.len() as u64, &listed));
                let trust =
                    Trust::parse("ca.pem".as_ref(), versions.last().unwrap().as_bytes(), &[]).unwrap();
                hosts[node].tls.learn(&trust.lists_beyond(&[])).unwrap();
            }
            Step::CopyFile { host, version } => {
                std::fs::write(&hosts[host].files.ca, version.get::<String>(&versions)).unwrap();
                hosts[host].tls.look();
            }
            Step::Restart(host) => hosts[host].restart(),
            Step::CheckIn { host, node } => hosts[host].check_in_at(&hosts[node]).await,
            Step::Restore(version) => {
                spread(&hosts).await;
                for node in 0..NODES {
                    (hosts[node], before[node]) =
                        (Host::start(version.get::<String>(&versions), &own[node]), BTreeSet::new());
                    hosts[node].tls.look();
                }
            }
        }
        for (host, before) in hosts.iter().zip(before) {
            assert!(host.revoked().is_superset(&before), "{:?} has forgotten a revocation", host.tls);
            assert_eq!(host.tls.status().problem, None);
        }
    }

    spread(&hosts).await;
    for node in &hosts[..NODES] {
        for (number, person) in people.iter().enumerate() {
            let is_revoked = checkouts.iter().any(|checkout| checkout.contains(&number));
            assert_eq!(connect(&node.tls, &Host::start(&ca, person).tls).await.is_err(), is_revoked);
        }
        for host in &hosts {
            connect(&node.tls, &host.tls).await.unwrap();
        }
    }
    assert!(hosts.iter().all(|host| host.tls.trust().lists() == hosts[0].tls.trust().lists()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn no_old_file_restart_or_restore_revives_a_certificate_or_locks_out_a_host(
        steps in prop::collection::vec(step(), 1..16)
    ) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(revocations_hold(steps));
    }
}

impl Authority {
    fn certify(&self, csr: &[u8], name: &str, change: impl FnOnce(&mut CertificateParams)) -> String {
        let key = SubjectPublicKeyInfo::from_der(&Csr::parse(csr).unwrap().public_key).unwrap();
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.not_before = (SystemTime::now() - Duration::from_secs(60)).into();
        change(&mut params);
        params.signed_by(&key, &self.issuer).unwrap().pem()
    }
}

fn csr_of(name: &str, role: Role) -> Csr {
    Csr::new(&new_key().unwrap(), &Identity::new(name, role).unwrap()).unwrap()
}

const ALPHA: &str = "alpha.signer.interlock";

#[tokio::test]
async fn a_renewed_certificate_outlasts_a_restart_and_old_files_but_not_new_ones() {
    let authority = Authority::new();
    let (ca, first) = (authority.issuer.pem(), authority.issue(ALPHA, 1, YEAR));
    let mut host = Host::start(&ca, &first);
    let request = host.request().await;

    // The key of the request is on the disk.
    host.restart();
    assert_eq!(host.receive(&authority.certify(&request.csr, ALPHA, |_| {})).await, None);
    let renewed = host.tls.certificate().serial;
    assert_ne!(renewed, "01");
    assert_eq!(
        host.tls.trust().verify_request(&host.request().await).unwrap().asker_certificate.serial,
        renewed
    );

    for old in [&first, &authority.issue(ALPHA, 2, -YEAR / 365)] {
        place(&host.files, &ca, old);
        host.tls.look();
        assert_eq!((host.tls.certificate().serial, host.tls.status().problem), (renewed.clone(), None));
        host.restart();
        assert_eq!(host.tls.certificate().serial, renewed);
    }

    place(&host.files, &ca, &authority.sign(&[ALPHA], |params| params.not_before = SystemTime::now().into()));
    host.tls.look();
    assert_ne!(host.tls.certificate().serial, renewed);
}

#[tokio::test]
async fn a_renewal_outlasts_an_early_date_and_the_loss_of_its_file() {
    let authority = Authority::new();
    let mut host = Host::start(&authority.issuer.pem(), &authority.issue(ALPHA, 1, YEAR));
    let dated_back = |params: &mut CertificateParams| params.not_before = rcgen::date_time_ymd(1970, 1, 2);
    assert_eq!(host.receive(&authority.certify(&host.request().await.csr, ALPHA, dated_back)).await, None);
    let renewed = host.tls.certificate().serial;

    let file = host.state_dir.join(crate::KEPT_FILE);
    for is_removed in [true, false] {
        if is_removed { std::fs::remove_file(&file) } else { std::fs::write(&file, "") }.unwrap();
        host.tls.look();
        host.restart();
        assert_eq!(host.tls.certificate().serial, renewed);
    }
}

#[tokio::test]
async fn the_files_replace_a_renewed_certificate_that_is_revoked() {
    let authority = Authority::new();
    let ca = authority.issuer.pem();
    let revoking = ca.clone() + &authority.list(1, &[&authority.issue(ALPHA, 7, YEAR)]);
    for comes_by_file in [true, false] {
        let host = Host::start(&ca, &authority.issue(ALPHA, 1, YEAR));
        let seven = |params: &mut CertificateParams| params.serial_number = Some(vec![7].into());
        host.receive(&authority.certify(&host.request().await.csr, ALPHA, seven)).await;
        assert_eq!(host.tls.certificate().serial, "07");

        if comes_by_file {
            std::fs::write(&host.files.ca, &revoking).unwrap();
            host.tls.look();
        } else {
            let trust = Trust::parse("ca.pem".as_ref(), revoking.as_bytes(), &[]).unwrap();
            host.tls.learn(&trust.lists_beyond(&[])).unwrap();
        }
        assert_eq!(host.tls.certificate().serial, "01");
    }
}

#[tokio::test]
async fn a_guard_node_that_lies_delays_a_certificate_and_nothing_else() {
    let (authority, forged) = (Authority::new(), Authority::new());
    let ca = authority.issuer.pem();
    let (own, node) = (authority.issue(ALPHA, 1, YEAR), authority.issue("1.node.interlock", 2, YEAR));
    let (host, liar) = (Host::start(&ca, &own), Host::start(&ca, &node));
    let request = host.request().await;

    let expired = |params: &mut CertificateParams| {
        params.not_after = (SystemTime::now() - Duration::from_secs(30)).into()
    };
    for wrong in [
        forged.certify(&request.csr, ALPHA, |_| {}) + &forged.issuer.pem(),
        authority.certify(&request.csr, "beta.signer.interlock", |_| {}),
        authority.certify(&request.csr, ALPHA, expired),
        authority.issue(ALPHA, 3, YEAR).certificate.pem(),
        "no certificate".to_owned(),
    ] {
        assert!(host.receive(&wrong).await.is_some(), "{wrong}");
        assert_eq!(host.tls.certificate().serial, "01");
    }

    let forged_list = forged.issuer.pem() + &forged.list(9, &[&own]);
    let mut lists = Trust::parse("ca.pem".as_ref(), forged_list.as_bytes(), &[]).unwrap().lists_beyond(&[]);
    lists.extend(certificates_in(forged_list.as_bytes()).unwrap());
    host.hear(v1::CheckInResponse { lists, ..Default::default() }).await;
    assert!(host.revoked().is_empty() && host.tls.trust().by_authority().len() == 1);

    // It wants a certificate of the signer for a key of its own.
    let (trust, wanted) = (host.tls.trust(), csr_of("alpha", Role::Signer));
    let by_itself = liar.tls.vouch(&wanted).unwrap();
    assert!(matches!(trust.verify_request(&by_itself), Err(RequestError::NotAllowed { .. })));
    let swapped = v1::CertificateRequest { csr: wanted.der.clone(), ..request.clone() };
    let borrowed = v1::CertificateRequest { asker: request.asker.clone(), ..by_itself };
    for request in [swapped, borrowed] {
        assert!(matches!(trust.verify_request(&request), Err(RequestError::Unsigned(_))));
    }
    let impostor = Host::start(&forged.issuer.pem(), &forged.issue(ALPHA, 1, YEAR));
    assert!(matches!(
        trust.verify_request(&impostor.tls.vouch(&wanted).unwrap()),
        Err(RequestError::Certificate(_))
    ));

    assert_eq!(host.receive(&authority.certify(&request.csr, ALPHA, |_| {})).await, None);
}

#[test]
fn a_certificate_asks_for_itself_and_a_team_for_its_own_signers() {
    let authority = Authority::new();
    let ca = authority.issuer.pem();
    let team = authority.sign(&["juno.operator.limited.interlock"], |params| {
        params.subject_alt_names.push(SanType::URI("interlock:key:juno".try_into().unwrap()));
    });
    let others = ["ops.operator", "eyes.viewer", "juno-a.signer"]
        .map(|name| authority.sign(&[&format!("{name}.interlock")], |_| {}));
    let askers = [&team, &others[0], &others[1], &others[2]].map(|issued| Host::start(&ca, issued));

    for (name, role, may_ask) in [
        ("juno-a", Role::Signer, [true, true, false, true]),
        ("juno-b", Role::Signer, [true, true, false, false]),
        ("juno-testnet-a", Role::Signer, [false, true, false, false]),
        ("juno", Role::Operator, [true, false, false, false]),
        ("ops", Role::Operator, [false, true, false, false]),
        ("eyes", Role::Viewer, [false, false, true, false]),
        ("eyes", Role::Operator, [false; 4]),
        ("1", Role::Node, [false; 4]),
    ] {
        for (asker, may_ask) in askers.iter().zip(may_ask) {
            let vouched = asker.tls.trust().verify_request(&asker.tls.vouch(&csr_of(name, role)).unwrap());
            assert_eq!(vouched.is_ok(), may_ask, "{:?} for {role} {name}", asker.tls);
            assert!(!vouched.is_ok_and(|vouched| vouched.owner.is_limited() != (name == "juno")));
        }
    }

    let request = askers[0].tls.vouch(&csr_of("juno-a", Role::Signer)).unwrap();
    let revoking =
        Trust::parse("ca.pem".as_ref(), (ca + &authority.list(1, &[&team])).as_bytes(), &[]).unwrap();
    assert_eq!(
        revoking.verify_request(&request).unwrap_err(),
        RequestError::Certificate("it is revoked; issue a new one")
    );
}

#[test]
fn a_request_with_more_than_one_name_or_a_wrong_signature_is_refused() {
    let key = rcgen::KeyPair::generate().unwrap();
    let parse = |names: &[&str], is_ca| {
        let mut params =
            CertificateParams::new(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()).unwrap();
        params.is_ca = is_ca;
        Csr::parse(params.serialize_request(&key).unwrap().der()).map(drop)
    };
    assert_eq!(parse(&[ALPHA], rcgen::IsCa::NoCa), Ok(()));
    assert_eq!(parse(&[ALPHA, "1.node.interlock"], rcgen::IsCa::NoCa), Err(RequestError::Names));
    assert_eq!(
        parse(&[ALPHA], rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained)),
        Err(RequestError::Names)
    );

    let good = csr_of("alpha", Role::Signer).der;
    for at in 0..good.len() {
        let mut damaged = good.clone();
        damaged[at] ^= 0x10;
        assert!(Csr::parse(&damaged).ok().is_none_or(|csr| csr.owner.name == "alpha"), "{at}");
        assert!(Csr::parse(&good[..at]).is_err(), "{at}");
    }
}
