//! Repairs beside servers that may be producing blocks.

use super::{Fixture, dir, ids};
use crate::cli::repair::planners::addresses::plan_addresses_by_running_leader;
use crate::cli::repair::planners::membership::add_server;
use crate::cli::repair::step::{
    self, AddPurpose, LeaderRpc, MemberAddress, RepairStep, StopReason,
};
use crate::cli::repair::{Diagnosis, Invocation, condition, plan_repair};
use crate::member::DrainForecast;
use crate::raft::Suffrage;
use crate::verify::tests::{used_nodes, voters};
use crate::verify::{PartlyCheckedCluster, Repair, Report, UnreachableMember};

const LEADER_RPC: &str = "a.example:9545";

impl Fixture<'_> {
    fn with_leader(mut self) -> Self {
        self.invocation.leader_rpc = Some(LEADER_RPC.to_owned());
        self
    }

    fn running(mut self, id: &str, forecast: DrainForecast) -> Self {
        self.invocation.running.insert(id.to_owned(), forecast);
        self
    }

    /// Makes c unreachable at its recorded address, for the reason that `change` sets.
    fn unreachable_c(mut self, change: impl FnOnce(&mut UnreachableMember)) -> Self {
        let mut member = UnreachableMember {
            id: "c".to_owned(),
            address: "c.example:50050".to_owned(),
            reason: String::new(),
            intended_address: None,
            is_loopback: false,
            shares_address_with: None,
            is_used_by_other_member: false,
        };
        change(&mut member);
        self.report.forecast.unreachable_members.push(member);
        self
    }
}

fn stop(id: &str) -> RepairStep {
    step::stop_for_rejoin(&dir(id))
}

fn in_branch(step: RepairStep) -> RepairStep {
    step.only_if(condition::cluster_has_leader())
}

fn in_other_branch(step: RepairStep) -> RepairStep {
    step.only_if(condition::cluster_has_no_leader())
}

#[test]
fn each_running_server_is_drained_before_its_stop() {
    let fixture = Fixture::healthy()
        .with_leader()
        .running("a", DrainForecast::Succeeds)
        .running("b", DrainForecast::NeedsMembersFile);
    assert_eq!(
        fixture.guard(&[stop("a"), stop("b")]),
        [
            step::drain("a"),
            stop("a"),
            step::drain_with_members_file("b"),
            stop("b")
        ]
    );
}

#[test]
fn second_drain_is_omitted_only_if_the_first_stop_is_certain() {
    type Placement = fn(RepairStep) -> RepairStep;
    let always: Placement = std::convert::identity;
    let cases: [(Placement, Placement, bool); 8] = [
        (always, always, false),
        (always, in_branch, false),
        (always, RepairStep::optional, false),
        (in_branch, in_branch, false),
        (RepairStep::optional, RepairStep::optional, false),
        (in_branch, always, true),
        (in_branch, in_other_branch, true),
        (RepairStep::optional, always, true),
    ];
    let fixture = Fixture::healthy().running("a", DrainForecast::Succeeds);
    for (first, second, is_drained_again) in cases {
        let mut expected = vec![first(step::drain("a")), first(stop("a"))];
        if is_drained_again {
            expected.push(second(step::drain("a")));
        }
        expected.push(second(stop("a")));
        assert_eq!(
            fixture.guard(&[first(stop("a")), second(stop("a"))]),
            expected
        );
    }
}

#[test]
fn refused_drain_cancels_the_rest_of_its_branch_and_no_other_step() {
    let fixture = Fixture::healthy().running("a", DrainForecast::Refused("no quorum".to_owned()));
    let steps = [
        in_branch(stop("a")),
        in_branch(step::clear_for_rejoin(&dir("a"))),
        in_other_branch(step::free_space()),
        step::read_warnings(),
    ];
    assert_eq!(
        fixture.guard(&steps),
        [
            in_branch(step::check_cluster_before_stop("a", "no quorum")),
            in_branch(fixture.context().verify_again()),
            in_other_branch(step::free_space()),
            step::read_warnings(),
        ]
    );
}

#[test]
fn drain_reminder_is_omitted_only_for_a_stopped_service() {
    let mut fixture = Fixture::healthy();
    fixture.invocation.services = [("a".to_owned(), "op-conductor".to_owned())].into();
    assert_eq!(
        fixture.guard(&[stop("a"), stop("b")]),
        [stop("a"), step::with_drain_reminder(stop("b"))]
    );
}

