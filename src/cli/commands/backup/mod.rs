//! The `backup` subcommand, which creates a verified copy of one or more servers' state.

mod stdout;
pub(super) mod text;

use std::fmt::Display;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;

use crate::backup::{self, BackupDestination, BackupFormat, Error, NewBackup, StateActivity};
use crate::cli::args::path_url::looks_remote;
use crate::cli::args::shared::{FormatOption, LockTimeoutOption};
use crate::cli::args::standard_streams::STREAM_PATH;
use crate::cli::failure::{Failure, Message, Verdict};
use crate::cli::render::findings::findings_text;
use crate::cli::render::interruption;
use crate::cli::render::json::backup::BackupOutput;
use crate::cli::render::output::{error_if_quiet, notice, warn_even_if_quiet};
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::text::{limited_lines, name_list};
use crate::durable;
use crate::report::{Finding, FindingId};
use crate::state::Validity;

/// The message for freshly generated state. The wrong directory may have been backed up, or the
/// databases of an op-conductor that this process cannot see may have been replaced.
pub(super) const UNUSED_STATE: &str = "op-conductor has not used this state yet. If op-conductor \
                                       is already running, check that its --raft.storage.dir is \
                                       the directory that was backed up, and run `status` on its \
                                       host";

const UNSUPPORTED_MOUNT_HINT: &str = "if the destination cannot rename or sync files, like a mount \
                                      of an object store, write an archive in one pass with \
                                      `backup DIR - > FILE`";

const HELP: &str = "\
Examples:
  Back up one server, or all servers in a directory:
    op-conductor-init backup ./raft-state /backups

  Back up a running server to a single archive file:
    op-conductor-init backup /data/raft/sequencer-1 /backups --archive

  Write an archive to standard output:
    op-conductor-init backup /data/raft/sequencer-1 - > backup.tar.zst

op-conductor can keep running during a backup. Back up all servers of a cluster
together if you can, because `restore` refuses to restore a single server if
that could lose blocks.

In a directory, the backup is named raft-backup-<UTC time>. The name of a single
server's backup ends with the server id. In the output, \"rebuilt\" means that a
busy database was copied entry by entry instead of byte for byte.

With - as <TO>, the archive is first completed and verified in TMPDIR, and the
report goes to standard error. Nothing is written if the state has an error.
In a pipe, use `set -o pipefail`, and rename the upload only after it succeeded.

Exit status:
  0  the backup was created and verified
  1  the backup was created, but `backups verify` would reject it, or the server
     runs on another directory of this host; or refused: Raft cannot start from
     the state, another command is modifying it, or a running server's databases
     were replaced
  2  failed: invalid usage, a broken pipe, an I/O error, or a full disk. On the
     file system of the state, a backup must leave 16 MiB free";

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

    /// Directory in which to create the backup, a new file NAME.tar.zst, or - to write an archive to
    /// standard output. It must be outside the state directory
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
        let created = if self.backup_dir.as_os_str() == STREAM_PATH {
            self.back_up_to_stdout()?
        } else {
            self.back_up_to_directory()?
        };

        for path in limited_lines(&created.left_out, |path| path.display().to_string()) {
            notice(format_args!(
                "note: {path} is not Raft state and was not backed up"
            ));
        }
        let mut findings = created.findings.iter();
        let is_abandoned = findings.any(|finding| finding.is(FindingId::BackupOfAbandonedState));
        match &created.activity {
            // The finding names the cause, at which the warnings can only guess.
            _ if is_abandoned => {}
            StateActivity::Unused => warn_even_if_quiet(format_args!("warning: {UNUSED_STATE}")),
            StateActivity::Stale(ids) => warn_even_if_quiet(format_args!(
                "warning: the latest block of {} is more than a day old. Unless the chain is \
                 halted, check that op-conductor's --raft.storage.dir is the directory that was \
                 backed up, and run `status` on its host",
                name_list(ids)
            )),
            StateActivity::Current => {}
        }
        let verdict = if Validity::new(&created.findings).passes() {
            Verdict::Passed
        } else {
            Verdict::Failed
        };
        for finding in &created.findings {
            if finding.is_any(&[
                FindingId::BackupSourceCorrupt,
                FindingId::MemberDirectoryEmpty,
            ]) {
                error_if_quiet(format_args!(
                    "warning: {}: {}",
                    finding.place, finding.message
                ));
            }
        }

        let completed_action = format!("the backup {} was created", created.path.display());
        self.format
            .print(
                || text::render(&created, verdict),
                || BackupOutput::new(&created, verdict),
            )
            .map_err(|failure| failure.after_success(&completed_action))?;
        Ok(verdict)
    }

    /// Creates a backup in `--backup-dir`.
    fn back_up_to_directory(&self) -> Result<NewBackup, Failure> {
        let backup_format = if self.archive {
            BackupFormat::Archive
        } else {
            BackupFormat::Directory
        };
        let destination = BackupDestination::resolve(&self.backup_dir, backup_format)?;
        // A new destination of this form has been refused, but an existing one may be the result of
        // the same mistake. A quiet run warns too, because it is typically a scheduled job.
        if let Some(path) = self.backup_dir.to_str()
            && looks_remote(path)
        {
            warn_even_if_quiet(format_args!(
                "warning: {path} is a local directory, so the backup stays on this host. If you \
                 intend that, prefix the name with ./"
            ));
        }
        if destination.is_named_like_other_archive() {
            warn_even_if_quiet(format_args!(
                "warning: {} will be a directory that contains the backup. To write a single \
                 archive, use a name that ends in .tar.zst",
                self.backup_dir.display()
            ));
        }
        interruption::print_on_ctrl_c(format!(
            "note: the backup was interrupted. Its files may remain in a hidden directory in {}, \
             which the next backup removes",
            destination.directory.display()
        ));
        let (state_dir, other_state_dirs) = self.split_state_dirs()?;
        backup::backup(
            state_dir,
            destination.directory,
            destination.to_options(other_state_dirs),
            self.lock_timeout.get(),
            &ProgressBar::bytes("backup"),
        )
        .map_err(|error| match &error {
            Error::Io(cause) | Error::Durable(durable::Error::Io(cause))
                if cause.is_unsupported() =>
            {
                Failure::new(error).hint(UNSUPPORTED_MOUNT_HINT)
            }
            _ => backup_failure(error),
        })
    }

    /// Returns the first state directory and the other ones.
    fn split_state_dirs(&self) -> Result<(&Path, &[PathBuf]), Failure> {
        match self.state_dir.split_first() {
            Some((first, others)) => Ok((first, others)),
            None => Err(Failure::new(anyhow!("no state directory was given"))),
        }
    }
}

/// Converts an error into a failure. If the copy failed verification, the message includes the
/// findings.
fn backup_failure(error: Error) -> Failure {
    let Error::NotSound { findings } = &error else {
        return error.into();
    };
    refusal_with_findings(&error, findings).optional_hint(error.hint())
}

fn refusal_with_findings(error: &impl Display, findings: &[Finding]) -> Failure {
    let details = findings_text(findings);
    let message = Message::from_rendered(&format!("{error}\n\n{}", details.trim_end()));
    Failure::refused(message)
}
