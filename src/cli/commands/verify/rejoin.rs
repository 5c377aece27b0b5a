//! Steps that make a server a member again while the others run.

use std::path::Path;
use std::sync::Arc;

use super::place::{ADDRESS, Place, joined, server_names, who};
use super::recovery::{
    change_address, ensure_running, generate, join, plan, recover_from, salvage,
};
use super::steps::{Step, WhatToDo, advice, only_if, run, step};
use super::trial::described;
use crate::cli::render::output_file::free_name;
use crate::cli::render::text::{path_word, word};
use crate::raft::Server;
use crate::report::one_line;
use crate::state::Node;
use crate::verify::{Unseen, is_named_after};

/// Placeholder for the `--raft.server.id` of a server that no file here names.
const SERVER_ID: &str = "SERVER_ID";

/// For members whose disks may be lost, and of which no directory of the `strangers` may be.
pub(crate) fn unseen_steps(unseen: &Unseen, strangers: &[String], place: Place<'_>) -> Vec<Step> {
    let is_lost = |it: &&Arc<Server>| strangers.iter().all(|id| may_be_of(id, unseen) != Some(it));
    let steps = |Server { id, address, .. }: &Server| {
        let start = ensure_running(&unseen.others);
        let steps = [start, place.remove(id)]
            .into_iter()
            .chain(join(id, address, place));
        only_if(&format!("the disk of {id} is lost"), steps)
    };
    unseen
        .servers
        .iter()
        .filter(is_lost)
        .flat_map(|server| steps(server))
        .collect()
}

/// For a directory whose name no member has: of a server that is to be added, or of a member without a directory that runs, or was
/// copied, under another name; raft takes a voter's word for who it is.
pub(crate) fn not_a_member(id: &str, unseen: &Unseen, place: Place<'_>) -> Vec<Step> {
    let shown = one_line(id);
    if place.node(id).is_some_and(Node::is_empty) {
        let to_be = place.add(
            format!("On the leader, add {shown} to the cluster."),
            id,
            ADDRESS,
        );
        let text = format!(
            "Unless you are adding {shown} to the cluster, move its directory aside, because it is not a member."
        );
        return [
            vec![step(text)],
            only_if(&format!("you are adding {shown} to the cluster"), [to_be]),
        ]
        .concat();
    }
    let unused = place
        .nodes
        .iter()
        .find(|it| it.is_untouched() && place.node(id).is_some_and(Node::has_run));
    let Some(Server { id: member, .. }) =
        may_be_of(id, unseen).or_else(|| place.members.server(&unused?.id))
    else {
        return vec![run(
            format!("Move the directory of {shown} aside, because it is not a member."),
            place.move_away(id),
        )];
    };
    let (has, away) = place
        .node(member)
        .map_or(("has no directory", String::new()), |_| {
            (
                "has state that was never used",
                place.move_away(member) + " && ",
            )
        });
    let text = format!(
        "Check whether the directory {shown} belongs to {member}, and move it aside if not. No member is named {shown}, and {member} {has}."
    );
    let rename = format!(
        "Stop op-conductor, rename the directory, and restart op-conductor with --raft.server.id={}.",
        word(member)
    );
    let rename = only_if(
        &format!("{shown} is the directory of {member}"),
        [run(rename, away + &place.rename(id, member))],
    );
    [vec![step(text)], rename].concat()
}

/// The member without a directory that the one with another name may be of.
fn may_be_of<'a>(directory: &str, unseen: &'a Unseen) -> Option<&'a Server> {
    match unseen.servers.as_slice() {
        [only] => Some(only),
        several => several
            .iter()
            .find(|server| is_named_after(directory, &server.id))
            .map(|server| &**server),
    }
}

/// Steps for servers that have lost their state, or can't use it, while `others` run. All are removed before one comes back: an empty one
/// could vote twice. Moving the files of the `shared` away would take them from another server.
pub(crate) fn add_again(
    servers: &[(&str, &str)],
    others: &[String],
    shared: &[String],
    place: Place<'_>,
) -> Vec<Step> {
    let mut start_others = String::new();
    if place.known.leader.is_none() && !others.is_empty() {
        start_others = format!(
            " Make sure that op-conductor is running on {}.",
            server_names(others)
        );
    }
    let mut steps = Vec::new();
    for (id, _) in servers {
        let stop = if shared.iter().any(|other| other == id) {
            step(format!(
                "Stop op-conductor on server {id}, and give it an empty directory of its own.{start_others}"
            ))
        } else {
            run(
                format!(
                    "Stop op-conductor on server {id}, and move its directory aside.{start_others}"
                ),
                place.move_away(id),
            )
        };
        steps.extend([stop.and_start(others), place.remove(id)]);
    }
    steps.extend(
        servers
            .iter()
            .flat_map(|(id, address)| join(id, address, place)),
    );
    // Re-added servers already have their new addresses.
    for member in &place.report.outlook.reach {
        if servers.iter().all(|(id, _)| *id != member.id) {
            steps.extend(change_address(member, place));
            steps.push(ensure_running(std::slice::from_ref(&member.id)));
        }
    }
    steps
}

/// Id and address of each.
pub(crate) fn named(servers: &[Arc<Server>]) -> Vec<(&str, &str)> {
    servers
        .iter()
        .map(|server| (server.id.as_str(), server.address.as_str()))
        .collect()
}

