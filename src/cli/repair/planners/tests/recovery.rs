//! The inputs, flags and scope of the recovery that a repair proposes.

use std::fs;

use super::{Fixture, ids};
use crate::cli::repair::condition;
use crate::cli::repair::planners::cluster_file::find_cluster_file;
use crate::cli::repair::planners::recovery::{propose_recovery_if_lost, recovery_steps};
use crate::cli::repair::planners::recovery_dry_run::{PlannerResult, dry_run_recovery};
use crate::cli::repair::step::{
    self, ApplyScope, MemberAddress, PlanClients, PlanFlags, PlanMembers, RecoveryProposal,
};
use crate::cluster::CLUSTER_FILE;
use crate::payload::Version;
use crate::raft::Server;
use crate::state::{SALVAGE_FILE, SalvageMark};
use crate::verify::tests::{node_with_head, used_node, used_nodes, voters};
use crate::verify::{RecoveryHead, Repair};

#[test]
fn head_is_given_up_at_once_only_if_the_clients_cannot_catch_up() {
    for (clients_can_catch_up, first_step) in [
        (true, step::wait_for_clients(7)),
        (false, step::leave_clients_unchanged()),
    ] {
        let plan = Fixture::healthy().plan(&Repair::AlignHead {
            stored: Some(7),
            clients_can_catch_up,
            unchecked: Vec::new(),
        });
        assert_eq!(plan.steps[0], first_step);
    }
}

#[test]
fn plan_step_names_lossy_salvages_and_the_error_of_the_dry_run() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = used_nodes(&["a", "b", "c"]);
    for (node, nothing_lost) in nodes.iter_mut().zip([true, false]) {
        let mark = SalvageMark {
            format_version: SalvageMark::VERSION,
            nothing_lost,
            possible_losses: Vec::new(),
            is_replaced: false,
            last_entry: None,
        };
        node.path = root.path().join(&node.id);
        fs::create_dir(&node.path).unwrap();
        fs::write(node.path.join(SALVAGE_FILE), mark.encode()).unwrap();
    }
    let state_dirs = [root.path().join("missing")];
    let mut fixture = Fixture::new(nodes);
    fixture.invocation.command.state_dirs = &state_dirs;
    let dry_run = dry_run_recovery(RecoveryHead::Stored, &fixture.context()).unwrap();
    let PlannerResult::Failed { error } = dry_run.result else {
        panic!("a plan was made from a missing directory");
    };

    let steps = recovery_steps(&[], RecoveryHead::Stored, &fixture.context()).unwrap();

    let expected = RecoveryProposal {
        inputs: state_dirs.to_vec(),
        uses_salvaged_state: false,
        partly_salvaged: ids(&["b"]),
        flags: PlanFlags::default(),
        is_head_outdated: false,
        has_lost_members: false,
        removes_members: false,
        dry_run_error: Some(error),
    };
    assert_eq!(steps[0], step::create_plan(&expected));
}

#[test]
fn plan_with_unknown_members_is_applied_on_each_host_if_one_server_was_checked() {
    let root = tempfile::tempdir().unwrap();
    let state_dirs = [root.path().join("missing")];
    let local_id = Some("a".to_owned());
    for (checked, scope) in [
        (&["a"][..], ApplyScope::EachHost { local_id }),
        (&["a", "b"], ApplyScope::AllServers),
    ] {
        let mut fixture = Fixture::new(used_nodes(checked));
        fixture.invocation.command.state_dirs = &state_dirs;
        let steps = recovery_steps(&[], RecoveryHead::Stored, &fixture.context()).unwrap();
        assert_eq!(steps[1], step::apply_new_plan(Some(&state_dirs[0]), &scope));
    }
}

#[test]
fn flags_are_known_without_a_dry_run_only_for_a_voter_with_a_head_in_its_log() {
    let voter = node_with_head("a", 7, 1, Version::V3);
    let mut with_snapshot_head = voter.clone();
    with_snapshot_head.head.as_mut().unwrap().in_snapshot = true;
    let mut members = voters(&["a", "b", "c"]);
    members.servers[2] = Server {
        address: "no-port".to_owned(),
        ..Server::clone(&members.servers[2])
    }
    .into();
    let known_flags = PlanFlags {
        members: PlanMembers::Changed {
            new_addresses: vec![("c".to_owned(), MemberAddress::NeedsReplacement)],
            removed: Vec::new(),
        },
        clients: PlanClients::OfServers(ids(&["a", "b", "c"])),
        ..PlanFlags::default()
    };
    let lost = ids(&["b", "c"]);

    // The fixture has no files, so a dry run finds no flags.
    for (node, flags) in [
        (voter, known_flags),
        (with_snapshot_head, PlanFlags::default()),
        (used_node("a", 9, 3), PlanFlags::default()),
        (node_with_head("x", 7, 1, Version::V3), PlanFlags::default()),
    ] {
        let mut fixture = Fixture::new(vec![node]);
        fixture.members = members.clone().into();
        let expected =
            step::create_plan_from_checked(&[], &flags).only_if(condition::servers_lost(&lost));
        assert_eq!(
            propose_recovery_if_lost(&lost, &fixture.context()),
            [expected]
        );
    }
}

#[test]
fn only_the_nearest_cluster_file_supplies_the_members() {
    let root = tempfile::tempdir().unwrap();
    let dirs = [root.path().join("a")];
    fs::create_dir(&dirs[0]).unwrap();
    assert!(find_cluster_file(&dirs).is_none());

    let members = r#"{"servers":[{"suffrage":"voter","id":"a","address":"a.example:50050"}]}"#;
    for path in [root.path().join(CLUSTER_FILE), dirs[0].join(CLUSTER_FILE)] {
        fs::write(&path, members).unwrap();
        let file = find_cluster_file(&dirs).unwrap();
        assert_eq!(file.path, path);
        assert_eq!(file.members, voters(&["a"]));
    }

    fs::write(dirs[0].join(CLUSTER_FILE), "{").unwrap();
    assert!(find_cluster_file(&dirs).is_none());
}
