//! One target on one state: boots it, does the checks one after the other, and reports.

use std::collections::VecDeque;

use futures_util::future::try_join_all;
use tokio::time::Instant;

use super::checks::{SNAPSHOT_FLAGS, Seen, Stop, Trial, plan, state};
use super::companion::{ChainHead, Companion};
use super::conductor::Conductors;
use super::container::Storage;
use super::image::{Image, check_known};
use super::options::{GateOptions, Stack};
use super::program::ConductorImage;
use super::report::{BootedImage, Check, Status, TargetReport};
use super::settings::Settings;
use super::site::{Site, docker_answers};
use super::stack::Chain;
use super::staged::StateCopy;
use super::target::Job;
use super::{Error, OnProgress};
use crate::report::with_sources;

/// Does a job on a copy of the state and reports. Containers and network are removed, unless they are to be kept.
pub async fn run(staged: &StateCopy, job: &Job, options: GateOptions, progress: OnProgress<'_>) -> TargetReport {
    let told = |it: &Check| progress(&format!("{job}: {}: {}: {}", it.name, it.outcome.word(), it.detail));
    watch(staged, job, options, &Settings::default(), progress, &told).await
}

/// The same with a user's settings, and `on_check` gets each check as soon as it is done.
pub(crate) async fn watch(
    staged: &StateCopy,
    job: &Job,
    options: GateOptions,
    settings: &Settings,
    progress: OnProgress<'_>,
    on_check: OnCheck<'_>,
) -> TargetReport {
    let now = Instant::now();
    let planned = plan(job, options.stack, staged.nodes.len()).into();
    let report = TargetReport { unused_settings: settings.unused(), ..TargetReport::new(job) };
    let mut run = Run { staged, job, options, settings, progress, on_check, report, planned, since: now };
    if let Err(error) = run.fill().await {
        run.report.reason = Some(with_sources(&error));
    }
    TargetReport { seconds: tenths(now), ..run.finish() }
}

/// Gets a check when it is done.
type OnCheck<'a> = &'a (dyn Fn(&Check) + Sync);

/// Fills a report, check by check.
struct Run<'a> {
    staged: &'a StateCopy,
    job: &'a Job,
    options: GateOptions,
    settings: &'a Settings,
    progress: OnProgress<'a>,
    on_check: OnCheck<'a>,
    report: TargetReport,
    /// Names of the checks that are not done yet.
    planned: VecDeque<String>,
    /// Start of the check that is being done.
    since: Instant,
}

