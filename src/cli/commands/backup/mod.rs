//! `backup`: a copy of servers' directories that can be trusted.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::backup::{
    Error, Form, NodeEntry, {self},
};
use crate::cli::args::shared::{FormatOption, LockTimeoutOption};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::findings_text;
use crate::cli::render::json as answer;
use crate::cli::render::output::notice;
use crate::cli::render::progress::Bar;
use crate::cli::render::text::{
    ResultWord, bytes, count, lines, narrow_table, or_dash, result_line,
};
use crate::report::Severity;
use crate::state::Validity;

/// The note for freshly generated state, which may mean that the wrong directory was backed up.
pub(crate) const NEVER_RAN: &str = "note: op-conductor has not used this state yet. If op-conductor is already running, check that its --raft.storage.dir is the directory that was backed up";

const HELP: &str = "\
Examples:
  Back up one server, or all servers in a directory:
    op-conductor-init backup ./raft-state /backups

  Back up a running server to a single archive file:
    op-conductor-init backup /data/raft/sequencer-1 /backups --archive

op-conductor can keep running during a backup. Back up all servers of a cluster
together if you can, because `restore` refuses to restore a single server if
that could lose blocks.

The backup is named <backup-dir>/raft-backup-<UTC time>. The name of a single
server's backup ends with the server id. In the output, \"rebuilt\" means that a
busy database was copied entry by entry instead of byte for byte.

Exit status:
  0  the backup is complete and verified
  1  refused: the state is corrupt, or another command is modifying it
  2  failed: invalid usage, a full disk or an I/O error; no backup was created";

/// Back up the Raft state of one or more servers, and verify the backup
///
/// A backup contains both databases, the snapshots, cluster.json, and a manifest with the size,
/// owner and checksum of each file. The backup gets its final name only after it has been verified
/// and synced to disk. The state directory is not modified.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// State directory of one server, or a directory that contains several servers. If you pass
    /// several directories, they go into one backup
    #[arg(long, value_name = "DIR", required = true)]
    state_dir: Vec<PathBuf>,

    /// Directory in which to create the backup. It must be outside the state directory
    #[arg(long, value_name = "TO")]
    backup_dir: PathBuf,

    /// Create a single archive, raft-backup-<UTC time>.tar.zst. This temporarily needs disk space
    /// for an uncompressed copy as well
    #[arg(long)]
    archive: bool,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let form = if self.archive {
            Form::Archive
        } else {
            Form::Directory
        };
        let dirs: Vec<&Path> = self.state_dir.iter().map(PathBuf::as_path).collect();
        let made = backup::backup_all(
            &dirs,
            &self.backup_dir,
            form,
            self.lock_timeout.get(),
            &Bar::bytes("backup"),
        );
        let (made, has_run) = made.map_err(|error| match &error {
            Error::NotSound { findings } => {
                let text = format!("{error}\n\n{}", findings_text(findings).trim_end());
                Failure::refused(anyhow::Error::msg(text)).with_hint(error.hint())
            }
            _ => error.into(),
        })?;
        for path in lines(&made.left_out, |path| path.display().to_string()) {
            notice(format_args!(
                "note: {path} is not Raft state and was not backed up"
            ));
        }
        if !has_run {
            notice(NEVER_RAN);
        }
        if !Validity::new(&made.findings).passes() {
            notice(
                "warning: the state has errors, so this backup does not pass `backups verify`. Keep the older backups",
            );
        }
        let done = format!("the backup {} was created", made.path.display());
        self.format
            .print(|| text(&made), || answer::backup(&made))
            .map_err(|it| it.after(&done))?;
        Ok(Verdict::Fine)
    }
}

fn text(made: &backup::NewBackup) -> String {
    let manifest = &made.manifest;
    let has_problems = made
        .findings
        .iter()
        .any(|finding| finding.severity > Severity::Note);
    let word = if has_problems {
        ResultWord::Warning
    } else {
        ResultWord::Ok
    };
    let server_count = count(manifest.nodes.len() as u64, "server", "servers");
    let mut text = result_line(
        word,
        &format!("backed up {server_count} to {}", made.path.display()),
    );
    text += &format!("\n{}\n", servers(&manifest.nodes));

    let file_count = count(manifest.files.len() as u64, "file", "files");
    let size = bytes(manifest.total_size());
    let action = if Validity::new(&made.findings).passes() {
        "Copied and verified"
    } else {
        "Copied"
    };
    text += &format!("{action} {file_count} ({size}).\n");
    if !made.findings.is_empty() {
        text += "\nThese findings apply to both the original state and the backup:\n\n";
        text += findings_text(&made.findings).trim_end();
        text += "\n";
    }
    text
}

/// Renders the table of the servers in a backup.
pub(crate) fn servers(nodes: &[NodeEntry]) -> String {
    let header = [
        "SERVER",
        "TERM",
        "LAST INDEX",
        "UNSAFE HEAD",
        "SNAPSHOTS",
        "COPIED WHILE",
    ];
    narrow_table(&header, nodes.iter().map(server_row))
}

fn server_row(node: &NodeEntry) -> Vec<String> {
    let copied_while = if !node.running {
        "stopped"
    } else if node.rewritten.is_empty() {
        "running"
    } else {
        "running (rebuilt)"
    };
    vec![
        node.id.clone(),
        node.info.current_term.to_string(),
        or_dash(node.info.last()),
        or_dash(node.info.unsafe_head.as_ref().map(|head| head.number)),
        node.info.snapshots.len().to_string(),
        copied_while.to_owned(),
    ]
}
