//! Keeps the newest backups in a directory. Their names contain the date.
//!
//! It removes only readable backups of the same cluster whose name this module has given. It never removes the new
//! backup.

use interlock_core::ClusterId;
use interlock_disk::Disk;
use interlock_node::{Backup, BackupError};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;

const PREFIX: &str = "guard-";
const SUFFIX: &str = ".backup";
/// The date in a name, with `0` for each digit.
const DATE_SHAPE: &str = "0000-00-00T000000Z";

#[derive(Debug, Default)]
pub(crate) struct Pruned {
    /// Oldest first.
    pub(crate) removed: Vec<PathBuf>,
    /// Files that are named like backups but cannot be read. They stay.
    pub(crate) unreadable: Vec<(PathBuf, BackupError)>,
}

/// `guard-2026-11-24T053807Z.backup`: names sort by date.
pub(crate) fn name(now: OffsetDateTime) -> String {
    let (date, time) = (now.date(), now.time());
    format!("{PREFIX}{date}T{:02}{:02}{:02}Z{SUFFIX}", time.hour(), time.minute(), time.second())
}

/// Removes the oldest backups of the cluster from the directory of `new`, until `keep` are left. The caller has
/// verified `new`. An error comes with the path that cannot be read or changed.
pub(crate) fn prune(
    disk: &dyn Disk,
    new: &Path,
    cluster: ClusterId,
    keep: NonZeroUsize,
) -> Result<Pruned, (PathBuf, BackupError)> {
    let directory = interlock_disk::directory_of(new);
    let mut pruned = Pruned::default();
    let mut older = Vec::new();
    for name in disk.list(directory).map_err(|error| (directory.to_owned(), error.into()))? {
        let path = directory.join(&name);
        if !is_ours(&name) || path == new {
            continue;
        }
        match Backup::read(disk, &path) {
            Ok(found) if found.label.cluster == cluster => older.push((found.label.applied, name, path)),
            // Another cluster has its own series.
            Ok(_) => {}
            Err(error) => pruned.unreadable.push((path, error)),
        }
    }
    // Sort by the newest log entry in each backup, not by its date: a clock may have been wrong.
    older.sort();
    let surplus = (older.len() + 1).saturating_sub(keep.get());
    for (_, _, path) in older.into_iter().take(surplus) {
        disk.remove(&path).map_err(|error| (path.clone(), error.into()))?;
        pruned.removed.push(path);
    }
    disk.sync_dir(directory).map_err(|error| (directory.to_owned(), error.into()))?;
    Ok(pruned)
}

