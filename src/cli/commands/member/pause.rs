//! The subcommands `member pause` and `member resume`.

use std::io::{self, IsTerminal};
use std::time::Duration;

use clap::Args;

use super::{ClusterOptions, parse_id, pause_text, refuse_unknown_placeholder, text, to_failure};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::{Format, parse_timeout};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::member::ChangeOutput;
use crate::cli::render::output::notice;
use crate::cli::render::prompt::{confirm, report_cancellation};
use crate::member::Obstacle;
use crate::member::pause::{self, Outcome, PauseReport, PauseTask, Selection};
use crate::rpc::PauseCall;
use crate::status::observe::Connection;

#[derive(Debug, Args)]
pub(super) struct PauseOptions {
    /// Raft ids of the servers
    #[arg(value_name = "ID", value_parser = parse_id, required_unless_present = "all")]
    ids: Vec<String>,

    /// Select every server of the cluster
    #[arg(long, conflicts_with = "ids")]
    all: bool,

    #[command(flatten)]
    cluster: ClusterOptions,

    #[command(flatten)]
    format: FormatOption,

    /// Run the checks and print the calls, without sending them
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(super) struct ResumeOptions {
    #[command(flatten)]
    shared: PauseOptions,

    /// Time to wait for a named server that is starting, or for one that must follow the others
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_timeout)]
    wait: Duration,

    /// Confirm that no other sequencer is active, if the leader is not seen to produce blocks
    #[arg(long, short)]
    yes: bool,
}

impl ResumeOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        self.shared.run_task(PauseTask {
            is_confirmed: self.yes,
            wait: self.wait,
            ..self.shared.to_task(PauseCall::Resume)?
        })
    }
}

impl PauseOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        self.run_task(self.to_task(PauseCall::Pause)?)
    }

    fn to_task(&self, call: PauseCall) -> Result<PauseTask, Failure> {
        let selection = if !self.ids.is_empty() {
            Selection::Ids(self.ids.clone())
        } else if self.all {
            Selection::All
        } else {
            // clap takes `--all=false` for the flag.
            let error = anyhow::anyhow!("no server is selected");
            return Err(Failure::new(error).hint("give an id, or --all"));
        };
        Ok(PauseTask {
            call,
            selection,
            is_confirmed: false,
            is_dry_run: self.dry_run,
            wait: Duration::ZERO,
        })
    }

    fn run_task(&self, mut task: PauseTask) -> Result<Verdict, Failure> {
        let format = &self.format;
        let (mut connection, _) = self.cluster.connect()?;
        let call = task.call;
        let mut last_progress = String::new();
        let mut report = run_with_progress(&mut connection, &task, &mut last_progress)?;
        // The answer can take long, so all checks are repeated afterwards.
        if let Some(Obstacle::NotConfirmed(confirmation)) = &report.refusal
            && report.calls.is_empty()
            && io::stdin().is_terminal()
            && format.get() == Format::Text
        {
            if !confirm(&text::question(confirmation))? {
                return Ok(report_cancellation());
            }
            task.is_confirmed = true;
            report = run_with_progress(&mut connection, &task, &mut last_progress)?;
        }

        refuse_unknown_placeholder(report.refusal.as_ref())?;
        let summary = pause_text::summary(call, &report);
        format.print(
            || pause_text::render(&task, &report, &summary),
            || ChangeOutput::from_pause(call, &report, &summary),
        )?;
        Ok(match report.outcome() {
            Outcome::Unchanged | Outcome::WouldChange | Outcome::Changed => Verdict::Passed,
            Outcome::Refused | Outcome::Failed => Verdict::Failed,
            Outcome::Unknown => Verdict::Inconclusive,
        })
    }
}

/// Runs `task`, and prints its progress whenever that differs from `last_progress`.
fn run_with_progress(
    connection: &mut Connection,
    task: &PauseTask,
    last_progress: &mut String,
) -> Result<PauseReport, Failure> {
    pause::run(connection, task, &mut |report| {
        let progress = pause_text::summary(task.call, report);
        if progress != *last_progress {
            notice(format_args!("checking again: {progress}"));
            *last_progress = progress;
        }
    })
    .map_err(to_failure)
}
