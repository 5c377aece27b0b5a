//! Tests of the arguments of suggested commands, and of the servers that a step starts.

use super::arguments::quote_list;
use super::{
    Means, MemberAddress, MoveReason, PlanFlags, PlanMembers, ServerDir, ensure_running, move_aside,
};
use crate::cli::repair::condition;

#[test]
fn list_ends_with_a_comma_only_if_its_single_item_has_whitespace() {
    for (items, expected) in [
        (&["a"][..], "a"),
        (&["a 1"], "'a 1,'"),
        (&["a 1", "b"], "'a 1,b'"),
    ] {
        let items: Vec<String> = items.iter().map(|item| (*item).to_owned()).collect();
        assert_eq!(quote_list(&items), expected);
    }
}

#[test]
fn each_change_of_the_members_becomes_a_flag() {
    let changed = PlanMembers::Changed {
        new_addresses: vec![("a".to_owned(), MemberAddress::NeedsReplacement)],
        removed: vec!["b".to_owned()],
    };
    for (members, expected) in [
        (PlanMembers::Recorded, ""),
        (
            PlanMembers::FromFile("my file".into()),
            "--members 'my file'",
        ),
        (changed, "--set a=HOST:PORT --remove b"),
    ] {
        let flags = PlanFlags {
            members,
            ..PlanFlags::default()
        };
        assert_eq!(flags.to_arguments().join(" "), expected);
    }
}

#[test]
fn start_is_certain_only_for_the_servers_of_an_unconditional_step() {
    let start = ensure_running(&["a".to_owned()]);
    assert!(start.always_starts("a"));
    assert!(!start.always_starts("b"));
    assert!(!start.only_if(condition::single_chain()).always_starts("a"));
}

#[test]
fn service_is_stopped_before_a_move_unless_it_uses_another_directory() {
    let dir = ServerDir {
        id: "a".to_owned(),
        path: "state/a".into(),
        service: Some("op-conductor.service".to_owned()),
    };
    for (reason, expected) in [
        (MoveReason::Unusable, true),
        (MoveReason::WrongServerId, false),
    ] {
        let Means::Command(command) = move_aside(&dir, reason).means else {
            panic!("the step has no command");
        };
        assert_eq!(command.contains("systemctl stop"), expected, "{command}");
    }
}
