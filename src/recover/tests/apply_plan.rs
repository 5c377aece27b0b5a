//! Tests of applying a plan: to all servers or to none, and never over state that was not an input.

use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::time::Duration;

use super::*;
use crate::cluster::CLUSTER_FILE;
use crate::recover::ServerOutcome::{Unchanged, UsedSincePlan, Written};
use crate::recover::apply::apply_with_mount_points;
use crate::state::dir::{self, SNAPSHOTS_DIR};
use crate::state::lock;
use crate::verify::Repair;

fn outcomes(applied: &ApplyOutcome) -> Vec<ServerOutcome> {
    applied
        .servers
        .iter()
        .map(|(_, outcome)| *outcome)
        .collect()
}

fn log_owner(cluster: &TestCluster, id: &str) -> u32 {
    cluster.dir(id).join(LOG_FILE).metadata().unwrap().uid()
}

#[test]
fn applying_again_keeps_planned_and_used_state() {
    let (cluster, file) = TestCluster::with_plan();
    let applied = cluster.apply(&file).unwrap();
    assert_eq!(outcomes(&applied), [Written; 3]);
    assert!(
        applied.replaced_dirs[0].join("a").join(LOG_FILE).exists(),
        "the old state is kept"
    );
    for id in ABC {
        let node = cluster.node(id);
        assert!(node.is_recovered() && !node.has_been_used(), "{id}");
        assert_eq!(applied_state(&file, &node).unwrap(), AppliedState::Planned);
        assert!(
            node.findings
                .iter()
                .all(|finding| finding.severity <= Severity::Note),
            "{:?}",
            node.findings
        );
    }

    assert_eq!(outcomes(&cluster.apply(&file).unwrap()), [Unchanged; 3]);

    cluster.simulate_first_election("a", &file);
    assert_eq!(
        outcomes(&cluster.apply(&file).unwrap()),
        [UsedSincePlan, Unchanged, Unchanged]
    );
}

/// op-conductor must be able to write to the new files.
#[test]
#[ignore = "extended: needs root"]
fn new_files_get_the_owner_of_the_replaced_directory() {
    const OTHER_UID: u32 = 1000;
    let (cluster, file) = TestCluster::with_plan();
    for id in ABC {
        chown(cluster.dir(id), Some(OTHER_UID), None).unwrap();
    }
    cluster.apply(&file).unwrap();
    assert_eq!(log_owner(&cluster, "b"), OTHER_UID);
}

#[test]
fn servers_of_the_current_user_keep_their_owner() {
    let (cluster, _) = TestCluster::recovered();
    assert_eq!(
        log_owner(&cluster, "b"),
        rustix::process::geteuid().as_raw()
    );
}

#[test]
fn changed_state_is_refused_but_state_that_was_only_opened_is_not() {
    let (cluster, file) = TestCluster::with_plan();
    // Raft writes the unchanged term back when it starts.
    cluster.set_current_term("a", 5);
    assert_eq!(
        outcomes(&cluster.apply_only(&file, "a").unwrap()),
        [Written]
    );

    cluster.set_current_term("b", 6);
    let error = cluster.apply_only(&file, "b").unwrap_err();
    assert!(
        matches!(&error, Error::ChangedSincePlan { id, .. } if id == "b"),
        "{error}"
    );
    assert!(error.is_refusal());
}

#[test]
fn running_server_is_refused() {
    let (cluster, file) = TestCluster::with_plan();
    let _lock = lock(&[StateDir::new(cluster.dir("b"))], Duration::ZERO).unwrap();

    let options = ApplyOptions {
        lock_timeout: Duration::ZERO,
        ..ApplyOptions::default()
    };
    let error = apply(&file, Destination::InPlace(cluster.path()), &options).unwrap_err();
    assert!(
        matches!(error, Error::State(dir::Error::Locked { .. })),
        "{error}"
    );
    assert!(error.is_refusal());
}

#[test]
fn selecting_a_server_outside_the_plan_is_an_error() {
    let (cluster, file) = TestCluster::with_plan();
    let error = cluster.apply_only(&file, "x").unwrap_err();
    assert!(
        matches!(&error, Error::UnknownServer { id, .. } if id == "x"),
        "{error}"
    );
}

#[test]
fn several_servers_cannot_be_written_to_one_server_directory() {
    let (cluster, file) = TestCluster::with_plan();
    let error = apply(
        &file,
        Destination::InPlace(&cluster.dir("a")),
        &ApplyOptions::default(),
    )
    .unwrap_err();
    assert!(
        matches!(
            &error,
            Error::SingleServerDirectory {
                server_count: 3,
                ..
            }
        ),
        "{error}"
    );
}

