//! `gate`: boots the state on real releases, in containers.

mod clean;
mod cluster;
mod github;
mod html;
mod live;
mod outcome;
mod signals;
mod source;
mod text;
mod timeline;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::durable::read_given;
use crate::gate::{self, GateOptions, Job, Settings, Stack, StateCopy, Status, Target, TargetReport, Upgrade};
use crate::payload::{RELEASES, Release};
use crate::report::junit;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use futures_util::{StreamExt, stream};
use tokio::runtime::Runtime;

use self::cluster::ClusterOptions;
use self::live::Live;
use self::outcome::Outcome;
use self::source::Source;
use super::failure::{Failure, Verdict};
use super::github::{CiFormat, CiFormatOption, add_output, add_summary};
use super::output::{error_if_quiet, print, print_commands, print_json};
use super::output_file::{refuse_one_file, try_report, warn};
use super::text::path_word;
use super::values;

const HELP: &str = "\
Examples:
  Does op-conductor accept what generate wrote? For CI:
    op-conductor-init gate --state-dir ./raft-state --junit gate.xml

  Does a release that isn't known here start on the newest backup?
    op-conductor-init gate --state-dir /backups \\
      --target example.org/op-conductor:v1.20.0

  Two releases, and raft alone, in parallel, with a report as an HTML page:
    op-conductor-init gate --state-dir ./raft-state --parallel 2 \\
      --target v0.7.3,v0.9.4,raft:1.8.0 --html gate.html

  Can a cluster go from one release to another, server by server, and back,
  with your chain's rollup configuration and op-conductor's own settings?
    op-conductor-init gate --state-dir ./raft-state --upgrade v0.9.3..v0.9.4 \\
      --rollup-config rollup.json --conductor-settings op-conductor.env

  Does the named leader make real blocks, and can another server take over?
    op-conductor-init gate --state-dir ./raft-state --stack real

Each target gets a copy of the state, a network of its own, and a stub in place
of op-node and execution client. The checks, in order:
{checks}With --stack real, from chain on each server has a real op-node and op-geth.
With --upgrade, snapshot and upgrade take the place of restart.

`explain first-leader` says more about a check. Images of known releases are
built on first use, with Go or by Docker; --clean removes them.

Exit status:
  0    every target passed
  1    a release refuses the state, or no release could run it
  2    not tried: no Docker, no image, a lock, wrong usage, or an I/O error
  130  interrupted by Ctrl-C; what was started is removed
  143  interrupted by SIGTERM; what was started is removed";

/// The help, with the titles of the checks as `explain` has them.
fn help() -> String {
    let titles =
        include_str!("../../../docs/CHECKS.md").lines().filter_map(|it| it.strip_prefix("## ")?.split_once(": "));
    HELP.replace("{checks}", &titles.map(|(name, title)| format!("  {name:<14}{title}\n")).collect::<String>())
}

/// Boot a cluster's state on real op-conductor or raft, in containers
///
/// Reports whether a release accepts the state: whether the named leader leads first, starts sequencing, and leaves
/// state that is sound. The state is copied and never touched. Without --state-dir and --nodes, it is ./raft-state, or where
/// that isn't, a sample. Needs Docker.
#[derive(Debug, Args)]
#[command(after_help = help())]
pub(crate) struct Gate {
    /// Directory with a directory for each server, such as generate's output; or a backup, or a directory of backups, of which
    /// the newest is taken [default: ./raft-state]
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,

    /// Try three sample servers with a sample block, and no state of yours
    #[arg(long, conflicts_with_all = ["state_dir", "nodes"])]
    sample: bool,

    /// What to boot: a release of op-conductor, such as v0.9.4, latest, an image of any release, or raft:<version>. Repeatable
    /// [default: v0.9.4, the newest that can be built]
    #[arg(long, value_name = "TARGET", value_delimiter = ',')]
    target: Vec<Target>,

    /// Any image of op-conductor, as for --target
    #[arg(long, hide = true, value_name = "IMAGE", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
    image: Vec<String>,

    /// Upgrade a cluster from one target or image to another, server by server, and roll it back. Repeatable
    #[arg(long, value_name = "FROM..TO", value_delimiter = ',')]
    upgrade: Vec<Upgrade>,

    /// Skip the way back after an upgrade
    #[arg(long, requires = "upgrade")]
    no_rollback: bool,

    /// What op-conductor finds in place of its op-node and execution client
    #[arg(long, value_name = "STACK", value_enum, default_value = "stub")]
    stack: Stack,

    /// The chain's rollup configuration: some releases end at a field that they don't know
    #[arg(long, value_name = "FILE")]
    rollup_config: Option<PathBuf>,

