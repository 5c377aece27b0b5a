//! `log cut`, which removes the end of a stopped server's log.

use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;

use crate::cli::args::shared::{FormatOption, LockTimeoutOption};
use crate::cli::commands::salvage::salvage_failure;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::finding_text;
use crate::cli::render::json::log::CutOutput;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::replacement_notices::{report_interrupted_replacement, undo_instructions};
use crate::cli::render::text::{ResultWord, paragraph, result_line};
use crate::raft::Index;
use crate::salvage::{CUT_SAFETY_CHECKS, Cut, cut_log};
use crate::state::RunMode;

const HELP: &str = "\
Examples:
  Remove entry 1201 and all later entries:
    op-conductor-init log cut ./raft-state/sequencer-1 --after 1200

One server's log cannot prove whether an entry was committed. Removing entries
that no snapshot covers therefore requires --allow CUT-001. To read about the
risk, run `op-conductor-init explain CUT-001`. The old log is kept in
.replaced-<time>. An error in the content of an entry, such as a wrong block
hash, does not stop the command.

Exit status:
  0  the entries were removed, there was nothing to remove, or a dry run passed
  1  refused: an entry may be committed, the server is running, a page is
     corrupt, or entries up to --after are missing (use `salvage` instead)
  2  invalid usage, not enough disk space, or an I/O error; nothing was changed";

/// Remove all entries after a given index from a stopped server's log
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// Directory of one server (<storage dir>/<server id>)
    #[arg(long, value_name = "DIR")]
    state_dir: PathBuf,

    /// Index of the last entry to keep
    #[arg(long, value_name = "INDEX")]
    after: u64,

    /// Override the safety check with this id. Can be repeated
    #[arg(long, value_name = "ID", value_parser = PossibleValuesParser::new(CUT_SAFETY_CHECKS), ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    /// Run all checks on a temporary copy, and change nothing. The exit status is that of a real
    /// run
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let after = Index(self.after);
        let is_data_loss_allowed = !self.allow.is_empty();
        let mode = RunMode::from_dry_run(self.dry_run);
        let cut = cut_log(
            &self.state_dir,
            after,
            is_data_loss_allowed,
            mode,
            self.lock_timeout.get(),
            &ProgressBar::bytes("cut"),
        )
        .map_err(salvage_failure)?;

        for recovery in &cut.interrupted {
            report_interrupted_replacement(recovery);
        }
        self.format
            .print(
                || render_result(&cut, after, mode),
                || CutOutput::new(&cut, mode),
            )
            .map_err(|failure| match mode {
                RunMode::Real => failure.after_success("the log was cut"),
                RunMode::DryRun => failure,
            })?;
        Ok(if cut.refused.is_some() {
            Verdict::Failed
        } else {
            Verdict::Passed
        })
    }
}

/// Renders which entries were removed, or why their removal was refused.
fn render_result(cut: &Cut, after: Index, mode: RunMode) -> String {
    let Some((first, last)) = cut.removed else {
        return result_line(
            ResultWord::Ok,
            &format!("nothing to remove. The log has no entries after index {after}."),
        );
    };
    let entries = if first == last {
        format!("entry {first}")
    } else {
        format!("entries {first} to {last}")
    };
    if let Some(finding) = &cut.refused {
        let mut text = result_line(
            ResultWord::Refused,
            &format!("removing {entries} may lose committed data"),
        );
        text.push('\n');
        text += &finding_text(finding);
        return text
            + &paragraph(&format!(
                "Nothing was removed. To accept this risk, add --allow {}",
                finding.id
            ));
    }
    if mode == RunMode::DryRun {
        let summary = format!("would remove {entries} from the log (dry run)");
        return result_line(ResultWord::Ok, &summary);
    }
    let mut text = result_line(ResultWord::Ok, &format!("removed {entries} from the log"));
    if let Some(replaced) = &cut.replaced {
        text.push('\n');
        text += &undo_instructions(replaced);
    }
    text
}
