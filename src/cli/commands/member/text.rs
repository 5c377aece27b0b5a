//! The members of a cluster, and the result of a change, as text.

use crate::cli::render::text::{ResultWord, paragraph, result_line, table, wrap};
use crate::cli::render::verbosity::Verbosity;
use crate::member::execution::{CallRecord, Event, Report, Task, Unchecked};
use crate::member::{Confirmation, Obstacle, Request};
use crate::raft::Suffrage;
use crate::rpc::MemberCall;
use crate::text::one_line;

const REMINDER: &str = "If op-batcher, op-proposer, config.toml or your deployment lists the servers, update that list.";

pub(super) fn render_members(report: &Report) -> String {
    let rows = report.members.iter().map(|member| {
        let role = if report.leader.as_ref() == Some(&member.id) {
            "leader"
        } else if member.suffrage == Suffrage::Voter {
            "follower"
        } else {
            "nonvoter"
        };
        [member.id.as_str(), member.address.as_str(), role]
            .map(|cell| one_line(cell).to_string())
            .to_vec()
    });
    table(&["SERVER", "ADDRESS", "ROLE"], rows)
}

/// Returns the result in one sentence, which begins with a halt if there is one.
pub(super) fn summary(task: &Task, report: &Report) -> String {
    let result = describe_result(task, report);
    if report.is_halted {
        format!("the chain is halted, and {result}")
    } else {
        result
    }
}

fn describe_result(task: &Task, report: &Report) -> String {
    if let Some(obstacle) = &report.obstacle {
        return obstacle.to_string();
    }
    if task.is_dry_run && !report.calls.is_empty() {
        return "all checks passed (dry run, nothing was changed)".to_owned();
    }
    match &task.request {
        Request::Add(server) if server.suffrage == Suffrage::Voter => {
            format!("{} is a voter", server.id)
        }
        Request::Add(server) => format!("{} is a nonvoter", server.id),
        Request::SetAddress(server) => format!("{} has the address {}", server.id, server.address),
        Request::Remove { id, .. } if report.calls.is_empty() => format!("{id} is not a member"),
        Request::Remove { id, .. } => format!("{id} has been removed"),
        Request::Transfer(_) => {
            format!(
                "{} is the leader",
                report.leader.as_deref().unwrap_or_default()
            )
        }
        Request::Drain(id) => format!("{id} can be stopped now"),
    }
}

pub(super) fn render(task: &Task, report: &Report, summary: &str) -> String {
    let word = match report.obstacle {
        None => ResultWord::Ok,
        Some(_) if report.is_unknown() => ResultWord::Incomplete,
        Some(_) if report.calls.is_empty() => ResultWord::Refused,
        Some(_) => ResultWord::Failed,
    };
    let mut text = result_line(word, &one_line(summary).to_string());
    if !report.calls.is_empty() && (task.is_dry_run || report.obstacle.is_some()) {
        let verb = if task.is_dry_run { "would be" } else { "were" };
        text += &format!("These calls {verb} sent:\n");
        for record in &report.calls {
            text += &format!("  {}\n", describe_call(record));
        }
    }
    if let Some(confirmation) = &report.confirmation {
        text += &paragraph(&format!(
            "You must confirm that {}.",
            one_line(&confirmation.to_string())
        ));
    }
    if let Some(hint) = report.hint(&task.request) {
        if !report.calls.is_empty() {
            text += &format!("\n{}\n", render_members(report));
        }
        return text + &wrap("hint: ", 6, &hint);
    }

    let has_changed_members =
        !task.is_dry_run && (report.calls.iter()).any(|record| !record.call.is_transfer());
    if has_changed_members {
        text += &format!("\n{}\n", render_members(report));
    }
    if matches!(task.request, Request::Remove { .. }) {
        let tolerance = report
            .fault_tolerance
            .map_or_else(|| "unknown".to_owned(), |count| count.to_string());
        text += &format!("Fault tolerance after the removal: {tolerance}\n");
    }
    for unchecked in &report.unchecked {
        text += &wrap("Not checked: ", 2, describe_unchecked(*unchecked));
    }
    if !report.unseen_disks.is_empty() {
        let ids = report.unseen_disks.join(", ");
        let disks = format!(
            "the disks and Raft logs of {} (run `status` there)",
            one_line(&ids)
        );
        text += &wrap("Not checked: ", 2, &disks);
    }
    if has_changed_members {
        text += &paragraph(REMINDER);
    }
    text
}

fn describe_unchecked(unchecked: Unchecked) -> &'static str {
    match unchecked {
        Unchecked::ServerId => "whether the id is the server's --raft.server.id",
        Unchecked::Promotion => "whether the server catches up, and could take over",
        Unchecked::Production => "whether the chain still produces blocks",
        Unchecked::Sequencing => {
            "whether its op-node is sequencing, as one is before a handover. To check that, give \
             the op-node URLs in --members"
        }
        Unchecked::Propagation => "whether the leader's blocks reach the other servers by gossip",
        Unchecked::TargetOpNode => "the flags and the L1 endpoint of the target's op-node",
        Unchecked::TargetClient => "whether the target's execution client has the recent blocks",
        Unchecked::ConcurrentChange => "whether anyone changed the members at the same time",
        Unchecked::DiskSpeed => "the disk speed of the remaining voters",
    }
}

fn describe_call(record: &CallRecord) -> String {
    let call = &record.call;
    let text = format!(
        "{}: {} {}",
        record.leader,
        call.method(),
        call.params(record.version)
    );
    one_line(&text).to_string()
}

/// Describes what a call does, for a reader who does not know op-conductor's RPC.
fn describe_purpose(call: &MemberCall, request: &Request) -> String {
    one_line(&match (call, request) {
        (MemberCall::Transfer { id, .. }, _) => format!("transferring leadership to {id}"),
        (MemberCall::Remove { id }, _) => format!("removing {id}"),
        (_, Request::SetAddress(server)) => format!("changing the address of {}", server.id),
        (MemberCall::AddNonvoter { id, .. }, _) => format!("adding {id} as a nonvoter"),
        (MemberCall::AddVoter { id, .. }, _) => format!("promoting {id} to a voter"),
    })
}

pub(super) fn describe_event(event: Event<'_>, request: &Request, verbosity: Verbosity) -> String {
    match event {
        Event::Sent(record) => match record.result {
            Some(Err(error)) => format!("{}: {error}", describe_call(record)),
            _ if verbosity == Verbosity::Verbose => describe_call(record),
            _ => describe_purpose(&record.call, request),
        },
        Event::Waiting(Obstacle::NotProducing) => "waiting for a new block".to_owned(),
        Event::WatchingGossip(leader) => {
            format!(
                "checking that the blocks of {} arrive by gossip",
                one_line(leader)
            )
        }
        Event::Waiting(Obstacle::OtherFollower(id)) => format!(
            "waiting, because {} still follows the leader, as it may just after a removal",
            one_line(id)
        ),
        Event::Waiting(obstacle) => format!("waiting, because {}", one_line(&obstacle.to_string())),
    }
}

pub(super) fn question(confirmation: &Confirmation) -> String {
    let text = format!("Continue only if {confirmation}.");
    paragraph(&one_line(&text).to_string()) + "Continue?"
}
