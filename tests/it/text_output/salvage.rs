//! Snapshots of the text that `salvage` prints.

use std::fs;

use insta::assert_snapshot;
use op_conductor_init::state::dir::LOG_FILE;

use crate::common::output::RunOutput;
use crate::fixtures::cluster::{Cluster, zero_log_metas};
use crate::fixtures::command_line::{run_line, transcript};
use crate::fixtures::sample_state::{generate_abc, used_cluster};
#[test]
fn salvage_reports_whether_data_was_lost() {
    let cluster = used_cluster([3, 3, 3]);
    zero_log_metas(&cluster, "a");

    // Append bytes that no page refers to.
    let log = fs::read(cluster.path().join("b").join(LOG_FILE)).unwrap();
    fs::write(
        cluster.path().join("b").join(LOG_FILE),
        [&log[..], &[1; 100]].concat(),
    )
    .unwrap();

    let lines = [
        "salvage --state-dir a --output-dir saved",
        "salvage --state-dir b --output-dir saved",
        "salvage --state-dir c --output-dir saved",
    ];
    assert_snapshot!(transcript(cluster.path(), &lines));
}

/// Salvages server `id` and verifies the result. Returns the transcript of both commands.
fn salvage_and_verify(cluster: &Cluster, id: &str) -> String {
    let salvage = format!("salvage --state-dir {id} --output-dir saved-{id}");
    let verify = format!("verify saved-{id} --verbose");
    transcript(cluster.path(), &[&salvage, &verify])
}

/// `salvage` stops at the first lost entry, whereas `recover plan` also reads the entries after it.
#[test]
fn suggested_plan_includes_the_corrupt_directory_only_if_data_was_lost() {
    let cluster = used_cluster([3, 3, 3]);
    zero_log_metas(&cluster, "a");

    let text = salvage_and_verify(&cluster, "a");
    assert!(
        text.contains("op-conductor-init recover plan saved-a DAMAGED "),
        "{text}"
    );
    assert!(!salvage_and_verify(&cluster, "b").contains("DAMAGED"));
}

#[test]
fn databases_with_swapped_names_are_not_salvaged() {
    let dir = generate_abc();
    let server_dir = dir.path().join("raft-state/a");
    for (from, to) in [
        ("raft-log.db", "x"),
        ("raft-stable.db", "raft-log.db"),
        ("x", "raft-stable.db"),
    ] {
        fs::rename(server_dir.join(from), server_dir.join(to)).unwrap();
    }

    let output = run_line(
        dir.path(),
        "salvage --state-dir raft-state/a --output-dir out",
    )
    .expect_exit(1);
    assert!(!dir.path().join("out").exists(), "{output}");
    assert_snapshot!(output.transcript());
}

#[test]
fn salvage_prints_its_result_first() {
    let dir = generate_abc();
    let intact = run_line(dir.path(), "salvage raft-state/a --output-dir intact");
    fs::write(dir.path().join("raft-state/a/raft-stable.db"), "").unwrap();
    let incomplete = run_line(dir.path(), "salvage raft-state/a --output-dir incomplete");
    let refused = run_line(dir.path(), "salvage raft-state/a --in-place");
    assert_snapshot!(
        [intact, incomplete, refused]
            .each_ref()
            .map(RunOutput::transcript)
            .join("\n")
    );
}
