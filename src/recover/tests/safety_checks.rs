//! Tests of the safety checks of a plan, and of overriding them.

use std::os::unix::fs::symlink;

use super::*;
use crate::payload::Release;
use crate::report::FindingId;

fn client_at(block: &[u8]) -> Option<ExecutionClient> {
    Some(ExecutionClient {
        head: Head::peek(block).unwrap(),
    })
}

/// Plans from a quorum whose head is block 101, which is a V4 payload.
fn plan_from_block_101(options: &PlanOptions<'_>) -> PlanOutcome {
    let cluster = TestCluster::empty();
    for id in ["a", "b"] {
        cluster.write_server(id, &[bootstrap(ABC), block(2, 5, BLOCK_101)], 5, None);
    }
    plan(cluster.inputs(&["a", "b"]), options).unwrap()
}

#[test]
fn corrupt_source_is_an_error_and_another_corrupt_input_is_a_warning() {
    let cluster = TestCluster::with_three_voters();
    for (position, severity) in [(0, Severity::Error), (1, Severity::Warning)] {
        let mut inputs = cluster.inputs(ABC);
        mark_corrupt(&mut inputs[position]);
        // Server b must be behind, so that a is the source.
        mark_lagging(&mut inputs[1]);

        let outcome = default_plan(inputs);
        let finding = first_finding(&outcome.findings, "RECOVER-005").unwrap();
        assert_eq!(finding.severity, severity);
        assert_eq!(finding.place.node.as_deref(), Some(ABC[position]));
    }
}

#[test]
fn incomplete_salvage_asks_for_its_original_unless_that_is_an_input() {
    let cluster = TestCluster::with_three_voters();
    for (other_id, is_other_corrupt, expected) in
        [("a", true, false), ("a", false, true), ("b", true, true)]
    {
        let mut salvaged = cluster.input("a");
        salvaged.origin = Origin::Backup;
        salvaged.facts.corruption = vec![Corruption {
            id: FindingId::SalvagedState.code().to_owned(),
            message: String::new(),
        }];
        let mut other = cluster.input(other_id);
        if is_other_corrupt {
            mark_corrupt(&mut other);
        }

        let findings = default_plan(vec![salvaged, other]).findings;
        let asks = format!("{findings:?}").contains("was salvaged from");
        assert_eq!(
            asks, expected,
            "{other_id}, {is_other_corrupt}: {findings:?}"
        );
    }
}

#[test]
fn head_that_the_release_cannot_decode_is_refused() {
    // This release predates V4 payloads.
    let old = PlanOptions {
        release: Release::find("v1.9.3"),
        ..default_options()
    };
    assert_eq!(plan_from_block_101(&old).refused_by, ["RECOVER-006"]);

    let newest = PlanOptions {
        release: Some(Release::gate_default()),
        ..default_options()
    };
    assert_eq!(plan_from_block_101(&newest).refused_by, NO_IDS);
}

#[test]
fn execution_client_at_the_parent_of_the_head_is_accepted() {
    let options = PlanOptions {
        client: client_at(BLOCK_100),
        ..default_options()
    };
    assert_eq!(plan_from_block_101(&options).refused_by, NO_IDS);
}

#[test]
fn overridden_checks_become_warnings_and_are_recorded() {
    let lower_head = given_head(BLOCK_100);
    let mut options = options_with_head(&lower_head);
    assert_eq!(plan_from_block_101(&options).refused_by, ["RECOVER-003"]);

    options.client = client_at(BLOCK_101);
    assert_eq!(
        plan_from_block_101(&options).refused_by,
        ["RECOVER-003", "RECOVER-007"]
    );

    // Ids are accepted in any case.
    let allow = ["recover-003".to_owned(), "RECOVER-007".to_owned()];
    options.allow = &allow;
    let outcome = plan_from_block_101(&options);
    assert_eq!(outcome.refused_by, NO_IDS);
    assert!(
        outcome
            .findings
            .iter()
            .all(|finding| finding.severity == Severity::Warning)
    );
    let recorded: Vec<&str> = outcome
        .file
        .overrides
        .iter()
        .map(|allowed| allowed.id.as_str())
        .collect();
    assert_eq!(recorded, ["RECOVER-003", "RECOVER-007"]);
}

#[test]
fn check_that_fails_twice_is_listed_once() {
    let mut findings = ["RECOVER-005", "RECOVER-002", "RECOVER-005"]
        .map(|id| Finding::new(id, Severity::Error, "test error"));
    let refused_by = crate::report::apply_allow_list(&mut findings, &[], |finding| {
        finding.severity == Severity::Error
    });
    assert_eq!(refused_by, ["RECOVER-002", "RECOVER-005"]);
}

#[test]
fn blocks_above_a_lower_head_can_be_replayed_only_on_the_same_fork() {
    let cluster = TestCluster::empty();
    cluster.write_server(
        "a",
        &[
            bootstrap(&["a"]),
            block(2, 2, BLOCK_100),
            block(3, 2, BLOCK_101),
        ],
        2,
        None,
    );

    let other_fork = with_wrong_hash(BLOCK_100);
    for (ssz, replay_from) in [(BLOCK_100, Some(Index(3))), (&other_fork, None)] {
        let head = given_head(ssz);
        let outcome = plan(cluster.inputs(&["a"]), &options_with_head(&head)).unwrap();
        let suggested = match outcome.remedy {
            Some(PlanRemedy::ReplayBlocks { from }) => Some(from),
            _ => None,
        };
        assert_eq!(suggested, replay_from);
        assert_eq!(outcome.refused_by, ["RECOVER-003"]);
    }
}

