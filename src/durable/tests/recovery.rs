//! How the next command recovers a replacement that was interrupted in the middle of the swap.

use super::*;

/// Begins a replacement of the entry `b` with an empty directory.
fn stage_empty_b(root: &Path) -> Staging {
    let mut staging = begin_staging(root);
    staging.create_dir("b", 0o755).unwrap();
    staging
}

#[test]
fn entry_created_after_crash_is_not_displaced() {
    let dir = half_swapped_dir();
    fs::create_dir(dir.path().join("b")).unwrap();

    let recoveries = recover(Disk::default(), dir.path()).unwrap();
    let [recovery] = recoveries.as_slice() else {
        panic!("{recoveries:?}")
    };
    assert!(matches!(&recovery.undone, Some(Error::Changed { path }) if path.ends_with("b")));
    assert_eq!(
        recovery.entries,
        ["a", "b", "empty", "stays/db", "stays/more", "cluster.json"]
    );

    fs::remove_dir(dir.path().join("b")).unwrap();
    assert_eq!(read_tree(dir.path()), old_state());
}

#[test]
fn rollback_names_the_missing_entry() {
    let dir = half_swapped_dir();
    let missing = first_stage(dir.path()).join("new/empty");
    fs::remove_dir_all(&missing).unwrap();

    let recoveries = recover(Disk::default(), dir.path()).unwrap();
    assert!(
        matches!(&recoveries[0].undone, Some(Error::Changed { path }) if *path == missing),
        "{recoveries:?}"
    );
    assert_eq!(read_tree(dir.path()), old_state());
}

#[test]
fn commit_replaces_the_entry_that_recovery_has_put_in_place() {
    let dir = half_swapped_dir();
    let mut recovery_lock_count = 0;
    let result = stage_empty_b(dir.path()).commit(&mut |request| {
        if let LockRequest::Interrupted(_) = request {
            recovery_lock_count += 1;
        }
        Ok::<_, Error>(())
    });

    let committed = result.unwrap();
    assert_eq!(recovery_lock_count, 1);
    assert_eq!(committed.interrupted.len(), 1);
    assert_eq!(read_text(&committed.replaced.unwrap().join("b/db")), "new");
    assert_eq!(read_tree(&dir.path().join("b")), FileTree::new());
}

#[test]
fn entries_that_cannot_be_locked_are_not_moved() {
    let dir = half_swapped_dir();
    let root = dir.path();
    let before = read_tree(root);

    // If the interrupted entries cannot be locked, nothing changes.
    let result = stage_empty_b(root).commit(&mut |request| {
        if let LockRequest::Interrupted(paths) = request {
            assert!(paths.contains(&root.join("a")));
            assert!(paths.contains(&root.join("stays/db")));
        }
        Err(Error::Changed {
            path: root.to_owned(),
        })
    });
    assert!(matches!(result, Err(Error::Changed { .. })));
    assert_eq!(read_tree(root), before);

    // If only the caller's own entries cannot be locked, recovery happens but the commit does not.
    let result = stage_empty_b(root).commit(&mut |request| match request {
        LockRequest::Interrupted(_) => Ok(()),
        LockRequest::Entries => Err(Error::Changed {
            path: root.to_owned(),
        }),
    });
    assert!(matches!(result, Err(Error::Changed { .. })));
    assert_eq!(read_live_state(root), new_state());
}

/// Asserts that opening `root` fails because of an untrusted stage, and changes nothing.
fn assert_untrusted(root: &Path) {
    let before = read_tree(root);
    let result = open_root(root);
    assert!(matches!(result, Err(Error::Untrusted { .. })), "{result:?}");
    assert_eq!(read_tree(root), before);
}

#[test]
fn stage_that_is_open_to_other_users_is_not_recovered() {
    // Group write access is unsafe here, because the group cannot write to the output directory.
    for mode in [0o755, 0o702, 0o2770] {
        let dir = half_swapped_dir();
        let stage = first_stage(dir.path());
        set_mode(&stage, mode);
        assert_untrusted(dir.path());

        // This is the fix that the error's hint suggests.
        set_mode(&stage, 0o700);
        recover(Disk::default(), dir.path()).unwrap();
        assert_eq!(read_live_state(dir.path()), new_state());
    }
}

#[test]
fn stage_that_contains_a_symlink_is_not_recovered() {
    for area in ["new", "old"] {
        let dir = half_swapped_dir();
        let link = first_stage(dir.path()).join(area);
        let target = dir.path().join("elsewhere");
        fs::rename(&link, &target).unwrap();
        symlink(&target, &link).unwrap();
        assert_untrusted(dir.path());
    }
}
