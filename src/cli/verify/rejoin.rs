//! Steps that make a server a member again while the others run.

use std::path::Path;
use std::sync::Arc;

use super::place::{Place, who};
use super::recovery::{change_address, generate, join, plan, recover_from, salvage};
use super::steps::{Step, WhatToDo, advice, only_if, run, step};
use super::trial::described;
use crate::cli::output_file::free_name;
use crate::cli::text::{listed, path_word, word};
use crate::raft::Server;
use crate::report::one_line;
use crate::state::Node;
use crate::verify::{Unseen, is_named_after};

/// Placeholder for the address of a server that no file here has.
const ADDRESS: &str = "ADDRESS";
/// Placeholder for the `--raft.server.id` of a server that no file here names.
const SERVER_ID: &str = "SERVER_ID";

/// For members whose disks may be lost, and of which no directory of the `strangers` may be.
pub(super) fn unseen_steps(unseen: &Unseen, strangers: &[String], place: Place<'_>) -> Vec<Step> {
    let is_lost = |it: &&Arc<Server>| strangers.iter().all(|id| may_be_of(id, unseen) != Some(it));
    let steps = |Server { id, address, .. }: &Server| {
        let start = step(format!("Start {} if not running.", listed(&unseen.others))).and_start(&unseen.others);
        let steps = [start, place.remove(id)].into_iter().chain(join(id, address, place));
        only_if(&format!("the disk of {id}, which was not looked at, is lost"), steps)
    };
    unseen.servers.iter().filter(is_lost).flat_map(|server| steps(server)).collect()
}

/// For a directory whose name no member has: of a server that is to be added, or of a member without a directory that runs, or was
/// copied, under another name; raft takes a voter's word for who it is.
pub(super) fn not_a_member(id: &str, unseen: &Unseen, place: Place<'_>) -> Vec<Step> {
    let shown = one_line(id);
    if place.node(id).is_some_and(Node::is_empty) {
        let to_be = place.add("Add it on the leader.", id, ADDRESS);
        let text = format!("{shown} is not a member. If it isn't to be one, move its directory away.");
        return [vec![step(text)], only_if(&format!("{shown} is to be a member"), [to_be])].concat();
    }
    let unused = place.nodes.iter().find(|it| it.is_untouched() && place.node(id).is_some_and(Node::has_run));
    let Some(Server { id: member, .. }) = may_be_of(id, unseen).or_else(|| place.members.server(&unused?.id)) else {
        return vec![run(format!("{shown} is not a member. Move its directory away."), place.move_away(id))];
    };
    let (has, away) = place
        .node(member)
        .map_or(("has no directory here", String::new()), |_| ("has never run", place.move_away(member) + " && "));
    let text = format!(
        "{shown} is not a member, and {member}, which is one, {has}. If this one isn't {member}'s, move it away."
    );
    let rename =
        format!("Stop its op-conductor, rename the directory, and start it with --raft.server.id={}.", word(member));
    let rename =
        only_if(&format!("{shown} is the directory of {member}"), [run(rename, away + &place.rename(id, member))]);
    [vec![step(text)], rename].concat()
}

/// The member without a directory that the one with another name may be of.
fn may_be_of<'a>(directory: &str, unseen: &'a Unseen) -> Option<&'a Server> {
    match unseen.servers.as_slice() {
        [only] => Some(only),
        several => several.iter().find(|server| is_named_after(directory, &server.id)).map(|server| &**server),
    }
}

/// Steps for servers that have lost their state, or can't use it, while `others` run. All are removed before one comes back: an empty one
/// could vote twice. Moving the files of the `shared` away would take them from another server.
pub(super) fn add_again(servers: &[(&str, &str)], others: &[String], shared: &[String], place: Place<'_>) -> Vec<Step> {
    let start = if others.is_empty() || place.known.leader.is_some() { "" } else { " Start {} if not running." };
    let start = start.replace("{}", &listed(others));
    let away = |(id, _): &(&str, &str)| match shared.iter().any(|it| it == id) {
        true => step(format!("Stop {id}, and give it its own empty directory.{start}")),
        false => run(format!("Stop {id}, and move its directory away.{start}"), place.move_away(id)),
    };
    let out = servers.iter().flat_map(|server| [away(server).and_start(others), place.remove(server.0)]);
    let mut steps: Vec<Step> = out.chain(servers.iter().flat_map(|(id, address)| join(id, address, place))).collect();
    // Re-added servers already have their new addresses.
    for member in &place.report.outlook.reach {
        if servers.iter().all(|(id, _)| *id != member.id) {
            steps.extend(change_address(member, place));
            let start = step(format!("Start {} if not running.", member.id));
            steps.push(start.and_start(std::slice::from_ref(&member.id)));
        }
    }
    steps
}

