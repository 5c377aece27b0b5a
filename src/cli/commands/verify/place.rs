//! What the advice is about, as words of a command: the directories that were looked at, and where the leader is asked.

use std::path::{Path, PathBuf};

use super::steps::{Purpose, Step, call, only_if, run};
use crate::cli::render::shell::{move_away, rename};
use crate::cli::render::text::{listed, path_word};
use crate::raft::{Configuration, Server, Suffrage};
use crate::report::{FindingId, one_line};
use crate::state::Node;
use crate::state::dir::is_backup;
use crate::verify::{RecoveryHead, Report, User};

/// Port of op-conductor's RPC as the docs have it: its --rpc.port isn't in the state.
const RPC_PORT: u16 = 8547;
/// Placeholder for an address that only the operator knows.
pub(crate) const NEW_ADDRESS: &str = "HOST:PORT";
/// Placeholder for the address of a server that no checked file contains.
pub(crate) const ADDRESS: &str = "ADDRESS";

/// What a call knows besides the state.
#[derive(Default)]
pub(crate) struct Known<'a> {
    /// The directories, as the operator named them.
    pub dirs: &'a [PathBuf],
    /// The flags that matter to the next look, each with a blank before it.
    pub flags: String,
    /// The file that the state was compared with.
    pub expected: Option<&'a Path>,
    /// The user that op-conductor runs as.
    pub user: Option<&'a User>,
    /// Whether execution clients were compared with the head.
    pub has_clients: bool,
    /// The RPC of a leader that answers, and whose state is elsewhere.
    pub leader: Option<String>,
}

/// The servers of one cluster, and their directories.
#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    pub report: &'a Report,
    pub known: &'a Known<'a>,
    /// What a recovery is made from.
    pub dirs: &'a [PathBuf],
    pub nodes: &'a [Node],
    pub members: &'a Configuration,
}

/// The address that a member is to get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewAddress<'a> {
    /// The address that was evidently meant.
    Known(&'a str),
    /// Only the operator knows it.
    Unknown,
}

impl<'a> NewAddress<'a> {
    /// Returns the address, or a placeholder for it.
    pub(crate) fn as_argument(self) -> &'a str {
        match self {
            NewAddress::Known(address) => address,
            NewAddress::Unknown => NEW_ADDRESS,
        }
    }
}

/// Maximum number of ids that are joined with "and". A longer list is abridged.
const MAX_JOINED: usize = 20;

/// Lists ids for a sentence, as in `a, b and c`.
pub(crate) fn joined(ids: &[impl AsRef<str>]) -> String {
    match ids {
        [others @ .., last] if !others.is_empty() && ids.len() <= MAX_JOINED => {
            format!("{} and {}", listed(others), one_line(last.as_ref()))
        }
        _ => listed(ids),
    }
}

/// Returns the ids after the noun that agrees with them: `server a`, or `servers a and b`.
pub(crate) fn server_names(ids: &[impl AsRef<str>]) -> String {
    let noun = if ids.len() == 1 { "server" } else { "servers" };
    format!("{noun} {}", joined(ids))
}

/// Returns the ids followed by the verb that agrees with them: `a is`, or `a and b are`.
pub(crate) fn who(ids: &[impl AsRef<str>], one: &str, several: &str) -> String {
    format!(
        "{} {}",
        joined(ids),
        if ids.len() == 1 { one } else { several }
    )
}

impl<'a> Place<'a> {
    pub(crate) fn node(self, id: &str) -> Option<&'a Node> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Returns where a recovery of these servers must take its unsafe head from.
    pub(crate) fn recovery_head(self) -> RecoveryHead {
        self.report.recovery_head(self.nodes)
    }

