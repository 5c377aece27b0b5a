//! `recover apply`: writes the state that a plan prescribes.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::ArgGroup;

use crate::cli::args::shared::{FormatOption, LockTimeoutOption, OwnerOption};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::leads;
use crate::cli::render::findings::findings_text;
use crate::cli::render::json;
use crate::cli::render::next_steps::{Step, next_steps};
use crate::cli::render::output::notice;
use crate::cli::render::replacement_notices::{
    kept_text, report_moved, report_others, report_recovery,
};
use crate::cli::render::shell::{move_away, plan_command};
use crate::cli::render::text::{count, filled, listed, narrow_table, paragraph, path_word};
use crate::durable::read_given;
use crate::recover::{
    Applied, AppliedState, ApplyOptions, Change, Destination, FormatError, PlanFile, {self},
};
use crate::report::{FindingId, judge};
use crate::state::{Depth, Node, Servers, StateDir};

/// Largest plan file that is read. The unsafe head takes a few MiB, and twice that in hexadecimal.
const MAX_PLAN_LEN: u64 = 1 << 30;

const USAGE: &str = "\
op-conductor-init recover apply [OPTIONS] <PLAN> <DIR>
       op-conductor-init recover apply [OPTIONS] <PLAN> --output-dir <DIR>";

const HELP: &str = "\
Examples:
  Replace the state of the local server:
    op-conductor-init recover apply plan.json --state-dir /data/raft \\
      --only sequencer-1

  Write all servers to a new directory, to be copied to their hosts:
    op-conductor-init recover apply plan.json --output-dir ./recovered

The old state is kept in .replaced-<time>. The command refuses to replace state
that has changed since the plan was created, or that comes from another plan.

Applying the same plan again changes nothing. However, if a server loses its
disk after the recovered cluster has started, do not apply the plan to it again.
Remove the server and re-add it with an empty directory.

Exit status:
  0  the state was written, or the plan was already applied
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

    /// Override the safety check with this id
    #[arg(long, value_name = "ID", value_parser = [FindingId::RestoreClusterHasLeader.code()], ignore_case = true)]
    allow: Option<String>,

    #[command(flatten)]
    owner: OwnerOption,

    #[command(flatten)]
    lock_timeout: LockTimeoutOption,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let plan = read_plan(&self.plan)?;
        let (target, directory) = match (&self.output_dir, &self.state_dir) {
            (Some(path), _) => (Destination::New(path), path),
            (None, Some(path)) => (Destination::InPlace(path), path),
            (None, None) => {
                return Err(Failure::unable(anyhow!(
                    "expected --state-dir or --output-dir"
                )));
            }
        };
        let options = ApplyOptions {
            only: self.only.as_deref(),
            owner: self.owner.get(),
            lock_timeout: self.lock_timeout.get(),
        };
        self.refuse_while_others_lead(&plan, directory)?;
        let is_new = self.state_dir.is_some() && !directory.exists();
        let (applied, in_volumes) = recover::apply_by_volume(&plan, target, &options)
            .map_err(|error| refusal(error, directory))?;
        let replaced: Vec<&PathBuf> = applied.replaced.iter().chain(&in_volumes).collect();
        applied.recovered.iter().for_each(report_recovery);
        if self.only.is_none() {
            report_others(
                directory,
                plan.servers.iter().map(|server| server.id.as_str()),
            );
        }
        let had_state = |id: &String| replaced.iter().any(|replaced| replaced.join(id).exists());
        if self.only.as_ref().is_some_and(|id| !had_state(id))
            && applied.storage_dir.as_deref() == Some(directory)
        {
            report_not_recovered(&plan, &applied, directory);
        }
        replaced.iter().for_each(|replaced| report_moved(replaced));
        let text = || self.text(&plan, &applied, &replaced, directory);
        self.format
            .print(text, || json::recover_apply(&plan, &applied, directory))?;
        // This warning comes last so that it is not overlooked.
        if is_new {
            let warning = format!(
                "warning: created the directory {}. If that is not op-conductor's --raft.storage.dir, remove it and apply the plan to the correct directory.",
                directory.display()
            );
            notice(filled("\n", 0, &warning).trim_end());
        }
        Ok(Verdict::Fine)
    }

    /// Refuses to replace a server's state while its cluster has a leader. Servers that already
    /// have the plan are exempt.
    fn refuse_while_others_lead(&self, plan: &PlanFile, directory: &Path) -> Result<(), Failure> {
        let is_applied = |dir: &Path| {
            let node = Node::look(&StateDir::new(dir), Depth::Content);
            node.is_ok_and(|node| {
                matches!(
                    recover::applied_state(plan, &node),
                    Ok(AppliedState::Planned | AppliedState::GoneOn)
                )
            })
        };
        let ids = self
            .only
            .clone()
            .map_or_else(|| plan.ids(), |only| vec![only]);
        let place = |id: &String| {
            if directory.ends_with(id) && !directory.join(id).exists() {
                directory.into()
            } else {
                directory.join(id)
            }
        };
        let dirs: Vec<PathBuf> = ids
            .iter()
            .map(place)
            .filter(|dir| !is_applied(dir))
            .collect();
        let dirs: Vec<&Path> = dirs.iter().map(PathBuf::as_path).collect();
        let mut findings = Vec::from_iter(leads::others_lead(&dirs, &plan.members));
        let refused = judge(&mut findings, self.allow.as_slice(), |_| true);
        let text = findings_text(&findings);
        let Some(id) = refused.first() else {
            text.lines().for_each(notice);
            return Ok(());
        };
        let error = anyhow!(
            "refused by {id}: nothing was changed\n\n{}",
            text.trim_end()
        );
        Err(Failure::refused(error).hint(leads::INSTEAD))
    }

    fn text(
        &self,
        plan: &PlanFile,
        applied: &Applied,
        replaced: &[&PathBuf],
        directory: &Path,
    ) -> String {
        let written_count = applied
            .servers
            .iter()
            .filter(|(_, change)| *change == Change::Written)
            .count();
        let mut text = if written_count == 0 {
            paragraph("OK: the plan is already applied, and nothing was changed")
        } else {
            let servers = count(written_count as u64, "server", "servers");
            paragraph(&format!(
                "OK: applied the plan to {servers} in {}",
                directory.display()
            ))
        };
        let rows = applied
            .servers
            .iter()
            .map(|(id, change)| vec![id.clone(), describe(*change).to_owned()]);
        text += "\n";
        text += &narrow_table(&["SERVER", "STATE"], rows);
        for replaced in replaced {
            text += &format!(
                "\n{}Never start a server on the old state while recovered servers are running.\n",
                kept_text(replaced)
            );
        }
        if applied
            .servers
            .iter()
            .all(|(_, change)| *change == Change::GoneOn)
        {
            return text;
        }
        if let Some(id) = &self.only
            && written_count > 0
            && applied.replaced.is_none()
        {
            text += "\n";
            text += &paragraph(&format!(
                "If server {id} lost its disk after the recovered cluster had started, do not start it on this state. Remove it and re-add it with an empty directory."
            ));
        }
        text + "\n" + &next_steps(&self.steps(plan, applied, directory))
    }

    fn steps(&self, plan: &PlanFile, applied: &Applied, directory: &Path) -> Vec<Step> {
        let verify = format!(
            "op-conductor-init verify {} --expect {}",
            path_word(directory),
            path_word(&self.plan)
        );
        let mut steps = vec![Step::new("Check the state.").with_command(verify)];
        if self.output_dir.is_some() {
            steps.push(Step::new(
                "Copy each server's directory into --raft.storage.dir on its host, in place of the old directory.",
            ));
        } else if let Some(storage_dir) = &applied.storage_dir {
            steps.push(Step::new(format!(
                "Check that op-conductor uses --raft.storage.dir={}",
                path_word(storage_dir)
            )));
        } else if let Some(id) = &self.only {
            steps.push(Step::new(format!(
                "Rename or mount this directory as {id} inside --raft.storage.dir."
            )));
        }
        steps.push(Step::new(format!(
            "When the plan is applied to every member, start every op-conductor with --raft.bootstrap=false. Server {} must be running for the first election.",
            plan.leader
        )));
        steps
    }
}

