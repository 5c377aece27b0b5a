//! The choice of the directories that a repair keeps, moves aside or writes to.

use super::{Fixture, dir, ids};
use crate::cli::repair::condition;
use crate::cli::repair::planners::{directories, healthy_state, mixed_clusters, recovery};
use crate::cli::repair::situation::{self, KeptCluster};
use crate::cli::repair::step::{
    self, AddPurpose, BeforeApply, LeaderRpc, MemberAddress, MoveReason, RenamedFields, StopReason,
    only_if,
};
use crate::payload::Version;
use crate::raft::{Configuration, Server, Suffrage};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::verify::tests::{
    empty_node, first_entry, generated_node, node_with_head, recovered_node, snapshot, used_node,
    used_nodes, voters,
};
use crate::verify::{Repair, UncheckedMembers, VolumeFault};

fn at_block(id: &str, number: u64) -> Node {
    node_with_head(id, number, 1, Version::V3)
}

fn with_members(mut node: Node, members: Configuration) -> Node {
    node.log.first_configuration = Some(first_entry(members));
    node.log
        .latest_configuration
        .clone_from(&node.log.first_configuration);
    node
}

fn only_voter(id: &str, address: &str) -> Configuration {
    let voter = Server {
        suffrage: Suffrage::Voter,
        id: id.to_owned(),
        address: address.to_owned(),
    };
    Configuration {
        servers: vec![voter.into()],
    }
}

#[test]
fn new_state_is_never_written_to_a_backup_or_to_one_of_several_directories() {
    let root = tempfile::tempdir().unwrap();
    let state = root.path().to_owned();

    for (state_dirs, has_backup, expected) in [
        (vec![state.clone()], false, Some(state.clone())),
        (vec![state.join("a"), state.join("b")], false, None),
        (vec![state.clone()], true, None),
    ] {
        let mut fixture = Fixture::healthy();
        fixture.invocation.has_backup = has_backup;
        fixture.invocation.command.state_dirs = &state_dirs;
        assert_eq!(
            recovery::generate_target(&fixture.context()).output_dir,
            expected
        );
    }
}

#[test]
fn single_server_is_generated_alone_and_in_place_whichever_directory_was_named() {
    let storage_dir = dir("a").path.parent().unwrap().to_owned();
    for state_dirs in [[dir("a").path], [storage_dir.clone()]] {
        let mut fixture = Fixture::new(used_nodes(&["a"]));
        fixture.invocation.command.state_dirs = &state_dirs;
        let target = recovery::generate_target(&fixture.context());
        assert_eq!(target.output_dir.as_ref(), Some(&storage_dir));
        assert_eq!(target.only_server.as_deref(), Some("a"));
    }
}

#[test]
fn single_server_of_an_archive_is_not_generated_where_it_was_unpacked() {
    let archive = tempfile::NamedTempFile::new().unwrap();
    let state_dirs = [archive.path().to_owned()];
    let mut fixture = Fixture::new(used_nodes(&["a"]));
    fixture.invocation.has_backup = true;
    fixture.invocation.command.state_dirs = &state_dirs;
    assert_eq!(
        recovery::generate_target(&fixture.context()).output_dir,
        None
    );
}

#[test]
fn server_without_members_is_given_up_only_if_it_has_no_data() {
    let mut with_snapshot = empty_node("a");
    with_snapshot.snapshots.listed.push(snapshot("2-9-1"));
    let recover = step::create_plan_with_members(&[], None);
    for (node, corrupt, expected) in [
        (
            empty_node("a"),
            ids(&[]),
            step::move_aside(&dir("a"), MoveReason::Unusable),
        ),
        (empty_node("a"), ids(&["a"]), step::salvage(&dir("a"))),
        (used_node("a", 9, 3), ids(&[]), recover.clone()),
        (with_snapshot, ids(&[]), recover),
    ] {
        let plan = Fixture::new(vec![node]).plan(&Repair::RejoinOrSalvage {
            servers: ids(&["a"]),
            corrupt,
            may_be_new: false,
        });
        let rebuild = vec![step::stop_all(StopReason::ReplaceState), expected];
        let rebuild = only_if(&condition::servers_lost(&[]), rebuild);
        assert!(
            plan.steps.windows(2).any(|pair| pair == rebuild),
            "{plan:#?}"
        );
    }
}

