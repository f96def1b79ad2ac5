//! The check of the liveness invariant in every state: if all faults ended now, could a later height be signed?
//!
//! It tries this on a copy of the world. An operator ends a freeze or a quarantine. Then each process in turn gets a
//! new lease and requests the next height, which its local watermark and the cluster must allow.

use crate::behaviour::GuardModel;
use crate::cluster::apply;
use crate::local::{Local, Mark};
use crate::plant::Plant;
use crate::protocol::{Chain, attestation, block, generic, vote};
use crate::setting::{cluster_id, holder, reason};

use crate::memo::Page;
use crate::world::{Who, World};
use interlock_core::cometbft::Step;
use interlock_core::{Action, Approval, Approved, Command, Epoch, Intent, KeyRecord, KeyState, Verdict};
use std::sync::Arc;

/// Whether no payload that was approved but never signed blocks later ones.
pub(crate) fn nothing_blocks(model: &GuardModel, world: &World) -> bool {
    let keys = (0_u8..).zip(&model.tables.key_ids).filter(|(key, _)| world.ghost.added >> key & 1 == 1);
    keys.into_iter().all(|(key, _)| {
        let processes = world.processes.iter().filter(|process| process.cluster == world.cluster);
        let able = processes.filter_map(|process| {
            let local = process.seats[usize::from(key)].local.as_ref()?;
            Some((process.who, local))
        });
        able.into_iter().all(|(who, local)| can_go_on(model, world, (who, key), local))
    })
}

struct Probe<'a> {
    model: &'a GuardModel,
    world: &'a World,
    book: Arc<Page>,
    key: u8,
}

impl Probe<'_> {
    fn apply(&mut self, action: Action) -> Verdict {
        let key = self.model.tables.key_ids[usize::from(self.key)];
        let command = Command { cluster: cluster_id(self.world.cluster), key, action };
        apply(self.model, &mut self.book, &command, self.world.signed())
    }

    fn record(&self) -> Option<&KeyRecord> {
        self.book.key(self.model.tables.key_ids[usize::from(self.key)])
    }

    /// Unfreezes the key and lifts its quarantine, as an operator would.
    fn activate(&mut self) -> Option<()> {
        let version = self.record()?.version;
        self.apply(Action::Unfreeze { expected_version: version, reason: reason() });
        if self.record()?.old_history.is_some() && self.record()?.state != KeyState::Active {
            let (expected_version, height) = (self.record()?.version, self.record()?.reach_height() + 1);
            let claim = self.model.setting.chain.floor(height);
            self.apply(Action::Import { expected_version, claim, jump_confirmed: true, reason: reason() });
        }
        let version = self.record()?.version;
        let (expected_version, attestation) = (version, reason());
        let lift = Action::LiftQuarantine {
            expected_version,
            attestation,
            never_in_old_cluster: false,
            lost_signers: self.record()?.signers.to_vec(),
        };
        self.apply(lift);
        (self.record()?.state == KeyState::Active).then_some(())
    }

    /// The process releases its leases, then gets a new one. A shared key has none.
    fn lease(&mut self, who: Who) -> Option<u64> {
        if self.record()?.policy.shared {
            return Some(0);
        }
        let me = holder(who);
        let epoch = self.record()?.epoch;
        if self.record()?.holder.as_ref() == Some(&me) {
            self.apply(Action::Release { holder: me.clone(), epoch, give_back: None });
        }
        match self.apply(Action::Handover {
            expected_epoch: epoch,
            to: me,
            reason: reason(),
            grounds: None,
            cause: None,
        }) {
            Verdict::Granted(grant) => Some(grant.epoch.0),
            _ => None,
        }
    }
}

fn can_go_on(model: &GuardModel, world: &World, seat: (Who, u8), local: &Local) -> bool {
    if model.setting.plant.is_some() {
        return goes_on(model, world, seat, local.clone());
    }
    let probed = (Arc::clone(&world.book), seat.0, seat.1, local.clone());
    model.memo.probe(probed, |_| goes_on(model, world, seat, local.clone()))
}

fn goes_on(model: &GuardModel, world: &World, (who, key): (Who, u8), mut local: Local) -> bool {
    let mut probe = Probe { model, world, book: Arc::clone(&world.book), key };
    let Some(epoch) = probe.activate().and_then(|()| probe.lease(who)) else { return false };
    let Some(record) = probe.record() else { return false };
    let height = record.reach_height().max(local.height()) + 1;
    let me = holder(who);
    next(model.setting.chain, height, who.signer).into_iter().all(|intent| {
        let mark = Mark { position: intent.position(), payload: Some(intent.payload()) };
        let waits = model.has(Plant::PendingBlocks) && local.is_pending();
        if waits || local.begin(mark).is_none() {
            return false;
        }
        let action = Action::Approve { holder: me.clone(), epoch: Epoch(epoch), intent };
        matches!(probe.apply(action), Verdict::Approved(Approved { approval: Approval::Fresh, .. }))
    })
}

/// The next request of a chain.
fn next(chain: Chain, height: u64, signer: u8) -> Vec<Intent> {
    let payloads = match chain {
        Chain::Cometbft => vec![vote(height, 0, Step::Prevote, 1), vote(height, 0, Step::Precommit, 1)],
        Chain::Generic => vec![generic(height, 0, 1)],
        Chain::Ethereum => vec![block(height, 1), attestation(height / 32 + 1, height / 32 + 2, 1)],
    };
    payloads.into_iter().map(|payload| payload.intent(signer)).collect()
}
