//! The `gate` subcommand, which tests op-conductor releases on a copy of the state, in containers.

mod backup_age;
mod clean;
mod cluster_options;
#[cfg(test)]
mod format_tests;
mod github;
mod html;
mod junit;
mod markdown;
mod outcome;
mod parts;
mod progress;
mod reports;
mod settings_files;
mod signals;
mod state_source;
mod target_names;
mod text;
mod timeline_svg;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::anyhow;
use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, ValueEnum};
use futures_util::{StreamExt, stream};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::time::timeout;

use self::backup_age::BackupAge;
use self::cluster_options::ClusterOptions;
use self::progress::ProgressPrinter;
use self::settings_files::{SettingsFlag, deployed_target};
use self::signals::{Interrupt, LEFTOVER_HINT, Signals};
use self::state_source::TestedState;
use self::target_names::Spelled;
use crate::cli::args::unsafe_head::HeadOptions;
use crate::cli::args::values::{self, FailOn};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output_file::{check_distinct_reports, check_report_path};
use crate::cli::render::text::pluralize;
use crate::gate::{
    self, ChangeName, CheckSelection, ContainerFlags, GateOptions, Job, MAX_SERVERS, Observer,
    SampleBlock, Settings, SettingsInput, Stack, StateCopy, Target, TargetReport, Upgrade,
    VerbatimFlag,
};
use crate::payload::Release;

/// The stack size of the thread that runs the jobs. It is the usual size for a main thread.
const JOB_STACK_LEN: usize = 8 << 20;
/// The time within which Docker must confirm the clean-up after an interrupt.
const LEFTOVER_QUERY_TIMEOUT: Duration = Duration::from_secs(5);

const HELP: &str = "\
Examples:
  Test the upgrade between two versions of your rendered manifests:
    op-conductor-init gate --sample --old-conductor-settings old.yaml \\
      --conductor-settings new.yaml

  Test generated state in CI:
    op-conductor-init gate ./raft-state --junit gate.xml

  Test any image on the latest backup, and keep it running for a minute:
    op-conductor-init gate /backups --soak 60s \\
      --target example.org/op-conductor:v1.20.0

  Test the upgrade to your own build, and its rollback:
    op-conductor-init gate ./raft-state --upgrade v0.9.4.../op-conductor \\
      --rollup-config rollup.json --conductor-settings op-conductor.env

Exit status:
  0    every target passed; the result names any check that was skipped
  1    a failed check, a breaking change, invalid state, or --fail-on warning
  2    not tested: no Docker, no image, a fault of the host, a locked state, an
       undecodable unsafe head, refused settings, invalid usage, or an I/O error
  130  interrupted by Ctrl-C; a second signal skips the clean-up
  143  interrupted by SIGTERM; a second signal skips the clean-up";

/// The notes that only the man page and the reference have.
const DETAILS: &str = "\
Some releases are built on first use, with Go or Docker. --clean removes them.
For the others, gate pulls the official image.
Each target gets a copy of the state, its own network, and a stub in place of
op-node and the execution client. `explain gate CHECK` describes each check:";

/// Returns the end of `--help`, with the names of the checks.
fn help_with_checks() -> String {
    format!(
        "Optional checks: {}\nOther checks: {}\n\n{HELP}",
        CheckSelection::names().join(", "),
        CheckSelection::other_names().join(", ")
    )
}

/// Returns the end of the man page, with the titles of the checks from their reference.
fn detailed_help() -> String {
    let checks: String = include_str!("../../../../docs/reference/gate-checks.md")
        .lines()
        .filter_map(|line| line.strip_prefix("## ")?.split_once(": "))
        .map(|(name, title)| format!("  {name:<14}{title}\n"))
        .collect();
    format!("{HELP}\n\n{DETAILS}\n{checks}")
}

