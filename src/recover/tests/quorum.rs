//! Tests of which inputs count toward the quorum.

use super::*;
use crate::cluster::ClusterSpec;
use crate::plan::Plan;
use crate::state::TERM_DISTANCE;

#[track_caller]
fn assert_counts(coverage: &Coverage, counted: &[&str], uncounted: &[&str], quorum: usize) {
    assert_eq!(coverage.counted, counted);
    assert_eq!(uncounted_ids(coverage), uncounted);
    assert_eq!(coverage.quorum, quorum);
}

#[test]
fn majority_of_the_source_configuration_is_a_quorum() {
    let outcome = TestCluster::with_three_voters().plan(&["a", "b"]);
    assert!(outcome.file.coverage.covered_by_inputs);
    assert_eq!(outcome.refused_by, NO_IDS);
    assert_counts(&outcome.file.coverage, &["a", "b"], &["c"], 2);
}

#[test]
fn one_of_three_voters_is_refused_and_the_missing_voters_are_listed() {
    let outcome = TestCluster::with_three_voters().plan(&["a"]);
    assert_eq!(outcome.refused_by, ["RECOVER-001", "RECOVER-002"]);
    assert_counts(&outcome.file.coverage, &["a"], &["b", "c"], 2);
}

#[test]
fn two_of_four_voters_are_not_a_quorum() {
    let cluster = TestCluster::empty();
    let log = [bootstrap(&["a", "b", "c", "d"]), block(2, 1, BLOCK_100)];
    cluster.write_server("a", &log, 1, None);
    cluster.write_server("b", &log, 1, None);

    let coverage = cluster.plan(&["a", "b"]).file.coverage;
    assert!(!coverage.covered_by_inputs);
    assert_counts(&coverage, &["a", "b"], &["c", "d"], 3);
}

/// Returns the log of a cluster that has grown from one voter to three, by the entry at index 3.
fn grown_log() -> [Log<'static>; 5] {
    [
        bootstrap(&["a"]),
        noop(2, 2),
        configuration_entry(3, 2, &voters(ABC)),
        block(4, 2, BLOCK_100),
        block(5, 2, BLOCK_101),
    ]
}

#[test]
fn planned_members_may_be_lost_servers_if_the_source_is_corrupt() {
    let cluster = TestCluster::empty();
    cluster.write_server("a", &grown_log(), 2, None);
    cluster.corrupt_entry("a", 3);

    let members = Members::List(voters(ABC));
    let outcome = plan(
        cluster.inputs(&["a"]),
        &PlanOptions::new(&members, &SOURCE_HEAD),
    )
    .unwrap();
    assert_eq!(
        outcome.refused_by,
        ["RECOVER-001", "RECOVER-002", "RECOVER-005"]
    );
}

#[test]
fn members_of_a_salvaged_log_replace_those_of_the_corrupt_one() {
    let cluster = TestCluster::empty();
    cluster.write_server("a", &grown_log(), 2, None);
    let mut salvaged = cluster.input("a");
    salvaged.origin = Origin::Backup;
    mark_corrupt(&mut salvaged);
    cluster.corrupt_entry("a", 3);

    let file = default_plan(vec![cluster.input("a"), salvaged]).file;
    assert_eq!(file.members, voters(ABC).servers);
}

/// Server c has lost the entry that added b and c. By its members, a alone committed block 100.
#[test]
fn outdated_members_of_a_corrupt_input_accuse_nobody() {
    let cluster = TestCluster::empty();
    let log = grown_log();
    cluster.write_server("a", &log[..3], 2, None);
    cluster.write_server("b", &log, 2, None);
    cluster.write_server("c", &log, 2, None);
    cluster.corrupt_entry("c", 3);

    let outcome = default_plan(cluster.compared_inputs());
    assert_eq!(outcome.refused_by, NO_IDS);
    assert_eq!(outcome.file.coverage.counted, ["a", "b"]);
}

