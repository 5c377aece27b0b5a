//! Tests of the rules about time, on samples that are built without sockets or a clock.

use std::time::Duration;

use super::{Awaited, Decision, Goal, PeriodSource, Sample, Timeline, Wait};
use crate::status::classify::classify;
use crate::status::cluster_status::State;
use crate::status::observation::{Backend, ChainProgress, LogRelation, NoResponse, PortState};
use crate::status::problem::Problem;
use crate::status::tests::builder::{ALL, Cluster, HEAD, NOW};

/// The outcome of a check.
#[derive(Debug)]
struct Outcome {
    state: State,
    problem_ids: Vec<&'static str>,
    seconds: f64,
    awaited: Vec<Awaited>,
}

/// Checks a cluster five times a second. `cluster_at` returns it at a number of seconds, with its
/// heads as of second 0. The heads of all op-nodes but those in `stuck` then advance every 2 s.
fn check(goal: Goal, stuck: &[&str], cluster_at: impl Fn(f64) -> Cluster) -> Outcome {
    let mut timeline = Timeline::new(goal, Duration::from_secs(5));
    let mut awaited = Vec::new();
    for tick in 0..2_000_u32 {
        let seconds = f64::from(tick) / 5.0;
        let Cluster(mut observations) = cluster_at(seconds);
        for server in &mut observations.servers {
            if let Backend::Responding(op_node) = &mut server.op_node {
                op_node.clock = Some(NOW + i64::from(tick / 5));
                if !stuck.contains(&server.id.as_str()) {
                    op_node.unsafe_head.number += u64::from(tick / 10);
                    op_node.unsafe_head.timestamp += i64::from(tick / 10 * 2);
                }
            }
        }
        let mut sample = Sample {
            observations,
            taken_at: Duration::from_millis(200) * tick,
            has_open_requests: false,
        };
        if let Decision::SampleAgain(reason) = timeline.record(&mut sample) {
            awaited.push(reason);
            continue;
        }
        let status = classify(&sample.observations);
        return Outcome {
            state: status.state,
            problem_ids: status.problems.iter().map(Problem::id).collect(),
            seconds,
            awaited,
        };
    }
    panic!("the check does not end");
}

fn wait(seconds: u64) -> Goal {
    Goal {
        wait: Some(Wait {
            time_left: Duration::from_secs(seconds),
            healthy_for: None,
        }),
        ..Goal::default()
    }
}

/// Returns a healthy cluster, in which c is unhealthy if `is_unhealthy`.
fn c_unhealthy_if(is_unhealthy: bool) -> Cluster {
    Cluster::healthy().unhealthy(if is_unhealthy { &["c"] } else { &[] })
}

#[test]
fn one_sample_suffices_for_a_healthy_cluster() {
    let outcome = check(Goal::default(), &[], |_| Cluster::healthy());
    assert_eq!((outcome.state, outcome.awaited), (State::Healthy, vec![]));
}

#[test]
fn problem_and_recovery_must_each_outlast_a_failover() {
    let lasting = check(Goal::default(), &[], |_| c_unhealthy_if(true));
    assert_eq!(lasting.state, State::Degraded);
    assert!(lasting.seconds > 5.0, "{lasting:?}");

    let passing = check(Goal::default(), &[], |at| c_unhealthy_if(at < 3.0));
    assert_eq!(passing.state, State::Healthy);
    assert!(passing.seconds >= 8.0, "{passing:?}");
}

#[test]
fn recurring_problem_is_reported() {
    let outcome = check(Goal::default(), &[], |at| c_unhealthy_if(at % 4.0 < 2.0));
    assert_eq!(outcome.problem_ids, ["server_unhealthy"]);
}

#[test]
fn recurring_problem_is_not_hidden_by_a_lasting_one() {
    for period in [3.0, 4.0, 5.0] {
        let outcome = check(Goal::default(), &[], |at| {
            c_unhealthy_if(at % period < 1.5).paused(&["b"])
        });
        assert_eq!(
            outcome.problem_ids,
            ["conductor_paused", "server_unhealthy"]
        );
    }
}

