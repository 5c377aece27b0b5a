//! Runs one job on one state: starts the cluster, runs the checks in order, and builds the report.

use std::collections::VecDeque;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::checks::{
    CheckContext, CheckError, CheckKind, CheckResult, SNAPSHOT_FLAGS, check_state, plan,
};
use super::conductor_cluster::Conductors;
use super::conductor_image::ConductorImage;
use super::container::Storage;
use super::image::{Image, check_known};
use super::network::{Site, docker_answers};
use super::options::{GateOptions, Stack};
use super::report::{BootedImage, Check, Fault, Status, TargetReport};
use super::sequencer::{ChainHead, Companion};
use super::settings::{Selection, Settings};
use super::stack::Chain;
use super::state_copy::StateCopy;
use super::target::Job;
use super::timeline::longest_uptime;
use super::{Error, OnProgress};
use crate::report::with_sources;

/// Runs a job on a copy of the state. Containers and networks are removed unless
/// [`GateOptions::keep`] is set.
pub async fn run(
    staged: &StateCopy,
    job: &Job,
    options: GateOptions,
    progress: OnProgress<'_>,
) -> TargetReport {
    run_with_settings(
        staged,
        job,
        options,
        &Settings::default(),
        progress,
        &|check| {
            progress(&format!(
                "{job}: {}: {}: {}",
                check.name,
                check.outcome.word(),
                check.detail
            ));
        },
    )
    .await
}

/// Runs a job with the user's op-conductor settings, and calls `on_check` after each check.
pub(crate) async fn run_with_settings(
    staged: &StateCopy,
    job: &Job,
    options: GateOptions,
    settings: &Settings,
    progress: OnProgress<'_>,
    on_check: OnCheck<'_>,
) -> TargetReport {
    let start = Instant::now();
    let mut runner = Runner {
        staged,
        job,
        options,
        settings,
        progress,
        on_check,
        report: TargetReport::new(job, staged),
        pending: plan(job, options, staged.nodes.len()).into(),
        check_start: start,
    };
    runner.record_settings(&settings.select(&[], gate_flags(job)));
    if let Err(error) = runner.run().await {
        runner.report.reason = Some(with_sources(&error));
    }
    TargetReport {
        seconds: seconds_since(start),
        ..runner.finish()
    }
}

/// Receives each check as soon as it has finished.
type OnCheck<'a> = &'a (dyn Fn(&Check) + Sync);

/// The state of a job while it runs.
struct Runner<'a> {
    staged: &'a StateCopy,
    job: &'a Job,
    options: GateOptions,
    settings: &'a Settings,
    progress: OnProgress<'a>,
    on_check: OnCheck<'a>,
    report: TargetReport,
    /// The checks that have not finished. The first one is running.
    pending: VecDeque<CheckKind>,
    check_start: Instant,
}

