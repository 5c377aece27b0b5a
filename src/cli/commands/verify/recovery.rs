//! Steps after which all servers have new state: every op-conductor stops meanwhile.

use std::path::Path;
use std::sync::Arc;

use super::place::{NEW_ADDRESS, NewAddress, Place, joined, server_names, who};
use super::steps::{Step, WhatToDo, advice, only_if, run, step};
use super::trial::{Trial, try_plan};
use crate::cli::render::output_file::{free_name, free_plan};
use crate::cli::render::shell::give_back;
use crate::cli::render::text::{path_word, word};
use crate::durable::parent;
use crate::raft::{Configuration, Index, Server};
use crate::report::{FindingId, flag_with_value};
use crate::state::{Node, SalvageMark};
use crate::verify::{RecoveryHead, Unreached};

/// Returns the steps that give unreachable members new addresses, on the leader or by a recovery.
pub(crate) fn give_addresses(
    members: &[Unreached],
    by_leader: bool,
    absent: &[String],
    place: Place<'_>,
) -> WhatToDo {
    let mut steps = Vec::new();
    for member in members {
        if let Some(twin) = &member.twin {
            steps.push(step(format!(
                "Find out which of {twin} and {} is listening at {}.",
                member.id, member.address
            )));
        }
    }
    if by_leader {
        let here: Vec<String> = place.nodes.iter().map(|node| node.id.clone()).collect();
        let mut on_leader = vec![ensure_running(&here)];
        on_leader.extend(
            members
                .iter()
                .flat_map(|member| change_address(member, place)),
        );
        if place.report.has_local_quorum() {
            steps.extend(on_leader);
        } else {
            steps.extend(place.either(absent, on_leader, || {
                recover_with_addresses(members, &[], place)
            }));
        }
    } else if members.iter().any(|member| member.is_taken) {
        steps.push(step(
            "Give each host the address that the cluster has recorded for it (--verbose lists them), and start op-conductor. The state is valid.",
        ));
        steps.extend(only_if(
            "the hosts cannot get their old addresses back",
            recover_with_addresses(members, absent, place),
        ));
    } else {
        steps.extend(recover_with_addresses(members, absent, place));
    }
    let ids: Vec<String> = members
        .iter()
        .map(|member| member.ids().collect::<Vec<_>>().join(" or "))
        .collect();
    advice(
        format!(
            "The other servers cannot reach {} at the recorded address.",
            joined(&ids)
        ),
        steps,
    )
}

/// Returns the call that changes a member's address. For two members with one address, there is a
/// call for each of them.
pub(crate) fn change_address(member: &Unreached, place: Place<'_>) -> Vec<Step> {
    let Some(twin) = &member.twin else {
        let address = member.meant.as_deref().unwrap_or(NEW_ADDRESS);
        return vec![place.add(
            format!("On the leader, change the address of {}.", member.id),
            &member.id,
            address,
        )];
    };
    let mut steps = Vec::new();
    for (stays, moves) in [(&member.id, twin), (twin, &member.id)] {
        let call = place.add(
            format!("On the leader, change the address of {moves}."),
            moves,
            NEW_ADDRESS,
        );
        steps.extend(only_if(
            &format!("{stays} is at {}", member.address),
            [call],
        ));
    }
    steps
}

/// Returns the steps of a recovery that changes the addresses of `members`.
fn recover_with_addresses(members: &[Unreached], absent: &[String], place: Place<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    for member in members {
        if let Some(twin) = &member.twin {
            steps.push(step(format!(
                "If {} is the server at {}, use {twin} instead in the --set flag below.",
                member.id, member.address
            )));
        }
    }
    let stop = "Stop every op-conductor, because all servers must get the new addresses together.";
    steps.extend(renew(stop, place.recovery_head(), absent, place));
    steps
}

/// Returns the steps that give healthy servers new state. A plan from the checked servers alone
/// could lose entries of the `absent` ones, so it is only for when those are lost.
fn renew(stop: &str, head_source: RecoveryHead, absent: &[String], place: Place<'_>) -> Vec<Step> {
    let mut recovery = vec![step(stop)];
    recovery.extend(recover_from(&[], head_source, place).unwrap_or_default());
    if absent.is_empty() {
        return recovery;
    }
    let mut steps = vec![step(format!(
        "Copy the state of {} to this host, as directories or as the output of `recover collect`. Verify all servers together, and follow the steps in the output. A recovery needs the state of every server.",
        joined(absent)
    ))];
    steps.extend(place.if_lost(absent, || recovery));
    steps
}

