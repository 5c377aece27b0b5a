//! Steps where the state is sound: what to know before a start, the order of it, and what keeps op-conductor from it.

use std::path::Path;

use super::place::{Place, joined, who};
use super::recovery::plan;
use super::rejoin::unseen_steps;
use super::steps::{Step, WhatToDo, advice, only_if, run, step};
use super::trial::{changes, lost, try_plan};
use crate::backup::list;
use crate::cli::render::shell::plan_command;
use crate::cli::render::text::{bytes, path_word, word};
use crate::durable::parent;
use crate::report::{Finding, FindingId, Severity, one_line};
use crate::state::Node;
use crate::state::dir::is_backup;
use crate::verify::{Lead, Newest, Unseen, owner_of, replaced_state};

/// Returns the advice for state without findings. Disks that were all rolled back together also have none.
pub(crate) fn nothing(newest: Option<&Newest>, unseen: &Unseen, place: Place<'_>) -> WhatToDo {
    let outlook = &place.report.outlook;
    let mut steps = unseen_steps(unseen, &[], place);
    let situation = match (newest, &outlook.lead) {
        (None, Lead::Elsewhere(ids))
            if !outlook.is_of_one
                && let Some(first) = outlook.one_lost.first.as_ref().or(ids.first()) =>
        {
            let text = format!(
                "Start op-conductor on {first} too. If the state of {first} is lost, generate the state of all servers again with another --initial-leader."
            );
            return advice(
                format!("The first election requires server {first}, which was not checked."),
                [step(text)],
            );
        }
        (None, _) => "The checked state is valid, and has not been used yet.".to_owned(),
        (
            Some(Newest {
                block: Some(block), ..
            }),
            _,
        ) if place.known.has_clients => {
            format!(
                "The checked state is valid, and its unsafe head (block {block}) matches the execution client."
            )
        }
        (
            Some(Newest {
                index,
                appended_at,
                block,
                ..
            }),
            _,
        ) => {
            let time =
                appended_at.map_or_else(String::new, |time| format!(", stored at {time:.0}"));
            let last = block.map_or_else(
                || format!("entry {index}"),
                |block| format!("block {block}"),
            );
            if steps.is_empty() {
                let text = "To check that the state is not outdated, run `verify` with --execution-rpc URL.";
                steps.push(step(text).optional());
            }
            format!("The checked state is valid, and ends at {last}{time}.")
        }
    };
    advice(situation, steps)
}

/// Returns the steps that start the servers `first` before the `rest`. If `may_lead`, an unchecked server may be the leader.
pub(crate) fn in_order(
    first: &[String],
    rest: &[String],
    may_lead: bool,
    place: Place<'_>,
) -> Vec<Step> {
    let mut steps = Vec::new();
    if let Some(newest) = first.first() {
        // Logs that end with the same entry are equal.
        let last_entry = place.node(newest).map(Node::last);
        let complete: Vec<&str> = first
            .iter()
            .filter(|id| place.node(id).map(Node::last) == last_entry)
            .map(String::as_str)
            .collect();
        let start = if may_lead {
            "If the cluster has no leader, start"
        } else {
            "Start"
        };
        let text = format!(
            "{start} op-conductor on {} first, and wait until {} is the leader. Only {} all entries, so another leader could lose committed entries.",
            joined(first),
            complete.join(" or "),
            who(&complete, "has", "have")
        );
        steps.push(step(text).and_start(first));
    }
    if !rest.is_empty() {
        steps.push(step(format!("Then start op-conductor on {}.", joined(rest))).and_start(rest));
    }
    steps
}

