//! `salvage`: what can still be read of broken databases.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};

use crate::cli::args::shared::{FormatOption, LockTimeoutOption, StateDirOption};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::{finding_text, summarize_for_quiet};
use crate::cli::render::json as answer;
use crate::cli::render::next_steps::{Step, next_steps};
use crate::cli::render::progress::Bar;
use crate::cli::render::replacement_notices::{kept_text, report_recovery};
use crate::cli::render::text::{ResultWord, fields, result_line, table};
use crate::salvage::{
    Error, Origin, Salvaged, Span, WhichLog, {self},
};
use crate::state::compact::Destination;

const HELP: &str = "\
Examples:
  Save the readable data of a stopped server, and report possible data loss:
    op-conductor-init salvage --state-dir ./raft-state/sequencer-1 \\
      --output-dir ./salvaged

  Repair the databases in place, but only if no data was lost:
    op-conductor-init salvage --state-dir ./raft-state/sequencer-1 --in-place

The command reads every page, including unreachable pages. With --output-dir, it
leaves the original unchanged, and rebuilds a missing or corrupt file of the
latest snapshot if the log has the necessary data. A database can be a symbolic
link to a block device. Unreadable disk sectors are treated as corrupt.

Do not start a server on state that may have lost a log entry or a vote. The
server could help to elect a second leader, or a leader that lacks a committed
entry. Such state is marked with a salvage.json file, which `verify`, `restore`
and `recover` check.

If data was lost and a quorum of the other servers is healthy, remove the server
from the cluster and re-add it with an empty directory. If there is no quorum,
include the salvaged state when you run `recover plan`.

Exit status:
  0  no data was lost
  1  data may have been lost (--output-dir is written, but --in-place replaces
     nothing), or refused because the server is running or the output exists
  2  invalid usage, not enough disk space, or an I/O error; nothing was changed";

/// Save the readable data of a server's corrupt databases, and report any data loss
#[derive(Debug, Args)]
#[command(
    override_usage = "op-conductor-init salvage --state-dir <DIR> --output-dir <DIR>\n       op-conductor-init salvage --state-dir <DIR> --in-place"
)]
#[command(after_help = HELP, group = ArgGroup::new("target").required(true).args(["output_dir", "in_place"]))]
pub(crate) struct Options {
    #[command(flatten)]
    state_dir: StateDirOption,

    /// Write the salvaged state to this directory, and leave the original unchanged
    #[arg(long, value_name = "DIR")]
    output_dir: Option<PathBuf>,

    /// Replace the databases, but only if no data was lost. The old files are kept in
    /// .replaced-<time>
    #[arg(long)]
    in_place: bool,

    /// Meta page to read the log from. The latest term and vote are always kept
    #[arg(long, value_name = "META", value_enum, default_value_t = Meta::Newer)]
    meta: Meta,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

/// The meta page that a log is read from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Meta {
    /// Use the last transaction, and add any newer entries that are found
    Newer,
    /// Use the log as it was before the last transaction
    Older,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let target = self
            .output_dir
            .as_deref()
            .map_or(Destination::InPlace, Destination::Directory);
        let bar = Bar::bytes("salvage");
        let which = if self.meta == Meta::Older {
            WhichLog::Older
        } else {
            WhichLog::Newest
        };
        let salvaged = salvage::salvage(
            self.state_dir.path(),
            which,
            target,
            self.lock_timeout.get(),
            &bar,
        );
        let salvaged = salvaged.map_err(failure)?;
        salvaged.recovered.iter().for_each(report_recovery);
        summarize_for_quiet(salvaged.damage.iter().chain(&salvaged.doubts), "");
        let printed = self
            .format
            .print(|| text(&salvaged), || answer::salvage(&salvaged));
        printed.map_err(|failure| failure.after("the state was salvaged"))?;
        Ok(if salvaged.nothing_lost {
            Verdict::Fine
        } else {
            Verdict::Bad
        })
    }
}

fn text(salvaged: &Salvaged) -> String {
    let vote = match &salvaged.vote {
        Some(vote) => format!("{}, in term {}", vote.candidate, vote.term),
        None => "none".to_owned(),
    };
    let mut details = Vec::new();
    if let Some(directory) = &salvaged.directory {
        details.push(("Written to", directory.display().to_string()));
    }
    details.push(("Term", salvaged.current_term.to_string()));
    details.push(("Last vote", vote));

    let mut sections = vec![outcome_line(salvaged), fields(&details)];
    if salvaged.entries.is_empty() {
        sections.push("No log entries were found.\n".to_owned());
    } else {
        let rows = salvaged.entries.iter().map(span_row);
        sections.push(table(
            &["FIRST INDEX", "LAST INDEX", "ENTRIES", "SOURCE"],
            rows,
        ));
    }
    for (title, findings) in [
        ("Problems in the original files", &salvaged.damage),
        ("Effects on the salvaged state", &salvaged.doubts),
    ] {
        if !findings.is_empty() {
            let listed: String = findings.iter().map(finding_text).collect();
            sections.push(format!("{title}:\n{}\n", listed.trim_end()));
        }
    }
    if let Some(replaced) = &salvaged.replaced {
        sections.push(kept_text(replaced));
    }
    if !salvaged.nothing_lost {
        sections.push(steps_after_data_loss());
    }
    sections.join("\n")
}

fn outcome_line(salvaged: &Salvaged) -> String {
    let id = &salvaged.id;
    if salvaged.nothing_lost && salvaged.damage.is_empty() {
        result_line(
            ResultWord::Ok,
            &format!("salvaged all data of server {id}. No corruption was found."),
        )
    } else if salvaged.nothing_lost {
        result_line(
            ResultWord::Ok,
            &format!("salvaged all data of server {id}. The corruption caused no data loss."),
        )
    } else if salvaged.directory.is_some() {
        result_line(
            ResultWord::Incomplete,
            &format!("salvaged server {id}, but log entries or a vote may be lost"),
        )
    } else {
        result_line(
            ResultWord::Refused,
            &format!("server {id} may have lost data, so nothing was replaced"),
        )
    }
}

fn span_row(span: &Span) -> Vec<String> {
    let source = match span.origin {
        Origin::LastState => "current database version",
        Origin::StateBefore => "previous database version",
        Origin::LostPages => "unreachable pages",
    };
    let entry_count = span.last_index.0 - span.first_index.0 + 1;
    vec![
        span.first_index.to_string(),
        span.last_index.to_string(),
        entry_count.to_string(),
        source.to_owned(),
    ]
}

fn steps_after_data_loss() -> String {
    next_steps(&[
        Step::new("Do not start op-conductor on this state."),
        Step::new(
            "If a quorum of the other servers is healthy, remove this server from the cluster and re-add it with an empty directory. See docs/runbooks/replace-server.md",
        ),
        Step::new(
            "If there is no quorum, recover the cluster from the remaining state with `recover plan`. See docs/runbooks/disaster-recovery.md",
        ),
    ])
}

pub(crate) fn failure(error: Error) -> Failure {
    match error {
        Error::Durable(error) => error.into(),
        Error::State(error) => error.into(),
        Error::Exchanged { .. } => {
            Failure::refused(error).hint("stop the server and swap the names of the two files")
        }
        _ => Failure::unable(error),
    }
}
