//! The state of servers for programs, and the report of `verify`.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;

use super::{object, shown};
use crate::cli::failure::Verdict;
use crate::payload::Head;
use crate::raft::{ConfigurationAt, LogType, Server, SnapshotMeta, StableState};
use crate::report::Finding;
use crate::state::snapshots::StateFile;
use crate::state::{Node, Store};
use crate::verify::{
    Lead, Report, Sequence, VolumeForecast, {self},
};

/// More members than any cluster has: a damaged entry can have one a byte.
const MOST_MEMBERS: usize = 10_000;

/// `snapshot show`, and a part of `snapshot list`.
pub(crate) fn snapshot(meta: &SnapshotMeta, state: Option<StateFile>) -> impl Serialize {
    object! {
        id: &meta.id,
        index: meta.index,
        term: meta.term,
        size: meta.size,
        version: meta.version,
        crc64: const_hex::encode(&meta.crc),
        configuration_index: meta.configuration_index,
        servers: &meta.configuration.servers,
        state_len: state.map(|state| state.len),
        state_crc64: state.map(|state| format!("{:016x}", state.crc)),
        block: state.and_then(|state| state.head.ok()),
    }
}

pub(crate) fn snapshots(
    snapshots: Vec<impl Serialize>,
    ignored: impl Iterator<Item = (String, String)>,
) -> impl Serialize {
    let ignored: Vec<_> = ignored
        .map(|(name, reason)| object! { name: name, reason: reason })
        .collect();
    object! { snapshots: snapshots, ignored: ignored }
}

pub(crate) fn snapshot_check(
    verdict: Verdict,
    snapshot_count: usize,
    findings: &[Finding],
) -> impl Serialize {
    object! { verdict: verdict, snapshot_count: snapshot_count, findings: findings }
}

/// An entry of the list in `info`.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    pub(crate) index: u64,
    pub(crate) term: u64,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) data_len: usize,
    pub(crate) appended_at: Option<String>,
    pub(crate) content: Option<String>,
}

/// `info` of these servers, each with its last entries when it is the only one.
pub(crate) fn info(nodes: &[(Node, VecDeque<Row>)]) -> impl Serialize {
    let is_one = nodes.len() == 1;
    object! { nodes: nodes.iter().map(|(node, entries)| server(node, is_one.then_some(entries))).collect::<Vec<_>>() }
}

/// The facts that `info` and `verify` have of each server. What could not be read is null.
fn facts(node: &Node) -> impl Serialize {
    let (log, stable) = (node.known_log(), node.known_stable());
    object! {
        id: &node.id,
        path: shown(&node.path),
        current_term: stable.map(StableState::term),
        vote: stable.and_then(StableState::last_vote),
        first_index: log.and_then(|log| log.first).map(|first| first.0),
        last_index: log.and_then(|log| log.last).map(|last| last.0),
        entry_count: log.map(|log| log.count),
        unsafe_head: node.head,
    }
}

fn server<'a>(node: &'a Node, entries: Option<&'a VecDeque<Row>>) -> impl Serialize + use<'a> {
    let by_type = node
        .log
        .by_type
        .iter()
        .map(|(kind, count)| (LogType::from_byte(*kind).to_string(), *count));
    let snapshot = |it: &'a SnapshotMeta| object! { id: &it.id, index: it.index, term: it.term, size: it.size };
    let store = |store: &Store| {
        object! {
            file_len: store.file_len,
            page_size: store.page_size,
            page_count: store.page_count,
            free_pages: store.free_pages,
            txid: store.txid.0,
            writer: store.writer,
        }
    };
    object! {
        #[serde(flatten)] facts: facts(node),
        last_term: node.known_last().map(|(_, term)| term),
        entries_by_type: by_type.collect::<BTreeMap<_, _>>(),
        entries_by_form: node.known_log().map(|log| &log.forms),
        configuration: node.latest_configuration().map(|at| configuration(&at)),
        campaign: node.candidacy(),
        snapshots: node.snapshots.listed.iter().map(snapshot).collect::<Vec<_>>(),
        log_store: store(&node.log_store),
        stable_store: store(&node.stable_store),
        finding_count: node.findings.len(),
        #[serde(flatten)]
        list: entries.map(|entries| object! { entries: entries }),
    }
}