fn describe(change: Change) -> &'static str {
    match change {
        Change::Written => "written",
        Change::Unchanged => "unchanged (already has the planned state)",
        Change::GoneOn => "unchanged (started from this plan, and has been used since)",
    }
}

/// Converts an error to a failure. If a server's state differs from the plan's input, the hint
/// holds the command to run next.
fn refusal(error: recover::Error, directory: &Path) -> Failure {
    let recover::Error::RanAgain { id, path } = &error else {
        return error.into();
    };
    let is_readable = Node::look(&StateDir::new(path), Depth::Content)
        .is_ok_and(|node| node.known_log().is_some());
    let hint = if is_readable {
        format!(
            "server {id} may have newer blocks. Create a new plan from the current state:\n  {}",
            plan_command(&[directory])
        )
    } else {
        format!(
            "if the plan has the execution clients' latest block, move the corrupt state away and apply the plan again:\n  {}",
            move_away(path, id)
        )
    };
    Failure::from(error).hint(hint)
}

/// Warns about other servers in `directory` that still have their old state, in case --only named
/// the wrong one.
fn report_not_recovered(plan: &PlanFile, applied: &Applied, directory: &Path) {
    let Ok(servers) = Servers::find(directory) else {
        return;
    };
    let is_other = |dir: &&StateDir| {
        plan.servers.iter().any(|server| server.id == dir.id())
            && !applied.servers.iter().any(|(id, _)| id == dir.id())
    };
    let others = servers
        .dirs()
        .iter()
        .filter(is_other)
        .filter_map(|dir| Node::look(dir, Depth::Content).ok());
    let old = others.filter(|node| {
        matches!(
            recover::applied_state(plan, node),
            Ok(AppliedState::Other(_))
        )
    });
    let old: Vec<String> = old.map(|node| node.id).collect();
    if !old.is_empty() {
        notice(format_args!(
            "warning: the plan has not been applied to {}. Apply the plan before starting any server",
            listed(&old)
        ));
    }
}

/// Reads a plan from a file.
fn read_plan(path: &Path) -> Result<PlanFile, Failure> {
    let bytes =
        read_given(path, MAX_PLAN_LEN).map_err(|error| Failure::unable(error).at("the plan"))?;
    PlanFile::decode(&bytes).map_err(|reason| {
        let what = if matches!(reason, FormatError::CutOff) {
            "not a complete recovery plan"
        } else {
            "not a recovery plan"
        };
        let error = anyhow!("{} is {what}: {reason}", path.display());
        Failure::unable(error).hint("create a plan with `recover plan --output FILE`")
    })
}