/// Id and address of each.
pub(super) fn named(servers: &[Arc<Server>]) -> Vec<(&str, &str)> {
    servers.iter().map(|server| (server.id.as_str(), server.address.as_str())).collect()
}

/// For servers whose cluster may run: what isn't here is not lost.
pub(super) fn add_again_elsewhere(
    servers: &[Arc<Server>],
    (absent, sound): (&[String], &[String]),
    damaged: &[String],
    place: Place<'_>,
) -> WhatToDo {
    let ids: Vec<&str> = servers.iter().map(|server| server.id.as_str()).collect();
    let with = if sound.is_empty() { String::new() } else { format!(" with {}", listed(sound)) };
    let (unfit, others) = (who(&ids, "can't go on as it is", "can't go on as they are"), who(absent, "was", "were"));
    let lost = || match recover_from(damaged, place.recovery_head(), place) {
        Some(steps) => {
            [vec![step("Stop every op-conductor, and bring here what is left of other servers.")], steps].concat()
        }
        None => begin_anew(place),
    };
    let steps = place.either(absent, add_again(&named(servers), &[sound, absent].concat(), &[], place), lost);
    match place.known.leader {
        Some(_) => advice(format!("{unfit}, and another server leads."), steps),
        None => advice(format!("{unfit}; {others} not looked at, and can lead{with}."), steps),
    }
}

/// For servers whose cluster may run, though none of them knows its members.
pub(super) fn add_or_save(servers: &[String], damaged: &[String], may_be_new: bool, place: Place<'_>) -> WhatToDo {
    let (ids, file) = (listed(servers), described(place.dirs));
    let situation = match may_be_new {
        true => format!(
            "{} no entries. Of a server that was added a moment ago that is right: the leader sends them.",
            who(servers, "has", "have")
        ),
        false => format!("nothing that can be read of {ids} says who the other members are."),
    };
    let address = |id| file.as_ref().and_then(|(_, members)| members.server(id)).map_or(ADDRESS, |it| &it.address);
    let again = match servers {
        [id] => add_again(&[(id, address(id))], &[], &[], place),
        _ => vec![step(format!("Add {ids} again, one after the other: `explain BOLT-002` says how."))],
    };
    let (stop, saved) = (step("Stop every op-conductor."), free_name(Path::new(""), "saved", ""));
    let lost = || match () {
        () if !damaged.is_empty() => {
            let save = damaged.iter().map(|id| salvage(format!("Save what can be read of {id}."), id, &saved, place));
            let verify = format!("op-conductor-init verify --state-dir {saved}");
            let look = run("Look at what was saved: the answer says how to go on.", verify);
            [stop].into_iter().chain(save).chain([look]).collect()
        }
        () if place.nodes.iter().all(|node| node.log.count == 0 && node.snapshots.listed.is_empty()) => {
            begin_anew(place)
        }
        () => {
            let members = file.as_ref().map(|(file, _)| format!(" --members {}", path_word(file)));
            let members = members.as_deref().unwrap_or(" --server-ids ID,ID,ID --nodes HOST:PORT,HOST:PORT,HOST:PORT");
            let text = "Plan a recovery with the members that you know: it begins at the newest block of all.";
            vec![stop, run(text, plan(&place.inputs(), members))]
        }
    };
    advice(situation, place.either(&[], again, lost))
}

/// Returns the steps for an empty directory. `id` is set if the directory is known to be that
/// server's. Otherwise it may be a storage directory, whose name is no server id.
pub(super) fn without_state(id: Option<&str>, place: Place<'_>) -> WhatToDo {
    let id = id.unwrap_or(SERVER_ID);
    let steps = [place.remove(id)].into_iter().chain(join(id, ADDRESS, place));
    let condition = format!("{} is a server whose disk is lost, and the others run", one_line(id));
    advice("is a volume not mounted? Then mount it before op-conductor starts.", only_if(&condition, steps))
}

/// Where no server has anything left. The execution clients have the chain.
pub(super) fn begin_anew(place: Place<'_>) -> Vec<Step> {
    let away = |node: &Node| run(format!("Move the directory of {} away.", node.id), place.move_away(&node.id));
    let members = described(place.dirs).map(|(file, _)| format!("--members {}", path_word(&file)));
    let members = members.unwrap_or_else(|| {
        "--server-ids ID,ID,ID --nodes HOST:PORT,HOST:PORT,HOST:PORT --initial-leader ID".to_owned()
    });
    let text = "Generate all servers on the newest block of an execution client, and start them. No backup is needed.";
    let last = run(text, generate(&format!("{members} --execution-rpc URL"), place));
    [step("Stop every op-conductor.")].into_iter().chain(place.nodes.iter().map(away)).chain([last]).collect()
}
