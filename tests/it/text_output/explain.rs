//! Snapshots of the text that `explain` prints.

use insta::assert_snapshot;

use crate::fixtures::cluster::Cluster;
use crate::fixtures::command_line::transcript;
#[test]
fn error_code_is_explained_with_its_complete_fix() {
    assert_snapshot!(transcript(
        Cluster::new().path(),
        &["explain BOLT-002", "explain PAY-002"]
    ));
}

#[test]
fn log_message_is_explained_with_steps_and_shell_commands() {
    assert_snapshot!(transcript(
        Cluster::new().path(),
        &[
            "explain unsafe head mismatch",
            "explain content length too large"
        ]
    ));
}
