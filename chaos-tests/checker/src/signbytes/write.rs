//! Writes bytes for the parsers in this folder. Simulations and tests need messages to sign.

fn varint(mut value: u64, bytes: &mut Vec<u8>) {
    while value >= 0x80 {
        bytes.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

fn bytes(tag: u8, value: &[u8], body: &mut Vec<u8>) {
    body.push(tag);
    varint(value.len() as u64, body);
    body.extend_from_slice(value);
}

/// Omitted if it is zero, as usual in this encoding.
fn fixed(tag: u8, value: i64, body: &mut Vec<u8>) {
    if value != 0 {
        body.push(tag);
        body.extend_from_slice(&value.to_le_bytes());
    }
}

fn text(tag: u8, value: &str, body: &mut Vec<u8>) {
    if !value.is_empty() {
        bytes(tag, value.as_bytes(), body);
    }
}

fn delimited(body: &[u8]) -> Vec<u8> {
    let mut whole = Vec::with_capacity(body.len() + 2);
    varint(body.len() as u64, &mut whole);
    whole.extend_from_slice(body);
    whole
}

fn timestamp(seconds: u64) -> Vec<u8> {
    let mut body = Vec::new();
    if seconds != 0 {
        body.push(0x08);
        varint(seconds, &mut body);
    }
    body
}

/// A canonical block ID with these bytes as its hash.
fn block_id(hash: &[u8]) -> Vec<u8> {
    let mut id = Vec::new();
    bytes(0x0a, hash, &mut id);
    bytes(0x12, &[0x08, 1], &mut id);
    id
}

/// Sign bytes of a CometBFT vote: `kind` 1 is a prevote, 2 a precommit. Without a block, it is a vote for nil.
#[must_use]
pub fn vote(chain: &str, kind: u8, height: i64, round: i64, block: Option<&[u8]>, seconds: u64) -> Vec<u8> {
    let mut body = vec![0x08, kind];
    fixed(0x11, height, &mut body);
    fixed(0x19, round, &mut body);
    if let Some(hash) = block {
        bytes(0x22, &block_id(hash), &mut body);
    }
    bytes(0x2a, &timestamp(seconds), &mut body);
    text(0x32, chain, &mut body);
    delimited(&body)
}

/// Sign bytes of a CometBFT proposal without a proof of lock: its round is -1, a varint of ten bytes.
#[must_use]
pub fn proposal(chain: &str, height: i64, round: i64, block: &[u8], seconds: u64) -> Vec<u8> {
    let mut body = vec![0x08, 32];
    fixed(0x11, height, &mut body);
    fixed(0x19, round, &mut body);
    body.push(0x20);
    varint(u64::MAX, &mut body);
    bytes(0x2a, &block_id(block), &mut body);
    bytes(0x32, &timestamp(seconds), &mut body);
    text(0x3a, chain, &mut body);
    delimited(&body)
}

/// Sign bytes of a CometBFT vote extension.
#[must_use]
pub fn extension(chain: &str, content: &[u8], height: i64, round: i64) -> Vec<u8> {
    let mut body = Vec::new();
    if !content.is_empty() {
        bytes(0x0a, content, &mut body);
    }
    fixed(0x11, height, &mut body);
    fixed(0x19, round, &mut body);
    text(0x22, chain, &mut body);
    delimited(&body)
}

/// An Ethereum block at this slot, with the proposer's domain. `body` distinguishes blocks at one slot.
#[must_use]
pub fn block(slot: u64, body: u8) -> Vec<u8> {
    let mut message = vec![0; 32];
    message.extend_from_slice(&slot.to_le_bytes());
    message.extend_from_slice(&[0; 8 + 32 + 32]);
    message.extend_from_slice(&[body; 32]);
    message
}

/// An Ethereum attestation, with the attester's domain. `head` distinguishes attestations with the same epochs.
#[must_use]
pub fn attestation(source_epoch: u64, target_epoch: u64, head: u8) -> Vec<u8> {
    let mut message = vec![0; 32];
    message[0] = 1;
    message.extend_from_slice(&(target_epoch * 32).to_le_bytes());
    message.extend_from_slice(&[0; 8]);
    message.extend_from_slice(&[head; 32]);
    for epoch in [source_epoch, target_epoch] {
        message.extend_from_slice(&epoch.to_le_bytes());
        message.extend_from_slice(&[9; 32]);
    }
    message
}
