//! Repeats the check of running clusters, for `status --wait` and `status --watch`.
//!
//! `--watch` starts a new check 2 seconds after the previous one, and meanwhile keeps taking samples
//! for its summary. It prints a report when the state, the leader, a server or a problem changes,
//! and a line that starts with `Unconfirmed` as soon as it suspects a problem.

use std::sync::{Arc, Mutex, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::networks::query_networks;
use super::watch_output::WatchOutput;
use crate::cli::args::rpc_targets::StatusTargets;
use crate::cli::commands::running_cluster::{Format, RunningClusterCheck, worst_verdict};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::cluster_status::{
    ClusterReport, Situation, describe_awaited, describe_failed_check,
};
use crate::cli::render::output::{LineStream, PipeReader, notice, stdout_reader};
use crate::status::cluster_status::ClusterStatus;
use crate::status::observe::{CheckRequest, Recorder, Recording, StatusTimeouts};
use crate::status::problem::Problem;
use crate::status::timeline::{Awaited, Goal, Wait};

/// The pause between two checks.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);

/// A check that can be repeated.
pub(super) struct RepeatedCheck<'a> {
    pub(super) check: RunningClusterCheck<'a>,
    pub(super) targets: StatusTargets,
    pub(super) timeouts: StatusTimeouts,
    pub(super) goal: Goal,
}

impl RepeatedCheck<'_> {
    /// Checks once, and prints the result.
    pub(super) fn once(&self) -> Result<Verdict, Failure> {
        self.check.write(&self.query(self.goal, None, &|_, _| {})?)
    }

    /// Checks until all clusters pass, or the time of `wait` is over. Only the last result is
    /// printed, and the progress goes to stderr.
    pub(super) fn wait(&self, wait: Wait) -> Result<Verdict, Failure> {
        let started = Instant::now();
        let progress = DistinctMessages::default();
        let mut goal = self.goal;
        loop {
            goal.wait = Some(Wait {
                time_left: wait.time_left.saturating_sub(started.elapsed()),
                ..wait
            });
            let reports = self.query(goal, None, &|cluster, awaited| {
                let prefix = self.prefix(cluster);
                if let Some(message) = describe_awaited(awaited)
                    && progress.is_new(prefix.clone() + &topic(awaited))
                {
                    notice(prefix + &message);
                }
            })?;
            if worst_verdict(&reports) == Verdict::Passed || started.elapsed() >= wait.time_left {
                return self.check.write(&reports);
            }
            if let Some(report) = reports.first()
                && progress.is_new(self.prefix(&report.name) + &failure_topic(report))
            {
                notice(self.prefix(&report.name) + &describe_failed_check(report));
            }
            goal.has_previous_check_failed = true;
            sleep(REPEAT_INTERVAL);
        }
    }

    /// Checks until the process is ended, or the reader of stdout is gone, and then writes the
    /// summary. Text is printed only when something has changed, and the other formats after every
    /// check.
    pub(super) fn watch(mut self) -> Result<Verdict, Failure> {
        let output = Arc::new(WatchOutput::new(
            Recorder::start(&self.cluster_names()),
            self.check.format,
            // The page has the summary in place of a single check.
            self.check.html.take(),
            self.timeouts.failover,
        ));
        output.finish_on_signal();

        let mut goal = self.goal;
        let mut recording = Recording {
            recorder: &output.recorder,
            name: self.cluster_names().first().copied(),
            lead_time: Duration::ZERO,
        };
        let mut printed: Vec<Situation> = Vec::new();
        loop {
            let started = Instant::now();
            let suspicions = DistinctMessages::default();
            let reports = self.query(goal, Some(recording), &|cluster, awaited| {
                let _output = output.lock();
                self.print_suspicion(cluster, awaited, &printed, &suspicions);
            })?;
            record_checks(recording, &reports);
            let verdict = worst_verdict(&reports);
            let situations: Vec<Situation> = reports.iter().map(Situation::new).collect();

            let mut last_report = output.lock();
            *last_report = self.check.render_text(&reports);
            output.write_page(&last_report)?;
            // After a suspicion, the report tells whether it was right.
            let reader = if self.check.format != Format::Text {
                self.check.write(&reports)?;
                print_lines(&[""])?
            } else if situations != printed || !suspicions.is_empty() {
                self.check.write(&reports)?;
                print_lines(&[&format!("Checked at {:.0}", Timestamp::now()), ""])?
            } else {
                self.check.write_files(&reports)?;
                stdout_reader()
            };
            if reader == PipeReader::Gone {
                output.finish(&last_report)?;
                return Ok(verdict);
            }
            drop(last_report);

            printed = situations;
            goal.has_previous_check_failed = verdict != Verdict::Passed;
            // A check spends its lead time on samples, unless it finds no cluster.
            sleep(recording.lead_time.saturating_sub(started.elapsed()));
            recording.lead_time = REPEAT_INTERVAL;
        }
    }

    /// Returns the names of the clusters that the user has named.
    fn cluster_names(&self) -> Vec<&str> {
        match &self.targets {
            StatusTargets::One(targets) if targets.is_local() => Vec::new(),
            StatusTargets::One(targets) => vec![&targets.name],
            StatusTargets::Networks(networks) => {
                networks.iter().map(|network| &*network.name).collect()
            }
        }
    }

    /// Prints the problem that a watch begins to suspect, unless the `printed` reports or the
    /// earlier `suspicions` of this check have it.
    fn print_suspicion(
        &self,
        cluster: &str,
        awaited: &Awaited,
        printed: &[Situation],
        suspicions: &DistinctMessages,
    ) {
        let prefix = self.prefix(cluster);
        // The messages about the clusters of this host do not tell them apart.
        let mut situations = printed
            .iter()
            .filter(|situation| self.prefix(situation.cluster()) == prefix);
        if let Awaited::Confirmation(problem) = awaited
            && self.check.format == Format::Text
            && !situations.any(|situation| situation.has(problem))
            && suspicions.is_new(prefix.clone() + &topic(awaited))
        {
            // If stdout fails, so does the report that follows.
            _ = print_lines(&[&format!(
                "Unconfirmed at {:.0}: {prefix}{problem}",
                Timestamp::now()
            )]);
        }
    }

    /// Returns the beginning of a message about `cluster`, which names it if it is one of several
    /// networks.
    fn prefix(&self, cluster: &str) -> String {
        match self.targets {
            StatusTargets::One(_) => String::new(),
            StatusTargets::Networks(_) => format!("{cluster}: "),
        }
    }

    /// Checks all clusters once. `on_progress` gets the name of the targets that it concerns.
    fn query(
        &self,
        goal: Goal,
        recording: Option<Recording<'_>>,
        on_progress: &(dyn Fn(&str, &Awaited) + Sync),
    ) -> Result<Vec<ClusterReport>, Failure> {
        match &self.targets {
            StatusTargets::One(targets) => {
                let request = CheckRequest {
                    goal,
                    recording,
                    on_progress: &|awaited| on_progress(&targets.name, awaited),
                    ..CheckRequest::default()
                };
                self.check.query(targets, self.timeouts, request)
            }
            StatusTargets::Networks(networks) => Ok(query_networks(
                &self.check,
                networks,
                self.timeouts,
                goal,
                recording,
                on_progress,
            )),
        }
    }
}