/// Returns the steps for a stored head on which no leader would sequence.
pub(crate) fn give_head(
    stored: Option<u64>,
    may_catch_up: bool,
    absent: &[String],
    place: Place<'_>,
) -> WhatToDo {
    let stop = "Stop every op-conductor, so that a recovery can take the unsafe head from an execution client.";
    let recovery = renew(stop, RecoveryHead::ExecutionClient, absent, place);
    let Some(number) = stored else {
        return advice(
            "No unsafe head is stored, so op-conductor crashes at each snapshot.",
            recovery,
        );
    };
    if !may_catch_up {
        let leave = "Do not change the execution clients or wait for them. If the servers are running, `explain 'unsafe head mismatch'` describes a fix without a restart. Otherwise, continue with the next step.";
        let situation = format!(
            "The unsafe head in Raft is block {number}, but the chain has advanced, was rolled back or was reset without Raft."
        );
        return advice(situation, [step(leave)]).then(recovery);
    }
    let behind =
        format!("The unsafe head in Raft is block {number}, and an execution client is behind");
    let (situation, condition) = match place.report.blocks_for_clients() {
        Some((_, first)) => (
            format!(
                "{behind} on the same chain. The log has the missing blocks from block {first}, so no recovery is needed."
            ),
            "you want to roll the chain back (a reorg)",
        ),
        None => (
            format!("{behind}."),
            "the execution clients are on a different fork",
        ),
    };
    advice(situation, catch_up_clients(number, place)).then(only_if(condition, recovery))
}

/// Returns the steps that bring lagging execution clients to block `head`.
pub(crate) fn catch_up_clients(head: u64, place: Place<'_>) -> Vec<Step> {
    let Some((node, first)) = place.report.blocks_for_clients() else {
        return vec![step(format!(
            "Wait until the execution clients are at block {head} or its parent. If they do not get there, see `explain 'unsafe head mismatch'`."
        ))];
    };
    let replay = give_back(&place.of(&node.id), first, "OP-NODE");
    let condition =
        "no other sequencer is producing blocks for this chain, for example at another site";
    only_if(
        condition,
        [run(
            "On each host, replay the missing blocks. Replace OP-NODE with the RPC address of the local op-node.",
            replay,
        )],
    )
}

/// Returns the two ways out of a membership change that may have cost the quorum: start one of the
/// `awaited` voters, or take the entry at `index` back.
pub(crate) fn resolve_membership_change(
    index: Index,
    server: &Server,
    awaited: &[String],
    cut_from: &[String],
    place: Place<'_>,
) -> WhatToDo {
    let Server { id, address, .. } = server;
    let needed = if awaited.is_empty() {
        id.clone()
    } else {
        awaited.join(" or ")
    };
    let situation = format!(
        "The change that makes server {id} a voter at {address} may never have been committed, and no leader can be elected without {needed}."
    );
    let here: Vec<String> = place.nodes.iter().map(|node| node.id.clone()).collect();

    let mut take_back = vec![step(format!(
        "Stop op-conductor on {}, and keep the directories.",
        joined(&here)
    ))];
    if cut_from.is_empty() {
        take_back.extend(recover_from(&[], place.recovery_head(), place).unwrap_or_default());
    } else {
        for holder in cut_from {
            let command = format!(
                "op-conductor-init log cut --state-dir {} --after {} --allow {}",
                place.of(holder),
                index.0.saturating_sub(1),
                FindingId::CutMayLoseEntries.code()
            );
            take_back.push(run(
                format!(
                    "Remove entry {index} from the log of {holder}. No block is lost, because none follows that entry."
                ),
                command,
            ));
        }
        let start = format!(
            "Start op-conductor on {}. Check the address before you repeat the change.",
            joined(&here)
        );
        take_back.push(step(start).and_start(&here));
    }
    if awaited.is_empty() {
        return advice(situation, take_back);
    }
    let start = step(format!(
        "Start op-conductor on {needed} with --raft.bootstrap=false, and check that {id} listens at {address}."
    ));
    let start = only_if(
        &format!("{needed} is running, or can be started"),
        [start.and_start(awaited)],
    );
    let condition = format!(
        "the address is wrong, or {}",
        who(awaited, "is lost", "are lost")
    );
    advice(situation, start).then(only_if(&condition, take_back))
}

