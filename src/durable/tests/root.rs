//! The output directory: made, held and kept from others, whatever its name is.

use super::*;

#[test]
fn readers_share_a_directory_and_keep_writers_out() {
    let dir = temp_dir();
    let readers = [(); 2].map(|()| lock_shared(dir.path(), NO_TIME).unwrap());
    assert!(matches!(
        lock_exclusive(dir.path(), NO_TIME),
        Err(Error::Locked { .. })
    ));
    assert!(matches!(
        Root::open(dir.path(), None, NO_TIME),
        Err(Error::Locked { .. })
    ));
    drop(readers);
    let _writer = lock_exclusive(dir.path(), NO_TIME).unwrap();
    assert!(
        lock_shared(dir.path(), NO_TIME).is_err() && lock_exclusive(dir.path(), NO_TIME).is_err()
    );
}

/// Makes what is about to be made, right before that.
fn faster(make: fn(&Path)) -> Disk {
    Disk::watched(Box::new(move |step| {
        if let Step::CreateDir(path) = step
            && !path.exists()
        {
            make(path);
        }
        Ok(())
    }))
}

#[test]
fn a_directory_that_another_process_makes_at_the_same_time_is_used_and_stays() {
    let dir = temp_dir();
    let path = dir.path().join("x/y");
    drop(
        Root::open_on(
            faster(|path| fs::create_dir(path).unwrap()),
            &path,
            None,
            NO_TIME,
        )
        .unwrap(),
    );
    assert!(path.exists());
    let file = Root::open_on(
        faster(|path| fs::write(path, "").unwrap()),
        &dir.path().join("file"),
        None,
        NO_TIME,
    );
    assert!(matches!(file, Err(Error::NotADirectory { .. })), "{file:?}");
    let refused = Disk::watched(Box::new(|_| Err(errno(Errno::ACCESS))));
    let error = Root::open_on(refused, &dir.path().join("z"), None, NO_TIME).unwrap_err();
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
fn a_directory_is_held_whatever_becomes_of_its_name() {
    let dir = temp_dir();
    let (root, moved) = (dir.path().join("root"), dir.path().join("moved"));
    fs::create_dir(&root).unwrap();
    write_tree(&root, &old());
    let mut staging = Root::open(&root, None, NO_TIME).unwrap().stage().unwrap();
    fs::rename(&root, &moved).unwrap();
    fs::create_dir(&root).unwrap();
    staging.write_file("cluster.json", b"new", 0o600).unwrap();
    let text = if cfg!(target_os = "linux") {
        "by the handle"
    } else {
        "new"
    };
    let _ = fs::write(staging.held("cluster.json"), text);
    staging.commit(&mut free).unwrap();
    assert_eq!(
        fs::read_to_string(moved.join("cluster.json")).unwrap(),
        text
    );
    assert_eq!(read_tree(&root), Tree::new());
}

#[test]
fn a_directory_within_another_is_found_by_any_way() {
    let dir = temp_dir();
    let path = |path: &str| dir.path().join(path);
    fs::create_dir_all(path("a/b")).unwrap();
    symlink(path("a/b"), path("link")).unwrap();
    let within = |of: &str, other: &str| is_within(&path(of), [path(other).as_path()]).unwrap();
    assert!(
        within("a", "a")
            && within("a/b/new/x", "a")
            && within("link", "a")
            && within("c/../a/b", "a")
    );
    assert!(
        within("c/d/../../a/b", "a")
            && !within("a", "a/b")
            && !within("c", "a")
            && !within("ab", "a")
    );
    assert!(
        !within("c/a", "a"),
        "another one, which is still to be made"
    );
    assert!(within("a/b/../b", "a/b") && !within("a/b/..", "a/b") && !within("a/..", "a"));
    symlink("loop", path("loop")).unwrap();
    assert!(
        is_within(&path("loop/x"), [path("a").as_path()]).is_err(),
        "where it leads can't be told"
    );
}

#[test]
fn the_output_directory_is_held_by_one_process() {
    let dir = temp_dir();
    let held = Root::open(dir.path(), None, NO_TIME).unwrap();
    let second = Root::open(dir.path(), None, Duration::from_millis(60));
    assert!(matches!(second, Err(Error::Locked { path, .. }) if path == dir.path()));
    drop(held);
    assert!(Root::open(dir.path(), None, NO_TIME).is_ok());
    assert_eq!(read_tree(dir.path()), Tree::new());
}

#[test]
fn a_lock_ends_though_a_program_that_is_being_started_has_its_handle() {
    let dir = temp_dir();
    let root = Root::open(dir.path(), None, NO_TIME).unwrap();
    let _inherited = root.directory.try_clone().unwrap();
    drop(root);
    let lock = lock_exclusive(dir.path(), NO_TIME).unwrap();
    let _inherited = lock.0.try_clone().unwrap();
    drop(lock);
    lock_exclusive(dir.path(), NO_TIME).unwrap();
}

#[test]
fn a_path_over_dots_is_followed() {
    let dir = temp_dir();
    replace(Disk::default(), &dir.path().join("x/../y")).unwrap();
    assert!(dir.path().join("y/a/db").exists());
}

#[test]
fn a_file_in_place_of_the_directory_is_an_error() {
    let dir = temp_dir();
    let path = dir.path().join("file");
    fs::write(&path, "").unwrap();
    assert!(matches!(
        Root::open(&path, None, NO_TIME),
        Err(Error::NotADirectory { .. })
    ));
}
