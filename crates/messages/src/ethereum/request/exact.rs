//! The message behind a signing root, field by field. Programs outside the signer use it to check what was signed.

use super::{BLOCK_HEADER, Danger, Header, Kind, Message, Network, Path, RequestError, Shape};

/// The fields of an attestation with their lengths, in the order of SSZ.
const ATTESTATION: [(Path, usize); 7] = [
    (&["slot"], 8),
    (&["index"], 8),
    (&["beacon_block_root"], 32),
    (&["source", "epoch"], 8),
    (&["source", "root"], 32),
    (&["target", "epoch"], 8),
    (&["target", "root"], 32),
];

/// The fields of a block header, likewise.
const HEADER: [(Path, usize); 5] = [
    (&["slot"], 8),
    (&["proposer_index"], 8),
    (&["parent_root"], 32),
    (&["state_root"], 32),
    (&["body_root"], 32),
];

/// The fields of a whole block. Its header has the root of its body.
const BLOCK: [(Path, usize); 5] = [HEADER[0], HEADER[1], HEADER[2], HEADER[3], (&["body"], 32)];

/// Returns the domain (32 bytes), followed by the object in SSZ: the data of an attestation, or the header of a block.
/// `None`: it is any other message. This reads the body again, so normal requests do not pay for it.
pub fn exact_message(body: &[u8], network: &Network) -> Result<Option<Vec<u8>>, RequestError> {
    let header = Header::read(body)?;
    let message = Message::new(body, network, &header)?;
    let exact = match (&message.form.danger, &message.form.shape) {
        (Danger::None | Danger::Exit | Danger::Deposit | Danger::Fees(_), _) => return Ok(None),
        (Danger::Attestation, Shape::Plain(kind)) => message.exact(None, kind, ATTESTATION),
        (_, Shape::Plain(kind)) => message.exact(None, kind, BLOCK),
        _ => {
            let (inner, kind) = message.block()?;
            message.exact(Some(inner), kind, if inner == BLOCK_HEADER { HEADER } else { BLOCK })
        }
    };
    exact.map(Some)
}

impl Message<'_> {
    fn exact<const FIELDS: usize>(
        &self,
        inner: Option<&'static str>,
        kind: &'static Kind,
        fields: [(Path, usize); FIELDS],
    ) -> Result<Vec<u8>, RequestError> {
        let (_, [moment]) = self.leaves(inner, kind, [self.form.version.path()])?;
        let (_, leaves) = self.leaves(inner, kind, fields.map(|(path, _)| path))?;
        let mut exact = self.domain(moment)?.to_vec();
        for (leaf, (_, length)) in leaves.into_iter().zip(fields) {
            exact.extend_from_slice(&self.found(leaf)?[..length]);
        }
        Ok(exact)
    }
}
