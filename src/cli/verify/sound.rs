//! Steps where the state is sound: what to know before a start, the order of it, and what keeps op-conductor from it.

use std::path::Path;

use super::place::{Place, who};
use super::recovery::plan;
use super::rejoin::unseen_steps;
use super::steps::{Step, WhatToDo, advice, only_if, run, step};
use super::trial::{changes, lost, try_plan};
use crate::backup::list;
use crate::cli::shell::plan_command;
use crate::cli::text::{bytes, listed, path_word, word};
use crate::durable::parent;
use crate::report::{Finding, FindingId, Severity, one_line};
use crate::state::Node;
use crate::state::dir::is_backup;
use crate::verify::{Lead, Newest, Unseen, owner_of, replaced_state};

/// The situation where nothing was found. Disks that were all rolled back together look as sound as others.
pub(super) fn nothing(newest: Option<&Newest>, unseen: &Unseen, place: Place<'_>) -> WhatToDo {
    let (outlook, mut steps) = (&place.report.outlook, unseen_steps(unseen, &[], place));
    let situation = match (newest, &outlook.lead) {
        (None, Lead::Elsewhere(ids))
            if let Some(first) = outlook.one_lost.first.as_ref().or(ids.first()).filter(|_| !outlook.is_of_one) =>
        {
            let text = format!(
                "Start {first} too: it leads first, and before that nobody else can. If {first} is lost, generate all servers again with another --initial-leader."
            );
            return advice(format!("nothing, if {first} starts too."), [step(text)]);
        }
        (None, _) => "nothing. No server has run on this state yet.".to_owned(),
        (Some(Newest { block: Some(block), .. }), _) if place.known.has_clients => {
            format!("nothing: block {block} fits the execution client.")
        }
        (Some(Newest { index, appended_at, block, .. }), _) => {
            let time = appended_at.map_or_else(String::new, |time| format!(", stored at {time:.0},"));
            let last = block.map_or_else(|| format!("entry {index}"), |block| format!("block {block}"));
            let ask = "With --execution-rpc URL, this call asks an execution client whether it is.";
            steps.extend(steps.is_empty().then(|| step(ask)));
            format!("nothing, if {last}{time} is the newest that you know of.")
        }
    };
    advice(situation, steps)
}

/// The order of a start: `first` are the servers to start before the `rest`. `may_lead`: one that wasn't looked at.
pub(super) fn in_order(first: &[String], rest: &[String], may_lead: bool, place: Place<'_>) -> Vec<Step> {
    // Logs that end with one entry are one log.
    let last = |id: &String| place.node(id).map(Node::last);
    let complete: Vec<&str> = first.iter().filter(|id| last(id) == last(&first[0])).map(String::as_str).collect();
    let (has, it) =
        if let [one] = complete[..] { (format!("{one} has"), "it") } else { ("they have".to_owned(), "them") };
    let (begin, leader) = (if may_lead { "If no server leads, start" } else { "Start" }, complete.join(" or "));
    let text = format!(
        "{begin} {} first, and wait until {leader} leads: only {has} all entries, and the others could elect a leader without {it}.",
        listed(first)
    );
    let steps = [(text, first), (format!("Then start {}.", listed(rest)), rest)];
    steps.into_iter().filter(|(_, ids)| !ids.is_empty()).map(|(text, ids)| step(text).and_start(ids)).collect()
}

/// For a single server on its machine, where nothing is wrong.
pub(super) fn alone(id: &str, others: &[String], has_warnings: bool, place: Place<'_>) -> WhatToDo {
    let read = has_warnings.then(|| step("Read the warnings."));
    let first = place.report.outlook.one_lost.first.as_ref().filter(|first| *first != id);
    let start = first.map(|first| step(format!("Start {first} if it doesn't run: nobody leads before that.")));
    // Its entries are above those of servers that have run, and would take theirs away.
    let never_ran = place.nodes.iter().find(|node| node.is_planned()).map(|node| {
        let made = if node.is_recovered() { "the same plan" } else { "the same `generate`" };
        step(format!("Start it only if all members have state of {made}, or got it from the leader since."))
    });
    let lost = if never_ran.is_some() || others.is_empty() { Vec::new() } else { plan_from_here(others, place) };
    let ask =
        run("Whether its last block is the newest, an execution client knows.", place.verify(" --execution-rpc URL"));
    let ask = (has_warnings || lost.is_empty()).then_some(ask);
    let situation = match (place.has(id, FindingId::NewerStateReplaced), first) {
        (true, _) => format!("{} is sound, but read the warnings before it starts.", one_line(id)),
        (_, Some(first)) => format!("{} is sound, and has heard from no leader: it waits for {first}.", one_line(id)),
        _ => format!("nothing: {} is sound.", one_line(id)),
    };
    advice(situation, read.into_iter().chain(of_warnings(place)).chain(start).chain(never_ran).chain(ask).chain(lost))
}

/// Returns the step that plans a recovery from the checked servers, for when the `others` are lost.
pub(super) fn plan_from_here(others: &[String], place: Place<'_>) -> Vec<Step> {
    place.if_lost(others, || {
        let command = match backup_directory_with(others, place) {
            Some(directory) => plan_command(&[directory]),
            None => plan(&place.inputs(), &flags_of_plan(place)),
        };
        vec![run("Recover the cluster, then add the others again.", command)]
    })
}

/// Returns the directory around a checked backup, if it also has a backup of one of the `others`.
fn backup_directory_with<'a>(others: &[String], place: Place<'a>) -> Option<&'a Path> {
    let backups = place.dirs.iter().filter(|path| is_backup(path) || path.is_file());
    backups.map(|backup| parent(backup)).find(|directory| {
        let listed = list(directory).unwrap_or_default();
        listed.iter().flat_map(|backup| &backup.nodes).any(|server| others.contains(&server.id))
    })
}

