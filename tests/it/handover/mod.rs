//! `handover` against op-nodes and op-conductors that fail at any call: two never sequence, and one goes on wherever that can
//! be known.

mod world;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::handover::{
    Cause, Done, Error, Limits, Nodes, Step, Watcher, hand_over, look,
};
use op_conductor_init::head::Endpoint;
use serde_json::Value;

use crate::common::command::{command, run};
use crate::schemas::assert_form;
pub(crate) use world::World;
use world::{Broken, Call, Fault, State, Who};

/// Where a call may hang. What is expected then doesn't depend on how many others come too late.
const TIMEOUT: Duration = Duration::from_millis(2_000);
/// Where each call is answered, however busy the machine is.
const PATIENCE: Duration = Duration::from_secs(60);
const LIMITS: Limits = Limits {
    takeover: PATIENCE,
    health: PATIENCE,
};
/// Both ways.
const WAYS: [Who; 2] = [Who::Leader, Who::Single];

/// Ends a handover at its nth step: as a signal does, or as a kill.
struct Ends {
    at: usize,
    is_killed: bool,
    steps: AtomicUsize,
}

impl Ends {
    const fn never() -> Ends {
        Ends {
            at: usize::MAX,
            is_killed: false,
            steps: AtomicUsize::new(0),
        }
    }
}

impl Watcher for Ends {
    fn step(&self, _: &Step) {
        let steps = self.steps.fetch_add(1, Ordering::Relaxed) + 1;
        assert!(!(self.is_killed && steps == self.at), "killed");
    }

    fn is_interrupted(&self) -> bool {
        !self.is_killed && self.steps.load(Ordering::Relaxed) >= self.at
    }
}

/// A world in which everything is ready for this way.
fn ready(to: Who) -> World {
    World::with(|state| {
        let is_cluster = to == Who::Single;
        state.active = [!is_cluster, is_cluster];
        (state.paused, state.has_head) = ([!is_cluster; 2], is_cluster);
    })
}

fn other(to: Who) -> Who {
    if to == Who::Leader {
        Who::Single
    } else {
        Who::Leader
    }
}

/// Each call has `timeout`, and the new sequencer `takeover`.
fn attempt(world: &World, to: Who, timeout: Duration, takeover: Duration) -> Result<Done, Error> {
    hand_over(
        &world.nodes(to, timeout),
        Limits {
            takeover,
            health: takeover,
        },
        &Ends::never(),
    )
}

/// Where a call hangs.
fn handed_over(world: &World, to: Who) -> Result<Done, Error> {
    attempt(world, to, TIMEOUT, TIMEOUT)
}

/// Where all works.
fn patiently(world: &World, to: Who) -> Result<Done, Error> {
    attempt(world, to, PATIENCE, PATIENCE)
}

/// Whatever came before, the next call finishes it.
fn finishes(world: &World, to: Who, case: &str) {
    let done = patiently(world, to);
    assert!(done.is_ok(), "{case}: the next call: {:?}", done.err());
    assert_eq!(world.active(), [to], "{case}");
    let state = world.state.lock().unwrap();
    assert_eq!(
        state.paused,
        [to == Who::Single; 2],
        "{case}: op-conductors decide in a cluster, and only there"
    );
    assert_ne!(
        state.old_paused,
        Some(false),
        "{case}: the old cluster stays paused"
    );
    assert!(!state.had_two, "{case}: two sequenced");
}

#[test]
fn sequencing_moves_there_and_back() {
    for to in WAYS {
        let world = ready(to);
        finishes(&world, to, "ready");
        finishes(&world, other(to), "the way back");
        finishes(&world, other(to), "a second time");
    }
}

