//! Tests of which states descend from a plan, including states whose log has been compacted.

use super::*;
use crate::raft::SnapshotMeta;

/// Returns the two entries that the planned leader starts with: the members, and a no-op in the
/// last planned term, which precedes the first election.
fn leader_entries(file: &PlanFile) -> Vec<Log<'static>> {
    vec![
        configuration_entry(file.index.0 + 1, file.term.0, &voters(ABC)),
        noop(file.index.0 + 2, first_election_term(file) - 1),
    ]
}

/// Returns server b with this log, after it has taken a snapshot of its own 100 entries after the
/// planned one.
fn with_later_snapshot(cluster: &TestCluster, file: &PlanFile, entries: &[Log<'static>]) -> Node {
    cluster.write_server("b", entries, first_election_term(file), None);
    let mut node = cluster.node("b");
    let snapshot = &mut node.snapshots.listed[0];
    snapshot.index = Index(file.index.0 + 100);
    snapshot.term = Term(first_election_term(file));
    snapshot.configuration_index = Index(file.index.0 + 1);
    node
}

/// Returns how modified state differs from the plan, or `None` if it descends from the plan.
fn difference(file: &PlanFile, node: &Node) -> Option<Difference> {
    match applied_state(file, node).unwrap() {
        AppliedState::UsedSincePlan => None,
        AppliedState::Other(difference) => Some(difference),
        AppliedState::Planned => panic!("the state has been changed"),
    }
}

#[test]
fn compacted_state_descends_only_while_it_has_the_planned_members() {
    let (cluster, file) = TestCluster::recovered();
    let tail = [block(
        file.index.0 + 101,
        first_election_term(&file),
        BLOCK_101,
    )];
    let node = with_later_snapshot(&cluster, &file, &tail);
    assert_eq!(difference(&file, &node), None);

    let changes: [fn(&mut SnapshotMeta); 2] = [
        // A later entry has changed the configuration.
        |meta| meta.configuration_index.0 += 15,
        |meta| meta.configuration = voters(&["a", "b"]),
    ];
    for change in changes {
        let mut node = node.clone();
        change(&mut node.snapshots.listed[0]);
        assert_eq!(difference(&file, &node), Some(Difference::Unproven));
        assert_eq!(
            compare_with_plan(&file, &[node]).unwrap()[0].id,
            "RECOVER-014",
            "the plan must not be applied"
        );
    }
}

#[test]
fn compacted_state_below_the_planned_head_does_not_descend() {
    let (cluster, file) = TestCluster::recovered();
    let mut node = with_later_snapshot(
        &cluster,
        &file,
        &[noop(file.index.0 + 101, first_election_term(&file))],
    );
    assert_eq!(difference(&file, &node), None);
    let stored = node.head.as_mut().unwrap();
    // The planned head is block 100, so this is its parent.
    stored.head = Head {
        number: 99,
        hash: stored.head.parent_hash,
        ..stored.head
    };
    assert_eq!(difference(&file, &node), Some(Difference::Unproven));
}

#[test]
fn old_state_that_kept_running_does_not_descend() {
    let (cluster, file) = TestCluster::recovered();
    let node = with_later_snapshot(&cluster, &file, &[]);
    assert_eq!(difference(&file, &node), None);
    let changes: [fn(&mut SnapshotMeta); 3] = [
        |meta| meta.configuration_index = Index(1),
        |meta| meta.term = Term(1),
        |meta| meta.index = Index(1),
    ];
    for change in changes {
        let mut node = node.clone();
        change(&mut node.snapshots.listed[0]);
        assert!(matches!(
            difference(&file, &node),
            Some(Difference::Snapshot { .. })
        ));
    }
}

#[test]
fn first_block_shows_the_head_after_the_planned_snapshot_is_gone() {
    let (cluster, file) = TestCluster::recovered();
    for (parent, expected) in [(BLOCK_100, None), (BLOCK_101, Some(Difference::OtherPlan))] {
        let mut entries = leader_entries(&file);
        entries.push(noop(file.index.0 + 3, first_election_term(&file)));
        entries.push(block(
            file.index.0 + 4,
            first_election_term(&file),
            &child_of(parent),
        ));
        assert_eq!(
            difference(&file, &with_later_snapshot(&cluster, &file, &entries)),
            expected
        );
    }
}

/// Returns whether server b descends from the plan with this log, after the first election.
fn descends_with_applied_snapshot(
    cluster: &TestCluster,
    file: &PlanFile,
    entries: &[Log<'static>],
) -> bool {
    cluster.write_server("b", entries, first_election_term(file), None);
    difference(file, &cluster.node("b")).is_none()
}

/// Like [`descends_with_applied_snapshot`], but server b has received its snapshot from the leader.
fn descends_with_received_snapshot(
    cluster: &TestCluster,
    file: &PlanFile,
    entries: &[Log<'static>],
) -> bool {
    cluster.write_server("b", entries, first_election_term(file), None);
    let mut node = cluster.node("b");
    // Raft stores a received snapshot under a name with another timestamp.
    node.snapshots.listed[0].id.push('1');
    difference(file, &node).is_none()
}

#[test]
fn log_must_continue_the_planned_snapshot() {
    let (cluster, file) = TestCluster::recovered();
    let members_entry = leader_entries(&file).remove(0);
    let unplanned_entry = noop(file.index.0 + 2, first_election_term(&file));
    let continued_by_other_entry = [members_entry.clone(), unplanned_entry];

    assert!(descends_with_applied_snapshot(
        &cluster,
        &file,
        &[members_entry]
    ));
    assert!(!descends_with_applied_snapshot(&cluster, &file, &[]));
    assert!(!descends_with_applied_snapshot(
        &cluster,
        &file,
        &continued_by_other_entry
    ));
}

#[test]
fn received_snapshot_needs_no_entries_after_it() {
    let (cluster, file) = TestCluster::recovered();
    let entry_covered_by_snapshot = noop(file.index.0, 1);

    assert!(descends_with_received_snapshot(&cluster, &file, &[]));
    assert!(descends_with_received_snapshot(
        &cluster,
        &file,
        &[entry_covered_by_snapshot]
    ));
}

#[test]
fn entries_after_a_received_snapshot_must_start_with_the_planned_members() {
    let (cluster, file) = TestCluster::recovered();
    let term = first_election_term(&file);
    let instead_of_members = noop(file.index.0 + 1, term);
    let after_a_gap = noop(file.index.0 + 2, term);

    assert!(!descends_with_received_snapshot(
        &cluster,
        &file,
        &[instead_of_members]
    ));
    assert!(!descends_with_received_snapshot(
        &cluster,
        &file,
        &[after_a_gap]
    ));
}

#[test]
fn term_below_the_planned_one_does_not_descend() {
    let (cluster, file) = TestCluster::recovered();
    let planned_term = first_election_term(&file) - 1;
    cluster.write_server("a", &leader_entries(&file), planned_term - 1, None);
    assert!(matches!(
        difference(&file, &cluster.node("a")),
        Some(Difference::Term { .. })
    ));
}

/// Votes hold resolved addresses, so the candidate is often no member's configured address.
#[test]
fn leader_of_another_plan_that_only_campaigned_does_not_descend() {
    let (cluster, file) = TestCluster::recovered();
    cluster.write_server(
        "a",
        &leader_entries(&file),
        first_election_term(&file),
        Some("resolved"),
    );
    assert_eq!(
        difference(&file, &cluster.node("a")),
        None,
        "a is this plan's leader"
    );
    cluster.write_server(
        "b",
        &leader_entries(&file),
        first_election_term(&file),
        Some("resolved"),
    );
    assert_eq!(
        difference(&file, &cluster.node("b")),
        Some(Difference::OtherPlan)
    );
    cluster.write_server(
        "b",
        &leader_entries(&file),
        first_election_term(&file),
        Some("a"),
    );
    assert_eq!(
        difference(&file, &cluster.node("b")),
        None,
        "b has received the entry from a"
    );
}

#[test]
fn state_with_a_modified_entry_is_not_the_planned_state() {
    let (cluster, file) = TestCluster::recovered();
    let (first_index, _) = cluster.node("b").log.first.unwrap();
    cluster.put_entry("b", &noop(first_index.0, 1));
    assert_ne!(
        applied_state(&file, &cluster.node("b")).unwrap(),
        AppliedState::Planned
    );
}

#[test]
fn planned_state_is_recognized_in_a_directory_with_another_name() {
    let (cluster, file) = TestCluster::recovered();
    let planned = Node {
        id: "volume".to_owned(),
        ..cluster.node("b")
    };
    assert_eq!(compare_with_plan(&file, &[planned]).unwrap(), []);

    let old = Node {
        id: "volume".to_owned(),
        ..TestCluster::with_three_voters().node("b")
    };
    assert_eq!(
        compare_with_plan(&file, &[old]).unwrap()[0].id,
        "RECOVER-011"
    );
}

#[test]
fn block_after_a_received_snapshot_need_only_reach_the_planned_head() {
    let (cluster, file) = TestCluster::recovered();
    let mut entries = leader_entries(&file);
    entries.push(block(
        file.index.0 + 101,
        first_election_term(&file),
        &child_of(BLOCK_101),
    ));
    let mut node = with_later_snapshot(&cluster, &file, &entries);
    assert_eq!(difference(&file, &node), None);

    node.head.as_mut().unwrap().head.number = 99;
    assert_eq!(difference(&file, &node), Some(Difference::Unproven));
}
