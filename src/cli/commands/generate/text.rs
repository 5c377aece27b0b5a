//! The text output of `generate`: the result, the servers, the next steps and the warnings.

use jiff::Timestamp;

use super::Options;
use crate::cli::render::clients::clients_table;
use crate::cli::render::json::generate::MISSING_HEAD_WARNING;
use crate::cli::render::next_steps::{NextStep, next_steps};
use crate::cli::render::replacement_notices::undo_instructions;
use crate::cli::render::text::{
    ResultWord, fields, format_age, narrow_table, paragraph, pluralize, result_line, wrap,
};
use crate::cluster::{CLUSTER_FILE, Election};
use crate::generate::{Change, FetchedHead, Generated};
use crate::payload::Head;
use crate::plan::{Plan, Role};
use crate::raft::{Log, LogType};

/// Renders the output of a run. A dry run has no `outcome`.
pub(super) fn render(
    plan: &Plan<'_>,
    options: &Options,
    fetched: Option<&FetchedHead>,
    outcome: Option<&Generated>,
) -> String {
    let Some(outcome) = outcome else {
        return render_dry_run(plan, options, fetched);
    };
    let destination = destination(plan, options);
    let written_count = count_written(&outcome.nodes);
    if written_count == 0 && outcome.cluster_file != Change::Written {
        return result_line(
            ResultWord::Ok,
            &format!("the same state already exists in {destination}. Nothing changed."),
        );
    }

    let summary = if written_count == 0 {
        format!("wrote only {CLUSTER_FILE} in {destination}")
    } else {
        format!(
            "generated Raft state for {} in {destination}",
            servers_of_total(written_count, outcome.nodes.len())
        )
    };
    let mut sections = vec![
        summary_line(plan, &summary),
        server_table(plan, &outcome.nodes),
    ];
    sections.extend(unsafe_head(plan).as_ref().map(head_fields));
    sections.extend(fetched.and_then(compared_clients));
    sections.push(next_steps(&startup_steps(plan, options)));
    sections.extend(diagnostics(plan, options));
    sections.extend(outcome.replaced.as_deref().map(undo_instructions));
    sections.join("\n")
}

/// Renders the state that each server would start with.
fn render_dry_run(plan: &Plan<'_>, options: &Options, fetched: Option<&FetchedHead>) -> String {
    let mut changes = Vec::new();
    for (server, _) in plan.roles() {
        let is_selected = options.only.as_ref().is_none_or(|only| *only == server.id);
        changes.push(if is_selected {
            Change::Written
        } else {
            Change::Skipped
        });
    }
    let summary = format!(
        "dry run, nothing written. Plan for {} in {}",
        servers_of_total(count_written(&changes), changes.len()),
        destination(plan, options)
    );

    let mut sections = vec![summary_line(plan, &summary), server_table(plan, &changes)];
    sections.extend(unsafe_head(plan).as_ref().map(head_fields));
    sections.extend(fetched.and_then(compared_clients));
    sections.push(entry_table(plan));
    sections.push(vote_table(plan));
    sections.push(election_explanation(plan));
    sections.extend(diagnostics(plan, options));
    sections.join("\n")
}

/// Renders the first line. State without an unsafe head gets `WARNING`, as it does in `verify`.
fn summary_line(plan: &Plan<'_>, summary: &str) -> String {
    if plan.payload().is_some() {
        result_line(ResultWord::Ok, summary)
    } else {
        result_line(
            ResultWord::Warning,
            &format!("{summary}, with no unsafe head"),
        )
    }
}

fn count_written(changes: &[Change]) -> usize {
    changes
        .iter()
        .filter(|change| **change == Change::Written)
        .count()
}

/// Returns the output directory, followed by the network if the cluster names one.
fn destination(plan: &Plan<'_>, options: &Options) -> String {
    let directory = options.output_dir.display();
    match plan.spec().network() {
        Some(network) => format!("{directory} (network {network})"),
        None => directory.to_string(),
    }
}

