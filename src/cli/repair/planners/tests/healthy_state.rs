//! The steps for state that has no errors.

use super::{Fixture, dir, ids};
use crate::cli::repair::planners::membership::remove_server;
use crate::cli::repair::step::{self, MoveReason};
use crate::cli::repair::{RepairPlan, condition, situation};
use crate::payload::Version;
use crate::report::{Finding, FindingId};
use crate::verify::tests::{
    generated_node, node_with_head, recovered_node, used_node, used_nodes, voters,
};
use crate::verify::{ClusterWarnings, Repair, UncheckedMembers};

impl Fixture<'_> {
    /// Returns servers that all have block 7 as their unsafe head.
    fn with_heads(ids: &[&str]) -> Self {
        Fixture::new(
            ids.iter()
                .map(|id| node_with_head(id, 7, 1, Version::V3))
                .collect(),
        )
    }

    /// Plans the steps for the warnings that `change` sets.
    fn plan_warnings(&self, change: impl FnOnce(&mut ClusterWarnings)) -> RepairPlan {
        let mut warnings = ClusterWarnings {
            start_first: Vec::new(),
            start_later: Vec::new(),
            removed: Vec::new(),
            non_members: Vec::new(),
            copied: Vec::new(),
            unchecked: UncheckedMembers {
                servers: Vec::new(),
                intact: Vec::new(),
            },
        };
        change(&mut warnings);
        self.plan(&Repair::ReadWarnings(warnings))
    }

    fn plan_for_a_alone(&self) -> RepairPlan {
        self.plan(&Repair::NotNeededOnThisHost {
            server: "a".to_owned(),
            others: ids(&["b", "c"]),
            has_warnings: false,
        })
    }
}

#[test]
fn sequencing_is_started_by_hand_only_if_checked_servers_have_no_head() {
    for (fixture, expected) in [
        (
            Fixture::new(used_nodes(&["a", "b", "c"])),
            step::begin_sequencing(),
        ),
        (Fixture::with_heads(&["a", "b", "c"]), step::read_warnings()),
        (Fixture::new(Vec::new()), step::read_warnings()),
    ] {
        assert_eq!(fixture.plan_warnings(|_| {}).steps, [expected]);
    }
}

#[test]
fn removed_server_is_retired_unconditionally_only_beside_a_member() {
    let retire = step::move_aside(&dir("x"), MoveReason::RemovedFromCluster);
    let voters_available = condition::servers_available(&ids(&["a", "b", "c"]));
    for (checked, expected) in [
        (&["a", "b", "x"][..], retire.clone()),
        (&["x"], retire.only_if(voters_available)),
    ] {
        let plan =
            Fixture::with_heads(checked).plan_warnings(|warnings| warnings.removed = ids(&["x"]));
        assert!(plan.steps.contains(&expected), "{plan:#?}");
    }
}

#[test]
fn unchecked_member_is_not_replaced_if_its_directory_may_be_misnamed() {
    let fixture = Fixture::with_heads(&["a", "old-c"]);
    let plan = fixture.plan_warnings(|warnings| {
        warnings.non_members = ids(&["old-c"]);
        warnings.unchecked.servers = voters(&["b", "c"]).servers;
        warnings.unchecked.intact = ids(&["a"]);
    });
    for (id, is_replaced) in [("b", true), ("c", false)] {
        let remove = remove_server(id, &fixture.context()).only_if(condition::disk_lost(id));
        assert_eq!(plan.steps.contains(&remove), is_replaced, "{plan:#?}");
    }
}

#[test]
fn server_that_cannot_append_is_re_added() {
    let mut fixture = Fixture::with_heads(&["a", "b", "c"]);
    let finding = Finding::error(FindingId::SnapshotTermDiffersFromLog, "made up").in_node("c");
    fixture.report.forecast.capabilities.add_finding(&finding);
    assert_eq!(
        fixture.plan_warnings(|_| {}).steps,
        [step::rejoin_unable_to_append("c")]
    );
}

#[test]
fn servers_with_mismatched_clients_are_named_only_if_all_are_known() {
    let warning = Finding::warning(FindingId::ExecutionClientMismatch, "made up");
    let note = Finding::note(FindingId::ExecutionClientMismatch, "made up");
    for (second_finding, named) in [
        (warning.clone().in_node("c"), Some(ids(&["b", "c"]))),
        (note.in_node("c"), Some(ids(&["b"]))),
        (warning.clone(), None),
    ] {
        let mut fixture = Fixture::with_heads(&["a", "b", "c"]);
        fixture.report.findings = vec![warning.clone().in_node("b"), second_finding];
        let fault_tolerance = fixture.report.forecast.fault_tolerance;
        assert_eq!(
            fixture.plan_warnings(|_| {}).steps,
            [step::check_client_logs(named.as_deref(), fault_tolerance)]
        );
    }
}

#[test]
fn unused_state_is_started_only_beside_peers_of_the_same_origin() {
    for (node, is_unused) in [
        (generated_node("a"), true),
        (recovered_node("a"), true),
        (used_node("a", 9, 3), false),
    ] {
        let precaution = step::start_only_with_same_origin("a", &node).optional();
        let plan = Fixture::new(vec![node]).plan_for_a_alone();
        assert_eq!(plan.steps.contains(&precaution), is_unused, "{plan:#?}");
    }
}

#[test]
fn server_is_not_called_valid_if_it_replaced_newer_state() {
    for (kind, id, expected) in [
        (
            FindingId::NewerStateReplaced,
            "a",
            situation::server_replaced_newer_state("a"),
        ),
        (
            FindingId::NewerStateReplaced,
            "b",
            situation::server_is_valid("a"),
        ),
        (FindingId::FileTooLong, "a", situation::server_is_valid("a")),
    ] {
        let mut fixture = Fixture::with_heads(&["a"]);
        fixture.report.findings = vec![Finding::warning(kind, "made up").in_node(id)];
        assert_eq!(fixture.plan_for_a_alone().situation, expected);
    }
}

#[test]
fn unexpected_state_is_recovered_only_for_a_changed_address() {
    let recover =
        step::create_plan_with_expected_members(&[]).only_if(condition::addresses_changed());
    for (kind, is_recovered) in [
        (FindingId::UnexpectedAddress, true),
        (FindingId::FileTooLong, false),
    ] {
        let mut fixture = Fixture::healthy();
        fixture.report.findings = vec![Finding::error(kind, "made up")];
        let plan = fixture.plan(&Repair::MatchExpected);
        assert_eq!(plan.steps.contains(&recover), is_recovered, "{plan:#?}");
    }
}
