//! Health and metrics of the keys with a lease.

use super::page::KeysPage;
use super::split_keys::Cosigning;
use crate::sign::{LeasedSigner, SignMetrics};
use interlock_client::{Expiry, GuardSessions, KeyHealth, TlsMaterial, unix_seconds};
use interlock_telemetry::http::Check;
use interlock_telemetry::metrics::{Kind, Page};
use std::sync::Arc;
use std::time::SystemTime;

pub(super) struct LeasedKeys {
    pub(super) paths: Vec<Arc<LeasedSigner>>,
    pub(super) sessions: GuardSessions,
    pub(super) cosigning: Cosigning,
}

impl LeasedKeys {
    fn health(&self) -> Vec<(&LeasedSigner, KeyHealth)> {
        self.paths.iter().filter_map(|path| Some((&**path, path.board.now()?))).collect()
    }
}

/// `health` says for each key whether it has validator nodes, and `sessions` for each guard node whether it is
/// connected.
fn checks_of(health: &[(bool, KeyHealth)], sessions: &[bool], expiries: &[Expiry], now: i64) -> Vec<Check> {
    let keys = |is_bad: fn(bool, &KeyHealth) -> bool, good: &str, bad: &str| {
        let count = health.iter().filter(|(has_nodes, key)| is_bad(*has_nodes, key)).count();
        if count == 0 { Ok(good.to_owned()) } else { Err(format!("{count} of {} keys {bad}", health.len())) }
    };
    let disk = keys(|_, key| !key.fit, "the state directory is writable", "cannot sign: the disk failed");
    let nodes = keys(
        |has_nodes, key| has_nodes && !key.node_connected,
        "each key has a validator node",
        "have no validator node connected",
    );
    let caught_up = keys(
        |_, key| key.catching_up,
        "every validator node is in sync",
        "have a validator node that is behind",
    );
    let open = sessions.iter().filter(|open| **open).count();
    let guard = format!("{open} of {} guard nodes are connected", sessions.len());
    let expired = expiries.iter().any(|expiry| expiry.at_unix_seconds <= now);
    let certificates = if expired { Err("one has expired".to_owned()) } else { Ok("not expired".to_owned()) };
    let checks = [
        ("guard_connected", if open > 0 { Ok(guard) } else { Err(guard) }),
        ("disk", disk),
        ("node_connected", nodes),
        ("caught_up", caught_up),
        ("certificates", certificates),
    ];
    checks.into_iter().map(|(name, found)| Check { name, found }).collect()
}

impl KeysPage for LeasedKeys {
    fn checks(&self, tls: &TlsMaterial) -> Vec<Check> {
        let health: Vec<_> = self.health().into_iter().map(|(path, key)| (path.has_nodes, key)).collect();
        let sessions: Vec<bool> = self.sessions.read().into_iter().map(|(_, open)| open).collect();
        checks_of(&health, &sessions, &tls.status().expiries, unix_seconds(SystemTime::now()))
    }

    fn sessions(&self) -> Vec<(u64, bool)> {
        self.sessions.read()
    }

    fn requests(&self) -> &SignMetrics {
        // All keys share these metrics, and there is at least one key.
        &self.paths[0].metrics.all
    }

    fn show(&self, page: &mut Page) {
        page.family("interlock_signer_signatures_total", Kind::Counter, "Signatures, by key and kind.");
        for path in &self.paths {
            let name = path.name.as_str();
            path.metrics
                .signatures()
                .for_each(|(kind, count)| page.sample(&[("key", name), ("kind", kind)], count));
        }
        let health = self.health();
        let mut gauge = |name, help, value: &dyn Fn(&LeasedSigner, &KeyHealth) -> Option<u64>| {
            page.family(name, Kind::Gauge, help);
            for (path, health) in &health {
                value(path, health)
                    .into_iter()
                    .for_each(|value| page.sample(&[("key", path.name.as_str())], value));
            }
        };
        gauge("interlock_signer_key_healthy", "Whether the disk and the key file work.", &|_, key| {
            Some(key.fit.into())
        });
        gauge("interlock_signer_node_connected", "Whether a validator node is connected.", &|path, key| {
            path.has_nodes.then_some(key.node_connected.into())
        });
        gauge(
            "interlock_signer_lease_held",
            "Whether this process is the holder, as far as it knows.",
            &|path, _| Some(path.lease().is_some().into()),
        );
        gauge(
            "interlock_signer_last_signed_height",
            "Height of the newest signature of this process.",
            &|_, key| Some(key.signed?.height),
        );
        gauge("interlock_signer_chain_height", "Newest height that a validator node reports.", &|_, key| {
            key.chain_height
        });
        gauge("interlock_signer_window_height", "Last height of the open reserved window.", &|path, _| {
            path.turn.try_lock().ok()?.window.up_to_height()
        });
        self.cosigning.show(page);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_client::Of;
    use interlock_core::KeyId;

    #[test]
    fn each_problem_of_one_key_or_certificate_fails_only_its_own_check() {
        let good = || KeyHealth { node_connected: true, ..KeyHealth::fresh(KeyId([1; 32])) };
        let alone = || KeyHealth { node_connected: false, ..good() };
        let expiries =
            [(Of::Own, 20), (Of::Authority, 10)].map(|(of, at_unix_seconds)| Expiry { of, at_unix_seconds });
        for (key, is_open, now, expected) in [
            ((true, good()), true, 9, ""),
            ((false, alone()), true, 9, ""),
            ((true, alone()), true, 9, "node_connected"),
            ((true, KeyHealth { fit: false, ..good() }), true, 9, "disk"),
            ((true, KeyHealth { catching_up: true, ..good() }), true, 9, "caught_up"),
            ((true, good()), false, 9, "guard_connected"),
            ((true, good()), true, 10, "certificates"),
        ] {
            let checks = checks_of(&[(true, good()), key], &[false, is_open, false], &expiries, now);
            let failed: Vec<_> =
                checks.iter().filter(|check| check.found.is_err()).map(|check| check.name).collect();
            assert_eq!(failed.join(" "), expected);
        }
    }
}
