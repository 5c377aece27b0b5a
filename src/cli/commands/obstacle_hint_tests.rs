//! Tests that the hints of `member` and `replay` offer only flags that the running command accepts.

use std::collections::BTreeSet;

use crate::member::{self, Confirmation, NO_LEADER_HINT, Request};
use crate::replay::{self, BlockRange, SizeLimit};
use crate::rpc::MemberCallError;
use crate::status::observation::{ForeignCluster, NoResponse};
use crate::status::tests::builder::voter;

/// Asserts that `line` can be continued with each flag in `hint`. A command in backticks has flags
/// of its own, and a flag with a dot belongs to op-conductor or op-node.
fn assert_flags_are_accepted(line: &str, hint: &str) {
    let prose: String = hint.split('`').step_by(2).collect();
    let mut words = prose
        .split(' ')
        .map(|word| word.trim_end_matches([',', '.']));
    while let Some(flag) = words.next() {
        if !flag.starts_with("--") || flag.contains('.') || line.contains(flag) {
            continue;
        }
        let value = match flag {
            "--allow" => words.next().unwrap(),
            "--yes" | "--watch" | "--if-present" => "",
            // This parses as a duration, a path and a URL.
            _ => "1s",
        };
        let arguments = format!("op-conductor-init {line} {flag} {value}");
        if let Err(error) = crate::cli::command().try_get_matches_from(arguments.split_whitespace())
        {
            panic!("{arguments}\nhint: {hint}\n{error}");
        }
    }
}

/// Returns the ids in the table of reasons of a reference page.
fn documented_reasons(page: &str) -> BTreeSet<&str> {
    let (_, reasons) = page.split_once("## Reasons").unwrap();
    reasons
        .lines()
        .filter_map(|row| row.split('|').nth(1))
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect()
}

#[rustfmt::skip]
fn member_obstacles() -> Vec<member::Obstacle> {
    use member::Obstacle;

    let mut obstacles = vec![
        Obstacle::NoLeader,
        Obstacle::SeveralClusters,
        Obstacle::NotProducing,
        Obstacle::QuorumLost { reachable: 1, required: 2 },
        Obstacle::QuorumUnproven { unseen: vec!["b".into()], required: 2 },
        Obstacle::VoterCannotWrite { problem: String::new(), required: 2 },
        Obstacle::NotConfirmed(Confirmation::NoOtherSequencer),
        Obstacle::OtherAddress { id: "a".into(), address: "x:1".into() },
        Obstacle::UnusableAddress { id: "a".into(), reason: String::new() },
        Obstacle::UnusableAddress { id: "b".into(), reason: String::new() },
        Obstacle::ServerUnreachable { id: "a".into(), reason: NoResponse::InvalidResponse },
        Obstacle::WrongServer { id: "a".into(), other: "b".into() },
        Obstacle::NotReady { id: "a".into(), problem: String::new() },
        Obstacle::CallFailed { method: "", cause: MemberCallError::Unknown },
        Obstacle::CallFailed { method: "", cause: MemberCallError::AddressUnreachable },
        Obstacle::TransferFailed { target: "a".into(), leader: "b".into() },
        Obstacle::MovedBack { target: "a".into(), leader: "b".into() },
    ];
    let variants = [
        Obstacle::UncertainIdentity, Obstacle::LastPeer, Obstacle::Unsafe, Obstacle::NoStandby,
        Obstacle::NotAMember, Obstacle::NotAVoter, Obstacle::AlreadyAVoter, Obstacle::AddressInUse,
        Obstacle::AddressOfLeader, Obstacle::ServerRpcUnknown, Obstacle::OtherCluster,
        Obstacle::Unmanaged, Obstacle::UnmanagedLeader,
        Obstacle::OtherFollower, Obstacle::EmptyVoter, Obstacle::OpNodeNotVisible,
        Obstacle::NotJoined, Obstacle::ListedAsNonvoter, Obstacle::BlocksNotPropagating,
        Obstacle::NoFollowerAtHead, Obstacle::TransferInProgress, Obstacle::GossipUndecided,
    ];
    obstacles.extend(variants.map(|variant| variant("a".into())));
    obstacles
}

