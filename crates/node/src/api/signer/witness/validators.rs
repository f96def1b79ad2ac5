//! Puts the standings and the duties of Ethereum validators into the log. Only news gets an entry.

use super::Call;
use crate::api::answer::no_verdict;
use crate::common::wall_clock::unix_ms;
use interlock_core::events::{EpochNote, Note};
use interlock_core::{KeyId, KeyRecord, KeyState, Protocol, State, Watermark};
use interlock_health::Standing;
use interlock_proto::{WITNESSED_MAX, epoch_from_wire, key_id, v1, validator_standing_from_wire};
use tonic::Status;

impl Call<'_> {
    pub(super) async fn standings(&self, report: &v1::StandingReport) -> Result<v1::WitnessResponse, Status> {
        let mut seen = Vec::new();
        for wire in &report.validators {
            let key = key_id(&wire.key_id)?;
            seen.extend(
                validator_standing_from_wire(wire.standing).map(|standing| (key, standing, wire.freeze)),
            );
        }
        self.shared.linearizable().await?;

        let mut answer = v1::WitnessResponse::default();
        let (mut notes, mut freezes) = (Vec::new(), Vec::new());
        self.shared.state.read(|applied| {
            let trail = applied.state.trail();
            answer.keeps_epochs = trail.is_some();
            for (key, standing, freeze) in seen {
                let Some(record) = self.validator(&applied.state, key).filter(|it| !is_retired(it)) else {
                    continue;
                };
                if freeze && standing == Standing::Slashed && record.state == KeyState::Active {
                    freezes.push(self.freeze(key, record, "two beacon nodes show that it is slashed"));
                }

                let Some(trail) = trail else { continue };
                if trail.chains.get(&key).and_then(|chain| chain.standing) != Some(standing) {
                    notes.push(Note::Standing(key, standing));
                }
                let next_epoch = trail.validators.get(&key).map(|account| account.next_epoch);
                answer.next_epoch = answer.next_epoch.into_iter().chain(next_epoch).min();
            }
        });

        // The slashing comes first, so that it names the incident.
        if !notes.is_empty() {
            self.shared.proposer.note(notes).await.map_err(no_verdict)?;
        }
        self.propose(freezes).await.map(|()| answer)
    }

    pub(super) async fn epoch(&self, report: &v1::EpochReport) -> Result<v1::WitnessResponse, Status> {
        let mut note = epoch_from_wire(report)?;
        check(&note, unix_ms().unwrap_or(0)).map_err(Status::invalid_argument)?;
        self.shared.linearizable().await?;

        let reported = std::mem::take(&mut note.validators);
        note.validators = self.shared.state.read(|applied| {
            let trail = applied.state.trail();
            let is_news =
                |key| trail.is_some_and(|it| it.validators.get(&key).is_none_or(|it| it.lacks(&note)));
            let is_served =
                |key| self.validator(&applied.state, key).is_some_and(|it| was_served(it, note.epoch));
            reported.into_iter().filter(|it| is_served(it.key) && is_news(it.key)).collect()
        });
        if !note.validators.is_empty() {
            self.shared.proposer.note(vec![Note::Epoch(note)]).await.map_err(no_verdict)?;
        }
        Ok(v1::WitnessResponse::default())
    }

    /// `None`: the signer has no such Ethereum key.
    fn validator<'a>(&self, state: &'a State, key: KeyId) -> Option<&'a KeyRecord> {
        let record = state.key(key).filter(|record| record.chain.protocol() == Protocol::Ethereum)?;
        record.is_registered(&self.signer).then_some(record)
    }
}

fn is_retired(record: &KeyRecord) -> bool {
    matches!(record.state, KeyState::Retired { .. })
}

/// The last epochs of a retired key are read after its retirement.
fn was_served(record: &KeyRecord, epoch: u64) -> bool {
    let Watermark::Ethereum(marks) = &record.watermark else { return false };
    !is_retired(record) || marks.attestation.is_some_and(|last| epoch <= last.target_epoch)
}

/// An epoch of the future would keep all earlier ones out of the account.
fn check(note: &EpochNote, now_ms: u64) -> Result<(), &'static str> {
    let clock = note.clock;
    let mut proposals = note.validators.iter().flat_map(|duties| &duties.proposals);
    if clock.epoch_ms == 0 || clock.slots_per_epoch == 0 || clock.start_ms(note.epoch) > now_ms {
        return Err(
            "the epoch has no length, or has not begun: check the clocks and the network of the signer",
        );
    }
    if proposals.clone().count() > WITNESSED_MAX || proposals.any(|it| clock.epoch_of(it.slot) != note.epoch)
    {
        return Err("give only the proposals of this epoch, at most 1000");
    }
    Ok(())
}
