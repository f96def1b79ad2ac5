//! Three signers ask each other over real connections, while some of them fail.

use super::cosigner::commitment_to_wire;
use super::give::tests::{World, bytes, extension};
use super::listen::serve_on;
use super::serve::serve;
use crate::worker::CHECK_EVERY;
use crate::{Cosigner, Service, TrialError, try_with};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::Pki;
use interlock_core::SignerId;
use interlock_disk::Operation;
use interlock_disk::sim::{Fault, FaultKind};
use interlock_gate::{SchemeKey, StoreError, TRIAL};
use interlock_host::Listener;
use interlock_proto::cosigner::cosigner_server::{Cosigner as Answers, CosignerServer};
use interlock_proto::cosigner::{self as wire, sign_response::Outcome};
use interlock_proto::{Identity, Role};
use interlock_shares::Description;
use rand_core::OsRng;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

#[path = "early_tests.rs"]
mod early;

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];
const LONG: Duration = Duration::from_secs(60);
/// For requests that cannot succeed.
const SHORT: Duration = Duration::from_millis(200);

type Edit<'a> = &'a dyn Fn(&mut wire::SignRequest);

/// What a signer does with a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mood {
    Signs,
    Refuses,
    Away,
    AwayOnce,
    Hangs,
    /// Only its last part is wrong.
    Lies,
    OmitsAPart,
    AddsAPart,
    BlamesAlpha,
}

struct Script {
    mood: Mood,
    /// Answers only after alpha has counted an answer of this signer.
    after: Option<Arc<Cosigner>>,
    /// The commitments of all requests.
    seen: Vec<Vec<u8>>,
    /// Each request that is not answered or canceled yet holds a clone.
    open: Arc<()>,
}

#[derive(Clone)]
struct Moody {
    service: Service,
    script: Arc<Mutex<Script>>,
}

#[tonic::async_trait]
impl Answers for Moody {
    async fn sign(
        &self,
        request: Request<wire::SignRequest>,
    ) -> Result<Response<wire::SignResponse>, Status> {
        let (mood, after, _open) = {
            let mut script = self.script.lock().unwrap();
            let commitments = request.get_ref().messages.iter().flat_map(|message| &message.commitments);
            script.seen.extend(commitments.map(|commitment| commitment.points.clone()));
            let mood = script.mood;
            if mood == Mood::AwayOnce {
                script.mood = Mood::Signs;
            }
            (mood, script.after.clone(), Arc::clone(&script.open))
        };
        while after.as_ref().is_some_and(|other| counted(other).is_empty()) {
            sleep(Duration::from_millis(2)).await;
        }
        let refusal = |signer: &str| {
            let failure = wire::Failure {
                signer: signer.to_owned(),
                unreachable: false,
                reason: "no".to_owned(),
                cause: 0,
            };
            Ok(Response::new(wire::SignResponse { outcome: Some(Outcome::Failure(failure)) }))
        };
        let mut answer = match mood {
            Mood::Refuses => return refusal(""),
            Mood::BlamesAlpha => return refusal("alpha"),
            Mood::Away | Mood::AwayOnce => return Err(Status::unavailable("away")),
            Mood::Hangs => return std::future::pending().await,
            _ => self.service.sign(request).await?,
        };
        if let Some(Outcome::Parts(wire::Parts { parts })) = &mut answer.get_mut().outcome {
            match mood {
                Mood::Lies => parts.last_mut().unwrap().part[0] ^= 1,
                Mood::OmitsAPart => drop(parts.pop()),
                Mood::AddsAPart => parts.push(parts[0].clone()),
                _ => {}
            }
        }
        Ok(answer)
    }
}

/// The outcomes that were counted for a signer.
fn counted(cosigner: &Cosigner) -> Vec<&'static str> {
    cosigner.outcomes().filter(|(_, count)| *count > 0).map(|(label, _)| label).collect()
}

fn names() -> Vec<SignerId> {
    NAMES.map(|name| SignerId::parse(name).unwrap()).into()
}

fn whole() -> SigningKey {
    SigningKey::from_bytes(&[42; 32])
}

fn precommit() -> [Vec<u8>; 2] {
    [bytes(5, 1, 1), extension(5)]
}

/// Alpha, beta and gamma. Each has heard that [`precommit`] is approved.
struct Three {
    signers: Vec<World>,
    servers: Vec<Moody>,
    _running: JoinSet<Result<(), tonic::transport::Error>>,
}

