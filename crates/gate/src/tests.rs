//! Callers that use the gate in any order, with a guard cluster that approves everything.

use crate::watermark::SharedWatermarks;
use crate::watermark::{LocalRefusal, Mark, NewWatermark, Watermark, validators};
use crate::{Key, Pending, SecretKey, SignError, Signed};
use ed25519_dalek::SigningKey;
use interlock_core::{
    Approval, Approved, ChainId, ChainIdentity, ClusterId, Epoch, Intent, KeyId, LogPosition,
};
use interlock_disk::sim::{Fault, FaultKind, SplitMix};
use interlock_disk::{Disk as _, Operation, SimDisk};
use interlock_messages::cometbft::{parse_sign_bytes, parse_sign_vote};
use interlock_messages::ethereum::{Network, SignRequest, SlashableMessage};
use interlock_messages::generic::GenericMessage;
use interlock_messages::{BftMessage, Slashable, Unslashable};
use interlock_permit::{ExpectedApproval, Permit};
use interlock_privval::{
    BlockId, PartSetHeader, SignBytesRequest, SignVoteRequest, SignedMsgType, Timestamp, Vote,
};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

const CLUSTER: ClusterId = ClusterId([1; 16]);

pub(crate) fn start_writer(writer: validators::JournalWriter) -> std::io::Result<()> {
    interlock_host::Worker::start("marks", validators::write_together(writer, || async {})).map(drop)
}

fn chain_id() -> ChainId {
    ChainId::parse("chain-1").unwrap()
}

fn secret(seed: u8) -> SecretKey {
    SecretKey::Ed25519(SigningKey::from_bytes(&[seed; 32]))
}

fn key(seed: u8) -> Key {
    Key::in_memory(secret(seed), &ChainIdentity::Cometbft(chain_id()))
}

fn vote(height: u64, block: u8, seconds: i64) -> Arc<BftMessage> {
    let part_set_header = PartSetHeader { total: 1, hash: vec![block; 32] };
    let vote = Vote {
        msg_type: SignedMsgType::Prevote.into(),
        height: height.try_into().unwrap(),
        block_id: BlockId { hash: vec![block; 32], part_set_header },
        timestamp: Some(Timestamp { seconds, nanos: 0 }),
        ..Vote::default()
    };
    let request =
        SignVoteRequest { vote: Some(vote), chain_id: chain_id().to_string(), ..Default::default() };
    Arc::new(BftMessage::Vote(parse_sign_vote(&chain_id(), request, &"node".parse().unwrap()).unwrap()))
}

fn permit(key: KeyId, intent: &Intent) -> Permit {
    let approved = Approved {
        approval: Approval::Fresh,
        cluster: CLUSTER,
        key,
        position: intent.position(),
        payload: intent.payload(),
        timestamp: intent.timestamp(),
        epoch: Epoch(1),
        at: LogPosition { log_index: 1, item: 0 },
    };
    ExpectedApproval::new(CLUSTER, key, Epoch(1), intent).permit(approved).unwrap()
}

fn enrolled(key: &Key) -> SimDisk {
    let disk = SimDisk::new();
    let signer = "alpha".parse().unwrap();
    let new = NewWatermark {
        signer,
        cluster: CLUSTER,
        key: key.id(),
        floor_height: 0,
        approved: None,
        protocol: interlock_core::Protocol::Cometbft,
    };
    Watermark::create(&disk, Path::new("/"), &"val".parse().unwrap(), new).unwrap();
    disk
}

fn open(disk: &SimDisk, key: &Key) -> Watermark {
    Watermark::open(disk, Path::new("/"), &"val".parse().unwrap(), key.id()).unwrap()
}

/// The proof from a new watermark of this key.
fn pending(key: &Key, message: &Arc<BftMessage>) -> Pending {
    open(&enrolled(key), key).begin(Arc::clone(message)).unwrap()
}

