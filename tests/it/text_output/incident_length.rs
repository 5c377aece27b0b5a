//! The output of an incident fits on one screen, and `--verbose` has the rest.

use std::fs;

use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block, noop, zero_log_metas};
use crate::fixtures::command_line::run_line;

const SCREEN_LINES: usize = 24;

fn used_cluster() -> Cluster {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, ABC, &[(2, block(100)), (2, noop())]);
    }
    cluster
}

/// Runs a command, checks its exit status and the length of its output, and returns the output.
fn one_screen(cluster: &Cluster, line: &str, exit_code: i32) -> String {
    let text = run_line(cluster.path(), line).expect_exit(exit_code).text();
    assert!(text.lines().count() <= SCREEN_LINES, "{text}");
    text
}

#[test]
fn corrupt_server_is_reported_once_and_the_placeholder_is_named() {
    let cluster = used_cluster();
    zero_log_metas(&cluster, "b");
    let text = one_screen(&cluster, "verify b", 1);
    assert_eq!(text.matches("error[").count(), 1, "{text}");
    assert!(text.contains("Replace LEADER"), "{text}");

    let verbose = run_line(cluster.path(), "verify b --verbose").stdout;
    assert!(
        verbose.contains("Last vote:") && verbose.contains("Quorum: "),
        "{verbose}"
    );
}

#[test]
fn refused_and_accepted_plans_fit_and_verbose_has_the_tables() {
    let cluster = used_cluster();
    let dir = temp_dir();
    let backups = dir.path().join("backups");
    let backups = backups.to_str().unwrap();
    run_line(cluster.path(), &format!("backup . {backups}")).expect_exit(0);
    for id in ["b", "c"] {
        fs::remove_dir_all(cluster.path().join(id)).unwrap();
    }

    for inputs in ["a", backups] {
        let refused = one_screen(&cluster, &format!("recover plan {inputs}"), 1);
        assert!(
            refused.contains("Planned unsafe head: block 100"),
            "{refused}"
        );

        let line = format!("recover plan {inputs} --allow RECOVER-001,RECOVER-002");
        let accepted = one_screen(&cluster, &format!("{line} --output {inputs}.json"), 0);
        let risks = accepted
            .lines()
            .filter(|line| line.starts_with("warning[") && line.ends_with("(allowed)"));
        assert_eq!(risks.count(), 2, "{accepted}");
        assert!(!accepted.contains("fix:"), "{accepted}");

        let verbose = run_line(cluster.path(), &format!("{line} --verbose")).stdout;
        for detail in ["LAST INDEX", "b.example:50050", "fix:"] {
            assert!(verbose.contains(detail), "{verbose}");
        }
    }
}
