//! Tests of the requests that a run sends before and after a call.

use super::*;
use crate::status::tests::mock_cluster::{LONG_TIMEOUT, MockCluster, repeat_until};

/// Passes a run to `test` whose requests go to `mock`.
fn with_connected_run(mock: &MockCluster, task: &Task, test: impl FnOnce(&mut Run<'_>)) {
    with_run(task, |run| {
        *run.connection = mock.connect();
        test(run);
    });
}

/// Passes a run to `test` that has just transferred leadership from a to b, at block [`HEAD`].
fn after_transfer(test: impl FnOnce(&mut Run<'_>, &MockCluster)) {
    let mock = MockCluster::start();
    mock.state().leader = 1;
    with_connected_run(&mock, &task(transfer("b")), |run| {
        assert_eq!(advance(run, &visible()), "continue");
        run.known_members.clone_from(&mock.state().members);
        test(run, &mock);
    });
}

/// Watches the takeover, and returns whether leadership has been moved back to a.
fn watch(run: &mut Run<'_>, time_left: Duration) -> bool {
    run.takeover_deadline = Some(Instant::now() + time_left);
    run.watch_takeover();
    run.pending.as_ref().unwrap().is_transfer_to("a")
}

#[test]
fn leadership_returns_at_the_deadline_even_if_the_target_looks_healthy() {
    after_transfer(|run, _| repeat_until(|| watch(run, Duration::ZERO)));
}

#[test]
fn leadership_returns_before_the_deadline_if_the_halt_is_certain() {
    after_transfer(|run, mock| {
        mock.state().is_sequencer_stopped = true;
        repeat_until(|| watch(run, LONG_TIMEOUT));
    });
}

#[test]
fn leadership_stays_if_a_block_appears_after_the_last_observation() {
    after_transfer(|run, mock| {
        mock.state().blocks_per_query = 1;
        assert!(!watch(run, Duration::ZERO));
    });
}

#[test]
fn leadership_of_another_cluster_is_not_moved() {
    after_transfer(|run, _| {
        run.known_members = vec![voter("x")];
        assert!(!watch(run, Duration::ZERO));
    });
}

#[test]
fn only_a_block_of_the_target_completes_the_takeover() {
    after_transfer(|run, mock| {
        mock.state().blocks_per_query = 1;
        mock.state().leader = 0;
        assert!(!watch(run, LONG_TIMEOUT));
        assert_eq!(run.pending.as_ref().unwrap().new_block, None);

        mock.state().leader = 1;
        repeat_until(|| {
            assert!(!watch(run, LONG_TIMEOUT));
            run.pending.as_ref().unwrap().new_block.is_some()
        });
    });
}

#[test]
fn blocks_between_the_observation_and_the_transfer_do_not_count_for_the_target() {
    let mock = MockCluster::start();
    mock.state().head = HEAD + 5;
    let mut cluster = mock.observations();
    cluster.0.chain.block_time = Some(Duration::from_millis(200));
    with_connected_run(&mock, &task(transfer("b")), |run| {
        assert_eq!(advance(run, &cluster), "continue");
        let baseline = &run.pending.as_ref().unwrap().baseline;
        for (number, expected) in [(HEAD + 6, None), (HEAD + 7, Some(HEAD + 7))] {
            let later = led_by_b(visible(), number);
            let new_block = evaluate(&later, |situation| baseline.find_new_block(situation));
            assert_eq!(new_block, expected);
        }
    });
}

#[test]
fn concurrent_change_is_ruled_out_only_by_the_version_and_the_members() {
    let mock = MockCluster::start();
    for (missing_method, version, is_unchecked) in [
        (None, 7, false),
        (Some("conductor_removeServer"), 0, true),
        (Some("conductor_clusterMembership"), 7, true),
    ] {
        mock.state().missing_method = missing_method;
        with_connected_run(&mock, &task(remove("c")), |run| {
            send(
                run,
                &mock.observations(),
                MemberCall::Remove { id: "c".into() },
            );
            assert_eq!(run.report.calls[0].version, version);
            let unchecked = &run.report.unchecked;
            assert_eq!(
                unchecked.contains(&Unchecked::ConcurrentChange),
                is_unchecked
            );
        });
    }
}

#[test]
fn call_fails_if_the_members_have_changed_since_the_observation() {
    let mock = MockCluster::start();
    let cluster = mock.observations();
    mock.state().members.remove(1);
    with_connected_run(&mock, &task(remove("c")), |run| {
        send(run, &cluster, MemberCall::Remove { id: "c".into() });
        let error = MemberCallError::VersionChanged { latest: 7 };
        assert_eq!(run.report.calls[0].result, Some(Err(error)));
    });
}

#[test]
fn retries_for_an_unreachable_address_share_one_wait() {
    let mock = MockCluster::start();
    with_connected_run(&mock, &task(Request::Add(voter("d"))), |run| {
        let marker = Instant::now() + WAIT;
        run.step_started = marker;
        send(run, &mock.observations(), add_nonvoter_call(voter("d")));
        assert_eq!(run.report.calls[0].result, Some(Err(AddressUnreachable)));
        assert_eq!(run.step_started, marker);

        send(
            run,
            &mock.observations(),
            MemberCall::Remove { id: "c".into() },
        );
        assert_ne!(run.step_started, marker);
    });
}

#[test]
fn url_of_an_op_node_causes_one_more_observation_before_the_decision() {
    let mock = MockCluster::start();
    let mut task = task(transfer("b"));
    task.is_dry_run = true;
    task.urls.op_node = Some(mock.addresses[1].clone());
    with_connected_run(&mock, &task, |run| {
        assert_eq!(advance(run, &mock.observations()), "continue");
        assert_eq!(run.report.calls, []);
        assert_eq!(advance(run, &mock.observations()), "done");
    });
}

#[test]
fn url_of_a_server_is_observed_only_if_it_leads_to_this_cluster() {
    let mock = MockCluster::start();
    let cluster = mock.observations();
    let mut task = task(Request::Add(mock.state().members[1].clone()));
    task.urls.conductor = Some(mock.addresses[1].clone());
    for (origin, expected) in [(&cluster, true), (&Cluster::with_voters(&["b"]), false)] {
        let candidate = Candidate {
            response: origin.0.server("b").unwrap().conductor.clone(),
            ..Candidate::unknown()
        };
        with_connected_run(&mock, &task, |run| {
            let is_attached = evaluate(&cluster, |situation| {
                run.attach(situation, Some(&candidate))
            });
            assert_eq!(is_attached, expected);
        });
    }
}
