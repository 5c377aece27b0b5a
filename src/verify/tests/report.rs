//! Tests of a report as a whole: its members, its forecast and its preflight findings.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::*;
use crate::cluster::MembersFile;
use crate::durable::Volume;
use crate::report::FindingId;
use crate::state::dir::STABLE_FILE;
use crate::testing::verify::with_host;
use crate::verify::pipeline::{apply_impacts, deduplicate};
use crate::verify::{HostEnvironment, Repair, User, compare_members};

/// Returns a server that has appended 1,000 entries of one page each in 999 seconds. That is
/// 14,745,600 bytes per hour, and 17,432 more entries are appended before the log is compacted.
fn growing_node(id: &str) -> Node {
    let mut node = used_node(id, 1000, 3);
    node.log.dated = 1000;
    node.log.times = Some((Timestamp::UNIX_EPOCH, Timestamp::new(999, 0).unwrap()));
    node.log_store.page_count = 1000;
    node.log_store.free_pages = Some(0);
    node
}

/// Runs the preflight checks for growing servers that share a volume with `free` bytes. Returns
/// each finding's server and the numbers in its message.
fn preflight_shared_volume(ids: &[&str], free: u64) -> Vec<(Option<String>, Vec<u64>)> {
    let volume = Volume {
        device: 1,
        file_system: None,
        free,
        is_read_only: false,
        has_fast_commits: None,
    };
    let volumes = ids
        .iter()
        .map(|id| ((*id).to_owned(), volume.clone()))
        .collect();
    let report = report_with(ids.iter().copied().map(growing_node).collect(), vec![]);
    let report = with_host(
        report,
        &HostEnvironment {
            kernel: "6.12.1".to_owned(),
            user: None,
            volumes,
        },
    );
    report
        .findings
        .into_iter()
        .map(|finding| (finding.place.node, numbers_in(&finding.message)))
        .collect()
}

#[test]
fn volume_must_fit_the_combined_growth_of_its_servers() {
    let growth = 17_432 * 4096;
    assert_eq!(preflight_shared_volume(&["a"], growth), []);

    let one_server = vec![4, growth - 1, 14_745_600, growth];
    assert_eq!(
        preflight_shared_volume(&["a"], growth - 1),
        [(Some("a".to_owned()), one_server)]
    );

    let two_servers = vec![4, 2 * growth - 1, 29_491_200, 2 * growth];
    assert_eq!(
        preflight_shared_volume(&["a", "b"], 2 * growth - 1),
        [(None, two_servers)]
    );
}

#[test]
fn preflight_drops_only_the_permission_findings_of_the_scan() {
    let findings = ["NODE-007", "NODE-001"]
        .map(|id| Finding::new(id, Severity::Warning, ""))
        .to_vec();
    let report = report_with(Vec::new(), findings);
    let root = User {
        uid: 0,
        gids: vec![0],
    };
    let report = with_host(
        report,
        &HostEnvironment {
            kernel: "6.12.1".to_owned(),
            user: Some(root),
            volumes: BTreeMap::new(),
        },
    );
    assert_eq!(ids_and_servers(&report.findings), [("NODE-001", None)]);
}

#[test]
fn only_cluster_wide_findings_are_deduplicated() {
    let cluster_wide = Finding::new("PAY-002", Severity::Warning, "made up");
    let about_server = warning("X", "a");
    let mut findings = vec![
        cluster_wide.clone(),
        about_server.clone(),
        cluster_wide.clone(),
        about_server.clone(),
    ];
    deduplicate(&mut findings);
    assert_eq!(findings, [cluster_wide, about_server.clone(), about_server]);
}

/// Returns the possible winners among a and b. Server a has the voters a and b, and server b has
/// `voters_of_b` and `findings_of_b`.
fn election_winners(findings_of_b: Vec<Finding>, voters_of_b: &[&str]) -> Vec<String> {
    let mut nodes = used_nodes(&["a", "b"]);
    nodes[0].log.latest_configuration = Some(first_entry(voters(&["a", "b"])));
    nodes[1].log.latest_configuration = Some(first_entry(voters(voters_of_b)));
    nodes[1].findings = findings_of_b;
    report_with(nodes, vec![]).forecast.election.candidates()
}

#[test]
fn server_grants_no_vote_if_it_cannot_start_or_does_not_know_the_candidate() {
    assert_eq!(election_winners(vec![], &["a", "b"]), ["a", "b"]);
    let corrupt_stable_store = error("BOLT-002", "b").in_file(STABLE_FILE);
    assert_eq!(
        election_winners(vec![corrupt_stable_store], &["a", "b"]),
        [""; 0]
    );
    assert_eq!(
        election_winners(vec![], &["b", "c"]),
        ["b"],
        "the unchecked server c could vote for b"
    );
}

/// Server c has a compacted log and has lost its snapshots, so it has no configuration.
#[test]
fn newest_server_without_a_configuration_does_not_hide_the_members() {
    let mut nodes = vec![
        used_node("a", 9, 3),
        used_node("b", 8, 3),
        used_node("c", 9, 3),
    ];
    nodes[2].log.first_configuration = None;
    nodes[2].log.latest_configuration = None;
    let report = report_with(nodes, vec![error("RAFT-015", "c")]);

    assert_eq!(
        report.members().unwrap().configuration.servers,
        voters(&["a", "b", "c"]).servers
    );
    assert_eq!(report.forecast.voter_count, 3);
    assert_eq!(report.forecast.quorum, 2);
    assert!(
        matches!(report.recommendation().repair, Repair::Rejoin { servers, .. } if servers == voters(&["c"]).servers)
    );

    // Server c is left out of the comparison, so the difference is reported for the whole cluster.
    let file = MembersFile::parse(
        r#"[{"id":"a","address":"a.example:50050"},{"id":"b","address":"b.example:50050"}]"#,
    )
    .unwrap();
    let findings = compare_members(&file, None, &report.nodes).unwrap();
    assert_eq!(ids_and_servers(&findings), [("NODE-009", None)]);
}

#[test]
fn forecast_follows_the_impact_of_any_finding_of_a_check() {
    // No check reports these ids, so only the table can make the forecast follow them.
    let start_fails = FindingId::LogGap.code();
    let append_fails = FindingId::KeyNotAnIndex.code();
    for (finding, starts, fault_tolerance) in [
        (error(start_fails, "b"), false, 0),
        (warning(start_fails, "b"), true, 1),
        (error(append_fails, "b"), true, 0),
        (error(FindingId::UnusedPeersFile.code(), "b"), true, 1),
    ] {
        let report = report_with(used_nodes(&["a", "b", "c"]), Vec::new());
        let mut forecast = report.forecast.clone();
        apply_impacts(&mut forecast, &report.nodes, [&finding]);

        let obstacle = &forecast.server_starts[1].obstacle;
        assert_eq!(obstacle.is_none(), starts, "{finding:?}");
        assert_eq!(forecast.fault_tolerance, fault_tolerance, "{finding:?}");
    }
}
