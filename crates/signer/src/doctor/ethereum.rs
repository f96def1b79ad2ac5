//! Checks a signer of Ethereum keys: what it may have signed, what the guard cluster knows of the same keys, the
//! next fork of their network, and its beacon nodes.
//!
//! Key files are not opened. Opening thousands of keystores would slow down a signer on the same machine.

use crate::config::{ConfigError, SignerConfig};
use crate::doctor::guard::GUARD;
use crate::doctor::own_files::{DAMAGED_FIX, WATERMARK};
use crate::doctor::{Finding, Severity, fork};
use crate::ethereum::guarded::{Guarded, NotGuarded, read};
use crate::ethereum::{Permissions, check_beacon_node};
use futures::future::join_all;
use interlock_client::{GetKeyError, KeyState, TlsMaterial};
use interlock_core::{Digest, KeyId, SignerId};
use interlock_disk::RealDisk;
use interlock_gate::watermark::JournalError;
use interlock_gate::watermark::validators::{Marks, MarksError, Owner, journal_path, read_file};
use interlock_messages::ethereum::{EthereumEpoch, Network};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

/// Attempts to read the journal. A running signer may be writing it.
const READ_ATTEMPTS: usize = 5;
const PAUSE: Duration = Duration::from_millis(50);
/// The subject of findings about all keys together.
const KEYS: &str = "keys";
const WITNESS: &str = "witness";

/// Checks a configuration for the doctor. `interlock web3signer` gets the place of the keys on its command line. So the
/// configuration of an enrolled signer may have no keys.
pub(super) fn check(config: &SignerConfig) -> Result<(), ConfigError> {
    if let Some(ethereum) = &config.ethereum {
        ethereum.check_witness()?;
        Permissions::load(ethereum)?;
    }
    match &config.ethereum {
        Some(ethereum) if !ethereum.folders()?.is_empty() => config.check_ethereum().map(drop),
        None if !journal_path(&config.state_dir).exists() => config.check(),
        _ => config.check_process(),
    }
}

/// The warning that a start logs if the epoch of the next fork is missing or looks wrong.
pub fn fork_warning(config: &SignerConfig) -> Option<String> {
    let network = config.ethereum.as_ref()?.network().ok()?;
    let Finding { severity, message, fix, .. } = fork::check(&network, now());
    (severity > Severity::Good).then(|| format!("{message}: {fix}"))
}

fn now() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

pub(super) async fn check_keys(
    config: &SignerConfig,
    certificate: Option<(TlsMaterial, SignerId)>,
    ask_guard: bool,
    findings: &mut Vec<Finding>,
) {
    let known = journal(config, findings).await;
    let root = known.as_ref().map(|(owner, _)| owner.genesis_validators_root);
    if let (Some((owner, marks)), Some((tls, signer))) = (&known, certificate) {
        if owner.signer != signer {
            let message = format!("the local watermarks belong to signer {}, not to {signer}", owner.signer);
            let fix = "the signer cannot start: correct state_dir or the certificate";
            findings.push(Finding::wrong(WATERMARK, &signer, message, fix));
        } else if ask_guard {
            match config.find_guards(&tls) {
                Ok(leader) => {
                    let keys = marks.keys().copied().collect();
                    let found = read(&leader, &signer, keys).await;
                    compare(owner, marks, found, findings);
                }
                Err(error) => {
                    findings.push(Finding::wrong(GUARD, KEYS, error, "correct the [[guard]] sections"));
                }
            }
        }
    }
    let network = network(config, root);
    if let Some(network) = network.as_ref().filter(|_| ask_guard) {
        findings.extend(check_beacon_nodes(config, network).await);
    }
    findings.push(match network {
        Some(network) => fork::check(&network, now()),
        None => {
            let message =
                "the network of the keys is not built in, so the date of its next fork is unknown here";
            let fix = "set network in [ethereum] to the path of its config.yaml";
            Finding::warning(fork::FORK, "network", message, fix)
        }
    });
}

