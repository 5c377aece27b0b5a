//! `backups verify`, which checks the checksums of backups and the Raft state in them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;
use jiff::Timestamp;

use super::BackupsFormat;
use super::max_age::{MaxAgeOptions, OVERDUE_SUMMARY, render_overdue, report_overdue};
use super::metrics::render_verify_metrics;
use crate::backup::{self, AuditResult, AuditedBackup, Backup, Catalog, OverdueBackup, Verified};
use crate::cli::commands::backup::UNUSED_STATE;
use crate::cli::commands::backup::text::server_table;
use crate::cli::commands::verify::result_word;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::{findings_text, set_quiet_findings};
use crate::cli::render::json::backups::{AuditOutput, BackupVerifyOutput};
use crate::cli::render::output::{notice, print, print_json};
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::text::{
    ResultWord, fields, format_bytes, paragraph, pluralize, result_line, table, wrap,
};
use crate::report::{Severity, group_by_key};
use crate::state::{Node, Validity};

/// Verify the checksums of backups and the Raft state in them
///
/// For a directory of backups or several arguments, the command prints one row for each backup. A
/// backup that is pruned during the run is skipped.
///
/// To verify an archive, the command unpacks it into the temporary directory (TMPDIR).
#[derive(Debug, Args)]
pub(super) struct VerifyOptions {
    /// Backup, .tar.zst archive, or directory of backups to verify
    #[arg(value_name = "BACKUP", required = true)]
    backup: Vec<PathBuf>,

    #[command(flatten)]
    max_age: MaxAgeOptions,

    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = BackupsFormat::Text)]
    format: BackupsFormat,
}

impl VerifyOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        if let [path] = self.backup.as_slice()
            && self.format != BackupsFormat::Prometheus
            && !self.max_age.is_given()
            && !backup::holds_backups(path)
        {
            return self.verify_one(path);
        }

        let overdue = self.find_overdue()?;
        let mut paths = self.backup.clone();
        if self.max_age.is_given() {
            // A directory without backups is overdue, and is not itself an invalid backup.
            paths.retain(|path| backup::holds_backups(path));
        }
        let backups = backup::audit(&paths, &ProgressBar::bytes("verify"))?;
        let verdict = match AuditResult::overall(&backups) {
            _ if !overdue.is_empty() => Verdict::Failed,
            AuditResult::Valid => Verdict::Passed,
            AuditResult::Invalid => Verdict::Failed,
            AuditResult::NotChecked => Verdict::Inconclusive,
        };
        match self.format {
            BackupsFormat::Text => print(&render_many(&backups, &overdue, verdict))?,
            BackupsFormat::Json => print_json(&AuditOutput {
                verdict,
                backups: &backups,
                overdue: &overdue,
            })?,
            BackupsFormat::Prometheus => {
                report_overdue(&overdue);
                print(&render_verify_metrics(&backups, Timestamp::now()))?;
            }
        }
        Ok(verdict)
    }

    /// Returns the servers in all directories whose latest backup is older than `--max-age`.
    fn find_overdue(&self) -> Result<Vec<OverdueBackup>, Failure> {
        if !self.max_age.is_given() {
            return Ok(Vec::new());
        }
        let mut overdue = Vec::new();
        for directory in &self.backup {
            if Backup::open(directory).is_ok() {
                let error = anyhow!(
                    "--max-age needs a directory of backups, but {} is a single backup",
                    directory.display()
                );
                return Err(Failure::new(error).hint("pass the directory that contains it"));
            }
            let catalog = Catalog::read(directory)?;
            overdue.extend(self.max_age.find_overdue(&catalog));
        }
        Ok(overdue)
    }

    /// Verifies a single backup, and prints all details.
    fn verify_one(&self, path: &Path) -> Result<Verdict, Failure> {
        let verified = backup::verify(path, None, &ProgressBar::bytes("verify"))?;
        let report = &verified.report;
        let verdict = if Validity::new(&report.findings).passes() {
            Verdict::Passed
        } else {
            Verdict::Failed
        };
        if verdict == Verdict::Passed && !report.nodes.iter().any(Node::has_been_used) {
            notice(format_args!("note: {UNUSED_STATE}"));
        }

        let server_count = verified.backup.manifest().nodes.len();
        let result = verification_result(result_word(report, verdict), server_count);
        set_quiet_findings(&report.findings, &result);
        if self.format == BackupsFormat::Json {
            print_json(&BackupVerifyOutput::new(path, &verified, verdict))?;
        } else {
            print(&render_one(&result, &verified))?;
        }
        Ok(verdict)
    }
}