impl Three {
    /// `moods` are those of beta and gamma.
    async fn new(threshold: u16, moods: [Mood; 2], limit: Duration) -> Self {
        let (pki, mut listeners) = (Pki::new(), Vec::new());
        for _ in NAMES {
            listeners.push(Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap());
        }
        let addresses: Vec<_> = listeners.iter().map(|it| it.local_addr().unwrap().to_string()).collect();
        let shares =
            interlock_shares::split(&whole().to_scalar().to_bytes(), threshold, 3, &mut OsRng).unwrap();
        let halves: Vec<_> = shares.iter().map(interlock_shares::Share::public).collect();
        let description = Description::derive(shares[0].public_key(), threshold, &halves);
        let (mut signers, mut servers, mut running) = (Vec::new(), Vec::new(), JoinSet::new());
        for (me, (share, listener)) in shares.into_iter().zip(listeners).enumerate() {
            let tls = pki.files(NAMES[me], Role::Signer).load().unwrap();
            let other = |at: usize| Cosigner::new(&SignerId::parse(NAMES[at]).unwrap(), &addresses[at], &tls);
            let others = (0..3).filter(|at| *at != me).map(|at| Arc::new(other(at).unwrap()));
            let signer = World::of(share, threshold, others.collect(), limit);
            signer.approve(&precommit()[0]);
            signer.split.description.send_replace(description.clone());
            let keys =
                tokio::sync::watch::channel(BTreeMap::from([(signer.key, Arc::clone(&signer.split))])).1;
            let mood = [Mood::Signs, moods[0], moods[1]][me];
            let script = Script { mood, after: None, seen: Vec::new(), open: Arc::default() };
            let server = Moody {
                service: Service { keys, given: Arc::default() },
                script: Arc::new(Mutex::new(script)),
            };
            running.spawn(serve_on(
                listener,
                tls,
                |name| names().contains(name),
                Routes::new(CosignerServer::new(server.clone())),
            ));
            signers.push(signer);
            servers.push(server);
        }
        Self { signers, servers, _running: running }
    }

    /// Beta and gamma, as alpha knows them.
    fn cosigners(&self) -> &[Arc<Cosigner>] {
        &self.signers[0].split.link().unwrap().cosigners
    }

    fn let_gamma_answer_last(&self) {
        self.servers[2].script.lock().unwrap().after = Some(Arc::clone(&self.cosigners()[0]));
    }

    /// Alpha signs. Returns the result, and whether its key is healthy afterwards.
    async fn sign(&self, was_healthy: bool) -> (Result<(), StoreError>, bool) {
        let alpha = &self.signers[0].split;
        alpha.works.send_replace(was_healthy);
        let signed = timeout(LONG / 2, alpha.sign_messages(&precommit())).await.unwrap().map(|signatures| {
            let key = SchemeKey::Ed25519(whole().verifying_key().to_bytes());
            assert!(precommit().iter().zip(signatures).all(|(message, it)| key.verify(message, &it)));
        });
        (signed, *alpha.works.borrow())
    }
}

#[tokio::test]
async fn a_cosigner_that_fails_first_does_not_stop_a_slower_one() {
    for (mood, outcomes) in [
        (Mood::Refuses, &["refused"][..]),
        (Mood::BlamesAlpha, &["refused"]),
        (Mood::Away, &["timeout"]),
        (Mood::Lies, &["signed", "invalid"]),
        (Mood::OmitsAPart, &["refused"]),
        (Mood::AddsAPart, &["refused"]),
    ] {
        let three = Three::new(2, [mood, Mood::Signs], LONG).await;
        three.let_gamma_answer_last();
        assert_eq!(three.sign(false).await, (Ok(()), true), "{mood:?}");
        assert_eq!(counted(&three.cosigners()[0]), outcomes, "{mood:?}");
        assert_eq!(counted(&three.cosigners()[1]), ["signed"], "{mood:?}");
    }
    for moods in [[Mood::Hangs, Mood::Signs], [Mood::Signs, Mood::Hangs]] {
        assert_eq!(Three::new(2, moods, LONG).await.sign(true).await, (Ok(()), true), "{moods:?}");
    }
}

/// A standby would be refused too, so the lease must not move.
#[tokio::test]
async fn a_refusal_of_one_request_leaves_the_health_of_the_key_as_it_is() {
    for moods in [[Mood::Refuses, Mood::Refuses], [Mood::Refuses, Mood::Away], [Mood::Away, Mood::Refuses]] {
        let three = Three::new(2, moods, LONG).await;
        three.let_gamma_answer_last();
        for was_healthy in [true, false] {
            let (signed, is_healthy) = three.sign(was_healthy).await;
            assert!(matches!(signed, Err(StoreError::Declined(_))), "{moods:?}: {signed:?}");
            assert_eq!(is_healthy, was_healthy, "{moods:?}");
        }
    }
}