/// Execution clients that have the source's head would have to reorg.
#[test]
fn different_block_at_the_same_height_is_refused() {
    let cluster = TestCluster::with_three_voters();
    let other_fork = with_wrong_hash(BLOCK_100);
    for (ssz, expected) in [
        (BLOCK_100, None),
        (BLOCK_101, None),
        (&other_fork, Some(Severity::Error)),
    ] {
        let head = given_head(ssz);
        let findings = plan(cluster.inputs(ABC), &options_with_head(&head))
            .unwrap()
            .findings;
        let severity = first_finding(&findings, "RECOVER-003").map(|finding| finding.severity);
        assert_eq!(severity, expected, "{findings:?}");
    }
}

/// Server b has a less up-to-date log than a and c, but a higher block.
#[test]
fn higher_block_on_another_server_is_refused_without_a_quorum() {
    let cluster = TestCluster::empty();
    for (id, last) in [
        ("a", noop(3, 6)),
        ("b", block(3, 5, BLOCK_101)),
        ("c", noop(3, 6)),
    ] {
        cluster.write_server(
            id,
            &[
                bootstrap(&["a", "b", "c", "d", "e"]),
                block(2, 5, BLOCK_100),
                last,
            ],
            6,
            None,
        );
    }
    assert_eq!(
        cluster.plan(&["a", "b"]).refused_by,
        ["RECOVER-001", "RECOVER-002", "RECOVER-003"]
    );
    assert_eq!(
        cluster.plan(&["a", "c"]).refused_by,
        ["RECOVER-001", "RECOVER-002"],
        "both have the same block"
    );
    assert_eq!(
        cluster.plan(ABC).refused_by,
        NO_IDS,
        "this quorum could have elected a"
    );
}

#[test]
fn new_addresses_for_all_members_remove_the_split_brain_risk() {
    let set = ABC
        .iter()
        .map(|&id| (id.to_owned(), format!("{id}.new:50050")))
        .collect();
    let members = Members::Changed(MemberChanges {
        set,
        ..MemberChanges::default()
    });
    let cluster = TestCluster::with_three_voters();

    let outcome = plan(
        cluster.inputs(&["a"]),
        &PlanOptions::new(&members, &SOURCE_HEAD),
    )
    .unwrap();
    assert_eq!(outcome.refused_by, ["RECOVER-001"]);
}

/// Creates a server b whose members have the usual ids but other addresses, in an entry at
/// `configuration_index`.
fn foreign_server_b(configuration_index: u64) -> TestCluster {
    let members = ABC
        .iter()
        .map(|id| Server {
            address: format!("{id}.staging:50050"),
            ..voter(id)
        })
        .collect();
    let foreign = TestCluster::empty();
    foreign.write_server(
        "b",
        &[
            configuration_entry(configuration_index, 1, &members),
            noop(9, 9),
        ],
        9,
        None,
    );
    foreign
}

#[test]
fn directories_of_two_clusters_are_an_error() {
    let cluster = TestCluster::with_three_voters();
    // The foreign members are in the first entry of the log, or in a later one.
    for configuration_index in [1, 2] {
        let foreign = foreign_server_b(configuration_index);
        let dirs = [cluster.dir("a"), cluster.dir("c"), foreign.dir("b")];
        let error = read_inputs(&dirs).unwrap_err();
        assert!(
            matches!(&error, Error::TwoClusters { id, .. } if id == "b"),
            "{error}"
        );
        assert!(error.is_refusal());

        let mixed = tempfile::tempdir().unwrap();
        for dir in &dirs {
            symlink(dir, mixed.path().join(dir.file_name().unwrap())).unwrap();
        }
        assert!(matches!(collect(mixed.path()), Err(Error::TwoClusters { id, .. }) if id == "b"));
    }
}

/// Plans from three directories, and from the collected facts of [`foreign_server_b`].
fn plan_with_foreign_facts(configuration_index: u64) -> Result<PlanOutcome, Error> {
    let cluster = TestCluster::with_three_voters();
    let foreign = foreign_server_b(configuration_index);
    let facts_path = foreign.path().join("b.json");
    fs::write(&facts_path, collect(&foreign.dir("b")).unwrap().encode()).unwrap();

    let inputs = read_inputs(&[cluster.path(), &facts_path]).unwrap();
    plan(inputs.list, &options_with_head(&given_head(BLOCK_100)))
}

#[test]
fn collected_facts_with_a_different_first_entry_are_an_error() {
    assert!(matches!(plan_with_foreign_facts(1), Err(Error::TwoClusters { id, .. }) if id == "b"));
}

#[test]
fn collected_facts_without_a_common_member_are_refused() {
    assert!(
        plan_with_foreign_facts(2)
            .unwrap()
            .refused_by
            .contains(&"RECOVER-012")
    );
}
