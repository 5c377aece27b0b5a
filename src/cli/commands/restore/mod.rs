//! The `restore` subcommand, which replaces the state of servers with a backup.

mod hints;
mod positional;
mod text;

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;
use clap::builder::PossibleValuesParser;

pub(super) use self::hints::other_leader_hint;
use self::hints::{Invocation, restore_failure};
pub(crate) use self::positional::assign_backup_argument;
use super::discard_replaced::discard_replaced;
use crate::backup::SkippedBackup;
use crate::cli::args::clients::ClientOptions;
use crate::cli::args::shared::{FormatOption, LockTimeoutOption, OwnerOption, StateDirOption};
use crate::cli::args::values::{self, Format};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::findings::set_quiet_findings;
use crate::cli::render::json::restore::{RestoreOutput, RestoreStatus};
use crate::cli::render::output::{notice, print_even_if_quiet, warn_even_if_quiet};
use crate::cli::render::progress::{ProgressBar, with_spinner};
use crate::cli::render::prompt::confirm;
use crate::cli::render::replacement_notices::{
    report_interrupted_replacement, report_moved_files, report_other_entries,
};
use crate::cli::render::skipped_backups::report_skipped;
use crate::cli::render::text::name_list;
use crate::clients::ClientAddress;
use crate::restore::{
    self, BackupChoice, Error, LatestBackup, PreparedRestore, Rename, RestoreOptions, RestorePlan,
    Restored, SAFETY_CHECKS,
};
use crate::state::{RunMode, Validity};

const HELP: &str = "\
The command to use depends on what is lost:
  One server is lost, and the   Restore nothing, and replace the server:
  others are running            `explain runbooks/replace-server`
  The quorum or all servers     Pass the backups to `recover plan`:
  are lost                      `explain runbooks/disaster-recovery`
  All servers are on one host   Use `restore`, or `recover plan` if the chain
                                has advanced since the backup

Examples:
  Preview a restore of the latest backup:
    op-conductor-init restore /backups ./raft-state --dry-run

  Restore all servers with new addresses:
    op-conductor-init restore BACKUP ./raft-state \\
      --rename-address seq1.old:50050=seq1.new:50050 \\
      --rename-address seq2.old:50050=seq2.new:50050 \\
      --rename-address seq3.old:50050=seq3.new:50050

Safety checks refuse a restore that could lose blocks or cause a split brain.
Each check has an id, such as GUARD-004. Run `explain ID` to learn about a
check, and pass --allow ID to override it. --force only skips the prompt.
The execution client of a local op-conductor is always compared with the backup.
To bring back state that a command has replaced, use `undo`.

Exit status:
  0  the backup was restored, or the dry run passed
  1  refused, or declined at the prompt; nothing was changed
  2  failed: invalid usage, or an I/O error; nothing was changed";

/// Restore a backup of servers on one host. For separate hosts, see `recover`
///
/// The command copies the backup to a staging area in the state directory and verifies the copy
/// before it asks for confirmation. State is replaced atomically: for all servers or for none. The
/// old state is kept in .replaced-<time>.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// Backup to restore, a directory of backups, `latest`, or a .replaced-<time> directory.
    ///
    /// From a directory of backups, the command selects the latest one that is not corrupt, and
    /// refuses if another one has later blocks. `latest` does the same for the directory in
    /// OP_CONDUCTOR_INIT_BACKUP_DIR. By default, a .replaced-<time> directory is restored to its
    /// original location.
    #[allow(clippy::doc_markdown, reason = "this comment is help text")]
    #[arg(long, value_name = "BACKUP")]
    backup_dir: PathBuf,

    #[command(flatten)]
    state_dir: StateDirOption,

    #[command(flatten)]
    flags: RestoreFlags,

    /// Change a server id in the restored state of every server. Can be repeated, or given as a
    /// comma-separated list
    #[arg(long, value_name = "OLD=NEW", value_delimiter = ',', value_parser = parse_rename)]
    rename_server: Vec<(String, String)>,

    /// Change a Raft address in the restored state of every server. Can be repeated, or given as a
    /// comma-separated list
    #[arg(long, value_name = "OLD=NEW", value_delimiter = ',', value_parser = parse_rename)]
    rename_address: Vec<(String, String)>,
}