#[test]
fn lost_request_decides_nothing() {
    for lost_at in 0..50 {
        let outcome = check(Goal::default(), &[], |at| {
            let cluster = Cluster::healthy().unreachable("c");
            if (at * 5.0 - f64::from(lost_at)).abs() < 0.5 {
                cluster.silent("b", NoResponse::HttpStatus(502), PortState::Unknown)
            } else {
                cluster
            }
        });
        assert_eq!(outcome.state, State::Degraded, "{lost_at}");
    }
}

#[test]
fn lost_request_does_not_hide_a_lagging_op_node() {
    let outcome = check(Goal::default(), &[], |at| {
        let cluster = Cluster::healthy().with_members_file().behind("c", 9);
        if at > 0.5 {
            return cluster;
        }
        cluster.server("c", |server| {
            server.op_node = Backend::Reachable;
            server.op_node_rpc_failure = Some(NoResponse::HttpStatus(502));
        })
    });
    assert_eq!(outcome.problem_ids, ["op_node_behind"]);
}

#[test]
fn frequent_short_outages_are_not_ignored() {
    let outcome = check(wait(5), &[], |at| {
        if at % 2.0 < 0.9 {
            Cluster::healthy().silent("c", NoResponse::HttpStatus(502), PortState::Unknown)
        } else {
            Cluster::healthy()
        }
    });
    assert_eq!(outcome.state, State::Degraded);
}

#[test]
fn sequencer_that_keeps_restarting_is_not_an_external_one() {
    for period in [3.0, 3.5, 4.0, 5.0] {
        let outcome = check(Goal::default(), &[], |at| {
            Cluster::healthy()
                .with_members_file()
                .unreachable("c")
                .sequencing("a", Some(at % period < 0.5))
        });
        assert!(
            !outcome.problem_ids.contains(&"external_sequencer"),
            "{outcome:?}"
        );
    }
}

#[test]
fn open_request_delays_the_verdict() {
    let mut timeline = Timeline::new(Goal::default(), Duration::from_secs(5));
    for (has_open_requests, expected) in [
        (true, Decision::SampleAgain(Awaited::Evidence)),
        (false, Decision::Passed),
    ] {
        let mut sample = Sample {
            observations: Cluster::healthy().0,
            taken_at: Duration::ZERO,
            has_open_requests,
        };
        assert_eq!(timeline.record(&mut sample), expected);
    }
}

#[test]
fn halt_that_begins_during_a_check_is_awaited() {
    let outcome = check(Goal::default(), &ALL, |at| {
        // The head rises until second 10, while a problem comes and goes.
        let block_count = (1..=5)
            .filter(|block| f64::from(*block) * 2.0 <= at)
            .count();
        c_unhealthy_if(at % 4.0 < 2.0).op_node("a", |op_node| {
            op_node.unsafe_head.number += u64::try_from(block_count).unwrap();
            op_node.unsafe_head.timestamp += 2 * i64::try_from(block_count).unwrap();
        })
    });
    assert_eq!(outcome.state, State::Halted);
}

#[test]
fn end_of_a_catch_up_is_no_fault() {
    let outcome = check(Goal::default(), &[], |at| {
        // The chain makes up 10 s in the first 5 s, and the health checks notice at second 7.
        let delay = (1..=5).filter(|second| f64::from(*second) > at).count();
        c_unhealthy_if(at < 7.0).op_node("a", |op_node| {
            op_node.unsafe_head.number -= u64::try_from(delay).unwrap();
            op_node.unsafe_head.timestamp -= 2 * i64::try_from(delay).unwrap();
        })
    });
    assert_eq!(outcome.state, State::Healthy, "{outcome:?}");
}

#[test]
fn wait_outlasts_the_health_of_a_server_that_has_just_started() {
    let outcome = check(wait(10), &[], |at| c_unhealthy_if(at > 11.0));
    assert_eq!(outcome.problem_ids, ["server_unhealthy"]);
}

#[test]
fn healthy_period_may_end_after_the_deadline() {
    let on_host = Cluster::healthy().on_host("a").local("a", |local| {
        local.log = None;
        local.health_check.interval_seconds = Some(2);
        local.health_check.unsafe_interval_seconds = Some(40);
    });
    for (cluster, seconds, source) in [
        (Cluster::healthy(), 30.0, PeriodSource::Assumed),
        (on_host, 42.0, PeriodSource::HealthCheck),
    ] {
        let outcome = check(wait(1), &[], |_| cluster.clone());
        assert_eq!((outcome.state, outcome.seconds), (State::Healthy, seconds));
        assert!(
            matches!(outcome.awaited[0], Awaited::HealthyPeriod(period) if period.source == source)
        );
    }
}