/// op-conductor finds a server's directory only by its id.
#[test]
fn directory_with_another_name_has_no_storage_dir() {
    let (cluster, file) = TestCluster::with_plan();
    let disk = cluster.path().join("disk");
    fs::rename(cluster.dir("a"), &disk).unwrap();

    let applied = apply(&file, Destination::InPlace(&disk), &only_server("a")).unwrap();
    assert_eq!(applied.storage_dir, None);
}

#[test]
fn state_that_was_not_an_input_is_refused() {
    let cluster = TestCluster::with_three_voters();
    let file = cluster.plan(&["a", "b"]).file;

    let error = cluster.apply(&file).unwrap_err();
    assert!(
        matches!(&error, Error::NotAnInput { id, .. } if id == "c"),
        "{error}"
    );
    assert!(
        cluster.node("a").has_been_used(),
        "no other server is replaced either"
    );
}

#[test]
fn plan_writes_identical_files_to_every_destination() {
    let (cluster, file) = TestCluster::with_plan();
    let temp = tempfile::tempdir().unwrap();
    let new_root = temp.path().join("state");
    let server_dir = cluster.dir("b");
    let log_path = server_dir.join(LOG_FILE);
    fs::set_permissions(&log_path, fs::Permissions::from_mode(0o640)).unwrap();
    apply(&file, Destination::New(&new_root), &ApplyOptions::default()).unwrap();
    apply(&file, Destination::InPlace(&server_dir), &only_server("b")).unwrap();

    assert!(new_root.join(CLUSTER_FILE).exists());
    assert!(!server_dir.join(CLUSTER_FILE).exists());
    // A replaced file keeps its mode, and new files get the modes that op-conductor uses.
    assert_eq!(
        log_path.metadata().unwrap().permissions().mode() & 0o7777,
        0o640
    );
    for (name, mode) in [
        (LOG_FILE, 0o600),
        (STABLE_FILE, 0o600),
        (SNAPSHOTS_DIR, 0o755),
    ] {
        let permissions = new_root
            .join("b")
            .join(name)
            .metadata()
            .unwrap()
            .permissions();
        assert_eq!(permissions.mode() & 0o7777, mode, "{name}");
    }
    let planned_b = &file.servers[1];
    for path in planned_b.files.keys() {
        assert_eq!(
            fs::read(server_dir.join(path)).unwrap(),
            fs::read(new_root.join("b").join(path)).unwrap(),
            "{path}"
        );
    }
}

#[test]
fn new_destination_must_not_hold_other_state() {
    let (cluster, file) = TestCluster::with_plan();
    cluster.apply_only(&file, "b").unwrap();

    // Servers a and c still have their old state.
    let error = apply(
        &file,
        Destination::New(cluster.path()),
        &ApplyOptions::default(),
    )
    .unwrap_err();
    assert!(
        matches!(error, Error::DestinationHasState { .. }),
        "{error}"
    );
}

#[test]
fn server_without_state_is_refused_once_another_server_is_used() {
    let (cluster, file) = TestCluster::recovered();
    cluster.simulate_first_election("a", &file);

    fs::remove_dir_all(cluster.dir("c")).unwrap();
    let error = cluster.apply(&file).unwrap_err();
    assert!(
        matches!(&error, Error::StateLost { id, .. } if id == "c"),
        "{error}"
    );
    assert!(error.is_refusal());

    fs::create_dir(cluster.dir("c")).unwrap();
    assert!(
        matches!(cluster.apply(&file), Err(Error::StateLost { .. })),
        "an empty directory has no state either"
    );

    assert_eq!(
        outcomes(&cluster.apply_only(&file, "c").unwrap()),
        [Written],
        "selecting the server overrides the check"
    );
}

#[test]
fn empty_or_missing_server_directory_is_recognized_by_its_name() {
    let file = TestCluster::with_three_voters().plan(&["a", "b"]).file;
    let temp = tempfile::tempdir().unwrap();
    fs::create_dir_all(temp.path().join("missing")).unwrap();
    // A newly mounted volume is an empty directory.
    fs::create_dir_all(temp.path().join("empty/c")).unwrap();

    for name in ["missing", "empty"] {
        let storage_dir = temp.path().join(name);
        let server_dir = storage_dir.join("c");
        let applied = apply(&file, Destination::InPlace(&server_dir), &only_server("c")).unwrap();
        assert_eq!(applied.storage_dir.as_ref(), Some(&storage_dir));
        assert!(server_dir.join(LOG_FILE).exists(), "{name}");

        let reapplied =
            apply(&file, Destination::InPlace(&storage_dir), &only_server("c")).unwrap();
        assert_eq!(outcomes(&reapplied), [Unchanged]);
        assert_eq!(reapplied.storage_dir, Some(storage_dir));
    }
}

