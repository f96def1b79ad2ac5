//! Messages that a Tezos baker wants signed. There is no real chain. One byte represents each payload.

/// A chain ID as text, and as messages have it.
pub const CHAIN: (&str, [u8; 4]) = ("NetXdQprcVkpaWU", [0x7a, 0x06, 0xa7, 0x70]);
/// Name, address, public key and private key. It is a key of the tests of tzgo, <https://github.com/trilitech/tzgo>,
/// `tezos/key_test.go`.
pub const TZ1: [&str; 4] = [
    "tz1",
    "tz1LggX2HUdvJ1tF4Fvv8fjsrzLeW4Jr9t2Q",
    "edpkv45regue1bWtuHnCgLU8xWKLwa9qRqv4gimgJKro4LSc3C5VjV",
    "edsk4FTF78Qf1m2rykGpHqostAiq5gYW4YZEoGUSWBTJr2njsDHSnd",
];

/// A block header of this round.
#[must_use]
pub fn block(level: u32, round: u32, payload: u8) -> Vec<u8> {
    let item = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    let fitness =
        [item(&[2]), item(&level.to_be_bytes()), item(&[]), item(&[0xff; 4]), item(&round.to_be_bytes())]
            .concat();
    let (hash, time) = ([payload; 32], [0; 8]);
    let header =
        [&[0x11][..], &CHAIN.1, &level.to_be_bytes(), &[1], &hash, &time, &[4], &hash, &item(&fitness)];
    // The state, the payload, its round, the proof of work, no seed nonce, and the votes.
    [&header.concat()[..], &hash, &hash, &round.to_be_bytes(), &[0; 8], &[0], &[0]].concat()
}

/// The first vote of a round. Bakers with a tz4 key leave out the slot.
#[must_use]
pub fn preattestation(level: u32, round: u32, payload: u8, is_tz4: bool) -> Vec<u8> {
    vote(0x12, if is_tz4 { 40 } else { 20 }, level, round, payload, is_tz4)
}

/// The second vote of a round.
#[must_use]
pub fn attestation(level: u32, round: u32, payload: u8, is_tz4: bool) -> Vec<u8> {
    vote(0x13, if is_tz4 { 41 } else { 21 }, level, round, payload, is_tz4)
}

fn vote(kind: u8, contents: u8, level: u32, round: u32, payload: u8, is_tz4: bool) -> Vec<u8> {
    let slot: &[u8] = if is_tz4 { &[] } else { &[0, 7] };
    let (level, round, hash) = (level.to_be_bytes(), round.to_be_bytes(), [payload; 32]);
    [&[kind][..], &CHAIN.1, &[9; 32], &[contents], slot, &level, &round, &hash].concat()
}

/// A transfer of one tez.
#[must_use]
pub fn transfer() -> Vec<u8> {
    [&[0x03][..], &[9; 32], &[108, 0], &[1; 20], &[1, 1, 1, 0, 0xc0, 0x84, 0x3d], &[0; 22], &[0]].concat()
}
