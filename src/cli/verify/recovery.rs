//! Steps after which all servers have new state: every op-conductor stops meanwhile.

use std::path::Path;
use std::sync::Arc;

use super::place::{Place, who};
use super::steps::{ALONE, Step, WhatToDo, advice, only_if, run, step};
use super::trial::{HeadOf, NEW_ADDRESS, Trial, new_address, try_plan};
use crate::cli::output_file::{free_name, free_plan};
use crate::cli::shell::give_back;
use crate::cli::text::{listed, path_word, word};
use crate::durable::parent;
use crate::raft::{Configuration, Server};
use crate::report::flag_with_value;
use crate::state::{Node, SalvageMark};
use crate::verify::Unreached;

pub(super) fn give_addresses(members: &[Unreached], by_leader: bool, absent: &[String], place: Place<'_>) -> WhatToDo {
    let ids: Vec<String> = members.iter().map(|member| member.ids().collect::<Vec<_>>().join(" or ")).collect();
    let twins = members.iter().filter_map(|member| Some((member.twin.as_ref()?, &member.id, &member.address)));
    let ask = |(one, other, address)| step(format!("Find out which of {one} and {other} is really at {address}."));
    let mut steps: Vec<Step> = twins.clone().map(ask).collect();
    let change = |id: &str, to: &str| place.add(format!("On the leader, change the address of {id}."), id, to);
    let if_there = |there: &str, other: &str| only_if(&format!("{there} is there"), [change(other, NEW_ADDRESS)]);
    if by_leader {
        let here: Vec<String> = place.nodes.iter().map(|node| node.id.clone()).collect();
        steps.push(step("Start the servers if they don't run.").and_start(&here));
        steps.extend(members.iter().flat_map(|member| match &member.twin {
            None => vec![change(&member.id, &new_address(member))],
            Some(twin) => [if_there(&member.id, twin), if_there(twin, &member.id)].concat(),
        }));
    } else {
        let other = |(one, other, _)| step(format!("If {other} is there, write {one} in its place after --set below."));
        steps.extend(twins.map(other));
        let stop = "Stop every op-conductor. All servers get the new addresses together.";
        let recovery = renew(stop, HeadOf::State, absent, place);
        let back =
            "Give the machines the addresses back that the members have above, and start them: the state is sound.";
        steps.extend(match members.iter().any(|member| member.is_taken) {
            true => [vec![step(back)], only_if("they can't have these addresses", recovery)].concat(),
            false => recovery,
        });
    }
    advice(format!("give {} an address at which the others reach it.", listed(&ids)), steps)
}

/// New state for sound servers. A plan of those that are here alone could lose what the `absent` have.
fn renew(stop: &str, head_of: HeadOf, absent: &[String], place: Place<'_>) -> Vec<Step> {
    let recover = || [vec![step(stop)], recover_from(&[], head_of, place).unwrap_or_default()].concat();
    if absent.is_empty() {
        return recover();
    }
    vec![step(format!(
        "All servers get new state together, made from all of them. Bring the directories of {} here, or what `recover collect` writes there, and verify them with this one: the answer has the next steps.",
        listed(absent)
    ))]
}

pub(super) fn give_head(stored: Option<u64>, may_catch_up: bool, absent: &[String], place: Place<'_>) -> WhatToDo {
    let stop = "Stop every op-conductor, and give the state the head of an execution client.";
    let give = || renew(stop, HeadOf::Client, absent, place);
    let Some(number) = stored else {
        return advice("no head is stored, and without one op-conductor crashes at each snapshot.", give());
    };
    let behind = format!("raft's head is block {number}, and an execution client is behind");
    if let Some((node, first)) = place.report.blocks_for_clients().filter(|_| may_catch_up) {
        let text = "On each machine, give the blocks back to its op-node. No recovery is needed.";
        let steps = only_if(ALONE, [run(text, give_back(&place.of(&node.id), first, "OP-NODE"))]);
        return advice(format!("{behind} on the same chain. The log has the blocks from {first} on."), steps)
            .then(only_if("the chain is to go back, as in a reorg", give()));
    }
    if may_catch_up {
        let wait = "Wait until that client is at this block or at its parent, and look again. If it doesn't get there, `explain 'unsafe head mismatch'` has a way.";
        return advice(behind + ".", [vec![step(wait)], only_if("the chain has other blocks", give())].concat());
    }
    let leave = "Leave the execution clients as they are: waiting doesn't help. If the servers run, `explain 'unsafe head mismatch'` has a way that needs no stop. Else go on.";
    let situation =
        format!("raft's head is block {number}, and the chain went on or back without raft, or began anew.");
    advice(situation, [vec![step(leave)], give()].concat())
}

/// The command that plans a recovery from these inputs.
pub(super) fn plan(inputs: &str, flags: &str) -> String {
    format!("op-conductor-init recover plan {inputs} --output {}{flags}", free_plan())
}

/// The command that generates the servers of this place. Their directories are made in it: one that was named alone is replaced alone.
pub(super) fn generate(flags: &str, place: Place<'_>) -> String {
    let around = place.only().map_or_else(|| place.word(), |node| path_word(parent(&node.path)));
    let only = if let ([_], [node]) = (place.dirs, place.nodes) {
        format!(" {}", flag_with_value("--only", &word(&node.id)))
    } else {
        String::new()
    };
    format!("op-conductor-init generate {flags}{only} --output-dir {around}")
}

