//! Tests of `generate` with an output directory that already contains state.

use std::fs;
use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use insta::assert_snapshot;
use op_conductor_init::raft::LogType;

use crate::common::journal::journal_identity;
use crate::common::state::{V3_PAYLOAD_PATH, append_log_entry, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::cluster::{Cluster, block_chain, identical_servers, noops, zero_log_metas};
use crate::fixtures::command_line::{file_names, run_line, transcript};
use crate::fixtures::sample_state::run_generate;

const FORCED_GENERATE: &str =
    "generate --force --nodes a=a:1,b=b:1,c=c:1 --initial-leader a --output-dir .";

#[test]
fn identical_state_is_accepted_and_reported() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    let again = run_generate(dir.path(), &[]).transcript();
    assert_snapshot!(again);
}

#[test]
fn different_state_is_refused_with_the_list_of_files() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    fs::write(dir.path().join("raft-state/sequencer-3/raft-log.db"), "x").unwrap();
    assert_snapshot!(run_generate(dir.path(), &["--network", "other"]).transcript());
}

#[test]
fn unreadable_cluster_json_is_an_error_instead_of_a_refusal() {
    let dir = temp_dir();
    fs::create_dir(dir.path().join("raft-state")).unwrap();
    symlink("cluster.json", dir.path().join("raft-state/cluster.json")).unwrap();
    run_generate(dir.path(), &[])
        .expect_exit(2)
        .expect_in_stderr("./raft-state/cluster.json: ");
}

#[test]
fn force_keeps_the_replaced_state_and_leaves_other_directories() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    let state = dir.path().join("raft-state");
    fs::create_dir(state.join("sequencer-9")).unwrap();

    let output = run_generate(dir.path(), &["--force", "--initial-term", "5"]);
    let note = output.stderr;
    assert!(note.starts_with("note: "), "{note}");
    assert!(note.contains("sequencer-9"), "{note}");
    assert!(note.lines().count() == 1, "{note}");

    // The last line is the command that restores the replaced state.
    let point = output
        .stdout
        .lines()
        .last()
        .unwrap()
        .strip_prefix("  op-conductor-init undo ./raft-state ")
        .unwrap();
    assert_eq!(
        file_names(&state.join(format!(".replaced-{point}"))),
        [
            ".replacement.json",
            "cluster.json",
            "sequencer-1",
            "sequencer-2",
            "sequencer-3"
        ]
    );
}

#[test]
fn interrupted_replacement_counts_as_complete_but_a_refusal_leaves_it() {
    let dir = temp_dir();
    let state = dir.path().join("raft-state");

    // Leave a staging directory and a journal, as an interrupted command does.
    let staging_dir = state.join(".op-conductor-init-x");
    fs::create_dir_all(staging_dir.join("new/sequencer-1")).unwrap();
    fs::set_permissions(&staging_dir, Permissions::from_mode(0o700)).unwrap();
    fs::write(
        staging_dir.join("new/sequencer-1/raft-log.db"),
        "interrupted",
    )
    .unwrap();
    let new_identity = journal_identity(&staging_dir.join("new/sequencer-1"));
    let entries = serde_json::json!([{"name": "sequencer-1", "new": new_identity, "old": null}]);
    let journal = serde_json::json!({"version": 1, "replaced": ".replaced-1", "entries": entries});
    fs::write(staging_dir.join("journal.json"), journal.to_string()).unwrap();

    // A refusal does not complete the replacement.
    assert_snapshot!(run_generate(dir.path(), &[]).transcript());
    assert_eq!(file_names(&state), [".op-conductor-init-x"]);

    // `--force` completes the replacement first. It replaces unreadable state only in a whole cluster.
    for id in ["sequencer-2", "sequencer-3"] {
        fs::create_dir(state.join(id)).unwrap();
        fs::write(state.join(id).join("raft-log.db"), "unreadable").unwrap();
    }
    let forced = run_generate(dir.path(), &["--force"]).expect_exit(0);
    assert_snapshot!(forced.stderr.lines().next().unwrap());
    assert!(staging_dir.symlink_metadata().is_err());
}

#[test]
fn existing_state_is_reported_with_the_available_options() {
    let cluster = Cluster::new();
    let generate = "generate --server-ids a,b --nodes a:1,b:1 --initial-leader a --output-dir .";
    let with_other_term = format!("{generate} --initial-term 9");
    let lines = [
        generate,
        generate,
        &with_other_term,
        "generate --members cluster.json --server-ids a --nodes a:1 --dry-run",
    ];
    let text = transcript(cluster.path(), &lines);
    assert_snapshot!(text);
}

#[test]
fn force_is_suggested_for_used_state_only_if_it_has_no_block() {
    let unreadable = identical_servers(&noops(2, 1));
    zero_log_metas(&unreadable, "b");
    for (cluster, is_suggested) in [
        (identical_servers(&noops(2, 1)), true),
        (identical_servers(&block_chain(1)), false),
        (unreadable, false),
    ] {
        let line = "generate --nodes a=a:1,b=b:1,c=c:1 --initial-leader a --output-dir .";
        let output = run_line(cluster.path(), line).expect_exit(1);
        assert_eq!(output.stderr.contains("--force"), is_suggested, "{output}");
    }
}

