//! `backups`: what backups there are, whether they can be trusted, and removing old ones.

use std::path::PathBuf;

use anyhow::anyhow;
use clap::{Args, Subcommand};
use jiff::Timestamp;

use super::backup::{NEVER_RAN, servers};
use super::verify::result_word;
use crate::backup::{
    Backup, Listed, SkippedBackup, {self},
};
use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::{findings_text, summarize_for_quiet};
use crate::cli::render::json as answer;
use crate::cli::render::output::notice;
use crate::cli::render::progress::Bar;
use crate::cli::render::text::{
    ResultWord, bytes, count, fields, narrow_table, or_dash, paragraph, result_line,
};
use crate::report::one_line;
use crate::state::{Node, Validity};

const HELP: &str = "\
Examples:
  op-conductor-init backups list /backups
  op-conductor-init backups verify /backups/raft-backup-20260131-235959
  op-conductor-init backups prune /backups --keep 14

Exit status:
  0  success
  1  `backups verify` found an error, or the path is not a backup
  2  failed: invalid usage, or an I/O error";

/// List, verify or prune backups
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    List(ListOptions),
    Verify(VerifyOptions),
    Prune(PruneOptions),
}

/// List the backups in a directory
///
/// The command reads only the manifests and does not verify the backups. The SERVERS column shows
/// how many of the cluster's members a backup contains.
#[derive(Debug, Args)]
struct ListOptions {
    /// Directory that contains the backups
    #[arg(value_name = "DIR")]
    backup_dir: PathBuf,

    #[command(flatten)]
    format: FormatOption,
}

/// Verify the checksums of a backup and the Raft state in it
///
/// To verify an archive, the command unpacks it into the temporary directory (TMPDIR).
#[derive(Debug, Args)]
struct VerifyOptions {
    /// Backup directory or .tar.zst archive to verify
    #[arg(value_name = "BACKUP")]
    backup: PathBuf,

    #[command(flatten)]
    format: FormatOption,
}

/// Remove old backups, but always keep the latest valid backup
///
/// The command ignores symbolic links and directories that have no backup manifest. If a backup
/// cannot be read because of an I/O error, nothing is removed.
#[derive(Debug, Args)]
struct PruneOptions {
    /// Directory that contains the backups
    #[arg(value_name = "DIR")]
    backup_dir: PathBuf,

    /// Number of recent backups to keep. Backups of different sets of servers are counted
    /// separately
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    keep: usize,

    /// List the backups that would be removed without removing them
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    format: FormatOption,
}

fn at_least_one(text: &str) -> Result<usize, &'static str> {
    text.parse()
        .ok()
        .filter(|keep| *keep > 0)
        .ok_or("the value must be at least 1, because the latest backup is always kept")
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        match &self.verb {
            Verb::List(list) => list.run(),
            Verb::Verify(verify) => verify.run(),
            Verb::Prune(prune) => prune.run(),
        }
    }
}

impl ListOptions {
    fn run(&self) -> Result<Verdict, Failure> {
        let listed = backup::list(&self.backup_dir)?;
        if listed.is_empty() && Backup::open(&self.backup_dir).is_ok() {
            let error = anyhow!(
                "{} is a single backup, not a directory of backups",
                self.backup_dir.display()
            );
            return Err(Failure::unable(error)
                .hint("pass its parent directory, or check this backup with `backups verify`"));
        }
        self.format.print(
            || self.text(&listed),
            || answer::backups(&self.backup_dir, &listed),
        )?;
        Ok(Verdict::Fine)
    }

