//! The JSON output of `member`.

use serde::Serialize;
use serde_json::Value;

use crate::member::Obstacle;
use crate::member::execution::{CallRecord, Report, Task, Unchecked};
use crate::member::pause::{Outcome, PauseReport};
use crate::raft::{Server, Suffrage};
use crate::rpc::{MemberCallError, PauseCall};

/// The output of `member list`. Its members are in the form of `conductor_clusterMembership`.
#[derive(Serialize)]
pub(crate) struct ListOutput<'a> {
    leader: Option<&'a str>,
    servers: Vec<MemberJson<'a>>,
}

#[derive(Serialize)]
struct MemberJson<'a> {
    id: &'a str,
    addr: &'a str,
    suffrage: u8,
}

impl ListOutput<'_> {
    pub(crate) fn new(report: &Report) -> ListOutput<'_> {
        ListOutput::from_members(report.leader.as_deref(), &report.members)
    }

    fn from_members<'a>(leader: Option<&'a str>, members: &'a [Server]) -> ListOutput<'a> {
        let servers = members.iter().map(|member| MemberJson {
            id: &member.id,
            addr: &member.address,
            suffrage: u8::from(member.suffrage != Suffrage::Voter),
        });
        ListOutput {
            leader,
            servers: servers.collect(),
        }
    }
}

/// The output of the commands that change a cluster.
#[derive(Serialize)]
pub(crate) struct ChangeOutput<'a> {
    result: &'static str,
    reason: Option<&'static str>,
    can_allow: bool,
    needs_confirmation: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    halted: Option<bool>,
    fault_tolerance: Option<usize>,
    message: &'a str,
    hint: Option<String>,
    calls: Vec<CallJson<'a>>,
    #[serde(flatten)]
    cluster: ListOutput<'a>,
    not_checked: Vec<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unseen_disks: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unmanaged: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    conductors: Option<Vec<ConductorJson<'a>>>,
}

#[derive(Serialize)]
struct ConductorJson<'a> {
    server: &'a str,
    paused: Option<bool>,
    result: &'static str,
    reason: Option<&'static str>,
}

#[derive(Serialize)]
struct CallJson<'a> {
    server: &'a str,
    method: &'static str,
    params: Value,
    outcome: &'static str,
}

impl<'a> ChangeOutput<'a> {
    pub(crate) fn new(task: &Task, report: &'a Report, message: &'a str) -> ChangeOutput<'a> {
        let obstacle = report.obstacle.as_ref();
        let result = match obstacle {
            None if report.calls.is_empty() => "unchanged",
            None if task.is_dry_run => "would_change",
            None => "changed",
            Some(_) if report.is_unknown() => "unknown",
            Some(_) if report.calls.is_empty() => "refused",
            Some(_) => "failed",
        };
        let not_checked = report.unchecked.iter().map(|unchecked| match unchecked {
            Unchecked::ServerId => "server_id",
            Unchecked::Promotion => "promotion",
            Unchecked::Production => "production",
            Unchecked::Sequencing => "sequencing",
            Unchecked::Propagation => "propagation",
            Unchecked::TargetOpNode => "target_op_node",
            Unchecked::TargetClient => "target_client",
            Unchecked::ConcurrentChange => "concurrent_change",
            Unchecked::DiskSpeed => "disk_speed",
        });
        ChangeOutput {
            result,
            reason: obstacle.map(Obstacle::id),
            can_allow: obstacle.and_then(Obstacle::risk).is_some(),
            needs_confirmation: report.confirmation.is_some()
                || matches!(obstacle, Some(Obstacle::NotConfirmed(_))),
            halted: Some(report.is_halted),
            fault_tolerance: report.fault_tolerance,
            message,
            hint: report.hint(&task.request),
            calls: report.calls.iter().map(CallJson::new).collect(),
            cluster: ListOutput::new(report),
            not_checked: not_checked.collect(),
            unseen_disks: report.unseen_disks.clone(),
            unmanaged: Vec::new(),
            conductors: None,
        }
    }

    pub(crate) fn from_pause(
        call: PauseCall,
        report: &'a PauseReport,
        message: &'a str,
    ) -> ChangeOutput<'a> {
        let calls = report.calls.iter().map(|record| CallJson {
            server: record.server.as_str(),
            method: call.method(),
            params: Value::Array(Vec::new()),
            outcome: call_outcome_id(record.result),
        });
        let conductors = report.conductors.iter().map(|conductor| ConductorJson {
            server: conductor.server.as_str(),
            paused: conductor.is_paused,
            result: outcome_id(report.outcome_of(conductor)),
            reason: conductor.obstacle.as_ref().map(Obstacle::id),
        });
        let mut not_checked = Vec::new();
        if report.has_deferred_resume {
            not_checked.push("deferred_resume");
        }
        if report.has_unidentified_server() {
            not_checked.push("identity");
        }
        ChangeOutput {
            result: outcome_id(report.outcome()),
            reason: report.obstacle().map(Obstacle::id),
            can_allow: false,
            needs_confirmation: report.confirmation.is_some()
                || matches!(report.refusal, Some(Obstacle::NotConfirmed(_))),
            halted: None,
            fault_tolerance: None,
            message,
            hint: report.hint().map(str::to_owned),
            calls: calls.collect(),
            cluster: ListOutput::from_members(report.leader.as_deref(), &report.members),
            not_checked,
            unseen_disks: Vec::new(),
            unmanaged: report.unmanaged_ids.clone(),
            conductors: Some(conductors.collect()),
        }
    }
}

impl CallJson<'_> {
    fn new(record: &CallRecord) -> CallJson<'_> {
        CallJson {
            server: &record.leader,
            method: record.call.method(),
            params: record.call.params(record.version),
            outcome: call_outcome_id(record.result),
        }
    }
}

fn call_outcome_id(result: Option<Result<(), MemberCallError>>) -> &'static str {
    match result {
        None => "planned",
        Some(Ok(())) => "accepted",
        Some(Err(error)) if error.may_have_had_effect() => "unknown",
        Some(Err(_)) => "rejected",
    }
}

fn outcome_id(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Unchanged => "unchanged",
        Outcome::WouldChange => "would_change",
        Outcome::Changed => "changed",
        Outcome::Refused => "refused",
        Outcome::Failed => "failed",
        Outcome::Unknown => "unknown",
    }
}
