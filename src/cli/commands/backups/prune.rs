//! `backups prune`, which removes old backups.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::directories::{Directories, DirectoryResult, refuse_single_backup};
use super::period::parse_retention_period;
use crate::backup::{self, PruneReport};
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::parse_duration;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::interruption;
use crate::cli::render::json::backups::PruneOutput;
use crate::cli::render::output::{notice, warn_even_if_quiet};
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::text::{ResultWord, paragraph, pluralize, result_line};
use crate::text::one_line;

/// The value of `--keep` if only `--keep-within` is given. A period alone would let one backup from a
/// clock that is far ahead expire all others.
const DEFAULT_KEEP_COUNT: usize = 14;

/// Remove old backups, but always keep the latest valid backup
///
/// The most advanced valid backup of each server is kept too, even if it is not the latest. So is
/// the last backup of each chain, but chains with the same genesis time and block time cannot be
/// distinguished.
///
/// The command ignores symbolic links and directories that have no backup manifest. If a backup
/// cannot be read because of an I/O error, nothing is removed. If a backup cannot be removed, the
/// command removes the others, and then fails.
#[derive(Debug, Args)]
pub(super) struct PruneOptions {
    /// Directory that contains the backups. Several directories are pruned separately, and the
    /// limits apply to each
    #[arg(value_name = "DIR", required = true)]
    backup_dir: Vec<PathBuf>,

    /// Number of recent backups to keep. Backups of different sets of servers or of different networks
    /// are counted separately [default: 14 with --keep-within]
    #[arg(
        long,
        value_name = "N",
        value_parser = parse_keep_count,
        required_unless_present = "keep_within"
    )]
    keep: Option<usize>,

    /// Keep the backups from this period before the latest backup of the same servers on the same
    /// chain, such as 30d. A backup stays if either this flag or --keep keeps it
    #[arg(long, value_name = "DURATION", value_parser = parse_retention_period)]
    keep_within: Option<Duration>,

    /// List the backups that would be removed without removing them
    #[arg(long)]
    dry_run: bool,

    /// Maximum time to wait if another process is pruning the directory
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    lock_timeout: Duration,

    #[command(flatten)]
    format: FormatOption,
}

/// Parses the value of `--keep`, which must be positive.
fn parse_keep_count(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|keep| *keep > 0).ok_or(
        "expected a number of backups. It must be at least 1, because the latest backup is \
             always kept",
    )
}

impl DirectoryResult for PruneReport {
    fn verdict(&self) -> Verdict {
        if self.not_removed.is_empty() {
            Verdict::Passed
        } else {
            Verdict::Inconclusive
        }
    }

    fn result_word(&self) -> ResultWord {
        if !self.not_removed.is_empty() {
            ResultWord::Incomplete
        } else if self.none_valid.is_empty() && self.none_sound.is_empty() {
            ResultWord::Ok
        } else {
            ResultWord::Warning
        }
    }
}

