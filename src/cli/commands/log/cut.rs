//! `log cut`, which removes the end of a stopped server's log.

use clap::Args;
use clap::builder::PossibleValuesParser;

use crate::cli::args::shared::{FormatOption, LockTimeoutOption, StateDirOption};
use crate::cli::commands::salvage::salvage_failure;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::finding_text;
use crate::cli::render::json::log::CutOutput;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::replacement_notices::{report_interrupted_replacement, undo_instructions};
use crate::cli::render::text::{ResultWord, paragraph, result_line};
use crate::raft::Index;
use crate::salvage::{CUT_GUARDS, Cut, cut_log};

const HELP: &str = "\
Examples:
  Remove entry 1201 and all later entries:
    op-conductor-init log cut --state-dir ./raft-state/sequencer-1 --after 1200

One server's log cannot prove whether an entry was committed. Removing entries
that no snapshot covers therefore requires --allow CUT-001. To read about the
risk, run `op-conductor-init explain CUT-001`. The old log is kept in
.replaced-<time>.

Exit status:
  0  the entries were removed, or there was nothing to remove
  1  refused: an entry may be committed, the server is running, a page is
     corrupt, or entries up to --after are missing (use `salvage` instead)
  2  invalid usage, not enough disk space, or an I/O error; nothing was changed";

/// Remove all entries after a given index from a stopped server's log
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    #[command(flatten)]
    state_dir: StateDirOption,

    /// Index of the last entry to keep
    #[arg(long, value_name = "INDEX")]
    after: u64,

    /// Override the safety check with this id. Can be repeated
    #[arg(long, value_name = "ID", value_parser = PossibleValuesParser::new(CUT_GUARDS), ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let after = Index(self.after);
        let is_data_loss_allowed = !self.allow.is_empty();
        let cut = cut_log(
            self.state_dir.path(),
            after,
            is_data_loss_allowed,
            self.lock_timeout.get(),
            &ProgressBar::bytes("cut"),
        )
        .map_err(salvage_failure)?;

        for recovery in &cut.recovered {
            report_interrupted_replacement(recovery);
        }
        self.format
            .print(|| render_result(&cut, after), || CutOutput::new(&cut))
            .map_err(|failure| failure.after_success("the log was cut"))?;
        Ok(if cut.refused.is_some() {
            Verdict::Failed
        } else {
            Verdict::Passed
        })
    }
}

/// Renders which entries were removed, or why their removal was refused.
fn render_result(cut: &Cut, after: Index) -> String {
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
    let mut text = result_line(ResultWord::Ok, &format!("removed {entries} from the log"));
    if let Some(replaced) = &cut.replaced {
        text.push('\n');
        text += &undo_instructions(replaced);
    }
    text
}
