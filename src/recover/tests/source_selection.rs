//! Tests of choosing the source server, and the index and the term of the new snapshot.

use super::*;
use crate::raft::MAX_INDEX_OR_TERM;
use crate::recover::choices::snapshot_position::choose_snapshot_position;
use crate::state::{EPOCH_LEN, TERM_DISTANCE};

#[test]
fn source_has_the_highest_last_term_rather_than_the_highest_index() {
    let cluster = TestCluster::with_three_voters();
    cluster.write_server(
        "c",
        &[
            bootstrap(ABC),
            noop(2, 2),
            noop(3, 2),
            noop(4, 2),
            noop(5, 2),
        ],
        5,
        None,
    );

    let file = cluster.plan(&["c", "b", "a"]).file;
    assert_eq!(file.source_server.id, "a");
    assert_eq!(
        (file.source_server.term, file.source_server.index),
        (Term(5), Index(3))
    );
    assert_eq!(
        (file.index, file.term),
        (Index(EPOCH_LEN + 6), Term(5 + TERM_DISTANCE)),
        "the snapshot is also above the log of c"
    );
    assert_eq!(file.leader, "a");
}

#[test]
fn snapshot_term_exceeds_terms_that_have_only_votes() {
    let cluster = TestCluster::with_three_voters();
    cluster.set_current_term("b", 6);
    let file = cluster.plan(ABC).file;
    // The logs end at index 3 in term 5, but server c has voted for b in term 6.
    assert_eq!(
        (file.index, file.term),
        (Index(EPOCH_LEN + 4), Term(6 + TERM_DISTANCE))
    );
}

#[test]
fn snapshot_index_leaves_a_gap_if_a_member_has_no_input() {
    let cluster = TestCluster::with_three_voters();
    // An empty directory can stand in for a disk that returns.
    cluster.write_server("b", &[], 0, None);
    for ids in [&["a", "c"], ABC] {
        let file = cluster.plan(ids).file;
        // The inputs have reached index 3 and term 6.
        assert_eq!(file.index, Index(2 * EPOCH_LEN + 3 + 16));
        assert_eq!(file.term, Term(6 + TERM_DISTANCE));
    }
}

#[test]
fn snapshot_index_stays_exact_in_json() {
    let mut inputs = TestCluster::with_three_voters().inputs(&["a"]);
    let highest = (1 << 53) - EPOCH_LEN;
    inputs[0].facts.highest_index = Index(highest);
    let position = choose_snapshot_position(&Classification::new(&inputs, None).unwrap()).unwrap();
    assert!((highest + 1..1 << 53).contains(&position.index.0));
}

/// Returns whether planning fails with [`Error::NearOverflow`] after `change` is applied to one input.
fn overflows(change: fn(&mut ServerFacts)) -> bool {
    let mut inputs = TestCluster::with_three_voters().inputs(ABC);
    change(&mut inputs[1].facts);
    matches!(
        plan(inputs, &default_options()),
        Err(Error::NearOverflow { .. })
    )
}

#[test]
fn index_or_term_near_the_limit_is_refused() {
    assert!(overflows(|facts| facts.highest_term = Term(u64::MAX)));
    assert!(overflows(|facts| facts.highest_index = Index(u64::MAX)));
    assert!(!overflows(|facts| facts.highest_term = Term(99)));
    // Enough terms for two recoveries must remain.
    assert!(overflows(
        |facts| facts.highest_term = Term(MAX_INDEX_OR_TERM - 2 * TERM_DISTANCE)
    ));
    assert!(!overflows(
        |facts| facts.highest_term = Term(MAX_INDEX_OR_TERM - 2 * TERM_DISTANCE - 1)
    ));
}

#[test]
fn directory_is_preferred_to_its_backup() {
    let cluster = TestCluster::with_three_voters();
    let mut backup_of_a = cluster.input("a");
    backup_of_a.origin = Origin::Backup;
    backup_of_a.path = "backup".into();
    // Server b must be behind, as c already is, so that only the two inputs of a compete.
    let mut lagging_b = cluster.input("b");
    mark_lagging(&mut lagging_b);
    let inputs = vec![
        backup_of_a,
        cluster.input("a"),
        lagging_b,
        cluster.input("c"),
    ];

    assert_eq!(
        default_plan(inputs).file.source_server.path,
        cluster.dir("a")
    );
}

#[test]
fn equal_log_with_a_configuration_is_preferred_even_as_a_copy() {
    let cluster = TestCluster::with_three_voters();
    let mut without_configuration = cluster.input("a");
    without_configuration.facts.configuration = None;
    let mut backup_of_b = cluster.input("b");
    backup_of_b.origin = Origin::Backup;

    let outcome = default_plan(vec![without_configuration, backup_of_b]);
    assert_eq!(outcome.file.source_server.id, "b");
}

