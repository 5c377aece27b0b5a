//! Tests of the decisions, on observations that are built in memory.

use super::effect::Baseline;
use super::situation::QuorumChange::{AddVoter, Disconnect, RemoveVoter};
use super::situation::{Situation, Step};
use super::*;
use crate::raft::Suffrage;
use crate::rpc::MemberCall;
use crate::status::observation::{
    Backend, ChainProgress, ClientSync, ConductorObservation, Identity, LogRelation, NoResponse,
};
use crate::status::observe::Candidate;
use crate::status::problem::{Problem, ProblemCause};
use crate::status::tests::builder::{ALL, Cluster, HEAD, NOW, block, ids, voter};

/// Returns the methods of the remaining calls, or else the id of the obstacle.
fn decide_with(
    cluster: &Cluster,
    request: &Request,
    candidate: Option<&Candidate>,
    allowed: &[Risk],
) -> String {
    let status = cluster.status();
    let step = Situation::new(&cluster.0, &status, allowed)
        .and_then(|situation| situation.decide(request, candidate));
    match step {
        Ok(Step::Done) => "done".to_owned(),
        Ok(Step::Send(calls, confirmation)) => {
            let mut words = Vec::from_iter(calls.iter().map(|call| &call.method()[10..]));
            words.extend(confirmation.map(|_| "if confirmed"));
            words.join(" ")
        }
        Ok(Step::Wait(obstacle)) => format!("wait: {}", obstacle.id()),
        Err(obstacle) => obstacle.id().to_owned(),
    }
}

fn decide(cluster: &Cluster, request: &Request) -> String {
    decide_with(cluster, request, None, &[])
}

pub(super) fn visible() -> Cluster {
    Cluster::healthy().with_members_file()
}

pub(super) fn remove(id: &str) -> Request {
    Request::Remove {
        id: id.to_owned(),
        may_be_absent: false,
    }
}

pub(super) fn transfer(id: &str) -> Request {
    Request::Transfer(Some(id.to_owned()))
}

pub(super) fn drain(id: &str) -> Request {
    Request::Drain(id.to_owned())
}

fn candidate(response: ConductorObservation) -> Candidate {
    Candidate {
        response: Ok(response),
        has_op_node_url: true,
        ..Candidate::unknown()
    }
}

fn response_of(cluster: &Cluster, id: &str) -> ConductorObservation {
    cluster.0.server(id).unwrap().conductor.clone().unwrap()
}

/// Returns a cluster with the nonvoter d.
fn with_nonvoter() -> Cluster {
    let mut cluster = Cluster::with_voters(&["a", "b", "c", "d"]).with_members_file();
    for server in &mut cluster.0.servers {
        server.conductor.as_mut().unwrap().members[3].suffrage = Suffrage::Nonvoter;
    }
    cluster.server("d", |server| {
        server.member.as_mut().unwrap().suffrage = Suffrage::Nonvoter;
    })
}

#[test]
fn only_the_dead_voter_can_be_removed_or_drained_while_it_is_down() {
    let down = visible().down("c");
    assert_eq!(decide(&down, &remove("c")), "removeServer");
    assert_eq!(decide(&down, &drain("c")), "done");
    for id in ["a", "b"] {
        assert_eq!(decide(&down, &remove(id)), "quorum_lost");
        assert_eq!(decide(&down, &drain(id)), "quorum_lost");
    }

    let unseen = visible().unreachable("c");
    assert_eq!(decide(&unseen, &remove("b")), "quorum_unproven");
    assert_eq!(
        decide_with(&unseen, &remove("b"), None, &[Risk::QuorumUnproven]),
        "removeServer if confirmed"
    );
    assert_eq!(decide(&visible().leader(None), &remove("c")), "no_leader");
    assert_eq!(decide(&visible(), &remove("x")), "not_a_member");
}

