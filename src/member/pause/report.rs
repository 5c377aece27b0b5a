//! The result of a pause or a resume.

use crate::member::obstacle::RUN_STATUS;
use crate::member::{Confirmation, Obstacle};
use crate::raft::Server;
use crate::rpc::MemberCallError;
use crate::status::observation::ServerKey;

/// A call that was sent, or would be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PauseRecord {
    pub server: ServerKey,
    /// This is `None` in a dry run.
    pub result: Option<Result<(), MemberCallError>>,
}

/// The state in which a command has left one op-conductor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConductorResult {
    pub server: ServerKey,
    pub is_paused: Option<bool>,
    /// Why the op-conductor is not known to be as requested.
    pub obstacle: Option<Obstacle>,
}

/// The effect of a command on one op-conductor, or on all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Unchanged,
    WouldChange,
    Changed,
    /// No call was sent.
    Refused,
    Failed,
    /// A call may have had its effect, or a gateway may still deliver it.
    Unknown,
}

/// The result of a command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PauseReport {
    pub calls: Vec<PauseRecord>,
    pub conductors: Vec<ConductorResult>,
    /// Why no further server may get the call.
    pub refusal: Option<Obstacle>,
    /// The question that a real run would ask, if this is a dry run.
    pub confirmation: Option<Confirmation>,
    /// Whether a dry run has planned a resume that is safe only if the earlier ones have their effect.
    pub has_deferred_resume: bool,
    /// The leader and the members at the last observation.
    pub leader: Option<String>,
    pub members: Vec<Server>,
}

impl PauseReport {
    /// Returns the first reason why the command has not succeeded.
    pub(crate) fn obstacle(&self) -> Option<&Obstacle> {
        self.obstacles().next()
    }

    pub(super) fn obstacles(&self) -> impl Iterator<Item = &Obstacle> {
        let conductors = self.conductors.iter();
        self.refusal
            .iter()
            .chain(conductors.filter_map(|conductor| conductor.obstacle.as_ref()))
    }

    /// Returns the calls to `server`, in their order.
    pub(super) fn calls_to(&self, server: &ServerKey) -> Vec<&PauseRecord> {
        let calls = self.calls.iter();
        calls.filter(|record| record.server == *server).collect()
    }

    /// Returns whether a server is known only by its URL, which may lead to the same op-conductor as
    /// another one.
    pub(crate) fn has_unidentified_server(&self) -> bool {
        let mut conductors = self.conductors.iter();
        conductors.any(|conductor| matches!(conductor.server, ServerKey::Url(_)))
    }

    pub(crate) fn outcome(&self) -> Outcome {
        let mut conductors = self.conductors.iter();
        if conductors.any(|conductor| self.outcome_of(conductor) == Outcome::Unknown) {
            return Outcome::Unknown;
        }
        known_outcome(self.obstacle(), self.calls.last())
    }

    pub(crate) fn outcome_of(&self, conductor: &ConductorResult) -> Outcome {
        let calls = self.calls_to(&conductor.server);
        let may_take_effect = calls
            .iter()
            .any(|record| matches!(record.result, Some(Ok(()) | Err(MemberCallError::Unknown))));
        if conductor.obstacle.is_some() && may_take_effect {
            return Outcome::Unknown;
        }
        known_outcome(conductor.obstacle.as_ref(), calls.last().copied())
    }

    /// Returns what the operator can do about the first obstacle, if there is one.
    pub(crate) fn hint(&self) -> Option<&'static str> {
        Some(match self.obstacle()? {
            Obstacle::NotConfirmed(_) => "if that is so, add --yes",
            Obstacle::NotAMember(_) => "compare the id with `member list`",
            Obstacle::SeveralClusters
            | Obstacle::UncertainIdentity(_)
            | Obstacle::ServerRpcUnknown(_) => {
                "give each server's own URLs in --members, or run this command on that server's \
                 host"
            }
            Obstacle::NothingResponds | Obstacle::ServerUnreachable { .. } => {
                "if op-conductor is running, repeat this command on its host, with its id. One \
                 that is stopped will be active after its start, unless it has the flag `--paused`"
            }
            Obstacle::CallFailed {
                cause: MemberCallError::OpNodeUnreachable,
                ..
            } => "start that server's op-node with its admin API, and repeat this command",
            Obstacle::CallFailed { .. } => {
                "repeat this command. If it fails again, run it on that server's host"
            }
            _ => RUN_STATUS,
        })
    }
}

fn known_outcome(obstacle: Option<&Obstacle>, last_call: Option<&PauseRecord>) -> Outcome {
    let was_sent = last_call.is_some_and(|record| record.result.is_some());
    match obstacle {
        None if was_sent => Outcome::Changed,
        None if last_call.is_some() => Outcome::WouldChange,
        None => Outcome::Unchanged,
        Some(_) if was_sent => Outcome::Failed,
        Some(_) => Outcome::Refused,
    }
}