/// The command that plans a recovery from these inputs.
pub(crate) fn plan(inputs: &str, flags: &str) -> String {
    format!(
        "op-conductor-init recover plan {inputs} --output {}{flags}",
        free_plan()
    )
}

/// The command that generates the servers of this place. Their directories are made in it: one that was named alone is replaced alone.
pub(crate) fn generate(flags: &str, place: Place<'_>) -> String {
    let around = place
        .only()
        .map_or_else(|| place.word(), |node| path_word(parent(&node.path)));
    let only = if let ([_], [node]) = (place.dirs, place.nodes) {
        format!(" {}", flag_with_value("--only", &word(&node.id)))
    } else {
        String::new()
    };
    format!("op-conductor-init generate {flags}{only} --output-dir {around}")
}

/// For servers of which only some have the state of a recovery.
pub(crate) fn finish_recovery(
    recovered: &[String],
    others: &[String],
    place: Place<'_>,
) -> WhatToDo {
    let recovered = server_names(recovered);
    let others = server_names(others);
    let apply = format!(
        "op-conductor-init recover apply PLAN --state-dir {}",
        place.word()
    );
    let first = run(
        format!(
            "Stop every op-conductor, and apply the same plan to {others}. Replace PLAN with the plan file."
        ),
        apply,
    );
    let Trial { flags, allow, .. } = try_plan(place, place.recovery_head()).unwrap_or_default();
    let again = run(
        "Create a new plan, and apply it to all servers.",
        plan(&place.inputs(), &(flags + &allow)),
    );
    let situation = format!(
        "A recovery plan was applied to {recovered}, but not to {others}. It must be applied to all servers."
    );
    advice(
        situation,
        [
            vec![first],
            only_if(
                "`recover apply` refuses because a server has run since the plan was created",
                [again],
            ),
        ]
        .concat(),
    )
}

pub(crate) fn salvage(text: String, id: &str, saved: &str, place: Place<'_>) -> Step {
    run(
        text,
        format!(
            "op-conductor-init salvage --state-dir {} --output-dir {saved}",
            place.of(id)
        ),
    )
}

/// Returns the step after which op-conductor is running on these servers.
pub(crate) fn ensure_running(ids: &[String]) -> Step {
    step(format!(
        "Make sure that op-conductor is running on {}.",
        server_names(ids)
    ))
    .and_start(ids)
}

/// Returns the steps that make a server with an empty directory a member. An `address` that is not
/// known to work is replaced.
pub(crate) fn join(id: &str, address: &str, place: Place<'_>) -> [Step; 2] {
    let address = place
        .address_change(id)
        .map_or(address, NewAddress::as_argument);
    let start = step(format!(
        "Start op-conductor on server {id} with an empty directory and --raft.bootstrap=false."
    ));
    [
        start.and_start(&[id.to_owned()]),
        place.add(
            format!("On the leader, add server {id} to the cluster. Wait until that server has caught up."),
            id,
            address,
        ),
    ]
}

