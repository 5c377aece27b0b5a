//! Tests of the predicates about a single server's state that the checks rely on.

use super::*;
use crate::verify::node_queries::has_run_since_recovery;

#[test]
fn only_generated_state_is_untouched() {
    assert!(generated_node("a").is_freshly_generated());
    assert!(!empty_node("a").is_freshly_generated());
    assert!(!used_node("a", 9, 3).is_freshly_generated());
}

#[test]
fn recovered_state_is_an_unused_log_that_continues_a_snapshot_without_a_time() {
    for (first_index, dated_count, snapshot_name, expected) in [
        (10, 0, "2-9-0", true),
        (11, 0, "2-9-0", false),
        (10, 1, "2-9-0", false),
        (10, 0, "2-9-1717171717171", false),
    ] {
        let mut node = generated_node("a");
        node.log.first = Some((Index(first_index), Term(2)));
        node.log.dated = dated_count;
        node.snapshots.listed.push(snapshot(snapshot_name));
        assert_eq!(
            node.is_recovered(),
            expected,
            "{first_index}, {dated_count}, {snapshot_name}"
        );
    }
}

#[test]
fn log_that_reaches_the_snapshot_index_does_not_end_below_it() {
    for (last_index, expected) in [(8, true), (9, false)] {
        let mut node = used_node("a", last_index, 2);
        node.snapshots.listed.push(snapshot("2-9-1"));
        assert_eq!(node.log_ends_below_snapshot(), expected, "{last_index}");
    }
}

#[test]
fn only_database_errors_make_a_server_unreadable() {
    for (id, severity, is_readable) in [
        ("RAFT-015", Severity::Error, true),
        ("BOLT-001", Severity::Warning, true),
        ("BOLT-001", Severity::Error, false),
    ] {
        let mut node = used_node("a", 9, 2);
        node.findings.push(Finding::new(id, severity, ""));
        assert_eq!(node.is_readable(), is_readable, "{id}, {severity:?}");
    }
}

#[test]
fn bad_entry_prevents_the_start_only_after_the_snapshot() {
    for (bad_index, starts) in [(9, true), (10, false)] {
        let mut node = used_node("a", 12, 2);
        node.snapshots.listed.push(snapshot("2-9-1"));
        node.findings = vec![error("RAFT-002", "a").at_index(bad_index)];
        assert_eq!(node.start_failure().is_none(), starts, "{bad_index}");
    }
}

#[test]
fn server_beyond_the_planned_index_or_term_has_run_since_the_recovery() {
    let mut recovered = used_node("a", 11, 1005);
    recovered.snapshots.listed.push(recovery_snapshot());
    assert!(!has_run_since_recovery(&used_node("b", 8, 2), &recovered));
    assert!(has_run_since_recovery(&used_node("b", 9, 2), &recovered));
    assert!(has_run_since_recovery(&used_node("b", 8, 3), &recovered));
    assert!(has_run_since_recovery(&used_node("b", 5, 1006), &recovered));
}
