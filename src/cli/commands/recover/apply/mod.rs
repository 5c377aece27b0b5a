//! `recover apply`, which writes the state that a plan prescribes.

mod text;

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::ArgGroup;
use jiff::Timestamp;

use crate::cli::args::clients::resolve_clients;
use crate::cli::args::secret::Secret;
use crate::cli::args::shared::{FormatOption, LockTimeoutOption, OwnerOption};
use crate::cli::failure::{Failure, Message, Verdict};
use crate::cli::render::findings::{findings_text, set_quiet_findings};
use crate::cli::render::json::recover::ApplyOutput;
use crate::cli::render::output::{notice, notice_paragraph};
use crate::cli::render::progress::with_spinner;
use crate::cli::render::replacement_notices::{
    report_interrupted_replacement, report_moved_files, report_other_entries,
};
use crate::cli::render::shell::{CLIENTS_NOTE, apply_notes, member_list_flags, plan_command};
use crate::cli::render::text::name_list;
use crate::durable::{Presence, presence, read_input};
use crate::recover::{
    self, APPLY_GUARDS, ApplyOptions, ApplyOutcome, CatchUp, Destination, FormatError, PlanFile,
};
use crate::report::FindingId;
use crate::state::RunMode;

/// The maximum size of a plan file. The unsafe head takes a few MiB, and twice that in hexadecimal.
const MAX_PLAN_LEN: u64 = 1 << 30;

const USAGE: &str = "\
op-conductor-init recover apply [OPTIONS] <PLAN> <DIR>
       op-conductor-init recover apply [OPTIONS] <PLAN> --output-dir <DIR>";

const HELP: &str = "\
Examples:
  Replace the state of the local server:
    op-conductor-init recover apply plan.json /data/raft \\
      --only sequencer-1

  Write all servers to a new directory, to be copied to their hosts:
    op-conductor-init recover apply plan.json --output-dir ./recovered

The old state is kept in .replaced-<time>. The command refuses to replace state
that has changed since the plan was created, or that comes from another plan.
It also refuses if an execution client has blocks that the plan discards. The
new state is read back and compared with the plan.

Applying the same plan again changes nothing. However, if a server loses its
disk after the recovered cluster has started, do not apply the plan to it again.
Replace it, as `explain runbooks/replace-server` shows. The same applies to a
lost host that returns with its old state.

Exit status:
  0  the state was written, the plan was already applied, or the dry run passed
  1  refused; nothing was changed
  2  failed: invalid usage, or an I/O error; nothing was changed";

/// Write the Raft state that a recovery plan prescribes
///
/// The plan is self-contained, and produces identical files on every host. State is replaced
/// atomically: for all selected servers or for none.
#[derive(Debug, clap::Args)]
#[command(override_usage = USAGE, after_help = HELP, group = ArgGroup::new("target").required(true).args(["output_dir", "state_dir"]))]
pub(crate) struct Options {
    /// Plan file written by `recover plan --output`
    #[arg(value_name = "PLAN")]
    plan: PathBuf,

    /// Write the state to a new directory
    #[arg(long, value_name = "DIR")]
    output_dir: Option<PathBuf>,

    /// Replace the state in op-conductor's --raft.storage.dir or, with --only, in one server's
    /// directory
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,

    /// Write only the state of this server
    #[arg(long, value_name = "ID")]
    only: Option<String>,

    /// Execution client to compare with the plan. Pass a URL, or ID=URL for each server. A client
    /// with an id may be down. The client of the local op-conductor is always compared. Repeatable
    #[arg(long, value_name = "URL")]
    execution_rpc: Vec<Secret>,

    /// HTTP header for --execution-rpc. Pass 'Name: value', or @FILE with one header per line.
    /// Repeatable
    #[arg(long, value_name = "HEADER", requires = "execution_rpc")]
    rpc_header: Vec<Secret>,

