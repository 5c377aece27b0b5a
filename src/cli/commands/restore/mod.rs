//! `restore`: a backup in the place of servers' directories.

use std::io::{
    IsTerminal, {self},
};
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::builder::PossibleValuesParser;
use clap::{Arg, Args};

use super::backups::report_skipped;
use crate::backup::{
    NodeInfo, Selection, SkippedBackup, {self},
};
use crate::cli::args::argv::Line;
use crate::cli::args::shared::{FormatOption, LockTimeoutOption, OwnerOption, StateDirOption};
use crate::cli::args::values::{
    Format, {self},
};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::leads;
use crate::cli::render::findings::{findings_text, summarize_for_quiet};
use crate::cli::render::json as answer;
use crate::cli::render::output::{notice, print_before_question};
use crate::cli::render::progress::Bar;
use crate::cli::render::prompt::confirmed;
use crate::cli::render::replacement_notices::{
    kept_text, report_moved, report_others, report_recovery,
};
use crate::cli::render::shell::plan_command;
use crate::cli::render::text::{
    ResultWord, bytes, count, listed, narrow_table, or_dash, paragraph, path_word, result_line,
    word,
};
use crate::durable::parent;
use crate::payload::Head;
use crate::recover::never_sequences;
use crate::report::{FindingId, Severity, flag_with_value};
use crate::restore::{
    Error, GUARDS, NodeChange, Rename, RestoreOptions, RestorePlan, is_replaced, {self},
};
use crate::state::Validity;
use crate::verify::{Lead, Outlook, Report, Sequence, verify_all};

/// The newest backup in the directory that a variable names.
const LATEST: &str = "latest";
/// How many files are shown to people.
const MOST_FILES: usize = 40;
/// The words before the command of a recovery from backups.
const OF_EACH: &str = "create a recovery plan from the latest backup of each server";
const OF_BACKUP: &str =
    "the current state is missing or unreadable. Create a recovery plan from the backup";

const HELP: &str = "\
Examples:
  Preview a restore of the latest backup:
    op-conductor-init restore /backups ./raft-state --dry-run

  Undo a command that replaced state:
    op-conductor-init restore ./raft-state/.replaced-20260131-235959

  Restore all servers with new addresses:
    op-conductor-init restore BACKUP ./raft-state \\
      --rename-address seq1.old:50050=seq1.new:50050 \\
      --rename-address seq2.old:50050=seq2.new:50050 \\
      --rename-address seq3.old:50050=seq3.new:50050

Safety checks refuse a restore that could lose blocks or cause a split brain.
Each check has an id, such as GUARD-004. Run `explain ID` to learn about a
check, and pass --allow ID to override it. --force only skips the prompt.

Exit status:
  0  the backup was restored, or the dry run passed
  1  refused, or declined at the prompt; nothing was changed
  2  failed: invalid usage, or an I/O error; nothing was changed";

