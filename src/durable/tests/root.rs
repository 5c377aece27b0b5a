//! Creating, opening and locking the output directory.

use super::*;

/// Returns a disk that simulates a race: just before a directory is created, `create` runs on its
/// path.
fn racing_disk(create: fn(&Path)) -> Disk {
    Disk::with_hook(move |operation| {
        if let DiskOperation::CreateDir(path) = operation
            && !path.exists()
        {
            create(path);
        }
        Ok(())
    })
}

#[test]
fn shared_locks_coexist_and_exclude_writers() {
    let dir = scratch_dir();
    let first_reader = lock_shared(dir.path(), NO_WAIT).unwrap();
    let second_reader = lock_shared(dir.path(), NO_WAIT).unwrap();
    assert!(matches!(
        lock_exclusive(dir.path(), NO_WAIT),
        Err(Error::Locked { .. })
    ));
    assert!(matches!(open_root(dir.path()), Err(Error::Locked { .. })));
    drop(first_reader);
    drop(second_reader);

    let _writer = lock_exclusive(dir.path(), NO_WAIT).unwrap();
    assert!(lock_shared(dir.path(), NO_WAIT).is_err());
    assert!(lock_exclusive(dir.path(), NO_WAIT).is_err());
}

#[test]
fn concurrently_created_directory_is_used_and_kept() {
    let dir = scratch_dir();
    let path = dir.path().join("x/y");
    let disk = racing_disk(|path| fs::create_dir(path).unwrap());
    drop(Root::open_with_disk(disk, &path, None, NO_WAIT).unwrap());
    assert!(path.exists());
}

#[test]
fn concurrently_created_file_is_not_a_directory() {
    let dir = scratch_dir();
    let disk = racing_disk(|path| fs::write(path, "").unwrap());
    let result = Root::open_with_disk(disk, &dir.path().join("file"), None, NO_WAIT);
    assert!(
        matches!(result, Err(Error::NotADirectory { .. })),
        "{result:?}"
    );
}

#[test]
fn failure_to_create_the_directory_is_reported() {
    let dir = scratch_dir();
    let disk = Disk::with_hook(|_| Err(Errno::ACCESS.into()));
    let error = Root::open_with_disk(disk, &dir.path().join("z"), None, NO_WAIT).unwrap_err();
    assert!(
        matches!(
            error,
            Error::Io(IoError {
                doing: "creating",
                ..
            })
        ),
        "{error:?}"
    );
}

#[test]
fn commit_follows_the_directory_when_it_is_renamed() {
    let dir = scratch_dir();
    let root = dir.path().join("root");
    let moved = dir.path().join("moved");
    fs::create_dir(&root).unwrap();
    write_tree(&root, &old_state());
    let mut staging = begin_staging(&root);
    fs::rename(&root, &moved).unwrap();
    fs::create_dir(&root).unwrap();

    staging.write_file("cluster.json", b"new", 0o600).unwrap();
    // Only Linux has a path that follows the handle. Elsewhere this write fails.
    let expected = if cfg!(target_os = "linux") {
        "by the handle"
    } else {
        "new"
    };
    let _ = fs::write(staging.pinned_path("cluster.json"), expected);
    staging.commit(&mut lock_nothing).unwrap();

    assert_eq!(read_text(&moved.join("cluster.json")), expected);
    assert_eq!(read_tree(&root), FileTree::new());
}

#[test]
fn root_is_locked_by_one_process_at_a_time() {
    let dir = scratch_dir();
    let first = open_root(dir.path()).unwrap();
    let second = Root::open(dir.path(), None, Duration::from_millis(60));
    assert!(matches!(second, Err(Error::Locked { path, .. }) if path == dir.path()));

    drop(first);
    assert!(open_root(dir.path()).is_ok());
    assert_eq!(read_tree(dir.path()), FileTree::new());
}

/// A child process that is being spawned holds such a duplicate.
#[test]
fn lock_is_released_despite_a_duplicated_descriptor() {
    let dir = scratch_dir();
    let root = open_root(dir.path()).unwrap();
    let _root_duplicate = root.directory.try_clone().unwrap();
    drop(root);

    let lock = lock_exclusive(dir.path(), NO_WAIT).unwrap();
    let _lock_duplicate = lock.0.try_clone().unwrap();
    drop(lock);

    lock_exclusive(dir.path(), NO_WAIT).unwrap();
}

#[test]
fn path_may_lead_through_a_missing_directory_and_back() {
    let dir = scratch_dir();
    replace(Disk::default(), &dir.path().join("x/../y")).unwrap();
    assert!(dir.path().join("y/a/db").exists());
}

#[test]
fn regular_file_cannot_be_the_root() {
    let dir = scratch_dir();
    let path = dir.path().join("file");
    fs::write(&path, "").unwrap();
    assert!(matches!(open_root(&path), Err(Error::NotADirectory { .. })));
}
