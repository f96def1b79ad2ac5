//! Checks the signer's own files: key files and local watermarks.

use crate::config::{KeyConfig, SignerConfig};
use crate::doctor::{Finding, OwnKey, OwnWatermark};
use crate::open::{StartError, noise_key, open_key};
use interlock_core::KeyId;
use interlock_core::text::word;
use interlock_disk::RealDisk;
use interlock_gate::watermark::{WatermarkError, find_renamed, path_of, read_record, share_path_of};
use interlock_keystores::{KeyError, Token, WARN_BEFORE, expiry_text};
use interlock_privval::{Address, NoiseId};
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const STATE_DIR: &str = "state-dir";
const KEY_FILE: &str = "key-file";
const KEY_STORE: &str = "key-store";
pub(super) const WATERMARK: &str = "watermark";
const CLUSTER: &str = "cluster";
const NOISE: &str = "noise";
pub(super) const DAMAGED_FIX: &str = "do not enroll again: restore the file, or replace the signer";

/// A user who can write to this directory can delete the local watermarks.
pub(super) fn check_state_dir(state_dir: &Path, findings: &mut Vec<Finding>) {
    let about = state_dir.display();
    let found = match std::fs::metadata(state_dir) {
        Ok(found) => found,
        Err(error) => {
            let message = format!("not readable: {error}");
            let fix = "mount its disk; if this signer is new, run `interlock signer enroll` once";
            return findings.push(Finding::wrong(STATE_DIR, about, message, fix));
        }
    };
    let mode = found.permissions().mode() & 0o777;
    findings.push(if mode & 0o022 == 0 {
        Finding::good(STATE_DIR, about, format!("permissions {mode:04o}"))
    } else {
        let message = format!("permissions {mode:04o}: other users can change the local watermarks");
        Finding::wrong(STATE_DIR, about, message, &format!("run `chmod 700 {}`", word(state_dir.display())))
    });
}

pub(super) fn check_key(config: &SignerConfig, key: &KeyConfig, findings: &mut Vec<Finding>) -> OwnKey {
    let ours = match open_key(config, key) {
        Ok(ours) => {
            findings.push(match ours.store_works() {
                None => Finding::good(KEY_FILE, &key.name, &key.place),
                Some(_) if ours.split().is_some() => {
                    let message =
                        format!("{}; `interlock key-file check-shares` tests it with the others", key.place);
                    Finding::good(KEY_FILE, &key.name, message)
                }
                Some(_) => {
                    let message = format!("{} made a test signature", key.place);
                    Finding::good(KEY_STORE, &key.name, message)
                }
            });
            check_credentials(key, findings);
            Some(ours)
        }
        Err(error @ StartError::Key { source: KeyError::Store { .. }, .. }) => {
            let fix = "correct [key.store] or the key store, as docs/operating/key-stores.md shows";
            findings.push(Finding::wrong(KEY_STORE, &key.name, error, fix));
            None
        }
        Err(error) => {
            let fix = "install the right key file, readable only by its owner";
            findings.push(Finding::wrong(KEY_FILE, &key.name, error, fix));
            None
        }
    };
    let watermark = watermark(&config.state_dir, key, ours.as_ref().map(|key| key.id()), findings);
    if let (Some(ours), Some(watermark)) = (&ours, &watermark)
        && ours.id() != watermark.key
    {
        let place = &key.place;
        let message =
            format!("the watermark belongs to key {}, but {place} has key {}", watermark.key, ours.id());
        let fix = "the key cannot start: install the right key file or the right state directory";
        findings.push(Finding::wrong(WATERMARK, &key.name, message, fix));
    }
    if watermark.is_some()
        && ours.as_ref().is_some_and(|ours| ours.split().is_some())
        && let Err(error) = read_record(&RealDisk, &share_path_of(&config.state_dir, &key.name))
    {
        let fix = "the key cannot start: if the key is newly split, run `interlock signer enroll`";
        findings.push(Finding::wrong(WATERMARK, &key.name, error, fix));
    }
    OwnKey {
        name: key.name.to_string(),
        chain_id: key.chain_id.to_string(),
        public_key: ours.map(|ours| *ours.public_key()),
        watermark,
    }
}

