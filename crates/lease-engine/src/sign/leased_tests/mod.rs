//! One key with a lease, a fake guard node and a simulated disk. The test decides what the signer has heard of its
//! lease, so it can be behind the guard cluster.

mod refusals;
mod windows;

use super::{
    DrainGate, Extending, KeyMetrics, LeasedSigner, Refused, SignMetrics, SignatureLog, SigningState,
};
use crate::health::boards;
use crate::timing::{Timing, Undecided};
use ed25519_dalek::SigningKey;
use interlock_client::fake_guard::{Answer, CLUSTER, FakeGuard, PATIENCE};
use interlock_client::{Channels, DrainOrder, GuardClient, KeyHealth, KeyView, LeaderClient, Window};
use interlock_core::{ChainId, ChainIdentity, Epoch, Holder, Incarnation, KeyId, Protocol};
use interlock_disk::sim::{Fault, FaultKind, Gate, GatedDisk};
use interlock_disk::{DirectoryLock, Disk as _, Operation, SimDisk};
use interlock_gate::watermark::{LocalRefusal, Mark, NewWatermark, Watermark};
use interlock_gate::{Key, SecretKey};
use interlock_messages::cometbft::{parse_sign_bytes, parse_sign_vote};
use interlock_messages::{BftMessage, Unslashable};
use interlock_privval::{
    BlockId, PartSetHeader, SignBytesRequest, SignVoteRequest, SignedMsgType, Timestamp, Vote,
};
use interlock_proto::{HolderSignature, HolderSignatures, Role};
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout};

const CHAIN: &str = "chain-1";
const FLOOR: u64 = 4;
const FIRST: Epoch = Epoch(1);

fn alpha(incarnation: u8) -> Holder {
    Holder { signer: "alpha".parse().unwrap(), incarnation: Incarnation([incarnation; 16]) }
}

fn prevote(height: u64, block: u8) -> BftMessage {
    let part_set_header = PartSetHeader { total: 1, hash: vec![block; 32] };
    let vote = Vote {
        msg_type: SignedMsgType::Prevote.into(),
        height: height.try_into().unwrap(),
        block_id: BlockId { hash: vec![block; 32], part_set_header },
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 0 }),
        ..Vote::default()
    };
    let request = SignVoteRequest { vote: Some(vote), chain_id: CHAIN.to_owned(), ..Default::default() };
    BftMessage::Vote(parse_sign_vote(&CHAIN.parse().unwrap(), request, &"node".parse().unwrap()).unwrap())
}

fn mark(height: u64, block: u8) -> Mark {
    Mark::from(&prevote(height, block))
}

fn first_view(window_heights: u64) -> KeyView {
    KeyView {
        holder: Some(alpha(1)),
        epoch: FIRST,
        active: true,
        stays_stopped: false,
        version: None,
        shared: false,
        approved: None,
        content: None,
        window_heights,
        signed: None,
        signatures: HolderSignatures::default(),
        log_index: 1,
    }
}

struct World {
    guard: FakeGuard,
    key: KeyId,
    disk: SimDisk,
    /// Holds the syncs of the watermark while it is closed.
    syncs: Arc<Gate>,
    signer: Arc<LeasedSigner>,
    view: watch::Sender<Option<KeyView>>,
    health: watch::Receiver<Vec<KeyHealth>>,
    lock: Option<Arc<DirectoryLock>>,
}