#[tokio::test]
async fn a_key_is_not_healthy_while_its_cosigners_refuse_every_request() {
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    let alpha = &three.signers[0].split;
    let mut works = alpha.works.subscribe();
    let _trying = tokio::spawn(Arc::clone(alpha).keep_trying());
    for (moods, is_healthy) in
        [([Mood::Signs; 2], true), ([Mood::Refuses, Mood::Away], false), ([Mood::Signs, Mood::Away], true)]
    {
        for (server, mood) in three.servers[1..].iter().zip(moods) {
            server.script.lock().unwrap().mood = mood;
        }
        if !is_healthy {
            assert!(matches!(alpha.sign_messages(&precommit()).await, Err(StoreError::Declined(_))));
        }
        // Shorter than the pause between the trials of a healthy key.
        let changed = timeout(CHECK_EVERY * 2 / 3, works.wait_for(|works| *works == is_healthy));
        assert!(changed.await.is_ok(), "{moods:?}");
    }
}

#[tokio::test]
async fn without_a_usable_answer_the_key_is_not_healthy() {
    for mood in [Mood::Away, Mood::Hangs, Mood::Lies] {
        let found = Three::new(2, [mood; 2], SHORT).await.sign(true).await;
        assert!(matches!(found, (Err(StoreError::Unavailable(_)), false)), "{mood:?}: {found:?}");
    }
}

#[tokio::test]
async fn cosigners_that_were_away_for_a_moment_are_asked_again_with_new_nonces() {
    let three = Three::new(2, [Mood::AwayOnce; 2], LONG).await;
    assert_eq!(three.sign(true).await, (Ok(()), true));
    let seen: Vec<_> = three.servers.iter().flat_map(|it| it.script.lock().unwrap().seen.clone()).collect();
    assert!(seen.len() >= 6 && seen.iter().collect::<BTreeSet<_>>().len() == seen.len(), "{seen:?}");
}

#[tokio::test]
async fn the_first_signer_checks_its_own_share_although_the_others_sign() {
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    let (alpha, other) = (&three.signers[0], bytes(5, 2, 1));
    alpha.approve(&other);
    let found = three.sign(true).await;
    assert!(matches!(found, (Err(StoreError::Declined(_)), true)), "not approved: {found:?}");
    alpha.split.allow(super::give::Caller::ThisSigner, vec![other]).await.unwrap();
    alpha.approve(&precommit()[0]);
    let found = three.sign(true).await;
    assert!(matches!(found, (Err(StoreError::Declined(_)), true)), "its watermark refuses: {found:?}");

    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    three.signers[0].disk.inject(Fault::from_now(Operation::SyncData, "share", FaultKind::Io));
    let found = three.sign(true).await;
    assert!(matches!(found, (Err(StoreError::Unavailable(_)), false)), "its disk failed: {found:?}");
}

#[tokio::test]
async fn each_signer_of_a_longer_set_checks_and_is_named() {
    for (at, expected) in [(1, [&["refused"][..], &[]]), (2, [&[], &["refused"]])] {
        let three = Three::new(3, [Mood::Signs; 2], LONG).await;
        three.signers[at].approve(&bytes(5, 2, 1));
        let found = three.sign(true).await;
        let named = format!("signer {}: at ", NAMES[at]);
        assert!(
            matches!(&found, (Err(StoreError::Declined(why)), true) if why.contains(&named)),
            "{found:?}"
        );
        assert_eq!([0, 1].map(|at| counted(&three.cosigners()[at])), expected);
        let given = |at: usize| &three.servers[at].service.given;
        assert_eq!([given(at).refused.get(), given(3 - at).refused.get(), given(at).signed.get()], [1, 0, 0]);
    }
    let three = Three::new(3, [Mood::Signs, Mood::AwayOnce], LONG).await;
    assert_eq!(three.sign(true).await, (Ok(()), true));
    assert_eq!([0, 1].map(|at| counted(&three.cosigners()[at])), [&["signed"][..], &["signed", "timeout"]]);
}

#[tokio::test]
async fn a_trial_says_why_a_set_does_not_sign() {
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    let trial = async |mood| {
        three.servers[1].script.lock().unwrap().mood = mood;
        try_with(&three.signers[0].split, &[&three.cosigners()[0]]).await
    };
    assert_eq!(trial(Mood::Signs).await, Ok(()));
    assert!(matches!(trial(Mood::Away).await, Err(TrialError::Missing(_))));
    assert!(matches!(trial(Mood::Refuses).await, Err(TrialError::Refused(_))));
    assert!(matches!(trial(Mood::Lies).await, Err(TrialError::Invalid(_))));
}