#[test]
fn only_the_attempt_that_wrote_a_mark_can_withdraw_it() {
    for attempts in [1, 2] {
        let ours = key(1);
        let disk = enrolled(&ours);
        let mut watermark = open(&disk, &ours);
        let mut begun: Vec<Pending> =
            (0..attempts).map(|_| watermark.begin(vote(5, 1, 100)).unwrap()).collect();
        watermark.withdraw(begun.pop().unwrap()).unwrap();
        assert_eq!(open(&disk, &ours).begin(vote(5, 2, 100)).is_ok(), attempts == 1);
    }
}

#[tokio::test]
async fn a_permit_signs_its_own_message_with_the_approved_time_and_no_other() {
    let ours = key(1);
    let message = vote(5, 1, 100);
    let approved = || permit(ours.id(), &message.intent());

    let other = vote(5, 2, 100);
    let refused = ours.sign(pending(&ours, &other), approved()).await.unwrap_err();
    let expected =
        SignError::Payload { permitted: message.intent().payload(), computed: other.intent().payload() };
    assert_eq!(refused, expected);

    let refused = ours.sign(pending(&ours, &vote(6, 1, 100)), approved()).await;
    assert!(matches!(refused, Err(SignError::Position { .. })));

    let refused = key(2).sign(pending(&key(2), &message), approved()).await;
    assert!(matches!(refused, Err(SignError::Key { .. })));

    let refused = ours.sign(pending(&key(2), &message), approved()).await;
    assert!(matches!(refused, Err(SignError::Watermark { .. })));

    let signed = ours.sign(pending(&ours, &vote(5, 1, 999)), approved()).await.unwrap();
    assert_eq!(signed.timestamp.seconds, 100);
    assert_eq!(signed.sign_bytes, message.sign_bytes(signed.timestamp));
    assert!(ours.public_key().verify(&signed.sign_bytes, &signed.signature));
}

#[tokio::test]
async fn bytes_are_unslashable_only_for_a_key_of_their_protocol() {
    let request =
        SignBytesRequest { value: b"chain-1".into(), raw_bytes: b"parts".into(), unique_id: b"id".into() };
    let message = Unslashable::RawBytes(parse_sign_bytes(&chain_id(), &request).unwrap());
    let signature = key(1).sign_unslashable(&message).await.unwrap();
    assert!(key(1).public_key().verify(message.as_bytes(), &signature));
    let baker = Key::in_memory(secret(1), &ChainIdentity::Tezos(chain_id()));
    assert!(matches!(baker.sign_unslashable(&message).await, Err(SignError::Protocol { .. })));
}

/// One secret may be the key of two chains. Watermark and approval of one chain know nothing of the other.
#[tokio::test]
async fn a_key_signs_no_message_of_another_chain() {
    let network = Network::named("mainnet").unwrap();
    let other_network = ChainIdentity::Ethereum { genesis_validators_root: interlock_core::Digest([7; 32]) };
    let other_chain = ChainIdentity::Cometbft(ChainId::parse("chain-2").unwrap());
    for (chain, message) in [
        (other_chain, Slashable::Bft(vote(5, 1, 1))),
        (ChainIdentity::Tezos(chain_id()), Slashable::Bft(vote(5, 1, 1))),
        (other_network, Slashable::Ethereum(attestation(&network, 5, 1))),
    ] {
        let ours = Key::in_memory(secret(1), &chain);
        let permit = permit(ours.id(), &message.intent());
        let refused = ours.sign(Pending { key: ours.id(), message, serial: 0 }, permit).await;
        assert!(refused.unwrap_err().to_string().contains("another chain"), "{chain:?}");
    }
}

#[test]
fn an_earlier_request_cannot_take_back_the_mark_of_a_cosigner() {
    let ours = key(1);
    let disk = enrolled(&ours);
    let mut watermark = open(&disk, &ours);
    let earlier = watermark.begin(vote(5, 1, 1)).unwrap();
    watermark.begin_mark(Mark::from(&*vote(6, 1, 1))).unwrap();
    watermark.withdraw(earlier).unwrap();
    open(&disk.durable_copy(Path::new("/")), &ours).check(Mark::from(&*vote(6, 2, 1))).unwrap_err();
}