impl PruneOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        if !self.dry_run {
            let directories = self.backup_dir.iter().map(|path| path.to_string_lossy());
            interruption::print_on_ctrl_c(format!(
                "note: pruning was interrupted. A partly deleted backup may remain in a hidden \
                 directory in {}, which the next run removes",
                Vec::from_iter(directories).join(" or ")
            ));
        }
        let (printed, verdict) = if let [directory] = self.backup_dir.as_slice() {
            let pruned = self.prune(directory)?;
            let printed = self
                .format
                .print(|| self.render_text(&pruned), || self.to_json(&pruned));
            (printed, pruned.verdict())
        } else {
            let all = Directories::run(&self.backup_dir, |directory| self.prune(directory));
            let printed = self.format.print(
                || all.render_text(|pruned| self.render_text(pruned)),
                || all.to_json(|pruned| self.to_json(pruned)),
            );
            (printed, all.verdict())
        };
        printed.map_err(|failure| failure.after_success("the backups were pruned"))?;
        Ok(verdict)
    }

    /// Prunes one directory, and prints the notes about it.
    fn prune(&self, directory: &Path) -> Result<PruneReport, Failure> {
        let result = backup::prune(
            directory,
            backup::PruneOptions {
                keep: self.keep.unwrap_or(DEFAULT_KEEP_COUNT),
                keep_within: self.keep_within,
                lock_timeout: self.lock_timeout,
                progress: &ProgressBar::bytes("prune"),
            },
            self.dry_run,
        );
        let pruned = match result {
            Ok(report) => report,
            Err(backup::Error::NotRemoved { report }) => *report,
            Err(error) => return Err(error.into()),
        };
        if pruned.kept.is_empty() {
            refuse_single_backup(directory)?;
        }
        self.report_exceptions(directory, &pruned);
        Ok(pruned)
    }

    fn to_json<'a>(&self, pruned: &'a PruneReport) -> PruneOutput<'a> {
        PruneOutput {
            dry_run: self.dry_run,
            pruned,
        }
    }

    /// Prints a note or a warning for everything that was not handled according to the limits.
    fn report_exceptions(&self, directory: &Path, pruned: &PruneReport) {
        // Backups in different directories can have the same name.
        let mut place = String::new();
        if self.backup_dir.len() > 1 {
            place = format!("{}: ", directory.display());
        }
        if pruned.kept.is_empty() {
            notice(format_args!(
                "note: {place}only directories and .tar.zst archives whose names begin with \
                 raft-backup- are counted and removed"
            ));
        }
        for name in &pruned.last_sound {
            notice(format_args!(
                "note: {place}also kept {name}, because no newer backup of the same servers passes \
                 verification with all blocks checked"
            ));
        }
        for name in &pruned.most_advanced {
            notice(format_args!(
                "note: {place}also kept {name}, because it is more advanced than the newer backups of \
                 the same servers and addresses"
            ));
        }
        for name in &pruned.former_address {
            notice(format_args!(
                "note: {place}also kept {name}, because a server has another address in it, so it may \
                 belong to another cluster. You can delete it if no server has that address any more"
            ));
        }
        for name in &pruned.other_chain {
            notice(format_args!(
                "note: {place}also kept {name}, because its blocks or the name of its network show that it \
                 is the last backup of another chain. You can delete it if that chain was reset or renamed"
            ));
        }
        if !pruned.none_valid.is_empty() {
            warn_even_if_quiet(format_args!(
                "warning: {place}these backups were kept, but no backup of their servers passes `backups \
                 verify`: {}",
                pruned.none_valid.join(", ")
            ));
        }
        report_names(
            &place,
            "these backups were kept, because every backup of their servers is corrupt",
            &pruned.none_sound,
        );
        report_names(
            &place,
            "these backups are dated in the future, so they were kept and do not count \
             towards --keep",
            &pruned.from_the_future,
        );

        let cleanup_note = if self.dry_run {
            "would also remove partial files left by interrupted commands"
        } else {
            "also removed partial files left by interrupted commands"
        };
        report_names(&place, cleanup_note, &pruned.cleaned);
        report_names(
            &place,
            "these entries were ignored, because they are links or have no readable manifest",
            &pruned.left,
        );
    }

    /// Renders the result line and the names of the removed backups.
    fn render_text(&self, pruned: &PruneReport) -> String {
        let removed = pluralize(pruned.removed.len() as u64, "backup", "backups");
        let kept_count = pruned.kept.len();
        let summary = if self.dry_run {
            format!("would remove {removed} and keep {kept_count} (dry run)")
        } else if pruned.not_removed.is_empty() {
            format!("removed {removed} and kept {kept_count}")
        } else {
            let failed_count = pruned.not_removed.len();
            format!("removed {removed} and kept {kept_count}, but could not remove {failed_count}")
        };

        let mut text = result_line(pruned.result_word(), &summary);
        if !pruned.removed.is_empty() {
            text += if self.dry_run {
                "\nWould remove:\n"
            } else {
                "\nRemoved:\n"
            };
        }
        for name in &pruned.removed {
            text += &format!("  {}\n", one_line(name));
        }
        for (name, reason) in &pruned.not_removed {
            text += "\n";
            text += &paragraph(&format!("Could not remove {name}: {reason}"));
        }
        text
    }
}

/// Prints a note with the prefix `place`, the `message` and the names, unless there are no names.
fn report_names(place: &str, message: &str, names: &[String]) {
    if !names.is_empty() {
        notice(format_args!("note: {place}{message}: {}", names.join(", ")));
    }
}