/// Test op-conductor releases on a copy of a cluster's state, in containers
///
/// Checks that a release loads the Raft state, elects the initial leader, produces blocks, fails
/// over, and survives restarts and crashes. The original state is never modified. Without DIR or
/// --nodes, gate uses ./raft-state if it exists, and otherwise a sample cluster. Requires Docker.
#[derive(Debug, Args)]
#[command(after_help = help_with_checks(), after_long_help = detailed_help())]
#[command(group = ArgGroup::new("any_upgrade").args(["upgrade", "old_conductor_settings"]).multiple(true))]
pub(crate) struct Options {
    /// Directory with one subdirectory per server, a backup of all servers or of one, a directory
    /// of backups (the latest is used), or a directory with a backup from each host [default:
    /// ./raft-state]
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,

    /// Test a sample of three servers instead of your state
    #[arg(long, conflicts_with_all = ["state_dir", "nodes"])]
    sample: bool,

    /// Release to test: a version such as v0.9.9, latest for the newest known one, an image name,
    /// a program such as ./op-conductor, or raft:<version>. Repeatable [default: the image in the
    /// settings, or without settings v0.9.4]
    #[arg(long, value_name = "TARGET", value_delimiter = ',')]
    target: Vec<Spelled<Target>>,

    /// Any image of op-conductor, as for --target
    #[arg(long, hide = true, value_name = "IMAGE", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
    image: Vec<String>,

    /// Test a rolling upgrade from one target to another, and its rollback. Repeatable
    #[arg(long, value_name = "FROM..TO", value_delimiter = ',')]
    upgrade: Vec<Spelled<Upgrade>>,

    /// Skip the rollback after an upgrade
    #[arg(long, requires = "any_upgrade")]
    no_rollback: bool,

    /// The op-node and execution client that each op-conductor connects to
    #[arg(long, value_name = "STACK", value_enum, default_value = "stub")]
    stack: Stack,

    /// Your chain's rollup configuration. Some releases exit on an unknown field
    #[arg(long, value_name = "FILE")]
    rollup_config: Option<PathBuf>,

    /// Your op-conductor's flags and variables: a list such as an environment file, rendered
    /// Kubernetes objects, or a Compose file
    ///
    /// The file's image and program are tested, with every setting except addresses, paths and
    /// identities. If the file does not contain a setting's value, the run is refused until you supply or accept it.
    #[arg(long, value_name = "FILE")]
    conductor_settings: Option<PathBuf>,

    /// The settings before an upgrade, which the old release also gets in the rollback [default: the
    /// same as the new release]
    ///
    /// Without --upgrade, gate tests the upgrade between the images of the two files.
    #[arg(long, value_name = "FILE", requires = "conductor_settings")]
    old_conductor_settings: Option<PathBuf>,

    /// Flag to pass to op-conductor unchanged, as in --conductor-flag=--name=value. Repeatable
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    conductor_flag: Vec<VerbatimFlag>,

    /// Run the release as this user [default: the user in the settings, or else the image's]
    #[arg(long, value_name = "USER[:GROUP]", value_parser = NonEmptyStringValueParser::new())]
    user: Option<String>,

    /// Run the release with a read-only root file system [default: as in the settings]
    #[arg(long)]
    read_only: bool,

    /// Run the release with a writable root file system, whatever the settings say
    #[arg(long, conflicts_with = "read_only")]
    no_read_only: bool,

    /// Keep the tested release running and committing blocks for this long, to catch late crashes
    #[arg(long, value_name = "DURATION", value_parser = values::parse_duration)]
    soak: Option<Duration>,

    /// Optional checks to run: all, none, or a list such as failover,crash
    ///
    /// The checks up to next-block, the steps of an upgrade and state-left always run.
    #[arg(long, value_name = "CHECKS", default_value = "all")]
    checks: CheckSelection,

    /// Also write a JUnit report to this file
    #[arg(long, value_name = "FILE", value_parser = values::report_path_in_existing_dir())]
    junit: Option<PathBuf>,

