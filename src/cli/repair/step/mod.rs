//! The steps of a repair. Each step is a function that returns its sentence and its command,
//! together with its id in the JSON output and the servers that it starts.
//!
//! A value that only the operator knows appears in a command as an upper-case placeholder, such as
//! `URL`.
//!
//! The files group the steps by what they affect: nothing (`inspection`), the `host`, the
//! op-conductor `process`, one `directory`, the `membership`, the state of all servers (`recovery`
//! and `new_state`), or `sequencing`.

mod arguments;
mod directory;
mod host;
mod inspection;
mod membership;
mod new_state;
mod plan_flags;
mod process;
mod recovery;
mod sequencing;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

pub(crate) use arguments::VerifyCommand;
pub(super) use directory::*;
pub(super) use host::*;
pub(super) use inspection::*;
pub(super) use membership::*;
pub(super) use new_state::*;
pub(super) use plan_flags::*;
pub(crate) use process::*;
pub(super) use recovery::*;
pub(super) use sequencing::*;

use super::condition::Condition;
use crate::cli::render::actions::{
    ActionId, Instruction, RenderedStep, RpcCall, condition_prefix, systemctl_command,
};
use crate::cli::render::shell;

/// The presumed port of op-conductor's RPC server. The state does not record `--rpc.port`.
pub(crate) const DEFAULT_RPC_PORT: u16 = 8547;

/// One thing for the operator to do, and the circumstances in which to do it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RepairStep {
    action: ActionId,
    text: String,
    means: Means,
    /// The ids of the servers that a script must start.
    started_servers: Vec<String>,
    /// The id of the server that the step stops while the rest of its cluster keeps running.
    stopped_server: Option<String>,
    /// The conditions that must all be true, from the most general to the most specific.
    conditions: Vec<Condition>,
    /// Whether the step is only a precaution, or addresses a failure of which there is no sign.
    is_optional: bool,
    /// Whether the step is printed even if a summary replaces the rest of its branch.
    is_always_printed: bool,
}

/// How a step is carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Means {
    Manual,
    Command(String),
    Rpc(RpcCall),
}

/// The servers on which a step starts op-conductor. Scripts start those that the JSON output lists,
/// and planners do not start them a second time.
#[derive(Debug, Clone, Copy)]
enum Starts<'a> {
    NoServer,
    Servers(&'a [String]),
    /// The text asks for a start that needs a decision or a changed flag, so the JSON output lists
    /// no server, as for `NoServer`.
    Manually,
}

impl RepairStep {
    /// Creates a required step that has neither a condition nor a command.
    fn new(action: ActionId, starts: Starts<'_>, text: impl Into<String>) -> RepairStep {
        let started_servers = match starts {
            Starts::Servers(ids) => ids.to_vec(),
            Starts::NoServer | Starts::Manually => Vec::new(),
        };
        RepairStep {
            action,
            text: text.into(),
            means: Means::Manual,
            started_servers,
            stopped_server: None,
            conditions: Vec::new(),
            is_optional: false,
            is_always_printed: false,
        }
    }

    /// Sets the shell command that carries out the step.
    fn command(mut self, command: impl Into<String>) -> RepairStep {
        self.means = Means::Command(command.into());
        self
    }

    /// Sets the call to the leader that carries out the step.
    fn rpc(mut self, call: RpcCall) -> RepairStep {
        self.means = Means::Rpc(call);
        self
    }

    /// Records that the step stops the server of `dir`, which must be drained if it is running.
    fn stops(mut self, dir: &ServerDir) -> RepairStep {
        self.stopped_server = Some(dir.id.clone());
        self
    }

    pub(super) fn stops_all_servers(&self) -> bool {
        self.action == ActionId::StopAllServers
    }

    /// Returns whether the step changes files where they were checked. Steps that write new state
    /// do not count, because they are given a directory that may be changed.
    pub(super) fn changes_checked_files(&self) -> bool {
        matches!(
            self.action,
            ActionId::ChangeOwner
                | ActionId::ClearForRejoin
                | ActionId::Compact
                | ActionId::CutLog
                | ActionId::MoveClusterFileAside
                | ActionId::MoveDirectoryAside
                | ActionId::MoveDirectoryUnlessJoining
                | ActionId::MoveSnapshotsAside
                | ActionId::MoveStateUp
                | ActionId::RemoveSymlinkIfVolumeLost
                | ActionId::RenameDirectory
                | ActionId::IdentifyDirectory
                | ActionId::RestoreReplacedState
                | ActionId::SalvageInPlace
                | ActionId::SwapDatabases
        )
    }

