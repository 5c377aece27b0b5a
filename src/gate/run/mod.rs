//! Runs one job on one state: starts the clusters, runs the checks, and builds the report.

mod cluster_run;
mod cluster_start;
mod deployed_command;
mod hidden_flags;
mod start_obstacle;
mod user_change;

use std::collections::VecDeque;
use std::fmt;
use std::sync::Mutex;

use futures_util::future::{join, join_all, try_join_all};
use tokio::time::Instant;

use super::boot_or_upgrade::Job;
use super::checks::{
    Assignment, CheckContext, CheckError, CheckKind, ClusterPurpose, Plan, PlannedCheck, Side,
    StartedCluster, UntestedCheck, assign_to_clusters, check_state, has_large_state,
};
use super::cluster::conductor_cluster::ConductorCluster;
use super::cluster::conductor_image::ConductorImage;
use super::docker::check_docker;
use super::docker::daemon_monitor::DaemonMonitor;
use super::docker::labels::Retention;
use super::docker::network::Network;
use super::image::Image;
use super::interface::conductor_help::FlagChanges;
use super::interface::{AcceptedNames, ChangeName, Observations, compare_flags, review};
use super::options::{GateOptions, Stack};
use super::report::change_rows::ChangeRow;
use super::report::known_bugs::KnownBug;
use super::report::rollup_config::RollupConfig;
use super::report::{
    BootedImage, Check, Fault, FirstBlock, Status, TargetReport, find_known_changes,
};
use super::settings::{
    Interface, Phase, ReleaseSettings, Selection, Settings, clear_addresses, select,
};
use super::stack::TestChain;
use super::state_copy::StateCopy;
use super::timeline::{CheckStart, ClusterRole, longest_uptime, record_removal};
use super::{Error, OnProgress, SampleBlock, lock};
use crate::report::with_sources;
use cluster_run::{
    ClusterResults, FinishedCheck, receive_result, run_beside, run_checks, seconds_since,
};
use cluster_start::{start_cluster, start_on_stubs};
use deployed_command::{SearchError, find_program};
use hidden_flags::probe_unlisted_flags;
use start_obstacle::{StartFailure, describe_missing_rollup_config, find_start_obstacle};
use user_change::find_user_change;

/// The reason why an interrupted job is inconclusive.
const INTERRUPTED: &str = "the run was interrupted";

/// The reason why a deployment fails that neither has an unsafe head nor waits for one.
const NO_FIRST_BLOCK: &str = "without an unsafe head, no leader can start its sequencer. For a new \
    cluster, generate the state with --execution-rpc or --unsafe-head. For a migration, start every \
    op-conductor with --paused, and add that flag to the settings or pass --conductor-flag=--paused";

/// The options of [`run()`], into which [`GateOptions`] converts, directly or with
/// [`GateOptions::accepting`]. Only the command sets more.
#[derive(Debug, Clone, Copy)]
pub struct RunOptions<'a> {
    pub(crate) options: GateOptions,
    /// The changes that the user intends, and that are therefore only notes.
    pub(crate) accepted: &'a [ChangeName],
    /// The user's op-conductor settings, if there are any.
    pub(crate) settings: Option<&'a Settings>,
    /// The settings of the old release of an upgrade, if it has its own.
    pub(crate) old_settings: Option<&'a Settings>,
    /// The receiver of the results. Without one, each check is reported as a progress message.
    pub(crate) observer: Option<Observer<'a>>,
}

impl From<GateOptions> for RunOptions<'_> {
    fn from(options: GateOptions) -> Self {
        options.accepting(&[])
    }
}

impl GateOptions {
    /// Returns the options of a run that the `accepted` changes do not fail. Each is parsed from a
    /// value of `--accept`, such as `flag:rpc.port`.
    pub fn accepting(self, accepted: &[ChangeName]) -> RunOptions<'_> {
        RunOptions {
            options: self,
            accepted,
            settings: None,
            old_settings: None,
            observer: None,
        }
    }
}

