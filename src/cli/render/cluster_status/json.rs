//! The JSON form of the status of running clusters, which is the `live` key of the output.

use serde::Serialize;

use super::ClusterReport;
use super::durability::{DurabilityJson, durability_json};
use super::text::render_text;
use crate::cli::render::actions::RenderedStep;
use crate::cli::render::verbosity::Verbosity;
use crate::payload::Hash;
use crate::status::cluster_status::{
    BlockProduction, ClassifiedServer, ClusterStatus, HighestHead, MemberKind, NotChecked,
};
use crate::status::observation::ServerKey;
use crate::status::problem::Problem;

/// The status of one cluster. docs/schema/verify.json describes the keys.
#[derive(Serialize)]
struct ClusterJson<'a> {
    name: &'a str,
    state: &'static str,
    text: String,
    exit_status: u8,
    #[serde(rename = "goes_on")]
    is_producing_blocks: Option<bool>,
    by_another_sequencer: Option<bool>,
    leader: Option<&'a str>,
    block: Option<BlockJson>,
    fault_tolerance: Option<usize>,
    servers: Option<Vec<ServerJson<'a>>>,
    voting_mismatches: Vec<&'a str>,
    problems: Vec<ProblemJson<'a>>,
    not_checked: Vec<NotCheckedJson<'a>>,
    step: Option<&'a RenderedStep>,
    #[serde(flatten)]
    durability: DurabilityJson<'a>,
}

/// The highest unsafe head of all op-nodes.
#[derive(Serialize)]
struct BlockJson {
    number: u64,
    hash: Hash,
    age_seconds: i64,
}

/// The status of one server. A value that is not known is null.
#[derive(Serialize)]
struct ServerJson<'a> {
    id: &'a str,
    /// The Raft address, which is empty for a server that is not a member.
    address: &'a str,
    role: Option<&'static str>,
    /// This is null for a server that is not a member.
    suffrage: Option<&'static str>,
    managed: bool,
    #[serde(rename = "runs")]
    is_up: Option<bool>,
    paused: Option<bool>,
    healthy: Option<bool>,
    sequencing: Option<bool>,
    version: Option<&'a str>,
}

/// A condition that has failed.
#[derive(Serialize)]
struct ProblemJson<'a> {
    id: &'static str,
    servers: &'a [ServerKey],
    message: String,
}

/// A condition that cannot be seen from here.
#[derive(Serialize)]
struct NotCheckedJson<'a> {
    id: &'static str,
    servers: &'a [String],
}

/// Returns an array with one object for each cluster.
pub(crate) fn to_json(reports: &[ClusterReport]) -> impl Serialize {
    reports
        .iter()
        .filter(|report| report.is_found)
        .map(cluster_json)
        .collect::<Vec<_>>()
}

fn cluster_json(report: &ClusterReport) -> ClusterJson<'_> {
    let status = report.status();
    ClusterJson {
        name: &report.name,
        state: report.state().id(),
        text: render_text(std::slice::from_ref(report), Verbosity::Normal),
        exit_status: report.verdict().exit_code(),
        is_producing_blocks: status.and_then(|status| status.production.is_advancing()),
        by_another_sequencer: status.map(|status| status.production == BlockProduction::External),
        leader: status.and_then(|status| status.leader.as_deref()),
        block: status.and_then(|status| status.head).map(block_json),
        fault_tolerance: status.and_then(ClusterStatus::fault_tolerance),
        servers: status.map(|status| status.servers.iter().map(server_json).collect()),
        voting_mismatches: report
            .voting_mismatches
            .iter()
            .map(|member| member.id.as_str())
            .collect(),
        problems: status
            .iter()
            .flat_map(|status| &status.problems)
            .map(problem_json)
            .collect(),
        not_checked: status
            .iter()
            .flat_map(|status| &status.not_checked)
            .map(not_checked_json)
            .collect(),
        step: report.step.as_ref(),
        durability: durability_json(report),
    }
}

fn block_json(head: HighestHead) -> BlockJson {
    BlockJson {
        number: head.number,
        hash: head.hash,
        age_seconds: head.age_seconds,
    }
}

fn server_json(server: &ClassifiedServer) -> ServerJson<'_> {
    ServerJson {
        id: &server.id,
        address: server.address.as_deref().unwrap_or_default(),
        role: server.role.id(),
        suffrage: match server.membership {
            MemberKind::Voter => Some("voter"),
            MemberKind::Nonvoter => Some("nonvoter"),
            MemberKind::NotAMember | MemberKind::Unknown => None,
        },
        managed: !server.is_unmanaged,
        is_up: server.conductor.is_up(),
        paused: server.is_paused,
        healthy: server.is_healthy,
        sequencing: server.is_sequencing,
        version: server.version.as_deref(),
    }
}

fn problem_json(problem: &Problem) -> ProblemJson<'_> {
    ProblemJson {
        id: problem.id(),
        servers: &problem.servers,
        message: problem.to_string(),
    }
}

fn not_checked_json(not_checked: &NotChecked) -> NotCheckedJson<'_> {
    NotCheckedJson {
        id: not_checked.check.id(),
        servers: &not_checked.servers,
    }
}