#[test]
fn server_directory_gets_the_same_checks_as_a_cluster_directory() {
    let (cluster, file) = TestCluster::with_plan();
    let server_dir = cluster.dir("b");
    let in_place = Destination::InPlace(&server_dir);
    let options = ApplyOptions {
        lock_timeout: Duration::ZERO,
        ..only_server("b")
    };

    let error = apply(&file, Destination::New(&server_dir), &options).unwrap_err();
    assert!(
        matches!(error, Error::DestinationHasState { .. }),
        "{error}"
    );

    let held_lock = lock(&[StateDir::new(&server_dir)], Duration::ZERO).unwrap();
    let error = apply(&file, in_place, &options).unwrap_err();
    assert!(
        matches!(error, Error::State(dir::Error::Locked { .. })),
        "{error}"
    );
    drop(held_lock);

    assert_eq!(
        outcomes(&apply(&file, in_place, &options).unwrap()),
        [Written]
    );
    let mut names = StateDir::new(&server_dir).contents().unwrap().unwrap();
    names.retain(|name| !name.starts_with('.'));
    names.sort();
    assert_eq!(names, [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR]);
    assert_eq!(
        outcomes(&apply(&file, in_place, &options).unwrap()),
        [Unchanged]
    );

    cluster.simulate_first_election("b", &file);
    assert_eq!(
        outcomes(&apply(&file, in_place, &options).unwrap()),
        [UsedSincePlan]
    );
}

/// Returns the servers to which `verify` advises applying the plan.
fn servers_left_to_recover(cluster: &TestCluster) -> Vec<String> {
    match cluster.verify().recommendation().repair {
        Repair::FinishRecovery { others, .. } => others,
        _ => Vec::new(),
    }
}

#[test]
fn recovery_is_unfinished_while_old_servers_could_form_a_quorum() {
    let (cluster, file) = TestCluster::with_plan();
    cluster.apply_only(&file, "a").unwrap();
    assert_eq!(servers_left_to_recover(&cluster), ["b", "c"]);
    let report = cluster.verify();
    let finding = first_finding(&report.findings, "CLUSTER-003").unwrap();
    assert_eq!(finding.severity, Severity::Error);
    assert_eq!(finding.place.node.as_deref(), Some("a"));

    // If c cannot be inspected, it may still form a quorum with b.
    let hidden = cluster.path().join("away");
    fs::create_dir(&hidden).unwrap();
    fs::rename(cluster.dir("c"), hidden.join("c")).unwrap();
    assert_eq!(servers_left_to_recover(&cluster), ["b"]);

    fs::rename(hidden.join("c"), cluster.dir("c")).unwrap();
    cluster.apply_only(&file, "c").unwrap();
    assert_eq!(
        servers_left_to_recover(&cluster),
        NO_IDS,
        "the leader brings b up to date"
    );
}

/// Applies a plan as if the directories of b and c were mount points.
fn apply_with_volumes(
    cluster: &TestCluster,
    file: &PlanFile,
    options: &ApplyOptions<'_>,
) -> ApplyOutcome {
    apply_with_mount_points(
        file,
        Destination::InPlace(cluster.path()),
        options,
        &|path| Ok(!path.ends_with("a")),
    )
    .unwrap()
}

fn volume_inodes(cluster: &TestCluster) -> [u64; 2] {
    ["b", "c"].map(|id| cluster.dir(id).metadata().unwrap().ino())
}

#[test]
fn mount_point_stays_and_its_contents_are_replaced() {
    let (cluster, file) = TestCluster::with_plan();
    let inodes_before = volume_inodes(&cluster);

    let applied = apply_with_volumes(&cluster, &file, &only_server("b"));
    assert_eq!(applied.servers, [("b".to_owned(), Written)]);

    let applied = apply_with_volumes(&cluster, &file, &ApplyOptions::default());
    assert_eq!(outcomes(&applied), [Written, Unchanged, Written]);
    assert_eq!(volume_inodes(&cluster), inodes_before);
    let [replaced_in_root, replaced_in_c] = applied.replaced_dirs.as_slice() else {
        panic!("only a and the volume of c were written")
    };
    assert!(replaced_in_root.join("a").join(LOG_FILE).exists());
    assert!(replaced_in_c.starts_with(cluster.dir("c")));
    assert!(replaced_in_c.join(LOG_FILE).exists());

    let report = cluster.verify();
    assert_eq!(report.nodes.len(), 3);
    assert_eq!(report.counts().errors, 0, "{:?}", report.findings);
}