/// Returns the flags that a plan from the checked servers needs, without any `--allow`.
fn flags_of_plan(place: Place<'_>) -> String {
    // Trying a plan reads all state again. That is unnecessary for a voter with a head in its log.
    let has_usable_voter =
        place.nodes.iter().any(|node| node.candidacy().will && node.head.is_some_and(|stored| !stored.in_snapshot));
    if has_usable_voter {
        return changes(&lost(&place.members.servers, place), place).1;
    }
    try_plan(place, place.recovery_head()).unwrap_or_default().flags
}

/// The way back to newer state that was replaced, and to room on a volume that is full of free pages.
pub(super) fn of_warnings(place: Place<'_>) -> Vec<Step> {
    let back = |node: &Node| {
        let (head, path) = replaced_state(node).filter(|_| place.has(&node.id, FindingId::NewerStateReplaced))?;
        let command = format!("{} && mv {} {}", place.move_away(&node.id), path_word(&path), place.of(&node.id));
        Some(run(format!("Stop {}, and put its state with block {} back.", one_line(&node.id), head.number), command))
    };
    let is_full = place.report.findings.iter().any(|it| it.is(FindingId::VolumeFullOrReadOnly));
    let shrink = |node: &Node| {
        let (store, id, dir) = (&node.log_store, &node.id, place.of(&node.id));
        let used = store.free_pages.map(|_| store.used_len())?;
        let len = store.file_len.filter(|len| is_full && *len > used.saturating_mul(2).max(1 << 20))?;
        let (len, used) = (bytes(len), bytes(used));
        let text = format!(
            "raft-log.db of {id} has {len}, of which {used} are used. Stop {id}, and make it small on another disk."
        );
        let copy = format!("cp OTHER-DISK/{}/raft-log.db {dir}", word(id));
        Some(run(text, format!("op-conductor-init compact --state-dir {dir} --output-dir OTHER-DISK && {copy}")))
    };
    let back = only_if("this was not on purpose", place.nodes.iter().filter_map(back));
    place.nodes.iter().filter_map(shrink).chain(back).collect()
}

/// Returns the steps for servers that start, but cannot append or cannot sequence.
pub(super) fn restore_fault_tolerance(place: Place<'_>) -> Vec<Step> {
    let outlook = &place.report.outlook;
    let mut steps = Vec::new();
    for node in place.nodes.iter().filter(|node| outlook.capabilities.cannot_append(&node.id)) {
        steps.push(step(format!(
            "{} cannot append entries, so it does not count towards the quorum. Remove it from the cluster and re-add it with an empty directory.",
            one_line(&node.id)
        )));
    }
    let mismatches: Vec<&Finding> = place
        .report
        .findings
        .iter()
        .filter(|finding| finding.is(FindingId::ExecutionClientMismatch) && finding.severity == Severity::Warning)
        .collect();
    if !mismatches.is_empty() {
        let servers: Vec<&str> = mismatches.iter().filter_map(|finding| finding.place.node.as_deref()).collect();
        let subject = if servers.len() == mismatches.len() {
            listed(&servers)
        } else {
            "A server whose execution client is at another block".to_owned()
        };
        steps.push(step(format!(
            "{subject} cannot sequence, and the fault tolerance is {}. If an execution client is behind, search its log for INVALID, which means that it rejects the leader's blocks.",
            outlook.one_lost.spare
        )));
    }
    steps
}

/// Returns the step for a server beside which `leftovers` may be copies from a cloned disk.
pub(super) fn check_running_cluster(server: &str, leftovers: &[String], place: Place<'_>) -> WhatToDo {
    let situation = format!(
        "INCOMPLETE: {} of {} servers checked. {} far behind {}, and may be a leftover copy.",
        place.nodes.len(),
        place.members.servers.len(),
        who(leftovers, "is", "are"),
        one_line(server)
    );
    let text = format!("On the host of {}, check whether the cluster is producing blocks.", one_line(server));
    advice(situation, [run(text, "op-conductor-init status")])
}

/// Corrects the owner and the mode of the files that op-conductor can't open.
pub(super) fn own_files(place: Place<'_>) -> Vec<Step> {
    let give = |node: &Node| {
        let is_closed = |it: &Finding| it.is(FindingId::FilesNotAccessible) && it.severity == Severity::Error;
        place.report.findings.iter().find(|it| is_closed(it) && it.place.node.as_ref() == Some(&node.id))?;
        let (owner, dir) = (place.known.user.cloned().or_else(|| owner_of(node))?.owner(), place.of(&node.id));
        let text = format!("Give the files of {} to {owner}, or to whom op-conductor runs as.", one_line(&node.id));
        Some(run(text, format!("chown -R {owner} {dir} && chmod -R u+rwX {dir}")))
    };
    let steps: Vec<Step> = place.nodes.iter().filter_map(give).collect();
    if steps.is_empty() { vec![step("Do what the findings say.")] } else { steps }
}

/// For members whose directories have no state.
pub(super) fn mount(servers: &[String], place: Place<'_>) -> WhatToDo {
    let text = format!("Mount what is missing of {}. Don't start op-conductor there before.", listed(servers));
    let away = |id: &String| match place.node(id) {
        Some(_) => vec![step(format!("If that of {id} is lost, remove the link to it."))],
        None => {
            let remove = run("Move what is here away.", place.move_away(id));
            only_if(&format!("{id} runs on another machine, or its disk is lost"), [remove])
        }
    };
    let steps = [step(text)].into_iter().chain(servers.iter().flat_map(away)).chain([place.look_again()]);
    advice(format!("{} no state here: is a volume not mounted?", who(servers, "has", "have")), steps)
}