    fn text(&self, listed: &[Listed]) -> String {
        let mut summary = format!(
            "{} in {}",
            count(listed.len() as u64, "backup", "backups"),
            self.backup_dir.display()
        );
        let mut warnings = String::new();
        for backup in listed {
            if let Some(problem) = &backup.problem {
                warnings += &paragraph(&format!(
                    "warning: {} is unreadable: {problem}",
                    one_line(&backup.name)
                ));
            }
        }
        let mut word = ResultWord::Ok;
        if !warnings.is_empty() {
            word = ResultWord::Warning;
            summary += &format!(
                ", {} unreadable",
                listed
                    .iter()
                    .filter(|backup| backup.problem.is_some())
                    .count()
            );
        }

        let mut sections = vec![result_line(word, &summary)];
        if !listed.is_empty() {
            let now = Timestamp::now();
            let rows = listed.iter().map(|backup| list_row(backup, now));
            sections.push(narrow_table(
                &["NAME", "AGE", "SERVERS", "UNSAFE HEAD", "SIZE"],
                rows,
            ));
        }
        if !warnings.is_empty() {
            sections.push(warnings);
        }
        sections.join("\n")
    }
}

/// Returns the table row of a backup. The unsafe head is the highest one among its servers.
fn list_row(backup: &Listed, now: Timestamp) -> Vec<String> {
    let unsafe_heads = backup
        .nodes
        .iter()
        .filter_map(|node| node.info.unsafe_head.as_ref());
    let configurations = backup
        .nodes
        .iter()
        .filter_map(|node| node.info.configuration.as_ref());
    let latest_configuration = configurations.max_by_key(|configuration| configuration.index);
    let server_count = match latest_configuration {
        Some(configuration) => format!("{}/{}", backup.nodes.len(), configuration.servers.len()),
        None if backup.nodes.is_empty() => "-".to_owned(),
        None => backup.nodes.len().to_string(),
    };
    vec![
        backup.name.clone(),
        or_dash(
            backup
                .created
                .map(|created| age(now.duration_since(created).as_secs())),
        ),
        server_count,
        or_dash(unsafe_heads.map(|head| head.number).max()),
        or_dash(backup.size.map(bytes)),
    ]
}

/// Formats an age in minutes, hours or days, rounded down.
fn age(seconds: i64) -> String {
    const MINUTE: i64 = 60;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;
    if seconds <= -MINUTE {
        "future".to_owned()
    } else if seconds < MINUTE {
        "<1m".to_owned()
    } else if seconds < HOUR {
        format!("{}m", seconds / MINUTE)
    } else if seconds < 2 * DAY {
        format!("{}h", seconds / HOUR)
    } else {
        format!("{}d", seconds / DAY)
    }
}

impl VerifyOptions {
    fn run(&self) -> Result<Verdict, Failure> {
        let verified = backup::verify(&self.backup, None, &Bar::bytes("verify"))?;
        let manifest = verified.backup.manifest();
        let report = &verified.report;
        let verdict = if Validity::new(&report.findings).passes() {
            Verdict::Fine
        } else {
            Verdict::Bad
        };
        if verdict == Verdict::Fine && !report.nodes.iter().any(Node::has_run) {
            notice(NEVER_RAN);
        }
        let result = verification_result(result_word(report, verdict), manifest.nodes.len());
        summarize_for_quiet(&report.findings, &result);
        self.format.print(
            || self.text(&result, &verified),
            || answer::verified_backup(&self.backup, &verified, verdict),
        )?;
        Ok(verdict)
    }

    fn text(&self, result: &str, verified: &backup::Verified) -> String {
        let manifest = verified.backup.manifest();
        let details = fields(&[
            ("Backup", self.backup.display().to_string()),
            (
                "Created",
                manifest
                    .created
                    .strftime("%Y-%m-%d %H:%M:%S UTC")
                    .to_string(),
            ),
            ("Source", one_line(&manifest.source)),
            ("Size", bytes(manifest.total_size())),
        ]);
        let findings = findings_text(&verified.report.findings);
        let text = format!(
            "{result}\n{details}\n{}\n{findings}",
            servers(&manifest.nodes)
        );
        format!("{}\n", text.trim_end())
    }
}

