//! A validator loses a share of its blocks until the chain jails it. What Interlock says is compared with the chain.

use interlock_testkit::process::RunError;
use interlock_testkit::{http, json};
use serde::Serialize;
use serde_json::Value;

use super::world::World;
use crate::Outcome;
use crate::guard::require;

pub(super) const WINDOW: u64 = 120;
const ALLOWED: u64 = WINDOW / 5;

#[derive(Debug, Clone, Copy, Default, Serialize)]
pub(super) struct Countdown {
    loss_percent: u64,
    /// What the chain still allowed when `status` first had the problem, and when it was critical.
    left_at_warning: Option<u64>,
    left_at_critical: Option<u64>,
    /// How often `key show` was read, and how often the chain had its number at a height of that moment.
    looks: u64,
    agreeing: u64,
}

impl Countdown {
    pub(super) fn was_in_time(self) -> bool {
        self.left_at_warning > Some(ALLOWED / 2) && self.left_at_critical > Some(ALLOWED / 4)
    }

    /// The witness learns only every 30 s that an old miss has left the window.
    pub(super) fn agrees(self) -> bool {
        self.agreeing * 10 > self.looks * 9
    }
}

pub(super) fn lose_blocks(
    world: &World<'_>,
    name: &str,
    address: &str,
    loss_percent: u64,
) -> Outcome<Countdown> {
    let counter = |height| world.relay().signing_info(address, height);
    // The chain jails no validator in its first window.
    let first =
        world.wait_for_blocks((WINDOW - ALLOWED * 100 / loss_percent).saturating_sub(world.height()?))?;
    let mut countdown = Countdown { loss_percent, ..Countdown::default() };
    let mut is_frozen = false;

    loop {
        world.wait_for_blocks(1)?;
        let (shown, severity) = (world.guard.show_key(name)?, severity(world, name)?);
        let height = world.height()? - 1;
        let info = counter(height)?;
        if info.was_jailed {
            return Ok(countdown);
        }
        require(height < first + 2 * WINDOW, "the chain did not jail the validator")?;

        let left = Some(ALLOWED.saturating_sub(info.missed));
        countdown.left_at_warning = countdown.left_at_warning.or(left.filter(|_| !severity.is_null()));
        countdown.left_at_critical = countdown.left_at_critical.or(left.filter(|_| severity == "critical"));
        let said = json::number(&shown, "/activity/chain/blocks_to_jail").ok();
        let heights = json::number(&shown, "/activity/chain/newest_height")? - 1..=height + 1;
        countdown.looks += 1;
        countdown.agreeing +=
            u64::from(heights.flat_map(counter).any(|it| Some(ALLOWED.saturating_sub(it.missed)) == said));

        let must_miss = loss_percent == 100 || info.missed * 100 <= (height - first) * loss_percent;
        if std::mem::replace(&mut is_frozen, must_miss) != must_miss {
            let verb = if must_miss { "freeze" } else { "unfreeze" };
            world.guard.insist(&format!("key {verb} {name} --reason test"))?;
        }
    }
}

fn severity(world: &World<'_>, name: &str) -> Outcome<Value> {
    let status: Value = match world.guard.operate("status --output json") {
        Ok(stdout) | Err(RunError::Failed { stdout, .. }) => serde_json::from_str(&stdout)?,
        Err(error) => return Err(error.into()),
    };
    let is_it =
        |problem: &&Value| problem["kind"] == "jail_near" && problem["about"] == format!("key {name}");
    Ok(json::array(&status, "/problems")?.iter().find(is_it).map_or(Value::Null, |it| it["severity"].clone()))
}

/// The signed, the missed and the jailed blocks up to a height. A jail resets the counter of the chain.
pub(super) fn count_commits(world: &World<'_>, address: &str, last_height: u64) -> Outcome<[u64; 3]> {
    let [mut signed, mut missed, mut jailed] = [0; 3];
    for height in 1..=last_height {
        let set = http::get(world.relay().address(), &format!("/validators?per_page=100&height={height}"))?;
        require(set.is_ok(), &set.body)?;
        if !set.body.contains(address) {
            jailed += 1;
        } else if world.relay().commit(height)?.iter().any(|vote| vote.address == address) {
            signed += 1;
        } else {
            missed += 1;
        }
    }
    Ok([signed, missed, jailed])
}
