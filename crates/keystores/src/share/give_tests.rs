//! No share leaves this machine without all checks, whatever the guard nodes and the other signers say.

use super::*;
use crate::share::cosigner::Cosigner;
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::Pki;
use interlock_core::cometbft::Timestamp;
use interlock_core::{ChainIdentity, ClusterId, Epoch, Holder, Incarnation, PublicKey};
use interlock_disk::sim::{Fault, FaultKind, Gate, GatedDisk};
use interlock_disk::{Disk as _, Operation, SimDisk};
use interlock_gate::TRIAL;
use interlock_gate::watermark::{Mark, NewWatermark, share_path_of};
use interlock_messages::cometbft::{Cosigned, parse_cosigned};
use interlock_privval::{
    SignBytesRequest, SignedMsgType, Timestamp as WireTime, Vote, raw_bytes_sign_bytes,
    vote_extension_sign_bytes, vote_sign_bytes,
};
use interlock_proto::Role;
use interlock_shares::Commitment;
use rand_core::{OsRng, RngCore as _};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

const CHAIN: &str = "chain-1";
const STATE: &str = "/state";

/// One signer of a split key.
pub(in crate::share) struct World {
    pub(in crate::share) disk: SimDisk,
    pub(in crate::share) split: Arc<SplitKey>,
    pub(in crate::share) key: KeyId,
    pub(in crate::share) gate: Arc<Gate>,
    view: watch::Sender<Option<KeyView>>,
    /// Whom the guard nodes name as the holder.
    holder: &'static str,
    hears_leader: Arc<AtomicBool>,
    lost: Arc<AtomicBool>,
    lock: Option<Arc<DirectoryLock>>,
}

fn name() -> KeyName {
    KeyName::parse("val").unwrap()
}

impl World {
    /// Signer alpha of a key that is split over alpha, beta and gamma.
    fn new() -> Self {
        let whole = SigningKey::from_bytes(&[42; 32]);
        let mut shares = interlock_shares::split(&whole.to_scalar().to_bytes(), 2, 3, &mut OsRng).unwrap();
        let tls = Pki::new().files("alpha", Role::Signer).load().unwrap();
        let cosigner = |name| Cosigner::new(&SignerId::parse(name).unwrap(), "127.0.0.1:1", &tls);
        let cosigners = ["beta", "gamma"].into_iter().filter_map(cosigner).map(Arc::new).collect();
        Self { holder: "beta", ..Self::of(shares.remove(0), 2, cosigners, Duration::from_secs(1)) }
    }

    pub(in crate::share) fn of(
        share: Share,
        threshold: u16,
        cosigners: Vec<Arc<Cosigner>>,
        timeout: Duration,
    ) -> Self {
        let split = Arc::new(SplitKey::new(share, threshold));
        let chain = ChainId::parse(CHAIN).unwrap();
        let public_key = PublicKey::new(&split.public_key()).unwrap();
        let key = KeyId::of(&ChainIdentity::Cometbft(chain.clone()), &public_key);
        let (disk, state, gate) = (SimDisk::new(), Path::new(STATE), Arc::new(Gate::default()));
        disk.create_dir(state).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        let signer = SignerId::parse("alpha").unwrap();
        let new_watermark = NewWatermark {
            signer,
            cluster: ClusterId([7; 16]),
            key,
            floor_height: 4,
            approved: None,
            protocol: interlock_core::Protocol::Cometbft,
        };
        let path = share_path_of(state, &name());
        Watermark::create_at(&disk, &path, &name(), new_watermark).unwrap();
        let watermark =
            Watermark::open_at(&GatedDisk::new(disk.clone(), &gate), &path, &name(), key).unwrap();
        let (view, views) = watch::channel(None);
        let lost = Arc::new(AtomicBool::new(false));
        let hears_leader = Arc::new(AtomicBool::new(true));
        let hears = Arc::clone(&hears_leader);
        let told = Arc::clone(&lost);
        let lock = Arc::new(disk.lock(&state.join("lock")).unwrap());
        let connected = split.connect(Link {
            name: name(),
            key,
            chain_id: chain,
            view: views,
            hears_leader: Box::new(move || hears.load(Ordering::Relaxed)),
            watermark: Some(Arc::new(Mutex::new(watermark))),
            cosigners,
            timeout,
            state_lock: Arc::downgrade(&lock),
            lost: Box::new(move |_| told.store(true, Ordering::Relaxed)),
        });
        assert!(connected);
        Self { disk, split, key, gate, view, holder: "alpha", hears_leader, lost, lock: Some(lock) }
    }

