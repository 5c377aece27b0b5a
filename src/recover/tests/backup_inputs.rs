//! Tests of backups as inputs of a plan.

use std::time::Duration;

use tempfile::NamedTempFile;

use super::*;
use crate::backup::{BackupFormat, backup};

/// Packs a backup directory into an archive, as tar and zstd would.
fn pack_archive(directory: &Path) -> NamedTempFile {
    let archive = NamedTempFile::new().unwrap();
    let mut tar = tar::Builder::new(zstd::Encoder::new(archive.reopen().unwrap(), 1).unwrap());
    let name = Path::new(directory.file_name().unwrap());
    for file in ["manifest.json", "SHA256SUMS"] {
        tar.append_path_with_name(directory.join(file), name.join(file))
            .unwrap();
    }
    for id in ABC {
        tar.append_dir_all(name.join(id), directory.join(id))
            .unwrap();
    }
    tar.into_inner().unwrap().finish().unwrap();
    archive
}

/// Reads a backup as inputs, and returns each corruption in the form `SERVER: FINDING`.
fn list_damage(backup: &Path) -> Vec<String> {
    let mut list = Vec::new();
    for input in read_inputs(&[backup]).unwrap().list {
        for corruption in &input.facts.corruption {
            list.push(format!("{}: {}", input.facts.id, corruption.id));
        }
    }
    list
}

fn count_manifest_damage(backup: &Path) -> usize {
    list_damage(backup)
        .iter()
        .filter(|corruption| corruption.ends_with("BACKUP-004"))
        .count()
}

#[test]
fn backup_can_be_the_source_but_does_not_count_toward_the_quorum() {
    let cluster = TestCluster::with_three_voters();
    let backups = tempfile::tempdir().unwrap();
    for form in [BackupFormat::Directory, BackupFormat::Archive] {
        let created = backup(cluster.path(), backups.path(), form, Duration::ZERO, &()).unwrap();
        let inputs = read_inputs(&[&created.path]).unwrap();

        let outcome = default_plan(inputs.list);
        assert_eq!(outcome.file.source_server.id, "a");
        assert_eq!(outcome.file.head.number, 100);
        assert_eq!(outcome.refused_by, ["RECOVER-001", "RECOVER-002"]);
        assert_eq!(outcome.file.coverage.counted, NO_IDS);
    }
}

#[test]
fn archive_has_the_heads_of_its_directory_without_staying_unpacked() {
    let backups = tempfile::tempdir().unwrap();
    let block_101 = child_of(BLOCK_100);
    let log = [
        bootstrap(ABC),
        noop(2, 5),
        block(3, 5, &block_101),
        block(4, 5, BLOCK_100),
    ];
    let (_cluster, directory) = back_up_log(&log, 5, backups.path());
    let archive = pack_archive(&directory);

    for path in [&directory, archive.path()] {
        let inputs = read_inputs(&[path]).unwrap().list;
        assert_eq!(inputs.len(), ABC.len());
        for input in inputs {
            assert_eq!(
                input.read_head(WhichHead::Highest).unwrap().unwrap(),
                block_101
            );
            assert_eq!(
                input.read_head(WhichHead::Last).unwrap().unwrap(),
                BLOCK_100
            );
        }
    }
}

#[test]
fn modified_backup_counts_as_damage() {
    let cluster = TestCluster::with_three_voters();
    let backups = tempfile::tempdir().unwrap();
    let path = backup(
        cluster.path(),
        backups.path(),
        BackupFormat::Directory,
        Duration::ZERO,
        &(),
    )
    .unwrap()
    .path;

    // Flip a bit in the block's parent hash, which neither bolt nor Raft would notice.
    let log_path = path.join("a").join(LOG_FILE);
    let mut bytes = fs::read(&log_path).unwrap();
    let block_offset = bytes
        .windows(BLOCK_100.len())
        .position(|window| window == BLOCK_100)
        .unwrap();
    bytes[block_offset + 40] ^= 1;
    fs::write(&log_path, &bytes).unwrap();
    assert_eq!(list_damage(&path), ["a: BACKUP-002", "a: PAY-001"]);
    assert_eq!(
        list_damage(pack_archive(&path).path()),
        ["a: BACKUP-002", "a: PAY-001"]
    );

    fs::remove_file(&log_path).unwrap();
    assert_eq!(list_damage(&path)[0], "a: BACKUP-001");

    let sums_path = path.join("SHA256SUMS");
    fs::write(&sums_path, "").unwrap();
    assert_eq!(
        count_manifest_damage(&path),
        ABC.len(),
        "either the manifest or the checksum list may have changed"
    );

    fs::remove_file(&sums_path).unwrap();
    assert_eq!(count_manifest_damage(&path), 0);
}

