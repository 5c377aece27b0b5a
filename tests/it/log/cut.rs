//! Tests of the text output of `log cut`.

use insta::assert_snapshot;

use crate::fixtures::command_line::run_line;
use crate::fixtures::sample_state::server_with_log;

#[test]
fn cut_prints_its_result_first() {
    let dir = server_with_log(9, 10);
    let unchanged = run_line(dir.path(), "log cut node --after 9");
    let refused = run_line(dir.path(), "log cut node --after 5");
    assert_snapshot!(unchanged.transcript() + "\n" + &refused.transcript());
}