#[test]
fn voter_that_cannot_write_does_not_count_for_the_quorum() {
    let on_host = visible().on_host("c");
    let full = on_host
        .clone()
        .local("c", |local| local.is_disk_full = true);
    let behind = on_host
        .clone()
        .log("c", Some(HEAD - 9), LogRelation::Behind);
    for cluster in [&full, &behind] {
        assert_eq!(decide(cluster, &drain("b")), "quorum_unproven");
        assert_eq!(decide(cluster, &remove("b")), "quorum_unproven");
        assert_eq!(decide(cluster, &drain("c")), "done");
        assert_eq!(decide(cluster, &remove("c")), "removeServer if confirmed");
    }

    let refusal = evaluate(&full, |situation| situation.decide(&drain("b"), None)).unwrap_err();
    assert!(
        refusal
            .to_string()
            .contains(&full.status().problems[0].to_string()),
        "{refusal}"
    );
    assert!(!refusal.hint(&drain("b")).contains("--allow"));

    let catching_up = behind.server("c", |server| server.has_log_grown = true);
    for cluster in [catching_up, on_host.paused(&["c"])] {
        assert_eq!(decide(&cluster, &drain("b")), "done");
    }
}

#[test]
fn response_of_a_server_with_an_assumed_id_may_be_that_of_the_removed_one() {
    let cluster = visible()
        .unreachable("c")
        .server("b", |server| server.identity = Identity::Assumed)
        .server("c", |server| server.identity = Identity::Assumed);
    assert_eq!(decide(&cluster, &remove("c")), "quorum_unproven");
}

#[test]
fn leader_hands_over_before_it_is_removed_or_drained() {
    assert_eq!(
        decide(&visible(), &remove("a")),
        "transferLeaderToServer removeServer if confirmed"
    );
    assert_eq!(decide(&visible(), &drain("a")), "transferLeaderToServer");
    assert_eq!(decide(&visible(), &drain("b")), "done");
    assert_eq!(
        decide(&visible().unhealthy(&["c"]), &drain("b")),
        "last_peer"
    );
    let syncing =
        Cluster::healthy().server("c", |server| server.client_sync = ClientSync::BehindChain);
    for cluster in [syncing, visible().behind("b", 9).behind("c", 9)] {
        assert_eq!(decide(&cluster, &drain("b")), "last_peer");
    }
    assert_eq!(decide(&visible().halted(), &drain("b")), "not_producing");
}

#[test]
fn transfer_needs_a_visible_voter_that_can_sequence() {
    assert_eq!(decide(&visible(), &transfer("b")), "transferLeaderToServer");
    assert_eq!(decide(&visible(), &transfer("a")), "done");
    assert_eq!(decide(&with_nonvoter(), &transfer("d")), "not_a_voter");
    assert_eq!(
        decide(&visible().paused(&["b"]), &transfer("b")),
        "not_ready"
    );
    let behind = visible().behind("b", 20).behind("c", 20);
    assert_eq!(decide(&behind, &Request::Transfer(None)), "no_standby");
    assert_eq!(
        decide_with(&behind, &transfer("b"), None, &[Risk::NotReady]),
        "unsafe"
    );
    assert_eq!(decide(&visible().paused(&["a"]), &transfer("b")), "unsafe");

    let proxied = Cluster::healthy();
    assert_eq!(decide(&proxied, &transfer("b")), "transferLeaderToServer");
    let hidden = proxied.server("b", |server| server.client_sync = ClientSync::Unknown);
    assert_eq!(decide(&hidden, &transfer("b")), "op_node_not_visible");
    assert_eq!(
        decide_with(&hidden, &transfer("b"), None, &[Risk::OpNodeNotVisible]),
        "transferLeaderToServer"
    );
}

#[test]
fn transfer_in_a_halt_needs_a_confirmation_unless_all_are_paused() {
    let halted = Cluster::healthy().halted();
    let mostly_hidden = halted
        .clone()
        .paused(&["a"])
        .unreachable("b")
        .unreachable("c");
    assert_eq!(decide(&mostly_hidden, &transfer("a")), "not_producing");
    assert_eq!(
        decide(&halted, &transfer("b")),
        "transferLeaderToServer if confirmed"
    );
    assert_eq!(decide(&halted, &transfer("a")), "not_producing");
    assert_eq!(
        decide(&halted.paused(&ALL), &transfer("b")),
        "transferLeaderToServer"
    );
}

