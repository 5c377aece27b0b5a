//! A plan for people.

use std::path::Path;
use std::sync::Arc;

use crate::cli::findings::findings_text;
use crate::cli::output_file::free_plan;
use crate::cli::text::{narrow_table, or_dash, path_word, word, wrapped};
use crate::raft::{Configuration, Server};
use crate::recover::{Facts, History, Origin, PlanFile, Planned, PlannedHead, PlannedInput, PlannedServer};

/// The whole answer of `recover plan`.
pub(super) fn plan(planned: &Planned, output: Option<&Path>) -> String {
    let file = &planned.file;
    let header = ["SERVER", "FROM", "TERM", "LAST INDEX", "LAST TERM", "BLOCK", "COUNTS"];
    let inputs = narrow_table(&header, file.inputs.iter().map(input_row));
    let base = wrapped(&base(file)) + &wrapped(&file.coverage.sentence);
    let members = narrow_table(&["SERVER", "BEFORE", "AFTER"], member_rows(file));
    let PlannedHead { number, hash, form, source, .. } = &file.head;
    let head = wrapped(&format!("Head: block {number} {hash} ({form}), from {source}."));
    let snapshot = format!("{}-{}-0", file.term, file.index);
    let row = |it: &PlannedServer| vec![it.id.clone(), it.role.clone(), snapshot.clone(), it.entries.join(", ")];
    let servers = narrow_table(&["SERVER", "ROLE", "SNAPSHOT", "ENTRIES (INDEX/TERM)"], file.servers.iter().map(row));
    let findings = findings_text(&planned.findings);
    let steps = if planned.refused_by.is_empty() { steps(file, output) } else { String::new() };
    format!(
        "What is left, the highest last entry first:\n{inputs}\n{base}\nMembers:\n{members}\n{head}\nWhat each server starts from:\n{servers}\n{findings}{steps}"
    )
}

fn input_row(input: &PlannedInput) -> Vec<String> {
    let Facts { id, current_term, last, head, history, .. } = &input.facts;
    let from = match input.origin {
        Origin::Directory => "directory",
        Origin::Backup => "backup",
        Origin::Collected => "collected",
    };
    let counts = match &input.uncounted {
        Some(reason) => format!("no: {reason}"),
        None if *history == History::Recovered => "yes: recovered, and has not run".to_owned(),
        None => "yes".to_owned(),
    };
    let [index, term] = [last.map(|last| last.index.0), last.map(|last| last.term.0)].map(or_dash);
    let block = or_dash(head.as_ref().map(|head| head.number));
    vec![id.clone(), from.to_owned(), current_term.to_string(), index, term, block, counts]
}

fn base(file: &PlanFile) -> String {
    let base = &file.base;
    let why = match file.inputs.iter().find(|input| input.facts.rank() > Some((base.term, base.index))) {
        None => "No other server's log ends with a higher term, or with the same term and a higher index.".to_owned(),
        Some(PlannedInput { facts, uncounted, .. }) => {
            format!("{} ends higher, but isn't used: {}.", facts.id, uncounted.as_deref().unwrap_or("it never ran"))
        }
    };
    format!("Base: {}, which ends with entry {} of term {}. {why}", base.id, base.index, base.term)
}

fn find<'a>(list: &'a [Arc<Server>], id: &str) -> Option<&'a Arc<Server>> {
    list.iter().find(|server| server.id == id)
}

fn member_rows(file: &PlanFile) -> Vec<Vec<String>> {
    let words = |server: Option<&Arc<Server>>| or_dash(server.map(|it| format!("{} {}", it.address, it.suffrage)));
    let removed = file.members_before.iter().filter(|server| find(&file.members, &server.id).is_none());
    let row = |server: &Arc<Server>| {
        let (before, after) = (find(&file.members_before, &server.id), find(&file.members, &server.id));
        vec![server.id.clone(), words(before), if before == after { "the same".to_owned() } else { words(after) }]
    };
    file.members.iter().chain(removed).map(row).collect()
}

/// The steps for operators, in their order: each in words, and its commands below.
fn steps(file: &PlanFile, output: Option<&Path>) -> String {
    let plan = output.map_or_else(free_plan, path_word);
    let apply =
        |it: &Arc<Server>| format!("\nop-conductor-init recover apply {plan} --state-dir DIR --only {}", word(&it.id));
    let lost = " Destroy the state of the lost servers, or make sure that they can't reach any address of this plan. They may also still sequence: stop them.";
    let steps = [
        output.is_none().then(|| format!("Write the plan: the same command with --output {plan}.")),
        Some("Stop sequencing and every op-conductor first, and keep each stopped until its new directory is in place.".to_owned()),
        Some(format!("Never start an old directory again.{}", if file.coverage.covered { "" } else { lost })),
        absent(file),
        Some(clients(file)),
        Some("Apply the plan on each machine, for its own server. DIR is op-conductor's --raft.storage.dir. Replace all directories, or none:".to_owned() + &file.members.iter().map(apply).collect::<String>()),
        Some(format!("Check each machine:\nop-conductor-init verify DIR --expect {plan}")),
        Some(start(&file.leader, Configuration { servers: file.members.clone() }.voters().count())),
        (file.members.len() < file.members_before.len().min(3)).then(|| ADD_AGAIN.to_owned()),
    ];
    let numbered = (1..).zip(steps.into_iter().flatten()).map(|(number, step)| {
        let (text, commands) = step.split_at(step.find("\nop-conductor-init ").unwrap_or(step.len()));
        wrapped(&format!("{number}. {text}"))
            + &commands.lines().skip(1).map(|it| format!("     {it}\n")).collect::<String>()
    });
    "What to do, in this order:\n".to_owned() + &numbered.collect::<String>()
}

const ADD_AGAIN: &str = "Now add the others again: start each on an empty directory with --raft.bootstrap=false, and call conductor_addServerAsVoter with its id and address on the leader.";

/// Members that keep their place in the cluster, and of which nothing is left.
fn absent(file: &PlanFile) -> Option<String> {
    let is_absent =
        |id: &&str| find(&file.members_before, id).is_some() && file.inputs.iter().all(|it| it.facts.id != *id);
    let ids: Vec<&str> = file.members.iter().map(|server| server.id.as_str()).filter(is_absent).collect();
    let (names, list) = (ids.join(", "), word(&ids.join(",")));
    (!ids.is_empty()).then(|| {
        format!("Nothing of {names} is here. A member whose machine is gone needs a new one at its address. To go on without it, plan with --remove {list}.")
    })
}

fn clients(file: &PlanFile) -> String {
    let PlannedHead { number, hash, .. } = &file.head;
    let below = file.inputs.iter().find(|input| input.facts.id == file.base.id).and_then(|it| it.facts.head.as_ref());
    let is_lower = below.is_some_and(|stored| stored.number > *number);
    let roll_back = if is_lower { " Roll those back to it first that are ahead." } else { "" };
    format!(
        "Every execution client must be at block {number} ({hash}) or at its parent.{roll_back} If a client is ahead, op-conductor leads but never sequences."
    )
}

fn start(leader: &str, voters: usize) -> String {
    let when = match voters {
        1 => ". With one voter, op-conductor stops for good when its op-node loses its only peer: until there are three again, run op-node alone, without --conductor.enabled and --sequencer.stopped".to_owned(),
        _ => format!(", once {} of the {voters} voters run", voters / 2 + 1),
    };
    format!(
        "Start every op-conductor with --raft.bootstrap=false. {leader} leads first{when}. If it doesn't start, nobody leads: start it, or plan again from the recovered directories, for all, with another --initial-leader."
    )
}