/// For servers whose cluster may run: what isn't here is not lost.
pub(crate) fn add_again_elsewhere(
    servers: &[Arc<Server>],
    (absent, sound): (&[String], &[String]),
    damaged: &[String],
    place: Place<'_>,
) -> WhatToDo {
    let ids: Vec<&str> = servers.iter().map(|server| server.id.as_str()).collect();
    let with = if sound.is_empty() {
        String::new()
    } else {
        format!(" together with {}", joined(sound))
    };
    let unusable = format!("The state of {} cannot be used", server_names(&ids));
    let others = who(absent, "was", "were");
    let lost = || {
        match recover_from(damaged, place.recovery_head(), place) {
        Some(steps) => [
            vec![step("Stop every op-conductor, and copy any remaining state of the other servers to this host.")],
            steps,
        ]
        .concat(),
        None => begin_anew(place),
    }
    };
    let steps = place.either(
        absent,
        add_again(&named(servers), &[sound, absent].concat(), &[], place),
        lost,
    );
    match place.known.leader {
        Some(_) => advice(format!("{unusable}, but the cluster has a leader."), steps),
        None => advice(
            format!("{unusable}. {others} not checked, and may form a quorum{with}."),
            steps,
        ),
    }
}

/// For servers whose cluster may run, though none of them knows its members.
pub(crate) fn add_or_save(
    servers: &[String],
    damaged: &[String],
    may_be_new: bool,
    place: Place<'_>,
) -> WhatToDo {
    let (ids, file) = (server_names(servers), described(place.dirs));
    let situation = if may_be_new {
        let have = who(servers, "has", "have");
        format!(
            "{have} no log entries. This is normal for a server that was just added, until the leader sends its log."
        )
    } else {
        format!("The other members are unknown, because no list of members can be read from {ids}.")
    };
    let address = |id| {
        file.as_ref()
            .and_then(|(_, members)| members.server(id))
            .map_or(ADDRESS, |it| &it.address)
    };
    let again = match servers {
        [id] => add_again(&[(id, address(id))], &[], &[], place),
        _ => vec![step(format!(
            "Remove and re-add {ids}, one at a time. Follow docs/runbooks/replace-server.md."
        ))],
    };
    let (stop, saved) = (
        step("Stop every op-conductor."),
        free_name(Path::new(""), "salvaged-state", ""),
    );
    let lost = || match () {
        () if !damaged.is_empty() => {
            let save = damaged.iter().map(|id| {
                salvage(
                    format!("Salvage the readable data of server {id}."),
                    id,
                    &saved,
                    place,
                )
            });
            let verify = format!("op-conductor-init verify --state-dir {saved}");
            let look = run(
                "Verify the salvaged state, and follow the steps in the output.",
                verify,
            );
            [stop].into_iter().chain(save).chain([look]).collect()
        }
        () if place
            .nodes
            .iter()
            .all(|node| node.log.count == 0 && node.snapshots.listed.is_empty()) =>
        {
            begin_anew(place)
        }
        () => {
            let members = file
                .as_ref()
                .map(|(file, _)| format!(" --members {}", path_word(file)));
            let members = members
                .as_deref()
                .unwrap_or(" --server-ids ID,ID,ID --nodes HOST:PORT,HOST:PORT,HOST:PORT");
            let text = "Create a recovery plan with the members of your cluster. The plan starts from the latest stored block.";
            vec![stop, run(text, plan(&place.inputs(), members))]
        }
    };
    advice(situation, place.either(&[], again, lost))
}

/// Returns the steps for an empty directory. `id` is set if the directory is known to be that
/// server's. Otherwise it may be a storage directory, whose name is no server id.
pub(crate) fn without_state(id: Option<&str>, place: Place<'_>) -> WhatToDo {
    let id = id.unwrap_or(SERVER_ID);
    let mut remove = place.remove(id);
    if id == SERVER_ID {
        remove.text += " In all steps, replace SERVER_ID with the server's --raft.server.id.";
    }
    let steps = [remove].into_iter().chain(join(id, ADDRESS, place));
    let condition = format!(
        "the disk of {} is lost, and the other servers are running",
        one_line(id)
    );
    let situation = "if a volume is not mounted, mount it before op-conductor starts.";
    advice(situation, only_if(&condition, steps))
}

/// Where no server has anything left. The execution clients have the chain.
pub(crate) fn begin_anew(place: Place<'_>) -> Vec<Step> {
    let away = |node: &Node| {
        run(
            format!("Move the directory of {} aside.", node.id),
            place.move_away(&node.id),
        )
    };
    let members = described(place.dirs).map(|(file, _)| format!("--members {}", path_word(&file)));
    let members = members.unwrap_or_else(|| {
        "--server-ids ID,ID,ID --nodes HOST:PORT,HOST:PORT,HOST:PORT --initial-leader ID".to_owned()
    });
    let text = "Generate new state for all servers from the latest block of the execution client at URL. Then start every op-conductor. No backup is needed.";
    let last = run(
        text,
        generate(&format!("{members} --execution-rpc URL"), place),
    );
    [step("Stop every op-conductor.")]
        .into_iter()
        .chain(place.nodes.iter().map(away))
        .chain([last])
        .collect()
}