    /// A guard node says that this is the newest approval.
    pub(in crate::share) fn approve(&self, message: &[u8]) {
        self.tell(message, |_| {});
    }

    fn tell(&self, message: &[u8], change: impl FnOnce(&mut KeyView)) {
        let Some(Cosigned::Guarded { position, content }) = parse(message) else { panic!("a vote") };
        let mut view = KeyView {
            holder: Some(Holder {
                signer: SignerId::parse(self.holder).unwrap(),
                incarnation: Incarnation([1; 16]),
            }),
            epoch: Epoch(1),
            active: true,
            stays_stopped: false,
            version: None,
            shared: false,
            approved: Some(position),
            content: Some(content),
            window_heights: 0,
            signed: None,
            signatures: Default::default(),
            log_index: 1,
        };
        change(&mut view);
        self.view.send_replace(Some(view));
    }

    async fn ask(&self, messages: &[&[u8]]) -> Result<(), NoShare> {
        let beta = SignerId::parse("beta").unwrap();
        self.ask_as(Caller::Cosigner(&beta), messages).await
    }

    async fn ask_as(&self, caller: Caller<'_>, messages: &[&[u8]]) -> Result<(), NoShare> {
        let messages = messages.iter().map(|message| message.to_vec()).collect();
        self.split.allow(caller, messages).await.map(drop)
    }
}

fn parse(message: &[u8]) -> Option<Cosigned> {
    parse_cosigned(&ChainId::parse(CHAIN).unwrap(), message)
}

fn vote(height: i64, block: u8, seconds: i64) -> Vote {
    let mut vote = Vote {
        msg_type: SignedMsgType::Precommit.into(),
        height,
        timestamp: Some(WireTime { seconds, nanos: 0 }),
        extension: b"price".to_vec(),
        ..Vote::default()
    };
    vote.block_id.hash = vec![block; 32];
    vote.block_id.part_set_header.total = 1;
    vote.block_id.part_set_header.hash = vec![block; 32];
    vote
}

pub(in crate::share) fn bytes(height: i64, block: u8, seconds: i64) -> Vec<u8> {
    vote_sign_bytes(CHAIN, &vote(height, block, seconds))
}

pub(in crate::share) fn extension(height: i64) -> Vec<u8> {
    vote_extension_sign_bytes(CHAIN, &vote(height, 1, 1))
}

#[tokio::test(start_paused = true)]
async fn a_share_waits_for_the_news_of_exactly_its_approval() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    let refused = world.ask(&[&asked]).await.unwrap_err();
    assert_eq!(refused, NoShare::NotDescribed);
    world.approve(&bytes(4, 1, 1));
    assert!(matches!(world.ask(&[&asked]).await, Err(NoShare::NotApproved { .. })));
    let messages: [&[u8]; 1] = [&asked];
    let (answer, ()) = tokio::join!(world.ask(&messages), async { world.approve(&asked) });
    answer.unwrap();

    for (other, what) in [(bytes(5, 2, 1), "another block"), (bytes(5, 1, 2), "another timestamp")] {
        let refused = world.ask(&[&other]).await;
        assert!(matches!(refused, Err(NoShare::OtherContent { .. })), "{what}: {refused:?}");
    }
    world.tell(&asked, |view| view.active = false);
    assert_eq!(world.ask(&[&asked]).await, Err(NoShare::NotActive), "a frozen key");
    world.tell(&asked, |view| view.content = None);
    assert!(matches!(world.ask(&[&asked]).await, Err(NoShare::OlderNodes(_))));
    world.approve(&bytes(6, 1, 1));
    assert!(matches!(world.ask(&[&asked]).await, Err(NoShare::Passed { .. })));
}

