//! Data and names are synced in an order that survives a power failure.

use super::*;

/// The effect of a disk operation on one path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Created,
    /// The path became the name of a file or directory by a rename or an exchange.
    Named,
    Synced,
    Removed,
}

#[derive(Debug, Clone)]
struct DiskEvent {
    effect: Effect,
    path: PathBuf,
}

/// Runs `action` and returns the effects of its operations in order. An operation that
/// `inject_fault` fails is not recorded.
fn record_events(
    inject_fault: impl Fn(DiskOperation<'_>) -> io::Result<()> + Send + 'static,
    action: impl FnOnce(Disk),
) -> Vec<DiskEvent> {
    let events = Arc::new(Mutex::new(Vec::new()));
    let recorder = Arc::clone(&events);
    action(Disk::with_hook(move |operation| {
        inject_fault(operation)?;
        let (effect, paths) = match operation {
            DiskOperation::CreateDir(path) | DiskOperation::Write(path) => {
                (Effect::Created, vec![path])
            }
            DiskOperation::Exchange { new, old } => (Effect::Named, vec![new, old]),
            DiskOperation::Rename { to, .. } => (Effect::Named, vec![to]),
            DiskOperation::Sync(path) => (Effect::Synced, vec![path]),
            DiskOperation::Remove(path) => (Effect::Removed, vec![path]),
            DiskOperation::SetMode(_) | DiskOperation::SetOwner(_) => return Ok(()),
        };
        for path in paths {
            recorder.lock().unwrap().push(DiskEvent {
                effect,
                path: path.to_owned(),
            });
        }
        Ok(())
    }));
    events.lock().unwrap().clone()
}

/// Returns the position of the last event with `effect` whose path ends in `suffix`.
fn last_position(events: &[DiskEvent], effect: Effect, suffix: &str) -> usize {
    events
        .iter()
        .rposition(|event| event.effect == effect && event.path.ends_with(suffix))
        .unwrap()
}

fn has_sync(events: &[DiskEvent], path: &Path) -> bool {
    events
        .iter()
        .any(|event| event.effect == Effect::Synced && event.path == path)
}

#[test]
fn everything_is_synced_before_the_commit_point() {
    let dir = scratch_dir();
    let root = dir.path().join("x");
    let events = record_events(
        |_| Ok(()),
        |disk| {
            replace(disk, &root).unwrap();
        },
    );
    let events = &events[..last_position(&events, Effect::Named, "journal.json")];

    for (position, event) in events.iter().enumerate() {
        // The creation of the stage is reported as `root`, because its random name is not known
        // yet.
        if event.effect != Effect::Created || event.path == root {
            continue;
        }
        let path = event.path.as_path();
        let last_change = events
            .iter()
            .rposition(|other| {
                other.effect == Effect::Created
                    && (other.path == path || other.path.parent() == Some(path))
            })
            .unwrap();
        assert!(
            has_sync(&events[last_change..], path),
            "{} is not synced",
            path.display()
        );

        // The temporary name of the journal does not need to be durable.
        if !path.ends_with("journal.new") {
            assert!(
                has_sync(&events[position..], path.parent().unwrap()),
                "the name of {} is not synced",
                path.display()
            );
        }
    }

    assert!(
        has_sync(events, &root),
        "the name of the stage is not synced"
    );
    assert!(
        has_sync(events, dir.path()),
        "the name of the new output directory is not synced"
    );
}

/// A power failure can revert a rename that was not synced. Without the journal, nothing would
/// detect that.
#[test]
fn every_rename_is_synced_before_the_journal_is_removed() {
    for (exchange, is_rolled_back) in [
        (Exchange::Supported, false),
        (Exchange::Unsupported, false),
        (Exchange::Supported, true),
    ] {
        let dir = scratch_dir_with(&old_state());
        let events = record_events(
            move |operation| match operation {
                DiskOperation::Exchange { old, .. }
                    if is_rolled_back && old.ends_with("cluster.json") =>
                {
                    Err(Errno::XDEV.into())
                }
                _ => exchange.check(operation),
            },
            |disk| assert_eq!(replace(disk, dir.path()).is_err(), is_rolled_back),
        );

        let committed = last_position(&events, Effect::Named, "journal.json");
        let journal_removed = last_position(&events, Effect::Removed, "journal.json");
        let renames: Vec<usize> = (committed..journal_removed)
            .filter(|&position| events[position].effect == Effect::Named)
            .collect();
        assert!(renames.len() > 10);

        for position in renames {
            let path = &events[position].path;
            // The name of the journal itself must be synced by the very next operation.
            let deadline = if position == committed {
                committed + 2
            } else {
                journal_removed
            };
            assert!(
                has_sync(&events[position..deadline], path.parent().unwrap()),
                "{exchange:?}, rolled back {is_rolled_back}, {}: {events:#?}",
                path.display()
            );
        }
    }
}

#[test]
fn new_entry_is_synced_before_it_is_published() {
    let dir = scratch_dir();
    let destination = dir.path().join("new");
    let events = record_events(
        |_| Ok(()),
        |disk| {
            super::atomic_create::publish_directory(disk, &destination).unwrap();
        },
    );

    let file_written = last_position(&events, Effect::Created, "made/db");
    let file_synced = last_position(&events, Effect::Synced, "made/db");
    let directory_synced = last_position(&events, Effect::Synced, "made");
    let published = last_position(&events, Effect::Named, "x");
    assert!(file_written < file_synced, "{events:?}");
    assert!(file_synced < published, "{events:?}");
    assert!(directory_synced < published, "{events:?}");
    assert!(
        has_sync(&events[published..], &destination),
        "the final name is not synced: {events:?}"
    );
    assert!(
        has_sync(&events, dir.path()),
        "the name of the new destination is not synced: {events:?}"
    );
}