#[test]
fn healthy_period_must_begin_before_the_deadline() {
    let cluster_at = |at| c_unhealthy_if((20.0..22.0).contains(&at));
    assert_eq!(
        check(wait(5), &[], cluster_at).problem_ids,
        ["intermittent_problem"]
    );
    let outcome = check(wait(60), &[], cluster_at);
    assert_eq!((outcome.state, outcome.seconds), (State::Healthy, 52.0));
}

#[test]
fn even_a_short_wait_outlasts_the_pause_between_attempts_to_replicate() {
    let quick_health_check = Cluster::healthy().on_host("a").local("a", |local| {
        local.log = None;
        local.health_check.interval_seconds = Some(1);
        local.health_check.unsafe_interval_seconds = Some(3);
    });
    for cluster in [Cluster::healthy().with_members_file(), quick_health_check] {
        let outcome = check(wait(1), &[], |_| cluster.clone());
        assert_eq!((outcome.state, outcome.seconds), (State::Healthy, 11.0));
    }
}

#[test]
fn wait_needs_a_new_block_on_every_visible_op_node() {
    let cluster = Cluster::healthy().with_members_file();
    let mut goal = wait(60);
    goal.wait.as_mut().unwrap().healthy_for = Some(Duration::ZERO);
    let following = check(goal, &[], |_| cluster.clone());
    assert_eq!((following.state, following.seconds), (State::Healthy, 2.0));

    let stuck = check(goal, &["c"], |_| cluster.clone());
    assert_eq!(stuck.problem_ids, ["op_node_behind"]);
}

#[test]
fn standby_passes_only_if_it_is_allowed_and_keeps_getting_blocks() {
    let standby = Cluster::healthy()
        .with_members_file()
        .paused(&ALL)
        .sequencing("a", Some(false));
    let goal = Goal {
        allows_standby: true,
        ..wait(60)
    };
    let outcome = check(goal, &[], |_| standby.clone());
    assert_eq!(outcome.state, State::Standby);
    assert!(goal.accepts(outcome.state) && !wait(60).accepts(outcome.state));

    let after_last_block = check(goal, &ALL, |at| {
        ALL.iter().fold(standby.clone(), |cluster, id| {
            cluster.op_node(id, |op_node| {
                op_node.unsafe_head.number = HEAD + u64::from(at > 0.0);
            })
        })
    });
    assert_eq!(after_last_block.state, State::Halted);
}

#[test]
fn wait_demands_a_new_block_only_of_followers_and_only_after_genesis() {
    let wait = Wait {
        time_left: Duration::ZERO,
        healthy_for: Some(Duration::ZERO),
    };
    let cluster = Cluster::healthy().with_members_file();
    let stuck_follower = cluster.clone().behind("c", 1);
    let before_genesis = ChainProgress::BeforeGenesis {
        starts_in_seconds: 60,
    };
    for (cluster, expected) in [
        (stuck_follower.clone(), Some(Awaited::NewBlock)),
        (stuck_follower.progress(before_genesis), None),
        (cluster.behind("a", 1), None),
    ] {
        let awaited = wait.missing_proof(&cluster.0, Some(HEAD - 1), Duration::ZERO);
        assert_eq!(awaited, expected);
    }
}

#[test]
fn growing_log_disproves_a_halt_only_within_the_stall_window() {
    for (growth_seconds, state, problem_ids) in [
        (100, State::Unknown, &[][..]),
        (6, State::Halted, &["raft_ahead_of_chain", "chain_halted"]),
    ] {
        let outcome = check(Goal::default(), &ALL, |at| {
            let seconds = Duration::from_secs_f64(at).as_secs().min(growth_seconds);
            Cluster::healthy().on_host("a").behind("a", 20).log(
                "a",
                Some(HEAD + seconds / 2),
                LogRelation::Ahead,
            )
        });
        assert_eq!(
            (outcome.state, &outcome.problem_ids[..]),
            (state, problem_ids)
        );
    }
}
