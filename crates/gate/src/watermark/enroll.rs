//! Creates a local watermark, and changes it when an operator enrolls its signer again. Nothing is signed meanwhile.

use super::file::{RECORD_MAX_BYTES, Record, Votes};
use super::{Mark, Watermark, WatermarkError, path_of};
use interlock_core::local_history::add_cluster;
use interlock_core::{ChainId, ClusterId, KeyId, KeyName, Position, Protocol, SignerId};
use interlock_disk::{Disk, RecordError, RecordFile};
use std::path::Path;

/// What the guard cluster knows about a key. Enrollment creates the local watermark from it.
#[derive(Debug, Clone)]
pub struct NewWatermark {
    /// The signer that uses this watermark.
    pub signer: SignerId,
    pub cluster: ClusterId,
    pub key: KeyId,
    pub floor_height: u64,
    /// The newest position that the guard cluster approved. It counts as signed.
    pub approved: Option<Mark>,
    /// For Tezos, each kind of message advances independently of the others.
    pub protocol: Protocol,
}

/// How far a local watermark is above the record of a guard cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excess {
    /// This position may have been signed.
    Position(Position),
    /// Any message up to and including this height may have been signed.
    Height(u64),
}

impl Watermark {
    /// Creates the file. Only enrollment does this.
    pub fn create(
        disk: &dyn Disk,
        state_dir: &Path,
        name: &KeyName,
        new_watermark: NewWatermark,
    ) -> Result<(), WatermarkError> {
        Self::create_at(disk, &path_of(state_dir, name), name, new_watermark)
    }

    pub fn create_at(
        disk: &dyn Disk,
        path: &Path,
        name: &KeyName,
        new_watermark: NewWatermark,
    ) -> Result<(), WatermarkError> {
        let NewWatermark { signer, cluster, key, floor_height, approved, protocol } = new_watermark;
        let by_kind = protocol == Protocol::Tezos;
        let pending = None;
        let window_height = None;
        let signer = Some(signer);
        // The first start writes the chain ID.
        let signed = approved;
        let chain_id = None;
        let may_have_signed_height = Some(0);
        let record = Record {
            cluster,
            key,
            floor_height,
            signed,
            pending,
            window_height,
            signer,
            chain_id,
            may_have_signed_height,
            votes: by_kind.then(Votes::default),
            is_generic: (protocol == Protocol::Generic).then_some(true),
            clusters: vec![cluster],
        };
        let (version, bytes) = record.encode();
        match RecordFile::create(disk, path, version, &bytes, RECORD_MAX_BYTES) {
            Ok(_) => Ok(()),
            Err(RecordError::Exists { path }) => Err(WatermarkError::Exists { key: name.clone(), path }),
            Err(source) => Err(WatermarkError::Unusable { key: name.clone(), source }),
        }
    }

    /// Writes the signer and the chain into the file, if it does not have them. Reasons: an older release wrote the
    /// file, or the directory belonged to another signer.
    pub fn belong_to(
        &mut self,
        name: &KeyName,
        signer: &SignerId,
        chain_id: &ChainId,
    ) -> Result<(), WatermarkError> {
        let signer = Some(signer.clone());
        let chain_id = Some(chain_id.clone());
        if self.record.signer == signer && self.record.chain_id == chain_id {
            return Ok(());
        }
        let record = Record { signer, chain_id, ..self.record.clone() };
        self.replace(name, record)
    }

    fn replace(&mut self, name: &KeyName, record: Record) -> Result<(), WatermarkError> {
        let (version, bytes) = record.encode();
        let written = self.durable.lock().upgrade(version, &bytes);
        written.map_err(|source| WatermarkError::Unusable { key: name.clone(), source })?;
        self.record = record;
        Ok(())
    }

    /// Pins another cluster, because an operator said that the guard cluster was restored. What this signer signed, or
    /// may have signed, stays. It learns the newest signature from the new cluster (S4), but no floor: an operator has
    /// stated that floor, and a new restore must be able to correct it.
    pub fn repin(&mut self, name: &KeyName, new_watermark: NewWatermark) -> Result<(), WatermarkError> {
        let mut record = self.record.clone();
        // The new cluster may not know what the old one knew, and its newest position may replace a signature below. So
        // this height is kept separately.
        record.may_have_signed_height = Some(self.reach_height());
        add_cluster(&mut record.clusters, record.cluster);
        add_cluster(&mut record.clusters, new_watermark.cluster);
        record.cluster = new_watermark.cluster;
        record.signer = Some(new_watermark.signer);
        if let Some(approved) = new_watermark.approved.filter(|mark| mark.payload != Mark::NO_PAYLOAD)
            && record.signed.is_none_or(|signed| approved.exact() > signed.exact())
        {
            record.signed = Some(approved);
        }
        self.replace(name, record)
    }

    /// How far this watermark is above `guard`, the record of a guard cluster. `None`: that cluster excludes all that
    /// this signer may have signed, or learned from a guard cluster.
    pub fn excess(&self, guard: &NewWatermark) -> Option<Excess> {
        let floor_height = self.record.floor_height;
        if self.record.votes.is_some() {
            // The guard cluster has a position for each kind. Its floor here is above all of them.
            return (self.reach_height() > guard.floor_height).then_some(Excess::Height(self.reach_height()));
        }
        let approved = guard.approved;
        let newest = self.record.all_marks().max_by_key(Mark::exact).filter(|newest| {
            newest.position.height > guard.floor_height
                && approved.is_none_or(|at| at.exact() < newest.exact())
        });
        // Our floor may cover signatures of other signers. If the guard cluster does not have that floor, it does not
        // exclude them.
        let is_floor_known = floor_height <= guard.floor_height
            || approved.is_some_and(|at| at.position.height > floor_height);
        match newest {
            Some(newest) if newest.position.height > floor_height => Some(Excess::Position(newest.exact())),
            _ => (!is_floor_known).then_some(Excess::Height(floor_height)),
        }
    }

    /// Resets the watermark of a key that was removed before its first approval, and then added again. `false`: this
    /// signer signed with the key, or may have, so nothing changes.
    pub fn begin_again(
        &mut self,
        name: &KeyName,
        new_watermark: NewWatermark,
    ) -> Result<bool, WatermarkError> {
        let NewWatermark { signer, cluster, key, floor_height, approved, protocol } = new_watermark;
        let by_kind = protocol == Protocol::Tezos;
        let Record { signed, pending, .. } = self.record;
        if by_kind && self.record.all_marks().next().is_some() {
            return Ok(false);
        }
        let signature = signed.filter(|mark| mark.payload != Mark::NO_PAYLOAD);
        if pending.is_some() || (signature.is_some() && signature != approved) {
            return Ok(false);
        }
        let may_have_signed = self.record.may_have_signed_height.unwrap_or_else(|| self.reach_height());
        let below_approved = approved.map_or(0, |mark| mark.position.height.saturating_sub(1));
        if floor_height.max(below_approved) < may_have_signed {
            return Ok(false);
        }
        let record = Record {
            cluster,
            key,
            floor_height,
            signed: approved,
            pending: None,
            window_height: None,
            signer: Some(signer),
            chain_id: self.record.chain_id.clone(),
            may_have_signed_height: Some(may_have_signed),
            votes: by_kind.then(Votes::default),
            is_generic: self.record.is_generic,
            clusters: self.record.clusters.clone(),
        };
        self.replace(name, record)?;
        Ok(true)
    }
}