/// Runs a job on a copy of the state. Containers and networks are removed unless
/// [`GateOptions::keep`] is set.
///
/// The job needs Docker and a Tokio runtime. If it cannot be run, its outcome is
/// [`Status::Unknown`], so accept only [`Status::Passed`]. The outcome is that of the `gate` command,
/// so a breaking change of the interface fails an upgrade, unless [`GateOptions::accepting`] names it.
///
/// # Examples
///
/// ```no_run
/// use std::path::Path;
///
/// use op_conductor_init::gate::{self, GateOptions, Job, StateCopy, Status};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let state = StateCopy::copy(Path::new("raft-state"))?;
/// let job = Job::Upgrade("v0.9.3..v0.9.4".parse()?);
/// let report = gate::run(&state, &job, GateOptions::default(), &|step| eprintln!("{step}")).await;
///
/// if report.outcome != Status::Passed {
///     println!("do not deploy: {}", report.failure_reason().unwrap_or_default());
/// }
/// # Ok(())
/// # }
/// ```
pub async fn run<'a>(
    state: &StateCopy,
    job: &Job,
    options: impl Into<RunOptions<'a>>,
    progress: OnProgress<'_>,
) -> TargetReport {
    let RunOptions {
        options,
        accepted,
        settings,
        old_settings,
        observer,
    } = options.into();
    let accepted = AcceptedNames::new(accepted);
    let default_settings = Settings::default();
    let new_settings = settings.unwrap_or(&default_settings);
    let settings = match job {
        Job::Boot(_) => vec![new_settings],
        Job::Upgrade(_) => vec![old_settings.unwrap_or(new_settings), new_settings],
    };
    let default_observer = Observer {
        on_check: &|check, count| progress(&describe_check(job, check, count)),
        on_change: &|change| progress(&format!("{job}: {}", change.to_line())),
        on_interim_report: &|_| (),
    };
    let observer = observer.unwrap_or(default_observer);

    let start = Instant::now();
    let plan = Plan::new(job, options, state.nodes.len());
    let observations = Mutex::default();
    let mut report = TargetReport::new(job, state);
    report.record_plan(&plan);
    let mut runner = Runner {
        state: state.for_sample(SampleBlock::for_job(job)),
        job,
        options,
        accepted: &accepted,
        settings: &settings,
        progress,
        observer,
        report,
        pending: plan.checks.into(),
        observations: &observations,
        start,
    };
    runner.report.accepted = accepted.clone();
    runner.record_settings_files();
    runner.record_settings(&select(&settings, &[]));
    if let Err(error) = runner.run().await {
        runner.report.reason = Some(with_sources(&error));
    }
    runner.record_observations();
    TargetReport {
        seconds: seconds_since(start),
        ..conclude(runner.report, runner.pending, options)
    }
}

/// Formats a finished check as a progress message.
fn describe_check(job: &Job, check: &Check, count: CheckCount) -> String {
    format!(
        "{job}: {}: {}: {} ({count})",
        check.name,
        check.outcome.as_str(),
        check.detail
    )
}

/// Returns the report of a job that is interrupted before it starts.
pub(crate) fn report_before_start(
    state: &StateCopy,
    job: &Job,
    options: GateOptions,
) -> TargetReport {
    let mut report = TargetReport::new(job, state);
    report.reason = Some(INTERRUPTED.to_owned());
    let plan = Plan::new(job, options, state.nodes.len());
    report.record_plan(&plan);
    conclude(report, plan.checks.into(), options)
}

/// The progress of a job. Its `Display` form is like "14 of 25".
#[derive(Debug, Clone, Copy)]
pub(crate) struct CheckCount {
    finished: usize,
    total: usize,
}

impl fmt::Display for CheckCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.finished, self.total)
    }
}

/// Receives the results of a job while it runs.
#[derive(Clone, Copy)]
pub(crate) struct Observer<'a> {
    /// Receives each check as soon as it has finished.
    pub on_check: &'a (dyn Fn(&Check, CheckCount) + Sync),
    /// Receives each change that is known before the checks start.
    pub on_change: &'a (dyn Fn(&ChangeRow) + Sync),
    /// Receives the report that applies if the job is interrupted before its next result.
    pub on_interim_report: &'a (dyn Fn(TargetReport) + Sync),
}

impl fmt::Debug for Observer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observer").finish_non_exhaustive()
    }
}

