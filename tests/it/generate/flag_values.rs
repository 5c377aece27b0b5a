//! Values of `generate` flags that look like flags themselves.

use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

#[test]
fn id_that_begins_with_two_dashes_is_parsed_as_a_value() {
    let dir = temp_dir();

    run_line(
        dir.path(),
        "generate --nodes a:1 --server-ids --a --initial-leader --a --only --a",
    )
    .expect_exit(0);
    assert!(dir.path().join("raft-state/--a/raft-log.db").exists());

    // A known flag is never treated as a value.
    run_line(
        dir.path(),
        "generate --nodes a:1 --server-ids a --initial-leader --force",
    )
    .expect_exit(2)
    .expect_in_stderr("'--initial-leader <");
}