#[test]
fn only_an_empty_server_or_one_of_this_cluster_is_added() {
    let cluster = visible();
    let add = |entry: Server, candidate: &Candidate| {
        decide_with(&cluster, &Request::Add(entry), Some(candidate), &[])
    };
    let empty = candidate(ConductorObservation::default());
    assert_eq!(
        add(voter("d"), &empty),
        "addServerAsNonvoter addServerAsVoter"
    );
    assert_eq!(add(voter("c"), &empty), "empty_voter");
    assert_eq!(add(voter("d"), &Candidate::unknown()), "server_rpc_unknown");
    let at_b = Server {
        address: "B:50050".to_owned(),
        ..voter("d")
    };
    assert_eq!(add(at_b, &empty), "address_in_use");

    for id in ["c", "d"] {
        let bootstrapped = response_of(&Cluster::with_voters(&[id]), id);
        assert_eq!(add(voter(id), &candidate(bootstrapped)), "other_cluster");
    }
    for id in ["a", "b"] {
        assert_eq!(
            add(voter("d"), &candidate(response_of(&cluster, id))),
            "wrong_server"
        );
    }
    assert_eq!(
        add(voter("b"), &candidate(response_of(&cluster, "b"))),
        "done"
    );

    let misnamed = Candidate {
        local_id: Some("e".to_owned()),
        ..empty.clone()
    };
    assert_eq!(add(voter("d"), &misnamed), "wrong_server");
    let without_op_node = Candidate {
        has_op_node_url: false,
        ..empty
    };
    assert_eq!(add(voter("d"), &without_op_node), "op_node_not_visible");
}

#[test]
fn nonvoter_is_promoted_once_it_has_the_log_and_could_take_over() {
    let promote = |cluster: Cluster| {
        let candidate = candidate(response_of(&cluster, "d"));
        decide_with(&cluster, &Request::Add(voter("d")), Some(&candidate), &[])
    };
    assert_eq!(promote(with_nonvoter()), "addServerAsVoter");
    assert_eq!(promote(with_nonvoter().behind("d", 20)), "wait: not_ready");
    assert_eq!(promote(with_nonvoter().paused(&["d"])), "wait: not_ready");
    assert_eq!(
        promote(with_nonvoter().unhealthy(&["d"])),
        "wait: not_ready"
    );
    let syncing =
        with_nonvoter().server("d", |server| server.client_sync = ClientSync::BehindOpNode);
    assert_eq!(promote(syncing), "wait: not_ready");
    let empty = with_nonvoter().conductors(&["d"], |response| response.members.clear());
    assert_eq!(promote(empty), "wait: not_joined");
    let standby = with_nonvoter().sequencing("a", Some(false)).paused(&ALL);
    assert_eq!(promote(standby.clone()), "unsafe");
    assert_eq!(promote(standby.paused(&["d"])), "addServerAsVoter");
}

#[test]
fn address_of_a_voter_that_the_quorum_needs_is_not_changed() {
    let request = Request::SetAddress(Server {
        address: "new:50050".to_owned(),
        ..voter("b")
    });
    let moved = candidate(response_of(&visible(), "b"));
    let change = |cluster| decide_with(&cluster, &request, Some(&moved), &[]);
    assert_eq!(change(visible()), "addServerAsNonvoter");
    assert_eq!(change(visible().down("c")), "quorum_unproven");
}

