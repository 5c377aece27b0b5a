//! The result of a pause or a resume.

use crate::member::obstacle::{ALLOW_IN_GATEWAY, RUN_STATUS, UNMANAGED_HINT};
use crate::member::{Confirmation, Obstacle};
use crate::raft::Server;
use crate::rpc::{CERTIFICATE_HINT, MemberCallError};
use crate::status::observation::{NoResponse, ServerKey};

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
    /// The members that `--all` has left out, because they have `managed = false`.
    pub unmanaged_ids: Vec<String>,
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
            .filter_map(|record| record.result)
            .any(|result| result.err().is_none_or(MemberCallError::is_effect_unknown));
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
            Obstacle::Unmanaged(_) => UNMANAGED_HINT,
            Obstacle::SeveralClusters
            | Obstacle::UncertainIdentity(_)
            | Obstacle::ServerRpcUnknown(_) => {
                "give each server's own URLs in --members, or run this command on that server's \
                 host"
            }
            Obstacle::ServerUnreachable {
                reason: NoResponse::Tls(_),
                ..
            } => CERTIFICATE_HINT,
            Obstacle::NothingResponds | Obstacle::ServerUnreachable { .. } => {
                "if op-conductor is running, repeat this command on its host, with its id. One \
                 that is stopped will be active after its start, unless it has the flag `--paused`"
            }
            Obstacle::CallFailed {
                cause: MemberCallError::OpNodeUnreachable,
                ..
            } => "start that server's op-node with its admin API, and repeat this command",
            Obstacle::CallFailed {
                cause: MemberCallError::AccessDenied { .. },
                ..
            } => ALLOW_IN_GATEWAY,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::MemberCallError::{OpNodeUnreachable, Unknown, Unsupported};
    use crate::status::tests::builder::key;

    fn conductor(server: ServerKey, obstacle: Option<Obstacle>) -> ConductorResult {
        ConductorResult {
            server,
            is_paused: None,
            obstacle,
        }
    }

    fn call_failed(cause: MemberCallError) -> Obstacle {
        let method = "conductor_resume";
        Obstacle::CallFailed { method, cause }
    }

    #[test]
    fn outcome_of_a_server_follows_from_its_own_calls() {
        let failed = Some(call_failed(Unsupported));
        for (obstacle, results, expected) in [
            (None, vec![], Outcome::Unchanged),
            (None, vec![None], Outcome::WouldChange),
            (None, vec![Some(Err(Unknown))], Outcome::Changed),
            (failed.clone(), vec![], Outcome::Refused),
            (failed.clone(), vec![None], Outcome::Refused),
            (
                failed.clone(),
                vec![Some(Err(Unsupported))],
                Outcome::Failed,
            ),
            (failed.clone(), vec![Some(Ok(()))], Outcome::Unknown),
            (
                failed,
                vec![Some(Err(Unknown)), Some(Err(Unsupported))],
                Outcome::Unknown,
            ),
        ] {
            let calls = results.into_iter().map(|result| PauseRecord {
                server: key("b"),
                result,
            });
            let report = PauseReport {
                calls: calls.collect(),
                conductors: vec![conductor(key("a"), None), conductor(key("b"), obstacle)],
                ..PauseReport::default()
            };
            assert_eq!(report.outcome_of(&report.conductors[0]), Outcome::Unchanged);
            assert_eq!(report.outcome_of(&report.conductors[1]), expected);
            assert_eq!(report.outcome(), expected);
        }
    }

    #[test]
    fn server_that_is_known_only_by_its_url_is_unidentified() {
        for (server, expected) in [(key("b"), false), (ServerKey::Url("b:8547".into()), true)] {
            let report = PauseReport {
                conductors: vec![conductor(key("a"), None), conductor(server, None)],
                ..PauseReport::default()
            };
            assert_eq!(report.has_unidentified_server(), expected);
        }
    }

    #[test]
    fn hint_names_the_remedy_for_the_first_obstacle() {
        assert_eq!(PauseReport::default().hint(), None);
        for (obstacle, remedy) in [
            (
                Obstacle::NotConfirmed(Confirmation::NoOtherSequencer),
                "--yes",
            ),
            (Obstacle::NotAMember("x".into()), "member list"),
            (Obstacle::SeveralClusters, "--members"),
            (Obstacle::UncertainIdentity("a".into()), "--members"),
            (Obstacle::ServerRpcUnknown("a".into()), "--members"),
            (Obstacle::NothingResponds, "--paused"),
            (call_failed(OpNodeUnreachable), "admin API"),
            (call_failed(Unknown), "repeat"),
            (Obstacle::Unsafe(String::new()), RUN_STATUS),
        ] {
            let report = PauseReport {
                refusal: Some(obstacle),
                conductors: vec![conductor(key("b"), Some(call_failed(Unsupported)))],
                ..PauseReport::default()
            };
            let hint = report.hint().unwrap();
            assert!(hint.contains(remedy), "{hint}");
        }
    }
}