/// Restore the Raft state of one or all servers from a backup
///
/// The command copies the backup to a staging area in the state directory and verifies the copy
/// before it asks for confirmation. State is replaced atomically: for all servers or for none. The
/// old state is kept in .replaced-<time>.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// Backup to restore, a directory of backups, `latest`, or a .replaced-<time> directory
    ///
    /// From a directory of backups, the command selects the latest intact backup. `latest` does
    /// the same for the directory in OP_CONDUCTOR_INIT_BACKUP_DIR. By default, a
    /// .replaced-<time> directory is restored to its original location.
    #[allow(clippy::doc_markdown, reason = "this comment is help text")]
    #[arg(long, value_name = "BACKUP")]
    backup_dir: PathBuf,

    #[command(flatten)]
    state_dir: StateDirOption,

    /// Restore only the server with this id
    #[arg(long, value_name = "ID")]
    node: Option<String>,

    /// Skip the confirmation prompt. Safety checks still apply
    #[arg(long)]
    force: bool,

    /// Run all checks and show the planned changes without applying them
    #[arg(long)]
    dry_run: bool,

    /// Override the safety check with this id. Can be repeated
    #[arg(long, value_name = "ID", value_parser = PossibleValuesParser::new(GUARDS), ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    /// State directory of other servers in the cluster, used to check that the backup is not older
    /// than their state. Can be repeated
    #[arg(long, value_name = "DIR")]
    peer_state: Vec<PathBuf>,

    /// Change a server id in the restored state of every server. Can be repeated, or given as a
    /// comma-separated list
    #[arg(long, value_name = "OLD=NEW", value_delimiter = ',', value_parser = pair)]
    rename_server: Vec<(String, String)>,

    /// Change a Raft address in the restored state of every server. Can be repeated, or given as a
    /// comma-separated list
    #[arg(long, value_name = "OLD=NEW", value_delimiter = ',', value_parser = pair)]
    rename_address: Vec<(String, String)>,

    #[command(flatten)]
    owner: OwnerOption,

    /// Delete the old state after the restore instead of keeping it in .replaced-<time>
    #[arg(long)]
    discard_replaced: bool,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    client: crate::cli::args::unsafe_head::ClientOptions,

    #[command(flatten)]
    format: FormatOption,
}

fn pair(text: &str) -> Result<(String, String), String> {
    values::pair(text, "OLD=NEW")
}

