//! Searches the states of a model, exhaustively or by random walks, and reports the result.

use std::fmt::Write;
use std::time::{Duration, Instant};

use stateright::{Checker, Expectation, HasDiscoveries, Model, Path};

use crate::cluster::Cluster;
use crate::model::{Action, GOALS, RaftModel, SAFETY_PROPERTIES};
use crate::random::SplitMix;

const CHECKER_THREADS: usize = 2;
/// The number of random walks per model in a long run.
const LONG_RUN_WALKS: u32 = 20_000;

/// The result of a search.
#[derive(Default)]
pub(crate) struct SearchResult {
    state_count: usize,
    max_depth: usize,
    is_exhaustive: bool,
    elapsed: Duration,
    /// The names of the violated safety properties and of the reached goals.
    discoveries: Vec<&'static str>,
    /// A trace for each violated safety property.
    counterexamples: String,
}

impl SearchResult {
    /// Prints the statistics, and asserts that no safety property was violated and that every goal
    /// was reached.
    pub(crate) fn assert_correct(&self, label: &str) {
        self.print_statistics(label);
        assert!(self.counterexamples.is_empty(), "{}", self.counterexamples);
        for goal in GOALS {
            assert!(
                self.discoveries.contains(&goal),
                "no state was reached in which {goal}"
            );
        }
    }

    /// Prints a table row for tests/model/README.md.
    fn print_statistics(&self, label: &str) {
        let search = if self.is_exhaustive {
            "all"
        } else {
            "random walks"
        };
        println!(
            "| {label} | {search} | {} | {} | {:.1} s |",
            self.state_count,
            self.max_depth,
            self.elapsed.as_secs_f32()
        );
    }

    /// Returns the names of the goals that held in at least one state.
    pub(crate) fn reached_goals(&self) -> Vec<&'static str> {
        self.discoveries
            .iter()
            .copied()
            .filter(|name| GOALS.contains(name))
            .collect()
    }

    /// Records the goals and violations that first occur in `cluster`. `trace` leads to that state.
    fn record_discoveries(&mut self, model: &RaftModel, cluster: &Cluster, trace: &mut String) {
        for property in model.properties() {
            let holds = (property.condition)(model, cluster);
            let is_goal = property.expectation == Expectation::Sometimes;
            let is_discovery = if is_goal { holds } else { !holds };
            if !is_discovery || self.discoveries.contains(&property.name) {
                continue;
            }

            self.discoveries.push(property.name);
            if !is_goal {
                write_trace_step(trace, cluster, None);
                let _ = writeln!(
                    self.counterexamples,
                    "{} does not hold:\n{trace}",
                    property.name
                );
            }
        }
    }
}

/// Returns whether `MODEL=long` is set, as in `just model`. It selects wider bounds, which take
/// minutes to check.
pub(crate) fn is_long_run() -> bool {
    std::env::var("MODEL").is_ok_and(|value| value == "long")
}

/// Visits every reachable state, and stops early only at a violation.
pub(crate) fn search_exhaustively(model: RaftModel) -> SearchResult {
    let start = Instant::now();
    let checker = model
        .checker()
        .threads(CHECKER_THREADS)
        .finish_when(HasDiscoveries::AnyFailures)
        .spawn_bfs()
        .join();

    let mut discoveries: Vec<_> = checker.discoveries().into_iter().collect();
    discoveries.sort_by_key(|(name, _)| *name);

    let mut result = SearchResult {
        state_count: checker.unique_state_count(),
        max_depth: checker.max_depth(),
        is_exhaustive: checker.is_done(),
        ..SearchResult::default()
    };
    for (name, path) in discoveries {
        result.discoveries.push(name);
        if SAFETY_PROPERTIES.contains(&name) {
            let _ = write!(
                result.counterexamples,
                "{name} does not hold:\n{}",
                format_trace(path)
            );
        }
    }
    result.elapsed = start.elapsed();
    result
}

/// Returns whether any reachable state violates the named safety property.
pub(crate) fn finds_violation(model: RaftModel, property: &'static str) -> bool {
    let checker = model
        .checker()
        .threads(CHECKER_THREADS)
        .finish_when(HasDiscoveries::AllOf([property].into()))
        .spawn_bfs()
        .join();
    checker.discovery(property).is_some()
}

/// Takes `walk_count` random walks of at most `max_steps` steps, which are the same in every run.
/// A long run takes [`LONG_RUN_WALKS`] instead.
///
/// The simulation in stateright is not used, because it cannot handle actions that change nothing.
pub(crate) fn search_randomly(
    model: &RaftModel,
    walk_count: u32,
    max_steps: usize,
) -> SearchResult {
    let start = Instant::now();
    let walk_count = if is_long_run() {
        LONG_RUN_WALKS
    } else {
        walk_count
    };
    let mut random = SplitMix(1);
    let mut result = SearchResult::default();

    for _ in 0..walk_count {
        take_random_walk(model, &mut random, max_steps, &mut result);
    }
    result.elapsed = start.elapsed();
    result
}

/// Walks from a random initial state, and checks the properties after each step.
fn take_random_walk(
    model: &RaftModel,
    random: &mut SplitMix,
    max_steps: usize,
    result: &mut SearchResult,
) {
    let mut cluster = model.initial_states[random.index(model.initial_states.len())].clone();
    let mut trace = String::new();

    for depth in 1..=max_steps {
        let Some((action, next)) = choose_transition(model, &cluster, random) else {
            return;
        };
        write_trace_step(&mut trace, &cluster, Some(&action));
        cluster = next;

        result.state_count += 1;
        result.max_depth = result.max_depth.max(depth);
        result.record_discoveries(model, &cluster, &mut trace);
    }
}

/// Returns a random action that changes the state, and the new state, or `None` if there is none.
fn choose_transition(
    model: &RaftModel,
    cluster: &Cluster,
    random: &mut SplitMix,
) -> Option<(Action, Cluster)> {
    let mut actions = Vec::new();
    model.actions(cluster, &mut actions);

    while !actions.is_empty() {
        let action = actions.swap_remove(random.index(actions.len()));
        if let Some(next) = model.next_state(cluster, action.clone()) {
            return Some((action, next));
        }
    }
    None
}

/// Returns the states and actions of a path as text.
fn format_trace(path: Path<Cluster, Action>) -> String {
    let mut trace = String::new();
    for (cluster, action) in path.into_vec() {
        write_trace_step(&mut trace, &cluster, action.as_ref());
    }
    trace
}

/// Appends the servers of a state to `trace`, followed by the action taken in that state, if any.
fn write_trace_step(trace: &mut String, cluster: &Cluster, action: Option<&Action>) {
    let servers = &cluster.servers;
    let _ = match action {
        Some(Action::Deliver(position)) => {
            writeln!(trace, "{servers:?}\nthen {:?}", cluster.network[*position])
        }
        Some(action) => writeln!(trace, "{servers:?}\nthen {action:?}"),
        None => writeln!(trace, "{servers:?}"),
    };
}