/// An address can have an API key, so the findings name the nodes by their numbers.
async fn check_beacon_nodes(config: &SignerConfig, network: &Network) -> Vec<Finding> {
    let urls = config.ethereum.iter().flat_map(|it| &it.witness).flat_map(|witness| &witness.beacon_nodes);
    let results = join_all(urls.map(|url| check_beacon_node(url, network))).await;

    let finding = |(result, number): (Result<(), String>, usize)| {
        let about = format!("beacon node {number}");
        match result {
            Ok(()) => Finding::good(WITNESS, about, "it shows which validators are live"),
            Err(error) => {
                let fix = "fix this node before you stop an old signer, or remove it from beacon_nodes";
                Finding::warning(
                    WITNESS,
                    about,
                    format!("it may miss a copy, and ends no wait: {error}"),
                    fix,
                )
            }
        }
    };
    results.into_iter().zip(1..).map(finding).collect()
}

async fn journal(config: &SignerConfig, findings: &mut Vec<Finding>) -> Option<(Owner, Marks)> {
    let path = journal_path(&config.state_dir);
    let read_once = || read_file(&RealDisk, &path).map(|content| (content.owner, content.marks));
    let mut read = read_once();
    for _ in 1..READ_ATTEMPTS {
        if !matches!(read, Err(MarksError::Journal(JournalError::Damaged { .. }))) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        read = read_once();
    }
    let (finding, known) = match read {
        Ok((owner, marks)) => {
            let message = format!("{} keys are enrolled in cluster {}", marks.len(), owner.cluster);
            (Finding::good(WATERMARK, path.display(), message), Some((owner, marks)))
        }
        Err(error @ MarksError::Journal(JournalError::Missing(_))) => {
            let fix = "if this signer is new, enroll it once with `interlock signer enroll` or `interlock web3signer --enroll`; if it \
                signed before, restore its state directory";
            (Finding::wrong(WATERMARK, path.display(), error, fix), None)
        }
        Err(error) => (Finding::wrong(WATERMARK, path.display(), error, DAMAGED_FIX), None),
    };
    findings.push(finding);
    known
}

/// The network of the enrolled keys. Without a journal, it is the configured network.
fn network(config: &SignerConfig, root: Option<Digest>) -> Option<Network> {
    let ethereum = config.ethereum.clone().unwrap_or_default();
    let configured = ethereum.network().ok();
    let Some(root) = root else { return configured };
    let configured = configured.filter(|network| network.genesis_validators_root() == root);
    configured.or_else(|| {
        let network = Network::of_chain(root)?;
        Some(
            ethereum
                .gloas_epoch
                .map_or(network.clone(), |epoch| network.with_gloas_epoch(EthereumEpoch(epoch))),
        )
    })
}