/// Renders one row for each backup, the first error of each backup that has one, and the servers
/// without a recent backup.
fn render_many(backups: &[AuditedBackup], overdue: &[OverdueBackup], verdict: Verdict) -> String {
    let mut rows = Vec::new();
    let mut has_warnings = false;
    for audited in backups {
        let path = audited.backup.display().to_string();
        let ids: BTreeSet<&str> = audited
            .findings
            .iter()
            .filter(|finding| finding.severity > Severity::Note)
            .map(|finding| finding.id)
            .collect();
        has_warnings |= !ids.is_empty();
        let result = match audited.result {
            AuditResult::Valid => "valid",
            AuditResult::Invalid => "invalid",
            AuditResult::NotChecked => "not checked",
        };
        let findings = if ids.is_empty() {
            "-".to_owned()
        } else {
            Vec::from_iter(ids).join(", ")
        };
        rows.push(vec![path, result.to_owned(), findings]);
    }

    let word = match verdict {
        Verdict::Failed => ResultWord::Failed,
        Verdict::Inconclusive => ResultWord::Incomplete,
        Verdict::Passed if has_warnings => ResultWord::Warning,
        Verdict::Passed => ResultWord::Ok,
    };
    let valid_count = backups
        .iter()
        .filter(|audited| audited.result == AuditResult::Valid)
        .count();
    let total = pluralize(backups.len() as u64, "backup", "backups");
    let mut summary = format!("{valid_count} of {total} passed verification");
    if !overdue.is_empty() {
        summary = format!("{OVERDUE_SUMMARY}. {summary}");
    }
    let mut sections = vec![result_line(word, &summary)];
    sections.extend(render_overdue(overdue));
    if !rows.is_empty() {
        sections.push(table(&["BACKUP", "RESULT", "FINDINGS"], rows));
    }
    sections.extend(render_first_errors(backups));
    if has_warnings || valid_count < backups.len() {
        sections.push(paragraph(
            "To see all findings of a backup, run `backups verify BACKUP`.",
        ));
    }
    sections.join("\n")
}

/// Renders the first error of each backup that has one. Backups with the same error share a section.
fn render_first_errors(backups: &[AuditedBackup]) -> Vec<String> {
    let mut errors = Vec::new();
    for audited in backups {
        let path = audited.backup.display().to_string();
        let mut findings = audited.findings.iter();
        if let Some(problem) = &audited.problem {
            errors.push((problem.clone(), path));
        } else if let Some(error) = findings.find(|finding| finding.severity == Severity::Error) {
            let mut source = path;
            let place = error.place.to_string();
            if !place.is_empty() {
                source += &format!(" ({place})");
            }
            errors.push((format!("{}: {}", error.id, error.message), source));
        }
    }

    let mut sections = Vec::new();
    for (error, sources) in group_by_key(errors) {
        let mut text = wrap("", 2, &error);
        text.extend(sources.iter().map(|source| wrap("  - ", 4, source)));
        sections.push(text);
    }
    sections
}

/// Renders the `result` line, followed by the backup's details, servers and findings.
fn render_one(result: &str, verified: &Verified) -> String {
    let manifest = verified.backup.manifest();
    let created = manifest.created.strftime("%Y-%m-%d %H:%M:%S UTC");
    let mut details = vec![
        ("Backup", verified.backup.path().display().to_string()),
        ("Created", created.to_string()),
        ("Source", manifest.source.clone()),
        ("Size", format_bytes(manifest.total_size())),
    ];
    details.extend(
        verified
            .report
            .network
            .clone()
            .map(|name| ("Network", name)),
    );
    let details = fields(&details);
    let servers = server_table(&manifest.nodes, &verified.report.findings);
    let findings = findings_text(&verified.report.findings);
    let text = format!("{result}\n{details}\n{servers}\n{findings}");
    format!("{}\n", text.trim_end())
}

/// Renders the first line of `backups verify`.
fn verification_result(outcome: ResultWord, server_count: usize) -> String {
    let servers = pluralize(server_count as u64, "server", "servers");
    let summary = match outcome {
        ResultWord::Ok => format!("the backup of {servers} is valid"),
        ResultWord::Warning | ResultWord::Incomplete => {
            format!(
                "the backup of {servers} is valid, but its state needs attention (see `verify` \
                 for the next steps)"
            )
        }
        ResultWord::Failed | ResultWord::Refused => {
            "the backup has errors. Do not restore it.".to_owned()
        }
    };
    result_line(outcome, &summary)
}
