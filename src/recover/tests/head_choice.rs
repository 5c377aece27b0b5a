//! Tests of choosing the unsafe head.

use super::*;
use crate::recover::inputs::recent_blocks::RecentBlocks;

fn client_head(block: &[u8]) -> HeadChoice {
    HeadChoice::Client {
        bytes: block.to_vec(),
        source: "a client".to_owned(),
    }
}

#[test]
fn head_is_ambiguous_if_the_highest_block_is_not_the_last() {
    let cluster = TestCluster::with_three_voters();
    cluster.write_server(
        "a",
        &[
            bootstrap(ABC),
            noop(2, 5),
            block(3, 5, BLOCK_100),
            block(4, 5, BLOCK_101),
        ],
        5,
        None,
    );
    assert_eq!(cluster.plan(&["a", "b"]).file.head.number, 101);

    cluster.write_server(
        "a",
        &[
            bootstrap(ABC),
            noop(2, 5),
            block(3, 5, BLOCK_101),
            block(4, 5, BLOCK_100),
        ],
        5,
        None,
    );
    let error = plan(cluster.inputs(&["a", "b"]), &default_options()).unwrap_err();
    assert!(
        matches!(
            error,
            Error::AmbiguousHead {
                highest: 101,
                last: 100
            }
        ),
        "{error}"
    );

    for (which, number) in [(WhichHead::Highest, 101), (WhichHead::Last, 100)] {
        let head = HeadChoice::Base(Some(which));
        let outcome = plan(cluster.inputs(&["a", "b"]), &options_with_head(&head)).unwrap();
        assert_eq!(outcome.file.head.number, number);
    }
}

#[test]
fn missing_head_is_an_error() {
    let cluster = TestCluster::empty();
    cluster.write_server("a", &[bootstrap(&["a"]), noop(2, 1)], 1, None);
    let error = plan(cluster.inputs(&["a"]), &default_options()).unwrap_err();
    assert!(matches!(error, Error::NoHead), "{error}");
}

/// op-conductor commits a block before the execution clients receive it.
#[test]
fn source_head_is_kept_if_the_execution_client_is_at_its_parent() {
    let child = child_of(BLOCK_100);
    let cluster = TestCluster::with_three_voters();
    for id in ["a", "b"] {
        cluster.write_server(id, &[bootstrap(ABC), block(2, 5, &child)], 5, None);
    }

    // A client at the parent or at the head itself keeps the stored head. Any other block replaces
    // it.
    let child = child.as_slice();
    for (client_block, expected) in [(BLOCK_100, child), (child, child), (BLOCK_101, BLOCK_101)] {
        let head = client_head(client_block);
        let outcome = plan(cluster.inputs(&["a", "b"]), &options_with_head(&head)).unwrap();
        assert_eq!(outcome.file.head.hash, block_hash(expected));
    }
}

#[test]
fn head_is_found_despite_a_corrupt_entry() {
    let cluster = TestCluster::with_three_voters();
    cluster.corrupt_entry("a", 2);

    let file = cluster.plan(ABC).file;
    assert_eq!(file.source_server.id, "b", "an intact server is preferred");
    assert_eq!(file.head.number, 100);

    let PlanOutcome {
        file, refused_by, ..
    } = cluster.plan(&["a", "c"]);
    assert_eq!(file.source_server.id, "a");
    assert_eq!(file.head.number, 100);
    assert!(refused_by.contains(&"RECOVER-005"), "{refused_by:?}");
}

#[test]
fn corrupt_source_keeps_its_head_if_no_other_server_has_a_higher_block() {
    let cluster = TestCluster::with_three_voters();
    cluster.write_server(
        "b",
        &[bootstrap(ABC), block(2, 5, &with_wrong_hash(BLOCK_100))],
        5,
        None,
    );
    let mut inputs = cluster.inputs(&["a", "b"]);
    mark_corrupt(&mut inputs[0]);
    mark_lagging(&mut inputs[1]);

    let file = default_plan(inputs).file;
    assert_eq!(file.source_server.id, "a");
    assert_eq!(file.head.hash, block_hash(BLOCK_100));
}

/// Returns whether planning reports that the head's content does not match its hash.
fn reports_wrong_hash(inputs: Vec<Input>, head: &HeadChoice) -> bool {
    let outcome = plan(inputs, &options_with_head(head)).unwrap();
    // Each corrupt input has one finding with this id, and a wrong hash adds another.
    let corrupt_count = outcome
        .file
        .inputs
        .iter()
        .filter(|input| !input.facts.is_intact())
        .count();
    let finding_count = outcome
        .findings
        .iter()
        .filter(|finding| finding.id == "RECOVER-005")
        .count();
    finding_count > corrupt_count
}

#[test]
fn hash_is_checked_for_a_stored_head_but_not_for_a_given_one() {
    let cluster = TestCluster::with_three_voters();
    let wrong_child = with_wrong_hash(&child_of(BLOCK_100));
    let log = [bootstrap(ABC), block(2, 5, &wrong_child)];

    cluster.write_server("b", &log, 5, None);
    let mut inputs = cluster.inputs(&["a", "b"]);
    mark_corrupt(&mut inputs[0]);
    let outcome = default_plan(inputs);
    assert_eq!(outcome.file.head.number, 100, "the block of b is not used");
    assert!(outcome.refused_by.contains(&"RECOVER-003"));

    cluster.write_server("a", &log, 5, None);
    let inputs = cluster.inputs(&["a", "b"]);
    assert!(reports_wrong_hash(inputs.clone(), &SOURCE_HEAD));
    assert!(
        reports_wrong_hash(inputs.clone(), &client_head(BLOCK_100)),
        "the head is the stored child of the client's block"
    );
    for head in [given_head(&wrong_child), client_head(&wrong_child)] {
        assert!(!reports_wrong_hash(inputs.clone(), &head), "{head:?}");
    }
}

#[test]
fn last_proposal_is_known_to_be_uncommitted_until_the_source_compacts_its_place() {
    let cluster = TestCluster::empty();
    let common = [bootstrap(ABC), block(2, 5, BLOCK_100)];
    cluster.write_server(
        "a",
        &[&common[..], &[block(3, 5, BLOCK_101)]].concat(),
        5,
        None,
    );
    let later = [noop(3, 6), block(4, 6, &child_of(BLOCK_100))];
    for id in ["b", "c"] {
        cluster.write_server(id, &[&common[..], &later].concat(), 6, None);
    }

    for (first_kept_index, expected_note) in [(1, "RECOVER-017"), (4, "RECOVER-018")] {
        let mut inputs = cluster.inputs(ABC);
        // A snapshot from before the proposal does not make it committed.
        inputs[0].facts.snapshot = Some(LogId {
            term: Term(5),
            index: Index(2),
        });
        for input in &mut inputs[1..] {
            let mut kept = Vec::from_iter(input.recent_blocks.iter().copied());
            kept.retain(|block| block.index >= Index(first_kept_index));
            input.recent_blocks = RecentBlocks::new(&kept);
        }
        let outcome = default_plan(inputs);
        assert_eq!(outcome.refused_by, NO_IDS, "{:?}", outcome.findings);
        let note = first_finding(&outcome.findings, expected_note);
        assert!(note.is_some(), "{:?}", outcome.findings);
    }
}