fn replay_obstacles() -> Vec<replay::Obstacle> {
    use replay::Obstacle;

    vec![
        Obstacle::NoBlocks,
        Obstacle::BlocksMissing(BlockRange { first: 1, last: 2 }),
        Obstacle::OtherBranch { number: 1 },
        Obstacle::RolledBack { head: 2, last: 1 },
        Obstacle::CorruptBlock { number: 1 },
        Obstacle::NewerFormat,
        Obstacle::NotImported { number: 1 },
        Obstacle::ClientDown(NoResponse::InvalidResponse),
        Obstacle::BlockTooLarge {
            number: 1,
            limit: SizeLimit::OpNode,
        },
        Obstacle::BlockTooLarge {
            number: 1,
            limit: SizeLimit::Gateway,
        },
        Obstacle::ClientStateMissing { head: 1 },
        Obstacle::OpNodeStarting,
        Obstacle::OpNodeWithoutHead,
        Obstacle::ClientSyncing,
        Obstacle::ClientAhead {
            client: 2,
            op_node: 1,
        },
        Obstacle::OpNodeDown(NoResponse::InvalidResponse),
        Obstacle::AdminApiMissing,
        Obstacle::OpNodeAhead {
            client: 1,
            op_node: 2,
        },
        Obstacle::OpNodeSequencing,
        Obstacle::ForeignCluster(Box::new(ForeignCluster {
            selected_network: None,
            listed: Vec::new(),
            network: None,
            members: Vec::new(),
            entries: Vec::new(),
        })),
        Obstacle::MembersUnknown,
        Obstacle::MemberUnreachable { server: "a".into() },
        Obstacle::MemberUnmanaged { server: "a".into() },
        Obstacle::ConductorPaused { server: "a".into() },
        Obstacle::LeaderOverride { server: "a".into() },
        Obstacle::OpNodeUnknown { server: "a".into() },
        Obstacle::OtherSequencer { server: "a".into() },
        Obstacle::ChainForked,
        Obstacle::LaterBlock {
            server: "a".into(),
            head: 1,
        },
        Obstacle::NotConfirmed,
        Obstacle::OperatorTookOver,
        Obstacle::BlocksDropped,
        Obstacle::TooManyAttempts,
    ]
}

#[test]
fn member_hints_name_only_flags_of_the_running_subcommand() {
    let obstacles = member_obstacles();
    assert_eq!(
        BTreeSet::from_iter(obstacles.iter().map(member::Obstacle::id)),
        documented_reasons(include_str!("../../../docs/reference/member.md"))
    );

    assert_flags_are_accepted("member list", NO_LEADER_HINT);
    let remove = Request::Remove {
        id: "a".into(),
        may_be_absent: false,
    };
    for (line, request) in [
        ("member add a=a:50050", Request::Add(voter("a"))),
        (
            "member set-address a=a:50050",
            Request::SetAddress(voter("a")),
        ),
        ("member remove a", remove),
        ("member transfer", Request::Transfer(None)),
        ("member transfer a", Request::Transfer(Some("a".into()))),
        ("member drain a", Request::Drain("a".into())),
    ] {
        for obstacle in &obstacles {
            assert_flags_are_accepted(line, &obstacle.hint(&request));
        }
    }
}

#[test]
fn replay_hints_name_only_flags_of_the_running_mode() {
    let obstacles = replay_obstacles();
    assert_eq!(
        BTreeSet::from_iter(obstacles.iter().map(replay::Obstacle::id)),
        documented_reasons(include_str!("../../../docs/reference/replay.md"))
    );

    let line = "replay --node-rpc URL --execution-rpc URL";
    for obstacle in obstacles {
        assert_flags_are_accepted(line, &obstacle.hint());
        // The watcher never asks for a confirmation.
        if obstacle != replay::Obstacle::NotConfirmed {
            assert_flags_are_accepted(&format!("{line} --watch"), &obstacle.hint());
        }
    }
}
