//! A crash or an I/O error at any step leaves all entries old or all entries new.

use super::*;

#[test]
fn replacement_changes_only_the_staged_entries() {
    for exchange in Exchange::ALL {
        let dir = scratch_dir_with(&old_state());
        let replaced = replace(crash_at(usize::MAX, exchange), dir.path())
            .unwrap()
            .unwrap();

        assert!(replaced.starts_with(dir.path()));
        let has_replaced_dir = read_tree(dir.path())
            .keys()
            .any(|path| path.starts_with(".replaced-"));
        assert!(has_replaced_dir, "the old state is preserved");
        assert_eq!(read_live_state(dir.path()), new_state());
    }
}

#[test]
fn crash_at_any_step_recovers_to_all_old_or_all_new() {
    for exchange in Exchange::ALL {
        let mut old_count = 0;
        let mut new_count = 0;
        for step in 0.. {
            let dir = scratch_dir_with(&old_state());
            let is_complete = replace(crash_at(step, exchange), dir.path()).is_ok();
            recover(Disk::default(), dir.path()).unwrap();

            let state = read_live_state(dir.path());
            if state == old_state() {
                old_count += 1;
            } else {
                assert_eq!(state, new_state(), "crash at step {step}, {exchange:?}");
                new_count += 1;
            }
            if is_complete {
                break;
            }
        }
        assert!(
            old_count > 20,
            "{old_count} crashes before the commit point"
        );
        assert!(new_count > 10, "{new_count} crashes after the commit point");
    }
}

#[test]
fn crash_during_recovery_is_recovered() {
    for exchange in Exchange::ALL {
        for step in 0.. {
            let dir = scratch_dir_with(&old_state());
            let is_complete = replace(crash_at(step, exchange), dir.path()).is_ok();

            // Each attempt resumes the previous one and crashes one step later.
            let mut recovery_step = 0;
            while recover(crash_at(recovery_step, exchange), dir.path()).is_err() {
                assert!(recovery_step < 100, "recovery does not terminate");
                recovery_step += 1;
            }
            recover(Disk::default(), dir.path()).unwrap();

            let state = read_live_state(dir.path());
            assert!(
                state == old_state() || state == new_state(),
                "crash at step {step}, {exchange:?}: {state:#?}"
            );
            if is_complete {
                break;
            }
        }
    }
}

#[test]
fn error_at_any_step_leaves_the_state_that_the_result_reports() {
    for exchange in Exchange::ALL {
        for step in 0.. {
            let dir = scratch_dir_with(&old_state());
            let (disk, step_count) = counting_error_at(step, exchange);
            let result = replace(disk, dir.path());

            let is_unfinished = matches!(result, Err(Error::Unfinished { .. }));
            assert_eq!(find_partial_stage(dir.path()).is_some(), is_unfinished);
            if is_unfinished {
                recover(Disk::default(), dir.path()).unwrap();
            }

            // A stage remains only if its removal is what failed. The next command removes it.
            let expected = if result.is_ok() || is_unfinished {
                new_state()
            } else {
                old_state()
            };
            let state = read_live_state(dir.path());
            if !state
                .keys()
                .any(|path| path.starts_with(".op-conductor-init-"))
            {
                assert_eq!(
                    state, expected,
                    "error at step {step}, {exchange:?}: {result:?}"
                );
            }
            recover(Disk::default(), dir.path()).unwrap();
            assert_eq!(read_live_state(dir.path()), expected);

            if step_count.load(Ordering::Relaxed) <= step {
                assert!(result.is_ok(), "no step failed");
                break;
            }
        }
    }
}

#[test]
fn error_before_commit_point_removes_created_directories() {
    for step in 0.. {
        let dir = scratch_dir();
        match replace(error_at(step, Exchange::Supported), &dir.path().join("x/y")) {
            Ok(_) => break,
            Err(Error::Unfinished { .. }) => {}
            Err(error) => assert_eq!(
                read_tree(dir.path()),
                FileTree::new(),
                "error at step {step}: {error:?}"
            ),
        }
    }
}

#[test]
fn immovable_entry_rolls_the_swap_back() {
    let dir = scratch_dir_with(&old_state());
    let disk = Disk::with_hook(|operation| match operation {
        DiskOperation::Exchange { old, .. } if old.ends_with("cluster.json") => {
            Err(Errno::XDEV.into())
        }
        _ => Ok(()),
    });

    let error = replace(disk, dir.path()).unwrap_err();
    assert!(error.is_refusal());
    let Error::Undone { cause } = error else {
        panic!("{error:?}")
    };
    assert!(matches!(*cause, Error::Immovable { path } if path.ends_with("cluster.json")));
    assert_eq!(read_tree(dir.path()), old_state());
}

#[test]
fn mount_point_rolls_the_swap_back() {
    for exchange in Exchange::ALL {
        let dir = scratch_dir_with(&old_state());
        let disk = Disk::with_hook(move |operation| {
            exchange.check(operation)?;
            match operation {
                DiskOperation::Exchange { old: path, .. }
                | DiskOperation::Rename { from: path, .. }
                    if path.ends_with("cluster.json") =>
                {
                    Err(Errno::BUSY.into())
                }
                _ => Ok(()),
            }
        });

        let error = replace(disk, dir.path()).unwrap_err();
        let Error::Undone { cause } = error else {
            panic!("{error:?}")
        };
        assert!(matches!(*cause, Error::MountPoint { path } if path.ends_with("cluster.json")));
        assert_eq!(read_tree(dir.path()), old_state());
    }
}
