//! Tests of `compact`.

use std::fs;

use insta::assert_snapshot;

use crate::fixtures::command_line::{file_names, run_line};
use crate::fixtures::sample_state::server_with_log;
#[test]
fn compact_keeps_the_log_and_reports_the_saved_space() {
    let dir = server_with_log(500, 1_000);
    fs::copy(
        dir.path().join("node/raft-log.db"),
        dir.path().join("node/raft-stable.db"),
    )
    .unwrap();

    // Compact into another directory.
    assert_snapshot!(
        run_line(dir.path(), "compact --state-dir node --output-dir small").transcript()
    );
    run_line(dir.path(), "log diff node small/node").expect_exit(0);

    // Compact in place, without keeping the original.
    let in_place = run_line(
        dir.path(),
        "compact --state-dir node --in-place --discard-replaced --format json",
    );
    assert_snapshot!(in_place.transcript());
    run_line(dir.path(), "log diff node small/node").expect_exit(0);
    assert_eq!(file_names(dir.path()), ["node", "small"]);

    // An existing output is not overwritten.
    let again = run_line(dir.path(), "compact --state-dir node --output-dir small");
    assert_snapshot!(again.transcript());
}
