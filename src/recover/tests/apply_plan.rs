//! Plans that are applied: to all servers or none, and never over what a plan didn't see.

use super::*;

#[test]
fn a_plan_is_applied_once_and_again_and_after_the_cluster_went_on() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let apply = || {
        apply(
            &file,
            Destination::InPlace(left.path()),
            &ApplyOptions::default(),
        )
        .unwrap()
    };
    let applied = apply();
    assert_eq!(changes(&applied), [Change::Written; 3]);
    let replaced = applied.replaced.unwrap();
    assert!(
        replaced.join("a").join(LOG_FILE).exists(),
        "the old state is kept"
    );
    for id in ["a", "b", "c"] {
        let node = left.node(id);
        assert!(node.is_recovered() && !node.has_run(), "{id}");
        assert_eq!(applied_state(&file, &node).unwrap(), AppliedState::Planned);
        let bad: Vec<_> = node
            .findings
            .iter()
            .filter(|finding| finding.severity > Severity::Note)
            .collect();
        assert!(bad.is_empty(), "{bad:?}");
    }
    assert_eq!(changes(&apply()), [Change::Unchanged; 3]);
    go_on(&left, "a", &file);
    assert_eq!(
        changes(&apply()),
        [Change::GoneOn, Change::Unchanged, Change::Unchanged]
    );
}

/// op-conductor must be able to write to what comes in the place of its own.
#[test]
#[ignore = "extended: needs root"]
fn recovered_servers_belong_to_who_had_them() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    for id in ["a", "b", "c"] {
        chown(left.path().join(id), Some(1000), None).unwrap();
    }
    apply(
        &file,
        Destination::InPlace(left.path()),
        &ApplyOptions::default(),
    )
    .unwrap();
    let owner = fs::metadata(left.path().join("b").join(LOG_FILE))
        .unwrap()
        .uid();
    assert_eq!(owner, 1000);
}

#[test]
fn recovered_servers_of_the_current_user_keep_their_owner() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    apply(
        &file,
        Destination::InPlace(left.path()),
        &ApplyOptions::default(),
    )
    .unwrap();
    let owner = fs::metadata(left.path().join("b").join(LOG_FILE))
        .unwrap()
        .uid();
    assert_eq!(owner, rustix::process::geteuid().as_raw());
}

#[test]
fn a_server_that_ran_after_the_plan_is_refused_and_one_that_was_only_opened_is_not() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let only = |id| ApplyOptions {
        only: Some(id),
        ..ApplyOptions::default()
    };
    let stable = left.path().join("a").join(STABLE_FILE);
    put(
        &stable,
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &5_u64.to_be_bytes(),
    );
    assert_eq!(
        changes(&apply(&file, Destination::InPlace(left.path()), &only("a")).unwrap()),
        [Change::Written]
    );
    put(
        &left.path().join("b").join(STABLE_FILE),
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &6_u64.to_be_bytes(),
    );
    let error = apply(&file, Destination::InPlace(left.path()), &only("b")).unwrap_err();
    assert!(
        matches!(&error, Error::RanAgain { id, .. } if id == "b") && error.is_refusal(),
        "{error}"
    );
}

#[test]
fn a_server_that_runs_is_not_recovered() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let _held = crate::state::lock(&[StateDir::new(left.path().join("b"))], LOCK).unwrap();
    let options = ApplyOptions {
        lock_timeout: std::time::Duration::ZERO,
        ..ApplyOptions::default()
    };
    let error = apply(&file, Destination::InPlace(left.path()), &options).unwrap_err();
    assert!(
        matches!(error, Error::State(dir::Error::Locked { .. })) && error.is_refusal(),
        "{error}"
    );
}

#[test]
fn a_server_that_is_not_in_the_plan_is_refused_by_its_name() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let only = ApplyOptions {
        only: Some("x"),
        ..ApplyOptions::default()
    };
    let error = apply(&file, Destination::InPlace(left.path()), &only).unwrap_err();
    assert!(
        matches!(&error, Error::UnknownServer { id, .. } if id == "x"),
        "{error}"
    );
}

#[test]
fn the_directory_of_one_server_is_no_place_for_all() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let error = apply(
        &file,
        Destination::InPlace(&left.path().join("a")),
        &ApplyOptions::default(),
    )
    .unwrap_err();
    assert!(
        matches!(&error, Error::OneDirectory { servers: 3, .. }),
        "{error}"
    );
}