/// Each call of a handover that works, failing in each way.
fn breakages(to: Who, ready: fn(Who) -> World) -> Vec<Broken> {
    let world = ready(to);
    patiently(&world, to).unwrap();
    let calls: BTreeSet<Call> = world.state.lock().unwrap().calls.iter().cloned().collect();
    let (mut found, has_two_clusters) = (Vec::new(), calls.iter().any(|call| call.1 == Who::Old));
    for call in calls {
        let changes = [
            "admin_stopSequencer",
            "admin_startSequencer",
            "conductor_pause",
            "conductor_resume",
        ]
        .contains(&call.2.as_str());
        // Questions to the others fail in the same way without a second cluster.
        if has_two_clusters && !changes && call.1 != Who::Old {
            continue;
        }
        for fault in [Fault::Refused, Fault::Gateway, Fault::Cut, Fault::Hang] {
            let broken = |is_done, for_good| Broken {
                call: call.clone(),
                fault,
                is_done,
                for_good,
            };
            match (changes, fault) {
                (_, Fault::Refused) => found.push(broken(false, false)),
                (true, _) => found.extend([
                    broken(false, false),
                    broken(true, false),
                    broken(true, true),
                ]),
                (false, Fault::Hang) => found.extend([broken(false, false), broken(false, true)]),
                (false, _) => {}
            }
        }
    }
    found
}

fn survives(to: Who, ready: fn(Who) -> World, broken: &Broken) {
    let case = format!("to {to:?}, {broken:?}");
    let world = ready(to);
    world.state.lock().unwrap().broken = Some(broken.clone());
    // Only who hangs is given up for its silence; on a busy machine others are silent then too.
    let hangs = broken.fault == Fault::Hang;
    let outcome = attempt(
        &world,
        to,
        if hangs { TIMEOUT } else { PATIENCE },
        TIMEOUT * 2,
    );
    let (active, had_two) = (world.active(), world.state.lock().unwrap().had_two);
    let case = format!(
        "{case}: {:?}",
        outcome.as_ref().err().map(ToString::to_string)
    );
    assert!(!had_two, "{case}: two sequenced");
    match &outcome {
        Ok(_) | Err(Error::Paused { .. }) => assert_eq!(active, [to], "{case}"),
        Err(Error::Unclear { .. } | Error::Halted { .. } | Error::Stuck { .. }) => {
            assert!(
                broken.for_good || hangs,
                "{case}: it could have been known who sequences"
            );
        }
        Err(_) => assert_eq!(active, [other(to)], "{case}"),
    }
    world.heal();
    finishes(&world, to, &case);
}

/// They spend most of their time waiting.
fn all_survive(to: Who, ready: fn(Who) -> World) {
    let (broken, next) = (breakages(to, ready), AtomicUsize::new(0));
    assert!(broken.len() > 60, "the calls are found: {}", broken.len());
    std::thread::scope(|scope| {
        for _ in 0..20 {
            scope.spawn(|| {
                while let Some(broken) = broken.get(next.fetch_add(1, Ordering::Relaxed)) {
                    survives(to, ready, broken);
                }
            });
        }
    });
}

#[test]
fn whichever_call_fails_two_never_sequence_and_one_goes_on() {
    all_survive(Who::Leader, ready);
}

#[test]
fn on_the_way_back_too() {
    all_survive(Who::Single, ready);
}

#[test]
fn between_two_clusters_too() {
    all_survive(Who::Leader, |_| World::of_two_clusters());
}

#[test]
fn after_a_signal_the_old_sequencer_goes_on_and_after_a_kill_the_next_call_finishes() {
    std::thread::scope(|scope| {
        for (to, at, is_killed) in WAYS
            .into_iter()
            .flat_map(|to| (0..8).flat_map(move |at| [(to, at, true), (to, at, false)]))
        {
            scope.spawn(move || {
                let world = ready(to);
                let watcher = Ends {
                    at,
                    is_killed,
                    steps: AtomicUsize::new(0),
                };
                let run = || hand_over(&world.nodes(to, PATIENCE), LIMITS, &watcher);
                let case = format!("to {to:?}, step {at}, killed {is_killed}");
                match catch_unwind(AssertUnwindSafe(run)) {
                    Ok(Err(error)) => {
                        let sequences = if matches!(error, Error::Paused { .. }) {
                            to
                        } else {
                            other(to)
                        };
                        assert_eq!(world.active(), [sequences], "{case}: {error}");
                    }
                    Ok(Ok(_)) => assert_eq!(world.active(), [to], "{case}"),
                    Err(_) => assert!(is_killed, "{case}"),
                }
                finishes(&world, to, &case);
            });
        }
    });
}

#[test]
fn two_calls_at_a_time_start_one_sequencer() {
    let world = World::new();
    std::thread::scope(|scope| {
        let calls = [0, 1].map(|_| scope.spawn(|| patiently(&world, Who::Leader)));
        let done = calls.map(|call| call.join().unwrap().is_ok());
        assert!(done.contains(&true), "one of them does it");
    });
    assert_eq!(world.active(), [Who::Leader]);
    assert!(!world.state.lock().unwrap().had_two);
}

