//! Checks whether this release knows when the network of Ethereum keys forks next. The current time is an argument.

use crate::doctor::Finding;
use interlock_messages::ethereum::{ForkDate, Network};
use time::OffsetDateTime;

pub(super) const FORK: &str = "fork";
const DAY_S: u64 = 86_400;
/// A missing epoch becomes a warning this long before the announced day.
const NOTICE_S: u64 = 30 * DAY_S;
const SET_EPOCH: &str = "set gloas_epoch in [ethereum] of signer.toml on every signer, as soon as the release notes of your client name it";

pub(super) fn check(network: &Network, now: u64) -> Finding {
    match network.gloas() {
        ForkDate::Epoch(epoch) => with_epoch(network, epoch, now),
        ForkDate::Day { unix_seconds } => {
            let day = day(unix_seconds);
            let message = format!("Gloas is announced for {day}, and this signer does not know its epoch");
            if now.saturating_add(NOTICE_S) < unix_seconds {
                let message = format!("{message} yet; set gloas_epoch before that day");
                return Finding::good(FORK, network.name(), message);
            }
            let message = format!(
                "{message}, so a stack that misses the upgrade can keep an upgraded one from signing"
            );
            Finding::warning(FORK, network.name(), message, SET_EPOCH)
        }
        ForkDate::Open => {
            Finding::good(FORK, network.name(), "this release knows no date of the next fork, Gloas")
        }
    }
}

fn with_epoch(network: &Network, epoch: u64, now: u64) -> Finding {
    let Some(begins) = network.time_of(epoch) else {
        let message = format!("Gloas begins at epoch {epoch}; this release knows no later fork");
        return Finding::good(FORK, network.name(), message);
    };
    let has_begun = begins <= now;
    let verb = if has_begun { "began" } else { "begins" };
    let message = format!("Gloas {verb} at epoch {epoch}, on {}", day(begins));
    match announced(network) {
        // The announced day may be that of another time zone.
        Some(announced) if begins.abs_diff(announced) > 2 * DAY_S => {
            let message = format!("{message}, but it is announced for {}", day(announced));
            if has_begun && now < announced {
                let message = format!("{message}: this signer refuses the blocks and attestations of today");
                let fix = "correct gloas_epoch in [ethereum] of signer.toml";
                return Finding::wrong(FORK, network.name(), message, fix);
            }
            let fix = "compare gloas_epoch with the release notes of your client; if the network moved the fork, \
                keep it";
            Finding::warning(FORK, network.name(), message, fix)
        }
        _ if has_begun => {
            Finding::good(FORK, network.name(), format!("{message}; this release knows no later fork"))
        }
        _ => {
            let days = (begins - now) / DAY_S;
            let message = format!("{message}, in {days} days; this release signs before and after it");
            Finding::good(FORK, network.name(), message)
        }
    }
}

/// The date that the network itself announced, without the configuration of this signer.
fn announced(network: &Network) -> Option<u64> {
    let published = Network::of_chain(network.genesis_validators_root())?;
    match published.gloas() {
        ForkDate::Epoch(epoch) => published.time_of(epoch),
        ForkDate::Day { unix_seconds } => Some(unix_seconds),
        ForkDate::Open => None,
    }
}