#[test]
fn directory_makes_way_for_a_plan_only_if_it_is_no_input_and_has_no_later_block() {
    let error = Finding::error(FindingId::FileTooLong, "made up");
    let warning = Finding::warning(FindingId::FileTooLong, "made up");
    for (node, findings, number, expected) in [
        (
            used_node("b", 9, 3),
            vec![warning],
            7,
            BeforeApply::KeepDirectory,
        ),
        (
            used_node("b", 9, 3),
            vec![error.clone()],
            7,
            BeforeApply::MoveDirectoryAside,
        ),
        (
            used_node("b", 9, 3),
            vec![error],
            8,
            BeforeApply::KeepDirectory,
        ),
        (
            recovered_node("b"),
            Vec::new(),
            7,
            BeforeApply::MoveDirectoryAside,
        ),
    ] {
        let applied = Node {
            head: at_block("a", 7).head,
            ..recovered_node("a")
        };
        let pending = Node {
            head: at_block("b", number).head,
            findings,
            ..node
        };
        let plan = Fixture::new(vec![applied, pending]).plan(&Repair::ApplyPlan {
            servers: ids(&["b"]),
            not_in_plan: Vec::new(),
        });
        let apply = step::apply_expected_plan(None, None, &dir("b"), expected);
        assert_eq!(plan.steps, [apply, step::replace_plan_if_refused()]);
    }
}

#[test]
fn copy_is_ignored_only_for_a_newer_copy_of_the_same_member() {
    // The term outranks the index. The last two names suggest no member and two members.
    let fixture = Fixture::new(vec![
        used_node("a-1", 8, 4),
        used_node("a-2", 9, 3),
        used_node("b-1", 5, 3),
        used_node("disk", 6, 3),
        used_node("a-b", 7, 3),
    ]);
    let plan = fixture.plan(&Repair::RenameCopies {
        directories: fixture.context().checked_ids(),
        members: ids(&["a", "b", "c"]),
    });

    let mut expected = Vec::new();
    for (name, member) in [
        ("a-1", Some("a")),
        ("b-1", Some("b")),
        ("disk", None),
        ("a-b", None),
    ] {
        let rename = step::rename_copy(&dir(name), member);
        expected.push(rename.only_if(condition::directory_is_copy(name, member)));
    }
    expected.insert(1, step::ignore_older_copy("a-2", "a-1"));
    expected.push(fixture.context().verify_again());
    assert_eq!(plan.steps, expected);
}

#[test]
fn directory_of_no_member_is_moved_aside_only_if_it_has_no_likely_owner() {
    for (node, unchecked, owner) in [
        (used_node("x", 9, 3), voters(&["c"]), Some("c")),
        (used_node("old-c", 9, 3), voters(&["b", "c"]), Some("c")),
        (used_node("x", 9, 3), voters(&[]), Some("a")),
        (generated_node("x"), voters(&["b", "c"]), None),
    ] {
        let name = node.id.clone();
        let fixture = Fixture::new(vec![generated_node("a"), node]);
        let unchecked = UncheckedMembers {
            servers: unchecked.servers,
            intact: Vec::new(),
        };
        let expected = match owner {
            Some("a") => step::identify_directory(&name, "a", Some(&dir("a"))),
            Some(owner) => step::identify_directory(&name, owner, None),
            None => step::move_aside(&dir(&name), MoveReason::NotMember),
        };
        let steps = directories::handle_non_member(&name, &unchecked, &fixture.context());
        assert_eq!(steps[0], expected);
    }
}

#[test]
fn cluster_whose_block_has_the_latest_time_is_kept_and_a_tie_goes_to_the_main_one() {
    // The main cluster, a, has block 7 with the timestamp 5.
    for (number, timestamp, discarded, kept) in [
        (
            3,
            6,
            "a",
            KeptCluster::Ahead {
                servers: ids(&["x"]),
                block: 3,
                others_block: 7,
            },
        ),
        (
            9,
            4,
            "x",
            KeptCluster::Ahead {
                servers: ids(&["a"]),
                block: 7,
                others_block: 9,
            },
        ),
        (
            7,
            5,
            "x",
            KeptCluster::NotBehind {
                servers: ids(&["a"]),
                block: 7,
            },
        ),
    ] {
        let main = with_members(at_block("a", 7), voters(&["a"]));
        let mut foreign = with_members(at_block("x", number), voters(&["x"]));
        foreign.head.as_mut().unwrap().head.timestamp = timestamp;
        let fixture = Fixture::new(vec![main, foreign]);

        let plan = mixed_clusters::plan_separate_clusters(&ids(&["x"]), &fixture.context());

        let clusters = [ids(&["x"]), ids(&["a"])];
        assert_eq!(plan.situation, situation::mixed_clusters(&clusters, &kept));
        let text = plan.situation.clone().into_text();
        assert!(
            text.contains('7') && text.contains(&number.to_string()),
            "{text}"
        );
        for id in ["a", "x"] {
            let discard = step::move_aside(&dir(id), MoveReason::JoinsKeptCluster)
                .only_if(condition::single_chain());
            assert_eq!(plan.steps.contains(&discard), id == discarded, "{plan:#?}");
        }
    }
}