#[test]
fn what_could_fail_is_refused_before_anything_changes() {
    type Change = fn(&mut State);
    type IsExpected = fn(&Error) -> bool;
    let cases: [(IsExpected, &str, Change); 9] = [
        (
            |error| matches!(error, Error::OtherChain { .. }),
            "URL",
            |state| state.conductors_genesis = 9,
        ),
        (
            |error| matches!(error, Error::NoClient { .. }),
            "--execution.rpc",
            |state| state.client_error = Some("401 Unauthorized"),
        ),
        (
            |error| matches!(error, Error::NoStart { .. }),
            "--conductor.rpc",
            |state| state.has_no_conductor = true,
        ),
        (
            |error| matches!(error, Error::NotLeader { leader, .. } if leader == "c"),
            "conductor_transferLeaderToServer",
            |state| state.is_led_elsewhere = true,
        ),
        (
            |error| matches!(error, Error::BothActive { .. }),
            "admin_stopSequencer",
            |state| state.active = [true; 2],
        ),
        (
            |error| matches!(error, Error::Unhealthy { .. }),
            "conductor_sequencerHealthy",
            |state| state.healthy[1] = false,
        ),
        (
            |error| matches!(error, Error::Kept { cause, .. } if matches!(**cause, Cause::NoBlock { .. })),
            "`handover`",
            |state| state.stuck = Some(Who::Single),
        ),
        (
            |error| matches!(error, Error::OtherSequencer),
            "--from",
            |state| (state.active, state.other_sequences) = ([false; 2], true),
        ),
        (
            |error| matches!(error, Error::Kept { cause, .. } if matches!(**cause, Cause::Behind { .. })),
            "p2p",
            |state| state.is_behind = true,
        ),
    ];
    for (is_expected, hint, change) in cases {
        let world = World::with(change);
        let before = world.active();
        let error = attempt(&world, Who::Leader, PATIENCE, TIMEOUT).unwrap_err();
        assert!(is_expected(&error), "{error:?}");
        assert!(
            error.hint().unwrap().contains(hint),
            "{error}: {:?}",
            error.hint()
        );
        assert_eq!(world.active(), before, "{error}");
        let calls = &world.state.lock().unwrap().calls;
        assert!(
            calls
                .iter()
                .all(|(_, _, method)| !method.starts_with("admin_st")),
            "{error}: {calls:?}"
        );
    }
}

