//! Checks the certificate, and compares the keys with those of the guard cluster.

use crate::config::{KeyConfig, KeyProtocol, SignerConfig};
use crate::doctor::{Finding, OwnKey};
use crate::enroll::{EnrollError, Enrolled, ask};
use crate::open::{open_certificate, open_key};
use interlock_client::{Expiry, GetKeyError, TlsMaterial, Urgency, unix_seconds};
use interlock_core::SignerId;
use std::time::SystemTime;

const CERTIFICATE: &str = "certificate";
pub(super) const GUARD: &str = "guard";

/// Checks the certificate as a start does. `None`: this signer would not start.
pub(super) fn check_certificate(
    config: &SignerConfig,
    findings: &mut Vec<Finding>,
) -> Option<(TlsMaterial, SignerId)> {
    let (tls, signer) = match open_certificate(config) {
        Ok(opened) => opened,
        Err(error) => {
            let fix = "issue a certificate with `interlock pki issue --role signer`";
            findings.push(Finding::wrong(CERTIFICATE, "tls", error, fix));
            return None;
        }
    };
    findings.push(Finding::good(CERTIFICATE, "tls", format!("signer {signer}")));
    check_expiries(&tls.status().expiries, unix_seconds(SystemTime::now()), findings);
    Some((tls, signer))
}

fn check_expiries(expiries: &[Expiry], now: i64, findings: &mut Vec<Finding>) {
    for expiry in expiries {
        let (Some(urgency), Some(warning)) = (expiry.urgency(now), expiry.warning(now)) else { continue };
        let fix = "run `interlock pki renew` on the machine of the CA, and copy the new files here; no restart is necessary";
        findings.push(match urgency {
            Urgency::Soon => Finding::warning(CERTIFICATE, "tls", warning, fix),
            Urgency::Now | Urgency::Over => Finding::wrong(CERTIFICATE, "tls", warning, fix),
        });
    }
}

pub(super) async fn check(
    config: &SignerConfig,
    (tls, signer): (TlsMaterial, SignerId),
    keys: &[OwnKey],
    findings: &mut Vec<Finding>,
) {
    let leader = match config.find_guards(&tls) {
        Ok(leader) => leader,
        Err(error) => {
            return findings.push(Finding::wrong(GUARD, "guard", error, "correct the [[guard]] sections"));
        }
    };
    for (key, own) in config.keys.iter().zip(keys) {
        // Without the key file there is nothing to compare. Another finding already reports this.
        let Ok(ours) = open_key(config, key) else { continue };
        findings.push(match ask(&leader, key, &ours, &signer).await {
            Ok((_, enrolled)) => compare(own, &enrolled, key.protocol),
            Err(error) => refused(key, error),
        });
    }
}

fn refused(key: &KeyConfig, error: EnrollError) -> Finding {
    match error {
        EnrollError::Guard { source: GetKeyError::Unavailable { .. }, .. } => {
            let fix = "run the doctor again when `interlock cluster status` shows a leader";
            Finding::warning(GUARD, &key.name, format!("not compared: {error}"), fix)
        }
        EnrollError::NotRegistered { .. }
        | EnrollError::Guard { source: GetKeyError::Refused { .. }, .. } => {
            let fix = "register this signer with `interlock key signers`, or correct the key's name or the certificate";
            Finding::wrong(GUARD, &key.name, error, fix)
        }
        _ => {
            let fix = "guard cluster, key file and configuration must have the same key";
            Finding::wrong(GUARD, &key.name, error, fix)
        }
    }
}