/// For servers of which only some have the state of a recovery.
pub(super) fn finish_recovery(recovered: &[String], others: &[String], place: Place<'_>) -> WhatToDo {
    let (recovered, others) = (listed(recovered), listed(others));
    let apply = format!("op-conductor-init recover apply PLAN --state-dir {}", place.word());
    let first = run(format!("Stop every op-conductor, and apply the same plan to {others} too."), apply);
    let Trial { flags, allow, .. } = try_plan(place, HeadOf::State).unwrap_or_default();
    let again = run("Make a new plan, and apply that to all.", plan(&place.inputs(), &(flags + &allow)));
    let situation =
        format!("recovered state is only on {recovered}, not on {others}: replace all directories, or none.");
    advice(situation, [vec![first], only_if("that is refused because a server ran again", [again])].concat())
}

pub(super) fn salvage(text: String, id: &str, saved: &str, place: Place<'_>) -> Step {
    run(text, format!("op-conductor-init salvage --state-dir {} --output-dir {saved}", place.of(id)))
}

/// Steps that make a server with an empty directory a member.
pub(super) fn join(id: &str, address: &str, place: Place<'_>) -> [Step; 2] {
    let start = step(format!("Start {id} with an empty directory and --raft.bootstrap=false."));
    [
        start.and_start(&[id.to_owned()]),
        place.add("On the leader, add it, and wait until it has caught up.", id, address),
    ]
}

/// From what is left here to servers that run; none when nothing here can be recovered. Of `damaged` servers as much as can be read is
/// saved first.
pub(super) fn recover_from(damaged: &[String], head_of: HeadOf, place: Place<'_>) -> Option<Vec<Step>> {
    let (file, saved) = (free_plan(), free_name(Path::new(""), "saved", ""));
    let Trial { flags, allow, leader, ids, removed, needs } = try_plan(place, head_of)?;
    let text =
        |id| format!("Save what can be read of {id}, which can be more than a plan reads. Go on if something is lost.");
    let mut steps: Vec<Step> = damaged.iter().map(|id| salvage(text(id), id, &saved, place)).collect();
    let mut text = "Plan the recovery.".to_owned();
    if !allow.is_empty() {
        text += " Each --allow accepts a risk: `explain ID` says which.";
    }
    if !removed.is_empty() {
        text += " --remove takes out members of which nothing is here, so that the others can lead.";
    }
    text.extend(needs.map(|needs| format!(" As it is, this is refused: {needs}.")));
    let mut inputs = if damaged.is_empty() { place.inputs() } else { format!("{saved} {}", place.inputs()) };
    // What `salvage` could read of a damaged directory, which is not here.
    let is_partial = |node: &&Node| SalvageMark::read(&node.path).is_ok_and(|it| it.is_some_and(|it| !it.nothing_lost));
    let salvaged: Vec<&str> = place.nodes.iter().filter(is_partial).map(|node| node.id.as_str()).collect();
    if !salvaged.is_empty() {
        inputs += " DAMAGED";
        text += &format!(
            " DAMAGED is the directory from which {} was salvaged: a plan can read more there. Leave it out only if it is gone.",
            listed(&salvaged)
        );
    }
    // Without a head no plan can be tried.
    if !damaged.is_empty() || allow.is_empty() && flags.ends_with(" --execution-rpc URL") {
        text += " If it needs more than these, its answer says so.";
    }
    steps.push(run(text, plan(&inputs, &(flags + &allow))));
    // One server's own directory takes the state of that alone.
    let (text, only) = match place.only().map(|node| &node.id) {
        None => ("Apply the plan to all servers, each on its machine or all here.", String::new()),
        Some(id) if ids == [id.clone()] => ("Apply the plan.", format!(" {}", flag_with_value("--only", &word(id)))),
        Some(id) => {
            let id = if ids.is_empty() || ids.contains(id) { word(id) } else { "ID".to_owned() };
            (
                "Apply the plan to all servers, each on its machine with its own id.",
                format!(" {}", flag_with_value("--only", &id)),
            )
        }
    };
    steps.push(run(text, format!("op-conductor-init recover apply {file} --state-dir {}{only}", place.word())));
    // What is saved can be the base, which isn't known before.
    let first = leader.filter(|_| damaged.is_empty()).map_or_else(String::new, |id| format!("; {id} leads first"));
    steps.push(step(format!("Start every op-conductor with --raft.bootstrap=false{first}.")).and_start(&ids));
    let add = |server: &Server| {
        let is_in = |it: &&Arc<Server>| it.id == server.id || !removed.contains(&it.id);
        let members = &Configuration { servers: place.members.servers.iter().filter(is_in).cloned().collect() };
        join(&server.id, &server.address, Place { members, ..place })
    };
    let mut again: Vec<Step> = removed.iter().filter_map(|id| place.members.server(id)).flat_map(add).collect();
    again.iter_mut().take(1).for_each(|step| step.text.insert_str(0, "Now add the others again. "));
    Some([steps, again].concat())
}

/// The situation of a cluster that is to be recovered: `newest` has the newest log of the servers that are not `broken`.
pub(super) fn newest_log(newest: &str, readable: &[String], broken: &[String], place: Place<'_>) -> String {
    let last = |id: &str| place.node(id).map(Node::last);
    let is_equal = |id: &&String| *id != newest && last(id) == last(newest) && !broken.contains(id);
    let mut ids: Vec<&str> = readable.iter().filter(is_equal).map(String::as_str).chain([newest]).collect();
    ids.sort_unstable();
    who(&ids, "has the newest log", "have the newest log")
}
