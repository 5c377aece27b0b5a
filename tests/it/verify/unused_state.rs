//! `verify` attributes the faults of generated or recovered state on which no server has run.

use std::fs;

use op_conductor_init::report::Severity;

use crate::common::command::run_in;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, block_chain, identical_servers};
use crate::fixtures::verify_report::typed_report;

#[test]
fn truncated_log_of_unused_state_causes_no_error_for_other_servers() {
    let dir = temp_dir();
    let generated = create_test_cluster(dir.path());
    let recovered = identical_servers(&block_chain(2));
    run_in(
        recovered.path(),
        &["recover", "plan", ".", "--output", "plan.json"],
    )
    .expect_exit(0);
    run_in(recovered.path(), &["recover", "apply", "plan.json", "."]).expect_exit(0);

    for state in [&generated, recovered.path()] {
        for id in ABC {
            let log = state.join(id).join("raft-log.db");
            let intact = fs::read(&log).unwrap();
            for len in (0..intact.len()).step_by(4000) {
                fs::write(&log, &intact[..len]).unwrap();
                for finding in typed_report(state).findings {
                    let is_about_other = finding.place.node.as_ref().is_some_and(|node| node != id);
                    assert!(
                        finding.severity < Severity::Error || !is_about_other,
                        "{id} cut to {len} bytes: {finding:?}"
                    );
                }
            }
            fs::write(&log, intact).unwrap();
        }
    }
}