/// Warns if the credentials of a key store expire soon, because the key then stops signing.
fn check_credentials(key: &KeyConfig, findings: &mut Vec<Finding>) {
    let fix = "replace the credentials as docs/operating/key-stores.md shows";
    if let Some(warning) = key.place.warning() {
        findings.push(Finding::warning(KEY_STORE, &key.name, warning, fix));
    }
    // The request blocks its thread, which a task must not do.
    let place = &key.place;
    let token = std::thread::scope(|scope| scope.spawn(|| place.token(false)).join()).ok().flatten();
    match token {
        Some(Ok(Token { ends_in: Some(left), .. })) if left < WARN_BEFORE => {
            findings.push(Finding::warning(KEY_STORE, &key.name, expiry_text(left), fix));
        }
        Some(Err(error)) => {
            let message = format!("it is unknown when the token ends: {error}");
            let fix = "give the token the policy default";
            findings.push(Finding::warning(KEY_STORE, &key.name, message, fix));
        }
        _ => {}
    }
}

/// Two sections for one key would sign independently of each other.
pub(super) fn check_sections(keys: &[OwnKey], findings: &mut Vec<Finding>) {
    let mut known = BTreeMap::new();
    for key in keys {
        let Some(public_key) = &key.public_key else { continue };
        if let Some(first) = known.insert((&key.chain_id, public_key.as_bytes()), &key.name) {
            let message =
                format!("the [[key]] section {first} is for the same key, so this one does not start");
            let fix =
                "remove one of the sections; a key with several validator nodes has several [[key.node]]";
            findings.push(Finding::wrong(KEY_FILE, &key.name, message, fix));
        }
    }
}

fn watermark(
    state_dir: &Path,
    key: &KeyConfig,
    id: Option<KeyId>,
    findings: &mut Vec<Finding>,
) -> Option<OwnWatermark> {
    let path = path_of(state_dir, &key.name);
    let read = read_record(&RealDisk, &path).map_err(|error| match path.try_exists() {
        Ok(false) => WatermarkError::Missing { key: key.name.clone(), path: path.clone() },
        // A file that this user may not see is not missing.
        _ => error,
    });
    let error = match read {
        Ok(found) => {
            let newest = found.newest.map(|mark| mark.exact());
            let floor_height = found.floor_height;
            let watermark = OwnWatermark { cluster: found.cluster, key: found.key, floor_height, newest };
            findings.push(Finding::good(WATERMARK, &key.name, watermark.describe()));
            return Some(watermark);
        }
        Err(error) => error,
    };
    findings.push(if !matches!(error, WatermarkError::Missing { .. }) {
        Finding::wrong(WATERMARK, &key.name, error, DAMAGED_FIX)
    } else if let Some(file) = id.and_then(|id| find_renamed(&RealDisk, state_dir, &key.name, id).ok()?) {
        let message = format!("the local watermark of this key is still called {}", file.display());
        let fix = "run `interlock signer enroll`, which gives it the new name of the [[key]] section";
        Finding::wrong(WATERMARK, &key.name, message, fix)
    } else {
        let fix = "if this signer is new, run `interlock signer enroll` once; if it signed before, restore its state directory";
        Finding::wrong(WATERMARK, &key.name, error, fix)
    });
    None
}

/// Nodes at a `noise://` address must know the peer ID of this signer.
pub(super) fn check_noise(config: &SignerConfig, findings: &mut Vec<Finding>) {
    for node in config.keys.iter().flat_map(|key| &key.nodes) {
        let Address::Noise { port, .. } = &node.address else { continue };
        findings.push(match noise_key::read(&RealDisk, config) {
            Ok(Some(ours)) => {
                let ours = NoiseId::of(&ours.verifying_key());
                let message =
                    format!("the node needs priv_validator_laddr = \"noise://{ours}@IP_ADDRESS:{port}\"");
                Finding::good(NOISE, &node.name, message)
            }
            Ok(None) => {
                let message = "this signer has no peer ID yet, so the node cannot know it";
                Finding::warning(NOISE, &node.name, message, "start this signer once, then run this again")
            }
            Err(error) => {
                let fix = "correct the permissions; without the file, the signer gets another peer ID";
                Finding::wrong(NOISE, &node.name, error, fix)
            }
        });
    }
}

/// One process can serve only one guard cluster.
pub(super) fn check_clusters(keys: &[OwnKey], findings: &mut Vec<Finding>) {
    let mut enrolled = keys.iter().filter_map(|key| Some((key, key.watermark?.cluster)));
    let Some((_, first)) = enrolled.next() else { return };
    for (key, cluster) in enrolled.filter(|(_, cluster)| *cluster != first) {
        let message = format!("enrolled in cluster {cluster}, but the key before it in cluster {first}");
        let fix = "after a restore, run `interlock signer enroll --repin`; otherwise use one signer for each cluster";
        findings.push(Finding::wrong(CLUSTER, &key.name, message, fix));
    }
}
