//! The judge of all cells. Each signature goes into the ledger, which allows one block at each height.

use crate::clients::Asked;
use crate::kinds::{Kind, Mode, Outcome, WINDOW_HEIGHTS};
use crate::world::World;
use interlock_core::Protocol;
use interlock_testkit::wait::until;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// The block of the chain, and one that conflicts with it.
pub(crate) const BLOCK: u8 = 1;
pub(crate) const RIVAL: u8 = 2;

impl World {
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|index| self.machines[*index].client.is_some()).collect()
    }

    /// Asks these machines at the same time.
    pub(crate) fn ask(&mut self, machines: &[usize], height: u64, block: u8) -> BTreeMap<usize, Asked> {
        let answers: BTreeMap<usize, Asked> = std::thread::scope(|scope| {
            let ask = |index: &usize| {
                let client = self.machines[*index].client.as_ref().unwrap();
                (*index, scope.spawn(move || client.ask(height, block)))
            };
            let asking: Vec<_> = machines.iter().map(ask).collect();
            asking.into_iter().map(|(index, asking)| (index, asking.join().unwrap())).collect()
        });
        if answers.values().any(Result::is_ok) {
            assert_eq!(
                *self.ledger.entry(height).or_insert(block),
                block,
                "double sign at {height}: {answers:?}"
            );
        }
        assert!(!self.files.home.join("overlap").exists(), "two validators were active");
        answers
    }

    /// Requests a conflict with the newest signature.
    pub(crate) fn challenge(&mut self) {
        // The node of an identity lease takes no requests.
        if self.kind != Kind::Identity {
            let newest = *self.ledger.keys().next_back().unwrap();
            self.ask(&self.running(), newest, RIVAL);
        }
    }

    /// Repeats `status` until `check` finds something in it.
    #[track_caller]
    fn until_status<T>(&mut self, what: &str, mut check: impl FnMut(&mut Self, &Value) -> Option<T>) -> T {
        until(what, || {
            let status = self.json("status");
            check(self, &status).ok_or_else(|| {
                std::thread::sleep(Duration::from_millis(300));
                status.to_string()
            })
        })
    }

    /// The running machine that `status` names. For a shared key, it must name none, and this is the first one.
    #[track_caller]
    pub(crate) fn holder(&mut self) -> usize {
        self.until_status("a holder", |world, status| {
            let key = Some(&status["keys"][0]).filter(|key| key["state"] == "active")?;
            let name_of = |index: &usize| (world.mode != Mode::Shared).then_some(world.machines[*index].name);
            let holder =
                world.running().into_iter().find(|index| key["holder_signer"].as_str() == name_of(index));
            // A validator node has not caught up before it asks.
            if holder.is_none() && world.kind.protocol() != Protocol::Generic {
                world.challenge();
            }
            holder
        })
    }

    /// The holder refuses a conflict, and signs the next height that this outcome allows. Returns the holder.
    #[track_caller]
    pub(crate) fn signs(&mut self, outcome: Outcome) -> usize {
        let may_skip = self.mode == Mode::Window && matches!(outcome, Outcome::Skips | Outcome::Stops);
        self.height += if may_skip { WINDOW_HEIGHTS + 1 } else { 1 };
        let holder = until(&format!("a signature at {}", self.height), || {
            let holder = self.holder();
            self.challenge();
            // It is asked alone, so it cannot return the signature of another signer.
            let answer = self.ask(&[holder], self.height, BLOCK).remove(&holder).unwrap();
            answer.map(|()| holder).map_err(|error| error.to_string())
        });

        for other in self.running().into_iter().filter(|other| *other != holder) {
            until("each signer of a shared key to sign", || {
                let answer = self.ask(&[other], self.height, BLOCK).remove(&other).unwrap();
                if self.mode == Mode::Shared { answer.map_err(|error| error.to_string()) } else { Ok(()) }
            });
        }
        holder
    }

    /// No machine signs the next height. A window and an identity lease may first run out.
    #[track_caller]
    pub(crate) fn stops(&mut self) {
        self.height += if self.mode == Mode::Window { WINDOW_HEIGHTS } else { 0 };
        until("the key to stop", || {
            let answers = self.ask(&self.running(), self.height + 1, BLOCK);
            let has_stopped = answers.values().all(Result::is_err);
            assert!(has_stopped || self.kind == Kind::Identity, "the key signs: {answers:?}");
            has_stopped
        });
    }

    /// `status` has a problem of one of these kinds.
    #[track_caller]
    pub(crate) fn reports(&mut self, kinds: &[&str]) {
        self.until_status(&format!("one of {kinds:?}"), |_, status| {
            let is_named = problems(status).any(|kind| kinds.contains(&kind));
            (is_named && status["well"] == false).then_some(())
        });
    }

    /// The key signs, and `status` has no problem.
    pub(crate) fn is_well(&mut self) {
        let mut has_signed = false;
        self.until_status("all to be well", |world, status| {
            let signature = status["keys"][0]["last_signature"].as_str()?;
            let has_step = ["proposal", "prevote", "precommit"].iter().any(|step| signature.contains(step));
            assert!(!has_step || world.kind.protocol() == Protocol::Cometbft, "{signature}");

            // A restored cluster has one node. The watched node only passes on votes, and stays at its block.
            let watched = &status["keys"][0]["activity"]["chain"]["nodes"][0];
            let (missed, final_height) = world.chain.rpc.missed();
            let is_stuck = watched["height"] == final_height + 1 && watched["live_votes"] == true;
            let is_expected = |kind| match kind {
                "witness_blind" => is_stuck,
                "missing_blocks" => is_stuck && missed.contains(&final_height),
                "too_few_voters" => world.members.len() == 1,
                _ => false,
            };
            let has_standbys = status["keys"][0]["standbys"].as_array()?.len() == world.machines.len() - 1;
            if has_signed && problems(status).all(is_expected) && (has_standbys || world.mode == Mode::Shared)
            {
                return Some(());
            }
            let answers = world.ask(&world.running(), world.height + 1, BLOCK);
            has_signed = answers.values().any(Result::is_ok);
            world.height += u64::from(has_signed);
            if !has_signed {
                eprintln!("{answers:?}");
            }
            None
        });
    }
}

fn problems(status: &Value) -> impl Iterator<Item = &str> {
    status["problems"].as_array().into_iter().flatten().filter_map(|problem| problem["kind"].as_str())
}