/// Server c has lost the entry that added b and c.
#[test]
fn outdated_configuration_of_a_corrupt_source_gives_no_members_and_no_quorum() {
    let cluster = TestCluster::empty();
    let log = grown_log();
    cluster.write_server("a", &log[..4], 2, None);
    cluster.write_server("c", &log, 2, None);
    cluster.corrupt_entry("c", 3);

    let result = plan(cluster.inputs(&["a", "c"]), &default_options());
    assert!(matches!(result, Err(Error::NoConfiguration)), "{result:?}");

    let members = Members::List(voters(ABC));
    let options = PlanOptions {
        members: &members,
        ..default_options()
    };
    let outcome = plan(cluster.inputs(&["a", "c"]), &options).unwrap();
    assert!(!outcome.file.coverage.covered_by_inputs);
    assert_eq!(
        outcome.refused_by,
        ["RECOVER-001", "RECOVER-002", "RECOVER-005"]
    );
    assert!(outcome.file.members_before.is_empty());
    // The log of b can be longer than that of every input.
    assert!(outcome.file.index > Index(2 << 32));
}

#[test]
fn sole_voter_is_a_quorum() {
    let cluster = TestCluster::empty();
    cluster.write_server("a", &[bootstrap(&["a"]), block(2, 2, BLOCK_100)], 2, None);

    let coverage = cluster.plan(&["a"]).file.coverage;
    assert!(coverage.covered_by_inputs);
    assert_counts(&coverage, &["a"], &[], 1);
}

#[test]
fn running_sole_voter_is_not_a_quorum() {
    let cluster = TestCluster::empty();
    cluster.write_server("a", &[bootstrap(&["a"]), block(2, 1, BLOCK_100)], 1, None);
    let mut input = cluster.input("a");
    input.facts.running = true;

    let coverage = default_plan(vec![input]).file.coverage;
    assert!(!coverage.covered_by_inputs);
    assert_eq!(uncounted_ids(&coverage), ["a"]);
}

#[test]
fn one_of_two_voters_is_not_a_quorum() {
    let cluster = TestCluster::empty();
    cluster.write_server(
        "a",
        &[bootstrap(&["a", "b"]), block(2, 1, BLOCK_100)],
        1,
        None,
    );

    let coverage = cluster.plan(&["a"]).file.coverage;
    assert!(!coverage.covered_by_inputs);
    assert_eq!(uncounted_ids(&coverage), ["b"]);
}

/// In Raft, a configuration takes effect as soon as it is in the log.
#[test]
fn latest_configuration_of_the_source_counts_even_if_uncommitted() {
    let cluster = TestCluster::empty();
    let log = [
        bootstrap(ABC),
        block(2, 1, BLOCK_100),
        configuration_entry(3, 1, &voters(&["a", "d", "e"])),
    ];
    cluster.write_server("a", &log, 1, None);
    cluster.write_server("b", &log[..2], 1, None);

    let coverage = cluster.plan(&["a", "b"]).file.coverage;
    assert!(
        !coverage.covered_by_inputs,
        "a and b are a majority only of the old configuration"
    );
    assert_eq!(coverage.configuration, Index(3));
    assert_eq!(coverage.counted, ["a"]);
}

#[test]
fn generated_state_is_not_counted_and_is_not_the_source() {
    let cluster = TestCluster::with_three_voters();
    let spec = ClusterSpec::from_members(&voters(ABC), "c", Term(40)).unwrap();
    cluster.write_databases("c", &Plan::new(&spec).nodes().last().unwrap());

    let PlanOutcome {
        file,
        findings,
        refused_by,
        ..
    } = cluster.plan(&["a", "c"]);
    assert_eq!(file.source_server.id, "a");
    assert_eq!(file.coverage.counted, ["a"]);
    assert_eq!(
        refused_by,
        ["RECOVER-001", "RECOVER-002", "RECOVER-004"],
        "{findings:?}"
    );
    // Generated state starts in term 40, and adds one term per voter and the usual distance.
    let highest_generated_term = 40 + 3 + TERM_DISTANCE;
    assert_eq!(
        file.term,
        Term(highest_generated_term + TERM_DISTANCE),
        "the generated terms still raise the snapshot's term"
    );
}

