//! Tests of `log stats`.

use insta::assert_snapshot;

use crate::fixtures::cluster::{ABC, Cluster, block, noops};
use crate::fixtures::command_line::{run_line, transcript};
use crate::fixtures::sample_state::server_with_log;

/// Replaces the number of hours until the disk is full, because it depends on the free space.
fn mask_hours_until_full(text: &str) -> String {
    let (before, after) = text.split_once(" hours").unwrap();
    let (before, hours) = before.rsplit_once(' ').unwrap();
    assert!(hours.parse::<u64>().unwrap() > 0);
    format!("{before} N hours{after}")
}

#[test]
fn stats_counts_by_type_and_term() {
    let dir = server_with_log(25, 10);
    let text = run_line(dir.path(), "log stats --state-dir node").transcript();
    assert_snapshot!(mask_hours_until_full(&text));
}

#[test]
fn stats_summarises_the_older_terms_of_a_log_with_many_terms() {
    let cluster = Cluster::new();
    let noops = (2..=1_030).flat_map(|term| noops(term, 1));
    let log: Vec<_> = [(2, block(98)), (2, block(97))]
        .into_iter()
        .chain(noops)
        .collect();
    cluster.server("a", 1_030, ABC, &log);
    let text = transcript(cluster.path(), &["log stats --state-dir a"]);
    assert_snapshot!(mask_hours_until_full(&text));
}