/// The guard cluster approves a message, or reserves its height, before the signer signs it. So it covers everything
/// that was signed. But the newest position of a signer may have no approval. A signer that is behind the guard cluster
/// is a standby.
fn compare(own: &OwnKey, guard: &Enrolled, protocol: KeyProtocol) -> Finding {
    let Some(watermark) = &own.watermark else {
        return Finding::warning(GUARD, &own.name, "the guard cluster knows the key", "enroll this signer");
    };
    if watermark.cluster != guard.cluster {
        let message = format!(
            "enrolled in cluster {}, but the guard nodes are of cluster {}",
            watermark.cluster, guard.cluster
        );
        let fix = "after a restore, run `interlock signer enroll --repin`; otherwise correct the [[guard]] addresses";
        return Finding::wrong(GUARD, &own.name, message, fix);
    }
    let is_known = |newest: interlock_core::Position| {
        newest.height() <= guard.floor_height || guard.approved.is_some_and(|approved| approved >= newest)
    };
    match watermark.newest {
        Some(newest) if !is_known(newest) => {
            let approved = guard.approved.map_or_else(|| "nothing".to_owned(), |at| at.to_string());
            let message = format!(
                "this signer may have signed {newest}, but the guard cluster approved only {approved} above floor height {}",
                guard.floor_height
            );
            let reached = guard.approved.map_or(0, |approved| approved.height()).max(guard.floor_height);
            if newest.height() <= reached + 1 {
                let fix = "the last request may have had no answer: run the doctor again after the next signature of this signer";
                return Finding::warning(GUARD, &own.name, message, fix);
            }
            let fix = "the guard cluster lost data, or it is the wrong one: run `interlock key freeze`, then find the cause";
            Finding::wrong(GUARD, &own.name, message, fix)
        }
        _ => {
            let approved = match (guard.approved, protocol, guard.floor_height) {
                (Some(at), ..) => format!("approved up to {at}"),
                // Each kind of message has its own watermark. The floor of an enrollment is the highest of them.
                (None, KeyProtocol::Tezos, level @ 1..) => {
                    format!("approved or imported up to level {level}")
                }
                (None, ..) => "nothing approved yet".to_owned(),
            };
            Finding::good(GUARD, &own.name, format!("registered; {approved}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::{OwnWatermark, Severity};
    use interlock_client::Of;
    use interlock_core::Position::Cometbft;
    use interlock_core::cometbft::{Position, Step};
    use interlock_core::{ClusterId, KeyId, KeyName};

    /// A request without an approval also leaves a mark. So one height more than the guard cluster knows proves
    /// nothing.
    #[test]
    fn only_a_signer_that_is_far_ahead_shows_that_the_guard_cluster_lost_data() {
        let cluster = ClusterId([1; 16]);
        let at = |height| Cometbft(Position { height, round: 0, step: Step::Prevote });
        let looked = |newest, approved: Option<u64>, floor_height| {
            let watermark =
                OwnWatermark { cluster, key: KeyId([1; 32]), floor_height: 0, newest: Some(at(newest)) };
            let own = OwnKey {
                name: "val".to_owned(),
                chain_id: "chain-1".to_owned(),
                public_key: None,
                watermark: Some(watermark),
            };
            let key = KeyName::parse("val").unwrap();
            let (approved, taken_over) = (approved.map(at), None);
            compare(
                &own,
                &Enrolled { key, cluster, floor_height, approved, taken_over },
                KeyProtocol::Cometbft,
            )
            .severity
        };
        assert_eq!(looked(120, Some(120), 100), Severity::Good);
        assert_eq!(looked(90, None, 100), Severity::Good);
        assert_eq!(looked(100, None, 100), Severity::Good);
        assert_eq!(looked(101, Some(50), 100), Severity::Warning);
        assert_eq!(looked(121, Some(120), 100), Severity::Warning);
        assert_eq!(looked(101, None, 100), Severity::Warning);
        assert_eq!(looked(122, Some(120), 100), Severity::Wrong);
        assert_eq!(looked(102, None, 100), Severity::Wrong);
    }

    #[test]
    fn another_cluster_a_missing_watermark_and_a_later_step_are_never_good() {
        let (cluster, at) =
            (ClusterId([1; 16]), |step| Some(Cometbft(Position { height: 9, round: 0, step })));
        let key = KeyName::parse("val").unwrap();
        let guard = Enrolled { key, cluster, floor_height: 0, approved: at(Step::Prevote), taken_over: None };
        let looked = |watermark| {
            let (name, chain_id) = ("val".to_owned(), "chain-1".to_owned());
            compare(&OwnKey { name, chain_id, public_key: None, watermark }, &guard, KeyProtocol::Cometbft)
                .severity
        };
        let ours = OwnWatermark { cluster, key: KeyId([1; 32]), floor_height: 0, newest: None };
        assert_eq!(looked(Some(ours)), Severity::Good);
        assert_eq!(looked(None), Severity::Warning);
        assert_eq!(looked(Some(OwnWatermark { cluster: ClusterId([2; 16]), ..ours })), Severity::Wrong);
        assert_eq!(looked(Some(OwnWatermark { newest: at(Step::Precommit), ..ours })), Severity::Warning);
    }

    #[test]
    fn only_a_guard_cluster_that_does_not_answer_is_a_warning() {
        let key: KeyConfig = toml::from_str("name = 'val'\nchain_id = 'chain-1'\nkey_file = 'key'").unwrap();
        let looked = |source| refused(&key, EnrollError::Guard { key: key.name.clone(), source }).severity;
        assert_eq!(looked(GetKeyError::Unavailable { message: String::new() }), Severity::Warning);
        for is_key_missing in [false, true] {
            assert_eq!(
                looked(GetKeyError::Refused { message: String::new(), is_key_missing }),
                Severity::Wrong
            );
        }
        assert_eq!(refused(&key, EnrollError::NothingAgain).severity, Severity::Wrong);
    }

    #[test]
    fn each_certificate_is_a_warning_in_its_last_month_and_wrong_in_its_last_week() {
        let expiries = [90, 20, 3, -1].map(|days| Expiry { of: Of::Own, at_unix_seconds: days * 86_400 });
        let mut findings = Vec::new();
        check_expiries(&expiries, 0, &mut findings);
        let found: Vec<_> = findings.iter().map(|finding| finding.severity).collect();
        assert_eq!(found, [Severity::Warning, Severity::Wrong, Severity::Wrong]);
    }
}
