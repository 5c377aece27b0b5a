//! The tables of inputs and members that `recover plan --verbose` prints.

use std::sync::Arc;

use crate::cli::render::text::{head_or_none, narrow_table, or_dash};
use crate::raft::{Server, Suffrage};
use crate::recover::{Input, Origin, PlanFile, PlannedInput};

pub(super) fn inputs_table(file: &PlanFile, inputs: &[Input]) -> String {
    let header = [
        "SERVER",
        "INPUT",
        "TERM",
        "LAST INDEX",
        "LAST TERM",
        "UNSAFE HEAD",
        "COUNTED",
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
    let counted = match &input.uncounted {
        Some(reason) => format!("no ({reason})"),
        None => "yes".to_owned(),
    };
    let head = match &facts.head {
        _ if facts.has_unknown_head() => "unknown".to_owned(),
        None if !facts.corruption.is_empty() => "unreadable".to_owned(),
        head => head_or_none(head.as_ref().map(|head| head.number)),
    };
    vec![
        facts.id.clone(),
        origin,
        facts.current_term.to_string(),
        or_dash(facts.last.map(|last| last.index)),
        or_dash(facts.last.map(|last| last.term)),
        head,
        counted,
    ]
}

/// Renders the members of the recovered cluster, followed by those that the plan removes.
pub(super) fn members_table(file: &PlanFile) -> String {
    let mut rows = Vec::new();
    for server in &file.members {
        rows.push(vec![
            server.id.clone(),
            role_name(file, server).to_owned(),
            server.address.clone(),
            describe_change(file, server).unwrap_or_else(|| "none".to_owned()),
        ]);
    }
    for server in removed_members(file) {
        rows.push(vec![
            server.id.clone(),
            "-".to_owned(),
            server.address.clone(),
            "removed".to_owned(),
        ]);
    }
    narrow_table(&["MEMBER", "ROLE", "ADDRESS", "CHANGE"], rows)
}

pub(super) fn removed_members(file: &PlanFile) -> impl Iterator<Item = &Arc<Server>> {
    file.members_before
        .iter()
        .filter(|server| find_server(&file.members, &server.id).is_none())
}

pub(super) fn role_name(file: &PlanFile, server: &Server) -> &'static str {
    if server.id == file.leader {
        "initial leader"
    } else if server.suffrage == Suffrage::Voter {
        "follower"
    } else {
        "nonvoter"
    }
}

/// Describes how a member of the recovered cluster differs from the old configuration, if it does.
pub(super) fn describe_change(file: &PlanFile, server: &Server) -> Option<String> {
    match find_server(&file.members_before, &server.id) {
        None => Some("added".to_owned()),
        Some(before) if before.as_ref() == server => None,
        Some(before) => {
            let suffrage = before.suffrage.to_string().to_lowercase();
            Some(format!("was {suffrage} at {}", before.address))
        }
    }
}

fn find_server<'a>(servers: &'a [Arc<Server>], id: &str) -> Option<&'a Arc<Server>> {
    servers.iter().find(|server| server.id == id)
}
