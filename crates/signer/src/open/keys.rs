//! Opens each key separately, so that it fails alone. A start and a reload use the same steps.

use super::known_keys::{note, recall};
use super::{OpenKey, Sections, StartError, open, open_shares};
use crate::config::{KeyConfig, SignerConfig, Taken};
use interlock_core::{KeyName, SignerId};
use interlock_disk::Disk;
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
    (opened, failures)
}