    /// Override the safety check with this id. Repeatable
    #[arg(long, value_name = "ID", value_parser = APPLY_GUARDS, ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    /// Run all checks on a temporary copy, and change nothing. The exit status is that of a real
    /// run
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    owner: OwnerOption,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

/// A plan that was applied, and its effects.
struct ApplyReport<'a> {
    plan: &'a PlanFile,
    applied: &'a ApplyOutcome,
    /// The value of `--state-dir` or `--output-dir`.
    directory: &'a Path,
    catch_up: CatchUp,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let plan = read_plan(&self.plan)?;
        let (destination, directory) = match (&self.output_dir, &self.state_dir) {
            (Some(path), _) => (Destination::New(path), path),
            (None, Some(path)) => (Destination::InPlace(path), path),
            (None, None) => {
                return Err(Failure::new(anyhow!(
                    "expected --state-dir or --output-dir"
                )));
            }
        };
        let clients = resolve_clients(&self.execution_rpc, &self.rpc_header)?;

        let creates_state_dir =
            self.state_dir.is_some() && matches!(presence(directory), Ok(Presence::Absent));
        let options = ApplyOptions {
            only: self.only.as_deref(),
            owner: self.owner.get(),
            lock_timeout: self.lock_timeout.get(),
            dry_run: self.dry_run,
            check_leader: true,
            clients: &clients,
            check_local_clients: true,
            allow: &self.allow,
        };
        let applied = with_spinner("checking and applying the plan", || {
            recover::apply(&plan, destination, &options)
        })
        .map_err(|error| apply_failure(error, directory, &plan, &options))?;

        let outcome = ApplyReport {
            plan: &plan,
            applied: &applied,
            directory,
            catch_up: CatchUp::predict(&plan, Timestamp::now()),
        };
        set_quiet_findings(&applied.findings, "");
        self.print_notices(&outcome);
        self.format.print(
            || text::render(self, &outcome),
            || {
                ApplyOutput::new(
                    &plan,
                    &applied,
                    directory,
                    RunMode::from_dry_run(self.dry_run),
                )
            },
        )?;
        // This warning comes last so that it is not overlooked.
        if creates_state_dir {
            self.warn_about_new_directory(directory);
        }
        Ok(Verdict::Passed)
    }

    /// Warns that `--state-dir` did not exist, which may mean that it was misspelled.
    fn warn_about_new_directory(&self, directory: &Path) {
        let directory = directory.display();
        let warning = if self.dry_run {
            format!(
                "warning: the directory {directory} does not exist, and would be created. Check \
                 that it is op-conductor's --raft.storage.dir."
            )
        } else {
            format!(
                "warning: created the directory {directory}. If that is not op-conductor's \
                 --raft.storage.dir, remove it and apply the plan to the correct directory."
            )
        };
        notice_paragraph(&warning);
    }

    /// Prints the notes and warnings about interrupted commands, other servers and the old state.
    fn print_notices(&self, outcome: &ApplyReport<'_>) {
        for recovery in &outcome.applied.interrupted {
            report_interrupted_replacement(recovery);
        }

        if let Some(id) = &self.only {
            let kept = outcome
                .applied
                .replaced_dirs
                .iter()
                .map(|replaced| replaced.join(id));
            let mut old_dirs = kept.chain(self.dry_run.then(|| outcome.directory.join(id)));
            let had_state = old_dirs.any(|dir| !matches!(presence(&dir), Ok(Presence::Absent)));
            if !had_state && outcome.applied.storage_dir.as_deref() == Some(outcome.directory) {
                warn_about_unrecovered_servers(outcome);
            }
        } else if !self.dry_run {
            report_other_entries(
                outcome.directory,
                outcome.plan.servers.iter().map(|server| server.id.as_str()),
            );
        }

        for replaced in &outcome.applied.replaced_dirs {
            report_moved_files(replaced);
        }
    }
}