    /// Also write an HTML report to this file
    #[arg(long, value_name = "FILE", value_parser = values::report_path_in_existing_dir())]
    html: Option<PathBuf>,

    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value = "text")]
    format: Format,

    /// Also show what each check observed, each setting, and routine notes
    #[arg(long)]
    verbose: bool,

    /// With warning, also exit with status 1 if a target has a warning or a skipped check
    ///
    /// A check that a slow host prevents does not count. For warnings about the state, use the same
    /// flag of verify.
    #[arg(long, value_name = "SEVERITY", value_enum, default_value = "error")]
    fail_on: FailOn,

    /// Accept an intended change or an untested setting, by the name that gate prints, as in
    /// --accept=flag:rpc.port. Repeatable
    ///
    /// A change that can break a deployment fails the run unless it is accepted. The flag replaces
    /// the list of the configuration file.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    accept: Vec<ChangeName>,

    /// Timeout for each expected event
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = values::parse_duration)]
    timeout: Duration,

    /// Number of targets to test in parallel
    #[arg(long, value_name = "N", default_value = "1")]
    parallel: NonZeroUsize,

    /// Keep the containers and their network for inspection
    #[arg(long)]
    keep: bool,

    /// Remove the images that gate built and the containers of earlier runs, then exit
    #[arg(long, conflicts_with_all = ["state_dir", "target", "image", "upgrade"])]
    clean: bool,

    #[command(flatten)]
    cluster: ClusterOptions,

    #[command(flatten)]
    head: HeadOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
    /// Annotations and a job summary for GitHub Actions
    Github,
    /// The job summary, to paste into a pull request
    Markdown,
}

/// Makes an unsafe head flag conflict with `--state-dir`, because it applies only to state that
/// `gate` generates. Other flags are returned unchanged.
pub(crate) fn restrict_head_flag(arg: clap::Arg) -> clap::Arg {
    match arg.get_id().as_str() {
        "unsafe_head" | "execution_rpc" | "block" | "rpc_header" => arg.conflicts_with("state_dir"),
        _ => arg,
    }
}

/// The inputs of a run, and the latest report of each job.
struct TestRun {
    tested_state: TestedState,
    copy: StateCopy,
    backup_age: Option<BackupAge>,
    settings: Settings,
    old_settings: Option<Settings>,
    /// The jobs, in the order of the output.
    jobs: Vec<Job>,
    /// One report per job. Until a job has finished, its report says that it was interrupted.
    reports: Mutex<Vec<TargetReport>>,
}

impl TestRun {
    /// Returns the older sample if all jobs ran on it, and otherwise the run's state.
    fn tested_copy(&self) -> &StateCopy {
        let older_version = Some(SampleBlock::OLDER.layout.version());
        if self
            .reports()
            .iter()
            .all(|report| report.block_version == older_version)
        {
            self.copy.for_sample(SampleBlock::OLDER)
        } else {
            &self.copy
        }
    }

