//! No share leaves this machine without all four checks, whatever the guard nodes and the other signers say.

use super::*;
use crate::key::share::cosigner::Cosigner;
use crate::watermark::{NewWatermark, share_path_of};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::Pki;
use interlock_core::cometbft::Timestamp;
use interlock_core::{ChainIdentity, ClusterId, Epoch, PublicKey};
use interlock_disk::sim::{Fault, FaultKind};
use interlock_disk::{Disk as _, Operation, SimDisk};
use interlock_privval::{
    SignedMsgType, Timestamp as WireTime, Vote, vote_extension_sign_bytes, vote_sign_bytes,
};
use interlock_proto::Role;
use rand_core::{OsRng, RngCore as _};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

const CHAIN: &str = "chain-1";
const STATE: &str = "/state";

struct World {
    disk: SimDisk,
    split: SplitKey,
    view: watch::Sender<Option<KeyView>>,
    lost: Arc<AtomicBool>,
    key: KeyId,
    _lock: Arc<DirectoryLock>,
}

fn name() -> KeyName {
    KeyName::parse("val").unwrap()
}

impl World {
    /// Signer alpha of a key that is split over alpha, beta and gamma.
    fn new() -> Self {
        let whole = SigningKey::from_bytes(&[42; 32]);
        let mut shares = interlock_shares::split(&whole.to_scalar().to_bytes(), 2, 3, &mut OsRng).unwrap();
        let split = SplitKey::new(shares.remove(0), 2);
        let chain = ChainId::parse(CHAIN).unwrap();
        let public_key = PublicKey::new(&split.public_key()).unwrap();
        let key = KeyId::of(&ChainIdentity::Cometbft(chain.clone()), &public_key);
        let (disk, state) = (SimDisk::new(), Path::new(STATE));
        disk.create_dir(state).unwrap();
        let signer = SignerId::parse("alpha").unwrap();
        let new_watermark = NewWatermark {
            signer,
            cluster: ClusterId([7; 16]),
            key,
            floor_height: 4,
            approved: None,
            by_kind: false,
        };
        let path = share_path_of(state, &name());
        Watermark::create_at(&disk, &path, &name(), new_watermark).unwrap();
        let watermark = Watermark::open_at(&disk, &path, &name(), key).unwrap();
        let tls = Pki::new().files("alpha", Role::Signer).load().unwrap();
        let cosigner = |name| Cosigner::new(&SignerId::parse(name).unwrap(), "127.0.0.1:1", &tls);
        let (view, views) = watch::channel(None);
        let lost = Arc::new(AtomicBool::new(false));
        let told = Arc::clone(&lost);
        let lock = Arc::new(disk.lock(&state.join("lock")).unwrap());
        let connected = split.connect(Link {
            name: name(),
            key,
            chain_id: chain,
            view: views,
            watermark: Some(Arc::new(Mutex::new(watermark))),
            cosigners: ["beta", "gamma"].into_iter().filter_map(cosigner).map(Arc::new).collect(),
            timeout: Duration::from_secs(1),
            state_lock: Arc::downgrade(&lock),
            lost: Box::new(move |_| told.store(true, Ordering::Relaxed)),
        });
        assert!(connected);
        Self { disk, split, view, lost, key, _lock: lock }
    }

    /// A guard node says that this is the newest approval.
    fn approve(&self, message: &[u8]) {
        self.tell(message, |_| {});
    }

    fn tell(&self, message: &[u8], change: impl FnOnce(&mut KeyView)) {
        let Some(Cosigned::Guarded { position, content }) = parse(message) else { panic!("a vote") };
        let mut view = KeyView {
            holder: None,
            epoch: Epoch(1),
            active: true,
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

fn bytes(height: i64, block: u8, seconds: i64) -> Vec<u8> {
    vote_sign_bytes(CHAIN, &vote(height, block, seconds))
}

fn extension(height: i64) -> Vec<u8> {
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
    let later = bytes(6, 1, 1);
    for (messages, what) in [
        (vec![&extension(5)[..]], "an extension without its vote"),
        (vec![&asked, &extension(6)], "an extension of another vote"),
        (vec![&asked, &later], "a vote as an extension"),
        (vec![&extension(5), &asked], "the vote second"),
        (vec![&asked, &extension(5), &extension(5)], "too many"),
        (vec![TRIAL, &later], "a vote with a trial"),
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
    let refused = reopened.check(Mark { position, payload: content.payload });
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
    for messages in [&[&asked[..]], &[&asked[..]], &[TRIAL]] {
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
    assert_eq!(allowed.answer(&[vec![theirs[0]]]).unwrap().len(), 1);
    for before in [vec![], vec![vec![]], vec![theirs.clone()], vec![vec![theirs[0]], vec![theirs[0]]]] {
        assert!(matches!(allowed.check_set(&before, 0), Err(NoShare::Broken(_))), "{before:?}");
    }
    assert!(matches!(allowed.check_set(&[vec![theirs[0]]], 1), Err(NoShare::Broken(_))), "one more follows");
}

#[tokio::test]
async fn no_nonces_serve_two_sets() {
    let (world, asked) = (World::new(), bytes(5, 1, 1));
    let commitment = |_| *world.split.begin(&asked, &[]).unwrap().1.points();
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