fn configuration(at: &ConfigurationAt) -> impl Serialize + use<> {
    let (servers, omitted) = members(&at.configuration.servers);
    let omitted = (omitted > 0).then(|| object! { servers_omitted: omitted });
    object! { index: at.index, servers: servers.to_vec(), #[serde(flatten)] omitted: omitted }
}

/// The members to show, and how many are left out.
pub(crate) fn members(servers: &[Arc<Server>]) -> (&[Arc<Server>], usize) {
    let shown = servers.len().min(MOST_MEMBERS);
    (&servers[..shown], servers.len() - shown)
}

pub(crate) fn verify(
    state_dir: &Path,
    report: &Report,
    volumes: Option<&[VolumeForecast]>,
    ignored: usize,
    what_to_do: &impl Serialize,
    live: &impl Serialize,
    verdict: Verdict,
) -> impl Serialize {
    let checked_for = report.release.map(|release| {
        object! {
            release: release.name,
            reads: release.reads,
            like: release.tried.stand_in(),
            store: release.store,
            reads_stores: report.stores_are_read(),
        }
    });
    let volume = |VolumeForecast {
                      volume,
                      nodes,
                      growth,
                  }: &VolumeForecast| {
        object! {
            nodes: nodes.clone(),
            file_system: volume.file_system.clone(),
            free_bytes: volume.free,
            bytes_per_hour: growth.map(|growth| growth.bytes_per_hour),
            hours_to_fill: growth.and_then(|growth| growth.hours_to_fill(volume.free)),
        }
    };
    object! {
        state_dir: shown(state_dir),
        verdict: verdict,
        counts: report.counts(),
        ignored: ignored,
        next_leaders: &report.winners,
        checked_for: checked_for,
        configuration: report.members().map(|at| configuration(&at)),
        nodes: report.nodes.iter().map(verified).collect::<Vec<_>>(),
        volumes: volumes.map(|volumes| volumes.iter().map(volume).collect::<Vec<_>>()),
        outlook: outlook(&report.outlook),
        findings: &report.findings,
        what_to_do: what_to_do,
        live: live,
    }
}

fn verified(node: &Node) -> impl Serialize {
    object! { #[serde(flatten)] facts: facts(node), log_pages: node.log_store.pages, stable_pages: node.stable_store.pages }
}

fn outlook(outlook: &verify::Outlook) -> impl Serialize {
    let start = |it: &'_ verify::Start| object! { id: it.id.clone(), starts: it.obstacle.is_none(), reason: it.obstacle.clone() };
    let reach = |it: &verify::Unreached| {
        object! { id: it.id.clone(), address: it.address.clone(), reason: it.reason.clone(), probably_meant: it.meant.clone() }
    };
    let (who, ids, needed): (_, &[String], &[verify::Needed]) = match &outlook.lead {
        Lead::One(ids) => ("one", ids, &[]),
        Lead::Turns(ids) => ("in_turns", ids, &[]),
        Lead::Elsewhere(ids) => ("elsewhere", ids, &[]),
        Lead::Votes(needed) => ("with_votes", &[], needed),
        Lead::Nobody => ("nobody", &[], &[]),
    };
    let how = match &outlook.sequence {
        Sequence::On { .. } => "on_block",
        Sequence::WentBack { .. } => "went_back",
        Sequence::Apart { .. } => "client_elsewhere",
        Sequence::Unread { .. } => "unread",
        Sequence::NoHead => "no_head",
        Sequence::Crashes => "crashes",
    };
    let needs = needed
        .iter()
        .map(|it| object! { id: &it.candidate, votes: it.count, of: &it.voters });
    let block = |head: Head| object! { number: head.number, hash: head.hash };
    let (lost, head) = (&outlook.one_lost, outlook.sequence.head());
    object! {
        good: outlook.is_good(),
        of_one_server: outlook.is_of_one,
        start: outlook.start.iter().map(start).collect::<Vec<_>>(),
        reach: outlook.reach.iter().map(reach).collect::<Vec<_>>(),
        lead: object! { who: who, ids: ids, needs: needs.collect::<Vec<_>>() },
        sequence: object! { how: how, block: head.map(block), lowest_block: outlook.lowest.map(block) },
        one_lost: object! {
            spare: lost.spare,
            quorum: lost.quorum,
            voters: lost.voters,
            first_leader: &lost.first,
            only_on: lost.only_on.as_ref().map(|it| object! { id: &it.id, first_index: it.first, last_index: it.last }),
        },
    }
}
