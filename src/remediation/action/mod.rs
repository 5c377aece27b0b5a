//! The actions that an operator can be asked to take, grouped by what they affect.

mod directory;
mod host;
mod inspection;
mod membership;
mod process;
mod recovery;
mod sequencing;

use std::path::PathBuf;

pub(crate) use directory::{DirectoryAction, MoveReason};
pub(crate) use host::HostAction;
pub(crate) use inspection::Inspection;
pub(crate) use membership::{AddPurpose, LeaderRpc, MemberAddress, MembershipAction};
pub(crate) use process::{ProcessAction, StateOrigin, StopReason};
pub(crate) use recovery::{
    ApplyScope, GenerateTarget, PlanClients, PlanFlags, PlanMembers, RecoveryAction,
    RecoveryProposal, RenamedFields,
};
pub(crate) use sequencing::SequencingAction;

/// One thing for the operator to do, with all the values that its command needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Inspect(Inspection),
    Host(HostAction),
    Directory(DirectoryAction),
    Process(ProcessAction),
    Membership(MembershipAction),
    Recovery(RecoveryAction),
    Sequencing(SequencingAction),
}

impl Action {
    /// Returns the ids of the servers on which op-conductor is running after the action.
    pub(crate) fn started_servers(&self) -> &[String] {
        match self {
            Action::Process(action) => action.started_servers(),
            _ => &[],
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

impl From<Inspection> for Action {
    fn from(action: Inspection) -> Action {
        Action::Inspect(action)
    }
}

impl From<HostAction> for Action {
    fn from(action: HostAction) -> Action {
        Action::Host(action)
    }
}

impl From<DirectoryAction> for Action {
    fn from(action: DirectoryAction) -> Action {
        Action::Directory(action)
    }
}

impl From<ProcessAction> for Action {
    fn from(action: ProcessAction) -> Action {
        Action::Process(action)
    }
}

impl From<MembershipAction> for Action {
    fn from(action: MembershipAction) -> Action {
        Action::Membership(action)
    }
}

impl From<RecoveryAction> for Action {
    fn from(action: RecoveryAction) -> Action {
        Action::Recovery(action)
    }
}

impl From<SequencingAction> for Action {
    fn from(action: SequencingAction) -> Action {
        Action::Sequencing(action)
    }
}