    fn reports(&self) -> Vec<TargetReport> {
        self.reports
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn set_report(&self, job_index: usize, report: TargetReport) {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)[job_index] = report;
    }
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let runtime = start_runtime()?;
        let result = self.run_on(&runtime);
        // A cancelled request must not delay the exit.
        runtime.shutdown_background();
        result
    }

    fn run_on(&self, runtime: &Runtime) -> Result<Verdict, Failure> {
        let _runtime_guard = runtime.enter();
        if self.clean {
            runtime.block_on(clean::remove_leftovers())?;
            return Ok(Verdict::Passed);
        }
        check_distinct_reports(self.junit.as_deref(), self.html.as_deref())?;
        for (flag, path) in [("--junit", &self.junit), ("--html", &self.html)] {
            if let Some(path) = path {
                check_report_path(flag, path)?;
            }
        }
        for upgrade in &self.upgrade {
            upgrade.refuse_empty()?;
        }

        // Signals are handled from here on, so that an interrupt leaves no container or temporary
        // file behind.
        let signals = Signals::listen()?;
        let progress = ProgressPrinter::new(self.format);
        let result = self
            .prepare_run()
            .and_then(|run| self.test_and_report(&run, runtime, &signals, &progress));
        progress.finish();
        result
    }

    /// Reads the settings and copies the state. Fails if no release could run on that state.
    fn prepare_run(&self) -> Result<TestRun, Failure> {
        let (settings, old_settings) = self.read_settings()?;
        let jobs = self.choose_jobs(&settings, old_settings.as_ref())?;
        let generate = |block| self.cluster.generate_state(&self.head, block);
        let (tested_state, mut copy) = match self.state_dir() {
            Some(path) => state_source::copy_state(path)?,
            None => generate(SampleBlock::CURRENT)?,
        };
        if tested_state == TestedState::Sample && !self.head.is_given() {
            copy.older_sample = Some(Box::new(generate(SampleBlock::OLDER)?.1));
        }

        let mut reports = Vec::new();
        for job in &jobs {
            copy.check_for(job)
                .map_err(|error| state_source::state_failure(&error, str::to_owned))?;
            reports.push(gate::report_before_start(&copy, job, self.gate_options()));
        }
        self.check_stack(&copy, &jobs)?;
        Ok(TestRun {
            backup_age: BackupAge::read(&tested_state, &copy),
            tested_state,
            copy,
            settings,
            old_settings,
            jobs,
            reports: Mutex::new(reports),
        })
    }

    /// Runs the jobs until they finish or a signal arrives, and reports their results.
    ///
    /// The jobs have their own thread, because cancelling them blocks until their containers are
    /// removed, and the reports must not wait for that.
    fn test_and_report(
        &self,
        run: &TestRun,
        runtime: &Runtime,
        signals: &Signals,
        progress: &ProgressPrinter,
    ) -> Result<Verdict, Failure> {
        let (result_sender, result_receiver) = oneshot::channel();
        let mut interrupt = None;
        let verdict = std::thread::scope(|scope| {
            std::thread::Builder::new()
                .stack_size(JOB_STACK_LEN)
                .spawn_scoped(scope, || {
                    runtime.block_on(async {
                        tokio::select! {
                            biased;
                            _ = signals.interrupted() => {}
                            result = self.run_jobs(run, progress) => drop(result_sender.send(result)),
                        }
                    });
                })
                .map_err(Failure::new)?;
            interrupt = runtime.block_on(async {
                tokio::select! {
                    biased;
                    interrupt = signals.interrupted() => Ok(Some(interrupt)),
                    result = result_receiver => result.map_err(Failure::new)?.map(|()| None),
                }
            })?;
            progress.finish();
            let verdict = self.report_results(run, interrupt);
            signals.confirm_reports_written();
            verdict
        });
        match interrupt {
            Some(interrupt) => Err(runtime.block_on(describe_cleanup(interrupt, &run.reports()))),
            None => verdict,
        }
    }

    /// Returns `--state-dir`, or `generate`'s default output directory if no flag selects another
    /// state.
    fn state_dir(&self) -> Option<&Path> {
        if self.state_dir.is_some()
            || self.sample
            || self.cluster.is_given()
            || self.head.is_given()
        {
            return self.state_dir.as_deref();
        }
        let default_dir = Path::new("raft-state");
        default_dir.is_dir().then_some(default_dir)
    }

    /// Reads the settings that the flags describe, and those of the old release if it has its own.
    fn read_settings(&self) -> Result<(Settings, Option<Settings>), Failure> {
        let rollup = self
            .rollup_config
            .as_deref()
            .map(settings_files::read_rollup_config)
            .transpose()?;
        let read_only = if self.no_read_only {
            Some(false)
        } else {
            self.read_only.then_some(true)
        };
        let input = SettingsInput {
            rollup,
            verbatim: self.conductor_flag.clone(),
            container: ContainerFlags {
                user: self.user.clone(),
                read_only,
            },
            accepted: &self.accept,
            ..SettingsInput::default()
        };
        let path = self.conductor_settings.as_deref();
        let settings = settings_files::read_settings(SettingsFlag::New, path, input.clone())?;
        let Some(old_path) = self.old_conductor_settings.as_deref() else {
            return Ok((settings, None));
        };
        let old = settings_files::read_settings(SettingsFlag::Old, Some(old_path), input)?;
        Ok((settings, Some(old)))
    }

    /// Checks that the real stack, if requested, supports the jobs and the number of servers.
    fn check_stack(&self, copy: &StateCopy, jobs: &[Job]) -> Result<(), Failure> {
        if self.stack == Stack::Stub {
            return Ok(());
        }
        if let Some(job) = jobs
            .iter()
            .find(|job| !job.initial_target().has_conductor())
        {
            return Err(Failure::new(anyhow!(
                "--stack real: {job} is Raft alone, which does not use an op-node"
            )));
        }
        let server_count = copy.nodes.len();
        if server_count > MAX_SERVERS {
            let error = anyhow!(
                "--stack real: expected at most {MAX_SERVERS} servers, found {server_count}"
            );
            return Err(Failure::new(error));
        }
        Ok(())
    }

    fn names_target(&self) -> bool {
        !self.target.is_empty() || !self.image.is_empty() || !self.upgrade.is_empty()
    }

    fn uses_default_target(&self) -> bool {
        !self.names_target() && self.conductor_settings.is_none()
    }

    /// Returns the jobs that the user has named, or else the one that the settings describe.
    fn choose_jobs(
        &self,
        settings: &Settings,
        old: Option<&Settings>,
    ) -> Result<Vec<Job>, Failure> {
        if self.uses_default_target() {
            return Ok(vec![Job::Boot(Target::Conductor(Release::gate_default()))]);
        }
        if self.names_target() {
            if old.is_some() && self.upgrade.is_empty() {
                let error = anyhow!(
                    "--old-conductor-settings is for an upgrade, but only targets are named"
                );
                return Err(Failure::new(error).hint(
                    "name the upgrade with --upgrade, or name no target to test the upgrade between \
                     the images of the two files",
                ));
            }
            return Ok(self.named_jobs());
        }
        let to = deployed_target(SettingsFlag::New, settings)?;
        let Some(old) = old else {
            return Ok(vec![Job::Boot(to)]);
        };
        Ok(vec![Job::Upgrade(Upgrade {
            from: deployed_target(SettingsFlag::Old, old)?,
            to,
            rollback: !self.no_rollback,
        })])
    }

    /// Returns the jobs that the user has named, in the order of the output.
    fn named_jobs(&self) -> Vec<Job> {
        let images = self.image.iter().cloned().map(Target::Image);
        let targets = self
            .target
            .iter()
            .map(|target| target.value.clone())
            .chain(images)
            .map(Job::Boot);
        let rollback = !self.no_rollback;
        let upgrades = self.upgrade.iter().map(|upgrade| {
            Job::Upgrade(Upgrade {
                rollback,
                ..upgrade.value.clone()
            })
        });
        targets.chain(upgrades).collect()
    }

    /// Returns the `jobs`, with each name that the user wrote resolved against the local images.
    async fn resolve_jobs(&self, jobs: &[Job]) -> Result<Vec<Job>, Failure> {
        let mut jobs = jobs.to_vec();
        for (job, target) in jobs.iter_mut().zip(&self.target) {
            *job = Job::Boot(target_names::resolve(&target.text, &target.value).await?);
        }
        let upgrades = jobs.iter_mut().filter_map(|job| match job {
            Job::Upgrade(upgrade) => Some(upgrade),
            Job::Boot(_) => None,
        });
        for (upgrade, spelled) in upgrades.zip(&self.upgrade) {
            let sides = [&mut upgrade.from, &mut upgrade.to];
            for (side, (name, target)) in sides.into_iter().zip(spelled.sides()) {
                *side = target_names::resolve(name, target).await?;
            }
        }
        Ok(jobs)
    }

    fn gate_options(&self) -> GateOptions {
        GateOptions {
            timeout: self.timeout,
            keep: self.keep,
            stack: self.stack,
            soak: self.soak,
            fails_on_warnings: self.fail_on == FailOn::Warning,
            checks: self.checks,
        }
    }

    /// Runs the jobs, at most `--parallel` at a time, and stores their reports in `run`.
    async fn run_jobs(&self, run: &TestRun, progress: &ProgressPrinter) -> Result<(), Failure> {
        // Containers of a killed run only cost memory, so a failure to remove them is ignored.
        if let Ok(Ok(run_count @ 1..)) = timeout(self.timeout, gate::remove_abandoned_runs()).await
        {
            let runs = pluralize(run_count as u64, "killed run", "killed runs");
            progress.report_step(&format!("removed the containers of {runs}"));
        }
        stream::iter(self.resolve_jobs(&run.jobs).await?.into_iter().enumerate())
            .for_each_concurrent(self.parallel.get(), |(index, job)| async move {
                let target = job.to_string();
                let observer = Observer {
                    on_check: &|check, count| progress.report_check(&target, check, count),
                    on_change: &|change| progress.report_change(&target, change),
                    on_interim_report: &|report| run.set_report(index, report),
                };
                let options = gate::RunOptions {
                    options: self.gate_options(),
                    accepted: &self.accept,
                    settings: Some(&run.settings),
                    old_settings: run.old_settings.as_ref(),
                    observer: Some(observer),
                };
                let report =
                    gate::run(&run.copy, &job, options, &|step| progress.report_step(step)).await;
                run.set_report(index, report);
            })
            .await;
        Ok(())
    }
}

