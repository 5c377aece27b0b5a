//! The text output of `recover plan`.

use std::path::Path;
use std::sync::Arc;

use crate::cli::render::findings::findings_text;
use crate::cli::render::next_steps::{Step, next_steps};
use crate::cli::render::output_file::free_plan;
use crate::cli::render::text::{filled, listed, narrow_table, or_dash, paragraph, path_word, word};
use crate::raft::{Server, Suffrage};
use crate::recover::{Origin, PlanFile, Planned, PlannedHead, PlannedInput};
use crate::report::{Finding, Severity, flag_with_value};

/// Renders the result, the inputs and the findings, and for an accepted plan also the new cluster
/// and the next steps.
pub(crate) fn plan(planned: &Planned, output: Option<&Path>) -> String {
    let file = &planned.file;
    let mut text = paragraph(&result_line(planned, output));
    text += &paragraph(&file.coverage.sentence);
    text += &paragraph(&source_line(file));
    text += "\n";
    text += &inputs_table(file);
    text += "\n";
    if !planned.refused_by.is_empty() {
        return text + &findings_text(&planned.findings);
    }
    let PlannedHead {
        number,
        hash,
        form,
        source,
        ..
    } = &file.head;
    text += &filled(
        "",
        2,
        &format!("Planned unsafe head: block {number} ({form}), from {source}"),
    );
    text += &format!("  {hash}\n\n");
    text += &members_table(file);
    text += "\n";
    text += &findings_text(&planned.findings);
    text + &next_steps(&plan_steps(file, output))
}

fn result_line(planned: &Planned, output: Option<&Path>) -> String {
    if !planned.refused_by.is_empty() {
        if planned.file.coverage.covered {
            return "REFUSED: the plan failed a safety check".to_owned();
        }
        return "REFUSED: blocks may be lost".to_owned();
    }
    let result = if planned.findings.iter().any(is_warning) {
        "WARNING"
    } else {
        "OK"
    };
    match output {
        Some(path) => format!("{result}: wrote the recovery plan to {}", path.display()),
        None => format!("{result}: the cluster can be recovered (preview, no plan was written)"),
    }
}

fn is_warning(finding: &Finding) -> bool {
    finding.severity >= Severity::Warning
}

/// Names the source server and the missing members, and explains if a more recent log was passed
/// over.
fn source_line(file: &PlanFile) -> String {
    let source = &file.base;
    let mut line = format!(
        "Source: {} (last index {} in term {}).",
        source.id, source.index, source.term
    );
    let missing = missing_members(file, &file.members_before);
    if !missing.is_empty() {
        line += &format!(" Missing: {}.", listed(&missing));
    }
    if let Some(newer) = file
        .inputs
        .iter()
        .find(|input| input.facts.rank() > Some((source.term, source.index)))
    {
        let reason = newer
            .uncounted
            .as_deref()
            .unwrap_or("the state has never been used");
        line += &format!(
            " Server {} has a more recent log, which is not used ({reason}).",
            newer.facts.id
        );
    }
    line
}

/// Returns the ids of those of `members` that were in the old cluster and have no input.
fn missing_members<'a>(file: &PlanFile, members: &'a [Arc<Server>]) -> Vec<&'a str> {
    members
        .iter()
        .map(|server| server.id.as_str())
        .filter(|id| find(&file.members_before, id).is_some())
        .filter(|id| file.inputs.iter().all(|input| input.facts.id != *id))
        .collect()
}

fn inputs_table(file: &PlanFile) -> String {
    let header = [
        "SERVER",
        "INPUT",
        "TERM",
        "LAST INDEX",
        "LAST TERM",
        "UNSAFE HEAD",
        "USABLE",
    ];
    narrow_table(&header, file.inputs.iter().map(input_row))
}

fn input_row(input: &PlannedInput) -> Vec<String> {
    let facts = &input.facts;
    let origin = match input.origin {
        Origin::Directory => "directory",
        Origin::Backup => "backup",
        Origin::Collected => "collected",
    };
    let usable = match &input.uncounted {
        Some(reason) => format!("no ({reason})"),
        None => "yes".to_owned(),
    };
    vec![
        facts.id.clone(),
        origin.to_owned(),
        facts.current_term.to_string(),
        or_dash(facts.last.map(|last| last.index)),
        or_dash(facts.last.map(|last| last.term)),
        or_dash(facts.head.as_ref().map(|head| head.number)),
        usable,
    ]
}

