//! Removals and the record are committed atomically with the rest of a replacement.

use super::*;

const RECORD: &str = "the record";

fn state_before() -> FileTree {
    file_tree(&[
        ("a/", ""),
        ("a/db", "old"),
        ("gone/", ""),
        ("gone/db", "old"),
        ("stays/", ""),
        ("stays/gone", "old"),
    ])
}

/// Returns the state after [`replace_and_remove`], as [`read_without_time`] reports it.
fn state_after() -> FileTree {
    let mut state = file_tree(&[
        ("a/", ""),
        ("a/db", "new"),
        ("stays/", ""),
        (".replaced/", ""),
    ]);
    state.insert(format!(".replaced/{RECORD_FILE}"), RECORD.to_owned());
    for (path, text) in state_before() {
        state.insert(format!(".replaced/{path}"), text);
    }
    state
}

/// Replaces one entry, removes two others, and stores a record.
fn replace_and_remove(disk: Disk, path: &Path) -> Result<Committed, Error> {
    let mut staging = Root::open_with_disk(disk, path, None, NO_WAIT)?.stage()?;
    staging.remove("gone")?;
    staging.remove("absent")?;
    staging.create_dir("a", 0o755)?;
    staging.write_file("a/db", b"new", 0o600)?;
    staging.replace_within("stays")?;
    staging.remove("stays/gone")?;
    staging.commit_with_record(&mut lock_nothing, |_| Ok(Some(RECORD.into())))
}

/// Reads a directory, and drops the time from the name of its `.replaced-*` directory.
fn read_without_time(root: &Path) -> FileTree {
    let mut tree = FileTree::new();
    for (path, text) in read_tree(root) {
        let path = match path.split_once('/') {
            Some((first, rest)) if first.starts_with(REPLACED_PREFIX) => {
                format!(".replaced/{rest}")
            }
            _ => path,
        };
        tree.insert(path, text);
    }
    tree
}

#[test]
fn fault_at_any_step_leaves_old_state_or_new_state_with_record() {
    for exchange in Exchange::ALL {
        let dir = scratch_dir_with(&state_before());
        let (disk, step_count) = counting_error_at(usize::MAX, exchange);
        replace_and_remove(disk, dir.path()).unwrap();
        assert_eq!(read_without_time(dir.path()), state_after());

        let mut completed_count = 0;
        let step_count = step_count.load(Ordering::Relaxed);
        for step in 0..step_count {
            for disk in [crash_at(step, exchange), error_at(step, exchange)] {
                let dir = scratch_dir_with(&state_before());
                let result = replace_and_remove(disk, dir.path());
                recover(Disk::default(), dir.path()).unwrap();

                let state = read_without_time(dir.path());
                if state == state_after() {
                    completed_count += 1;
                } else {
                    assert_eq!(state, state_before(), "step {step}, {exchange:?}");
                    assert!(result.is_err(), "step {step}, {exchange:?}");
                }
            }
        }
        assert!(0 < completed_count && completed_count < 2 * step_count);
    }
}