/// Reads a plan from a file.
fn read_plan(path: &Path) -> Result<PlanFile, Failure> {
    let bytes =
        read_input(path, MAX_PLAN_LEN).map_err(|error| Failure::new(error).context("the plan"))?;
    PlanFile::decode(&bytes).map_err(|reason| {
        let problem = match reason {
            FormatError::Truncated => "not a complete recovery plan",
            FormatError::Json(_) => "not a valid recovery plan",
            _ => "not a recovery plan",
        };
        let error = anyhow!("{} is {problem}: {reason}", path.display());
        Failure::new(error).hint("create a plan with `recover plan --output FILE`")
    })
}

/// Converts an error to a failure, with the details and the next step that the command line adds.
fn apply_failure(
    error: recover::Error,
    directory: &Path,
    plan: &PlanFile,
    options: &ApplyOptions<'_>,
) -> Failure {
    if let Some(id) = error.unseen_server() {
        let hint = unseen_state_hint(id, directory, plan, options);
        return Failure::from(error).hint(hint);
    }
    match &error {
        recover::Error::Refused {
            refused_by,
            findings,
        } => {
            let text = format!("{error}\n\n{}", findings_text(findings).trim_end());
            Failure::refused(Message::from_rendered(&text)).hint(refusal_hint(refused_by))
        }
        // The hint of the library is about the flags of a plan.
        recover::Error::Clients(cause) => {
            let hint = cause.hint();
            Failure::from(error).hint(hint)
        }
        _ => error.into(),
    }
}

/// Returns the next step after the checks `refused_by` have failed.
fn refusal_hint(refused_by: &[&str]) -> Message {
    if refused_by.contains(&FindingId::RestoreClusterHasLeader.code()) {
        return Message::with_command(
            "if the other servers were recovered, do not start this one on its old state. Replace it:",
            "op-conductor-init explain runbooks/replace-server",
        );
    }
    let other_network = FindingId::RestoreOtherNetwork.code();
    if refused_by.contains(&other_network) {
        return format!(
            "check the plan file and the directory. If the chain was renamed, add --allow \
             {other_network}"
        )
        .into();
    }
    format!(
        "to keep these blocks, create a new plan with the inputs and options of this one, and with \
         --execution-rpc ID=URL for every server. To discard them, roll those clients back, and run \
         this command again. If the recovered cluster has produced these blocks, or if you roll the \
         clients back later, add --allow {}",
        refused_by.join(",")
    )
    .into()
}

/// Returns the next step if the state of server `id` is not an input of the plan.
fn unseen_state_hint(
    id: &str,
    directory: &Path,
    plan: &PlanFile,
    options: &ApplyOptions<'_>,
) -> Message {
    let text = format!(
        "if the recovered cluster is already running, replace server {id} as `explain \
         runbooks/replace-server` shows. Otherwise, this state may have newer blocks, even if it is \
         corrupt. Create a new plan from the state of every host, including those that have \
         applied this plan. Run `recover collect DIR --output FILE` on the other hosts, and add \
         those files, and the backups and other options of this plan, to the command below."
    );
    let mut sentences = vec![text];
    // The preview is always mentioned, because a dry run must print the refusal of the real run.
    sentences.extend(apply_notes(options.owner, RunMode::DryRun));
    sentences.push(CLIENTS_NOTE.to_owned());

    let mut command = plan_command(&[directory]);
    if plan.members != plan.members_before {
        command += &format!(" {}", member_list_flags(&plan.members, &plan.leader));
    }
    Message::with_command(&sentences.join(" "), &command)
}

/// Warns about other servers in the directory that still have their old state, in case `--only`
/// named the wrong one.
fn warn_about_unrecovered_servers(outcome: &ApplyReport<'_>) {
    let unrecovered =
        recover::unrecovered_servers(outcome.plan, outcome.applied, outcome.directory);
    if !unrecovered.is_empty() {
        notice(format_args!(
            "warning: the plan has not been applied to {}. Apply the plan before starting any \
             server",
            name_list(&unrecovered)
        ));
    }
}