/// op-conductor finds it by the server's id only.
#[test]
fn a_directory_of_another_name_has_no_storage_directory() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let disk = left.path().join("disk");
    fs::rename(left.path().join("a"), &disk).unwrap();
    let only = ApplyOptions {
        only: Some("a"),
        ..ApplyOptions::default()
    };
    assert_eq!(
        apply(&file, Destination::InPlace(&disk), &only)
            .unwrap()
            .storage_dir,
        None
    );
}

#[test]
fn state_that_the_plan_never_saw_is_refused() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b"])).file;
    let error = apply(
        &file,
        Destination::InPlace(left.path()),
        &ApplyOptions::default(),
    )
    .unwrap_err();
    assert!(
        matches!(&error, Error::Unseen { id, .. } if id == "c"),
        "{error}"
    );
    assert!(left.node("a").has_run(), "all servers or none");
}

#[test]
fn the_same_plan_gives_the_same_bytes_in_a_new_directory_and_in_a_servers_own() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let new = tempfile::tempdir().unwrap();
    apply(
        &file,
        Destination::New(&new.path().join("state")),
        &ApplyOptions::default(),
    )
    .unwrap();
    let own = left.path().join("b");
    let options = ApplyOptions {
        only: Some("b"),
        ..ApplyOptions::default()
    };
    apply(&file, Destination::InPlace(&own), &options).unwrap();
    assert!(
        new.path().join("state").join(CLUSTER_FILE).exists() && !own.join(CLUSTER_FILE).exists()
    );
    // As op-conductor makes them.
    let mode = |path: &str| fs::metadata(own.join(path)).unwrap().permissions().mode() & 0o7777;
    assert_eq!(
        [LOG_FILE, STABLE_FILE, dir::SNAPSHOTS_DIR].map(mode),
        [0o600, 0o600, 0o755]
    );
    for path in file.servers[1].files.keys() {
        assert_eq!(
            fs::read(own.join(path)).unwrap(),
            fs::read(new.path().join("state/b").join(path)).unwrap(),
            "{path}"
        );
    }
    let error = apply(
        &file,
        Destination::New(left.path()),
        &ApplyOptions::default(),
    )
    .unwrap_err();
    assert!(matches!(error, Error::Existing { .. }), "{error}");
}

#[test]
fn a_server_without_state_gets_none_while_others_have_run_on_the_plan() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let apply = |only| {
        apply(
            &file,
            Destination::InPlace(left.path()),
            &ApplyOptions {
                only,
                ..ApplyOptions::default()
            },
        )
    };
    apply(None).unwrap();
    go_on(&left, "a", &file);
    fs::remove_dir_all(left.path().join("c")).unwrap();
    let error = apply(None).unwrap_err();
    assert!(
        matches!(&error, Error::Forgotten { id, .. } if id == "c") && error.is_refusal(),
        "{error}"
    );
    fs::create_dir(left.path().join("c")).unwrap();
    assert!(
        matches!(apply(None).unwrap_err(), Error::Forgotten { .. }),
        "nor does an empty directory have any"
    );
    assert_eq!(
        changes(&apply(Some("c")).unwrap()),
        [Change::Written],
        "whoever knows better says so"
    );
}

/// A volume that is mounted there is empty.
#[test]
fn a_servers_own_directory_is_known_by_its_name() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b"])).file;
    let place = tempfile::tempdir().unwrap();
    let only = ApplyOptions {
        only: Some("c"),
        ..ApplyOptions::default()
    };
    for name in ["new", "mounted"] {
        let storage_dir = place.path().join(name);
        let own = storage_dir.join("c");
        fs::create_dir_all(if name == "new" { &storage_dir } else { &own }).unwrap();
        let applied = apply(&file, Destination::InPlace(&own), &only).unwrap();
        assert_eq!(applied.storage_dir.as_ref(), Some(&storage_dir));
        assert!(own.join(LOG_FILE).exists(), "{name}");
        let again = apply(&file, Destination::InPlace(&storage_dir), &only).unwrap();
        assert_eq!(
            (changes(&again), again.storage_dir),
            (vec![Change::Unchanged], Some(storage_dir))
        );
    }
}