/// Returns three servers in one directory that have produced blocks.
fn cluster_with_blocks() -> Cluster {
    identical_servers(&block_chain(2))
}

/// Returns the storage directory of the host of `b`, in a cluster that has produced blocks.
fn host_of_b() -> Cluster {
    let host = cluster_with_blocks();
    for id in ["a", "c"] {
        fs::remove_dir_all(host.path().join(id)).unwrap();
    }
    host
}

/// Like [`host_of_b`], on a host that also has the generated directories of `a` and `c`.
fn host_of_b_with_unused_copies() -> Cluster {
    let host = Cluster::new();
    run_line(host.path(), FORCED_GENERATE).expect_exit(0);
    fs::remove_dir_all(host.path().join("b")).unwrap();
    fs::rename(host_of_b().path().join("b"), host.path().join("b")).unwrap();
    host
}

#[test]
fn force_does_not_replace_a_part_of_a_cluster_that_has_blocks() {
    let unreadable = host_of_b();
    zero_log_metas(&unreadable, "b");
    let with_unused_copies = host_of_b_with_unused_copies();

    for (host, flags) in [
        (host_of_b(), "--only b"),
        (host_of_b(), "--only b --dry-run"),
        (host_of_b(), ""),
        (cluster_with_blocks(), "--only b"),
        (unreadable, "--only b"),
        (with_unused_copies, ""),
    ] {
        let line = format!("{FORCED_GENERATE} {flags}");
        let before = read_file_tree(host.path());
        run_line(host.path(), &line)
            .expect_exit(1)
            .expect_in_stderr("runbooks/replace-server");
        assert!(read_file_tree(host.path()) == before, "{flags}");

        for id in ["a", "b", "c"] {
            _ = fs::rename(host.path().join(id), host.path().join(format!("{id}.old")));
        }
        run_line(host.path(), &line).expect_exit(0);
    }
}

#[test]
fn force_does_not_replace_a_corrupt_server_that_has_run_beside_unused_copies() {
    let corruptions: [fn(&Cluster); 3] = [
        |host| zero_log_metas(host, "b"),
        |host| fs::remove_file(host.path().join("b/raft-log.db")).unwrap(),
        |host| {
            let log = host.path().join("b/raft-log.db");
            let bytes = fs::read(&log).unwrap();
            fs::write(log, &bytes[..8192]).unwrap();
        },
    ];
    for corrupt in corruptions {
        let host = host_of_b_with_unused_copies();
        corrupt(&host);

        let before = read_file_tree(host.path());
        run_line(host.path(), FORCED_GENERATE)
            .expect_exit(1)
            .expect_in_stderr("runbooks/replace-server");
        assert!(read_file_tree(host.path()) == before);
    }
}

#[test]
fn force_replaces_a_whole_cluster_also_by_more_members() {
    for nodes in ["a=a:1,b=b:1,c=c:1", "a=a:1,b=b:1,c=c:1,y=y:1,z=z:1"] {
        let line = format!("generate --force --initial-leader a --output-dir . --nodes {nodes}");
        let line = format!("{line} --allow GUARD-004");
        run_line(cluster_with_blocks().path(), &line).expect_exit(0);
    }
}

#[test]
fn force_replaces_one_server_that_has_only_held_elections() {
    let host = Cluster::new();
    let line = format!("{FORCED_GENERATE} --only a --unsafe-head {V3_PAYLOAD_PATH}");
    run_line(host.path(), &line).expect_exit(0);
    append_log_entry(
        &host.path().join("a/raft-log.db"),
        4,
        1005,
        LogType::Noop,
        None,
    );
    run_line(host.path(), &line)
        .expect_exit(0)
        .expect_in_stderr("has been used");
}

#[test]
fn repeated_run_reports_files_that_lack_the_requested_owner() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]).expect_exit(0);
    let metadata = dir
        .path()
        .join("raft-state/sequencer-1")
        .metadata()
        .unwrap();
    let current = format!("{}:{}", metadata.uid(), metadata.gid());
    let other = format!("{}:{}", metadata.uid() + 1, metadata.gid());

    for flags in [
        &["--quiet"][..],
        &["--force"],
        &["--if-absent", "--only=sequencer-1"],
    ] {
        run_generate(dir.path(), &[flags, &["--owner", &other]].concat())
            .expect_exit(0)
            .expect_in_stderr(&format!("chown -R {other} ./raft-state/sequencer-1"));
        let output = run_generate(dir.path(), &[flags, &["--owner", &current]].concat());
        let stderr = output.expect_exit(0).stderr;
        let is_only_about_head = stderr.lines().all(|line| line.contains("PAY-002"));
        assert!(is_only_about_head, "{stderr}");
    }
}
