//! The work of a guard node for each approval, without network and disk: encode, decode as a follower, apply.
//!
//! `hot_path APPROVALS`: `cargo xtask bench gate` runs this and counts its instructions under callgrind. Commands are
//! sent in batches of ten.
#![allow(clippy::unwrap_used, reason = "a measurement, not a product")]

use interlock_core::command::AddKey;
use interlock_core::generic::{GenericClaim, GenericIntent};
use interlock_core::{
    Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Digest, Epoch, Holder, Incarnation, Intent,
    KeyId, KeyName, LogPosition, Policy, PublicKey, Reason, SignerId, State, Verdict,
};
use interlock_store::codec::{decode_entry, encode_entry};
use interlock_store::{Batch, Entry, LeaderId, LogId, Payload};

const CLUSTER: ClusterId = ClusterId([7; 16]);
const KEYS: u64 = 100;
const BATCH: u64 = 10;

fn holder() -> Holder {
    Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) }
}

fn chain() -> ChainIdentity {
    ChainIdentity::Generic(ChainId::parse("bench").unwrap())
}

fn public_key(number: u64) -> PublicKey {
    PublicKey::new(&[&number.to_be_bytes()[..], &[9; 24]].concat()).unwrap()
}

fn add(state: &mut State, number: u64) -> KeyId {
    let key = KeyId::of(&chain(), &public_key(number));
    let add = AddKey {
        name: KeyName::parse(&format!("k{number}")).unwrap(),
        chain: chain(),
        public_key: public_key(number),
        policy: Policy::default(),
        signers: vec![SignerId::parse("alpha").unwrap()],
        claim: Claim::Generic(GenericClaim::default()),
        removed_version: None,
        old_cluster: None,
    };
    let reason = Reason::parse("bench").unwrap();
    let handover =
        Action::Handover { expected_epoch: Epoch(0), to: holder(), reason, grounds: None, cause: None };
    for (item, action) in [Action::AddKey(add), handover].into_iter().enumerate() {
        let at = LogPosition { log_index: number + 1, item: item as u32 };
        let verdict = state.apply(at, &Command { cluster: CLUSTER, key, action });
        assert!(!matches!(verdict, Verdict::Denied(_)), "{verdict:?}");
    }
    key
}

fn approve(key: KeyId, position: u64) -> Command {
    let intent = Intent::Generic(GenericIntent { position: [position, 0, 0], payload: Digest([3; 32]) });
    Command { cluster: CLUSTER, key, action: Action::Approve { holder: holder(), epoch: Epoch(1), intent } }
}

fn main() {
    let approvals: u64 = std::env::args().nth(1).expect("usage: hot_path APPROVALS").parse().unwrap();
    let mut state = State::genesis(CLUSTER);
    let keys: Vec<KeyId> = (0..KEYS).map(|number| add(&mut state, number)).collect();
    for entry in 0..approvals / BATCH {
        let commands = (0..BATCH).map(|item| {
            let number = entry * BATCH + item;
            approve(keys[(number % KEYS) as usize], number / KEYS + 1)
        });
        let batch = Batch::new(commands.collect()).unwrap();
        let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, KEYS + 1 + entry);
        let bytes = encode_entry(&Entry { log_id, payload: Payload::Normal(batch) });
        let Payload::Normal(batch) = decode_entry(&bytes).unwrap().payload else { panic!("a batch") };
        for (item, command) in (0_u32..).zip(batch.commands()) {
            let verdict = state.apply(LogPosition { log_index: log_id.index, item }, command);
            assert!(matches!(verdict, Verdict::Approved(_)), "{verdict:?}");
        }
    }
}