fn is_ours(name: &str) -> bool {
    let date = name.strip_prefix(PREFIX).and_then(|rest| rest.strip_suffix(SUFFIX));
    date.is_some_and(|date| date.replace(|digit: char| digit.is_ascii_digit(), "0") == DATE_SHAPE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::{Action, Command, KeyId, LogPosition, State};
    use interlock_disk::sim::{Fault, FaultKind};
    use interlock_disk::{Operation, SimDisk};
    use interlock_node::BackupOrigin;
    use time::Duration;

    const DIRECTORY: &str = "/backups";

    fn directory() -> SimDisk {
        let disk = SimDisk::new();
        disk.create_dir(Path::new(DIRECTORY)).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        disk
    }

    fn cluster(id: u8) -> ClusterId {
        ClusterId([id; 16])
    }

    fn bytes(id: u8) -> Vec<u8> {
        let origin = BackupOrigin {
            node_id: 1,
            saved_at_unix_seconds: 7,
            saved_by: "operator ops".to_owned(),
            program: "0.1.0".to_owned(),
        };
        Backup::of(State::genesis(cluster(id)), origin).encode()
    }

    fn day(day: i64) -> String {
        name(OffsetDateTime::from_unix_timestamp(1_795_498_687).unwrap() + Duration::days(day))
    }

    fn add(disk: &SimDisk, name: &str, keep: usize) -> Pruned {
        let path = Path::new(DIRECTORY).join(name);
        write(disk, name, &bytes(3));
        prune(disk, &path, cluster(3), NonZeroUsize::new(keep).unwrap()).unwrap()
    }

    fn write(disk: &SimDisk, name: &str, bytes: &[u8]) {
        disk.create(&Path::new(DIRECTORY).join(name)).unwrap().write_at(0, bytes).unwrap();
    }

    #[test]
    fn only_older_backups_of_this_cluster_are_removed() {
        let disk = directory();
        let others = [
            ("guard-2026-11-01T000000Z.backup", &bytes(3)[1..]),
            ("guard-2026-11-02T000000Z.backup", &bytes(4)),
            ("guard-before-the-move.backup", &bytes(3)),
            ("notes", b"mine"),
        ];
        others.iter().for_each(|(name, bytes)| write(&disk, name, bytes));
        for at in 0..4 {
            let pruned = add(&disk, &day(at), 2);
            assert_eq!(pruned.removed.len(), usize::from(at >= 2));
            assert_eq!(pruned.unreadable.len(), 1);
        }
        let mut expected = [day(2), day(3)].to_vec();
        expected.extend(others.map(|(name, _)| name.to_owned()));
        expected.sort();
        assert_eq!(disk.list(Path::new(DIRECTORY)).unwrap(), expected);
    }

    #[test]
    fn a_wrong_clock_does_not_cost_the_new_one() {
        let disk = directory();
        add(&disk, &day(9), 1);
        let pruned = add(&disk, &day(0), 1);
        assert_eq!(pruned.removed, [Path::new(DIRECTORY).join(day(9))]);
        assert_eq!(disk.list(Path::new(DIRECTORY)).unwrap(), ["guard-2026-11-24T053807Z.backup"]);
    }

    /// Saves a backup that contains the log up to this entry.
    fn save(disk: &SimDisk, at_day: u32, log_index: u64) -> PathBuf {
        let mut state = State::genesis(cluster(3));
        let action = Action::RaiseRules { expected_rules: 1, rules: 2 };
        let command = Command { cluster: cluster(3), key: KeyId::of_cluster(cluster(3)), action };
        state.apply(LogPosition { log_index, item: 0 }, &command);
        let origin = BackupOrigin {
            node_id: 1,
            saved_at_unix_seconds: u64::from(at_day) * 86_400,
            saved_by: "operator ops".to_owned(),
            program: "0.1.0".to_owned(),
        };
        let path = Path::new(DIRECTORY).join(day(at_day.into()));
        interlock_disk::replace_file(disk, &path, &Backup::of(state, origin).encode()).unwrap();
        path
    }

    fn keep(disk: &SimDisk, new: &Path, count: usize) -> Result<Pruned, (PathBuf, BackupError)> {
        prune(disk, new, cluster(3), NonZeroUsize::new(count).unwrap())
    }

    #[test]
    fn the_backups_with_the_shortest_log_go_first_whatever_their_date() {
        // The day and the newest log entry of each backup, from the first to go to the last.
        let backups = [(900, 5), (2, 20), (3, 20), (1, 50)];
        for (count, surplus) in [(1, 4), (2, 3), (3, 2), (4, 1), (5, 0), (6, 0)] {
            let disk = directory();
            let paths = backups.map(|(at_day, log_index)| save(&disk, at_day, log_index));
            let new = save(&disk, 4, 60);
            assert_eq!(keep(&disk, &new, count).unwrap().removed, paths[..surplus], "keep {count}");
            let durable = disk.durable_copy(Path::new(DIRECTORY));
            assert_eq!(durable.list(Path::new(DIRECTORY)).unwrap().len(), 5 - surplus, "keep {count}");
        }
    }

    #[test]
    fn files_that_stay_do_not_count_as_kept_backups() {
        let disk = directory();
        let good = save(&disk, 0, 5);
        write(&disk, &day(1), b"damaged");
        write(&disk, &day(2), &bytes(4));
        let pruned = keep(&disk, &save(&disk, 3, 9), 2).unwrap();
        assert_eq!((pruned.removed.len(), pruned.unreadable.len()), (0, 1));
        Backup::read(&disk, &good).unwrap();
    }

    #[test]
    fn a_directory_that_cannot_be_read_or_changed_is_an_error() {
        keep(&directory(), &Path::new("/absent").join(day(0)), 1).unwrap_err();
        for operation in [Operation::Remove, Operation::SyncDir] {
            let disk = directory();
            let (old, new) = (save(&disk, 0, 5), save(&disk, 1, 9));
            disk.inject(Fault::from_now(operation, "", FaultKind::Io));
            let (path, _) = keep(&disk, &new, 1).unwrap_err();
            assert_eq!(path, if operation == Operation::Remove { old } else { DIRECTORY.into() });
        }
    }

    #[test]
    fn a_copy_that_an_operator_named_is_not_part_of_the_series() {
        assert!(is_ours(&name(OffsetDateTime::UNIX_EPOCH)));
        for other in [
            "guard-2026-11-24T053807Z.backup.keep",
            "guard-2026-11-24T053807Z-keep.backup",
            "old-guard-2026-11-24T053807Z.backup",
            "2026-11-24T053807Z.backup",
            "guard-2026-11-24T053807Z",
            "guard-2026-11-24.backup",
            "guard-keep-me-noTpleaseZ.backup",
        ] {
            assert!(!is_ours(other), "{other}");
        }
    }
}
