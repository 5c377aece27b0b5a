//! The text output of `recover plan`.

use std::path::Path;
use std::sync::Arc;

use super::next_steps::plan_steps;
use crate::cli::render::findings::findings_text;
use crate::cli::render::next_steps::next_steps;
use crate::cli::render::text::{
    ResultWord, name_list, narrow_table, or_dash, paragraph, result_line, wrap,
};
use crate::raft::{Server, Suffrage};
use crate::recover::{
    ClientFit, Input, ObservedClient, Origin, PlanFile, PlanOutcome, PlannedHead, PlannedInput,
};
use crate::report::Severity;

/// Renders the result, the inputs and the findings, and for an accepted plan also the new cluster
/// and the next steps.
pub(super) fn render(
    planned: &PlanOutcome,
    inputs: &[Input],
    clients: &[(ObservedClient, ClientFit)],
    output: Option<&Path>,
) -> String {
    let file = &planned.file;
    let mut text = headline(planned, output);
    text += &paragraph(&file.coverage.sentence);
    text += &paragraph(&source_line(file));
    text += &format!("\n{}\n", inputs_table(file, inputs));
    if !clients.is_empty() {
        let header = ["SERVER", "CLIENT", "LATEST BLOCK", "STATUS"];
        text += &format!(
            "{}\n",
            narrow_table(&header, clients.iter().map(client_row))
        );
    }
    text += &format!("{}\n", head_text(&file.head));
    if !planned.refused_by.is_empty() {
        return text + &findings_text(&planned.findings);
    }

    text += &format!("{}\n", members_table(file));
    text += &findings_text(&planned.findings);
    text + &next_steps(&plan_steps(file, clients, output))
}

/// Renders the first line, which states whether the plan was refused, written or only previewed.
fn headline(planned: &PlanOutcome, output: Option<&Path>) -> String {
    if !planned.refused_by.is_empty() {
        let reason = if planned.file.coverage.covered {
            "the plan failed a safety check"
        } else {
            "blocks may be lost"
        };
        return result_line(ResultWord::Refused, reason);
    }

    let has_warnings = planned
        .findings
        .iter()
        .any(|finding| finding.severity >= Severity::Warning);
    let result_word = if has_warnings {
        ResultWord::Warning
    } else {
        ResultWord::Ok
    };
    let summary = match output {
        Some(path) => format!("wrote the recovery plan to {}", path.display()),
        None => "the cluster can be recovered (preview, no plan was written)".to_owned(),
    };
    result_line(result_word, &summary)
}

/// Names the source server and the missing members, and explains if a more recent log was passed
/// over.
fn source_line(file: &PlanFile) -> String {
    let source = file.source_server();
    let mut line = format!(
        "Source: {} (last index {} in term {}).",
        source.id, source.index, source.term
    );
    let missing = file.missing_members(&file.members_before);
    if !missing.is_empty() {
        line += &format!(" Missing: {}.", name_list(&missing));
    }
    if let Some(newer) = file
        .inputs
        .iter()
        .find(|input| input.facts.last_log_id() > Some((source.term, source.index)))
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

/// Renders the planned unsafe head and its origin.
fn head_text(head: &PlannedHead) -> String {
    let description = format!(
        "Planned unsafe head: block {} ({}), from {}",
        head.number, head.form, head.source
    );
    format!("{}  {}\n", wrap("", 2, &description), head.hash)
}

fn inputs_table(file: &PlanFile, inputs: &[Input]) -> String {
    let header = [
        "SERVER",
        "INPUT",
        "TERM",
        "LAST INDEX",
        "LAST TERM",
        "UNSAFE HEAD",
        "USABLE",
    ];
    let rows = file.inputs.iter().map(|input| input_row(input, inputs));
    narrow_table(&header, rows)
}

fn input_row(input: &PlannedInput, inputs: &[Input]) -> Vec<String> {
    let facts = &input.facts;
    // The format of a plan has one origin for all kinds of copies.
    let read = inputs
        .iter()
        .find(|read| read.facts.id == facts.id && read.path.to_string_lossy() == input.path);
    let origin = match (input.origin, read) {
        (Origin::Directory, _) => "directory".to_owned(),
        (Origin::Backup, Some(read)) => read.state_origin.to_string(),
        (Origin::Backup, None) => "backup".to_owned(),
        (Origin::Collected, _) => "collected".to_owned(),
    };
    let usable = match &input.uncounted {
        Some(reason) => format!("no ({reason})"),
        None => "yes".to_owned(),
    };
    vec![
        facts.id.clone(),
        origin,
        facts.current_term.to_string(),
        or_dash(facts.last.map(|last| last.index)),
        or_dash(facts.last.map(|last| last.term)),
        or_dash(facts.head.as_ref().map(|head| head.number)),
        usable,
    ]
}

fn client_row((client, fit): &(ObservedClient, ClientFit)) -> Vec<String> {
    let status = match fit {
        ClientFit::Ready => "ready",
        ClientFit::Behind => "behind",
        ClientFit::Ahead => "ahead of the plan",
        ClientFit::OtherBranch => "on another branch",
        ClientFit::NotChecked => "not checked",
    };
    vec![
        or_dash(client.server.as_ref()),
        client.kind.to_string(),
        or_dash(client.latest.as_ref().ok().map(|block| block.number)),
        status.to_owned(),
    ]
}

/// Renders the members of the recovered cluster, followed by those that the plan removes.
fn members_table(file: &PlanFile) -> String {
    let mut rows = Vec::new();
    for server in &file.members {
        rows.push(vec![
            server.id.clone(),
            role_name(file, server).to_owned(),
            server.address.clone(),
            describe_change(file, server),
        ]);
    }
    for server in &file.members_before {
        if find_server(&file.members, &server.id).is_none() {
            rows.push(vec![
                server.id.clone(),
                "-".to_owned(),
                server.address.clone(),
                "removed".to_owned(),
            ]);
        }
    }
    narrow_table(&["MEMBER", "ROLE", "ADDRESS", "CHANGE"], rows)
}

fn role_name(file: &PlanFile, server: &Server) -> &'static str {
    if server.id == file.leader {
        "initial leader"
    } else if server.suffrage == Suffrage::Voter {
        "follower"
    } else {
        "nonvoter"
    }
}

/// Describes how a member of the recovered cluster differs from the old configuration.
fn describe_change(file: &PlanFile, server: &Server) -> String {
    match find_server(&file.members_before, &server.id) {
        None => "added".to_owned(),
        Some(before) if before.as_ref() == server => "none".to_owned(),
        Some(before) => {
            let suffrage = before.suffrage.to_string().to_lowercase();
            format!("was {suffrage} at {}", before.address)
        }
    }
}

fn find_server<'a>(servers: &'a [Arc<Server>], id: &str) -> Option<&'a Arc<Server>> {
    servers.iter().find(|server| server.id == id)
}
