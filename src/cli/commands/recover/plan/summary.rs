//! The inputs, clients and members of a plan in short. Servers with the same facts share a clause.

use super::tables::{describe_change, removed_members, role_name};
use crate::cli::render::clients::describe_fit;
use crate::cli::render::text::{name_list, or_dash, wrap};
use crate::clients::{ClientFit, ClientKind, ObservedClient};
use crate::recover::PlanFile;
use crate::report::group_by_key;

/// Renders the unsafe head of each input, and why inputs do not count toward the quorum.
pub(super) fn inputs_summary(file: &PlanFile) -> String {
    let heads = file.inputs.iter().map(|input| {
        let head = match &input.facts.head {
            _ if input.facts.has_unknown_head() => "unknown head".to_owned(),
            Some(head) => format!("block {}", head.number),
            None if !input.facts.corruption.is_empty() => "no readable block".to_owned(),
            None => "no block".to_owned(),
        };
        (input.facts.id.clone(), head)
    });
    let reasons = file
        .inputs
        .iter()
        .filter_map(|input| Some((input.facts.id.clone(), input.uncounted.clone()?)));
    let count = file.inputs.len();
    labeled("Inputs", &group(heads, None)) + &labeled("Not counted", &group(reasons, Some(count)))
}

/// Renders the latest block of each client, and how it compares with the plan.
pub(super) fn clients_summary(clients: &[(ObservedClient, ClientFit)]) -> String {
    let mut text = String::new();
    for (kind, label) in [
        (ClientKind::ExecutionClient, "Execution clients"),
        (ClientKind::OpNode, "op-nodes"),
    ] {
        let states: Vec<(String, String)> = clients
            .iter()
            .filter(|(client, _)| client.kind == kind)
            .map(|(client, fit)| {
                let state = match &client.latest {
                    Ok(block) => format!("block {}, {}", block.number, describe_fit(*fit)),
                    Err(_) => describe_fit(*fit).to_owned(),
                };
                (or_dash(client.server.as_ref()), state)
            })
            .collect();
        let count = states.len();
        text += &labeled(label, &group(states, Some(count)));
    }
    text
}

/// Renders the role and the address of each member, and the changes to the membership.
pub(super) fn members_summary(file: &PlanFile) -> String {
    let members = file.members.iter().map(|server| {
        let role = role_name(file, server);
        let facts = match describe_change(file, server) {
            Some(change) => format!("{role} at {}, {change}", server.address),
            None => format!("{role} at {}", server.address),
        };
        (server.id.clone(), facts)
    });
    let removed = removed_members(file).map(|server| (server.id.clone(), "removed".to_owned()));
    labeled("Members", &group(members.chain(removed), None))
}

/// Joins pairs of a server id and its facts, as in `a, b (block 7); c (block 6)`. Several servers
/// that have the same facts and number `total` are counted instead of named.
fn group(servers: impl IntoIterator<Item = (String, String)>, total: Option<usize>) -> String {
    let groups = group_by_key(servers.into_iter().map(|(id, facts)| (facts, id)));
    let clauses = groups.iter().map(|(facts, ids)| {
        if ids.len() > 1 && Some(ids.len()) == total {
            format!("all {} ({facts})", ids.len())
        } else {
            format!("{} ({facts})", name_list(ids))
        }
    });
    clauses.collect::<Vec<_>>().join("; ")
}

/// Renders `text` after its label, or nothing if it is empty.
fn labeled(label: &str, text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    wrap("", 2, &format!("{label}: {text}"))
}