/// Returns the advice for a single server without errors.
pub(crate) fn alone(id: &str, others: &[String], has_warnings: bool, place: Place<'_>) -> WhatToDo {
    let mut steps = Vec::new();
    if has_warnings {
        steps.push(read_warnings());
    }
    steps.extend(of_warnings(place));
    let first = place
        .report
        .outlook
        .one_lost
        .first
        .as_ref()
        .filter(|first| *first != id);
    if let Some(first) = first {
        steps.push(
            step(format!(
                "Start op-conductor on server {first}, because the first election requires it."
            ))
            .optional(),
        );
    }
    let name = one_line(id);
    // The entries of unused state have higher terms than those of a running cluster, and would replace them.
    let unused = place.nodes.iter().find(|node| node.is_planned());
    if let Some(node) = unused {
        let origin = if node.is_recovered() {
            "recovery plan"
        } else {
            "`generate` command"
        };
        let text = format!(
            "Start {name} only if all other members began from the same {origin}, or joined that cluster later."
        );
        steps.push(step(text).optional());
    }
    let recovery = if unused.is_some() || others.is_empty() {
        Vec::new()
    } else {
        plan_from_here(others, place)
    };
    if has_warnings || recovery.is_empty() {
        let text = "To check that the state is not outdated, compare it with an execution client.";
        steps.push(run(text, place.verify(" --execution-rpc URL")).optional());
    }
    steps.extend(recovery.into_iter().map(Step::optional));

    let situation = if place.has(id, FindingId::NewerStateReplaced) {
        format!("The state of {name} is valid, but it has replaced newer state.")
    } else if let Some(first) = first {
        format!("The state of {name} is valid. The server waits for the initial leader, {first}.")
    } else {
        format!("The state of {name} is valid.")
    };
    advice(situation, steps)
}

/// Returns the step that refers to the warnings. The default text omits it, because it shows the warnings themselves.
pub(crate) fn read_warnings() -> Step {
    step("Read the warnings.").optional()
}

/// Returns the step that plans a recovery from the checked servers, for when the `others` are lost.
pub(crate) fn plan_from_here(others: &[String], place: Place<'_>) -> Vec<Step> {
    place.if_lost(others, || {
        let command = match backup_directory_with(others, place) {
            Some(directory) => plan_command(&[directory]),
            None => plan(&place.inputs(), &flags_of_plan(place)),
        };
        vec![run(
            "Create a recovery plan. After the recovery, re-add the lost servers.",
            command,
        )]
    })
}

/// Returns the directory around a checked backup, if it also has a backup of one of the `others`.
fn backup_directory_with<'a>(others: &[String], place: Place<'a>) -> Option<&'a Path> {
    let backups = place
        .dirs
        .iter()
        .filter(|path| is_backup(path) || path.is_file());
    backups.map(|backup| parent(backup)).find(|directory| {
        let listed = list(directory).unwrap_or_default();
        listed
            .iter()
            .flat_map(|backup| &backup.nodes)
            .any(|server| others.contains(&server.id))
    })
}

/// Returns the flags that a plan from the checked servers needs, without any `--allow`.
fn flags_of_plan(place: Place<'_>) -> String {
    // Trying a plan reads all state again. That is unnecessary for a voter with a head in its log.
    let has_usable_voter = place
        .nodes
        .iter()
        .any(|node| node.candidacy().will && node.head.is_some_and(|stored| !stored.in_snapshot));
    if has_usable_voter {
        return changes(&lost(&place.members.servers, place), place).1;
    }
    try_plan(place, place.recovery_head())
        .unwrap_or_default()
        .flags
}

/// The way back to newer state that was replaced, and to room on a volume that is full of free pages.
pub(crate) fn of_warnings(place: Place<'_>) -> Vec<Step> {
    let back = |node: &Node| {
        let (head, path) =
            replaced_state(node).filter(|_| place.has(&node.id, FindingId::NewerStateReplaced))?;
        let command = format!(
            "{} && mv {} {}",
            place.move_away(&node.id),
            path_word(&path),
            place.of(&node.id)
        );
        Some(run(
            format!(
                "Stop op-conductor on {}, and restore its previous state, which has block {}.",
                one_line(&node.id),
                head.number
            ),
            command,
        ))
    };
    let is_full = place
        .report
        .findings
        .iter()
        .any(|it| it.is(FindingId::VolumeFullOrReadOnly));
    let shrink = |node: &Node| {
        let (store, id, dir) = (&node.log_store, &node.id, place.of(&node.id));
        let used = store.free_pages.map(|_| store.used_len())?;
        let len = store
            .file_len
            .filter(|len| is_full && *len > used.saturating_mul(2).max(1 << 20))?;
        let (len, used) = (bytes(len), bytes(used));
        let text = format!(
            "Stop op-conductor on {id}, and compact its raft-log.db, which uses only {used} of its {len}. Replace OTHER-DISK with a directory on another volume."
        );
        let copy = format!("cp OTHER-DISK/{}/raft-log.db {dir}", word(id));
        Some(run(
            text,
            format!(
                "op-conductor-init compact --state-dir {dir} --output-dir OTHER-DISK && {copy}"
            ),
        ))
    };
    let back = only_if(
        "the newer state was replaced by mistake",
        place.nodes.iter().filter_map(back),
    );
    place.nodes.iter().filter_map(shrink).chain(back).collect()
}