/// Backs up three servers with `log` in `term`. Returns the servers, and the path of the backup.
fn back_up_log(log: &[Log<'static>], term: u64, backup_dir: &Path) -> (TestCluster, PathBuf) {
    let cluster = TestCluster::empty();
    for id in ABC {
        cluster.write_server(id, log, term, Some("a"));
    }
    let format = BackupFormat::Directory;
    let created = backup(cluster.path(), backup_dir, format, Duration::ZERO, &()).unwrap();
    (cluster, created.path)
}

/// Returns the inputs of a backup of three servers with `log` in `term`, and the directory with it.
fn backup_with_log(log: &[Log<'static>], term: u64) -> (TempDir, Vec<Input>) {
    let backups = tempfile::tempdir().unwrap();
    let (_cluster, path) = back_up_log(log, term, backups.path());
    (backups, read_inputs(&[path]).unwrap().list)
}

#[test]
fn backup_of_a_past_history_is_not_the_source_despite_its_higher_term() {
    let (_backups, mut inputs) =
        backup_with_log(&[bootstrap(ABC), noop(2, 9), block(3, 9, BLOCK_100)], 9);
    let block_101 = child_of(BLOCK_100);
    let members = bootstrap(&["a", "b", "c", "d", "e"]);
    let log = [
        members,
        noop(2, 5),
        block(3, 5, &block_101),
        block(4, 5, &child_of(&block_101)),
    ];
    let live = TestCluster::empty();
    for id in ["b", "c"] {
        live.write_server(id, &log, 5, Some("b"));
    }
    inputs.extend(live.inputs(&["b", "c"]));

    let coverage = Coverage::new(&Classification::new(&inputs, None).unwrap());
    assert_eq!((coverage.counted.len(), coverage.voter_count), (2, 5));
    assert!(!coverage.covered_by_inputs);
}

#[test]
fn block_on_a_quorum_is_kept_although_a_trial_has_held_later_elections() {
    let start = [bootstrap(ABC), noop(2, 5), block(3, 5, BLOCK_100)];
    let (live, trial) = (TestCluster::empty(), TestCluster::empty());
    for id in ABC {
        let live_log = [&start[..], &[block(4, 5, &child_of(BLOCK_100))]].concat();
        live.write_server(id, &live_log, 5, Some("a"));
        trial.write_server(id, &[&start[..], &[noop(4, 7)]].concat(), 7, Some("a"));
    }
    let outcome = default_plan([live.inputs(ABC), trial.inputs(ABC)].concat());
    assert!(
        outcome.file.head.number == 101 || !outcome.refused_by.is_empty(),
        "{outcome:#?}"
    );
}

#[test]
fn corrupt_backup_from_before_a_reset_does_not_contradict_a_quorum() {
    /// The position of the timestamp in an encoded envelope.
    const TIMESTAMP_OFFSET: usize = 460;

    let backups = tempfile::tempdir().unwrap();
    let block_103 = child_of(&child_of(&child_of(BLOCK_100)));
    let old_log = [bootstrap(ABC), noop(2, 5), block(3, 5, &block_103)];
    let (_, old_backup) = back_up_log(&old_log, 5, backups.path());
    fs::write(old_backup.join("a").join(STABLE_FILE), "").unwrap();

    let later = Head::peek(&block_103).unwrap().timestamp + 3600;
    let mut after_reset = BLOCK_100.to_vec();
    after_reset[TIMESTAMP_OFFSET..][..8].copy_from_slice(&later.to_le_bytes());
    let new_log = [
        bootstrap(ABC),
        noop(2, 5),
        block(3, 5, &child_of(&after_reset)),
    ];
    let (live, _) = back_up_log(&new_log, 5, backups.path());

    let inputs = read_inputs(&[live.path(), backups.path()]).unwrap();
    assert_eq!(inputs.skipped_backups[0].backup, old_backup);
    let outcome = default_plan(inputs.list);
    assert_eq!(outcome.refused_by, NO_IDS);
    assert!(outcome.file.coverage.covered_by_inputs);
}