impl World {
    /// The holder of the first lease. It may reserve this many heights.
    async fn new(window_heights: u64) -> Self {
        let (guard, disk, me) = (FakeGuard::start(1).await, SimDisk::new(), alpha(1));
        let chain_id = ChainId::parse(CHAIN).unwrap();
        let secret = SecretKey::Ed25519(SigningKey::from_bytes(&[42; 32]));
        let ours = Key::in_memory(secret, &ChainIdentity::Cometbft(chain_id.clone()));
        let key = guard.add_key("val", CHAIN, ours.public_key().as_bytes(), &["alpha"], FLOOR);
        guard.allow_windows(key, window_heights.max(1));
        guard.grant(key, "alpha", me.incarnation);
        let (name, signer) = ("val".parse().unwrap(), me.signer.clone());
        let content = NewWatermark {
            signer,
            cluster: CLUSTER,
            key,
            floor_height: FLOOR,
            approved: None,
            protocol: Protocol::Cometbft,
        };
        Watermark::create(&disk, Path::new("/"), &name, content).unwrap();
        let syncs = Arc::new(Gate::default());
        let gated = GatedDisk::new(disk.clone(), &syncs);
        let watermark = Watermark::open(&gated, Path::new("/"), &name, key).unwrap();
        let state =
            SigningState { watermark, window: Window::new(CLUSTER, key, me.clone()), unsettled: None };
        let tls = guard.tls("alpha", Role::Signer).load().unwrap();
        let leader = LeaderClient::new(Channels::new(&guard.endpoints, &tls).unwrap());
        let ((mut boards, health), view) =
            (boards(&[key], &Default::default()), watch::Sender::new(Some(first_view(window_heights))));
        let lock = Arc::new(disk.lock(Path::new("/lock")).unwrap());
        let signer = Arc::new(LeasedSigner {
            name,
            protocol: Protocol::Cometbft,
            chain_id,
            key: ours,
            is_split: false,
            has_nodes: true,
            state: Arc::new(Mutex::new(state)),
            drain_gate: Arc::new(DrainGate::new(Protocol::Cometbft)),
            extending: Extending::default(),
            guard: GuardClient::new(leader, CLUSTER, me.incarnation, PATIENCE),
            me,
            view: view.subscribe(),
            remembered: None,
            health: boards.remove(0),
            metrics: KeyMetrics::new(&Arc::new(SignMetrics::default()), Protocol::Cometbft),
            lost: Arc::new(watch::Sender::new(None)),
            signature_log: None,
            timing: Timing { answer_deadline_ms: 30_000, hold_ms: 15_000, ..Timing::default() },
            undecided: Undecided::default(),
            state_lock: Arc::downgrade(&lock),
        });
        Self { guard, key, disk, syncs, signer, view, health, lock: Some(lock) }
    }

    /// Requests a prevote, and reports the answer like an adapter.
    async fn sign(&self, height: u64, block: u8) -> Result<HolderSignature, Refused> {
        let (signed, report) = Box::pin(self.signer.sign(Arc::new(prevote(height, block)))).await;
        self.signer.report_signed(report);
        signed
    }

    /// Requests a prevote that must wait for the lease. Calls `then` once it waits.
    async fn sign_after_wait(&self, height: u64, then: impl FnOnce()) -> Result<HolderSignature, Refused> {
        let mut signing = Box::pin(self.sign(height, 1));
        tokio::select! {
            answer = &mut signing => panic!("it did not wait: {answer:?}"),
            () = self.wait_health(|key| key.waiting.is_some()) => then(),
        }
        signing.await
    }

    async fn wait_health(&self, holds: impl Fn(&KeyHealth) -> bool) {
        let mut health = self.health.clone();
        timeout(PATIENCE, health.wait_for(|keys| holds(&keys[0]))).await.expect("not reported").unwrap();
    }

    fn hear(&self, change: impl FnOnce(&mut KeyView)) {
        self.view.send_modify(|view| change(view.as_mut().unwrap()));
    }

    /// The lease goes to another process, and comes back with lease epoch 3. The signer does not hear of it.
    fn move_lease_away_and_back(&self) {
        for process in [alpha(2), alpha(1)] {
            self.guard.grant(self.key, "alpha", process.incarnation);
        }
    }

    fn order_drain(&self) {
        let order = DrainOrder { epoch: FIRST, until: Instant::now() + 3 * PATIENCE };
        self.signer.drain_gate.change(|drain| drain.order(order, Some(FIRST), Instant::now()));
    }

    /// What a start finds after a power cut.
    fn durable(&self) -> Watermark {
        Watermark::open(&self.disk.durable_copy(Path::new("/")), Path::new("/"), &self.signer.name, self.key)
            .unwrap()
    }