#[test]
fn leader_or_drain_makes_a_rejoin_unconditional_and_rules_out_a_recovery() {
    let repair = Repair::RejoinWithUnchecked(PartlyCheckedCluster {
        servers: voters(&["c"]).servers,
        unchecked: ids(&["a", "b"]),
        intact: Vec::new(),
        corrupt: ids(&["c"]),
    });
    let address = MemberAddress::Known("c.example:50050".to_owned());
    for (fixture, leader) in [
        (
            Fixture::new(used_nodes(&["c"])).with_leader(),
            LeaderRpc::Known(LEADER_RPC.to_owned()),
        ),
        (
            Fixture::new(used_nodes(&["c"])).running("c", DrainForecast::Succeeds),
            LeaderRpc::Candidates(ids(&["a.example:8547", "b.example:8547"])),
        ),
    ] {
        assert_eq!(
            fixture.plan(&repair).steps,
            [
                stop("c"),
                step::remove_server("c", &leader),
                step::clear_for_rejoin(&dir("c")),
                step::start_empty(&dir("c")),
                step::add_server("c", &address, Suffrage::Voter, AddPurpose::Rejoin, &leader),
            ]
        );
    }
}

#[test]
fn unchecked_servers_are_not_taken_for_lost_if_a_leader_has_responded() {
    let unchecked = ids(&["a", "b"]);
    let halt =
        step::stop_all(StopReason::ChangeUnsafeHead).only_if(condition::servers_lost(&unchecked));
    let repair = Repair::AlignHead {
        stored: None,
        clients_can_catch_up: false,
        unchecked: unchecked.clone(),
    };
    let fixture = Fixture::new(used_nodes(&["c"]));
    assert!(fixture.plan(&repair).steps.contains(&halt));
    assert_eq!(
        fixture.with_leader().plan(&repair).steps,
        [step::verify_all_servers_for_recovery(&unchecked)]
    );
}

#[test]
fn leader_replaces_a_recovery_only_if_it_can_correct_an_address() {
    let healthy = Fixture::healthy;
    for (fixture, is_planned) in [
        (healthy().with_leader().unreachable_c(|_| {}), true),
        (healthy().with_leader(), false),
        (healthy().unreachable_c(|_| {}), false),
        (
            healthy()
                .with_leader()
                .unreachable_c(|member| member.is_used_by_other_member = true),
            false,
        ),
    ] {
        let plan = plan_addresses_by_running_leader(&fixture.context());
        assert_eq!(plan.is_some(), is_planned, "{plan:?}");
    }
}

#[test]
fn membership_change_goes_to_the_other_reachable_voters_unless_the_leader_may_be_on_loopback() {
    let address = MemberAddress::NeedsReplacement;
    for (is_loopback, purpose, candidates) in [
        (false, AddPurpose::ChangeAddress, ids(&["a.example:8547"])),
        (true, AddPurpose::Rejoin, ids(&["a.example:8547"])),
        (true, AddPurpose::ChangeAddress, Vec::new()),
    ] {
        let fixture = Fixture::healthy().unreachable_c(|member| member.is_loopback = is_loopback);
        let leader = LeaderRpc::Candidates(candidates);
        assert_eq!(
            add_server("b", &address, purpose, &fixture.context()),
            step::add_server("b", &address, Suffrage::Voter, purpose, &leader)
        );
    }
}

#[test]
fn leader_that_has_responded_corrects_a_loopback_address_without_a_halt() {
    let mut report = Report::from_findings(Vec::new());
    report.forecast.unreachable_members.push(UnreachableMember {
        id: "a".to_owned(),
        address: "127.0.0.1:50050".to_owned(),
        reason: String::new(),
        intended_address: None,
        is_loopback: true,
        shares_address_with: None,
        is_used_by_other_member: false,
    });
    let invocation = Invocation {
        leader_rpc: Some("a.example:8547".to_owned()),
        ..Invocation::default()
    };

    let plan = plan_repair(&report, &Diagnosis::new(&report), &invocation);

    let change = step::add_server(
        "a",
        &MemberAddress::NeedsReplacement,
        Suffrage::Voter,
        AddPurpose::ChangeAddress,
        &LeaderRpc::Known("a.example:8547".to_owned()),
    );
    assert_eq!(
        plan.steps,
        [change, step::verify_again(&invocation.command)]
    );
}