#[tokio::test]
async fn a_standby_without_requests_notices_that_its_cosigners_are_gone() {
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    let alpha = Arc::clone(&three.signers[0].split);
    let mut works = alpha.works.subscribe();
    assert!(!*works.borrow(), "no cosigner has answered yet");
    let _trying = tokio::spawn(alpha.keep_trying());
    timeout(LONG, works.wait_for(|works| *works)).await.unwrap().unwrap();
    for server in &three.servers {
        server.script.lock().unwrap().mood = Mood::Away;
    }
    tokio::time::pause();
    timeout(2 * LONG, works.wait_for(|works| !works)).await.unwrap().unwrap();
}

#[tokio::test]
async fn only_a_known_signer_with_a_whole_set_gets_parts() {
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    let [alpha, gamma] =
        [0, 2].map(|at| commitment_to_wire(&three.signers[at].split.share.begin(b"m", &[]).unwrap().1));
    let ask = async |name: &str, role, change: Edit<'_>| {
        let message = wire::Message { sign_bytes: bytes(5, 1, 1), commitments: vec![alpha.clone()] };
        let key_id = three.signers[1].key.0.to_vec();
        let mut request =
            Request::new(wire::SignRequest { key_id, messages: vec![message], next: Vec::new() });
        change(request.get_mut());
        request.extensions_mut().insert(Identity::new(name, role).unwrap());
        let answer = three.servers[1].service.sign(request).await;
        match answer.map(|answer| answer.into_inner().outcome.unwrap()) {
            Ok(Outcome::Parts(_)) => "parts".to_owned(),
            Ok(Outcome::Failure(failure)) if failure.unreachable => "unreachable".to_owned(),
            Ok(Outcome::Failure(failure)) => failure.reason,
            Err(status) => status.message().to_owned(),
        }
    };
    assert_eq!(ask("alpha", Role::Signer, &|_| {}).await, "parts");
    assert_eq!(ask("alpha", Role::Operator, &|_| {}).await, "only signers get an answer");
    assert_eq!(ask("delta", Role::Signer, &|_| {}).await, "signer delta has no [[cosigner]] section here");
    let invalid_name: Edit<'_> = &|it| it.next.push(String::new());
    assert_ne!(ask("alpha", Role::Signer, invalid_name).await, "parts");
    let cases: [(Edit<'_>, &str); 8] = [
        (&|it| (it.messages[0].commitments, it.next) = (vec![], vec!["gamma".to_owned()]), "lacks the share"),
        (&|it| it.key_id[0] ^= 1, "has no share of key"),
        (&|it| it.messages[0].commitments.push(gamma.clone()), "set the same threshold"),
        (&|it| it.next.push("gamma".to_owned()), "set the same threshold"),
        (&|it| it.messages[0].commitments.push(wire::Commitment::default()), "malformed commitment"),
        (&|it| it.messages[0].commitments[0].signer += 1 << 16, "malformed commitment"),
        (
            &|it| (it.messages[0].sign_bytes, it.next) = (TRIAL.to_vec(), vec!["delta".to_owned(); 5]),
            "delta has no",
        ),
        (
            &|it| (it.messages[0].sign_bytes, it.next) = (TRIAL.to_vec(), vec!["delta".to_owned(); 6]),
            "at most 7",
        ),
    ];
    for (change, expected) in cases {
        let found = ask("alpha", Role::Signer, change).await;
        assert!(found.contains(expected), "{expected}: {found}");
    }
}

