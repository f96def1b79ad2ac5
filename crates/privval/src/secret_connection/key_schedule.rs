//! Derives two frame keys and a challenge from a Diffie-Hellman secret, with pure functions.

use hkdf::Hkdf;
use merlin::Transcript;
use sha2::Sha256;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

const HKDF_INFO: &[u8] = b"TENDERMINT_SECRET_CONNECTION_KEY_AND_CHALLENGE_GEN";
const TRANSCRIPT_LABEL: &[u8] = b"TENDERMINT_SECRET_CONNECTION_TRANSCRIPT_HASH";

/// One key per direction. They are erased when this is dropped.
#[derive(Zeroize, ZeroizeOnDrop)]
pub(super) struct FrameKeys {
    /// Opens frames from the other side.
    pub(super) recv: [u8; 32],
    /// Seals what we send.
    pub(super) send: [u8; 32],
}

/// Derives the frame keys. The first half of the 64 bytes is for the direction towards the side with the lower
/// ephemeral key.
pub(super) fn frame_keys(shared_secret: &[u8; 32], local_is_lower: bool) -> FrameKeys {
    let mut halves = Zeroizing::new([[0; 32]; 2]);
    Hkdf::<Sha256>::new(None, shared_secret)
        .expand(HKDF_INFO, halves.as_flattened_mut())
        .expect("64 bytes are far below what HKDF-SHA256 can give (8160)");
    if !local_is_lower {
        halves.reverse();
    }
    FrameKeys { recv: halves[0], send: halves[1] }
}

/// The 32 bytes that each side signs with its identity key. They depend on both ephemeral keys and the secret.
pub(super) fn challenge(lower: &[u8; 32], upper: &[u8; 32], shared_secret: &[u8; 32]) -> [u8; 32] {
    let mut transcript = Transcript::new(TRANSCRIPT_LABEL);
    transcript.append_message(b"EPHEMERAL_LOWER_PUBLIC_KEY", lower);
    transcript.append_message(b"EPHEMERAL_UPPER_PUBLIC_KEY", upper);
    transcript.append_message(b"DH_SECRET", shared_secret);
    let mut challenge = [0; 32];
    transcript.challenge_bytes(b"SECRET_CONNECTION_MAC", &mut challenge);
    challenge
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_testkit::software::outside_vectors;

    fn array(hex_text: &str) -> [u8; 32] {
        hex::decode(hex_text).unwrap().try_into().unwrap()
    }

    /// Calculated step by step from RFC 5869, using only HMAC-SHA256, for the secret 01 02 ... 20.
    #[test]
    fn own_vector() {
        let secret: [u8; 32] = std::array::from_fn(|index| index as u8 + 1);
        let first = array("2a88f7286009ba607f984c91225ed376ca5a14ad0c86cd738fdfcb0cab3b175f");
        let second = array("281ef86b35688751289be46708c05826a4f3fc99cdafc97f7fb86edf9c3b9ab7");
        let lower = frame_keys(&secret, true);
        assert_eq!((lower.recv, lower.send), (first, second));
        let upper = frame_keys(&secret, false);
        assert_eq!((upper.recv, upper.send), (second, first));
    }

    /// The golden file of CometBFT's own tests: secret, "local is lower", receive key, send key, legacy challenge.
    #[test]
    #[ignore = "reads test vectors outside the repository"]
    fn upstream_golden_file() {
        let Some(path) = outside_vectors("secret_connection_kdf.csv") else { return };
        let text = std::fs::read_to_string(path).unwrap();
        for line in text.lines() {
            let columns: Vec<&str> = line.split(',').collect();
            let keys = frame_keys(&array(columns[0]), columns[1].parse().unwrap());
            assert_eq!((keys.recv, keys.send), (array(columns[2]), array(columns[3])));
        }
        assert_eq!(text.lines().count(), 32, "the golden file has 32 rows");
    }

    #[test]
    fn the_challenge_depends_on_every_input() {
        let base = challenge(&[1; 32], &[2; 32], &[3; 32]);
        assert_ne!(base, challenge(&[9; 32], &[2; 32], &[3; 32]));
        assert_ne!(base, challenge(&[1; 32], &[9; 32], &[3; 32]));
        assert_ne!(base, challenge(&[1; 32], &[2; 32], &[9; 32]));
    }
}