impl Run<'_> {
    async fn fill(&mut self) -> Result<(), Error> {
        // What is known already isn't built for minutes.
        self.add(state(self.staged, self.job))?;
        if self.has_failed() {
            return Ok(());
        }
        self.job.targets().into_iter().try_for_each(check_known)?;
        docker_answers().await?;
        let site = Site::create_for(self.options.keep).await?;
        let programs = self.programs(&site).await?;
        self.report.images = programs.iter().map(|it| booted(&it.image, it.version.clone())).collect();
        if let Some((program, flag)) = programs.iter().find_map(|it| Some((it, it.unknown(self.settings)?))) {
            let why = format!("{} doesn't know {flag}, and ends at it", program.image.name);
            return self.add(Err(Stop::Refused(why)));
        }
        let companions = self.start_stubs(&site).await?;
        self.live(self.staged, &programs, site, companions).await?;
        if self.is_over() {
            return Ok(());
        }
        let site = Site::create_for(self.options.keep).await?;
        let hosts = self.staged.nodes.iter().map(|id| Ok(self.staged.address(id)?.0));
        let hosts = hosts.collect::<Result<Vec<_>, Error>>()?;
        let Chain { companions, head, images } = Chain::start(&site, &hosts, self.progress).await?;
        self.report.images.extend(images.iter().map(|image| booted(image, None)));
        self.report.chain = Some(head.head);
        self.live(&self.staged.with_head(&head)?, &programs, site, companions).await
    }

    /// The programs of all targets, and all else that is built: a build takes all processors, and a program that is asked for its
    /// help must answer in time.
    async fn programs(&self, site: &Site) -> Result<Vec<ConductorImage>, Error> {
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
        // At the same time: each of them takes a second.
        try_join_all(images.into_iter().map(|(it, image)| ConductorImage::of_target(it, image, self.settings, site)))
            .await
    }

    /// A stub for each op-conductor.
    async fn start_stubs(&self, site: &Site) -> Result<Vec<Companion>, Error> {
        if !self.job.from().has_conductor() {
            return Ok(Vec::new());
        }
        let image = &Image::stub(self.progress).await?;
        let hosts: Vec<String> = self.staged.nodes.iter().map(|_| site.next_name("stub")).collect();
        let head = self.staged.payload();
        try_join_all(hosts.iter().map(|host| Companion::stub(site, host, image, head, ChainHead::Seeded))).await
    }

    /// Boots the state, each server with its companion, and does one check after the other, until one fails or needs a chain of its own.
    async fn live(
        &mut self,
        staged: &StateCopy,
        programs: &[ConductorImage],
        site: Site,
        companions: Vec<Companion>,
    ) -> Result<(), Error> {
        (self.progress)(&format!("{}: starting {} servers", self.job, staged.nodes.len()));
        let mut nodes = Conductors::new(site);
        nodes.companions.extend(staged.nodes.iter().cloned().zip(companions));
        let snapshots: &[&str] = if let Job::Upgrade(_) = self.job { &SNAPSHOT_FLAGS } else { &[] };
        let directories: Vec<_> = staged.nodes.iter().map(|id| (id, staged.directory(id))).collect();
        let places = directories.iter().map(|(id, path)| Ok((id.as_str(), staged.address(id)?, Storage::Copy(path))));
        let places = places.collect::<Result<Vec<_>, Error>>()?;
        nodes.start_each(&programs[0], &places, &[snapshots, staged.flags()].concat()).await?;
        self.since = Instant::now();
        let (job, options, led) = (self.job, self.options, Instant::now());
        let (leader, tip, to_replace) = (None, None, Vec::new());
        let mut trial = Trial { staged, job, programs, options, nodes, leader, led, tip, to_replace };
        let mut done = Ok(());
        while let Some(name) = self.planned.front().cloned() {
            let seen = trial.check(&name).await;
            done = self.add(seen);
            if done.is_err() || self.has_failed() || self.planned.front().is_some_and(|next| next == "chain") {
                break;
            }
        }
        // Without it the page lacks a picture, and no more.
        self.report.timeline.extend(trial.nodes.timeline().await.unwrap_or_default());
        if done.is_err() || self.has_failed() {
            self.report.logs = Some(trial.nodes.logs().await);
        }
        if self.options.keep && (done.is_err() || self.is_over()) {
            self.report.kept = Some(trial.nodes.site().name().to_owned());
            trial.nodes.cluster.site.keep();
            return done;
        }
        done.and(trial.nodes.end().await)
    }

    /// Adds the next check, which was done; the error says why it couldn't be.
    fn add(&mut self, seen: Seen) -> Result<(), Error> {
        let (outcome, detail) = match seen {
            Ok(detail) => (Status::Passed, detail),
            Err(Stop::Refused(detail)) => (Status::Failed, detail),
            Err(Stop::Unable(error)) => return Err(error),
        };
        let name = self.planned.pop_front().unwrap_or_default().into();
        let check = Check { name, outcome, detail, seconds: tenths(self.since) };
        self.since = Instant::now();
        (self.on_check)(&check);
        self.report.checks.push(check);
        Ok(())
    }

    fn has_failed(&self) -> bool {
        self.report.checks.iter().any(|check| check.outcome == Status::Failed)
    }

    fn is_over(&self) -> bool {
        self.planned.is_empty() || self.has_failed()
    }

    /// Adds the checks that were not done, so that a report has the same ones whatever happens: the first is unknown when an
    /// error was the reason, and the rest are skipped.
    fn finish(mut self) -> TargetReport {
        let mut error = self.report.reason.clone().filter(|_| !self.has_failed());
        self.report.outcome = match error {
            _ if self.has_failed() => Status::Failed,
            Some(_) => Status::Unknown,
            None => Status::Passed,
        };
        // All was checked, and then what was started could not be removed.
        let clean_up = (error.is_some() && self.planned.is_empty()).then(|| "clean-up".to_owned());
        for name in self.planned.into_iter().chain(clean_up) {
            let skipped = (Status::Skipped, "not done: a check before it did not pass".to_owned());
            let (outcome, detail) = error.take().map_or(skipped, |reason| (Status::Unknown, reason));
            self.report.checks.push(Check { name: name.into(), outcome, detail, seconds: 0.0 });
        }
        self.report
    }
}

fn booted(image: &Image, version: Option<String>) -> BootedImage {
    BootedImage { name: image.name.clone(), version }
}

/// Seconds since then, rounded.
fn tenths(since: Instant) -> f64 {
    (since.elapsed().as_secs_f64() * 10.0).round() / 10.0
}