#[test]
fn new_address_must_be_one_that_other_servers_can_reach() {
    let cluster = visible();
    let move_to = |id: &str, address: &str, announced: Option<&str>| {
        let entry = Server {
            address: address.to_owned(),
            ..voter(id)
        };
        let candidate = Candidate {
            announced_address: announced.map(str::to_owned),
            ..candidate(response_of(&cluster, id))
        };
        decide_with(&cluster, &Request::SetAddress(entry), Some(&candidate), &[])
    };
    assert_eq!(move_to("b", "0.0.0.0:50050", None), "unusable_address");
    assert_eq!(move_to("a", "new:1", Some("a:50050")), "address_of_leader");
    assert_eq!(move_to("a", "new:1", Some("new:1")), "addServerAsNonvoter");
}

#[test]
fn only_voter_gets_no_other_address_than_it_announces() {
    let cluster = Cluster::with_voters(&["a"]).with_members_file();
    let mut itself = candidate(response_of(&cluster, "a"));
    itself.announced_address = Some("new:50050".to_owned());
    let request = Request::SetAddress(Server {
        address: "typo:50050".to_owned(),
        ..voter("a")
    });
    assert_eq!(
        decide_with(&cluster, &request, Some(&itself), &[]),
        "address_of_leader"
    );
}

#[test]
fn only_voter_is_told_from_a_namesake_that_has_bootstrapped_itself() {
    let cluster = Cluster::with_voters(&["a"]).with_members_file();
    let moved = Server {
        address: "new:50050".to_owned(),
        ..voter("a")
    };
    let itself = candidate(response_of(&cluster, "a"));
    let namesake = candidate(ConductorObservation {
        members: vec![moved.clone()],
        ..response_of(&cluster, "a")
    });
    for (request, expected) in [
        (Request::Add(voter("a")), "done"),
        (Request::Add(moved.clone()), "other_address"),
        (Request::SetAddress(moved), "addServerAsNonvoter"),
    ] {
        assert_eq!(
            decide_with(&cluster, &request, Some(&itself), &[]),
            expected
        );
        assert_eq!(
            decide_with(&cluster, &request, Some(&namesake), &[]),
            "wrong_server"
        );
    }
}

#[test]
fn sequencer_of_a_migration_is_neither_drained_nor_made_the_leader() {
    let migration = visible()
        .paused(&ALL)
        .sequencing("a", Some(false))
        .sequencing("b", Some(true));
    assert_eq!(decide(&migration, &drain("b")), "unsafe");
    assert_eq!(decide(&migration, &transfer("b")), "unsafe");
    assert_eq!(decide(&migration, &drain("c")), "done");
}

#[test]
fn hidden_op_node_of_a_paused_cluster_may_be_the_sequencer() {
    let may_sequence = |cluster: Cluster| {
        let status = cluster.status();
        let situation = Situation::new(&cluster.0, &status, &[]).unwrap();
        situation.may_sequence_unseen(situation.member("b").unwrap())
    };
    let paused = |cluster: Cluster| cluster.paused(&ALL).sequencing("a", Some(false));
    assert!(may_sequence(paused(Cluster::healthy())));
    assert!(!may_sequence(paused(visible())));
    assert!(!may_sequence(Cluster::healthy()));
}

#[test]
fn urls_that_lead_elsewhere_are_refused() {
    let mixed = Cluster::healthy().server("b", |server| {
        server.conductor = Err(NoResponse::OtherCluster);
        server.rpc.is_derived = false;
    });
    assert_eq!(decide(&mixed, &remove("c")), "uncertain_identity");
    assert_eq!(decide(&mixed, &remove("b")), "removeServer");

    let swapped = visible().server("c", |server| server.has_wrong_url = true);
    let other = candidate(response_of(&swapped, "b"));
    let request = Request::Add(voter("c"));
    assert_eq!(
        decide_with(&swapped, &request, Some(&other), &[]),
        "wrong_server"
    );
}