#[test]
fn a_key_prints_no_secret() {
    let printed = format!("{:?}", key(7));
    for secret in [hex::encode([7; 32]), format!("{:?}", [7_u8; 32])] {
        assert!(!printed.contains(&secret), "{printed}");
    }
}

#[test]
fn a_window_covers_only_heights_whose_end_is_on_disk() {
    let ours = key(1);
    let disk = enrolled(&ours);
    let mut watermark = open(&disk, &ours);
    let is_outside = |watermark: &mut Watermark, height| {
        matches!(watermark.begin_in_window(vote(height, 1, 1)), Err(LocalRefusal::OutsideWindow { .. }))
    };
    assert!(is_outside(&mut watermark, 1));
    Watermark::enter_window(&mut watermark, 5).unwrap();
    assert!(is_outside(&mut watermark, 6));
    watermark.begin_in_window(vote(5, 1, 1)).unwrap();
    watermark.leave_window();
    assert!(is_outside(&mut watermark, 5));
}

/// Removes any item. `None`: there is none.
fn take_any<T>(items: &mut Vec<T>, random: &mut SplitMix) -> Option<T> {
    (!items.is_empty()).then(|| items.swap_remove(random.below(items.len() as u64) as usize))
}

/// The promise of the gate. The caller keeps old proofs, uses them in any order, and ignores all errors.
#[tokio::test]
async fn no_order_of_calls_signs_two_payloads_at_one_position_or_one_that_the_disk_could_forget() {
    let ours = key(1);
    let mut signatures = 0;
    for seed in 0..300 {
        let mut random = SplitMix::new(seed);
        let disk = enrolled(&ours);
        let mut watermark = open(&disk, &ours);
        let mut held: Vec<(Pending, u64, u8)> = Vec::new();
        let mut made: Vec<Signed> = Vec::new();
        let mut blocks = BTreeMap::new();
        for step in 0..60 {
            let height = 1 + step / 12 + random.below(2);
            let block = 1 + random.below(2) as u8;
            let message = vote(height, block, 1);
            match random.below(16) {
                0..=3 => held.extend(watermark.begin(message).map(|pending| (pending, height, block))),
                4..=5 => {
                    held.extend(watermark.begin_in_window(message).map(|pending| (pending, height, block)))
                }
                6..=8 => {
                    drop(take_any(&mut held, &mut random).map(|(pending, ..)| watermark.withdraw(pending)))
                }
                9 => drop(Watermark::enter_window(&mut watermark, height)),
                10 => watermark.leave_window(),
                11 => take_any(&mut made, &mut random).iter().for_each(|signed| watermark.signed(signed)),
                12 if random.below(4) == 0 => {
                    disk.inject(Fault::from_now(Operation::SyncData, "watermark", FaultKind::Io));
                }
                12 => drop(watermark.write()),
                _ => {
                    let Some((pending, height, block)) = take_any(&mut held, &mut random) else { continue };
                    let permit = permit(ours.id(), &vote(height, block, 1).intent());
                    made.push(ours.sign(pending, permit).await.unwrap());
                    assert_eq!(*blocks.entry(height).or_insert(block), block, "seed {seed}");
                    signatures += 1;
                }
            }
            let after_power_cut = open(&disk.durable_copy(Path::new("/")), &ours);
            for (height, block) in &blocks {
                let conflict = Mark::from(&*vote(*height, 3 - block, 1));
                assert!(after_power_cut.check(conflict).is_err(), "seed {seed}, step {step}");
            }
        }
    }
    assert!(signatures > 500, "{signatures}");
}

fn attestation(network: &Network, target: u64, block: u8) -> SlashableMessage {
    let root = format!("0x{}", hex::encode([block; 32]));
    let fork =
        serde_json::json!({"previous_version": "0x00000000", "current_version": "0x00000000", "epoch": "0"});
    let network_root = format!("0x{}", hex::encode(network.genesis_validators_root().0));
    let request = serde_json::json!({
        "type": "ATTESTATION",
        "fork_info": {"fork": fork, "genesis_validators_root": network_root},
        "attestation": {
            "slot": (target * 32).to_string(), "index": "0", "beacon_block_root": root,
            "source": {"epoch": "0", "root": root}, "target": {"epoch": target.to_string(), "root": root},
        },
    });
    match SignRequest::parse(request.to_string().as_bytes(), network) {
        Ok(SignRequest::Slashable(message)) => message,
        other => panic!("{other:?}"),
    }
}