    pub(super) fn is_unconditional(&self) -> bool {
        self.conditions.is_empty() && !self.is_optional
    }

    pub(super) fn stopped_server(&self) -> Option<&str> {
        self.stopped_server.as_deref()
    }

    /// Makes the step apply in the same circumstances as `other`.
    pub(super) fn in_branch_of(mut self, other: &RepairStep) -> RepairStep {
        self.conditions.clone_from(&other.conditions);
        self.is_optional = other.is_optional;
        self
    }

    /// Returns whether `other` applies whenever this step does.
    pub(super) fn is_in_branch_of(&self, other: &RepairStep) -> bool {
        self.conditions.starts_with(&other.conditions) && (self.is_optional || !other.is_optional)
    }

    fn always_printed(mut self) -> RepairStep {
        self.is_always_printed = true;
        self
    }

    pub(super) fn optional(mut self) -> RepairStep {
        self.is_optional = true;
        self
    }

    /// Adds a condition in front of those that the step already has.
    pub(super) fn only_if(mut self, condition: Condition) -> RepairStep {
        self.conditions.insert(0, condition);
        self
    }

    /// Returns whether the step starts server `id` unconditionally.
    pub(super) fn always_starts(&self, id: &str) -> bool {
        self.conditions.is_empty() && self.started_servers.iter().any(|started| started == id)
    }

    /// Converts the step to the form that `verify` and `status` print.
    pub(super) fn render(self) -> RenderedStep {
        let fallback_line = if self.is_always_printed {
            None
        } else {
            fallback_line(&self.conditions)
        };
        let instruction = match self.means {
            Means::Manual => Instruction::new(self.text),
            Means::Command(command) => Instruction::with_command(self.text, command),
            Means::Rpc(call) => Instruction::with_rpc(self.text, call),
        };

        let mut rendered = RenderedStep::new(
            self.action,
            instruction.with_started_servers(&self.started_servers),
        );
        rendered.is_optional = self.is_optional;
        rendered.fallback_line = fallback_line;
        for condition in self.conditions.iter().rev() {
            rendered = rendered.with_condition(condition.id, &condition.clause);
        }
        // In JSON, a step can be read without its neighbours, so each one repeats its condition.
        if let Some(condition) = rendered.condition() {
            rendered.text = condition_prefix(condition) + rendered.text_without_condition();
        }
        rendered
    }
}

/// Adds `condition` to each of the `steps`.
pub(super) fn only_if(condition: &Condition, steps: Vec<RepairStep>) -> Vec<RepairStep> {
    steps
        .into_iter()
        .map(|step| step.only_if(condition.clone()))
        .collect()
}

/// Returns the line that replaces the steps with these `conditions`, if they belong to a fallback.
/// Branches within the fallback share its line.
fn fallback_line(conditions: &[Condition]) -> Option<String> {
    let mut clauses = Vec::new();
    for condition in conditions {
        clauses.push(condition.clause.as_str());
        if let Some(summary) = condition.fallback_summary {
            let prefix = condition_prefix(&clauses.join(", and "));
            return Some(format!("{prefix}{summary} (--verbose shows how)."));
        }
    }
    None
}

/// The state directory of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerDir {
    pub id: String,
    pub path: PathBuf,
    /// The local systemd service that starts op-conductor on the directory, if one is known.
    pub service: Option<String>,
}

impl ServerDir {
    /// Returns a `command` that changes the directory, preceded by a stop of its systemd service.
    ///
    /// A service that keeps failing looks stopped, but systemd would start it on the changed
    /// directory within seconds.
    fn stop_and_run(&self, command: &str) -> String {
        match &self.service {
            Some(service) => format!("{} && {command}", systemctl_command("stop", service)),
            None => command.to_owned(),
        }
    }

    fn move_aside_command(&self) -> String {
        shell::move_aside_command(&self.path, &self.id)
    }
}
