//! The actions that an operator can be asked to take, grouped by what they affect.

mod host;
mod inspection;
mod membership;
mod process;
mod recovery;
mod sequencing;

use std::path::PathBuf;

pub(crate) use host::HostAction;
pub(crate) use inspection::Inspection;
pub(crate) use membership::{AddPurpose, LeaderRpc, MemberAddress, MembershipAction};
pub(crate) use process::{ProcessAction, StateOrigin, StopReason};
pub(crate) use recovery::{
    ApplyScope, GenerateTarget, PlanClients, PlanFlags, PlanMembers, RecoveryAction,
    RecoveryProposal, RenamedFields,
};
pub(crate) use sequencing::SequencingAction;

use crate::cli::render::actions::{ActionId, Instruction};

/// One thing for the operator to do, with all the values that its command needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RepairAction {
    Inspect(Inspection),
    Host(HostAction),
    Process(ProcessAction),
    Membership(MembershipAction),
    Recovery(RecoveryAction),
    Sequencing(SequencingAction),
    /// An action that a function of `directory_steps` has already worded.
    Worded {
        id: ActionId,
        started_servers: Vec<String>,
        instruction: Instruction,
    },
}

impl RepairAction {
    /// Returns the ids of the servers on which op-conductor is running after the action.
    pub(crate) fn started_servers(&self) -> &[String] {
        match self {
            RepairAction::Process(action) => action.started_servers(),
            RepairAction::Worded {
                started_servers, ..
            } => started_servers,
            RepairAction::Inspect(_)
            | RepairAction::Host(_)
            | RepairAction::Membership(_)
            | RepairAction::Recovery(_)
            | RepairAction::Sequencing(_) => &[],
        }
    }
}

/// The state directory of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerDir {
    pub id: String,
    pub path: PathBuf,
    /// The local systemd service that starts op-conductor on the directory, if one is known.
    pub service: Option<String>,
}

impl From<Inspection> for RepairAction {
    fn from(action: Inspection) -> RepairAction {
        RepairAction::Inspect(action)
    }
}

impl From<HostAction> for RepairAction {
    fn from(action: HostAction) -> RepairAction {
        RepairAction::Host(action)
    }
}

impl From<ProcessAction> for RepairAction {
    fn from(action: ProcessAction) -> RepairAction {
        RepairAction::Process(action)
    }
}

impl From<MembershipAction> for RepairAction {
    fn from(action: MembershipAction) -> RepairAction {
        RepairAction::Membership(action)
    }
}

impl From<RecoveryAction> for RepairAction {
    fn from(action: RecoveryAction) -> RepairAction {
        RepairAction::Recovery(action)
    }
}

impl From<SequencingAction> for RepairAction {
    fn from(action: SequencingAction) -> RepairAction {
        RepairAction::Sequencing(action)
    }
}