/// The same promise for a shared key. A key manager also adds the key again, with any history.
#[tokio::test]
async fn no_order_of_calls_signs_two_attestations_for_one_target_or_one_that_the_disk_could_forget() {
    let network = Network::named("mainnet").unwrap();
    let genesis_validators_root = network.genesis_validators_root();
    let ours = Key::in_memory(secret(1), &ChainIdentity::Ethereum { genesis_validators_root });
    let owner = validators::Owner {
        cluster: CLUSTER,
        signer: "alpha".parse().unwrap(),
        genesis_validators_root,
        clusters: Vec::new(),
    };
    let mut random = SplitMix::new(1);
    let disk = SimDisk::new();
    let root = Path::new("/");
    validators::Journal::create(&disk, root, &owner, &validators::Marks::new()).unwrap();
    let lock = Arc::new(disk.lock(Path::new("/lock")).unwrap());
    let opened = validators::Journal::open(Arc::new(disk.clone()), root, Arc::downgrade(&lock), start_writer);
    let watermarks = SharedWatermarks::from(opened.unwrap());
    assert!(watermarks.get(ours.id()).is_none(), "only an enrolled key has a watermark");
    watermarks.raise(ours.id(), Default::default()).await.unwrap();
    let on_disk = crate::watermark::read_watermarks(&disk, root).unwrap();
    assert_eq!(watermarks.enrolled(), [on_disk[0].key]);

    let mut held = Vec::new();
    let mut blocks = BTreeMap::new();
    for round in 0..60 {
        watermarks.raise(ours.id(), Default::default()).await.unwrap();
        let watermark = watermarks.get(ours.id()).unwrap();
        let mut locked = watermark.lock().await;
        for _ in 0..8 {
            let target = 1 + round / 2 + random.below(2);
            let block = 1 + random.below(2) as u8;
            let begun = locked.begin(attestation(&network, target, block)).await;
            held.extend(begun.map(|pending| (pending, target, block)));
            match (random.below(5), take_any(&mut held, &mut random)) {
                (0, Some((pending, target, block))) => {
                    let permit = permit(ours.id(), &attestation(&network, target, block).intent());
                    ours.sign(pending, permit).await.unwrap();
                    assert_eq!(*blocks.entry(target).or_insert(block), block, "round {round}");
                }
                (1..=3, Some((pending, ..))) => locked.withdraw(pending),
                (_, kept) => held.extend(kept),
            }
        }
        let durable = validators::read(&disk.durable_copy(root), root).unwrap()[&ours.id()];
        for (target, block) in &blocks {
            let conflict = attestation(&network, *target, 3 - block).ethereum_intent();
            assert!(validators::check(&durable, &conflict).is_err(), "round {round}");
        }
    }
    assert!(blocks.len() > 10, "{blocks:?}");
}

/// The bytes of a generic message are not parsed, so they could be a vote of any chain.
#[tokio::test]
async fn no_secret_signs_a_generic_message() {
    let generic = |bytes: &[u8]| {
        Arc::new(BftMessage::Generic(GenericMessage::new(chain_id(), [5, 0, 9], bytes.into())))
    };
    let message = generic(b"a vote");
    for key in [key(1), Key::in_memory(secret(1), &ChainIdentity::Generic(chain_id()))] {
        key.sign(pending(&key, &message), permit(key.id(), &message.intent())).await.unwrap_err();
    }
    let key = Key::in_program(*key(1).public_key(), chain_id());
    let sign = |bytes| key.sign(pending(&key, &generic(bytes)), permit(key.id(), &message.intent()));
    assert!(sign(b"a vote").await.unwrap().signature.is_empty());
    assert!(matches!(sign(b"another vote").await, Err(SignError::Payload { .. })));
}