/// The state of a job while it runs.
struct Runner<'a> {
    state: &'a StateCopy,
    job: &'a Job,
    options: GateOptions,
    accepted: &'a AcceptedNames,
    /// The settings of each of the job's targets.
    settings: &'a [&'a Settings],
    progress: OnProgress<'a>,
    observer: Observer<'a>,
    report: TargetReport,
    /// The checks whose results are not yet in the report.
    pending: VecDeque<PlannedCheck>,
    /// The observations of the releases, which the checks collect.
    observations: &'a Mutex<Observations>,
    start: Instant,
}

impl Runner<'_> {
    /// Runs the pending checks until one fails. An error means that the job is inconclusive.
    async fn run(&mut self) -> Result<(), Error> {
        // The state is checked first, because building an image can take minutes.
        let mut result = check_state(self.state, self.job);
        let lacks_head = self.job.initial_target().has_conductor() && self.state.head.is_none();
        if result.is_ok() && lacks_head {
            if self.settings[0].starts_unpaused() {
                self.report.first_block = Some(FirstBlock::Missing);
                result = Err(CheckError::InvalidState(NO_FIRST_BLOCK.to_owned()));
            } else {
                self.report.first_block = Some(FirstBlock::SuppliedByGate);
            }
        }
        self.record(FinishedCheck::new(result, self.start))?;
        if self.has_failed() {
            return Ok(());
        }

        let monitor = DaemonMonitor::start().await?;
        monitor
            .cancel_on_hang(self.options.timeout, self.run_in_containers(&monitor))
            .await
    }

    /// Runs the checks that need Docker.
    async fn run_in_containers(&mut self, monitor: &DaemonMonitor) -> Result<(), Error> {
        check_docker().await?;
        let network = self.create_network().await?;
        let mut programs = match self.prepare_programs(&network).await? {
            Ok(programs) => programs,
            Err(failure) => return self.record_start_failure(&failure, seconds_since(self.start)),
        };
        let sample = SampleBlock::for_programs(&programs);
        self.state = self.state.for_sample(sample);
        self.report.block_version = self.state.block_version(sample);
        self.record_programs(&programs);
        self.apply_settings(&mut programs);
        self.publish_interim_report();
        for change in self.report.change_rows() {
            (self.observer.on_change)(&change);
        }
        if let Some(failure) = find_start_obstacle(self.settings, self.job, &programs) {
            return self.record_start_failure(&failure, seconds_since(self.start));
        }

        let assignments = self.assign_stub_checks();
        let mut networks = vec![network];
        while networks.len() < assignments.len() {
            networks.push(self.create_network().await?);
        }
        (self.progress)(&format!("{}: starting the servers", self.job));
        let starts = networks
            .into_iter()
            .zip(&assignments)
            .map(|(network, assignment)| {
                start_on_stubs(
                    self.state,
                    network,
                    &programs[0],
                    sample,
                    assignment.purpose,
                )
            });
        let clusters = try_join_all(starts).await?;
        self.run_clusters(self.state, &programs, clusters, assignments, monitor)
            .await?;
        if self.is_finished() {
            return Ok(());
        }

        if let Some(end) = self.report.timeline_end {
            record_removal(&mut self.report.timeline, &self.state.nodes, end);
        }
        self.run_on_real_stack(&programs, monitor).await
    }

    /// Starts a test chain, reseeds the state with its head, and runs the remaining checks on a new
    /// cluster.
    async fn run_on_real_stack(
        &mut self,
        programs: &[ConductorImage],
        monitor: &DaemonMonitor,
    ) -> Result<(), Error> {
        let network = self.create_network().await?;
        let mut hosts = Vec::new();
        for id in &self.state.nodes {
            hosts.push(self.state.address(id)?.host);
        }
        let TestChain {
            sequencers,
            head,
            images,
        } = TestChain::start(&network, &hosts, self.progress).await?;
        self.report
            .images
            .push(BootedImage::new(&images.op_geth, None));
        self.report
            .images
            .push(BootedImage::new(&images.op_node, None));
        self.report.chain = Some(head.head);

        let reseeded = self.state.reseed(&head)?;
        (self.progress)(&format!("{}: starting the servers", self.job));
        let purpose = ClusterPurpose::General;
        let cluster = start_cluster(network, sequencers, &reseeded, &programs[0], purpose).await?;
        let assignment = Assignment::general(self.pending.clone().into());
        self.run_clusters(
            &reseeded,
            programs,
            vec![cluster],
            vec![assignment],
            monitor,
        )
        .await
    }

    /// Creates a network. If the user asked to keep the containers, later runs do not remove it.
    async fn create_network(&self) -> Result<Network, Error> {
        let retention = if self.options.keep {
            Retention::Keep
        } else {
            Retention::Temporary
        };
        Network::create_with_retention(retention).await
    }

    /// Builds every image that the job needs, and returns one program per target, or else the first
    /// one that the deployment cannot start.
    ///
    /// All builds come first, because a build uses every processor and would make a container time
    /// out.
    async fn prepare_programs(
        &mut self,
        network: &Network,
    ) -> Result<Result<Vec<ConductorImage>, StartFailure>, Error> {
        let mut images = Vec::new();
        for target in self.job.targets() {
            let image = Image::for_target(target, self.progress).await?;
            // The report identifies the image even if it cannot be run.
            self.report.images.push(BootedImage::new(&image, None));
            images.push((target, image));
        }
        self.record_replaced_images();
        if self.job.initial_target().has_conductor() {
            Image::stub(self.progress).await?;
        }
        if self.options.stack == Stack::Real {
            Image::real_stack(self.progress).await?;
        }
        let searches = images.into_iter().zip(self.settings);
        let searches = searches.map(|((target, image), settings)| {
            find_program(target, image, settings, self.accepted, network)
        });
        let mut programs = Vec::new();
        for (index, result) in join_all(searches).await.into_iter().enumerate() {
            let found = match result {
                Ok(found) => found,
                Err(SearchError::CannotStart(reason)) => {
                    return Ok(Err(StartFailure { index, reason }));
                }
                Err(SearchError::Inconclusive(error)) => return Err(error),
            };
            add_missing(&mut self.report.untested_parts, found.untested);
            add_missing(&mut self.report.changes, found.accepted);
            programs.push(found.program);
        }
        probe_unlisted_flags(&mut programs, self.settings, network).await?;
        // The help is read without these settings, so that an image which cannot run with them
        // fails a check.
        for (program, settings) in programs.iter_mut().zip(self.settings) {
            let deployment = settings.deployment(&program.image.user);
            program.image.apply_deployment(&deployment);
        }
        Ok(Ok(programs))
    }

    /// Adds the settings files to the report, with what the gate supplies or leaves out.
    fn record_settings_files(&mut self) {
        let report = &mut self.report;
        if let Some(newest) = self.settings.last() {
            report.setting_names = newest.names();
            report.rollup_config = newest.rollup.as_deref().map(RollupConfig::identify);
        }
        if let [old, new] = self.settings {
            report.setting_changes = new.describe_changes_since(old);
        }
        for settings in self.settings {
            add_missing(&mut report.settings_files, settings.source.clone());
            add_missing(&mut report.changes, settings.accepted_untested.clone());
            if self.job.initial_target().has_conductor() {
                add_missing(
                    &mut report.untested_parts,
                    settings.describe_required_flags(),
                );
            }
        }
    }

    /// Says in the report which images of the settings are not tested, because the user has named a
    /// target. A file that both releases get describes the new one.
    fn record_replaced_images(&mut self) {
        for (index, target) in self.job.targets().into_iter().enumerate() {
            let settings = self.settings[index];
            let next = self.settings.get(index + 1);
            if next.is_none_or(|next| next.source != settings.source)
                && let Some(other) = settings.find_other_image(&self.report.images[index].name)
            {
                self.report.image_notes.push(format!(
                    "the target {target} was tested in place of {other}, which {} name",
                    settings.title()
                ));
            }
        }
    }

    /// Adds the images to the report, and for an upgrade also their differences.
    fn record_programs(&mut self, programs: &[ConductorImage]) {
        self.report.images = programs
            .iter()
            .map(|program| BootedImage::new(&program.image, program.version.clone()))
            .collect();
        self.report.known_changes =
            find_known_changes(programs.iter().map(|program| program.release));
        if let Some(release) = programs.last().and_then(|program| program.release) {
            self.report.known_bugs = KnownBug::listed(&release);
        }
        self.report.hidden_flags = programs
            .iter()
            .flat_map(|program| &program.hidden_flags)
            .map(|flag| format!("--{flag}"))
            .collect();
        if let [old, new] = programs
            && !old.is_raft_only()
        {
            let help = FlagChanges::between(&old.flag_defaults, &new.flag_defaults)
                .without_hidden(&new.hidden_flags)
                .with_variables(&old.variables, &new.variables);
            let mut changes = compare_flags(&help, &old.variables, &new.variables, |names| {
                self.settings[1].sets_for_every_server(names)
            });
            changes.extend(find_user_change(self.job, programs, self.settings));
            self.report.changes.extend(review(changes, self.accepted));
            self.report.flag_changes = Some(help);
        }
    }

    /// Adds the results of the checks' observations to the report.
    fn record_observations(&mut self) {
        let observations = lock(self.observations);
        let changes = review(observations.changes(), self.accepted);
        self.report.changes.extend(changes);
        self.report
            .absent_capabilities
            .clone_from(&observations.absent_capabilities);
        for &fault in &observations.bugs {
            self.report.known_bugs.push(KnownBug::seen(fault));
        }
    }

    /// Gives each program the user's settings that it supports, and records the selection in the
    /// report.
    fn apply_settings(&mut self, programs: &mut [ConductorImage]) {
        let interfaces: Vec<_> = programs.iter().map(interface).collect();
        let selection = select(self.settings, &interfaces);
        self.record_settings(&selection);
        if selection.hides_metrics() {
            self.report.not_tested.push(UntestedCheck {
                name: "metrics".to_owned(),
                reason: "your settings disable them, or put them out of reach".to_owned(),
            });
        }
        self.report.warnings.extend(selection.warnings);
        self.report
            .changes
            .extend(review(selection.unread, self.accepted));

        let has_bootstrap_flag = selection
            .releases
            .last()
            .is_some_and(ReleaseSettings::bootstraps);
        if has_bootstrap_flag && self.options.stack == Stack::Real {
            self.report.not_tested.push(UntestedCheck {
                name: "--raft.bootstrap".to_owned(),
                reason: "use --stack stub".to_owned(),
            });
        }

        let last_phase = match self.options.stack {
            Stack::Stub => Phase::Checks,
            Stack::Real => Phase::RealStack,
        };
        for (index, settings) in selection.releases.into_iter().enumerate() {
            let program = &mut programs[index];
            self.report
                .overridden_settings
                .extend(settings.overridden(last_phase));
            let cleared = clear_addresses(&program.image.own_variables);
            program.image.variables = [cleared, settings.variables.clone()].concat();
            program.settings = settings;
            if let Some(rollup) = &self.settings[index].rollup {
                program.rollup_config.clone_from(rollup);
            }
        }
    }

    /// Copies the lists of applied and ignored settings into the report.
    fn record_settings(&mut self, selection: &Selection) {
        self.report.applied_settings.clone_from(&selection.applied);
        self.report.ignored_settings.clone_from(&selection.ignored);
        self.report.unused_settings = selection
            .ignored
            .iter()
            .map(|setting| setting.name.clone())
            .collect();
        if let Some(newest) = self.settings.last() {
            self.report.ignored_lines.clone_from(&newest.other_lines);
        }
    }

    /// Returns the checks of each cluster that runs on stubs.
    fn assign_stub_checks(&self) -> Vec<Assignment> {
        let checks = self
            .pending
            .iter()
            .copied()
            .take_while(|check| check.kind != CheckKind::Chain);
        let checks = Vec::from_iter(checks);
        // The real stack brings its own second cluster, and a user who keeps the containers wants to
        // inspect the one cluster on which everything has happened.
        if self.options.stack == Stack::Real || self.options.keep || has_large_state(self.state) {
            return vec![Assignment::general(checks)];
        }
        assign_to_clusters(&checks, self.job)
    }

    /// Runs the checks of each cluster at the same time, and then removes or keeps the clusters.
    async fn run_clusters(
        &mut self,
        state: &StateCopy,
        programs: &[ConductorImage],
        clusters: Vec<StartedCluster>,
        assignments: Vec<Assignment>,
        monitor: &DaemonMonitor,
    ) -> Result<(), Error> {
        // A job has one target, or two for an upgrade.
        let old_program = &programs[0];
        let new_program = programs.last().unwrap_or(old_program);
        let mut contexts = Vec::new();
        for cluster in clusters {
            contexts.push(CheckContext::new(
                state,
                self.job,
                programs,
                self.options,
                self.accepted,
                cluster,
                self.observations,
            ));
        }

        let mut workers = Vec::new();
        let mut standalone_workers = Vec::new();
        let mut results = Vec::new();
        for (context, Assignment { checks, .. }) in contexts.iter_mut().zip(assignments) {
            if checks.contains(&CheckKind::Standalone.into()) {
                standalone_workers.push(context.prepare_standalone(monitor));
            }
            let (worker, cluster_results) =
                run_checks(context, checks, &old_program.image, monitor);
            workers.push(worker);
            results.push(cluster_results);
        }
        let work = join(join_all(workers), join_all(standalone_workers));
        let result = run_beside(self.record_results(&mut results, old_program), work).await;

        let has_problem = result.is_err() || self.has_failed();
        let mut clusters = Vec::new();
        for (context, role) in contexts.into_iter().zip(ClusterRole::CONCURRENT) {
            let role = if context.cluster.has_real_stack() {
                ClusterRole::RealStack
            } else {
                role
            };
            self.record_cluster(&context, role, new_program, has_problem)
                .await;
            clusters.push(context.cluster);
        }
        if self.options.keep && (result.is_err() || self.is_finished()) {
            for cluster in clusters {
                self.report.kept = Some(cluster.network().name().to_owned());
                cluster.cluster.network.keep();
            }
            return result;
        }
        let removals = join_all(clusters.into_iter().map(ConductorCluster::tear_down)).await;
        result.and(removals.into_iter().collect())
    }

    /// Records the results of the pending checks, until one fails or is inconclusive, or until the
    /// next one belongs to a later cluster. `old_program` is the one with which the clusters started.
    async fn record_results(
        &mut self,
        clusters: &mut [ClusterResults],
        old_program: &ConductorImage,
    ) -> Result<(), Error> {
        while !self.has_failed()
            && let Some(&check) = self.pending.front()
            && let Some(finished) = receive_result(clusters, check).await
        {
            match finished.result {
                Err(CheckError::Failed(mut reason)) if check.kind == CheckKind::Boot => {
                    if let Some(cause) = describe_missing_rollup_config(old_program) {
                        reason = format!("{reason}. {cause}");
                    }
                    self.record_start_failure(
                        &StartFailure { index: 0, reason },
                        finished.seconds,
                    )?;
                }
                _ => self.record(finished)?,
            }
        }
        Ok(())
    }

    /// Records that the check `boot` has failed after `seconds`.
    fn record_start_failure(&mut self, failure: &StartFailure, seconds: f64) -> Result<(), Error> {
        let result = Err(CheckError::Failed(failure.explain(self.job, self.settings)));
        let side = if failure.index == 0 {
            Side::Old
        } else {
            Side::New
        };
        self.report.record_failed_release(side);
        self.record(FinishedCheck { result, seconds })
    }

    /// Records the release that is to blame for the failure of a check, if only one can be.
    fn blame_release(&mut self, kind: CheckKind) {
        // Before this check of the old release, the new one must load a large state.
        let has_run_both = kind == CheckKind::OldSnapshot && has_large_state(self.state);
        if !has_run_both && let Some(side) = kind.tested_side() {
            self.report.record_failed_release(side);
        }
    }

    /// Adds the warnings and the events of a cluster to the report, and its logs after a problem.
    async fn record_cluster(
        &mut self,
        context: &CheckContext<'_>,
        role: ClusterRole,
        tested_program: &ConductorImage,
        has_problem: bool,
    ) {
        let report = &mut self.report;
        report.has_replaced_state |= context.has_replaced_state;
        for untested in &context.not_tested {
            if !report.not_tested.contains(untested) {
                report.not_tested.push(untested.clone());
            }
        }
        for warning in &context.warnings {
            if !report.warnings.contains(warning) {
                report.warnings.push(warning.clone());
            }
        }

        // The timeline does not affect the verdict, so an error only leaves it empty.
        let timeline = context.cluster.timeline().await.unwrap_or_default();
        let now = jiff::Timestamp::now();
        let uptime = longest_uptime(&timeline, &tested_program.image.name, now);
        report.observed_seconds = report.observed_seconds.max(uptime);
        report.timeline_end = Some(now);
        match role {
            ClusterRole::First | ClusterRole::RealStack => report.timeline.extend(timeline),
            ClusterRole::Second => report.second_timeline = timeline,
            ClusterRole::Third => report.third_timeline = timeline,
        }
        for (check, time) in &context.started_checks {
            report.check_starts.push(CheckStart {
                name: check.to_string(),
                cluster: role,
                time: *time,
            });
        }

        if has_problem {
            let logs = report.logs.get_or_insert_default();
            if matches!(role, ClusterRole::Second | ClusterRole::Third) {
                *logs += &format!("==== {} cluster\n", role.name());
            }
            *logs += &context.cluster.logs().await;
            *logs += &context.isolated_logs;
        }
    }

    /// Records the result of the first pending check. An inconclusive result is returned as the error.
    fn record(&mut self, finished: FinishedCheck) -> Result<(), Error> {
        let FinishedCheck { result, seconds } = finished;
        let is_warning = matches!(result, Err(CheckError::Skipped(_)));
        let (outcome, detail) = match result {
            Ok(detail) => (Status::Passed, detail),
            Err(CheckError::Skipped(reason) | CheckError::HostLimit(reason)) => {
                (Status::Skipped, reason)
            }
            Err(CheckError::Failed(reason)) => {
                self.report.fault = Some(Fault::Release);
                (Status::Failed, reason)
            }
            Err(CheckError::InvalidState(reason)) => {
                self.report.fault = Some(Fault::State);
                (Status::Failed, reason)
            }
            Err(CheckError::Disturbed(failure)) => {
                let fault = "an election disturbed every attempt".to_owned();
                return Err(Error::HostFault { fault, failure });
            }
            Err(CheckError::Inconclusive(error)) => return Err(error),
        };
        if let Some(planned) = self.pending.pop_front() {
            let check = Check {
                is_warning,
                ..Check::new(planned, outcome, detail, seconds)
            };
            if self.report.fault == Some(Fault::Release) {
                self.blame_release(planned.kind);
            }
            if outcome == Status::Skipped {
                self.report.not_tested.push(UntestedCheck {
                    name: planned.to_string(),
                    reason: check.detail.clone(),
                });
            }
            self.report.checks.push(check.clone());
            self.publish_interim_report();
            let finished = self.report.checks.len();
            let total = finished + self.pending.len();
            (self.observer.on_check)(&check, CheckCount { finished, total });
        }
        Ok(())
    }

    /// Gives the observer the report that applies if the job is interrupted now.
    fn publish_interim_report(&self) {
        let mut report = self.report.clone();
        report.seconds = seconds_since(self.start);
        if !self.has_failed() {
            report.reason = Some(INTERRUPTED.to_owned());
        }
        (self.observer.on_interim_report)(conclude(report, self.pending.clone(), self.options));
    }

    fn has_failed(&self) -> bool {
        self.report.fault.is_some()
    }

    fn is_finished(&self) -> bool {
        self.pending.is_empty() || self.has_failed()
    }
}

/// Decides the outcome. It also adds the checks that did not run, so that every report of a job
/// lists the same checks.
fn conclude(
    mut report: TargetReport,
    mut pending: VecDeque<PlannedCheck>,
    options: GateOptions,
) -> TargetReport {
    if report.fault.is_none()
        && let Some(reason) = report.reason.clone()
    {
        // If no check is pending, the error occurred while the containers were removed.
        let planned = pending.pop_front().unwrap_or(CheckKind::CleanUp.into());
        report
            .checks
            .push(Check::new(planned, Status::Unknown, reason, 0.0));
    }
    for planned in pending {
        report.checks.push(Check::new(
            planned,
            Status::Skipped,
            "an earlier check did not pass".to_owned(),
            0.0,
        ));
    }
    report.with_verdict(options.fails_on_warnings)
}

fn interface(program: &ConductorImage) -> Interface<'_> {
    Interface {
        flags: &program.flags,
        hidden_flags: &program.hidden_flags,
        variables: &program.variables,
    }
}

/// Appends those of the `items` that `list` lacks. Both releases of an upgrade may yield the same ones.
fn add_missing<T: PartialEq>(list: &mut Vec<T>, items: impl IntoIterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