#[tokio::test(start_paused = true)]
async fn only_configured_cosigners_get_a_share() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    world.approve(&asked);
    let delta = SignerId::parse("delta").unwrap();
    let refused = world.ask_as(Caller::Cosigner(&delta), &[&asked]).await;
    assert_eq!(refused, Err(NoShare::Stranger(delta.clone())));
    assert_eq!(world.ask_as(Caller::Cosigner(&delta), &[TRIAL]).await, Err(NoShare::Stranger(delta)));
    world.ask_as(Caller::ThisSigner, &[&asked]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn without_an_approval_only_harmless_messages_are_signed() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    world.ask(&[TRIAL]).await.unwrap();
    world.approve(&asked);
    world.ask(&[&asked, &extension(5)]).await.unwrap();
    let (later, next_round) = (bytes(6, 1, 1), Vote { round: 1, ..vote(5, 1, 1) });
    for (messages, what) in [
        (vec![&extension(5)[..]], "an extension without its vote"),
        (vec![&asked, &extension(6)], "an extension of another vote"),
        (vec![&asked, &later], "a vote as an extension"),
        (vec![&extension(5), &asked], "the vote second"),
        (vec![&asked, &extension(5), &extension(5)], "too many"),
        (vec![TRIAL, &later], "a vote with a trial"),
        (vec![&asked, TRIAL], "a trial with a vote"),
        (vec![&[TRIAL, b"!"].concat()], "more than a trial"),
        (vec![&raw_bytes(CHAIN), &later], "a vote with raw bytes"),
        (vec![&raw_bytes("chain-2")], "raw bytes of another chain"),
        (vec![&vote_sign_bytes("chain-2", &vote(5, 1, 1))], "a vote of another chain"),
        (vec![&asked, &vote_extension_sign_bytes(CHAIN, &next_round)], "an extension of another round"),
        (vec![b"any bytes"], "unknown bytes"),
        (vec![&asked[1..]], "half a vote"),
        (vec![], "nothing"),
    ] {
        let refused = world.ask(&messages).await;
        assert!(matches!(refused, Err(NoShare::Unknown(_))), "{what}: {refused:?}");
    }
}

/// Guard nodes that lie make no signer give its share for two blocks at one position.
#[tokio::test(start_paused = true)]
async fn one_position_has_one_payload_even_if_the_guard_nodes_lie() {
    let world = World::new();
    let (first, other) = (bytes(5, 1, 1), bytes(5, 2, 1));
    world.approve(&first);
    world.ask(&[&first]).await.unwrap();
    world.approve(&other);
    for caller in [Caller::ThisSigner, Caller::Cosigner(&SignerId::parse("gamma").unwrap())] {
        let refused = world.ask_as(caller, &[&other]).await;
        assert!(matches!(refused, Err(NoShare::Watermark(LocalRefusal::Conflict { .. }))), "{refused:?}");
    }
    // The next process reads the watermark from the disk.
    let path = share_path_of(Path::new(STATE), &name());
    let reopened = Watermark::open_at(&world.disk, &path, &name(), world.key).unwrap();
    let Some(Cosigned::Guarded { position, content }) = parse(&other) else { panic!("a vote") };
    let refused = reopened.check(Mark::new(position, content.payload));
    assert!(matches!(refused, Err(LocalRefusal::Conflict { .. })));

    // Random lies and requests: no position ever has two payloads, and none is below an earlier one.
    let (mut given, mut newest) = (BTreeMap::new(), 0);
    for _ in 0..400 {
        let random = OsRng.next_u32();
        let [height, block, seconds, lie] = random.to_le_bytes();
        let (height, block, seconds) = (i64::from(height % 6) + 5, block % 2 + 1, i64::from(seconds % 2));
        let asked = bytes(height, block, seconds);
        let approved = if lie % 4 == 0 { bytes(height, 3 - block, seconds) } else { asked.clone() };
        world.approve(&approved);
        if world.ask(&[&asked]).await.is_ok() {
            assert_eq!(approved, asked, "{random}");
            assert_eq!(*given.entry(height).or_insert(block), block, "{random}");
            assert!(height >= newest, "{random}");
            newest = height;
        }
    }
    assert!(!given.is_empty());
}

#[tokio::test(start_paused = true)]
async fn without_a_durable_watermark_no_share_is_given_until_a_restart() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    world.approve(&asked);
    world.disk.inject(Fault::from_now(Operation::SyncData, "share", FaultKind::Io));
    for messages in [&[&asked[..]], &[&asked[..]], &[TRIAL], &[&raw_bytes(CHAIN)[..]]] {
        let refused = world.ask(messages).await;
        assert!(matches!(refused, Err(NoShare::Watermark(LocalRefusal::Failed { .. }))), "{refused:?}");
    }
    assert!(world.lost.load(Ordering::Relaxed), "the process must learn that it has to end");
}

#[tokio::test(start_paused = true)]
async fn a_set_of_another_size_gets_no_answer() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    world.approve(&asked);
    let allowed = world.split.allow(Caller::ThisSigner, vec![asked]).await.unwrap();
    let whole = SigningKey::from_bytes(&[42; 32]).to_scalar().to_bytes();
    let others = interlock_shares::split(&whole, 2, 3, &mut OsRng).unwrap();
    let theirs: Vec<Commitment> =
        others[1..].iter().map(|share| share.begin(b"m", &[], &[1; 32]).1).collect();
    allowed.check_set(&[vec![theirs[0]]], 0).unwrap();
    for before in [vec![], vec![vec![]], vec![theirs.clone()], vec![vec![theirs[0]], vec![theirs[0]]]] {
        assert!(matches!(allowed.check_set(&before, 0), Err(NoShare::Broken(_))), "{before:?}");
    }
    assert!(matches!(allowed.check_set(&[vec![theirs[0]]], 1), Err(NoShare::Broken(_))), "one more follows");
    assert!(matches!(allowed.check_set(&[vec![]], 1), Err(NoShare::Broken(_))), "the caller needs no share");
}

