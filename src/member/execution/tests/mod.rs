//! Tests of a run, on observations that are built in memory.

mod requests;

use super::*;
use crate::member::obstacle::RUN_STATUS;
use crate::member::tests::{
    drain, evaluate, led_by_b, remove, standby_site, transfer, transfer_call, visible,
};
use crate::rpc::MemberCallError::{
    AddressUnreachable, NotLeader, RateLimited, TransferInProgress, TransferTimeout, Unknown,
};
use crate::status::observation::{ChainProgress, NoResponse};
use crate::status::observe::{NamedCluster, StatusTimeouts};
use crate::status::tests::builder::{Cluster, HEAD, voter};

const WAIT: Duration = Duration::from_secs(3600);

fn task(request: Request) -> Task {
    Task {
        request,
        urls: ServerUrls::default(),
        voting: ListedVoting::default(),
        allowed: Vec::new(),
        is_confirmed: false,
        is_dry_run: false,
        wait: WAIT,
    }
}

/// Passes a new run to `test`. A [`Cluster`] has no routes, so calls are recorded but not sent.
fn with_run(task: &Task, test: impl FnOnce(&mut Run<'_>)) {
    test(&mut Run {
        connection: &mut Connection::new(NamedCluster::default(), StatusTimeouts::default()),
        task,
        on_event: &mut |_| {},
        request: task.request.clone(),
        report: Report::default(),
        is_attached: false,
        known_members: Vec::new(),
        pending: None,
        gossip: None,
        slow_targets: Vec::new(),
        takeover_deadline: None,
        recheck_at: None,
        step_started: Instant::now(),
    });
}

fn advance(run: &mut Run<'_>, cluster: &Cluster) -> &'static str {
    match run.advance(&cluster.0) {
        Ok(Progress::Done) => "done",
        Ok(Progress::Continue) => "continue",
        Ok(Progress::Wait(_)) => "wait",
        Err(obstacle) => obstacle.id(),
    }
}

fn send(run: &mut Run<'_>, cluster: &Cluster, call: MemberCall) {
    evaluate(cluster, |situation| {
        run.send(situation, call, Purpose::Request);
    });
}

fn add_nonvoter_call(Server { id, address, .. }: Server) -> MemberCall {
    MemberCall::AddNonvoter { id, address }
}

fn record(result: Result<(), MemberCallError>) -> CallRecord {
    CallRecord {
        leader: "a".to_owned(),
        call: transfer_call("b"),
        version: 0,
        result: Some(result),
    }
}

/// Returns a cluster whose leader `id` has produced two blocks, which a has received.
fn taken_over_by(id: &str) -> Cluster {
    let mut cluster = visible().leader(Some(id));
    for server in ["a", id] {
        cluster = cluster.op_node(server, |op_node| {
            op_node.is_sequencing = Some(server == id);
            op_node.has_advanced = true;
            op_node.unsafe_head.number = HEAD + 2;
        });
    }
    cluster
}

#[test]
fn accepted_transfer_succeeds_only_if_the_right_leader_produces_blocks() {
    let halted_on_c = visible().halted().leader(Some("c"));
    for (request, after, expected) in [
        (Request::Transfer(None), taken_over_by("b"), "done"),
        (transfer("b"), led_by_b(visible(), HEAD), "wait"),
        (transfer("b"), visible(), "wait"),
        (transfer("b"), taken_over_by("c"), "transfer_failed"),
        (drain("a"), taken_over_by("c"), "done"),
        (drain("a"), taken_over_by("a"), "transfer_failed"),
        (drain("a"), halted_on_c, "not_producing"),
        (
            drain("a"),
            Cluster::with_voters(&["x"]),
            "uncertain_identity",
        ),
    ] {
        with_run(&task(request), |run| {
            assert_eq!(advance(run, &visible()), "continue");
            run.pending.as_mut().unwrap().record.result = Some(Ok(()));
            if expected == "done" {
                // The cluster is observed again after the gossip check.
                assert_eq!(advance(run, &after), "continue");
            }
            assert_eq!(advance(run, &after), expected, "{:?}", run.request);
            assert_eq!(run.report.calls, [record(Err(Unknown))]);
        });
    }
}

#[test]
fn transfer_is_repeated_only_if_it_had_no_effect() {
    for (error, leader, expected, call_count) in [
        (RateLimited, "a", "continue", 2),
        (TransferTimeout, "a", "transfer_failed", 1),
        (Unknown, "a", "transfer_failed", 1),
        (TransferInProgress, "a", "transfer_in_progress", 1),
        (TransferTimeout, "b", "continue", 1),
        (TransferTimeout, "c", "transfer_failed", 1),
    ] {
        with_run(&task(drain("a")), |run| {
            advance(run, &visible());
            run.pending.as_mut().unwrap().record = record(Err(error));
            assert_eq!(advance(run, &taken_over_by(leader)), expected, "{error:?}");
            assert_eq!(run.report.calls.len(), call_count, "{error:?}");
        });
    }
}

#[test]
fn return_without_a_response_is_not_repeated() {
    with_run(&task(drain("a")), |run| {
        advance(run, &visible());
        assert!(run.takeover_deadline.take().is_some());

        let halted_on_b = visible().halted().leader(Some("b"));
        assert_eq!(advance(run, &halted_on_b), "continue");
        assert_eq!(run.report.calls[1].call, transfer_call("a"));
        assert_eq!(run.takeover_deadline, None);
        assert_eq!(advance(run, &halted_on_b), "transfer_failed");
        assert_eq!(advance(run, &taken_over_by("c")), "transfer_failed");
        assert_eq!(advance(run, &taken_over_by("a")), "moved_back");
    });
}

#[test]
fn leadership_does_not_return_once_the_target_has_produced_a_block() {
    with_run(&task(transfer("b")), |run| {
        advance(run, &visible());
        run.pending.as_mut().unwrap().new_block = Some(HEAD + 1);
        assert_eq!(
            advance(run, &visible().halted().leader(Some("b"))),
            "not_producing"
        );
    });
}

#[test]
fn waived_gossip_is_unchecked_unless_it_was_confirmed_for_the_current_leader() {
    let mut task = task(drain("c"));
    task.allowed = vec![Risk::LastPeer];
    for (watched_leader, propagation, expected) in [
        ("a", Propagation::Confirmed, vec![]),
        ("a", Propagation::Unknown, vec![Unchecked::Propagation]),
        ("b", Propagation::Confirmed, vec![Unchecked::Propagation]),
    ] {
        with_run(&task, |run| {
            run.gossip = Some(GossipResult {
                leader: watched_leader.to_owned(),
                propagation,
            });
            assert_eq!(advance(run, &visible()), "done");
            assert_eq!(
                run.report.unchecked,
                [expected, vec![Unchecked::DiskSpeed]].concat()
            );
        });
    }
}

#[test]
fn transfer_on_a_standby_site_awaits_no_block() {
    with_run(&task(transfer("b")), |run| {
        advance(run, &standby_site());
        assert_eq!(run.takeover_deadline, None);
        assert_eq!(advance(run, &standby_site().leader(Some("b"))), "done");
    });
}

#[test]
fn dry_run_addresses_the_removal_of_a_leader_to_its_successor() {
    let mut task = task(remove("a"));
    task.is_dry_run = true;
    with_run(&task, |run| {
        assert_eq!(advance(run, &visible()), "done");
        let leaders = Vec::from_iter(run.report.calls.iter().map(|call| &call.leader));
        assert_eq!(leaders, ["a", "b"]);
    });
}

#[test]
fn call_is_tried_three_times_unless_its_error_passes_with_time() {
    for (cause, count, wait, may_retry) in [
        (NotLeader, 2, Duration::ZERO, true),
        (NotLeader, 3, WAIT, false),
        (AddressUnreachable, 3, WAIT, true),
        (RateLimited, 3, WAIT, true),
        (AddressUnreachable, 1, Duration::ZERO, false),
    ] {
        let mut task = task(transfer("b"));
        task.wait = wait;
        with_run(&task, |run| {
            run.report.calls = vec![record(Err(cause)); count];
            let result = run.check_attempts(&transfer_call("b"));
            assert_eq!(result.is_ok(), may_retry, "{count} times {cause:?}");
        });
    }
}

#[test]
fn addition_is_checked_again_if_the_server_has_only_just_become_reachable() {
    for (cause, is_checked_again) in [(AddressUnreachable, true), (NotLeader, false)] {
        with_run(&task(Request::Add(voter("d"))), |run| {
            run.report.calls = vec![record(Err(cause))];
            send(run, &visible(), add_nonvoter_call(voter("d")));
            // The test need not wait for that time.
            run.recheck_at = run.recheck_at.map(|_| Instant::now());
            let mut is_done = || {
                let progress =
                    evaluate(&visible(), |situation| run.take_step(situation, Step::Done));
                matches!(progress, Ok(Progress::Done))
            };
            assert_eq!([is_done(), is_done()], [!is_checked_again, true]);
        });
    }
}

#[test]
fn only_an_obstacle_that_can_pass_is_awaited() {
    let add = task(Request::Add(voter("d")));
    let mut dry_run = add.clone();
    dry_run.is_dry_run = true;
    let down = Obstacle::ServerUnreachable {
        id: "d".to_owned(),
        reason: NoResponse::Refused,
    };
    let importing = Obstacle::LacksLeaderHead {
        id: "d".to_owned(),
        number: HEAD,
    };
    for (task, call_count, obstacle, is_awaited) in [
        (&add, 0, Obstacle::NoLeader, false),
        (&add, 1, Obstacle::NoLeader, true),
        (&add, 0, Obstacle::OtherFollower("d".into()), true),
        (&add, 0, down.clone(), true),
        (&dry_run, 0, down.clone(), false),
        (&dry_run, 0, Obstacle::ServerRpcUnknown("d".into()), false),
        (&task(transfer("d")), 0, down, false),
        (&task(transfer("d")), 0, importing, true),
    ] {
        with_run(task, |run| {
            run.report.calls = vec![record(Ok(())); call_count];
            let max_wait = run.max_wait_for(&obstacle);
            assert_eq!(!max_wait.is_zero(), is_awaited, "{obstacle:?}");
        });
    }
}

#[test]
fn result_is_unknown_if_a_call_may_have_an_unseen_effect() {
    let failed = Obstacle::CallFailed {
        method: transfer_call("b").method(),
        cause: NotLeader,
    };
    for (obstacle, results, expected) in [
        (Obstacle::NoLeader, vec![], false),
        (Obstacle::NoLeader, vec![Ok(())], true),
        (failed.clone(), vec![Err(NotLeader)], false),
        (failed, vec![Err(Unknown), Err(NotLeader)], true),
        (Obstacle::NotProducing, vec![Err(Unknown)], true),
        (Obstacle::NotProducing, vec![Err(Unknown), Ok(())], false),
    ] {
        let report = Report {
            obstacle: Some(obstacle),
            calls: results.into_iter().map(record).collect(),
            ..Report::default()
        };
        assert_eq!(report.is_unknown(), expected, "{report:?}");
    }
}

#[test]
fn halt_after_a_call_leads_to_status_unless_the_obstacle_can_be_overruled() {
    for (is_halted, call_count, obstacle, expected) in [
        (true, 1, Obstacle::SeveralClusters, true),
        (true, 0, Obstacle::SeveralClusters, false),
        (false, 1, Obstacle::SeveralClusters, false),
        (true, 1, Obstacle::LastPeer("a".into()), false),
    ] {
        let report = Report {
            is_halted,
            obstacle: Some(obstacle),
            calls: vec![record(Ok(())); call_count],
            ..Report::default()
        };
        let hint = report.hint(&drain("a")).unwrap();
        assert_eq!(hint == RUN_STATUS, expected, "{report:?}");
    }
}

#[test]
fn running_server_is_removed_only_after_a_confirmation() {
    for (is_confirmed, expected, call_count) in [(false, "not_confirmed", 0), (true, "continue", 1)]
    {
        let mut task = task(remove("c"));
        task.is_confirmed = is_confirmed;
        with_run(&task, |run| {
            assert_eq!(advance(run, &visible()), expected);
            assert_eq!(run.report.calls.len(), call_count);
        });
    }
}

#[test]
fn unknown_production_is_listed_unless_the_call_undoes_a_transfer() {
    for (progress, purpose, expected) in [
        (ChainProgress::Unknown, Purpose::Request, true),
        (ChainProgress::Unknown, Purpose::Return, false),
        (ChainProgress::Advancing, Purpose::Request, false),
        (ChainProgress::Stalled, Purpose::Request, false),
    ] {
        with_run(&task(transfer("b")), |run| {
            evaluate(&visible().progress(progress), |situation| {
                run.send(situation, transfer_call("b"), purpose);
            });
            let is_listed = run.report.unchecked.contains(&Unchecked::Production);
            assert_eq!(is_listed, expected, "{progress:?}");
        });
    }
}

#[test]
fn target_gets_three_block_times_within_limits() {
    for (block_seconds, takeover_seconds) in [(1, 5), (2, 6), (12, 36), (60, 36)] {
        let mut cluster = visible();
        cluster.0.chain.block_time = Some(Duration::from_secs(block_seconds));
        with_run(&task(transfer("b")), |run| {
            let takeover_time = Duration::from_secs(takeover_seconds);
            // These bounds hold however long the call takes.
            let earliest = Instant::now() + takeover_time;
            send(run, &cluster, transfer_call("b"));
            let latest = Instant::now() + takeover_time;
            assert!((earliest..=latest).contains(&run.takeover_deadline.unwrap()));
        });
    }
}

#[test]
fn new_address_identifies_the_cluster_only_if_it_is_that_of_the_leader() {
    let at_new_address = Cluster::with_voters(&["new"]);
    for (id, expected) in [("a", true), ("b", false)] {
        let entry = Server {
            id: id.to_owned(),
            ..voter("new")
        };
        with_run(&task(Request::SetAddress(entry.clone())), |run| {
            send(run, &visible(), add_nonvoter_call(entry));
            assert_eq!(run.is_same_cluster(&at_new_address.0), expected);
        });
    }
}
