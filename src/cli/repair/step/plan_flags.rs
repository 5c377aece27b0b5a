//! The options of a suggested `recover plan` command, and their spelling as flags.

use std::path::PathBuf;

use super::arguments::{members_file_flag, quote_list};
use super::membership::MemberAddress;
use crate::cli::render::text::shell_quote;
use crate::report::FindingId;
use crate::text::flag_with_value;

/// The options of `recover plan`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct PlanFlags {
    pub members: PlanMembers,
    /// Whether the plan must choose the highest stored block, because it is not the last one.
    pub uses_highest_block: bool,
    /// The initial leader, if the planner cannot choose one.
    pub initial_leader: Option<String>,
    pub clients: PlanClients,
    /// Whether the plan may lower the unsafe head. No other risk is accepted in advance, because
    /// only the refusal of `recover plan` shows the operator what would be lost.
    pub allows_rollback: bool,
}

impl PlanFlags {
    /// Returns the quoted flags, each with its value.
    pub(super) fn to_arguments(&self) -> Vec<String> {
        let mut flags = self.members.to_arguments();
        if self.uses_highest_block {
            flags.push("--head highest".to_owned());
        }
        if let Some(id) = &self.initial_leader {
            flags.push(flag_with_value("--initial-leader", &shell_quote(id)));
        }
        if matches!(self.clients, PlanClients::SourceOfHead(_)) {
            flags.push("--execution-rpc URL".to_owned());
        }
        match &self.clients {
            PlanClients::Optional => {}
            PlanClients::OfServers(ids) | PlanClients::SourceOfHead(ids) => {
                for id in ids {
                    flags.push(flag_with_value(
                        "--execution-rpc",
                        &shell_quote(&format!("{id}=URL")),
                    ));
                }
            }
        }
        if self.allows_rollback {
            flags.push(format!("--allow {}", FindingId::RecoveryChangesHead.code()));
        }
        flags
    }
}

/// The execution clients that a recovery plan needs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum PlanClients {
    /// The inputs are an intact quorum, or include the log of every member.
    #[default]
    Optional,
    /// The clients of these servers, which may have blocks that the state lacks.
    OfServers(Vec<String>),
    /// One client, whose latest block becomes the unsafe head, and the clients of these servers,
    /// whose blocks that choice may discard.
    SourceOfHead(Vec<String>),
}

/// The members of a recovered cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum PlanMembers {
    /// The members that the state has recorded.
    #[default]
    Recorded,
    /// The recorded members with these changes. Each new address is paired with a server id.
    Changed {
        new_addresses: Vec<(String, MemberAddress)>,
        removed: Vec<String>,
    },
    /// The members in this file.
    FromFile(PathBuf),
}

impl PlanMembers {
    /// Returns the quoted flags that select these members.
    fn to_arguments(&self) -> Vec<String> {
        match self {
            PlanMembers::Recorded => Vec::new(),
            PlanMembers::FromFile(file) => vec![members_file_flag(file)],
            PlanMembers::Changed {
                new_addresses,
                removed,
            } => {
                let mut flags = Vec::new();
                for (id, address) in new_addresses {
                    let assignment = format!("{id}={}", address.or_placeholder());
                    flags.push(flag_with_value("--set", &quote_list(&[assignment])));
                }
                if !removed.is_empty() {
                    flags.push(flag_with_value("--remove", &quote_list(removed)));
                }
                flags
            }
        }
    }
}
