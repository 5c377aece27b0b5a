//! The paths and modes of staged entries, and the entries that cannot be replaced.

use super::*;

fn mode_of(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn only_guarded_symlinks_prevent_replacement() {
    fn is_state_link(name: &std::ffi::OsStr) -> bool {
        name != "notes"
    }

    let dir = scratch_dir_with(&old_state());
    symlink("db", dir.path().join("a/notes")).unwrap();
    let root = open_root(dir.path()).unwrap();
    assert!(root.contains("a").unwrap());
    assert!(!root.contains("b").unwrap());
    root.check_replaceable("a", is_state_link).unwrap();

    fs::remove_dir(dir.path().join("a/snapshots")).unwrap();
    for name in ["raft-log.db", "raft-stable.db", "snapshots"] {
        let link = dir.path().join("a").join(name);
        symlink("db", &link).unwrap();
        let result = root.check_replaceable("a", is_state_link);
        assert!(
            matches!(result, Err(Error::Symlink { path }) if path == link),
            "{name}"
        );
        fs::remove_file(link).unwrap();
    }
}

#[test]
fn symlinked_entry_is_refused_before_anything_changes() {
    for name in ["a", "cluster.json", "stays", "stays/db"] {
        let dir = scratch_dir_with(&old_state());
        fs::rename(dir.path().join(name), dir.path().join("elsewhere")).unwrap();
        symlink(dir.path().join("elsewhere"), dir.path().join(name)).unwrap();
        let before = read_tree(dir.path());

        let error = replace(Disk::default(), dir.path()).unwrap_err();
        assert!(
            matches!(&error, Error::Symlink { path } if path.ends_with(name)),
            "{error:?}"
        );
        assert_eq!(read_tree(dir.path()), before);
    }
}

#[test]
fn staged_path_cannot_escape_the_stage() {
    let dir = scratch_dir();
    let mut staging = begin_staging(dir.path());
    for invalid in ["", "..", "a/../../b", "/etc"] {
        assert!(staging.create_dir(invalid, 0o755).is_err(), "{invalid:?}");
    }
}

#[test]
fn modes_ignore_the_umask_and_the_stage_is_private() {
    let dir = scratch_dir();
    let root = dir.path().join("root");
    let mut staging = begin_staging(&root);
    staging.create_dir("a", 0o777).unwrap();
    staging.write_file("a/db", b"", 0o666).unwrap();
    staging.create_file("a/later").unwrap();
    staging.set_mode("a/later", 0o666).unwrap();
    assert_eq!(mode_of(&first_stage(&root)), 0o711);
    assert_eq!(mode_of(&first_stage(&root).join("new")), 0o700);

    let committed = staging.commit(&mut lock_nothing).unwrap();
    assert_eq!(committed.replaced, None, "there was nothing to replace");
    for (name, mode) in [
        ("", 0o755),
        ("a", 0o777),
        ("a/db", 0o666),
        ("a/later", 0o666),
    ] {
        assert_eq!(mode_of(&root.join(name)), mode, "{name:?}");
    }
}