/// Returns `3 servers`, or `1 of 3 servers`.
fn servers_of_total(selected: usize, total: usize) -> String {
    let all = pluralize(total as u64, "server", "servers");
    if selected == total {
        all
    } else {
        format!("{selected} of {all}")
    }
}

/// Returns the unsafe head that the generated state contains.
fn unsafe_head(plan: &Plan<'_>) -> Option<Head> {
    Head::peek(plan.payload()?).ok()
}

fn head_fields(head: &Head) -> String {
    let age_seconds = Timestamp::now()
        .as_second()
        .saturating_sub_unsigned(head.timestamp);
    fields(&[
        ("Unsafe head", format!("block {}", head.number)),
        ("", head.hash.to_string()),
        ("Block age", format_age(age_seconds)),
    ])
}

/// Renders the clients that were compared with the head, unless a bare URL is the only one.
fn compared_clients(fetched: &FetchedHead) -> Option<String> {
    let clients = &fetched.clients;
    if clients.iter().all(|(client, _)| client.server.is_none()) {
        return None;
    }
    Some(clients_table(clients))
}

/// Renders one row per server. The column STATE appears only if a server is not written.
fn server_table(plan: &Plan<'_>, changes: &[Change]) -> String {
    let is_partial = changes.iter().any(|change| *change != Change::Written);
    let mut header = vec!["SERVER", "ROLE", "ADDRESS"];
    if is_partial {
        header.push("STATE");
    }
    let mut rows = Vec::new();
    for ((server, role), change) in plan.roles().zip(changes) {
        let role = role_name(role, plan.spec().election());
        let mut row = vec![server.id.clone(), role.to_owned(), server.address.clone()];
        if is_partial {
            row.push(change_name(*change).to_owned());
        }
        rows.push(row);
    }
    narrow_table(&header, rows)
}

fn role_name(role: Role, election: Election) -> &'static str {
    match (role, election) {
        (Role::Nonvoter, _) => "nonvoter",
        (_, Election::Open) => "voter",
        (Role::Leader, Election::Named) => "initial leader",
        (Role::Follower(_), Election::Named) => "follower",
    }
}

fn change_name(change: Change) -> &'static str {
    match change {
        Change::Written => "new",
        Change::Unchanged => "unchanged",
        Change::Skipped => "skipped",
    }
}

/// Returns the steps that start the cluster on the generated state.
fn startup_steps(plan: &Plan<'_>, options: &Options) -> Vec<NextStep> {
    let mut steps = Vec::new();
    // With --if-absent, the state is generated where the server runs.
    if !options.init_container.if_absent {
        steps.push(NextStep::new(
            "Copy each server's directory to <--raft.storage.dir>/<server id> on its own host. \
             Copy it only once, because a later copy resets the server.",
        ));
    }
    if let Some(head) = unsafe_head(plan) {
        steps.push(NextStep::new(format!(
            "Keep sequencing stopped. Every execution client must be at block {} or at its parent \
             block.",
            head.number
        )));
    }
    let election = match plan.spec().election() {
        Election::Named => format!(
            "Server {} must be running for the first election.",
            plan.spec().leader().id
        ),
        Election::Open => "Any voter can win the first election.".to_owned(),
    };
    // A leader without an unsafe head passes leadership on at once, unless it is paused.
    let start = if plan.payload().is_some() {
        "Start every op-conductor with --raft.bootstrap=false."
    } else {
        "Start every op-conductor with --raft.bootstrap=false and --paused."
    };
    steps.push(NextStep::new(start).with_line(election));
    if plan.spec().configuration().voters().count() > 1 {
        steps.push(
            NextStep::new("When the cluster produces blocks, rehearse a failover:")
                .with_command("op-conductor-init explain guides/failover-rehearsal".to_owned()),
        );
    }
    steps
}

