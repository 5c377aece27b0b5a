//! `backups verify`, which checks the checksums of a backup and the Raft state in it.

use std::path::PathBuf;

use clap::Args;

use crate::backup::{self, Verified};
use crate::cli::args::shared::FormatOption;
use crate::cli::commands::backup::UNUSED_STATE_NOTE;
use crate::cli::commands::backup::text::server_table;
use crate::cli::commands::verify::result_word;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::{findings_text, set_quiet_findings};
use crate::cli::render::json::backups::BackupVerifyOutput;
use crate::cli::render::output::notice;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::text::{ResultWord, fields, format_bytes, pluralize, result_line};
use crate::state::{Node, Validity};

/// Verify the checksums of a backup and the Raft state in it
///
/// To verify an archive, the command unpacks it into the temporary directory (TMPDIR).
#[derive(Debug, Args)]
pub(super) struct VerifyOptions {
    /// Backup directory or .tar.zst archive to verify
    #[arg(value_name = "BACKUP")]
    backup: PathBuf,

    #[command(flatten)]
    format: FormatOption,
}

impl VerifyOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        let verified = backup::verify(&self.backup, None, &ProgressBar::bytes("verify"))?;
        let report = &verified.report;
        let verdict = if Validity::new(&report.findings).passes() {
            Verdict::Passed
        } else {
            Verdict::Failed
        };
        if verdict == Verdict::Passed && !report.nodes.iter().any(Node::has_been_used) {
            notice(UNUSED_STATE_NOTE);
        }

        let server_count = verified.backup.manifest().nodes.len();
        let result = verification_result(result_word(report, verdict), server_count);
        set_quiet_findings(&report.findings, &result);
        self.format.print(
            || self.render_text(&result, &verified),
            || BackupVerifyOutput::new(&self.backup, &verified, verdict),
        )?;
        Ok(verdict)
    }

    /// Renders the `result` line, followed by the backup's details, servers and findings.
    fn render_text(&self, result: &str, verified: &Verified) -> String {
        let manifest = verified.backup.manifest();
        let created = manifest.created.strftime("%Y-%m-%d %H:%M:%S UTC");
        let details = fields(&[
            ("Backup", self.backup.display().to_string()),
            ("Created", created.to_string()),
            ("Source", manifest.source.clone()),
            ("Size", format_bytes(manifest.total_size())),
        ]);
        let servers = server_table(&manifest.nodes);
        let findings = findings_text(&verified.report.findings);
        let text = format!("{result}\n{details}\n{servers}\n{findings}");
        format!("{}\n", text.trim_end())
    }
}

/// Renders the first line of `backups verify`.
fn verification_result(outcome: ResultWord, server_count: usize) -> String {
    let servers = pluralize(server_count as u64, "server", "servers");
    let summary = match outcome {
        ResultWord::Ok => format!("the backup of {servers} is valid"),
        ResultWord::Warning => {
            format!(
                "the backup of {servers} is valid, but its state needs attention (see `verify` \
                 for the next steps)"
            )
        }
        ResultWord::Incomplete => {
            format!(
                "the backup of {servers} is valid, but does not contain every member of the \
                 cluster"
            )
        }
        ResultWord::Failed | ResultWord::Refused => {
            "the backup has errors. Do not restore it.".to_owned()
        }
    };
    result_line(outcome, &summary)
}