#[test]
fn a_servers_own_directory_is_judged_and_replaced_like_that_of_all() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let own = left.path().join("b");
    let options = ApplyOptions {
        only: Some("b"),
        lock_timeout: LOCK,
        ..ApplyOptions::default()
    };
    let apply_to = |target| apply(&file, target, &options);
    let error = apply_to(Destination::New(&own)).unwrap_err();
    assert!(matches!(error, Error::Existing { .. }), "{error}");
    let held = crate::state::lock(&[StateDir::new(&own)], LOCK).unwrap();
    let error = apply_to(Destination::InPlace(&own)).unwrap_err();
    assert!(
        matches!(error, Error::State(dir::Error::Locked { .. })),
        "{error}"
    );
    drop(held);
    let again = || changes(&apply_to(Destination::InPlace(&own)).unwrap());
    assert_eq!(again(), [Change::Written]);
    let mut names = StateDir::new(&own).contents().unwrap().unwrap();
    names.retain(|name| !name.starts_with('.'));
    names.sort();
    assert_eq!(names, [LOG_FILE, STABLE_FILE, dir::SNAPSHOTS_DIR]);
    assert_eq!(again(), [Change::Unchanged]);
    go_on(&left, "b", &file);
    assert_eq!(again(), [Change::GoneOn]);
}

/// Servers that were not replaced are a quorum without a, as long as nobody knows about c.
#[test]
fn a_recovery_is_finished_when_no_old_quorum_can_be_left() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let apply = |id| {
        let only = ApplyOptions {
            only: Some(id),
            ..ApplyOptions::default()
        };
        apply(&file, Destination::InPlace(left.path()), &only).unwrap();
    };
    let others = || match crate::verify::verify(left.path(), None, &())
        .unwrap()
        .advice()
    {
        Advice::FinishRecovery { others, .. } => others,
        _ => Vec::new(),
    };
    apply("a");
    assert_eq!(others(), ["b", "c"]);
    let found = crate::verify::verify(left.path(), None, &())
        .unwrap()
        .findings;
    let finding = found
        .iter()
        .find(|finding| finding.id == "CLUSTER-003")
        .unwrap();
    assert_eq!(
        (finding.severity, finding.place.node.as_deref()),
        (Severity::Error, Some("a"))
    );
    let away = left.path().join("away");
    fs::create_dir(&away).unwrap();
    fs::rename(left.path().join("c"), away.join("c")).unwrap();
    assert_eq!(others(), ["b"]);
    fs::rename(away.join("c"), left.path().join("c")).unwrap();
    apply("c");
    assert_eq!(others(), [""; 0], "b is sent what the others have");
}

#[test]
fn what_is_in_a_servers_own_volume_is_replaced_within_it() {
    let left = three();
    let file = plan_of(left.inputs(&["a", "b", "c"])).file;
    let inode = |id: &str| left.path().join(id).metadata().unwrap().ino();
    let before = ["b", "c"].map(inode);
    let target = Destination::InPlace(left.path());
    let mounted = |path: &Path| Ok(!path.ends_with("a"));
    let apply =
        |options: &ApplyOptions<'_>| apply::apply_where(&file, target, options, &mounted).unwrap();
    let only_b = ApplyOptions {
        only: Some("b"),
        ..ApplyOptions::default()
    };
    assert_eq!(
        apply(&only_b).0.servers,
        [("b".to_owned(), Change::Written)]
    );
    let (applied, in_volumes) = apply(&ApplyOptions::default());
    let changes: Vec<Change> = applied.servers.iter().map(|(_, change)| *change).collect();
    assert_eq!(
        changes,
        [Change::Written, Change::Unchanged, Change::Written]
    );
    assert_eq!(["b", "c"].map(inode), before, "a mount point stays");
    assert!(applied.replaced.unwrap().join("a").join(LOG_FILE).exists());
    let [in_volume] = in_volumes.as_slice() else {
        panic!("c has a volume")
    };
    assert!(in_volume.starts_with(left.path().join("c")) && in_volume.join(LOG_FILE).exists());
    let report = crate::verify::verify(left.path(), None, &()).unwrap();
    assert_eq!(
        (report.nodes.len(), report.counts().errors),
        (3, 0),
        "{:?}",
        report.findings
    );
}