/// The flags that `restore` and `undo` share.
#[derive(Debug, Args)]
pub(super) struct RestoreFlags {
    /// Restore only the server with this id
    #[arg(long, value_name = "ID")]
    pub(super) node: Option<String>,

    /// Skip the confirmation prompt. Safety checks still apply
    #[arg(long)]
    force: bool,

    /// Run all checks and show the planned changes without applying them
    #[arg(long)]
    dry_run: bool,

    /// Override the safety check with this id. Can be repeated
    #[arg(long, value_name = "ID", value_parser = PossibleValuesParser::new(SAFETY_CHECKS), ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    /// State directory of other servers in the cluster, used to check that the backup is not older
    /// than their state. Can be repeated
    #[arg(long, value_name = "DIR")]
    peer_state: Vec<PathBuf>,

    #[command(flatten)]
    owner: OwnerOption,

    /// Delete the old state after the restore instead of keeping it in .replaced-<time>
    #[arg(long)]
    discard_replaced: bool,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    client: ClientOptions,

    #[command(flatten)]
    pub(super) format: FormatOption,
}

fn parse_rename(text: &str) -> Result<(String, String), String> {
    values::parse_pair(text, "OLD=NEW")
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let rename = Rename {
            servers: self.rename_server.clone(),
            addresses: self.rename_address.clone(),
        };
        let state_dir = self.state_dir.path();
        let mut options = self.flags.to_options(&self.backup_dir, state_dir);
        options.rename = &rename;

        // Staging verifies a backup, so the latest one is tried before the others are considered.
        if self.flags.ensure_can_confirm().is_ok()
            && let Some((backup, skipped)) = with_spinner("choosing a backup", || {
                restore::choose_unverified(&self.backup_dir, options.node, state_dir)
            })
            && let Some(prepared) = self.flags.prepare_if_intact(&RestoreOptions {
                backup: &backup,
                ..options
            })?
        {
            report_skipped(&skipped);
            return self.flags.conclude(prepared, &options, &skipped);
        }

        // An invalid backup is reported before a missing terminal.
        let (backup, skipped) = self.select_backup(&self.flags.invocation(&options))?;
        options.backup = &backup;
        self.flags.restore(&options, &skipped)
    }

    /// Returns the backup to restore, and the corrupt backups that were skipped in favor of it.
    fn select_backup(
        &self,
        invocation: &Invocation<'_>,
    ) -> Result<(PathBuf, Vec<SkippedBackup>), Failure> {
        let BackupChoice { latest, skipped } = with_spinner("verifying backups", || {
            restore::choose_backup(
                &self.backup_dir,
                self.flags.node.as_deref(),
                self.state_dir.path(),
            )
        })
        .map_err(|error| restore_failure(error, invocation))?;
        report_skipped(&skipped);
        let (backups, complete) = match latest {
            LatestBackup::Restorable(backup) => return Ok((backup, skipped)),
            LatestBackup::Outdated { latest, ahead } => {
                return Err(hints::outdated_backup_failure(&latest, &ahead, invocation));
            }
            LatestBackup::SplitByServer { backups, complete } => (backups, complete),
        };
        let error = anyhow!(
            "the latest backups cannot be restored together, because they cover different servers \
             and were created at different times (nothing was changed)"
        );
        let mut hint = hints::recover_from_backups(&backups, invocation);
        if let Some(complete) = complete {
            hint = hint.followed_by(hints::restore_complete_backup(&complete, invocation));
        }
        Err(Failure::refused(error).hint(hints::unless_others_are_running(hint)))
    }
}