/// Returns the steps for servers that start, but cannot append or cannot sequence.
pub(crate) fn restore_fault_tolerance(place: Place<'_>) -> Vec<Step> {
    let outlook = &place.report.outlook;
    let mut steps = Vec::new();
    for node in place
        .nodes
        .iter()
        .filter(|node| outlook.capabilities.cannot_append(&node.id))
    {
        steps.push(step(format!(
            "Remove {} from the cluster, and re-add it with an empty directory. The server cannot append entries, so it does not count towards the quorum.",
            one_line(&node.id)
        )));
    }
    let mismatches: Vec<&Finding> = place
        .report
        .findings
        .iter()
        .filter(|finding| {
            finding.is(FindingId::ExecutionClientMismatch) && finding.severity == Severity::Warning
        })
        .collect();
    if !mismatches.is_empty() {
        let servers: Vec<&str> = mismatches
            .iter()
            .filter_map(|finding| finding.place.node.as_deref())
            .collect();
        let subject = if servers.len() == mismatches.len() {
            joined(&servers)
        } else {
            "A server whose execution client is at another block".to_owned()
        };
        steps.push(step(format!(
            "If an execution client is behind, search its log for INVALID, which means that it rejects the leader's blocks. {subject} cannot sequence, so the fault tolerance is {}.",
            outlook.one_lost.spare
        )));
    }
    steps
}

/// Returns the step for a server beside which `leftovers` may be copies from a cloned disk.
pub(crate) fn check_running_cluster(server: &str, leftovers: &[String]) -> WhatToDo {
    let situation = format!(
        "{} far behind {}, and may be left over from a cloned disk.",
        who(leftovers, "is", "are"),
        one_line(server)
    );
    let text = format!(
        "On the host of {}, check whether the cluster is producing blocks.",
        one_line(server)
    );
    advice(situation, [run(text, "op-conductor-init status")])
}

/// Corrects the owner and the mode of the files that op-conductor can't open.
pub(crate) fn own_files(place: Place<'_>) -> Vec<Step> {
    let give = |node: &Node| {
        let is_closed =
            |it: &Finding| it.is(FindingId::FilesNotAccessible) && it.severity == Severity::Error;
        place
            .report
            .findings
            .iter()
            .find(|it| is_closed(it) && it.place.node.as_ref() == Some(&node.id))?;
        let (owner, dir) = (
            place
                .known
                .user
                .cloned()
                .or_else(|| owner_of(node))?
                .owner(),
            place.of(&node.id),
        );
        let text = format!(
            "Make the user that runs op-conductor the owner of the files of {}. The command assumes {owner}.",
            one_line(&node.id)
        );
        Some(run(
            text,
            format!("chown -R {owner} {dir} && chmod -R u+rwX {dir}"),
        ))
    };
    let steps: Vec<Step> = place.nodes.iter().filter_map(give).collect();
    if steps.is_empty() {
        vec![step("Apply the fix of each error above.")]
    } else {
        steps
    }
}

/// For members whose directories have no state.
pub(crate) fn mount(servers: &[String], place: Place<'_>) -> WhatToDo {
    let text = format!(
        "Mount the volume of {} before you start op-conductor there.",
        joined(servers)
    );
    let away = |id: &String| match place.node(id) {
        Some(_) => vec![step(format!(
            "If the volume of {id} is lost, remove the symbolic link that points to it."
        ))],
        None => {
            let remove = run(
                format!("Move the local directory of {id} aside."),
                place.move_away(id),
            );
            only_if(
                &format!("{id} runs on another host, or its disk is lost"),
                [remove],
            )
        }
    };
    let steps = [step(text)]
        .into_iter()
        .chain(servers.iter().flat_map(away))
        .chain([place.look_again()]);
    advice(
        format!(
            "No state was found for {}. A volume may not be mounted.",
            joined(servers)
        ),
        steps,
    )
}
