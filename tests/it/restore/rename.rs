//! Restores that change server ids and addresses with `--rename-server` and `--rename-address`.

use std::fs;
use std::path::Path;

use op_conductor_init::raft::LogType;
use op_conductor_init::restore::Error;
use serde_json::{Value, json};

use super::finding_ids::OTHER_CLUSTER;
use super::{Fixture, restore};
use crate::backup::back_up;
use crate::common::command::run;
use crate::common::state::{append_log_entry, read_file_tree};
use crate::common::temp_dir;

/// Asserts that the configuration, vote and snapshot of a server have the new ids and addresses.
fn assert_renamed(server: &Path) {
    let info = run(&[
        "info",
        "--format",
        "json",
        "--state-dir",
        server.to_str().unwrap(),
    ])
    .json();
    let members = info["nodes"][0]["configuration"]["servers"]
        .as_array()
        .unwrap();
    let ids: Vec<&Value> = members.iter().map(|member| &member["id"]).collect();
    let addresses: Vec<&Value> = members.iter().map(|member| &member["address"]).collect();
    assert_eq!(ids, ["x", "b", "c"]);
    assert_eq!(addresses, ["x.test:1", "y.test:2", "c.example:50050"]);
    assert_eq!(info["nodes"][0]["vote"]["candidate"], "x.test:1");

    let meta = fs::read_to_string(server.join("snapshots/1-2-1/meta.json")).unwrap();
    assert!(meta.contains(r#""ID":"x","Address":"x.test:1""#), "{meta}");
    assert!(!meta.contains("a.example"), "{meta}");
}

#[test]
fn new_names_replace_the_old_ones_everywhere() {
    for flags in [&[][..], &["--archive"]] {
        let fixture = Fixture::with_backup_flags(flags);
        let target = fixture.dir.path().join("renamed");
        let renames = [
            "--rename-server",
            "a=x",
            "--rename-address",
            "a.example:50050=x.test:1",
            "--rename-address",
            "b.example:50050=y.test:2",
            // This address stays the same, and the restore would be refused if it were not listed.
            "--rename-address",
            "c.example:50050=c.example:50050",
        ];
        restore(
            &fixture.backup,
            &target,
            &[&["--force"][..], &renames].concat(),
        )
        .expect_exit(0);

        // The renamed cluster is healthy.
        let report = run(&[
            "verify",
            "--state-dir",
            target.to_str().unwrap(),
            "--format",
            "json",
        ])
        .expect_exit(0)
        .json();
        assert_eq!(report["next_leaders"], json!(["x"]), "{report:#}");
        assert!(
            report["findings"].as_array().unwrap().is_empty(),
            "{report:#}"
        );
        for id in ["x", "b", "c"] {
            assert_renamed(&target.join(id));
        }
        assert!(!target.join("a").exists());
    }
}

#[test]
fn renames_accumulate_and_each_server_gets_only_one() {
    let fixture = Fixture::new();
    let target = fixture.dir.path().join("new");
    let stderr = restore(
        &fixture.backup,
        &target,
        &[
            "--force",
            "--rename-server",
            "a=x,b=y",
            "--rename-server",
            "c=z",
        ],
    )
    .expect_exit(0)
    .stderr;
    assert_eq!(stderr, "");
    assert!(["x", "y", "z"].iter().all(|id| target.join(id).is_dir()));

    // Two new names for one server are an error.
    let stderr = restore(
        &fixture.backup,
        &target,
        &["--force", "--rename-server", "a=x,a=y"],
    )
    .expect_exit(1)
    .stderr;
    let expected = Error::RenamedTwice {
        name: "a".to_owned(),
        first: "x".to_owned(),
        second: "y".to_owned(),
    };
    assert!(stderr.contains(&expected.to_string()), "{stderr}");
}

/// A cluster that another tool has set up has no cluster.json.
#[test]
fn rename_works_without_cluster_json() {
    let mut fixture = Fixture::new();
    fs::remove_file(fixture.state.join("cluster.json")).unwrap();
    fixture.backup = back_up(&fixture.state, &fixture.backups(), &[]);
    let target = fixture.dir.path().join("renamed");
    let stderr = restore(
        &fixture.backup,
        &target,
        &["--force", "--rename-server", "a=x"],
    )
    .expect_exit(0)
    .stderr;
    assert!(target.join("x").is_dir(), "{stderr}");
}

#[test]
fn rename_of_a_single_server_or_with_invalid_names_is_refused() {
    let fixture = Fixture::new();
    let before = read_file_tree(&fixture.state);

    // A single server cannot be renamed without the other members.
    fixture
        .restore(&["--force", "--node", "a", "--rename-server", "a=x"])
        .expect_exit(1)
        .expect_in_stderr(
            Error::PartialRename {
                missing: Vec::new(),
            }
            .hint()
            .unwrap(),
        );

    // The old name must exist, and the new name must be unique and not empty.
    fixture
        .restore(&["--force", "--rename-server", "z=x"])
        .expect_exit(2);
    fixture
        .restore(&["--force", "--rename-address", "z:1=x:1"])
        .expect_exit(2);
    // Two servers would have one id.
    fixture
        .restore(&["--force", "--rename-server", "a=b"])
        .expect_exit(1);
    fixture
        .restore(&["--force", "--rename-server", "a="])
        .expect_exit(2);
    assert!(read_file_tree(&fixture.state) == before);
}

/// A typical case is a production backup that is restored over the state of a staging cluster.
#[test]
fn suggested_renames_restore_a_backup_over_another_cluster() {
    let fixture = Fixture::new();

    // Create a used cluster with other ids and addresses.
    let staging = temp_dir();
    let state = staging.path().join("state");
    let nodes = [
        "--server-ids",
        "x,y,z",
        "--nodes",
        "x.stage:1,y.stage:1,z.stage:1",
        "--initial-leader",
        "x",
    ];
    run(&[
        &["generate", "--output-dir", state.to_str().unwrap()],
        &nodes[..],
    ]
    .concat())
    .expect_exit(0);
    for id in ["x", "y", "z"] {
        append_log_entry(
            &state.join(id).join("raft-log.db"),
            3,
            9,
            LogType::Noop,
            None,
        );
    }

    // The restore is refused, and its last line suggests the renames.
    let output = restore(&fixture.backup, &state, &["--force"])
        .expect_exit(1)
        .expect_in_stderr(OTHER_CLUSTER);
    assert_eq!(output.stderr.matches("GUARD-").count(), 1, "{output}");
    let proposed = output.stderr.lines().last().unwrap().trim();
    assert!(
        proposed
            .contains(" --rename-server a=x,b=y,c=z --rename-address a.example:50050=x.stage:1,"),
        "{proposed}"
    );

    // The suggested command works.
    let args: Vec<&str> = proposed.split(' ').skip(1).chain(["--force"]).collect();
    run(&args).expect_exit(0);
    run(&["verify", "--state-dir", state.to_str().unwrap()]).expect_exit(0);
}