#[tokio::test]
async fn a_signer_serves_as_soon_as_its_port_is_free() {
    let (three, pki) = (Three::new(2, [Mood::Signs; 2], LONG).await, Pki::new());
    let tls = |name| pki.files(name, Role::Signer).load().unwrap();
    let address = SocketAddr::from(([127, 0, 0, 1], interlock_testkit::ports::free_port().unwrap()));
    let taken = std::net::TcpListener::bind(address).unwrap();
    tokio::time::pause();
    let _serving = tokio::spawn(serve(address, tls("beta"), three.servers[1].service.clone()));
    sleep(Duration::from_millis(3_990)).await;
    tokio::time::resume();
    drop(taken);
    let beta = Cosigner::new(&SignerId::parse("beta").unwrap(), &address.to_string(), &tls("alpha"));
    let beta = Arc::new(beta.unwrap());
    let signs = async {
        while try_with(&three.signers[0].split, &[&beta]).await.is_err() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(LONG / 2, signs).await.unwrap();
}

/// Otherwise, the first signer gives up first, and blames a healthy signer for the one that hangs.
#[tokio::test(start_paused = true)]
async fn each_signer_of_a_set_waits_less_than_the_one_before_it() {
    let three = Three::new(3, [Mood::Hangs; 2], SHORT).await;
    let (alpha, beta) = (&three.signers[0], &three.servers[1].service);
    let link = alpha.split.link().unwrap();
    let late = |place| format!("no answer within {} ms", link.timeout_at_place(place).as_millis());
    let first = try_with(&alpha.split, &[&three.cosigners()[0], &three.cosigners()[1]]).await;
    assert_eq!(first, Err(TrialError::Missing(format!("signer beta: {}", late(1)))));
    for place in [2, 3] {
        let commitments =
            vec![commitment_to_wire(&alpha.split.share.begin(TRIAL, &[]).unwrap().1); place - 1];
        let messages = vec![wire::Message { sign_bytes: TRIAL.to_vec(), commitments }];
        let (key_id, next) = (alpha.key.0.to_vec(), vec!["gamma".to_owned()]);
        let mut request = Request::new(wire::SignRequest { key_id, messages, next });
        request.extensions_mut().insert(Identity::new("alpha", Role::Signer).unwrap());
        let outcome = beta.sign(request).await.unwrap().into_inner().outcome;
        let failure =
            wire::Failure { signer: "gamma".to_owned(), unreachable: true, reason: late(place), cause: 0 };
        assert_eq!(outcome, Some(Outcome::Failure(failure)));
    }
    assert_eq!([beta.given.signed.get(), beta.given.refused.get()], [0, 0], "beta gave and refused nothing");
}

#[tokio::test]
async fn pauses_between_requests_grow_and_all_requests_share_one_time_limit() {
    let three = Three::new(2, [Mood::Away; 2], Duration::from_millis(500)).await;
    three.sign(true).await.0.unwrap_err();
    // At 0, 50, 150 and 350 ms.
    let requests = three.servers[1].script.lock().unwrap().seen.len() / precommit().len();
    assert!(requests <= 4, "{requests}");
}

#[tokio::test]
async fn a_survey_judges_the_slowest_cosigner_too_and_blames_only_with_proof() {
    use interlock_health::ShareAnswer::{Invalid, Mismatch, Missing, Refused, Valid};
    for (threshold, is_described, moods, expected) in [
        (2, true, [Mood::Signs, Mood::Signs], [Valid, Valid]),
        (2, true, [Mood::Away, Mood::Refuses], [Missing, Refused]),
        (2, true, [Mood::Lies, Mood::Lies], [Invalid, Invalid]),
        (2, true, [Mood::Away, Mood::Lies], [Missing, Invalid]),
        (2, false, [Mood::Signs, Mood::Lies], [Valid, Invalid]),
        // The own share may be the wrong one.
        (2, false, [Mood::Lies, Mood::Lies], [Mismatch, Mismatch]),
        (2, false, [Mood::Away, Mood::Lies], [Missing, Mismatch]),
        // Beta passes on the part of gamma, and both can change it.
        (3, true, [Mood::Lies, Mood::Signs], [Mismatch, Mismatch]),
        (3, true, [Mood::Signs, Mood::Lies], [Mismatch, Mismatch]),
    ] {
        let three = Three::new(threshold, moods, LONG).await;
        let alpha = &three.signers[0].split;
        alpha.description.send_modify(|known| *known = known.take().filter(|_| is_described));
        assert_eq!(alpha.survey().await, Ok(expected == [Valid; 2]));
        assert!(alpha.shares().borrow().cosigners.values().copied().eq(expected.map(Some)), "{moods:?}");
        let blamed = [0, 1].map(|at| counted(&three.cosigners()[at]).contains(&"invalid"));
        assert_eq!(blamed, expected.map(|answer| answer == Invalid), "{moods:?}");
    }
}

#[tokio::test]
async fn a_cosigner_that_passes_trials_but_refuses_each_vote_does_not_count() {
    use interlock_health::ShareAnswer::{Refused, Valid};
    let three = Three::new(2, [Mood::Signs; 2], LONG).await;
    let (alpha, beta) = (&three.signers[0].split, SignerId::parse("beta").unwrap());
    let mut shares = alpha.shares();
    for (approved, expected) in [(bytes(5, 2, 1), Refused), (precommit()[0].clone(), Valid)] {
        three.signers[1].approve(&approved);
        assert_eq!(alpha.survey().await, Ok(true));
        for _ in 0..3 {
            three.sign(true).await.0.unwrap();
        }
        let found = shares.wait_for(|shares| shares.cosigners[&beta] == Some(expected));
        timeout(LONG, found).await.unwrap().unwrap();
    }
}