#[test]
fn member_in_another_cluster_is_only_a_failed_voter_unless_a_bare_url_leads_to_it() {
    let cluster = Cluster::with_voters(&["a", "b", "c", "d", "e"]);
    let listed = cluster
        .clone()
        .server("b", |server| server.is_listed = true);
    let local = cluster.clone().on_host("b");
    for (cluster, is_derived) in [(cluster, true), (listed, false), (local, false)] {
        let cluster = cluster.server("b", |server| {
            server.conductor = Err(NoResponse::OtherCluster);
            server.rpc.is_derived = is_derived;
        });
        assert_eq!(decide(&cluster, &remove("e")), "removeServer if confirmed");
    }
}

#[test]
fn refusal_describes_the_problem_of_the_server() {
    let cluster = visible().paused(&["a"]);
    let status = cluster.status();
    let situation = Situation::new(&cluster.0, &status, &[]).unwrap();
    let Err(obstacle) = situation.decide(&transfer("b"), None) else {
        panic!("the paused leader would keep its sequencer");
    };
    assert!(
        obstacle
            .to_string()
            .contains(&status.problems[0].to_string()),
        "{obstacle}"
    );
}

pub(super) fn evaluate<T>(cluster: &Cluster, question: impl FnOnce(&Situation<'_>) -> T) -> T {
    question(&Situation::new(&cluster.0, &cluster.status(), &[]).unwrap())
}

pub(super) fn transfer_call(id: &str) -> MemberCall {
    MemberCall::Transfer {
        id: id.to_owned(),
        address: voter(id).address,
    }
}

#[test]
fn transfer_chooses_the_standby_with_the_latest_l1_head_and_the_leaders_block() {
    let older_l1 = visible().op_node("b", |op_node| op_node.l1_head = Some(block(HEAD - 1)));
    let without_head = visible().server("b", |server| server.missing_leader_head = Some(HEAD));
    assert_eq!(decide(&without_head, &transfer("b")), "not_ready");
    for cluster in [older_l1, without_head] {
        let call = evaluate(&cluster, |situation| situation.plan_any_transfer().ok());
        assert_eq!(call, Some(transfer_call("c")));
    }
}

/// Returns the chain as it was when a, at block [`HEAD`], passed leadership on.
fn baseline() -> Baseline {
    evaluate(&visible(), |situation| Baseline::new(situation, Some(HEAD)))
}

/// Returns `cluster` after a transfer to b, whose head has just risen to the block `number`.
pub(super) fn led_by_b(cluster: Cluster, number: u64) -> Cluster {
    let cluster = cluster.leader(Some("b")).sequencing("a", Some(false));
    cluster.op_node("b", |op_node| {
        op_node.is_sequencing = Some(true);
        op_node.has_advanced = true;
        op_node.unsafe_head.number = number;
        op_node.unsafe_head.timestamp += 2 * i64::try_from(number - HEAD).unwrap();
    })
}

#[test]
fn active_sequencer_has_produced_no_block_while_the_chain_is_halted() {
    let stalled = visible().halted().sequencing("a", Some(true));
    for (cluster, expected) in [(visible(), Some(HEAD)), (stalled, None)] {
        evaluate(&cluster, |situation| {
            assert_eq!(situation.produced_block(), expected);
        });
    }
}

#[test]
fn blocks_of_the_former_leader_do_not_count_for_the_new_one() {
    for (number, expected) in [(HEAD, None), (HEAD + 1, None), (HEAD + 2, Some(HEAD + 2))] {
        let cluster = led_by_b(visible(), number);
        assert_eq!(
            evaluate(&cluster, |situation| baseline().find_new_block(situation)),
            expected
        );
    }
}

#[test]
fn leadership_returns_before_status_confirms_the_halt_unless_that_is_unsafe() {
    for (cluster, expected) in [
        (led_by_b(visible(), HEAD), Some(transfer_call("a"))),
        (
            led_by_b(visible(), HEAD).unhealthy(&ALL),
            Some(transfer_call("a")),
        ),
        (led_by_b(visible(), HEAD + 1), None),
        (led_by_b(visible(), HEAD).paused(&["a"]), None),
        (led_by_b(visible(), HEAD).sequencing("c", Some(true)), None),
    ] {
        let cluster = cluster.progress(ChainProgress::Undecided);
        assert_eq!(
            evaluate(&cluster, |situation| baseline().plan_return(situation, "a")),
            expected
        );
    }
}

#[test]
fn fault_tolerance_after_a_removal_counts_the_ready_voters() {
    let four = Cluster::with_voters(&["a", "b", "c", "d"]).with_members_file();
    for (cluster, id, expected) in [
        (visible(), "c", 0),
        (four.clone(), "a", 1),
        (four.clone().down("d"), "d", 1),
        (four.down("d"), "c", 0),
    ] {
        assert_eq!(
            evaluate(&cluster, |situation| situation.fault_tolerance_without(id)),
            Some(expected)
        );
    }
}

pub(super) fn standby_site() -> Cluster {
    visible().paused(&ALL).sequencing("a", Some(false))
}

fn five_voters() -> Cluster {
    Cluster::with_voters(&["a", "b", "c", "d", "e"]).with_members_file()
}

fn with_identity(cluster: Cluster, id: &str, identity: Identity) -> Cluster {
    cluster.server(id, |server| server.identity = identity)
}

fn with_wrong_url(id: &str) -> Cluster {
    visible().server(id, |server| server.has_wrong_url = true)
}

fn set_address(id: &str) -> Request {
    Request::SetAddress(Server {
        address: "new:50050".to_owned(),
        ..voter(id)
    })
}

#[test]
fn voter_counts_for_the_quorum_only_if_it_is_seen_to_follow_the_leader() {
    for lost in [
        visible().conductors(&["c"], |response| response.leader_id = None),
        visible().conductors(&["c"], |response| response.members.clear()),
        visible().conductors(&["c"], |response| response.is_stopped = Some(true)),
        visible().server("c", |server| server.conductor = Err(NoResponse::OwnCluster)),
    ] {
        assert_eq!(decide(&lost, &remove("b")), "quorum_lost");
    }
    for hidden in [
        visible().overridden("c"),
        with_wrong_url("c"),
        with_identity(visible(), "c", Identity::Guessed),
    ] {
        assert_eq!(decide(&hidden, &remove("b")), "quorum_unproven");
    }
}

#[test]
fn assumed_id_costs_no_vote_unless_a_swap_could_hide_a_failure() {
    let assumed_b = with_identity(visible(), "b", Identity::Assumed);
    for cluster in [
        assumed_b.clone().unreachable("c"),
        with_identity(assumed_b, "c", Identity::Assumed),
        with_identity(visible().unreachable("c"), "c", Identity::Assumed),
    ] {
        assert_eq!(decide(&cluster, &drain("c")), "done");
    }
}

#[test]
fn quorum_is_that_of_the_membership_after_the_change() {
    let four = Cluster::with_voters(&["a", "b", "c", "d"]).down("b");
    let weak = five_voters().down("b").down("c").unreachable("d");
    let lost = Err(Obstacle::QuorumLost {
        reachable: 2,
        required: 3,
    });
    for (cluster, id, change, expected) in [
        (visible().down("b"), "d", AddVoter, Ok(())),
        (visible().down("b").down("c"), "d", AddVoter, lost.clone()),
        (four.clone(), "d", RemoveVoter, Ok(())),
        (four, "d", Disconnect, lost.clone()),
        (weak, "e", Disconnect, lost),
    ] {
        let result = evaluate(&cluster, |situation| situation.check_quorum(id, change));
        assert_eq!(result, expected, "{change:?}");
    }
}

#[test]
fn transfer_needs_the_identity_of_the_leader_and_of_the_target() {
    for cluster in [
        with_wrong_url("a"),
        with_wrong_url("b"),
        with_identity(visible(), "a", Identity::Guessed),
        with_identity(visible(), "b", Identity::Assumed),
    ] {
        assert_eq!(decide(&cluster, &transfer("b")), "uncertain_identity");
    }
}

#[test]
fn paused_target_must_be_in_contact_with_the_leader() {
    let cluster = standby_site().conductors(&["b"], |response| response.leader_id = None);
    assert_eq!(decide(&cluster, &transfer("b")), "not_ready");
}

#[test]
fn refusal_of_any_transfer_is_that_of_the_best_standby() {
    let cluster = Cluster::healthy()
        .paused(&["b"])
        .server("c", |server| server.client_sync = ClientSync::Unknown);
    assert_eq!(
        decide(&cluster, &Request::Transfer(None)),
        "op_node_not_visible"
    );
}

#[test]
fn drain_needs_a_leader_that_keeps_its_role_and_a_peer() {
    let unhealthy = five_voters().unhealthy(&["a"]);
    assert_eq!(decide(&unhealthy, &drain("b")), "unsafe");
    assert_eq!(decide(&unhealthy.paused(&["a"]), &drain("b")), "done");
    let syncing = visible().server("c", |server| server.client_sync = ClientSync::BehindOpNode);
    assert_eq!(decide(&syncing, &drain("b")), "last_peer");
    assert_eq!(decide(&standby_site().unhealthy(&ALL), &drain("b")), "done");
}

#[test]
fn entry_of_a_member_changes_only_if_that_is_safe() {
    let demote = Request::Add(Server {
        suffrage: Suffrage::Nonvoter,
        ..voter("b")
    });
    let keep_address = Request::SetAddress(Server {
        address: "B:50050".to_owned(),
        ..voter("b")
    });
    let cut_off = visible().conductors(&["b"], |response| response.leader_id = None);
    let forked = with_nonvoter().forked("c");
    let hidden = with_nonvoter().server("d", |server| server.op_node = Backend::NotVisible);
    for (cluster, request, expected) in [
        (visible(), demote, "already_a_voter"),
        (visible(), keep_address.clone(), "done"),
        (cut_off, keep_address, "wait: not_joined"),
        (forked.clone(), set_address("b"), "unsafe"),
        (forked, set_address("d"), "addServerAsNonvoter"),
        (visible(), set_address("a"), "address_of_leader"),
        (
            hidden,
            Request::Add(voter("d")),
            "wait: op_node_not_visible",
        ),
    ] {
        let itself = candidate(response_of(&cluster, request.id().unwrap()));
        let decision = decide_with(&cluster, &request, Some(&itself), &[]);
        assert_eq!(decision, expected, "{request:?}");
    }
}

#[test]
fn server_with_state_must_share_a_member_and_name_no_foreign_leader() {
    let namesake = Server {
        address: "elsewhere:50050".to_owned(),
        ..voter("a")
    };
    for (known, leader_id, expected) in [
        (voter("a"), None, "addServerAsNonvoter addServerAsVoter"),
        (voter("a"), Some("x"), "other_cluster"),
        (namesake, None, "other_cluster"),
    ] {
        let former = candidate(ConductorObservation {
            members: vec![known, voter("d")],
            leader_id: leader_id.map(str::to_owned),
            ..ConductorObservation::default()
        });
        let decision = decide_with(&visible(), &Request::Add(voter("d")), Some(&former), &[]);
        assert_eq!(decision, expected);
    }
}

#[test]
fn command_is_printed_only_if_it_would_find_the_server() {
    let listed = with_nonvoter().server("d", |server| server.is_listed = true);
    let misnamed = listed
        .clone()
        .server("d", |server| server.listed_as = Some("x".to_owned()));
    for (cluster, expected) in [
        (listed, true),
        (with_nonvoter().on_host("d"), true),
        (misnamed, false),
        (with_nonvoter(), false),
    ] {
        let request = Request::Add(voter("d"));
        assert_eq!(
            is_accepted(&request, &cluster.0, &cluster.status()),
            expected
        );
    }
}

#[test]
fn first_new_block_is_the_child_of_the_head_on_which_the_leader_started() {
    let mut baseline = baseline();
    for (number, expected) in [(HEAD, None), (HEAD + 3, Some(HEAD + 1))] {
        evaluate(&led_by_b(visible(), number), |situation| {
            baseline.record(situation);
            assert_eq!(baseline.find_new_block(situation), expected);
        });
    }
}

#[test]
fn new_leader_is_not_blamed_for_a_halt_or_a_lag_from_before_the_transfer() {
    let lagging = visible().behind("a", 20).behind("c", 20);
    let after_lag = evaluate(&lagging, |situation| Baseline::new(situation, Some(HEAD)));
    let after_halt = evaluate(&visible(), |situation| Baseline::new(situation, None));
    assert_eq!(after_lag.witness_ids, ["b"]);
    assert!(after_halt.witness_ids.is_empty());
    evaluate(&visible().halted().leader(Some("b")), |situation| {
        assert_eq!(after_halt.plan_return(situation, "a"), None);
    });
}

#[test]
fn sound_target_is_not_ready_if_another_server_blocks_every_failover() {
    let cluster = with_wrong_url("c");
    assert_eq!(decide(&cluster, &transfer("b")), "not_ready");
    assert_eq!(
        decide_with(&cluster, &transfer("b"), None, &[Risk::NotReady]),
        "transferLeaderToServer"
    );
}

#[test]
fn refusal_prefers_the_servers_own_problem_and_then_one_that_blocks_a_failover() {
    let cluster = visible();
    let mut status = cluster.status();
    for (cause, id) in [
        (ProblemCause::ServerDown, "c"),
        (ProblemCause::NoUnsafeHead, "a"),
        (ProblemCause::ConductorPaused, "b"),
    ] {
        let problem = Problem {
            cause,
            servers: ids(&[id]),
        };
        let expected = problem.to_string();
        status.problems.push(problem);
        let situation = Situation::new(&cluster.0, &status, &[]).unwrap();
        assert_eq!(
            situation.describe_problem(situation.member("b").unwrap()),
            expected
        );
    }
}

#[test]
fn hint_names_only_the_flags_and_commands_that_apply_to_the_request() {
    let add = Request::Add(voter("d"));
    let absent = Obstacle::NotAMember("d".to_owned());
    let without_url = Obstacle::ServerRpcUnknown("d".to_owned());
    let unusable = Obstacle::UnusableAddress {
        id: "d".to_owned(),
        reason: String::new(),
    };
    for (obstacle, request, name, expected) in [
        (&absent, remove("d"), "--if-present", true),
        (&absent, drain("d"), "--if-present", false),
        (&without_url, add.clone(), "--server-rpc", true),
        (&without_url, set_address("d"), "--server-rpc", true),
        (&without_url, transfer("d"), "--server-rpc", false),
        (&without_url, transfer("d"), "--members", true),
        (&unusable, add, "member set-address", false),
        (
            &unusable,
            Request::Add(voter("e")),
            "member set-address",
            true,
        ),
    ] {
        let hint = obstacle.hint(&request);
        assert_eq!(hint.contains(name), expected, "{request:?}: {hint}");
    }
}

#[test]
fn target_may_wait_up_to_ten_seconds_for_the_time_of_the_head() {
    for (lead, expected) in [(-3, 0), (7, 7), (10, 10), (11, 0)] {
        let cluster = visible().op_node("b", |op_node| op_node.clock = Some(NOW - lead));
        let status = cluster.status();
        let situation = Situation::new(&cluster.0, &status, &[]).unwrap();
        assert_eq!(situation.clock_delay("b").as_secs(), expected);
    }
}

#[test]
fn servers_that_all_advertise_loopback_can_be_drained() {
    let cluster = visible().advertising_loopback(&ALL);
    for id in ALL {
        assert_eq!(decide(&cluster, &drain(id)), decide(&visible(), &drain(id)));
        let forecast = DrainForecast::new(id, &cluster.0, &cluster.status());
        assert_eq!(forecast, Some(DrainForecast::Succeeds));
    }
}