    /// File with the flags or the environment of your op-conductor. Raft's timings are used; of the others, a release must know the
    /// flags
    #[arg(long, value_name = "FILE")]
    conductor_settings: Option<PathBuf>,

    /// Also write a JUnit report to this file
    #[arg(long, value_name = "FILE", value_parser = values::other_file())]
    junit: Option<PathBuf>,

    /// Also write an HTML page to this file
    #[arg(long, value_name = "FILE", value_parser = values::other_file())]
    html: Option<PathBuf>,

    #[command(flatten)]
    format: CiFormatOption,

    /// How long to wait for each expected event
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = values::duration)]
    timeout: Duration,

    /// How many targets run at a time
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    parallel: NonZeroUsize,

    /// Keep the containers and their network for inspection
    #[arg(long)]
    keep: bool,

    /// Remove the images that gate built, and what runs left or kept; nothing is booted
    #[arg(long, conflicts_with_all = ["state_dir", "target", "image", "upgrade"])]
    clean: bool,

    #[command(flatten)]
    cluster: ClusterOptions,

    #[command(flatten)]
    head: super::head::HeadOptions,
}

/// generate's flags of the unsafe head, as they are here: only for state that is made.
pub(super) fn adapt(arg: clap::Arg) -> clap::Arg {
    match arg.get_id().as_str() {
        "unsafe_head" | "execution_rpc" | "block" | "rpc_header" => arg.conflicts_with("state_dir"),
        _ => arg,
    }
}

/// More bytes than this aren't read of a file with settings.
const MAX_LEN: u64 = 16 << 20;