#[test]
fn discarded_servers_are_added_by_the_members_of_the_kept_cluster() {
    let mut fixture = Fixture::new(vec![
        at_block("a", 7),
        with_members(at_block("x", 9), voters(&["x"])),
    ]);
    fixture.members = voters(&["a", "b", "c"]).into();

    let plan = mixed_clusters::plan_separate_clusters(&ids(&["x"]), &fixture.context());

    let address = MemberAddress::Known("a.example:50050".to_owned());
    let leader = LeaderRpc::Candidates(ids(&["x.example:8547"]));
    let merge = vec![
        step::move_aside(&dir("a"), MoveReason::JoinsKeptCluster),
        step::ensure_running(&ids(&["x"])),
        step::start_empty(&dir("a")),
        step::add_server("a", &address, Suffrage::Voter, AddPurpose::Rejoin, &leader),
    ];
    assert_eq!(plan.steps[1..], only_if(&condition::single_chain(), merge));
}

#[test]
fn partial_restore_is_repeated_with_the_fields_that_differ() {
    for (id, address, fields) in [
        ("a", "new:50050", RenamedFields::Addresses),
        ("x", "old:50050", RenamedFields::Ids),
        ("x", "new:50050", RenamedFields::IdsAndAddresses),
    ] {
        let fixture = Fixture::new(vec![
            with_members(used_node("a", 9, 3), only_voter("a", "old:50050")),
            with_members(used_node("x", 9, 3), only_voter(id, address)),
        ]);
        let plan = fixture.plan(&Repair::RestoreAll {
            unchanged: ids(&["a"]),
            renamed: ids(&["x"]),
        });
        assert_eq!(plan.steps[0], step::restore_all(fields));
    }
}

#[test]
fn each_fault_of_a_file_gets_its_own_fix() {
    let fixture = Fixture::healthy();
    for (finding, fix) in [
        (FindingId::FileTooLong, step::compact(&dir("b"))),
        (FindingId::DatabasesSwapped, step::swap_databases(&dir("b"))),
        (FindingId::NestedDirectory, step::move_state_up(&dir("b"))),
        (
            FindingId::SnapshotsOfEarlierCluster,
            step::move_snapshots_aside(&dir("b")),
        ),
        (
            FindingId::ServerIdMismatch,
            step::move_aside(&dir("b"), MoveReason::WrongServerId),
        ),
    ] {
        let plan = fixture.plan(&Repair::FixFiles {
            finding,
            servers: ids(&["b"]),
        });
        assert_eq!(plan.steps, [fix, fixture.context().verify_again()]);
    }
}

#[test]
fn volume_is_presumed_full_unless_it_is_known_to_be_read_only() {
    let full = (FindingId::VolumeFullOrReadOnly, VolumeFault::Full);
    let read_only = (FindingId::VolumeFullOrReadOnly, VolumeFault::ReadOnly);
    for (faults, mut expected) in [
        (vec![], vec![step::free_space_before_start()]),
        (vec![full], vec![step::free_space_before_start()]),
        (vec![read_only], vec![step::mount_read_write()]),
        (
            vec![full, read_only],
            vec![step::mount_read_write(), step::free_space_before_start()],
        ),
    ] {
        let mut fixture = Fixture::healthy();
        fixture.report.forecast.volume_faults = faults;
        expected.push(fixture.context().verify_again());
        assert_eq!(fixture.plan(&Repair::FixVolume).steps, expected);
    }
}

#[test]
fn log_on_a_full_volume_is_compacted_only_if_it_is_large_and_mostly_free() {
    const PAGE_LEN: u64 = 4096;

    for (page_count, free_count, is_compacted) in [
        (1000, 501, true),
        (1000, 500, false),
        (257, 250, true),
        (256, 250, false),
    ] {
        let file_len = page_count * PAGE_LEN;
        let mut node = used_node("a", 9, 3);
        node.log_store.file_len = Some(file_len);
        node.log_store.page_count = page_count;
        node.log_store.free_pages = Some(free_count);
        let mut fixture = Fixture::new(vec![node]);
        fixture.report.findings = vec![Finding::warning(FindingId::VolumeFullOrReadOnly, "full")];

        let plan = healthy_state::plan_for_single_server("a", &[], true, &fixture.context());

        let used_len = file_len - free_count * PAGE_LEN;
        let compact = step::compact_via_other_volume(&dir("a"), used_len, file_len);
        assert_eq!(
            plan.steps.contains(&compact),
            is_compacted,
            "{free_count} of {page_count}"
        );
    }
}
