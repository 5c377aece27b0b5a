//! `log diff` on logs that have no equal entry.

use crate::common::state::{cluster, run_in};
use crate::common::temp_dir;

#[test]
fn logs_that_differ_at_their_first_index_are_not_called_disjoint() {
    let dir = temp_dir();
    cluster(dir.path());
    let generate = "generate --nodes x:1 --server-ids x --initial-leader x --output-dir other";
    assert_eq!(
        run_in(dir.path(), &generate.split(' ').collect::<Vec<_>>()).0,
        0
    );

    let (status, stdout, _) = run_in(dir.path(), &["log", "diff", "state/a", "other/x"]);

    assert_eq!(status, 1);
    insta::assert_snapshot!(stdout);
}
