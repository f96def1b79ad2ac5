//! Text forms of keys, signatures and chain IDs: Base58 with a checksum. The prefix bytes make the text begin with a
//! name of its type.

use zeroize::Zeroizing;

/// Chain IDs begin with `Net`.
const CHAIN_ID: &[u8] = &[87, 82, 0];

pub(super) fn encode(prefix: &[u8], bytes: &[u8]) -> String {
    bs58::encode([prefix, bytes].concat()).with_check().into_string()
}

/// Returns the bytes after the prefix. `None`: it is not such a text.
pub(super) fn decode(prefix: &[u8], text: &str, length: usize) -> Option<Zeroizing<Vec<u8>>> {
    // The text may be a private key.
    let bytes = Zeroizing::new(bs58::decode(text).with_check(None).into_vec().ok()?);
    let bytes = bytes.strip_prefix(prefix)?;
    (bytes.len() == length).then(|| Zeroizing::new(bytes.to_vec()))
}

/// Parses a chain ID such as `NetXdQprcVkpaWU`, which messages have as four bytes.
pub fn parse_chain_id(text: &str) -> Option<[u8; 4]> {
    decode(CHAIN_ID, text, 4)?.as_slice().try_into().ok()
}

pub fn format_chain_id(id: [u8; 4]) -> String {
    encode(CHAIN_ID, &id)
}
