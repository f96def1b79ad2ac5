//! The account of Ethereum validators fits into its budget.

use interlock_core::events::{self, Absence, EpochClock, EpochNote, Note, Stamp, ValidatorDuties};
use interlock_core::{ClusterId, KeyId, State};
use sha2::{Digest as _, Sha256};

const MAINNET: EpochClock =
    EpochClock { genesis_seconds: 1_606_824_023, epoch_ms: 384_000, slots_per_epoch: 32 };
const KEYS: u32 = 1_000;
const EPOCHS_OF_A_DAY: u64 = 225;

#[test]
fn four_hundred_days_of_50_000_validators_with_one_percent_of_misses_fit_into_a_gigabyte() {
    let keys: Vec<KeyId> =
        (0..KEYS).map(|number| KeyId(Sha256::digest(number.to_le_bytes()).into())).collect();
    let mut state = State::genesis(ClusterId([1; 16]));
    let (mut bytes, mut dice) = (0, 1_u64);
    let mut duties = |key: &KeyId| {
        dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let absence = (dice >> 33).is_multiple_of(100).then_some(Absence::Missed);
        ValidatorDuties { key: *key, absence, proposals: Vec::new() }
    };

    let first = MAINNET.epochs_in(&(0..20_800 * events::DAY_MS)).end;
    for epoch in first..=first + EPOCHS_OF_A_DAY {
        let validators = keys.iter().map(&mut duties).collect();
        let notes = vec![Note::Epoch(EpochNote { clock: MAINNET, epoch, has_proposals: true, validators })];
        let stamp = Stamp { unix_ms: MAINNET.start_ms(epoch), author: None, notes };
        let recorded = state.record(epoch, Some(&stamp), &[], &[]);
        bytes += recorded.events.iter().map(|event| events::to_bytes(event).len()).sum::<usize>();
    }

    let megabytes = bytes * 50 * 400 / 1_000_000;
    println!("{megabytes} MB");
    assert!((300..700).contains(&megabytes), "{megabytes} MB");
}
