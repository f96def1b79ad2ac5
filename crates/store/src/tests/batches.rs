//! Every node must read back each batch that a leader makes, also if many shared keys ask for the same payload.

use interlock_core::generic::GenericIntent;
use interlock_core::{
    Action, ClusterId, Command, Digest, Epoch, Holder, Incarnation, Intent, KeyId, Reason, SignerId,
};

use super::support::CLUSTER;
use crate::batch::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, Batch, BatchError};

fn approve(key: usize, payload: u8) -> Command {
    let holder = Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) };
    let intent = Intent::Generic(GenericIntent { position: [5, 0, 0], payload: Digest([payload; 32]) });
    let mut id = [0; 32];
    id[..size_of::<usize>()].copy_from_slice(&key.to_be_bytes());
    Command {
        cluster: CLUSTER,
        key: KeyId(id),
        action: Action::Approve { holder, epoch: Epoch::NONE, intent },
    }
}

fn front(commands: &mut Vec<Command>) -> Batch {
    Batch::of_front(commands, None).unwrap()
}

/// Makes batches of all commands, and checks what other nodes read. Returns the number of commands in each.
fn batch_sizes(commands: &[Command]) -> Vec<usize> {
    let (mut waiting, mut read, mut sizes) = (commands.to_vec(), Vec::new(), Vec::new());
    while !waiting.is_empty() {
        let batch = front(&mut waiting);
        let decoded = Batch::decode(batch.encoded()).unwrap();
        assert_eq!(decoded.commands().len(), batch.commands().len());
        read.extend_from_slice(decoded.commands());
        sizes.push(batch.commands().len());
    }
    assert_eq!(read.len(), commands.len());
    assert_eq!(read.iter().zip(commands).position(|(read, given)| read != given), None);
    sizes
}

#[test]
fn a_run_ends_where_its_batch_has_the_most_commands() {
    let commands: Vec<Command> =
        (0..BATCH_COMMANDS_MAX + 7).map(|key| approve(key, u8::from(key < 5))).collect();
    assert_eq!(batch_sizes(&commands), [BATCH_COMMANDS_MAX, 7]);
}

#[test]
fn a_run_that_does_not_fit_waits_for_the_next_batch() {
    let action =
        Action::Freeze { expected_version: 1, reason: Reason::parse(&"x".repeat(200)).unwrap(), note: None };
    let large = Command { action, ..approve(0, 0) };
    let fitting = BATCH_BYTES_MAX / front(&mut vec![large.clone()]).encoded().len();
    let mut commands = vec![large; fitting];
    commands.extend((0..1_000).map(|key| approve(key, 1)));
    assert_eq!(batch_sizes(&commands).len(), 2);
}

/// Otherwise, the leader would refuse the request for the other cluster, and the other nodes would approve it.
#[test]
fn the_same_request_for_another_cluster_or_process_is_no_part_of_a_run() {
    let elsewhere = Command { cluster: ClusterId([8; 16]), ..approve(2, 1) };
    let mut restarted = approve(4, 1);
    let Action::Approve { holder, .. } = &mut restarted.action else { unreachable!() };
    holder.incarnation = Incarnation([2; 16]);
    assert_eq!(batch_sizes(&[approve(1, 1), elsewhere, approve(3, 1), restarted, approve(5, 1)]), [5]);
}

#[test]
fn each_key_of_a_run_counts_as_a_command() {
    let full = front(&mut (0..BATCH_COMMANDS_MAX).map(|key| approve(key, 1)).collect());
    let one = front(&mut vec![approve(0, 2)]);
    // The second byte has the number of runs.
    let mut bytes = [full.encoded(), &one.encoded()[2..]].concat();
    bytes[1] += 1;
    let too_many = BatchError::TooMany { count: BATCH_COMMANDS_MAX + 1, limit: BATCH_COMMANDS_MAX };
    assert_eq!(Batch::decode(&bytes).map(drop), Err(too_many));
}