/// From what is left here to servers that run; none when nothing here can be recovered. Of `damaged` servers as much as can be read is
/// saved first.
pub(crate) fn recover_from(
    damaged: &[String],
    head_source: RecoveryHead,
    place: Place<'_>,
) -> Option<Vec<Step>> {
    let (file, saved) = (free_plan(), free_name(Path::new(""), "salvaged-state", ""));
    let Trial {
        flags,
        allow,
        leader,
        ids,
        removed,
        needs,
        is_untried,
    } = try_plan(place, head_source)?;
    let text = |id| {
        format!(
            "Salvage the readable data of server {id}. Continue even if `salvage` reports lost entries."
        )
    };
    let mut steps: Vec<Step> = damaged
        .iter()
        .map(|id| salvage(text(id), id, &saved, place))
        .collect();
    let mut text = "Create a recovery plan.".to_owned();
    if head_source == RecoveryHead::NewerThanSnapshot {
        text +=
            " Take the unsafe head from an execution client, because a snapshot can be hours old.";
    }
    if !allow.is_empty() {
        text += " Each --allow accepts a risk, which `explain ID` describes.";
    }
    if !removed.is_empty() {
        text += " --remove drops the members whose state is missing, so that the others can elect a leader.";
    }
    text.extend(
        needs.map(|needs| format!(" Expect the command to fail until this is fixed: {needs}.")),
    );
    let mut inputs = if damaged.is_empty() {
        place.inputs()
    } else {
        format!("{saved} {}", place.inputs())
    };
    // What `salvage` could read of a damaged directory, which is not here.
    let is_partial = |node: &&Node| {
        SalvageMark::read(&node.path).is_ok_and(|it| it.is_some_and(|it| !it.nothing_lost))
    };
    let salvaged: Vec<&str> = place
        .nodes
        .iter()
        .filter(is_partial)
        .map(|node| node.id.as_str())
        .collect();
    if !salvaged.is_empty() {
        inputs += " DAMAGED";
        text += &format!(
            " Replace DAMAGED with the directory from which {} was salvaged, because it may contain more entries. Omit it only if it no longer exists.",
            joined(&salvaged)
        );
    }
    // Without a head no plan can be tried.
    if !damaged.is_empty() || is_untried {
        text += " If more flags are needed, the output names them.";
    }
    steps.push(run(text, plan(&inputs, &(flags + &allow))));
    // One server's own directory takes the state of that alone.
    let (text, only) = match place.only().map(|node| &node.id) {
        None => (
            "Apply the plan to all servers, either on each host or to all local directories.",
            String::new(),
        ),
        Some(id) if ids == [id.clone()] => (
            "Apply the plan.",
            format!(" {}", flag_with_value("--only", &word(id))),
        ),
        Some(id) => {
            let id = if ids.is_empty() || ids.contains(id) {
                word(id)
            } else {
                "ID".to_owned()
            };
            (
                "Apply the plan on every host, with that host's server id after --only.",
                format!(" {}", flag_with_value("--only", &id)),
            )
        }
    };
    steps.push(run(
        text,
        format!(
            "op-conductor-init recover apply {file} --state-dir {}{only}",
            place.word()
        ),
    ));
    // What is saved can be the base, which isn't known before.
    let first = leader
        .filter(|_| damaged.is_empty())
        .map_or_else(String::new, |id| {
            format!(" Server {id} must be running for the first election.")
        });
    steps.push(
        step(format!(
            "Start every op-conductor with --raft.bootstrap=false.{first}"
        ))
        .and_start(&ids),
    );
    let add = |server: &Server| {
        let is_in = |it: &&Arc<Server>| it.id == server.id || !removed.contains(&it.id);
        let members = &Configuration {
            servers: place
                .members
                .servers
                .iter()
                .filter(is_in)
                .cloned()
                .collect(),
        };
        join(&server.id, &server.address, Place { members, ..place })
    };
    let mut again: Vec<Step> = removed
        .iter()
        .filter_map(|id| place.members.server(id))
        .flat_map(add)
        .collect();
    again
        .iter_mut()
        .take(1)
        .for_each(|step| step.text.insert_str(0, "Re-add the removed servers. "));
    Some([steps, again].concat())
}

/// The situation of a cluster that is to be recovered: `newest` has the newest log of the servers that are not `broken`.
pub(crate) fn newest_log(
    newest: &str,
    readable: &[String],
    broken: &[String],
    place: Place<'_>,
) -> String {
    let last = |id: &str| place.node(id).map(Node::last);
    let is_equal = |id: &&String| *id != newest && last(id) == last(newest) && !broken.contains(id);
    let mut ids: Vec<&str> = readable
        .iter()
        .filter(is_equal)
        .map(String::as_str)
        .chain([newest])
        .collect();
    ids.sort_unstable();
    who(&ids, "has the newest log", "have the newest log")
}