fn day(unix_seconds: u64) -> String {
    let time =
        i64::try_from(unix_seconds).ok().and_then(|time| OffsetDateTime::from_unix_timestamp(time).ok());
    time.map_or_else(|| "a day that never comes".to_owned(), |time| time.date().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Severity;
    use interlock_core::Digest;

    const ANNOUNCED: u64 = 1_800_921_600;

    fn looked(network: &Network, now: u64) -> (Severity, String) {
        let Finding { severity, message, .. } = check(network, now);
        (severity, message)
    }

    #[test]
    fn a_missing_epoch_is_a_warning_from_30_days_before_the_announced_day_on() {
        let mainnet = Network::named("mainnet").unwrap();
        let first = ANNOUNCED - 30 * DAY_S;
        for (now, expected) in [
            (0, Severity::Good),
            (first - 1, Severity::Good),
            (first, Severity::Warning),
            (ANNOUNCED, Severity::Warning),
            (ANNOUNCED + 1000 * DAY_S, Severity::Warning),
        ] {
            let (severity, message) = looked(&mainnet, now);
            assert_eq!(severity, expected, "{now}");
            assert!(message.contains("2027-01-26"), "{message}");
        }
    }

    #[test]
    fn an_epoch_on_the_announced_day_is_good_before_and_after() {
        // An epoch of mainnet on the announced day.
        let mainnet = Network::named("mainnet").unwrap();
        let epoch = mainnet.epoch_of(mainnet.slot_at(ANNOUNCED + DAY_S / 2).unwrap());
        let mainnet = mainnet.with_gloas_epoch(epoch);
        let (severity, message) = looked(&mainnet, ANNOUNCED - 10 * DAY_S);
        assert_eq!(severity, Severity::Good);
        let expected = format!("Gloas begins at epoch {epoch}, on 2027-01-26, in 10 days");
        assert!(message.starts_with(&expected), "{message}");
        let (severity, message) = looked(&mainnet, ANNOUNCED + DAY_S);
        assert_eq!(severity, Severity::Good);
        assert!(message.contains("began") && message.ends_with("knows no later fork"), "{message}");
    }

    /// If a mistyped epoch is in the past, a signer refuses all blocks and attestations until the real fork.
    #[test]
    fn a_mistyped_epoch_is_found() {
        let now = ANNOUNCED - 20 * DAY_S;
        let mainnet = |epoch| Network::named("mainnet").unwrap().with_gloas_epoch(epoch);
        let (severity, message) = looked(&mainnet(123_456), now);
        assert_eq!(severity, Severity::Wrong);
        assert!(message.contains("announced for 2027-01-26: this signer refuses"), "{message}");
        assert_eq!(looked(&mainnet(123_456), ANNOUNCED + DAY_S).0, Severity::Warning);
        assert_eq!(looked(&mainnet(5_054_620), now).0, Severity::Warning);
        assert_eq!(looked(&mainnet(u64::MAX - 1), now).0, Severity::Warning);
    }

    #[test]
    fn other_networks_say_what_is_known_of_them() {
        let looked = |name| looked(&Network::named(name).unwrap(), ANNOUNCED);
        let began = "Gloas began at epoch 143616, on 2026-12-15; this release knows no later fork";
        assert_eq!(looked("hoodi"), (Severity::Good, began.to_owned()));
        assert!(looked("sepolia").1.contains("on 2026-10-06"));
        assert_eq!(looked("gnosis").0, Severity::Good);
        let config = "PRESET_BASE: mainnet\nGENESIS_FORK_VERSION: 0x10000038\nCAPELLA_FORK_VERSION: 0x40000038\n\
            SECONDS_PER_SLOT: 12\nGLOAS_FORK_EPOCH: 7\n";
        let devnet = Network::from_config(config, Digest([7; 32])).unwrap();
        let message = "Gloas begins at epoch 7; this release knows no later fork";
        assert_eq!(super::tests::looked(&devnet, ANNOUNCED), (Severity::Good, message.to_owned()));
    }

    #[test]
    fn an_epoch_may_differ_from_the_announced_day_by_two_days() {
        let mainnet = || Network::named("mainnet").unwrap();
        let (near, far) = (2 * DAY_S - 3_600, 2 * DAY_S + 3_600);
        for (difference, expected) in [(near, Severity::Good), (far, Severity::Warning)] {
            for begins in [ANNOUNCED - difference, ANNOUNCED + difference] {
                let epoch = mainnet().epoch_of(mainnet().slot_at(begins).unwrap());
                assert_eq!(looked(&mainnet().with_gloas_epoch(epoch), ANNOUNCED - 10 * DAY_S).0, expected);
            }
        }
    }
}
