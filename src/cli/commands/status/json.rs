//! The JSON form of the status of running clusters, which is the `live` key of `verify`.

use serde::Serialize;

use super::Answer;
use crate::cli::render::actions::RenderedStep;
use crate::status::{Live, Member};

/// The status of one cluster. docs/schema/verify.json describes the keys.
#[derive(Serialize)]
struct ClusterJson<'a> {
    name: &'a str,
    text: &'a str,
    exit_status: u8,
    #[serde(rename = "goes_on")]
    is_producing_blocks: Option<bool>,
    by_another_sequencer: Option<bool>,
    leader: Option<&'a str>,
    block: Option<LatestBlockJson<'a>>,
    servers: Option<Vec<ServerJson<'a>>>,
    step: Option<&'a RenderedStep>,
}

/// The latest block that any op-node has.
#[derive(Serialize)]
struct LatestBlockJson<'a> {
    number: u64,
    hash: &'a str,
    age_seconds: i64,
}

/// The status of one member.
#[derive(Serialize)]
struct ServerJson<'a> {
    id: &'a str,
    address: &'a str,
    /// `None` if the server is unreachable. Only a refused connection proves that it is down.
    #[serde(rename = "runs")]
    is_running: Option<bool>,
    paused: Option<bool>,
    healthy: Option<bool>,
}

/// Returns an array with one object for each cluster.
pub(crate) fn json(answers: &[Answer]) -> impl Serialize {
    answers.iter().map(cluster_json).collect::<Vec<_>>()
}

fn cluster_json(answer: &Answer) -> ClusterJson<'_> {
    let live = answer.live.as_ref();
    ClusterJson {
        name: &answer.name,
        text: &answer.text,
        exit_status: answer.verdict.exit_code(),
        is_producing_blocks: live.and_then(|live| live.goes_on),
        by_another_sequencer: live.map(|live| live.is_elsewhere),
        leader: live.and_then(|live| live.leader.as_deref()),
        block: live.and_then(latest_block_json),
        servers: live.map(|live| live.members.iter().map(server_json).collect()),
        step: answer.step.as_ref(),
    }
}

fn latest_block_json(live: &Live) -> Option<LatestBlockJson<'_>> {
    let head = live.head.as_ref()?;
    Some(LatestBlockJson {
        number: head.number,
        hash: &head.hash,
        age_seconds: live.age,
    })
}

fn server_json(member: &Member) -> ServerJson<'_> {
    ServerJson {
        id: member.id(),
        address: &member.listed.address,
        is_running: if member.is_silent() {
            None
        } else {
            Some(!member.is_down)
        },
        paused: member.is("conductor_paused"),
        healthy: member.is("conductor_sequencerHealthy"),
    }
}