#[tokio::test]
async fn no_nonces_serve_two_sets() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    let commitment = |_| *world.split.share.begin(&asked, &[]).unwrap().1.points();
    assert_eq!((0..20).map(commitment).collect::<std::collections::BTreeSet<_>>().len(), 20);
}

#[test]
fn timestamps_are_compared_too() {
    let of = |seconds| match parse(&bytes(5, 1, seconds)) {
        Some(Cosigned::Guarded { content, .. }) => content,
        other => panic!("{other:?}"),
    };
    assert_eq!(of(1).payload, of(2).payload);
    assert_eq!(of(2).timestamp, Timestamp { seconds: 2, nanos: 0 });
}

fn raw_bytes(chain: &str) -> Vec<u8> {
    let (raw_bytes, unique_id) = (b"parts".to_vec(), b"commitment".to_vec());
    raw_bytes_sign_bytes(&SignBytesRequest { value: chain.into(), raw_bytes, unique_id })
}

#[tokio::test(start_paused = true)]
async fn a_key_that_is_not_active_signs_only_trials() {
    let (world, asked, raw) = (World::new(), bytes(5, 1, 1), raw_bytes(CHAIN));
    assert_eq!(world.ask(&[&raw]).await, Err(NoShare::NotDescribed));
    world.tell(&asked, |view| view.active = false);
    for messages in [&[&raw[..]][..], &[&asked, &extension(5)]] {
        assert_eq!(world.ask(messages).await, Err(NoShare::NotActive));
        assert_eq!(world.ask_as(Caller::ThisSigner, messages).await, Err(NoShare::NotActive));
    }
    world.ask(&[TRIAL]).await.unwrap();
    world.tell(&asked, |view| (view.approved, view.content) = (None, None));
    world.ask(&[&raw]).await.unwrap();
    assert!(matches!(world.ask(&[&asked]).await, Err(NoShare::NotApproved { .. })));
}

#[tokio::test(start_paused = true)]
async fn only_the_present_holder_gets_what_no_approval_covers() {
    let (world, vote, extension, raw) = (World::new(), bytes(5, 1, 1), extension(5), raw_bytes(CHAIN));
    let [beta, gamma] = ["beta", "gamma"].map(|name| SignerId::parse(name).unwrap());
    for (has_holder, hears_leader) in [(true, true), (true, false), (false, true), (false, false)] {
        world.tell(&vote, |view| view.holder = view.holder.take().filter(|_| has_holder));
        world.hears_leader.store(hears_leader, Ordering::Relaxed);
        for caller in [&beta, &gamma] {
            let is_holder = has_holder && *caller == beta;
            for (messages, is_given) in [
                (&[&vote[..]][..], true),
                (&[&vote, &extension], is_holder),
                (&[&raw], is_holder && hears_leader),
            ] {
                let expected = if is_given { Ok(()) } else { Err(NoShare::NotHolder(caller.clone())) };
                assert_eq!(world.ask_as(Caller::Cosigner(caller), messages).await, expected);
            }
        }
    }
}

/// Otherwise, one request of another signer could stop this share for all heights below it.
#[tokio::test(start_paused = true)]
async fn a_request_without_an_approval_leaves_no_mark() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    world.approve(&asked);
    world.ask(&[&bytes(900, 1, 1)]).await.unwrap_err();
    world.ask(&[&bytes(900, 1, 1), &extension(900)]).await.unwrap_err();
    world.ask(&[&bytes(5, 2, 1), &extension(5)]).await.unwrap_err();
    let delta = SignerId::parse("delta").unwrap();
    world.approve(&bytes(6, 1, 1));
    world.ask_as(Caller::Cosigner(&delta), &[&bytes(6, 1, 1)]).await.unwrap_err();
    world.approve(&asked);
    world.ask(&[&asked]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_share_waits_through_older_news_at_its_height() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    let prevote = vote_sign_bytes(CHAIN, &Vote { msg_type: SignedMsgType::Prevote.into(), ..vote(5, 1, 1) });
    world.approve(&bytes(4, 1, 1));
    let news = async {
        let pause = || tokio::time::sleep(Duration::from_millis(150));
        pause().await;
        world.approve(&prevote);
        pause().await;
        world.tell(&asked, |view| view.content = None);
        pause().await;
        world.approve(&asked);
    };
    let messages: [&[u8]; 1] = [&asked];
    tokio::join!(world.ask(&messages), news).0.unwrap();
    assert!(matches!(world.ask(&[&prevote]).await, Err(NoShare::Passed { .. })));
}

