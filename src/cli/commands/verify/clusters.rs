//! Advice for the servers of several clusters, or of one that was restored in parts.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::place::{ADDRESS, Place, joined, who};
use super::recovery::{ensure_running, join, recover_from};
use super::steps::{Step, WhatToDo, advice, only_if, run, step, step_from_hint};
use crate::cli::render::text::{listed, word};
use crate::raft::Server;
use crate::report::FindingId;
use crate::state::Node;
use crate::verify::{Continuation, latest_head, members_of};

/// For `strangers` beside the other servers, who are most: each cluster may be in use, or only the newest is to be kept.
pub(crate) fn separate(strangers: &[String], place: Place<'_>) -> WhatToDo {
    let clusters = clusters(strangers, place);
    let leaders = place.report.outlook.lead.candidates();
    let block = |nodes: &[&Node]| {
        latest_head(nodes.iter().copied()).map(|head| (head.timestamp, head.number))
    };
    // Of equal ones the last, which is the usual one.
    let worth = |nodes: &&Vec<&Node>| {
        (
            block(nodes),
            nodes.iter().any(|node| leaders.contains(&node.id)),
        )
    };
    let kept = clusters
        .iter()
        .max_by_key(worth)
        .map(Vec::as_slice)
        .unwrap_or_default();
    let rest: Vec<&Node> = place
        .nodes
        .iter()
        .filter(|node| !ids(kept).contains(&node.id))
        .collect();
    let (has, names) = (who(&ids(kept), "has", "have"), joined(&ids(kept)));
    let newest = match (block(kept), block(&rest)) {
        (Some(own), Some(other)) if own > other => {
            format!(
                "{has} the latest block ({}), and the others end at block {}",
                own.1, other.1
            )
        }
        (Some((_, number)), _) => {
            format!("{has} block {number}, and no other server has a later block")
        }
        (None, _) => format!("No server has a block, so keep {names}"),
    };
    if let (Some(address), [node]) = (one_address(place.nodes), kept) {
        let keep = format!(
            "Start op-conductor with --raft.server.id={}, and do not change this id again.",
            word(&node.id)
        );
        let steps = [
            step(keep),
            step("Ignore the other directories. They contain older state that is not needed."),
        ];
        let count = clusters.len();
        return advice(
            format!(
                "The server at {address} has run under {count} ids, and started with empty state under each. {newest}."
            ),
            steps,
        );
    }
    let each: Vec<String> = clusters
        .iter()
        .map(|nodes| format!("({})", listed(&ids(nodes))))
        .collect();
    let shared = place
        .report
        .findings
        .iter()
        .filter(|it| it.is(FindingId::AddressSharedByClusters))
        .filter_map(|finding| finding.hint.as_deref());
    let apart = "If all these clusters are in use, such as for two chains on one host, verify each cluster separately and do not move any directory.";
    let steps = shared
        .map(step_from_hint)
        .chain([step(apart)])
        .chain(only_if(
            "all servers belong to one chain",
            join_newest(kept, &rest, place),
        ));
    advice(
        format!(
            "The directories belong to different clusters: {}. {newest}.",
            joined(&each)
        ),
        steps,
    )
}

fn ids(nodes: &[&Node]) -> Vec<String> {
    nodes.iter().map(|node| node.id.clone()).collect()
}

/// The address that all of them have, where each is its only member.
fn one_address(nodes: &[Node]) -> Option<String> {
    let own = |node: &Node| match node.members()?.configuration.servers.as_slice() {
        [only] => Some(only.address.clone()),
        _ => None,
    };
    let addresses: Option<BTreeSet<String>> = nodes.iter().map(own).collect();
    addresses
        .filter(|addresses| addresses.len() == 1)?
        .into_iter()
        .next()
}