impl RestoreFlags {
    /// Returns the options for restoring `backup` to `state_dir` with these flags.
    pub(super) fn to_options<'a>(
        &'a self,
        backup: &'a Path,
        state_dir: &'a Path,
    ) -> RestoreOptions<'a> {
        let mut options = RestoreOptions::new(backup, state_dir);
        options.node = self.node.as_deref();
        options.peer_states = &self.peer_state;
        options.owner = self.owner.get();
        options.allow = &self.allow;
        options.lock_timeout = self.lock_timeout.get();
        options.check_leader = true;
        options.check_local_clients = true;
        options
    }

    /// Returns what the hints must know about a restore with `options` and these flags.
    fn invocation<'a>(&self, options: &RestoreOptions<'a>) -> Invocation<'a> {
        Invocation {
            options: *options,
            mode: RunMode::from_dry_run(self.dry_run),
            has_client: self.client.is_given(),
        }
    }

    /// Returns whether a flag shows that the user expects a replacement, or its dry run.
    pub(super) fn requests_replacement(&self) -> bool {
        self.force || self.dry_run || self.discard_replaced || !self.allow.is_empty()
    }

    /// Checks, confirms and commits a restore, and prints its result. `skipped` are the backups
    /// that were passed over in favor of this one.
    pub(super) fn restore(
        &self,
        options: &RestoreOptions<'_>,
        skipped: &[SkippedBackup],
    ) -> Result<Verdict, Failure> {
        self.ensure_can_confirm()?;
        let prepared = prepare(options, &self.client.clients()?)
            .map_err(|error| restore_failure(error, &self.invocation(options)))?;
        self.conclude(prepared, options, skipped)
    }

    /// Stages a backup. Returns `None` if it is corrupt or cannot be read.
    fn prepare_if_intact(
        &self,
        options: &RestoreOptions<'_>,
    ) -> Result<Option<PreparedRestore>, Failure> {
        match prepare(options, &self.client.clients()?) {
            Ok(prepared) if !prepared.is_corrupt => Ok(Some(prepared)),
            Ok(_) | Err(Error::Backup(_)) => Ok(None),
            Err(error) => Err(restore_failure(error, &self.invocation(options))),
        }
    }

    /// Refuses, previews or commits a staged restore, and prints the result.
    fn conclude(
        &self,
        prepared: PreparedRestore,
        options: &RestoreOptions<'_>,
        skipped: &[SkippedBackup],
    ) -> Result<Verdict, Failure> {
        let plan = &prepared.plan;
        let invocation = self.invocation(options);
        if !plan.left_out.is_empty() {
            notice(format_args!(
                "note: these files in the backup are not Raft state and will not be restored: {}",
                name_list(&plan.left_out)
            ));
        }
        if let Some(reason) = prepared.client_mismatch.clone() {
            let failure = Failure::from(Error::ClientMismatch { reason });
            if plan.has_unknown_head() {
                return Err(failure.hint("upgrade op-conductor-init, or leave out --execution-rpc"));
            }
            let method = with_spinner("verifying the current state", || {
                restore::choose_restart_method(plan)
            });
            return Err(failure.hint(hints::restart_hint(&method, plan, &invocation)));
        }
        if !plan.refused_by.is_empty() {
            return self.refuse(&prepared, &invocation, skipped);
        }
        warn_if_corrupt(plan);
        if self.discard_replaced {
            ensure_old_state_is_readable(plan)?;
        }

        if self.dry_run {
            self.format.print(
                || text::render_dry_run(plan, &invocation),
                || RestoreOutput::new(RestoreStatus::Planned, plan, skipped, None),
            )?;
            return Ok(Verdict::Passed);
        }

        if !self.force && !self.confirm(plan, &invocation)? {
            notice("The restore was cancelled, and nothing was changed.");
            self.format.print(String::new, || {
                RestoreOutput::new(RestoreStatus::Declined, plan, skipped, None)
            })?;
            return Ok(Verdict::Failed);
        }
        self.commit(prepared, &invocation, skipped)?;
        Ok(Verdict::Passed)
    }

    /// Fails if the restore needs a confirmation, but there is no terminal to prompt on.
    fn ensure_can_confirm(&self) -> Result<(), Failure> {
        if self.force || self.dry_run || io::stdin().is_terminal() {
            return Ok(());
        }
        let error =
            anyhow!("cannot ask for confirmation, because standard input is not a terminal");
        Err(Failure::refused(error)
            .hint("pass --force to skip the prompt, or --dry-run to preview the restore"))
    }

    /// Prints the failed safety checks, and ends the command with a refusal.
    fn refuse(
        &self,
        prepared: &PreparedRestore,
        invocation: &Invocation<'_>,
        skipped: &[SkippedBackup],
    ) -> Result<Verdict, Failure> {
        let plan = &prepared.plan;
        set_quiet_findings(&plan.findings, "");
        self.format.print(
            || text::render_refusal(plan),
            || RestoreOutput::new(RestoreStatus::Refused, plan, skipped, None),
        )?;

        let error = restore::Error::Refused {
            refused_by: plan.refused_by.clone(),
            findings: plan.findings.clone(),
        };
        let remedy = with_spinner("verifying the current state", || {
            restore::choose_restore_remedy(prepared)
        });
        let hint = hints::refusal_hint(&remedy, plan, invocation);
        Err(Failure::refused(error).hint(hint).after_printed_result())
    }

    /// Shows the planned changes, and returns whether the operator confirms them.
    fn confirm(&self, plan: &RestorePlan, invocation: &Invocation<'_>) -> Result<bool, Failure> {
        if self.format.get() == Format::Text {
            print_even_if_quiet(&(text::render_preview(plan, invocation) + "\n"))?;
        }
        confirm(&text::confirmation_question(plan))
    }

    /// Replaces the current state with the staged backup, and prints the result.
    fn commit(
        &self,
        prepared: PreparedRestore,
        invocation: &Invocation<'_>,
        skipped: &[SkippedBackup],
    ) -> Result<(), Failure> {
        let Restored { plan, committed } = with_spinner("replacing", || prepared.apply())?;
        for recovery in &committed.interrupted {
            report_interrupted_replacement(recovery);
        }
        report_changed_owner(&plan);

        let kept = match committed.replaced {
            Some(replaced) if self.discard_replaced => discard_replaced(replaced, "restored")?,
            replaced => replaced,
        };
        report_unrestored_servers(&plan);
        let kept = kept.as_deref();
        if let Some(kept) = kept {
            report_moved_files(kept);
        }

        // Without --force, the details were shown before the prompt.
        let render = || {
            if self.force {
                text::render_detailed_success(&plan, kept, invocation)
            } else {
                text::render_success(&plan, kept)
            }
        };
        self.format
            .print(render, || {
                RestoreOutput::new(RestoreStatus::Restored, &plan, skipped, kept)
            })
            .map_err(|failure| failure.after_success("the backup was restored"))
    }
}