/// Returns the warnings and notes that follow the next steps.
fn diagnostics(plan: &Plan<'_>, options: &Options) -> Vec<String> {
    let mut diagnostics = Vec::new();
    if plan.payload().is_none() {
        diagnostics.push(missing_head_warning(plan, options));
    }
    if options.only.is_some() {
        let note = "note: generate the state of the other servers with the same flags. Do not use \
                    this state in a cluster that has already run, because the cluster could lose \
                    blocks.";
        diagnostics.push(wrap("", 2, note));
    }
    if plan.spec().election() == Election::Open {
        let note = "note: with --election open, never start a server with --raft.bootstrap=true. \
                    Until the first membership change, a server that bootstraps on an empty disk \
                    acts as the only member, and blocks can be lost.";
        diagnostics.push(wrap("", 2, note));
    }
    diagnostics
}

/// Renders the warning that the state has no unsafe head, with advice for a stopped and for a live
/// chain.
fn missing_head_warning(plan: &Plan<'_>, options: &Options) -> String {
    // An init container runs again at every start, so it must never be given --force.
    let stopped_chain = if options.init_container.if_absent {
        "move the generated state of all servers elsewhere, and generate again with \
         --execution-rpc URL"
    } else {
        "run generate again with --execution-rpc URL --force"
    };
    let members = plan.spec().configuration();
    // In a migration, the running sequencer joins last, so the other voters must form a quorum.
    let live_chain = if members.voters().count() > members.quorum() {
        "start op-conductor with --paused, on the new servers only, and follow \
         `explain guides/migrate-to-ha`"
    } else {
        "stop sequencing first, because a migration without downtime requires at least 3 voters"
    };
    let headline = format!("warning[PAY-002]: {MISSING_HEAD_WARNING}");
    [
        wrap("", 2, &headline),
        wrap("  New or stopped chain: ", 24, stopped_chain),
        wrap("  Live chain:           ", 24, live_chain),
    ]
    .concat()
}

/// Renders the log entries of every server.
fn entry_table(plan: &Plan<'_>) -> String {
    let mut rows = Vec::new();
    for node in plan.nodes() {
        for entry in &node.entries {
            rows.push(vec![
                node.server.id.clone(),
                entry.index.to_string(),
                entry.term.to_string(),
                entry.kind.to_string().to_lowercase(),
                entry_content(entry, node.role).to_owned(),
            ]);
        }
    }
    narrow_table(&["SERVER", "INDEX", "TERM", "TYPE", "CONTENT"], rows)
}

/// Describes a generated entry in the log of a server with this `role`.
fn entry_content(entry: &Log<'_>, role: Role) -> &'static str {
    match entry.kind {
        LogType::Configuration if entry.index.0 == 1 || role == Role::Leader => "all members",
        LogType::Configuration => "all members, itself as a nonvoter",
        LogType::Command => "unsafe head",
        _ => "",
    }
}

/// Renders the current term and the last vote of every server.
fn vote_table(plan: &Plan<'_>) -> String {
    let mut rows = Vec::new();
    for node in plan.nodes() {
        let stable = node.stable_state();
        let vote = match stable.vote() {
            Some((term, _)) => format!("{}, in term {term}", plan.spec().leader().id),
            None => "none".to_owned(),
        };
        rows.push(vec![
            node.server.id.clone(),
            stable.term().to_string(),
            vote,
        ]);
    }
    narrow_table(&["SERVER", "CURRENT TERM", "LAST VOTE"], rows)
}

/// Explains which server can win the first election, and why the current term has its value.
fn election_explanation(plan: &Plan<'_>) -> String {
    let current_term = plan.final_term();
    let first_term = current_term.0.saturating_add(1);
    let leader = &plan.spec().leader().id;
    match plan.spec().election() {
        Election::Named => paragraph(&format!(
            "Only server {leader} can win the first election, in term {first_term}. Its log ends \
             with the highest term, and a follower starts no election while its own log lists it \
             as a nonvoter. The current term is set to {current_term} so that Raft cannot confuse \
             the cluster's entries with those of a server that is bootstrapped again on an empty \
             disk."
        )),
        Election::Open => paragraph(&format!(
            "Any voter can win the first election, in term {first_term}. The current term is the \
             initial term, {current_term}, because the logs contain no other term."
        )),
    }
}
