//! A new entry appears under its final name completely or not at all.

use rustix::fs::{FlockOperation, flock};

use super::*;

/// Publishes a directory that contains one file, as `x`, or as `x-2` if that name is taken.
pub(super) fn publish_directory(disk: Disk, destination: &Path) -> Result<PathBuf, Error> {
    let mut output = AtomicCreate::begin_with_disk(disk, destination)?;
    output.create_dir("made", 0o755)?;
    output.write_file("made/db", b"new", 0o600)?;
    output.publish("made", ["x".to_owned(), "x-2".to_owned()])
}

/// Stages a file called `made` that contains `content`.
fn stage_file(destination: &Path, content: &[u8]) -> AtomicCreate {
    let mut output = AtomicCreate::begin(destination).unwrap();
    output.write_file("made", content, 0o600).unwrap();
    output
}

/// Publishes on the faulty `disk`, and asserts that the entry is complete or absent, and that the
/// next attempt cleans up. Returns whether the first attempt succeeded.
fn check_faulty_publish(disk: Disk, step: usize) -> bool {
    let dir = scratch_dir();
    let destination = dir.path().join("new/root");
    let result = publish_directory(disk, &destination);

    let is_published = destination.join("x").exists();
    if is_published {
        assert_eq!(
            read_tree(&destination.join("x")),
            file_tree(&[("db", "new")]),
            "step {step}"
        );
    }

    let next = publish_directory(Disk::default(), &destination).unwrap();
    let expected_name = if is_published { "x-2" } else { "x" };
    assert_eq!(next, destination.join(expected_name), "step {step}");

    let mut tree = read_tree(&destination);
    tree.retain(|path, _| !path.starts_with("x-2"));
    assert_eq!(
        tree,
        file_tree(&[("x/", ""), ("x/db", "new")]),
        "step {step}: no stage remains"
    );
    result.is_ok()
}

#[test]
fn new_entry_is_complete_or_absent_after_a_fault_at_any_step() {
    let mut fault_count = 0;
    for step in 0.. {
        let is_complete = check_faulty_publish(crash_at(step, Exchange::Supported), step);
        check_faulty_publish(error_at(step, Exchange::Supported), step);
        fault_count += 2;
        if is_complete {
            break;
        }
    }
    assert!(fault_count > 20, "only {fault_count} faults were injected");
}

#[test]
fn concurrent_stage_is_not_removed() {
    let dir = scratch_dir();
    let first = stage_file(dir.path(), b"1");
    let second = stage_file(dir.path(), b"2");
    second.publish("made", ["second".to_owned()]).unwrap();
    first
        .publish("made", ["second".to_owned(), "first".to_owned()])
        .unwrap();
    assert_eq!(
        read_tree(dir.path()),
        file_tree(&[("first", "1"), ("second", "2")])
    );
}

#[test]
fn stage_is_locked_exclusively() {
    let dir = scratch_dir();
    let output = AtomicCreate::begin(dir.path()).unwrap();
    let stage = fs::File::open(output.path()).unwrap();
    assert!(flock(&stage, FlockOperation::NonBlockingLockShared).is_err());
}

#[test]
fn stage_is_abandoned_only_if_it_has_no_lock_at_all() {
    let dir = scratch_dir();
    let stage = dir.path().join(".op-conductor-init~new-dead");
    fs::create_dir(&stage).unwrap();
    let reader = fs::File::open(&stage).unwrap();
    flock(&reader, FlockOperation::LockShared).unwrap();

    stage_file(dir.path(), b"1")
        .publish("made", ["x".to_owned()])
        .unwrap();
    assert!(stage.exists());

    drop(reader);
    stage_file(dir.path(), b"1")
        .publish("made", ["y".to_owned()])
        .unwrap();
    assert!(!stage.exists());
}

#[test]
fn next_name_is_tried_only_if_the_first_is_taken() {
    let dir = scratch_dir();
    let too_long = "x".repeat(300);
    let error = stage_file(dir.path(), b"1")
        .publish("made", [too_long, "x".to_owned()])
        .unwrap_err();
    assert!(error.has_io_kind(io::ErrorKind::InvalidFilename));
    assert_eq!(read_tree(dir.path()), FileTree::new());
}

#[test]
fn removed_file_is_not_published() {
    let dir = scratch_dir();
    let mut output = AtomicCreate::begin(dir.path()).unwrap();
    output.create_dir("made", 0o755).unwrap();
    output.write_file("made/a", b"1", 0o600).unwrap();
    output.write_file("made/b", b"2", 0o600).unwrap();
    output.remove("made/a").unwrap();
    output.publish("made", ["x".to_owned()]).unwrap();
    assert_eq!(
        read_tree(dir.path()),
        file_tree(&[("x/", ""), ("x/b", "2")])
    );
}