fn compare(
    owner: &Owner,
    marks: &Marks,
    found: BTreeMap<KeyId, Result<Guarded, NotGuarded>>,
    findings: &mut Vec<Finding>,
) {
    let keys = found.len();
    let (mut stopped, mut ahead, mut unusable) = (0, 0, Vec::new());
    for (key, found) in found {
        match found {
            Ok(guarded) if guarded.cluster != owner.cluster => {
                let message = format!(
                    "enrolled in cluster {}, but the guard nodes are of cluster {}",
                    owner.cluster, guarded.cluster
                );
                let fix = "after a restore, enroll with `--repin`; otherwise correct the [[guard]] addresses";
                return findings.push(Finding::wrong(GUARD, KEYS, message, fix));
            }
            Ok(guarded) => {
                stopped +=
                    usize::from(matches!(guarded.state, KeyState::Frozen | KeyState::Quarantined { .. }));
                let is_known = marks.get(&key).is_none_or(|ours| guarded.newest.covers(&ours.claim()));
                ahead += usize::from(!is_known);
            }
            // Then the other keys get no answer either.
            Err(error @ NotGuarded::NoAnswer(GetKeyError::Unavailable { .. })) => {
                let fix = "run the doctor again when `interlock cluster status` shows a leader";
                return findings.push(Finding::warning(GUARD, KEYS, format!("not compared: {error}"), fix));
            }
            Err(error) => unusable.push((key, error)),
        }
    }
    if let Some((key, error)) = unusable.first() {
        let message = format!("{} of {keys} keys do not sign, such as {key}, which {error}", unusable.len());
        let fix = "add the keys to the guard cluster with `interlock key add-all`, or correct their signers";
        findings.push(Finding::wrong(GUARD, KEYS, message, fix));
    }
    if stopped > 0 {
        let message = format!("{stopped} of {keys} keys are frozen or quarantined, and do not sign");
        let fix = "if they must sign, run `interlock key unfreeze`, `interlock key unfreeze-all` or `interlock key lift-quarantine`";
        findings.push(Finding::warning(GUARD, KEYS, message, fix));
    }
    if ahead > 0 {
        let message = format!(
            "this signer may have signed more than the guard cluster approved with {ahead} of {keys} keys"
        );
        let fix = "refused requests leave this, such as those of a frozen key: if it stays after these keys have signed \
            again, the guard cluster lost data";
        findings.push(Finding::warning(GUARD, KEYS, message, fix));
    }
    if unusable.is_empty() && stopped + ahead == 0 {
        findings.push(Finding::good(GUARD, KEYS, format!("{keys} keys are registered for this signer")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::EthereumConfig;
    use interlock_client::fake_guard::Pki;
    use interlock_core::ClusterId;
    use interlock_core::ethereum::{BlockMark, EthereumRecord};
    use interlock_gate::watermark::validators::Journal;
    use interlock_messages::ethereum::ForkDate;
    use interlock_proto::Role;

    const CLUSTER: ClusterId = ClusterId([1; 16]);
    const CONFIG: &str = "state_dir = 'state'\nguard = []\n[tls]\nca = 'a'\ncert = 'b'\nkey = 'c'\n";

    fn owner(network: &str) -> Owner {
        Owner {
            cluster: CLUSTER,
            signer: SignerId::parse("alpha").unwrap(),
            genesis_validators_root: Network::named(network).unwrap().genesis_validators_root(),
            clusters: Vec::new(),
        }
    }

    fn at(slot: u64) -> EthereumRecord {
        EthereumRecord { block: Some(BlockMark { slot, signing_root: None }), attestation: None }
    }

    fn compared(found: &[Result<Guarded, NotGuarded>]) -> Vec<(Severity, String)> {
        let keys = || (1..).map(|number| KeyId([number; 32]));
        let marks = keys().zip(found).map(|(key, _)| (key, at(7))).collect();
        let mut findings = Vec::new();
        compare(&owner("hoodi"), &marks, keys().zip(found.iter().cloned()).collect(), &mut findings);
        findings.into_iter().map(|finding| (finding.severity, finding.message)).collect()
    }

    #[test]
    fn what_the_guard_cluster_knows_of_all_keys_is_a_few_lines() {
        let known = |cluster, state, slot| {
            let (name, newest, was_removed) = ("eth-1".to_owned(), at(slot), false);
            Ok(Guarded { cluster, name, state, newest, was_removed })
        };
        let good = known(CLUSTER, KeyState::Active, 7);
        let registered = "2 keys are registered for this signer";
        assert_eq!(compared(&[good.clone(), good.clone()]), [(Severity::Good, registered.to_owned())]);

        let foreign = Err(NotGuarded::NotShared { name: "val".to_owned() });
        let frozen = known(CLUSTER, KeyState::Frozen, 7);
        let behind = known(CLUSTER, KeyState::Active, 6);
        for (bad, severity) in [(&foreign, Severity::Wrong), (&behind, Severity::Warning)] {
            let found = compared(&[bad.clone(), bad.clone(), known(CLUSTER, KeyState::Active, 8)]);
            assert!(found.len() == 1 && found[0].0 == severity, "{found:?}");
            assert!(found[0].1.contains("2 of 3 keys"), "{found:?}");
        }
        let found = compared(&[good.clone(), foreign, frozen, behind]);
        let severities: Vec<_> = found.iter().map(|(severity, _)| *severity).collect();
        assert_eq!(severities, [Severity::Wrong, Severity::Warning, Severity::Warning]);
        assert!(found.iter().all(|(_, message)| message.contains("1 of 4 keys")), "{found:?}");

        let other = compared(&[good.clone(), known(ClusterId([2; 16]), KeyState::Active, 7)]);
        assert!(other.len() == 1 && other[0].0 == Severity::Wrong, "{other:?}");
        let message = "no leader".to_owned();
        let silent = compared(&[good, Err(NotGuarded::NoAnswer(GetKeyError::Unavailable { message }))]);
        assert!(silent.len() == 1 && silent[0].0 == Severity::Warning, "{silent:?}");
    }

    #[test]
    fn in_each_state_a_key_is_a_warning_only_if_an_operator_can_let_it_sign_again() {
        for (state, severity) in [
            (KeyState::Active, Severity::Good),
            (KeyState::Frozen, Severity::Warning),
            (KeyState::Quarantined { frozen: false }, Severity::Warning),
            (KeyState::Quarantined { frozen: true }, Severity::Warning),
            (KeyState::Retired, Severity::Good),
        ] {
            let name = "eth-1".to_owned();
            let found =
                compared(&[Ok(Guarded { cluster: CLUSTER, name, state, newest: at(7), was_removed: false })]);
            assert!(found.len() == 1 && found[0].0 == severity, "{state}: {found:?}");
        }
    }

    /// `interlock web3signer` needs no `[ethereum]`: the local watermarks show the network of the keys.
    #[tokio::test]
    async fn an_enrolled_signer_needs_no_section_of_its_own() {
        let directory = tempfile::tempdir().unwrap();
        let mut config: SignerConfig = toml::from_str(CONFIG).unwrap();
        config.resolve_paths(directory.path());
        assert!(check(&config).is_err(), "it has no keys at all");
        std::fs::create_dir(&config.state_dir).unwrap();
        let marks = Marks::from([(KeyId([1; 32]), at(7))]);
        Journal::create(&RealDisk, &config.state_dir, &owner("hoodi"), &marks).unwrap();
        check(&config).unwrap();
        let mut findings = Vec::new();
        check_keys(&config, None, false, &mut findings).await;
        let found: Vec<_> = findings.iter().map(|found| (found.severity, found.check)).collect();
        assert_eq!(found, [(Severity::Good, WATERMARK), (Severity::Good, fork::FORK)], "{findings:?}");
        assert_eq!(findings[1].about, "hoodi");

        let pki = Pki::new();
        for (name, is_foreign) in [("alpha", false), ("beta", true)] {
            let certificate = (pki.files(name, Role::Signer).load().unwrap(), SignerId::parse(name).unwrap());
            findings.clear();
            check_keys(&config, Some(certificate), false, &mut findings).await;
            let is_wrong = findings.iter().any(|found| found.severity == Severity::Wrong);
            assert_eq!(is_wrong, is_foreign, "{findings:?}");
        }
    }

    fn configured(network: &str, gloas_epoch: Option<u64>) -> SignerConfig {
        let ethereum =
            EthereumConfig { network: network.to_owned(), gloas_epoch, ..EthereumConfig::default() };
        SignerConfig { ethereum: Some(ethereum), ..toml::from_str(CONFIG).unwrap() }
    }

    #[test]
    fn the_enrolled_network_counts_with_the_configured_fork() {
        let config = configured("mainnet", Some(7));
        for (root, name) in [(None, "mainnet"), (Some(owner("hoodi").genesis_validators_root), "hoodi")] {
            let found = network(&config, root).unwrap();
            assert_eq!(found.name(), name);
            assert!(matches!(found.gloas(), ForkDate::Epoch(EthereumEpoch(7))), "{name}");
        }
        assert!(network(&config, Some(Digest([9; 32]))).is_none());
    }

    #[test]
    fn a_start_warns_only_of_a_fork_that_looks_wrong() {
        assert_eq!(fork_warning(&configured("hoodi", None)), None);
        for epoch in [123_456, u64::MAX - 1] {
            assert!(fork_warning(&configured("mainnet", Some(epoch))).is_some(), "{epoch}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_missing_journal_may_be_enrolled_again() {
        let directory = tempfile::tempdir().unwrap();
        let config = SignerConfig { state_dir: directory.path().to_owned(), ..configured("hoodi", None) };
        let mut findings = Vec::new();
        assert!(journal(&config, &mut findings).await.is_none());
        std::fs::write(journal_path(&config.state_dir), "damaged").unwrap();
        assert!(journal(&config, &mut findings).await.is_none());
        let found: Vec<_> =
            findings.iter().map(|found| (found.severity, found.fix.starts_with("do not enroll"))).collect();
        assert_eq!(found, [(Severity::Wrong, false), (Severity::Wrong, true)]);
    }
}
