//! The record of a window must survive the conversion unchanged, and a missing part must be an error.

use super::*;
use interlock_core::cometbft::{Position, Step, Timestamp};
use interlock_core::{ClusterId, Holder, Incarnation, KeyId, Policy, SignerId};

fn cometbft_record() -> CometbftRecord {
    let position = Position { height: 9, round: 2, step: Step::Precommit };
    let content = Content { payload: Digest([3; 32]), timestamp: Timestamp { seconds: -5, nanos: 6 } };
    let by = Some(Locker { epoch: Epoch(4), node: NodeName::parse("node-a").unwrap() });
    CometbftRecord {
        floor_height: 7,
        last: Some(LastApproved { position, content: Some(content), pending: None }),
        lock: Some(Lock { height: 9, block: Digest([4; 32]), by }),
        vote: Some(BlockVote { height: 9, block: Digest([5; 32]) }),
    }
}

fn reserved(watermark: Watermark) -> Reserved {
    Reserved {
        cluster: ClusterId([1; 16]),
        key: KeyId([2; 32]),
        epoch: Epoch(3),
        up_to_height: 12,
        watermark,
        policy: Policy { max_jump_heights: 10, window_heights: 4, ..Policy::default() },
        at: LogPosition { log_index: 8, item: 0 },
        repeat: true,
        holder: Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([9; 16]) },
    }
}

#[test]
fn a_window_survives_the_wire_in_every_protocol_that_has_windows() {
    let at = LevelRound { level: 4, round: 2 };
    let full = cometbft_record();
    let imported = CometbftRecord {
        last: full.last.map(|last| LastApproved { content: None, ..last }),
        lock: full.lock.clone().map(|lock| Lock { by: None, ..lock }),
        ..full.clone()
    };
    let records = [
        Watermark::Cometbft(full),
        Watermark::Cometbft(imported),
        Watermark::Cometbft(CometbftRecord::new(0)),
        Watermark::Tezos(TezosRecord::default()),
        Watermark::Tezos(TezosRecord {
            floor_level: Some(0),
            block: Some(TezosMark { at, payload: Some(Digest([1; 32])) }),
            preattestation: None,
            attestation: Some(TezosMark { at, payload: None }),
        }),
        Watermark::Generic(GenericRecord::default()),
        Watermark::Generic(GenericRecord {
            floor_height: Some(1),
            newest: Some(GenericMark { position: [2, 0, 1], payload: Some(Digest([1; 32])) }),
        }),
        Watermark::Generic(GenericRecord {
            floor_height: None,
            newest: Some(GenericMark { position: [2, 0, 1], payload: None }),
        }),
    ];
    for record in records {
        let reserved = reserved(record);
        assert_eq!(reserved_from_wire(&reserved_to_wire(&reserved)), Ok(reserved));
    }
}

#[test]
fn an_absent_part_is_named_and_never_read_as_nothing() {
    type Break = fn(&mut v1::CometbftWatermark);
    let missing = |change: Break| {
        let mut record = cometbft_to_wire(&cometbft_record());
        change(&mut record);
        let wire = v1::Watermark { kind: Some(v1::watermark::Kind::Cometbft(record)) };
        match watermark_from_wire(Some(&wire)).unwrap_err() {
            ConversionError::Missing { field } => field,
            other => panic!("{other}"),
        }
    };
    assert_eq!(missing(|record| record.floor_height = None), "watermark.floor_height");
    assert_eq!(missing(|record| record.newest = None), "watermark.newest");
    assert_eq!(missing(|record| record.locked = None), "watermark.locked");
    assert_eq!(missing(|record| record.voted = None), "watermark.voted");
    fn newest(record: &mut v1::CometbftWatermark) -> &mut v1::CometbftApproval {
        let Some(v1::cometbft_watermark::Newest::Approval(approval)) = &mut record.newest else { panic!() };
        approval
    }
    assert_eq!(missing(|record| newest(record).timestamp = None), "watermark.timestamp");
    assert_eq!(missing(|record| newest(record).payload = None), "watermark.payload");
    assert_eq!(missing(|record| newest(record).position = None), "watermark.position");
    fn lock(record: &mut v1::CometbftWatermark) -> &mut v1::CometbftLock {
        let Some(v1::cometbft_watermark::Locked::Lock(lock)) = &mut record.locked else { panic!() };
        lock
    }
    assert_eq!(missing(|record| lock(record).epoch = None), "watermark.lock.epoch");
    assert_eq!(missing(|record| lock(record).node = None), "watermark.lock.node");

    assert!(watermark_from_wire(None).is_err());
    let mut wire = reserved_to_wire(&reserved(Watermark::Cometbft(cometbft_record())));
    wire.policy = None;
    assert_eq!(reserved_from_wire(&wire), Err(ConversionError::Missing { field: "policy" }));
    wire = reserved_to_wire(&reserved(Watermark::Ethereum(Default::default())));
    assert_eq!(reserved_from_wire(&wire), Err(ConversionError::Missing { field: "watermark" }));
}