/// Gives their meaning to the words that can only be what is restored. `is_set` says whether a
/// variable has a flag's value.
pub(crate) fn place_backup(
    line: &mut Line<'_>,
    is_set: impl Fn(&Arg) -> bool,
) -> Result<(), Failure> {
    let flags = line
        .flag("--backup-dir")
        .zip(line.flag("--state-dir"))
        .filter(|_| line.verb().get_name() == "restore");
    let Some((backup, state)) = flags.filter(|(backup, _)| !line.has(backup)) else {
        return Ok(());
    };
    if let Some(kept) = line.take_directory(is_replaced) {
        let dir = line
            .take_directory(|_| true)
            .unwrap_or_else(|| parent(kept.as_ref()).into());
        line.add(backup, kept, None);
        if !line.has(state) {
            line.add(state, dir, None);
        }
    } else if line
        .take_directory(|path| path == LATEST && !path.exists())
        .is_some()
        && !is_set(backup)
    {
        let error = anyhow!(
            "`{LATEST}` requires the environment variable OP_CONDUCTOR_INIT_BACKUP_DIR, which is not set"
        );
        return Err(Failure::unable(error)
            .hint("set the variable, or pass the directory that contains the backups"));
    }
    Ok(())
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        // What is not a backup is reported before the prompt.
        let (backup, skipped) = self.backup()?;
        if !(self.force || self.dry_run || io::stdin().is_terminal()) {
            let error =
                anyhow!("cannot ask for confirmation, because standard input is not a terminal");
            return Err(Failure::refused(error)
                .hint("pass --force to skip the prompt, or --dry-run to preview the restore"));
        }
        let rename = Rename {
            servers: self.rename_server.clone(),
            addresses: self.rename_address.clone(),
        };
        let mut options = RestoreOptions::new(&backup, self.state_dir.path());
        (options.node, options.rename, options.peer_states) =
            (self.node.as_deref(), &rename, &self.peer_state);
        (options.owner, options.allow, options.lock_timeout) =
            (self.owner.get(), &self.allow, self.lock_timeout.get());
        let mut prepared =
            restore::prepare(&options, &Bar::bytes("restore")).map_err(|error| match error {
                Error::UnknownNode { .. } => Failure::from(error).at("--node"),
                error => error.into(),
            })?;
        let plan = &mut prepared.plan;
        if !plan.left_out.is_empty() {
            notice(format_args!(
                "note: these files in the backup are not Raft state and will not be restored: {}",
                listed(&plan.left_out)
            ));
        }
        let dirs: Vec<&Path> = plan
            .nodes
            .iter()
            .map(|node| node.directory.as_path())
            .collect();
        let members = plan
            .nodes
            .iter()
            .find_map(|node| node.after.as_ref()?.configuration.as_ref());
        // A lossless undo makes no server forget anything, so it does not matter whether another
        // server is the leader.
        if !prepared.is_lossless_undo {
            plan.findings.extend(leads::others_lead(
                &dirs,
                members.map_or(&[], |at| &at.servers),
            ));
        }
        plan.judge(&self.allow);
        if !plan
            .refused_by
            .contains(&FindingId::RestoreClusterHasLeader.code())
        {
            self.check_client(plan)?;
        }
        if !plan.refused_by.is_empty() {
            summarize_for_quiet(&plan.findings, "");
            self.format.print(
                || refusal_text(plan),
                || answer::restore("refused", plan, &skipped, None),
            )?;
            let error = anyhow!(
                "refused by {}: nothing was changed",
                plan.refused_by.join(", ")
            );
            return Err(Failure::refused(error)
                .hint(self.instead(plan, prepared.names.as_ref()))
                .after_answer());
        }
        if let Some(finding) = Validity::new(&plan.findings).corruption() {
            notice(format_args!(
                "warning: {} fails verification ({} in {}), and the restored state will fail it too",
                backup.display(),
                finding.id,
                finding.place
            ));
        }
        if self.dry_run {
            self.format.print(
                || dry_run_text(plan),
                || answer::restore("planned", plan, &skipped, None),
            )?;
            return Ok(Verdict::Fine);
        }
        if let Some(node) = plan
            .nodes
            .iter()
            .find(|node| self.discard_replaced && node.now_unreadable.is_some())
        {
            let error = anyhow!(
                "refusing to delete the old state of {}, because it is unreadable and may hold newer data (nothing was changed)",
                node.id
            );
            return Err(
                Failure::refused(error).hint("run the command again without --discard-replaced")
            );
        }
        if self.format.get() == Format::Text && !self.force {
            print_before_question(&(preview_text(plan) + "\n"))?;
        }
        if !self.force && !confirmed(&question(plan))? {
            notice("The restore was cancelled, and nothing was changed.");
            self.format.print(String::new, || {
                answer::restore("declined", plan, &skipped, None)
            })?;
            return Ok(Verdict::Bad);
        }
        self.commit(prepared, &skipped).map(|()| Verdict::Fine)
    }

    /// Returns the backup to restore, and the corrupt backups that were skipped in favour of it.
    ///
    /// Backups that each host made of its own server are refused, because they are from different
    /// moments: restored together, the older ones could elect a leader without the newest blocks.
    fn backup(&self) -> Result<(PathBuf, Vec<SkippedBackup>), Failure> {
        if restore::has_record(&self.backup_dir) {
            return Ok((self.backup_dir.clone(), Vec::new()));
        }
        match restore::open(&self.backup_dir) {
            Ok(_) => return Ok((self.backup_dir.clone(), Vec::new())),
            Err(Error::Backup(backup::Error::Parent { .. })) => {}
            Err(error) => return Err(error.into()),
        }
        let Selection {
            mut backups,
            skipped,
        } = backup::select(&self.backup_dir, self.node.as_deref())?;
        report_skipped(&skipped);
        if backups.len() == 1 {
            return Ok((backups.remove(0), skipped));
        }
        let error = anyhow!(
            "the latest backups cannot be restored together, because they cover different servers and were created at different times (nothing was changed)"
        );
        Err(Failure::refused(error).hint(format!("{OF_EACH}:\n  {}", plan_command(&backups))))
    }

    /// Refuses when the execution client is elsewhere than the restored head.
    fn check_client(&self, plan: &RestorePlan) -> Result<(), Failure> {
        let heads = head(plan).zip(self.client.latest()?);
        let Some(why) = heads.and_then(|(head, client)| {
            never_sequences(&head, &client, "the unsafe head of the backup")
        }) else {
            return Ok(());
        };
        let error = anyhow!("{why} (nothing was changed)");
        Err(Failure::refused(error).hint(self.start_again(plan)))
    }

    fn commit(
        &self,
        prepared: restore::Prepared,
        skipped: &[SkippedBackup],
    ) -> Result<(), Failure> {
        let (plan, committed) = prepared.commit();
        let committed = committed?;
        committed
            .iter()
            .flat_map(|committed| &committed.recovered)
            .for_each(report_recovery);
        if let Some(owners) = plan.owner {
            let [owner, recorded] = owners.map(|owner| format!("{}:{}", owner.uid, owner.gid));
            notice(format_args!(
                "note: the restored files are owned by {owner} to match the state directory, although the backup records {recorded}. Use --owner to set a different owner"
            ));
        }
        let replaced = match committed.and_then(|committed| committed.replaced) {
            Some(replaced) if self.discard_replaced => {
                super::compact::discard(replaced, "restored")?
            }
            replaced => replaced,
        };
        if plan
            .nodes
            .iter()
            .any(|node| node.directory.parent() == Some(&plan.root))
        {
            report_others(
                &plan.root,
                plan.nodes
                    .iter()
                    .filter_map(|node| node.directory.file_name()?.to_str()),
            );
        }
        let replaced = replaced
            .as_deref()
            .inspect(|replaced| report_moved(replaced));
        self.format
            .print(
                || self.restored_text(&plan, replaced),
                || answer::restore("restored", &plan, skipped, replaced),
            )
            .map_err(|failure| failure.after("the backup was restored"))
    }

    fn restored_text(&self, plan: &RestorePlan, replaced: Option<&Path>) -> String {
        let summary = format!("restored {} to {}", server_count(plan), plan.root.display());
        let mut sections = vec![result_line(success_word(plan), &summary)];
        // Without --force, the details were shown before the prompt.
        if self.force {
            sections.extend([
                comparison_text(plan),
                unsafe_head_text(plan),
                findings_text(&plan.findings),
            ]);
        }
        sections.extend(replaced.map(kept_text));
        join_sections(&sections)
    }

    /// The command that helps instead of a restore that is refused.
    fn instead(&self, plan: &RestorePlan, names: Option<&Rename>) -> String {
        let refuses = |ids: &[FindingId]| ids.iter().any(|id| plan.refused_by.contains(&id.code()));
        let (backup, dir) = (path_word(&plan.backup), path_word(self.state_dir.path()));
        let (text, command) = match names {
            _ if refuses(&[FindingId::RestoreClusterHasLeader]) => {
                return leads::INSTEAD.to_owned();
            }
            Some(names) => (
                "the state directory belongs to another cluster. To replace that cluster with the backup and keep its ids and addresses, run",
                format!("restore {backup} {dir}{}", flags(names)),
            ),
            None if refuses(&[
                FindingId::RestoreLowersTerm,
                FindingId::RestoreLosesVote,
                FindingId::RestoreLosesEntries,
                FindingId::RestoreSingleServer,
                FindingId::RestoreCurrentStateUnreadable,
            ]) =>
            {
                return self.start_again(plan);
            }
            None => (
                "to learn about this safety check, run",
                format!("explain {}", plan.refused_by[0]),
            ),
        };
        format!("{text}:\n  op-conductor-init {command}")
    }

    /// How the servers start again. It begins with what is there, and with backups only where
    /// nothing else can be read.
    fn start_again(&self, plan: &RestorePlan) -> String {
        let (dir, is_alone) = (
            self.state_dir.path(),
            plan.refused_by
                .contains(&FindingId::RestoreSingleServer.code()),
        );
        let verify = format!("op-conductor-init verify {}", path_word(dir));
        let (text, command) = match verify_all(&[dir], None, &()) {
            Ok(report) if is_alone && !report.nodes.is_empty() => (
                "to see how to repair this server without a restore, run",
                verify,
            ),
            Ok(report) if is_sound(&report) => (
                "the current state is healthy, so start op-conductor without restoring. To check the state against an execution client, run",
                verify + " --execution-rpc URL",
            ),
            Ok(report) if report.nodes.iter().any(|node| node.known_log().is_some()) => (
                "create a recovery plan from the current state",
                plan_command(&[dir]),
            ),
            _ => match backup::select(parent(&plan.backup), None) {
                Ok(Selection { backups, .. }) if is_alone && backups.len() > 1 => {
                    (OF_EACH, plan_command(&backups))
                }
                _ => (OF_BACKUP, plan_command(&[&plan.backup])),
            },
        };
        format!("{text}:\n  {command}")
    }
}