/// Adds the result of each cluster to its summary.
fn record_checks(recording: Recording<'_>, reports: &[ClusterReport]) {
    for report in reports {
        let recording = Recording {
            name: recording.name.and(Some(&report.name)),
            ..recording
        };
        let checked = report.observations().zip(report.status());
        recording.add_check(&report.name, checked, report.verdict() == Verdict::Passed);
    }
}

fn print_lines(lines: &[&str]) -> Result<PipeReader, Failure> {
    let mut stream = LineStream::new();
    for line in lines {
        stream.write_text(line)?;
    }
    stream.finish()
}

/// Returns what a message about `awaited` is about, without numbers that change in every sample.
fn topic(awaited: &Awaited) -> String {
    match awaited {
        Awaited::Confirmation(problem) => problem_topic(problem),
        _ => format!("{awaited:?}"),
    }
}

fn failure_topic(report: &ClusterReport) -> String {
    let problem = report.status().and_then(ClusterStatus::main_problem);
    format!("{:?} {:?}", report.state(), problem.map(problem_topic))
}

fn problem_topic(problem: &Problem) -> String {
    format!("{} {:?}", problem.id(), problem.servers)
}

/// The topics about which a message has been printed. Several clusters are checked concurrently.
#[derive(Default)]
struct DistinctMessages(Mutex<Vec<String>>);

impl DistinctMessages {
    /// Returns whether `topic` comes up for the first time.
    fn is_new(&self, topic: String) -> bool {
        let mut topics = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = !topics.contains(&topic);
        if is_new {
            topics.push(topic);
        }
        is_new
    }

    fn is_empty(&self) -> bool {
        let topics = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        topics.is_empty()
    }
}