    /// Returns the replacement for a member's address that is unreachable, or was never reached.
    pub(crate) fn address_change(self, id: &str) -> Option<NewAddress<'a>> {
        let outlook = &self.report.outlook;
        if let Some(member) = outlook.reach.iter().find(|member| member.id == id) {
            return Some(
                member
                    .meant
                    .as_deref()
                    .map_or(NewAddress::Unknown, NewAddress::Known),
            );
        }
        let is_unconfirmed = outlook
            .pending_change
            .as_ref()
            .is_some_and(|change| change.server.id == id);
        is_unconfirmed.then_some(NewAddress::Unknown)
    }

    /// Whether the server has a finding of this kind.
    pub(crate) fn has(self, id: &str, finding: FindingId) -> bool {
        self.report
            .findings
            .iter()
            .any(|it| it.is(finding) && it.place.node.as_deref() == Some(id))
    }

    /// The directory in which state is written; a word for it when several were named, or a backup, which stays as it is.
    pub(crate) fn word(self) -> String {
        match self.known.dirs {
            [only] if !is_backup(only) && !only.is_file() => path_word(only),
            _ => "DIR".to_owned(),
        }
    }

    /// This call again, with these flags.
    pub(crate) fn verify(self, flags: &str) -> String {
        let dirs: String = self
            .known
            .dirs
            .iter()
            .map(|dir| format!(" --state-dir {}", path_word(dir)))
            .collect();
        format!("op-conductor-init verify{dirs}{flags}")
    }

    pub(crate) fn look_again(self) -> Step {
        run("Run `verify` again.", self.verify(&self.known.flags))
            .with_purpose(Purpose::VerifyAgain)
    }

    /// The directories as inputs of a recovery.
    pub(crate) fn inputs(self) -> String {
        self.dirs
            .iter()
            .map(|dir| path_word(dir))
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// The server whose own directory was named, and no other.
    pub(crate) fn only(self) -> Option<&'a Node> {
        self.nodes
            .first()
            .filter(|node| self.nodes.len() == 1 && self.known.dirs == [node.path.clone()])
    }

    pub(crate) fn path_of(self, id: &str) -> PathBuf {
        let known = self
            .report
            .nodes
            .iter()
            .find(|node| node.id == id)
            .map(|node| node.path.clone());
        known.unwrap_or_else(|| {
            self.known
                .dirs
                .first()
                .map_or_else(|| PathBuf::from(id), |dir| dir.join(id))
        })
    }

    /// The directory of the server `id`.
    pub(crate) fn of(self, id: &str) -> String {
        path_word(&self.path_of(id))
    }

    /// Gives the directory of `id` another name beside it.
    pub(crate) fn rename(self, id: &str, name: &str) -> String {
        rename(&self.path_of(id), name)
    }

    pub(crate) fn move_away(self, id: &str) -> String {
        move_away(&self.path_of(id), id)
    }

    /// The RPC of the leader; where none has answered, that of each voter but `id`.
    fn leaders(self, id: &str) -> Vec<String> {
        let is_reached = |it: &&Server| {
            self.report
                .outlook
                .reach
                .iter()
                .all(|member| member.id != it.id)
        };
        let others = self
            .members
            .voters()
            .filter(is_reached)
            .filter(|it| it.id != id);
        let mut all: Vec<String> = others
            .filter_map(|it| Some(format!("{}:{RPC_PORT}", it.address.rsplit_once(':')?.0)))
            .collect();
        all.dedup();
        match &self.known.leader {
            Some(leader) => vec![leader.clone()],
            None if all.is_empty() => vec![format!("LEADER:{RPC_PORT}")],
            None => all,
        }
    }

    /// Returns the step that removes a member from the cluster.
    pub(crate) fn remove(self, id: &str) -> Step {
        let mut text = format!("Remove server {} from the cluster.", one_line(id));
        if self.known.leader.is_none() {
            text += " Only the leader accepts the call. If your --rpc.port is not 8547, change the port.";
        }
        call(text, self.leaders(id), "conductor_removeServer", &[id])
    }

    /// The call that makes a server a member, or changes its address.
    pub(crate) fn add(self, text: impl Into<String>, id: &str, address: &str) -> Step {
        let method = match self.members.server(id).map(|server| server.suffrage) {
            None | Some(Suffrage::Voter) => "conductor_addServerAsVoter",
            Some(_) => "conductor_addServerAsNonvoter",
        };
        let mut text = text.into();
        if address == NEW_ADDRESS || address == ADDRESS {
            text += &format!(
                " Replace {address} with the Raft address of server {}.",
                one_line(id)
            );
        }
        call(text, self.leaders(id), method, &[id, address])
    }

    /// Returns `steps` under the condition that the unchecked voters are lost. Returns no steps if one of them is the leader.
    pub(crate) fn if_lost(self, others: &[String], steps: impl FnOnce() -> Vec<Step>) -> Vec<Step> {
        if self.known.leader.is_some() {
            return Vec::new();
        }
        let condition = if others.is_empty() {
            "all other servers are lost".to_owned()
        } else {
            who(others, "is lost", "are lost")
        };
        only_if(&condition, steps())
    }

    /// Returns `steps` for when the `others` are available, followed by the steps for when they are lost.
    pub(crate) fn either(
        self,
        others: &[String],
        steps: Vec<Step>,
        lost: impl FnOnce() -> Vec<Step>,
    ) -> Vec<Step> {
        if self.known.leader.is_some() {
            return steps;
        }
        let mut all = Vec::new();
        if let Some((host, _)) = others
            .iter()
            .find_map(|id| self.members.server(id)?.address.rsplit_once(':'))
        {
            let url = path_word(Path::new(&format!("http://{host}:{RPC_PORT}")));
            all.push(run(
                "Check whether the cluster has a leader.",
                format!("op-conductor-init verify {url}"),
            ));
        }
        let are_running = if others.is_empty() {
            "other servers are running".to_owned()
        } else {
            who(others, "is running", "are running")
        };
        all.extend(only_if(&format!("{are_running} or can be started"), steps));
        all.extend(self.if_lost(others, lost));
        all
    }
}