/// Returns `WARNING` if the plan has a warning, such as an overridden safety check, and otherwise
/// `OK`.
fn success_word(plan: &RestorePlan) -> ResultWord {
    let has_problems = plan
        .findings
        .iter()
        .any(|finding| finding.severity > Severity::Note);
    if has_problems {
        ResultWord::Warning
    } else {
        ResultWord::Ok
    }
}

fn server_count(plan: &RestorePlan) -> String {
    count(plan.nodes.len() as u64, "server", "servers")
}

/// Joins the sections that are not empty, with one empty line between them.
fn join_sections(sections: &[String]) -> String {
    let trimmed = sections
        .iter()
        .map(|section| section.trim_end())
        .filter(|section| !section.is_empty());
    trimmed.collect::<Vec<_>>().join("\n\n") + "\n"
}

fn refusal_text(plan: &RestorePlan) -> String {
    let checks = count(
        plan.refused_by.len() as u64,
        "safety check",
        "safety checks",
    );
    let errors = plan
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error);
    join_sections(&[
        result_line(
            ResultWord::Refused,
            &format!(
                "{checks} failed for the restore to directory {}",
                plan.root.display()
            ),
        ),
        comparison_text(plan),
        findings_text(errors),
    ])
}

fn dry_run_text(plan: &RestorePlan) -> String {
    let summary = format!(
        "would restore {} to {} (dry run)",
        server_count(plan),
        plan.root.display()
    );
    join_sections(&[
        result_line(success_word(plan), &summary),
        preview_text(plan),
        files_text(plan),
    ])
}

