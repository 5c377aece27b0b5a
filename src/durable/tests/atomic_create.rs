//! Something new appears under its name, whole, or not at all.

use super::*;

/// Makes a directory with a file in it, under the first name that is free.
fn make(disk: Disk, path: &Path) -> Result<PathBuf, Error> {
    let mut publication = Publication::begin_on(disk, path)?;
    publication.create_dir("made", 0o755)?;
    publication.write_file("made/db", b"new", 0o600)?;
    publication.publish("made", ["x".to_owned(), "x-2".to_owned()])
}

#[test]
fn something_new_is_there_whole_or_not_at_all_wherever_it_stops() {
    let (mut stops, mut made) = (0, 0);
    for at in 0.. {
        for crash in [true, false] {
            let dir = temp_dir();
            let root = dir.path().join("new/root");
            let disk = if crash {
                crash_at(at, true)
            } else {
                error_at(at, true)
            };
            let result = make(disk, &root);
            let whole = tree(&[("x/", ""), ("x/db", "new")]);
            let there = root.join("x").exists();
            assert!(
                !there || read_tree(&root.join("x")) == tree(&[("db", "new")]),
                "step {at}"
            );
            if result.is_ok() && crash {
                made += 1;
            }
            // The next one removes what is left, and takes the next name where the first one is
            // taken.
            let next = make(Disk::default(), &root).unwrap();
            assert_eq!(
                next,
                root.join(if there { "x-2" } else { "x" }),
                "step {at}"
            );
            let mut found = read_tree(&root);
            found.retain(|path, _| !path.starts_with("x-2"));
            assert_eq!(found, whole, "step {at}: nothing is left over");
            stops += 1;
        }
        if made > 0 {
            break;
        }
    }
    assert!(stops > 20, "there are steps to stop at: {stops}");
}

#[test]
fn what_another_process_is_making_is_left_alone() {
    let dir = temp_dir();
    let mut first = Publication::begin(dir.path()).unwrap();
    first.write_file("made", b"1", 0o600).unwrap();
    let mut second = Publication::begin(dir.path()).unwrap();
    second.write_file("made", b"2", 0o600).unwrap();
    second.publish("made", ["second".to_owned()]).unwrap();
    first
        .publish("made", ["second".to_owned(), "first".to_owned()])
        .unwrap();
    assert_eq!(
        read_tree(dir.path()),
        tree(&[("first", "1"), ("second", "2")])
    );
}

/// As little as a reader's lock says that somebody is there.
#[test]
fn a_stage_is_left_over_when_nobody_has_any_lock_on_it() {
    let dir = temp_dir();
    let first = Publication::begin(dir.path()).unwrap();
    let stage = fs::File::open(first.path()).unwrap();
    assert!(
        flock(&stage, FlockOperation::NonBlockingLockShared).is_err(),
        "its own lock is for nobody else"
    );
    drop(first);
    let left_over = dir.path().join(".op-conductor-init~new-dead");
    fs::create_dir(&left_over).unwrap();
    let reader = fs::File::open(&left_over).unwrap();
    flock(&reader, FlockOperation::LockShared).unwrap();
    let publish = |name: &str| {
        let mut publication = Publication::begin(dir.path()).unwrap();
        publication.write_file("made", b"1", 0o600).unwrap();
        publication.publish("made", [name.to_owned()]).unwrap();
        left_over.exists()
    };
    assert!(publish("x"));
    drop(reader);
    assert!(!publish("y"));
}

#[test]
fn another_name_is_tried_only_where_the_first_is_taken() {
    let dir = temp_dir();
    let mut publication = Publication::begin(dir.path()).unwrap();
    publication.write_file("made", b"1", 0o600).unwrap();
    let error = publication
        .publish("made", ["x".repeat(300), "x".to_owned()])
        .unwrap_err();
    assert!(
        matches!(&error, Error::Io(IoError { source, .. }) if source.kind() == io::ErrorKind::InvalidFilename)
    );
    assert_eq!(read_tree(dir.path()), tree(&[]));
}

#[test]
fn something_new_is_synced_before_it_has_its_name() {
    let dir = temp_dir();
    let log = Arc::new(Mutex::new(Vec::new()));
    let kept = Arc::clone(&log);
    let watch: Watch = Box::new(move |step| {
        let entry = match step {
            Step::Write(path) => Some(("written", path.to_owned())),
            Step::Sync(path) => Some(("synced", path.to_owned())),
            Step::Rename(_, to) => Some(("named", to.to_owned())),
            _ => None,
        };
        kept.lock().unwrap().extend(entry);
        Ok(())
    });
    let place = dir.path().join("new");
    make(Disk::watched(watch), &place).unwrap();
    let log = log.lock().unwrap();
    let last = |what: &str, end: &str| {
        log.iter()
            .rposition(|(done, path)| *done == what && path.ends_with(end))
            .unwrap()
    };
    let named = last("named", "x");
    assert!(
        last("written", "made/db") < last("synced", "made/db"),
        "{log:?}"
    );
    assert!(
        last("synced", "made/db") < named && last("synced", "made") < named,
        "{log:?}"
    );
    assert!(
        log[named..].contains(&("synced", place)),
        "the name itself: {log:?}"
    );
    assert!(
        log.contains(&("synced", dir.path().to_owned())),
        "the name of the directory that was made for it: {log:?}"
    );
}

#[test]
fn what_was_removed_again_is_not_published() {
    let dir = temp_dir();
    let mut publication = Publication::begin(dir.path()).unwrap();
    publication.create_dir("made", 0o755).unwrap();
    publication.write_file("made/a", b"1", 0o600).unwrap();
    publication.write_file("made/b", b"2", 0o600).unwrap();
    publication.remove_file("made/a").unwrap();
    publication.publish("made", ["x".to_owned()]).unwrap();
    assert_eq!(read_tree(dir.path()), tree(&[("x/", ""), ("x/b", "2")]));
}