    /// The disk fails after this many more writes of the watermark.
    fn fail_after(&self, after: u64) {
        self.disk.inject(Fault { after, ..Fault::from_now(Operation::SyncData, "watermark", FaultKind::Io) });
    }

    fn is_lost(&self) -> bool {
        self.signer.lost.borrow().is_some() && self.signer.health.is_lost()
    }

    fn asked(&self) -> usize {
        self.guard.shared.inner().asked.len()
    }
}

#[tokio::test]
async fn an_unknown_outcome_leaves_a_mark_only_near_what_the_signer_or_the_guard_cluster_has_reached() {
    for (approved, height, is_marked) in
        [(None, FLOOR + 8, true), (None, FLOOR + 9, false), (Some(50), 58, true), (Some(2), FLOOR + 8, true)]
    {
        let world = World::new(0).await;
        world.hear(|view| view.approved = approved.map(|height| mark(height, 1).position));
        world.guard.script(1, Answer::Change(|approved| approved.payload = vec![9; 32]));
        assert!(matches!(world.sign(height, 1).await, Err(Refused::Unknown(_))));
        assert_eq!(world.durable().check(mark(height, 2)).is_err(), is_marked, "{approved:?} {height}");
    }
}

#[tokio::test]
async fn an_approved_request_is_not_signed_if_its_answer_might_come_too_late() {
    let world = World::new(0).await;
    world.syncs.set_closed(true);
    let slow_disk = async {
        tokio::task::yield_now().await;
        let too_late = Instant::now() + Duration::from_millis(world.signer.timing.answer_deadline_ms - 45);
        tokio::time::sleep(Duration::from_millis(200)).await;
        tokio::time::pause();
        tokio::time::advance(too_late.saturating_duration_since(Instant::now())).await;
        world.syncs.set_closed(false);
        // A paused clock jumps forward whenever the runtime is idle.
        let began = std::time::Instant::now();
        while began.elapsed() < PATIENCE {
            tokio::task::yield_now().await;
        }
    };
    let answer = tokio::select! {
        biased;
        answer = world.sign(5, 1) => answer,
        () = slow_disk => panic!("no answer"),
    };
    world.syncs.set_closed(false);
    assert!(answer.as_ref().is_err_and(Refused::is_undecided), "{answer:?}");
}

#[tokio::test]
async fn near_or_far_a_signature_has_its_mark_on_disk() {
    for far in [0, 100] {
        let world = World::new(0).await;
        world.sign(5 + far, 1).await.unwrap();
        assert!(matches!(world.durable().check(mark(5 + far, 2)), Err(LocalRefusal::Conflict { .. })));
        world.fail_after(0);
        let refused = world.sign(6 + 2 * far, 1).await.unwrap_err();
        assert!(
            matches!(refused, Refused::Local(LocalRefusal::Failed { .. })) && world.is_lost(),
            "{refused}"
        );
    }
}

#[tokio::test]
async fn a_refusal_keeps_the_marks_before_it_and_a_failure_to_write_that_is_reported() {
    let world = World::new(0).await;
    world.sign(5, 1).await.unwrap();
    for height in [6, 100] {
        world.guard.script(1, Answer::Deny);
        assert!(matches!(world.sign(height, 1).await, Err(Refused::Denied(_))));
        assert_eq!(world.durable().reach_height(), 5);
    }
    assert!(matches!(world.sign(5, 2).await, Err(Refused::Local(LocalRefusal::Conflict { .. }))));
    assert!(!world.is_lost(), "a refusal is no failure of the disk");
    world.fail_after(1);
    world.guard.script(1, Answer::Deny);
    assert!(matches!(world.sign(6, 1).await, Err(Refused::Local(LocalRefusal::Failed { .. }))));
    let first = world.signer.lost.borrow().clone().unwrap();
    world.signer.lose_watermark("a later failure");
    assert_eq!(*world.signer.lost.borrow(), Some(first));
}

