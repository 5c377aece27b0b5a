//! The answer for people, on one screen: what was written, the next steps, and what to know before them.

use super::Options;
use crate::cli::replaced::kept_text;
use crate::cli::text::{filled, listed, path_word};
use crate::cluster::{CLUSTER_FILE, Election};
use crate::generate::{Change, Generated};
use crate::payload::Head;
use crate::plan::{NodePlan, Plan, Role};
use crate::raft::{Log, LogType};

pub(super) fn answer(plan: &Plan<'_>, options: &Options, outcome: Option<&Generated>) -> String {
    let Some(outcome) = outcome else { return first_election(plan) + &dry_run(plan, options) };
    let place = options.output_dir.display();
    let is_written = |change: &Change| *change == Change::Written;
    if !outcome.nodes.iter().chain([&outcome.cluster_file]).any(is_written) {
        return filled("", 0, &format!("Nothing was changed: {place} has this very state already."));
    }
    let servers = || plan.spec().configuration().servers.iter().zip(&outcome.nodes);
    let ids = |wanted: bool| -> Vec<&str> {
        servers().filter(|(_, change)| is_written(change) == wanted).map(|(server, _)| server.id.as_str()).collect()
    };
    let (written, left) = (ids(true), ids(false));
    let what = if written.is_empty() { CLUSTER_FILE.to_owned() } else { listed(&written) };
    let from = head_of(plan).map_or_else(String::new, |head| format!(", from block {} ({})", head.number, head.hash));
    let network = plan.spec().network().map_or_else(String::new, |network| format!(" for {network}"));
    let left = if left.is_empty() { String::new() } else { format!(" Not written: {}.", listed(&left)) };
    let first = filled("", 0, &format!("Written to {place}{network}: {what}{from}.{left}"));
    let kept = outcome.replaced.as_deref().map(kept_text).unwrap_or_default();
    [first, first_election(plan), steps(plan, options), warnings(plan, options), kept].concat()
}

/// Who can win it.
fn first_election(plan: &Plan<'_>) -> String {
    let (spec, leader) = (plan.spec(), &plan.spec().leader().id);
    let text = match spec.election() {
        Election::Open => "Any voter may win the first election.".to_owned(),
        Election::Named if spec.configuration().voters().count() == 1 => format!("{leader} leads."),
        Election::Named => format!("Only {leader} can lead first: if it never starts, nobody leads."),
    };
    filled("", 0, &text) + "\n"
}

/// The block that the plan seeds.
fn head_of(plan: &Plan<'_>) -> Option<Head> {
    plan.payload().and_then(|payload| Head::peek(payload).ok())
}

fn steps(plan: &Plan<'_>, options: &Options) -> String {
    let (members, leader) = (plan.spec().configuration(), plan.spec().leader());
    let storage = path_word(&options.output_dir);
    let flags =
        format!("       --raft.storage.dir={storage}\n       --raft.server.id=<server id> --raft.bootstrap=false");
    let step = |number: usize, text: &str| filled(&format!("  {number}. "), 5, text);
    let place = step(1, "Put each server's directory into its --raft.storage.dir.");
    if let Some(head) = head_of(plan) {
        let number = head.number;
        let still =
            format!("Leave sequencing stopped: each execution client must be at block {number} or at its parent.");
        let start = step(3, "Start op-conductor on all servers, in any order, with");
        return format!("Next steps\n{place}{}{start}{flags}\n", step(2, &still));
    }
    // The server that sequences now joins last: the others must be a quorum.
    let voters = members.voters().count();
    if voters <= members.quorum() {
        let few = format!("Stop sequencing: a chain that runs can be moved to three servers, and not to {voters}.");
        let again = step(2, "Generate again with the chain's last block: --execution-rpc URL.");
        return format!("Next steps\n{}{again}", step(1, &few));
    }
    let start = step(2, "Start op-conductor on the new servers only, with");
    let when = step(3, &format!("When {} leads, a new server, `handover` moves the chain to it.", leader.id));
    let last = step(4, "As that page says, take --paused out of all flags, and add the old server.");
    let title = "Next steps, for a chain that runs on one sequencer (docs/guides/migrate-to-ha.md)";
    format!("{title}\n{place}{start}{flags} --paused\n{when}{last}")
}

fn warnings(plan: &Plan<'_>, options: &Options) -> String {
    let mut text = "Generate all servers or none: a server that has run would forget its blocks.".to_owned();
    if options.only.is_some() {
        text += " --only is safe if every server's directory is made with the same flags.";
    }
    if plan.spec().election() == Election::Open {
        text += " Start none with --raft.bootstrap=true: on an empty disk it would take itself for the only member, and blocks be lost, until a member has changed.";
    }
    format!("\n{}", filled("", 0, &text))
}

fn dry_run(plan: &Plan<'_>, options: &Options) -> String {
    let head = head_of(plan)
        .map(|head| filled("", 0, &format!("The state has block {} ({}).", head.number, head.hash)) + "\n");
    let nodes: String = plan.nodes().map(|node| node_table(&node, options)).collect();
    let why = match plan.spec().election() {
        Election::Named => {
            "what the cluster appends gets later terms than a server reaches that is bootstrapped anew on an empty disk, so that raft never takes the two for one."
        }
        Election::Open => "it is the initial term, the only one in the logs.",
    };
    let (current, next) = (plan.final_term(), plan.final_term().0.saturating_add(1));
    let term = format!("Why CurrentTerm is {current}: {why} The first election is held in term {next}.");
    head.unwrap_or_default() + &nodes + &filled("", 0, &term)
}

fn node_table(node: &NodePlan<'_>, options: &Options) -> String {
    let (id, address, stable) = (&node.server.id, &node.server.address, node.stable_state());
    let role = match node.role {
        Role::Leader => "initial leader".to_owned(),
        Role::Follower(number) => format!("follower {number}"),
        Role::Nonvoter => "nonvoter".to_owned(),
    };
    let skipped = if options.only.as_ref().is_some_and(|only| only != id) { ", skipped (--only)" } else { "" };
    let row =
        |it: &Log<'_>| format!("  {:>5}  {:>5}  {:<13}  {}\n", it.index, it.term, it.kind, content(it, node.role));
    let (rows, term) = (node.entries.iter().map(row).collect::<String>(), stable.term());
    let vote =
        stable.vote().map_or_else(|| "no vote".to_owned(), |(term, who)| format!("voted in term {term} for {who}"));
    format!(
        "{id} at {address} ({role}{skipped})\n  index   term  type           content\n{rows}  CurrentTerm {term}; {vote}\n\n"
    )
}

fn content(log: &Log<'_>, role: Role) -> &'static str {
    match log.kind {
        LogType::Configuration if log.index.0 == 1 => "all servers",
        LogType::Configuration if role == Role::Leader => "all servers; its term makes this the best log",
        LogType::Configuration => "the same, but itself as a nonvoter: no campaign",
        LogType::Command => "the unsafe head: sequencing starts on it",
        _ => "",
    }
}
