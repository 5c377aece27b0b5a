//! Which states count as descending from a plan, including states whose log has been compacted.

use super::*;
use crate::raft::SnapshotMeta;

/// Returns the block after `parent`.
fn child_of(parent: &[u8]) -> Vec<u8> {
    Envelope::decode(parent).unwrap().child().unwrap().encode()
}

/// Returns the term of the first election after a plan for three voters.
fn election_term(file: &PlanFile) -> u64 {
    file.term.0 + 4
}

/// Returns the two entries that the planned leader starts with.
fn leaders_entries(file: &PlanFile) -> Vec<Log<'static>> {
    vec![
        configuration(file.index.0 + 1, file.term.0, &["a", "b", "c"]),
        noop(file.index.0 + 2, file.term.0 + 3),
    ]
}

/// Returns server b with this log, after it has taken a snapshot of its own at `S + 100`.
fn with_later_snapshot(left: &Left, file: &PlanFile, entries: Vec<Log<'static>>) -> Node {
    left.server("b", entries, election_term(file), None);
    let mut node = left.node("b");
    let snapshot = &mut node.snapshots.listed[0];
    snapshot.index = Index(file.index.0 + 100);
    snapshot.term = Term(election_term(file));
    snapshot.configuration_index = Index(file.index.0 + 1);
    node
}

fn difference(file: &PlanFile, node: &Node) -> Option<Difference> {
    match applied_state(file, node).unwrap() {
        AppliedState::GoneOn => None,
        AppliedState::Other(difference) => Some(difference),
        AppliedState::Planned => panic!("the state has been changed"),
    }
}

#[test]
fn compacted_state_descends_only_while_it_has_the_planned_members() {
    let (left, file) = recovered();
    let tail = vec![block(file.index.0 + 101, election_term(&file), BLOCK_101)];
    let node = with_later_snapshot(&left, &file, tail);
    assert_eq!(difference(&file, &node), None);

    let changes: [fn(&mut SnapshotMeta); 2] = [
        |meta| meta.configuration_index.0 += 15,
        |meta| meta.configuration = members(&["a", "b"]),
    ];
    for change in changes {
        let mut node = node.clone();
        change(&mut node.snapshots.listed[0]);
        assert_eq!(difference(&file, &node), Some(Difference::Unproven));
        assert_eq!(
            compare(&file, &[node]).unwrap()[0].id,
            "RECOVER-014",
            "the plan must not be applied"
        );
    }
}

#[test]
fn compacted_state_below_the_planned_head_does_not_descend() {
    let (left, file) = recovered();
    let mut node = with_later_snapshot(
        &left,
        &file,
        vec![noop(file.index.0 + 101, election_term(&file))],
    );
    assert_eq!(difference(&file, &node), None);
    let stored = node.head.as_mut().unwrap();
    stored.head = Head {
        number: 99,
        hash: stored.head.parent_hash,
        ..stored.head
    };
    assert_eq!(difference(&file, &node), Some(Difference::Unproven));
}

#[test]
fn old_state_that_kept_running_does_not_descend() {
    let (left, file) = recovered();
    let node = with_later_snapshot(&left, &file, Vec::new());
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
fn the_first_block_shows_the_head_after_the_planned_snapshot_is_gone() {
    let (left, file) = recovered();
    for (parent, expected) in [(BLOCK_100, None), (BLOCK_101, Some(Difference::OtherPlan))] {
        let mut entries = leaders_entries(&file);
        entries.push(noop(file.index.0 + 3, election_term(&file)));
        entries.push(block(
            file.index.0 + 4,
            election_term(&file),
            &child_of(parent),
        ));
        assert_eq!(
            difference(&file, &with_later_snapshot(&left, &file, entries)),
            expected
        );
    }
}

#[test]
fn a_log_must_continue_the_planned_snapshot() {
    let (left, file) = recovered();
    let first = file.index.0 + 1;
    let term = election_term(&file);
    // The log, whether the snapshot came from a leader, and whether that state descends from the plan.
    let cases = [
        (vec![], true, true),
        (vec![noop(first - 1, 1)], true, true),
        (vec![], false, false),
        (vec![noop(first + 1, term)], true, false),
        (vec![noop(first, term)], true, false),
        (
            vec![leaders_entries(&file).remove(0), noop(first + 1, term)],
            false,
            false,
        ),
        (vec![leaders_entries(&file).remove(0)], false, true),
    ];
    for (entries, is_received, descends) in cases {
        left.server("b", entries.clone(), term, None);
        let mut node = left.node("b");
        if is_received {
            node.snapshots.listed[0].id += "1";
        }
        assert_eq!(
            difference(&file, &node).is_none(),
            descends,
            "{entries:?}, received: {is_received}"
        );
    }
}

#[test]
fn a_term_below_the_planned_one_does_not_descend() {
    let (left, file) = recovered();
    left.server("a", leaders_entries(&file), file.term.0 + 2, None);
    assert!(matches!(
        difference(&file, &left.node("a")),
        Some(Difference::Term { .. })
    ));
}

/// Votes hold resolved addresses, so the candidate is often no member's configured address.
#[test]
fn another_plans_leader_that_only_campaigned_does_not_descend() {
    let (left, file) = recovered();
    left.server(
        "a",
        leaders_entries(&file),
        election_term(&file),
        Some("resolved"),
    );
    assert_eq!(
        difference(&file, &left.node("a")),
        None,
        "a is this plan's leader"
    );
    left.server(
        "b",
        leaders_entries(&file),
        election_term(&file),
        Some("resolved"),
    );
    assert_eq!(
        difference(&file, &left.node("b")),
        Some(Difference::OtherPlan)
    );
    left.server("b", leaders_entries(&file), election_term(&file), Some("a"));
    assert_eq!(
        difference(&file, &left.node("b")),
        None,
        "b has received the entry from a"
    );
}