/// Stages the backup, and compares it with the current state.
fn prepare(
    options: &RestoreOptions<'_>,
    clients: &[ClientAddress],
) -> Result<PreparedRestore, Error> {
    let options = RestoreOptions {
        clients,
        ..*options
    };
    restore::prepare(&options, &ProgressBar::bytes("restore"))
}

/// Refuses `--discard-replaced` if the current state of a server is unreadable.
fn ensure_old_state_is_readable(plan: &RestorePlan) -> Result<(), Failure> {
    let Some(node) = plan.server_preventing_discard() else {
        return Ok(());
    };
    let error = anyhow!(
        "refusing to delete the old state of {}, because it is unreadable and may hold newer data \
         (nothing was changed)",
        node.id
    );
    Err(Failure::refused(error).hint("run the command again without --discard-replaced"))
}

fn warn_if_corrupt(plan: &RestorePlan) {
    if let Some(finding) = Validity::new(&plan.findings).corruption() {
        warn_even_if_quiet(format_args!(
            "warning: {} fails verification ({} in {}), and the restored state will fail it too",
            plan.backup.display(),
            finding.id,
            finding.place
        ));
    }
}

/// Prints a note if the restored files belong to another user than the backup records. The note
/// does not name the group, because the restore may have been unable to set the group.
fn report_changed_owner(plan: &RestorePlan) {
    if let Some([owner, recorded]) = plan.owner
        && owner.uid != recorded.uid
    {
        notice(format_args!(
            "note: the restored files are owned by user {} to match the state directory, although \
             the backup records user {}. Use --owner to set a different owner",
            owner.uid, recorded.uid
        ));
    }
}

/// Reports the other servers in the destination, if it is a parent of server directories.
fn report_unrestored_servers(plan: &RestorePlan) {
    if plan
        .nodes
        .iter()
        .any(|node| node.directory.parent() == Some(&plan.root))
    {
        let restored_names = plan
            .nodes
            .iter()
            .filter_map(|node| node.directory.file_name()?.to_str());
        report_other_entries(&plan.root, restored_names);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::IoError;

    #[test]
    fn read_only_volume_error_suggests_dry_run() {
        let error =
            IoError::context("creating", Path::new("x"))(io::ErrorKind::ReadOnlyFilesystem.into());
        assert!(
            Failure::from(Error::Durable(error.into()))
                .to_string()
                .contains("--dry-run")
        );
    }
}