#[test]
fn one_server_is_not_taken_for_two_however_its_url_is_spelled() {
    let world = World::new();
    let flags = flags(&world);
    let refused = |at: usize, same: usize, spelled: &dyn Fn(&str) -> String| {
        let mut flags: Vec<String> = flags.clone();
        flags[at] = spelled(&flags[same]);
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let output = run(Path::new("."), &flags);
        assert_eq!(output.status.code(), Some(1), "{flags:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let spellings: [&dyn Fn(&str) -> String; 4] = [
        &str::to_owned,
        &|url| format!("{url}/"),
        &|url| url.replace("127.0.0.1", "LocalHost"),
        &|url| url.replace("127.0.0.1", "[::1]"),
    ];
    for spelled in spellings {
        let said = refused(4, 2, spelled);
        assert!(
            said.contains(&Error::OneNode { url: String::new() }.hint().unwrap()),
            "{said}"
        );
        let said = refused(8, 6, spelled);
        assert!(
            said.contains(&Error::OneConductor { url: String::new() }.hint().unwrap()),
            "{said}"
        );
    }
    assert_eq!(world.state.lock().unwrap().calls, [], "nobody is asked");
}

#[test]
fn another_program_at_a_url_is_named() {
    let world = World::new();
    let nodes = world.nodes(Who::Leader, TIMEOUT);
    let of = |who: Who| Endpoint::new(&world.urls[who as usize], []).unwrap();
    let to = OpNode::new(of(Who::Conductor), TIMEOUT);
    let error = look(&Nodes {
        to,
        ..nodes.clone()
    })
    .unwrap_err();
    assert!(
        matches!(
            error,
            Error::OtherProgram {
                expected: "an op-node",
                found: "an op-conductor",
                ..
            }
        ),
        "{error}"
    );
    let conductors = vec![Conductor::new(of(Who::Leader), TIMEOUT)];
    let error = look(&Nodes {
        conductors,
        ..nodes
    })
    .unwrap_err();
    assert!(
        matches!(
            error,
            Error::OtherProgram {
                expected: "an op-conductor",
                found: "an op-node",
                ..
            }
        ),
        "{error}"
    );
}

/// op-node waits for a block before it stops, but not where its op-conductor doesn't lead.
#[test]
fn a_new_sequencer_that_makes_no_block_is_stopped_if_it_can_be() {
    let world = ready(Who::Single);
    world.state.lock().unwrap().stuck = Some(Who::Single);
    let error = handed_over(&world, Who::Single).unwrap_err();
    assert!(matches!(error, Error::Stuck { .. }), "{error}");
    assert_eq!(
        world.active(),
        [Who::Single],
        "the old one must not be started"
    );
    world.heal();
    finishes(&world, Who::Single, "it makes blocks again");
    let world = World::with(|state| state.stuck = Some(Who::Leader));
    let error = handed_over(&world, Who::Leader).unwrap_err();
    assert!(matches!(error, Error::Returned { .. }), "{error}");
    assert_eq!(world.active(), [Who::Single]);
}

/// The new one dies right after its start, or hangs and may go on at any time.
fn dies(world: &World, to: Who, fault: Fault) -> Error {
    let call = (1, to, "admin_startSequencer".to_owned());
    world.state.lock().unwrap().broken = Some(Broken {
        call,
        fault,
        is_done: true,
        for_good: true,
    });
    // Only who hangs is given up for its silence.
    let timeout = if fault == Fault::Dies {
        PATIENCE
    } else {
        TIMEOUT * 3
    };
    let error = attempt(world, to, timeout, TIMEOUT * 3).unwrap_err();
    assert!(
        !world.state.lock().unwrap().had_two,
        "{to:?}, {fault:?}: {error}"
    );
    error
}

#[test]
fn a_new_sequencer_that_dies_loses_the_lead_before_the_old_one_goes_on() {
    for fault in [Fault::Dies, Fault::Hang] {
        let world = ready(Who::Leader);
        let error = dies(&world, Who::Leader, fault);
        assert!(matches!(error, Error::Returned { .. }), "{error}");
        assert!(
            matches!(&error, Error::Returned { cause, .. } if matches!(**cause, Cause::Fenced { .. })),
            "{error}"
        );
        assert!(world.state.lock().unwrap().is_led_elsewhere);
        assert_eq!(world.active(), [Who::Single], "{error}");
        world.heal();
        finishes(&world, Who::Leader, "the next call");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the address 127.0.0.2")]
fn on_the_way_back_the_old_one_goes_on_only_if_the_new_ones_own_machine_refuses_connections() {
    for (host, fault, goes_on) in [
        ("127.0.0.2", Fault::Dies, true),
        ("127.0.0.1", Fault::Dies, false),
        ("127.0.0.2", Fault::Hang, false),
    ] {
        let world = World::at(host);
        {
            let mut state = world.state.lock().unwrap();
            (state.active, state.paused, state.has_head) = ([false, true], [false; 2], true);
        }
        let error = dies(&world, Who::Single, fault);
        assert_eq!(
            matches!(error, Error::Returned { .. }),
            goes_on,
            "{host}, {fault:?}: {error}"
        );
        assert_eq!(world.active().contains(&Who::Leader), goes_on, "{error}");
        let hint = error.hint().unwrap();
        assert!(
            goes_on
                || matches!(error, Error::Unclear { .. }) && hint.contains("admin_startSequencer"),
            "{hint}"
        );
        assert_eq!(
            world.state.lock().unwrap().paused,
            [!goes_on; 2],
            "its op-conductors watch it again"
        );
        world.heal();
        finishes(&world, Who::Single, "the next call");
    }
}

#[test]
fn a_new_sequencer_whose_blocks_nobody_takes_is_taken_back() {
    for to in WAYS {
        let world = ready(to);
        world.state.lock().unwrap().unsigned = Some(to);
        let error = attempt(&world, to, PATIENCE, TIMEOUT * 3).unwrap_err();
        assert!(
            error.hint().unwrap().contains("--p2p.sequencer.key"),
            "{error}"
        );
        assert_eq!(world.active(), [other(to)], "{error}");
    }
}

#[test]
fn a_gateway_that_limits_calls_is_asked_again_later() {
    for to in WAYS {
        let world = ready(to);
        world.state.lock().unwrap().budget = Some([3; 4]);
        finishes(&world, to, "ten calls in a second");
        assert!(world.state.lock().unwrap().was_busy);
    }
}

#[test]
fn of_two_sequencers_the_one_without_a_leading_op_conductor_is_to_stop() {
    let world = World::with(|state| state.active = [true; 2]);
    let flags = flags(&world);
    let said = run(
        Path::new("."),
        &flags.iter().map(String::as_str).collect::<Vec<_>>(),
    )
    .stderr;
    let said = String::from_utf8_lossy(&said);
    let (_, hint) = said.split_once("hint: ").unwrap();
    assert!(
        hint.contains(&world.urls[Who::Single as usize]) && !hint.contains(&world.urls[1]),
        "{hint}"
    );
}

#[test]
fn an_error_says_who_sequences_now() {
    let world = World::with(|state| (state.active, state.healthy[1]) = ([false; 2], false));
    world.state.lock().unwrap().silent = Some((Who::Leader, Fault::Dies));
    let flags = flags(&world);
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let output = run(Path::new("."), &flags);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    // The first line has the operating system's message, and the width of the table depends on the ports.
    let mut status = String::new();
    for line in said.lines().skip(1) {
        status += &line.split_whitespace().collect::<Vec<_>>().join(" ");
        status += "\n";
    }
    for who in [Who::Single, Who::Leader, Who::Conductor, Who::Follower] {
        status = status.replace(
            &format!("{} ", world.urls[who as usize]),
            &format!("{who:?}: "),
        );
    }
    insta::assert_snapshot!(status);
}

#[test]
fn op_conductors_that_are_awake_start_no_second_sequencer_when_the_old_one_goes_on() {
    let world = World::with(|state| state.paused = [false; 2]);
    // Two pauses, stop and start: the new one may have made a block, which raft has then.
    let watcher = Ends {
        at: 4,
        ..Ends::never()
    };
    let outcome = hand_over(&world.nodes(Who::Leader, PATIENCE), LIMITS, &watcher);
    std::thread::sleep(TIMEOUT / 4);
    assert!(
        matches!(outcome, Err(Error::Returned { .. })),
        "{outcome:?}"
    );
    assert_eq!(world.active(), [Who::Single]);
    finishes(&world, Who::Leader, "the next call");
}

#[test]
fn a_sequencer_that_its_op_conductor_watches_is_not_taken_back() {
    let world = World::with(|state| {
        (state.active, state.paused, state.has_head) = ([false, true], [false; 2], true);
        state.stuck = Some(Who::Leader);
    });
    let error = handed_over(&world, Who::Leader).unwrap_err();
    assert!(matches!(error, Error::Silent { .. }), "{error}");
    assert_eq!(world.active(), [Who::Leader]);
    let calls = &world.state.lock().unwrap().calls;
    assert!(
        calls
            .iter()
            .all(|(_, _, method)| !method.starts_with("admin_st")),
        "{calls:?}"
    );
}

#[test]
fn an_op_node_that_cannot_sequence_is_refused_before_anything_changes() {
    let world = ready(Who::Single);
    world.state.lock().unwrap().is_disabled = true;
    let error = look(&world.nodes(Who::Single, TIMEOUT)).unwrap_err();
    assert!(
        error.hint().unwrap().contains("--sequencer.enabled"),
        "{error}"
    );
    assert_eq!(world.active(), [Who::Leader], "{error}");
}

#[test]
fn the_hint_for_a_rejected_start_depends_on_the_reason() {
    let unreachable_conductor = World::with(|state| state.has_no_conductor = true);
    let disabled = ready(Who::Single);
    disabled.state.lock().unwrap().is_disabled = true;
    let mut rollback_flags = flags(&disabled);
    rollback_flags.swap(2, 4);
    for (flags, expected, unexpected) in [
        (
            flags(&unreachable_conductor),
            "--conductor.rpc",
            "--sequencer.enabled",
        ),
        (rollback_flags, "--sequencer.enabled", "--conductor.rpc"),
    ] {
        let output = run(
            Path::new("."),
            &flags.iter().map(String::as_str).collect::<Vec<_>>(),
        );
        let stderr = String::from_utf8_lossy(&output.stderr);
        let (_, hint) = stderr.split_once("hint: ").unwrap();
        assert!(
            hint.contains(expected) && !hint.contains(unexpected),
            "{stderr}"
        );
    }
}

#[test]
fn a_dry_run_names_the_calls_and_makes_none_of_them() {
    let world = World::new();
    let calls: Vec<&str> = look(&world.nodes(Who::Leader, TIMEOUT))
        .unwrap()
        .into_iter()
        .map(|(_, call)| call)
        .collect();
    let expected = [
        "admin_stopSequencer",
        "admin_startSequencer",
        "optimism_outputAtBlock",
        "conductor_resume",
        "conductor_resume",
    ];
    assert_eq!(calls, expected);
    let made = &world.state.lock().unwrap().calls;
    assert!(
        made.iter()
            .all(|(_, _, method)| !expected.contains(&method.as_str())),
        "{made:?}"
    );
}

/// Whether an earlier call was killed or the flags are exchanged can't be known, and a script that repeats a call must succeed.
#[test]
fn a_call_that_finds_nothing_to_move_succeeds_and_says_so() {
    let world = World::new();
    let mut flags = flags(&world);
    flags.swap(2, 4);
    for dry in [true, false] {
        let flags = flags
            .iter()
            .map(String::as_str)
            .chain(dry.then_some("--dry-run"));
        let output = run(Path::new("."), &flags.collect::<Vec<_>>());
        let said = String::from_utf8_lossy(&output.stdout)
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert_eq!(output.status.code(), Some(0), "{said}");
        assert!(
            said.starts_with("OK:") && said.contains("--from") && said.contains("--to"),
            "{said}"
        );
        assert_eq!(world.active(), [Who::Single]);
    }
}

fn flags(world: &World) -> Vec<String> {
    let flags = ["--from", "--to", "--conductor", "--follower"];
    let flags = flags
        .iter()
        .zip(&world.urls)
        .flat_map(|(flag, url)| [(*flag).to_owned(), url.clone()]);
    ["handover".to_owned()].into_iter().chain(flags).collect()
}

/// The answer for programs, after it is compared with its schema.
fn answered(world: &World, more: &[&str], code: i32) -> Value {
    let flags = flags(world);
    let flags: Vec<&str> = flags
        .iter()
        .map(String::as_str)
        .chain(["--format", "json"])
        .chain(more.iter().copied())
        .collect();
    let output = run(Path::new("."), &flags);
    assert_eq!(
        output.status.code(),
        Some(code),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let answer = serde_json::from_slice(&output.stdout).unwrap();
    assert_form("handover", &answer);
    answer
}

#[test]
fn programs_get_the_steps_the_first_block_and_the_error() {
    let world = World::new();
    assert_eq!(
        answered(&world, &["--dry-run"], 0)["calls"][0]["method"],
        "admin_stopSequencer"
    );
    assert_eq!(world.active(), [Who::Single]);
    let done = answered(&world, &[], 0);
    assert_eq!(
        (&done["is_done"], &done["steps"][0]["what"]),
        (&true.into(), &"admin_stopSequencer".into())
    );
    assert!(done["first_block"]["number"].as_u64().unwrap() > 7);
    let both = World::with(|state| state.active = [true; 2]);
    assert_eq!(answered(&both, &[], 2)["error"]["exit_status"], 2);
}

#[test]
fn ctrl_c_lets_the_old_sequencer_go_on() {
    // It waits for a block, and none comes.
    let world = World::with(|state| state.stuck = Some(Who::Single));
    let flags = flags(&world);
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let child = command(Path::new("."), &flags)
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    while world.state.lock().unwrap().calls.len() < 40 {
        std::thread::sleep(Duration::from_millis(10));
    }
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&child),
        rustix::process::Signal::INT,
    )
    .unwrap();
    let output = child.wait_with_output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(130), "{said}");
    let expected = Error::Kept {
        url: world.urls[Who::Single as usize].clone(),
        cause: Box::new(Cause::Interrupted),
    };
    assert!(
        said.contains(expected.to_string().lines().next().unwrap()),
        "{said}"
    );
    assert_eq!(world.active(), [Who::Single]);
}