/// Renders what the operator needs to know before confirming the restore.
fn preview_text(plan: &RestorePlan) -> String {
    let mut head_text = unsafe_head_text(plan);
    if !head_text.is_empty() {
        head_text +=
            "If the chain has advanced since the backup, create a recovery plan instead:\n";
        head_text += &format!("  {}\n", plan_command(&[&plan.backup]));
    }
    join_sections(&[
        comparison_text(plan),
        head_text,
        findings_text(&plan.findings),
    ])
}

/// Renders the source and destination, and the state of each server before and after the restore.
fn comparison_text(plan: &RestorePlan) -> String {
    let mut text = format!(
        "Backup:       {}\nDestination:  {}\n",
        plan.backup.display(),
        plan.root.display()
    );
    if !plan.nodes.is_empty() {
        let header = [
            "SERVER",
            "STATE",
            "TERM",
            "LAST INDEX",
            "LAST TERM",
            "UNSAFE HEAD",
        ];
        text += "\n";
        text += &narrow_table(
            &header,
            plan.nodes.iter().flat_map(|node| node_rows(plan, node)),
        );
    }
    text
}

fn unsafe_head_text(plan: &RestorePlan) -> String {
    let Some(Head { number, hash, .. }) = head(plan) else {
        return String::new();
    };
    paragraph(&format!(
        "Sequencing requires every execution client to be at block {number} ({hash}) or at its parent."
    ))
}