#[tokio::test]
async fn a_signer_that_has_stopped_writes_and_signs_nothing() {
    let mut world = World::new(0).await;
    world.lock = None;
    let before = world.disk.operations();
    world.sign(5, 1).await.unwrap_err();
    assert_eq!(world.disk.operations(), before);
}

#[tokio::test]
async fn a_request_under_an_old_lease_epoch_waits_for_the_new_one() {
    let world = World::new(0).await;
    world.move_lease_away_and_back();
    world.sign_after_wait(5, || world.hear(|view| view.epoch = Epoch(3))).await.unwrap();
    assert_eq!(world.asked(), 2);
}

#[tokio::test]
async fn only_a_standby_passes_a_signature_on_and_it_is_not_reported_as_its_own() {
    let (holder, world) = (World::new(0).await, World::new(0).await);
    let made = holder.sign(5, 1).await.unwrap();
    world.hear(|view| {
        view.holder = Some(alpha(2));
        view.signed = Some(made.position);
        view.signatures.add(made.clone());
    });
    assert_eq!(world.sign(5, 1).await.unwrap().signature, made.signature);
    assert_eq!((world.signer.health.now().unwrap().signed, world.durable().reach_height()), (None, FLOOR));
    world.hear(|view| view.holder = Some(alpha(1)));
    world.sign(5, 1).await.unwrap();
    assert_eq!((world.asked(), world.signer.health.now().unwrap().signed), (1, Some(made.position)));
}

#[tokio::test]
async fn each_signer_of_an_active_key_signs_raw_bytes_but_only_the_holder_may_vote() {
    let world = World::new(0).await;
    let request = SignBytesRequest { value: CHAIN.into(), raw_bytes: vec![1], unique_id: vec![b'a'] };
    let raw = Unslashable::RawBytes(parse_sign_bytes(&world.signer.chain_id, &request).unwrap());
    let ours = first_view(0);
    for (view, lease, votes) in [
        (None, None, false),
        (Some(KeyView { active: false, ..ours.clone() }), Some(FIRST), false),
        (Some(KeyView { holder: Some(alpha(2)), ..ours.clone() }), None, false),
        (Some(KeyView { holder: None, ..ours.clone() }), None, false),
        (Some(ours), Some(FIRST), true),
    ] {
        world.view.send_replace(view.clone());
        assert_eq!((world.signer.lease(), world.signer.may_sign()), (lease, votes), "{view:?}");
        let is_active = view.as_ref().is_some_and(|view| view.active);
        assert_eq!(world.signer.sign_raw_bytes(&raw).await.is_ok(), is_active, "{view:?}");
    }
    world.order_drain();
    assert!(!world.signer.may_sign());
    world.signer.sign_raw_bytes(&raw).await.unwrap();
    world.hear(|view| view.epoch = Epoch(2));
    assert!(world.signer.may_sign());
}

#[tokio::test]
async fn a_key_is_stopped_if_a_refusal_or_an_update_says_so() {
    let world = World::new(0).await;
    let is_active = || async { timeout(std::time::Duration::ZERO, world.signer.active()).await.is_ok() };
    world.guard.script(1, Answer::Deny);
    let other = world.sign(5, 1).await.unwrap_err();
    world.guard.freeze(world.key);
    let frozen = world.sign(5, 1).await.unwrap_err();
    assert!(world.signer.is_stopped(&frozen) && !world.signer.is_stopped(&other) && is_active().await);
    world.hear(|view| view.active = false);
    assert!(world.signer.is_stopped(&other) && !is_active().await);
    world.view.send_replace(None);
    assert!(!world.signer.is_stopped(&other) && is_active().await);
}

#[tokio::test]
async fn a_signature_that_the_signature_log_lacks_does_not_leave() {
    let mut world = World::new(0).await;
    let (reader, writer) = std::io::pipe().unwrap();
    let log = SignatureLog::open(Path::new(&format!("/dev/fd/{}", writer.as_raw_fd())), alpha(1)).unwrap();
    drop(reader);
    Arc::get_mut(&mut world.signer).unwrap().signature_log = Some(Arc::new(log));
    assert!(matches!(world.sign(5, 1).await, Err(Refused::Internal(_))));
}
