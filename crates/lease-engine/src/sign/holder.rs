//! A standby answers its validator node with the signature that the holder made for the same message.
//!
//! This process signs nothing here, so it needs no approval. It does not matter whether the key was frozen or retired
//! meanwhile, because the signature exists already.
//!
//! Why this cannot cause a double sign (S1): the signature has left the holder already. The standby returns it only if
//! it verifies with the validator's public key, over exactly the bytes that this node wants signed. For a vote, these
//! are the node's own bytes with the holder's timestamp, as for a repeated request. For a proposal, every byte is
//! equal. So a vote for another block gets nothing, and this signer need not trust guard nodes or other signers.
//!
//! The local watermark is checked, as for every signature that leaves this signer (S7). It is not raised, because it
//! records what this signer signed. The guard cluster records the rest.
//!
//! A precommit for a block needs a second signature, over the vote extension that this node made. The holder's
//! signature fits only if both nodes made the same extension. If anything does not fit, the request is handled like any
//! request to a standby.

use super::Refused;
use super::leased::{LeasedSigner, SignRequest, SignatureFound};
use interlock_client::KeyView;
use interlock_gate::SchemeKey;
use interlock_messages::BftMessage;
use interlock_proto::HolderSignature;

impl LeasedSigner {
    /// Waits for the holder's signature of this message. Never returns if that signature does not fit, or while this
    /// process itself holds the lease.
    pub(super) async fn pass_on(&self, asked: &SignRequest) -> Result<SignatureFound, Refused> {
        let mut view = self.view.clone();
        let position = asked.mark.position;
        let of_another = |view: &Option<KeyView>| {
            let view = view.as_ref().filter(|view| view.holder.as_ref() != Some(&self.me))?;
            view.signatures.at(position).cloned()
        };
        let made = view.wait_for(|view| of_another(view).is_some()).await.ok().and_then(|it| of_another(&it));
        let Some(made) = made else { return std::future::pending().await };
        let Some(signature) = fitting(made, &asked.message, self.key.public_key()) else {
            tracing::debug!(key = %self.name, %position, "the holder signed another message");
            return std::future::pending().await;
        };
        self.state.lock().await.watermark.check(asked.mark)?;
        tracing::debug!(key = %self.name, %position, "returned the signature of the holder");
        Ok(SignatureFound { signature, is_own: false })
    }
}

/// Reduces the holder's signature to the parts that this message needs. `None`: a part does not fit.
fn fitting(mut made: HolderSignature, message: &BftMessage, key: &SchemeKey) -> Option<HolderSignature> {
    let is_by_key = |bytes: &[u8], signature: &[u8]| key.verify(bytes, signature);
    let fits = is_by_key(&message.sign_bytes(made.timestamp), &made.signature);
    let extensions = message.extensions();
    if extensions.is_empty() {
        // A node panics if it gets an extension signature that it did not request.
        made.extension_signature.clear();
    }

    // All signatures of a CometBFT key have the same length.
    let mut signatures = made.extension_signature.chunks(made.signature.len().max(1));
    let fits_extensions = extensions
        .iter()
        .all(|extension| is_by_key(extension.as_bytes(), signatures.next().unwrap_or_default()));
    (fits && fits_extensions && signatures.next().is_none()).then_some(made)
}

#[cfg(test)]
#[path = "holder_tests.rs"]
mod tests;
