//! Removals and the record are committed atomically with the rest of a replacement.

use super::*;

const RECORD: &str = "the record";

fn before() -> Tree {
    tree(&[
        ("a/", ""),
        ("a/db", "old"),
        ("gone/", ""),
        ("gone/db", "old"),
        ("stays/", ""),
        ("stays/gone", "old"),
    ])
}

fn after() -> Tree {
    let state = [("a/", ""), ("a/db", "new"), ("stays/", "")];
    let mut expected = tree(&state);
    expected.insert(".replaced/".to_owned(), String::new());
    expected.insert(format!(".replaced/{RECORD_FILE}"), RECORD.to_owned());
    expected.extend(
        before()
            .into_iter()
            .map(|(path, text)| (format!(".replaced/{path}"), text)),
    );
    expected
}

fn replace_and_remove(disk: Disk, path: &Path) -> Result<Committed, Error> {
    let mut staging = Root::open_on(disk, path, None, NO_TIME)?.stage()?;
    staging.remove("gone")?;
    staging.remove("absent")?;
    staging.create_dir("a", 0o755)?;
    staging.write_file("a/db", b"new", 0o600)?;
    staging.replace_within("stays")?;
    staging.remove("stays/gone")?;
    staging.commit_with_record(&mut free, |_| Ok(Some(RECORD.into())))
}

/// Reads a directory, and drops the time from the name of its `.replaced-*` directory.
fn read_without_time(root: &Path) -> Tree {
    let mut found = Tree::new();
    for (path, text) in read_tree(root) {
        match path.split_once('/') {
            Some((first, rest)) if first.starts_with(REPLACED_PREFIX) => {
                found.insert(format!(".replaced/{rest}"), text)
            }
            _ => found.insert(path, text),
        };
    }
    found
}

#[test]
fn a_crash_or_an_error_at_any_step_leaves_the_old_state_or_the_new_state_with_its_record() {
    for exchange in [true, false] {
        let dir = temp_dir();
        write_tree(dir.path(), &before());
        let (disk, step_count) = counted(usize::MAX, exchange);
        replace_and_remove(disk, dir.path()).unwrap();
        assert_eq!(read_without_time(dir.path()), after());

        let mut finished_count = 0;
        let step_count = step_count.load(Ordering::Relaxed);
        for step in 0..step_count {
            for disk in [crash_at(step, exchange), error_at(step, exchange)] {
                let dir = temp_dir();
                write_tree(dir.path(), &before());
                let result = replace_and_remove(disk, dir.path());
                recover(Disk::default(), dir.path()).unwrap();
                let found = read_without_time(dir.path());
                if found == after() {
                    finished_count += 1;
                } else {
                    assert_eq!(found, before(), "step {step}, exchange {exchange}");
                    assert!(result.is_err(), "step {step}, exchange {exchange}");
                }
            }
        }
        assert!(0 < finished_count && finished_count < 2 * step_count);
    }
}