/// Renders the first line of `backups verify`.
fn verification_result(word: ResultWord, server_count: usize) -> String {
    let servers = count(server_count as u64, "server", "servers");
    let summary = match word {
        ResultWord::Ok => format!("the backup of {servers} is valid"),
        ResultWord::Warning => {
            format!(
                "the backup of {servers} is valid, but its state needs attention (see `verify` for the next steps)"
            )
        }
        ResultWord::Incomplete => {
            format!(
                "the backup of {servers} is valid, but does not contain every member of the cluster"
            )
        }
        ResultWord::Failed | ResultWord::Refused => {
            "the backup has errors. Do not restore it.".to_owned()
        }
    };
    result_line(word, &summary)
}

impl PruneOptions {
    fn run(&self) -> Result<Verdict, Failure> {
        let pruned = backup::prune(&self.backup_dir, self.keep, self.dry_run)?;
        self.report_exceptions(&pruned);
        self.format
            .print(
                || self.text(&pruned),
                || answer::pruning(self.dry_run, &pruned),
            )
            .map_err(|failure| failure.after("the backups were pruned"))?;
        Ok(Verdict::Fine)
    }

    /// Prints a note or a warning for everything that was not handled according to `--keep`.
    fn report_exceptions(&self, pruned: &backup::Pruned) {
        for name in &pruned.last_sound {
            notice(format_args!(
                "note: also kept {name}, because no newer backup of the same servers passes verification"
            ));
        }
        let leftovers = if self.dry_run {
            "note: would also remove partial files left by interrupted commands"
        } else {
            "note: also removed partial files left by interrupted commands"
        };
        for (names, message) in [
            (
                &pruned.none_valid,
                "warning: these backups were kept, but no backup of their servers passes `backups verify`",
            ),
            (
                &pruned.none_sound,
                "note: these backups were kept, because every backup of their servers is corrupt",
            ),
            (
                &pruned.from_the_future,
                "note: these backups are dated in the future, so they were kept and do not count towards --keep",
            ),
            (&pruned.cleaned, leftovers),
            (
                &pruned.left,
                "note: these entries were ignored, because they have no readable manifest",
            ),
        ] {
            if !names.is_empty() {
                notice(format_args!("{message}: {}", names.join(", ")));
            }
        }
    }

    fn text(&self, pruned: &backup::Pruned) -> String {
        let has_valid_backups = pruned.none_valid.is_empty() && pruned.none_sound.is_empty();
        let word = if has_valid_backups {
            ResultWord::Ok
        } else {
            ResultWord::Warning
        };
        let removed = count(pruned.removed.len() as u64, "backup", "backups");
        let kept = pruned.kept.len();
        let (summary, heading) = if self.dry_run {
            (
                format!("would remove {removed} and keep {kept} (dry run)"),
                "Would remove",
            )
        } else {
            (format!("removed {removed} and kept {kept}"), "Removed")
        };
        let mut text = result_line(word, &summary);
        if !pruned.removed.is_empty() {
            text += &format!("\n{heading}:\n");
        }
        for name in &pruned.removed {
            text += &format!("  {}\n", one_line(name));
        }
        text
    }
}

/// Warns about each corrupt backup that was skipped in a directory of backups.
pub(crate) fn report_skipped(skipped: &[SkippedBackup]) {
    for SkippedBackup {
        backup,
        reason,
        blocks_lost,
        ..
    } in skipped
    {
        let cost = match blocks_lost {
            Some(blocks) => format!(
                "Using an older backup loses {}.",
                count(*blocks, "block", "blocks")
            ),
            None => "Using an older backup may lose blocks.".to_owned(),
        };
        notice(format_args!(
            "warning: skipped the corrupt backup {}: {reason}. {cost}",
            backup.display()
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_is_rounded_down_and_tolerates_clock_skew() {
        let ages = [-60, -59, 59, 60, 3_599, 3_600, 172_799, 172_800].map(age);
        assert_eq!(
            ages,
            ["future", "<1m", "<1m", "1m", "59m", "1h", "47h", "2d"]
        );
    }
}