/// Renders the sizes of the files that the restore replaces, creates or removes.
fn files_text(plan: &RestorePlan) -> String {
    let rows = plan.files.iter().take(MOST_FILES).map(|file| {
        let restored_size = file.after.map_or_else(|| "removed".to_owned(), bytes);
        vec![
            file.path.display().to_string(),
            or_dash(file.now.map(bytes)),
            restored_size,
        ]
    });
    let mut text = narrow_table(&["FILE", "CURRENT SIZE", "RESTORED SIZE"], rows);
    let omitted_count = plan.files.len().saturating_sub(MOST_FILES);
    if omitted_count > 0 {
        text += &format!("and {omitted_count} more\n");
    }
    text
}

/// The highest block that the servers would have.
fn head(plan: &RestorePlan) -> Option<Head> {
    plan.nodes
        .iter()
        .filter_map(|node| node.head)
        .max_by_key(|head| head.number)
}

/// Says from which block to which.
fn question(plan: &RestorePlan) -> String {
    let now = plan
        .nodes
        .iter()
        .filter_map(|node| Some(node.now.as_ref()?.unsafe_head.as_ref()?.number))
        .max();
    let servers = server_count(plan);
    match (now, head(plan).map(|head| head.number)) {
        (Some(now), Some(after)) if now > after => {
            format!("Roll back {servers} from block {now} to block {after}?")
        }
        (_, Some(after)) => format!("Restore {servers} to block {after}?"),
        _ => format!("Restore {servers}?"),
    }
}

/// Whether a leader sequences on this state as it is.
fn is_sound(report: &Report) -> bool {
    let Outlook { lead, sequence, .. } = &report.outlook;
    report.counts().errors == 0 && matches!((lead, sequence), (Lead::One(_), Sequence::On { .. }))
}

fn flags(names: &Rename) -> String {
    let flag = |(flag, pairs): (&str, &Vec<(String, String)>)| {
        let pairs: Vec<String> = pairs
            .iter()
            .map(|(old, new)| format!("{old}={new}"))
            .collect();
        (!pairs.is_empty()).then(|| {
            format!(
                " {}",
                flag_with_value(&format!("--rename-{flag}"), &word(&pairs.join(",")))
            )
        })
    };
    [("server", &names.servers), ("address", &names.addresses)]
        .into_iter()
        .filter_map(flag)
        .collect()
}

/// Returns the table rows for a server before and after the restore.
fn node_rows(plan: &RestorePlan, node: &NodeChange) -> [Vec<String>; 2] {
    let has_files_after = plan.files.iter().any(|file| {
        file.after.is_some() && plan.root.join(&file.path).starts_with(&node.directory)
    });
    let missing_now = if node.now_unreadable.is_some() {
        "unreadable"
    } else {
        "no state"
    };
    let missing_after = if has_files_after {
        "unreadable"
    } else {
        "no state"
    };
    [
        node_row(&node.id, "current", node.now.as_ref(), missing_now),
        node_row("", "restored", node.after.as_ref(), missing_after),
    ]
}

/// Returns one table row. It shows `missing` in place of the numbers if there is no `info`.
fn node_row(id: &str, when: &str, info: Option<&NodeInfo>, missing: &str) -> Vec<String> {
    let mut row = vec![id.to_owned(), when.to_owned()];
    match info {
        Some(info) => {
            let block = info.unsafe_head.as_ref().map(|head| head.number);
            row.extend(
                [
                    Some(info.current_term),
                    info.last(),
                    Some(info.last_term),
                    block,
                ]
                .map(or_dash),
            );
        }
        None => row.push(missing.to_owned()),
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::IoError;

    #[test]
    fn a_read_only_volume_has_a_next_step() {
        let error =
            IoError::when("creating", Path::new("x"))(io::ErrorKind::ReadOnlyFilesystem.into());
        assert!(
            Failure::from(Error::Durable(error.into()))
                .to_string()
                .contains("--dry-run")
        );
    }
}