#[tokio::test(start_paused = true)]
async fn each_share_that_was_given_is_known_after_a_power_cut() {
    let (asked, other, beta) = (bytes(5, 1, 1), bytes(5, 2, 1), SignerId::parse("beta").unwrap());
    for caller in [Caller::ThisSigner, Caller::Cosigner(&beta)] {
        for messages in [&[&asked[..]][..], &[&asked, &extension(5)]] {
            let world = World::new();
            world.approve(&bytes(4, 1, 1));
            let refused = world.ask_as(caller, &[&bytes(4, 1, 1)]).await;
            assert!(matches!(refused, Err(NoShare::Watermark(_))), "at the floor: {refused:?}");
            assert!(!world.lost.load(Ordering::Relaxed), "a refusal is no failure of the disk");
            world.approve(&asked);
            world.ask_as(caller, messages).await.unwrap();
            let (disk, path) =
                (world.disk.durable_copy(Path::new(STATE)), share_path_of(Path::new(STATE), &name()));
            let reopened = Watermark::open_at(&disk, &path, &name(), world.key).unwrap();
            let Some(Cosigned::Guarded { position, content }) = parse(&other) else { panic!("a vote") };
            let refused = reopened.check(Mark::new(position, content.payload));
            assert!(matches!(refused, Err(LocalRefusal::Conflict { .. })), "{caller:?}: {refused:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_signer_that_does_not_run_gives_no_share_for_a_vote() {
    let (mut world, asked) = (World::new(), bytes(5, 1, 1));
    world.approve(&asked);
    world.lock = None;
    assert_eq!(world.ask(&[&asked]).await, Err(NoShare::NotRunning), "another process may have the disk");

    let mut world = World::new();
    world.view = watch::channel(None).0;
    assert_eq!(world.ask(&[&asked]).await, Err(NoShare::NotRunning), "no news can come");

    let mut world = World::new();
    world.approve(&asked);
    Arc::get_mut(&mut world.split).unwrap().link.get_mut().unwrap().watermark = None;
    assert_eq!(world.ask(&[&asked]).await, Err(NoShare::NotRunning), "no watermark");
    assert_eq!(world.ask(&[&raw_bytes(CHAIN)]).await, Err(NoShare::NotRunning));
    world.ask(&[TRIAL]).await.unwrap();
}

#[tokio::test]
async fn a_write_that_hangs_keeps_the_state_directory_locked() {
    let (mut world, asked) = (World::new(), bytes(5, 1, 1));
    world.approve(&asked);
    world.gate.set_closed(true);
    let (split, gate) = (Arc::clone(&world.split), Arc::clone(&world.gate));
    let mut asking =
        tokio::spawn(async move { split.allow(Caller::ThisSigner, vec![asked]).await.map(drop) });
    let (hangs, hanging) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        gate.wait_for_a_sync();
        hangs.send(())
    });
    tokio::select! {
        answer = &mut asking => panic!("an answer before the sync: {answer:?}"),
        waited = hanging => waited.unwrap(),
    }
    world.lock = None;
    let is_locked = world.disk.lock(&Path::new(STATE).join("lock")).is_err();
    let has_answered = asking.is_finished();
    world.gate.set_closed(false);
    assert!(is_locked && !has_answered, "locked: {is_locked}, answered: {has_answered}");
    asking.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_set_of_each_message_has_the_size_of_the_threshold() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    world.approve(&asked);
    let one = world.split.share.begin(b"m", &[]).unwrap().1;
    let allowed = world.split.allow(Caller::ThisSigner, vec![asked, extension(5)]).await.unwrap();
    allowed.check_set(&[vec![one], vec![one]], 0).unwrap();
    for before in [vec![vec![one]], vec![vec![one], vec![]], vec![vec![one, one], vec![one]]] {
        allowed.check_set(&before, 0).unwrap_err();
    }
    let allowed = world.split.allow(Caller::ThisSigner, vec![raw_bytes(CHAIN)]).await.unwrap();
    allowed.check_set(&[vec![one, one]], 0).unwrap_err();
    let link = world.split.link().unwrap();
    let waited = link.timeout * TIMEOUTS_WAITED;
    assert!(waited > link.timeout_at_place(1) && link.timeout_at_place(1) > link.timeout_at_place(2));
    assert!(link.timeout_at_place(6) > waited / 2, "the last of seven signers has time too");
}