impl Gate {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let runtime = Runtime::new().map_err(Failure::unable)?;
        let _in_runtime = runtime.enter();
        if self.clean {
            return runtime.block_on(clean::clean()).map(|()| Verdict::Fine);
        }
        refuse_one_file(self.junit.as_deref(), self.html.as_deref())?;
        // Before anything is made that must not be left behind.
        let signals = signals::listen()?;
        let live = Live::new(self.format.get() == CiFormat::Text);
        let tried = self.try_state(&runtime, signals, &live);
        live.end();
        let (source, staged, reports) = tried?;
        let next = self.next(&source, reports.iter().all(|report| report.outcome == Status::Passed));
        let outcome = Outcome { source: &source, staged: &staged, reports: &reports, next: &next };
        let answered = self.answer(&outcome, live.is_seen());
        self.write_reports(&outcome);
        for report in &reports {
            report.reason.iter().for_each(|it| error_if_quiet(format_args!("error: {}: {it}", report.target)));
        }
        // The reports have the answer, whatever became of it here.
        answered.map(|()| outcome.status()).map_err(Failure::after_answer)
    }

    fn answer(&self, outcome: &Outcome<'_>, checks_were_seen: bool) -> Result<(), Failure> {
        match self.format.get() {
            CiFormat::Text => print(&text::answer(outcome, checks_were_seen)),
            CiFormat::Json => print_json(&outcome.json(self.state_dir())),
            CiFormat::Github => {
                print_commands(&github::annotations(outcome))?;
                add_output(&github::outputs(outcome))?;
                add_summary(&github::summary(outcome))
            }
        }
    }

    /// Writes the files that are asked for. One that can't be written costs a warning, not the verdict.
    fn write_reports(&self, outcome: &Outcome<'_>) {
        let xml = || junit::xml("op-conductor-init gate", outcome.reports.iter().map(TargetReport::to_junit));
        let junit = self.junit.as_ref().map(|file| try_report("--junit", file, &xml()?));
        let html = self.html.as_ref().map(|file| try_report("--html", file, &html::page(outcome)));
        [junit, html].into_iter().flatten().filter_map(Result::err).for_each(|error| warn(&error));
    }

    /// Commands that try the images of releases that nothing here builds: those that were asked for, or newer ones than the one
    /// that accepts the state.
    fn next(&self, source: &Source, is_accepted: bool) -> Vec<String> {
        let state = match source {
            Source::Directory(path) | Source::Backup(path) => format!(" --state-dir {}", path_word(path)),
            Source::Sample => String::new(),
            // Its flags may have secrets.
            Source::Generated => return Vec::new(),
        };
        let stack = if self.stack == Stack::Real { " --stack real" } else { "" };
        let newer = RELEASES.into_iter().rev().take_while(|release| *release != Release::newest());
        let newer = newer
            .map(|release| Job::Boot(Target::Conductor(release)))
            .filter(|_| self.asks_for_nothing() && is_accepted);
        let jobs = self.jobs().into_iter().chain(newer);
        let instead = jobs.filter_map(|job| job.instead());
        instead.map(|what| format!("op-conductor-init gate{state}{stack} {what}")).collect()
    }

    /// Does what is asked for on a copy of the state, unless no release could run that.
    fn try_state(
        &self,
        runtime: &Runtime,
        signals: impl Future<Output = Failure>,
        live: &Live,
    ) -> Result<(Source, StateCopy, Vec<TargetReport>), Failure> {
        let settings = self.settings()?;
        let (source, staged) = match self.state_dir() {
            Some(path) => source::open(path)?,
            None => self.cluster.stage(&self.head)?,
        };
        self.jobs()
            .iter()
            .try_for_each(|job| staged.check_for(job))
            .map_err(|it| source::failure(&it, str::to_owned))?;
        self.check_stack(&staged)?;
        live.shows(|| text::state(&source, &staged));
        let reports = runtime.block_on(async {
            tokio::select! {
                reports = self.do_jobs(&staged, &settings, live) => Ok(reports),
                signal = signals => Err(signal),
            }
        })?;
        Ok((source, staged, reports))
    }

    /// The state that is named, or else the one that `generate` wrote here.
    fn state_dir(&self) -> Option<&Path> {
        let here = Path::new("raft-state");
        let is_meant = || !self.sample && !self.cluster.is_given() && !self.head.is_given() && here.is_dir();
        self.state_dir.as_deref().or_else(|| is_meant().then_some(here))
    }

    /// The settings of the user's own op-conductors.
    fn settings(&self) -> Result<Settings, Failure> {
        let read = |flag: &'static str, file: &Option<PathBuf>| {
            let read = file.as_ref().map(|file| read_given(file, MAX_LEN)).transpose();
            read.map_err(|error| Failure::unable(anyhow::Error::new(error).context(flag)))
        };
        let text = read("--conductor-settings", &self.conductor_settings)?.unwrap_or_default();
        Ok(Settings::new(read("--rollup-config", &self.rollup_config)?, &String::from_utf8_lossy(&text)))
    }

    /// The real stack needs op-conductor, and has room for a few servers.
    fn check_stack(&self, staged: &StateCopy) -> Result<(), Failure> {
        let (servers, most) = (staged.nodes.len(), gate::MAX_SERVERS);
        let why = match self.jobs().iter().find(|job| !job.from().has_conductor()) {
            _ if self.stack == Stack::Stub => return Ok(()),
            Some(job) => format!("{job} is raft alone, which talks to no op-node"),
            None if servers > most => format!("expected at most {most} servers, found {servers}"),
            None => return Ok(()),
        };
        Err(Failure::unable(anyhow::anyhow!("--stack real: {why}")))
    }

    fn asks_for_nothing(&self) -> bool {
        self.target.is_empty() && self.image.is_empty() && self.upgrade.is_empty()
    }

    /// What is asked for, in the order of the answer.
    fn jobs(&self) -> Vec<Job> {
        if self.asks_for_nothing() {
            return vec![Job::Boot(Target::Conductor(Release::newest()))];
        }
        let images = self.image.iter().cloned().map(Target::Image);
        let targets = self.target.iter().cloned().chain(images).map(Job::Boot);
        let rollback = !self.no_rollback;
        let upgrades = self.upgrade.iter().cloned().map(|upgrade| Job::Upgrade(Upgrade { rollback, ..upgrade }));
        targets.chain(upgrades).collect()
    }

    async fn do_jobs(&self, staged: &StateCopy, settings: &Settings, live: &Live) -> Vec<TargetReport> {
        // What a killed run left takes memory from this one, and no more: it is no reason to give up.
        if let Ok(runs @ 1..) = gate::sweep_dead().await {
            live.says(&format!("removed what {} left", super::text::count(runs as u64, "killed run", "killed runs")));
        }
        let options = GateOptions { timeout: self.timeout, keep: self.keep, stack: self.stack };
        let run = |job: Job| async move {
            let target = job.to_string();
            let on_check = |check: &gate::Check| live.checked(&target, check);
            gate::watch(staged, &job, options, settings, &|line| live.says(line), &on_check).await
        };
        stream::iter(self.jobs()).map(run).buffered(self.parallel.get()).collect().await
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn help_names_the_release_that_is_the_default() {
        let gate = crate::cli::Cli::command().find_subcommand("gate").unwrap().clone();
        let help = gate.get_arguments().find(|arg| arg.get_id() == "target").unwrap().get_help().unwrap().to_string();
        let newest = crate::payload::Release::newest().name;
        assert!(help.contains(&format!("[default: {newest}, ")), "{help}");
    }
}
