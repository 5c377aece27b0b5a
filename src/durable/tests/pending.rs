//! Read-only discovery of unfinished replacements.

use rustix::process::geteuid;

use super::*;

/// Asserts that `root` has exactly one stage, which is untrusted and has an unknown journal.
fn assert_untrusted_and_unknown(root: &Path) {
    let replacements = find_pending_replacements(root).unwrap();
    let [pending] = replacements.as_slice() else {
        panic!("{replacements:?}")
    };
    assert!(!pending.is_trusted);
    assert_eq!(pending.journal, JournalState::Unknown);
}

#[test]
fn empty_or_missing_directory_has_no_pending_replacement() {
    let dir = scratch_dir();
    assert_eq!(find_pending_replacements(dir.path()).unwrap(), []);
    assert_eq!(
        find_pending_replacements(&dir.path().join("absent")).unwrap(),
        []
    );
}

#[test]
fn committed_replacement_is_inspected_without_changes() {
    let dir = half_swapped_dir();
    let before = read_tree(dir.path());

    let replacements = find_pending_replacements(dir.path()).unwrap();
    let [
        PendingReplacement {
            journal: JournalState::Committed(journal),
            is_trusted: true,
            ..
        },
    ] = replacements.as_slice()
    else {
        panic!("{replacements:?}")
    };
    let has_old_version: Vec<_> = journal
        .entries
        .iter()
        .map(|entry| (entry.name.as_str(), entry.old.is_some()))
        .collect();
    assert_eq!(
        has_old_version,
        [
            ("a", true),
            ("b", false),
            ("empty", true),
            ("stays/db", true),
            ("stays/more", false),
            ("cluster.json", true)
        ]
    );

    let root = open_root(dir.path()).unwrap();
    assert!(root.is_interrupted());
    assert_eq!(
        read_text(&root.locate_after_recovery("a").join("db")),
        "new"
    );
    // The new version of `b` is still in the stage.
    assert_eq!(
        read_text(&root.locate_after_recovery("b").join("db")),
        "new"
    );
    assert_eq!(
        root.locate_after_recovery("foreign"),
        dir.path().join("foreign")
    );
    drop(root);

    assert_eq!(read_tree(dir.path()), before);
}

#[test]
fn interrupted_stage_is_found_among_paths_that_have_none() {
    let dir = half_swapped_dir();
    let root = dir.path();
    let pending = find_pending_replacements(root).unwrap().remove(0);
    for (name, expected) in [
        ("a", true),
        ("stays", true),
        ("foreign", false),
        ("stay", false),
    ] {
        assert_eq!(pending.may_have_moved(name), expected, "{name}");
    }

    let stage =
        find_interrupted_stage([root.join("absent").as_path(), &root.join("foreign"), root])
            .unwrap();
    assert_eq!(stage, Some(pending.stage));

    symlink("loop", root.join("loop")).unwrap();
    let result = find_interrupted_stage([root.join("loop").as_path()]);
    assert!(
        result.is_err(),
        "a path that cannot be resolved may have a stage"
    );
}

#[test]
fn journal_that_is_not_a_regular_file_is_unknown() {
    let dir = half_swapped_dir();
    let journal = first_stage(dir.path()).join("journal.json");

    fs::remove_file(&journal).unwrap();
    symlink("new", &journal).unwrap();
    assert_untrusted_and_unknown(dir.path());

    fs::remove_file(&journal).unwrap();
    fs::create_dir(&journal).unwrap();
    assert_untrusted_and_unknown(dir.path());
}

#[test]
fn malformed_journal_is_an_error_only_in_a_trusted_stage() {
    let dir = scratch_dir();
    let stage = dir.path().join(".op-conductor-init-x");
    fs::create_dir(&stage).unwrap();
    fs::write(stage.join("journal.json"), "{").unwrap();
    set_mode(&stage, 0o755);
    assert_untrusted_and_unknown(dir.path());

    set_mode(&stage, 0o700);
    let error = find_pending_replacements(dir.path()).unwrap_err();
    assert!(matches!(error, Error::Journal { path, .. } if path.ends_with("journal.json")));
}

#[test]
fn refusal_depends_on_owner_and_trust() {
    let own_uid = geteuid().as_raw();
    let untrusted = PendingReplacement {
        stage: PathBuf::from("/root/.op-conductor-init-x"),
        uid: own_uid,
        is_trusted: false,
        journal: JournalState::Unknown,
    };
    let foreign = PendingReplacement {
        uid: own_uid + 1,
        ..untrusted.clone()
    };
    let trusted = PendingReplacement {
        is_trusted: true,
        ..untrusted.clone()
    };

    assert!(matches!(untrusted.refusal(), Error::Untrusted { .. }));
    assert!(matches!(foreign.refusal(), Error::Foreign { uid, .. } if uid == own_uid + 1));
    assert!(matches!(trusted.refusal(), Error::Altered { .. }));
}