#[test]
fn voter_is_preferred_to_nonvoter_with_an_equal_log() {
    let cluster = TestCluster::empty();
    let log = [
        bootstrap_with_nonvoter(&["b", "c"], "a"),
        noop(2, 2),
        block(3, 2, BLOCK_100),
    ];
    cluster.write_server("a", &log, 2, None);
    cluster.write_server("b", &log, 2, Some("b"));
    cluster.write_server("c", &log, 2, Some("b"));

    let outcome = cluster.plan(ABC);
    assert_eq!(outcome.file.source_server.id, "b");
    assert_eq!(outcome.file.leader, "b");
    assert_eq!(outcome.refused_by, NO_IDS);
}

/// The plan's initial leader never started, so a second plan is created from the other servers.
#[test]
fn unused_recovered_state_is_a_source_with_all_members() {
    let (cluster, first) = TestCluster::recovered();
    let options = PlanOptions {
        leader: Some("b"),
        ..default_options()
    };

    let second = plan(cluster.inputs(&["b", "c"]), &options).unwrap();
    assert!(second.refused_by.is_empty(), "{:?}", second.findings);
    assert_eq!(
        second.file.members, first.members,
        "the followers' temporary demotions are ignored"
    );
    assert!(second.file.index > first.index);
    assert!(second.file.term >= Term(first_election_term(&first)));
    assert_eq!(second.file.head.hash, first.head.hash);
}

/// The new entry is still below the snapshot's index, but has a term that the plan did not see.
#[test]
fn one_new_entry_shows_that_a_server_overtook_a_recovery() {
    let cluster = TestCluster::with_three_voters();
    let file = cluster.plan(&["a", "c"]).file;
    cluster.apply_only(&file, "a").unwrap();
    assert_eq!(cluster.plan(&["a", "b"]).file.source_server.id, "a");

    cluster.write_server(
        "b",
        &[
            bootstrap(ABC),
            noop(2, 5),
            block(3, 5, BLOCK_100),
            noop(4, 7),
        ],
        7,
        Some("b"),
    );
    assert_eq!(cluster.plan(&["a", "b"]).file.source_server.id, "b");
}

/// The plan was applied only to a, and the other servers were restarted on their old state.
#[test]
fn servers_that_advanced_without_a_recovery_are_preferred_to_it() {
    let (cluster, file) = TestCluster::with_plan();
    cluster.apply_only(&file, "a").unwrap();
    let log = [
        bootstrap(ABC),
        noop(2, 5),
        block(3, 5, BLOCK_100),
        noop(4, 7),
        block(5, 7, BLOCK_101),
    ];
    cluster.write_server("b", &log, 7, Some("b"));
    cluster.write_server("c", &log, 7, Some("b"));

    let outcome = cluster.plan(ABC);
    assert_eq!(outcome.file.source_server.id, "b");
    assert_eq!(outcome.file.head.number, 101);
    assert_eq!(outcome.refused_by, NO_IDS);
    assert_eq!(outcome.file.coverage.counted, ["b", "c"]);
    assert_eq!(
        servers_with_finding(&cluster.verify(), "CLUSTER-003"),
        ["a"]
    );

    // One advanced server is still the source, although it is not a quorum.
    let outcome = cluster.plan(&["a", "b"]);
    assert_eq!(outcome.file.source_server.id, "b");
    assert_eq!(outcome.file.head.number, 101);
    assert_eq!(
        outcome.refused_by,
        ["RECOVER-001", "RECOVER-002", "RECOVER-004"]
    );
    assert_eq!(outcome.file.coverage.counted, ["b"]);
}

/// The longest log has a corrupt entry, and an entry that no other server has.
#[test]
fn healthy_quorum_is_preferred_to_a_corrupt_longer_log() {
    let cluster = TestCluster::empty();
    let log = [
        bootstrap(ABC),
        noop(2, 5),
        block(3, 5, BLOCK_100),
        block(4, 5, BLOCK_101),
        noop(5, 5),
    ];
    cluster.write_server("a", &log, 5, None);
    cluster.write_server("b", &log[..4], 5, None);
    cluster.write_server("c", &log[..4], 5, None);
    cluster.corrupt_entry("a", 4);

    let outcome = cluster.plan(ABC);
    assert_eq!(outcome.file.source_server.id, "b");
    assert_eq!(outcome.file.head.number, 101);
    assert_eq!(outcome.refused_by, NO_IDS);

    let PlanOutcome {
        file, refused_by, ..
    } = cluster.plan(&["a", "c"]);
    assert_eq!(file.source_server.id, "a");
    assert_eq!(
        file.head.number, 101,
        "c has the block that is corrupt in a"
    );
    assert!(
        refused_by.contains(&"RECOVER-001") && refused_by.contains(&"RECOVER-005"),
        "{refused_by:?}"
    );
}