fn find<'a>(servers: &'a [Arc<Server>], id: &str) -> Option<&'a Arc<Server>> {
    servers.iter().find(|server| server.id == id)
}

fn members_table(file: &PlanFile) -> String {
    let mut rows = Vec::new();
    for server in &file.members {
        let role = if server.id == file.leader {
            "initial leader"
        } else if server.suffrage == Suffrage::Voter {
            "follower"
        } else {
            "nonvoter"
        };
        let change = match find(&file.members_before, &server.id) {
            None => "added".to_owned(),
            Some(before) if before == server => "none".to_owned(),
            Some(before) => format!(
                "was {} at {}",
                before.suffrage.to_string().to_lowercase(),
                before.address
            ),
        };
        rows.push(vec![
            server.id.clone(),
            role.to_owned(),
            server.address.clone(),
            change,
        ]);
    }
    for server in file
        .members_before
        .iter()
        .filter(|server| find(&file.members, &server.id).is_none())
    {
        rows.push(vec![
            server.id.clone(),
            "-".to_owned(),
            server.address.clone(),
            "removed".to_owned(),
        ]);
    }
    narrow_table(&["MEMBER", "ROLE", "ADDRESS", "CHANGE"], rows)
}

fn plan_steps(file: &PlanFile, output: Option<&Path>) -> Vec<Step> {
    let plan_path = output.map_or_else(free_plan, path_word);
    let mut steps = Vec::new();
    if output.is_none() {
        steps.push(Step::new(format!(
            "To write the plan, run this command again with --output {plan_path}."
        )));
    }
    steps.push(Step::new(
        "Stop sequencing and stop every op-conductor. Never start a server on its old state again.",
    ));
    if !file.coverage.covered {
        steps.push(Step::new(
            "Stop the sequencers of the lost servers. Wipe those servers, or isolate them from every address in this plan.",
        ));
    }
    let missing = missing_members(file, &file.members);
    if !missing.is_empty() {
        steps.push(Step::new(format!(
            "Provide a host for each member that has no state ({}). To continue without those members, plan again with {}.",
            missing.join(", "),
            flag_with_value("--remove", &word(&missing.join(",")))
        )));
    }
    steps.push(execution_client_step(file));

    let mut apply =
        Step::new("Apply the plan on every host. DIR is op-conductor's --raft.storage.dir.");
    for server in &file.members {
        let only = flag_with_value("--only", &word(&server.id));
        apply = apply.with_command(format!(
            "op-conductor-init recover apply {plan_path} --state-dir DIR {only}"
        ));
    }
    steps.push(apply);
    steps.push(
        Step::new("Check the state on every host.")
            .with_command(format!("op-conductor-init verify DIR --expect {plan_path}")),
    );
    steps.push(start_step(file));
    if file.members.len() < file.members_before.len().min(3) {
        steps.push(Step::new(
            "Re-add the other servers. Start each on an empty directory with --raft.bootstrap=false, then call conductor_addServerAsVoter on the leader.",
        ));
    }
    steps
}

fn execution_client_step(file: &PlanFile) -> Step {
    let number = file.head.number;
    let source = file
        .inputs
        .iter()
        .find(|input| input.facts.id == file.base.id);
    let stored_head = source.and_then(|input| input.facts.head.as_ref());
    let consequence = if stored_head.is_some_and(|stored| stored.number > number) {
        "Roll back any client that is ahead."
    } else {
        "If a client is ahead, its op-conductor cannot sequence."
    };
    Step::new(format!(
        "Check that every execution client is at block {number} or at its parent. {consequence}"
    ))
}

fn start_step(file: &PlanFile) -> Step {
    let leader = &file.leader;
    let mut instruction = format!(
        "Start every op-conductor with --raft.bootstrap=false. Server {leader} must be running for the first election. If {leader} cannot start, plan again from the recovered directories with another --initial-leader."
    );
    if file
        .members
        .iter()
        .filter(|server| server.suffrage == Suffrage::Voter)
        .count()
        == 1
    {
        instruction += " A single op-conductor stops permanently when its op-node loses its only peer. Until there are three servers again, run op-node without --conductor.enabled and --sequencer.stopped.";
    }
    Step::new(instruction)
}