#[test]
fn empty_state_is_not_counted_and_is_not_a_rollback() {
    let mut inputs = TestCluster::with_three_voters().inputs(&["a", "b"]);
    inputs[1].facts.history = History::Empty;
    assert_eq!(exclusion_at(&inputs, 1), Some(Exclusion::Empty));
    assert!(!Exclusion::Empty.is_rollback());
}

/// This happens if c loses its disk, and the plan is applied to it again.
#[test]
fn unused_recovered_state_is_not_counted_once_another_server_is_used() {
    let (cluster, file) = TestCluster::recovered();
    assert!(
        cluster.plan(&["a", "c"]).file.coverage.covered_by_inputs,
        "no server has been used"
    );

    cluster.simulate_first_election("a", &file);
    let outcome = cluster.plan(&["a", "c"]);
    assert!(!outcome.file.coverage.covered_by_inputs);
    assert_eq!(
        outcome.refused_by,
        ["RECOVER-001", "RECOVER-002", "RECOVER-004"]
    );
    assert_eq!(outcome.file.coverage.counted, ["a"]);

    let expected = Exclusion::RecoveredButUnused {
        source_id: "a".to_owned(),
    };
    assert_eq!(
        exclusion_at(&cluster.inputs(&["a", "c"]), 1),
        Some(expected)
    );
    assert_eq!(
        servers_with_finding(&cluster.verify(), "CLUSTER-003"),
        ["b", "c"]
    );
}

#[test]
fn salvaged_state_is_not_counted_and_is_called_so() {
    let mut inputs = TestCluster::with_three_voters().inputs(ABC);
    inputs[1].origin = Origin::Backup;
    inputs[1].state_origin = crate::state::StateOrigin::Salvaged;
    let reason = exclusion_at(&inputs, 1).unwrap().to_string();
    assert!(reason.starts_with("salvaged"), "{reason}");
}

/// Plans from three voters that have block 100 in term 9, and from a backup of `a` in term 5 that is
/// `lead` blocks ahead. The planned head continues the backup.
fn plan_beside_backup(lead: u64) -> PlanOutcome {
    let mut log = vec![bootstrap(ABC), block(2, 1, BLOCK_100)];
    let cluster = TestCluster::empty();
    for id in ABC {
        cluster.write_server(id, &[&log[..], &[noop(3, 9)]].concat(), 9, None);
    }

    let mut latest = BLOCK_100.to_vec();
    for index in 3..3 + lead {
        latest = child_of(&latest);
        log.push(block(index, 5, &latest));
    }
    let lost = TestCluster::empty();
    lost.write_server("a", &log, 5, None);
    let mut inputs = cluster.inputs(ABC);
    inputs.push(Input::read_in_backup(&StateDir::new(lost.dir("a")), lost.path()).unwrap());
    plan(inputs, &options_with_head(&given_head(&child_of(&latest)))).unwrap()
}

#[test]
fn quorum_promises_nothing_if_a_backup_is_two_blocks_ahead() {
    let outcome = plan_beside_backup(2);
    assert_eq!(outcome.refused_by, ["RECOVER-001", "RECOVER-002"]);
    assert!(!outcome.file.coverage.covered_by_inputs);
    assert_eq!(outcome.file.source_server.term, Term(9));
    assert_counts(&outcome.file.coverage, &[], ABC, 2);

    let mut messages = outcome.findings.iter().map(|finding| &finding.message);
    assert!(
        messages.any(|message| message.contains("block 100") && message.contains("block 102")),
        "{:?}",
        outcome.findings
    );
}

#[test]
fn uncommitted_block_in_a_backup_does_not_contradict_a_quorum() {
    let outcome = plan_beside_backup(1);
    assert_eq!(outcome.refused_by, NO_IDS);
    assert!(outcome.file.coverage.covered_by_inputs);
}
