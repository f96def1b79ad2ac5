//! All guard nodes are lost for good, and a new cluster continues from a backup that knows less than was signed since.
//!
//! As `docs/operating/backup-and-restore.md` has it: the record is raised by the heads of the chains, each signer is
//! pinned anew, quarantines are lifted, and other nodes join the first. In every second world, the operator states
//! positions from the time of the backup, and lifts before the last signer is back. Then only the reports of the
//! signers protect the keys.

use crate::hosts::guard::member;
use crate::hosts::operator::Order;
use crate::keys::Validator;
use crate::trace;
use crate::world::World;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::{Claim, ClusterId, KeyName, KeyRecord};
use interlock_disk::Disk as _;
use interlock_node::format_to_join_on;
use interlock_restore::{ClaimOrigin, FloorSource, restored_record};
use interlock_store::{Backup, FoundingMember, RestorePurpose, WalOptions};
use interlock_testkit::ethereum::SLOTS_PER_EPOCH;
use std::path::{Path, PathBuf};

const RESTORED: ClusterId = ClusterId([8; 16]);
/// Where the nodes of the new cluster have their data.
pub(crate) const DATA: &str = "/restored";
/// What the name of a signer's tap ends with when it has been pinned anew.
pub(crate) const OLD_TAP: &str = "lost";
/// How long the backup may take, ms.
const SAVED_MS: u64 = 10_000;
/// Heights that are signed after the backup, and how long that may take, ms.
const MISSED_HEIGHTS: u64 = 8;
const MISSED_MS: u64 = 20_000;
/// How long it may take until every key signs again, ms: first the heights pass that the heads exclude.
const BACK_MS: u64 = 60_000;
/// How much later than the others a signer is pinned anew, ms.
const LATE_MS: u64 = 3_000;
const SIGNED_MIN: u64 = 3;

impl World<'_> {
    /// Loses them, and sees every key sign again.
    pub(crate) fn lose_all_guards(&mut self) -> Result<(), Box<dyn std::error::Error>> {
        self.operator.order(Order::SaveBackup);
        if self.step_until(SAVED_MS, |world, _| world.operator.backup.borrow().is_some())?.is_none() {
            self.violation(format!("no backup was saved within {SAVED_MS} ms"));
            return Ok(());
        }
        if self.step_until(MISSED_MS, |world, from| world.all_signed(from, MISSED_HEIGHTS))?.is_none() {
            self.violation(format!("not every key signed {MISSED_HEIGHTS} heights in {MISSED_MS} ms"));
        }
        trace::note(format_args!("all guard nodes are lost for good"));
        self.stop_signers_then_guards()?;
        for signer in &self.signers {
            let tap = &signer.tap;
            if tap.exists() {
                std::fs::rename(tap, tap.with_extension(OLD_TAP))?;
            }
            signer.repins.set(true);
        }
        let is_careless = self.random.next_u64().is_multiple_of(2);
        self.found_anew(is_careless)?;
        self.restored = true;
        let late = is_careless.then(|| usize::from(self.random.next_u64().is_multiple_of(2)));
        for index in (0..self.signers.len()).filter(|index| Some(*index) != late) {
            self.start_signer(index);
        }
        for id in 2..=self.plan.guards {
            self.operator.order(Order::AddNode { id });
        }
        for key in self.plan.key_names() {
            self.operator.order(Order::LiftQuarantine { key });
        }
        self.chains.iter().for_each(|chain| chain.tempt(0));
        if let Some(late) = late.filter(|late| *late < self.signers.len()) {
            for _ in 0..LATE_MS {
                self.step()?;
            }
            self.start_signer(late);
        }
        if self.step_until(BACK_MS, |world, from| world.all_signed(from, SIGNED_MIN))?.is_none() {
            self.violation(format!("not every key signed within {BACK_MS} ms after the restore"));
        }
        for chain in self.chains.iter().filter_map(|chain| chain.chain()).collect::<Vec<_>>() {
            for conflict in chain.report().conflicts {
                self.violation(format!("signed twice: {conflict:?}"));
            }
        }
        Ok(())
    }

    /// Gives every founding node the data of the new cluster.
    fn found_anew(&mut self, is_careless: bool) -> Result<(), Box<dyn std::error::Error>> {
        let bytes = self.operator.backup.borrow_mut().take().ok_or("the backup is gone")?;
        let head = |(key, chain): (&crate::keys::Key, &crate::hosts::chain::ChainHost)| FloorSource::Head {
            chain_id: key.chain_id.clone(),
            height: chain.chain().map_or(0, |chain| chain.report().heights) + 1,
        };
        // Nothing is signed at the moment, and nobody asked for a later epoch.
        let epoch = self.duties.borrow().newest_epoch;
        let epochs = Some(ClaimedEpochs { source_epoch: epoch, target_epoch: epoch });
        let claim = Claim::Ethereum(EthereumClaim { slot: Some(epoch * SLOTS_PER_EPOCH), epochs });
        let claimed = |validator: &Validator| {
            let key = KeyName::parse(&validator.name);
            key.map(|key| FloorSource::Claim { key, claim: claim.clone(), origin: ClaimOrigin::ByHand })
        };
        let state = Backup::decode(&bytes)?.state;
        let outdated = |(_, record): (_, &KeyRecord)| {
            let claim = Claim::Cometbft(CometbftClaim::floor(record.reach_height() + 1));
            let source = FloorSource::Claim { key: record.name.clone(), claim, origin: ClaimOrigin::ByHand };
            record.watermark.cometbft().map(|_| source)
        };
        let mut heads: Vec<FloorSource> = if is_careless {
            state.keys().filter_map(outdated).collect()
        } else {
            self.keys.iter().zip(&self.chains).map(head).collect()
        };
        heads.extend(self.validators.iter().map(claimed).collect::<Result<Vec<_>, _>>()?);
        let record = restored_record(&state, RESTORED, &heads, "all nodes were lost")?;
        let founders = usize::try_from(self.plan.guards)?;
        for (id, guard) in (1..).zip(&self.guards[..founders]) {
            let mut config = guard.config.borrow_mut();
            (config.data_dir, config.member) = (PathBuf::from(DATA), Vec::new());
            if id == 1 {
                let me = member(id);
                let (peer_address, client_address) = (me.peer_address, me.client_address);
                let me = FoundingMember { id, peer_address, client_address };
                let incarnation = u128::from(self.random.next_u64());
                interlock_store::restore(
                    RestorePurpose::Recovery,
                    &guard.disk,
                    &config.data_dir,
                    me,
                    incarnation,
                    &record,
                    &WalOptions::default(),
                )?;
            } else {
                format_to_join_on(&guard.disk, &config, RESTORED)?;
            }
            guard.disk.sync_dir(Path::new("/"))?;
        }
        for index in 0..founders {
            self.start_guard(index);
        }
        Ok(())
    }
}