/// Returns the failure of an interrupted run, which says whether Docker still has its containers.
async fn describe_cleanup(interrupt: Interrupt, reports: &[TargetReport]) -> Failure {
    let kept: Vec<&String> = reports
        .iter()
        .filter_map(|report| report.kept.as_ref())
        .collect();
    let failure = match timeout(LEFTOVER_QUERY_TIMEOUT, gate::list_own_networks()).await {
        Ok(Ok(networks)) if networks.is_empty() => {
            interrupt.failure(". The containers that this run started were removed")
        }
        Ok(Ok(networks)) if networks.iter().all(|network| kept.contains(&network)) => {
            interrupt.failure(". Only the containers of the finished targets were kept")
        }
        Ok(Ok(_)) => interrupt
            .failure(". Some containers of this run could not be removed")
            .hint(LEFTOVER_HINT),
        Ok(Err(_)) | Err(_) => interrupt
            .failure(". Docker does not respond, so containers of this run may be left")
            .hint(LEFTOVER_HINT),
    };
    failure.after_printed_result()
}

/// Starts the asynchronous runtime. tokio and the progress spinner panic if they cannot start a
/// thread, so that is checked first.
fn start_runtime() -> Result<Runtime, Failure> {
    let worker_count = std::thread::available_parallelism().map_or(1, usize::from);
    // The jobs, the spinner and tokio's pool for blocking work need one thread each.
    crate::host::threads::check_available(worker_count + 3).map_err(|error| {
        Failure::new(error)
            .context("cannot start a thread")
            .hint("raise the process limit (ulimit -u, or the container's pids limit)")
    })?;
    Runtime::new().map_err(Failure::new)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn help_names_the_default_release() {
        let gate = crate::cli::Cli::command()
            .find_subcommand("gate")
            .unwrap()
            .clone();
        let help = gate
            .get_arguments()
            .find(|arg| arg.get_id() == "target")
            .unwrap()
            .get_help()
            .unwrap()
            .to_string();
        let default = crate::payload::Release::gate_default().name;
        assert!(
            help.contains(&format!("without settings {default}]")),
            "{help}"
        );
    }
}
