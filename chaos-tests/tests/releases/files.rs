//! Reads each file of a release, and compares its digests with the recorded ones.

use std::path::Path;
use std::sync::Arc;

use interlock_core::{ClusterId, LogPosition, State};
use interlock_disk::RealDisk;
use interlock_gate::watermark::read_watermarks;
use interlock_store::{AuditReader, AuditRecord, BackupFile, ChainCheck, read_survivor};

use crate::archive;

pub(crate) fn check(commit: &str) {
    let directory = archive::unpack(commit);
    let entries = std::fs::read_dir(directory.path()).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();

    let mut found = String::new();
    for name in names.iter().filter(|name| *name != "val.json") {
        let path = directory.path().join(name);
        let lines = if name.starts_with("data-") {
            data_directory(&path)
        } else if name.ends_with(".backup") {
            backup(&path)
        } else {
            state_directory(&path)
        };
        found += &format!("{name}\n  {}\n", lines.join("\n  "));
    }

    let recorded = archive::path(commit, "txt");
    if std::env::var_os("INTERLOCK_REWRITE_GOLDEN").is_some() && !recorded.exists() {
        std::fs::write(&recorded, &found).unwrap();
    }
    assert_eq!(found, std::fs::read_to_string(recorded).unwrap());
}

fn describe(state: &State) -> Vec<String> {
    let quarantined = state.keys().filter(|(_, key)| key.state.name().as_str() == "quarantined").count();
    vec![
        format!(
            "rule version {}, {} keys, {quarantined} quarantined",
            state.rule_version(),
            state.keys().len()
        ),
        format!("state digest {}", state.digest()),
        format!("audit chain {}", state.audit_chain()),
    ]
}

/// The state after the snapshot and the log, and the audit trail that the release wrote.
fn data_directory(path: &Path) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let copy = path.with_extension("copy");
    let state = runtime.block_on(read_survivor(Arc::new(RealDisk), path, &copy)).unwrap().state;

    let records = audit_trail(path);
    if !path.ends_with("data-restored") {
        replay(state.cluster(), &records);
    }

    let mut lines = describe(&state);
    lines.push(format!("{} audit records, up to {}", records.len(), records.last().unwrap().chain));
    lines
}

fn audit_trail(path: &Path) -> Vec<AuditRecord> {
    let reader = AuditReader::of_directory(Arc::new(RealDisk), path).unwrap();
    let mut check = ChainCheck::default();
    let mut records = Vec::new();
    let mut next = LogPosition { log_index: 0, item: 0 };
    loop {
        let page = reader.page(next, 1_000, None).unwrap();
        assert_eq!(page.damage, [""; 0]);
        for stored in page.records {
            check.add(&stored);
            records.push(stored.record);
        }
        if page.end {
            assert!(check.finish().holds());
            return records;
        }
        next = page.next;
    }
}

/// The snapshot hides the first entries of the log. The audit trail has them all, with the verdicts of the release.
fn replay(cluster: ClusterId, records: &[AuditRecord]) {
    let mut state = State::genesis(cluster);
    for record in records {
        assert_eq!(state.apply(record.at, &record.command), record.verdict, "{:?}", record.command);
        assert_eq!(state.audit_chain(), record.chain);
    }
}

fn backup(path: &Path) -> Vec<String> {
    let file = BackupFile::open(&RealDisk, path).unwrap();
    assert!(file.is_label_proven());

    let mut lines = describe(&file.backup.state);
    lines.push(format!("{} pages of events", file.pages().count()));
    lines
}

fn state_directory(path: &Path) -> Vec<String> {
    let mut lines = Vec::new();
    for found in read_watermarks(&RealDisk, path).unwrap() {
        let file = found.file.file_name().unwrap().to_string_lossy();
        let claim = hex::encode(interlock_core::events::to_bytes(&found.claim));
        lines.push(format!(
            "{file}: key {}, height {}, claim {claim}",
            found.key,
            found.claim.reach_height()
        ));
    }
    lines.sort();
    lines
}
