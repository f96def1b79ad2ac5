//! The record of a key, for tests of pure decisions.

use interlock_core::cometbft::CometbftRecord;
use interlock_core::{
    ChainId, ChainIdentity, Epoch, Holder, Incarnation, KeyName, KeyRecord, KeyState, Policy, PublicKey,
    SignerId, Watermark,
};

pub(crate) fn holder(name: &str) -> Holder {
    Holder { signer: SignerId::parse(name).unwrap(), incarnation: Incarnation([1; 16]) }
}

/// A CometBFT key of alpha and beta. beta has its lease.
pub(crate) fn record(state: KeyState) -> KeyRecord {
    KeyRecord {
        name: KeyName::parse("val").unwrap(),
        chain: ChainIdentity::Cometbft(ChainId::parse("c").unwrap()).into(),
        public_key: PublicKey::new(&[1; 32]).unwrap(),
        state,
        policy: Policy::default(),
        signers: [SignerId::parse("alpha").unwrap(), SignerId::parse("beta").unwrap()].into(),
        epoch: Epoch(5),
        holder: Some(holder("beta")),
        version: 1,
        watermark: Watermark::Cometbft(CometbftRecord::new(0)),
        window_height: None,
        automation_paused: None,
        unused: None,
        removed_version: None,
        old_history: None,
        shares: None,
        is_starting: false,
        freezes_by_default: false,
        explained_height: None,
        freeze_note: None,
        team_name: None,
        wait_skipped_version: None,
        primary: None,
    }
}
