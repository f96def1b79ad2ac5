//! Opens each key separately, so that it fails alone. A start and a reload use the same steps.

use super::known_keys::{note, recall};
use super::{OpenKey, Sections, StartError, open, open_shares};
use crate::config::{KeyConfig, SignerConfig, Taken};
use interlock_core::{ClusterId, KeyName, SignerId};
use interlock_disk::Disk;
use interlock_gate::watermark::{path_of, read_watermark};
use std::time::Instant;

/// The keys that did not start, each with its cause.
pub type KeyFailures<E = StartError> = Vec<(KeyName, E)>;

/// Opens one key with its local watermarks. A key store that is known gets time `until` then.
pub(crate) fn open_whole<'a>(
    disk: &dyn Disk,
    config: &SignerConfig,
    section: &'a KeyConfig,
    signer: &SignerId,
    until: Instant,
    others: &Sections<'_>,
) -> Result<OpenKey<'a>, StartError> {
    config.check_key(section)?;
    let known = section.key_file().is_none().then(|| recall(disk, config, section, until)).flatten();
    let (key, watermark) = open(disk, config, section, known)?;
    others.check(&section.name, &key)?;

    let mut watermark = watermark?;
    watermark.belong_to(&section.name, signer, &section.chain_id)?;
    if key.store_works().is_some() {
        note(disk, config, section, key.public_key());
    }
    let shares = open_shares(disk, config, section, &key)?;
    Ok(OpenKey { config: section, key, watermark, shares })
}

/// Of two sections with the same name, validator node or key, the first whole one counts.
pub(crate) fn open_keys<'a>(
    disk: &dyn Disk,
    config: &'a SignerConfig,
    signer: &SignerId,
) -> (Vec<OpenKey<'a>>, KeyFailures) {
    // All key stores together have this much time.
    let until = Instant::now() + config.timing.key_store_timeout();
    let mut taken = Taken::default();
    let mut sections = Sections::default();
    let mut open = |section: &'a KeyConfig| {
        taken.check(section)?;
        let opened = open_whole(disk, config, section, signer, until, &sections)?;
        sections.add(&section.name, &opened.key)?;
        taken.add(section)?;
        Ok(opened)
    };

    let mut opened = Vec::new();
    let mut failures = KeyFailures::new();
    for section in &config.keys {
        match open(section) {
            Ok(key) => opened.push(key),
            Err(error) => failures.push((section.name.clone(), error)),
        }
    }

    // If one key has two local watermarks, each can lack what the other one has (S7).
    for (second, error) in &failures {
        let StartError::SameKey { first, id, .. } = error else { continue };
        if super::has_watermark(disk, config, second, *id) {
            opened.retain(|key| key.config.name != *first);
        }
    }
    fail_replaced(disk, config, &mut opened, &mut failures);
    (opened, failures)
}

/// After a restore, a key can still be enrolled in a cluster that other keys have left. It fails alone.
fn fail_replaced(
    disk: &dyn Disk,
    config: &SignerConfig,
    opened: &mut Vec<OpenKey<'_>>,
    failures: &mut KeyFailures,
) {
    if opened.is_empty() || one_cluster(opened).is_ok() {
        return;
    }

    let files = opened.iter().map(|key| read_watermark(disk, &path_of(&config.state_dir, &key.config.name)));
    let files: Vec<_> = files.flatten().collect();
    opened.retain(|key| {
        let found = key.watermark.cluster();
        let Some(newer) = files.iter().find(|file| file.cluster != found && file.clusters.contains(&found))
        else {
            return true;
        };
        let key = key.config.name.clone();
        failures.push((key.clone(), StartError::TwoClusters { key, pinned: newer.cluster, found }));
        false
    });
}

pub(crate) fn one_cluster(keys: &[OpenKey<'_>]) -> Result<ClusterId, StartError> {
    let pinned = keys[0].watermark.cluster();
    match keys.iter().find(|key| key.watermark.cluster() != pinned) {
        Some(OpenKey { config, watermark, .. }) => {
            Err(StartError::TwoClusters { key: config.name.clone(), pinned, found: watermark.cluster() })
        }
        None => Ok(pinned),
    }
}