impl Runner<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        // The state is checked first, because building an image can take minutes.
        self.record(check_state(self.staged, self.job))?;
        if self.has_failed() {
            return Ok(());
        }
        self.job.targets().into_iter().try_for_each(check_known)?;
        docker_answers().await?;
        let site = Site::create_for(self.options.keep).await?;
        let mut programs = self.prepare_programs(&site).await?;
        self.report.images = programs
            .iter()
            .map(|program| booted(&program.image, program.version.clone()))
            .collect();
        if let Some(reason) = self.find_unsupported_flag(&programs) {
            return self.record(Err(CheckError::Failed(reason)));
        }
        self.apply_settings(&mut programs);

        let stubs = self.start_stubs(&site).await?;
        self.run_cluster(self.staged, &programs, site, stubs)
            .await?;
        if self.is_finished() {
            return Ok(());
        }

        // The remaining checks need the real stack.
        let site = Site::create_for(self.options.keep).await?;
        let hosts = self
            .staged
            .nodes
            .iter()
            .map(|id| Ok(self.staged.address(id)?.0));
        let hosts = hosts.collect::<Result<Vec<_>, Error>>()?;
        let Chain {
            companions,
            head,
            images,
        } = Chain::start(&site, &hosts, self.progress).await?;
        self.report
            .images
            .extend(images.iter().map(|image| booted(image, None)));
        self.report.chain = Some(head.head);
        self.run_cluster(&self.staged.with_head(&head)?, &programs, site, companions)
            .await
    }

    /// Builds every image that the job needs, and returns one program per target.
    ///
    /// All builds come first, because a build uses every processor and would make a container time
    /// out.
    async fn prepare_programs(&self, site: &Site) -> Result<Vec<ConductorImage>, Error> {
        let mut images = Vec::new();
        for target in self.job.targets() {
            images.push((target, Image::of(target, self.progress).await?));
        }
        if self.job.from().has_conductor() {
            Image::stub(self.progress).await?;
        }
        if self.options.stack == Stack::Real {
            Image::stack(self.progress).await?;
        }
        try_join_all(
            images
                .into_iter()
                .map(|(target, image)| ConductorImage::for_target(target, image, site)),
        )
        .await
    }

    /// Describes the first flag of the settings file that one of the releases would exit on.
    fn find_unsupported_flag(&self, programs: &[ConductorImage]) -> Option<String> {
        programs
            .iter()
            .zip(self.job.targets())
            .filter(|(program, _)| !program.is_raft())
            .find_map(|(program, target)| {
                let flag = self.settings.find_unsupported_flag(&program.flags)?;
                Some(format!("{target} has no flag {flag} and would exit on it"))
            })
    }

    fn apply_settings(&mut self, programs: &mut [ConductorImage]) {
        let supported_flags: Vec<_> = programs.iter().map(|program| &program.flags).collect();
        let selection = self.settings.select(&supported_flags, gate_flags(self.job));
        self.record_settings(&selection);
        for (program, arguments) in programs.iter_mut().zip(selection.arguments) {
            program.user_arguments = arguments;
            if let Some(rollup) = &self.settings.rollup {
                program.rollup.clone_from(rollup);
            }
        }
    }

    fn record_settings(&mut self, selection: &Selection) {
        self.report.applied_settings.clone_from(&selection.applied);
        self.report.ignored_settings.clone_from(&selection.ignored);
        self.report.unused_settings = selection
            .ignored
            .iter()
            .map(|setting| setting.name.clone())
            .collect();
        self.report.ignored_lines = self.settings.other_lines().to_vec();
    }

    /// Starts one stub for each op-conductor.
    async fn start_stubs(&self, site: &Site) -> Result<Vec<Companion>, Error> {
        if !self.job.from().has_conductor() {
            return Ok(Vec::new());
        }
        let image = &Image::stub(self.progress).await?;
        let hosts: Vec<String> = self
            .staged
            .nodes
            .iter()
            .map(|_| site.next_name("stub"))
            .collect();
        let head = self.staged.payload();
        try_join_all(
            hosts
                .iter()
                .map(|host| Companion::stub(site, host, image, head, ChainHead::Seeded)),
        )
        .await
    }

    /// Starts the servers and runs checks until one fails, or the next one needs a new cluster on
    /// the real stack.
    async fn run_cluster(
        &mut self,
        staged: &StateCopy,
        programs: &[ConductorImage],
        site: Site,
        companions: Vec<Companion>,
    ) -> Result<(), Error> {
        // A job has one target, or two for an upgrade.
        let old_program = &programs[0];
        let new_program = programs.last().unwrap_or(old_program);
        (self.progress)(&format!("{}: starting the servers", self.job));
        let mut nodes = Conductors::new(site);
        nodes
            .companions
            .extend(staged.nodes.iter().cloned().zip(companions));
        let directories: Vec<_> = staged
            .nodes
            .iter()
            .map(|id| (id, staged.directory(id)))
            .collect();
        let mut places = Vec::new();
        for (id, directory) in &directories {
            places.push((id.as_str(), staged.address(id)?, Storage::Copy(directory)));
        }
        nodes
            .start_each(
                old_program,
                &places,
                &[gate_flags(self.job), staged.flags()].concat(),
            )
            .await?;

        self.check_start = Instant::now();
        let mut context = CheckContext::new(
            staged,
            self.job,
            (old_program, new_program),
            self.options,
            nodes,
        );
        let mut result = Ok(());
        while let Some(&check) = self.pending.front() {
            result = self.record(context.run(check).await);
            if result.is_err()
                || self.has_failed()
                || self.pending.front() == Some(&CheckKind::Chain)
            {
                break;
            }
        }

        let CheckContext {
            nodes,
            isolated_logs,
            ..
        } = context;
        self.record_timeline(&nodes, new_program).await;
        if result.is_err() || self.has_failed() {
            self.report.logs = Some(nodes.logs().await + &isolated_logs);
        }
        if self.options.keep && (result.is_err() || self.is_finished()) {
            self.report.kept = Some(nodes.site().name().to_owned());
            nodes.cluster.site.keep();
            return result;
        }
        result.and(nodes.end().await)
    }

    async fn record_timeline(&mut self, nodes: &Conductors, tested_program: &ConductorImage) {
        // The timeline does not affect the verdict, so an error only leaves it empty.
        let timeline = nodes.timeline().await.unwrap_or_default();
        let now = jiff::Timestamp::now();
        let uptime = longest_uptime(&timeline, &tested_program.image.name, now);
        self.report.observed_seconds = self.report.observed_seconds.max(uptime);
        self.report.timeline.extend(timeline);
        self.report.timeline_end = Some(now);
    }

    /// Records the result of the running check. An inconclusive result is returned as the error.
    fn record(&mut self, result: CheckResult) -> Result<(), Error> {
        let (outcome, detail) = match result {
            Ok(detail) => (Status::Passed, detail),
            Err(CheckError::Skipped(reason)) => (Status::Skipped, reason),
            Err(CheckError::Failed(reason)) => {
                self.report.fault = Some(Fault::Release);
                (Status::Failed, reason)
            }
            Err(CheckError::InvalidState(reason)) => {
                self.report.fault = Some(Fault::State);
                (Status::Failed, reason)
            }
            Err(CheckError::Inconclusive(error)) => return Err(error),
        };
        if let Some(kind) = self.pending.pop_front() {
            let check = Check::new(kind, outcome, detail, seconds_since(self.check_start));
            (self.on_check)(&check);
            self.report.checks.push(check);
        }
        self.check_start = Instant::now();
        Ok(())
    }

    fn has_failed(&self) -> bool {
        self.report.fault.is_some()
    }

    fn is_finished(&self) -> bool {
        self.pending.is_empty() || self.has_failed()
    }

    /// Sets the outcome and adds the checks that did not run, so that every report of a job lists
    /// the same checks.
    fn finish(mut self) -> TargetReport {
        if self.has_failed() {
            self.report.outcome = Status::Failed;
        } else if let Some(reason) = self.report.reason.clone() {
            self.report.outcome = Status::Unknown;
            // If no check is pending, the error occurred while the containers were removed.
            let kind = self.pending.pop_front().unwrap_or(CheckKind::CleanUp);
            self.report
                .checks
                .push(Check::new(kind, Status::Unknown, reason, 0.0));
        } else {
            self.report.outcome = Status::Passed;
        }
        for kind in self.pending {
            self.report.checks.push(Check::new(
                kind,
                Status::Skipped,
                "an earlier check did not pass".to_owned(),
                0.0,
            ));
        }
        self.report
    }
}

/// Returns the flags that the gate adds for this kind of job.
fn gate_flags(job: &Job) -> &'static [&'static str] {
    match job {
        Job::Boot(_) => &[],
        Job::Upgrade(_) => &SNAPSHOT_FLAGS,
    }
}

fn booted(image: &Image, version: Option<String>) -> BootedImage {
    BootedImage {
        name: image.name.clone(),
        version,
    }
}

/// Returns the elapsed seconds, rounded to one decimal place.
fn seconds_since(start: Instant) -> f64 {
    (start.elapsed().as_secs_f64() * 10.0).round() / 10.0
}