/// For servers of which some were restored with new names for the members, and others not.
pub(crate) fn restore_all(some: &[String], others: &[String], place: Place<'_>) -> WhatToDo {
    let names = |ids: &[String], name: fn(&Server) -> &String| -> Vec<String> {
        let members = place
            .nodes
            .iter()
            .find(|node| ids.contains(&node.id))
            .and_then(Node::members);
        members
            .iter()
            .flat_map(|at| &at.configuration.servers)
            .map(|server| name(server).clone())
            .collect()
    };
    let differ = |name| names(some, name) != names(others, name);
    let (names, why, flag) = match (
        differ(|server| &server.id),
        differ(|server| &server.address),
    ) {
        (false, _) => (
            "addresses",
            "they would request votes from the servers of another site",
            "--rename-address",
        ),
        (true, false) => (
            "ids",
            "no server votes for a member that it knows by another id",
            "--rename-server",
        ),
        (true, true) => (
            "ids and addresses",
            "they belong to two different sites",
            "--rename-server and --rename-address",
        ),
    };
    let (some, others) = (joined(some), joined(others));
    let situation = format!(
        "The members have different {names} on {some} than on {others}. A backup was restored with new {names} on only some servers."
    );
    let text = format!(
        "Restore all servers from that backup, with the same {flag} for each. Do not start any server before that, because {why}."
    );
    advice(situation, [step(text), place.look_again()])
}

/// The servers by cluster: strangers with other members are of several. The usual one comes last.
fn clusters<'a>(strangers: &[String], place: Place<'a>) -> Vec<Vec<&'a Node>> {
    let (strangers, others): (Vec<&Node>, _) = place
        .nodes
        .iter()
        .partition(|node| strangers.contains(&node.id));
    let mut clusters: Vec<Vec<&Node>> = Vec::new();
    for node in strangers {
        let is_one =
            |known: &&mut Vec<&Node>| members_of([known[0]]).has_same_members(&members_of([node]));
        match clusters.iter_mut().find(is_one) {
            Some(known) => known.push(node),
            None => clusters.push(vec![node]),
        }
    }
    clusters
        .into_iter()
        .chain([others])
        .filter(|nodes| !nodes.is_empty())
        .collect()
}

/// Returns the steps by which the `rest` join the cluster of the `kept` servers. That cluster is
/// recovered first, unless a quorum of it works.
fn join_newest(kept: &[&Node], rest: &[&Node], all: Place<'_>) -> Vec<Step> {
    let members = members_of(kept.iter().copied());
    let nodes: Vec<Node> = kept.iter().copied().cloned().collect();
    let dirs: Vec<PathBuf> = nodes.iter().map(|node| node.path.clone()).collect();
    let place = Place {
        dirs: &dirs,
        nodes: &nodes,
        members: &members,
        ..all
    };

    let continuation = all.report.continuation(&nodes);
    let mut to_add = rest.to_vec();
    if let Continuation::Start { broken, .. } = &continuation {
        to_add.extend(kept.iter().filter(|node| broken.contains(&node.id)));
    }
    let mut steps = Vec::new();
    for node in &to_add {
        steps.push(run(
            format!(
                "Stop op-conductor on {}, and move its directory aside.",
                node.id
            ),
            place.move_away(&node.id),
        ));
    }
    match &continuation {
        Continuation::Start { intact, .. } => {
            steps.push(ensure_running(intact));
            // An empty member could vote twice.
            for node in to_add
                .iter()
                .filter(|node| members.server(&node.id).is_some())
            {
                steps.push(place.remove(&node.id));
            }
        }
        Continuation::Recover { corrupt } => {
            steps.push(step("Stop every op-conductor."));
            steps.extend(recover_from(corrupt, place.recovery_head(), place).unwrap_or_default());
        }
    }
    for node in to_add {
        if steps.iter().any(|step| step.starts(&node.id)) {
            continue;
        }
        let own_members = members_of([node]);
        let server = members.server(&node.id).or(own_members.server(&node.id));
        steps.extend(join(
            &node.id,
            server.map_or(ADDRESS, |server| &server.address),
            place,
        ));
    }
    steps
}
